"""Convert the times of events to one node's clock.

Each event has the time of the node on which it occurred, but an outage begins on one node and ends on another. A daemon
therefore compares its clock with a peer's whenever that peer sends an event, and logs a difference as an event of its
own. With Pacemaker, nothing is measured.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from hbcore.api.schema import ClusterEvent
from hbcore.messages.coded_text import get_argument

CLOCK_DIFFERS = "clock-differs"  # found at the first comparison, so it applies to earlier events too
CLOCK_CHANGED = "clock-changed"
CLOCK_CODES = (CLOCK_DIFFERS, CLOCK_CHANGED)
MEASUREMENT_DELAY_S = 5.0  # the event that caused a comparison precedes its result by at most this
_OFFSET = re.compile(r"[+-]\d{1,11}\.\d+", re.ASCII)


def get_clock_offset_s(event: ClusterEvent) -> float:
    """Return how far the clock of the subject of one of the CLOCK_CODES is ahead of the clock of the event's node."""
    text = get_argument(event.coded, "seconds") or ""
    return float(text) if _OFFSET.fullmatch(text) else 0.0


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
    periods = {peer: _list_periods(peer_records) for peer, peer_records in records.items()}
    aligned = []
    for event in others:
        offset_s = 0.0 if event.node in periods else (fallback_offsets_s or {}).get(event.node, 0.0)
        for since, period_offset_s in periods.get(event.node, ()):
            if event.at - period_offset_s >= since:
                offset_s = period_offset_s
        aligned.append(replace(event, at=event.at - offset_s) if offset_s else event)
    return aligned


def _list_periods(records: list[ClusterEvent]) -> list[tuple[float, float]]:
    """Return (since when, offset) for each of one peer's records, oldest first."""
    records = sorted(records, key=lambda event: event.at)
    periods = [(event.at - MEASUREMENT_DELAY_S, get_clock_offset_s(event)) for event in records]
    if records[0].code == CLOCK_DIFFERS:
        periods[0] = (float("-inf"), periods[0][1])
    return periods
