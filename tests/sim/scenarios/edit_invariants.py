"""Check the invariants of configuration changes (docs/design/configuration.md).

S1  A service runs at most once, whatever its group and parameters, unless every copy is in a non-exclusive group.
L5  No node keeps committing the same files.
C1  No node drops a change that it has committed, unless an operator has given it up.
C2  A node that has booted with a manual edit of an exclusive group does not start the old definition, unless
    another node has run all of it since, under the same version (docs/design/configuration.md#edited-files).
C3  A node does not start a group whose resources are changed by a version that awaits a hot restart
    (docs/design/configuration.md#outdated-nodes).
C4  No command changes resources while a server runs one that an earlier version has removed
    (docs/design/configuration.md#changes).
C5  No new version excludes a node on which the cluster has started the group and not stopped it.
"""

from __future__ import annotations

import itertools
from collections import Counter

from hbcore.engine.engine import Engine
from hbcore.model.config import ClusterConfig, ConfigVersion, GroupDef
from hbcore.model.effects import Effect, RunOperation
from hbcore.model.group_change import list_dropped_nodes
from hbcore.model.heartbeat import GroupRunState
from tests.sim.scenarios.config_follower import SimConfigFollower, SimFiles, SimVersion
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.invariants.majority import MajorityChecker

MAX_EQUAL_COMMITS = 8  # an undo, or the end of a divergence, commits earlier files again


