"""Simulated runs: nothing breaks outside the printed holes, and enough happens to mean something."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, GroupDef
from hbcore.sim.cluster.world import SimWorld
from hbcore.sim.fault_spec import FaultSpec
from hbcore.sim.run import run_plan
from hbcore.sim.scenario import NODE_NAMES, PING_NODE_IP, RunPlan, build_group, draw_plan
from tests.support.sim.batch import run_batch


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "runs", [3, pytest.param(20, marks=pytest.mark.system), pytest.param(300, marks=pytest.mark.slow)]
)
def test_drawn_runs(runs: int) -> None:
    batch = run_batch(range(runs))
    print(f"{batch.runs} runs, {batch.hours:.1f} simulated hours, {batch.speed:.0f} x real time")
    assert not batch.violations, "`python -m tests.sim SEED` tells and shortens it"
    assert not batch.below_minimum()


def test_a_daemon_that_dies_ten_times_is_silent_by_rule_and_lost_rightly() -> None:
    """After the tenth life in a minute pulse waits longer than it vouches for one: no breach of L3 (seed 9907)."""
    dies = tuple(FaultSpec(at * SECOND, "daemon", 1) for at in (15, 16, 17, 18, 20, 23, 28, 33, 38, 43))
    quiet = RunPlan(seed=1, config=draw_plan(1).config, faults=dies, check_accuracy=True)
    worlds: list[SimWorld] = []
    result = run_plan(quiet, on_start=worlds.append)
    assert result.violations == []
    assert [h.node for h in worlds[0].log if h.code == "peer-lost"] == ["node1"]


def test_a_machine_that_is_paused_in_the_middle_of_its_claim_is_hole_h5() -> None:
    """No time has passed for it when it goes on, so what it found silent before is silent to it still (seed 9964)."""
    groups = (build_group(0, "light", NODE_NAMES), build_group(1, "light", NODE_NAMES[::-1]))
    faults = (FaultSpec(10_210 * MS, "freeze", 1, duration_ns=890 * MS), FaultSpec(10_920 * MS, "pause", 0))
    paused = RunPlan(
        seed=9964, config=replace(draw_plan(1).config, groups=groups), faults=faults, boot_times_ns=(130_273_126, 0)
    )
    result = run_plan(paused)
    assert result.violations == []
    assert {(o.group, o.gap) for o in result.overlaps} == {("light0", "H5"), ("light1", "H5")}


@pytest.mark.parametrize(
    ("pings", "groups", "faults", "holes"),
    [
        (
            (),
            (build_group(0, "light", NODE_NAMES[::-1]), build_group(1, "heavy", NODE_NAMES)),
            (
                FaultSpec(16 * SECOND, "card", 0, "eth0", 25 * SECOND, 0, "silent"),
                FaultSpec(17 * SECOND, "noise", 1, "eth1", 4 * SECOND, 826, "slow"),
            ),
            {"H3"},
        ),
        (
            (PING_NODE_IP,),
            (build_group(0, "light", NODE_NAMES),),
            (FaultSpec(15 * SECOND, "pair", 0, "eth0"), FaultSpec(15_600 * MS, "card", 0, "eth0", 0, 0, "no-tx")),
            {"H2"},
        ),
    ],
    ids=["slower than a deadtime is cut (seed 3221)", "cut while both had the ping node (seed 4498)"],
)
def test_a_hole_is_one_when_the_takeover_was_licensed(
    pings: tuple[str, ...], groups: tuple[GroupDef, ...], faults: tuple[FaultSpec, ...], holes: set[str]
) -> None:
    config = replace(draw_plan(1).config, pings=pings, groups=groups)
    config = config if pings == () else replace(config, links=config.links[:1])
    result = run_plan(RunPlan(seed=1, config=config, faults=faults))
    assert result.violations == []
    assert {o.gap for o in result.overlaps} == holes


@pytest.mark.system
def test_a_run_is_a_function_of_its_seed() -> None:
    one, two = run_plan(draw_plan(8)), run_plan(draw_plan(8))
    assert one.counts == two.counts and one.plan == two.plan


@pytest.mark.system
def test_a_fault_taken_out_changes_nothing_before_it() -> None:
    """Shrinking depends on it: what else is drawn while a run goes on is drawn from streams of its own."""
    whole = draw_plan(8)
    last = max(whole.faults, key=lambda fault: fault.at_ns)
    without = replace(whole, faults=tuple(fault for fault in whole.faults if fault is not last))
    worlds: list[SimWorld] = []
    run_plan(whole, on_start=worlds.append)
    run_plan(without, on_start=worlds.append)
    tales = [[h for h in world.log if h.at_ns - world.started_ns < last.at_ns] for world in worlds]
    assert len(tales[0]) > 5 and tales[0] == tales[1]
    assert worlds[0].log != worlds[1].log
