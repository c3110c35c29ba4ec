"""Accept risks and revoke acceptances, by editing `accepted_risks` in hbcore.yaml."""

from __future__ import annotations

import time

from hbcore.admin import local_daemon
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import make_finding
from hbcore.api.analysis.risks import RISK_NAMES, Risk, list_risks
from hbcore.api.client.last_command import get_invoking_user
from hbcore.api.errors import ControlError
from hbcore.api.requests.risk import AcceptRisks, RevokeRiskAcceptance
from hbcore.api.server.connection import sanitize_reason
from hbcore.config.edit import yaml_edit
from hbcore.config.parsers.accepted_risks import SECTION


@plan_change.register
def plan_accept(request: AcceptRisks, context: AdminContext) -> ChangePlan:
    reason = " ".join(sanitize_reason(request.reason).split())
    if not reason:
        raise ControlError("risk-reason-required")
    editor = GroupFileEditor(context)
    current = {risk.name: risk for risk in list_risks(local_daemon.get_status()) if risk.state != "resolved"}
    for name in request.risks:
        if name not in current:
            raise ControlError("risk-not-present", risk=name, names=", ".join(current) or "-")
        _accept(editor, current[name], reason, context.user or get_invoking_user())
    return editor.plan()


def _accept(editor: GroupFileEditor, risk: Risk, reason: str, user: str) -> None:
    """Extend the risk's entry to what it affects now. Earlier coverage stays: another node may have reported it."""
    path = (SECTION, risk.name)
    old = {key: yaml_edit.list_items(editor.yaml, (*path, key)) for key in ("nodes", "groups")}
    coverage = {
        "nodes": list(dict.fromkeys((*old["nodes"], *risk.nodes))),
        "groups": list(dict.fromkeys((*old["groups"], *risk.groups))),
    }
    if coverage == old and yaml_edit.get_data(editor.yaml, (*path, "reason")) == reason:
        return
    entry: dict[str, yaml_edit.YamlData] = {"reason": reason, **coverage, "by": user, "date": time.strftime("%Y-%m-%d")}
    for key, value in entry.items():
        if value:
            editor.yaml = yaml_edit.set_data(editor.yaml, (*path, key), value)
    editor.notes.append(make_finding("note", "risk-display-only", risk=risk.name))


@plan_change.register
def plan_revoke(request: RevokeRiskAcceptance, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    accepted = list(yaml_edit.get_data(editor.yaml, (SECTION,)) or {})
    for name in request.risks:
        if name in accepted:
            editor.yaml = yaml_edit.remove_key(editor.yaml, (SECTION, name))
        elif name in RISK_NAMES:
            editor.notes.append(make_finding("note", "risk-not-accepted", risk=name))
        else:
            raise ControlError("risk-unknown", risk=name, names=", ".join(accepted) or "-")
    return editor.plan()
