"""Check invariant F: every automatic fence and every watchdog reset has a cause (docs/design/fencing.md).

The target is not healthy and in contact, and was not seen to leave cleanly. The fencer has a group to run.
In a pair, a host that answers is not fenced for silence alone.
Two nodes never power each other off, and the turns of a pair are a fence delay apart, even if the devices fail.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.engine.policy.fence_causes import FenceCause
from hbcore.model.commands import Command
from hbcore.model.config import SECOND
from hbcore.model.timing import WATCHDOG_NS
from tests.support.sim.invariants.commands import CommandLedger
from tests.support.sim.invariants.history import WorldHistory, is_noisy, is_responsive

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

PROBE_DELAY_NS = SECOND  # a node that is about to fence has probed its peer within this time


def _is_heard(machine: SimMachine) -> bool:
    return is_responsive(machine) and machine.world.network.has_heartbeat_path(machine.index, machine.peers[0].index)


def _answers(machine: SimMachine) -> bool:
    """True if the machine belongs to a pair that trusts ARP replies, and answers its peer's probes."""
    if machine.config.uses_majority or len(machine.peers) != 1 or not machine.peer.config.trusts_arp:
        return False
    is_up = machine.powered and not machine.paused and not is_noisy(machine.world)
    return is_up and machine.world.network.can_exchange_arp(machine.index, machine.peer.index)


