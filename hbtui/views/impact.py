"""Render the planned effects of a command or configuration change."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from hbcore.api.client.public import format_expected_downtime
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs

_EFFECT_STYLES = {
    "stop": ("stop", "warn"),
    "start": ("start", "ok"),
    "move": ("move", "busy"),
    "keep": ("keep", "muted"),
    "override": ("override", "calm"),
    "mode": ("mode", "calm"),
    "blocked": ("BLOCKED", "bad"),
}


class NameSource(Protocol):
    """The part of `hbtui.state.model.AppModel` that provides the names to display."""

    @property
    def glyphs(self) -> Glyphs: ...

    @property
    def status(self) -> ClusterStatus | None: ...

    @property
    def display_names(self) -> Mapping[str, str]: ...

    def short_name(self, name: str, /) -> str: ...

    def shorten_names(self, text: str, /) -> str: ...


def render_effect(
    effect: PlannedEffect,
    model: NameSource,
    width: int,
    mark: tuple[str, str] = ("  ", "text"),
    new_names: Mapping[str, str] | None = None,
) -> list[Cell]:
    """Return a line for one planned effect, followed by the planner's explanation wrapped to `width`.

    `mark` is the (text, tone) progress indicator at the start of the line. `new_names` has the names of the groups
    after a configuration change.
    """
    name = model.short_name(
        effect.display_subject({**model.display_names, **new_names} if new_names else model.display_names)
    )
    label, tone = _EFFECT_STYLES[effect.kind]
    if effect.kind in ("override", "mode") and effect.message is not None:  # the message says it all
        text = model.shorten_names(effect.message.text)
        return wrap_runs((mark, (text if name in text else f"{name}: {text}", "text")), width)
    label = effect.in_place_operation or label
    location = "" if effect.node in (None, effect.subject) else model.short_name(effect.node or "")
    if effect.to and effect.to != effect.node and not effect.in_place_operation:
        destination = _(effect.to) if effect.kind == "mode" else model.short_name(effect.to)
        location = f"{location} {model.glyphs.arrow} {destination}" if location else destination
    downtime = format_expected_downtime(effect)
    outage = format_message("show-outage", time=downtime) if downtime else ""
    subject = (f"{pad(name, 12)} ", "strong")
    line: Cell = (mark, (f"{pad(_(label), 8)} ", tone), subject, (location, "text"), (f"  {outage}", "muted"))
    if effect.message is None:
        return [line]
    return [line, *wrap_runs((("  ", "text"), (model.shorten_names(effect.message.text), "muted")), width)]
