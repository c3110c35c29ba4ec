"""List, change and watch the host's addresses and interfaces from asyncio, without forking.

Changes, dumps and notifications use separate sockets. Lost notifications (ENOBUFS) are reported as `NetlinkOverrun`, so
that callers do not rely on an incomplete view.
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

from hbcore.host import bpf, clock
from hbcore.host.netlink import codec, dump, rtnetlink
from hbcore.host.netlink.dump import NeighborEntry, NetlinkDumper
from hbcore.host.vip_placement import HostAddress, HostInterface, VipPlacement, is_ipv6

T = TypeVar("T")
_NODAD, _NOPREFIXROUTE = 0x02, 0x200
_EVENT_GROUPS = 0x1 | 0x10 | 0x100  # RTMGRP_LINK, _IPV4_IFADDR, _IPV6_IFADDR
_RCVBUFFORCE = 33  # asm-generic/socket.h
_RECEIVE_BUFFER_BYTES = 1 << 20  # doubled by the kernel; holds the events of 2,000 simultaneous address changes
_INFINITE_LIFETIME = 2**32 - 1
_NUD_RESOLVED = 0x02 | 0x04 | 0x08 | 0x10  # reachable, stale, delay, probe: has replied and not failed since
_RETRY_INTERVAL_S = 0.02
_MAX_BATCH_DATAGRAMS = 1000  # notifications to read before yielding to other tasks
REPLY_TIMEOUT_S = 2.0  # the kernel replies within a millisecond, unless another process holds its lock


class AddressEvent(Struct, frozen=True):
    """A notification that an address was added or removed.

    `self_initiated` is true if this client requested the change. For IPv6, the kernel does not identify the requester,
    so only this client's removals are recognized.
    """

    added: bool
    ip: str
    prefix: int
    ifindex: int
    label: str
    self_initiated: bool
    at_ns: int


class InterfaceEvent(Struct, frozen=True):
    """A notification that an interface appeared, disappeared or changed.

    Attributes:
        up: The interface exists, is administratively up and has a carrier.
        mac_changed: Only its MAC address has changed.
    """

    device: str
    ifindex: int
    up: bool
    at_ns: int
    mac_changed: bool = False


class NetlinkOverrun(Struct, frozen=True):
    """A notification that events may have been lost. The receiver must read the complete state again."""

    at_ns: int


NetlinkEvent = AddressEvent | InterfaceEvent | NetlinkOverrun


class NetlinkRequestError(OSError):
    """A failed netlink request. The errno is the kernel's, or ETIMEDOUT if it did not reply."""

    def __init__(self, code: int) -> None:
        super().__init__(code, os.strerror(code))


class AddAddressRequest(Struct, frozen=True):
    """A request to add an address to an interface.

    IPv6 addresses get special treatment:

    - Duplicate address detection is skipped, so the address is usable at once, and a past split brain cannot leave it
      permanently marked as a duplicate.
    - The address is deprecated from the start. Otherwise the kernel would choose it, the newest in its prefix, as the
      source of this node's own connections. That does not happen with a secondary IPv4 address.
    - It gets no prefix route if a base address already provides one, because its lifetime would apply to that route.

    Attributes:
        placement: The address and its interface.
        lifetime_s: The time after which the kernel removes the address, unless `rtnetlink.refresh_addresses` extends
            it. None makes it permanent.
        replace: Update an existing address with the same prefix instead of failing with EEXIST.
    """

    placement: VipPlacement
    lifetime_s: int | None = None
    replace: bool = False

    def to_request(self) -> rtnetlink.RtnlRequest:
        placement = self.placement
        ipv6 = is_ipv6(self.placement.ip)
        lifetime_s = _INFINITE_LIFETIME if self.lifetime_s is None else self.lifetime_s
        flags = _NODAD if ipv6 else 0
        if ipv6 and placement.has_base_in_subnet:
            flags |= _NOPREFIXROUTE
        return rtnetlink.build_add_request(
            placement.ifindex,
            placement.ip,
            placement.prefix,
            placement.broadcast,
            placement.label,
            flags=flags,
            valid_s=lifetime_s,
            preferred_s=0 if ipv6 else lifetime_s,
            replace=self.replace,
        )


