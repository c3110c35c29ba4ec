"""List, add and remove the constraints between groups, in hbcore.yaml or in Pacemaker's CIB."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from xml.etree.ElementTree import Element

from hbcore.admin.change.cib import CibDraft, plan_cib_change
from hbcore.admin.dispatch import AdminContext, ChangePlan, answer_query, plan_change, plan_pacemaker_change
from hbcore.admin.groups import cib_editor
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import ignore_unknown
from hbcore.api.errors import ControlError
from hbcore.api.requests.constraint import AddConstraint, ConstraintInfo, ListConstraints, RemoveConstraint
from hbcore.pacemaker import snapshot
from hbcore.pacemaker.cib import constraint_edit, groups


@answer_query.register
def list_constraints(request: ListConstraints, context: AdminContext) -> list[ConstraintInfo]:
    if context.is_pacemaker:
        return _list_in_cib(asyncio.run(snapshot.capture()).cib)
    return GroupFileEditor(context).list_constraints()


@plan_change.register
def plan_add(request: AddConstraint, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    wanted = _resolve_in_files(editor, request)
    if not _select_matches(editor.list_constraints(), wanted):
        editor.add_constraint(wanted)
    return editor.plan()


@plan_change.register
def plan_remove(request: RemoveConstraint, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    with ignore_unknown(editor.notes, "hbcore.yaml"):
        for constraint in _select_matches(editor.list_constraints(), _resolve_in_files(editor, request)):
            editor.remove_constraint(constraint)
    return editor.plan()


@plan_pacemaker_change.register
def plan_pacemaker_add(request: AddConstraint, context: AdminContext) -> ChangePlan:
    def add(draft: CibDraft) -> str:
        wanted = _resolve_in_cib(draft, request)
        if wanted.group == wanted.other:
            raise ControlError("constraint-self-reference", kind=wanted.kind, group=wanted.group)
        if not _select_matches(_list_in_cib(draft.cib), wanted):
            groups.add_constraint(draft.cib, wanted.group, wanted.kind, wanted.other)
        return groups.map_resources_to_groups(draft.cib).get(wanted.group, wanted.group)

    return plan_cib_change(context, add)


@plan_pacemaker_change.register
def plan_pacemaker_remove(request: RemoveConstraint, context: AdminContext) -> ChangePlan:
    def remove(draft: CibDraft) -> str:
        with ignore_unknown(draft.notes, "CIB"):
            wanted = _resolve_in_cib(draft, request)
            for constraint in _select_matches(_list_in_cib(draft.cib), wanted):
                constraint_edit.remove_constraint(draft.cib, constraint.id)
            return groups.map_resources_to_groups(draft.cib).get(wanted.group, wanted.group)
        return ""

    return plan_cib_change(context, remove)


def _resolve_in_files(editor: GroupFileEditor, request: AddConstraint | RemoveConstraint) -> ConstraintInfo:
    """Resolve the groups to their display names. A constraint whose target no longer exists can still be named."""
    names = editor.list_display_names()
    wanted = ConstraintInfo(group=names[editor.find_group(request.group)], kind=request.kind, other=request.other)
    if wanted in editor.list_constraints():
        return wanted
    return ConstraintInfo(group=wanted.group, kind=wanted.kind, other=names[editor.find_group(request.other)])


def _resolve_in_cib(draft: CibDraft, request: AddConstraint | RemoveConstraint) -> ConstraintInfo:
    group, other = (cib_editor.find_constraint_subject(draft, name) for name in (request.group, request.other))
    return ConstraintInfo(group=group, kind=request.kind, other=other)


def _list_in_cib(cib: Element) -> list[ConstraintInfo]:
    return [
        ConstraintInfo(group=names[0], kind=kind or "other", other=" ".join(names[1:]), id=constraint_id)
        for constraint_id, kind, names in constraint_edit.list_relations(cib)
    ]


def _select_matches(constraints: Sequence[ConstraintInfo], wanted: ConstraintInfo) -> list[ConstraintInfo]:
    """Return the constraints that mean the same as `wanted`. Anti-colocation has no direction."""
    pairs = [(wanted.group, wanted.other), *([(wanted.other, wanted.group)] if wanted.kind == "never-with" else [])]
    return [item for item in constraints if item.kind == wanted.kind and (item.group, item.other) in pairs]
