"""Follow the peers' events, and fetch their script output, checks, history and load balancers on demand.

This module runs the tunnel process (`hbcore.tunnel`) and keeps an API session with each peer through it. The tunnel
starts shortly after cluster communication begins. No cluster decision waits for it or depends on it.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
import traceback
from collections.abc import Awaitable, Callable, Container, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

import msgspec

from hbcore import python_argv
from hbcore.api.analysis.clocks import CLOCK_CODES
from hbcore.api.analysis.cluster_view import PeerStatus
from hbcore.api.client.connection import ApiClient, EventUpdate
from hbcore.api.client.session import ClientSession, Connected, Disconnected
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.agents import JournalExcerpt, JournalParams, OperationOutput, OutputParams
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ArchiveParams, ClusterEvent, HistoryParams
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.replication import SecretsResult
from hbcore.host.process.run import kill_process
from hbcore.model.config import ClusterConfig, Media
from hbcore.model.effects import LogCallback
from hbcore.model.keys import Keyring
from hbcore.tunnel.protocol import (
    ListenEndpoint,
    PeerAddresses,
    TunnelProblem,
    TunnelSetup,
    node_socket_path,
)

RESTART_DELAY_S = 5.0  # before the tunnel process is restarted
STABLE_UPTIME_S = 60.0  # after this much uptime, the tunnel's next exit is logged even if the reason is the same
UNREACHABLE_AFTER_S = 10.0  # long enough for a peer's daemon to restart
QUERY_TIMEOUT_S = 3.0
EXPECT_TIMEOUT_S = 0.05  # the request takes effect whether or not its answer is awaited
CLOCK_INTERVAL_S = 1.0  # the shortest time between two comparisons of the clocks
JOURNAL_TIMEOUT_S = 12.0  # longer than the peer waits for systemctl and two calls of journalctl
STATUS_TIMEOUT_S = 1.0  # short, because `hbctl status` waits for this query
# Delays between connection attempts. They start short because a configuration reload waits for the peer, and grow
# because dozens of nodes may be down for a long time.
BACKOFF_S = (0.2, 0.4, 0.6, 0.8, *[1.0] * 20, 2.0, 5.0, 10.0)
IPV6_MEDIA = (Media.MCAST6, Media.UCAST6)

T = TypeVar("T")


class PeerClients:
    """The tunnel process and the API sessions with all peers."""

    def __init__(
        self,
        node: str,
        config: ClusterConfig,
        keys: Keyring,
        config_dir: Path,
        runtime: Path,
        *,
        on_event: Callable[[ClusterEvent], None],
        on_clock: Callable[[str, float, float], None],
        log: LogCallback,
    ) -> None:
        """Set up the clients. Nothing connects until `run`.

        Args:
            node: This node's name.
            config: The cluster configuration.
            keys: The keys from authkeys.
            config_dir: The configuration directory, from which the tunnel reads this node's credential.
            runtime: The runtime directory, in which the tunnel creates a socket for each peer.
            on_event: Called with each event of a peer.
            on_clock: Called with a peer, how far its clock is ahead, and the possible error, both in seconds.
            log: Writes to the event log.
        """
        self._node = node
        self._config = config
        self._keys = keys
        self._config_dir = config_dir
        self._is_reloading = False
        self._runtime = runtime
        self._on_event = on_event
        self._on_clock = on_clock
        self._log = log
        self._peers = [name for name in config.nodes if name != node]
        self._addresses: dict[str, list[tuple[str, int]]] = {}
        self._writer: asyncio.StreamWriter | None = None  # to the tunnel process
        self._sessions: dict[str, ClientSession] = {}
        self._disconnected: dict[str, tuple[float, Message]] = {}  # by node: since when (monotonic seconds), and why

    def update_addresses(self, sources: Mapping[str, Mapping[str, str]]) -> None:
        """Update the addresses that the tunnel connects to.

        `sources` has the source address of the latest heartbeat, by node and link.
        """
        ports = {link.name: link.port for link in self._config.links if link.is_network}
        addresses = {
            node: list(dict.fromkeys((ip, ports[name]) for name, ip in sources.get(node, {}).items() if name in ports))
            for node in self._peers
        }
        if addresses != self._addresses:
            self._addresses = addresses
            self._send_addresses()

    @property
    def addresses(self) -> dict[str, list[str]]:
        """The source addresses of each peer's latest heartbeats."""
        return {node: list(dict.fromkeys(ip for ip, _ in endpoints)) for node, endpoints in self._addresses.items()}

    @property
    def unreachable(self) -> dict[str, Message]:
        """The reason why each unreachable peer cannot be queried. Brief outages such as restarts are omitted."""
        now = time.monotonic()
        return {
            node: reason for node, (since, reason) in self._disconnected.items() if now - since > UNREACHABLE_AFTER_S
        }

    def can_fetch_config(self, node: str) -> bool:
        """True if the peer is connected, and has proved a server's credential."""
        session = self._sessions.get(node)
        return session is not None and session.client is not None and session.client.hello.peer_credential == "server"

    def reload_keys(self, keys: Keyring) -> None:
        """Restart the tunnel with new authkeys. It rereads its credential, and ends the connections of the old one."""
        self._keys = keys
        self._is_reloading = True
        self._stop_tunnel()

    async def fetch_output(self, params: OutputParams) -> list[OperationOutput]:
        """Return the matching script output from all peers that respond."""
        return await self._query_all(lambda client: client.get_output(params.group, params.resource, params.operation))

    async def fetch_history(self, params: HistoryParams) -> msgspec.Raw:
        """Return a history segment of the peer `params.node`, without decoding it.

        Raises:
            ControlError: The peer is unreachable, did not respond in time, or returned an error.
        """
        return await self._query_node(params.node, lambda client: client.get_raw_history(params.at), QUERY_TIMEOUT_S)

    async def fetch_archive(self, params: ArchiveParams) -> msgspec.Raw:
        """Return a page of the archive of the peer `params.node`, as `fetch_history` returns a segment."""
        return await self._query_node(params.node, lambda client: client.get_raw_archive(params), QUERY_TIMEOUT_S)

    async def fetch_journal(self, params: JournalParams) -> JournalExcerpt:
        """Return journal entries from the peer `params.node`. Errors are as for `fetch_history`."""
        return await self._query_node(params.node, lambda client: client.get_journal(params), JOURNAL_TIMEOUT_S)

    async def _query_node(self, node: str, request: Callable[[ApiClient], Awaitable[T]], timeout_s: float) -> T:
        session = self._sessions.get(node)
        if session is None or session.client is None:
            raise ControlError("history-node-unreachable", node=node)
        try:
            async with asyncio.timeout(timeout_s):
                return await request(session.client)
        except TimeoutError:
            raise ControlError("history-node-unreachable", node=node) from None
        except ControlError as error:
            raise (ControlError("history-node-unreachable", node=node) if error.code == "lost" else error) from None

    async def fetch_directors(self) -> list[LvsDirector]:
        """Return the load balancer statuses of all peers that respond."""
        return await self._query_all(ApiClient.get_directors)

    async def fetch_secrets(self, files: Sequence[str]) -> dict[str, SecretsResult]:
        """Return, for each server that responds, the digests of its secrets and the shared `files` it has."""
        nodes = {session.client: node for node, session in self._sessions.items()}

        async def request(client: ApiClient) -> list[tuple[str, SecretsResult]]:
            return [(nodes[client], await client.get_secrets(files))]

        return dict(await self._query_all(request))

    async def fetch_statuses(self, nodes: Container[str], timeout_s: float = STATUS_TIMEOUT_S) -> list[PeerStatus]:
        """Return the status of each of `nodes` that responds in time, as far as a merged view needs it."""
        names = {session.client: node for node, session in self._sessions.items()}

        async def request(client: ApiClient) -> list[PeerStatus]:
            async with asyncio.timeout(timeout_s):
                status = await client.get_status_for_merging()
            if status.node != names.get(client):  # a node speaks only for itself
                return []
            return [PeerStatus(status, time.time())]

        return await self._query_all(request, nodes)

    async def expect_change(self) -> None:
        """Have the connected peers start their helper processes."""

        async def request(client: ApiClient) -> list[None]:
            async with asyncio.timeout(EXPECT_TIMEOUT_S):
                await client.expect_change()
            return []

        await self._query_all(request)

    async def _query_all(
        self, request: Callable[[ApiClient], Awaitable[list[T]]], nodes: Container[str] | None = None
    ) -> list[T]:
        """Send a request to the connected peers, or to those in `nodes`, and concatenate the results.

        Errors and timeouts are ignored.
        """
        sessions = (session for node, session in self._sessions.items() if nodes is None or node in nodes)
        clients = [session.client for session in sessions if session.client is not None]

        async def query(client: ApiClient) -> list[T]:
            with contextlib.suppress(ControlError, TimeoutError):
                async with asyncio.timeout(QUERY_TIMEOUT_S):
                    return await request(client)
            return []

        return [item for items in await asyncio.gather(*map(query, clients)) for item in items]

    async def run(self, delay_s: float) -> None:
        """After `delay_s`, run the tunnel and the peer sessions until canceled."""
        await asyncio.sleep(delay_s)
        while True:
            try:
                async with asyncio.TaskGroup() as tasks:
                    tasks.create_task(self._supervise_tunnel())
                    for node in self._peers:
                        has_news = asyncio.Event()
                        tasks.create_task(self._follow_peer(node, has_news))
                        tasks.create_task(self._compare_clock(node, has_news))
            except Exception:  # a bug in this optional feature must not end the daemon
                traceback.print_exc()
                await asyncio.sleep(STABLE_UPTIME_S)
            finally:
                self._stop_tunnel()

    async def _supervise_tunnel(self) -> None:
        """Keep the tunnel process running.

        If the process exits repeatedly for the same reason, that is logged only once.
        """
        last_reason = ""
        while True:
            self._is_reloading = False
            started = time.monotonic()
            try:
                reason = f"exit status {await self._run_tunnel()}"
            except (OSError, ValueError, msgspec.MsgspecError) as error:
                reason = str(error)
            if self._is_reloading:
                continue
            if reason != last_reason or time.monotonic() - started > STABLE_UPTIME_S:
                last_reason = reason
                self._log("tunnel-process-exited", {"reason": reason}, "error")
            await asyncio.sleep(RESTART_DELAY_S)

    async def _run_tunnel(self) -> int:
        """Run the tunnel process until it exits, and return its exit status.

        Raises:
            OSError: The process could not start, or the connection to it failed.
            ValueError: It sent a line that is too long.
            msgspec.MsgspecError: It sent an invalid message.
        """
        parent_sock, child_sock = socket.socketpair()
        with child_sock:
            reader, writer = await asyncio.open_unix_connection(sock=parent_sock)
            try:
                process = await asyncio.create_subprocess_exec(
                    *python_argv("hbcore.tunnel"), stdin=child_sock.fileno(), start_new_session=True
                )
            except OSError:
                writer.transport.abort()
                raise
        try:
            writer.write(msgspec.json.encode(self._build_setup()) + b"\n")  # built only now, in case the keys changed
            self._writer = writer
            self._send_addresses()
            while line := await reader.readline():
                warning = msgspec.json.decode(line, type=TunnelProblem)
                self._log(warning.code, warning.args, "warning")
        finally:
            self._stop_tunnel()
        try:
            async with asyncio.timeout(RESTART_DELAY_S):
                return await process.wait()
        except TimeoutError:
            kill_process(process)
            return await process.wait()

    def _build_setup(self) -> TunnelSetup:
        listeners = [
            ListenEndpoint(link.device, link.port, link.media in IPV6_MEDIA)
            for link in self._config.links
            if link.is_network
        ]
        secrets = dict.fromkeys(key.secret for key in (self._keys.signing_key, *self._keys.keys) if key.secret)
        return TunnelSetup(
            node=self._node,
            peers=self._peers,
            cluster_id=self._config.cluster_id,
            heartbeat_keys=list(secrets) if self._keys.signing_key.secret else [],
            config_dir=str(self._config_dir),
            runtime_dir=str(self._runtime),
            listeners=list(dict.fromkeys(listeners)),
        )

    def _send_addresses(self) -> None:
        if self._writer is not None:
            self._writer.write(msgspec.json.encode(PeerAddresses(self._addresses)) + b"\n")

    def _stop_tunnel(self) -> None:
        """Close the connection to the tunnel process, which makes it exit."""
        if self._writer is not None:
            self._writer.transport.abort()
            self._writer = None

    async def _compare_clock(self, node: str, has_news: asyncio.Event) -> None:
        """Compare the peer's clock with this node's after each of its events, as NTP does (RFC 5905, section 8)."""
        while True:
            await has_news.wait()
            has_news.clear()
            with contextlib.suppress(ControlError):
                sent_at = time.monotonic()
                peer_now = await self._query_node(node, ApiClient.get_time, QUERY_TIMEOUT_S)
                delay_s = (time.monotonic() - sent_at) / 2
                if peer_now is not None:
                    self._on_clock(node, peer_now + delay_s - time.time(), delay_s)
            await asyncio.sleep(CLOCK_INTERVAL_S)

    async def _follow_peer(self, node: str, has_news: asyncio.Event) -> None:
        session = self._sessions[node] = ClientSession(
            ConnectionTarget(socket=node_socket_path(self._runtime, node)), tool="hbcored", backoff_s=BACKOFF_S
        )
        async for item in session.stream_updates():
            match item:
                case Connected():
                    self._disconnected.pop(node, None)
                case Disconnected(code, text):
                    is_tunnel_error = code.startswith("tunnel-")
                    reason = (
                        Message(code=code, text=text) if is_tunnel_error else make_message("tunnel-lost", node=node)
                    )
                    since, _ = self._disconnected.get(node, (time.monotonic(), reason))
                    self._disconnected[node] = since, reason
                case EventUpdate(event) if event.node == node:
                    self._on_event(event)
                    if event.code not in CLOCK_CODES:
                        has_news.set()
