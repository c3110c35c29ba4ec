"""Set, try and remove the health checks of resources and groups in hbcore.yaml.

A resource's check is written inline. A group's checks are definitions in the top-level `checks` section, which the
group lists by name.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping

from hbcore.admin.dispatch import AdminContext, ChangePlan, answer_query, plan_change
from hbcore.admin.groups.checks import CheckData, list_changes, parse_target
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import ignore_unknown, make_absence_note
from hbcore.agents.script import build_environment
from hbcore.api.errors import ControlError
from hbcore.api.requests.health_check import SetGroupCheck, SetResourceCheck, TrialResult, TryCheck
from hbcore.api.schema.base import Message
from hbcore.config.load import parse_draft
from hbcore.host.procfs import omit_logs_on_shares
from hbcore.model.config import CheckDef, CheckKind, ClusterConfig
from hbcore.paths import get_local_node_name, get_runtime_dir

_MAX_NAME_PREFIX_CHARS = 50  # leaves room for the kind within `hbcore.config.parsers.checks.NAME_PATTERN`


@plan_change.register
def plan_resource_check(request: SetResourceCheck, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    if request.remove:
        with ignore_unknown(editor.notes, "haresources"):
            editor.set_resource_check(*editor.find_resource(request.resource, request.group), None)
    else:
        editor.set_resource_check(*editor.find_resource(request.resource, request.group), list_changes(request.check))
    return editor.plan(try_checks=not request.force)


@plan_change.register
def plan_group_check(request: SetGroupCheck, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    group = editor.find_group(request.group)
    changes = list_changes(request.check)
    used = editor.list_group_checks(group)
    if request.remove:
        if (name := _select_check(request, used)) in used:
            editor.set_group_check(group, name, None)
        elif used:
            error = ControlError("check-not-in-group", group=request.group, known=", ".join(used))
            editor.notes.append(make_absence_note(error, "hbcore.yaml"))
    elif request.name or changes or not (used and request.all_fail):
        name = _select_check(request, used) or _choose_name(editor.list_display_names()[group], parse_target(changes))
        editor.set_group_check(group, name, changes)
    editor.set_all_fail(group, request.all_fail)
    return editor.plan(try_checks=not request.force)


@answer_query.register
def try_check(request: TryCheck, context: AdminContext) -> TrialResult:
    # These are slow to load.
    from hbcore.checker.protocol import CheckerSetup
    from hbcore.checker.service import run_once
    from hbcore.checks.base import CheckNotRunError
    from hbcore.daemon.monitors.checks import PID_DIR_NAME, describe_result
    from hbcore.daemon.monitors.secrets import learn_secrets

    node = get_local_node_name()
    files = context.store.read_files()
    config = parse_draft({**files, "haresources": request.haresources, "hbcore.yaml": request.yaml})
    check = _find_check(config, request)
    for version in (parse_draft(files), config):
        learn_secrets(version, node, context.config_dir)
    pid_dir = get_runtime_dir() / PID_DIR_NAME
    pid_dir.mkdir(mode=0o700, exist_ok=True)
    environment = build_environment(node, context.config_dir, omit_logs_on_shares(config.log_options))
    setup = CheckerSetup(environment, str(pid_dir), expects_http=check.kind is CheckKind.HTTP)
    try:
        result = asyncio.run(run_once(setup, check))
    except CheckNotRunError as error:
        raise ControlError("server-not-checked", reason=error) from None
    output = Message(code=result.code, text=describe_result(result.code, result.args))
    return TrialResult(passed=result.ok, output=output)


def _find_check(config: ClusterConfig, request: TryCheck) -> CheckDef:
    for group in config.groups:
        if group.name != request.group:
            continue
        checks = group.checks
        if request.resource:
            checks = tuple(item.check for item in group.resources if item.check and item.name == request.resource)
        for check in checks:
            if check.name == request.name:
                return check
    raise ControlError("draft-invalid", reason=request.name)


def _select_check(request: SetGroupCheck, used: Mapping[str, CheckData]) -> str:
    """Return the name of the check that a request refers to, or "" if it matches none of the group's checks."""
    if request.name:
        return request.name
    target = parse_target(list_changes(request.check))
    matches = [name for name, data in used.items() if target.items() <= data.items()]
    if len(matches) > 1:
        raise ControlError("check-ambiguous", group=request.group, known=", ".join(matches))
    return matches[0] if matches else ""


def _choose_name(group: str, target: CheckData) -> str:
    prefix = re.sub(r"[^A-Za-z0-9_.]+", "-", group).strip("-.")[:_MAX_NAME_PREFIX_CHARS]
    return "-".join((prefix, *target))
