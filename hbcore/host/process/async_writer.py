"""Write log lines without blocking, and without failing when the reader goes away.

Each destination has a bounded queue and a thread that drains it and exits when it stays empty. A stalled disk, a lost
terminal or a full pipe blocks only that thread. Long-running processes also send `sys.stderr` through such a queue.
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

MAX_QUEUED_BYTES = 1 << 20  # per destination; an empty queue also accepts a longer line
EXIT_FLUSH_TIMEOUT_S = 1.0  # for lines that are still queued at exit
# Starting a thread blocks the caller until the thread is scheduled, so a burst of lines must not start one for each.
IDLE_TIMEOUT_S = 1.0

DropNoticeFormatter = Callable[[int], bytes]  # formats the number of dropped lines as a line, including the newline

_writers: weakref.WeakSet[AsyncWriter] = weakref.WeakSet()


class AsyncWriter:
    """A bounded queue of lines that a background thread writes to one destination.

    Args:
        write: Called in the thread with one complete line at a time. It may block, and it may raise OSError.
        format_dropped: Builds the notice that is written in place of lines that did not fit into the queue.
    """

    def __init__(self, write: Callable[[bytes], None], format_dropped: DropNoticeFormatter) -> None:
        self._write = write
        self._format_dropped = format_dropped
        self._lines: deque[bytes] = deque()
        self._queued_bytes = self._dropped = 0
        self._busy = False  # a line is queued or being written
        self._has_thread = False
        self._condition = threading.Condition()  # reentrant, because a destructor or signal handler may also write
        _writers.add(self)

    def put(self, line: bytes) -> None:
        """Queue a line, or count it as dropped if the queue is full. This never waits for I/O or raises."""
        with self._condition:
            if self._queued_bytes and self._queued_bytes + len(line) > MAX_QUEUED_BYTES:
                self._dropped += 1
            else:
                self._queue_drop_notice()
                self._append(line)
            self._busy = True
            if self._has_thread:
                self._condition.notify_all()
                return
            self._has_thread = True
        try:
            threading.Thread(target=self._run, name="outlet", daemon=True).start()
        except RuntimeError:  # no thread is available; the next line retries
            self._busy = self._has_thread = False

    def flush(self, timeout_s: float) -> bool:
        """Wait until all queued lines are written. Return False on timeout."""
        with self._condition:
            return self._condition.wait_for(lambda: not self._busy, timeout_s)

    def _append(self, line: bytes) -> None:
        self._lines.append(line)
        self._queued_bytes += len(line)

    def _queue_drop_notice(self) -> None:
        if self._dropped:
            count = self._dropped
            self._dropped = 0
            self._append(self._format_dropped(count))

    def _run(self) -> None:
        # Leave signals to the main thread. Also, SIGTTOU would stop the process on a terminal with `stty tostop`.
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        while True:
            with self._condition:
                if not self._lines:
                    self._queue_drop_notice()
                if not self._lines:
                    self._busy = False
                    self._condition.notify_all()
                    if not self._condition.wait_for(lambda: self._lines, IDLE_TIMEOUT_S):
                        self._has_thread = False
                        return
                line = self._lines.popleft()
            with contextlib.suppress(OSError):
                self._write(line)
            with self._condition:
                self._queued_bytes -= len(line)


def flush_all(timeout_s: float = EXIT_FLUSH_TIMEOUT_S) -> bool:
    """Flush all writers of this process within one shared timeout. Return False if it expires."""
    deadline = time.monotonic() + timeout_s
    return all(writer.flush(max(0.0, deadline - time.monotonic())) for writer in _writers)


def write_all(fd: int, data: bytes) -> None:
    """Write all of `data`, even if another process has made the open file non-blocking.

    Raises:
        OSError: The write failed.
    """
    view = memoryview(data)
    while view:
        try:
            view = view[os.write(fd, view) :]
        except BlockingIOError:
            poller = select.poll()
            poller.register(fd, select.POLLOUT)
            poller.poll()


class _AsyncWriterStream(io.RawIOBase):
    """The raw stream beneath a line-buffered TextIOWrapper, which passes on each line together with its newline."""

    def __init__(self, writer: AsyncWriter) -> None:
        self._writer = writer

    def writable(self) -> bool:
        return True

    def write(self, data: object) -> int:
        line = bytes(data)  # type: ignore[call-overload]  # accepts any buffer
        self._writer.put(line)
        return len(line)


def install_async_stderr(format_dropped: Callable[[int], str]) -> None:
    """Send `sys.stderr` through an `AsyncWriter`, including tracebacks, warnings and logging.

    The descriptor itself stays blocking, because O_NONBLOCK would affect every process that shares the terminal.
    `format_dropped` turns a number of dropped lines into a notice, without a newline.
    """
    reopen_closed_streams()
    writer = AsyncWriter(lambda line: write_all(2, line), lambda count: f"{format_dropped(count)}\n".encode())
    sys.stderr = io.TextIOWrapper(_AsyncWriterStream(writer), "utf-8", "backslashreplace", line_buffering=True)
    atexit.register(flush_all)


def exit_now(status: int) -> NoReturn:
    """Flush the writers and exit, even if other threads are blocked.

    A thread that waits for a frozen file system cannot be killed, and it keeps all descriptors open (observed with
    fsfreeze). They are therefore closed first, to release locks and to let peers see their sockets close.
    """
    flush_all()
    for name in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            os.close(int(name))
    os._exit(status)
