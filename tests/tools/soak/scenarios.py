"""The soak scenarios with real daemons: failovers, planned moves, freezes, ruleset flushes and kills of the demo.

Each yields one record per run. A failed run yields a record with the error, and the next run still takes place.
"""

from __future__ import annotations

import itertools
import os
import pty
import random
import select
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from msgspec.structs import asdict

from tests.support.cluster.failover_scenario import assert_no_heartbeat_lost, fail_over_and_back, rotate_keys
from tests.support.cluster.guard_scenarios import freeze_and_thaw, remove_guard
from tests.support.cluster.harness import Cluster, LabError
from tests.support.cluster.lab_checks import assert_cleaned_up, process_tree, snapshot_host
from tests.support.cluster.queries import reset_cluster
from tests.support.cluster.switchover_scenario import switch_over, switchover_commands, write_timed_config
from tests.support.paths import ROOT
from tests.support.processes.guard_observer import OBSERVE_AFTER_S
from tests.tools.soak.result_store import Record

RUN_ERRORS = (AssertionError, LabError, OSError, TimeoutError)
TERMINAL_ENV = {"TERM": "xterm-256color", "COLUMNS": "120", "LINES": "36"}


def failure_record(error: BaseException) -> Record:
    return {"ok": False, "error": f"{type(error).__name__}: {error}"[:300]}


def run_failovers(count: int) -> Iterator[Record]:
    """Rotate the keys, power off the owner, and fail over and back, each time on a new cluster."""
    for _ in range(count):
        try:
            with Cluster() as cluster:
                cluster.start()
                reset_cluster(cluster)
                with assert_no_heartbeat_lost(cluster):
                    rotate_keys(cluster)
                yield {"ok": True, **asdict(fail_over_and_back(cluster))}
        except RUN_ERRORS as error:
            yield failure_record(error)


def run_moves(count: int) -> Iterator[Record]:
    """Move the group with each switchover command in turn. The cluster is replaced only after a failure."""
    remaining = count
    while remaining:
        try:
            with (
                tempfile.TemporaryDirectory() as directory,
                Cluster(config=write_timed_config(Path(directory))) as cluster,
            ):
                cluster.start()
                reset_cluster(cluster)
                for command in itertools.islice(switchover_commands(), remaining):
                    with cluster.capture() as capture:
                        result = switch_over(cluster, *command)
                    assert not capture["two_owners"], capture["conflicts"]
                    remaining -= 1
                    yield {"ok": True, **asdict(result)}
        except RUN_ERRORS as error:
            remaining -= 1
            yield failure_record(error)


def run_freezes(count: int) -> Iterator[Record]:
    """Freeze hbcored on the owner for a random time, which may exceed the address's lifetime in the kernel."""
    yield from repeat_on_cluster(count, lambda cluster: asdict(freeze_and_thaw(cluster, random.uniform(1.2, 7.0))))


def run_flushes(count: int) -> Iterator[Record]:
    """Flush the guard's rules on the owner, and freeze its hbcored one second later."""

    def run_once(cluster: Cluster) -> Record:
        impact = remove_guard(cluster, "nft flush ruleset")
        time.sleep(1 - OBSERVE_AFTER_S)
        return {
            "missing_ms": impact.missing_ms,
            "gap_ms": impact.gap_ms,
            "lost": impact.lost,
            "silent_ms": freeze_and_thaw(cluster).silent_ms,
        }

    yield from repeat_on_cluster(count, run_once)


def repeat_on_cluster(count: int, run_once: Callable[[Cluster], Record]) -> Iterator[Record]:
    """Call `run_once` `count` times, resetting the cluster before each run and replacing it after a failure.

    Each record's "stalled_ms" is the longest stall of the whole machine, in milliseconds.
    """
    remaining = count
    while remaining:
        try:
            with Cluster() as cluster:
                cluster.start()
                while remaining:
                    reset_cluster(cluster)
                    started = time.monotonic()
                    result = run_once(cluster)
                    remaining -= 1
                    yield {"ok": True, **result, "stalled_ms": cluster.stalls.longest_ms(started)}
        except RUN_ERRORS as error:
            remaining -= 1
            yield failure_record(error)


def run_demo_kills(count: int) -> Iterator[Record]:
    """Kill the demo at a random time in its first six seconds, and check that it leaves nothing behind."""
    rng = random.Random()
    for _ in range(count):
        before = snapshot_host()
        after_s = rng.uniform(0.1, 6.0)
        pid, pty_fd = pty.fork()
        if pid == 0:
            os.chdir(ROOT)
            os.execve(sys.executable, [sys.executable, "-m", "hbtui", "--demo"], {**os.environ, **TERMINAL_ENV})
        reader = drain_terminal(pty_fd)
        time.sleep(after_s)
        pids = process_tree(pid)
        os.kill(pid, signal.SIGKILL)
        killed_at = time.monotonic()
        os.waitpid(pid, 0)
        try:
            assert_cleaned_up(pids, before)
            gone_ms = (time.monotonic() - killed_at) * 1000
            yield {"ok": True, "after_s": round(after_s, 2), "processes": len(pids), "cleanup_ms": round(gone_ms, 1)}
        except RUN_ERRORS as error:
            yield failure_record(error) | {"after_s": round(after_s, 2), "processes": len(pids)}
        finally:
            reader.join()
            os.close(pty_fd)


def drain_terminal(pty_fd: int) -> threading.Thread:
    """Start a thread that discards the demo's output until its terminal is closed."""

    def read() -> None:
        try:
            while select.select([pty_fd], [], [], 30)[0] and os.read(pty_fd, 65536):
                pass
        except OSError:  # EIO: the last process has closed the terminal
            pass

    thread = threading.Thread(target=read, daemon=True)
    thread.start()
    return thread
