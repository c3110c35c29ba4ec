"""The quick searches of the model check, and tests of the checker itself.

The searches may find only the documented protection gaps. Mutants show that the check can fail, and comparisons with
live nodes and the simulator show that it models the real engine. `python -m tests.sim.model` runs all searches.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Callable
from itertools import product

import pytest
from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.groups import address_probe
from hbcore.engine.policy import ownership_transfer, two_node, two_node_table
from hbcore.engine.policy.two_node_table import DecisionRow, TableAction
from hbcore.engine.pulse import leases
from hbcore.model.heartbeat import Echo, GroupRunState, Heartbeat, OwnershipState
from hbcore.model.timing import LeaseEvidence, compute_lease_timing
from tests.sim.model import pair as pairs
from tests.sim.model.fields import MAX_AGE_TICKS, NOW_NS, find_unknown_fields
from tests.sim.model.node import TICK_NS, TIMING, ModelNode, RunState
from tests.sim.model.pair import FaultEvent, PairModel, TransitionCache, tick_nodes
from tests.sim.model.replay import replay_path
from tests.sim.model.runs import QUICK_SEARCHES, SearchSpec, build_specs
from tests.sim.model.search import Finding, SearchResult
from tests.sim.scenarios import scenario_file
from tests.support.sim.cluster.kernel import SimKernel


def format_findings(result: SearchResult) -> list[str]:
    return [f"{f.gap or 'NO GAP'} {f.verdict}: " + " ".join(f"t{t} {e}" for t, e in f.path) for f in result.findings]


# -- Searches ----------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def asked() -> dict[object, TransitionCache]:
    """Return the transition caches of the unmodified engine, by search family."""
    return defaultdict(TransitionCache)


def search_marks(run: SearchSpec) -> list[pytest.MarkDecorator]:
    """Return a search's marks. Two faults take much longer, so `make test-system` has only one such search."""
    if run.faults <= 1 or (run.topology == "T1" and run.kind == "exclusive" and not run.is_timed):
        return [pytest.mark.system]
    return [pytest.mark.slow]


@pytest.mark.parametrize(
    "run",
    [pytest.param(run, marks=search_marks(run)) for run in QUICK_SEARCHES],
    ids=[run.name for run in QUICK_SEARCHES],
)
def test_search_finds_only_documented_protection_gaps(run: SearchSpec, asked: dict[object, TransitionCache]) -> None:
    result = run.search(asked[run.family])
    assert result.states > 600
    assert {f.gap for f in result.findings} <= run.excused_gaps, format_findings(result)
    if run.is_timed and run.faults == 2:
        assert {"H1", "H4"} <= {f.gap for f in result.findings}, "the search must find the known protection gaps"


@pytest.mark.slow
def test_unheard_release_is_not_reclaimed_before_the_peer_can_notice() -> None:
    result = UNHEARD_RELEASE_SEARCH.search()
    assert not result.findings, format_findings(result)


UNHEARD_RELEASE_SEARCH = replace(
    SearchSpec("T1", "web", 2, 1), allowed=frozenset({"break wire A>B", "break interface A", "heal interface A"})
)
CUTS = frozenset({"break wire A>B", "break wire B>A", "break pair"})


@pytest.mark.system
def test_three_cuts_split_a_non_exclusive_group_in_gap_h2(asked: dict[object, TransitionCache]) -> None:
    """All direct paths are cut while both nodes still reach the ping node."""
    run = replace(SearchSpec("T1", "non-exclusive", 3, 0), allowed=CUTS)
    result = run.search(asked[run.family])
    assert {f.gap for f in result.findings} == {"H2"}, format_findings(result)


@pytest.mark.system
def test_partition_without_ping_node_splits_the_group_in_gap_h3(asked: dict[object, TransitionCache]) -> None:
    for run in build_specs("non-exclusive", 2, 0, has_ping_node=False):
        result = run.search(asked[run.family])
        assert {f.gap for f in result.findings} == {"H3"}, format_findings(result)


