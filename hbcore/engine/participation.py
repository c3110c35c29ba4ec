"""Whether this node takes part in its cluster: it may be leaving, be refused, or not vote yet.

Owns these. Must not know which groups it runs.
"""

from __future__ import annotations

from msgspec import Struct


class Presence(Struct):
    """`leaving`: hbcored was told to end; `left`: all has stopped. `namesake_ns`: when another machine of this node's
    name last took part; `refused`: that one was there before this one (events.Namesake). `mute_until_ns`: so long this
    node gives no vote, since an earlier life of it may have given one.
    """

    leaving: bool = False
    left: bool = False
    refused: bool = False
    namesake_ns: int = 0
    mute_until_ns: int = 0

    def has_namesake(self, now_ns: int, deadtime_ns: int) -> bool:
        return self.refused or (bool(self.namesake_ns) and now_ns - self.namesake_ns <= deadtime_ns)
