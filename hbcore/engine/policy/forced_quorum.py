"""Forced quorum: let the last survivor run groups on its own vote (docs/design/quorum.md#forced-quorum).

`hbctl cluster force-quorum` sets an override that names this node's incarnation (the current run of hbcored), so it
survives a reload but not a reboot. While it applies, `EngineState.majority` is 1 and leases need no votes. It never
replaces fencing: see `exclusion.unfenced_nodes`.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import exclusion
from hbcore.engine.policy.maintenance import find_instances
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.commands import CommandRefusedError
from hbcore.model.config import SECOND
from hbcore.model.effects import LogEvent
from hbcore.model.heartbeat import OwnershipState
from hbcore.model.override import ForcedQuorumOverride, OffOverride, Tombstone

CONFIRMATION_MAX_AGE_S = 300  # an older confirmation that a node is off must be repeated after forcing quorum
VOTE_WAIT_NS = 10 * SECOND  # how long a returning node may take to probe and vote, in addition to a deadtime


# -- Beginning ---------------------------------------------------------------------------------------------------------


def require_forcible(state: EngineState, now_ns: int) -> None:
    """Raise CommandRefusedError unless quorum can be forced now."""
    if not state.uses_majority:
        raise CommandRefusedError("force-two-nodes")
    if forced_node := find_forced_node(state, now_ns):
        raise CommandRefusedError("force-already", node=forced_node)
    if quorum.is_real_majority(state, quorum.two_way_peers(state, now_ns)):
        raise CommandRefusedError("force-has-quorum")
    if state.is_witness:
        raise CommandRefusedError("force-witness", node=state.node_name)
    if state.config_sync.has_node_list_mismatch(now_ns):
        raise CommandRefusedError("force-node-list-differs")
    for name, peer in state.peers.items():
        if peer.state(now_ns) is PeerState.ONE_WAY:
            raise CommandRefusedError("force-node-running", node=name)
        if peer.is_unreadable(now_ns):
            raise CommandRefusedError("node-unreadable", node=name)
        if peer.state(now_ns) is PeerState.NEVER_SEEN:
            raise CommandRefusedError("force-initdead", node=name)
    for group in state.groups.values():
        probe = group.address_probe
        answered = probe.round_end_ns and (probe.peer_host_answered or probe.peer_answered_ns == probe.round_end_ns)
        if answered and state.config.trusts_arp and _is_unserved(state, group, now_ns):
            raise CommandRefusedError("force-node-answers", group=group.name)
        # A majority may be waiting for this node's watchdog. Renewing the lease would prevent the reset.
        if group.exclusive and not group.lifecycle.stopped and state.pulse.watchdog_usable:
            raise CommandRefusedError("force-watchdog", group=group.name)


def nodes_to_probe(state: EngineState, group: Group, now_ns: int) -> list[PeerView]:
    """Return the lost nodes to probe on a group's network; none if this node has quorum or has voted on the group.

    Quorum cannot be forced while one of those nodes still answers (`require_forcible`). A vote on a frozen
    group does not count, because it outlasts a service that was stopped by hand.
    """
    if (group.election.vote and not group.frozen) or quorum.can_accept_commands(state, now_ns):
        return []
    return [peer for peer in state.peers.values() if peer.state(now_ns) is PeerState.LOST]


def find_stale_confirmations(state: EngineState, now_ns: int) -> list[str]:
    """Return the nodes that were confirmed off too long ago for that to be trusted when forcing quorum.

    Such a node may have rebooted and rejoined the other nodes unnoticed.
    """
    oldest_s = max(state.unix_s(state.membership.quorum_seen_ns), state.unix_s(now_ns) - CONFIRMATION_MAX_AGE_S)
    return [
        name
        for name, peer in state.peers.items()
        if (confirmation := off.find_replicated(state, peer)) is not None and confirmation.predates(oldest_s)
    ]


def _is_unserved(state: EngineState, group: Group, now_ns: int) -> bool:
    if state.maintenance_of(group.name) is not None:  # its recorded owner may be one of the lost nodes
        return not find_instances(state, group, now_ns)
    return not group.holds_lease and not state.running_node(group.name, now_ns)


# -- While it applies --------------------------------------------------------------------------------------------------


def elect_self(state: EngineState, group: Group, now_ns: int) -> None:
    """Count this node's own vote as a majority, if quorum is forced.

    Once a real majority is reachable, this applies only to groups that this node already owns.
    """
    election = group.election
    if not state.quorum_forced or election.vote != state.node_name or election.after_seq > state.durable_seq:
        return
    if group.is_owner or (
        (not group.exclusive or not exclusion.unfenced_nodes(state, now_ns))
        and not quorum.is_real_majority(state, quorum.two_way_peers(state, now_ns))
    ):
        election.record_majority(now_ns)


# -- End ---------------------------------------------------------------------------------------------------------------


def update(state: EngineState, now_ns: int) -> None:
    """Record whether this node has a real majority, and end forced quorum when it is due. Call this in every step."""
    peers = quorum.two_way_peers(state, now_ns) if state.uses_majority else []
    if not state.membership.quorum_seen_ns or quorum.is_real_majority(state, peers):
        state.membership.quorum_seen_ns = now_ns
    if state.overrides.get(ForcedQuorumOverride, state.node_name) is None:
        return
    if state.quorum_forced and not _is_superseded(state, peers, now_ns):
        return
    state.put_override(Tombstone.of(ForcedQuorumOverride, state.node_name), now_ns)
    if not state.uses_majority:  # two-node mode would never revoke this confirmation
        state.put_override(Tombstone.of(OffOverride, state.peer.name), now_ns)
    state.log.append(LogEvent("forced-quorum-ended", kind="node", about=state.node_name))


def _is_superseded(state: EngineState, peers: list[PeerView], now_ns: int) -> bool:
    """True if forced quorum must end on this node, because a real majority includes it again.

    It also ends if quorum is forced on a peer whose name sorts first. A peer that has just booted does not vote at
    once, and is not counted until it has had the chance; otherwise this node's leases would expire.
    """
    if any(peer.name < state.node_name and state.is_forced_peer(peer) for peer in peers):
        return True
    return quorum.is_real_majority(state, [peer for peer in peers if _has_decided(state, peer, now_ns)])


def _has_decided(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    """True if the peer has had the chance to vote on the groups that this node owns under forced quorum.

    That is the case if it votes for this node on all of them, holds one of them itself, or has had enough time to vote.
    """
    if peer.two_way_for_ns(now_ns) >= state.lease.deadtime_ns + VOTE_WAIT_NS:
        return True
    reports = [peer.group_report(group.wire_id) for group in state.groups.values() if group.is_owner]
    own_vote = state.encode_vote(state.node_name)
    return all(report is not None and report.vote == own_vote for report in reports) or any(
        report is not None and report.ownership is OwnershipState.HOLDS for report in reports
    )


def find_forced_node(state: EngineState, now_ns: int) -> str:
    """Return the node, this one or a live peer, on which quorum is forced; "" if there is none."""
    if state.quorum_forced:
        return state.node_name
    return min((name for name in state.live_peers(now_ns) if state.is_forced_peer(state.peers[name])), default="")
