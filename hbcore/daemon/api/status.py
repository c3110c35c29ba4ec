"""The control API's Status, made from what the engine knows.

Owns which fact is shown where and in which words. Invariant: reads only; every code has its sentence beside it.
Must not decide anything.
"""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path

import msgspec
from msgspec import Struct, field

from hbcore import __version__
from hbcore.api import schema
from hbcore.api.errors import said
from hbcore.api.schema import API, Event, Protection, Said
from hbcore.config.mounts import Mount
from hbcore.daemon.drivers.fencing import Answer
from hbcore.daemon.monitors.link_state import left, silent
from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.groups.group import CONFLICT_OVER_NS, Group
from hbcore.engine.groups.lifecycle import Phase
from hbcore.engine.groups.log_buffer import listed
from hbcore.engine.groups.resource_state import Res, ResourceState
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.operator.planner import whereabouts
from hbcore.engine.policy import delayed_takeover, majority, two_node
from hbcore.engine.policy.placement import DOUBTED, place
from hbcore.engine.policy.protection_gaps import holes, level
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.host.storage.atomic_file import Kept
from hbcore.messages import say
from hbcore.messages.time_format import clock
from hbcore.model.config import MS, RELATIONS, SECOND, Device, GroupDef
from hbcore.model.heartbeat import Mode, State, Verdict

CONTROL = {Verdict.NONE: "none", Verdict.OK: "ok", Verdict.NO: "no", Verdict.SUSPENDED: "suspended"}
LEVELS = ("none", "classic", "address", "full")


class Extra(Struct):
    """What pulse counts and the daemon adds."""

    key_bits: int = 0
    counters: Mapping[str, int] = field(default_factory=dict)
    troubles: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    own: tuple[str, ...] = ()
    refused: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)  # by link: what came instead
    # by link: hbcore/daemon/monitors/link_diagnosis.py
    causes: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    incarnation: int = 0
    alarms: dict[tuple[str, str], float] = field(default_factory=dict)  # (code, about) -> unix seconds it began
    disk_error: str = ""
    renamed: str = ""  # what the machine is called now, where that is not the node's name any more
    shares: tuple[Mount, ...] = ()  # of other machines, mounted here, that do not answer
    disk_lock: str = ""  # disk_lock.DiskLock.trouble
    power: Mapping[Device, Answer] = field(default_factory=dict)  # power.Power.answers
    last_life: str = ""  # why no daemon could follow this one: next_life.fault
    awaited: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # missing network devices: facts.Look
    namesake: tuple[bytes, ...] = ()  # MACs of a machine that beats in this node's name
    beside: tuple[bytes, ...] = ()  # and of one in the peer's
    lost: list[Kept] = field(default_factory=list)
    failures: Mapping[tuple[str, str], str] = field(default_factory=dict)  # journal.Journal.failures
    there: dict[str, tuple[str, str, float | None]] = field(default_factory=dict)  # state, node, since: _there_since
    unreachable: Mapping[str, Said] = field(default_factory=dict)  # by node: other_nodes.OtherNodes.unreachable
    seen: Mapping[str, Event] = field(default_factory=dict)  # journal.Journal.seen


