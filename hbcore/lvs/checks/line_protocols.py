"""Services that speak in lines of text: what they say first, and what is sent and awaited.

Owns the table of these dialogues. Invariant: a server's answer to a password is never quoted, since some repeat it.
"""

from __future__ import annotations

import asyncio
import os
import re

from msgspec import Struct

from hbcore.lvs.checks.base import Answer, Check, Failure, answer, fits, other, quoted
from hbcore.lvs.checks.stream import MAX_LINE, opened


class Talk(Struct, frozen=True):
    """`login`, `asked`: what is sent, and how a good answer begins. `more`: lines that may come before it."""

    greeting: str = ""
    login: tuple[tuple[str, str], ...] = ()
    asked: tuple[tuple[str, str], ...] = ()
    goodbye: str = "QUIT"
    more: str = "(?!)"
    quotes: bool = False  # names and passwords are sent in quotes


_CODED = r"\d{3}-|\D"  # RFC 959, 4.2: a reply of several lines ends with its number and a blank
_MAIL = Talk(r"220(?!-)", more=_CODED)
_POP = Talk(r"\+OK", (("USER {login}", r"\+OK"), ("PASS {passwd}", r"\+OK")))
_IMAP = Talk(r"\* (OK|PREAUTH)", (("a LOGIN {login} {passwd}", "a OK"),), (), "b LOGOUT", r"\* (?!BYE)", quotes=True)
FTP = Talk(r"220(?!-)", (("USER {login}", r"(230|331)(?!-)"), ("PASS {passwd}", r"(2\d\d|503)(?!-)")), more=_CODED)
TALKS = {
    "smtp": _MAIL,
    "submission": _MAIL,
    "pop": _POP,
    "pops": _POP,
    "imap": _IMAP,
    "imaps": _IMAP,
    "nntp": Talk("2"),
    "redis": Talk("", (("AUTH {login} {passwd}", r"\+OK"),), (("PING", r"\+PONG"),), quotes=True),
}
ENCRYPTED = ("pops", "imaps")


async def talk(check: Check) -> Answer:
    async with opened(check, tls=check.kind in ENCRYPTED) as (reader, writer):
        await converse(check, TALKS[check.kind], reader, writer)
        writer.write(TALKS[check.kind].goodbye.encode() + b"\r\n")  # what it says to that proves nothing more
    return answer(True, "server-well")


async def converse(check: Check, plan: Talk, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """All but the goodbye. Raises Failure."""
    if plan.greeting:
        await heard(reader, plan.greeting, plan.more)
    named = {"login": check.login, "passwd": check.passwd}
    if plan.quotes:
        named = {name: '"' + re.sub(r'(["\\])', r"\\\1", text) + '"' if text else "" for name, text in named.items()}
    for line, good in plan.login if check.login or check.passwd else ():
        writer.write(os.fsencode(line.format_map(named)) + b"\r\n")
        try:
            await heard(reader, good, plan.more)
        except Failure as failure:
            if failure.answer.code == "server-said":
                raise Failure("server-login") from None
            raise
    for line, good in plan.asked:
        writer.write(line.encode() + b"\r\n")
        await heard(reader, good, plan.more)


async def heard(reader: asyncio.StreamReader, good: str, more: str = "(?!)") -> str:
    """The first line that is not one of `more`, if it begins as `good` says."""
    while line := await reader.readline():
        text = line.decode("utf-8", "replace").rstrip("\r\n")
        if re.match(good, text, re.IGNORECASE):
            return text
        if not re.match(more, text, re.IGNORECASE):
            raise Failure("server-said", said=quoted(text))
    raise EOFError


async def simpletcp(check: Check) -> Answer:
    """Sends the request, and reads until a line has what is awaited: without `receive`, any line. Our side of the
    connection stays open, since many servers hang up when it ends.
    """
    async with opened(check) as (reader, writer):
        writer.write(os.fsencode(check.request.replace("\\r", "\r").replace("\\n", "\n")))
        rest = b""
        while more := await reader.read(MAX_LINE):
            lines = (rest + more).splitlines(keepends=True)
            if any(fits(check, line) for line in lines):
                return answer(True, "server-well")
            rest = b"" if lines[-1].endswith(b"\n") else lines[-1][-MAX_LINE:]
    if not check.receive:
        raise EOFError
    return other(check)
