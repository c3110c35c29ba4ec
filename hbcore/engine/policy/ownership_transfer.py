"""Who owns a group: how the right to it is found, proved, taken, released and lost (safety.md 2).

Owns when a right moves; `Right` changes itself. Invariant: it is only ever taken by a release to me, by a claim the
table licensed, or by what already ran at boot; a release comes after a complete stop. Must not know placement, the
table's rows or agents.
"""

from __future__ import annotations

from hbcore.engine.groups.address_probe import ROUND_NS, VETO_PACE_NS
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE, AT_REST, Loss, Phase, Then
from hbcore.engine.groups.log_buffer import listed
from hbcore.engine.policy.two_node_table import Inputs, Peer
from hbcore.engine.state import World
from hbcore.model.heartbeat import GroupReport, Mode, Stand, State


def adopt(world: World, group: Group, now_ns: int) -> None:
    """Boot: what already runs here counts as owned until the peer says better; a stored right alone does not."""
    sequence = group.sequence
    running = sequence.running
    sequence.settle(now_ns)
    if running and group.right.released:
        sequence.begin_stop(now_ns, Then.YIELD, "abandoned")
    elif running and sequence.lapsed_ns:
        lapse(world, group, sequence.lapsed_ns, now_ns)
    elif running:
        group.notes.add("group-found", kind="start", resources=listed([m.resource.name for m in running]))


def switch_definition(world: World, group: Group, now_ns: int) -> bool:
    """Apply a pending configuration change to a group that is stopped on this node.

    The group uses this node's configuration or, while another node's differs, the last definition shared with a peer.
    Added resources are probed first. Returns True if the definition changed.
    """
    definition = group.agreed if group.agreed is not None and world.mismatch(group) else group.written
    if group.phase is not Phase.IDLE or not group.sequence.stopped or definition == group.definition:
        return False
    group.use(definition)
    if world.is_witness:
        group.sequence.skip_probe()
    elif not group.sequence.known:
        group.sequence.enter(Phase.PROBING, now_ns)
    return True


def abandoned(world: World, group: Group, epoch: int, now_ns: int) -> None:
    """Pulse gave the group away while this daemon showed no life: stop what is left of it."""
    group.right.lose(max(group.right.epoch, epoch))
    hold_off(world, group, now_ns)
    if group.phase is not Phase.PROBING and group.phase is not Phase.IDLE:
        group.notes.add("abandoned", "error", "failure")
        group.sequence.begin_stop(now_ns, Then.YIELD, "abandoned")


def lapse(world: World, group: Group, at_ns: int, now_ns: int, *, refused: bool = False) -> None:
    """Pulse could not renew: shut the addresses at once (safety.md 4, O6), whatever the group is doing.

    What was found running and is gated stays as it is: it is silent, and opened by the proof it waits for anyway.
    """
    sequence = group.sequence
    if at_ns < sequence.opened_ns:
        return  # the lease before this one
    code = "lapsed-late" if refused else "lapsed"
    if group.phase is Phase.PROBING:
        sequence.lapse(now_ns)  # taken up when it is known what runs
    elif group.phase is Phase.FOUND and group.gated and not world.pulse.guard:
        sequence.lapse(0)
        group.notes.add("found-shut", "warning", "failure")
    elif group.phase in ACTIVE:
        if not group.owner:
            group.right.prove(group.right.epoch, "found")  # it has to be released like any other
        sequence.lapse(now_ns)
        group.notes.add(code, "error", "failure")
        sequence.begin_stop(now_ns, Then.STAY_SHUT, Loss.LAPSED)
    elif group.phase in (Phase.STOPPING, Phase.BLOCKED) and not sequence.shutting:
        sequence.shut(Loss.LAPSED)
        group.notes.add(code, "error", "failure")


