"""The effects that `PulseCore` returns. The pulse event loop executes them in order.

`RenewLeases` must be executed through `leases.run_renewals()`, and its results must be passed to
`PulseCore.on_renewal_results()` before any other input.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.events import (
    DuplicateNodeName,
    ElectionWon,
    GroupsAbandoned,
    GuardStatus,
    HeartbeatReceived,
    LeaseExpired,
    PingReplied,
    ProcessStalled,
    ReceiveQueueDrained,
    SteadyStateBegan,
    SteadyStateEnded,
    UnreadableHeartbeat,
)
from hbcore.model.heartbeat import Heartbeat


class SendHeartbeat(Struct, frozen=True):
    """Send the heartbeat on every link immediately."""

    heartbeat: Heartbeat


class SendPing(Struct, frozen=True):
    """Send one echo request to a ping target."""

    target: str


class ForwardEvent(Struct, frozen=True):
    """Send an event to the daemon.

    Attributes:
        event: The event to send.
        deferrable: The event is routine and may wait until this node's next heartbeat.
        preceded_by: If set, a notice that routine events are no longer filtered out. It must be sent before `event`.
    """

    event: (
        HeartbeatReceived
        | UnreadableHeartbeat
        | PingReplied
        | LeaseExpired
        | ProcessStalled
        | GroupsAbandoned
        | ElectionWon
        | GuardStatus
        | ReceiveQueueDrained
        | DuplicateNodeName
        | SteadyStateBegan
        | SteadyStateEnded
    )
    deferrable: bool = False
    preceded_by: SteadyStateEnded | None = None


class LeaseRenewal(Struct, frozen=True):
    """A request to let a group's addresses carry traffic until its lease ends.

    The group's gate is the nftables entry that lets this traffic pass. It is closed once that entry has expired.

    Attributes:
        group: The group name.
        until_ns: When the lease ends.
        open_gate: Open the gate even if it is closed. Set for newly granted ownership, and after the gate was recreated
            under a valid lease.
    """

    group: str
    until_ns: int
    open_gate: bool


class RenewLeases(Struct, frozen=True):
    """Execute all renewals that are due together, with one kernel transaction per step."""

    renewals: tuple[LeaseRenewal, ...]


class RebuildGuard(Struct, frozen=True):
    """Reinstall the guard's missing nftables rules, with every guarded address blocked.

    The outcome must be passed to `LeaseTable.on_guard_rebuilt()`.
    """


class CloseGates(Struct, frozen=True):
    """Block, in nftables, the addresses of groups that this node no longer owns."""

    groups: tuple[str, ...]


class RemoveAddresses(Struct, frozen=True):
    """Block and then remove the addresses of non-exclusive groups that are unmanaged or whose lease expired."""

    groups: tuple[str, ...]


class RefreshAddresses(Struct, frozen=True):
    """Extend the address lifetime (valid_lft) of groups with a valid lease.

    The limited lifetime is a slower fallback for the nftables guard, which blocks an address when its lease expires.
    """

    groups: tuple[str, ...]


class UnguardAddresses(Struct, frozen=True):
    """Keep the addresses of groups in maintenance up without hbcored: remove their gates and extend their lifetime."""

    groups: tuple[str, ...]


PulseEffect = (
    SendHeartbeat
    | SendPing
    | ForwardEvent
    | RenewLeases
    | RebuildGuard
    | CloseGates
    | RemoveAddresses
    | RefreshAddresses
    | UnguardAddresses
)
