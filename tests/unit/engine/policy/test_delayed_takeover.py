"""`takeover` in hbcore.yaml: a group whose owner is lost waits for an order or for its time."""

from __future__ import annotations

import pytest

from hbcore.daemon.api.status import StatusInputs, build_status
from hbcore.model.config import MANUAL_TAKEOVER, SECOND
from hbcore.sim.majority_scenario import build_cluster, with_takeover_delay
from tests.support.engine.majority import MajoritySim
from tests.support.engine.two_nodes import TwoNodeSim, two_node_config


def pair(takeover_ns: int = MANUAL_TAKEOVER) -> TwoNodeSim:
    """node1 runs the group."""
    duo = TwoNodeSim(with_takeover_delay(two_node_config(), takeover_ns))
    for number in (0, 1):
        duo.boot(number)
    duo.until(lambda: duo.vip_owners() == (0,))
    duo.run(3)
    return duo


def test_of_a_pair_the_group_waits_for_an_order() -> None:
    duo = pair()
    duo.power_off(0)
    duo.run(20)
    assert duo.vip_owners() == () and "takeover-waits" in duo.nodes[1].codes()
    duo.command(1, "group-stop", "", "web")
    duo.run(1)
    plan = duo.command(1, "group-start", "", "web")
    assert (plan.refused, plan.expected) == ("", (("web", "node2"),))
    duo.until(lambda: duo.vip_owners() == (1,), seconds=2)
    duo.boot(0)
    duo.run(10)
    assert duo.vip_owners() == (0,), "home again, and it waits for nothing"
    assert duo.command(1, "group-start", "", "web").refused == "runs-already"


@pytest.mark.parametrize(
    ("takeover_ns", "code", "text"),
    [
        (MANUAL_TAKEOVER, "why-takeover-waits", "only by your order: `hbctl group start web`"),
        (300 * SECOND, "why-takeover-later", "or now with `hbctl group start web`"),
    ],
)
def test_the_alarm_says_what_ends_the_waiting(takeover_ns: int, code: str, text: str) -> None:
    duo = pair(takeover_ns)
    duo.power_off(0)
    duo.run(2)
    engine = duo.nodes[1].engine
    assert engine is not None
    (alarm,) = (one for one in build_status(engine, StatusInputs(), duo.now).alarms if one.about == "web")
    assert (alarm.code, alarm.severity) == (code, "critical") and text in alarm.text


def test_its_owner_starts_it_when_it_is_back() -> None:
    duo = pair()
    duo.power_off(0)
    duo.run(5)
    duo.boot(0)
    duo.until(lambda: duo.vip_owners() == (0,), seconds=10)
    duo.run(1)
    assert duo.nodes[1].engine is not None and not duo.nodes[1].engine.state.overrides.value("reserved", "web")


@pytest.mark.system
@pytest.mark.parametrize("gone_s", [0, 100])
def test_the_time_runs_on_while_the_waiting_node_is_off(gone_s: int) -> None:
    duo = pair(300 * SECOND)
    duo.power_off(0)
    lost_ns = duo.now
    duo.run(100)
    if gone_s:
        duo.power_off(1)
        duo.run(gone_s)
        duo.boot(1)
    duo.until(lambda: duo.vip_owners() == (1,), seconds=300)
    assert 300 <= (duo.now - lost_ns) / SECOND <= 303


def test_planned_moves_and_stops_do_not_wait() -> None:
    duo = pair()
    assert not duo.command(0, "standby", "node1").refused
    duo.until(lambda: duo.vip_owners() == (1,), seconds=1)
    assert not duo.command(0, "online", "node1").refused
    duo.until(lambda: duo.vip_owners() == (0,), seconds=5)
    duo.shut_down(0)
    duo.until(lambda: duo.vip_owners() == (1,), seconds=2)


def test_a_node_that_restarts_alone_does_not_take_what_the_other_had() -> None:
    duo = pair()
    duo.power_off(0)
    duo.power_off(1)
    duo.run(1)
    duo.boot(1)
    duo.run(200)
    assert duo.vip_owners() == ()
    duo.boot(0)
    duo.until(lambda: duo.vip_owners() == (0,), seconds=10)


def test_where_a_majority_decides_all_nodes_wait_and_any_takes_the_order() -> None:
    play = MajoritySim(with_takeover_delay(build_cluster(5, witnesses=1)))
    play.node(4).power_off()
    play.node(1).power_off()
    play.run(5)
    assert play.owners() == []
    play.node(4).boot()
    play.run(5)
    assert play.owners() == [], "a node that was off knows it, too"
    assert play.node(5).run_command("group-start", "", "httpd0") == ""
    play.run(1)
    assert play.owners() == ["node2"]
    assert play.node(2).run_command("standby", "node2") == ""
    play.run(1)
    assert play.owners() == ["node3"], "a planned move does not wait, although the first owner is still lost"
    assert all(machine.engine.state.overrides.max_version < 10 for machine in play.world.machines if machine.engine)


def test_where_a_majority_decides_the_owner_gets_it_back() -> None:
    play = MajoritySim(with_takeover_delay(build_cluster(3)))
    assert play.node(1).run_command("standby", "node1") == ""
    play.run(2)
    assert play.node(1).run_command("group-move", "node2", "httpd0") != "" and play.owners() == ["node2"]
    play.node(2).power_off()
    assert play.node(1).run_command("online", "node1") == ""
    play.run(5)
    assert play.owners() == []
    play.node(2).boot()
    play.run(1.5)
    assert play.owners() == ["node2"]


@pytest.mark.parametrize("after_s", [0.6, 0.8, 1.2, 1.6])
def test_where_a_majority_decides_a_daemon_that_starts_just_after_the_loss_waits_too(after_s: float) -> None:
    """It took the group before another node had told it whose that was."""
    play = MajoritySim(with_takeover_delay(build_cluster(3, witnesses=1)))
    play.node(1).power_off()
    play.run(after_s)
    play.node(2).kill_daemon()
    play.run(5)
    assert play.owners() == []
