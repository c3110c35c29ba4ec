"""Netlink message and attribute framing, shared by all netlink families (netlink(7), linux/netlink.h).

Parsing never raises: it stops at the first truncated or malformed item. Pulse imports this module, so it uses only
the standard library.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import TypeVar

NLMSG_ERROR, NLMSG_DONE = 2, 3
NLM_F_REQUEST, NLM_F_ACK, NLM_F_DUMP_INTR, NLM_F_DUMP = 0x1, 0x4, 0x10, 0x300
NLM_F_REPLACE, NLM_F_EXCL, NLM_F_CREATE, NLM_F_APPEND = 0x100, 0x200, 0x400, 0x800
NLA_F_NESTED, NLA_TYPE_MASK = 0x8000, 0x3FFF

_HEADER = struct.Struct("=IHHII")  # nlmsghdr: length, type, flags, sequence, port
_ATTRIBUTE = struct.Struct("=HH")  # nlattr: length, type
_ERRNO = struct.Struct("=i")

Buffer = TypeVar("Buffer", bytes, memoryview)


def pack_message(kind: int, flags: int, sequence: int, payload: bytes) -> bytes:
    """Prefix `payload`, whose length must be a multiple of four, with a header."""
    return _HEADER.pack(_HEADER.size + len(payload), kind, flags, sequence, 0) + payload


def pack_attribute(kind: int, value: bytes) -> bytes:
    """Encode one attribute, padded to a multiple of four bytes."""
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value + bytes(-len(value) % 4)


def iter_messages(datagram: Buffer) -> Iterator[tuple[int, int, int, int, Buffer]]:
    """Yield (type, flags, sequence, port of the requester, payload) for each message."""
    offset = 0
    while offset + _HEADER.size <= len(datagram):
        length, kind, flags, sequence, port = _HEADER.unpack_from(datagram, offset)
        if not _HEADER.size <= length <= len(datagram) - offset:
            return
        yield kind, flags, sequence, port, datagram[offset + _HEADER.size : offset + length]
        offset += (length + 3) & ~3


def iter_attributes(data: Buffer, offset: int = 0) -> Iterator[tuple[int, bool, Buffer]]:
    """Yield (type, whether it is flagged as nested, value) for each attribute from `offset` on."""
    while offset + _ATTRIBUTE.size <= len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, offset)
        if not _ATTRIBUTE.size <= length <= len(data) - offset:
            return
        yield kind & NLA_TYPE_MASK, bool(kind & NLA_F_NESTED), data[offset + _ATTRIBUTE.size : offset + length]
        offset += (length + 3) & ~3


def unpack_errno(payload: bytes | memoryview) -> int:
    """Return the positive errno in the payload (four bytes or more) of NLMSG_ERROR or NLMSG_DONE, or 0 for success."""
    return max(0, -int(_ERRNO.unpack_from(payload)[0]))
