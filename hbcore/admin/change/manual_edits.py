"""Find the configuration that the cluster uses, if this node's files have been edited by hand since."""

from __future__ import annotations

from hbcore.admin.change.ha_cf_change import build_sync_edit, decode_file, encode_text
from hbcore.admin.change.rollout import Rollout
from hbcore.admin.dispatch import AdminContext
from hbcore.api.errors import ControlError
from hbcore.api.schema import LocalSettings
from hbcore.config.edit import ha_cf_edit
from hbcore.config.load import parse_draft
from hbcore.host.storage.config_versions import SHARED_FILES, FileContents, compute_shared_digest


def find_baseline(context: AdminContext, current: FileContents) -> FileContents:
    """Return this node's files, `current`, without the manual edits that the other nodes lack.

    The replicated files and the cluster-wide directives come from a peer, and the links and ping nodes from the local
    daemon. Edits of other directives, such as log files, are not detected and therefore stay on this node.

    Raises:
        ControlError: A peer is unreachable, or has changes that this node lacks.
    """
    rollout = None if context.local_only else Rollout.from_config_dir(context.config_dir)
    if rollout is None:
        return current
    text = _restore_loaded(current, rollout.status.local_settings or LocalSettings())
    history = context.store.list_versions()
    if rollout.peers:
        files = rollout.fetch_files(rollout.peers[0])
        if compute_shared_digest(files) != compute_shared_digest(current):
            _require_known(rollout, files, {compute_shared_digest(version.files) for version in history})
    else:
        files = history[0].files if history else current
    sync = build_sync_edit(decode_file(files))
    text = ha_cf_edit.edit(text, sync.remove, sync.add)
    return {"ha.cf": encode_text(text) or None, **{name: files.get(name) for name in SHARED_FILES}}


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


def _require_known(rollout: Rollout, peer_files: FileContents, known_digests: set[str]) -> None:
    """Raise ControlError unless the first peer's files are a version that this node has had.

    Without any history, they must at least be the files that the peer has loaded.
    """
    node = rollout.peers[0]
    latest = rollout.fetch_latest_version(node)
    if latest.digest in known_digests:
        return
    if latest.command:
        raise ControlError(
            "config-newer-on-peer", node=node, local_node=rollout.local_node, by=latest.by, command=latest.command
        )
    loaded = next(peer.config_digest for peer in rollout.status.nodes if peer.name == node)
    if known_digests or loaded != f"{parse_draft(peer_files).digest():08x}":
        raise ControlError("config-edited-on-peer", node=node)
