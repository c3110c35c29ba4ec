"""Build a timeline of faults and outages from the recorded history of the nodes.

The history is replayed: each recorded status is merged with those of the other nodes, and passed to `list_incidents`.
A fault is the life of one incident, so it reads as it did in the TUI at the time. Its outages come from `find_outages`.
All functions are pure, and all times are Unix seconds.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.api.analysis.alarms import get_alarm_kind
from hbcore.api.analysis.cluster_view import PeerStatus, merge_statuses
from hbcore.api.analysis.incidents import SAME_FAULT_S, Incident, list_incidents
from hbcore.api.analysis.outages import Outage, find_outages
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus

SPLIT_BRAIN_EVENTS = ("both-hold", "yielded", "peer-answers")  # a service ran on two nodes
MAX_RECENT_EVENTS = 2000  # for each status, as in the TUI
MAX_ISOLATED_AGE_S = 30.0  # a node that is out of contact may have gone down since its last recorded status


class NodeHistory(Struct, frozen=True):
    """The recorded history of one node. `snapshots` has each status with the time from which it applied, in order."""

    node: str
    snapshots: list[tuple[float, ClusterStatus]]


class TimelineFault(Struct):
    """One incident from its beginning to its end, with the outages that it caused.

    Attributes:
        incident: The incident as it was last described. For a lost node, that is before its return.
        noticed_at: When it was first listed as an incident. Its cause may be older.
        until: Its end, or None if it is ongoing.
        groups: The IDs of the groups that it has concerned at any time.
    """

    incident: Incident
    since: float
    noticed_at: float
    until: float | None = None
    groups: list[str] = field(default_factory=list)
    outages: list[Outage] = field(default_factory=list)


class FaultTimeline(Struct, frozen=True):
    """What has happened in a period.

    Attributes:
        faults: Oldest first.
        planned_outages: Moves, restarts and stops.
        other_outages: Unplanned outages for which no incident was recorded.
        split_brain_events: Evidence that a group ran on two nodes.
        incidents: The current incidents, worst first.
    """

    faults: list[TimelineFault]
    planned_outages: list[Outage]
    other_outages: list[Outage]
    split_brain_events: list[ClusterEvent]
    incidents: list[Incident]


def build_timeline(
    histories: Sequence[NodeHistory], events: Sequence[ClusterEvent], status: ClusterStatus, since: float, until: float
) -> FaultTimeline:
    """Return the faults and outages between `since` and `until`.

    Args:
        histories: Those of the nodes that answered. The first speaks for its side as long as it can.
        events: Those of all nodes in chronological order, also from before and after the period.
        status: The current merged view.
        since: The beginning of the period.
        until: Its end.
    """
    times = [event.at for event in events]
    tracker = _FaultTracker()
    for view in _replay_views(histories):
        end = bisect_right(times, view.at)
        tracker.observe(view.at, list_incidents(view, events[max(0, end - MAX_RECENT_EVENTS) : end]))
    current = list_incidents(status, events[-MAX_RECENT_EVENTS:])
    tracker.observe(status.at, current)
    faults = [fault for fault in tracker.faults if not _is_symptom(fault, tracker.faults)]
    planned: list[Outage] = []
    unexplained: list[Outage] = []
    for outage in find_outages(events, status):
        fault = None if outage.is_planned else _find_cause(outage, faults)
        if fault is not None:
            fault.outages.append(outage)
        elif _overlaps(outage.since, outage.until, since, until):
            (planned if outage.is_planned else unexplained).append(outage)
    faults = [item for item in faults if _overlaps(item.since, item.until, since, until) and _is_notable(item)]
    split_brains = [event for event in events if event.code in SPLIT_BRAIN_EVENTS and since <= event.at <= until]
    return FaultTimeline(sorted(faults, key=lambda fault: fault.since), planned, unexplained, split_brains, current)


def _overlaps(start: float, end: float | None, since: float, until: float) -> bool:
    return start <= until and (end is None or end >= since)


def _is_symptom(fault: TimelineFault, faults: Sequence[TimelineFault]) -> bool:
    """True if another fault at the same time explains this one.

    Heartbeats carry no details, so without the history of its node a group is only known to be down. And the nodes
    notice a loss of contact and its end one after the other, so it may be attributed wrongly for a moment.
    """
    end = fault.until or float("inf")
    others = (other for other in faults if other is not fault and _overlaps(other.since, other.until, fault.since, end))
    if fault.incident.is_contact_loss:
        lost = set(fault.incident.nodes)
        related = [other for other in faults if other.incident.is_contact_loss and lost & set(other.incident.nodes)]
        if end - fault.since < SAME_FAULT_S:
            return any((other.until or float("inf")) > end >= other.since - SAME_FAULT_S for other in related)
        if end - fault.noticed_at < SAME_FAULT_S:  # the returning node's own alarms, which are as old as the loss
            earlier = (other for other in related if other.noticed_at < fault.noticed_at - SAME_FAULT_S)
            return any(_overlaps(other.since, other.until, fault.since, end) for other in earlier)
    if _has_cause(fault.incident):
        return False
    return any(_has_cause(other.incident) and not set(fault.groups).isdisjoint(other.groups) for other in others)


def _is_notable(fault: TimelineFault) -> bool:
    """True unless the incident was routine, such as a start or a standby, or ended before it would cause an alert."""
    incident = fault.incident
    if fault.outages or incident.state == "ok" or any(alarm.code == "alarm-link" for alarm in incident.alarms):
        return True
    delays_s = (get_alarm_kind(alarm.code).delay_s for alarm in incident.alarms)
    duration_s = float("inf") if fault.until is None else fault.until - fault.since
    return any(delay_s is not None and duration_s >= delay_s for delay_s in delays_s)


def _find_cause(outage: Outage, faults: Sequence[TimelineFault]) -> TimelineFault | None:
    """Return the fault that caused an unplanned outage: the loss of its node, or else the latest one of its group."""
    began_at = outage.steps[0].at
    current = [
        fault
        for fault in faults
        if _overlaps(fault.since - SAME_FAULT_S, fault.until, outage.since, outage.until or float("inf"))
    ]
    losses = [fault for fault in current if fault.incident.is_contact_loss and outage.source in fault.incident.nodes]
    candidates = losses if outage.cause == "node-lost" else []
    candidates = candidates or [fault for fault in current if outage.group in fault.groups] or losses
    return min(candidates, key=lambda fault: abs(fault.since - began_at), default=None)


# -- Replaying the history ---------------------------------------------------------------------------------------------


def _replay_views(histories: Sequence[NodeHistory]) -> Iterator[ClusterStatus]:
    """Yield the serving side's merged view after each recorded change."""
    snapshots = [replace(status, at=at) for history in histories for at, status in history.snapshots]
    recorded_times = {history.node: [at for at, _ in history.snapshots] for history in histories}
    latest: dict[str, ClusterStatus] = {}
    speaker = ""
    for status in sorted(snapshots, key=lambda status: status.at):
        now = status.at
        latest[status.node] = status
        speaker = speaker or status.node
        if status.node != speaker and _outranks(status, latest[speaker], recorded_times[speaker]):
            speaker = status.node
        if speaker == status.node:
            speaker = next((node for node in latest if _has_isolated(latest[node], status)), speaker)
        own = latest[speaker]
        peers = [
            PeerStatus(replace(other, at=now), now)
            for other in latest.values()
            if other is not own and (_hears(own, other.node) or now - other.at < MAX_ISOLATED_AGE_S)
        ]
        yield merge_statuses(replace(own, at=now), peers)


