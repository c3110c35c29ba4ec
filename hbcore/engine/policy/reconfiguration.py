"""When the list of nodes may change while the cluster runs (docs/decisions/0022).

Owns that decision, for one node about the files it is to run by next. Invariant: two lists that are in use at the same
time are neighbours: they differ by one node, and the majorities of both share a node that is alive. Must not know how
the files come here, nor what follows for pulse (hbcore/engine/pulse/renumbering.py).
"""

from __future__ import annotations

from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.model.config import Voters


def refusal(world: World, new: Voters, digest: int, now_ns: int) -> tuple[str, str]:
    """Code of why this node may not go on with the new list, and which node is at fault; ("", "") where it may.

    `digest`: ClusterConfig.digest() of the new files. A node that says it in its heartbeats has judged before: this one
    follows. Each other node has to be in the present list for D. It need not be heard now: it may be in the new list
    already, and does not come back to a list before this one.
    """
    old = world.config.voters
    gone, come = set(old.nodes) - set(new.nodes), set(new.nodes) - set(old.nodes)
    if new == old:
        return "", ""
    if world.me in gone:
        return "successor-without", world.me
    if len(gone) > 1 or len(come) > 1:
        return "successor-many", ", ".join(sorted(gone | come))
    if (gone or come) and old.quorate is not new.quorate:
        return "successor-step", ", ".join(sorted(gone | come))
    if any(peer.report.config == digest for peer in world.peers.values()):
        return "", ""
    for name in sorted(gone):
        if not _over(world, world.peers[name], now_ns):
            return "successor-not-off", name
    for name, peer in world.peers.items():
        if name in gone:
            continue
        if not peer.two_way_since_ns or now_ns - peer.two_way_since_ns < world.lease.deadtime_ns:
            return "successor-unheard", name
        if peer.report.config != world.files.digest:
            return "successor-differs", name
        if world.quorate and (group := _voted_apart(world, peer)):
            return "successor-votes", group
    return "", ""


def _over(world: World, peer: PeerView, now_ns: int) -> bool:
    """Nothing runs there, and no vote of it counts any more: it left, or it was proved that its machine is off."""
    state = peer.state(now_ns)
    left = state is Peer.BYE and now_ns - peer.left_ns >= world.lease.deadtime_ns
    return left or (state in (Peer.LOST, Peer.NEVER) and (world.is_off(peer) or peer.fenced))


def _voted_apart(world: World, peer: PeerView) -> str:
    """A heavy group for which that node votes otherwise than this one: a vote that stays for ever has to be known to
    all who are left.
    """
    for group in world.groups.values():
        theirs = peer.says_of(group.number)
        if not group.light and (theirs is None or theirs.vote != world.vote_for(group.ballot.vote)):
            return group.name
    return ""