def learn(world: World, group: Group, i: Inputs, now_ns: int) -> None:
    """Rights move by what the peer says: accept a release, confirm or drop a stored right, make the first release."""
    theirs = world.peer.says_of(group.number)
    right, sequence = group.right, group.sequence
    if not i.heard and i.peer is not Peer.BYE:
        return
    if theirs is None:
        if i.peer is Peer.BYE and not group.owner and group.phase in AT_REST:
            take(world, group, right.epoch + 1, now_ns, "bye")
        return
    if right.released and theirs.stand is Stand.HOLDS and theirs.epoch >= right.epoch:
        right.heard_taken()
    at_rest = group.phase is Phase.IDLE and sequence.stopped
    if right.released and at_rest and not right.release_after and _stale_release(world, group, theirs):
        release(world, group, now_ns)
    if i.peer_holds and not group.owner:
        if theirs.epoch >= right.epoch:
            right.lose(theirs.epoch)
        if group.phase is Phase.FOUND and not right.mine:
            group.notes.add("yielded", "error", "failure", peer=world.peer.name)
            sequence.begin_stop(now_ns, Then.YIELD, Loss.YIELDED)
    elif world.released(group, now_ns) and group.phase in AT_REST:
        left = i.peer is Peer.BYE
        take(world, group, max(theirs.epoch, right.epoch + left), now_ns, "bye" if left else "release")
    elif i.peer is Peer.TWO_WAY and not i.peer_claims and not group.owner:
        _confirm(world, group, theirs)
        if group.owner and group.phase is Phase.CLAIMING:  # what it was going to claim is its own
            sequence.settle(now_ns)
    if _nobody_has_it(world, group, i) and not world.preferred(group):
        release(world, group, now_ns)
    if group.owner and right.contested and i.peer is Peer.TWO_WAY and not i.peer_holds:
        right.contest(False)
        group.notes.add("contest-over", kind="other")
        world.announce.add(group.name)  # the engine announces the addresses again


def _confirm(world: World, group: Group, theirs: GroupReport) -> None:
    """The peer hears me and holds nothing: what was found running, or a stored right that is not older than what the
    peer knows, is mine. Of two equal ones the less preferred waits until the other would have spoken."""
    right = group.right
    if group.phase is Phase.FOUND:
        right.prove(max(right.epoch, theirs.epoch), "found")
    elif right.mine and theirs.epoch > right.epoch:
        right.lose(theirs.epoch)
    elif right.mine and theirs.state is not State.UNKNOWN:
        waited = world.peer.two_way_ns - world.peer.two_way_since_ns >= 3 * world.lease.keepalive_ns
        if theirs.epoch < right.epoch or world.preferred(group) or waited:
            right.prove(right.epoch, "stored")


def _stale_release(world: World, group: Group, theirs: GroupReport) -> bool:
    """My release is not above what the peer knows, so it can never be taken (a disk was lost, or both released)."""
    peer_idle = theirs.stand is Stand.NONE or (theirs.stand is Stand.RELEASED and not world.preferred(group))
    return peer_idle and theirs.epoch >= group.right.epoch


def _nobody_has_it(world: World, group: Group, i: Inputs) -> bool:
    theirs = world.peer.says_of(group.number)
    return (
        i.peer is Peer.TWO_WAY
        and theirs is not None
        and theirs.stand is Stand.NONE
        and not group.right.mine
        and group.phase is Phase.IDLE
        and not group.right.released
        and not group.right.release_after
        and theirs.state is not State.UNKNOWN
        and world.peer.report.mode in (Mode.ONLINE, Mode.STANDBY)
    )


def take(world: World, group: Group, epoch: int, now_ns: int, licence: str) -> None:
    """The right is mine with this epoch; starting the group waits for the disk."""
    group.right.take(epoch, licence, world.next_persist, now_ns)
    group.probing.ask_now()
    group.sequence.settle(now_ns)


def start(world: World, group: Group, now_ns: int) -> None:
    """Start what this node has the right to. Addresses that were found here are announced anew: the daemon that put
    them on may have died before it did that, and the neighbours would go on sending to the node that had them before.
    """
    if group.phase is Phase.FOUND:
        world.announce.add(group.name)
    group.sequence.begin_start(now_ns)


def release(world: World, group: Group, now_ns: int) -> None:
    """My right ends, with a higher epoch than either of us knew; the peer hears of it once the disk has it."""
    assert group.sequence.stopped, "a release says that everything is stopped"
    group.right.release(peer_epoch(world, group), world.next_persist, now_ns)
    hold_off(world, group, now_ns)
    group.failback.given_away()


def hold_off(world: World, group: Group, now_ns: int) -> None:
    """After a release, neither claim nor ask for the addresses until the peer can no longer take it (World.released).

    A peer that had called me lost, and may not hear of it, finds out by the address, which it asks for once a second as
    long as it answers (S6); its claim comes first, too.
    """
    lease = world.lease
    unheard = now_ns - world.peer.said_after_ns > lease.deadtime_ns
    group.right.leave(now_ns + lease.settled_ns + (VETO_PACE_NS + ROUND_NS if unheard else 0))


def peer_epoch(world: World, group: Group) -> int:
    theirs = world.peer.says_of(group.number)
    return theirs.epoch if theirs is not None else 0
