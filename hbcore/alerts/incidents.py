"""Group alarms into incidents, and decide when this node must send a notification.

Normally only one node sends the notification for an incident's start, and one for its end. Each reachable server waits
NODE_STAGGER_S longer than the previous one, and sends only if no other node has. An incident is reported again only if
it escalates, for example when a service stops.

Planned maintenance is not an incident. An acknowledged incident is reported only if a service is down. The functions
are pure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.health import (
    GROUP_DOWN,
    GROUP_OWNER_LOST,
    GROUP_PENDING,
    describe_group_problem,
    find_group_problems,
)
from hbcore.api.analysis.split_brain_advice import find_acknowledgment
from hbcore.api.schema import Alarm, ClusterStatus

TAKEN_OVER = "taken-over"  # the event with this code is treated as an alarm
# Alarms about lost contact with another node, the most specific cause first.
CONTACT_LOST_CODES = (
    "alarm-no-heartbeat",
    "alarm-no-majority",
    "pcmk-why-no-quorum",
    "alarm-lost-node",
    "alarm-lost-node-quorum",
    "alarm-node-not-seen",
    "alarm-one-way",
    "pcmk-node-unclean",
    "pcmk-node-fencing",
)
# Group alarms that are only a consequence of lost contact.
CONSEQUENCE_CODES = (
    TAKEN_OVER,
    "why-vip-answers",
    "why-host-answers",
    "why-node-list-differs",
    "why-timing-unconfirmed",
    "why-ping-target-lost",
    "why-one-way",
    "why-takeover-delayed",
    "why-takeover-scheduled",
)
# Alarms about a node that form a separate incident from the loss of that node, with the incident's topic.
SEPARATE_INCIDENT_TOPICS = {"alarm-fence-failed": "power", "alarm-not-confirmed-off": "power", "alarm-disk": "disk"}
PEER_ALIVE_CODES = ("why-vip-answers", "why-host-answers")  # the peer sends no heartbeats, but is alive
PEER_HOST_CODES = ("peer-alarm-host", "peer-alarm-host-critical")  # faults that only that peer can notice
SUPPRESSED_CODES = (
    "alarm-config",
    "alarm-config-edited",
    "alarm-config-outdated",
    "alarm-membership-change",
    "why-config-differs",
)  # expected during a configuration change
MAINTENANCE_CODES = (  # as planned
    "maintenance-running",
    "maintenance-partly-running",
    "maintenance-not-running",
    "pcmk-why-maintenance",
)
UNAVAILABLE_CODES = (GROUP_DOWN, GROUP_OWNER_LOST, GROUP_PENDING)  # a group should be running but is not
# Reasons for a stopped group that normally end by themselves, after a time that depends on deadtime.
STARTS_SOON_CODES = (
    "why-vote-pending",
    "why-claiming-now",
    "why-peer-claim",
    "why-less-preferred-waits",
    "why-ping-target-unstable",
    "why-probing",
    "why-grace-period",
    "why-waits-for-stop",
)

# How long an alarm must persist before it is reported.
DELAY_BY_CODE_S = {
    TAKEN_OVER: 1.0,
    "alarm-lost-node": 1.0,
    "alarm-lost-node-quorum": 1.0,
    "alarm-node-not-seen": 60.0,
    "pcmk-no-primary": 20.0,  # longer than an ordinary switchover
    "pcmk-instances": 300.0,  # an instance may be waiting to start, as for GROUP_PENDING
}
# These delays are longer than an ordinary move, a failover with fencing, and a slow service's start, respectively.
UNAVAILABLE_DELAY_S = {GROUP_DOWN: 20.0, GROUP_OWNER_LOST: 60.0, GROUP_PENDING: 300.0}
DELAY_BY_SEVERITY_S = {"critical": 5.0, "warning": 60.0}
NODE_STAGGER_S = 20.0  # how long each node waits for the previous one to report
RESOLVE_DELAY_S = 5.0  # how long the alarms must stay clear to end an incident; quadrupled by each recurrence
MAX_RESOLVE_DELAY_S = 600.0
RESOLVED_RETENTION_S = 1800.0  # a recurrence is recognized for this long after an incident has cleared


class Incident(Struct, frozen=True):
    """A set of related alarms that is reported as one problem.

    Attributes:
        subject: The key that identifies the incident on every node, usually the name of a node or group.
        since: Unix time in seconds at which it began.
        first_seen_at: Monotonic time in seconds at which this node first saw it; 0 if only a peer has reported it.
        alarms: Its alarms, the cause first.
        cleared_at: Monotonic time in seconds at which its alarms cleared; 0 while it is active.
        until: The same moment as Unix time; 0 while it is active.
        notified_by: The node that reported its start, or "". If several did, the first by name.
        resolved: Its end has been reported.
        recurrences: How often it has returned after being resolved.
        level: WARNING, CRITICAL or DOWN.
        escalated_at: Monotonic time in seconds at which it began or `level` last rose.
        notified_level: The level at which it was last reported; -1 if it has not been.
    """

    subject: str
    since: float
    first_seen_at: float
    alarms: tuple[Alarm, ...]
    cleared_at: float = 0.0
    until: float = 0.0
    notified_by: str = ""
    resolved: bool = False
    recurrences: int = 0
    level: int = 0
    escalated_at: float = 0.0
    notified_level: int = -1


IncidentTable = Mapping[str, Incident]  # by subject
WARNING, CRITICAL, DOWN = range(3)  # incident levels; DOWN means that the group runs nowhere


def update_incidents(
    incidents: IncidentTable,
    status: ClusterStatus,
    planned: Collection[str],
    takeovers: Collection[Alarm],
    now: float,
    *,
    warming_up: bool = False,
) -> tuple[IncidentTable, list[Incident]]:
    """Update the incidents from the current status, and select those that this node must report now.

    Args:
        incidents: The table from the previous call.
        status: This node's current status.
        planned: The nodes that an operator has taken out of service.
        takeovers: An alarm for each takeover by this node since the previous call.
        now: The monotonic time in seconds.
        warming_up: The daemon has just started, and may not have found a persisting problem again yet.

    Returns:
        The new table, and the incidents whose start, escalation or end must be reported.
    """
    if any(node.contact == "never" for node in status.nodes):  # this node has just started, so its view is incomplete
        return incidents, []
    active = {subject: alarms for subject, alarms in _group_by_subject(status, planned, takeovers).items() if alarms}
    # A fenced node can rejoin before its groups run again. Its incident stays open until they do, or have their own.
    reported = {subject for subject, incident in incidents.items() if incident.notified_by and not incident.resolved}
    has_unreported_outage = any(
        alarm.code in UNAVAILABLE_CODES for subject in active.keys() - reported for alarm in active[subject]
    )
    updated: dict[str, Incident] = {}
    to_notify = []
    for subject in dict.fromkeys((*active, *incidents)):
        alarms = active.get(subject, ())
        incident = _update_incident(
            incidents.get(subject), subject, alarms, _compute_level(subject, alarms, status), status.at, now
        )
        if incident is None:
            continue
        is_recovering = has_unreported_outage and any(alarm.code in CONTACT_LOST_CODES for alarm in incident.alarms)
        if not warming_up and not is_recovering and _should_notify_resolution(incident, status, now):
            incident = replace(incident, resolved=True)
            to_notify.append(incident)
        elif _should_notify(incident, status, now):
            notified_by = min(status.node, incident.notified_by or status.node)
            # A takeover is no longer among the current alarms, but explains them if the lost node is back already.
            is_explained = _has_takeover(incident) and all(alarm.code == GROUP_PENDING for alarm in alarms)
            alarms = incident.alarms if is_explained or not alarms else alarms
            incident = replace(incident, notified_by=notified_by, notified_level=incident.level, alarms=alarms)
            to_notify.append(incident)
        updated[subject] = incident
    return updated, to_notify


def record_peer_notification(
    incidents: IncidentTable, subject: str, alarm: Alarm, node: str, now: float, *, resolved: bool
) -> IncidentTable:
    """Return the table updated with another node's notification, so that this node does not repeat it.

    Args:
        incidents: The current table.
        subject: The subject of the incident.
        alarm: Used as the cause if this node does not know the incident.
        node: The node that sent the notification.
        now: The monotonic time in seconds.
        resolved: The notification reported the end of the incident, not its start.
    """
    incident = incidents.get(subject)
    if incident is None or (incident.resolved and not resolved):
        if resolved:
            return incidents
        incident = Incident(subject, alarm.since, 0.0, (alarm,), cleared_at=now, until=alarm.since)
    if resolved and not incident.notified_by:  # this is a newer incident with the same subject
        return incidents
    # If two nodes reported the start while they were out of contact, they must agree on which one reports the end.
    notified_by = min(node, incident.notified_by or node)
    return {
        **incidents,
        subject: replace(incident, notified_by=notified_by, resolved=resolved, notified_level=incident.level),
    }


def _compute_level(subject: str, alarms: Collection[Alarm], status: ClusterStatus) -> int:
    if all(alarm.code == GROUP_PENDING for alarm in alarms):
        return WARNING
    if any(group.name == subject and group.is_down for group in status.groups):
        return DOWN
    return CRITICAL if any(alarm.severity == "critical" for alarm in alarms) else WARNING


def _update_incident(
    incident: Incident | None, subject: str, alarms: tuple[Alarm, ...], level: int, at: float, now: float
) -> Incident | None:
    """Return the incident for `subject`, created or updated from its current `alarms`, or None to forget it.

    An incident without alarms is forgotten if it was never reported and involves no takeover, or if its end was
    reported and it cleared more than RESOLVED_RETENTION_S ago. `at` is Unix time, and `now` is monotonic time.
    """
    if alarms:
        if incident is None or incident.resolved:
            since, recurrences = (
                min(alarm.since for alarm in alarms),
                incident.recurrences + 1 if incident is not None else 0,
            )
            return Incident(subject, since, now, alarms, recurrences=recurrences, level=level, escalated_at=now)
        escalated_at = now if level > incident.level else incident.escalated_at
        if not incident.first_seen_at and now - incident.cleared_at < NODE_STAGGER_S:  # a peer has just reported this
            incident = replace(incident, notified_level=level)
        return replace(
            incident,
            first_seen_at=incident.first_seen_at or now,
            cleared_at=0.0,
            until=0.0,
            alarms=_merge_alarms(incident, alarms),
            level=level,
            escalated_at=escalated_at,
        )
    if incident is None or (not incident.notified_by and not _has_takeover(incident)):
        return None
    incident = incident if incident.cleared_at else replace(incident, cleared_at=now, until=at)
    return None if incident.resolved and now - incident.cleared_at > RESOLVED_RETENTION_S else incident


def _merge_alarms(incident: Incident, alarms: tuple[Alarm, ...]) -> tuple[Alarm, ...]:
    """Return an incident's updated alarms. A reported incident keeps its cause, and new alarms are appended."""
    retained = (
        incident.alarms
        if incident.notified_by
        else tuple(alarm for alarm in incident.alarms if alarm.code == TAKEN_OVER)
    )
    merged = {(alarm.code, alarm.subject): alarm for alarm in (*retained, *alarms)}
    return tuple(merged.values()) if incident.notified_by else tuple(sorted(merged.values(), key=_alarm_sort_key))


