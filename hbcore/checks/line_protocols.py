"""Health checks for line-based protocols (SMTP, POP, IMAP, NNTP, Redis and the FTP login), and `simpletcp`.

Each protocol is described by a `LineProtocol`. A server's reply to a login command is never quoted in a message,
because some servers repeat the password.
"""

from __future__ import annotations

import asyncio
import os
import re

from msgspec import Struct

from hbcore.checks.base import (
    CheckFailedError,
    CheckResult,
    HealthCheck,
    make_result,
    matches_expected,
    mismatch_result,
    sanitize_reply,
)
from hbcore.checks.stream import MAX_LINE_BYTES, open_stream


class LineProtocol(Struct, frozen=True):
    """The dialog of one protocol. Patterns are case-insensitive regular expressions for the start of a line.

    Attributes:
        greeting: The pattern of the server's greeting, or "" if it sends none.
        login: Pairs of a command and the pattern of a successful reply, used only if credentials are configured. The
            commands may contain `{login}` and `{passwd}`.
        commands: Further pairs of a command and a pattern, used after the login.
        goodbye: The command that ends the session.
        continuation: The pattern of lines to skip while waiting for a reply. The default matches nothing.
        quote_credentials: Send the user name and password as quoted strings.
    """

    greeting: str = ""
    login: tuple[tuple[str, str], ...] = ()
    commands: tuple[tuple[str, str], ...] = ()
    goodbye: str = "QUIT"
    continuation: str = "(?!)"
    quote_credentials: bool = False


_MULTILINE_REPLY = r"\d{3}-|\D"  # RFC 959, 4.2: the last line of a reply starts with its code and a space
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
    """Check that the server completes the dialog of the protocol `check.kind`."""
    async with open_stream(check, tls=check.kind in TLS_PROTOCOLS) as (reader, writer):
        await run_dialog(check, LINE_PROTOCOLS[check.kind], reader, writer)
        writer.write(LINE_PROTOCOLS[check.kind].goodbye.encode() + b"\r\n")  # the reply is irrelevant
    return make_result(True, "server-healthy")


async def run_dialog(
    check: HealthCheck, protocol: LineProtocol, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Run a protocol's greeting, login and commands, but not its goodbye.

    Raises:
        CheckFailedError: The server refused the login or sent an unexpected reply.
        EOFError: The server closed the connection.
    """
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
            if failure.result.code == "server-response":
                raise CheckFailedError("server-login") from None
            raise
    for line, expected in protocol.commands:
        writer.write(line.encode() + b"\r\n")
        await expect_line(reader, expected, protocol.continuation)


async def expect_line(reader: asyncio.StreamReader, expected: str, continuation: str = "(?!)") -> str:
    """Return the first line that matches the pattern `expected`, skipping lines that match `continuation`.

    Raises:
        CheckFailedError: A line matches neither pattern.
        EOFError: The server closed the connection.
    """
    while line := await reader.readline():
        text = line.decode("utf-8", "replace").rstrip("\r\n")
        if re.match(expected, text, re.IGNORECASE):
            return text
        if not re.match(continuation, text, re.IGNORECASE):
            raise CheckFailedError("server-response", response=sanitize_reply(text))
    raise EOFError


async def check_simpletcp(check: HealthCheck) -> CheckResult:
    """Send `check.request`, then read until a line matches `check.receive`. If that is empty, any line does.

    The connection is not half-closed after the request, because many servers disconnect on EOF.
    """
    async with open_stream(check) as (reader, writer):
        writer.write(os.fsencode(check.request.replace("\\r", "\r").replace("\\n", "\n")))
        partial = b""
        while chunk := await reader.read(MAX_LINE_BYTES):
            lines = (partial + chunk).splitlines(keepends=True)
            if any(matches_expected(check, line) for line in lines):
                return make_result(True, "server-healthy")
            partial = b"" if lines[-1].endswith(b"\n") else lines[-1][-MAX_LINE_BYTES:]
    if not check.receive:
        raise EOFError
    return mismatch_result(check)
