"""Translate Pacemaker's records of single operations into the events about groups from which a timeline is built."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from hbcore.api.schema import ClusterEvent, ClusterStatus
from hbcore.messages.coded_text import get_argument

_FAILURE_CODES = {"start": "start-failed", "stop": "stop-failed"}  # by operation


def add_implied_events(statuses: Sequence[ClusterStatus], events: Sequence[ClusterEvent]) -> Sequence[ClusterEvent]:
    """Return the events together with those that hbcored would have logged, in chronological order.

    `statuses` are the recorded ones, oldest first. Those of hbcored are ignored.
    """
    statuses = [status for status in statuses if status.is_pacemaker]
    if not statuses:
        return events
    groups = {group.name: group for status in statuses for group in status.groups}
    # A node's history has the earlier operations that the CIB held when it began, but not what led to them.
    recorded = [event for event in events if event.at >= statuses[0].at - 1]
    implied = [
        *_translate_operations(recorded, replace(statuses[-1], groups=list(groups.values())), statuses),
        *_translate_own_fencing(recorded, statuses),
    ]
    return sorted([*events, *implied], key=lambda event: (event.at, event.code == "group-started"))


def _translate_operations(
    events: Sequence[ClusterEvent], groups: ClusterStatus, statuses: Sequence[ClusterStatus]
) -> Iterator[ClusterEvent]:
    names = {resource.name: group.name for group in groups.groups for resource in group.resources}
    for event in events:
        task = get_argument(event.coded, "task") or ""
        if event.code == "pcmk-failed" and event.subject in names:
            yield replace(event, subject=names[event.subject], code=_FAILURE_CODES.get(task, "resource-failed"))
        elif event.code == "pcmk-done" and event.subject in names and task == "start":
            yield replace(event, subject=names[event.subject], code="group-started")


def _translate_own_fencing(events: Sequence[ClusterEvent], statuses: Sequence[ClusterStatus]) -> Iterator[ClusterEvent]:
    """Yield the loss and return of the recording node itself, of which it learns from the fencing history."""
    for event in events:
        is_fenced = event.code == "pcmk-fenced" and get_argument(event.coded, "state") == "success"
        if is_fenced and event.subject == statuses[-1].node and get_argument(event.coded, "action") != "on":
            loss = replace(event, node=str(get_argument(event.coded, "by")), code="peer-lost")
            yield loss
            rejoined_at = next((s.at for s in statuses if s.at > event.at and s.coordinator), statuses[-1].at)
            yield replace(loss, at=rejoined_at, code="peer-two-way")
