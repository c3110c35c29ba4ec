"""Run HAProxy on both lab nodes, with a virtual IP that follows its health, and put it through a series of faults.

HAProxy serves the page that the lab's client fetches, so an outage is a gap between pages. The series is the same for
hbcored and keepalived, and includes no operator command.
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from msgspec import Struct

from tests.support.cluster.harness import TUTORIAL, VIP, Cluster
from tests.support.cluster.queries import HBCORED, HOST
from tests.support.cluster.tutorial_setups import copy_with_strong_key

HEALTH_URL = "http://127.0.0.1:8404/health"
HANGING_URL = "http://127.0.0.1:8404/hang"
CHECK_LOG = "haproxy-checks"  # in /var/log; grows with each request for HEALTH_URL
HAPROXY_CFG = """global
    nbthread 1
    maxconn 200
    log stdout format raw daemon
defaults
    mode http
    timeout client 10s
    timeout tarpit 3s
frontend health
    bind 127.0.0.1:8404
    log global
    log-format %HU
    http-request tarpit if { path /hang }
    http-request return status 200
frontend web
    bind :80
    http-request return status 200 content-type text/html string "<h1>${NODE}</h1>"
"""
START_HAPROXY = (
    f"NODE=$(uname -n) setsid -f haproxy -db -f /etc/ha.d/haproxy.cfg </dev/null >>/var/log/{CHECK_LOG} 2>&1"
)
BOOT_SCRIPT = f'[ -e /etc/ha.d/haproxy.broken ] || {START_HAPROXY}; exec "$@"'


class StepResult(Struct, frozen=True):
    """The client's view of one step.

    Attributes:
        name: What happened.
        moves: The page is expected to come from another node afterwards.
        recovered: The expected node serves the page again.
        report: The client's report of the step; see `Cluster.report`.
    """

    name: str
    moves: bool
    recovered: bool
    report: dict[str, Any]

    @property
    def outage_s(self) -> float:
        return float(self.report["page"]["ms"]) / 1000


@contextmanager
def haproxy_cluster(directory: Path, files: dict[str, str], command: Sequence[str] = HBCORED) -> Iterator[Cluster]:
    """Yield two powered-off nodes that start HAProxy and `command` at boot. `files` are added to /etc/ha.d."""
    config = copy_with_strong_key(directory, TUTORIAL)
    for name, text in {"haresources": f"{HOST['node1']} {VIP}/24/eth0\n", "haproxy.cfg": HAPROXY_CFG, **files}.items():
        (config / name).write_text(text)
        if text.startswith("#!"):
            (config / name).chmod(0o755)
    with Cluster(command=("sh", "-c", BOOT_SCRIPT, "boot", *command), config=config) as cluster:
        yield cluster


def _find_haproxy_pids(c: Cluster) -> dict[str, int]:
    """Return the host PID of HAProxy on each node that runs it."""
    pids = {}
    for node, state in c.call_lab("state")["nodes"].items():
        for pid in c.pids(node, "all") if state["power"] == "on" else ():
            with suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text() == "haproxy\n":
                    pids[node] = pid
    return pids


def run_fault_series(
    c: Cluster, settle_s: float, timeout_s: float, before_fault: Callable[[], object] = lambda: None
) -> Iterator[StepResult]:
    """Start the cluster, and yield the result of each step before the next begins.

    Args:
        c: A cluster from `haproxy_cluster`.
        settle_s: How long a check needs to change its state. A step in which nothing should move lasts this long.
        timeout_s: How long to wait for the expected node to serve the page.
        before_fault: Called immediately before HAProxy fails on node1.
    """
    pids: dict[str, int] = {}

    def send(node: str, signum: signal.Signals) -> None:
        os.kill(pids[node], signum)  # not with `c.run`, whose delay would shift the fault within the check interval

    def start(node: str) -> None:
        assert c.run(node, "sh", "-c", START_HAPROXY).code == 0

    def boot_without_haproxy() -> None:
        (c.directory("node1", "config") / "haproxy.broken").touch()
        c.power_on("node1")
        time.sleep(settle_s)

    steps: list[tuple[str, Callable[[], object], str]] = [
        ("killed on node1", lambda: send("node1", signal.SIGKILL), "node2"),
        ("restarted on node1", lambda: start("node1"), "node1"),
        ("killed on node2", lambda: send("node2", signal.SIGKILL), "node1"),
        ("healthy on both", lambda: start("node2"), "node1"),
        ("frozen on node1", lambda: send("node1", signal.SIGSTOP), "node2"),
        ("thawed on node1", lambda: send("node1", signal.SIGCONT), "node1"),
        ("node1 loses power", lambda: c.power_off("node1"), "node2"),
        ("node1 boots without HAProxy", boot_without_haproxy, "node2"),
    ]
    c.start()
    c.wait_served(by="node1", timeout=40, steady=settle_s)
    serving = "node1"
    for name, action, expected in steps:
        moves, pids = expected != serving, _find_haproxy_pids(c)
        if moves and serving == "node1":
            before_fault()
        started = time.monotonic()
        action()
        if not moves:
            time.sleep(settle_s)
        result = c.call_lab("wait_served", wait_s=timeout_s + 5, by=expected, timeout=timeout_s, steady=1.0, page=True)
        yield StepResult(name, moves, result["served"], c.report(started))
        serving = expected
