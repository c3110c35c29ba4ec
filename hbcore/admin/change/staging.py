"""Validate new configuration files in a temporary copy of the configuration directory.

Only the current user can access the copy. It contains the new files and symbolic links to all other files and scripts,
so existing keys are never copied.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence, Set
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from hbcore.admin.change import ha_cf_change, shared_secrets
from hbcore.admin.check import databases, drbd, members, readiness, removed_units
from hbcore.admin.check.committed import enforce_new_refusals
from hbcore.admin.check.ocf_validate import validate_ocf_resources
from hbcore.admin.check.preflight import run_preflight, select_duties
from hbcore.admin.check.secrets import EXPOSURE_CODES
from hbcore.admin.diff import format_config_diff
from hbcore.api.errors import ControlError
from hbcore.api.local_settings import build_local_settings
from hbcore.api.schema.replication import ConfigFinding, EditedHaCf, ValidateConfigResult
from hbcore.api.schema.status import VersionRef
from hbcore.config.data_location import NO_STORAGE_CODE
from hbcore.config.edit import ha_cf_edit
from hbcore.config.load import CONFIG_FILES, LDIRECTORD_CF, get_size_limit
from hbcore.config.refusals import enforce_refusals
from hbcore.file_text import decode_text
from hbcore.host.net.procfs_net import PROC, list_connected_subnets
from hbcore.host.storage.config_modes import PRIVATE_MODE
from hbcore.host.storage.config_versions import StoreSnapshot, VersionStore, compute_shared_digest, select_shared
from hbcore.messages.coded_text import coded
from hbcore.model.config import SECRETS_DIR, ClusterConfig, Problem, Severity, has_errors, is_shared_secret
from hbcore.paths import KEY_FILES, TUNNEL_FILES, get_local_node_name

STAGING_PREFIX = ".hbcore-"
STALE_AFTER_S = 600.0  # far longer than any validation takes


@contextmanager
def stage_files(config_dir: Path, files: Mapping[str, bytes | None]) -> Iterator[Path]:
    """Yield a temporary directory that looks like `config_dir` with some files replaced.

    Args:
        config_dir: The real configuration directory, which need not exist.
        files: The new contents by file name. None leaves the file out.

    Raises:
        OSError: The directory could not be created or filled.
    """
    parent_dir = config_dir if config_dir.is_dir() else config_dir.parent
    _remove_stale_dirs(parent_dir)
    with tempfile.TemporaryDirectory(prefix=STAGING_PREFIX, dir=parent_dir) as temp_dir:
        staging_dir = Path(temp_dir)
        for name in (*CONFIG_FILES, *TUNNEL_FILES):
            if (data := files.get(name)) is not None:
                _create_file(staging_dir / name, data)
        (staging_dir / SECRETS_DIR).mkdir(mode=0o700)
        for name in filter(is_shared_secret, files):
            _create_file(staging_dir / name, files[name] or b"")
        for path in (*config_dir.glob("*"), *config_dir.glob(f"{SECRETS_DIR}/*")):
            name = str(path.relative_to(config_dir))
            if name not in (*files, SECRETS_DIR) and not path.name.startswith("."):
                (staging_dir / name).symlink_to(path)
        yield staging_dir


def is_private_file(name: str) -> bool:
    """True for keys and for secret files, whose contents are never shown."""
    return name in KEY_FILES or is_shared_secret(name)


def _create_file(path: Path, data: bytes) -> None:
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE_MODE), "wb") as file:
        file.write(data)


def _remove_stale_dirs(parent_dir: Path) -> None:
    """Remove staging directories left behind by processes that were killed."""
    for path in parent_dir.glob(f"{STAGING_PREFIX}*"):
        with contextlib.suppress(OSError):
            if time.time() - path.stat().st_mtime > STALE_AFTER_S:
                shutil.rmtree(path)


def validate_files(
    config_dir: Path, files: Mapping[str, bytes | None], running_digest: str = ""
) -> ValidateConfigResult:
    """Run the checks of `hbctl config check` on the configuration that would result from replacing some files.

    Only new problems are reported, unless the node could not start with the result at all. An exposed password is
    always reported.

    Args:
        config_dir: The configuration directory.
        files: The new contents by file name. None removes the file. Existing secret files are not replaced.
        running_digest: The digest of the configuration that the daemon uses. A warning is added if ha.cf has been
            edited since; "" skips this comparison.
    """
    node = os.environ.get("HBCORE_NODE")
    store = VersionStore(config_dir)
    snapshot = store.read_snapshot()  # a concurrent commit must not look like a manual edit
    committed = snapshot.committed
    on_disk = snapshot.files
    in_effect = members.select_in_effect(snapshot) if committed.is_stored else None
    current = run_preflight(config_dir, node, committed=in_effect)
    known_problems = {(item.code, item.args) for item in current.problems if item.code not in EXPOSURE_CODES}
    tolerated = current.problems if in_effect else ()
    if on_disk[LDIRECTORD_CF] != committed.files[LDIRECTORD_CF]:  # it was checked as edited
        tolerated = tuple(p for p in tolerated if not p.location.file.endswith(LDIRECTORD_CF))
        known_problems -= {(p.code, p.args) for p in current.problems if p.location.file.endswith(LDIRECTORD_CF)}

    secrets = shared_secrets.select_missing(config_dir, files, "")
    staged = {name: data for name, data in files.items() if name in secrets or not is_shared_secret(name)}
    with stage_files(config_dir, staged) as staging_dir:
        result = run_preflight(staging_dir, node, defers_refusals=True)
        errors = [_restore_paths(item, staging_dir, config_dir) for item in result.problems if has_errors([item])]
        if in_effect and errors and all((item.code, item.args) in known_problems for item in errors):
            # An agent that this node already lacks must not prevent every other change.
            result = run_preflight(staging_dir, node, committed=select_shared({**on_disk, **staged}))
        problems = list(result.problems)
        if result.config is not None:
            problems += _check_additions(
                current.config, result.config, config_dir, staging_dir, send_pings=bool(running_digest)
            )
    problems = enforce_refusals((_restore_paths(item, staging_dir, config_dir) for item in problems), tolerated)
    if result.config is not None:
        problems = [item for item in problems if _is_caused_by_change(item, current.problems, known_problems)]
        problems = [
            replace(item, severity=Severity.ERROR) if item.code == NO_STORAGE_CODE else item for item in problems
        ]
    findings = [problem_to_api(item) for item in problems]
    if running_digest and current.config is not None and f"{current.config.digest():08x}" != running_digest:
        code = "config-edits-pending"
        findings.append(ConfigFinding(severity="warning", code=code, text=coded(code), location=str(config_dir)))

    old_ha_cf = on_disk["ha.cf"] or b""
    new_ha_cf = files.get("ha.cf", old_ha_cf) or b""
    return ValidateConfigResult(
        findings=findings,
        config_digest=f"{result.config.digest():08x}" if result.config else "",
        base=compute_shared_digest(on_disk),
        version=VersionRef(number=committed.number, digest=committed.ref.digest),
        ha_cf_base=ha_cf_change.compute_digest(old_ha_cf),
        ha_cf_diff=format_config_diff(old_ha_cf, new_ha_cf, "", "")[2:],
        settings=build_local_settings(result.config) if result.config else None,
        subnets=_collect_subnets() if "ha.cf" in files else {},
        edited_ha_cf=_describe_edited_ha_cf(snapshot, current.config),
    )


def _describe_edited_ha_cf(snapshot: StoreSnapshot, config: ClusterConfig | None) -> EditedHaCf | None:
    """Return `ValidateConfigResult.edited_ha_cf`. `config` is the committed version with that file."""
    if config is None or not snapshot.has_ha_cf_edits:
        return None
    edited = set(ha_cf_edit.list_directives(decode_text(snapshot.files["ha.cf"])))
    changed: set[str] = set()
    for earlier in filter(None, (snapshot.committed.files["ha.cf"], snapshot.accepted_ha_cf)):
        changed |= edited.symmetric_difference(ha_cf_edit.list_directives(decode_text(earlier)))
    return EditedHaCf(
        keywords=sorted(set(map(ha_cf_edit.get_keyword, changed))),
        cluster=config.cluster,
        config_digest=f"{config.digest():08x}",
        settings=build_local_settings(config),
    )


def _check_additions(
    old: ClusterConfig | None, new: ClusterConfig, config_dir: Path, staging_dir: Path, *, send_pings: bool
) -> list[Problem]:
    """Check what a change adds, and the units that it removes. `old` is None if it is invalid."""
    node = get_local_node_name()
    old = old and select_duties(old, node)  # a group that admits this node is an addition here
    new = select_duties(new, node)
    old_resources = [item for group in old.groups for item in group.resources] if old else []
    problems = list(validate_ocf_resources(new, staging_dir, old_resources))
    problems += readiness.check_disks(new.groups, node, old_resources)
    problems += drbd.find_problems(new, config_dir, node, old)
    problems += databases.find_problems(new, node, old)
    if old is not None:
        problems += removed_units.find_problems(old, new, config_dir, node)
    old_targets = {target.to for target in old.alerts} if old else set()
    if targets := [target for target in new.list_alert_targets(node) if target.to not in old_targets]:
        from hbcore.alerts.delivery import check_alert_targets  # slow to load

        problems += check_alert_targets(targets, staging_dir)
    old_pings = old.pings if old else ()
    if send_pings and (pings := [ping for ping in new.pings if ping not in old_pings]):
        from hbcore.admin.check.ping import find_silent_targets

        problems += find_silent_targets(new, pings)
    return problems


def _collect_subnets() -> dict[str, list[str]]:
    """Return this host's directly connected subnets, by interface."""
    subnets: dict[str, list[str]] = {}
    for subnet, device in list_connected_subnets(PROC):
        if not subnet.is_link_local:  # every interface has this subnet
            subnets.setdefault(device, []).append(str(subnet))
    return subnets


