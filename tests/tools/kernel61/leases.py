"""Take ten leases through opening, renewal and expiry with the real `Guard` on the running kernel.

    python -m tests.tools.kernel61.leases

Each check prints "OK ..." or "NOT ...", and the exit status is 0 if all pass. The state of a gate is verified with
packets as well as by querying the guard. The machine may be slow, so delays are measured, and a check that an
unintended delay has disturbed is repeated.
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
import sys
import time

from hbcore.host.firewall.guard import MS, Gate, Guard
from hbcore.model.renewal import GateUpdate, RenewalResult

V4, V6 = "10.9.0.100", "fd09::100"
BOTH = (V4, V6)
LEASES, LEASE_NS, TOKEN_NS = 10, 400 * MS, 50 * MS
JIFFY_NS = 10 * MS  # with HZ = 100
_LONG_NS = 10_000 * MS
_SIOCSIFADDR, _SIOCSIFFLAGS, _IFF_UP = 0x8916, 0x8914, 1

_failures: list[str] = []


def check(passed: bool, description: str) -> None:
    if not passed:
        _failures.append(description)
    print("OK" if passed else "NOT", description, flush=True)


def add_addresses() -> None:
    """Add both addresses to the loopback interface, whose packets pass the same netfilter hooks."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock4:
        for name, address in ((b"lo", "127.0.0.1"), (b"lo:1", V4)):
            fcntl.ioctl(
                sock4, _SIOCSIFADDR, struct.pack("16sHH4s8x", name, socket.AF_INET, 0, socket.inet_aton(address))
            )
        fcntl.ioctl(sock4, _SIOCSIFFLAGS, struct.pack("16sh", b"lo", _IFF_UP))
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as sock6:
        index = socket.if_nametoindex("lo")
        fcntl.ioctl(sock6, _SIOCSIFADDR, struct.pack("=16sIi", socket.inet_pton(socket.AF_INET6, V6), 128, index))


def is_reachable(address: str) -> bool:
    """True if a datagram sent to this local address arrives."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind((address, 0))
        sock.settimeout(0.1)  # a busy kernel defers delivery to ksoftirqd
        try:
            sock.sendto(b"?", sock.getsockname())
            return sock.recv(1) == b"?"
        except (PermissionError, TimeoutError):  # dropped on output or on input
            return False


def both_reachable() -> bool:
    return is_reachable(V4) and is_reachable(V6)


def both_blocked() -> bool:
    return not is_reachable(V4) and not is_reachable(V6)


def open_lease(guard: Guard, lease_ns: int) -> RenewalResult:
    guard.begin_renewal([BOTH], _LONG_NS)
    return guard.commit_renewal({BOTH: GateUpdate(lease_ns, open_gate=True)})[BOTH]


def renew_after_pause(guard: Guard, pause_ns: int, lease_ns: int) -> tuple[RenewalResult, int]:
    """Renew with a pause between adding the token and committing. Return the result and the elapsed nanoseconds."""
    started_ns = time.monotonic_ns()
    guard.begin_renewal([BOTH], TOKEN_NS)
    time.sleep(pause_ns / 1e9)
    result = guard.commit_renewal({BOTH: GateUpdate(lease_ns, open_gate=False)})[BOTH]
    return result, time.monotonic_ns() - started_ns


def check_renewals(guard: Guard) -> bool:
    """Renew a lease for twice its length, and return whether it stayed open.

    A slow machine can miss a renewal, which is not the kernel's fault. The check is then repeated with a doubled lease.
    """
    for lease_ns in (LEASE_NS << doublings for doublings in range(5)):
        first_ns = renewed_ns = time.monotonic_ns()
        open_lease(guard, lease_ns)
        while True:
            started_ns = time.monotonic_ns()
            guard.begin_renewal([BOTH], _LONG_NS)
            if (
                guard.commit_renewal({BOTH: GateUpdate(lease_ns, open_gate=False)})[BOTH] is not RenewalResult.DONE
                or not both_reachable()
            ):
                break
            if started_ns > first_ns + 2 * lease_ns:
                return True
            renewed_ns = started_ns
            time.sleep(0.05)
        if time.monotonic_ns() - renewed_ns < lease_ns - JIFFY_NS:
            return False
    return False


def check_lease(guard: Guard, number: int) -> None:
    check(both_blocked(), f"lease {number}: blocked before opening")
    check(open_lease(guard, _LONG_NS) is RenewalResult.DONE and both_reachable(), f"lease {number}: opened")
    check(check_renewals(guard), f"lease {number}: renewals keep it open {guard.error}")
    open_lease(guard, LEASE_NS)
    result, pause_ns = renew_after_pause(guard, 55 * MS, _LONG_NS)
    remaining_ns = guard.read_remaining_ns(V4) or 0
    check(
        result is RenewalResult.EXPIRED and remaining_ns <= LEASE_NS,
        f"lease {number}: pause of {pause_ns // MS} ms: {result}",
    )
    time.sleep(LEASE_NS / 1e9)
    check(both_blocked() and guard.read_remaining_ns(V4) is None, f"lease {number}: blocked after expiry")
    guard.begin_renewal([BOTH], _LONG_NS)
    check(
        guard.commit_renewal({BOTH: GateUpdate(LEASE_NS, open_gate=False)})[BOTH] is RenewalResult.EXPIRED,
        f"lease {number}: a late renewal does not open it",
    )


def measure_granularity(guard: Guard) -> str:
    """Measure with packets how long a gate really stays open for various timeouts.

    Returns:
        "requested->longest" pairs in milliseconds, each from eight samples.
    """
    results = []
    for requested_ms in (1, 2, 3, 5, 9, 10, 50):
        longest_ns = 0
        for _ in range(8):
            guard.begin_renewal([BOTH], _LONG_NS)
            guard.commit_renewal({BOTH: GateUpdate(requested_ms * MS, open_gate=True)})[BOTH]
            started_ns = probed_ns = last_ns = time.monotonic_ns()
            while is_reachable(V4):
                last_ns, probed_ns = probed_ns, time.monotonic_ns()
            longest_ns = max(longest_ns, last_ns - started_ns)
        results.append(f"{requested_ms}->{longest_ns / MS:.1f}")
    return " ".join(results)


def main() -> int:
    print("kernel", os.uname().release, flush=True)
    guard = Guard()
    check(guard.error == "", f"kernel supports the guard {guard.error}")
    check(
        guard.install_gates([Gate(V4), Gate(V6)]) == "" and guard.verify(),
        f"gates installed and verified {guard.error}",
    )
    add_addresses()
    for number in range(1, LEASES + 1):
        check_lease(guard, number)
    check(
        open_lease(guard, _LONG_NS) is RenewalResult.DONE and open_lease(guard, 100 * MS) is RenewalResult.DONE,
        "an open gate can be opened again",
    )
    time.sleep(0.15)
    check(both_blocked(), "opening an open gate replaces its timeout")
    print("requested timeout -> longest time open, ms:", measure_granularity(guard), flush=True)
    check(guard.remove_gates(BOTH) == "" and both_reachable(), f"gates removed {guard.error}")
    print("kernel", os.uname().release, "FAILED" if _failures else "PASSED", flush=True)
    return 1 if _failures else 0


if __name__ == "__main__":
    sys.exit(main())
