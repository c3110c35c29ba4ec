"""Keep the configuration keys that release 1.0.0 lacks out of a cluster until all of its nodes are upgraded.

A node refuses files with a key that it does not know. One that is up says so when it validates a change, but one that
is down would return to a version that it cannot load, and could then take nothing over.

Heartbeats tell the release of each node. That of a node which has been down since the local hbcored started is unknown.
A key that the change needs is then allowed, because it may be part of the repair, and any other is left out.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from hbcore.admin.change.ha_cf_change import decode_file
from hbcore.api.errors import ControlError
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.edit import yaml_edit
from hbcore.config.parsers import hbcore_yaml
from hbcore.host.storage.config_versions import LDIRECTORD_CF, FileContents
from hbcore.model.config import has_errors

# "*" stands for any key. A list stands for each of its items.
_YAML_PATHS = (
    "name",
    "pair_watchdog",
    "vm_pauses",
    "checks/*/patroni",
    "checks/*/secrets",
    "groups/*/id",
    "groups/*/hidden_files",
    "groups/*/late_mount",
    "groups/*/local_data",
    "groups/*/nodes",
    "groups/*/checks/secrets",
    "groups/*/hooks/*/secrets",
    "groups/*/resources/*/secrets",
    "groups/*/resources/*/check/secrets",
    "groups/*/resources/*/kill_after",
)
_LDIRECTORD_KEY = re.compile(r"^\s*(httpstatus|verifycert)\s*=", re.MULTILINE)
_FIRST_RELEASE_WITH_KEYS = (1, 1)


def list_new_keys(files: FileContents) -> set[str]:
    """Return the keys in the files that release 1.0.0 does not know."""
    keys = set(_LDIRECTORD_KEY.findall(decode_file(files, LDIRECTORD_CF)))
    text = decode_file(files, "hbcore.yaml")
    if text and not has_errors(hbcore_yaml.parse(text)[1]):
        data = yaml_edit.get_data(text, ())
        keys |= {path.rpartition("/")[2] for path in _YAML_PATHS if any(_find(data, path.split("/")))}
    return keys


def _find(data: object, path: Sequence[str]) -> Iterator[bool]:
    if not path:
        yield True
    elif isinstance(data, list):
        for item in data:
            yield from _find(item, path)
    elif isinstance(data, dict):
        for key in data.keys() if path[0] == "*" else data.keys() & {path[0]}:
            yield from _find(data[key], path[1:])


def _knows_new_keys(release: str) -> bool:
    numbers = re.match(r"(\d+)\.(\d+)", release)
    return numbers is not None and (int(numbers[1]), int(numbers[2])) >= _FIRST_RELEASE_WITH_KEYS


def require_upgraded(status: ClusterStatus, before: FileContents, after: FileContents) -> None:
    """Raise ControlError if the change introduces a new key, and a node was last heard with an older release."""
    other = next((node for node in status.nodes if node.version and not _knows_new_keys(node.version)), None)
    if other is not None and (keys := list_new_keys(after) - list_new_keys(before)):
        raise ControlError("change-needs-upgrade", key=min(keys), node=other.name, release=other.version)


def are_understood(status: ClusterStatus | None, files: FileContents) -> bool:
    """True if all nodes are known to understand the new keys. `status` is None if hbcored is not running."""
    releases = {node.version for node in status.nodes} if status is not None else {""}
    are_upgraded = all(_knows_new_keys(release) for release in releases if release)
    return are_upgraded and ("" not in releases or bool(list_new_keys(files)))