# -- Mutants: the check must be able to fail ---------------------------------------------------------------------------


def remove_rows(*rows: str) -> Callable[[pytest.MonkeyPatch], None]:
    def patch(monkeypatch: pytest.MonkeyPatch) -> None:
        for table in ("OWNER_ROWS", "NON_OWNER_ROWS"):
            monkeypatch.setattr(
                two_node_table, table, tuple(r for r in getattr(two_node_table, table) if r.name not in rows)
            )

    return patch


def ignore_connectivity(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove both row S4 and the probe suppression, because each makes up for the other.

    A node without connectivity does not probe, so it never learns that the address is free and waits in row S0.
    """
    remove_rows("S4")(monkeypatch)
    monkeypatch.setattr(Engine, "_is_probing_suppressed", lambda engine, group, now_ns: False)


def disable_claims(monkeypatch: pytest.MonkeyPatch) -> None:
    rows = (
        DecisionRow(r.name, r.condition, TableAction.WAIT) if r.name == "S5" else r
        for r in two_node_table.NON_OWNER_ROWS
    )
    monkeypatch.setattr(two_node_table, "NON_OWNER_ROWS", tuple(rows))


def skip_proof(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(two_node, "_find_stop_doubt", lambda *_: "")


def disable_release_hold_off(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ownership_transfer, "VETO_INTERVAL_NS", -address_probe.ROUND_NS)


def disable_lease_expiry(monkeypatch: pytest.MonkeyPatch) -> None:
    def always_renew(
        now_ns: int, length_ns: int, evidence: LeaseEvidence, *, alone: bool, has_ping_target: bool
    ) -> int:
        return now_ns + length_ns

    monkeypatch.setattr(leases, "compute_lease_expiry", always_renew)


def disable_gate(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimKernel, "is_answering", lambda kernel, group, ip, now_ns: ip in kernel.addresses)


CUTS_AND_REPAIRS = CUTS | {"heal wire A>B", "heal wire B>A"}
# A mutant needs only one counterexample, which a search of all faults would find too, but much later.
ISOLATION_SEARCH = SearchSpec(
    "T3b",
    "non-exclusive",
    2,
    0,
    allowed=frozenset({"break management switch", "break interface A", "break interface B"}),
)
FROZEN_OWNER_SEARCH = SearchSpec("T1", "non-exclusive", 2, 0, allowed=frozenset({"freeze A", "break interface A"}))
FROZEN_DATABASE_SEARCH = replace(FROZEN_OWNER_SEARCH, kind="exclusive")
# Removing only one of the rows O1, O7, O8, S0, S1, S2, S4 and S8 causes no violation with two faults, because other
# mechanisms overlap with them:
# - The lease already enforces O7 and O8.
# - `ownership_transfer.apply_peer_report` applies S1 and S2 before the table is consulted.
# - S8 claims the group, as S5 does.
# - O2 backs up O5 in this model, where adding an address takes one tick.
# - Without S4, a node that lacks connectivity still does not probe the address, so it waits in S0.
MUTANTS = {
    "no O2": (
        remove_rows("O2"),
        replace(SearchSpec("T1", "non-exclusive", 3, 2, failback=False), allowed=CUTS_AND_REPAIRS),
        "two-for-ever",
    ),
    "no O3": (remove_rows("O3"), SearchSpec("T1", "non-exclusive", 1, 0), "idle"),
    "no O4": (remove_rows("O4"), SearchSpec("T1", "non-exclusive", 1, 0), "idle"),
    "no S4": (ignore_connectivity, SearchSpec("T2", "non-exclusive", 1, 0), "outage"),
    "no S6": (remove_rows("S6"), ISOLATION_SEARCH, "two-apart"),
    "no S7": (remove_rows("S7"), SearchSpec("T2", "bare", 1, 0, is_timed=True), "two-visible"),
    "no proof": (skip_proof, FROZEN_DATABASE_SEARCH, "two-apart"),
    "S5 waits": (disable_claims, SearchSpec("T1", "non-exclusive", 1, 0), "idle"),
    "taken back at once": (disable_release_hold_off, UNHEARD_RELEASE_SEARCH, "restless"),
    "lease without end": (disable_lease_expiry, ISOLATION_SEARCH, "two-apart"),
    "gate always open": (disable_gate, FROZEN_OWNER_SEARCH, "two-apart"),
}


@pytest.mark.system
@pytest.mark.parametrize("name", MUTANTS)
def test_search_finds_a_violation_when_a_rule_is_removed(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    patch, run, verdict = MUTANTS[name]
    patch(monkeypatch)
    finding = run.find_first_violation()
    assert finding is not None and finding.verdict == verdict, finding


# -- The encoded states match the engine's -----------------------------------------------------------------------------


def test_every_engine_field_has_an_encoding() -> None:
    assert not find_unknown_fields(), "declare the encoding of these fields in tests/sim/model/fields.py"


def test_model_timing_is_valid_and_timeouts_fall_between_ticks() -> None:
    lease = compute_lease_timing(TIMING)
    assert lease.keepalive_ns == TICK_NS and lease.lease_ns % TICK_NS and lease.deadtime_ns % TICK_NS
    assert (lease.lease_ns // TICK_NS, lease.deadtime_ns // TICK_NS) == (2, 4)  # they expire in ticks 3 and 5


@pytest.mark.slow
@pytest.mark.parametrize(
    "run",
    [
        SearchSpec("T1", "non-exclusive", 0, 0),
        SearchSpec("T2", "exclusive", 0, 0, first_node=1),
        SearchSpec("T3b", "bare", 0, 0),
    ],
)
def test_pair_decoded_on_each_tick_matches_a_live_pair(run: SearchSpec) -> None:
    """Both get the same random faults. After each tick, the encoded live nodes must equal the model's states."""
    with run.build_settings().patch_engine():
        pair = run.build_pair()
        for seed in range(25):
            _compare_random_walk(pair, random.Random(seed))


def _compare_random_walk(pair: PairModel, rng: random.Random, ticks: int = 120) -> None:
    nodes, now, state = pair.settle(), NOW_NS, pair.start
    in_flight = list(nodes[1 - pair.first_node].sent)
    frozen_ticks = [0, 0]
    for _ in range(ticks):
        event = _pick_event(pair, state, rng, frozen_ticks)
        if event is not None:
            state = pair.apply_event(state, event)
            in_flight = _apply_to_live_nodes(pair, nodes, event, now, in_flight)
        state = pair.tick(state)
        now += TICK_NS
        tick_nodes(nodes, now, pair.first_node, pair.topology.reachability(state.broken), in_flight)
        in_flight = list(nodes[1 - pair.first_node].sent)
        for index, node in enumerate(nodes):
            code, _ = pair.codec.encode(node)
            assert code == pair.codes[state[index]]
            frozen_ticks[index] = frozen_ticks[index] + 1 if node.run_state is RunState.FROZEN else 0


def _pick_event(
    pair: PairModel, state: pairs.PairState, rng: random.Random, frozen_ticks: list[int]
) -> FaultEvent | None:
    """Pick a random event or None. A frozen node is thawed before its ages reach the encoding's cap."""
    for index, ticks in enumerate(frozen_ticks):
        if ticks > MAX_AGE_TICKS - 4:
            return FaultEvent("thaw", index)
    if rng.random() > 0.12:
        return None
    return rng.choice([*pair.possible_faults(state), *pair.possible_heals(state), *pair.possible_heals(state)])


def _apply_to_live_nodes(
    pair: PairModel, nodes: tuple[ModelNode, ModelNode], event: FaultEvent, now: int, in_flight: list[Heartbeat]
) -> list[Heartbeat]:
    action, target = event
    if action in ("break", "heal"):
        return in_flight
    node, peer = nodes[target], nodes[1 - target]
    if action == "off":
        node.power_off()
    elif action == "boot":
        node.boot(now)
        if peer.pulse is not None:
            pair.codec.apply_peer_reboot(peer)
        if target == pair.first_node:  # heartbeats in flight echo the previous incarnation
            return [
                replace(b, header=replace(b.header, echoes=tuple(map(_echo_of_previous_incarnation, b.header.echoes))))
                for b in in_flight
            ]
    else:
        node.run_state = {"freeze": RunState.FROZEN, "thaw": RunState.PULSE_FIRST}.get(action, RunState.DAEMON_FIRST)
    return in_flight


def _echo_of_previous_incarnation(echo: Echo) -> Echo:
    return replace(echo, nonce=echo.nonce - 10)


# -- The findings also occur in the simulator --------------------------------------------------------------------------

REPLAYED_SEARCHES = [
    (
        replace(
            SearchSpec("T1", "exclusive", 2, 0, is_timed=True),
            allowed=frozenset({"freeze A", "break pair", "break interface A"}),
        ),
        {"H1", "H4"},
    ),
    # Its H1 path needs a takeover that does not wait for the owner to stop.
    (SearchSpec("T2", "bare", 2, 0, is_timed=True), {"H4"}),
    (replace(SearchSpec("T1", "non-exclusive", 3, 0), allowed=CUTS), {"H2"}),
]


@pytest.mark.system
@pytest.mark.parametrize(
    ("run", "holes"),
    [
        pytest.param(run, holes, marks=pytest.mark.slow if run.topology == "T2" else ())
        for run, holes in REPLAYED_SEARCHES
    ],
    ids=[run.name for run, _ in REPLAYED_SEARCHES],
)
def test_path_to_each_protection_gap_causes_two_owners_in_the_simulator(
    run: SearchSpec, holes: set[str], asked: dict[object, TransitionCache]
) -> None:
    """Each path is tried at ten offsets, because one tick of the model covers a whole heartbeat interval.

    The last event is also tried one tick earlier: an urgent heartbeat arrives immediately in the simulator, but in the
    next tick in the model.
    """
    splits = [f for f in run.search(asked[run.family]).findings if f.verdict.startswith("two")]
    timings = [(early, tenth) for early in (0, 1) for tenth in range(10)]
    confirmed = set[str]()
    for moment, finding in product(timings, splits):
        if finding.gap not in confirmed and _causes_excused_overlap(run, finding, *moment):
            confirmed.add(finding.gap)
    assert confirmed == holes


def _causes_excused_overlap(run: SearchSpec, finding: Finding, early: int, tenth: int) -> bool:
    *before, (tick, event) = finding.path
    _, checker = replay_path(run, [*before, (tick - early, event)], offset_ns=tenth * TICK_NS // 10, seconds=6)
    return bool(checker.overlaps) and not checker.violations


def test_release_forged_with_the_key_causes_two_owners_in_gap_h7() -> None:
    """Nonces are visible on the wire, so anyone who breaks the key can briefly cause two owners."""
    world, checker = scenario_file.run_scenario(
        *scenario_file.parse_scenario("cluster exclusive\nlinks eth1\nends 10\n")
    )
    owner, victim = (machine.pulse for machine in world.machines)
    assert world.active_nodes("exclusive0") == [0] and owner is not None and victim is not None
    link, last = victim.accepted_heartbeats[-1]
    forged_groups = tuple(
        replace(w, ownership=OwnershipState.RELEASED, epoch=w.epoch + 1, state=GroupRunState.STOPPED, ready=False)
        for w in last.report.groups
    )
    header = replace(last.header, seq=owner.core.export_state().seq + 3)  # hides the next real heartbeats
    victim.receive_heartbeat(link, replace(last, header=header, report=replace(last.report, groups=forged_groups)))
    world.run(3)
    checker.observe()
    assert [o.group for o in checker.overlaps] == ["exclusive0"] and checker.overlaps[0].until_ns
    assert len(world.active_nodes("exclusive0")) == 1
