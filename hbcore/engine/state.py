"""State of one node's engine: configuration, peers, connectivity, groups and operator overrides.

`EngineState` holds the state and answers factual queries about it, and `EngineState.reports` those about the peers'
groups. Decisions are made in `hbcore.engine.policy`.
`ConfigSync`, `LocalMembership` and `PulseStatus` are the parts of the state that describe the local node.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import msgspec
from msgspec import Struct, structs

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.engine.membership.peer import PeerGroupHistory, PeerView
from hbcore.engine.membership.reports import REACHABLE_STATES, PeerReports
from hbcore.engine.operator import pins
from hbcore.engine.operator.overrides import OverrideSet
from hbcore.engine.policy.constraints import ConstraintIndex, PlacementCache
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.config import MS, SECOND, ClusterConfig, ConfigVersion
from hbcore.model.effects import LogEvent, StoredConfirmation, StoredState
from hbcore.model.events import CommandReceived, SteadyStateBegan, SteadyStateEnded
from hbcore.model.heartbeat import (
    AlarmFlag,
    Connectivity,
    GroupRunState,
    InterfaceInfo,
    NodeMode,
    OwnershipState,
    Proposal,
)
from hbcore.model.omission import applies_to
from hbcore.model.override import (
    FencingOverride,
    ForcedQuorumOverride,
    MaintenanceOverride,
    NodeMaintenanceOverride,
    OmissionOverride,
    Override,
    OverrideKind,
    PinOverride,
    StandbyOverride,
    StopOverride,
)
from hbcore.model.timing import (
    NO_TIMERS,
    LeaseTiming,
    TakeoverTimers,
)

NODE_LIST_MISMATCH_TTL_NS = 5 * SECOND  # how long a mismatch counts after it was last seen
STEADY_STATE_TTL_NS = 1500 * MS  # how long SteadyStateBegan is valid; pulse repeats it every second
MAX_STORED_MACS = 16  # how many of this node's MAC addresses are remembered across restarts

ACTIVE_STATES = (GroupRunState.STARTING, GroupRunState.STARTED, GroupRunState.STOPPING, GroupRunState.BLOCKED)
STOPPED_STATES = (GroupRunState.STOPPED, GroupRunState.FAILED)
ABSENT_PEER_BLOCKERS = {PeerState.LEFT: Blocker.PEER_LEFT, PeerState.LOST: Blocker.PEER_LOST}


class ConfigSync(Struct):
    """Whether this node's configuration matches that of its peers.

    Attributes:
        digest: Digest of the configuration in use.
        pending_digest: Digest of a new configuration that this node is ready to switch to; 0 if there is none.
        mismatch: A peer has this node's version number, but matches neither digest.
        node_list_mismatch_ns: When a host with the cluster's key but a different node list was last heard; 0 if never.
        proposal: This node's edited files, for its heartbeats.
        damaged_version: The number of a committed version that was unreadable at startup; 0 if there was none.
        newest: The newest version that this node has had to wait for. It is stored. Its digest is 0 if unknown.
        compatible_version: The number of a committed version that awaits a hot restart, if groups may start meanwhile.
    """

    digest: int
    pending_digest: int = 0
    mismatch: bool = False
    node_list_mismatch_ns: int = 0
    proposal: Proposal = Proposal()
    damaged_version: int = 0
    newest: ConfigVersion = ConfigVersion()
    compatible_version: int = 0

    def has_node_list_mismatch(self, now_ns: int) -> bool:
        return self.node_list_mismatch_ns > 0 and now_ns - self.node_list_mismatch_ns <= NODE_LIST_MISMATCH_TTL_NS


class LocalMembership(Struct):
    """This node's own participation in the cluster.

    Attributes:
        leaving: hbcored has been asked to shut down.
        left: Every group has been stopped and released.
        incarnation: Identifies this run of hbcored. It changes on a start, but not on a reload.
        quorum_seen_ns: When a real majority last included this node, or else when this daemon started.
        refused: A host with the same node name joined first, so this one takes no part (see `DuplicateNodeName`).
        duplicate_seen_ns: When another host with this node's name was last seen; 0 if never.
        abstain_until_ns: This node casts no vote until then, because a vote from before its restart may still count.
        observing_since_ns: Since when this node has had quorum without a stall (`hbcore.engine.membership.grace`).
        known_timers: See `StoredState.known_timers`, as of this daemon's start.
        may_start_alone: An operator has fenced the peer, confirmed it off or promoted a replica without it.
    """

    leaving: bool = False
    left: bool = False
    incarnation: int = 0
    quorum_seen_ns: int = 0
    refused: bool = False
    duplicate_seen_ns: int = 0
    abstain_until_ns: int = 0
    observing_since_ns: int = 0
    known_timers: TakeoverTimers = NO_TIMERS
    may_start_alone: bool = False

    def has_duplicate_name(self, now_ns: int, deadtime_ns: int) -> bool:
        return self.refused or (bool(self.duplicate_seen_ns) and now_ns - self.duplicate_seen_ns <= deadtime_ns)


class PulseStatus(Struct):
    """What the pulse process has reported about itself.

    Attributes:
        guard_error: Why the kernel guard is not active; "" if it is, "unknown" before the first report.
        watchdog_error: Why the watchdog is not running; "" if it is, "none" if none is configured.
        drained_ns: Pulse is known to have processed all packets up to this time; 0 before the first report.
        steady_state: Set while pulse does not forward routine heartbeats and ping replies because nothing changes.
        initial_ping_sent_ns: By ping target, the send time of the last request that had been answered when this daemon
            started.
    """

    guard_error: str = "unknown"
    watchdog_error: str = "none"
    drained_ns: int = 0
    steady_state: SteadyStateBegan | None = None
    initial_ping_sent_ns: dict[str, int] = msgspec.field(default_factory=dict)

    def mark_drained(self, at_ns: int) -> None:
        self.drained_ns = max(self.drained_ns, at_ns)

    def is_stalled(self, now_ns: int, lease_ns: int) -> bool:
        """True if pulse has not reported for longer than a lease.

        A peer's silence then proves nothing, and the lease of a newly started group would not be renewed.
        """
        return self.drained_ns > 0 and now_ns - self.drained_ns > lease_ns

    @property
    def watchdog_usable(self) -> bool:
        """True if the watchdog is running, or is configured and has not been opened yet."""
        return self.watchdog_error in ("", "not yet")

    @property
    def steady_until_ns(self) -> int:
        """When pulse's latest assurance that heartbeats are arriving on time expires.

        Pulse sends this assurance instead of forwarding routine heartbeats. The value is 0 while it forwards them all.
        """
        return 0 if self.steady_state is None else self.steady_state.at_ns + STEADY_STATE_TTL_NS


@dataclass(slots=True)
class EngineState:
    """Everything on which one node bases its decisions.

    Attributes:
        node_name: This node's name.
        config: The cluster configuration in use.
        lease: Lease timing derived from the configuration.
        peers: Every other node, by name.
        groups: Every resource group, by name.
        overrides: Replicated overrides, such as standby or a pinned group.
        config_sync: Whether the peers use the same configuration.
        constraint_index: Lookup tables for the constraints between groups.
        pulse: Status of the pulse process.
        membership: This node's participation in the cluster.
        connectivity: Connectivity checks, by ping target (a ping node or gateway).
        interfaces: This node's service interfaces.
        former_macs: This node's MAC addresses, as stored by earlier runs of hbcored.
        wall_offset_ns: Added to engine time to get Unix time.
        pending_announcements: Names of the groups whose addresses must be announced again.
        log: Node-level log events to emit at the end of the step.
        version: The product version reported in heartbeats.
        persist_seq: Sequence number of the last state write requested.
        durable_seq: Sequence number of the last state write that succeeded.
        failed_seq: Sequence number of the last state write that failed.
        alarm_flags: The summary of this node's alarms to report in heartbeats.
        unverified_replicas: The DRBD resources with `Replica.unverified`, even if no group has them at present.
        damped_on_peers: The groups whose owner, a peer, has suspended their failback. Heartbeats do not tell that, so
            it is set only in the copy of the state from which a preview is made.
        unbound_groups: The groups that may leave their homes. This too is set only for a preview.
        confirmed_homes: By group ID, the version of the home that the peers or an operator have confirmed.
        has_compared_homes: This node has compared homes with a majority since it was installed. It is stored.
        deferred_commands: By node, the command that goes on once that node has been fenced.
        placement_cache: Set only during one pass over the groups, in which related groups share one placement.
    """

    node_name: str
    config: ClusterConfig
    lease: LeaseTiming
    peers: dict[str, PeerView]
    groups: dict[str, Group]
    overrides: OverrideSet
    config_sync: ConfigSync
    constraint_index: ConstraintIndex
    pulse: PulseStatus
    membership: LocalMembership = field(default_factory=LocalMembership)
    connectivity: dict[str, ConnectivityCheck] = field(default_factory=dict)
    interfaces: tuple[InterfaceInfo, ...] = ()
    former_macs: tuple[bytes, ...] = ()
    wall_offset_ns: int = 0
    pending_announcements: set[str] = field(default_factory=set)
    log: list[LogEvent] = field(default_factory=list)
    version: str = ""
    persist_seq: int = 0
    durable_seq: int = 0
    failed_seq: int = 0
    alarm_flags: int = 0
    unverified_replicas: tuple[str, ...] = ()
    damped_on_peers: tuple[str, ...] = ()
    unbound_groups: tuple[str, ...] = ()
    confirmed_homes: dict[str, int] = field(default_factory=dict)
    has_compared_homes: bool = False
    deferred_commands: dict[str, CommandReceived] = field(default_factory=dict)
    placement_cache: PlacementCache | None = None

    @property
    def peer(self) -> PeerView:
        """The other node of a two-node cluster. Raises ValueError for any other cluster size."""
        (peer,) = self.peers.values()
        return peer

    @property
    def reports(self) -> PeerReports:
        return PeerReports(self.node_name, self.peers)

    @property
    def pulse_started_ns(self) -> int:
        """When pulse started listening. Each `PeerView` has the same copy, from which it measures the first silence."""
        return next(iter(self.peers.values())).pulse_started_ns

    @property
    def peer_macs(self) -> tuple[bytes, ...]:
        return tuple(mac for peer in self.peers.values() for mac in peer.macs)

    @property
    def peer_base_ips(self) -> tuple[str, ...]:
        return tuple(ip for peer in self.peers.values() for ip in peer.base_ips)

    @property
    def uses_majority(self) -> bool:
        """True if ownership is decided by vote. This does not say whether the cluster has quorum now."""
        return self.config.uses_majority

    @property
    def is_witness(self) -> bool:
        return self.node_name in self.config.witnesses

    @property
    def server_peers(self) -> list[PeerView]:
        """The peers that are not witnesses."""
        return [peer for name, peer in self.peers.items() if name not in self.config.witnesses]

    def ignores(self, group: Group) -> bool:
        """True if this node only votes on the group, because it is excluded and has nothing of it left to stop.

        Admission ensures the latter, except on a node that was changed with `--local` or has skipped versions.
        """
        is_excluded = group.definition.excludes(self.node_name)
        return is_excluded and not any(entry.may_run for entry in group.lifecycle.resources)

    @property
    def majority(self) -> int:
        """The number of votes needed for quorum: more than half of all nodes, or 1 while quorum is forced."""
        return 1 if self.quorum_forced else len(self.config.nodes) // 2 + 1

    @property
    def quorum_forced(self) -> bool:
        """True while an operator has forced quorum on this node (`hbcore.engine.policy.forced_quorum`)."""
        forced = self.overrides.get(ForcedQuorumOverride, self.node_name)
        return forced is not None and forced.incarnation == self.membership.incarnation and self.uses_majority

    def for_display(self) -> EngineState:
        """Return a view for the status and the alarms, which must not modify it (see `PeerView.for_display`)."""
        return replace(self, peers={name: peer.for_display() for name, peer in self.peers.items()})

    def is_forced_peer(self, peer: PeerView) -> bool:
        """True if quorum was forced on the peer, and it is not known to have left or rebooted since."""
        forced = self.overrides.get(ForcedQuorumOverride, peer.name)
        return forced is not None and forced.incarnation >= peer.incarnation and not peer.left

    def absent_nodes(self, now_ns: int) -> list[str]:
        """Return the names of the peers that are not heard."""
        return [name for name, peer in self.peers.items() if peer.state(now_ns) not in REACHABLE_STATES]

    def encode_vote(self, node: str) -> int:
        """Encode a vote as in heartbeats: the node's 1-based position in the sorted node list, or 0 for ""."""
        return sorted(self.config.nodes).index(node) + 1 if node else 0

    def rank_nodes(self, group: Group) -> list[str]:
        """Return the nodes that may run the group in order of preference, a pinned node first.

        Every node computes the same list.
        """
        pinned = self.pinned_node(group.name)
        return sorted(group.definition.prefer, key=lambda node: node != pinned)

    def live_peers(self, now_ns: int) -> set[str]:
        """Return the names of the peers that are heard, whether or not they hear this node."""
        return {name for name, peer in self.peers.items() if peer.state(now_ns) in REACHABLE_STATES}

    def peer_history(self, group: Group) -> PeerGroupHistory:
        """Return the history of the peer's reports on the group. Two-node mode only."""
        return self.peer.group_history(group.wire_id)

    @property
    def disk_unusable(self) -> bool:
        """True if the last state write failed or a write hangs. This node then cannot announce a durable vote."""
        return self.failed_seq > self.durable_seq or bool(self.alarm_flags & AlarmFlag.DISK_HANGS)

    @property
    def next_persist_seq(self) -> int:
        """Sequence number of the state write that will contain the changes being made now."""
        return self.persist_seq + 1

    # -- Steady state --------------------------------------------------------------------------------------------------

    def extend_steady_state(self, now_ns: int) -> None:
        """Treat peers and ping targets as just heard while pulse is not forwarding their routine traffic.

        This is safe because pulse leaves that mode (the "steady state") as soon as one of them is late.
        """
        steady_state = self.pulse.steady_state
        if steady_state is None:
            return
        at_ns = min(now_ns, self.pulse.steady_until_ns)
        self.pulse.mark_drained(at_ns)
        for node, link in steady_state.links:
            self.peers[self.config.name_of(node)].assume_heartbeat(link, at_ns)
        for ping in steady_state.pings:
            if check := self.connectivity.get(ping):
                check.assume_reply(at_ns)

    def end_steady_state(self, event: SteadyStateEnded) -> None:
        """Record that pulse forwards all heartbeats again, and replace the assumed timestamps with those in `event`."""
        self.pulse.steady_state = None
        for node, heard_ns, echo_ns in event.last_heartbeats:
            self.peers[self.config.name_of(node)].correct_last_heard(heard_ns, echo_ns)
        for ping, sent_ns in event.last_pings:
            if check := self.connectivity.get(ping):
                check.last_success_ns = sent_ns

    def steady_sources(self, now_ns: int) -> tuple[frozenset[str], frozenset[str]]:
        """Return the names of the peers, and of the ping targets, whose routine traffic pulse is not forwarding.

        Pulse notifies the daemon if one of them falls silent. Both sets are empty while pulse forwards everything.
        """
        steady_state = self.pulse.steady_state
        if steady_state is None or now_ns >= self.pulse.steady_until_ns:
            return frozenset(), frozenset()
        return frozenset(self.config.name_of(node) for node, _ in steady_state.links), frozenset(steady_state.pings)

    # -- Local node, overrides and connectivity ------------------------------------------------------------------------

    def unix_s(self, now_ns: int) -> int:
        """Convert an engine time to Unix time in whole seconds."""
        return (now_ns + self.wall_offset_ns) // SECOND

    @property
    def addresses(self) -> list[str]:
        """The virtual IP addresses of all groups."""
        return [ip for group in self.groups.values() for ip in group.address_probe.ips]

    @property
    def own_macs(self) -> tuple[bytes, ...]:
        return tuple(interface.mac for interface in self.interfaces)

    @property
    def cluster_macs(self) -> tuple[bytes, ...]:
        """The MAC addresses whose probe replies count as coming from another cluster node.

        The result is empty until the addresses of all other servers are known. It includes former addresses of this
        node: if one of them replies, it belongs to the machine from which this one was cloned
        (docs/design/heartbeats.md#duplicate-names).
        """
        current = self.own_macs
        former = tuple(mac for mac in self.former_macs if mac not in current)
        known = all(peer.macs for peer in self.server_peers)
        return (*self.peer_macs, *former) if known and self.peer_macs else ()

    def mode(self) -> NodeMode:
        """Return the mode that this node reports in its heartbeats."""
        if self.membership.refused:
            return NodeMode.REFUSED
        if self.membership.left:
            return NodeMode.BYE
        if self.membership.leaving:
            return NodeMode.LEAVING
        lifecycles = (group.lifecycle for group in self.groups.values())
        if self.groups and all(item.phase is GroupPhase.PROBING and not item.since_ns for item in lifecycles):
            return NodeMode.JOINING  # after this, an unknown state is reported per group
        return NodeMode.STANDBY if self.is_standby(self.node_name) else NodeMode.ONLINE

    @property
    def has_started_alone(self) -> bool:
        """True if this node of a pair has not heard its peer since it started, and no operator has intervened.

        It may have been replaced, or have missed a change of the configuration, while it was down.
        """
        return not self.uses_majority and not self.peer.heard_ns and not self.membership.may_start_alone

    def put_override(self, override: Override, now_ns: int) -> None:
        """Set or remove an override on this node's own initiative; see `OverrideSet.put`."""
        self.overrides.put(structs.replace(override, by_node=self.node_name), self.unix_s(now_ns))

    def withdraw_override(self, kind: OverrideKind, subject: str, now_ns: int) -> None:
        """Remove an obsolete override on this node's own initiative; see `OverrideSet.withdraw`."""
        self.overrides.withdraw(kind, subject, now_s=self.unix_s(now_ns), by_node=self.node_name)

    def has_same_overrides(self, now_ns: int) -> bool:
        """True if every peer in two-way contact reports the overrides that this node has. No other may ever do so."""
        peers = (peer for peer in self.peers.values() if peer.state(now_ns) is PeerState.TWO_WAY)
        return all(peer.report.overrides_digest == self.overrides.digest() for peer in peers)

    def is_standby(self, node: str) -> bool:
        return self.overrides.get(StandbyOverride, node) is not None

    def is_in_maintenance(self, node: str) -> bool:
        return self.overrides.get(NodeMaintenanceOverride, node) is not None

    def maintenance_of(self, group: str) -> MaintenanceOverride | None:
        """Return the group's maintenance override, or None. It is set before the group freezes on any node."""
        override = self.overrides.get(MaintenanceOverride, group)
        if override is not None and override.owner not in self.config.nodes:
            return structs.replace(override, owner="")  # a node that has been removed counts as no owner
        return override

    def is_enabled(self, group: str) -> bool:
        """True if the group is to run now."""
        return self.is_wanted(group) and not self.is_omitted(group)

    def is_omitted(self, group: str) -> bool:
        """True if the loaded version is an intermediate one that leaves the group out.

        See docs/design/configuration.md#two-versions.
        """
        omission = self.overrides.get(OmissionOverride, group)
        return omission is not None and applies_to(omission, self.config.version)

    def is_wanted(self, group: str) -> bool:
        """True unless an operator has stopped the group, or it has been removed from the configuration."""
        if group in self.groups and self.groups[group].is_removed:
            return False
        return self.overrides.get(StopOverride, group) is None

    def pinned_node(self, group: str) -> str:
        """Return the node to which the group is pinned; "" if there is none."""
        pin = self.overrides.get(PinOverride, group)
        return pin.node if pin is not None else ""

    def is_move_pending(self, group: Group) -> bool:
        """True if the group is pinned to a node on which it has not started since the operator moved it.

        Afterward the pin is only a preference, and the group returns to that node according to its failback policy.
        """
        return pins.is_move_pending(self.overrides, group.name)

    def is_failback_damped(self, group: Group, holder: str) -> bool:
        """True if `holder` is known to have suspended the group's automatic failback."""
        if holder == self.node_name:
            return group.failback.manual
        return bool(holder) and group.name in self.damped_on_peers

    def failback_node(self, group: Group) -> str:
        """Return the node to which the group fails back: the one that it is pinned to, or else its preferred node."""
        return self.rank_nodes(group)[0]

    def preferred_node(self, group: Group) -> str:
        return group.definition.prefer[0]

    def is_preferred(self, group: Group) -> bool:
        return self.preferred_node(group) == self.node_name

    def add_connectivity_check(self, name: str, now_ns: int) -> None:
        """Start tracking the replies of the ping target `name`.

        The check begins with the last reply that pulse has seen, but counts as stable only after a deadtime from now.
        """
        sent_ns = self.pulse.initial_ping_sent_ns.get(name, 0)
        self.connectivity[name] = ConnectivityCheck(name, self.lease, now_ns, sent_ns, steady_since_ns=now_ns)

    def group_connectivity(self, group: Group, now_ns: int) -> Connectivity:
        check = self.connectivity.get(group.environment.ping_target)
        return Connectivity.NONE if check is None else check.connectivity(now_ns)

    def note_version(self, version: ConfigVersion) -> None:
        """Record that some node has committed `version`."""
        if version.number > max(self.config.version.number, self.config_sync.newest.number):
            self.config_sync.newest = version

    @property
    def is_outdated(self) -> bool:
        """True if this node knows of a newer version, and so acquires no group.

        See docs/design/configuration.md#outdated-nodes.
        """
        return self.config_sync.newest.number > max(self.config.version.number, self.config_sync.compatible_version)

    # -- Fencing and placement -----------------------------------------------------------------------------------------

    def needs_off_proof(self, group: Group) -> bool:
        """True if a lost node that has a fence device must be fenced before the group is taken over from it."""
        return group.exclusive or self.config.fences_all_groups

    def get_fencing_config(self, group: Group) -> ClusterConfig:
        """Return the configuration by which to judge the group's fencing, given what this host knows of its disks."""
        return self.config.without_lockouts() if group.environment.has_unlisted_disk else self.config

    def is_lockout_proof(self, node: str, group: Group) -> bool:
        """True if the group may start elsewhere once storage fencing has locked `node` out."""
        return self.get_fencing_config(group).is_lockout_proof(node, group.definition)

    def can_fence(self, node: str, group: Group) -> bool:
        """True if fencing `node` can prove that the group does no more harm there."""
        return self.get_fencing_config(group).can_fence(node, group.definition)

    def is_being_fenced(self, node: str) -> bool:
        return self.overrides.get(FencingOverride, node) is not None

    def running_node(self, name: str, now_ns: int) -> str:
        """Return the node, this one or a reachable peer, that has started the named group; "" if there is none.

        A node can hold a group without having started it: `target_placement.locate_group` returns the holder.
        """
        if override := self.maintenance_of(name):  # groups that depend on it must not react to the maintenance
            return override.owner
        group = self.groups[name]
        if group.phase is GroupPhase.RUNNING or (group.phase is GroupPhase.RECOVERING and group.lifecycle.has_started):
            return self.node_name
        for node, peer_report in self.reports.of(group).items():
            started = peer_report.ownership is OwnershipState.HOLDS and peer_report.state is GroupRunState.STARTED
            if started and self.peers[node].state(now_ns) in REACHABLE_STATES:
                return node
        return ""

    # -- Persistence ---------------------------------------------------------------------------------------------------

    @property
    def known_timers(self) -> TakeoverTimers:
        """This node's deadtime and grace period as the peer knows them. A majority learns them before it votes."""
        if self.uses_majority or self.peer.report_as_of_ns or self.membership.known_timers == NO_TIMERS:
            return self.lease.takeover_timers
        return self.membership.known_timers

    def to_stored(self) -> StoredState:
        """Return the part of the state that is persisted across restarts."""
        macs = tuple(dict.fromkeys((*self.own_macs, *self.former_macs)))[:MAX_STORED_MACS]
        groups = tuple(group.to_stored() for group in self.groups.values())
        peer_off = None
        if not self.uses_majority and (confirmation := self.peer.confirmation):  # a majority has an override instead
            peer_off = StoredConfirmation(
                self.peer.name,
                self.membership.incarnation,
                confirmation.serial,
                confirmation.by_device,
                self.membership.may_start_alone,
                confirmation.is_lockout,
            )
        return StoredState(
            groups,
            self.overrides.all(),
            self.peer_macs,
            self.peer_base_ips,
            macs,
            peer_off,
            self.known_timers,
            self.unverified_replicas,
            self.config_sync.newest,
            self.has_compared_homes,
            self.overrides.is_lost,
        )
