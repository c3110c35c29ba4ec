"""Decide whether an operator may take a group from an absent node that it waits for (docs/design/placement.md#home).

A group with `failover: manual` waits for its home, which may have data that no other node has. A new home cannot be
taken back once the group may have started there. It is therefore stored last, when the old one is known to be off: a
command that ends in any other way has changed nothing, and the old home resumes when it returns.

`planner` builds the plans, and `deferred_commands` holds one back while the old home is being fenced.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from hbcore.engine.groups.blockers import NOT_STOPPED_BLOCKERS, STRANDED_BLOCKERS, Blocker, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.policy import delayed_takeover, eligibility, fence_causes, home
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import Connectivity

# A failover lifts these blockers, or leads to their end.
FAILOVER_IGNORES = frozenset({Blocker.TAKEOVER_SCHEDULED, Blocker.PEER_NOT_READY, *NOT_STOPPED_BLOCKERS})
# The status gives its own advice for these refusals.
NEEDS_CONFIRMATION = "failover-needs-confirmation"
STARTED_ALONE = "why-started-alone"
FENCING_WITHHELD = f"why-{Obstacle.FENCING_WITHHELD}"


class Refusal(NamedTuple):
    """Why a failover is refused, as a message code with its arguments."""

    code: str
    args: dict[str, str]


def find_absent_home(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the node that is or may be the group's home, if this node lacks two-way contact with it; otherwise "".

    A node of a pair that has no home for the group, or cannot confirm it, may have missed a move to its peer.
    """
    if not home.is_bound(state, group):
        return ""
    node = home.find_home(state, group, now_ns)
    if not state.uses_majority and home.find_blocker(state, group, state.node_name, now_ns):
        node = state.peer.name
    return node if node in state.peers and state.peers[node].state(now_ns) is not PeerState.TWO_WAY else ""


def is_stranded(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group has manual failover, and no live home that could hand it over."""
    blocker = home.find_blocker(state, group, state.node_name, now_ns)
    return blocker in STRANDED_BLOCKERS or bool(find_absent_home(state, group, now_ns))


def is_awaited(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group should run, and its `failover` setting makes it wait for a node or for an operator."""
    is_delayed = now_ns < delayed_takeover.find_wait_end_ns(state, group, now_ns)
    return state.is_enabled(group.name) and (is_delayed or is_stranded(state, group, now_ns))


def find_unproven_home(state: EngineState, group: Group, now_ns: int) -> str:
    """Like `find_absent_home`, unless that node is known to be off.

    Even a non-exclusive group needs the proof. An expired lease shows that its addresses are gone, but not that the
    home has stopped writing.
    """
    node = find_absent_home(state, group, now_ns)
    # Only a majority relies on a watchdog, or on a departure that other nodes have heard.
    purposes = (Purpose.ASSUME_IDLE, Purpose.TAKE_OVER) if state.uses_majority else (Purpose.ASSUME_IDLE,)
    is_proven = not node or any(off.permits(state, state.peers[node], purpose, now_ns, group) for purpose in purposes)
    return "" if is_proven else node


def find_target_refusal(
    state: EngineState, group: Group, node: str, now_ns: int, ignore: Collection[str] = ()
) -> Refusal | None:
    """Return why the group could not start on `node` after a failover, or None. `ignore` has further blockers."""
    if node in state.config.witnesses:  # it reports only that it is not ready, which is ignored here
        return Refusal("cannot-move", {"group": group.name, "node": node, "reason": Blocker.WITNESS})
    unbound = home.assume_unbound(state, [group.name])
    reason = eligibility.find_blocker(unbound, node, group, now_ns, {*FAILOVER_IGNORES, *ignore})
    if reason == Blocker.STARTED_ALONE:  # unlike the other reasons, it concerns the peer
        return Refusal(STARTED_ALONE, {"node": node, "peer": state.peer.name})
    return Refusal("cannot-move", {"group": group.name, "node": node, "reason": reason}) if reason else None


def find_proof_refusal(state: EngineState, group: Group, now_ns: int) -> Refusal | None:
    """Return why this node neither has a proof that the group's home is off nor can get one by fencing; or None."""
    node = find_unproven_home(state, group, now_ns)
    if not node:
        return find_confirmation_refusal(state, group, now_ns)
    peer = state.peers[node]
    if peer.state(now_ns) is PeerState.NEVER_SEEN:
        return Refusal("fence-node-awaited", {"node": node})
    # A home that the other voters still reach can hand the group over, and so can one that has missed a few heartbeats.
    is_lost = peer.state(now_ns) is PeerState.LOST or peer.is_persistently_one_way(now_ns)
    if not is_lost or not peer.unreachable_since_ns:
        return Refusal("failover-home-not-lost", {"group": group.name, "node": node})
    if not state.can_fence(node, group):
        return Refusal(NEEDS_CONFIRMATION, {"group": group.name, "node": node})
    if state.is_witness:
        return Refusal("witness-cannot-fence", {"node": state.node_name})
    if not state.uses_majority and _may_be_isolated(state, group, now_ns):  # the home may be serving its clients
        return Refusal("failover-from-isolated", {"node": state.node_name, "peer": node})
    if peer.fence_attempt.started_ns or state.is_being_fenced(node):
        return Refusal("fence-in-progress", {"node": node})
    return None


def _may_be_isolated(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the ping target does not answer this node. While its check is suspended, any neighbor stands in."""
    connectivity = state.group_connectivity(group, now_ns)
    if connectivity is Connectivity.SUSPENDED:
        return group.address_probe.neighbour_seen_ns < state.peer.lost_at_ns()
    return connectivity is Connectivity.FAILED


def find_confirmation_refusal(state: EngineState, group: Group, now_ns: int) -> Refusal | None:
    """Return a refusal if the end of the group's delay would only leave it waiting for an operator's proof; or None."""
    if fence_causes.is_fencing_withheld(state, group, now_ns):
        return Refusal(FENCING_WITHHELD, {"peer": state.peer.name})
    if not eligibility.awaits_confirmation(state, group, now_ns):
        return None
    return Refusal(NEEDS_CONFIRMATION, {"group": group.name, "node": state.peer.name})


def choose_target(state: EngineState, group: Group, now_ns: int) -> str | Refusal:
    """Return the best node to which `hbctl group move` would fail the group over now, or else why it would not."""
    refusals = {node: find_target_refusal(state, group, node, now_ns) for node in state.rank_nodes(group)}
    for node, refusal in refusals.items():
        if refusal is None:
            return find_proof_refusal(state, group, now_ns) or node
    return refusals.get(state.node_name) or next(filter(None, refusals.values()))
