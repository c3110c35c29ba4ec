"""Let root on one node of a lab cluster run hbctl on every node over real SSH."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable

from tests.support import programs
from tests.support.cluster.harness import Cluster, RunResult
from tests.support.paths import ROOT

DIR = "/var/log/ssh"  # a subdirectory, because the files in the log directory are printed on failure
START_SSHD = f"""mkdir -p /run/sshd
ssh-keygen -q -t ed25519 -N '' -f {DIR}/host
{{sshd}} -f /dev/null -h {DIR}/host -o AuthorizedKeysFile={DIR}/authorized_keys -o StrictModes=no -o UsePAM=no \\
    -o PermitRootLogin=prohibit-password -o PidFile={DIR}/pid
"""
SSH_CONFIG = f"User root\nIdentityFile {DIR}/id\nIdentitiesOnly yes\nUserKnownHostsFile {DIR}/known_hosts\n"


def set_up_ssh(c: Cluster, client: str, host_names: dict[str, str], path: str = "") -> Callable[..., RunResult]:
    """Start sshd on each node in `host_names`, and return a function that runs hbctl on `client`.

    `path` is a directory that hbctl searches for programs first, on every node.
    """
    for node in {client, *host_names}:
        (c.directory(node, "log") / "ssh").mkdir()
    client_dir = c.directory(client, "log") / "ssh"
    assert c.run(client, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{DIR}/id").code == 0
    known_hosts = ""
    for node, name in host_names.items():
        server_dir = c.directory(node, "log") / "ssh"
        (server_dir / "authorized_keys").write_text((client_dir / "id.pub").read_text())
        result = c.run(node, "sh", "-ec", START_SSHD.format(sshd=programs.find_program("sshd")))
        assert result.code == 0, result
        known_hosts += f"{name} {(server_dir / 'host.pub').read_text()}"
    (client_dir / "known_hosts").write_text(known_hosts)
    (client_dir / "ssh_config").write_text(SSH_CONFIG)
    return lambda *arguments: c.run(client, *build_hbctl_argv(path), *arguments, timeout=120)


def build_hbctl_argv(path: str = "") -> list[str]:
    """Return the command line of an hbctl that uses the settings of `set_up_ssh`."""
    search_path = os.pathsep.join(filter(None, (path, "/usr/sbin:/usr/bin:/sbin:/bin")))
    hbctl = [f"PATH={search_path}", f"PYTHONPATH={ROOT}", sys.executable, "-m", "hbcore.cli.hbctl"]
    settings = ["HBCORE_SSH=ssh", f"HBCORE_SSH_CONFIG={DIR}/ssh_config", f"HBCORE_REMOTE=env {' '.join(hbctl)}"]
    return ["env", *settings, *hbctl]
