"""Compose alert messages, and define the requests and results of the delivery process.

A message states the cause, then when the incident began, its effect on the services, and where to investigate. The
functions are pure.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, repeat
from typing import Literal

from msgspec import Struct

from hbcore.alerts.incidents import TAKEN_OVER, UNAVAILABLE_CODES, WARNING, Incident
from hbcore.api.schema import ClusterStatus, GroupStatus
from hbcore.messages.coded_text import MessageRef, coded, ref_of, split_first_sentence, with_ref
from hbcore.messages.time_format import format_datetime, format_duration
from hbcore.model.config import AlertTarget

MAX_LISTED_GROUPS = 10
MAX_RELATED_ALARMS = 5

AlertKind = Literal["info", "success", "warning", "failure"]  # Apprise's notification types, least urgent first


class AlertMessage(Struct, frozen=True):
    """A notification that an incident has begun, escalated or ended.

    Attributes:
        subject: The key of the incident, usually the name of a node or group.
        title: The headline, in English.
        lines: The body, in English.
        at: Unix time in seconds at which it was composed.
        resolved: It reports the end of the incident.
        delivered_to: The locations (FILE:LINE) of the targets that have received it.
        delayed: An earlier delivery attempt failed.
        refs: The message code and arguments of the title and of each line, for translation.
        kind: Its urgency, which a webhook receives as "type" and a chat service shows as a color.
    """

    subject: str
    title: str
    lines: tuple[str, ...]
    at: float
    resolved: bool = False
    delivered_to: tuple[str, ...] = ()
    delayed: bool = False
    refs: tuple[MessageRef | None, ...] = ()
    kind: AlertKind = "info"

    @property
    def texts(self) -> list[str]:
        """The title followed by the body lines, each carrying its message code so that it can be translated."""
        return list(map(with_ref, (self.title, *self.lines), chain(self.refs, repeat(None))))


class DeliveryRequest(Struct, frozen=True):
    """The input of the delivery process.

    Attributes:
        dropped: The number of older messages that were discarded.
        config_dir: The directory to which the paths of shared secrets among the targets are relative.
    """

    targets: tuple[AlertTarget, ...]
    messages: tuple[AlertMessage, ...]
    dropped: int = 0
    config_dir: str = ""


class DeliveryResult(Struct, frozen=True):
    """The result of delivery to one target.

    Attributes:
        location: Where the target is configured, as FILE:LINE.
        target: A label for the target that contains no secrets.
        error: Why delivery failed, or "" on success.
        error_ref: The message code and arguments of `error`, for translation.
    """

    location: str
    target: str
    error: str = ""
    error_ref: MessageRef | None = None


def format_cause(incident: Incident) -> str:
    """Return the first sentence of the alarm that caused the incident."""
    return split_first_sentence(incident.alarms[0].coded)[0]


def compose_alert(incident: Incident, status: ClusterStatus) -> AlertMessage:
    """Compose the notification for an incident, including the state of the affected groups in `status`."""
    cause, advice = split_first_sentence(incident.alarms[0].coded)
    if incident.resolved:
        title = coded("alert-resolved", duration=format_duration(incident.until - incident.since), cause=cause)
        lines = [coded("alert-between", since=format_datetime(incident.since), until=format_datetime(incident.until))]
    else:
        title = coded("alert-recurring", cause=cause) if incident.recurrences else cause
        lines = [coded("alert-since", at=format_datetime(incident.since))]
    lines += _format_group_lines(incident, status)
    if not incident.resolved:
        lines += [coded("full-stop", text=advice)] if advice and not _is_mentioned(advice, lines) else []
        others = [alarm for alarm in incident.alarms[1:] if alarm.code not in (TAKEN_OVER, *UNAVAILABLE_CODES)]
        related = [alarm.coded for alarm in others if not _is_mentioned(alarm.text, lines)]
        lines += [coded("alert-also", text=text) for text in related[:MAX_RELATED_ALARMS]]
    lines.append(coded("alert-footer", node=status.node))
    refs = tuple(map(ref_of, (title, *lines)))
    kind: AlertKind = "success" if incident.resolved else "warning" if incident.level == WARNING else "failure"
    return AlertMessage(
        incident.subject, str(title), tuple(map(str, lines)), status.at, incident.resolved, refs=refs, kind=kind
    )


def _is_mentioned(text: str, lines: list[str]) -> bool:
    return any(text in line for line in lines)


def _format_group_lines(incident: Incident, status: ClusterStatus) -> Iterator[str]:
    """Yield a line for each affected group, up to a limit, starting with those that are not running."""
    affected = [group for group in status.groups if group.name == incident.subject] or status.groups
    ranked = sorted(affected, key=lambda group: group.state in ("started", "starting"))
    yield from map(_format_group_line, ranked[:MAX_LISTED_GROUPS])
    if len(ranked) > MAX_LISTED_GROUPS:
        yield coded("alert-more-groups", count=len(ranked) - MAX_LISTED_GROUPS)


def _format_group_line(group: GroupStatus) -> str:
    reason = group.reasons[0].coded if group.reasons else coded("alert-no-reason")
    if group.state == "maintenance" and group.reasons:  # only the reason says whether it runs, and it names the group
        return coded("full-stop", text=reason)
    if (group.state == "unknown" and group.nodes) or (group.state in ("stopping", "blocked") and group.node):
        code = "alert-group-unknown"
    elif group.target_state == "stopped":
        code = "alert-stopped"
    else:
        code = {"started": "alert-group-running", "starting": "alert-group-starting"}.get(group.state, "alert-down")
    nodes = dict.fromkeys(instance.node for instance in group.placements if instance.state == group.state)
    return coded(code, group=group.display_name, node=group.node or ", ".join(nodes) or "-", reason=reason)