class EditChecker(MajorityChecker):
    """The checks of `edit_scenario`, in which the keys of `SimKernel.services` are (service, instance)."""

    def __init__(self) -> None:
        super().__init__()
        self._given_up: set[int] = set()
        self._versions: set[ConfigVersion] = set()  # those that some node has committed
        self._commits: Counter[tuple[str, int]] = Counter()  # by node and digest
        self._run_since_boot: dict[str, set[str]] = {}  # the groups that others have run, by the node that booted
        self._read_at_boot: dict[str, tuple[SimConfigFollower, SimVersion, SimFiles]] = {}  # by node
        self._superseded: dict[Engine, tuple[int, set[str]]] = {}  # the running version, and its idle changed groups

    def give_up(self, old: SimFiles, new: SimFiles) -> None:
        """Note that an operator has deliberately replaced `old` with `new`."""
        self._given_up |= old.changes - new.changes

    def on_commit(
        self, machine: SimMachine, old: SimVersion, new: SimVersion, pending: frozenset[int] = frozenset()
    ) -> None:
        """Check a commit. The `pending` changes remain in edited files, which are to be committed next."""
        self._commits[machine.name, new.files.digest] += 1
        if self._commits[machine.name, new.files.digest] == MAX_EQUAL_COMMITS + 1:
            self._record_violation("L5", "", f"{machine.name} keeps committing the same files")
        self.world.log_event(machine.name, "config-synced", "info", ("version", describe_version(new)))
        if new.ref not in self._versions:
            self._versions.add(new.ref)
            self._check_dropped_nodes(old.config, new.config)
        if lost := old.files.changes - new.files.changes - pending - self._given_up:
            self._record_violation("C1", "", f"{machine.name} dropped the changes {sorted(lost)}")

    def _check_dropped_nodes(self, old: ClusterConfig, new: ClusterConfig) -> None:
        successors = {group.name: group for group in new.groups}
        for group, host in itertools.product(old.groups, self.world.machines):
            if host.name in list_dropped_nodes(group, successors.get(group.name, group)):
                self.count("dropped nodes")
                record = host.kernel.records.get(group.name)
                recorded = {entry.name for entry in record.resources} if record else set()
                if recorded.intersection(name for _, name in host.kernel.services):
                    self._record_violation("C5", group.name, f"{host.name} was excluded while it runs the group")

    def on_structural_command(self, parent: ClusterConfig) -> None:
        defined = {resource.name for group in parent.groups for resource in group.resources}
        services = set(self.world.shared_services.values())
        for machine in self.world.machines:
            running = machine.kernel.services - self.history.list_abandoned(machine)
            # A non-exclusive group tolerates a failed stop if the status then says "stopped".
            failed = {name for _, name in self.history.nodes[machine].failed_stops}
            failed -= {entry.name for record in machine.kernel.records.values() for entry in record.resources}
            running -= {key for key in machine.kernel.closed_services if key[1] in failed}
            if obsolete := sorted({name for _, name in running & services} - defined):
                self._record_violation("C4", "", f"a change was admitted while {machine.name} runs {obsolete}")

    def on_files_read(self, node: SimConfigFollower) -> None:
        self._read_at_boot.pop(node.machine.name, None)
        if node.has_edits and not node.machine.kernel.records:
            self.count("boots with edited files")
            self._read_at_boot[node.machine.name] = (node, node.head, node.files)
            self._run_since_boot[node.machine.name] = set()

    def on_restart_requested(self, engine: Engine, config: ClusterConfig) -> None:
        idle = (group.configured for group in engine.state.groups.values() if group.lifecycle.stopped)
        changed = {group.name for group in idle if _is_changed(group, config)}
        self._superseded[engine] = (engine.state.config.version.number, changed)

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        services = self.world.shared_services.values()  # a notifier belongs to its group, and runs nothing
        hosts = [
            host for host in self.world.machines for key in host.kernel.services if key[0] == group and key in services
        ]
        if len(hosts) > 1 and not all(_may_overlap(host, group) for host in hosts):
            self._record_violation("S1", group, f"{machine.name} started a second {group}")

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        super().on_step(machine, engine, effects)
        for effect in effects:
            if type(effect) is RunOperation and effect.operation == "start":
                self._check_definition(machine, engine, engine.state.groups[effect.group].definition)
        for node, (_, version, _) in self._read_at_boot.items():
            if node != machine.name and engine.state.config.version == version.ref:
                self._run_since_boot[node].update(
                    name
                    for name, group in engine.state.groups.items()
                    if group.lifecycle.run_state is GroupRunState.STARTED
                )

    def _check_definition(self, machine: SimMachine, engine: Engine, group: GroupDef) -> None:
        running = machine.config.version.number
        number, superseded = self._superseded.get(engine, (0, set[str]()))
        if number == running and group.name in superseded:
            self._record_violation("C3", group.name, f"{machine.name} started a superseded definition")
        if group.exclusive and machine.name in self._read_at_boot:
            node, version, files = self._read_at_boot[machine.name]
            is_first = group.name not in self._run_since_boot[machine.name]
            if is_first and version.number == running and files == node.files and _is_changed(group, files.config):
                self._record_violation("C2", group.name, f"{machine.name} started a group that was edited there")


def _may_overlap(machine: SimMachine, service: str) -> bool:
    """True if the machine runs or has abandoned the service in a non-exclusive group, and has it in no other."""
    holders = [
        record.definition
        for record in machine.kernel.records.values()
        if any(machine.world.shared_services.get(entry.name, ("", ""))[0] == service for entry in record.resources)
    ]
    is_abandoned = any(name == service for name, _ in machine.world.checker.history.list_abandoned(machine))
    return (bool(holders) or is_abandoned) and not any(group.exclusive for group in holders)


def _is_changed(group: GroupDef, config: ClusterConfig) -> bool:
    return all(_list_names(group) != _list_names(other) for other in config.groups)


def _list_names(group: GroupDef) -> list[str]:
    return [resource.name for resource in group.resources]


def describe_version(version: SimVersion) -> str:
    """Return the number and the groups, such as "2: ip0 db | ip1 web (shared)"."""
    groups = (
        " ".join(_list_names(group)) + ("" if group.exclusive else " (shared)") for group in version.config.groups
    )
    return f"{version.number}: {' | '.join(groups)}"
