"""Check the incidents of a status, and collect the notifications that a simulated node sends."""

from __future__ import annotations

import re
from collections.abc import Sequence

from hbcore.alerts.notifications import Notification, NotificationTable, update_notifications
from hbcore.api.analysis.alarms import ALARMS
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incident_titles import MAX_TITLE_CELLS
from hbcore.api.analysis.incidents import Incident, list_incidents
from hbcore.api.analysis.node_losses import TAKEN_OVER
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages.text_width import display_width


class IncidentCollector:
    """A driver that calls `update_notifications` once per simulated second, as the daemon does."""

    def __init__(self, planned: Sequence[str] = ()) -> None:
        self.state: NotificationTable = {}
        self.now = 100.0
        self.planned = planned
        self._events: list[ClusterEvent] = []

    def observe(
        self, status: ClusterStatus, seconds: int, new_events: Sequence[ClusterEvent] = ()
    ) -> list[tuple[int, Notification]]:
        """Hold `status` for `seconds`, and return (seconds elapsed, notification) for each one sent."""
        self._events += new_events
        incidents = list_incidents(status, self._events)
        taken_over = [event.subject for event in new_events if event.code == TAKEN_OVER]
        sent = []
        for second in range(1, seconds + 1):
            self.now += 1
            self.state, due = update_notifications(
                self.state, status, incidents, self.now, planned=self.planned, taken_over=taken_over
            )
            taken_over = []
            sent += [(second, notification) for notification in due]
        return sent


def list_codes(notification: Notification) -> list[str]:
    """Return the codes of the details of the reported incident, the cause first."""
    assert notification.incident is not None
    return [detail.code for detail in notification.incident.details]


def check_incidents(status: ClusterStatus, events: Sequence[ClusterEvent] = ()) -> list[Incident]:
    """Return the incidents, after asserting that they explain the health verdict with complete texts."""
    incidents, health = list_incidents(status, events), evaluate_health(status)
    assert next((incident.state for incident in incidents), "ok") == health.state
    explained = {detail.text for incident in incidents for detail in incident.details}
    for problem in health.problems:
        assert ALARMS[problem.code].is_restatement or problem.text in explained, problem
    for incident in incidents:
        assert display_width(incident.title.text) <= MAX_TITLE_CELLS, incident.title
        for message in (incident.title, incident.impact, incident.action.text, *incident.further_steps):
            assert message.text_ref and not re.search(r"{\w+}", message.text), message
    return incidents
