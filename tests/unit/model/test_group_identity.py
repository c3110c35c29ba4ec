"""The IDs of groups, and the edits that are refused for their sake (docs/design/configuration.md#ids)."""

from __future__ import annotations

import pytest

from hbcore.model.config import MANUAL_TAKEOVER, ConfigVersion, GroupDef, Resource
from hbcore.model.config_sync import NodeVersion, SyncAction, list_steps
from hbcore.model.group_identity import (
    LEAVES_HOME,
    NEEDS_ID,
    OTHER_HOME,
    REPLACED,
    STARTS_STOPPED,
    choose_identity,
    find_edit_conflict,
    find_predecessors,
    resolve_identities,
)
from hbcore.model.heartbeat import Proposal
from hbcore.model.override import (
    HomeOverride,
    IdentityOverride,
    MaintenanceOverride,
    Override,
    PinOverride,
    StopOverride,
    Tombstone,
)

# As release 1.0.0 stores it after the group "db" has changed its address from 10.0.0.1 to 10.0.0.2.
BINDING = IdentityOverride("f1de932899e9", "10.0.0.1", version=2)
STOP, PIN, HOME = StopOverride("1"), PinOverride("1", "node2"), HomeOverride("1", "node2")


def _split_arguments(name: str) -> tuple[str, tuple[str, ...]]:
    kind, *args = name.split("::")
    return kind, tuple(args)


def parse(layout: str) -> list[GroupDef]:
    """Build groups from lines such as "FIRST SERVICE... id=ID title=TITLE manual off=SERVICE", separated by commas."""
    groups = []
    for name, *words in map(str.split, layout.split(",")):
        keys = dict(word.split("=") for word in words if "=" in word)
        services = (word for word in words if "=" not in word and word != "manual")
        group = GroupDef(
            name,
            (),
            tuple(Resource(name, "script", *_split_arguments(name)) for name in services),
            title=keys.get("title", ""),
            id=keys.get("id", ""),
            takeover_delay_ns=MANUAL_TAKEOVER if "manual" in words else 0,
            disabled=(Resource(keys["off"], "script", keys["off"]),) if "off" in keys else (),
        )
        groups.append(group)
    return groups


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("1 db title=a", "1 web title=b", {"1": "1"}),
        ("1 db title=a manual", "2 db title=a manual", {}),
        ("1 db", "2 db id=1", {"2": "1"}),
        ("1 db id=a", "1 db", {}),
        ("1 db id=a, 2 web id=b", "2 db id=a, 1 web id=b", {"2": "1", "1": "2"}),
    ],
)
def test_groups_are_the_same_only_if_their_ids_are(old: str, new: str, expected: dict[str, str]) -> None:
    assert find_predecessors(parse(old), parse(new), ()) == expected


@pytest.mark.parametrize(
    ("layout", "expected"),
    [
        ("10.0.0.2 title=db", "10.0.0.1"),
        ("10.0.0.2 title=db id=mine", "mine"),
        ("10.0.0.2 title=other", "10.0.0.2"),
        ("10.0.0.2 title=db, 10.0.0.1", "10.0.0.1"),
        ("10.0.0.2 title=db, 10.0.0.3 id=10.0.0.1", BINDING.subject),
    ],
)
def test_binding_of_the_first_release_stands_in_for_the_key(layout: str, expected: str) -> None:
    identities = resolve_identities(parse(layout), [BINDING])
    assert identities["10.0.0.2"] == expected
    assert len(set(identities.values())) == len(identities)


def test_chosen_id_is_repeatable_and_has_no_past() -> None:
    (group,) = parse("1 db title=db")
    first = choose_identity(group, 4, ())
    assert first == choose_identity(group, 4, ())
    assert first not in (choose_identity(group, 5, ()), choose_identity(group, 4, {first}))


