"""Test that a hung disk blocks only the threads that access it.

The tests simulate a file on a frozen file system with a FIFO that has no reader: open(2) blocks on both, and a FIFO
cannot leave a mount behind. A manual test with `fsfreeze -f` gave the same results, also with the state directory
frozen.
"""

from __future__ import annotations

import errno
import os
import signal
import threading
from pathlib import Path

import pytest

from hbcore.config.load import load_config
from hbcore.history.event_log import EventLog
from hbcore.host.process import async_writer
from hbcore.model.effects import LogEvent
from hbcore.pulse.loop import PulseLoop, PulseSettings, ReloadResult
from tests.support.daemon.real_node import START_TIMEOUT_S, prepared_node, running_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until


def test_blocked_log_file_does_not_block_the_event_log(tmp_path: Path) -> None:
    log = tmp_path / "ha-log"
    os.mkfifo(log)
    event_log = EventLog("node1", str(log), lambda event: None)
    for _ in range(3):
        event_log.write(LogEvent("leaving"))
    assert len(event_log.events) == 3
    with log.open("rb") as reader:
        assert sum(b": leaving: " in reader.readline() for _ in range(3)) == 3
    assert async_writer.flush_all(60)


def make_full_pipe() -> int:
    """Return the write end of a full pipe that is never read, so that any write blocks."""
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    try:
        while True:
            os.write(writer, b"x" * 1024)
    except BlockingIOError:
        os.set_blocking(writer, True)
    os.set_inheritable(reader, False)
    return writer


@pytest.mark.system
@in_namespace
def test_node_keeps_working_with_blocked_log_file_and_stderr() -> None:
    """The node starts its group, its daemon replaces a killed pulse, and it exits on SIGTERM."""
    with running_node(
        "logfile {place}/log\n", lambda directory: os.mkfifo(directory / "log"), stderr=make_full_pipe()
    ) as node:
        until(lambda: node.has_event("group-started"), START_TIMEOUT_S)
        first = node.pulse_pid()
        os.kill(first, signal.SIGKILL)
        until(lambda: node.pulse_pid() not in (0, first) and node.has_event("daemon-reloaded"), START_TIMEOUT_S)
        os.kill(node.pulse_pid(), signal.SIGTERM)
        until(lambda: not node.pids(), START_TIMEOUT_S)


@in_namespace
def test_failed_or_hung_authkeys_reload_does_not_block_pulse() -> None:
    """The first reload after SIGHUP fails and is logged. The second hangs, and pulse still exits on SIGTERM."""
    with prepared_node() as node:
        loaded = load_config(node.directory / "ha.d", "node1")
        assert loaded.config is not None and loaded.keys is not None, loaded.problems
        config, state, runtime = (node.directory / name for name in ("ha.d", "state", "run"))
        settings = PulseSettings("node1", loaded.config, loaded.keys, config, state, runtime, 1, 0)
        failed, reloading, exited, timed_out = (threading.Event() for _ in range(4))

        def reread(_: object) -> ReloadResult:
            if not failed.is_set():
                failed.set()
                raise OSError(errno.ESTALE, "Stale file handle")
            reloading.set()
            if not exited.wait(START_TIMEOUT_S):
                timed_out.set()
            return None, []

        def send_signals() -> None:
            until(lambda: node.has_event("daemon-started"), START_TIMEOUT_S)
            os.kill(os.getpid(), signal.SIGHUP)
            until(lambda: node.has_event("authkeys-invalid"), START_TIMEOUT_S)
            os.kill(os.getpid(), signal.SIGHUP)
            reloading.wait()
            os.kill(os.getpid(), signal.SIGTERM)

        threading.Thread(target=send_signals, daemon=True).start()
        assert PulseLoop(settings, reread).run() == 0
        exited.set()
        assert not timed_out.is_set()
