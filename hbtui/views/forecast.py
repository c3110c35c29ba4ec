"""Render the lines that answer "what if this node fails?", in the place of an incident.

They show the backend's forecast, and when each group last ran on its destination. Groups with the same fate share a
line, and the worst fate comes first.
"""

from __future__ import annotations

from msgspec import Struct
from rich.cells import cell_len

from hbcore.api.client.public import can_test_failover, format_expected_downtime
from hbcore.api.schema.actions import ActionPlan, PlannedEffect
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages import format_message
from hbcore.messages.short_names import shorten_node_names
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_date
from hbtui.views.formatting import format_groups
from hbtui.views.glyphs import Glyphs
from hbtui.views.header import MIN_GAP_WIDTH, justify, line_width, truncate
from hbtui.views.preview import omit_instance_stops
from hbtui.views.rows import Cell, shorten_names
from hbtui.views.sparkline import TextRun

MAX_LISTED_GROUPS = 3  # in one line
INDENT = "   "
_NO_TEXT: TextRun = ("", "text")


class Forecast(Struct, frozen=True):
    """What the failure of the node or group that is selected would do.

    Attributes:
        node: The node that fails.
        group: The ID of the selected group, or "" if the node is selected.
        plan: The backend's forecast for `node`, or None while that is being requested.
    """

    node: str
    group: str = ""
    plan: ActionPlan | None = None

    def list_effects(self, status: ClusterStatus) -> list[PlannedEffect]:
        """Return the effects that the clients of the selected node or group would notice."""
        if self.plan is None:
            return []
        devices = {group.name for group in status.groups if group.kind == "fencing"}
        return [
            effect
            for effect in omit_instance_stops(self.plan.effects, status.groups)
            if effect.kind != "mode" and effect.subject not in devices and self.group in ("", effect.subject)
        ]

    def find_group_to_test(self, status: ClusterStatus) -> GroupStatus | None:
        """Return the group that has not run on its destination for the longest time, if any can be tested."""
        candidates = []
        for effect in self.list_effects(status):
            group = status.find_group(effect.subject)
            if group is not None and effect.to and group.node == self.node and can_test_failover(group):
                ran_at = next((record.at for record in group.last_served if record.node == effect.to), None)
                candidates.append((ran_at or 0.0, group))
        return min(candidates, key=lambda item: item[0])[1] if candidates else None


class _Fate(Struct, frozen=True, order=True):
    """What happens to a group, in the columns of its line.

    Attributes:
        rank: The order of the lines: 0 stays down, 1 moves to an unproven node, 2 moves, 3 stays where it is.
        outcome: The destination, or a word such as "stops".
        detail: The expected downtime, or else the reason.
        proof: When the group last ran on the destination.
    """

    rank: int
    outcome: TextRun
    detail: str
    proof: TextRun = _NO_TEXT


def render_forecast(
    forecast: Forecast, status: ClusterStatus, keys: Cell, glyphs: Glyphs, width: int, height: int
) -> list[Cell]:
    """Return a title that ends with `keys`, and the fates of the groups, in at most `height` lines."""
    names_by_fate: dict[_Fate, list[str]] = {}
    for effect in forecast.list_effects(status):
        fate = _describe_fate(effect, status, glyphs)
        names_by_fate.setdefault(fate, []).append(effect.display_subject(status.display_names))
    fates = sorted(names_by_fate)
    name_room = width // 3
    shown = {fate: format_groups(names_by_fate[fate], MAX_LISTED_GROUPS, name_room) for fate in fates[: height - 1]}
    if omitted := sum(len(names_by_fate[fate]) for fate in fates[height - 1 :]):
        keys = ((f"{format_message('tui-alarms-more', count=omitted)} ", "muted"), *keys)
    lines = _render_fates(shown, glyphs, width, name_room)
    if forecast.plan is not None and not fates:
        refusal = forecast.plan.refusal
        text = format_message("tui-whatif-nothing") if refusal is None else refusal.text
        lines = [((INDENT + truncate(text, width - len(INDENT) - 1, glyphs), "muted"),)]
    return [_render_title(forecast, status, keys, width), *shorten_names(lines, status)][:height]


def _render_title(forecast: Forecast, status: ClusterStatus, keys: Cell, width: int) -> Cell:
    node = status.short_names.get(forecast.node, forecast.node)
    title: Cell = ((f" {format_message('tui-forecast-title', node=node)}", "strong"),)
    room = width - line_width(title) - line_width(keys) - MIN_GAP_WIDTH - 1
    if forecast.plan is not None and forecast.plan.warnings:
        redundancy = shorten_node_names(forecast.plan.warnings[0].text, status.short_names)
        if cell_len(redundancy) <= room:  # the groups' lines tell its consequences
            title = (*title, (f" {redundancy}", "muted"))
    return justify(title, keys, width)


def _describe_fate(effect: PlannedEffect, status: ClusterStatus, glyphs: Glyphs) -> _Fate:
    reason = effect.message.text if effect.message is not None else ""
    if effect.kind in ("stop", "blocked"):
        code = "tui-forecast-stops" if effect.kind == "stop" else "tui-forecast-waits"
        return _Fate(0, (format_message(code), "warn"), reason)
    destination = effect.to or (effect.node if effect.kind == "start" else None)
    if effect.kind not in ("move", "start") or not destination:
        return _Fate(3, (format_message("tui-forecast-stays"), "text"), reason)
    downtime = format_expected_downtime(effect)
    detail = format_message("show-outage", time=downtime) if downtime else reason
    outcome = f"{glyphs.arrow} {status.short_names.get(destination, destination)}", "text"
    group = status.find_group(effect.subject)
    if group is None or status.is_pacemaker:  # Pacemaker does not record where a group has run
        return _Fate(2, outcome, detail)
    record = next((record for record in group.last_served if record.node == destination), None)
    if record is None:
        return _Fate(1, outcome, detail, (format_message("tui-forecast-unknown"), "muted"))
    if record.at is None:
        return _Fate(1, outcome, detail, (format_message("tui-forecast-untested"), "warn"))
    return _Fate(2, outcome, detail, (format_message("tui-forecast-ran", date=format_date(record.at)), "ok"))


def _render_fates(names: dict[_Fate, str], glyphs: Glyphs, width: int, name_room: int) -> list[Cell]:
    """Return a line for each fate and its groups, with aligned columns."""
    name_width = min(name_room, max(map(cell_len, names.values()), default=0))
    outcome_width = max((cell_len(fate.outcome[0]) for fate in names), default=0)
    detail_width = max((cell_len(fate.detail) for fate in names if fate.proof[0]), default=0)
    lines: list[Cell] = []
    for fate, groups in names.items():
        start: Cell = (
            (f"{INDENT}{pad(truncate(groups, name_width, glyphs), name_width)}  ", "strong"),
            (f"{pad(fate.outcome[0], outcome_width)}  ", fate.outcome[1]),
        )
        room = max(8, width - line_width(start) - line_width((fate.proof,)) - 3)
        detail = pad(truncate(fate.detail, room, glyphs), min(room, detail_width))
        lines.append((*start, (f"{detail}  ", "text"), fate.proof))
    return lines
