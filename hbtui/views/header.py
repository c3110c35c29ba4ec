"""The two lines at the top and the alarms below them: which cluster, how old the data is, and its health.

Owns their wording and what is dropped first when the terminal is narrow. Invariant: the age of the data is always in
view, in words as well as in colour. Must not know widgets; pure functions from the store to runs of text.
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
from hbtui.state.store import STALE_S, Source, worst_first
from hbtui.views import formatting
from hbtui.views.glyphs import LEVEL, Glyphs
from hbtui.views.rows import Cell
from hbtui.views.sparkline import Run

_HEALTH = {"ok": "ok", "warning": "warn", "critical": "bad", "unknown": "warn"}
SPOKEN_S = 1.2
GAP = 2  # cells between what stands on the left and on the right


def judged(source: Source, now: float, contradictions: Sequence[Alarm] = ()) -> Run:
    """Return the tone and the word for a source's health. `contradictions` are alarms from comparing the nodes."""
    status, state = source.status, "unknown"
    if status is not None:
        state = evaluate_health(
            replace(status, alarms=[*contradictions, *status.alarms]), stale=not source.fresh(now)
        ).state
    return _HEALTH[state], format_message(f"tui-health-{state}")


def width_of(runs: Cell) -> int:
    return sum(text_width.display_width(text) for text, __ in runs)


def freshness(source: Source, now: float) -> Run:
    """ "live" | "live 1.3 s" | "stale 4.2 s" | "reconnecting in 2 s, data 4.2 s old" | "connecting", with its tone."""
    text, tone = _phase(source, now)
    known = source.status is not None and source.phase != "live"
    return text + (format_message("tui-data-age", age=formatting.age(source.age(now))) if known else ""), tone


def _phase(source: Source, now: float) -> Run:
    """Nodes speak once a second, so an age below that says nothing, and would repaint the line four times a second."""
    if source.phase == "live" and source.status is not None:
        old = source.age(now)
        if old < STALE_S:
            return format_message("tui-live", age=formatting.age(old) if old >= SPOKEN_S else "").rstrip(), "ok"
        return format_message("tui-stale", age=formatting.age(old)), "alarm"
    if source.phase == "lost":
        left = source.retry_at - now
        code = "tui-reconnects-now" if left < 0.5 else "tui-disconnected" if isinf(left) else "tui-reconnects"
        return format_message(code, seconds=f"{left:.0f}"), "alarm"
    return format_message("tui-connecting"), "warn"


def top_line(
    sources: list[Source],
    current: Source,
    now: float,
    wall: float,
    glyphs: Glyphs,
    width: int,
    contradictions: Sequence[Alarm] = (),
) -> Cell:
    """Cluster, role, way in, age of the data, health, clock; then how the other nodes' connections stand."""
    bar: Run = (f" {glyphs.bar} ", "muted")
    status = current.status
    if current.phase == "past" and status is not None:
        return past_line(sources, status, now, wall, width)
    runs: list[Run] = [(f" {status.cluster if status else 'hbtui'} ", "badge")]
    right: list[Run] = [(format_message(f"tui-role-{current.role}"), "calm")] if current.phase != "connecting" else []
    short = formatting.build_short_names([node.name for node in status.nodes]) if status else {}
    way = f"{current.transport} {short.get(current.name, current.name)}".strip()
    parts: list[list[Run]] = [right, [(way, "text")], [freshness(current, now)]]
    if status is not None:
        tone, word = judged(current, now, contradictions)
        parts.append([(word, tone)])
    parts.append([(format_time(wall) if width >= 100 else format_time(wall)[:5], "muted")])
    tail: list[Run] = []
    for part in parts:
        tail += [bar, *part] if tail and part else part
    room = width - width_of(tuple(runs)) - width_of(tuple(tail)) - 1
    others = [(short.get(other.name, other.name), _phase(other, now), other.fresh(now)) for other in sources
              if other is not current]  # fmt: skip
    said: list[Run] = []
    for name, (text, __), fresh in others:
        said += [("  ", "text"), (f"{name} ", "muted"), (text, "muted" if fresh else "warn")]
    if width_of(tuple(said)) > room - GAP:
        said = [("  " + name, "muted" if fresh else "warn") for name, __, fresh in others]
    if width_of(tuple(said)) > room - GAP:
        said = []
    runs += said
    if room < 0:  # very narrow: the age stays, the rest goes
        return (*runs, (" ", "text"), freshness(current, now))
    return (*runs, (" " * (room - width_of(tuple(said))), "text"), *tail)


