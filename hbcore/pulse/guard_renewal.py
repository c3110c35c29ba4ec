"""Pulse's side of the guard: renew leases in the kernel, and block, refresh or remove addresses.

The guard is a set of nftables rules that block a virtual IP address unless its lease is valid. Each guarded address has
a gate, which is open while its traffic may pass. Gates are opened or extended only by the steps of
`hbcore.engine.pulse.leases.run_renewals`. An address is removed only after its gate has been closed. The daemon's side
is `hbcore.daemon.drivers.guard`.
"""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.engine.pulse.leases import RenewalResults, RenewalSteps, run_renewals
from hbcore.host import clock
from hbcore.host.firewall.guard import Gate, Guard, LeasedAddresses
from hbcore.host.netlink import rtnetlink
from hbcore.host.process.worker_thread import Job
from hbcore.ipc.protocol import AddressBinding
from hbcore.model.config import MS, NEVER
from hbcore.model.renewal import GateUpdate, RenewalResult
from hbcore.model.timing import LeaseTiming

CHECK_INTERVAL_NS = 105 * MS  # a flushed ruleset is detected only by polling (docs/design/addresses.md#repair)
# A permanent IPv6 address could not be given a lifetime again. The kernel's route timers overflow after 497 days.
MAINTENANCE_LIFETIME_S = 365 * 24 * 3600


