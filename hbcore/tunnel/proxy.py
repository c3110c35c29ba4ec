"""The channel between nodes: the control socket of each, reachable from all others.

Owns the TLS connections, and for each other node a local socket that leads to it (`path_to`). What is said there goes
to that node's control socket as it is, and what comes from other nodes goes to ours. Invariants: it listens on the
devices of heartbeats only, and speaks with nobody whose heartbeats do not come from the same address; strangers cost
this process little, and the daemon nothing. Must not know what is said.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import random
import socket
import ssl
from collections.abc import Callable
from ipaddress import ip_address
from pathlib import Path
from typing import cast

import msgspec

from hbcore.api.client.relay import encode_refusal, open_control_socket
from hbcore.api.errors import ControlError
from hbcore.api.schema import HelloParams, Role
from hbcore.api.server.auth import read_peer_pid
from hbcore.api.server.listener import SOCKET_NAME, accept, listen
from hbcore.api.tasks import run_until_first_done
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.tunnel.protocol import Listener, Setup, Trouble, path_to
from hbcore.tunnel.tls import Trust, node_of

REACH_S = 3.0  # to connect, or to shake hands
AGAIN_S = 2.0  # a device or a port that is not there is looked for again
MAX_CONNECTIONS = 4  # connections from one node at a time; a daemon needs one
QUEUE = 8
PRIVILEGED = 1024  # ports below it are root's, ip(7)
SILENT_S = 10  # a connection whose other end does not answer for so long is dead
DRAIN_S = 600.0  # local clients keep their connections this long after the daemon exits; see Tunnel.drain
_CHUNK = 65536

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Tunnel:
    """`addresses`: as messages.Addresses, renewed by the caller. `told`: for people."""

    def __init__(self, setup: Setup, told: Callable[[Trouble], None]) -> None:
        keys = tuple(AuthKey(key.id, AuthMethod(key.method), key.secret) for key in setup.keys)
        self.addresses: dict[str, list[tuple[str, int]]] = {}
        self._setup = setup
        self._told = told
        self._runtime = Path(setup.runtime)
        self._trust = Trust(setup.node, setup.cluster, Keyring(setup.sign, keys))
        self._connections: dict[str, int] = {}  # by node: connections from there, shaken hands or not
        self._tasks: set[asyncio.Task[None]] = set()
        self._daemon_pid = os.getppid()
        self._clients: set[asyncio.Future[None]] = set()  # connections of local processes other than the daemon

    async def run(self) -> None:
        """Until it is cancelled."""
        path_to(self._runtime, "").mkdir(mode=0o700, exist_ok=True)
        async with asyncio.TaskGroup() as jobs:
            for listener in self._setup.listeners:
                jobs.create_task(self._open(listener))
            for node in self._setup.others:
                jobs.create_task(self._serve_local_socket(node))

    async def drain(self) -> None:
        """Wait up to DRAIN_S for local clients to disconnect.

        `hbctl stop` needs its connection to outlive the daemon, to ask another node where the groups went.
        """
        if self._clients:
            await asyncio.wait(self._clients, timeout=DRAIN_S)

    # -- from other nodes ----------------------------------------------------------------------------------------------

    async def _open(self, listener: Listener) -> None:
        """Keep a listener open, also where its device or port comes later, and after the device was replaced."""
        told = False
        while True:
            try:
                with _listen(listener) as sock:
                    told = False
                    index = _index(listener.device)
                    while _index(listener.device) == index:
                        with contextlib.suppress(TimeoutError):
                            async with asyncio.timeout(AGAIN_S):
                                connection, address = await accept(sock)
                                self._admit(connection, str(address[0]), int(address[1]))
            except OSError as error:
                if not told and _index(listener.device):  # that one comes late is told by the links
                    args = {
                        "device": listener.device,
                        "port": str(listener.port),
                        "error": error.strerror or str(error),
                    }
                    self._told(Trouble("channel-no-port", args))
                    told = True
                await asyncio.sleep(AGAIN_S)

    def _admit(self, connection: socket.socket, address: str, port: int) -> None:
        """Only from where a node's heartbeats come, from a port that only root has there, and not too many of them."""
        node = self._whose(address) if port < PRIVILEGED else None
        if node is None or self._connections.get(node, 0) >= MAX_CONNECTIONS:
            connection.close()
            return
        self._connections[node] = self._connections.get(node, 0) + 1
        task = asyncio.create_task(self._serve(connection, node))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _whose(self, address: str) -> str | None:
        known = ((node, one) for node, found in self.addresses.items() for one, _ in found)
        return next((node for node, one in known if _bare(one) == _bare(address)), None)

    async def _serve(self, connection: socket.socket, node: str) -> None:
        """Show a node to our control socket, and pass on what both say."""
        far: Streams | None = None
        try:
            far = await _shake_hands(connection, self._trust.server)
            if node_of(far[1].get_extra_info("peercert")) != node:
                return
            who = HelloParams(role=cast(Role, self._setup.role), tool="hbcored", node=node)
            try:
                sock, hello = await asyncio.to_thread(open_control_socket, self._runtime / SOCKET_NAME, who)
            except ControlError as error:
                far[1].write(encode_refusal(error))
                await far[1].drain()
                return
            far[1].write(msgspec.json.encode(hello) + b"\n")
            await _pass_on(far, await asyncio.open_unix_connection(sock=sock))
        except OSError:
            pass  # it went away, or has no key of ours
        finally:
            connection.close()
            self._connections[node] -= 1
            if far is not None:
                far[1].transport.abort()

    # -- to other nodes ------------------------------------------------------------------------------------------------

    async def _serve_local_socket(self, node: str) -> None:
        """Keep the local socket that leads to `node`."""
        path = path_to(self._runtime, node)
        while True:
            try:
                sock = listen(path, ())
                break
            except ControlError as error:  # of a channel that is about to end
                if error.code != "control-busy":
                    raise
                await asyncio.sleep(AGAIN_S)

        async def asked(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.current_task()
            if task is not None and read_peer_pid(writer.get_extra_info("socket")) != self._daemon_pid:
                self._clients.add(task)
                task.add_done_callback(self._clients.discard)
            try:
                far = await self._reach(node)
                await _pass_on((reader, writer), far)
            except ControlError as error:
                writer.write(encode_refusal(error))
                with contextlib.suppress(OSError):
                    await writer.drain()
                    writer.close()
                    await writer.wait_closed()
            except OSError:
                pass  # one of the two sides is gone, which is how a tunnel ends
            finally:
                writer.transport.abort()

        # Not serve_forever(): newer Pythons close established connections when it is cancelled.
        with contextlib.closing(await asyncio.start_unix_server(asked, sock=sock)):
            await asyncio.Event().wait()

    async def _reach(self, node: str) -> Streams:
        """Raises ControlError channel-unheard, channel-unreachable."""
        addresses = self.addresses.get(node)
        if not addresses:
            raise ControlError("channel-unheard", node=node)
        why = ""
        for address, port in addresses:
            try:
                async with asyncio.timeout(REACH_S):
                    sock = await _connect(address, port)
                    secured = asyncio.open_connection(sock=sock, ssl=self._trust.client, server_hostname="node")
                    reader, writer = await secured
            except OSError as error:
                why = f"{address}:{port}: {_reason(error)}"
                continue
            _watch(writer.get_extra_info("socket"))
            if node_of(writer.get_extra_info("peercert")) == node:
                return reader, writer
            writer.transport.abort()
            why = f"{address}:{port}: {node_of(writer.get_extra_info('peercert'))}"
        raise ControlError("channel-unreachable", node=node, why=why)


async def _connect(address: str, port: int) -> socket.socket:
    """From a port below PRIVILEGED. Raises OSError."""
    loop = asyncio.get_running_loop()
    ((family, kind, _, _, where), *_) = await loop.getaddrinfo(address, port, type=socket.SOCK_STREAM)
    for own in random.sample(range(PRIVILEGED // 2, PRIVILEGED), PRIVILEGED // 2):
        sock = socket.socket(family, kind | socket.SOCK_NONBLOCK)
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind(("", own))
            await loop.sock_connect(sock, where)
            return sock
        except OSError as error:
            sock.close()
            if error.errno not in (errno.EADDRINUSE, errno.EADDRNOTAVAIL):
                raise
        except BaseException:
            sock.close()
            raise
    raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))


async def _shake_hands(connection: socket.socket, context: ssl.SSLContext) -> Streams:
    """The server's side of TLS on an accepted connection. Raises OSError."""
    loop = asyncio.get_running_loop()
    _watch(connection)
    reader = asyncio.StreamReader(loop=loop)
    protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
    transport, _ = await loop.connect_accepted_socket(
        lambda: protocol, connection, ssl=context, ssl_handshake_timeout=REACH_S
    )
    return reader, asyncio.StreamWriter(transport, protocol, reader, loop)


async def _pass_on(one: Streams, other: Streams) -> None:
    """Until either side ends."""
    try:
        await run_until_first_done(_copy(one[0], other[1]), _copy(other[0], one[1]))
    finally:
        for _, writer in (one, other):
            writer.transport.abort()


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    while data := await source.read(_CHUNK):
        target.write(data)
        await target.drain()


def _listen(listener: Listener) -> socket.socket:
    """Raises OSError."""
    sock = socket.socket(socket.AF_INET6 if listener.six else socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, listener.device.encode())
        if listener.six:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        sock.bind(("", listener.port))
        sock.listen(QUEUE)
    except OSError:
        sock.close()
        raise
    return sock


def _watch(sock: socket.socket) -> None:
    """Let TCP notice a dead path by itself, tcp(7)."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_KEEPIDLE, SILENT_S // 3), (socket.TCP_KEEPINTVL, SILENT_S // 3),
        (socket.TCP_USER_TIMEOUT, SILENT_S * 1000), (socket.TCP_NODELAY, 1),
    ):  # fmt: skip
        sock.setsockopt(socket.IPPROTO_TCP, option, value)


def _index(device: str) -> int:
    """0: there is no such device."""
    try:
        return socket.if_nametoindex(device)
    except OSError:
        return 0


def _bare(address: str) -> str:
    return ip_address(address.partition("%")[0]).compressed


def _reason(error: OSError) -> str:
    return "no answer" if isinstance(error, TimeoutError) else error.strerror or str(error) or type(error).__name__