def past_line(sources: list[Source], status: ClusterStatus, now: float, wall: float, width: int) -> Cell:
    """All of the line says that this is not the present; and how the cluster is now."""
    present = next(
        (judged(source, now)[1] for source in sources if source.fresh(now)), format_message("tui-health-unknown")
    )
    node = formatting.build_short_names([one.name for one in status.nodes]).get(status.node, status.node)
    ago = formatting.duration(wall - status.at)
    said = format_message("tui-past-line", at=format_datetime(status.at), ago=ago, cluster=status.cluster, node=node)
    back = format_message("tui-past-back", health=present)
    room = width - text_width.display_width(said) - text_width.display_width(back)
    return ((said + (" " * room + back if room > 1 else ""), "alarm"),)


def tiny_line(source: Source, now: float, contradictions: Sequence[Alarm] = ()) -> Cell:
    """For a terminal too small for panes: the worst of it in one line."""
    status = source.status
    if status is None:
        return ((source.target, "text"), (" ", "text"), freshness(source, now))
    tone, word = judged(source, now, contradictions)
    runs: list[Run] = [(status.cluster + " ", "strong"), (word, tone)]
    if source.phase == "past":
        runs = [(f"{_('PAST')} {format_time(status.at)} ", "alarm"), *runs]
    if not source.fresh(now):
        runs += [(" ", "text"), freshness(source, now)]
    for group in status.groups:
        if group.state != "started":
            runs.append((f" {group.name} {_(group.state)}", "bad"))
    return (*runs, (f" {format_message('tui-help-key')}", "muted"))


def status_line(status: ClusterStatus, glyphs: Glyphs, width: int) -> Cell:
    """Quorum, protection, links, ping, groups, pending: what is missing first is what matters least."""
    bar: Run = (f" {glyphs.bar} ", "muted")
    quorum = status.quorum
    ok, bad = glyphs.ok, glyphs.bad
    parts: list[list[Run]] = []
    mark, tone = (ok, "ok") if quorum.quorate else (bad, "bad")
    parts.append([(f"{_('quorum')} ", "muted"), (mark, tone), (f" {quorum.votes}/{quorum.expected}", tone)])
    level = LEVEL.get(status.protection.level, "warn")
    parts.append([(f"{_('protection')} ", "muted"), (protected(status), level)])
    parts.append(_count(_("links"), [link.state == "up" for link in status.links], glyphs))
    if status.pings:
        parts.append(_count(_("ping"), [ping.state == "up" for ping in status.pings], glyphs))
    parts.append(_count(_("groups"), [group.state == "started" for group in status.groups], glyphs))
    pending: list[Run] = [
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
    for value in status.values:
        if value.option == "deadtime":
            ours = f" {_('ours')}" if value.source == "ours" else ""
            parts.append([("deadtime ", "muted"), (value.value, "text"), (ours, "muted")])
    while len(parts) > 1 and sum(width_of(tuple(p)) + 3 for p in parts) - 1 > width:
        parts.pop()
    runs: list[Run] = [(" ", "text")]
    for number, part in enumerate(parts):
        runs += [bar, *part] if number else part
    return tuple(runs)


def protected(status: ClusterStatus) -> str:
    """The level of protection and how many holes it has: "classic, 2 holes"."""
    holes, level = len(status.protection.holes), level_name(status.protection.level)
    return format_message("tui-holes", level=level, count=holes) if holes else level


def level_name(level: str) -> str:
    return format_message(f"tui-level-{level}")


def _count(name: str, good: list[bool], glyphs: Glyphs) -> list[Run]:
    yes, no = sum(good), len(good) - sum(good)
    runs: list[Run] = [(name + " ", "muted")]
    if yes or not no:
        runs.append((f"{glyphs.ok}{yes}", "ok" if yes else "muted"))
    if no:
        runs.append((f"{' ' if yes else ''}{glyphs.bad}{no}", "bad"))
    return runs


def alarm_lines(status: ClusterStatus, glyphs: Glyphs, lag: float, most: int, width: int = 0) -> list[Cell]:
    """Worst first, newest first; the last line says how many more there are. A critical one fills its line."""
    ranked = worst_first(status.all_alarms)
    lines: list[Cell] = []
    short = formatting.build_short_names([node.name for node in status.nodes])
    for alarm in ranked[:most]:
        tone = "alarm" if alarm.severity == "critical" else "warn"
        since = formatting.duration(status.at + lag - alarm.since)
        lines.append(
            (
                (f" {glyphs.band} ", "bad" if tone == "alarm" else tone),
                (
                    f" {format_message('tui-alarm', text=formatting.shorten_node_names(alarm.text, short), since=since)} ",
                    tone,
                ),
            )
        )
    if len(ranked) > most and lines:
        lines[-1] = (*lines[-1], (f" {format_message('tui-alarms-more', count=len(ranked) - most)} ", lines[-1][-1][1]))
    return [(*line, (" " * (width - width_of(line)), line[-1][1])) for line in lines]
