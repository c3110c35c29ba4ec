"""Cases E5 to E8 and E14 of heartbeat's specification (tests/data/heartbeat-cases.txt).

E5 covers scripts that fail or hang, E6 and E7 the death of the peer, E8 the order of startup, and E14 a shutdown during
a transition. The tests check what runs on two simulated nodes.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.controller import find_obstacle
from hbcore.engine.groups.lifecycle import STOP_RETRIES, GroupPhase
from hbcore.engine.policy.protection_gaps import find_protection_gaps
from hbcore.model.config import SECOND, ClusterConfig, Resource, ResourcePolicy
from hbcore.model.events import OperationOutcome
from hbcore.model.override import StopOverride
from tests.support.engine.active_active import (
    A,
    active_active_config,
    assert_no_overlap,
    assert_stays,
    boot_active_active,
    started_groups,
    wait_placement,
)
from tests.support.engine.single_node import owner_node
from tests.support.engine.two_nodes import VIP, NodeHandle, TwoNodeSim, two_node_config
from tests.support.sim.configs import with_timed_takeover

pytestmark = pytest.mark.system

TAKEOVER_S = {False: 1.5, True: 19}
ALL_RESOURCES = {VIP, "httpd", "late"}
SHORT_TIMEOUTS = ResourcePolicy(start_ns=3 * SECOND, stop_ns=SECOND)  # the default is 60 s each
STOP_ATTEMPTS = STOP_RETRIES + 1


def three_resource_config() -> ClusterConfig:
    """Return a group of three resources. The tests make the middle one, httpd, fail."""
    config = two_node_config()
    (web,) = config.groups
    vip, httpd = web.resources
    resources = (vip, replace(httpd, policy=SHORT_TIMEOUTS), Resource("late", "script", "late"))
    return replace(config, groups=(replace(web, resources=resources),))


def phase(sim: TwoNodeSim, number: int, group: str = "web") -> GroupPhase:
    engine = sim.nodes[number].engine
    assert engine is not None
    return engine.state.groups[group].phase


def not_running_reason(sim: TwoNodeSim, number: int, group: str = "web") -> str:
    engine = sim.nodes[number].engine
    assert engine is not None
    return find_obstacle(engine.state, engine.state.groups[group], sim.nodes[number].machine.now)


def gap_codes(sim: TwoNodeSim, number: int, group: str = "web") -> set[str]:
    engine = sim.nodes[number].engine
    assert engine is not None
    gaps = find_protection_gaps(engine.state, engine.state.groups[group], 256, sim.nodes[number].machine.now)
    return {code for code, _ in gaps}


def ever_runs(sim: TwoNodeSim, node: NodeHandle, name: str, seconds: float) -> bool:
    """Run for `seconds` and return whether the resource ran on the node at any time."""
    seen = False
    for _ in range(int(seconds * 100)):
        sim.run(0.01)
        seen = seen or name in node.running
    return seen


# -- E5: scripts that fail or hang -------------------------------------------------------------------------------------


def test_e5_failed_start_is_rolled_back_and_the_group_moves_to_the_peer() -> None:
    """Earlier resources are stopped, later ones never start, and the failure is logged once."""
    sim = TwoNodeSim(three_resource_config())
    sim.nodes[0].fails = {"start httpd"}
    sim.boot(0)
    sim.boot(1)
    assert not ever_runs(sim, sim.nodes[0], "late", 3)
    assert sim.nodes[0].running.names() == set() and sim.nodes[1].running.names() == ALL_RESOURCES
    assert sim.nodes[0].codes().count("start-failed") == 1
    assert_no_overlap(sim)


def test_e5_a_start_that_fails_on_both_nodes_is_retried_with_backoff() -> None:
    """The original heartbeat could pass the group back and forth forever."""
    sim = TwoNodeSim(three_resource_config())
    for node in sim.nodes:
        node.fails = {"start httpd"}
    sim.boot(0)
    sim.boot(1)
    sim.run(60)
    assert [node.codes().count("start-failed") for node in sim.nodes] == [3, 3]  # after 0, 10 and 30 s
    assert [node.running.names() for node in sim.nodes] == [set(), set()]
    sim.nodes[1].fails = set()
    assert not sim.command(0, "cleanup", group="web").refused
    sim.until(lambda: sim.nodes[1].running.names() == ALL_RESOURCES, 10)
    assert_no_overlap(sim)


@pytest.mark.parametrize("cleared", [True, False])
def test_e5_start_failure_survives_a_reboot_until_cleared_or_the_peer_is_lost(cleared: bool) -> None:
    """Otherwise each failback would interrupt the service, only to find that the start still fails."""
    sim = TwoNodeSim(three_resource_config())
    sim.nodes[0].fails = {"start httpd"}
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: sim.nodes[1].running.names() == ALL_RESOURCES, 10)
    sim.power_off(0)
    sim.run(2)
    sim.boot(0)
    assert not ever_runs(sim, sim.nodes[0], VIP, 20) and sim.nodes[1].running.names() == ALL_RESOURCES
    sim.nodes[0].fails = set()
    if cleared:
        assert not sim.command(1, "cleanup", group="web").refused
    else:
        sim.power_off(1)  # a takeover needs no operator
    sim.until(lambda: sim.nodes[0].running.names() == ALL_RESOURCES, 10)
    assert_no_overlap(sim)


def test_e5_failed_stop_of_a_resource_that_is_not_running_counts_as_success() -> None:
    """The original heartbeat checked the status only after eleven attempts; hbcore checks it after the first."""
    node = owner_node()
    node.stop_outcome = OperationOutcome.FAILED
    node.started.clear()  # the stop reports a failure, but nothing runs
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    node.run(300, node.heartbeat(epoch=4))
    assert node.group.phase is GroupPhase.IDLE and "stop-blocked" not in node.codes
    assert node.resources_run("stop") == ["httpd", VIP]


def test_e5_hung_start_times_out_and_the_group_moves_to_the_peer() -> None:
    sim = TwoNodeSim(three_resource_config())
    sim.nodes[0].hangs = {"start httpd"}
    sim.boot(0)
    sim.boot(1)
    elapsed_s = sim.until(lambda: sim.nodes[1].running.names() == ALL_RESOURCES, 10)
    assert 3 <= elapsed_s <= 4.5 and sim.nodes[0].running.names() == set()
    assert_no_overlap(sim)


def test_e5_hung_stop_blocks_the_group_without_a_handover() -> None:
    """Eleven attempts, a second apart, time out. The group then waits for the operator; the node is not rebooted."""
    sim = TwoNodeSim(three_resource_config())
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: sim.nodes[0].running.names() == ALL_RESOURCES, 5)
    sim.run(2)
    sim.nodes[0].hangs = {"stop httpd"}
    sim.command(0, "standby", node=A)
    elapsed_s = sim.until(lambda: phase(sim, 0) is GroupPhase.BLOCKED, 30)
    assert 2 * STOP_ATTEMPTS - 1 <= elapsed_s <= 2.1 * STOP_ATTEMPTS
    assert sim.nodes[0].codes().count("stop-failed") == STOP_ATTEMPTS
    assert not sim.nodes[1].running and "httpd" in sim.nodes[0].running


# -- E6: the peer dies ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("exclusive", [False, True])
def test_e6_death_of_an_idle_peer_causes_no_takeover(exclusive: bool) -> None:
    sim = boot_active_active(active_active_config(exclusive))
    assert not sim.command(1, "takeover", node=A).refused
    wait_placement(sim, {"web", "ftp"}, set())
    sim.run(2)
    sim.power_off(1)
    assert_stays(sim, {"web", "ftp"}, set(), 10)
    assert not {"claiming", "taken-over"} & set(sim.nodes[0].codes())


@pytest.mark.parametrize("exclusive", [False, True])
def test_e6_dead_peers_own_group_is_taken_over(exclusive: bool) -> None:
    """An exclusive group is too, with `unfenced_disk: accept`. This is reported as protection gap H1."""
    sim = boot_active_active(with_timed_takeover(active_active_config(exclusive)))
    sim.power_off(1)
    assert wait_placement(sim, {"web", "ftp"}, set(), 20) < TAKEOVER_S[exclusive]
    assert ("H1" in gap_codes(sim, 0, "ftp")) is exclusive
    assert "taken-over" in sim.nodes[0].codes()


@pytest.mark.parametrize("exclusive", [False, True])
def test_e6_all_groups_are_taken_over_from_a_dead_peer_that_ran_them_all(exclusive: bool) -> None:
    sim = boot_active_active(active_active_config(exclusive))
    assert not sim.command(1, "takeover", node=A).refused
    wait_placement(sim, {"web", "ftp"}, set())
    sim.run(2)
    sim.power_off(0)
    if exclusive:
        assert_stays(sim, set(), set(), 20)
        assert not sim.command(1, "fence", node=A).refused
    assert wait_placement(sim, set(), {"web", "ftp"}, 20) < TAKEOVER_S[False]
    assert_no_overlap(sim)


@pytest.mark.parametrize("had", ["local", "all"])
def test_e6_exclusive_takeover_from_a_host_that_answers_waits_for_confirmation(had: str) -> None:
    """The service address is gone, but without fencing it is unknown whether the resources have stopped."""
    sim = boot_active_active(active_active_config(exclusive=True))
    if had == "all":
        sim.command(1, "takeover", node=A)
        wait_placement(sim, {"web", "ftp"}, set())
        sim.run(2)
    blocked_groups = {"local": {"web"}, "all": {"web", "ftp"}}[had]
    sim.freeze(0)
    sim.nodes[0].machine.kernel.addresses.clear()
    sim.run(30)
    assert started_groups(sim)[1] == {"web", "ftp"} - blocked_groups
    for name in blocked_groups:
        assert not_running_reason(sim, 1, name) == "host-answers" and not gap_codes(sim, 1, name)
    sim.power_off(0)
    assert not sim.command(1, "fence", node=A).refused
    assert wait_placement(sim, set(), {"web", "ftp"}) < 3


def test_e6_non_exclusive_group_is_taken_over_from_a_host_that_answers() -> None:
    """The group may briefly run on two nodes, and its address no longer answers."""
    sim = boot_active_active()
    sim.freeze(0)
    sim.nodes[0].machine.kernel.addresses.clear()
    sim.until(lambda: "web" in started_groups(sim)[1], 3)


# -- E7: a blocked takeover ends ---------------------------------------------------------------------------------------


def test_e7_blocked_takeover_is_canceled_when_the_peer_returns() -> None:
    """The original heartbeat kept trying to reset a node that had long since returned."""
    sim = boot_active_active(active_active_config(exclusive=True))
    sim.freeze(0)
    sim.nodes[0].machine.kernel.addresses.clear()
    sim.run(20)
    assert not_running_reason(sim, 1) == "host-answers"
    sim.thaw(0)
    sim.until(lambda: "web" in started_groups(sim)[0], 5)
    assert_stays(sim, {"web"}, {"ftp"}, 10)
    assert "taken-over" not in sim.nodes[1].codes()
    assert_no_overlap(sim)


# -- E8: startup order -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("apart_ms", [0, 20, 240])
def test_e8_simultaneous_startup_places_each_group_on_its_preferred_node(first: int, apart_ms: int) -> None:
    sim = TwoNodeSim(active_active_config())
    sim.boot(first)
    sim.run(apart_ms / 1000)
    sim.boot(1 - first)
    assert wait_placement(sim, {"web"}, {"ftp"}) < 1
    assert_stays(sim, {"web"}, {"ftp"}, 2)
    assert_no_overlap(sim)


@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("apart", [3.0, 12.6, 20.0])
def test_e8_staggered_startup_places_each_group_on_its_preferred_node(first: int, apart: float) -> None:
    """Within initdead the first node starts nothing. After initdead it starts both groups, and one fails back."""
    sim = TwoNodeSim(active_active_config())
    sim.boot(first)
    sim.run(apart)
    started_alone = started_groups(sim)[first]
    assert started_alone == set() if apart < 12 else started_alone == {"web", "ftp"} or apart < 14
    sim.boot(1 - first)
    wait_placement(sim, {"web"}, {"ftp"})
    assert_stays(sim, {"web"}, {"ftp"}, 2)
    assert_no_overlap(sim)


@pytest.mark.parametrize("into_ms", [0, 30, 990, 1030])
def test_e8_node_that_starts_during_the_peers_shutdown_takes_over_all_groups(into_ms: int) -> None:
    """node1 runs both groups and needs a second for each stop. node2 starts each group once it has stopped."""
    sim = TwoNodeSim(active_active_config())
    sim.boot(0)
    wait_placement(sim, {"web", "ftp"}, set(), 20)
    sim.nodes[0].stop_ns = SECOND
    sim.run(1)
    sim.shut_down(0)
    sim.run(into_ms / 1000)
    sim.boot(1)
    wait_placement(sim, set(), {"web", "ftp"}, 20)
    assert sim.nodes[0].left is True
    assert_no_overlap(sim)


# -- E14: shutdown during a transition ---------------------------------------------------------------------------------


@pytest.mark.parametrize("after", [0.0, 0.3, 11.9])
def test_e14_sigterm_before_the_peer_was_heard_exits_promptly(after: float) -> None:
    """The original heartbeat deferred the shutdown until communication was up."""
    sim = TwoNodeSim(active_active_config())
    sim.boot(0)
    sim.run(after)
    sim.shut_down(0)
    assert sim.until(lambda: sim.nodes[0].left is True, 3) < 1
    assert not sim.nodes[0].running


@pytest.mark.parametrize("into_ms", [1, 150, 205])
def test_e14_sigterm_during_a_takeover_stops_everything_and_exits(into_ms: int) -> None:
    """The signal arrives during the claim, during the start (a third of a second), or just as service begins."""
    sim = boot_active_active()
    sim.nodes[1].start_ns = SECOND // 3
    sim.power_off(0)
    sim.until(lambda: phase(sim, 1) is GroupPhase.CLAIMING, 2)
    sim.run(into_ms / 1000)
    sim.shut_down(1)
    assert sim.until(lambda: sim.nodes[1].left is True, 5) < 2
    assert not sim.nodes[1].running
    sim.boot(0)
    wait_placement(sim, {"web", "ftp"}, set(), 20)


def test_e14_sigterm_with_a_hung_stop_exits_in_time_and_releases_only_stopped_groups() -> None:
    """The hung resource is left running after eleven attempts, and the peer does not start it."""
    sim = boot_active_active(active_active_config(exclusive=True, policy=SHORT_TIMEOUTS))
    sim.nodes[0].hangs = {"stop httpd"}
    sim.command(0, "takeover", node=A)
    wait_placement(sim, {"web", "ftp"}, set())
    sim.run(2)
    sim.shut_down(0)
    wait_placement(sim, {"web"}, {"ftp"}, 5)
    elapsed_s = sim.until(lambda: sim.nodes[0].left is not None, 30)
    assert elapsed_s <= 2.1 * STOP_ATTEMPTS and sim.nodes[0].left is False
    sim.run(15)
    assert started_groups(sim)[1] == {"ftp"} and "httpd" in sim.nodes[0].running
    assert_no_overlap(sim)
