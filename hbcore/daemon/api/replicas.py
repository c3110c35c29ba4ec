"""Describe the DRBD replicas for the cluster status."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from hbcore.api.schema import Message, ReplicaStatus, ReplicationState
from hbcore.drbd.details import ReplicaDetails
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.state import EngineState
from hbcore.model.replication import DiskState

# The connection states of a resync, including its preparation, each with the state that the other node then has.
_RESYNC_PAIRS = {
    "SyncSource": "SyncTarget",
    "PausedSyncS": "PausedSyncT",
    "StartingSyncS": "StartingSyncT",
    "WFBitMapS": "WFBitMapT",
}
_RESYNC_STATES = frozenset({*_RESYNC_PAIRS, *_RESYNC_PAIRS.values(), "WFSyncUUID"})
_PAIRS = {**_RESYNC_PAIRS, "VerifyS": "VerifyT", "Ahead": "Behind"}
_PEER_CONNECTIONS = {**_PAIRS, **{target: source for source, target in _PAIRS.items()}, "WFSyncUUID": "WFBitMapS"}


def classify_replica(details: ReplicaDetails) -> ReplicationState:
    """Return the value for `ReplicaStatus.state`."""
    replica = details.state
    if replica.disk is DiskState.UNKNOWN:
        return "unknown"
    if replica.split_brain:
        return "split-brain"
    if replica.suspended:
        return "suspended"
    if not replica.connected:
        return "down" if details.role == "Down" else "disconnected"
    if details.connection in _RESYNC_STATES:
        return "resyncing"
    return "in-sync" if replica.disk is replica.peer_disk is DiskState.UP_TO_DATE else "degraded"


def build_replicas(state: EngineState, details: Mapping[str, ReplicaDetails]) -> Iterator[ReplicaStatus]:
    """Yield both replicas of each DRBD resource. `details` has the local state of those that have been read."""
    for group in state.groups.values():
        for replica in group.replicas:
            local = None if state.is_witness else details.get(replica.name)
            promoter = next(item.name for item in group.definition.resources if item.drbd_resource == replica.name)
            for node in group.definition.prefer:
                unknown = ReplicaStatus(node=node, group=group.name, resource=replica.name, promoted_by=promoter)
                if local is not None and node == state.node_name:
                    yield _describe_local_replica(unknown, replica, local)
                elif local is not None and local.state.disk is not DiskState.UNKNOWN:
                    yield _describe_peer_replica(unknown, state.node_name, local)
                else:
                    yield unknown


def _describe_local_replica(unknown: ReplicaStatus, replica: Replica, details: ReplicaDetails) -> ReplicaStatus:
    return ReplicaStatus(  # `replace` would not separate the code of `error` from its text
        node=unknown.node,
        group=unknown.group,
        resource=unknown.resource,
        promoted_by=unknown.promoted_by,
        reported_by=unknown.node,
        state=classify_replica(details),
        role=details.role,
        disk=(DiskState.CONSISTENT if replica.unverified else details.state.disk).value,
        connection=details.connection,
        resync_percent=details.resync_percent,
        out_of_sync_bytes=details.out_of_sync_bytes,
        devices=list(details.devices),
        suspended=details.state.suspended,
        split_brain=details.state.split_brain,
        protected=details.state.protected,
        config_problems=[Message(code="drbd-unprotected", text=problem) for problem in details.config_problems],
        error=details.error,
    )


def _describe_peer_replica(unknown: ReplicaStatus, observer: str, local: ReplicaDetails) -> ReplicaStatus:
    """Return the peer's replica as the local DRBD sees it. Without a connection, that is at most its exclusion."""
    seen = local.state
    return replace(
        unknown,
        reported_by=observer,
        state=classify_replica(local) if seen.connected and not seen.suspended else "unknown",
        role=local.peer_role if seen.connected else "Unknown",
        disk=(seen.peer_disk if seen.connected or seen.is_peer_excluded else DiskState.UNKNOWN).value,
        connection=_PEER_CONNECTIONS.get(local.connection, local.connection) if seen.connected else "",
        resync_percent=local.resync_percent,
    )
