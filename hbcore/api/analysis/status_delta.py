"""Compute and apply the differences between statuses, for the history.

Values that fluctuate constantly, such as ages, counters and similar latencies, do not count as changes, so an idle
cluster records none. The functions are pure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from hbcore.api.schema.events import HistoryRecord, StatusDelta
from hbcore.api.schema.status import (
    CheckStatus,
    ClusterStatus,
    GroupStatus,
    LinkStatus,
    NodeStatus,
    PingNodeStatus,
    ReplicaStatus,
    ResourceStatus,
)

T = TypeVar("T", bound=msgspec.Struct)
TIME_TOLERANCE_S = 2.0  # timestamps are recomputed from ages, so they vary slightly between statuses
NEGLIGIBLE_RTT_MS = 5.0  # round-trip times below this count as equal
RTT_CHANGE_FACTOR = 4.0  # round-trip times that differ by less than this factor count as equal
RESYNC_STEP_PERCENT = 25  # the progress of a resync is rounded down to a multiple of this
REPLACED_FIELDS = (
    "quorum",
    "protection",
    "location_overrides",
    "pings",
    "state_overrides",
    "alarms",
    "acknowledged",
    "settings",
    "fence_devices",
    "checks",
    "replicas",
    "version",
    "accepted_risks",
    "label",
)


def stabilize(current: ClusterStatus, previous: ClusterStatus | None) -> ClusterStatus:
    """Return the status `current` without its constantly changing values, for comparison with `previous`.

    Counters and ages are cleared. Timestamps and latencies that have hardly changed keep their previous values.
    """
    links = {_link_key(item): item for item in previous.links} if previous else {}
    groups = {item.name: item for item in previous.groups} if previous else {}
    pings = {item.name: item for item in previous.pings} if previous else {}
    alarms = {(item.code, item.subject): item.since for item in previous.alarms} if previous else {}
    checks = {_check_key(item): item for item in previous.checks} if previous else {}
    return replace(
        current,
        generation=0,
        counters={},
        pending=0,
        reconciling=[],
        refusals=[],
        links=[_stabilize_link(item, links.get(_link_key(item))) for item in current.links],
        groups=[_stabilize_group(item, groups.get(item.name)) for item in current.groups],
        pings=[_stabilize_ping(item, pings.get(item.name)) for item in current.pings],
        alarms=[
            replace(item, since=_stabilize_time(item.since, alarms.get((item.code, item.subject))))
            for item in current.alarms
        ],
        # hbcored dates every periodic check, but Pacemaker only a change of the result.
        fence_devices=[
            item if current.is_pacemaker else replace(item, checked_at=None) for item in current.fence_devices
        ],
        checks=[checks.get(_check_key(item)) or _stabilize_check(item) for item in current.checks],
        replicas=[_stabilize_replica(item) for item in current.replicas],
    )


def compute_delta(previous: ClusterStatus, current: ClusterStatus) -> StatusDelta | None:
    """Return the changes between two stabilized statuses, or None if there are none.

    Raises:
        ValueError: The statuses do not have the same nodes, links and groups in the same order, the same DC
            and the same configuration change in progress.
    """
    if previous.coordinator != current.coordinator:
        raise ValueError("a delta cannot change the DC")
    if previous.applying != current.applying:
        raise ValueError("a delta cannot begin or end a configuration change")
    parts: dict[str, Any] = {
        "nodes": _find_changed(previous.nodes, current.nodes, _name_key),
        "links": _find_changed(previous.links, current.links, _link_key),
        "groups": _find_changed(previous.groups, current.groups, _name_key),
    }
    fields = {name: items for name, items in parts.items() if items}
    fields |= {name: value for name in REPLACED_FIELDS if (value := getattr(current, name)) != getattr(previous, name)}
    return StatusDelta(**fields) if fields else None


def apply_delta(previous: ClusterStatus, delta: StatusDelta, at: float) -> ClusterStatus:
    """Return the status that results from applying `delta` to `previous`, with the Unix time `at`."""
    replaced = {name: value for name in REPLACED_FIELDS if (value := getattr(delta, name)) is not None}
    return replace(
        previous,
        at=at,
        nodes=_merge_changed(previous.nodes, delta.nodes, _name_key),
        links=_merge_changed(previous.links, delta.links, _link_key),
        groups=_merge_changed(previous.groups, delta.groups, _name_key),
        **replaced,
    )


def replay_records(records: Sequence[HistoryRecord]) -> Iterator[tuple[HistoryRecord, ClusterStatus | None]]:
    """Yield each record with the status in effect after it, which is None before the first full status."""
    status: ClusterStatus | None = None
    for record in records:
        if record.snapshot is not None:
            status = record.snapshot
        elif record.changes is not None and status is not None:
            status = apply_delta(status, record.changes, record.at)
        yield record, status


def _name_key(item: NodeStatus | GroupStatus) -> str:
    return item.name


def _link_key(link: LinkStatus) -> str:
    return f"{link.name} {link.peer}"


def _check_key(check: CheckStatus) -> tuple[object, ...]:
    """Identify a check in its current state. Its output may differ with every run, so only the first is kept."""
    patroni = check.patroni and repr(_stabilize_check(check).patroni)
    return check.group, check.resource, check.name, check.state, check.since, patroni


def _stabilize_check(check: CheckStatus) -> CheckStatus:
    """Drop what changes with every run. The lag of a replica changes with every write."""
    if check.patroni is None:
        return replace(check, checked_at=None)
    members = [replace(member, lag_bytes=None) for member in check.patroni.members]
    return replace(check, checked_at=None, patroni=replace(check.patroni, members=members))


def _find_changed(previous: Sequence[T], current: Sequence[T], key: Callable[[T], str]) -> list[T]:
    if [key(item) for item in previous] != [key(item) for item in current]:
        raise ValueError("the statuses list different items")
    return [new for old, new in zip(previous, current, strict=True) if old != new]


def _merge_changed(previous: Sequence[T], changed: Sequence[T], key: Callable[[T], str]) -> list[T]:
    by_key = {key(item): item for item in changed}
    return [by_key.get(key(item), item) for item in previous]


def _stabilize_time(current: float, previous: float | None) -> float:
    return previous if previous is not None and abs(current - previous) < TIME_TOLERANCE_S else current


def _stabilize_rtt(current: float | None, previous: float | None) -> float | None:
    if current is None or previous is None:
        return current
    similar = max(current, previous) < NEGLIGIBLE_RTT_MS or max(current, previous) < RTT_CHANGE_FACTOR * min(
        current, previous
    )
    return previous if similar else current


def _stabilize_link(current: LinkStatus, previous: LinkStatus | None) -> LinkStatus:
    return replace(
        current, age_ms=None, late=0, rtt_ms=_stabilize_rtt(current.rtt_ms, previous.rtt_ms if previous else None)
    )


def _stabilize_ping(current: PingNodeStatus, previous: PingNodeStatus | None) -> PingNodeStatus:
    return replace(current, age_ms=None, rtt_ms=_stabilize_rtt(current.rtt_ms, previous.rtt_ms if previous else None))


def _stabilize_replica(current: ReplicaStatus) -> ReplicaStatus:
    """Drop what changes with every write to a disconnected primary, and all but the milestones of a resync."""
    percent = current.resync_percent
    return replace(current, out_of_sync_bytes=0, resync_percent=percent and percent - percent % RESYNC_STEP_PERCENT)


def _stabilize_group(current: GroupStatus, previous: GroupStatus | None) -> GroupStatus:
    resources = {resource.name: resource for resource in previous.resources} if previous else {}
    return replace(
        current,
        since=_stabilize_since(current, previous),
        resources=[_stabilize_resource(resource, resources) for resource in current.resources],
    )


def _stabilize_resource(current: ResourceStatus, previous: dict[str, ResourceStatus]) -> ResourceStatus:
    return replace(current, since=_stabilize_since(current, previous.get(current.name)))


def _stabilize_since(
    current: GroupStatus | ResourceStatus, previous: GroupStatus | ResourceStatus | None
) -> float | None:
    if current.since is None:
        return None
    return _stabilize_time(current.since, previous.since if previous else None)