def snapshot(engine: Engine, extra: Extra, now_ns: int) -> schema.Status:
    """One immutable Status of this moment."""
    world = engine.world
    shields = {g.name: _protection(world, g, extra, now_ns) for g in world.groups.values()}
    worst = min((shield.level for shield in shields.values()), key=LEVELS.index, default="none")
    seen = {hole.code: hole for shield in shields.values() for hole in shield.holes}
    votes = majority.votes(world, now_ns)
    fields = {
        "api": API,
        "cluster": world.config.cluster,
        "node": world.me,
        "coordinator": None,
        "generation": engine.generation,
        "quorum": {
            "quorate": not world.quorate or votes >= world.majority,
            "votes": votes,
            "expected": len(world.config.nodes),
            "mode": "majority" if world.quorate else "classic",
        },
        "protection": {"level": worst, "holes": list(seen.values())},
        "nodes": [_node(world, name, extra, now_ns) for name in world.config.nodes],
        "links": [
            _link(world, peer, name, extra, now_ns)
            for peer in world.peers.values()
            for name in peer.paths
            if name not in extra.own
        ],
        "groups": [_group(world, g, shields[g.name], extra, now_ns) for g in world.groups.values()],
        "rules": [r for g in world.groups.values() if (r := _rule(world, g, now_ns))],
        "standing": [*_standing(world)],
        "at": time.time(),
        "version": __version__,
        "pings": [_ping(world, name, now_ns) for name in world.controls],
        "alarms": _alarms(world, extra, now_ns),
        "acknowledged": [_seen(event) for event in extra.seen.values()],
        "values": _values(world),
        "power": _power(extra),
        "counters": dict(extra.counters),
        "pending": sum(1 for t in engine.tickets.values() if not t.done_ns),
    }
    return msgspec.convert(fields, schema.Status)


def _since(at_ns: int, now_ns: int) -> float | None:
    return time.time() - (now_ns - at_ns) / SECOND if at_ns else None


# -- nodes and links ---------------------------------------------------------------------------------------------------


def _node(world: World, name: str, extra: Extra, now_ns: int) -> dict[str, object]:
    peer = world.peers.get(name)
    state = peer.state(now_ns) if peer is not None else Peer.TWO_WAY
    mode = peer.report.mode if peer is not None else world.mode()
    if state in (Peer.LOST, Peer.BYE, Peer.NEVER):
        shown = "joining" if state is Peer.NEVER else "offline"
    elif mode is Mode.UNMANAGED:
        shown = "unclean"
    elif mode in (Mode.JOINING, Mode.REFUSED):
        shown = "joining"
    else:
        shown = "standby" if world.standby(name) or mode is Mode.STANDBY else "online"
    if peer is None:
        verdicts = [world.verdict(g, now_ns) for g in world.groups.values()]
        failures = sum(m.failures for g in world.groups.values() for m in g.sequence.resources)
    else:
        verdicts = [w.control for w in peer.report.groups] if shown != "offline" else []
        failures = sum(w.failed for w in peer.report.groups)
    worst = max(verdicts, key=lambda v: (v is Verdict.NO, v), default=Verdict.NONE)
    why = []
    rule = world.book.get("mode", name)
    if shown == "standby" and rule is not None:
        code = "standby-because" if rule.reason else "standby-by"
        why.append(said(code, by=rule.by or "-", reason=rule.reason))
    if peer is not None and peer.left:
        why.append(said("node-stopped", node=name))
    if peer is not None and state is Peer.LOST and (peer.fenced or world.is_off(peer)):
        why.append(said("declared-off", node=name))
    return {
        "name": name,
        "state": shown,
        "heard": "self" if peer is None else state.value,
        "incarnation": extra.incarnation if peer is None else peer.incarnation,
        "version": __version__ if peer is None else peer.report.release,
        "why": why,
        "failures": failures,
        "control": CONTROL[worst],
        "unreachable": extra.unreachable.get(name),
        "definition": f"{world.config.digest() if peer is None else peer.report.config:08x}",
    }


def _link(world: World, peer: PeerView, name: str, extra: Extra, now_ns: int) -> dict[str, object]:
    path = peer.paths[name]
    trouble, args = extra.troubles.get(name, ("", {}))
    state = path.state(now_ns, world.config.timing, world.lease)
    if state != "up" and name in extra.causes:
        trouble, args = extra.causes[name]
    if peer.left:
        trouble, args = "link-node-stopped", {}
    reason = say(trouble, **args) if trouble else say(f"link-is-{state}") if state != "up" else None
    return {
        "name": name,
        "peer": peer.name,
        "state": state,
        "rtt_ms": path.rtt_ns / MS if path.two_way_ns and state in ("up", "late") else None,
        "reason": reason,
        "media": path.media,
        "age_ms": (now_ns - path.heard_ns) / MS if path.heard_ns else None,
        "late": path.late_in_window(now_ns),
    }


