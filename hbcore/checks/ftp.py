"""FTP health check: log in, and optionally download a file."""

from __future__ import annotations

import os
import re

from msgspec.structs import replace

from hbcore.checks.base import (
    MAX_BODY_BYTES,
    CheckFailedError,
    CheckResult,
    HealthCheck,
    evaluate_body,
    make_result,
)
from hbcore.checks.line_protocols import FTP, expect_line, run_dialog
from hbcore.checks.stream import open_stream, read_body


async def check_ftp(check: HealthCheck) -> CheckResult:
    """Log in, anonymously by default. If `check.request` names a file, download it and match its content."""
    check = replace(check, login=check.login or "anonymous", passwd=check.passwd or "hbcored@localhost")
    async with open_stream(check) as (reader, writer):
        await run_dialog(check, FTP, reader, writer)
        if not check.request:
            writer.write(b"QUIT\r\n")
            return make_result(True, "server-healthy")
        # The address in the PASV reply is ignored: behind NAT, it is not the real server's.
        writer.write(b"EPSV\r\n" if ":" in check.ip else b"PASV\r\n")
        reply = await expect_line(reader, "22[79] ", FTP.continuation)
        match = re.search(r"\|(\d+)\|\)|,(\d+),(\d+)\D*$", reply)
        if match is None:
            raise ValueError(reply)
        data_port = int(match[1]) if match[1] else int(match[2]) * 256 + int(match[3])
        async with open_stream(check, port=data_port) as (data_reader, _):
            writer.write(b"RETR /" + os.fsencode(check.request.lstrip("/")) + b"\r\n")
            await expect_line(reader, r"1\d\d(?!-)", FTP.continuation)
            body = await read_body(data_reader)
        if len(body) < MAX_BODY_BYTES:
            await expect_line(reader, r"2\d\d(?!-)", FTP.continuation)
        writer.write(b"QUIT\r\n")
    if not body:
        raise CheckFailedError("server-empty")
    return evaluate_body(check, body)
