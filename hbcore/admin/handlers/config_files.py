"""Read and replace whole configuration files on this host.

No file is replaced until this host has validated the resulting configuration. Each file is replaced atomically.
Keys and secret files are always written with mode 0600, and never appear in a preview.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from hbcore.admin.change import shared_secrets
from hbcore.admin.change.reload_keys import reload_authkeys
from hbcore.admin.change.staging import check_files, is_private_file, problem_to_api, read_config_file
from hbcore.admin.check import members
from hbcore.admin.check.committed import enforce_new_refusals
from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.diff import format_config_diff
from hbcore.admin.dispatch import AdminContext, ChangePlan, answer_query, plan_change
from hbcore.api.errors import ControlError, describe_write_error, make_message
from hbcore.api.requests.config_files import HostFiles, InstallFiles, ReadHostFiles
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.config.edit.ha_cf_edit import rename_interfaces
from hbcore.config.load import CONFIG_FILES, get_size_limit, parse_draft
from hbcore.host.net.procfs_net import list_interfaces
from hbcore.host.storage import atomic_file, node_state
from hbcore.host.storage.config_modes import PRIVATE_MODE, choose_mode
from hbcore.host.storage.config_versions import VERSIONED_FILES, FileContents, VersionStore
from hbcore.model.config import Severity, is_shared_secret
from hbcore.paths import TUNNEL_FILES, get_local_node_name, get_state_dir

HOST_FILES = (*CONFIG_FILES, *TUNNEL_FILES)


@answer_query.register
def read_host_files(request: ReadHostFiles, context: AdminContext) -> HostFiles:
    context.store.complete_pending()
    directory = context.config_dir
    files = {name: data for name in HOST_FILES if (data := read_config_file(directory / name)) is not None}
    node = os.environ.get("HBCORE_NODE")
    problems = enforce_new_refusals(run_preflight(directory, node, defers_refusals=True).problems, directory, node)
    accepted = context.store.read_accepted_ha_cf()
    if accepted and (problem := members.check_node_list(accepted, files.get("ha.cf"))):
        files["ha.cf"] = accepted
        problems.append(problem)
    return HostFiles(
        node=get_local_node_name(),
        config_dir=str(directory),
        files=files | shared_secrets.collect(directory, files, ""),
        errors=[problem_to_api(problem) for problem in problems if problem.severity is Severity.ERROR],
    )


@plan_change.register
def plan_install(request: InstallFiles, context: AdminContext) -> ChangePlan:
    directory = context.config_dir
    node = get_local_node_name()
    for name, data in request.files.items():
        if name not in HOST_FILES and not is_shared_secret(name):
            raise ControlError("receive-name", name=name[:64])
        if len(data or b"") > get_size_limit(name):
            raise ControlError("receive-large", name=name, max=get_size_limit(name))
    after = _drop_unneeded_secrets(directory, request.files, node)
    before = {name: read_config_file(directory / name) for name in after}
    if (old := before.get("ha.cf")) and (new := after["ha.cf"]):
        after = {**after, "ha.cf": _keep_interface_names(old, new)}
    steps = list(_describe_private_files(directory, before, after))
    findings = check_files(directory, after)
    if request.reload_keys:  # a rotation is the remedy for these, and must keep the old key until its last step
        findings = [finding for finding in findings if finding.code not in ("key-crc-network", "key-guessable")]
    in_effect = dict(before)
    accepted = context.store.read_accepted_ha_cf()
    if request.clear_overrides and members.check_node_list(accepted, after.get("ha.cf")):
        in_effect["ha.cf"] = accepted  # the members change even if the host already has the new files
    preview = DraftResult(
        command=context.command,
        files={
            name: format_config_diff(in_effect[name] or b"", data or b"", name, name)[2:]
            for name, data in after.items()
            if data != in_effect[name] and not is_private_file(name)
        },
        steps=[*steps, *([make_message("install-reload-keys")] if request.reload_keys else [])],
        # ha.cf may come from a node whose interfaces have other names.
        findings={node: [f for f in findings if f.severity == "error" or f.code.startswith("device-missing")]},
        base=compute_files_digest(before),
    )
    return ChangePlan(preview, lambda _: _install(request, directory, before, after))


def compute_files_digest(files: FileContents) -> str:
    """Hash files by name and contents. A missing file differs from an empty one."""
    return hashlib.sha256(repr(sorted(files.items())).encode()).hexdigest()


def _keep_interface_names(old: bytes, new: bytes) -> bytes:
    """Return the `new` ha.cf, with this host's names for the interfaces that it has under another name.

    A link whose interface does not exist here gets that of the same link in `old`. The host would otherwise lose its
    heartbeats when it loads the file.
    """
    old_links, new_links = (parse_draft({"ha.cf": data}).links for data in (old, new))
    present = set(list_interfaces())
    unused = present - {link.device for link in new_links}
    names: dict[str, str] = {}
    for link in sorted(new_links, key=lambda link: not link.is_unicast):  # an address identifies the network best
        if link.device in present or link.device in names:
            continue
        for own in old_links:
            if own.device in unused and (own.media, own.target, own.port) == (link.media, link.target, link.port):
                names[link.device] = own.device
                unused.remove(own.device)
                break
    return rename_interfaces(new, new_links, names)


def _drop_unneeded_secrets(directory: Path, offered: FileContents, node: str) -> FileContents:
    if not any(map(is_shared_secret, offered)):
        return offered
    files = {name: offered.get(name) or read_config_file(directory / name) for name in VERSIONED_FILES}
    needed = shared_secrets.list_needed(files, node)
    return {name: data for name, data in offered.items() if name in needed or not is_shared_secret(name)}


def _describe_private_files(directory: Path, before: FileContents, after: FileContents) -> Iterator[Message]:
    for name in filter(is_private_file, after):
        if before[name] is not None and after[name] is None:
            yield make_message("install-private-removed", name=name)
        elif before[name] != after[name]:
            yield make_message("install-private-new" if before[name] is None else "install-private-differs", name=name)
        elif _is_exposed(directory / name):
            yield make_message("install-private-mode", name=name)


def _is_exposed(path: Path) -> bool:
    return path.exists() and bool(stat.S_IMODE(path.stat().st_mode) & 0o077)


def _needs_backup(request: InstallFiles, name: str) -> bool:
    """False for a credential of this cluster. A copy would remain valid on a server that becomes a witness."""
    return name not in TUNNEL_FILES or (request.clear_overrides and request.files[name] is not None)


def _install(request: InstallFiles, directory: Path, before: FileContents, after: FileContents) -> ApplyResult:
    """Back up and replace each file that differs. After an error, the result lists the files already replaced."""
    for name, previous in before.items():  # validation takes a moment
        if read_config_file(directory / name) != previous:
            raise ControlError("review-changed", name=name)
    replaced: list[str] = []
    backups: list[str] = []
    refusal = None
    try:
        if request.clear_overrides:  # before the files, because a repeated setup skips a host that has them
            node_state.clear_overrides(get_state_dir())
            (get_state_dir() / node_state.LAST_SERVED_FILE).unlink(missing_ok=True)  # the host may be a rebuilt clone
            VersionStore(directory).reset()
        directory.mkdir(mode=0o755, exist_ok=True)
        for name, data in after.items():
            path = directory / name
            previous = before[name]
            mode = PRIVATE_MODE if is_private_file(name) else choose_mode(path)
            if previous == data:
                if _is_exposed(path):
                    path.chmod(mode)
                continue
            path.parent.mkdir(mode=0o700, exist_ok=True)  # the secrets directory
            if previous is not None and _needs_backup(request, name):
                atomic_file.write_bytes(directory / (name + request.backup_suffix), previous, mode)
                backups.append(name + request.backup_suffix)
            if data is None:
                path.unlink()
            else:
                atomic_file.write_bytes(path.resolve(), data, mode)
            replaced.append(name)
    except OSError as error:
        refusal = describe_write_error(error)
    if refusal is None and request.reload_keys and (reason := asyncio.run(reload_authkeys())):
        refusal = make_message("install-keys-not-loaded", reason=reason)
    written = [name for name in replaced if after[name] is not None]
    messages = [make_message("install-done", names=", ".join(written), dir=directory)] if written else []
    messages += [make_message("install-backups", names=", ".join(backups))] if backups else []
    return ApplyResult(changed=bool(replaced) or refusal is None, refusal=refusal, messages=messages)
