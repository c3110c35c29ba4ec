"""Effects: the outputs of the engine, which the daemon executes in order.

The daemon does not wait for `PersistState` to complete. The engine itself delays effects that depend on the write until
it receives `StatePersisted`.

Each `tag` identifies the effect in IPC and recordings, and must not change when the class is renamed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import StrEnum

from msgspec import Struct

from hbcore.model.config import ConfigVersion, GroupDef, Hook, HookEvent, Resource
from hbcore.model.events import Actor
from hbcore.model.heartbeat import NodeReport
from hbcore.model.override import Override
from hbcore.model.timing import NO_TIMERS, TakeoverTimers

# Logs an event on behalf of a component outside the engine: message code, its arguments, severity.
LogCallback = Callable[[str, Mapping[str, str], str], None]


class PublishReport(Struct, frozen=True, tag="publish-report"):
    """Give the pulse process the state of this node and its groups, to be sent in subsequent heartbeats.

    Attributes:
        urgent: Send a heartbeat on every link immediately.
        ping_targets: For each group in the report, the ping node or gateway that checks its network, or "". Pulse adds
            the age of the last reply, because it has the most recent value.
    """

    report: NodeReport
    urgent: bool = False
    ping_targets: tuple[str, ...] = ()


class HeldLease(Struct, frozen=True):
    """A lease that pulse renews for one group.

    Attributes:
        wire_id: The group's ID in heartbeats.
        ping_target: The ping node or gateway that checks the group's network, or "" if there is none.
        alone: A reply from any neighbor suffices for renewal, because the peer has been lost for long enough or has
            left, or the connectivity check is suspended. In majority mode: quorum is forced.
        removable: The group is non-exclusive and has addresses. Pulse removes them if the lease expires or no daemon
            manages them anymore.
        gated: The kernel guard (nftables rules) blocks the group's addresses when the lease expires.
        opened_ns: When the daemon last authorized unblocking the addresses. 0 if the group was found running, in which
            case pulse may keep them unblocked, but must not unblock them.
        needs_majority: Only a majority of votes renews the lease.
        grace_ns: How much longer than usual the lease lasts: the grace period of an exclusive group, otherwise 0.
        owned: This node owns the group, and has not merely found it running. The next daemon inherits that.
    """

    group: str
    wire_id: int
    ping_target: str
    alone: bool
    removable: bool
    gated: bool = False
    opened_ns: int = 0
    needs_majority: bool = False
    grace_ns: int = 0
    owned: bool = False


class SetLeases(Struct, frozen=True, tag="set-leases"):
    """Replace the set of leases (time-limited permissions to run a group) that the pulse process renews.

    Attributes:
        held: All current leases.
        undetermined: Groups whose local state a restarted daemon does not know yet. Pulse keeps their existing leases.
        at_risk: Exclusive groups that may have a resource running on this node, and for which the watchdog resets it
            unless they have a lease or a majority hears the node. None if it must reset the node in any case.
        frozen: Groups in maintenance. They have no lease, and their addresses must neither be blocked nor expire.
        disarm_watchdog: Every exclusive group is in maintenance, so nothing relies on the watchdog.
    """

    held: tuple[HeldLease, ...]
    undetermined: tuple[str, ...] = ()
    at_risk: tuple[str, ...] | None = ()
    frozen: tuple[str, ...] = ()
    disarm_watchdog: bool = False


class ReportEvidence(Struct, frozen=True, tag="report-evidence"):
    """Tell pulse that a host answered an ARP or NDP probe, which shows connectivity and may extend a lease."""

    group: str
    kind: str  # what replied: "base" (the peer's base address) or "neighbour" (any other host)
    sent_ns: int  # when the probe round started


class StoredGroup(Struct, frozen=True):
    """The persistent state of one group."""

    name: str
    epoch: int = 0
    assigned: bool = False  # ownership is assigned to this node
    failed: bool = False  # see GroupLifecycle.failed
    failbacks: tuple[int, ...] = ()  # Unix times, in seconds, of failbacks after an unplanned loss
    manual_failback: bool = False  # failback was too frequent and now requires the operator
    vote: str = ""  # the node voted for; stored for exclusive groups, whose votes must survive a restart
    vote_incarnation: int = 0  # the incarnation of that node which received the vote
    failed_earlier: bool = False  # see GroupLifecycle.failed_earlier
    located_services: int | None = None  # `hash_services` if Group.is_located; ignored after a restart of hbcored
    hook_state: str = ""  # see GroupHooks.state; ignored after a restart of hbcored, like the next field
    failed_hooks: tuple[HookEvent, ...] = ()
    frozen: bool = False  # see Group.frozen
    peer_protected: bool = False  # see Replica.peer_protected; survives a restart of hbcored only with the next field
    replicas_disconnected: bool = False  # every replica was UpToDate, and had no connection
    failed_before_restart: bool = False  # see GroupLifecycle; ignored after another restart of hbcored


class StoredConfirmation(Struct, frozen=True):
    """A stored confirmation, by a fence device or an operator, that the peer of a two-node cluster is off.

    It survives a reload, but not a stop of hbcored or a crash of pulse, during which the peer may have returned.
    """

    node: str
    local_incarnation: int  # the incarnation of this node that received it
    at_ns: int
    by_device: bool
    may_start_alone: bool = False  # see LocalMembership
    is_lockout: bool = False  # see `peer.Confirmation`


class StoredState(Struct, frozen=True):
    """The engine state that survives a restart of the daemon."""

    groups: tuple[StoredGroup, ...] = ()
    overrides: tuple[Override, ...] = ()
    peer_macs: tuple[bytes, ...] = ()
    peer_base_ips: tuple[str, ...] = ()
    own_macs: tuple[bytes, ...] = ()  # newest first; includes interfaces that no longer exist
    peer_off: StoredConfirmation | None = None
    known_timers: TakeoverTimers = NO_TIMERS  # this node's deadtime and grace period when its peer last heard it
    unverified_replicas: tuple[str, ...] = ()  # see Replica.unverified
    newest_version: ConfigVersion = ConfigVersion()  # see ConfigSync.newest
    has_compared_homes: bool = False  # see EngineState
    is_lost: bool = False  # see OverrideSet


class PersistState(Struct, frozen=True, tag="persist-state"):
    """Write the state to disk. Answered by `StatePersisted` with the same `seq`."""

    seq: int
    stored: StoredState


class RecordStage(StrEnum):
    """What this node last did with a resource that may be running."""

    SUSPECTED = "suspected"  # only a probe has failed, and no stop has succeeded since
    FOUND = "found"  # it was seen running, and the cluster has neither started nor adopted it
    STARTING = "starting"  # a start has begun, and has not succeeded
    STARTED = "started"
    STOPPING = "stopping"  # a stop has begun, and has not succeeded


class ResourceRecord(Struct, frozen=True):
    """The record of a resource that may be running on this node. The other fields are those of `ResourceState`."""

    name: str
    stage: RecordStage
    has_said_running: bool = False
    has_said_stopped: bool = False
    is_settling: bool = False
    long_start_since_ns: int = 0


class GroupRecord(Struct, frozen=True):
    """The records of one group's resources, in start order, and the definition that is needed to stop them."""

    definition: GroupDef
    resources: tuple[ResourceRecord, ...]
    primaries: tuple[str, ...] = ()  # the groups before which it stops, even if the configuration has lost them


