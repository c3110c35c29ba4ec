"""The resource agent for virtual IPs: add, remove and query them on this host.

Adding an address that is present, or removing one that is absent, succeeds. After `VipManager.add`, the address is on
exactly one interface, and after `VipManager.remove` on none; other addresses are preserved. In a batch, each address
has its own result, and one that the kernel rejects does not affect the others.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import Protocol

from msgspec import Struct

from hbcore.host import clock, sysctl, vip_placement
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.netlink.client import AddAddressRequest, NetlinkClient, NetlinkEvent, NetlinkRequestError
from hbcore.host.netlink.dump import NeighborEntry
from hbcore.host.vip_placement import HostAddress, PlacementFailure, VipPlacement
from hbcore.model.config import Address
from hbcore.model.events import OperationOutcome

VipResult = tuple[OperationOutcome, str, Mapping[str, str]]  # outcome, message code, message arguments
VipRequest = tuple[Address, int, int | None]  # see VipManager.add

_MAX_ROUTES = 4096
_NO_DEADLINE_NS = 1 << 62
_BATCH_SIZE = 100  # addresses added between two deadline checks
# The nonzero codes mean that the host reached the desired state after the snapshot was taken.
_SUCCESS_ERRNOS = {AddAddressRequest: (0, errno.EEXIST), HostAddress: (0, errno.EADDRNOTAVAIL, errno.ENODEV)}


class VipAnnouncer(Protocol):
    """A component that notifies other hosts of added addresses, such as `NeighborService`.

    It is stopped before an address is removed.
    """

    def announce(self, device: str, ips: Sequence[str], verified_until_ns: int = 0) -> None:
        """Start announcing addresses that were just added.

        Until `verified_until_ns`, there is no need to check whether the nftables guard blocks them, because it unblocks
        them a moment after they are added.
        """

    def stop_announcing(self, ips: Sequence[str]) -> None: ...


class GateProvider(Protocol):
    """The manager of gates, the nftables entries that block an address unless its lease is valid.

    Implemented in `hbcore.daemon.drivers.guard`.
    """

    def get_gate(self, ip: str) -> object | None: ...

    def is_in_use(self, ip: str) -> bool: ...

    def list_gated_addresses(self) -> set[str]: ...

    def install_gates(self, ips: Sequence[str]) -> str: ...

    def remove_gates(self, ips: Sequence[str]) -> None: ...


class PendingVip(Struct, frozen=True):
    """A virtual IP that has a placement and is about to be added.

    Attributes:
        placement: Where it belongs.
        existing: The host's entry that already matches the placement, if any.
        misplaced: Entries for the same IP on another interface or with other settings.
        deadline_ns: The latest time at which it may be added.
        lifetime_s: Its lifetime in the kernel, or None if it is permanent.
    """

    placement: VipPlacement
    existing: HostAddress | None
    misplaced: list[HostAddress]
    deadline_ns: int
    lifetime_s: int | None

    @property
    def changes(self) -> list[AddAddressRequest | HostAddress]:
        """The additions and deletions that put the address in place, in order.

        An interface can have an IPv6 address only once, so a wrong entry on the same interface is deleted first.
        """
        additions: list[AddAddressRequest | HostAddress] = []
        if self.existing is None or self.lifetime_s is not None or self.existing.expires:
            additions = [AddAddressRequest(self.placement, self.lifetime_s, replace=self.existing is not None)]
        remove_first = [
            a for a in self.misplaced if vip_placement.is_ipv6(a.ip) and a.ifindex == self.placement.ifindex
        ]
        return [*remove_first, *additions, *(a for a in self.misplaced if a not in remove_first)]


class VipManager:
    """The daemon's single manager of virtual IPs.

    Each change is based on a snapshot of the host, and no other task of this process modifies addresses between the
    snapshot and the change.

    Attributes:
        vips: All virtual IPs in the configuration. They are never treated as the host's own (base) addresses.
    """

    def __init__(
        self,
        netlink: NetlinkClient,
        vips: Iterable[str],
        announcers: Iterable[VipAnnouncer] = (),
        gates: GateProvider | None = None,
        labels: Iterable[str] = (),
    ) -> None:
        self._netlink = netlink
        self.announcers = tuple(announcers)
        self._gates = gates
        self._read_lock = asyncio.Lock()
        self._pending_read: asyncio.Future[InterfaceTable] | None = None
        self._changed_ns = 0
        self.set_vips(vips, labels)

    def set_vips(self, vips: Iterable[str], labels: Iterable[str]) -> None:
        """Replace the configured addresses, and the configured labels, which no other address may get."""
        self.vips = frozenset(vips)
        self._labels = frozenset(labels)

    async def read_interfaces(self) -> InterfaceTable:
        """Return a snapshot of the host's interfaces and addresses, never older than this call.

        Concurrent callers share one netlink dump.
        """
        if self._pending_read is None:
            self._pending_read = asyncio.ensure_future(self._dump_interfaces())
            # At shutdown, all callers may be cancelled before the dump fails.
            self._pending_read.add_done_callback(_consume_exception)
        return await asyncio.shield(self._pending_read)

    async def _dump_interfaces(self) -> InterfaceTable:
        async with self._read_lock:
            self._pending_read = None  # later callers need a newer snapshot than this one
            while True:
                started_ns = clock.now_ns()
                try:
                    return InterfaceTable(
                        await self._netlink.list_interfaces(),
                        await self._netlink.list_addresses(),
                        self.vips,
                        started_ns,
                        self._labels,
                    )
                except NetlinkRequestError as error:
                    # Retry after a timeout: all network namespaces share one lock, which a container may hold.
                    if error.errno != errno.ETIMEDOUT:
                        raise

    async def _read_fresh_interfaces(self) -> InterfaceTable:
        """Return a snapshot that is newer than this manager's last change."""
        while (table := await self.read_interfaces()).at_ns <= self._changed_ns:
            pass
        return table

    async def add(self, requests: Sequence[VipRequest]) -> list[VipResult]:
        """Put addresses under the nftables guard where required, add them and start announcing them.

        Args:
            requests: For each address, a tuple of the address, the deadline for adding it in nanoseconds (0 for none),
                and the seconds after which the kernel removes it unless it is refreshed (None for never).

        Returns:
            A result for each request: OK, FAILED, UNKNOWN (no reply from the kernel), LATE (the deadline passed, and
            nothing was done) or NOT_READY (the address cannot be placed on this host at present).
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
                    "address-guard-failed",
                    {"ip": vip.placement.ip, "device": vip.placement.device, "reason": error},
                )
                for n, vip in pending.items()
            }
        for device in {vip.placement.device for vip in pending.values() if not vip_placement.is_ipv6(vip.placement.ip)}:
            sysctl.ensure_promote_secondaries(device)  # the address may expire, or be deleted by another program
        results: dict[int, VipResult] = {}
        indexes = list(pending)
        for batch in (indexes[start : start + _BATCH_SIZE] for start in range(0, len(indexes), _BATCH_SIZE)):
            now_ns = clock.now_ns()
            late = [n for n in batch if pending[n].deadline_ns < now_ns]
            results |= {
                n: (OperationOutcome.LATE, "address-start-expired", {"ip": pending[n].placement.ip}) for n in late
            }
            codes = self._apply_changes(table, {n: pending[n].changes for n in batch if n not in results})
            results |= {n: _build_add_result(pending[n], code) for n, code in codes.items()}
        absent = [
            vip.placement.ip
            for n, vip in pending.items()
            if results[n][0] in (OperationOutcome.LATE, OperationOutcome.NOT_READY)
            and not (vip.existing or vip.misplaced)
        ]
        if absent and self._gates is not None:
            self._gates.remove_gates(absent)
        return results

    def _announce(self, added: Sequence[PendingVip]) -> None:
        now_ns = clock.now_ns()
        by_device: dict[tuple[str, bool], list[PendingVip]] = {}
        for vip in added:
            late = vip.deadline_ns < now_ns  # after a stall, another node may own the address by now
            by_device.setdefault((vip.placement.device, late), []).append(vip)
        for (device, late), batch in by_device.items():
            verified_until_ns = 0 if late else min(vip.deadline_ns for vip in batch)
            for announcer in self.announcers:
                announcer.announce(device, [vip.placement.ip for vip in batch], verified_until_ns)

    async def remove(self, addresses: Sequence[Address]) -> list[VipResult]:
        """Stop announcing addresses, delete them from their interfaces and remove them from the nftables guard.

        Returns:
            A result for each address: OK, even if it was already absent, or the failure.
        """
        for announcer in self.announcers:
            announcer.stop_announcing([address.ip for address in addresses])
        table = await self._read_fresh_interfaces()
        # Delete in reverse order: each time a primary address goes, the kernel rebuilds the routes of all other
        # addresses in its subnet.
        matches = {
            n: table.find_addresses(addresses[n].ip, addresses[n].device or "") for n in reversed(range(len(addresses)))
        }
        codes = self._apply_changes(table, matches)
        if self._gates is not None and (removed := [addresses[n].ip for n, code in codes.items() if not code]):
            self._gates.remove_gates(removed)
        results: list[VipResult] = []
        for n, address in enumerate(addresses):
            if codes[n]:
                results.append(_build_error_result(codes[n], address.ip, "any interface"))
            else:
                outcome_code = "address-down" if matches[n] else "address-absent"
                results.append((OperationOutcome.OK, outcome_code, {"ip": address.ip}))
        return results

    async def remove_stale_gates(self, addresses: Sequence[Address]) -> None:
        """Remove obsolete gates, the nftables entries that block an address unless its lease is valid.

        They are left by a daemon that crashed during a change or used another configuration. An address that is present
        and needs a gate keeps it, even during duplicate address detection. An address that a daemon added (it has a
        lifetime) but no group uses is deleted first; without its gate, both nodes would respond for it.

        Gates of addresses that are not configured at all, as restored from an old saved ruleset, are removed too,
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
        """Return RUNNING for each address that is usable on a non-loopback interface, and STOPPED for the others."""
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
        """Return the addresses that this host has. `ips` maps each to its interface, for link-local addresses."""
        table = await self.read_interfaces()
        return {ip for ip, device in ips.items() if any(a.usable for a in table.find_addresses(ip, device))}

    def _apply_changes(
        self, table: InterfaceTable, requests: Mapping[int, Sequence[AddAddressRequest | HostAddress]]
    ) -> dict[int, int]:
        """Add and delete addresses in one batch. `requests` has a sequence of changes under each caller-chosen key.

        Returns:
            An errno for each key, or 0 if its changes reached the desired state.
        """
        flattened = [(n, change) for n, changes in requests.items() for change in changes]
        codes = dict.fromkeys(requests, 0)
        if not flattened:
            return codes
        removals = [change for _, change in flattened if isinstance(change, HostAddress)]
        dependents = vip_placement.find_dependents(removals, table.addresses)  # the kernel may delete these too
        unprotected = {
            i
            for i in {a.ifindex for a in dependents}
            if not sysctl.ensure_promote_secondaries(table.get_device_name(i))
        }
        try:
            replies = self._netlink.apply_changes([change for _, change in flattened])
            for (n, change), code in zip(flattened, replies, strict=True):
                codes[n] = codes[n] or (0 if code in _SUCCESS_ERRNOS[type(change)] else code)
            if unprotected:  # /proc is read-only: restore the secondary addresses that the kernel deleted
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
        except NetlinkRequestError as error:  # after a timeout, the change may still take effect
            return dict.fromkeys(requests, error.errno or errno.EIO)
        finally:
            self._changed_ns = clock.now_ns()
        return codes

    async def list_neighbors(self, device: str, limit: int = 8) -> list[NeighborEntry]:
        """Return up to `limit` known neighbors on an interface, for testing whether any neighbor responds."""
        interface = next(
            (interface for interface in (await self.read_interfaces()).interfaces if interface.name == device), None
        )
        try:
            return await self._netlink.list_neighbors(interface.index, limit) if interface else []
        except NetlinkRequestError:
            return []

    def watch_events(self) -> AsyncIterator[list[NetlinkEvent]]:
        """Return the stream of address and interface events; see `NetlinkClient.watch_events`."""
        return self._netlink.watch_events()


