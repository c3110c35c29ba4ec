"""Planned moves of the tutorial's group and what each costs: for the tests, and for the long run of them.

Owns the orders an operator gives and the clock on the service's script. Invariant: an outage is what the client saw;
the script's times are taken in the node, around the script, and change nothing but its 3 ms. Must not know the engine.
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

# Stands before the service's script as `httpd`, and writes when each start and stop began and ended.
TIMING_WRAPPER = """#!/bin/bash
# httpd, with a clock: "word began ended" (unix seconds) to /var/log/httpd.times
began=$EPOCHREALTIME
/etc/ha.d/resource.d/httpd.real "$@"
code=$?
echo "$1 $began $EPOCHREALTIME" >>/var/log/httpd.times
exit $code
"""


class SwitchoverResult(Struct, frozen=True):
    """One planned move; all in ms. Outages count whatever the client itself paused. `stop` and `start`: what the
    service's own script took."""

    order: str
    to: str
    outage: float
    page: float
    stop: float
    start: float
    settled: float


def write_timed_config(directory: Path) -> Path:
    """A configuration as the lab's, whose script is clocked."""
    config = directory / "ha.d"
    shutil.copytree(TEMPLATE, config)
    script = config / "resource.d/httpd"
    script.rename(script.with_name("httpd.real"))
    script.write_text(TIMING_WRAPPER)
    return config


def switchover_commands() -> Iterator[tuple[tuple[str, ...], str, str]]:
    """(words for hbctl, on which node it is typed, where the service is afterwards), for ever, from node1 on."""
    while True:
        yield ("takeover",), "node2", "node2"
        yield ("takeover",), "node1", "node1"
        yield ("standby",), "node1", "node2"
        yield ("online",), "node1", "node1"
        yield ("standby", HOST["node1"]), "node2", "node2"
        yield ("online", HOST["node1"]), "node2", "node1"
        yield ("group", "move", "192.168.100.100", HOST["node2"]), "node1", "node2"
        yield ("group", "clear", "192.168.100.100"), "node1", "node1"


def switch_over(c: Cluster, args: tuple[str, ...], run_on: str, to: str) -> SwitchoverResult:
    """Gives one order with --wait, and measures until the service is steady where it was sent."""
    before = {node: len(read_script_calls(c, node)) for node in HOST}
    started = c.call_lab("heal")["at"]  # nothing is cut: the mark only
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
        " ".join(args), to, report["echo"]["ms"], report["page"]["ms"], round(stop_ms, 1), round(start_ms, 1),
        round(settled_s * 1000, 1),
    )  # fmt: skip


def read_script_calls(c: Cluster, node: str) -> list[tuple[str, float, float]]:
    """(word, began, ended) of all calls of the clocked script on this node."""
    path = c.directory(node, "log") / "httpd.times"
    lines = path.read_text().splitlines() if path.exists() else []
    return [(operation, float(start), float(end)) for operation, start, end in map(str.split, lines)]


def last_duration_ms(calls: list[tuple[str, float, float]], operation: str) -> float:
    """ms of the last such call, 0 where there is none (yet)."""
    durations = [(end - start) * 1000 for name, start, end in calls if name == operation]
    return durations[-1] if durations else 0.0
