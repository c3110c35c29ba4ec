"""Measure planned moves of the tutorial's group, for the cluster tests and the soak test.

Outages are measured by the lab's client. The service's script is timed on the node by a wrapper, whose only effect is
to add about 3 ms.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

from msgspec import Struct

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, until
from tests.support.paths import ROOT

TEMPLATE = ROOT / "hbcore/lab/ha.d"

# Installed as `httpd`. Calls the real script and logs when each operation began and ended.
TIMING_WRAPPER = """#!/bin/bash
# httpd, with a clock: "word began ended" (unix seconds) to /var/log/httpd.times
began=$EPOCHREALTIME
/etc/ha.d/resource.d/httpd.real "$@"
code=$?
echo "$1 $began $EPOCHREALTIME" >>/var/log/httpd.times
exit $code
"""


class SwitchoverResult(Struct, frozen=True):
    """The timings of one planned move, in milliseconds. Outages include any stalls of the client itself.

    Attributes:
        command: The hbctl arguments.
        to: The destination node.
        outage_ms: The outage of the address.
        page_ms: The outage of the web page.
        stop_ms: The run time of the service's stop operation.
        start_ms: The run time of its start operation.
        settled_ms: The time until `hbctl --wait` returned.
    """

    command: str
    to: str
    outage_ms: float
    page_ms: float
    stop_ms: float
    start_ms: float
    settled_ms: float


def write_timed_config(directory: Path) -> Path:
    """Copy the lab's configuration to `directory`/ha.d, wrap httpd in `TIMING_WRAPPER`, and return the path."""
    config = directory / "ha.d"
    shutil.copytree(TEMPLATE, config)
    script = config / "resource.d/httpd"
    script.rename(script.with_name("httpd.real"))
    script.write_text(TIMING_WRAPPER)
    return config


def switchover_commands() -> Iterator[tuple[tuple[str, ...], str, str]]:
    """Yield (hbctl arguments, node to run them on, resulting owner) endlessly. The first owner must be node1."""
    while True:
        yield ("takeover",), "node2", "node2"
        yield ("takeover",), "node1", "node1"
        yield ("standby",), "node1", "node2"
        yield ("online",), "node1", "node1"
        yield ("standby", HOST["node1"]), "node2", "node2"
        yield ("online", HOST["node1"]), "node2", "node1"
        yield ("group", "move", "192.168.100.100", HOST["node2"]), "node1", "node2"
        yield ("group", "unpin", "192.168.100.100"), "node1", "node1"


def switch_over(c: Cluster, args: tuple[str, ...], run_on: str, to: str) -> SwitchoverResult:
    """Run `hbctl ARGS --wait` on `run_on`, and measure the move until the service is stable on `to`."""
    before = {node: len(read_script_calls(c, node)) for node in HOST}
    started = c.call_lab("heal")["at"]  # nothing is cut; this only sets the lab's mark
    result = c.hbctl(run_on, *args, "--wait", timeout=60)
    assert result.code == 0, (args, result)
    settled_s = c.call_lab("heal")["at"] - started
    c.wait_served(by=to, timeout=30, steady=0.4)
    report = c.report(started)
    assert not report["two_owners"], report["conflicts"]
    assert [owner["node"] for owner in report["owners"]][-1] == to, (args, report)
    source = next(node for node in HOST if node != to)
    stop_ms = until(lambda: last_duration_ms(read_script_calls(c, source)[before[source] :], "stop"))
    start_ms = until(lambda: last_duration_ms(read_script_calls(c, to)[before[to] :], "start"))
    return SwitchoverResult(
        " ".join(args),
        to,
        report["echo"]["ms"],
        report["page"]["ms"],
        round(stop_ms, 1),
        round(start_ms, 1),
        round(settled_s * 1000, 1),
    )


def read_script_calls(c: Cluster, node: str) -> list[tuple[str, float, float]]:
    """Return (operation, start, end) for each call of the timed script on the node, in Unix seconds."""
    path = c.directory(node, "log") / "httpd.times"
    lines = path.read_text().splitlines() if path.exists() else []
    return [(operation, float(start), float(end)) for operation, start, end in map(str.split, lines)]


def last_duration_ms(calls: list[tuple[str, float, float]], operation: str) -> float:
    """Return the duration of the latest call with this operation, or 0 if there is none."""
    durations = [(end - start) * 1000 for name, start, end in calls if name == operation]
    return durations[-1] if durations else 0.0
