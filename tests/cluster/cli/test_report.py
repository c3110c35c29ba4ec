"""`hbctl report` after three consecutive faults: a heartbeat link, a database and a power loss.

The report must give each fault's cause, its effect on the services and the recommended action.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.hotplug import VETH, add_second_link
from tests.support.cluster.queries import HOST, until, wait_event, wait_events_shared, write_file
from tests.support.cluster.tutorial_setups import copy_with_strong_key

DATABASE = """#!/bin/sh
pid=/run/database.pid
case $1 in
start)
    [ ! -e /etc/ha.d/full ] || { echo "Disk is full writing './site/posts.MYD' (password=wordofsecrecy)"; exit 1; }
    setsid sleep 1000000 >/dev/null 2>&1 </dev/null & echo $! >$pid ;;
stop) kill "$(cat $pid)"; rm -f $pid; exit 0 ;;
status) kill -0 "$(cat $pid)" && echo running || { echo stopped; exit 3; } ;;
esac 2>/dev/null
"""
YAML = """schema: 1
groups:
  192.168.100.100:
    name: website
  192.168.100.101:
    name: database
    resources:
      database: {monitor_interval: 1}
"""


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Cluster]:
    """Two nodes with a website, a database and two heartbeat links."""
    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    with (config / "ha.cf").open("a") as file:
        file.write(f"mcast {VETH} 225.100.0.2 694 1 0\n")
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} 192.168.100.101/24/eth0 database\n")
    write_file(config / "resource.d/database", DATABASE, 0o755)
    write_file(config / "hbcore.yaml", YAML)
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1")
        add_second_link(cluster)
        wait_events_shared(cluster)
        for node in HOST:
            until(lambda node=node: all(link["state"] == "up" for link in cluster.status(node)["links"]))  # type: ignore[misc]
        yield cluster


def assert_in_order(page: str, *parts: str) -> None:
    offset = 0
    for part in parts:
        index = page.find(part, offset)
        assert index >= 0, f"{part!r} is missing or out of order:\n{page}"
        offset = index + len(part)


def list_fault_kinds(pair: Cluster) -> list[str]:
    faults = json.loads(pair.hbctl("node2", "report", "--json").out)["faults"]
    return [fault["incident"]["kind"] for fault in faults]


@pytest.mark.slow
@pytest.mark.needs("ip", "nsenter")
def test_report_lists_three_faults_in_order_with_cause_impact_and_action(pair: Cluster) -> None:
    assert pair.run("node1", "ip", "link", "set", VETH, "down").code == 0
    wait_event(pair, "node2", "link-lost")
    until(lambda: "link" in list_fault_kinds(pair))
    assert pair.run("node1", "sh", "-c", "touch /etc/ha.d/full; kill $(cat /run/database.pid)").code == 0
    wait_event(pair, "node1", "start-failed")
    until(lambda: {entry["state"] for entry in pair.status("node2")["groups"]} == {"started"})
    until(lambda: "start-failed" in list_fault_kinds(pair))
    pair.power_off("node1")
    pair.wait_served(by="node2")

    page = " ".join(pair.hbctl("node2", "report", "--since", "10m").out.split())
    assert_in_order(
        page,
        "DEGRADED",
        "3 faults, oldest first",
        "1. ",
        VETH,
        "No service was interrupted",
        "2. ",
        "database failed to start on node1",
        "Disk is full",
        "until node2 started it",
        "3. ",
        "node1 lost contact",
        "website was down from",
        "until node2 started it",
        "IMPACT",
        "database was down for at least",
        "website was down for",
        "website (192.168.100.100) is running on node2",
        "database (192.168.100.101) is running on node2",
        "RECOMMENDED ACTIONS",
        "Check the power and network of node1",
        "EVENTS FROM ALL NODES",
        "The history of node1 is missing",
    )
    assert "wordofsecrecy" not in page

    pair.power_on("node1")  # its history can now be queried
    until(lambda: pair.status("node2")["nodes"][0]["contact"] == "two-way", 30)
    until(lambda: " is missing: " not in pair.hbctl("node2", "report").out, 30)
    text = pair.hbctl("node1", "report", "--json").out
    assert "wordofsecrecy" not in text
    report = json.loads(text)
    assert [entry["incident"]["kind"] for entry in report["faults"]] == ["link", "start-failed", "node-lost"]
    event_log = pair.hbctl("node1", "events", "--since", "10m").out
    assert "Disk is full" in event_log, "events from before the reboot must be read from disk"
    assert not report["missing"] and not report["split_brains"]