class GuardRenewer:
    """The executor of pulse's effects on virtual IP addresses and on the nftables entries (gates) that block them.

    Attributes:
        error: The name of the errno that explains why the kernel provides no guard, or "" if it does.
    """

    def __init__(self, submit: Callable[[str, Job], None]) -> None:
        """Open the netlink sockets for nftables and for address changes.

        `submit` runs a job outside the event loop; see `WorkerThread.submit`.
        """
        self._guard = Guard()
        self.error = self._guard.error
        # Must be opened first. A process's first netlink socket gets the PID as its port ID, which the daemon uses to
        # filter out the events that refreshes cause.
        self._refresh_socket: socket.socket = rtnetlink.open_socket()
        self._netlink: socket.socket = rtnetlink.open_socket()
        self._submit = submit
        self._placements: dict[str, list[AddressBinding]] = {}
        self._leases: dict[str, LeasedAddresses] = {}  # cache by group; depends on `_placements` and `_removed`
        self._renewed: dict[LeaseRenewal, LeasedAddresses] = {}  # the addresses covered by the latest renewals
        self._checked_ns = 0
        self._installed: set[str] = set()  # addresses whose gates this process maintains
        self._removed: set[str] = set()  # addresses whose gates the daemon removed, until restored or newly owned
        self._unguarded: set[str] = set()  # addresses that may carry traffic without a gate, because of maintenance

    def export_state(self) -> tuple[tuple[AddressBinding, ...], tuple[str, ...], tuple[str, ...]]:
        """Return the state that the new pulse needs in a hot restart.

        It consists of the address bindings, the addresses whose nftables entries (gates) are installed, and the
        addresses whose entries the daemon has removed.
        """
        placements = tuple(binding for bindings in self._placements.values() for binding in bindings)
        return placements, tuple(self._installed), tuple(self._removed)

    def restore_state(
        self, placements: tuple[AddressBinding, ...], installed: Iterable[str], removed: Iterable[str]
    ) -> None:
        """Adopt the result of the old pulse's `export_state`. Addresses that carry traffic are not interrupted."""
        self.set_placements(placements)
        self._removed = set(removed)
        installed_ips = set(installed)
        self._install(binding for binding in placements if binding.ip in installed_ips)

    def set_placements(self, placements: Sequence[AddressBinding]) -> list[str]:
        """Replace the bindings of all groups' addresses to interfaces.

        Returns:
            The groups that have gained a gated address. Its gate is closed, so a plain renewal would be rejected.
        """
        previous = [binding for bindings in self._placements.values() for binding in bindings]
        gated = {(binding.group, binding.ip) for binding in previous if binding.gated}
        self._placements, self._leases = {}, {}
        for binding in placements:
            self._placements.setdefault(binding.group, []).append(binding)
        self._removed &= {binding.ip for binding in placements}
        return [binding.group for binding in placements if binding.gated and (binding.group, binding.ip) not in gated]

    def _install(self, placements: Iterable[AddressBinding]) -> None:
        gates = [Gate(binding.ip, binding.arp_only) for binding in placements]
        if gates and not self._guard.install_gates(gates):
            self._installed.update(gate.ip for gate in gates)

    def _gated_placements(self, group: str) -> list[AddressBinding]:
        return [p for p in self._placements.get(group, ()) if p.gated and p.ip not in self._removed]

    def _leased_addresses(self, group: str) -> LeasedAddresses:
        if group not in self._leases:
            self._leases[group] = tuple(binding.ip for binding in self._gated_placements(group))
        return self._leases[group]

    # -- Renewals ------------------------------------------------------------------------------------------------------

    def renew(self, renewals: Sequence[LeaseRenewal], timing: LeaseTiming) -> RenewalResults:
        """Renew leases in the kernel and return the result of each renewal.

        The first step adds a short-lived token, and then the clock is read. The second, which fails if the token has
        expired, extends the gates: the entries that let the addresses carry traffic. The steps are tried with packets
        first, and otherwise are nftables transactions. A renewal is FAILED if its group has no gated address on this
        host, or if the daemon has removed all of its gates.
        """
        for renewal in renewals:
            if renewal.open_gate and self._removed:
                self._removed -= {binding.ip for binding in self._placements.get(renewal.group, ())}
                self._leases.pop(renewal.group, None)
        leases = self._renewed = {renewal: self._leased_addresses(renewal.group) for renewal in renewals}
        missing = [renewal.group for renewal, ips in leases.items() if not self._installed.issuperset(ips)]
        bindings = [binding for group in missing for binding in self._gated_placements(group)]
        # A new gate is closed unless its lease exists already, so an address that is in use gets its gate last.
        in_use = [binding for binding in bindings if binding.ip in self._unguarded]
        if in_use:
            self._guard.install_tables()
        self._install(binding for binding in bindings if binding.ip not in self._unguarded)
        ready = self._installed | self._unguarded if in_use else self._installed
        results: RenewalResults = {
            renewal: RenewalResult.GUARD_MISSING if ips else RenewalResult.FAILED for renewal, ips in leases.items()
        }
        renewable = [renewal for renewal, ips in leases.items() if ips and ready.issuperset(ips)]
        results |= _run_steps(renewable, timing.token_ns, self._send_steps)
        if any(results[renewal] is not RenewalResult.DONE for renewal in renewable):
            results |= _run_steps(renewable, timing.token_ns, partial(self._commit_steps, token_ns=timing.token_ns))
            self._guard.prepare_packet_renewals(timing)
        self._unguarded.difference_update(binding.ip for binding in in_use)
        self._install(in_use)
        return results

    def _send_steps(self, steps: RenewalSteps) -> RenewalResults:
        """Execute the next step of all lease renewals with packets; see `_commit_steps`."""
        if updates := [step for step in steps.values() if isinstance(step, GateUpdate)]:
            return dict.fromkeys(steps, self._guard.commit_packet_renewal(updates))
        result = self._guard.begin_packet_renewal([self._renewed[renewal] for renewal in steps])
        self._checked_ns = clock.now_ns() if result is RenewalResult.DONE and self._guard.ruleset_unchanged else 0
        return dict.fromkeys(steps, result)

    def _commit_steps(self, steps: RenewalSteps, token_ns: int) -> RenewalResults:
        """Execute the next step of each lease renewal in one nftables transaction.

        Renewals run in lockstep, so the steps are either all `RenewalToken` or all `GateUpdate`.
        """
        leases = {renewal: self._renewed[renewal] for renewal in steps}
        updates = {leases[renewal]: step for renewal, step in steps.items() if isinstance(step, GateUpdate)}
        if not updates:
            result = self._guard.begin_renewal(leases.values(), token_ns)
            # If the ruleset may have been changed by another process, check it at once.
            self._checked_ns = clock.now_ns() if self._guard.ruleset_unchanged else 0
            return dict.fromkeys(steps, result)
        results = self._guard.commit_renewal(updates)
        return {renewal: results[lease] for renewal, lease in leases.items()}

    def has_addresses_changed(self, renewal: LeaseRenewal) -> bool:
        """True if the group's guarded addresses have changed since `renewal` was sent to the kernel.

        The kernel may then have rejected the renewal because an address was removed, and not because the lease expired.
        """
        return self._renewed[renewal] != self._leased_addresses(renewal.group)

    # -- Address lifetimes ---------------------------------------------------------------------------------------------

    def refresh(self, groups: Iterable[str]) -> None:
        """Extend the lifetime of the groups' addresses in the background. Missing addresses are not added."""
        placements = [binding for group in groups for binding in self._placements.get(group, ())]
        lifetimes = {binding.valid_lifetime_s for binding in placements} - {0}  # in practice a single value
        by_lifetime = {
            valid_s: [_to_netlink_address(p) for p in placements if p.valid_lifetime_s == valid_s]
            for valid_s in lifetimes
        }
        self._submit("refresh", lambda: self._refresh(by_lifetime))

    def unguard(self, groups: Sequence[str]) -> None:
        """Keep the groups' addresses up without a lease. The next renewal and refresh undo this."""
        placements = [binding for group in groups for binding in self._placements.get(group, ())]
        if gated := [binding.ip for binding in placements if binding.gated]:
            self._guard.remove_gates(gated)
            self._installed.difference_update(gated)
            self._unguarded.update(gated)
        if expiring := [_to_netlink_address(binding) for binding in placements if binding.valid_lifetime_s]:
            self._submit(f"unguard {groups}", lambda: self._refresh({MAINTENANCE_LIFETIME_S: expiring}))

    def _refresh(self, by_lifetime: dict[int, list[rtnetlink.InterfaceAddress]]) -> None:
        for valid_s, addresses in by_lifetime.items():
            with contextlib.suppress(OSError):
                rtnetlink.refresh_addresses(self._refresh_socket, addresses, valid_s)

    # -- Changes to the ruleset by other processes ---------------------------------------------------------------------

    def rebuild(self) -> str:
        """Reinstall the guard's nftables rules with every guarded address blocked. Return an errno name, or ""."""
        error = self._guard.install_gates(())
        if not error:  # a loaded ruleset brings back the leases that were open when it was saved
            self._guard.close_gates((ip,) for ip in self._installed)
        return error

    def next_deadline(self) -> int:
        """Return when the nftables ruleset must next be checked, or NEVER if no address is guarded."""
        return self._checked_ns + CHECK_INTERVAL_NS if self._installed else NEVER

    def poll_guard_lost(self, now_ns: int) -> bool:
        """Check the nftables ruleset if due. Return True if another process has damaged the guard's rules."""
        if not self._installed or now_ns - self._checked_ns < CHECK_INTERVAL_NS:
            return False
        self._checked_ns = now_ns
        return self._guard.poll_changes() and not self.is_intact()

    def is_intact(self) -> bool:
        return self._guard.verify()

    def on_gates_removed(self, ips: Iterable[str]) -> None:
        """Stop renewing the nftables entries (gates) of addresses that the daemon has removed.

        The daemon deletes the entries itself.
        """
        removed = set(ips)
        self._guard.forget_gates(removed)
        self._removed |= removed
        self._unguarded -= removed
        self._leases = {}
        self._installed -= removed

    def on_gates_restored(self, ips: Iterable[str]) -> list[str]:
        """Record that the daemon has reinstalled the nftables entries (gates) of these addresses.

        Return the groups that they belong to, whose addresses stay blocked until pulse unblocks them.
        """
        restored = self._removed.intersection(ips)
        self._removed -= restored
        self._leases = {}
        return [
            group
            for group, placements in self._placements.items()
            if any(binding.ip in restored for binding in placements)
        ]

    # -- End of a lease ------------------------------------------------------------------------------------------------

    def close_gates(self, groups: Iterable[str]) -> None:
        self._guard.close_gates(map(self._leased_addresses, groups))

    def remove_addresses(self, groups: Sequence[str]) -> None:
        """Block and then remove the addresses of groups whose lease expired or that no daemon manages."""
        self.close_gates(groups)
        with contextlib.suppress(OSError):
            rtnetlink.delete_addresses(
                self._netlink, [_to_netlink_address(p) for group in groups for p in self._placements.get(group, ())]
            )


def _run_steps(
    renewals: Sequence[LeaseRenewal], token_ns: int, execute: Callable[[RenewalSteps], RenewalResults]
) -> RenewalResults:
    """Execute the steps of `run_renewals`, reading the clock after each, and return its results."""
    generator = run_renewals(renewals, token_ns)
    try:
        steps = next(generator)
        while True:
            steps = generator.send((execute(steps), clock.now_ns()))
    except StopIteration as done:
        results: RenewalResults = done.value
        return results


def _to_netlink_address(place: AddressBinding) -> rtnetlink.InterfaceAddress:
    return rtnetlink.InterfaceAddress(place.ifindex, place.ip, place.prefix)