class WriteRecord(Struct, frozen=True, tag="write-record"):
    """Replace a group's record before executing the next effect. It must survive hbcored, but not a reboot."""

    record: GroupRecord


class RunOperation(Struct, frozen=True, tag="run-operation"):
    """Run a resource agent. Answered by `OperationFinished` with the same `op`.

    A long start outlives the daemon. The group's next start of that resource waits for it, and a stop interrupts it.
    """

    op: int  # operation ID
    group: str
    resource: Resource
    operation: str  # start | stop | status
    timeout_ns: int
    not_after_ns: int = 0  # do not begin after this time; 0 means no deadline
    interval_ns: int = 0  # of a recurring monitor; 0 for a probe and any other operation
    is_exclusive: bool = True  # the group is exclusive
    due_ns: int = 0  # for a stop after a failure, `ResourceState.stop_due_ns`; otherwise 0

    @property
    def is_long_start(self) -> bool:
        return self.operation == "start" and self.resource.allows_long_start(self.is_exclusive)


class RunHook(Struct, frozen=True, tag="run-hook"):
    """Run one command of a hook. Answered by `OperationFinished` with the same `op`."""

    op: int  # operation ID
    group: str
    hook: Hook
    position: int  # its index among the commands of its event
    not_after_ns: int = 0  # do not begin after this time; 0 means no deadline


