"""Timing profiles and lease arithmetic (docs/design/heartbeats.md#timing).

The formulas use D for the deadtime, L for the lease, W for the lifetime of a renewal token and h for the heartbeat
interval. This module is the only place that relates them, and it guarantees

    L + W + h + slack <= D

The addresses of an owner that stops renewing its lease are therefore blocked before a peer may take over, even if their
clocks drift (docs/design/heartbeats.md#timing).
"""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, Timing

MAX_DEADTIME_MS = 3_600_000  # upper limit for the deadtime that a peer advertises
# How long pulse reports a dead or hung daemon as alive (docs/design/processes.md#supervision).
DAEMON_GRACE_NS = 5000 * MS
WATCHDOG_NS = 10 * SECOND  # a watchdog that other nodes rely on reboots the machine this long after it was last fed
# The kernel feeds the watchdog once more when pulse dies, which may be just before the reset (watchdog_release() in
# drivers/watchdog/watchdog_dev.c). Two more seconds cover the kernel's rounding and clock drift.
WATCHDOG_RESET_NS = 2 * WATCHDOG_NS + 2 * SECOND
TAKEOVER_MARGIN_NS = SECOND  # for scheduling delays and clock drift
DRIFT_DIVISOR = 500  # slack >= D / 500: 500 ppm for each of two clocks, doubled as a margin

TakeoverTimers = tuple[int, int]  # the deadtime and grace period that a node advertises, in milliseconds
TurnTimers = tuple[int, int]  # the grace period and fence delay that define a pair's turns to fence, in milliseconds
NO_TIMERS = (0, 0)

STANDARD = Timing()
PROFILES = {  # docs/design/heartbeats.md#timing
    "standard": STANDARD,
    "fast": Timing(20 * MS, 50 * MS, 100 * MS, 12 * SECOND, 100 * MS, 15 * MS, 10 * MS, 50 * MS),
    "vm": Timing(250 * MS, 1500 * MS, 3 * SECOND, 12 * SECOND, 3 * SECOND),
    "wan": Timing(500 * MS, 2500 * MS, 5 * SECOND, 12 * SECOND, 5 * SECOND),
}


class LeaseTiming(Struct, frozen=True):
    """The length of a lease and the timers related to it, derived from the configured `Timing`.

    A lease is how long a group's owner may continue without new evidence that it is still connected.
    """

    lease_ns: int  # L
    token_ns: int  # W
    keepalive_ns: int  # h
    slack_ns: int
    deadtime_ns: int  # D
    grace_ns: int  # G: no exclusive group is stopped, and no node is fenced, for a shorter loss of contact

    @property
    def takeover_timers(self) -> TakeoverTimers:
        return self.deadtime_ns // MS, self.grace_ns // MS

    @property
    def claim_ns(self) -> int:
        """How long a node normally announces its claim before it takes over: two heartbeats.

        See docs/design/two-nodes.md#claims.
        """
        return 2 * self.keepalive_ns

    @property
    def settled_ns(self) -> int:
        """How long a peer must be silent before the owner may assume that it is not taking over.

        See docs/design/two-nodes.md#table, row O7.
        """
        return self.deadtime_ns + self.claim_ns + 2 * self.keepalive_ns

    @property
    def failback_delay_ns(self) -> int:
        """The shortest time for which a node must be stable before a group moves to it automatically."""
        return 2 * self.deadtime_ns


