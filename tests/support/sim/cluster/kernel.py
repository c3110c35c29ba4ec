"""The state of one machine's kernel: addresses, the guard's gates and tokens, running services and the disk.

The invariants are checked against this state. The guard is the set of nftables rules that block a group's addresses
unless its gate, a timed entry, is open. Gates expire by the machine's clock, whether or not hbcored is running. A write
that has not reached the disk is lost when the power fails.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.model.effects import GroupRecord, StoredState
from hbcore.model.renewal import RenewalResult

NO_EXPIRY_NS = 1 << 62  # an nftables set element with no timeout, or a timeout of 0, never expires


class SimKernel(Struct):
    """The kernel and disk of a simulated machine. Times are machine time in nanoseconds.

    Attributes:
        supports_guard: The kernel supports the guard's nftables rules.
        guard_installed: The rules are currently loaded.
        gates: By group, when its lease runs out in the kernel and its addresses are blocked.
        tokens: By group, when its renewal token expires.
        services: The running resources other than addresses.
        closed_services: Those that refuse requests, because a stop has been attempted.
        long_starts: By service, when its long start ends, in the time of the world.
        records: The records in the runtime directory, by group.
        stored: The state on disk.
    """

    supports_guard: bool = True
    guard_installed: bool = False
    addresses: set[str] = field(default_factory=set)
    gated_groups: set[str] = field(default_factory=set)  # groups whose addresses have a gate
    gates: dict[str, int] = field(default_factory=dict)
    tokens: dict[str, int] = field(default_factory=dict)
    services: set[tuple[str, str]] = field(default_factory=set)  # (group, resource)
    closed_services: set[tuple[str, str]] = field(default_factory=set)
    long_starts: dict[tuple[str, str], int] = field(default_factory=dict)
    records: dict[str, GroupRecord] = field(default_factory=dict)
    stored: StoredState = field(default_factory=StoredState)
    incarnation: int = 0
    watchdog_fed_ns: int = 0  # when the watchdog was last fed; 0 if it is not armed
    watchdog_timeout_ns: int = 0

    def power_off(self) -> None:
        self.guard_installed = False
        self.watchdog_fed_ns = 0
        for collection in (self.addresses, self.gated_groups, self.gates, self.tokens, self.services, self.records):
            collection.clear()
        self.closed_services.clear()
        self.long_starts.clear()

    def write_record(self, record: GroupRecord) -> None:
        if record.resources:
            self.records[record.definition.name] = record
        else:
            self.records.pop(record.definition.name, None)

    # -- The guard -----------------------------------------------------------------------------------------------------

    def install_guard(self, groups: list[str]) -> str:
        """Install the nftables rules that block these groups' addresses unless they have a valid lease.

        Existing leases are kept. Return an errno name, or "" on success.
        """
        if not self.supports_guard:
            return "EOPNOTSUPP"
        self.guard_installed = True
        self.gated_groups.update(groups)
        return ""

    def flush_ruleset(self) -> None:
        """Remove all nftables rules and leases, as `nft flush ruleset` does. No address is blocked afterward."""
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

    def is_blocked(self, group: str, now_ns: int) -> bool:
        """True if the guard blocks the group's addresses for lack of a valid lease."""
        return group in self.gated_groups and not self.is_gate_open(group, now_ns)

    def is_answering(self, group: str, ip: str, now_ns: int) -> bool:
        """True if the address is configured on this machine and is not blocked."""
        return ip in self.addresses and not self.is_blocked(group, now_ns)
