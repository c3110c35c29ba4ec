"""`hbctl report`: summarize what happened in the cluster on one page, for a reader with no prior context.

The page first states whether action is needed now, then lists the faults in chronological order, and then what to do.
Passwords are redacted, including any in the stored history. `hbcore.admin.report` collects the history and identifies
the faults.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from hbcore.admin.report.collect import ClusterHistory, collect_history
from hbcore.admin.report.timeline import FaultTimeline, TimelineFault, build_timeline
from hbcore.api.analysis.outages import Outage, format_downtime, format_total_downtime
from hbcore.api.analysis.replicas import format_progress, list_replica_notes
from hbcore.api.client.public import ApiClient, ControlError
from hbcore.api.requests.report import CollectPacemakerFiles
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema.status import ClusterStatus, ReplicaStatus
from hbcore.cli import render
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, command, option
from hbcore.cli.operate.status import fetch_status, parse_time_option
from hbcore.cli.output import EXIT_OK, print_json, print_lines, print_notice
from hbcore.messages import format_message
from hbcore.messages.i18n import is_translating
from hbcore.messages.short_names import build_short_names, shorten_node_names
from hbcore.messages.time_format import format_datetime, format_duration, format_time
from hbcore.redact import redact_secrets

PAGE_WIDTH = 100
MAX_FAULTS = 12
MAX_DETAILS = 6  # of each fault in the text report
PACEMAKER_DOWN_CODES = ("pcmk-stopped", "pcmk-tool-timeout", "pcmk-unreadable")  # its files can still be collected
MAX_EVENTS = 60  # in the text report; --json has no limit
OMITTED_EVENT_CODES = (
    "alert-sent",
    "alert-resolved-sent",
    "connections-reset",
    "heartbeat-late",
    "claiming",
    "message-repeated",
)


@command
@option("--since", "start", metavar="TIME", default="2h", help="help-report-since")
@option("--until", "end", metavar="TIME", help="help-report-until")
@option("--output", metavar="FILE", help="help-report-output")
def report(invocation: Invocation, start: str, end: str | None, output: str | None) -> int:
    """Print the report, or write it to a file.

    Raises:
        ControlError: A time is invalid, the connection failed, or no node's history is available.
    """
    now = time.time()
    since, until = parse_time_option(start, now), parse_time_option(end, now) if end else now

    async def collect(client: ApiClient) -> tuple[ClusterStatus, ClusterHistory]:
        current = await fetch_status(invocation, client)
        return current, await collect_history(client, current, since, now)  # a fault may end after `until`

    try:
        status, history = invocation.query_api(collect)
    except ControlError as error:
        if not output or invocation.json or error.code not in PACEMAKER_DOWN_CODES:
            raise
        _write_report(invocation, output, [error.text], _collect_attachments(invocation, since, until))
        raise
    if not history.node_histories:
        raise ControlError("report-nothing", next(iter(history.errors.values()), ""))
    has_attachments = status.is_pacemaker and (invocation.json or bool(output))
    attachments = _collect_attachments(invocation, since, until) if has_attachments else {}
    timeline = build_timeline(history.node_histories, history.events, status, since, until)
    names = build_short_names([node.name for node in status.nodes])
    if invocation.json:
        events = [event for event in history.events if since <= event.at <= until]
        document = {
            "since": since,
            "until": until,
            "incidents": timeline.incidents,
            "faults": timeline.faults,
            "other_outages": timeline.other_outages,
            "planned_outages": timeline.planned_outages,
            "split_brains": timeline.split_brain_events,
            "replicas": status.replicas,
            "missing": history.errors,
            "events": events,
        }
        print_json(_mask_secrets(msgspec.to_builtins(document)) | ({"files": attachments} if attachments else {}))
        return EXIT_OK
    lines = [
        redact_secrets(shorten_node_names(line, names))
        for line in format_report(timeline, history, status, since, until)
    ]
    if output:
        _write_report(invocation, output, lines, attachments)
    else:
        hint = ["", format_message("pcmk-report-attachments")] if status.is_pacemaker else []
        print_lines(render.wrap_lines([*lines, *hint], PAGE_WIDTH))
    return EXIT_OK


def _collect_attachments(invocation: Invocation, since: float, until: float) -> dict[str, str]:
    """Return the text of Pacemaker's configuration and logs by name, or a note on why they are missing."""
    try:
        files = run_query(invocation, CollectPacemakerFiles(since=since, until=until))
    except ControlError as error:
        return {"error": format_message("pcmk-report-no-attachments", reason=error.text)}
    return {
        name: "".join(f"{sanitize_text(line)}\n" for line in data.decode("utf-8", "replace").expandtabs().splitlines())
        for name, data in files.items()
    }


