"""Failures as one node sees them: stalls, failed operations, lost connectivity and address conflicts.

The tests feed events to one engine with a scripted peer, and check its effects, log events and state.
"""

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
from hbcore.model.config import MS, SECOND, ResourcePolicy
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
)
from hbcore.model.heartbeat import Connectivity, GroupRunState, InterfaceInfo, NodeMode, OwnershipState
from hbcore.model.override import StopOverride, Tombstone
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
from tests.support.engine.two_nodes import PING, VIP, TwoNodeSim, web_group

# -- Local failures ----------------------------------------------------------------------------------------------------


@pytest.mark.rule("probe")
def test_stall_or_carrier_change_resets_connectivity_and_probe_results() -> None:
    for event in (ProcessStalled(START_NS + 4 * SECOND, START_NS + 5 * SECOND), CarrierChanged("eth0", True)):
        node = non_owner_node()
        node.run(300)
        state = node.engine.state
        assert (
            state.connectivity[PING].is_steady(node.now)
            and node.group.address_probe.address_status(node.now) is VipStatus.FREE
        )
        event_handlers.extend_timeouts(node.engine.state, node.now, node.now) if isinstance(
            event, ProcessStalled
        ) else node.step(event)
        assert (
            not state.connectivity[PING].is_steady(node.now)
            and node.group.address_probe.address_status(node.now) is VipStatus.UNKNOWN
        )


def test_stalled_daemon_does_not_declare_the_peer_lost_on_waking() -> None:
    node = non_owner_node()
    node.now += 3 * SECOND
    node.step(Tick())  # pulse has not reported the stall yet
    assert node.engine.state.peer.state(node.now) is PeerState.ONE_WAY and "peer-lost" not in node.codes


@pytest.mark.rule("probe")
def test_failed_probe_round_leaves_the_address_status_unknown() -> None:
    node = non_owner_node()
    node.run(300)
    node.group.address_probe.discard_results()
    probe_id = node.group.address_probe.pending_id or 77
    node.group.address_probe.pending_id = probe_id
    node.step(ProbeFinished(probe_id, node.now - 95 * MS, node.now, failed=True))
    assert node.group.address_probe.address_status(node.now) is VipStatus.UNKNOWN


def test_stall_longer_than_a_keepalive_is_logged_with_its_duration() -> None:
    node = owner_node()
    for ms in (50, 100, 101, 2500):
        node.step(ProcessStalled(node.now - ms * MS, node.now))
    logged = [
        (event.about, dict(event.args)["ms"])
        for event in node.effects
        if isinstance(event, LogEvent) and event.code == "stalled"
    ]
    assert logged == [("node1", "101"), ("node1", "2500")]


def test_owner_announces_its_address_when_the_carrier_returns() -> None:
    for node, device, expected_ips in (
        (owner_node(), "eth0", [VIP]),
        (owner_node(), "eth1", []),
        (non_owner_node(), "eth0", []),
    ):
        node.step(CarrierChanged(device, False))
        assert [e for e in node.engine.step(node.now, Tick()) if isinstance(e, AnnounceAddress)] == []
        effects = node.step(CarrierChanged(device, True))
        assert [e.ip for e in effects if isinstance(e, AnnounceAddress)] == expected_ips


def test_failed_stop_is_retried_ten_times_a_second_apart_then_blocks() -> None:
    node = owner_node()
    node.stop_outcome, node.status_outcome = OperationOutcome.FAILED, OperationOutcome.RUNNING
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    first_effect = len(node.effects)
    attempt_times_ns: list[int] = []
    for _ in range(15 * 50):
        node.run(20, node.heartbeat(epoch=4))
        stops = [e for e in node.effects[first_effect:] if isinstance(e, RunOperation) and e.operation == "stop"]
        attempt_times_ns += [node.now] * (len(stops) - len(attempt_times_ns))
        if node.group.phase is GroupPhase.BLOCKED:
            break
    assert len(attempt_times_ns) == 11 == node.group.lifecycle.resources[1].failures
    assert node.codes.count("stop-failed") == 11 and node.codes.count("stop-blocked") == 1
    assert all(SECOND <= b - a <= SECOND + 40 * MS for a, b in pairwise(attempt_times_ns))
    node.run(5000, node.heartbeat(epoch=4))
    assert node.codes.count("stop-blocked") == 1, "logged only once"


