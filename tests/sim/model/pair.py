"""Model two nodes and their network with interned states, so that a tick of the pair is two table lookups.

The real engine runs once for each combination of node state and input. The result is cached, also for later searches.
The next state depends only on the pair's state and the event.

In each tick, one node runs first. Its heartbeats reach the second node in the same tick, and the second node's
heartbeats arrive in the next.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from msgspec import Struct, field

from hbcore.model.heartbeat import Heartbeat
from tests.sim.model.codec import NodeCodec
from tests.sim.model.fields import BASE_EPOCH, NOW_NS, Encoded
from tests.sim.model.heartbeats import EncodedHeartbeat
from tests.sim.model.node import TICK_NS, ModelNode, ModelSettings, RunState, TickInput
from tests.sim.model.topology import Reachability, Topology

SETTLE_TICKS = 60  # from boot to the steady state
LEAD_BIAS = 16  # added to a difference of epochs to make it nonnegative


class PairState(NamedTuple):
    """The state of both nodes and the network.

    Attributes:
        a: The ID of node A's state.
        b: The ID of node B's state.
        heartbeats: The ID of the heartbeats that the second node sent in the previous tick.
        lead: A's base epoch minus B's.
        broken: The bit mask of the topology's active faults.
    """

    a: int
    b: int
    heartbeats: int
    lead: int
    broken: int


class NodeView(Struct, frozen=True):
    """The observable part of a node's state.

    `probing` is true while a probe round is in progress. `row` is the decision table row that matched last.
    `has_heard_peer` is true if a heartbeat has arrived since hbcored started.
    """

    powered: bool
    frozen: bool
    answers_vip: bool
    runs_service: bool
    probed_vip: bool
    probing: bool
    row: str = ""
    has_heard_peer: bool = False


class FaultEvent(NamedTuple):
    """A fault or a repair.

    Attributes:
        action: "break" or "heal" for the network; "off", "boot", "freeze", "thaw" or "thaw-late" for a node.
        target: The fault's bit number, or the node's index.
    """

    action: str
    target: int


class TransitionCache(Struct):
    """The interned node states and heartbeats, and the transitions that have been computed for them."""

    codes: list[Encoded] = field(default_factory=list)
    views: list[NodeView] = field(default_factory=list)
    state_ids: dict[tuple[int, Encoded], int] = field(default_factory=dict)
    heartbeats: list[tuple[EncodedHeartbeat, ...]] = field(default_factory=lambda: [()])
    heartbeat_ids: dict[tuple[EncodedHeartbeat, ...], int] = field(default_factory=lambda: {(): 0})
    ticks: dict[int, tuple[int, int, int]] = field(default_factory=dict)
    changes: dict[tuple[str, int], tuple[int, int]] = field(default_factory=dict)


class PairModel:
    """The transition system of two nodes. `start` is its initial state, in which both are idle.

    Args:
        settings: The cluster configuration.
        topology: The network.
        first_node: The node that runs first in each tick.
        cache: May be shared by pairs with the same settings and `first_node` whose networks behave the same without
            faults.
    """

    def __init__(
        self, settings: ModelSettings, topology: Topology, first_node: int = 0, cache: TransitionCache | None = None
    ) -> None:
        self.settings, self.topology, self.first_node = settings, topology, first_node
        nodes = self.settle()
        self.codec = NodeCodec(settings, nodes)
        self.engine_ticks = 0  # ticks computed by the real engine, not taken from the cache
        self.cache = cache = cache or TransitionCache()
        self.codes, self.views, self._state_ids = cache.codes, cache.views, cache.state_ids
        self._heartbeats, self._heartbeat_ids = cache.heartbeats, cache.heartbeat_ids
        self._ticks, self._changes = cache.ticks, cache.changes
        self._reach = [topology.reachability(broken) for broken in range(1 << len(topology.faults))]
        codes = [self.codec.encode(node) for node in nodes]
        a, b = (self._intern_state(n, code) for n, (code, _) in enumerate(codes))
        second = 1 - first_node
        sent = [
            self.codec.heartbeats.encode(heartbeat, nodes[second].now, codes[second][1])
            for heartbeat in nodes[second].sent
        ]
        self.start = PairState(a, b, self._intern_heartbeats(tuple(sent)), codes[0][1] - codes[1][1], 0)

    def settle(self) -> tuple[ModelNode, ModelNode]:
        """Boot two nodes and run them until they are in steady state."""
        nodes = ModelNode(self.settings, 0), ModelNode(self.settings, 1)
        reach = self.topology.reachability(0)
        now = NOW_NS - SETTLE_TICKS * TICK_NS
        for node in nodes:
            node.boot(now)
        for _ in range(SETTLE_TICKS):
            now += TICK_NS
            tick_nodes(nodes, now, self.first_node, reach, nodes[1 - self.first_node].sent)
        return nodes

    # -- Interning -----------------------------------------------------------------------------------------------------

    def _intern_state(self, index: int, code: Encoded, node: ModelNode | None = None) -> int:
        key = index, code
        state_id = self._state_ids.get(key)
        if state_id is None:
            state_id = self._state_ids[key] = len(self.codes)
            self.codes.append(code)
            self.views.append(_build_view(node or self.codec.decode(code, index)))
        return state_id

    def _intern_heartbeats(self, heartbeats: tuple[EncodedHeartbeat, ...]) -> int:
        batch_id = self._heartbeat_ids.get(heartbeats)
        if batch_id is None:
            batch_id = self._heartbeat_ids[heartbeats] = len(self._heartbeats)
            self._heartbeats.append(heartbeats)
        return batch_id

    # -- Ticks ---------------------------------------------------------------------------------------------------------

    def tick(self, state: PairState) -> PairState:
        a, b, heartbeats, lead, broken = state
        reach = self._reach[broken]
        if self.first_node == 0:
            a2, sent, rise = self._tick_node(0, a, b, heartbeats if reach.heartbeat[1] else 0, -lead, reach)
            lead += rise
            b2, heartbeats, rise = self._tick_node(1, b, a2, sent if reach.heartbeat[0] else 0, lead, reach)
            return PairState(a2, b2, heartbeats, lead - rise, broken)
        b2, sent, rise = self._tick_node(1, b, a, heartbeats if reach.heartbeat[0] else 0, lead, reach)
        lead -= rise
        a2, heartbeats, rise = self._tick_node(0, a, b2, sent if reach.heartbeat[1] else 0, -lead, reach)
        return PairState(a2, b2, heartbeats, lead + rise, broken)

    def _tick_node(
        self, index: int, state_id: int, peer_id: int, heartbeats: int, lead: int, reach: Reachability
    ) -> tuple[int, int, int]:
        """Advance one node by a tick, using the cache. `lead` is the peer's base epoch minus this node's.

        Returns:
            The ID of its new state, the ID of the heartbeats that it sent, and the increase of its base epoch.
        """
        view = self.views[state_id]
        if not view.powered:
            return state_id, 0, 0
        peer = self.views[peer_id]
        bits = reach.ping[index] | (reach.arp[1 - index] and peer.probed_vip) << 1
        if view.probing:
            lan = reach.lan
            bits |= (lan and peer.answers_vip) << 2 | (lan and peer.powered) << 3 | reach.neighbor[index] << 4
        key = (state_id << 20 | heartbeats) << 10 | bits << 5 | (lead + LEAD_BIAS if heartbeats else 0)
        transition = self._ticks.get(key)
        if transition is None:
            transition = self._ticks[key] = self._run_engine(index, state_id, heartbeats, lead, bits)
        return transition

    def _run_engine(self, index: int, state_id: int, heartbeats: int, lead: int, bits: int) -> tuple[int, int, int]:
        """Compute an uncached transition for `_tick_node` with the real engine."""
        assert abs(lead) < LEAD_BIAS
        self.engine_ticks += 1
        codec, now = self.codec, NOW_NS + TICK_NS
        node = codec.decode(self.codes[state_id], index)
        sent_ns = NOW_NS if index == self.first_node else now
        received = [
            codec.heartbeats.decode(encoded.shift_epoch(lead), 1 - index, sent_ns)
            for encoded in self._heartbeats[heartbeats]
        ]
        node.tick(
            now, TickInput(received, bool(bits & 1), bool(bits & 4), bool(bits & 8), bool(bits & 16), bool(bits & 2))
        )
        code, base_epoch = codec.encode(node)
        encoded = self._intern_heartbeats(
            tuple(codec.heartbeats.encode(heartbeat, now, base_epoch) for heartbeat in node.sent)
        )
        return self._intern_state(index, code, node), encoded, base_epoch - BASE_EPOCH

    # -- Events --------------------------------------------------------------------------------------------------------

    def possible_faults(self, state: PairState) -> Iterator[FaultEvent]:
        for bit in range(len(self.topology.faults)):
            if not state.broken >> bit & 1:
                yield FaultEvent("break", bit)
        for index, view in enumerate((self.views[state.a], self.views[state.b])):
            if view.powered:
                yield FaultEvent("off", index)
                if not view.frozen:
                    yield FaultEvent("freeze", index)

    def possible_heals(self, state: PairState) -> Iterator[FaultEvent]:
        for bit in range(len(self.topology.faults)):
            if state.broken >> bit & 1:
                yield FaultEvent("heal", bit)
        for index, view in enumerate((self.views[state.a], self.views[state.b])):
            if not view.powered:
                yield FaultEvent("boot", index)
            elif view.frozen:
                yield FaultEvent("thaw", index)
                yield FaultEvent("thaw-late", index)

    def apply_event(self, state: PairState, event: FaultEvent) -> PairState:
        action, target = event
        a, b, heartbeats, lead, broken = state
        if action in ("break", "heal"):
            return PairState(a, b, heartbeats, lead, broken ^ 1 << target)
        nodes, rises = [a, b], [0, 0]
        nodes[target], rises[target] = self._apply_node_event(action, target, nodes[target])
        in_flight = self._heartbeats[heartbeats]
        if action == "boot":
            nodes[1 - target], _ = self._apply_node_event("elder", 1 - target, nodes[1 - target])
            if target == self.first_node:
                in_flight = tuple(heartbeat.after_receiver_reboot() for heartbeat in in_flight)
        if target != self.first_node:
            in_flight = tuple(heartbeat.shift_epoch(-rises[target]) for heartbeat in in_flight)
        return PairState(nodes[0], nodes[1], self._intern_heartbeats(in_flight), lead + rises[0] - rises[1], broken)

    def _apply_node_event(self, action: str, index: int, state_id: int) -> tuple[int, int]:
        """Return the ID of the node's state after the event, and the increase of its base epoch."""
        key = action, state_id
        transition = self._changes.get(key)
        if transition is None:
            code, base_epoch = self._compute_node_event(action, index, self.codes[state_id])
            transition = self._changes[key] = self._intern_state(index, code), base_epoch - BASE_EPOCH
        return transition

    def _compute_node_event(self, action: str, index: int, code: Encoded) -> tuple[Encoded, int]:
        if action == "boot":
            return ("new", *code[1:]), BASE_EPOCH
        if action == "elder" and code[0] == "off":
            return code, BASE_EPOCH
        node = self.codec.decode(code, index)
        match action:
            case "off":
                node.power_off()
            case "freeze":
                node.run_state = RunState.FROZEN
            case "thaw":
                node.run_state = RunState.PULSE_FIRST
            case "thaw-late":
                node.run_state = RunState.DAEMON_FIRST
            case "elder":
                self.codec.apply_peer_reboot(node)
        return self.codec.encode(node)


def tick_nodes(
    nodes: tuple[ModelNode, ModelNode], now: int, first_node: int, reach: Reachability, in_flight: list[Heartbeat]
) -> None:
    """Advance two live nodes by one tick, without encoding them.

    `in_flight` holds the heartbeats that the second node sent in the previous tick.
    """
    for index in (first_node, 1 - first_node):
        node, peer = nodes[index], nodes[1 - index]
        heartbeats = in_flight if index == first_node else peer.sent
        node.tick(
            now,
            TickInput(
                heartbeats if reach.heartbeat[1 - index] else [],
                reach.ping[index],
                reach.lan and peer.answers_vip,
                reach.lan and peer.pulse is not None,
                reach.neighbor[index],
                reach.arp[1 - index] and peer.probed_vip,
            ),
        )


def _build_view(node: ModelNode) -> NodeView:
    row = ""
    if node.engine is not None:
        row = node.engine.state.groups[node.settings.group.name].decision
    return NodeView(
        node.pulse is not None,
        node.run_state is RunState.FROZEN,
        node.answers_vip,
        node.runs_service,
        node.probed_vip,
        node.pending_probe is not None,
        row,
        node.engine is not None and bool(node.engine.state.peer.heard_ns),
    )
