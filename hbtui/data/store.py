"""The latest status from each target, the merged events, and recent latencies.

The feed is the only writer, and it runs on the event loop. Statuses are immutable and replaced as a whole, and memory
use is bounded. Callers pass in the time, in monotonic seconds.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from math import inf
from typing import Literal

from msgspec import Struct, field

from hbcore.api.client.public import PeerStatus, is_supported, merge_statuses
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.protocol import BackendCapabilities
from hbcore.api.schema.status import ClusterStatus
from hbtui.data.latency_history import LatencyHistory
from hbtui.data.outage_tracker import OutageTracker

STALE_AFTER_S = 3.0  # three missed updates: the server sends at least one a second (hbcore.api.schema)
MAX_EVENTS = 2000
SAME_FENCING_S = 3.0  # how far the nodes' timestamps of one Pacemaker fencing operation may differ
DENIED_CODES = ("socket-not-permitted", "remote-not-permitted", "not-permitted")
NO_DAEMON_CODES = ("no-daemon", "no-remote-daemon")

SourcePhase = Literal["connecting", "live", "lost", "history"]  # "history": a historical status (history_cursor.py)


class StatusSource(Struct):
    """One target's connection state and latest status.

    Attributes:
        target: The target as the user gave it; "" is the local daemon. For a discovered node, its first route.
        phase: The state of the connection.
        node: The name of the target's node, or "" until it is known.
        transport: The connection type to display: "local", "ssh" or "demo".
        role: The role that the server granted.
        capabilities: What the backend supports, or None if unknown.
        status: The latest status, which is kept when the connection is lost.
        received_at: When `status` arrived, in monotonic seconds.
        reason: Why the connection was lost.
        retry_at: When the next connection attempt is due, in monotonic seconds; infinite if there will be none.
        attempts: The number of failed connection attempts in a row.
        error_code: The message code of `reason`.
        discovered: The user did not name this target.
        is_witness: It was discovered as a witness, through which the configuration cannot be changed.
        interval_s: The expected time between two statuses.
        outdated: Since `status` arrived, a node with which it claims contact has reported this node as gone.
        contacts: `NodeStatus.contact` in `status`, by node.
    """

    target: str
    phase: SourcePhase = "connecting"
    node: str = ""
    transport: str = ""
    role: Role = "viewer"
    capabilities: BackendCapabilities | None = None
    status: ClusterStatus | None = None
    received_at: float = 0.0
    reason: str = ""
    retry_at: float = 0.0
    attempts: int = 0
    error_code: str = ""
    discovered: bool = False
    is_witness: bool = False
    interval_s: float = 1.0
    outdated: bool = False
    contacts: dict[str, str] = field(default_factory=dict)

    def age(self, now: float) -> float:
        return now - self.received_at

    def is_fresh(self, now: float) -> bool:
        """True if the status is live, not outdated and younger than `STALE_AFTER_S`. A historical one always is."""
        return self.phase == "history" or (
            self.status is not None and self.phase == "live" and not self.outdated and self.age(now) < STALE_AFTER_S
        )

    def is_current(self, now: float) -> bool:
        """True if the status is live, not outdated and not overdue, given how often the node is polled."""
        return self.phase == "live" and not self.outdated and self.age(now) < self.max_age_s

    @property
    def max_age_s(self) -> float:
        """The age at which the status is overdue. It exceeds `STALE_AFTER_S` for a node that is polled less often."""
        return STALE_AFTER_S + self.interval_s - 1.0

    @property
    def is_quorate(self) -> bool:
        return self.status is not None and self.status.quorum.quorate

    @property
    def is_untrusted(self) -> bool:
        """True if the connection needs the user to accept an unknown host key."""
        return self.phase == "lost" and self.error_code in ("host-key-untrusted", "host-key-refused")

    def supports(self, capability: str) -> bool:
        """True if the cluster's backend has an hbctl command, or one of `BackendCapabilities.queries`.

        Also True if the capabilities are not known yet, or if `capability` is "".
        """
        capabilities = self.capabilities
        return (
            not capability
            or capabilities is None
            or capability in capabilities.queries
            or is_supported(capability, capabilities.engine)
        )

    def has_option(self, option: str) -> bool:
        """True if the backend supports this option of `hbctl group add`."""
        return option in (self.capabilities or BackendCapabilities(engine="", verbs=[])).options

    @property
    def lacks_cluster(self) -> bool:
        """True if the host has never sent a status, because its daemon is not running or refuses the user.

        This does not apply to an explicit socket, for which the user expects a daemon.
        """
        is_host = not self.target or self.transport == "ssh"
        is_refused = self.phase == "lost" and self.error_code in (*NO_DAEMON_CODES, *DENIED_CODES)
        return is_host and is_refused and self.status is None

    @property
    def name(self) -> str:
        """The node's name once it is known, otherwise the target."""
        return self.node or self.target


