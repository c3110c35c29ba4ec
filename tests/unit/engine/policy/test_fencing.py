"""When a lost machine is switched off, and by whom: rules of safety.md 11, played by the real engine."""

from __future__ import annotations

import pytest

from hbcore.engine.policy import fencing
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.events import Actor, CommandReceived, FenceFinished
from hbcore.sim.majority_scenario import build_cluster, with_fence_devices, with_watchdog
from hbcore.sim.membership_scenario import with_nodes
from tests.support.engine.majority import MajoritySim

THREE = with_fence_devices(build_cluster(3, 1, heavy=1))
DATABASE = "mysqld0"


def fenced(play: MajoritySim) -> int:
    return play.checker.counts["fenced"]


def test_a_database_goes_on_elsewhere_after_its_machine_was_switched_off() -> None:
    play = MajoritySim(THREE)
    play.node(1).freeze()
    play.run(7)
    assert (play.owners(DATABASE), fenced(play)) == (["node2"], 1)


def test_nobody_is_switched_off_whom_a_majority_hears() -> None:
    """One wire is cut, between two of the three."""
    play = MajoritySim(THREE)
    play.world.network.heartbeats_cut |= {("eth0", 0, 1), ("eth0", 1, 0)}
    play.run(9)
    assert (play.owners(DATABASE), fenced(play)) == (["node1"], 0)


def test_a_web_server_is_no_reason_to_switch_a_machine_off() -> None:
    play = MajoritySim(with_fence_devices(build_cluster(3)))
    play.node(1).freeze()
    play.run(7)
    assert (play.owners(), fenced(play)) == (["node2"], 0)


def test_a_proof_counts_for_the_life_that_was_heard() -> None:
    play = MajoritySim(THREE)
    play.node(1).power_off()
    play.run(1)
    engine = play.node(2).engine
    assert engine is not None
    peer = engine.state.peers["node1"]
    fencing.on_fence_result(engine.state, FenceFinished("node1", peer.incarnation - 1), play.node(2).now)
    assert not engine.state.is_confirmed_off(peer)
    fencing.on_fence_result(engine.state, FenceFinished("node1", peer.incarnation), play.node(2).now)
    assert engine.state.is_confirmed_off(peer)


def test_two_nodes_do_not_switch_each_other_off() -> None:
    """Each has a database, and all ways between them are cut. The later one by name waits, and is off by then."""
    pair = with_nodes(with_fence_devices(build_cluster(3, 2, heavy=2)), ("node1", "node2"))
    play = MajoritySim(pair)
    play.run(12)
    assert (play.owners("mysqld0"), play.owners("mysqld1")) == (["node1"], ["node2"])
    play.partition(1)
    play.world.network.pairs_cut.add("eth0")
    play.run(6.4)
    assert (fenced(play), play.node(1).powered, play.node(2).powered) == (1, True, False)


def test_after_a_failure_it_is_tried_again() -> None:
    play = MajoritySim(THREE)
    play.node(1).power_off()
    play.run(5.2)
    engine, now = play.node(2).engine, play.node(2).now
    assert engine is not None
    fencing.on_fence_result(engine.state, FenceFinished("node1", 1, "no route"), now)
    assert engine.state.peers["node1"].fence_attempt.error == "no route"
    assert list(fencing.request_due_fences(engine.state, now)) == []
    engine.state.peers["node1"].fence_attempt.retry_ns = now
    assert [one.node for one in fencing.request_due_fences(engine.state, now)] == ["node1"]


def test_without_devices_the_watchdog_ends_what_runs_without_a_majority() -> None:
    """The owner is frozen: its machine restarts itself, and only then the others start the database."""
    play = MajoritySim(with_watchdog(build_cluster(3, 1, heavy=1)))
    play.node(1).freeze()
    play.run(9)
    assert play.owners(DATABASE) == ["node1"], "it may still run"
    play.run(5)
    assert play.owners(DATABASE) == ["node2"]
    assert play.checker.counts["restarted by the watchdog"] == 1


def test_an_owner_that_is_cut_off_stops_its_database_and_need_not_restart() -> None:
    play = MajoritySim(with_watchdog(build_cluster(3, 1, heavy=1)))
    play.partition(1)
    play.run(7)
    assert play.owners(DATABASE) == []
    play.run(22)
    assert (play.owners(DATABASE), play.checker.counts["restarted by the watchdog"]) == (["node2"], 0)


def test_a_restart_of_hbcored_is_no_reason_to_restart_the_machine() -> None:
    play = MajoritySim(with_watchdog(build_cluster(3, 1, heavy=1)))
    play.node(1).kill_pulse()
    play.run(5)
    play.node(1).kill_daemon()
    play.run(12)
    assert (play.owners(DATABASE), play.checker.counts["restarted by the watchdog"]) == (["node1"], 0)


