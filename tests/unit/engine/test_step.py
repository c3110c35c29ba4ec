"""One step of the engine: what it writes, asks, says and announces, how often, and when it leaves."""

from __future__ import annotations

from itertools import pairwise
from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine import node_report
from hbcore.engine.engine import NON_OWNER_PROBE_INTERVAL_NS, OWNER_PROBE_INTERVAL_NS
from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import two_node
from hbcore.model.config import MS, SECOND, Address, Resource
from hbcore.model.effects import (
    AnnounceAddress,
    LogEvent,
    PersistState,
    PublishReport,
    ReportEvidence,
    RunOperation,
    SendProbe,
    SetLeases,
    Shutdown,
)
from hbcore.model.events import (
    AddressObserved,
    CarrierChanged,
    GroupEnvironment,
    InterfacesRead,
    OperationFinished,
    OperationOutcome,
    PingReplied,
    ProbeFinished,
    ProbeReply,
    ReceiveQueueDrained,
    ShutdownRequested,
    StatePersisted,
    Tick,
    WallClockRead,
)  # fmt: skip
from hbcore.model.heartbeat import Connectivity, GroupReport, GroupRunState, InterfaceInfo, NodeMode, OwnershipState
from tests.support.engine.single_node import (
    LOCAL_MAC,
    PEER_IP,
    PEER_MAC,
    START_NS,
    SingleNode,
    non_owner_node,
    owner_node,
    stopped_owner,
)
from tests.support.engine.two_nodes import PING, VIP

# -- how often ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("late_ns", [250 * MS, 250 * MS + 1])
def test_a_daemon_that_wakes_half_a_deadtime_late_was_stopped(late_ns: int) -> None:
    lone = non_owner_node()
    lone.now = lone.engine.next_deadline() + late_ns
    lone.step(ReceiveQueueDrained(lone.now), Tick())
    assert (lone.engine.state.peer.stall_end_ns == lone.now) is (late_ns > 250 * MS)


