"""Pulse's hand on the kernel's guard: which addresses a group has here, and renewals carried out step by step.

Owns the Guard of this process and the places the daemon told. Invariant: gates are opened or prolonged by the steps of
`leases.renewals` alone; an address is taken off only after its gate was shut. Must not know leases' ends or beats.
"""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Callable, Iterable, Sequence

from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.engine.pulse.leases import GateUpdate, RenewalResult, RenewalResults, RenewalSteps, run_renewals
from hbcore.host import clock
from hbcore.host.firewall.guard import Gate, Guard, LeasedAddresses
from hbcore.host.netlink import rtnetlink
from hbcore.host.process.worker_thread import Job
from hbcore.ipc.protocol import AddressBinding
from hbcore.model.config import MS, NEVER

CHECK_INTERVAL_NS = 105 * MS  # nobody tells that the guard was flushed (decision 4)


class GuardRenewer:
    """`trouble`: why this kernel gives no guard, "" where it does. `beside`: see
    hbcore.host.process.worker_thread.Beside.do.
    """

    def __init__(self, submit: Callable[[str, Job], None]) -> None:
        self._guard = Guard()
        self.error = self._guard.error
        # The kernel gives a process's first socket the process's own number: so the daemon knows these reports
        self._refresh_socket: socket.socket = rtnetlink.open_socket()
        self._netlink: socket.socket = rtnetlink.open_socket()
        self._submit = submit
        self._placements: dict[str, list[AddressBinding]] = {}
        self._leases: dict[str, LeasedAddresses] = {}  # by group, until its places or what was lifted changes
        self._renewed: dict[LeaseRenewal, LeasedAddresses] = {}  # what the last renewals were of
        self._checked_ns = 0
        self._installed: set[str] = set()  # addresses whose gates this process looks after
        self._removed: set[str] = set()  # ... whose gates the daemon took away, until there is a new right to them

    def export_state(self) -> tuple[tuple[AddressBinding, ...], tuple[str, ...], tuple[str, ...]]:
        """For the successor: places, and which of their gates are installed, which lifted."""
        placements = tuple(place for group in self._placements.values() for place in group)
        return placements, tuple(self._installed), tuple(self._removed)

    def restore_state(
        self, placements: tuple[AddressBinding, ...], installed: Iterable[str], removed: Iterable[str]
    ) -> None:
        """What stands open stays open: a gate that is there is not installed anew."""
        self.set_placements(placements)
        self._removed = set(removed)
        installed_ips = set(installed)
        self._install(place for place in placements if place.ip in installed_ips)

    def set_placements(self, placements: Iterable[AddressBinding]) -> None:
        """Where the groups' addresses belong now."""
        self._placements, self._leases = {}, {}
        for place in placements:
            self._placements.setdefault(place.group, []).append(place)

    def _install(self, placements: Iterable[AddressBinding]) -> None:
        gates = [Gate(place.ip, place.arp_only) for place in placements]
        if gates and not self._guard.install_gates(gates):
            self._installed.update(gate.ip for gate in gates)

    def _gated_placements(self, group: str) -> list[AddressBinding]:
        return [p for p in self._placements.get(group, ()) if p.gated and p.ip not in self._removed]

    def _leased_addresses(self, group: str) -> LeasedAddresses:
        if group not in self._leases:
            self._leases[group] = tuple(place.ip for place in self._gated_placements(group))
        return self._leases[group]

    # -- renewals ------------------------------------------------------------------------------------------------------

    def renew(self, renewals: Sequence[LeaseRenewal], token_ns: int) -> RenewalResults:
        """Tickets, clock, swaps: one transaction for all tickets, one for all swaps. FAILED where no address of the
        group has a place here, or all gates were lifted.
        """
        for renewal in renewals:
            if renewal.open_gate and self._removed:
                self._removed -= {place.ip for place in self._placements.get(renewal.group, ())}
                self._leases.pop(renewal.group, None)
        leases = self._renewed = {renewal: self._leased_addresses(renewal.group) for renewal in renewals}
        missing = [renewal.group for renewal, ips in leases.items() if not self._installed.issuperset(ips)]
        self._install(place for group in missing for place in self._gated_placements(group))
        results: RenewalResults = {
            renewal: RenewalResult.GUARD_MISSING if ips else RenewalResult.FAILED for renewal, ips in leases.items()
        }
        transaction = run_renewals(
            [r for r, ips in leases.items() if ips and self._installed.issuperset(ips)], token_ns
        )
        try:
            steps = next(transaction)
            while True:
                steps = transaction.send((self._execute_steps(steps, token_ns), clock.now_ns()))
        except StopIteration as done:
            results.update(done.value)
        return results

    def _execute_steps(self, steps: RenewalSteps, token_ns: int) -> RenewalResults:
        """All are tickets, or all are swaps: they go step by step together."""
        leases = {renewal: self._renewed[renewal] for renewal in steps}
        updates = {leases[renewal]: step for renewal, step in steps.items() if isinstance(step, GateUpdate)}
        if not updates:
            result = self._guard.begin_renewal(leases.values(), token_ns)
            self._checked_ns = clock.now_ns() if self._guard.ruleset_unchanged else 0  # not alone: look soon
            return dict.fromkeys(steps, result)
        results = self._guard.commit_renewal(updates)
        return {renewal: results[lease] for renewal, lease in leases.items()}

    def has_addresses_changed(self, renewal: LeaseRenewal) -> bool:
        """Whether an address of it was lifted since: what the kernel refused then says nothing of the rest."""
        return self._renewed[renewal] != self._leased_addresses(renewal.group)

    # -- the second layer ----------------------------------------------------------------------------------------------

    def refresh(self, groups: Iterable[str]) -> None:
        """Their addresses live on for a while; one that is not there is not put on."""
        placements = [place for group in groups for place in self._placements.get(group, ())]
        lifetimes = {place.valid_lifetime_s for place in placements} - {0}  # one cluster has one
        by_lifetime = {
            valid_s: [_to_netlink_address(p) for p in placements if p.valid_lifetime_s == valid_s]
            for valid_s in lifetimes
        }
        self._submit("refresh", lambda: self._refresh(by_lifetime))

    def _refresh(self, by_lifetime: dict[int, list[rtnetlink.InterfaceAddress]]) -> None:
        for valid_s, addresses in by_lifetime.items():
            with contextlib.suppress(OSError):
                rtnetlink.refresh_addresses(self._refresh_socket, addresses, valid_s)

    # -- what others do to the rules -----------------------------------------------------------------------------------

    def rebuild(self) -> str:
        """Reinstall all gates and revoke their leases. Returns "" on success, or the name of an errno."""
        error = self._guard.install_gates(())
        if not error:  # a loaded ruleset brings back the leases that were open when it was saved
            self._guard.close_gates((ip,) for ip in self._installed)
        return error

    def next_deadline(self) -> int:
        """When the kernel's rules are to be looked at again."""
        return self._checked_ns + CHECK_INTERVAL_NS if self._installed else NEVER

    def poll_guard_lost(self, now_ns: int) -> bool:
        """Somebody else changed the kernel's rules, and ours do not stand any more."""
        if not self._installed or now_ns - self._checked_ns < CHECK_INTERVAL_NS:
            return False
        self._checked_ns = now_ns
        return self._guard.poll_changes() and not self.is_intact()

    def is_intact(self) -> bool:
        return self._guard.verify()

    def on_gates_removed(self, ips: Iterable[str]) -> None:
        """The daemon took these addresses off and lifts their gates itself."""
        removed = set(ips)
        self._guard.forget_gates(removed)
        self._removed |= removed
        self._leases = {}
        self._installed -= removed

    def on_gates_restored(self, ips: Iterable[str]) -> list[str]:
        """The daemon has gated them again: the groups whose gates are to be opened for that."""
        restored = self._removed.intersection(ips)
        self._removed -= restored
        self._leases = {}
        return [
            group for group, placements in self._placements.items() if any(place.ip in restored for place in placements)
        ]

    # -- the end -------------------------------------------------------------------------------------------------------

    def close_gates(self, groups: Iterable[str]) -> None:
        self._guard.close_gates(map(self._leased_addresses, groups))

    def remove_addresses(self, groups: Sequence[str]) -> None:
        """They lapsed, or the daemon is gone and nobody manages them any more."""
        self.close_gates(groups)
        with contextlib.suppress(OSError):
            rtnetlink.delete_addresses(
                self._netlink, [_to_netlink_address(p) for group in groups for p in self._placements.get(group, ())]
            )


def _to_netlink_address(place: AddressBinding) -> rtnetlink.InterfaceAddress:
    return rtnetlink.InterfaceAddress(place.ifindex, place.ip, place.prefix)
