"""Does a PostgreSQL server answer a query with a row?

Owns what such a check needs of its protocol 3.0 (PostgreSQL's manual, "Frontend/Backend Protocol").
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import hmac
import os
import struct
from collections.abc import AsyncIterator

from hbcore.lvs.checks.base import MAX_BODY, Answer, Check, Failure, answer, quoted
from hbcore.lvs.checks.stream import opened, unverified

VERSION, WANTS_TLS = 3 << 16, 80877103
MAX_ROUNDS = 100_000  # of a hash, as the server says; 4096 are usual, and these take 30 ms


async def pgsql(check: Check) -> Answer:
    async with opened(check) as (reader, writer):
        writer.write(_message(b"", struct.pack("!I", WANTS_TLS)))
        if await reader.readexactly(1) == b"S":
            await writer.start_tls(unverified())
        about = {"user": check.login, "database": check.database or check.login, "application_name": "hbcored"}
        said = "".join(f"{name}\0{value}\0" for name, value in about.items())
        writer.write(_message(b"", struct.pack("!I", VERSION) + os.fsencode(said) + b"\0"))
        proofs = Proofs(os.fsencode(check.login), os.fsencode(check.passwd))
        async for kind, body in _messages(reader):
            if kind == b"Z":  # it is ready for a query
                break
            if kind == b"R" and (proof := proofs.to(int.from_bytes(body[:4], "big"), body[4:])):
                writer.write(_message(b"p", proof))
        writer.write(_message(b"Q", os.fsencode(check.request) + b"\0"))
        async for kind, _ in _messages(reader):
            if kind == b"D":
                writer.write(_message(b"X", b""))
                return answer(True, "server-well")
            if kind == b"Z":
                break
    return answer(False, "server-empty")


def _message(kind: bytes, body: bytes) -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


async def _messages(reader: asyncio.StreamReader) -> AsyncIterator[tuple[bytes, bytes]]:
    """Of a row only that there is one. Raises Failure for an error."""
    while True:
        kind, size = struct.unpack("!cI", await reader.readexactly(5))
        if kind == b"D":
            yield kind, b""
            return
        if size > MAX_BODY:
            raise ValueError("size")
        body = await reader.readexactly(size - 4)
        if kind == b"E":
            fields = {field[:1]: field[1:] for field in body.split(b"\0")}
            raise Failure("server-said", said=quoted(fields.get(b"M", b"")))
        yield kind, body


class Proofs:
    """That we know the password, in each way that a server may ask for."""

    def __init__(self, login: bytes, passwd: bytes) -> None:
        self._login, self._passwd, self._proved = login, passwd, False
        self.first = b"n=,r=" + base64.b64encode(os.urandom(18))

    def to(self, wanted: int, more: bytes) -> bytes:
        """Empty: nothing is to be sent."""
        if wanted == 3:
            return self._passwd + b"\0"
        if wanted == 5:
            inner = hashlib.md5(self._passwd + self._login).hexdigest().encode()
            return b"md5" + hashlib.md5(inner + more[:4]).hexdigest().encode() + b"\0"
        if wanted == 10 and b"SCRAM-SHA-256" in more.split(b"\0"):
            return b"SCRAM-SHA-256\0" + struct.pack("!I", len(self.first) + 3) + b"n,," + self.first
        if wanted == 11:
            return self._scram(more)
        if wanted in (0, 12):  # it is content
            return b""
        raise Failure("server-login")

    def _scram(self, challenge: bytes) -> bytes:
        """RFC 5802, 3, and RFC 7677. There is one challenge; each costs 30 ms and more."""
        if self._proved:
            raise Failure("server-login")
        self._proved = True
        told = dict(part.split(b"=", 1) for part in challenge.split(b","))
        rounds = int(told[b"i"])
        if rounds > MAX_ROUNDS:
            raise ValueError("rounds")
        salted = hashlib.pbkdf2_hmac("sha256", self._passwd, base64.b64decode(told[b"s"]), rounds)
        key = hmac.digest(salted, b"Client Key", "sha256")
        last = b"c=biws,r=" + told[b"r"]
        signed = hmac.digest(hashlib.sha256(key).digest(), b",".join((self.first, challenge, last)), "sha256")
        return last + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, signed, strict=True)))
