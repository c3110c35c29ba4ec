"""Poll the status of every node, not only the one that the user connected to, in order to detect a split brain.

The other nodes are reached through the daemons' tunnel when the client runs on a cluster node, and otherwise by SSH to
their names. These connections are read-only, never prompt the user and never block the TUI. If a node is unreachable,
its `PeerPollState` records the error. `add_split_brain_alarms` runs the comparison once, so that hbctl shows the same
alarms as the TUI.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from pathlib import Path

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.split_brain import Contradiction, NodeView, build_node_view, find_contradictions
from hbcore.api.analysis.split_brain_advice import build_split_brain_alarms
from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.client.target import ConnectionTarget, parse_host, parse_target
from hbcore.api.errors import ControlError
from hbcore.api.schema import ClusterStatus
from hbcore.api.server.listener import default_socket_path

POLL_INTERVAL_S = 1.0  # the rate at which hbcored sends status notifications
MAX_FULL_RATE_NODES = 8  # with more nodes than this, each is polled less often
RETRY_DELAYS_S = (1.0, 2.0, 5.0, 10.0)
PERMANENT_ERROR_CODES = frozenset(
    {"bad-target", "no-ssh", "host-key-unknown", "host-key-refused", "host-key-changed", "ssh-auth", "tui-another-node"}
)

COMPARE_INTERVAL_S = 0.05
REPLY_TIMEOUT_S = 1.0  # for the first status of the other nodes
COMPARE_TIMEOUT_S = 3.0


class PeerPollState(Struct):
    """The result of polling one node.

    Attributes:
        target_name: The target through which the node is reached, for use in messages.
        view: Its latest view, which is kept after an error; None if it has never responded.
        error: Why there is no current view, or "".
    """

    target_name: str
    view: NodeView | None = None
    error: str = ""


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
        directory = Path(entry_target.socket or default_socket_path()).parent
        return msgspec.structs.replace(parse_target(str(directory / "nodes" / host)), sudo=entry_target.sudo)
    return msgspec.structs.replace(entry_target, host=host)


class PeerStatusPoller:
    """Background tasks that poll the status of a set of nodes.

    Attributes:
        peers: The state of each polled node, by name.
    """

    def __init__(
        self,
        tool: str,
        clock: Callable[[], float],
        on_change: Callable[[], None],
        on_status: Callable[[ClusterStatus], None] = lambda status: None,
    ) -> None:
        """Create a poller without any nodes.

        Args:
            tool: The name of this program, for "hello".
            clock: Returns the time in seconds with which views are stamped.
            on_change: Called when a node starts responding or its error changes. It is not called for every status: the
                TUI redraws once a second anyway, and each node would add another redraw.
            on_status: Called with every status received.
        """
        self.peers: dict[str, PeerPollState] = {}
        self._tool, self._clock, self._on_change, self._on_status = tool, clock, on_change, on_status
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def set_nodes(self, nodes: Iterable[str], target: ConnectionTarget | str) -> None:
        """Poll exactly these nodes from now on, reaching them by way of `target`, to which the user connected."""
        wanted = set(nodes)
        for node in self._tasks.keys() - wanted:
            self._tasks.pop(node).cancel()
            del self.peers[node]
        for node in wanted - self._tasks.keys():
            self.peers[node] = PeerPollState(node)
            self._tasks[node] = asyncio.create_task(self._poll_with_retry(node, target))

    async def close(self) -> None:
        for task in self._tasks.values():
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=0.8)

    async def _poll_with_retry(self, node: str, target: ConnectionTarget | str) -> None:
        peer, failures = self.peers[node], 0
        while True:
            try:
                node_target = resolve_node_target(node, target)
                peer.target_name = str(node_target)
                async with connect(node_target, tool=self._tool, role="viewer") as client:
                    failures = 0
                    await self._poll_status(client, node, peer)
            except ControlError as error:
                changed, peer.error = peer.error != error.text, error.text
                if changed:
                    self._on_change()
                if error.code in PERMANENT_ERROR_CODES:  # repeated failed logins could lock the account
                    return
            await asyncio.sleep(RETRY_DELAYS_S[min(failures, len(RETRY_DELAYS_S) - 1)] * self._interval_factor)
            failures += 1

    @property
    def _interval_factor(self) -> float:
        """The factor by which poll and retry intervals are lengthened in a large cluster."""
        return max(1.0, len(self._tasks) / MAX_FULL_RATE_NODES)

    async def _poll_status(self, client: ApiClient, node: str, peer: PeerPollState) -> None:
        while True:
            interval_s = POLL_INTERVAL_S * self._interval_factor
            status = await client.get_status()
            if node not in ("", status.node):  # on this host, the name resolves to a different node
                raise ControlError("tui-another-node", target=peer.target_name, node=status.node)
            changed = peer.view is None or bool(peer.error)
            peer.view, peer.error = build_node_view(status, self._clock(), interval_s), ""
            self._on_status(status)
            if changed:
                self._on_change()
            await asyncio.sleep(interval_s)


async def add_split_brain_alarms(
    client: ApiClient, status: ClusterStatus, target: ConnectionTarget | str, tool: str
) -> ClusterStatus:
    """Poll all nodes briefly, and return `status` with alarms for any contradictions between them.

    Statuses are taken at different moments, so an apparent contradiction must be confirmed, which takes up to
    COMPARE_TIMEOUT_S. Otherwise, this takes at most REPLY_TIMEOUT_S. A Pacemaker status is returned unchanged.

    Args:
        client: The connection that returned `status`.
        status: The status to extend.
        target: The target of `client`.
        tool: The name of this program, for "hello".
    """
    if client.hello.capabilities is not None and client.hello.capabilities.engine != "hbcore":
        return status
    poller, started_at = PeerStatusPoller(tool, time.monotonic, lambda: None), time.monotonic()
    poller.set_nodes(["", *(node.name for node in status.nodes if node.name != status.node)], target)
    contradictions: tuple[Contradiction, ...] = ()
    while True:
        await asyncio.sleep(COMPARE_INTERVAL_S)
        now = time.monotonic()
        views = [peer.view for peer in poller.peers.values() if peer.view is not None]
        contradictions = find_contradictions(views, contradictions, now)
        waiting = any(peer.view is None and not peer.error for peer in poller.peers.values())
        if now - started_at > (COMPARE_TIMEOUT_S if contradictions else REPLY_TIMEOUT_S) or (
            not waiting and all(contradiction.confirmed for contradiction in contradictions)
        ):
            break
    await poller.close()
    return replace(
        status, alarms=[*build_split_brain_alarms(views, contradictions, build_node_view(status, now)), *status.alarms]
    )
