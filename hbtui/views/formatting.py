"""Format durations, ages, latencies, sizes and node names for display, and parse what the user types.

The formatting functions never raise for a finite number.
"""

from __future__ import annotations

from collections.abc import Sequence

from rich.cells import cell_len

from hbcore.messages import format_message
from hbcore.messages.short_names import build_short_names as build_short_names  # re-exported for the views
from hbcore.messages.short_names import shorten_node_names as shorten_node_names


def format_duration(seconds: float | None) -> str:
    """Format a duration in at most 6 cells: 8s, 2m05s, 3h07m, 3d04h, 412d, or "-" for None."""
    if seconds is None:
        return "-"
    whole = max(0, int(seconds))
    if whole < 60:
        return f"{whole}s"
    if whole < 3600:
        return f"{whole // 60}m{whole % 60:02}s"
    if whole < 86400:
        return f"{whole // 3600}h{whole % 3600 // 60:02}m"
    if whole < 100 * 86400:
        return f"{whole // 86400}d{whole % 86400 // 3600:02}h"
    return f"{whole // 86400}d"


def format_uptime(seconds: float | None) -> str:
    """Format a duration like `format_duration`, but without seconds from one minute up, so it rarely changes."""
    return f"{int(seconds // 60)}m" if seconds is not None and 60 <= seconds < 3600 else format_duration(seconds)


def format_latency(ms: float | None) -> str:
    """Format a latency in at most 8 cells: 0.04 ms, 38.1 ms, 1.2 s, or "-" for None."""
    if ms is None:
        return "-"
    if ms < 0.1:
        return f"{ms:.2f} ms"
    if ms < 100:
        return f"{ms:.1f} ms"
    return f"{ms:.0f} ms" if ms < 1000 else f"{ms / 1000:.1f} s"


def format_size(size_bytes: int) -> str:
    """Format a disk size in decimal GB or TB, or return "" for 0."""
    if not size_bytes:
        return ""
    return f"{size_bytes / 1e12:.3g} TB" if size_bytes >= 1e12 else f"{size_bytes / 1e9:.3g} GB"


def format_age(seconds: float) -> str:
    """Format an age as "0.3 s" or "14 s", and like `format_duration` from one minute up."""
    if seconds < 10:
        return f"{max(0.0, seconds):.1f} s"
    return f"{seconds:.0f} s" if seconds < 60 else format_duration(seconds)


def format_groups(names: Sequence[str], max_count: int, max_width: int | None = None) -> str:
    """List groups by name, or count them if there are more than `max_count` or several exceed `max_width` cells."""
    text = ", ".join(names)
    would_hide_one = len(names) > 1 and max_width is not None and cell_len(text) > max_width
    if len(names) > max_count or would_hide_one:
        return format_message("tui-failover-groups", count=len(names))
    return text


def split_names(text: str) -> list[str]:
    """Split a list of names or addresses that are separated by commas or spaces."""
    return text.replace(",", " ").split()
