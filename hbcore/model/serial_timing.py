"""Capacity calculations for serial heartbeat links.

The serial link uses them to pace its heartbeats, and the configuration check to reject timings that a line cannot
sustain. On average at most half of the line's capacity is used, so a backlog caused by noise or a stall clears quickly.
"""

from __future__ import annotations

from itertools import chain, count

from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.timing import compute_lease_timing

BAUD_RATES = (9600, 19200, 38400, 57600, 115200, 230400, 460800)
DEFAULT_BAUD = 19200  # same as heartbeat
BITS_PER_BYTE = 10  # start bit, 8 data bits, stop bit
JITTER_NS = 2 * MS  # allowance for scheduling delays on both nodes
# Size of a hbcore.links.codec.serial_payload frame once its counters have grown for years.
# tests/integration/links/test_serial.py checks the codec against these values.
FRAME_BYTES = 78
GROUP_BYTES = 16


def frame_bytes(groups: int) -> int:
    """Return the size on the wire of a heartbeat that reports `groups` groups."""
    size = FRAME_BYTES + GROUP_BYTES * groups
    return size + size // 254  # COBS overhead (hbcore.links.codec.cobs)


def transmit_time_ns(size: int, baud: int) -> int:
    """Return the time needed to transmit `size` bytes."""
    return size * BITS_PER_BYTE * SECOND // baud


def send_interval_ns(size: int, baud: int, keepalive_ns: int) -> int:
    """Return the smallest multiple of the heartbeat interval that leaves half of the line's capacity unused."""
    return keepalive_ns * -(-2 * transmit_time_ns(size, baud) // keepalive_ns)


def can_sustain_lease(timing: Timing, groups: int, baud: int) -> bool:
    """True if a serial line alone acknowledges heartbeats fast enough to renew a lease.

    The peer acknowledges a heartbeat by echoing it in its own. An echo is oldest just before the next one arrives. By
    then a heartbeat has been transmitted, has waited up to one send interval on the peer, has been echoed back, and
    another interval has passed. The total must fit in the lease. `groups` is the number of groups in a heartbeat.
    See docs/design/heartbeats.md#format.

    Raises:
        ValueError: `timing` allows no safe lease.
    """
    size = frame_bytes(groups)
    max_echo_age_ns = 2 * transmit_time_ns(size, baud) + 2 * send_interval_ns(size, baud, timing.keepalive_ns)
    return max_echo_age_ns + JITTER_NS <= compute_lease_timing(timing).lease_ns


def min_baud(timing: Timing, groups: int) -> int | None:
    """Return the lowest baud rate that carries heartbeats for `groups` groups fast enough to renew a lease.

    The result is None if no supported rate is fast enough.
    """
    return next((baud for baud in BAUD_RATES if can_sustain_lease(timing, groups, baud)), None)


def find_nearest_timing(timing: Timing, groups: int, baud: int) -> Timing:
    """Return the timing closest to `timing` that the line sustains, with a heartbeat interval in steps of 10 ms.

    The deadtime is kept if possible, and is at least five heartbeat intervals. All other fields have their default
    values.
    """
    step = 10 * MS
    within_deadtime = range(step, timing.deadtime_ns // 5 + 1, step)
    nearest_first = sorted(within_deadtime, key=lambda interval: abs(interval - timing.keepalive_ns))
    longer = count((len(within_deadtime) + 1) * step, step)
    candidates = (
        Timing(keepalive_ns=interval, deadtime_ns=max(timing.deadtime_ns, 5 * interval))
        for interval in chain(nearest_first, longer)
    )
    return next(candidate for candidate in candidates if _is_usable(candidate, groups, baud))


def _is_usable(timing: Timing, groups: int, baud: int) -> bool:
    try:
        return can_sustain_lease(timing, groups, baud)
    except ValueError:  # the timing allows no safe lease
        return False
