"""Transports to the standard streams of a local program, such as ssh."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shlex
from collections import deque
from collections.abc import Sequence
from pathlib import Path

from hbcore.api.client.ssh_login import SHARED_CONNECTIONS, escape_tokens
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import MAX_REPLY_BYTES, SSH_CONNECT_TIMEOUT_S, SSH_KEEPALIVE_S, translate_ssh_exit
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import sanitize_text

# ssh exits with 255 after any failure, so only its messages tell these apart (sshconnect.c, sshconnect2.c, auth.c).
LOGIN_REFUSED = re.compile(r"Permission denied \(.*\)|Too many authentication failures")
KEY_CHANGED = "REMOTE HOST IDENTIFICATION HAS CHANGED"
KEY_REFUSED = "Host key verification failed"
_STDERR_TAIL_BYTES = 2000
# These settings are meant for the user's own logins. A command would conflict with ours or write into its stream, and
# the port of a forwarding may be taken by such a login. scp(1) overrides them too.
_NO_SESSION_SETTINGS = ("-o", "RemoteCommand=none", "-o", "PermitLocalCommand=no", "-o", "ClearAllForwardings=yes")


class ProcessTransport:
    """A transport to the standard streams of a local program.

    `missing_code` is the error if it is not installed. Without `has_terminal`, neither it nor its children can prompt.
    """

    def __init__(
        self, target: ConnectionTarget, argv: Sequence[str], missing_code: str, *, has_terminal: bool = True
    ) -> None:
        self._target = target
        self._argv = argv
        self._missing_code = missing_code
        self._has_terminal = has_terminal
        self._process: asyncio.subprocess.Process | None = None
        self._stderr: deque[bytes] = deque(maxlen=20)
        self._tasks: list[asyncio.Task[None]] = []
        self._exit_status: int | None = None

    @property
    def stderr(self) -> str:
        """The end of what the program has written to its standard error."""
        return b"".join(self._stderr)[-_STDERR_TAIL_BYTES:].decode("utf-8", "replace")

    async def open(self) -> asyncio.StreamReader:
        pipe = asyncio.subprocess.PIPE
        try:
            process = await asyncio.create_subprocess_exec(
                *self._argv,
                stdin=pipe,
                stdout=pipe,
                stderr=pipe,
                limit=MAX_REPLY_BYTES,
                start_new_session=not self._has_terminal,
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
        stderr = self.stderr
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

    It supports all of ssh_config, including ControlMaster and hardware keys. Only `log_in` prompts, and it does not
    use `batch_options`.
    """

    def __init__(
        self,
        target: ConnectionTarget,
        command: str,
        options: Sequence[str] = (),
        *,
        batch_options: Sequence[str] = (),
        has_terminal: bool = True,
    ) -> None:
        self._ssh_argv = _build_ssh_argv(target, options)
        argv = [*self._ssh_argv, "-o", "BatchMode=yes", *batch_options, "--", target.host, command]
        super().__init__(target, argv, "no-ssh", has_terminal=has_terminal)

    def log_in(self) -> bool:
        # A password must never be offered to a host whose key was refused.
        is_refused = self._exit_status == 255 and LOGIN_REFUSED.search(self.stderr) and KEY_REFUSED not in self.stderr
        return bool(is_refused) and SHARED_CONNECTIONS.log_in(self._target, self._ssh_argv)


class SharedSshTransport(ProcessTransport):
    """A transport through the shared connection behind `control_socket`, which `OpenSshTransport.log_in` has opened."""

    def __init__(self, target: ConnectionTarget, command: str, control_socket: Path) -> None:
        # If the shared connection has just ended, ssh would connect by itself, without our rules for host keys.
        options = ["-o", "ControlMaster=no", "-o", "ProxyCommand=false"]
        argv = [*_build_ssh_argv(target, options), "-S", escape_tokens(control_socket), "--", target.host, command]
        super().__init__(target, argv, "no-ssh", has_terminal=False)


def build_login_argv(target: ConnectionTarget, command: Sequence[str] = (), *, may_share: bool = True) -> list[str]:
    """Return the command line for the user's own login on the terminal, with all of the user's ssh_config.

    Args:
        target: The host. `sudo` is ignored.
        command: What to run there instead of a shell. Each word arrives as one argument.
        may_share: Use the connection for which this process has already asked for a password, if there is one.
    """
    argv = ["ssh", "-t", *_list_config_options(), *_list_target_options(target)]
    argv += ["-o", f"ConnectTimeout={SSH_CONNECT_TIMEOUT_S:.0f}", "-o", f"ServerAliveInterval={SSH_KEEPALIVE_S}"]
    if may_share and (control_socket := SHARED_CONNECTIONS.find_socket(target)):
        argv += ["-o", "ControlMaster=no", "-S", escape_tokens(control_socket)]
    if command:
        return [*argv, "-o", "RemoteCommand=none", "--", target.host, shlex.join(command)]
    return [*argv, "--", target.host]


def _build_ssh_argv(target: ConnectionTarget, options: Sequence[str]) -> list[str]:
    """Return ssh's command line up to the host. A later -S overrides its ControlPath."""
    argv = ["ssh", "-T", *_list_config_options(), *_NO_SESSION_SETTINGS, *options]
    argv += ["-o", f"ConnectTimeout={SSH_CONNECT_TIMEOUT_S:.0f}", "-o", f"ServerAliveInterval={SSH_KEEPALIVE_S}"]
    return [*argv, *_list_target_options(target)]


def _list_config_options() -> list[str]:
    config = os.environ.get("HBCORE_SSH_CONFIG")
    return ["-F", config] if config else []


def _list_target_options(target: ConnectionTarget) -> list[str]:
    options = [*(["-p", str(target.port)] if target.port else []), *(["-l", target.user] if target.user else [])]
    if target.address:  # the user's own shared connection to `target.host` would lead to another node
        options += ["-o", f"HostName={target.address}", "-o", "ControlPath=none"]
    return options
