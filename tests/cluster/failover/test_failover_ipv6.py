"""Failover, failback, address probes and the guard with an IPv6 virtual IP.

Judged by the client, which uses only IPv6. Heartbeats and the ping node use IPv4, as in the other tests. Time limits
are loose.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.failover_scenario import fail_over_and_back
from tests.support.cluster.harness import Cluster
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
    placement_reasons,
    until,
    wait_event,
    wait_two_way,
)
from tests.support.cluster.switchover_scenario import TEMPLATE

VIP = "fd00:100::100"
FOREIGN_MAC = "02:68:62:00:00:42"


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config: Path = tmp_path_factory.mktemp("ipv6") / "ha.d"
    shutil.copytree(TEMPLATE, config)
    (config / "haresources").write_text(f"{HOST['node1']} IPv6addr::FD00:100:0::100/64 httpd\n")
    with Cluster(config=config, address=VIP) as cluster:
        cluster.start()
        cluster.wait_served(by="node1", timeout=40)
        wait_two_way(cluster)
        yield cluster


@pytest.mark.system
def test_owner_power_loss_causes_ipv6_failover_and_failback(c: Cluster) -> None:
    fail_over_and_back(c)
    until(lambda: group_status(c, "node2")["node"] == HOST["node1"])
    assert "taken-over" in event_codes(c, "node2")
    assert not [
        code for code in event_codes(c, "node2") if code in ("yielded", "both-hold", "vip-conflict", "address-gone")
    ]


@pytest.mark.slow
def test_status_shows_normalized_ipv6_address(c: Cluster) -> None:
    group = group_status(c, "node1")
    assert (group["name"], group["exclusive"], group["state"]) == (VIP, False, "started")
    address, web = group["resources"]
    assert (address["name"], address["agent"], address["detail"]) == (VIP, "address", f"{VIP}/64 eth0")
    output = c.hbctl("node1", "status", "--wide").out
    assert VIP in output and web["name"] in output
    assert {gap["code"] for gap in group["protection"]["gaps"]}.isdisjoint({"H3", "blind"})
    (ping,) = c.status("node1")["pings"]
    assert (ping["name"], ping["state"]) == ("192.168.100.254", "up"), (
        "the IPv4 ping node on the same link must be used"
    )


@pytest.mark.slow
def test_owner_that_answers_neighbor_solicitations_blocks_takeover(c: Cluster) -> None:
    """All heartbeats are cut, so only the address probe shows that the owner is alive."""
    after = {node: last_event_id(c, node) for node in HOST}
    with assert_no_split_brain(c):
        cut_at = c.cut_heartbeats()["at"]
        reason = until(lambda: placement_reasons(c, "node2").get("why-vip-answers"))
        assert VIP in reason
        time.sleep(5)
        assert "why-vip-answers" in placement_reasons(c, "node2")
        assert_nothing_lost(c.report(cut_at))
        c.heal()
        wait_two_way(c)
        time.sleep(1.5)
        assert_nothing_lost(c.report(cut_at))
    for node in HOST:
        assert not MOVE_CODES & set(event_codes(c, node, after[node])), event_codes(c, node)


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_guard_silences_frozen_ipv6_owner_before_takeover(c: Cluster) -> None:
    """The gate must also block Neighbor Discovery."""
    with assert_no_split_brain(c):
        c.freeze("node1")
        c.wait_served(by="node2")
        c.thaw("node1")
        c.wait_served(by="node1", timeout=30)
    wait_two_way(c)


@pytest.mark.slow
def test_manually_removed_ipv6_address_is_restored(c: Cluster) -> None:
    after = last_event_id(c, "node1")
    assert c.run("node1", "ip", "addr", "del", f"{VIP}/64", "dev", "eth0").code == 0
    assert VIP in wait_event(c, "node1", "address-gone", after)["text"]
    c.wait_served(by="node1")


@pytest.mark.slow
def test_ipv6_address_conflict_is_reported_with_the_foreign_mac(c: Cluster) -> None:
    after = last_event_id(c, "node1")
    c.set_foreign_host(True)
    event = wait_event(c, "node1", "vip-conflict", after)
    assert FOREIGN_MAC in event["text"] and VIP in event["text"]
    assert FOREIGN_MAC in until(lambda: alarms(c, "node1").get("vip-conflict"))
    c.set_foreign_host(False)
    until(lambda: "vip-conflict" not in alarms(c, "node1"), 30)
    assert_one_owner(c.watch(1))
