"""Plan a roll, and make this node join, resume or abandon one, with hbcored or Pacemaker."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable

from msgspec.structs import replace

from hbcore.admin import local_daemon
from hbcore.admin.dispatch import (
    AdminContext,
    ChangePlan,
    ProgressCallback,
    answer_query,
    plan_change,
    plan_pacemaker_change,
)
from hbcore.admin.roll import host, storage
from hbcore.api.client.public import ApiClient
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.roll import (
    AbandonRoll,
    DescribeRoll,
    JoinRoll,
    PreviewRoll,
    ResumeRoll,
    RollOptions,
    RollPlan,
    RollRecord,
    RollReport,
)
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard

PREVIEW_TIMEOUT_S = 300.0  # Pacemaker's scheduler runs several times for each node


@answer_query.register
def preview_roll(request: PreviewRoll, context: AdminContext) -> RollPlan:
    from hbcore.admin.roll import planning  # `DescribeRoll` is sent every second, and must not load this

    host.require_root()

    async def plan(client: ApiClient) -> RollPlan:
        return await planning.plan_roll(client, request.options)

    return local_daemon.query(plan, timeout_s=PREVIEW_TIMEOUT_S)


@answer_query.register
def describe_roll(request: DescribeRoll, context: AdminContext) -> RollReport:
    host.require_root()
    if not storage.has_record():
        return RollReport()
    with storage.lock():
        is_active = host.is_worker_running()  # first, in case the worker ends in between
        record = storage.read_record()
    if record is None or request.offset is None:
        return RollReport(record=record, is_active=is_active)
    log, offset, has_more = storage.read_log(request.offset if request.id == record.id else 0)
    return RollReport(record=record, is_active=is_active, log=log, offset=offset, has_more=has_more)


@plan_change.register
@plan_pacemaker_change.register
def plan_join(request: JoinRoll, context: AdminContext) -> ChangePlan:
    host.require_root()
    plan = request.plan
    _require_valid(plan.options)
    status = local_daemon.get_status()
    if (status.cluster, status.node) != (plan.cluster, request.node) or plan.order.count(request.node) != 1:
        raise ControlError("nodes-wrong-host", host=request.node, node=status.node, cluster=plan.cluster)
    if plan.options.reboot:
        host.require_reboot(request.node)
    if not context.is_pacemaker and len(plan.order) > 1:
        _require_tunnel(plan.order[plan.order.index(request.node) - 1])

    def build_record() -> RollRecord:
        earlier = storage.read_record()
        if host.is_worker_running() or not (earlier is None or earlier.is_over or earlier.id == request.replaces):
            raise ControlError("roll-in-progress", node=request.node)
        return RollRecord(
            id=request.id,
            node=request.node,
            plan=plan,
            is_pacemaker=context.is_pacemaker,
            by=context.user or os.environ.get("SUDO_USER") or os.environ.get("USER", ""),
            reason=context.reason,
            started_at=time.time(),
        )

    return _plan_worker_start(build_record, context)


def _require_valid(options: RollOptions) -> None:
    if not (options.run or options.reboot):
        raise ControlError("roll-nothing-to-do")
    if b"\0" in options.run:
        raise ControlError("roll-bad-command")
    options.require_no_password()


def _require_tunnel(node: str) -> None:
    """Raise ControlError unless this node's worker could see the other one's progress."""
    from hbcore.admin.roll import signals

    asyncio.run(signals.describe_peer(node))


@plan_change.register
@plan_pacemaker_change.register
def plan_resume(request: ResumeRoll, context: AdminContext) -> ChangePlan:
    host.require_root()

    def build_record() -> RollRecord:
        record = _require_record(request.id)
        if record.is_over:
            raise ControlError("roll-none")
        if host.is_worker_running() or request.attempt <= record.attempt:
            raise ControlError("roll-still-active", node=record.node)
        return replace(record, attempt=request.attempt, has_begun=False, failure=None, obstacle=None)

    return _plan_worker_start(build_record, context)


def _plan_worker_start(build_record: Callable[[], RollRecord], context: AdminContext) -> ChangePlan:
    """Plan storing a record and starting its worker. `build_record` decides again under the lock."""
    planned = build_record()

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        with storage.lock():
            record = build_record()
            if record.attempt == 1:
                storage.clear_log()
            storage.write_record(record)
            host.start_worker(record.node)
        return ApplyResult(changed=True)

    preview = DraftResult(command=context.command, steps=[make_message("roll-join-step", node=planned.node)])
    hazard = Hazard(message=make_message("roll-hazard"), name=planned.plan.cluster)
    return ChangePlan(preview, apply).add_hazard(hazard)


@plan_change.register
@plan_pacemaker_change.register
def plan_abandon(request: AbandonRoll, context: AdminContext) -> ChangePlan:
    host.require_root()
    node = _require_record(request.id).node

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        with storage.lock():
            storage.write_record(replace(_require_record(request.id), is_abandoned=True))
        return ApplyResult(changed=True)

    return ChangePlan(DraftResult(command=context.command, steps=[make_message("roll-leave-step", node=node)]), apply)


def _require_record(roll_id: str) -> RollRecord:
    record = storage.read_record()
    if record is None or record.id != roll_id:
        raise ControlError("roll-none")
    return record