def _has_takeover(incident: Incident) -> bool:
    """True if the incident includes a takeover by this node. Such an incident is reported however brief it was."""
    return any(alarm.code == TAKEN_OVER for alarm in incident.alarms)


def _list_reachable_nodes(status: ClusterStatus) -> list[str]:
    return [node.name for node in status.nodes if node.contact in ("self", "two-way")]


def _list_senders(status: ClusterStatus) -> list[str]:
    """Return the reachable nodes that send alerts, in the order of their turns."""
    reachable = _list_reachable_nodes(status)
    return [node.name for node in status.nodes if node.name in reachable and not node.witness]


def _should_notify_resolution(incident: Incident, status: ClusterStatus, now: float) -> bool:
    """True if this node must send a notification now that the incident has ended.

    The alarms must have stayed clear for long enough. The node that reported the start also reports the end; another
    node does so only if that one is unreachable. A node without quorum cannot know that anything has ended.
    """
    senders = _list_senders(status)
    if incident.resolved or not incident.notified_by or not incident.cleared_at or not status.quorum.quorate:
        return False
    if incident.notified_by != status.node and (incident.notified_by in senders or not incident.first_seen_at):
        return False
    is_unverified = any(node.unverified for node in status.nodes if node.contact == "self")
    if is_unverified and now - incident.cleared_at < MAX_RESOLVE_DELAY_S:  # the alarm may return with the next result
        return False
    position = 0 if incident.notified_by == status.node else senders.index(status.node)
    return (
        now - incident.cleared_at
        >= min(RESOLVE_DELAY_S * 4.0**incident.recurrences, MAX_RESOLVE_DELAY_S) + NODE_STAGGER_S * position
    )


