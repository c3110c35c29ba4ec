"""The host's interfaces and addresses, asked and changed over netlink.

Owns the socket for changes, the one for questions (dump) and the one for the kernel's own reports. Invariant: no fork;
a lost report (ENOBUFS) is itself reported, as `Overrun`, so that nobody trusts a picture with holes.
Must not know which addresses are ours.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import closing, suppress
from typing import TypeVar

from msgspec import Struct

from hbcore.host import clock
from hbcore.host.net import bpf
from hbcore.host.net.vip_placement import HostAddress, Link, Resolved, is_ipv6
from hbcore.host.netlink import codec, dump, rtnetlink
from hbcore.host.netlink.dump import Dumps, Neighbour

T = TypeVar("T")
_NODAD, _NOPREFIXROUTE = 0x02, 0x200
_REPORTS = 0x1 | 0x10 | 0x100  # RTMGRP_LINK, _IPV4_IFADDR, _IPV6_IFADDR
_RCVBUFFORCE = 33  # asm-generic/socket.h
_ROOM = 1 << 20  # the kernel doubles it: reports of two thousand addresses that change together
_FOR_EVER = 2**32 - 1
_NUD_ANSWERING = 0x02 | 0x04 | 0x08 | 0x10  # reachable, stale, delay, probe: it answered once and is not given up
_AGAIN_S = 0.02
_AT_ONCE = 1000  # reports read before others have their turn
ANSWER_S = 2.0  # the kernel answers within a millisecond; its lock can be held by somebody else for a while


class AddressEvent(Struct, frozen=True):
    """`ours`: this process asked for it. Of IPv6 the kernel does not say who asked: known is only what we took off."""

    added: bool
    ip: str
    prefix: int
    ifindex: int
    label: str
    ours: bool
    at_ns: int


class LinkEvent(Struct, frozen=True):
    """An interface came, went, or changed its carrier, its admin state or (`other_mac`) its hardware address alone.
    `up` is carrier and admin state; gone: not up.
    """

    device: str
    ifindex: int
    up: bool
    at_ns: int
    other_mac: bool = False


class Overrun(Struct, frozen=True):
    """Reports were lost: read everything again."""

    at_ns: int


Report = AddressEvent | LinkEvent | Overrun


class NetlinkRefused(OSError):
    """The kernel's answer, as an errno; ETIMEDOUT where it gave none."""

    def __init__(self, code: int) -> None:
        super().__init__(code, os.strerror(code))

    @property
    def name(self) -> str:
        return errno.errorcode.get(self.errno or 0, str(self.errno))


class Put(Struct, frozen=True):
    """An address that is to be there. `valid_s`: the kernel takes it off then, unless somebody refreshes it
    (rtnl.refresh_addresses); None: it stays. Where this address with this prefix is there, EEXIST, unless `renew`ed.

    One of IPv6 is added without duplicate address detection: it serves at once, and a split that is over cannot leave
    it refused for ever. It is deprecated from the start: else the kernel would take it, the newest of its prefix, as
    the source of this node's own connections, which no secondary address of IPv4 is. Where a base address makes the
    subnet's route, it makes none: with a lifetime it would put one on that route.
    """

    place: Resolved
    valid_s: int | None = None
    renew: bool = False

    def change(self) -> rtnetlink.Change:
        place, six = self.place, is_ipv6(self.place.ip)
        life = _FOR_EVER if self.valid_s is None else self.valid_s
        return rtnetlink.putting(
            place.ifindex, place.ip, place.prefix, place.broadcast, place.label,
            flags=_NODAD | (_NOPREFIXROUTE if place.based else 0) if six else 0,
            valid_s=life, preferred_s=0 if six else life, renew=self.renew,
        )  # fmt: skip


