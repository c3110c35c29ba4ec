"""The end of a connectivity check's suspension, judged by the state that `ConnectivityCheck` reports."""

from __future__ import annotations

from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.heartbeat import Connectivity
from hbcore.model.timing import compute_lease_timing

MINUTE_NS = 60 * SECOND


def suspended_check() -> ConnectivityCheck:
    """Return a check whose target has answered neither node for a minute."""
    check = ConnectivityCheck("192.168.100.254", compute_lease_timing(Timing()), 0)
    check.record_reply(SECOND, SECOND + MS)
    for at_ns in range(2 * SECOND, MINUTE_NS, 100 * MS):
        check.compare_with_peer(at_ns, Connectivity.FAILED)
    assert check.connectivity(MINUTE_NS) is Connectivity.SUSPENDED
    return check


def test_late_reply_to_an_old_request_does_not_end_the_suspension() -> None:
    """The kernel queued the request until ARP resolved. The peer resolved it sooner and already has fresh replies."""
    check = suspended_check()
    check.record_reply(MINUTE_NS - 400 * MS, MINUTE_NS)
    check.compare_with_peer(MINUTE_NS, Connectivity.OK)
    assert check.connectivity(MINUTE_NS) is Connectivity.SUSPENDED
    check.record_reply(MINUTE_NS, MINUTE_NS + MS)
    assert check.connectivity(MINUTE_NS + MS) is Connectivity.OK


def test_fresh_reply_ends_the_suspension_and_later_silence_is_a_failure() -> None:
    check = suspended_check()
    check.record_reply(MINUTE_NS, MINUTE_NS + MS)
    check.compare_with_peer(MINUTE_NS + SECOND, Connectivity.OK)
    assert check.connectivity(MINUTE_NS + SECOND) is Connectivity.FAILED


def test_check_fails_if_only_the_peer_gets_replies_for_the_arp_grace_period() -> None:
    check = suspended_check()
    check.compare_with_peer(MINUTE_NS, Connectivity.OK)
    check.compare_with_peer(MINUTE_NS + 1999 * MS, Connectivity.OK)
    assert check.connectivity(MINUTE_NS + 1999 * MS) is Connectivity.SUSPENDED
    check.compare_with_peer(MINUTE_NS + 2000 * MS, Connectivity.OK)
    assert check.connectivity(MINUTE_NS + 2000 * MS) is Connectivity.FAILED
