"""The overrides that are committed with a version."""

from __future__ import annotations

import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.change.identities import derive_overrides, require_same_groups
from hbcore.api.errors import ControlError
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import StoredVersion
from hbcore.model.effects import StoredState
from hbcore.model.override import HomeOverride, StopOverride, Tombstone

DB = "10.0.0.1"


@pytest.fixture(autouse=True)
def state_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))


def build_version(number: int, layout: str, entry: str = "failover: manual") -> StoredVersion:
    """Return a version in which each group has this entry. "1 db, 2 web" has the last bytes of their addresses."""
    lines = [f"10.0.0.{line}" for line in layout.split(", ") if line]
    groups = ", ".join(f"{line.split()[0]}: {{{entry}}}" for line in lines)
    files = {
        "ha.cf": "bcast eth0\nnode node1 node2\n",
        "haresources": "".join(f"node1 {line}\n" for line in lines),
        "hbcore.yaml": f"schema: 1\ngroups: {{{groups}}}\n",
    }
    return StoredVersion(
        number=number, id=f"{number}", at=0, files={name: text.encode() for name, text in files.items()}
    )


@pytest.mark.parametrize("entry", ["failover: manual", "failover: auto"])
def test_deleted_group_returns_without_its_home_but_with_its_stop(tmp_path: Path, entry: str) -> None:
    node_state.save(
        tmp_path, StoredState(overrides=(HomeOverride(DB, "node2", version=1), StopOverride(DB, version=2)))
    )
    (removal,) = derive_overrides(build_version(2, ""), build_version(1, "1 db", entry).files)
    assert isinstance(removal, Tombstone)
    assert (removal.kind, removal.subject) == (HomeOverride, DB)


def test_deleted_group_does_not_return_to_a_home_that_this_node_has_missed() -> None:
    missed = HomeOverride(DB, "node2", version=int(time.time()) - 60)
    (removal,) = derive_overrides(build_version(2, ""), build_version(1, "1 db").files)
    assert isinstance(removal, Tombstone)
    assert removal.version > missed.version


def test_group_that_keeps_its_id_keeps_its_home(tmp_path: Path) -> None:
    node_state.save(tmp_path, StoredState(overrides=(HomeOverride(DB, "node2", version=1),)))
    edited = build_version(2, "2 db", f"failover: manual, id: {DB}")
    assert derive_overrides(build_version(1, "1 db"), edited.files) == ()


def test_named_home_stays_in_the_versions_until_it_is_replaced(tmp_path: Path) -> None:
    added = build_version(2, "1 db", "failover: manual, id: db")
    (home,) = derive_overrides(build_version(1, ""), added.files, {DB: "node2"})
    assert isinstance(home, HomeOverride)
    assert (home.subject, home.node) == ("db", "node2")
    head = replace(added, overrides=(home,))
    assert derive_overrides(head, added.files) == (home,)
    node_state.save(tmp_path, StoredState(overrides=(HomeOverride("db", "node1", version=home.version + 1),)))
    assert derive_overrides(head, added.files) == ()


def test_rollback_over_a_reused_address_is_refused() -> None:
    target, head = build_version(1, "1 db"), build_version(3, "1 app")
    require_same_groups(target, [head, build_version(2, "1 db app")])
    with pytest.raises(ControlError) as raised:
        require_same_groups(target, [head, build_version(2, "")])
    assert raised.value.code == "change-group-replaced"
