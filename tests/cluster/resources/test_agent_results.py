"""Scripts that fail, hang or mislead, and services that run where they should not. The write ledger is the judge."""

from __future__ import annotations

import pytest

from tests.support.cluster.database import PAIR, PAIR_WITH_WITNESS, THREE_NODES, DatabaseCluster, Topology
from tests.support.cluster.harness import VIP
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import until, write_file

pytestmark = pytest.mark.system

NEEDS_OCF_AGENTS = pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")
# Its PID file survives a power failure, after which its monitor returns OCF_ERR_GENERIC.
ANYTHING = "ocf:heartbeat:anything::binfile=/etc/ha.d/resource.d/db::cmdline_options=write::pidfile=/var/log/db.pid"
UNUSED_PID = 4_000_000


def build_cluster(topology: Topology, resource_options: str = "") -> DatabaseCluster:
    yaml = f"profile: vm\ngroups:\n  {VIP}: {{failback: manual, resources: {{{resource_options}}}}}\n"
    return DatabaseCluster(topology, yaml=yaml)


def patch_script(c: DatabaseCluster, node: str, line: str) -> None:
    """Make the node's `db` script run a line before any action."""
    script = SERVICE_SCRIPT.replace("\ncase $1 in", f"\n{line}\ncase $1 in")
    assert script != SERVICE_SCRIPT
    write_file(c.directory(node, "config") / "resource.d/db", script, 0o755)


def use_resources(c: DatabaseCluster, resources: str) -> None:
    for node in c.nodes:
        write_file(c.directory(node, "config") / "haresources", f"node1 {VIP}/24 {resources}\n")


def boot(c: DatabaseCluster) -> None:
    c.start()
    c.wait_serving("node1")
    wait_joined(c)


def wait_joined(c: DatabaseCluster) -> None:
    until(lambda: all(one["state"] == "online" for node in c.nodes for one in c.status(node)["nodes"]), 90, 0.5)


def move_to_node2(c: DatabaseCluster) -> int:
    return c.hbctl("node2", "group", "move", VIP, "node2", "--yes", "--timeout", "90").code


def keep_pid_file_stale(c: DatabaseCluster) -> None:
    """Ensure that no process gets the database's former PID after node1's next boot."""
    assert c.read_logs("db.pid", ["node1"])
    c.configure("node1", "next-boot", f"echo {UNUSED_PID} >/var/log/db.pid")


def test_stop_timeout_causes_fencing_although_the_status_says_stopped() -> None:
    with build_cluster(PAIR, "db: {stop_timeout: 3}") as c:
        closes_first = "case $1 in stop) : >/run/closed ;; status) [ ! -e /run/closed ] || alive() { false; } ;; esac"
        patch_script(c, "node1", closes_first)
        c.configure("node1", "db-stop-seconds", 600)
        boot(c)
        move_to_node2(c)
        c.wait_serving("node2")
        assert c.starts() == ["node1", "node2"]
        assert c.fence_count() == 1


@pytest.mark.slow
def test_failed_stop_of_a_script_without_status_causes_fencing() -> None:
    with build_cluster(PAIR_WITH_WITNESS) as c:
        for node in c.servers:
            patch_script(c, node, '[ $1 != status ] || { echo "usage: $0 start|stop"; exit 1; }')
        c.configure("node1", "db-stop-fails")
        boot(c)
        move_to_node2(c)
        c.wait_serving("node2")
        assert c.starts() == ["node1", "node2"]
        assert c.fence_count() == 1


@pytest.mark.slow
def test_group_leaves_a_node_where_its_service_dies_after_each_start() -> None:
    with build_cluster(THREE_NODES) as c:
        patch_script(c, "node2", "[ $1 != write ] || { until alive; do sleep 0.01; done; sleep 0.3; kill $$; } &")
        boot(c)
        move_to_node2(c)
        until(lambda: "node2" in c.starts())
        # With voting, node1 does not claim the group for two deadtimes after its handover, so node3 may get it.
        until(lambda: c.starts()[-1] != "node2", 90)
        successor = c.starts()[-1]
        c.wait_serving(successor)
        assert c.starts()[-2:] == ["node2", successor]
        assert c.fence_count() == 0


@NEEDS_OCF_AGENTS
@pytest.mark.slow
def test_group_starts_after_a_blackout_despite_a_failed_probe() -> None:
    with build_cluster(PAIR) as c:
        use_resources(c, ANYTHING)
        boot(c)
        keep_pid_file_stale(c)
        for node in reversed(c.nodes):
            c.power_off(node)
        c.start()
        c.wait_serving("node1")
        assert c.starts() == ["node1", "node1"]
        assert c.fence_count() == 0


@NEEDS_OCF_AGENTS
@pytest.mark.slow
def test_failed_probe_on_a_fenced_node_does_not_prevent_the_next_failover() -> None:
    with build_cluster(THREE_NODES) as c:
        use_resources(c, ANYTHING)
        boot(c)
        keep_pid_file_stale(c)
        c.power_off("node1")
        c.wait_serving("node2")
        wait_joined(c)
        c.power_off("node2")
        c.wait_serving("node1")
        assert c.starts() == ["node1", "node2", "node1"]


@pytest.mark.slow
def test_service_started_at_boot_on_the_preferred_node_does_not_disturb_the_owner() -> None:
    yaml = f"profile: vm\ngroups:\n  {VIP}: {{failback: manual}}\n"
    with DatabaseCluster(PAIR, fencing=False, yaml=yaml) as c:
        for node in c.servers:
            patch_script(c, node, "case $1 in start | stop) echo $1 >>/var/log/calls ;; esac")
        boot(c)
        assert c.hbctl("node1", "standby", "node1", "--yes").code == 0
        c.wait_serving("node2")
        c.power_off("node1")
        c.configure("node1", "calls")
        c.start_at_next_boot("node1", "db")
        c.power_on("node1")
        until(lambda: "stop" in c.read_logs("calls", ["node1"]), 90)
        c.wait_serving("node2")
        assert c.read_logs("calls", ["node1"]).split() == ["start", "stop"]
        assert c.read_logs("calls", ["node2"]).split() == ["start"]


@pytest.mark.slow
def test_script_declared_without_status_runs_only_when_its_group_starts_or_stops() -> None:
    with build_cluster(PAIR, "bounce: {has_status: false}") as c:
        use_resources(c, "db bounce")
        for node in c.nodes:
            script = c.directory(node, "config") / "resource.d/bounce"
            write_file(script, "#!/bin/sh\necho $1 >>/var/log/calls\n", 0o755)
            patch_script(c, node, "[ $1 != status ] || echo >>/var/log/probes")
        boot(c)
        probes = c.read_logs("probes", ["node2"])
        until(lambda: c.read_logs("probes", ["node2"]) != probes, 120, 1)  # the standby's periodic probe
        assert move_to_node2(c) == 0
        assert c.read_logs("calls", ["node1"]).split() == ["start", "stop"]
        assert c.read_logs("calls", ["node2"]).split() == ["start"]
