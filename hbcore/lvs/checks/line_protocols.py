"""Services that speak in lines of text: what they say first, and what is sent and awaited.

Owns the table of these dialogues. Invariant: a server's answer to a password is never quoted, since some repeat it.
"""

from __future__ import annotations

import asyncio
import os
import re

from msgspec import Struct

from hbcore.lvs.checks.base import (
    CheckFailedError,
    CheckResult,
    HealthCheck,
    make_result,
    matches_expected,
    mismatch_result,
    sanitize_reply,
)
from hbcore.lvs.checks.stream import MAX_LINE_BYTES, open_stream


class LineProtocol(Struct, frozen=True):
    """`login`, `asked`: what is sent, and how a good answer begins. `more`: lines that may come before it."""

    greeting: str = ""
    login: tuple[tuple[str, str], ...] = ()
    commands: tuple[tuple[str, str], ...] = ()
    goodbye: str = "QUIT"
    continuation: str = "(?!)"
    quote_credentials: bool = False  # names and passwords are sent in quotes


_MULTILINE_REPLY = r"\d{3}-|\D"  # RFC 959, 4.2: a reply of several lines ends with its number and a blank
_SMTP = LineProtocol(r"220(?!-)", continuation=_MULTILINE_REPLY)
_POP = LineProtocol(r"\+OK", (("USER {login}", r"\+OK"), ("PASS {passwd}", r"\+OK")))
_IMAP = LineProtocol(
    r"\* (OK|PREAUTH)", (("a LOGIN {login} {passwd}", "a OK"),), (), "b LOGOUT", r"\* (?!BYE)", quote_credentials=True
)
FTP = LineProtocol(
    r"220(?!-)",
    (("USER {login}", r"(230|331)(?!-)"), ("PASS {passwd}", r"(2\d\d|503)(?!-)")),
    continuation=_MULTILINE_REPLY,
)
LINE_PROTOCOLS = {
    "smtp": _SMTP,
    "submission": _SMTP,
    "pop": _POP,
    "pops": _POP,
    "imap": _IMAP,
    "imaps": _IMAP,
    "nntp": LineProtocol("2"),
    "redis": LineProtocol("", (("AUTH {login} {passwd}", r"\+OK"),), (("PING", r"\+PONG"),), quote_credentials=True),
}
TLS_PROTOCOLS = ("pops", "imaps")


async def check_line_protocol(check: HealthCheck) -> CheckResult:
    async with open_stream(check, tls=check.kind in TLS_PROTOCOLS) as (reader, writer):
        await run_dialog(check, LINE_PROTOCOLS[check.kind], reader, writer)
        writer.write(LINE_PROTOCOLS[check.kind].goodbye.encode() + b"\r\n")  # what it says to that proves nothing more
    return make_result(True, "server-well")


async def run_dialog(
    check: HealthCheck, protocol: LineProtocol, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """All but the goodbye. Raises Failure."""
    if protocol.greeting:
        await expect_line(reader, protocol.greeting, protocol.continuation)
    credentials = {"login": check.login, "passwd": check.passwd}
    if protocol.quote_credentials:
        credentials = {
            name: '"' + re.sub(r'(["\\])', r"\\\1", text) + '"' if text else "" for name, text in credentials.items()
        }
    for line, expected in protocol.login if check.login or check.passwd else ():
        writer.write(os.fsencode(line.format_map(credentials)) + b"\r\n")
        try:
            await expect_line(reader, expected, protocol.continuation)
        except CheckFailedError as failure:
            if failure.result.code == "server-said":
                raise CheckFailedError("server-login") from None
            raise
    for line, expected in protocol.commands:
        writer.write(line.encode() + b"\r\n")
        await expect_line(reader, expected, protocol.continuation)


async def expect_line(reader: asyncio.StreamReader, expected: str, continuation: str = "(?!)") -> str:
    """The first line that is not one of `more`, if it begins as `good` says."""
    while line := await reader.readline():
        text = line.decode("utf-8", "replace").rstrip("\r\n")
        if re.match(expected, text, re.IGNORECASE):
            return text
        if not re.match(continuation, text, re.IGNORECASE):
            raise CheckFailedError("server-said", said=sanitize_reply(text))
    raise EOFError


async def check_simpletcp(check: HealthCheck) -> CheckResult:
    """Sends the request, and reads until a line has what is awaited: without `receive`, any line. Our side of the
    connection stays open, since many servers hang up when it ends.
    """
    async with open_stream(check) as (reader, writer):
        writer.write(os.fsencode(check.request.replace("\\r", "\r").replace("\\n", "\n")))
        partial = b""
        while chunk := await reader.read(MAX_LINE_BYTES):
            lines = (partial + chunk).splitlines(keepends=True)
            if any(matches_expected(check, line) for line in lines):
                return make_result(True, "server-well")
            partial = b"" if lines[-1].endswith(b"\n") else lines[-1][-MAX_LINE_BYTES:]
    if not check.receive:
        raise EOFError
    return mismatch_result(check)
