"""Cases E10, E12 and E15 of heartbeat's specification (tests/data/heartbeat-cases.txt).

E10 covers partitions and their healing, E12 the loss of the ping node, and E15 clock steps and lost or replayed
packets. Two simulated nodes run active/active without the kernel guard. The tests check where the groups run and what
is logged.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import SECOND, ClusterConfig, Timing
from hbcore.model.effects import StoredState
from hbcore.model.events import WallClockRead
from hbcore.model.timing import PROFILES
from tests.support.engine.active_active import (
    PREFERRED_PLACEMENT,
    active_active_config,
    assert_no_overlap,
    assert_stays,
    boot_active_active,
    started_groups,
    wait_placement,
)
from tests.support.engine.two_nodes import TwoNodeSim
from tests.support.sim.cluster.daemon import UNIX_OFFSET_NS
from tests.support.sim.cluster.world import NetworkNoise
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.faults import inject

pytestmark = pytest.mark.system

NONE: set[str] = set()
ALL = {"web", "ftp"}
SPLIT_BRAIN_GAP = "H2"  # every direct link is cut, and both nodes reach the ping node
HEARTBEAT_DEFAULTS = Timing(SECOND, 15 * SECOND, 30 * SECOND, 30 * SECOND, 30 * SECOND)
MOVE_CODES = {"claiming", "taken-over", "moving", "lapsed", "group-stopped"}


def logged_moves(sim: TwoNodeSim) -> set[str]:
    return MOVE_CODES & {code for node in sim.nodes for code in node.codes()}


# -- E10: partitions and healing ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("ms", [290])
@pytest.mark.parametrize("ways", [((0, 1), (1, 0)), ((0, 1),), ((1, 0),)], ids=["both ways", "one way", "the other"])
def test_e10_cut_shorter_than_the_deadtime_moves_nothing(ways: tuple[tuple[int, int], ...], ms: int) -> None:
    sim = boot_active_active()
    sim.cut(*ways)
    sim.run(ms / 1000)
    sim.heal()
    assert_stays(sim, *PREFERRED_PLACEMENT, 3)
    assert not logged_moves(sim) and not any("peer-lost" in node.codes() for node in sim.nodes)


@pytest.mark.parametrize("ways", [((0, 1), (1, 0)), ((0, 1),), ((1, 0),)], ids=["both ways", "one way", "the other"])
def test_e10_long_heartbeat_cut_moves_nothing_while_the_addresses_answer(ways: tuple[tuple[int, int], ...]) -> None:
    """In heartbeat, each node that heard nothing took over all groups, and restarted when the cut healed."""
    sim = boot_active_active()
    sim.cut(*ways)
    assert_stays(sim, *PREFERRED_PLACEMENT, 10)
    sim.heal()
    assert_stays(sim, *PREFERRED_PLACEMENT, 5)
    assert not logged_moves(sim)
    assert any({"peer-lost", "peer-one-way"} & set(node.codes()) for node in sim.nodes), "the cut must be logged"


@pytest.mark.parametrize("card", ["down", "silent", "no-tx", "no-rx"])
def test_e10_isolated_node_releases_its_group_and_regains_it_after_the_heal(card: str) -> None:
    """Both moves complete in bounded time, and no group runs on two nodes."""
    sim = boot_active_active()
    sim.world.network.interface_faults[0, "eth0"] = card
    assert wait_placement(sim, NONE, ALL, 3) < 2
    assert_stays(sim, NONE, ALL, 5)
    sim.world.network.interface_faults.clear()
    assert wait_placement(sim, *PREFERRED_PLACEMENT, 5) < 3
    assert_stays(sim, *PREFERRED_PLACEMENT, 3)
    assert_no_overlap(sim)
    assert "taken-over" in sim.nodes[1].codes()


def test_e10_undetectable_split_brain_is_logged_and_ends_two_heartbeats_after_the_heal() -> None:
    """Protection gap H2. heartbeat stopped everything on both nodes and started again a deadtime later."""
    sim = boot_active_active()
    sim.world.network.pairs_cut.add("eth0")
    wait_placement(sim, ALL, ALL, 3)
    sim.run(5)
    sim.world.network.pairs_cut.clear()
    healed_ns = sim.now
    for _ in range(30):
        sim.run(0.01)
        sim.checker.observe()
    assert {overlap.gap for overlap in sim.checker.overlaps} == {SPLIT_BRAIN_GAP}
    durations_s = [(overlap.until_ns - healed_ns) / SECOND for overlap in sim.checker.overlaps]
    assert all(0 < seconds < 0.25 for seconds in durations_s), durations_s
    for node in sim.nodes:
        assert {"peer-lost", "taken-over", "yielded", "peer-two-way"} <= set(node.codes())
    wait_placement(sim, *PREFERRED_PLACEMENT)
    assert_stays(sim, *PREFERRED_PLACEMENT, 3)


# -- E12: ping nodes ---------------------------------------------------------------------------------------------------


def test_e12_node_that_alone_loses_the_ping_node_hands_over_its_group() -> None:
    """The reachable ping nodes count 1 to 0 for node1, and 0 to 1 for node2. The group fails back afterwards."""
    sim = boot_active_active()
    sim.ping_reachable[1] = False
    wait_placement(sim, ALL, NONE, 3)
    assert_stays(sim, ALL, NONE, 5)
    sim.ping_reachable[1] = True
    wait_placement(sim, *PREFERRED_PLACEMENT, 5)
    assert_no_overlap(sim)
    assert "isolated-handover" in {dict(event.args).get("why") for event in sim.nodes[1].log_events}


def test_e12_ping_node_loss_on_an_idle_node_moves_nothing() -> None:
    sim = boot_active_active()
    sim.command(1, "standby", node="node2", scope="local")
    wait_placement(sim, ALL, NONE)
    sim.run(2)
    sim.ping_reachable[1] = False
    assert_stays(sim, ALL, NONE, 10)


def test_e12_ping_node_loss_on_both_nodes_moves_nothing() -> None:
    sim = boot_active_active()
    sim.ping_reachable = {0: False, 1: False}
    assert_stays(sim, *PREFERRED_PLACEMENT, 10)
    assert not logged_moves(sim)


@pytest.mark.parametrize("ms", [50, 100, 190])
def test_e12_repeated_ping_loss_shorter_than_two_keepalives_moves_nothing(ms: int) -> None:
    sim = boot_active_active()
    for _ in range(10):
        sim.ping_reachable[0] = False
        sim.run(ms / 1000)
        sim.ping_reachable[0] = True
        sim.run(0.5)
        assert started_groups(sim) == PREFERRED_PLACEMENT
    assert not logged_moves(sim)


# -- E15: clocks and packets -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("hours", [1, -1])
@pytest.mark.parametrize("number", [0, 1])
def test_e15_wall_clock_step_causes_no_move_and_no_peer_loss(number: int, hours: int) -> None:
    sim = boot_active_active()
    sim.step(number, WallClockRead(UNIX_OFFSET_NS + sim.now + hours * 3600 * SECOND))
    assert_stays(sim, *PREFERRED_PLACEMENT, 3)
    assert not logged_moves(sim) and not any("peer-lost" in node.codes() for node in sim.nodes)
    sim.power_off(1 - number)
    wait_placement(sim, *((ALL, NONE), (NONE, ALL))[number], 2)


def run_with_packet_loss(config: ClusterConfig, seconds: float) -> tuple[TwoNodeSim, dict[str, list[int]]]:
    """Run for `seconds` while 30% of all frames are lost.

    Returns:
        The simulation, and the duration of each outage in milliseconds by group.
    """
    sim = TwoNodeSim(config)
    sim.boot(0)
    sim.boot(1)
    wait_placement(sim, *PREFERRED_PLACEMENT, 20)
    sim.run(2 * config.timing.deadtime_ns / SECOND)
    sim.world.noises[0] = NetworkNoise(loss=0.3)
    gaps: dict[str, list[int]] = {name: [0] for name in ALL}
    for _ in range(int(seconds * 50)):
        sim.run(0.02)
        for name in ALL:
            if name not in started_groups(sim)[0] | started_groups(sim)[1]:
                gaps[name][-1] += 20
            elif gaps[name][-1]:
                gaps[name].append(0)
    return sim, gaps


@pytest.mark.parametrize("timing", [HEARTBEAT_DEFAULTS, PROFILES["vm"]], ids=["heartbeat's own times", "profile vm"])
def test_e15_heavy_packet_loss_with_a_long_deadtime_causes_no_outage(timing: Timing) -> None:
    sim, gaps = run_with_packet_loss(replace(active_active_config(), timing=timing), 30)
    assert not logged_moves(sim) and set(map(tuple, gaps.values())) == {(0,)}
    assert not any("peer-lost" in node.codes() for node in sim.nodes)


def test_e15_heavy_packet_loss_with_a_short_deadtime_causes_only_brief_outages() -> None:
    """The standard profile is not meant for such a network: leases expire and groups move, but never overlap."""
    sim, gaps = run_with_packet_loss(active_active_config(), 30)
    assert_no_overlap(sim)
    for name, all_gaps in gaps.items():
        assert max(all_gaps) <= 1000 and sum(all_gaps) <= 2000, (name, all_gaps)


def test_e15_replayed_heartbeats_do_not_revive_a_dead_node() -> None:
    """node2 receives replayed heartbeats, and forged ones with the highest numbers, while node1 is off."""
    sim = boot_active_active()
    sim.power_off(0)
    wait_placement(sim, NONE, ALL, 2)
    for _ in range(20):
        inject(sim.world, FaultSpec(0, "replay", 1))
        sim.run(0.05)
    assert_stays(sim, NONE, ALL, 1)
    assert "peer-two-way" not in sim.nodes[1].codes()[sim.nodes[1].codes().index("taken-over") :]


def test_e15_lower_incarnation_is_accepted_once_the_previous_one_is_silent() -> None:
    """The node's clock was far ahead before a reinstall. heartbeat rejected it forever as a replay attack."""
    sim = TwoNodeSim(active_active_config())
    kernel = sim.nodes[0].machine.kernel
    kernel.incarnation = UNIX_OFFSET_NS // SECOND + 10**8
    sim.boot(0)
    sim.boot(1)
    wait_placement(sim, *PREFERRED_PLACEMENT)
    before = kernel.incarnation
    sim.power_off(0)
    wait_placement(sim, NONE, ALL, 2)
    kernel.incarnation, kernel.stored = 0, StoredState()
    sim.boot(0)
    wait_placement(sim, *PREFERRED_PLACEMENT, 5)
    assert kernel.incarnation < before
    assert_no_overlap(sim)
