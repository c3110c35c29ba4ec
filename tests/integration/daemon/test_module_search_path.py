"""Test that hbcored, which runs as root, never imports modules from the working directory.

The directory holds decoy modules that write to a marker file when they are imported.
"""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from tests.support.daemon.real_node import START_TIMEOUT_S, running_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until

DECOY_SOURCE = "open({mark!r}, 'a').write(__name__ + '\\n')\n"
MODULES = ("signal.py", "socket.py", "msgspec.py", "asyncio/__init__.py", "hbcore/__init__.py")


@pytest.mark.system
@in_namespace
def test_no_process_imports_from_the_working_directory() -> None:
    """This covers pulse, its daemon, a successor, and the daemon that replaces a killed pulse."""

    def prepare(directory: Path) -> None:
        for name in MODULES:
            (directory / name).parent.mkdir(exist_ok=True)
            (directory / name).write_text(DECOY_SOURCE.format(mark=str(directory / "caught")))
        os.chdir(directory)

    with running_node(prepare=prepare) as node:
        first = node.pulse_pid()
        os.kill(first, signal.SIGUSR2)
        until(lambda: node.pulse_pid() not in (0, first) and node.daemon_pid(), START_TIMEOUT_S)
        until(lambda: node.has_event("daemon-reloaded"), START_TIMEOUT_S)
        successor, daemon = node.pulse_pid(), node.daemon_pid()
        os.kill(successor, signal.SIGKILL)
        until(lambda: node.pulse_pid() == daemon and node.has_event("daemon-reloaded"), START_TIMEOUT_S)
        for pid in (daemon, node.daemon_pid()):
            assert os.readlink(f"/proc/{pid}/cwd") == "/"
        assert not (node.directory / "caught").exists(), (node.directory / "caught").read_text()
        os.chdir("/")