def test_where_nothing_changed_the_report_is_told_again_every_second() -> None:
    lone = owner_node()
    lone.step(lone.heartbeat(epoch=4))
    while not any(isinstance(e, PublishReport) for e in lone.step(Tick())):
        lone.now += MS
    said_ns = lone.now
    while True:
        lone.now += MS
        if any(isinstance(e, PublishReport) for e in lone.step(Tick())):
            break
    assert lone.now == (said_ns // SECOND + 1) * SECOND


def asked_ms(lone: SingleNode, seconds: int, **heard: Any) -> list[int]:
    """Milliseconds from now on at which it asks for the address. `heard`: of the peer's beats, none where empty."""
    begun_ns, at = lone.now, []
    while lone.now - begun_ns < seconds * SECOND:
        before = len(lone.effects)
        lone.run(20, lone.heartbeat(epoch=4, **heard) if heard else None)
        at += [(lone.now - begun_ns) // MS] * any(isinstance(e, SendProbe) for e in lone.effects[before:])
    return at


def test_an_owner_asks_for_its_address_every_two_seconds_and_the_other_every_ten() -> None:
    for pace_ns, lone, heard in (
        (OWNER_PROBE_INTERVAL_NS, owner_node(), {"ownership": OwnershipState.NONE}),
        (
            NON_OWNER_PROBE_INTERVAL_NS,
            non_owner_node(),
            {"ownership": OwnershipState.HOLDS, "state": GroupRunState.STARTED},
        ),
    ):
        at = asked_ms(lone, 35, **heard)
        paces = [b - a for a, b in pairwise(at) if a > 2000]
        assert paces and all(pace_ns // MS <= ms <= pace_ns // MS + 20 for ms in paces), at


def test_an_owner_alone_asks_every_two_seconds_while_its_control_answers_and_all_the_time_else() -> None:
    lone = owner_node()
    assert all(b - a >= OWNER_PROBE_INTERVAL_NS // MS for a, b in pairwise(asked_ms(lone, 9)) if a > 1000)
    late = owner_node()
    late.ping_answers = False
    spare_ms = late.engine.state.lease.lease_ns // 2 // MS
    at = [ms for ms in asked_ms(late, 1, connectivity=Connectivity.FAILED) if ms > 300]
    assert at and all(spare_ms <= b - a <= spare_ms + 20 for a, b in pairwise(at)), at


def test_two_beats_late_is_a_reason_to_ask() -> None:
    lone = non_owner_node()
    lone.run(2000, lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    lone.effects.clear()
    heard_ns = lone.engine.state.peer.heard_ns
    while not any(isinstance(e, SendProbe) for e in lone.effects):
        lone.run(20)
    assert lone.now - heard_ns == 200 * MS


def test_who_may_not_claim_without_its_control_is_mute_two_deadtimes_after_it() -> None:
    lone = non_owner_node()
    lone.ping_answers = False
    assert 700 <= asked_ms(lone, 4)[-1] <= 1000
    lone.ping_answers = True
    assert asked_ms(lone, 1)
    rests = stopped_owner()
    rests.ping_answers = False
    assert asked_ms(rests, 4)[-1] > 3000, "it has the right, and wants to know who answers"


# -- how often is often enough -----------------------------------------------------------------------------------------


def test_an_address_is_announced_once_after_its_card_came_back() -> None:
    lone = owner_node()
    for news, code in (
        (CarrierChanged("eth0", True), "carrier-up"),
        (CarrierChanged("eth0", True, mac_changed=True), "mac-changed"),
    ):
        assert [e.ip for e in lone.step(news) if isinstance(e, AnnounceAddress)] == [VIP]
        assert lone.codes[-1] == code
    assert not any(isinstance(e, AnnounceAddress) for e in lone.step(Tick()))


def test_the_generation_moves_by_one_when_something_a_plan_depends_on_moved() -> None:
    lone = owner_node()
    seen = [lone.engine.generation]
    for mode in (NodeMode.ONLINE, NodeMode.ONLINE, NodeMode.STANDBY, NodeMode.STANDBY, NodeMode.ONLINE):
        lone.step(lone.heartbeat(epoch=4, mode=mode))
        seen.append(lone.engine.generation)
    assert [b - a for a, b in pairwise(seen)] == [0, 0, 1, 0, 1]
    assert seen[0] > 0


def test_a_start_waits_for_what_is_written_of_it() -> None:
    lone = SingleNode(slow=True)
    lone.step(lone.heartbeat(OwnershipState.RELEASED, 4))
    lone.step(*(OperationFinished(op, OperationOutcome.STOPPED) for op in (1, 2)))
    newest = [e.seq for e in lone.effects if isinstance(e, PersistState)][-1]
    assert lone.group.is_owner and lone.group.ownership.start_after_seq == newest and lone.resources_run("start") == []
    lone.step(StatePersisted(newest - 1))
    assert lone.resources_run("start") == []
    lone.step(StatePersisted(newest))
    assert lone.resources_run("start") == [VIP]


# -- leaving -----------------------------------------------------------------------------------------------------------


def test_who_leaves_stops_gives_away_says_so_and_goes_once() -> None:
    lone = owner_node()
    effects = lone.step(ShutdownRequested())
    assert [(n.code, n.about) for n in effects if isinstance(n, LogEvent) and n.code == "leaving"] == [
        ("leaving", "node1")
    ]
    lone.run(500, lone.heartbeat(epoch=4))
    assert lone.resources_run("stop") == ["httpd", VIP] and lone.last_report().ownership is OwnershipState.RELEASED
    assert [e for e in lone.effects if isinstance(e, Shutdown)] == [Shutdown(True)]
    assert [e for e in lone.effects if isinstance(e, PublishReport)][-1].report.mode is NodeMode.BYE


def test_who_does_not_know_what_runs_does_not_go() -> None:
    lone = SingleNode(status=OperationOutcome.UNKNOWN)
    lone.step(lone.heartbeat(), ShutdownRequested())
    lone.run(500, lone.heartbeat())
    assert lone.group.phase is GroupPhase.PROBING and not any(isinstance(e, Shutdown) for e in lone.effects)


def test_a_right_that_rests_is_given_away_before_it_goes() -> None:
    lone = stopped_owner()
    lone.slow = True
    lone.step(ShutdownRequested())
    assert not any(isinstance(e, Shutdown) for e in lone.effects)
    numbers = [e.seq for e in lone.effects if isinstance(e, PersistState)]
    lone.step(StatePersisted(numbers[-1]))
    assert [e for e in lone.effects if isinstance(e, Shutdown)] == [Shutdown(True)]
    assert (
        lone.last_report().ownership is OwnershipState.RELEASED
        and lone.now - lone.group.ownership.persist_requested_ns < SECOND
    )


# -- what comes back of a round ----------------------------------------------------------------------------------------


def asks(lone: SingleNode) -> SendProbe:
    """The next question for the address."""
    lone.group.address_probe.schedule_now()
    probe = None
    while probe is None:
        lone.now += 20 * MS
        effects = lone.step(ReceiveQueueDrained(lone.now), PingReplied(PING, lone.now - MS, lone.now))
        probe = next((e for e in effects if isinstance(e, SendProbe)), None)
    return probe


def test_neighbours_are_asked_where_the_control_is_late() -> None:
    assert not asks(owner_node()).neighbours
    late = owner_node()
    late.ping_answers = False
    late.effects.clear()
    late.run(300, late.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert [e.neighbours for e in late.effects if isinstance(e, SendProbe)][-1]


HERE = (ProbeReply(VIP, PEER_MAC, True),)


def test_the_result_of_a_round_that_is_over_is_none_of_the_next() -> None:
    lone = non_owner_node()
    probe, before = asks(lone), lone.group.address_probe.round_end_ns
    for number in (0, probe.probe - 1, probe.probe + 1):
        lone.step(ProbeFinished(number, lone.now, lone.now, HERE))
    assert lone.group.address_probe.round_end_ns == before and lone.group.address_probe.pending_id == probe.probe
    lone.step(ProbeFinished(probe.probe, lone.now, lone.now, HERE))
    assert lone.group.address_probe.round_end_ns == lone.now


@pytest.mark.parametrize(
    ("stand", "state", "two_way", "counts"),
    [
        (OwnershipState.HOLDS, GroupRunState.STARTED, True, 1),
        (OwnershipState.HOLDS, GroupRunState.STARTED, False, 0),
        (OwnershipState.HOLDS, GroupRunState.STARTING, True, 0),
        (OwnershipState.CLAIMS, GroupRunState.STARTED, True, 0),
    ],
)
def test_who_is_heard_to_run_it_should_answer(
    stand: OwnershipState, state: GroupRunState, two_way: bool, counts: int
) -> None:
    lone = non_owner_node()
    lone.run(500, lone.heartbeat(stand, 4, state=state, two_way=two_way))
    probe, before = asks(lone), lone.group.address_probe.expected_rounds
    lone.step(lone.heartbeat(stand, 4, state=state, two_way=two_way))
    lone.step(ProbeFinished(probe.probe, lone.now, lone.now))
    assert lone.group.address_probe.expected_rounds - before == counts


def test_who_holds_nothing_proves_nothing() -> None:
    lone = non_owner_node()
    lone.peer_answers = lone.neighbor_answers = True
    lone.run(2000, lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    assert not any(isinstance(e, ReportEvidence) for e in lone.effects)


def test_only_what_the_peer_asks_for_an_address_of_ours_while_i_claim_it_is_a_rival() -> None:
    stranger = b"\x02\0\0\0\0\x09"
    for ip, mac, kind in (
        ("192.168.100.99", PEER_MAC, "probe"),
        (VIP, LOCAL_MAC, "probe"),
        (VIP, stranger, "question"),
    ):
        lone = non_owner_node().run_until_claiming()
        lone.step(AddressObserved("eth0", ip, mac, kind, lone.now))
        assert lone.group.phase is GroupPhase.CLAIMING and not lone.group.claim.backoff_until_ns, (ip, mac)
    lone = non_owner_node()
    lone.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", lone.now))
    assert not lone.group.claim.backoff_until_ns, "it claims nothing"
    lone.run_until_claiming()
    begun = lone.group.claim.started_ns
    lone.now += 20 * MS
    lone.step(AddressObserved("eth0", VIP, stranger, "announce", lone.now))
    assert lone.group.claim.started_ns == begun
    lone.step(AddressObserved("eth0", VIP, PEER_MAC, "announce", lone.now))
    assert lone.group.claim.started_ns == lone.now, "it is taken: look again"
    lone.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", lone.now))
    assert lone.group.claim.backoff_until_ns - lone.now == 500 * MS
    assert two_node.explain_not_running(lone.engine.state, lone.group, lone.now) == "rival-claim"


# -- disk, clock and book ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("ms", [180, 200])
def test_a_release_is_said_when_the_disk_has_it_or_after_200_ms(ms: int) -> None:
    lone = stopped_owner()
    lone.slow = True
    lone.step(ShutdownRequested())
    assert lone.group.ownership.release_after_seq and lone.last_report().ownership is not OwnershipState.RELEASED
    begun = lone.now
    while lone.now - begun < ms * MS:
        lone.now += 20 * MS
        lone.step(lone.heartbeat(epoch=4))
    assert (lone.last_report().ownership is OwnershipState.RELEASED) is (ms == 200)


def test_what_is_written_is_all_that_a_restart_needs() -> None:
    lone = owner_node()
    lone.engine.state.overrides.put("pin", "web", "node1", now_s=7)
    (written,) = [e.stored for e in lone.step(Tick()) if isinstance(e, PersistState)]
    assert (written.peer_macs, written.peer_base_ips) == ((PEER_MAC,), (PEER_IP,))
    assert [r.value for r in written.overrides] == ["node1"]
    (group,) = written.groups
    assert (group.name, group.epoch, group.assigned, group.last_shared) == ("web", 4, True, lone.group.configured)


def test_the_date_is_the_clock_since_boot_and_what_the_wall_is_ahead() -> None:
    lone = SingleNode()
    lone.step(WallClockRead(lone.now - 7 * SECOND))
    assert lone.engine.state.unix_s(lone.now + SECOND) == (START_NS - 7 * SECOND + SECOND) // SECOND


def test_a_node_in_standby_says_so() -> None:
    lone = non_owner_node()
    lone.engine.state.overrides.put("mode", "node2", "standby", now_s=0)
    lone.step(Tick())
    assert [e for e in lone.effects if isinstance(e, PublishReport)][-1].report.mode is NodeMode.STANDBY


# -- what it says, asks and obeys --------------------------------------------------------------------------------------


def test_what_is_said_of_this_node_and_of_each_group() -> None:
    lone = owner_node()
    state = lone.engine.state
    state.version = "9.9"
    lone.now += 50 * MS
    lone.step(lone.heartbeat(epoch=4), ReceiveQueueDrained(lone.now))
    words = node_report.build_report(state, [lone.snapshot()], lone.now).report
    assert (words.mode, words.config_digest, words.deadtime_ms) == (NodeMode.ONLINE, lone.config.digest(), 500)
    assert (words.interfaces, words.release) == ((InterfaceInfo(LOCAL_MAC, "192.168.100.1"),), "9.9")
    assert words.overrides_digest == state.overrides.digest()
    assert words.groups == (
        GroupReport(
            lone.group.wire_id,
            OwnershipState.HOLDS,
            4,
            lone.group.digest,
            False,
            GroupRunState.STARTED,
            True,
            Connectivity.OK,
        ),
    )
    assert lone.snapshot().ping_target == PING, "pulse adds how old its answer is"
    lone.group.lifecycle.failed = True
    failed = lone.snapshot().report
    assert (failed.failed, failed.ready) == (True, False)
    lone.group.lifecycle.failed, lone.group.lifecycle.phase = False, GroupPhase.PROBING
    lone.group.environment = replace(lone.group.environment, ping_target="")
    unknown = lone.snapshot().report
    assert (unknown.state, unknown.ready, unknown.connectivity) == (GroupRunState.UNKNOWN, False, Connectivity.NONE)


def test_rules_are_said_while_the_peer_has_others() -> None:
    lone = non_owner_node()
    lone.engine.state.overrides.put("pin", "web", "node1", now_s=7)
    heard = lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED)
    for digest, says in ((1, ["pin"]), (lone.engine.state.overrides.digest(), [])):
        words = replace(heard.heartbeat.report, overrides_digest=digest)
        lone.run(200, replace(heard, heartbeat=replace(heard.heartbeat, report=words)))
        assert [r.kind for r in [e for e in lone.effects if isinstance(e, PublishReport)][-1].report.overrides] == says


def test_a_question_is_not_asked_twice_nor_before_its_time_nor_without_a_card() -> None:
    probing = AddressProbe((VIP,), 500 * MS)

    def asked(now_ns: int, device: str = "eth0") -> bool:
        return (
            probing.request_round(
                now_ns, 1, device, "", (PEER_IP,), (PEER_MAC,), neighbours=False, single_attempt=False
            )
            is not None
        )

    assert not asked(START_NS, "") and asked(START_NS)
    assert not asked(START_NS + 100 * MS), "it is under way"
    probing.pending_id, probing.next_round_ns = 0, START_NS + 300 * MS
    assert [asked(START_NS + 300 * MS - 1), asked(START_NS + 300 * MS)] == [False, True]


def test_a_clear_is_obeyed_once() -> None:
    lone = owner_node()
    lone.engine.state.overrides.put("clear", "web", "cleared", now_s=0)
    for failures in (0, 3):
        lone.group.lifecycle.resources[0].failures = 3
        lone.step(Tick())
        assert lone.group.lifecycle.resources[0].failures == failures


def test_only_a_start_has_a_latest_time() -> None:
    lone = owner_node()
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    lone.run(100, lone.heartbeat(epoch=4))
    latest = {e.operation: e.not_after_ns for e in lone.effects if isinstance(e, RunOperation)}
    assert latest["status"] == latest["stop"] == 0 < latest["start"]


def test_the_next_retry_is_the_first_that_is_not_under_way() -> None:
    lone = owner_node()
    group = lone.group
    address, httpd = group.lifecycle.resources
    assert lone.now < group.lifecycle.next_due_ns() == httpd.next_monitor_ns and address.next_monitor_ns == 0, (
        "the kernel tells of an address"
    )
    httpd.next_monitor_ns = 0
    assert group.lifecycle.next_due_ns() == 0
    address.retry_ns, httpd.retry_ns = START_NS, START_NS + 1
    assert group.lifecycle.next_due_ns() == START_NS
    address.op = 7
    assert group.lifecycle.next_due_ns() == START_NS + 1


def test_a_group_that_names_no_control_asks_for_none() -> None:
    lone = SingleNode()
    lone.step(InterfacesRead((), (GroupEnvironment("web", "eth0", PEER_IP, ""),)))
    assert list(lone.engine.state.connectivity) == [PING]
    lone.step(InterfacesRead((), (GroupEnvironment("web", "eth0", PEER_IP, "192.168.100.253"),)))
    assert list(lone.engine.state.connectivity) == [PING, "192.168.100.253"]


def test_what_may_run_is_said_to_pulse() -> None:
    lone = SingleNode(slow=True)
    (hold,) = [e for e in lone.effects if isinstance(e, SetLeases)]
    assert hold == SetLeases((), ("web",))


def test_a_gateway_that_was_replaced_is_not_missed() -> None:
    """It was pinged, and alarmed, for ever."""
    lone = owner_node()
    for gateway in ("192.168.100.253", "192.168.100.252"):
        lone.step(InterfacesRead((), (GroupEnvironment("web", "eth0", PEER_IP, gateway),)))
        assert set(lone.engine.state.connectivity) == {PING, gateway}


@pytest.mark.parametrize("device", ["eth0", "eth1"])
def test_addresses_are_announced_again_on_their_own_interfaces(device: str) -> None:
    second = "10.0.0.100"
    lone = owner_node(extra_resources=(Resource(second, "address", second, (), Address(second, 24, "eth1")),))
    environment = replace(lone.group.environment, address_devices=((second, "eth1"),))
    lone.step(InterfacesRead(lone.engine.state.interfaces, (environment,)))
    effects = lone.step(CarrierChanged(device, True))
    announced = {(effect.device, effect.ip) for effect in effects if isinstance(effect, AnnounceAddress)}
    assert announced == {("eth0", VIP), ("eth1", second)}
