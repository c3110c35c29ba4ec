"""Basic failover: the peer takes over when the owner loses power, and the service fails back when it returns.

Judged by the client and by a capture on the switch. Time limits are loose so that a busy host cannot fail a correct
cluster; `make soak` checks the documented limits.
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


def test_owner_power_loss_causes_failover_and_failback(cluster: Cluster) -> None:
    assert group_status(cluster, "node2")["node"] == HOST["node1"]
    fail_over_and_back(cluster)
    until(lambda: group_status(cluster, "node2")["node"] == HOST["node1"])
    assert "taken-over" in event_codes(cluster, "node2")
    assert not [code for code in event_codes(cluster, "node2") if code in ("yielded", "both-hold", "vip-conflict")]


@pytest.mark.slow
def test_peer_power_loss_does_not_affect_the_service(cluster: Cluster) -> None:
    with assert_no_split_brain(cluster):
        powered_off_at = cluster.power_off("node2")["at"]
        until(lambda: "alarm-lost-node" in alarms(cluster, "node1"))
        cluster.power_on("node2")
        reset_cluster(cluster)
    assert_nothing_lost(cluster.report(powered_off_at))


@pytest.mark.slow
def test_key_rotation_under_traffic_loses_no_heartbeat(cluster: Cluster) -> None:
    with assert_no_split_brain(cluster):
        started_at = time.monotonic()
        with assert_no_heartbeat_lost(cluster):
            rotate_keys(cluster)
            time.sleep(1)
        reloads = [e["text"] for e in events(cluster, "node1") if e["code"] == "authkeys-reloaded"]
        assert len(reloads) == 3 and "sha1" in reloads[0] and "sha256" in reloads[1]

        for node in HOST:  # line 2 is invalid, so the whole file must be ignored
            after = last_event_id(cluster, node)
            write_file(cluster.directory(node, "config") / "authkeys", f"auth 4\n4 sha512 {NEW_KEY}\n")
            with assert_no_heartbeat_lost(cluster):
                cluster.kill(node, "pulse", "HUP")
                event = wait_event(cluster, node, "authkeys-invalid", after)
            assert "authkeys:2" in event["text"] and event["severity"] == "error"
            assert NEW_KEY not in event["text"]
            write_file(cluster.directory(node, "config") / "authkeys", ROTATION_STEPS[-1])
        report = cluster.report(started_at)
        assert [owner["node"] for owner in report["owners"]] == ["node1"]
    fail_over_and_back(cluster)  # node1 boots with the new key


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_fourth_failback_in_ten_minutes_is_suppressed_with_a_reason(cluster: Cluster) -> None:
    started_at = time.monotonic()
    for _ in range(3):
        fail_over_and_back(cluster)
        wait_two_way(cluster)
    with assert_no_split_brain(cluster):
        cluster.power_off("node1")
        cluster.wait_served(by="node2")
        cluster.power_on("node1")
        reason = until(lambda: placement_reasons(cluster, "node2").get("why-failback-damped"), 20)
        assert "hbctl group cleanup" in cluster.hbctl("node2", "status").out
        assert "why-failback-damped" in alarms(cluster, "node2")
        assert group_status(cluster, "node2")["failback"] == "manual"
        report = cluster.watch(5)
        assert {owner["node"] for owner in report["owners"]} == {"node2"}
        status = cluster.hbctl("node2", "status")
        assert status.code == 0 and reason in " ".join(status.out.split())
        assert time.monotonic() - started_at < 600

        result = cluster.hbctl("node1", "group", "cleanup", GROUP, "--wait", timeout=40)
        assert result.code == 0, result
        cluster.wait_served(by="node1")
    assert_one_owner(cluster.report(started_at))
    assert "why-failback-damped" not in alarms(cluster, "node2")


@pytest.mark.slow
def test_node_that_boots_alone_starts_the_group_after_initdead(cluster: Cluster) -> None:
    """Only the non-preferred node returns from a power failure. It must neither start at once nor wait forever."""
    for node in HOST:
        cluster.power_off(node)
    powered_on_at = cluster.power_on("node2")["at"]
    reason = until(lambda: placement_reasons(cluster, "node2").get("why-initdead"))
    assert "initdead" in reason and "node1" in reason
    cluster.wait_served(by="node2", timeout=30)
    assert 11 < cluster.report(powered_on_at)["echo"]["to"] - powered_on_at < 18
    cluster.power_on("node1")
    cluster.wait_served(by="node1", timeout=30)
    assert_one_owner(cluster.report(powered_on_at))


@pytest.mark.slow
def test_cleanup_on_the_standby_is_accepted_while_a_failback_waits(cluster: Cluster) -> None:
    """Only the owner knows that the earlier failbacks have lengthened the wait."""
    for _ in range(2):
        fail_over_and_back(cluster)
        wait_two_way(cluster)
    cluster.power_off("node1")
    cluster.wait_served(by="node2")
    cluster.power_on("node1")
    until(lambda: placement_reasons(cluster, "node2").get("why-failback-waits"), 30)
    until(lambda: group_status(cluster, "node1")["node"] == HOST["node2"], 30)  # node1 has the owner's report
    assert cluster.call_api("node1", "plan", timeout=10, verb="cleanup", group=GROUP)["effects"]
