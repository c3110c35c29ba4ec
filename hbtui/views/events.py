"""Select events, and build their rows for the overview and the events tab."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache

from rich.cells import cell_len

from hbcore.api.client.public import select_related_events
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages.time_format import format_datetime, format_time
from hbtui.views import formatting
from hbtui.views.glyphs import SEVERITY_STYLES, get_state_style
from hbtui.views.rows import Cell, Column, Row, cell

DATE_MIN_WIDTH = 110  # the events tab shows the date from this width
RECENT_S = 20 * 3600  # below a day, with a margin for rows that are rebuilt only once an hour


def event_key(event: ClusterEvent) -> str:
    # The TUI's own summaries all have the ID 0.
    return f"event:{event.node}/{event.id or event.subject}/{event.at:.6f}"


def actor_name(event: ClusterEvent) -> str:
    """Return the user and tool that caused an event, or "" if the cluster acted on its own."""
    actor = event.actor
    if actor is None:
        return ""
    name = actor.name or (f"uid {actor.uid}" if actor.uid is not None else "?")
    return f"{name}, {actor.tool}" if actor.tool else name


def build_fields(event: ClusterEvent) -> dict[str, str]:
    """Return the fields of an event that the row filter matches against."""
    name = f"{event.text} {event.subject} {event.code} {actor_name(event)}"
    return {"name": name, "state": event.severity, "node": event.node, "kind": event.kind}


def get_object_name(status: ClusterStatus, key: str) -> str:
    """Return the display name of the node, group or resource with this row key."""
    kind, __, name = key.partition(":")
    if kind == "node":
        return status.short_names.get(name, name)
    return name.partition("/")[2] if kind == "resource" else status.display_names.get(name, name)


def select_related(events: Iterable[ClusterEvent], status: ClusterStatus, key: str) -> Iterator[ClusterEvent]:
    """Yield the events that concern the object with this row key."""
    kind, __, name = key.partition(":")
    return select_related_events(events, status, kind, name.partition("/")[2] if kind == "resource" else name)


def build_columns(width: int, nodes: Sequence[str]) -> tuple[Column, ...]:
    """Return the columns of a table of events."""
    node_width = min(16, max([5, *map(cell_len, formatting.build_short_names(nodes).values())]))
    time_width = 19 if width >= DATE_MIN_WIDTH else 8
    return Column("TIME", time_width), Column("LEVEL", 5), Column("NODE", node_width), Column("EVENT", 0)


def build_rows(events: Iterable[ClusterEvent], nodes: Sequence[str], now: float, width: int) -> list[Row]:
    """Return a row for each event, with the `build_columns` for this `width`.

    `now` is in Unix seconds.
    """
    names = tuple(nodes)
    with_date = width >= DATE_MIN_WIDTH
    return [_build_row(event, names, with_date=with_date, is_old=now - event.at >= RECENT_S) for event in events]


def format_event_time(at: float, *, is_old: bool) -> str:
    """Return a Unix time in 8 cells: as HH:MM:SS, or as MM-DD if it `is_old`, since a time would pass for today's."""
    return format_datetime(at)[5:10].ljust(8) if is_old else format_time(at)


@lru_cache(maxsize=4096)  # twice the number of events that are kept
def _build_row(event: ClusterEvent, nodes: tuple[str, ...], *, with_date: bool, is_old: bool) -> Row:
    short_names = _build_short_names(nodes)
    style = get_state_style(SEVERITY_STYLES, event.severity)
    time_cell = cell(format_datetime(event.at) if with_date else format_event_time(event.at, is_old=is_old), "muted")
    node_cell = cell(short_names.get(event.node, event.node), "muted")
    return Row(event_key(event), (time_cell, cell(style.label, style.tone), node_cell, describe(event, short_names)))


_build_short_names = lru_cache(maxsize=4)(formatting.build_short_names)


def describe(event: ClusterEvent, short_names: Mapping[str, str]) -> Cell:
    """Return an event's text, followed by the user who caused it and their reason."""
    actor = actor_name(event)
    reason = f' "{event.actor.reason}"' if event.actor and event.actor.reason else ""
    group, separator, rest = event.text.partition(": ")
    is_repeated = bool(separator) and rest.startswith(f"{group} ")  # a group is often named after its service
    text = formatting.shorten_node_names(rest if is_repeated else event.text, short_names)
    return (text, "text"), (f"{reason} ({actor})" if actor else "", "muted")
