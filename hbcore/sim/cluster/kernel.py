"""What one machine's kernel really holds: addresses, the guard's gates and tickets, running services, the disk.

Owns the truth that invariants are read from. Invariant: a gate opens and closes by the kernel's own clock, whatever our
processes do; a write not yet on the disk is lost with the power. Must not know engines or the network.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.engine.pulse.leases import RenewalResult
from hbcore.model.effects import StoredState

NO_EXPIRY_NS = 1 << 62  # an element put without a timeout, or with one of 0, does not expire


class SimKernel(Struct):
    """Times are the machine's own (ns). `gates`, `tickets`: group -> end. `services`: running resources but addresses.

    `guard`: the rules stand; `capable`: this kernel knows such rules at all. `stored`: what is on the disk.
    """

    supports_guard: bool = True
    guard_installed: bool = False
    addresses: set[str] = field(default_factory=set)
    gated_groups: set[str] = field(default_factory=set)  # groups whose addresses have a gate
    gates: dict[str, int] = field(default_factory=dict)
    tokens: dict[str, int] = field(default_factory=dict)
    services: set[tuple[str, str]] = field(default_factory=set)  # (group, resource)
    stored: StoredState = field(default_factory=StoredState)
    incarnation: int = 0
    watchdog_fed_ns: int = 0  # when the watchdog was fed last, 0 = it does not run

    def power_off(self) -> None:
        self.guard_installed, self.watchdog_fed_ns = False, 0
        for collection in (self.addresses, self.gated_groups, self.gates, self.tokens, self.services):
            collection.clear()

    # -- the guard -----------------------------------------------------------------------------------------------------

    def install_guard(self, groups: list[str]) -> str:
        """Shut, where nothing is open already."""
        if not self.supports_guard:
            return "EOPNOTSUPP"
        self.guard_installed = True
        self.gated_groups.update(groups)
        return ""

    def flush_ruleset(self) -> None:
        """Somebody's `nft flush ruleset`."""
        self.guard_installed = False
        for collection in (self.gated_groups, self.gates, self.tokens):
            collection.clear()

    def add_token(self, group: str, now_ns: int, timeout_ns: int) -> RenewalResult:
        if not self.guard_installed:
            return RenewalResult.GUARD_MISSING
        self.tokens[group] = now_ns + timeout_ns
        return RenewalResult.DONE

    def update_gate(self, group: str, now_ns: int, remaining_ns: int, *, open_gate: bool) -> RenewalResult:
        if not self.guard_installed:
            return RenewalResult.GUARD_MISSING
        if self.tokens.get(group, 0) <= now_ns or not (open_gate or self.is_gate_open(group, now_ns)):
            return RenewalResult.EXPIRED
        del self.tokens[group]
        self.gates[group] = now_ns + remaining_ns if remaining_ns > 0 else NO_EXPIRY_NS
        return RenewalResult.DONE

    def close_gate(self, group: str) -> None:
        self.gates.pop(group, None)

    def remove_gate(self, group: str) -> None:
        self.gated_groups.discard(group)
        self.gates.pop(group, None)

    def is_gate_open(self, group: str, now_ns: int) -> bool:
        return self.gates.get(group, 0) > now_ns

    def is_answering(self, group: str, ip: str, now_ns: int) -> bool:
        """Whether this machine answers for the address now."""
        return ip in self.addresses and (group not in self.gated_groups or self.is_gate_open(group, now_ns))
