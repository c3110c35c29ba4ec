"""What happens to one node: its own trouble, its network's, and others that have its addresses."""

from __future__ import annotations

from copy import deepcopy
from itertools import pairwise

import pytest
from msgspec.structs import replace

from hbcore.engine import controller, event_handlers
from hbcore.engine.groups.group import CONFLICT_EXPIRY_NS
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import two_node
from hbcore.engine.policy.two_node_table import PeerState, VipStatus
from hbcore.model.config import MS, SECOND, Weight
from hbcore.model.effects import (
    AnnounceAddress,
    LogEvent,
    ReportEvidence,
    RunOperation,
)
from hbcore.model.events import (
    AddressObserved,
    AddressRemoved,
    CarrierChanged,
    Event,
    GroupEnvironment,
    GuardStatus,
    InterfacesRead,
    LeaseExpired,
    OperationFinished,
    OperationOutcome,
    ProbeFinished,
    ProbeReply,
    ProcessStalled,
    StatePersisted,
    Tick,
)  # fmt: skip
from hbcore.model.heartbeat import Connectivity, GroupRunState, InterfaceInfo, NodeMode, OwnershipState
from tests.support.engine.single_node import (
    LOCAL_MAC,
    PEER_IP,
    PEER_MAC,
    START_NS,
    SingleNode,
    non_owner_node,
    owner_node,
    restarted_owner,
    stopped_owner,
)
from tests.support.engine.two_nodes import PING, VIP

# -- own trouble -------------------------------------------------------------------------------------------------------


@pytest.mark.rule("probe")
def test_an_own_stall_or_a_carrier_change_begins_the_proofs_anew() -> None:
    for trouble in (ProcessStalled(START_NS + 4 * SECOND, START_NS + 5 * SECOND), CarrierChanged("eth0", True)):
        lone = non_owner_node()
        lone.run(300)
        state = lone.engine.state
        assert (
            state.connectivity[PING].is_steady(lone.now)
            and lone.group.address_probe.address_status(lone.now) is VipStatus.FREE
        )
        event_handlers.extend_timeouts(lone.engine.state, lone.now, lone.now) if isinstance(
            trouble, ProcessStalled
        ) else lone.step(trouble)
        assert (
            not state.connectivity[PING].is_steady(lone.now)
            and lone.group.address_probe.address_status(lone.now) is VipStatus.UNKNOWN
        )


def test_a_daemon_that_was_stopped_judges_nobody_on_waking() -> None:
    lone = non_owner_node()
    lone.now += 3 * SECOND
    lone.step(Tick())  # before pulse told of anything
    assert lone.engine.state.peer.state(lone.now) is PeerState.ONE_WAY and "peer-lost" not in lone.codes


@pytest.mark.rule("probe")
def test_a_round_that_did_not_leave_says_nothing() -> None:
    lone = non_owner_node()
    lone.run(300)
    lone.group.address_probe.discard_results()
    number = lone.group.address_probe.pending_id or 77
    lone.group.address_probe.pending_id = number
    lone.step(ProbeFinished(number, lone.now - 95 * MS, lone.now, failed=True))
    assert lone.group.address_probe.address_status(lone.now) is VipStatus.UNKNOWN


def test_a_stall_longer_than_a_beat_is_told_with_its_length_and_where() -> None:
    lone = owner_node()
    for ms in (50, 100, 101, 2500):
        lone.step(ProcessStalled(lone.now - ms * MS, lone.now))
    told = [
        (note.about, dict(note.args)["ms"])
        for note in lone.effects
        if isinstance(note, LogEvent) and note.code == "stalled"
    ]
    assert told == [("node1", "101"), ("node1", "2500")]


def test_an_owner_whose_card_is_plugged_in_announces_its_address_again() -> None:
    for lone, device, told in (
        (owner_node(), "eth0", [VIP]),
        (owner_node(), "eth1", []),
        (non_owner_node(), "eth0", []),
    ):
        lone.step(CarrierChanged(device, False))
        assert [e for e in lone.engine.step(lone.now, Tick()) if isinstance(e, AnnounceAddress)] == []
        effects = lone.step(CarrierChanged(device, True))
        assert [e.ip for e in effects if isinstance(e, AnnounceAddress)] == told


