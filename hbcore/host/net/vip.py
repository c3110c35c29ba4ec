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
from hbcore.host.net.interface_table import Tables
from hbcore.host.net.vip_placement import HostAddress, Refused, Resolved
from hbcore.host.netlink.client import Netlink, NetlinkRefused, Put, Report
from hbcore.host.netlink.dump import Neighbour
from hbcore.model.config import Address
from hbcore.model.events import OperationOutcome

Finding = tuple[OperationOutcome, str, Mapping[str, str]]  # outcome, code for `words`, its arguments
Wanted = tuple[Address, int, int | None]  # see Addresses.up

_MAX_ROUTES = 4096
_ANY_TIME = 1 << 62
_AT_ONCE = 100  # addresses put on between two looks at the clock
_SO_ALREADY = {Put: (0, errno.EEXIST), HostAddress: (0, errno.EADDRNOTAVAIL, errno.ENODEV)}  # since it was looked


class Announcer(Protocol):
    """Who tells others that addresses are here, and stops to before they go (hbcore.host.neighbor.service: the
    neighbours).
    """

    def announce(self, device: str, ips: Sequence[str], sure_ns: int = 0) -> None:
        """`sure_ns`: until then the guard need not be asked, which opens a moment after they were put on."""

    def hush(self, ips: Sequence[str]) -> None: ...


class Gates(Protocol):
    """Who keeps addresses silent until they may speak (hbcore.daemon.drivers.guard)."""

    def gate(self, ip: str) -> object | None: ...

    def uses(self, ip: str) -> bool: ...

    def installed(self) -> set[str]: ...

    def shut(self, ips: Sequence[str]) -> str: ...

    def lift(self, ips: Sequence[str]) -> None: ...


class Coming(Struct, frozen=True):
    """An address that has a place here. `right`: there it is already; `strays`: it is elsewhere, or in another way.
    `until_ns`: it must not come later.
    """

    place: Resolved
    right: HostAddress | None
    strays: list[HostAddress]
    until_ns: int
    valid_s: int | None

    @property
    def changes(self) -> list[Put | HostAddress]:
        """An interface has an IPv6 address once only, so what is wrong with it there has to go first."""
        put: list[Put | HostAddress] = []
        if self.right is None or self.valid_s is not None or self.right.ends:
            put = [Put(self.place, self.valid_s, renew=self.right is not None)]
        first = [a for a in self.strays if vip_placement.is_ipv6(a.ip) and a.ifindex == self.place.ifindex]
        return [*first, *put, *(a for a in self.strays if a not in first)]


