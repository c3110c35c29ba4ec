"""`PulseCore`: heartbeat ordering, nonces, replays, restarts, leases and the supervision of the daemon.

The tests drive one core with handcrafted heartbeats and a simulated clock, and check its effects and how it classifies
each heartbeat.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.membership.peer import PeerLink, PeerView
from hbcore.engine.pulse.core import MAX_SEND_TIMES, PulseCore
from hbcore.engine.pulse.effects import ForwardEvent, PulseEffect, RemoveAddresses, RenewLeases, SendHeartbeat, SendPing
from hbcore.engine.pulse.peer_session import LISTEN_INTERVALS, MAX_INCARNATIONS, HeartbeatClass
from hbcore.ipc import protocol
from hbcore.model.config import MS, SECOND, Timing, Voters
from hbcore.model.effects import HeldLease, PublishReport, ReportEvidence, SetLeases, StoredState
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
from hbcore.model.renewal import RenewalResult
from hbcore.model.timing import DAEMON_GRACE_NS, PROFILES, LeaseEvidence, compute_lease_expiry, compute_lease_timing
from tests.support.engine.two_nodes import two_node_config

CLUSTER_ID = b"cluster!"
NONCE, PEER_NONCE = 1111, 2222
START = 1000 * SECOND
WEB_LEASE = HeldLease("web", 7, "gw", alone=False, removable=True)
REPORT = NodeReport(NodeMode.ONLINE, groups=(GroupReport(7, OwnershipState.HOLDS, 5, ready=True),))


def new_core(now: int = START, *, resumed: bool = False, guard: str = "none", profile: str = "standard") -> PulseCore:
    return PulseCore(
        node_index=0,
        cluster=CLUSTER_ID,
        incarnation=10,
        generation=0,
        nonce=NONCE,
        timing=PROFILES[profile],
        ping_targets=("gw",),
        now_ns=now,
        resumed=resumed,
        guard_error=guard,
    )


def ready_core(now: int = START, report: NodeReport = REPORT) -> PulseCore:
    """Return a core that has completed its initial listening period and may send heartbeats."""
    core = new_core(now)
    for at in (now - LISTEN_INTERVALS * 100 * MS, now):
        core.on_daemon_changed(at)
        core.handle_daemon_message(at, PublishReport(report))
    return core


def peer_heartbeat(
    seq: int, *, key: tuple[int, int] = (50, 0), echo_nonce: int = NONCE, echo: int = 0, report: NodeReport = REPORT
) -> Heartbeat:
    return Heartbeat(HeartbeatHeader(CLUSTER_ID, 1, *key, seq, PEER_NONCE, (Echo(0, echo_nonce, echo),)), report)


def run(core: PulseCore, now: int, until: int, *, step: int = 10 * MS) -> list[tuple[int, PulseEffect]]:
    """Call `on_timer()` as pulse's loop would, and return each effect with its time."""
    effects = []
    while now < until:
        now = min(max(core.next_deadline(now), now + MS), until, now + step)
        effects += [(now, effect) for effect in core.on_timer(now)]
    return effects


def echoed_nonces(effects: list[PulseEffect]) -> list[int]:
    """Return the nonces that the heartbeats among `effects` echo."""
    return [
        echo.nonce for effect in effects if isinstance(effect, SendHeartbeat) for echo in effect.heartbeat.header.echoes
    ]


@pytest.mark.rule("heartbeats")
def test_heartbeat_without_the_local_nonce_is_echoed_but_not_accepted() -> None:
    core = ready_core()
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(1, echo_nonce=0)) == (HeartbeatClass.UNPROVEN, None)
    assert core.last_heard_ns == 0
    assert set(echoed_nonces([e for _, e in run(core, START, START + 100 * MS)])) == {PEER_NONCE}
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(2))[0] is HeartbeatClass.ACCEPTED


@pytest.mark.rule("heartbeats")
def test_heartbeats_are_classified_by_sequence_number_and_link() -> None:
    core = ready_core()
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(5))[0] is HeartbeatClass.ACCEPTED
    assert core.receive_heartbeat("eth1", START, peer_heartbeat(5))[0] is HeartbeatClass.REPEAT
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(5))[0] is HeartbeatClass.REPLAYED
    assert core.receive_heartbeat("eth1", START, peer_heartbeat(4))[0] is HeartbeatClass.REPLAYED
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(4))[0] is HeartbeatClass.REPLAYED
    assert (
        core.receive_heartbeat(
            "eth0", START, replace(peer_heartbeat(9), header=replace(peer_heartbeat(9).header, node=0))
        )[0]
        is HeartbeatClass.OWN
    )
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(100))[0] is HeartbeatClass.ACCEPTED
    assert core.receive_heartbeat("eth1", START, peer_heartbeat(89))[0] is HeartbeatClass.REPLAYED, (
        "another link may lag by two deadtimes, not more"
    )
    assert core.receive_heartbeat("eth1", START, peer_heartbeat(90))[0] is HeartbeatClass.REPEAT


@pytest.mark.rule("heartbeats")
def test_old_heartbeats_arriving_on_a_recovered_link_do_not_keep_the_peer_alive() -> None:
    """They are new to that link, but each would otherwise delay the takeover by a deadtime."""
    core = ready_core()
    view = PeerView(
        "b",
        Timing(),
        compute_lease_timing(Timing()),
        START,
        {name: PeerLink(name, "mcast") for name in ("eth0", "eth1")},
    )
    for link, at in (("eth0", START), ("eth1", START + 400 * MS)):
        for seq in range(1, 11):
            kind, forwarded = core.receive_heartbeat(link, at + seq * MS, peer_heartbeat(seq))
            assert kind is (HeartbeatClass.ACCEPTED if link == "eth0" else HeartbeatClass.REPEAT)
            assert forwarded is not None and isinstance(forwarded.event, HeartbeatReceived)
            view.record_heartbeat(forwarded.event)
    assert core.last_heard_ns == view.heard_ns == START + 10 * MS
    assert view.lost_at_ns() == START + 510 * MS and view.links["eth1"].heard_ns == START + 410 * MS


LOCAL_INTERFACE, OTHER_INTERFACE = (
    InterfaceInfo(b"\2\0\0\0\0\1", "10.0.0.1"),
    InterfaceInfo(b"\2\0\0\0\0\2", "10.0.0.2"),
)


