"""What a node may conclude from what it hears, asks and sleeps through: the peer, the control, the address probe, each
alone (safety.md 1, 4 and 5).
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
ONE, TWO = "192.168.100.100", "192.168.100.101"
PEERS, OWN, FOREIGN = (bytes((2, 0, 0, 0, 0, n)) for n in (1, 2, 3))


# -- the peer ----------------------------------------------------------------------------------------------------------


def view() -> PeerView:
    return PeerView("node2", Timing(), LEASE, START, {})


def heard(at_ns: int, *, incarnation: int = 5, words: NodeReport = NodeReport()) -> HeartbeatReceived:  # noqa: B008
    return HeartbeatReceived(
        "eth0", at_ns, Heartbeat(HeartbeatHeader(b"cluster!", 1, incarnation, 0, 1, 9), words), at_ns - MS
    )


def test_what_i_slept_through_is_not_the_peers_silence() -> None:
    peer = view()
    peer.record_heartbeat(heard(START))
    peer.record_local_stall(START + 100 * MS, START + 5 * SECOND)
    assert peer.state(START + 5400 * MS) is PeerState.ONE_WAY
    assert peer.state(START + 5501 * MS) is PeerState.LOST


def test_a_beat_that_waited_in_the_queue_does_not_undo_the_stall_it_waited_for() -> None:
    peer = view()
    peer.record_local_stall(START + 100 * MS, START + 5 * SECOND)
    peer.record_heartbeat(heard(START + 200 * MS))  # the socket took no more, and lost the newer ones
    assert peer.state(START + 5400 * MS) is PeerState.ONE_WAY
    peer.record_heartbeat(heard(START + 5450 * MS))
    assert peer.state(START + 5940 * MS) is not PeerState.LOST
    assert peer.state(START + 5951 * MS) is PeerState.LOST


def test_who_was_never_heard_is_lost_after_initdead_and_a_deadtime_after_an_own_stall() -> None:
    peer, initdead_ns = view(), Timing().initdead_ns
    assert peer.state(START + initdead_ns - 1) is PeerState.NEVER_SEEN and peer.lost_at_ns() == START + initdead_ns
    peer.record_local_stall(START + initdead_ns - 200 * MS, START + initdead_ns - 100 * MS)
    assert peer.lost_at_ns() == START + initdead_ns - 100 * MS + LEASE.deadtime_ns


def test_one_short_stall_counts_whole_and_one_of_a_deadtime_is_not_short() -> None:
    peer = view()
    peer.record_heartbeat(heard(START))
    peer.record_local_stall(START + 100 * MS, START + 300 * MS)
    assert peer.lost_at_ns() == START + 300 * MS + LEASE.deadtime_ns
    for n in (1, 2):  # each awakes it anew
        to_ns = START + 300 * MS + n * 2 * LEASE.deadtime_ns
        peer.record_local_stall(to_ns - LEASE.deadtime_ns, to_ns)
        assert peer.lost_at_ns() == to_ns + LEASE.deadtime_ns


@pytest.mark.rule("probe")
def test_short_stalls_in_a_row_lengthen_by_one_deadtime_at_most() -> None:
    peer = view()
    peer.record_heartbeat(heard(START))
    for n in range(1, 20):
        peer.record_local_stall(START + n * 300 * MS, START + n * 300 * MS + 200 * MS)
    assert peer.lost_at_ns() <= START + 500 * MS + 2 * LEASE.deadtime_ns


@pytest.mark.rule("disk")
def test_the_operators_word_holds_for_one_incarnation_until_it_is_heard() -> None:
    peer = view()
    peer.record_heartbeat(heard(START))
    assert not peer.fenced
    peer.fenced_incarnation = peer.incarnation
    assert peer.fenced
    assert not peer.record_heartbeat(heard(START + SECOND)) and not peer.fenced
    peer.fenced_incarnation = peer.incarnation
    assert peer.record_heartbeat(heard(START + 2 * SECOND, incarnation=6)) and not peer.fenced
    peer.record_heartbeat(heard(START + 3 * SECOND, incarnation=1))
    assert not peer.fenced


def test_a_link_shows_its_round_trip_and_the_beats_that_came_late() -> None:
    path = PeerLink("eth0", "mcast")
    peer = PeerView("node2", Timing(), LEASE, START, {"eth0": path})
    for at_ns in (START, START + 250 * MS, START + 500 * MS + 1, START + 600 * MS):
        came = heard(at_ns)
        peer.record_heartbeat(replace(came, echo_sent_ns=at_ns - 5 * MS, rtt_ns=2 * MS))
        assert path.rtt_ns == 2 * MS
    assert list(path.late_times_ns) == [START + 500 * MS + 1]
    peer.record_heartbeat(heard(START + 700 * MS, words=NodeReport(mode=NodeMode.BYE)))
    assert peer.left and peer.left_ns == START + 700 * MS
    old = replace(heard(START + 800 * MS), echo_sent_ns=START + 800 * MS - LEASE.lease_ns - 1)
    for came in (old, replace(old, echo_sent_ns=0)):
        peer.record_heartbeat(came)
        assert (peer.two_way_ns, path.two_way_ns) == (START + 700 * MS, START + 700 * MS), "it hears me no more"
    assert not peer.left


def test_who_is_two_beats_late_is_late_and_two_way_counts_from_its_beginning() -> None:
    peer = view()
    assert peer.two_way_for_ns(START) == 0
    for n in (0, 1, 2):
        peer.record_heartbeat(heard(START + n * 100 * MS))
    assert [peer.is_late(START + 400 * MS - 1), peer.is_late(START + 400 * MS)] == [False, True]
    assert peer.two_way_for_ns(START + 450 * MS) == 450 * MS
    assert peer.two_way_for_ns(START + 500 * MS) == 0, "it is one-way by now"
    peer.record_heartbeat(heard(START + 510 * MS))
    assert peer.two_way_for_ns(START + 550 * MS) == 40 * MS


# -- the control -------------------------------------------------------------------------------------------------------


@pytest.mark.rule("lease")
def test_control_is_ok_for_a_lease_from_when_it_was_asked() -> None:
    control = ConnectivityCheck("gw", LEASE, 0)
    control.record_reply(START, START + 200 * MS)
    assert control.connectivity(START + 300 * MS) is Connectivity.OK
    assert control.connectivity(START + 301 * MS) is Connectivity.FAILED


def test_an_answer_is_late_after_one_and_a_half_beats_and_its_age_is_told_in_milliseconds() -> None:
    control = ConnectivityCheck("gw", LEASE, START, START - 37 * MS)
    assert control.overdue_at_ns(peer_heard=False) == START - 37 * MS + 150 * MS
    assert control.overdue_at_ns(peer_heard=True) == START - 37 * MS + 250 * MS
    assert [age_ms(control.last_success_ns, START + ms * MS) for ms in (0, 63_000, 65_497, 65_498, 65_499)] == [
        37, 63_037, 65_534, 65_535, 65_535
    ]  # fmt: skip
    assert age_ms(0, START) == 65_535, "it never answered"
    assert not ConnectivityCheck("gw", LEASE, START).is_ok(START)


def test_control_is_steady_after_a_deadtime_without_a_break() -> None:
    control = ConnectivityCheck("gw", LEASE, 0)
    for n in range(20):
        control.record_reply(START + n * 100 * MS, START + n * 100 * MS + MS)
        assert control.is_steady(START + n * 100 * MS + MS) is (n >= 5)
    control.reset_steady_period(START + 1900 * MS)
    assert not control.is_steady(START + 1950 * MS), "a stall or a carrier change of mine"
    control.record_reply(START + 2500 * MS, START + 2501 * MS)
    assert not control.is_steady(START + 2600 * MS), "there was a gap"


@pytest.mark.rule("0003.2", "takeover")
def test_the_veto_is_suspended_after_a_deadtime_of_both_without_control_until_it_answers() -> None:
    control = ConnectivityCheck("gw", LEASE, 0)
    control.record_reply(START, START + MS)
    for at, peers, suspended in (
        (400, Connectivity.FAILED, False),
        (800, Connectivity.FAILED, False),
        (900, Connectivity.FAILED, True),
    ):
        control.compare_with_peer(START + at * MS, peers)
        assert (control.connectivity(START + at * MS) is Connectivity.SUSPENDED) is suspended
    control.record_reply(START + 100 * MS, START + 950 * MS)
    assert control.connectivity(START + 960 * MS) is Connectivity.SUSPENDED, "the late answer to an old question"
    control.record_reply(START + 980 * MS, START + 981 * MS)
    assert control.connectivity(START + 990 * MS) is Connectivity.OK
    assert control.connectivity(START + 1400 * MS) is Connectivity.FAILED, "it was not suspended for ever"


def test_an_answer_shows_how_long_it_took_and_a_gap_of_a_lease_is_a_break() -> None:
    control = ConnectivityCheck("gw", LEASE, 0, steady_since_ns=START)
    control.record_reply(START + 10 * MS, START + 13 * MS)
    assert control.rtt_ns == 3 * MS
    for gap_ns, begins_ns in (
        (LEASE.lease_ns, START + 10 * MS),
        (LEASE.lease_ns + 1, START + 610 * MS + 1),
    ):
        sent_ns = control.last_success_ns + gap_ns
        control.record_reply(sent_ns, sent_ns + MS)
        assert control.steady_since_ns == begins_ns


@pytest.mark.parametrize(("every_ms", "restless"), [(100, False), (1000, True), (20_000, False)])
def test_a_control_that_answers_now_and_then_is_told_apart_from_a_silent_one(every_ms: int, restless: bool) -> None:
    """A router that limits ICMP to one a second was never steady, and nobody took over."""
    control = ConnectivityCheck("gw", LEASE, 0, steady_since_ns=START)
    for n in range(1, 9):
        control.record_reply(START + n * every_ms * MS, START + (n * every_ms + 1) * MS)
    last = START + 8 * every_ms * MS
    assert control.is_flapping(last + 900 * MS) is restless
    assert not control.is_flapping(last + 11_000 * MS), "it is silent now"


def test_who_alone_is_not_answered_for_longer_than_arp_takes_is_at_fault() -> None:
    control = ConnectivityCheck("gw", LEASE, 0)
    control.record_reply(START, START + MS)
    for at in (400, 900):
        control.compare_with_peer(START + at * MS, Connectivity.FAILED)
    assert control.connectivity(START + 900 * MS) is Connectivity.SUSPENDED
    control.compare_with_peer(START + SECOND, Connectivity.OK)
    control.compare_with_peer(START + SECOND + ARP_GRACE_NS - 1, Connectivity.OK)
    assert control.connectivity(START + SECOND + ARP_GRACE_NS) is Connectivity.SUSPENDED
    control.compare_with_peer(START + SECOND + ARP_GRACE_NS, Connectivity.OK)
    assert control.connectivity(START + SECOND + ARP_GRACE_NS) is Connectivity.FAILED
    again = ConnectivityCheck("gw", LEASE, 0, suspended=True)
    for second in range(1, 10):  # now the one, now the other
        again.compare_with_peer(START + second * SECOND, Connectivity.OK if second % 2 else Connectivity.SUSPENDED)
    assert again.suspended
    again.record_reply(START + 10 * SECOND, START + 10 * SECOND)
    again.suspended = True  # as if both had lost it again
    again.compare_with_peer(START + 10 * SECOND, Connectivity.OK)
    again.compare_with_peer(START + 10 * SECOND + ARP_GRACE_NS, Connectivity.OK)
    assert again.suspended, "while it answered me, the peer was not alone"


def test_while_the_peer_reaches_it_nothing_is_suspended() -> None:
    for peers in (Connectivity.OK, Connectivity.NONE):
        control = ConnectivityCheck("gw", LEASE, 0)
        control.record_reply(START, START + MS)
        control.compare_with_peer(START + 400 * MS, Connectivity.FAILED)
        control.compare_with_peer(START + 800 * MS, peers)
        control.compare_with_peer(START + 950 * MS, Connectivity.FAILED)
        assert control.connectivity(START + 950 * MS) is Connectivity.FAILED


# -- the address probe -------------------------------------------------------------------------------------------------


def asked(
    probing: AddressProbe, begun_ns: int, *answers: ProbeReply, learned: tuple[bytes, ...] = (PEERS,), lost: bool = True
) -> VipStatus:
    """A round; what it says of the address at its end. `lost`: the peer was LOST when it began."""
    event = ProbeFinished(1, begun_ns, begun_ns + 95 * MS, answers)
    probing.record_round(event, learned, (OWN,), veto=lost, expected=False)
    return probing.address_status(begun_ns + 95 * MS)


def both() -> AddressProbe:
    return AddressProbe((ONE, TWO), LEASE.deadtime_ns)


@pytest.mark.rule("probe")
def test_who_answers_for_an_address() -> None:
    assert asked(both(), START) is VipStatus.FREE
    assert asked(both(), START, ProbeReply(ONE, OWN, True)) is VipStatus.FREE, "my own answer"
    assert asked(both(), START, ProbeReply(ONE, PEERS, True)) is VipStatus.PEER
    assert asked(both(), START, ProbeReply(TWO, PEERS, True)) is VipStatus.PEER, "one answer vetoes all"
    assert asked(both(), START, ProbeReply(ONE, PEERS, False)) is VipStatus.FREE, "a switch's cache"
    assert asked(both(), START, ProbeReply(ONE, FOREIGN, True)) is VipStatus.FOREIGN
    assert asked(both(), START, ProbeReply(ONE, FOREIGN, False), learned=()) is VipStatus.PEER, (
        "anybody may be the peer"
    )
    assert both().address_status(START) is VipStatus.UNKNOWN
    assert AddressProbe((), LEASE.deadtime_ns).address_status(START) is VipStatus.NONE


@pytest.mark.rule("probe")
def test_a_round_of_long_ago_says_nothing() -> None:
    probing = both()
    assert asked(probing, START) is VipStatus.FREE
    assert probing.address_status(START + 395 * MS) is VipStatus.FREE
    assert probing.address_status(START + 396 * MS) is VipStatus.UNKNOWN


def test_after_a_veto_the_silence_counts_from_the_first_silent_round_to_the_nanosecond() -> None:
    for short_ns, still in ((1, VipStatus.PEER), (0, VipStatus.FREE)):
        probing = both()
        asked(probing, START, ProbeReply(ONE, PEERS, True))
        assert asked(probing, START + 100 * MS) is VipStatus.PEER
        last_ns = START + 100 * MS + LEASE.deadtime_ns - 95 * MS - short_ns
        assert asked(probing, last_ns) is still


def test_the_machine_is_known_by_its_base_address_and_its_mac() -> None:
    probing = both()
    probing.peer_base_ips = ("192.168.100.2",)
    for ip, mac, learned, answers in (
        ("192.168.100.2", PEERS, (PEERS,), True), ("192.168.100.2", FOREIGN, (PEERS,), False),
        (ONE, PEERS, (PEERS,), False), ("192.168.100.2", FOREIGN, (), True), (ONE, FOREIGN, (), False),
    ):  # fmt: skip
        asked(probing, START, ProbeReply(ip, mac, True), learned=learned)
        assert probing.peer_host_answered is answers, (ip, mac, learned)


def test_rounds_in_which_it_should_have_answered_are_counted_and_an_answer_is_kept() -> None:
    probing = both()
    for n, (expected, answers) in enumerate(
        [(True, False), (True, False), (False, False), (True, True), (True, False)]
    ):
        found = (ProbeReply(ONE, PEERS, True),) * answers
        probing.record_round(
            ProbeFinished(1, START + n, START + n + 1, found), (PEERS,), (OWN,), veto=False, expected=expected
        )
        assert probing.next_round_ns == START + n + 100 * MS
    assert probing.expected_rounds == 4 and probing.peer_ever_answered


def test_a_veto_that_holds_is_asked_about_once_a_second() -> None:
    probing = both()
    asked(probing, START, ProbeReply(ONE, PEERS, True))
    probing.throttle_if_vetoed()
    assert probing.next_round_ns == START + SECOND
    asked(probing, START + SECOND)
    probing.throttle_if_vetoed()
    assert probing.next_round_ns == START + 1100 * MS, "silence is measured closely"
    other = both()
    asked(other, START, ProbeReply(ONE, PEERS, True), lost=False)
    other.throttle_if_vetoed()
    assert other.next_round_ns == START + 100 * MS, "no veto, no pace"


def test_four_foreign_hosts_are_named_at_most() -> None:
    probing = both()
    macs = [bytes((2, 0, 0, 0, 9, n)) for n in range(6)]
    asked(probing, START, *(ProbeReply(ONE, mac, True) for mac in reversed(macs)))
    assert probing.foreign_macs == tuple(macs[:4])


@pytest.mark.rule("S6")
def test_after_a_veto_the_address_must_be_silent_for_a_deadtime() -> None:
    probing = both()
    asked(probing, START, ProbeReply(ONE, PEERS, True))
    said = [asked(probing, START + n * 100 * MS) for n in range(1, 8)]
    assert said == [VipStatus.PEER] * 5 + [VipStatus.FREE] * 2
    asked(probing, START + 800 * MS, ProbeReply(ONE, PEERS, True))
    assert asked(probing, START + 900 * MS) is VipStatus.PEER, "each answer begins it anew"


def test_an_answer_from_before_the_loss_was_right_and_is_no_veto() -> None:
    probing = both()
    assert asked(probing, START, ProbeReply(ONE, PEERS, True), lost=False) is VipStatus.PEER
    assert asked(probing, START + 100 * MS) is VipStatus.FREE


def test_a_foreign_holder_is_asked_three_times_over_three_seconds() -> None:
    probing = both()
    said = [asked(probing, START + n * SECOND, ProbeReply(ONE, FOREIGN, True)) for n in range(4)]
    assert said == [VipStatus.FOREIGN] * 3 + [VipStatus.FREE]
    probing = both()
    said = [asked(probing, START + n * SECOND, ProbeReply(ONE, FOREIGN, True)) for n in (0, 1, 2)]
    first_ns = probing.foreign_since_ns
    assert [probing.is_conflict_confirmed(first_ns + ns) for ns in (3 * SECOND - 1, 3 * SECOND)] == [False, True]
    probing = both()
    asked(probing, START, ProbeReply(ONE, FOREIGN, True))
    assert asked(probing, START + 3100 * MS, ProbeReply(ONE, FOREIGN, True)) is VipStatus.FOREIGN, (
        "two rounds are not three"
    )


def test_what_was_silent_before_a_stall_counts_for_nothing() -> None:
    probing = both()
    asked(probing, START)
    probing.discard_results()
    assert probing.address_status(START + 100 * MS) is VipStatus.UNKNOWN


def test_a_stall_does_not_lift_a_veto() -> None:
    probing = both()
    assert asked(probing, START, ProbeReply(ONE, PEERS, True)) is VipStatus.PEER
    probing.discard_results()
    assert asked(probing, START + 10 * SECOND) is VipStatus.PEER, "the first silent round begins it"
    assert asked(probing, START + 10 * SECOND + 300 * MS) is VipStatus.PEER
    assert asked(probing, START + 10 * SECOND + 600 * MS) is VipStatus.FREE


def test_a_round_that_could_not_be_sent_is_made_again_soon() -> None:
    one = both()
    one.pending_id = 7
    one.record_send_failure(START)
    assert one.pending_id == 0 and 0 < one.next_round_ns - START <= SECOND
