"""The control API's Status of a Pacemaker cluster, made from one Picture.

Owns which fact is shown where. Invariant: pure, and it takes whatever Pacemaker's tools may write: an attribute that is
missing is no error. What runs, and how it fares, is as crm_mon has it. Must not know how a Picture is taken.
"""

from __future__ import annotations

import zlib
from collections.abc import Container, Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema import (
    API_VERSION,
    Alarm,
    CloneInstance,
    ClusterStatus,
    EffectiveSetting,
    GroupState,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    Message,
    NodeState,
    NodeStatus,
    Protection,
    Quorum,
    ResourceStatus,
)
from hbcore.config.parsers.haresources import is_secret, mask_secrets
from hbcore.messages.coded_text import coded
from hbcore.pacemaker import history
from hbcore.pacemaker.cib import constraints
from hbcore.pacemaker.cib.constraints import BANNED, MOVED, Place
from hbcore.pacemaker.history import Operation, whole
from hbcore.pacemaker.snapshot import HERE, Picture
from hbcore.pacemaker.stop_reasons import Causes, bare, causes_of, why_stopped

TOKEN_MS = "1000"  # corosync's own default (corosync.conf(5), token)
FENCING = "stonith:"
LONGEST = 200  # characters of a value
INFINITY = 1_000_000  # a fail count that one failure is enough for
PROMOTED = ("Promoted", "Master")  # Pacemaker 2.1 has new words for the roles
UNPROMOTED = ("Unpromoted", "Slave")
WORST: tuple[GroupState, ...] = ("blocked", "failed", "stopping", "starting")


class World(Struct, frozen=True):
    """What the parts of a status are made from, by the name of the resource."""

    operations: Mapping[str, list[Operation]]
    causes: Causes
    primitives: Mapping[str, Element]  # as configured
    fails: Mapping[str, dict[str, int]]  # by node
    unclean: frozenset[str]  # nodes


def status_of(picture: Picture, operations: Sequence[Operation], at: float) -> ClusterStatus:
    """`operations`: those in the picture's `cib` (history.operations). `at`: unix seconds of the look."""
    mon, cib, corosync = picture.mon, picture.cib, picture.corosync
    of: dict[str, list[Operation]] = {}
    for one in operations:
        of.setdefault(bare(one.resource), []).append(one)
    primitives = {item.get("id", ""): item for item in cib.iterfind("configuration/resources//primitive")}
    world = World(of, causes_of(picture, operations), primitives, _fail_counts(mon), _unclean(mon))
    dc, options = _at(mon, "summary/current_dc"), _at(mon, "summary/cluster_options")
    ids = {node.get("id", ""): node.get("name", "") for node in mon.iterfind("nodes/node")}
    named = corosync.get(HERE, "")
    me = ids.get(corosync.get("Node ID", "")) or (named if named in ids.values() else next(iter(ids.values()), "?"))
    groups = [_group(item, world) for item in mon.iterfind("resources/*")]
    fenced = {one.node: one.state for one in reversed([*history.fencings(mon)])}  # the newest is the first
    nodes = [_node(item, me, fenced, world.fails) for item in mon.iterfind("nodes/node")]
    not_fenced = {name for name, state in fenced.items() if state == "failed"}
    holes = _holes(options, groups)
    placed = repr([(n.name, n.state) for n in nodes] + [(g.name, g.state, g.node) for g in groups])
    return ClusterStatus(
        api=API_VERSION,
        cluster=corosync.get("totem.cluster_name") or _option(cib, "cluster-name") or "pacemaker",
        node=me,
        coordinator=dc.get("name"),
        generation=zlib.crc32(placed.encode()),
        quorum=Quorum(
            quorate=dc.get("with_quorum") == "true",
            votes=whole(corosync.get("Total votes")) or sum(node.heard in ("self", "two-way") for node in nodes),
            expected=whole(corosync.get("Expected votes")) or len(nodes), mode=options.get("no-quorum-policy", ""),
        ),
        protection=Protection(level="none" if holes else "full", holes=holes),
        nodes=nodes,
        links=list(links(corosync, ids)),
        groups=groups,
        rules=list(_rules(cib)),
        at=at,
        version=f"Pacemaker {dc.get('version', '').partition('-')[0]}".strip(),
        alarms=list(_alarms(world.causes, operations, nodes, not_fenced, at)),
        values=list(_values(cib, corosync)),
        pending=sum(one.end == "running" for one in operations),
    )  # fmt: skip


