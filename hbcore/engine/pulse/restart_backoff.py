"""When a daemon that died is followed by the next: at once, then after growing pauses, at most ten times a minute.

A daemon that dies again and again shall not take the machine's time from the service.
"""

from __future__ import annotations

from hbcore.model.config import MS, SECOND

LIVES = 10  # a minute, safety.md 7
MINUTE_NS = 60 * SECOND
PAUSES_NS = (0, 0, 200 * MS, 500 * MS, SECOND, 2 * SECOND, 4 * SECOND)  # by the number of lives in the last minute


class Lives:
    """Counts them. Times in ns."""

    def __init__(self) -> None:
        self._births: list[int] = []

    def born(self, now_ns: int) -> None:
        self._births = [*self._recent(now_ns), now_ns]

    def next_ns(self, now_ns: int) -> int:
        """When the next one may begin, where the last one died now."""
        births = self._recent(now_ns)
        if len(births) >= LIVES:
            return births[0] + MINUTE_NS
        return now_ns + PAUSES_NS[min(len(births), len(PAUSES_NS) - 1)]

    def _recent(self, now_ns: int) -> list[int]:
        return [at for at in self._births if now_ns - at < MINUTE_NS]
