"""When this node has another one switched off (safety.md 11).

Owns that decision, and what came of it. Invariant: without a person's order a machine is switched off only where a
heavy group waits for the proof that it does not run there any more, and only by a node that can run the group. One that
was not heard since this node started is only asked for: two nodes that boot with a broken cable would switch each other
off for ever. The proof counts for the life of the machine that was heard when its power was ordered off. Must not know
devices.
"""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.engine.groups.blockers import NOT_STOPPED
from hbcore.engine.groups.group import Group
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.model.config import SECOND
from hbcore.model.effects import Fence, Note
from hbcore.model.events import Fenced
from hbcore.model.heartbeat import Stand

AGAIN_NS = 60 * SECOND  # after all devices failed
SURE_NS = 2 * SECOND  # what was sent before the proof has arrived by then
BEHIND_NS = 10 * SECOND  # so much later the one of two nodes shoots that has less to lose: more than a device needs


def orders(world: World, now_ns: int) -> Iterator[Fence]:
    """The machines that are to be switched off now."""
    _disprove(world, now_ns)
    for name in world.config.fenceable:
        peer = world.peers.get(name)
        if peer is None:
            continue
        _prove(world, peer, now_ns)
        shot = peer.shot
        if shot.begun_ns or not (shot.asked or _due(world, peer, now_ns)):
            continue
        look = not shot.asked and not peer.heard_ns
        if not shot.asked and not look:
            world.notes.append(Note("fencing", (("node", name),), "warning", "fence", name))
        shot.asked, shot.begun_ns, shot.look = False, now_ns, look
        yield Fence(name, world.present_life(peer, now_ns) if world.quorate else peer.incarnation, look)


def ended(world: World, event: Fenced, now_ns: int) -> None:
    """The device answered, or none did."""
    peer = world.peers[event.node]
    shot = peer.shot
    shot.begun_ns, shot.error = 0, event.error
    if event.error:
        shot.next_ns = now_ns + AGAIN_NS
        args = (("node", event.node), ("error", event.error))
        if not shot.look:  # else the alarm is enough: it is asked again and again
            world.notes.append(Note("fence-failed", args, "error", "failure", event.node))
        return
    world.notes.append(Note("fenced", (("node", event.node),), "warning", "fence", event.node))
    shot.off_ns, shot.life = now_ns, event.life
    _prove(world, peer, now_ns)


def _disprove(world: World, now_ns: int) -> None:
    """A proof ends once the machine is heard again, or the next loss would need none. Heard in the very life that was
    said to be over, it was never off.
    """
    for peer in world.peers.values() if world.quorate else ():
        rule = world.book.get("off", peer.name)
        if rule is None or not rule.value or peer.two_way_for_ns(now_ns) < SURE_NS:
            continue
        if world.is_off(peer):
            world.notes.append(Note("not-off", (("node", peer.name), ("by", rule.by)), "error", "fence", peer.name))
        world.book.put("off", peer.name, "", now_s=world.unix_s(now_ns), by=world.me)


def _prove(world: World, peer: PeerView, now_ns: int) -> None:
    """What a device says counts once the node is lost, and only if nothing was heard of it since."""
    shot = peer.shot
    if not shot.off_ns or peer.state(now_ns) is not Peer.LOST:
        return
    silent, shot.off_ns = peer.heard_ns <= shot.off_ns, 0
    if silent and world.quorate:
        now_s = world.unix_s(now_ns)
        world.book.put("off", peer.name, str(shot.life), now_s=now_s, by=world.me, reason="", expires_s=0)
    elif silent and peer.incarnation == shot.life:
        peer.fenced_incarnation = shot.life


def _due(world: World, peer: PeerView, now_ns: int) -> bool:
    groups = list(_waiting(world, peer, now_ns))
    return bool(groups) and now_ns >= max(
        peer.shot.next_ns, peer.lost_at_ns() + _behind_ns(world, peer, groups, now_ns)
    )


def _waiting(world: World, peer: PeerView, now_ns: int) -> Iterator[Group]:
    """The heavy groups that wait for the proof, and that this node could run."""
    if peer.state(now_ns) is not Peer.LOST or peer.fenced or world.is_off(peer):
        return
    missed = world.quorate and world.missed(peer, now_ns)
    for group in world.groups.values():
        waits = missed and _blocks_takeover(world, peer, group, now_ns) if world.quorate else group.row == "F2"
        if waits and not group.light and not world.cannot_here(group, now_ns, but=NOT_STOPPED):
            yield group


def _blocks_takeover(world: World, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the group may run on this peer, and all other nodes on which it may run can be fenced as well."""
    suspects = {group.ballot.vote, *world.nodes_not_stopped(group, now_ns)} & world.peers.keys()
    return (
        not group.owner
        and peer.name in suspects
        and all(node in world.config.fenceable and world.missed(world.peers[node], now_ns) for node in suspects)
    )


def _behind_ns(world: World, peer: PeerView, groups: list[Group], now_ns: int) -> int:
    """How much later than others this node shoots. Two nodes that are cut apart do not switch each other off: the one
    that runs less of what matters waits. Where a majority decides, the best placed node begins, and the next one
    follows when all devices had their time.
    """
    if world.quorate:
        ahead = min(
            sum(not world.cannot(node, group, now_ns) for node in world.rank(group) if world.is_before(group, node))
            for group in groups
        )
        return ahead * sum(one.timeout_ns for one in world.config.fencing if one.node == peer.name)
    mine = sum(not group.light and group.owner for group in world.groups.values())
    theirs = sum(
        not group.light and said is not None and said.stand is Stand.HOLDS
        for group in world.groups.values() for said in [peer.says_of(group.number)]
    )  # fmt: skip
    return BEHIND_NS if mine and (mine, peer.name) < (theirs, world.me) else 0