def test_each_guard_status_change_is_logged_once() -> None:
    node = SingleNode()
    for error in ("", "lost", "EPERM", "lost", "", ""):
        node.step(GuardStatus(error))
    logged = [
        (event.code, event.about)
        for event in node.effects
        if isinstance(event, LogEvent) and event.code.startswith("guard")
    ]
    assert logged == [(f"guard-{suffix}", "node1") for suffix in ("lost", "unavailable", "lost", "restored")]


def test_failed_start_is_logged_and_counted_and_releases_the_group() -> None:
    node = SingleNode()
    node.start_outcome = OperationOutcome.FAILED
    node.run(200, node.heartbeat(OwnershipState.RELEASED, 4))
    node.run(300, node.heartbeat(epoch=4))
    assert (
        [m.failures for m in node.group.lifecycle.resources] == [1, 0]
        and node.group.lifecycle.failed
        and not node.group.is_owner
    )
    assert node.codes.count("start-failed") == 1 and node.last_report().ownership is OwnershipState.RELEASED
    assert node.group.lifecycle.stop_reason == ("start-failed", (("resource", VIP), ("detail", "")))
    node.group.lifecycle.failed, node.group.lifecycle.resources[0].failures = False, 7
    node.run(300, node.heartbeat(OwnershipState.RELEASED, 9))
    assert node.group.lifecycle.resources[0].failures == 8


def test_externally_removed_address_is_logged_and_restored_unless_suspended() -> None:
    node = owner_node()
    node.step(AddressRemoved("192.168.100.77", node.now))
    assert "address-gone" not in node.codes
    node.step(AddressRemoved(VIP, node.now - SECOND))
    assert node.codes.count("address-gone") == 1
    assert node.resources_run("start") == [VIP, "httpd", VIP] and node.group.phase is GroupPhase.RUNNING
    suspended = owner_node()
    suspended.slow = True
    suspended.step(LeaseExpired("web", suspended.now))
    assert not suspended.group.lifecycle.record_address_loss(
        VIP, suspended.now
    ) and not suspended.group.lifecycle.record_address_loss("", suspended.now)
    assert suspended.group.phase is GroupPhase.SUSPENDED


# -- Log events --------------------------------------------------------------------------------------------------------


def step_and_collect_log(node: SingleNode, *events: Event) -> list[tuple[str, dict[str, str], str]]:
    return [(n.code, dict(n.args), n.about) for n in node.step(*events) if isinstance(n, LogEvent)]


def test_failed_state_write_is_logged() -> None:
    assert step_and_collect_log(owner_node(), StatePersisted(1, "ENOSPC")) == [
        ("persist-failed", {"error": "ENOSPC"}, "")
    ]


def test_peer_restart_is_logged_once() -> None:
    node = owner_node()
    assert "peer-restarted" not in node.codes, "first contact is not a restart"
    assert step_and_collect_log(node, node.heartbeat(epoch=4, incarnation=6)) == [
        ("peer-restarted", {"node": "node2"}, "node2")
    ]
    assert step_and_collect_log(node, node.heartbeat(epoch=4, incarnation=6)) == []


def test_config_mismatch_is_logged_when_it_begins_and_ends() -> None:
    node = owner_node()
    same = node.heartbeat(epoch=4)
    other, none = (
        replace(same, heartbeat=replace(same.heartbeat, report=replace(same.heartbeat.report, config_digest=digest)))
        for digest in (1, 0)
    )
    codes = [
        [code for code, _, _ in step_and_collect_log(node, heartbeat)]
        for heartbeat in (same, other, other, same, other, none)
    ]
    assert codes == [[], ["config-mismatch"], [], ["config-in-sync"], ["config-mismatch"], ["config-in-sync"]]
    assert step_and_collect_log(node, other) == [("config-mismatch", {"node": "node2"}, "")]


def test_dual_ownership_is_logged_when_it_begins_and_ends() -> None:
    node = owner_node()
    holds, none = node.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED), node.heartbeat(epoch=3)
    codes = [[code for code, _, _ in step_and_collect_log(node, heartbeat)] for heartbeat in (holds, holds, none, none)]
    assert codes == [["both-hold"], [], ["contest-over"], []] and node.group.is_owner


def test_dual_ownership_ends_if_this_node_gives_up_the_group() -> None:
    node = owner_node()
    step_and_collect_log(node, node.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED))
    was_contested = node.group.ownership.contested
    step_and_collect_log(node, node.heartbeat(OwnershipState.HOLDS, 99, state=GroupRunState.STARTED))
    assert was_contested and not node.group.ownership.contested


