"""Measure the TUI's latency and resource usage on a large cluster, and compare them with the targets.

    python -m tests.tools.bench.tui

A fake node sends the status of 64 nodes and 2,000 resources once a second to hbtui, which runs on its own terminal. Key
latency is the time from sending a key to receiving the repainted cursor row. Keys are sent at random times, so that
some coincide with a status update.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import sys
import time
from pathlib import Path
from statistics import median, quantiles

from msgspec import Struct
from msgspec.structs import asdict

from tests.support.tui.pilot import WIDE
from tests.support.tui.terminal import Terminal, fake_node

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
KEY_INTERVAL_S = (0.05, 0.4)  # between two keys
LIMITS = {"key_ms": 50.0, "key_p95_ms": 50.0, "key_cpu_ms": 50.0, "cpu": 1.0, "bytes_s": 2000.0, "memory": 90.0}
LABELS = {
    "key_ms": "key latency, median, ms",
    "key_p95_ms": "key latency, p95, ms",
    "key_cpu_ms": "CPU time per key, p95, ms",
    "cpu": "idle CPU, % of a core",
    "bytes_s": "idle terminal output, bytes per second",
    "memory": "memory (RSS), MB",
}


class TuiMetrics(Struct, frozen=True):
    key_ms: float
    key_p95_ms: float
    key_cpu_ms: float  # unaffected by other load on the machine
    cpu: float
    bytes_s: float
    memory: float


def read_cpu_ticks(pid: int) -> int:
    """Return the CPU time of a process, in clock ticks."""
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]))


def read_cpu_ms(pid: int) -> float:
    """Return the CPU time of a process's main thread, in milliseconds. This is more precise than clock ticks."""
    return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e6


def read_rss_mb(pid: int) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS:")) / 1000


def measure_idle(terminal: Terminal, seconds: float) -> tuple[float, float]:
    """Return the CPU usage in percent of a core, and the output in bytes per second, while no key is pressed."""
    before, offset, started = read_cpu_ticks(terminal.process.pid), len(terminal.out), time.monotonic()
    while time.monotonic() - started < seconds:
        terminal.read(0.5)
    elapsed_s = time.monotonic() - started
    return 100 * (read_cpu_ticks(terminal.process.pid) - before) / TICKS_PER_SECOND / elapsed_s, (
        len(terminal.out) - offset
    ) / elapsed_s


def measure_keys(terminal: Terminal, count: int) -> tuple[list[float], list[float]]:
    """Press `count` keys and return the latency and the TUI's CPU time for each, in milliseconds."""
    latencies, cpu_times = list[float](), list[float]()
    pid = terminal.process.pid
    terminal.type("2g")
    terminal.read(1.0)
    for row in range(1, count + 1):
        deadline = time.monotonic() + random.uniform(*KEY_INTERVAL_S)
        while (remaining := deadline - time.monotonic()) > 0:
            terminal.read(remaining)
        offset, before, started = len(terminal.out), read_cpu_ms(pid), time.monotonic()
        terminal.type("j")
        terminal.until(f"group-{row:03}".encode(), 10.0, offset)
        latencies.append(1000 * (time.monotonic() - started))
        cpu_times.append(read_cpu_ms(pid) - before)
    return latencies, cpu_times


def measure(seconds: float, count: int) -> TuiMetrics:
    with fake_node("big") as (socket, _), Terminal(str(socket), size=WIDE, COLORTERM="truecolor") as terminal:
        terminal.until(b"group-001", 30.0)
        measure_idle(terminal, 5.0)  # warm up
        cpu, bytes_s = measure_idle(terminal, seconds)
        latencies, cpu_times = measure_keys(terminal, count)
        p95, cpu_p95 = (quantiles(samples, n=20)[-1] for samples in (latencies, cpu_times))
        return TuiMetrics(median(latencies), p95, cpu_p95, cpu, bytes_s, read_rss_mb(terminal.process.pid))


def main() -> int:
    """Print the measurements. Return 1 if a target was missed."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.tui", description=__doc__)
    parser.add_argument("--seconds", type=float, default=20, help="duration of the idle measurement")
    parser.add_argument("--keys", type=int, default=200, help="number of key presses")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    metrics = asdict(measure(options.seconds, options.keys))
    if options.json:
        print(json.dumps({"load": os.getloadavg()[0], **metrics}))
    else:
        print(f"{'':44}{'measured':>10}{'target':>10}   (load average {os.getloadavg()[0]:.1f})")
        for name, value in metrics.items():
            missed = "" if value < LIMITS[name] else "   missed"
            print(f"{LABELS[name]:44}{value:>10.1f}{LIMITS[name]:>10.0f}{missed}")
    return int(any(value >= LIMITS[name] for name, value in metrics.items()))


if __name__ == "__main__":
    sys.exit(main())
