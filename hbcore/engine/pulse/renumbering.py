"""Convert the saved pulse state when the node list changes (docs/design/quorum.md#membership).

Heartbeats and votes identify nodes by their index in the sorted node list, so a hot restart with a different list must
renumber them. A switch between two-node mode and majority mode is converted here as well. The conversion never extends
a lease, and never adds a vote for this node that it did not receive.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from hbcore.engine.pulse.core import PulseState
from hbcore.engine.pulse.elections import ElectionClaim
from hbcore.engine.pulse.leases import Lease
from hbcore.engine.pulse.peer_session import SavedPeerSession
from hbcore.model.config import Voters
from hbcore.model.effects import HeldLease
from hbcore.model.heartbeat import NodeReport

ECHO_ONLY = "-"  # a ping target that never answers, so that only the peer's echo extends the lease


def renumber_state(state: PulseState, node_name: str, old_voters: Voters, new_voters: Voters) -> PulseState:
    """Return `state` converted to `new_voters`, which must include `node_name`. Removed nodes are dropped.

    On a switch from two-node mode to majority mode, this node votes for each group's last known owner.
    """
    if old_voters == new_voters:
        return state
    new_indexes = {
        index: new_voters.nodes.index(name) for index, name in enumerate(old_voters.nodes) if name in new_voters.nodes
    }

    def vote(old_index: int) -> int:
        return new_indexes[old_index] + 1 if new_voters.uses_majority and old_index in new_indexes else 0

    votes = _own_votes(state, old_voters)
    report = state.report and _replace_votes(state.report, {group: vote(index) for group, index in votes.items()})
    claimed_groups = (
        [group.group for group in report.groups if group.vote == new_voters.nodes.index(node_name) + 1]
        if report
        else []
    )

    def convert_peer(old_index: int, saved: SavedPeerSession) -> SavedPeerSession:
        received = {group: vote(old_vote - 1) for group, old_vote in saved.votes.items()}
        reported = received
        if not old_voters.uses_majority:  # without its own vote, the owner would seem to have given up its groups
            reported = {group: vote(owner) for group, owner in state.owners.items() if owner == old_index}
        return replace(saved, votes=received, report=saved.report and _replace_votes(saved.report, reported))

    peers = {
        new_indexes[index]: convert_peer(index, saved) for index, saved in state.peers.items() if index in new_indexes
    }
    return replace(
        state,
        report=report,
        peers=peers,
        claims={group: state.claims.get(group) or ElectionClaim(1) for group in claimed_groups},
        leases={name: _convert_lease(lease, old_voters, new_voters) for name, lease in state.leases.items()},
    )


def _own_votes(state: PulseState, old_voters: Voters) -> Mapping[int, int]:
    """Map each group's wire ID to the old index of the node that this node votes for."""
    if not old_voters.uses_majority:
        return state.owners
    groups = state.report.groups if state.report else ()
    return {group.group: group.vote - 1 for group in groups if group.vote}


def _replace_votes(report: NodeReport, votes: Mapping[int, int]) -> NodeReport:
    return replace(report, groups=tuple(replace(group, vote=votes.get(group.group, 0)) for group in report.groups))


def _convert_lease(lease: Lease, old_voters: Voters, new_voters: Voters) -> Lease:
    """Adapt a lease to a new node list, so that it is renewed only by evidence that is valid before and after.

    The result applies until the next daemon sends its own list of leases.
    """
    spec: HeldLease = lease.spec
    if old_voters.uses_majority and spec.alone:  # quorum is forced, so there is no peer to supply evidence
        return lease
    if new_voters.uses_majority:
        return replace(lease, spec=replace(spec, ping_target="", alone=False, needs_majority=spec.removable))
    return replace(lease, spec=replace(spec, ping_target=spec.ping_target or ECHO_ONLY, needs_majority=False))
