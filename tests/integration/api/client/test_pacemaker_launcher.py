"""Test which hosts count as managed by Pacemaker."""

from __future__ import annotations

import fcntl
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.api.client import pacemaker_launcher
from hbcore.api.client.pacemaker_launcher import is_pacemaker_host
from hbcore.paths import LOCK_FILE


@pytest.fixture
def service(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    """Install Pacemaker's tools, and yield its socket, with a name that other tests do not react to."""
    name = f"cib_ro-{os.getpid()}"
    (tmp_path / "crm_mon").touch(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    monkeypatch.delenv("HBCORE_CONFIG", raising=False)
    monkeypatch.setattr(pacemaker_launcher, "COROSYNC_CONF", tmp_path / "corosync.conf")
    monkeypatch.setattr(pacemaker_launcher, "PACEMAKER_SOCKETS", (name,))
    with socket.socket(socket.AF_UNIX) as sock:
        sock.bind(f"\0{name}".ljust(108, "\0"))  # libqb may pad the name
        sock.listen()
        yield sock


def test_pacemakerd_counts_only_if_its_socket_is_reachable(service: socket.socket, tmp_path: Path) -> None:
    with subprocess.Popen([shutil.copy("/bin/sh", tmp_path / "pacemakerd")], stdin=subprocess.PIPE):
        assert is_pacemaker_host()
        service.close()
        assert not is_pacemaker_host()


@pytest.mark.usefixtures("service")
def test_running_hbcored_and_its_directory_take_precedence(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with (tmp_path / LOCK_FILE).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert not is_pacemaker_host()
    assert is_pacemaker_host()
    monkeypatch.setenv("HBCORE_CONFIG", str(tmp_path))
    assert not is_pacemaker_host()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_socket_of_another_user_is_ignored(service: socket.socket) -> None:
    listen = "import os, socket; os.setuid(65534); socket.socket(fileno=0).listen()"  # this sets the credentials
    subprocess.run([sys.executable, "-c", listen], stdin=service.fileno(), check=True)
    assert not is_pacemaker_host()
