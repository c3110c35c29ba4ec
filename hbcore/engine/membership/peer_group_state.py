"""What another node says of one group, over time: could it run the group, and does its network work better.

Owns these clocks, one record for each group and other node. Must not know what follows from them.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.engine.membership.connectivity import Control
from hbcore.model.heartbeat import GroupReport, Stand, State, Verdict
from hbcore.model.timing import LeaseTiming


class Rival(Struct):
    """Times in ns, 0 = not so now."""

    able_since_ns: int = 0  # since when the group could be moved there
    without_ns: int = 0  # since when it says that it has not got the group, nor is stopping it
    control_beats: int = 0  # answers in a row that its control gave clearly later than this node's last did
    control_ns: int = 0  # when its control gave the last of these

    def able(self, able: bool, now_ns: int) -> None:
        if not able:
            self.able_since_ns = 0
        elif not self.able_since_ns:
            self.able_since_ns = now_ns

    def hear(
        self, theirs: GroupReport | None, age_ms: int, at_ns: int, control: Control | None, lease: LeaseTiming
    ) -> None:
        """Its heartbeat of `at_ns`. `age_ms`: of its control's last answer; `control`: this node's on that network."""
        without = theirs is not None and theirs.stand is not Stand.HOLDS and theirs.state is not State.STOPPING
        self.without_ns = (self.without_ns or at_ns) if without else 0
        if theirs is None or control is None:
            return
        answered_ns = at_ns - age_ms * 1_000_000
        if theirs.control is not Verdict.OK or answered_ns - control.silent_from_ns <= lease.deadtime_ns:
            self.control_beats = 0
        elif answered_ns - self.control_ns >= lease.keepalive_ns // 2:  # another answer, not the same
            self.control_beats += 1
            self.control_ns = answered_ns
