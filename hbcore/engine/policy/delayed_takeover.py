"""A group whose owner is lost, and that is taken over only by an order or after a time (`takeover` in hbcore.yaml).

Owns whether this node has to wait, and the rule "reserved" of the book: the one node that may run the group for now.
The rule tells nodes that come later, and outlives restarts. Must not know how a group is claimed: to a claim the
waiting is an obstacle like others.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.model.config import BY_ORDER, SECOND
from hbcore.model.heartbeat import Stand

RULE = "reserved"
STEADY_DEADTIMES = 2  # who alone does not hear the owner makes no rule: meanwhile another node runs the group


def watch(world: World, group: Group, now_ns: int) -> None:
    """Find out whether this node has to wait; the next owner ends that for all."""
    reserved = world.book.value(RULE, group.name)
    if group.owner or not group.definition.takeover_ns:
        group.waits = False
        if reserved:
            world.book.put(RULE, group.name, "", now_s=world.unix_s(now_ns), by=world.me)
        return
    lost = lost_owner(world, group, now_ns)
    until_s = open_from_s(world, group)
    group.waits = reserved != world.me and bool(reserved or lost) and not 0 < until_s <= world.unix_s(now_ns)
    if lost and not reserved and _is_steady(world, group, lost, now_ns):
        world.book.put(RULE, group.name, lost, now_s=world.unix_s(now_ns), by=world.me)
        group.notes.add("takeover-waits", "error", "failure", peer=lost)


def may_be_reserved(world: World, group: Group, now_ns: int) -> bool:
    """A daemon that has just started does not know who had the group. Another node does, and makes the rule soon."""
    if not group.definition.takeover_ns or world.book.value(RULE, group.name):
        return False
    began_ns = max(peer.began_ns for peer in world.peers.values())
    return now_ns - began_ns < (STEADY_DEADTIMES + 1) * world.lease.deadtime_ns


def open_from_s(world: World, group: Group) -> int:
    """Unix time from which every node may take it; 0 = not known yet, or never without an order."""
    rule, takeover_ns = world.book.get(RULE, group.name), group.definition.takeover_ns
    return rule.at_s + takeover_ns // SECOND if rule is not None and rule.value and takeover_ns != BY_ORDER else 0


def lost_owner(world: World, group: Group, now_ns: int) -> str:
    """The silent node that had the group last; "" = none. Each owner has a higher epoch than the one before. Of a pair,
    a node that restarted alone knows from its disk that the right was the other's.
    """
    said = world.said_of(group)
    newest = max([group.right.epoch, *(theirs.epoch for theirs in said.values())])
    for name, peer in world.peers.items():
        if name in said:
            had = said[name].stand is Stand.HOLDS and said[name].epoch == newest
        else:
            had = not world.quorate and group.right.epoch > 0 and not group.right.mine
        if had and peer.state(now_ns) is Peer.LOST:
            return name
    return ""


def _is_steady(world: World, group: Group, lost: str, now_ns: int) -> bool:
    """Nobody has run it for a while."""
    peer = world.peers[lost]
    bound = world.quorate and group.ballot.vote == lost  # a vote for a heavy group does not end by silence
    since_ns = group.ballot.free_ns if world.quorate and not bound else peer.lost_at_ns()
    if bound and not world.missed(peer, now_ns):
        return False
    return since_ns > 0 and now_ns - since_ns >= STEADY_DEADTIMES * world.lease.deadtime_ns