def _answers(world: World, name: str, now_ns: int) -> bool:
    """A ping node is called down after deadping, as written; its say in decisions ends after one lease already."""
    control = world.controls[name]
    return control.asked_ns > 0 and now_ns - control.asked_ns < world.config.timing.deadping_ns


def _ping(world: World, name: str, now_ns: int) -> dict[str, object]:
    control = world.controls[name]
    ok = _answers(world, name, now_ns)
    return {
        "name": name,
        "state": "up" if ok else "down",
        "rtt_ms": control.rtt_ns / MS if ok else None,
        "age_ms": (now_ns - control.asked_ns) / MS if control.asked_ns else None,
    }


# -- groups ------------------------------------------------------------------------------------------------------------


def _protection(world: World, group: Group, extra: Extra, now_ns: int) -> Protection:
    found = holes(world, group, extra.key_bits, now_ns)
    spelled = [Said(code=code, text=say(f"hole-{code}", **dict(args))) for code, args in found]
    return msgspec.convert({"level": level(found, group, quorate=world.quorate), "holes": spelled}, Protection)


def _group(world: World, group: Group, shield: Protection, extra: Extra, now_ns: int) -> dict[str, object]:
    definition = group.definition
    at = whereabouts(world, group, now_ns)
    state = _state(world, group, at, now_ns)
    since = _since(group.sequence.since_ns, now_ns)
    if at in world.peers:
        since = _there_since(extra, group.name, state, at, since)
    return {
        "name": group.name,
        "title": definition.title,
        "state": state,
        "node": (at or None) if state != "stopped" else None,
        "prefer": list(definition.prefer),
        "protection": shield,
        "why": _why(world, group, at, extra, now_ns),
        "resources": [_resource(world, group, m, at, since, now_ns) for m in group.sequence.resources],
        "weight": definition.weight.value,
        "weight_why": said(definition.weight_why, of=definition.weight_of),
        "epoch": group.right.epoch,
        "since": since,
        "wanted": "started" if world.wanted(group.name) else "stopped",
        "failback": "auto" if world.config.goes_home(definition) and not group.failback.manual else "manual",
    }


def _there_since(extra: Extra, name: str, state: str, at: str, here: float | None) -> float | None:
    """Since when another node says that of its group; what it said when this daemon began counts from then on."""
    kept = extra.there.get(name)
    if kept is None or kept[:2] != (state, at):
        kept = extra.there[name] = state, at, time.time() if kept else here
    return kept[2]


def _state(world: World, group: Group, at: str, now_ns: int) -> str:
    said = world.said_of(group)
    asked_there = group.sequence.state is State.STOPPED and any(one.state is State.UNKNOWN for one in said.values())
    if at == world.me or (not at and not asked_there):
        return group.sequence.state.name.lower()
    if not at:
        return "unknown"
    theirs = said.get(at)
    if theirs is None or world.peers[at].state(now_ns) in (Peer.LOST, Peer.NEVER):
        return "unknown"  # it may run there: nobody can see it
    return theirs.state.name.lower()


def _resource(
    world: World, group: Group, member: ResourceState, at: str, since: float | None, now_ns: int
) -> dict[str, object]:
    """`since`: the group's."""
    mine = at == world.me or member.state not in (Res.STOPPED,)
    state, node = member.state.value, world.me
    if not mine:
        state, node = _state(world, group, at, now_ns) if at else "stopped", at
    elif member.state is Res.STOPPED:
        node = ""
    return {
        "name": member.resource.name,
        "agent": "address" if member.resource.address else f"{member.resource.agent}:{member.resource.kind}",
        "state": state,
        "node": node or None,
        "failcount": member.failures,
        "detail": member.detail if mine else "",
        "since": _since(member.since_ns, now_ns) if mine else since,
        "why": [],
    }


