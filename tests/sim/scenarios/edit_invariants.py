"""Check the invariants of configuration changes (docs/decisions/0047 and 0048).

S1  A service that has only ever been in exclusive groups runs at most once, whatever its group and parameters.
C1  No node drops a change that it has committed, unless an operator has given it up.
C2  A node that has booted with a manual edit of an exclusive group does not start the old definition (rule 10).
C3  A node does not start a group whose resources are changed by a version that awaits a hot restart (rule 4).
"""

from __future__ import annotations

from collections import Counter

from hbcore.engine.engine import Engine
from hbcore.model.config import ClusterConfig, GroupDef
from hbcore.model.effects import Effect, RunOperation
from tests.sim.scenarios.config_follower import SimConfigFollower, SimFiles, SimVersion
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.invariants.majority import MajorityChecker


class EditChecker(MajorityChecker):
    """The checks of `edit_scenario`, in which the keys of `SimKernel.services` are (service, instance)."""

    def __init__(self) -> None:
        super().__init__()
        self._given_up: set[int] = set()
        self._may_overlap: set[str] = set()
        self._read_at_boot: dict[str, tuple[SimConfigFollower, SimVersion, SimFiles]] = {}  # by node
        self._superseded: dict[Engine, tuple[int, set[str]]] = {}  # the running version, and its idle changed groups

    def give_up(self, old: SimFiles, new: SimFiles) -> None:
        """Note that an operator has deliberately replaced `old` with `new`."""
        self._given_up |= old.changes - new.changes

    def allow_overlaps(self, config: ClusterConfig) -> None:
        """Exempt the services of the non-exclusive groups from S1."""
        groups = (group for group in config.groups if not group.exclusive)
        self._may_overlap.update(resource.kind for group in groups for resource in group.resources)

    def on_commit(self, machine: SimMachine, old: SimVersion, new: SimVersion) -> None:
        self.allow_overlaps(new.config)
        self.world.log_event(machine.name, "config-synced", "info", ("version", describe_version(new)))
        if lost := old.files.changes - new.files.changes - self._given_up:
            self._record_violation("C1", "", f"{machine.name} dropped the changes {sorted(lost)}")

    def on_files_read(self, node: SimConfigFollower) -> None:
        self._read_at_boot.pop(node.machine.name, None)
        if node.has_edits and not node.machine.kernel.records:
            self.count("boots with edited files")
            self._read_at_boot[node.machine.name] = (node, node.head, node.files)

    def on_restart_requested(self, engine: Engine, config: ClusterConfig) -> None:
        idle = (group.configured for group in engine.state.groups.values() if group.lifecycle.stopped)
        changed = {group.name for group in idle if _is_changed(group, config)}
        self._superseded[engine] = (engine.state.config.version.number, changed)

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        services = self.world.shared_services.values()  # a notifier belongs to its group, and runs nothing
        copies = Counter(key[0] for host in self.world.machines for key in host.kernel.services if key in services)
        if copies[group] > 1 and group not in self._may_overlap:
            self._record_violation("S1", group, f"{machine.name} started a second {group}")

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        super().on_step(machine, engine, effects)
        for effect in effects:
            if type(effect) is RunOperation and effect.operation == "start":
                self._check_definition(machine, engine, engine.state.groups[effect.group].definition)

    def _check_definition(self, machine: SimMachine, engine: Engine, group: GroupDef) -> None:
        running = machine.config.version.number
        number, superseded = self._superseded.get(engine, (0, set[str]()))
        if number == running and group.name in superseded:
            self._record_violation("C3", group.name, f"{machine.name} started a superseded definition")
        if group.exclusive and machine.name in self._read_at_boot:
            node, version, files = self._read_at_boot[machine.name]
            if version.number == running and files == node.files and _is_changed(group, files.config):
                self._record_violation("C2", group.name, f"{machine.name} started a group that was edited there")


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
