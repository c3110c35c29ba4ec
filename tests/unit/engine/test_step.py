"""Engine steps on a single node: probe intervals, node reports, state writes, announcements and shutdown.

The tests feed events to one engine with a scripted peer, and check its effects and its state.
"""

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
)
from hbcore.model.heartbeat import Connectivity, GroupReport, GroupRunState, InterfaceInfo, NodeMode, OwnershipState
from hbcore.model.override import CleanupOverride, MovedOverride, PinOverride, StandbyOverride, StopOverride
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

# -- Intervals ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("late_ns", [250 * MS, 250 * MS + 1])
def test_wakeup_more_than_half_a_deadtime_late_counts_as_a_stall(late_ns: int) -> None:
    node = non_owner_node()
    node.now = node.engine.next_deadline() + late_ns
    node.step(ReceiveQueueDrained(node.now), Tick())
    assert (node.engine.state.peer.stall_end_ns == node.now) is (late_ns > 250 * MS)


def test_unchanged_report_is_published_every_second() -> None:
    node = owner_node()
    node.step(node.heartbeat(epoch=4))
    while not any(isinstance(e, PublishReport) for e in node.step(Tick())):
        node.now += MS
    published_ns = node.now
    while True:
        node.now += MS
        if any(isinstance(e, PublishReport) for e in node.step(Tick())):
            break
    assert node.now == (published_ns // SECOND + 1) * SECOND


def probe_times_ms(node: SingleNode, seconds: int, **heartbeat_fields: Any) -> list[int]:
    """Run for `seconds` and return the times of the address probes, relative to the start.

    `heartbeat_fields` describes the peer's heartbeats. If it is empty, the peer is silent.
    """
    start_ns, times_ms = node.now, []
    while node.now - start_ns < seconds * SECOND:
        before = len(node.effects)
        node.run(20, node.heartbeat(epoch=4, **heartbeat_fields) if heartbeat_fields else None)
        times_ms += [(node.now - start_ns) // MS] * any(isinstance(e, SendProbe) for e in node.effects[before:])
    return times_ms


@pytest.mark.system
def test_owner_probes_every_two_seconds_and_non_owner_every_ten() -> None:
    for interval_ns, node, heartbeat_fields in (
        (OWNER_PROBE_INTERVAL_NS, owner_node(), {"ownership": OwnershipState.NONE}),
        (
            NON_OWNER_PROBE_INTERVAL_NS,
            non_owner_node(),
            {"ownership": OwnershipState.HOLDS, "state": GroupRunState.STARTED},
        ),
    ):
        times_ms = probe_times_ms(node, 35, **heartbeat_fields)
        intervals_ms = [b - a for a, b in pairwise(times_ms) if a > 2000]
        assert intervals_ms and all(interval_ns // MS <= ms <= interval_ns // MS + 20 for ms in intervals_ms), times_ms


def test_owner_probes_every_two_seconds_alone_and_every_half_lease_without_connectivity() -> None:
    node = owner_node()
    assert all(b - a >= OWNER_PROBE_INTERVAL_NS // MS for a, b in pairwise(probe_times_ms(node, 9)) if a > 1000)
    isolated = owner_node()
    isolated.ping_answers = False
    interval_ms = isolated.engine.state.lease.lease_ns // 2 // MS
    times_ms = [ms for ms in probe_times_ms(isolated, 1, connectivity=Connectivity.FAILED) if ms > 300]
    assert times_ms and all(interval_ms <= b - a <= interval_ms + 20 for a, b in pairwise(times_ms)), times_ms


def test_two_missed_heartbeats_trigger_an_address_probe() -> None:
    node = non_owner_node()
    node.run(2000, node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    node.effects.clear()
    heard_ns = node.engine.state.peer.heard_ns
    while not any(isinstance(e, SendProbe) for e in node.effects):
        node.run(20)
    assert node.now - heard_ns == 200 * MS


def test_non_owner_stops_probing_two_deadtimes_after_losing_connectivity() -> None:
    node = non_owner_node()
    node.ping_answers = False
    assert 700 <= probe_times_ms(node, 4)[-1] <= 1000
    node.ping_answers = True
    assert probe_times_ms(node, 1)
    idle_owner = stopped_owner()
    idle_owner.ping_answers = False
    assert probe_times_ms(idle_owner, 4)[-1] > 3000, "an owner keeps probing its address"


# -- Announcements, generation and state writes ------------------------------------------------------------------------


def test_address_is_announced_once_after_carrier_up_or_mac_change() -> None:
    node = owner_node()
    for event, code in (
        (CarrierChanged("eth0", True), "carrier-up"),
        (CarrierChanged("eth0", True, mac_changed=True), "mac-changed"),
    ):
        assert [e.ip for e in node.step(event) if isinstance(e, AnnounceAddress)] == [VIP]
        assert node.codes[-1] == code
    assert not any(isinstance(e, AnnounceAddress) for e in node.step(Tick()))


def test_generation_increments_when_the_status_changes() -> None:
    node = owner_node()
    generations = [node.engine.generation]
    for mode in (NodeMode.ONLINE, NodeMode.ONLINE, NodeMode.STANDBY, NodeMode.STANDBY, NodeMode.ONLINE):
        node.step(node.heartbeat(epoch=4, mode=mode))
        generations.append(node.engine.generation)
    assert [b - a for a, b in pairwise(generations)] == [0, 0, 1, 0, 1]
    assert generations[0] > 0


def test_start_waits_for_the_latest_state_write() -> None:
    node = SingleNode(slow=True)
    node.step(node.heartbeat(OwnershipState.RELEASED, 4))
    node.step(*(OperationFinished(op, OperationOutcome.STOPPED) for op in (1, 2)))
    latest_seq = [e.seq for e in node.effects if isinstance(e, PersistState)][-1]
    assert (
        node.group.is_owner and node.group.ownership.start_after_seq == latest_seq and node.resources_run("start") == []
    )
    node.step(StatePersisted(latest_seq - 1))
    assert node.resources_run("start") == []
    node.step(StatePersisted(latest_seq))
    assert node.resources_run("start") == [VIP]


# -- Shutdown ----------------------------------------------------------------------------------------------------------


def test_shutdown_stops_and_releases_the_group_then_exits_once() -> None:
    node = owner_node()
    effects = node.step(ShutdownRequested())
    assert [(n.code, n.about) for n in effects if isinstance(n, LogEvent) and n.code == "leaving"] == [
        ("leaving", "node1")
    ]
    node.run(500, node.heartbeat(epoch=4))
    assert node.resources_run("stop") == ["httpd", VIP] and node.last_report().ownership is OwnershipState.RELEASED
    assert [e for e in node.effects if isinstance(e, Shutdown)] == [Shutdown(True)]
    assert [e for e in node.effects if isinstance(e, PublishReport)][-1].report.mode is NodeMode.BYE


@pytest.mark.system
@pytest.mark.parametrize("stop", [OperationOutcome.OK, OperationOutcome.FAILED])
def test_shutdown_with_an_unknown_state_is_clean_only_after_a_successful_stop(stop: OperationOutcome) -> None:
    node = SingleNode(exclusive=True, status=OperationOutcome.UNKNOWN)
    node.stop_outcome = stop
    node.step(node.heartbeat(), ShutdownRequested())
    node.run(12_000, node.heartbeat())
    assert node.resources_run("stop")
    assert [e.clean for e in node.effects if isinstance(e, Shutdown)] == [stop is OperationOutcome.OK]


def test_shutdown_waits_until_a_stopped_group_is_released() -> None:
    node = stopped_owner()
    node.slow = True
    node.step(ShutdownRequested())
    assert not any(isinstance(e, Shutdown) for e in node.effects)
    seqs = [e.seq for e in node.effects if isinstance(e, PersistState)]
    node.step(StatePersisted(seqs[-1]))
    assert [e for e in node.effects if isinstance(e, Shutdown)] == [Shutdown(True)]
    assert (
        node.last_report().ownership is OwnershipState.RELEASED
        and node.now - node.group.ownership.persist_requested_ns < SECOND
    )


# -- Probe results -----------------------------------------------------------------------------------------------------


def next_probe(node: SingleNode) -> SendProbe:
    """Schedule an address probe and run until it is sent."""
    node.group.address_probe.schedule_now()
    probe = None
    while probe is None:
        node.now += 20 * MS
        effects = node.step(ReceiveQueueDrained(node.now), PingReplied(PING, node.now - MS, node.now))
        probe = next((e for e in effects if isinstance(e, SendProbe)), None)
    return probe


def test_neighbors_are_probed_only_when_the_ping_reply_is_overdue() -> None:
    assert not next_probe(owner_node()).neighbours
    isolated = owner_node()
    isolated.ping_answers = False
    isolated.effects.clear()
    isolated.run(300, isolated.heartbeat(epoch=4, connectivity=Connectivity.FAILED))
    assert [e.neighbours for e in isolated.effects if isinstance(e, SendProbe)][-1]


PEER_REPLIES = (ProbeReply(VIP, PEER_MAC, True),)


def test_probe_result_with_another_id_is_ignored() -> None:
    node = non_owner_node()
    probe, before = next_probe(node), node.group.address_probe.round_end_ns
    for probe_id in (0, probe.probe - 1, probe.probe + 1):
        node.step(ProbeFinished(probe_id, node.now, node.now, PEER_REPLIES))
    assert node.group.address_probe.round_end_ns == before and node.group.address_probe.pending_id == probe.probe
    node.step(ProbeFinished(probe.probe, node.now, node.now, PEER_REPLIES))
    assert node.group.address_probe.round_end_ns == node.now


@pytest.mark.parametrize(
    ("stand", "state", "two_way", "counts"),
    [
        (OwnershipState.HOLDS, GroupRunState.STARTED, True, 1),
        (OwnershipState.HOLDS, GroupRunState.STARTED, False, 0),
        (OwnershipState.HOLDS, GroupRunState.STARTING, True, 0),
        (OwnershipState.CLAIMS, GroupRunState.STARTED, True, 0),
    ],
)
def test_reply_is_expected_only_from_a_two_way_peer_that_runs_the_group(
    stand: OwnershipState, state: GroupRunState, two_way: bool, counts: int
) -> None:
    node = non_owner_node()
    node.run(500, node.heartbeat(stand, 4, state=state, two_way=two_way))
    probe, before = next_probe(node), node.group.address_probe.expected_rounds
    node.step(node.heartbeat(stand, 4, state=state, two_way=two_way))
    node.step(ProbeFinished(probe.probe, node.now, node.now))
    assert node.group.address_probe.expected_rounds - before == counts


def test_non_owner_reports_no_lease_evidence() -> None:
    node = non_owner_node()
    node.peer_answers = node.neighbor_answers = True
    node.run(2000, node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    assert not any(isinstance(e, ReportEvidence) for e in node.effects)


def test_claim_backs_off_only_when_the_peer_probes_the_claimed_address() -> None:
    foreign_mac = b"\x02\0\0\0\0\x09"
    for ip, mac, kind in (
        ("192.168.100.99", PEER_MAC, "probe"),
        (VIP, LOCAL_MAC, "probe"),
        (VIP, foreign_mac, "question"),
    ):
        node = non_owner_node().run_until_claiming()
        node.step(AddressObserved("eth0", ip, mac, kind, node.now))
        assert node.group.phase is GroupPhase.CLAIMING and not node.group.claim.backoff_until_ns, (ip, mac)
    node = non_owner_node()
    node.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", node.now))
    assert not node.group.claim.backoff_until_ns, "there is no claim to back off from"
    node.run_until_claiming()
    started_ns = node.group.claim.started_ns
    node.now += 20 * MS
    node.step(AddressObserved("eth0", VIP, foreign_mac, "announce", node.now))
    assert node.group.claim.started_ns == started_ns
    node.step(AddressObserved("eth0", VIP, PEER_MAC, "announce", node.now))
    assert node.group.claim.started_ns == node.now, "the address is in use, so the claim restarts"
    node.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", node.now))
    assert node.group.claim.backoff_until_ns - node.now == 500 * MS
    assert two_node.find_ownership_obstacle(node.engine.state, node.group, node.now) == "peer-claim"


# -- Stored state, wall clock and overrides ----------------------------------------------------------------------------


@pytest.mark.parametrize("ms", [180, 200])
def test_release_is_published_after_200_ms_if_the_state_write_is_pending(ms: int) -> None:
    node = stopped_owner()
    node.slow = True
    node.step(ShutdownRequested())
    assert node.group.ownership.release_after_seq and node.last_report().ownership is not OwnershipState.RELEASED
    start_ns = node.now
    while node.now - start_ns < ms * MS:
        node.now += 20 * MS
        node.step(node.heartbeat(epoch=4))
    assert (node.last_report().ownership is OwnershipState.RELEASED) is (ms == 200)


def test_stored_state_has_peer_addresses_overrides_and_group_ownership() -> None:
    node = owner_node()
    node.engine.state.overrides.put(PinOverride("web", "node1"), now_s=7)
    (stored,) = [e.stored for e in node.step(Tick()) if isinstance(e, PersistState)]
    assert (stored.peer_macs, stored.peer_base_ips) == ((PEER_MAC,), (PEER_IP,))
    assert [(type(override), override.content) for override in stored.overrides] == [
        (MovedOverride, ("1",)),
        (PinOverride, ("node1",)),
    ]
    (group,) = stored.groups
    assert (group.name, group.epoch, group.assigned) == ("web", 4, True)


def test_unix_time_is_monotonic_time_plus_the_wall_clock_offset() -> None:
    node = SingleNode()
    node.step(WallClockRead(node.now - 7 * SECOND))
    assert node.engine.state.unix_s(node.now + SECOND) == (START_NS - 7 * SECOND + SECOND) // SECOND


def test_standby_mode_is_published() -> None:
    node = non_owner_node()
    node.engine.state.overrides.put(StandbyOverride("node2"), now_s=0)
    node.step(Tick())
    assert [e for e in node.effects if isinstance(e, PublishReport)][-1].report.mode is NodeMode.STANDBY


# -- Node reports, requests and commands -------------------------------------------------------------------------------


def test_report_describes_the_node_and_each_group() -> None:
    node = owner_node()
    state = node.engine.state
    state.version = "9.9"
    node.now += 50 * MS
    node.step(node.heartbeat(epoch=4), ReceiveQueueDrained(node.now))
    report = node_report.build_report(state, [node.snapshot()], node.now).report
    assert (report.mode, report.config_digest, report.deadtime_ms) == (NodeMode.ONLINE, node.config.digest(), 500)
    assert (report.interfaces, report.release) == ((InterfaceInfo(LOCAL_MAC, "192.168.100.1"),), "9.9")
    assert report.overrides_digest == state.overrides.digest()
    assert report.groups == (
        GroupReport(
            node.group.wire_id,
            OwnershipState.HOLDS,
            4,
            node.group.digest,
            False,
            GroupRunState.STARTED,
            True,
            Connectivity.OK,
        ),
    )
    assert node.snapshot().ping_target == PING, "pulse adds the age of this target's last reply"
    node.group.lifecycle.failed = True
    failed = node.snapshot().report
    assert (failed.failed, failed.ready) == (True, False)
    node.group.lifecycle.failed, node.group.lifecycle.phase = False, GroupPhase.PROBING
    node.group.environment = replace(node.group.environment, ping_target="")
    unknown = node.snapshot().report
    assert (unknown.state, unknown.ready, unknown.connectivity) == (GroupRunState.UNKNOWN, False, Connectivity.NONE)


def test_overrides_are_published_only_while_the_peer_has_another_digest() -> None:
    node = non_owner_node()
    node.engine.state.overrides.put(PinOverride("web", "node1"), now_s=7)
    received = node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED)
    for digest, expected_kinds in ((1, [PinOverride]), (node.engine.state.overrides.digest(), [])):
        report = replace(received.heartbeat.report, overrides_digest=digest)
        node.run(200, replace(received, heartbeat=replace(received.heartbeat, report=report)))
        assert [
            r.kind for r in [e for e in node.effects if isinstance(e, PublishReport)][-1].report.overrides
        ] == expected_kinds


def test_probe_round_needs_an_interface_and_must_be_due_and_not_pending() -> None:
    address_probe = AddressProbe((VIP,), 500 * MS)

    def round_starts(now_ns: int, device: str = "eth0") -> bool:
        return (
            address_probe.request_round(
                now_ns, 1, device, "", (PEER_IP,), (PEER_MAC,), neighbours=False, single_attempt=False
            )
            is not None
        )

    assert not round_starts(START_NS, "") and round_starts(START_NS)
    assert not round_starts(START_NS + 100 * MS), "a round is in progress"
    address_probe.pending_id, address_probe.next_round_ns = 0, START_NS + 300 * MS
    assert [round_starts(START_NS + 300 * MS - 1), round_starts(START_NS + 300 * MS)] == [False, True]


def test_clear_override_is_applied_once() -> None:
    node = owner_node()
    node.engine.state.overrides.put(CleanupOverride("web"), now_s=0)
    for failures in (0, 3):
        node.group.lifecycle.resources[0].failures = 3
        node.step(Tick())
        assert node.group.lifecycle.resources[0].failures == failures


def test_only_start_operations_have_a_deadline() -> None:
    node = owner_node()
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    node.run(100, node.heartbeat(epoch=4))
    deadlines = {e.operation: e.not_after_ns for e in node.effects if isinstance(e, RunOperation)}
    assert deadlines["status"] == deadlines["stop"] == 0 < deadlines["start"]


def test_next_due_time_is_the_earliest_of_the_idle_resources() -> None:
    node = owner_node()
    group = node.group
    address, httpd = group.lifecycle.resources
    assert node.now < group.lifecycle.next_due_ns() == httpd.next_monitor_ns and address.next_monitor_ns == 0, (
        "an address is not monitored, because the kernel reports its removal"
    )
    httpd.next_monitor_ns = 0
    assert group.lifecycle.next_due_ns() == 0
    address.retry_ns, httpd.retry_ns = START_NS, START_NS + 1
    assert group.lifecycle.next_due_ns() == START_NS
    address.op = 7
    assert group.lifecycle.next_due_ns() == START_NS + 1


def test_connectivity_check_is_added_only_for_a_group_with_a_ping_target() -> None:
    node = SingleNode()
    node.step(InterfacesRead((), (GroupEnvironment("web", "eth0", PEER_IP, ""),)))
    assert list(node.engine.state.connectivity) == [PING]
    node.step(InterfacesRead((), (GroupEnvironment("web", "eth0", PEER_IP, "192.168.100.253"),)))
    assert list(node.engine.state.connectivity) == [PING, "192.168.100.253"]


def test_unprobed_group_is_reported_to_pulse_as_possibly_running() -> None:
    node = SingleNode(slow=True)
    (set_leases,) = [e for e in node.effects if isinstance(e, SetLeases)]
    assert set_leases == SetLeases((), ("web",))


def test_replaced_gateway_is_no_longer_checked() -> None:
    """Otherwise it would be pinged, and raise an alarm, forever."""
    node = owner_node()
    for gateway in ("192.168.100.253", "192.168.100.252"):
        node.step(InterfacesRead((), (GroupEnvironment("web", "eth0", PEER_IP, gateway),)))
        assert set(node.engine.state.connectivity) == {PING, gateway}


@pytest.mark.parametrize("device", ["eth0", "eth1"])
def test_addresses_are_announced_again_on_their_own_interfaces(device: str) -> None:
    second = "10.0.0.100"
    node = owner_node(extra_resources=(Resource(second, "address", second, (), Address(second, 24, "eth1")),))
    environment = replace(node.group.environment, address_devices=((second, "eth1"),))
    node.step(InterfacesRead(node.engine.state.interfaces, (environment,)))
    effects = node.step(CarrierChanged(device, True))
    announced = {(effect.device, effect.ip) for effect in effects if isinstance(effect, AnnounceAddress)}
    assert announced == {("eth0", VIP), ("eth1", second)}
