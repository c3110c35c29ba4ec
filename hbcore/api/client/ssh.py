"""Reach a remote node's API by running `hbctl stdio` there over SSH, using paramiko or the ssh program.

That command, the bridge, connects its standard streams to the control socket. sshd authenticates the user, and the
control socket determines the role. Only the ssh program ever handles a password (`ssh_login`). On this host, sudo takes
the place of SSH for --sudo.

Environment variables:

- HBCORE_SSH: "paramiko" or "ssh". The default is paramiko, and ssh where that cannot log in (`ssh_handover`).
- HBCORE_SSH_CONFIG: The path of an alternative ssh_config.
- HBCORE_REMOTE: The program to run on the node, such as "/opt/hbtui/bin/hbctl". The default is "hbctl".
"""

from __future__ import annotations

import importlib.util
import os
import shutil
import sys
from collections.abc import Sequence

from hbcore import python_argv
from hbcore.api.client.ssh_login import SHARED_CONNECTIONS
from hbcore.api.client.ssh_program import OpenSshTransport, ProcessTransport, SharedSshTransport
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import ApiTransport, HostKeyPrompt
from hbcore.api.errors import ControlError


def build_remote_command(arguments: str, *, sudo: bool = False) -> str:
    """Return the remote hbctl command line. `arguments` is not quoted, so it must not contain user input."""
    program = os.environ.get("HBCORE_REMOTE") or "hbctl"
    return f"{'sudo -n ' if sudo and not program.startswith('sudo ') else ''}{program} {arguments}"


def create_ssh_transport(target: ConnectionTarget, command: str, host_key_prompt: HostKeyPrompt | None) -> ApiTransport:
    """Return an unopened transport to the standard streams of `command` on the target host.

    Only paramiko uses `host_key_prompt`.

    Raises:
        ControlError: With the code "no-ssh", if HBCORE_SSH requires paramiko and it is not installed.
    """
    if control_socket := SHARED_CONNECTIONS.find_socket(target):
        return SharedSshTransport(target, command, control_socket)
    preference = os.environ.get("HBCORE_SSH", "")
    if preference != "ssh" and importlib.util.find_spec("paramiko") is not None:
        from hbcore.api.client.ssh_handover import HandoverTransport
        from hbcore.api.client.ssh_paramiko import ParamikoTransport

        if preference == "paramiko" or shutil.which("ssh") is None:
            return ParamikoTransport(target, command, host_key_prompt)
        return HandoverTransport(target, command, host_key_prompt)
    if preference == "paramiko":
        raise ControlError("no-ssh", host=target)
    return OpenSshTransport(target, command)


class LocalHbctlTransport(ProcessTransport):
    """A transport that runs hbctl on this host; with `target.sudo` through sudo, which may prompt on the terminal.

    Only that process is privileged. The caller keeps the user's SSH keys and editor, and owns the files that it writes.
    """

    def __init__(self, target: ConnectionTarget, arguments: Sequence[str]) -> None:
        is_hbctl = os.path.basename(sys.argv[0]) == "hbctl"  # a sudoers rule would name this program
        hbctl = [os.path.abspath(sys.argv[0])] if is_hbctl else python_argv("hbcore.cli.hbctl")
        super().__init__(target, [*(build_sudo_argv() if target.sudo else ()), *hbctl, *arguments], "no-sudo")


def build_sudo_argv() -> list[str]:
    """Return the start of a local sudo command line that keeps the choice of directories."""
    names = [name for name in ("HBCORE_CONFIG", "HBCORE_RUNTIME") if os.environ.get(name)]
    return ["sudo", *([f"--preserve-env={','.join(names)}"] if names else []), "--"]
