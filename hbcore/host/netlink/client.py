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
from hbcore.host.net.vip_placement import HostAddress, HostInterface, VipPlacement, is_ipv6
from hbcore.host.netlink import codec, dump, rtnetlink
from hbcore.host.netlink.dump import NeighborEntry, NetlinkDumper

T = TypeVar("T")
_NODAD, _NOPREFIXROUTE = 0x02, 0x200
_EVENT_GROUPS = 0x1 | 0x10 | 0x100  # RTMGRP_LINK, _IPV4_IFADDR, _IPV6_IFADDR
_RCVBUFFORCE = 33  # asm-generic/socket.h
_RECEIVE_BUFFER_BYTES = 1 << 20  # the kernel doubles it: reports of two thousand addresses that change together
_INFINITE_LIFETIME = 2**32 - 1
_NUD_RESOLVED = 0x02 | 0x04 | 0x08 | 0x10  # reachable, stale, delay, probe: it answered once and is not given up
_RETRY_INTERVAL_S = 0.02
_MAX_BATCH_DATAGRAMS = 1000  # reports read before others have their turn
REPLY_TIMEOUT_S = 2.0  # the kernel answers within a millisecond; its lock can be held by somebody else for a while


class AddressEvent(Struct, frozen=True):
    """`ours`: this process asked for it. Of IPv6 the kernel does not say who asked: known is only what we took off."""

    added: bool
    ip: str
    prefix: int
    ifindex: int
    label: str
    self_initiated: bool
    at_ns: int


class InterfaceEvent(Struct, frozen=True):
    """An interface came, went, or changed its carrier, its admin state or (`other_mac`) its hardware address alone.
    `up` is carrier and admin state; gone: not up.
    """

    device: str
    ifindex: int
    up: bool
    at_ns: int
    mac_changed: bool = False


class NetlinkOverrun(Struct, frozen=True):
    """Reports were lost: read everything again."""

    at_ns: int


NetlinkEvent = AddressEvent | InterfaceEvent | NetlinkOverrun


class NetlinkRequestError(OSError):
    """The kernel's answer, as an errno; ETIMEDOUT where it gave none."""

    def __init__(self, code: int) -> None:
        super().__init__(code, os.strerror(code))

    @property
    def errno_name(self) -> str:
        return errno.errorcode.get(self.errno or 0, str(self.errno))


class AddAddressRequest(Struct, frozen=True):
    """An address that is to be there. `valid_s`: the kernel takes it off then, unless somebody refreshes it
    (rtnl.refresh_addresses); None: it stays. Where this address with this prefix is there, EEXIST, unless `renew`ed.

    One of IPv6 is added without duplicate address detection: it serves at once, and a split that is over cannot leave
    it refused for ever. It is deprecated from the start: else the kernel would take it, the newest of its prefix, as
    the source of this node's own connections, which no secondary address of IPv4 is. Where a base address makes the
    subnet's route, it makes none: with a lifetime it would put one on that route.
    """

    placement: VipPlacement
    lifetime_s: int | None = None
    replace: bool = False

    def to_request(self) -> rtnetlink.RtnlRequest:
        placement, ipv6 = self.placement, is_ipv6(self.placement.ip)
        lifetime_s = _INFINITE_LIFETIME if self.lifetime_s is None else self.lifetime_s
        return rtnetlink.build_add_request(
            placement.ifindex, placement.ip, placement.prefix, placement.broadcast, placement.label,
            flags=_NODAD | (_NOPREFIXROUTE if placement.has_base_in_subnet else 0) if ipv6 else 0,
            valid_s=lifetime_s, preferred_s=0 if ipv6 else lifetime_s, replace=self.replace,
        )  # fmt: skip


