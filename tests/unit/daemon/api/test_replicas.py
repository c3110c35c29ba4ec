"""Test what the status, the health and the plans of every node say about DRBD, in a simulated cluster."""

from __future__ import annotations

from collections.abc import Callable
from unittest import mock

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.cluster_view import PeerStatus, merge_statuses
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.risks import list_risks
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.backend import DaemonBackend
from hbcore.daemon.api.status import build_status, compute_alarm_flags
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.drbd.details import ReplicaDetails
from hbcore.engine.engine import Engine
from hbcore.history.event_log import EventLog
from hbcore.messages.coded_text import coded
from hbcore.model.config import MS, SECOND, StaleData, Timing
from hbcore.model.effects import LogEvent
from hbcore.model.events import AlarmsChanged
from hbcore.model.replication import DiskState, ReplicaState
from tests.support.daemon.incidents import IncidentCollector, list_codes
from tests.support.engine.log_events import assert_valid_event
from tests.support.engine.state_cache import cached_state
from tests.support.engine.two_nodes import LoggingChecker
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_fence_devices
from tests.support.sim.scenario import with_drbd

GROUP = "mysqld0"
TIMING = Timing(250 * MS, 600 * MS, SECOND, 6 * SECOND, SECOND)  # fewer heartbeats make a run cheaper
WITNESSES = pytest.mark.parametrize("witnesses", [0, 1])


class ReplicaChecker(LoggingChecker):
    """Collects the log events, and validates those about DRBD."""

    def on_log_event(self, machine: SimMachine, event: LogEvent) -> None:
        if event.code.startswith("replica-"):
            assert_valid_event(event, machine.name, machine.config)
            self.log_events.setdefault(machine.index, []).append(event)


class Cluster:
    """A database that runs on node1 and is replicated to node2. Nodes are numbered from 1; node3 is a witness.

    Attributes:
        details: What a node's driver reports instead of the simulated state; None if it has read nothing.
    """

    def __init__(
        self, witnesses: int = 0, *, fencing: bool = True, protected: bool = True, allow_stale: bool = False
    ) -> None:
        config = build_cluster(2 + witnesses, 1, witnesses, 1)
        stale_data = StaleData.ALLOW if allow_stale else StaleData.CONFIRM
        group = replace(with_drbd(config.groups[0], "r0"), failback=False, stale_data=stale_data)
        config = replace(config, groups=(group,), timing=TIMING)
        self.checker = ReplicaChecker()
        self.world = SimWorld(with_fence_devices(config) if fencing else config, self.checker)
        self.details: dict[int, ReplicaDetails | None] = {}
        for machine in self.world.machines:
            for replica in machine.replicas.values():
                replica.protected = protected
            machine.boot()
        self.world.run(1)
        self.until(lambda: self.status(1).groups[0].state == "started")
        self.world.run(1.5)

    @property
    def numbers(self) -> list[int]:
        return [machine.index + 1 for machine in self.world.machines if machine.powered]

    def machine(self, number: int) -> SimMachine:
        return self.world.machines[number - 1]

    def engine(self, number: int) -> Engine:
        engine = self.machine(number).engine
        assert engine is not None
        return engine

    def replica(self, number: int) -> ReplicaState:
        return self.engine(number).state.groups[GROUP].replicas[0].reported

    def until(self, condition: Callable[[], bool]) -> None:
        for _ in range(300):
            self.world.run(0.2)
            if condition():
                return
        pytest.fail("not within 60 s")

    def _build_inputs(self, number: int) -> StatusInputs:
        details = self.details.get(number, describe(self.replica(number)))
        return StatusInputs(replicas={"r0": details} if details is not None and number < 3 else {})

    def status(self, number: int) -> ClusterStatus:
        return build_status(self.engine(number), self._build_inputs(number), self.machine(number).now)

    def statuses(self) -> dict[int, ClusterStatus]:
        """Return the status of each running node, after the nodes have exchanged their alarm flags."""
        for number in self.numbers:
            machine = self.machine(number)
            flags = compute_alarm_flags(self.engine(number).state, self._build_inputs(number), machine.now)
            machine.send_event(AlarmsChanged(int(flags)))
        self.world.run(0.6)
        return {number: self.status(number) for number in self.numbers}

    def health(self) -> set[str]:
        return {evaluate_health(status).state for status in self.statuses().values()}

    def plan(self, number: int, action: Action) -> ActionPlan:
        """Return the plan as the API presents it. Planning uses only the engine, the events and the status."""
        backend = DaemonBackend.__new__(DaemonBackend)
        backend._engine = self.engine(number)
        backend._event_log = EventLog(self.machine(number).name, None, lambda _: None)
        backend._switchovers = None
        backend._build_status = lambda **options: self.status(number)
        with mock.patch("hbcore.host.clock.now_ns", return_value=self.machine(number).now):
            return backend._make_plan(action, {})[1]

    def outdate_node2(self) -> Callable[[], None]:
        """Cut the replication link, wait until node1 continues alone, and return the function that repairs it."""
        repair = self.world.network.cut_replication()
        self.until(lambda: self.replica(1).is_peer_excluded and not self.replica(1).suspended)
        return repair


