"""Random edits of a configuration, for `tests.sim.scenarios.edit_scenario`.

A group is named after its first address, and the one that has the database is always exclusive. A service with other
arguments is another instance, which only an operation with those arguments can see or stop.
"""

from __future__ import annotations

import itertools
from enum import StrEnum, auto

from msgspec.structs import replace

from hbcore.model.config import (
    MS,
    SECOND,
    Address,
    CheckDef,
    CheckKind,
    ClusterConfig,
    GroupDef,
    Hook,
    HookEvent,
    Resource,
)
from hbcore.model.group_change import subtract
from tests.sim.scenarios import shapes
from tests.support.sim.configs import DEVICE
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import Swarm

ADDRESSES = tuple(
    Resource(f"ip{index}", "address", "IPaddr", address=Address(f"192.168.100.{100 + index}", 24, DEVICE))
    for index in range(4)
)
SERVICES = {
    kind: tuple(Resource(f"{kind}::{argument}", "script", kind, (argument,)) for argument in "ab")
    for kind in ("fs", "db", "web", "MailTo")
}
CHECKS = (CheckDef("backend", CheckKind.TCP, "backend:80", SECOND, SECOND),)
HOOKS = tuple(Hook(event, event.value) for event in HookEvent)


class EditKind(StrEnum):
    ADD_SERVICE = auto()  # appended or inserted; also a notifier
    ADD_ADDRESS = auto()
    REMOVE_RESOURCE = auto()
    CHANGE_ARGUMENT = auto()
    CHANGE_ADDRESS = auto()
    CHANGE_NETMASK = auto()
    REORDER = auto()
    ADD_GROUP = auto()
    REMOVE_GROUP = auto()
    SPLIT = auto()
    MERGE = auto()
    TRANSFER = auto()  # of a resource to another group
    TOGGLE_EXCLUSIVE = auto()
    CHANGE_POLICY = auto()
    ADD_CHECK_AND_HOOKS = auto()  # the next edit of the group removes them, as it does a constraint
    ADD_CONSTRAINT = auto()


CROSS_GROUP_EDITS = {  # by weight
    EditKind.SPLIT: 4.0,
    EditKind.TRANSFER: 10.0,
    EditKind.MERGE: 2.0,
    EditKind.CHANGE_ADDRESS: 1.0,
    EditKind.TOGGLE_EXCLUSIVE: 1.0,
}
CHANGE_NODES = "change_nodes"  # not an `EditKind`, because it needs three servers
MAX_ATTEMPTS = 20  # with the kinds that a run has enabled, none of which may be applicable


def build_group(prefer: tuple[str, ...], *resources: Resource, exclusive: bool = False) -> GroupDef:
    has_database = any(resource.kind == "db" for resource in resources)
    return GroupDef(resources[0].name, prefer, resources, exclusive or has_database)


def has_different_software(swarm: Swarm) -> bool:
    """True if one server lacks the agents of new services, and most edits add one."""
    return swarm.enables("different-software", 0.12)


def has_cross_group_edits(swarm: Swarm) -> bool:
    return not has_different_software(swarm) and swarm.enables("cross-group", 0.35)


def remove_moving_resources(old: ClusterConfig, new: ClusterConfig) -> ClusterConfig:
    """Return `old` without the resources that leave their groups in `new`, and the groups that change `exclusive`."""
    successors = {group.name: group for group in new.groups}
    groups = []
    for group in old.groups:
        successor = successors.get(group.name)
        if successor is not None and successor.exclusive == group.exclusive:
            first, *rest = group.resources
            kept = subtract(rest, subtract(rest, successor.resources))
            groups.append(replace(group, resources=(first, *kept), runs_with=(), starts_after=()))
    return replace(old, groups=tuple(groups))


def _select_kinds(swarm: Swarm) -> list[EditKind]:
    if has_different_software(swarm):
        return swarm.sample("edits", (EditKind.ADD_SERVICE, EditKind.ADD_GROUP, EditKind.REMOVE_RESOURCE), least=2)
    if has_cross_group_edits(swarm):
        return list(swarm.select("edits", CROSS_GROUP_EDITS, least=2))
    return swarm.sample("edits", EditKind, most=4, least=2)


