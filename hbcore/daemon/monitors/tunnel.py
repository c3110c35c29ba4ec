"""Detect that the management tunnel to a peer does not work, although its heartbeats arrive.

Failover does not need the tunnel, but a change of the configuration does, and so does a node that must catch up with
one. The monitor therefore does what a change would do: it opens a new connection, and sends a large request. The
session that follows the peer's events proves neither. A firewall that is enabled later lets it continue, and its small
packets pass a switch that drops large ones.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Container
from pathlib import Path

from hbcore.api.client.connection import connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.messages.coded_text import coded, get_argument
from hbcore.model.heartbeat import NodeMode
from hbcore.tunnel.protocol import node_socket_path

POLL_INTERVAL_S = 5.0
TEST_INTERVAL_S = 60.0  # the peers take turns, so that the handshakes cost a large cluster no more than a pair
ALARM_DELAY_S = 20.0  # longer than the restart of a daemon or of its tunnel
PADDING_BYTES = 12_000  # more than a jumbo frame, and less than a viewer's limit for a request
REPLY_TIMEOUT_S = 8.0


class TunnelMonitor:
    """The tests of the tunnels to all peers.

    Attributes:
        faults: By peer, why every test has failed for ALARM_DELAY_S.
    """

    def __init__(self, state: EngineState, runtime: Path, get_disconnected: Callable[[], Container[str]]) -> None:
        """Create the monitor. `get_disconnected` returns the peers without a session, which are tested out of turn."""
        self._state = state
        self._runtime = runtime
        self._get_disconnected = get_disconnected
        self._failing_since: dict[str, float] = {}  # monotonic, by peer
        self.faults: dict[str, str] = {}

    async def watch(self) -> None:
        """Test the tunnels periodically until canceled."""
        peers = list(self._state.peers)
        turn_at = time.monotonic() + TEST_INTERVAL_S
        while peers:
            await sleep_until_tick(POLL_INTERVAL_S)
            disconnected = self._get_disconnected()
            due = {node for node in peers if node in self._failing_since or node in disconnected}
            if time.monotonic() >= turn_at:
                turn_at = time.monotonic() + TEST_INTERVAL_S
                peers.append(peers.pop(0))
                due.add(peers[-1])
            if due:
                await asyncio.gather(*map(self._test, due))

    async def _test(self, node: str) -> None:
        began_at = time.monotonic()
        reason = await self._find_fault(node) if self._should_answer(node) else ""
        if not reason:
            self._failing_since.pop(node, None)
            self.faults.pop(node, None)
        elif time.monotonic() - self._failing_since.setdefault(node, began_at) >= ALARM_DELAY_S:
            self.faults[node] = reason

    def _should_answer(self, node: str) -> bool:
        """True if the peer is in contact and its daemon runs. Otherwise another alarm says why it does not answer."""
        peer = self._state.peers[node]
        self._state.extend_steady_state(clock.now_ns())
        is_running = peer.report.mode in (NodeMode.ONLINE, NodeMode.STANDBY)
        return is_running and peer.state(clock.now_ns()) is PeerState.TWO_WAY

    async def _find_fault(self, node: str) -> str:
        """Return how the network fails the tunnel, or "". A missing key or a busy tunnel is not such a fault."""
        target = ConnectionTarget(socket=node_socket_path(self._runtime, node))
        try:
            async with connect(target, tool="hbcored") as client:
                try:
                    await client.ping(REPLY_TIMEOUT_S, PADDING_BYTES)
                except ControlError:
                    return coded("tunnel-stalls")
        except ControlError as error:
            if error.code == "tunnel-unreachable":
                return get_argument(error.coded, "reason") or error.coded
        return ""
