"""Run hbtui in a pseudo terminal against a node process."""

from __future__ import annotations

import contextlib
import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import sys
import tempfile
import termios
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.support.processes.tree import descendant_pids

CURSOR_QUERY = b"\x1b[6n"
HBTUI = [sys.executable, "-m", "hbtui"]


@contextlib.contextmanager
def fake_node(scenario: str = "healthy") -> Iterator[tuple[Path, subprocess.Popen[str]]]:
    """Start `node_process` with one of its scenarios, and yield its control socket and its process."""
    with tempfile.TemporaryDirectory() as directory:
        socket = Path(directory) / "hbcore.sock"
        command = [sys.executable, "-m", "tests.support.tui.node_process", str(socket), scenario]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                assert process.stdout is not None and process.stdout.readline() == "ready\n"
                yield socket, process
            finally:
                process.send_signal(signal.SIGCONT)
                process.kill()


class Terminal:
    """A program, by default hbtui, in its own pseudo terminal. `out` accumulates its output."""

    def __init__(
        self, *arguments: str, size: tuple[int, int] = (80, 24), program: Sequence[str] = HBTUI, **env: str
    ) -> None:
        self.master, slave = pty.openpty()
        fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", size[1], size[0], 0, 0))
        environment = {k: v for k, v in os.environ.items() if k not in ("NO_COLOR", "COLORTERM")}
        environment |= {"TERM": "xterm-256color", "LANG": "C.UTF-8", "PYTHONPATH": os.getcwd(), **env}
        environment["PYTHONFAULTHANDLER"] = "1"
        self.started = time.monotonic()
        self.process = subprocess.Popen(
            [*program, *arguments], stdin=slave, stdout=slave, stderr=slave, env=environment, start_new_session=True
        )
        os.close(slave)
        self.out = b""
        self.queries_answered = 0

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.master)

    def read(self, seconds: float) -> None:
        if select.select([self.master], [], [], seconds)[0]:
            with contextlib.suppress(OSError):  # EIO: the other side is closed
                self.out += os.read(self.master, 1 << 16)

    def until(self, text: bytes | re.Pattern[bytes], seconds: float = 60.0, after: int = 0) -> float:
        """Wait until `text` appears in `out` from the offset `after`, and return the elapsed seconds."""
        start = time.monotonic()
        pattern = re.compile(re.escape(text)) if isinstance(text, bytes) else text
        while not pattern.search(self.out, after):
            assert time.monotonic() - start < seconds, f"no {text!r}; {self._abort_and_describe()}"
            self.read(0.05)
        return time.monotonic() - start

    def wait_exit(self, seconds: float = 60.0) -> int:
        """Wait for the program to exit, read its remaining output into `out`, and return its exit status."""
        start = time.monotonic()
        while self.process.poll() is None:
            assert time.monotonic() - start < seconds, f"it does not end; {self._abort_and_describe()}"
            self.read(0.02)
        while select.select([self.master], [], [], 0)[0]:
            before = len(self.out)
            self.read(0)
            if len(self.out) == before:
                break
        return self.process.returncode

    def _abort_and_describe(self) -> str:
        """Return the state of a program that seems to hang: its processes, their Python stacks and the last output."""
        pids = [self.process.pid, *descendant_pids(self.process.pid)]
        listing = ["ps", "-o", "pid,stat,wchan,args", "-p", ",".join(map(str, pids))]
        processes = subprocess.run(listing, capture_output=True, text=True, check=False).stdout
        before = self.out
        for pid in reversed(pids):  # the shell last, because the terminal closes with it
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGABRT)
            time.sleep(0.5)
            self.read(0)
        stacks = self.out[len(before) :].decode(errors="replace")
        return f"processes:\n{processes}\n{stacks}\noutput: {before[-2000:]!r}"

    def type(self, text: str) -> None:
        os.write(self.master, text.encode())

    def answer_cursor_queries(self) -> None:
        """Answer all pending cursor position queries, as a terminal does after drawing the preceding output."""
        queries = self.out.count(CURSOR_QUERY)
        self.type("\x1b[1;1R" * (queries - self.queries_answered))
        self.queries_answered = queries
