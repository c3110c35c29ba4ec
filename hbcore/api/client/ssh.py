"""Reach a remote node's API by running `hbctl stdio` there over SSH, using paramiko or the ssh program.

That command, the bridge, connects its standard streams to the control socket. No password or private key is
transmitted. sshd authenticates the user, and the control socket determines the role.

Environment variables:

- HBCORE_SSH: "paramiko" or "ssh". The default is paramiko if it is installed.
- HBCORE_SSH_CONFIG: The path of an alternative ssh_config.
- HBCORE_REMOTE: The program to run on the node, such as "sudo -n hbctl". The default is "hbctl".
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib.util
import os
import shlex
from collections import deque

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
from hbcore.api.schema import Role

_STDERR_TAIL_BYTES = 2000


def build_remote_command(arguments: str) -> str:
    """Return the remote hbctl command line. `arguments` is not quoted, so it must not contain user input."""
    return f"{os.environ.get('HBCORE_REMOTE') or 'hbctl'} {arguments}"


def build_bridge_command(role: Role | None) -> str:
    """Return the `hbctl stdio` command line, restricted to `role` if one is given."""
    return build_remote_command("stdio" + (f" --role {role}" if role else ""))


def create_ssh_transport(target: ConnectionTarget, command: str, host_key_prompt: HostKeyPrompt | None) -> ApiTransport:
    """Return an unopened transport to the standard streams of `command` on the target host.

    Only paramiko uses `host_key_prompt`.

    Raises:
        ControlError: With the code "no-ssh", if HBCORE_SSH requires paramiko and it is not installed.
    """
    preference = os.environ.get("HBCORE_SSH", "")
    if preference != "ssh" and importlib.util.find_spec("paramiko") is not None:
        from hbcore.api.client.ssh_paramiko import ParamikoTransport

        return ParamikoTransport(target, command, host_key_prompt)
    if preference == "paramiko":
        raise ControlError("no-ssh", host=target)
    return OpenSshTransport(target, command)


class OpenSshTransport:
    """A transport that runs the ssh program.

    It supports all of ssh_config, including ControlMaster and hardware keys, but never prompts (BatchMode).
    """

    def __init__(self, target: ConnectionTarget, command: str) -> None:
        self._target = target
        self._command = command
        self._process: asyncio.subprocess.Process | None = None
        self._stderr: deque[bytes] = deque(maxlen=20)
        self._tasks: list[asyncio.Task[None]] = []
        self._exit_status: int | None = None

    async def open(self) -> asyncio.StreamReader:
        config = os.environ.get("HBCORE_SSH_CONFIG")
        target = self._target
        argv = ["ssh", "-T", *(["-F", config] if config else []), "-o", "BatchMode=yes"]
        argv += ["-o", f"ConnectTimeout={SSH_CONNECT_TIMEOUT_S:.0f}", "-o", f"ServerAliveInterval={SSH_KEEPALIVE_S}"]
        argv += [
            *(["-p", str(target.port)] if target.port else []),
            *(["-l", target.user] if target.user else []),
            "--",
            target.host,
        ]
        pipe = asyncio.subprocess.PIPE
        try:
            process = await asyncio.create_subprocess_exec(
                *argv, *shlex.split(self._command), stdin=pipe, stdout=pipe, stderr=pipe, limit=MAX_REPLY_BYTES
            )
        except FileNotFoundError:
            raise ControlError("no-ssh", host=target) from None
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
                "ssh-failed", host=self._target, output=sanitize_text(stderr.strip().rpartition("\n")[2], 300)
            )
        return translate_ssh_exit(str(self._target), self._exit_status, stderr)

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._process is not None:
            # This kills ssh and also closes the pipes, which a surviving ProxyCommand would keep open.
            self._process._transport.close()  # type: ignore[attr-defined]

    async def wait_closed(self) -> None:
        if self._process is not None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(0.5):
                    await self._process.wait()
