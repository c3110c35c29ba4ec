"""Compare the copies of a group's DRBD resources, and resolve a split brain in the direction that the operator names.

The node that receives the request examines both copies, and then has each node do its own part. The "victim", whose
copy is discarded, arms `--discard-my-data`, waits for the resync and disarms the flag on failure, all in one job of its
own. A lost connection between the nodes therefore cannot leave the flag armed.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Literal, TypeVar

from msgspec.structs import replace

from hbcore.admin import local_daemon, name_matching, split_brain
from hbcore.admin.change.rollout import Rollout, query_peers
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback, answer_query, apply_change, plan_change
from hbcore.api.client.last_command import get_invoking_user
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.drbd import (
    CompareCopies,
    CopyComparison,
    NodeCopy,
    RecoverSplitBrain,
    ResourceCopy,
    VolumeCopy,
    format_amount,
)
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.api.schema.events import RecoveryEventParams
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.drbd import recovery, state
from hbcore.drbd.details import ReplicaDetails
from hbcore.drbd.tools import DrbdError
from hbcore.messages.coded_text import coded
from hbcore.model.replication import DiskState
from hbcore.paths import get_runtime_dir

CONNECT_TIMEOUT_S = 45.0  # for the other node's part, and for several of DRBD's attempts (connect-int is 10 s)
FOLLOW_S = 30.0  # how long the progress of a resync is reported; a large one takes hours
QUERY_RETRY_S = 30.0  # how long a query that times out is repeated
POLL_INTERVAL_S = 1.0
MAX_EVENTS = 1000
ACTIVE_STATES = ("started", "starting", "stopping", "blocked")
ARMED_CODE = "recover-waiting"  # the victim's progress message after which the survivor connects

T = TypeVar("T")
PartRunner = Callable[[ProgressCallback], ApplyResult]


# -- Comparing ---------------------------------------------------------------------------------------------------------


@answer_query.register
def compare_copies(request: CompareCopies, context: AdminContext) -> CopyComparison:
    status, group = _find_group(request.group)
    if context.local_only:
        return CopyComparison(group=group.display_name, copies=[_examine_this_node(status, group)])
    copies = _examine_both_nodes(status, group)
    comparison = CopyComparison(group=group.display_name, copies=copies)
    try:
        _require_examined(status, group, copies)
    except ControlError as error:
        return replace(comparison, summary=error.message)
    if not (diverged := split_brain.list_diverged(*copies)):
        return replace(comparison, summary=make_message("recover-no-split-brain", group=group.display_name))
    requests = (RecoverSplitBrain(group=group.display_name, discard=copy.node) for copy in copies)
    return replace(
        comparison,
        diverged=diverged,
        summary=make_message("recover-choose", resources=", ".join(diverged)),
        commands={choice.discard: choice.format_command() for choice in requests},
    )


def _find_group(given: str) -> tuple[ClusterStatus, GroupStatus]:
    status = local_daemon.get_status()
    name = name_matching.resolve_cluster_group(given, status, allow_prefix=False)
    group = next(group for group in status.groups if group.name == name)
    if not status.list_group_replicas(group):
        raise ControlError("group-no-drbd", group=group.display_name)
    return status, group


def _list_resources(status: ClusterStatus, group: GroupStatus) -> list[str]:
    return list(dict.fromkeys(replica.resource for replica in status.list_group_replicas(group)))


def _examine_both_nodes(status: ClusterStatus, group: GroupStatus) -> list[NodeCopy]:
    nodes = sorted({replica.node for replica in status.list_group_replicas(group)})
    peers = [node for node in nodes if node != status.node]
    replies = query_peers(Rollout(get_runtime_dir(), status), peers, CompareCopies(group=group.name))

    def get_copy(node: str) -> NodeCopy:
        if node == status.node:
            return _examine_this_node(status, group)
        if isinstance(reply := replies[node], ControlError):
            is_down = reply.code == "query-node-down"
            return NodeCopy(node=node, error=make_message("recover-node-down") if is_down else reply.message)
        missing = NodeCopy(node=node, error=make_message("recover-node-down"))
        return next((copy for copy in reply.copies if copy.node == node), missing)

    return list(map(get_copy, nodes))


def _examine_this_node(status: ClusterStatus, group: GroupStatus) -> NodeCopy:
    try:
        resources = [_examine_resource(name) for name in _list_resources(status, group)]
    except ControlError as error:
        return NodeCopy(node=status.node, error=error.message)
    started_at = stopped_at = None
    for event in local_daemon.query(lambda client: client.get_events(limit=MAX_EVENTS)):
        if (event.node, event.subject, event.code) == (status.node, group.name, "group-started"):
            started_at = event.at
            stopped_at = None
        elif (event.node, event.subject, event.code) == (status.node, group.name, "group-stopped"):
            stopped_at = event.at
    return NodeCopy(
        node=status.node,
        runs_group=group.node == status.node and group.state in ACTIVE_STATES,
        started_at=started_at,
        stopped_at=stopped_at,
        resources=resources,
    )


def _examine_resource(name: str) -> ResourceCopy:
    details = _read_details(name)
    has_disks = details.state.disk not in (DiskState.DISKLESS, DiskState.UNKNOWN)
    return ResourceCopy(
        resource=name,
        role=details.role,
        disk=details.state.disk.value,
        connection=details.connection,
        connected=details.state.connected,
        changed_bytes=details.out_of_sync_bytes,
        policies=_run(recovery.read_policies, name),
        volumes=_list_volumes(name) if has_disks else [],
    )


def _list_volumes(name: str) -> list[VolumeCopy]:
    return [
        VolumeCopy(
            device=volume.device,
            backing_device=volume.backing_device,
            generation=list(volume.generation),
            consistent=volume.consistent,
        )
        for volume in _run(recovery.read_volumes, name)
    ]


def _read_details(name: str) -> ReplicaDetails:
    return _run(state.read_state, name)


def _run(function: Callable[[str], Coroutine[Any, Any, T]], name: str) -> T:
    """Call an idempotent function of `hbcore.drbd` for the resource `name`. Raise ControlError if it fails.

    A query can time out on a busy host. That must not abort a recovery.
    """
    deadline = time.monotonic() + QUERY_RETRY_S
    while True:
        try:
            return asyncio.run(function(name))
        except DrbdError as error:
            if error.code != "drbd-query-timeout" or time.monotonic() > deadline:
                raise ControlError(error.code, name=name, **error.arguments) from None


def _require_examined(status: ClusterStatus, group: GroupStatus, copies: Sequence[NodeCopy]) -> None:
    for copy in copies:
        if copy.error is not None:
            resources = " ".join(_list_resources(status, group))
            raise ControlError("recover-unreachable", node=copy.node, error=copy.error.coded, resources=resources)
        split_brain.require_disks(copy)


# -- The whole recovery ------------------------------------------------------------------------------------------------


@plan_change.register
def plan_recovery(request: RecoverSplitBrain, context: AdminContext) -> ChangePlan:
    status, group = _find_group(request.group)
    nodes = sorted({replica.node for replica in status.list_group_replicas(group)})
    discard = name_matching.resolve_name("node", request.discard, [n.name for n in status.nodes], allow_prefix=False)
    if discard not in nodes:
        raise ControlError("recover-no-copy", node=discard, group=group.display_name, nodes=", ".join(nodes))
    if context.local_only:
        return _plan_local_part(status, group, context, is_victim=discard == status.node)
    copies = _examine_both_nodes(status, group)
    _require_examined(status, group, copies)
    victim, survivor = sorted(copies, key=lambda copy: copy.node != discard)
    split_brain.require_recoverable(group.display_name, victim, survivor)
    digests = {copy.node: split_brain.compute_digest(copy, is_discarded=copy is victim) for copy in copies}
    part = RecoverSplitBrain(group=group.name, discard=discard)

    def run_part(node: str, on_progress: ProgressCallback) -> ApplyResult:
        if node == status.node:
            return apply_change(part, replace(context, local_only=True), digests[node], on_progress)
        try:
            rollout = Rollout(get_runtime_dir(), status)
            return rollout.apply_on_peer(node, part, digests[node], on_progress, wait=context.wait)
        except ControlError as error:  # the job may have run
            return ApplyResult(changed=True, refusal=error.message)

    def log(stage: Literal["confirmed", "resolved", "failed"]) -> None:
        user = context.user or get_invoking_user()
        params = RecoveryEventParams(
            stage=stage, group=group.name, discarded=discard, kept=survivor.node, by=user, reason=context.reason
        )
        local_daemon.call(lambda client: client.log_recovery(params))

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        log("confirmed")  # nothing is discarded unless this is on record
        result = _run_parts(partial(run_part, discard), partial(run_part, survivor.node), on_progress)
        with contextlib.suppress(ControlError):
            log("failed" if result.refusal else "resolved")
        if result.refusal is not None:
            return result
        code = "recover-in-sync" if result.details.get("in_sync") else "recover-resync-continues"
        messages = [make_message(code, discarded=discard, kept=survivor.node)]
        if group.target_state == "stopped":
            messages.append(make_message("recover-start-group", group=group.display_name))
        return replace(result, messages=messages)

    preview = replace(_build_preview(victim, survivor), command=context.command, base="".join(digests.values()))
    hazard = Hazard(message=make_message("hazard-discard", node=victim.node), name=victim.node)
    return ChangePlan(preview, apply, "recover-changed").add_hazard(hazard)


def _build_preview(victim: NodeCopy, survivor: NodeCopy) -> DraftResult:
    steps = []
    devices = []
    for item in (item for item in victim.resources if not item.connected):
        backing = [volume.backing_device for volume in item.volumes]
        args = {"resource": item.resource, "devices": ", ".join(backing), "amount": format_amount(item.changed_bytes)}
        steps.append(make_message("recover-step-discard", node=victim.node, **args))
        devices += backing
    steps.append(make_message("recover-step-resync", node=survivor.node))
    findings = [
        _make_finding("warning", "recover-loses-writes", node=victim.node),
        _make_finding("warning", "recover-back-up", node=victim.node, devices=", ".join(devices)),
        *(
            _make_finding("note", "recover-keeps-outdated", node=survivor.node, disk=item.disk)
            for item in survivor.resources
            if item.disk != DiskState.UP_TO_DATE
        ),
    ]
    return DraftResult(
        command="",
        steps=steps,
        findings={"": findings},
        details={"discarded": victim, "kept": survivor},
    )


def _make_finding(severity: Literal["note", "warning"], code: str, **args: str) -> ConfigFinding:
    return ConfigFinding(severity=severity, code=code, text=coded(code, **args), location="DRBD")


def _run_parts(run_victim: PartRunner, run_survivor: PartRunner, on_progress: ProgressCallback) -> ApplyResult:
    """Run the victim's part and, while that waits for the connection, the survivor's.

    If the survivor connected first, DRBD could detect the split brain again and drop the connection.
    """
    armed_or_done = threading.Event()
    survivor = ApplyResult()

    def relay(message: Message) -> None:
        on_progress(message)
        if message.code == ARMED_CODE:
            armed_or_done.set()

    with ThreadPoolExecutor(1) as pool:
        victim = pool.submit(run_victim, relay)
        victim.add_done_callback(lambda _: armed_or_done.set())
        armed_or_done.wait()
        if not victim.done():
            survivor = run_survivor(on_progress)
        result = victim.result()
    if result.refusal is not None and result.refusal.code == "recover-no-connection" and survivor.refusal is not None:
        return replace(result, refusal=survivor.refusal)
    return result


# -- One node's part ---------------------------------------------------------------------------------------------------


def _plan_local_part(
    status: ClusterStatus, group: GroupStatus, context: AdminContext, *, is_victim: bool
) -> ChangePlan:
    copy = _examine_this_node(status, group)
    _require_examined(status, group, [copy])
    if is_victim:
        split_brain.require_discardable(group.display_name, copy)
        step = make_message(ARMED_CODE, node=copy.node)
        apply = partial(_discard_copy, copy, context.wait)
    else:
        split_brain.require_usable(copy)
        step = make_message("recover-connecting", node=copy.node)
        apply = partial(_connect_copy, copy)
    base = split_brain.compute_digest(copy, is_discarded=is_victim)
    return ChangePlan(DraftResult(command=context.command, steps=[step], base=base), apply, "recover-changed")


def _connect_copy(copy: NodeCopy, on_progress: ProgressCallback) -> ApplyResult:
    on_progress(make_message("recover-connecting", node=copy.node))
    for item in copy.resources:
        _run(recovery.connect, item.resource)
    return ApplyResult(changed=True)


def _discard_copy(copy: NodeCopy, follow: bool, on_progress: ProgressCallback) -> ApplyResult:
    resources = [item for item in copy.resources if not item.connected]
    names = [item.resource for item in resources]
    try:
        try:
            for name in names:
                _run(recovery.arm_discard, name)
            on_progress(make_message(ARMED_CODE, node=copy.node))
            _await_resync(copy.node, resources)
        except BaseException:
            _disarm(copy.node, names)
            raise
        is_in_sync = _follow_resync(copy.node, names, FOLLOW_S if follow else 0.0, on_progress)
    except ControlError as error:
        return ApplyResult(changed=True, refusal=error.message)
    return ApplyResult(changed=True, details={"in_sync": is_in_sync})


def _await_resync(node: str, before: Sequence[ResourceCopy]) -> None:
    """Wait until this node is, or has been, the target of a resync. Raise ControlError otherwise."""
    deadline = time.monotonic() + CONNECT_TIMEOUT_S
    while True:
        is_last_attempt = time.monotonic() > deadline
        current = [_read_details(item.resource) for item in before]
        if any(now.state.connected and now.state.peer_disk is DiskState.INCONSISTENT for now in current):
            raise ControlError("recover-wrong-direction", node=node)
        if all(now.state.is_peer_in_sync for now in current):
            if any(map(_has_new_generation, before)):  # only a target gives up its own
                return
            if all(now.connection == "Connected" for now in current):
                raise ControlError("recover-wrong-direction", node=node)
        elif any(now.is_standalone for now in current):
            raise ControlError("recover-refused", node=node)
        elif any(now.state.primary and not now.state.connected for now in current):
            raise ControlError("recover-promoted", node=node)
        if is_last_attempt:
            raise ControlError("recover-no-connection", node=node, seconds=f"{CONNECT_TIMEOUT_S:g}")
        time.sleep(POLL_INTERVAL_S)


def _has_new_generation(before: ResourceCopy) -> bool:
    volumes = zip(before.volumes, _list_volumes(before.resource), strict=False)
    return any(split_brain.list_generations(old)[0] != split_brain.list_generations(new)[0] for old, new in volumes)


def _disarm(node: str, names: Sequence[str]) -> None:
    """Make sure that no later connection discards the copy. Raise ControlError if that fails for any resource."""
    failure = None
    for name in names:
        try:
            _run(recovery.disarm_discard, name)
        except ControlError as error:
            failure = ControlError("recover-still-armed", node=node, resource=name, error=error)
    if failure is not None:
        raise failure


def _follow_resync(node: str, names: Sequence[str], limit_s: float, on_progress: ProgressCallback) -> bool:
    """Report the progress for at most `limit_s`, and return whether the resync has finished."""
    deadline = time.monotonic() + limit_s
    reported = -1
    while True:
        current = list(map(_read_details, names))
        if not all(now.state.connected for now in current):
            raise ControlError("recover-resync-interrupted", node=node)
        pending = [now.resync_percent or 0.0 for now in current if now.state.disk is not DiskState.UP_TO_DATE]
        if not pending or time.monotonic() >= deadline:
            return not pending
        if (percent := int(min(pending))) != reported:
            reported = percent
            on_progress(make_message("recover-resyncing", node=node, percent=percent))
        time.sleep(POLL_INTERVAL_S)
