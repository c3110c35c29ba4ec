"""The syntax of a duration in hbcore.yaml, hbctl and the TUI.

It has a module of its own because the parsers, the command line and the TUI may not import each other. ha.cf and
ldirectord.cf keep the syntax of the programs that they come from.
"""

from __future__ import annotations

import re

# Pacemaker's units ("Pacemaker Explained", Value Types), and days.
UNITS_NS = {
    **dict.fromkeys(("us", "usec"), 10**3),
    **dict.fromkeys(("ms", "msec"), 10**6),
    **dict.fromkeys(("s", "sec"), 10**9),
    **dict.fromkeys(("m", "min"), 60 * 10**9),
    **dict.fromkeys(("h", "hr"), 3600 * 10**9),
    "d": 86400 * 10**9,
}
# The JSON Schema of hbcore.yaml publishes it, so it must also be valid in JavaScript.
DURATION_PATTERN = rf"([0-9]{{1,9}}(?:\.[0-9]{{0,9}})?|\.[0-9]{{1,9}}) *({'|'.join(UNITS_NS)})?"


def parse_duration_ns(text: str) -> int | None:
    """Parse a number with an optional unit, such as "30", "500ms", "1.5 s" or "5m". The default unit is seconds.

    Returns nanoseconds, or None if the text is invalid. The caller checks the range.
    """
    match = re.fullmatch(DURATION_PATTERN, text.strip())
    if match is None:
        return None
    integer, _, fraction = match[1].partition(".")
    scale: int = 10 ** len(fraction)
    return int(integer + fraction) * UNITS_NS[match[2] or "s"] // scale
