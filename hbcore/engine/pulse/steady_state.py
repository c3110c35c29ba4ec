"""When pulse need not tell the daemon of each heartbeat: all goes on as it was told last.

A daemon that wakes up for each heartbeat costs more than all else on a node at rest. Owns when this silence begins and
ends, and the truth that ends it. Invariant: while it lasts every node and ping node in `Calm` is heard in time; as
soon as one is not, the daemon gets the times that it would have had. Must not know the daemon's state.
"""

from __future__ import annotations

from collections.abc import Mapping

from hbcore.engine.pulse.peer_session import Correspondent
from hbcore.engine.pulse.ping_schedule import Pings
from hbcore.model.config import NEVER, SECOND, Timing
from hbcore.model.events import Calm, Stirred

BEATS = 5  # so many of them without news, and the silence begins
AGAIN_NS = SECOND  # how often it is said that pulse still listens
LAG = 2  # heartbeats by which a link may be behind another one


class Quiet:
    """`calm`: what the daemon was told last, None while it is told everything. `late_ns`: what `due_ns` found last, 0
    while the daemon is told everything.
    """

    def __init__(self, timing: Timing, *, wanted: bool) -> None:
        self.calm: Calm | None = None
        self.late_ns = 0
        self._keepalive_ns, self._deadtime_ns = timing.keepalive_ns, timing.deadtime_ns
        self._wanted = wanted
        self._news_ns = 0  # when something else than routine was told last
        self._look_ns = 0  # when to look again, unless somebody is late before

    def over(self, now_ns: int, others: Mapping[int, Correspondent], pings: Pings) -> Stirred | None:
        """Something is to be told. What comes first, None where there is nothing to make good."""
        self._news_ns, self._look_ns = now_ns, 0
        calm, self.calm = self.calm, None
        if calm is None:
            return None
        nodes = dict.fromkeys(node for node, _ in calm.links)
        heard = tuple((node, others[node].heard_ns, others[node].echo_ns) for node in nodes)
        return Stirred(heard, tuple((ping, pings.asked_ns.get(ping, 0)) for ping in calm.pings))

    def look(self, now_ns: int, others: Mapping[int, Correspondent], pings: Pings) -> Calm | Stirred | None:
        """What the daemon is to hear of it now."""
        if not self._wanted or (now_ns < self._look_ns and now_ns < self.due_ns(others, pings)):
            return None
        self._look_ns = now_ns + self._keepalive_ns
        if self.calm is None and now_ns - self._news_ns < BEATS * self._keepalive_ns:
            return None
        found = self._found(now_ns, others, pings)
        if self.calm is None:
            self.calm = found
            return found
        if found is None or (found.links, found.pings) != (self.calm.links, self.calm.pings):
            return self.over(now_ns, others, pings)
        if now_ns // AGAIN_NS == self.calm.at_ns // AGAIN_NS:
            return None
        self.calm = found
        return found

    def _found(self, now_ns: int, others: Mapping[int, Correspondent], pings: Pings) -> Calm | None:
        """None where somebody is late, or was just lost."""
        links = []
        for node, other in others.items():
            if other.in_time(now_ns) and now_ns - other.echo_ns < 3 * self._keepalive_ns:
                links += [(node, link) for link in other.links(LAG)]
            elif other.heard_ns and now_ns - other.heard_ns < 4 * self._deadtime_ns:
                return None
        if not links or any(now_ns >= self._late_ns(pings.asked_ns.get(ping, 0)) for ping in pings.due_ns):
            return None
        return Calm(now_ns, tuple(links), tuple(pings.due_ns))

    def _late_ns(self, asked_ns: int) -> int:
        """As isolation.Control.late_at_ns."""
        return asked_ns + 5 * self._keepalive_ns // 2

    def due_ns(self, others: Mapping[int, Correspondent], pings: Pings) -> int:
        """When somebody is late who is heard now."""
        if self.calm is None:
            self.late_ns = 0
            return NEVER
        heard_ns = min(others[node].heard_ns for node in {node for node, _ in self.calm.links})
        late = [self._late_ns(pings.asked_ns.get(ping, 0)) for ping in self.calm.pings]
        self.late_ns = min([heard_ns + 3 * self._keepalive_ns // 2, *late])
        return self.late_ns
