"""Collect the incidents that a simulated node reports."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.alerts.incidents import Incident, IncidentTable, update_incidents
from hbcore.api.schema import Alarm, ClusterStatus


class IncidentCollector:
    """A driver that calls `update_incidents` once per simulated second, as the daemon does."""

    def __init__(self, planned: Sequence[str] = ()) -> None:
        self.state: IncidentTable = {}
        self.now = 100.0
        self.planned = planned

    def observe(
        self, status: ClusterStatus, seconds: int, new_alarms: Sequence[Alarm] = ()
    ) -> list[tuple[int, Incident]]:
        """Hold `status` for `seconds`, and return (seconds elapsed, incident) for each incident reported."""
        reported = []
        for second in range(1, seconds + 1):
            self.now += 1
            self.state, incidents = update_incidents(self.state, status, self.planned, new_alarms, self.now)
            new_alarms = ()
            reported += [(second, incident) for incident in incidents]
        return reported
