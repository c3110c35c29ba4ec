"""Combine the events with which several nodes report the same thing."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET
from msgspec.structs import replace

from hbcore.api.client.public import BookkeepingFilter
from hbcore.api.schema.events import ClusterEvent
from hbcore.messages import format_message

MERGE_WINDOW_S = 3.0  # nodes detect a failure at different times, and their clocks differ
MAX_LISTED_NODES = 3
# These describe what the reporting node did. That two nodes both started a group must remain visible.
OWN_ACTION_KINDS = ("start", "stop", "move")


def format_nodes(nodes: Sequence[str]) -> str:
    """Return the names of the nodes, or their number if there are many."""
    return ", ".join(nodes) if len(nodes) <= MAX_LISTED_NODES else format_message("tui-nodes", count=len(nodes))


def add_reporters(text: str, nodes: Sequence[str]) -> str:
    """Return the text followed by "(reported by node2, node3)", or by the number of nodes if there are many."""
    return format_message("tui-reported-by", text=text, nodes=format_nodes(sorted(nodes)))


def merge_events(events: Sequence[ClusterEvent]) -> list[ClusterEvent]:
    """Replace equal reports from different nodes with the first one, whose text then names all of them.

    Bookkeeping is omitted. `events` and the result are in chronological order.
    """
    merged: list[tuple[ClusterEvent, list[str]]] = []
    latest: dict[tuple[str, str, str], tuple[ClusterEvent, list[str]]] = {}
    for event in filter(BookkeepingFilter().accepts, events):
        key = event.code, event.subject, event.text
        first, nodes = latest.get(key, (event, []))
        if nodes and event.node not in nodes and event.at - first.at < MERGE_WINDOW_S and event.actor == first.actor:
            nodes.append(event.node)
        else:
            merged.append((event, [event.node]))
            if event.kind not in OWN_ACTION_KINDS:
                latest[key] = merged[-1]
    return [
        replace(event, text=add_reporters(event.text, nodes), text_ref=UNSET) if len(nodes) > 1 else event
        for event, nodes in merged
    ]
