"""Count votes and decide whether this node has quorum.

How long a silent peer still counts depends on the decision:

- `two_way_peers`: for one lease time. For the status, and for beginning and ending forced quorum.
- `contact_peers`: for a deadtime, which tolerates packet loss. For the grace period and for automatic moves.
- `can_accept_commands`: also while its daemon restarts. For commands and configuration changes.

None of these permits a start. That takes an election (`hbcore.engine.pulse.elections`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from hbcore.engine.groups.group import Group
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import GroupRunState


def two_way_peers(state: EngineState, now_ns: int) -> list[PeerView]:
    return [peer for peer in state.peers.values() if peer.state(now_ns) is PeerState.TWO_WAY]


def contact_peers(state: EngineState, now_ns: int) -> list[PeerView]:
    """Return the peers whose heartbeats showed, within the deadtime, that they hear this node."""
    return [peer for peer in state.peers.values() if peer.is_in_contact(now_ns)]


def is_quorate(state: EngineState, peers: Collection[object]) -> bool:
    """True if this node and `peers` together have quorum, real or forced. Always True in two-node mode."""
    return not state.uses_majority or 1 + len(peers) >= state.majority


def can_accept_commands(state: EngineState, now_ns: int) -> bool:
    """True if this node has the quorum that operator commands require.

    A peer that is heard counts unless it has failed to hear this node for longer than a restart would explain.
    """
    live_peers = (state.peers[name] for name in state.live_peers(now_ns))
    return is_quorate(state, [peer for peer in live_peers if not peer.does_not_hear_us(now_ns)])


def is_real_majority(state: EngineState, peers: Collection[object]) -> bool:
    """True if this node and `peers` are more than half of all nodes, whether or not quorum is forced."""
    return 2 * (1 + len(peers)) > len(state.config.nodes)


def two_way_nodes(state: EngineState, now_ns: int) -> list[str]:
    """Return the names of this node and of the peers in two-way contact with it."""
    return [state.node_name, *(peer.name for peer in two_way_peers(state, now_ns))]


def count_voters(state: EngineState, now_ns: int) -> int:
    """Return the number of nodes in two-way contact, including this one."""
    return len(two_way_nodes(state, now_ns))


def count_electors(state: EngineState, group: Group, nodes: Iterable[str]) -> int:
    """Return how many of `nodes` could vote on the group now. A node votes only once it knows its local state."""
    run_states = {node: report.state for node, report in state.reports.of(group).items()}
    run_states[state.node_name] = group.lifecycle.run_state
    return sum(run_states.get(node, GroupRunState.UNKNOWN) is not GroupRunState.UNKNOWN for node in nodes)


def can_elect(state: EngineState, group: Group, nodes: Iterable[str]) -> bool:
    """True if `nodes` have enough votes to elect an owner for the group. Always True in two-node mode."""
    return not state.uses_majority or count_electors(state, group, nodes) >= state.majority
