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
from hbtui.state.latency_history import Curves

STALE_S = 3.0  # three missed seconds: the server speaks at least once a second (hbcore.api.schema)
EVENTS_KEPT = 2000

Phase = Literal["connecting", "live", "lost", "past"]  # past: it shows another moment (history_cursor.py)


class Source(Struct):
    """One target and what we have from it. `retry_at`: when the next try is due, monotonic seconds."""

    target: str
    phase: Phase = "connecting"
    node: str = ""
    transport: str = ""
    role: Role = "viewer"
    abilities: BackendCapabilities | None = None
    status: ClusterStatus | None = None
    received: float = 0.0
    reason: str = ""
    retry_at: float = 0.0
    tries: int = 0

    def age(self, now: float) -> float:
        return now - self.received

    def fresh(self, now: float) -> bool:
        return self.phase == "past" or (self.status is not None and self.phase == "live" and self.age(now) < STALE_S)

    def able(self, ability: str) -> bool:
        """Whether the engine there can do that; "" needs nothing."""
        known = self.abilities
        return not ability or known is None or ability in (*known.verbs, *known.edits, *known.answers)

    def has_option(self, option: str) -> bool:
        """Whether a group there can have it: one of `hbctl group add`."""
        return option in (self.abilities or BackendCapabilities(engine="", verbs=[])).options

    @property
    def name(self) -> str:
        """The node once it told its name, else the target as given."""
        return self.node or self.target


def worst_first(alarms: Iterable[Alarm]) -> list[Alarm]:
    """Critical ones before the others, the newest of each first."""
    return sorted(alarms, key=lambda alarm: (alarm.severity != "critical", -alarm.since))


def _order(event: ClusterEvent) -> tuple[float, str, int]:
    return event.at, event.node, event.id


class Store(Struct):
    sources: dict[str, Source] = field(default_factory=dict)
    events: list[ClusterEvent] = field(default_factory=list)
    told: int = 0  # events so far
    curves: Curves = field(default_factory=Curves)
    _looking_at: str = ""

    def add(self, target: str) -> Source:
        return self.sources.setdefault(target, Source(target))

    def publish(self, target: str, status: ClusterStatus, now: float) -> None:
        source = self.sources[target]
        source.status, source.received, source.node = status, now, status.node
        self.curves.take(status, now)

    def add_events(self, events: Sequence[ClusterEvent]) -> int:
        """Newest last, each once (a restarted daemon may count from 1 again); how many were new."""
        fresh = 0
        for event in events:
            key = (event.at, event.node, event.id)
            place = bisect_left(self.events, key, key=_order)
            if place == len(self.events) or _order(self.events[place]) != key:
                self.events.insert(place, event)
                fresh += 1
        del self.events[:-EVENTS_KEPT]
        self.told += fresh
        return fresh

    def current(self, now: float) -> Source | None:
        """The source the screen shows: the one looked at as long as it is fresh, else the freshest, else the newest."""
        looked = self.sources.get(self._looking_at)
        if looked is not None and looked.fresh(now):
            return looked
        fresh = [s for s in self.sources.values() if s.fresh(now)]
        known = (
            fresh or ([looked] if looked and looked.status else []) or [s for s in self.sources.values() if s.status]
        )
        best = max(known, key=lambda s: s.received, default=None)
        if best is None:
            return next(iter(self.sources.values()), None)
        self._looking_at = best.target
        return best
