"""List, add and remove the constraints of groups, in hbcore.yaml or in Pacemaker's CIB."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from msgspec.structs import replace

from hbcore.admin import name_matching
from hbcore.admin.change.cib import CibDraft, plan_cib_change
from hbcore.admin.dispatch import AdminContext, ChangePlan, answer_query, plan_change, plan_pacemaker_change
from hbcore.admin.groups import cib_editor
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import ignore_unknown, make_absence_note, refuse_pacemaker_options
from hbcore.api.errors import ControlError
from hbcore.api.requests.constraint import (
    LOCATION_KINDS,
    AddConstraint,
    ConstraintInfo,
    ListConstraints,
    RemoveConstraint,
)
from hbcore.pacemaker import snapshot
from hbcore.pacemaker.cib import constraint_edit, groups, ids
from hbcore.pacemaker.cib.attributes import parse_score
from hbcore.pacemaker.cib.constraint_edit import Constraint


@answer_query.register
def list_constraints(request: ListConstraints, context: AdminContext) -> list[ConstraintInfo]:
    if context.is_pacemaker:
        return [_to_api(item) for item in constraint_edit.list_constraints(asyncio.run(snapshot.capture()).cib)]
    return GroupFileEditor(context).list_constraints()


@plan_change.register
def plan_add(request: AddConstraint, context: AdminContext) -> ChangePlan:
    refuse_pacemaker_options({"--role": request.role, "--other-role": request.other_role, "--score": request.score})
    editor = GroupFileEditor(context)
    wanted = _resolve_in_files(editor, request)
    if not _select_matches(editor.list_constraints(), wanted):
        editor.add_constraint(wanted)
    return editor.plan()


@plan_change.register
def plan_remove(request: RemoveConstraint, context: AdminContext) -> ChangePlan:
    refuse_pacemaker_options({"--id": request.id})
    editor = GroupFileEditor(context)
    with ignore_unknown(editor.notes, "hbcore.yaml"):
        for constraint in _select_matches(editor.list_constraints(), _resolve_in_files(editor, request)):
            editor.remove_constraint(constraint)
    return editor.plan()


@plan_pacemaker_change.register
def plan_pacemaker_add(request: AddConstraint, context: AdminContext) -> ChangePlan:
    def add(draft: CibDraft) -> str:
        default = _resolve_in_cib(draft, request)
        if request.other_role and request.kind in LOCATION_KINDS:
            raise ControlError("options-conflict", options=f"{request.kind}, --other-role")
        wanted = replace(
            default,
            role=request.role or default.role,
            other_role=request.other_role or default.other_role,
            score=parse_score(request.score) if request.score else default.score,
        )
        with ids.ensure_unique(draft.cib):
            constraint_edit.put_constraint(draft.cib, wanted, may_weaken=bool(request.score))
        return _find_constrained_group(draft, [wanted])

    return plan_cib_change(context, add)


@plan_pacemaker_change.register
def plan_pacemaker_remove(request: RemoveConstraint, context: AdminContext) -> ChangePlan:
    def remove(draft: CibDraft) -> str:
        constraints = constraint_edit.list_constraints(draft.cib)
        matches = []
        if not request.id:
            with ignore_unknown(draft.notes, "CIB"):
                wanted = _resolve_in_cib(draft, request)
                matches = [item for item in constraints if item.relates(wanted.group, wanted.kind, wanted.other)]
        elif request != RemoveConstraint(id=request.id):
            raise ControlError("usage-constraint-remove")
        elif not (matches := [item for item in constraints if item.id == request.id]):
            draft.notes.append(make_absence_note(ControlError("pcmk-no-constraint", id=request.id), "CIB"))
        for item in matches:
            constraint_edit.remove_constraint(draft.cib, item.id)
        return _find_constrained_group(draft, matches)

    return plan_cib_change(context, remove)


def _get_kind(request: AddConstraint | RemoveConstraint) -> str:
    if request.kind is None:
        raise ControlError("usage-constraint-remove")
    return request.kind


def _resolve_in_files(editor: GroupFileEditor, request: AddConstraint | RemoveConstraint) -> ConstraintInfo:
    """Resolve the groups to their display names. A constraint whose target no longer exists can still be named."""
    names = editor.list_display_names()
    kind = _get_kind(request)
    refuse_pacemaker_options({kind: kind in LOCATION_KINDS})
    wanted = ConstraintInfo(group=names[editor.find_group(request.group)], kind=kind, other=request.other)
    if wanted in editor.list_constraints():
        return wanted
    return ConstraintInfo(group=wanted.group, kind=wanted.kind, other=names[editor.find_group(request.other)])


def _resolve_in_cib(draft: CibDraft, request: AddConstraint | RemoveConstraint) -> Constraint:
    """Return the constraint with default roles and score. One for a node that no longer exists can still be named."""
    kind = _get_kind(request)
    group = cib_editor.find_constraint_subject(draft, request.group)
    if kind in LOCATION_KINDS:
        located = [item.other for item in constraint_edit.list_constraints(draft.cib) if item.kind == kind]
        nodes = list(dict.fromkeys([*draft.nodes, *(located if isinstance(request, RemoveConstraint) else ())]))
        other = name_matching.resolve_name("node", request.other, nodes, allow_prefix=False)
    else:
        other = cib_editor.find_constraint_subject(draft, request.other)
    return constraint_edit.build_constraint(draft.cib, group, kind, other)


def _find_constrained_group(draft: CibDraft, constraints: Sequence[Constraint]) -> str:
    """Return the group that the first constraint applies to; "" if there is none, as with a tag."""
    owners = {name: name for name in groups.list_names(draft.cib)} | groups.map_resources_to_groups(draft.cib)
    return owners.get(constraints[0].group, "") if constraints else ""


def _to_api(item: Constraint) -> ConstraintInfo:
    info = ConstraintInfo(group=item.group, kind=item.kind, other=item.other, id=item.id)
    if item.kind == constraint_edit.COMPLEX_KIND:
        return info
    other_role = "" if item.kind in LOCATION_KINDS else item.other_role
    return replace(info, role=item.role, other_role=other_role, score=constraint_edit.format_score(item.score))


def _select_matches(constraints: Sequence[ConstraintInfo], wanted: ConstraintInfo) -> list[ConstraintInfo]:
    """Return the constraints that mean the same as `wanted`. Anti-colocation has no direction."""
    pairs = [(wanted.group, wanted.other), *([(wanted.other, wanted.group)] if wanted.kind == "prefers-apart" else [])]
    return [item for item in constraints if item.kind == wanted.kind and (item.group, item.other) in pairs]
