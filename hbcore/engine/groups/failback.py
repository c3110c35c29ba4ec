"""Limit automatic failbacks, so that a group does not keep returning to an unstable node.

If a takeover follows three failbacks within ten minutes, the group stays where it is and failback becomes manual.
"""

from __future__ import annotations

from msgspec import Struct

MAX_FAILBACKS = 3
WINDOW_S = 600
HISTORY_LENGTH = 8


class FailbackLimiter(Struct):
    """The recent automatic moves of one group. Times are Unix seconds."""

    history_s: tuple[int, ...] = ()  # when the group made the moves that count towards the limit
    manual: bool = False  # automatic failback is disabled until the operator clears or moves the group
    unplanned: bool = False  # the group runs here because its preferred node was lost

    def record_takeover(self, now_s: int, *, on_backup_node: bool) -> None:
        """Record a takeover from a lost node, and disable automatic failback if the limit is reached.

        Args:
            now_s: The current time.
            on_backup_node: This node is not the group's preferred node.
        """
        self.unplanned = on_backup_node
        self.manual = self.manual or self.is_limit_reached(now_s)

    def record_move(self, now_s: int, *, is_failback: bool) -> None:
        """Record an automatic move to another node.

        A failback counts only if it follows an unplanned loss of the preferred node. Other automatic moves, such as
        those caused by an `apart` constraint, always count.
        """
        if self.unplanned or not is_failback:
            self.history_s = (*self.history_s, now_s)[-HISTORY_LENGTH:]

    def record_release(self) -> None:
        """Reset the flags after this node has released the group. The history is kept."""
        self.unplanned = self.manual = False

    def is_limit_reached(self, now_s: int) -> bool:
        return sum(1 for moved_s in self.history_s if now_s - moved_s < WINDOW_S) >= MAX_FAILBACKS

    def reset(self) -> None:
        """Clear the history and enable automatic failback again."""
        self.history_s, self.manual = (), False
