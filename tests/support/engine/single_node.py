"""Drive one engine with handcrafted heartbeats, so that its peer can appear to be in any state.

Resource operations and state writes complete immediately unless `slow` is set. `scripted_cluster` says when to use
which harness.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from hbcore.engine import node_report
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import MS, SECOND, ClusterConfig, Resource
from hbcore.model.effects import (
    Effect,
    GroupRecord,
    LogEvent,
    PersistState,
    PublishReport,
    RunOperation,
    SendProbe,
    StoredGroup,
    StoredState,
)
from hbcore.model.events import (
    Event,
    GroupEnvironment,
    HeartbeatReceived,
    InterfacesRead,
    LeaseExpired,
    OperationFinished,
    OperationOutcome,
    PingReplied,
    ProbeFinished,
    ProbeReply,
    ReceiveQueueDrained,
    StatePersisted,
    WallClockRead,
)
from hbcore.model.heartbeat import (
    Connectivity,
    GroupReport,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    InterfaceInfo,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from hbcore.model.override import StopOverride
from hbcore.model.pulse_snapshot import PulseSnapshot
from tests.support.engine.log_events import assert_valid_event
from tests.support.engine.state_cache import cached_state
from tests.support.engine.two_nodes import NAMES, PING, VIP, two_node_config

START_NS = 1000 * SECOND
LOCAL_MAC, PEER_MAC, PEER_IP = b"\x02\0\0\0\0\1", b"\x02\0\0\0\0\2", "192.168.100.2"
KNOWN_PEER = StoredState(peer_macs=(PEER_MAC,), peer_base_ips=(PEER_IP,))


class SingleNode:
    """One engine of a two-node cluster with the group `web`, and its simulated environment.

    Args:
        exclusive: Whether the group is exclusive.
        stored: The persistent state at startup.
        index: This node's position in the node list.
        slow: Leave `RunOperation` and `PersistState` effects for the test to complete.
        status: The initial `status_outcome`.
        no_address: Omit the group's address.
        ping_age_ms: How long before startup the last answered ping was sent; None if there was none.
        extra_resources: Appended to the group.
        resumed: Only the daemon has restarted, while pulse kept running.
        config: A variant of `two_node_config`. It replaces `exclusive` and `no_address`.

    Attributes:
        ping_answers: The ping node replies.
        vip_answers: The service address replies to probes, from `vip_mac`.
        peer_answers: The peer's base address replies to probes.
        neighbor_answers: Some neighbor replies to probes.
        status_outcome: The outcome of status operations. If it is STOPPED, started resources report RUNNING instead.
        start_outcome: The outcome of start operations.
        stop_outcome: The outcome of stop operations.
        effects: All effects so far.
    """

    def __init__(
        self,
        exclusive: bool = False,
        stored: StoredState = KNOWN_PEER,
        index: int = 0,
        *,
        slow: bool = False,
        status: OperationOutcome = OperationOutcome.STOPPED,
        no_address: bool = False,
        ping_age_ms: int | None = None,
        extra_resources: tuple[Resource, ...] = (),
        resumed: bool = False,
        records: tuple[GroupRecord, ...] = (),
        config: ClusterConfig | None = None,
    ) -> None:
        self.config = config or two_node_config(exclusive, no_address=no_address)
        (group,) = self.config.groups
        self.config = replace(self.config, groups=(replace(group, resources=group.resources + extra_resources),))
        self.now = START_NS
        self.ping_answers, self.vip_answers, self.peer_answers, self.neighbor_answers, self.slow = (
            True,
            False,
            False,
            False,
            slow,
        )
        self.vip_mac = PEER_MAC
        self.status_outcome, self.start_outcome, self.stop_outcome = status, OperationOutcome.OK, OperationOutcome.OK
        self.started: set[str] = set()
        self.failing: set[str] = set()  # resources whose start and stop fail
        self.effects: list[Effect] = []
        self._seq = 0
        self._peer_index = 1 - index
        self._effect_counts: Counter[type[Effect]] = Counter()
        self._probes: list[tuple[int, SendProbe]] = []
        ping_sent_ns = {} if ping_age_ms is None else {PING: START_NS - ping_age_ms * MS}
        self.engine = Engine(
            self.config,
            NAMES[index],
            stored,
            START_NS,
            snapshot=PulseSnapshot(ping_answered_ns=ping_sent_ns),
            resumed=resumed,
            records=records,
        )
        self.step(
            WallClockRead(START_NS),
            InterfacesRead(
                (InterfaceInfo(LOCAL_MAC, "192.168.100.1"),), (GroupEnvironment("web", "eth0", PEER_IP, PING),)
            ),
        )

    @property
    def group(self) -> Group:
        return self.engine.state.groups["web"]

    @property
    def codes(self) -> list[str]:
        return [e.code for e in self.effects if isinstance(e, LogEvent)]

    def resources_run(self, operation: str) -> list[str]:
        """Return the resources for which the engine has requested this operation, in order."""
        return [e.resource.name for e in self.effects if isinstance(e, RunOperation) and e.operation == operation]

    def last_report(self) -> GroupReport:
        """Return the group's entry in the latest published node report."""
        return [e for e in self.effects if isinstance(e, PublishReport)][-1].report.groups[0]

    def snapshot(self) -> node_report.GroupSnapshot:
        """Return a current snapshot of the group, as it would be reported to other nodes."""
        return node_report.snapshot_group(self.engine.state, self.group, self.now)

    def step(self, *events: Event) -> list[Effect]:
        """Step the engine and return the effects. Unless `slow` is set, also complete its operations and writes."""
        effects = self.engine.step(self.now, *events)
        self.effects += effects
        for effect in effects:
            match effect:
                case RunOperation(number) | PersistState(number) | SendProbe(number):
                    self._effect_counts[type(effect)] += 1
                    assert number == self._effect_counts[type(effect)], "each has a number of its own, in order"
        for log_event in effects:
            if isinstance(log_event, LogEvent):
                assert_valid_event(log_event, self.engine.state.node_name, self.config)
        for effect in [] if self.slow else effects:
            if isinstance(effect, RunOperation):
                self.step(OperationFinished(effect.op, self._run_operation(effect), "", MS))
            elif isinstance(effect, PersistState):
                self.step(StatePersisted(effect.seq))
        self._probes += [(self.now, e) for e in effects if isinstance(e, SendProbe)]
        return effects

    def _run_operation(self, run: RunOperation) -> OperationOutcome:
        name = run.resource.name
        if run.operation == "status":
            return (
                OperationOutcome.RUNNING
                if self.status_outcome is OperationOutcome.STOPPED and name in self.started
                else self.status_outcome
            )
        outcome = self.start_outcome if run.operation == "start" else self.stop_outcome
        if name in self.failing:
            return OperationOutcome.FAILED
        if outcome is OperationOutcome.OK:
            (self.started.add if run.operation == "start" else self.started.discard)(name)
        return outcome

    def heartbeat(
        self,
        ownership: OwnershipState = OwnershipState.NONE,
        epoch: int = 0,
        *,
        two_way: bool = True,
        mode: NodeMode = NodeMode.ONLINE,
        state: GroupRunState = GroupRunState.STOPPED,
        connectivity: Connectivity = Connectivity.OK,
        age_ms: int = 10,
        incarnation: int = 5,
        digest: int | None = None,
        failed: bool = False,
    ) -> HeartbeatReceived:
        """Return an event for the peer's next heartbeat, without passing it to the engine."""
        self._seq += 1
        group_report = GroupReport(
            self.group.wire_id,
            ownership,
            epoch,
            self.group.digest if digest is None else digest,
            failed,
            state,
            True,
            connectivity,
            replicas_connected=bool(self.group.replicas),
        )
        report = NodeReport(
            mode, self.engine.state.config_sync.digest, (group_report,), (InterfaceInfo(PEER_MAC, PEER_IP),)
        )
        header = HeartbeatHeader(self.config.cluster_id, self._peer_index, incarnation, 0, self._seq, 9)
        return HeartbeatReceived(
            "eth0", self.now, Heartbeat(header, report, (age_ms,)), self.now - MS if two_way else 0
        )

    def run(self, ms: int, heartbeat: HeartbeatReceived | None = None, step_ms: int = 20) -> None:
        """Advance the time by `ms`, completing probes and delivering a ping reply and `heartbeat` every 100 ms.

        `step_ms` must divide 100. Long runs are five times as fast with 100.
        """
        for elapsed_ms in range(0, ms - step_ms + 1, step_ms):
            self.now += step_ms * MS
            events: list[Event] = [ReceiveQueueDrained(self.now)]
            if self.ping_answers and elapsed_ms % 100 == 0:
                events.append(PingReplied(PING, self.now - MS, self.now))
            if heartbeat is not None and elapsed_ms % 100 == 0:
                echo = self.now - MS if heartbeat.echo_sent_ns else 0
                events.append(replace(heartbeat, at_ns=self.now, echo_sent_ns=echo))
            due = [p for p in self._probes if self.now - p[0] >= 95 * MS]
            self._probes = [p for p in self._probes if p not in due]
            events += [self._finish_probe(started_ns, probe) for started_ns, probe in due]
            self.step(*events)

    def run_until_claiming(self, step_ms: int = 20) -> SingleNode:
        """Advance the time without heartbeats until the node claims the group."""
        for _ in range(1000):
            if self.group.phase is GroupPhase.CLAIMING:
                return self
            self.run(step_ms, step_ms=step_ms)
        raise AssertionError("it claims nothing")

    def _finish_probe(self, started_ns: int, probe: SendProbe) -> ProbeFinished:
        replies = [ProbeReply(VIP, self.vip_mac, self.vip_mac in probe.confirm)] * self.vip_answers
        replies += [ProbeReply(PEER_IP, PEER_MAC, True)] * self.peer_answers
        return ProbeFinished(probe.probe, started_ns, self.now, tuple(replies), self.neighbor_answers)