def _should_notify(incident: Incident, status: ClusterStatus, now: float) -> bool:
    """True if this node must send a notification now about the start or escalation of the incident.

    The incident must have lasted for its alarms' delay. Each reachable server waits NODE_STAGGER_S longer than the one
    before it, so that normally only one of them reports.
    """
    if incident.resolved or incident.level <= incident.notified_level or (incident.notified_by and incident.cleared_at):
        return False
    causes = [alarm for alarm in incident.alarms if alarm.code != GROUP_PENDING]
    if incident.level < DOWN and causes and all(find_acknowledgment(alarm, [status]) for alarm in causes):
        return False  # an operator is already handling it
    if _has_takeover(incident) and not incident.notified_by:
        return now - incident.escalated_at >= DELAY_BY_CODE_S[TAKEN_OVER]
    delay_s = min(
        (DELAY_BY_CODE_S | UNAVAILABLE_DELAY_S).get(alarm.code, DELAY_BY_SEVERITY_S[alarm.severity])
        for alarm in incident.alarms
    )
    position = _list_senders(status).index(status.node) + any(
        alarm.code in PEER_ALIVE_CODES for alarm in incident.alarms
    )
    if (
        not incident.notified_by
        and now - incident.first_seen_at >= UNAVAILABLE_DELAY_S[GROUP_PENDING] + NODE_STAGGER_S * position
    ):
        return True  # a group that keeps restarting resets `escalated_at` each time
    return now - incident.escalated_at >= delay_s + NODE_STAGGER_S * position