def test_unknown_status_is_logged_with_the_resource_and_detail() -> None:
    node = SingleNode(slow=True)
    (first, *_) = step_and_collect_log(node, OperationFinished(1, OperationOutcome.UNKNOWN, "no answer"))
    assert first == ("status-unknown", {"group": "web", "resource": VIP, "detail": "no answer"}, "web")
    address, httpd = node.group.lifecycle.resources
    assert address.detail == "no answer" and not node.group.record_result(
        node.now, OperationFinished(99, OperationOutcome.OK)
    )
    httpd.detail = "as it was"
    assert (
        node.group.record_result(node.now, OperationFinished(httpd.op, OperationOutcome.STOPPED))
        and httpd.detail == "as it was"
    )


# -- Connectivity check ------------------------------------------------------------------------------------------------


def next_evidence(node: SingleNode) -> list[tuple[str, int]]:
    """Run until a probe round yields lease evidence, and return the kind and age in nanoseconds of each item."""
    node.run(3000)
    node.effects.clear()
    while not (evidence := [e for e in node.effects if isinstance(e, ReportEvidence)]):
        node.run(20)
    return [(e.kind, node.now - e.sent_ns) for e in evidence]


@pytest.mark.rule("guard")
def test_peer_host_reply_is_lease_evidence_from_the_probe_send_time() -> None:
    node = owner_node()
    node.peer_answers = True
    assert next_evidence(node) == [("base", 100 * MS)]


def test_neighbor_reply_is_lease_evidence_from_the_probe_send_time() -> None:
    node = owner_node()
    node.neighbor_answers = True
    assert next_evidence(node) == [("neighbour", 100 * MS)]


@pytest.mark.rule("P40")
@pytest.mark.parametrize(("asked_ms", "moves_ms"), [(None, 700), (300, 400), (600, 200)])
def test_restarted_daemon_times_an_isolation_handover_from_its_last_known_ping(
    asked_ms: int | None, moves_ms: int
) -> None:
    """The peer has connectivity. Without a ping time from pulse, the wait counts from the daemon's start."""
    node = restarted_owner(asked_ms)
    node.run(moves_ms - 100, node.heartbeat(epoch=4))
    assert "moving" not in node.codes
    node.run(100, node.heartbeat(epoch=4))
    assert "moving" in node.codes


@pytest.mark.rule("O7")
def test_restarted_owner_is_not_isolated_before_a_ping_reply_is_due() -> None:
    node = restarted_owner()
    node.step(node.heartbeat(epoch=4, mode=NodeMode.BYE))
    node.run(300)
    assert node.group.phase is GroupPhase.FOUND and "isolated" not in node.codes
    node.run(20)
    assert "isolated" in node.codes


def test_new_gateway_causes_no_isolation_before_a_ping_reply_is_due() -> None:
    node = owner_node()
    node.run(3000)
    node.step(
        InterfacesRead(
            (InterfaceInfo(LOCAL_MAC, "192.168.100.1"),), (GroupEnvironment("web", "eth0", PEER_IP, "192.168.100.253"),)
        )
    )
    node.run(240)
    assert node.group.phase is GroupPhase.RUNNING
    node.run(100)
    assert "isolated" in node.codes, "the new gateway must eventually count as failed"


