"""Track what the operator has commanded, for invariant P: a group that the operator has stopped does not start.

A node must obey a command once it can know of it: it has accepted it, or has been in contact with a node that knows.
A new daemon must first catch up with the nodes that it can hear. Commands that were given without knowledge of each
other may take effect in either order.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import NEVER
from hbcore.model.effects import Effect, LogEvent, RunOperation
from hbcore.model.group_identity import resolve_identities
from tests.support.sim.invariants.history import WorldHistory, has_working_disk, is_responsive

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

_REVERSED_VERBS = {
    CommandVerb.START: CommandVerb.STOP,
    CommandVerb.ONLINE: CommandVerb.STANDBY,
    CommandVerb.MAINTENANCE_OFF: CommandVerb.MAINTENANCE_ON,
}


@dataclass(slots=True)
class _Setting:
    """The latest command that has set or reversed a stop, a standby or a maintenance.

    Attributes:
        is_certain: No other command competes with it.
        engine: The one that accepted it, at `at_ns`.
        informed_ns: By machine, since when it must have had the command on its disk.
        unsaved: The machines whose disks have been faulty since, and which may therefore forget it.
    """

    is_set: bool
    is_certain: bool
    engine: Engine | None
    at_ns: int
    informed_ns: dict[SimMachine, int] = field(default_factory=dict)
    unsaved: set[SimMachine] = field(default_factory=set)

    def known_since_ns(self, machine: SimMachine) -> int:
        return self.at_ns if machine.engine is self.engine else self.informed_ns.get(machine, NEVER)


def _find_identity(machine: SimMachine, group: str) -> str:
    """Return a group's ID according to the machine; "" if it lacks the group."""
    received = machine.engine.state.overrides.all() if machine.engine else machine.kernel.stored.overrides
    return resolve_identities(machine.config.groups, (*machine.config.overrides, *received)).get(group, "")


def _has_only_copy(machine: SimMachine, group: str) -> bool:
    """True if DRBD last reported the other replica as excluded, which overrules standby (docs/reference/drbd.md)."""
    replicas = machine.engine.state.groups[group].replicas if machine.engine else ()
    return any(replica.state.is_peer_excluded for replica in replicas)


class CommandLedger:
    """The accepted commands of one run, and the nodes that must know of them."""

    def __init__(self, history: WorldHistory) -> None:
        self._history = history
        self._settings: dict[tuple[CommandVerb, str], _Setting] = {}  # by the verb that sets it, and group or node
        self._maintenance_scopes: set[tuple[str, str]] = set()  # (node, group) of every maintenance so far
        self._active: defaultdict[SimMachine, set[str]] = defaultdict(set)  # the groups started there, until they stop

    def on_command(self, machine: SimMachine, command: Command) -> None:
        verb = _REVERSED_VERBS.get(command.verb, command.verb)
        is_set = verb is command.verb
        if verb is CommandVerb.STOP:
            self._record(machine, (verb, _find_identity(machine, command.group)), is_set=is_set)
        elif verb is CommandVerb.STANDBY:
            self._record(machine, (verb, command.node or machine.name), is_set=is_set)
        elif verb is CommandVerb.MAINTENANCE_ON:
            scope = (command.node, command.group)
            if is_set:
                self._maintenance_scopes.add(scope)
            if is_set or not any(scope) or self._maintenance_scopes == {scope}:
                self._record(machine, (verb, ""), is_set=is_set)  # any maintenance counts as one of the whole cluster
        elif verb is CommandVerb.FENCE and not command.device:
            self._history.nodes[machine].met.add(command.node)
        elif verb is CommandVerb.UNDO:
            for setting in self._settings.values():
                setting.is_certain = False

    def _record(self, machine: SimMachine, key: tuple[CommandVerb, str], *, is_set: bool) -> None:
        world = machine.world
        previous = self._settings.get(key)
        if not is_set and (previous is None or (previous.is_certain and not previous.is_set)):
            return
        is_certain = (
            previous is None
            or len(previous.informed_ns) == len(world.machines)
            or (previous.is_certain and previous.known_since_ns(machine) < NEVER)
        )
        self._settings[key] = _Setting(is_set, is_certain, machine.engine, world.now)
        self.sample()

    def on_effect(self, machine: SimMachine, effect: Effect) -> None:
        if type(effect) is RunOperation and effect.operation == "start":
            self._active[machine].add(effect.group)
        elif type(effect) is LogEvent and effect.code == "group-started":  # also after an adoption
            self._active[machine].add(effect.about)
        elif type(effect) is LogEvent and effect.code == "group-stopped":
            self._active[machine].discard(effect.about)

    def on_new_daemon(self, machine: SimMachine) -> None:
        self._active[machine].intersection_update(machine.kernel.records)
        is_disk_replaced = machine.kernel.stored is not machine.last_written
        for setting in self._settings.values():
            if is_disk_replaced or machine in setting.unsaved:
                setting.informed_ns.pop(machine, None)

    def sample(self) -> None:
        history = self._history
        machines = history.world.machines
        for setting in self._settings.values():
            for target in machines:
                if target in setting.informed_ns:
                    continue
                if not has_working_disk(target):
                    setting.unsaved.add(target)
                if any(history.has_synchronized(one, target, setting.known_since_ns(one)) for one in machines):
                    setting.informed_ns[target] = history.world.now

    def may_apply(self, machine: SimMachine, verb: CommandVerb, subject: str = "") -> bool:
        """True if the machine may be obeying a STOP of a group, a STANDBY of a node, or any MAINTENANCE_ON."""
        if verb is CommandVerb.STOP and self._settings:
            subject = _find_identity(machine, subject)
        setting = self._settings.get((verb, subject))
        if setting is None:
            return False
        if verb is CommandVerb.MAINTENANCE_ON and len(setting.informed_ns) < len(machine.world.machines):
            return True  # its end needs every server
        return setting.is_set or not setting.is_certain or setting.known_since_ns(machine) == NEVER

    def forbids_start(self, machine: SimMachine, group: str) -> bool:
        """True if the operator has stopped the group or put the machine in standby, and the machine must know that."""
        if self._must_obey(machine, CommandVerb.STOP, _find_identity(machine, group)):
            return True
        if group in self._active[machine]:  # a node in standby recovers a group until it can hand it over
            return False
        if all(self.may_apply(machine, CommandVerb.STANDBY, node) for node in machine.config.nodes):
            return False  # simultaneous standbys leave the group running (docs/design/placement.md#moves)
        return self._must_obey(machine, CommandVerb.STANDBY, machine.name) and not _has_only_copy(machine, group)

    def _must_obey(self, machine: SimMachine, verb: CommandVerb, subject: str) -> bool:
        setting = self._settings.get((verb, subject))
        if setting is None or not setting.is_set or not setting.is_certain:
            return False
        nodes = self._history.nodes
        return setting.known_since_ns(machine) < NEVER or any(
            max(informed_ns, nodes[peer].audible_since_ns.get(machine, NEVER)) < nodes[machine].started_ns
            for peer, informed_ns in setting.informed_ns.items()
            if is_responsive(peer)
        )
