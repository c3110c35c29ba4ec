"""The ping nodes: which ones pulse asks, when each is due again, and what it answered last.

Owns these times. Must not know what an answer proves: that is for leases.py and
hbcore/engine/membership/connectivity.py.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hbcore.model.heartbeat import AGE_MAX_MS, age_ms


class Pings(Struct):
    """`written`: those of the files. `due_ns`: when each is asked next. `asked_ns`: when the newest request was sent
    that it answered; a ping node that never did is not in it.
    """

    written: tuple[str, ...]
    due_ns: dict[str, int]
    asked_ns: dict[str, int]

    def watch(self, found: Iterable[str], now_ns: int) -> None:
        """Ask these besides those of the files: the groups' gateways, as the daemon finds them now."""
        self.due_ns = {name: self.due_ns.get(name, now_ns) for name in (*self.written, *found)}

    def answered(self, name: str, sent_ns: int) -> None:
        self.asked_ns[name] = max(self.asked_ns.get(name, 0), sent_ns)

    def take_due(self, by_ns: int, next_ns: int) -> list[str]:
        """Those to ask now. Each is due again at `next_ns`."""
        due = [name for name, due_ns in self.due_ns.items() if by_ns >= due_ns]
        self.due_ns.update(dict.fromkeys(due, next_ns))
        return due

    def ages_ms(self, names: Iterable[str], now_ns: int, lease_ns: int) -> tuple[int, ...]:
        """For each name the age of its last answer; AGE_MAX_MS where that is older than a lease and proves nothing."""
        ages = {name: age_ms(at_ns, now_ns) for name, at_ns in self.asked_ns.items() if now_ns - at_ns <= lease_ns}
        return tuple(ages.get(name, AGE_MAX_MS) for name in names)
