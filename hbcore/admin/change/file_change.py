"""Turn new contents of the configuration files into a plan that distributes and loads them on all nodes."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address

import msgspec

from hbcore.admin.change import (
    changeset,
    check_trial,
    commit,
    dependent_storage,
    hazards,
    local_change,
    preparation,
    two_versions,
    verification,
)
from hbcore.admin.change.adoption_step import add_adoption
from hbcore.admin.change.changeset import Changeset, EditPolicy
from hbcore.admin.change.ha_cf_change import build_sync_edit, decode_file
from hbcore.admin.change.staging import problem_to_api
from hbcore.admin.check.outcomes import list_outcomes
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult, SettingChange
from hbcore.api.schema.replication import ConfigFinding, HaCfChange
from hbcore.config.edit.settings_edit import SettingsEditor
from hbcore.config.load import parse_draft, parse_valid
from hbcore.config.parsers import hbcore_yaml
from hbcore.config.parsers.ha_cf_directives import TIMERS
from hbcore.config.syntax.values import format_time
from hbcore.file_text import encode_text
from hbcore.host.storage.config_versions import FileContents, compute_shared_digest
from hbcore.messages.coded_text import coded
from hbcore.model.config import ConfigVersion, has_errors
from hbcore.model.group_change import list_stops
from hbcore.model.undo import StateChange


def plan_file_change(
    context: AdminContext,
    before: FileContents,
    after: FileContents,
    *,
    ha_cf: HaCfChange | None = None,
    edited: FileContents | None = None,
    policy: EditPolicy = EditPolicy.REFUSE,
    restore: tuple[StateChange, ...] = (),
    names_homes: bool = False,
    try_checks: bool = False,
) -> ChangePlan:
    """Validate a change of the configuration files on every node, and return its plan.

    Args:
        context: The request's context.
        before: The result of `AdminContext.read_files`, unless `edited` is given.
        after: The new contents by file name, including any new secret files.
        ha_cf: How the peers change their own ha.cf. It is required if `after` changes that file.
        edited: See `Changeset.edited`.
        policy: See `preparation.prepare`.
        restore: See `Changeset.restore`.
        names_homes: See `Changeset.names_homes`.
        try_checks: Refuse a new health check that fails on its running service; see `check_trial`.

    Raises:
        ControlError: See `preparation.prepare`.
    """

    def prepare(files: FileContents, change: HaCfChange | None) -> Changeset:
        prepared = preparation.prepare(
            context.config_dir,
            context.store,
            before,
            files,
            local_only=context.local_only,
            ha_cf=change,
            edited=edited,
            policy=policy,
        )
        prepared = two_versions.add_concerned(prepared)
        prepared = two_versions.add_resumed(prepared, policy)
        return msgspec.structs.replace(prepared, restore=restore, names_homes=names_homes)

    def complete(plan: ChangePlan) -> ChangePlan:
        findings = [*used_addresses, *_warn_of_lost_fencing(draft), *_list_warnings(draft), *_list_outcomes(draft)]
        plan = add_adoption(plan, context, draft).add_findings(findings).add_hazard(hazards.find_hazard(draft))
        return check_trial.add_trials(plan, draft) if try_checks else plan

    with ThreadPoolExecutor(1) as pool:  # the probe only waits for replies
        probe = pool.submit(_probe_added_addresses, before, after, context)
        draft = prepare(after, ha_cf).add_forecast()
        draft = msgspec.structs.replace(draft, undo_record=draft.record_changes())
        preview = two_versions.extend_preview(build_preview(draft, context), draft)
    new_ips = set() if draft.has_errors else {ip_address(address.ip) for address in draft.new_addresses}
    used_addresses = [finding for finding in probe.result() if ip_address(finding.values[0]) in new_ips]
    timing = draft.transition.find_intermediate_timing() if draft.transition else None
    if timing is None:
        return complete(ChangePlan(preview, lambda on_progress: _apply(draft, context, on_progress)))
    editor = SettingsEditor(decode_file(after), decode_file(after, "hbcore.yaml"))
    editor.force_timing(timing.keepalive_ns, timing.deadtime_ns)
    edits = [*(ha_cf.edits if ha_cf else ()), build_sync_edit(editor.ha_cf, TIMERS)]
    first_step = prepare(apply_settings(after, editor), msgspec.structs.replace(ha_cf or HaCfChange(), edits=edits))
    first_step = msgspec.structs.replace(first_step, undo_record=draft.undo_record)
    timers = {"keepalive": format_time(timing.keepalive_ns), "deadtime": format_time(timing.deadtime_ns)}
    if first_step.has_errors:
        findings = (finding for result in first_step.validations.values() for finding in result.findings)
        reason = next(finding.coded for finding in findings if finding.severity == "error")
        raise ControlError("change-timing-no-path", reason=reason, **timers)
    preview = msgspec.structs.replace(preview, steps=[*preview.steps, make_message("review-timing-steps", **timers)])
    plan = ChangePlan(preview, lambda on_progress: _apply_in_two_steps(first_step, after, context, on_progress))
    return complete(plan)


def _probe_added_addresses(before: FileContents, after: FileContents, context: AdminContext) -> list[ConfigFinding]:
    """Return a warning for each added address that is in use. This precedes validation, so the cluster may have it."""
    if context.is_confirmed or context.local_only or (config := parse_valid(after)) is None or not config.trusts_arp:
        return []
    known = parse_draft(before).virtual_ips
    addresses = [item for group in config.groups for item in group.addresses if item.ip not in known]
    if not addresses or changeset.find_daemon(context.config_dir) is None:
        return []
    from hbcore.admin.check.addresses import find_used_addresses  # slow to load

    return find_used_addresses(addresses, "haresources")


def _warn_of_lost_fencing(draft: Changeset) -> Iterator[ConfigFinding]:
    """Yield a warning for each server from which the change takes its last fence device."""
    if draft.has_errors:
        return
    config = parse_draft(draft.after)
    was_fenceable = parse_draft(draft.before).fenceable_nodes
    for node in config.resource_nodes:
        if node in was_fenceable and node not in config.fenceable_nodes:
            text = coded("fence-protection-lost", node=node)
            yield ConfigFinding(severity="warning", code="fence-protection-lost", text=text, location="hbcore.yaml")


def _list_warnings(draft: Changeset) -> Iterator[ConfigFinding]:
    """Warn if one server alone will hold the change, and about the stops of a change that has no forecast."""

    def warn(code: str, **args: str) -> ConfigFinding:
        return ConfigFinding(severity="warning", code=code, text=coded(code, **args), location="haresources")

    if draft.has_errors or not draft.needs_commit or not changeset.is_host_config(draft.store.config_dir):
        return
    config = parse_draft(draft.after)
    if draft.rollout is not None:
        servers = [node for node in config.resource_nodes if node not in draft.down_nodes]
        if len(servers) == 1:
            yield warn("review-one-server", node=servers[0])
        return
    committed = draft.store.read_committed()
    groups = {group.name: group for group in config.groups}
    for old in parse_draft(committed.files).groups if committed.is_stored else ():
        if stops := list_stops(old, groups.get(old.name)):
            yield warn("review-local-stops", group=old.display_name, resources=", ".join(item.name for item in stops))


def _list_outcomes(draft: Changeset) -> Iterator[ConfigFinding]:
    """Yield what a power loss would do to each group that the change affects."""
    if draft.has_errors or (config := parse_valid(draft.after)) is None:
        return
    groups = draft.rollout.status.groups if draft.rollout else []
    locations = {group.name: group.node or "" for group in groups}
    for effect in draft.effects:
        if effect.kind in ("move", "start") and not effect.group:
            locations[effect.subject] = effect.to or effect.node or ""
    for outcome in list_outcomes(config, parse_valid(draft.before), locations=locations):
        yield msgspec.structs.replace(problem_to_api(outcome), values=[])  # it concerns no single field of a form


def apply_settings(files: FileContents, editor: SettingsEditor) -> FileContents:
    """Return the files with the editor's texts."""
    return {
        **files,
        "ha.cf": encode_text(editor.ha_cf, files.get("ha.cf")),
        "hbcore.yaml": encode_text(editor.yaml, files.get("hbcore.yaml")) or None,
    }


