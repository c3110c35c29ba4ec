"""Does a directory server know the entry that it should?

Owns what such a check needs of LDAP (RFC 4511) and of its encoding (X.690).
"""

from __future__ import annotations

import asyncio
import os

from hbcore.lvs.checks.base import MAX_BODY, Answer, Check, Failure, found
from hbcore.lvs.checks.stream import opened

INTEGER, OCTETS, ENUMERATED, BOOLEAN, SEQUENCE = 0x02, 0x04, 0x0A, 0x01, 0x30
BIND, BOUND, SEARCH, ENTRY, REFERENCE = 0x60, 0x61, 0x63, 0x64, 0x73
SIMPLE, PRESENT = 0x80, 0x87  # a password; a filter that asks for an attribute
NO_SUCH_OBJECT = 32


async def ldap(check: Check) -> Answer:
    """`request` is the name of an entry, empty for the one that each server has, and `receive` has to fit its name."""
    named = bool(check.login and check.passwd)
    login, passwd = (os.fsencode(text if named else "") for text in (check.login, check.passwd))
    async with opened(check, tls=check.kind == "ldaps") as (reader, writer):
        writer.write(_asked(1, _part(BIND, _part(INTEGER, b"\3"), _part(OCTETS, login), _part(SIMPLE, passwd))))
        kind, body = await _reply(reader)
        if kind != BOUND:
            raise ValueError(kind)
        if _taken(body)[1] != b"\0":
            raise Failure("server-login")
        none = _part(INTEGER, b"\0")
        search = (
            *(_part(OCTETS, os.fsencode(check.request)), _part(ENUMERATED, b"\0"), _part(ENUMERATED, b"\0")),
            *(none, none, _part(BOOLEAN, b"\0"), _part(PRESENT, b"objectClass")),
            _part(SEQUENCE, _part(OCTETS, b"1.1")),  # no attributes
        )
        writer.write(_asked(2, _part(SEARCH, *search)))
        while (kind := (reply := await _reply(reader))[0]) == REFERENCE:
            pass
        writer.write(_asked(3, b"\x42\0"))  # unbind
    if kind == ENTRY:
        return found(check, _taken(reply[1])[1])
    status = int.from_bytes(_taken(reply[1])[1], "big")
    if status in (0, NO_SUCH_OBJECT):
        raise Failure("server-empty")
    raise Failure("server-status", status=status, reason="(LDAP)")


def _part(tag: int, *parts: bytes) -> bytes:
    body = b"".join(parts)
    size = len(body).to_bytes(4, "big")
    return bytes([tag]) + (size[3:] if len(body) < 128 else b"\x84" + size) + body


def _asked(number: int, operation: bytes) -> bytes:
    return _part(SEQUENCE, _part(INTEGER, bytes([number])), operation)


async def _reply(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    """What kind of answer it is, and its parts."""
    head = await reader.readexactly(2)
    if head[1] & 0x80:
        head += await reader.readexactly(head[1] & 0x7F)
    size = int.from_bytes(head[2:], "big") if head[1] & 0x80 else head[1]
    if head[0] != SEQUENCE or size > MAX_BODY:
        raise ValueError(head)
    _, _, operation = _taken(await reader.readexactly(size))
    kind, body, _ = _taken(operation)
    return kind, body


def _taken(data: bytes) -> tuple[int, bytes, bytes]:
    """Tag and body of the first part, and what follows it."""
    start = 2 + (data[1] & 0x7F if data[1] & 0x80 else 0)
    size = int.from_bytes(data[2:start], "big") if data[1] & 0x80 else data[1]
    return data[0], data[start : start + size], data[start + size :]
