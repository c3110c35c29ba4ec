"""Decide when this node must send a notification about an incident.

An incident is reported once, again if it worsens or spreads, and once more when it has ended. Normally only one node
sends each notification: each reachable server waits NODE_STAGGER_S longer than the previous one, and sends only if no
other node has. Each side of a partition may send its own.

Planned maintenance is not reported. An acknowledged incident is reported only if a service is down. The functions are
pure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.alarms import (
    ALARMS,
    AT_ONCE,
    CAUSES,
    GROUP_PENDING,
    LATER,
    SOON,
    UNAVAILABLE_CODES,
    get_alarm_kind,
)
from hbcore.api.analysis.incident_grouping import EARLIER_PREFIX, SAME_FAULT_S
from hbcore.api.analysis.incidents import Incident
from hbcore.api.analysis.node_losses import TAKEN_OVER
from hbcore.api.analysis.split_brain_advice import find_acknowledgment
from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import Alarm, ClusterStatus
from hbcore.messages.coded_text import get_argument

# Reasons for a stopped group that normally end by themselves, after a time that depends on deadtime.
STARTS_SOON_REASONS = (
    "why-vote-pending",
    "why-claiming-now",
    "why-peer-claim",
    "why-less-preferred-waits",
    "why-ping-target-unstable",
    "why-probing",
    "why-grace-period",
    "why-waits-for-stop",
)
DELAY_BY_SEVERITY_S = {"critical": SOON, "warning": LATER}  # for an alarm that deviates from its usual severity
NODE_STAGGER_S = 20.0  # how long each node waits for the previous one to report
RESOLVE_DELAY_S = 5.0  # how long an incident must stay clear to end; quadrupled by each recurrence
MAX_RESOLVE_DELAY_S = 600.0
RESTARTED_SENDER_DELAY_S = 30.0  # outlasts the warm-up of a restarted daemon that still knows its incidents
RESOLVED_RETENTION_S = 1800.0  # a recurrence is recognized for this long after an incident has cleared
MAX_NOTIFIED_PARTS = 1000  # of one incident; beyond that, its spreading is not reported

WARNING, CRITICAL, DOWN = range(3)  # levels; DOWN means that a group runs nowhere


class Notification(Struct, frozen=True):
    """What has been reported about an incident, and what is due.

    Attributes:
        key: `Incident.key`.
        since: Unix time in seconds at which the incident began.
        cause: `Incident.cause` when it was last reported.
        incident: The incident as it was last seen; None if only a peer has reported it.
        first_seen_at: Monotonic time in seconds at which this node first saw it; 0 if only a peer has reported it.
        reached_at: For WARNING and each higher level that it has now, the monotonic time since which it has had it.
        parts: For each `_Trigger.part` that it has now, the monotonic time since which it has had it.
        notified_parts: The parts that it had whenever it was reported.
        cleared_at: Monotonic time in seconds at which its problems cleared; 0 while it is active.
        until: The same moment as Unix time; 0 while it is active.
        notified_by: The node that reported its start, or "". If several did, the first by name.
        notified_level: The level at which it was last reported; -1 if it has not been.
        resolved: Its end has been reported.
        recurrences: How often it has returned after being resolved.
        has_takeover: This node has taken a group over because of it, so it is reported however brief it was.
    """

    key: str
    since: float
    cause: Message
    incident: Incident | None = None
    first_seen_at: float = 0.0
    reached_at: tuple[float, ...] = ()
    parts: dict[str, float] = {}
    notified_parts: frozenset[str] = frozenset()
    cleared_at: float = 0.0
    until: float = 0.0
    notified_by: str = ""
    notified_level: int = -1
    resolved: bool = False
    recurrences: int = 0
    has_takeover: bool = False


NotificationTable = Mapping[str, Notification]  # by key


class _Trigger(Struct, frozen=True):
    """A problem that causes a notification once its incident has been at `level` for `delay_s`.

    `part` tells apart the independent faults that share an incident, such as the fence devices of two nodes.
    """

    code: str
    level: int
    delay_s: float
    is_acknowledged: bool = False
    part: str = ""


def update_notifications(
    table: NotificationTable,
    status: ClusterStatus,
    incidents: Sequence[Incident],
    now: float,
    *,
    planned: Collection[str] = (),
    taken_over: Collection[str] = (),
    warming_up: bool = False,
    started_at: Mapping[str, float] | None = None,
) -> tuple[NotificationTable, list[Notification]]:
    """Update the table from the current incidents, and select the notifications that this node must send now.

    Args:
        table: The table from the previous call.
        status: This node's current status.
        incidents: The incidents of that status.
        now: The monotonic time in seconds.
        planned: The nodes that an operator has taken out of service.
        taken_over: The groups that this node has taken over since the previous call.
        warming_up: The daemon has just started, and may not have found a persisting problem again yet.
        started_at: The Unix time at which each node's daemon last started, where that is known.

    Returns:
        The new table, and the entries whose start, escalation or end must be reported.
    """
    if any(node.contact == "never" for node in status.nodes):  # this node has just started, so its view is incomplete
        return table, []
    # An earlier loss was reported under its former key, and a new takeover of its group must not repeat that.
    current = {incident.key: incident for incident in incidents if not incident.key.startswith(EARLIER_PREFIX)}
    finder = _TriggerFinder(status, planned, taken_over)
    triggers = {key: finder.list_triggers(incident) for key, incident in current.items()}
    # A fenced node can rejoin before its groups run again. Its incident stays open until they do, or have their own.
    reported = {key for key, entry in table.items() if entry.notified_by and not entry.resolved}
    has_unreported_outage = any(
        trigger.code in UNAVAILABLE_CODES for key in triggers.keys() - reported for trigger in triggers[key]
    )
    updated: dict[str, Notification] = {}
    due = []
    for key in dict.fromkeys((*current, *table)):
        if triggers.get(key):
            entry = _continue_entry(table.get(key), current[key], triggers[key], status.at, now)
        elif key in reported and _is_still_raised(table[key], current):
            entry = replace(table[key], cleared_at=0.0, until=0.0)
        elif (cleared := _clear_entry(table.get(key), current.get(key), status.at, now)) is not None:
            entry = cleared
        else:
            continue
        is_recovering = has_unreported_outage and entry.incident is not None and entry.incident.is_contact_loss
        level = _find_due_level(entry, triggers.get(key, ()), status, now)
        has_spread = _has_spread(entry, triggers.get(key, ()), status, now)
        may_be_forgotten = (started_at or {}).get(entry.notified_by, 0.0) > entry.since
        if not warming_up and not is_recovering and _is_resolution_due(entry, status, now, may_be_forgotten):
            entry = replace(entry, resolved=True, cause=_describe_resolved_cause(entry, status))
            due.append(entry)
        elif entry.incident is not None and (level > entry.notified_level or has_spread):
            entry = replace(_mark_notified(entry, status.node, level), cause=entry.incident.cause)
            due.append(entry)
        updated[key] = entry
    return updated, due


def record_peer_notification(
    table: NotificationTable, key: str, cause: Message, node: str, at: float, now: float, *, resolved: bool
) -> NotificationTable:
    """Return the table updated with another node's notification, so that this node does not repeat it.

    Args:
        table: The current table.
        key: The key of the incident.
        cause: Used if this node does not know the incident.
        node: The node that sent the notification.
        at: When it did, in Unix seconds.
        now: The monotonic time in seconds.
        resolved: The notification reported the end of the incident, not its start.
    """
    entry = table.get(key)
    if entry is None or (entry.resolved and not resolved):
        if resolved:
            return table
        entry = Notification(key, at, cause, cleared_at=now, until=at)
    if resolved and not entry.notified_by:  # this is a newer incident with the same key
        return table
    level = max(len(entry.reached_at) - 1, WARNING)
    return {**table, key: replace(_mark_notified(entry, node, level), resolved=resolved)}


def _mark_notified(entry: Notification, node: str, level: int) -> Notification:
    return replace(
        entry,
        # If two nodes reported the start while they were out of contact, they must agree on which one reports the end.
        notified_by=min(node, entry.notified_by or node),
        notified_level=max(level, entry.notified_level),
        notified_parts=entry.notified_parts.union(entry.parts),
    )


# -- What is worth a notification --------------------------------------------------------------------------------------


class _TriggerFinder:
    """Selects the problems that are worth a notification.

    The loss of nodes that an operator has taken out of service is not, and nor is any warning while there is such a
    node. A group that does not run always is.
    """

    def __init__(self, status: ClusterStatus, planned: Collection[str], taken_over: Collection[str]) -> None:
        self._status = status
        self._planned = set(planned)
        self._taken_over = taken_over
        self._groups = {group.name: group for group in status.groups}
        self._witnesses = {node.name for node in status.nodes if node.witness}
        # A stopped group may be waiting for one that it depends on, or for a node that is starting.
        self._is_busy = any(node.state == "joining" for node in status.nodes) or any(
            group.state in ("starting", "stopping") or any(item.code in STARTS_SOON_REASONS for item in group.reasons)
            for group in status.groups
        )

    def list_triggers(self, incident: Incident) -> list[_Trigger]:
        triggers: list[_Trigger] = []
        is_planned = incident.is_contact_loss and bool(incident.nodes) and self._planned.issuperset(incident.nodes)
        if not is_planned:
            triggers += self._list_alarm_triggers(incident)
            if any(item.code == TAKEN_OVER and item.subject in self._taken_over for item in incident.details):
                triggers.append(_Trigger(TAKEN_OVER, CRITICAL, AT_ONCE))
        # A node without quorum cannot know what the majority runs. It reports only the loss, unless that was planned.
        if self._status.quorum.quorate or is_planned:
            triggers += self._list_outage_triggers(incident)
        return triggers

    def _list_alarm_triggers(self, incident: Incident) -> Iterator[_Trigger]:
        is_down = not incident.is_contact_loss and any(self._groups[name].is_down for name in incident.groups)
        for alarm in incident.alarms:
            kind = get_alarm_kind(alarm.code)
            if kind.delay_s is None or (self._planned and alarm.severity == "warning"):
                continue
            if kind.is_summary and alarm.subject not in self._witnesses:
                continue  # that server sends the details itself
            level = CRITICAL if alarm.severity == "critical" else WARNING
            if is_down or kind.is_outage:
                level = DOWN
            delay_s = kind.delay_s if alarm.severity == kind.severity else DELAY_BY_SEVERITY_S[alarm.severity]
            part = ""
            if CAUSES[kind.cause].scope in ("links", "cluster") and not incident.is_contact_loss:
                part = _identify_fault(alarm)
            yield _Trigger(alarm.code, level, delay_s, find_acknowledgment(alarm, [self._status]) is not None, part)

    def _list_outage_triggers(self, incident: Incident) -> Iterator[_Trigger]:
        """Yield a trigger for each group that should be running but is not confirmed to be."""
        answering = {alarm.subject for alarm in incident.alarms if get_alarm_kind(alarm.code).is_peer_alive}
        for problem in incident.details:
            if problem.code not in UNAVAILABLE_CODES or problem.subject in answering:
                continue
            group = self._groups[problem.subject]
            is_managed = group.state != "maintenance" and all(r.code != "pcmk-group-unmanaged" for r in group.reasons)
            if is_managed and group.target_state == "started":
                code = GROUP_PENDING if self._is_busy and group.state == "stopped" else problem.code
                kind = ALARMS[code]
                is_outage = kind.is_outage or group.interruption == "unplanned"
                yield _Trigger(code, DOWN if is_outage else WARNING, kind.delay_s or 0.0)


def _identify_fault(alarm: Alarm) -> str:
    """Return a name that is the same for each node that raises the alarm, and while the details in its text change."""
    return f"{alarm.code} {alarm.subject} {get_argument(alarm.coded, 'node') or ''}"


def _is_still_raised(entry: Notification, current: Mapping[str, Incident]) -> bool:
    """True if a reported alarm goes on, although planned work mutes it or another incident has absorbed it."""
    if entry.incident is None:
        return False
    # Lost nodes are regrouped when some of them, or quorum, return. That is a recovery.
    incidents = [item for item in current.values() if item.key == entry.key or not entry.incident.is_contact_loss]
    raised = {_identify_fault(alarm) for incident in incidents for alarm in incident.alarms}
    reported = (alarm for alarm in entry.incident.alarms if _is_reportable(alarm))
    return any(_identify_fault(alarm) in raised for alarm in reported)


def _is_reportable(alarm: Alarm) -> bool:
    kind = get_alarm_kind(alarm.code)
    return kind.delay_s is not None and not kind.is_summary


# -- Timing ------------------------------------------------------------------------------------------------------------


def _continue_entry(
    entry: Notification | None, incident: Incident, triggers: Sequence[_Trigger], at: float, now: float
) -> Notification:
    """Return the entry of an active incident, created or updated. `at` is Unix time, and `now` is monotonic time."""
    level = max(trigger.level for trigger in triggers)
    parts = [trigger.part for trigger in triggers if trigger.part]
    if entry is None or entry.resolved:
        recurrences = 0 if entry is None else entry.recurrences + 1
        entry = Notification(incident.key, incident.since or at, incident.cause, recurrences=recurrences)
    elif not entry.first_seen_at and now - entry.cleared_at < NODE_STAGGER_S:  # a peer has just reported this
        entry = replace(entry, notified_level=level, notified_parts=frozenset(parts))
    return replace(
        entry,
        incident=incident,
        first_seen_at=entry.first_seen_at or now,
        reached_at=(*entry.reached_at, now, now, now)[: level + 1],  # the levels that are new begin now
        parts={part: entry.parts.get(part, now) for part in parts},
        cleared_at=0.0,
        until=0.0,
        has_takeover=entry.has_takeover or any(trigger.code == TAKEN_OVER for trigger in triggers),
    )


def _clear_entry(entry: Notification | None, repaired: Incident | None, at: float, now: float) -> Notification | None:
    """Return the entry of an incident that is no longer active, or None to forget it.

    It is forgotten if it was never reported and involves no takeover, or if its end was reported and it cleared more
    than RESOLVED_RETENTION_S ago.
    """
    if entry is None or not (entry.notified_by or entry.has_takeover):
        return None
    if not entry.cleared_at:
        entry = replace(entry, cleared_at=now, until=at, reached_at=(), parts={})
    if entry.resolved:
        return None if now - entry.cleared_at > RESOLVED_RETENTION_S else entry
    if repaired is not None and _is_repair_of(entry, repaired):
        return replace(entry, incident=repaired)
    return entry


def _is_repair_of(entry: Notification, incident: Incident) -> bool:
    """True if an incident with the entry's key is its repair, not that of an earlier fault or of only some nodes."""
    if incident.state != "ok" or (incident.since or 0.0) <= entry.since - SAME_FAULT_S:
        return False
    reported = entry.incident
    return reported is None or not reported.is_contact_loss or set(reported.nodes) <= set(incident.nodes)