@pytest.mark.parametrize(
    ("known", "nonce", "said", "kind"),
    [
        ((LOCAL_INTERFACE,), 3, (OTHER_INTERFACE,), HeartbeatClass.DUPLICATE_NAME),
        ((LOCAL_INTERFACE,), 3, (LOCAL_INTERFACE, OTHER_INTERFACE), HeartbeatClass.DUPLICATE_NAME),
        (
            (LOCAL_INTERFACE,),
            3,
            (LOCAL_INTERFACE,),
            HeartbeatClass.OWN,
        ),  # a replay from an earlier incarnation of this node
        ((LOCAL_INTERFACE,), 3, (), HeartbeatClass.OWN),  # the sender has not reported its interfaces yet
        (
            (LOCAL_INTERFACE,),
            NONCE,
            (OTHER_INTERFACE,),
            HeartbeatClass.OWN,
        ),  # an interface that this node had a moment ago
        ((), 3, (OTHER_INTERFACE,), HeartbeatClass.OWN),  # this node has not read its interfaces yet
    ],
)
def test_duplicate_node_name_is_detected_by_its_interfaces(
    known: tuple[InterfaceInfo, ...], nonce: int, said: tuple[InterfaceInfo, ...], kind: HeartbeatClass
) -> None:
    for incarnation in (9, 10, 11):
        core = ready_core()
        core.handle_daemon_message(START, PublishReport(replace(REPORT, interfaces=known)))
        other = Heartbeat(HeartbeatHeader(CLUSTER_ID, 0, incarnation, 0, 9, nonce), replace(REPORT, interfaces=said))
        core.receive_heartbeat("eth0", START, replace(other, header=replace(other.header, seq=8)))
        assert core.receive_heartbeat("eth0", START, other)[0] is kind
        assert core.last_heard_ns == 0, "the heartbeat must not count as peer contact"


def duplicate_name_heartbeat(seq: int = 9, mode: NodeMode = NodeMode.ONLINE) -> Heartbeat:
    return Heartbeat(HeartbeatHeader(CLUSTER_ID, 0, 3, 0, seq, 3), NodeReport(mode, interfaces=(OTHER_INTERFACE,)))


def sent_heartbeats(effects: list[tuple[int, PulseEffect]]) -> list[tuple[int, Heartbeat]]:
    return [(at, effect.heartbeat) for at, effect in effects if isinstance(effect, SendHeartbeat)]


REPORT_WITH_INTERFACE = replace(REPORT, interfaces=(LOCAL_INTERFACE,))


@pytest.mark.rule("heartbeats")
def test_booted_node_listens_before_sending_heartbeats() -> None:
    core = new_core()
    core.on_daemon_changed(START)
    assert core.handle_daemon_message(START, PublishReport(REPORT, urgent=True)) == core.send_goodbye(START) == []
    assert sent_heartbeats(run(core, START, START + 150 * MS)) == []
    assert core.handle_daemon_message(START + 150 * MS, PublishReport(REPORT_WITH_INTERFACE)) == [], (
        "the listening period starts once the interfaces are known"
    )
    heartbeats = sent_heartbeats(run(core, START + 150 * MS, START + 500 * MS))
    assert [at for at, _ in heartbeats] == [START + ms * MS for ms in (350, 437.5)], (
        "later heartbeats shift to align with full seconds"
    )
    resumed_core = new_core(resumed=True)
    resumed_core.on_daemon_changed(START)
    assert resumed_core.handle_daemon_message(START, PublishReport(REPORT_WITH_INTERFACE, urgent=True)), (
        "a resumed pulse skips the listening period"
    )


@pytest.mark.rule("heartbeats")
@pytest.mark.parametrize("after_ms", [50, 250, 30_000])  # still listening; just started sending; network comes up late
def test_newer_of_two_hosts_with_the_same_name_refuses_to_join(after_ms: int) -> None:
    core = new_core(guard="")
    core.on_daemon_changed(START)
    core.handle_daemon_message(START, PublishReport(REPORT_WITH_INTERFACE))
    run(core, START, START + after_ms * MS)
    at = START + after_ms * MS
    if after_ms == 250:
        core.receive_heartbeat("eth0", at, peer_heartbeat(1))  # the peer has only just heard this node
    if after_ms > 50:
        assert core.receive_heartbeat("eth0", at, duplicate_name_heartbeat(8)) == (HeartbeatClass.REPLAYED, None), (
            "a single heartbeat may be a replay"
        )
    kind, forwarded = core.receive_heartbeat("eth0", at, duplicate_name_heartbeat())
    assert (kind, forwarded, core.duplicate_detector.refused) == (
        HeartbeatClass.DUPLICATE_NAME,
        ForwardEvent(DuplicateNodeName(at, refused=True)),
        True,
    )
    assert core.duplicate_detector.last_duplicate == (at, (OTHER_INTERFACE.mac,))
    assert core.receive_heartbeat("eth0", at, peer_heartbeat(5)) == (HeartbeatClass.UNPROVEN, None)
    core.handle_daemon_message(at, SetLeases((replace(WEB_LEASE, gated=True),)))
    core.on_ping_reply(PingReplied("gw", at, at))
    effects = run(core, at, at + 10 * SECOND)
    heartbeats = sent_heartbeats(effects)
    assert 4 <= len(heartbeats) <= 6, "a refused node sends rarely, only so that the other host can detect it"
    for _, heartbeat in (*heartbeats, *sent_heartbeats([(at, effect) for effect in core.send_goodbye(at)])):
        assert heartbeat.header.echoes == (), "a refused node must not echo the peer"
        assert (heartbeat.report.mode, heartbeat.report.groups, heartbeat.report.interfaces) == (
            NodeMode.REFUSED,
            (),
            (LOCAL_INTERFACE,),
        )
    assert not [effect for _, effect in effects if isinstance(effect, RenewLeases)]
    successor = new_core(at)
    successor.restore_state(core.export_state(), at)
    assert (
        not successor.duplicate_detector.refused
        and successor.handle_daemon_message(at, PublishReport(REPORT_WITH_INTERFACE, urgent=True)) == []
    ), "the successor listens for a duplicate name again"
    if after_ms == 50:
        assert [when for when, _ in sent_heartbeats(run(successor, at, at + 250 * MS))] == [at + 200 * MS]
    else:
        successor.receive_heartbeat("eth0", at, duplicate_name_heartbeat())
        assert successor.duplicate_detector.refused


