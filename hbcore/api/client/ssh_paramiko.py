"""The SSH transport that uses paramiko, including host key checks, authentication and jump hosts.

paramiko runs in daemon threads, so it never blocks the event loop and exiting does not wait for it. An unknown host key
is accepted only if the user confirms it or ssh_config says so, and a changed one is always rejected. A host key setting
that is not implemented here causes the error "ssh-required". This module is imported only when an SSH target is used.
"""

from __future__ import annotations

import asyncio
import base64
import concurrent.futures
import contextlib
import functools
import logging
import os
import queue
import shlex
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import paramiko
from paramiko.auth_strategy import AuthSource, AuthStrategy, InMemoryPrivateKey, OnDiskPrivateKey

from hbcore.api.client.known_hosts import KnownHost, find_known_host, hbtui_known_hosts_path
from hbcore.api.client.ssh_config import SshSettings, load_ssh_settings
from hbcore.api.client.target import ConnectionTarget, parse_host
from hbcore.api.client.transport import (
    MAX_REPLY_BYTES,
    SSH_CONNECT_TIMEOUT_S,
    SSH_KEEPALIVE_S,
    HostKeyPrompt,
    UnknownHostKey,
    translate_ssh_exit,
)
from hbcore.api.errors import ControlError
from hbcore.messages.coded_text import coded

AUTH_TIMEOUT_S = 15.0
PROMPT_TIMEOUT_S = 110.0  # sshd's LoginGraceTime is 120 s
_TCP_USER_TIMEOUT_MS = 10_000  # with a keepalive every 5 s, a dead path is detected within 15 s
_MAX_HOPS = 4
_MAX_KEYS = 5  # MaxAuthTries is 6 in sshd_config
_CHUNK_BYTES = 65536

# Otherwise paramiko would log to stderr and corrupt the TUI's display.
logging.getLogger("paramiko").addHandler(logging.NullHandler())
logging.getLogger("paramiko").propagate = False


