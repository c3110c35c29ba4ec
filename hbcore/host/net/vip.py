"""The address agent: puts virtual IPs on this host, takes them off, and says whether they are there.

Owns every change of an address of ours. Invariants: adding twice or removing what is absent is success; after `up` an
address is in exactly one place, after `down` in none; no other address ever goes with it; of many that are asked for
together each has its own finding, and one that is refused keeps no other from coming up.
Must not know why an address comes or goes, nor who else has it.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import Protocol

from msgspec import Struct

from hbcore.host import clock, sysctl
from hbcore.host.net import vip_placement
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.net.vip_placement import HostAddress, PlacementFailure, VipPlacement
from hbcore.host.netlink.client import AddAddressRequest, NetlinkClient, NetlinkEvent, NetlinkRequestError
from hbcore.host.netlink.dump import NeighborEntry
from hbcore.model.config import Address
from hbcore.model.events import OperationOutcome

VipResult = tuple[OperationOutcome, str, Mapping[str, str]]  # outcome, code for `words`, its arguments
VipRequest = tuple[Address, int, int | None]  # see Addresses.up

_MAX_ROUTES = 4096
_NO_DEADLINE_NS = 1 << 62
_BATCH_SIZE = 100  # addresses put on between two looks at the clock
_SUCCESS_ERRNOS = {
    AddAddressRequest: (0, errno.EEXIST),
    HostAddress: (0, errno.EADDRNOTAVAIL, errno.ENODEV),
}  # since it was looked


class VipAnnouncer(Protocol):
    """Who tells others that addresses are here, and stops to before they go (hbcore.host.neighbor.service: the
    neighbours).
    """

    def announce(self, device: str, ips: Sequence[str], verified_until_ns: int = 0) -> None:
        """`sure_ns`: until then the guard need not be asked, which opens a moment after they were put on."""

    def stop_announcing(self, ips: Sequence[str]) -> None: ...


class GateProvider(Protocol):
    """Who keeps addresses silent until they may speak (hbcore.daemon.drivers.guard)."""

    def get_gate(self, ip: str) -> object | None: ...

    def is_in_use(self, ip: str) -> bool: ...

    def list_gated_addresses(self) -> set[str]: ...

    def install_gates(self, ips: Sequence[str]) -> str: ...

    def remove_gates(self, ips: Sequence[str]) -> None: ...


class PendingVip(Struct, frozen=True):
    """An address that has a place here. `right`: there it is already; `strays`: it is elsewhere, or in another way.
    `until_ns`: it must not come later.
    """

    placement: VipPlacement
    existing: HostAddress | None
    misplaced: list[HostAddress]
    deadline_ns: int
    lifetime_s: int | None

    @property
    def changes(self) -> list[AddAddressRequest | HostAddress]:
        """An interface has an IPv6 address once only, so what is wrong with it there has to go first."""
        additions: list[AddAddressRequest | HostAddress] = []
        if self.existing is None or self.lifetime_s is not None or self.existing.expires:
            additions = [AddAddressRequest(self.placement, self.lifetime_s, replace=self.existing is not None)]
        remove_first = [
            a for a in self.misplaced if vip_placement.is_ipv6(a.ip) and a.ifindex == self.placement.ifindex
        ]
        return [*remove_first, *additions, *(a for a in self.misplaced if a not in remove_first)]


class VipManager:
    """One per daemon. `vips`: every virtual IP of the configuration, none of which is a base address.

    What is read of the host still holds when it is changed: nobody else of this process has a turn in between.
    """

    def __init__(
        self,
        netlink: NetlinkClient,
        vips: Iterable[str],
        announcers: Iterable[VipAnnouncer] = (),
        gates: GateProvider | None = None,
    ) -> None:
        self._netlink = netlink
        self.announcers = tuple(announcers)
        self._gates = gates
        self._read_lock = asyncio.Lock()
        self._pending_read: asyncio.Future[InterfaceTable] | None = None
        self._changed_ns = 0
        self.vips = frozenset(vips)

    async def read_interfaces(self) -> InterfaceTable:
        """The host as it is after this call began. All who ask at the same time share one look."""
        if self._pending_read is None:
            self._pending_read = asyncio.ensure_future(self._dump_interfaces())
            self._pending_read.add_done_callback(
                _consume_exception
            )  # those who asked may all have been cancelled: the daemon ends
        return await asyncio.shield(self._pending_read)

    async def _dump_interfaces(self) -> InterfaceTable:
        async with self._read_lock:
            self._pending_read = None  # the tables may be older than who asks from now on
            while True:
                started_ns = clock.now_ns()
                try:
                    return InterfaceTable(
                        await self._netlink.list_interfaces(),
                        await self._netlink.list_addresses(),
                        self.vips,
                        started_ns,
                    )
                except (
                    NetlinkRequestError
                ) as error:  # one lock serves all networks of a machine: containers can hold it
                    if error.errno != errno.ETIMEDOUT:
                        raise

    async def _read_fresh_interfaces(self) -> InterfaceTable:
        """A look that is younger than our last change."""
        while (table := await self.read_interfaces()).at_ns <= self._changed_ns:
            pass
        return table

    async def add(self, requests: Sequence[VipRequest]) -> list[VipResult]:
        """Put them on and announce them; for each OK, FAILED, UNKNOWN, LATE (nothing was done) or UNREADY (it has no
        place on this host now).

        With each address comes the moment after which it is too late (0: none), and the seconds after which the kernel
        takes it off, unless somebody refreshes it (None: it stays).
        """
        table = await self._read_fresh_interfaces()
        results: dict[int, VipResult] = {}
        pending: dict[int, PendingVip] = {}
        for n, (address, not_after_ns, lifetime_s) in enumerate(requests):
            placement = table.resolve(address)
            if isinstance(placement, PlacementFailure):
                results[n] = OperationOutcome.NOT_READY, placement.code, dict(placement.args)
                continue
            matches = table.find_addresses(address.ip, placement.device)
            existing = next((a for a in matches if _matches_placement(a, placement, lifetime_s)), None)
            misplaced = [a for a in matches if a is not existing]
            pending[n] = PendingVip(placement, existing, misplaced, not_after_ns or _NO_DEADLINE_NS, lifetime_s)
        results |= self._add_pending(table, pending)
        self._announce([vip for n, vip in pending.items() if results[n][0] is OperationOutcome.OK])
        return [results[n] for n in range(len(requests))]

    def _add_pending(self, table: InterfaceTable, pending: Mapping[int, PendingVip]) -> dict[int, VipResult]:
        ips = [vip.placement.ip for vip in pending.values()]
        if ips and self._gates is not None and (error := self._gates.install_gates(ips)):
            return {
                n: (
                    OperationOutcome.FAILED,
                    "address-ungated",
                    {"ip": vip.placement.ip, "device": vip.placement.device, "why": error},
                )
                for n, vip in pending.items()
            }
        expiring_devices = {
            c.placement.device
            for c in pending.values()
            if c.lifetime_s is not None and not vip_placement.is_ipv6(c.placement.ip)
        }
        for device in expiring_devices:
            sysctl.ensure_promote_secondaries(device)  # nobody of ours may be there when the kernel takes one off
        results: dict[int, VipResult] = {}
        indexes = list(pending)
        for batch in (indexes[start : start + _BATCH_SIZE] for start in range(0, len(indexes), _BATCH_SIZE)):
            now_ns = clock.now_ns()
            late = [n for n in batch if pending[n].deadline_ns < now_ns]
            results |= {n: (OperationOutcome.LATE, "address-late", {"ip": pending[n].placement.ip}) for n in late}
            codes = self._apply_changes(table, {n: pending[n].changes for n in batch if n not in results})
            results |= {n: _build_add_result(pending[n], code) for n, code in codes.items()}
        absent = [
            vip.placement.ip for n, vip in pending.items()
            if results[n][0] in (OperationOutcome.LATE, OperationOutcome.NOT_READY) and not (vip.existing or vip.misplaced)
        ]  # fmt: skip
        if absent and self._gates is not None:
            self._gates.remove_gates(absent)
        return results

    def _announce(self, added: Sequence[PendingVip]) -> None:
        now_ns = clock.now_ns()
        by_device: dict[tuple[str, bool], list[PendingVip]] = {}
        for vip in added:
            late = vip.deadline_ns < now_ns  # we were stopped meanwhile: it may be the other node's by now
            by_device.setdefault((vip.placement.device, late), []).append(vip)
        for (device, late), batch in by_device.items():
            verified_until_ns = 0 if late else min(vip.deadline_ns for vip in batch)
            for announcer in self.announcers:
                announcer.announce(device, [vip.placement.ip for vip in batch], verified_until_ns)

    async def remove(self, addresses: Sequence[Address]) -> list[VipResult]:
        """Fall silent and take them off, wherever they are; for each OK (also where it was absent), or why not."""
        for announcer in self.announcers:
            announcer.stop_announcing([address.ip for address in addresses])
        table = await self._read_fresh_interfaces()
        # the last first: with a primary address the kernel puts on the routes of all others of its subnet anew
        matches = {
            n: table.find_addresses(addresses[n].ip, addresses[n].device or "") for n in reversed(range(len(addresses)))
        }
        codes = self._apply_changes(table, matches)
        if self._gates is not None and (removed := [addresses[n].ip for n, code in codes.items() if not code]):
            self._gates.remove_gates(removed)
        return [
            _build_error_result(codes[n], address.ip, "any interface") if codes[n]
            else (OperationOutcome.OK, "address-down" if matches[n] else "address-absent", {"ip": address.ip})
            for n, address in enumerate(addresses)
        ]  # fmt: skip

    async def remove_stale_gates(self, addresses: Sequence[Address]) -> None:
        """Lift the gates that a daemon left which died between an address and its gate, or had other files. What is
        there and has to have one keeps it, also while the kernel still asks about the address. What a daemon put on
        (so it has an end) and no group runs with any more goes first: without its gate it would answer, beside the
        other node.

        Gates of addresses that are not configured at all, as restored from an old saved ruleset, are lifted too,
        unless the address is on this host with a lifetime: a daemon may have added it.
        """
        table = await self._read_fresh_interfaces()
        gates = self._gates
        if gates is None:
            return
        unused = [a for a in addresses if not gates.is_in_use(a.ip)]
        if leftovers := [
            a for a in unused if any(entry.expires for entry in table.find_addresses(a.ip, a.device or ""))
        ]:
            await self.remove(leftovers)
            table = await self._read_fresh_interfaces()
        stale = [a.ip for a in addresses if not (table.find_addresses(a.ip, a.device or "") and gates.get_gate(a.ip))]
        stale += sorted(
            gates.list_gated_addresses()
            - {a.ip for a in addresses}
            - {entry.ip for entry in table.addresses if entry.expires}
        )
        if stale:
            gates.remove_gates(stale)

    async def query(self, addresses: Sequence[Address]) -> list[VipResult]:
        """For each RUNNING where this host has it (a loopback does not count), else STOPPED."""
        table = await self.read_interfaces()
        results: list[VipResult] = []
        for address in addresses:
            entry = next((a for a in table.find_addresses(address.ip, address.device or "") if a.usable), None)
            if entry is None:
                results.append((OperationOutcome.STOPPED, "address-absent", {"ip": address.ip}))
            else:
                name = entry.label or table.get_device_name(entry.ifindex)
                results.append(
                    (OperationOutcome.RUNNING, "address-present", {"address": f"{entry.ip}/{entry.prefix} {name}"})
                )
        return results

    async def filter_present(self, ips: Mapping[str, str]) -> set[str]:
        """Those of these addresses that this host has. With each comes its device, which a link-local one needs."""
        table = await self.read_interfaces()
        return {ip for ip, device in ips.items() if any(a.usable for a in table.find_addresses(ip, device))}

    def _apply_changes(
        self, table: InterfaceTable, requests: Mapping[int, Sequence[AddAddressRequest | HostAddress]]
    ) -> dict[int, int]:
        """Carry it all out at once; for each an errno, 0 where it is now as wanted."""
        flattened = [(n, change) for n, changes in requests.items() for change in changes]
        codes = dict.fromkeys(requests, 0)
        if not flattened:
            return codes
        removals = [change for _, change in flattened if isinstance(change, HostAddress)]
        dependents = vip_placement.find_dependents(removals, table.addresses)  # the kernel may take them along
        unprotected = {
            i
            for i in {a.ifindex for a in dependents}
            if not sysctl.ensure_promote_secondaries(table.get_device_name(i))
        }
        try:
            replies = self._netlink.apply_changes([change for _, change in flattened])
            for (n, change), code in zip(flattened, replies, strict=True):
                codes[n] = codes[n] or (0 if code in _SUCCESS_ERRNOS[type(change)] else code)
            if unprotected:  # /proc is read-only: put back what the kernel took along
                restores = [
                    _build_restore_request(a, table.get_device_name(a.ifindex))
                    for a in dependents
                    if a.ifindex in unprotected
                ]
                failed = [
                    code
                    for code in self._netlink.apply_changes(restores)
                    if code not in _SUCCESS_ERRNOS[AddAddressRequest]
                ]
                codes = {n: code or next(iter(failed), 0) for n, code in codes.items()}
        except NetlinkRequestError as error:  # no answer: it may yet be done
            return dict.fromkeys(requests, error.errno or errno.EIO)
        finally:
            self._changed_ns = clock.now_ns()
        return codes

    async def list_neighbors(self, device: str, limit: int = 8) -> list[NeighborEntry]:
        """Machines on that network that answered before: to ask whether any neighbour answers."""
        interface = next(
            (interface for interface in (await self.read_interfaces()).interfaces if interface.name == device), None
        )
        try:
            return await self._netlink.list_neighbors(interface.index, limit) if interface else []
        except NetlinkRequestError:
            return []

    def watch_events(self) -> AsyncIterator[list[NetlinkEvent]]:
        """What the kernel says of addresses and interfaces; see netlink.Netlink.reports."""
        return self._netlink.watch_events()


def _consume_exception(future: asyncio.Future[InterfaceTable]) -> None:
    """Its error was told to whoever waits; where nobody does, asyncio would print it."""
    if not future.cancelled():
        future.exception()


def to_host_address(placement: VipPlacement, *, expires: bool) -> HostAddress:
    """An address as the kernel lists it after it was put there."""
    return HostAddress(
        placement.ifindex,
        placement.ip,
        placement.prefix,
        placement.label or placement.device,
        bool(placement.base_ip),
        expires=expires,
    )


def _build_add_result(vip: PendingVip, code: int) -> VipResult:
    placement = vip.placement
    if not code:
        return (
            OperationOutcome.OK,
            "address-adopted" if vip.existing else "address-up",
            {"address": placement.description},
        )
    if code == errno.ENODEV and not vip.misplaced:  # the device went while we were about to
        return OperationOutcome.NOT_READY, "address-refused", _build_error_args(code, placement.ip, placement.device)
    return _build_error_result(code, placement.ip, placement.device)


def _build_restore_request(address: HostAddress, device: str) -> AddAddressRequest:
    label = address.label if address.label != device else ""
    broadcast = vip_placement.compute_broadcast(address.ip, address.prefix)
    return AddAddressRequest(VipPlacement(address.ifindex, device, address.ip, address.prefix, broadcast, label, ""))


def _matches_placement(address: HostAddress, placement: VipPlacement, lifetime_s: int | None) -> bool:
    """An IPv6 address without an end is not given one later: the kernel (6.18) then ends its route at once."""
    lifetime_ok = address.expires or lifetime_s is None or not vip_placement.is_ipv6(address.ip)
    return address.usable and lifetime_ok and (address.ifindex, address.prefix) == (placement.ifindex, placement.prefix)


def _build_error_result(code: int, ip: str, device: str) -> VipResult:
    if code == errno.EACCES and vip_placement.is_ipv6(ip):
        return OperationOutcome.FAILED, "address-ipv6-off", {"ip": ip, "device": device}
    outcome = (
        OperationOutcome.UNKNOWN if code == errno.ETIMEDOUT else OperationOutcome.FAILED
    )  # no answer: it may yet be done
    return outcome, "address-refused", _build_error_args(code, ip, device)


def _build_error_args(code: int, ip: str, device: str) -> dict[str, str]:
    return {"ip": ip, "device": device, "why": errno.errorcode.get(code, str(code))}


def find_default_gateway(device: str) -> str:
    """The default gateway reached through `device`, by the lowest metric; "" where there is none."""
    routes: list[tuple[int, str]] = []
    try:
        with open("/proc/self/net/route", encoding="ascii", errors="replace") as file:
            for row, _ in zip(file, range(_MAX_ROUTES), strict=False):
                fields = row.split()
                if len(fields) > 7 and (fields[0], fields[1], fields[7]) == (device, "00000000", "00000000"):
                    number = int(fields[2], 16)
                    if number:
                        routes.append(
                            (int(fields[6]), ".".join(str(number >> shift & 255) for shift in (0, 8, 16, 24)))
                        )
    except (OSError, ValueError):
        return ""
    return min(routes, default=(0, ""))[1]
