"""Starting many addresses, and taking them over, under CPU load."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hbcore.host.process import realtime
from tests.support.cluster import majority
from tests.support.cluster.harness import TUTORIAL, Cluster
from tests.support.cluster.queries import HOST, event_codes, read_ha_log, until, write_file
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.processes.load import cpu_load

ADDRESSES = [f"192.168.100.{number}" for number in range(110, 150)]
SLOW_SCRIPT = """#!/bin/sh
case $2 in
start) sleep 3; : >/run/$1 ;;
stop) rm -f /run/$1 ;;
status) [ -e /run/$1 ] && echo running || { echo stopped; exit 3; } ;;
esac
"""


@pytest.mark.slow
@pytest.mark.parametrize("lines", [40, 1])
def test_forty_addresses_start_under_cpu_load_without_moving(lines: int, tmp_path: Path) -> None:
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    per_group = len(ADDRESSES) // lines
    groups = [ADDRESSES[start : start + per_group] for start in range(0, len(ADDRESSES), per_group)]
    (config / "haresources").write_text("".join(f"{HOST['node1']} {' '.join(group)}\n" for group in groups))
    with cpu_load(2), Cluster(config=config) as c:
        c.start()
        until(lambda: _count_started(c) == len(ADDRESSES), 100, interval=0.2)
        assert not {"group-stopped", "moving", "start-failed"} & {*event_codes(c, "node1"), *event_codes(c, "node2")}


@pytest.mark.slow
@pytest.mark.exclusive  # its busy loops starve other tests, and their load would reduce the share further
def test_fifty_groups_start_on_a_starved_daemon(tmp_path: Path) -> None:
    """With a small share of one core, the daemon cannot start 500 addresses before one start deadline."""
    if realtime.probe_scheduling():
        pytest.skip("requires real-time scheduling")
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    groups = [" ".join(f"10.0.{group}.{host}/16/eth0" for host in range(1, 11)) for group in range(50)]
    (config / "haresources").write_text("".join(f"{HOST['node1']} {group}\n" for group in groups))
    with Cluster(config=config) as c:
        c.start("node1")
        until(lambda: "daemon-started" in read_ha_log(c, "node1"))
        (daemon,) = c.pids("node1", "daemon")
        core = {min(os.sched_getaffinity(0))}
        os.sched_setaffinity(daemon, core)
        with cpu_load(12) as loops:
            for loop in loops:
                os.sched_setaffinity(loop, core)
            c.start("node2")
            until(lambda: read_ha_log(c, "node1").count("group-started") >= len(groups), 50, interval=0.5)
        until(lambda: _count_started(c) == 500 and not _is_boosted(c, "node1"))


@pytest.mark.slow
@pytest.mark.exclusive
@pytest.mark.parametrize(("node_count", "services"), [(2, "slow::a{0} slow::b{0}"), (3, "")])
def test_fifty_groups_fail_over_on_an_overloaded_host(node_count: int, services: str) -> None:
    """At normal priority, each claim and start would expire before the daemons have handled all groups."""
    if realtime.probe_scheduling():
        pytest.skip("requires real-time scheduling")
    nodes = majority.NODES[:node_count]
    ha_cf = majority.HA_CF.replace(" ".join(majority.NODES), " ".join(nodes))
    groups = "".join(f"node1 192.168.100.{n}/24/eth0 {services.format(n)}\n" for n in range(100, 150))
    timed = "".join(f"  192.168.100.{n}: {{unfenced_disk: accept}}\n" for n in range(100, 150))
    with Cluster(nodes=nodes) as c:
        for node in nodes:
            if services:  # they make the groups exclusive
                write_file(c.directory(node, "config") / "hbcore.yaml", f"schema: 1\ngroups:\n{timed}")
            write_file(c.directory(node, "config") / "ha.cf", ha_cf)
            write_file(c.directory(node, "config") / "haresources", groups)
            write_file(c.directory(node, "config") / "resource.d/slow", SLOW_SCRIPT, 0o755)
        c.start()
        until(lambda: all(_count_groups_on(c, "node1", seen_by=node) == 50 for node in nodes), 60, interval=0.5)
        until(lambda: not any(_is_boosted(c, node) for node in nodes))
        with cpu_load(10 * len(os.sched_getaffinity(0))):
            c.power_off("node1")
            until(lambda: read_ha_log(c, "node2").count("group-started") >= 50, 120, interval=1)
            until(lambda: not any(_is_boosted(c, node) for node in nodes[1:]))
        c.wait_served(by="node2", page=False)
        assert _count_groups_on(c, "node2", seen_by="node2") == 50
        assert "group-stopped" not in read_ha_log(c, "node2")


def _is_boosted(c: Cluster, node: str) -> bool:
    daemon = min(c.pids(node, "daemon"))  # a child looks the same until it has executed its script
    return os.sched_getscheduler(daemon) & ~os.SCHED_RESET_ON_FORK != os.SCHED_OTHER


def _count_groups_on(c: Cluster, node: str, *, seen_by: str) -> int:
    groups = c.status(seen_by, timeout=10)["groups"]
    return sum((group["state"], group["node"]) == ("started", node) for group in groups)


def _count_started(c: Cluster) -> int:
    groups = c.status("node1", timeout=10)["groups"]
    return sum(resource["state"] == "started" for group in groups for resource in group["resources"])
