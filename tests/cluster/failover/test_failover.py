"""The main job: the owner loses its power, the other takes over; it comes back, and so does the service.

Limits here are loose, for a busy machine must not fail a correct cluster; `make soak` judges by the promised ones.
"""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.failover_scenario import (
    NEW,
    ROTATION,
    away_and_home,
    no_beat_lost,
    rotate,
)
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    GROUP,
    HOST,
    alarms,
    assert_nothing_lost,
    assert_one_owner,
    at_home,
    both_hear,
    codes,
    events,
    group,
    judged,
    newest,
    told,
    until,
    why,
    write,
)


def test_power_loss_moves_the_service_and_power_brings_it_home(cluster: Cluster) -> None:
    assert group(cluster, "node2")["node"] == HOST["node1"]
    away_and_home(cluster)
    until(lambda: group(cluster, "node2")["node"] == HOST["node1"])
    assert "taken-over" in codes(cluster, "node2")
    assert not [code for code in codes(cluster, "node2") if code in ("yielded", "both-hold", "vip-conflict")]


@pytest.mark.slow
def test_the_other_way_round_nothing_moves(cluster: Cluster) -> None:
    """The node that does not own it loses its power: nobody outside notices."""
    with judged(cluster):
        off = cluster.power_off("node2")["at"]
        until(lambda: "alarm-lost" in alarms(cluster, "node1"))
        cluster.power_on("node2")
        at_home(cluster)
    assert_nothing_lost(cluster.report(off))


@pytest.mark.slow
def test_keys_are_rotated_under_traffic_and_no_beat_is_lost(cluster: Cluster) -> None:
    with judged(cluster):
        begun = time.monotonic()
        with no_beat_lost(cluster):
            rotate(cluster)
            time.sleep(1)
        taken = [e["text"] for e in events(cluster, "node1") if e["code"] == "keys-taken"]
        assert len(taken) == 3 and "sha1" in taken[0] and "sha256" in taken[1]

        for node in HOST:  # the second line is no key: nothing of it counts
            after = newest(cluster, node)
            write(cluster.folder(node, "config") / "authkeys", f"auth 4\n4 sha512 {NEW}\n")
            with no_beat_lost(cluster):
                cluster.kill(node, "pulse", "HUP")
                kept = told(cluster, node, "keys-kept", after)
            assert "authkeys:2" in kept["text"] and kept["severity"] == "error"
            assert NEW not in kept["text"]
            write(cluster.folder(node, "config") / "authkeys", ROTATION[-1])
        report = cluster.report(begun)
        assert [owner["node"] for owner in report["owners"]] == ["node1"]
    away_and_home(cluster)  # and node1 boots with the new key


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_the_fourth_failback_in_ten_minutes_stays_and_says_why(cluster: Cluster) -> None:
    begun = time.monotonic()
    for _ in range(3):
        away_and_home(cluster)
        both_hear(cluster)
    with judged(cluster):
        cluster.power_off("node1")
        cluster.wait_served(by="node2")
        cluster.power_on("node1")
        said = until(lambda: why(cluster, "node2").get("why-failback-damped"), 20)
        assert "hbctl group clear" in said
        assert "why-failback-damped" in alarms(cluster, "node2")
        assert group(cluster, "node2")["failback"] == "manual"
        stayed = cluster.watch(5)
        assert {owner["node"] for owner in stayed["owners"]} == {"node2"}
        shown = cluster.hbctl("node2", "status")
        assert shown.code == 0 and said in " ".join(shown.out.split())
        assert time.monotonic() - begun < 600

        done = cluster.hbctl("node1", "group", "clear", GROUP, "--wait", timeout=40)
        assert done.code == 0, done
        cluster.wait_served(by="node1")
    assert_one_owner(cluster.report(begun))
    assert "why-failback-damped" not in alarms(cluster, "node2")


@pytest.mark.slow
def test_a_node_that_is_alone_at_boot_waits_for_initdead(cluster: Cluster) -> None:
    """Both lose their power and only the less preferred comes back: it must not wait for ever, nor start at once."""
    for node in HOST:
        cluster.power_off(node)
    on = cluster.power_on("node2")["at"]
    said = until(lambda: why(cluster, "node2").get("why-initdead"))
    assert "initdead" in said and "node1" in said
    cluster.wait_served(by="node2", timeout=30)
    assert 11 < cluster.report(on)["echo"]["to"] - on < 18
    cluster.power_on("node1")
    cluster.wait_served(by="node1", timeout=30)
    assert_one_owner(cluster.report(on))
