"""Turn new contents of the configuration files into a plan that distributes and loads them on all nodes."""

from __future__ import annotations

import msgspec

from hbcore.admin.change import changeset
from hbcore.admin.change.adoption_step import add_adoption
from hbcore.admin.change.changeset import Changeset
from hbcore.admin.change.ha_cf_change import build_sync_edit, decode_file, encode_text
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema import ApplyResult, ConfigFinding, DraftResult, HaCfChange, Message, SettingChange
from hbcore.config.edit.settings_edit import SettingsEditor
from hbcore.config.load import parse_draft
from hbcore.config.parsers import hbcore_yaml
from hbcore.config.parsers.ha_cf_directives import TIMERS
from hbcore.config.syntax.values import format_time
from hbcore.host.storage.config_versions import FileContents, compute_shared_digest
from hbcore.model.config import Severity


def plan_file_change(
    context: AdminContext,
    before: FileContents,
    after: FileContents,
    *,
    ha_cf: HaCfChange | None = None,
    edited: FileContents | None = None,
) -> ChangePlan:
    """Validate a change of the configuration files on every node, and return its plan.

    Args:
        context: The request's context.
        before: The result of `AdminContext.read_files`, unless `edited` is given.
        after: The new contents by file name, including any new secret files.
        ha_cf: How the peers change their own ha.cf. It is required if `after` changes that file.
        edited: See `Changeset.edited`.

    Raises:
        ControlError: See `changeset.prepare`.
    """

    def prepare(files: FileContents, change: HaCfChange | None) -> Changeset:
        return changeset.prepare(
            context.config_dir, context.store, before, files, local_only=context.local_only, ha_cf=change, edited=edited
        )

    def complete(plan: ChangePlan) -> ChangePlan:
        return add_adoption(plan, context, draft).add_findings(_check_new_addresses(draft))

    draft = prepare(after, ha_cf).add_forecast()
    preview = build_preview(draft, context)
    timing = draft.transition.find_intermediate_timing() if draft.transition else None
    if timing is None:
        return complete(ChangePlan(preview, lambda on_progress: _apply(draft, context, on_progress)))
    editor = SettingsEditor(decode_file(after), decode_file(after, "hbcore.yaml"))
    editor.force_timing(timing.keepalive_ns, timing.deadtime_ns)
    edits = [*(ha_cf.edits if ha_cf else ()), build_sync_edit(editor.ha_cf, TIMERS)]
    first_step = prepare(apply_settings(after, editor), msgspec.structs.replace(ha_cf or HaCfChange(), edits=edits))
    timers = {"keepalive": format_time(timing.keepalive_ns), "deadtime": format_time(timing.deadtime_ns)}
    if first_step.has_errors:
        findings = (finding for result in first_step.validations.values() for finding in result.findings)
        reason = next(finding.coded for finding in findings if finding.severity == "error")
        raise ControlError("change-timing-no-path", reason=reason, **timers)
    preview = msgspec.structs.replace(preview, steps=[*preview.steps, make_message("review-timing-steps", **timers)])
    plan = ChangePlan(preview, lambda on_progress: _apply_in_two_steps(first_step, after, context, on_progress))
    return complete(plan)


def _check_new_addresses(draft: Changeset) -> list[ConfigFinding]:
    if draft.has_errors or not (addresses := draft.new_addresses):
        return []
    from hbcore.admin.check.addresses import find_used_addresses  # slow to load

    return find_used_addresses(addresses, "haresources")


def apply_settings(files: FileContents, editor: SettingsEditor) -> FileContents:
    """Return the files with the editor's texts."""
    return {**files, "ha.cf": encode_text(editor.ha_cf), "hbcore.yaml": encode_text(editor.yaml) or None}