class Addresses:
    """One per daemon. `vips`: every virtual IP of the configuration, none of which is a base address.

    What is read of the host still holds when it is changed: nobody else of this process has a turn in between.
    """

    def __init__(
        self,
        netlink: Netlink,
        vips: Iterable[str],
        announcers: Iterable[Announcer] = (),
        gates: Gates | None = None,
    ) -> None:
        self._netlink = netlink
        self.announcers = tuple(announcers)
        self._gates = gates
        self._looking = asyncio.Lock()
        self._next: asyncio.Future[Tables] | None = None
        self._changed_ns = 0
        self.vips = frozenset(vips)

    async def look_around(self) -> Tables:
        """The host as it is after this call began. All who ask at the same time share one look."""
        if self._next is None:
            self._next = asyncio.ensure_future(self._next_look())
            self._next.add_done_callback(_heeded)  # those who asked may all have been cancelled: the daemon ends
        return await asyncio.shield(self._next)

    async def _next_look(self) -> Tables:
        async with self._looking:
            self._next = None  # the tables may be older than who asks from now on
            while True:
                begun_ns = clock.now_ns()
                try:
                    return Tables(await self._netlink.links(), await self._netlink.addresses(), self.vips, begun_ns)
                except NetlinkRefused as refused:  # one lock serves all networks of a machine: containers can hold it
                    if refused.errno != errno.ETIMEDOUT:
                        raise

    async def _current(self) -> Tables:
        """A look that is younger than our last change."""
        while (host := await self.look_around()).at_ns <= self._changed_ns:
            pass
        return host

    async def up(self, wanted: Sequence[Wanted]) -> list[Finding]:
        """Put them on and announce them; for each OK, FAILED, UNKNOWN, LATE (nothing was done) or UNREADY (it has no
        place on this host now).

        With each address comes the moment after which it is too late (0: none), and the seconds after which the kernel
        takes it off, unless somebody refreshes it (None: it stays).
        """
        host = await self._current()
        found: dict[int, Finding] = {}
        coming: dict[int, Coming] = {}
        for n, (address, not_after_ns, valid_s) in enumerate(wanted):
            place = host.resolve(address)
            if isinstance(place, Refused):
                found[n] = OperationOutcome.NOT_READY, place.code, dict(place.args)
                continue
            here = host.instances(address.ip, place.device)
            right = next((a for a in here if _is_right(a, place, valid_s)), None)
            strays = [a for a in here if a is not right]
            coming[n] = Coming(place, right, strays, not_after_ns or _ANY_TIME, valid_s)
        found |= self._put_on(host, coming)
        self._announce([one for n, one in coming.items() if found[n][0] is OperationOutcome.OK])
        return [found[n] for n in range(len(wanted))]

    def _put_on(self, host: Tables, coming: Mapping[int, Coming]) -> dict[int, Finding]:
        ips = [one.place.ip for one in coming.values()]
        if ips and self._gates is not None and (why := self._gates.shut(ips)):
            return {
                n: (
                    OperationOutcome.FAILED,
                    "address-ungated",
                    {"ip": one.place.ip, "device": one.place.device, "why": why},
                )
                for n, one in coming.items()
            }
        ending = {
            c.place.device for c in coming.values() if c.valid_s is not None and not vip_placement.is_ipv6(c.place.ip)
        }
        for device in ending:
            sysctl.keep_others(device)  # nobody of ours may be there when the kernel takes one off
        found: dict[int, Finding] = {}
        order = list(coming)
        for some in (order[at : at + _AT_ONCE] for at in range(0, len(order), _AT_ONCE)):
            now_ns = clock.now_ns()
            late = [n for n in some if coming[n].until_ns < now_ns]
            found |= {n: (OperationOutcome.LATE, "address-late", {"ip": coming[n].place.ip}) for n in late}
            codes = self._change(host, {n: coming[n].changes for n in some if n not in found})
            found |= {n: _came(coming[n], code) for n, code in codes.items()}
        absent = [
            one.place.ip for n, one in coming.items()
            if found[n][0] in (OperationOutcome.LATE, OperationOutcome.NOT_READY) and not (one.right or one.strays)
        ]  # fmt: skip
        if absent and self._gates is not None:
            self._gates.lift(absent)
        return found

    def _announce(self, here: Sequence[Coming]) -> None:
        now_ns = clock.now_ns()
        by_device: dict[tuple[str, bool], list[Coming]] = {}
        for one in here:
            late = one.until_ns < now_ns  # we were stopped meanwhile: it may be the other node's by now
            by_device.setdefault((one.place.device, late), []).append(one)
        for (device, late), some in by_device.items():
            sure_ns = 0 if late else min(one.until_ns for one in some)
            for announcer in self.announcers:
                announcer.announce(device, [one.place.ip for one in some], sure_ns)

    async def down(self, wanted: Sequence[Address]) -> list[Finding]:
        """Fall silent and take them off, wherever they are; for each OK (also where it was absent), or why not."""
        for announcer in self.announcers:
            announcer.hush([one.ip for one in wanted])
        host = await self._current()
        # the last first: with a primary address the kernel puts on the routes of all others of its subnet anew
        here = {n: host.instances(wanted[n].ip, wanted[n].device or "") for n in reversed(range(len(wanted)))}
        codes = self._change(host, here)
        if self._gates is not None and (gone := [wanted[n].ip for n, code in codes.items() if not code]):
            self._gates.lift(gone)
        return [
            _refusal(codes[n], one.ip, "any interface") if codes[n]
            else (OperationOutcome.OK, "address-down" if here[n] else "address-absent", {"ip": one.ip})
            for n, one in enumerate(wanted)
        ]  # fmt: skip

    async def lift_stale(self, wanted: Sequence[Address]) -> None:
        """Lift the gates that a daemon left which died between an address and its gate, or had other files. What is
        there and has to have one keeps it, also while the kernel still asks about the address. What a daemon put on
        (so it has an end) and no group runs with any more goes first: without its gate it would answer, beside the
        other node.

        Gates of addresses that are not configured at all, as restored from an old saved ruleset, are lifted too,
        unless the address is on this host with a lifetime: a daemon may have added it.
        """
        host = await self._current()
        gates = self._gates
        if gates is None:
            return
        unused = [a for a in wanted if not gates.uses(a.ip)]
        if left := [a for a in unused if any(one.ends for one in host.instances(a.ip, a.device or ""))]:
            await self.down(left)
            host = await self._current()
        stale = [a.ip for a in wanted if not (host.instances(a.ip, a.device or "") and gates.gate(a.ip))]
        stale += sorted(gates.installed() - {a.ip for a in wanted} - {one.ip for one in host.have if one.ends})
        if stale:
            gates.lift(stale)

    async def look(self, wanted: Sequence[Address]) -> list[Finding]:
        """For each RUNNING where this host has it (a loopback does not count), else STOPPED."""
        host = await self.look_around()
        found: list[Finding] = []
        for one in wanted:
            here = next((a for a in host.instances(one.ip, one.device or "") if a.settled), None)
            if here is None:
                found.append((OperationOutcome.STOPPED, "address-absent", {"ip": one.ip}))
            else:
                name = here.label or host.device(here.ifindex)
                found.append(
                    (OperationOutcome.RUNNING, "address-present", {"address": f"{here.ip}/{here.prefix} {name}"})
                )
        return found

    async def present(self, ips: Mapping[str, str]) -> set[str]:
        """Those of these addresses that this host has. With each comes its device, which a link-local one needs."""
        host = await self.look_around()
        return {ip for ip, device in ips.items() if any(a.settled for a in host.instances(ip, device))}

    def _change(self, host: Tables, wanted: Mapping[int, Sequence[Put | HostAddress]]) -> dict[int, int]:
        """Carry it all out at once; for each an errno, 0 where it is now as wanted."""
        every = [(n, one) for n, changes in wanted.items() for one in changes]
        codes = dict.fromkeys(wanted, 0)
        if not every:
            return codes
        leaving = [one for _, one in every if isinstance(one, HostAddress)]
        others = vip_placement.dependents(leaving, host.have)  # the kernel may take them along
        lost = {i for i in {a.ifindex for a in others} if not sysctl.keep_others(host.device(i))}
        try:
            answers = self._netlink.change([one for _, one in every])
            for (n, one), code in zip(every, answers, strict=True):
                codes[n] = codes[n] or (0 if code in _SO_ALREADY[type(one)] else code)
            if lost:  # /proc is read-only: put back what the kernel took along
                back = [_again(a, host.device(a.ifindex)) for a in others if a.ifindex in lost]
                failed = [code for code in self._netlink.change(back) if code not in _SO_ALREADY[Put]]
                codes = {n: code or next(iter(failed), 0) for n, code in codes.items()}
        except NetlinkRefused as refused:  # no answer: it may yet be done
            return dict.fromkeys(wanted, refused.errno or errno.EIO)
        finally:
            self._changed_ns = clock.now_ns()
        return codes

    async def neighbours(self, device: str, most: int = 8) -> list[Neighbour]:
        """Machines on that network that answered before: to ask whether any neighbour answers."""
        link = next((link for link in (await self.look_around()).links if link.name == device), None)
        try:
            return await self._netlink.neighbours(link.index, most) if link else []
        except NetlinkRefused:
            return []

    def reports(self) -> AsyncIterator[list[Report]]:
        """What the kernel says of addresses and interfaces; see netlink.Netlink.reports."""
        return self._netlink.reports()