class ParamikoTransport:
    """A transport to the standard streams of a remote command, using paramiko.

    Attributes:
        unsaved_host_keys: The known_hosts lines of the keys that the user has accepted for this connection only.
    """

    def __init__(self, target: ConnectionTarget, command: str, host_key_prompt: HostKeyPrompt | None) -> None:
        self.unsaved_host_keys: list[str] = []
        self._target = target
        self._command = command
        self._host_key_prompt = host_key_prompt
        self._send_queue: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._clients: list[paramiko.SSHClient] = []
        self._closed = threading.Event()
        self._pending_prompt: concurrent.futures.Future[str] | None = None
        self._exit_error: ControlError | None = None

    # -- Called on the event loop --------------------------------------------------------------------------------------

    async def open(self) -> asyncio.StreamReader:
        self._loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(MAX_REPLY_BYTES)
        opened: asyncio.Future[None] = self._loop.create_future()
        threading.Thread(
            target=self._run, args=(reader, opened), daemon=True, name=f"hbcore-ssh {self._target}"
        ).start()
        await opened
        return reader

    def write(self, data: bytes) -> None:
        self._send_queue.put(data)

    def get_exit_error(self) -> ControlError | None:
        return self._exit_error

    def close(self) -> None:
        self._closed.set()
        self._send_queue.put(None)
        if self._pending_prompt is not None:
            self._pending_prompt.cancel()
        # paramiko's close() joins its thread, which would block the event loop.
        threading.Thread(target=self._close_clients, daemon=True).start()

    async def wait_closed(self) -> None:
        """Return immediately. The threads exit on their own, and closing must not wait for them."""

    # -- Called in the connection's threads ----------------------------------------------------------------------------

    def _run(self, reader: asyncio.StreamReader, opened: asyncio.Future[None]) -> None:
        try:
            channel = self._open_bridge()
        except ControlError as error:
            self._close_clients()
            self._call_on_loop(_resolve_future, opened, error)
            return
        except Exception as error:  # any failure must reach open(), or it would wait forever
            self._close_clients()
            self._call_on_loop(
                _resolve_future, opened, ControlError("ssh-failed", host=self._target, output=_describe_error(error))
            )
            return
        threading.Thread(target=self._send_loop, args=(channel,), daemon=True).start()
        self._call_on_loop(_resolve_future, opened, None)
        with contextlib.suppress(OSError, EOFError, paramiko.SSHException):
            while data := channel.recv(_CHUNK_BYTES):
                self._call_on_loop(reader.feed_data, data, wait=True)
        channel.status_event.wait(1.0)
        stderr = channel.recv_stderr(2000) if channel.recv_stderr_ready() else b""
        status = channel.exit_status if channel.status_event.is_set() else None
        self._exit_error = translate_ssh_exit(
            str(self._target), None if status == -1 else status, stderr.decode("utf-8", "replace")
        )
        self._call_on_loop(reader.feed_eof)
        self._close_clients()

    def _call_on_loop(self, callback: Callable[..., object], *args: object, wait: bool = False) -> None:
        """Schedule `callback` on the event loop.

        With `wait`, block until it has run, so that a busy loop slows the sender instead of filling memory.
        """
        done = threading.Event()

        def run() -> None:
            callback(*args)
            done.set()

        try:
            self._loop.call_soon_threadsafe(run)
        except RuntimeError:
            self._closed.set()  # the event loop is closed, so there is no reader left
        while wait and not self._closed.is_set() and not done.wait(0.5):
            pass

    def _send_loop(self, channel: paramiko.Channel) -> None:
        with contextlib.suppress(OSError, EOFError, paramiko.SSHException):
            while (data := self._send_queue.get()) is not None:
                channel.sendall(data)

    def _close_clients(self) -> None:
        for client in reversed(self._clients):
            with contextlib.suppress(Exception):
                client.close()

    def _open_bridge(self) -> paramiko.Channel:
        client = self._connect(self._target, _MAX_HOPS)
        transport = client.get_transport()
        assert transport is not None, "a connected client must have a transport"
        channel = transport.open_session(timeout=SSH_CONNECT_TIMEOUT_S)
        channel.exec_command(self._command)
        return channel

    def _connect(self, target: ConnectionTarget, hops_left: int, via: Any = None) -> paramiko.SSHClient:
        """Return an authenticated client for `target`.

        `via` is an open channel to the target. If it is None, the target's own ssh_config settings determine the route.
        """
        if self._closed.is_set():
            raise ControlError("lost", target=target)
        if hops_left < 0:
            raise ControlError("too-many-jumps", host=target, max=_MAX_HOPS)
        settings = load_ssh_settings(target)
        known = find_known_host(target, settings)
        if unsupported := settings.unsupported or next((key.marker for key in known.keys if key.marker), ""):
            raise ControlError("ssh-required", host=target, setting=unsupported)
        sock = via if via is not None else self._open_socket(settings, target, hops_left)
        client = paramiko.SSHClient()
        self._clients.append(client)
        client.set_missing_host_key_policy(_HostKeyPolicy(self, settings, known))
        auth = _PublicKeyAuth(settings)
        try:
            client.connect(
                settings.host_key_name,
                settings.port,
                username=settings.user,
                sock=sock,
                timeout=SSH_CONNECT_TIMEOUT_S,
                banner_timeout=SSH_CONNECT_TIMEOUT_S,
                auth_timeout=AUTH_TIMEOUT_S,
                channel_timeout=SSH_CONNECT_TIMEOUT_S,
                auth_strategy=auth,
                transport_factory=functools.partial(_create_transport, settings, known),
            )
        except paramiko.ssh_exception.IncompatiblePeer:  # ssh implements more algorithms
            raise ControlError("ssh-required", host=target, setting="HostKeyAlgorithms/KexAlgorithms/Ciphers") from None
        except paramiko.AuthenticationException:
            raise _make_auth_error(settings, auth) from None
        finally:
            auth.agent.close()
        transport = client.get_transport()
        if transport is None or not transport.is_authenticated():
            raise _make_auth_error(settings, auth)
        transport.set_keepalive(SSH_KEEPALIVE_S)
        return client

    def _open_socket(self, settings: SshSettings, target: ConnectionTarget, hops_left: int) -> Any:
        if settings.jump_hosts:
            channel: Any = None
            for hop, next_hop in zip(settings.jump_hosts, (*settings.jump_hosts[1:], ""), strict=True):
                client = self._connect(parse_host(hop), hops_left - 1, channel)
                transport = client.get_transport()
                assert transport is not None, "a connected client must have a transport"
                next_settings = load_ssh_settings(parse_host(next_hop)) if next_hop else settings
                channel = transport.open_channel(
                    "direct-tcpip", (next_settings.host, next_settings.port), ("", 0), timeout=SSH_CONNECT_TIMEOUT_S
                )
            return channel
        if settings.proxy_command:
            tokens = {"%h": settings.host, "%p": str(settings.port), "%r": settings.user, "%n": target.host, "%%": "%"}
            command = settings.proxy_command
            for token, value in tokens.items():
                command = command.replace(token, value)
            return _ProxyCommand(command)
        try:
            sock = socket.create_connection((settings.host, settings.port), timeout=SSH_CONNECT_TIMEOUT_S)
        except socket.gaierror:
            raise ControlError("unknown-host", host=settings.host) from None
        except OSError as error:
            raise ControlError(
                "unreachable", host=settings.host, port=settings.port, error=_describe_error(error)
            ) from None
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if hasattr(socket, "TCP_USER_TIMEOUT"):  # Linux only; elsewhere request timeouts detect a dead path
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _TCP_USER_TIMEOUT_MS)
        return sock

    def confirm_host_key(self, settings: SshSettings, name: str, key: paramiko.PKey) -> None:
        """Prompt the user to trust an unknown host key, and save it if requested.

        Raises:
            ControlError: There is no prompt, the user did not accept the key in time, or it could not be saved.
        """
        if settings.accept_new:
            _save_host_key(name, key)
            return
        if self._host_key_prompt is None or settings.refuse_new:
            raise ControlError("host-key-unknown", name=name, kind=key.get_name(), fingerprint=key.fingerprint)
        unknown_key = UnknownHostKey(
            host=settings.host_key_name, port=settings.port, key_type=key.get_name(), fingerprint=key.fingerprint
        )
        pending_answer = self._host_key_prompt(unknown_key)

        async def await_answer() -> str:
            return await pending_answer

        self._pending_prompt = asyncio.run_coroutine_threadsafe(await_answer(), self._loop)
        try:
            answer = self._pending_prompt.result(PROMPT_TIMEOUT_S)
        except (concurrent.futures.CancelledError, TimeoutError):
            answer = "abort"
        if answer == "save":
            _save_host_key(name, key)
        elif answer == "once":
            self.unsaved_host_keys.append(_format_host_key(name, key))
        else:
            raise ControlError("host-key-refused", name=name)


