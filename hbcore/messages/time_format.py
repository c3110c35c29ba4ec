"""Format and parse times and durations, in the local time zone.

Timestamps may come from other hosts, so one that is out of range is shown as "?" instead of raising an error.
"""

from __future__ import annotations

import math
import re
import time
from datetime import datetime, timedelta

from hbcore.duration import UNITS_NS, parse_duration_ns


def format_time(timestamp: float) -> str:
    """Format a Unix timestamp as HH:MM:SS."""
    return _format_local("%H:%M:%S", timestamp)


def format_date(timestamp: float) -> str:
    return _format_local("%Y-%m-%d", timestamp)


def format_datetime(timestamp: float) -> str:
    return _format_local("%Y-%m-%d %H:%M:%S", timestamp)


def format_iso_datetime(iso: str) -> str:
    """Format an ISO 8601 time from the API, which is in UTC, like `format_datetime`."""
    try:
        return format_datetime(datetime.fromisoformat(iso).timestamp())
    except (OverflowError, ValueError, OSError):
        return "?"


def parse_timestamp(text: str, now: float) -> float | None:
    """Parse a time that a user entered. Return Unix seconds, or None if it is invalid.

    The accepted forms are an age (10m, 2h, 3d), a time of day (14:05 or 14:05:30, meaning its latest occurrence), an
    ISO date, and Unix seconds.
    """
    text = text.strip()[:40]
    try:
        if re.fullmatch(r"\d{9,11}(\.\d+)?", text):
            return float(text)
        if re.fullmatch(r"\d{1,2}:\d\d(:\d\d)?", text):
            hour, minute, *rest = map(int, text.split(":"))
            today = datetime.fromtimestamp(now)
            at = today.replace(hour=hour, minute=minute, second=rest[0] if rest else 0, microsecond=0)
            return (at if at.timestamp() <= now else at - timedelta(days=1)).timestamp()
        return datetime.fromisoformat(text).timestamp()
    except (ValueError, OverflowError):
        if not text[-1:].isalpha():  # without a unit, 2026 could be a year and 1405 a time of day
            return None
        age_ns = parse_duration_ns(text)
        return None if age_ns is None else now - age_ns / 1e9


def format_duration_option(seconds: int) -> str:
    """Format a duration exactly, in the form that `parse_duration_ns` accepts."""
    ns = seconds * UNITS_NS["s"]
    unit = next(unit for unit in "dhms" if ns % UNITS_NS[unit] == 0)
    return f"{ns // UNITS_NS[unit]}{unit}"


def format_duration(seconds: float) -> str:
    """Format a duration with at most two units, such as "1.5 s" or "3 h 05 min"."""
    if not math.isfinite(seconds):
        return "?"
    if seconds < 10:
        return f"{max(0.0, seconds):.1f} s"
    if seconds < 120:
        return f"{seconds:.0f} s"
    minutes = int(seconds // 60)
    if minutes < 120:
        return f"{minutes} min"
    hours, minutes = divmod(minutes, 60)
    if hours < 48:
        return f"{hours} h {minutes:02} min"
    return f"{hours // 24} d {hours % 24} h"


def format_estimate(seconds: float) -> str:
    """Format an estimated duration, rounded up so that it claims no precision: "1 s", "4 s", "15 s" or "2 min"."""
    if not seconds < 86400:  # also if it is not a number
        return "?"
    if seconds > 60:
        return f"{math.ceil(seconds / 60)} min"
    step = 5 if seconds > 5 else 1
    return f"{max(1, math.ceil(seconds / step) * step)} s"


def _format_local(pattern: str, timestamp: float) -> str:
    try:
        return time.strftime(pattern, time.localtime(timestamp))
    except (OverflowError, ValueError, OSError):
        return "?"