def _heeded(look: asyncio.Future[Tables]) -> None:
    """Its error was told to whoever waits; where nobody does, asyncio would print it."""
    if not look.cancelled():
        look.exception()


def placed(place: Resolved, *, ends: bool) -> HostAddress:
    """An address as the kernel lists it after it was put there."""
    return HostAddress(place.ifindex, place.ip, place.prefix, place.label or place.device, bool(place.base), ends=ends)


def _came(one: Coming, code: int) -> Finding:
    place = one.place
    if not code:
        return OperationOutcome.OK, "address-adopted" if one.right else "address-up", {"address": place.shown}
    if code == errno.ENODEV and not one.strays:  # the device went while we were about to
        return OperationOutcome.NOT_READY, "address-refused", _refused(code, place.ip, place.device)
    return _refusal(code, place.ip, place.device)


def _again(lost: HostAddress, device: str) -> Put:
    label = lost.label if lost.label != device else ""
    broadcast = vip_placement.broadcast(lost.ip, lost.prefix)
    return Put(Resolved(lost.ifindex, device, lost.ip, lost.prefix, broadcast, label, ""))


def _is_right(have: HostAddress, place: Resolved, valid_s: int | None) -> bool:
    """An IPv6 address without an end is not given one later: the kernel (6.18) then ends its route at once."""
    may_end = have.ends or valid_s is None or not vip_placement.is_ipv6(have.ip)
    return have.settled and may_end and (have.ifindex, have.prefix) == (place.ifindex, place.prefix)


def _refusal(code: int, ip: str, device: str) -> Finding:
    if code == errno.EACCES and vip_placement.is_ipv6(ip):
        return OperationOutcome.FAILED, "address-ipv6-off", {"ip": ip, "device": device}
    outcome = (
        OperationOutcome.UNKNOWN if code == errno.ETIMEDOUT else OperationOutcome.FAILED
    )  # no answer: it may yet be done
    return outcome, "address-refused", _refused(code, ip, device)


def _refused(code: int, ip: str, device: str) -> dict[str, str]:
    return {"ip": ip, "device": device, "why": errno.errorcode.get(code, str(code))}


def gateway(device: str) -> str:
    """The default gateway reached through `device`, by the lowest metric; "" where there is none."""
    found: list[tuple[int, str]] = []
    try:
        with open("/proc/self/net/route", encoding="ascii", errors="replace") as file:
            for row, _ in zip(file, range(_MAX_ROUTES), strict=False):
                field = row.split()
                if len(field) > 7 and (field[0], field[1], field[7]) == (device, "00000000", "00000000"):
                    number = int(field[2], 16)
                    if number:
                        found.append((int(field[6]), ".".join(str(number >> shift & 255) for shift in (0, 8, 16, 24))))
    except (OSError, ValueError):
        return ""
    return min(found, default=(0, ""))[1]
