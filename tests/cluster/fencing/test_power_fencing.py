"""Power fencing with real daemons and the lab's power switch.

An unresponsive owner must be powered off before its exclusive group starts elsewhere. Judged by the client, a capture
on the switch and, for the database, by its rows and mounts.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from tests.support.cluster.database import DROP_INPUT, PAIR, DatabaseCluster
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HOST,
    alarms,
    assert_no_split_brain,
    event_codes,
    stop_hbcored,
    until,
    write_file,
)
from tests.support.cluster.web_site import (
    DATABASE_TIMEOUT_S,
    FAST_MONITOR,
    NEEDED_PROGRAMS,
    RowWriter,
    assert_no_rows_lost,
    read_rows,
    running_site,
    site_owner,
)

HA_CF = "logfile /var/log/ha-log\nmcast eth0 225.100.0.1 694 1 0\nnode {nodes}\nping 192.168.100.254\n"
WEB = "node1 192.168.100.100/24/eth0 httpd\n"
YAML = """schema: 1
timing: {{grace: 2}}
groups:
  192.168.100.100: {{exclusive: true}}
fencing:
  node1: {{agent: fence_lab, port: {port}, action: off}}
  node2: {{agent: fence_lab}}
"""
VM_YAML = YAML.replace("timing: {{grace: 2}}", "profile: vm")
DROP_HEARTBEATS = DROP_INPUT.replace("policy drop", "udp dport 694 drop")
INSTALL_AGENT = (sys.executable, "-c", "from hbcore.lab.pacemaker import install_fence_agent; install_fence_agent()")


def start_with_fencing(c: Cluster, nodes: Sequence[str], port: str = "node1", yaml: str = YAML) -> None:
    """Start the nodes with fencing configured and the agent installed, and wait until node1 serves."""
    for node in nodes:
        write_file(c.directory(node, "config") / "ha.cf", HA_CF.format(nodes=" ".join(nodes)))
        write_file(c.directory(node, "config") / "haresources", WEB)
        write_file(c.directory(node, "config") / "hbcore.yaml", yaml.format(port=port))
    c.start()
    for node in nodes:
        assert c.run(node, *INSTALL_AGENT).code == 0
    c.wait_served(by="node1")
    until(lambda: all(has_joined(c, node) for node in nodes))


def has_passed_check(device: dict[str, object]) -> bool:
    return bool(device["checked_at"]) and not device["error"]


def has_joined(c: Cluster, node: str) -> bool:
    """True if the node has two-way contact with every peer and sees the group as started."""
    status = c.status(node)
    (group,) = status["groups"]
    return {n["contact"] for n in status["nodes"]} <= {"self", "two-way"} and group["state"] == "started"


@pytest.fixture(params=[2, 3])
def c(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    with Cluster(nodes=tuple(f"node{number}" for number in range(1, request.param + 1))) as cluster:
        yield cluster


def test_frozen_owner_is_fenced_and_its_exclusive_group_fails_over(c: Cluster) -> None:
    nodes = list(c.ready["nodes"])
    start_with_fencing(c, nodes, yaml=YAML.replace("grace: 2", "grace: 2, fence_delay: 1"))
    with assert_no_split_brain(c):
        frozen = c.freeze("node1")["at"]
        if len(nodes) == 2:  # its host still answers, and the lab has no watchdog
            until(lambda: "why-fencing-withheld" in alarms(c, "node2"))
            health = c.hbctl("node2", "health")
            assert health.code == 2 and "hbctl node fence node1" in health.out
            assert "fencing" not in event_codes(c, "node2")
            assert c.hbctl("node2", "node", "fence", "node1", "--yes").code == 0
        c.wait_served(by="node2")
        print(c.outage_ms(since=frozen), event_codes(c, "node2"))
        assert "fenced" in event_codes(c, "node2")
        assert not c.report(frozen)["two_owners"]


@pytest.mark.system
def test_owner_that_drops_all_input_is_fenced(c: Cluster) -> None:
    start_with_fencing(c, list(c.ready["nodes"]))
    with assert_no_split_brain(c):
        assert c.run("node1", "nft", DROP_INPUT).code == 0
        c.wait_served(by="node2")
        assert event_codes(c, "node2").count("fencing-one-way") == event_codes(c, "node2").count("fenced") == 1


@pytest.mark.slow
def test_target_that_drops_all_input_during_a_move_is_fenced_and_the_group_returns() -> None:
    with DatabaseCluster(PAIR) as c:
        c.start()
        c.wait_serving("node1")
        c.wait_healthy()
        c.configure("node1", "db-stop-seconds", 3)
        c.call_api("node1", "act", verb="group-move", group=VIP, node="node2")
        c.drop_input("node2")
        until(lambda: "fencing-one-way" in event_codes(c, "node1"), 60)
        until(lambda: len(c.starts()) == 2, 60)
        assert (c.starts(), c.fence_count()) == (["node1", "node1"], 1)


@pytest.mark.slow
@pytest.mark.parametrize("filtered", [["node2"], ["node1"], ["node1", "node2"]], ids="+".join)
def test_firewall_that_drops_heartbeats_gets_nobody_fenced(filtered: list[str]) -> None:
    nodes = ("node1", "node2")
    with Cluster(nodes=nodes) as c:
        start_with_fencing(c, nodes, yaml=YAML.replace("grace: 2", "grace: 2, fence_delay: 1"))
        with assert_no_split_brain(c):
            for node in filtered:
                assert c.run(node, "nft", DROP_HEARTBEATS).code == 0
            until(lambda: "alarm-lost-node" in alarms(c, filtered[0]))
            time.sleep(8)  # each node has had two turns
            c.wait_served(by="node1")
        assert not [code for node in nodes for code in event_codes(c, node) if code.startswith("fenc")]
        assert event_codes(c, "node1").count("group-started") == 1


@pytest.mark.slow
@pytest.mark.parametrize("exclusive", [True, False])
def test_stopped_group_starts_although_its_last_owner_drops_all_input(exclusive: bool) -> None:
    nodes = ("node1", "node2")
    with Cluster(nodes=nodes) as c:
        start_with_fencing(c, nodes, yaml=VM_YAML if exclusive else VM_YAML.replace("true", "false"))
        assert c.hbctl("node1", "group", "stop", VIP, "--yes", "--wait").code == 0
        assert c.run("node1", "nft", DROP_INPUT).code == 0
        until(lambda: any(node["contact"] == "one-way" for node in c.status("node2")["nodes"]))
        c.hbctl("node2", "group", "start", VIP, "--yes")  # node1 cannot acknowledge it
        until(lambda: "group-started" in event_codes(c, "node2"), 90)
        c.wait_served(by="node2")
        assert event_codes(c, "node2").count("fenced") == int(exclusive)


@pytest.mark.slow
def test_owner_that_stops_while_the_witness_is_off_is_replaced_without_fencing() -> None:
    nodes = ("node1", "node2", "node3")
    with Cluster(nodes=nodes) as c:
        start_with_fencing(c, nodes, yaml=VM_YAML + "witness: [node3]\n")
        c.power_off("node3")
        until(lambda: any(node["contact"] == "lost" for node in c.status("node2")["nodes"]))
        stop_hbcored(c, "node1")
        c.power_on("node3")
        until(lambda: "group-started" in event_codes(c, "node2"), 90)
        c.wait_served(by="node2")
        assert "fencing" not in event_codes(c, "node2")


@pytest.mark.system
def test_simulation_predicts_the_failover_that_manual_fencing_causes() -> None:
    nodes = ("node1", "node2", "node3")
    with Cluster(nodes=nodes) as c:
        start_with_fencing(c, nodes)
        forecast = c.hbctl("node2", "simulate", "node-loss", "node1")
        assert (
            forecast.code == 0 and "node1 -> node2" in forecast.out and "quorum is kept: 2 of 3 votes" in forecast.out
        )
        refused = c.hbctl("node2", "node", "fence", "node3", "--yes")
        assert refused.code == 1 and "node3 has no fence device" in refused.err
        with assert_no_split_brain(c):
            result = c.hbctl("node2", "node", "fence", "node1", "--yes", "--wait")
            assert result.code == 0 and "done in" in result.out
            c.wait_served(by="node2")


@pytest.mark.system
def test_failed_fencing_raises_an_alarm_and_waits_for_confirm_off() -> None:
    with Cluster(nodes=("node1", "node2")) as c:
        start_with_fencing(c, ("node1", "node2"), port="nobody")
        c.cut_link("node1")
        until(lambda: "alarm-fence-failed" in alarms(c, "node2"))
        assert c.status("node2")["fence_devices"][0]["error"]
        c.power_off("node1")
        until(lambda: c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 0)
        c.wait_served(by="node2")


@pytest.mark.slow
def test_fence_test_updates_the_alarm_about_a_wrong_machine() -> None:
    nodes = ("node1", "node2", "node3")
    with Cluster(nodes=nodes) as c:
        start_with_fencing(c, nodes, port="node3")
        until(lambda: c.hbctl("node2", "fence", "test").code == 0, 60)
        until(lambda: has_passed_check(c.status("node2")["fence_devices"][0]), 30)
        c.power_off("node3")
        assert c.hbctl("node2", "fence", "test").code == 1
        until(lambda: "alarm-fence-ineffective" in alarms(c, "node2"), 30)


# -- a database on a shared disk ---------------------------------------------------------------------------------------

FENCING_YAML = "fencing:\n" + "".join(
    f"  {HOST[node]}: {{agent: fence_lab, port: {node}, action: off}}\n" for node in HOST
)
FAULTS: dict[str, Callable[[Cluster], object]] = {
    "no power": lambda c: c.power_off("node1"),
    "frozen": lambda c: c.freeze("node1", whole_node=True),
    "cut off": lambda c: c.cut_link("node1"),
}


@pytest.mark.needs(*NEEDED_PROGRAMS)
@pytest.mark.timeout(900)
@pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount")
@pytest.mark.slow
def test_fenced_database_loses_no_rows_and_its_disk_is_never_mounted_twice(tmp_path: Path) -> None:
    """`running_site` monitors the mounts throughout the test."""
    with (
        running_site("c", tmp_path, f"      mysql: {FAST_MONITOR}\n{FENCING_YAML}") as (c, _),
        RowWriter(c, "database", tmp_path) as writer,
    ):
        for node in HOST:
            assert c.run(node, *INSTALL_AGENT).code == 0
        for name, inject in FAULTS.items():
            started_at = time.monotonic()
            inject(c)
            until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
            elapsed = time.monotonic() - started_at
            c.heal()
            c.power_on("node1")
            c.hbctl("node2", "group", "cleanup", "192.168.100.100", "--no-wait")  # resets failback damping
            until(lambda: site_owner(c) == "node1", DATABASE_TIMEOUT_S)
            print(f"{name}: on node2 after {elapsed:.1f} s")
            time.sleep(1)
        assert event_codes(c, "node2").count("fenced") == len(FAULTS)
        writer.finish()
        rows = read_rows(c)
    assert_no_rows_lost(writer, rows)
