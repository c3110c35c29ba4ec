"""Search the states of a node pair breadth first for safety and liveness violations.

Each state that is reachable with the given number of faults and repairs is visited once. An event may occur at any
tick, but at most one per tick. The first path found to a state is a shortest one. Verdicts are based on the kernels and
the network, not on what the engines report.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Callable, Iterator

from msgspec import Struct, field

from tests.sim.model.pair import LEAD_BIAS, FaultEvent, NodeView, PairModel, PairState
from tests.sim.model.topology import Reachability

# A protection gap still excuses an overlap that begins this long after the gap closed (3 s, as in
# tests/support/sim/invariants/checker.py).
AWAITS_PROOF = "proof"  # excuses an outage of an exclusive group, never two owners
GAP_LOOKBACK_TICKS = 30
MAX_SETTLE_TICKS = 400  # an undisturbed pair must repeat a state within this many ticks


class Finding(Struct):
    """A class of bad states, with the shortest path to one of them.

    The verdicts for two owners are "two-visible" (clients reach both) and "two-apart" (they do not). The others
    describe the steady state that follows an event:

    - "two-for-ever": two owners remain although they have two-way contact.
    - "outage": the group is down after a single fault.
    - "unserved": the group is down although all faults are repaired.
    - "idle": the group is down although a healthy node could serve it.
    - "blocked": a node waits for the operator.
    - "restless": the pair reaches no steady state.

    Attributes:
        verdict: The verdict.
        faults: The number of faults on the path.
        heals: The number of repairs on the path.
        gap: The protection gap (docs/design/index.md#protection-gaps) that applies, "S7" if that row blocks a takeover,
            or "" if there is none.
        path: The events, as (tick, name).
        ticks: The length of the path.
        states: How many states have this finding.
    """

    verdict: str
    faults: int
    heals: int
    gap: str
    path: list[tuple[int, str]]
    ticks: int
    states: int = 0


class SearchResult(Struct):
    topology: str
    kind: str
    first_node: int
    faults: int
    heals: int
    states: int = 0
    depth: int = 0
    node_states: int = 0
    engine_ticks: int = 0
    seconds: float = 0.0
    findings: list[Finding] = field(default_factory=list)


class Search:
    """One search with at most `faults` faults and `heals` repairs.

    `allowed` restricts it to the events with these names, as they appear in paths. None allows all events.
    """

    def __init__(self, pair: PairModel, faults: int, heals: int, *, allowed: frozenset[str] | None = None) -> None:
        self.pair, self.faults, self.heals, self.allowed = pair, faults, heals, allowed
        self.parents: dict[int, int] = {}  # packed state and remaining budget -> its predecessor
        self.findings: dict[tuple[str, int, int, str], Finding] = {}
        self._verdicts: dict[int, str] = {}
        self._gaps: dict[int, str] = {}  # the protection gap of each state with two owners
        self._gated = pair.settings.gated
        self._address_only = all(r.agent == "address" for r in pair.settings.group.resources)

    # -- Search --------------------------------------------------------------------------------------------------------

    def run(self, *, progress: Callable[[str], None] | None = None) -> SearchResult:
        """Run the search, calling `progress` with a status line once a minute."""
        gc_enabled = gc.isenabled()
        gc.disable()  # there are no reference cycles, and scanning millions of tuples is slow
        try:
            return self._run(progress)
        finally:
            if gc_enabled:
                gc.enable()

    def _run(self, progress: Callable[[str], None] | None) -> SearchResult:
        pair = self.pair
        started = time.monotonic()
        start = _pack(pair.start, self.faults, self.heals)
        self.parents[start] = start
        frontier, depth, reported_at = [start], 0, started
        while frontier:
            successors: list[int] = []
            for key in frontier:
                state, faults, heals = _unpack(key)
                self._visit(key, pair.tick(state), faults, heals, successors, False)
                if faults:
                    for event in self._filter_allowed(pair.possible_faults(state)):
                        self._visit(key, pair.tick(pair.apply_event(state, event)), faults - 1, heals, successors, True)
                if heals:
                    for event in self._filter_allowed(pair.possible_heals(state)):
                        self._visit(key, pair.tick(pair.apply_event(state, event)), faults, heals - 1, successors, True)
            frontier, depth = successors, depth + 1
            now = time.monotonic()
            if progress is not None and now - reported_at > 60:
                reported_at = now
                progress(
                    f"tick {depth}: {len(self.parents)} states, {len(frontier)} new, {pair.engine_ticks} engine ticks"
                )
        result = SearchResult(pair.topology.name, pair.settings.kind, pair.first_node, self.faults, self.heals)
        result.states, result.depth = len(self.parents), depth
        result.node_states, result.engine_ticks = len(self._collect_node_states()), pair.engine_ticks
        result.seconds = time.monotonic() - started
        result.findings = sorted(self.findings.values(), key=lambda f: (f.faults, f.heals, f.verdict, f.gap))
        return result

    def _collect_node_states(self) -> set[int]:
        """Return the IDs of all node states that the search visited."""
        return {node for key in self.parents for node in _unpack(key)[0][:2]}

    def _filter_allowed(self, events: Iterator[FaultEvent]) -> Iterator[FaultEvent]:
        return (e for e in events if self.allowed is None or self.format_event(e) in self.allowed)

    def _visit(
        self, parent: int, state: PairState, faults: int, heals: int, successors: list[int], after_event: bool
    ) -> None:
        key = _pack(state, faults, heals)
        if key in self.parents:
            return
        self.parents[key] = parent
        successors.append(key)
        view_a, view_b = self.pair.views[state.a], self.pair.views[state.b]
        if self._is_active(view_a) and self._is_active(view_b):
            gap = self._gaps[key] = self._gaps.get(parent) or self._find_gap(key)
            both_reachable = all(self.pair.topology.reachability(state.broken).client)
            self._record_finding("two-visible" if both_reachable else "two-apart", key, faults, heals, gap)
        if after_event:
            verdict, _, gap = self._evaluate_steady_state(state).partition(" ")
            single_fault = self.faults - faults == 1 and heals == self.heals
            if verdict == "down" and single_fault:
                verdict = "outage"
            if verdict and verdict != "down":
                self._record_finding(verdict, key, faults, heals, gap)

    def _is_active(self, view: NodeView) -> bool:
        """True if the node answers on the address, or runs the service of an ungated group.

        This is the definition of tests/support/sim/cluster/world.py.
        """
        return view.powered and (view.answers_vip or (not self._gated and view.runs_service))

    # -- Verdicts ------------------------------------------------------------------------------------------------------

    def _record_finding(self, verdict: str, state_key: int, faults: int, heals: int, gap: str) -> None:
        key = verdict, self.faults - faults, self.heals - heals, gap
        finding = self.findings.get(key)
        if finding is None:
            path = self.trace_path(state_key)
            finding = self.findings[key] = Finding(*key, path, self._count_ticks(state_key))
        finding.states += 1

    def _evaluate_steady_state(self, state: PairState) -> str:
        """Run the pair without further events and return the verdict on its steady state, or "" if it is fine."""
        pair = self.pair
        trail: list[int] = []
        seen: dict[int, int] = {}
        verdict: str | None = None
        while verdict is None:
            key = _pack(state, 0, 0)
            verdict = self._verdicts.get(key)
            if verdict is None and key in seen:
                verdict = max(
                    (self._evaluate_state(_unpack(cycle_key)[0]) for cycle_key in trail[seen[key] :]), key=len
                )
            elif verdict is None and len(trail) == MAX_SETTLE_TICKS:
                verdict = "restless"
            elif verdict is None:
                seen[key] = len(trail)
                trail.append(key)
                state = pair.tick(state)
        for key in trail:
            self._verdicts[key] = verdict
        return verdict

    def _evaluate_state(self, state: PairState) -> str:
        """Return the verdict on one state of a steady-state cycle, or "" if it is fine.

        A protection gap that applies follows the verdict after a space.
        """
        reach = self.pair.topology.reachability(state.broken)
        views = self.pair.views[state.a], self.pair.views[state.b]
        healthy = [view.powered and not view.frozen for view in views]
        two_way = all(healthy) and all(reach.heartbeat)
        if two_way and self._is_active(views[0]) and self._is_active(views[1]):
            return "two-for-ever"
        blocked = any(view.row == "S7" for n, view in enumerate(views) if healthy[n])
        if any(self._is_serving(view) and reach.client[n] for n, view in enumerate(views)):
            return "blocked S7" if blocked else ""
        gap = "S7" if blocked else ""
        has_standby = any(view.row.startswith("S") for n, view in enumerate(views) if healthy[n])
        if self.pair.settings.waits_for_proof and has_standby and not two_way:
            gap = AWAITS_PROOF
        if all(healthy) and not state.broken:
            return f"unserved {gap}"
        for n, other in enumerate((views[1], views[0])):
            may_take_over = not other.powered or (other.frozen and self._gated) or two_way
            # A node that has booted alone leaves an exclusive group to the operator (`wait_for_all` in
            # docs/design/two-nodes.md#proof).
            waits_for_peer = not self._gated and not other.powered and not views[n].has_heard_peer
            if healthy[n] and reach.client[n] and reach.ping[n] and may_take_over and not waits_for_peer:
                return f"idle {gap}"
        # Without a ping node, a node cannot detect that its own interface has failed.
        gap = gap or ("" if self.pair.topology.has_ping_node else "H3")
        return f"down {gap}" if any(is_healthy and reach.client[n] for n, is_healthy in enumerate(healthy)) else ""

    def _is_serving(self, view: NodeView) -> bool:
        has_address = bool(self.pair.settings.ips)
        return view.powered and (view.answers_vip or not has_address) and (view.runs_service or self._address_only)

    def _find_gap(self, key: int) -> str:
        """Return the protection gap that is open or was open recently, as the simulator would.

        See docs/design/index.md#protection-gaps.
        """
        ungated, seen = not self._gated, set()
        for _ in range(GAP_LOOKBACK_TICKS):
            state, _, _ = _unpack(key)
            reach = self.pair.topology.reachability(state.broken)
            views = self.pair.views[state.a], self.pair.views[state.b]
            seen |= _list_open_gaps(reach, views, self.pair.topology.has_ping_node)
            parent = self.parents[key]
            if parent == key:
                break
            key = parent
        priority = ("H4", "H1", "H2", "H3") if ungated else ("H2", "H3")
        return next((gap for gap in priority if gap in seen), "")

    # -- Paths ---------------------------------------------------------------------------------------------------------

    def format_event(self, event: FaultEvent) -> str:
        if event.action in ("break", "heal"):
            return f"{event.action} {self.pair.topology.faults[event.target]}"
        return f"{event.action} {'AB'[event.target]}"

    def _count_ticks(self, key: int) -> int:
        ticks = 0
        while (parent := self.parents[key]) != key:
            key, ticks = parent, ticks + 1
        return ticks

    def trace_path(self, key: int) -> list[tuple[int, str]]:
        """Return the events that lead to a state, as (tick, name)."""
        events: list[str] = []
        while (parent := self.parents[key]) != key:
            events.append(self._find_event_between(parent, key))
            key = parent
        return [(tick, name) for tick, name in enumerate(reversed(events)) if name]

    def _find_event_between(self, parent: int, key: int) -> str:
        state, faults, heals = _unpack(parent)
        target, *budget = _unpack(key)
        if budget == [faults, heals]:
            return ""
        events = self.pair.possible_faults(state) if budget[0] < faults else self.pair.possible_heals(state)
        return next(self.format_event(e) for e in events if self.pair.tick(self.pair.apply_event(state, e)) == target)


def _list_open_gaps(reach: Reachability, views: tuple[NodeView, NodeView], has_ping_node: bool) -> set[str]:
    gaps = set()
    frozen = any(view.frozen for view in views)
    if all(view.powered for view in views) and not reach.lan and (frozen or not all(reach.heartbeat)):
        gaps.add("H1")  # the peer is alive, but sends neither heartbeats nor ARP replies that arrive
        if not has_ping_node:
            gaps.add("H3")
        elif all(reach.ping) and not all(reach.heartbeat):
            gaps.add("H2")
    if any(view.frozen and not reach.client[n] for n, view in enumerate(views)):
        gaps.add("H4")
    return gaps


def _pack(state: PairState, faults: int, heals: int) -> int:
    a, b, heartbeats, lead, broken = state
    return (((a << 24 | b) << 20 | heartbeats) << 5 | lead + LEAD_BIAS) << 12 | broken << 4 | faults << 2 | heals


def _unpack(key: int) -> tuple[PairState, int, int]:
    faults, heals, broken = key >> 2 & 3, key & 3, key >> 4 & 255
    key >>= 12
    lead = (key & 31) - LEAD_BIAS
    key >>= 5
    return PairState(key >> 44, key >> 20 & 0xFFFFFF, key & 0xFFFFF, lead, broken), faults, heals
