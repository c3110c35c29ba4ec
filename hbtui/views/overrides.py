"""List the manual overrides: pinned, banned, stopped or unmanaged groups, and nodes in standby or maintenance.

The list includes every override that keeps a group off its preferred node, whichever user or tool created it.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from hbcore.api.client.public import is_in_standby
from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import ClusterStatus, LocationOverride, StateOverride
from hbcore.messages import format_message
from hbcore.messages.time_format import format_iso_datetime, parse_timestamp
from hbtui.views import formatting
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell, note_rows

UNTIL_COLUMN_MIN_WIDTH = 70  # the UNTIL column needs a table at least this many cells wide


class OverrideEntry(Struct, frozen=True):
    """An override as the overrides page lists it.

    Attributes:
        key: Its row key.
        text: A description of its effect.
        by: The user who created it, or "" if unknown.
        at: When it was created, in ISO 8601, or "" if unknown.
        expires: When it expires, in ISO 8601, or "" if no expiry is known.
        reason: The reason that the user gave.
        clear_action: The command that clears it.
    """

    key: str
    text: str
    by: str
    at: str
    expires: str
    reason: str
    clear_action: Action


def list_overrides(status: ClusterStatus) -> list[OverrideEntry]:
    """Return all overrides, oldest first, since those are the most likely to have been forgotten."""
    return sorted(
        [*_iter_location_overrides(status), *_iter_state_overrides(status)], key=lambda entry: entry.at or "~"
    )


def _iter_location_overrides(status: ClusterStatus) -> Iterator[OverrideEntry]:
    for override in status.location_overrides:
        text = format_message(
            f"tui-override-{override.kind}", group=_group_display_name(status, override), node=override.node
        )
        clear_action = Action(verb="group-unpin", group=override.group)
        key = f"override:{override.kind}/{override.group}/{override.node}"
        yield OverrideEntry(
            key, text, override.by, override.at, override.expires or "", override.reason or "", clear_action
        )


def _group_display_name(status: ClusterStatus, override: LocationOverride) -> str:
    return status.display_names.get(override.group, override.group)


def _iter_state_overrides(status: ClusterStatus) -> Iterator[OverrideEntry]:
    """Yield an entry for each node in standby or maintenance, and for each stopped or unmanaged group.

    Every backend reports these states, but not always who set them or when.
    """
    by_subject = {(override.kind, override.subject): override for override in status.state_overrides}

    def make_entry(kind: str, name: str, display_name: str, clear_action: Action) -> OverrideEntry:
        override = by_subject.get((kind, name)) or StateOverride(kind=kind, subject=name)
        return OverrideEntry(
            f"override:{kind}/{name}",
            format_message(f"tui-override-{kind}", name=display_name),
            override.by,
            override.at,
            "",
            override.reason,
            clear_action,
        )

    for node in status.nodes:
        if is_in_standby(status, node):
            yield make_entry("standby", node.name, node.name, Action(verb="online", node=node.name))
        if node.state == "maintenance":
            yield make_entry("maintenance", node.name, node.name, Action(verb="maintenance-off", node=node.name))
    for group in status.groups:
        if group.target_state == "stopped":
            yield make_entry("stopped", group.name, group.display_name, Action(verb="group-start", group=group.name))
        end = Action(verb="maintenance-off", group=group.name)
        if group.maintenance != "off":
            yield make_entry("group-maintenance", group.name, group.display_name, end)
        if any(message.code == "pcmk-group-unmanaged" for message in group.reasons):
            yield make_entry("unmanaged", group.name, group.display_name, end)


def build_columns(width: int) -> tuple[Column, ...]:
    """Return the columns of the overrides table for a width of `width` cells. A narrow table omits UNTIL."""
    wide = width >= UNTIL_COLUMN_MIN_WIDTH
    columns = (Column("OVERRIDE", 0), Column("BY", 12 if wide else 8), Column("AGE", 6, align_right=True))
    return (*columns, Column("UNTIL", 16)) if wide else columns


def build_rows(status: ClusterStatus, view: ViewContext) -> list[Row]:
    rows: list[Row] = []
    short_names = status.short_names
    now = status.at + view.lag
    for entry in list_overrides(status):
        since = parse_timestamp(entry.at, now)
        cells: tuple[Cell, ...] = (
            cell(formatting.shorten_node_names(entry.text, short_names), "strong"),
            cell(entry.by or "?", "text" if entry.by else "muted"),
            cell(formatting.format_duration(None if since is None else now - since), "warn"),
        )
        if view.width >= UNTIL_COLUMN_MIN_WIDTH:
            until = (
                format_iso_datetime(entry.expires)[:16] if entry.expires else format_message("tui-override-no-expiry")
            )
            cells = (*cells, cell(until, "muted" if entry.expires else "warn"))
        rows.append(Row(entry.key, cells))
        rows += note_rows(f"why:{entry.key}", entry.reason, False, view)
    return rows
