"""Whether a group may still go home by itself: three failbacks in ten minutes, and it stays (safety.md 4).

Owns what is remembered of its moves home. Must not know where home is, nor why the group moves.
"""

from __future__ import annotations

from msgspec import Struct

LIMIT = 3
WINDOW_S = 600
KEPT = 8


class Failback(Struct):
    """`past_s`: unix seconds of moves home, each after an unplanned loss of the home."""

    past_s: tuple[int, ...] = ()
    manual: bool = False  # it stays until a person clears this
    unplanned: bool = False  # it is away from home because the home was lost

    def taken_over(self, now_s: int, *, away: bool) -> None:
        """This node took it from one that was lost. `away`: its home is the other node."""
        self.unplanned = away
        self.manual = self.manual or self.too_often(now_s)

    def goes(self, now_s: int, *, home: bool) -> None:
        """Note a move without an order: to the home node, or away from a group that this one keeps `apart` from."""
        if self.unplanned or not home:
            self.past_s = (*self.past_s, now_s)[-KEPT:]

    def given_away(self) -> None:
        self.unplanned = self.manual = False

    def too_often(self, now_s: int) -> bool:
        return sum(1 for at in self.past_s if now_s - at < WINDOW_S) >= LIMIT

    def forget(self) -> None:
        self.past_s, self.manual = (), False