@pytest.mark.parametrize(("old", "new"), [("standard", "vm"), ("vm", "standard")])
def test_heartbeats_advertise_a_deadtime_that_covers_the_lease_after_a_change_of_timing(old: str, new: str) -> None:
    old_ms, new_ms = (PROFILES[name].deadtime_ns // MS for name in (old, new))
    core = new_core(profile=old)
    for at in (START - SECOND, START):
        core.handle_daemon_message(at, PublishReport(replace(REPORT, deadtime_ms=old_ms, grace_ms=5000)))
    core.handle_daemon_message(START, SetLeases((replace(WEB_LEASE, ping_target=""),)))
    core.on_timer(START)
    successor = new_core(profile=new)
    successor.restore_state(core.export_state(), START)
    advertised = []
    for at in range(START, START + 3 * SECOND, 10 * MS):
        if at == START + 500 * MS:  # the new daemon has started
            successor.handle_daemon_message(at, PublishReport(replace(REPORT, deadtime_ms=new_ms, grace_ms=5000)))
        for _, heartbeat in sent_heartbeats([(at, effect) for effect in successor.on_timer(at)]):
            advertised.append(heartbeat.report.deadtime_ms)
            assert at < successor.leases.by_group["web"].until_ns < at + advertised[-1] * MS
    assert advertised[-1] == new_ms


@pytest.mark.parametrize(("holds", "since_ms"), [(True, 10), (False, 500)])
def test_established_node_reports_a_duplicate_name_and_continues(holds: bool, since_ms: int) -> None:
    """A node is established if it holds a group or the peer has heard it for a deadtime."""
    core = ready_core(report=REPORT_WITH_INTERFACE)
    if holds:
        core.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
    else:
        core.receive_heartbeat("eth0", START, peer_heartbeat(1))
    at = START + since_ms * MS
    run(core, START, at)
    successor = new_core(at)
    successor.on_daemon_changed(at)
    successor.restore_state(core.export_state(), at)
    successor.handle_daemon_message(at, PublishReport(REPORT_WITH_INTERFACE))
    for instance in (core, successor):
        assert [instance.receive_heartbeat("eth0", at, duplicate_name_heartbeat())[0] for _ in range(9)] == [
            HeartbeatClass.REPLAYED
        ] * 9, "a repeated heartbeat may be a replay"
        assert instance.receive_heartbeat("eth0", at, duplicate_name_heartbeat(10)) == (
            HeartbeatClass.DUPLICATE_NAME,
            ForwardEvent(DuplicateNodeName(at, refused=False)),
        )
        assert instance.receive_heartbeat("eth0", at + 99 * MS, duplicate_name_heartbeat(11)) == (
            HeartbeatClass.DUPLICATE_NAME,
            None,
        ), "the event is rate-limited"
        assert sent_heartbeats(run(instance, at, at + SECOND))[-1][1].report.mode is NodeMode.ONLINE


@pytest.mark.rule("heartbeats")
def test_refused_duplicate_does_not_displace_a_restarting_node() -> None:
    core = new_core()
    core.on_daemon_changed(START)
    core.handle_daemon_message(START, PublishReport(REPORT_WITH_INTERFACE))
    assert core.receive_heartbeat("eth0", START, duplicate_name_heartbeat(mode=NodeMode.REFUSED)) == (
        HeartbeatClass.DUPLICATE_NAME,
        None,
    )
    assert not core.duplicate_detector.refused and core.duplicate_detector.last_duplicate == (
        START,
        (OTHER_INTERFACE.mac,),
    ), "the duplicate must still be recorded"


def test_forwarded_heartbeat_has_its_link_echo_time_and_duplicate_flag() -> None:
    core = ready_core()
    core.on_timer(START)
    for link, echo, echoed_ns, repeat in (("eth0", 1, START, False), ("eth1", 1, START, True), ("eth0", 99, 0, False)):
        forwarded = core.receive_heartbeat(link, START + MS, peer_heartbeat(5 + (echo > 1), echo=echo))[1]
        assert forwarded is not None and isinstance(forwarded.event, HeartbeatReceived)
        assert (forwarded.event.link, forwarded.event.echo_sent_ns, forwarded.event.duplicate) == (
            link,
            echoed_ns,
            repeat,
        )


def test_repeat_on_another_link_does_not_undo_a_goodbye() -> None:
    """This shows in the lease, which neighbor evidence extends only if the peer has left."""
    for report in (REPORT, replace(REPORT, mode=NodeMode.BYE)):
        core = ready_core()
        core.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
        core.receive_heartbeat("eth0", START, peer_heartbeat(5, report=report))
        core.receive_heartbeat("eth1", START, peer_heartbeat(5, report=REPORT))
        core.handle_daemon_message(START, ReportEvidence("web", "neighbour", START + 200 * MS))
        effects = run(core, START, START + 400 * MS)
        expiries = [e for _, e in effects if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
        assert bool(expiries) is (report is REPORT)


def test_histories_of_incarnations_and_send_times_are_bounded() -> None:
    core = ready_core()
    for n in range(MAX_INCARNATIONS):
        at = START - (MAX_INCARNATIONS - n) * 200 * MS
        assert core.receive_heartbeat("eth0", at, peer_heartbeat(1, key=(50 + n, 0)))[0] is HeartbeatClass.ACCEPTED
    assert (
        core.receive_heartbeat("eth0", START + SECOND, peer_heartbeat(2, key=(50, 0)))[0] is HeartbeatClass.REPLAYED
    ), "the oldest incarnation is still remembered"
    assert (
        core.receive_heartbeat("eth0", START + SECOND, peer_heartbeat(1, key=(50 + MAX_INCARNATIONS, 0)))[0]
        is HeartbeatClass.ACCEPTED
    )
    assert (
        core.receive_heartbeat("eth0", START + 2 * SECOND, peer_heartbeat(2, key=(50, 0)))[0] is HeartbeatClass.ACCEPTED
    ), "the oldest incarnation has been evicted"
    assert len(core.peers[1].incarnations) == MAX_INCARNATIONS
    for n in range(MAX_SEND_TIMES + 1):
        core.send_goodbye(START + n * MS)
    forwards = [
        core.receive_heartbeat("eth0", START + 3 * SECOND, peer_heartbeat(n, key=(50, 0), echo=n - 3))[1]
        for n in (4, 5, MAX_SEND_TIMES + 4)
    ]
    send_times = [
        forwarded.event.echo_sent_ns
        for forwarded in forwards
        if forwarded is not None and isinstance(forwarded.event, HeartbeatReceived)
    ]
    assert send_times == [0, START + MS, START + MAX_SEND_TIMES * MS]


def test_echo_has_the_peers_nonce_sequence_and_clamped_age() -> None:
    core = ready_core(START - MS)
    core.handle_daemon_message(START, PublishReport(REPORT))
    core.receive_heartbeat("eth0", START, peer_heartbeat(5))
    for after_ns, age_us in ((37 * MS, 37_000), (4999 * SECOND, 2**32 - 1), (-MS, 0)):
        (sent,) = core.send_goodbye(START + after_ns)
        assert isinstance(sent, SendHeartbeat)
        assert sent.heartbeat.header.echoes == (Echo(1, PEER_NONCE, 5, age_us),)


def test_unproven_peer_is_echoed_with_its_sequence_and_age() -> None:
    core = ready_core()
    core.receive_heartbeat("eth0", START, peer_heartbeat(7, echo_nonce=0))
    (sent,) = core.send_goodbye(START + 20 * MS)
    assert isinstance(sent, SendHeartbeat)
    assert sent.heartbeat.header.echoes == (Echo(1, PEER_NONCE, 7, 20_000),)


@pytest.mark.rule("heartbeats")
def test_late_peer_is_still_echoed_alongside_an_unproven_sender() -> None:
    """The peer may still hear this node, and depend on the echoes for its leases."""
    core = ready_core()
    core.receive_heartbeat("eth0", START, peer_heartbeat(5))
    core.receive_heartbeat("eth0", START + 200 * MS, Heartbeat(HeartbeatHeader(CLUSTER_ID, 1, 51, 0, 1, 3333), REPORT))
    nonces = [nonce for _ in range(4) for nonce in echoed_nonces(core.send_goodbye(START + 200 * MS))]
    assert sorted(nonces) == [PEER_NONCE, PEER_NONCE, 3333, 3333]


def test_superseded_incarnation_is_not_echoed() -> None:
    core = ready_core()
    core.receive_heartbeat("eth0", START, peer_heartbeat(5, key=(50, 0)))
    core.receive_heartbeat(
        "eth0",
        START + 200 * MS,
        Heartbeat(HeartbeatHeader(CLUSTER_ID, 1, 51, 0, 1, 3333, (Echo(0, NONCE, 0),)), REPORT),
    )
    core.receive_heartbeat("eth0", START + SECOND, peer_heartbeat(6, key=(50, 0), echo_nonce=0))
    assert [nonce for _ in range(4) for nonce in echoed_nonces(core.send_goodbye(START + SECOND))] == [3333] * 4


@pytest.mark.rule("heartbeats")
def test_restarted_peer_is_accepted_and_its_old_incarnation_is_rejected() -> None:
    core = ready_core()
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(500, key=(50, 0)))[0] is HeartbeatClass.ACCEPTED
    assert (
        core.receive_heartbeat("eth0", START + 200 * MS, peer_heartbeat(1, key=(51, 0)))[0] is HeartbeatClass.ACCEPTED
    )
    assert (
        core.receive_heartbeat("eth0", START + 5 * SECOND, peer_heartbeat(501, key=(50, 0)))[0]
        is HeartbeatClass.REPLAYED
    )
    assert (
        core.receive_heartbeat("eth0", START + 5 * SECOND, peer_heartbeat(1, key=(51, 1)))[0] is HeartbeatClass.ACCEPTED
    )
    assert (
        core.receive_heartbeat("eth0", START + 5 * SECOND, peer_heartbeat(2, key=(51, 0)))[0] is HeartbeatClass.REPLAYED
    )


@pytest.mark.rule("heartbeats")
def test_clone_of_a_live_peer_is_neither_accepted_nor_echoed() -> None:
    core = ready_core()
    for ms in range(0, 1000, 100):
        assert (
            core.receive_heartbeat("eth0", START + ms * MS, peer_heartbeat(500 + ms, key=(50, 0)))[0]
            is HeartbeatClass.ACCEPTED
        )
        at = START + (ms + 99) * MS
        clone = Heartbeat(
            HeartbeatHeader(CLUSTER_ID, 1, 51, 0, 1 + ms, 3333, (Echo(0, NONCE, 0),)),
            replace(REPORT, interfaces=(OTHER_INTERFACE,)),
        )
        assert (
            core.receive_heartbeat("eth0", at, replace(clone, header=replace(clone.header, echoes=())))[0]
            is HeartbeatClass.UNPROVEN
        )
        assert echoed_nonces(core.send_goodbye(at) + core.send_goodbye(at)) == [PEER_NONCE] * 2
        assert core.receive_heartbeat("eth0", at, clone)[0] is HeartbeatClass.REPLAYED
        assert core.peers[1].last_duplicate == (at, (OTHER_INTERFACE.mac,))


@pytest.mark.rule("heartbeats")
def test_lower_incarnation_is_accepted_after_a_deadtime_of_silence() -> None:
    core = ready_core()
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(500, key=(50, 0)))[0] is HeartbeatClass.ACCEPTED
    assert (
        core.receive_heartbeat("eth0", START + 500 * MS - 1, peer_heartbeat(1, key=(3, 0)))[0]
        is HeartbeatClass.REPLAYED
    )
    assert core.receive_heartbeat("eth0", START + 500 * MS, peer_heartbeat(2, key=(3, 0)))[0] is HeartbeatClass.ACCEPTED


