"""Schedule pings and record the replies.

The replies are evaluated in `hbcore.engine.pulse.leases` and `hbcore.engine.membership.connectivity`.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hbcore.model.heartbeat import AGE_MAX_MS, age_ms


class PingSchedule(Struct):
    """The ping targets and their timestamps.

    Attributes:
        configured: The targets from the configuration.
        due_ns: When each target is pinged next.
        last_answered_ns: The send time of the latest request that each target answered. Targets that never answered are
            absent.
    """

    configured: tuple[str, ...]
    due_ns: dict[str, int]
    last_answered_ns: dict[str, int]

    def set_discovered_targets(self, discovered: Iterable[str], now_ns: int) -> None:
        """Replace the targets that are pinged in addition to the configured ones: the groups' current gateways."""
        self.due_ns = {name: self.due_ns.get(name, now_ns) for name in (*self.configured, *discovered)}

    def record_reply(self, name: str, sent_ns: int) -> None:
        self.last_answered_ns[name] = max(self.last_answered_ns.get(name, 0), sent_ns)

    def take_due(self, by_ns: int, next_ns: int) -> list[str]:
        """Return the targets that are due by `by_ns`, and reschedule them for `next_ns`."""
        due = [name for name, due_ns in self.due_ns.items() if by_ns >= due_ns]
        self.due_ns.update(dict.fromkeys(due, next_ns))
        return due

    def reply_ages_ms(self, names: Iterable[str], now_ns: int, lease_ns: int) -> tuple[int, ...]:
        """Return the age of each target's latest reply.

        The age is AGE_MAX_MS if there is no reply, or if it is older than a lease and so proves nothing.
        """
        ages = {
            name: age_ms(at_ns, now_ns) for name, at_ns in self.last_answered_ns.items() if now_ns - at_ns <= lease_ns
        }
        return tuple([ages.get(name, AGE_MAX_MS) for name in names])
