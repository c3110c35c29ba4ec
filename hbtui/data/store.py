"""The latest status from each target, the merged events, and recent latencies.

The feed is the only writer, and it runs on the event loop. Statuses are immutable and replaced as a whole, and memory
use is bounded. Callers pass in the time, in monotonic seconds.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import Literal

from msgspec import Struct, field

from hbcore.api.schema import Alarm, BackendCapabilities, ClusterEvent, ClusterStatus, Role
from hbtui.data.latency_history import LatencyHistory

STALE_AFTER_S = 3.0  # three missed updates: the server sends at least one a second (hbcore.api.schema)
MAX_EVENTS = 2000

SourcePhase = Literal["connecting", "live", "lost", "history"]  # "history": a historical status (history_cursor.py)


class StatusSource(Struct):
    """One target's connection state and latest status.

    Attributes:
        target: The target as the user gave it; "" is the local daemon.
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

    def age(self, now: float) -> float:
        return now - self.received_at

    def is_fresh(self, now: float) -> bool:
        """True if the status is live and younger than `STALE_AFTER_S`. A historical status is always fresh."""
        return self.phase == "history" or (
            self.status is not None and self.phase == "live" and self.age(now) < STALE_AFTER_S
        )

    def supports(self, capability: str) -> bool:
        """True if the cluster's backend supports an action, edit or query, named as in `BackendCapabilities`.

        Also True if the capabilities are not known yet, or if `capability` is "".
        """
        capabilities = self.capabilities
        return (
            not capability
            or capabilities is None
            or capability in (*capabilities.verbs, *capabilities.edits, *capabilities.queries)
        )

    def has_option(self, option: str) -> bool:
        """True if the backend supports this option of `hbctl group add`."""
        return option in (self.capabilities or BackendCapabilities(engine="", verbs=[])).options

    @property
    def name(self) -> str:
        """The node's name once it is known, otherwise the target."""
        return self.node or self.target


def sort_alarms(alarms: Iterable[Alarm]) -> list[Alarm]:
    """Return the critical alarms followed by the others, each newest first."""
    return sorted(alarms, key=lambda alarm: (alarm.severity != "critical", -alarm.since))


def _event_sort_key(event: ClusterEvent) -> tuple[float, str, int]:
    return event.at, event.node, event.id


class StatusStore(Struct):
    """The latest status from each connection (`StatusSource`), with the events and latencies from all of them."""

    sources: dict[str, StatusSource] = field(default_factory=dict)
    events: list[ClusterEvent] = field(default_factory=list)
    event_count: int = 0  # total ever added, including those since discarded
    latencies: LatencyHistory = field(default_factory=LatencyHistory)
    _current_target: str = ""

    def add_source(self, target: str) -> StatusSource:
        return self.sources.setdefault(target, StatusSource(target))

    def publish(self, target: str, status: ClusterStatus, now: float) -> None:
        """Store a status that arrived from `target` at `now`."""
        source = self.sources[target]
        source.status, source.received_at, source.node = status, now, status.node
        self.latencies.record(status, now)

    def add_events(self, events: Sequence[ClusterEvent]) -> int:
        """Merge events in chronological order, skipping duplicates, and return how many were new.

        An event's identity includes its time, because a restarted daemon may number its events from 1 again.
        """
        added = 0
        for event in events:
            key = (event.at, event.node, event.id)
            index = bisect_left(self.events, key, key=_event_sort_key)
            if index == len(self.events) or _event_sort_key(self.events[index]) != key:
                self.events.insert(index, event)
                added += 1
        del self.events[:-MAX_EVENTS]
        self.event_count += added
        return added

    def select_source(self, now: float) -> StatusSource | None:
        """Choose and return the connection whose status is displayed, or None if there are no connections.

        The current source is kept while it is fresh, and is otherwise replaced by the most recently updated fresh one.
        If none is fresh, the current source is kept if it has a status; failing that, the one with the newest status is
        used.
        """
        current = self.sources.get(self._current_target)
        if current is not None and current.is_fresh(now):
            return current
        fresh = [source for source in self.sources.values() if source.is_fresh(now)]
        candidates = (
            fresh
            or ([current] if current and current.status else [])
            or [source for source in self.sources.values() if source.status]
        )
        best = max(candidates, key=lambda source: source.received_at, default=None)
        if best is None:
            return next(iter(self.sources.values()), None)
        self._current_target = best.target
        return best
