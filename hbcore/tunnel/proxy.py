"""Forward API connections between the nodes of a cluster over TLS.

A connection to a peer's local socket (`node_socket_path`) is forwarded to that peer's control socket. Only the first
line of the reply is changed, to tell the caller which credential the peer has proved. In the other direction,
connections from peers are forwarded to this node's control socket, with the role that their credential grants.

The tunnel listens only on the interfaces of heartbeat links, and accepts connections only from addresses from which a
peer's heartbeats arrive. An unauthenticated host therefore costs this process little, and the daemon nothing.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import random
import socket
import ssl
from collections import Counter
from collections.abc import Callable
from ipaddress import ip_address
from pathlib import Path

import msgspec

from hbcore.api.client.relay import decode_hello, encode_refusal, open_control_socket
from hbcore.api.errors import ControlError
from hbcore.api.schema.base import Role
from hbcore.api.schema.protocol import HelloParams, PeerCredential
from hbcore.api.server.auth import read_peer_pid
from hbcore.api.server.listener import SOCKET_NAME, accept, listen
from hbcore.api.tasks import run_until_first_done
from hbcore.host.netlink.routes import find_own_source
from hbcore.messages.coded_text import coded
from hbcore.tunnel.protocol import ListenEndpoint, TunnelProblem, TunnelSetup, node_socket_path
from hbcore.tunnel.tls import TlsContexts, load_contexts

CONNECT_TIMEOUT_S = 3.0  # for the connection and the TLS handshake
RETRY_INTERVAL_S = 2.0  # for an interface or port that is unavailable
# A node's daemon takes one connection to each peer, and so does each TUI and command on that node. The peer admits no
# more than `hbcore.api.server.server.MAX_TUIS` TUIs, so 16 connections always remain for the others.
MAX_CONNECTIONS_PER_NODE = 80
LISTEN_BACKLOG = MAX_CONNECTIONS_PER_NODE  # after a reload, they all reconnect at once
PRIVILEGED_PORT_LIMIT = 1024  # only root can bind lower ports, ip(7)
DEAD_PEER_TIMEOUT_S = 10  # a connection is closed if the other end does not respond for this long
DRAIN_TIMEOUT_S = 600.0  # local clients keep their connections this long after the daemon exits; see Tunnel.drain
AUTHORITY_ACCEPTED = b"+"  # the replies to the caller's choice of an `Authority`
AUTHORITY_REFUSED = b"-"
_CHUNK_BYTES = 65536

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Tunnel:
    """The listeners and forwarded connections of the tunnel process.

    Attributes:
        addresses: As in `PeerAddresses`. The caller keeps it up to date.
    """

    def __init__(self, setup: TunnelSetup, on_problem: Callable[[TunnelProblem], None]) -> None:
        self.addresses: dict[str, list[tuple[str, int]]] = {}
        self._setup = setup
        self._on_problem = on_problem
        self._runtime_dir = Path(setup.runtime_dir)
        self._contexts = {tls.authority.value: tls for tls in load_contexts(setup)}
        self._connection_counts: dict[str, int] = {}  # inbound, by node, including unfinished handshakes
        self._outbound_counts = Counter[str]()  # established, by node
        self._tasks: set[asyncio.Task[None]] = set()
        self._daemon_pid = os.getppid()
        self._clients: set[asyncio.Future[None]] = set()  # connections of local processes other than the daemon

    async def run(self) -> None:
        """Accept connections from peers and from local clients until canceled."""
        node_socket_path(self._runtime_dir, "").mkdir(mode=0o700, exist_ok=True)
        async with asyncio.TaskGroup() as tasks:
            for listener in self._setup.listeners:
                tasks.create_task(self._accept_loop(listener))
            for node in self._setup.peers:
                tasks.create_task(self._serve_local_socket(node))

    async def drain(self) -> None:
        """Wait up to DRAIN_TIMEOUT_S for local clients to disconnect.

        `hbctl cluster stop` needs its connection to outlive the daemon, to ask another node where the groups run.
        """
        if self._clients:
            await asyncio.wait(self._clients, timeout=DRAIN_TIMEOUT_S)

    # -- Inbound connections -------------------------------------------------------------------------------------------

    async def _accept_loop(self, listener: ListenEndpoint) -> None:
        """Accept connections, retrying while the interface or port is unavailable.

        The listener is reopened if the interface is replaced.
        """
        reported = False
        while True:
            try:
                with _listen(listener) as sock:
                    reported = False
                    ifindex = _get_ifindex(listener.interface)
                    while _get_ifindex(listener.interface) == ifindex:
                        with contextlib.suppress(TimeoutError):
                            async with asyncio.timeout(RETRY_INTERVAL_S):
                                connection, address = await accept(sock)
                                self._admit(connection, str(address[0]), int(address[1]))
            except OSError as error:
                if not reported and _get_ifindex(listener.interface):  # the links report a missing interface
                    args = {
                        "device": listener.interface,
                        "port": str(listener.port),
                        "error": error.strerror or str(error),
                    }
                    self._on_problem(TunnelProblem("tunnel-listen-failed", args))
                    reported = True
                await asyncio.sleep(RETRY_INTERVAL_S)

    def _admit(self, connection: socket.socket, address: str, port: int) -> None:
        """Serve a connection only if it is from a privileged port of a peer that is below its connection limit."""
        node = self._find_node(address) if port < PRIVILEGED_PORT_LIMIT else None
        if node is None or self._connection_counts.get(node, 0) >= MAX_CONNECTIONS_PER_NODE:
            connection.close()
            return
        self._connection_counts[node] = self._connection_counts.get(node, 0) + 1
        task = asyncio.create_task(self._serve_peer(connection, node))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _find_node(self, address: str) -> str | None:
        known = ((node, candidate) for node, endpoints in self.addresses.items() for candidate, _ in endpoints)
        return next(
            (node for node, candidate in known if _normalize_address(candidate) == _normalize_address(address)), None
        )

    async def _serve_peer(self, connection: socket.socket, node: str) -> None:
        """Authenticate a peer, connect to the local control socket on its behalf and relay data in both directions."""
        remote: Streams | None = None
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                connection.setblocking(False)
                tls = self._contexts.get(await asyncio.get_running_loop().sock_recv(connection, 1))
                connection.send(AUTHORITY_REFUSED if tls is None else AUTHORITY_ACCEPTED)
                if tls is None:
                    return
                remote = await _accept_tls(connection, tls.server)
            credential = tls.identify(remote[1].get_extra_info("peercert"), node)
            if credential is None:
                return
            role: Role = "admin" if credential == "server" else "viewer"
            params = HelloParams(role=role, tool="hbcored", node=node, witness=credential == "witness")
            try:
                sock, hello = await asyncio.to_thread(open_control_socket, self._runtime_dir / SOCKET_NAME, params)
            except ControlError as error:
                remote[1].write(encode_refusal(error))
                await remote[1].drain()
                return
            remote[1].write(msgspec.json.encode(hello) + b"\n")
            await _relay_streams(remote, await asyncio.open_unix_connection(sock=sock))
        except OSError:
            pass  # the peer disconnected, or has no trusted key
        finally:
            connection.close()
            self._connection_counts[node] -= 1
            if remote is not None:
                remote[1].transport.abort()

    # -- Outbound connections ------------------------------------------------------------------------------------------

    async def _serve_local_socket(self, node: str) -> None:
        """Listen on the local socket for `node`, and forward each connection to that node."""
        path = node_socket_path(self._runtime_dir, node)
        while True:
            try:
                sock = listen(path, ())
                break
            except ControlError as error:  # the previous tunnel process may still have the socket
                if error.code != "control-busy":
                    raise
                await asyncio.sleep(RETRY_INTERVAL_S)

        async def handle_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.current_task()
            if task is not None and read_peer_pid(writer.get_extra_info("socket")) != self._daemon_pid:
                self._clients.add(task)
                task.add_done_callback(self._clients.discard)
            try:
                remote, credential = await self._connect_to_node(node)
                self._outbound_counts[node] += 1
                try:
                    writer.write(await _read_hello(remote, credential))
                    await _relay_streams((reader, writer), remote)
                finally:
                    self._outbound_counts[node] -= 1
            except ControlError as error:
                writer.write(encode_refusal(error))
                with contextlib.suppress(OSError):
                    await writer.drain()
                    writer.close()
                    await writer.wait_closed()
            except OSError:
                pass  # one side disconnected, which is how a tunnel normally ends
            finally:
                writer.transport.abort()

        # Not serve_forever(): newer Pythons close established connections when it is canceled.
        with contextlib.closing(await asyncio.start_unix_server(handle_client, sock=sock)):
            await asyncio.Event().wait()

    async def _connect_to_node(self, node: str) -> tuple[Streams, PeerCredential]:
        """Open a TLS connection to `node` under the best common authority, trying each of its addresses in turn.

        Raises:
            ControlError: With the code "tunnel-no-heartbeat" if no address is known, "tunnel-unreachable" if one
                fails, "tunnel-no-credential" if the nodes have no authority in common, or "tunnel-full".
        """
        # The peer closes a further connection without a word, which would look like the work of a firewall.
        if self._outbound_counts[node] >= MAX_CONNECTIONS_PER_NODE:
            raise ControlError("tunnel-full", node=node, max=MAX_CONNECTIONS_PER_NODE)
        addresses = self.addresses.get(node)
        if not addresses:
            raise ControlError("tunnel-no-heartbeat", node=node)
        failure = ControlError("tunnel-no-credential", node=node)
        for address, port in addresses:
            try:
                for tls in self._contexts.values():
                    if (remote := await _connect_tls(address, port, tls)) is None:
                        continue
                    if credential := tls.identify(remote[1].get_extra_info("peercert"), node):
                        return remote, credential
                    remote[1].transport.abort()
            except _HandshakeStalledError:
                failure = ControlError("tunnel-unreachable", node=node, reason=coded("tunnel-stalls"))
            except OSError as error:
                reason = f"{address}:{port}: {_describe_error(error)}"
                failure = ControlError("tunnel-unreachable", node=node, reason=reason)
        raise failure


class _HandshakeStalledError(OSError):
    """The TLS handshake timed out on a connection that had already carried small packets."""


async def _connect_tls(address: str, port: int, tls: TlsContexts) -> Streams | None:
    """Open a TLS connection, or return None if the peer has no certificate from this authority. Raises OSError."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + CONNECT_TIMEOUT_S
    async with asyncio.timeout_at(deadline):
        with contextlib.ExitStack() as cleanup:
            sock = cleanup.enter_context(await _connect_from_privileged_port(address, port))
            _enable_keepalive(sock)
            sock.send(tls.authority.value)
            if await loop.sock_recv(sock, 1) == AUTHORITY_REFUSED:
                return None
            cleanup.pop_all()
    remaining_s = deadline - loop.time()
    try:
        async with asyncio.timeout(remaining_s):
            return await asyncio.open_connection(sock=sock, ssl=tls.client, server_hostname="node")
    except ssl.SSLCertVerificationError:
        return None
    except TimeoutError:
        if remaining_s < CONNECT_TIMEOUT_S / 2:
            raise
        # One byte has passed promptly each way, so the path works for small packets. Since OpenSSL 3.5, the
        # ClientHello requires a full-sized packet.
        raise _HandshakeStalledError from None