boot_cluster = cached_state(Cluster)


def describe(state: ReplicaState) -> ReplicaDetails:
    connection = "Connected" if state.connected else "WFConnection"
    if state.is_resyncing:
        connection = "SyncSource" if state.disk is DiskState.UP_TO_DATE else "SyncTarget"
    roles = ("Primary" if primary else "Secondary" for primary in (state.primary, state.peer_primary))
    return ReplicaDetails(state, next(roles), next(roles) if state.connected else "Unknown", connection)


def list_alarms(status: ClusterStatus) -> dict[str, str]:
    return {alarm.code: alarm.text for alarm in status.alarms if alarm.code.startswith("alarm-drbd")}


def explain(code: str, **args: str) -> str:
    return str(coded(code, group=GROUP, **args))


CONNECTED = ReplicaState(DiskState.UP_TO_DATE, DiskState.UP_TO_DATE, connected=True, protected=True)
ALONE = ReplicaState(DiskState.UP_TO_DATE, protected=True)
FAULTS: list[tuple[ReplicaDetails | None, str, str]] = [  # what one node's DRBD reports, its alarm, and the health
    (None, "", "unknown"),
    (ReplicaDetails(), "", "unknown"),
    (ReplicaDetails(error="drbdsetup: not found"), "unknown", "warning"),
    (describe(ALONE), "disconnected", "warning"),
    (replace(describe(ALONE), connection="StandAlone"), "standalone", "warning"),
    (ReplicaDetails(ReplicaState(DiskState.DISKLESS), "Down"), "down", "warning"),
    (describe(replace(CONNECTED, disk=DiskState.INCONSISTENT)), "resync", "warning"),
    (describe(replace(CONNECTED, peer_disk=DiskState.DISKLESS)), "diskless", "warning"),
    (describe(replace(CONNECTED, peer_disk=DiskState.OUTDATED)), "not-in-sync", "warning"),
    (describe(replace(ALONE, split_brain=True)), "split-brain", "critical"),
]


@WITNESSES
def test_fault_that_only_one_node_has_noticed_determines_the_health_of_every_node(witnesses: int) -> None:
    cluster = boot_cluster(witnesses)
    for number in (1, 2):
        for details, code, health in FAULTS:
            cluster.details = {number: details}
            assert cluster.health() == {health}, (number, code)
            alarms = list_alarms(cluster.status(number))
            assert list(alarms) == ([f"alarm-drbd-{code}"] if code else []) and "{" not in str(list(alarms.values()))
        cluster.details = {}
        assert cluster.health() == {"ok"}


def test_witness_gives_no_reason_for_a_group_that_runs_on_a_server() -> None:
    (group,) = boot_cluster(1).status(3).groups
    assert group.node == "node1" and not group.reasons


def test_peer_is_shown_as_the_local_drbd_sees_it_until_its_own_report_is_merged() -> None:
    cluster = boot_cluster(1)

    def describe_rows(status: ClusterStatus) -> list[tuple[str, str, str, str]]:
        return [(item.reported_by, item.state, item.role, item.disk) for item in status.replicas]

    unknown = ("", "unknown", "Unknown", "DUnknown")
    assert describe_rows(cluster.status(1))[1] == ("node1", "in-sync", "Secondary", "UpToDate")
    assert describe_rows(cluster.status(3)) == [unknown, unknown]
    cluster.details = {1: ReplicaDetails(error="no tools")}
    assert describe_rows(cluster.status(1))[1] == unknown
    cluster.details = {}
    cluster.outdate_node2()
    first, second, witness = cluster.statuses().values()
    assert describe_rows(second)[0] == ("node2", "unknown", "Unknown", "DUnknown")
    both = [("node1", "disconnected", "Primary", "UpToDate"), ("node2", "disconnected", "Secondary", "Outdated")]
    assert describe_rows(merge_statuses(first, [PeerStatus(second, 0), PeerStatus(witness, 0)])) == both
    assert describe_rows(merge_statuses(witness, [PeerStatus(first, 0), PeerStatus(second, 0)])) == both


