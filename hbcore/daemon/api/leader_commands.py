"""Let only one node at a time execute a command that concerns Patroni's leader.

A switchover takes seconds, and the engine learns of its command only afterwards. Another node would meanwhile accept
the standby of the target, and the new leader would get no address. See docs/design/administration.md#switchovers.

This is Lamport's one-bit algorithm for mutual exclusion. A node sets `StatusForPeer.is_commanding_leader` before it
reads the statuses of its peers, and clears it only once the command is in its engine or has failed. Of two such nodes,
the one that reads later therefore sees either the other's flag or its result. If each sees the other's flag, the one
whose name sorts last gives way.

No node holds anything on behalf of another, so a crash leaves no lock behind. A peer that does not answer is not
awaited, because the standby of a replica must remain possible while the leader's daemon hangs.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

from hbcore.api.analysis.cluster_view import PeerStatus
from hbcore.api.schema.status import ClusterStatus, StatusForPeer
from hbcore.engine.state import EngineState
from hbcore.host import clock

# A peer needs one query of the statuses to give way, or to submit a command that has no switchover.
RIVAL_TIMEOUT_S = 2.0
POLL_INTERVAL_S = 0.05


async def await_rivals(
    state: EngineState, fetch: Callable[[], Awaitable[list[PeerStatus]]]
) -> tuple[list[PeerStatus], bool]:
    """Return the peers' latest statuses from `fetch`, and whether this node must give way to another's command."""
    deadline_s = time.monotonic() + RIVAL_TIMEOUT_S
    while True:
        peers = await fetch()
        live = state.live_peers(clock.now_ns())
        rivals = [peer.status for peer in peers if peer.status.node in live and _is_rival(state, peer.status)]
        is_outranked = any(_is_commanding(rival) and rival.node < state.node_name for rival in rivals)
        if not rivals or is_outranked or time.monotonic() >= deadline_s:
            return peers, bool(rivals)
        await asyncio.sleep(POLL_INTERVAL_S)


def _is_rival(state: EngineState, peer: ClusterStatus) -> bool:
    """True if the peer is executing a command, or has a standby that its heartbeats have yet to bring here."""
    standbys = (item.subject for item in peer.state_overrides if item.kind == "standby")
    return _is_commanding(peer) or any(node in state.config.nodes and not state.is_standby(node) for node in standbys)


def _is_commanding(peer: ClusterStatus) -> bool:
    return isinstance(peer, StatusForPeer) and peer.is_commanding_leader
