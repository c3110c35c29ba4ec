"""The overrides that return with a group."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.change.identities import derive_overrides, list_former_homes, match_files
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import StoredVersion
from hbcore.model.effects import StoredState
from hbcore.model.override import HomeOverride, IdentityOverride, Tombstone


def build_version(number: int, haresources: bytes) -> StoredVersion:
    ha_cf = b"bcast eth0\nnode node1 node2\n"
    return StoredVersion(number=number, id=f"{number}", at=0, files={"ha.cf": ha_cf, "haresources": haresources})


def test_rollback_of_a_removal_restores_the_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    node_state.save(tmp_path, StoredState(overrides=(HomeOverride("10.0.0.1", "node2", version=1),)))
    target = build_version(1, b"node1 10.0.0.1/24/eth0\n")
    head = build_version(2, b"")
    binding, home = derive_overrides(head, target.files, {}, list_former_homes(head, target))
    assert isinstance(binding, IdentityOverride) and isinstance(home, HomeOverride)
    assert (home.subject, home.node) == (binding.identity, "node2")
    assert list_former_homes(target, target) == ()


@pytest.mark.parametrize(
    ("before", "after", "is_rollback", "is_new"),
    [
        pytest.param("1 web", "1 web, 2 db", False, True, id="added"),
        pytest.param("1 web", "1 web, 2 db", True, False, id="brought back"),
        pytest.param("1 web db", "1 web, 2 db", False, False, id="split off"),
        pytest.param("1 db", "2 db", False, False, id="other address"),
    ],
)
def test_only_a_group_without_a_past_is_new(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, before: str, after: str, is_rollback: bool, is_new: bool
) -> None:
    def build(number: int, layout: str) -> StoredVersion:
        return build_version(number, "".join(f"node1 10.0.0.{line}\n" for line in layout.split(", ")).encode())

    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    head = build(2, before)
    target = build(1, after)
    restore = list_former_homes(head, target) if is_rollback else ()
    binding, *homes = derive_overrides(head, target.files, match_files(head.files, target.files).predecessors, restore)
    assert isinstance(binding, IdentityOverride)
    tombstones = [home.subject for home in homes if isinstance(home, Tombstone)]
    assert tombstones == ([] if is_new else [binding.identity])
