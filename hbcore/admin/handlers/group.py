"""Add, edit and delete groups, with hbcored or Pacemaker."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.admin.change.cib import CibDraft, plan_cib_change
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change, plan_pacemaker_change
from hbcore.admin.groups import cib_editor, protection
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import ignore_unknown, make_rename_note
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import AddGroup, EditGroup, RemoveGroup
from hbcore.pacemaker.cib import groups


@plan_change.register
def plan_add(request: AddGroup, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    old = editor.config
    editor.add_group(request)
    editor.notes += protection.list_hbcored_notes(old, editor.config)
    plan = editor.plan(try_checks=not request.force)
    if plan.running_on and not request.settings.prefer:  # a running service has its data on that node
        return plan_add(replace(request, settings=replace(request.settings, prefer=plan.running_on[0])), context)
    return plan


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
