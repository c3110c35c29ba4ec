"""Detect stalls of the test machine, independently of the cluster under test.

One process per CPU sleeps briefly and reports when it wakes up late. Each CPU needs its own, because a hypervisor can
pause a single virtual CPU together with whatever runs on it. The processes use real-time priority if permitted;
otherwise load from other processes also counts as a stall.
"""

from __future__ import annotations

import os
import select
import subprocess
import sys
import threading
import time
from contextlib import suppress
from types import TracebackType
from typing import Self

from tests.support.paths import ROOT

POLL_INTERVAL_S = 0.005
MIN_STALL_S = 0.02
PRIORITY = 20  # above pulse's
# The lifetime of a renewal token in the standard profile. After such a stall, the kernel rightly refuses a renewal.
DISRUPTIVE_STALL_S = 0.05
RECOVERY_S = 1.0  # to reopen an expired lease, and for the client to time out the requests sent meanwhile
FAILOVER_STALL_S = 0.3  # the lease in the standard profile: after such a stall, the peer may rightly take over
FAILOVER_RECOVERY_S = 5.0  # for that takeover and the failback


class StallMonitor:
    """A record of the machine stalls that occur while the context is open. Times are CLOCK_MONOTONIC seconds."""

    def __init__(self) -> None:
        self._stalls: list[tuple[float, float]] = []  # (start, end)

    def __enter__(self) -> Self:
        argv = [sys.executable, "-m", "tests.support.cluster.stall_monitor"]
        self._process = subprocess.Popen(argv, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._process.stdout is not None
        for _ in os.sched_getaffinity(0):
            while self._process.stdout.readline() not in (b"ready\n", b""):
                pass  # one watcher may report a stall before the next is ready
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        return self

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            start, end = map(float, line.split())
            self.add(start, end)

    def add(self, start: float, end: float) -> None:
        """Record a stall, such as one that another real-time observer measured."""
        self._stalls.append((start, end))

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait(10)
        self._reader.join()
        assert self._process.stdout is not None
        self._process.stdout.close()

    def longest_ms(self, since: float, until: float = float("inf")) -> float:
        """Return the length of the longest stall that overlaps this period; 0 if none reached `MIN_STALL_S`."""
        durations = [end - start for start, end in list(self._stalls) if end > since and start < until]
        return round(max(durations, default=0.0) * 1000, 1)

    def undisturbed(self, since: float, until: float) -> list[tuple[float, float]]:
        """Return the parts of this period that lie outside every disruptive stall and the recovery from it."""
        periods = []
        for start, end in sorted(self._stalls):
            if end - start < DISRUPTIVE_STALL_S or start > until:
                continue
            if since < start:
                periods.append((since, start))
            since = max(since, end + (RECOVERY_S if end - start < FAILOVER_STALL_S else FAILOVER_RECOVERY_S))
        return [*periods, (since, until)] if since <= until else periods

    def first_disruption(self, since: float) -> float:
        """Return when the first disruptive stall after `since` began, or infinity if there was none."""
        starts = (start for start, end in list(self._stalls) if start > since and end - start >= DISRUPTIVE_STALL_S)
        return min(starts, default=float("inf"))

    def explains(self, moment: float) -> bool:
        """True if this moment lies in a disruptive stall or the recovery from it."""
        return not self.undisturbed(moment, moment)


def main() -> None:
    """Print the start and end of each stall until stdin is closed."""
    first, *others = sorted(os.sched_getaffinity(0))
    children = [child for cpu in others if (child := _fork_watcher(cpu))]
    _watch_cpu(first)
    for child in children:
        os.waitpid(child, 0)


def _fork_watcher(cpu: int) -> int:
    if child := os.fork():
        return child
    _watch_cpu(cpu)
    os._exit(0)


def _watch_cpu(cpu: int) -> None:
    os.sched_setaffinity(0, {cpu})
    with suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(PRIORITY))
    os.write(1, b"ready\n")
    last = time.monotonic()
    while not select.select([sys.stdin], [], [], POLL_INTERVAL_S)[0]:
        now = time.monotonic()
        if now - last > MIN_STALL_S:
            os.write(1, f"{last} {now}\n".encode())  # a single write, because the watchers share the pipe
        last = now


if __name__ == "__main__":
    main()
