"""The status of the cluster: its nodes, links, groups, alarms and risks."""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal

import msgspec
from msgspec import UNSET, UnsetType

from hbcore.api.schema.base import ApiStruct, Message, TextStruct
from hbcore.api.schema.patroni import PatroniStatus
from hbcore.messages.coded_text import MessageRef
from hbcore.messages.short_names import build_short_names

NodeState = Literal["online", "standby", "maintenance", "offline", "joining", "unclean", "fencing", "unknown"]
LinkState = Literal["up", "late", "one-way", "down"]
CheckState = Literal["passing", "failing", "unknown", "follower"]
ReplicationState = Literal[
    "in-sync", "resyncing", "degraded", "disconnected", "down", "io-suspended", "split-brain", "unknown"
]
GroupState = Literal["started", "starting", "stopped", "stopping", "failed", "blocked", "unknown", "maintenance"]
MonitorGap = Literal["", "disabled", "missing"]
ProtectionLevel = Literal["full", "address", "two-node", "none"]


class Quorum(ApiStruct, frozen=True, kw_only=True):
    """The quorum state of the responding node.

    Attributes:
        quorate: The node has quorum. Always true in two-node mode, which does not vote.
        votes: The number of votes present: the node itself and those with which it has two-way contact.
        expected: The total number of votes in the cluster.
        mode: "majority" or "two-node". With Pacemaker, the value of no-quorum-policy.
        forced: An operator has forced quorum on this node. `quorate` is then true without a majority.
        needed: With Pacemaker, the number of votes that Corosync requires for quorum. 0 if unknown, and with hbcored.
    """

    quorate: bool
    votes: int
    expected: int
    mode: str
    forced: bool = False
    needed: int = 0

    @property
    def has_majority(self) -> bool:
        """True if more than half of the votes are present. Without that, another partition may be quorate too."""
        return 2 * self.votes > self.expected


class Protection(ApiStruct, frozen=True, kw_only=True):
    """How well a group, or the whole cluster, is protected against running on two nodes at once.

    Attributes:
        level: One of the following. A cluster has the level of its least protected group.
            "full": A lost owner is known to be off before another node takes over.
            "address": A majority decides, and the kernel blocks the service addresses on a node without quorum.
            "two-node": Two-node mode presumes that a lost peer is dead, unless a ping or an address probe disagrees.
            "none": None of these safeguards applies.
        gaps: The protection gaps: failures in which a group could still run twice. They are listed even while the
            cluster is healthy; see docs/design/index.md#protection-gaps.
    """

    level: ProtectionLevel
    gaps: list[Message]


class RiskAcceptance(ApiStruct, frozen=True, kw_only=True):
    """An administrator's acceptance of a risk, from hbcore.yaml. It changes only how the risk is displayed.

    Attributes:
        risk: The name of the risk in `hbctl risk list`.
        reason: Why it is acceptable.
        nodes: The nodes that it covers.
        groups: The `GroupStatus.name` of each group that it covers.
        by: The user who accepted it; "" if unknown.
        date: The day of the acceptance, as YYYY-MM-DD; "" if unknown.
    """

    risk: str
    reason: str
    nodes: list[str] = []
    groups: list[str] = []
    by: str = ""
    date: str = ""


class Alarm(TextStruct, frozen=True, kw_only=True):
    """A current problem that needs an operator's attention. It is identified by `code` and `subject`.

    Attributes:
        code: A stable identifier of the kind of problem.
        since: Unix time at which the problem began.
        subject: The name of the affected node, group, link or other object; "" if there is none.
        node: The node that reports it; "" if it concerns the cluster as a whole, as with Pacemaker.
    """

    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    since: float
    subject: str = ""
    severity: Literal["warning", "critical"] = "warning"
    node: str = ""

    @property
    def identity(self) -> tuple[str, str, str]:
        """What makes the alarms of two nodes the same. The subject alone does not: each node has its own "eth0"."""
        return self.code, self.subject, self.text


class VersionRef(ApiStruct, frozen=True, kw_only=True):
    """A committed configuration version.

    Attributes:
        number: Its number, which is the same on all nodes.
        digest: A 32-bit digest of haresources, hbcore.yaml and ldirectord.cf.
    """

    number: Annotated[int, msgspec.Meta(ge=0, lt=2**29)] = 0
    digest: Annotated[int, msgspec.Meta(ge=0, lt=2**32)] = 0