def test_same_incarnation_with_a_new_nonce_is_accepted_after_a_deadtime_of_silence() -> None:
    core = ready_core()
    assert core.receive_heartbeat("eth0", START, peer_heartbeat(500))[0] is HeartbeatClass.ACCEPTED
    twin = Heartbeat(HeartbeatHeader(CLUSTER_ID, 1, 50, 0, 1, PEER_NONCE + 1, (Echo(0, NONCE, 0),)), REPORT)
    assert core.receive_heartbeat("eth0", START + 100 * MS, twin)[0] is HeartbeatClass.REPLAYED
    assert core.receive_heartbeat("eth0", START + 500 * MS, twin)[0] is HeartbeatClass.ACCEPTED


def test_heartbeats_recorded_before_a_local_restart_are_not_accepted() -> None:
    before = ready_core()
    recorded = [peer_heartbeat(n, echo=n) for n in range(1, 50)]
    assert all(before.receive_heartbeat("eth0", START, b)[0] is HeartbeatClass.ACCEPTED for b in recorded)
    after = PulseCore(
        node_index=0,
        cluster=CLUSTER_ID,
        incarnation=11,
        generation=0,
        nonce=NONCE + 1,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
    )
    assert {after.receive_heartbeat("eth0", START, b)[0] for b in recorded} == {HeartbeatClass.UNPROVEN}
    assert after.last_heard_ns == 0


