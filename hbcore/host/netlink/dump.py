"""Dump the kernel's interface, address, route and neighbor tables without a netlink library.

A host may have hundreds of containers or addresses. Reading 300 interfaces with 450 addresses takes 27 ms, a tenth of
the time that pyroute2 needs. A dump is retried if the table changed while it was being read.

References: rtnetlink(7), linux/if_link.h, linux/if_addr.h, linux/neighbour.h.
"""

from __future__ import annotations

import errno
import socket
import struct

from msgspec import Struct

from hbcore.host.netlink import codec, routes, rtnetlink
from hbcore.host.vip_placement import HostAddress, HostInterface

NEW_LINK, DEL_LINK, _GET_LINK, NEW_ADDRESS, DEL_ADDRESS, _GET_ADDRESS = 16, 17, 18, 20, 21, 22
_NEW_NEIGHBOR, _GET_NEIGHBOR = 28, 30
_LINK = struct.Struct("=BxHiII")  # ifinfomsg: family, type, index, flags, change
_ADDRESS = struct.Struct("=BBBBI")  # ifaddrmsg: family, prefix length, flags, scope, interface
_NEIGHBOR = struct.Struct("=BxxxiHBB")  # ndmsg: family, interface, state, flags, type
_LINK_MAC, _LINK_NAME, _LINK_MASTER, _LINK_INFO, _LINK_MASK = 1, 3, 10, 18, 29
_PORT_KIND = 4  # nested in _LINK_INFO
MASTER_KINDS = ("bridge", "bond", "team")  # unlike a VRF, these receive all traffic that arrives on their ports
_SKIP_STATS = codec.pack_attribute(_LINK_MASK, struct.pack("=I", 1 << 3))
_ALL_LINKS = _LINK.pack(0, 0, 0, 0, 0) + _SKIP_STATS
_ALL_ADDRESSES = _ADDRESS.pack(0, 0, 0, 0, 0)
_IP, _LOCAL, _LABEL, _FLAGS = 1, 2, 3, 8
_NEIGHBOR_IP, _NEIGHBOR_MAC = 1, 2
_UP, _LOOPBACK, _LOWER_UP = 0x1, 0x8, 0x10000
_SECONDARY, _DADFAILED, _TENTATIVE, _PERMANENT = 0x01, 0x08, 0x40, 0x80
_MAX_ATTEMPTS = 5
_REPLY_TIMEOUT_S = 2.0  # the reply is immediate unless the kernel has lost it


class NeighborEntry(Struct, frozen=True):
    """An entry in the kernel's neighbor table. `state` holds the NUD_* flags, and is only for `NetlinkClient`."""

    ip: str
    mac: bytes
    ifindex: int = 0
    state: int = 0


class NetlinkDumper:
    """A reader that runs one dump at a time on one socket.

    Any call may raise OSError; the next one then opens a new socket. Dumps run in a thread, because the kernel builds
    its reply inside `send` and `recv` and may wait for a lock there (see `hbcore.host.process.worker_thread`).
    """

    def __init__(self) -> None:
        from hbcore.host.process import threads  # pulse loads this module, and needs no thread pool

        self._sock: socket.socket | None = None  # used only by the worker thread
        self._executor = threads.start_pool(1, "netlink")

    def close(self) -> None:
        self._executor.submit(self._close_socket)
        self._executor.shutdown(wait=False)

    async def list_interfaces(self) -> list[HostInterface]:
        return _parse_interfaces(await self._dump(_GET_LINK, _ALL_LINKS, NEW_LINK))

    async def list_addresses(self) -> list[HostAddress]:
        return _parse_addresses(await self._dump(_GET_ADDRESS, _ALL_ADDRESSES, NEW_ADDRESS))

    async def list_neighbors(self) -> list[NeighborEntry]:
        rows = await self._dump(_GET_NEIGHBOR, _NEIGHBOR.pack(0, 0, 0, 0, 0), _NEW_NEIGHBOR)
        return [_parse_neighbor(body) for body in rows if body[0] in (socket.AF_INET, socket.AF_INET6)]

    async def list_routes(self) -> list[routes.Route]:
        """Return the IPv4 routes of the main table. Those with the same destination are in order of precedence."""
        rows = await self._dump(routes.GET_ROUTE, routes.DUMP_REQUEST, routes.NEW_ROUTE)
        parsed = (routes.parse_route(bytes(body)) for body in rows)
        return [route for route in parsed if route.table == routes.MAIN_TABLE]

    async def read_suppressed_length(self) -> int:
        """Return the largest `suppress_prefixlength` (ip-rule(8)) of the IPv4 rules for the main table, or -1."""
        try:
            rows = await self._dump(routes.GET_RULE, routes.DUMP_REQUEST, routes.NEW_RULE)
        except OSError as error:
            if error.errno not in (errno.EAFNOSUPPORT, errno.EOPNOTSUPP):  # a kernel without policy routing
                raise
            return -1
        return max((routes.parse_suppressed_length(bytes(body)) for body in rows), default=-1)

    async def _dump(self, kind: int, body: bytes, reply_kind: int) -> list[memoryview]:
        """Run a dump in the thread. Cancellation returns at once, while the thread reads the reply to its end."""
        import asyncio  # pulse must not load it

        return await asyncio.get_running_loop().run_in_executor(
            self._executor, self._dump_blocking, kind, body, reply_kind
        )

    # -- worker thread -------------------------------------------------------------------------------------------------

    def _dump_blocking(self, kind: int, body: bytes, reply_kind: int) -> list[memoryview]:
        try:
            self._sock = self._sock or _open_socket()
            return _dump_with_retries(self._sock, kind, body, reply_kind)
        except OSError:  # the unread remainder could be mistaken for the next reply
            self._close_socket()
            raise

    def _close_socket(self) -> None:
        if self._sock is not None:
            self._sock.close()
            self._sock = None


