"""What keeps a group from running on a node, and which order or event takes that away.

Owns the list. Each is a code for `words`, too: why-CODE. What the host lacks comes with codes of its own
(events.GroupFacts.problem). Must not know when an obstacle is there: see hbcore.engine.state.
"""

from __future__ import annotations

from enum import StrEnum


class Obstacle(StrEnum):
    WITNESS = "witness-here"  # this node only votes
    NAMESAKE = "namesake"  # another machine has this node's name
    LEAVING = "leaving"
    STOPPED = "stopped-by-operator"
    STANDBY_HERE = "standby-here"
    FAILED_HERE = "start-failed-here"
    CUT_OFF = "cut-off-here"  # another node that can run it reaches its network, and this one does not
    # its owner is lost, and another node may not take it yet (hbcore/engine/policy/delayed_takeover.py)
    RESERVED = "takeover-waits"
    AFTER = "waits-for-group"  # hbcore/engine/policy/constraints.py has these three
    TOGETHER = "follows-group"
    APART = "keeps-apart"
    UNLISTED = "unlisted"  # a node that is not in the list any more may still run it
    UNPROBED = "unprobed"  # another server has not established that the exclusive group is stopped there
    ACTIVE_ELSEWHERE = "active-elsewhere"  # a node other than the owner has not stopped the exclusive group
    UNSEEN = "host-unseen"  # this host was not looked at yet for the definition in use
    DIFFERS = "config-differs"
    PEER_LEFT = "peer-left"
    PEER_LOST = "peer-lost"
    PEER_ONE_WAY = "peer-not-two-way"
    PEER_STANDBY = "peer-standby"
    PEER_NOT_READY = "peer-not-ready"
    PEER_FAILED = "start-failed-peer"
    PEER_ISOLATED = "peer-isolated"


# These come with GroupFacts.problem.
DISK_LOCKED = "disk-locked"  # a disk that did not answer once is no reason to stop
SCRIPT_MISSING = "script-missing-here"  # somebody may just be replacing it, and a stop needs it, too
# An exclusive group may run on another node.
NOT_STOPPED = frozenset({Obstacle.UNPROBED, Obstacle.ACTIVE_ELSEWHERE})
# What runs already goes on.
ONLY_STARTS = frozenset(
    {
        Obstacle.UNSEEN,
        Obstacle.NAMESAKE,
        Obstacle.AFTER,
        Obstacle.UNLISTED,
        *NOT_STOPPED,
        DISK_LOCKED,
        SCRIPT_MISSING,
    }
)
# What a move of other groups takes away.
RELATIONS = frozenset({Obstacle.AFTER, Obstacle.TOGETHER, Obstacle.APART})
STANDBY = frozenset({Obstacle.STANDBY_HERE, Obstacle.PEER_STANDBY})  # `online` takes them away
FAILED = frozenset({Obstacle.FAILED_HERE, Obstacle.PEER_FAILED})  # `group clear` does