class ConfigProgress(ApiStruct, frozen=True, kw_only=True):
    """A configuration version that the cluster is applying.

    Attributes:
        version: Its number.
        done: How many nodes run it.
        total: How many nodes are up.
        groups: The groups whose state and failover blocker are only a step of this change, and no fault.
    """

    version: int
    done: int
    total: int
    groups: list[str] = []


class NodeStatus(ApiStruct, frozen=True, kw_only=True):
    """A cluster node, as seen by the responding node.

    Attributes:
        state: "unknown" if the node has not been heard yet, and `initdead` has not passed; also if it is silent,
            but a stall of the responding node may be the cause. "unclean" if resources may be running there unmanaged.
            "fencing" occurs only with Pacemaker, where "unknown" means that all links to a member are down.
        contact: The responding node's heartbeat contact with this node.
            "self": It is the responding node.
            "two-way": Each receives the other's heartbeats.
            "one-way": It is not lost, but has not acknowledged the responding node's recent heartbeats.
            "lost": It has been silent for the deadtime.
            "left": It announced a clean shutdown.
            "never": It has not been heard since startup, and initdead has not passed.
        incarnation: Identifies one run of hbcored on the node. It increases with every start, but not with a hot
            restart. 0 if unknown.
        version: The node's hbcore release; "" if unknown.
        reasons: Explanations of `state`, such as who put the node in standby.
        failures: On the responding node, the sum of its resources' fail counts. On a peer, the number of groups that it
            reports as failed, or that sum in the merged view. With Pacemaker, the number of resources that have failed
            there.
        connectivity: The worst result of the node's connectivity checks: "ok", "failed", "suspended" (ignored, because
            it fails on both nodes) or "none" (no check, or no result).
        unreachable: Why the responding node cannot fetch this node's events and resource output; otherwise null.
        config_digest: A digest of the configuration that the node has loaded. It is equal on nodes that agree.
        config_version: The committed version that the node runs, or last ran; null if unknown, and with Pacemaker.
        edited_files: The digest of the node's shared files if they were edited by hand, as in `VersionRef`; else 0.
        alarms: A peer's alarms, as summarized in its heartbeats, or in full in the merged view. The responding node's
            own are in `ClusterStatus.alarms`.
        unverified: The node's periodic checks that have no current result.
        addresses: The addresses from which the node's heartbeats last came; empty for the responding node. With
            Pacemaker, the addresses in corosync.conf.
        attributes: With Pacemaker, the node attributes of an online node, with secrets masked.
        witness: The node only votes. It runs no groups, fences no node and sends no alerts. False with Pacemaker.
    """

    name: str
    state: NodeState
    contact: str = "self"
    incarnation: int = 0
    version: str = ""
    reasons: list[Message] = []
    failures: int = 0
    connectivity: str = "none"
    unreachable: Message | None = None
    config_digest: str = ""
    config_version: VersionRef | None = None
    edited_files: int = 0
    alarms: list[Alarm] = []
    unverified: list[Message] = []
    addresses: list[str] = []
    attributes: dict[str, str] = {}
    witness: bool = False

    @property
    def is_declared_off(self) -> bool:
        """True if hbcored has lost the node, and it has been fenced or confirmed off since."""
        return any(reason.code == "declared-off" for reason in self.reasons)


class LinkStatus(TextStruct, frozen=True, kw_only=True):
    """One heartbeat link to one peer, as seen by the responding node.

    Attributes:
        name: The name of the link. It is unique only together with `peer`.
        peer: The node at the other end.
        state: "up", "late" (no heartbeat for the warntime), "one-way" (heartbeats arrive, but the peer does not
            acknowledge this node's) or "down" (no heartbeat for the deadtime).
        rtt_ms: The round-trip time; null unless the link works in both directions.
        reason: Why the link is not up, or its current error; null if there is nothing to report.
        media: The link type, as in ha.cf: "ucast", "mcast", "bcast", "ucast6", "mcast6" or "serial". With Pacemaker,
            "knet".
        age_ms: The time since the last heartbeat arrived on the link; null if unknown.
        late: The number of late or lost heartbeats in the last 5 minutes.
    """

    TEXT_FIELD: ClassVar[str] = "reason"

    name: str
    peer: str
    state: LinkState
    rtt_ms: float | None
    reason: str | None
    reason_ref: MessageRef | UnsetType = UNSET
    media: str = ""
    age_ms: float | None = None
    late: int = 0