def test_a_stop_that_fails_is_tried_ten_times_more_a_second_apart_then_blocked() -> None:
    lone = owner_node()
    lone.stop_outcome, lone.status_outcome = OperationOutcome.FAILED, OperationOutcome.RUNNING
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    begun = len(lone.effects)
    at: list[int] = []
    for _ in range(15 * 50):
        lone.run(20, lone.heartbeat(epoch=4))
        tried = [e for e in lone.effects[begun:] if isinstance(e, RunOperation) and e.operation == "stop"]
        at += [lone.now] * (len(tried) - len(at))
        if lone.group.phase is GroupPhase.BLOCKED:
            break
    assert len(at) == 11 == lone.group.lifecycle.resources[1].failures
    assert lone.codes.count("stop-failed") == 11 and lone.codes.count("stop-blocked") == 1
    assert all(SECOND <= b - a <= SECOND + 40 * MS for a, b in pairwise(at))
    lone.run(5000, lone.heartbeat(epoch=4))
    assert lone.codes.count("stop-blocked") == 1, "said once"


def test_the_guard_is_told_lost_missing_and_restored_once_each_and_where() -> None:
    lone = SingleNode()
    for trouble in ("", "lost", "EPERM", "lost", "", ""):
        lone.step(GuardStatus(trouble))
    told = [
        (note.code, note.about) for note in lone.effects if isinstance(note, LogEvent) and note.code.startswith("guard")
    ]
    assert told == [(f"guard-{what}", "node1") for what in ("lost", "none", "lost", "restored")]


def test_a_start_that_fails_is_told_counted_and_given_to_the_other() -> None:
    lone = SingleNode()
    lone.start_outcome = OperationOutcome.FAILED
    lone.run(200, lone.heartbeat(OwnershipState.RELEASED, 4))
    lone.run(300, lone.heartbeat(epoch=4))
    assert (
        [m.failures for m in lone.group.lifecycle.resources] == [1, 0]
        and lone.group.lifecycle.failed
        and not lone.group.is_owner
    )
    assert lone.codes.count("start-failed") == 1 and lone.last_report().ownership is OwnershipState.RELEASED
    assert lone.group.lifecycle.stop_reason == ("start-failed", (("resource", VIP), ("detail", "")))
    lone.group.lifecycle.failed, lone.group.lifecycle.resources[0].failures = False, 7
    lone.run(300, lone.heartbeat(OwnershipState.RELEASED, 9))
    assert lone.group.lifecycle.resources[0].failures == 8


def test_an_address_that_somebody_took_off_is_put_on_again_and_told() -> None:
    lone = owner_node()
    lone.step(AddressRemoved("192.168.100.77", lone.now))
    assert "address-gone" not in lone.codes
    lone.step(AddressRemoved(VIP, lone.now - SECOND))
    assert lone.codes.count("address-gone") == 1
    assert lone.resources_run("start") == [VIP, "httpd", VIP] and lone.group.phase is GroupPhase.RUNNING
    shut = owner_node()
    shut.slow = True
    shut.step(LeaseExpired("web", shut.now))
    assert not shut.group.lifecycle.record_address_loss(VIP, shut.now) and not shut.group.lifecycle.record_address_loss(
        "", shut.now
    )
    assert shut.group.phase is GroupPhase.SUSPENDED


# -- what is told ------------------------------------------------------------------------------------------------------


def told(lone: SingleNode, *events: Event) -> list[tuple[str, dict[str, str], str]]:
    return [(n.code, dict(n.args), n.about) for n in lone.step(*events) if isinstance(n, LogEvent)]


def test_a_disk_that_refuses_is_told() -> None:
    assert told(owner_node(), StatePersisted(1, "ENOSPC")) == [("persist-failed", {"error": "ENOSPC"}, "")]


def test_a_restart_of_the_peer_is_told_once() -> None:
    lone = owner_node()
    assert "peer-restarted" not in lone.codes, "when it was first heard"
    assert told(lone, lone.heartbeat(epoch=4, incarnation=6)) == [("peer-restarted", {"node": "node2"}, "node2")]
    assert told(lone, lone.heartbeat(epoch=4, incarnation=6)) == []


