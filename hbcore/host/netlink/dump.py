"""The kernel's lists of interfaces, addresses and neighbours, read with nothing but the standard library.

Owns three requests and the parts of their answers that we use. A host may have hundreds of containers or addresses: 300
interfaces with 450 addresses take 27 ms, a tenth of what pyroute2 takes. Invariant: a list that changed while it was
read is read again. Must not know which addresses are ours. Sources: rtnetlink(7), linux/if_link.h, linux/if_addr.h,
linux/neighbour.h.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import socket
import struct

from msgspec import Struct

from hbcore.host.net.vip_placement import HostAddress, Link
from hbcore.host.netlink import codec
from hbcore.host.process import threads

NEW_LINK, GONE_LINK, _GET_LINK, NEW_ADDRESS, GONE_ADDRESS, _GET_ADDRESS = 16, 17, 18, 20, 21, 22
_NEW_NEIGHBOUR, _GET_NEIGHBOUR = 28, 30
_LINK = struct.Struct("=BxHiII")  # ifinfomsg: family, type, index, flags, change
_ADDRESS = struct.Struct("=BBBBI")  # ifaddrmsg: family, prefix length, flags, scope, interface
_NEIGHBOUR = struct.Struct("=BxxxiHBB")  # ndmsg: family, interface, state, flags, type
_LINK_MAC, _LINK_NAME, _LINK_MASTER, _LINK_INFO, _LINK_MASK = 1, 3, 10, 18, 29
_PORT_KIND = 4  # in _LINK_INFO
TAKING = ("bridge", "bond", "team")  # what arrives at a port of these goes to them; a port of a VRF keeps it
_WITHOUT_STATISTICS = codec.pack_attribute(_LINK_MASK, struct.pack("=I", 1 << 3))
_IP, _LOCAL, _LABEL, _FLAGS = 1, 2, 3, 8
_NEIGHBOUR_IP, _NEIGHBOUR_MAC = 1, 2
_UP, _LOOPBACK, _LOWER_UP = 0x1, 0x8, 0x10000
_SECONDARY, _DADFAILED, _TENTATIVE, _PERMANENT = 0x01, 0x08, 0x40, 0x80
_TRIES = 5
_ANSWER_S = 2.0  # it comes at once, where the kernel has not lost it
MOST = 1 << 17  # bytes of one answer; the kernel sends 32 KiB at most


class Neighbour(Struct, frozen=True):
    """`state`: NUD_*, for nobody but netlink.Netlink."""

    ip: str
    mac: bytes
    ifindex: int = 0
    state: int = 0


class Dumps:
    """One socket, one list at a time. Every call may raise OSError; the next one has a new socket then.

    A thread asks, since the kernel writes its answer before `send` and `recv` return, and may have to wait for it
    (hbcore.host.process.worker_thread).
    """

    def __init__(self) -> None:
        self._sock: socket.socket | None = None  # the thread's
        self._thread = threads.started(1, "netlink")
        self._numbers = itertools.count(1)

    def close(self) -> None:
        self._thread.submit(self._drop)
        self._thread.shutdown(wait=False)

    async def links(self) -> list[Link]:
        found = await self._list(_GET_LINK, _LINK.pack(0, 0, 0, 0, 0) + _WITHOUT_STATISTICS, NEW_LINK)
        return sorted(map(link, found), key=lambda one: one.index)

    async def addresses(self) -> list[HostAddress]:
        found = await self._list(_GET_ADDRESS, _ADDRESS.pack(0, 0, 0, 0, 0), NEW_ADDRESS)
        return [address(body) for body in found if body[0] in (socket.AF_INET, socket.AF_INET6)]

    async def neighbours(self) -> list[Neighbour]:
        found = await self._list(_GET_NEIGHBOUR, _NEIGHBOUR.pack(0, 0, 0, 0, 0), _NEW_NEIGHBOUR)
        return [_neighbour(body) for body in found if body[0] in (socket.AF_INET, socket.AF_INET6)]

    async def _list(self, kind: int, body: bytes, wanted: int) -> list[memoryview]:
        """Who is cancelled does not wait for the thread, which reads its answer to the end."""
        return await asyncio.get_running_loop().run_in_executor(self._thread, self._listed, kind, body, wanted)

    # -- in the thread -------------------------------------------------------------------------------------------------

    def _listed(self, kind: int, body: bytes, wanted: int) -> list[memoryview]:
        try:
            for _ in range(_TRIES):
                found, whole = self._once(kind, body, wanted)
                if whole:
                    break
            return found
        except OSError:  # what is still to come would be taken for the next answer
            self._drop()
            raise

    def _drop(self) -> None:
        if self._sock is not None:
            self._sock.close()
            self._sock = None

    def _once(self, kind: int, body: bytes, wanted: int) -> tuple[list[memoryview], bool]:
        """The rows, and whether nothing changed meanwhile."""
        if self._sock is None:
            self._sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
            self._sock.settimeout(_ANSWER_S)
            self._sock.bind((0, 0))
            self._sock.connect((0, 0))  # nobody but the kernel can answer then
        number = next(self._numbers)
        self._sock.sendall(codec.pack_message(kind, codec.NLM_F_REQUEST | codec.NLM_F_DUMP, number, body))
        whole = True
        found: list[memoryview] = []
        while True:
            for message, flags, sequence, _, said in codec.iter_messages(memoryview(self._sock.recv(MOST))):
                if sequence != number:
                    continue
                whole = whole and not flags & codec.NLM_F_DUMP_INTR
                if message == codec.NLMSG_ERROR:
                    code = codec.unpack_errno(said)
                    raise OSError(code, os.strerror(code))
                if message == codec.NLMSG_DONE:
                    return found, whole
                if message == wanted:
                    found.append(said)


def _attributes(body: memoryview, at: int) -> dict[int, memoryview]:
    return {kind: value for kind, _, value in codec.iter_attributes(body, at)}


def link(body: memoryview) -> Link:
    """Of an RTM_NEWLINK or RTM_DELLINK."""
    _, _, index, flags, _ = _LINK.unpack_from(body)
    said = _attributes(body, _LINK.size)
    return Link(
        index=index,
        name=_text(said.get(_LINK_NAME)),
        mac=_mac(said.get(_LINK_MAC)),
        up=bool(flags & _UP),
        carrier=bool(flags & _LOWER_UP),
        loopback=bool(flags & _LOOPBACK),
        port_of=_port_of(said),
    )


def _port_of(said: dict[int, memoryview]) -> int:
    if _LINK_MASTER not in said or _LINK_INFO not in said:
        return 0
    kind = _text(_attributes(said[_LINK_INFO], 0).get(_PORT_KIND))
    return int(struct.unpack("=I", said[_LINK_MASTER])[0]) if kind in TAKING else 0


def address(body: memoryview) -> HostAddress:
    """Of an RTM_NEWADDR or RTM_DELADDR."""
    family, prefix, flags, _, index = _ADDRESS.unpack_from(body)
    said = _attributes(body, _ADDRESS.size)
    if _FLAGS in said:
        (flags,) = struct.unpack("=I", said[_FLAGS])
    return HostAddress(
        ifindex=index,
        ip=socket.inet_ntop(family, said.get(_LOCAL) or said[_IP]),
        prefix=prefix,
        label=_text(said.get(_LABEL)),
        secondary=bool(flags & _SECONDARY),
        settled=not flags & (_TENTATIVE | _DADFAILED),
        ends=not flags & _PERMANENT,
    )


def _neighbour(body: memoryview) -> Neighbour:
    family, index, state, _, _ = _NEIGHBOUR.unpack_from(body)
    said = _attributes(body, _NEIGHBOUR.size)
    ip = socket.inet_ntop(family, said[_NEIGHBOUR_IP]) if _NEIGHBOUR_IP in said else ""
    return Neighbour(ip, _mac(said.get(_NEIGHBOUR_MAC)), index, state)


def _mac(value: memoryview | None) -> bytes:
    """Of one machine, not of many; b"" where it has none of 6 bytes."""
    mac = bytes(value or b"")
    return mac if len(mac) == 6 and not mac[0] & 1 else b""


def _text(value: memoryview | None) -> str:
    return bytes(value or b"").rstrip(b"\0").decode("utf-8", "replace")