class FenceDeviceStatus(TextStruct, frozen=True, kw_only=True):
    """A fence device, with the result of the responding node's latest check of it.

    Attributes:
        node: The node that the device fences.
        agent: The name of the fence agent.
        checked_at: Unix time of the latest check; null if there has been none.
        error: Why that check failed; "" if it did not.
    """

    TEXT_FIELD: ClassVar[str] = "error"

    node: str
    agent: str
    checked_at: float | None = None
    error: str = ""
    error_ref: MessageRef | UnsetType = UNSET


class PingNodeStatus(ApiStruct, frozen=True, kw_only=True):
    """A ping node, as seen by the responding node. A node that cannot reach it does not take over.

    Attributes:
        state: "down" if there has been no reply for the time set by deadping.
        rtt_ms: The round-trip time; null while the ping node is down.
        age_ms: The time since the last reply; null if there has been none.
    """

    name: str
    state: Literal["up", "down"]
    rtt_ms: float | None = None
    age_ms: float | None = None


class ResourceStatus(TextStruct, frozen=True, kw_only=True):
    """One resource of a group.

    Attributes:
        name: The name of the resource. An instance of a Pacemaker clone is called NAME@NODE, or NAME@NUMBER
            if it is stopped and could run on one of several nodes.
        agent: The agent that manages it, with its class, or "address" for a service address.
        state: "started", "starting", "stopped", "stopping", "failed" or "unknown"; with Pacemaker also "blocked". For a
            resource on a peer, hbcored reports the state of its group, except in the merged view.
        node: The node on which it runs; null if there is none.
        failcount: Its failures on the responding node since they were last cleared; in the merged view, on all nodes.
            With Pacemaker, its fail count on `node`, or on all nodes if it is not running.
        detail: A short description, such as "192.168.100.100/24 eth0:0" or the path of the script. May be empty.
        since: Unix time of the last state change; null if unknown.
        reasons: Explanations of `state`. Only Pacemaker explains individual resources.
        disabled: It is stopped because it, or a resource before it, is disabled in the configuration.
        monitor: With Pacemaker, why a failure of the running resource would go unnoticed: "disabled" if a recurring
            monitor for its role is disabled, or "missing" if there is none. Otherwise "".
        address: With Pacemaker, the virtual IP address that it manages; "" if it is another kind of resource.
    """

    TEXT_FIELD: ClassVar[str] = "detail"

    name: str
    agent: str
    state: str
    node: str | None
    failcount: int
    detail: str = ""
    detail_ref: MessageRef | UnsetType = UNSET
    since: float | None = None
    reasons: list[Message] = []
    disabled: bool = False
    monitor: MonitorGap = ""
    address: str = ""


class CheckStatus(TextStruct, frozen=True, kw_only=True):
    """One health check of a group or resource on one node. A resource's check is listed only where it runs.

    Attributes:
        node: The node that runs the check.
        group: The `GroupStatus.name` of the group.
        name: The name of the check.
        resource: The resource whose check this is; "" for a check of the group.
        kind: "http", "tcp", "run", "systemd", "link" or "patroni".
        state: It changes only after `rise` or `fall` consecutive results. "unknown" if there is no recent result.
            "follower" if a check with `leader: true` does not pass, which is no fault.
        since: Unix time at which `state` last changed; null if it never has.
        checked_at: Unix time at which the last run ended; null if there has been none.
        output: The outcome of the last run, with the end of a command's output.
        patroni: What the node's Patroni reports. Null unless `kind` is "patroni".
    """

    TEXT_FIELD: ClassVar[str] = "output"

    node: str
    group: str
    name: str
    resource: str = ""
    kind: str = ""
    state: CheckState = "unknown"
    since: float | None = None
    checked_at: float | None = None
    output: str = ""
    output_ref: MessageRef | UnsetType = UNSET
    patroni: PatroniStatus | None = None


