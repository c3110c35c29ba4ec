"""The message types of the control API, which `hbctl --json` prints and the TUI displays.

The protocol is JSON-RPC 2.0 with one message per line. The server's first line is a `ServerHello`. A request looks like
this:

    {"jsonrpc": "2.0", "id": 1, "method": "status", "params": {}}

`hbcore.api.methods` lists the methods. After "subscribe", the server also sends two kinds of notification: "status"
with a `ClusterStatus`, on every change and at least once a second, and "event" with a `ClusterEvent`.

The API changes only by addition, and nothing is renamed. Unknown fields are ignored, so a client understands every
server with the same major version in `API_VERSION`.

Texts are English. A field such as `text_ref` has the code and arguments of the text beside it; see `TextStruct`.

The class docstrings are exported to docs/reference/api.json, so they use JSON's null, true and false. "Unix time" is in
seconds, and "the responding node" is the node to which the client is connected.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, ClassVar, Literal

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import force_setattr

from hbcore.messages.coded_text import CodedText, MessageRef, is_within_limits, with_ref

API_VERSION = "1.0"
HOOKS_RESOURCE = "hooks"  # as `OutputParams.resource`, selects the hooks of a group
MAX_PIN_DURATION_S = 365 * 86400
MAX_UNDO_ID_CHARS = 4000  # below the length at which strings are truncated
UNDO_VERB = "undo"
ACTION_UNDO_PREFIX = "a"  # begins every `ActionPlan.undo_id`, and no `ApplyResult.undo_id`

NodeState = Literal["online", "standby", "maintenance", "offline", "joining", "unclean", "fencing"]
LinkState = Literal["up", "late", "one-way", "down"]
CheckState = Literal["passing", "failing", "unknown", "follower"]
ReplicationState = Literal[
    "in-sync", "resyncing", "degraded", "disconnected", "down", "io-suspended", "split-brain", "unknown"
]
GroupState = Literal["started", "starting", "stopped", "stopping", "failed", "blocked", "unknown", "maintenance"]
MonitorGap = Literal["", "disabled", "missing"]
ProtectionLevel = Literal["full", "address", "two-node", "none"]
Role = Literal["viewer", "operator", "admin"]
PeerCredential = Literal["authkeys", "witness", "server"]
Scope = Literal["all", "local", "foreign", "failback"]
Operation = Literal["start", "stop", "status"]
AgentClass = Literal["script", "lsb", "ocf", "systemd"]
JobId = Annotated[str, msgspec.Meta(pattern="^[0-9a-f]{16}$", max_length=16)]


class ApiStruct(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Base of all messages. They are immutable and keyword-only, and decoding ignores unknown fields."""


class TextStruct(ApiStruct, frozen=True, kw_only=True):
    """Base of the structures that carry a message.

    The field named by `TEXT_FIELD` has the text. The field with the suffix "_ref" has the code and arguments, from
    which a client translates it. Assigning a `CodedText` to the first fills in the second. The reference is absent for
    free text, and is dropped if it is too large. Its code may differ from the structure's own `code`.
    """

    TEXT_FIELD: ClassVar[str] = "text"

    def __post_init__(self) -> None:
        name = self.TEXT_FIELD
        text = getattr(self, name)
        if isinstance(text, CodedText):
            force_setattr(self, name, str(text))
            force_setattr(self, f"{name}_ref", text.ref)
        ref = getattr(self, f"{name}_ref")
        if ref is not UNSET and not is_within_limits(ref):
            force_setattr(self, f"{name}_ref", UNSET)

    def __hash__(self) -> int:
        return hash(getattr(self, self.TEXT_FIELD))  # the default would fail on the reference, which is a dict

    @property
    def coded(self) -> str:
        """The message text as a string that also carries its code and arguments, so that it stays translatable."""
        ref = getattr(self, f"{self.TEXT_FIELD}_ref")
        return with_ref(getattr(self, self.TEXT_FIELD) or "", None if ref is UNSET else ref)


class Message(TextStruct, frozen=True, kw_only=True):
    """A human-readable message with a code for programs.

    Attributes:
        code: A stable identifier. Match on this, not on the text.
        text: The message in English.
        text_ref: The catalog code and arguments from which a client can translate `text`. Absent for free text. Every
            field with the suffix "_ref" in this API works the same way.
    """

    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET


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
            cluster is healthy; see docs/internals/safety.md.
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
        state: "joining" if the node has not been heard yet or has not finished joining. "unclean" if resources may be
            running there unmanaged. "fencing" occurs only with Pacemaker.
        contact: The responding node's heartbeat contact with this node.
            "self": It is the responding node.
            "two-way": Each receives the other's heartbeats.
            "one-way": Its heartbeats arrive, but do not acknowledge the responding node's.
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


