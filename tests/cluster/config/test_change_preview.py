"""What a configuration change announces, what it leaves alone, and how it reports a group that does not start.

The group that is never edited has a labeled address, and is judged by the kernel's address list.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.support.cluster.database import AUTHKEYS, HA_CF
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import until, write_file

pytestmark = pytest.mark.system

NODES = ("node1", "node2", "node3")
SECOND, THIRD = "192.168.100.101", "192.168.100.102"
# The start hangs until the test releases it, and then fails.
FAILS_LATE = """#!/bin/sh
case $1 in start) until [ -e /var/log/fail-now ]; do sleep 0.2; done; echo no license; exit 1;; esac
"""
MARKER = """#!/bin/sh
case $1 in start) sleep 1; touch /var/log/marker;;
stop) rm -f /var/log/marker;; *) [ -e /var/log/marker ] || exit 3;; esac
"""


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES) as cluster:
        for node in NODES:
            config = cluster.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(NODES)) + "udpport 696\n")
            write_file(config / "haresources", f"node1 {SECOND}/24\nnode1 IPaddr::{VIP}/255.255.255.0/eth0:0\n")
            write_file(config / "hbcore.yaml", "schema: 1\nprofile: vm\n")
            write_file(config / "authkeys", AUTHKEYS)
            write_file(config / "resource.d/late", FAILS_LATE, 0o755)
            write_file(config / "resource.d/marker", MARKER, 0o755)
        cluster.start()
        until(
            lambda: all(
                find_group(cluster, node, name).get("state") == "started" for node in NODES for name in (VIP, SECOND)
            ),
            90,
        )
        until(lambda: not any(node["unreachable"] for node in cluster.status("node3")["nodes"]))
        yield cluster


def find_group(c: Cluster, node: str, name: str) -> dict[str, Any]:
    try:
        return next((group for group in c.status(node)["groups"] if group["name"] == name), {})
    except OSError:  # the daemon is starting
        return {}


def read_addresses(c: Cluster, node: str) -> dict[str, tuple[int, str]]:
    (interface,) = json.loads(c.run(node, "ip", "-j", "-4", "address", "show", "eth0").out)
    return {entry["local"]: (entry["prefixlen"], entry["label"]) for entry in interface["addr_info"]}


def read_uptimes(c: Cluster) -> list[float]:
    groups = [find_group(c, node, VIP) for node in NODES]
    return [entry["since"] for group in groups for entry in (group, *group["resources"])]


def list_events(c: Cluster, group: str) -> list[str]:
    events: Any = c.call_api("node1", "events", limit=1000)
    return [event["code"] for event in events if event["subject"] == group]


def test_preview_lists_the_switchover_and_the_other_group_is_adopted_silently(c: Cluster) -> None:
    assert (read_addresses(c, "node1")[VIP], read_addresses(c, "node1")[SECOND]) == ((24, "eth0:0"), (24, "eth0:1"))
    edit = ["edit", SECOND, "--prefer", "node2"]
    preview = c.hbctl("node3", "group", *edit, "--dry-run")
    assert preview.out.split()[1:5] == [SECOND, "node1", "->", "node2"], preview
    uptimes, events = read_uptimes(c), list_events(c, VIP)
    request = {"type": "edit-group", "group": SECOND, "settings": {"prefer": "node2"}}
    draft = c.call_api("node3", "draft", timeout=60, request=request)  # as the TUI does

    result = c.hbctl("node3", "group", *edit, "--json")
    assert result.code == 0, result
    for effects in (json.loads(result.out)["effects"], draft["effects"]):
        assert [(e["kind"], e["subject"], e["node"], e["to"]) for e in effects] == [("move", SECOND, "node1", "node2")]
    assert SECOND in read_addresses(c, "node2"), "hbctl waits for the move"
    until(lambda: "group-stopped" in list_events(c, SECOND), 60)
    until(lambda: all(find_group(c, node, VIP).get("state") == "started" for node in NODES))
    assert read_uptimes(c) == pytest.approx(uptimes, abs=0.5) and list_events(c, VIP) == events
    assert read_addresses(c, "node1")[VIP] == (24, "eth0:0")


@pytest.mark.slow
def test_labeled_address_moves_with_its_label_and_its_uptime_restarts(c: Cluster) -> None:
    since = find_group(c, "node1", VIP)["since"]
    for source, target in (("node1", "node3"), ("node3", "node1")):
        assert c.hbctl(source, "group", "move", VIP, target).code == 0
        assert VIP not in read_addresses(c, source) and read_addresses(c, target)[VIP] == (24, "eth0:0")
    assert find_group(c, "node1", VIP)["since"] > since + 0.5


@pytest.mark.slow
def test_constraint_resource_and_check_take_effect_on_a_running_group(c: Cluster) -> None:
    def change(*args: str) -> None:
        result = c.hbctl("node1", *args)
        assert result.code == 0, result

    change("constraint", "add", SECOND, "runs-with", VIP)
    assert SECOND in read_addresses(c, "node1")
    change("resource", "add", SECOND, "marker", "--on-fail", "ignore", "--yes")
    assert (c.directory("node1", "log") / "marker").exists()
    change("resource", "check", "marker", "--run", "touch /var/log/checked")
    (c.directory("node1", "log") / "checked").unlink()  # the command has tried the check
    until((c.directory("node1", "log") / "checked").exists, 30)

    change("resource", "disable", "marker", "--yes")
    assert SECOND in read_addresses(c, "node1")
    assert not any((c.directory(node, "log") / "marker").exists() for node in NODES)
    for node in NODES:
        assert [item["disabled"] for item in find_group(c, node, SECOND)["resources"]] == [False, True]
    incidents = json.loads(c.hbctl("node2", "health", "--json").out)["incidents"]
    assert any("marker" in detail["text"] for incident in incidents for detail in incident["details"])
    assert json.loads(c.hbctl("node2", "resource", "disable", "marker", "--json").out)["changed"] is False
    stops = list_events(c, SECOND).count("group-stopped")
    change("resource", "enable", "marker")
    assert (c.directory("node1", "log") / "marker").exists()
    assert list_events(c, SECOND).count("group-stopped") == stops

    removal = {"type": "remove-resource", "resource": "marker"}
    effects = c.call_api("node1", "draft", timeout=60, request=removal)["effects"]
    assert {(effect["kind"], effect["subject"]) for effect in effects} == {("stop", "marker"), ("move", SECOND)}
    change("group", "stop", SECOND, "--yes")
    assert c.call_api("node1", "draft", timeout=60, request=removal)["effects"] == []
    change("group", "start", SECOND)


def test_group_add_shows_progress_and_reports_the_first_failed_start(c: Cluster) -> None:
    """The start then hangs on the next node, so the group's state never settles at "failed"."""
    with ThreadPoolExecutor(1) as pool:
        argv = (sys.executable, "-m", "hbcore.cli.hbctl", "group", "add", THIRD, "late", "--prefer", "node2")
        added = pool.submit(c.run, "node3", "sh", "-c", 'exec "$@" 2>/var/log/add.err', "sh", *argv, timeout=120)
        errors = c.directory("node3", "log") / "add.err"
        until(lambda: errors.exists() and THIRD in errors.read_text(), 90)
        assert not added.done()
        (c.directory("node2", "log") / "fail-now").touch()
        assert added.result().code == 1 and "no license" in errors.read_text(), errors.read_text()
    assert list_events(c, THIRD).count("start-failed") <= 1


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Stateful")
def test_promotable_agent_is_refused_by_a_change_and_by_a_new_daemon(c: Cluster) -> None:
    request = {"type": "add-group", "resources": ["ocf:heartbeat:Stateful"]}
    draft = c.call_api("node3", "draft", timeout=60, request=request)  # as the wizard does
    assert ("error", "agent-promotable") in [(f["severity"], f["code"]) for f in draft["findings"]["node3"]]
    config = "/var/log/promotable"
    c.run("node3", "sh", "-c", f"cp -a /etc/ha.d {config}; echo node1 ocf:heartbeat:Stateful > {config}/haresources")
    c.run("node3", "rm", "-r", f"{config}/.versions")
    directories = ("--config", config, "--state", f"{config}/state", "--runtime", f"{config}/run")
    started = c.run("node3", sys.executable, "-m", "hbcore.cli.hbcored", *directories)
    assert started.code != 0 and "haresources:1: error: Stateful" in started.err, started
