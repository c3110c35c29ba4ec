"""Compare files that were edited by hand with the configuration that the cluster uses."""

from __future__ import annotations

import contextlib
import time
from itertools import pairwise

from hbcore.admin import local_daemon, service
from hbcore.admin.change import commit_checks
from hbcore.admin.change.ha_cf_change import build_sync_edit, decode_file
from hbcore.admin.change.rollout import Rollout, version_from_ref
from hbcore.admin.check import members
from hbcore.admin.dispatch import AdminContext
from hbcore.api.errors import ControlError
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import Alarm, LocalSettings
from hbcore.config.edit import ha_cf_edit
from hbcore.config.load import parse_draft
from hbcore.file_text import encode_text
from hbcore.host.storage.config_versions import (
    SHARED_FILES,
    FileContents,
    VersionStore,
    compute_wire_digest,
    select_shared,
)
from hbcore.messages.coded_text import coded

INSPECTION_TIMEOUT_S = 15.0  # for the daemon to notice and validate files that were edited a moment ago


def require_loadable(context: AdminContext) -> None:
    """Refuse a reload if the edited files could not commit by themselves, even once all nodes have loaded them.

    If they were loaded nevertheless, they would commit unattended whenever the obstacle ends, as during a failover.

    Raises:
        ControlError: They are invalid, or need an operator.
    """
    store = context.store
    files = context.read_files()
    if not store.has_edits() and not commit_checks.check_members(store, files):
        return
    if error := commit_checks.check_manual_edit(store, store.read_committed().files, files):
        # The full list does not decide, because it includes the agents that this node already lacks.
        if errors := service.list_config_errors(context.config_dir, as_edited=True):
            raise ControlError("restart-refused", pid=service.require_pid(), reason="\n".join(errors))
        raise ControlError.from_message(error)
    for alarm in _await_inspection(compute_wire_digest(files)):
        if alarm.code == "alarm-config-needs-operator":
            raise ControlError("edits-need-operator", reason=alarm.coded)


def _await_inspection(digest: int) -> list[Alarm]:
    """Return the daemon's alarms once it has seen these files; none if it fails to, which a reload may repair."""
    deadline = time.monotonic() + INSPECTION_TIMEOUT_S
    with contextlib.suppress(ControlError):
        for _ in local_daemon.watch_changes():
            status = local_daemon.get_status()
            node = next(node for node in status.nodes if node.name == status.node)
            if digest in (node.edited_files, version_from_ref(node.config_version).digest):
                return status.alarms
            if time.monotonic() > deadline:
                break
    return []


def find_baseline(context: AdminContext, current: FileContents) -> FileContents:
    """Return this node's files, `current`, without the manual edits.

    The shared files come from the committed version, the cluster-wide directives from another server, and the links
    and ping nodes from the local daemon. Edits of other directives, such as log files, are not detected and stay on
    this node.
    """
    committed = context.store.read_committed()
    files: FileContents = committed.files
    shared = select_shared(files)
    rollout = None if context.local_only else Rollout.from_config_dir(context.config_dir)
    if rollout is None:
        return {**current, **members.select_committed(context.store, committed)}
    text = _restore_loaded(current, rollout.status.local_settings or LocalSettings())
    if set(rollout.peers) - set(parse_draft(files).witnesses):
        files = current  # without a tunnel, every node keeps its own ha.cf
    for node in list(rollout.peers):
        with contextlib.suppress(ControlError):
            rollout.require_tunnel(node)
            files = rollout.fetch_files(node)
            break
    sync = build_sync_edit(decode_file(files))
    return {"ha.cf": encode_text(ha_cf_edit.edit(text, sync.remove, sync.add), current["ha.cf"]) or None, **shared}


def find_reverted_commands(store: VersionStore, files: FileContents) -> list[ConfigFinding]:
    """Return a warning for each shared file that undoes its latest change, if a command made that change.

    Such a file is probably based on an older version, because a commit leaves an edited file alone.
    """
    try:
        versions = store.list_versions()
    except PermissionError:  # the history is private, but anyone may preview a change
        return []
    warnings = []
    for name in SHARED_FILES:
        for version, parent in pairwise(versions):
            old_lines = _split_lines(parent.files, name)
            changed = _split_lines(version.files, name) ^ old_lines
            if not changed:
                continue
            if version.command and changed.isdisjoint(_split_lines(files, name) ^ old_lines):
                text = coded("apply-reverts", version=str(version.number), user=version.by)
                warnings.append(ConfigFinding(severity="warning", code="apply-reverts", text=text, location=name))
            break
    return warnings


def _split_lines(files: FileContents, name: str) -> set[bytes]:
    return set((files.get(name) or b"").splitlines())


def _restore_loaded(current: FileContents, loaded: LocalSettings) -> str:
    """Return ha.cf with the links and the ping nodes that the daemon has loaded."""
    config = parse_draft(current)
    groups = {group.name for group in config.ping_groups}

    def format_pings(names: list[str] | tuple[str, ...]) -> list[str]:
        addresses = (name for name in names if name not in groups and (":" in name or name.replace(".", "").isdigit()))
        return [f"{'ping6' if ':' in address else 'ping'} {address}" for address in addresses]

    written = [*(link.directive for link in config.links), *format_pings(config.pings)]
    running = [*(link.directive for link in loaded.links), *format_pings(loaded.pings)]
    return ha_cf_edit.edit(
        decode_file(current),
        [directive for directive in written if directive not in running],
        [directive for directive in running if directive not in written],
    )