def compute_lease_timing(timing: Timing) -> LeaseTiming:
    """Derive the length of a lease, and the timers related to it, from the configured timing.

    The lease is the smaller of 60% of the deadtime (or `timing.max_lease_ns`, if set) and what remains of the deadtime
    after one heartbeat interval, the lifetime of a renewal token and a safety margin. It is 300 ms in the standard
    profile and 50 ms in the fast one.

    Raises:
        ValueError: The lease would be shorter than a heartbeat interval plus the token lifetime, which is unsafe.
    """
    deadtime = timing.deadtime_ns
    keepalive = timing.keepalive_ns
    token = timing.token_ns
    slack = max(timing.slack_ns, -(-deadtime // DRIFT_DIVISOR))
    length = min(timing.max_lease_ns or deadtime * 6 // 10, deadtime - keepalive - token - slack)
    if length < keepalive + token:
        raise ValueError("lease")
    return LeaseTiming(length, token, keepalive, slack, deadtime, max(timing.grace_ns, deadtime))


def extend_to_deadtime(lease: LeaseTiming, deadtime_ns: int) -> LeaseTiming:
    """Return the timing with a lease and a deadtime that also cover those of a peer that advertises `deadtime_ns`."""
    return replace(
        lease, lease_ns=max(lease.lease_ns, deadtime_ns * 6 // 10), deadtime_ns=max(lease.deadtime_ns, deadtime_ns)
    )


def lengthens_leases(old: Timing, new: Timing) -> bool:
    """True if a node can switch to `new` only once its peers have confirmed that timing."""
    return new.deadtime_ns > old.deadtime_ns or new.grace_ns > old.grace_ns


def can_coexist(first: Timing, second: Timing) -> bool:
    """True if two nodes with these timings keep their leases as reliably as nodes with equal timing do.

    The evidence for a lease can be as old as the heartbeat intervals of both nodes together. The node with the shorter
    interval must therefore have at least the other's lease, or a third of its own to spare.
    """
    faster, slower = sorted(map(compute_lease_timing, (first, second)), key=lambda lease: lease.keepalive_ns)
    return (
        faster.keepalive_ns == slower.keepalive_ns
        or faster.lease_ns >= slower.lease_ns
        or 3 * (faster.keepalive_ns + slower.keepalive_ns) <= 2 * faster.lease_ns
    )


def unfenced_takeover_ns(lease: LeaseTiming, grace_ns: int, stop_allowance_ns: int) -> int:
    """Return how long the owner's host must be silent before a timed takeover (`unfenced_disk: accept`).

    An isolated owner may keep the group for the lease time plus its grace period, `grace_ns`. It then waits one
    deadtime for a chance to resume, and finally has `stop_allowance_ns` to stop the group. The result is the sum plus a
    margin.
    """
    return lease.lease_ns + grace_ns + lease.deadtime_ns + stop_allowance_ns + TAKEOVER_MARGIN_NS


def needs_realtime(timing: Timing) -> bool:
    """True if the timing leaves less room for delays than the standard profile, and so needs real-time scheduling."""
    return timing.token_ns < STANDARD.token_ns or timing.slack_ns < STANDARD.slack_ns


def timeout_ms(remaining_ns: int) -> int:
    """Convert nanoseconds to the timeout of an nftables set element: whole milliseconds, rounded down.

    If the result is 0, the caller must not renew: the kernel treats a timeout of 0 as infinite.
    """
    return max(0, remaining_ns) // MS


def address_lifetime_s(lease: LeaseTiming) -> int:
    """Return the seconds after which the kernel removes a virtual IP address that is not refreshed (`valid_lft`).

    This is a slow fallback for the nftables guard. The lifetime is four deadtimes but at least DAEMON_GRACE_NS, rounded
    up, so an address expires only well after the guard has silenced it.
    """
    return -(-max(DAEMON_GRACE_NS, 4 * lease.deadtime_ns) // SECOND)


def address_refresh_ns(lease: LeaseTiming) -> int:
    """Return the interval for refreshing `valid_lft`, allowing for one failed refresh and one second of rounding."""
    return (address_lifetime_s(lease) - 1) * SECOND // 2


class LeaseEvidence(Struct, frozen=True):
    """Evidence that this node is still connected.

    Each field is when the latest answered request was sent (not when the reply arrived), or 0 if there is none.
    """

    echo_ns: int = 0  # heartbeat that the peer echoed
    ping_ns: int = 0  # ping to the ping target on the group's network
    base_ns: int = 0  # probe of the peer's base address on that network
    neighbour_ns: int = 0  # probe of any neighbor


def compute_lease_expiry(
    now_ns: int, length_ns: int, evidence: LeaseEvidence, *, alone: bool, has_ping_target: bool
) -> int:
    """Return when the owner's lease expires in two-node mode, given the current evidence.

    See docs/design/addresses.md#guard.

    Args:
        now_ns: The current time.
        length_ns: The length of the lease.
        evidence: The latest evidence of connectivity.
        alone: Accept a reply from any neighbor, because the peer has been lost for `settled_ns` or has left, or the
            connectivity check is suspended.
        has_ping_target: The group's network has a ping target. Without one, connectivity cannot be checked and the
            lease is always renewed (protection gap H3).
    """
    if not has_ping_target:
        return now_ns + length_ns
    newest = max(evidence.echo_ns, evidence.ping_ns, evidence.base_ns)
    if alone:
        newest = max(newest, evidence.neighbour_ns)
    return newest + length_ns
