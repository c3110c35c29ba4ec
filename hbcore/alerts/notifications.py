"""Decide when this node must send a notification about an incident.

An incident is reported once, again if it worsens, and once more when it has ended. Normally only one node sends each
notification: each reachable server waits NODE_STAGGER_S longer than the previous one, and sends only if no other node
has. Each side of a partition may send its own.

Planned maintenance is not reported. An acknowledged incident is reported only if a service is down. The functions are
pure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.alarms import ALARMS, AT_ONCE, GROUP_PENDING, LATER, SOON, UNAVAILABLE_CODES, get_alarm_kind
from hbcore.api.analysis.incidents import SAME_FAULT_S, Incident
from hbcore.api.analysis.node_losses import TAKEN_OVER
from hbcore.api.analysis.split_brain_advice import find_acknowledgment
from hbcore.api.schema import ClusterStatus, Message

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
RESOLVED_RETENTION_S = 1800.0  # a recurrence is recognized for this long after an incident has cleared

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
    cleared_at: float = 0.0
    until: float = 0.0
    notified_by: str = ""
    notified_level: int = -1
    resolved: bool = False
    recurrences: int = 0
    has_takeover: bool = False


NotificationTable = Mapping[str, Notification]  # by key


class _Trigger(Struct, frozen=True):
    """A problem that causes a notification once its incident has been at `level` for `delay_s`."""

    code: str
    level: int
    delay_s: float
    is_acknowledged: bool = False


def update_notifications(
    table: NotificationTable,
    status: ClusterStatus,
    incidents: Sequence[Incident],
    now: float,
    *,
    planned: Collection[str] = (),
    taken_over: Collection[str] = (),
    warming_up: bool = False,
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

    Returns:
        The new table, and the entries whose start, escalation or end must be reported.
    """
    if any(node.contact == "never" for node in status.nodes):  # this node has just started, so its view is incomplete
        return table, []
    current = {incident.key: incident for incident in incidents}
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
        elif (cleared := _clear_entry(table.get(key), current.get(key), status.at, now)) is not None:
            entry = cleared
        else:
            continue
        is_recovering = has_unreported_outage and entry.incident is not None and entry.incident.is_contact_loss
        level = _find_due_level(entry, triggers.get(key, ()), status, now)
        if not warming_up and not is_recovering and _is_resolution_due(entry, status, now):
            entry = replace(entry, resolved=True)
            due.append(entry)
        elif entry.incident is not None and level > entry.notified_level:
            notified_by = min(status.node, entry.notified_by or status.node)
            entry = replace(entry, notified_by=notified_by, notified_level=level, cause=entry.incident.cause)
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
    # If two nodes reported the start while they were out of contact, they must agree on which one reports the end.
    notified_by = min(node, entry.notified_by or node)
    level = max(entry.notified_level, len(entry.reached_at) - 1, WARNING)
    return {**table, key: replace(entry, notified_by=notified_by, resolved=resolved, notified_level=level)}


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
            yield _Trigger(alarm.code, level, delay_s, find_acknowledgment(alarm, [self._status]) is not None)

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
                yield _Trigger(code, DOWN if kind.is_outage else WARNING, kind.delay_s or 0.0)


# -- Timing ------------------------------------------------------------------------------------------------------------


def _continue_entry(
    entry: Notification | None, incident: Incident, triggers: Sequence[_Trigger], at: float, now: float
) -> Notification:
    """Return the entry of an active incident, created or updated. `at` is Unix time, and `now` is monotonic time."""
    level = max(trigger.level for trigger in triggers)
    if entry is None or entry.resolved:
        recurrences = 0 if entry is None else entry.recurrences + 1
        entry = Notification(incident.key, incident.since or at, incident.cause, recurrences=recurrences)
    elif not entry.first_seen_at and now - entry.cleared_at < NODE_STAGGER_S:  # a peer has just reported this
        entry = replace(entry, notified_level=level)
    return replace(
        entry,
        incident=incident,
        first_seen_at=entry.first_seen_at or now,
        reached_at=(*entry.reached_at, now, now, now)[: level + 1],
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
        entry = replace(entry, cleared_at=now, until=at, reached_at=())
    if entry.resolved:
        return None if now - entry.cleared_at > RESOLVED_RETENTION_S else entry
    # An earlier fault may have the same key.
    if repaired is not None and repaired.state == "ok" and (repaired.since or 0.0) > entry.since - SAME_FAULT_S:
        return replace(entry, incident=repaired)
    return entry


def _list_senders(status: ClusterStatus) -> list[str]:
    """Return the reachable nodes that send alerts, in the order of their turns."""
    return [node.name for node in status.nodes if node.contact in ("self", "two-way") and not node.witness]


def _find_due_level(entry: Notification, triggers: Sequence[_Trigger], status: ClusterStatus, now: float) -> int:
    """Return the highest level that has lasted long enough for this node to report it, or -1.

    Each reachable server waits NODE_STAGGER_S longer than the one before it, so that normally only one of them reports.
    """
    if entry.resolved:
        return -1
    causes = [trigger for trigger in triggers if trigger.code != GROUP_PENDING]
    if causes and all(trigger.is_acknowledged and trigger.level < DOWN for trigger in causes):
        return -1  # an operator is already handling it
    levels = [-1]
    if entry.has_takeover and not entry.notified_by and now - entry.first_seen_at >= AT_ONCE:
        levels.append(CRITICAL)
    # If the other node still answers for a group, it is up and reports first.
    turn = _list_senders(status).index(status.node) + any(get_alarm_kind(t.code).is_peer_alive for t in triggers)
    for trigger in triggers:
        if now - entry.reached_at[trigger.level] >= trigger.delay_s + NODE_STAGGER_S * turn:
            levels.append(trigger.level)
    return max(levels)


def _is_resolution_due(entry: Notification, status: ClusterStatus, now: float) -> bool:
    """True if this node must send a notification now that the incident has ended.

    It must have stayed clear for long enough. The node that reported the start also reports the end; another node does
    so only if that one is unreachable. A node without quorum cannot know that anything has ended.
    """
    senders = _list_senders(status)
    if entry.resolved or not entry.notified_by or not entry.cleared_at or not status.quorum.quorate:
        return False
    if entry.notified_by != status.node and (entry.notified_by in senders or not entry.first_seen_at):
        return False
    is_unverified = any(node.unverified for node in status.nodes if node.contact == "self")
    if (is_unverified and now - entry.cleared_at < MAX_RESOLVE_DELAY_S) or _is_out_of_sight(entry, status):
        return False  # the alarm may return with the next result
    turn = 0 if entry.notified_by == status.node else senders.index(status.node)
    delay_s = min(RESOLVE_DELAY_S * 4.0**entry.recurrences, MAX_RESOLVE_DELAY_S)
    return now - entry.cleared_at >= delay_s + NODE_STAGGER_S * turn


def _is_out_of_sight(entry: Notification, status: ClusterStatus) -> bool:
    """True if the incident's alarms all came from peers whose current alarms are not known in detail."""
    if entry.incident is None or entry.incident.is_contact_loss:
        return False
    unknown = {
        node.name
        for node in status.nodes
        if node.contact in ("lost", "one-way") or any(get_alarm_kind(alarm.code).is_summary for alarm in node.alarms)
    }
    return bool(entry.incident.alarms) and all(alarm.node in unknown for alarm in entry.incident.alarms)
