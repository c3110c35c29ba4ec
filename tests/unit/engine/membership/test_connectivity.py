"""The control of a network: when its silence is suspended, and what ends that."""

from __future__ import annotations

from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.heartbeat import Connectivity
from hbcore.model.timing import compute_lease_timing

MINUTE_NS = 60 * SECOND


def suspended() -> ConnectivityCheck:
    """Silent for both nodes for a minute."""
    control = ConnectivityCheck("192.168.100.254", compute_lease_timing(Timing()), 0)
    control.record_reply(SECOND, SECOND + MS)
    for at_ns in range(2 * SECOND, MINUTE_NS, 100 * MS):
        control.compare_with_peer(at_ns, Connectivity.FAILED)
    assert control.connectivity(MINUTE_NS) is Connectivity.SUSPENDED
    return control


def test_a_late_answer_to_an_old_request_does_not_make_the_fault_ones_own() -> None:
    """The kernel kept the request until ARP was answered; the peer, whose ARP was quicker, has fresh answers then."""
    control = suspended()
    control.record_reply(MINUTE_NS - 400 * MS, MINUTE_NS)
    control.compare_with_peer(MINUTE_NS, Connectivity.OK)
    assert control.connectivity(MINUTE_NS) is Connectivity.SUSPENDED
    control.record_reply(MINUTE_NS, MINUTE_NS + MS)
    assert control.connectivity(MINUTE_NS + MS) is Connectivity.OK


def test_a_fresh_answer_ends_it_and_later_silence_is_ones_own() -> None:
    control = suspended()
    control.record_reply(MINUTE_NS, MINUTE_NS + MS)
    control.compare_with_peer(MINUTE_NS + SECOND, Connectivity.OK)
    assert control.connectivity(MINUTE_NS + SECOND) is Connectivity.FAILED


def test_one_that_answers_the_peer_alone_for_longer_than_arp_takes_is_ones_own_fault() -> None:
    control = suspended()
    control.compare_with_peer(MINUTE_NS, Connectivity.OK)
    control.compare_with_peer(MINUTE_NS + 1999 * MS, Connectivity.OK)
    assert control.connectivity(MINUTE_NS + 1999 * MS) is Connectivity.SUSPENDED
    control.compare_with_peer(MINUTE_NS + 2000 * MS, Connectivity.OK)
    assert control.connectivity(MINUTE_NS + 2000 * MS) is Connectivity.FAILED
