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
from hbcore.api.analysis.outages import Outage
from hbcore.api.analysis.replicas import format_progress, list_replica_notes
from hbcore.api.client.public import ApiClient, ControlError
from hbcore.api.requests.report import CollectPacemakerFiles
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema import ClusterStatus, ReplicaStatus
from hbcore.cli import render
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, command, option
from hbcore.cli.operate.status import parse_time_option
from hbcore.cli.output import EXIT_OK, print_json, print_lines, print_notice
from hbcore.messages import CATALOG, format_message
from hbcore.messages.i18n import first_sentence, is_translating
from hbcore.messages.short_names import build_short_names, shorten_node_names
from hbcore.messages.time_format import format_datetime, format_duration, format_time
from hbcore.redact import redact_secrets

PAGE_WIDTH = 100
MAX_FAULTS = 12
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
        current = await client.get_full_status()
        return current, await collect_history(client, current, since, until)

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
    timeline = build_timeline(history.node_histories, history.events, since, until)
    names = build_short_names([node.name for node in status.nodes])
    if invocation.json:
        events = [event for event in history.events if since <= event.at <= until]
        document = {
            "since": since,
            "until": until,
            "faults": timeline.faults,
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
        case list():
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
    labels = status.display_names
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
        yield f"{number}. {format_time(fault.since)}  {_format_fault_title(fault, labels)}"
        yield from (f"   {line}" for line in _format_fault_details(fault, status, labels, until))
    yield from _format_section("report-impact", _format_impact(timeline, status, labels, until))
    yield from _format_section("report-current-state", _format_current_state(status))
    yield from _format_section("report-drbd", [line for item in status.replicas for line in _format_replica(item)])
    yield from _format_section(
        "report-actions", [f"{n}. {line}" for n, line in enumerate(_format_action_items(timeline, status, labels), 1)]
    )
    yield from _format_section(
        "report-planned", [_format_outage(outage, labels) for outage in timeline.planned_outages]
    )
    yield from _format_section("report-evidence", _format_evidence(history, since, until))


def _format_section(code: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield ""
        yield format_message(code)
        yield from (f"  {line}" for line in lines)


def _format_verdict(timeline: FaultTimeline, status: ClusterStatus) -> str:
    """Return the headline that states whether the cluster needs attention now."""
    not_running = [group for group in status.groups if group.target_state == "started" and group.state != "started"]
    kinds = {"unknown": "unsure", "starting": "moving", "stopping": "moving", "maintenance": "maintenance"}
    for kind in ("down", "unsure", "moving", "maintenance"):
        if groups := [group.display_name for group in not_running if kinds.get(group.state, "down") == kind]:
            return format_message(f"report-verdict-{kind}", groups=", ".join(groups))
    if any(fault.until is None for fault in timeline.faults):
        return format_message("report-verdict-unresolved")
    not_online = [node.name for node in status.nodes if node.state != "online"]
    return (
        format_message("report-verdict-no-standby", node=", ".join(not_online))
        if not_online
        else format_message("report-verdict-ok")
    )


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


def _format_action_items(timeline: FaultTimeline, status: ClusterStatus, labels: Mapping[str, str]) -> Iterator[str]:
    """Yield the recommended actions, the most urgent first."""
    for group in status.groups:
        if group.state == "maintenance":
            yield from (reason.text for reason in group.reasons)
        elif group.state != "started" and group.target_state == "started":
            code = "report-action-unknown" if group.state == "unknown" else "report-action-down"
            reason = group.reasons[0].text if group.reasons else format_message("report-no-reason")
            yield format_message(code, group=group.display_name, node=group.node or "-", reason=reason)
    open_faults = [fault for fault in timeline.faults if fault.until is None]
    for kind in ("node", "service", "link", "alarm"):
        for fault in open_faults:
            if fault.kind == kind:
                yield _format_advice(fault, status)
    for node in status.nodes:
        if node.contact == "left":
            yield format_message(_choose_code("report-action-left", status), node=node.name)
        elif node.state == "standby":
            yield format_message("report-action-standby", node=node.name)
    for fault in timeline.faults:
        if fault.until is not None and fault.kind in ("node", "service"):
            yield _format_follow_up(fault, status)


def _choose_code(code: str, status: ClusterStatus) -> str:
    """Return the code of a message's variant for Pacemaker, if it applies and there is one."""
    return f"pcmk-{code}" if status.is_pacemaker and f"pcmk-{code}" in CATALOG else code


def _format_advice(fault: TimelineFault, status: ClusterStatus) -> str:
    if fault.kind == "alarm":
        return _ensure_full_stop(fault.reasons[0])
    code = f"report-action-{fault.kind}" + (f"-{fault.detail}" if fault.detail in ("cut", "stuck") else "")
    subject = status.display_names.get(fault.subject, fault.subject)
    return format_message(_choose_code(code, status), subject=subject, node=fault.node)


def _format_follow_up(fault: TimelineFault, status: ClusterStatus) -> str:
    code = f"report-investigate-{fault.detail if fault.kind == 'node' else fault.kind}"
    subject = status.display_names.get(fault.subject, fault.subject)
    return format_message(_choose_code(code, status), subject=subject, node=fault.node, at=format_time(fault.since))


def _format_impact(
    timeline: FaultTimeline, status: ClusterStatus, labels: Mapping[str, str], until: float
) -> list[str]:
    """Return each group's downtime due to faults, and whether a split brain may have damaged data."""
    outages = [item for fault in timeline.faults for item in fault.outages]
    lines = []
    for group in dict.fromkeys(item.group for item in outages):
        group_outages = [item for item in outages if item.group == group]
        seconds = sum((item.until or until) - item.since for item in group_outages)
        code = "report-downtime-ongoing" if any(item.until is None for item in group_outages) else "report-downtime"
        lines.append(
            format_message(
                code, group=labels.get(group, group), duration=format_duration(seconds), count=len(group_outages)
            )
        )
    lines = lines or ([format_message("report-no-downtime")] if timeline.faults else [])
    # every node reports it, so keep one per group
    split_brains = {event.subject: event for event in timeline.split_brain_events}
    for group, event in split_brains.items():
        non_exclusive = any(item.name == group and not item.exclusive for item in status.groups)
        code = "report-split-brain-non-exclusive" if non_exclusive else "report-split-brain"
        lines.append(format_message(code, group=labels.get(group, group), at=format_time(event.at)))
    is_ruled_out = not split_brains and not status.is_pacemaker  # Pacemaker has no such events
    return lines if not is_ruled_out or not timeline.faults else [*lines, format_message("report-no-split-brain")]


def _format_fault_title(fault: TimelineFault, labels: Mapping[str, str]) -> str:
    if fault.kind == "alarm":
        return _ensure_full_stop(first_sentence(fault.reasons[0]))
    code = f"report-{fault.kind}" + (f"-{fault.detail}" if fault.detail else "")
    return format_message(code, subject=labels.get(fault.subject, fault.subject), node=fault.node)


def _format_fault_details(
    fault: TimelineFault, status: ClusterStatus, labels: Mapping[str, str], until: float
) -> Iterator[str]:
    suffix = "-service" if fault.kind == "service" else ""
    if fault.until is None:
        yield format_message(f"report-unresolved{suffix}", duration=format_duration(until - fault.since))
    elif fault.until - fault.since >= 1:
        yield format_message(
            f"report-resolved{suffix}", at=format_time(fault.until), duration=format_duration(fault.until - fault.since)
        )
    if fault.kind != "alarm":
        yield from (_ensure_full_stop(text) for text in fault.reasons)
    outage_code = "report-outage-detected" if fault.kind == "service" else "report-outage"
    yield from (_format_outage(item, labels, outage_code) for item in fault.outages)
    node_still_down = fault.kind == "node" and fault.until is None
    unknown_groups = [
        item.display_name
        for item in status.groups
        if node_still_down and item.state == "unknown" and item.node == fault.subject
    ]
    yield from (format_message("report-failover-blocked", group=group, node=fault.subject) for group in unknown_groups)
    if not fault.outages and not unknown_groups:
        yield format_message("report-harmless")


def _format_outage(outage: Outage, labels: Mapping[str, str], code: str = "report-outage") -> str:
    group = labels.get(outage.group, outage.group)
    if outage.until is None:
        return format_message("report-outage-ongoing", group=group, at=format_time(outage.since))
    return format_message(
        code,
        group=group,
        at=format_time(outage.since),
        duration=format_duration(outage.until - outage.since),
        node=outage.destination or "-",
    )


def _ensure_full_stop(text: str) -> str:
    return text if text.endswith((".", "?", "。", "？")) else text + ("。" if is_translating() else ".")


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