# -- nodes and links ---------------------------------------------------------------------------------------------------


def _node(item: Element, me: str, fenced: Mapping[str, str], fails: Mapping[str, Mapping[str, int]]) -> NodeStatus:
    name, on = item.get("name", ""), {key for key, value in item.items() if value == "true"}
    states: tuple[tuple[bool, NodeState, str], ...] = (
        (fenced.get(name) == "pending", "fencing", "pcmk-node-fencing"),
        ("unclean" in on, "unclean", "pcmk-node-unclean"),
        ("pending" in on, "joining", ""),
        ("online" not in on and "expected_up" in on, "offline", ""),
        ("online" not in on, "offline", "pcmk-node-fenced" if name in fenced else "pcmk-node-left"),
        ("maintenance" in on, "maintenance", "pcmk-node-maintenance"),
        ("standby_onfail" in on, "standby", "pcmk-node-on-fail"),
        ("standby" in on, "standby", ""),
        (item.get("health") == "red", "online", "pcmk-node-health"),
    )
    state, why = next(((state, why) for holds, state, why in states if holds), ("online", ""))
    heard = "self" if name == me else "two-way" if "online" in on else "lost" if "expected_up" in on else "left"
    return NodeStatus(
        name=name, state=state, heard=heard, why=[make_message(why, node=name)] if why else [],
        failures=sum(bool(where.get(name)) for where in fails.values()),
    )  # fmt: skip


def links(corosync: Mapping[str, str], names: Mapping[str, str]) -> Iterator[LinkStatus]:
    """By the statistics of knet; corosync's older transports have none. `names`: of the nodes, by their ids."""
    for key, value in corosync.items():
        if key.startswith("stats.knet.node") and key.endswith(".connected"):
            node, link = key.removeprefix("stats.knet.node").split(".")[:2]
            if node == corosync.get("Node ID"):
                continue  # each node has a link to itself
            up, stem = value == "1", key.removesuffix("connected")
            rtt_us = whole(corosync.get(stem + "latency_ave"))
            yield LinkStatus(
                name=link, peer=names.get(node, node), state="up" if up else "down", media="knet",
                rtt_ms=rtt_us / 1000 if up else None, reason=None if up else coded("pcmk-link-down"),
            )  # fmt: skip


# -- groups ------------------------------------------------------------------------------------------------------------


def _group(item: Element, world: World) -> GroupStatus:
    """A group, clone, bundle or single resource. A clone runs on many nodes, and an instance is called NAME@NODE."""
    name, kind = item.get("id", ""), _kind(item)
    many = item.tag in ("clone", "bundle")
    found = [_resource(part, [name] if part is not item else [], world, many) for part in item.iter("resource")]
    running = [one for one in found if one.node]
    parts = running if many and running else found
    if not many:
        parts = _chained(parts, name, world)
    states = {one.state for one in parts}
    whole: GroupState = "started" if states == {"started"} or (many and running) else "stopped"
    off = name in world.causes.stopped or item.get("disabled") == "true" or item.get("target_role") == "Stopped"
    state = next((state for state in WORST if state in states), whole)
    placed = [
        CloneInstance(node=one.node, role=role, state=one.state) for one, role in zip(found, _roles(item), strict=True)
        if one.node
    ] if many else []  # fmt: skip
    promoted = [one.node for one in placed if one.role == "promoted"]
    nodes = promoted or list(dict.fromkeys(one.node for one in running if one.node))
    unmanaged = item.get("managed") == "false" and state != "blocked"
    why = [make_message("pcmk-group-unmanaged")] if unmanaged else []
    stopped = next((one for one in parts if not one.node and one.why), None)
    return GroupStatus(
        name=name,
        state=state,
        node=nodes[0] if len(nodes) == 1 else None,
        placements=placed,
        kind=kind,
        prefer=[] if many else _preferred(world.causes.places.get(name, ())),
        protection=Protection(level="full", holes=[]),
        why=[*why, *(stopped.why[:1] if stopped is not None else [])],
        resources=[replace(one, why=[]) if one is stopped else one for one in parts],
        since=max((one.since or 0.0 for one in parts), default=0.0) or None,
        wanted="stopped" if off else "started",
        failback="",
        failover_blocker=make_message("failover-unmanaged", group=name) if unmanaged and state == "started" else None,
    )


