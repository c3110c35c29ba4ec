"""Write the `id` of groups into hbcore.yaml, as part of a command's edit (docs/design/configuration.md#ids)."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.admin.change import changeset, new_keys
from hbcore.admin.change.ha_cf_change import decode_file
from hbcore.config.edit import yaml_edit
from hbcore.config.load import parse_draft
from hbcore.config.parsers import haresources, hbcore_yaml
from hbcore.file_text import encode_text
from hbcore.host.storage.config_versions import FileContents, VersionStore
from hbcore.model.config import GroupDef, has_errors
from hbcore.model.group_identity import choose_identity, resolve_identities
from hbcore.model.override import Override


def write_ids(store: VersionStore, before: FileContents, after: FileContents) -> FileContents:
    """Return `after` with the `id` keys that keep the ID of each group, and give an added group an unused one.

    The IDs that release 1.0.0 has bound to groups are written too. While a node may still run that release, only the
    keys that the edit needs are written, so that most edits remain possible.
    """
    yaml = decode_file(after, "hbcore.yaml")
    problems = (*haresources.parse(decode_file(after, "haresources"))[1], *(hbcore_yaml.parse(yaml)[1] if yaml else ()))
    if after == before or has_errors(problems):  # the preview reports the errors
        return after
    overrides = changeset.list_overrides(store)
    old, new = parse_draft(before).groups, parse_draft(after).groups
    kept = _list_kept_ids(old, new, overrides)
    used = {*kept.values(), *(item.subject for item in overrides), *(group.name for group in new if group.name in kept)}
    resolved = resolve_identities(new, overrides)
    misread = {name for name in resolved if (resolved[name] != kept[name] if name in kept else resolved[name] in used)}
    if not misread and not _may_write(store, before):
        return after
    for group in new:
        path = ("groups", group.name)
        # A group that needs no entry gets none, so that its line in haresources can still be edited by itself.
        if group.name not in (*kept, *misread) and not yaml_edit.has_key(yaml, path):
            continue
        identity = kept.get(group.name) or choose_identity(group, store.read_committed().number, used)
        if group.name in misread or identity != (group.id or group.name):
            yaml = yaml_edit.set_data(yaml, (*path, "id"), identity)
    return {**after, "hbcore.yaml": encode_text(yaml, before.get("hbcore.yaml"))} if yaml else after


def _list_kept_ids(old: Sequence[GroupDef], new: Sequence[GroupDef], overrides: Sequence[Override]) -> dict[str, str]:
    """Return the ID of each group that the command has not added, by its new `GroupDef.name`."""
    identities = resolve_identities(old, overrides)
    if len(old) == len(new):  # a command either adds or deletes a group, or else edits the lines in place
        return {group.name: identities[previous.name] for previous, group in zip(old, new, strict=True)}
    return {group.name: identities[group.name] for group in new if group.name in identities}


def _may_write(store: VersionStore, files: FileContents) -> bool:
    """True if no node that uses these files can lack the key."""
    if not changeset.is_host_config(store.config_dir):
        return True
    daemon = changeset.find_daemon(store.config_dir)
    return new_keys.are_understood(daemon.status if daemon else None, files)
