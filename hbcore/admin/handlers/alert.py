"""List, add, remove and test the recipients of alerts.

A recipient's URL is a shared secret, and hbcore.yaml holds only its path, from which the recipient's name is derived.
"""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Iterable, Sequence

from hbcore.admin.change.rollout import Rollout, query_peers
from hbcore.admin.check.preflight import get_local_node_name
from hbcore.admin.dispatch import AdminContext, ChangePlan, answer_query, plan_change, plan_pacemaker_change
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import make_absence_note, make_finding
from hbcore.alerts import delivery
from hbcore.alerts.compose import AlertMessage, DeliveryRequest
from hbcore.api.errors import ControlError
from hbcore.api.requests.alert import (
    AddAlertRecipient,
    AlertRecipient,
    ListAlertRecipients,
    RemoveAlertRecipient,
    SendTestAlert,
)
from hbcore.config.edit import yaml_edit
from hbcore.config.parsers.alert_targets import URL
from hbcore.messages import format_message
from hbcore.messages.coded_text import with_ref
from hbcore.model.config import SECRETS_DIR, AlertTarget, is_shared_secret

PATH = ("alerts", "to")
_STORED_PATH = re.compile(rf"{SECRETS_DIR}/alert-([\w-]+)\.[0-9a-f]+")


def _derive_name(entry: str) -> str:
    """Return the name of an entry of `alerts.to`. A URL is hashed, because it may contain a token."""
    if match := _STORED_PATH.fullmatch(entry):
        return match[1]
    if entry.startswith("/") or is_shared_secret(entry):
        return entry
    return f"url-{hashlib.sha256(entry.encode()).hexdigest()[:6]}"


def _expand(targets: Sequence[AlertTarget], context: AdminContext) -> list[tuple[str, AlertTarget]]:
    """Return each URL with the name of its entry."""
    return [
        (_derive_name(target.to), expanded)
        for target in targets
        for expanded in delivery.expand_targets([target], context.config_dir)
    ]


def _make_unknown_error(entries: Iterable[str]) -> ControlError:
    """Return the error for an unknown name. The name is not repeated, in case a URL was given instead."""
    names = ", ".join(map(_derive_name, entries))
    return ControlError("alert-unknown", names=names) if names else ControlError("alert-none")


@answer_query.register
def list_recipients(request: ListAlertRecipients, context: AdminContext) -> list[AlertRecipient]:
    if context.is_pacemaker:
        raise ControlError("pcmk-use-instead", command="pcs alert config")
    recipients, node = [], get_local_node_name()
    for name, target in _expand(context.load_draft()[0].alerts, context):
        label = location = delivery.format_location(target.location)
        error = ""
        try:
            label = delivery.parse_destination(target).label
        except delivery.InvalidAlertTargetError as invalid:
            error = invalid.args[0]
        recipients.append(AlertRecipient(name=name, node=node, location=location, target=label, error=error))
    return recipients


@answer_query.register
def send_test(request: SendTestAlert, context: AdminContext) -> list[AlertRecipient]:
    if context.is_pacemaker:
        raise ControlError("pcmk-no-alert-test")
    config, node = context.load_draft()[0], get_local_node_name()
    targets = tuple(target for target in config.alerts if request.name in ("", _derive_name(target.to)))
    if request.url:
        targets = (AlertTarget(_parse_url(request.url)[0]),)
    elif not targets:
        raise _make_unknown_error(target.to for target in config.alerts)
    names = {delivery.format_location(target.location): name for name, target in _expand(targets, context)}
    message = AlertMessage(
        "", format_message("alert-test"), (format_message("alert-test-body", node=node),), time.time()
    )
    results = [
        AlertRecipient(
            name=names.get(result.location, ""),
            node=node,
            location=result.location,
            target=result.target,
            error=with_ref(result.error, result.error_ref),
        )
        for result in delivery.deliver(DeliveryRequest(targets, (message,), config_dir=str(context.config_dir)))
    ]
    if request.all_nodes:
        rollout = Rollout.from_config_dir(context.config_dir)
        forwarded = SendTestAlert(name=request.name, url=request.url)
        for peer, reply in query_peers(rollout, config.peers_of(node), forwarded).items():
            if isinstance(reply, ControlError):
                results += [AlertRecipient(name=_derive_name(t.to), node=peer, error=reply.coded) for t in targets]
            else:
                results += reply
    return results


def _parse_url(data: bytes) -> tuple[str, str]:
    """Return a recipient's URL and its host. Raises ControlError, without repeating the URL, if it is invalid."""
    url = data.decode("utf-8", "surrogateescape").strip()
    if URL.fullmatch(url) is None:
        raise ControlError("alert-url-invalid")
    try:
        return url, delivery.parse_destination(AlertTarget(url)).host
    except delivery.InvalidAlertTargetError:
        raise ControlError("alert-url-invalid") from None


@plan_change.register
def plan_add(request: AddAlertRecipient, context: AdminContext) -> ChangePlan:
    url, host = _parse_url(request.url)
    editor = GroupFileEditor(context)
    existing = [entry for entry in yaml_edit.list_items(editor.yaml, PATH) if _derive_name(entry) == request.name]
    path = editor.store_secret(f"alert-{request.name}", url, list(filter(is_shared_secret, existing)))
    if path in existing:
        return editor.plan()
    if not existing:
        editor.yaml = yaml_edit.add_item(editor.yaml, PATH, path)
    elif request.replace:
        editor.yaml = yaml_edit.replace_scalars(editor.yaml, PATH, {existing[0]: path})
    else:
        raise ControlError("alert-exists", name=request.name)
    return editor.plan().add_findings([make_finding("note", "alert-added", name=request.name, host=host)])


@plan_change.register
def plan_remove(request: RemoveAlertRecipient, context: AdminContext) -> ChangePlan:
    editor = GroupFileEditor(context)
    entries = yaml_edit.list_items(editor.yaml, PATH)
    matches = [index for index, entry in enumerate(entries) if _derive_name(entry) == request.name]
    for index in reversed(matches):
        editor.yaml = yaml_edit.remove_item(editor.yaml, PATH, index)
    if not matches:
        editor.notes.append(make_absence_note(_make_unknown_error(entries), "hbcore.yaml"))
    elif len(matches) == len(entries):
        editor.notes.append(make_finding("warning", "alert-last-removed"))
    return editor.plan()


@plan_pacemaker_change.register
def refuse_add(request: AddAlertRecipient, context: AdminContext) -> ChangePlan:
    raise ControlError("pcmk-use-instead", command="pcs alert create path=AGENT")


@plan_pacemaker_change.register
def refuse_remove(request: RemoveAlertRecipient, context: AdminContext) -> ChangePlan:
    raise ControlError("pcmk-use-instead", command="pcs alert remove ID")
