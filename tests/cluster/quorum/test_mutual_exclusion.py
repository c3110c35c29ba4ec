"""Three real daemons never run an exclusive service twice, judged by a ledger that the service writes on all nodes."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HBCORED, alarms, group_status, until, write_file

NODES = ("node1", "node2", "node3")
HA_CF = "logfile /var/log/ha-log\nmcast eth0 225.100.0.1 694 1 0\nnode node1 node2 node3\nping 192.168.100.254\n"
TIMING = "keepalive 200ms\ndeadtime 1500ms\ninitdead 60\n"
SERVICE = """#!/bin/sh
name=${0##*/}
case $1 in
start) [ -e /run/$name ] || { touch /run/$name; echo "$name start $(hostname)" >>/var/log/ledger; } ;;
stop) [ ! -e /run/$name ] || { sleep 1; rm /run/$name; echo "$name stop $(hostname)" >>/var/log/ledger; } ;;
status) [ -e /run/$name ] && echo running || { echo stopped; exit 3; } ;;
esac
"""
BOOT = ("sh", "-c", '[ ! -e /var/log/at-boot ] || . /var/log/at-boot; exec "$@"', "boot", *HBCORED)


@pytest.fixture
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES, command=BOOT) as cluster:
        ledger_file(cluster).touch()
        for node in NODES:
            folder = cluster.directory(node, "config")
            write_file(folder / "ha.cf", HA_CF + TIMING)
            write_file(folder / "haresources", f"node1 {GROUP}/24/eth0 db proxy\n")
            write_file(folder / "authkeys", f"auth 1\n1 sha256 {'5d9a8133' * 2}{'0e52d4c7b1a98e00d1f2a32b'}\n")
            for name in ("db", "db2", "proxy"):
                write_file(folder / "resource.d" / name, SERVICE, 0o755)
            if node != "node1":
                os.link(ledger_file(cluster), cluster.directory(node, "log") / "ledger")
        yield cluster


def ledger_file(c: Cluster) -> Path:
    return c.directory("node1", "log") / "ledger"


def ledger(c: Cluster, service: str = "db") -> list[str]:
    """Return the starts and completed stops of a service in order, such as "start node1"."""
    records = (line.split(maxsplit=1) for line in ledger_file(c).read_text().splitlines())
    return [record for name, record in records if name == service]


def start_at_boot(c: Cluster, node: str, service: str) -> None:
    write_file(c.directory(node, "log") / "at-boot", f"/etc/ha.d/resource.d/{service} start\n")


def wait_started(c: Cluster, node: str) -> None:
    until(lambda: (group_status(c, node)["node"], group_status(c, node)["state"]) == (node, "started"), 60)


def test_witness_votes_without_group_scripts_and_leaves_local_services_running(c: Cluster) -> None:
    for node in NODES:
        write_file(c.directory(node, "config") / "hbcore.yaml", "schema: 1\nwitness: [node3]\n")
    (c.directory("node3", "config") / "resource.d/db").unlink()
    start_at_boot(c, "node3", "proxy")
    c.start()
    wait_started(c, "node1")
    until(lambda: c.status("node2")["quorum"]["votes"] == 3)
    c.power_off("node1")
    until(lambda: "alarm-lost-node-quorum" in alarms(c, "node2"))
    assert c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 0
    wait_started(c, "node2")
    proxy = ledger(c, "proxy")  # if node1 booted last, node2 has run the group before it
    assert [record for record in proxy if record.endswith("node3")] == ["start node3"]
    assert proxy[-2:] == ["start node1", "start node2"]


@pytest.mark.slow
def test_server_that_boots_without_an_agent_does_not_block_the_other_nodes(c: Cluster) -> None:
    c.start()
    wait_started(c, "node1")
    c.power_off("node3")
    until(lambda: c.status("node2")["quorum"]["votes"] == 2)  # or its old vote would pass for its return
    (c.directory("node3", "config") / "resource.d/db").unlink()
    c.power_on("node3")
    until(lambda: c.status("node2")["quorum"]["votes"] == 3)
    until(lambda: all(node["state"] == "online" for node in c.status("node2")["nodes"]))  # node3 has probed
    until(lambda: "alarm-group-state-unknown" not in alarms(c, "node2"))
    assert c.hbctl("node2", "group", "move", GROUP, "node2", "--yes").code == 0
    wait_started(c, "node2")
    assert "why-script-missing-here" in alarms(c, "node3")


@pytest.mark.slow
def test_database_found_at_boot_stops_before_moving_and_a_later_edit_applies(c: Cluster) -> None:
    start_at_boot(c, "node2", "db")
    c.start()
    wait_started(c, "node1")
    assert ledger(c) == ["start node2", "stop node2", "start node1"]

    for command in (("edit", GROUP, "--set", "db", "db2"), ("stop", GROUP, "--wait"), ("start", GROUP)):
        result = c.hbctl("node1", "group", *command, "--yes")
        assert result.code == 0, result
    until(lambda: ledger(c, "db2"), 60)
    assert ledger(c)[3:] == ["stop node1"]
