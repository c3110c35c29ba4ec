"""Select the events that concern a node, group or resource, for the API server and its clients."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import get_args

from hbcore.api.schema.events import ClusterEvent, EventSeverity, EventsParams
from hbcore.api.schema.status import ClusterStatus

SEVERITIES: tuple[EventSeverity, ...] = get_args(EventSeverity)  # in ascending order


def select_related_events(
    events: Iterable[ClusterEvent], status: ClusterStatus, kind: str, name: str
) -> Iterator[ClusterEvent]:
    """Yield the events that have an object as their subject, or name it in their text. A node's include its own.

    `kind` is "node", "group" or "resource". Pacemaker records operations by resource ID, so those of a group's members
    or of a clone's instance are included.
    """
    label = name
    member_ids: set[str] = set()
    if kind == "node":
        label = status.short_names.get(name, name)
    elif kind == "group":
        label = status.display_names.get(name, name)
        groups = [group for group in status.groups if group.kind and group.name == name]
        member_ids = {item.name.partition("@")[0] for group in groups for item in group.resources}
    mention = re.compile(rf"(?<![\w.-])(?:{re.escape(name)}|{re.escape(label)})(?![\w-]|\.\w)", re.ASCII)
    for event in events:
        resource_id = event.subject.partition(":")[0]  # an instance of a unique clone is ID:NUMBER
        if (
            event.subject == name
            or (kind == "node" and event.node == name)
            or resource_id in member_ids
            or f"{resource_id}@{event.node}" == name
            or ((name in event.text or label in event.text) and mention.search(event.text))
        ):
            yield event


def filter_events(events: Iterable[ClusterEvent], status: ClusterStatus, params: EventsParams) -> list[ClusterEvent]:
    """Return the events that match the group, node and severity in `params`. Its `since` and `limit` are ignored."""
    severities = SEVERITIES[SEVERITIES.index(params.severity) :]
    selected: Iterable[ClusterEvent] = (event for event in events if event.severity in severities)
    if params.group:
        selected = select_related_events(selected, status, "group", params.group)
    if params.node:
        selected = select_related_events(selected, status, "node", params.node)
    return list(selected)
