"""Set and remove the health checks of resources and groups in hbcore.yaml.

A resource's check is written inline. A group's checks are definitions in the top-level `checks` section, which the
group lists by name. Validation of the resulting file reports invalid targets.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import ignore_unknown, make_absence_note, make_finding, parse_duration
from hbcore.api.errors import ControlError
from hbcore.api.requests.health_check import CheckSettings, SetGroupCheck, SetResourceCheck
from hbcore.config.edit import group_edit, yaml_edit
from hbcore.config.parsers.checks import KINDS

CheckData = dict[str, str]  # a definition, by key in hbcore.yaml
TARGET_OPTIONS = "--http, --tcp, --exec, --systemd, --link"
_MAX_NAME_PREFIX_CHARS = 50  # leaves room for the kind within `hbcore.config.parsers.checks.NAME_PATTERN`


@plan_change.register
def plan_resource_check(request: SetResourceCheck, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    if request.remove:
        with ignore_unknown(editor.notes, "haresources"):
            editor.yaml = yaml_edit.remove_key(editor.yaml, _find_check_path(editor, request))
        return editor.plan()
    path = _find_check_path(editor, request)
    old = yaml_edit.get_data(editor.yaml, path) or {}
    if isinstance(old, str):  # others may use this definition too, so a changed one becomes the resource's own
        old = yaml_edit.get_data(editor.yaml, ("checks", old))
    if (new := _update_definition(old, request.check)) != old:
        editor.yaml = yaml_edit.set_data(editor.yaml, path, new)
    return editor.plan()


def _find_check_path(editor: GroupFileEditor, request: SetResourceCheck) -> tuple[str, ...]:
    return *group_edit.find_policy_path(editor.files, *editor.find_resource(request.resource, request.group)), "check"


@plan_change.register
def plan_group_check(request: SetGroupCheck, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    group = editor.find_group(request.group)
    group_path = ("groups", editor.list_groups()[group].name)
    list_path, all_fail_path = (*group_path, "checks"), (*group_path, "all_fail")
    used = {
        name: yaml_edit.get_data(editor.yaml, ("checks", name)) for name in yaml_edit.list_items(editor.yaml, list_path)
    }
    if request.remove:
        if (name := _select_check(request, used)) in used:
            editor.yaml = yaml_edit.remove_item(editor.yaml, list_path, list(used).index(name))
        elif used:
            error = ControlError("check-not-in-group", group=request.group, known=", ".join(used))
            editor.notes.append(make_absence_note(error, "hbcore.yaml"))
    elif request.name or request.check != CheckSettings() or not (used and request.all_fail):
        name = _select_check(request, used) or _choose_name(editor.list_display_names()[group], request.check)
        old = yaml_edit.get_data(editor.yaml, ("checks", name)) or {}
        new = _update_definition(old, request.check)
        if old and new != old and name not in used:
            raise ControlError("check-name-used", name=name)
        if new != old and (others := _list_other_users(editor, name, group)):
            editor.notes.append(make_finding("warning", "check-shared", name=name, groups=", ".join(others)))
        editor.yaml = yaml_edit.add_item(yaml_edit.set_data(editor.yaml, ("checks", name), new), list_path, name)
    if not yaml_edit.has_key(editor.yaml, list_path):
        editor.yaml = yaml_edit.remove_key(editor.yaml, all_fail_path)
    elif request.all_fail:
        editor.yaml = yaml_edit.set_data(editor.yaml, all_fail_path, request.all_fail)
    return editor.plan()


def _list_other_users(editor: GroupFileEditor, check: str, group: int) -> list[str]:
    """Return the display names of the groups other than `group` that use a check."""
    users, names = group_edit.map_check_users(editor.yaml).get(check, ()), editor.list_display_names()
    return [names[n] for n, line in enumerate(editor.list_groups()) if n != group and line.name in users]


def _select_check(request: SetGroupCheck, used: Mapping[str, CheckData]) -> str:
    """Return the name of the check that a request refers to, or "" if it matches none of the group's checks."""
    if request.name:
        return request.name
    target = _parse_target(request.check)
    matches = [name for name, data in used.items() if target.items() <= data.items()]
    if len(matches) > 1:
        raise ControlError("check-ambiguous", group=request.group, known=", ".join(matches))
    return matches[0] if matches else ""


def _choose_name(group: str, given: CheckSettings) -> str:
    prefix = re.sub(r"[^A-Za-z0-9_.]+", "-", group).strip("-.")[:_MAX_NAME_PREFIX_CHARS]
    return "-".join((prefix, *_parse_target(given)))


def _parse_target(given: CheckSettings) -> CheckData:
    """Return the kind and the target, or {} if none is given."""
    tcp = f"127.0.0.1:{given.tcp}" if given.tcp and given.tcp.isdigit() else given.tcp
    targets = {"http": given.http, "tcp": tcp, "run": given.exec, "systemd": given.systemd, "link": given.link}
    target = {kind: value for kind, value in targets.items() if value is not None}
    if len(target) > 1:
        raise ControlError("options-conflict", options=TARGET_OPTIONS)
    return target


def _update_definition(old: CheckData, given: CheckSettings) -> CheckData:
    """Return a definition with the given settings. Raises ControlError if it would have no target."""
    target = _parse_target(given) or {kind: old[kind] for kind in KINDS if kind in old}
    if not target:
        raise ControlError("check-no-target", options=TARGET_OPTIONS)
    changes = {
        "interval": given.interval and parse_duration(given.interval, "--interval"),
        "timeout": given.timeout and parse_duration(given.timeout, "--timeout"),
        "rise": given.rise,
        "fall": given.fall,
        "user": given.user if "run" in target else given.user or "",
    }
    kept = {key: value for key, value in old.items() if key not in KINDS}
    merged = kept | {key: str(value) for key, value in changes.items() if value is not None}
    return target | {key: value for key, value in merged.items() if value}
