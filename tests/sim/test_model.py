"""The model check: what fits into a minute of it, proof that it can fail, and that it speaks of the same engine as the
simulator. The whole of it is `python -m tests.sim.model`.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.groups import address_probe
from hbcore.engine.policy import ownership_transfer, two_node_table
from hbcore.engine.policy.two_node_table import DecisionRow, TableAction
from hbcore.engine.pulse import leases
from hbcore.model.heartbeat import Echo, GroupRunState, Heartbeat, OwnershipState
from hbcore.model.timing import LeaseEvidence, compute_lease_timing
from hbcore.sim import scenario_file
from hbcore.sim.cluster.kernel import SimKernel
from tests.sim.model import pair as pairs
from tests.sim.model.fields import MAX_AGE_TICKS, NOW_NS, find_unknown_fields
from tests.sim.model.node import TICK_NS, TIMING, ModelNode, RunState
from tests.sim.model.pair import FaultEvent, PairModel, TransitionCache, tick_nodes
from tests.sim.model.replay import replay_path
from tests.sim.model.runs import QUICK_SEARCHES, SearchSpec, build_specs
from tests.sim.model.search import Finding, SearchResult


def found(result: SearchResult) -> list[str]:
    return [f"{f.hole or 'NO HOLE'} {f.what}: " + " ".join(f"t{t} {e}" for t, e in f.path) for f in result.findings]


# -- what is found -----------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def asked() -> dict[object, TransitionCache]:
    """What the searches of a family asked of the engine, as it is."""
    return defaultdict(TransitionCache)


def tier(run: SearchSpec) -> list[pytest.MarkDecorator]:
    """Searches with two faults take much longer, so `make test-system` runs them for one topology only."""
    return [pytest.mark.system if run.faults <= 1 or run.topology == "T1" else pytest.mark.slow]


@pytest.mark.parametrize(
    "run",
    [pytest.param(run, marks=tier(run)) for run in QUICK_SEARCHES],
    ids=[run.name for run in QUICK_SEARCHES],
)
def test_only_the_holes_are_found(run: SearchSpec, asked: dict[object, TransitionCache]) -> None:
    result = run.search(asked[run.family])
    assert result.states > 700
    assert {f.hole for f in result.findings} <= run.excused_gaps, found(result)
    if run.kind != "light" and run.faults == 2:
        assert {"H1", "H4"} <= {f.hole for f in result.findings}, "the known holes must be seen"


@pytest.mark.slow
def test_what_is_given_away_unheard_is_not_taken_back_before_the_other_can_notice() -> None:
    result = GIVEN_UNHEARD.search()
    assert not result.findings, found(result)


GIVEN_UNHEARD = replace(
    SearchSpec("T1", "web", 2, 1), allowed=frozenset({"break wire A>B", "break card A", "heal card A"})
)
CUTS = frozenset({"break wire A>B", "break wire B>A", "break pair"})


@pytest.mark.system
def test_three_cuts_split_a_light_group_and_that_is_h2() -> None:
    """All direct paths cut while both reach the ping node."""
    result = replace(SearchSpec("T1", "light", 3, 0), allowed=CUTS).search()
    assert {f.hole for f in result.findings} == {"H2"}, found(result)


@pytest.mark.system
def test_without_a_ping_node_a_full_cut_splits_and_that_is_h3() -> None:
    for run in build_specs("light", 2, 0, has_ping_node=False):
        result = run.search()
        assert {f.hole for f in result.findings} == {"H3"}, found(result)


# -- a checker that cannot fail is worthless ---------------------------------------------------------------------------


def without(*rows: str) -> Callable[[pytest.MonkeyPatch], None]:
    def patch(monkeypatch: pytest.MonkeyPatch) -> None:
        for half in ("OWNER_ROWS", "NON_OWNER_ROWS"):
            monkeypatch.setattr(
                two_node_table, half, tuple(r for r in getattr(two_node_table, half) if r.name not in rows)
            )

    return patch


def no_control_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each backs the other: who has no control does not ask, so it never learns that the address is free (row S0)."""
    without("S4")(monkeypatch)
    monkeypatch.setattr(Engine, "_is_probing_suppressed", lambda engine, group, now_ns: False)