def dump_interfaces() -> tuple[list[HostInterface], list[HostAddress]]:
    """Return the interfaces and their addresses, for a caller that may block. Raises OSError."""
    with _open_socket() as sock:
        interfaces = _parse_interfaces(_dump_with_retries(sock, _GET_LINK, _ALL_LINKS, NEW_LINK))
        return interfaces, _parse_addresses(_dump_with_retries(sock, _GET_ADDRESS, _ALL_ADDRESSES, NEW_ADDRESS))


def _open_socket() -> socket.socket:
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
    sock.settimeout(_REPLY_TIMEOUT_S)
    sock.bind((0, 0))
    sock.connect((0, 0))  # only the kernel can send to a connected socket
    return sock


def _dump_with_retries(sock: socket.socket, kind: int, body: bytes, reply_kind: int) -> list[memoryview]:
    for _ in range(_MAX_ATTEMPTS):
        rows, consistent = rtnetlink.dump_table(sock, kind, body, reply_kind)
        if consistent:
            break
    return rows


def _parse_interfaces(rows: list[memoryview]) -> list[HostInterface]:
    return sorted(map(parse_interface, rows), key=lambda interface: interface.index)


def _parse_addresses(rows: list[memoryview]) -> list[HostAddress]:
    return [parse_address(body) for body in rows if body[0] in (socket.AF_INET, socket.AF_INET6)]


def _parse_attributes(body: memoryview, offset: int) -> dict[int, memoryview]:
    return {kind: value for kind, _, value in codec.iter_attributes(body, offset)}


def parse_interface(body: memoryview) -> HostInterface:
    """Parse the payload of an RTM_NEWLINK or RTM_DELLINK message."""
    _, _, index, flags, _ = _LINK.unpack_from(body)
    attributes = _parse_attributes(body, _LINK.size)
    return HostInterface(
        index=index,
        name=_parse_string(attributes.get(_LINK_NAME)),
        mac=_parse_mac(attributes.get(_LINK_MAC)),
        up=bool(flags & _UP),
        carrier=bool(flags & _LOWER_UP),
        loopback=bool(flags & _LOOPBACK),
        master_index=_parse_master_index(attributes),
    )


def _parse_master_index(attributes: dict[int, memoryview]) -> int:
    if _LINK_MASTER not in attributes or _LINK_INFO not in attributes:
        return 0
    kind = _parse_string(_parse_attributes(attributes[_LINK_INFO], 0).get(_PORT_KIND))
    return int(struct.unpack("=I", attributes[_LINK_MASTER])[0]) if kind in MASTER_KINDS else 0


def parse_address(body: memoryview) -> HostAddress:
    """Parse the payload of an RTM_NEWADDR or RTM_DELADDR message."""
    family, prefix, flags, _, index = _ADDRESS.unpack_from(body)
    attributes = _parse_attributes(body, _ADDRESS.size)
    if _FLAGS in attributes:
        (flags,) = struct.unpack("=I", attributes[_FLAGS])
    return HostAddress(
        ifindex=index,
        ip=socket.inet_ntop(family, attributes.get(_LOCAL) or attributes[_IP]),
        prefix=prefix,
        label=_parse_string(attributes.get(_LABEL)),
        secondary=bool(flags & _SECONDARY),
        usable=not flags & (_TENTATIVE | _DADFAILED),
        expires=not flags & _PERMANENT,
    )


def _parse_neighbor(body: memoryview) -> NeighborEntry:
    family, index, state, _, _ = _NEIGHBOR.unpack_from(body)
    attributes = _parse_attributes(body, _NEIGHBOR.size)
    ip = socket.inet_ntop(family, attributes[_NEIGHBOR_IP]) if _NEIGHBOR_IP in attributes else ""
    return NeighborEntry(ip, _parse_mac(attributes.get(_NEIGHBOR_MAC)), index, state)


def _parse_mac(value: memoryview | None) -> bytes:
    """Return the value if it is a 6-byte unicast MAC address, otherwise b""."""
    mac = bytes(value or b"")
    return mac if len(mac) == 6 and not mac[0] & 1 else b""


def _parse_string(value: memoryview | None) -> str:
    return bytes(value or b"").rstrip(b"\0").decode("utf-8", "replace")
