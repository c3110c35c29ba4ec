"""Pulse's core: order, nonce, replay, restarts, leases and vouching, each on its own."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.membership.peer import PeerLink, PeerView
from hbcore.engine.pulse.core import MAX_SEND_TIMES, PulseCore
from hbcore.engine.pulse.effects import ForwardEvent, PulseEffect, RemoveAddresses, RenewLeases, SendHeartbeat, SendPing
from hbcore.engine.pulse.leases import RenewalResult
from hbcore.engine.pulse.peer_session import LISTEN_INTERVALS, MAX_INCARNATIONS, HeartbeatClass
from hbcore.ipc import protocol
from hbcore.model.config import MS, SECOND, Timing, Voters
from hbcore.model.effects import HeldLease, PublishReport, ReportEvidence, SetLeases
from hbcore.model.events import (
    DuplicateNodeName,
    GroupsAbandoned,
    HeartbeatReceived,
    LeaseExpired,
    PingReplied,
    ProcessStalled,
    ReceiveQueueDrained,
)
from hbcore.model.heartbeat import (
    Echo,
    GroupReport,
    Heartbeat,
    HeartbeatHeader,
    InterfaceInfo,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from hbcore.model.timing import DAEMON_GRACE_NS, PROFILES, LeaseEvidence, compute_lease_expiry, compute_lease_timing

ID = b"cluster!"
NONCE, PEERS = 1111, 2222
START = 1000 * SECOND
HELD = HeldLease("web", 7, "gw", alone=False, light=True)
WORDS = NodeReport(NodeMode.ONLINE, groups=(GroupReport(7, OwnershipState.HOLDS, 5, ready=True),))


def born(now: int = START, *, resumed: bool = False, guard: str = "none") -> PulseCore:
    return PulseCore(
        node_index=0,
        cluster=ID,
        incarnation=10,
        generation=0,
        nonce=NONCE,
        timing=Timing(),
        ping_targets=("gw",),
        now_ns=now,
        resumed=resumed,
        guard_error=guard,
    )


def heart(now: int = START, words: NodeReport = WORDS) -> PulseCore:
    """One that has listened long enough to speak now."""
    one = born(now)
    for at in (now - LISTEN_INTERVALS * 100 * MS, now):
        one.on_daemon_changed(at)
        one.handle_daemon_message(at, PublishReport(words))
    return one


def beat(
    seq: int, *, key: tuple[int, int] = (50, 0), your: int = NONCE, echo: int = 0, words: NodeReport = WORDS
) -> Heartbeat:
    return Heartbeat(HeartbeatHeader(ID, 1, *key, seq, PEERS, (Echo(0, your, echo),)), words)


def run(one: PulseCore, now: int, until: int, *, step: int = 10 * MS) -> list[tuple[int, PulseEffect]]:
    """Call timer() as the loop would."""
    out = []
    while now < until:
        now = min(max(one.next_deadline(now), now + MS), until, now + step)
        out += [(now, effect) for effect in one.on_timer(now)]
    return out


def echoed(out: list[PulseEffect]) -> list[int]:
    """Whose nonces the beats among these echo."""
    return [
        echo.nonce for effect in out if isinstance(effect, SendHeartbeat) for echo in effect.heartbeat.header.echoes
    ]


@pytest.mark.rule("beats")
def test_a_beat_that_does_not_echo_my_nonce_changes_nothing_but_whom_i_echo() -> None:
    one = heart()
    assert one.receive_heartbeat("eth0", START, beat(1, your=0)) == (HeartbeatClass.UNPROVEN, None)
    assert one.last_heard_ns == 0
    assert set(echoed([e for _, e in run(one, START, START + 100 * MS)])) == {PEERS}
    assert one.receive_heartbeat("eth0", START, beat(2))[0] is HeartbeatClass.ACCEPTED


@pytest.mark.rule("beats")
def test_order_copies_and_repeats() -> None:
    one = heart()
    assert one.receive_heartbeat("eth0", START, beat(5))[0] is HeartbeatClass.ACCEPTED
    assert one.receive_heartbeat("eth1", START, beat(5))[0] is HeartbeatClass.REPEAT
    assert one.receive_heartbeat("eth0", START, beat(5))[0] is HeartbeatClass.REPLAYED
    assert one.receive_heartbeat("eth1", START, beat(4))[0] is HeartbeatClass.REPLAYED
    assert one.receive_heartbeat("eth0", START, beat(4))[0] is HeartbeatClass.REPLAYED
    assert (
        one.receive_heartbeat("eth0", START, replace(beat(9), header=replace(beat(9).header, node=0)))[0]
        is HeartbeatClass.OWN
    )
    assert one.receive_heartbeat("eth0", START, beat(100))[0] is HeartbeatClass.ACCEPTED
    assert one.receive_heartbeat("eth1", START, beat(89))[0] is HeartbeatClass.REPLAYED, (
        "another link may lag by two deadtimes, not more"
    )
    assert one.receive_heartbeat("eth1", START, beat(90))[0] is HeartbeatClass.REPEAT


@pytest.mark.rule("beats")
def test_the_last_heartbeats_of_a_dead_node_sent_again_by_a_link_that_had_failed_are_no_life() -> None:
    """There they were never heard. Each one held up a takeover by a deadtime."""
    one = heart()
    view = PeerView(
        "b",
        Timing(),
        compute_lease_timing(Timing()),
        START,
        {name: PeerLink(name, "mcast") for name in ("eth0", "eth1")},
    )
    for link, at in (("eth0", START), ("eth1", START + 400 * MS)):
        for seq in range(1, 11):
            kind, told = one.receive_heartbeat(link, at + seq * MS, beat(seq))
            assert kind is (HeartbeatClass.ACCEPTED if link == "eth0" else HeartbeatClass.REPEAT)
            assert told is not None and isinstance(told.event, HeartbeatReceived)
            view.record_heartbeat(told.event)
    assert one.last_heard_ns == view.heard_ns == START + 10 * MS
    assert view.lost_at_ns() == START + 510 * MS and view.links["eth1"].heard_ns == START + 410 * MS


MINE, THEIRS = InterfaceInfo(b"\2\0\0\0\0\1", "10.0.0.1"), InterfaceInfo(b"\2\0\0\0\0\2", "10.0.0.2")


@pytest.mark.parametrize(
    ("known", "nonce", "said", "kind"),
    [
        ((MINE,), 3, (THEIRS,), HeartbeatClass.DUPLICATE_NAME),
        ((MINE,), 3, (MINE, THEIRS), HeartbeatClass.DUPLICATE_NAME),
        ((MINE,), 3, (MINE,), HeartbeatClass.OWN),  # a recording of an older life of mine
        ((MINE,), 3, (), HeartbeatClass.OWN),  # it has not said yet
        ((MINE,), NONCE, (THEIRS,), HeartbeatClass.OWN),  # a card that I had a moment ago
        ((), 3, (THEIRS,), HeartbeatClass.OWN),  # I do not know my own yet
    ],
)
def test_another_machine_of_my_name_is_told_from_me_by_its_card(
    known: tuple[InterfaceInfo, ...], nonce: int, said: tuple[InterfaceInfo, ...], kind: HeartbeatClass
) -> None:
    for incarnation in (9, 10, 11):
        one = heart()
        one.handle_daemon_message(START, PublishReport(replace(WORDS, interfaces=known)))
        other = Heartbeat(HeartbeatHeader(ID, 0, incarnation, 0, 9, nonce), replace(WORDS, interfaces=said))
        one.receive_heartbeat("eth0", START, replace(other, header=replace(other.header, seq=8)))
        assert one.receive_heartbeat("eth0", START, other)[0] is kind
        assert one.last_heard_ns == 0, "it is nobody's life"


def of_my_name(seq: int = 9, mode: NodeMode = NodeMode.ONLINE) -> Heartbeat:
    return Heartbeat(HeartbeatHeader(ID, 0, 3, 0, seq, 3), NodeReport(mode, interfaces=(THEIRS,)))


def sent(out: list[tuple[int, PulseEffect]]) -> list[tuple[int, Heartbeat]]:
    return [(at, effect.heartbeat) for at, effect in out if isinstance(effect, SendHeartbeat)]


KNOWN = replace(WORDS, interfaces=(MINE,))


@pytest.mark.rule("beats")
def test_a_machine_that_booted_listens_before_it_speaks() -> None:
    one = born()
    one.on_daemon_changed(START)
    assert one.handle_daemon_message(START, PublishReport(WORDS, urgent=True)) == one.send_goodbye(START) == []
    assert sent(run(one, START, START + 150 * MS)) == []
    assert one.handle_daemon_message(START + 150 * MS, PublishReport(KNOWN)) == [], "it knows its cards only now"
    beats = sent(run(one, START + 150 * MS, START + 500 * MS))
    assert [at for at, _ in beats] == [START + ms * MS for ms in (350, 437.5)], "the next ones move to full seconds"
    again = born(resumed=True)
    again.on_daemon_changed(START)
    assert again.handle_daemon_message(START, PublishReport(KNOWN, urgent=True)), "the machine spoke all the time"


@pytest.mark.rule("beats")
@pytest.mark.parametrize("after_ms", [50, 250, 30_000])  # listening; it spoke a moment ago; its network comes up late
def test_the_newcomer_of_two_machines_of_one_name_refuses_for_good(after_ms: int) -> None:
    one = born(guard="")
    one.on_daemon_changed(START)
    one.handle_daemon_message(START, PublishReport(KNOWN))
    run(one, START, START + after_ms * MS)
    at = START + after_ms * MS
    if after_ms == 250:
        one.receive_heartbeat("eth0", at, beat(1))  # the peer heard it already, only just
    if after_ms > 50:
        assert one.receive_heartbeat("eth0", at, of_my_name(8)) == (HeartbeatClass.REPLAYED, None), (
            "one alone may be a recording"
        )
    kind, tell = one.receive_heartbeat("eth0", at, of_my_name())
    assert (kind, tell, one.duplicate_detector.refused) == (
        HeartbeatClass.DUPLICATE_NAME,
        ForwardEvent(DuplicateNodeName(at, refused=True)),
        True,
    )
    assert one.duplicate_detector.last_duplicate == (at, (THEIRS.mac,))
    assert one.receive_heartbeat("eth0", at, beat(5)) == (HeartbeatClass.UNPROVEN, None)
    one.handle_daemon_message(at, SetLeases((replace(HELD, gated=True),)))
    one.on_ping_reply(PingReplied("gw", at, at))
    out = run(one, at, at + 10 * SECOND)
    beats = sent(out)
    assert 4 <= len(beats) <= 6, "seldom, and only so that the other one can tell"
    for _, said in (*beats, *sent([(at, effect) for effect in one.send_goodbye(at)])):
        assert said.header.echoes == (), "it proves nothing to the peer"
        assert (said.report.mode, said.report.groups, said.report.interfaces) == (NodeMode.REFUSED, (), (MINE,))
    assert not [effect for _, effect in out if isinstance(effect, RenewLeases)]
    successor = born(at)
    successor.restore_state(one.export_state(), at)
    assert (
        not successor.duplicate_detector.refused
        and successor.handle_daemon_message(at, PublishReport(KNOWN, urgent=True)) == []
    ), "it listens for its name again"
    if after_ms == 50:
        assert [when for when, _ in sent(run(successor, at, at + 250 * MS))] == [at + 200 * MS]
    else:
        successor.receive_heartbeat("eth0", at, of_my_name())
        assert successor.duplicate_detector.refused


@pytest.mark.parametrize(("holds", "since_ms"), [(True, 10), (False, 500)])
def test_one_that_takes_part_goes_on_and_tells(holds: bool, since_ms: int) -> None:
    """It holds a group, or the peer heard it for a deadtime."""
    one = heart(words=KNOWN)
    if holds:
        one.handle_daemon_message(START, SetLeases((HELD,)))
    else:
        one.receive_heartbeat("eth0", START, beat(1))
    at = START + since_ms * MS
    run(one, START, at)
    successor = born(at)
    successor.on_daemon_changed(at)
    successor.restore_state(one.export_state(), at)
    successor.handle_daemon_message(at, PublishReport(KNOWN))
    for each in (one, successor):
        assert [each.receive_heartbeat("eth0", at, of_my_name())[0] for _ in range(9)] == [
            HeartbeatClass.REPLAYED
        ] * 9, "recorded once"
        assert each.receive_heartbeat("eth0", at, of_my_name(10)) == (
            HeartbeatClass.DUPLICATE_NAME,
            ForwardEvent(DuplicateNodeName(at, refused=False)),
        )
        assert each.receive_heartbeat("eth0", at + 99 * MS, of_my_name(11)) == (HeartbeatClass.DUPLICATE_NAME, None), (
            "a flood is no more than one"
        )
        assert sent(run(each, at, at + SECOND))[-1][1].report.mode is NodeMode.ONLINE


@pytest.mark.rule("beats")
def test_one_that_refuses_does_not_drive_out_the_one_that_restarts() -> None:
    one = born()
    one.on_daemon_changed(START)
    one.handle_daemon_message(START, PublishReport(KNOWN))
    assert one.receive_heartbeat("eth0", START, of_my_name(mode=NodeMode.REFUSED)) == (
        HeartbeatClass.DUPLICATE_NAME,
        None,
    )
    assert not one.duplicate_detector.refused and one.duplicate_detector.last_duplicate == (START, (THEIRS.mac,)), (
        "but it is told of"
    )


def test_what_the_daemon_is_told_of_a_beat() -> None:
    one = heart()
    one.on_timer(START)
    for link, echo, echoed_ns, repeat in (("eth0", 1, START, False), ("eth1", 1, START, True), ("eth0", 99, 0, False)):
        told = one.receive_heartbeat(link, START + MS, beat(5 + (echo > 1), echo=echo))[1]
        assert told is not None and isinstance(told.event, HeartbeatReceived)
        assert (told.event.link, told.event.echo_sent_ns, told.event.duplicate) == (link, echoed_ns, repeat)


def test_a_beat_that_comes_again_by_another_link_does_not_undo_a_farewell() -> None:
    """Only the peer's absence makes a neighbour proof enough."""
    for words in (WORDS, replace(WORDS, mode=NodeMode.BYE)):
        one = heart()
        one.handle_daemon_message(START, SetLeases((HELD,)))
        one.receive_heartbeat("eth0", START, beat(5, words=words))
        one.receive_heartbeat("eth1", START, beat(5, words=WORDS))
        one.handle_daemon_message(START, ReportEvidence("web", "neighbour", START + 200 * MS))
        out = run(one, START, START + 400 * MS)
        lapsed = [e for _, e in out if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
        assert bool(lapsed) is (words is WORDS)


def test_the_last_lives_and_the_last_own_beats_are_remembered_and_no_more() -> None:
    one = heart()
    for n in range(MAX_INCARNATIONS):
        at = START - (MAX_INCARNATIONS - n) * 200 * MS
        assert one.receive_heartbeat("eth0", at, beat(1, key=(50 + n, 0)))[0] is HeartbeatClass.ACCEPTED
    assert one.receive_heartbeat("eth0", START + SECOND, beat(2, key=(50, 0)))[0] is HeartbeatClass.REPLAYED, (
        "the oldest of them"
    )
    assert (
        one.receive_heartbeat("eth0", START + SECOND, beat(1, key=(50 + MAX_INCARNATIONS, 0)))[0]
        is HeartbeatClass.ACCEPTED
    )
    assert one.receive_heartbeat("eth0", START + 2 * SECOND, beat(2, key=(50, 0)))[0] is HeartbeatClass.ACCEPTED, (
        "it was forgotten"
    )
    assert len(one.peers[1].incarnations) == MAX_INCARNATIONS
    for n in range(MAX_SEND_TIMES + 1):
        one.send_goodbye(START + n * MS)
    ages = [
        one.receive_heartbeat("eth0", START + 3 * SECOND, beat(n, key=(50, 0), echo=n - 3))[1]
        for n in (4, 5, MAX_SEND_TIMES + 4)
    ]
    sent = [tell.event.echo_sent_ns for tell in ages if tell is not None and isinstance(tell.event, HeartbeatReceived)]
    assert sent == [0, START + MS, START + MAX_SEND_TIMES * MS]


def test_what_the_next_beat_says_of_the_peers_beat() -> None:
    one = heart(START - MS)
    one.handle_daemon_message(START, PublishReport(WORDS))
    one.receive_heartbeat("eth0", START, beat(5))
    for after_ns, age_us in ((37 * MS, 37_000), (4999 * SECOND, 2**32 - 1), (-MS, 0)):
        (sent,) = one.send_goodbye(START + after_ns)
        assert isinstance(sent, SendHeartbeat)
        assert sent.heartbeat.header.echoes == (Echo(1, PEERS, 5, age_us),)


def test_who_wants_to_prove_itself_is_echoed_with_what_was_heard_of_it() -> None:
    one = heart()
    one.receive_heartbeat("eth0", START, beat(7, your=0))
    (sent,) = one.send_goodbye(START + 20 * MS)
    assert isinstance(sent, SendHeartbeat)
    assert sent.heartbeat.header.echoes == (Echo(1, PEERS, 7, 20_000),)


@pytest.mark.rule("beats")
def test_a_peer_that_is_late_is_echoed_beside_a_stranger() -> None:
    """It may hear this node all the time, and live by that."""
    one = heart()
    one.receive_heartbeat("eth0", START, beat(5))
    one.receive_heartbeat("eth0", START + 200 * MS, Heartbeat(HeartbeatHeader(ID, 1, 51, 0, 1, 3333), WORDS))
    sent = [nonce for _ in range(4) for nonce in echoed(one.send_goodbye(START + 200 * MS))]
    assert sorted(sent) == [PEERS, PEERS, 3333, 3333]


def test_a_life_that_ended_is_not_echoed_again() -> None:
    one = heart()
    one.receive_heartbeat("eth0", START, beat(5, key=(50, 0)))
    one.receive_heartbeat(
        "eth0", START + 200 * MS, Heartbeat(HeartbeatHeader(ID, 1, 51, 0, 1, 3333, (Echo(0, NONCE, 0),)), WORDS)
    )
    one.receive_heartbeat("eth0", START + SECOND, beat(6, key=(50, 0), your=0))
    assert [nonce for _ in range(4) for nonce in echoed(one.send_goodbye(START + SECOND))] == [3333] * 4


@pytest.mark.rule("beats")
def test_a_restart_of_the_peer_is_taken_soon_and_its_old_life_never_again() -> None:
    one = heart()
    assert one.receive_heartbeat("eth0", START, beat(500, key=(50, 0)))[0] is HeartbeatClass.ACCEPTED
    assert one.receive_heartbeat("eth0", START + 200 * MS, beat(1, key=(51, 0)))[0] is HeartbeatClass.ACCEPTED
    assert one.receive_heartbeat("eth0", START + 5 * SECOND, beat(501, key=(50, 0)))[0] is HeartbeatClass.REPLAYED
    assert one.receive_heartbeat("eth0", START + 5 * SECOND, beat(1, key=(51, 1)))[0] is HeartbeatClass.ACCEPTED
    assert one.receive_heartbeat("eth0", START + 5 * SECOND, beat(2, key=(51, 0)))[0] is HeartbeatClass.REPLAYED


@pytest.mark.rule("beats")
def test_a_copy_of_a_peer_that_lives_is_neither_followed_nor_echoed() -> None:
    one = heart()
    for ms in range(0, 1000, 100):
        assert one.receive_heartbeat("eth0", START + ms * MS, beat(500 + ms, key=(50, 0)))[0] is HeartbeatClass.ACCEPTED
        at = START + (ms + 99) * MS
        copy = Heartbeat(
            HeartbeatHeader(ID, 1, 51, 0, 1 + ms, 3333, (Echo(0, NONCE, 0),)), replace(WORDS, interfaces=(THEIRS,))
        )
        assert (
            one.receive_heartbeat("eth0", at, replace(copy, header=replace(copy.header, echoes=())))[0]
            is HeartbeatClass.UNPROVEN
        )
        assert echoed(one.send_goodbye(at) + one.send_goodbye(at)) == [PEERS] * 2
        assert one.receive_heartbeat("eth0", at, copy)[0] is HeartbeatClass.REPLAYED
        assert one.peers[1].last_duplicate == (at, (THEIRS.mac,))


@pytest.mark.rule("beats")
def test_a_reinstalled_peer_with_a_lower_incarnation_waits_until_the_old_one_is_silent() -> None:
    one = heart()
    assert one.receive_heartbeat("eth0", START, beat(500, key=(50, 0)))[0] is HeartbeatClass.ACCEPTED
    assert one.receive_heartbeat("eth0", START + 500 * MS - 1, beat(1, key=(3, 0)))[0] is HeartbeatClass.REPLAYED
    assert one.receive_heartbeat("eth0", START + 500 * MS, beat(2, key=(3, 0)))[0] is HeartbeatClass.ACCEPTED


def test_two_lives_of_one_second_are_told_apart_and_the_second_waits_likewise() -> None:
    one = heart()
    assert one.receive_heartbeat("eth0", START, beat(500))[0] is HeartbeatClass.ACCEPTED
    twin = Heartbeat(HeartbeatHeader(ID, 1, 50, 0, 1, PEERS + 1, (Echo(0, NONCE, 0),)), WORDS)
    assert one.receive_heartbeat("eth0", START + 100 * MS, twin)[0] is HeartbeatClass.REPLAYED
    assert one.receive_heartbeat("eth0", START + 500 * MS, twin)[0] is HeartbeatClass.ACCEPTED


def test_everything_recorded_before_my_restart_is_void_after_it() -> None:
    before = heart()
    recorded = [beat(n, echo=n) for n in range(1, 50)]
    assert all(before.receive_heartbeat("eth0", START, b)[0] is HeartbeatClass.ACCEPTED for b in recorded)
    after = PulseCore(
        node_index=0,
        cluster=ID,
        incarnation=11,
        generation=0,
        nonce=NONCE + 1,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
    )
    assert {after.receive_heartbeat("eth0", START, b)[0] for b in recorded} == {HeartbeatClass.UNPROVEN}
    assert after.last_heard_ns == 0


def test_a_replay_cannot_make_me_echo_another_nonce_while_the_peer_speaks() -> None:
    one = heart()
    one.receive_heartbeat("eth0", START, beat(5))
    old = Heartbeat(HeartbeatHeader(ID, 1, 40, 0, 900, 9999, (Echo(0, 1, 0),)), WORDS)
    assert one.receive_heartbeat("eth0", START + 50 * MS, old)[0] is HeartbeatClass.UNPROVEN
    assert set(echoed([e for _, e in run(one, START + 50 * MS, START + 150 * MS)])) == {PEERS}


def test_beats_come_once_a_keepalive_and_pings_too() -> None:
    one = heart()
    out = [e for _, e in run(one, START, START + SECOND)]
    for _ in range(8):  # the daemon lives
        one.handle_daemon_message(START + SECOND, PublishReport(WORDS))
    assert 9 <= sum(isinstance(e, SendHeartbeat) for e in out) <= 11
    assert 9 <= sum(isinstance(e, SendPing) for e in out) <= 11
    seqs = [e.heartbeat.header.seq for e in out if isinstance(e, SendHeartbeat)]
    assert seqs == sorted(set(seqs))


def test_what_was_missed_is_not_made_up_for() -> None:
    one = heart()
    assert [type(e) for e in one.on_timer(START)] == [SendHeartbeat, SendPing]
    assert one.next_deadline(START) == START + 100 * MS
    assert [type(e) for e in one.on_timer(START + 180 * MS)] == [SendHeartbeat, ForwardEvent, SendPing]
    assert one.next_deadline(START + 180 * MS) == START + 217.5 * MS
    assert [type(e) for e in one.on_timer(START + 230 * MS)] == [SendHeartbeat, ForwardEvent], (
        "the next question comes later"
    )
    assert one.next_deadline(START + 230 * MS) == START + 305 * MS


def test_a_gateway_that_is_found_later_is_asked_from_then_on() -> None:
    one = heart()
    one.pings.set_discovered_targets(("10.0.0.1", "gw"), START + 50 * MS)
    asked = [e.target for _, e in run(one, START, START + 60 * MS) if isinstance(e, SendPing)]
    assert sorted(asked) == ["10.0.0.1", "gw"]
    one.pings.set_discovered_targets(("10.0.0.9",), START + 60 * MS)  # it was replaced
    asked = [e.target for _, e in run(one, START + 60 * MS, START + 200 * MS) if isinstance(e, SendPing)]
    assert set(asked) == {"10.0.0.9", "gw"}


@pytest.mark.rule("order")
def test_where_nobody_speaks_it_says_that_it_listens() -> None:
    """Once a keepalive; while anything is told anyway, that says so, too."""
    one = heart()
    out = run(one, START, START + SECOND)
    assert 9 <= sum(isinstance(e, ForwardEvent) and isinstance(e.event, ReceiveQueueDrained) for _, e in out) <= 10
    for n in range(10, 20):
        now = START + n * 100 * MS
        one.on_ping_reply(PingReplied("gw", now, now + MS))
        assert not [e for _, e in run(one, now + MS, now + 100 * MS) if isinstance(e, ForwardEvent)]


@pytest.mark.rule("guard", "lease", "takeover")
def test_the_lease_ends_l_after_the_last_proof_and_is_final() -> None:
    one = heart()
    one.handle_daemon_message(START, SetLeases((HELD,)))
    one.on_ping_reply(PingReplied("gw", START + 50 * MS, START + 51 * MS))
    out = run(one, START, START + SECOND)
    lapsed = [at for at, e in out if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
    assert len(lapsed) == 1
    assert START + 350 * MS < lapsed[0] <= START + 362 * MS
    one.on_ping_reply(PingReplied("gw", START + 900 * MS, START + 901 * MS))
    assert {type(e.event) for _, e in run(one, START + SECOND, START + 1200 * MS) if isinstance(e, ForwardEvent)} <= {
        ReceiveQueueDrained
    }


@pytest.mark.rule("guard")
@pytest.mark.parametrize("kind", ["echo", "control", "base"])
def test_each_proof_renews(kind: str) -> None:
    one = heart()
    one.handle_daemon_message(START, SetLeases((HELD,)))
    lapses = []
    for n in range(20):
        now = START + n * 100 * MS
        out = run(one, now, now + 100 * MS)
        lapses += [e for _, e in out if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
        sent = [e.heartbeat.header.seq for _, e in out if isinstance(e, SendHeartbeat)]
        if kind == "echo" and sent:
            one.receive_heartbeat("eth0", now + 100 * MS, beat(n + 1, echo=sent[-1]))
        elif kind == "control":
            one.on_ping_reply(PingReplied("gw", now + 90 * MS, now + 91 * MS))
        elif kind == "base":
            one.handle_daemon_message(now + 99 * MS, ReportEvidence("web", "base", now + 90 * MS))
        one.handle_daemon_message(now + 99 * MS, PublishReport(WORDS))
    assert not lapses


@pytest.mark.rule("guard")
def test_without_a_control_nothing_can_be_asked_and_the_holder_goes_on() -> None:
    assert compute_lease_expiry(100, 30, LeaseEvidence(), alone=False, has_ping_target=False) == 130
    assert compute_lease_expiry(100, 30, LeaseEvidence(echo_ns=50, ping_ns=60), alone=False, has_ping_target=True) == 90
    assert compute_lease_expiry(100, 30, LeaseEvidence(neighbour_ns=80), alone=False, has_ping_target=True) == 30
    assert compute_lease_expiry(100, 30, LeaseEvidence(neighbour_ns=80), alone=True, has_ping_target=True) == 110


def test_an_own_stall_is_told_and_lapses_what_was_held() -> None:
    one = heart()
    one.handle_daemon_message(START, SetLeases((HELD,)))
    run(one, START, START + 100 * MS)
    out = one.on_timer(START + SECOND)
    told = [e.event for e in out if isinstance(e, ForwardEvent)]
    assert [type(e) for e in told] == [ProcessStalled, LeaseExpired, ReceiveQueueDrained]


def test_who_comes_a_keepalive_late_did_not_stand_still() -> None:
    for late_ns in (100 * MS, 100 * MS + 1):
        one = heart()
        one.on_timer(START)
        assert one.next_deadline(START) == START + 100 * MS
        told = [e.event for e in one.on_timer(START + 100 * MS + late_ns) if isinstance(e, ForwardEvent)]
        assert [e for e in told if isinstance(e, ProcessStalled)] == [
            ProcessStalled(START + 100 * MS, START + 200 * MS + 1)
        ] * (late_ns > 100 * MS)


def test_a_stall_and_the_end_of_the_vouching_are_both_told() -> None:
    one = heart()
    one.on_daemon_changed(START)
    run(one, START, START + DAEMON_GRACE_NS - MS)
    told = [type(e.event) for e in one.on_timer(START + 2 * DAEMON_GRACE_NS) if isinstance(e, ForwardEvent)]
    assert told == [ProcessStalled, GroupsAbandoned, ReceiveQueueDrained]


@pytest.mark.rule("probe")
def test_to_a_new_daemon_silence_counts_from_the_end_of_an_own_stall() -> None:
    one = heart()
    run(one, START, START + 100 * MS)
    one.on_timer(START + SECOND)
    assert one.silent_since_ns == 0, "the peer was never heard"
    one.receive_heartbeat("eth0", START + 900 * MS, beat(1))  # it waited in the queue
    assert one.silent_since_ns == START + SECOND
    one.receive_heartbeat("eth0", START + 1100 * MS, beat(2))
    assert one.silent_since_ns == START + 1100 * MS


def test_what_a_new_daemon_does_not_know_yet_goes_on() -> None:
    """One group is found running before the other: its lease must not cost the other's."""
    one = heart()
    web, db = replace(HELD, ping_target=""), replace(HELD, group="db", ping_target="")
    one.handle_daemon_message(START, SetLeases((web, db)))
    assert one.handle_daemon_message(START + MS, SetLeases((), ("web", "db"))) == []
    assert one.handle_daemon_message(START + 2 * MS, SetLeases((web,), ("db",))) == []
    assert set(one.leases.by_group) == {"web", "db"}
    one.handle_daemon_message(START + 3 * MS, SetLeases((web,), ("db", "new")))
    one.handle_daemon_message(START + 4 * MS, SetLeases((web,)))
    assert set(one.leases.by_group) == {"web"}, "it does not run here"


def test_a_newer_right_begins_a_new_lease() -> None:
    """Stopped and started again in one breath: its gate was lifted in between, so it has to be opened, not renewed."""
    one = PulseCore(
        node_index=0,
        cluster=ID,
        incarnation=9,
        generation=0,
        nonce=NONCE,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
        guard_error="",
    )
    held = replace(HELD, ping_target="", gated=True, opened_ns=START)
    one.handle_daemon_message(START, SetLeases((held,)))
    (first,) = (
        e.renewals for e in one.leases.renew_leases(START, 0, {}, peer_left=False) if isinstance(e, RenewLeases)
    )
    assert first[0].open_gate
    one.on_renewal_results(START, {first[0]: RenewalResult.DONE})
    one.handle_daemon_message(START + 90 * MS, SetLeases((replace(held, opened_ns=START + 90 * MS),)))
    (again,) = (
        e.renewals
        for e in one.leases.renew_leases(START + 91 * MS, 0, {}, peer_left=False)
        if isinstance(e, RenewLeases)
    )
    assert again[0].open_gate


@pytest.mark.rule("processes", "token")
def test_a_daemon_that_died_is_vouched_for_five_seconds_then_abandoned() -> None:
    one = heart()
    one.handle_daemon_message(START, SetLeases((replace(HELD, ping_target=""),)))
    one.on_daemon_changed(START)
    out = run(one, START, START + 7 * SECOND)
    (off,) = [(at, e) for at, e in out if isinstance(e, RemoveAddresses)]
    assert START + 5 * SECOND <= off[0] <= START + 5 * SECOND + 20 * MS and off[1].groups == ("web",)
    last = [e.heartbeat for at, e in out if isinstance(e, SendHeartbeat) and at >= off[0]]
    assert len(last) == 3, "the release is said three times, then silence"
    (word,) = {word for b in last for word in b.report.groups}
    assert {b.report.mode for b in last} == {NodeMode.UNMANAGED}
    assert (word.ownership, word.epoch, word.ready) == (OwnershipState.RELEASED, 6, False)
    told = [e.event for _, e in out if isinstance(e, ForwardEvent)]
    assert [e for e in told if not isinstance(e, ReceiveQueueDrained)] == [GroupsAbandoned((("web", 6),))]


@pytest.mark.rule("processes")
def test_a_daemon_that_hangs_is_vouched_for_five_seconds() -> None:
    one = heart()
    one.handle_daemon_message(START, SetLeases((replace(HELD, ping_target=""),)))
    out = run(one, START, START + 8 * SECOND)
    (at,) = [at for at, e in out if isinstance(e, RemoveAddresses)]
    assert START + 5 * SECOND <= at <= START + 5 * SECOND + 20 * MS


def test_the_vouching_ends_on_the_nanosecond() -> None:
    one = heart()
    assert one.daemon.is_presumed_alive(START + DAEMON_GRACE_NS - 1) and not one.daemon.is_presumed_alive(
        START + DAEMON_GRACE_NS
    )
    one.on_daemon_changed(START + SECOND)
    assert one.daemon.is_presumed_alive(START + SECOND + DAEMON_GRACE_NS - 1) and not one.daemon.is_presumed_alive(
        START + SECOND + DAEMON_GRACE_NS
    )


def test_a_silent_daemon_does_not_live_on_by_a_stall() -> None:
    one = heart()
    run(one, START, START + 4000 * MS)
    one.on_timer(START + 6000 * MS)
    assert one.daemon.is_presumed_alive(START + 6850 * MS) and not one.daemon.is_presumed_alive(START + 7000 * MS)


@pytest.mark.rule("processes")
def test_an_own_stop_is_not_the_daemons_silence() -> None:
    one = heart()
    run(one, START, START + 100 * MS)
    told = [e.event for e in one.on_timer(START + 3600 * SECOND) if isinstance(e, ForwardEvent)]
    assert not [e for e in told if isinstance(e, GroupsAbandoned)] and one.daemon.is_presumed_alive(
        START + 3601 * SECOND
    )


@pytest.mark.rule("processes")
def test_an_own_stop_is_not_the_daemons_life_either() -> None:
    """After an hour's stop what the daemon had said before it is read first, and then the stop is counted out: a daemon
    that hangs from then on was vouched for for one hour more."""
    one = heart()
    run(one, START, START + 100 * MS)
    woken = START + 3600 * SECOND
    one.handle_daemon_message(woken, SetLeases((replace(HELD, ping_target=""),)))
    one.on_timer(woken)
    (at,) = [at for at, e in run(one, woken, woken + 8 * SECOND) if isinstance(e, RemoveAddresses)]
    assert woken + 5 * SECOND <= at <= woken + 5 * SECOND + 20 * MS


def test_a_daemon_back_within_five_seconds_is_no_news() -> None:
    one = heart()
    one.handle_daemon_message(START, SetLeases((replace(HELD, ping_target=""),)))
    one.on_daemon_changed(START)
    run(one, START, START + 4 * SECOND)
    one.on_daemon_changed(START + 4 * SECOND)
    out = run(one, START + 4 * SECOND, START + 8 * SECOND)
    assert not [e for _, e in out if isinstance(e, RemoveAddresses)]


@pytest.mark.rule("processes")
def test_heavy_groups_stay_and_are_said_to_be_unmanaged() -> None:
    one = heart()
    one.handle_daemon_message(START, SetLeases((replace(HELD, ping_target="", light=False),)))
    one.on_daemon_changed(START)
    out = run(one, START, START + 6 * SECOND)
    assert [e.groups for _, e in out if isinstance(e, RemoveAddresses)] == [()]
    last = [e.heartbeat for _, e in out if isinstance(e, SendHeartbeat)][-1]
    assert last.report.mode is NodeMode.UNMANAGED and last.report.groups[0].ownership is OwnershipState.HOLDS
    assert not last.report.groups[0].ready, "nothing is handed over to a node without a daemon"


def test_each_farewell_is_one_beat_more_of_what_was_said_last() -> None:
    one = heart()
    one.handle_daemon_message(START, PublishReport(replace(WORDS, mode=NodeMode.BYE)))
    sent = [e.heartbeat for _ in range(3) for e in one.send_goodbye(START) if isinstance(e, SendHeartbeat)]
    assert [beat.report.mode for beat in sent] == [NodeMode.BYE] * 3
    assert [beat.header.seq for beat in sent] == [1, 2, 3]
    mute = PulseCore(
        node_index=0, cluster=ID, incarnation=1, generation=0, nonce=1, timing=Timing(), ping_targets=(), now_ns=START
    )
    assert mute.send_goodbye(START) == []


def test_it_never_beats_without_a_daemon_that_spoke() -> None:
    one = PulseCore(
        node_index=0, cluster=ID, incarnation=1, generation=0, nonce=1, timing=Timing(), ping_targets=(), now_ns=START
    )
    assert not [e for _, e in run(one, START, START + SECOND) if isinstance(e, SendHeartbeat)]


@pytest.mark.rule("S5")
def test_the_arithmetic_of_safety_1() -> None:
    standard = compute_lease_timing(Timing())
    assert (standard.lease_ns, standard.claim_ns) == (300 * MS, 200 * MS)
    for h, d in ((100, 500), (1000, 30_000), (2000, 5000), (200, 1000)):
        lease = compute_lease_timing(Timing(h * MS, d * MS // 2, d * MS))
        total = lease.lease_ns + lease.token_ns + lease.keepalive_ns + lease.slack_ns
        assert total <= d * MS and lease.lease_ns >= lease.keepalive_ns + lease.token_ns
    with pytest.raises(ValueError, match="lease"):
        compute_lease_timing(Timing(100 * MS, 100 * MS, 300 * MS))


def test_a_successor_is_the_same_life_and_keeps_what_was_proved() -> None:
    """What the former knew goes through the pipe; the peer sees but the next beat of whom it knows."""
    old = heart()
    old.receive_heartbeat("eth0", START, beat(5))
    old.handle_daemon_message(START, SetLeases((HELD,)))
    sent = [e.heartbeat.header.seq for _, e in run(old, START, START + 250 * MS) if isinstance(e, SendHeartbeat)]
    now = START + 260 * MS
    message = protocol.decode(
        protocol.encode(protocol.HandoverState(old.export_state(), (), (), (), 0, False, Voters(("a", "b"), False)))
    )
    assert isinstance(message, protocol.HandoverState)
    successor = PulseCore(
        node_index=0,
        cluster=ID,
        incarnation=0,
        generation=0,
        nonce=7,
        timing=Timing(),
        ping_targets=("gw",),
        now_ns=now,
    )
    successor.restore_state(message.state, now)
    assert successor.export_state() == old.export_state()
    (frame, *_) = [e.heartbeat.header for _, e in run(successor, now, now + 50 * MS) if isinstance(e, SendHeartbeat)]
    assert (frame.incarnation, frame.nonce, frame.echoes[0].nonce, frame.seq) == (10, NONCE, PEERS, sent[-1] + 1)
    assert successor.receive_heartbeat("eth0", now, beat(5))[0] is HeartbeatClass.REPLAYED, (
        "what the former had heard is no news"
    )
    assert successor.receive_heartbeat("eth0", now, beat(6, echo=sent[-1]))[0] is HeartbeatClass.ACCEPTED
    abandoned = [t for t, e in run(successor, now, now + 6 * SECOND) if isinstance(e, RemoveAddresses)]
    assert abandoned[0] >= now + 200 * MS, "it is good for what was proved, and vouches for a daemon that is to come"


def test_the_time_until_the_first_look_is_no_stall() -> None:
    """Before its first look pulse starts a daemon, and on a busy machine that takes long."""
    one = heart()
    one.next_deadline(START + 2 * SECOND)
    assert not [
        e
        for e in one.on_timer(START + 2 * SECOND)
        if isinstance(e, ForwardEvent) and isinstance(e.event, ProcessStalled)
    ]


def test_a_lease_that_nobody_renews_does_not_keep_a_dead_daemon_vouched_for() -> None:
    """This node had not spoken yet when it heard another machine of its name: it refuses, with a group that runs."""
    one = born()
    one.on_daemon_changed(START)
    one.handle_daemon_message(START, PublishReport(replace(WORDS, interfaces=(InterfaceInfo(b"mine..", "10.0.0.1"),))))
    one.handle_daemon_message(START, SetLeases((HELD,)))
    other = Heartbeat(
        HeartbeatHeader(ID, 0, 60, 0, 1, 3333),
        NodeReport(NodeMode.ONLINE, interfaces=(InterfaceInfo(b"theirs", "10.0.0.1"),)),
    )
    assert (
        one.receive_heartbeat("eth0", START + MS, other)[0] is HeartbeatClass.DUPLICATE_NAME
        and one.duplicate_detector.refused
    )
    told = [e.event for _, e in run(one, START, START + DAEMON_GRACE_NS + SECOND) if isinstance(e, ForwardEvent)]
    assert ProcessStalled not in map(type, told) and GroupsAbandoned in map(type, told)


@pytest.mark.rule("guard")
@pytest.mark.parametrize("timing", [Timing(), PROFILES["fast"], Timing(SECOND, 1500 * MS, 3 * SECOND)])
def test_answers_wait_for_a_heartbeat_only_if_no_lease_ends_before_it_is_late(timing: Timing) -> None:
    """Both nodes have a group. This one follows: each heartbeat that it hears echoes one that is a keepalive old."""
    keepalive = timing.keepalive_ns
    one = PulseCore(
        node_index=1,
        cluster=ID,
        incarnation=10,
        generation=0,
        nonce=NONCE,
        timing=timing,
        ping_targets=("gw",),
        now_ns=START,
        resumed=True,
        filter_steady_state=True,
    )
    one.on_daemon_changed(START)
    one.handle_daemon_message(START, PublishReport(WORDS))
    one.handle_daemon_message(START, SetLeases((HELD,)))
    now, sent, waited = START, 0, 0
    report = NodeReport(NodeMode.ONLINE, groups=(GroupReport(8, OwnershipState.HOLDS, 5, ready=True),))
    for number in range(1, 40):
        frame = HeartbeatHeader(ID, 0, 50, 0, number, PEERS, (Echo(1, NONCE, sent),))
        one.receive_heartbeat("eth0", now, Heartbeat(frame, report))
        one.handle_daemon_message(now, PublishReport(WORDS))
        for effect in one.on_timer(now):
            if isinstance(effect, SendHeartbeat):
                sent = effect.heartbeat.header.seq
            elif isinstance(effect, SendPing):
                asked_ns = now
        one.next_deadline(now)
        if one.can_defer_ping_replies(now):
            waited += 1
            assert one.leases.by_group["web"].until_ns > now + 7 * keepalive // 4
        else:
            one.on_ping_reply(PingReplied("gw", asked_ns, now))
            one.on_timer(now)
        now += keepalive
    assert not one.leases.by_group["web"].expired_ns
    assert bool(waited) is (timing == Timing())


@pytest.mark.rule("lease")
def test_three_nodes_with_one_clock_do_not_speak_at_the_same_time() -> None:
    """Else each hears an echo that is a heartbeat old, and its lease ends with the second one that is lost."""
    places = []
    for me in range(3):
        one = PulseCore(
            node_index=me,
            cluster=ID,
            incarnation=10,
            generation=0,
            nonce=NONCE,
            timing=Timing(),
            ping_targets=(),
            now_ns=START,
            resumed=True,
            node_count=3,
        )
        one.on_daemon_changed(START)
        one.handle_daemon_message(START, PublishReport(WORDS))
        sent = [at for at, effect in run(one, START, START + 3 * SECOND) if isinstance(effect, SendHeartbeat)]
        places.append(sent[-1] % (100 * MS))
    assert min(b - a for a, b in zip(sorted(places), sorted(places)[1:], strict=False)) > 30 * MS, places
