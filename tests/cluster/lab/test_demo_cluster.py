"""The demo's cluster is healthy as shipped, and everything that it offers works without privileges on the host."""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
import os
import time
from collections.abc import Iterator

import msgspec
import pytest

from hbcore.api.analysis.risks import list_risks
from hbcore.api.analysis.timeline import MAX_GAP_S, Timeline, build_timelines
from hbcore.api.client.public import OutageCollector, Period, connect
from hbcore.api.schema.status import ClusterStatus
from hbcore.lab.demo.software import AGENTS, BOOT_SERVICE, SERVICES
from hbcore.paths import LAB_MARKER
from hbtui.demo_tour import SHIPPED_GROUP_COUNT
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until

UNPRIVILEGED = ("unshare", "--map-user=1000", "--map-group=1000") if os.geteuid() == 0 else ()
WAIT_S = 120.0
ARGUMENTS = {"Filesystem": "::device=/dev/sdb1::directory=/srv/data", "tomcat": "::catalina_home=/opt/tomcat"}


@contextlib.contextmanager
def running_demo(*nodes: str) -> Iterator[Cluster]:
    """Start the demo with timers that tolerate a stall, and check that it has no open risk."""
    with Cluster(demo=True, nodes=nodes, prefix=UNPRIVILEGED) as cluster:
        for node in nodes:
            path = cluster.directory(node, "config") / "hbcore.yaml"
            path.write_text(path.read_text().replace("profile: standard", "profile: vm"))
        cluster.start()
        status = wait_for_groups(cluster, SHIPPED_GROUP_COUNT)
        assert {risk.state for risk in list_risks(status)} == {"accepted"}
        yield cluster


def wait_for_groups(cluster: Cluster, count: int) -> ClusterStatus:
    """Return the status once all nodes are online and verified, and this many groups run without an alarm."""
    statuses = []

    def is_healthy() -> bool:
        with contextlib.suppress(OSError):
            statuses.append(status := msgspec.convert(cluster.status("node1", timeout=WAIT_S), ClusterStatus))
            nodes_ready = all(node.state == "online" and not node.unverified for node in status.nodes)
            return nodes_ready and not status.alarms and [g.state for g in status.groups] == ["started"] * count
        return False

    until(is_healthy, WAIT_S, interval=0.5)
    return statuses[-1]


def run_hbctl(cluster: Cluster, *arguments: str) -> str:
    result = cluster.hbctl("node1", *arguments)
    assert result.code == 0, result
    return result.out


@pytest.mark.slow
def test_two_nodes_have_no_open_risk_and_run_every_stand_in() -> None:
    with running_demo("node1", "node2") as cluster:
        assert cluster.run("node1", "sh", "-c", "find -L /dev/* -maxdepth 0 -type b; ls /dev/watchdog").out == ""
        assert cluster.run("node1", "ls", LAB_MARKER).out.strip() == LAB_MARKER
        inventory = cluster.call_api("node1", "query", timeout=WAIT_S, request={"type": "list-inventory"})
        assert "/dev/sdb1" in json.dumps(inventory)
        services = [
            service.name for service in SERVICES if service.name not in ("apache2", "redis-server", BOOT_SERVICE)
        ]
        agents = [f"ocf:heartbeat:{agent.name}{ARGUMENTS.get(agent.name, '')}" for agent in AGENTS]
        options = ("--name", "all", "--local-data", "accept", "--yes")
        run_hbctl(cluster, "group", "add", "192.168.100.101", *agents, *services, *options)
        wait_for_groups(cluster, SHIPPED_GROUP_COUNT + 1)


@pytest.mark.slow
def test_status_after_a_power_loss_fits_a_small_terminal() -> None:
    with running_demo("node1", "node2", "node3") as cluster:
        cluster.power_off("node1")

        def has_failed_over() -> bool:
            groups = cluster.status("node2")["groups"]
            return all(group["state"] == "started" and not group["node"].startswith("node1") for group in groups)

        until(has_failed_over, WAIT_S, interval=0.5)
        lines = cluster.hbctl("node2", "status").out.splitlines()
        rows = sum(max(1, math.ceil(len(line) / 80)) for line in lines)
        assert SHIPPED_GROUP_COUNT < rows < 24, "the prompt needs the last row"


@pytest.mark.slow
def test_timeline_does_not_show_a_group_as_up_while_its_check_fails_on_all_nodes() -> None:
    async def read_timelines(since: float) -> dict[str, Timeline]:
        async with connect(cluster.socket("node1")) as client:
            status = await client.get_status()
            history = await OutageCollector(since, with_up=True).update(client, status)
        timelines = build_timelines(history.up, [])
        return {status.display_names[group]: timeline for group, timeline in timelines.items()}

    def has_alarm(node: str) -> bool:
        return any(alarm["code"] == "alarm-check-active" for alarm in cluster.status(node)["alarms"])

    nodes = ("node1", "node2", "node3")
    with running_demo(*nodes) as cluster:
        for node in nodes:
            assert cluster.run(node, "/etc/init.d/haproxy", "stop").code == 0
        until(lambda: all(map(has_alarm, nodes)), WAIT_S, interval=0.5)
        since = time.time() + 2 * MAX_GAP_S
        time.sleep(3 * MAX_GAP_S)
        timelines = asyncio.run(read_timelines(since))
        assert [timelines[group].classify(Period(since, since + 1)) for group in ("web", "proxy")] == ["up", "unknown"]


@pytest.mark.slow
def test_three_nodes_can_be_fenced_alerted_and_given_a_second_link() -> None:
    with running_demo("node1", "node2", "node3") as cluster:
        run_hbctl(cluster, "alert", "test")
        assert cluster.run("node1", "sh", "-c", "umask 077; echo letmein > /run/password").code == 0
        device = ("fence_ipmilan", "ip=10.0.2.3", "username=admin", "--password-file", "/run/password")
        run_hbctl(cluster, "fence", "add", "node3", *device, "--replace", "--yes")
        run_hbctl(cluster, "link", "add", "bcast", "eth1", "--yes")
        assert cluster.run("node2", "touch", "/srv/db/row").code == 0

        # A node that the user has turned off stays off, although its fence device restores the power.
        cluster.power_off("node2")
        until(lambda: cluster.run("node1", "test", "-e", "/srv/db/row").code == 0, WAIT_S, interval=0.5)
        assert cluster.call_lab("state")["nodes"]["node2"]["power"] == "off"
        cluster.power_on("node2")
        wait_for_groups(cluster, SHIPPED_GROUP_COUNT)

        echo_server = cluster.pids("node3", "all")[0]
        run_hbctl(cluster, "node", "fence", "node3", "--yes")
        until(lambda: cluster.call_lab("state")["nodes"]["node3"]["power"] == "on", WAIT_S)
        assert echo_server not in cluster.pids("node3", "all")
