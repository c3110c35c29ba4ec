"""The overrides that return with a group."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.change.identities import derive_overrides, list_former_homes, match_files
from hbcore.api.errors import ControlError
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


def build_manual_version(number: int, layout: str) -> StoredVersion:
    """Return a version whose groups have manual failover. "1 db, 2 web" has the last bytes of their addresses."""
    lines = [f"10.0.0.{line}" for line in layout.split(", ")]
    version = build_version(number, "".join(f"node1 {line}\n" for line in lines).encode())
    groups = ", ".join(f"{line.split()[0]}: {{failover: manual}}" for line in lines)
    return replace(version, files={**version.files, "hbcore.yaml": f"schema: 1\ngroups: {{{groups}}}\n".encode()})


@pytest.mark.parametrize(
    ("after", "second_home", "homeless"),
    [
        pytest.param("1 db app", "node1", [], id="merge on one node"),
        pytest.param("1 db app", "node2", ["10.0.0.1"], id="merge"),
        pytest.param("1 app, 2 db", "node2", ["10.0.0.1", "10.0.0.2"], id="exchange"),
        pytest.param("1 db web, 2 app", "node2", [], id="new service"),
    ],
)
def test_group_loses_its_home_if_it_takes_a_service_from_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, after: str, second_home: str, homeless: list[str]
) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    homes = (HomeOverride("10.0.0.1", "node1", version=7), HomeOverride("10.0.0.2", second_home, version=7))
    node_state.save(tmp_path, StoredState(overrides=homes))
    head = build_manual_version(1, "1 db, 2 app")
    files = build_manual_version(2, after).files
    overrides = derive_overrides(head, files, match_files(head.files, files).predecessors)
    assert [item.subject for item in overrides if isinstance(item, Tombstone) and item.version > 7] == homeless


def test_rollback_over_a_reused_address_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    target = build_manual_version(1, "1 db")
    head = build_version(3, b"node1 10.0.0.1 app\n")
    head = replace(head, overrides=derive_overrides(build_version(2, b""), head.files, {}))
    with pytest.raises(ControlError) as raised:
        list_former_homes(head, target)
    assert raised.value.code == "change-group-replaced"
