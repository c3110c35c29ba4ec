"""What pulse told this node's engine of itself and of what it found when it began.

Owns these words. Must not know what follows from them.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.model.config import MS
from hbcore.model.events import Calm

CALM_NS = 1500 * MS  # so long Calm is believed; pulse says it again each second


class PulseTold(Struct):
    """`guard`: why the kernel does not guard the addresses here, "" where it does (events.Guarded); `watchdog`: why the
    machine's watchdog does not run, likewise. `listened_ns`: up to when it is known to have listened, 0 where it never
    said. `calm`: it tells no heartbeat, since all goes on. `answered`: when it sent the newest request that each ping
    node answered, as it was when this daemon came (pings.Pings).
    """

    guard: str = "unknown"
    watchdog: str = "none"
    listened_ns: int = 0
    calm: Calm | None = None
    answered: dict[str, int] = field(default_factory=dict)

    def listened(self, at_ns: int) -> None:
        self.listened_ns = max(self.listened_ns, at_ns)

    def stands_still(self, now_ns: int, lease_ns: int) -> bool:
        """Silence says nothing then, and no lease is kept for what would be begun."""
        return self.listened_ns > 0 and now_ns - self.listened_ns > lease_ns

    @property
    def calm_until_ns(self) -> int:
        """0 where it tells all."""
        return 0 if self.calm is None else self.calm.at_ns + CALM_NS