class ReplicaStatus(TextStruct, frozen=True, kw_only=True):
    """One node's replica of a DRBD resource. With several volumes, each field describes the worst one.

    Attributes:
        node: The node that has the replica.
        group: The `GroupStatus.name` of the group.
        resource: The name of the DRBD resource.
        promoted_by: The `ResourceStatus.name` of the group's drbddisk resource.
        reported_by: The node whose DRBD reported these values; "" if none has. If it is not `node`, only `state`,
            `role`, `disk`, `connection` and `resync_percent` are set.
        state: A summary.
            "in-sync": Connected, and both disks are UpToDate.
            "resyncing": Connected, and one disk is being updated from the other.
            "degraded": Connected, but a disk is missing or not current, and no resync is running.
            "disconnected": Nothing is replicated.
            "down": The resource is not up.
            "io-suspended": DRBD has suspended I/O.
            "split-brain": DRBD has disconnected because both copies were modified independently.
            "unknown": The state has not been read, cannot be read, or is not visible from `reported_by`.
        role: "Primary", "Secondary", "Down" or "Unknown".
        disk: "UpToDate", "Consistent", "Outdated", "Inconsistent", "Diskless" or "DUnknown". Without a connection,
            "UpToDate" does not prove that the other node has no newer data.
        connection: The state as in /proc/drbd, such as "Connected", "WFConnection" or "SyncTarget"; "" if unknown.
        resync_percent: How much of a running resync is complete, from 0 to 100; null if there is none.
        out_of_sync_bytes: The amount of data that this node has marked as different from the other replica.
        devices: The block devices of the volumes.
        suspended: DRBD has suspended I/O.
        split_brain: This node has detected a split brain. The other one may not have.
        protected: On this node, DRBD is configured so that no acknowledged write can be lost.
        config_problems: Why `protected` is false.
        error: Why the state could not be read; "" if it could, or if that has not been tried yet.
    """

    TEXT_FIELD: ClassVar[str] = "error"

    node: str
    group: str
    resource: str
    promoted_by: str = ""
    reported_by: str = ""
    state: ReplicationState = "unknown"
    role: str = "Unknown"
    disk: str = "DUnknown"
    connection: str = ""
    resync_percent: float | None = None
    out_of_sync_bytes: int = 0
    devices: list[str] = []
    suspended: bool = False
    split_brain: bool = False
    protected: bool = False
    config_problems: list[Message] = []
    error: str = ""
    error_ref: MessageRef | UnsetType = UNSET

    @property
    def is_own_report(self) -> bool:
        """True if the values come from the node that has the replica."""
        return self.reported_by == self.node


class CloneInstance(ApiStruct, frozen=True, kw_only=True):
    """One instance of a Pacemaker clone or bundle.

    Attributes:
        role: "promoted" or "unpromoted"; "" if the clone is not promotable.
        state: As in `ResourceStatus.state`. "stopped" if only some of its resources run.
        promotion_score: The agent's preference for promoting it, where 1000000 is INFINITY; null if it has set none.
    """

    node: str
    role: str = ""
    state: str = "started"
    promotion_score: int | None = None


class LastServed(ApiStruct, frozen=True, kw_only=True):
    """When a group last served on a node with its present resources. That does not prove that it still can.

    Attributes:
        node: The node, which remembers this itself.
        at: Unix time; null if the group is untested there. While the group serves, it advances once an hour.
    """

    node: str
    at: float | None


