"""Show, check, replace and restore the configuration as a whole."""

from __future__ import annotations

from hbcore.admin.change.file_change import plan_file_change
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change
from hbcore.api.errors import ControlError
from hbcore.api.requests.config import RollBack, UndoChange
from hbcore.host.storage.config_versions import SHARED_FILES, StoredVersion, compute_shared_digest


@plan_change.register
def plan_undo(request: UndoChange, context: AdminContext) -> ChangePlan:
    current = context.read_files()
    newest = next(iter(context.store.list_versions()), None)
    if newest is None or not newest.command:
        raise ControlError("undo-nothing", path=context.config_dir)
    if compute_shared_digest(newest.files) != compute_shared_digest(current):
        raise ControlError("undo-changed", version=newest.number)
    return plan_rollback(RollBack(version=newest.number - 1), context)


@plan_change.register
def plan_rollback(request: RollBack, context: AdminContext) -> ChangePlan:
    current = context.read_files()
    target = _get_version(context, request.version)
    return plan_file_change(context, current, {**current, **{name: target.files[name] for name in SHARED_FILES}})


def _get_version(context: AdminContext, number: int) -> StoredVersion:
    match = next((version for version in context.store.list_versions() if version.number == number), None)
    if match is None:
        raise ControlError("no-version", number=number, path=context.config_dir)
    return match
