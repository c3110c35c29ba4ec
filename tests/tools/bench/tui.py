"""Measure the TUI's latency and resource usage, and compare them with the targets.

    python -m tests.tools.bench.tui

hbtui runs on its own terminal, and fake nodes send it their status once a second. Startup and idle cost are measured
with connections to all three nodes of a cluster with eight groups. Key latency, the time from sending a key to
receiving the repainted cursor row, is measured with one connection to a cluster of 32 nodes and 2,000 resources. Keys
are sent at random times, so that some coincide with a status update.

The doctor, report and roll pages are opened in a cluster with 50 groups, for which they list 50 errors, 500 outages and
50 moves. The time is that until the page's title is painted. Their idle cost is compared with that of the overview.

The log page is opened in a cluster of 50 groups, until it shows a cause that lies in the middle of a file of 1 GB. That
file is read as on a real node. The idle cost is measured with the page open, and after it has been closed.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import re
import sys
import time
from pathlib import Path
from statistics import median, quantiles

from tests.support.tui.pilot import WIDE
from tests.support.tui.terminal import CURSOR_QUERY, Terminal, fake_node

KEY_INTERVAL_S = (0.05, 0.4)  # between two keys
STARTS = 5
TARGETS = {  # label and limit
    "start_ms": ("3 nodes: first screen, median, ms", 1000.0),
    "start_cpu_ms": ("3 nodes: CPU time until then, ms", 1000.0),
    "cpu": ("3 nodes: idle CPU, % of a core", 1.5),
    "bytes_s": ("3 nodes: idle output, bytes per second", 2000.0),
    "key_ms": ("32 nodes: key latency, median, ms", 50.0),
    "key_p95_ms": ("32 nodes: key latency, p95, ms", 50.0),
    "key_cpu_ms": ("32 nodes: CPU time per key, p95, ms", 50.0),
    "large_cpu": ("32 nodes: idle CPU, % of a core", 5.0),
    "logs_ms": ("50 groups: log of 1 GB opens, median, ms", 200.0),
    "logs_cpu_ms": ("50 groups: CPU time for it, with node's, ms", 200.0),
    "logs_cpu": ("50 groups: idle CPU in the log, % of a core", 1.5),
    "logs_after_cpu": ("50 groups: idle CPU afterward, % of a core", 1.5),
    "memory": ("32 nodes: memory (RSS), MB", 90.0),
    "doctor_ms": ("50 groups: open doctor, slowest, ms", 200.0),
    "report_ms": ("50 groups: open report, slowest, ms", 200.0),
    "roll_ms": ("50 groups: open roll, slowest, ms", 200.0),
    "doctor_cpu": ("50 groups: idle CPU, doctor / overview", 1.1),
    "report_cpu": ("50 groups: idle CPU, report / overview", 1.1),
    "roll_cpu": ("50 groups: idle CPU, roll / overview", 1.1),
}
PAGES = {  # key, title and result
    "doctor": ("E", b"Doctor", b"50 errors"),
    "report": ("%", b"Report", b"500 outages"),
    "roll": ("U", b"Plan of a roll", b"17 groups"),
}


def read_cpu_ms(pid: int) -> float:
    """Return the CPU time of a process in milliseconds. Unlike latency, it hardly depends on the machine's load."""
    return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e6


def read_family_cpu_ms(pid: int) -> float:
    """Like `read_cpu_ms`, but include the children that have ended (proc_pid_stat(5))."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return read_cpu_ms(pid) + 1000 * (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


def read_rss_mb(pid: int) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS:")) / 1000


def measure_idle(terminal: Terminal, seconds: float) -> tuple[float, float]:
    """Return the CPU usage in percent of a core, and the output in bytes per second, while no key is pressed."""
    before, offset, started = read_cpu_ms(terminal.process.pid), len(terminal.out), time.monotonic()
    while time.monotonic() - started < seconds:
        terminal.read(0.5)
    elapsed_s = time.monotonic() - started
    return (read_cpu_ms(terminal.process.pid) - before) / 10 / elapsed_s, (len(terminal.out) - offset) / elapsed_s


def measure_keys(terminal: Terminal, count: int) -> tuple[list[float], list[float]]:
    """Press `count` keys and return the latency and the TUI's CPU time for each, in milliseconds."""
    latencies, cpu_times = list[float](), list[float]()
    pid = terminal.process.pid
    terminal.type("\t")  # to the first group
    terminal.read(1.0)
    for row in range(1, count + 1):
        deadline = time.monotonic() + random.uniform(*KEY_INTERVAL_S)
        while (remaining := deadline - time.monotonic()) > 0:
            terminal.read(remaining)
        offset, before, started = len(terminal.out), read_cpu_ms(pid), time.monotonic()
        terminal.type("j")
        terminal.until(re.compile(rb">[^\n>]{0,200}?group-%03d" % row), 10.0, offset)
        latencies.append(1000 * (time.monotonic() - started))
        cpu_times.append(read_cpu_ms(pid) - before)
    return latencies, cpu_times


