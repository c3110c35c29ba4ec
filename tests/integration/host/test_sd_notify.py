"""Test `SystemdNotifier` by reading its messages from a real datagram socket, as the service manager does."""

from __future__ import annotations

import os
import re
import shutil
import socket
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.host.sd_notify import SystemdNotifier
from hbcore.model.config import SECOND


@pytest.fixture(params=["path", "abstract"])
def manager(request: pytest.FixtureRequest) -> Iterator[tuple[socket.socket, str]]:
    folder = Path(tempfile.mkdtemp(prefix="notify-"))
    name = str(folder / "socket") if request.param == "path" else f"@hbcore-test-{os.getpid()}-{time.monotonic_ns()}"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(name.replace("@", "\0"))
        listener.setblocking(False)
        yield listener, name
    shutil.rmtree(folder)


def read_messages(listener: socket.socket) -> list[str]:
    messages = []
    while True:
        try:
            messages.append(listener.recv(1000).decode())
        except BlockingIOError:
            return messages


def test_ready_reloading_and_stopping_are_sent(manager: tuple[socket.socket, str]) -> None:
    listener, name = manager
    notifier = SystemdNotifier({"NOTIFY_SOCKET": name})
    notifier.notify_ready()
    before = time.monotonic_ns() // 1000
    notifier.notify_reloading()
    notifier.notify_ready()
    notifier.notify_stopping()
    first, reloading, again, last = read_messages(listener)
    assert (first, again, last) == ("READY=1", "READY=1", "STOPPING=1")
    match = re.fullmatch(r"RELOADING=1\nMONOTONIC_USEC=(\d+)", reloading)
    assert match is not None and before <= int(match[1]) <= time.monotonic_ns() // 1000


def test_successor_sends_its_main_pid(manager: tuple[socket.socket, str]) -> None:
    listener, name = manager
    SystemdNotifier({"NOTIFY_SOCKET": name}, successor=True).notify_ready()
    assert read_messages(listener) == [f"READY=1\nMAINPID={os.getpid()}"]


def test_watchdog_is_notified_every_half_interval_and_only_when_called(manager: tuple[socket.socket, str]) -> None:
    listener, name = manager
    notifier = SystemdNotifier({"NOTIFY_SOCKET": name, "WATCHDOG_USEC": "30000000", "WATCHDOG_PID": str(os.getpid())})
    for second in range(100, 161):
        if not 120 <= second < 150:
            notifier.notify_watchdog(second * SECOND)
    assert read_messages(listener) == ["WATCHDOG=1"] * 3  # at 100, 115, 150; not at 130 and 145
    notifier.notify_watchdog(161 * SECOND, force=True)
    assert read_messages(listener) == ["WATCHDOG=1"]


@pytest.mark.parametrize(
    "environ",
    [{}, {"WATCHDOG_USEC": "soon"}, {"WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "1"}, {"WATCHDOG_USEC": "0"}],
)
def test_no_watchdog_notification_without_valid_settings_for_this_process(
    manager: tuple[socket.socket, str], environ: dict[str, str]
) -> None:
    listener, name = manager
    notifier = SystemdNotifier({"NOTIFY_SOCKET": name, **environ})
    notifier.notify_watchdog(100 * SECOND)
    assert read_messages(listener) == []


def test_successor_notifies_the_watchdog_of_its_predecessor(manager: tuple[socket.socket, str]) -> None:
    listener, name = manager
    environ = {"NOTIFY_SOCKET": name, "WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "1"}
    SystemdNotifier(environ, successor=True).notify_watchdog(100 * SECOND)
    assert read_messages(listener) == ["WATCHDOG=1"]


def test_full_or_closed_notify_socket_does_not_block(manager: tuple[socket.socket, str]) -> None:
    listener, name = manager
    notifier = SystemdNotifier({"NOTIFY_SOCKET": name})
    for _ in range(5000):
        notifier.notify_ready()
    listener.close()
    notifier.notify_ready()


@pytest.mark.parametrize("where", ["", "relative", "vsock:2:1234", "/no/such/socket"])
def test_missing_or_unsupported_notify_socket_is_ignored(where: str) -> None:
    notifier = SystemdNotifier({"NOTIFY_SOCKET": where, "WATCHDOG_USEC": "1000"})
    notifier.notify_ready()
    notifier.notify_watchdog(SECOND)
