"""Keep a session open to every node of the cluster, and write the updates into the store.

The user names one or more targets (a node's control socket or SSH address). The other nodes are discovered from their
status (hbcore/api/client/peer_sessions.py). All sessions stay open at once, so that the display and commands can switch
to another node at any moment. The feed is the store's only writer, and painting never waits for the network.

The unknown host key of a discovered node is never trusted silently, and the user is asked about one node at a time:

- once per cluster, when there is no standby connection, so that a later outage needs no prompt;
- once per outage, when no connection is left;
- on request (`StatusFeed.reconnect_now`).
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from math import isinf

from msgspec.structs import replace

from hbcore.api.client.public import (
    POLL_INTERVAL_S,
    SUDO_PREFIX,
    ApiClient,
    ClientSession,
    Connected,
    ConnectionTarget,
    ControlError,
    Disconnected,
    EventUpdate,
    HostKeyPrompt,
    PeerSession,
    SessionUpdate,
    StatusUpdate,
    UnknownHostKey,
    list_ssh_routes,
    resolve_node_target,
)
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import EventsParams
from hbcore.api.schema.status import NodeStatus
from hbcore.messages.coded_text import coded
from hbtui.data.store import STALE_AFTER_S, StatusSource
from hbtui.state.model import TOOL_NAME, AppModel

MAX_FULL_RATE_NODES = 8  # with more discovered nodes than this, each is polled less often
STANDBY_SESSIONS = 2  # this many discovered nodes send every change over SSH; the others are polled
BACKLOG = EventsParams(limit=500)  # enough to explain the last failover of dozens of groups
SUPERVISE_INTERVAL_S = 1.0
PROMPT_AFTER_S = 2.0  # how long the other nodes get to provide a standby connection without a prompt


class StatusFeed:
    """The connections to the cluster's nodes, which write incoming statuses and events into the TUI's model."""

    def __init__(
        self,
        model: AppModel,
        on_change: Callable[[], None],
        prompt_host_key: HostKeyPrompt | None = None,
        role: Role | None = None,
        can_interrupt: Callable[[], bool] = lambda: True,
        *,
        discover: bool = True,
    ) -> None:
        """Create a feed without targets.

        Args:
            model: The model to update.
            on_change: Called on the event loop after each update.
            prompt_host_key: Asks the user about an unknown host key. If None, such hosts are not connected.
            role: A lower role to request than the one the user is entitled to.
            can_interrupt: Returns whether a prompt that the user has not asked for may be shown now.
            discover: Whether to connect to the other nodes too.
        """
        self._model = model
        self._on_change = on_change
        self._prompt_host_key = prompt_host_key
        self._role = role
        self._can_interrupt = can_interrupt
        self._discovers = discover
        self._sessions: dict[str, ClientSession] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}  # by target
        self._supervisor: asyncio.Task[None] | None = None
        self._trusted_keys: dict[tuple[str, int], str] = {}  # the fingerprints accepted in this run, by host and port
        self._reset_discovery()
        model.find_client = self._get_client

    def _reset_discovery(self) -> None:
        self._nodes: dict[str, NodeStatus] = {}  # with the last known addresses
        self._discovered_at = 0.0
        self._uses_ssh = False  # whether a TUI on a cluster node has had to fall back to SSH
        self._prompted: set[str] = set()  # the occasions, "standby" and "outage", on which the user has been asked
        self._prompt_node = ""  # the discovered node whose host key may be shown to the user now

    def set_targets(self, targets: Sequence[str]) -> None:
        """Reset the model and create a session for each target, without connecting yet.

        Raises:
            ControlError: A target is invalid. Nothing has been changed.
        """
        prompt = partial(self._check_host_key, "") if self._prompt_host_key is not None else None
        self._sessions = {
            target: ClientSession(
                target or None, tool=TOOL_NAME, role=self._role, host_key_prompt=prompt, backlog=BACKLOG
            )
            for target in targets
        }
        self._model.reset()
        self._reset_discovery()
        for target, session in self._sessions.items():
            self._model.store.add_source(target).transport = _get_transport(session.target)

    def start(self) -> None:
        self._tasks = {target: asyncio.create_task(self._read_updates(target)) for target in self._sessions}
        self._supervisor = self._supervisor or asyncio.create_task(self._supervise())

    def switch_cluster(self, targets: Sequence[str]) -> Awaitable[None]:
        """Connect to new targets at once. Await the result to close the previous sessions.

        Raises:
            ControlError: A target is invalid. The previous sessions remain in use.
        """
        sessions = self._sessions
        tasks = self._tasks
        self.set_targets(targets)
        self.start()
        return _close_sessions(sessions.values(), tasks.values())

    async def disconnect(self, transport: str) -> None:
        """Close all connections and clear the model.

        Until `switch_cluster` is called, the TUI shows a placeholder connection of the type `transport`, such as
        "demo".
        """
        sessions = self._sessions
        tasks = self._tasks
        self.set_targets(())
        self._model.store.add_source("").transport = transport
        await _close_sessions(sessions.values(), tasks.values())

    def reconnect_now(self, *, refused_too: bool = False) -> None:
        """Retry lost connections without waiting for their backoff.

        With `refused_too`, also retry those that failed at the login or the host key, and ask about one unknown key.
        """
        if refused_too:
            self._ask_about_next_key()
        for target, session in self._sessions.items():
            source = self._model.store.sources[target]
            if source.phase == "lost" and (refused_too or not isinf(source.retry_at)):
                session.retry_now()

    async def close(self) -> None:
        if self._supervisor is not None:
            self._supervisor.cancel()
        await _close_sessions(self._sessions.values(), self._tasks.values())

    def find_ssh_route(self, node: str) -> ConnectionTarget | None:
        """Return how to log in to a node: as its session does if that uses SSH, and otherwise by its name.

        Raises:
            ControlError: Its session has found that the name leads to another cluster.
        """
        sources = self._model.store.sources
        for target, session in self._sessions.items():
            if sources[target].node == node and not session.target.is_local:
                if sources[target].error_code == "nodes-namesake":
                    raise ControlError("nodes-namesake", host=session.target, node=node)
                return session.target
        entry = next(iter(self._sessions))
        status = self._nodes.get(node)
        routes = list_ssh_routes(status, self._sessions[entry].target, sources[entry].node) if status else []
        return next(iter(routes), None)

    def _get_client(self, target: str) -> ApiClient | None:
        session = self._sessions.get(target)
        return session.client if session is not None else None

    # -- Updates -------------------------------------------------------------------------------------------------------

    async def _read_updates(self, target: str) -> None:
        source = self._model.store.sources[target]
        session = self._sessions[target]
        async with contextlib.aclosing(session.stream_updates()) as updates:
            async for update in updates:
                self._apply_update(source, session, update)
                self._model.announce_update()
                self._on_change()

    def _apply_update(self, source: StatusSource, session: ClientSession, update: SessionUpdate) -> None:
        model = self._model
        match update:
            case Connected():
                source.phase = "live"
                source.attempts = 0
                source.reason = ""
                source.error_code = ""
                source.role, source.node = update.hello.role, update.hello.node
                source.capabilities, source.transport = update.hello.capabilities, _get_transport(session.target)
                if source.status is not None:
                    source.phase = "connecting"  # the stored status is old; wait for a new one
            case StatusUpdate():
                source.phase = "live"
                model.store.publish(source.target, update.status, update.received_at)
                is_displayed = source.target == model.selected_source.target
                model.store.outages.observe(update.status, primary=is_displayed)
                if is_displayed and self._discovers:
                    self._discover_nodes(update.status.nodes)
            case EventUpdate():
                if not source.is_witness or update.event.node == source.node:  # a witness speaks only for itself
                    model.store.add_events([update.event])
            case Disconnected():
                source.phase, source.attempts, source.reason = "lost", update.attempt, update.text
                source.error_code = update.code
                source.retry_at = model.clock() + update.retry_in_s if update.retry_in_s is not None else float("inf")
        if source.node == self._prompt_node and isinstance(update, Connected | Disconnected):
            self._prompt_node = ""

    # -- Discovered nodes ----------------------------------------------------------------------------------------------

    def _discover_nodes(self, nodes: Sequence[NodeStatus]) -> None:
        """Update the list of nodes from the displayed status, and retry those that have just come back."""
        known = self._nodes
        self._nodes = {
            node.name: node if node.addresses or node.name not in known else _keep_addresses(node, known[node.name])
            for node in nodes
        }
        for source in self._list_discovered():
            old, new = known.get(source.node), self._nodes.get(source.node)
            if old is not None and new is not None and old.contact != new.contact == "two-way":
                self._retry_if_automatic(source)
        self._update_peer_sessions()

    def _list_discovered(self) -> list[StatusSource]:
        return [source for source in self._model.store.sources.values() if source.discovered]

    def _update_peer_sessions(self) -> None:
        """Keep a session with each node to which no target leads, and choose those that stand by."""
        store = self._model.store
        now = self._model.clock()
        named = [source for source in store.sources.values() if not source.discovered]
        entry = next((source for source in named if source.status is not None), None)
        if entry is None or any(source.phase == "connecting" and not source.node for source in named):
            return  # which nodes the targets lead to is not known yet
        missing = self._nodes.keys() - {source.node for source in named}
        for source in self._list_discovered():
            if source.node not in missing:
                self._tasks.pop(source.target).cancel()
                del self._sessions[source.target], store.sources[source.target]
            missing.discard(source.node)
        for node in sorted(missing):
            self._add_peer_session(node, entry)
        discovered = self._list_discovered()
        displayed = self._model.selected_source
        standbys = [source for source in discovered if source.phase == "live" and source.age(now) < source.max_age_s]
        standbys = sorted(standbys, key=lambda source: not source.is_quorate)[:STANDBY_SESSIONS]
        for source in discovered:
            session = self._sessions[source.target]
            assert isinstance(session, PeerSession)
            is_preferred = source.target == displayed.target or any(source is standby for standby in standbys)
            if is_preferred or session.target.is_local:  # the tunnel carries only the node's own events
                session.subscribe()
            factor = 1.0 if is_preferred else max(1.0, len(discovered) / MAX_FULL_RATE_NODES)
            source.interval_s = session.poll_interval_s = POLL_INTERVAL_S * factor

    def _add_peer_session(self, node: str, entry: StatusSource) -> None:
        list_routes = partial(self._list_routes, self._nodes[node], entry, self._sessions[entry.target].target)
        routes = list_routes()
        prefix = SUDO_PREFIX if routes and routes[0].sudo and not routes[0].is_local else ""
        if not routes or (target := f"{prefix}{routes[0]}") in self._sessions:
            return
        self._sessions[target] = PeerSession(
            node,
            list_routes,
            tool=TOOL_NAME,
            role=entry.role,
            get_cluster=lambda: self._model.selected_source.status,
            host_key_prompt=partial(self._check_host_key, node) if self._prompt_host_key is not None else None,
            is_witness=self._nodes[node].witness,
        )
        source = self._model.store.add_source(target)
        source.is_witness = self._nodes[node].witness
        source.node, source.discovered, source.transport = node, True, _get_transport(routes[0])
        self._tasks[target] = asyncio.create_task(self._read_updates(target))
        self._discovered_at = self._model.clock()

    def _list_routes(self, node: NodeStatus, entry: StatusSource, target: ConnectionTarget) -> list[ConnectionTarget]:
        routes = []
        if target.is_local and (entry.capabilities is None or entry.capabilities.engine == "hbcore"):
            with contextlib.suppress(ControlError):
                routes.append(resolve_node_target(node.name, target))
        if not target.is_local or self._uses_ssh:
            routes += list_ssh_routes(self._nodes.get(node.name, node), target, entry.node)
        return routes

    def _retry_if_automatic(self, source: StatusSource) -> None:
        if source.phase == "lost" and not isinf(source.retry_at):
            self._sessions[source.target].retry_now()

    async def _supervise(self) -> None:
        """Look for another connection when the last one is lost, which no update announces."""
        while True:
            await asyncio.sleep(SUPERVISE_INTERVAL_S)
            now = self._model.clock()
            sources = self._model.store.sources
            if not self._nodes:
                continue
            occasion = ""
            if all(source.age(now) >= STALE_AFTER_S for source in sources.values()):
                occasion = "outage"
                # On a cluster node, SSH is the last resort: Pacemaker has no tunnel, and only root may use hbcored's.
                if "" in sources and not self._uses_ssh:
                    self._uses_ssh = True
                    for source in self._list_discovered():
                        self._retry_if_automatic(source)
            else:
                self._prompted.discard("outage")
                live_nodes = {source.node for source in sources.values() if source.phase == "live"}
                if len(live_nodes) == 1 and not self._uses_ssh and now - self._discovered_at >= PROMPT_AFTER_S:
                    occasion = "standby"
            self._update_peer_sessions()
            if occasion and occasion not in self._prompted and self._can_interrupt() and self._ask_about_next_key():
                self._prompted.add(occasion)

    # -- Host keys -----------------------------------------------------------------------------------------------------

    def _ask_about_next_key(self) -> bool:
        """Reconnect to one node whose host key is unknown, with a prompt. Return False if there is no such node."""
        candidates = [source for source in self._list_discovered() if source.is_untrusted]
        if self._prompt_node in self._nodes or not candidates:
            return False
        source = min(candidates, key=lambda source: source.error_code == "host-key-refused")
        self._prompt_node = source.node
        self._sessions[source.target].retry_now()
        return True

    async def _check_host_key(self, node: str, key: UnknownHostKey) -> str:
        """Decide about a key that is not in known_hosts. `node` is the discovered node, or "" for a named target.

        Raises:
            ControlError: The user has accepted another key for this host, or is not to be asked now.
        """
        assert self._prompt_host_key is not None
        trusted = self._trusted_keys.get((key.host, key.port))
        if trusted == key.fingerprint:
            return "once"
        if trusted is not None:
            fix = coded("host-key-fix-restart")  # the old key is in no file
            raise ControlError("host-key-changed", name=key.host, fingerprint=key.fingerprint, fix=fix)
        if node not in ("", self._prompt_node):
            raise ControlError("host-key-untrusted", name=key.host)
        answer = await self._prompt_host_key(replace(key, node=node))
        if answer in ("once", "save"):
            self._trusted_keys[key.host, key.port] = key.fingerprint
        return answer


def _keep_addresses(node: NodeStatus, previous: NodeStatus) -> NodeStatus:
    """Return the node with its previous addresses. A node reports none for itself, or before a peer's heartbeat."""
    return replace(node, addresses=previous.addresses)


def _get_transport(target: ConnectionTarget) -> str:
    return "local" if target.is_local else "ssh"


async def _close_sessions(sessions: Iterable[ClientSession], tasks: Iterable[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*(session.close() for session in sessions))