def _unclean(mon: Element) -> frozenset[str]:
    return frozenset(one.get("name", "") for one in mon.iterfind("nodes/node[@unclean='true']"))


def _kind(item: Element) -> str:
    if item.get("resource_agent", "").startswith(FENCING):
        return "fencing"
    return "promotable" if item.get("multi_state") == "true" else item.tag


def _roles(item: Element) -> Iterator[str]:
    for part in item.iter("resource"):
        role = part.get("role", "")
        yield "promoted" if role in PROMOTED else "unpromoted" if role in UNPROMOTED else ""


def _chained(parts: list[ResourceStatus], group: str, world: World) -> list[ResourceStatus]:
    """The members of a group start one after the other: only the first that does not run has a reason of its own."""
    first = next((number for number, one in enumerate(parts) if not one.node), len(parts))
    return [
        replace(one, why=[why_stopped(world.causes, [one.name, group], after=parts[first].name)])
        if number > first and not one.node and one.state == "stopped" else one
        for number, one in enumerate(parts)
    ]  # fmt: skip


def _resource(item: Element, around: list[str], world: World, many: bool) -> ResourceStatus:
    """`around`: the group, clone or bundle that it is in."""
    name, role = bare(item.get("id", "")), item.get("role", "")
    nodes = [node.get("name", "") for node in item.iterfind("node")]
    node = nodes[0] if nodes else None
    fails = sum(count for where, count in world.fails.get(name, {}).items() if node in (None, where))
    mine = [one for one in world.operations.get(name, ()) if node in (None, one.node)]
    configured = world.primitives.get(name)
    state = _state(item, bool(nodes), fails)
    failed = [one for one in mine if one.end == "failed"][-1:]
    code = "pcmk-failed-before" if state == "started" else "pcmk-op-failed"
    why = [make_message(code, task=one.task, node=one.node, why=one.why) for one in failed]
    if len(nodes) > 1:
        why = [make_message("pcmk-why-twice", nodes=", ".join(nodes))]
    elif item.get("orphaned") == "true":
        why = [make_message("pcmk-why-orphan", name=name)]
    elif state == "blocked":
        why = [make_message("pcmk-why-blocked", name=name, why=failed[0].why if failed else "-")]
    elif node in world.unclean:
        why = [make_message("pcmk-why-unclean", node=node)]
    elif node is None and state != "starting":
        why = [why_stopped(world.causes, [name, *around])]
    return ResourceStatus(
        name=f"{name}@{node}" if many and node else name,
        agent=item.get("resource_agent", ""),
        state=state,
        node=node,
        failcount=fails,
        detail=role.lower() if role in (*PROMOTED, *UNPROMOTED) else _detail(configured),
        since=max((one.at for one in mine), default=None),
        why=why,
    )


def _state(item: Element, runs: bool, fails: int) -> GroupState:
    role = item.get("role", "").lower()
    if item.get("blocked") == "true":
        return "blocked"
    if role in ("starting", "stopping"):
        return "starting" if role == "starting" else "stopping"
    if item.get("failed") == "true":
        return "failed"
    if runs:
        return "started"
    return "failed" if fails else "stopped"


def _detail(configured: Element | None) -> str:
    """The first parameter says most: an address, a device, a file. A password is never shown, also not within one."""
    pairs = configured.iterfind("instance_attributes/nvpair") if configured is not None else ()
    told = (pair.get("value", "") for pair in pairs if not is_secret(f"{pair.get('name')}="))
    return mask_secrets(next(told, ""))[:LONGEST]