def _describe_resolved_cause(entry: Notification, status: ClusterStatus) -> Message:
    """Return what has ended. Of nodes that were lost together, those that are still away have a new incident."""
    incident = entry.incident
    if incident is None or not incident.is_contact_loss or incident.kind == "no-quorum":
        return entry.cause
    returned = [node for node in incident.nodes if node in status.reachable_nodes]
    if not returned or returned == incident.nodes:
        return entry.cause
    return make_message("incident-node-lost", node=", ".join(returned))


def _list_senders(status: ClusterStatus) -> list[str]:
    """Return the reachable nodes that send alerts, in the order of their turns."""
    return [node.name for node in status.nodes if node.contact in ("self", "two-way") and not node.witness]


def _find_due_level(entry: Notification, triggers: Sequence[_Trigger], status: ClusterStatus, now: float) -> int:
    """Return the highest level that has lasted long enough for this node to report it, or -1."""
    if entry.resolved:
        return -1
    causes = [trigger for trigger in triggers if trigger.code != GROUP_PENDING]
    if causes and all(trigger.is_acknowledged and trigger.level < DOWN for trigger in causes):
        return -1  # an operator is already handling it
    levels = [-1]
    if entry.has_takeover and not entry.notified_by and now - entry.first_seen_at >= AT_ONCE:
        levels.append(CRITICAL)
    wait_s = _get_wait_s(triggers, status)
    for trigger in triggers:
        if now - entry.reached_at[trigger.level] >= trigger.delay_s + wait_s:
            levels.append(trigger.level)
    return max(levels)