def test_replay_does_not_change_the_echoed_nonce_while_the_peer_is_heard() -> None:
    core = ready_core()
    core.receive_heartbeat("eth0", START, peer_heartbeat(5))
    old = Heartbeat(HeartbeatHeader(CLUSTER_ID, 1, 40, 0, 900, 9999, (Echo(0, 1, 0),)), REPORT)
    assert core.receive_heartbeat("eth0", START + 50 * MS, old)[0] is HeartbeatClass.UNPROVEN
    assert set(echoed_nonces([e for _, e in run(core, START + 50 * MS, START + 150 * MS)])) == {PEER_NONCE}


def test_heartbeats_and_pings_are_sent_once_per_keepalive() -> None:
    core = ready_core()
    effects = [e for _, e in run(core, START, START + SECOND)]
    for _ in range(8):  # keeps the daemon alive
        core.handle_daemon_message(START + SECOND, PublishReport(REPORT))
    assert 9 <= sum(isinstance(e, SendHeartbeat) for e in effects) <= 11
    assert 9 <= sum(isinstance(e, SendPing) for e in effects) <= 11
    seqs = [e.heartbeat.header.seq for e in effects if isinstance(e, SendHeartbeat)]
    assert seqs == sorted(set(seqs))


def test_missed_heartbeats_and_pings_are_not_sent_in_a_burst() -> None:
    core = ready_core()
    assert [type(e) for e in core.on_timer(START)] == [SendHeartbeat, SendPing]
    assert core.next_deadline(START) == START + 100 * MS
    assert [type(e) for e in core.on_timer(START + 180 * MS)] == [SendHeartbeat, ForwardEvent, SendPing]
    assert core.next_deadline(START + 180 * MS) == START + 217.5 * MS
    assert [type(e) for e in core.on_timer(START + 230 * MS)] == [SendHeartbeat, ForwardEvent], (
        "the next ping is not due yet"
    )
    assert core.next_deadline(START + 230 * MS) == START + 305 * MS


def test_discovered_gateway_is_pinged_until_it_is_replaced() -> None:
    core = ready_core()
    core.pings.set_discovered_targets(("10.0.0.1", "gw"), START + 50 * MS)
    targets = [e.target for _, e in run(core, START, START + 60 * MS) if isinstance(e, SendPing)]
    assert sorted(targets) == ["10.0.0.1", "gw"]
    core.pings.set_discovered_targets(("10.0.0.9",), START + 60 * MS)  # the gateway has changed
    targets = [e.target for _, e in run(core, START + 60 * MS, START + 200 * MS) if isinstance(e, SendPing)]
    assert set(targets) == {"10.0.0.9", "gw"}


@pytest.mark.rule("order")
def test_queue_drained_event_is_sent_each_keepalive_if_nothing_else_is_forwarded() -> None:
    """Any other forwarded event also shows the daemon that pulse is listening."""
    core = ready_core()
    effects = run(core, START, START + SECOND)
    assert 9 <= sum(isinstance(e, ForwardEvent) and isinstance(e.event, ReceiveQueueDrained) for _, e in effects) <= 10
    for n in range(10, 20):
        now = START + n * 100 * MS
        core.on_ping_reply(PingReplied("gw", now, now + MS))
        assert not [e for _, e in run(core, now + MS, now + 100 * MS) if isinstance(e, ForwardEvent)]


