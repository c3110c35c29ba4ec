"""Does an FTP server let us in, and give the file that it should?"""

from __future__ import annotations

import os
import re

from msgspec.structs import replace

from hbcore.lvs.checks.base import MAX_BODY, Answer, Check, Failure, answer, found
from hbcore.lvs.checks.line_protocols import FTP, converse, heard
from hbcore.lvs.checks.stream import body_of, opened


async def ftp(check: Check) -> Answer:
    """Without `request`, a server that lets us in is healthy."""
    check = replace(check, login=check.login or "anonymous", passwd=check.passwd or "hbcored@localhost")
    async with opened(check) as (reader, writer):
        await converse(check, FTP, reader, writer)
        if not check.request:
            writer.write(b"QUIT\r\n")
            return answer(True, "server-well")
        # The address that PASV names is not used: behind a router it is a foreign one.
        writer.write(b"EPSV\r\n" if ":" in check.ip else b"PASV\r\n")
        place = await heard(reader, "22[79] ", FTP.more)
        port = re.search(r"\|(\d+)\|\)|,(\d+),(\d+)\D*$", place)
        if port is None:
            raise ValueError(place)
        number = int(port[1]) if port[1] else int(port[2]) * 256 + int(port[3])
        async with opened(check, port=number) as (data, _):
            writer.write(b"RETR /" + os.fsencode(check.request.lstrip("/")) + b"\r\n")
            await heard(reader, r"1\d\d(?!-)", FTP.more)
            body = await body_of(data)
        if len(body) < MAX_BODY:
            await heard(reader, r"2\d\d(?!-)", FTP.more)
        writer.write(b"QUIT\r\n")
    if not body:
        raise Failure("server-empty")
    return found(check, body)
