"""The daemon's side of the guard: install a closed gate before adding an address, and remove it afterward.

A gate is removed only after its address. The daemon never opens a gate; only pulse does. Pulse is notified before a
gate is removed, so that it does not mistake that for outside interference, and after a gate is reinstalled, so that it
reopens it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence

from hbcore.host.firewall.guard import Gate, Guard
from hbcore.model.config import GroupDef, Timing
from hbcore.model.timing import address_lifetime_s, compute_lease_timing


class GateManager:
    """The gates of this node's virtual IP addresses."""

    def __init__(
        self,
        timing: Timing,
        definitions: Callable[[], tuple[GroupDef, ...]],
        on_remove: Callable[[tuple[str, ...]], None],
        on_restore: Callable[[tuple[str, ...]], None] = lambda ips: None,
    ) -> None:
        """Open the guard. No gates are installed until `on_guard_status` reports that it works.

        Args:
            timing: The cluster's timing, which determines the lifetime of addresses.
            definitions: Returns the group definitions in use on this node.
            on_remove: Called with the addresses whose gates are about to be removed.
            on_restore: Called with the addresses whose removed gates have been reinstalled.
        """
        self._guard = Guard()
        self._usable = False
        self._on_remove = on_remove
        self._on_restore = on_restore
        self._removed: set[str] = set()
        self._definitions = definitions
        self._lifetime_s = address_lifetime_s(compute_lease_timing(timing))

    def get_gate(self, ip: str) -> Gate | None:
        """Return the gate that the address needs, or None if it needs none."""
        return next(self._find_gates((ip,)), None)

    def _find_gates(self, ips: Collection[str]) -> Iterator[Gate]:
        return (
            Gate(a.ip, g.is_director) for g in self._definitions() if g.is_gated for a in g.addresses if a.ip in ips
        )

    def is_in_use(self, ip: str) -> bool:
        """True if the address belongs to a group definition that is in use on this node."""
        return any(address.ip == ip for group in self._definitions() for address in group.addresses)

    def get_lifetime_s(self, group: str) -> int | None:
        """Return how long the kernel keeps the group's addresses without a refresh; None means forever."""
        expires = any(g.name == group and g.can_be_gated for g in self._definitions())
        return self._lifetime_s if expires else None

    def on_guard_status(self, error: str) -> None:
        """Enable gates once pulse, which has to open them, reports a working guard (an empty `error`).

        Later errors do not disable them: a guard that has worked must be repaired, not bypassed.
        """
        self._usable = self._usable or not error

    def install_gates(self, ips: Sequence[str]) -> str:
        """Install the gates for addresses that are about to be added. Gates that are open stay open.

        Returns:
            "" on success. Otherwise the name of an errno, and the addresses must not be added.
        """
        needed = list(self._find_gates(frozenset(ips)))
        # Loading a saved ruleset can restore the gate of an address that is no longer guarded. It would never open.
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
        """True if the address's gate is closed. Callers must then send nothing for it that bypasses the gate."""
        return self._usable and self._guard.read_remaining_ns(ip) is None and self.get_gate(ip) is not None

    def remove_gates(self, ips: Sequence[str]) -> None:
        """Remove the gates of addresses that have been removed from the host.

        Call this for ungated addresses too, because an earlier definition may have gated them.
        """
        self._on_remove(tuple(ips))
        self._removed.update(ips)
        self._guard.remove_gates(ips)

    def close(self) -> None:
        self._guard.close()
