"""Describe the DRBD replicas for the cluster status, and raise the alarms about them.

A node raises alarms only about what its own DRBD reports. The other nodes learn of them from `alarm_summary`. No alarm
includes the progress of a resync, so that its text is stable.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from hbcore.api.analysis.alarms import RaiseAlarm
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ReplicaStatus, ReplicationState
from hbcore.drbd.details import ReplicaDetails
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.policy import replication
from hbcore.engine.policy.replication_rules import ExclusionStep, decide_exclusion
from hbcore.engine.state import EngineState
from hbcore.messages.coded_text import coded
from hbcore.model.replication import DiskState

# The connection states of a resync, including its preparation, each with the state that the other node then has.
_RESYNC_PAIRS = {
    "SyncSource": "SyncTarget",
    "PausedSyncS": "PausedSyncT",
    "StartingSyncS": "StartingSyncT",
    "WFBitMapS": "WFBitMapT",
}
_RESYNC_STATES = frozenset({*_RESYNC_PAIRS, *_RESYNC_PAIRS.values(), "WFSyncUUID"})
_CONNECTION_PAIRS = {**_RESYNC_PAIRS, "VerifyS": "VerifyT", "Ahead": "Behind"}
_PEER_CONNECTIONS = {
    **_CONNECTION_PAIRS,
    **{target: source for source, target in _CONNECTION_PAIRS.items()},
    "WFSyncUUID": "WFBitMapS",
}
_DISK_RANKS = {disk: rank for rank, disk in enumerate(DiskState)}  # 0 is the best


def classify_replica(details: ReplicaDetails) -> ReplicationState:
    """Return the value for `ReplicaStatus.state`."""
    replica = details.state
    if replica.disk is DiskState.UNKNOWN:
        return "unknown"
    if replica.split_brain:
        return "split-brain"
    if replica.suspended:
        return "io-suspended"
    if not replica.connected:
        return "down" if details.is_down else "disconnected"
    if replica.is_in_sync and not details.out_of_sync_bytes:
        return "in-sync"
    return "resyncing" if _is_resyncing(details) else "degraded"


def _is_resyncing(details: ReplicaDetails) -> bool:
    return details.state.is_resyncing or details.connection in _RESYNC_STATES


def build_replicas(state: EngineState, details: Mapping[str, ReplicaDetails]) -> Iterator[ReplicaStatus]:
    """Yield both replicas of each DRBD resource. `details` has the local state of those that have been read."""
    for group in state.groups.values():
        for replica in group.replicas:
            local = details.get(replica.name) if state.node_name in group.definition.prefer else None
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


def list_unread_resources(state: EngineState, group: Group, details: Mapping[str, ReplicaDetails]) -> list[str]:
    """Return the group's DRBD resources for which this node has neither a state nor an error."""
    replicas = group.replicas if state.node_name in group.definition.prefer else ()
    local = {replica.name: details.get(replica.name) for replica in replicas}
    return [
        name
        for name, item in local.items()
        if item is None or (item.state.disk is DiskState.UNKNOWN and not item.error)
    ]


# -- Alarms ------------------------------------------------------------------------------------------------------------


def add_replica_alarms(
    state: EngineState, group: Group, details: Mapping[str, ReplicaDetails], now_ns: int, alarm: RaiseAlarm
) -> None:
    """Raise the alarms about the group's replicas. Resources with the same problem share one alarm."""
    problems: dict[str, tuple[dict[str, str], list[str]]] = {}
    for replica in group.replicas:
        if replica.name in details:
            for code, args in _find_problems(state, group, replica, details[replica.name], now_ns):
                problems.setdefault(code, (args, []))[1].append(replica.name)
    for code, (args, names) in problems.items():
        nodes = {"node": state.node_name, "peer": replication.find_peer(state, group).name}
        subject = {"group": group.definition.display_name, "resource": abbreviate_names(names)}
        alarm(code, group.name, **subject | nodes | args)


def _find_problems(
    state: EngineState, group: Group, replica: Replica, details: ReplicaDetails, now_ns: int
) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield the code and further arguments of each alarm about one replica."""
    local = details.state
    peer = replication.find_peer(state, group).name
    if local.suspended or replica.is_handler_waiting:
        code = "alarm-drbd-suspended" if local.suspended else "alarm-drbd-promotion-waits"
        yield code, {"reason": coded(_explain_wait(state, group, replica, now_ns), peer=peer)}
    if details.error:
        code = "alarm-drbd-unknown" if local.disk is DiskState.UNKNOWN else "alarm-drbd-config"
        yield code, {"error": details.error}
    if local.disk is DiskState.UNKNOWN:
        return
    if local.split_brain:
        yield "alarm-drbd-split-brain", {}
    elif details.is_cut_off_from_data:
        yield "alarm-drbd-no-data", {"disk": local.disk.value}
    elif details.is_down:
        yield "alarm-drbd-down", {}
    elif not local.connected:
        yield "alarm-drbd-standalone" if details.is_standalone else "alarm-drbd-disconnected", {}
    elif not local.is_in_sync:
        # Both nodes name the one with the worse disk.
        worse = state.node_name if _DISK_RANKS[local.disk] >= _DISK_RANKS[local.peer_disk] else peer
        disk = local.disk if worse == state.node_name else local.peer_disk
        if disk is DiskState.DISKLESS:
            yield "alarm-drbd-diskless", {"node": worse}
        elif _is_resyncing(details):
            yield "alarm-drbd-resync", {"node": worse}
        else:
            yield "alarm-drbd-not-in-sync", {"node": worse, "disk": disk.value}
    elif details.out_of_sync_bytes:  # DRBD calls both disks UpToDate nevertheless
        yield "alarm-drbd-blocks-differ", {}


def _explain_wait(state: EngineState, group: Group, replica: Replica, now_ns: int) -> str:
    """Return the code of the message that says what the fence-peer handler is waiting for."""
    if not replica.is_handler_waiting:
        return "drbd-wait-no-handler"
    inputs = replication.collect_inputs(state, group, replica, now_ns)
    step = decide_exclusion(inputs)
    if step is ExclusionStep.ASK_PEER:
        return "drbd-wait-answer"
    if step is ExclusionStep.FENCE:
        return "drbd-wait-fencing" if state.maintenance_of(group.name) is None else "drbd-wait-maintenance"
    if inputs.replica.disk is DiskState.UNKNOWN:
        return "drbd-wait-state"
    return "drbd-wait-silence" if inputs.allow_stale else "drbd-wait-confirmation"
