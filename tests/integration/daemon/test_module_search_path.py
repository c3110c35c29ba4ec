"""Root runs our code and no other, wherever it stands when it types `hbcored`."""

from __future__ import annotations

import os
import signal
from pathlib import Path

from tests.support.daemon.real_node import START_TIMEOUT_S, running_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until

TRAP = "open({mark!r}, 'a').write(__name__ + '\\n')\n"
MODULES = ("signal.py", "socket.py", "msgspec.py", "asyncio/__init__.py", "hbcore/__init__.py")


@in_namespace
def test_nothing_in_the_current_folder_is_run() -> None:
    """By none of those that start one another: hbcored, its daemon, a successor, and the daemon that replaces it."""

    def prepare(place: Path) -> None:
        for name in MODULES:
            (place / name).parent.mkdir(exist_ok=True)
            (place / name).write_text(TRAP.format(mark=str(place / "caught")))
        os.chdir(place)

    with running_node(prepare=prepare) as node:
        first = node.pulse_pid()
        os.kill(first, signal.SIGUSR2)
        until(lambda: node.pulse_pid() not in (0, first) and node.daemon_pid(), START_TIMEOUT_S)
        until(lambda: node.has_event("daemon-resumed"), START_TIMEOUT_S)
        successor, daemon = node.pulse_pid(), node.daemon_pid()
        os.kill(successor, signal.SIGKILL)
        until(lambda: node.pulse_pid() == daemon and node.has_event("daemon-resumed"), START_TIMEOUT_S)
        for pid in (daemon, node.daemon_pid()):
            assert os.readlink(f"/proc/{pid}/cwd") == "/"
        assert not (node.directory / "caught").exists(), (node.directory / "caught").read_text()
        os.chdir("/")
