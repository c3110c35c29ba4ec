"""State of one node's engine: configuration, peers, connectivity, groups and operator overrides.

`EngineState` holds the state and answers queries about it, such as whether a node may run a group and what the inputs
of the decision table are. Decisions are made in `hbcore.engine.policy`. `ConfigSync`, `LocalMembership` and
`PulseStatus` are the parts of the state that describe the local node.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import dataclass, field
from itertools import chain, takewhile

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.blockers import STANDBY_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import grace
from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.engine.membership.peer import PeerGroupHistory, PeerView
from hbcore.engine.operator import pins
from hbcore.engine.operator.overrides import (
    FROZEN_OVERRIDE,
    NODE_MAINTENANCE_OVERRIDE,
    MaintenanceOverride,
    OverrideSet,
    decode_maintenance,
)
from hbcore.engine.policy import constraints, health, replication
from hbcore.engine.policy.constraints import ConstraintIndex
from hbcore.engine.policy.two_node_table import DecisionInputs, PeerState, VipStatus
from hbcore.model.config import MS, SECOND, ClusterConfig, GroupDef
from hbcore.model.effects import LogEvent, StoredConfirmation, StoredState
from hbcore.model.events import SteadyStateBegan, SteadyStateEnded
from hbcore.model.heartbeat import (
    NOT_APPLIED,
    AlarmFlag,
    Connectivity,
    GroupReport,
    GroupRunState,
    InterfaceInfo,
    NodeMode,
    OwnershipState,
    Proposal,
)
from hbcore.model.timing import NO_TIMERS, WATCHDOG_RESET_NS, LeaseTiming, TakeoverTimers

NODE_LIST_MISMATCH_TTL_NS = 5 * SECOND  # how long a mismatch counts after it was last seen
STEADY_STATE_TTL_NS = 1500 * MS  # how long SteadyStateBegan is valid; pulse repeats it every second
NEIGHBOUR_FRESH_NS = 400 * MS  # four probe rounds
MAX_STORED_MACS = 16  # how many of this node's MAC addresses are remembered across restarts
FENCING_OVERRIDE = "fencing"  # its subject is the node being fenced, and its value the fencer

REACHABLE_STATES = (PeerState.TWO_WAY, PeerState.ONE_WAY)
ACTIVE_STATES = (GroupRunState.STARTING, GroupRunState.STARTED, GroupRunState.STOPPING, GroupRunState.BLOCKED)
FORCED_QUORUM_OVERRIDE = "forced"  # its subject is a node, and its value the incarnation on which quorum is forced
ABSENT_PEER_BLOCKERS = {PeerState.LEFT: Blocker.PEER_LEFT, PeerState.LOST: Blocker.PEER_LOST}


class ConfigSync(Struct):
    """Whether this node's configuration matches that of its peers.

    Attributes:
        digest: Digest of the configuration in use.
        pending_digest: Digest of a new configuration that this node is ready to switch to; 0 if there is none.
        mismatch: A peer has this node's version number, but matches neither digest.
        node_list_mismatch_ns: When a host with the cluster's key but a different node list was last heard; 0 if never.
        proposal: This node's edited files, for its heartbeats.
    """

    digest: int
    pending_digest: int = 0
    mismatch: bool = False
    node_list_mismatch_ns: int = 0
    proposal: Proposal = Proposal()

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
        exclusive_keys: The `list_resource_keys` of the exclusive groups.
        former_exclusive_keys: Those of older versions, until every node has applied this one.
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
    exclusive_keys: tuple[int, ...] = ()
    former_exclusive_keys: tuple[int, ...] = ()

    @property
    def peer(self) -> PeerView:
        """The other node of a two-node cluster. Raises ValueError for any other cluster size."""
        (peer,) = self.peers.values()
        return peer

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
    def majority(self) -> int:
        """The number of votes needed for quorum: more than half of all nodes, or 1 while quorum is forced."""
        return 1 if self.quorum_forced else len(self.config.nodes) // 2 + 1

    @property
    def quorum_forced(self) -> bool:
        """True while an operator has forced quorum on this node (`hbcore.engine.policy.forced_quorum`)."""
        incarnation = self.overrides.value(FORCED_QUORUM_OVERRIDE, self.node_name)
        return bool(incarnation) and incarnation == str(self.membership.incarnation) and self.uses_majority

    def is_forced_peer(self, peer: PeerView) -> bool:
        """True if quorum was forced on the peer, and it is not known to have left or rebooted since."""
        incarnation = self.overrides.value(FORCED_QUORUM_OVERRIDE, peer.name)
        return incarnation.isdecimal() and int(incarnation) >= peer.incarnation and not peer.left

    def find_forced_node(self, now_ns: int) -> str:
        """Return the node, this one or a live peer, on which quorum is forced; "" if there is none."""
        if self.quorum_forced:
            return self.node_name
        return min((name for name in self.live_peers(now_ns) if self.is_forced_peer(self.peers[name])), default="")

    def absent_nodes(self, now_ns: int) -> list[str]:
        """Return the names of the peers that are not heard."""
        return [name for name, peer in self.peers.items() if peer.state(now_ns) not in REACHABLE_STATES]

    def unfenced_nodes(self, now_ns: int) -> list[str]:
        """Under forced quorum, return the silent peers that are not confirmed off; otherwise an empty list.

        They keep exclusive groups from starting. They may have a majority of their own, so neither a watchdog nor a
        clean shutdown proves that they run nothing.
        """
        absent = self.absent_nodes(now_ns) if self.quorum_forced else []
        return [name for name in absent if not self.is_confirmed_off(self.peers[name])]

    def encode_vote(self, node: str) -> int:
        """Encode a vote as in heartbeats: the node's 1-based position in the sorted node list, or 0 for ""."""
        return sorted(self.config.nodes).index(node) + 1 if node else 0

    def rank_nodes(self, group: Group) -> list[str]:
        """Return the nodes that may run the group in order of preference, a pinned node first.

        Every node computes the same list.
        """
        pinned = self.pinned_node(group.name)
        return sorted(group.definition.prefer, key=lambda node: node != pinned)

    @property
    def ranked_definitions(self) -> list[GroupDef]:
        """The definitions of all groups, with `prefer` ordered by `rank_nodes`."""
        return [replace(group.definition, prefer=tuple(self.rank_nodes(group))) for group in self.groups.values()]

    def is_ranked_higher(self, group: Group, node: str) -> bool:
        """True if `node` ranks above this node for the group."""
        ranking = self.rank_nodes(group)
        return node in ranking and (
            self.node_name not in ranking or ranking.index(node) < ranking.index(self.node_name)
        )

    def is_outranked_by(self, peer: PeerView, group: Group, *, wins_tie: bool) -> bool:
        """True if the peer has the better claim to a group that both nodes hold.

        A stray copy loses against any other, and an incomplete stray copy against a complete one. Otherwise the higher
        epoch decides, and then `wins_tie`.
        """
        report = peer.group_report(group.wire_id)
        if report is None:
            return False
        lifecycle = group.lifecycle
        if report.stray != lifecycle.is_stray:
            return not report.stray
        is_complete_there = report.state is GroupRunState.STARTED
        if report.stray and is_complete_there != (lifecycle.run_state is GroupRunState.STARTED):
            return is_complete_there
        if report.epoch != group.ownership.epoch:
            return report.epoch > group.ownership.epoch
        if definition_differs(peer, group):  # the nodes may disagree on which of them is preferred
            return peer.name < self.node_name
        return wins_tie

    def live_peers(self, now_ns: int) -> set[str]:
        """Return the names of the peers that are heard, whether or not they hear this node."""
        return {name for name, peer in self.peers.items() if peer.state(now_ns) in REACHABLE_STATES}

    def is_confirmed_off(self, peer: PeerView, incarnation: int = 0) -> bool:
        """True if a fence device or an operator has confirmed that the peer is off, and that still applies.

        The confirmation must cover both `incarnation` and the latest incarnation (run of hbcored) that was heard.
        """
        confirmed_incarnation = self.overrides.value("off", peer.name)
        return confirmed_incarnation.isdecimal() and int(confirmed_incarnation) >= max(incarnation, peer.incarnation, 1)

    def is_known_off(self, peer: PeerView) -> bool:
        """True if the peer is confirmed off, either on this node or by an override that a majority replicates."""
        return peer.fenced or self.is_confirmed_off(peer)

    def is_down(self, peer: PeerView, group: Group, now_ns: int, incarnation: int = 0) -> bool:
        """True if a silent node cannot be running the exclusive group: it is fenced, or its watchdog has reset it.

        The watchdog does not count for a node with a fence device, because a paused machine's watchdog is paused too.
        """
        if peer.state(now_ns) not in (PeerState.LOST, PeerState.NEVER_SEEN):
            return False
        if self.is_confirmed_off(peer, incarnation):
            return True
        peer_report = peer.group_report(group.wire_id)
        return (
            peer_report is not None
            and peer_report.armed
            and peer.name not in self.config.fenceable_nodes
            and now_ns - peer.lost_at_ns() >= peer.grace_ns + WATCHDOG_RESET_NS
            and grace.has_expired(self, peer, group, now_ns)
        )

    def silent_holders(self, group: Group, now_ns: int) -> list[PeerView]:
        """Return the lost nodes that may be running an exclusive group that has no live owner. Majority mode only.

        These are the nodes that last reported it as active. If there is none, as after a boot, they are the node that
        has this node's vote and any non-witness node that is not known to have checked for the group's resources.
        """
        if not (group.exclusive or group.frozen) or group.holds_lease:
            return []
        reports = self.peer_reports(group).items()
        holders = [self.peers[name] for name, report in reports if report.state in ACTIVE_STATES]
        if holders:
            return holders if all(peer.state(now_ns) is PeerState.LOST for peer in holders) else []
        lost = [peer for peer in self.peers.values() if peer.state(now_ns) is PeerState.LOST]
        suspects = {group.election.vote, *self.unprobed_nodes(group, now_ns)} if lost else set()
        return [peer for peer in lost if peer.name in suspects]

    def active_nodes(self, group: Group, now_ns: int) -> list[str]:
        """Return the other nodes whose last report shows resources of the group as active, and that are not down."""
        return [
            name
            for name, peer_report in self.peer_reports(group).items()
            if peer_report.state in ACTIVE_STATES and not self.is_down(self.peers[name], group, now_ns)
        ]

    def unprobed_nodes(self, group: Group, now_ns: int) -> list[str]:
        """Return the peers that could be running the group's resources because they have not checked for them.

        Nodes that are known to be down are omitted. Under forced quorum, `unfenced_nodes` are always included.
        """
        unfenced = self.unfenced_nodes(now_ns)
        return [
            name
            for name, peer in self.peers.items()
            if name in unfenced or (self._is_unprobed(peer, group, now_ns) and not self.is_down(peer, group, now_ns))
        ]

    def _is_unprobed(self, peer: PeerView, group: Group, now_ns: int) -> bool:
        """True if the peer's probe is pending, has failed or hangs, or the peer has not probed these resources."""
        report = peer.group_report(group.wire_id)
        if report is not None and report.state is GroupRunState.UNKNOWN:
            return True
        if self.is_forced_peer(peer) and not self.quorum_forced:  # it may start the group at any time, without votes
            return True
        if peer.name in self.config.witnesses or peer.left:
            return False
        if report is not None and report.digest == group.digest:
            return False
        if report is not None and report.digest == NOT_APPLIED:
            return True
        return peer.state(now_ns) in REACHABLE_STATES or not group.is_located

    def can_report_located(self, group: Group, now_ns: int) -> bool:
        """True if this node knows that no other node runs the exclusive group's resources.

        The node that it votes for is not considered. Heartbeats carry the result as `GroupReport.located`.
        """
        if not group.is_located or not group.is_cleared:
            return False
        return set(self.nodes_not_stopped(group, now_ns)) <= {group.election.vote}

    def nodes_not_stopped(self, group: Group, now_ns: int) -> list[str]:
        """Return the other nodes on which an exclusive group is not known to be stopped; none for other groups."""
        return [*self.active_nodes(group, now_ns), *self.unprobed_nodes(group, now_ns)] if group.exclusive else []

    def current_incarnation(self, peer: PeerView, now_ns: int) -> int:
        """Return the peer's incarnation (its run of hbcored) to record when the peer is confirmed to be off.

        If this node started after the peer was lost, it knows the peer's incarnations only from votes. The current Unix
        time is then used, because incarnations are numbered by their start time.
        """
        voted_incarnations = [
            group.election.incarnation for group in self.groups.values() if group.election.vote == peer.name
        ]
        return max(peer.incarnation or self.unix_s(now_ns), *voted_incarnations, 1)

    def is_lost_to_majority(self, peer: PeerView, now_ns: int) -> bool:
        """True if a majority of the nodes, including this one, has had no contact with a lost peer for a deadtime."""
        return peer.state(now_ns) is PeerState.LOST and peer.unreachable_since_ns > 0

    def next_epoch(self, group: Group) -> int:
        """Return an epoch higher than this node's and than any that a peer has reported."""
        peer_epochs = [peer_report.epoch for peer_report in self.peer_reports(group).values()]
        return (
            max(peer_epochs, default=0) + 1
            if max(peer_epochs, default=0) >= group.ownership.epoch
            else group.ownership.epoch + 1
        )

    def peer_reports(self, group: Group) -> dict[str, GroupReport]:
        """Return each peer's latest report on the group, by node name. Peers without one are omitted."""
        reports = {name: peer.group_report(group.wire_id) for name, peer in self.peers.items()}
        return {name: peer_report for name, peer_report in reports.items() if peer_report is not None}

    def blocked_nodes(self, group: Group) -> list[str]:
        """Return the nodes, possibly including this one, that have given up stopping the group."""
        peers = [node for node, report in self.peer_reports(group).items() if report.is_blocked]
        return [self.node_name, *peers] if group.phase is GroupPhase.BLOCKED else peers

    def has_failed_earlier(self, node: str, group: Group) -> bool:
        """True if the group has a failure on `node` whose backoff has passed, but which has not expired yet.

        Such a node may take the group over, but the group does not fail back to it automatically.
        """
        if node == self.node_name:
            return group.lifecycle.failed_earlier
        peer_report = self.peers[node].group_report(group.wire_id)
        return peer_report is not None and peer_report.failed_earlier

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

        The result is empty until the addresses of all non-witness peers are known. It includes former addresses of this
        node: if one of them replies, it belongs to the machine from which this one was cloned (docs/decisions/0014).
        """
        current = self.own_macs
        former = tuple(mac for mac in self.former_macs if mac not in current)
        known = all(peer.macs for name, peer in self.peers.items() if name not in self.config.witnesses)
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

    def is_standby(self, node: str) -> bool:
        return self.overrides.value("mode", node) == "standby"

    def is_in_maintenance(self, node: str) -> bool:
        return bool(self.overrides.value(NODE_MAINTENANCE_OVERRIDE, node))

    def maintenance_of(self, group: str) -> MaintenanceOverride | None:
        """Return the group's maintenance override, or None. It is set before the group freezes on any node."""
        override = self.overrides.get(FROZEN_OVERRIDE, group)
        return decode_maintenance(override, self.config.nodes) if override is not None and override.value else None

    def reports_frozen(self, group: Group) -> bool:
        """True if the group is frozen here, on disk too, and its reported state reflects the current override."""
        if not group.frozen or group.maintenance_seq > self.durable_seq:
            return False
        override = self.maintenance_of(group.name)
        return override is None or override.version == group.maintenance_version

    def is_held_for_maintenance(self, group: Group, now_ns: int) -> bool:
        """True if the group is in maintenance according to this node or a live peer, so that it must not start."""
        return self.maintenance_of(group.name) is not None or any(
            (report := peer.group_report(group.wire_id)) is not None
            and report.frozen
            and peer.state(now_ns) in REACHABLE_STATES
            for peer in self.peers.values()
        )

    def is_enabled(self, group: str) -> bool:
        """True unless an operator has stopped the group, or it has been removed from the configuration."""
        if group in self.groups and self.groups[group].is_removed:
            return False
        return self.overrides.value("run", group) != "stopped"

    def pinned_node(self, group: str) -> str:
        """Return the node to which the group is pinned; "" if there is none."""
        return self.overrides.value("pin", group)

    def is_move_pending(self, group: Group) -> bool:
        """True if the group is pinned to a node on which it has not started since the operator moved it.

        Afterward the pin is only a preference, and the group returns to that node according to its failback policy.
        """
        return pins.is_move_pending(self.overrides, group.name)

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

    def has_definition_mismatch(self, group: Group) -> bool:
        """True if any peer defines the group differently or not at all."""
        return any(definition_differs(peer, group) for peer in self.peers.values())

    def is_outdated(self, group: Group) -> bool:
        """True if the group is known to differ in a newer version, or in another one with the same number."""
        number = self.config.version.number
        if group.superseded_by > number:
            return True
        return any(
            peer.report.config_digest != self.config_sync.digest
            and peer.report.config_version.number == number
            and definition_differs(peer, group)
            for peer in self.peers.values()
        )

    # -- Eligibility to run a group ------------------------------------------------------------------------------------

    def find_blocker(self, node: str, group: Group, now_ns: int, ignore: Container[str] = ()) -> str:
        """Return the code of the first reason why the group cannot run on `node`; "" if it can.

        Codes in `ignore` are skipped. With `all_fail: keep`, an unhealthy node can run the group as a last resort.
        """
        blockers = chain(self._node_blockers(node, group, now_ns), self._constraint_blockers(node, group, now_ns))
        return next((code for code in blockers if code not in ignore), "")

    def find_local_blocker(self, group: Group, now_ns: int, ignore: Container[str] = ()) -> str:
        """Like `find_blocker`, for this node's own decisions. These also defer to a healthier peer."""
        blockers = chain(
            self._node_blockers(self.node_name, group, now_ns),
            filter(None, [health.find_deferral(self, group, now_ns)]),
            self._constraint_blockers(self.node_name, group, now_ns),
        )
        return next((code for code in blockers if code not in ignore), "")

    def find_move_blocker(self, node: str, group: Group, now_ns: int, ignore: Container[str] = ()) -> str:
        """Like `find_blocker`, for the target of a move that is not a last resort. It must also be healthy."""
        return self.find_blocker(node, group, now_ns, ignore) or health.find_target_blocker(self, group, node)

    def find_peer_blocker(self, group: Group, now_ns: int, ignore: Container[str] = ()) -> str:
        """Like `find_blocker`, for the peer. Two-node mode only."""
        return self.find_blocker(self.peer.name, group, now_ns, ignore)

    def is_eligible(self, group: Group, now_ns: int) -> bool:
        """True if nothing blocks a start on this node. Standby is ignored if every peer is in standby too."""
        all_in_standby = all(self.find_blocker(node, group, now_ns) == Blocker.PEER_STANDBY for node in self.peers)
        return not self.find_local_blocker(group, now_ns, ignore=STANDBY_BLOCKERS if all_in_standby else ())

    def _node_blockers(self, node: str, group: Group, now_ns: int) -> Iterator[str]:
        """Yield the codes of the reasons why the group cannot run on `node`, ignoring constraints between groups."""
        yield from self._maintenance_blockers(node, group, now_ns)
        if node == self.node_name:
            yield from self._local_blockers(group, now_ns)
        else:
            yield from self._peer_blockers(self.peers[node], group, now_ns)
        if self.is_being_fenced(node):
            yield Blocker.FENCING
        if code := health.find_blocker(self, group, node, now_ns):
            yield code

    def _maintenance_blockers(self, node: str, group: Group, now_ns: int) -> Iterator[str]:
        if node != self.node_name:
            if self.maintenance_of(group.name) is not None:
                yield Blocker.MAINTENANCE
        elif group.maintenance_seq > self.durable_seq and self.disk_unusable:
            yield Blocker.MAINTENANCE  # after a restart, this node would consider the group frozen and drop its lease
        elif group.lifecycle.has_instance and not group.frozen:
            return  # resources that run here may still be claimed, which starts nothing
        elif self.is_held_for_maintenance(group, now_ns):
            yield Blocker.MAINTENANCE
        if self.is_in_maintenance(node):
            yield Blocker.NODE_MAINTENANCE

    def is_being_fenced(self, node: str) -> bool:
        return bool(self.overrides.value(FENCING_OVERRIDE, node))

    def find_fence_attempt(self, node: str) -> int:
        """Return a number that identifies the current attempt, by any node, to fence `node`; 0 if there is none."""
        announcement = self.overrides.get(FENCING_OVERRIDE, node)
        return announcement.version if announcement is not None and announcement.value else 0

    def _constraint_blockers(self, node: str, group: Group, now_ns: int) -> Iterator[str]:
        """Yield the codes of the constraints between groups that keep the group from running on `node`.

        A running group does not move because of a group in maintenance, whose recorded owner may be out of date.
        """
        blockers = constraints.find_blockers(
            group.definition,
            node,
            lambda name: self.running_node(name, now_ns),
            lambda candidate: (
                health.is_healthy(self, group, candidate) and not any(self._node_blockers(candidate, group, now_ns))
            ),
        )
        related = (*group.definition.together, *group.definition.apart)
        if node == self.node_name and any(map(self.maintenance_of, related)) and group.lifecycle.running:
            return (code for code in blockers if code is Blocker.AFTER)
        return blockers

    def sort_candidates(self, nodes: list[str], group: Group, now_ns: int) -> list[str]:
        """Sort `nodes` stably for a takeover: by health, by earlier failures, and as `_sort_by_anti_affinity` does.

        If failures did not count, two nodes whose starts fail slowly would take turns while a third stayed idle. They
        do not count against the target of an operator's move.
        """
        target = self.pinned_node(group.name) if self.is_move_pending(group) else ""

        def list_drawbacks(node: str) -> tuple[bool, bool]:
            return not health.is_healthy(self, group, node), node != target and self.has_failed_earlier(node, group)

        return sorted(self._sort_by_anti_affinity(nodes, group, now_ns), key=list_drawbacks)

    def _sort_by_anti_affinity(self, nodes: list[str], group: Group, now_ns: int) -> list[str]:
        """Sort `nodes` stably so that those running a group that `group` must stay apart from come last.

        The constraint counts whichever of the two groups declares it.
        """
        occupied = {self.running_node(other, now_ns) for other in self.constraint_index.apart.get(group.name, ())}
        return sorted(nodes, key=lambda node: node in occupied)

    def nodes_ahead(self, group: Group, now_ns: int) -> list[str]:
        """Return the nodes that take precedence over this one in a failback, best first.

        An unhealthy node never takes precedence over a healthy one.
        """
        ranking = self._sort_by_anti_affinity(self.rank_nodes(group), group, now_ns)
        ahead = takewhile(lambda node: node != self.node_name, ranking)
        healthy = health.is_healthy(self, group, self.node_name)
        return [node for node in ahead if not healthy or health.is_healthy(self, group, node)]

    def running_node(self, name: str, now_ns: int) -> str:
        """Return the node, this one or a reachable peer, that has started the named group; "" if there is none.

        A node can hold a group without having started it: `planner.locate_group` returns the holder.
        """
        if override := self.maintenance_of(name):  # groups that depend on it must not react to the maintenance
            return override.owner
        group = self.groups[name]
        if group.phase is GroupPhase.RUNNING or (group.phase is GroupPhase.RECOVERING and group.lifecycle.has_started):
            return self.node_name
        for node, peer_report in self.peer_reports(group).items():
            started = peer_report.ownership is OwnershipState.HOLDS and peer_report.state is GroupRunState.STARTED
            if started and self.peers[node].state(now_ns) in REACHABLE_STATES:
                return node
        return ""

    def _local_blockers(self, group: Group, now_ns: int) -> Iterator[str]:
        if self.node_name not in group.definition.prefer:
            yield Blocker.WITNESS
        if self.membership.has_duplicate_name(now_ns, self.lease.deadtime_ns):
            yield Blocker.DUPLICATE_NAME
        if self.membership.leaving:
            yield Blocker.LEAVING
        if not self.is_enabled(group.name):
            yield Blocker.STOPPED
        if self.is_standby(self.node_name) and not replication.has_only_current_copy(group):
            yield Blocker.STANDBY_HERE
        code = replication.find_local_blocker(self, group, now_ns)
        if code and not (code == Blocker.REPLICA_UNKNOWN and group.lifecycle.has_deferred):  # it has just been added
            yield code
        if group.lifecycle.failed:
            yield Blocker.FAILED_HERE
        if group.environment.problem:
            yield group.environment.problem
        if self._must_yield_for_carrier(group, now_ns):
            yield Blocker.NO_CARRIER
        if group.takeover_delayed:
            yield Blocker.TAKEOVER_DELAYED
        if group.election.unlisted_node:
            yield Blocker.UNLISTED
        if self.is_outdated(group) and not (group.lifecycle.is_managed or group.lifecycle.fully_running):
            yield Blocker.CONFIG_DIFFERS
        if self.uses_majority and self._is_cut_off(group, now_ns):
            yield Blocker.CUT_OFF
        if self.uses_majority and group.exclusive and not group.is_owner:
            if self.unfenced_nodes(now_ns):
                yield Blocker.UNFENCED
            vote = group.election.vote  # that node is the expected owner, which stops the group before a move
            if any(node != vote for node in self.unprobed_nodes(group, now_ns)):
                yield Blocker.UNPROBED
            if vote and any(node != vote for node in self.active_nodes(group, now_ns)):
                yield Blocker.ACTIVE_ELSEWHERE
            if self._rests_on_confirmation(group, now_ns):
                if group.address_probe.address_status(now_ns) is VipStatus.PEER:
                    yield Blocker.STILL_ANSWERS
                elif group.environment.device and not group.address_probe.next_round_ns:
                    yield Blocker.HOST_NOT_INSPECTED  # the first probe, as after a reload, has not ended
        # In two-node mode, the claim is what accounts for a silent peer.
        is_pending = not group.is_applied or (self.uses_majority and not group.is_cleared)
        if is_pending and group.lifecycle.stopped:
            yield Blocker.CHANGE_PENDING

    def _rests_on_confirmation(self, group: Group, now_ns: int) -> bool:
        """True if only an operator has confirmed that the group's lost owner is off, which a probe can disprove.

        See docs/decisions/0018.
        """
        confirmations = (self.overrides.get("off", peer.name) for peer in self.silent_holders(group, now_ns))
        return any(off is not None and off.value and off.by not in self.config.nodes for off in confirmations)

    def is_ping_failure_actionable(self, group: Group, now_ns: int) -> bool:
        """True if a ping target that answers only other nodes justifies moving the group away from this node.

        Routers treat ICMP as low-priority traffic. If the target still answers ARP or Neighbor Discovery, or answers
        pings intermittently, a non-exclusive group therefore moves only after the grace period. An exclusive group
        always waits that long, and stays for as long as the target answers ARP.
        """
        check = self.connectivity.get(group.environment.ping_target)
        if check is None or group.lifecycle.stopped:
            return True
        seen_ns = group.address_probe.ping_target_seen_ns
        answers_arp = seen_ns > 0 and now_ns - seen_ns <= self.lease.grace_ns
        if now_ns - check.silent_since_ns < self.lease.grace_ns:
            return not group.exclusive and not answers_arp and not check.is_flapping(now_ns)
        return not group.exclusive or not answers_arp

    def _is_cut_off(self, group: Group, now_ns: int) -> bool:
        """True if the group's ping target answers a peer that could run the group, but not this node."""
        check = self.connectivity.get(group.environment.ping_target)
        return (
            check is not None
            and check.answers_peer_only(now_ns)
            and self.is_ping_failure_actionable(group, now_ns)
            and any(
                peer_report.connectivity is Connectivity.OK and not any(self._node_blockers(name, group, now_ns))
                for name, peer_report in self.peer_reports(group).items()
            )
        )

    def _must_yield_for_carrier(self, group: Group, now_ns: int) -> bool:
        """True if one of the group's interfaces has no carrier here, and a peer can run the group instead.

        The same fault may have cut the heartbeats or the peer's own link, so the peer's report must postdate the loss.
        An active group also waits until the peer has been eligible for a while, because the ports of a rebooted switch
        return one by one. An active exclusive group waits for the grace period in both respects.
        """
        lost_ns = group.carrier_lost_ns
        if not lost_ns:
            return False
        active_ns = self.lease.grace_ns if group.exclusive else 2 * self.lease.deadtime_ns
        stable_ns = 0 if group.lifecycle.stopped else active_ns
        if group.exclusive and now_ns - lost_ns < stable_ns:
            return False
        return any(
            peer.report_as_of_ns > lost_ns + self.lease.keepalive_ns
            and now_ns - (peer.group_history(group.wire_id).eligible_since_ns or now_ns) >= stable_ns
            and not any(self._node_blockers(name, group, now_ns))
            for name, peer in self.peers.items()
        )

    def _peer_blockers(self, peer: PeerView, group: Group, now_ns: int) -> Iterator[str]:
        peer_state = peer.state(now_ns)
        if peer_state is not PeerState.TWO_WAY:
            yield ABSENT_PEER_BLOCKERS.get(peer_state, Blocker.PEER_ONE_WAY)
        if self.quorum_forced:
            yield Blocker.PEER_NO_QUORUM
        peer_report, mode = peer.group_report(group.wire_id), peer.report.mode
        standby = self.is_standby(peer.name) or mode is NodeMode.STANDBY
        if group.replicas and mode is NodeMode.STANDBY and peer_report is not None and peer_report.ready:
            standby = False  # it has the only current copy
        elif standby:
            yield Blocker.PEER_STANDBY
        elif mode is not NodeMode.ONLINE:
            yield Blocker.PEER_NOT_READY
        may_start_newer = peer.report.config_version.number > self.config.version.number and group.lifecycle.stopped
        if peer_report is None or (definition_differs(peer, group) and not may_start_newer):
            yield Blocker.CONFIG_DIFFERS
        if peer_report is None:
            return
        if replication.is_peer_out_of_sync(self, group, peer_report):
            yield Blocker.PEER_REPLICA_NOT_IN_SYNC
        if peer_report.refuses_start:
            yield Blocker.PEER_FAILED
        elif not peer_report.ready and not standby:
            yield Blocker.PEER_NOT_READY
        check = self.connectivity.get(group.environment.ping_target)
        if (
            peer_report.connectivity is Connectivity.FAILED
            and check is not None
            and (check.is_ok(now_ns) or check.answers_peer_only(now_ns))
        ):
            yield Blocker.PEER_ISOLATED

    # -- Inputs of the two-node decision table -------------------------------------------------------------------------

    def _address_status(self, group: Group, now_ns: int) -> VipStatus:
        """Return which kind of host answers for the group's addresses.

        While node lists differ, a foreign holder may be a member according to a newer list. It then remains FOREIGN
        indefinitely, so that the address is not taken from it (docs/decisions/0022).
        """
        node_lists_differ = self.config_sync.has_node_list_mismatch(now_ns)
        return (
            VipStatus.FOREIGN
            if node_lists_differ and group.address_probe.foreign_since_ns
            else group.address_probe.address_status(now_ns)
        )

    def decision_inputs(self, group: Group, now_ns: int) -> DecisionInputs:
        """Collect the inputs of the two-node decision table (safety.md 4) for the group."""
        peer_state = self.peer.state(now_ns)
        # A machine that a device has fenced may be answering again because it has rebooted.
        host_alive = False if self.peer.fenced_by_device else self._is_peer_host_alive(group, now_ns)
        if self.peer.is_departure_stale(now_ns) and not group.is_owner:
            # Treat the peer as lost, so that the addresses are probed before a takeover. Its host may still
            # reply, but runs no resources.
            peer_state = PeerState.LOST
            host_alive = host_alive if not group.definition.addresses else False
        peer_report = self.peer.group_report(group.wire_id)
        peer_ownership = peer_report.ownership if peer_report is not None else OwnershipState.NONE
        peer_epoch = peer_report.epoch if peer_report is not None else 0
        check = self.connectivity.get(group.environment.ping_target)
        stable = check is None or check.is_steady(now_ns)
        peer_only_replies = self.peer_history(group).peer_only_replies
        return DecisionInputs(
            peer=peer_state,
            connectivity=self.group_connectivity(group, now_ns),
            vip=self._address_status(group, now_ns),
            peer_host_alive=host_alive,
            exclusive=group.exclusive,
            has_ownership=group.ownership.assigned,
            peer_released=self.is_released_by_peer(group, now_ns),
            connectivity_stable=stable,
            peer_holds=peer_ownership is OwnershipState.HOLDS,
            peer_claims=peer_ownership is OwnershipState.CLAIMS,
            peer_knows_epoch=peer_epoch >= group.ownership.epoch,
            peer_outranks=self.is_outranked_by(self.peer, group, wins_tie=not self.is_preferred(group)),
            peer_only_ping_replies=peer_only_replies
            if peer_only_replies and self.is_ping_failure_actionable(group, now_ns)
            else 0,
            peer_ready=peer_report is not None
            and peer_report.ready
            and not peer_report.refuses_start
            and not health.find_blocker(self, group, self.peer.name, now_ns),
            peer_host_reachable=now_ns - group.address_probe.peer_host_seen_ns <= self.lease.lease_ns
            and group.address_probe.peer_host_seen_ns > 0,
            neighbour_reachable=self.has_recent_neighbour_reply(group, now_ns),
            peer_loss_settled=group.settled,
            one_way_for_deadtime=self.peer.not_two_way_ns(now_ns) >= max(self.lease.deadtime_ns, self.peer.deadtime_ns),
            fenced=self.peer.fenced and peer_state is PeerState.LOST,
            needs_fencing=group.exclusive
            and self.peer.state(now_ns) is PeerState.LOST
            and self.peer.name in self.config.fenceable_nodes,
            peer_mac_known=bool(self.peer_macs),
            in_hold_off=now_ns < group.ownership.hold_off_until_ns,
        )

    def network_verified_ns(self, group: Group, now_ns: int) -> int:
        """Return the send time of the last answered request that proves the group's network works here.

        The proof is a reply from the ping target or, while that check is suspended, from a neighbor. The status alone
        is not enough: a check stays OK for a lease after its last reply, so the network may have been down ever since
        the address fell silent.
        """
        check = self.connectivity.get(group.environment.ping_target)
        if check is None:
            return now_ns  # there is no ping target to verify it with (protection gap H3)
        return max(check.last_success_ns, group.address_probe.neighbour_seen_ns if check.suspended else 0)

    def has_recent_neighbour_reply(self, group: Group, now_ns: int) -> bool:
        seen_ns = group.address_probe.neighbour_seen_ns
        return seen_ns > 0 and now_ns - seen_ns <= NEIGHBOUR_FRESH_NS

    def _is_peer_host_alive(self, group: Group, now_ns: int) -> bool | None:
        """Return whether the peer's host answers on its own IP address, or None without a recent probe result.

        A host that cannot be probed (no known address, or no local interface) counts as alive, which can only prevent a
        takeover. A host that has replied counts as alive until it is silent for a deadtime.
        """
        address_probe = group.address_probe
        if not self.peer_base_ips or not group.environment.device:
            return True
        if address_probe.peer_host_seen_ns and now_ns - address_probe.peer_host_seen_ns <= self.lease.deadtime_ns:
            return True
        return address_probe.peer_host_answered if address_probe.is_fresh(now_ns) else None

    def is_released_by_peer(self, group: Group, now_ns: int) -> bool:
        """True if the peer has released the group with a higher epoch, or has just left cleanly (row S2).

        A release counts only if it is certainly no older than a deadtime, the period in which the peer will not claim
        the group back. This excludes a release delayed by a slow link or by a local stall.
        """
        peer_state = self.peer.state(now_ns)
        if peer_state is PeerState.LEFT:
            return not group.is_owner and not self.peer.is_departure_stale(now_ns)
        peer_report, deadtime_ns = self.peer.group_report(group.wire_id), self.lease.deadtime_ns
        return (
            peer_state in (PeerState.TWO_WAY, PeerState.ONE_WAY)
            and now_ns - self.peer.report_as_of_ns <= min(deadtime_ns, self.peer.deadtime_ns or deadtime_ns)
            and peer_report is not None
            and peer_report.ownership is OwnershipState.RELEASED
            and peer_report.epoch > group.ownership.epoch
        )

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
        if not self.uses_majority and (peer := self.peer).fenced:  # a majority replicates this as an override
            peer_off = StoredConfirmation(peer.name, self.membership.incarnation, peer.fenced_ns, peer.fenced_by_device)
        keys = self.exclusive_keys + self.former_exclusive_keys
        return StoredState(
            groups, self.overrides.all(), self.peer_macs, self.peer_base_ips, macs, peer_off, keys, self.known_timers
        )


def definition_differs(peer: PeerView, group: Group) -> bool:
    """True if the peer has not applied this node's definition of the group. False until it has sent a report."""
    if not peer.report.groups and not peer.report.config_digest:
        return False
    peer_report = peer.group_report(group.wire_id)
    return peer_report is None or peer_report.digest != group.digest