def build_preview(draft: Changeset, context: AdminContext) -> DraftResult:
    """Return the diff, findings and effects of a changeset. Raises ControlError like `find_assumption`."""
    running_names = draft.rollout.status.display_names if draft.rollout else {}
    old_names = parse_draft(draft.before).display_names
    stale_nodes = draft.transition.stale_nodes if draft.transition and not draft.needs_commit else []
    # A peer whose ha.cf stays as it is may go down or return between the preview and the change.
    local_node = draft.rollout.local_node if draft.rollout else ""
    affected = (result for node, result in draft.validations.items() if node == local_node or result.ha_cf_diff)
    ha_cf_bases = [result.ha_cf_base for result in affected] if draft.ha_cf else []
    steps = [make_message("review-reload", node=node) for node in stale_nodes]
    steps += [make_message("review-supersedes", version=version.number) for version in draft.superseded]
    new_names = parse_draft(draft.after).display_names
    steps += [make_message("review-first-home", group=new_names[name], node=n) for name, n in draft.first_homes.items()]
    if draft.lost_number and not draft.superseded:
        steps.append(make_message("review-continues-without", version=draft.lost_number))
    base = compute_shared_digest(draft.edited or draft.before) + "".join(ha_cf_bases)
    assumption = local_change.find_assumption(draft)
    if assumption is not None:  # a change becomes local if hbcored stops after its preview, which has not asked
        base += assumption.code
    return DraftResult(
        command=context.command,
        files=draft.diff_files(),
        findings={node: result.findings for node, result in draft.validations.items()},
        deletes=draft.deleted_groups,
        down=draft.down_nodes,
        effects=list(draft.effects),
        display_names=old_names | running_names | new_names,
        steps=steps,
        assumption=assumption,
        settings=list_setting_changes(draft.before, draft.after),
        base=base,
    )


