"""Ten leases of renewals through the Guard, on whatever kernel this runs: `python -m tests.tools.kernel61.leases`.

Owns the lines "OK ..." and "NOT ..."; ends with status 0 where all are OK. Invariant: what is open is told by packets
as well as by the guard. Must not know that its machine is an emulated one, only that it may be slow: a pause is
measured, and one that the machine made longer than meant is made again.
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
import sys
import time

from hbcore.engine.pulse.leases import GateUpdate, RenewalResult
from hbcore.host.firewall.guard import MS, Gate, Guard

V4, V6 = "10.9.0.100", "fd09::100"
BOTH = (V4, V6)
LEASES, LEASE_NS, W_NS = 10, 400 * MS, 50 * MS
JIFFY_NS = 10 * MS  # with HZ = 100
_PATIENT_NS = 10_000 * MS
_SIOCSIFADDR, _SIOCSIFFLAGS, _IFF_UP = 0x8916, 0x8914, 1

_bad: list[str] = []


def say(good: bool, what: str) -> None:
    if not good:
        _bad.append(what)
    print("OK" if good else "NOT", what, flush=True)


def put_on() -> None:
    """Both addresses, on the loopback: its packets pass the same hooks."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as four:
        for name, address in ((b"lo", "127.0.0.1"), (b"lo:1", V4)):
            fcntl.ioctl(
                four, _SIOCSIFADDR, struct.pack("16sHH4s8x", name, socket.AF_INET, 0, socket.inet_aton(address))
            )
        fcntl.ioctl(four, _SIOCSIFFLAGS, struct.pack("16sh", b"lo", _IFF_UP))
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as six:
        index = socket.if_nametoindex("lo")
        fcntl.ioctl(six, _SIOCSIFADDR, struct.pack("=16sIi", socket.inet_pton(socket.AF_INET6, V6), 128, index))


def answers(address: str) -> bool:
    """Whether a datagram to it arrives."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as ear:
        ear.bind((address, 0))
        ear.settimeout(0.1)  # a busy kernel hands it over later, in ksoftirqd
        try:
            ear.sendto(b"?", ear.getsockname())
            return ear.recv(1) == b"?"
        except (PermissionError, TimeoutError):  # dropped on its way out, or in
            return False


def both_answer() -> bool:
    return answers(V4) and answers(V6)


def silent() -> bool:
    return not answers(V4) and not answers(V6)


def claim(guard: Guard, ns: int) -> RenewalResult:
    guard.begin_renewal([BOTH], _PATIENT_NS)
    return guard.commit_renewal({BOTH: GateUpdate(ns, open_gate=True)})[BOTH]


def renew(guard: Guard, pause_ns: int, ns: int) -> tuple[RenewalResult, int]:
    """The answer, and what really passed between the ticket and the swap."""
    begun = time.monotonic_ns()
    guard.begin_renewal([BOTH], W_NS)
    time.sleep(pause_ns / 1e9)
    answer = guard.commit_renewal({BOTH: GateUpdate(ns, open_gate=False)})[BOTH]
    return answer, time.monotonic_ns() - begun


def outlives_its_first_term(guard: Guard) -> bool:
    """Renew a lease for twice its length, and return whether it stayed open.

    A slow machine can miss a renewal, which says nothing about the kernel. The lease is then doubled.
    """
    for lease_ns in (LEASE_NS << doublings for doublings in range(5)):
        first_ns = renewed_ns = time.monotonic_ns()
        claim(guard, lease_ns)
        while True:
            begun_ns = time.monotonic_ns()
            guard.begin_renewal([BOTH], _PATIENT_NS)
            if (
                guard.commit_renewal({BOTH: GateUpdate(lease_ns, open_gate=False)})[BOTH] is not RenewalResult.DONE
                or not both_answer()
            ):
                break
            if begun_ns > first_ns + 2 * lease_ns:
                return True
            renewed_ns = begun_ns
            time.sleep(0.05)
        if time.monotonic_ns() - renewed_ns < lease_ns - JIFFY_NS:
            return False
    return False


def one_lease(guard: Guard, number: int) -> None:
    say(silent(), f"lease {number}: silent before it")
    say(claim(guard, _PATIENT_NS) is RenewalResult.DONE and both_answer(), f"lease {number}: opened")
    say(outlives_its_first_term(guard), f"lease {number}: renewals keep it open {guard.error}")
    claim(guard, LEASE_NS)
    answer, took_ns = renew(guard, 55 * MS, _PATIENT_NS)
    left = guard.read_remaining_ns(V4) or 0
    say(answer is RenewalResult.EXPIRED and left <= LEASE_NS, f"lease {number}: pause of {took_ns // MS} ms: {answer}")
    time.sleep(LEASE_NS / 1e9)
    say(silent() and guard.read_remaining_ns(V4) is None, f"lease {number}: silent after its end")
    guard.begin_renewal([BOTH], _PATIENT_NS)
    say(
        guard.commit_renewal({BOTH: GateUpdate(LEASE_NS, open_gate=False)})[BOTH] is RenewalResult.EXPIRED,
        f"lease {number}: a late renewal does not open it",
    )


def granularity(guard: Guard) -> str:
    """How long an element of so many ms really lives, the longest of some; by packets."""
    found = []
    for asked_ms in (1, 2, 3, 5, 9, 10, 50):
        longest = 0
        for _ in range(8):
            guard.begin_renewal([BOTH], _PATIENT_NS)
            guard.commit_renewal({BOTH: GateUpdate(asked_ms * MS, open_gate=True)})[BOTH]
            begun_ns = asked_ns = last_ns = time.monotonic_ns()
            while answers(V4):
                last_ns, asked_ns = asked_ns, time.monotonic_ns()
            longest = max(longest, last_ns - begun_ns)
        found.append(f"{asked_ms}->{longest / MS:.1f}")
    return " ".join(found)


def main() -> int:
    print("kernel", os.uname().release, flush=True)
    guard = Guard()
    say(guard.error == "", f"the kernel has what it takes {guard.error}")
    say(guard.install_gates([Gate(V4), Gate(V6)]) == "" and guard.verify(), f"installed and stands {guard.error}")
    put_on()
    for number in range(1, LEASES + 1):
        one_lease(guard, number)
    say(
        claim(guard, _PATIENT_NS) is RenewalResult.DONE and claim(guard, 100 * MS) is RenewalResult.DONE,
        "claimed while open",
    )
    time.sleep(0.15)
    say(silent(), "a claim of what is open gives it the new time, not the old one")
    print("ms asked -> longest open:", granularity(guard), flush=True)
    say(guard.remove_gates(BOTH) == "" and both_answer(), f"lifted {guard.error}")
    print("kernel", os.uname().release, "FAILED" if _bad else "PASSED", flush=True)
    return 1 if _bad else 0


if __name__ == "__main__":
    sys.exit(main())
