"""A status as what changed since the one before, and back.

Owns what counts as a change. Invariant: what alters all the time (ages, counters, latencies of the same size) is none,
so that a cluster at rest has nothing to write down. Pure. Must not know where it is kept.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from hbcore.api.schema import Changes, Group, Link, Node, Ping, Record, Resource, Status

T = TypeVar("T", bound=msgspec.Struct)
SAME_S = 2.0  # a moment is told anew from the age of something, a little differently each time
SAME_MS = 5.0  # latencies below this are alike
TIMES = 4.0  # and so are two of which one is not so many times the other
WHOLE = ("quorum", "protection", "rules", "pings", "standing", "alarms", "acknowledged", "values", "power", "version")


def steady(now: Status, before: Status | None) -> Status:
    """`now`, with the values of `before` where they differ only as they always do."""
    links = {_link_key(one): one for one in before.links} if before else {}
    groups = {one.name: one for one in before.groups} if before else {}
    pings = {one.name: one for one in before.pings} if before else {}
    alarms = {(one.code, one.about): one.since for one in before.alarms} if before else {}
    return replace(
        now, generation=0, counters={}, pending=0,
        links=[_steady_link(one, links.get(_link_key(one))) for one in now.links],
        groups=[_steady_group(one, groups.get(one.name)) for one in now.groups],
        pings=[_steady_ping(one, pings.get(one.name)) for one in now.pings],
        alarms=[replace(one, since=_moment(one.since, alarms.get((one.code, one.about)))) for one in now.alarms],
        power=[replace(one, asked=None) for one in now.power],
    )  # fmt: skip


def changes(before: Status, now: Status) -> Changes | None:
    """None where nothing changed. Raises ValueError where they have not got the same nodes, links and groups."""
    parts: dict[str, Any] = {
        "nodes": _differing(before.nodes, now.nodes, _name),
        "links": _differing(before.links, now.links, _link_key),
        "groups": _differing(before.groups, now.groups, _name),
    }
    found = {name: some for name, some in parts.items() if some}
    found |= {name: value for name in WHOLE if (value := getattr(now, name)) != getattr(before, name)}
    return Changes(**found) if found else None


def after(before: Status, changed: Changes, at: float) -> Status:
    """The status that `changed` was made from."""
    whole = {name: value for name in WHOLE if (value := getattr(changed, name)) is not None}
    return replace(
        before, at=at,
        nodes=_merged(before.nodes, changed.nodes, _name),
        links=_merged(before.links, changed.links, _link_key),
        groups=_merged(before.groups, changed.groups, _name),
        **whole,
    )  # fmt: skip


def statuses(records: Sequence[Record]) -> Iterator[tuple[Record, Status | None]]:
    """Each record with the status after it; None where there is none yet."""
    now: Status | None = None
    for record in records:
        if record.whole is not None:
            now = record.whole
        elif record.changes is not None and now is not None:
            now = after(now, record.changes, record.at)
        yield record, now


def _name(one: Node | Group) -> str:
    return one.name


def _link_key(one: Link) -> str:
    return f"{one.name} {one.peer}"


def _differing(before: Sequence[T], now: Sequence[T], key: Callable[[T], str]) -> list[T]:
    if [key(one) for one in before] != [key(one) for one in now]:
        raise ValueError("another cluster")
    return [new for old, new in zip(before, now, strict=True) if old != new]


def _merged(before: Sequence[T], changed: Sequence[T], key: Callable[[T], str]) -> list[T]:
    new = {key(one): one for one in changed}
    return [new.get(key(one), one) for one in before]


def _moment(now: float, before: float | None) -> float:
    return before if before is not None and abs(now - before) < SAME_S else now


def _latency(now: float | None, before: float | None) -> float | None:
    if now is None or before is None:
        return now
    alike = max(now, before) < SAME_MS or max(now, before) < TIMES * min(now, before)
    return before if alike else now


def _steady_link(now: Link, before: Link | None) -> Link:
    return replace(now, age_ms=None, late=0, rtt_ms=_latency(now.rtt_ms, before.rtt_ms if before else None))


def _steady_ping(now: Ping, before: Ping | None) -> Ping:
    return replace(now, age_ms=None, rtt_ms=_latency(now.rtt_ms, before.rtt_ms if before else None))


def _steady_group(now: Group, before: Group | None) -> Group:
    resources = {one.name: one for one in before.resources} if before else {}
    return replace(
        now, since=_since(now, before), resources=[_steady_resource(one, resources) for one in now.resources]
    )


def _steady_resource(now: Resource, before: dict[str, Resource]) -> Resource:
    return replace(now, since=_since(now, before.get(now.name)))


def _since(now: Group | Resource, before: Group | Resource | None) -> float | None:
    return _moment(now.since, before.since if before else None) if now.since is not None else None