class FenceChecker:
    """The clean departures of one run, and the judgment of its automatic fences."""

    def __init__(self, history: WorldHistory, commands: CommandLedger) -> None:
        self._commands = commands
        self._history = history
        self._observers: dict[SimMachine, list[Engine | None]] = {}  # of each machine's departure, until it is back
        self._fenced_ns: dict[tuple[SimMachine, SimMachine], int] = {}  # by fencer and target
        self._turns_ns: dict[SimMachine, int] = {}  # when each node of a pair last sent `off` for its unreachable peer
        self._causes: dict[tuple[SimMachine, str], FenceCause] = {}  # of the latest attempt, by fencer and target
        self._has_manual_fence = False
        self._answering_since_ns: dict[SimMachine, int] = {}  # by node of a pair, while its peer's probes reach it
        self._heard_ns: dict[SimMachine, int] = {}  # by node, when its heartbeats could last reach the first peer

    def on_command(self, machine: SimMachine, command: Command) -> None:
        self._has_manual_fence |= command.device
        if command.device:
            self._causes.pop((machine, command.node), None)

    def on_attempt(self, fencer: SimMachine, node: str, cause: FenceCause) -> None:
        self._causes[fencer, node] = cause

    def get_cause(self, fencer: SimMachine, target: SimMachine) -> FenceCause | None:
        """Return why the fencer began its current attempt, or None if an operator has asked for it."""
        return self._causes.get((fencer, target.name))

    def on_fenced(self, fencer: SimMachine, target: SimMachine) -> None:
        self._fenced_ns[fencer, target] = fencer.world.now

    def is_mutual(self, fencer: SimMachine, target: SimMachine, sent_ns: int) -> bool:
        """True if the target has powered the fencer off since `sent_ns`. An operator's fence waits for no turn."""
        return not self._has_manual_fence and self._fenced_ns.get((target, fencer), 0) >= sent_ns

    def on_turn(self, fencer: SimMachine) -> None:
        self._turns_ns[fencer] = fencer.world.now

    def sample(self) -> None:
        """Note which hosts answer, and end the race of nodes that hear each other again."""
        nodes, now_ns = self._history.nodes, self._history.world.now
        self._answering_since_ns = {one: self._answering_since_ns.get(one, now_ns) for one in filter(_answers, nodes)}
        self._heard_ns |= dict.fromkeys(filter(_is_heard, nodes), now_ns)
        for fencer in list(self._turns_ns):
            peer = fencer.peers[0]
            if peer in nodes[fencer].audible_since_ns and fencer in nodes[peer].audible_since_ns:
                del self._turns_ns[fencer]

    def find_turn_conflict(self, fencer: SimMachine) -> str:
        """Describe the peer's turn if that began less than a fence delay before the fencer's; otherwise return "".

        Only the `off` commands are observable. One may come at the end of its turn, and the nodes have lost contact up
        to a heartbeat interval apart (docs/design/fencing.md#turns).
        """
        peer = fencer.peers[0]
        if fencer.config.uses_majority or peer not in self._turns_ns:
            return ""
        timing = fencer.config.timing
        turn_length_ns = max(timing.fence_delay_ns // 5, 3 * timing.keepalive_ns // 2)
        gap_ns = fencer.world.now - self._turns_ns[peer]
        if gap_ns >= timing.fence_delay_ns - turn_length_ns - timing.keepalive_ns:
            return ""
        return f"{fencer.name} takes its turn to fence only {gap_ns / SECOND:.1f} s after {peer.name}"

    def on_clean_shutdown(self, machine: SimMachine) -> None:
        """Record a departure, unless a peer may miss it or maintenance leaves the groups in an unknown state."""
        assert machine.engine is not None
        nodes = self._history.nodes
        if any(group.frozen for group in machine.engine.state.groups.values()):
            return
        if machine.pulse_suspended:  # nothing announces the departure
            return
        since_ns = machine.world.now - machine.lease.deadtime_ns
        has_path = machine.world.network.has_heartbeat_path
        if all(
            is_responsive(peer)
            and has_path(machine.index, peer.index)
            and peer.name in nodes[machine].met
            and nodes[peer].audible_since_ns.get(machine, since_ns) < since_ns
            for peer in machine.peers
        ):
            self._observers[machine] = [peer.engine for peer in machine.peers]

    def on_new_daemon(self, machine: SimMachine) -> None:
        self._observers.pop(machine, None)

    def is_reset_justified(self, machine: SimMachine) -> bool:
        """True if the machine has had a fault recently. After an earlier one, it had time to feed its watchdog.

        If no node relies on the watchdog, the only such fault is that hbcored itself does not respond.
        """
        node, now = self._history.nodes[machine], machine.world.now
        troubled_ns = (
            node.troubled_ns if machine.watchdog_policy.is_relied_on else node.audible_since_ns.get(machine, now)
        )
        return now - troubled_ns <= WATCHDOG_NS // 2

    def is_for_silence_alone(self, target: SimMachine) -> bool:
        """True if the node of a pair has been answering probes, and could not have reported a fault."""
        world, record = target.world, self._history.nodes[target]
        if not _answers(target) or world.now - self._answering_since_ns.get(target, world.now) < PROBE_DELAY_NS:
            return False
        has_lost_ping_node = world.network.has_ping_node and world.now - record.ping_gap_ns < PROBE_DELAY_NS
        # The fencer acts on the last report, and cannot notice at once that no further one arrives.
        is_heard = _is_heard(target) or world.now - self._heard_ns.get(target, 0) < PROBE_DELAY_NS
        return not record.failed_stop_ns and not (is_heard and has_lost_ping_node)

    def find_objection(self, fencer: SimMachine, node: str) -> str:
        """Return why the node must not be fenced, or ""."""
        history = self._history
        target = next(peer for peer in fencer.peers if peer.name == node)
        if target.replicas:  # DRBD has its own connection, and its own reasons
            return ""
        if target.clean_exit and fencer.engine in self._observers.get(target, ()):
            return "has left cleanly"
        record = history.nodes[target]
        if not record.failed_stops and history.has_synchronized(target, fencer, record.failed_stop_ns):
            return "is in contact and has no failed stop"
        # Forced quorum waits for every absent node, because a witness could give another server a majority.
        if node in fencer.config.witnesses and not (fencer.engine and fencer.engine.state.quorum_forced):
            return "is a witness"
        if all(self._commands.forbids_start(fencer, group.name) for group in fencer.config.groups):
            return "keeps no group from starting"
        return ""
