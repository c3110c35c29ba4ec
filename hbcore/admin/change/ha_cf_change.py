"""Apply a change of ha.cf to this node's own copy of the file.

ha.cf is not replicated, because interface names, unicast addresses and log files may differ between nodes. A version
therefore carries edits, which each node applies for itself, also if it was down at the time.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Sequence

import msgspec

from hbcore.api.errors import ControlError
from hbcore.api.schema.replication import DirectiveEdit, HaCfChange, NodeChange
from hbcore.config.edit import ha_cf_edit, node_edit
from hbcore.file_text import decode_text, encode_text
from hbcore.host.storage.config_versions import FileContents, StoredVersion, VersionStore


def decode_file(files: FileContents, name: str = "ha.cf") -> str:
    """Return a file's text, or "" if it is missing."""
    return decode_text(files.get(name))


def compute_digest(data: bytes | None) -> str:
    return hashlib.sha256(data or b"").hexdigest()[:16]


def build_edits(pairs: Iterable[tuple[list[str], list[str]]]) -> list[DirectiveEdit]:
    """Return edits for all nodes, given the directives to remove and to add for each."""
    return [DirectiveEdit(remove=remove, add=add) for remove, add in pairs if remove or add]


def build_sync_edit(text: str, keywords: Sequence[str] = ha_cf_edit.CLUSTER_WIDE) -> DirectiveEdit:
    """Return the edit that makes the directives with these keywords on every node equal to those in `text`."""
    return DirectiveEdit(remove=list(keywords), add=ha_cf_edit.list_directives(text, keywords))


def apply_change(versions: Sequence[StoredVersion], node: str, text: str, change: HaCfChange) -> str:
    """Return the text of ha.cf on `node`, which is this host, after a change.

    Raises:
        ControlError: A version to revert is not in `versions`, this node's history.
    """
    for version_id in change.revert:
        version = next((version for version in versions if version.id == version_id), None)
        parent = next((other for other in versions if version and other.number == version.parent_number), None)
        if version is None or parent is None:
            raise ControlError("revert-not-in-history", node=node)
        inverse = ha_cf_edit.diff_directives(
            decode_file(version.files), decode_file(parent.files), ha_cf_edit.is_node_specific
        )
        is_untouched = text == decode_file(version.files)
        text = decode_file(parent.files) if is_untouched and _has_same_nodes(text, parent.files) else text
        text = ha_cf_edit.edit(text, *inverse)
    for edit in change.edits:
        if edit.node in ("", node):
            text = ha_cf_edit.edit(text, edit.remove, edit.add)
    return text


def _has_same_nodes(text: str, files: FileContents) -> bool:
    old, new = (ha_cf_edit.list_directives(item, ha_cf_edit.MEMBERSHIP) for item in (text, decode_file(files)))
    return old == new


def edit_local_file(
    store: VersionStore, node: str, nodes: NodeChange | None, change: HaCfChange | None
) -> dict[str, bytes | None]:
    """Return {"ha.cf": contents} after both kinds of change, or {} if there is neither. Nothing is written.

    Raises:
        ControlError: See `apply_change`.
    """
    if nodes is None and change is None:
        return {}
    versions = store.list_versions() if change is not None and change.revert else []
    return {"ha.cf": edit_file(versions, node, store.read_files()["ha.cf"], nodes, change)}


def read_last_node_change(store: VersionStore) -> NodeChange:
    """Return the latest committed change of the node list, which some nodes may not have loaded yet."""
    changes = (msgspec.convert(version.nodes or {}, NodeChange) for version in store.list_versions())
    return next((change for change in changes if change.add or change.remove), NodeChange())


def edit_nodes(data: bytes | None, nodes: NodeChange | None) -> bytes | None:
    """Return the contents of ha.cf after a change of the node list, if there is one."""
    if nodes is None:
        return data
    edit = node_edit.NodeEdit(nodes.add, nodes.remove, tuple(nodes.ucast), tuple(nodes.removed_addresses))
    return encode_text(node_edit.edit_ha_cf(decode_text(data), edit), data)


def edit_file(
    versions: Sequence[StoredVersion],
    node: str,
    data: bytes | None,
    nodes: NodeChange | None,
    change: HaCfChange | None,
) -> bytes | None:
    """Like `edit_local_file`, for the contents `data` and the history `versions`."""
    text = decode_text(edit_nodes(data, nodes))
    if change is not None:
        text = apply_change(versions, node, text, change)
    return encode_text(text, data) or data