@pytest.mark.parametrize("nodes", [2, 3])
def test_a_person_has_a_node_that_answers_switched_off(nodes: int) -> None:
    """Its database starts elsewhere, and the machine is switched off once."""
    whole = with_fence_devices(build_cluster(3, 1, heavy=1))
    play = MajoritySim(whole if nodes == 3 else with_nodes(whole, ("node1", "node2")))
    engine, now = play.node(2).engine, play.node(2).now
    assert engine is not None
    plan = engine.plan(now, Command(CommandVerb.FENCE, "node1", device=True))
    assert [(line.kind, line.to) for line in plan.steps] == [("mode", ""), ("move", "node2")]
    daemon = play.node(2).daemon
    assert daemon is not None
    daemon.send_events(CommandReceived(1, plan, Actor()))
    play.run(4)
    assert (play.owners(DATABASE), fenced(play)) == (["node2"], 1)


def test_who_has_no_device_is_not_switched_off() -> None:
    play = MajoritySim(build_cluster(3))
    engine = play.node(2).engine
    assert engine is not None
    plan = engine.plan(play.node(2).now, Command(CommandVerb.FENCE, "node1", device=True))
    assert plan.refused == "fence-no-device"


def test_who_was_switched_off_and_hears_nobody_waits() -> None:
    """Two nodes whose way to each other stays cut: the one that is on again runs nothing a second time."""
    pair = with_nodes(with_fence_devices(build_cluster(3, 1, heavy=1)), ("node1", "node2"))
    play = MajoritySim(pair)
    play.partition(1)
    play.run(40)  # it is switched off, boots, and initdead is long over
    assert (play.owners(DATABASE), fenced(play), play.node(1).powered) == (["node2"], 1, True)


def test_one_that_was_off_all_the_time_holds_nothing_back() -> None:
    """All lose their power, and the owner stays off: nobody heard it since, but its device says so."""
    play = MajoritySim(THREE)
    for number in (1, 2, 3):
        play.node(number).power_off()
    play.run(1)
    for number in (2, 3):
        play.node(number).boot()
    play.run(20)
    assert (play.owners(DATABASE), play.node(1).powered) == (["node2"], False)


def test_without_a_device_the_word_of_a_person_frees_what_a_dead_machine_ran() -> None:
    """Also where nobody has heard that machine since."""
    play = MajoritySim(build_cluster(3, 1, heavy=1))
    for number in (1, 2, 3):
        play.node(number).power_off()
    play.run(1)
    for number in (2, 3):
        play.node(number).boot()
    play.run(16)
    assert play.owners(DATABASE) == []
    assert play.node(3).run_command("fence", "node1") == ""
    play.run(2)
    assert play.owners(DATABASE) == ["node2"]


def test_a_machine_that_was_wrongly_said_to_be_off_gives_way() -> None:
    play = MajoritySim(build_cluster(3, 1, heavy=1))
    play.world.network.interface_faults[0, "eth0"] = "silent"
    play.run(2)
    play.checker.counts.clear()
    assert play.node(2).run_command("fence", "node1") == ""
    play.world.run(3)
    assert play.owners(DATABASE) == ["node1", "node2"], "the person was wrong, and was warned"
    play.world.network.heal()
    play.world.run(1)
    assert len(play.owners(DATABASE)) == 1
    play.world.run(3)
    assert play.checker.counts["not-off"] >= 1, "the next loss needs a proof of its own"


def test_who_left_in_order_is_not_switched_off_by_a_new_daemon() -> None:
    pair = with_nodes(with_fence_devices(build_cluster(3, 1, heavy=1)), ("node1", "node2"))
    play = MajoritySim(pair)
    play.node(1).request_shutdown()
    play.run(2)
    play.node(2).kill_daemon()
    play.run(8)
    assert (play.owners(DATABASE), fenced(play)) == (["node2"], 0)


def test_who_went_out_of_the_list_by_hand_may_still_run_a_database() -> None:
    """The files of the other two were edited while it ran on, cut off from them."""
    play = MajoritySim(THREE)
    play.partition(1)
    left = with_nodes(THREE, ("node2", "node3"), majority=True)
    for number in (2, 3):
        play.node(number).request_shutdown()
    play.run(1)
    for number in (2, 3):
        play.node(number).config = left
        play.node(number).start_hbcored()
    play.run(20)
    assert play.owners(DATABASE) == ["node1"]
    play.node(1).power_off()
    for number in (2, 3):
        assert play.node(number).run_command("group-clear", "", DATABASE) == ""
    play.run(2)
    assert play.owners(DATABASE) == ["node2"]
