"""A disk that stands still holds up nobody but the threads that write to it.

A FIFO that nobody reads stands for its file: open(2) waits there, as it does on a frozen file system, and no mount can
be left behind. With `fsfreeze -f` on a real one the same was seen by hand, with the state on it, too.
"""

from __future__ import annotations

import errno
import os
import signal
import threading
from pathlib import Path

from hbcore.config.load import load_config
from hbcore.daemon.event_log import EventLog
from hbcore.host.process import async_writer
from hbcore.model.effects import LogEvent
from hbcore.pulse.loop import PulseLoop, PulseSettings, ReloadResult
from tests.support.daemon.real_node import START_TIMEOUT_S, prepared_node, running_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until


def test_a_log_that_takes_nothing_does_not_hold_up_its_writer(tmp_path: Path) -> None:
    """A FIFO that nobody reads: open(2) waits, as it does for a frozen file system."""
    log = tmp_path / "ha-log"
    os.mkfifo(log)
    journal = EventLog("node1", str(log), lambda event: None)
    for _ in range(3):
        journal.write(LogEvent("leaving"))
    assert len(journal.events) == 3
    with log.open("rb") as reader:
        assert sum(b": leaving: " in reader.readline() for _ in range(3)) == 3
    assert async_writer.flush_all(60)


def stuffed() -> int:
    """A pipe that nobody reads, full: the first word would wait."""
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    try:
        while True:
            os.write(writer, b"x" * 1024)
    except BlockingIOError:
        os.set_blocking(writer, True)
    os.set_inheritable(reader, False)
    return writer


@in_namespace
def test_a_node_whose_words_nobody_takes_does_its_work() -> None:
    """It takes over what is its own, its daemon takes the place of a dead pulse, and it ends when it is told to."""
    with running_node("logfile {place}/log\n", lambda place: os.mkfifo(place / "log"), stderr=stuffed()) as node:
        until(lambda: node.has_event("group-started"), START_TIMEOUT_S)
        first = node.pulse_pid()
        os.kill(first, signal.SIGKILL)
        until(lambda: node.pulse_pid() not in (0, first) and node.has_event("daemon-resumed"), START_TIMEOUT_S)
        os.kill(node.pulse_pid(), signal.SIGTERM)
        until(lambda: not node.pids(), START_TIMEOUT_S)


@in_namespace
def test_files_that_cannot_be_read_hold_up_no_heartbeat() -> None:
    """SIGHUP has authkeys read again. Where that fails it is told, and the next SIGHUP reads again.

    Pulse hears and obeys SIGTERM while that waits for the disk.
    """
    with prepared_node() as node:
        files = load_config(node.directory / "ha.d", "node1")
        assert files.config is not None and files.keys is not None, files.problems
        config, state, runtime = (node.directory / name for name in ("ha.d", "state", "run"))
        start = PulseSettings("node1", files.config, files.keys, config, state, runtime, 1, 0)
        failed, asked, ended, late = (threading.Event() for _ in range(4))

        def reread() -> ReloadResult:
            if not failed.is_set():
                failed.set()
                raise OSError(errno.ESTALE, "Stale file handle")
            asked.set()
            if not ended.wait(START_TIMEOUT_S):
                late.set()
            return None, []

        def steer() -> None:
            until(lambda: node.has_event("daemon-started"), START_TIMEOUT_S)
            os.kill(os.getpid(), signal.SIGHUP)
            until(lambda: node.has_event("keys-kept"), START_TIMEOUT_S)
            os.kill(os.getpid(), signal.SIGHUP)
            asked.wait()
            os.kill(os.getpid(), signal.SIGTERM)

        threading.Thread(target=steer, daemon=True).start()
        assert PulseLoop(start, reread).run() == 0
        ended.set()
        assert not late.is_set()
