"""Take part in a migration to Pacemaker. The handlers serve both backends, because the host changes sides halfway."""

from __future__ import annotations

import os

from hbcore.admin.dispatch import (
    AdminContext,
    ChangePlan,
    ProgressCallback,
    answer_query,
    plan_change,
    plan_pacemaker_change,
    run_query,
)
from hbcore.admin.migration import preflight, steps, storage
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.host import DescribeNode, NodeDescription
from hbcore.api.requests.migration import (
    BeginMigration,
    ExportHandover,
    HandoverExport,
    InspectMigration,
    NodeMigrationState,
    RunMigrationStep,
)
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.config.load import parse_draft
from hbcore.host.storage.migration_files import RETIRED_FILE
from hbcore.messages.coded_text import coded
from hbcore.paths import get_config_dir, get_local_node_name


def _require_root(context: AdminContext) -> None:
    if os.geteuid() != 0:
        raise ControlError("not-permitted", coded("root-only"))
    if context.config_dir.resolve() != get_config_dir().resolve():
        raise ControlError("migration-unknown", node=get_local_node_name())


@answer_query.register
def inspect_migration(request: InspectMigration, context: AdminContext) -> NodeMigrationState:
    _require_root(context)
    record = storage.read_record()
    retired = storage.read_record(RETIRED_FILE)
    if (known := record or retired) is None:
        if context.is_pacemaker:
            raise ControlError("pcmk-already-manages")
        description = run_query(DescribeNode(), context)
    else:
        plan = known.plan
        description = NodeDescription(
            node=get_local_node_name(), cluster=plan.cluster, nodes=plan.nodes, is_running=False
        )
    addresses = [] if retired else preflight.list_link_addresses(parse_draft(context.store.read_files()))
    return NodeMigrationState(description=description, record=record, is_retired=bool(retired), addresses=addresses)


@answer_query.register
def export_handover(request: ExportHandover, context: AdminContext) -> HandoverExport:
    _require_root(context)
    return preflight.export_handover(request.addresses, trusts_witnesses=request.trusts_witnesses)


@plan_change.register
@plan_pacemaker_change.register
def plan_begin(request: BeginMigration, context: AdminContext) -> ChangePlan:
    _require_root(context)
    steps.check_begin(request)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        steps.begin(request)
        return ApplyResult(changed=True)

    return ChangePlan(_build_preview("record", context), apply)


@plan_change.register
@plan_pacemaker_change.register
def plan_step(request: RunMigrationStep, context: AdminContext) -> ChangePlan:
    _require_root(context)
    steps.check_step(request)
    return ChangePlan(
        _build_preview(request.step, context), lambda _: ApplyResult(changed=True, messages=steps.run_step(request))
    )


def _build_preview(step: str, context: AdminContext) -> DraftResult:
    message = make_message(f"migration-step-{step}", nodes=get_local_node_name())
    return DraftResult(command=context.command, steps=[message])