@pytest.mark.rule("takeover")
def test_only_time_in_contact_with_the_peer_counts_toward_suspending_the_check() -> None:
    node = owner_node()
    node.ping_answers = False
    node.run(400, node.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    node.run(600)
    node.run(300, node.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert node.engine.state.group_connectivity(node.group, node.now) is Connectivity.FAILED
    node.run(500, node.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert node.engine.state.group_connectivity(node.group, node.now) is Connectivity.SUSPENDED


@pytest.mark.rule("P2", "takeover")
def test_each_ping_reply_reported_by_the_peer_counts_once() -> None:
    node = owner_node()
    node.ping_answers = False
    node.run(700, node.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    reply_ns = node.now
    for ms in (20, 40, 60):
        node.now = reply_ns + ms * MS
        node.step(node.heartbeat(epoch=4, age_ms=ms))
    assert node.group.phase is GroupPhase.RUNNING and node.engine.state.peer_history(node.group).peer_only_replies == 1
    node.now = reply_ns + 69 * MS
    node.step(node.heartbeat(epoch=4, age_ms=20))
    assert node.engine.state.peer_history(node.group).peer_only_replies == 1, (
        "a reply counts as new only half a heartbeat interval later"
    )
    node.now = reply_ns + 70 * MS
    node.step(node.heartbeat(epoch=4, age_ms=20))
    assert "moving" in node.codes and node.last_report().ownership is OwnershipState.RELEASED


def test_group_without_a_ping_target_does_not_block_the_update_of_other_groups() -> None:
    node = owner_node()
    other = deepcopy(node.group)
    other.environment = replace(other.environment, ping_target="")
    node.engine.state.groups = {"aside": other, **node.engine.state.groups}
    node.engine.state.peer_history(node.group).peer_only_replies = 2
    node.step(node.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert node.engine.state.peer_history(node.group).peer_only_replies == 0


def test_grace_period_of_an_exclusive_group_counts_from_the_isolation() -> None:
    node = owner_node(exclusive=True)
    node.run(3000)
    node.ping_answers, start_ns = False, node.now
    while "isolated" not in node.codes:
        node.run(20)
    assert 5 * SECOND <= node.now - start_ns <= 6 * SECOND


@pytest.mark.parametrize(
    ("control", "theirs", "ready", "passes"),
    [
        (False, Connectivity.OK, True, True),
        (False, Connectivity.FAILED, True, False),
        (False, Connectivity.OK, False, False),
        (True, Connectivity.OK, True, False),
    ],
)
def test_isolated_idle_owner_in_one_way_contact_releases_to_a_ready_connected_peer(
    control: bool, theirs: Connectivity, ready: bool, passes: bool
) -> None:
    node = stopped_owner()
    node.ping_answers = control
    received = node.heartbeat(epoch=4, two_way=False, connectivity=theirs)
    report = replace(received.heartbeat.report, groups=(replace(received.heartbeat.report.groups[0], ready=ready),))
    node.run(1500, replace(received, heartbeat=replace(received.heartbeat, report=report)))
    assert ("handed-over" in node.codes) is passes


@pytest.mark.parametrize(("ago_ns", "stops"), [(5 * SECOND - 1, False), (5 * SECOND, True)])
def test_isolation_of_an_exclusive_group_is_final_after_the_grace_period(ago_ns: int, stops: bool) -> None:
    node = owner_node(exclusive=True)
    state, group = node.engine.state, node.group
    group.isolated_since_ns = node.now - ago_ns
    assert two_node._is_isolation_final(state, group, node.now) is stops


def test_idle_owner_without_connectivity_passes_ownership_on() -> None:
    node = stopped_owner()
    node.ping_answers = False
    for _ in range(10):
        node.run(100, node.heartbeat(epoch=4))
    assert not node.group.is_owner
    assert "handed-over" in node.codes and node.last_report().ownership is OwnershipState.RELEASED


def test_idle_owner_without_connectivity_keeps_ownership_if_the_peer_is_in_standby() -> None:
    node = stopped_owner()
    node.ping_answers = False
    for _ in range(20):
        node.run(100, node.heartbeat(epoch=4, mode=NodeMode.STANDBY))
    assert node.group.decision == "O3" and node.group.is_owner


@pytest.mark.parametrize(("ago", "passes"), [(0, True), (1, False)])
def test_ownership_is_not_passed_on_twice_within_two_deadtimes(ago: int, passes: bool) -> None:
    node = stopped_owner()
    node.group.ownership.passed_on_ns = node.now - 2 * node.engine.state.lease.deadtime_ns + ago
    controller._hand_over(node.engine.state, node.group, "node2", "isolated-handover", node.now)
    assert node.group.is_owner is not passes
    assert [dict(n.args) for n in node.group.log.pending] == [
        {"group": "web", "to": "node2", "why": "isolated-handover"}
    ] * passes


# -- Address conflicts -------------------------------------------------------------------------------------------------


@pytest.mark.rule("S2", "S6")
def test_owner_does_not_start_while_the_peer_answers_for_the_address() -> None:
    node = stopped_owner()
    node.vip_answers = True
    node.run(2000)
    node.engine.state.overrides.put(Tombstone.of(StopOverride, "web"), now_s=0)
    node.run(1000)
    assert node.group.is_owner and node.group.phase is GroupPhase.IDLE
    node.vip_answers = False
    node.run(1000)
    assert node.group.phase.value == "running"


@pytest.mark.rule("S2", "P9")
def test_peer_reply_for_a_released_address_is_logged() -> None:
    node = owner_node()
    node.vip_answers = True
    node.run(2500, node.heartbeat(epoch=4))
    assert "peer-answers" in node.codes


def stops_on_peer_reply(node: SingleNode, sent_ns: int) -> bool:
    """Deliver the peer's reply to a probe sent at `sent_ns`, and return whether the node stops the group."""
    node.group.address_probe.pending_id = 77
    node.step(ProbeFinished(77, sent_ns, node.now, (ProbeReply(VIP, PEER_MAC, True),)))
    return "peer-answers" in node.codes


@pytest.mark.rule("S2")
@pytest.mark.parametrize(("after_ns", "stops"), [(-1, False), (0, True)])
def test_reply_to_a_probe_sent_before_the_peer_yielded_is_ignored(after_ns: int, stops: bool) -> None:
    node = owner_node()
    node.run(
        100, node.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED)
    )  # a partition has healed, and the peer yields
    yielded_ns = node.now
    node.step(node.heartbeat(epoch=4))
    node.run(60)
    assert stops_on_peer_reply(node, yielded_ns + after_ns) is stops


@pytest.mark.rule("S2")
def test_last_report_of_a_lost_peer_does_not_make_its_reply_a_conflict() -> None:
    node = owner_node()
    node.run(1000)
    assert node.engine.state.peer.state(node.now) is PeerState.LOST
    assert not stops_on_peer_reply(node, node.now - MS)


@pytest.mark.rule("S2")
def test_reply_from_a_peer_that_is_still_stopping_is_tolerated() -> None:
    node = owner_node()
    node.run(300, node.heartbeat(epoch=4, state=GroupRunState.STOPPING))
    assert not stops_on_peer_reply(node, node.now - MS)
    node.run(100, node.heartbeat(epoch=4))
    assert stops_on_peer_reply(node, node.now)


def test_address_conflict_is_logged_again_for_a_new_host_or_after_ten_quiet_seconds() -> None:
    node = owner_node()
    first_mac, second_mac = b"\x02\0\0\0\0\7", b"\x02\0\0\0\0\x08"

    def count_new_conflicts(mac: bytes, after_ns: int) -> int:
        node.now += after_ns
        before = node.codes.count("vip-conflict")
        node.step(AddressObserved("eth0", VIP, mac, "announce", node.now))
        return node.codes.count("vip-conflict") - before

    assert [count_new_conflicts(first_mac, ns) for ns in (0, SECOND, CONFLICT_EXPIRY_NS - 1, CONFLICT_EXPIRY_NS)] == [
        1,
        0,
        0,
        1,
    ]
    assert [
        count_new_conflicts(second_mac, SECOND),
        count_new_conflicts(second_mac, SECOND),
        count_new_conflicts(first_mac, SECOND),
    ] == [1, 0, 1]


def test_running_exclusive_group_stays_if_the_peer_answers_for_its_address() -> None:
    node = owner_node(exclusive=True)
    node.vip_answers = True
    node.run(5000, node.heartbeat(epoch=4))
    assert node.group.phase is GroupPhase.RUNNING and not node.resources_run("stop")
    assert "vip-conflict" in node.codes


@pytest.mark.system
def test_failback_is_suspended_while_the_peer_restores_its_address() -> None:
    """Keepalived adds its address again as soon as hbcored has removed it for a failback."""
    sim = TwoNodeSim()
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (1,))
    sim.boot(0)
    for _ in range(60):
        sim.run(0.5)
        sim.nodes[1].machine.kernel.addresses.add(VIP)
    assert sim.nodes[0].codes().count("peer-answers") == 2
    assert sim.vip_owners() == (1,) and web_group(sim, 1).phase is GroupPhase.RUNNING
    sim.command(0, "cleanup", group="web")
    sim.until(lambda: sim.vip_owners() == (0,))


def test_address_conflicts_that_are_far_apart_do_not_suspend_failback() -> None:
    sim = TwoNodeSim()
    sim.boot(1)
    sim.boot(0)
    for count in (1, 2):
        sim.until(lambda: sim.vip_owners() == (0,))
        for entry in web_group(sim, 0).lifecycle.resources:
            entry.resource = replace(entry.resource, policy=ResourcePolicy(failure_timeout_ns=2 * SECOND))
        sim.run(3)
        sim.nodes[1].machine.kernel.addresses.add(VIP)
        sim.until(lambda: sim.vip_owners() == (1,))
        assert sim.nodes[0].codes().count("peer-answers") == count
        assert not web_group(sim, 0).lifecycle.failed_earlier
