"""For which groups a majority of the voters votes for this node, and up to when that is known (docs/decisions/0021).

Owns the claims that this node's heartbeats make. Invariant: a vote counts only in a heartbeat that echoes one of mine
which made the present claim; it counts from when I sent that one, never from when the vote came. Must not know whom
this node votes for, nor what a group is.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from msgspec import Struct

from hbcore.engine.pulse.peer_session import Correspondent
from hbcore.model.heartbeat import NodeReport


class Claim(Struct):
    """This node votes for itself. `since_ns`: the first heartbeat that says so was sent then or later."""

    since_ns: int
    told_ns: int = 0  # when the daemon was last told of a majority


class Elections:
    """`me`: this node's number. `nodes`: how many vote."""

    def __init__(self, me: int, nodes: int) -> None:
        self.claims: dict[int, Claim] = {}  # by group
        self._vote = me + 1
        self._needed = nodes // 2  # beside my own

    def say(self, report: NodeReport, sent_ns: int) -> None:
        """From now on heartbeats say this; the last one before was sent at `sent_ns`."""
        mine = [group.group for group in report.groups if group.vote == self._vote]
        self.claims = {group: self.claims.get(group) or Claim(sent_ns + 1) for group in mine}

    def tell_again(self) -> None:
        """Another daemon comes, and knows nothing."""
        for claim in self.claims.values():
            claim.told_ns = 0

    def voted_ns(self, group: int, others: Collection[Correspondent]) -> int:
        """The newest moment such that a majority votes for me in heartbeats that echo one I sent then or later; 0 where
        there is no majority.
        """
        claim = self.claims.get(group)
        if claim is None:
            return 0
        echoes = [other.voted_ns for other in others if other.votes.get(group) == self._vote]
        counting = sorted((echo_ns for echo_ns in echoes if echo_ns >= claim.since_ns), reverse=True)
        return counting[self._needed - 1] if len(counting) >= self._needed else 0

    def won(
        self, now_ns: int, lease_ns: int, others: Collection[Correspondent], lapsed: Mapping[int, int]
    ) -> list[int]:
        """The groups for which there is a majority that was not told of yet. `lapsed`: when their leases ended."""
        found = []
        for group, claim in self.claims.items():
            if claim.told_ns and claim.told_ns >= lapsed.get(group, 0):
                continue
            if self.voted_ns(group, others) + lease_ns > now_ns:
                claim.told_ns = now_ns
                found.append(group)
        return found
