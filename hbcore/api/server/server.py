"""The control server: JSON-RPC 2.0, one message a line, for hbctl and hbtui on this node.

Owns the listening socket, the table dispatch with its roles, and who subscribed. Invariant: nothing is answered that
`methods.METHODS` does not allow the caller's role, and no client can slow the daemon or grow its memory past a bound.
Must not know the engine: a `ClusterBackend` answers.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Mapping
from pathlib import Path

import msgspec

from hbcore.api.backend import ClusterBackend
from hbcore.api.methods import LONGEST
from hbcore.api.schema import (
    Event,
    Response,
    Role,
    RpcError,
    Status,
)
from hbcore.api.server import auth, listener
from hbcore.api.server.auth import Caller
from hbcore.api.server.connection import Latest, Peer
from hbcore.api.server.fair_queue import Turns
from hbcore.api.server.listener import accept
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded

MAX_CLIENTS = 64
KEPT_FOR_ADMIN = 4  # so that operators' windows cannot lock root out
QUIET_S = 30.0  # who neither asks nor waits for so long gives its place to a newcomer, where there is no other
RETRY_S = 1.0  # as asyncio's own servers do

_log = logging.getLogger("hbcore.api")


class Server:
    """`await start()`; then `publish` at each change and once a second, `announce` each event; `await close()`. Or, in
    the place of the first and the last, `await serve(SOCKET)`.
    """

    def __init__(
        self, backend: ClusterBackend, path: Path | None = None, groups: Mapping[str, Role] = auth.GROUPS
    ) -> None:
        """`groups`: by name, the role of their members, the most powerful first."""
        self.backend = backend
        self.path = path or listener.default_path()
        self.dropped = 0
        self._peers: list[Peer] = []  # the oldest first
        self._turns = Turns()
        self._latest = Latest(backend.status)
        self._names = ("", "")  # node and cluster
        self._tasks: set[asyncio.Task[None]] = set()
        self._named = next(iter(groups))
        self._groups = {gid: role for name, role in groups.items() if (gid := auth.gid_of(name)) is not None}
        self._listening: socket.socket | None = None
        self._inode = 0

    @property
    def clients(self) -> int:
        return len(self._peers)

    @property
    def watched(self) -> bool:
        """Whether somebody waits for the next status."""
        return any(peer.subscribed and not peer.from_node for peer in self._peers)

    async def start(self) -> None:
        """Raises ControlError where the socket cannot be had (endpoint.listen)."""
        self._listening = listener.listen(self.path, list(self._groups))
        self._inode = os.stat(self.path).st_ino
        self._learn_names()
        self._tasks.add(asyncio.create_task(self._welcome(self._listening)))

    async def serve(self, sock: socket.socket) -> None:
        """Nobody but the one at the other end of `sock`, who has started this process, until he leaves."""
        self._learn_names()
        who = auth.caller(sock)
        sock.setblocking(False)
        await (await self._join(sock, who, auth.role_of(who, self._groups) or "viewer"))

    def _learn_names(self) -> None:
        status = self.backend.status()
        self._names = (status.node, status.cluster)

    async def close(self) -> None:
        """Stop listening, drop everybody, remove the socket file. The actions under way go on."""
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if self._listening is not None:
            self._listening.close()
            listener.remove(self.path, self._inode)

    def publish(self, status: Status) -> None:
        """Send `status` to the windows that subscribed; encoded once, and it takes the place of one not yet sent."""
        listeners = [peer for peer in self._peers if peer.subscribed and not peer.from_node]
        if not listeners:
            return
        line = _note("status", status)
        for peer in listeners:
            peer.send_status(line)

    def announce(self, event: Event) -> None:
        """Send `event` to the subscribers, each exactly once and in order; to another node only what happened here."""
        own = event.node == self._names[0]
        listeners = [peer for peer in self._peers if peer.subscribed and (own or not peer.from_node)]
        if not listeners:
            return
        line = _note("event", event)
        for peer in listeners:
            peer.send(line)

    async def _welcome(self, listening: socket.socket) -> None:
        """One newcomer at a time, in the clients' turn; those behind it wait in the kernel's queue."""
        while True:
            try:
                sock, _ = await accept(listening)
                async with self._turns:
                    admitted = self._admitted(sock)
                if admitted is not None:
                    await self._join(sock, *admitted)
            except OSError:  # no descriptor or no memory is left for it
                await asyncio.sleep(RETRY_S)

    async def _join(self, sock: socket.socket, who: Caller, role: Role) -> asyncio.Task[None]:
        """Longer lines than the least role's are put together by the Peer: the reader's limit holds for all."""
        reader, writer = await asyncio.open_unix_connection(sock=sock, limit=min(LONGEST.values()))
        peer = Peer(self.backend, self._latest, self._turns, reader, writer, who, role, *self._names)
        self._peers.append(peer)
        task = asyncio.create_task(self._serve(peer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _admitted(self, sock: socket.socket) -> tuple[Caller, Role] | None:
        """Who it is and may be; None where it was told why not, and closed."""
        who = auth.caller(sock)
        role = auth.role_of(who, self._groups)
        if role is None:
            _refuse(sock, -32001, "not-permitted", group=self._named)
            return None
        if len(self._peers) >= MAX_CLIENTS - (0 if role == "admin" else KEPT_FOR_ADMIN):
            peer = self._dispensable(role)
            if peer is None:
                _refuse(sock, -32003, "too-many-clients", most=MAX_CLIENTS)
                return None
            self._peers.remove(peer)
            peer.end()
        return who, role

    def _dispensable(self, role: Role) -> Peer | None:
        """The client that is dropped for a new one: the one that has been quiet for longest, if for over QUIET_S; else
        the last viewer, for one who may do more. For an admin also the last of those who took a place kept for admins
        and then lowered their role.
        """
        quietest = max(self._peers, key=lambda peer: peer.quiet_s)
        if quietest.quiet_s > QUIET_S:
            return quietest
        viewers = [peer for peer in self._peers if peer.role == "viewer"]
        if viewers and role != "viewer":
            return viewers[-1]
        others = [peer for peer in self._peers if peer.role != "admin"]
        return others[-1] if role == "admin" and len(others) > MAX_CLIENTS - KEPT_FOR_ADMIN else None

    async def _serve(self, peer: Peer) -> None:
        try:
            await peer.serve()
        except (OSError, asyncio.CancelledError):
            pass  # the caller went away, or we do: nobody to tell
        finally:
            peer.end()
            if peer in self._peers:
                self._peers.remove(peer)
            if peer.too_slow:
                self.dropped += 1
                _log.warning(format_message("control-dropped", pid=peer.who.pid, uid=peer.who.uid))


def _note(method: str, params: Status | Event) -> bytes:
    return msgspec.json.encode(Response(method=method, params=msgspec.Raw(msgspec.json.encode(params)))) + b"\n"


def _refuse(sock: socket.socket, number: int, code: str, **args: object) -> None:
    """Say why, as far as the new socket's buffer takes it, and close."""
    error = RpcError(code=number, message=coded(code, **args), data=code)
    with sock, contextlib.suppress(OSError):
        sock.send(msgspec.json.encode(Response(id=None, error=error)) + b"\n")
