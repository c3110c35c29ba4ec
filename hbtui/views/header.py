"""Render the header: the top line with the verdict, the tab bar, and the banner of a maintenance or a roll.

In a narrow terminal, the least important parts are dropped first. The verdict and the age of stale data are always
shown, in words as well as in color.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import isinf

from msgspec import Struct
from msgspec.structs import replace
from rich.cells import set_cell_size

from hbcore.api.client.public import evaluate_health, format_applying, format_quorum
from hbcore.api.schema.status import Alarm, ClusterStatus, GroupStatus
from hbcore.messages import format_message, text_width
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime, format_time
from hbtui.data.store import STALE_AFTER_S, StatusSource
from hbtui.views import formatting
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell, cell
from hbtui.views.sparkline import TextRun

_HEALTH_TONES = {"ok": "ok", "warning": "warn", "critical": "bad", "unknown": "warn"}
_BADGE_TONES = {"ok": "ok-badge", "warning": "warn-badge", "critical": "alarm", "unknown": "muted-badge"}
SHOW_AGE_AFTER_S = 1.2
OTHER_CLUSTERS_WIDE_WIDTH = 120  # from here on, there is room for a second name and the key
MIN_GAP_WIDTH = 2  # minimum cells between the left and right parts of the top line


def _evaluate_state(source: StatusSource, now: float, alarms: Sequence[Alarm]) -> str:
    if source.status is None:
        return "unknown"
    status = replace(source.status, alarms=[*alarms, *source.status.alarms])
    return evaluate_health(status, stale=not source.is_fresh(now)).state


def describe_health(source: StatusSource, now: float, alarms: Sequence[Alarm] = ()) -> TextRun:
    """Return the verdict as (text, style name).

    It is evaluated from the status of the connection `source`, plus the `alarms` from comparing the nodes.
    """
    state = _evaluate_state(source, now, alarms)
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
        if retry_in_s < 0.5:
            code = "tui-reconnects-now"
        else:
            code = "tui-disconnected" if isinf(retry_in_s) else "tui-reconnects"
        return format_message(code, seconds=f"{retry_in_s:.0f}"), "alarm"
    return format_message("tui-connecting"), "warn"


def truncate(text: str, width: int, glyphs: Glyphs) -> str:
    """Shorten a text to `width` cells, at the end of a word if possible, and mark the omission with an ellipsis."""
    if text_width.display_width(text) <= width:
        return text
    line = text_width.wrap_text(text[: 2 * width], width - 1)[0]
    if not width // 2 <= text_width.display_width(line) < width:  # a very long word
        line = set_cell_size(text, max(0, width - 1))
    return line.rstrip(" .,:;") + glyphs.ellipsis


def justify(left: Cell, right: Cell, width: int) -> Cell:
    return (*left, (" " * max(1, width - line_width(left) - line_width(right)), "text"), *right)


def render_top_line(
    current: StatusSource,
    now: float,
    wall_time: float,
    glyphs: Glyphs,
    width: int,
    alarms: Sequence[Alarm] = (),
    others: Cell = (),
) -> Cell:
    """Return the top line: verdict, cluster, counts and quorum, then the data's age, role, connected node and clock.

    Args:
        current: The displayed source.
        now: The current time, in monotonic seconds.
        wall_time: The current time, in Unix seconds.
        glyphs: The glyph set.
        width: The available width, in cells.
        alarms: The alarms from comparing the nodes, which affect the verdict.
        others: The result of `render_other_clusters`.
    """
    status = current.status
    state = _evaluate_state(current, now, alarms)
    fresh = current.is_fresh(now)
    left = [_Part(0, cell(f" {format_message(f'tui-health-{state}')} ", _BADGE_TONES[state]))]
    right = [_Part(2, others)] if others else []
    if not fresh or current.age(now) >= SHOW_AGE_AFTER_S:
        text, tone = describe_freshness(current, now)
        if fresh:
            right.append(_Part(5, ((text, "muted"), ("  ", "text"))))
        else:
            right.append(_Part(0, ((text, tone), (" ", "text"))))
    if status is not None:
        left.append(_Part(1, cell(" " + truncate(status.display_name, max(12, width // 5), glyphs), "strong")))
        if fresh and (applying := format_applying(status)):
            left.append(_Part(1, cell(f"   {applying}")))
        nodes, groups, quorum = _render_counts(status, fresh=fresh)
        left += [_Part(3, nodes), _Part(4, groups), _Part(2 if fresh else 6, quorum)]
        if current.role != "admin":
            right.append(_Part(2, cell(format_message(f"tui-role-{current.role}") + "  ", "calm")))
        node = status.short_names.get(current.name, current.name)
        right.append(_Part(2, cell(format_message("tui-via", node=node) + " ", "muted")))
    right.append(_Part(7, cell(f" {format_time(wall_time)[:5]} ", "muted")))
    return _fit_parts(left, right, width)


def render_other_clusters(unhealthy: Sequence[tuple[str, str]], key: str, glyphs: Glyphs, width: int) -> Cell:
    """Return the marks of other saved clusters, given as (name, health state), for a top line of `width` cells.

    `key` is the display name of the key that lists the clusters.
    """
    is_wide = width >= OTHER_CLUSTERS_WIDE_WIDTH
    shown = unhealthy[: 2 if is_wide else 1]
    marks = {"critical": glyphs.bad, "warning": glyphs.warn, "unknown": glyphs.unknown}
    runs = [(f"{marks[state]} {truncate(name, 12, glyphs)}  ", _HEALTH_TONES[state]) for name, state in shown]
    if len(unhealthy) > len(shown):
        runs.append((f"+{len(unhealthy) - len(shown)}  ", "muted"))
    if runs and key and is_wide:
        runs += [(key, "key"), (f" {_('Clusters')}  ", "text")]
    return tuple(runs)


class _Part(Struct, frozen=True, eq=False):
    """A part of the top line. The highest `drop_rank` is dropped first, and a part with 0 is always kept."""

    drop_rank: int
    runs: Cell


def _fit_parts(left: Sequence[_Part], right: Sequence[_Part], width: int) -> Cell:
    """Align parts to both edges of a line, dropping some until the rest fit."""
    kept = [*left, *right]
    for part in sorted(kept, key=lambda part: -part.drop_rank):
        if not part.drop_rank or sum(line_width(item.runs) for item in kept) + MIN_GAP_WIDTH <= width:
            break
        kept.remove(part)
    left_runs = tuple(run for part in left if part in kept for run in part.runs)
    right_runs = tuple(run for part in right if part in kept for run in part.runs)
    return justify(left_runs, right_runs, width)


def _render_counts(status: ClusterStatus, *, fresh: bool) -> list[Cell]:
    """Return the parts of the top line for nodes, groups and quorum. Without `fresh` data, they show "?"."""
    online = sum(node.state == "online" for node in status.nodes)
    node_tone = "text" if online == len(status.nodes) else "warn"
    up = sum(group.is_up for group in status.groups)
    return [
        _render_count(_("nodes"), online, len(status.nodes), node_tone, fresh=fresh),
        _render_count(_("groups"), up, len(status.groups), _choose_group_tone(status.groups), fresh=fresh),
        _render_quorum(status) if fresh else cell(f"   {_('quorum')} ?", "muted"),
    ]


def _render_count(label: str, count: int, total: int, tone: str, *, fresh: bool) -> Cell:
    value = (f"{count}/{total}", tone) if fresh else (f"?/{total}", "muted")
    return (f"   {label} ", "muted"), value


def _choose_group_tone(groups: Sequence[GroupStatus]) -> str:
    if any(group.is_down for group in groups):
        return "bad"
    if any(group.target_state == "started" and group.state not in ("started", "maintenance") for group in groups):
        return "warn"
    return "text"


def _render_quorum(status: ClusterStatus) -> Cell:
    text = f"   {format_quorum(status)}"
    if not status.quorum.quorate:
        return cell(text, "bad")
    return cell(text, "text" if status.quorum.votes >= status.quorum.expected else "warn")


def render_history_line(status: ClusterStatus, live_health: str, wall_time: float, width: int) -> Cell:
    """Return the highlighted top line that shows which past moment is displayed and, if it fits, the health now."""
    node = status.short_names.get(status.node, status.node)
    ago = formatting.format_duration(wall_time - status.at)
    text = format_message(
        "tui-history-banner", at=format_datetime(status.at), ago=ago, cluster=status.display_name, node=node
    )
    return_hint = format_message("tui-history-keys", health=live_health)
    spare_width = width - text_width.display_width(text) - text_width.display_width(return_hint)
    return ((text + " " * spare_width + return_hint if spare_width > 1 else text_width.pad(text, width), "alarm"),)


def render_tiny_line(source: StatusSource, now: float, alarms: Sequence[Alarm] = ()) -> Cell:
    """Return a one-line summary of health and problems, for a terminal that is too small for panes."""
    status = source.status
    if status is None:
        return ((source.target, "text"), (" ", "text"), describe_freshness(source, now))
    health_label, tone = describe_health(source, now, alarms)
    runs: list[TextRun] = [(health_label, tone), (" " + status.display_name, "strong")]
    if source.phase == "history":
        runs = [(f"{_('HISTORY')} {format_time(status.at)} ", "alarm"), *runs]
    if not source.is_fresh(now):
        runs += [(" ", "text"), describe_freshness(source, now)]
    for group in status.groups:
        if group.state != "started":
            runs.append((f" {group.display_name} {_(group.state)}", "bad" if group.is_down else "text"))
    return (*runs, (f" {format_message('tui-help-key')}", "muted"))


def render_tabs(tabs: Sequence[tuple[str, str]], current: int, width: int, *, covered: bool) -> list[Cell]:
    """Return the text of each tab, given as (key, label). In a narrow terminal, only the current one has its label.

    `current` is an index into `tabs`, and `covered` is True while a page covers that tab.
    """
    natural_width = sum(text_width.display_width(f" {key} {label}") for key, label in tabs)
    gap = " " if natural_width + len(tabs) - 1 <= width else ""
    cells: list[Cell] = []
    for index, (key, label) in enumerate(tabs):
        if index == current:
            cells.append(((" ", "text"), (f"{key} {label}", "title" if covered else "tab"), (gap, "text")))
        else:
            cells.append(((f" {key}", "muted"), (f" {label}{gap}" if natural_width <= width else " ", "text")))
    return cells


def render_maintenance_line(status: ClusterStatus, key: str, glyphs: Glyphs, width: int) -> Cell:
    """Return the banner that names the nodes and groups in maintenance; empty if there are none.

    `key` is the display name of the key that opens the overrides page.
    """
    short_names = status.short_names
    names = [short_names[node.name] for node in status.nodes if node.state == "maintenance"]
    groups = [group.display_name for group in status.groups if group.state == "maintenance"]
    names += [_("all groups")] if len(groups) == len(status.groups) > 1 else groups
    if not names:
        return ()
    text = format_message("tui-maintenance-banner", names=", ".join(names))
    return _render_banner(glyphs.pause, text, key, _("Overrides"), glyphs, width)


def render_roll_line(status: ClusterStatus, key: str, glyphs: Glyphs, width: int) -> Cell:
    """Return the banner of a running roll, whose page `key` opens; empty if there is none."""
    if status.roll is None or not status.roll.is_active:
        return ()
    return _render_banner(glyphs.busy, format_message("roll-tui-banner"), key, _("Roll"), glyphs, width)


def _render_banner(glyph: str, text: str, key: str, label: str, glyphs: Glyphs, width: int) -> Cell:
    suffix: Cell = ((key, "key"), (f" {label} ", "text"))
    available = max(8, width - line_width(suffix) - 3 - MIN_GAP_WIDTH)
    return justify(((f" {glyph} {truncate(text, available, glyphs)}", "calm"),), suffix, width)
