"""A cluster of three voters and more: a node runs a group while a majority votes for it (docs/decisions/0021).

Owns when this node gives its vote and takes it back, and what follows for the group here. Invariant: a group starts
here only while a majority votes for this node; its vote leaves this node only after the group has stopped. Pulse alone
judges whether there is a majority (hbcore/engine/pulse/elections.py), since it renews the lease. Must not know agents,
files or sockets.
"""

from __future__ import annotations

from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE, Loss, Phase, Then
from hbcore.engine.groups.vote import NOBODY
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import ownership_transfer
from hbcore.engine.policy.delayed_takeover import lost_owner, may_be_reserved
from hbcore.engine.policy.placement import BY_ITSELF, place
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import ACTIVE_STATES, World
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import GroupReport, Stand, State, Verdict
from hbcore.model.timing import valid_s

SILENT = (Peer.LOST, Peer.BYE, Peer.NEVER)
CLAIM_BEATS = 3  # rule 8: longer than a heartbeat and its echo need
PATIENCE_BEATS = 3  # so long a less preferred node lets a better placed one come first
REST_DEADTIMES = 2  # so long a node that gave a group away does not want it back


def evaluate(world: World, group: Group, now_ns: int) -> None:
    """One look at one group."""
    if group.phase is Phase.PROBING:
        if group.sequence.busy or not group.sequence.known:
            return
        group.sequence.settle(now_ns)
        if group.sequence.running and group.ballot.vote == world.me and _may_resume(group):
            group.right.prove(group.right.epoch, "found")
    _compare_networks(world, group, now_ns)
    for peer in world.peers.values():
        peer.rival(group.number).able(not world.cannot(peer.name, group, now_ns), now_ns)
    _finish(world, group, now_ns)
    ownership_transfer.switch_definition(world, group, now_ns)
    if group.phase is Phase.PROBING:
        return
    _yield_to_newer(world, group, now_ns)
    ballot = group.ballot
    if ballot.vote == world.me:
        (_run if group.owner else _claim)(world, group, now_ns)
    elif ballot.vote and _wants(world, group, ballot.vote, now_ns):
        _follow(world.peers[ballot.vote], group)
    elif ballot.vote and _may_forget(world, group, now_ns):
        ballot.take_back()
    if not ballot.vote:
        _vote(world, group, now_ns)
    _stop_unowned(world, group, now_ns)


def _may_resume(group: Group) -> bool:
    """True if a restarted daemon may keep a group for which it votes itself, without a new majority.

    The vote for a non-exclusive group comes from the running pulse, which enforces its lease. The vote for an exclusive
    group may come from the disk and predate a fencing. It counts only if this node owned the group under the previous
    daemon of the same hbcored (`Engine._adopt` drops older ownership), and every resource is still running.
    """
    return group.light or (group.right.mine and group.sequence.fully_running)


def _follow(peer: PeerView, group: Group) -> None:
    """Record the incarnation and epoch of the node that has this node's vote."""
    group.ballot.life = max(group.ballot.life, peer.incarnation)
    theirs = peer.says_of(group.number)
    if theirs is not None and not group.light and not group.owner:
        # The next owner needs a higher epoch than this peer, even if it takes over after a reboot.
        group.right.lose(max(group.right.epoch, theirs.epoch))


def _stop_unowned(world: World, group: Group, now_ns: int) -> None:
    """Stop resources that were found running here if this node is not going to own the group."""
    ballot, sequence = group.ballot, group.sequence
    if group.phase is Phase.SHUT and ballot.vote != world.me:  # the lease expired before this node could claim it
        sequence.begin_stop(now_ns, Then.RELEASE, Loss.NO_QUORUM)
    if group.phase is not Phase.FOUND or group.owner:
        return
    winner = ballot.vote if ballot.vote not in (world.me, NOBODY) else _stronger_holder(world, group, now_ns)
    if winner:
        group.notes.add("yielded", "error", "failure", peer=winner)
        sequence.begin_stop(now_ns, Then.YIELD, Loss.YIELDED)
    elif world.presence.leaving:
        sequence.begin_stop(now_ns, Then.YIELD, "leaving")
    elif not world.wanted(group.name):
        sequence.begin_stop(now_ns, Then.YIELD, Obstacle.STOPPED)
    elif group.waits and not group.light:
        sequence.begin_stop(now_ns, Then.YIELD, Obstacle.RESERVED)
    else:
        return
    if ballot.vote == world.me:
        ballot.take_back()


