"""Limit how often an event may occur, so that nobody can fill the logs with it."""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.effects import LogEvent

MAX_REPEATS = 10
RATE_LIMIT_PERIOD_S = 60.0
MAX_RATE_LIMIT_KEYS = 1000  # beyond this, events with new subjects share one limit per code


class _Burst(Struct):
    started_s: float
    last: LogEvent
    count: int = 0


class EventRateLimiter:
    """A limit of `max_repeats` events with the same code and subject per RATE_LIMIT_PERIOD_S.

    Times are monotonic seconds. Only `pop_suppressed` ends a period, so call it before `admit`.
    """

    def __init__(self, max_repeats: int = MAX_REPEATS) -> None:
        self._max_repeats = max_repeats
        self._bursts: dict[tuple[str, str], _Burst] = {}

    def admit(self, entry: LogEvent, now_s: float) -> bool:
        """Count the event and return whether it is within the limit."""
        key = (entry.code, entry.about)
        if key not in self._bursts and len(self._bursts) >= MAX_RATE_LIMIT_KEYS:
            key = (entry.code, "")
        burst = self._bursts.setdefault(key, _Burst(now_s, entry))
        burst.last = entry
        burst.count += 1
        return burst.count <= self._max_repeats

    def pop_suppressed(self, now_s: float) -> list[tuple[LogEvent, int]]:
        """Return (last event, number suppressed) for each series of repeated events whose rate limit period has ended.

        All ended series are forgotten, but only those that exceeded the limit are returned.
        """
        expired = [key for key, burst in self._bursts.items() if now_s - burst.started_s >= RATE_LIMIT_PERIOD_S]
        bursts = [self._bursts.pop(key) for key in expired]
        return [(burst.last, burst.count - self._max_repeats) for burst in bursts if burst.count > self._max_repeats]