def related(group: GroupDef) -> dict[str, str]:
    """By relation, the groups that it names, for a sentence."""
    return {kind: listed(getattr(group, kind)) or "-" for kind in RELATIONS}


def _args(world: World, group: Group, extra: Extra, now_ns: int) -> dict[str, str]:
    """What the sentences about a group may name."""
    at = whereabouts(world, group, now_ns)
    peer = at if at in world.peers else next((node for node in world.rank(group) if node in world.peers), world.me)
    here, there = (
        extra.failures.get((node, group.name), say("failed-somehow", node=node)) for node in (world.me, peer)
    )
    return {
        "at": at or "-",
        "failed_here": here,
        "failed_there": there,
        "group": group.name,
        "peer": peer,
        "node": world.me,
        "vote": group.ballot.vote or group.ballot.unlisted,
        "active": listed([node for node in world.active_nodes(group, now_ns) if node != group.ballot.vote]) or "-",
        "unprobed": listed(world.unprobed_nodes(group, now_ns)) or "-",
        "home": world.home(group),
        **related(group.definition),
        "later": clock(delayed_takeover.open_from_s(world, group)),
        "control": group.facts.control or "-",
        "ip": listed(group.probing.ips) or "-",
        "mac": _macs(group.probing.foreign_macs) or "-",
        "holder": _macs(group.probing.answered_macs) or "-",
    }


def _why(world: World, group: Group, at: str, extra: Extra, now_ns: int) -> list[Said]:
    """Why it is where it is, or why it is not here."""
    args = _args(world, group, extra, now_ns)
    if group.phase is Phase.BLOCKED:
        return [said("group-blocked", **args)]
    if group.phase is Phase.STOPPING:
        fails = [said("why-stop-fails", **args)] if any(m.tries for m in group.sequence.resources) else []
        return [*fails, said("stopping-because", why=say(f"why-{group.sequence.why[0]}", **args), **args)]
    written = next((one for one in world.config.groups if one.name == group.name), group.definition)
    later = [said("why-later", group=group.name)] if written.resources != group.definition.resources else []
    if group.owner:
        code = place(world, group, now_ns).code
        out = [*later, *([said(f"why-{code}", **args)] if code else [])]
        if group.row == "O7":
            out.append(said("why-alone-no-control", **args))
        return out
    code = _why_not(world, group, now_ns)
    if not code and at in world.peers:
        code = "pinned" if world.pin(group.name) == at else world.cannot_here(group, now_ns)
    codes = [code] if code else []
    if any(_failed(peer, group) for name, peer in world.peers.items() if name != at):
        codes.append("start-failed-peer")
    return [said(f"why-{code}", **args) for code in dict.fromkeys(codes)]


def _why_not(world: World, group: Group, now_ns: int) -> str:
    code = majority.why_not(world, group, now_ns) if world.quorate else two_node.why_not(world, group, now_ns)
    if group.waits and code in (Obstacle.RESERVED, Obstacle.WITNESS):
        return "takeover-later" if delayed_takeover.open_from_s(world, group) else Obstacle.RESERVED
    return code


def _failed(peer: PeerView, group: Group) -> bool:
    """It says that a start failed there, and would not try again."""
    theirs = peer.says_of(group.number)
    return theirs is not None and theirs.refuses


def _is_down(peer: PeerView, group: Group) -> bool:
    theirs = peer.says_of(group.number)
    return theirs is not None and theirs.state in (State.STOPPED, State.FAILED)


def _rule(world: World, group: Group, now_ns: int) -> dict[str, object] | None:
    node = world.pin(group.name)
    rule = world.book.get("pin", group.name)
    if not node or rule is None:
        return None
    return {
        "group": group.name, "node": node, "kind": "pin", "by": rule.by, "at": _iso(rule.at_s),
        "expires": _iso(rule.expires_s) if rule.expires_s else None, "reason": rule.reason or None,
    }  # fmt: skip


