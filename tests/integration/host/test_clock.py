"""Test the clock, real-time scheduling and memory locking against the real kernel."""

from __future__ import annotations

import os
import resource
import socket
import struct
import subprocess
import sys
import time

import pytest

from hbcore.host import clock
from hbcore.host.process import realtime
from hbcore.model.config import MS, SECOND

SO_TIMESTAMPNS = 35


def test_now_is_boottime_and_monotonic() -> None:
    def boottime() -> int:
        return time.clock_gettime_ns(time.CLOCK_BOOTTIME)

    readings = [boottime(), *(clock.now_ns() for _ in range(1000)), boottime()]
    assert readings == sorted(readings)


def test_kernel_receive_timestamp_converts_to_boottime() -> None:
    """A single attempt may fail, so the test retries.

    The wall clock may be set meanwhile, and the kernel starts timestamping only shortly after the first socket requests
    it (net_enable_timestamp).
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        assert any(_is_timestamp_accurate() for _ in range(50))


def _is_timestamp_accurate() -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        sock.bind(("127.0.0.1", 0))
        before = clock.now_ns()
        sock.sendto(b"x", sock.getsockname())
        after = clock.now_ns()
        time.sleep(0.1)  # the timestamp must reflect the arrival, not the read
        _, ancillary, _, _ = sock.recvmsg(16, 64)
    seconds, nanoseconds = struct.unpack("@ll", ancillary[0][2])
    at = clock.to_boottime_ns(seconds * SECOND + nanoseconds)
    return before - 5 * MS <= at <= after + 5 * MS


def test_converted_timestamp_is_clamped_between_the_floor_and_now() -> None:
    before = clock.now_ns()
    assert before <= clock.to_boottime_ns(clock.unix_ns() + 3600 * SECOND) <= clock.now_ns()
    floor = clock.now_ns()
    # As if the wall clock had been set forward.
    assert clock.to_boottime_ns(clock.unix_ns() - 3600 * SECOND, floor) == floor
    assert clock.to_boottime_ns(clock.unix_ns(), floor + SECOND) <= clock.now_ns()


def run_in_subprocess(body: str, *, limit: int | None = None, userns: bool = False) -> str:
    """Run `body` in a new process, because it changes process-wide settings, and return its output."""
    prelude = "import os, resource\nfrom hbcore.host.process import realtime\n"
    if limit is not None:
        prelude += f"resource.setrlimit(resource.RLIMIT_MEMLOCK, ({limit}, {limit}))\n"
    command = ["unshare", "-Ur"] if userns else []
    result = subprocess.run(
        [*command, sys.executable, "-c", prelude + body], capture_output=True, text=True, timeout=30, check=True
    )
    return result.stdout.strip()


def test_realtime_is_enabled_or_refused_and_not_inherited_by_children() -> None:
    code, policy, child = run_in_subprocess(
        "code = realtime.enable_scheduling()\n"
        "print(code, os.sched_getscheduler(0) & 0xff, sep=',', end=',', flush=True)\n"
        "pid = os.fork()\n"
        "if pid == 0: print(os.sched_getscheduler(0) & 0xff, flush=True); os._exit(0)\n"
        "os.waitpid(pid, 0)"
    ).split(",")
    assert (code, int(policy)) in (("", os.SCHED_RR), ("realtime-refused", os.SCHED_OTHER))
    assert int(child) == os.SCHED_OTHER


@pytest.mark.parametrize("userns", [False, True])
def test_realtime_probe_predicts_the_result_without_changing_the_policy(userns: bool) -> None:
    before, predicted, after, code = run_in_subprocess(
        "resource.setrlimit(resource.RLIMIT_RTPRIO, (0, 0))\n"
        "print(os.sched_getscheduler(0), realtime.probe_scheduling(), os.sched_getscheduler(0), "
        "realtime.enable_scheduling(), sep=',')",
        userns=userns,
    ).split(",")
    assert before == after == str(int(os.SCHED_OTHER))
    assert predicted == code and code in ({"realtime-refused"} if userns else {"", "realtime-refused"})


def test_restore_defaults_resets_scheduling_and_oom_score() -> None:
    output = run_in_subprocess(
        "realtime.enable_scheduling(); realtime.set_oom_score_adj(); realtime.restore_defaults()\n"
        "print(os.sched_getscheduler(0) & 0xff, open('/proc/self/oom_score_adj').read())"
    )
    assert output.split()[0] == str(os.SCHED_OTHER)
    assert int(output.split()[1]) >= 0


PRINT_LOCKED_KB = "print([l for l in open('/proc/self/status') if l.startswith('VmLck')][0].split()[1])"
# After mlockall under a limit, allocations fail. `lock_memory` must leave the process able to grow.
ALLOCATE_64_MIB = "x = bytearray(64 << 20); x[::4096] = b'y' * len(x[::4096]); print(len(x))"


def test_memory_is_not_locked_under_a_small_limit() -> None:
    """In a user namespace the process appears to have every capability, but the limit still applies."""
    output = run_in_subprocess(
        f"print(realtime.lock_memory())\n{PRINT_LOCKED_KB}\n{ALLOCATE_64_MIB}", limit=8 << 20, userns=True
    )
    assert output.split() == ["memlock-limit", "0", str(64 << 20)]


def test_memory_is_locked_if_permitted_and_can_still_grow() -> None:
    output = run_in_subprocess(
        f"print(realtime.lock_memory() or 'locked')\n{PRINT_LOCKED_KB}\n{ALLOCATE_64_MIB}"
    ).split()
    soft, _ = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    permitted = os.geteuid() == 0 or soft == resource.RLIM_INFINITY
    assert output[0] == ("locked" if permitted else "memlock-limit")
    assert (int(output[1]) > 0) is permitted
    assert output[2] == str(64 << 20)


def test_every_realtime_error_code_has_a_message() -> None:
    from hbcore.messages import CATALOG

    for code in ("realtime-refused", "memlock-limit", "memlock-refused", "oom-refused"):
        assert code in CATALOG
    assert realtime.set_oom_score_adj(0) in ("", "oom-refused")