async def _read_hello(remote: Streams, credential: PeerCredential) -> bytes:
    """Return the peer's first line, with the credential that it has proved in place of any that it claims.

    On failure, close the connection and raise ControlError or OSError.
    """
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(remote[1].transport.abort)
        try:
            async with asyncio.timeout(DEAD_PEER_TIMEOUT_S):
                hello = decode_hello(await remote[0].readuntil())
        except (asyncio.IncompleteReadError, asyncio.LimitOverrunError):
            raise ConnectionResetError from None
        cleanup.pop_all()
    return msgspec.json.encode(msgspec.structs.replace(hello, peer_credential=credential)) + b"\n"


async def _connect_from_privileged_port(address: str, port: int) -> socket.socket:
    """Connect from a random free port below PRIVILEGED_PORT_LIMIT, or raise OSError."""
    loop = asyncio.get_running_loop()
    ((family, sock_type, _, _, sockaddr), *_) = await loop.getaddrinfo(address, port, type=socket.SOCK_STREAM)
    source = await asyncio.to_thread(find_own_source, address)  # the peer accepts only the source of the heartbeats
    for source_port in random.sample(
        range(PRIVILEGED_PORT_LIMIT // 2, PRIVILEGED_PORT_LIMIT), PRIVILEGED_PORT_LIMIT // 2
    ):
        sock = socket.socket(family, sock_type | socket.SOCK_NONBLOCK)
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind((source, source_port))
            await loop.sock_connect(sock, sockaddr)
            return sock
        except OSError as error:
            sock.close()
            if error.errno not in (errno.EADDRINUSE, errno.EADDRNOTAVAIL):
                raise
        except BaseException:
            sock.close()
            raise
    raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))


