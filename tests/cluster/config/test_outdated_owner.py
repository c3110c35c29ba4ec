"""Outages during which the owner of a group is outdated, with real daemons.

See docs/design/configuration.md#outdated-nodes.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.support.cluster.database import AUTHKEYS, HA_CF
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import event_codes, start_hbcored, stop_hbcored, until, write_file

pytestmark = pytest.mark.slow

ALIAS = "192.168.100.101"
SECOND = "192.168.100.102"
PAIR = ("node1", "node2")
WITH_WITNESS = (*PAIR, "node3")
SERVICE = """#!/bin/sh
case $1 in start) touch /run/web;; stop) rm -f /run/web;;
*) [ -e /run/web ] && echo running || exit 3;; esac
"""
BLOCK_TUNNEL = (
    "add table inet cut; add chain inet cut in { type filter hook input priority 0; }; "
    "add rule inet cut in meta l4proto tcp drop"
)


@contextmanager
def start_cluster(nodes: tuple[str, ...], haresources: str) -> Iterator[Cluster]:
    witness = "witness: [node3]\n" if "node3" in nodes else ""
    with Cluster(nodes=nodes) as c:
        for node in nodes:
            config = c.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(nodes)))
            write_file(config / "hbcore.yaml", f"schema: 1\nprofile: vm\ntiming: {{grace: 20s}}\n{witness}")
            write_file(config / "authkeys", AUTHKEYS)
            write_file(config / "resource.d/nginx", SERVICE, 0o755)
            write_file(config / "haresources", haresources)
        c.start()
        until(lambda: list_holders(c, VIP) == ["node1"], 60)
        until(lambda: all(node["state"] == "online" for node in c.status("node1")["nodes"]))
        time.sleep(3)
        yield c


def list_holders(c: Cluster, ip: str) -> list[str]:
    return [node for node in PAIR if f" {ip}/" in c.run(node, "ip", "-o", "addr").out]


def apply(c: Cluster, node: str, haresources: str) -> None:
    write_file(c.directory(node, "config") / "haresources", haresources)
    run(c, node, "config apply --local --others-stopped")


def block_tunnel(c: Cluster, node: str) -> None:
    assert c.run(node, "nft", BLOCK_TUNNEL).code == 0


def unblock_tunnel(c: Cluster, node: str) -> None:
    assert c.run(node, "nft", "delete table inet cut").code == 0


def run(c: Cluster, node: str, line: str) -> None:
    result = c.hbctl(node, *line.split(), "--yes", timeout=25)
    assert result.code == 0, result


def test_groups_resume_after_an_outage_while_histories_have_diverged() -> None:
    with start_cluster(PAIR, f"node1 {VIP}/24\n") as c:
        for node in reversed(PAIR):
            stop_hbcored(c, node)
        for alias in ("192.168.100.103", ALIAS):  # node2 ends with the higher version number
            apply(c, "node2", f"node1 {VIP}/24 {alias}/24\n")
        apply(c, "node1", f"node1 {VIP}/24\nnode1 {SECOND}/24 nginx\n")
        start_hbcored(c, "node1")
        until(lambda: list_holders(c, SECOND) == ["node1"], 60)
        start_hbcored(c, "node2")
        until(lambda: "alarm-config-diverged" in {alarm["code"] for alarm in c.status("node1")["alarms"]})
        until(lambda: all(node["state"] == "online" for node in c.status("node1")["nodes"]))
        c.impair(loss_percent=100)
        until(lambda: not list_holders(c, SECOND))
        c.heal()
        until(lambda: list_holders(c, SECOND) == ["node1"], 15)
        c.wait_served(page=False)


def test_server_ends_the_maintenance_of_a_group_that_only_the_witness_has() -> None:
    with start_cluster(WITH_WITNESS, f"node1 {VIP}/24 nginx\nnode2 {SECOND}/24\n") as c:
        block_tunnel(c, "node3")
        stop_hbcored(c, "node2")
        apply(c, "node1", f"node1 {VIP}/24 nginx\n")
        start_hbcored(c, "node2")
        until(lambda: all(node["state"] == "online" for node in c.status("node1")["nodes"]))
        until(lambda: [len(c.status(node)["groups"]) for node in WITH_WITNESS] == [1, 1, 2])
        run(c, "node3", f"maintenance on --group {SECOND} --no-wait")
        unblock_tunnel(c, "node3")
        until(lambda: all((node["config_version"] or {}).get("number") == 2 for node in c.status("node1")["nodes"]), 60)
        assert len(c.status("node3")["groups"]) == 2
        run(c, "node1", "maintenance off")
        until(lambda: len(c.status("node3")["groups"]) == 1, 10)


def test_group_serves_after_an_outdated_owner_has_restarted_hbcored_during_an_outage() -> None:
    with start_cluster(PAIR, f"node1 {VIP}/24 nginx\n") as c:
        block_tunnel(c, "node1")
        apply(c, "node2", f"node2 {VIP}/24 nginx\n")
        time.sleep(2)
        c.impair(loss_percent=100)
        until(lambda: not list_holders(c, VIP))
        c.kill("node1", "hbcore")
        start_hbcored(c, "node1")
        until(lambda: "group-found" in event_codes(c, "node1"))
        c.heal()
        c.wait_served(page=False, timeout=28)
