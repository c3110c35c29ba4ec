"""The daemon's share of the guard: a gate is shut before its address is put on, and lifted after it is off again.

Owns which addresses are gated here. Invariant: it never opens a gate; pulse hears of a lift before it happens, so that
it does not take it for somebody else's, and of a gate that came back, so that it opens it. Must not know leases.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence

from hbcore.host.firewall.guard import Gate, Guard
from hbcore.model.config import GroupDef, Timing
from hbcore.model.timing import address_lifetime_s, compute_lease_timing


class GateManager:
    """`definitions`: what the groups run by here now; `lifting` is told of addresses whose gates are about to go, and
    `back` of those that are gated again.
    """

    def __init__(
        self,
        timing: Timing,
        definitions: Callable[[], tuple[GroupDef, ...]],
        on_remove: Callable[[tuple[str, ...]], None],
        on_restore: Callable[[tuple[str, ...]], None] = lambda ips: None,
    ) -> None:
        self._guard = Guard()
        self._usable = False
        self._on_remove = on_remove
        self._on_restore = on_restore
        self._removed: set[str] = set()
        self._definitions = definitions
        self._lifetime_s = address_lifetime_s(compute_lease_timing(timing))

    def get_gate(self, ip: str) -> Gate | None:
        """None: this address needs none."""
        return next(self._find_gates((ip,)), None)

    def _find_gates(self, ips: Collection[str]) -> Iterator[Gate]:
        return (
            Gate(a.ip, g.is_director) for g in self._definitions() if g.is_gated for a in g.addresses if a.ip in ips
        )

    def is_in_use(self, ip: str) -> bool:
        """Whether a group runs with this address here now."""
        return any(address.ip == ip for group in self._definitions() for address in group.addresses)

    def get_lifetime_s(self, group: str) -> int | None:
        """How long the kernel keeps an address of this group that nobody refreshes; None: for ever."""
        expires = any(g.name == group and g.can_be_gated for g in self._definitions())
        return self._lifetime_s if expires else None

    def on_guard_status(self, error: str) -> None:
        """Pulse's word of its guard ("" = it stands): who opens the gates decides whether there are any. One that ever
        stood has to stand again, and is no reason to go on without.
        """
        self._usable = self._usable or not error

    def install_gates(self, ips: Sequence[str]) -> str:
        """Before these addresses are put on; "", or the errno for which they must not be. What is open stays so."""
        needed = list(self._find_gates(frozenset(ips)))
        # Loading a saved ruleset can restore the gate of an address that is no longer guarded; nobody would open it.
        if stale := self.list_gated_addresses().intersection(ips).difference(gate.ip for gate in needed):
            self.remove_gates(sorted(stale))
        gates = needed if self._usable else []
        error = self._guard.install_gates(gates) if gates else ""
        if not error and (restored := self._removed.intersection(gate.ip for gate in gates)):
            self._removed -= restored
            self._on_restore(tuple(restored))
        return error

    def list_gated_addresses(self) -> set[str]:
        """Return the addresses that have a gate in the kernel, including gates restored from a saved ruleset."""
        return self._guard.list_gated_addresses()

    def is_silenced(self, ip: str) -> bool:
        """Whether the kernel keeps it silent now: then nobody may speak for it past the gate either."""
        return self._usable and self._guard.read_remaining_ns(ip) is None and self.get_gate(ip) is not None

    def remove_gates(self, ips: Sequence[str]) -> None:
        """After they are off. Also where they need none: another definition may have had one."""
        self._on_remove(tuple(ips))
        self._removed.update(ips)
        self._guard.remove_gates(ips)

    def close(self) -> None:
        self._guard.close()