def _stronger_holder(world: World, group: Group, now_ns: int) -> str:
    """Return the node that should keep an exclusive group that is active both there and here; "" if there is none.

    A majority decides. Without one, the higher epoch wins, and then the better placed node.
    """
    reports = _heard_reports(world, group, now_ns)
    for node in _heard_active(world, group, now_ns):
        theirs, vote = reports[node], world.vote_for(node)
        if theirs.vote != vote:
            continue
        elected = sum(report.vote == vote for report in reports.values()) >= world.majority
        outranks = (theirs.epoch, world.is_before(group, node)) > (group.right.epoch, False)
        if elected or outranks:
            return node
    return ""


def _compare_networks(world: World, group: Group, now_ns: int) -> None:
    """Does the group's ping node or gateway answer any other node?"""
    control = world.controls.get(group.facts.control)
    if control is None:
        return
    reports = world.said_of(group).items()
    said = {theirs.control for name, theirs in reports if world.peers[name].state(now_ns) is Peer.TWO_WAY}
    found = [verdict for verdict in (Verdict.OK, Verdict.NO, Verdict.SUSPENDED) if verdict in said]
    control.compare(now_ns, found[0] if found else Verdict.NONE)


def _yield_to_newer(world: World, group: Group, now_ns: int) -> None:
    """A majority voted for another node since: it was told that this machine is off, and that was wrong. Each owner has
    a higher epoch than the one before.
    """
    if not group.owner or group.phase not in (*ACTIVE, Phase.SHUT):
        return
    for name, theirs in _heard_reports(world, group, now_ns).items():
        if theirs.stand is Stand.HOLDS and theirs.epoch > group.right.epoch:
            group.notes.add("yielded", "error", "failure", peer=name)
            group.sequence.begin_stop(now_ns, Then.RELEASE, Loss.YIELDED)


def abandoned(world: World, group: Group, epoch: int, now_ns: int) -> None:
    """Pulse took the vote for this node back while the daemon showed no life: stop what is left of the group."""
    if group.ballot.vote == world.me:
        group.right.lose(max(group.right.epoch, epoch))
        group.ballot.take_back()
    if group.phase not in (Phase.PROBING, Phase.IDLE):
        group.notes.add("abandoned", "error", "failure")
        group.sequence.begin_stop(now_ns, Then.YIELD, "abandoned")


# -- what others want ------------------------------------------------------------------------------------------------


def _says(peer: PeerView, group: Group) -> GroupReport | None:
    """What it says of the group; None also while it still asks what runs there (rule 10)."""
    theirs = peer.says_of(group.number)
    return None if theirs is None or theirs.state is State.UNKNOWN else theirs


def _heard_reports(world: World, group: Group, now_ns: int) -> dict[str, GroupReport]:
    """Return the live peers' reports on the group, by node name."""
    reports = world.said_of(group).items()
    return {node: theirs for node, theirs in reports if world.peers[node].state(now_ns) not in SILENT}


def _heard_active(world: World, group: Group, now_ns: int) -> list[str]:
    """Return the live nodes on which an exclusive group is active, the strongest claim first."""
    if group.light:
        return []
    reports = _heard_reports(world, group, now_ns)
    active = [node for node, theirs in reports.items() if theirs.state in ACTIVE_STATES]
    return sorted(active, key=lambda node: (reports[node].vote != world.vote_for(node), -reports[node].epoch))


def _wants(world: World, group: Group, node: str, now_ns: int) -> bool:
    """True if the node is live (rule 4) and is still probing, votes for itself, or runs an exclusive group."""
    peer = world.peers[node]
    if peer.state(now_ns) in SILENT:
        return False
    theirs = _says(peer, group)
    return theirs is None or theirs.vote == world.vote_for(node) or node in _heard_active(world, group, now_ns)


