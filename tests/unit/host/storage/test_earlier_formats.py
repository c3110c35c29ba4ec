"""Test the migrations on what the frozen samples of the releases do not contain."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from hbcore.host.storage import atomic_file, node_state
from hbcore.model.config import ConfigVersion
from hbcore.model.effects import StoredState
from hbcore.model.override import (
    CleanupOverride,
    HomeOverride,
    MaintenanceOverride,
    MovedOverride,
    NodeMaintenanceOverride,
    OmissionOverride,
    Override,
    PinOverride,
    Procedure,
    StopOverride,
    Tombstone,
)

STOP_ALL = "hbctl cluster stop --all"
HELD = "hbctl (temporary, held)"


def load_format_1(directory: Path, payload: dict[str, Any]) -> StoredState:
    atomic_file.write(directory / node_state.STATE_FILE, 1, payload)
    stored, quarantined = node_state.load(directory, 0)
    assert quarantined is None
    return stored


def build_untyped(kind: str, value: str, by: str = "", reason: str = "") -> dict[str, Any]:
    fields = {"kind": kind, "subject": "db", "value": value, "by": by, "reason": reason}
    return {**fields, "version": 0, "at_s": 0, "expires_s": 0}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (("run", "stopped", "", STOP_ALL), StopOverride("db", reason=STOP_ALL, procedure=Procedure.CLUSTER_STOP)),
        (("run", ""), Tombstone.of(StopOverride, "db")),
        (("pin", "n2", "root"), PinOverride("db", "n2", by="root")),
        (("pin", "n2", "hbctl undo"), PinOverride("db", "n2", temporary=True, by="hbctl undo")),
        (("pin", "n2", HELD), PinOverride("db", "n2", temporary=True, holds_failback=True, by=HELD)),
        (("moved", "7", "n2"), MovedOverride("db", "n2", 7, by_node="n2")),
        (("reserved", "n2", "", "recovery"), HomeOverride("db", "n2")),
        (("reserved", ""), None),
        (("clear", "confirmed"), CleanupOverride("db", confirms_stop=True)),
        (("frozen", "end:n2"), MaintenanceOverride("db", "n2", ending=True)),
        (("frozen", "on:"), MaintenanceOverride("db", "")),
        (("maint", "on"), NodeMaintenanceOverride("db")),
        (("omitted", "4-000000ff"), OmissionOverride("db", 4, 255)),
        (("off", "left:17"), None),
    ],
)
def test_untyped_override_is_converted(tmp_path: Path, old: tuple[str, ...], new: Override | None) -> None:
    assert load_format_1(tmp_path, {"overrides": [build_untyped(*old)]}).overrides == ((new,) if new else ())


def test_untyped_override_of_an_unknown_kind_is_refused(tmp_path: Path) -> None:
    with pytest.raises(atomic_file.UndecodableFileError):
        load_format_1(tmp_path, {"overrides": [build_untyped("later", "on")]})


def test_moved_and_renamed_fields_keep_their_values(tmp_path: Path) -> None:
    stored = load_format_1(tmp_path, {"groups": [{"name": "db", "unverified_replicas": ["r0"]}], "config_version": 9})
    assert (stored.unverified_replicas, stored.newest_version) == (("r0",), ConfigVersion(9, 0))
    assert stored.has_compared_homes
    assert not load_format_1(tmp_path, {"has_compared_homes": False}).has_compared_homes
