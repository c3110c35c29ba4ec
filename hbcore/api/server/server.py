"""The API server: accept clients on the control socket and publish notifications to them.

A client can call only the methods that `methods.METHODS` allows for its role, and cannot consume more than a bounded
amount of the daemon's time or memory. A `ClusterBackend` provides the results.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

from hbcore.api.backend import ClusterBackend
from hbcore.api.errors import ControlError
from hbcore.api.methods import MAX_REQUEST_BYTES, ROLE_RANK
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.protocol import RpcError, RpcResponse
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.server import auth, listener
from hbcore.api.server.auth import CallerCredentials
from hbcore.api.server.change_signal import ChangeSignal
from hbcore.api.server.client_socket import ClientSocket, close_listener
from hbcore.api.server.connection import ClientConnection, StatusCache
from hbcore.api.server.fair_queue import FairQueue
from hbcore.api.server.listener import accept
from hbcore.api.server.log_quota import LogQuota
from hbcore.api.tasks import run_until_first_done
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded

# A TUI stays connected to every node, whereas a change needs new connections. TUIs therefore get only a part of the
# clients. The rest is enough for the daemons of the largest cluster, and for as many commands.
MAX_TUIS = 64
MAX_CLIENTS = 128
RESERVED_ADMIN_SLOTS = 4  # so that operators' TUI sessions cannot lock out root
EVICT_IDLE_AFTER_S = 30.0  # when the server is full, a client idle for this long gives way to a new one
ACCEPT_RETRY_DELAY_S = 1.0  # as asyncio's own servers do
SOCKET_CHECK_INTERVAL_S = 5.0  # aligned with the daemon's other periodic checks, so that they share a wakeup

_log = logging.getLogger("hbcore.api")


class ApiServer:
    """The server of the control API.

    Call `start`, then `publish_status` on every change and once a second, `publish_event` for every event, and finally
    `close`. To serve a single connected socket, call `serve` instead of `start` and `close`.

    Attributes:
        dropped_clients: The number of clients that were disconnected for reading too slowly.
        changes: Ends the calls of "await-change". The backend announces each change of the status there.
    """

    def __init__(
        self,
        backend: ClusterBackend,
        path: Path | None = None,
        group_roles: Mapping[str, Role] = auth.GROUP_ROLES,
        excludes_operators: Callable[[], bool] = lambda: False,
    ) -> None:
        """Create a server that is not listening yet.

        Args:
            backend: Handles the requests.
            path: The path of the control socket, or None for the default.
            group_roles: The role of each Unix group's members, by group name, highest role first.
            excludes_operators: While it returns True, only the groups with the viewer role admit a client.
        """
        self.backend = backend
        self.path = path or listener.default_socket_path()
        self.dropped_clients = 0
        self.changes = ChangeSignal()
        self._connections: list[ClientConnection] = []  # oldest first
        self._fair_queue = FairQueue()
        self._log_quota = LogQuota()
        self._status_cache = StatusCache(backend.get_status)
        self._node_and_cluster = ("", "")
        self._tasks: set[asyncio.Task[None]] = set()
        self._operator_group = next(iter(group_roles))
        self._roles_by_gid = {
            gid: role for name, role in group_roles.items() if (gid := auth.lookup_gid(name)) is not None
        }
        self._excludes_operators = excludes_operators
        self._server_sock: socket.socket | None = None
        self._inode = 0

    @property
    def client_count(self) -> int:
        return len(self._connections)

    @property
    def has_subscribers(self) -> bool:
        """True if any client receives status notifications."""
        return any(client.subscribed and not client.from_node for client in self._connections)

    async def start(self) -> None:
        """Create the control socket and start accepting clients.

        Raises:
            ControlError: The socket cannot be created; see `listener.listen`.
        """
        self._server_sock = self._listen()
        self._load_names()
        self._tasks.add(asyncio.create_task(self._keep_listening(self._server_sock)))

    def _listen(self) -> socket.socket:
        sock = listener.listen(self.path, list(self._roles_by_gid))
        self._inode = os.stat(self.path).st_ino
        return sock

    async def _keep_listening(self, sock: socket.socket) -> None:
        """Accept clients until canceled, and create the socket again if its file is deleted.

        Without the file, clients would conclude that the daemon is not running.
        """
        while True:
            if error := await run_until_first_done(self._accept_loop(sock), self._await_deletion()):
                raise error
            with contextlib.suppress(ControlError, OSError):  # try again after the next check
                self._server_sock = self._listen()
                close_listener(sock)
                sock = self._server_sock

    async def _await_deletion(self) -> None:
        while True:
            await asyncio.sleep(SOCKET_CHECK_INTERVAL_S - asyncio.get_running_loop().time() % SOCKET_CHECK_INTERVAL_S)
            if not os.path.lexists(self.path):  # noqa: ASYNC240  # the runtime directory is in memory
                return

    async def serve(self, sock: socket.socket) -> None:
        """Serve only the client on `sock`, which started this process, until it disconnects.

        The client has at least the viewer role.
        """
        self._load_names()
        caller = auth.read_credentials(sock)
        sock.setblocking(False)
        await (await self._start_connection(sock, caller, auth.resolve_role(caller, self._roles_by_gid) or "viewer"))

    def _load_names(self) -> None:
        status = self.backend.get_status()
        self._node_and_cluster = (status.node, status.cluster)

    async def close(self) -> None:
        """Stop listening, disconnect all clients and remove the socket file. Accepted actions continue."""
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if self._server_sock is not None:
            close_listener(self._server_sock)
            listener.remove_socket(self.path, self._inode)

    def publish_status(self, status: ClusterStatus) -> None:
        """Send `status` to all subscribers except other nodes, replacing any status not yet sent."""
        subscribers = [client for client in self._connections if client.subscribed and not client.from_node]
        if not subscribers:
            return
        line = _encode_notification("status", status)
        for client in subscribers:
            client.send_status(line)

    def publish_event(self, event: ClusterEvent) -> None:
        """Send `event` to each subscriber, exactly once and in order. Other nodes get only local events."""
        self.changes.announce()
        is_local = event.node == self._node_and_cluster[0]
        subscribers = [
            client for client in self._connections if client.subscribed and (is_local or not client.from_node)
        ]
        if not subscribers:
            return
        line = _encode_notification("event", event)
        for client in subscribers:
            client.send(line)

    async def _accept_loop(self, server_sock: socket.socket) -> None:
        """Accept client connections until canceled.

        Each admission waits in the `FairQueue` like a request. Meanwhile, further clients stay in the listen backlog.
        """
        while True:
            try:
                accepted, _ = await accept(server_sock)
                sock = ClientSocket(accepted)
                async with self._fair_queue:
                    admitted = self._admit_client(sock)
                if admitted is not None:
                    await self._start_connection(sock, *admitted)
            except OSError:  # out of file descriptors or memory
                await asyncio.sleep(ACCEPT_RETRY_DELAY_S)

    async def _start_connection(self, sock: socket.socket, caller: CallerCredentials, role: Role) -> asyncio.Task[None]:
        """Start the task that serves a client.

        The stream's buffer limit is that of the lowest role. `ClientConnection` assembles longer lines from several
        reads.
        """
        reader, writer = await asyncio.open_unix_connection(sock=sock, limit=min(MAX_REQUEST_BYTES.values()))
        client = ClientConnection(
            self.backend,
            self._status_cache,
            self.changes,
            self._fair_queue,
            self._log_quota,
            self._admit_tui,
            reader,
            writer,
            caller,
            role,
            *self._node_and_cluster,
        )
        self._connections.append(client)
        task = asyncio.create_task(self._serve_connection(client))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _admit_client(self, sock: socket.socket) -> tuple[CallerCredentials, Role] | None:
        """Return a new client's credentials and role, or reject it with an error and return None."""
        caller = auth.read_credentials(sock)
        roles_by_gid, group = self._roles_by_gid, self._operator_group
        if self._excludes_operators():
            roles_by_gid = {gid: role for gid, role in roles_by_gid.items() if role == "viewer"}
            group = auth.VIEWER_GROUP
        role = auth.resolve_role(caller, roles_by_gid)
        if role is None:
            _reject_client(sock, -32001, "not-permitted", group=group)
            return None
        if len(self._connections) >= MAX_CLIENTS - (0 if role == "admin" else RESERVED_ADMIN_SLOTS):
            evicted = self._choose_eviction(role)
            if evicted is None:
                _reject_client(sock, -32003, "too-many-clients", max=MAX_CLIENTS)
                return None
            self._connections.remove(evicted)
            evicted.abort()
        return caller, role

    def _choose_eviction(self, role: Role) -> ClientConnection | None:
        """Choose a client to disconnect in favor of a new one with `role`, or return None.

        The candidates are, in order:

        1. The client that has been idle longest, if for more than EVICT_IDLE_AFTER_S.
        2. The newest viewer, if the new client has a higher role.
        3. For an admin, the newest non-admin, if clients have taken reserved admin slots and then lowered their role.
        """
        most_idle = max(self._connections, key=lambda client: client.idle_s)
        if most_idle.idle_s > EVICT_IDLE_AFTER_S:
            return most_idle
        viewers = [client for client in self._connections if client.role == "viewer"]
        if viewers and role != "viewer":
            return viewers[-1]
        non_admins = [client for client in self._connections if client.role != "admin"]
        return non_admins[-1] if role == "admin" and len(non_admins) > MAX_CLIENTS - RESERVED_ADMIN_SLOTS else None

    def _admit_tui(self, role: Role) -> None:
        """Make room for a client that introduces itself as a TUI, or raise ControlError.

        It displaces only a TUI with a lower role. Equals would displace each other forever, because they reconnect.
        """
        tuis = [client for client in self._connections if client.is_tui]
        if len(tuis) < MAX_TUIS:
            return
        evicted = min(reversed(tuis), key=lambda client: ROLE_RANK[client.role])
        if ROLE_RANK[evicted.role] >= ROLE_RANK[role]:
            raise ControlError("too-many-tuis", node=self._node_and_cluster[0], max=MAX_TUIS)
        self._connections.remove(evicted)
        evicted.abort()

    async def _serve_connection(self, client: ClientConnection) -> None:
        try:
            await client.serve()
        except (OSError, asyncio.CancelledError):
            pass  # the client disconnected, or the server is shutting down
        finally:
            client.abort()
            if client in self._connections:
                self._connections.remove(client)
            if client.too_slow:
                self.dropped_clients += 1
                if self._log_quota.admit_diagnostic("control-client-dropped"):
                    _log.warning(format_message("control-client-dropped", pid=client.caller.pid, uid=client.caller.uid))


def _encode_notification(method: str, params: ClusterStatus | ClusterEvent) -> bytes:
    return msgspec.json.encode(RpcResponse(method=method, params=msgspec.Raw(msgspec.json.encode(params)))) + b"\n"


def _reject_client(sock: socket.socket, rpc_code: int, code: str, **args: object) -> None:
    """Send an error without blocking, as far as the socket buffer allows, and close the socket."""
    error = RpcError(code=rpc_code, message=coded(code, **args), data=code)
    with sock, contextlib.suppress(OSError):
        sock.send(msgspec.json.encode(RpcResponse(id=None, error=error)) + b"\n")
