"""A program of the administrator says whether the server is healthy."""

from __future__ import annotations

import asyncio
import os
import shlex
import signal
from collections.abc import Sequence
from contextlib import suppress

from hbcore.lvs.checks.base import Answer, Check, answer


async def external(check: Check) -> Answer:
    """ldirectord(8): `checkcommand VIP VPORT RIP RPORT`, and 0 is success. Its children end with it."""
    argv = [*shlex.split(check.command or "true"), *check.arguments]
    if check.kind == "external-perl":
        argv.insert(0, "perl")
    status = await run(argv)
    return answer(status == 0, "server-command", command=argv[0], status=status)


async def run(argv: Sequence[str]) -> int:
    """Its exit status. Whoever gives up waiting ends it, and all that it started. Raises OSError."""
    quiet = asyncio.subprocess.DEVNULL
    process = await asyncio.create_subprocess_exec(
        *argv, stdin=quiet, stdout=quiet, stderr=quiet, start_new_session=True
    )
    try:
        return await process.wait()
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