class NetlinkClient:
    """Questions one at a time, changes many at once. Use inside one running loop; `close` when done.

    Every call may raise NetlinkRefused, or another OSError where the socket broke; the next one has a new socket.
    """

    def __init__(self) -> None:
        self._dumper = NetlinkDumper()
        self._change_sock: socket.socket | None = None
        self._port_id = 0  # the kernel's number for that socket: its reports name who asked for a change
        self._removed_ipv6: set[tuple[int, str]] = set()  # (interface, IPv6 address), until the kernel reports it

    def close(self) -> None:
        self._dumper.close()
        if self._change_sock is not None:
            self._change_sock.close()
            self._change_sock = None

    async def list_interfaces(self) -> list[HostInterface]:
        return await self._run_dump(self._dumper.list_interfaces)

    async def list_addresses(self) -> list[HostAddress]:
        return await self._run_dump(self._dumper.list_addresses)

    async def list_neighbors(self, ifindex: int, limit: int = 8) -> list[NeighborEntry]:
        """Machines on that interface that answered the kernel before, those of IPv4 first, then the surest."""
        neighbors = await self._run_dump(self._dumper.list_neighbors)
        resolved = [n for n in neighbors if n.ifindex == ifindex and n.mac and n.ip and n.state & _NUD_RESOLVED]
        return sorted(resolved, key=lambda n: (is_ipv6(n.ip), n.state, n.ip))[:limit]

    async def _run_dump(self, query: Callable[[], Awaitable[list[T]]]) -> list[T]:
        try:
            async with asyncio.timeout(REPLY_TIMEOUT_S):
                return await query()
        except TimeoutError:
            raise NetlinkRequestError(errno.ETIMEDOUT) from None

    def apply_changes(self, changes: Sequence[AddAddressRequest | HostAddress]) -> list[int]:
        """Put addresses on, and take those off that the host has, in this order: an errno for each, 0 where it was done
        (EEXIST, EADDRNOTAVAIL: so it was already). One that is refused keeps no other from it.

        The kernel does it all before this returns, so nothing else happens here in between.
        """
        removed_ipv6 = {(c.ifindex, c.ip) for c in changes if isinstance(c, HostAddress) and is_ipv6(c.ip)}
        requests = [
            c.to_request() if isinstance(c, AddAddressRequest) else rtnetlink.build_delete_request(c.ifindex, c.ip, c.prefix) for c in changes
        ]  # fmt: skip
        self._removed_ipv6 |= removed_ipv6
        try:
            codes = rtnetlink.apply_changes(self._get_change_socket(), requests)
        except OSError as error:  # no answer, or a broken socket: start afresh
            self._removed_ipv6 -= removed_ipv6
            if self._change_sock is not None:
                self._change_sock.close()
                self._change_sock = None
            if isinstance(error, TimeoutError):
                raise NetlinkRequestError(errno.ETIMEDOUT) from None
            raise
        for change, code in zip(changes, codes, strict=True):
            if code and isinstance(change, HostAddress):
                self._removed_ipv6.discard((change.ifindex, change.ip))
        return codes

    def _get_change_socket(self) -> socket.socket:
        if self._change_sock is None:
            self._change_sock = rtnetlink.open_socket(REPLY_TIMEOUT_S)
            self._port_id = self._change_sock.getsockname()[0]
        return self._change_sock

    async def watch_events(self) -> AsyncIterator[list[NetlinkEvent]]:
        """What the kernel says of addresses and interfaces, from now on, without an end: each time all that it said by
        then.

        The first one is an `Overrun`: it says that the kernel's reports are being heard from then on.
        """
        while True:
            try:
                with closing(_open_event_socket()) as sock:
                    interfaces = {interface.index: interface for interface in await self.list_interfaces()}
                    self._removed_ipv6.clear()
                    yield [NetlinkOverrun(clock.now_ns())]
                    while True:
                        messages = [
                            m
                            for datagram in await _receive_batch(sock)
                            for m in codec.iter_messages(memoryview(datagram))
                        ]
                        parsed = [
                            self._parse_event(kind, port_id, body, interfaces) for kind, _, _, port_id, body in messages
                        ]
                        if events := [event for event in parsed if event is not None]:
                            yield events
            except OSError:
                pass  # ENOBUFS: something was missed; all is looked at anew, and said so
            await asyncio.sleep(_RETRY_INTERVAL_S)

    def _parse_event(
        self, kind: int, port_id: int, body: memoryview, interfaces: dict[int, HostInterface]
    ) -> NetlinkEvent | None:
        now = clock.now_ns()
        if kind in (dump.NEW_ADDRESS, dump.DEL_ADDRESS):
            address = dump.parse_address(body)
            self_initiated = port_id != 0 and port_id == self._port_id
            if kind == dump.DEL_ADDRESS and (address.ifindex, address.ip) in self._removed_ipv6:
                self._removed_ipv6.discard((address.ifindex, address.ip))
                self_initiated = True
            return AddressEvent(
                kind == dump.NEW_ADDRESS,
                address.ip,
                address.prefix,
                address.ifindex,
                address.label,
                self_initiated,
                now,
            )
        if kind not in (dump.NEW_LINK, dump.DEL_LINK) or body[0]:
            return None  # a bridge reports its ports under a family of their own
        interface = dump.parse_interface(body)
        previous = interfaces.pop(interface.index, None)
        up = kind == dump.NEW_LINK and interface.up and interface.carrier
        if kind == dump.NEW_LINK:
            interfaces[interface.index] = interface
        if previous is None or (previous.name, previous.up and previous.carrier, previous.master_index) != (
            interface.name,
            up,
            interface.master_index,
        ):
            return InterfaceEvent(interface.name, interface.index, up, now)
        if up and previous.mac != interface.mac:
            return InterfaceEvent(interface.name, interface.index, up, now, mac_changed=True)
        return None


async def _receive_batch(sock: socket.socket) -> list[bytes]:
    """All that is there, once there is any. Raises OSError."""
    datagrams = [await asyncio.get_running_loop().sock_recv(sock, dump.MAX_DATAGRAM_BYTES)]
    with suppress(BlockingIOError):
        while len(datagrams) < _MAX_BATCH_DATAGRAMS:
            datagrams.append(sock.recv(dump.MAX_DATAGRAM_BYTES))
    return datagrams


def _open_event_socket() -> socket.socket:
    """Bound to the kernel's reports, with room for many."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
    try:
        sock.setblocking(False)
        try:
            sock.setsockopt(socket.SOL_SOCKET, _RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
        except PermissionError:  # root of a container: as much as the system allows
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
        if pulse_pid := os.getppid():  # 0: the kernel itself
            _filter_out_events(sock, dump.NEW_ADDRESS, pulse_pid)
        sock.bind((0, _EVENT_GROUPS))
    except OSError:
        sock.close()
        raise
    return sock


def _filter_out_events(sock: socket.socket, kind: int, port_id: int) -> None:
    """The kernel leaves out reports of this kind where this port asked for the change: pulse prolongs the lifetimes of
    our addresses (hbcore.pulse.guard_renewal), and to read that of 500 takes 10 ms each time.
    """
    # linux/filter.h; such a filter loads big endian numbers, and netlink's are the machine's
    load_half, load_word, jeq, ret = 0x28, 0x20, 0x15, 0x06
    program = (
        (load_half, 0, 0, 4), (jeq, 0, 2, socket.htons(kind)),  # nlmsg_type
        (load_word, 0, 0, 12), (jeq, 1, 0, socket.htonl(port_id)),  # nlmsg_pid
        (ret, 0, 0, 0xFFFFFFFF), (ret, 0, 0, 0),
    )  # fmt: skip
    bpf.attach(sock, b"".join(struct.pack("=HBBI", *instruction) for instruction in program))
