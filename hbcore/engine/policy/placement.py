"""Where a group should be: a pure function of the world, with its reason.

Owns failback, pins, standby and the operator's stop as seen by the holder. Invariant: a planned move is only proposed
to a peer that could take it. Must not know how a move is made.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.engine.groups.blockers import ONLY_STARTS, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.state import World

DOUBTED = "failback-doubted"  # a start failed there, and a move would interrupt the service to try again
BY_ITSELF = ("failback", Obstacle.APART)  # moves that nobody ordered and nothing presses for: not too many of them


class Placement(Struct, frozen=True):
    """`node` None: nowhere, by the operator's word. `code`: why there."""

    node: str | None
    code: str


def place(world: World, group: Group, now_ns: int) -> Placement:
    """Where this holder's group should be now."""
    here = world.cannot_here(group, now_ns, but=() if group.sequence.stopped else ONLY_STARTS)
    if here == Obstacle.STOPPED:
        return Placement(None, here)
    there = {node: world.cannot(node, group, now_ns) for node in world.rank(group) if node != world.me}
    able = world.free_first([node for node, code in there.items() if not code], group, now_ns)
    if here == Obstacle.APART and able and (waits := _waits(world, group, able[0], now_ns)):
        return Placement(world.me, waits)
    if here and able:
        return Placement(able[0], here)
    pinned = world.pin(group.name)
    if pinned == world.me or pinned in able:
        return Placement(pinned, "pinned")
    if pinned in there:
        return Placement(world.me, there[pinned])
    ahead = world.ahead(group, now_ns)
    home = next((node for node in able if node in ahead), world.home(group))
    code = failback(world, group, home, now_ns)
    return Placement(home, code) if code == "failback" else Placement(world.me, code or here)


def failback(world: World, group: Group, home: str, now_ns: int) -> str:
    """ "failback" where the group should go home now, else the code of why it stays, "" where it is at home."""
    if world.preferred(group):
        return ""
    if not world.config.goes_home(group.definition):
        return "failback-off"
    there = world.cannot(home, group, now_ns)
    if there:
        return there
    return _waits(world, group, home, now_ns) or "failback"


def _waits(world: World, group: Group, node: str, now_ns: int) -> str:
    """Why a move that nobody ordered, and that nothing presses for, does not begin yet."""
    if group.failback.manual:
        return "failback-damped"
    if world.doubted(node, group):
        return DOUBTED
    peer, steady_ns = world.peers[node], 2 * world.lease.deadtime_ns
    since = peer.rival(group.number).able_since_ns
    if not since or now_ns - since < steady_ns or peer.two_way_for_ns(now_ns) < steady_ns:
        return "failback-waits"
    return ""