class NetlinkClient:
    """An rtnetlink client that runs dumps one at a time and applies changes in batches.

    Use it within one running event loop, and `close` it when done. Any request may raise NetlinkRequestError, or
    another OSError if the socket failed; the next request then opens a new socket.
    """

    def __init__(self) -> None:
        self._dumper = NetlinkDumper()
        self._change_sock: socket.socket | None = None
        self._port_id = 0  # of the change socket; notifications carry the requester's port ID
        self._removed_ipv6: set[tuple[int, str]] = set()  # (ifindex, IP) of removals not yet notified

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
        """Return up to `limit` resolved neighbors on an interface, IPv4 first and then by reachability."""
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
        """Add each `AddAddressRequest` and delete each `HostAddress`, in order.

        A rejected change does not affect the others. The call is synchronous, so no other task runs in between.

        Returns:
            An errno for each change, or 0 on success. EEXIST and EADDRNOTAVAIL mean that there was nothing to do.
        """
        removed_ipv6 = {(c.ifindex, c.ip) for c in changes if isinstance(c, HostAddress) and is_ipv6(c.ip)}
        requests = [
            c.to_request()
            if isinstance(c, AddAddressRequest)
            else rtnetlink.build_delete_request(c.ifindex, c.ip, c.prefix)
            for c in changes
        ]
        self._removed_ipv6 |= removed_ipv6
        try:
            codes = rtnetlink.apply_changes(self._get_change_socket(), requests)
        except OSError as error:  # timeout or broken socket: use a new socket next time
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
        """Yield batches of address and interface events indefinitely.

        The first batch is a single `NetlinkOverrun`, which signals that the subscription is active. Another one follows
        whenever events were lost.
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
                pass  # ENOBUFS: events were lost, so subscribe again and report an overrun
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
            return None  # bridges also report their ports, under a separate address family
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
    """Wait for a datagram and return it with any others that are queued. Raise OSError if the socket fails."""
    datagrams = [await asyncio.get_running_loop().sock_recv(sock, rtnetlink.MAX_DATAGRAM_BYTES)]
    with suppress(BlockingIOError):
        while len(datagrams) < _MAX_BATCH_DATAGRAMS:
            datagrams.append(sock.recv(rtnetlink.MAX_DATAGRAM_BYTES))
    return datagrams


def _open_event_socket() -> socket.socket:
    """Open a socket with a large receive buffer and subscribe it to address and interface notifications."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
    try:
        sock.setblocking(False)
        try:
            sock.setsockopt(socket.SOL_SOCKET, _RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
        except PermissionError:  # root in a container is limited to net.core.rmem_max
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
        if pulse_pid := os.getppid():  # port ID 0 would match the kernel's own changes
            _filter_out_events(sock, dump.NEW_ADDRESS, pulse_pid)
        sock.bind((0, _EVENT_GROUPS))
    except OSError:
        sock.close()
        raise
    return sock


def _filter_out_events(sock: socket.socket, kind: int, port_id: int) -> None:
    """Make the kernel drop notifications of type `kind` for changes that `port_id` requested.

    Pulse regularly refreshes the lifetimes of the virtual IPs (`hbcore.pulse.guard_renewal`). With 500 addresses,
    reading the resulting notifications would take 10 ms each time.
    """
    # Opcodes from linux/filter.h. BPF loads big-endian values, while netlink uses host byte order.
    load_half = 0x28
    load_word = 0x20
    jeq = 0x15
    ret = 0x06
    program = (
        (load_half, 0, 0, 4),
        (jeq, 0, 2, socket.htons(kind)),  # nlmsg_type
        (load_word, 0, 0, 12),
        (jeq, 1, 0, socket.htonl(port_id)),  # nlmsg_pid
        (ret, 0, 0, 0xFFFFFFFF),
        (ret, 0, 0, 0),
    )
    bpf.attach(sock, b"".join(struct.pack("=HBBI", *instruction) for instruction in program))
