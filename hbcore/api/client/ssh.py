"""Reach a remote node's API by running `hbctl stdio` there over SSH, using paramiko or the ssh program.

That command, the bridge, connects its standard streams to the control socket. No password or private key is
transmitted. sshd authenticates the user, and the control socket determines the role. On this host, sudo takes the
place of SSH for --sudo.

Environment variables:

- HBCORE_SSH: "paramiko" or "ssh". The default is paramiko if it is installed, and ssh for hosts with host key settings
  that only ssh implements.
- HBCORE_SSH_CONFIG: The path of an alternative ssh_config.
- HBCORE_REMOTE: The program to run on the node, such as "/opt/hbtui/bin/hbctl". The default is "hbctl".
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib.util
import os
import shlex
import shutil
import sys
from collections import deque
from collections.abc import Sequence

from hbcore import python_argv
from hbcore.api.client.known_hosts import find_known_host, hbtui_known_hosts_path
from hbcore.api.client.ssh_config import load_ssh_settings
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import (
    MAX_REPLY_BYTES,
    SSH_CONNECT_TIMEOUT_S,
    SSH_KEEPALIVE_S,
    ApiTransport,
    HostKeyPrompt,
    translate_ssh_exit,
)
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import sanitize_text

_STDERR_TAIL_BYTES = 2000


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
    preference = os.environ.get("HBCORE_SSH", "")
    if preference != "ssh" and importlib.util.find_spec("paramiko") is not None:
        from hbcore.api.client.ssh_paramiko import ParamikoTransport

        built_in = ParamikoTransport(target, command, host_key_prompt)
        if preference == "paramiko" or shutil.which("ssh") is None:
            return built_in
        return _FallbackTransport(built_in, target, command)
    if preference == "paramiko":
        raise ControlError("no-ssh", host=target)
    return OpenSshTransport(target, command)


class _FallbackTransport:
    """A transport that uses the built-in client, and hands over to ssh if that client cannot verify a host."""

    def __init__(self, built_in: ApiTransport, target: ConnectionTarget, command: str) -> None:
        self._current = built_in
        self._target = target
        self._command = command

    async def open(self) -> asyncio.StreamReader:
        try:
            return await self._current.open()
        except ControlError as error:
            if error.code != "ssh-required":
                raise
        options = await asyncio.to_thread(_build_host_key_options, self._target)
        self._current = OpenSshTransport(self._target, self._command, options)
        return await self._current.open()

    def write(self, data: bytes) -> None:
        self._current.write(data)

    def get_exit_error(self) -> ControlError | None:
        return self._current.get_exit_error()

    def close(self) -> None:
        self._current.close()

    async def wait_closed(self) -> None:
        await self._current.wait_closed()


def _build_host_key_options(target: ConnectionTarget) -> list[str]:
    """Return the arguments with which ssh knows the same keys as the built-in client, and refuses a changed one."""
    settings = load_ssh_settings(target)
    known = find_known_host(target, settings)
    options = []
    if any(key.path == hbtui_known_hosts_path() for key in known.keys):
        paths = " ".join(f'"{path}"' for path in (*settings.global_known_hosts, hbtui_known_hosts_path()))
        options += ["-o", f"GlobalKnownHostsFile={paths}"]
    if target.address:
        options += ["-o", f"HostKeyAlias={known.name}"]
    if settings.accept_new:  # with "no", ssh would only warn about a changed or revoked key
        options += ["-o", "StrictHostKeyChecking=accept-new"]
    return options


class ProcessTransport:
    """A transport to the standard streams of a local program. `missing_code` is the error if it is not installed."""

    def __init__(self, target: ConnectionTarget, argv: Sequence[str], missing_code: str) -> None:
        self._target = target
        self._argv = argv
        self._missing_code = missing_code
        self._process: asyncio.subprocess.Process | None = None
        self._stderr: deque[bytes] = deque(maxlen=20)
        self._tasks: list[asyncio.Task[None]] = []
        self._exit_status: int | None = None

    async def open(self) -> asyncio.StreamReader:
        pipe = asyncio.subprocess.PIPE
        try:
            process = await asyncio.create_subprocess_exec(
                *self._argv, stdin=pipe, stdout=pipe, stderr=pipe, limit=MAX_REPLY_BYTES
            )
        except FileNotFoundError:
            raise ControlError(self._missing_code, host=self._target) from None
        self._process = process
        assert process.stdout is not None and process.stderr is not None, "stdout and stderr must be pipes"
        reader = asyncio.StreamReader(MAX_REPLY_BYTES)
        self._tasks = [
            asyncio.create_task(self._collect_stderr(process.stderr)),
            asyncio.create_task(self._forward_stdout(process, process.stdout, reader)),
        ]
        return reader

    async def _collect_stderr(self, stderr: asyncio.StreamReader) -> None:
        while chunk := await stderr.read(_STDERR_TAIL_BYTES):
            self._stderr.append(chunk)

    async def _forward_stdout(
        self, process: asyncio.subprocess.Process, stdout: asyncio.StreamReader, reader: asyncio.StreamReader
    ) -> None:
        """Copy stdout to `reader`, delaying end of file until `get_exit_error` has the exit status."""
        while chunk := await stdout.read(65536):
            reader.feed_data(chunk)
        self._exit_status = await process.wait()
        await asyncio.wait(self._tasks[:1], timeout=0.5)
        reader.feed_eof()

    def write(self, data: bytes) -> None:
        if self._process is not None and self._process.stdin is not None:
            self._process.stdin.write(data)

    def get_exit_error(self) -> ControlError | None:
        stderr = b"".join(self._stderr)[-_STDERR_TAIL_BYTES:].decode("utf-8", "replace")
        if self._exit_status == 255:  # ssh(1): an error of ssh itself
            return ControlError(
                "ssh-failed",
                host=self._target,
                output=sanitize_text(stderr.strip().rpartition("\n")[2], 300).removesuffix("."),
            )
        return translate_ssh_exit(str(self._target), self._exit_status, stderr)

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._process is not None:
            # This kills ssh and also closes the pipes, which a surviving ProxyCommand would keep open.
            with contextlib.suppress(PermissionError):  # sudo cannot be killed, but exits when its pipes are closed
                self._process._transport.close()  # type: ignore[attr-defined]

    async def wait_closed(self) -> None:
        if self._process is not None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(0.5):
                    await self._process.wait()


class OpenSshTransport(ProcessTransport):
    """A transport that runs the ssh program.

    It supports all of ssh_config, including ControlMaster and hardware keys, but never prompts (BatchMode).
    """

    def __init__(self, target: ConnectionTarget, command: str, options: Sequence[str] = ()) -> None:
        config = os.environ.get("HBCORE_SSH_CONFIG")
        argv = ["ssh", "-T", *(["-F", config] if config else []), "-o", "BatchMode=yes", *options]
        argv += ["-o", f"ConnectTimeout={SSH_CONNECT_TIMEOUT_S:.0f}", "-o", f"ServerAliveInterval={SSH_KEEPALIVE_S}"]
        argv += [*(["-p", str(target.port)] if target.port else []), *(["-l", target.user] if target.user else [])]
        if target.address:  # a shared connection to `target.host` would lead to another node
            argv += ["-o", f"HostName={target.address}", "-o", "ControlPath=none"]
        super().__init__(target, [*argv, "--", target.host, *shlex.split(command)], "no-ssh")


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
