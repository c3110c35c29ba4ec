"""The overrides that return with a group."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.change.identities import check_homes, derive_overrides, list_returning_groups, match_files
from hbcore.api.errors import ControlError
from hbcore.config.load import parse_draft
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import StoredVersion
from hbcore.model.effects import StoredState
from hbcore.model.group_identity import match_groups
from hbcore.model.override import HomeOverride, IdentityOverride, Tombstone
from hbcore.model.undo import Setting, SettingKind, StateChange


@pytest.fixture(autouse=True)
def state_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))


def build_version(number: int, haresources: bytes) -> StoredVersion:
    ha_cf = b"bcast eth0\nnode node1 node2\n"
    return StoredVersion(number=number, id=f"{number}", at=0, files={"ha.cf": ha_cf, "haresources": haresources})


def test_rollback_of_a_removal_restores_no_home(tmp_path: Path) -> None:
    node_state.save(tmp_path, StoredState(overrides=(HomeOverride("10.0.0.1", "node2", version=1),)))
    target = build_version(1, b"node1 10.0.0.1/24/eth0\n")
    head = build_version(2, b"")
    binding, home = derive_overrides(head, target.files, {}, list_returning_groups(head, target))
    assert isinstance(binding, IdentityOverride) and isinstance(home, Tombstone)
    assert home.subject == binding.identity
    assert list_returning_groups(target, target) == ()


@pytest.mark.parametrize(
    ("before", "after", "is_rollback", "is_new"),
    [
        pytest.param("1 web", "1 web, 2 db", False, True, id="added"),
        pytest.param("1 web", "1 web, 2 db", True, False, id="brought back"),
        pytest.param("1 web db", "1 web, 2 db", False, False, id="split off"),
        pytest.param("1 db", "2 db", False, False, id="other address"),
    ],
)
def test_only_a_group_without_a_past_is_new(before: str, after: str, is_rollback: bool, is_new: bool) -> None:
    def build(number: int, layout: str) -> StoredVersion:
        return build_version(number, "".join(f"node1 10.0.0.{line}\n" for line in layout.split(", ")).encode())

    head = build(2, before)
    target = build(1, after)
    restore = list_returning_groups(head, target) if is_rollback else ()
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
    ("after", "second_home", "is_refused"),
    [
        pytest.param("1 db app", "node1", False, id="merge on one node"),
        pytest.param("1 db app", "node2", True, id="merge"),
        pytest.param("1 app, 2 db", "node2", True, id="exchange"),
        pytest.param("1 db web, 2 app", "node2", False, id="new service"),
    ],
)
@pytest.mark.parametrize("is_disabled", [False, True])
def test_group_cannot_take_a_service_from_another_home(
    tmp_path: Path, after: str, second_home: str, is_refused: bool, is_disabled: bool
) -> None:
    homes = (HomeOverride("10.0.0.1", "node1", version=7), HomeOverride("10.0.0.2", second_home, version=7))
    node_state.save(tmp_path, StoredState(overrides=homes))
    head = build_manual_version(1, "1 db, 2 app")
    old = parse_draft(head.files).groups
    if is_disabled:
        old = tuple(replace(group, resources=group.resources[:1], disabled=group.resources[1:]) for group in old)
    new = parse_draft(build_manual_version(2, after).files).groups
    assert (check_homes(head, old, new, match_groups(old, new).predecessors) is not None) is is_refused


@pytest.mark.parametrize(("merged_home", "expected"), [("node2", HomeOverride), ("node1", Tombstone)])
def test_undo_of_a_merge_restores_no_home_that_the_service_has_left(
    tmp_path: Path, merged_home: str, expected: type
) -> None:
    node_state.save(tmp_path, StoredState(overrides=(HomeOverride("10.0.0.1", merged_home, version=7),)))
    head = build_manual_version(2, "1 db app")
    target = build_manual_version(1, "1 db, 2 app")
    restore = (StateChange(SettingKind.HOME, "10.0.0.2", Setting("node2")), *list_returning_groups(head, target))
    _, home = derive_overrides(head, target.files, {"10.0.0.1": "10.0.0.1"}, restore)
    assert isinstance(home, expected)


def test_rollback_over_a_reused_address_is_refused() -> None:
    target = build_manual_version(1, "1 db")
    head = build_version(3, b"node1 10.0.0.1 app\n")
    head = replace(head, overrides=derive_overrides(build_version(2, b""), head.files, {}))
    with pytest.raises(ControlError) as raised:
        list_returning_groups(head, target)
    assert raised.value.code == "change-group-replaced"