def _consume_exception(future: asyncio.Future[InterfaceTable]) -> None:
    """Retrieve a future's exception, so that asyncio does not log it when no caller is waiting."""
    if not future.cancelled():
        future.exception()


def _build_add_result(vip: PendingVip, code: int) -> VipResult:
    placement = vip.placement
    if not code:
        return (
            OperationOutcome.OK,
            "address-adopted" if vip.existing else "address-up",
            {"address": placement.description},
        )
    if code == errno.ENODEV and not vip.misplaced:  # the interface disappeared after the snapshot
        return OperationOutcome.NOT_READY, "address-refused", _build_error_args(code, placement.ip, placement.device)
    return _build_error_result(code, placement.ip, placement.device)


def _build_restore_request(address: HostAddress, device: str) -> AddAddressRequest:
    label = address.label if address.label != device else ""
    broadcast = vip_placement.compute_broadcast(address.ip, address.prefix)
    return AddAddressRequest(VipPlacement(address.ifindex, device, address.ip, address.prefix, broadcast, label, ""))


def _matches_placement(address: HostAddress, placement: VipPlacement, lifetime_s: int | None) -> bool:
    """True if an address that the host already has matches the wanted placement, and need not be replaced.

    A permanent IPv6 address must be replaced if a lifetime is required: when it is given one, the kernel (6.18) expires
    its route immediately.
    """
    lifetime_ok = address.expires or lifetime_s is None or not vip_placement.is_ipv6(address.ip)
    return address.usable and lifetime_ok and (address.ifindex, address.prefix) == (placement.ifindex, placement.prefix)


def _build_error_result(code: int, ip: str, device: str) -> VipResult:
    if code == errno.EACCES and vip_placement.is_ipv6(ip):
        return OperationOutcome.FAILED, "address-ipv6-off", {"ip": ip, "device": device}
    # After a timeout, the change may still take effect.
    outcome = OperationOutcome.UNKNOWN if code == errno.ETIMEDOUT else OperationOutcome.FAILED
    return outcome, "address-refused", _build_error_args(code, ip, device)


def _build_error_args(code: int, ip: str, device: str) -> dict[str, str]:
    return {"ip": ip, "device": device, "reason": errno.errorcode.get(code, str(code))}


def find_default_gateway(device: str) -> str:
    """Return the IPv4 default gateway on `device` that has the lowest metric, or "" if there is none."""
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