def _group_by_subject(
    status: ClusterStatus, planned: Collection[str], takeovers: Collection[Alarm]
) -> dict[str, tuple[Alarm, ...]]:
    by_subject: dict[str, list[Alarm]] = {}
    for subject, alarm in _assign_subjects(status, planned, takeovers):
        by_subject.setdefault(subject, []).append(alarm)
    return {subject: tuple(sorted(alarms, key=_alarm_sort_key)) for subject, alarms in by_subject.items()}


def _assign_subjects(
    status: ClusterStatus, planned: Collection[str], takeovers: Collection[Alarm]
) -> Iterator[tuple[str, Alarm]]:
    """Yield (subject, alarm) for each alarm worth reporting. Alarms with the same subject form one incident.

    Alarms caused by nodes that an operator has taken out of service (`planned`) are skipped, as are all warnings while
    there is such a node.
    """
    lost = [node.name for node in status.nodes if node.contact == "lost"]
    contact_lost = any(alarm.code in CONTACT_LOST_CODES for alarm in status.alarms)
    loss_planned = bool(lost) and set(lost) <= set(planned)
    lost_replicas = {replica.group for replica in status.replicas if replica.node in lost}
    # Pacemaker's failures name a resource, or a resource of a clone without its "@NODE".
    parents = {item.name.partition("@")[0]: g.name for g in status.groups if g.kind for item in g.resources}
    for alarm in (*status.alarms, *_list_unsent_peer_alarms(status), *takeovers):
        is_contact_alarm = alarm.code in CONTACT_LOST_CODES or (
            alarm.code in CONSEQUENCE_CODES and (contact_lost or alarm.code == TAKEN_OVER)
        )
        is_contact_alarm |= alarm.code == "alarm-drbd-disconnected" and alarm.subject in lost_replicas
        if is_contact_alarm and (loss_planned or alarm.subject in planned):
            continue
        if alarm.code in (*SUPPRESSED_CODES, *MAINTENANCE_CODES) or (alarm.severity == "warning" and planned):
            continue
        subject = (
            f"{SEPARATE_INCIDENT_TOPICS[alarm.code]} of {alarm.subject}"
            if alarm.code in SEPARATE_INCIDENT_TOPICS
            else parents.get(alarm.subject, alarm.subject)
        )
        yield (_choose_contact_subject(status, alarm, lost) if is_contact_alarm else subject), alarm
    # A node without quorum cannot know what the majority runs. It reports the loss of quorum, unless that was planned.
    if status.quorum.quorate or loss_planned:
        yield from ((alarm.subject, alarm) for alarm in _build_unavailable_alarms(status))


