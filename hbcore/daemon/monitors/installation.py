"""Whether a daemon could be started again by what lies on the disk now.

A running hbcored outlives its files: a new Python of the distribution, or a package that was half removed, would show
only when a process dies, and then nobody manages the groups. Owns trying that, now and then, at low priority.
"""

from __future__ import annotations

import asyncio
import sys

from hbcore.host.process.run import end

FIRST_S, EVERY_S = 60.0, 600.0
PATIENCE_S = 60.0  # a machine that is busy proves nothing
NEEDED = "import hbcore.cli.hbcored, hbcore.daemon.startup"
TEXT = 4096


async def fault(program: str = sys.executable) -> str:
    """The last words of a new process that cannot import what it needs, "" where it can, or did not answer in time."""
    try:
        process = await asyncio.create_subprocess_exec(
            "nice", "-n", "10", program, "-P", "-c", NEEDED,
            stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.PIPE,
        )  # fmt: skip
    except OSError:  # no room for a process now
        return ""
    assert process.stderr is not None
    try:
        async with asyncio.timeout(PATIENCE_S):
            said = b""
            while more := await process.stderr.read(TEXT):
                said = (said + more)[-TEXT:]
            if await process.wait() == 0:
                return ""
            return (said.decode("utf-8", "replace").strip().splitlines() or ["?"])[-1]
    except TimeoutError:
        return ""
    finally:
        end(process)
        await process.wait()
