"""Edit the real servers in ldirectord.cf on all nodes."""

from __future__ import annotations

from collections.abc import Callable

from hbcore.admin.change.file_change import plan_file_change
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change
from hbcore.admin.groups.settings import make_absence_note
from hbcore.api.errors import ControlError
from hbcore.api.requests.load_balancer import AddServer, DrainServer, RemoveServer, RestoreServer
from hbcore.config.edit import ldirectord_edit
from hbcore.file_text import decode_text, encode_text
from hbcore.host.storage.config_versions import LDIRECTORD_CF


@plan_change.register
def plan_drain(request: DrainServer, context: AdminContext) -> ChangePlan:
    return _plan_edit(context, lambda text: ldirectord_edit.drain_server(text, request.server, request.service))


@plan_change.register
def plan_restore(request: RestoreServer, context: AdminContext) -> ChangePlan:
    return _plan_edit(context, lambda text: ldirectord_edit.restore_server(text, request.server, request.service))


@plan_change.register
def plan_add(request: AddServer, context: AdminContext) -> ChangePlan:
    return _plan_edit(
        context,
        lambda text: ldirectord_edit.add_server(text, request.server, request.service, request.forward, request.weight),
    )


@plan_change.register
def plan_remove(request: RemoveServer, context: AdminContext) -> ChangePlan:
    try:
        return _plan_edit(context, lambda text: ldirectord_edit.remove_server(text, request.server, request.service))
    except ControlError as error:
        if error.code != "lvs-no-server":
            raise
        return _plan_edit(context, lambda text: text).add_findings([make_absence_note(error, LDIRECTORD_CF)])


def _plan_edit(context: AdminContext, edit: Callable[[str], str]) -> ChangePlan:
    path = context.config_dir / LDIRECTORD_CF
    before = context.read_files()
    if (data := before[LDIRECTORD_CF]) is None:
        raise ControlError("lvs-no-file", path=path)
    try:
        text = edit(decode_text(data))
    except ldirectord_edit.LvsEditError as error:
        raise ControlError(error.code, path=path, **error.message_args) from None
    return plan_file_change(context, before, {**before, LDIRECTORD_CF: encode_text(text, data)})
