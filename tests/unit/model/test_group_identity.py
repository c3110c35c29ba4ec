"""How the groups of two versions are matched, and which identities they get (docs/decisions/0061)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import MANUAL_TAKEOVER, ConfigVersion, GroupDef, Resource
from hbcore.model.config_sync import NodeVersion, SyncAction, list_steps
from hbcore.model.group_identity import derive_bindings, match_groups, resolve_identities
from hbcore.model.heartbeat import Proposal


def parse(layout: str) -> list[GroupDef]:
    """Build groups from words of the form FIRST:TITLE:SERVICE."""
    words = (word.split(":") for word in layout.split())
    return [GroupDef(name, (), (Resource(kind, "script", kind),), title=title) for name, title, kind in words]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("1:a:db", "1:b:db", {"1": "1"}),
        ("1:a:db", "2:a:db", {"2": "1"}),
        ("1:a:db", "2:b:db", {}),
        ("1::db", "2::web", {}),
        ("1:a:db 2:b:web", "2:a:db 1:b:web", {"2": "1", "1": "2"}),
        ("1:a:db 2:b:web", "1:b:db 2:a:web", None),
        ("1:a:db 2:b:web", "2:a:db", None),
        ("1:a:db", "2:a:db 1::web", None),
    ],
)
def test_groups_match_by_name_and_then_by_first_resource(old: str, new: str, expected: dict[str, str] | None) -> None:
    match = match_groups(parse(old), parse(new))
    assert (None if match.conflict else match.predecessors) == expected


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("1::db", "2::db", {"2": "1"}),
        ("1:a:db", "2:b:db", {"2": "1"}),
        ("1::db", "2::web", {}),
        ("1::db", "1::web 2::db", {"1": "1"}),
    ],
)
def test_groups_with_manual_failover_also_match_by_a_service(old: str, new: str, expected: dict[str, str]) -> None:
    before, after = (
        [replace(group, takeover_delay_ns=MANUAL_TAKEOVER) for group in parse(layout)] for layout in (old, new)
    )
    assert match_groups(before, after).predecessors == expected
    assert match_groups(parse(old), after).predecessors == expected


def test_known_predecessor_is_not_matched_again() -> None:
    match = match_groups(parse("1::db"), parse("2::db 1::web"), {"2": "1"})
    assert (match.predecessors, match.conflict) == ({"2": "1"}, None)


def test_two_groups_never_share_an_identity() -> None:
    bindings = derive_bindings(parse("1:a:db"), parse("2:a:db"), {"2": "1"}, (), 1)
    identities = resolve_identities(parse("1::web 2:a:db"), bindings)
    assert identities["2"] == "1" != identities["1"]


def test_outdated_node_keeps_the_identity_that_a_newer_version_has_given() -> None:
    bindings = derive_bindings((), parse("1::db"), {}, (), 5)
    assert derive_bindings((), parse("1::db"), {}, bindings, 2) == bindings


@pytest.mark.parametrize("has_overrides", [False, True])
def test_edited_files_are_adopted_only_with_the_overrides(has_overrides: bool) -> None:
    local = NodeVersion("a", ConfigVersion(1, 10), Proposal(30, True))
    peer = NodeVersion("b", ConfigVersion(3, 30), has_same_overrides=has_overrides)
    actions = {step.action for step in list_steps(local, [peer], 2)} - {SyncAction.FETCH}
    assert actions == ({SyncAction.ADOPT} if has_overrides else set())


def test_only_the_newest_server_commits_a_proposal() -> None:
    outdated = NodeVersion("a", ConfigVersion(1, 10), Proposal(40, True))
    current = NodeVersion("b", ConfigVersion(3, 30), Proposal(40, True))
    assert [step.action for step in list_steps(outdated, [current], 2)] == [SyncAction.FETCH]
    assert [step.is_new_edit for step in list_steps(current, [outdated], 2)] == [True]
