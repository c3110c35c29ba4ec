"""Detect that the pulse process itself stalled and woke up late.

Pulse receives nothing during a stall, so that time must not count as silence of a peer or of the daemon.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import NEVER
from hbcore.model.events import ProcessStalled


class StallDetector(Struct):
    """Compare each wake-up with the deadline that was set for it."""

    expected_ns: int = 0  # deadline for the next wake-up; 0 until the first one is set
    last_wakeup_ns: int = NEVER
    stall_ended_ns: int = 0  # when the latest stall ended

    def detect_stall(self, now_ns: int, keepalive_ns: int) -> ProcessStalled | None:
        """Return an event if this wake-up is more than one heartbeat interval late. Call this on every wake-up."""
        self.last_wakeup_ns = now_ns
        if not self.expected_ns or now_ns - self.expected_ns <= keepalive_ns:
            return None
        self.stall_ended_ns = now_ns
        return ProcessStalled(self.expected_ns, now_ns)

    def expect_wakeup(self, due_ns: int) -> None:
        """Set the next deadline, but not before the last wake-up: overdue work is not a new stall."""
        self.expected_ns = max(due_ns, self.last_wakeup_ns)
