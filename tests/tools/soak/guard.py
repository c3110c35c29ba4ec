"""Measure the cost of the guard's operations on the running kernel.

    python -m tests.tools.soak.guard

All figures come from one run in a private network namespace.
"""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator

from hbcore.host.firewall.guard import MS, Gate, Guard
from hbcore.host.process import realtime
from hbcore.model.renewal import GateUpdate, RenewalResult
from tests.support.net.guard_testbed import begin_renewal, close_gates, commit_renewal
from tests.tools.digest import describe_machine

RENEWALS, LOADS, ELEMENTS = 2_000, 5, 200_000
SCALES, ROUNDS = ((1, 1), (10, 10), (50, 50), (1, 500), (50, 500), (50, 2_000)), 100
V4, V6, EIGHT_V4 = ["10.0.0.100"], ["fd00::100"], [f"10.0.1.{n}" for n in range(8)]
TOKEN_NS, LEASE_NS = 50 * MS, 300 * MS
Row = tuple[str, list[float]]


def time_call(call: Callable[[], object], expected: object) -> float:
    started_ns = time.perf_counter_ns()
    result = call()
    elapsed_ms = (time.perf_counter_ns() - started_ns) / MS
    assert result == expected, result
    return elapsed_ms


def open_gates(guard: Guard, ips: list[str]) -> None:
    assert begin_renewal(guard, ips, 1_000 * MS) is RenewalResult.DONE
    assert commit_renewal(guard, ips, 60_000 * MS, fresh=True) is RenewalResult.DONE


def renew_lease(guard: Guard, ips: list[str]) -> RenewalResult:
    begin_renewal(guard, ips, 1_000 * MS)
    return commit_renewal(guard, ips, 60_000 * MS, fresh=False)


def time_renewals(guard: Guard, ips: list[str]) -> list[float]:
    open_gates(guard, ips)
    samples = []
    for _ in range(RENEWALS):
        samples.append(time_call(lambda: renew_lease(guard, ips), RenewalResult.DONE))
        time.sleep(0.002)
    return samples


def time_close(guard: Guard) -> float:
    open_gates(guard, V4)
    return time_call(lambda: close_gates(guard, V4), RenewalResult.DONE)


def time_refused_renewal(guard: Guard) -> float:
    """Time the renewal of an expired lease. The kernel rolls the transaction back and waits for a grace period."""
    open_gates(guard, V4)
    subprocess.run(["nft", f"delete element inet hbcore_guard open4 {{ {V4[0]} }}"], check=True)
    assert begin_renewal(guard, V4, 1_000 * MS) is RenewalResult.DONE
    return time_call(lambda: commit_renewal(guard, V4, LEASE_NS, fresh=False), RenewalResult.EXPIRED)


def time_rebuild(guard: Guard) -> float:
    subprocess.run(["nft", "flush ruleset"], check=True)

    def rebuild() -> bool:
        return guard.poll_changes() and not guard.verify() and guard.install_gates([]) == ""

    return time_call(rebuild, True)


def measure_operations(guard: Guard) -> Iterator[Row]:
    yield "renewal (token and commit), one IPv4 address", time_renewals(guard, V4)
    yield "renewal, one IPv6 address", time_renewals(guard, V6)
    yield "renewal, a group of eight IPv4 addresses", time_renewals(guard, EIGHT_V4)
    assert realtime.enable_scheduling() == ""
    yield "renewal with SCHED_RR, one IPv4 address", time_renewals(guard, V4)
    yield "`poll_changes`", [time_call(guard.poll_changes, False) for _ in range(RENEWALS)]
    yield "`verify`", [time_call(guard.verify, True) for _ in range(200)]
    yield "`close_gates`", [time_close(guard) for _ in range(200)]
    yield "rejected renewal (commit)", [time_refused_renewal(guard) for _ in range(50)]
    yield "detecting `nft flush ruleset` and rebuilding with closed gates", [time_rebuild(guard) for _ in range(20)]


