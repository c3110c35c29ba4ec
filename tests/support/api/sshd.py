"""A private sshd on loopback with throw-away keys."""

from __future__ import annotations

import asyncio
import contextlib
import getpass
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hbcore.api.server.server import ApiServer
from tests.support import programs
from tests.support.api.memory_backend import FakeBackend
from tests.support.cluster.queries import until
from tests.support.paths import ROOT

USER = getpass.getuser()
# bash reads ~/.bashrc for a remote command, unless it is nested. A test that kills a session must not interrupt the
# user's own startup code: pyenv, for example, then leaves a lock behind, for which every later session waits.
SKIP_BASHRC = "SHLVL=1"
TIMEOUT_S = 60.0  # generous, because only a failing test waits this long
HBCTL = f"env PYTHONPATH={ROOT} {sys.executable} -m hbcore.cli.hbctl"


def _reserve_port() -> socket.socket:
    """Return a socket that reserves a free port for sshd.

    The socket is bound but does not listen. While it is open, the kernel does not allocate the port to another socket.
    """
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind(("", 0))
    return sock


def _keygen(path: Path, *extra_args: str) -> None:
    argv = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "test", "-f", str(path), *extra_args]
    subprocess.run(argv, check=True, stdin=subprocess.DEVNULL)


class SshNode:
    """A node that is reachable over SSH: an sshd, an authorized key, and a control socket for `hbctl stdio`."""

    def __init__(self, directory: Path) -> None:
        self.dir = directory
        self._port_reservation = _reserve_port()
        self.port = int(self._port_reservation.getsockname()[1])
        self.cluster = FakeBackend()
        self.known_hosts = directory / "known_hosts"
        self.config = directory / "ssh_config"
        _keygen(directory / "host")
        _keygen(directory / "key")
        self.authorize_key()
        self.trust_host_key()
        self.write_ssh_config()
        self._sshd: subprocess.Popen[bytes] | None = None
        self.start_sshd()
        self.loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self._thread.start()
        self.server = ApiServer(self.cluster, directory / "hbcore.sock")
        self.run(self.server.start())

    def run(self, coroutine: Any) -> Any:
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(TIMEOUT_S)

    def authorize_key(self, options: str = "") -> None:
        public = (self.dir / "key.pub").read_text()
        (self.dir / "authorized_keys").write_text(f"{options} {public}".lstrip())

    def trust_host_key(self, key: Path | None = None) -> None:
        kind, blob = (key or self.dir / "host.pub").read_text().split()[:2]
        self.known_hosts.write_text(f"[127.0.0.1]:{self.port},[127.0.0.2]:{self.port} {kind} {blob}\n")

    def write_ssh_config(self, extra: str = "") -> None:
        self.config.write_text(
            f"Host node1\n  HostName 127.0.0.1\n  Port {self.port}\n{extra}\n"
            f"Host *\n  User {USER}\n  IdentityFile {self.dir}/key\n  IdentitiesOnly yes\n"
            f"  UserKnownHostsFile {self.known_hosts}\n  GlobalKnownHostsFile /dev/null\n"
        )

    def start_sshd(self) -> None:
        config = self.dir / "sshd_config"
        config.write_text(
            f"ListenAddress 127.0.0.1\nListenAddress 127.0.0.2\nPort {self.port}\nPidFile none\n"
            f"HostKey {self.dir}/host\n"
            f"AuthorizedKeysFile {self.dir}/authorized_keys\nStrictModes no\nUsePAM no\n"
            "PasswordAuthentication no\nKbdInteractiveAuthentication no\nPermitRootLogin prohibit-password\n"
            f"SetEnv {SKIP_BASHRC}\n"
        )
        sshd = programs.find_program("sshd")
        assert sshd is not None
        if os.geteuid() == 0:
            Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)  # its privilege separation directory
        self._sshd = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", sshd, "-D", "-e", "-f", str(config)],
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        until(self._is_listening, TIMEOUT_S, 0.02)

    def _is_listening(self) -> bool:
        assert self._sshd is not None and self._sshd.poll() is None, "sshd did not start"
        with socket.socket() as sock:
            return sock.connect_ex(("127.0.0.1", self.port)) == 0

    def kill_sshd(self) -> None:
        """Kill sshd and all its sessions at once, as a power failure would."""
        assert self._sshd is not None
        output = subprocess.run(["ps", "-eo", "pid=,ppid="], capture_output=True, text=True, check=True).stdout
        pairs = [(int(pid), int(parent)) for pid, parent in map(str.split, output.splitlines())]
        tree = [self._sshd.pid]
        for ancestor in tree:
            tree += [pid for pid, parent in pairs if parent == ancestor]
        for pid in tree:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self._sshd.wait()

    def close(self) -> None:
        self.run(self.server.close())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()
        self.kill_sshd()
        self._port_reservation.close()


@pytest.fixture
def place(monkeypatch: pytest.MonkeyPatch) -> Iterator[SshNode]:
    """Yield an `SshNode`, with the environment set up so that API clients connect to it."""
    directory = Path(tempfile.mkdtemp(prefix="hbssh-"))
    node = SshNode(directory)
    monkeypatch.setenv("HBCORE_SSH_CONFIG", str(node.config))
    monkeypatch.setenv("HBCORE_REMOTE", f"{HBCTL} --socket {directory}/hbcore.sock")
    monkeypatch.setenv("XDG_STATE_HOME", str(directory / "state"))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    yield node
    node.close()
    shutil.rmtree(directory)