def _write_report(invocation: Invocation, output: str, lines: Sequence[str], attachments: Mapping[str, str]) -> None:
    path = Path(output)
    path.touch(0o600)
    path.write_text(
        "".join(f"{line}\n" for line in render.wrap_lines(lines, PAGE_WIDTH))
        + "".join(f"\n===== {name} =====\n{text}" for name, text in attachments.items())
    )
    print_notice(f"{invocation.tool}: {format_message('report-written', path=output)}")


def _mask_secrets(value: Any) -> Any:
    match value:
        case str():
            return redact_secrets(value)
        case list() | tuple():
            return [_mask_secrets(item) for item in value]
        case dict():
            # A secret is recognized by the words around it, which a message's separate arguments lack.
            return {key: _mask_secrets(item) for key, item in value.items() if not key.endswith("_ref")}
    return value


# -- Text report -------------------------------------------------------------------------------------------------------


def format_report(
    timeline: FaultTimeline, history: ClusterHistory, status: ClusterStatus, since: float, until: float
) -> Iterator[str]:
    """Yield the lines of the report, not yet redacted or wrapped. `since` and `until` are Unix seconds."""
    yield format_message(
        "report-title",
        cluster=status.cluster,
        since=format_datetime(since),
        until=format_datetime(until),
        node=status.node,
    )
    yield ""
    yield _format_verdict(timeline, status)
    yield ""
    code = {0: "report-no-faults", 1: "report-timeline-one"}.get(len(timeline.faults), "report-timeline-many")
    yield format_message(code, count=len(timeline.faults))
    omitted = max(0, len(timeline.faults) - MAX_FAULTS)
    if omitted:
        yield format_message("report-older", count=omitted)
    for number, fault in enumerate(timeline.faults[omitted:], omitted + 1):
        yield ""
        yield f"{number}. {format_time(fault.since)}  {_ensure_full_stop(fault.incident.cause.text)}"
        yield from (f"   {line}" for line in _format_fault_details(fault, status.at))
    yield from _format_section("report-impact", _format_impact(timeline, status))
    yield from _format_section("report-current-state", _format_current_state(status))
    yield from _format_section("report-drbd", [line for item in status.replicas for line in _format_replica(item)])
    yield from _format_section(
        "report-actions", [f"{n}. {line}" for n, line in enumerate(_format_action_items(timeline), 1)]
    )
    yield from _format_section("report-planned", [_format_outage(outage) for outage in timeline.planned_outages])
    yield from _format_section("report-evidence", _format_evidence(history, since, until))


