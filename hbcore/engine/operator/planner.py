"""Operator's orders: what one would do, and doing exactly that.

Owns the plan (effects first, then the key), the rules an order sets, and when it has settled. Invariant: an order is
planned once, and that plan is what runs. Must not know sentences, roles or sockets.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.engine.groups.blockers import FAILED, RELATIONS, STANDBY, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import Phase
from hbcore.engine.groups.log_buffer import listed
from hbcore.engine.operator.overrides import MAX_KEPT, PIN_S
from hbcore.engine.operator.what_if import if_off
from hbcore.engine.policy import constraints
from hbcore.engine.policy.placement import DOUBTED
from hbcore.engine.policy.two_node_table import Peer, Vip
from hbcore.engine.state import HEARD, World, differs
from hbcore.model.commands import Args, Line, Order, Plan, Verb
from hbcore.model.effects import Note
from hbcore.model.events import Asked
from hbcore.model.heartbeat import MAX_NAME, Stand, State, is_name

MAX_TICKETS = 64
ORDERED = (Obstacle.RESERVED, Obstacle.STOPPED, Obstacle.PEER_NOT_READY)  # these go with the order to take it over


class Ticket(Struct):
    """An order under way. `done`: every expectation was met."""

    begun_ns: int
    expect: tuple[tuple[str, str], ...]
    done_ns: int = 0
    missing: list[tuple[str, Args]] = field(default_factory=list)


class Refused(Exception):
    """An order that makes no sense now: (code, args)."""

    def __init__(self, code: str, **args: str) -> None:
        super().__init__(code)
        self.code, self.args_shown = code, tuple(args.items())


def plan(world: World, order: Order, now_ns: int) -> Plan:
    """What `order` would do in this state."""
    try:
        return _with_related(world, PLANS[order.verb](world, order, now_ns), now_ns)
    except Refused as refused:
        return Plan(order, refused=refused.code, refused_args=refused.args_shown, level=0)


def run(world: World, tickets: dict[int, Ticket], event: Asked, now_ns: int) -> None:
    """Carry out the plan of an order that was asked."""
    todo, order = event.plan, event.plan.order
    now_s = world.unix_s(now_ns)
    actor = event.actor
    for kind, subject, value, expires_s in todo.sets:
        world.book.put(
            kind, subject, value, now_s=now_s, by=actor.name or str(actor.uid), reason=actor.reason, expires_s=expires_s
        )
    if order.device:
        world.peers[order.node].shot.asked = True
    elif order.verb is Verb.FENCE:
        world.peers[order.node].fenced_incarnation = world.peers[order.node].incarnation
    about = order.group or order.node or world.me
    args = (("verb", order.verb), ("about", about), ("scope", order.scope))
    code = "asked-power-off" if order.device else f"asked-{order.verb}"
    world.notes.append(Note(code, args, "info", NOTE_KIND.get(order.verb, "other"), about, actor))
    while len(tickets) >= MAX_TICKETS:
        del tickets[min(tickets)]
    tickets[event.ticket] = Ticket(now_ns, todo.expect)


def settle(world: World, tickets: dict[int, Ticket], now_ns: int) -> None:
    """Mark the orders whose expectations are met."""
    for ticket in tickets.values():
        if not ticket.done_ns:
            ticket.missing = _missing(world, ticket, now_ns)
            if not ticket.missing:
                ticket.done_ns = now_ns


def _missing(world: World, ticket: Ticket, now_ns: int) -> list[tuple[str, Args]]:
    out: list[tuple[str, Args]] = []
    for name, node in ticket.expect:
        group = world.groups[name]
        if not _is_at(world, group, node, now_ns):
            code = "not-there-yet" if node else "not-stopped-yet"
            out.append((code, (("group", name), ("node", node), ("state", group.sequence.state.name.lower()))))
    return out


def _is_at(world: World, group: Group, node: str, now_ns: int) -> bool:
    if node == world.me:
        return group.phase is Phase.RUNNING
    if group.phase is not Phase.IDLE:
        return False
    at = node or whereabouts(world, group, now_ns)
    if at not in world.peers:
        return not node
    peer, theirs = world.peers[at], world.peers[at].says_of(group.number)
    if node:
        return theirs is not None and theirs.stand is Stand.HOLDS and theirs.state is State.STARTED
    heard = peer.state(now_ns) in HEARD  # else its last word may be of long ago
    return theirs is None or not heard or theirs.state in (State.STOPPED, State.FAILED)


def obey_clears(world: World, now_ns: int) -> None:
    """`group clear` is a rule, so that both nodes forget, whichever was told."""
    for group in world.groups.values():
        rule = world.book.get("clear", group.name)
        if rule is not None and rule.version > group.cleared:
            group.cleared = rule.version
            _forget(group, now_ns)


def _forget(group: Group, now_ns: int) -> None:
    """Failures, a damped failback and a blocked stop are forgotten; the state is asked anew."""
    if group.phase is Phase.BLOCKED:
        group.right.doubt()
    group.failback.forget()
    group.ballot.unlisted = ""
    group.sequence.forget(now_ns)


NOTE_KIND = {
    Verb.STANDBY: "standby", Verb.ONLINE: "node", Verb.FENCE: "fence", Verb.TAKEOVER: "move", Verb.MOVE: "move"
}  # fmt: skip


# -- where things are --------------------------------------------------------------------------------------------------


def whereabouts(world: World, group: Group, now_ns: int) -> str:
    """The node that holds the group as far as I know, "" = none. Where a majority decides, a node that is lost has
    stopped a light group by then.
    """
    if group.owner or (group.holding and not (world.quorate and group.light)):
        return world.me
    holders = [
        peer for peer in world.peers.values()
        if (theirs := peer.says_of(group.number)) is not None and theirs.stand is Stand.HOLDS and not peer.left
        and not (world.quorate and group.light and peer.state(now_ns) is Peer.LOST)
    ]  # fmt: skip
    return max(holders, key=lambda peer: peer.heard_ns).name if holders else ""  # what was heard last is true


def outage_ns(group: Group) -> int:
    """What a move costs by the last stop and start seen here; -1 = never measured."""
    scripts = [m for m in group.sequence.resources if m.resource.agent != "address"]
    if not scripts:
        return 20_000_000
    took = [(m.stop_took_ns, m.start_took_ns) for m in scripts]
    if any(stop == 0 and start == 0 for stop, start in took):
        return -1
    return sum(stop + start for stop, start in took)


def _line(world: World, group: Group, node: str, to: str, now_ns: int, but: Container[str] = ()) -> Line:
    """Moving `group` from where it is to `to`, or what blocks that, `but` what the order itself does away with."""
    code = world.cannot(to, group, now_ns, but)
    if to == world.me and not code and node in world.peers and world.peers[node].state(now_ns) is not Peer.TWO_WAY:
        code = Obstacle.PEER_ONE_WAY
    concerned = (
        [world.peers[one] for one in (node, to) if one in world.peers] if world.quorate else world.peers.values()
    )
    if not code and any(differs(peer, group) for peer in concerned):
        code = Obstacle.DIFFERS  # no planned move of what the nodes define differently
    if code in STANDBY and to != node:
        code = "target-standby"
    if code:
        return Line("blocked", group.name, node, to, -1, code, (("node", to),))
    return Line("move", group.name, node, to, outage_ns(group))


def _homecoming(world: World, group: Group, now_ns: int, but: Container[str]) -> Line | None:
    """What failback will do, or what still forbids it; None where it has nothing to do."""
    home, at = world.home(group), whereabouts(world, group, now_ns)
    if at in ("", home) or not world.config.goes_home(group.definition):
        return None
    way = _line(world, group, at, home, now_ns, but)
    if way.kind == "move" and Obstacle.PEER_FAILED not in but and world.doubted(home, group):
        return replace(way, kind="blocked", outage_ns=-1, code=DOUBTED, args=(("home", home),))
    return replace(way, code="by-failback") if way.kind == "move" else way


def _with_related(world: World, made: Plan, now_ns: int) -> Plan:
    """The same, and the groups that move since others do (hbcore/engine/policy/constraints.py)."""
    moves = {line.subject: line.to for line in made.lines if line.kind == "move"}
    if made.order.verb in (Verb.IF_OFF, Verb.FENCE) or not (moves and world.related.named):
        return made
    at = {name: whereabouts(world, group, now_ns) for name, group in world.groups.items()}
    whole = made.order.verb in (Verb.STANDBY, Verb.SHUTDOWN) and made.order.scope == "all"
    leaving = {made.order.node or world.me} if whole else set()
    after = constraints.settled(
        world.ranked, at | moves, moves, leaving,
        lambda name, node: not world.cannot(node, world.groups[name], now_ns, RELATIONS),
    )  # fmt: skip
    lines, expect = list(made.lines), list(made.expect)
    for name, to in after.items():
        if name not in moves and to not in ("", at[name]):
            way = _line(world, world.groups[name], at[name], to, now_ns, RELATIONS)
            lines.append(replace(way, code="with-others") if way.kind == "move" else way)
            expect += [(name, to)] if way.kind == "move" else []
    return replace(made, lines=tuple(lines), expect=tuple(expect))


def _without_followers(groups: list[Group]) -> list[Group]:
    """Without those that follow another one of them."""
    names = {group.name for group in groups}
    return [group for group in groups if names.isdisjoint(group.definition.together)]


def _groups(world: World, order: Order, node: str) -> list[Group]:
    """The groups of a scope, from the viewpoint of `node` (heartbeat: local = its own, foreign = the others')."""
    groups = list(world.groups.values())
    if order.scope == "local":
        return [g for g in groups if world.home(g) == node]
    if order.scope in ("foreign", "failback"):
        return [g for g in groups if world.home(g) != node]
    return groups


def _elsewhere(world: World, group: Group, node: str, now_ns: int, but: Container[str] = ()) -> str:
    """Where it would go if it left `node`: to the best placed that can take it, else to the best placed."""
    others = world.free_first([one for one in world.rank(group) if one != node], group, now_ns)
    return next((one for one in others if not world.cannot(one, group, now_ns, but)), others[0])


# -- the orders --------------------------------------------------------------------------------------------------------


def _evacuate(world: World, groups: list[Group], node: str, now_ns: int) -> list[Line]:
    """Plan moving `groups` off `node`. Raises Refused if one of them has nowhere to go."""
    lines = [_line(world, group, node, _elsewhere(world, group, node, now_ns), now_ns) for group in groups]
    for line in lines:
        if line.kind == "blocked":
            raise Refused("no-other-node", node=node, other=line.to, group=line.subject, why=line.code)
    return lines


def _shutdown(world: World, order: Order, now_ns: int) -> Plan:
    """Plan stopping hbcored on this node. Unlike standby, this also removes the node's vote."""
    me = world.me
    forecast = _if_off(world, Order(Verb.IF_OFF, me), now_ns)
    active = {
        name: group for name, group in world.groups.items()
        if world.wanted(name) and (group.phase is not Phase.IDLE or whereabouts(world, group, now_ns) != me)
    }  # fmt: skip
    lost = ", ".join(line.subject for line in forecast.lines if line.kind == "stop" and line.subject in active)
    if lost and "majority-gone" in dict(forecast.warnings):
        raise Refused("shutdown-loses-quorum", node=me, groups=lost)
    here = _without_followers([group for group in active.values() if whereabouts(world, group, now_ns) == me])
    lines = _evacuate(world, here, me, now_ns)
    if lost:  # colocated groups that cannot follow
        raise Refused("shutdown-stops-groups", node=me, groups=lost)
    lines.append(Line("mode", me, me, "", -1, "mode-shutdown", (("node", me),)))
    return Plan(order, tuple(lines), forecast.warnings)


def _standby(world: World, order: Order, now_ns: int) -> Plan:
    node = order.node or world.me
    others = [one for one in world.config.runners if one != node]
    active = [one for one in others if not world.standby(one)]
    whole = order.scope == "all"
    if whole and world.standby(node):
        raise Refused("already-standby", node=node)
    if whole and not active:
        raise Refused("other-standby", node=node, other=", ".join(others))
    here = _without_followers([g for g in _groups(world, order, node) if whereabouts(world, g, now_ns) == node])
    lines = _evacuate(world, here, node, now_ns)
    to = {line.subject: line.to for line in lines}
    if node != world.me and world.peers[node].state(now_ns) is not Peer.TWO_WAY:
        raise Refused("not-two-way", node=node)
    if not whole and not here:
        raise Refused("nothing-to-move", node=node, scope=order.scope)
    if whole:
        lines.append(Line("mode", node, node, "", -1, "mode-standby", (("node", node),)))
        sets = [("mode", node, "standby", 0)]
        undo = f"hbctl online {node}"
    else:
        sets = [("pin", g.name, to[g.name], world.unix_s(now_ns) + PIN_S) for g in here]
        undo = _back(world, {g.name: node for g in here})
    warnings: list[tuple[str, Args]] = []
    if whole and len(active) == 1:
        warnings.append(("no-backup-left", (("node", active[0]),)))
    return Plan(order, tuple(lines), tuple(warnings), sets=tuple(sets), undo=undo,
                expect=tuple(to.items()))  # fmt: skip


def _online(world: World, order: Order, now_ns: int) -> Plan:
    node = order.node or world.me
    if not world.standby(node):
        raise Refused("not-standby", node=node)
    lines = [Line("mode", node, node, "", -1, "mode-online", (("node", node),))]
    expect = []
    for group in world.groups.values():
        if world.home(group) != node or world.pin(group.name) or group.definition.together:
            continue
        if way := _homecoming(world, group, now_ns, STANDBY):
            lines.append(way)
            expect += [(group.name, node)] if way.kind == "move" else []
    return Plan(
        order, tuple(lines), level=1, sets=(("mode", node, "", 0),), undo=f"hbctl standby {node}", expect=tuple(expect)
    )


def _takeover(world: World, order: Order, now_ns: int) -> Plan:
    """hb_takeover: bring groups here, to the node that is asked (or named)."""
    node = order.node or world.me
    scope = _groups(world, order, node)
    if order.scope == "failback":  # heartbeat: what is at home here comes home
        scope = [g for g in world.groups.values() if world.home(g) == node]
    away = _without_followers([g for g in scope if whereabouts(world, g, now_ns) != node])
    if not away:
        raise Refused("all-here-already", node=node, scope=order.scope)
    return _moves(world, order, away, node, now_ns)


def _moves(world: World, order: Order, groups: list[Group], node: str, now_ns: int) -> Plan:
    lines, sets, expect = [], [], []
    for group in groups:
        line = _line(world, group, whereabouts(world, group, now_ns), node, now_ns)
        lines.append(line)
        if line.kind != "blocked":
            sets.append(("pin", group.name, node, world.unix_s(now_ns) + PIN_S))
            expect.append((group.name, node))
    if not sets:
        raise Refused("cannot-move", group=lines[0].subject, node=node, why=lines[0].code)
    lines += [Line("rule", name, node, "", -1, "pin-for", (("hours", str(PIN_S // 3600)), ("node", node)))
              for name, _ in expect]  # fmt: skip
    undo = _back(world, {line.subject: line.node for line in lines if line.kind == "move"})
    return Plan(order, tuple(lines), undo=undo, sets=tuple(sets), expect=tuple(expect))


def _back(world: World, was: Mapping[str, str]) -> str:
    """The lines that bring groups back to where they were: at home without a pin. `was`: by group, "" = nowhere."""
    home = {name: world.home(world.groups[name]) for name in was}
    return " && ".join(
        f"hbctl group clear {name}" if node in ("", home[name]) else f"hbctl group move {name} {node}"
        for name, node in was.items()
    )


def _named(world: World, order: Order) -> Group:
    group = world.groups.get(order.group)
    if group is None:
        raise Refused("no-such-group", group=order.group, known=", ".join(world.groups))
    return group


def _group_move(world: World, order: Order, now_ns: int) -> Plan:
    group = _named(world, order)
    at = whereabouts(world, group, now_ns)
    node = order.node or _elsewhere(world, group, at or world.home(group), now_ns)
    if at == node:
        raise Refused("already-there", group=group.name, node=node)
    return _moves(world, order, [group], node, now_ns)


def _group_start(world: World, order: Order, now_ns: int) -> Plan:
    group = _named(world, order)
    at = whereabouts(world, group, now_ns)
    if group.waits:
        return _take_now(world, order, group, now_ns)
    if world.wanted(group.name):
        return _start_again(world, order, group, at, now_ns)
    told = world.quorate or world.peer.state(now_ns) is Peer.TWO_WAY
    line = Line("start", group.name, at or world.home(group))
    expect: tuple[tuple[str, str], ...] = ((group.name, line.node),)
    if not told and at != world.me:
        expect, theirs = (), world.peer.says_of(group.number)
        if not at or theirs is None or theirs.state in (State.STOPPED, State.FAILED):
            line = Line("start", group.name, world.me, code="start-if-free", args=(("other", world.peer.name),))
    return Plan(order, (line,), level=1, sets=(("run", group.name, "", 0),),
                undo=f"hbctl group stop {group.name}", expect=expect)  # fmt: skip


def _take_now(world: World, order: Order, group: Group, now_ns: int) -> Plan:
    """Of a group whose owner is lost, and that waits for an order or for its time, whether it was stopped or not."""
    obstacles = {node: world.cannot(node, group, now_ns, ORDERED) for node in world.rank(group)}
    able = [node for node, code in obstacles.items() if not code]
    if not able:
        node = world.me if world.me in obstacles else next(iter(obstacles))
        raise Refused("cannot-move", group=group.name, node=node, why=obstacles[node])
    line = Line("start", group.name, able[0])
    sets = (("run", group.name, "", 0), ("reserved", group.name, able[0], 0))
    return Plan(order, (line,), sets=sets, expect=((group.name, able[0]),))


def _failed(group: Group) -> bool:
    """A start failed on this node, in this life or an earlier one, and nobody cleared that."""
    return group.sequence.failed or group.sequence.doubted


def _start_again(world: World, order: Order, group: Group, at: str, now_ns: int) -> Plan:
    """Of a group that nobody stopped: where it failed, the failures are forgotten, so that it is tried again."""
    said = world.said_of(group)
    blocked = group.phase is Phase.BLOCKED or any(theirs.state is State.BLOCKED for theirs in said.values())
    if at and _is_at(world, group, at, now_ns):
        raise Refused("runs-already", group=group.name, node=at)
    if not blocked and not _failed(group) and not any(theirs.failed for theirs in said.values()):
        raise Refused("not-stopped", group=group.name)
    cleaned = _clear(world, replace(order, verb=Verb.CLEANUP), now_ns)
    start = Line("start", group.name, at or world.home(group))
    lines = cleaned.lines if start in cleaned.lines else (*cleaned.lines, start)
    return replace(cleaned, order=order, lines=lines, expect=((group.name, start.node),))


def _group_stop(world: World, order: Order, now_ns: int) -> Plan:
    group = _named(world, order)
    if not world.wanted(group.name):
        raise Refused("already-stopped", group=group.name)
    at = whereabouts(world, group, now_ns)
    lines = [Line("stop", m.resource.name, at, "") for m in reversed(group.sequence.resources)]
    expect: tuple[tuple[str, str], ...] = ((group.name, ""),)
    warnings: list[tuple[str, Args]] = [("service-down", (("group", group.name),))]
    unheard = [name for name, peer in world.peers.items() if peer.state(now_ns) is not Peer.TWO_WAY]
    if unheard:
        if at in unheard:
            lines = [Line("rule", group.name, at, "", -1, "stop-when-heard", (("node", at),))]
            expect = ()
        elif group.light and not world.quorate:
            warnings.append(("may-start-there", (("other", world.peer.name), ("group", group.name))))
    return Plan(order, tuple(lines), tuple(warnings), level=3, sets=(("run", group.name, "stopped", 0),),
                undo=f"hbctl group start {group.name}", expect=expect)  # fmt: skip


def _clear(world: World, order: Order, now_ns: int) -> Plan:
    """`group clear`, and `cleanup`, which lets the group stay where an operator moved it."""
    group = _named(world, order)
    lines = []
    pinned = world.pin(group.name)
    stays = order.verb is Verb.CLEANUP
    if pinned and not stays:
        lines.append(Line("rule", group.name, pinned, "", -1, "pin-goes", (("node", pinned),)))
    said = world.said_of(group)
    if _failed(group) or any(m.failures for m in group.sequence.resources):
        lines.append(Line("rule", group.name, world.me, "", -1, "failures-go"))
    for node, theirs in said.items():
        if theirs.failed or theirs.state is State.BLOCKED:
            lines.append(Line("rule", group.name, node, "", -1, "failures-go"))
    if group.failback.manual:
        lines.append(Line("rule", group.name, world.me, "", -1, "failback-again"))
    if group.ballot.unlisted:
        lines.append(Line("rule", group.name, world.me, "", -1, "unlisted-goes", (("node", group.ballot.unlisted),)))
    home = world.home(group)
    way = None if stays and (pinned or not lines) else _homecoming(world, group, now_ns, FAILED)
    there = whereabouts(world, group, now_ns)
    if stays and not lines and there in world.peers:  # its count is not in its beats
        lines.append(Line("rule", group.name, there, "", -1, "failures-there-go", (("node", there),)))
    if way is not None and (lines or way.kind == "move"):
        lines.append(way)
    failed = _failed(group) if home == world.me else home in said and said[home].failed
    comes = way is not None and way.kind == "move" and not failed  # where it failed, it may fail again
    expect = ((group.name, home),) if comes else ()
    everywhere = group.sequence.failed and all(theirs.refuses for theirs in said.values())
    if everywhere and way is None and world.wanted(group.name):  # then it is tried again
        lines.append(Line("start", group.name, there or home))
        expect = ((group.name, there or home),)
    if not lines:
        raise Refused("nothing-to-clean" if stays else "nothing-to-clear", group=group.name)
    unpinned = () if stays else (("pin", group.name, "", 0),)
    sets = (*unpinned, ("clear", group.name, "cleared", 0))
    return Plan(order, tuple(lines), level=1, sets=sets, expect=expect)


def _fence(world: World, order: Order, now_ns: int) -> Plan:
    """The operator's word that a node is off, or the order to have it switched off."""
    if order.node not in world.peers:
        raise Refused("fence-self" if order.node == world.me else "no-such-node", node=order.node)
    if order.device:
        return _switch_off(world, order, now_ns)
    state = world.peers[order.node].state(now_ns)
    if state is not Peer.LOST:
        raise Refused("fence-heard", node=order.node, heard=state.value)
    for group in world.groups.values():
        if world.peer_macs and group.probing.vip(now_ns) is Vip.PEER:
            raise Refused("fence-answers", node=order.node, group=group.name, ip=listed(group.probing.ips))
    lines = [Line("mode", order.node, order.node, "", -1, "declared-off", (("node", order.node),))]
    warnings: list[tuple[str, Args]] = [("fence-word", (("node", order.node),))]
    if world.quorate:  # who starts the groups is the majority's affair
        proof = str(world.present_life(world.peers[order.node], now_ns))
        return Plan(order, tuple(lines), tuple(warnings), level=4, sets=(("off", order.node, proof, 0),))
    expect = []
    for group in world.groups.values():
        if not group.owner:
            code = world.cannot_here(group, now_ns)
            kind = "blocked" if code else "start"
            lines.append(Line(kind, group.name, world.me, "", -1, code, (("node", world.me),)))
            if not code:
                expect.append((group.name, world.me))
    waits = [g for g in world.groups.values() if g.probing.machine and not (g.light and g.definition.addresses)]
    warnings += [("fence-machine", (("node", order.node), ("group", group.name))) for group in waits]
    return Plan(order, tuple(lines), tuple(warnings), level=4, expect=tuple(expect))


def _switch_off(world: World, order: Order, now_ns: int) -> Plan:
    """Whether the node is heard or not."""
    if order.node not in world.config.fenceable:
        raise Refused("fence-no-device", node=order.node)
    if world.peers[order.node].shot.begun_ns:
        raise Refused("fence-begun", node=order.node)
    off = Line("mode", order.node, order.node, "", -1, "switched-off", (("node", order.node),))
    after = _if_off(world, order, now_ns)
    expect = tuple((line.subject, line.to) for line in after.lines if line.kind == "move")
    return replace(after, lines=(off, *after.lines), level=4, expect=expect)


def _if_off(world: World, order: Order, now_ns: int) -> Plan:
    return if_off(
        world, order, now_ns, lambda group: whereabouts(world, group, now_ns),
        lambda group, node: world.cannot(node, group, now_ns, RELATIONS),
    )  # fmt: skip


def _group_inherit(world: World, order: Order, now_ns: int) -> Plan:
    """For a name that the files are about to have: what operators said of a former group of that name is forgotten, and
    what they said of `other`, which gets this name, goes on.
    """
    if order.group in world.groups:
        raise Refused("group-is-there", group=order.group)
    if not is_name(order.group):
        raise Refused("bad-group-name", group=order.group[:MAX_NAME])
    if len(world.book.all()) >= MAX_KEPT:
        raise Refused("too-many-rules", most=str(MAX_KEPT))
    sets = []
    for kind in ("run", "pin"):
        old = world.book.get(kind, order.other) if order.other else None
        value, expires_s = (old.value, old.expires_s) if old is not None else ("", 0)
        if value != world.book.value(kind, order.group):
            sets.append((kind, order.group, value, expires_s))
    if not sets:
        raise Refused("nothing-to-inherit", group=order.group)
    return Plan(order, level=1, sets=tuple(sets))


PLANS: dict[Verb, Callable[[World, Order, int], Plan]] = {
    Verb.STANDBY: _standby,
    Verb.ONLINE: _online,
    Verb.TAKEOVER: _takeover,
    Verb.MOVE: _group_move,
    Verb.START: _group_start,
    Verb.STOP: _group_stop,
    Verb.CLEAR: _clear,
    Verb.INHERIT: _group_inherit,
    Verb.CLEANUP: _clear,
    Verb.FENCE: _fence,
    Verb.IF_OFF: _if_off,
    Verb.SHUTDOWN: _shutdown,
}
