"""Takeover by a node whose configuration differs from its peer's.

The node must use the last agreed group definition, including for the guard and for the addresses that pulse refreshes.
Judged by the client and by the node's addresses and nftables tables.
"""

from __future__ import annotations

import shutil
import time
from pathlib import Path

import pytest

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HOST,
    group_status,
    reset_cluster,
    start_hbcored,
    until,
    wait_event,
    wait_two_way,
    write_file,
)
from tests.support.cluster.switchover_scenario import TEMPLATE

SECOND_VIP, MISMATCHED_VIP = "192.168.100.101", "192.168.100.102"
ADDRESS_LIFETIME_S = 5.0  # unless it is refreshed (`valid_s` of the lease)


def list_addresses(c: Cluster, node: str) -> str:
    return c.run(node, "ip", "-o", "addr", "show", "eth0").out


@pytest.mark.slow
def test_takeover_uses_last_agreed_definition_for_guard_and_address_refresh(tmp_path: Path) -> None:
    """The agreed definition has no guard. node2 enables it, changes one prefix and replaces the other address."""
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE, config)
    (config / "hbcore.yaml").write_text("schema: 1\nguard: off\n")
    (config / "haresources").write_text(f"{HOST['node1']} {VIP}/24/eth0 {SECOND_VIP}/24/eth0 httpd\n")
    with Cluster(config=config) as c:
        c.start()
        reset_cluster(c)
        c.kill("node2", "pulse", "TERM")
        until(lambda: not c.pids("node2", "hbcore"))
        config_dir = c.directory("node2", "config")
        (config_dir / "hbcore.yaml").unlink()
        write_file(config_dir / "haresources", f"{HOST['node1']} {VIP}/23/eth0 {MISMATCHED_VIP}/24/eth0 httpd\n", 0o644)
        start_hbcored(c, "node2")
        wait_two_way(c)
        wait_event(c, "node2", "config-mismatch")
        c.power_off("node1")
        c.wait_served(by="node2")
        time.sleep(ADDRESS_LIFETIME_S + 2.5)  # outlast the lease and any address that is not refreshed
        c.wait_served(by="node2")
        addresses = list_addresses(c, "node2")
        assert f" {VIP}/24 " in addresses and f" {SECOND_VIP}/24 " in addresses and MISMATCHED_VIP not in addresses, (
            addresses
        )
        assert not c.run("node2", "nft", "list", "tables").out
        assert group_status(c, "node2")["state"] == "started"
        daemon = c.pids("node2", "daemon")
        c.kill("node2", "daemon")
        until(lambda: c.pids("node2", "daemon") not in ([], daemon))
        time.sleep(ADDRESS_LIFETIME_S + 2.5)
        c.wait_served(by="node2")
        assert f" {VIP}/24 " in list_addresses(c, "node2") and f" {SECOND_VIP}/24 " in list_addresses(c, "node2")
        c.kill("node2", "pulse", "TERM")
        until(lambda: not c.pids("node2", "hbcore"), 20)
        assert VIP not in list_addresses(c, "node2") and SECOND_VIP not in list_addresses(c, "node2")