def test_configurations_that_differ_are_told_when_it_begins_and_ends() -> None:
    lone = owner_node()
    same = lone.heartbeat(epoch=4)
    other, none = (
        replace(same, heartbeat=replace(same.heartbeat, report=replace(same.heartbeat.report, config_digest=digest)))
        for digest in (1, 0)
    )
    codes = [[code for code, _, _ in told(lone, beat)] for beat in (same, other, other, same, other, none)]
    assert codes == [[], ["config-differs-now"], [], ["config-agrees"], ["config-differs-now"], ["config-agrees"]]
    assert told(lone, other) == [("config-differs-now", {"node": "node2"}, "")]


def test_two_owners_are_told_when_it_begins_and_ends() -> None:
    lone = owner_node()
    holds, none = lone.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED), lone.heartbeat(epoch=3)
    codes = [[code for code, _, _ in told(lone, beat)] for beat in (holds, holds, none, none)]
    assert codes == [["both-hold"], [], ["contest-over"], []] and lone.group.is_owner


def test_a_status_that_says_nothing_is_told_with_the_resource() -> None:
    lone = SingleNode(slow=True)
    (first, *_) = told(lone, OperationFinished(1, OperationOutcome.UNKNOWN, "no answer"))
    assert first == ("status-unknown", {"group": "web", "resource": VIP, "detail": "no answer"}, "web")
    address, httpd = lone.group.lifecycle.resources
    assert address.detail == "no answer" and not lone.group.record_result(
        lone.now, OperationFinished(99, OperationOutcome.OK)
    )
    httpd.detail = "as it was"
    assert (
        lone.group.record_result(lone.now, OperationFinished(httpd.op, OperationOutcome.STOPPED))
        and httpd.detail == "as it was"
    )


# -- the control -------------------------------------------------------------------------------------------------------


def proved(lone: SingleNode) -> list[tuple[str, int]]:
    """What the next round proves, and since when (ns)."""
    lone.run(3000)
    lone.effects.clear()
    while not (proofs := [e for e in lone.effects if isinstance(e, ReportEvidence)]):
        lone.run(20)
    return [(e.kind, lone.now - e.sent_ns) for e in proofs]


@pytest.mark.rule("guard")
def test_the_peers_machine_proves_the_network_from_when_it_was_asked() -> None:
    lone = owner_node()
    lone.peer_answers = True
    assert proved(lone) == [("base", 100 * MS)]


def test_a_neighbour_proves_it_likewise() -> None:
    lone = owner_node()
    lone.neighbor_answers = True
    assert proved(lone) == [("neighbour", 100 * MS)]


@pytest.mark.rule("0003.40")
@pytest.mark.parametrize(("asked_ms", "moves_ms"), [(None, 700), (300, 400), (600, 200)])
def test_a_new_daemon_does_not_compare_with_answers_that_nobody_could_tell_it(
    asked_ms: int | None, moves_ms: int
) -> None:
    """It hears the peer, whose control answers. What pulse knew of its own is known from the beginning."""
    lone = restarted_owner(asked_ms)
    lone.run(moves_ms - 100, lone.heartbeat(epoch=4))
    assert "moving" not in lone.codes
    lone.run(100, lone.heartbeat(epoch=4))
    assert "moving" in lone.codes


@pytest.mark.rule("O7")
def test_a_control_that_could_not_answer_yet_isolates_nobody() -> None:
    lone = restarted_owner()
    lone.step(lone.heartbeat(epoch=4, mode=NodeMode.BYE))
    lone.run(300)
    assert lone.group.phase is GroupPhase.FOUND and "isolated" not in lone.codes
    lone.run(20)
    assert "isolated" in lone.codes


def test_a_gateway_that_is_new_isolates_nobody_either() -> None:
    lone = owner_node()
    lone.run(3000)
    lone.step(
        InterfacesRead(
            (InterfaceInfo(LOCAL_MAC, "192.168.100.1"),), (GroupEnvironment("web", "eth0", PEER_IP, "192.168.100.253"),)
        )
    )
    lone.run(240)
    assert lone.group.phase is GroupPhase.RUNNING
    lone.run(100)
    assert "isolated" in lone.codes, "but in the end it is a control as any other"