def _preferred(places: Sequence[Place]) -> list[str]:
    liked = [one for one in places if one.score > 0 and not one.id.startswith(MOVED) and not one.role]
    return [one.node for one in sorted(liked, key=lambda one: -one.score)]


def _fail_counts(mon: Element) -> dict[str, dict[str, int]]:
    """By resource and node."""
    found: dict[str, dict[str, int]] = {}
    for node in mon.iterfind("node_history/node"):
        for one in node.iterfind("resource_history[@fail-count]"):
            count = whole(one.get("fail-count"))
            found.setdefault(bare(one.get("id", "")), {})[node.get("name", "")] = count if count < INFINITY else 1
    return found


# -- what must be seen now ---------------------------------------------------------------------------------------------


def _rules(cib: Element) -> Iterator[LocationOverride]:
    """What a move or a ban left behind. Who asked for it, and when, Pacemaker does not keep."""
    for one in constraints.places(cib):
        if one.id.startswith((MOVED, BANNED)):
            yield LocationOverride(
                group=one.resource, node=one.node, kind="pin" if one.id.startswith(MOVED) else "ban", by="", at="",
                expires=one.until or None, reason=None,
            )  # fmt: skip


def _alarms(
    causes: Causes, operations: Sequence[Operation], nodes: Sequence[NodeStatus], not_fenced: Container[str], at: float
) -> Iterator[Alarm]:  # fmt: skip
    whole = causes.everywhere
    if whole is not None:
        grave = whole.code in ("pcmk-why-no-quorum", "pcmk-why-no-dc")
        yield Alarm(code=whole.code, text=whole.coded, since=at, severity="critical" if grave else "warning")
    for node in nodes:
        if node.state in ("unclean", "fencing"):
            code = "pcmk-alarm-not-fenced" if node.name in not_fenced else f"pcmk-alarm-{node.state}"
            text = coded(code, node=node.name)
            yield Alarm(code=f"pcmk-node-{node.state}", text=text, since=at, about=node.name, severity="critical")
    failed: dict[tuple[str, str], list[Operation]] = {}
    for one in operations:
        if one.end == "failed":
            failed.setdefault((one.resource, one.task), []).append(one)
    for (resource, task), each in failed.items():
        where = ", ".join(dict.fromkeys(one.node for one in each))
        text = coded("pcmk-alarm-failed", resource=resource, task=task, nodes=where, why=each[-1].why)
        yield Alarm(code="pcmk-failed", text=text, since=each[-1].at or at, about=resource)


def _holes(options: Element, groups: Sequence[GroupStatus]) -> list[Message]:
    devices = [group for group in groups if group.kind == "fencing"]
    if options.get("stonith-enabled") == "false":
        return [make_message("pcmk-hole-off")]
    if not devices:
        return [make_message("pcmk-hole-none")]
    return [] if any(group.state == "started" for group in devices) else [make_message("pcmk-hole-stopped")]


def _values(cib: Element, corosync: Mapping[str, str]) -> Iterator[EffectiveSetting]:
    token = corosync.get("runtime.config.totem.token", TOKEN_MS)
    yield EffectiveSetting(option="deadtime", value=f"{token} ms", source="file")
    for pair in cib.iterfind("configuration/crm_config/cluster_property_set/nvpair"):
        name = pair.get("name", "")
        if name not in ("dc-version", "cluster-infrastructure", "cluster-name", "last-lrm-refresh", "have-watchdog"):
            yield EffectiveSetting(option=name, value=pair.get("value", ""), source="file")
    for one in cib.iterfind("status/tickets/ticket_state"):
        value = "granted" if constraints.held(one) else "not granted"
        yield EffectiveSetting(option=f"ticket {one.get('id')}", value=value, source="file")


def _option(cib: Element, name: str) -> str:
    pair = cib.find(f"configuration/crm_config/cluster_property_set/nvpair[@name='{name}']")
    return pair.get("value", "") if pair is not None else ""


def _at(root: Element, path: str) -> Element:
    found = root.find(path)
    return found if found is not None else Element("none")