def never_claims(monkeypatch: pytest.MonkeyPatch) -> None:
    rows = (
        DecisionRow(r.name, r.condition, TableAction.WAIT) if r.name == "S5" else r
        for r in two_node_table.NON_OWNER_ROWS
    )
    monkeypatch.setattr(two_node_table, "NON_OWNER_ROWS", tuple(rows))


def taken_back_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ownership_transfer, "VETO_INTERVAL_NS", -address_probe.ROUND_NS)


def lease_without_end(monkeypatch: pytest.MonkeyPatch) -> None:
    def until(now_ns: int, length_ns: int, evidence: LeaseEvidence, *, alone: bool, has_ping_target: bool) -> int:
        return now_ns + length_ns

    monkeypatch.setattr(leases, "compute_lease_expiry", until)


def gate_always_open(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimKernel, "is_answering", lambda kernel, group, ip, now_ns: ip in kernel.addresses)


MENDED = CUTS | {"heal wire A>B", "heal wire B>A"}
MUTANTS = {
    "no O2": (without("O2"), replace(SearchSpec("T1", "light", 3, 2, failback=False), allowed=MENDED), "two-for-ever"),
    "no O3": (without("O3"), SearchSpec("T1", "light", 1, 0), "idle"),
    "no O4": (without("O4"), SearchSpec("T1", "light", 1, 0), "idle"),
    "no S4": (no_control_asked, SearchSpec("T2", "light", 1, 0), "outage"),
    "no S6": (without("S6"), SearchSpec("T3b", "light", 2, 0), "two-apart"),
    "no S7": (without("S7"), SearchSpec("T2", "bare", 1, 0), "two-visible"),
    "S5 waits": (never_claims, SearchSpec("T1", "light", 1, 0), "idle"),
    "taken back at once": (taken_back_at_once, GIVEN_UNHEARD, "restless"),
    "lease without end": (lease_without_end, SearchSpec("T3b", "light", 2, 0), "two-apart"),
    "gate always open": (gate_always_open, SearchSpec("T1", "light", 2, 0), "two-apart"),
}


