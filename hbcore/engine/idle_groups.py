"""When a group is at rest: nothing but news can change what is decided of it, so nobody has to look at it.

Owns what "at rest" means, and which facts are news for all groups (`scene`). Invariant: a look at a group at rest would
decide nothing; tests/sim/test_idle_groups.py holds this against engines that look at everything. Whatever is not listed
here as calm is looked at with every event. Must not decide.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import Phase
from hbcore.engine.policy.placement import place
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Stand, State, Verdict

LOOK_NS = 2 * SECOND  # groups at rest are looked at all the same, all together, at each multiple of this
_CALM = (Verdict.OK, Verdict.NONE)


def scene(world: World, now_ns: int) -> object:
    """What all groups are judged by. Where it is another one than before, all are looked at."""
    heard = all(not peer.late(now_ns) for peer in world.peers.values())
    peers = [(peer.state(now_ns), peer.late(now_ns), peer.news) for peer in world.peers.values()]
    controls = [
        (one.verdict(now_ns), one.steady(now_ns), now_ns < one.late_at_ns(heard=heard))
        for one in world.controls.values()
    ]
    related = [world.node_of(name, now_ns) for name in world.related.named]
    return (
        peers, related, world.book.digest(), world.presence.leaving, world.presence.refused,
        world.pulse.guard, world.files.differ, controls,
    )  # fmt: skip


def until_ns(world: World, group: Group, now_ns: int, probe_due_ns: int) -> int:
    """Up to when this group rests, 0 = it does not. `probe_due_ns`: when its addresses are to be asked for next."""
    if not _rests(world, group, now_ns):
        return 0
    due = [at for at in (group.sequence.next_ns(), probe_due_ns) if at]
    return min([(now_ns // LOOK_NS + 1) * LOOK_NS, *due])


def _rests_by_votes(world: World, group: Group, now_ns: int) -> bool:
    """Where a majority decides."""
    ballot, sequence, presence = group.ballot, group.sequence, world.presence
    if presence.leaving or sequence.busy or sequence.ailing:
        return False
    if now_ns < max(presence.mute_until_ns, ballot.rest_until_ns):
        return False
    if ballot.after > world.kept:
        return False  # nobody was told of the vote yet
    heard = [peer for peer in world.peers.values() if peer.state(now_ns) is Peer.TWO_WAY]
    if any(peer.report.rules_digest != world.book.digest() for peer in heard):
        return False
    if ballot.vote == world.me:
        if world.verdict(group, now_ns) is Verdict.NO:
            return False  # another node may reach its network
        calm = group.owner and sequence.phase is Phase.RUNNING
        return calm and place(world, group, now_ns).code != "failback-waits"
    return bool(ballot.vote) and sequence.phase is Phase.IDLE and world.peers[ballot.vote].state(now_ns) is Peer.TWO_WAY


def _rests(world: World, group: Group, now_ns: int) -> bool:
    if world.quorate:
        return _rests_by_votes(world, group, now_ns)
    peer, right, sequence = world.peer, group.right, group.sequence
    theirs = peer.says_of(group.number)
    control = world.controls.get(group.facts.control)
    if peer.two_way_for_ns(now_ns) <= 0 or theirs is None or world.presence.leaving or group.probing.vetoed:
        return False
    if peer.report.rules_digest != world.book.digest():
        return False
    if world.presence.has_namesake(now_ns, world.lease.deadtime_ns):
        return False
    if theirs.control not in _CALM or (control is not None and not control.steady(now_ns)):
        return False
    if sequence.phase not in (Phase.IDLE, Phase.RUNNING) or sequence.busy or sequence.ailing:
        return False
    if right.contested or right.released or right.release_after or right.mine is not right.confirmed:
        return False
    there = theirs.stand is Stand.HOLDS and theirs.state is not State.UNKNOWN
    if there is right.owner or (theirs.stand is not Stand.NONE and not there):
        return False
    if max(right.left_until_ns, right.passed_ns + 2 * world.lease.deadtime_ns) > now_ns or group.isolated_ns:
        return False
    return not right.owner or place(world, group, now_ns).code != "failback-waits"