def _is_caused_by_change(problem: Problem, earlier: Sequence[Problem], known: Set[tuple[str, object]]) -> bool:
    """True if a problem of the new configuration belongs in the preview of the change.

    Args:
        problem: A problem of the new configuration.
        earlier: The problems of the current configuration.
        known: The codes and arguments of those that need not be repeated.
    """
    if problem.is_refusal:
        return problem.severity is Severity.ERROR
    if problem.code == "profile-defaults":  # the preview lists each setting whose value changes
        return False
    new = dict(problem.args)
    if problem.code == "group-exclusivity":  # every group has this note, and its reason may cite a line that has moved
        notes = [dict(item.args) for item in earlier if item.code.startswith("group-exclusivity")]
        return any(old["group"] == new["group"] and old["exclusivity"] != new["exclusivity"] for old in notes)
    if problem.severity is Severity.NOTE and "group" in new:  # the group may only have been renamed
        notes = [dict(item.args) for item in earlier if (item.code, item.location) == (problem.code, problem.location)]
        if any(old | {"group": new["group"]} == new for old in notes):
            return False
    return (problem.code, problem.args) not in known


def check_files(config_dir: Path, files: Mapping[str, bytes | None]) -> list[ConfigFinding]:
    """Return what `hbctl config check` would report after replacing some files, including existing problems."""
    node = os.environ.get("HBCORE_NODE")
    with stage_files(config_dir, files) as staging_dir:
        staged = run_preflight(staging_dir, node, defers_refusals=True).problems
    problems = [_restore_paths(problem, staging_dir, config_dir) for problem in staged]
    return list(map(problem_to_api, enforce_new_refusals(problems, config_dir, node)))


