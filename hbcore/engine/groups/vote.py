"""This node's vote for one group: a lock that it gives to one node, itself or another.

Owns the vote. Invariant: while another node can count it, nobody else has it. Must not know when it is given or taken
back: see hbcore.engine.policy.majority.
"""

from __future__ import annotations

from collections.abc import Container

from msgspec import Struct

NOBODY = ""


class Ballot(Struct):
    """Times in ns, 0 = never."""

    vote: str = NOBODY  # a node
    since_ns: int = 0
    elected_ns: int = 0  # when a majority was last known to vote for this node, since it votes for itself
    free_ns: int = 0  # since when nobody wants the group, as far as a majority says
    rest_until_ns: int = 0  # so long this node does not want it: it gave it away
    life: int = 0  # the newest incarnation of that node that was heard to want the group
    unlisted: str = ""  # who had the vote for a heavy group on the disk, and is not in the list any more: it may run it
    after: int = 0  # of a heavy group: number of the Persist without which the vote is not told

    def give(self, node: str, now_ns: int, after: int = 0) -> None:
        self.vote, self.since_ns, self.after = node, now_ns, after
        self.elected_ns = self.free_ns = 0

    def take_back(self) -> None:
        self.vote, self.since_ns = NOBODY, 0
        self.elected_ns = self.free_ns = 0

    def forget_unlisted(self, nodes: Container[str]) -> None:
        """After a start: `hbctl node` asks for proof before a node goes out of the list, but files can be written."""
        if self.vote and self.vote not in nodes:
            self.unlisted = self.vote
            self.take_back()

    def elected(self, at_ns: int) -> None:
        """A majority votes for this node. What was known before the present claim says nothing of it."""
        if at_ns > self.since_ns:
            self.elected_ns = at_ns
