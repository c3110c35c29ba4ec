"""Lines for people, from a process that must neither wait for their reader nor end when the reader goes away.

Owns, for each place that is written to, a bounded queue and the thread that empties it; the thread ends when nothing is
left to write. Also owns `sys.stderr` of the processes that run for long. A disk that stands still, a terminal that is
gone or a pipe that nobody reads holds up that thread alone. Invariant: `put` never waits and never raises; lines that
found no room are counted, and the count is written in their place. Must not know what a line says.
"""

from __future__ import annotations

import atexit
import contextlib
import io
import os
import select
import signal
import sys
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable
from typing import NoReturn

from hbcore import reopen_closed_streams

MAX_QUEUED_BYTES = 1 << 20  # bytes that wait for one place, but for a line that is longer by itself
EXIT_FLUSH_TIMEOUT_S = 1.0  # for what still waits when the process ends

DropNoticeFormatter = Callable[[int], bytes]  # the line, with its end, that says how many are missing here

_writers: weakref.WeakSet[AsyncWriter] = weakref.WeakSet()


class AsyncWriter:
    """`write` gets whole lines, one after another, in a thread; it may wait, and raise OSError."""

    def __init__(self, write: Callable[[bytes], None], format_dropped: DropNoticeFormatter) -> None:
        self._write, self._format_dropped = write, format_dropped
        self._lines: deque[bytes] = deque()
        self._queued_bytes = self._dropped = 0
        self._busy = False
        self._condition = threading.Condition()  # reentrant, for a destructor or a signal may have a word to say, too
        _writers.add(self)

    def put(self, line: bytes) -> None:
        with self._condition:
            if self._queued_bytes and self._queued_bytes + len(line) > MAX_QUEUED_BYTES:
                self._dropped += 1
            else:
                self._queue_drop_notice()
                self._append(line)
            if self._busy:
                return
            self._busy = True
        try:
            threading.Thread(target=self._run, name="outlet", daemon=True).start()
        except RuntimeError:  # the system has no thread for us now; the next line tries again
            self._busy = False

    def flush(self, timeout_s: float) -> bool:
        """Waits until all is written; False where that takes longer."""
        with self._condition:
            return self._condition.wait_for(lambda: not self._busy, timeout_s)

    def _append(self, line: bytes) -> None:
        self._lines.append(line)
        self._queued_bytes += len(line)

    def _queue_drop_notice(self) -> None:
        if self._dropped:
            count, self._dropped = self._dropped, 0
            self._append(self._format_dropped(count))

    def _run(self) -> None:
        # Signals are the main thread's; and SIGTTOU would stop the process where a terminal has `stty tostop`.
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        while True:
            with self._condition:
                if not self._lines:
                    self._queue_drop_notice()
                if not self._lines:
                    self._busy = False
                    self._condition.notify_all()
                    return
                line = self._lines.popleft()
            with contextlib.suppress(OSError):
                self._write(line)
            with self._condition:
                self._queued_bytes -= len(line)


def flush_all(timeout_s: float = EXIT_FLUSH_TIMEOUT_S) -> bool:
    """As Outlet.drained, for all of this process together."""
    deadline = time.monotonic() + timeout_s
    return all(writer.flush(max(0.0, deadline - time.monotonic())) for writer in _writers)


def write_all(fd: int, data: bytes) -> None:
    """All of it, also where somebody made the open file non-blocking. Raises OSError."""
    view = memoryview(data)
    while view:
        try:
            view = view[os.write(fd, view) :]
        except BlockingIOError:
            poller = select.poll()
            poller.register(fd, select.POLLOUT)
            poller.poll()


class _AsyncWriterStream(io.RawIOBase):
    """What TextIOWrapper writes to: a line and its end come together."""

    def __init__(self, writer: AsyncWriter) -> None:
        self._writer = writer

    def writable(self) -> bool:
        return True

    def write(self, data: object) -> int:
        line = bytes(data)  # type: ignore[call-overload]  # any buffer
        self._writer.put(line)
        return len(line)


def install_async_stderr(format_dropped: Callable[[int], str]) -> None:
    """From now on whatever this process says on standard error goes by an Outlet: print, tracebacks, warnings, logging.

    The descriptor itself stays as it is, since others have it, too: a terminal that is made non-blocking is so for all.
    """
    reopen_closed_streams()
    writer = AsyncWriter(lambda line: write_all(2, line), lambda count: f"{format_dropped(count)}\n".encode())
    sys.stderr = io.TextIOWrapper(_AsyncWriterStream(writer), "utf-8", "backslashreplace", line_buffering=True)
    atexit.register(flush_all)


def exit_now(status: int) -> NoReturn:
    """Ends this process now, whatever its threads wait for.

    One that waits for a frozen file system cannot be ended, and all descriptors stay open with it (seen with fsfreeze):
    a socket whose end somebody waits for, a lock. So they are closed first.
    """
    flush_all()
    for name in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            os.close(int(name))
    os._exit(status)
