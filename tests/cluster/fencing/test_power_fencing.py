"""A machine that fell silent is switched off before its database starts elsewhere: real daemons, a real power
switch."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, alarms, assert_no_split_brain, event_codes, until, write_file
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
  192.168.100.100: {{weight: heavy}}
fencing:
  node1: {{agent: fence_lab, port: {port}, action: off}}
  node2: {{agent: fence_lab}}
"""
AGENT = (sys.executable, "-c", "from hbcore.lab.pacemaker import install_fence_agent; install_fence_agent()")


def begun(c: Cluster, nodes: Sequence[str], port: str = "node1") -> None:
    """The agent is installed, and everybody runs by the files that name it."""
    for node in nodes:
        write_file(c.directory(node, "config") / "ha.cf", HA_CF.format(nodes=" ".join(nodes)))
        write_file(c.directory(node, "config") / "haresources", WEB)
        write_file(c.directory(node, "config") / "hbcore.yaml", YAML.format(port=port))
    c.start()
    for node in nodes:
        assert c.run(node, *AGENT).code == 0
    c.wait_served(by="node1")
    until(lambda: all(acquainted(c, node) for node in nodes))


def acquainted(c: Cluster, node: str) -> bool:
    """It hears every other node, is heard, and knows who runs the group."""
    status = c.status(node)
    (group,) = status["groups"]
    return {n["heard"] for n in status["nodes"]} <= {"self", "two-way"} and group["state"] == "started"


@pytest.fixture(params=[2, 3])
def c(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    with Cluster(nodes=tuple(f"node{number}" for number in range(1, request.param + 1))) as cluster:
        yield cluster


def test_a_frozen_owner_is_switched_off_and_its_database_starts_elsewhere(c: Cluster) -> None:
    nodes = list(c.ready["nodes"])
    begun(c, nodes)
    with assert_no_split_brain(c):
        frozen = c.freeze("node1")["at"]
        c.wait_served(by="node2")
        print(c.outage_ms(since=frozen), event_codes(c, "node2"))
        assert "fenced" in event_codes(c, "node2")
        assert not c.report(frozen)["two_owners"]


@pytest.mark.system
def test_owner_that_drops_all_input_is_fenced(c: Cluster) -> None:
    begun(c, list(c.ready["nodes"]))
    firewall = "add table inet oops; add chain inet oops input { type filter hook input priority 0; policy drop; }"
    with assert_no_split_brain(c):
        assert c.run("node1", "nft", firewall).code == 0
        c.wait_served(by="node2")
        assert event_codes(c, "node2").count("fencing-deaf") == event_codes(c, "node2").count("fenced") == 1


@pytest.mark.system
def test_a_person_asks_what_would_follow_and_then_has_a_machine_switched_off() -> None:
    nodes = ("node1", "node2", "node3")
    with Cluster(nodes=nodes) as c:
        begun(c, nodes)
        told = c.hbctl("node2", "whatif", "node1")
        assert told.code == 0 and "node1 -> node2" in told.out and "2 of 3 votes are left" in told.out
        refused = c.hbctl("node2", "fence", "node3", "--yes")
        assert refused.code == 1 and "no device switches node3 off" in refused.err
        with assert_no_split_brain(c):
            done = c.hbctl("node2", "fence", "node1", "--yes", "--wait")
            assert done.code == 0 and "done in" in done.out
            c.wait_served(by="node2")


@pytest.mark.system
def test_one_that_cannot_be_switched_off_waits_for_a_person() -> None:
    with Cluster(nodes=("node1", "node2")) as c:
        begun(c, ("node1", "node2"), port="nobody")
        c.cut_link("node1")
        until(lambda: "alarm-fence-failed" in alarms(c, "node2"))
        assert c.status("node2")["power"][0]["error"]
        c.power_off("node1")
        until(lambda: c.hbctl("node2", "fence", "node1", "--confirm-off", "--yes").code == 0)
        c.wait_served(by="node2")


# -- a database on a shared disk ---------------------------------------------------------------------------------------

SWITCHES = "fencing:\n" + "".join(f"  {HOST[node]}: {{agent: fence_lab, port: {node}, action: off}}\n" for node in HOST)
FAULTS: dict[str, Callable[[Cluster], object]] = {
    "no power": lambda c: c.power_off("node1"),
    "frozen": lambda c: c.freeze("node1", whole=True),
    "cut off": lambda c: c.cut_link("node1"),
}


@pytest.mark.needs(*NEEDED_PROGRAMS)
@pytest.mark.timeout(900)
@pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount")
@pytest.mark.slow
@pytest.mark.parametrize("rounds", [4])
def test_a_database_on_a_shared_disk_loses_no_row_and_is_never_mounted_twice(rounds: int, tmp_path: Path) -> None:
    """`site` looks at the mounts all the while."""
    with (
        running_site("c", tmp_path, f"      mysql: {FAST_MONITOR}\n{SWITCHES}") as (c, _),
        RowWriter(c, "database", tmp_path) as writer,
    ):
        for node in HOST:
            assert c.run(node, *AGENT).code == 0
        for number in range(rounds):
            for name, strike in FAULTS.items():
                begun = time.monotonic()
                strike(c)
                until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
                took = time.monotonic() - begun
                c.heal()
                c.power_on("node1")
                c.hbctl("node2", "group", "clear", "192.168.100.100", "--no-wait")  # resets failback damping
                until(lambda: site_owner(c) == "node1", DATABASE_TIMEOUT_S)
                print(f"{number} {name}: on node2 after {took:.1f} s")
                time.sleep(1)
        assert event_codes(c, "node2").count("fenced") == rounds * len(FAULTS)
        writer.finish()
        found = read_rows(c)
    assert_no_rows_lost(writer, found)
