"""Test clients while hbcored holds its instance lock but has no control socket, as during a start or a reload."""

from __future__ import annotations

import asyncio
import fcntl
import os
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TextIO
from unittest.mock import AsyncMock, Mock, sentinel

import pytest

from hbcore.admin import local_daemon
from hbcore.admin.change.rollout import Rollout
from hbcore.api.client import transport
from hbcore.api.client.relay import encode_refusal, open_control_socket
from hbcore.api.errors import ControlError
from hbcore.api.schema import HelloParams
from hbcore.api.server.listener import SOCKET_NAME
from hbcore.cli.command import Invocation
from hbcore.cli.operate import metrics
from hbcore.paths import LOCK_FILE
from tests.support.forking import run_forked

SOCKET = Path(SOCKET_NAME)
NOBODY = 65534


@pytest.fixture(autouse=True)
def lock(monkeypatch: pytest.MonkeyPatch) -> Iterator[TextIO]:
    """Yield the locked file, in a runtime directory that is also the working directory. Like /run, it is on a tmpfs."""
    with TemporaryDirectory(dir="/dev/shm") as directory, chdir(directory), open(LOCK_FILE, "w") as file:
        monkeypatch.setenv("HBCORE_CONFIG", directory)
        monkeypatch.setenv("HBCORE_RUNTIME", directory)
        fcntl.flock(file, fcntl.LOCK_EX)
        yield file


def catch_code(call: Callable[[], object]) -> str:
    with pytest.raises(ControlError) as raised:
        call()
    return raised.value.code


def test_reloading_daemon_is_not_taken_for_a_stopped_one(lock: TextIO, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "READY_TIMEOUT_S", 0.2)
    assert catch_code(lambda: Rollout.from_config_dir(Path.cwd())) == "no-response"
    assert catch_code(lambda: open_control_socket(SOCKET, HelloParams())) == "no-response"
    lock.close()
    assert Rollout.from_config_dir(Path.cwd()) is None
    assert catch_code(lambda: open_control_socket(SOCKET, HelloParams())) == "no-daemon"


def test_client_connects_once_the_socket_listens() -> None:
    assert transport.try_connect(SOCKET, time.monotonic()) is None
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(SOCKET_NAME)
        assert transport.try_connect(SOCKET, time.monotonic()) is None
        server.listen()
        client = transport.try_connect(SOCKET, time.monotonic())
        assert client is not None
        client.close()


@pytest.mark.parametrize("call", [local_daemon.get_status, lambda: open_control_socket(SOCKET, HelloParams())])
def test_client_reconnects_if_the_old_daemon_exits_before_hello(call: Callable[[], object]) -> None:
    with socket.create_server(SOCKET_NAME, family=socket.AF_UNIX) as server, ThreadPoolExecutor() as pool:
        server.settimeout(5)
        code = pool.submit(catch_code, call)
        server.accept()[0].close()
        with server.accept()[0] as second:
            second.sendall(encode_refusal(ControlError("not-permitted", "refused by the new daemon")))
            assert code.result() == "not-permitted"


def test_status_request_is_repeated_after_a_disconnect(monkeypatch: pytest.MonkeyPatch) -> None:
    outcomes = [ControlError("lost", target="hbcored"), sentinel.status]
    monkeypatch.setattr(local_daemon, "call", Mock(side_effect=outcomes))
    assert local_daemon.get_status() is sentinel.status


def test_monitoring_query_is_repeated_after_a_disconnect(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metrics, "connect", Mock(return_value=nullcontext()))
    request = AsyncMock(side_effect=[ControlError("lost", target="hbcored"), sentinel.status])
    assert asyncio.run(metrics.query_as_viewer(Invocation(), request)) is sentinel.status


def test_user_who_cannot_read_the_lock_file_waits_too(lock: TextIO) -> None:
    def connect_as_viewer() -> None:
        if os.geteuid() == 0:
            os.setuid(NOBODY)
        assert transport.try_connect(SOCKET, time.monotonic()) is None
        fcntl.flock(lock, fcntl.LOCK_UN)
        assert catch_code(lambda: transport.try_connect(SOCKET, time.monotonic())) == "no-daemon"

    os.chmod(LOCK_FILE, 0)
    Path.cwd().chmod(0o711)
    assert run_forked(connect_as_viewer) == 0
