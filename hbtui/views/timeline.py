"""Render a group's last 24 hours as a strip, whose glyphs differ in shape as well as in color."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby

from msgspec import Struct, field

from hbcore.api.client.public import Availability, Outage, Period, Timeline
from hbcore.api.schema.status import GroupStatus
from hbcore.messages.i18n import _
from hbtui.views.glyphs import Glyphs, StateStyle
from hbtui.views.rows import Cell

STRIP_DURATION_S = 86400.0
STRIP_STYLES: dict[Availability, StateStyle] = {
    "up": StateStyle("line", "ok", "up"),
    "planned": StateStyle("pause", "calm", "planned downtime"),
    "failure": StateStyle("bad", "bad", "failure"),
    "unknown": StateStyle("dot", "muted", "unknown"),
}
_WORST_FIRST: tuple[Availability, ...] = ("failure", "planned", "unknown", "up")


class RecentPast(Struct, frozen=True):
    """The timelines of the groups, by ID, as they were at the Unix time `until`."""

    until: float = 0.0
    timelines: Mapping[str, Timeline] = field(default_factory=dict)
    _strips: dict[tuple[str, int], list[Availability]] = field(default_factory=dict)

    def divide(self, group: GroupStatus, width: int, outages: Sequence[Outage]) -> tuple[Availability, ...]:
        """Return the group's state in each of `width` equal periods, oldest first.

        The last period extends to the present, for which `outages` has the group's latest ones.
        """
        if (key := (group.name, width)) not in self._strips:
            timeline = self.timelines.get(group.name, Timeline())
            step_s = STRIP_DURATION_S / width
            ends = (self.until - step_s * index for index in reversed(range(width)))
            self._strips[key] = [timeline.classify(Period(end - step_s, end)) for end in ends]
        *earlier, last = self._strips[key]
        present = Period(self.until, float("inf"))
        latest = Timeline([present] if group.is_up else [], outages).classify(present)
        return (*earlier, min(last, latest, key=_WORST_FIRST.index))


def render_strip(states: Sequence[Availability], glyphs: Glyphs) -> Cell:
    runs = ((STRIP_STYLES[state], len(list(run))) for state, run in groupby(states))
    return tuple((glyphs[style.glyph] * length, style.tone) for style, length in runs)


def format_legend(glyphs: Glyphs) -> str:
    return "  ".join(f"{glyphs[style.glyph]} {_(style.label)}" for style in STRIP_STYLES.values())
