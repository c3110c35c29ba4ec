"""Describe the monitoring and timeouts of resources for `hbctl simulate explain`.

Resources with equal settings share one message, and none is named if all have the same settings. Addresses are left out
of these messages, because no agent monitors them.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence

from hbcore.config.parsers.hbcore_yaml import POLICY_FLAGS, POLICY_TIME_KEYS
from hbcore.config.syntax.values import format_time
from hbcore.messages import format_message
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, GroupDef, OnFail, ResourcePolicy

MessageSpec = tuple[str, Mapping[str, object]]  # a message code and its arguments


def describe_failure_handling(groups: Sequence[GroupDef]) -> list[MessageSpec]:
    """Return the messages that describe what happens when a service fails."""
    return [_describe_failure_policy(policy, names) for policy, names in _group_by_policy(groups, _get_failure_key)]


def _get_failure_key(policy: ResourcePolicy) -> Hashable:
    if not policy.monitor_ns or not policy.has_status:
        return ()
    return (
        policy.monitor_ns,
        policy.on_fail,
        (policy.restarts, policy.failure_timeout_ns) if policy.on_fail is OnFail.RESTART else (),
    )


def _describe_failure_policy(policy: ResourcePolicy, names: str) -> MessageSpec:
    args = {
        "resources": names,
        "interval": format_time(policy.monitor_ns),
        "restarts": policy.restarts,
        "failure_timeout": format_time(policy.failure_timeout_ns),
    }
    if not policy.monitor_ns or not policy.has_status:
        return "behavior-service-unmonitored", args
    if policy.on_fail is OnFail.IGNORE:
        return "behavior-service-ignore", args
    if policy.on_fail is OnFail.MOVE or not policy.restarts:
        return "behavior-service-move", args
    return "behavior-service", args


def describe_timeouts(
    code: str, groups: Sequence[GroupDef], get_timeout_ns: Callable[[ResourcePolicy], int]
) -> list[MessageSpec]:
    """Return a message for each distinct value of one timeout, naming the resources that have that value.

    `code` is the message code, and `get_timeout_ns` selects the timeout from a resource's policy.
    """
    return [
        (code, {"resources": names, "limit": format_time(get_timeout_ns(policy))})
        for policy, names in _group_by_policy(groups, get_timeout_ns)
    ]


def _group_by_policy(
    groups: Sequence[GroupDef], key: Callable[[ResourcePolicy], Hashable]
) -> list[tuple[ResourcePolicy, str]]:
    """Partition the non-address resources into sets whose policies give the same value of `key`.

    Returns:
        For each set, the policy of one member and the formatted names of all. The names are "" if there is only one
        set.
    """
    buckets: dict[Hashable, tuple[ResourcePolicy, list[str]]] = {}
    for group in groups:
        for resource in (r for r in group.resources if r.address is None):
            name = (
                resource.name
                if len(groups) == 1
                else format_message("explain-resource-in-group", resource=resource.name, group=group.display_name)
            )
            buckets.setdefault(key(resource.policy), (resource.policy, []))[1].append(name)
    if len(buckets) == 1:
        return [(policy, "") for policy, _ in buckets.values()]
    return [(policy, format_message("explain-subject", names=", ".join(names))) for policy, names in buckets.values()]


def list_custom_settings(group: GroupDef) -> Iterator[tuple[str, str]]:
    """Yield the name of each resource that has non-default settings, and those settings as "name value (default)"."""
    for resource in group.resources:
        changes = [
            f"{name} {value} ({default})"
            for name, value, default in _list_settings(resource.policy)
            if value != default
        ]
        if changes:
            yield resource.name, ", ".join(changes)


def _list_settings(policy: ResourcePolicy) -> Iterator[tuple[str, str, str]]:
    """Yield each setting's name in hbcore.yaml, its value and its default."""
    for name in POLICY_TIME_KEYS:
        value_ns, default_ns = getattr(policy, f"{name}_ns"), getattr(DEFAULT_RESOURCE_POLICY, f"{name}_ns")
        yield name, format_time(value_ns) if value_ns else "never", format_time(default_ns)
    for name in ("restarts", "on_fail", *POLICY_FLAGS):
        yield name, str(getattr(policy, name)).lower(), str(getattr(DEFAULT_RESOURCE_POLICY, name)).lower()
