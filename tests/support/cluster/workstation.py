"""An administrator's machine beside fresh servers with real systemd, sshd and Apache. Requires root."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.containers import HOST_ROOT, NET, NUMBERS, Container, Network, create_network
from tests.support.processes.questions import answer_questions

NEEDS_SERVERS = [
    pytest.mark.needs("/lib/systemd/systemd", "dbus-daemon", "sshd", "ssh-keygen", "apache2", "nft"),
    pytest.mark.skipif(os.geteuid() != 0, reason="containers with their own systemd need root"),
    pytest.mark.timeout(600),
]
ADD_SUDO_USER = "useradd -m -p '*' alice && echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice"
UNIT_STATES = "systemctl is-enabled hbcored apache2; systemctl is-active hbcored"
BLOCK_HEARTBEATS = (
    "nft 'add table t; add chain t c {type filter hook output priority 0;}; add rule t c udp dport 694 drop'"
)


class Workstation:
    """The administrator's machine, from which hbctl reaches the servers over SSH."""

    def __init__(self, network: Network) -> None:
        self.network, self._key = network, network.directory / "key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self._key], check=True)
        self._known_hosts, self._config = network.directory / "known_hosts", network.directory / "ssh_config"
        self._config.write_text(
            "".join(f"Host node{number}\n  HostName {NET}.{number}\n" for number in NUMBERS)
            + f"Host *\n  User root\n  IdentityFile {self._key}\n  UserKnownHostsFile {self._known_hosts}\n"
        )
        directory = str(network.directory)
        self.environment = {"HBCORE_SSH_CONFIG": str(self._config), "XDG_STATE_HOME": directory, "SSH_AUTH_SOCK": ""}

    def add_server(self, device: str = "eth0", *, is_known: bool = True, base: Path = HOST_ROOT) -> Container:
        """Boot the next server. Unless it `is_known`, its host key is not in known_hosts."""
        server = self.network.add(base, device)
        authorized_keys = server.path("/etc/ssh" if base == HOST_ROOT else "/root/.ssh") / "authorized_keys"
        authorized_keys.parent.mkdir(exist_ok=True)
        authorized_keys.write_text(self._key.with_suffix(".pub").read_text())
        host_key = server.path("/etc/ssh/ssh_host_ed25519_key.pub").read_text()
        with self._known_hosts.open("a") as file:
            file.write(f"{NET}.{len(self.network.containers)} {host_key}" if is_known else "")
        return server

    def share_credentials(self, server: Container) -> None:
        """Let root on a server log in to all servers that exist by now."""
        shutil.copy(self._key, server.path("/root/.ssh/id_ed25519"))
        known_hosts = self._known_hosts.read_text()
        server.path("/root/.ssh/known_hosts").write_text(known_hosts + known_hosts.replace(f"{NET}.", "node"))

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [*self.network.prefix, sys.executable, "-m", "hbcore.cli.hbctl", *arguments],
            env={**os.environ, **self.environment},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, *arguments: str, code: int = 0) -> str:
        with self.start(*arguments) as process:
            output = process.communicate()[0]
        print("$ hbctl", *arguments, f"\n{output}")
        assert process.returncode == code, f"exit code {process.returncode}: {output}"
        return output

    def answer_questions(self, arguments: Sequence[str], answers: Sequence[str], code: int = 0) -> None:
        """Run hbctl in a terminal, where it must ask exactly one yes-or-no question for each answer."""
        argv = [*self.network.prefix, sys.executable, "-m", "hbcore.cli.hbctl", *arguments]
        dialog = answer_questions(argv, answers, self.environment)
        print("$ hbctl", *arguments, f"\n{dialog.screen}")
        assert dialog.code == code, dialog.screen

    def run_json(self, *arguments: str, code: int = 0) -> Any:
        return json.loads(self.run(*arguments, "--json", code=code))


@pytest.fixture
def admin(tmp_path: Path) -> Iterator[Workstation]:
    with create_network(tmp_path) as network:
        yield Workstation(network)