class GroupStatus(ApiStruct, frozen=True, kw_only=True):
    """A resource group: resources that run on the same node and start in order.

    With Pacemaker, every top-level resource is presented as a group.

    Attributes:
        name: The identifier used in requests. With hbcored, it comes from the group's first resource.
        title: The name to display; "" if none is configured.
        state: The actual state. "blocked" means that the cluster cannot proceed with the group, usually because a
            resource failed to stop or a promotable clone has no primary.
            "unknown" means that it has not been probed yet, or may be running on a lost node.
            "maintenance" means that hbcored does not manage it; `resources` and `reasons` show what is running.
        node: The node on which it runs or may be running. Null if there is none, or if there are several; `placements`
            then lists them.
        prefer: The nodes on which it should run, most preferred first.
        excluded_nodes: The servers that may not run it, because it is limited to other nodes.
        reasons: Explanations of its state and placement, such as why it cannot start.
        resources: Its resources, in start order.
        exclusive: True if it must never run on two nodes at once; false if it tolerates a short overlap.
        exclusive_reason: Why the group is classified that way.
        epoch: A counter that increases whenever ownership of the group changes.
        since: Unix time of the last state change; null if unknown.
        target_state: "stopped" if an operator has stopped the group, otherwise "started".
        failback: "auto" if the group returns to its preferred node automatically, otherwise "manual". With Pacemaker,
            "".
        kind: With Pacemaker, "group", "resource", "clone", "promotable", "bundle" or "fencing" (a fence device). With
            hbcored, "".
        placements: The active instances of a clone or bundle; otherwise empty.
        instances: The number of instances that a clone or bundle should have; otherwise 0.
        promoted_max: How many of them may be promoted; 0 if it is not promotable.
        takeover: "manual" if, by configuration, the group waits for an operator when its node is lost.
        home: With `failover: manual`, the only node that may run the group. Null if it has none, or needs none.
        failover_blocker: Why the group could not fail over now. Null if it could, or if it is not started.
        withheld_nodes: If the group should run and no node is able to start it, the nodes that only an operator's
            standby or ban keeps from trying.
        has_checks: Whether the group or one of its resources has a health check, even if there is no result.
        health: The combined result of the group's health checks on each node, from the heartbeats. Empty if it has no
            checks.
        maintenance: With hbcored, "pending" until a requested maintenance has taken effect, then "on", and "ending"
            from `hbctl maintenance off` until the group is managed again. Otherwise "off".
        interruption: With hbcored, "unplanned" from a failure of the group or the loss of its node until it has started
            again, and "planned" while it starts or moves for another reason. Otherwise "".
        last_served: The responding node's entry, if it may run the group. The merged view has one for each node in
            `prefer` that has answered with the same configuration; the others are unknown. Empty with Pacemaker.
    """

    name: str
    title: str = ""
    state: GroupState
    node: str | None
    prefer: list[str]
    protection: Protection
    reasons: list[Message]
    resources: list[ResourceStatus]
    exclusive: bool = True
    exclusive_reason: Message | None = None
    epoch: int = 0
    since: float | None = None
    target_state: Literal["started", "stopped"] = "started"
    failback: str = "auto"
    kind: str = ""
    placements: list[CloneInstance] = []
    instances: int = 0
    promoted_max: int = 0
    takeover: Literal["auto", "manual"] = "auto"
    home: str | None = None
    failover_blocker: Message | None = None
    has_checks: bool = False
    health: dict[str, CheckState] = {}
    maintenance: Literal["off", "pending", "on", "ending"] = "off"
    interruption: Literal["", "planned", "unplanned"] = ""
    withheld_nodes: list[str] = []
    last_served: list[LastServed] = []
    excluded_nodes: list[str] = []

    @property
    def display_name(self) -> str:
        """The group's title, or its name if it has none."""
        return self.title or self.name

    @property
    def is_down(self) -> bool:
        """True if the group should run but does not. A group in transition or in an unknown state is not down."""
        return self.target_state == "started" and self.state in ("stopped", "failed", "blocked")

    @property
    def is_up(self) -> bool:
        """True if the group is started, or is in maintenance with all of its enabled resources running."""
        if self.state == "maintenance":
            return all(resource.state == "started" or resource.disabled for resource in self.resources)
        return self.state == "started"

    def is_serving_on(self, record: LastServed) -> bool:
        """True if the period that an entry of `last_served` records has not ended."""
        return record.at is not None and self.state == "started" and self.node == record.node

    @property
    def follows_leader(self) -> bool:
        """True if the group runs wherever its service has elected a leader, so that no preference applies."""
        return any(reason.code == "why-follows-leader" for reason in self.reasons)

    def is_active_on(self, node: str) -> bool:
        """True if the group runs or may be running on the node. A group that is stopping is being released."""
        if node not in self.nodes:
            return False
        if self.state == "maintenance":
            return any(resource.node == node and resource.state != "stopped" for resource in self.resources)
        return self.state in ("starting", "started", "blocked")

    @property
    def all_reasons(self) -> list[Message]:
        """The reasons of the group, followed by those of its resources."""
        return [*self.reasons, *(reason for resource in self.resources for reason in resource.reasons)]

    @property
    def started_instances(self) -> int:
        """The number of instances of a clone or bundle that run completely."""
        return sum(instance.state == "started" for instance in self.placements)

    @property
    def primaries(self) -> list[str]:
        """The nodes on which a clone or bundle is promoted."""
        return [instance.node for instance in self.placements if instance.role == "promoted"]

    @property
    def nodes(self) -> list[str]:
        """The nodes on which the group runs."""
        return list(dict.fromkeys(instance.node for instance in self.placements)) or ([self.node] if self.node else [])


