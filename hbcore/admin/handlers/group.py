"""Add, edit and delete groups, with hbcored or Pacemaker."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.admin import fencing_offer
from hbcore.admin.change.cib import CibDraft, plan_cib_change
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change, plan_pacemaker_change
from hbcore.admin.groups import cib_editor, protection
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import ignore_unknown, make_rename_note
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import AddGroup, EditGroup, RemoveGroup
from hbcore.messages.coded_text import coded
from hbcore.pacemaker.cib import groups


@plan_change.register
def plan_add(request: AddGroup, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    old = editor.config
    editor.add_group(request)
    known = {group.name for group in old.groups}
    group = next((group for group in editor.config.groups if group.name not in known), None)
    offer, later_nodes = None, []
    if group is not None and request.storage_fencing != "no":
        offer = fencing_offer.make_offer(old, editor.config, group, context)
        later_nodes = fencing_offer.add_devices(editor, offer, context) if request.storage_fencing else []
    editor.notes += protection.list_hbcored_notes(old, editor.config)
    plan = editor.plan(try_checks=not request.force)
    if plan.running_on and not request.settings.prefer:  # a running service has its data on that node
        return plan_add(replace(request, settings=replace(request.settings, prefer=plan.running_on[0])), context)
    if offer is not None and group is not None and not request.storage_fencing:
        return fencing_offer.add_question(plan, offer, group)
    return fencing_offer.add_later_devices(plan, later_nodes, context)


@plan_change.register
def plan_edit(request: EditGroup, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    try:
        group = editor.find_group(request.group)
    except ControlError as error:
        names = editor.list_display_names()
        before = editor.files
        if error.code != "unknown-group" or request.settings.name not in names:
            raise
        editor.edit_group(names.index(request.settings.name), request)
        if editor.files != before:  # not a repeated rename, so the group with the new name may be an unrelated one
            raise
        editor.notes.append(make_rename_note(request, "hbcore.yaml"))
    else:
        old = editor.config
        editor.edit_group(group, request)
        editor.notes += protection.list_hbcored_notes(old, editor.config)
    return editor.plan(try_checks=not request.force)


@plan_change.register
def plan_remove(request: RemoveGroup, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    with ignore_unknown(editor.notes, "haresources"):
        editor.delete_group(editor.find_group(request.group), keep_comments=request.keep_comments)
    return editor.plan()


@plan_pacemaker_change.register
def plan_pacemaker_add(request: AddGroup, context: AdminContext) -> ChangePlan:
    if request.storage_fencing == "yes":
        raise ControlError("fencing-offer-refused", reason=coded("fencing-offer-pacemaker"))

    def add(draft: CibDraft) -> str:
        group = cib_editor.add_group(draft, request)
        draft.notes.extend(protection.list_pacemaker_notes(draft.cib, group))
        return group

    return plan_cib_change(context, add)


@plan_pacemaker_change.register
def plan_pacemaker_edit(request: EditGroup, context: AdminContext) -> ChangePlan:
    return plan_cib_change(context, lambda draft: cib_editor.edit_named_group(draft, request))


@plan_pacemaker_change.register
def plan_pacemaker_remove(request: RemoveGroup, context: AdminContext) -> ChangePlan:
    def remove(draft: CibDraft) -> str:
        with ignore_unknown(draft.notes, "CIB"):
            groups.delete(draft.cib, cib_editor.find_group(draft, request.group))
        return ""

    return plan_cib_change(context, remove)