def draw_edit(config: ClusterConfig, rng: RandomStream, swarm: Swarm) -> tuple[str, ClusterConfig]:
    """Return an edit that changes the groups, and its result.

    Some also change a timer, which needs a hot restart, or replace the fence devices.
    """
    draw = 1.0 if swarm.enables("only-groups-edited", 0.5) else rng.random()
    if draw < 0.2:
        config = replace(config, timing=replace(config.timing, warntime_ns=config.timing.warntime_ns + MS))
    elif draw < 0.4:
        options = (("plug", str(draw)),)
        config = replace(config, fencing=tuple(replace(device, options=options) for device in config.fencing))
    if swarm.limits_groups and rng.chance(0.6):
        return CHANGE_NODES, _change_nodes(config, rng, swarm)
    return _draw_group_edit(config, rng, swarm)


def _change_nodes(config: ClusterConfig, rng: RandomStream, swarm: Swarm) -> ClusterConfig:
    """Give a group other nodes, sometimes together with another edit."""
    if rng.chance(0.25):
        _, config = _draw_group_edit(config, rng, swarm)
    while (limited := shapes.limit_group(config, rng)) == config:
        pass
    return limited


def _draw_group_edit(config: ClusterConfig, rng: RandomStream, swarm: Swarm) -> tuple[str, ClusterConfig]:
    enabled = _select_kinds(swarm)
    attempts = itertools.count()
    while True:
        kind = rng.choice(enabled if next(attempts) < MAX_ATTEMPTS else list(EditKind))
        try:
            groups = tuple(sorted(_edit_groups(kind, config.groups, rng), key=lambda group: group.name))
        except IndexError:
            continue
        prerequisites = {name for group in groups for name in (*group.starts_after, *group.runs_with)}
        if groups and groups != config.groups and prerequisites <= {group.name for group in groups}:
            edited = replace(config, groups=groups)
            return kind, shapes.with_group_nodes(edited) if swarm.limits_groups else edited


def _edit_groups(kind: EditKind, groups: tuple[GroupDef, ...], rng: RandomStream) -> list[GroupDef]:
    """Edit a random group, and return all groups. Raises IndexError if the edit is not applicable."""
    used = {entry.name if entry.address else entry.kind for group in groups for entry in group.resources}
    free_addresses = [address for address in ADDRESSES if address.name not in used]
    free_services = [instances[0] for name, instances in SERVICES.items() if name not in used]
    group = rng.choice(groups)
    others = [other for other in groups if other is not group]
    first, *rest = group.resources
    position = int(rng.uniform(0, len(rest) + 1))
    match kind:
        case EditKind.ADD_SERVICE | EditKind.ADD_ADDRESS:
            rest.insert(position, rng.choice(free_services if kind is EditKind.ADD_SERVICE else free_addresses))
        case EditKind.REMOVE_RESOURCE:
            del rest[position]
        case EditKind.CHANGE_ARGUMENT:
            instances = SERVICES.get(rest[position].kind, ())
            rest[position] = rng.choice([entry for entry in instances if entry.args != rest[position].args])
        case EditKind.CHANGE_ADDRESS:
            first = rng.choice(free_addresses)
        case EditKind.CHANGE_NETMASK:
            first = replace(first, address=Address(group.addresses[0].ip, rng.choice((23, 24, 25)), DEVICE))
        case EditKind.REORDER:
            rest.reverse()
        case EditKind.ADD_GROUP | EditKind.SPLIT:
            resource = rest.pop(position) if kind is EditKind.SPLIT else rng.choice(free_services)
            address = rng.choice(free_addresses)
            others.append(build_group(group.prefer[::-1], address, resource, exclusive=group.exclusive))
        case EditKind.REMOVE_GROUP:
            return others
        case EditKind.MERGE:
            rest += others.pop().resources[rng.choice((0, 1)) :]
        case EditKind.TRANSFER:
            target = others.pop()
            others.append(build_group(target.prefer, *target.resources, rest.pop(position), exclusive=target.exclusive))
        case EditKind.TOGGLE_EXCLUSIVE:
            group = replace(group, exclusive=not group.exclusive)
        case EditKind.CHANGE_POLICY:
            rest = [replace(entry, policy=replace(entry.policy, stop_ns=entry.policy.stop_ns + MS)) for entry in rest]
            group = replace(group, prefer=group.prefer[::-1])
        case EditKind.ADD_CHECK_AND_HOOKS:
            return [*others, replace(group, checks=CHECKS, hooks=HOOKS)]
        case EditKind.ADD_CONSTRAINT:
            prerequisite = rng.choice([other.name for other in others if not (other.starts_after or other.runs_with)])
            kinds = rng.choice((["starts_after"], ["runs_with"], ["starts_after", "runs_with"]))
            return [*others, replace(group, **dict.fromkeys(kinds, (prerequisite,)))]
    edited = build_group(group.prefer, first, *rest, exclusive=group.exclusive)
    return [*others, replace(edited, title=group.title, id=group.id)]
