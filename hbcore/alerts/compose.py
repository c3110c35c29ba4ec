"""Compose alert messages, and define the requests and results of the delivery process.

A message about an incident has its title, then when it began, its impact, the next action and the details. One about
outages lists each with its cause. The functions are pure.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from itertools import chain, repeat
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.alerts.notifications import WARNING, Notification
from hbcore.api.analysis.alarms import UNAVAILABLE_CODES
from hbcore.api.analysis.incidents import Incident
from hbcore.api.analysis.outages import FAILURE_KINDS, Outage, format_downtime, format_total_downtime
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages.coded_text import MessageRef, coded, get_argument, ref_of, remove_subject, with_ref
from hbcore.messages.time_format import format_datetime, format_duration
from hbcore.model.config import DEFAULT_CLUSTER, AlertTarget

MAX_LISTED_GROUPS = 10
MAX_DETAILS = 5

AlertKind = Literal["info", "success", "warning", "failure"]  # Apprise's notification types, least urgent first


class AlertFields(Struct, frozen=True):
    """What a webhook receives besides the text. None means that it does not apply, or is not known.

    Attributes:
        group: The display name of the affected group; of several, the one that was down longest.
        node: The node that was lost, or on which the fault occurred.
        cause: `Outage.cause`, or `Incident.kind` if the group was not down.
        downtime: The seconds for which the group was down in total; None while it still is.
    """

    cluster: str | None = None
    group: str | None = None
    node: str | None = None
    cause: str | None = None
    downtime: float | None = None


class AlertMessage(Struct, frozen=True):
    """A notification that an incident has begun, escalated or ended, or that a group was down.

    Attributes:
        subject: The key of the incident, or one from `OutageLedger.list_unreported`.
        title: The headline, in English.
        lines: The body, in English.
        at: Unix time in seconds at which it was composed.
        resolved: It reports the end of the incident.
        delivered_to: The locations (FILE:LINE) of the targets that have received it.
        delayed: An earlier delivery attempt failed.
        refs: The message code and arguments of the title and of each line, for translation.
        kind: Its urgency, which a webhook receives as "type" and a chat service shows as a color.
        outages_until: In a message about outages only, when the last of them ended; otherwise 0.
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
    fields: AlertFields = AlertFields()
    outages_until: float = 0.0

    @property
    def reports_until(self) -> float:
        """The Unix time up to which it reports the outages that concern its subject."""
        return self.outages_until or self.at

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


def compose_alert(entry: Notification, status: ClusterStatus, outages: Sequence[Outage] = ()) -> AlertMessage:
    """Compose the message for a notification that is due, with the state and the `outages` of the affected groups."""
    incident = entry.incident
    if entry.resolved or incident is None:
        cause = add_cluster_name(entry.cause.coded, status.display_name)
        title = coded("alert-resolved", duration=format_duration(entry.until - entry.since), cause=cause)
        lines = [coded("alert-between", since=format_datetime(entry.since), until=format_datetime(entry.until))]
        if incident is not None and incident.state == "ok":
            lines.append(coded("alert-impact", impact=incident.impact))
        lines += _format_group_lines(incident.groups if incident is not None else (), status)
        lines += _format_outage_lines(outages)
        kind: AlertKind = "success"
    else:
        cause = add_cluster_name(incident.title.coded, status.display_name)
        title = coded("alert-recurring", cause=cause) if entry.recurrences else cause
        lines = [coded("alert-since", at=format_datetime(entry.since)), coded("alert-impact", impact=incident.impact)]
        lines += _format_group_lines(incident.groups, status)
        lines += _format_outage_lines(outages)
        lines.append(coded("alert-next", action=incident.action.text))
        if incident.action.command:
            lines.append(coded("alert-command", command=incident.action.command))
        lines += [coded("alert-also", action=step) for step in incident.further_steps[:MAX_DETAILS]]
        details = [item for item in incident.key_details if item.code not in UNAVAILABLE_CODES]
        details = [item for item in details if not any(item.text in line for line in lines)]
        lines += [coded("alert-detail", text=item) for item in details[:MAX_DETAILS]]
        kind = "warning" if entry.notified_level == WARNING else "failure"
    message = _build_message(entry.key, title, lines, status)
    return replace(message, resolved=entry.resolved, kind=kind, fields=_collect_fields(incident, outages, status))