@WITNESSES
def test_outage_of_replication_is_logged_alerted_once_and_refuses_moves_on_every_node(witnesses: int) -> None:
    cluster, alerts = boot_cluster(witnesses), IncidentCollector()
    cluster.checker.log_events.clear()
    repair = cluster.outdate_node2()
    assert cluster.health() == {"warning"}
    for number, status in cluster.statuses().items():
        assert status.groups[0].failover_blocker is not None
        reason = explain("why-peer-replica-not-in-sync", peer="node2")
        if number == 2:
            reason = explain("why-replica-stale", replica_node="node2", partner_node="node1")
        for action in (Action(verb="group-move", group=GROUP, node="node2"), Action(verb="standby", node="node1")):
            refusal = cluster.plan(number, action).refusal
            assert refusal is not None and reason in refusal.text, (number, refusal)
    ((_, incident),) = alerts.observe(cluster.status(1), 70)
    assert list_codes(incident)[0] == "alarm-drbd-disconnected"

    repair()
    cluster.until(lambda: cluster.replica(1).is_resyncing)
    for percent in (10.0, 60.0):
        cluster.details = {1: replace(describe(cluster.replica(1)), resync_percent=percent)}
        assert list(list_alarms(cluster.status(1))) == ["alarm-drbd-resync"]
        assert alerts.observe(cluster.status(1), 70) == []
    cluster.details = {}
    cluster.until(lambda: cluster.replica(1).is_in_sync and cluster.replica(2).is_in_sync)
    assert cluster.health() == {"ok"}
    ((_, incident),) = alerts.observe(cluster.status(1), 10)
    assert incident.resolved
    events = ["disconnected", "suspended", "peer-outdated", "resumed", "connected", "resync-to-peer", "in-sync"]
    assert [event.code.removeprefix("replica-") for event in cluster.checker.log_events[0]] == events


@pytest.mark.system
@WITNESSES
def test_survivors_say_why_the_group_stays_down_without_its_only_current_copy(witnesses: int) -> None:
    cluster = boot_cluster(witnesses)
    cluster.outdate_node2()
    cluster.machine(1).power_off()
    cluster.world.run(20)
    statuses = cluster.statuses()
    assert cluster.health() == {"critical"}
    reason = explain("why-replica-stale", replica_node="node2", partner_node="node1")
    assert [item.text for item in statuses[2].groups[0].reasons] == [reason]
    alarm = list_alarms(statuses[2])["alarm-drbd-no-eligible-node"]
    assert reason in alarm and "`hbctl drbd promote " in alarm and alarm.endswith("` on node2")
    if witnesses:
        reasons = [item.text for item in statuses[3].groups[0].reasons]
        assert reasons == [explain("why-peer-replica-not-in-sync", peer="node2")]
    confirm_off = Action(verb="fence", node="node1", confirm_off=True)
    effects = cluster.plan(2, confirm_off).effects
    assert [effect.message.text for effect in effects if effect.kind == "blocked" and effect.message] == [reason]
    if witnesses:
        assert "fence-replica-blocked" in [warning.code for warning in cluster.plan(3, confirm_off).warnings]


def test_preview_of_a_confirmation_does_not_block_the_group_that_waits_for_it() -> None:
    cluster = boot_cluster(1, fencing=False)
    cluster.machine(1).power_off()
    cluster.until(lambda: not cluster.replica(2).connected)
    plan = cluster.plan(2, Action(verb="fence", node="node1", confirm_off=True))
    assert cluster.status(2).groups[0].reasons[0].code == "why-replica-peer-unfenced"
    assert plan.refusal is None and [effect.kind for effect in plan.effects] == ["mode"]


def test_group_that_is_started_again_is_expected_on_the_node_with_current_data() -> None:
    cluster = boot_cluster(1)
    assert not cluster.machine(1).run_command("group-move", "node2", GROUP)
    cluster.until(lambda: cluster.replica(2).primary and cluster.status(2).groups[0].state == "started")
    assert not cluster.machine(1).run_command("group-unpin", "", GROUP)
    cluster.world.network.cut_replication()
    cluster.until(lambda: cluster.replica(2).is_peer_excluded)
    assert not cluster.machine(1).run_command("group-stop", "", GROUP)
    cluster.world.run(3)
    for number, status in cluster.statuses().items():
        assert "alarm-drbd-no-eligible-node" not in list_alarms(status)
        assert [effect.node for effect in cluster.plan(number, Action(verb="group-start", group=GROUP)).effects] == [
            "node2"
        ]


