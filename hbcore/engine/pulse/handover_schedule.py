"""Time a hot restart so that the leases survive it (docs/design/processes.md#hot-restart).

A node misses the heartbeats that arrive during its handover. At the normal rate, the wait for the next heartbeat and
its echo could then use up a lease, so the rate is raised before and after it.

Nodes with different node lists ignore each other, so a lease must also bridge the time between the first and the last
handover. How long a daemon takes to exit depends on the load and the disk, so the pulses then wait for each other.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hbcore.engine.pulse.peer_session import PeerSession
from hbcore.model.config import MS, NEVER, SECOND, Timing
from hbcore.model.heartbeat import NodeReport

RATE_FACTOR = 5
LEAD_NS = 100 * MS  # time to renew the leases, and to reach a peer that has missed the first announcement
MAX_WAIT_NS = 2 * SECOND  # well within the time for which pulse runs without a daemon
RECOVERY_INTERVALS = 3


class HandoverSchedule(Struct):
    """When pulse hands over to its successor, and how long the rate of heartbeats is raised.

    Attributes:
        timing: The cluster's timing parameters.
        due_ns: When the old pulse hands over; NEVER unless it is waiting for that.
        recovered_ns: When the new pulse returns to the normal rate.
    """

    timing: Timing
    due_ns: int = NEVER
    recovered_ns: int = 0

    @property
    def is_waiting(self) -> bool:
        return self.due_ns != NEVER

    def is_rate_raised(self, now_ns: int) -> bool:
        """True while heartbeats are sent RATE_FACTOR times as often as usual."""
        return self.is_waiting or now_ns < self.recovered_ns

    def poll(self, peers: Iterable[PeerSession], now_ns: int) -> bool:
        """Begin or continue to wait for those of `peers` that are live. Return True when it is time to hand over."""
        are_ready = not self._list_awaited(peers, now_ns)
        self.due_ns = min(self.due_ns, now_ns + (LEAD_NS if are_ready else MAX_WAIT_NS))
        return now_ns >= self.due_ns

    def would_strand_peer(self, peers: Iterable[PeerSession], digest: int, now_ns: int) -> bool:
        """True if a live peer could not follow, because it no longer announces the new configuration's `digest`."""
        return any(report.config_digest != digest for report in self._list_awaited(peers, now_ns))

    def _list_awaited(self, peers: Iterable[PeerSession], now_ns: int) -> list[NodeReport]:
        """Return the reports of the live peers whose daemons have not exited."""
        live = (peer for peer in peers if not peer.left and now_ns - peer.last_heard_ns < self.timing.deadtime_ns)
        return [peer.report for peer in live if peer.report is not None and not peer.report.is_handing_over]

    def cancel(self) -> None:
        self.due_ns = NEVER

    def record_takeover(self, now_ns: int) -> None:
        """Record that this pulse has taken over from its predecessor."""
        self.recovered_ns = now_ns + RECOVERY_INTERVALS * self.timing.keepalive_ns