def measure_small_cluster(seconds: float) -> dict[str, float]:
    with contextlib.ExitStack() as stack:
        sockets = [str(stack.enter_context(fake_node(f"shop{number}"))[0]) for number in (1, 2, 3)]
        start_times, cpu_times = list[float](), list[float]()
        for attempt in range(STARTS):
            with Terminal(*sockets, size=WIDE, COLORTERM="truecolor") as terminal:
                terminal.until(b"192.168.100.107", 30.0)
                start_times.append(1000 * (time.monotonic() - terminal.started))
                cpu_times.append(read_cpu_ms(terminal.process.pid))
                if attempt == STARTS - 1:
                    measure_idle(terminal, 3.0)  # warm up
                    cpu, bytes_s = measure_idle(terminal, seconds)
    return {"start_ms": median(start_times), "start_cpu_ms": median(cpu_times), "cpu": cpu, "bytes_s": bytes_s}


def measure_large_cluster(seconds: float, count: int) -> dict[str, float]:
    with fake_node("big") as (socket, _), Terminal(str(socket), size=WIDE, COLORTERM="truecolor") as terminal:
        terminal.until(b"CHECK", 30.0)
        measure_idle(terminal, 3.0)  # warm up
        cpu, _bytes_s = measure_idle(terminal, seconds)
        latencies, cpu_times = measure_keys(terminal, count)
        return {
            "key_ms": median(latencies),
            "key_p95_ms": quantiles(latencies, n=20)[-1],
            "key_cpu_ms": quantiles(cpu_times, n=20)[-1],
            "large_cpu": cpu,
            "memory": read_rss_mb(terminal.process.pid),
        }


def settle(terminal: Terminal) -> None:
    """Answer the TUI's cursor queries until it has sent none for a second. Until then, it may discard keys."""
    answered = -1
    while answered != terminal.queries_answered:
        answered = terminal.queries_answered
        measure_idle(terminal, 1.0)
        terminal.answer_cursor_queries()


def measure_diagnosis_pages(seconds: float) -> dict[str, float]:
    metrics = {}
    with fake_node("fifty") as (socket, _), Terminal(str(socket), size=WIDE, COLORTERM="truecolor") as terminal:
        terminal.until(b"group-001", 30.0)
        measure_idle(terminal, 3.0)  # warm up
        overview_cpu, _bytes_s = measure_idle(terminal, seconds)
        for name, (key, title, result) in PAGES.items():
            latencies = []
            for attempt in range(STARTS):
                offset = len(terminal.out)
                terminal.type(key)
                latencies.append(1000 * terminal.until(title, 10.0, offset))
                terminal.until(result, 30.0, offset)
                settle(terminal)
                if attempt == STARTS - 1:
                    metrics[f"{name}_cpu"] = measure_idle(terminal, seconds)[0] / overview_cpu
                offset = len(terminal.out)
                terminal.type("1")
                terminal.until(b"LINKS", 30.0, offset)
                settle(terminal)
            metrics[f"{name}_ms"] = max(latencies)
    return metrics


def measure_logs(seconds: float) -> dict[str, float]:
    with fake_node("logs") as (socket, node), Terminal(str(socket), size=WIDE, COLORTERM="truecolor") as terminal:
        terminal.until(b"group-000", 30.0)
        terminal.type("\t")  # to the first group
        pids = terminal.process.pid, node.pid
        latencies, cpu_times = list[float](), list[float]()
        for attempt in range(STARTS):
            measure_idle(terminal, 1.0)
            offset, before, started = len(terminal.out), sum(map(read_family_cpu_ms, pids)), time.monotonic()
            terminal.type("l")
            terminal.until(b"No space left", 30.0, offset)
            latencies.append(1000 * (time.monotonic() - started))
            cpu_times.append(sum(map(read_family_cpu_ms, pids)) - before)
            if attempt == STARTS - 1:
                measure_idle(terminal, 1.0)
                cpu, _bytes_s = measure_idle(terminal, seconds)
            offset = len(terminal.out)
            terminal.type("\x1b")
            terminal.until(CURSOR_QUERY, 30.0, offset)  # until it is answered, keys are discarded
            terminal.answer_cursor_queries()
        measure_idle(terminal, 3.0)
        return {
            "logs_ms": median(latencies),
            "logs_cpu_ms": median(cpu_times),
            "logs_cpu": cpu,
            "logs_after_cpu": measure_idle(terminal, seconds)[0],
        }


def main() -> int:
    """Print the measurements. Return 1 if a target was missed."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.tui", description=__doc__)
    parser.add_argument("--seconds", type=float, default=20, help="duration of each idle measurement")
    parser.add_argument("--keys", type=int, default=200, help="number of key presses")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    metrics = measure_small_cluster(options.seconds) | measure_large_cluster(options.seconds, options.keys)
    metrics |= measure_diagnosis_pages(options.seconds)
    metrics |= measure_logs(options.seconds)
    if options.json:
        print(json.dumps({"load": os.getloadavg()[0], **metrics}))
    else:
        print(f"{'':44}{'measured':>10}{'target':>10}   (load average {os.getloadavg()[0]:.1f})")
        for name, value in metrics.items():
            label, limit = TARGETS[name]
            print(f"{label:44}{value:>10.1f}{limit:>10.1f}{'' if value < limit else '   missed'}")
    return int(any(value >= TARGETS[name][1] for name, value in metrics.items()))


if __name__ == "__main__":
    sys.exit(main())
