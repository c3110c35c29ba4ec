"""Compare configuration files with the committed members and their roles (docs/design/quorum.md#membership).

The members are the nodes in `VersionStore.read_accepted_ha_cf`, and their roles are in the committed hbcore.yaml. Both
are free to change until this node has met a peer.
"""

from __future__ import annotations

import contextlib

from hbcore.config.load import HBCORE_YAML
from hbcore.config.parsers import hbcore_yaml
from hbcore.config.parsers.ha_cf import list_nodes
from hbcore.file_text import decode_text
from hbcore.host.storage.config_versions import FileContents, StoredVersion, StoreSnapshot, VersionStore, select_shared
from hbcore.messages import format_message
from hbcore.model.config import Problem, Severity, SourceLocation, has_errors


def select_committed(store: VersionStore, version: StoredVersion) -> dict[str, bytes | None]:
    """Return the files that hbcored loads instead of those in the directory.

    These are the shared files of `version` and, if the node list was edited, the accepted ha.cf.
    """
    files = select_shared(version.files)
    accepted = store.read_accepted_ha_cf()
    with contextlib.suppress(OSError):  # `load_config` reports an unreadable file
        files |= _replace_edited_ha_cf(accepted, store.read_ha_cf())
    return files


def select_in_effect(snapshot: StoreSnapshot) -> dict[str, bytes | None]:
    """Like `select_committed`, but with ha.cf even if it is not replaced, so that no later edit of it is loaded."""
    files = select_shared(snapshot.committed.files)
    ha_cf = snapshot.files["ha.cf"]
    if ha_cf is not None:  # `load_config` reports a missing file
        files["ha.cf"] = ha_cf
    return files | _replace_edited_ha_cf(snapshot.accepted_ha_cf, ha_cf)


def _replace_edited_ha_cf(accepted: bytes | None, ha_cf: bytes | None) -> dict[str, bytes | None]:
    # The file is replaced as a whole, because its unicast links belong to its node list.
    return {"ha.cf": accepted} if check_node_list(accepted, ha_cf) else {}


def explain_ignored_edits(store: VersionStore, version: StoredVersion, loaded: FileContents, *, is_valid: bool) -> str:
    """Return why hbcored loads the result of `select_committed` instead of the directory; "" if they are the same."""
    if "ha.cf" in loaded:
        return format_message("hbcored-members-edited", members=", ".join(list_nodes(loaded["ha.cf"])))
    with contextlib.suppress(OSError):  # an unreadable file counts as edited
        if not store.has_edits():
            return ""
    code = "hbcored-edits-pending" if is_valid else "hbcored-committed-invalid"
    return format_message(code, version=version.number, path=store.config_dir)


def check_files(store: VersionStore, files: FileContents) -> Problem | None:
    """Return an error if `files` have other members or roles than the committed ones."""
    return check_node_list(store.read_accepted_ha_cf(), files["ha.cf"]) or check_roles(store, files)


def check_node_list(accepted: bytes | None, ha_cf: bytes | None) -> Problem | None:
    """Return an error if `ha_cf` lists other nodes than the `accepted` file. The parser reports one without any."""
    if accepted in (None, ha_cf):
        return None
    members = list_nodes(accepted)
    listed = list_nodes(ha_cf)
    if not listed or listed == members:
        return None
    args = (("listed", ", ".join(listed)), ("members", ", ".join(members)))
    return Problem(severity=Severity.ERROR, location=SourceLocation("ha.cf", 0), code="members-edited", args=args)


def check_roles(store: VersionStore, files: FileContents) -> Problem | None:
    """Return an error if `files` turn a server into a witness, or a witness into a server."""
    remaining = set(list_nodes(store.read_accepted_ha_cf())).intersection(list_nodes(files["ha.cf"]))
    if not remaining:
        return None
    old = _parse_witnesses(store.read_committed().files)
    new = _parse_witnesses(files)
    if old is None or new is None or not (changed := (old ^ new) & remaining):
        return None
    args = (("node", min(changed)),)
    return Problem(severity=Severity.ERROR, location=SourceLocation(HBCORE_YAML, 0), code="role-edited", args=args)


def _parse_witnesses(files: FileContents) -> set[str] | None:
    """Return the witnesses, or None if hbcore.yaml has an error, which may hide them."""
    if not (data := files.get(HBCORE_YAML)):
        return set()
    parsed, problems = hbcore_yaml.parse(decode_text(data))
    if has_errors(problems):
        return None
    return {entry.word for entry in parsed.witnesses}
