"""Limit automatic failbacks, so that a group does not keep returning to an unstable node.

Each failback within the last ten minutes doubles the time for which the preferred node must be stable before the next
one. If the group leaves that node again after three of them, it stays where it is and failback becomes manual. Moves
that an operator caused do not count. `hbcore.engine.policy.placement` computes the wait from this history.
"""

from __future__ import annotations

from msgspec import Struct

MAX_FAILBACKS = 3
WINDOW_S = 600
HISTORY_LENGTH = 8


class FailbackLimiter(Struct):
    """The recent automatic moves of one group. Times are Unix seconds."""

    history_s: tuple[int, ...] = ()  # when the group made the moves that count toward the limit
    manual: bool = False  # automatic failback is disabled until the operator clears or moves the group
    unplanned: bool = False  # the group runs here because of a fault on its preferred node

    def record_start(self, now_s: int, *, unplanned: bool) -> None:
        """Record that the group is starting on this node.

        `unplanned` is True if the cause is a fault on its preferred node. Such a start disables automatic failback if
        there have been MAX_FAILBACKS recent moves.
        """
        self.unplanned = unplanned
        self.manual = self.manual or (unplanned and self.count_recent(now_s) >= MAX_FAILBACKS)

    def record_move(self, now_s: int, *, is_failback: bool) -> None:
        """Record an automatic move to another node.

        A failback counts only if it follows a fault on the preferred node. Other automatic moves, such as
        those caused by a `prefers_apart` constraint, always count.
        """
        if self.unplanned or not is_failback:
            self.history_s = (*self.history_s, now_s)[-HISTORY_LENGTH:]

    def record_release(self) -> None:
        """Clear `unplanned` and `manual` after this node has released the group. The history of moves is kept."""
        self.unplanned = self.manual = False

    def hold(self) -> None:
        """Disable automatic failback again, because an undo has returned the group to where that was so."""
        self.manual = True

    def count_recent(self, now_s: int) -> int:
        return sum(1 for moved_s in self.history_s if now_s - moved_s < WINDOW_S)

    def reset(self) -> None:
        """Clear the history and enable automatic failback again."""
        self.history_s, self.manual = (), False
