"""Pulse's view of its daemon: whether to report it as alive (safety.md 7), and when to restart it.

A daemon that died is restarted at once, then after growing delays, and at most ten times a minute, so that a crash loop
does not take CPU time from the services.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import MS, SECOND
from hbcore.model.heartbeat import NodeReport
from hbcore.model.timing import SILENT_NS

LIVES = 10  # a minute, safety.md 7
MINUTE_NS = 60 * SECOND
PAUSES_NS = (0, 0, 200 * MS, 500 * MS, SECOND, 2 * SECOND, 4 * SECOND)  # by the number of lives in the last minute


class OwnDaemon(Struct):
    """`controls`: the ping node of each group of the report, "" for none. `at_risk`: the heavy groups that run here,
    None until a daemon has said it. `alive_ns`: when it last showed life. `vouched`: what was judged last.
    `last_words`: how often the release of a dead daemon's groups is still to be sent.
    """

    report: NodeReport | None = None
    controls: tuple[str, ...] = ()
    at_risk: tuple[str, ...] | None = None
    alive_ns: int = 0
    vouched: bool = False
    last_words: int = 0

    def vouches(self, now_ns: int) -> bool:
        """It was alive within 5 s. One that died is replaced in that time, and the next adopts what runs."""
        return self.report is not None and now_ns - self.alive_ns < SILENT_NS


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