def compose_outage_alert(key: str, outages: Sequence[Outage], status: ClusterStatus) -> AlertMessage:
    """Compose the message for the finished `outages` of one group, which are in the order of their ends."""
    last = outages[-1]
    args = {"group": last.title, "duration": format_total_downtime(outages, status.at)}
    if len(outages) > 1:
        title = coded("alert-outages", count=len(outages), **args)
    else:
        title = coded(
            "alert-outage-node-lost" if last.cause == "node-lost" else "alert-outage", node=last.source, **args
        )
    lines = [*_format_outage_lines(outages)]
    if any(group.name == last.group for group in status.groups):
        lines += _format_group_lines([last.group], status)
    message = _build_message(key, add_cluster_name(title, status.display_name), lines, status)
    fields = _collect_fields(None, outages, status)
    return replace(message, kind="failure", fields=fields, outages_until=last.until or status.at)


def add_cluster_name(title: str, name: str) -> str:
    """Put the cluster's name before a title, where a phone does not cut it off. The default name says nothing."""
    return title if name in ("", DEFAULT_CLUSTER) else coded("alert-in-cluster", cluster=name, cause=title)


def remove_cluster_name(title: str) -> str:
    """Undo `add_cluster_name`."""
    ref = ref_of(title)
    return (get_argument(title, "cause") or title) if ref and ref["code"] == "alert-in-cluster" else title


def _build_message(key: str, title: str, lines: Sequence[str], status: ClusterStatus) -> AlertMessage:
    lines = [*lines, coded("alert-footer", node=status.node)]
    return AlertMessage(key, str(title), tuple(map(str, lines)), status.at, refs=tuple(map(ref_of, (title, *lines))))


def _collect_fields(incident: Incident | None, outages: Sequence[Outage], status: ClusterStatus) -> AlertFields:
    fields = AlertFields(cluster=status.display_name or None)
    if outages:
        longest = max(outages, key=lambda outage: (outage.until or status.at) - outage.since)
        own = [outage for outage in outages if outage.group == longest.group]
        downtime = None if own[-1].until is None else round(sum(outage.downtime_s or 0.0 for outage in own), 3)
        return replace(fields, group=longest.title, node=own[-1].source, cause=own[-1].cause, downtime=downtime)
    if incident is None:
        return fields
    group = next((group.display_name for group in status.groups if group.name in incident.groups), None)
    return replace(fields, group=group, node=next(iter(incident.nodes), None), cause=incident.kind)


def _format_outage_lines(outages: Sequence[Outage]) -> Iterator[str]:
    """Yield a line for each of the latest finished outages, with the first thing that was logged about its cause."""
    finished = [outage for outage in outages if outage.until is not None]
    if len(finished) > MAX_DETAILS:
        yield coded("alert-more-outages", count=len(finished) - MAX_DETAILS)
    for outage in finished[-MAX_DETAILS:]:
        kinds = ("lost", "booted", "fenced", *FAILURE_KINDS)
        reason = next((step.text for step in outage.steps if step.kind in kinds or step.reason), outage.steps[0].text)
        args = {"group": outage.title, "at": format_datetime(outage.since), "duration": format_downtime(outage)}
        yield coded(
            "alert-outage-line", reason=remove_subject(reason, outage.title) or coded("alert-no-reason"), **args
        )


def _format_group_lines(names: Container[str], status: ClusterStatus) -> Iterator[str]:
    """Yield a line for each affected group, up to a limit, starting with those that are not running."""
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
