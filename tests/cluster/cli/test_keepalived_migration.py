"""A running keepalived pair is migrated and rolled back under client traffic, as docs/guide/keepalived.md describes.

The configuration and the commands are read from that page. The lab has no systemd, so `systemctl` is emulated.
The lab calls the hosts lb1 and lb2 "node1" and "node2".
"""

from __future__ import annotations

import json
import re
import shlex
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import assert_no_split_brain, group_status, start_hbcored, until
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.exclusive, pytest.mark.needs("keepalived")]

GUIDE = (ROOT / "docs/guide/keepalived.md").read_text()
KEEPALIVED = "keepalived --dont-fork --log-console --vrrp --use-file /var/log/keepalived.conf --pid /run/keepalived.pid"
MAX_OUTAGE_MS = 1000
SETTLE_S = 3.0  # after each step, so that a delayed effect is attributed to it


def read_block(heading: str, language: str) -> str:
    """Return the first code block in this language below a heading of the guide."""
    return GUIDE.split(f"## {heading}\n")[1].split(f"```{language}\n")[1].split("```")[0]


def read_steps(heading: str) -> list[tuple[str, list[str]]]:
    """Return the node and the command of each line `COMMAND  # on NODE` below a heading."""
    lines = [re.fullmatch(r"(.+?) +# on lb([12])\b.*", line) for line in read_block(heading, "sh").splitlines()]
    assert lines and all(lines)
    return [(f"node{line[2]}", shlex.split(line[1])) for line in lines if line]


def run_step(c: Cluster, node: str, argv: list[str]) -> None:
    """Run one command of the guide, and wait for what the guide says to wait for."""
    log = c.directory(node, "log")
    match argv:
        case ["systemctl", "enable", "--now", "keepalived"]:
            assert c.run(node, "sh", "-c", f"setsid {KEEPALIVED} </dev/null >/var/log/keepalived 2>&1 &").code == 0
            state = "MASTER" if node == "node1" else "BACKUP"
            until(lambda: f"Entering {state} STATE" in (log / "keepalived").read_text())
        case ["systemctl", "disable", "--now", "keepalived"]:
            assert c.run(node, "sh", "-c", "kill $(cat /run/keepalived.pid)").code == 0
            until(lambda: "Stopped Keepalived" in (log / "keepalived").read_text())
        case ["systemctl", "enable", "--now", "hbcored"]:
            start_hbcored(c, node)
            until(lambda: c.status(node) and (node == "node2" or is_running_on_node1(c)), 60)
        case ["systemctl", "disable", "--now", "hbcored"]:
            c.kill(node, "pulse", "TERM")
            until((log / "exit").exists, 60)
        case _:
            pytest.fail(f"the guide has a command that this test does not know: {argv}")


def is_running_on_node1(c: Cluster) -> bool:
    group = group_status(c, "node1")
    return bool(group["state"] == "started" and group["node"] == "lb1")


def run_procedure(c: Cluster, heading: str) -> float:
    """Run the steps below a heading, and return their total outage in milliseconds."""
    gaps_ms = []
    with assert_no_split_brain(c):
        for node, argv in read_steps(heading):
            started = time.monotonic()
            run_step(c, node, argv)
            report = c.watch(SETTLE_S, since=started)
            assert {owner["node"] for owner in report["owners"]} == {"node1"}, report
            # The share of lost requests covers a step with several gaps.
            lost_ms = 1000 * (report["until"] - started) * report["lost"] / report["sent"]
            gaps_ms.append(max(report["echo"]["ms"], lost_ms) if report["lost"] > 0 else 0)
            print(f"{node}: {shlex.join(argv)}: gap {gaps_ms[-1]:.0f} ms, {report['lost']} of {report['sent']} lost")
    return float(sum(gaps_ms))


def find_keepalived_findings(c: Cluster) -> set[str]:
    findings = json.loads(c.hbctl("node1", "doctor", "--json").out)
    return {finding["code"] for finding in findings if "keepalived" in finding["code"]}


