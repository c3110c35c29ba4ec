"""`hbctl report` lists each outage with its events, and never revises it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.analysis.outages import find_outages, format_downtime
from hbcore.api.analysis.timeline import MAX_GAP_S, Timeline, build_timelines
from hbcore.api.client.public import OutageCollector, Period, connect
from hbcore.api.client.report import Report
from hbcore.engine.policy.majority import HOLD_OFF_DEADTIMES
from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.common_faults import HA_CF, NODES, read_view
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, until, wait_event, wait_events_shared, write_file
from tests.support.cluster.tutorial_setups import copy_with_strong_key

pytestmark = [pytest.mark.slow, pytest.mark.needs("ip", "nsenter", "nft")]

DEADTIME_S = 3  # of `profile: vm`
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
    """Two nodes with a website and a database."""
    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} 192.168.100.101/24/eth0 database\n")
    write_file(config / "resource.d/database", DATABASE, 0o755)
    write_file(config / "hbcore.yaml", YAML)
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1")
        wait_events_shared(cluster)
        yield cluster


def read_report(c: Cluster, node: str) -> Report:
    text = c.hbctl(node, "report", "--json").out
    assert "wordofsecrecy" not in text
    return msgspec.json.decode(text, type=Report)


def test_outages_stay_the_same_after_the_nodes_return_and_a_change_of_deadtime(pair: Cluster) -> None:
    assert pair.run("node1", "sh", "-c", "touch /etc/ha.d/full; kill $(cat /run/database.pid)").code == 0
    wait_event(pair, "node1", "start-failed")
    until(lambda: {entry["state"] for entry in pair.status("node2")["groups"]} == {"started"})
    pair.power_off("node1")
    until(
        lambda: all((g["state"], g["node"]) == ("started", HOST["node2"]) for g in pair.status("node2")["groups"]), 30
    )

    before = read_report(pair, "node2")
    assert [(item.title, item.cause) for item in before.outages] == [("database", "failure"), ("website", "node-lost")]
    assert list(before.missing) == [HOST["node1"]]
    page = " ".join(pair.hbctl("node2", "report", "--since", "10m").out.split())
    assert all(format_downtime(outage) in page for outage in before.outages)
    assert "Disk is full" in page and "wordofsecrecy" not in page

    pair.power_on("node1")
    pair.wait_served(by="node1", timeout=90)
    until(lambda: not any(read_report(pair, node).missing for node in HOST), 30, 1.0)
    result = pair.hbctl("node2", "config", "set", "deadtime", "3", "--yes")
    assert result.code == 0, result
    until(lambda: not read_report(pair, "node1").missing, 30, 1.0)
    for node in HOST:
        after = read_report(pair, node)
        assert after.outages[:2] == before.outages and not after.split_brains
        assert [gap.since for gap in after.gaps] == [after.since], "one node was always up since the first start"
    assert "Disk is full" in pair.hbctl("node1", "events", "--since", "10m").out


@pytest.mark.timeout(300)
async def read_timelines(socket: str, since: float) -> dict[str, Timeline]:
    async with connect(socket) as client:
        status = await client.get_status()
        history = await OutageCollector(since, with_up=True).update(client, status)
    return build_timelines(history.up, find_outages(history.events, status))


def test_timeline_agrees_with_the_report_and_shows_no_blackout_as_up(pair: Cluster) -> None:
    def wait() -> Period:
        """Let time pass, and return the part of it that is far enough from any change."""
        since = time.time() + MAX_GAP_S
        time.sleep(2 * MAX_GAP_S + 1)
        return Period(since, since + 1)

    steady = wait()
    assert pair.hbctl("node1", "group", "move", "website", HOST["node2"], "--yes").code == 0
    pair.power_off("node2")
    pair.wait_served(by="node1")
    wait()  # the last moments before a power loss may not reach the disk
    pair.power_off("node1")
    blackout = wait()
    pair.power_on("node1")
    pair.power_on("node2")
    pair.wait_served(timeout=90)
    until(lambda: not read_report(pair, "node1").missing, 30, 1.0)
    recovered = wait()

    website = asyncio.run(read_timelines(pair.socket("node1"), steady.since))["192.168.100.100"]
    assert [website.classify(period) for period in (steady, recovered)] == ["up", "up"]
    assert website.classify(blackout) in ("unknown", "failure")
    move, loss, *_ = (outage for outage in read_report(pair, "node1").outages if outage.title == "website")
    states = [website.classify(Period(outage.since, outage.since + 0.001)) for outage in (move, loss)]
    assert states == ["planned", "failure"]


def test_outage_without_quorum_is_reported_although_its_node_was_never_lost(tmp_path: Path) -> None:
    def list_titles() -> list[str]:
        return [item.title.text for item in list_incidents(*read_view(c, "node1")) if item.state == "ok"]

    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    write_file(config / "ha.cf", HA_CF)
    write_file(config / "haresources", "node1 192.168.100.100/24/eth0 httpd\n")
    write_file(config / "hbcore.yaml", "schema: 1\nprofile: vm\n")
    with Cluster(config=config, nodes=NODES) as c:
        c.start()
        c.wait_served(by="node1", timeout=90)
        until(lambda: read_view(c, "node1")[0].reachable_nodes == list(NODES), 60)
        cut_at = time.monotonic()
        for node in ("node2", "node3"):
            c.power_off(node)
        until(lambda: not read_view(c, "node1")[0].quorum.quorate, 30)
        # Wait for node1's hold-off to expire. Otherwise a peer starts the group, and the failback adds an outage.
        wait_event(c, "node1", "group-stopped")
        time.sleep(HOLD_OFF_DEADTIMES * DEADTIME_S)
        for node in ("node2", "node3"):
            c.power_on(node)
        c.wait_served(by="node1", timeout=90)
        (outage,) = until(lambda: [item for item in read_report(c, "node1").outages if item.until], 30, 1.0)
        tolerance_s = 1.0 + 2 * c.stalls.longest_ms(cut_at) / 1000
        assert outage.downtime_s == pytest.approx(c.outage_ms(cut_at, page=True) / 1000, abs=tolerance_s)
        until(lambda: any(format_downtime(outage) in title for title in list_titles()), 30, 0.5)