class Netlink:
    """Questions one at a time, changes many at once. Use inside one running loop; `close` when done.

    Every call may raise NetlinkRefused, or another OSError where the socket broke; the next one has a new socket.
    """

    def __init__(self) -> None:
        self._dumps = Dumps()
        self._changing: socket.socket | None = None
        self._port = 0  # the kernel's number for that socket: its reports name who asked for a change
        self._taken_off: set[tuple[int, str]] = set()  # (interface, IPv6 address), until the kernel reports it

    def close(self) -> None:
        self._dumps.close()
        if self._changing is not None:
            self._changing.close()
            self._changing = None

    async def links(self) -> list[Link]:
        return await self._listed(self._dumps.links)

    async def addresses(self) -> list[HostAddress]:
        return await self._listed(self._dumps.addresses)

    async def neighbours(self, ifindex: int, most: int = 8) -> list[Neighbour]:
        """Machines on that interface that answered the kernel before, those of IPv4 first, then the surest."""
        every = await self._listed(self._dumps.neighbours)
        found = [n for n in every if n.ifindex == ifindex and n.mac and n.ip and n.state & _NUD_ANSWERING]
        return sorted(found, key=lambda n: (is_ipv6(n.ip), n.state, n.ip))[:most]

    async def _listed(self, ask: Callable[[], Awaitable[list[T]]]) -> list[T]:
        try:
            async with asyncio.timeout(ANSWER_S):
                return await ask()
        except TimeoutError:
            raise NetlinkRefused(errno.ETIMEDOUT) from None

    def change(self, changes: Sequence[Put | HostAddress]) -> list[int]:
        """Put addresses on, and take those off that the host has, in this order: an errno for each, 0 where it was done
        (EEXIST, EADDRNOTAVAIL: so it was already). One that is refused keeps no other from it.

        The kernel does it all before this returns, so nothing else happens here in between.
        """
        leaving = {(c.ifindex, c.ip) for c in changes if isinstance(c, HostAddress) and is_ipv6(c.ip)}
        asked = [
            c.change() if isinstance(c, Put) else rtnetlink.taking_off(c.ifindex, c.ip, c.prefix) for c in changes
        ]  # fmt: skip
        self._taken_off |= leaving
        try:
            codes = rtnetlink.change(self._socket(), asked)
        except OSError as error:  # no answer, or a broken socket: start afresh
            self._taken_off -= leaving
            if self._changing is not None:
                self._changing.close()
                self._changing = None
            if isinstance(error, TimeoutError):
                raise NetlinkRefused(errno.ETIMEDOUT) from None
            raise
        for one, code in zip(changes, codes, strict=True):
            if code and isinstance(one, HostAddress):
                self._taken_off.discard((one.ifindex, one.ip))
        return codes

    def _socket(self) -> socket.socket:
        if self._changing is None:
            self._changing = rtnetlink.open_socket(ANSWER_S)
            self._port = self._changing.getsockname()[0]
        return self._changing

    async def reports(self) -> AsyncIterator[list[Report]]:
        """What the kernel says of addresses and interfaces, from now on, without an end: each time all that it said by
        then.

        The first one is an `Overrun`: it says that the kernel's reports are being heard from then on.
        """
        while True:
            try:
                with closing(_listener()) as heard:
                    known = {link.index: link for link in await self.links()}
                    self._taken_off.clear()
                    yield [Overrun(clock.now_ns())]
                    while True:
                        said = [
                            m for datagram in await _heard(heard) for m in codec.iter_messages(memoryview(datagram))
                        ]
                        reports = [self._report(kind, port, body, known) for kind, _, _, port, body in said]
                        if found := [report for report in reports if report is not None]:
                            yield found
            except OSError:
                pass  # ENOBUFS: something was missed; all is looked at anew, and said so
            await asyncio.sleep(_AGAIN_S)

    def _report(self, kind: int, port: int, body: memoryview, known: dict[int, Link]) -> Report | None:
        now = clock.now_ns()
        if kind in (dump.NEW_ADDRESS, dump.GONE_ADDRESS):
            have = dump.address(body)
            ours = port != 0 and port == self._port
            if kind == dump.GONE_ADDRESS and (have.ifindex, have.ip) in self._taken_off:
                self._taken_off.discard((have.ifindex, have.ip))
                ours = True
            return AddressEvent(kind == dump.NEW_ADDRESS, have.ip, have.prefix, have.ifindex, have.label, ours, now)
        if kind not in (dump.NEW_LINK, dump.GONE_LINK) or body[0]:
            return None  # a bridge reports its ports under a family of their own
        link = dump.link(body)
        before = known.pop(link.index, None)
        up = kind == dump.NEW_LINK and link.up and link.carrier
        if kind == dump.NEW_LINK:
            known[link.index] = link
        if before is None or (before.name, before.up and before.carrier, before.port_of) != (
            link.name,
            up,
            link.port_of,
        ):
            return LinkEvent(link.name, link.index, up, now)
        if up and before.mac != link.mac:
            return LinkEvent(link.name, link.index, up, now, other_mac=True)
        return None


async def _heard(sock: socket.socket) -> list[bytes]:
    """All that is there, once there is any. Raises OSError."""
    found = [await asyncio.get_running_loop().sock_recv(sock, dump.MOST)]
    with suppress(BlockingIOError):
        while len(found) < _AT_ONCE:
            found.append(sock.recv(dump.MOST))
    return found


def _listener() -> socket.socket:
    """Bound to the kernel's reports, with room for many."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
    try:
        sock.setblocking(False)
        try:
            sock.setsockopt(socket.SOL_SOCKET, _RCVBUFFORCE, _ROOM)
        except PermissionError:  # root of a container: as much as the system allows
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _ROOM)
        if pulse := os.getppid():  # 0: the kernel itself
            _leave_out(sock, dump.NEW_ADDRESS, pulse)
        sock.bind((0, _REPORTS))
    except OSError:
        sock.close()
        raise
    return sock


def _leave_out(sock: socket.socket, kind: int, port: int) -> None:
    """The kernel leaves out reports of this kind where this port asked for the change: pulse prolongs the lifetimes of
    our addresses (hbcore.pulse.guard_renewal), and to read that of 500 takes 10 ms each time.
    """
    # linux/filter.h; such a filter loads big endian numbers, and netlink's are the machine's
    load_half, load_word, equal, give = 0x28, 0x20, 0x15, 0x06
    steps = (
        (load_half, 0, 0, 4), (equal, 0, 2, socket.htons(kind)),  # nlmsg_type
        (load_word, 0, 0, 12), (equal, 1, 0, socket.htonl(port)),  # nlmsg_pid
        (give, 0, 0, 0xFFFFFFFF), (give, 0, 0, 0),
    )  # fmt: skip
    bpf.attach(sock, b"".join(struct.pack("=HBBI", *step) for step in steps))
