"""Variations of a cluster's groups and settings, of which a run uses a few. They can be combined, in their order."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import UNSET
from msgspec.structs import replace

from hbcore.model.config import (
    MANUAL_TAKEOVER,
    SECOND,
    Address,
    AllFail,
    CheckDef,
    CheckKind,
    ClusterConfig,
    GroupDef,
    OnFail,
    Resource,
    ResourcePolicy,
)
from tests.support.sim.configs import DEVICE, with_hooks, with_takeover_delay
from tests.support.sim.rng import RandomStream

Shape = Callable[[ClusterConfig, RandomStream], ClusterConfig]

# Short enough for operations to time out while other faults are still occurring.
POLICY = ResourcePolicy(
    monitor_ns=3 * SECOND, start_ns=10 * SECOND, stop_ns=4 * SECOND, status_ns=3 * SECOND, settle_ns=2 * SECOND
)
GROUP_CHECK = CheckDef("backend", CheckKind.TCP, "backend:80", SECOND, SECOND)
RESOURCE_CHECK = CheckDef("local", CheckKind.TCP, "127.0.0.1:80", SECOND, SECOND)


def _build_address(number: int) -> Resource:
    ip = f"192.168.100.{100 + number}"
    return Resource(ip, "address", ip, (), Address(ip, 24, DEVICE))


def add_group(config: ClusterConfig, rng: RandomStream, *, exclusive: bool, **relations: tuple[str]) -> ClusterConfig:
    """Add a group with an address and a service. An exclusive one may also have a volume, and its address last."""
    number = len(config.groups)
    name = f"db{number}" if exclusive else f"web{number}"
    resources = [Resource(name, "script", name, policy=POLICY)]
    if exclusive and rng.chance(0.7):
        resources.insert(0, Resource(f"LVM::{name}", "script", "LVM", (name,), policy=POLICY))
    resources.insert(len(resources) if exclusive and rng.chance(0.3) else 0, _build_address(number))
    servers = config.resource_nodes
    group = replace(GroupDef(name, rng.choice((servers, servers[::-1])), tuple(resources), exclusive), **relations)
    return replace(config, groups=rng.choice([(*config.groups, group), (group, *config.groups)]))


def add_related_group(config: ClusterConfig, rng: RandomStream, *relations: str) -> ClusterConfig:
    target = (rng.choice(config.groups).name,)
    return add_group(config, rng, exclusive=rng.chance(0.5), **dict.fromkeys(relations, target))


def _change_group(config: ClusterConfig, group: GroupDef, **changes: object) -> ClusterConfig:
    return replace(config, groups=tuple(replace(one, **changes) if one is group else one for one in config.groups))


def _change_services(config: ClusterConfig, group: GroupDef, **changes: object) -> ClusterConfig:
    resources = tuple(replace(one, **changes) if one.is_service else one for one in group.resources)
    return _change_group(config, group, resources=resources)


def _independent_group(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return add_related_group(config, rng)


def _colocated_group(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return add_related_group(config, rng, "runs_with")


def _ordered_group(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return add_related_group(config, rng, "starts_after")


def _dependent_groups(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    for _ in range(rng.choice((1, 1, 2))):
        config = add_related_group(config, rng, "runs_with", "starts_after")
    return config


def _rival_group(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return add_related_group(config, rng, "prefers_apart")


def _many_groups(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    """Add so many groups that their overrides may not fit into one heartbeat."""
    for _ in range(9):
        config = add_related_group(config, rng)
    return config


def _no_address(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    group = rng.choice(config.groups)
    return _change_group(
        config, group, resources=tuple(one for one in group.resources if one.is_service), exclusive=True
    )


def _second_address(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    group = rng.choice(config.groups)
    return _change_group(config, group, resources=(*group.resources, _build_address(50)))


def _manual_failover(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return _change_group(config, rng.choice(config.groups), takeover_delay_ns=MANUAL_TAKEOVER)


def _delayed_failover(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return with_takeover_delay(config, rng.choice((2, 8)) * SECOND)


def _timed_takeover(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    """Give most exclusive groups `unfenced_disk: accept`. Related groups may differ in it."""
    groups = tuple(replace(one, accepts_unfenced_disk=one.exclusive and rng.chance(0.7)) for one in config.groups)
    return replace(config, groups=groups)


def _delayed_failback(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return _change_group(config, rng.choice(config.groups), failback=True, failback_delay_ns=7 * SECOND)


def _group_check(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return _change_group(config, rng.choice(config.groups), checks=(GROUP_CHECK,), all_fail=rng.choice(list(AllFail)))


def _resource_check(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return _change_services(config, rng.choice(config.groups), check=RESOURCE_CHECK)


def _move_on_failure(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    policy = rng.choice([replace(POLICY, on_fail=OnFail.MOVE), replace(POLICY, restarts=1)])
    policy = replace(policy, failure_timeout_ns=rng.choice((8, 600)) * SECOND)
    return _change_services(config, rng.choice(config.groups), policy=policy)


def _second_service(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    group = rng.choice(config.groups)
    policy = rng.choice([POLICY, replace(POLICY, monitor_ns=0), replace(POLICY, has_status=False)])
    return _change_group(config, group, resources=(*group.resources, Resource("app", "script", "app", policy=policy)))


def _notifier(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    group = rng.choice(config.groups)
    resources = list(group.resources)
    resources.insert(rng.choice((1, len(resources))), Resource("MailTo", "script", "MailTo", policy=POLICY))
    return _change_group(config, group, resources=tuple(resources))


def _delayed_fence_device(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    delayed = (replace(device, options=(("delay", "2"),)) for device in config.fencing[:1])
    return replace(config, fencing=(*delayed, *config.fencing[1:]))


def _hooks(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return with_hooks(config)


def _second_link(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return replace(config, links=(*config.links, replace(config.links[0], name="eth1", device="eth1")))


def _untrusted_arp(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return replace(config, trusts_arp=False)


def _fenced_node_stays_off(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    return replace(config, fencing=tuple(replace(device, reboot=False) for device in config.fencing))


def limit_group(config: ClusterConfig, rng: RandomStream) -> ClusterConfig:
    """Draw anew the nodes of one group. It is not in `SHAPES`, because it needs three servers.

    The groups that it runs with, or that run with it, lose or gain nodes as far as hbcore.yaml requires.
    """
    servers = list(config.resource_nodes)
    nodes = [servers.pop(rng.choice(range(len(servers)))) for _ in range(rng.choice((2, 2, 3)))]
    prefer = {group.name: group.prefer for group in config.groups}
    chosen = rng.choice(config.groups)
    prefer[chosen.name] = tuple(nodes)
    groups = {group.name: group for group in config.groups}
    while chosen.runs_with:
        chosen = groups[chosen.runs_with[0]]
        prefer[chosen.name] = tuple(nodes)
    return with_group_nodes(
        replace(config, groups=tuple(replace(one, prefer=prefer[one.name]) for one in config.groups))
    )


def with_group_nodes(config: ClusterConfig) -> ClusterConfig:
    """Let each group run wherever its primary may, and exclude the other servers that its `prefer` omits."""
    groups = {group.name: group for group in config.groups}

    def list_nodes(group: GroupDef) -> tuple[str, ...]:
        inherited = (node for name in group.runs_with for node in list_nodes(groups[name]))
        return tuple(dict.fromkeys((*group.prefer, *inherited)))

    def limit(group: GroupDef) -> GroupDef:
        excluded = tuple(node for node in config.resource_nodes if node not in list_nodes(group))
        return replace(group, prefer=list_nodes(group), excluded=excluded or UNSET)

    return replace(config, groups=tuple(map(limit, config.groups)))


SHAPES: dict[Shape, float] = {
    _independent_group: 3.0,
    _colocated_group: 2.0,
    _ordered_group: 1.0,
    _dependent_groups: 6.0,
    _rival_group: 1.5,
    _many_groups: 0.3,
    _no_address: 1.0,
    _second_address: 1.0,
    _second_service: 1.5,
    _delayed_failover: 1.0,
    _manual_failover: 4.0,
    _delayed_failback: 0.5,
    _group_check: 1.5,
    _resource_check: 1.0,
    _move_on_failure: 1.0,
    _notifier: 0.7,
    _delayed_fence_device: 0.5,
    _hooks: 1.5,
    _second_link: 1.0,
    _untrusted_arp: 1.0,
    _fenced_node_stays_off: 0.5,
    _timed_takeover: 3.0,
}
