"""What takes our words may fail or hold them: that is never our end, and never a reason to wait."""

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
MOST = async_writer.MAX_QUEUED_BYTES // len(LINE)


def test_what_finds_no_room_is_counted_and_told_in_its_place() -> None:
    """A reader that begins late, as a disk does that stood still."""
    reader, writer = os.pipe()
    begins = threading.Event()

    def write(line: bytes) -> None:
        begins.wait()
        async_writer.write_all(writer, line)

    out = async_writer.AsyncWriter(write, lambda count: b"%d lost\n" % count)
    for _ in range(MOST + 7):
        out.put(LINE)
    assert not out.flush(0)
    begins.set()
    with open(reader, "rb") as pipe:
        read = [pipe.readline() for _ in range(MOST + 1)]
        assert read == [LINE] * MOST + [b"7 lost\n"]
        assert out.flush(60)
        out.put(b"again\n")
        assert pipe.readline() == b"again\n"
    assert out.flush(60)
    os.close(writer)


def test_a_descriptor_that_somebody_made_non_blocking_gets_all() -> None:
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    sent = threading.Thread(target=async_writer.write_all, args=(writer, LINE * 500))
    sent.start()
    with open(reader, "rb") as pipe:
        assert pipe.read(len(LINE) * 500) == LINE * 500
    sent.join()
    os.close(writer)


# -- a process that goes on talking ------------------------------------------------------------------------------------

TALKS = """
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
    """A pipe without a reader: EPIPE, as a journald that was stopped."""
    reader, writer = os.pipe()
    os.close(reader)
    yield writer
    os.close(writer)


@contextmanager
def hung_up() -> Iterator[int]:
    """A terminal whose SSH session is lost: EIO."""
    master, slave = pty.openpty()
    os.close(master)
    yield slave
    os.close(slave)


@contextmanager
def full() -> Iterator[int]:
    """A full disk: ENOSPC (full(4))."""
    with open("/dev/full", "wb", buffering=0) as file:
        yield file.fileno()


@contextmanager
def unread() -> Iterator[int]:
    """A pipe that nobody reads, and that waits."""
    reader, writer = os.pipe()
    yield writer
    assert os.get_blocking(writer), "the others who have it would be surprised"
    os.close(writer)
    os.close(reader)


@pytest.mark.parametrize("stderr", [gone, hung_up, full, unread], ids=lambda made: made.__name__)
def test_a_process_outlives_its_standard_error(stderr: Callable[[], AbstractContextManager[int]]) -> None:
    """Also its exit status is its own, and it ends in time."""
    with stderr() as fd:
        argv = [sys.executable, "-c", TALKS]
        done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=fd, timeout=60, check=False)
    assert (done.stdout, done.returncode) == (b"alive", 1)


def test_all_ways_to_speak_lead_there() -> None:
    done = subprocess.run([sys.executable, "-c", TALKS], capture_output=True, text=True, timeout=60, check=False)
    lines = done.stderr.splitlines()
    assert [int(line.split()[-1]) for line in lines[:3000]] == list(range(3000))
    assert "by logging" in lines and any("by warnings" in line for line in lines)
    assert lines[-1] == "ValueError: the last word"


def test_a_closed_standard_error_is_nobody_elses_number() -> None:
    """Python has no sys.stderr then, and the first socket would get descriptor 2."""
    code = (
        "from hbcore.host.process import async_writer; import os; async_writer.install_async_stderr(str); "
        "print(os.readlink('/proc/self/fd/2'))"
    )
    argv = ["sh", "-c", '"$0" -c "$1" 2>&-', sys.executable, code]
    assert subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False).stdout == "/dev/null\n"
