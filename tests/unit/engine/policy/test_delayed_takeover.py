"""The `failover` setting of hbcore.yaml: a group whose owner is lost waits for a command or for a delay.

The tests check where the group runs in the simulator.
"""

from __future__ import annotations

import pytest

from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.model.config import MANUAL_TAKEOVER, SECOND
from tests.support.daemon.incidents import check_incidents
from tests.support.engine.majority import MajoritySim
from tests.support.engine.two_nodes import TwoNodeSim, two_node_config
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster, with_fence_devices, with_takeover_delay


def boot_pair(takeover_ns: int = MANUAL_TAKEOVER) -> TwoNodeSim:
    """Return two nodes with the given takeover delay, of which node1 runs the group."""
    sim = TwoNodeSim(with_takeover_delay(two_node_config(), takeover_ns))
    for number in (0, 1):
        sim.boot(number)
    sim.until(lambda: sim.vip_owners() == (0,))
    sim.run(3)
    return sim


@pytest.mark.parametrize(("takeover_ns", "final_owner"), [(MANUAL_TAKEOVER, 1), (300 * SECOND, 0)])
def test_move_ends_the_wait_and_start_does_not(takeover_ns: int, final_owner: int) -> None:
    sim = boot_pair(takeover_ns)
    sim.power_off(0)
    sim.run(5)
    assert sim.vip_owners() == ()
    assert sim.command(1, "group-start", "", "web").refused == "needs-failover"
    if takeover_ns == MANUAL_TAKEOVER:
        assert not sim.command(1, "fence", "node1").refused
    plan = sim.command(1, "group-move", "node2", "web")
    assert (plan.refused, plan.expected) == ("", (("web", "node2"),))
    sim.until(lambda: sim.vip_owners() == (1,), seconds=2)
    sim.boot(0)
    sim.run(8)
    assert sim.vip_owners() == (final_owner,), "only a group with a delay fails back"
    assert sim.command(1, "group-start", "", "web").refused == "already-running"


@pytest.mark.parametrize(
    ("takeover_ns", "code", "advice"),
    [
        (MANUAL_TAKEOVER, "why-home-absent", "hbctl fence confirm node1"),
        (300 * SECOND, "why-takeover-scheduled", "hbctl group move web node2"),
    ],
)
def test_incident_names_the_command_that_ends_the_wait(takeover_ns: int, code: str, advice: str) -> None:
    sim = boot_pair(takeover_ns)
    sim.power_off(0)
    sim.run(2)
    engine = sim.nodes[1].engine
    assert engine is not None
    status = build_status(engine, StatusInputs(), sim.now)
    (alarm,) = (candidate for candidate in status.alarms if candidate.subject == "web")
    assert (alarm.code, alarm.severity) == (code, "critical")
    assert check_incidents(status)[0].action.command == advice


def test_returning_owner_starts_the_waiting_group() -> None:
    sim = boot_pair()
    sim.power_off(0)
    sim.run(5)
    sim.boot(0)
    sim.until(lambda: sim.vip_owners() == (0,), seconds=10)


@pytest.mark.system
@pytest.mark.parametrize("gone_s", [0, 5])
def test_delay_begins_again_when_the_waiting_node_restarts(gone_s: int) -> None:
    sim = boot_pair(30 * SECOND)  # outlasts the reboot and the initdead that follows it
    sim.power_off(0)
    lost_ns = sim.now
    sim.run(5)
    if gone_s:
        sim.power_off(1)
        sim.run(gone_s)
        sim.boot(1)
        lost_ns = sim.now
    sim.until(lambda: sim.vip_owners() == (1,), seconds=33)
    assert 30 <= (sim.now - lost_ns) / SECOND <= 33


def test_planned_moves_and_stops_do_not_wait() -> None:
    sim = boot_pair(300 * SECOND)
    assert not sim.command(0, "standby", "node1").refused
    sim.until(lambda: sim.vip_owners() == (1,), seconds=1)
    assert not sim.command(0, "online", "node1").refused
    sim.until(lambda: sim.vip_owners() == (0,), seconds=5)
    sim.shut_down(0)
    sim.until(lambda: sim.vip_owners() == (1,), seconds=2)


@pytest.mark.system
def test_owner_that_is_fenced_for_a_failed_stop_is_not_awaited() -> None:
    sim = MajoritySim(with_takeover_delay(with_fence_devices(build_cluster(3, exclusive_groups=1)), 300 * SECOND))
    sim.node(1).can_boot = False
    sim.node(1).agents["mysqld0", "mysqld"] = AgentBehavior(failing=frozenset({"stop"}))
    assert sim.node(2).run_command("standby", "node1") == ""
    sim.run(12)
    assert sim.owners("mysqld0") == ["node2"]


def test_node_that_reboots_alone_does_not_take_over_a_manual_group() -> None:
    sim = boot_pair()
    sim.power_off(0)
    sim.power_off(1)
    sim.run(1)
    sim.boot(1)
    sim.run(30)  # more than twice initdead
    assert sim.vip_owners() == ()
    sim.boot(0)
    sim.until(lambda: sim.vip_owners() == (0,), seconds=10)


@pytest.mark.system
def test_majority_waits_for_a_move_from_any_node() -> None:
    sim = MajoritySim(with_takeover_delay(build_cluster(5, witnesses=1)))
    sim.node(4).power_off()
    sim.node(1).power_off()
    sim.run(5)
    assert sim.owners() == []
    sim.node(4).boot()
    sim.run(5)
    assert sim.owners() == [], "a node that was off must wait too"
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.run(1)
    assert sim.node(5).run_command("group-move", "node2", "httpd0") == ""
    sim.run(1)
    assert sim.owners() == ["node2"]
    assert sim.node(2).run_command("standby", "node2") == ""
    sim.run(1)
    assert sim.owners() == ["node3"], "a planned move must not wait, although the first owner is still lost"
    stored = sim.node(3).kernel.stored.overrides
    sim.run(2)
    assert sim.node(3).kernel.stored.overrides == stored, "the nodes must not keep rewriting the home"


def test_majority_gives_the_waiting_group_to_its_returning_owner() -> None:
    sim = MajoritySim(with_takeover_delay(build_cluster(3)))
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.run(2)
    assert sim.node(1).run_command("group-move", "node2", "httpd0") != "" and sim.owners() == ["node2"]
    sim.node(2).power_off()
    assert sim.node(1).run_command("online", "node1") == ""
    sim.run(5)
    assert sim.owners() == []
    sim.node(2).boot()
    sim.run(1.5)
    assert sim.owners() == ["node2"]


@pytest.mark.parametrize("after_s", [0.6, 0.8, 1.2, 1.6])
def test_daemon_restarted_just_after_the_owner_is_lost_also_waits(after_s: float) -> None:
    """The new daemon must not take the group before another node has reported its last owner."""
    sim = MajoritySim(with_takeover_delay(build_cluster(3, witnesses=1)))
    sim.node(1).power_off()
    sim.run(after_s)
    sim.node(2).kill_daemon()
    sim.run(5)
    assert sim.owners() == []