async def _accept_tls(connection: socket.socket, context: ssl.SSLContext) -> Streams:
    """Perform the server side of the TLS handshake on an accepted connection, or raise OSError."""
    loop = asyncio.get_running_loop()
    _enable_keepalive(connection)
    reader = asyncio.StreamReader(loop=loop)
    protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
    transport, _ = await loop.connect_accepted_socket(
        lambda: protocol, connection, ssl=context, ssl_handshake_timeout=CONNECT_TIMEOUT_S
    )
    return reader, asyncio.StreamWriter(transport, protocol, reader, loop)


async def _relay_streams(first: Streams, second: Streams) -> None:
    """Copy data in both directions until either side disconnects, then close both."""
    try:
        await run_until_first_done(_copy_stream(first[0], second[1]), _copy_stream(second[0], first[1]))
    finally:
        for _, writer in (first, second):
            writer.transport.abort()


async def _copy_stream(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    while data := await source.read(_CHUNK_BYTES):
        target.write(data)
        await target.drain()


def _listen(listener: ListenEndpoint) -> socket.socket:
    """Return a non-blocking TCP listener that is bound to the endpoint's interface, or raise OSError."""
    sock = socket.socket(
        socket.AF_INET6 if listener.ipv6 else socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK
    )
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, listener.interface.encode())
        if listener.ipv6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        sock.bind(("", listener.port))
        sock.listen(LISTEN_BACKLOG)
    except OSError:
        sock.close()
        raise
    return sock


def _enable_keepalive(sock: socket.socket) -> None:
    """Make TCP detect a dead path within DEAD_PEER_TIMEOUT_S; see tcp(7)."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_KEEPIDLE, DEAD_PEER_TIMEOUT_S // 3),
        (socket.TCP_KEEPINTVL, DEAD_PEER_TIMEOUT_S // 3),
        (socket.TCP_USER_TIMEOUT, DEAD_PEER_TIMEOUT_S * 1000),
        (socket.TCP_NODELAY, 1),
    ):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)


def _get_ifindex(interface: str) -> int:
    """Return the index of an interface, or 0 if it does not exist."""
    try:
        return socket.if_nametoindex(interface)
    except OSError:
        return 0


def _normalize_address(address: str) -> str:
    return ip_address(address.partition("%")[0]).compressed


def _describe_error(error: OSError) -> str:
    if isinstance(error, TimeoutError):
        return "no answer"
    if error.errno and not isinstance(error, (ssl.SSLError, socket.gaierror)):  # these have their own numbers
        return os.strerror(error.errno)  # asyncio replaces the reason with "Connect call failed"
    return error.strerror or str(error) or type(error).__name__
