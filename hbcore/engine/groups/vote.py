"""This node's vote on the owner of one group, in clusters where a majority decides ownership.

The vote acts as a lock that is granted to one node at a time, possibly this one. It must not go to another node while
the node that has it may still be counting it toward a majority. `hbcore.engine.policy.majority` decides when it is cast
and withdrawn.
"""

from __future__ import annotations

from collections.abc import Container

from msgspec import Struct

NOBODY = ""


class ElectionState(Struct):
    """This node's vote and the election state for one group. Timestamps are 0 when not set."""

    vote: str = NOBODY  # name of the node voted for
    since_ns: int = 0  # when the vote was cast
    elected_ns: int = 0  # when a majority last confirmed this node during its current candidacy
    unclaimed_since_ns: int = 0  # since when a majority has reported no candidate for the group
    hold_off_until_ns: int = 0  # after a handover, this node is not a candidate until then
    incarnation: int = 0  # the latest incarnation of the node voted for that was heard as a candidate
    unlisted_node: str = ""  # a removed node that had the stored vote, and so may still run this exclusive group
    after_seq: int = 0  # exclusive groups: the state write that must be on disk before the vote is advertised

    def vote_for(self, node: str, now_ns: int, after_seq: int = 0) -> None:
        """Cast the vote for `node`. Heartbeats advertise it once state write `after_seq` is on disk."""
        self.vote, self.since_ns, self.after_seq = node, now_ns, after_seq
        self.elected_ns = self.unclaimed_since_ns = 0

    def withdraw(self) -> None:
        self.vote, self.since_ns = NOBODY, 0
        self.elected_ns = self.unclaimed_since_ns = 0

    def withdraw_if_unlisted(self, nodes: Container[str]) -> None:
        """Withdraw the stored vote if it is for a node that is no longer in `nodes`, and remember that node's name.

        `hbctl node` requires proof that a node runs nothing before removing it, but a node list can also be forced
        on a stopped node.
        """
        if self.vote and self.vote not in nodes:
            self.unlisted_node = self.vote
            self.withdraw()

    def forget_majority_before(self, at_ns: int) -> None:
        """Discard an election that this node won before `at_ns`, the time at which its lease expired."""
        if self.elected_ns < at_ns:
            self.elected_ns = 0

    def record_majority(self, at_ns: int) -> None:
        """Record that a majority voted for this node at `at_ns`. Results from before the current vote are ignored."""
        if at_ns > self.since_ns:
            self.elected_ns = at_ns