def _may_forget(world: World, group: Group, now_ns: int) -> bool:
    """A vote for a heavy group does not end by silence: only by that node's own word, by proof that it is off (rules 11
    and 12), or once its own watchdog must have restarted it. A vote for a light one ends by silence, but not before an
    address that the kernel cannot silence has expired.
    """
    peer = world.peers[group.ballot.vote]
    silent = peer.state(now_ns) in (Peer.LOST, Peer.NEVER)
    if not silent or world.is_off(peer, group.ballot.life):
        return True
    if not group.light:
        return world.is_down(peer, group, now_ns, group.ballot.life)
    theirs = peer.says_of(group.number)
    expired = now_ns - peer.lost_at_ns() >= valid_s(world.lease) * SECOND
    return theirs is None or theirs.armed or not group.definition.addresses or expired


def _wanting(world: World, group: Group, now_ns: int) -> list[str]:
    """The other nodes that want it, the best placed first."""
    rank = world.rank(group)
    return [
        node for node in rank if node != world.me
        and _says(world.peers[node], group) is not None and _wants(world, group, node, now_ns)
    ]  # fmt: skip


def _is_free(world: World, group: Group, now_ns: int) -> bool:
    """A majority says, in heartbeats that echo one of mine at most L old, that it votes for nobody (rule 6)."""
    free = 1
    for peer in world.peers.values():
        theirs = _says(peer, group)
        fresh = now_ns - peer.said_after_ns < world.lease.lease_ns
        free += fresh and theirs is not None and not theirs.vote
    return free >= world.majority


# -- without a vote, and with one for myself ---------------------------------------------------------------------------


def _vote(world: World, group: Group, now_ns: int) -> None:
    """Rules 5, 6 and 9."""
    ballot = group.ballot
    if now_ns < world.presence.mute_until_ns or world.presence.leaving or ballot.unlisted:
        group.row = "mute"
        return
    if not group.light and not group.sequence.stopped:  # vote for a peer only once the group has stopped here
        if group.phase is Phase.FOUND:
            _give(world, group, world.me, now_ns)
        group.row = "claims"
        return
    active = _heard_active(world, group, now_ns)
    if candidates := active or _wanting(world, group, now_ns):
        # A node that would have to start the group gets no vote while the group may still run elsewhere.
        if active or not world.nodes_not_stopped(group, now_ns):
            _give(world, group, candidates[0], now_ns)
        group.row = "votes"
        return
    group.row = "free"
    if not _is_free(world, group, now_ns):
        ballot.free_ns = 0
        group.row = "no-majority"
        return
    ballot.free_ns = ballot.free_ns or now_ns
    if (
        world.cannot_here(group, now_ns)
        or world.nodes_not_stopped(group, now_ns)
        or now_ns < ballot.rest_until_ns
        or may_be_reserved(world, group, now_ns)
        or group.phase not in (Phase.IDLE, Phase.FOUND)
    ):
        return
    better = any(not world.cannot(node, group, now_ns) for node in world.ahead(group, now_ns))
    if better and now_ns - ballot.free_ns < PATIENCE_BEATS * world.lease.keepalive_ns:
        return
    _give(world, group, world.me, now_ns)
    group.row = "claims"
    if group.phase is Phase.IDLE:
        group.sequence.enter(Phase.CLAIMING, now_ns)


def _give(world: World, group: Group, node: str, now_ns: int) -> None:
    """The vote for a heavy group is on the disk before anybody hears of it (rule 11)."""
    group.ballot.give(node, now_ns, 0 if group.light else world.next_persist)
    group.ballot.life = world.peers[node].incarnation if node in world.peers else 0


def _claim(world: World, group: Group, now_ns: int) -> None:
    """I vote for myself and have no majority yet: rules 7 and 8."""
    ballot = group.ballot
    # Adopting a group that runs completely starts nothing, so it need not wait for the other nodes.
    may_own = group.sequence.fully_running or not world.nodes_not_stopped(group, now_ns)
    if ballot.elected_ns and may_own and (group.light or not group.waits):
        if lost_owner(world, group, now_ns):
            group.failback.taken_over(world.unix_s(now_ns), away=not world.preferred(group))
        group.right.prove(world.next_epoch(group), "votes")
        group.sequence.settle(now_ns)
        group.sequence.lapse(0)
        group.row = "majority"
        _run(world, group, now_ns)
        return
    if not group.light and group.phase is Phase.FOUND:  # the claim lasts until it succeeds or the group is stopped
        return
    better = next((node for node in _wanting(world, group, now_ns) if world.is_before(group, node)), "")
    waited_ns = now_ns - ballot.since_ns
    if (
        better
        or world.presence.leaving
        or waited_ns >= CLAIM_BEATS * world.lease.keepalive_ns
        or world.cannot_here(group, now_ns)
    ):
        ballot.take_back()
        group.sequence.settle(now_ns)


