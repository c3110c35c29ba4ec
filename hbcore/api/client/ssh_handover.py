"""Hand a connection over to the ssh program when the built-in client cannot log in.

The built-in client goes first, because only it can ask about an unknown host key inside the TUI. It implements only a
part of ssh_config, however, and which setting a login depends on cannot be told in advance. So ssh gets a turn whenever
the built-in client has failed for a reason that ssh might not share.

A host key that the built-in client has refused is never such a reason: ssh has other rules and other files, and a
second opinion would let an interceptor pass by satisfying either client. For the same reason, ssh is given the keys
that the built-in client knows, and may not accept a changed one whatever ssh_config says.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import tempfile
from pathlib import Path

from hbcore.api.client.known_hosts import find_known_host, hbtui_known_hosts_path
from hbcore.api.client.ssh_config import SshSettings, load_ssh_settings
from hbcore.api.client.ssh_paramiko import ParamikoTransport
from hbcore.api.client.ssh_program import KEY_CHANGED, KEY_REFUSED, LOGIN_REFUSED, OpenSshTransport
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import sanitize_text
from hbcore.messages.coded_text import coded

_LOGIN_CODES = ("ssh-required", "ssh-auth", "ssh-failed")
_ROUTE_CODES = ("unknown-host", "unreachable")


class HandoverTransport:
    """A transport that uses the built-in client, and ssh if that client cannot log in."""

    def __init__(self, target: ConnectionTarget, command: str, host_key_prompt: HostKeyPrompt | None) -> None:
        self._target = target
        self._command = command
        self._built_in = ParamikoTransport(target, command, host_key_prompt)
        self._built_in_error: ControlError | None = None
        self._program: OpenSshTransport | None = None
        self._files = contextlib.ExitStack()
        self._is_closed = False

    @property
    def _current(self) -> ParamikoTransport | OpenSshTransport:
        return self._program or self._built_in

    async def open(self) -> asyncio.StreamReader:
        try:
            return await self._built_in.open()
        except ControlError as error:
            if error.code not in (*_LOGIN_CODES, *_ROUTE_CODES):
                raise
            self._built_in_error = error
        code = self._built_in_error.code
        settings = await asyncio.to_thread(load_ssh_settings, self._target)
        # Without a route of its own, ssh would only wait for the same dead host again, and delay the TUI's next route.
        if self._is_closed or (code in _ROUTE_CODES and not settings.has_other_route):
            raise self._built_in_error
        options = await asyncio.to_thread(self._build_host_key_options, settings)
        # `-o BatchMode` does not reach the ssh of a jump host. After a failed login, that one is likely to ask for a
        # password, on top of the TUI and in competition for its keys. Without a terminal, it sends three empty ones
        # instead, which can lock the account. ProxyJump does pass on -F, so a file can set BatchMode for it.
        has_terminal = code == "ssh-required"
        batch_options = ["-F", str(self._write_batch_config())] if settings.jump_hosts and not has_terminal else []
        self._program = OpenSshTransport(
            self._target, self._command, options, batch_options=batch_options, has_terminal=has_terminal
        )
        return await self._program.open()

    def log_in(self) -> bool:
        return self._program is not None and self._program.log_in()

    def write(self, data: bytes) -> None:
        self._current.write(data)

    def get_exit_error(self) -> ControlError | None:
        """Return why the connection ended.

        A refused login or host key gets the built-in client's code for it. A session retries "ssh-failed" by itself,
        which could lock the account, and tries another route, which could bypass the key.
        """
        error = self._current.get_exit_error()
        if self._program is None or error is None or error.code != "ssh-failed":
            return error
        stderr = self._program.stderr
        if KEY_REFUSED in stderr:
            code = "host-key-changed" if KEY_CHANGED in stderr else "host-key-unknown"
            return ControlError(code, coded(f"ssh-{code}", host=self._target))
        if refusal := LOGIN_REFUSED.search(stderr):
            if self._built_in_error is not None and self._built_in_error.code == "ssh-auth":
                return self._built_in_error  # it names the keys
            return ControlError(
                "ssh-auth", coded("ssh-failed", host=self._target, output=sanitize_text(refusal[0], 300))
            )
        return error

    def close(self) -> None:
        self._is_closed = True
        self._current.close()
        self._files.close()

    async def wait_closed(self) -> None:
        await self._current.wait_closed()

    def _build_host_key_options(self, settings: SshSettings) -> list[str]:
        """Return the arguments with which ssh knows the same keys as the built-in client, and refuses a changed one."""
        known = find_known_host(self._target, settings)
        paths = [key.path for key in known.keys if key.path == hbtui_known_hosts_path()][:1]
        if self._built_in.unsaved_host_keys:
            paths.append(self._write_file("known_hosts", "".join(self._built_in.unsaved_host_keys)))
        options = []
        if paths:
            quoted = " ".join(f'"{path}"' for path in (*settings.global_known_hosts, *paths))
            options += ["-o", f"GlobalKnownHostsFile={quoted}"]
        if self._target.address:
            options += ["-o", f"HostKeyAlias={known.name}"]
        if settings.accept_new:  # with "no", ssh would only warn about a changed or revoked key
            options += ["-o", "StrictHostKeyChecking=accept-new"]
        return options

    def _write_batch_config(self) -> Path:
        """Return an ssh_config that sets BatchMode, and otherwise equals the one in use."""
        config = os.environ.get("HBCORE_SSH_CONFIG")
        paths = [os.path.abspath(config)] if config else ["~/.ssh/config", "/etc/ssh/ssh_config"]
        return self._write_file("config", "BatchMode yes\n" + "".join(f'Include "{path}"\n' for path in paths))

    def _write_file(self, name: str, text: str) -> Path:
        """Return a private file that lasts as long as this connection."""
        path = Path(self._files.enter_context(tempfile.TemporaryDirectory(prefix="hbtui-ssh-")), name)
        path.write_text(text)
        return path
