"""Events: the inputs of the engine.

An event reports something that has already happened; the engine decides how to react.

Each `tag` identifies the event in IPC and recordings, and must not change when the class is renamed.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Protocol

from msgspec import Struct

from hbcore.model.commands import CommandPlan
from hbcore.model.config import ConfigVersion
from hbcore.model.heartbeat import Heartbeat, InterfaceInfo, Proposal
from hbcore.model.replication import ReplicaState
from hbcore.model.timing import NO_TIMERS, TurnTimers


class OperationOutcome(StrEnum):
    """The result of a resource operation. UNKNOWN must never be treated as STOPPED."""

    OK = "ok"
    FAILED = "failed"
    RUNNING = "running"
    RUNNING_UNVERIFIED = "unproved"  # status succeeded, but so would a script that does not implement it
    STOPPED = "stopped"
    STOPPED_UNVERIFIED = "unreported"  # status did not say "running", but neither would a script without one
    UNCLEAR = "unclear"  # a script's status ended with a result that has no defined meaning
    UNSUPPORTED = "unsupported"  # the script has no status action, and printed its usage
    UNKNOWN = "unknown"
    REMOTE_UNRESPONSIVE = "held-up"  # status depends on another machine, which does not respond
    LATE = "late"  # not run: `not_after_ns` had passed
    NOT_READY = "unready"  # not run: this host lacks a required device, subnet or secret, or a current replica
    NOT_INSTALLED = "not-installed"  # status or start: this host lacks the agent, or a secret for a status


RUNNING_OUTCOMES = (OperationOutcome.RUNNING, OperationOutcome.RUNNING_UNVERIFIED)
UNEQUIPPED_OUTCOMES = (OperationOutcome.NOT_READY, OperationOutcome.NOT_INSTALLED)  # the host lacks something


class Actor(Struct, frozen=True):
    """The user who issued a command.

    `uid`, `login` and `name` are based on kernel credentials; the client supplies the rest.
    """

    uid: int = -1  # -1 if unknown
    login: int = -1  # login UID; -1 if unknown
    name: str = ""
    ssh: str = ""
    tool: str = ""
    reason: str = ""


class GroupEnvironment(Struct, frozen=True):
    """The network environment of a group on this host, and any problem that prevents it from starting here.

    Attributes:
        device: The interface for the group's addresses (a heartbeat interface if it has none), or "" if none is found.
        source: This node's own address on that interface, or "".
        ping_target: The ping node or gateway on that network, or "".
        problem: Message code of the reason why the group cannot start here, or "".
        no_carrier: The interfaces of the group's addresses that have no carrier.
        address_devices: (address, interface) for each of the group's addresses that is not on `device`.
        has_address: One of the group's addresses is configured on this host, by hbcored or anyone else.
        has_unlisted_disk: The group needs a disk that the `devices` of a storage fence device omit.
        may_be_paused: This host's watchdog must not be offered as proof, because it could be paused with the host.
    """

    group: str
    device: str = ""
    source: str = ""
    ping_target: str = ""
    problem: str = ""
    no_carrier: tuple[str, ...] = ()
    address_devices: tuple[tuple[str, str], ...] = ()
    has_address: bool = False
    has_unlisted_disk: bool = False
    may_be_paused: bool = False

    def device_of(self, ip: str) -> str:
        """Return the interface for one of the group's addresses."""
        return dict(self.address_devices).get(ip, self.device)


class InterfacesRead(Struct, frozen=True, tag="interfaces-read"):
    """The current state of the host's network interfaces."""

    interfaces: tuple[InterfaceInfo, ...]
    groups: tuple[GroupEnvironment, ...]
    lacks_sbd: bool = False  # this node is fenced through sbd, which is not running


class WallClockRead(Struct, frozen=True, tag="wall-clock-read"):
    """The current wall-clock time. It is used only for displayed dates and expiry times."""

    unix_ns: int


class HeartbeatReceived(Struct, frozen=True, tag="heartbeat-received"):
    """A heartbeat from a peer was accepted.

    Attributes:
        echo_sent_ns: When this node sent the heartbeat that is echoed, or 0 if none is.
        duplicate: The same heartbeat has already arrived on another link. This copy only shows that `link` works.
        rtt_ns: Round-trip time, excluding the time that the echo waited on the peer.
        turn_timers: See `PeerSession`. NO_TIMERS if they are unknown.
    """

    link: str
    at_ns: int
    heartbeat: Heartbeat
    echo_sent_ns: int = 0
    duplicate: bool = False
    rtt_ns: int = 0
    turn_timers: TurnTimers = NO_TIMERS


class UnreadableHeartbeat(Struct, frozen=True, tag="unreadable-heartbeat"):
    """A heartbeat with this cluster's ID and a valid signature arrived, but in the format of an incompatible version.

    Its sender is unknown, and it may be a replay.
    """

    at_ns: int


class PingReplied(Struct, frozen=True, tag="ping-replied"):
    """A ping node replied at `at_ns` to the request sent at `sent_ns`."""

    ping: str
    sent_ns: int
    at_ns: int


