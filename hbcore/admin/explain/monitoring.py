"""How resources are monitored, for hbctl explain. Resources with equal settings share one sentence.

Owns which of them do, and what hbcore.yaml says otherwise. Invariant: what fares as all others is not named; an address
is not asked after by a script, so it is none of these. Must not know the sentences.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence

from hbcore.config.syntax.values import format_time
from hbcore.messages import format_message
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, GroupDef, OnFail, ResourcePolicy

MessageSpec = tuple[str, Mapping[str, object]]  # a code of words with its arguments


def describe_failure_handling(groups: Sequence[GroupDef]) -> list[MessageSpec]:
    """What follows when a service dies."""
    return [_describe_failure_policy(policy, names) for policy, names in _group_by_policy(groups, _get_failure_key)]


def _get_failure_key(policy: ResourcePolicy) -> Hashable:
    if not policy.monitor_ns:
        return ()
    return (
        policy.monitor_ns,
        policy.on_fail,
        (policy.restarts, policy.forget_ns) if policy.on_fail is OnFail.RESTART else (),
    )


def _describe_failure_policy(policy: ResourcePolicy, names: str) -> MessageSpec:
    args = {
        "who": names,
        "every": format_time(policy.monitor_ns),
        "restarts": policy.restarts,
        "forget": format_time(policy.forget_ns),
    }
    if not policy.monitor_ns:
        return "x-service-never", args
    if policy.on_fail is OnFail.IGNORE:
        return "x-service-ignore", args
    if policy.on_fail is OnFail.MOVE or not policy.restarts:
        return "x-service-move", args
    return "x-service", args


def describe_timeouts(
    code: str, groups: Sequence[GroupDef], get_timeout_ns: Callable[[ResourcePolicy], int]
) -> list[MessageSpec]:
    """When an operation that does not end has failed. `limit`: nanoseconds."""
    return [
        (code, {"who": names, "limit": format_time(get_timeout_ns(policy))})
        for policy, names in _group_by_policy(groups, get_timeout_ns)
    ]


def _group_by_policy(
    groups: Sequence[GroupDef], key: Callable[[ResourcePolicy], Hashable]
) -> list[tuple[ResourcePolicy, str]]:
    """For each group of resources with equal settings one of them, and the names of all, "" for every one."""
    buckets: dict[Hashable, tuple[ResourcePolicy, list[str]]] = {}
    for group in groups:
        for resource in (r for r in group.resources if r.address is None):
            name = (
                resource.name
                if len(groups) == 1
                else format_message("explain-of", resource=resource.name, group=group.name)
            )
            buckets.setdefault(key(resource.policy), (resource.policy, []))[1].append(name)
    if len(buckets) == 1:
        return [(policy, "") for policy, _ in buckets.values()]
    return [(policy, format_message("explain-who", names=", ".join(names))) for policy, names in buckets.values()]


def list_custom_settings(group: GroupDef) -> Iterator[tuple[str, str]]:
    """A resource, and what hbcore.yaml changes for it, with the defaults in brackets."""
    for resource in group.resources:
        changes = [
            f"{name} {value} ({default})"
            for name, value, default in _list_settings(resource.policy)
            if value != default
        ]
        if changes:
            yield resource.name, ", ".join(changes)


def _list_settings(policy: ResourcePolicy) -> Iterator[tuple[str, str, str]]:
    """By hbcore.yaml's names."""
    for name in ("monitor", "start", "stop", "status", "forget"):
        value_ns, default_ns = getattr(policy, f"{name}_ns"), getattr(DEFAULT_RESOURCE_POLICY, f"{name}_ns")
        yield name, format_time(value_ns) if value_ns else "never", format_time(default_ns)
    yield "restarts", str(policy.restarts), str(DEFAULT_RESOURCE_POLICY.restarts)
    yield "on_fail", str(policy.on_fail), str(DEFAULT_RESOURCE_POLICY.on_fail)