class _ProxyCommand(paramiko.ProxyCommand):
    def close(self) -> None:
        """End the command, reap it and close its pipes. paramiko only sends the signal."""
        with self.process:
            self.process.terminate()
            try:
                self.process.wait(1.0)
            except subprocess.TimeoutExpired:
                self.process.kill()


def _create_transport(settings: SshSettings, known: KnownHost, sock: Any, **options: Any) -> paramiko.Transport:
    """Return a transport that offers the permitted host key algorithms, starting with those of the known keys."""
    known_types = {key.key_type for key in known.keys}
    if "ssh-rsa" in known_types:
        known_types |= {"rsa-sha2-512", "rsa-sha2-256"}  # RFC 8332
    transport = paramiko.Transport(sock, **options)
    algorithms = sorted(settings.host_key_algorithms, key=lambda name: name not in known_types)
    transport.get_security_options().key_types = algorithms
    return transport


class _HostKeyPolicy(paramiko.MissingHostKeyPolicy):
    """The check of a host's key. paramiko is given no keys, so it calls this for every host, before authenticating."""

    def __init__(self, transport: ParamikoTransport, settings: SshSettings, known: KnownHost) -> None:
        self._transport = transport
        self._settings = settings
        self._known = known

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
        known = self._known
        if isinstance(key, paramiko.RSAKey) and key.get_bits() < self._settings.min_rsa_bits:
            raise ControlError("host-key-too-short", name=known.name, bits=self._settings.min_rsa_bits)
        if not known.keys:
            self._transport.confirm_host_key(self._settings, known.name, key)
        elif all(entry.key_base64 != key.get_base64() for entry in known.keys):
            fix = coded("host-key-fix-remove", command=_format_key_removal(known))
            raise ControlError("host-key-changed", name=known.name, fingerprint=key.fingerprint, fix=fix)


