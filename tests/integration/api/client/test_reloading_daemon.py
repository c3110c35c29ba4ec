"""Test clients while hbcored holds its instance lock but has no control socket, as during a start or a reload."""

from __future__ import annotations

import fcntl
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TextIO

import pytest

from hbcore.admin import local_daemon
from hbcore.admin.change.rollout import Rollout
from hbcore.api.client import transport
from hbcore.api.client.relay import encode_refusal, open_control_socket
from hbcore.api.client.transport import connect_socket
from hbcore.api.errors import ControlError
from hbcore.api.schema.protocol import HelloParams
from hbcore.api.server.listener import SOCKET_NAME
from hbcore.paths import LOCK_FILE
from tests.support.api.hbctl import ServerThread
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
    assert catch_code(lambda: connect_socket(SOCKET)) == "no-response"
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(SOCKET_NAME)
        assert catch_code(lambda: connect_socket(SOCKET)) == "no-response"
        server.listen()
        connect_socket(SOCKET).close()


@pytest.mark.parametrize("call", [local_daemon.get_status, lambda: open_control_socket(SOCKET, HelloParams())])
def test_client_reconnects_if_the_old_daemon_exits_before_hello(call: Callable[[], object]) -> None:
    with socket.create_server(SOCKET_NAME, family=socket.AF_UNIX) as server, ThreadPoolExecutor() as pool:
        server.settimeout(5)
        code = pool.submit(catch_code, call)
        server.accept()[0].close()
        with server.accept()[0] as second:
            second.sendall(encode_refusal(ControlError("not-permitted", "refused by the new daemon")))
            assert code.result() == "not-permitted"


def relay_until_hello_is_answered(client: socket.socket, server_path: Path) -> None:
    """Let a client complete "hello" with the server, and disconnect it at its first request."""
    with client, socket.socket(socket.AF_UNIX) as server:
        server.connect(str(server_path))
        with client.makefile("rb") as requests, server.makefile("rb") as responses:
            client.sendall(responses.readline())
            server.sendall(requests.readline())
            client.sendall(responses.readline())
            assert requests.readline()


@pytest.mark.parametrize(
    ("command", "is_repeated"),
    [
        ("hbctl status", True),
        ("hbctl health", True),
        ("hbtui --json", True),
        ("hbctl standby --yes", False),
    ],
)
def test_only_queries_are_repeated_after_a_disconnect(command: str, is_repeated: bool) -> None:
    program, *arguments = command.split()
    argv = [str(Path(sys.executable).with_name(program)), *arguments]
    (runtime := Path.cwd() / "new").mkdir()
    with (
        closing(ServerThread(runtime)) as server,
        socket.create_server(SOCKET_NAME, family=socket.AF_UNIX) as old_socket,
        subprocess.Popen(argv, stdout=subprocess.DEVNULL) as process,
    ):
        old_socket.settimeout(60)
        client = old_socket.accept()[0]
        (runtime / SOCKET_NAME).replace(SOCKET)
        relay_until_hello_is_answered(client, SOCKET)
        assert process.wait(60) == (0 if is_repeated else 1)
        assert not server.cluster.actions


def test_user_who_cannot_read_the_lock_file_waits_too(lock: TextIO) -> None:
    def connect_as_viewer() -> None:
        if os.geteuid() == 0:
            os.setuid(NOBODY)
        assert catch_code(lambda: connect_socket(SOCKET)) == "no-response"
        fcntl.flock(lock, fcntl.LOCK_UN)
        assert catch_code(lambda: connect_socket(SOCKET)) == "no-daemon"

    os.chmod(LOCK_FILE, 0)
    Path.cwd().chmod(0o711)
    assert run_forked(connect_as_viewer) == 0
