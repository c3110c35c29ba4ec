"""Failure detection by `PeerView`, `ConnectivityCheck` and `AddressProbe`.

Each class is tested in isolation: the tests feed it timed observations and check the state that it derives.
See docs/design/heartbeats.md#contact and docs/design/two-nodes.md.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.membership.connectivity import ARP_GRACE_NS, ConnectivityCheck
from hbcore.engine.membership.peer import PeerLink, PeerView
from hbcore.engine.policy.two_node_table import PeerState, VipStatus
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.events import HeartbeatReceived, ProbeFinished, ProbeReply
from hbcore.model.heartbeat import Connectivity, Heartbeat, HeartbeatHeader, NodeMode, NodeReport, age_ms
from hbcore.model.timing import compute_lease_timing

LEASE = compute_lease_timing(Timing())
START = 1000 * SECOND
FIRST_IP, SECOND_IP = "192.168.100.100", "192.168.100.101"
PEER_MAC, LOCAL_MAC, FOREIGN_MAC = (bytes((2, 0, 0, 0, 0, n)) for n in (1, 2, 3))


# -- Peer state --------------------------------------------------------------------------------------------------------


def peer_view() -> PeerView:
    return PeerView("node2", Timing(), LEASE, START, {})


def heartbeat_at(at_ns: int, *, incarnation: int = 5, report: NodeReport = NodeReport()) -> HeartbeatReceived:  # noqa: B008
    return HeartbeatReceived(
        "eth0", at_ns, Heartbeat(HeartbeatHeader(b"cluster!", 1, incarnation, 0, 1, 9), report), at_ns - MS
    )


def test_local_stall_does_not_count_as_peer_silence() -> None:
    peer = peer_view()
    peer.record_heartbeat(heartbeat_at(START))
    peer.record_local_stall(START + 100 * MS, START + 5 * SECOND)
    assert peer.state(START + 5400 * MS) is PeerState.ONE_WAY
    assert peer.state(START + 5501 * MS) is PeerState.LOST


def test_heartbeat_queued_during_a_stall_does_not_cancel_the_stall_extension() -> None:
    peer = peer_view()
    peer.record_local_stall(START + 100 * MS, START + 5 * SECOND)
    peer.record_heartbeat(heartbeat_at(START + 200 * MS))  # the socket was full and dropped the newer ones
    assert peer.state(START + 5400 * MS) is PeerState.ONE_WAY
    peer.record_heartbeat(heartbeat_at(START + 5450 * MS))
    assert peer.state(START + 5940 * MS) is not PeerState.LOST
    assert peer.state(START + 5951 * MS) is PeerState.LOST


def test_unheard_peer_is_lost_after_initdead_or_a_deadtime_after_a_stall() -> None:
    peer, initdead_ns = peer_view(), Timing().initdead_ns
    assert peer.state(START + initdead_ns - 1) is PeerState.NEVER_SEEN and peer.lost_at_ns() == START + initdead_ns
    peer.record_local_stall(START + initdead_ns - 200 * MS, START + initdead_ns - 100 * MS)
    assert peer.lost_at_ns() == START + initdead_ns - 100 * MS + LEASE.deadtime_ns


def test_first_short_stall_and_every_long_stall_restart_the_deadtime() -> None:
    peer = peer_view()
    peer.record_heartbeat(heartbeat_at(START))
    peer.record_local_stall(START + 100 * MS, START + 300 * MS)
    assert peer.lost_at_ns() == START + 300 * MS + LEASE.deadtime_ns
    for n in (1, 2):  # each long stall restarts the deadtime
        to_ns = START + 300 * MS + n * 2 * LEASE.deadtime_ns
        peer.record_local_stall(to_ns - LEASE.deadtime_ns, to_ns)
        assert peer.lost_at_ns() == to_ns + LEASE.deadtime_ns


@pytest.mark.rule("probe")
def test_repeated_short_stalls_add_at_most_one_deadtime() -> None:
    peer = peer_view()
    peer.record_heartbeat(heartbeat_at(START))
    for n in range(1, 20):
        peer.record_local_stall(START + n * 300 * MS, START + n * 300 * MS + 200 * MS)
    assert peer.lost_at_ns() <= START + 500 * MS + 2 * LEASE.deadtime_ns


@pytest.mark.rule("disk")
def test_power_off_confirmation_ends_with_any_heartbeat() -> None:
    peer = peer_view()
    peer.record_heartbeat(heartbeat_at(START))
    assert not peer.confirmation
    peer.confirm_off(START, by_device=False)
    assert peer.confirmation
    assert not peer.record_heartbeat(heartbeat_at(START + SECOND)) and not peer.confirmation
    peer.confirm_off(START, by_device=False)
    assert peer.record_heartbeat(heartbeat_at(START + 2 * SECOND, incarnation=6)) and not peer.confirmation
    peer.record_heartbeat(heartbeat_at(START + 3 * SECOND, incarnation=1))
    assert not peer.confirmation


def test_link_records_round_trip_time_late_heartbeats_and_two_way_contact() -> None:
    link = PeerLink("eth0", "mcast")
    peer = PeerView("node2", Timing(), LEASE, START, {"eth0": link})
    for at_ns in (START, START + 250 * MS, START + 500 * MS + 1, START + 600 * MS):
        event = heartbeat_at(at_ns)
        peer.record_heartbeat(replace(event, echo_sent_ns=at_ns - 5 * MS, rtt_ns=2 * MS))
        assert link.rtt_ns == 2 * MS
    assert list(link.late_times_ns) == [START + 500 * MS + 1]
    peer.record_heartbeat(heartbeat_at(START + 700 * MS, report=NodeReport(mode=NodeMode.BYE)))
    assert peer.left and peer.left_ns == START + 700 * MS
    old = replace(heartbeat_at(START + 800 * MS), echo_sent_ns=START + 800 * MS - LEASE.lease_ns - 1)
    for event in (old, replace(old, echo_sent_ns=0)):
        peer.record_heartbeat(event)
        assert (peer.two_way_ns, link.two_way_ns) == (START + 700 * MS, START + 700 * MS), (
            "a stale or missing echo is not two-way contact"
        )
    assert not peer.left


def test_peer_is_late_after_two_keepalives_and_two_way_time_restarts_after_a_break() -> None:
    peer = peer_view()
    assert peer.two_way_for_ns(START) == 0
    for n in (0, 1, 2):
        peer.record_heartbeat(heartbeat_at(START + n * 100 * MS))
    assert [peer.is_late(START + 400 * MS - 1), peer.is_late(START + 400 * MS)] == [False, True]
    assert peer.two_way_for_ns(START + 450 * MS) == 450 * MS
    assert peer.two_way_for_ns(START + 500 * MS) == 0, "contact is one-way by now"
    peer.record_heartbeat(heartbeat_at(START + 510 * MS))
    assert peer.two_way_for_ns(START + 550 * MS) == 40 * MS


# -- Connectivity check ------------------------------------------------------------------------------------------------


@pytest.mark.rule("lease")
def test_connectivity_is_ok_for_a_lease_time_after_the_ping_was_sent() -> None:
    check = ConnectivityCheck("gw", LEASE, 0)
    check.record_reply(START, START + 200 * MS)
    assert check.connectivity(START + 300 * MS) is Connectivity.OK
    assert check.connectivity(START + 301 * MS) is Connectivity.FAILED


def test_ping_overdue_time_depends_on_peer_contact_and_reply_age_is_clamped() -> None:
    check = ConnectivityCheck("gw", LEASE, START, START - 37 * MS)
    assert check.overdue_at_ns(peer_heard=False) == START - 37 * MS + 150 * MS
    assert check.overdue_at_ns(peer_heard=True) == START - 37 * MS + 250 * MS
    assert [age_ms(check.last_success_ns, START + ms * MS) for ms in (0, 63_000, 65_497, 65_498, 65_499)] == [
        37,
        63_037,
        65_534,
        65_535,
        65_535,
    ]
    assert age_ms(0, START) == 65_535, "the target has never replied"
    assert not ConnectivityCheck("gw", LEASE, START).is_ok(START)


def test_connectivity_is_steady_after_a_deadtime_without_a_gap() -> None:
    check = ConnectivityCheck("gw", LEASE, 0)
    for n in range(20):
        check.record_reply(START + n * 100 * MS, START + n * 100 * MS + MS)
        assert check.is_steady(START + n * 100 * MS + MS) is (n >= 5)
    check.reset_steady_period(START + 1900 * MS)
    assert not check.is_steady(START + 1950 * MS), "a local stall or carrier change restarts the steady period"
    check.record_reply(START + 2500 * MS, START + 2501 * MS)
    assert not check.is_steady(START + 2600 * MS), "there was a gap"


@pytest.mark.rule("P2", "takeover")
def test_check_is_suspended_after_a_deadtime_of_failure_on_both_nodes_until_a_reply() -> None:
    check = ConnectivityCheck("gw", LEASE, 0)
    check.record_reply(START, START + MS)
    for at, peer_connectivity, suspended in (
        (400, Connectivity.FAILED, False),
        (800, Connectivity.FAILED, False),
        (900, Connectivity.FAILED, True),
    ):
        check.compare_with_peer(START + at * MS, peer_connectivity)
        assert (check.connectivity(START + at * MS) is Connectivity.SUSPENDED) is suspended
    check.record_reply(START + 100 * MS, START + 950 * MS)
    assert check.connectivity(START + 960 * MS) is Connectivity.SUSPENDED, (
        "a late reply to an old ping must not end the suspension"
    )
    check.record_reply(START + 980 * MS, START + 981 * MS)
    assert check.connectivity(START + 990 * MS) is Connectivity.OK
    assert check.connectivity(START + 1400 * MS) is Connectivity.FAILED, "the suspension has ended"


def test_reply_records_its_round_trip_time_and_a_long_gap_restarts_the_steady_period() -> None:
    check = ConnectivityCheck("gw", LEASE, 0, steady_since_ns=START)
    check.record_reply(START + 10 * MS, START + 13 * MS)
    assert check.rtt_ns == 3 * MS
    for gap_ns, steady_since_ns in (
        (LEASE.lease_ns, START + 10 * MS),
        (LEASE.lease_ns + 1, START + 610 * MS + 1),
    ):
        sent_ns = check.last_success_ns + gap_ns
        check.record_reply(sent_ns, sent_ns + MS)
        assert check.steady_since_ns == steady_since_ns


@pytest.mark.parametrize(("every_ms", "restless"), [(100, False), (1000, True), (20_000, False)])
def test_intermittent_replies_are_detected_as_flapping(every_ms: int, restless: bool) -> None:
    """A router that limits ICMP to one reply per second is never steady, which prevents every takeover."""
    check = ConnectivityCheck("gw", LEASE, 0, steady_since_ns=START)
    for n in range(1, 9):
        check.record_reply(START + n * every_ms * MS, START + (n * every_ms + 1) * MS)
    last_ns = START + 8 * every_ms * MS
    assert check.is_flapping(last_ns + 900 * MS) is restless
    assert not check.is_flapping(last_ns + 11_000 * MS), "a silent target is not flapping"


def test_suspended_check_fails_once_only_the_peer_has_had_replies_for_the_arp_grace() -> None:
    check = ConnectivityCheck("gw", LEASE, 0)
    check.record_reply(START, START + MS)
    for at in (400, 900):
        check.compare_with_peer(START + at * MS, Connectivity.FAILED)
    assert check.connectivity(START + 900 * MS) is Connectivity.SUSPENDED
    check.compare_with_peer(START + SECOND, Connectivity.OK)
    check.compare_with_peer(START + SECOND + ARP_GRACE_NS - 1, Connectivity.OK)
    assert check.connectivity(START + SECOND + ARP_GRACE_NS) is Connectivity.SUSPENDED
    check.compare_with_peer(START + SECOND + ARP_GRACE_NS, Connectivity.OK)
    assert check.connectivity(START + SECOND + ARP_GRACE_NS) is Connectivity.FAILED
    alternating = ConnectivityCheck("gw", LEASE, 0, suspended=True)
    for second in range(1, 10):  # the peer's connectivity alternates
        alternating.compare_with_peer(
            START + second * SECOND, Connectivity.OK if second % 2 else Connectivity.SUSPENDED
        )
    assert alternating.suspended
    alternating.record_reply(START + 10 * SECOND, START + 10 * SECOND)
    alternating.suspended = True  # as if both nodes had lost the target again
    alternating.compare_with_peer(START + 10 * SECOND, Connectivity.OK)
    alternating.compare_with_peer(START + 10 * SECOND + ARP_GRACE_NS, Connectivity.OK)
    assert alternating.suspended, "the grace period must not run while this node gets replies too"


def test_check_is_not_suspended_unless_the_peer_fails_continuously() -> None:
    for peer_connectivity in (Connectivity.OK, Connectivity.NONE):
        check = ConnectivityCheck("gw", LEASE, 0)
        check.record_reply(START, START + MS)
        check.compare_with_peer(START + 400 * MS, Connectivity.FAILED)
        check.compare_with_peer(START + 800 * MS, peer_connectivity)
        check.compare_with_peer(START + 950 * MS, Connectivity.FAILED)
        assert check.connectivity(START + 950 * MS) is Connectivity.FAILED


# -- Address probe -----------------------------------------------------------------------------------------------------


def run_round(
    probe: AddressProbe,
    start_ns: int,
    *replies: ProbeReply,
    learned: tuple[bytes, ...] = (PEER_MAC,),
    lost: bool = True,
) -> VipStatus:
    """Record a probe round and return the address status at its end.

    `learned` holds the peer's known MAC addresses, and `lost` is true if the peer was lost when the round began.
    """
    event = ProbeFinished(1, start_ns, start_ns + 95 * MS, replies)
    probe.record_round(event, learned, (LOCAL_MAC,), veto=lost, expected=False)
    return probe.address_status(start_ns + 95 * MS)


def two_address_probe() -> AddressProbe:
    return AddressProbe((FIRST_IP, SECOND_IP), LEASE.deadtime_ns)


@pytest.mark.rule("probe")
def test_address_status_depends_on_which_host_replies() -> None:
    assert run_round(two_address_probe(), START) is VipStatus.FREE
    assert run_round(two_address_probe(), START, ProbeReply(FIRST_IP, LOCAL_MAC, True)) is VipStatus.FREE, (
        "this node's own reply is ignored"
    )
    assert run_round(two_address_probe(), START, ProbeReply(FIRST_IP, PEER_MAC, True)) is VipStatus.PEER
    assert run_round(two_address_probe(), START, ProbeReply(SECOND_IP, PEER_MAC, True)) is VipStatus.PEER, (
        "a reply for one address vetoes the whole group"
    )
    assert run_round(two_address_probe(), START, ProbeReply(FIRST_IP, PEER_MAC, False)) is VipStatus.FREE, (
        "an unconfirmed reply may come from a switch's cache"
    )
    assert run_round(two_address_probe(), START, ProbeReply(FIRST_IP, FOREIGN_MAC, True)) is VipStatus.FOREIGN
    assert (
        run_round(two_address_probe(), START, ProbeReply(FIRST_IP, FOREIGN_MAC, False), learned=()) is VipStatus.PEER
    ), "any host may be the peer while its MAC address is unknown"
    assert two_address_probe().address_status(START) is VipStatus.UNKNOWN
    assert AddressProbe((), LEASE.deadtime_ns).address_status(START) is VipStatus.NONE


@pytest.mark.rule("probe")
def test_stale_probe_round_gives_an_unknown_status() -> None:
    probe = two_address_probe()
    assert run_round(probe, START) is VipStatus.FREE
    assert probe.address_status(START + 395 * MS) is VipStatus.FREE
    assert probe.address_status(START + 396 * MS) is VipStatus.UNKNOWN


def test_veto_ends_exactly_a_deadtime_after_the_first_silent_round() -> None:
    for short_ns, expected in ((1, VipStatus.PEER), (0, VipStatus.FREE)):
        probe = two_address_probe()
        run_round(probe, START, ProbeReply(FIRST_IP, PEER_MAC, True))
        assert run_round(probe, START + 100 * MS) is VipStatus.PEER
        last_ns = START + 100 * MS + LEASE.deadtime_ns - 95 * MS - short_ns
        assert run_round(probe, last_ns) is expected


def test_peer_host_is_identified_by_its_base_address_and_mac() -> None:
    probe = two_address_probe()
    probe.peer_base_ips = ("192.168.100.2",)
    for ip, mac, learned, answers in (
        ("192.168.100.2", PEER_MAC, (PEER_MAC,), True),
        ("192.168.100.2", FOREIGN_MAC, (PEER_MAC,), False),
        (FIRST_IP, PEER_MAC, (PEER_MAC,), False),
        ("192.168.100.2", FOREIGN_MAC, (), True),
        (FIRST_IP, FOREIGN_MAC, (), False),
    ):
        run_round(probe, START, ProbeReply(ip, mac, True), learned=learned)
        assert probe.peer_host_answered is answers, (ip, mac, learned)


def test_rounds_with_an_expected_reply_are_counted_and_any_reply_is_remembered() -> None:
    probe = two_address_probe()
    for n, (expected, answers) in enumerate(
        [(True, False), (True, False), (False, False), (True, True), (True, False)]
    ):
        replies = (ProbeReply(FIRST_IP, PEER_MAC, True),) * answers
        probe.record_round(
            ProbeFinished(1, START + n, START + n + 1, replies),
            (PEER_MAC,),
            (LOCAL_MAC,),
            veto=False,
            expected=expected,
        )
        assert probe.next_round_ns == START + n + 100 * MS
    assert probe.expected_rounds == 4 and probe.peer_ever_answered


def test_probing_slows_to_once_a_second_during_a_veto() -> None:
    probe = two_address_probe()
    run_round(probe, START, ProbeReply(FIRST_IP, PEER_MAC, True))
    probe.throttle_if_vetoed()
    assert probe.next_round_ns == START + SECOND
    run_round(probe, START + SECOND)
    probe.throttle_if_vetoed()
    assert probe.next_round_ns == START + 1100 * MS, "a silent round restores the full rate"
    unvetoed = two_address_probe()
    run_round(unvetoed, START, ProbeReply(FIRST_IP, PEER_MAC, True), lost=False)
    unvetoed.throttle_if_vetoed()
    assert unvetoed.next_round_ns == START + 100 * MS, "probing is not throttled without a veto"


def test_at_most_four_foreign_macs_are_recorded() -> None:
    probe = two_address_probe()
    macs = [bytes((2, 0, 0, 0, 9, n)) for n in range(6)]
    run_round(probe, START, *(ProbeReply(FIRST_IP, mac, True) for mac in reversed(macs)))
    assert probe.foreign_macs == tuple(macs[:4])


@pytest.mark.rule("S6")
def test_address_must_be_silent_for_a_deadtime_after_a_veto() -> None:
    probe = two_address_probe()
    run_round(probe, START, ProbeReply(FIRST_IP, PEER_MAC, True))
    statuses = [run_round(probe, START + n * 100 * MS) for n in range(1, 8)]
    assert statuses == [VipStatus.PEER] * 5 + [VipStatus.FREE] * 2
    run_round(probe, START + 800 * MS, ProbeReply(FIRST_IP, PEER_MAC, True))
    assert run_round(probe, START + 900 * MS) is VipStatus.PEER, "each reply restarts the wait"


def test_reply_from_before_the_peer_was_lost_is_not_a_veto() -> None:
    probe = two_address_probe()
    assert run_round(probe, START, ProbeReply(FIRST_IP, PEER_MAC, True), lost=False) is VipStatus.PEER
    assert run_round(probe, START + 100 * MS) is VipStatus.FREE


def test_foreign_host_is_probed_three_times_over_three_seconds() -> None:
    probe = two_address_probe()
    statuses = [run_round(probe, START + n * SECOND, ProbeReply(FIRST_IP, FOREIGN_MAC, True)) for n in range(4)]
    assert statuses == [VipStatus.FOREIGN] * 3 + [VipStatus.FREE]
    probe = two_address_probe()
    statuses = [run_round(probe, START + n * SECOND, ProbeReply(FIRST_IP, FOREIGN_MAC, True)) for n in (0, 1, 2)]
    first_ns = probe.foreign_since_ns
    assert [probe.is_conflict_confirmed(first_ns + ns) for ns in (3 * SECOND - 1, 3 * SECOND)] == [False, True]
    probe = two_address_probe()
    run_round(probe, START, ProbeReply(FIRST_IP, FOREIGN_MAC, True))
    assert run_round(probe, START + 3100 * MS, ProbeReply(FIRST_IP, FOREIGN_MAC, True)) is VipStatus.FOREIGN, (
        "a conflict needs three rounds"
    )


def test_silent_round_from_before_a_stall_is_discarded() -> None:
    probe = two_address_probe()
    run_round(probe, START)
    probe.discard_results()
    assert probe.address_status(START + 100 * MS) is VipStatus.UNKNOWN


def test_stall_does_not_lift_a_veto() -> None:
    probe = two_address_probe()
    assert run_round(probe, START, ProbeReply(FIRST_IP, PEER_MAC, True)) is VipStatus.PEER
    probe.discard_results()
    assert run_round(probe, START + 10 * SECOND) is VipStatus.PEER, "the wait starts with the first silent round"
    assert run_round(probe, START + 10 * SECOND + 300 * MS) is VipStatus.PEER
    assert run_round(probe, START + 10 * SECOND + 600 * MS) is VipStatus.FREE


def test_round_that_could_not_be_sent_is_retried_within_a_second() -> None:
    probe = two_address_probe()
    probe.pending_id = 7
    probe.record_send_failure(START)
    assert probe.pending_id == 0 and 0 < probe.next_round_ns - START <= SECOND
