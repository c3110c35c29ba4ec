"""Test what happens to signals and errors after the daemon has exited for a hot restart."""

from __future__ import annotations

import ctypes
import os
import signal
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.daemon.real_node import START_TIMEOUT_S, RealNode, running_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until

pytestmark = pytest.mark.slow

PIDFD_GETFD = 438  # the same system call number on amd64 and arm64


def duplicate_channel(daemon: int) -> socket.socket:
    """Return a copy of the daemon's end of its channel to pulse."""
    argv = Path(f"/proc/{daemon}/cmdline").read_text().split("\0")
    channel_fd = int(argv[argv.index("--fd") + 1])
    pidfd = os.pidfd_open(daemon)
    copy = ctypes.CDLL(None, use_errno=True).syscall(PIDFD_GETFD, pidfd, channel_fd, 0)
    os.close(pidfd)
    assert copy >= 0, os.strerror(ctypes.get_errno())
    return socket.socket(fileno=copy)


@contextmanager
def pause_before_handover(node: RealNode) -> Iterator[int]:
    """Begin a hot restart, and suspend pulse once its daemon has exited. Yield the successor's PID."""
    pulse = node.pulse_pid()
    daemon = node.daemon_pid()
    # Pulse hands over 100 ms after the channel closes. A busy machine can miss that, so the copy keeps it open.
    with duplicate_channel(daemon):
        os.kill(pulse, signal.SIGUSR2)
        until(lambda: not Path(f"/proc/{daemon}").exists(), START_TIMEOUT_S)
        os.kill(pulse, signal.SIGSTOP)
    assert node.pulse_pid() == pulse
    children = Path(f"/proc/{pulse}/task/{pulse}/children").read_text().split()
    (successor,) = (pid for pid in children if "hbcore.cli.hbcored" in Path(f"/proc/{pid}/cmdline").read_text())
    yield int(successor)
    os.kill(pulse, signal.SIGCONT)


@in_namespace
def test_signals_reach_the_successor() -> None:
    with running_node() as node:
        pulse = node.pulse_pid()
        with pause_before_handover(node) as successor:
            os.kill(pulse, signal.SIGHUP)
            os.kill(pulse, signal.SIGUSR2)
        until(lambda: node.has_event("authkeys-reloaded"), START_TIMEOUT_S)
        until(lambda: node.pulse_pid() not in (0, pulse, successor), START_TIMEOUT_S)


@in_namespace
def test_failed_successor_is_logged_and_a_new_request_is_kept() -> None:
    with running_node() as node:
        pulse = node.pulse_pid()
        with pause_before_handover(node) as successor:
            os.kill(successor, signal.SIGKILL)
            until(lambda: not os.listdir(f"/proc/{successor}/fd"))
            os.kill(pulse, signal.SIGUSR2)
        until(lambda: node.has_event("reload-failed"), START_TIMEOUT_S)
        until(lambda: node.pulse_pid() not in (0, pulse), START_TIMEOUT_S)
