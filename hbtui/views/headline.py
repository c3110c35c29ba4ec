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
TALL_HEIGHT = 32  # from here on, the explanation has a third line
MIN_LABEL_WIDTH = 5  # of a key
# These are part of every start and move. Their explanation would only flash up.
_PASSING_KINDS = ("group-pending", "node-joining", "unverified")
_PLANNED_GAP_S = 3.0  # between the stop and the start of a move, no node runs the group


def select_incidents(entries: Sequence[IncidentEntry]) -> list[IncidentEntry]:
    """Return the incidents for the headline. Maintenance has a line of its own."""
    return [entry for entry in entries if entry.incident.kind != "maintenance"]


def needs_explanation(entry: IncidentEntry, now: float) -> bool:
    """True if the impact and the next action are shown below the title. `now` is in Unix seconds."""
    incident = entry.incident
    if entry.acknowledgment is not None or entry.is_repaired:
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


def count_explanation_lines(terminal_height: int) -> int:
    """Return the number of lines that are reserved below the title."""
    if terminal_height < EXPLANATION_MIN_HEIGHT:
        return 0
    return 2 if terminal_height < TALL_HEIGHT else 3


def pad_explanation(lines: list[Cell], height: int, glyphs: Glyphs, width: int) -> list[Cell]:
    """Extend an explanation to `height` lines. The last unused one is a rule, like those between the tables."""
    if len(lines) >= height:
        return lines
    blank: list[Cell] = [()] * (height - len(lines) - 1)
    rule = "-" if glyphs.ascii else "─"
    return [*lines, *blank, ((rule * width, "faint"),)]


def render_explanation(
    incident: Incident, hints: Sequence[tuple[str, str]], status: ClusterStatus, glyphs: Glyphs, width: int, height: int
) -> list[Cell]:
    """Return at most `height` lines with the impact, the next action and its keys. `height` is at least 2.

    The alarms page has whatever does not fit. `hints` has the key and label of each action for the incident.
    """
    short_names = status.short_names

    def wrap(label_code: str, text: str) -> list[Cell]:
        text = formatting.shorten_node_names(text, short_names)
        return wrap_runs(((f" {format_message(label_code)} ", "muted"), (text, "text")), max(20, width - 1))

    impact = wrap("incident-label-impact", incident.further_impact.text) if incident.further_impact else []
    advice_height = height - 1 if impact else height
    advice = _limit_lines(wrap("incident-label-next", incident.action.text.text), advice_height, glyphs)
    keys = render_keys(hints, width // 2, glyphs)
    impact = _limit_lines(impact, height - len(advice), glyphs)
    lines = [*impact, *advice]
    if not keys:
        return lines
    room = width - line_width(keys) - 1
    for index in reversed(range(len(lines))):
        if line_width(lines[index]) <= room:
            lines[index] = justify(lines[index], keys, width)
            return lines
    if len(lines) < height:
        return [*lines, justify((), keys, width)]
    if impact:
        if room < width // 2:  # long labels must not displace the impact
            keys = render_keys(hints, width // 2 // len(hints) - len(" k  "), glyphs)
            room = width - line_width(keys) - 1
        (shortened,) = _limit_lines(wrap_runs(impact[-1], max(20, room - 1)), 1, glyphs)
        return [*impact[:-1], justify(shortened, keys, width), *advice]
    # The end of the advice may be a condition, as in "only if they are off", so the keys give way to it.
    label_width = (width - line_width(advice[-1]) - 1) // len(hints) - len(" k  ")
    if label_width >= MIN_LABEL_WIDTH:
        advice[-1] = justify(advice[-1], render_keys(hints, label_width, glyphs), width)
    return advice


def render_keys(hints: Sequence[tuple[str, str]], label_width: int, glyphs: Glyphs) -> Cell:
    """Return each (key, label) of `hints`, with the label cut to `label_width` cells."""
    runs: list[TextRun] = []
    for key, label in hints:
        runs += [(f" {key}", "key"), (f" {truncate(label, label_width, glyphs)} ", "text")]
    return tuple(runs)


def _limit_lines(lines: list[Cell], count: int, glyphs: Glyphs) -> list[Cell]:
    kept = lines[:count]
    if kept and len(lines) > count:
        kept[-1] = (*kept[-1], (glyphs.ellipsis, "text"))
    return kept


def render_stale(reason: str, status: ClusterStatus, glyphs: Glyphs, width: int) -> Cell:
    """Return the line that replaces the incidents while the status is out of date, because their impact may be too."""
    short_names = status.short_names
    text = formatting.shorten_node_names(reason or format_message("health-stale"), short_names)
    return ((f" {glyphs.warn} {truncate(text, max(8, width - 4), glyphs)}", "warn"),)