def build_preview(draft: Changeset, context: AdminContext) -> DraftResult:
    """Return the diff, findings and effects of a changeset."""
    running_names = draft.rollout.status.display_names if draft.rollout else {}
    stale_nodes = draft.transition.stale_nodes if draft.transition and not draft.changed_files else []
    ha_cf_bases = [result.ha_cf_base for result in draft.validations.values()] if draft.ha_cf else []
    restarts = [
        make_message("review-restarts-without", group=running_names[name], resources=", ".join(resources))
        for name, resources in draft.restarted_groups.items()
    ]
    return DraftResult(
        command=context.command,
        files=draft.diff_files(),
        findings={node: result.findings for node, result in draft.validations.items()},
        stops=[*draft.removed_groups, *draft.restarted_groups] if draft.rollout else [],
        down=draft.down_nodes,
        effects=list(draft.effects),
        display_names=running_names | parse_draft(draft.after).display_names if draft.rollout else {},
        steps=[*restarts, *(make_message("review-reload", node=node) for node in stale_nodes)],
        settings=list_setting_changes(draft.before, draft.after),
        base=compute_shared_digest(draft.edited or draft.before) + "".join(ha_cf_bases),
    )


def list_setting_changes(before: FileContents, after: FileContents) -> list[SettingChange]:
    """Return the top-level settings whose effective value differs; none if either hbcore.yaml is invalid."""
    effective = []
    for files in (before, after):
        editor = SettingsEditor(decode_file(files), decode_file(files, "hbcore.yaml"))
        if editor.yaml and any(problem.severity is Severity.ERROR for problem in hbcore_yaml.parse(editor.yaml)[1]):
            return []
        effective.append(editor.get_effective_values(parse_draft(files)))
    old, new = effective
    return [SettingChange(key=key, old=old[key], new=new[key]) for key in old if old[key] != new[key]]


def _apply_in_two_steps(
    first_step: Changeset, after: FileContents, context: AdminContext, on_progress: ProgressCallback
) -> ApplyResult:
    """Apply a change with an intermediate timing, and then the requested timing, which is in `after`."""
    on_progress(make_message("review-timing-first"))
    result = _apply(first_step, context, on_progress)
    try:
        if result.refusal is not None:
            raise ControlError.from_message(result.refusal)
        on_progress(make_message("review-timing-second"))
        change = HaCfChange(edits=[build_sync_edit(decode_file(after), TIMERS)], continues=True)
        last_step = changeset.prepare(context.config_dir, context.store, first_step.after, after, ha_cf=change)
        if last_step.has_errors:
            raise ControlError("review-refused")
        if last_step.transition and last_step.transition.find_intermediate_timing():  # a node has missed the first step
            raise ControlError("review-changed", name="ha.cf")
        return _apply(last_step, context, on_progress)
    except ControlError as error:
        return msgspec.structs.replace(result, refusal=make_message("change-timing-incomplete", reason=error.coded))


def _apply(draft: Changeset, context: AdminContext, on_progress: ProgressCallback) -> ApplyResult:
    version, messages = 0, []
    if draft.changed_files:  # otherwise the files only need to be loaded
        version = draft.write(context.command, context.reason, context.user)
        messages.append(make_message("review-written", version=version, names=", ".join(draft.changed_files)))
    if (rollout := draft.rollout) is None:
        return ApplyResult(changed=True, version=version, messages=[*messages, make_message("review-next")])
    refusal = None
    try:
        on_progress(make_message("review-loading"))
        draft.reload(context.reason)
        messages.append(make_message("review-loaded", nodes=", ".join((*rollout.peers, rollout.local_node))))
        if context.wait:
            draft.verify(lambda text: on_progress(Message(code="waiting", text=text)))
    except ControlError as error:
        refusal = error.message
    # The preview listed the nodes that were already down; these went down after validating the change.
    messages += [make_message("review-down", node=node) for node in draft.down_nodes if node in draft.validations]
    digest = draft.validations[rollout.local_node].config_digest
    return ApplyResult(changed=True, refusal=refusal, version=version, config_digest=digest, messages=messages)
