"""The migrations of the state file and of the configuration versions; see `hbcore.model.stored_format`.

Format 1 of the state and format 2 of a version each have two layouts. From 1.0.0 on, each kind of override has a `type`
and fields of its own. In 0.9.0 and the release candidates, all have a `kind` and a `value`.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from hbcore.model.stored_format import Migrations, keep

Json = dict[str, Any]

# These concern a run of hbcored, and none survives the stop of all nodes that an upgrade from such a release needs.
_TRANSIENT_KINDS = ("restart", "forced", "off", "no-arp", "fencing", "no-sbd", "outdate")
# A procedure marked its overrides by the beginning of their reason.
_PROCEDURES = {
    "hbctl cluster stop --all": "cluster-stop",
    "hbctl group test": "group-test",
    "hbctl cluster migrate pacemaker": "migration",
}
# A temporary pin was marked by its author.
_RETURN_AUTHORS = ("hbctl undo", "hbctl (temporary)")
_HELD_RETURN_AUTHORS = ("hbctl undo (failback held)", "hbctl (temporary, held)")


def _migrate_state_1(state: Json) -> Json:
    groups = state.get("groups", ())
    renamed = {
        "unverified_replicas": [name for group in groups for name in group.get("unverified_replicas", ())],
        "newest_version": {"number": state.get("config_version", 0)},
        # The node has kept its state, so it was not rebuilt and has no reason to decline a home.
        "has_compared_homes": True,
    }
    return renamed | state | {"overrides": _convert_overrides(state.get("overrides", []))}


def _convert_overrides(overrides: list[Json]) -> list[Json]:
    converted = (_convert_override(item) if "kind" in item else item for item in overrides)
    return [item for item in converted if item is not None]


def _convert_override(old: Json) -> Json | None:
    """Return the typed form of an override with a `kind` and a `value`, or None if it has no effect any more."""
    kind, value, by = old["kind"], old["value"], old["by"]
    # The end of a reservation let any node start the group, whereas the removal of a home lets none.
    if kind in _TRANSIENT_KINDS or (kind == "reserved" and not value):
        return None
    new = {key: old[key] for key in ("subject", "version", "at_s", "expires_s", "by", "reason")} | {"type": kind}
    new["procedure"] = next((name for prefix, name in _PROCEDURES.items() if old["reason"].startswith(prefix)), "")
    if not value:
        return new | {"type": "removed", "removed_tag": kind}
    match kind:
        case "pin":
            is_held = by in _HELD_RETURN_AUTHORS
            new |= {"node": value, "temporary": is_held or by in _RETURN_AUTHORS, "holds_failback": is_held}
        case "moved":
            new |= {"node": by, "pin_version": int(value), "by": "", "by_node": by}
        case "reserved":
            new |= {"type": "home", "node": value, "reason": ""}
        case "clear":
            new |= {"confirms_stop": value == "confirmed"}
        case "frozen":
            stage, _, owner = value.partition(":")
            new |= {"owner": owner, "ending": stage == "end"}
        case "omitted":
            number, _, digest = value.partition("-")
            new |= {"config_number": int(number), "config_digest": int(digest, 16)}
        case "identity":
            new |= {"identity": value}
    return new


def _migrate_version_1(version: Json) -> Json:
    return version | {"command": version["what"], "parent_number": version["parent"]}


def _migrate_version_2(version: Json) -> Json:
    return version | {"overrides": _convert_overrides(version.get("overrides", []))}


def _migrate_pending(number: int, pending: Json) -> Json:
    if number == 1:  # it was a bare version. The files that its commit did not reach will count as edited by hand
        pending = {"versions": [pending], "replaced": pending["files"]}
    return pending | {"versions": [VERSION_MIGRATIONS[number](version) for version in pending["versions"]]}


STATE_MIGRATIONS: Migrations = {1: _migrate_state_1, 2: keep}
VERSION_MIGRATIONS: Migrations = {1: _migrate_version_1, 2: _migrate_version_2}
# The other files in `.versions` share its number: a commit in progress, and those that hold only bytes.
PENDING_MIGRATIONS: Migrations = {number: partial(_migrate_pending, number) for number in VERSION_MIGRATIONS}
BYTES_MIGRATIONS: Migrations = dict.fromkeys(VERSION_MIGRATIONS, keep)
