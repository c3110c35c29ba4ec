"""A majority decides, with real daemons: three nodes, and two with a witness."""

from __future__ import annotations

import time
from collections.abc import Iterator
from functools import partial

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.majority import NODES, write_config
from tests.support.cluster.queries import (
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    event_codes,
    group_status,
    net_outage_ms,
    until,
)

WITNESS = "schema: 1\nwitness: [node3]\n"
MOVE_MS = 1000.0  # loose, for a busy machine must not fail a correct cluster


@pytest.fixture
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES) as cluster:
        write_config(cluster)
        yield cluster


def serving(c: Cluster, by: str = "node1") -> None:
    c.start()
    c.wait_served(by=by)
    until(lambda: c.status("node3")["quorum"]["votes"] == 3)


@pytest.mark.system
def test_three_nodes_lose_one_after_the_other(c: Cluster) -> None:
    """The next one takes over; the last one alone runs nothing, and goes on as soon as it has a majority again."""
    serving(c)
    with assert_no_split_brain(c):
        c.power_off("node1")
        c.wait_served(by="node2")
        c.power_off("node2")
        until(lambda: "alarm-no-majority" in alarms(c, "node3"))
        time.sleep(2)
        assert group_status(c, "node3")["node"] is None and not c.status("node3")["quorum"]["quorate"]
        c.power_on("node1")
        c.wait_served(by="node1")
        c.power_on("node2")
        until(lambda: c.status("node1")["quorum"]["votes"] == 3)


@pytest.mark.system
def test_who_loses_the_network_of_the_clients_hands_the_group_over(c: Cluster) -> None:
    """The heartbeats still arrive. It is home again once its network works."""
    serving(c)
    route = ("blackhole", "192.168.100.254/32")
    with assert_no_split_brain(c):
        assert c.run("node1", "ip", "route", "add", *route).code == 0
        c.wait_served(by="node2")
        assert c.run("node1", "ip", "route", "del", *route).code == 0
        c.wait_served(by="node1")


def test_who_is_cut_off_is_silent_before_the_others_start(c: Cluster) -> None:
    """Its heartbeats are lost, and its address would go on to answer: nothing but the votes can tell it."""
    serving(c)
    with assert_no_split_brain(c):
        cut = c.cut_heartbeats("node1")["at"]
        c.wait_served(by="node2")
        print(c.outage_ms(since=cut))
        assert not c.report(cut)["two_owners"]
        c.heal()
        c.wait_served(by="node1")
        assert not c.report(cut)["two_owners"]


@pytest.mark.system
def test_an_owner_whose_processes_are_all_frozen_is_silent_in_time(c: Cluster) -> None:
    serving(c)
    with assert_no_split_brain(c):
        frozen = c.freeze("node1")["at"]
        c.wait_served(by="node2")
        c.thaw("node1")
        c.wait_served(by="node1")
        assert not c.report(frozen)["two_owners"]


@pytest.mark.system
def test_a_planned_move_and_back_between_three(c: Cluster) -> None:
    serving(c)
    with assert_no_split_brain(c):
        begun = time.monotonic()
        assert c.hbctl("node2", "group", "move", "192.168.100.100", "node3").code == 0
        c.wait_served(by="node3")
        assert c.hbctl("node1", "group", "clear", "192.168.100.100").code == 0
        c.wait_served(by="node1")
        assert net_outage_ms(c, c.report(begun)["echo"]) <= MOVE_MS


@pytest.mark.system
def test_two_nodes_and_a_witness(c: Cluster) -> None:
    """The wire between the two servers is cut: the witness decides. It is off itself: nothing moves."""
    write_config(c, WITNESS)
    serving(c)
    with assert_no_split_brain(c):
        cut = time.monotonic()
        c.cut_heartbeats("node1", "node2")
        c.cut_heartbeats("node2", "node1")
        time.sleep(2)
        assert_nothing_lost(c.report(cut))
        c.heal()
        off = c.power_off("node3")["at"]
        until(lambda: c.status("node1")["quorum"]["votes"] == 2)
        time.sleep(1)
        assert_nothing_lost(c.report(off))
        c.power_on("node3")
        until(lambda: c.status("node1")["quorum"]["votes"] == 3)
        c.power_off("node1")
        c.wait_served(by="node2")
        c.power_off("node2")
        until(lambda: "alarm-no-majority" in alarms(c, "node3"))
        assert "group-started" not in event_codes(c, "node3"), "a witness runs nothing"


@pytest.mark.slow
def test_daemons_and_pulses_are_replaced_and_a_restart_loses_no_answer(c: Cluster) -> None:
    serving(c)
    with assert_no_split_brain(c):
        for node in NODES:
            begun = c.kill(node, "daemon")["at"]
            until(partial(c.pids, node, "daemon"))
            time.sleep(1.5)
            assert_nothing_lost(c.report(begun))
        for node in NODES:
            begun = time.monotonic()
            assert c.hbctl(node, "restart").code == 0
            time.sleep(1.5)
            assert_nothing_lost(c.report(begun))


@pytest.mark.system
def test_a_group_that_waits_for_an_order(c: Cluster) -> None:
    """Its owner is lost: nobody takes it before a person says so, also not a daemon that was started anew."""
    write_config(c, f"{WITNESS}groups:\n  192.168.100.100: {{takeover: manual}}\n")
    serving(c)
    with assert_no_split_brain(c):
        c.power_off("node1")
        until(lambda: "why-takeover-waits" in alarms(c, "node2"))
        assert c.hbctl("node2", "restart").code == 0
        until(lambda: "why-takeover-waits" in alarms(c, "node2"))
        time.sleep(2)
        assert group_status(c, "node3")["node"] is None
        done = c.hbctl("node3", "group", "start", "192.168.100.100")
        assert done.code == 0, done
        c.wait_served(by="node2")
        assert "why-takeover-waits" not in alarms(c, "node2")
