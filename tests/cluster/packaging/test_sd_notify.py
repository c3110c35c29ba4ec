"""hbcored's sd_notify messages from startup to shutdown, received on a real NOTIFY_SOCKET."""

from __future__ import annotations

import re
import socket
import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HBCORED, reset_cluster, until

pytestmark = pytest.mark.system

WATCHDOG_S = 2
MANAGED = ("env", "NOTIFY_SOCKET=/var/log/notify", f"WATCHDOG_USEC={WATCHDOG_S}000000", *HBCORED)


def test_notifications_cover_ready_watchdog_reload_new_main_pid_and_stop() -> None:
    with Cluster(command=MANAGED) as c, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(str(c.directory("node1", "log") / "notify"))
        listener.setblocking(False)
        messages: list[str] = []

        def find_message(pattern: str, after: int = 0) -> int:
            """Return the 1-based position of the first matching message after position `after`, or 0 if none yet."""
            try:
                while True:
                    messages.append(listener.recv(1000).decode())
            except BlockingIOError:
                pass
            return next((n + 1 for n, text in enumerate(messages) if n >= after and re.fullmatch(pattern, text)), 0)

        c.start()
        ready = until(lambda: find_message("READY=1"))
        assert messages[ready - 1 :].count("READY=1") == 1, messages
        reset_cluster(c)
        position = len(messages)
        started_at = time.monotonic()
        for _ in range(3):
            position = until(lambda after=position: find_message("WATCHDOG=1", after))  # type: ignore[misc]
        assert time.monotonic() - started_at < 2 * WATCHDOG_S + 1 + c.stalls.longest_ms(started_at) / 1000
        c.kill("node1", "pulse", "HUP")
        position = until(lambda: find_message(r"RELOADING=1\nMONOTONIC_USEC=\d+", position))
        position = until(lambda: find_message("READY=1", position))
        c.kill("node1", "pulse")  # the daemon becomes the new pulse and must report its PID
        position = until(lambda: find_message(r"READY=1\nMAINPID=\d+", position))
        main_pid = int(messages[position - 1].rpartition("=")[2])
        name = c.run("node1", "cat", f"/proc/{main_pid}/cmdline").out
        assert "hbcored" in name and "hbcore.daemon" not in name
        position = until(lambda: find_message("WATCHDOG=1", position))

        # The service manager saw its process exit and starts another, which reports the running PID and exits.
        pids = c.pids("node1", "pulse"), c.pids("node1", "daemon")
        second = c.run("node1", *MANAGED)
        assert second.code == 0 and f"already running (PID {main_pid}," in second.err
        position = until(lambda: find_message(rf"READY=1\nMAINPID={main_pid}", position))
        unmanaged = c.run("node1", *HBCORED)
        assert unmanaged.code == 1 and "already running" in unmanaged.err
        assert (c.pids("node1", "pulse"), c.pids("node1", "daemon")) == pids

        c.kill("node1", "pulse", "TERM")
        position = until(lambda: find_message("STOPPING=1", position))
        until(lambda: not c.pids("node1", "hbcore"))
        assert not find_message(r"READY=1.*", position), messages