def _may_replace(current: StatusSource, other: StatusSource) -> bool:
    """True unless `other` is still joining, or claims a contact with the displayed node which that node denies."""
    assert other.status is not None
    return not any(node.name == other.node and node.state == "joining" for node in other.status.nodes) and (
        other.contacts.get(current.node) != "two-way" or current.contacts.get(other.node) == "two-way"
    )


def _event_sort_key(event: ClusterEvent) -> tuple[float, str, int]:
    return event.at, event.node, event.id


class _MergedView(Struct, frozen=True):
    """The result of merging `own` with the other statuses. `expires_at` is when the first of those is overdue."""

    own: ClusterStatus
    merged: ClusterStatus
    expires_at: float


class StatusStore(Struct):
    """The latest status from each connection (`StatusSource`), with the events and latencies from all of them."""

    sources: dict[str, StatusSource] = field(default_factory=dict)
    events: list[ClusterEvent] = field(default_factory=list)
    event_count: int = 0  # total ever added, including those since discarded
    latencies: LatencyHistory = field(default_factory=LatencyHistory)
    outages: OutageTracker = field(default_factory=OutageTracker)
    _current_target: str = ""
    _view: _MergedView | None = None

    def add_source(self, target: str) -> StatusSource:
        return self.sources.setdefault(target, StatusSource(target))

    def publish(self, target: str, status: ClusterStatus, now: float) -> None:
        """Store a status that arrived from `target` at `now`."""
        source = self.sources[target]
        if source.is_witness and status.node != source.node:
            return  # a witness is not trusted, and must not pass for a server
        source.status = status
        source.received_at = now
        source.node = status.node
        source.contacts = {node.name: node.contact for node in status.nodes}
        source.outdated = False
        for other in self.sources.values():
            if source.contacts.get(other.node) in ("lost", "left") and other.contacts.get(source.node) == "two-way":
                other.outdated = True
        self.latencies.record(status, now)
        self._view = None

    def merge_view(self, source: StatusSource, now: float) -> ClusterStatus | None:
        """Return the status of `source`, merged with those of the other nodes that are not overdue."""
        if source.status is None:
            return None
        if self._view is None or self._view.own is not source.status or now >= self._view.expires_at:
            peers = []
            expires_at = inf
            for other in self.sources.values():
                if other is source or other.status is None or not other.is_current(now):
                    continue
                peers.append(PeerStatus(other.status, source.status.at + other.received_at - source.received_at))
                expires_at = min(expires_at, other.received_at + other.max_age_s)
            self._view = _MergedView(source.status, merge_statuses(source.status, peers), expires_at)
        return self._view.merged

    def add_events(self, events: Sequence[ClusterEvent]) -> int:
        """Merge events in chronological order, skipping duplicates, and return how many were new.

        An event's identity includes its time, because a restarted daemon may number its events from 1 again.
        """
        added = 0
        for event in events:
            key = (event.at, event.node, event.id)
            index = bisect_left(self.events, key, key=_event_sort_key)
            is_known = index < len(self.events) and _event_sort_key(self.events[index]) == key
            if not is_known and not self._is_same_fencing(event):
                self.events.insert(index, event)
                added += 1
        del self.events[:-MAX_EVENTS]
        self.event_count += added
        return added

    def _is_same_fencing(self, event: ClusterEvent) -> bool:
        """True if another node has reported this Pacemaker fencing. Each node records it with its own clock."""
        return event.code == "pcmk-fenced" and any(
            abs(other.at - event.at) < SAME_FENCING_S and other.text == event.text for other in self.events
        )

    def select_source(self, now: float) -> StatusSource | None:
        """Choose and return the connection whose status is displayed, or None if there are no connections.

        A fresh source is preferred, then one with quorum, then one that the user named, then a server; among equals,
        the current one is kept. If none is fresh, the current source is kept if it has a status; failing that, the one
        with the newest status is used.
        """
        current = self.sources.get(self._current_target)
        if current is not None and not current.discovered and current.is_quorate and current.is_fresh(now):
            return current
        fresh = [source for source in self.sources.values() if source.is_fresh(now)]
        if current is not None and current.is_fresh(now):
            fresh = [source for source in fresh if source is current or _may_replace(current, source)]
        candidates = (
            fresh
            or ([current] if current and current.status else [])
            or [source for source in self.sources.values() if source.status]
        )

        def rank(source: StatusSource) -> tuple[bool, bool, bool, bool, float]:
            is_fresh = source.is_fresh(now)
            return (
                is_fresh and source.is_quorate,
                is_fresh and not source.discovered,
                not source.is_witness,
                source is current,
                source.received_at,
            )

        best = max(candidates, key=rank, default=None)
        if best is None:
            return next(iter(self.sources.values()), None)
        self._current_target = best.target
        return best
