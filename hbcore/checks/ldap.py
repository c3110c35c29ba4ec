"""LDAP health check: bind, then look up one entry.

This module implements the small subset of LDAP (RFC 4511) and its BER encoding (X.690) that the check needs.
"""

from __future__ import annotations

import asyncio
import os

from hbcore.checks.base import MAX_BODY_BYTES, CheckFailedError, CheckResult, HealthCheck, evaluate_body
from hbcore.checks.stream import open_stream

INTEGER, OCTET_STRING, ENUMERATED, BOOLEAN, SEQUENCE = 0x02, 0x04, 0x0A, 0x01, 0x30
BIND_REQUEST, BIND_RESPONSE, SEARCH_REQUEST, SEARCH_ENTRY, SEARCH_REFERENCE = 0x60, 0x61, 0x63, 0x64, 0x73
SIMPLE_AUTH, FILTER_PRESENT = 0x80, 0x87  # context tags: password authentication, and an (attribute=*) filter
NO_SUCH_OBJECT = 32


async def check_ldap(check: HealthCheck) -> CheckResult:
    """Check that the entry with the DN `check.request` exists, and that its DN matches `check.receive`.

    An empty request selects the root DSE. The bind is anonymous unless both a login and a password are configured.
    """
    has_credentials = bool(check.login and check.passwd)
    login, passwd = (os.fsencode(text if has_credentials else "") for text in (check.login, check.passwd))
    async with open_stream(check, tls=check.kind == "ldaps") as (reader, writer):
        writer.write(
            _encode_request(
                1, _tlv(BIND_REQUEST, _tlv(INTEGER, b"\3"), _tlv(OCTET_STRING, login), _tlv(SIMPLE_AUTH, passwd))
            )
        )
        tag, body = await _read_response(reader)
        if tag != BIND_RESPONSE:
            raise ValueError(tag)
        if _split_tlv(body)[1] != b"\0":
            raise CheckFailedError("server-login")
        zero = _tlv(INTEGER, b"\0")
        search = (
            *(_tlv(OCTET_STRING, os.fsencode(check.request)), _tlv(ENUMERATED, b"\0"), _tlv(ENUMERATED, b"\0")),
            *(zero, zero, _tlv(BOOLEAN, b"\0"), _tlv(FILTER_PRESENT, b"objectClass")),
            _tlv(SEQUENCE, _tlv(OCTET_STRING, b"1.1")),  # no attributes
        )
        writer.write(_encode_request(2, _tlv(SEARCH_REQUEST, *search)))
        while (tag := (reply := await _read_response(reader))[0]) == SEARCH_REFERENCE:
            pass
        writer.write(_encode_request(3, b"\x42\0"))  # unbind
    if tag == SEARCH_ENTRY:
        return evaluate_body(check, _split_tlv(reply[1])[1])
    status = int.from_bytes(_split_tlv(reply[1])[1], "big")
    if status in (0, NO_SUCH_OBJECT):
        raise CheckFailedError("server-empty")
    raise CheckFailedError("server-status", status=status, reason="(LDAP)")


def _tlv(tag: int, *parts: bytes) -> bytes:
    """Encode a BER element whose value is the concatenation of `parts`."""
    body = b"".join(parts)
    size = len(body).to_bytes(4, "big")
    return bytes([tag]) + (size[3:] if len(body) < 128 else b"\x84" + size) + body


def _encode_request(message_id: int, operation: bytes) -> bytes:
    return _tlv(SEQUENCE, _tlv(INTEGER, bytes([message_id])), operation)


async def _read_response(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    """Read one LDAP message, and return the tag and value of its protocol operation."""
    header = await reader.readexactly(2)
    if header[1] & 0x80:
        header += await reader.readexactly(header[1] & 0x7F)
    size = int.from_bytes(header[2:], "big") if header[1] & 0x80 else header[1]
    if header[0] != SEQUENCE or size > MAX_BODY_BYTES:
        raise ValueError(header)
    _, _, operation = _split_tlv(await reader.readexactly(size))
    tag, body, _ = _split_tlv(operation)
    return tag, body


def _split_tlv(data: bytes) -> tuple[int, bytes, bytes]:
    """Return the tag and value of the first BER element in `data`, and the remaining bytes."""
    start = 2 + (data[1] & 0x7F if data[1] & 0x80 else 0)
    size = int.from_bytes(data[2:start], "big") if data[1] & 0x80 else data[1]
    return data[0], data[start : start + size], data[start + size :]
