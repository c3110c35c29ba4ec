"""Count the votes for this node in majority mode (docs/design/quorum.md#votes).

A peer's vote counts only if its heartbeat echoes a heartbeat that carried this node's current claim. The vote is dated
by the send time of the echoed heartbeat, never by its own arrival, so a delay in the network cannot extend a lease. The
daemon decides whom this node votes for; this module only counts.
"""

from __future__ import annotations

from collections.abc import Collection

from msgspec import Struct

from hbcore.engine.pulse.peer_session import PeerSession
from hbcore.model.heartbeat import NodeReport


class ElectionClaim(Struct):
    """This node's vote for itself as the owner of one group."""

    since_ns: int  # heartbeats sent at or after this time carry the claim
    reported_ns: int = 0  # when a majority was last reported to the daemon


class Elections:
    """The elections in which this node is a candidate. `node_count` is the number of voters, including this node."""

    def __init__(self, node_index: int, node_count: int) -> None:
        self.claims: dict[int, ElectionClaim] = {}  # by group wire ID
        self._own_vote = node_index + 1
        self._peer_votes_needed = node_count // 2  # in addition to this node's own vote

    def update_claims(self, report: NodeReport, last_sent_ns: int) -> None:
        """Update the set of groups for which this node votes for itself, from its new node report.

        Existing claims keep their start time. New ones start just after `last_sent_ns`, when the previous heartbeat was
        sent.
        """
        claimed_groups = [group.group for group in report.groups if group.vote == self._own_vote]
        self.claims = {group: self.claims.get(group) or ElectionClaim(last_sent_ns + 1) for group in claimed_groups}

    def reset_reported(self) -> None:
        """Mark all won elections as unreported, so that a new daemon is notified of them."""
        for claim in self.claims.values():
            claim.reported_ns = 0

    def on_lease_expired(self, group: int, at_ns: int) -> None:
        """Mark the group's won election as unreported if it was reported before the lease expired at `at_ns`.

        The daemon is then notified when a majority is confirmed again, and can resume the group.
        """
        claim = self.claims.get(group)
        if claim is not None and claim.reported_ns < at_ns:
            claim.reported_ns = 0

    def majority_confirmed_ns(self, group: int, peers: Collection[PeerSession]) -> int:
        """Return the latest time at which a majority is known to have voted for this node, or 0 if there is none.

        Each vote of that majority echoes a heartbeat that this node sent at or after the returned time.
        """
        claim = self.claims.get(group)
        if claim is None:
            return 0
        echo_times = [peer.votes_echo_ns for peer in peers if peer.votes.get(group) == self._own_vote]
        valid_times = sorted((echo_ns for echo_ns in echo_times if echo_ns >= claim.since_ns), reverse=True)
        return valid_times[self._peer_votes_needed - 1] if len(valid_times) >= self._peer_votes_needed else 0

    def take_new_wins(self, now_ns: int, lease_ns: int, peers: Collection[PeerSession]) -> list[int]:
        """Return the wire IDs of the groups whose election this node has newly won, and mark them as reported.

        A majority counts only if it was confirmed less than `lease_ns` ago.
        """
        won_groups = []
        for group, claim in self.claims.items():
            if claim.reported_ns:
                continue
            if self.majority_confirmed_ns(group, peers) + lease_ns > now_ns:
                claim.reported_ns = now_ns
                won_groups.append(group)
        return won_groups
