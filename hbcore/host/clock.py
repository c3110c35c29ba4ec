"""The clock for all leases, deadlines and ages: CLOCK_BOOTTIME, in nanoseconds.

`now_ns` never goes backward, and it includes the time that the machine was suspended. No other module may read a clock
for these purposes.
"""

from __future__ import annotations

import time


def now_ns() -> int:
    """Return the nanoseconds since boot, including time spent suspended."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def unix_ns() -> int:
    """Return the wall clock time in nanoseconds. It can jump, so never use it to measure leases or timeouts."""
    return time.clock_gettime_ns(time.CLOCK_REALTIME)


def to_boottime_ns(realtime_ns: int, floor_ns: int = 0) -> int:
    """Convert a packet's kernel timestamp to CLOCK_BOOTTIME, clamped between `floor_ns` and now.

    Args:
        realtime_ns: The wall clock time at which the packet was received (SO_TIMESTAMPNS).
        floor_ns: A time at which the packet had certainly not arrived, such as when its socket was last empty. It
            limits the error that a step of the wall clock can cause.
    """
    now = now_ns()
    age_ns = time.clock_gettime_ns(time.CLOCK_REALTIME) - realtime_ns
    return max(min(now, floor_ns), min(now, now - age_ns))
