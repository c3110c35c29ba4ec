"""Two-node classic mode: carries out what the table says for each group.

Owns claims, hand-overs, yields and heals. Invariant: a group starts here only with a confirmed right, and a claim is
made only where a row of the table licensed it; how a right moves stands in `ownership_transfer`.
Must not know agents, files or sockets; it only changes the world and the groups' sequences.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.engine.groups.blockers import STANDBY, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE, AT_REST, FINAL, Loss, Phase, Then
from hbcore.engine.groups.log_buffer import listed
from hbcore.engine.policy import ownership_transfer
from hbcore.engine.policy.placement import BY_ITSELF, place
from hbcore.engine.policy.two_node_table import Act, Inputs, Peer, Row, Vip, control_lasts, decide
from hbcore.engine.state import World
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Stand, Verdict

HEAVY_GRACE_NS = 5 * SECOND  # O7: an isolated heavy group is stopped after this


def evaluate(world: World, group: Group, now_ns: int) -> None:
    """One look at one group."""
    if group.phase is Phase.PROBING:
        if group.sequence.busy or not group.sequence.known:
            return
        ownership_transfer.adopt(world, group, now_ns)
    inputs = world.inputs(group, now_ns)
    before = group.standing
    # what the peer says moves rights, and only then the table is asked, by what is so after that
    _watch_peer(world, group, inputs, now_ns)
    if not world.presence.leaving:
        ownership_transfer.learn(world, group, inputs, now_ns)
    _finish(world, group, inputs, now_ns)
    if world.presence.leaving:
        _leave(world, group, now_ns)
        return
    chosen = ownership_transfer.switch_definition(world, group, now_ns)
    if group.phase is Phase.PROBING:
        return
    if chosen or group.standing != before:
        inputs = world.inputs(group, now_ns)
    row = decide(group.owner, inputs)
    group.row = row.name
    if group.owner:
        OWNER_ACTS[row.act](world, group, inputs, now_ns)
    else:
        _other(world, group, inputs, row, now_ns)


# -- what follows from hearing, whatever the table says ----------------------------------------------------------------


def looked_as_owner(world: World, group: Group, now_ns: int) -> None:
    """An owner asked who else has its address: a foreign host is a conflict, a peer that says that it has not a reason
    to stop; what it said before it was lost, or while the question was under way, says nothing. A load balancer does
    not stop: its real servers have the address, and the peer may be one that is set up wrongly.
    """
    probing = group.probing
    if probing.foreign_macs:
        group.conflicts(now_ns, probing.foreign_macs[0])
    if probing.round_begun_ns < group.right.written_ns:
        return  # the answer of an owner from before I took it, and right
    if probing.peer_answered_ns and probing.peer_answered_ns == probing.round_end_ns:
        said_no = 0 < world.rival(group).without_ns <= probing.round_begun_ns
        said_no = said_no and world.peer.state(now_ns) is not Peer.LOST
        if said_no and group.definition.director:
            group.conflicts(now_ns, probing.answered_macs[0])
        elif said_no and group.phase in (Phase.STARTING, Phase.RUNNING, Phase.MENDING):
            group.notes.add("peer-answers", "error", "failure", peer=world.peer.name, ip=listed(group.probing.ips))
            group.sequence.begin_stop(now_ns, Then.RELEASE, Loss.PEER_ANSWERS)


def _watch_peer(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    """Clocks that run beside the table: settled, how long the peer could take it, control on both sides."""
    silent_ns = now_ns - world.peer.lost_at_ns() + world.lease.deadtime_ns
    if i.peer is not Peer.LOST:
        group.settled = False
    elif silent_ns >= world.lease.settled_ns and i.control_ok:
        group.settled = True
    world.rival(group).able(not world.cannot_peer(group, now_ns) and world.peer.two_way_for_ns(now_ns) > 0, now_ns)
    control = world.controls.get(group.facts.control)
    theirs = world.peer.says_of(group.number)
    if control is not None and i.peer is not Peer.TWO_WAY:
        control.both_no_since_ns = 0
    elif control is not None and theirs is not None:
        control.compare(now_ns, theirs.control)


def _finish(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    """What follows a complete stop."""
    if group.phase is Phase.STOPPING and group.sequence.stopped:
        group.sequence.enter(Phase.IDLE, now_ns)
        group.notes.add("group-stopped", kind="stop", why=group.sequence.why[0])
        if group.sequence.then is Then.RELEASE and group.owner and _release_now(world, group, i):
            ownership_transfer.release(world, group, now_ns)


def _release_now(world: World, group: Group, i: Inputs) -> bool:
    """A planned hand-over is only given to a peer that still listens; a lapse or an isolation is final."""
    return i.heard or group.sequence.why[0] in FINAL or world.presence.leaving


def _leave(world: World, group: Group, now_ns: int) -> None:
    """SIGTERM: stop what runs, then give it away."""
    if group.phase in (*ACTIVE, Phase.SHUT):
        group.sequence.begin_stop(now_ns, Then.RELEASE, "leaving")
    elif group.phase is Phase.CLAIMING:
        group.sequence.settle(now_ns)
    elif group.phase is Phase.IDLE and group.owner:
        ownership_transfer.release(world, group, now_ns)


# -- the owner's half --------------------------------------------------------------------------------------------------


def _keep(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    group.isolated_ns = 0
    if i.peer is Peer.TWO_WAY and i.peer_holds and not group.right.contested:
        group.right.contest(True)
        group.notes.add("both-hold", "error", "failure", peer=world.peer.name)
    if group.phase is Phase.SHUT:
        _reopen_or_stop(world, group, i, now_ns)
        return
    where = place(world, group, now_ns)
    if where.node == world.me:
        unheard = i.peer in (Peer.LOST, Peer.ONE_WAY) or world.peer.left_long_ago(now_ns)
        unseen = unheard and (i.vip not in (Vip.FREE, Vip.NONE) or not control_lasts(i))
        if unseen:
            _pass_on_when_cut_off(world, group, i, now_ns)
        elif group.phase in (Phase.IDLE, Phase.FOUND) and may_start(world, group, now_ns):
            ownership_transfer.start(world, group, now_ns)
        elif group.sequence.ailing:
            group.sequence.begin_mending(now_ns)
    elif where.node is None:
        if group.phase in ACTIVE:
            group.sequence.begin_stop(now_ns, Then.KEEP, where.code)
    elif group.phase is Phase.IDLE:
        _pass_on(world, group, where.code, now_ns)
    elif group.phase in ACTIVE:
        _hand_over(world, group, where.code, now_ns)


def may_start(world: World, group: Group, now_ns: int) -> bool:
    """Nothing keeps it from starting here; standby does not, where the peer is in standby too."""
    both = world.cannot_peer(group, now_ns) == Obstacle.PEER_STANDBY
    return not world.cannot_here(group, now_ns, but=STANDBY if both else ())


def _pass_on(world: World, group: Group, code: str, now_ns: int) -> None:
    """Give away the right to a group that does not run; not more than once in 2 D, should the nodes ever disagree."""
    if group.sequence.stopped and now_ns - group.right.passed_ns >= 2 * world.lease.deadtime_ns:
        group.right.pass_on(now_ns)
        ownership_transfer.release(world, group, now_ns)
        group.notes.add("right-passed", kind="move", to=world.peer.name, why=code)


def _hand_over(world: World, group: Group, code: str, now_ns: int) -> None:
    if code in BY_ITSELF:
        group.failback.goes(world.unix_s(now_ns), home=code == "failback")
    group.notes.add("moving", kind="move", to=world.peer.name, why=code)
    group.sequence.begin_stop(now_ns, Then.RELEASE, code)


def _reopen_or_stop(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    """After a lapse only a two-way beat from after it, of a peer that neither holds nor claims, opens again."""
    clean = (
        i.peer is Peer.TWO_WAY
        and world.peer.two_way_ns > group.sequence.lapsed_ns
        and not i.peer_holds
        and not i.peer_claims
    )
    if clean and not group.sequence.busy:
        group.notes.add("lapse-reopened", "warning", "start")
        group.isolated_ns = 0
        group.sequence.begin_start(now_ns)
    elif now_ns - group.sequence.lapsed_ns >= world.lease.deadtime_ns:
        group.sequence.begin_stop(now_ns, Then.RELEASE, Loss.LAPSED)


def _await_lapse(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    if group.phase is Phase.SHUT:
        _reopen_or_stop(world, group, i, now_ns)
    else:
        _pass_on_when_cut_off(world, group, i, now_ns)


def _pass_on_when_cut_off(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    """Heard one way only, without the control it would need to start: the right goes to a peer that has one (O6)."""
    theirs = world.peer.says_of(group.number)
    able = theirs is not None and theirs.control is Verdict.OK and i.peer_ready
    if able and group.phase is Phase.IDLE and i.control is Verdict.NO and i.peer is Peer.ONE_WAY and i.one_way_steady:
        _pass_on(world, group, "isolated-handover", now_ns)


def _yield(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    group.right.lose(ownership_transfer.peer_epoch(world, group))
    if group.phase is not Phase.IDLE:
        group.notes.add("yielded", "error", "failure", peer=world.peer.name)
        group.sequence.begin_stop(now_ns, Then.YIELD, Loss.YIELDED)


def _release_shut(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    _stop_first(group, Then.RELEASE, Loss.ONE_WAY_CLAIM, now_ns)


def _stop_first(group: Group, then: Then, loss: Loss, now_ns: int) -> None:
    if group.phase in (*ACTIVE, Phase.SHUT):
        group.notes.add(loss, "error", "failure")
        group.sequence.begin_stop(now_ns, then, loss)


def _cut_off(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    if group.phase in (*ACTIVE, Phase.SHUT):
        _hand_over(world, group, "isolated-handover", now_ns)
    elif group.phase is Phase.IDLE and not world.cannot_peer(group, now_ns):
        _pass_on(world, group, "isolated-handover", now_ns)


def _isolated(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    """O7 with no neighbour either."""
    control = world.controls.get(group.facts.control)
    if control is not None and control.untold(now_ns):
        return
    group.isolated_ns = group.isolated_ns or now_ns
    if group.light or now_ns - group.isolated_ns >= HEAVY_GRACE_NS:
        _stop_first(group, Then.RELEASE, Loss.ISOLATED, now_ns)


OwnerAct = Callable[[World, Group, Inputs, int], None]
OWNER_ACTS: dict[Act, OwnerAct] = {
    Act.YIELD: _yield,
    Act.RELEASE: _release_shut,
    Act.HAND_OVER: _cut_off,
    Act.KEEP: _keep,
    Act.KEEP_ALARMED: _keep,
    Act.ISOLATED: _isolated,
    Act.AWAIT_LAPSE: _await_lapse,
}


# -- the other half ----------------------------------------------------------------------------------------------------


def _other(world: World, group: Group, i: Inputs, row: Row, now_ns: int) -> None:
    if row.act is Act.CLAIM and not blocked_claim(world, group, i, now_ns):
        _claim(world, group, i, now_ns)
    elif group.phase is Phase.CLAIMING:
        group.sequence.settle(now_ns)
        group.notes.add("claim-dropped", "warning", row=row.name)


def blocked_claim(world: World, group: Group, i: Inputs, now_ns: int) -> str:
    """Code of what keeps this node from a claim the table allows, "" = nothing."""
    if group.phase not in AT_REST:
        return "stopping"
    code = world.cannot_here(group, now_ns)
    if code:
        return code
    if now_ns < group.claim.backoff_ns:
        return "rival-claim"
    theirs = world.peer.says_of(group.number)
    last_held = theirs is not None and theirs.stand is Stand.HOLDS
    behind = not world.preferred(group) and not last_held and not i.fenced
    if behind and _free_for_ns(world, i, now_ns) < world.lease.deadtime_ns:
        return "less-preferred-waits"
    return ""


def _free_for_ns(world: World, i: Inputs, now_ns: int) -> int:
    """For how long the more preferred node could have claimed: since the loss, or since D without being heard (S3)."""
    if i.peer is Peer.ONE_WAY:
        return world.peer.not_two_way_ns(now_ns) - world.lease.deadtime_ns
    return now_ns - world.peer.lost_at_ns()


def _claim(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    """Announce intent for two beats while probing goes on, look again, then take it with a higher epoch."""
    if group.phase is not Phase.CLAIMING:
        group.claim.begin(now_ns)
        group.sequence.enter(Phase.CLAIMING, now_ns)
        group.notes.add("claiming", "warning", "move", row=group.row)
        return
    looked = i.vip is Vip.NONE or i.fenced or group.probing.round_begun_ns >= group.claim.begun_ns
    heard_since = i.fenced or world.network_proved_ns(group, now_ns) >= group.claim.begun_ns
    if now_ns - group.claim.begun_ns < world.lease.claim_ns or not looked or not heard_since:
        return  # what was silent before the claim is silent because nobody has it, only if this network worked since
    if world.pin(group.name) == world.peer.name:
        world.book.put("pin", group.name, "", now_s=world.unix_s(now_ns), by=world.me)
    ownership_transfer.take(
        world, group, max(group.right.epoch, ownership_transfer.peer_epoch(world, group)) + 1, now_ns, group.row
    )
    group.failback.taken_over(world.unix_s(now_ns), away=not world.preferred(group))
    group.notes.add("taken-over", "warning", "move", peer=world.peer.name)
    if group.probing.foreign_macs:
        group.conflicts(now_ns, group.probing.foreign_macs[0])


def why_not(world: World, group: Group, now_ns: int) -> str:
    """Code of why this node does not run a group it does not own; "" where there is nothing to say."""
    i = world.inputs(group, now_ns)
    row = decide(False, i)
    match row.act:
        case Act.CLAIM:
            return blocked_claim(world, group, i, now_ns) or "claiming-now"
        case Act.VETO:
            return "vip-answers"
        case Act.WITHHOLD:
            return "control-lost" if i.control is Verdict.NO else "control-unsteady"
        case Act.FENCE:
            return "fencing"
        case Act.BLOCK:
            return "machine-answers"
        case Act.CONFLICT:
            return "vip-foreign"
        case Act.WAIT:
            if i.peer is Peer.NEVER:
                return "initdead"
            if i.peer is Peer.ONE_WAY:
                return "one-way"
            return world.cannot_here(group, now_ns) or "probing" if i.peer is Peer.LOST else ""
    return ""
