"""Run system programs and helper processes with limits on their time and output."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from typing import Literal

from msgspec import Struct

KILL_TIMEOUT_S = 1.0  # a process that survives SIGKILL this long is stuck in the kernel, and is abandoned
MAX_OUTPUT_BYTES = 4 << 20
TIMEOUT_S = 2.0


class ProcessResult(Struct, frozen=True):
    """The outcome of `run_process`. `returncode` is None after a timeout, and negative if a signal ended the run."""

    returncode: int | None
    stdout: bytes
    stderr: bytes


class OutputCollector(asyncio.SubprocessProtocol):
    """A protocol that collects a child's output and reports its exit, even while descendants keep the pipes open."""

    def __init__(self, max_stdout: int, max_stderr: int) -> None:
        self.stdout, self.stderr = bytearray(), bytearray()
        self.overflowed = False
        self._max_stdout = max_stdout
        self._max_stderr = max_stderr
        self.exited = asyncio.Event()
        self.closed = asyncio.Event()
        self.finished = asyncio.Event()

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        if fd == 2:
            self.stderr += data
            del self.stderr[: -self._max_stderr]
        elif len(self.stdout) + len(data) > self._max_stdout:
            self.overflowed = True
            self.finished.set()
        else:
            self.stdout += data

    def process_exited(self) -> None:
        self.exited.set()
        self.finished.set()

    def connection_lost(self, exc: Exception | None) -> None:
        self.closed.set()


async def run_process(
    argv: Sequence[str],
    timeout_s: float | None,
    *,
    stdin: bytes = b"",
    env: Mapping[str, str] | None = None,
    max_stdout: int = 0,
    max_stderr: int = 0,
    kill: Literal["process", "group", "group-on-timeout"] = "process",
    preexec_fn: Callable[[], None] | None = None,
) -> ProcessResult:
    """Run a program with limits on its time and output.

    A process that survives SIGKILL, or a descendant that keeps a pipe open, delays the result by at most KILL_TIMEOUT_S
    each.

    Args:
        argv: The program and its arguments.
        timeout_s: Time limit in seconds, or None if the caller cancels the call instead.
        stdin: Its whole input.
        env: Its whole environment; by default that of this process.
        max_stdout: Bytes of standard output to accept; more counts as death by SIGKILL. 0 discards the output.
        max_stderr: Bytes to keep from the end of standard error. 0 discards it.
        kill: What receives SIGKILL. "process": the program, if it still runs when the call ends. "group": its process
            group, however the call ends. "group-on-timeout": its process group, but only if it exceeds a limit.
        preexec_fn: Called in the child before exec.

    Raises:
        OSError: The program could not be started.
    """
    output = OutputCollector(max_stdout, max_stderr)
    with _open_input(stdin) as input_fd:
        transport, _ = await asyncio.get_running_loop().subprocess_exec(
            lambda: output,
            *argv,
            stdin=input_fd,
            stdout=subprocess.PIPE if max_stdout else subprocess.DEVNULL,
            stderr=subprocess.PIPE if max_stderr else subprocess.DEVNULL,
            env=env,
            start_new_session=kill != "process",
            preexec_fn=preexec_fn,
        )
    cancelled = True
    try:
        await _wait_for_event(output.finished, timeout_s)
        returncode = transport.get_returncode()
        cancelled = False
    finally:
        if not (cancelled and kill == "group-on-timeout"):
            if kill == "group" or transport.get_returncode() is None:
                with contextlib.suppress(ProcessLookupError):  # not transport.kill(): see `kill_process`
                    (os.kill if kill == "process" else os.killpg)(transport.get_pid(), signal.SIGKILL)
            with contextlib.closing(transport):
                await _wait_for_event(output.exited, KILL_TIMEOUT_S)
                await _wait_for_event(output.closed, KILL_TIMEOUT_S)
    if output.overflowed:
        returncode = -signal.SIGKILL
    return ProcessResult(returncode, bytes(output.stdout), bytes(output.stderr))


@contextlib.contextmanager
def _open_input(data: bytes) -> Iterator[int]:
    """Yield a standard input for a child that already holds all of `data`.

    A pipe would stay empty if this process ended before writing to it, and a fence agent's default action is "reboot".
    """
    if not data:
        yield subprocess.DEVNULL
        return
    fd = os.memfd_create("hbcore-input")
    try:
        with open(fd, "wb", closefd=False) as file:
            file.write(data)
        os.lseek(fd, 0, os.SEEK_SET)
        yield fd
    finally:
        os.close(fd)


async def _wait_for_event(event: asyncio.Event, timeout_s: float | None) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            await event.wait()


async def capture_output(*argv: str) -> bytes | None:
    """Run a program and return its standard output.

    Returns None if the program cannot start, fails, or exceeds TIMEOUT_S or MAX_OUTPUT_BYTES.
    """
    try:
        result = await run_process(argv, TIMEOUT_S, max_stdout=MAX_OUTPUT_BYTES)
    except OSError:
        return None
    return result.stdout if result.returncode == 0 else None


async def call_helper(argv: Sequence[str], request: bytes, timeout_s: float, *, keep_running: bool = False) -> bytes:
    """Start a helper process and return its first line of output, without waiting for its exit.

    The helper may outlive the event loop, so a thread owns its pipes and reaps it: an asyncio transport can only be
    leaked or closed, and closing it kills the process.

    Args:
        argv: The helper's command line.
        request: Written to its stdin, which is then closed.
        timeout_s: How long to wait for the line.
        keep_running: Do not kill it on timeout or cancellation.

    Raises:
        OSError: The helper could not start, or closed stdout before a complete line.
        TimeoutError: No line arrived in time.
    """
    process = subprocess.Popen(  # noqa: ASYNC220 - asyncio starts its subprocesses in the same way
        argv, start_new_session=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    first_line: Future[bytes] = Future()
    first_line.set_running_or_notify_cancel()  # from now on, cancellation cannot make set_result() fail
    threading.Thread(target=_run_helper, args=(process, request, first_line), daemon=True).start()
    try:
        async with asyncio.timeout(timeout_s):
            reply = await asyncio.wrap_future(first_line)
    except (TimeoutError, asyncio.CancelledError):
        if not keep_running:
            process.kill()
        raise
    if not reply.endswith(b"\n"):
        raise OSError(f"{argv[-1]}: no response")
    return reply.rstrip()


def _run_helper(process: subprocess.Popen[bytes], request: bytes, first_line: Future[bytes]) -> None:
    assert process.stdin is not None and process.stdout is not None, "stdin and stdout must be pipes"
    with process:
        with contextlib.suppress(BrokenPipeError), process.stdin:
            process.stdin.write(request)
        first_line.set_result(process.stdout.readline(MAX_OUTPUT_BYTES))
        while process.stdout.readline(MAX_OUTPUT_BYTES):  # a closed or full pipe would disturb the helper
            pass


def kill_process(process: asyncio.subprocess.Process) -> None:
    """Send SIGKILL to a process unless it has already exited.

    `process.kill` polls for the exit status first and may reap the child. asyncio then warns about an unknown child
    process and reports status 255.
    """
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, signal.SIGKILL)
