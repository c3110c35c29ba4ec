"""The store: what each node last told us, how old that is, and what was measured lately.

Owns the snapshots by target and the merged events; everything a screen shows comes from here.
Invariant: one writer (the feed, on the event loop); snapshots are immutable and replaced whole; memory is bounded.
Must not know widgets or transports; time is handed in (monotonic seconds).
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import Literal

from msgspec import Struct, field

from hbcore.api.schema import Alarm, BackendCapabilities, ClusterEvent, ClusterStatus, Role
from hbtui.state.latency_history import LatencyHistory

STALE_AFTER_S = 3.0  # three missed seconds: the server speaks at least once a second (hbcore.api.schema)
MAX_EVENTS = 2000

SourcePhase = Literal["connecting", "live", "lost", "past"]  # past: it shows another moment (history_cursor.py)


class StatusSource(Struct):
    """One target and what we have from it. `retry_at`: when the next try is due, monotonic seconds."""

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
        return self.phase == "past" or (
            self.status is not None and self.phase == "live" and self.age(now) < STALE_AFTER_S
        )

    def supports(self, capability: str) -> bool:
        """Whether the engine there can do that; "" needs nothing."""
        capabilities = self.capabilities
        return (
            not capability
            or capabilities is None
            or capability in (*capabilities.verbs, *capabilities.edits, *capabilities.answers)
        )

    def has_option(self, option: str) -> bool:
        """Whether a group there can have it: one of `hbctl group add`."""
        return option in (self.capabilities or BackendCapabilities(engine="", verbs=[])).options

    @property
    def name(self) -> str:
        """The node once it told its name, else the target as given."""
        return self.node or self.target


def sort_alarms(alarms: Iterable[Alarm]) -> list[Alarm]:
    """Critical ones before the others, the newest of each first."""
    return sorted(alarms, key=lambda alarm: (alarm.severity != "critical", -alarm.since))


def _event_sort_key(event: ClusterEvent) -> tuple[float, str, int]:
    return event.at, event.node, event.id


class StatusStore(Struct):
    sources: dict[str, StatusSource] = field(default_factory=dict)
    events: list[ClusterEvent] = field(default_factory=list)
    event_count: int = 0  # events so far
    latencies: LatencyHistory = field(default_factory=LatencyHistory)
    _current_target: str = ""

    def add_source(self, target: str) -> StatusSource:
        return self.sources.setdefault(target, StatusSource(target))

    def publish(self, target: str, status: ClusterStatus, now: float) -> None:
        source = self.sources[target]
        source.status, source.received_at, source.node = status, now, status.node
        self.latencies.record(status, now)

    def add_events(self, events: Sequence[ClusterEvent]) -> int:
        """Newest last, each once (a restarted daemon may count from 1 again); how many were new."""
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
        """The source the screen shows: the one looked at as long as it is fresh, else the freshest, else the newest."""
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
