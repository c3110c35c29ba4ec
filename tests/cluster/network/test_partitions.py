"""Network faults on two nodes: heartbeat cuts, a failed ping node, an isolated node and an address conflict.

Judged by the client's ARP probes and by a capture on the switch. Time limits are loose.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from tests.support.cluster.audit import Auditor
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HOST,
    MOVE_CODES,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    assert_one_owner,
    event_codes,
    group_status,
    last_event_id,
    net_outage_ms,
    peer_contact,
    placement_reasons,
    reset_cluster,
    until,
    wait_event,
    wait_two_way,
    write_file,
)

CUT_S = 15.0
PING_OFF_S = 60.0
VM_DEADTIME_MS = 3000
NODE1_IP, CLIENT, PING_NODE = "192.168.100.1", "192.168.100.200", "192.168.100.254"
FOREIGN_MAC = "02:68:62:00:00:42"


@pytest.fixture
def c(shared: tuple[Cluster, Auditor]) -> Iterator[Cluster]:
    c, auditor = shared
    reset_cluster(c)
    yield c
    c.set_ping_node(True)
    c.set_foreign_host(False)
    reset_cluster(c)
    auditor.check()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "target", "owner_hears", "other_hears", "reason"),
    [
        (None, None, "lost", "lost", "why-vip-answers"),
        ("node1", "node2", "one-way", "lost", "why-vip-answers"),
        ("node2", "node1", "lost", "one-way", "why-one-way"),
    ],
    ids=["both", "owner-to-other", "other-to-owner"],
)
def test_heartbeat_cut_is_reported_and_causes_no_takeover(
    c: Cluster, source: str | None, target: str | None, owner_hears: str, other_hears: str, reason: str
) -> None:
    after = {node: last_event_id(c, node) for node in HOST}
    with assert_no_split_brain(c):
        cut_at = c.cut_heartbeats(source, target)["at"]
        until(lambda: reason in placement_reasons(c, "node2"))
        text = placement_reasons(c, "node2")[reason]
        assert text.startswith("no failover: node1.xiaofei.com sends")
        assert reason in alarms(c, "node2")
        until(lambda: [peer_contact(c, node) for node in HOST] == [owner_hears, other_hears])
        assert text in c.hbctl("node2", "status").out
        while time.monotonic() < cut_at + CUT_S:
            assert reason in placement_reasons(c, "node2"), "the reason must be shown for as long as the cut lasts"
            time.sleep(0.5)
        assert_nothing_lost(c.report(cut_at))
        healed = c.heal()["at"]
        wait_two_way(c)
        time.sleep(1.5)
        assert_nothing_lost(c.report(healed))
    until(lambda: not placement_reasons(c, "node2") and not alarms(c, "node2"))
    for node in HOST:
        assert not MOVE_CODES & set(event_codes(c, node, after[node])), event_codes(c, node)


def protection_gaps(c: Cluster, node: str) -> set[str]:
    return {gap["code"] for gap in group_status(c, node)["protection"]["gaps"]}


@pytest.mark.slow
@pytest.mark.timeout(150)
def test_ping_node_failure_neither_stops_nor_moves_the_group(c: Cluster) -> None:
    """The nodes still hear each other. After one deadtime they suspend the connectivity check and report that."""
    after = {node: last_event_id(c, node) for node in HOST}
    with assert_no_split_brain(c):
        failed_at = c.set_ping_node(False)["at"]
        until(lambda: all("alarm-ping-unreachable" in alarms(c, node) for node in HOST))
        until(lambda: "suspended" in protection_gaps(c, "node1"))
        time.sleep(PING_OFF_S - (time.monotonic() - failed_at))
        assert_nothing_lost(c.report(failed_at))
        c.set_ping_node(True)
        until(lambda: not alarms(c, "node1") and not alarms(c, "node2"))
        time.sleep(2)  # the nodes may see the ping node return at different times
        assert_nothing_lost(c.report(failed_at))
    for node in HOST:
        assert not MOVE_CODES & set(event_codes(c, node, after[node])), event_codes(c, node)
    assert "suspended" not in protection_gaps(c, "node1")


@pytest.mark.slow
def test_address_conflict_is_reported_with_the_foreign_mac(c: Cluster) -> None:
    after = last_event_id(c, "node1")
    c.set_foreign_host(True)
    event = wait_event(c, "node1", "vip-conflict", after)
    assert FOREIGN_MAC in event["text"] and "192.168.100.100" in event["text"]
    assert FOREIGN_MAC in until(lambda: alarms(c, "node1").get("vip-conflict"))
    assert FOREIGN_MAC in c.hbctl("node1", "status").out
    assert group_status(c, "node1")["state"] == "started", "the owner must keep the group"
    c.set_foreign_host(False)
    until(lambda: "vip-conflict" not in alarms(c, "node1"), 30)


@pytest.mark.slow
def test_address_conflict_delays_takeover_and_raises_an_alarm(c: Cluster) -> None:
    """Row S9: the node probes three times in three seconds, then takes over anyway."""
    c.set_foreign_host(True)
    powered_off_at = c.power_off("node1")["at"]
    reason = until(
        lambda: placement_reasons(c, "node2").get("why-vip-foreign") or alarms(c, "node2").get("why-vip-foreign")
    )
    assert FOREIGN_MAC in reason
    until(lambda: group_status(c, "node2")["node"] == HOST["node2"], 15)
    assert 2.5 < time.monotonic() - powered_off_at < 12
    assert FOREIGN_MAC in until(lambda: alarms(c, "node2").get("vip-conflict"), 15)
    c.set_foreign_host(False)
    c.wait_served(by="node2")
    assert_one_owner(c.watch(1))


def test_isolated_owner_releases_the_group_and_the_peer_takes_over(c: Cluster) -> None:
    """The switch drops all frames. The owner must release before contact returns."""
    with assert_no_split_brain(c):
        c.cut_link("node1", silent=True)
        c.wait_served(by="node2")
        until(lambda: group_status(c, "node1")["node"] != HOST["node1"], 10)
        assert "192.168.100.100" not in c.run("node1", "ip", "-o", "addr", "show", "eth0").out
        c.heal()
        c.wait_served(by="node1", timeout=30)


@pytest.mark.slow
def test_isolated_peer_does_not_take_over(c: Cluster) -> None:
    """It reaches neither the owner nor the ping node, so it reports that the fault may be local."""
    with assert_no_split_brain(c):
        cut_at = c.cut_link("node2", silent=True)["at"]
        reason = until(lambda: placement_reasons(c, "node2").get("why-ping-target-lost"))
        assert "it may itself be isolated" in reason
        time.sleep(2)
        assert "192.168.100.100" not in c.run("node2", "ip", "-o", "addr", "show", "eth0").out
        c.heal()
        until(lambda: peer_contact(c, "node2") == "two-way")
        time.sleep(1)
        assert_nothing_lost(c.report(cut_at))


@pytest.fixture
def vm_cluster() -> Iterator[Cluster]:
    """A cluster whose lease outlasts a stall, even if only the daemon's probes renew it."""
    with Cluster() as c:
        for node in HOST:
            write_file(c.directory(node, "config") / "hbcore.yaml", "schema: 1\nprofile: vm\n")
        c.start()
        reset_cluster(c)
        yield c


@pytest.mark.slow
def test_takeover_succeeds_while_the_connectivity_check_is_suspended(vm_cluster: Cluster) -> None:
    """The ping node failed for both nodes while they were in contact, so the fault is not local.

    The check then blocks no takeover, provided that a host from the kernel's neighbor table still answers.
    """
    c = vm_cluster
    # The others rank above the client but fall silent. They must not crowd it out of the few neighbors that are probed.
    assert c.run("node2", "ip", "neigh", "flush", "dev", "eth0").code == 0
    for ip in (PING_NODE, NODE1_IP, VIP, CLIENT):
        assert c.run("node2", "bash", "-c", f"echo >/dev/udp/{ip}/9").code == 0
    until(lambda: c.run("node2", "ip", "neigh", "change", CLIENT, "dev", "eth0", "nud", "stale").code == 0)
    c.set_ping_node(False)
    until(lambda: all("suspended" in protection_gaps(c, node) for node in HOST))
    with assert_no_split_brain(c):
        powered_off_at = c.power_off("node1")["at"]
        c.wait_served(by="node2")
        assert net_outage_ms(c, c.report(powered_off_at)["echo"]) < VM_DEADTIME_MS + 2500