def _format_section(code: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield ""
        yield format_message(code)
        yield from (f"  {line}" for line in lines)


def _format_verdict(timeline: FaultTimeline, status: ClusterStatus) -> str:
    """Return the headline that states whether the cluster needs attention now."""
    worst = next((incident for incident in timeline.incidents if incident.state != "ok"), None)
    if worst is not None:
        return format_message(f"report-verdict-{worst.state}", title=worst.title.text)
    is_serving = all(group.state == "started" for group in status.groups)
    return format_message("report-verdict-ok" if is_serving else "report-verdict-stopped")


def _format_current_state(status: ClusterStatus) -> list[str]:
    lines = []
    for group in status.groups:
        code = {
            "started": "report-group-running",
            "starting": "report-group-starting",
            "stopping": "report-group-stopping",
            "unknown": "report-group-unknown",
            "maintenance": "report-group-maintenance",
        }.get(group.state)
        fallback_code = "report-stopped" if group.target_state == "stopped" else "report-down"
        name = f"{group.title} ({group.name})" if group.title else group.name
        nodes = group.node or ", ".join(group.nodes) or "-"
        lines.append(format_message(code or fallback_code, group=name, node=nodes))
    offline = [node.name for node in status.nodes if node.state == "offline"]
    lines += [format_message("report-offline", node=", ".join(offline))] if offline else []
    return lines


def _format_replica(replica: ReplicaStatus) -> list[str]:
    """Return the state of a DRBD replica and the assessment of its configuration, which is never quoted as a whole."""
    state = ", ".join(filter(None, (replica.role, replica.disk, replica.connection, format_progress(replica))))
    notes = list_replica_notes(replica, with_config=True)
    notes += [format_message("report-drbd-protected")] if replica.protected else []
    headline = format_message("report-drbd-replica", name=replica.resource, node=replica.node, state=state)
    return [headline, *(f"  {note}" for note in notes)]


def _format_action_items(timeline: FaultTimeline) -> Iterator[str]:
    """Yield the next action for each current incident, the most urgent first."""
    for incident in timeline.incidents:
        action = incident.action
        code = "report-action" if action.command in ("", "hbctl report") else "report-action-command"
        advice = _ensure_full_stop(action.text.text)
        yield format_message(code, cause=incident.cause.text, advice=advice, command=action.command)


def _format_impact(timeline: FaultTimeline, status: ClusterStatus) -> list[str]:
    """Return each group's downtime due to faults, and whether a split brain may have damaged data."""
    outages = [*(item for fault in timeline.faults for item in fault.outages), *timeline.other_outages]
    labels = status.display_names
    lines = []
    for group in dict.fromkeys(item.group for item in outages):
        group_outages = [item for item in outages if item.group == group]
        lines += [_format_outage(item) for item in group_outages if not item.is_confirmed]
        if confirmed := [item for item in group_outages if item.is_confirmed]:
            code = "report-downtime-ongoing" if confirmed[-1].until is None else "report-downtime"
            duration = format_total_downtime(confirmed, status.at)
            lines.append(format_message(code, group=confirmed[-1].title, duration=duration))
    lines = lines or ([format_message("report-no-downtime")] if timeline.faults else [])
    # every node reports it, so keep one per group
    split_brains = {event.subject: event for event in timeline.split_brain_events}
    for group, event in split_brains.items():
        non_exclusive = any(item.name == group and not item.exclusive for item in status.groups)
        code = "report-split-brain-non-exclusive" if non_exclusive else "report-split-brain"
        lines.append(format_message(code, group=labels.get(group, group), at=format_time(event.at)))
    is_ruled_out = not split_brains and not status.is_pacemaker  # Pacemaker has no such events
    return lines if not is_ruled_out or not timeline.faults else [*lines, format_message("report-no-split-brain")]


def _format_fault_details(fault: TimelineFault, now: float) -> Iterator[str]:
    if fault.until is None:
        yield format_message("report-unresolved", duration=format_duration(now - fault.since))
    elif fault.incident.state != "ok" and fault.until - fault.since >= 1:
        duration = format_duration(fault.until - fault.since)
        yield format_message("report-resolved", at=format_time(fault.until), duration=duration)
    yield from (_ensure_full_stop(detail.text) for detail in fault.incident.details[:MAX_DETAILS])
    yield from (_format_outage(outage) for outage in fault.outages)
    if not fault.outages:
        yield format_message("report-harmless")


def _format_outage(outage: Outage) -> str:
    code = "report-outage" if outage.destination else "report-outage-ended"
    if outage.until is None:
        code = "report-outage-ongoing" if outage.is_confirmed else "report-outage-unconfirmed"
    return format_message(
        code,
        group=outage.title,
        at=format_time(outage.since),
        duration=format_downtime(outage),
        node=outage.destination,
    )


def _ensure_full_stop(text: str) -> str:
    if text.endswith((".", "?", "。", "？")):
        return text
    return text + ("。" if is_translating() else ".")


def _format_evidence(history: ClusterHistory, since: float, until: float) -> list[str]:
    lines = [format_message("report-missing", node=node, reason=reason) for node, reason in history.errors.items()]
    for node, offset_s in history.clock_offsets_s.items():
        lines.append(
            format_message(
                "report-clock-ahead" if offset_s > 0 else "report-clock-behind",
                node=node,
                duration=format_duration(abs(offset_s)),
            )
        )
    events = [event for event in history.events if since <= event.at <= until and event.code not in OMITTED_EVENT_CODES]
    if len(events) > MAX_EVENTS:
        lines.append(format_message("report-events-omitted", count=len(events) - MAX_EVENTS))
    width = max((len(event.node) for event in events), default=0)
    return lines + [
        f"{format_time(event.at)}  {event.node:{width}}  {event.text}{render.format_actor(event.actor)}"
        for event in events[-MAX_EVENTS:]
    ]
