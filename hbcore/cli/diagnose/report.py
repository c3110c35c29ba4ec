"""`hbctl report`: what happened in the cluster, on one page that somebody understands who knows nothing of it yet.

Owns the order of the page. Invariant: no password is on it, not even one that is in the stored history; first
whether one has to get up, then what went wrong, the first fault first, then what to do. Must not know what a fault is.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from hbcore.admin.report.collect import ClusterHistory, collect_history
from hbcore.admin.report.timeline import FaultTimeline, ServiceOutage, TimelineFault, build_timeline
from hbcore.api.client.public import ConnectionTarget, ControlError, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import ClusterStatus
from hbcore.cli import render
from hbcore.cli.operate.status import moment, put_json, put_lines
from hbcore.messages import format_message
from hbcore.messages.i18n import first_sentence, is_translating
from hbcore.messages.short_names import build_short_names, shorten_node_names
from hbcore.messages.time_format import format_datetime, format_duration, format_time
from hbcore.redact import redact_secrets

WIDTH = 100
MOST_FAULTS = 12
MOST_EVENTS = 60  # on the page; --json has all
QUIET = ("alert-sent", "alert-end-sent", "clients-told", "heartbeat-late", "claiming", "said-again")


async def report(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    now = time.time()
    since, until = moment(args.since, now), moment(args.until, now) if args.until else now
    async with connect(target, tool="hbctl", host_key_prompt=ask) as client:
        status = await client.get_status()
        told = await collect_history(client, status, since, until)
    if not told.node_histories:
        raise ControlError("report-nothing", next(iter(told.errors.values()), ""))
    story = build_timeline(told.node_histories, told.events, since, until)
    names = build_short_names([node.name for node in status.nodes])
    if args.json:
        events = [event for event in told.events if since <= event.at <= until]
        found = {"since": since, "until": until, "faults": story.faults, "ordered": story.planned_outages,
                 "twice": story.split_brain_events, "missing": told.errors, "events": events}  # fmt: skip
        put_json(_without(msgspec.to_builtins(found)))
        return 0
    lines = [redact_secrets(shorten_node_names(line, names)) for line in page(story, told, status, since, until)]
    if args.output:
        _write(Path(args.output), render.fit(lines, WIDTH))
        sys.stderr.write(f"{args.tool}: {format_message('report-written', path=args.output)}\n")
    else:
        put_lines(render.fit(lines, WIDTH))
    return 0


def _write(path: Path, lines: Sequence[str]) -> None:
    path.touch(0o600)
    path.write_text("".join(f"{line}\n" for line in lines))


def _without(value: Any) -> Any:
    match value:
        case str():
            return redact_secrets(value)
        case list():
            return [_without(one) for one in value]
        case dict():
            # A secret is recognized by the words around it, which a message's separate arguments lack.
            return {key: _without(one) for key, one in value.items() if not key.endswith("_ref")}
    return value


# -- the page ----------------------------------------------------------------------------------------------------------


def page(
    story: FaultTimeline, told: ClusterHistory, status: ClusterStatus, since: float, until: float
) -> Iterator[str]:
    called = {group.name: group.called for group in status.groups}
    yield format_message(
        "report-head",
        cluster=status.cluster,
        since=format_datetime(since),
        until=format_datetime(until),
        node=status.node,
    )
    yield ""
    yield _verdict(story, status)
    yield ""
    code = {0: "report-none", 1: "report-one"}.get(len(story.faults), "report-many")
    yield format_message(code, count=len(story.faults))
    older = max(0, len(story.faults) - MOST_FAULTS)
    if older:
        yield format_message("report-older", count=older)
    for number, fault in enumerate(story.faults[older:], older + 1):
        yield ""
        yield f"{number}. {format_time(fault.since)}  {_title(fault, called)}"
        yield from (f"   {line}" for line in _about(fault, status, called, until))
    yield from _part("report-lost", _lost(story, status, called, until))
    yield from _part("report-now", _now(status))
    yield from _part("report-do", [f"{n}. {line}" for n, line in enumerate(_to_do(story, status, called), 1)])
    yield from _part("report-ordered", [_outage(one, called) for one in story.planned_outages])
    yield from _part("report-evidence", _evidence(told, since, until))


def _part(code: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield ""
        yield format_message(code)
        yield from (f"  {line}" for line in lines)


def _verdict(story: FaultTimeline, status: ClusterStatus) -> str:
    """Whether one has to get up."""
    missing = [group for group in status.groups if group.wanted == "started" and group.state != "started"]
    kinds = {"unknown": "unsure", "starting": "moving", "stopping": "moving"}
    for kind in ("down", "unsure", "moving"):
        if groups := [group.called for group in missing if kinds.get(group.state, "down") == kind]:
            return format_message(f"report-verdict-{kind}", groups=", ".join(groups))
    if any(fault.until is None for fault in story.faults):
        return format_message("report-verdict-open")
    away = [node.name for node in status.nodes if node.state != "online"]
    return (
        format_message("report-verdict-away", node=", ".join(away)) if away else format_message("report-verdict-well")
    )


def _now(status: ClusterStatus) -> list[str]:
    lines = []
    for group in status.groups:
        code = {
            "started": "report-runs",
            "starting": "report-starts",
            "stopping": "report-stops",
            "unknown": "report-unsure",
        }.get(group.state)
        stopped = "report-stopped" if group.wanted == "stopped" else "report-down"
        name = f"{group.title} ({group.name})" if group.title else group.name
        lines.append(format_message(code or stopped, group=name, node=group.node or "-"))
    away = [node.name for node in status.nodes if node.state == "offline"]
    lines += [format_message("report-away", node=", ".join(away))] if away else []
    return lines


def _to_do(story: FaultTimeline, status: ClusterStatus, called: Mapping[str, str]) -> Iterator[str]:
    """What is worst comes first."""
    for group in status.groups:
        if group.state != "started" and group.wanted == "started":
            code = "report-do-unsure" if group.state == "unknown" else "report-do-down"
            why = group.why[0].text if group.why else format_message("report-no-reason")
            yield format_message(code, group=group.called, node=group.node or "-", why=why)
    open_ = [fault for fault in story.faults if fault.until is None]
    for kind in ("node", "service", "link", "alarm"):
        for fault in open_:
            if fault.kind == kind:
                yield _advice(fault, called)
    for node in status.nodes:
        if node.heard == "left":
            yield format_message("report-do-left", node=node.name)
        elif node.state == "standby":
            yield format_message("report-do-standby", node=node.name)
    for fault in story.faults:
        if fault.until is not None and fault.kind in ("node", "service"):
            yield _look_back(fault, called)


def _advice(fault: TimelineFault, called: Mapping[str, str]) -> str:
    if fault.kind == "alarm":
        return _sentence(fault.said[0])
    code = f"report-do-{fault.kind}" + (f"-{fault.fate}" if fault.fate in ("cut", "stuck") else "")
    return format_message(code, about=called.get(fault.about, fault.about), node=fault.node)


def _look_back(fault: TimelineFault, called: Mapping[str, str]) -> str:
    code = f"report-why-{fault.fate if fault.kind == 'node' else fault.kind}"
    return format_message(
        code, about=called.get(fault.about, fault.about), node=fault.node, at=format_time(fault.since)
    )


def _lost(story: FaultTimeline, status: ClusterStatus, called: Mapping[str, str], until: float) -> list[str]:
    """How long services were gone by faults, and whether data may be damaged."""
    outages = [one for fault in story.faults for one in fault.outages]
    lines = []
    for group in dict.fromkeys(one.group for one in outages):
        own = [one for one in outages if one.group == group]
        seconds = sum((one.until or until) - one.since for one in own)
        code = "report-gone-still" if any(one.until is None for one in own) else "report-gone"
        lines.append(
            format_message(code, group=called.get(group, group), span=format_duration(seconds), count=len(own))
        )
    lines = lines or ([format_message("report-gone-none")] if story.faults else [])
    twice = {event.about: event for event in story.split_brain_events}  # each node says it
    for group, event in twice.items():
        light = any(one.name == group and one.weight == "light" for one in status.groups)
        code = "report-twice-light" if light else "report-twice"
        lines.append(format_message(code, group=called.get(group, group), at=format_time(event.at)))
    return lines if twice or not story.faults else [*lines, format_message("report-never-twice")]


def _title(fault: TimelineFault, called: Mapping[str, str]) -> str:
    if fault.kind == "alarm":
        return _sentence(first_sentence(fault.said[0]))
    code = f"report-{fault.kind}" + (f"-{fault.fate}" if fault.fate else "")
    return format_message(code, about=called.get(fault.about, fault.about), node=fault.node)


def _about(fault: TimelineFault, status: ClusterStatus, called: Mapping[str, str], until: float) -> Iterator[str]:
    there = "-service" if fault.kind == "service" else ""
    if fault.until is None:
        yield format_message(f"report-lasts{there}", span=format_duration(until - fault.since))
    elif fault.until - fault.since >= 1:
        yield format_message(
            f"report-over{there}", at=format_time(fault.until), span=format_duration(fault.until - fault.since)
        )
    if fault.kind != "alarm":
        yield from (_sentence(text) for text in fault.said)
    noticed = "report-noticed" if fault.kind == "service" else "report-outage"
    yield from (_outage(one, called, noticed) for one in fault.outages)
    lasts = fault.kind == "node" and fault.until is None
    unsure = [one.called for one in status.groups if lasts and one.state == "unknown" and one.node == fault.about]
    yield from (format_message("report-waits", group=group, node=fault.about) for group in unsure)
    if not fault.outages and not unsure:
        yield format_message("report-harmless")


def _outage(one: ServiceOutage, called: Mapping[str, str], code: str = "report-outage") -> str:
    group = called.get(one.group, one.group)
    if one.until is None:
        return format_message("report-outage-still", group=group, at=format_time(one.since))
    return format_message(
        code, group=group, at=format_time(one.since), span=format_duration(one.until - one.since), node=one.node
    )


def _sentence(text: str) -> str:
    return text if text.endswith((".", "?", "。", "？")) else text + ("。" if is_translating() else ".")


def _evidence(told: ClusterHistory, since: float, until: float) -> list[str]:
    lines = [format_message("report-missing", node=node, why=why) for node, why in told.errors.items()]
    for node, by in told.clock_offsets_s.items():
        lines.append(
            format_message("report-ahead" if by > 0 else "report-behind", node=node, span=format_duration(abs(by)))
        )
    events = [event for event in told.events if since <= event.at <= until and event.code not in QUIET]
    if len(events) > MOST_EVENTS:
        lines.append(format_message("report-left-out", count=len(events) - MOST_EVENTS))
    width = max((len(event.node) for event in events), default=0)
    return lines + [
        f"{format_time(event.at)}  {event.node:{width}}  {event.text}{render.actor_text(event.actor)}"
        for event in events[-MOST_EVENTS:]
    ]
