"""The main job: the owner loses its power, the other takes over; it comes back, and so does the service.

Limits here are loose, for a busy machine must not fail a correct cluster; `make soak` judges by the promised ones.
"""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.failover_scenario import (
    NEW_KEY,
    ROTATION_STEPS,
    assert_no_heartbeat_lost,
    fail_over_and_back,
    rotate_keys,
)
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    GROUP,
    HOST,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    assert_one_owner,
    event_codes,
    events,
    group_status,
    last_event_id,
    placement_reasons,
    reset_cluster,
    until,
    wait_event,
    wait_two_way,
    write_file,
)


def test_power_loss_moves_the_service_and_power_brings_it_home(cluster: Cluster) -> None:
    assert group_status(cluster, "node2")["node"] == HOST["node1"]
    fail_over_and_back(cluster)
    until(lambda: group_status(cluster, "node2")["node"] == HOST["node1"])
    assert "taken-over" in event_codes(cluster, "node2")
    assert not [code for code in event_codes(cluster, "node2") if code in ("yielded", "both-hold", "vip-conflict")]


@pytest.mark.slow
def test_the_other_way_round_nothing_moves(cluster: Cluster) -> None:
    """The node that does not own it loses its power: nobody outside notices."""
    with assert_no_split_brain(cluster):
        off = cluster.power_off("node2")["at"]
        until(lambda: "alarm-lost" in alarms(cluster, "node1"))
        cluster.power_on("node2")
        reset_cluster(cluster)
    assert_nothing_lost(cluster.report(off))


@pytest.mark.slow
def test_keys_are_rotated_under_traffic_and_no_beat_is_lost(cluster: Cluster) -> None:
    with assert_no_split_brain(cluster):
        begun = time.monotonic()
        with assert_no_heartbeat_lost(cluster):
            rotate_keys(cluster)
            time.sleep(1)
        taken = [e["text"] for e in events(cluster, "node1") if e["code"] == "keys-taken"]
        assert len(taken) == 3 and "sha1" in taken[0] and "sha256" in taken[1]

        for node in HOST:  # the second line is no key: nothing of it counts
            after = last_event_id(cluster, node)
            write_file(cluster.directory(node, "config") / "authkeys", f"auth 4\n4 sha512 {NEW_KEY}\n")
            with assert_no_heartbeat_lost(cluster):
                cluster.kill(node, "pulse", "HUP")
                kept = wait_event(cluster, node, "keys-kept", after)
            assert "authkeys:2" in kept["text"] and kept["severity"] == "error"
            assert NEW_KEY not in kept["text"]
            write_file(cluster.directory(node, "config") / "authkeys", ROTATION_STEPS[-1])
        report = cluster.report(begun)
        assert [owner["node"] for owner in report["owners"]] == ["node1"]
    fail_over_and_back(cluster)  # and node1 boots with the new key


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_the_fourth_failback_in_ten_minutes_stays_and_says_why(cluster: Cluster) -> None:
    begun = time.monotonic()
    for _ in range(3):
        fail_over_and_back(cluster)
        wait_two_way(cluster)
    with assert_no_split_brain(cluster):
        cluster.power_off("node1")
        cluster.wait_served(by="node2")
        cluster.power_on("node1")
        said = until(lambda: placement_reasons(cluster, "node2").get("why-failback-damped"), 20)
        assert "hbctl group clear" in said
        assert "why-failback-damped" in alarms(cluster, "node2")
        assert group_status(cluster, "node2")["failback"] == "manual"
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
    said = until(lambda: placement_reasons(cluster, "node2").get("why-initdead"))
    assert "initdead" in said and "node1" in said
    cluster.wait_served(by="node2", timeout=30)
    assert 11 < cluster.report(on)["echo"]["to"] - on < 18
    cluster.power_on("node1")
    cluster.wait_served(by="node1", timeout=30)
    assert_one_owner(cluster.report(on))
