"""Convert the times of events to one node's clock.

Each event has the time of the node on which it occurred, but an outage begins on one node and ends on another. A daemon
therefore compares its clock with a peer's whenever that peer sends an event, and logs a difference as an event of its
own. With Pacemaker, nothing is measured.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.schema.events import ClusterEvent
from hbcore.messages.coded_text import get_argument

CLOCK_DIFFERS = "clock-differs"  # found at the first comparison, so it applies to earlier events too
CLOCK_CHANGED = "clock-changed"
CLOCK_CODES = (CLOCK_DIFFERS, CLOCK_CHANGED)
MEASUREMENT_DELAY_S = 5.0  # the event that caused a comparison precedes its result by at most this
_OFFSET = re.compile(r"[+-]\d{1,11}\.\d+", re.ASCII)


class _Period(Struct, frozen=True):
    """An offset, with the time by the reference clock and the ID of the peer's event from which it applies."""

    offset_s: float
    since: float
    first_id: int = 0


def get_clock_offset_s(event: ClusterEvent) -> float:
    """Return how far the clock of the subject of one of the CLOCK_CODES is ahead of the clock of the event's node."""
    text = get_argument(event.coded, "seconds") or ""
    return float(text) if _OFFSET.fullmatch(text) else 0.0


def find_clock_evidence(events: Sequence[ClusterEvent]) -> set[tuple[str, int]]:
    """Return the node and ID of each event that `align_clocks` needs in order to align any of the others."""
    records = [event for event in events if event.code in CLOCK_CODES]
    changes = (record for record in records if record.code == CLOCK_CHANGED)
    causes = (event for record in changes for event in _find_causes(record, events))
    return {(event.node, event.id) for event in (*records, *causes)}


def _find_causes(record: ClusterEvent, events: Iterable[ClusterEvent]) -> list[ClusterEvent]:
    """Return the peer's events that may have led to the comparison which `record` reports."""
    at = record.at + get_clock_offset_s(record)
    return [event for event in events if event.node == record.subject and abs(event.at - at) <= MEASUREMENT_DELAY_S]


def align_clocks(
    events: Iterable[ClusterEvent], node: str, fallback_offsets_s: Mapping[str, float] | None = None
) -> list[ClusterEvent]:
    """Return the events with times by the clock of `node`. The CLOCK_CODES are left out, so a second call does nothing.

    `fallback_offsets_s` says how far a node's clock is ahead, in case `node` has not logged that.
    """
    records: dict[str, list[ClusterEvent]] = {}  # by peer
    others = []
    for event in events:
        if event.code not in CLOCK_CODES:
            others.append(event)
        elif event.node == node:
            records.setdefault(event.subject, []).append(event)
    if not records and not fallback_offsets_s:
        return others
    periods = {peer: _list_periods(items, [e for e in others if e.node == peer]) for peer, items in records.items()}
    aligned = []
    for event in others:
        offset_s = 0.0 if event.node in periods else (fallback_offsets_s or {}).get(event.node, 0.0)
        for period in periods.get(event.node, ()):
            if event.at - period.offset_s >= period.since and event.id >= period.first_id:
                offset_s = period.offset_s
        aligned.append(replace(event, at=event.at - offset_s) if offset_s else event)
    return aligned


def _list_periods(records: list[ClusterEvent], events: list[ClusterEvent]) -> list[_Period]:
    """Return a period for each of the records about one peer, oldest first. `events` are that peer's."""
    periods: list[_Period] = []
    for record in sorted(records, key=lambda event: event.at):
        offset_s = get_clock_offset_s(record)
        since = record.at - MEASUREMENT_DELAY_S
        if record.code == CLOCK_DIFFERS:
            # A lasting offset is logged every hour, and each event is compared with every period.
            if not periods or periods[-1] != _Period(offset_s, periods[-1].since):
                periods.append(_Period(offset_s, since if periods else float("-inf")))
        else:  # a clock that was set back shows the same times again, so only the IDs tell which events are later
            causes = (event.id for event in _find_causes(record, events))
            periods.append(_Period(offset_s, since, min(causes, default=0)))
    return periods