class ProbeReply(Struct, frozen=True):
    """The host with address `mac` replied to a probe for `ip`."""

    ip: str
    mac: bytes
    confirmed: bool  # it also replied to a unicast probe


class ProbeFinished(Struct, frozen=True, tag="probe-finished"):
    """A round of probes requested by `SendProbe` has ended."""

    probe: int
    started_ns: int
    ended_ns: int
    replies: tuple[ProbeReply, ...] = ()
    neighbours: bool = False  # at least one neighbor replied
    failed: bool = False  # a frame could not be sent, so the round is inconclusive, and silence proves nothing


class AddressObserved(Struct, frozen=True, tag="address-observed"):
    """Another host sent an ARP or NDP packet about one of the cluster's virtual IP addresses.

    Attributes:
        kind: "announce" (the sender has the address), "probe" (a request of the form that cluster nodes send) or
            "question" (an ordinary request).
    """

    device: str
    ip: str
    mac: bytes
    kind: str
    at_ns: int


class OperationFinished(Struct, frozen=True, tag="operation-finished"):
    """A resource operation requested by `RunOperation` has ended.

    Attributes:
        detail: The end of the agent's output, already truncated and sanitized.
        is_hard_error: The agent says that a restart on this node would not help.
    """

    op: int
    outcome: OperationOutcome
    detail: str = ""
    duration_ns: int = 0
    is_hard_error: bool = False


class StatePersisted(Struct, frozen=True, tag="state-persisted"):
    """The write requested by `PersistState` has ended."""

    seq: int
    error: str = ""  # errno name if the write failed


class ProcessStalled(Struct, frozen=True, tag="process-stalled"):
    """This node did not run during the interval: pulse or the daemon was paused, or the machine was suspended."""

    from_ns: int
    to_ns: int


class ReceiveQueueDrained(Struct, frozen=True, tag="receive-queue-drained"):
    """The pulse process had read all received heartbeats by `at_ns`.

    A peer's silence up to that time is therefore real, and not the result of a local backlog or stall.
    """

    at_ns: int


class SteadyStateBegan(Struct, frozen=True, tag="steady-state-began"):
    """The cluster is stable, so pulse stops forwarding routine heartbeats and ping replies to the daemon.

    Until `SteadyStateEnded`, the engine may assume that they arrive on time and that the peers' reports are unchanged.
    See `hbcore.engine.pulse.steady_state`.
    """

    at_ns: int
    links: tuple[tuple[int, str], ...]  # (node number, link name) of each working link
    pings: tuple[str, ...]  # ping nodes that reply


class SteadyStateEnded(Struct, frozen=True, tag="steady-state-ended"):
    """Pulse has resumed forwarding every heartbeat and ping reply to the daemon.

    The event carries the timestamps of the latest ones, which were not forwarded while the cluster was stable.

    Attributes:
        last_heartbeats: (node number, arrival time of its latest heartbeat, send time of the heartbeat it echoed).
        last_pings: (ping node, send time of the latest request that it answered).
    """

    last_heartbeats: tuple[tuple[int, int, int], ...]
    last_pings: tuple[tuple[str, int], ...]


class LeaseExpired(Struct, frozen=True, tag="lease-expired"):
    """Pulse could not renew a group's lease in time."""

    group: str
    at_ns: int
    refused: bool = False  # the kernel rejected the renewal: pulse was late, rather than isolated


class ElectionWon(Struct, frozen=True, tag="election-won"):
    """A majority has voted for this node to run a group."""

    group: int  # the group's ID in heartbeats
    at_ns: int


class GuardStatus(Struct, frozen=True, tag="guard-status"):
    """Whether the guard is installed: the nftables rules that silence a group's addresses when its lease expires."""

    error: str  # "" if installed, "lost" if removed externally, or an errno name if the kernel cannot provide it


class GroupsAbandoned(Struct, frozen=True, tag="groups-abandoned"):
    """The pulse process gave up these groups because the daemon was dead or hung for too long.

    See docs/design/processes.md#supervision.
    """

    released: tuple[tuple[str, int], ...]  # (group, epoch of the release)


class AddressRemoved(Struct, frozen=True, tag="address-removed"):
    """A virtual IP address was removed from this host by something other than hbcored."""

    ip: str
    at_ns: int


class DuplicateNodeName(Struct, frozen=True, tag="duplicate-node-name"):
    """Another live machine uses this node's name."""

    at_ns: int
    refused: bool  # this machine came later and no longer takes part in the cluster


class CarrierChanged(Struct, frozen=True, tag="carrier-changed"):
    """The link state of a network interface changed."""

    device: str
    up: bool
    mac_changed: bool = False  # the interface already had a carrier, and its MAC address changed


