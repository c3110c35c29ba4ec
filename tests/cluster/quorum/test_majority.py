"""Majority voting with real daemons, on three nodes and on two nodes with a witness.

Judged by the client and by a capture on the switch.
"""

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
    name_first_home,
    net_outage_ms,
    until,
)

WITNESS = "schema: 1\nwitness: [node3]\n"
MOVE_MS = 1000.0  # loose, so that a busy host cannot fail a correct cluster


@pytest.fixture
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES) as cluster:
        write_config(cluster)
        yield cluster


def start_cluster(c: Cluster, by: str = "node1") -> None:
    c.start()
    c.wait_served(by=by)
    until(lambda: c.status("node3")["quorum"]["votes"] == 3)


def test_owner_without_quorum_goes_silent_before_takeover(c: Cluster) -> None:
    """Only its heartbeats are cut. Its address would keep answering, so the loss of votes alone must stop it."""
    start_cluster(c)
    with assert_no_split_brain(c):
        cut_at = c.cut_heartbeats("node1")["at"]
        c.wait_served(by="node2")
        print(c.outage_ms(since=cut_at))
        assert not c.report(cut_at)["two_owners"]
        c.heal()
        c.wait_served(by="node1")
        assert not c.report(cut_at)["two_owners"]


@pytest.mark.system
def test_frozen_owner_goes_silent_before_the_majority_takes_over(c: Cluster) -> None:
    start_cluster(c)
    with assert_no_split_brain(c):
        frozen = c.freeze("node1")["at"]
        c.wait_served(by="node2")
        c.thaw("node1")
        c.wait_served(by="node1")
        assert not c.report(frozen)["two_owners"]


@pytest.mark.slow
def test_planned_move_and_failback_on_three_nodes_cause_only_a_short_outage(c: Cluster) -> None:
    start_cluster(c)
    with assert_no_split_brain(c):
        started_at = time.monotonic()
        assert c.hbctl("node2", "group", "move", "192.168.100.100", "node3").code == 0
        c.wait_served(by="node3")
        assert c.hbctl("node1", "group", "unpin", "192.168.100.100").code == 0
        c.wait_served(by="node1")
        assert net_outage_ms(c, c.report(started_at)["echo"]) <= MOVE_MS


@pytest.mark.system
def test_witness_provides_quorum_but_never_runs_a_group(c: Cluster) -> None:
    """Neither a cut between the two servers nor the loss of the witness may move the group."""
    write_config(c, WITNESS)
    start_cluster(c)
    with assert_no_split_brain(c):
        cut_at = time.monotonic()
        c.cut_heartbeats("node1", "node2")
        c.cut_heartbeats("node2", "node1")
        time.sleep(2)
        assert_nothing_lost(c.report(cut_at))
        c.heal()
        powered_off_at = c.power_off("node3")["at"]
        until(lambda: c.status("node1")["quorum"]["votes"] == 2)
        time.sleep(1)
        assert_nothing_lost(c.report(powered_off_at))
        c.power_on("node3")
        until(lambda: c.status("node1")["quorum"]["votes"] == 3)
        c.power_off("node1")
        c.wait_served(by="node2")
        c.power_off("node2")
        until(lambda: "alarm-no-majority" in alarms(c, "node3"))
        assert "group-started" not in event_codes(c, "node3"), "a witness runs nothing"


@pytest.mark.slow
def test_daemon_crashes_and_hot_restarts_on_three_nodes_lose_no_requests(c: Cluster) -> None:
    start_cluster(c)
    with assert_no_split_brain(c):
        for node in NODES:
            started_at = c.kill(node, "daemon")["at"]
            until(partial(c.pids, node, "daemon"))
            time.sleep(1.5)
            assert_nothing_lost(c.report(started_at))
        for node in NODES:
            started_at = time.monotonic()
            assert c.hbctl(node, "system", "reload").code == 0
            time.sleep(1.5)
            assert_nothing_lost(c.report(started_at))


@pytest.mark.slow
def test_manual_takeover_waits_for_a_command_even_after_a_hot_restart(c: Cluster) -> None:
    write_config(c, f"{WITNESS}groups:\n  192.168.100.100: {{failover: manual}}\n")
    c.start()
    name_first_home(c, "node1")
    c.wait_served(by="node1")
    until(lambda: c.status("node3")["quorum"]["votes"] == 3)
    with assert_no_split_brain(c):
        c.power_off("node1")
        until(lambda: "why-home-absent" in alarms(c, "node2"))
        assert c.hbctl("node2", "system", "reload").code == 0
        until(lambda: "why-home-absent" in alarms(c, "node2"))
        time.sleep(2)
        assert group_status(c, "node3")["node"] is None
        assert c.hbctl("node2", "group", "start", "192.168.100.100", "--yes").code == 1
        assert c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 0
        result = c.hbctl("node3", "group", "move", "192.168.100.100", "node2", "--yes")
        assert result.code == 0, result
        c.wait_served(by="node2")
        assert "why-home-absent" not in alarms(c, "node2")
