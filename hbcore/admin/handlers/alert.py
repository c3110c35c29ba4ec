"""List, add, remove and test the recipients of alerts.

A recipient's URL is a shared secret, and hbcore.yaml holds only its path, from which the recipient's name is derived.
"""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Iterable, Sequence

from hbcore.admin.change.ha_cf_change import compute_digest
from hbcore.admin.change.rollout import Rollout, query_peers
from hbcore.admin.diff import format_config_diff
from hbcore.admin.dispatch import (
    AdminContext,
    ChangePlan,
    ProgressCallback,
    answer_query,
    plan_change,
    plan_pacemaker_change,
)
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import make_absence_note, make_finding
from hbcore.alerts import delivery
from hbcore.alerts.compose import AlertFields, AlertMessage, DeliveryRequest, add_cluster_name
from hbcore.api.client.pacemaker_launcher import is_service_running
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.alert import (
    AddAlertRecipient,
    AlertRecipient,
    ListAlertRecipients,
    RemoveAlertRecipient,
    SendTestAlert,
)
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.config.edit import yaml_edit
from hbcore.config.load import HBCORE_YAML, load_alert_targets
from hbcore.config.parsers.alert_targets import URL
from hbcore.file_text import decode_text, encode_text
from hbcore.host.storage import atomic_file
from hbcore.host.storage.config_modes import choose_mode
from hbcore.host.storage.secret_files import write_secret
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded, with_ref
from hbcore.model.config import SECRETS_DIR, AlertTarget, is_shared_secret
from hbcore.paths import get_local_node_name

PATH = ("alerts", "to")
_STORED_PATH = re.compile(rf"{SECRETS_DIR}/alert-([\w-]+)\.[0-9a-f]+")


class _LocalYamlEditor(GroupFileEditor):
    """An editor for hbcore.yaml on a Pacemaker node, which has no other configuration file and no way to its peers."""

    def plan(self, *, try_checks: bool = False) -> ChangePlan:
        context = self._context
        old = self._before.get(HBCORE_YAML) or b""
        new = encode_text(self.yaml, old)
        path = context.config_dir / HBCORE_YAML

        def apply(on_progress: ProgressCallback) -> ApplyResult:
            context.config_dir.mkdir(exist_ok=True)
            for name, data in self._other_files.items():
                write_secret(context.config_dir / name, data)
            atomic_file.write_bytes(path, new, choose_mode(path))
            message = make_message("pcmk-alerts-written", path=path, node=get_local_node_name())
            return ApplyResult(changed=True, messages=[message])

        diff = list(map(self._mask_new_secret_paths, format_config_diff(old, new, HBCORE_YAML, HBCORE_YAML)[2:]))
        preview = DraftResult(
            command=context.command, files={HBCORE_YAML: diff} if diff else {}, base=compute_digest(old)
        )
        codes = ["pcmk-alerts-local", *([] if is_service_running() else ["pcmk-service-missing"])]
        return ChangePlan(preview, apply).add_findings(
            [*self.notes, *(make_finding("warning", code) for code in codes)]
        )


def _open_editor(context: AdminContext) -> GroupFileEditor:
    return _LocalYamlEditor(context) if context.is_pacemaker else GroupFileEditor(context)


def _load_targets(context: AdminContext) -> tuple[AlertTarget, ...]:
    """Return the configured targets. Raises ControlError if they are unreadable, or no service would send to them."""
    if not context.is_pacemaker:
        config, _ = context.load_draft()
        if (node := get_local_node_name()) in config.witnesses:
            raise ControlError("witness-sends-no-alerts", node=node)
        return config.alerts
    if not is_service_running():
        raise ControlError("pcmk-service-missing")
    targets, problem = load_alert_targets(context.config_dir)
    if problem is not None:
        location = f"{context.config_dir / HBCORE_YAML}:{problem.location.line}"
        raise ControlError("problem-at", location=location, text=coded(problem.code, **dict(problem.args)))
    return targets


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
    recipients = []
    node = get_local_node_name()
    for name, target in _expand(_load_targets(context), context):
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
    if context.is_pacemaker and request.all_nodes:
        raise ControlError("pcmk-alert-all-nodes")
    configured = _load_targets(context)
    node = get_local_node_name()
    targets = tuple(target for target in configured if request.name in ("", _derive_name(target.to)))
    if request.url:
        targets = (AlertTarget(_parse_url(request.url)[0]),)
    elif not targets:
        raise _make_unknown_error(target.to for target in configured)
    names = {delivery.format_location(target.location): name for name, target in _expand(targets, context)}
    cluster = context.read_cluster_name()
    title, body = add_cluster_name(format_message("alert-test"), cluster), format_message("alert-test-body", node=node)
    message = AlertMessage("", str(title), (body,), time.time(), fields=AlertFields(cluster=cluster or None))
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
        servers = [name for name in context.load_draft()[0].resource_nodes if name != node]
        for peer, reply in query_peers(rollout, servers, forwarded).items():
            if isinstance(reply, ControlError):
                results += [AlertRecipient(name=_derive_name(t.to), node=peer, error=reply.coded) for t in targets]
            else:
                results += reply
    return results


def _parse_url(data: bytes) -> tuple[str, str]:
    """Return a recipient's URL and what may be shown of it. Raises ControlError, without the URL, if it is invalid."""
    url = decode_text(data).strip()
    if URL.fullmatch(url) is None:
        raise ControlError("alert-url-invalid")
    try:
        return url, delivery.parse_destination(AlertTarget(url)).host
    except delivery.InvalidAlertTargetError:
        raise ControlError("alert-url-invalid") from None


@plan_change.register
@plan_pacemaker_change.register
def plan_add(request: AddAlertRecipient, context: AdminContext) -> ChangePlan:
    url, host = _parse_url(request.url)
    editor = _open_editor(context)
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
    code = "pcmk-alert-added" if context.is_pacemaker else "alert-added"
    return editor.plan().add_findings([make_finding("note", code, name=request.name, host=host)])


@plan_change.register
@plan_pacemaker_change.register
def plan_remove(request: RemoveAlertRecipient, context: AdminContext) -> ChangePlan:
    editor = _open_editor(context)
    entries = yaml_edit.list_items(editor.yaml, PATH)
    matches = [index for index, entry in enumerate(entries) if _derive_name(entry) == request.name]
    for index in reversed(matches):
        editor.yaml = yaml_edit.remove_item(editor.yaml, PATH, index)
    if not matches:
        editor.notes.append(make_absence_note(_make_unknown_error(entries), "hbcore.yaml"))
    elif len(matches) == len(entries):
        editor.notes.append(make_finding("warning", "alert-last-removed"))
    return editor.plan()
