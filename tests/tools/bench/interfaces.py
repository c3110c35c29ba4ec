"""Time hbctl and the TUI on both backends, locally and over SSH, and Pacemaker's own tools beside them.

A sample's key is that of a cell on the page: its column and its row (`format_key`). Values are milliseconds.
"""

from __future__ import annotations

import compileall
import contextlib
import os
import re
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from msgspec import Struct

from tests.support.cluster import pacemaker
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import until
from tests.support.paths import ROOT
from tests.tools.bench import large_cluster
from tests.tools.bench.config_change import run_demo
from tests.tools.bench.console import SERVER, Console, open_remote_console
from tests.tools.bench.pair import find_probe_pids, require_program
from tests.tools.bench.scenarios import Sample
from tests.tools.bench.setups import DEFAULT_PACEMAKER, HBTUI, Setup

RUNS = 3
NOTICE_S = 1.5  # for a daemon to notice an edited file
SMALL, SMALL_SSH, LARGE, LARGE_SSH = "3 nodes", "3 nodes, SSH", "9 nodes", "9 nodes, SSH"
BACKEND, BACKEND_SSH, PEER = "Pacemaker", "Pacemaker, SSH", "Its own tools"
COLUMNS = ((SMALL, SMALL_SSH), (LARGE, LARGE_SSH), (BACKEND, BACKEND_SSH), (PEER,))  # each pair shares a cell
PYTHON = "python -c pass"
HBCORED_QUERIES = ("status", "health", "events", "metrics", "report --since 30d", "doctor", "config check")
PACEMAKER_QUERIES = HBCORED_QUERIES[:4]  # without the service, there is no history


class TuiStep(Struct, frozen=True):
    """A key in the overview, the text that shows that its result is complete, and the keys to press before it."""

    row: str
    key: str
    pattern: str
    before: str = ""


PREVIEW = TuiStep("TUI: preview", "s", "y Apply")
WIZARD = TuiStep("TUI: wizard", "a", "New group")
DOCTOR = TuiStep("TUI: doctor", "E", "examined at")
REPORT = TuiStep("TUI: report", "%", r"\d outage|[Nn]o outage")
ROLL = TuiStep("TUI: roll", "U", "and back")
LOGS = TuiStep("TUI: logs", "l", "cluster +start", before="\t")


class Subject(Struct, frozen=True):
    """What the measurements use in a cluster. `free_address` has a field for a number below 10."""

    group: str
    address: str
    free_address: str
    queries: tuple[str, ...] = HBCORED_QUERIES
    tui_steps: tuple[TuiStep, ...] = (PREVIEW, WIZARD, DOCTOR, REPORT, ROLL, LOGS)


def format_key(column: str, row: str) -> str:
    return f"{column}: {row}"


def _measure_queries(console: Console, subject: Subject) -> Iterator[tuple[str, float]]:
    for query in subject.queries:
        console.time_hbctl(query, may_warn=True)  # fills the caches, and has the history archived
    for _ in range(RUNS):
        if not console.remote:
            yield PYTHON, console.time_command(PYTHON)
            yield "--help", console.time_hbctl("--help")
        for query in subject.queries:
            yield query, console.time_hbctl(query, may_warn=query in ("health", "doctor"))


def _measure_tui(console: Console, subject: Subject) -> Iterator[tuple[str, float]]:
    """Each step has a new TUI. A busy one would read the Escape that ends a step together with the next key."""
    for step in subject.tui_steps * RUNS:
        with console.open_tui() as tui:
            yield "TUI: first screen", tui.time_first_screen(re.escape(subject.address))
            tui.press(step.before)
            yield step.row, tui.time_key(step.key, step.pattern)


def _measure_changes(console: Console, subject: Subject) -> Iterator[tuple[str, float]]:
    for run in range(RUNS):
        yield "group move", console.time_hbctl(f"group move {subject.group} node2")
        console.time_hbctl(f"group move {subject.group} node1")
        console.time_hbctl(f"group unpin {subject.group}")
        yield "standby", console.time_hbctl("standby node1")
        console.time_hbctl("online node1")
        _end_fork_servers(console.cluster)
        address = subject.free_address.format(run + RUNS * bool(console.remote))
        yield "group add", console.time_hbctl(f"group add {address} --yes")


def _measure_file_changes(console: Console) -> Iterator[tuple[str, float]]:
    for run in range(RUNS):
        _end_fork_servers(console.cluster)
        value = ("off", "on")[(run + RUNS * bool(console.remote)) % 2]
        yield "config set", console.time_hbctl(f"config set auto_failback {value} --yes")
        console.cluster.run(SERVER, "sh", "-c", "echo '# edited' >>/etc/ha.d/haresources")
        time.sleep(NOTICE_S)
        _end_fork_servers(console.cluster)
        yield "config apply", console.time_hbctl("config apply --yes")


def _end_fork_servers(cluster: Cluster) -> None:
    """Make the next change the first one: a fork server exits by itself only after a minute."""
    for node in cluster.ready["nodes"]:
        for pid in cluster.pids(node, "all"):
            with contextlib.suppress(OSError):  # it has exited
                if Path(f"/proc/{pid}/comm").read_text() == "hbcore-helper\n":
                    os.kill(pid, signal.SIGTERM)


