"""Test that, for every accepted timing, the owner's gate closes before a peer may presume the owner dead.

This is the guarantee of docs/design/heartbeats.md#timing.
"""

from __future__ import annotations

import pytest
from hypothesis import assume, example, given
from hypothesis import strategies as st
from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, ClusterConfig, Timing
from hbcore.model.timing import (
    DAEMON_GRACE_NS,
    PROFILES,
    STANDARD,
    LeaseTiming,
    address_lifetime_s,
    compute_lease_timing,
    needs_realtime,
    timeout_ms,
)

HOUR = 3600 * SECOND
PPM = 1_000_000
DRIFT_PPM = 500  # per clock (docs/design/heartbeats.md#timing)

DEADTIMES = st.one_of(
    st.integers(10 * MS, SECOND), st.integers(SECOND, 60 * SECOND), st.integers(60 * SECOND, HOUR), st.just(HOUR)
)
PAIRS = st.builds(lambda d, share: (max(10 * MS, d * share // 10_000), d), DEADTIMES, st.integers(1, 5_000))


def lease_or_discard(pair: tuple[int, int], base: Timing = STANDARD) -> LeaseTiming:
    """Return the lease timing for (keepalive, deadtime), or discard the Hypothesis example if it is invalid."""
    try:
        return compute_lease_timing(replace(base, keepalive_ns=pair[0], deadtime_ns=pair[1]))
    except ValueError:
        assume(False)
        raise


def latest_gate_close_ns(until_ns: int, lease: LeaseTiming) -> int:
    """Return the latest time at which the gate can be open for a lease that ends at `until_ns`.

    The lease is read after the renewal token is added, and the kernel rejects the renewal once the token is older than
    its lifetime W. A renewal therefore takes effect at most W late, with the time that remained when the lease was
    read. The slack covers the kernel's granularity of one jiffy. See docs/design/addresses.md#renewal.
    """
    return until_ns + lease.token_ns


def assert_gate_closes_in_time(lease: LeaseTiming) -> None:
    """Assert that the gate closes before the peer's deadtime expires, in the worst case.

    At time 0, the owner sends the last heartbeat that the peer receives. It renews its lease and freezes just before
    the next heartbeat, one keepalive later. The owner's clock is slow, which lengthens these intervals, and the peer's
    clock is fast, which shortens its deadtime.
    """
    until_ns = lease.keepalive_ns + lease.lease_ns
    closed_ns, presumed_dead_ns = latest_gate_close_ns(until_ns, lease), lease.deadtime_ns
    assert closed_ns * (PPM + DRIFT_PPM) < presumed_dead_ns * (PPM - DRIFT_PPM)


@example((29 * SECOND, 60 * SECOND))  # fails with a fixed slack of 50 ms: 59.980 s against 59.970 s
@example((1796 * SECOND, HOUR))
@example((10 * MS, 170 * MS))
@given(PAIRS)
def test_gate_closes_before_the_peers_deadtime_expires(pair: tuple[int, int]) -> None:
    assert_gate_closes_in_time(lease_or_discard(pair))


@given(PAIRS)
def test_gate_closes_in_time_with_the_fast_profiles_token_and_slack(pair: tuple[int, int]) -> None:
    assert_gate_closes_in_time(lease_or_discard(pair, replace(PROFILES["fast"], max_lease_ns=0)))


@given(PAIRS)
def test_lease_token_keepalive_and_slack_fit_within_the_deadtime(pair: tuple[int, int]) -> None:
    lease = lease_or_discard(pair)
    assert lease.lease_ns + lease.token_ns + lease.keepalive_ns + lease.slack_ns <= lease.deadtime_ns == pair[1]
    assert lease.lease_ns >= lease.keepalive_ns + lease.token_ns
    assert lease.slack_ns * PPM >= 2 * DRIFT_PPM * lease.deadtime_ns


@pytest.mark.parametrize(
    "profile, keepalive, deadtime, length, ticket, slack",
    [
        ("standard", 100, 500, 300, 50, 50),
        ("fast", 20, 100, 50, 15, 10),
        ("vm", 250, 3000, 1800, 50, 50),
        ("wan", 500, 5000, 3000, 50, 50),
    ],
)
def test_profiles_have_the_expected_lease_timing(
    profile: str, keepalive: int, deadtime: int, length: int, ticket: int, slack: int
) -> None:
    timing = PROFILES[profile]
    assert compute_lease_timing(timing) == LeaseTiming(
        length * MS, ticket * MS, keepalive * MS, slack * MS, deadtime * MS, 5000 * MS
    )
    assert needs_realtime(timing) is (profile == "fast")
    assert timing.warntime_ns == timing.deadtime_ns // 2 and timing.deadping_ns == timing.deadtime_ns
    assert timing.initdead_ns == 12 * SECOND
    assert_gate_closes_in_time(compute_lease_timing(timing))


def test_config_digest_covers_lease_parameters() -> None:
    fast = PROFILES["fast"]
    timings = [
        Timing(),
        fast,
        replace(fast, token_ns=16 * MS),
        replace(fast, slack_ns=11 * MS),
        replace(fast, max_lease_ns=0),
    ]
    digests = {ClusterConfig("c", ("a", "b"), (), (), (), timing).digest() for timing in timings}
    assert len(digests) == len(timings)


@given(PAIRS)
def test_address_lifetime_outlasts_the_gate_and_the_daemon_grace_period(pair: tuple[int, int]) -> None:
    lease = lease_or_discard(pair)
    assert address_lifetime_s(lease) * SECOND >= max(DAEMON_GRACE_NS, 4 * lease.deadtime_ns)
    assert (address_lifetime_s(lease) - 1) * SECOND < max(DAEMON_GRACE_NS, 4 * lease.deadtime_ns)
    assert address_lifetime_s(lease) * SECOND > latest_gate_close_ns(lease.lease_ns, lease)


@given(st.integers(0, HOUR), st.integers(0, 2 * HOUR))
def test_gate_timeout_rounds_down_and_is_zero_after_expiry(until_ns: int, now_ns: int) -> None:
    remaining_ms = timeout_ms(until_ns - now_ns)
    assert now_ns + remaining_ms * MS <= max(until_ns, now_ns) < now_ns + (remaining_ms + 1) * MS
    assert (remaining_ms == 0) is (until_ns - now_ns < MS)
