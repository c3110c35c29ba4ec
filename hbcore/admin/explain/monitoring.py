"""How resources are monitored, for hbctl explain. Resources with equal settings share one sentence.

Owns which of them do, and what hbcore.yaml says otherwise. Invariant: what fares as all others is not named; an address
is not asked after by a script, so it is none of these. Must not know the sentences.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence

from hbcore.config.syntax.values import format_time
from hbcore.messages import format_message
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, GroupDef, OnFail, ResourcePolicy

Said = tuple[str, Mapping[str, object]]  # a code of words with its arguments


def failing(groups: Sequence[GroupDef]) -> list[Said]:
    """What follows when a service dies."""
    return [_failing(care, who) for care, who in _alike(groups, _fate)]


def _fate(care: ResourcePolicy) -> Hashable:
    if not care.monitor_ns:
        return ()
    return care.monitor_ns, care.on_fail, (care.restarts, care.forget_ns) if care.on_fail is OnFail.RESTART else ()


def _failing(care: ResourcePolicy, who: str) -> Said:
    args = {
        "who": who,
        "every": format_time(care.monitor_ns),
        "restarts": care.restarts,
        "forget": format_time(care.forget_ns),
    }
    if not care.monitor_ns:
        return "x-service-never", args
    if care.on_fail is OnFail.IGNORE:
        return "x-service-ignore", args
    if care.on_fail is OnFail.MOVE or not care.restarts:
        return "x-service-move", args
    return "x-service", args


def hanging(code: str, groups: Sequence[GroupDef], limit: Callable[[ResourcePolicy], int]) -> list[Said]:
    """When an operation that does not end has failed. `limit`: nanoseconds."""
    return [(code, {"who": who, "limit": format_time(limit(care))}) for care, who in _alike(groups, limit)]


def _alike(groups: Sequence[GroupDef], by: Callable[[ResourcePolicy], Hashable]) -> list[tuple[ResourcePolicy, str]]:
    """For each group of resources with equal settings one of them, and the names of all, "" for every one."""
    found: dict[Hashable, tuple[ResourcePolicy, list[str]]] = {}
    for group in groups:
        for resource in (r for r in group.resources if r.address is None):
            name = (
                resource.name
                if len(groups) == 1
                else format_message("explain-of", resource=resource.name, group=group.name)
            )
            found.setdefault(by(resource.policy), (resource.policy, []))[1].append(name)
    if len(found) == 1:
        return [(care, "") for care, _ in found.values()]
    return [(care, format_message("explain-who", names=", ".join(names))) for care, names in found.values()]


def own(group: GroupDef) -> Iterator[tuple[str, str]]:
    """A resource, and what hbcore.yaml changes for it, with the defaults in brackets."""
    for resource in group.resources:
        listed = [f"{name} {mine} ({ours})" for name, mine, ours in _fields(resource.policy) if mine != ours]
        if listed:
            yield resource.name, ", ".join(listed)


def _fields(care: ResourcePolicy) -> Iterator[tuple[str, str, str]]:
    """By hbcore.yaml's names."""
    for name in ("monitor", "start", "stop", "status", "forget"):
        mine, ours = getattr(care, f"{name}_ns"), getattr(DEFAULT_RESOURCE_POLICY, f"{name}_ns")
        yield name, format_time(mine) if mine else "never", format_time(ours)
    yield "restarts", str(care.restarts), str(DEFAULT_RESOURCE_POLICY.restarts)
    yield "on_fail", str(care.on_fail), str(DEFAULT_RESOURCE_POLICY.on_fail)