def _measure_interfaces(cluster: Cluster, subject: Subject, columns: tuple[str, str]) -> Iterator[Sample]:
    """Measure on node1 for the first column, and over SSH for the second."""
    for package in ("hbcore", "hbtui", "screens"):  # as an installation does
        compileall.compile_dir(ROOT / package, quiet=1)
    for pid in find_probe_pids(cluster.ready["pid"]):  # the nodes would spend time on their packets
        os.kill(pid, signal.SIGSTOP)
    for column, console in zip(columns, (Console(cluster), open_remote_console(cluster)), strict=True):
        parts = [_measure_queries(console, subject), _measure_tui(console, subject), _measure_changes(console, subject)]
        if BACKEND not in columns:
            parts.append(_measure_file_changes(console))
        yield from ({format_key(column, row): value} for part in parts for row, value in part)


def measure_small_cluster() -> Iterator[Sample]:
    with run_demo(3) as cluster:
        yield from _measure_interfaces(cluster, Subject("web", VIP, "192.168.100.15{}/24"), (SMALL, SMALL_SSH))


def measure_large_cluster() -> Iterator[Sample]:
    address = large_cluster.get_address(0)
    with large_cluster.run_large_cluster() as cluster:
        yield from _measure_interfaces(cluster, Subject(address, address, "10.0.200.1{}/16"), (LARGE, LARGE_SSH))


def measure_pacemaker() -> Iterator[Sample]:
    for program in ("pacemakerd", "crm"):
        require_program(program)
    subject = Subject("website", "website", "192.168.100.15{}/24", PACEMAKER_QUERIES, (PREVIEW, WIZARD))
    with Cluster(command=pacemaker.BOOT_COMMAND, nodes=pacemaker.NODES) as cluster:
        cluster.start()
        until(lambda: pacemaker.online_nodes(cluster) == set(pacemaker.NODES), pacemaker.START_TIMEOUT_S, 0.5)
        until(lambda: pacemaker.website_owner(cluster), pacemaker.START_TIMEOUT_S, 0.5)
        for node in pacemaker.NODES:  # hbtui's service is optional, and hbctl is slower without it
            cluster.kill(node, "hbcore", "TERM")
        yield from _measure_interfaces(cluster, subject, (BACKEND, BACKEND_SSH))
        yield from ({format_key(PEER, row): value} for row, value in _measure_pacemaker_tools(Console(cluster)))


def _measure_pacemaker_tools(console: Console) -> Iterator[tuple[str, float]]:
    """Time the equivalents of hbctl's commands. Like hbctl, a change lasts until its resource runs."""

    def time_until_running(command: str, resource: str, node: str) -> float:
        wait = f"until crm_resource --locate --resource {resource} | grep -q {node}; do sleep 0.02; done"
        return console.time_command(f"{command} && {wait}")

    move = "crm_resource --move --resource website --node {}"
    console.time_command(f"crm status && {move.format('node1')} || true")
    for run in range(RUNS):
        yield "--help", console.time_command("crm --help")
        yield "status", console.time_command("crm status")
        yield "config check", console.time_command("crm_verify --live-check")
        for node in ("node2", "node1"):
            console.time_command("crm_resource --wait")
            yield "group move", time_until_running(move.format(node), "website-httpd", node)
        console.time_command("crm_resource --wait")
        add = f"crm configure primitive ip{run} ocf:heartbeat:IPaddr2 params ip=192.168.100.16{run} cidr_netmask=24"
        yield "group add", time_until_running(add, f"ip{run}", "node")


SCENARIOS: dict[tuple[Setup, str], Callable[[], Iterator[Sample]]] = {
    (HBTUI, "interfaces, small"): measure_small_cluster,
    (HBTUI, "interfaces, large"): measure_large_cluster,
    (DEFAULT_PACEMAKER, "interfaces"): measure_pacemaker,
}
# A cell, the cell of the same run with which it is compared, and the largest ratio that meets the target.
TARGETS = (
    ((SMALL, "status"), (PEER, "status"), 1 / 3),
    ((SMALL, "health"), (PEER, "status"), 1 / 3),
    ((SMALL, "doctor"), (SMALL, PYTHON), 14),
    ((SMALL, "config check"), (SMALL, PYTHON), 12),
    ((SMALL, "TUI: first screen"), (SMALL, PYTHON), 18),
    ((SMALL, "group move"), (PEER, "group move"), 0.7),
    ((SMALL, "group add"), (PEER, "group add"), 0.5),
    ((SMALL, "config apply"), (PEER, "group add"), 0.5),
    ((BACKEND, "group move"), (PEER, "group move"), 2),
    ((LARGE, "report --since 30d"), (LARGE, PYTHON), 25),
    ((LARGE, "group move"), (LARGE, PYTHON), 50),
    ((LARGE, "group add"), (LARGE, PYTHON), 140),
)