@pytest.fixture
def c(tmp_path: Path) -> Iterator[Cluster]:
    """Two nodes that run keepalived with the guide's configuration, and a slow stand-in for its check."""
    config = read_block("Import the configuration", "text").replace("/usr/bin/killall -0 haproxy", "/bin/sleep 1.2")
    with Cluster(command=(), config=tmp_path, nodes=("lb1", "lb2")) as cluster:
        cluster.start()
        for node, priority in (("node1", 101), ("node2", 100)):
            text = config.replace("priority 101", f"priority {priority}")
            (cluster.directory(node, "log") / "keepalived.conf").write_text(text)
            (cluster.directory("node1", "log") / f"{node}.conf").write_text(text)
            run_step(cluster, node, ["systemctl", "enable", "--now", "keepalived"])
        cluster.wait_served(by="node1", page=False)
        yield cluster


def import_and_install(c: Cluster) -> None:
    """Import both files on node1, copy the result to node2, and check it on both nodes."""
    sources = ("lb1=/var/log/keepalived.conf", "lb2=/var/log/node2.conf")
    result = c.hbctl("node1", "config", "import", "keepalived", *sources, "--output", "/etc/ha.d")
    assert result.code == 0, result
    for path in c.directory("node1", "config").iterdir():
        if path.is_file():
            copy = c.directory("node2", "config") / path.name
            copy.write_bytes(path.read_bytes())
            copy.chmod(path.stat().st_mode)
    for node in ("node1", "node2"):
        assert (result := c.hbctl(node, "config", "check")).code == 0, result


def test_live_migration_and_rollback_have_one_owner_and_a_short_outage(c: Cluster) -> None:
    import_and_install(c)
    assert find_keepalived_findings(c) == {"keepalived-master"}

    migration_ms = run_procedure(c, "Switch over")
    assert is_running_on_node1(c) and not c.status("node1")["alarms"]
    rollback_ms = run_procedure(c, "Roll back")
    assert migration_ms < MAX_OUTAGE_MS and rollback_ms < MAX_OUTAGE_MS


ROUTES_CONFIG = """vrrp_instance web {
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    virtual_ipaddress {
        192.168.100.100/24 brd 192.168.100.100
    }
    virtual_routes {
        default via 192.168.100.254 dev eth0 src 192.168.100.100 metric 50
        10.1.0.0/16 via 192.168.100.254 dev eth0
        10.1.0.0/16 via 192.168.100.254 dev eth0 table 7
        10.2.0.0/16 dev eth0 scope link metric 9
        fd00:1::/64 dev eth0 metric 60
    }
}
"""
HOST_ROUTES = ("default", "10.1.0.0/16")  # like the virtual routes, except for their metric


def list_routes(c: Cluster, node: str) -> set[str]:
    return {
        line for line in c.run(node, "ip", "route", "show", "table", "all").out.splitlines() if "kernel" not in line
    }


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")
def test_imported_routes_equal_keepaliveds_and_spare_those_of_the_host(tmp_path: Path) -> None:
    with Cluster(command=(), config=tmp_path, nodes=("lb1", "lb2")) as c:
        c.start()
        for name, priority in (("keepalived.conf", "101"), ("node2.conf", "100")):
            (c.directory("node1", "log") / name).write_text(ROUTES_CONFIG.replace("PRIORITY", priority))
        for node in ("node1", "node2"):
            c.run(node, "ip", "route", "del", "default")
            for destination in HOST_ROUTES:
                assert (
                    c.run(node, "ip", "route", "add", destination, "via", "192.168.100.254", "metric", "99").code == 0
                )
        standby = list_routes(c, "node1")
        run_step(c, "node1", ["systemctl", "enable", "--now", "keepalived"])
        until(lambda: len(list_routes(c, "node1") - standby) == 5)
        active = list_routes(c, "node1")
        run_step(c, "node1", ["systemctl", "disable", "--now", "keepalived"])
        assert list_routes(c, "node1") == standby

        import_and_install(c)
        for node in ("node2", "node1"):
            run_step(c, node, ["systemctl", "enable", "--now", "hbcored"])
        assert list_routes(c, "node1") == active
        assert list_routes(c, "node2") == standby
        run_step(c, "node1", ["systemctl", "disable", "--now", "hbcored"])
        until(lambda: list_routes(c, "node2") == active, 60)
        assert list_routes(c, "node1") == standby
