"""Whether this process stood still: it should have woken up, and did so only later.

Owns the times that show it. What was not heard meanwhile is no silence of anybody else.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import NEVER
from hbcore.model.events import Stalled


class Standstill(Struct):
    """`expected_ns`: when it should wake up at the latest, 0 before the first time. `looked_ns`: when it was last
    awake. `ended_ns`: when it last woke up too late.
    """

    expected_ns: int = 0
    looked_ns: int = NEVER
    ended_ns: int = 0

    def over(self, now_ns: int, keepalive_ns: int) -> Stalled | None:
        """Call this at each wake-up."""
        self.looked_ns = now_ns
        if not self.expected_ns or now_ns - self.expected_ns <= keepalive_ns:
            return None
        self.ended_ns = now_ns
        return Stalled(self.expected_ns, now_ns)

    def expect(self, due_ns: int) -> None:
        """What was due before the last wake-up shows no new standstill."""
        self.expected_ns = max(due_ns, self.looked_ns)