class LocationOverride(ApiStruct, frozen=True, kw_only=True):
    """An operator's override of where a group runs.

    Attributes:
        kind: "pin" keeps the group on `node`. "ban" keeps it off `node`, and occurs only with Pacemaker.
        by: The user who set it; "" if unknown.
        at: When it was set, in ISO 8601 format and UTC; "" if unknown.
        expires: When it expires, in ISO 8601 format; null if it lasts until it is cleared.
        reason: The operator's comment, if any.
        procedure: The `Action.procedure` of the action that set it.
    """

    group: str
    node: str
    kind: Literal["pin", "ban"]
    by: str
    at: str
    expires: str | None
    reason: str | None
    procedure: str = ""


class StateOverride(ApiStruct, frozen=True, kw_only=True):
    """An operator's override of the state of a node or group. It lasts until it is reverted.

    Attributes:
        kind: "standby" or "maintenance" for a node, and "stopped" or "group-maintenance" for a group.
        subject: The name of the node or group.
        by: The user who set it; "" if unknown.
        at: When it was set, in ISO 8601 format and UTC; "" if unknown.
        reason: The operator's comment, if any.
        procedure: The `Action.procedure` of the action that set it.
    """

    kind: str
    subject: str
    by: str = ""
    at: str = ""
    reason: str = ""
    procedure: str = ""


RollState = Literal["running", "stopped", "done", "abandoned"]
RollStep = Literal["waiting", "checking", "evacuating", "running", "rebooting", "joining", "returning", "done"]


class RollStatus(ApiStruct, frozen=True, kw_only=True):
    """One node's part in a roll, without the command and its output.

    Attributes:
        id: Identifies the roll.
        attempt: 1, plus the number of times that the roll has been resumed.
        state: "stopped" if the roll has failed, and can be resumed.
        step: The step of the node.
        failure: Why the roll has stopped; null in the other states.
        is_active: The roll is running, and the node's worker is too.
    """

    id: str
    attempt: int
    state: RollState
    step: RollStep
    failure: Message | None = None
    is_active: bool = False


class Acknowledgment(ApiStruct, frozen=True, kw_only=True):
    """A record that an operator has seen an alarm. It does not apply if the alarm clears and returns.

    Attributes:
        code: The `code` of the alarm.
        subject: The `subject` of the alarm.
        by: The user who acknowledged it.
        at: Unix time of the acknowledgment.
        reason: The operator's comment, if any.
    """

    code: str
    subject: str
    by: str
    at: float
    reason: str = ""


class EffectiveSetting(ApiStruct, frozen=True, kw_only=True):
    """The value in effect of a timing or policy option, and where it comes from.

    Attributes:
        option: The name of the option, such as "deadtime".
        value: The value formatted for display, such as "500 ms".
        source: "file" if the configuration sets it, or "default" if hbcore's default applies.
        heartbeat_default: If the default applies, the default of Linux-HA heartbeat, for comparison; otherwise null.
        profile: If the default applies, the profile that provides it; otherwise null.
    """

    option: str
    value: str
    source: Literal["file", "default"]
    heartbeat_default: str | None = None
    profile: str | None = None


class ConfiguredLink(ApiStruct, frozen=True, kw_only=True):
    """A heartbeat link in a node's ha.cf.

    Attributes:
        name: As in `LinkStatus.name`.
        directive: Its line in ha.cf, such as "ucast eth1 10.0.0.2".
        port: Its UDP port; 0 for a serial link.
        baud: The speed of a serial link; otherwise 0.
    """

    name: str
    directive: str
    port: int = 0
    baud: int = 0


class LocalSettings(ApiStruct, frozen=True, kw_only=True):
    """The timers of one node's configuration, and the settings that may differ between nodes.

    Attributes:
        digest: A digest of all settings that `NodeStatus.config_digest` does not cover.
        timers: The timers in nanoseconds, by names such as "deadtime_ns".
        pings: The addresses of the ping nodes and the names of the ping groups.
        watchdog: The watchdog device; "" for none.
    """

    digest: str = ""
    timers: dict[str, int] = {}
    links: list[ConfiguredLink] = []
    pings: list[str] = []
    watchdog: str = ""