@cached_state
def owner_node(
    exclusive: bool = False,
    index: int = 0,
    *,
    no_address: bool = False,
    extra_resources: tuple[Resource, ...] = (),
) -> SingleNode:
    """Return a node that runs the group at epoch 4, after its peer released it."""
    node = SingleNode(exclusive, index=index, no_address=no_address, extra_resources=extra_resources)
    node.run(200, node.heartbeat(OwnershipState.RELEASED, 4))
    node.run(2000, node.heartbeat(epoch=4))
    assert node.group.is_owner and node.group.phase is GroupPhase.RUNNING and node.group.ownership.epoch == 4
    return node


def stopped_owner() -> SingleNode:
    """Return a node that owns the group, which the operator has stopped."""
    node = owner_node()
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    node.run(500, node.heartbeat(epoch=4))
    assert node.group.is_owner and node.group.phase is GroupPhase.IDLE
    return node


@cached_state
def non_owner_node(exclusive: bool = False, index: int = 1) -> SingleNode:
    """Return a node whose peer runs the group at epoch 4."""
    node = SingleNode(exclusive, index=index)
    node.run(2000, node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    assert not node.group.is_owner and node.group.phase is GroupPhase.IDLE
    return node


def restarted_owner(ping_age_ms: int | None = None) -> SingleNode:
    """Return a restarted daemon that finds the group running and gets no replies from the ping node."""
    node = SingleNode(
        stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)),
        status=OperationOutcome.RUNNING,
        ping_age_ms=ping_age_ms,
    )
    node.ping_answers = False
    return node


def suspended_owner() -> SingleNode:
    node = owner_node()
    node.step(LeaseExpired("web", node.now))
    assert node.group.phase is GroupPhase.SUSPENDED
    return node