@pytest.mark.rule("guard", "lease", "takeover")
def test_lease_expires_one_lease_time_after_the_last_evidence_and_stays_expired() -> None:
    core = ready_core()
    core.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
    core.on_ping_reply(PingReplied("gw", START + 50 * MS, START + 51 * MS))
    effects = run(core, START, START + SECOND)
    expiries = [at for at, e in effects if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
    assert len(expiries) == 1
    assert START + 350 * MS < expiries[0] <= START + 362 * MS
    core.on_ping_reply(PingReplied("gw", START + 900 * MS, START + 901 * MS))
    assert {type(e.event) for _, e in run(core, START + SECOND, START + 1200 * MS) if isinstance(e, ForwardEvent)} <= {
        ReceiveQueueDrained
    }


@pytest.mark.rule("guard")
@pytest.mark.parametrize("kind", ["echo", "control", "base"])
def test_each_kind_of_evidence_renews_the_lease(kind: str) -> None:
    core = ready_core()
    core.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
    expiries = []
    for n in range(20):
        now = START + n * 100 * MS
        effects = run(core, now, now + 100 * MS)
        expiries += [e for _, e in effects if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
        seqs = [e.heartbeat.header.seq for _, e in effects if isinstance(e, SendHeartbeat)]
        if kind == "echo" and seqs:
            core.receive_heartbeat("eth0", now + 100 * MS, peer_heartbeat(n + 1, echo=seqs[-1]))
        elif kind == "control":
            core.on_ping_reply(PingReplied("gw", now + 90 * MS, now + 91 * MS))
        elif kind == "base":
            core.handle_daemon_message(now + 99 * MS, ReportEvidence("web", "base", now + 90 * MS))
        core.handle_daemon_message(now + 99 * MS, PublishReport(REPORT))
    assert not expiries


@pytest.mark.rule("guard")
def test_lease_expiry_counts_from_the_latest_evidence_or_from_now_without_a_ping_target() -> None:
    assert compute_lease_expiry(100, 30, LeaseEvidence(), alone=False, has_ping_target=False) == 130
    assert compute_lease_expiry(100, 30, LeaseEvidence(echo_ns=50, ping_ns=60), alone=False, has_ping_target=True) == 90
    assert compute_lease_expiry(100, 30, LeaseEvidence(neighbour_ns=80), alone=False, has_ping_target=True) == 30
    assert compute_lease_expiry(100, 30, LeaseEvidence(neighbour_ns=80), alone=True, has_ping_target=True) == 110


def test_local_stall_is_reported_and_expires_the_lease() -> None:
    core = ready_core()
    core.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
    run(core, START, START + 100 * MS)
    effects = core.on_timer(START + SECOND)
    events = [e.event for e in effects if isinstance(e, ForwardEvent)]
    assert [type(e) for e in events] == [ProcessStalled, LeaseExpired, ReceiveQueueDrained]


def test_only_a_wakeup_more_than_a_keepalive_late_is_a_stall() -> None:
    for late_ns in (100 * MS, 100 * MS + 1):
        core = ready_core()
        core.on_timer(START)
        assert core.next_deadline(START) == START + 100 * MS
        events = [e.event for e in core.on_timer(START + 100 * MS + late_ns) if isinstance(e, ForwardEvent)]
        assert [e for e in events if isinstance(e, ProcessStalled)] == [
            ProcessStalled(START + 100 * MS, START + 200 * MS + 1)
        ] * (late_ns > 100 * MS)


def test_stall_and_abandonment_are_both_reported() -> None:
    core = ready_core()
    core.on_daemon_changed(START)
    run(core, START, START + DAEMON_GRACE_NS - MS)
    events = [type(e.event) for e in core.on_timer(START + 2 * DAEMON_GRACE_NS) if isinstance(e, ForwardEvent)]
    assert events == [ProcessStalled, GroupsAbandoned, ReceiveQueueDrained]


@pytest.mark.rule("probe")
def test_peer_silence_counts_from_the_end_of_a_local_stall() -> None:
    core = ready_core()
    run(core, START, START + 100 * MS)
    core.on_timer(START + SECOND)
    assert not core.take_snapshot().peers, "the peer was never heard"

    def find_start_of_silence() -> int:
        engine = Engine(two_node_config(), "node1", StoredState(), START + 2 * SECOND, snapshot=core.take_snapshot())
        return engine.state.peer.lost_at_ns() - engine.state.lease.deadtime_ns

    core.receive_heartbeat("eth0", START + 900 * MS, peer_heartbeat(1))  # delayed in the receive queue
    assert find_start_of_silence() == START + SECOND
    core.receive_heartbeat("eth0", START + 1100 * MS, peer_heartbeat(2))
    assert find_start_of_silence() == START + 1100 * MS


def test_lease_continues_while_a_new_daemon_is_probing_its_group() -> None:
    """One group is found running before the other. Setting its lease must not drop the other's."""
    core = ready_core()
    web, db = replace(WEB_LEASE, ping_target=""), replace(WEB_LEASE, group="db", ping_target="")
    core.handle_daemon_message(START, SetLeases((web, db)))
    assert core.handle_daemon_message(START + MS, SetLeases((), ("web", "db"))) == []
    assert core.handle_daemon_message(START + 2 * MS, SetLeases((web,), ("db",))) == []
    assert set(core.leases.by_group) == {"web", "db"}
    core.handle_daemon_message(START + 3 * MS, SetLeases((web,), ("db", "new")))
    core.handle_daemon_message(START + 4 * MS, SetLeases((web,)))
    assert set(core.leases.by_group) == {"web"}, "db turned out not to run on this node"


def test_later_opening_time_starts_a_new_lease() -> None:
    """The group was restarted between two updates. Its gate was closed in between, so it must be opened again."""
    core = PulseCore(
        node_index=0,
        cluster=CLUSTER_ID,
        incarnation=9,
        generation=0,
        nonce=NONCE,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
        guard_error="",
    )
    held = replace(WEB_LEASE, ping_target="", gated=True, opened_ns=START)
    core.handle_daemon_message(START, SetLeases((held,)))
    (first,) = (
        e.renewals for e in core.leases.renew_leases(START, 0, {}, peer_left=False) if isinstance(e, RenewLeases)
    )
    assert first[0].open_gate
    core.on_renewal_results(START, {first[0]: RenewalResult.DONE})
    core.handle_daemon_message(START + 90 * MS, SetLeases((replace(held, opened_ns=START + 90 * MS),)))
    (second,) = (
        e.renewals
        for e in core.leases.renew_leases(START + 91 * MS, 0, {}, peer_left=False)
        if isinstance(e, RenewLeases)
    )
    assert second[0].open_gate


@pytest.mark.rule("processes", "token")
def test_groups_are_abandoned_five_seconds_after_the_daemon_dies() -> None:
    core = ready_core()
    core.handle_daemon_message(START, SetLeases((replace(WEB_LEASE, ping_target=""),)))
    core.on_daemon_changed(START)
    effects = run(core, START, START + 7 * SECOND)
    (removal,) = [(at, e) for at, e in effects if isinstance(e, RemoveAddresses)]
    assert START + 5 * SECOND <= removal[0] <= START + 5 * SECOND + 20 * MS and removal[1].groups == ("web",)
    final_heartbeats = [e.heartbeat for at, e in effects if isinstance(e, SendHeartbeat) and at >= removal[0]]
    assert len(final_heartbeats) == 3, "the release is sent three times, then pulse falls silent"
    (group_report,) = {group_report for b in final_heartbeats for group_report in b.report.groups}
    assert {b.report.mode for b in final_heartbeats} == {NodeMode.UNMANAGED}
    assert (group_report.ownership, group_report.epoch, group_report.ready) == (OwnershipState.RELEASED, 6, False)
    events = [e.event for _, e in effects if isinstance(e, ForwardEvent)]
    assert [e for e in events if not isinstance(e, ReceiveQueueDrained)] == [GroupsAbandoned((("web", 6),))]


@pytest.mark.rule("processes")
def test_groups_are_abandoned_five_seconds_after_the_daemon_hangs() -> None:
    core = ready_core()
    core.handle_daemon_message(START, SetLeases((replace(WEB_LEASE, ping_target=""),)))
    effects = run(core, START, START + 8 * SECOND)
    (at,) = [at for at, e in effects if isinstance(e, RemoveAddresses)]
    assert START + 5 * SECOND <= at <= START + 5 * SECOND + 20 * MS


def test_daemon_is_presumed_alive_for_exactly_the_grace_period() -> None:
    core = ready_core()
    assert core.daemon.is_presumed_alive(START + DAEMON_GRACE_NS - 1) and not core.daemon.is_presumed_alive(
        START + DAEMON_GRACE_NS
    )
    core.on_daemon_changed(START + SECOND)
    assert core.daemon.is_presumed_alive(START + SECOND + DAEMON_GRACE_NS - 1) and not core.daemon.is_presumed_alive(
        START + SECOND + DAEMON_GRACE_NS
    )


def test_local_stall_does_not_restart_the_daemon_grace_period() -> None:
    core = ready_core()
    run(core, START, START + 4000 * MS)
    core.on_timer(START + 6000 * MS)
    assert core.daemon.is_presumed_alive(START + 6850 * MS) and not core.daemon.is_presumed_alive(START + 7000 * MS)


@pytest.mark.rule("processes")
def test_local_stall_does_not_count_as_daemon_silence() -> None:
    core = ready_core()
    run(core, START, START + 100 * MS)
    events = [e.event for e in core.on_timer(START + 3600 * SECOND) if isinstance(e, ForwardEvent)]
    assert not [e for e in events if isinstance(e, GroupsAbandoned)] and core.daemon.is_presumed_alive(
        START + 3601 * SECOND
    )


@pytest.mark.rule("processes")
def test_message_read_after_a_stall_does_not_extend_the_daemon_grace_period() -> None:
    """The queued message is read before the stall is detected.

    Adding the stall to its time would keep a daemon that then hangs presumed alive for another hour.
    """
    core = ready_core()
    run(core, START, START + 100 * MS)
    woken_ns = START + 3600 * SECOND
    core.handle_daemon_message(woken_ns, SetLeases((replace(WEB_LEASE, ping_target=""),)))
    core.on_timer(woken_ns)
    (at,) = [at for at, e in run(core, woken_ns, woken_ns + 8 * SECOND) if isinstance(e, RemoveAddresses)]
    assert woken_ns + 5 * SECOND <= at <= woken_ns + 5 * SECOND + 20 * MS


def test_daemon_restart_within_five_seconds_removes_no_address() -> None:
    core = ready_core()
    core.handle_daemon_message(START, SetLeases((replace(WEB_LEASE, ping_target=""),)))
    core.on_daemon_changed(START)
    run(core, START, START + 4 * SECOND)
    core.on_daemon_changed(START + 4 * SECOND)
    effects = run(core, START + 4 * SECOND, START + 8 * SECOND)
    assert not [e for _, e in effects if isinstance(e, RemoveAddresses)]


@pytest.mark.rule("processes")
def test_exclusive_group_stays_and_is_reported_as_unmanaged_without_a_daemon() -> None:
    core = ready_core()
    core.handle_daemon_message(START, SetLeases((replace(WEB_LEASE, ping_target="", removable=False),)))
    core.on_daemon_changed(START)
    effects = run(core, START, START + 6 * SECOND)
    assert [e.groups for _, e in effects if isinstance(e, RemoveAddresses)] == [()]
    last = [e.heartbeat for _, e in effects if isinstance(e, SendHeartbeat)][-1]
    assert last.report.mode is NodeMode.UNMANAGED and last.report.groups[0].ownership is OwnershipState.HOLDS
    assert not last.report.groups[0].ready, "nothing is handed over to a node without a daemon"


def test_each_goodbye_sends_the_last_report_in_a_new_heartbeat() -> None:
    core = ready_core()
    core.handle_daemon_message(START, PublishReport(replace(REPORT, mode=NodeMode.BYE)))
    heartbeats = [e.heartbeat for _ in range(3) for e in core.send_goodbye(START) if isinstance(e, SendHeartbeat)]
    assert [heartbeat.report.mode for heartbeat in heartbeats] == [NodeMode.BYE] * 3
    assert [heartbeat.header.seq for heartbeat in heartbeats] == [1, 2, 3]
    unreported_core = PulseCore(
        node_index=0,
        cluster=CLUSTER_ID,
        incarnation=1,
        generation=0,
        nonce=1,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
    )
    assert unreported_core.send_goodbye(START) == []


def test_no_heartbeat_is_sent_before_the_daemons_first_report() -> None:
    core = PulseCore(
        node_index=0,
        cluster=CLUSTER_ID,
        incarnation=1,
        generation=0,
        nonce=1,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
    )
    assert not [e for _, e in run(core, START, START + SECOND) if isinstance(e, SendHeartbeat)]


@pytest.mark.rule("S5")
def test_lease_timing_fits_within_the_deadtime() -> None:
    """The inequality is that of docs/design/heartbeats.md#timing."""
    standard = compute_lease_timing(Timing())
    assert (standard.lease_ns, standard.claim_ns) == (300 * MS, 200 * MS)
    for keepalive_ms, deadtime_ms in ((100, 500), (1000, 30_000), (2000, 5000), (200, 1000)):
        lease = compute_lease_timing(Timing(keepalive_ms * MS, deadtime_ms * MS // 2, deadtime_ms * MS))
        total = lease.lease_ns + lease.token_ns + lease.keepalive_ns + lease.slack_ns
        assert total <= deadtime_ms * MS and lease.lease_ns >= lease.keepalive_ns + lease.token_ns
    with pytest.raises(ValueError, match="lease"):
        compute_lease_timing(Timing(100 * MS, 100 * MS, 300 * MS))


def test_hot_restart_preserves_the_incarnation_peer_state_and_leases() -> None:
    """The state passes through the IPC encoding. The peer sees only the next heartbeat of the same sender."""
    predecessor = ready_core()
    predecessor.receive_heartbeat("eth0", START, peer_heartbeat(5))
    predecessor.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
    seqs = [
        e.heartbeat.header.seq for _, e in run(predecessor, START, START + 250 * MS) if isinstance(e, SendHeartbeat)
    ]
    now = START + 260 * MS
    message = protocol.decode(
        protocol.encode(
            protocol.HandoverState(predecessor.export_state(), (), (), (), 0, False, Voters(("a", "b"), False))
        )
    )
    assert isinstance(message, protocol.HandoverState)
    successor = PulseCore(
        node_index=0,
        cluster=CLUSTER_ID,
        incarnation=0,
        generation=0,
        nonce=7,
        timing=Timing(),
        ping_targets=("gw",),
        now_ns=now,
    )
    successor.restore_state(message.state, now)
    assert successor.export_state() == predecessor.export_state()
    (header, *_) = [e.heartbeat.header for _, e in run(successor, now, now + 50 * MS) if isinstance(e, SendHeartbeat)]
    assert (header.incarnation, header.nonce, header.echoes[0].nonce, header.seq) == (
        10,
        NONCE,
        PEER_NONCE,
        seqs[-1] + 1,
    )
    assert successor.receive_heartbeat("eth0", now, peer_heartbeat(5))[0] is HeartbeatClass.REPLAYED, (
        "a heartbeat that the predecessor received is a replay"
    )
    assert successor.receive_heartbeat("eth0", now, peer_heartbeat(6, echo=seqs[-1]))[0] is HeartbeatClass.ACCEPTED
    abandoned = [t for t, e in run(successor, now, now + 6 * SECOND) if isinstance(e, RemoveAddresses)]
    assert abandoned[0] >= now + 200 * MS, "the successor keeps the lease evidence and waits for its daemon"


def test_delay_before_the_first_timer_call_is_not_a_stall() -> None:
    """Pulse starts the daemon first, which takes long on a busy host."""
    core = ready_core()
    core.next_deadline(START + 2 * SECOND)
    assert not [
        e
        for e in core.on_timer(START + 2 * SECOND)
        if isinstance(e, ForwardEvent) and isinstance(e.event, ProcessStalled)
    ]


def test_unrenewed_lease_on_a_refused_node_does_not_postpone_abandonment() -> None:
    """The node hears a duplicate of its name before its first heartbeat, and refuses to join while a group runs."""
    core = new_core()
    core.on_daemon_changed(START)
    core.handle_daemon_message(
        START, PublishReport(replace(REPORT, interfaces=(InterfaceInfo(b"mine..", "10.0.0.1"),)))
    )
    core.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
    other = Heartbeat(
        HeartbeatHeader(CLUSTER_ID, 0, 60, 0, 1, 3333),
        NodeReport(NodeMode.ONLINE, interfaces=(InterfaceInfo(b"theirs", "10.0.0.1"),)),
    )
    assert (
        core.receive_heartbeat("eth0", START + MS, other)[0] is HeartbeatClass.DUPLICATE_NAME
        and core.duplicate_detector.refused
    )
    events = [e.event for _, e in run(core, START, START + DAEMON_GRACE_NS + SECOND) if isinstance(e, ForwardEvent)]
    assert ProcessStalled not in map(type, events) and GroupsAbandoned in map(type, events)


@pytest.mark.rule("guard")
@pytest.mark.parametrize("timing", [Timing(), PROFILES["fast"], Timing(SECOND, 1500 * MS, 3 * SECOND)])
def test_ping_replies_are_deferred_only_if_no_lease_expires_before_the_next_wakeup(timing: Timing) -> None:
    """Both nodes own a group. This node follows the peer's schedule, so each echo it receives is a keepalive old."""
    keepalive = timing.keepalive_ns
    core = PulseCore(
        node_index=1,
        cluster=CLUSTER_ID,
        incarnation=10,
        generation=0,
        nonce=NONCE,
        timing=timing,
        ping_targets=("gw",),
        now_ns=START,
        resumed=True,
        filter_steady_state=True,
    )
    core.on_daemon_changed(START)
    core.handle_daemon_message(START, PublishReport(REPORT))
    core.handle_daemon_message(START, SetLeases((WEB_LEASE,)))
    now, last_seq, deferrals = START, 0, 0
    report = NodeReport(NodeMode.ONLINE, groups=(GroupReport(8, OwnershipState.HOLDS, 5, ready=True),))
    for number in range(1, 40):
        header = HeartbeatHeader(CLUSTER_ID, 0, 50, 0, number, PEER_NONCE, (Echo(1, NONCE, last_seq),))
        core.receive_heartbeat("eth0", now, Heartbeat(header, report))
        core.handle_daemon_message(now, PublishReport(REPORT))
        for effect in core.on_timer(now):
            if isinstance(effect, SendHeartbeat):
                last_seq = effect.heartbeat.header.seq
            elif isinstance(effect, SendPing):
                ping_sent_ns = now
        core.next_deadline(now)
        if core.can_defer_ping_replies(now):
            deferrals += 1
            assert core.leases.by_group["web"].until_ns > now + 7 * keepalive // 4
        else:
            core.on_ping_reply(PingReplied("gw", ping_sent_ns, now))
            core.on_timer(now)
        now += keepalive
    assert not core.leases.by_group["web"].expired_ns
    assert bool(deferrals) is (timing == Timing())


@pytest.mark.rule("lease")
def test_three_nodes_with_the_same_clock_stagger_their_heartbeats() -> None:
    """Otherwise every echo would be a keepalive old, and a second lost heartbeat would expire the lease."""
    offsets_ns = []
    for index in range(3):
        core = PulseCore(
            node_index=index,
            cluster=CLUSTER_ID,
            incarnation=10,
            generation=0,
            nonce=NONCE,
            timing=Timing(),
            ping_targets=(),
            now_ns=START,
            resumed=True,
            node_count=3,
        )
        core.on_daemon_changed(START)
        core.handle_daemon_message(START, PublishReport(REPORT))
        send_times = [at for at, effect in run(core, START, START + 3 * SECOND) if isinstance(effect, SendHeartbeat)]
        offsets_ns.append(send_times[-1] % (100 * MS))
    assert min(b - a for a, b in zip(sorted(offsets_ns), sorted(offsets_ns)[1:], strict=False)) > 30 * MS, offsets_ns
