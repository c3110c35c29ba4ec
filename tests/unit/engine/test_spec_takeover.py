"""Cases of heartbeat's specification (tests/tools/heartbeat_cases.py): E5 scripts that fail or hang, E6 and E7 the
death of a peer, E8 starts at the same time and one after the other, E14 an end in the middle of something.

Told with two simulated nodes; what heartbeat did is in docs/reference/heartbeat-cases.md.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import STOP_RETRIES, GroupPhase
from hbcore.engine.policy.protection_gaps import find_protection_gaps
from hbcore.engine.policy.two_node import explain_not_running
from hbcore.model.config import SECOND, ClusterConfig, Resource, ResourcePolicy, Weight
from hbcore.model.events import OperationOutcome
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

pytestmark = pytest.mark.system

TAKEOVER_S = {Weight.LIGHT: 1.5, Weight.HEAVY: 19}
WHOLE = {VIP, "httpd", "late"}
SHORT = ResourcePolicy(start_ns=3 * SECOND, stop_ns=SECOND)  # timeouts (60 s each, where nothing is said)
TRIES = STOP_RETRIES + 1


def middle() -> ClusterConfig:
    """A group of three: the script in the middle is the one that fails."""
    one = two_node_config()
    (web,) = one.groups
    vip, httpd = web.resources
    three = (vip, replace(httpd, policy=SHORT), Resource("late", "script", "late"))
    return replace(one, groups=(replace(web, resources=three),))


def phase(duo: TwoNodeSim, number: int, group: str = "web") -> GroupPhase:
    engine = duo.nodes[number].engine
    assert engine is not None
    return engine.state.groups[group].phase


def reason(duo: TwoNodeSim, number: int, group: str = "web") -> str:
    """Why it does not run here."""
    engine = duo.nodes[number].engine
    assert engine is not None
    return explain_not_running(engine.state, engine.state.groups[group], duo.nodes[number].machine.now)


def shown_holes(duo: TwoNodeSim, number: int, group: str = "web") -> set[str]:
    engine = duo.nodes[number].engine
    assert engine is not None
    found = find_protection_gaps(engine.state, engine.state.groups[group], 256, duo.nodes[number].machine.now)
    return {code for code, _ in found}


def ever(duo: TwoNodeSim, box: NodeHandle, name: str, seconds: float) -> bool:
    """Whether this runs there at any moment of so long a time."""
    seen = False
    for _ in range(int(seconds * 100)):
        duo.run(0.01)
        seen = seen or name in box.running
    return seen


# -- E5: scripts that fail or hang -------------------------------------------------------------------------------------


def test_e5_a_start_that_fails_in_the_middle_is_rolled_back_and_the_other_node_gets_it() -> None:
    """What stood before it is taken off, what would have come after it is never begun; the failure is told once."""
    duo = TwoNodeSim(middle())
    duo.nodes[0].fails = {"start httpd"}
    duo.boot(0)
    duo.boot(1)
    assert not ever(duo, duo.nodes[0], "late", 3)
    assert duo.nodes[0].running.names() == set() and duo.nodes[1].running.names() == WHOLE
    assert duo.nodes[0].codes().count("start-failed") == 1
    assert_no_overlap(duo)


def test_e5_a_start_that_fails_on_both_nodes_is_retried_with_backoff() -> None:
    """heartbeat could send it back and forth for ever."""
    duo = TwoNodeSim(middle())
    for box in duo.nodes:
        box.fails = {"start httpd"}
    duo.boot(0)
    duo.boot(1)
    duo.run(60)
    assert [box.codes().count("start-failed") for box in duo.nodes] == [3, 3]  # after 0, 10 and 30 s
    assert [box.running.names() for box in duo.nodes] == [set(), set()]
    duo.nodes[1].fails = set()
    assert not duo.command(0, "group-clear", group="web").refused
    duo.until(lambda: duo.nodes[1].running.names() == WHOLE, 10)
    assert_no_overlap(duo)


@pytest.mark.parametrize("cleared", [True, False])
def test_e5_a_node_where_a_start_failed_gets_it_back_after_a_boot_only_if_somebody_says_so(cleared: bool) -> None:
    """Each failback would interrupt the service, to find out that it still does not start there."""
    duo = TwoNodeSim(middle())
    duo.nodes[0].fails = {"start httpd"}
    duo.boot(0)
    duo.boot(1)
    duo.until(lambda: duo.nodes[1].running.names() == WHOLE, 10)
    duo.power_off(0)
    duo.run(2)
    duo.boot(0)
    assert not ever(duo, duo.nodes[0], VIP, 20) and duo.nodes[1].running.names() == WHOLE
    duo.nodes[0].fails = set()
    if cleared:
        assert not duo.command(1, "group-clear", group="web").refused
    else:
        duo.power_off(1)  # then nobody waits for a person
    duo.until(lambda: duo.nodes[0].running.names() == WHOLE, 10)
    assert_no_overlap(duo)


def test_e5_a_stop_that_fails_of_what_does_not_run_any_more_is_a_stop() -> None:
    """heartbeat asked only after eleven tries; here the status is asked after the first."""
    lone = owner_node()
    lone.stop_outcome = OperationOutcome.FAILED
    lone.started.clear()  # it says that it failed, and yet nothing runs
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    lone.run(300, lone.heartbeat(epoch=4))
    assert lone.group.phase is GroupPhase.IDLE and "stop-blocked" not in lone.codes
    assert lone.resources_run("stop") == ["httpd", VIP]


def test_e5_a_start_that_hangs_is_killed_at_its_timeout_rolled_back_and_given_to_the_other() -> None:
    duo = TwoNodeSim(middle())
    duo.nodes[0].hangs = {"start httpd"}
    duo.boot(0)
    duo.boot(1)
    took = duo.until(lambda: duo.nodes[1].running.names() == WHOLE, 10)
    assert 3 <= took <= 4.5 and duo.nodes[0].running.names() == set()
    assert_no_overlap(duo)


def test_e5_a_stop_that_hangs_is_never_passed_on_and_ends_in_a_blocked_group() -> None:
    """Eleven tries, a second apart, each killed at its timeout; then a person is asked, and nothing is rebooted."""
    duo = TwoNodeSim(middle())
    duo.boot(0)
    duo.boot(1)
    duo.until(lambda: duo.nodes[0].running.names() == WHOLE, 5)
    duo.run(2)
    duo.nodes[0].hangs = {"stop httpd"}
    duo.command(0, "standby", node=A)
    took = duo.until(lambda: phase(duo, 0) is GroupPhase.BLOCKED, 30)
    assert 2 * TRIES - 1 <= took <= 2.1 * TRIES
    assert duo.nodes[0].codes().count("stop-failed") == TRIES
    assert not duo.nodes[1].running and "httpd" in duo.nodes[0].running


# -- E6: the peer dies ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("weight", list(Weight))
def test_e6_of_one_that_held_nothing_nothing_is_taken_and_nobody_is_asked(weight: Weight) -> None:
    duo = boot_active_active(active_active_config(weight))
    assert not duo.command(1, "takeover", node=A).refused
    wait_placement(duo, {"web", "ftp"}, set())
    duo.run(2)
    duo.power_off(1)
    assert_stays(duo, {"web", "ftp"}, set(), 10)
    assert not {"claiming", "taken-over"} & set(duo.nodes[0].codes())


@pytest.mark.parametrize("weight", list(Weight))
def test_e6_of_one_that_held_its_own_these_are_taken(weight: Weight) -> None:
    """A heavy group, too, on the presumption that a machine that does not answer is off: hole H1, and it is shown."""
    duo = boot_active_active(active_active_config(weight))
    duo.power_off(1)
    assert wait_placement(duo, {"web", "ftp"}, set(), 20) < TAKEOVER_S[weight]
    assert ("H1" in shown_holes(duo, 0, "ftp")) is (weight is Weight.HEAVY)
    assert "taken-over" in duo.nodes[0].codes()


@pytest.mark.parametrize("weight", list(Weight))
def test_e6_of_one_that_held_all_all_are_taken(weight: Weight) -> None:
    duo = boot_active_active(active_active_config(weight))
    assert not duo.command(1, "takeover", node=A).refused
    wait_placement(duo, {"web", "ftp"}, set())
    duo.run(2)
    duo.power_off(0)
    assert wait_placement(duo, set(), {"web", "ftp"}, 20) < TAKEOVER_S[weight]
    assert_no_overlap(duo)


@pytest.mark.parametrize("had", ["local", "all"])
def test_e6_a_machine_that_still_answers_keeps_its_heavy_groups_until_somebody_looked(had: str) -> None:
    """Its address is gone, so it may be dead or deaf: without fencing nobody can tell. Blocked, and said why."""
    duo = boot_active_active(active_active_config(Weight.HEAVY))
    if had == "all":
        duo.command(1, "takeover", node=A)
        wait_placement(duo, {"web", "ftp"}, set())
        duo.run(2)
    taken = {"local": {"web"}, "all": {"web", "ftp"}}[had]
    duo.freeze(0)
    duo.nodes[0].machine.kernel.addresses.clear()
    duo.run(30)
    assert started_groups(duo)[1] == {"web", "ftp"} - taken
    for name in taken:
        assert reason(duo, 1, name) == "machine-answers" and {"H1", "H4"} <= shown_holes(duo, 1, name)
    duo.power_off(0)
    assert not duo.command(1, "fence", node=A).refused
    assert wait_placement(duo, set(), {"web", "ftp"}) < 3


def test_e6_a_light_group_is_taken_though_the_machine_answers() -> None:
    """It may run twice for a moment, and its address was silent."""
    duo = boot_active_active()
    duo.freeze(0)
    duo.nodes[0].machine.kernel.addresses.clear()
    duo.until(lambda: "web" in started_groups(duo)[1], 3)


# -- E7: the blocked takeover ends -------------------------------------------------------------------------------------


def test_e7_a_blocked_takeover_is_forgotten_when_the_peer_is_heard_again() -> None:
    """heartbeat went on trying to reset a node that had long come back."""
    duo = boot_active_active(active_active_config(Weight.HEAVY))
    duo.freeze(0)
    duo.nodes[0].machine.kernel.addresses.clear()
    duo.run(20)
    assert reason(duo, 1) == "machine-answers"
    duo.thaw(0)
    duo.until(lambda: "web" in started_groups(duo)[0], 5)
    assert_stays(duo, {"web"}, {"ftp"}, 10)
    assert "taken-over" not in duo.nodes[1].codes()
    assert_no_overlap(duo)


# -- E8: who starts when -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("apart_ms", [0, 20, 240])
def test_e8_both_start_at_about_the_same_time(first: int, apart_ms: int) -> None:
    duo = TwoNodeSim(active_active_config())
    duo.boot(first)
    duo.run(apart_ms / 1000)
    duo.boot(1 - first)
    assert wait_placement(duo, {"web"}, {"ftp"}) < 1
    assert_stays(duo, {"web"}, {"ftp"}, 2)
    assert_no_overlap(duo)


@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("apart", [3.0, 12.6, 20.0])
def test_e8_one_starts_within_initdead_of_the_other_or_after_it(first: int, apart: float) -> None:
    """Within it neither had anything yet; after it the lone one has all, and what is not its own goes home."""
    duo = TwoNodeSim(active_active_config())
    duo.boot(first)
    duo.run(apart)
    alone = started_groups(duo)[first]
    assert alone == set() if apart < 12 else alone == {"web", "ftp"} or apart < 14
    duo.boot(1 - first)
    wait_placement(duo, {"web"}, {"ftp"})
    assert_stays(duo, {"web"}, {"ftp"}, 2)
    assert_no_overlap(duo)


@pytest.mark.parametrize("into_ms", [0, 30, 990, 1030])
def test_e8_one_starts_while_the_other_is_shutting_down(into_ms: int) -> None:
    """node1 alone has all and needs a second for each stop; node2 comes up meanwhile, and gets what is stopped."""
    duo = TwoNodeSim(active_active_config())
    duo.boot(0)
    wait_placement(duo, {"web", "ftp"}, set(), 20)
    duo.nodes[0].stop_ns = SECOND
    duo.run(1)
    duo.shut_down(0)
    duo.run(into_ms / 1000)
    duo.boot(1)
    wait_placement(duo, set(), {"web", "ftp"}, 20)
    assert duo.nodes[0].left is True
    assert_no_overlap(duo)


# -- E14: the end in the middle of something ---------------------------------------------------------------------------


@pytest.mark.parametrize("after", [0.0, 0.3, 11.9])
def test_e14_sigterm_before_the_other_was_ever_heard(after: float) -> None:
    """heartbeat put it off until communication was up."""
    duo = TwoNodeSim(active_active_config())
    duo.boot(0)
    duo.run(after)
    duo.shut_down(0)
    assert duo.until(lambda: duo.nodes[0].left is True, 3) < 1
    assert not duo.nodes[0].running


@pytest.mark.parametrize("into_ms", [1, 150, 205])
def test_e14_sigterm_during_a_takeover(into_ms: int) -> None:
    """While it announces, starts (its script takes a third of a second) or has just begun to serve."""
    duo = boot_active_active()
    duo.nodes[1].start_ns = SECOND // 3
    duo.power_off(0)
    duo.until(lambda: phase(duo, 1) is GroupPhase.CLAIMING, 2)
    duo.run(into_ms / 1000)
    duo.shut_down(1)
    assert duo.until(lambda: duo.nodes[1].left is True, 5) < 2
    assert not duo.nodes[1].running
    duo.boot(0)
    wait_placement(duo, {"web", "ftp"}, set(), 20)


def test_e14_sigterm_with_a_stop_that_hangs_ends_in_bounded_time_and_gives_away_only_what_is_stopped() -> None:
    """The hung one is tried eleven times, then left as it is, and the other node does not start it."""
    duo = boot_active_active(active_active_config(Weight.HEAVY, policy=SHORT))
    duo.nodes[0].hangs = {"stop httpd"}
    duo.command(0, "takeover", node=A)
    wait_placement(duo, {"web", "ftp"}, set())
    duo.run(2)
    duo.shut_down(0)
    wait_placement(duo, {"web"}, {"ftp"}, 5)
    took = duo.until(lambda: duo.nodes[0].left is not None, 30)
    assert took <= 2.1 * TRIES and duo.nodes[0].left is False
    duo.run(15)
    assert started_groups(duo)[1] == {"ftp"} and "httpd" in duo.nodes[0].running
    assert_no_overlap(duo)
