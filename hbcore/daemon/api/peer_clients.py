"""What the other nodes know: their events as they happen, and on demand what their scripts printed.

Owns the process of the channel (hbcore.tunnel), which is started a little after the cluster, and a session with each
other node through it. Invariant: nothing that decides waits for it or depends on it. Must not know what an event means.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
import traceback
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import TypeVar

import msgspec

from hbcore import low_priority_argv
from hbcore.api.client.public import (
    ApiClient,
    ClientSession,
    Connected,
    ConnectionTarget,
    ControlError,
    Disconnected,
    EventUpdate,
)
from hbcore.api.errors import make_message
from hbcore.api.schema import ClusterEvent, HistoryParams, LvsDirector, Message, OperationOutput, OutputParams
from hbcore.daemon.state_writer import Told
from hbcore.host.process.run import kill_process
from hbcore.model.config import ClusterConfig, Media
from hbcore.model.keys import MIN_STRONG_KEY_BITS, Keyring
from hbcore.tunnel.protocol import (
    ListenEndpoint,
    PeerAddresses,
    TunnelKey,
    TunnelProblem,
    TunnelSetup,
    node_socket_path,
)

AGAIN_S = 5.0  # after the process ended by itself
LONG_S = 60.0  # a life that counts as a good one
PATIENCE_S = 10.0  # for a node whose daemon starts anew
ANSWER_S = 3.0
# Between attempts to reach a node. Who loads new files waits for an answer; but thirty nodes may be off for long.
BACKOFF_S = (0.2, 0.4, 0.6, 0.8, *[1.0] * 20, 2.0, 5.0, 10.0)
SIX = (Media.MCAST6, Media.UCAST6)

T = TypeVar("T")


class OtherNodes:
    """One per daemon. `unreachable`: by node, why nothing of it is known here."""

    def __init__(
        self, node: str, config: ClusterConfig, keys: Keyring, runtime: Path, *, heard: Callable[[ClusterEvent], None],
        met: Callable[[str], None], told: Told,
    ) -> None:  # fmt: skip
        """`node`: this one. `heard` gets each event of another node, `met` the name of one that can be asked again."""
        self._node = node
        self._config = config
        self._keys = keys
        self._runtime = runtime
        self._heard = heard
        self._met = met
        self._told = told
        self._nodes = [name for name in config.nodes if name != node]
        self._addresses: dict[str, list[tuple[str, int]]] = {}
        self._writer: asyncio.StreamWriter | None = None  # to the process
        self._sessions: dict[str, ClientSession] = {}
        self._lost: dict[str, tuple[float, Message]] = {}  # by node: since when (monotonic seconds), and why

    def beat_from(self, sources: Mapping[str, Mapping[str, str]]) -> None:
        """By node and link, from which address its heartbeats come."""
        ports = {link.name: link.port for link in self._config.links if link.is_network}
        addresses = {
            node: list(dict.fromkeys((ip, ports[name]) for name, ip in sources.get(node, {}).items() if name in ports))
            for node in self._nodes
        }
        if addresses != self._addresses:
            self._addresses = addresses
            self._tell_addresses()

    @property
    def unreachable(self) -> dict[str, Message]:
        """By node, why it cannot be asked. One that only starts anew is back before anybody has to know."""
        now = time.monotonic()
        return {node: why for node, (since, why) in self._lost.items() if now - since > PATIENCE_S}

    def use(self, keys: Keyring) -> None:
        """Another authkeys is in force: the process begins anew with it."""
        if keys != self._keys:
            self._keys = keys
            self._end()

    async def output(self, asked: OutputParams) -> list[OperationOutput]:
        """What the other nodes have of it."""
        return await self._asked(lambda client: client.get_output(asked.group, asked.resource, asked.operation))

    async def past(self, asked: HistoryParams) -> msgspec.Raw:
        """What one of them wrote down. Raises ControlError."""
        session = self._sessions.get(asked.node)
        if session is None or session.client is None:
            raise ControlError("past-unheard", node=asked.node)
        try:
            async with asyncio.timeout(ANSWER_S):
                return await session.client.get_raw_history(asked.at)
        except TimeoutError:
            raise ControlError("past-unheard", node=asked.node) from None
        except ControlError as error:
            raise ControlError("past-unheard", node=asked.node) if error.code == "lost" else error from None

    async def directors(self) -> list[LvsDirector]:
        """Their load balancers."""
        return await self._asked(ApiClient.get_directors)

    async def _asked(self, question: Callable[[ApiClient], Awaitable[list[T]]]) -> list[T]:
        """Who does not answer is left out."""
        clients = [session.client for session in self._sessions.values() if session.client is not None]

        async def of(client: ApiClient) -> list[T]:
            with contextlib.suppress(ControlError, TimeoutError):
                async with asyncio.timeout(ANSWER_S):
                    return await question(client)
            return []

        return [one for found in await asyncio.gather(*map(of, clients)) for one in found]

    async def run(self, after_s: float) -> None:
        """Until it is cancelled."""
        await asyncio.sleep(after_s)
        while True:
            try:
                async with asyncio.TaskGroup() as jobs:
                    jobs.create_task(self._keep())
                    for node in self._nodes:
                        jobs.create_task(self._follow(node))
            except Exception:  # a fault of ours here is no reason to end the daemon
                traceback.print_exc()
                await asyncio.sleep(LONG_S)
            finally:
                self._end()

    async def _keep(self) -> None:
        """Keep the process running, while there is a key for it. What ends it again and again is told once."""
        told = ""
        while True:
            keys = self._keys
            if keys.signing_key.secret:
                begun = time.monotonic()
                try:
                    reason = f"exit status {await self._live()}"
                except (OSError, ValueError, msgspec.MsgspecError) as error:
                    reason = str(error)
                if time.monotonic() - begun > LONG_S:
                    told = ""
                if self._keys == keys and reason != told:
                    told = reason
                    self._told("channel-ended", {"reason": reason}, "error")
            else:
                self._lost = {node: (float("-inf"), make_message("channel-crc")) for node in self._nodes}
            await asyncio.sleep(AGAIN_S)

    async def _live(self) -> int:
        """One life of the process; its exit status. Raises OSError, ValueError and msgspec's for what it says."""
        ours, its = socket.socketpair()
        with its:
            reader, writer = await asyncio.open_unix_connection(sock=ours)
            try:
                process = await asyncio.create_subprocess_exec(
                    *low_priority_argv("hbcore.tunnel"), stdin=its.fileno(), start_new_session=True
                )
            except OSError:
                writer.transport.abort()
                raise
        try:
            writer.write(msgspec.json.encode(self._setup()) + b"\n")  # with the keys that are in force now
            self._writer = writer
            self._tell_addresses()
            while line := await reader.readline():
                trouble = msgspec.json.decode(line, type=TunnelProblem)
                self._told(trouble.code, trouble.args, "warning")
        finally:
            self._end()
        try:
            async with asyncio.timeout(AGAIN_S):
                return await process.wait()
        except TimeoutError:
            kill_process(process)
            return await process.wait()

    def _setup(self) -> TunnelSetup:
        listeners = [
            ListenEndpoint(link.device, link.port, link.media in SIX) for link in self._config.links if link.is_network
        ]
        return TunnelSetup(
            node=self._node,
            peers=self._nodes,
            cluster_id=self._config.cluster_id,
            keys=[TunnelKey(key.id, key.method, key.secret) for key in self._keys.keys],
            signing_key_id=self._keys.signing_key_id,
            runtime_dir=str(self._runtime),
            role="admin" if self._keys.weakest_bits >= MIN_STRONG_KEY_BITS else "viewer",
            listeners=list(dict.fromkeys(listeners)),
        )

    def _tell_addresses(self) -> None:
        if self._writer is not None:
            self._writer.write(msgspec.json.encode(PeerAddresses(self._addresses)) + b"\n")

    def _end(self) -> None:
        """The process ends with its connection."""
        if self._writer is not None:
            self._writer.transport.abort()
            self._writer = None

    async def _follow(self, node: str) -> None:
        session = self._sessions[node] = ClientSession(
            ConnectionTarget(socket=node_socket_path(self._runtime, node)), tool="hbcored", backoff_s=BACKOFF_S
        )
        async for item in session.stream_updates():
            match item:
                case Connected():
                    self._lost.pop(node, None)
                    self._met(node)
                case Disconnected(code, text) if self._keys.signing_key.secret:
                    known = code.startswith("channel-")
                    why = Message(code=code, text=text) if known else make_message("channel-lost", node=node)
                    since, _ = self._lost.get(node, (time.monotonic(), why))
                    self._lost[node] = since, why
                case EventUpdate(event) if event.node == node:
                    self._heard(event)
