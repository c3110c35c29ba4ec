"""What this node says: its report for the heartbeats, and the leases that pulse is to keep.

Owns the translation of the world into NodeReport and Held. Invariant: pure; a report says no more than the disk has
confirmed (Group.stand). Must not know when anything is sent.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hbcore.engine.groups.blockers import RELATIONS
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import Phase
from hbcore.engine.state import World
from hbcore.model.effects import Held, Hold, Say
from hbcore.model.heartbeat import GroupReport, NodeReport

READY = (Phase.IDLE, Phase.CLAIMING, Phase.STARTING, Phase.RUNNING, Phase.MENDING, Phase.FOUND)


class View(Struct, frozen=True):
    """One group as others are told of it. `held`: its lease, None where none runs. `unsure`: it is still asked whether
    the group runs here. `at_risk`: as in effects.Hold.
    """

    group: str
    report: GroupReport
    control: str
    held: Held | None
    unsure: bool
    at_risk: bool


def view(world: World, group: Group, now_ns: int) -> View:
    running = group.holding and not group.sequence.lapsed_ns  # mine or found running, and not lapsed
    return View(
        group.name,
        _report(world, group, now_ns),
        group.facts.control,
        _held(world, group) if running else None,
        group.phase is Phase.PROBING,
        not group.light and not (group.sequence.known and group.sequence.stopped),
    )


def say(world: World, views: Iterable[View], now_ns: int) -> Say:
    """The engine's half of the next heartbeats. The rules go along where the other node has not got them all."""
    views = tuple(views)
    differ = any(peer.report.rules_digest != world.book.digest() for peer in world.peers.values())
    report = NodeReport(
        mode=world.mode(),
        config=world.files.next_digest or world.files.digest,
        deadtime_ms=world.lease.deadtime_ns // 1_000_000,
        groups=tuple(one.report for one in views),
        services=world.services,
        rules_digest=world.book.digest(),
        rules=world.book.share(now_ns // world.lease.keepalive_ns) if differ else (),
        release=world.version,
    )
    return Say(report, controls=tuple(one.control for one in views))


def hold(views: Iterable[View]) -> Hold:
    """The leases that run."""
    views = tuple(views)
    held = tuple(one.held for one in views if one.held is not None)
    unsure = tuple(one.group for one in views if one.unsure)
    return Hold(held, unsure, tuple(one.group for one in views if one.at_risk))


def weighty(said: NodeReport) -> object:
    """The part of a report that the other node should hear at once when it changes."""
    groups = [(w.group, w.stand, w.epoch, w.failed, w.state, w.ready, w.vote) for w in said.groups]
    return said.mode, groups, said.rules_digest, said.config


def _report(world: World, group: Group, now_ns: int) -> GroupReport:
    return GroupReport(
        group=group.number,
        stand=group.stand,
        epoch=group.right.shown_epoch,
        digest=group.digest,
        failed=group.sequence.failed or (group.sequence.doubted and group.phase is Phase.IDLE),
        state=group.sequence.state,
        ready=group.phase in READY and not world.cannot_here(group, now_ns, but=RELATIONS),
        control=world.verdict(group, now_ns),
        vote=world.vote_for(group.ballot.vote if group.ballot.after <= world.kept else ""),
        armed=_armed(world, group),
    )


def _armed(world: World, group: Group) -> bool:
    if not world.quorate:
        return False
    return group.gated and not world.pulse.guard if group.light else not world.pulse.watchdog


def _held(world: World, group: Group) -> Held | None:
    """None where nothing follows from a lease: without a watchdog a heavy group goes on, majority or not."""
    if world.quorate and not group.light and not world.config.watchdog:
        return None
    opened_ns = 0 if group.phase in (Phase.FOUND, Phase.CLAIMING) else group.sequence.opened_ns
    removable = group.definition.can_be_gated
    if world.quorate:
        return Held(group.name, group.number, "", False, removable, group.gated, opened_ns,
                    voted=group.light or not world.pulse.watchdog)  # fmt: skip
    control = world.controls.get(group.facts.control)
    alone = group.settled or world.peer.left or (control is not None and control.suspended)
    return Held(group.name, group.number, group.facts.control, alone, removable, group.gated, opened_ns)
