"""Select events, for the API server and its clients: those about an object, and those that are worth reading."""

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


class BookkeepingFilter:
    """Recognizes the events that only repeat what others say. It must see all events, in chronological order.

    They stay in the log, because the analysis of outages needs them. An event about a peer is left out only if the one
    that it repeats has been seen, so a node that returns after a fault, or restarts within the deadtime, is listed.
    """

    def __init__(self) -> None:
        self._latest: dict[tuple[str, str], str] = {}  # what a node has last logged about a peer, since it started
        self._started: set[str] = set()

    def accepts(self, event: ClusterEvent) -> bool:
        """Note an event, and return whether to list it."""
        if event.code == "daemon-started":
            self._started.add(event.node)
            self._latest = {key: code for key, code in self._latest.items() if key[0] != event.node}
        if not event.code.startswith("peer-"):
            return event.code != "rules-changed"  # the command that set the overrides has an event of its own
        previous = self._latest.get((event.node, event.subject))
        self._latest[event.node, event.subject] = event.code
        if event.code == "peer-restarted":  # after an absence, "joined" follows
            return previous not in ("peer-left-cleanly", "peer-lost")
        # A node that has just started logs that each of the others joined, although it is the one that did.
        return not (event.code == "peer-two-way" and previous is None and event.node in self._started)