class PartitionStatus(ApiStruct, frozen=True, kw_only=True):
    """Nodes that are up and in contact with each other, but not with the responding node's partition.

    Attributes:
        nodes: Those of its nodes that have answered.
        quorum: The best quorum state among them.
        groups: The `GroupStatus.name` of each group that is active on one of them.
        alarms: Their own alarms.
    """

    nodes: list[str]
    quorum: Quorum
    groups: list[str] = []
    alarms: list[Alarm] = []


class CommandRefusal(ApiStruct, frozen=True, kw_only=True):
    """A command that the responding node would refuse now.

    Attributes:
        command: Its hbctl command line.
        reason: The refusal, as "plan" would return it.
    """

    command: str
    reason: Message


class ClusterStatus(ApiStruct, frozen=True, kw_only=True):
    """A snapshot of the cluster, as seen by one node.

    "status" returns what that node knows by itself. "full-status" returns the merged view, in which the owner of each
    group supplies its details, and each node its own alarms, checks and replicas.

    Attributes:
        api: The API version, as MAJOR.MINOR.
        cluster: What identifies the cluster: the `cluster` directive of ha.cf, or Corosync's `cluster_name`.
        label: The `name` in hbcore.yaml, which is displayed instead and may change at any time; "" if there is none.
        node: The responding node, which took the snapshot.
        coordinator: Pacemaker's Designated Controller (DC). Null if there is none, and always with hbcored.
        generation: A number that changes with the state of the nodes and groups. It is not comparable between nodes.
        protection: The protection level of the cluster, with the gaps of all groups.
        links: The responding node's heartbeat links, with one entry for each link and peer.
        location_overrides: The pins and bans in effect.
        at: Unix time of the snapshot, by the responding node's clock.
        version: The hbcore release, or "Pacemaker" followed by its version.
        pings: The targets of the responding node's connectivity checks.
        state_overrides: The overrides that keep nodes in standby or groups stopped.
        alarms: The responding node's own alarms. Those of its peers are in `NodeStatus.alarms`.
        acknowledged: Acknowledgments of alarms.
        settings: The timing and policy settings in effect.
        fence_devices: The fence devices, as the responding node has checked them; a witness checks none. With
            Pacemaker, they are in `groups` too, and `checked_at` is the time of the last recorded operation.
        checks: The health checks that the responding node runs; in the merged view, those of all nodes.
        replicas: Both replicas of each DRBD resource. That of another node is as the responding node's DRBD sees it,
            unless the merged view has that node's own report.
        counters: The number of datagrams received on the heartbeat links, by class, such as "accepted" or
            "bad-signature".
        pending: The number of accepted commands that have not finished. With Pacemaker, the number of running resource
            operations.
        local_settings: The settings that the responding node has loaded. Null with Pacemaker.
        applying: The change in progress. Null if there is none, or if it is overdue; alarms then say why.
        reconciling: The groups whose committed definition a node that is up has yet to apply.
        accepted_risks: The acceptances in the responding node's configuration.
        other_partitions: In the merged view, the nodes that have answered although they are cut off.
        refusals: The commands that the state suggests, but that the responding node would refuse. They are not advised.
        roll: The responding node's part in the latest roll since it has booted; null if there is none. In the merged
            view, another node's part in a running roll that this one skips.
    """

    api: str
    cluster: str
    node: str
    coordinator: str | None
    generation: int
    quorum: Quorum
    protection: Protection
    nodes: list[NodeStatus]
    links: list[LinkStatus]
    groups: list[GroupStatus]
    location_overrides: list[LocationOverride]
    at: float = 0.0
    version: str = ""
    pings: list[PingNodeStatus] = []
    state_overrides: list[StateOverride] = []
    alarms: list[Alarm] = []
    acknowledged: list[Acknowledgment] = []
    settings: list[EffectiveSetting] = []
    fence_devices: list[FenceDeviceStatus] = []
    checks: list[CheckStatus] = []
    replicas: list[ReplicaStatus] = []
    counters: dict[str, int] = {}
    pending: int = 0
    local_settings: LocalSettings | None = None
    applying: ConfigProgress | None = None
    reconciling: list[str] = []
    accepted_risks: list[RiskAcceptance] = []
    other_partitions: list[PartitionStatus] = []
    refusals: list[CommandRefusal] = []
    label: str = ""
    roll: RollStatus | None = None

    @property
    def display_name(self) -> str:
        """The name by which people know the cluster."""
        return self.label or self.cluster

    def is_namesake(self, other: ClusterStatus) -> bool:
        """True if `other` comes from another cluster, whose node has the name of one that this node hears.

        A node's name may resolve to another site, where even the cluster's name is the same. The daemons there have
        other incarnations. One in common suffices, because a node may have restarted between the two statuses.
        Pacemaker has no incarnations, so the cluster's name and the addresses in corosync.conf must do.
        """
        if not any(node.name == other.node and node.contact == "two-way" for node in self.nodes):
            return False
        if self.is_pacemaker:
            own, theirs = ({address for node in one.nodes for address in node.addresses} for one in (self, other))
            is_elsewhere = bool(own and theirs) and own.isdisjoint(theirs)
            # During a migration, hbcored may still answer there. A Pacemaker that is down reports no name.
            return other.is_pacemaker and (is_elsewhere or other.cluster not in ("", self.cluster))
        runs = {(node.name, node.incarnation) for node in self.nodes if node.incarnation}
        return bool(runs) and runs.isdisjoint((node.name, node.incarnation) for node in other.nodes)

    @property
    def display_names(self) -> dict[str, str]:
        """The display name of each group, by ID."""
        return {group.name: group.display_name for group in self.groups}

    @property
    def reachable_nodes(self) -> list[str]:
        """The responding node and those in two-way contact with it, in the order of `nodes`."""
        return [node.name for node in self.nodes if node.contact in ("self", "two-way")]

    @property
    def all_alarms(self) -> list[Alarm]:
        """The responding node's own `alarms`, followed by those that only other nodes of its partition report."""
        alarms: dict[tuple[str, str, str], Alarm] = {}
        for alarm in (*self.alarms, *(alarm for node in self.nodes for alarm in node.alarms)):
            alarms.setdefault(alarm.identity, alarm)
        return list(alarms.values())

    @property
    def short_names(self) -> dict[str, str]:
        """The short name of each node, by its full name."""
        return build_short_names([node.name for node in self.nodes])

    def find_refusal(self, command: str) -> Message | None:
        """Return why the responding node would refuse an hbctl command line, if that is among `refusals`."""
        return next((item.reason for item in self.refusals if item.command == command), None)

    def find_node(self, name: str | None) -> NodeStatus | None:
        """Return the node with this full name, or None."""
        return next((node for node in self.nodes if node.name == name), None)

    def find_group(self, name: str | None) -> GroupStatus | None:
        """Return the group with this ID, or None."""
        return next((group for group in self.groups if group.name == name), None)

    def list_group_checks(self, group: GroupStatus) -> list[CheckStatus]:
        """Return the entries of `checks` for a group, sorted by resource, name and node.

        A node that has none for the group's own checks gets one without a name, with its state from `group.health`.
        """
        checks = [check for check in self.checks if check.group == group.name]
        listed = {check.node for check in checks if not check.resource}
        return sorted(checks, key=lambda check: (check.resource, check.name, check.node)) + [
            CheckStatus(node=node, group=group.name, name="", state=state)
            for node, state in group.health.items()
            if node not in listed
        ]

    def list_group_replicas(self, group: GroupStatus) -> list[ReplicaStatus]:
        """Return the entries of `replicas` for a group."""
        return [replica for replica in self.replicas if replica.group == group.name]

    @property
    def is_pacemaker(self) -> bool:
        """True if the status comes from Pacemaker rather than hbcored."""
        return self.version.startswith("Pacemaker")

    @property
    def software(self) -> str:
        """The name and version of the cluster software."""
        return self.version if self.is_pacemaker else f"hbcore {self.version}".strip()


class StatusForPeer(ClusterStatus, frozen=True, kw_only=True):
    """The result of "status-for-merging". What it adds concerns only other nodes, and is never stored.

    Attributes:
        is_commanding_leader: The node is executing a command that concerns Patroni's leader.
    """

    is_commanding_leader: bool = False


class FullStatusParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "full-status", which returns the merged view; see `ClusterStatus`.

    Unlike "status", it waits briefly for the other nodes to answer.
    """


class ChecksParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "checks", which returns the health checks of all reachable nodes.

    The times of a peer's checks are converted to the responding node's clock.
    """