def _hears(status: ClusterStatus, node: str) -> bool:
    return any(item.name == node and item.contact == "two-way" for item in status.nodes)


def _rank_side(status: ClusterStatus) -> tuple[bool, int]:
    running = (group for group in status.groups if group.state == "started")
    return status.quorum.quorate, sum(1 for _ in running)


def _has_isolated(other: ClusterStatus, status: ClusterStatus) -> bool:
    """True if `other` is a recent status of a side that has lost the node of `status` and is better placed to serve."""
    is_recent = status.at - other.at < MAX_ISOLATED_AGE_S
    is_apart = other is not status and not _hears(other, status.node) and not _hears(status, other.node)
    return is_recent and is_apart and _rank_side(other) > _rank_side(status)


def _outranks(status: ClusterStatus, speaker: ClusterStatus, speaker_times: Sequence[float]) -> bool:
    """True if the node of a new status should speak for the cluster instead of the present speaker."""
    if _hears(status, speaker.node):
        return False
    if not _hears(speaker, status.node):
        return _rank_side(status) > _rank_side(speaker)
    # The speaker has not noticed the loss. If it is alive, it records a status of its own in a moment.
    following = bisect_right(speaker_times, status.at)
    is_alive = following < len(speaker_times) and speaker_times[following] - status.at < SAME_FAULT_S
    return not is_alive