# -- the owner ---------------------------------------------------------------------------------------------------------


def _run(world: World, group: Group, now_ns: int) -> None:
    """A majority voted for me. Pulse says when that ends (Lapsed), and when it is so again (Elected)."""
    sequence, ballot = group.sequence, group.ballot
    if world.presence.leaving:
        if group.phase in (*ACTIVE, Phase.SHUT):
            sequence.begin_stop(now_ns, Then.RELEASE, "leaving")
        elif group.phase is Phase.IDLE:
            _let_go(world, group, now_ns)
        return
    if group.phase is Phase.SHUT:
        adopts = group.right.licence == "found"  # the lease expired before a majority confirmed this node
        contested = world.nodes_not_stopped(group, now_ns) if adopts else _heard_active(world, group, now_ns)
        if ballot.elected_ns > sequence.lapsed_ns and not sequence.busy and not contested:
            group.notes.add("lapse-reopened", "warning", "start")
            sequence.begin_start(now_ns)
        elif now_ns - sequence.lapsed_ns >= world.lease.deadtime_ns:
            sequence.begin_stop(now_ns, Then.RELEASE, Loss.NO_QUORUM)
        return
    where = place(world, group, now_ns)
    if where.node == world.me:
        if group.phase in (Phase.IDLE, Phase.FOUND) and not world.cannot_here(group, now_ns):
            ownership_transfer.start(world, group, now_ns)
        elif group.phase is Phase.IDLE:
            _let_go(world, group, now_ns)
        elif sequence.ailing:
            sequence.begin_mending(now_ns)
    elif group.phase is Phase.IDLE:
        _let_go(world, group, now_ns)
    elif group.phase in ACTIVE:
        if where.node is not None:
            if where.code in BY_ITSELF:
                group.failback.goes(world.unix_s(now_ns), home=where.code == "failback")
            group.notes.add("moving", kind="move", to=where.node, why=where.code)
        sequence.begin_stop(now_ns, Then.RELEASE, where.code)


def _finish(world: World, group: Group, now_ns: int) -> None:
    """What follows a complete stop: only now this node votes for somebody else."""
    if group.phase is Phase.STOPPING and group.sequence.stopped:
        group.sequence.enter(Phase.IDLE, now_ns)
        group.notes.add("group-stopped", kind="stop", why=group.sequence.why[0])
        if group.owner:
            _let_go(world, group, now_ns)


def _let_go(world: World, group: Group, now_ns: int) -> None:
    group.right.lose(group.right.epoch)
    group.ballot.take_back()
    group.ballot.rest_until_ns = now_ns + REST_DEADTIMES * world.lease.deadtime_ns


# -- for people --------------------------------------------------------------------------------------------------------


def votes(world: World, now_ns: int) -> int:
    """How many voters hear this node and are heard by it, itself included."""
    return 1 + sum(peer.state(now_ns) is Peer.TWO_WAY for peer in world.peers.values())


def why_not(world: World, group: Group, now_ns: int) -> str:
    """Code of why this node does not run a group; "" where there is nothing to say."""
    vote = group.ballot.vote
    if vote and vote != world.me:
        silent = world.peers[vote].state(now_ns) is Peer.LOST
        return "waits-for-proof" if silent and not group.light else ""
    if group.ballot.unlisted:
        return Obstacle.UNLISTED
    if votes(world, now_ns) < world.majority:
        return "no-majority"
    if now_ns < world.presence.mute_until_ns:
        return "votes-soon"
    if not group.light and world.active_nodes(group, now_ns):
        return Obstacle.ACTIVE_ELSEWHERE
    return world.cannot_here(group, now_ns)
