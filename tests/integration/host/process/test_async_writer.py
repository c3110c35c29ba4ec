"""Test that failing or blocked output neither terminates nor blocks the process that writes it."""

from __future__ import annotations

import os
import pty
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

import pytest

from hbcore.host.process import async_writer

LINE = b"x" * 1023 + b"\n"
MAX_LINES = async_writer.MAX_QUEUED_BYTES // len(LINE)


def test_lines_dropped_from_a_full_queue_are_replaced_by_a_count() -> None:
    """The output blocks at first, like a stalled disk."""
    reader, writer = os.pipe()
    unblocked = threading.Event()

    def write(line: bytes) -> None:
        unblocked.wait()
        async_writer.write_all(writer, line)

    out = async_writer.AsyncWriter(write, lambda count: b"%d lost\n" % count)
    for _ in range(MAX_LINES + 7):
        out.put(LINE)
    assert not out.flush(0)
    unblocked.set()
    with open(reader, "rb") as pipe:
        lines = [pipe.readline() for _ in range(MAX_LINES + 1)]
        assert lines == [LINE] * MAX_LINES + [b"7 lost\n"]
        assert out.flush(60)
        out.put(b"again\n")
        assert pipe.readline() == b"again\n"
    assert out.flush(60)
    os.close(writer)


def test_one_thread_writes_until_the_queue_stays_empty(monkeypatch: pytest.MonkeyPatch) -> None:
    threads: list[threading.Thread] = []
    out = async_writer.AsyncWriter(lambda line: threads.append(threading.current_thread()), lambda count: b"")
    for idle_timeout_s in (60, 60, 0):
        monkeypatch.setattr(async_writer, "IDLE_TIMEOUT_S", idle_timeout_s)
        out.put(LINE)
        assert out.flush(30)
    (first,) = set(threads)
    first.join(30)
    out.put(LINE)
    assert out.flush(30)
    assert threads[3] is not first


def test_write_all_writes_everything_to_a_non_blocking_descriptor() -> None:
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    sender = threading.Thread(target=async_writer.write_all, args=(writer, LINE * 500))
    sender.start()
    with open(reader, "rb") as pipe:
        assert pipe.read(len(LINE) * 500) == LINE * 500
    sender.join()
    os.close(writer)


# -- Asynchronous stderr in a real process -----------------------------------------------------------------------------

NOISY_PROGRAM = """
import logging, os, sys, warnings
from hbcore.host.process import async_writer
async_writer.install_async_stderr(str)
for n in range(3000):
    print("a line of some length, as events have them", n, file=sys.stderr, flush=True)
logging.getLogger("x").error("by logging")
warnings.warn("by warnings")
os.write(1, b"alive")
raise ValueError("the last word")
"""


@contextmanager
def gone() -> Iterator[int]:
    """Yield a pipe without a reader, as after journald has stopped. Writes fail with EPIPE."""
    reader, writer = os.pipe()
    os.close(reader)
    yield writer
    os.close(writer)


@contextmanager
def hung_up() -> Iterator[int]:
    """Yield a terminal whose SSH session has been lost. Writes fail with EIO."""
    master, slave = pty.openpty()
    os.close(master)
    yield slave
    os.close(slave)


@contextmanager
def full() -> Iterator[int]:
    """Yield /dev/full, which simulates a full disk. Writes fail with ENOSPC (full(4))."""
    with open("/dev/full", "wb", buffering=0) as file:
        yield file.fileno()


@contextmanager
def unread() -> Iterator[int]:
    """Yield a blocking pipe that is never read."""
    reader, writer = os.pipe()
    yield writer
    assert os.get_blocking(writer), "O_NONBLOCK would affect other processes that share the pipe"
    os.close(writer)
    os.close(reader)


@pytest.mark.parametrize("stderr", [gone, hung_up, full, unread], ids=lambda made: made.__name__)
def test_process_survives_broken_or_blocked_stderr(stderr: Callable[[], AbstractContextManager[int]]) -> None:
    """It also exits in time and with its own exit status."""
    with stderr() as fd:
        argv = [sys.executable, "-c", NOISY_PROGRAM]
        result = subprocess.run(argv, stdout=subprocess.PIPE, stderr=fd, timeout=60, check=False)
    assert (result.stdout, result.returncode) == (b"alive", 1)


def test_print_logging_warnings_and_tracebacks_all_reach_stderr() -> None:
    result = subprocess.run(
        [sys.executable, "-c", NOISY_PROGRAM], capture_output=True, text=True, timeout=60, check=False
    )
    lines = result.stderr.splitlines()
    assert [int(line.split()[-1]) for line in lines[:3000]] == list(range(3000))
    assert "by logging" in lines and any("by warnings" in line for line in lines)
    assert lines[-1] == "ValueError: the last word"


def test_closed_stderr_is_reopened_as_dev_null() -> None:
    """Otherwise Python has no sys.stderr, and the first socket would get descriptor 2."""
    code = (
        "from hbcore.host.process import async_writer; import os; async_writer.install_async_stderr(str); "
        "print(os.readlink('/proc/self/fd/2'))"
    )
    argv = ["sh", "-c", '"$0" -c "$1" 2>&-', sys.executable, code]
    assert subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False).stdout == "/dev/null\n"
