"""Drive one engine of a cluster of any size, whose peers report whatever the test tells them to.

Time advances by the configuration's heartbeat interval, at the cost of one engine step each, so a test shortens a long
wait with a longer interval. There is no pulse process: the test delivers `ElectionWon` and `LeaseExpired` itself.

Choose a harness by what the test must control:

- `ScriptedCluster` is the first choice for a rule of one engine. It can hold a peer in the middle of an election or an
  edit. `elected_owner` and `voter` are its starting states, and `fenced_cluster` has those with fence devices.
- `single_node.SingleNode` is for what happens between two heartbeats. It drives one node of a pair with one group in
  steps of 20 ms, takes each heartbeat as an argument, and can leave every operation and state write to the test.
- `two_nodes.TwoNodeSim` and `majority.MajoritySim` are for an outcome that depends on how the peers react, on pulse or
  on the guard. They simulate every node, and cost the most.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from msgspec.structs import replace

from hbcore.engine import controller
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import eligibility
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, ConfigVersion, GroupDef, Resource, Timing
from hbcore.model.effects import (
    Effect,
    FenceNode,
    GroupRecord,
    LogEvent,
    PermitFence,
    PersistState,
    PublishReport,
    RunOperation,
    SendProbe,
    StoredState,
    WriteRecord,
)
from hbcore.model.events import (
    Actor,
    CommandReceived,
    ElectionWon,
    Event,
    FenceDeviceReady,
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
    WallClockRead,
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
    compute_group_id,
)
from hbcore.model.override import Override
from hbcore.model.pulse_snapshot import PeerSnapshot, PulseSnapshot
from tests.support.engine.state_cache import cached_state
from tests.support.sim.configs import DEVICE, build_cluster

START_NS = 1000 * SECOND
INCARNATION = 5  # of every node, unless a test changes it
TIMING = Timing(grace_ns=SECOND, initdead_ns=SECOND)  # interval 100 ms, lease 300 ms, deadtime 500 ms
WEB = replace(build_cluster(3), timing=TIMING)
DATABASE = replace(build_cluster(3, exclusive_groups=1), timing=TIMING)
# The arguments for `ScriptedCluster.report` of a node that neither runs the group nor votes.
IDLE: dict[str, Any] = {"ownership": OwnershipState.NONE, "state": GroupRunState.STOPPED, "vote": ""}


@dataclass
class ScriptedPeer:
    """What a peer sends in its heartbeats.

    Attributes:
        config: The configuration that it has loaded.
        changes: By group name, the fields of its `GroupReport` that differ from those of a ready, stopped group.
        is_silent: It sends nothing.
        deaf_to: The nodes whose heartbeats it does not receive.
        answers_for: The IP addresses for which its host answers probes.
        departures: See `NodeReport.departures`.
        overrides: The overrides that it sends.
        heard_ns: When it last heard each other node.
        has_same_overrides: It reports the overrides of the engine under test, as soon as that has them.
    """

    config: ClusterConfig
    changes: dict[str, dict[str, Any]] = field(default_factory=dict)
    mode: NodeMode = NodeMode.ONLINE
    is_silent: bool = False
    deaf_to: set[str] = field(default_factory=set)
    answers_for: set[str] = field(default_factory=set)
    incarnation: int = INCARNATION
    departures: int = 0
    overrides: tuple[Override, ...] = ()
    heard_ns: dict[str, int] = field(default_factory=dict)
    has_same_overrides: bool = True

    def load(self, config: ClusterConfig) -> None:
        """Switch to `config` as the next version."""
        self.config = replace(config, version=ConfigVersion(self.config.version.number + 1))


class ScriptedCluster:
    """The engine of the node `name`, and its environment. Unless a group is named, the methods concern the last one.

    Attributes:
        running: The names of the resources that run on this node.
        hanging: The kinds of resource operation that do not end until `finish_operations`.
        outcomes: By (operation, resource name), an outcome that replaces the operation and its effect.
        disk_hangs: State writes never end.
        ping_answers: The ping node replies to this node.
        effects: All effects since the daemon started.
    """

    def __init__(self, config: ClusterConfig, name: str = "node1") -> None:
        self.config = config
        self.name = name
        self.now = START_NS
        self.peers = {peer: ScriptedPeer(config) for peer in config.peers_of(name)}
        self.running: set[str] = set()
        self.hanging: set[str] = set()
        self.outcomes: dict[tuple[str, str], OperationOutcome] = {}
        self.disk_hangs = False
        self.ping_answers = True
        self.effects: list[Effect] = []
        self.stored = StoredState()
        self._records: dict[str, GroupRecord] = {}
        self._probes: list[tuple[int, SendProbe]] = []
        self._hung: list[RunOperation] = []
        self._pulse_started_ns = START_NS
        self._last_report = NodeReport(NodeMode.JOINING, 0, (), ())
        self._seq = 0
        self.engine = Engine(config, name, self.stored, self.now, incarnation=INCARNATION)

    # -- Observing -----------------------------------------------------------------------------------------------------

    @property
    def interval_ms(self) -> int:
        """The time between two heartbeats."""
        return self.config.timing.keepalive_ns // MS

    @property
    def group(self) -> Group:
        return self.engine.state.groups[self.config.groups[-1].name]

    @property
    def vote(self) -> str:
        return self.group.election.vote

    @property
    def published(self) -> GroupReport:
        """The group's entry in this node's heartbeats."""
        return self._last_report.groups[-1]

    @property
    def obstacle(self) -> str:
        """What the status shows as the reason why the group does not start here."""
        return controller.find_obstacle(self.engine.state, self.group, self.now)

    @property
    def codes(self) -> list[str]:
        """The codes of the events that have been logged."""
        return [effect.code for effect in self.effects if isinstance(effect, LogEvent)]

    def resources_run(self, operation: str) -> list[str]:
        """Return the resources for which the engine has requested this operation, in order."""
        runs = (effect for effect in self.effects if isinstance(effect, RunOperation))
        return [run.resource.name for run in runs if run.operation == operation]

    @property
    def fenced(self) -> list[str]:
        """The target of each fence request."""
        return [effect.node for effect in self.effects if isinstance(effect, FenceNode)]

    @property
    def fence_commands(self) -> list[str]:
        """The target of each power-off command that the engine has permitted."""
        return [effect.node for effect in self.effects if isinstance(effect, PermitFence)]

    def blocker(self, node: str = "") -> str:
        """Return why the group cannot run on `node`, by default this one."""
        return eligibility.find_blocker(self.engine.state, node or self.name, self.group, self.now)

    # -- Scripting the peers -------------------------------------------------------------------------------------------

    def report(self, *nodes: str, group: str = "", vote: str | None = None, **changes: Any) -> None:
        """Change these fields of `GroupReport` in the next heartbeats of `nodes`, by default of all peers."""
        if vote is not None:
            changes["vote"] = self.engine.state.encode_vote(vote)
        for node in nodes or self.peers:
            self.peers[node].changes.setdefault(group or self.group.name, {}).update(changes)

    def report_running(self, node: str, epoch: int = 1, group: str = "") -> None:
        """Let `node` report that it runs the group, and that it votes for itself."""
        self.report(
            node, group=group, vote=node, ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=epoch
        )

    def silence(self, *nodes: str) -> None:
        """Stop the heartbeats of `nodes`, by default of all peers."""
        for node in nodes or self.peers:
            self.peers[node].is_silent = True

    def leave(self, node: str) -> None:
        """Let a peer that runs nothing announce a clean shutdown."""
        self.peers[node].mode = NodeMode.BYE
        self.run(self.interval_ms)
        self.silence(node)

    def share_overrides(self, sender: ScriptedCluster) -> None:
        """Let a peer send the overrides of `sender`, which is that peer's engine in the same situation."""
        self.peers[sender.name].overrides = sender.engine.state.overrides.all()

    # -- Driving the engine --------------------------------------------------------------------------------------------

    def start(self, *events: Event, running: bool = False) -> ScriptedCluster:
        """Run the daemon's first step, which probes the groups. With `running`, it finds all their resources."""
        if running:
            self.running = {resource.name for group in self.config.groups for resource in group.resources}
        self.step(WallClockRead(self.now), self._read_interfaces(), *events)
        return self

    def restart(self, *events: Event, keeps_pulse: bool = True) -> None:
        """Replace the daemon, or all of hbcored. The resources keep running."""
        snapshot = self._snapshot_pulse() if keeps_pulse else None
        if not keeps_pulse:
            self._pulse_started_ns = self.now
        self.effects = []
        self._probes = []
        self._hung = []
        self.engine = Engine(
            self.config,
            self.name,
            self.stored,
            self.now,
            pulse_started_ns=self._pulse_started_ns,
            snapshot=snapshot,
            resumed=keeps_pulse,
            incarnation=INCARNATION,
            records=self._records.values(),
        )
        self.start(*events)

    def reboot(self, *events: Event, running: Iterable[str] = ()) -> None:
        """Reset this node, which keeps only its stored state. The resources in `running` start at boot."""
        self.running = set(running)
        self._records.clear()
        self.restart(*events, keeps_pulse=False)

    def load(self, config: ClusterConfig) -> None:
        """Switch this node to `config` as the next version."""
        self.config = replace(config, version=ConfigVersion(self.config.version.number + 1))
        self.engine.load_config(self.config, self.now)
        self.step()
        self.inspect_host()

    def inspect_host(self, **changes: Any) -> None:
        """Deliver the host's interfaces, with these changes to the group's `GroupEnvironment`."""
        self.step(self._read_interfaces(**changes))

    def command(self, verb: CommandVerb, node: str = "", group: str = "", **options: Any) -> None:
        """Run an operator's command, which must be accepted."""
        plan = self.engine.plan(self.now, Command(verb, node, group, **options))
        assert plan.refused == ""
        self._seq += 1
        self.step(CommandReceived(self._seq, plan, Actor(0, name="root")))

    def win(self, group: str = "") -> None:
        """Let all peers vote for this node, and pulse count their votes."""
        self.report(group=group, vote=self.name)
        self.run(self.interval_ms)
        self.step(ElectionWon(compute_group_id(group or self.group.name), self.now))

    def run(self, ms: int) -> None:
        """Advance the time by whole heartbeat intervals. Address probes end after one."""
        assert ms % self.interval_ms == 0, f"{ms} ms is not a multiple of the heartbeat interval"
        for _ in range(ms // self.interval_ms):
            self.now += self.interval_ms * MS
            events: list[Event] = [ReceiveQueueDrained(self.now)]
            events += [self.heartbeat(name) for name, peer in self.peers.items() if not peer.is_silent]
            events += [PingReplied(ping, self.now - MS, self.now) for ping in self.config.pings if self.ping_answers]
            events += [self._finish_probe(probe, sent_ns) for sent_ns, probe in self._probes]
            self._probes = []
            self.step(*events)

    def finish_operations(self) -> None:
        """End the operations that hang, and let later ones end at once."""
        self.hanging.clear()
        results = [OperationFinished(run.op, self._run_operation(run), "", MS) for run in self._hung]
        self._hung = []
        self.step(*results)

    def answer_fence_query(self) -> None:
        """Let a device answer the status query of the latest fence request."""
        self.step(FenceDeviceReady(self.fenced[-1]))

    def finish_fence(self, error: str = "") -> None:
        """Answer the latest fence request."""
        request = next(effect for effect in reversed(self.effects) if isinstance(effect, FenceNode))
        self.step(FenceFinished(request.node, request.incarnation, error))

    def pause(self, seconds: int) -> None:
        """Let the time pass without a step, as if the machine had been suspended."""
        self.now += seconds * SECOND

    def step(self, *events: Event) -> None:
        """Step the engine, and complete the operations and state writes that it requests."""
        effects = self.engine.step(self.now, *events)
        self.effects += effects
        results: list[Event] = []
        for effect in effects:
            match effect:
                case RunOperation() if effect.operation not in self.hanging:
                    results.append(OperationFinished(effect.op, self._run_operation(effect), "", MS))
                case RunOperation():
                    self._hung.append(effect)
                case PersistState() if not self.disk_hangs:
                    self.stored = effect.stored
                    results.append(StatePersisted(effect.seq))
                case WriteRecord(record) if record.resources:
                    self._records[record.definition.name] = record
                case WriteRecord(record):
                    self._records.pop(record.definition.name, None)
                case PublishReport():
                    self._last_report = effect.report
                case SendProbe():
                    self._probes.append((self.now, effect))
        if results:
            self.step(*results)

    def heartbeat(self, node: str) -> HeartbeatReceived:
        """Return the next heartbeat of `node`, without passing it to the engine."""
        peer = self.peers[node]
        groups = tuple(self._report_group(node, definition) for definition in peer.config.groups)
        digest = self.engine.state.overrides.digest()
        report = NodeReport(
            peer.mode,
            peer.config.digest(),
            groups,
            (self._interface(node),),
            overrides_digest=digest if peer.has_same_overrides else digest + 1,
            overrides=peer.overrides,
            config_version=peer.config.version,
            fence_delay_ms=peer.config.timing.fence_delay_ns // MS,
            departures=peer.departures,
        )
        self._seq += 1
        index = self.config.nodes.index(node)
        header = HeartbeatHeader(self.config.cluster_id, index, peer.incarnation, 0, self._seq, 9, self._echo(node))
        heartbeat = Heartbeat(header, report, (10,) * len(groups))
        return HeartbeatReceived(DEVICE, self.now, heartbeat, peer.heard_ns.get(self.name, 0))

    def _echo(self, node: str) -> tuple[Echo, ...]:
        """Let `node` hear the other nodes, and return its acknowledgments."""
        peer = self.peers[node]
        senders = {self.name, *(name for name, other in self.peers.items() if not other.is_silent)}
        for sender in senders - {node} - peer.deaf_to:
            peer.heard_ns[sender] = self.now - MS
        return tuple(
            Echo(self.config.nodes.index(sender), 9, self._seq, (self.now - heard_ns) // 1000)
            for sender, heard_ns in sorted(peer.heard_ns.items())
        )

    def _finish_probe(self, probe: SendProbe, sent_ns: int) -> ProbeFinished:
        replies = tuple(
            ProbeReply(ip, self._interface(name).mac, True)
            for name, peer in self.peers.items()
            for ip in sorted(peer.answers_for)
        )
        return ProbeFinished(probe.probe, sent_ns, self.now, replies)

    def _snapshot_pulse(self) -> PulseSnapshot:
        peers = {
            self.config.nodes.index(name): PeerSnapshot(
                peer.incarnation, peer.report, peer.heard_ns, peer.heard_since_ns, peer.report_as_of_ns
            )
            for name, peer in self.engine.state.peers.items()
            if peer.heard_ns
        }
        return PulseSnapshot(self._last_report, self.now, peers=peers)

    def _report_group(self, node: str, definition: GroupDef) -> GroupReport:
        peer = self.peers[node]
        is_server = node not in peer.config.witnesses
        has_replicas = is_server and bool(definition.drbd_resources)
        stopped = GroupReport(
            compute_group_id(definition.name),
            OwnershipState.NONE,
            0,
            definition.digest(),
            state=GroupRunState.STOPPED,
            ready=is_server,
            connectivity=Connectivity.OK if peer.config.pings else Connectivity.NONE,
            replicas_protected=has_replicas,
            replicas_connected=has_replicas,
        )
        return replace(stopped, **peer.changes.get(definition.name, {}))

    def _interface(self, node: str) -> InterfaceInfo:
        number = self.config.nodes.index(node) + 1
        return InterfaceInfo(bytes((2, 0, 0, 0, 0, number)), f"192.168.100.{number}")

    def _read_interfaces(self, **changes: Any) -> InterfacesRead:
        interface = self._interface(self.name)
        ping = next(iter(self.config.pings), "")
        *others, last = (GroupEnvironment(group.name, DEVICE, interface.ip, ping) for group in self.config.groups)
        return InterfacesRead((interface,), (*others, replace(last, **changes)))

    def _run_operation(self, run: RunOperation) -> OperationOutcome:
        name = run.resource.name
        if (run.operation, name) in self.outcomes:
            return self.outcomes[run.operation, name]
        if run.operation == "status":
            return OperationOutcome.RUNNING if name in self.running else OperationOutcome.STOPPED
        if run.operation == "start":
            self.running.add(name)
        else:
            self.running.discard(name)
        return OperationOutcome.OK


def with_group(config: ClusterConfig, **changes: Any) -> ClusterConfig:
    """Return the configuration with these changes to its last group."""
    *others, last = config.groups
    return replace(config, groups=(*others, replace(last, **changes)))


def with_new_service(config: ClusterConfig) -> ClusterConfig:
    """Return the configuration with one more service in its last group."""
    return with_group(config, resources=(*config.groups[-1].resources, Resource("proxy", "script", "proxy")))


@cached_state
def elected_owner(config: ClusterConfig, *events: Event) -> ScriptedCluster:
    """Return node1 as the owner of every group. It must be their preferred node. `events` arrive at its startup."""
    cluster = ScriptedCluster(config).start(*events)
    cluster.run(500)
    for group in config.groups:
        cluster.win(group.name)
        cluster.report(group=group.name, epoch=1)
        cluster.run(100)
    assert all(group.phase is GroupPhase.RUNNING for group in cluster.engine.state.groups.values())
    return cluster


@cached_state
def voter(config: ClusterConfig, *events: Event) -> ScriptedCluster:
    """Return node2, which like all others votes for node1 as the owner of every group."""
    cluster = ScriptedCluster(config, "node2").start(*events)
    for group in config.groups:
        cluster.report(group=group.name, vote="node1", epoch=1)
        cluster.report_running("node1", group=group.name)
    cluster.run(600)
    assert cluster.vote == "node1"
    return cluster