def _standing(world: World) -> Iterator[dict[str, object]]:
    """Only of what the configuration still has."""
    there = {"standby": tuple(world.config.nodes), "stopped": tuple(world.groups)}
    for rule in world.book.all():
        if rule.subject in there.get(rule.value, ()):
            yield {
                "kind": rule.value, "subject": rule.subject, "by": rule.by, "at": _iso(rule.at_s),
                "reason": rule.reason,
            }  # fmt: skip


def _iso(unix_s: int) -> str:
    return dt.datetime.fromtimestamp(unix_s, dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


# -- what must be seen now ---------------------------------------------------------------------------------------------

VAGUE = ("link-none-comes", "link-none-comes-unfiltered", "link-line-silent")  # these explain no silence
ALARMING = {
    "vip-answers": "critical", "machine-answers": "critical", "vip-foreign": "critical", "control-lost": "critical",
    "start-failed-here": "critical", "config-differs": "warning", "script-missing-here": "warning",
    "one-way": "warning", "failback-damped": "warning", "address-no-subnet": "warning", "address-no-prefix": "warning",
    "address-device-down": "warning", "address-on-port": "critical", "takeover-waits": "critical",
    "unlisted": "critical", "unprobed": "warning",
    "takeover-later": "critical",
}  # fmt: skip


def namesakes(world: World, extra: Extra) -> Iterator[tuple[str, str, str]]:
    """(code, node, MACs) of another live machine of a node's name. What names the peer's own cards alone is an earlier
    life of it, or a recording.
    """
    if extra.namesake:
        yield "alarm-refused" if world.presence.refused else "alarm-namesake", world.me, _macs(extra.namesake)
    if world.peer_macs and not set(extra.beside) <= set(world.peer_macs):
        yield "alarm-beside", ", ".join(world.peers), _macs(extra.beside)


def _macs(macs: Iterable[bytes]) -> str:
    return ", ".join(mac.hex(":") for mac in macs)


def _alarms(world: World, extra: Extra, now_ns: int) -> list[dict[str, object]]:
    out: list[dict[str, object]] = []

    def alarm(code: str, about: str, severity: str, since_ns: int = 0, **args: str) -> None:
        at = _since(since_ns, now_ns) or extra.alarms.get((code, about), time.time())
        out.append({"code": code, "text": say(code, **args), "since": at, "about": about, "severity": severity})

    for peer in world.peers.values():
        _peer_alarms(world, peer, extra, now_ns, alarm)
    if world.quorate and (votes := majority.votes(world, now_ns)) < world.majority:
        alarm("alarm-no-majority", world.me, "critical", votes=str(votes), expected=str(len(world.config.nodes)))
    if world.files.differ:
        others = ", ".join(name for name, peer in world.peers.items() if peer.report.config != world.files.digest)
        alarm("alarm-config", others, "warning", node=others, where=_differing(world))
    for code, node, macs in namesakes(world, extra):
        alarm(code, node, "critical", node=node, macs=macs)
    if world.config.watchdog and (trouble := world.pulse.watchdog) not in ("", "not yet"):
        alarm("alarm-watchdog", world.me, "warning", device=world.config.watchdog, node=world.me, error=trouble)
    if world.config.majority and len(world.config.nodes) == 2:
        alarm("alarm-both", world.me, "warning", nodes=" and ".join(world.config.nodes))
    if extra.disk_error:
        alarm("alarm-disk", world.me, "critical", error=extra.disk_error)
    if extra.last_life:
        alarm("alarm-last-life", world.me, "critical", node=world.me, why=extra.last_life)
    if extra.renamed:
        alarm("alarm-renamed", world.me, "warning", node=world.me, now=extra.renamed)
    if extra.disk_lock:
        alarm("alarm-disk-lock", world.me, "critical", node=world.me, error=extra.disk_lock)
    for device, answer in extra.power.items():
        if answer.error:
            alarm("alarm-power", f"{device.agent} {device.node}", "warning", node=device.node, agent=device.agent,
                  error=answer.error)  # fmt: skip
    for share in extra.shares:
        alarm("alarm-share", share.group.name, "critical", group=share.group.name, share=share.device,
              folder=share.folder, node=world.me)  # fmt: skip
    for name, uses in extra.awaited.items():
        alarm("alarm-device", name, "warning", node=world.me, device=name, uses=listed(uses))
    for kept in extra.lost:
        alarm(kept.code, Path(kept.path).name, "warning", 0, **dict(kept.args))
    for name, control in world.controls.items():
        if control.restless(now_ns):
            alarm("alarm-control-restless", name, "warning", control=name)
        elif not _answers(world, name, now_ns):
            alarm("alarm-control", name, "warning", control.asked_ns, control=name)
    for group in world.groups.values():
        _group_alarms(world, group, extra, now_ns, alarm)
    extra.alarms = {(str(a["code"]), str(a["about"])): float(str(a["since"])) for a in out}
    return sorted(
        out,
        key=lambda a: (
            a["severity"] != "critical",
            a["code"] != "alarm-unheard",
            -extra.alarms[str(a["code"]), str(a["about"])],
        ),
    )


def _seen(event: Event) -> dict[str, object]:
    code, _, about = event.about.partition(" ")
    actor = event.actor
    by = (actor.name or str(actor.uid)) if actor is not None else "-"
    return {"code": code, "about": about, "by": by, "at": event.at, "reason": actor.reason if actor is not None else ""}


def _peer_alarms(world: World, peer: PeerView, extra: Extra, now_ns: int, alarm: Callable[..., None]) -> None:
    state = peer.state(now_ns)
    found = {name: cause for name, cause in extra.causes.items() if cause[0] not in VAGUE}
    # Why one link is silent explains a lost node only where that is known of each link. Else the node may have lost its
    # power, and the link may have been silent before.
    severity = "critical" if found.keys() >= peer.paths.keys() - set(extra.own) else "warning"
    for name, (code, args) in found.items() if state is Peer.LOST else ():
        since, reason = peer.paths[name].heard_ns, say(code, **args)
        alarm("alarm-unheard", name, severity, since, node=peer.name, link=name, reason=reason)
    if peer.shot.error and state is Peer.LOST and not (peer.fenced or world.is_off(peer)):
        code = "alarm-fence-on" if peer.shot.look else "alarm-fence-failed"
        alarm(code, peer.name, "critical", node=peer.name, error=peer.shot.error)
    if state is Peer.LOST and world.quorate and peer.heard_ns:
        more = max(0, majority.votes(world, now_ns) - world.majority)
        alarm("alarm-lost-of-many", peer.name, "critical", peer.heard_ns, node=peer.name, more=str(more))
    elif state is Peer.LOST and not world.presence.refused:
        alarm("alarm-lost" if peer.heard_ns else "alarm-not-met", peer.name, "critical", peer.heard_ns, node=peer.name)
    elif state is Peer.ONE_WAY and peer.does_not_hear_us(now_ns):
        alarm("alarm-one-way", peer.name, "warning", peer.two_way_ns, node=peer.name)
    elif peer.report.mode is Mode.UNMANAGED:
        alarm("alarm-unmanaged", peer.name, "critical", node=peer.name)
    for name in (out_of := silent(peer, extra.own, now_ns)):
        rest = left(peer, extra.own, out_of)
        alarm("alarm-link", name, "warning", peer.paths[name].heard_ns, node=peer.name, link=name, left=rest)


def _group_alarms(world: World, group: Group, extra: Extra, now_ns: int, alarm: Callable[..., None]) -> None:
    name = group.name
    code = "" if group.owner else _why_not(world, group, now_ns)
    if group.facts.problem in ALARMING:  # also while the other node runs it: this one could not take it over
        code = group.facts.problem
    if group.sequence.failed:
        code = "start-failed-here"
    if code in ALARMING:
        alarm(f"why-{code}", name, ALARMING[code], group.sequence.since_ns, **_args(world, group, extra, now_ns))
    for node, theirs in world.said_of(group).items() if world.quorate else ():
        peer = world.peers[node]  # a node that is lost or still joining is reported as such
        if (
            theirs.state is State.UNKNOWN
            and peer.state(now_ns) is Peer.TWO_WAY
            and peer.report.mode is not Mode.JOINING
        ):
            alarm("alarm-unprobed", name, "warning", group=name, node=node)
            break
    spares = [world.peers[node] for node in group.definition.prefer if node in world.peers]
    none_left = bool(spares) and all(_failed(peer, group) for peer in spares)
    if none_left and group.sequence.state is State.STARTED:
        alarm("alarm-no-spare", name, "warning", group.sequence.since_ns, **_args(world, group, extra, now_ns))
    elif none_left and not group.holding and all(_is_down(peer, group) for peer in spares):
        alarm("why-start-failed-peer", name, "critical", group.sequence.since_ns, **_args(world, group, extra, now_ns))
    if group.phase is Phase.STOPPING and any(member.tries for member in group.sequence.resources):
        alarm("why-stop-fails", name, "warning", group.sequence.since_ns, **_args(world, group, extra, now_ns))
    if group.phase is Phase.BLOCKED:
        alarm("group-blocked", name, "critical", group.sequence.since_ns, group=name, node=world.me)
    if group.right.contested:
        alarm("both-hold", name, "critical", 0, group=name, peer=", ".join(world.peers))
    if group.failback.manual:
        alarm("why-failback-damped", name, "warning", 0, group=name, home=world.home(group))
    home = world.home(group)
    if group.owner and home != world.me and world.doubted(home, group) and place(world, group, now_ns).code == DOUBTED:
        alarm(f"why-{DOUBTED}", name, "warning", 0, group=name, home=home)
    if group.conflict.at_ns and now_ns - group.conflict.at_ns < CONFLICT_OVER_NS:
        code, args = group.conflicted
        alarm(code, name, "critical", group.conflict.at_ns, group=name, mac=group.conflict.mac, **args)


def _differing(world: World) -> str:
    """Which of my own lines another node does not have like this; else the file that has more there."""
    lines = [f"{g.definition.where.file}:{g.definition.where.line}" for g in world.groups.values() if world.mismatch(g)]
    mine = {group.number for group in world.groups.values()}
    more = any(not mine.issuperset(peer.said) for peer in world.peers.values())
    return listed(lines) or ("haresources" if more else "ha.cf")


def _shown(value_ns: int) -> str:
    return f"{value_ns / SECOND:g} s" if value_ns >= SECOND else f"{value_ns / MS:g} ms"


def _power(extra: Extra) -> list[dict[str, object]]:
    return [
        {"node": device.node, "agent": device.agent, "asked": answer.at or None, "error": answer.error}
        for device, answer in extra.power.items()
    ]  # fmt: skip


def _values(world: World) -> list[dict[str, object]]:
    chosen = {c.option: c for c in world.config.chosen}
    timing = world.config.timing
    actual = {
        "keepalive": _shown(timing.keepalive_ns), "warntime": _shown(timing.warntime_ns),
        "deadtime": _shown(timing.deadtime_ns), "initdead": _shown(timing.initdead_ns),
        "deadping": _shown(timing.deadping_ns), "auto_failback": "on" if world.config.auto_failback else "off",
    }  # fmt: skip
    out: list[dict[str, object]] = []
    for option, value in actual.items():
        ours = chosen.get(option)
        from_profile = {"heartbeats": ours.heartbeats, "profile": ours.profile} if ours else {}
        out.append({"option": option, "value": value, "source": "ours" if ours else "file", **from_profile})
    return out
