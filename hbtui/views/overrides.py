"""Manual overrides: groups that somebody pinned, banned or stopped, nodes in standby. As rows, with what clears each.

Owns that list. Invariant: what keeps a group from its home by somebody's word is in it, whoever said it and with
whatever tool. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from hbcore.api.schema import Action, ClusterStatus, LocationOverride, StateOverride
from hbcore.messages import format_message
from hbcore.messages.time_format import format_iso_datetime, parse_timestamp
from hbtui.views import formatting
from hbtui.views.rows import Cell, Column, Row, View, cell, note_rows

WITH_UNTIL = 70  # cells: from here there is room for that column


class Override(Struct, frozen=True):
    """`text`: what it does. `at`, `expires`: ISO 8601, "" where they are not known. `clear`: what ends it."""

    key: str
    text: str
    by: str
    at: str
    expires: str
    reason: str
    clear: Action


def overrides(status: ClusterStatus) -> list[Override]:
    """The oldest first: that is the forgotten one."""
    return sorted([*_rules(status), *_others(status)], key=lambda one: one.at or "~")


def _rules(status: ClusterStatus) -> Iterator[Override]:
    for rule in status.rules:
        text = format_message(f"tui-override-{rule.kind}", group=_called(status, rule), node=rule.node)
        clear = Action(verb="group-clear", group=rule.group)
        key = f"rule:{rule.kind}/{rule.group}/{rule.node}"
        yield Override(key, text, rule.by, rule.at, rule.expires or "", rule.reason or "", clear)


def _called(status: ClusterStatus, rule: LocationOverride) -> str:
    return next((group.called for group in status.groups if group.name == rule.group), rule.group)


def _others(status: ClusterStatus) -> Iterator[Override]:
    """By the state itself, which all engines tell; by whom and since when is not always known."""
    said = {(one.kind, one.subject): one for one in status.standing}

    def made(kind: str, name: str, called: str, clear: Action) -> Override:
        one = said.get((kind, name)) or StateOverride(kind=kind, subject=name)
        return Override(
            f"{kind}:{name}", format_message(f"tui-override-{kind}", name=called), one.by, one.at, "", one.reason, clear
        )

    for node in status.nodes:
        if verb := {"standby": "online", "maintenance": "maintenance-off"}.get(node.state):
            yield made(node.state, node.name, node.name, Action(verb=verb, node=node.name))
    for group in status.groups:
        if group.wanted == "stopped":
            yield made("stopped", group.name, group.called, Action(verb="group-start", group=group.name))
        if any(why.code == "pcmk-group-unmanaged" for why in group.why):
            yield made("unmanaged", group.name, group.called, Action(verb="group-manage", group=group.name))


def columns(width: int) -> tuple[Column, ...]:
    """HELD: for how long already."""
    roomy = width >= WITH_UNTIL
    found = (Column("OVERRIDE", 0), Column("BY", 12 if roomy else 8), Column("HELD", 6, right=True))
    return (*found, Column("UNTIL", 16)) if roomy else found


def rows(status: ClusterStatus, view: View) -> list[Row]:
    found: list[Row] = []
    short = formatting.build_short_names([node.name for node in status.nodes])
    now = status.at + view.lag
    for one in overrides(status):
        since = parse_timestamp(one.at, now)
        cells: tuple[Cell, ...] = (
            cell(formatting.shorten_node_names(one.text, short), "strong"),
            cell(one.by or "?", "text" if one.by else "muted"),
            cell(formatting.duration(None if since is None else now - since), "warn"),
        )
        if view.width >= WITH_UNTIL:
            until = format_iso_datetime(one.expires)[:16] if one.expires else format_message("tui-override-for-ever")
            cells = (*cells, cell(until, "muted" if one.expires else "warn"))
        found.append(Row(one.key, cells))
        found += note_rows(f"why:{one.key}", one.reason, False, view)
    return found
