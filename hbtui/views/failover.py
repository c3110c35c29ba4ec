"""Render failovers and planned moves: a few summary lines for the overview, and every step for the detail pane."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.api.client.public import Outage, OutageStep, format_downtime
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime, format_time
from hbtui.views import formatting
from hbtui.views.formatting import format_groups
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell, ViewContext, shorten_names

SUMMARY_EVENT = "failover-finished"  # the code of the events that `build_event` creates
RECENT_S = 60.0  # a finished failover stays above the overview's events for this long, and then is one of them
MAX_SUMMARY_LINES = 3  # what is left at 80x24 beside three nodes, eight groups and the latest events
MAX_LISTED_GROUPS = 3
_FAILURE_KINDS = ("failed", "start-failed", "stop-failed", "fence-failed")
_PROBLEM_TONES = {"lost": "bad", "fencing": "warn", "fenced": "warn"} | dict.fromkeys(_FAILURE_KINDS, "bad")


def is_failover(outage: Outage) -> bool:
    """True if the outage has ended with a start or is meant to, as opposed to a stop that an operator requested."""
    return outage.cause != "stop" and (outage.until is None or bool(outage.destination))


def _format_downtime(failovers: Sequence[Outage]) -> str:
    """Return " (down 3.3 s)" for the longest of the downtimes, or "" if that is unknown."""
    longest = max(failovers, key=lambda failover: failover.downtime_s or 0.0)
    if longest.is_downtime_unknown:
        return ""
    is_exact = not (longest.is_lower_bound or longest.is_approximate)
    code = "tui-failover-down-up-to" if is_exact and len(failovers) > 1 else "tui-failover-down"
    return f" ({format_message(code, duration=format_downtime(longest))})"


def _format_groups(failovers: Sequence[Outage]) -> str:
    return format_groups([failover.title for failover in failovers], MAX_LISTED_GROUPS)


def _format_route(failovers: Sequence[Outage], glyphs: Glyphs) -> str:
    """Return "node1 → node2, node3" for failovers from one node, or only that node if no destination is known."""
    destinations = sorted({failover.destination for failover in failovers} - {""})
    return f"{failovers[0].source} {glyphs.arrow} {', '.join(destinations)}" if destinations else failovers[0].source


def _describe_finished(failovers: Sequence[Outage], glyphs: Glyphs) -> str:
    first = failovers[0]
    groups = _format_groups(failovers)
    if first.source == first.destination:
        code = "tui-failover-restarted" if first.is_planned else "tui-failover-recovered"
        text = format_message(code, groups=groups, node=first.source)
    else:
        code = "tui-failover-moved" if first.is_planned else "tui-failover-done"
        text = format_message(code, groups=groups, route=_format_route(failovers, glyphs))
    return text + _format_downtime(failovers)


def _describe_step(step: OutageStep) -> str:
    if step.kind in _FAILURE_KINDS:
        return step.text
    text = format_message(f"tui-step-{step.kind}", node=step.node, resource=step.resource, peer=step.peer)
    return f"{text} ({step.text})" if step.kind in ("moving", "stopping", "stopped") and step.reason else text


def _describe_progress(failover: Outage) -> str:
    last = failover.steps[-1]
    if failover.waiting and last.kind != "fencing":
        return failover.waiting
    return _describe_step(last)


def build_event(failover: Outage, glyphs: Glyphs) -> ClusterEvent:
    """Return an entry for the list of events that sums up a finished failover."""
    assert failover.until is not None
    text = _describe_finished([failover], glyphs)
    return ClusterEvent(
        id=0,
        at=failover.until,
        node=failover.destination,
        code=SUMMARY_EVENT,
        text=text,
        kind="move",
        subject=failover.group,
    )


def find_by_event(failovers: Sequence[Outage], event: ClusterEvent) -> Outage | None:
    """Return the failover that an event from `build_event` sums up; None for any other event."""
    matches = (failover for failover in failovers if (failover.group, failover.until) == (event.subject, event.at))
    return next(matches, None) if event.code == SUMMARY_EVENT else None


def render_summary(failovers: Sequence[Outage], status: ClusterStatus, view: ViewContext) -> list[Cell]:
    """Return at most `MAX_SUMMARY_LINES` lines: the failovers in progress, then those that have just finished.

    Groups that leave the same node and are at the same step share a line.
    """
    now = status.at + view.lag
    glyphs = view.glyphs
    latest = {failover.group: failover for failover in failovers if (failover.until or now) > now - RECENT_S}
    batches: dict[object, list[Outage]] = {}
    for failover in sorted(
        latest.values(), key=lambda failover: (-(failover.until or float("inf")), not failover.waiting)
    ):
        if failover.until is None:
            key: object = failover.source, _describe_progress(failover)
        else:
            key = failover.source, failover.cause, failover.source == failover.destination, failover.is_lower_bound
        batches.setdefault(key, []).append(failover)
    shown = list(batches.values())
    if len(shown) > MAX_SUMMARY_LINES:
        del shown[MAX_SUMMARY_LINES - 1 if shown[MAX_SUMMARY_LINES][0].until is None else MAX_SUMMARY_LINES :]
    lines: list[Cell] = []
    for batch in shown:
        first = batch[0]
        if first.until is not None:
            text = _describe_finished(batch[::-1], glyphs)
            lines.append(((f"{format_time(first.until)} ", "muted"), (f"{glyphs.ok} ", "ok"), (text, "strong")))
            continue
        glyph, tone = (glyphs.warn, "warn") if first.waiting else (glyphs.busy, "busy")
        elapsed = formatting.format_duration(now - first.since)
        route = f" {_format_route(batch, glyphs)}" if first.destination else ""
        lines.append(
            (
                (f"{elapsed:>8} ", "muted"),
                (f"{glyph} ", tone),
                (f"{_format_groups(batch)}{route}: ", "strong"),
                (_describe_progress(first), tone),
            )
        )
    if omitted := sum(len(batch) for batch in list(batches.values())[len(shown) :] if batch[0].until is None):
        lines.append(((f"{'':9}{glyphs.busy} ", "busy"), (format_message("tui-failover-more", count=omitted), "text")))
    return shorten_names(lines, status)


def render_steps(failover: Outage, status: ClusterStatus, view: ViewContext) -> list[Cell]:
    """Return every step of a failover with the time since its beginning, and then its result or what it waits for."""
    began_at = min(failover.since, failover.steps[0].at)

    def render(at: float, text: str, tone: str) -> Cell:
        return (f"{'+' + formatting.format_age(at - began_at):>7}  ", "muted"), (text, tone)

    lines: list[Cell] = [((format_datetime(began_at), "muted"),)]
    if failover.until is not None:
        lines.insert(0, ((_describe_finished([failover], view.glyphs), "strong"),))
    if began_at < failover.steps[0].at:
        lines.append(render(began_at, format_message("tui-step-last-heartbeat", node=failover.source), "text"))
    for step in failover.steps:
        tone = "ok" if step.kind == "running" else _PROBLEM_TONES.get(step.kind, "text")
        lines.append(render(step.at, _describe_step(step), tone))
    if failover.waiting:
        lines.append(render(status.at + view.lag, failover.waiting, "warn"))
    return shorten_names(lines, status)
