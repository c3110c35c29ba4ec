"""Derive what `hbctl` and the TUI show about DRBD replicas."""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.api.schema.status import ClusterStatus, GroupStatus, ReplicaStatus, ReplicationState
from hbcore.messages import format_message

_WORST_FIRST: tuple[ReplicationState, ...] = (
    "split-brain",
    "io-suspended",
    "down",
    "disconnected",
    "degraded",
    "resyncing",
    "unknown",
    "in-sync",
)


def find_worst_replica(replicas: Iterable[ReplicaStatus]) -> ReplicaStatus | None:
    """Return the replica whose state describes all of them, or None if there are none."""
    return min(replicas, key=lambda item: (_WORST_FIRST.index(item.state), item.resync_percent or 0), default=None)


def list_resource_replicas(status: ClusterStatus, group: GroupStatus, resource: str) -> list[ReplicaStatus]:
    """Return the replicas that a resource of the group promotes. Only `drbddisk::NAME` has any."""
    return [item for item in status.list_group_replicas(group) if item.promoted_by == resource]


def format_progress(replica: ReplicaStatus) -> str:
    """Return the progress of a resync, rounded down so that 100% means complete; "" if none is running."""
    return "" if replica.resync_percent is None else f"{int(replica.resync_percent)}%"


def list_replica_notes(replica: ReplicaStatus, *, with_config: bool) -> list[str]:
    """Return why a replica's values are missing or second-hand, and optionally the problems of its configuration."""
    if not replica.reported_by:
        return [format_message("replica-no-report", node=replica.node)]
    if not replica.is_own_report:
        return [format_message("replica-seen-from", node=replica.reported_by)]
    problems = [problem.text for problem in replica.config_problems if with_config]
    return [replica.error, *problems] if replica.error else problems