class CancelHook(Struct, frozen=True, tag="cancel-hook"):
    """Kill the command of a `RunHook`, or keep it from starting. That request is still answered."""

    op: int


class SendProbe(Struct, frozen=True, tag="send-probe"):
    """Send one round of ARP or NDP probes on an interface. Answered by `ProbeFinished` with the same `probe`."""

    probe: int  # probe ID
    device: str
    source: str  # sender IP address
    targets: tuple[str, ...]
    confirm: tuple[bytes, ...] = ()  # replies from these MAC addresses are verified by unicast
    neighbours: bool = False  # also probe some neighbors
    attempts: int = 3  # requests per target, 30 ms apart


class FenceNode(Struct, frozen=True, tag="fence-node"):
    """Fence a node. Answered by `FenceFinished`, after a `FenceDeviceReady` for each command that is to be sent."""

    node: str
    incarnation: int  # the incarnation of the node that fencing ends
    status_only: bool = False  # only query whether the node is off
    keep_off: bool = False  # the node must not come back by itself, or it could join a majority that excludes this node
    min_off_ns: int = 0  # how long the node stays off before it is powered on again
    lacks_sbd: bool = False  # fence_sbd would report success without resetting the node
    needs_power: bool = False  # a lockout from the shared disks would not help


class PermitFence(Struct, frozen=True, tag="permit-fence"):
    """Send the power-off command to the device that `FenceDeviceReady` has reported, once and without delay."""

    node: str
    lacks_sbd: bool = False  # as in `FenceNode`; it may have changed since


class CancelFence(Struct, frozen=True, tag="cancel-fence"):
    """Send no further command to the node's fence devices. The `FenceNode` request is still answered."""

    node: str


class AnnounceAddress(Struct, frozen=True, tag="announce-address"):
    """Repeat the gratuitous ARP for a virtual IP address of this node."""

    device: str
    ip: str


class LogEvent(Struct, frozen=True, tag="log-event"):
    """Add an entry to the event log. `severity` and `kind` are as in `hbcore.api.schema.events.ClusterEvent`."""

    code: str  # message code
    args: tuple[tuple[str, str], ...] = ()
    severity: str = "info"
    kind: str = "other"
    about: str = ""
    actor: Actor | None = None


class OutdateReplica(Struct, frozen=True, tag="outdate-replica"):
    """Mark the local disk of a DRBD resource as outdated. An `OutdateFinished` event always follows."""

    resource: str
    token: str = ""  # identifies the peer's request, if there is one


class Shutdown(Struct, frozen=True, tag="shutdown"):
    """Allow the daemon to exit."""

    clean: bool  # False if some group could not be stopped and released


Effect = (
    PublishReport
    | SetLeases
    | ReportEvidence
    | PersistState
    | WriteRecord
    | RunOperation
    | RunHook
    | CancelHook
    | SendProbe
    | FenceNode
    | PermitFence
    | CancelFence
    | OutdateReplica
    | AnnounceAddress
    | LogEvent
    | Shutdown
)
