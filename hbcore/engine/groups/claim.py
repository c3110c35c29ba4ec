"""A claim of this node to a group, and who else wants the group's addresses meanwhile (decision 15).

Owns since when this node claims, and for how long it gives way. Must not know who the others are.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import SECOND

PATIENCE_DEADTIMES, PATIENCE_NS = 4, 2 * SECOND  # so long rivals in a row hold back a claim: the longer of the two


class Claim(Struct):
    """Times in ns, 0 = never."""

    begun_ns: int = 0  # since when it looks whether anybody has the addresses
    backoff_ns: int = 0  # so long it gives way
    rivals_ns: int = 0  # since when rivals make it do so again and again

    def begin(self, now_ns: int) -> None:
        """Look from now on, also again."""
        self.begun_ns = now_ns

    def give_way(self, until_ns: int, now_ns: int, deadtime_ns: int) -> bool:
        """Somebody wants the address, too: wait. False: not any more.

        The other node takes it in that time; who does not, or is no node at all, is then passed over for as long.
        """
        patience_ns = max(PATIENCE_DEADTIMES * deadtime_ns, PATIENCE_NS)
        if now_ns - self.backoff_ns >= patience_ns:
            self.rivals_ns = now_ns
        if now_ns - self.rivals_ns >= patience_ns:
            return False
        self.backoff_ns = until_ns
        return True
