"""What a program of the system prints when asked.

Owns the bounds on such a question. Invariant: no more than LIMIT bytes are read and no more than PATIENCE_S waited, and
the program is gone afterwards. Must not know what is looked for.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import Future

GONE_S = 1.0  # a killed process that does not end by then hangs in the kernel, and nobody waits for it
LIMIT = 4 << 20  # bytes; more are not read
PATIENCE_S = 2.0


async def asked(*argv: str) -> bytes | None:
    """Its output; None where there is no such program, it failed, or it took too long."""
    try:
        process = await asyncio.create_subprocess_exec(
            *argv, stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL,
            limit=LIMIT,
        )  # fmt: skip
    except OSError:
        return None
    assert process.stdout is not None
    text, whole = bytearray(), False
    try:
        async with asyncio.timeout(PATIENCE_S):
            while len(text) < LIMIT and (more := await process.stdout.read(LIMIT - len(text))):
                text += more
            whole = len(text) < LIMIT and await process.wait() == 0
    except TimeoutError:
        pass
    finally:
        end(process)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(GONE_S):
                await process.wait()
    return bytes(text) if whole else None


async def told(
    argv: Sequence[str], said: bytes, seconds: float, environment: Mapping[str, str] | None = None, *,
    goes_on: bool = False,
) -> bytes:  # fmt: skip
    """Start a helper process, write `said` to its stdin and return its first line of output.

    The helper may keep running after it has answered and, with `goes_on`, also after a timeout or cancellation. It may
    therefore outlive the event loop, so a thread owns its pipes and reaps it: an asyncio transport can only be leaked
    or closed, and closing it kills the process.

    Raises:
        OSError: The helper could not start, or closed stdout before a complete line.
        TimeoutError: No line arrived within `seconds`.
    """
    process = subprocess.Popen(  # noqa: ASYNC220 - asyncio starts its subprocesses in the same way
        argv, env=environment, start_new_session=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    first_line: Future[bytes] = Future()
    first_line.set_running_or_notify_cancel()  # from now on, cancellation cannot make set_result() fail
    threading.Thread(target=_run_helper, args=(process, said, first_line), daemon=True).start()
    try:
        async with asyncio.timeout(seconds):
            answer = await asyncio.wrap_future(first_line)
    except (TimeoutError, asyncio.CancelledError):
        if not goes_on:
            process.kill()
        raise
    if not answer.endswith(b"\n"):
        raise OSError(f"{argv[-1]}: no answer")
    return answer.rstrip()


def _run_helper(process: subprocess.Popen[bytes], request: bytes, first_line: Future[bytes]) -> None:
    assert process.stdin is not None and process.stdout is not None, "both are pipes"
    with process:
        with contextlib.suppress(BrokenPipeError), process.stdin:
            process.stdin.write(request)
        first_line.set_result(process.stdout.readline(LIMIT))
        while process.stdout.readline(LIMIT):  # a closed or full pipe would disturb the helper
            pass


def end(process: asyncio.subprocess.Process) -> None:
    """SIGKILL, where it has not ended yet. `process.kill` asks for the exit status first, and takes it away from
    whoever waits: asyncio then reports 255 and an unknown child.
    """
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, signal.SIGKILL)
