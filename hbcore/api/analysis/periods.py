"""Combine periods of time. The functions are pure, and their results are sorted and disjoint."""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.api.schema.events import Period


def merge_periods(periods: Iterable[Period], max_gap_s: float = 0.0) -> list[Period]:
    """Join the periods that overlap, or are at most `max_gap_s` apart."""
    merged: list[Period] = []
    for period in sorted(periods):
        if merged and period.since <= merged[-1].until + max_gap_s:
            merged[-1] = Period(merged[-1].since, max(merged[-1].until, period.until))
        else:
            merged.append(period)
    return merged


def find_gaps(whole: Period, periods: Iterable[Period]) -> list[Period]:
    """Return the parts of `whole` that none of `periods` covers."""
    gaps = []
    at = whole.since
    for period in (*sorted(periods), Period(whole.until, whole.until)):
        if at < (until := min(period.since, whole.until)):
            gaps.append(Period(at, until))
        at = max(at, period.until)
    return gaps


def subtract_periods(periods: Iterable[Period], removed: Iterable[Period]) -> list[Period]:
    """Return the time that is in one of `periods`, and in none of `removed`."""
    always = Period(float("-inf"), float("inf"))
    return find_gaps(always, [*find_gaps(always, periods), *removed])


def shift_periods(periods: Iterable[Period], offset_s: float) -> list[Period]:
    """Convert sorted and disjoint periods from a clock that is ahead by `offset_s`."""
    return [Period(period.since - offset_s, period.until - offset_s) for period in periods]
