"""What would follow if nodes lost their power: where each group would go, and whether a majority would be left.

Owns that forecast. Invariant: it changes nothing. Must not know how a takeover is made.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.policy import constraints
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.model.commands import Args, Line, Order, Plan
from hbcore.model.config import BY_ORDER
from hbcore.model.heartbeat import State
from hbcore.model.timing import RESET_NS

Cannot = Callable[[Group, str], str]  # code of what keeps the group from running on a node, "" = nothing


def if_off(world: World, order: Order, now_ns: int, at: Callable[[Group], str], cannot: Cannot) -> Plan:
    """`at`: where a group is now, "" = nowhere."""
    lost = dict.fromkeys((order.node or world.me, *order.also))
    there = [world.me, *(peer.name for peer in world.peers.values() if peer.state(now_ns) is Peer.TWO_WAY)]
    left = [node for node in there if node not in lost]
    decides = len(left) >= world.majority if world.quorate else bool(left)
    now = {name: at(group) for name, group in world.groups.items()}
    after = constraints.settled(
        world.ranked, now, (), lost,
        lambda name, node: node in left and not cannot(world.groups[name], node),
    )  # fmt: skip
    lines = [
        line for name, group in world.groups.items()
        for line in _line(world, group, now[name], after[name], left, decides and _can_elect(world, group, left))
    ]  # fmt: skip
    return Plan(order, tuple(lines), (_votes(world, left, decides),), level=0)


def _can_elect(world: World, group: Group, left: list[str]) -> bool:
    """True if enough of the remaining nodes can vote for the group. A node votes only after a conclusive probe."""
    if not world.quorate:
        return True
    states = {node: theirs.state for node, theirs in world.said_of(group).items()} | {world.me: group.sequence.state}
    return sum(states.get(node, State.UNKNOWN) is not State.UNKNOWN for node in left) >= world.majority


def _votes(world: World, left: list[str], decides: bool) -> tuple[str, Args]:
    if world.quorate:
        args = (("left", str(len(left))), ("votes", str(len(world.config.nodes))), ("majority", str(world.majority)))
        return "majority-left" if decides else "majority-gone", args
    return ("no-backup-left", (("node", left[0]),)) if left else ("nobody-left", ())


def _line(world: World, group: Group, at: str, to: str, left: list[str], decides: bool) -> Iterator[Line]:
    """Nothing of a group that goes on where it is. `to`: where it will run, "" = nowhere."""
    if at in left and decides and to != at:
        yield Line("move", group.name, at, to, code="with-others")
    if not at or (at in left and (decides or not (group.light or _watched(world, at, group)))):
        return
    if not decides or not to:
        yield Line("stop", group.name, at, code="" if not decides else "no-node-left")
        return
    if group.definition.takeover_ns:
        code = Obstacle.RESERVED if group.definition.takeover_ns == BY_ORDER else "takeover-in-time"
        yield Line("blocked", group.name, at, to, code=code, args=(("node", to),))
        return
    deadtime_ns = world.lease.deadtime_ns
    if group.light:
        yield Line("move", group.name, at, to, deadtime_ns)
    elif at in world.config.fenceable:
        yield Line("move", group.name, at, to, code="after-device", args=(("node", at),))
    elif not world.quorate:
        yield Line("move", group.name, at, to, deadtime_ns, "after-silence", (("node", at),))
    elif _watched(world, at, group):
        yield Line("move", group.name, at, to, deadtime_ns + RESET_NS, "after-watchdog", (("node", at),))
    else:
        yield Line("blocked", group.name, at, to, code="waits-for-proof", args=(("vote", at),))


def _watched(world: World, node: str, group: Group) -> bool:
    """That machine's watchdog restarts it where a heavy group runs without a majority."""
    if not world.quorate or group.light:
        return False
    if node == world.me:
        return not world.pulse.watchdog
    theirs = world.peers[node].says_of(group.number)
    return theirs is not None and theirs.armed
