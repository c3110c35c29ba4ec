"""Collect the incidents that a simulated node reports."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.alerts.incidents import Incident, IncidentTable, update_incidents
from hbcore.api.schema import Alarm, ClusterStatus


class Watch:
    """Calls `judge` once a second, as the daemon does."""

    def __init__(self, planned: Sequence[str] = ()) -> None:
        self.book: IncidentTable = {}
        self.now = 100.0
        self.planned = planned

    def see(self, seen: ClusterStatus, seconds: int, taken: Sequence[Alarm] = ()) -> list[tuple[int, Incident]]:
        """What is told in that time, and after how many seconds."""
        told = []
        for second in range(1, seconds + 1):
            self.now += 1
            self.book, news = update_incidents(self.book, seen, self.planned, taken, self.now)
            taken = ()
            told += [(second, one) for one in news]
        return told