def measure_scaling(guard: Guard) -> Iterator[str]:
    """Yield a table row per entry of `SCALES` with the CPU cost of renewing and verifying the leases.

    As in pulse, all leases are renewed in one batch. The percentage assumes ten renewals per second.
    """
    for groups, addresses in SCALES:
        group_size = addresses // groups
        ips = [f"10.{16 + n // 250}.{n % 250}.7" for n in range(addresses)]
        leases = [tuple(ips[offset : offset + group_size]) for offset in range(0, addresses, group_size)]
        assert guard.install_gates(map(Gate, ips)) == ""
        samples: dict[bool, list[float]] = {True: [], False: []}
        for round_index in range(ROUNDS):
            started_ns = time.process_time_ns()
            assert guard.begin_renewal(leases, 1_000 * MS) is RenewalResult.DONE
            results = guard.commit_renewal(dict.fromkeys(leases, GateUpdate(60_000 * MS, open_gate=round_index == 0)))
            samples[round_index == 0].append((time.process_time_ns() - started_ns) / MS)
            assert set(results.values()) == {RenewalResult.DONE}
            time.sleep(0.01)
        verify_samples = []
        for _ in range(ROUNDS):
            started_ns = time.process_time_ns()
            assert guard.verify()
            verify_samples.append((time.process_time_ns() - started_ns) / MS)
        assert guard.remove_gates(ips) == ""
        renewal_ms, verify_ms = statistics.median(samples[False]), statistics.median(verify_samples)
        yield f"| {groups} | {addresses} | {renewal_ms:.2f} | {renewal_ms:.1f} % | {verify_ms:.2f} |"


def measure_contention(guard: Guard) -> Iterator[Row]:
    """Yield the slowest renewal times while nft loads or deletes 200,000 elements, for each way of loading them.

    nft also runs with real-time priority, so that the result reflects the kernel's work and not other load.
    """
    # The addresses are not adjacent, so that an interval set keeps 200,000 intervals.
    elements = ",".join(f"11.{n >> 16}.{n >> 8 & 255}.{n & 255}" for n in range(0, 3 * ELEMENTS, 3))
    declared = "table ip big {{\n set s {{\n type ipv4_addr\n{}elements = {{ {} }}\n}}\n}}\n"
    added = "add table ip big\nadd set ip big s {{ type ipv4_addr; }}\nadd element ip big s {{ {} }}\n"
    for kind, script in (
        ("declared with a set", declared.format("", elements)),
        ("added to a set without a size", added.format(elements)),
        ("declared with an interval set", declared.format("flags interval\n", elements)),
    ):
        times = [
            (time_slowest_renewal(guard, script), time_slowest_renewal(guard, "delete table ip big\n"))
            for _ in range(LOADS)
        ]
        yield f"{ELEMENTS:,} elements {kind}: slowest renewal", [elapsed_ms for elapsed_ms, _ in times]
        yield "slowest renewal while they are deleted", [elapsed_ms for _, elapsed_ms in times]


def time_slowest_renewal(guard: Guard, script: str) -> float:
    open_gates(guard, V4)
    worst_ms = 0.0
    with subprocess.Popen(["chrt", "--rr", "5", "nft", "-f", "-"], stdin=subprocess.PIPE, text=True) as loader:
        assert loader.stdin is not None
        feeder = threading.Thread(target=lambda pipe: (pipe.write(script), pipe.close()), args=(loader.stdin,))
        feeder.start()
        while loader.poll() is None:
            started_ns = time.perf_counter_ns()
            if renew_lease(guard, V4) is not RenewalResult.DONE:
                open_gates(guard, V4)
            worst_ms = max(worst_ms, (time.perf_counter_ns() - started_ns) / MS)
            time.sleep(0.005)
        feeder.join()
    assert loader.returncode == 0
    return worst_ms


def render_table(rows: list[Row]) -> str:
    lines = ["| operation | samples | median ms | p99 ms | max ms |", "|---|---|---|---|---|"]
    for description, samples in rows:
        samples.sort()
        median, p99 = samples[len(samples) // 2], samples[min(len(samples) - 1, len(samples) * 99 // 100)]
        lines.append(f"| {description} | {len(samples)} | {median:.3f} | {p99:.3f} | {samples[-1]:.3f} |")
    return "\n".join(lines)


def main() -> int:
    if "--inside" not in sys.argv:
        return subprocess.call(["unshare", "--net", sys.executable, "-m", "tests.tools.soak.guard", "--inside"])
    guard = Guard()
    assert guard.install_gates([Gate(ip) for ip in (*V4, *V6, *EIGHT_V4)]) == "", guard.error
    lines = list(measure_scaling(guard))
    rows = [*measure_operations(guard), *measure_contention(guard)]
    print(
        f"{describe_machine()}; load average at the end: {os.getloadavg()[0]:.1f}.\n\n{render_table(rows)}\n\n"
        "CPU time to renew all IPv4 leases in one batch, and to verify the guard.\n"
        "CPU usage is the share of one core at ten renewals per second.\n\n"
        "| groups | addresses | renewal ms | CPU usage | `verify` ms |\n|---|---|---|---|---|\n"
        + "".join(f"{line}\n" for line in lines)
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