@pytest.mark.system
@pytest.mark.parametrize("name", MUTANTS)
def test_a_rule_taken_away_is_missed(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    patch, run, what = MUTANTS[name]
    patch(monkeypatch)
    bad = run.find_first_violation()
    assert bad is not None and bad.what == what, bad


# -- the states that are written down are those of the engine ----------------------------------------------------------


def test_no_field_of_the_engine_is_forgotten() -> None:
    assert not find_unknown_fields(), "say in tests/sim/model/fields.py how it is written down"


def test_the_timing_is_one_that_the_lease_accepts_and_a_tick_is_a_beat() -> None:
    lease = compute_lease_timing(TIMING)
    assert lease.keepalive_ns == TICK_NS and lease.lease_ns % TICK_NS and lease.deadtime_ns % TICK_NS
    assert (lease.lease_ns // TICK_NS, lease.deadtime_ns // TICK_NS) == (2, 4)  # the first tick after each: 3 and 5


@pytest.mark.slow
@pytest.mark.parametrize(
    "run",
    [SearchSpec("T1", "light", 0, 0), SearchSpec("T2", "heavy", 0, 0, first_node=1), SearchSpec("T3b", "bare", 0, 0)],
)
def test_a_pair_made_anew_each_tick_does_what_a_living_pair_does(run: SearchSpec) -> None:
    """Both play the same random faults: after each tick the living nodes, written down, are the states of the model."""
    with run.build_settings().patch_engine():
        pair = run.build_pair()
        for seed in range(25):
            _walk(pair, random.Random(seed))


def _walk(pair: PairModel, chance: random.Random, ticks: int = 120) -> None:
    nodes, now, state = pair.settle(), NOW_NS, pair.start
    said = list(nodes[1 - pair.first_node].sent)
    stopped = [0, 0]
    for _ in range(ticks):
        event = _event(pair, state, chance, stopped)
        if event is not None:
            state = pair.apply_event(state, event)
            said = _strike(pair, nodes, event, now, said)
        state = pair.tick(state)
        now += TICK_NS
        tick_nodes(nodes, now, pair.first_node, pair.topology.reachability(state.broken), said)
        said = list(nodes[1 - pair.first_node].sent)
        for number, node in enumerate(nodes):
            code, _ = pair.codec.encode(node)
            assert code == pair.codes[state[number]]
            stopped[number] = stopped[number] + 1 if node.run_state is RunState.FROZEN else 0


def _event(pair: PairModel, state: pairs.PairState, chance: random.Random, stopped: list[int]) -> FaultEvent | None:
    """None is kept stopped for so long that it only counts as long."""
    for number, length in enumerate(stopped):
        if length > MAX_AGE_TICKS - 4:
            return FaultEvent("thaw", number)
    if chance.random() > 0.12:
        return None
    return chance.choice([*pair.possible_faults(state), *pair.possible_heals(state), *pair.possible_heals(state)])


def _strike(
    pair: PairModel, nodes: tuple[ModelNode, ModelNode], event: FaultEvent, now: int, said: list[Heartbeat]
) -> list[Heartbeat]:
    what, which = event
    if what in ("break", "heal"):
        return said
    node, other = nodes[which], nodes[1 - which]
    if what == "off":
        node.power_off()
    elif what == "boot":
        node.boot(now)
        if other.pulse is not None:
            pair.codec.apply_peer_reboot(other)
        if which == pair.first_node:  # what is on its way speaks to the life before
            return [replace(b, header=replace(b.header, echoes=tuple(map(_before, b.header.echoes)))) for b in said]
    else:
        node.run_state = {"freeze": RunState.FROZEN, "thaw": RunState.PULSE_FIRST}.get(what, RunState.DAEMON_FIRST)
    return said


def _before(echo: Echo) -> Echo:
    return replace(echo, nonce=echo.nonce - 10)


# -- and what is found happens in the simulator, too -------------------------------------------------------------------

PLAYED = [
    (
        replace(SearchSpec("T1", "heavy", 2, 0), allowed=frozenset({"freeze A", "break pair", "break card A"})),
        {"H1", "H4"},
    ),
    (SearchSpec("T2", "bare", 2, 0), {"H4"}),  # its H1 path needs a takeover that does not wait for the owner to stop
    (replace(SearchSpec("T1", "light", 3, 0), allowed=CUTS), {"H2"}),
]


@pytest.mark.system
@pytest.mark.parametrize(
    ("run", "holes"),
    [pytest.param(run, holes, marks=pytest.mark.slow if run.topology == "T2" else ()) for run, holes in PLAYED],
    ids=[run.name for run, _ in PLAYED],
)
def test_a_path_to_each_hole_splits_the_simulated_cluster(run: SearchSpec, holes: set[str]) -> None:
    """At one of ten moments between two beats: a tick of the model is all that time. The last event may have to come a
    tick sooner: an urgent beat is heard at once there, and in the next tick here.
    """
    splits = [f for f in run.search().findings if f.what.startswith("two")]
    moments = [(early, tenth) for early in (0, 1) for tenth in range(10)]
    assert {f.hole for f in splits if any(_overlaps(run, f, *moment) for moment in moments)} == holes


def _overlaps(run: SearchSpec, finding: Finding, early: int, tenth: int) -> bool:
    *before, (tick, event) = finding.path
    _, judge = replay_path(run, [*before, (tick - early, event)], offset_ns=tenth * TICK_NS // 10, seconds=6)
    return bool(judge.overlaps) and not judge.violations


def test_who_has_the_key_can_forge_a_release_and_that_is_h7() -> None:
    """The nonces can be heard on the wire, so a key that can be broken is no protection: for a moment both run it."""
    world, judge = scenario_file.run_scenario(*scenario_file.parse_scenario("cluster heavy\nlinks eth1\nends 10\n"))
    owner, victim = (machine.pulse for machine in world.machines)
    assert world.active_nodes("heavy0") == [0] and owner is not None and victim is not None
    link, last = victim.accepted_heartbeats[-1]
    words = tuple(
        replace(w, ownership=OwnershipState.RELEASED, epoch=w.epoch + 1, state=GroupRunState.STOPPED, ready=False)
        for w in last.report.groups
    )
    frame = replace(last.header, seq=owner.core.export_state().seq + 3)  # hides the next real heartbeats
    victim.receive_heartbeat(link, replace(last, header=frame, report=replace(last.report, groups=words)))
    world.run(3)
    judge.observe()
    assert [o.group for o in judge.overlaps] == ["heavy0"] and judge.overlaps[0].until_ns
    assert len(world.active_nodes("heavy0")) == 1
