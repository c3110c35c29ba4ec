"""The checks that every random run adds: I, A, P, C, F, B, W, L5, and L1 for clusters of any size.

They assume that only faults and commands act on the cluster. A test that edits an engine's state would trip them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.engine.policy.fence_causes import FenceCause
from hbcore.model.commands import Command
from hbcore.model.effects import Effect, FenceNode, LogEvent, PersistState, RunOperation, SetLeases, Shutdown
from hbcore.model.events import Event, GroupsAbandoned
from tests.support.sim.invariants.addresses import AddressChecker
from tests.support.sim.invariants.beliefs import list_disproved_confirmations, outlasts_wait_of_peers
from tests.support.sim.invariants.commands import CommandLedger
from tests.support.sim.invariants.fences import FenceChecker
from tests.support.sim.invariants.group_state import iter_contradictions
from tests.support.sim.invariants.history import SAMPLE_INTERVAL_NS, WorldHistory
from tests.support.sim.invariants.livelock import LivelockChecker
from tests.support.sim.invariants.liveness import LivenessChecker
from tests.support.sim.invariants.monitoring import MonitoringChecker
from tests.support.sim.invariants.outcomes import OutcomeChecker
from tests.support.sim.invariants.start_order import find_lost_predecessor, find_running_successor

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld


class StrictChecks:
    """The checks of one run. Each violation is passed once to `record_violation(invariant, group, text)`."""

    def __init__(self, world: SimWorld, record_violation: Callable[[str, str, str], None]) -> None:
        self._record_violation = record_violation
        self._reported: set[tuple[str, str, str]] = set()
        self._leases: dict[SimMachine, set[str]] = {}
        self.history = WorldHistory(world)
        self.addresses = AddressChecker(world, self._report)
        self.commands = CommandLedger(self.history)
        self.fences = FenceChecker(self.history, self.commands)
        self._livelock = LivelockChecker(self.history, self._report)
        self.liveness = LivenessChecker(self.history, self.commands, self._report)
        self.monitoring = MonitoringChecker(self.history, self._report)
        self.outcomes = OutcomeChecker(self.history, self._report)
        world.schedule(SAMPLE_INTERVAL_NS, self._sample)

    @property
    def is_waiting(self) -> bool:
        """True if a check needs the cluster to be left alone before it can give its verdict."""
        return self.liveness.is_waiting or self.monitoring.is_waiting or self.outcomes.is_waiting

    def _report(self, invariant: str, group: str, text: str) -> None:
        if (invariant, group, text) not in self._reported:
            self._reported.add((invariant, group, text))
            self._record_violation(invariant, group, text)

    def _sample(self) -> None:
        self.history.sample()
        self.commands.sample()
        self._livelock.sample()
        self.liveness.sample()
        self.monitoring.sample()
        self.addresses.check()
        self.fences.sample()
        self.history.world.schedule(SAMPLE_INTERVAL_NS, self._sample)

    def on_command(self, machine: SimMachine, command: Command) -> None:
        self.commands.on_command(machine, command)
        self.fences.on_command(machine, command)
        self._livelock.on_command()
        self.outcomes.on_command(machine, command)

    def on_lease_renewed(self, machine: SimMachine, group: str, remaining_ns: int) -> None:
        if outlasts_wait_of_peers(machine, remaining_ns):
            self._report("B", group, f"the lease of {machine.name} lasts longer than its peers would wait")

    def on_fence_command(self, fencer: SimMachine, target: SimMachine) -> None:
        cause = self.fences.get_cause(fencer, target)
        is_for_silence = cause in (FenceCause.SILENT, FenceCause.DEAF) and not fencer.config.uses_majority
        if is_for_silence and self.fences.is_for_silence_alone(target):
            self._report("F", "", f"{fencer.name} fences {target.name} for silence alone, but its host answers")
        if cause not in (None, FenceCause.STOP_FAILED):  # nodes that are in contact do not race
            self.fences.on_turn(fencer)
            if conflict := self.fences.find_turn_conflict(fencer):
                self._report("F", "", conflict)

    def on_fenced(self, fencer: SimMachine, target: SimMachine, sent_ns: int) -> None:
        self.fences.on_fenced(fencer, target)
        if self.fences.is_mutual(fencer, target, sent_ns):
            self._report("F", "", f"{fencer.name} and {target.name} have fenced each other")

    def on_step(self, machine: SimMachine, engine: Engine, events: Sequence[Event], effects: list[Effect]) -> None:
        if self.history.nodes[machine].engine is not engine:
            self.history.on_new_daemon(machine)
            self.commands.on_new_daemon(machine)
            self.fences.on_new_daemon(machine)
            self.outcomes.on_new_daemon(machine)
            self._on_effect(machine, engine._last_leases)  # an engine from a snapshot does not repeat them
        self.history.on_events(machine, events)
        if machine.pulse_core is not None and GroupsAbandoned in map(type, events):  # pulse has dropped leases unasked
            self._leases[machine] = set(machine.pulse_core.leases.by_group)
        self._livelock.on_step(machine)
        for effect in effects:
            self._on_effect(machine, effect)
            self.commands.on_effect(machine, effect)
        for node in list_disproved_confirmations(machine, engine):
            self._report("B", "", f"{machine.name} regards {node} as off, although it has heard it since")
        for group in engine.state.groups.values():
            for text in iter_contradictions(engine.state, group, self._leases[machine]):
                self._report("I", group.name, f"{machine.name} is in phase {group.phase}, but {text}")

    def _on_effect(self, machine: SimMachine, effect: Effect) -> None:
        if type(effect) is RunOperation:
            self.history.on_operation(machine, effect)
            self._livelock.on_operation(machine, effect)
            self.monitoring.on_operation(machine, effect.group)
            if effect.operation == "start" and (lost := find_lost_predecessor(self.history, machine, effect)):
                self._report("O", effect.group, f"{machine.name} started {effect.resource.name} without {lost}")
            if effect.operation == "start" and self.commands.forbids_start(machine, effect.group):
                self._report("P", effect.group, f"{machine.name} started {effect.resource.name} against a command")
            if effect.operation == "stop" and (later := find_running_successor(machine, effect)):
                self._report("O", effect.group, f"{machine.name} stopped {effect.resource.name} before {later}")
        elif type(effect) is PersistState:
            self._livelock.on_write(machine)
        elif type(effect) is SetLeases:
            self._leases[machine] = {lease.group for lease in effect.held}
        elif type(effect) is FenceNode and not effect.status_only:
            self.history.on_fence(machine, effect)
            self.outcomes.on_fence(effect.node)
        elif type(effect) is Shutdown and effect.clean:
            self.fences.on_clean_shutdown(machine)
        elif type(effect) is LogEvent and effect.code in list(FenceCause):
            if objection := self.fences.find_objection(machine, effect.about):
                self._report("F", "", f"{machine.name} fences {effect.about}, which {objection}")
            self.fences.on_attempt(machine, effect.about, FenceCause(effect.code))
        elif type(effect) is LogEvent and effect.code == "stop-blocked":
            self._check_block(machine, effect.about)
        elif type(effect) is LogEvent:
            self.outcomes.on_log_event(machine, effect)

    def _check_block(self, machine: SimMachine, group: str) -> None:
        """Report a needless block, which the cleanup by a scenario's operator would hide."""
        if not self.history.nodes[machine].has_failed_stop(group):
            self._report("L1", group, f"{machine.name} is blocked, although no stop has failed")