class CheckStatus(TextStruct, frozen=True, kw_only=True):
    """One health check of a group or resource on one node. A resource's check is listed only where it runs.

    Attributes:
        node: The node that runs the check.
        group: The `GroupStatus.name` of the group.
        name: The name of the check.
        resource: The resource whose check this is; "" for a check of the group.
        kind: "http", "tcp", "run", "systemd" or "link".
        state: It changes only after `rise` or `fall` consecutive results. "unknown" if there is no recent result.
            "follower" if a check with `leader: true` does not pass, which is no fault.
        since: Unix time at which `state` last changed; null if it never has.
        checked_at: Unix time at which the last run ended; null if there has been none.
        output: The outcome of the last run, with the end of a command's output.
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
        failover_blocker: Why the group could not fail over now. Null if it could, or if it is not started.
        has_checks: Whether the group or one of its resources has a health check, even if there is no result.
        health: The combined result of the group's health checks on each node, from the heartbeats. Empty if it has no
            checks.
        maintenance: With hbcored, "pending" until a requested maintenance has taken effect, then "on", and "ending"
            from `hbctl maintenance off` until the group is managed again. Otherwise "off".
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
    failover_blocker: Message | None = None
    has_checks: bool = False
    health: dict[str, CheckState] = {}
    maintenance: Literal["off", "pending", "on", "ending"] = "off"

    @property
    def display_name(self) -> str:
        """The group's title, or its name if it has none."""
        return self.title or self.name

    @property
    def is_down(self) -> bool:
        """True if the group should run but does not. A group in transition or in an unknown state is not down."""
        return self.target_state == "started" and self.state in ("stopped", "failed", "blocked")

    def is_active_on(self, node: str) -> bool:
        """True if the group runs or may be running on the node. A group that is stopping is being released."""
        if node not in self.nodes:
            return False
        if self.state == "maintenance":
            return any(resource.node == node and resource.state != "stopped" for resource in self.resources)
        return self.state in ("starting", "started", "blocked")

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
    """

    group: str
    node: str
    kind: Literal["pin", "ban"]
    by: str
    at: str
    expires: str | None
    reason: str | None


class StateOverride(ApiStruct, frozen=True, kw_only=True):
    """An operator's override of the state of a node or group. It lasts until it is reverted.

    Attributes:
        kind: "standby" or "maintenance" for a node, and "stopped" or "group-maintenance" for a group.
        subject: The name of the node or group.
        by: The user who set it; "" if unknown.
        at: When it was set, in ISO 8601 format and UTC; "" if unknown.
        reason: The operator's comment, if any.
    """

    kind: str
    subject: str
    by: str = ""
    at: str = ""
    reason: str = ""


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


class ClusterStatus(ApiStruct, frozen=True, kw_only=True):
    """A snapshot of the cluster, as seen by one node.

    "status" returns what that node knows by itself. "full-status" returns the merged view, in which the owner of each
    group supplies its details, and each node its own alarms, checks and replicas.

    Attributes:
        api: The API version, as MAJOR.MINOR.
        cluster: The name of the cluster.
        node: The responding node, which took the snapshot.
        coordinator: Pacemaker's Designated Controller (DC). Null if there is none, and always with hbcored.
        generation: A number that changes with the state on which plans depend; see `Action.generation`. It is not
            comparable between nodes.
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
            Pacemaker, fence devices are in `groups`.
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


class ActorInfo(ApiStruct, frozen=True, kw_only=True):
    """The user and program that issued a command.

    With hbcored, `uid`, `login` and `name` are derived from the kernel's credentials. The other fields are supplied by
    the client and are not verified.

    Attributes:
        uid: The user ID of the client process; null if unknown.
        login: Its login user ID, which sudo does not change; null if unknown.
        name: The user name of `login`, or of `uid` if there is no login user ID; "" if unknown.
        ssh: The origin of the client's SSH session, from SSH_CONNECTION; "" if there is none.
        tool: The name of the client program, such as "hbctl".
        reason: The operator's comment on the command.
    """

    uid: int | None = None
    login: int | None = None
    name: str = ""
    ssh: str = ""
    tool: str = ""
    reason: str = ""


EventSeverity = Literal["info", "warning", "error"]


class ClusterEvent(TextStruct, frozen=True, kw_only=True):
    """An entry in the cluster's event log.

    `at`, `node` and `id` together identify an event, whichever node reports it.

    Attributes:
        id: An increasing sequence number, assigned by `node`.
        at: Unix time of the event.
        node: The node on which it occurred.
        code: A stable identifier of the type of event.
        kind: A broad category, from which the TUI chooses a symbol.
        subject: The name of the affected node, group, link or other object; "" if there is none.
        actor: The user whose command caused the event; otherwise null.
    """

    id: int
    at: float
    node: str
    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    severity: EventSeverity = "info"
    kind: Literal["link", "failure", "fence", "move", "standby", "start", "stop", "config", "node", "other"] = "other"
    subject: str = ""
    actor: ActorInfo | None = None