def list_setting_changes(before: FileContents, after: FileContents) -> list[SettingChange]:
    """Return the top-level settings whose effective value differs; none if either hbcore.yaml is invalid."""
    effective = []
    for files in (before, after):
        editor = SettingsEditor(decode_file(files), decode_file(files, "hbcore.yaml"))
        if editor.yaml and has_errors(hbcore_yaml.parse(editor.yaml)[1]):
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
        last_step = preparation.prepare(context.config_dir, context.store, first_step.after, after, ha_cf=change)
        if last_step.has_errors:
            raise ControlError("review-refused")
        if last_step.transition and last_step.transition.find_intermediate_timing():  # a node has missed the first step
            raise ControlError("review-changed", name="ha.cf")
        return _apply(msgspec.structs.replace(last_step, undo_record=first_step.undo_record), context, on_progress)
    except ControlError as error:
        return msgspec.structs.replace(result, refusal=make_message("change-timing-incomplete", reason=error.coded))


def _apply(draft: Changeset, context: AdminContext, on_progress: ProgressCallback) -> ApplyResult:
    version = draft.parent
    if draft.concerned:
        first = two_versions.commit_first(draft, context)
        on_progress(make_message("review-omitting"))
        try:
            version = two_versions.commit_second(draft, first, context)
        except ControlError as error:
            return ApplyResult(changed=True, refusal=make_message("change-incomplete", reason=error.coded))
    elif draft.needs_commit:
        version = commit.write(draft, context.command, context.reason, context.user)
    undo_id = str(version.number) if draft.needs_commit and draft.undo_record else ""
    if (rollout := draft.rollout) is None:
        result = _load_locally(draft, version, on_progress, wait=context.wait)
        return _offer_undo(draft, result, undo_id)
    refusal = None
    loaded_on: list[str] = []
    try:
        on_progress(make_message("review-loading"))
        if not draft.needs_commit and draft.transition is not None:
            rollout.begin_commit()
            for node in reversed(draft.transition.stale_nodes):  # this node last, as its tunnel may restart
                rollout.request_load(node)
        verification.await_loaded(draft, version)
        loaded_on = [*rollout.peers, *rollout.detached, rollout.local_node]
        rollout.restore_locations(draft.restore, context.reason)
        if context.wait:
            verification.verify(draft, lambda text: on_progress(Message(code="waiting", text=text)))
    except ControlError as error:
        refusal = error.message
    messages = _describe_result(draft, version, loaded_on)
    # The preview listed the nodes that were already down; these went down after validating the change.
    messages += [make_message("review-down", node=node) for node in draft.down_nodes if node in draft.validations]
    digest = draft.validations[rollout.local_node].config_digest
    number = version.number if draft.needs_commit else 0
    result = ApplyResult(changed=True, refusal=refusal, version=number, config_digest=digest, messages=messages)
    return _offer_undo(draft, result, undo_id)


def _offer_undo(draft: Changeset, result: ApplyResult, undo_id: str) -> ApplyResult:
    """Add the undo ID, unless the undo would be refused. A change that has failed then says how to revert it."""
    if not undo_id:
        return result
    obstacle = dependent_storage.find_error(parse_draft(draft.after), parse_draft(draft.before))
    if obstacle is None:
        return msgspec.structs.replace(result, undo_id=undo_id)
    if result.refusal is None:
        return result
    advice = make_message("undo-needs-storage", reason=obstacle.coded)
    return msgspec.structs.replace(result, messages=[*result.messages, advice])


def _describe_result(draft: Changeset, version: ConfigVersion, loaded_on: list[str]) -> list[Message]:
    """Return one message that says how far the change got, or none if it neither saved nor loaded anything."""
    nodes = ", ".join(sorted(loaded_on))
    if not draft.needs_commit:
        return [make_message("review-reloaded", nodes=nodes)] if loaded_on else []
    if not loaded_on:
        return [make_message("review-written", version=version.number)]
    return [make_message("review-loaded", version=version.number, nodes=nodes)]


def _load_locally(
    draft: Changeset, version: ConfigVersion, on_progress: ProgressCallback, *, wait: bool
) -> ApplyResult:
    """Wait until this node's daemon, if there is one, runs a version that was committed only here.

    With `wait`, also wait for the groups, unless a live peer does not follow: they cannot be reconciled without it.
    """
    refusal = None
    loaded_on: list[str] = []
    if (daemon := changeset.find_daemon(draft.store.config_dir)) is not None:
        peers = list(daemon.peers)
        daemon.peers.clear()
        try:
            daemon.begin_commit()
            daemon.request_load(daemon.local_node)
            daemon.await_loaded(version, {})
            loaded_on = [daemon.local_node]
            if wait and daemon.await_fetched(version, peers):
                loaded = msgspec.structs.replace(draft, rollout=daemon)
                verification.verify(loaded, lambda text: on_progress(Message(code="waiting", text=text)))
        except ControlError as error:
            refusal = error.message
    messages = [*_describe_result(draft, version, loaded_on), make_message("review-next")]
    return ApplyResult(changed=True, refusal=refusal, version=version.number, messages=messages)
