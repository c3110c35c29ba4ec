"""Simulated two-node runs.

No invariant may be violated outside the documented protection gaps, and the random runs must reach the minimum count of
each kind of event.
"""

from __future__ import annotations

import itertools

import pytest
from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, GroupDef
from tests.support.sim.batch import run_batch
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_fence_devices, with_ping_node
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import NODE_NAMES, PING_NODE_IP, RunPlan, build_group, draw_plan


@pytest.mark.parametrize("runs", [2, pytest.param(10, marks=pytest.mark.system)])
def test_random_runs_violate_no_invariant_and_reach_minimum_coverage(runs: int) -> None:
    # Few plans have a failing start script, so consecutive seeds may never exercise one.
    failing_starts = (
        seed for seed in itertools.count(runs) if any(fault.detail == "fails start" for fault in draw_plan(seed).faults)
    )
    batch = run_batch([*range(runs), *itertools.islice(failing_starts, (runs + 10) // 20)])
    print(f"{batch.runs} runs, {batch.hours:.1f} simulated hours, {batch.speed:.0f} x real time")
    assert not batch.violations, "`python -m tests.sim two-node SEED --full-mix --shrink` prints a minimal failing run"
    assert not batch.below_minimum()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_fenced_pair_with_untrusted_arp_replies_never_has_two_owners(seed: int) -> None:
    config = with_fence_devices(draw_plan(seed).config)
    timing = replace(config.timing, fence_delay_ns=(2 + seed % 3 * 4) * SECOND)
    plan = draw_plan(seed, replace(config, timing=timing, trusts_arp=False))

    def answer_for_node1(world: SimWorld) -> None:
        node1 = world.machines[0]
        world.network.arp_table = dict.fromkeys((node1.base_ip, *world.group_of), node1.mac)

    result = run_plan(plan, on_start=answer_for_node1)
    assert (result.violations, result.overlaps) == ([], [])


@pytest.mark.system
@pytest.mark.parametrize("cause", ["fence delay", "grace period"])
def test_configured_wait_does_not_violate_l1(cause: str) -> None:
    config = with_ping_node(build_cluster(2, groups=2))
    if cause == "fence delay":
        config = replace(with_fence_devices(config), trusts_arp=False)
    else:
        config = replace(config, timing=replace(config.timing, grace_ns=15 * SECOND))
    fault = FaultSpec(2 * SECOND, "interface", 0, "eth0", detail="no-rx")
    assert run_plan(RunPlan(seed=1, config=config, faults=(fault,), time_scale=0.3)).violations == []


@pytest.mark.system
def test_node_lost_after_ten_daemon_crashes_does_not_violate_l3() -> None:
    """After ten crashes in a minute, pulse's restart delay outlasts the time for which it reports the daemon alive.

    The peer is then right to declare the node lost.
    """
    crashes = tuple(FaultSpec(at * SECOND, "kill-daemon", 1) for at in (15, 16, 17, 18, 20, 23, 28, 33, 38, 43))
    plan = RunPlan(seed=1, config=draw_plan(1).config, faults=crashes, check_accuracy=True)
    worlds: list[SimWorld] = []
    result = run_plan(plan, on_start=worlds.append)
    assert result.violations == []
    assert [entry.node for entry in worlds[0].log if entry.code == "peer-lost"] == ["node1"]


@pytest.mark.system
def test_machine_paused_during_its_claim_causes_an_overlap_in_gap_h5() -> None:
    """No time passes for a paused machine, so it still trusts its unanswered probes when it resumes."""
    groups = (build_group(0, "non-exclusive", NODE_NAMES), build_group(1, "non-exclusive", NODE_NAMES[::-1]))
    faults = (FaultSpec(10_210 * MS, "freeze", 1, duration_ns=890 * MS), FaultSpec(10_920 * MS, "pause", 0))
    plan = RunPlan(
        seed=9964,
        config=replace(draw_plan(1).config, groups=groups),
        faults=faults,
        boot_times_ns=(130_273_126, 0),
        time_scale=0.3,
    )
    result = run_plan(plan)
    assert result.violations == []
    assert {(o.group, o.gap) for o in result.overlaps} == {("non-exclusive0", "H5"), ("non-exclusive1", "H5")}


@pytest.mark.system
@pytest.mark.parametrize(
    ("pings", "groups", "faults", "holes"),
    [
        (
            (),
            (build_group(0, "non-exclusive", NODE_NAMES[::-1]), build_group(1, "exclusive", NODE_NAMES)),
            (
                FaultSpec(16 * SECOND, "interface", 0, "eth0", 25 * SECOND, 0, "silent"),
                FaultSpec(17 * SECOND, "noise", 1, "eth1", 4 * SECOND, 826, "slow"),
            ),
            {"H3"},
        ),
        (
            (PING_NODE_IP,),
            (build_group(0, "non-exclusive", NODE_NAMES),),
            (FaultSpec(15 * SECOND, "pair", 0, "eth0"), FaultSpec(15_600 * MS, "interface", 0, "eth0", 0, 0, "no-tx")),
            {"H2"},
        ),
    ],
    ids=["slower than a deadtime is cut", "cut while both had the ping node"],
)
def test_overlap_is_attributed_to_the_gap_that_allowed_the_takeover(
    pings: tuple[str, ...], groups: tuple[GroupDef, ...], faults: tuple[FaultSpec, ...], holes: set[str]
) -> None:
    config = replace(draw_plan(1).config, pings=pings, groups=groups)
    config = config if pings == () else replace(config, links=config.links[:1])
    result = run_plan(RunPlan(seed=1, config=config, faults=faults, time_scale=0.6))
    assert result.violations == []
    assert {o.gap for o in result.overlaps} == holes


@pytest.mark.system
def test_removing_a_fault_does_not_change_earlier_events() -> None:
    """Shrinking depends on this. All other randomness in a run comes from separate streams."""
    full_plan = draw_plan(8)
    last = max(full_plan.faults, key=lambda fault: fault.at_ns)
    reduced_plan = replace(full_plan, faults=tuple(fault for fault in full_plan.faults if fault is not last))
    worlds: list[SimWorld] = []
    run_plan(full_plan, on_start=worlds.append)
    run_plan(reduced_plan, on_start=worlds.append)
    logs = [[entry for entry in world.log if entry.at_ns - world.started_ns < last.at_ns] for world in worlds]
    assert len(logs[0]) > 5 and logs[0] == logs[1]
    assert worlds[0].log != worlds[1].log
