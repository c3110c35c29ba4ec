"""What each fact changes in the world: a beat, an answer, a probe's end, a stall, a card, what the kernel saw.

Owns that it is written down before anybody judges by it. Invariant: own trouble only ever lengthens what is waited for.
Must not know placement, nor orders and the disk, which are the engine's own.
"""

from __future__ import annotations

from typing import assert_never

from hbcore.engine.groups.lifecycle import Phase
from hbcore.engine.policy import fencing, majority, ownership_transfer, two_node
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.model.effects import Effect, Note, Prove
from hbcore.model.events import (
    Abandoned,
    AddressGone,
    Answered,
    Calm,
    Carrier,
    Done,
    Elected,
    Facts,
    Fenced,
    Guarded,
    Heard,
    Lapsed,
    Leave,
    Listened,
    Namesake,
    NextFiles,
    OtherList,
    Probed,
    Seen,
    Sensed,
    Stalled,
    Stirred,
    Tick,
    Wall,
    Watched,
)  # fmt: skip
from hbcore.model.heartbeat import AGE_MAX_MS, Stand, State


def record(world: World, event: Sensed, now_ns: int) -> list[Effect]:
    """Write down what happened. Effects: what an answer proves to pulse."""
    match event:
        case Heard():
            _heard(world, event, now_ns)
        case Answered(ping, sent_ns, at_ns):
            world.pulse.listened(at_ns)
            if control := world.controls.get(ping):
                control.answered(sent_ns, at_ns)
        case Probed():
            return _probed(world, event, now_ns)
        case Done():
            for group in world.groups.values():
                if group.done(now_ns, event):
                    break
        case Calm():
            world.pulse.calm = event
            world.refresh(now_ns)
        case Stirred():
            world.stirred(event)
        case Listened(at_ns):
            world.pulse.listened(at_ns)
        case Stalled(from_ns, to_ns):
            world.pulse.listened(to_ns)
            _stalled(world, from_ns, to_ns)
        case Lapsed(name, at_ns, refused):
            if held := world.groups.get(name):
                ownership_transfer.lapse(world, held, at_ns, now_ns, refused=refused)
        case Elected(number, at_ns):
            for group in world.groups.values():
                if group.number == number and group.ballot.vote == world.me:
                    group.ballot.elected(at_ns)
        case Guarded(trouble):
            _guarded(world, trouble)
        case Namesake(at_ns, refused):
            world.presence.namesake_ns = max(world.presence.namesake_ns, at_ns)
            world.presence.refused = world.presence.refused or refused
        case AddressGone(ip, _):
            for group in world.groups.values():
                running = group.phase is Phase.RUNNING  # one that is shut was taken off by pulse
                if group.sequence.address_gone(ip, now_ns) and running:
                    group.notes.add("address-gone", "warning", "failure", ip=ip)
        case Abandoned(released):
            for name, epoch in released:
                if lost := world.groups.get(name):
                    (majority if world.quorate else ownership_transfer).abandoned(world, lost, epoch, now_ns)
        case Seen():
            _seen(world, event, now_ns)
        case Carrier():
            _carrier(world, event, now_ns)
        case Facts():
            _facts(world, event, now_ns)
        case Wall(unix_ns):
            world.wall_ns = unix_ns - now_ns
            world.book.expire(world.unix_s(now_ns), by=world.me)
        case Watched(trouble):
            _watched(world, trouble)
        case Fenced():
            fencing.ended(world, event, now_ns)
        case OtherList(at_ns):
            world.files.other_list_ns = at_ns
        case NextFiles(digest):
            world.files.next_digest = digest
        case Leave():
            if not world.presence.leaving:
                world.presence.leaving = True
                world.notes.append(Note("leaving", kind="node", about=world.me))
        case Tick():
            pass
        case _:
            assert_never(event)
    return []


def _watched(world: World, trouble: str) -> None:
    if trouble != world.pulse.watchdog and trouble not in ("none", "not yet"):
        note = Note("watchdog-none", (("error", trouble),), "warning", "failure", world.me)
        world.notes.append(note if trouble else Note("watchdog-runs", about=world.me))
    world.pulse.watchdog = trouble


def _heard(world: World, event: Heard, now_ns: int) -> None:
    peer = world.peers[world.config.name_of(event.beat.frame.node)]
    world.pulse.listened(event.at_ns)
    before, news = peer.state(now_ns), peer.news
    if peer.hear(event):
        world.notes.append(Note("peer-restarted", (("node", peer.name),), kind="node", about=peer.name))
    if before is not Peer.TWO_WAY and peer.state(now_ns) is Peer.TWO_WAY:
        for group in world.groups.values():
            group.probing.heard_again()
    if event.repeat or (world.quorate and peer.news == news):  # the clocks below are those of two nodes alone
        return
    report = event.beat.report
    if any(rule.by not in world.config.nodes for rule in world.book.merge(report.rules)):  # a person gave it
        world.notes.append(Note("rules-changed", (("node", peer.name),), kind="config"))
    differs = any(
        other.report.config not in (0, world.files.digest, world.files.next_digest) for other in world.peers.values()
    )
    if differs is not world.files.differ:
        world.files.differ = differs
        code = "config-differs-now" if differs else "config-agrees"
        world.notes.append(Note(code, (("node", peer.name),), "info", "config"))
    ages_ms = dict(zip((theirs.group for theirs in report.groups), event.beat.control_ages_ms, strict=False))
    for group in world.groups.values():
        theirs = peer.says_of(group.number)
        control = world.controls.get(group.facts.control)
        if theirs is not None and theirs.digest == group.digest and group.agreed != group.written:
            group.agreed = group.written
        age_ms = ages_ms.get(group.number, AGE_MAX_MS)
        peer.rival(group.number).hear(theirs, age_ms, event.at_ns, control, world.lease)