class CheckChanged(Struct, frozen=True, tag="check-changed"):
    """A health check has its first result, or has changed its state after `rise` or `fall` consecutive results.

    Attributes:
        group: The group that uses the check. A check that several groups share yields an event for each.
        check: `CheckDef.name`.
        passing: The new state; None if it is no longer known, because the checker process has failed.
        resource: The resource whose check this is, or "" for a check of the group.
        output: A short, sanitized description of the last result.
        started_ns: For a resource's check, the resource's `ResourceState.since_ns` when the check began to run. The
            engine ignores the event unless that is still the same, because it would concern an earlier start.
        is_recovering: The check fails, and the resource says that it is recovering from a crash by itself.
    """

    group: str
    check: str
    passing: bool | None
    resource: str = ""
    output: str = ""
    started_ns: int = 0
    is_recovering: bool = False


class ReplicaChanged(Struct, frozen=True, tag="replica-changed"):
    """The state of the DRBD resource `resource` on this node has changed, or was read for the first time."""

    resource: str
    state: ReplicaState


class OutdateFinished(Struct, frozen=True, tag="outdate-finished"):
    """The attempt requested by `OutdateReplica` has ended, and `state` was read afterward."""

    resource: str
    token: str  # copied from the request
    state: ReplicaState


class ExclusionRequested(Struct, frozen=True, tag="exclusion-requested"):
    """DRBD's fence-peer handler has been called for `resource`, or is still waiting for its answer.

    The state of the replica must have been read, and reported, after the handler began. `token` is random, is the same
    throughout one call, and has at most 32 hexadecimal digits.
    """

    resource: str
    token: str


class CommandReceived(Struct, frozen=True, tag="command-received"):
    """An operator issued an authorized command, and the engine is to execute it.

    `plan` is the command's plan, which the same engine has just built without refusing it.
    """

    command_id: int  # ID by which the client waits for completion
    plan: CommandPlan
    actor: Actor


class WatchdogStatus(Struct, frozen=True, tag="watchdog-status"):
    """The state of this machine's watchdog."""

    error: str  # why it is not running; "" if it is


class FenceDeviceReady(Struct, frozen=True, tag="fence-device-ready"):
    """A fence device of the node has answered a status query. The attempt waits for `PermitFence` or `CancelFence`.

    The answer is omitted on purpose: "off" proves nothing yet, since agents also report that for a suspended machine.
    """

    node: str


class FenceFinished(Struct, frozen=True, tag="fence-finished"):
    """A fencing attempt requested by `FenceNode` has ended."""

    node: str
    incarnation: int  # copied from the request
    error: str = ""  # "" if the device confirmed that the node is off
    is_lockout: bool = False  # the device only confirmed that the node cannot write to the shared disks


class NodeListMismatch(Struct, frozen=True, tag="node-list-mismatch"):
    """A machine with this cluster's key sends heartbeats based on a different node list."""

    at_ns: int


class ConfigPending(Struct, frozen=True, tag="config-pending"):
    """This node is ready to switch to a new configuration."""

    digest: int  # its ClusterConfig.digest(); 0 if no change is pending anymore


class VersionDamaged(Struct, frozen=True, tag="version-damaged"):
    """This node has committed version `number`, but runs an older one because the record is unreadable."""

    number: int


class StateConfirmed(Struct, frozen=True, tag="state-confirmed"):
    """An operator vouches that the overrides are complete again, after the state file was damaged."""


class VersionDeferred(Struct, frozen=True, tag="version-deferred"):
    """This node has committed a version that only a hot restart can load."""

    version: ConfigVersion
    is_compatible: bool  # see `hbcore.model.config_sync.is_compatible`


class ProposalChanged(Struct, frozen=True, tag="proposal-changed"):
    """What the heartbeats say about this node's edited files has changed."""

    proposal: Proposal


class AlarmsChanged(Struct, frozen=True, tag="alarms-changed"):
    """The summary of this node's alarms, which its heartbeats carry, has changed."""

    flags: int  # AlarmFlag bits


class ShutdownRequested(Struct, frozen=True, tag="shutdown-requested"):
    """The daemon received SIGTERM and must stop and hand over all groups."""


class Tick(Struct, frozen=True, tag="tick"):
    """One of the engine's deadlines may have passed."""


ObservedEvent = (
    WallClockRead
    | InterfacesRead
    | HeartbeatReceived
    | UnreadableHeartbeat
    | PingReplied
    | ProbeFinished
    | AddressObserved
    | OperationFinished
    | ProcessStalled
    | LeaseExpired
    | AddressRemoved
    | CarrierChanged
    | CheckChanged
    | ReplicaChanged
    | OutdateFinished
    | ExclusionRequested
    | GroupsAbandoned
    | ElectionWon
    | GuardStatus
    | ReceiveQueueDrained
    | SteadyStateBegan
    | SteadyStateEnded
    | DuplicateNodeName
    | NodeListMismatch
    | ConfigPending
    | VersionDeferred
    | VersionDamaged
    | StateConfirmed
    | ProposalChanged
    | AlarmsChanged
    | FenceDeviceReady
    | FenceFinished
    | WatchdogStatus
    | ShutdownRequested
    | Tick
)
Event = ObservedEvent | StatePersisted | CommandReceived


class EngineStep(Protocol):
    """A callback that passes events to the engine in one step and executes the resulting effects."""

    def __call__(self, *events: Event) -> None: ...