@pytest.mark.rule("takeover")
def test_only_while_both_are_heard_time_counts_towards_the_suspension() -> None:
    lone = owner_node()
    lone.ping_answers = False
    lone.run(400, lone.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    lone.run(600)
    lone.run(300, lone.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert lone.engine.state.group_connectivity(lone.group, lone.now) is Connectivity.FAILED
    lone.run(500, lone.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert lone.engine.state.group_connectivity(lone.group, lone.now) is Connectivity.SUSPENDED


@pytest.mark.rule("0003.2", "takeover")
def test_one_answer_of_the_peers_control_counts_once() -> None:
    lone = owner_node()
    lone.ping_answers = False
    lone.run(700, lone.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    answered = lone.now
    for ms in (20, 40, 60):
        lone.now = answered + ms * MS
        lone.step(lone.heartbeat(epoch=4, age_ms=ms))
    assert lone.group.phase is GroupPhase.RUNNING and lone.engine.state.peer_history(lone.group).peer_only_replies == 1
    lone.now = answered + 69 * MS
    lone.step(lone.heartbeat(epoch=4, age_ms=20))
    assert lone.engine.state.peer_history(lone.group).peer_only_replies == 1, "half a beat later is another"
    lone.now = answered + 70 * MS
    lone.step(lone.heartbeat(epoch=4, age_ms=20))
    assert "moving" in lone.codes and lone.last_report().ownership is OwnershipState.RELEASED


def test_a_group_without_a_control_does_not_hide_the_others() -> None:
    lone = owner_node()
    other = deepcopy(lone.group)
    other.environment = replace(other.environment, ping_target="")
    lone.engine.state.groups = {"aside": other, **lone.engine.state.groups}
    lone.engine.state.peer_history(lone.group).peer_only_replies = 2
    lone.step(lone.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert lone.engine.state.peer_history(lone.group).peer_only_replies == 0


def test_a_heavy_group_has_its_grace_from_when_it_is_isolated() -> None:
    lone = owner_node(Weight.HEAVY)
    lone.run(3000)
    lone.ping_answers, begun_ns = False, lone.now
    while "isolated" not in lone.codes:
        lone.run(20)
    assert 5 * SECOND <= lone.now - begun_ns <= 6 * SECOND


@pytest.mark.parametrize(
    ("control", "theirs", "ready", "passes"),
    [
        (False, Connectivity.OK, True, True),
        (False, Connectivity.FAILED, True, False),
        (False, Connectivity.OK, False, False),
        (True, Connectivity.OK, True, False),
    ],
)
def test_who_rests_and_is_heard_one_way_leaves_it_to_who_has_a_control(
    control: bool, theirs: Connectivity, ready: bool, passes: bool
) -> None:
    lone = stopped_owner()
    lone.ping_answers = control
    heard = lone.heartbeat(epoch=4, two_way=False, connectivity=theirs)
    words = replace(heard.heartbeat.report, groups=(replace(heard.heartbeat.report.groups[0], ready=ready),))
    lone.run(1500, replace(heard, heartbeat=replace(heard.heartbeat, report=words)))
    assert ("right-passed" in lone.codes) is passes


@pytest.mark.parametrize(("ago_ns", "stops"), [(5 * SECOND - 1, False), (5 * SECOND, True)])
def test_an_isolated_heavy_group_is_stopped_after_its_grace(ago_ns: int, stops: bool) -> None:
    lone = owner_node(Weight.HEAVY)
    state, group = lone.engine.state, lone.group
    group.isolated_since_ns = lone.now - ago_ns
    assert two_node._is_isolation_final(state, group, lone.now) is stops


def test_an_idle_owner_that_is_cut_off_from_its_control_passes_the_right_on() -> None:
    lone = stopped_owner()
    lone.ping_answers = False
    for _ in range(10):
        lone.run(100, lone.heartbeat(epoch=4))
    assert not lone.group.is_owner
    assert "right-passed" in lone.codes and lone.last_report().ownership is OwnershipState.RELEASED


def test_an_idle_owner_that_is_cut_off_keeps_the_right_while_the_other_is_in_standby() -> None:
    lone = stopped_owner()
    lone.ping_answers = False
    for _ in range(20):
        lone.run(100, lone.heartbeat(epoch=4, mode=NodeMode.STANDBY))
    assert lone.group.decision == "O3" and lone.group.is_owner


@pytest.mark.parametrize(("ago", "passes"), [(0, True), (1, False)])
def test_a_right_is_not_passed_on_twice_in_two_deadtimes(ago: int, passes: bool) -> None:
    lone = stopped_owner()
    lone.group.ownership.passed_on_ns = lone.now - 2 * lone.engine.state.lease.deadtime_ns + ago
    controller._hand_over(lone.engine.state, lone.group, "node2", "isolated-handover", lone.now)
    assert lone.group.is_owner is not passes
    assert [dict(n.args) for n in lone.group.log.pending] == [
        {"group": "web", "to": "node2", "why": "isolated-handover"}
    ] * passes


# -- others ------------------------------------------------------------------------------------------------------------


@pytest.mark.rule("S2", "S6")
def test_nothing_is_started_beside_an_answer() -> None:
    lone = stopped_owner()
    lone.vip_answers = True
    lone.run(2000)
    lone.engine.state.overrides.put("run", "web", "", now_s=0)
    lone.run(1000)
    assert lone.group.is_owner and lone.group.phase is GroupPhase.IDLE
    lone.vip_answers = False
    lone.run(1000)
    assert lone.group.phase.value == "running"


@pytest.mark.rule("S2", "0003.9")
def test_an_answer_of_the_peer_after_its_release_stops_and_alarms() -> None:
    lone = owner_node()
    lone.vip_answers = True
    lone.run(2500, lone.heartbeat(epoch=4))
    assert "peer-answers" in lone.codes


def answered(lone: SingleNode, begun_ns: int) -> bool:
    """Whether it stops for an answer of the peer to what was asked then."""
    lone.group.address_probe.pending_id = 77
    lone.step(ProbeFinished(77, begun_ns, lone.now, (ProbeReply(VIP, PEER_MAC, True),)))
    return "peer-answers" in lone.codes


@pytest.mark.rule("S2")
@pytest.mark.parametrize(("after_ns", "stops"), [(-1, False), (0, True)])
def test_an_answer_from_before_the_peer_said_that_it_has_it_not_says_nothing(after_ns: int, stops: bool) -> None:
    lone = owner_node()
    lone.run(
        100, lone.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED)
    )  # a partition healed, and it yields
    said_ns = lone.now
    lone.step(lone.heartbeat(epoch=4))
    lone.run(60)
    assert answered(lone, said_ns + after_ns) is stops


@pytest.mark.rule("S2")
def test_what_a_lost_peer_said_last_says_nothing() -> None:
    lone = owner_node()
    lone.run(1000)
    assert lone.engine.state.peer.state(lone.now) is PeerState.LOST
    assert not answered(lone, lone.now - MS)


@pytest.mark.rule("S2")
def test_a_peer_that_is_stopping_it_may_still_answer() -> None:
    lone = owner_node()
    lone.run(300, lone.heartbeat(epoch=4, state=GroupRunState.STOPPING))
    assert not answered(lone, lone.now - MS)
    lone.run(100, lone.heartbeat(epoch=4))
    assert answered(lone, lone.now)


def test_a_foreign_holder_is_told_when_it_begins_and_again_after_ten_quiet_seconds() -> None:
    lone = owner_node()
    other, third = b"\x02\0\0\0\0\7", b"\x02\0\0\0\0\x08"

    def seen(mac: bytes, after_ns: int) -> int:
        lone.now += after_ns
        before = lone.codes.count("vip-conflict")
        lone.step(AddressObserved("eth0", VIP, mac, "announce", lone.now))
        return lone.codes.count("vip-conflict") - before

    assert [seen(other, ns) for ns in (0, SECOND, CONFLICT_EXPIRY_NS - 1, CONFLICT_EXPIRY_NS)] == [1, 0, 0, 1]
    assert [seen(third, SECOND), seen(third, SECOND), seen(other, SECOND)] == [1, 0, 1]


def test_running_exclusive_group_stays_if_the_peer_answers_for_its_address() -> None:
    lone = owner_node(Weight.HEAVY)
    lone.vip_answers = True
    lone.run(5000, lone.heartbeat(epoch=4))
    assert lone.group.phase is GroupPhase.RUNNING and not lone.resources_run("stop")
    assert "vip-conflict" in lone.codes