class StatusDelta(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """The changes between two consecutive `ClusterStatus` snapshots in the history.

    `nodes`, `links` and `groups` contain only the entries that changed, each in full. Every other field replaces the
    field of the same name in the previous status, and is absent or null if that did not change.
    """

    nodes: list[NodeStatus] = []
    links: list[LinkStatus] = []
    groups: list[GroupStatus] = []
    quorum: Quorum | None = None
    protection: Protection | None = None
    location_overrides: list[LocationOverride] | None = None
    state_overrides: list[StateOverride] | None = None
    pings: list[PingNodeStatus] | None = None
    alarms: list[Alarm] | None = None
    acknowledged: list[Acknowledgment] | None = None
    settings: list[EffectiveSetting] | None = None
    fence_devices: list[FenceDeviceStatus] | None = None
    checks: list[CheckStatus] | None = None
    replicas: list[ReplicaStatus] | None = None
    version: str | None = None
    accepted_risks: list[RiskAcceptance] | None = None


class HistoryRecord(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """One entry in a node's history. It has exactly one of `snapshot`, `changes` and `event`.

    Values that change constantly, such as counters and the ages of links, are not recorded.

    Attributes:
        at: Unix time of the entry.
        snapshot: A full status.
        changes: The changes since the previous status.
        event: An event from any node.
        booted: The machine has booted since the previous record.
    """

    at: float
    snapshot: ClusterStatus | None = None
    changes: StatusDelta | None = None
    event: ClusterEvent | None = None
    booted: bool = False


class HistoryParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "history", which returns one segment of a node's history.

    Attributes:
        at: The Unix time that the segment should cover. If none does, the nearest segment is returned.
        node: The node whose history to read; "" for the responding node.
    """

    at: float
    node: str = ""


class HistorySegment(ApiStruct, frozen=True, kw_only=True):
    """A contiguous part of one node's history.

    Attributes:
        node: The node that recorded it.
        records: The records in the order written. The first, if there is any, has a full status.
        next_start: Unix time at which the next segment begins; null if this is the newest.
        previous_start: Unix time at which the previous segment begins; null if this is the oldest.
        now: The current Unix time by the clock of `node`.
    """

    node: str
    records: list[HistoryRecord] = []
    next_start: float | None = None
    previous_start: float | None = None
    now: float = 0.0


class PlannedEffect(ApiStruct, frozen=True, kw_only=True):
    """One expected consequence of an action or a configuration change.

    Attributes:
        kind: What happens to `subject`.
            "stop", "start", "move": It stops, starts or moves to another node.
            "keep": It stays where it is.
            "override": An override is set or removed, or failures are cleared.
            "mode": Its mode changes, as when a node enters standby or is fenced.
            "blocked": It should start or move, but cannot.
        subject: The name of a group, resource or node.
        group: If `subject` is one resource of a group that is being stopped or changed, that group; otherwise "".
        node: The node on which it happens; for a move, the source.
        to: The destination of a move. With Pacemaker, also the node of an "override" and the operation of a "mode".
        outage_ms: The expected downtime of a move; null if it is unknown.
        is_measured: `outage_ms` is the downtime of the group's last such move. Otherwise it follows from the timers.
        message: An explanation, such as why the group is blocked.
    """

    kind: Literal["stop", "start", "move", "keep", "override", "mode", "blocked"]
    subject: str
    group: str = ""
    node: str | None = None
    to: str | None = None
    outage_ms: float | None = None
    is_measured: bool = False
    message: Message | None = None

    @property
    def in_place_operation(self) -> Literal["restart", "reload", ""]:
        """What happens to a resource that stays on `node`, or "" for any other effect."""
        if self.kind == "move" and self.node == self.to:
            return "restart"
        return "reload" if (self.kind, self.to) == ("mode", "reload") else ""

    def display_subject(self, display_names: Mapping[str, str]) -> str:
        """Return `subject` for display: a group by its name, and a resource of a named group as GROUP/RESOURCE."""
        if self.group:
            title = display_names.get(self.group, self.group)
            return self.subject if title == self.group else f"{title}/{self.subject}"
        return self.subject if self.kind == "mode" else display_names.get(self.subject, self.subject)


class ActionPlan(ApiStruct, frozen=True, kw_only=True):
    """A preview of what an action would do.

    Attributes:
        action: The `verb` of the action.
        command: The equivalent command line.
        generation: The `ClusterStatus.generation` on which the plan is based.
        effects: The expected consequences.
        warnings: Risks that the operator should read before confirming.
        refusal: Why the action would be refused; null if it is allowed.
        level: The confirmation that a client should require: 1 for none, 2 to show the plan and ask, 3 to have the user
            type a name, 4 to add a countdown to that. 0 if there is nothing to confirm.
        undo_id: The ID that undoes the action; "" if it cannot be undone. Use the one in the result of "act".
        unchanged: Why the action would change nothing; otherwise null. Such an action is accepted, and "wait" reports
            whether its effect is really in place.
    """

    action: str
    command: str
    generation: int
    effects: list[PlannedEffect]
    warnings: list[Message]
    refusal: Message | None
    level: int
    undo_id: str = ""
    unchanged: Message | None = None

    @property
    def changed(self) -> bool:
        """True if executing the action changes anything."""
        return self.refusal is None and self.unchanged is None

    @property
    def stopped_group(self) -> str:
        """The first group that the action stops, or "". Its name confirms an action that names no group itself."""
        return next((effect.group or effect.subject for effect in self.effects if effect.kind == "stop"), "")


class Action(ApiStruct, frozen=True, kw_only=True):
    """An operator's command. "plan" previews it, and "act" executes it.

    Attributes:
        verb: The command. `BackendCapabilities.verbs` lists those available. hbcored has the following.
            "standby", "online": Put `node` in standby, or take it out of standby.
            "takeover": Move the groups in `scope` to `node`.
            "group-start", "group-stop": Start or stop `group`.
            "group-restart": Restart the services of `group` on its current node.
            "group-move": Move `group` to `node` and pin it there.
            "group-unpin": Remove the pin of `group`.
            "cleanup": Clear the failures of `group`.
            "group-clear": Do both "group-unpin" and "cleanup".
            "fence": Fence `node`.
            "force-quorum": Let the responding node run groups without a majority.
            "drbd-promote": Start `group` on the responding node, although its DRBD replica may be stale. Requires
                admin.
            "maintenance-on", "maintenance-off": Begin or end the maintenance of `node`, `group` or else the cluster.
            "undo": Restore the overrides and placement that the action with `undo_id` has changed.
            "acknowledge": Record that an operator has seen `alarm`.
            "group-inherit": Transfer overrides to `group` when a configuration change renames it. Requires admin.
            "if-off": Forecast the failure of `node`. Preview only.
            "shutdown": Forecast stopping hbcored on the responding node. Preview only.
        scope: The groups affected by "standby" and "takeover", as in heartbeat's hb_standby and hb_takeover: "all",
            "local" (those that prefer `node`), "foreign" (those that prefer another node) or "failback" (like "foreign"
            for "standby", and like "local" for "takeover").
        reason: The operator's comment, which is recorded with the command.
        generation: The `generation` of the plan that the user confirmed. If the state has changed since, the action is
            refused with the code "state-changed". Null skips this check.
        confirm_off: For "fence": use no fence device, because the operator confirms that the node is already off.
        ignore_arp: With `confirm_off`: the node is off even if the network answers ARP or NDP for it. This has no
            effect with Pacemaker, which does not probe.
        tool: The name of the client program. Defaults to the one given in "hello".
        resource: For "cleanup", a resource of `group`, and for "group-restart", the first resource to restart; null
            for all. For "group-inherit", the group's former name.
        duration_s: For a command that pins or bans groups, the time after which that ends; 0 for until it is cleared.
        also: For "if-off", further nodes that fail at the same time.
        alarm: For "acknowledge", the `code` and `subject` of the alarm, separated by a space.
        undo_id: For "undo", an `ActionPlan.undo_id`. For "group-inherit", the overrides that the group had earlier.
    """

    verb: str
    node: str | None = None
    group: str | None = None
    scope: Scope = "all"
    reason: str = ""
    generation: int | None = None
    confirm_off: bool = False
    ignore_arp: bool = False
    tool: str = ""
    resource: str | None = None
    duration_s: Annotated[int, msgspec.Meta(ge=0, le=MAX_PIN_DURATION_S)] = 0
    also: list[str] = []
    alarm: str = ""
    undo_id: Annotated[str, msgspec.Meta(max_length=MAX_UNDO_ID_CHARS)] = ""


class ActionResponse(ApiStruct, frozen=True, kw_only=True):
    """The result of "act". An accepted action may not have taken effect yet.

    Attributes:
        accepted: The action is being executed. If false, `plan.refusal` has the reason.
        plan: The plan that is being executed, or was refused.
        command_id: The ID to pass to "wait" to wait for the outcome; 0 if there is nothing to wait for.
    """

    accepted: bool
    plan: ActionPlan
    command_id: int = 0


class SettleResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "wait": the outcome of an accepted action.

    Attributes:
        done: The action has finished, successfully or not. False if the wait timed out.
        ok: The action had its intended effect.
        messages: What has failed or is still outstanding.
        elapsed_ms: How long the action took, or has taken so far.
    """

    done: bool
    ok: bool
    messages: list[Message]
    elapsed_ms: float = 0.0


class BackendCapabilities(ApiStruct, frozen=True, kw_only=True):
    """The features that the cluster software supports. A client should offer only these.

    Attributes:
        engine: "hbcore" or "pacemaker".
        verbs: The supported values of `Action.verb`.
        edits: The supported changes to the configuration of groups: "add", "edit", "delete", and "disable" for a
            resource.
        queries: The supported optional queries: the methods "full-status", "output", "checks", "directors" and
            "history", and "fence-agents" for `AgentsParams.fencing`.
        scopes: The supported values of `Action.scope`.
        options: The options of `hbctl group add` that a form should offer as fields.
    """

    engine: str
    verbs: list[str]
    edits: list[str] = []
    queries: list[str] = []
    scopes: list[str] = msgspec.field(default_factory=lambda: ["all", "local", "foreign", "failback"])
    options: list[str] = msgspec.field(default_factory=lambda: ["prefer", "name", "note"])


class ServerHello(ApiStruct, frozen=True, kw_only=True):
    """The first line that the server sends, on the socket or through `hbctl stdio`, and the result of "hello".

    Attributes:
        product: Always "hbcore", whichever backend is in use.
        version: The server's hbcore release.
        api: The API version, as MAJOR.MINOR. Client and server must have the same major version.
        role: The client's role. A viewer can read and preview, an operator can also execute actions, and an admin can
            also read and change the configuration.
        node: The name of the responding node.
        cluster: The name of its cluster.
        capabilities: The supported features; null if the server predates this field.
        peer_credential: On a connection through the tunnel, what the responding node has proved; otherwise null. The
            caller's own tunnel sets it in the first line, and it must be ignored in the result of "hello".
    """

    product: str
    version: str
    api: str
    role: Role
    node: str = ""
    cluster: str = ""
    capabilities: BackendCapabilities | None = None
    peer_credential: PeerCredential | None = None


class EmptyPayload(ApiStruct, frozen=True, kw_only=True):
    """The parameters of a method that takes none, or the result of one that returns nothing."""


class HelloParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "hello", with which a client introduces itself.

    Attributes:
        role: The role to use for the rest of the connection. It can only lower the current role; null keeps it.
        tool: The name of the client program, which is recorded with its commands.
        ssh: The client's SSH_CONNECTION. Only its first word, the address, is displayed. Once set, it cannot be
            changed on the same connection.
        node: Set only for connections from another cluster node, to the name of that node. The server then returns only
            its own events, output, directors and history, and sends no "status" notifications.
        witness: That node has proved a witness's credential, so the connection may still fetch committed versions
            after its role is lowered. It is ignored unless the current role is admin.
    """

    role: Role | None = None
    tool: str = ""
    ssh: str = ""
    node: str = ""
    witness: bool = False


class PingReply(ApiStruct, frozen=True, kw_only=True):
    """The result of "ping". `now` is the server's Unix time; null if it does not tell."""

    now: float | None = None


class EventsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "events", which returns the newest matching events, oldest first.

    Attributes:
        since: Return only events at or after this Unix time; null for all retained events.
        limit: The maximum number of events. The server clamps it to between 1 and 1000.
        group: Return only events that concern the group with this ID; "" for all.
        node: Return only events that occurred on this node or concern it; "" for all.
        severity: Return only events that are at least this severe.
    """

    since: float | None = None
    limit: int = 100
    group: str = ""
    node: str = ""
    severity: EventSeverity = "info"


class SettleParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "wait", which waits until an accepted action has finished.

    Attributes:
        command_id: The `command_id` of an `ActionResponse` or `ApplyResult`.
        timeout_s: How long to wait, at most 3600. A timeout does not cancel the action.
    """

    command_id: int
    timeout_s: float = 60.0


class ExclusionParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "fence-peer", with which DRBD's handler asks whether a replica may continue without its peer.

    Attributes:
        resource: The name of the DRBD resource.
        token: Up to 32 random hexadecimal digits, which are the same throughout one call of the handler.
    """

    resource: str
    token: Annotated[str, msgspec.Meta(pattern="^[0-9a-f]+$", max_length=32)]


class ExclusionAnswer(ApiStruct, frozen=True, kw_only=True):
    """The result of "fence-peer".

    Attributes:
        result: "peer-outdated" or "peer-off" if the replica may continue, "refused" if it must not, and "pending" if
            the request has to be repeated.
    """

    result: Literal["peer-outdated", "peer-off", "refused", "pending"]


class OutputParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "output", which returns the output of a resource's latest operations.

    Attributes:
        resource: The name of a resource in `group`, or "hooks" for its hooks.
        operation: The operation of interest; null for all.
    """

    group: str
    resource: str
    operation: Operation | None = None


class OperationOutput(TextStruct, frozen=True, kw_only=True):
    """The result and output of the latest run of one resource operation on one node.

    Attributes:
        outcome: "ok" or "failed"; for a status operation, "running", "stopped", "unknown" or "unproved" (it
            succeeded, but the script may not implement it).
        exit_code: The exit code, or the negated number of the signal that ended the process; null if there was neither.
        detail: A description of the outcome.
        at: Unix time at which the operation finished.
        duration_ms: Its duration.
        lines: The last 64 KiB of its output. A very long line is split into several entries.
        node: The node on which it ran.
        event: For a command of a hook, its event, such as "active"; `operation` is then "start". Otherwise "".
    """

    TEXT_FIELD: ClassVar[str] = "detail"

    group: str
    resource: str
    operation: Operation
    outcome: str
    exit_code: int | None
    detail: str
    detail_ref: MessageRef | UnsetType = UNSET
    at: float
    duration_ms: float
    lines: list[str]
    node: str = ""
    event: str = ""


MAX_JOURNAL_ENTRIES = 100


class JournalParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "journal", which returns up to 100 journal entries of a resource's systemd unit.

    Attributes:
        group: The ID of a group.
        resource: The name of a resource in `group`; for a Pacemaker clone, without "@NODE".
        node: The node whose journal to read; "" for the responding node. With Pacemaker, it must be that node.
        after: The `cursor` of an earlier result, to get the entries that follow it; "" for the last entries.
    """

    group: str
    resource: str
    node: str = ""
    after: str = ""


class JournalEntry(ApiStruct, frozen=True, kw_only=True):
    """One message in a unit's journal.

    Attributes:
        at: Its Unix time.
        source: The name of the program that wrote it, as that program gives it.
        text: Its first 1000 bytes, without control characters and with known secrets masked.
    """

    at: float
    source: str
    text: str


class JournalExcerpt(ApiStruct, frozen=True, kw_only=True):
    """Consecutive entries of the journal of one unit on one node.

    Attributes:
        node: The node on which they were written.
        unit: The name of the unit; "" if the resource has none.
        entries: The entries, oldest first.
        cursor: The position of the last entry that has been returned so far; "" if there is none.
        resource: In the output of hbctl, the name of the resource; otherwise "".
        error: In the output of hbctl, why the journal could not be read; otherwise null.
    """

    node: str
    unit: str = ""
    entries: list[JournalEntry] = []
    cursor: str = ""
    resource: str = ""
    error: Message | None = None


class AgentsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "agents", which lists the names of the installed agents.

    Attributes:
        kind: List only agents of this class; null for all classes.
        fencing: List fence agents instead of resource agents. Only the Pacemaker backend returns any.
    """

    kind: AgentClass | None = None
    fencing: bool = False


class AgentParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "agent", which describes one agent.

    Attributes:
        name: The agent as written in haresources: "ocf:heartbeat:Filesystem", "systemd:apache2", "lsb:nginx" or the
            name of a script. With Pacemaker, also a fence agent such as "stonith:fence_ipmilan".
    """

    name: str


class AgentParameter(ApiStruct, frozen=True, kw_only=True):
    """One parameter of an agent, from its metadata.

    Attributes:
        type: The declared type of the value, such as "string", "integer" or "boolean".
        default: The default value; null if there is none.
        summary: A one-line description.
        description: The long description.
        choices: The permitted values if the type is "select"; otherwise empty.
    """

    name: str
    required: bool
    type: str
    default: str | None
    summary: str
    description: str
    choices: list[str] = []


class AgentDetails(ApiStruct, frozen=True, kw_only=True):
    """The description of an agent.

    Attributes:
        kind: The calling convention: "heartbeat", "lsb", "ocf" or "systemd"; "drbd" for the built-in `drbddisk`;
            "stonith" for a Pacemaker fence agent.
        path: The path of the agent on the responding node; "" if unknown.
        summary: A one-line description.
        description: The lines of the long description.
        parameters: Its parameters, required ones first.
        problem: Why the description is missing or incomplete; otherwise null.
    """

    name: str
    kind: str
    path: str
    summary: str
    description: list[str]
    parameters: list[AgentParameter]
    problem: Message | None = None


class NodeChange(ApiStruct, frozen=True, kw_only=True):
    """A change of the node list, which each node applies to the `node` and `ucast` lines of its ha.cf.

    ha.cf is not replicated, because the rest of it may differ between nodes.

    Attributes:
        add: The name of the node to add; "" for none.
        remove: The name of the node to remove; "" for none. If both are set, the new node replaces the old one.
        ucast: The `ucast` lines to add for the new node, each as "INTERFACE ADDRESS".
        removed_addresses: The addresses whose `ucast` lines are removed.
    """

    add: str = ""
    remove: str = ""
    ucast: list[str] = []
    removed_addresses: list[str] = []


class DirectiveEdit(ApiStruct, frozen=True, kw_only=True):
    """Directives to remove from and add to ha.cf, each written as its words with single spaces.

    Attributes:
        node: The only node that makes this edit; "" for all.
        remove: The first words of the directives to remove, such as "deadtime" or "ucast eth1".
        add: The directives to add, unless they exist.
    """

    node: str = ""
    remove: list[str] = []
    add: list[str] = []


class HaCfChange(ApiStruct, frozen=True, kw_only=True):
    """A change that each node applies to its own ha.cf.

    Attributes:
        revert: The IDs of earlier versions, newest first. Each node first reverts what they did to its links and other
            node-specific directives.
        edits: The edits to make afterward, in order.
        continues: The previous version is an intermediate step of the same command; both are undone together.
    """

    revert: list[str] = []
    edits: list[DirectiveEdit] = []
    continues: bool = False


class ConfigVersionInfo(ApiStruct, frozen=True, kw_only=True):
    """One version of the replicated configuration files: haresources, hbcore.yaml and ldirectord.cf.

    Attributes:
        id: Identifies the version on all nodes; "" for the files on disk.
        number: Its number, which is higher than that of every ancestor.
        ancestors: The number and the digest of each ancestor, in four bytes each. Empty in the result of "versions".
        incomplete: The node has learned it from heartbeats, and lacks its author and its changes to ha.cf.
        digest: A digest of these files.
        at: Unix time at which the version was created.
        by: The user who created it.
        command: The command line that created it.
        reason: The operator's comment, if any.
        files: The contents by file name, in base64; null for a file that does not exist. Empty in the result of
            "versions". "install-config" also takes the secret files that they refer to, as "secrets/NAME".
        nodes: The change that the version makes to the node list in each node's ha.cf; null if there is none.
        ha_cf: Its other changes to ha.cf; null if there are none. Empty in the result of "versions".
        undo_record: The overrides and placement that it changed, in an internal format; "" if it cannot be undone.
            Empty in the result of "versions".
    """

    id: str
    number: Annotated[int, msgspec.Meta(ge=0, lt=2**29)] = 0
    ancestors: Annotated[bytes, msgspec.Meta(max_length=8192)] = b""
    incomplete: bool = False
    digest: str
    at: float = 0.0
    by: str = ""
    command: str = ""
    reason: str = ""
    files: dict[str, bytes | None] = {}
    nodes: NodeChange | None = None
    ha_cf: HaCfChange | None = None
    undo_record: Annotated[str, msgspec.Meta(max_length=MAX_UNDO_ID_CHARS)] = ""


class ConfigVersionsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "versions". A witness must set `for_witness`, which omits the commands and their reasons."""

    for_witness: bool = False


class ConfigVersionParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "version", which returns the configuration version `id` with its files.

    The ID "" returns the current files, including ha.cf. A witness must set `for_witness`, which omits the files, the
    command and the reason of a version that has no witness or contains a secret.
    """

    id: str
    for_witness: bool = False


class SecretsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "secrets", by which nodes compare their secret files and fetch missing ones.

    Attributes:
        files: The files to return, each as "secrets/NAME".
    """

    files: list[str] = []


class SecretsResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "secrets".

    Attributes:
        digests: The SHA-256 of each resource's secret that the node can read, by path.
        files: The contents of the requested files that the node has, in base64.
    """

    digests: dict[str, str] = {}
    files: dict[str, bytes] = {}


class ValidateConfigParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "validate-config", which runs `hbctl check` on proposed files without installing them.

    Attributes:
        files: The files to check in place of the node's own, as in `ConfigVersionInfo.files`.
        nodes: A proposed change to the node list in the node's ha.cf, if any.
        ha_cf: Other proposed changes to that file, if any.
    """

    files: dict[str, bytes | None]
    nodes: NodeChange | None = None
    ha_cf: HaCfChange | None = None


class ForecastParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "forecast-config", which returns the stops, moves and starts that new groups would cause.

    Attributes:
        groups: The new definitions, in an internal format that only nodes of the same release share.
    """

    groups: bytes


class RecoveryEventParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "log-recovery", which logs a stage of the recovery from a DRBD split brain.

    Attributes:
        stage: "confirmed" before anything is discarded, and then "resolved" or "failed".
        group: The `GroupStatus.name` of the group.
        discarded: The node whose copy is overwritten.
        kept: The node whose copy is kept.
        by: The user who confirmed the recovery.
        reason: That user's comment.
    """

    stage: Literal["confirmed", "resolved", "failed"]
    group: str
    discarded: str
    kept: str
    by: str
    reason: str = ""


class ConfigFinding(TextStruct, frozen=True, kw_only=True):
    """A problem found in the configuration.

    Attributes:
        code: A stable identifier of the kind of problem.
        location: Its location, as FILE or FILE:LINE. With Pacemaker, the name of the group.
        values: The values that `text` mentions, as written in the configuration.
    """

    severity: Literal["error", "warning", "note"]
    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    location: str
    values: list[str] = []


class ValidateConfigResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "validate-config".

    Attributes:
        findings: The problems that the proposed files would introduce. Existing problems are omitted, unless they would
            keep the node from starting.
        config_digest: The node's `NodeStatus.config_digest` once it has loaded the files; "" if they cannot be loaded.
        base: The digest of the node's shared files on disk.
        version: Its committed version.
        ha_cf_base: The digest of its current ha.cf, for `InstallConfigParams.ha_cf_base`.
        ha_cf_diff: The lines of a unified diff of its ha.cf.
        settings: The node's `ClusterStatus.local_settings` once it has loaded the files; null if they cannot be loaded.
        subnets: The subnets of each of the node's interfaces.
    """

    findings: list[ConfigFinding]
    config_digest: str = ""
    base: str = ""
    version: VersionRef = VersionRef()
    ha_cf_base: str = ""
    ha_cf_diff: list[str] = []
    settings: LocalSettings | None = None
    subnets: dict[str, list[str]] = {}


class InstallConfigParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "install-config", which commits a version on a node if it descends from that node's.

    Attributes:
        version: The version to install, including its files.
        ha_cf_base: The digest that the node's ha.cf must have; "" to accept any.
    """

    version: ConfigVersionInfo
    ha_cf_base: str = ""


class InstallConfigResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "install-config".

    Attributes:
        refusal: Why the files were not replaced; null on success.
    """

    refusal: Message | None = None


class InventoryParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "inventory", which lists the services and disks of each node.

    Attributes:
        local_only: List only those of the responding node.
    """

    local_only: bool = False


class ServiceInfo(ApiStruct, frozen=True, kw_only=True):
    """A script, systemd unit or OCF agent that is installed on a node.

    Attributes:
        name: The service as it would be written in haresources.
        summary: A one-line description; "" if it has none.
        restriction: Why it is unsuitable for a group: "address" if a virtual IP must be written directly instead,
            "promotable" if it works only with promotion, or "wrapper" if it only starts other units. Otherwise "".
    """

    name: str
    summary: str = ""
    restriction: str = ""


class DiskInfo(ApiStruct, frozen=True, kw_only=True):
    """A block device that has a file system.

    Attributes:
        path: A path that persists across reboots, if there is one; otherwise the same as `device`.
        device: The current kernel device path, such as "/dev/sdb1".
        fs: The type of the file system.
        label: The label of the file system; "" if it has none.
        size: The size in bytes.
        mount_point: The mount point; "" if it is not mounted.
    """

    path: str
    device: str
    fs: str
    label: str = ""
    size: int = 0
    mount_point: str = ""


class DrbdResourceInfo(ApiStruct, frozen=True, kw_only=True):
    """A DRBD resource that is defined for a node, with the block device of each volume."""

    name: str
    devices: list[str]


class NodeInventory(ApiStruct, frozen=True, kw_only=True):
    """The services, disks, OCF agents and DRBD resources on one node that could be added to a group."""

    node: str
    services: list[ServiceInfo]
    disks: list[DiskInfo]
    agents: list[ServiceInfo] = []
    drbd_resources: list[DrbdResourceInfo] = []


class LvsServer(TextStruct, frozen=True, kw_only=True):
    """A real server of a virtual service.

    Attributes:
        endpoint: Its address and port.
        name: Its host name, if the configuration uses one.
        weight: Its configured weight.
        state: "up" or "down" according to its health check, or "unknown" before the first result. "drained" if it is up
            but receives no new connections. "fallback" for the fallback server, which is listed only while in use.
        since: Unix time at which its health last changed; null if unknown.
        detail: A description of the latest health check result.
        connections: The number of active connections; null on a node that is not balancing the service.
    """

    TEXT_FIELD: ClassVar[str] = "detail"

    endpoint: str
    name: str = ""
    weight: int = 1
    state: Literal["up", "down", "drained", "unknown", "fallback"] = "unknown"
    since: float | None = None
    detail: str = ""
    detail_ref: MessageRef | UnsetType = UNSET
    connections: int | None = None


class LvsService(ApiStruct, frozen=True, kw_only=True):
    """A virtual service of a load balancer.

    Attributes:
        endpoint: Its address and port, or "mark NUMBER" for a firewall mark.
        name: The same with the host name that the configuration uses; "" if that equals `endpoint`.
        title: Its `servicename` in the configuration, if any.
        scheduler: The IPVS scheduler, such as "rr" or "wlc".
        servers: Its real servers.
    """

    endpoint: str
    name: str = ""
    title: str = ""
    scheduler: str = ""
    servers: list[LvsServer] = []


class LvsDirector(ApiStruct, frozen=True, kw_only=True):
    """The state of one load balancer on one node.

    Attributes:
        file: The path of its configuration file, in ldirectord.cf format.
        serving: The node's kernel is balancing connections for it now.
        services: Its virtual services.
        errors: Errors that keep it from balancing or from reading its file.
        current: The current contents of the file have been applied.
    """

    node: str = ""
    file: str = ""
    serving: bool = False
    services: list[LvsService] = []
    errors: list[Message] = []
    current: bool = False


class FullStatusParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "full-status", which returns the merged view; see `ClusterStatus`.

    Unlike "status", it waits briefly for the other nodes to answer.
    """


class ChecksParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "checks", which returns the health checks of all reachable nodes.

    The times of a peer's checks are converted to the responding node's clock.
    """


class DirectorsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "directors", which returns the load balancers of all reachable nodes."""


class GroupConfigParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "group-config", which returns the configuration of `group`."""

    group: str


class ResourceConfigInfo(ApiStruct, frozen=True, kw_only=True):
    """The settings of one resource that the configuration spells out.

    Attributes:
        name: As in `ResourceStatus.name`.
        policy: Its policy, by key in hbcore.yaml, such as "monitor" or "on_fail".
        check: Its health check, by option of `hbctl resource check`, such as "http" or "interval".
    """

    name: str
    policy: dict[str, str] = {}
    check: dict[str, str] = {}


class GroupConfigInfo(ApiStruct, frozen=True, kw_only=True):
    """The configuration of one group.

    Attributes:
        preferred_node: Its preferred node. With Pacemaker, any number of nodes, separated by spaces.
        resources: Its resources in haresources syntax. With hbcored, they include their `params`, the first one gives
            the group its name, and "****" stands for a value that an edit keeps, such as a password.
        note: The comment above it in haresources. With Pacemaker, its description.
        exclusive: As in `GroupStatus.exclusive`, or null if that is derived from the resources.
        title: As in `GroupStatus.title`.
        relations: Its constraints. Each key is the option of `hbctl group` that sets one, such as "starts-after", and
            each value is a list of names separated by spaces.
        members: The settings of each item of `resources`.
        failback: That setting in hbcore.yaml; "" if it is omitted.
        checks: The group's health checks by name, each as in `ResourceConfigInfo.check`.
        all_fail: That setting in hbcore.yaml; "" if it is omitted.
        stale_data: That setting in hbcore.yaml; "" if it is omitted.
        clone: "yes" for a Pacemaker clone, "promotable" for a promotable one, and otherwise "".
        meta: Its meta attributes with Pacemaker. Those of a standalone resource are in the policy of its member.
    """

    preferred_node: str
    resources: list[str]
    note: str = ""
    exclusive: bool | None = None
    title: str = ""
    relations: dict[str, str] = {}
    members: list[ResourceConfigInfo] = []
    failback: str = ""
    checks: dict[str, dict[str, str]] = {}
    all_fail: str = ""
    stale_data: str = ""
    clone: str = ""
    meta: dict[str, str] = {}


class RequestParams(ApiStruct, frozen=True, kw_only=True):
    """Base of the parameters that carry an administrative request."""

    request: msgspec.Raw
    config_dir: str = ""
    local_only: bool = False


class QueryParams(RequestParams, frozen=True, kw_only=True):
    """Parameters of "query", which answers a request that changes nothing.

    Attributes:
        request: One of the queries under "requests" in the schema, where the type of its result is given too.
        config_dir: As in `DraftParams`.
        local_only: As in `DraftParams`.
    """


class DraftParams(RequestParams, frozen=True, kw_only=True):
    """Parameters of "draft", which validates and previews a change.

    Attributes:
        request: One of the changes under "requests" in the schema.
        config_dir: Another configuration directory than the node's. Only `hbctl stdio --direct` accepts this, because
            it has no more privileges than its user.
        local_only: Change only this node's files, even if the cluster is running.
    """


class SettingChange(ApiStruct, frozen=True, kw_only=True):
    """A top-level setting whose effective value changes, whether or not the request names it.

    Attributes:
        key: The name of the setting, as in `hbctl config set`.
        old: Its value before the change, for display; "" if it has none.
        new: Its value after the change, likewise.
    """

    key: str
    old: str
    new: str


class DraftResult(ApiStruct, frozen=True, kw_only=True):
    """A preview of what a configuration change would do.

    Attributes:
        command: The equivalent command line.
        files: The lines of a unified diff, by file name.
        findings: The problems that validation found, by node.
        stops: The groups that are stopped before the change is made.
        deletes: With hbcored, the groups that the new configuration no longer has.
        down: The nodes that are down and will receive the change when they return.
        base: A digest of what the preview is based on, for `ApplyParams.base`.
        refusal: Why the change cannot be made; otherwise null.
        effects: The stops, moves and starts that the change would cause.
        steps: What the change would do besides editing `files`, such as enabling a unit or storing a secret.
        settings: The top-level settings whose effective value would change.
        display_names: The display name of each group, by its ID.
        details: Values specific to the request, which `hbctl --json` prints at the top level.
    """

    command: str
    files: dict[str, list[str]] = {}
    findings: dict[str, list[ConfigFinding]] = {}
    stops: list[str] = []
    deletes: list[str] = []
    down: list[str] = []
    base: str = ""
    refusal: Message | None = None
    effects: list[PlannedEffect] = []
    steps: list[Message] = []
    settings: list[SettingChange] = []
    display_names: dict[str, str] = {}
    details: dict[str, Any] = {}

    @property
    def has_restarts(self) -> bool:
        """True if the change restarts a running resource, on its node or as part of another group."""
        moves = (effect for effect in self.effects if effect.kind == "move")
        return any(effect.group or effect.in_place_operation for effect in moves)

    @property
    def changed(self) -> bool:
        """True if applying the request would change anything."""
        return bool(self.files or self.steps)

    @property
    def has_errors(self) -> bool:
        return any(finding.severity == "error" for findings in self.findings.values() for finding in findings)


class ApplyParams(RequestParams, frozen=True, kw_only=True):
    """Parameters of "apply", which starts a job that makes a change. The job continues if the client disconnects.

    Attributes:
        request: As in the `DraftParams` of the preview.
        config_dir: As in the `DraftParams` of the preview.
        local_only: As in the `DraftParams` of the preview.
        job_id: 16 random hexadecimal digits, to pass to "job". Repeating a call with the same ID starts nothing.
        base: The `DraftResult.base` of the preview that the user confirmed. If it is out of date, the change is
            refused.
        reason: The operator's comment, which is stored with the change.
        wait: After loading the change, wait until it has taken effect, for example until a new group runs.
        by: Ignored in requests. The server replaces it with the name of the authenticated user.
    """

    job_id: JobId
    base: str
    reason: str = ""
    wait: bool = True
    by: str = ""


class ApplyResult(ApiStruct, frozen=True, kw_only=True):
    """The outcome of a change.

    Attributes:
        changed: Something was changed. False if everything was already as requested, or the change was refused.
        refusal: Why the change was not made or, if `changed` is true, did not take effect; null on success.
        messages: What was done, and what remains to be done.
        version: With hbcored, the number of the new configuration version.
        config_digest: With hbcored, the digest of the new configuration. A node has loaded the change once its
            `NodeStatus.config_digest` has this value.
        group: With Pacemaker, the name of the group after the change; "" if there is none.
        undo_id: The ID with which the request "undo-change" reverts the change; "" if it cannot be undone.
        details: Like `DraftResult.details`, which they extend and override.
    """

    changed: bool = False
    refusal: Message | None = None
    messages: list[Message] = []
    version: int = 0
    config_digest: str = ""
    group: str = ""
    undo_id: str = ""
    details: dict[str, Any] = {}


class JobParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "job", which reports on a change. It works on any connection to the node that runs the job.

    Attributes:
        job_id: The `ApplyParams.job_id` of the change.
        offset: The number of progress messages that the client has already received.
    """

    job_id: JobId
    offset: Annotated[int, msgspec.Meta(ge=0)] = 0


class JobStatus(ApiStruct, frozen=True, kw_only=True):
    """The result of "apply" and "job".

    Attributes:
        job_id: The job's ID.
        progress: The progress messages after `JobParams.offset`, oldest first.
        result: The outcome; null while the job is running.
    """

    job_id: str
    progress: list[Message] = []
    result: ApplyResult | None = None


class RpcError(TextStruct, frozen=True, kw_only=True):
    """A JSON-RPC error object.

    Attributes:
        code: A standard JSON-RPC 2.0 error code, or -32000 (refused), -32001 (not permitted), -32002 (too many requests
            in progress) or -32003 (too many clients).
        message: The error message in English.
        data: A stable identifier of the error, such as "role-too-low".
    """

    TEXT_FIELD: ClassVar[str] = "message"

    code: int
    message: str
    message_ref: MessageRef | UnsetType = UNSET
    data: str = ""


ABSENT = msgspec.Raw()


class RpcRequest(ApiStruct, frozen=True, kw_only=True, tag_field="jsonrpc", tag="2.0"):
    """A JSON-RPC request. If it has no `id`, the server responds only to report an error."""

    method: str
    id: int | None = None
    params: msgspec.Raw = msgspec.Raw(b"{}")


class RpcResponse(ApiStruct, frozen=True, kw_only=True, omit_defaults=True, tag_field="jsonrpc", tag="2.0"):
    """A JSON-RPC response or notification from the server.

    A response has `id` and either `result` or `error`. A notification has `method` and `params`, and no `id`. An unused
    `result` or `params` is `ABSENT` and is omitted from the JSON, never null.
    """

    id: int | UnsetType | None = UNSET
    result: msgspec.Raw = ABSENT
    error: RpcError | None = None
    method: str | None = None
    params: msgspec.Raw = ABSENT
