"""Render the dashboard's header: the top line, the status line and the alarm lines.

In a narrow terminal, the least important parts are dropped first. Whether the data is live or stale is always shown, in
words as well as in color.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import isinf

from msgspec.structs import replace

from hbcore.api.client.public import evaluate_health
from hbcore.api.schema import Alarm, ClusterStatus
from hbcore.messages import format_message, text_width
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime, format_time
from hbtui.data.store import STALE_AFTER_S, StatusSource, sort_alarms
from hbtui.views import formatting
from hbtui.views.glyphs import PROTECTION_TONES, Glyphs
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun

_HEALTH_TONES = {"ok": "ok", "warning": "warn", "critical": "bad", "unknown": "warn"}
SHOW_AGE_AFTER_S = 1.2
MIN_GAP_WIDTH = 2  # minimum cells between the left and right parts of the top line


def describe_health(source: StatusSource, now: float, split_brain_alarms: Sequence[Alarm] = ()) -> TextRun:
    """Return the cluster's health for the header, as (text, style name).

    It is evaluated from the status of the connection `source`, plus the alarms found by comparing the nodes' statuses.
    """
    status, state = source.status, "unknown"
    if status is not None:
        state = evaluate_health(
            replace(status, alarms=[*split_brain_alarms, *status.alarms]), stale=not source.is_fresh(now)
        ).state
    return format_message(f"tui-health-{state}"), _HEALTH_TONES[state]


def line_width(runs: Cell) -> int:
    return sum(text_width.display_width(text) for text, __ in runs)


def describe_freshness(source: StatusSource, now: float) -> TextRun:
    """Return (text, style name) for the header's indicator of the connection state and the age of its data.

    Examples: "live", "live 1.3 s", "stale 4.2 s", "reconnecting in 2 s, data 4.2 s old", "connecting".
    """
    text, tone = _describe_phase(source, now)
    show_age = source.status is not None and source.phase != "live"
    return text + (format_message("tui-data-age", age=formatting.format_age(source.age(now))) if show_age else ""), tone


def _describe_phase(source: StatusSource, now: float) -> TextRun:
    """Return (text, style name) for the state of a connection: live, stale, lost or connecting.

    Ages below `SHOW_AGE_AFTER_S` are omitted. Nodes send their status once a second, so such an age carries no
    information and would only cause constant repaints.
    """
    if source.phase == "live" and source.status is not None:
        age = source.age(now)
        if age < STALE_AFTER_S:
            return format_message(
                "tui-live", age=formatting.format_age(age) if age >= SHOW_AGE_AFTER_S else ""
            ).rstrip(), "ok"
        return format_message("tui-stale", age=formatting.format_age(age)), "alarm"
    if source.phase == "lost":
        retry_in_s = source.retry_at - now
        code = (
            "tui-reconnects-now" if retry_in_s < 0.5 else "tui-disconnected" if isinf(retry_in_s) else "tui-reconnects"
        )
        return format_message(code, seconds=f"{retry_in_s:.0f}"), "alarm"
    return format_message("tui-connecting"), "warn"


def render_top_line(
    sources: list[StatusSource],
    current: StatusSource,
    now: float,
    wall_time: float,
    glyphs: Glyphs,
    width: int,
    split_brain_alarms: Sequence[Alarm] = (),
) -> Cell:
    """Return the top line: cluster, other connections, role, current connection, data age, health and clock.

    Args:
        sources: All sources, including the displayed one.
        current: The displayed source. If it is historical, the result is that of `render_history_line`.
        now: The current time, in monotonic seconds.
        wall_time: The current time, in Unix seconds.
        glyphs: The glyph set.
        width: The available width, in cells.
        split_brain_alarms: The alarms from comparing the nodes, which affect the health.
    """
    separator: TextRun = (f" {glyphs.bar} ", "muted")
    status = current.status
    if current.phase == "history" and status is not None:
        return render_history_line(sources, status, now, wall_time, width)
    runs: list[TextRun] = [(f" {status.cluster if status else 'hbtui'} ", "badge")]
    role: list[TextRun] = (
        [(format_message(f"tui-role-{current.role}"), "calm")] if current.phase != "connecting" else []
    )
    short_names = formatting.build_short_names([node.name for node in status.nodes]) if status else {}
    connection = f"{current.transport} {short_names.get(current.name, current.name)}".strip()
    parts: list[list[TextRun]] = [role, [(connection, "text")], [describe_freshness(current, now)]]
    if status is not None:
        health_label, tone = describe_health(current, now, split_brain_alarms)
        parts.append([(health_label, tone)])
    parts.append([(format_time(wall_time) if width >= 100 else format_time(wall_time)[:5], "muted")])
    tail: list[TextRun] = []
    for part in parts:
        tail += [separator, *part] if tail and part else part
    spare_width = width - line_width(tuple(runs)) - line_width(tuple(tail)) - 1
    others = [
        (short_names.get(other.name, other.name), _describe_phase(other, now), other.is_fresh(now))
        for other in sources
        if other is not current
    ]
    other_runs: list[TextRun] = []
    for name, (text, __), fresh in others:
        other_runs += [("  ", "text"), (f"{name} ", "muted"), (text, "muted" if fresh else "warn")]
    if line_width(tuple(other_runs)) > spare_width - MIN_GAP_WIDTH:
        other_runs = [("  " + name, "muted" if fresh else "warn") for name, __, fresh in others]
    if line_width(tuple(other_runs)) > spare_width - MIN_GAP_WIDTH:
        other_runs = []
    runs += other_runs
    if spare_width < 0:  # too narrow: keep only the cluster name and the data age
        return (*runs, (" ", "text"), describe_freshness(current, now))
    return (*runs, (" " * (spare_width - line_width(tuple(other_runs))), "text"), *tail)


def render_history_line(
    sources: list[StatusSource], status: ClusterStatus, now: float, wall_time: float, width: int
) -> Cell:
    """Return the highlighted top line that shows which past moment is displayed and, if it fits, the health now."""
    live_health = next(
        (describe_health(source, now)[0] for source in sources if source.is_fresh(now)),
        format_message("tui-health-unknown"),
    )
    node = formatting.build_short_names([member.name for member in status.nodes]).get(status.node, status.node)
    ago = formatting.format_duration(wall_time - status.at)
    text = format_message(
        "tui-history-banner", at=format_datetime(status.at), ago=ago, cluster=status.cluster, node=node
    )
    return_hint = format_message("tui-history-keys", health=live_health)
    spare_width = width - text_width.display_width(text) - text_width.display_width(return_hint)
    return ((text + (" " * spare_width + return_hint if spare_width > 1 else ""), "alarm"),)


def render_tiny_line(source: StatusSource, now: float, split_brain_alarms: Sequence[Alarm] = ()) -> Cell:
    """Return a one-line summary of health and problems, for a terminal that is too small for panes."""
    status = source.status
    if status is None:
        return ((source.target, "text"), (" ", "text"), describe_freshness(source, now))
    health_label, tone = describe_health(source, now, split_brain_alarms)
    runs: list[TextRun] = [(status.cluster + " ", "strong"), (health_label, tone)]
    if source.phase == "history":
        runs = [(f"{_('HISTORY')} {format_time(status.at)} ", "alarm"), *runs]
    if not source.is_fresh(now):
        runs += [(" ", "text"), describe_freshness(source, now)]
    for group in status.groups:
        if group.state != "started":
            runs.append((f" {group.display_name} {_(group.state)}", "bad"))
    return (*runs, (f" {format_message('tui-help-key')}", "muted"))


def render_status_line(status: ClusterStatus, glyphs: Glyphs, width: int) -> Cell:
    """Return the summary of quorum, protection, links, ping nodes, groups and pending operations.

    The parts are ordered by importance and dropped from the right until the line fits.
    """
    separator: TextRun = (f" {glyphs.bar} ", "muted")
    quorum = status.quorum
    ok, bad = glyphs.ok, glyphs.bad
    parts: list[list[TextRun]] = []
    glyph, tone = (ok, "ok") if quorum.quorate else (bad, "bad")
    if quorum.quorate and not quorum.has_majority:
        glyph, tone = glyphs.warn, "warn"
    parts.append([(f"{_('quorum')} ", "muted"), (glyph, tone), (f" {quorum.votes}/{quorum.expected}", tone)])
    protection_tone = PROTECTION_TONES.get(status.protection.level, "warn")
    parts.append([(f"{_('protection')} ", "muted"), (describe_protection(status), protection_tone)])
    parts.append(_render_counts(_("links"), [link.state == "up" for link in status.links], glyphs))
    if status.pings:
        parts.append(_render_counts(_("ping"), [ping.state == "up" for ping in status.pings], glyphs))
    parts.append(_render_counts(_("groups"), [group.state == "started" for group in status.groups], glyphs))
    pending: list[TextRun] = [
        (f"{_('pending')} ", "muted"),
        (str(status.pending), "busy" if status.pending else "muted"),
    ]
    parts.insert(0 if status.pending else len(parts), pending)
    if status.coordinator:
        parts.append(
            [
                (f"{_('coordinator')} ", "muted"),
                (
                    formatting.build_short_names([n.name for n in status.nodes]).get(
                        status.coordinator, status.coordinator
                    ),
                    "text",
                ),
            ]
        )
    for setting in status.settings:
        if setting.option == "deadtime":
            default_label = f" {_('default')}" if setting.source == "default" else ""
            parts.append([("deadtime ", "muted"), (setting.value, "text"), (default_label, "muted")])
    while len(parts) > 1 and sum(line_width(tuple(p)) + 3 for p in parts) - 1 > width:
        parts.pop()
    runs: list[TextRun] = [(" ", "text")]
    for index, part in enumerate(parts):
        runs += [separator, *part] if index else part
    return tuple(runs)


def describe_protection(status: ClusterStatus) -> str:
    """Return the split-brain protection level, followed by the number of gaps in that protection, if any."""
    gap_count, level = len(status.protection.gaps), format_level(status.protection.level)
    return format_message("tui-gaps", level=level, count=gap_count) if gap_count else level


def format_level(level: str) -> str:
    return format_message(f"tui-protection-{level}")


def _render_counts(name: str, states: list[bool], glyphs: Glyphs) -> list[TextRun]:
    ok_count, failed_count = sum(states), len(states) - sum(states)
    runs: list[TextRun] = [(name + " ", "muted")]
    if ok_count or not failed_count:
        runs.append((f"{glyphs.ok}{ok_count}", "ok" if ok_count else "muted"))
    if failed_count:
        runs.append((f"{' ' if ok_count else ''}{glyphs.bad}{failed_count}", "bad"))
    return runs


def render_alarm_lines(status: ClusterStatus, glyphs: Glyphs, lag: float, max_lines: int, width: int = 0) -> list[Cell]:
    """Return up to `max_lines` alarms, critical and newest first. The last line counts those omitted.

    Lines are padded to `width`, so that a critical alarm's highlight fills its line. `lag` is the age of `status`, in
    seconds.
    """
    ranked = sort_alarms(status.all_alarms)
    lines: list[Cell] = []
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    for alarm in ranked[:max_lines]:
        tone = "alarm" if alarm.severity == "critical" else "warn"
        age = formatting.format_duration(status.at + lag - alarm.since)
        text = format_message("tui-alarm", text=formatting.shorten_node_names(alarm.text, short_names), since=age)
        lines.append(((f" {glyphs.banner} ", "bad" if tone == "alarm" else tone), (f" {text} ", tone)))
    if len(ranked) > max_lines and lines:
        lines[-1] = (
            *lines[-1],
            (f" {format_message('tui-alarms-more', count=len(ranked) - max_lines)} ", lines[-1][-1][1]),
        )
    return [(*line, (" " * (width - line_width(line)), line[-1][1])) for line in lines]