class _FaultTracker:
    """Follows incidents from one view to the next.

    Attributes:
        faults: One for each time that an incident occurred.
    """

    def __init__(self) -> None:
        self.faults: list[TimelineFault] = []
        self._latest: dict[str, TimelineFault] = {}  # by key

    def observe(self, at: float, incidents: Sequence[Incident]) -> None:
        states = {incident.key: incident.state for incident in incidents}
        lost = {node for item in incidents if item.is_contact_loss and item.state != "ok" for node in item.nodes}
        for incident in incidents:
            self._update(at, incident)
        for key, fault in self._latest.items():
            # While a node is lost, it cannot be seen whether its own faults and those of the links persist.
            is_hidden = bool(lost) and (key == "links" or not lost.isdisjoint(fault.incident.nodes))
            if key not in states and is_hidden and not fault.incident.is_contact_loss:
                continue
            if fault.until is None and states.get(key, "ok") == "ok":
                fault.until = at

    def _update(self, at: float, incident: Incident) -> None:
        fault = self._latest.get(incident.key)
        is_repaired = incident.state == "ok"
        if is_repaired and incident.since is None:
            return  # only a count of failures is left
        since = min(at, incident.since or at)
        if fault is None or (fault.until is not None and since > fault.until):
            fault = self._latest[incident.key] = TimelineFault(incident, since, at)
            self.faults.append(fault)
        elif fault.until is not None and not is_repaired:
            if at - fault.until > SAME_FAULT_S:  # it has come back with an old cause
                fault = self._latest[incident.key] = TimelineFault(incident, at, at)
                self.faults.append(fault)
            fault.until = None
        if _tells_more(incident, fault):
            fault.incident = incident
        fault.groups = list(dict.fromkeys([*fault.groups, *incident.groups]))


def _tells_more(incident: Incident, fault: TimelineFault) -> bool:
    """True if a newer description of a fault should replace the earlier one. Its repair must not hide its cause."""
    earlier = fault.incident
    if earlier.is_contact_loss and _is_fenced(earlier) != _is_fenced(incident):
        return _is_fenced(incident)
    if earlier.is_contact_loss and _is_returning(incident, earlier):
        return False
    if incident.state == "ok":
        return fault.until is None and not earlier.is_contact_loss
    return _has_cause(incident) or not _has_cause(earlier)


def _is_fenced(incident: Incident) -> bool:
    return any(detail.code in ("fenced", "pcmk-fenced") for detail in incident.details)


def _is_returning(incident: Incident, earlier: Incident) -> bool:
    """True if the lost nodes are heard again. The others notice that one by one, which looks like a network fault."""
    reporters = _find_loss_reporters(incident)
    is_heard = not reporters or incident.kind in ("partial-partition", "partition", "one-way")
    return is_heard and reporters < _find_loss_reporters(earlier)


def _find_loss_reporters(incident: Incident) -> set[str]:
    """Return the other nodes that do not hear the incident's nodes at all."""
    losses = (alarm for alarm in incident.alarms if alarm.subject in incident.nodes and alarm.code != "alarm-one-way")
    return {alarm.node for alarm in losses} - set(incident.nodes)


def _has_cause(incident: Incident) -> bool:
    return incident.kind not in ("group-pending", "group-down", "node-not-seen")
