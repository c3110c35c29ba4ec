"""Compose alert messages, and define the requests and results of the delivery process.

A message has the incident's title, then when it began, its impact, the next action and the details. The functions are
pure.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, repeat
from typing import Literal

from msgspec import Struct

from hbcore.alerts.notifications import WARNING, Notification
from hbcore.api.analysis.alarms import UNAVAILABLE_CODES
from hbcore.api.analysis.incidents import Incident
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages.coded_text import MessageRef, coded, ref_of, with_ref
from hbcore.messages.time_format import format_datetime, format_duration
from hbcore.model.config import AlertTarget

MAX_LISTED_GROUPS = 10
MAX_DETAILS = 5

AlertKind = Literal["info", "success", "warning", "failure"]  # Apprise's notification types, least urgent first


class AlertMessage(Struct, frozen=True):
    """A notification that an incident has begun, escalated or ended.

    Attributes:
        subject: The key of the incident.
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


def compose_alert(entry: Notification, status: ClusterStatus) -> AlertMessage:
    """Compose the message for a notification that is due, including the state of the affected groups in `status`."""
    incident = entry.incident
    if entry.resolved or incident is None:
        title = coded("alert-resolved", duration=format_duration(entry.until - entry.since), cause=entry.cause)
        lines = [coded("alert-between", since=format_datetime(entry.since), until=format_datetime(entry.until))]
        if incident is not None and incident.state == "ok":
            lines.append(coded("alert-impact", impact=incident.impact))
        lines += _format_group_lines(incident, status)
        kind: AlertKind = "success"
    else:
        title = coded("alert-recurring", cause=incident.title) if entry.recurrences else incident.title.coded
        lines = [coded("alert-since", at=format_datetime(entry.since)), coded("alert-impact", impact=incident.impact)]
        lines += _format_group_lines(incident, status)
        lines.append(coded("alert-next", action=incident.action.text))
        if incident.action.command:
            lines.append(coded("alert-command", command=incident.action.command))
        lines += [coded("alert-also", action=step) for step in incident.further_steps[:MAX_DETAILS]]
        details = [item for item in incident.key_details if item.code not in UNAVAILABLE_CODES]
        details = [item for item in details if not any(item.text in line for line in lines)]
        lines += [coded("alert-detail", text=item) for item in details[:MAX_DETAILS]]
        kind = "warning" if entry.notified_level == WARNING else "failure"
    lines.append(coded("alert-footer", node=status.node))
    refs = tuple(map(ref_of, (title, *lines)))
    return AlertMessage(entry.key, str(title), tuple(map(str, lines)), status.at, entry.resolved, refs=refs, kind=kind)


def _format_group_lines(incident: Incident | None, status: ClusterStatus) -> Iterator[str]:
    """Yield a line for each affected group, up to a limit, starting with those that are not running."""
    names = set(incident.groups if incident is not None else ())
    affected = [group for group in status.groups if group.name in names] or status.groups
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
