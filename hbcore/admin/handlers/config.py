"""Show, check, replace and restore the configuration as a whole, and change its top-level settings."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin.change import ha_cf_change, identities, manual_edits
from hbcore.admin.change.changeset import EditPolicy
from hbcore.admin.change.cib import CibDraft, describe_cib, mask_cib_secrets, plan_cib_change, plan_cib_undo
from hbcore.admin.change.file_change import apply_settings, plan_file_change
from hbcore.admin.change.ha_cf_change import build_edits, build_sync_edit, decode_file
from hbcore.admin.change.staging import problem_to_api
from hbcore.admin.check import members
from hbcore.admin.check.report import check_path
from hbcore.admin.diff import format_config_diff
from hbcore.admin.dispatch import (
    AdminContext,
    ChangePlan,
    ProgressCallback,
    answer_query,
    plan_change,
    plan_pacemaker_change,
)
from hbcore.admin.groups import cib_settings
from hbcore.admin.groups.settings import refuse_pacemaker_options
from hbcore.admin.name_matching import suggest_name
from hbcore.api.command_support import require_command
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.config import (
    ApplyFiles,
    CheckConfig,
    ConfigCheckReport,
    ConfigDiff,
    ConfigFiles,
    ConfigHistory,
    DiffConfig,
    DiscardEdits,
    EditFiles,
    FileName,
    ListSettings,
    ListVersions,
    RollBack,
    SetSetting,
    SettingInfo,
    ShowConfig,
    UndoChange,
    VersionSummary,
)
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.replication import ConfigFinding, HaCfChange
from hbcore.api.undo_id import CONFIG_PREFIX, decode_record
from hbcore.config.edit import ha_cf_edit, settings_edit
from hbcore.config.parsers import hbcore_yaml
from hbcore.file_text import decode_text, encode_text, replace_invalid
from hbcore.host.storage.config_versions import (
    DISCARDED_SUFFIX,
    SHARED_FILES,
    VERSIONED_FILES,
    ConcurrentChangeError,
    FileContents,
    StoredVersion,
    compute_shared_digest,
    select_shared,
)
from hbcore.messages.coded_text import coded
from hbcore.model.config import Severity, is_shared_secret
from hbcore.model.omission import list_omitted
from hbcore.model.timing import PROFILES
from hbcore.model.undo import SettingKind, StateChange
from hbcore.pacemaker import options, snapshot
from hbcore.paths import get_local_node_name
from hbcore.redact import MASK, MIN_TOKEN_CHARS, mask_shown_line

MAX_VERSION_DIGITS = 10

# -- Queries -----------------------------------------------------------------------------------------------------------


@answer_query.register
def show_config(request: ShowConfig, context: AdminContext) -> ConfigFiles:
    if context.is_pacemaker:  # a summary, which cannot be edited or applied
        if request != ShowConfig():
            require_command("config save" if request.version is None else "config history", context.engine)
        cib = asyncio.run(snapshot.capture()).cib
        parts = mask_cib_secrets(describe_cib(cib), cib)
        return ConfigFiles(version=None, files={name: "\n".join(lines).encode() for name, lines in parts.items()})
    files = _read_files(context)
    number = request.version
    if number is not None:
        files = _get_version(context, number).files
    else:
        with contextlib.suppress(PermissionError):  # only the history is private
            number = next(
                (version.number for version in context.store.list_versions()[:1] if version.files == files), None
            )
    present = {name: data for name in VERSIONED_FILES if (data := files[name]) is not None}
    if not present:
        raise ControlError("config-no-files", path=context.config_dir)
    return ConfigFiles(
        version=number, files={name: _mask_file(data) if request.masked else data for name, data in present.items()}
    )


@answer_query.register
def diff_config(request: DiffConfig, context: AdminContext) -> ConfigDiff:
    current = _read_files(context)
    history = context.store.list_versions()
    if request.version is None and not history:
        raise ControlError("version-none", path=context.config_dir)
    if request.version is None and history[0].files != current:
        return ConfigDiff(version=None, files=_diff_files(history[0].files, current, f" {history[0].number}", ""))
    version = _get_version(context, request.version or history[0].number)
    parent = next((other.files for other in history if other.number == version.parent_number), {})
    diffs = _diff_files(parent, version.files, f" {version.parent_number}", f" {version.number}")
    return ConfigDiff(version=version.number, files=diffs)


@answer_query.register
def list_versions(request: ListVersions, context: AdminContext) -> ConfigHistory:
    current = _read_files(context)
    history = context.store.list_versions()
    intermediate = {
        v.number - 1 for v in history if v.parent_number < v.number - 1 and (v.ha_cf or {}).get("continues")
    }
    intermediate.update(v.number for v in history if list_omitted(v.ref, v.overrides))
    return ConfigHistory(
        path=str(context.config_dir),
        versions=[
            VersionSummary(
                number=v.number,
                at=v.at,
                by=v.by,
                command=v.command,
                reason=v.reason,
                intermediate=v.number in intermediate,
            )
            for v in history
        ],
        is_current=bool(history) and history[0].files == current,
        unreadable={number: str(context.store.get_path(number)) for number in context.store.list_unreadable()},
    )


@answer_query.register
def check_config(request: CheckConfig, context: AdminContext) -> ConfigCheckReport:
    path = Path(request.path) if request.path else context.config_dir
    if context.is_pacemaker and not request.path and not (path / "ha.cf").exists():
        raise ControlError("pcmk-no-files")
    return ConfigCheckReport(path=str(path), findings=list(map(problem_to_api, check_path(path, request.node.lower()))))


def _read_files(context: AdminContext) -> FileContents:
    with contextlib.suppress(PermissionError):  # only root can complete an interrupted change
        context.store.complete_pending()
    return context.store.read_files()


def _get_version(context: AdminContext, number: int) -> StoredVersion:
    match = next((version for version in context.store.list_versions() if version.number == number), None)
    if match is None:
        raise ControlError("no-version", number=number, path=context.config_dir)
    return match


def _mask_file(data: bytes) -> bytes:
    return encode_text("\n".join(map(mask_shown_line, decode_text(data).split("\n"))), data)


def _diff_files(old: FileContents, new: FileContents, old_suffix: str, new_suffix: str) -> dict[str, list[str]]:
    return {
        name: lines
        for name in VERSIONED_FILES
        if (lines := format_config_diff(old.get(name) or b"", new[name] or b"", name + old_suffix, name + new_suffix))
    }


# -- Earlier versions --------------------------------------------------------------------------------------------------


@plan_change.register
def plan_undo(request: UndoChange, context: AdminContext) -> ChangePlan:
    if not request.id.isdecimal() or len(request.id) > MAX_VERSION_DIGITS:
        raise ControlError("undo-invalid")
    current = context.read_files()
    version = _get_version(context, int(request.id))
    if list_omitted(version.ref, version.overrides):
        is_latest = version.ref == context.store.read_committed().ref
        raise ControlError("change-still-incomplete" if is_latest else "undo-intermediate", version=version.number)
    if not version.undo_record:
        raise ControlError("undo-unsupported", version=version.number)
    later = [other for other in context.store.list_versions() if other.number > version.number]
    has_other_ha_cf = any(other.ha_cf is not None for other in later) and version.files["ha.cf"] != current["ha.cf"]
    has_other_nodes = any(other.nodes is not None for other in later)
    if has_other_ha_cf or has_other_nodes or select_shared(version.files) != select_shared(current):
        raise ControlError("undo-config-changed", version=version.number)
    # The records of release 1.0.0 include the home, which a deleted group does not get back.
    recorded = tuple(item for item in decode_record(version.undo_record).changes if item.kind is not SettingKind.HOME)
    return _plan_version(context, current, version.parent_number, recorded)


@plan_pacemaker_change.register
def plan_pacemaker_undo(request: UndoChange, context: AdminContext) -> ChangePlan:
    return plan_cib_undo(context, decode_record(request.id, CONFIG_PREFIX))


@plan_change.register
def plan_rollback(request: RollBack, context: AdminContext) -> ChangePlan:
    return _plan_version(context, context.read_files(), request.version)


def _plan_version(
    context: AdminContext, current: FileContents, number: int, recorded: tuple[StateChange, ...] = ()
) -> ChangePlan:
    """Plan to replace the `current` files with those of an earlier version, and to restore the `recorded` settings."""
    target = _get_version(context, number)
    later = [version for version in context.store.list_versions() if version.number > target.number]
    identities.require_same_groups(target, later)
    after = {**current, **{name: target.files[name] for name in SHARED_FILES}}
    reverted = [version.id for version in later if version.ha_cf is not None]
    if not reverted:
        return plan_file_change(context, current, after, restore=recorded)
    change = HaCfChange(revert=reverted, edits=[build_sync_edit(decode_file(target.files))])
    after |= ha_cf_change.edit_local_file(context.store, get_local_node_name(), None, change)
    return plan_file_change(context, current, after, ha_cf=change, restore=recorded)


# -- Settings ----------------------------------------------------------------------------------------------------------


@answer_query.register
def list_settings(request: ListSettings, context: AdminContext) -> list[SettingInfo]:
    if context.is_pacemaker:
        cib = asyncio.run(snapshot.capture()).cib
        return cib_settings.list_settings(cib, asyncio.run(options.fetch_cluster_properties()))
    files = _read_files(context)
    config = context.load_draft()[0]
    editor = settings_edit.SettingsEditor(decode_file(files), decode_file(files, "hbcore.yaml"))
    effective = editor.get_effective_values(config)
    choices = {
        "profile": list(PROFILES),
        "guard": list(hbcore_yaml.GUARD_CHOICES),
        "arp_replies": list(hbcore_yaml.ARP_REPLIES_CHOICES),
        "auto_failback": ["on", "off"],
    }
    return [
        SettingInfo(key=key, values=editor.get_values(key), effective=effective[key], choices=choices.get(key, []))
        for key in settings_edit.KEYS
    ]


@plan_change.register
def plan_setting(request: SetSetting, context: AdminContext) -> ChangePlan:
    refuse_pacemaker_options({"--defaults": request.defaults, "--node": request.node})
    key = request.key
    keys = settings_edit.KEYS
    if key not in keys:
        raise ControlError("setting-unknown", key=key, hint=suggest_name(key, keys), keys=", ".join(keys))
    if request.unset is bool(request.values) or (len(request.values) > 1 and key != "ping"):
        raise ControlError("setting-value-count", key=key)
    before = context.read_files()
    if before["ha.cf"] is None:
        raise ControlError("config-no-files", path=context.config_dir)
    editor = settings_edit.SettingsEditor(decode_file(before), decode_file(before, "hbcore.yaml"))
    for problem in hbcore_yaml.parse(editor.yaml)[1] if editor.yaml else ():
        if problem.severity is Severity.ERROR:
            finding = problem_to_api(problem)
            raise ControlError("setting-yaml-invalid", location=finding.location, reason=finding.coded)
    editor.set_values(key, request.values)
    change = HaCfChange(edits=build_edits(editor.edits))
    return plan_file_change(context, before, apply_settings(before, editor), ha_cf=change)


@plan_pacemaker_change.register
def plan_pacemaker_setting(request: SetSetting, context: AdminContext) -> ChangePlan:
    properties = {} if request.defaults or request.node else asyncio.run(options.fetch_cluster_properties())

    def update(draft: CibDraft) -> str:
        cib_settings.set_setting(draft, request, properties)
        return ""

    return plan_cib_change(context, update)


# -- Whole files -------------------------------------------------------------------------------------------------------


@plan_change.register
def plan_apply(request: ApplyFiles, context: AdminContext) -> ChangePlan:
    for path, data in request.secrets.items():
        if not is_shared_secret(path):
            raise ControlError("apply-secret-name", path=path)
        with contextlib.suppress(FileNotFoundError):
            if _get_secret((context.config_dir / path).read_bytes()) != _get_secret(data):
                raise ControlError("apply-secret-differs", path=path)
    policy = EditPolicy.FORCE if request.force else EditPolicy.COMMIT
    plan = _plan_replacement(context, context.read_files(), request.files, request.secrets, policy)
    authkeys = context.config_dir / "authkeys"
    if not request.authkeys_digest or (authkeys.exists() and _hash(authkeys.read_bytes()) == request.authkeys_digest):
        return plan
    warning = ConfigFinding(
        severity="warning", code="apply-authkeys", text=coded("apply-authkeys"), location="authkeys"
    )
    return _add_findings(plan, [warning])


def _add_findings(plan: ChangePlan, added: list[ConfigFinding]) -> ChangePlan:
    findings = {node: [*existing, *added] for node, existing in plan.preview.findings.items()}
    return replace(plan, preview=replace(plan.preview, findings=findings))


@plan_change.register
def plan_edit(request: EditFiles, context: AdminContext) -> ChangePlan:
    current = context.read_files()
    for name in request.files:
        if request.originals.get(name) != _hash(current[name] or b""):
            raise ControlError("review-changed", name=name)
    return _plan_replacement(context, current, request.files, {}, EditPolicy.COMMIT)


@plan_change.register
def plan_discard(request: DiscardEdits, context: AdminContext) -> ChangePlan:
    current = context.read_files()
    committed = context.store.read_committed()
    diffs = _diff_files(current, current | members.select_committed(context.store, committed), "", "")

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        try:
            context.store.discard_edits(current, with_ha_cf="ha.cf" in diffs)
        except ConcurrentChangeError as name:
            raise ControlError("review-changed", name=name) from None
        copies = ", ".join(name + DISCARDED_SUFFIX for name in diffs)
        return ApplyResult(
            changed=True, messages=[make_message("discard-done", version=committed.number, names=copies)]
        )

    files = {name: lines[2:] for name, lines in diffs.items()}
    return ChangePlan(DraftResult(command=context.command, files=files, base=compute_shared_digest(current)), apply)


def _plan_replacement(
    context: AdminContext,
    current: FileContents,
    files: Mapping[FileName, bytes],
    secrets: Mapping[str, bytes],
    policy: EditPolicy,
) -> ChangePlan:
    """Plan to replace some files, and to distribute any manual edits of the others."""
    for name, data in files.items():
        if MASK.encode() in data and _find_masked_lines(data) - _find_masked_lines(current[name] or b""):
            raise ControlError("apply-masked", name=name)
    before = manual_edits.find_baseline(context, current)
    after: dict[str, bytes | None] = {**current, **{str(name): data for name, data in files.items()}, **secrets}
    old, new = decode_file(before), decode_file(after)
    edits = [*build_edits([ha_cf_edit.diff_directives(old, new, ha_cf_edit.is_node_specific)]), build_sync_edit(new)]
    edited = None if before == current else current
    plan = plan_file_change(context, before, after, ha_cf=HaCfChange(edits=edits), edited=edited, policy=policy)
    return _add_findings(plan, manual_edits.find_reverted_commands(context.store, after))


def _find_masked_lines(data: bytes) -> set[str]:
    """Return the lines in which a password reads as the mask, as in the output of `hbctl config show`."""
    lines = replace_invalid(decode_text(data)).splitlines()
    return {
        line for line in lines if MASK in line and mask_shown_line(line.replace(MASK, "x" * MIN_TOKEN_CHARS)) == line
    }


def _get_secret(data: bytes) -> str:
    return decode_text(data).partition("\n")[0].rstrip("\r")


def _hash(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()