def _probed(world: World, event: Probed, now_ns: int) -> list[Effect]:
    if world.quorate:
        return _looked_for_strangers(world, event, now_ns)
    proofs: list[Effect] = []
    two_way = world.peer.state(now_ns) is Peer.TWO_WAY
    veto = event.begun_ns >= world.peer.lost_at_ns()  # before it is LOST, an owner that answers is as it should be
    for group in world.groups.values():
        probing = group.probing
        if not event.probe or probing.asked != event.probe:
            continue
        if event.failed:
            probing.failed(event.ended_ns)
            continue
        theirs = world.peer.says_of(group.number)
        runs_there = theirs is not None and theirs.stand is Stand.HOLDS and theirs.state is State.STARTED
        expected = runs_there and two_way and event.begun_ns > group.sequence.since_ns
        probing.take(event, world.cluster_macs, world.own_macs, veto=veto, expected=expected)
        probing.slow_down()
        if probing.machine and group.holding:
            proofs.append(Prove(group.name, "base", event.begun_ns))
        if event.neighbours and group.holding:
            proofs.append(Prove(group.name, "neighbour", event.begun_ns))
        if group.owner:
            two_node.looked_as_owner(world, group, now_ns)
    return proofs


def _looked_for_strangers(world: World, event: Probed, now_ns: int) -> list[Effect]:
    """Where a majority decides, addresses are asked for only to find a foreign machine that has one."""
    for group in world.groups.values():
        if event.probe and group.probing.asked == event.probe:
            if event.failed:
                group.probing.failed(event.ended_ns)
                continue
            group.probing.take(event, world.cluster_macs, world.own_macs, veto=False, expected=False)
            if group.owner and group.probing.foreign_macs:
                group.conflicts(now_ns, group.probing.foreign_macs[0])
    return []


def lengthen(world: World, from_ns: int, to_ns: int) -> None:
    """Own trouble only ever lengthens: silence, control and probes start over."""
    for peer in world.peers.values():
        peer.stalled(from_ns, to_ns)
    for control in world.controls.values():
        control.broken(to_ns)
    for group in world.groups.values():
        group.probing.forget()


def _stalled(world: World, from_ns: int, to_ns: int) -> None:
    lengthen(world, from_ns, to_ns)
    if to_ns - from_ns > world.lease.keepalive_ns:  # shorter: pulse could not read all that came, and says so often
        args = (("ms", str((to_ns - from_ns) // 1_000_000)),)
        world.notes.append(Note("stalled", args, "warning", "node", world.me))


def _guarded(world: World, trouble: str) -> None:
    if trouble == "lost":
        world.notes.append(Note("guard-lost", (), "error", "failure", world.me))
    elif trouble:
        world.notes.append(Note("guard-none", (("error", trouble),), "warning", "failure", world.me))
    elif world.pulse.guard not in ("", "unknown"):
        world.notes.append(Note("guard-restored", (), "info", "other", world.me))
    world.pulse.guard = trouble


def concerns(world: World, event: Seen) -> bool:
    """Whether anything could follow from it now. Every client of the network asks for the addresses."""
    groups = (group for group in world.groups.values() if event.ip in group.probing.ips)
    return any(group.phase is Phase.CLAIMING or (event.kind == "announce" and group.holding) for group in groups)


def _seen(world: World, event: Seen, now_ns: int) -> None:
    deadtime_ns = world.lease.deadtime_ns
    for group in world.groups.values():
        if event.ip not in group.probing.ips or event.mac in world.own_macs:
            continue
        known = event.mac in world.cluster_macs
        if event.kind == "announce" and group.holding:
            if event.mac not in world.peer_macs:
                group.conflicts(now_ns, event.mac)
        elif group.phase is not Phase.CLAIMING:
            continue
        elif event.kind == "announce":
            if known:
                group.claim.begin(now_ns)  # the other node has it: look again
            elif not world.cluster_macs and group.claim.give_way(now_ns, now_ns, deadtime_ns):  # never heard: it may be
                group.claim.begin(now_ns)  # the other node
        elif (known or event.kind == "probe") and not world.preferred(group):
            group.claim.give_way(now_ns + deadtime_ns, now_ns, deadtime_ns)


def _carrier(world: World, event: Carrier, now_ns: int) -> None:
    device, up = event.device, event.up
    code = "mac-changed" if event.other_mac else "carrier-up" if up else "carrier-down"
    args = (("device", device),)
    world.notes.append(Note(code, args, "info" if up else "warning", "link", device))
    for group in world.groups.values():
        if group.facts.device == device:
            if up and group.phase is Phase.RUNNING:
                world.announce.add(group.name)
            group.probing.forget()
            if control := world.controls.get(group.facts.control):
                control.broken(now_ns)


def _facts(world: World, event: Facts, now_ns: int) -> None:
    world.services = event.services
    for facts in event.groups:
        if group := world.groups.get(facts.group):
            group.facts = facts
            if facts.control and facts.control not in world.controls:
                world.ask(facts.control, now_ns)
    used = {*world.config.pings, *(group.facts.control for group in world.groups.values())}
    world.controls = {name: one for name, one in world.controls.items() if name in used}  # a gateway may be replaced
    world.pulse.answered.clear()  # of one that is found later it is old news
