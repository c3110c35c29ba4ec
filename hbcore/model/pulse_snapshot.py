"""What pulse tells a new daemon, after a hot restart or a crash of its predecessor.

Every timestamp is the original one, so no evidence appears newer than it is. Timestamps are 0 when not set.
See docs/design/processes.md#hot-restart.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.model.effects import HeldLease
from hbcore.model.heartbeat import NodeReport
from hbcore.model.timing import NO_TIMERS, TurnTimers


class PeerSnapshot(Struct, frozen=True):
    """The latest heartbeat that pulse has accepted from a peer.

    Attributes:
        heard_ns: When it arrived.
        heard_since_ns: Since when the peer had been heard without a restart or a deadtime of silence.
        echo_ns: The send time of the latest local heartbeat that the peer has echoed.
        turn_timers: See `PeerSession`.
    """

    incarnation: int
    report: NodeReport
    heard_ns: int
    heard_since_ns: int
    echo_ns: int
    turn_timers: TurnTimers = NO_TIMERS


class PulseSnapshot(Struct, frozen=True):
    """What pulse knows about this node and its peers. The defaults describe a node that has just started.

    Attributes:
        report: The report that this node's heartbeats carry, with its votes.
        reported_ns: When the previous daemon last sent a report.
        leases: The leases that have not expired, by group name.
        peers: The peers that have been heard, by node index.
        ping_answered_ns: By ping target, the send time of the latest request that it answered.
        stall_ended_ns: The end of pulse's latest stall, before which a peer's silence proves nothing.
        unreadable_ns: The time of the latest `UnreadableHeartbeat`.
    """

    report: NodeReport = NodeReport()
    reported_ns: int = 0
    leases: dict[str, HeldLease] = field(default_factory=dict)
    peers: dict[int, PeerSnapshot] = field(default_factory=dict)
    ping_answered_ns: dict[str, int] = field(default_factory=dict)
    stall_ended_ns: int = 0
    unreadable_ns: int = 0

    @property
    def votes(self) -> dict[int, int]:
        """The votes in `report`, by the group's wire ID."""
        return {group.group: group.vote for group in self.report.groups if group.vote}
