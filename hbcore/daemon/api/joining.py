"""Hold a command back until this node has joined the cluster.

A node that has just started knows neither where the groups run nor which overrides were set in its absence. A plan from
that view can promise a start that never happens, because the group is running on a peer.
"""

from __future__ import annotations

import asyncio
import time

from hbcore.api.schema.actions import Action
from hbcore.engine.engine import Engine
from hbcore.engine.membership.peer import ONE_WAY_ALARM_NS
from hbcore.engine.policy import eligibility
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.model.commands import CommandVerb

JOIN_TIMEOUT_S = 15.0  # below hbcore.api.client.connection.PLAN_TIMEOUT_S
POLL_INTERVAL_S = 0.05
# An operator uses these to keep a group from starting here, which it could do at the very moment of the join.
_RESTRAINING_VERBS = (CommandVerb.STOP, CommandVerb.MAINTENANCE_ON, CommandVerb.SHUTDOWN)
# These are meant for nodes that are not heard, and their planners say when it is too early.
_VERBS_FOR_ABSENT_NODES = (CommandVerb.FENCE, CommandVerb.FORCE_QUORUM)


def must_await_join(state: EngineState, action: Action) -> bool:
    """True if the action is to be planned only with a complete view of the cluster."""
    if state.membership.refused:  # it will not join, and the planner says so
        return False
    if action.verb == CommandVerb.STANDBY:
        return action.scope != "all" or (action.node or state.node_name).lower() != state.node_name
    return action.verb in set(CommandVerb) - {*_RESTRAINING_VERBS, *_VERBS_FOR_ABSENT_NODES}


def has_joined(state: EngineState, now_ns: int) -> bool:
    """True once this node has the reports and overrides of every peer that it can expect to hear.

    That is the case at the latest after `initdead`. A peer that stays silent for a deadtime while another one is heard
    is not awaited, and neither is one whose heartbeats are unreadable or do not echo those of this node.
    """
    peers = state.peers.values()
    if any(peer.two_way_for_ns(now_ns) >= state.lease.deadtime_ns for peer in peers):
        return True
    for peer in peers:
        if peer.state(now_ns) is PeerState.NEVER_SEEN and not peer.is_unreadable(now_ns):
            return False
        if not peer.two_way_ns and not peer.left and 0 < peer.heard_for_ns(now_ns) < ONE_WAY_ALARM_NS:
            return False
    return not eligibility.is_catching_up(state, now_ns)


async def await_join(engine: Engine, action: Action) -> bool:
    """Wait up to JOIN_TIMEOUT_S until the action can be planned. Return False if it still cannot."""
    deadline = time.monotonic() + JOIN_TIMEOUT_S
    while must_await_join(state := engine.state, action):
        now_ns = clock.now_ns()
        state.extend_steady_state(now_ns)
        if has_joined(state, now_ns):
            break
        if time.monotonic() >= deadline:
            return False
        await asyncio.sleep(POLL_INTERVAL_S)
    return True