@pytest.mark.parametrize(
    ("old", "new", "overrides", "expected"),
    [
        ("1 db", "2 db", [], ""),
        ("1 db", "2 db", [STOP], NEEDS_ID),
        ("1 db", "2 db", [Tombstone.of(StopOverride, "1")], ""),
        ("1 db", "2 db id=1", [STOP], ""),
        ("1 db", "2 db", [MaintenanceOverride("1", "node1")], NEEDS_ID),
        ("1 db manual", "2 db manual", [HOME], NEEDS_ID),
        ("1 db manual", "2 db", [HOME], NEEDS_ID),
        ("1 off=db", "2 db", [STOP], NEEDS_ID),
        ("1 db title=a", "2 pg title=a", [STOP], NEEDS_ID),
        ("1 app::1", "2 app::2", [STOP], NEEDS_ID),
        ("1", "2", [STOP], NEEDS_ID),
        ("1", "2 web", [STOP], ""),
        ("1 db", "2 web", [STOP], ""),
        ("1 db", "2 db", [PIN], ""),
        ("1 db", "1 db id=a", [PIN], NEEDS_ID),
        ("1 db", "1 db id=a", [PinOverride("1", "node2", temporary=True)], ""),
        ("2 id=1", "2", [STOP], NEEDS_ID),
        ("1 db web", "1 web, 2 db", [], ""),
        ("1 db web", "1 web, 2 db", [STOP], STARTS_STOPPED),
        ("1 db, 2 web", "2 web db", [STOP], STARTS_STOPPED),
        ("1 db, 2 web", "2 web db", [STOP, StopOverride("2")], ""),
        ("1 db, 2 web", "2 db, 1 web", [STOP], STARTS_STOPPED),
        ("1 db, 2 db", "2 db", [STOP], ""),
        ("1 db web manual", "1 web manual, 2 db", [HOME], LEAVES_HOME),
        ("1 db web manual", "1 web manual, 2 db manual", [HOME], ""),
        ("1 db manual, 2 app manual", "2 app db manual", [HOME, HomeOverride("2", "node2")], ""),
        ("1 db manual, 2 app manual", "2 app db manual", [HOME, HomeOverride("2", "node1")], OTHER_HOME),
        ("1 off=db manual, 2 app manual", "2 app db manual", [HOME, HomeOverride("2", "node1")], OTHER_HOME),
        ("1 db manual, 2 app manual", "1 app manual, 2 db manual", [HOME, HomeOverride("2", "node1")], OTHER_HOME),
        ("1 db manual, 2 app", "1 db web manual, 2 app", [HOME], ""),
        ("1 app id=b", "1 db id=a manual", [], REPLACED),
        ("1 db id=b", "1 db id=a manual", [], ""),
    ],
)
def test_edit_neither_starts_what_was_stopped_nor_moves_what_has_a_home(
    old: str, new: str, overrides: list[Override], expected: str
) -> None:
    conflict = find_edit_conflict(parse(old), parse(new), overrides)
    assert (conflict.code if conflict else "") == expected
    if conflict and conflict.code == NEEDS_ID:
        assert conflict.args["id"] == "1"


def test_old_binding_does_not_take_the_stop_from_an_unchanged_group() -> None:
    old, overrides = parse("10.0.0.1"), (BINDING, StopOverride("10.0.0.1"))
    assert find_edit_conflict(old, parse("10.0.0.2 title=db"), overrides) is None, "as in a rollback"
    conflict = find_edit_conflict(old, parse("10.0.0.1, 10.0.0.2 title=db"), overrides)
    assert conflict is not None
    assert (conflict.code, conflict.args["resource"]) == (NEEDS_ID, "10.0.0.1")


def test_new_name_of_a_bound_group_needs_the_id_that_the_first_release_gave_it() -> None:
    old, overrides = parse("10.0.0.2 db title=db"), (BINDING, StopOverride("10.0.0.1"))
    conflict = find_edit_conflict(old, parse("10.0.0.2 db title=shop"), overrides)
    assert conflict is not None
    assert find_edit_conflict(old, parse(f"10.0.0.2 db title=shop id={conflict.args['id']}"), overrides) is None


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
