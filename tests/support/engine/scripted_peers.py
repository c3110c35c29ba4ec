"""Drive one engine of a cluster of any size, whose peers report whatever a test tells them to.

The heartbeat interval is one second, so a minute takes only a few milliseconds. Resource operations and state writes
complete immediately, probes with the next heartbeat, and fence requests when the test answers them.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, TypeVar

from msgspec.structs import replace

from hbcore.engine import controller
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, Timing
from hbcore.model.effects import Effect, FenceNode, LogEvent, PersistState, RunOperation, SendProbe, StoredState
from hbcore.model.events import (
    Actor,
    CommandReceived,
    ElectionWon,
    Event,
    FenceFinished,
    GroupEnvironment,
    HeartbeatReceived,
    InterfacesRead,
    OperationFinished,
    OperationOutcome,
    PingReplied,
    ProbeFinished,
    ProbeReply,
    ReceiveQueueDrained,
    StatePersisted,
    Tick,
    WallClockRead,
    WatchdogStatus,
)
from hbcore.model.heartbeat import (
    Connectivity,
    Echo,
    GroupReport,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    InterfaceInfo,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from hbcore.model.override import Override
from tests.support.engine.state_cache import cached_state
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices

DEADTIME_S = 3
GRACE_S = 5  # also the fence delay
INITDEAD_S = 8
TIMING = Timing(
    SECOND,
    2 * SECOND,
    DEADTIME_S * SECOND,
    INITDEAD_S * SECOND,
    DEADTIME_S * SECOND,
    grace_ns=GRACE_S * SECOND,
    fence_delay_ns=GRACE_S * SECOND,
)
DATABASE = "mysqld0"
WEB = "httpd0"

T = TypeVar("T")


def build_fenced_cluster(nodes: int, databases: int = 1, witnesses: int = 0) -> ClusterConfig:
    """Return a cluster with `TIMING`, fence devices and exclusive groups that do not fail back."""
    config = with_fence_devices(build_cluster(nodes, databases, witnesses, databases))
    return replace(config, timing=TIMING, groups=tuple(replace(group, failback=False) for group in config.groups))


def build_untrusting_pair() -> ClusterConfig:
    """Return a pair that must fence for its non-exclusive group, because it does not trust ARP replies."""
    return replace(with_fence_devices(build_cluster(2)), timing=TIMING, trusts_arp=False)


@dataclass
class ScriptedPeer:
    """What a peer does and reports.

    Attributes:
        is_silent: No node receives its heartbeats.
        deaf_to: The nodes whose heartbeats it does not receive.
        answers_for: The IP addresses for which its host answers probes.
        config_digest: 0 for that of the node under test.
        heard_ns: When it last heard each other node.
    """

    name: str
    interface: InterfaceInfo
    reports: dict[str, GroupReport] = field(default_factory=dict)
    is_silent: bool = False
    deaf_to: set[str] = field(default_factory=set)
    answers_for: set[str] = field(default_factory=set)
    mode: NodeMode = NodeMode.ONLINE
    incarnation: int = 5
    config_digest: int = 0
    departures: int = 0
    overrides: tuple[Override, ...] = ()
    heard_ns: dict[str, int] = field(default_factory=dict)

    def report(self, group: str = DATABASE, **changes: Any) -> None:
        """Change fields of its `GroupReport`."""
        self.reports[group] = replace(self.reports[group], **changes)


class ScriptedCluster:
    """A node that has just booted, and peers that report each group as running on its preferred node.

    Attributes:
        running: The (group, resource) pairs that run on this node.
        failing: The (operation, group) pairs that fail for the services on this node.
        ping_answers: The ping node replies.
        effects: The effects so far.
    """

    def __init__(self, config: ClusterConfig, name: str) -> None:
        self.name = name
        self.now = 1000 * SECOND
        self.running: set[tuple[str, str]] = set()
        self.failing: set[tuple[str, str]] = set()
        self.ping_answers = True
        self.effects: list[Effect] = []
        self.peers = {node: ScriptedPeer(node, _build_interface(config, node)) for node in config.peers_of(name)}
        self._stored = StoredState()
        self._probes: list[SendProbe] = []
        self.engine = Engine(config, name, self._stored, self.now, incarnation=5)
        for group in self.state.groups.values():
            self._report_initial_state(group)
        self._inspect_host()

    def _report_initial_state(self, group: Group) -> None:
        owner = group.definition.prefer[0]
        is_majority = self.state.uses_majority
        for peer in self.peers.values():
            peer.reports[group.name] = GroupReport(
                group.wire_id,
                OwnershipState.NONE if is_majority else OwnershipState.RELEASED,
                4,
                group.digest,
                state=GroupRunState.STOPPED,
                ready=peer.name in group.definition.prefer,
                connectivity=Connectivity.OK if self.state.config.pings else Connectivity.NONE,
                vote=self.state.encode_vote(owner) if is_majority and owner != self.name else 0,
                located=is_majority,
            )
            if peer.name == owner:
                peer.report(group.name, ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED)

    def _inspect_host(self) -> None:
        config = self.state.config
        interface = _build_interface(config, self.name)
        ping = next(iter(config.pings), "")
        environments = tuple(GroupEnvironment(name, DEVICE, interface.ip, ping) for name in self.state.groups)
        watchdog = WatchdogStatus("" if config.watchdog else "none")
        self.step(WallClockRead(self.now), InterfacesRead((interface,), environments), watchdog)

    # -- Observations --------------------------------------------------------------------------------------------------

    @property
    def state(self) -> EngineState:
        return self.engine.state

    @property
    def codes(self) -> list[str]:
        return [event.code for event in self.list_effects(LogEvent)]

    @property
    def fenced(self) -> list[str]:
        """The target of each fence request so far."""
        return [request.node for request in self.list_effects(FenceNode)]

    def list_effects(self, kind: type[T]) -> list[T]:
        return [effect for effect in self.effects if isinstance(effect, kind)]

    def find_obstacle(self, group: str = DATABASE) -> str:
        return controller.find_obstacle(self.state, self.state.groups[group], self.now)

    # -- Actions -------------------------------------------------------------------------------------------------------

    def lose(self, *nodes: str) -> None:
        for node in nodes:
            self.peers[node].is_silent = True

    def leave(self, node: str) -> None:
        """Let a peer that runs nothing announce a clean shutdown."""
        self.peers[node].mode = NodeMode.BYE
        self.run(1)
        self.lose(node)

    def report_stopped(self, group: str = DATABASE) -> None:
        """Let every peer report that it neither runs the group nor votes on it."""
        for peer in self.peers.values():
            peer.report(group, ownership=OwnershipState.NONE, state=GroupRunState.STOPPED, vote=0)

    def fail_probe_and_stop(self, group: str = DATABASE) -> None:
        """Reboot this node with a broken agent, and wait until it has given up the stop that follows the probe."""
        self.failing |= {("status", group), ("stop", group)}
        self.reboot()
        self.run_until_blocked(group)

    def run_until_blocked(self, group: str = DATABASE) -> None:
        for _ in range(30):
            if self.state.groups[group].phase is GroupPhase.BLOCKED:
                return
            self.run(1)
        raise AssertionError(self.codes)

    def reboot(self, running: Iterable[tuple[str, str]] = ()) -> None:
        """Reset this node, which keeps only its stored state. The resources in `running` start at boot."""
        self.running = set(running)
        self._probes.clear()
        incarnation = self.state.membership.incarnation + 1
        self.engine = Engine(self.state.config, self.name, self._stored, self.now, incarnation=incarnation)
        self._inspect_host()

    def load_config(self, config: ClusterConfig) -> None:
        """Load a configuration here and on the peers, which find the new resources stopped."""
        self.engine.load_config(config, self.now)
        self.step(Tick())
        self._inspect_host()
        for peer in self.peers.values():
            for group in self.state.groups.values():
                peer.report(group.name, digest=group.digest, located=False)

    def command(self, verb: CommandVerb, node: str = "", group: str = "", **options: Any) -> None:
        plan = self.engine.plan(self.now, Command(verb, node, group, **options))
        assert not plan.refused, plan.refused
        self.step(CommandReceived(self.now, plan, Actor(0, name="root")))

    def receive_overrides(self, sender: ScriptedCluster) -> None:
        """Let a peer send the overrides of `sender`, which is that peer under test in the same situation."""
        self.peers[sender.name].overrides = sender.state.overrides.all()

    def finish_fence(self, error: str = "") -> None:
        """Answer the latest fence request."""
        request = self.list_effects(FenceNode)[-1]
        self.step(FenceFinished(request.node, request.incarnation, error))

    def step(self, *events: Event) -> None:
        """Step the engine, and complete its operations and state writes."""
        effects = self.engine.step(self.now, *events)
        self.effects += effects
        results: list[Event] = []
        for effect in effects:
            match effect:
                case RunOperation():
                    results.append(OperationFinished(effect.op, self._run_operation(effect), "", MS))
                case PersistState():
                    self._stored = effect.stored
                    results.append(StatePersisted(effect.seq))
                case SendProbe():
                    self._probes.append(effect)
        if results:
            self.step(*results)

    def run(self, seconds: int) -> None:
        """Advance the time, and deliver heartbeats, ping replies and probe results once a second."""
        for _ in range(seconds):
            self.now += SECOND
            senders = [peer for peer in self.peers.values() if not peer.is_silent]
            events: list[Event] = [ReceiveQueueDrained(self.now)]
            events += (self._build_heartbeat(peer, senders) for peer in senders)
            if self.ping_answers:
                events += (PingReplied(ping, self.now - MS, self.now) for ping in self.state.config.pings)
            events += map(self._finish_probe, self._probes)
            self._probes.clear()
            self.step(*events, *self._count_votes(senders))

    def _run_operation(self, run: RunOperation) -> OperationOutcome:
        key = (run.group, run.resource.name)
        if run.resource.is_service and (run.operation, run.group) in self.failing:
            return OperationOutcome.FAILED
        if run.operation == "status":
            return OperationOutcome.RUNNING if key in self.running else OperationOutcome.STOPPED
        if run.operation == "start":
            self.running.add(key)
        else:
            self.running.discard(key)
        return OperationOutcome.OK

    def _build_heartbeat(self, peer: ScriptedPeer, senders: list[ScriptedPeer]) -> HeartbeatReceived:
        state = self.state
        for node in {self.name, *(sender.name for sender in senders)} - {peer.name} - peer.deaf_to:
            peer.heard_ns[node] = self.now - MS
        echoes = tuple(
            Echo(state.encode_vote(node) - 1, 9, 1, (self.now - heard_ns) // 1000)
            for node, heard_ns in sorted(peer.heard_ns.items())
        )
        index = state.encode_vote(peer.name) - 1
        header = HeartbeatHeader(b"", index, peer.incarnation, 0, self.now // SECOND, 9, echoes)
        report = NodeReport(
            peer.mode,
            peer.config_digest or state.config_sync.digest,
            tuple(peer.reports.values()),
            (peer.interface,),
            state.overrides.digest(),
            peer.overrides,
            fence_delay_ms=state.config.timing.fence_delay_ns // MS,
            departures=peer.departures,
        )
        heartbeat = Heartbeat(header, report, (10,) * len(peer.reports))
        return HeartbeatReceived(DEVICE, self.now, heartbeat, peer.heard_ns.get(self.name, 0))

    def _finish_probe(self, probe: SendProbe) -> ProbeFinished:
        replies = tuple(
            ProbeReply(ip, peer.interface.mac, True) for peer in self.peers.values() for ip in sorted(peer.answers_for)
        )
        return ProbeFinished(probe.probe, self.now - SECOND, self.now, replies)

    def _count_votes(self, senders: list[ScriptedPeer]) -> list[ElectionWon]:
        vote = self.state.encode_vote(self.name)
        return [
            ElectionWon(group.wire_id, self.now)
            for name, group in self.state.groups.items()
            if 1 + sum(peer.reports[name].vote == vote for peer in senders) >= self.state.majority
        ]


def _build_interface(config: ClusterConfig, node: str) -> InterfaceInfo:
    number = config.nodes.index(node) + 1
    return InterfaceInfo(bytes((2, 0, 0, 0, 0, number)), f"192.168.100.{number}")


@cached_state
def settle(config: ClusterConfig, name: str) -> ScriptedCluster:
    """Return the node `name` once it has heard its peers for more than the grace period, and started its groups."""
    cluster = ScriptedCluster(config, name)
    own_groups = [group for group in cluster.state.groups.values() if group.definition.prefer[0] == name]
    cluster.run(DEADTIME_S + 1)  # by then, it has claimed them
    vote = cluster.state.encode_vote(name) if config.uses_majority else 0
    for peer in cluster.peers.values():
        for group in own_groups:
            peer.report(group.name, ownership=OwnershipState.NONE, vote=vote)
    cluster.run(GRACE_S - 2)
    assert all(group.phase is GroupPhase.RUNNING for group in own_groups)
    cluster.effects.clear()
    return cluster