def _restore_paths(problem: Problem, staging_dir: Path, config_dir: Path) -> Problem:
    """Return the problem with the staging directory replaced by the real one in its arguments."""
    return replace(
        problem, args=tuple((name, value.replace(str(staging_dir), str(config_dir))) for name, value in problem.args)
    )


def refuse_if(problem: Problem | None) -> None:
    """Raise the problem, if there is one, as a ControlError."""
    if problem is not None:
        raise ControlError(problem.code, **dict(problem.args))


def problem_to_api(problem: Problem) -> ConfigFinding:
    location = problem.location.file + (f":{problem.location.line}" if problem.location.line else "")
    severity: Any = str(problem.severity)
    subjects = [value for _, value in problem.args if value]
    return ConfigFinding(
        severity=severity,
        code=problem.code,
        text=coded(problem.code, **dict(problem.args)),
        location=location,
        values=subjects,
    )


def read_config_file(path: Path) -> bytes | None:
    """Return the contents of a configuration file, or None if it does not exist.

    Raises:
        ControlError: The file exceeds its size limit, so no complete backup could be made.
    """
    try:
        with path.open("rb") as file:
            data = file.read(get_size_limit(path.name) + 1)
    except FileNotFoundError:
        return None
    if len(data) > get_size_limit(path.name):
        raise ControlError("receive-large", name=path, max=get_size_limit(path.name))
    return data