def _has_spread(entry: Notification, triggers: Sequence[_Trigger], status: ClusterStatus, now: float) -> bool:
    """True if a reported incident has had a further part for long enough for this node to report it."""
    if not entry.notified_by or len(entry.notified_parts) >= MAX_NOTIFIED_PARTS:
        return False
    new = (item for item in triggers if item.part and item.part not in entry.notified_parts)
    wait_s = _get_wait_s(triggers, status)
    return any(not item.is_acknowledged and now - entry.parts[item.part] >= item.delay_s + wait_s for item in new)


def get_turn_delay_s(status: ClusterStatus) -> float:
    """Return how long this node leaves to the others: NODE_STAGGER_S for each server whose turn is earlier."""
    return NODE_STAGGER_S * _list_senders(status).index(status.node)


def _get_wait_s(triggers: Sequence[_Trigger], status: ClusterStatus) -> float:
    if any(get_alarm_kind(trigger.code).is_peer_alive for trigger in triggers):
        return get_turn_delay_s(status) + NODE_STAGGER_S  # the lost node answers for a group, so it reports first
    return get_turn_delay_s(status)


def _is_resolution_due(entry: Notification, status: ClusterStatus, now: float, may_be_forgotten: bool) -> bool:
    """True if this node must send a notification now that the incident has ended.

    It must have stayed clear for long enough. The node that reported the start also reports the end. Another node does
    so if that one is unreachable. If it has restarted (`may_be_forgotten`), it gets a short head start, because only a
    reboot erases its incidents. Otherwise another node steps in much later. A node without quorum cannot know that
    anything has ended.
    """
    senders = _list_senders(status)
    if entry.resolved or not entry.notified_by or not entry.cleared_at or not status.quorum.quorate:
        return False
    if entry.notified_by != status.node and not entry.first_seen_at:
        return False
    is_unverified = any(node.unverified for node in status.nodes if node.contact == "self")
    if (is_unverified and now - entry.cleared_at < MAX_RESOLVE_DELAY_S) or _is_out_of_sight(entry, status):
        return False  # the alarm may return with the next result
    delay_s = min(RESOLVE_DELAY_S * 4.0**entry.recurrences, MAX_RESOLVE_DELAY_S)
    if entry.notified_by != status.node:
        delay_s += NODE_STAGGER_S * senders.index(status.node)
        if entry.notified_by in senders:
            delay_s += RESTARTED_SENDER_DELAY_S if may_be_forgotten else MAX_RESOLVE_DELAY_S
    return now - entry.cleared_at >= delay_s


def _is_out_of_sight(entry: Notification, status: ClusterStatus) -> bool:
    """True if each of the incident's alarms is about a lost node, or from a peer whose alarms are not known now."""
    if entry.incident is None or entry.incident.is_contact_loss:
        return False
    lost = {node.name for node in status.nodes if node.contact in ("lost", "one-way")}
    summarized = {node.name for node in status.nodes if any(get_alarm_kind(a.code).is_summary for a in node.alarms)}
    alarms = entry.incident.alarms
    return bool(alarms) and all(a.node in lost | summarized or get_argument(a.coded, "node") in lost for a in alarms)
