"""Add, change and remove single resources, with hbcored or Pacemaker."""

from __future__ import annotations

from hbcore.admin.change.cib import CibDraft, plan_cib_change
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change, plan_pacemaker_change
from hbcore.admin.groups import cib_editor
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import (
    decode_params,
    find_predecessor,
    ignore_unknown,
    is_in_position,
    make_instance_warning,
    parse_policy,
)
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import EditGroup
from hbcore.api.requests.resource import AddResource, DisableResource, EditResource, EnableResource, RemoveResource
from hbcore.config.edit import group_edit, yaml_edit
from hbcore.config.parsers.haresources import ADDRESS_KINDS
from hbcore.config.syntax.address import looks_like_ipv6
from hbcore.pacemaker.cib import meta


@plan_change.register
def plan_add(request: AddResource, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    params = decode_params(request.params)
    policy = parse_policy(request.policy)
    group = editor.find_group(request.group)
    members = editor.list_members(group)
    before = editor.files
    after = find_predecessor(request.after, members)
    current = group_edit.list_resources(before, group)
    for index, existing in enumerate(current):
        if editor.is_equivalent(existing, request.resource, params):
            editor.change_resources(group, replaced={index: existing}, given=request.group_settings, policy=policy)
            if editor.files != before or not is_in_position(index, after, members):
                raise ControlError("resource-exists", resource=members[index].name, group=request.group)
            return editor.plan()
    new = editor.store_spec(request.resource, None, params)
    editor.change_resources(group, added=[(after, new)], given=request.group_settings, policy=policy)
    # Report the names from before the change: they are the ones to use instead of making it.
    instances = [member.name for member, item in zip(members, current, strict=True) if item.agent == new.agent]
    if instances and new.agent not in ADDRESS_KINDS and not looks_like_ipv6(new.word):
        editor.notes.append(make_instance_warning(instances[0], request.group, "haresources"))
    return editor.plan()


@plan_change.register
def plan_edit(request: EditResource, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    group, index = editor.find_resource(request.resource, request.group)
    resource = group_edit.list_resources(editor.files, group)[index]
    if request.params:
        resource = editor.update_params(resource, decode_params(request.params))
    editor.change_resources(group, replaced={index: resource}, policy=parse_policy(request.policy))
    return editor.plan()


@plan_change.register
def plan_remove(request: RemoveResource, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    with ignore_unknown(editor.notes, "haresources"):
        group, index = editor.find_resource(request.resource, request.group)
        editor.change_resources(group, dropped=[index])
    return editor.plan()


@plan_change.register
def plan_disable(request: DisableResource, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    group, index = editor.find_resource(request.resource, request.group)
    if editor.list_groups()[group].resources[index].address is not None:
        raise ControlError("disable-address", resource=request.resource)
    path = group_edit.find_policy_path(editor.files, group, index)
    editor.yaml = yaml_edit.set_data(editor.yaml, (*path, "disabled"), "true")
    return editor.plan()


@plan_change.register
def plan_enable(request: EnableResource, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    group, last = editor.find_resource(request.resource, request.group)
    for index in range(last + 1):
        path = group_edit.find_policy_path(editor.files, group, index)
        editor.yaml = yaml_edit.remove_key(editor.yaml, (*path, "disabled"))
    return editor.plan()


@plan_pacemaker_change.register
def plan_pacemaker_add(request: AddResource, context: AdminContext) -> ChangePlan:
    return plan_cib_change(context, lambda draft: cib_editor.add_resource(draft, request))


@plan_pacemaker_change.register
def plan_pacemaker_edit(request: EditResource, context: AdminContext) -> ChangePlan:
    def update(draft: CibDraft) -> str:
        group, resource = cib_editor.find_resource(draft, request.resource, request.group)
        policy = parse_policy(request.policy, is_pacemaker=True)
        cib_editor.set_resource(draft, resource, decode_params(request.params), policy)
        return group

    return plan_cib_change(context, update)


@plan_pacemaker_change.register
def plan_pacemaker_remove(request: RemoveResource, context: AdminContext) -> ChangePlan:
    def remove(draft: CibDraft) -> str:
        with ignore_unknown(draft.notes, "CIB"):
            group, resource = cib_editor.find_resource(draft, request.resource, request.group)
            return cib_editor.edit_group(draft, group, EditGroup(group=group, drop=[resource]))
        return ""

    return plan_cib_change(context, remove)


@plan_pacemaker_change.register
def plan_pacemaker_disable(request: DisableResource, context: AdminContext) -> ChangePlan:
    def disable(draft: CibDraft) -> str:
        group, resource = cib_editor.find_resource(draft, request.resource, request.group)
        if "@" in request.resource:
            raise ControlError("pcmk-disable-instance", name=request.resource, group=group)
        meta.override_attribute(draft.cib, resource, "target-role", "Stopped")
        return group

    return plan_cib_change(context, disable)


@plan_pacemaker_change.register
def plan_pacemaker_enable(request: EnableResource, context: AdminContext) -> ChangePlan:
    def enable(draft: CibDraft) -> str:
        group, resource = cib_editor.find_resource(draft, request.resource, request.group)
        meta.enable_member(draft.cib, group, resource)
        return group

    return plan_cib_change(context, enable)
