"""Decide which unplanned outages no alert has reported yet, and when they get an alert of their own.

An incident is a state, and a service that is restarted at once leaves none. Its outage is in the events, however, from
which `find_outages` computes it for `hbctl report`. The same events say which alerts have been sent, so every node
reaches the same conclusion, even after a reboot. An alert about an incident reports the outages that concern it, and
only the others get an alert of their own.

Nothing here does I/O or reads a clock. Times are Unix seconds, by the clock of the node whose status is given.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from hbcore.api.analysis.alarms import SOON
from hbcore.api.analysis.node_losses import MANUAL_FENCE_CODES
from hbcore.api.analysis.outages import MAX_EVENT_LEAD_S, Outage, find_outages, get_seconds, prepare_events
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages.coded_text import get_argument

# The events by which a node tells the others what it has sent. Their subject is the alert's key.
ALERT_SENT, RESOLUTION_SENT, OUTAGE_SENT = "alert-sent", "alert-resolved-sent", "alert-outage-sent"
OUTAGE_KEY_PREFIX = "outage "  # followed by the group's ID

OUTAGE_DELAY_S = SOON + 3.0  # after its end; if an urgent incident remains, that one's alert comes first
FLAPPING_COUNT, FLAPPING_PERIOD_S = 2, 600.0  # after this many outages in this period, the next ones are summarized
MAX_OUTAGE_AGE_S = 3600.0  # an older one is no news, as for a recipient that has just been added again
CLOCK_ERROR_S = 0.5  # what remains of the difference between two nodes' clocks after `prepare_events`
MAX_POWER_OFF_S = 60.0  # from an operator's command to the last heartbeat of the node


class OutageLedger:
    """The unplanned outages in the events, and how far the alerts have reported them."""

    def __init__(
        self, events: Sequence[ClusterEvent], status: ClusterStatus, queued: Mapping[str, float], watching_since: float
    ) -> None:
        """Compute the outages.

        Args:
            events: The recent events of all nodes.
            status: This node's current status.
            queued: The arguments of earlier calls of `mark_reported`. Those alerts may not have been delivered yet.
            watching_since: When this node began to send alerts. It reports no outage that ended earlier.
        """
        events = prepare_events(events, status)
        self._now = status.at
        self._oldest = max(watching_since, status.at - MAX_OUTAGE_AGE_S)
        fencings = [event for event in events if _is_manual_fencing(event)]
        self._outages = [
            outage
            for outage in find_outages(events, status)
            if not outage.is_planned and not outage.is_truncated and not _is_caused_by(outage, fencings)
        ]
        self._reported: dict[str, float] = {}
        for key, at in queued.items():
            self.mark_reported(key, at)
        for event in events:
            # A node that was away may have heard only of the end of its loss.
            is_contact_resolution = event.code == RESOLUTION_SENT and event.subject.startswith("contact ")
            if event.code in (ALERT_SENT, OUTAGE_SENT) or is_contact_resolution:
                self.mark_reported(event.subject, get_reported_time(event))

    def mark_reported(self, key: str, at: float) -> None:
        """Note that an alert with this key has reported the outages up to the time `at`."""
        if at <= self._now + MAX_EVENT_LEAD_S:  # a clock that was set back must not silence the alerts until then
            self._reported[key] = max(at, self._reported.get(key, at))

    def list_for_incident(self, key: str, since: float, until: float) -> list[Outage]:
        """Return the outages for an alert about an incident: those of its period, and any that are still unreported."""
        concerned = (outage for outage in self._outages if _concerns(key, outage))
        return [outage for outage in concerned if outage.overlaps(since, until) or self._is_unreported(outage)]

    def list_unreported(self) -> dict[str, list[Outage]]:
        """Return the finished outages that need an alert of their own, oldest first, by the key of that alert."""
        by_key: dict[str, list[Outage]] = {}
        for outage in filter(self._is_unreported, self._outages):
            by_key.setdefault(OUTAGE_KEY_PREFIX + outage.group, []).append(outage)
        return by_key

    def get_due_time(self, first: Outage) -> float:
        """Return when the alert is due that begins with an unreported outage.

        The first outages of a group are reported one by one. If it goes on failing, it gets one alert per period.
        """
        assert first.until is not None
        ends = (outage.until for outage in self._outages if outage.group == first.group and outage.until is not None)
        recent = [end for end in ends if first.since - FLAPPING_PERIOD_S < end < first.until]
        due_at = first.until + OUTAGE_DELAY_S
        return max(due_at, max(recent) + FLAPPING_PERIOD_S) if len(recent) >= FLAPPING_COUNT else due_at

    def _is_unreported(self, outage: Outage) -> bool:
        if outage.until is None or outage.until <= self._oldest:
            return False
        if outage.until <= self._reported.get(OUTAGE_KEY_PREFIX + outage.group, 0.0) + CLOCK_ERROR_S:
            return False
        return not any(outage.since <= at and _concerns(key, outage) for key, at in self._reported.items())


def get_reported_time(event: ClusterEvent) -> float:
    """Return the time up to which the alert that an event records has reported the outages."""
    return event.at - get_seconds(event)


def _concerns(key: str, outage: Outage) -> bool:
    """True if an alert about the incident with this `Incident.key` also reports the outage.

    The loss or fencing of a node can interrupt any group, but does not make one of its resources fail.
    """
    kind, _, subject = key.partition(" ")
    is_own_fault = kind in ("group", "stop") and subject == outage.group
    return is_own_fault or (kind in ("contact", "stop") and not outage.steps[0].resource)


def _is_manual_fencing(event: ClusterEvent) -> bool:
    is_pacemakers = event.code == "pcmk-fenced" and get_argument(event.coded, "reason") == "manual"
    return is_pacemakers or event.code in MANUAL_FENCE_CODES


def _is_caused_by(outage: Outage, fencings: Sequence[ClusterEvent]) -> bool:
    """True if an operator has fenced the group's node on purpose, and not in response to its loss."""
    end = outage.until or math.inf
    lost_at = next((step.at for step in outage.steps if step.kind == "lost"), end)
    latest = end if outage.is_approximate else lost_at  # Pacemaker logs a fencing only when it is complete
    return outage.cause == "node-lost" and any(
        event.subject == outage.source and outage.since - MAX_POWER_OFF_S <= event.at <= latest for event in fencings
    )