def _list_unsent_peer_alarms(status: ClusterStatus) -> Iterator[Alarm]:
    """Yield the alarms that a peer cannot be relied on to send: those of a failing disk, and of a witness's host.

    Otherwise each node sends its own alarms, with details that its heartbeats omit.
    """
    for node in status.nodes:
        for alarm in node.alarms:
            if alarm.code == "alarm-disk" or (node.witness and alarm.code in PEER_HOST_CODES):
                yield alarm


def _build_unavailable_alarms(status: ClusterStatus) -> Iterator[Alarm]:
    """Yield an alarm for each group that should be running but is not confirmed to be."""
    groups = {group.name: group for group in status.groups}
    # A stopped group may be waiting for one that it depends on, or for a node that is starting.
    busy = any(node.state == "joining" for node in status.nodes) or any(
        group.state in ("starting", "stopping") or any(reason.code in STARTS_SOON_CODES for reason in group.reasons)
        for group in status.groups
    )
    answering = {alarm.subject for alarm in status.alarms if alarm.code in PEER_ALIVE_CODES}
    for problem in find_group_problems(status):
        group = groups[problem.subject]
        is_managed = group.state != "maintenance" and all(r.code != "pcmk-group-unmanaged" for r in group.reasons)
        if group.target_state == "started" and group.name not in answering and is_managed:
            code = GROUP_PENDING if busy and group.state == "stopped" else problem.code
            severity: Literal["warning", "critical"] = "warning" if code == GROUP_PENDING else "critical"
            text = describe_group_problem(problem.code, group)
            yield Alarm(code=code, text=text, since=status.at, subject=group.name, severity=severity)


def _choose_contact_subject(status: ClusterStatus, alarm: Alarm, lost: list[str]) -> str:
    """Return the incident subject for a loss of contact, chosen so that all nodes use the same one.

    In a two-node cluster, it is the pair of node names. In a larger cluster, it is the name of the first node on the
    minority side.
    """
    names = [node.name for node in status.nodes]
    if len(names) == 2:
        return " - ".join(sorted(names))
    if not status.quorum.quorate:
        return _list_reachable_nodes(status)[0]
    return alarm.subject if alarm.subject in names else next(iter(lost), alarm.subject)


def _alarm_sort_key(alarm: Alarm) -> tuple[bool, bool, int]:
    """Return a key that sorts the most likely cause first."""
    position = CONTACT_LOST_CODES.index(alarm.code) if alarm.code in CONTACT_LOST_CODES else len(CONTACT_LOST_CODES)
    return alarm.code in UNAVAILABLE_CODES, alarm.severity != "critical", position + (alarm.code in CONSEQUENCE_CODES)