@pytest.mark.parametrize(
    ("fencing", "maintenance", "code"),
    [
        (False, False, "drbd-wait-confirmation"),
        (True, True, "drbd-wait-maintenance"),
        (True, False, "drbd-wait-fencing"),
    ],
)
def test_suspended_io_is_critical_and_says_what_it_waits_for(fencing: bool, maintenance: bool, code: str) -> None:
    cluster = boot_cluster(fencing=fencing)
    cluster.details = {1: describe(replace(ALONE, primary=True, suspended=True))}
    assert explain("drbd-wait-no-handler", peer="node2") in list_alarms(cluster.status(1))["alarm-drbd-suspended"]
    assert cluster.health() == {"critical"}
    cluster.details = {}
    if maintenance:
        assert not cluster.machine(1).run_command("maintenance-on", "", GROUP)
        cluster.world.run(2)
    (effect,) = cluster.plan(2, Action(verb="if-off", node="node2")).effects
    assert effect.kind == ("keep" if code == "drbd-wait-fencing" else "blocked")

    cluster.machine(2).power_off()
    cluster.until(lambda: explain(code, peer="node2") in list_alarms(cluster.status(1)).get("alarm-drbd-suspended", ""))
    cluster.world.run(15)
    assert cluster.replica(1).suspended == (effect.kind == "blocked"), "as forecast"


def test_promotion_that_waits_for_the_peer_is_critical_until_it_ends() -> None:
    cluster = boot_cluster()
    assert not cluster.machine(1).run_command("group-stop", "", GROUP)
    cluster.until(lambda: not cluster.replica(1).primary)
    cluster.world.network.cut_replication()
    cluster.machine(1).replicas["r0"].disconnect()  # node2 cannot outdate its disk until it has noticed that too
    assert not cluster.machine(1).run_command("group-start", "", GROUP)
    cluster.until(lambda: "alarm-drbd-promotion-waits" in list_alarms(cluster.status(1)))
    status = cluster.status(1)
    assert explain("drbd-wait-answer", peer="node2") in list_alarms(status)["alarm-drbd-promotion-waits"]
    assert [alarm.severity for alarm in status.alarms if alarm.code == "alarm-drbd-promotion-waits"] == ["critical"]
    cluster.until(lambda: cluster.replica(1).primary)
    assert "alarm-drbd-promotion-waits" not in list_alarms(cluster.status(1))


@pytest.mark.system
def test_promotion_is_not_advised_on_a_node_in_standby() -> None:
    cluster = boot_cluster()
    assert cluster.machine(1).run_command("standby", "node2") == ""
    cluster.outdate_node2()
    cluster.machine(1).power_off()
    cluster.world.run(20)
    assert "hbctl drbd promote" not in list_alarms(cluster.status(2))["alarm-drbd-no-eligible-node"]
    assert cluster.machine(2).run_command("online", "node2") == ""
    assert "hbctl drbd promote" in list_alarms(cluster.status(2))["alarm-drbd-no-eligible-node"]


def test_lost_replica_node_is_one_incident() -> None:
    cluster = boot_cluster()
    cluster.machine(2).power_off()
    cluster.until(lambda: cluster.replica(1).is_peer_excluded and not cluster.replica(1).suspended)
    ((_, incident),) = IncidentCollector().observe(cluster.status(1), 120)
    assert list_codes(incident)[:2] == ["alarm-lost-node", "alarm-drbd-disconnected"]


@pytest.mark.parametrize(
    ("fencing", "protected", "allow_stale", "blocker"),
    [
        (True, True, False, ""),
        (True, False, True, ""),
        (True, False, False, "why-replica-unconfirmed"),
        (False, True, False, "why-replica-peer-unfenced"),
    ],
)
def test_every_node_forecasts_whether_failover_needs_an_operator(
    fencing: bool, protected: bool, allow_stale: bool, blocker: str
) -> None:
    cluster = boot_cluster(1, fencing=fencing, protected=protected, allow_stale=allow_stale)
    for number, status in cluster.statuses().items():
        risks = {risk.name for risk in list_risks(status)}
        assert ("stale-data" in risks, "manual-failover" in risks) == (not protected, bool(blocker))
        assert evaluate_health(status).state == "ok"
        (effect,) = cluster.plan(number, Action(verb="if-off", node="node1")).effects
        assert effect.kind == ("blocked" if blocker else "move") and effect.message is not None
        if blocker:
            assert effect.message.text.startswith(explain(blocker, replica_node="node2", partner_node="node1"))
            assert "`hbctl " in effect.message.text
