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

LOOK_NS = 105 * MS  # nobody tells that the guard was flushed (decision 4)


class Gates:
    """`trouble`: why this kernel gives no guard, "" where it does. `beside`: see
    hbcore.host.process.worker_thread.Beside.do.
    """

    def __init__(self, beside: Callable[[str, Job], None]) -> None:
        self._guard = Guard()
        self.trouble = self._guard.error
        # The kernel gives a process's first socket the process's own number: so the daemon knows these reports
        self._refreshing: socket.socket = rtnetlink.open_socket()
        self._netlink: socket.socket = rtnetlink.open_socket()
        self._beside = beside
        self._places: dict[str, list[AddressBinding]] = {}
        self._leases: dict[str, LeasedAddresses] = {}  # by group, until its places or what was lifted changes
        self._renewed: dict[LeaseRenewal, LeasedAddresses] = {}  # what the last renewals were of
        self._looked_ns = 0
        self._installed: set[str] = set()  # addresses whose gates this process looks after
        self._lifted: set[str] = set()  # ... whose gates the daemon took away, until there is a new right to them

    def export(self) -> tuple[tuple[AddressBinding, ...], tuple[str, ...], tuple[str, ...]]:
        """For the successor: places, and which of their gates are installed, which lifted."""
        places = tuple(place for group in self._places.values() for place in group)
        return places, tuple(self._installed), tuple(self._lifted)

    def adopt(self, places: tuple[AddressBinding, ...], installed: Iterable[str], lifted: Iterable[str]) -> None:
        """What stands open stays open: a gate that is there is not installed anew."""
        self.put(places)
        self._lifted = set(lifted)
        standing = set(installed)
        self._install(place for place in places if place.ip in standing)

    def put(self, places: Iterable[AddressBinding]) -> None:
        """Where the groups' addresses belong now."""
        self._places, self._leases = {}, {}
        for place in places:
            self._places.setdefault(place.group, []).append(place)

    def _install(self, places: Iterable[AddressBinding]) -> None:
        gates = [Gate(place.ip, place.arp_only) for place in places]
        if gates and not self._guard.install_gates(gates):
            self._installed.update(gate.ip for gate in gates)

    def _gated(self, group: str) -> list[AddressBinding]:
        return [p for p in self._places.get(group, ()) if p.gated and p.ip not in self._lifted]

    def _lease(self, group: str) -> LeasedAddresses:
        if group not in self._leases:
            self._leases[group] = tuple(place.ip for place in self._gated(group))
        return self._leases[group]

    # -- renewals ------------------------------------------------------------------------------------------------------

    def renew(self, renews: Sequence[LeaseRenewal], ticket_ns: int) -> RenewalResults:
        """Tickets, clock, swaps: one transaction for all tickets, one for all swaps. FAILED where no address of the
        group has a place here, or all gates were lifted.
        """
        for renew in renews:
            if renew.open_gate and self._lifted:
                self._lifted -= {place.ip for place in self._places.get(renew.group, ())}
                self._leases.pop(renew.group, None)
        leases = self._renewed = {renew: self._lease(renew.group) for renew in renews}
        missing = [renew.group for renew, ips in leases.items() if not self._installed.issuperset(ips)]
        self._install(place for group in missing for place in self._gated(group))
        answers: RenewalResults = {
            renew: RenewalResult.GUARD_MISSING if ips else RenewalResult.FAILED for renew, ips in leases.items()
        }
        under_way = run_renewals([r for r, ips in leases.items() if ips and self._installed.issuperset(ips)], ticket_ns)
        try:
            steps = next(under_way)
            while True:
                steps = under_way.send((self._carried_out(steps, ticket_ns), clock.now_ns()))
        except StopIteration as done:
            answers.update(done.value)
        return answers

    def _carried_out(self, steps: RenewalSteps, ticket_ns: int) -> RenewalResults:
        """All are tickets, or all are swaps: they go step by step together."""
        leases = {renew: self._renewed[renew] for renew in steps}
        swaps = {leases[renew]: step for renew, step in steps.items() if isinstance(step, GateUpdate)}
        if not swaps:
            answer = self._guard.begin_renewal(leases.values(), ticket_ns)
            self._looked_ns = clock.now_ns() if self._guard.ruleset_unchanged else 0  # not alone: look soon
            return dict.fromkeys(steps, answer)
        said = self._guard.commit_renewal(swaps)
        return {renew: said[lease] for renew, lease in leases.items()}

    def is_other(self, renew: LeaseRenewal) -> bool:
        """Whether an address of it was lifted since: what the kernel refused then says nothing of the rest."""
        return self._renewed[renew] != self._lease(renew.group)

    # -- the second layer ----------------------------------------------------------------------------------------------

    def refresh(self, groups: Iterable[str]) -> None:
        """Their addresses live on for a while; one that is not there is not put on."""
        places = [place for group in groups for place in self._places.get(group, ())]
        times = {place.valid_lifetime_s for place in places} - {0}  # one cluster has one
        wanted = {valid_s: [_where(p) for p in places if p.valid_lifetime_s == valid_s] for valid_s in times}
        self._beside("refresh", lambda: self._refresh(wanted))

    def _refresh(self, wanted: dict[int, list[rtnetlink.InterfaceAddress]]) -> None:
        for valid_s, places in wanted.items():
            with contextlib.suppress(OSError):
                rtnetlink.refresh_addresses(self._refreshing, places, valid_s)

    # -- what others do to the rules -----------------------------------------------------------------------------------

    def rebuild(self) -> str:
        """Reinstall all gates and revoke their leases. Returns "" on success, or the name of an errno."""
        trouble = self._guard.install_gates(())
        if not trouble:  # a loaded ruleset brings back the leases that were open when it was saved
            self._guard.close_gates((ip,) for ip in self._installed)
        return trouble

    def next_ns(self) -> int:
        """When the kernel's rules are to be looked at again."""
        return self._looked_ns + LOOK_NS if self._installed else NEVER

    def gone(self, now_ns: int) -> bool:
        """Somebody else changed the kernel's rules, and ours do not stand any more."""
        if not self._installed or now_ns - self._looked_ns < LOOK_NS:
            return False
        self._looked_ns = now_ns
        return self._guard.poll_changes() and not self.stands()

    def stands(self) -> bool:
        return self._guard.verify()

    def lifted(self, ips: Iterable[str]) -> None:
        """The daemon took these addresses off and lifts their gates itself."""
        known = set(ips)
        self._guard.forget_gates(known)
        self._lifted |= known
        self._leases = {}
        self._installed -= known

    def back(self, ips: Iterable[str]) -> list[str]:
        """The daemon has gated them again: the groups whose gates are to be opened for that."""
        again = self._lifted.intersection(ips)
        self._lifted -= again
        self._leases = {}
        return [group for group, places in self._places.items() if any(place.ip in again for place in places)]

    # -- the end -------------------------------------------------------------------------------------------------------

    def shut(self, groups: Iterable[str]) -> None:
        self._guard.close_gates(map(self._lease, groups))

    def take_off(self, groups: Sequence[str]) -> None:
        """They lapsed, or the daemon is gone and nobody manages them any more."""
        self.shut(groups)
        with contextlib.suppress(OSError):
            rtnetlink.delete_addresses(
                self._netlink, [_where(p) for group in groups for p in self._places.get(group, ())]
            )


def _where(place: AddressBinding) -> rtnetlink.InterfaceAddress:
    return rtnetlink.InterfaceAddress(place.ifindex, place.ip, place.prefix)
