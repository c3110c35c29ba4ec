"""Sessions with the nodes that the user did not name, to continue when the named one fails and to detect a split brain.

A client on a cluster node reaches the others through the daemons' tunnel. Any other client uses SSH, to a node's name
or else to the addresses from which its heartbeats come. `fetch_cluster_view` compares the nodes' statuses once, so
that hbctl shows the same alarms as the TUI.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable, Sequence
from ipaddress import ip_address
from pathlib import Path

from msgspec.structs import replace

from hbcore.api.analysis.cluster_view import list_duplicates
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import Incident, list_incidents
from hbcore.api.analysis.split_brain import Contradiction, NodeView, build_node_view, find_contradictions
from hbcore.api.analysis.split_brain_advice import build_split_brain_alarms
from hbcore.api.client.connection import ApiClient, StatusUpdate, connect
from hbcore.api.client.session import MANUAL_RETRY_CODES, ClientSession, Disconnected
from hbcore.api.client.target import ConnectionTarget, parse_host, parse_target
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.errors import ControlError
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus, NodeStatus
from hbcore.api.server.listener import default_socket_path
from hbcore.api.tasks import run_until_first_done

INCIDENT_EVENTS = 500  # as many as the TUI fetches when it connects
HEALTHY_EVENTS = 200  # they can only explain a fault that was repaired a short time ago
POLL_INTERVAL_S = 1.0  # the rate at which hbcored sends status notifications
MIN_POLL_INTERVAL_S = 0.1  # during a burst of events
RETRY_DELAYS_S = (1.0, 2.0, 5.0, 10.0)
MAX_ADDRESSES = 3  # per node; each unreachable one costs a connection timeout

COMPARE_INTERVAL_S = 0.05
REPLY_TIMEOUT_S = 1.0  # for the first status of the other nodes
COMPARE_TIMEOUT_S = 3.0


def resolve_node_target(node: str, target: ConnectionTarget | str) -> ConnectionTarget:
    """Return the target through which to reach another node of the cluster.

    Args:
        node: The name of the node, or "" for `target` itself.
        target: The target to which the user connected. A socket leads to the node's tunnel socket. An SSH target leads
            to the node's name, with the same user and port.

    Raises:
        ControlError: With the code "bad-target" or "control-path-long".
    """
    entry_target = target if isinstance(target, ConnectionTarget) else parse_target(target)
    if not node:
        return entry_target
    host = parse_host(node).host  # the name came from a node, so allow only a host name
    if entry_target.is_local:
        socket = Path(entry_target.socket or default_socket_path())
        with contextlib.suppress(OSError):  # not a link
            socket = socket.parent / socket.readlink()  # `resolve` would turn /proc/PID/root into /
        return replace(parse_target(str(socket.parent / "nodes" / host)), sudo=entry_target.sudo)
    return replace(entry_target, host=host)


def list_ssh_routes(node: NodeStatus, entry: ConnectionTarget, entry_node: str) -> list[ConnectionTarget]:
    """Return the SSH targets that may lead to a node, beginning with those that resemble the user's own.

    Args:
        node: The node, as another one reports it.
        entry: The target to which the user connected. An address is tried with its ssh_config settings.
        entry_node: The name of the node to which `entry` leads.
    """
    names = [node.name]
    if entry.host != entry_node and entry.host == entry_node.partition(".")[0]:
        names.insert(0, node.name.partition(".")[0])
    names = [name for name in dict.fromkeys(names) if _is_host(name)]
    base = ConnectionTarget(host=node.name, sudo=entry.sudo) if entry.is_local else entry
    by_name = [replace(base, host=name) for name in names]
    addresses = [address for address in node.addresses if _is_host(address) and not address.startswith("fe80:")]
    by_address = [
        replace(base, address=address, known_as=tuple(names)) for address in addresses[:MAX_ADDRESSES] if names
    ]
    return [*by_address, *by_name] if _is_address(entry.host) else [*by_name, *by_address]


def _is_host(text: str) -> bool:
    """True if the text, which came from a node, is nothing but a host name or address."""
    try:
        return parse_host(text).host == text and "%" not in text
    except ControlError:
        return False


def _is_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


class PeerSession(ClientSession):
    """A session that tries several routes to a node, and verifies that it has reached that node.

    Attributes:
        subscribes: Whether it receives events and every change of status. Once it does, it continues to until it
            reconnects. Otherwise it only polls the status.
        poll_interval_s: The time between two requests for the status.
    """

    def __init__(
        self,
        node: str,
        list_routes: Callable[[], Sequence[ConnectionTarget]],
        *,
        tool: str,
        role: Role | None,
        get_cluster: Callable[[], ClusterStatus | None] = lambda: None,
        host_key_prompt: HostKeyPrompt | None = None,
        is_witness: bool = False,
    ) -> None:
        """Create a session without connecting yet.

        Args:
            node: The name of the node; "" accepts any.
            list_routes: Returns at least one target to try, in order. It is called for each attempt.
            tool: As in `connect`.
            role: As in `connect`.
            get_cluster: Returns a status of the cluster to which the node must belong; None accepts any.
            host_key_prompt: As in `connect`.
            is_witness: Refuse configuration methods, whose requests may contain secrets. The tunnel does so by itself.
        """
        super().__init__(
            list_routes()[0], tool=tool, role=role, host_key_prompt=host_key_prompt, backoff_s=RETRY_DELAYS_S
        )
        self._may_log_in = False  # the user has not asked for this connection
        self.subscribes = False
        self.poll_interval_s = POLL_INTERVAL_S
        self._node = node
        self._is_witness = is_witness
        self._list_routes = list_routes
        self._get_cluster = get_cluster
        self._last_route: ConnectionTarget | None = None
        self._rejected_routes: set[ConnectionTarget] = set()  # repeated failed logins could lock the account
        self._poll_due = asyncio.Event()

    def subscribe(self) -> None:
        """Begin to receive events and every change of status."""
        if not self.subscribes:
            self.subscribes = True
            self._poll_due.set()

    @contextlib.asynccontextmanager
    async def _connect(self) -> AsyncIterator[ApiClient]:
        """Connect by the first route that works, beginning with the one that worked last.

        A host key that is not trusted ends the attempt, so that another route cannot be used to bypass it.
        """
        errors: list[ControlError] = []
        routes = [route for route in self._list_routes() if route not in self._rejected_routes]
        for route in sorted(routes or self._list_routes(), key=lambda route: route != self._last_route):
            async with contextlib.AsyncExitStack() as stack:
                try:
                    client = await stack.enter_async_context(
                        connect(
                            route,
                            tool=self._tool,
                            role=self._role,
                            host_key_prompt=self._host_key_prompt,
                            may_log_in=self._may_log_in,
                            # A route that has worked is trusted, because the last status may predate a restart.
                            member_of=None if route == self._last_route else self._get_cluster(),
                        )
                    )
                    self._verify(client, route)
                except ControlError as error:
                    errors.append(self._explain_error(error, route))
                    if error.code in MANUAL_RETRY_CODES:
                        self._rejected_routes.add(route)
                    if error.code.startswith("host-key-"):
                        break
                    continue
                if self._is_witness and client.hello.peer_credential != "authkeys":
                    client.hello = replace(client.hello, peer_credential="witness")
                self.target = self._last_route = route
                yield client
                return
        raise self._select_error(errors, routes)

    def _explain_error(self, error: ControlError, route: ConnectionTarget) -> ControlError:
        """Reword the error for a missing tunnel socket, which says nothing about the daemon at the tunnel's far end.

        For example, there are no tunnel sockets beside a control socket that SSH forwards.
        """
        if self._node and route.is_local and error.code in ("no-daemon", "no-remote-daemon"):
            return ControlError("tunnel-no-socket", node=self._node, path=route)
        return error

    def _verify(self, client: ApiClient, route: ConnectionTarget) -> None:
        hello = client.hello
        if self._node not in ("", hello.node):
            raise ControlError("tui-another-node", target=route, node=hello.node)
        if (status := self._get_cluster()) is None:
            return
        if status.cluster not in ("", hello.cluster):
            raise ControlError("tui-another-node", target=route, node=f"{hello.node}, {hello.cluster}")

    def _select_error(self, errors: Sequence[ControlError], routes: Sequence[ConnectionTarget]) -> ControlError:
        """Return the most informative error of an attempt. It also determines whether there is another attempt."""
        is_transient = self._last_route in routes and errors[0].code not in MANUAL_RETRY_CODES
        if is_transient and errors[-1].code != "host-key-changed":
            return errors[0]  # the node is probably down, and will be back on the same route
        error = min(
            errors,
            key=lambda error: (
                not error.code.startswith("host-key-"),
                error.code not in MANUAL_RETRY_CODES,
                error.code == "unknown-host",
            ),
        )
        if error.code in MANUAL_RETRY_CODES:
            self._rejected_routes.clear()  # only the user starts the next attempt
        return error

    async def _forward_notifications(self, client: ApiClient) -> None:
        await self._poll_status(client, until_subscribed=True)
        if self.target.is_local:  # the tunnel carries events, but no status notifications
            error = await run_until_first_done(super()._forward_notifications(client), self._poll_status(client))
            if error is not None:
                raise error
        else:
            await super()._forward_notifications(client)

    async def _poll_status(self, client: ApiClient, *, until_subscribed: bool = False) -> None:
        while not (until_subscribed and self.subscribes):
            self._poll_due.clear()
            self._enqueue(StatusUpdate(await client.get_status(), time.monotonic()))
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self.poll_interval_s):
                    await self._poll_due.wait()
                    await asyncio.sleep(MIN_POLL_INTERVAL_S)

    def _enqueue_event(self, event: ClusterEvent) -> None:
        super()._enqueue_event(event)
        self._poll_due.set()


async def fetch_cluster_view(
    client: ApiClient, target: ConnectionTarget | str, tool: str, *, compare: bool = True
) -> ClusterStatus:
    """Return the merged view of the cluster, with an alarm for each contradiction between the nodes.

    Args:
        client: The connection to a node.
        target: The target of `client`, from which the routes to the other nodes are derived.
        tool: The name of this program, for "hello".
        compare: Connect to every node to look for contradictions, which may take seconds. If False, this is done only
            if it could reveal or confirm that a group runs in two partitions.
    """
    status = await client.get_full_status()
    # SSH may reach a node that the daemons' tunnel does not.
    has_own_routes = not resolve_node_target("", target).is_local
    if compare or list_duplicates(status) or (has_own_routes and _has_unaccounted_server(status)):
        return await _add_split_brain_alarms(client, status, target, tool)
    return status


def _has_unaccounted_server(status: ClusterStatus) -> bool:
    """True if a lost server has sent no status and is not known to be off, so that it may be running groups."""
    answering = {node for partition in status.other_partitions for node in partition.nodes}
    lost = [node for node in status.nodes if node.contact == "lost" and not node.witness]
    return any(node.name not in answering and not node.is_declared_off for node in lost)


async def fetch_incidents(client: ApiClient, status: ClusterStatus) -> list[Incident]:
    """Return the incidents of a status from `fetch_cluster_view`, told with the events that the node knows."""
    return list_incidents(status, await fetch_incident_events(client, status))


async def fetch_incident_events(client: ApiClient, status: ClusterStatus) -> list[ClusterEvent]:
    """Return as many of the latest events as `list_incidents` needs for this status, oldest first."""
    is_healthy = evaluate_health(status).state == "ok"
    return await client.get_events(limit=HEALTHY_EVENTS if is_healthy else INCIDENT_EVENTS)


async def _add_split_brain_alarms(
    client: ApiClient, status: ClusterStatus, target: ConnectionTarget | str, tool: str
) -> ClusterStatus:
    """Poll all nodes briefly, and return `status` with alarms for any contradictions between them.

    Statuses are taken at different moments, so an apparent contradiction must be confirmed, which takes up to
    COMPARE_TIMEOUT_S. Otherwise, this takes at most REPLY_TIMEOUT_S. A Pacemaker status is returned unchanged.
    """
    if client.hello.capabilities is not None and client.hello.capabilities.engine != "hbcore":
        return status
    waiting = {"", *(node.name for node in status.nodes if node.name != status.node)}
    views_by_node: dict[str, NodeView] = {}

    have_all_answered = asyncio.Event()

    def stop_waiting_for(node: str) -> None:
        if waiting == {node}:
            have_all_answered.set()
        waiting.discard(node)

    async def follow(node: str) -> None:
        with contextlib.suppress(ControlError):
            route = resolve_node_target(node, target)
            session = PeerSession(node, lambda: [route], tool=tool, role="viewer", get_cluster=lambda: status)
            async with contextlib.aclosing(session.stream_updates()) as updates:
                async for update in updates:
                    if isinstance(update, StatusUpdate):
                        views_by_node[node] = build_node_view(update.status, update.received_at)
                    if isinstance(update, StatusUpdate | Disconnected):
                        stop_waiting_for(node)
        stop_waiting_for(node)

    tasks = [asyncio.create_task(follow(node)) for node in waiting]
    started_at = time.monotonic()
    contradictions: tuple[Contradiction, ...] = ()
    try:
        while True:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(have_all_answered.wait(), COMPARE_INTERVAL_S)
            have_all_answered.clear()
            now, views = time.monotonic(), list(views_by_node.values())
            contradictions = find_contradictions(views, contradictions, now)
            if now - started_at > (COMPARE_TIMEOUT_S if contradictions else REPLY_TIMEOUT_S) or (
                not waiting and all(contradiction.confirmed for contradiction in contradictions)
            ):
                break
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks, timeout=1.0)
    return replace(
        status, alarms=[*build_split_brain_alarms(views, contradictions, build_node_view(status, now)), *status.alarms]
    )