class _PublicKeyAuth(AuthStrategy):
    """Public key authentication with the agent's keys first, then key files.

    With IdentitiesOnly, an agent key is offered only if it matches a configured key file.
    """

    def __init__(self, settings: SshSettings) -> None:
        super().__init__(ssh_config=paramiko.SSHConfig())
        self._settings = settings
        self.tried: list[str] = []
        self.agent = paramiko.Agent()

    def get_sources(self) -> Iterator[AuthSource]:
        settings = self._settings
        configured_keys = {blob for path in settings.identities if (blob := _read_public_key(path)) is not None}
        offered: set[bytes] = set()
        for key in self.agent.get_keys():
            blob = key.asbytes()
            if len(offered) < _MAX_KEYS and (not settings.identities_only or blob in configured_keys):
                offered.add(blob)
                self.tried.append(f"agent {key.fingerprint}")
                yield InMemoryPrivateKey(settings.user, key)
        for path in settings.identities:
            if len(offered) >= _MAX_KEYS or not path.exists() or _read_public_key(path) in offered:
                continue
            try:
                key_file = paramiko.PKey.from_path(path)
            except (paramiko.PasswordRequiredException, TypeError):  # cryptography raises TypeError for this
                self.tried.append(f"{path} (encrypted: load it with ssh-add)")
                continue
            except Exception as error:  # cryptography raises various exceptions for an invalid key file
                self.tried.append(f"{path} ({_describe_error(error)})")
                continue
            offered.add(key_file.asbytes())
            self.tried.append(str(path))
            yield OnDiskPrivateKey(settings.user, "ssh-config", path, key_file)


def _read_public_key(path: Path) -> bytes | None:
    """Read the .pub file of a private key, to recognize the same key in the agent; None on failure."""
    try:
        fields = path.with_name(path.name + ".pub").read_text(errors="replace").split()
        return base64.b64decode(fields[1]) if len(fields) > 1 else None
    except (OSError, ValueError):
        return None


def _make_auth_error(settings: SshSettings, auth: _PublicKeyAuth) -> ControlError:
    return ControlError("ssh-auth", user=settings.user, host=settings.host_key_name, tried=", ".join(auth.tried) or "-")


def _format_key_removal(known: KnownHost) -> str:
    """Return a shell command that removes a host from every known_hosts file that lists it."""
    paths = dict.fromkeys(key.path for key in known.keys)
    return " && ".join(shlex.join(["ssh-keygen", "-f", str(path), "-R", known.name]) for path in paths)


def _format_host_key(name: str, key: paramiko.PKey) -> str:
    return f"{name} {key.get_name()} {key.get_base64()}\n"


def _save_host_key(name: str, key: paramiko.PKey) -> None:
    path = hbtui_known_hosts_path()
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "w") as file:
            file.write(_format_host_key(name, key))
    except OSError as error:
        raise ControlError("host-key-not-saved", path=path, error=_describe_error(error)) from None


def _resolve_future(future: asyncio.Future[None], error: ControlError | None) -> None:
    if future.done():
        return
    if error is None:
        future.set_result(None)
    else:
        future.set_exception(error)


def _describe_error(error: BaseException) -> str:
    return (error.strerror if isinstance(error, OSError) else None) or str(error) or type(error).__name__
