"""Render the lines below the tabs: the worst incident with its impact and next action, or why the state is unknown."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.api.client.public import Incident
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.node_views import IncidentEntry
from hbtui.views import formatting
from hbtui.views.glyphs import Glyphs
from hbtui.views.header import MIN_GAP_WIDTH, justify, line_width, truncate
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun
from hbtui.views.wrap import wrap_runs

EXPLANATION_MIN_HEIGHT = 24  # a lower terminal shows only the title
MAX_WRAPPED_LINES = 3  # for the impact, and for the next action; the alarms page has the rest
# These are part of every start and move. Their explanation would shift the rows below for a moment.
_PASSING_KINDS = ("group-pending", "node-joining", "unverified")
_PLANNED_GAP_S = 3.0  # between the stop and the start of a move, no node runs the group


def select_incidents(entries: Sequence[IncidentEntry]) -> list[IncidentEntry]:
    """Return the incidents for the headline. Maintenance has a line of its own."""
    return [entry for entry in entries if entry.incident.kind != "maintenance"]


def needs_explanation(entry: IncidentEntry, now: float) -> bool:
    """True if the impact and the next action are shown below the title. `now` is in Unix seconds."""
    incident = entry.incident
    if entry.acknowledgment is not None:
        return False
    if incident.alarms:
        return True
    if incident.kind == "group-down" and incident.since is not None:
        return now - incident.since > _PLANNED_GAP_S
    return incident.kind not in _PASSING_KINDS


def get_marker(incident: Incident, glyphs: Glyphs) -> TextRun:
    """Return the glyph and the style name for the state of an incident."""
    match incident.state:
        case "critical":
            return glyphs.bad, "bad"
        case "warning":
            return glyphs.warn, "warn"
        case "unknown":
            return glyphs.unknown, "warn"
        case "ok":
            return glyphs.ok, "strong"


def render_title(entries: Sequence[IncidentEntry], key: str, glyphs: Glyphs, now: float, width: int) -> Cell:
    """Return the title of the first incident, followed by as much as fits of its age, the others' count and the key.

    Args:
        entries: The incidents, worst first. There must be one.
        key: The display name of the key that opens the alarms page.
        glyphs: The glyph set.
        now: The current time, in Unix seconds on the cluster's clock.
        width: The available width, in cells.
    """
    incident = entries[0].incident
    glyph, tone = get_marker(incident, glyphs)
    age = "" if incident.since is None else f"{formatting.format_uptime(now - incident.since)}  "
    more = count = ""
    if len(entries) > 1:
        more = f"{format_message('tui-alarms-more', count=len(entries) - 1)}  "
        count = f"+{len(entries) - 1} "
    label = (f" {_('Details')} ", "text")
    suffixes: tuple[Cell, ...] = (
        ((age + more, "muted"), (key, "key"), label),
        ((count, "muted"), (key, "key"), label),
        ((count, "muted"), (key, "key"), (" ", "text")),
    )
    title = f" {glyph} {incident.title.text}"
    spare_width = width - line_width(((title, tone),)) - MIN_GAP_WIDTH
    suffix = next((item for item in suffixes if line_width(item) <= spare_width), suffixes[-1])
    title = truncate(title, max(8, width - line_width(suffix) - 1), glyphs)
    return justify(((title, tone),), suffix, width)


def render_explanation(
    incident: Incident, hints: Sequence[tuple[str, str]], status: ClusterStatus, glyphs: Glyphs, width: int
) -> list[Cell]:
    """Return the lines for the impact and the next action.

    The impact does not repeat the title. `hints` has the key and label of each action for the incident.
    """
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    lines: list[Cell] = []
    if incident.further_impact is not None:
        impact = formatting.shorten_node_names(incident.further_impact.text, short_names)
        lines += _wrap_labeled("incident-label-impact", impact, glyphs, width)
    advice = formatting.shorten_node_names(incident.action.text.text, short_names)
    lines += _wrap_labeled("incident-label-next", advice, glyphs, width)
    keys: Cell = tuple(run for key, label in hints for run in ((f" {key}", "key"), (f" {label} ", "text")))
    if not keys:
        return lines
    for index in reversed(range(len(lines))):
        if line_width(lines[index]) + line_width(keys) < width:
            lines[index] = justify(lines[index], keys, width)
            return lines
    return [*lines, justify((), keys, width)]


def _wrap_labeled(label_code: str, text: str, glyphs: Glyphs, width: int) -> list[Cell]:
    lines = wrap_runs(((f" {format_message(label_code)} ", "muted"), (text, "text")), max(20, width - 1))
    if len(lines) > MAX_WRAPPED_LINES:
        del lines[MAX_WRAPPED_LINES:]
        lines[-1] = (*lines[-1], (glyphs.ellipsis, "text"))
    return lines


def render_stale(reason: str, status: ClusterStatus, glyphs: Glyphs, width: int) -> Cell:
    """Return the line that replaces the incidents while the status is out of date, because their impact may be too."""
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    text = formatting.shorten_node_names(reason or format_message("health-stale"), short_names)
    return ((f" {glyphs.warn} {truncate(text, max(8, width - 4), glyphs)}", "warn"),)
