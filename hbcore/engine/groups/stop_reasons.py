"""Why a group stops here though nobody ordered it.

Owns what such a loss demands of the stop. Must not know groups.
"""

from __future__ import annotations

from enum import StrEnum


class Loss(StrEnum):
    """Each is a code for `words`, too: why-CODE and cause-CODE."""

    LAPSED = "lapsed"  # the lease could not be renewed
    ISOLATED = "isolated"  # nothing is reached from here
    ONE_WAY_CLAIM = "one-way-claim"  # the other node, which does not hear this one, takes the group
    YIELDED = "yielded"  # the other node has the better right
    PEER_ANSWERS = "peer-answers"  # the other node's machine uses the address
    NO_QUORUM = "no-quorum"  # no majority votes for this node any more

    @property
    def addresses_first(self) -> bool:
        """The addresses go at once, whatever else is under way: somebody else may use them already."""
        return self is not Loss.PEER_ANSWERS


# After a stop for one of these the right is given away, also where the other node does not listen.
FINAL = frozenset(Loss) - {Loss.YIELDED}
