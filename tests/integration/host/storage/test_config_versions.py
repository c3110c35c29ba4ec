"""Versions of the files on two nodes: who is behind, and what a crash leaves.

Invariant: real files; a crash is the end of a real process, at each thing that it asks of the kernel in turn.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from hbcore.host.storage import config_versions
from hbcore.host.storage.config_versions import (
    ConcurrentChangeError,
    StoredVersion,
    VersionRef,
    VersionRelation,
    VersionStore,
)

A, B, C = VersionRef("a", "1"), VersionRef("b", "2"), VersionRef("c", "3")
HAND = VersionRef("", "9")


@pytest.mark.parametrize(
    ("mine", "theirs", "relation"),
    [
        ([B, A], [B, A], "same"),
        ([A], [B, A], "behind"),
        ([B, A], [C, B, A], "behind"),
        ([C, B, A], [A], "ahead"),
        ([B, A], [C, A], "apart"),
        ([HAND, A], [B, A], "apart"),  # edited here by hand
        ([A], [HAND, A], "apart"),  # and there: only a person knows whether that was meant for all
        ([HAND, A], [HAND, B, A], "same"),
        ([VersionRef("", "1")], [B, A], "behind"),  # a new node with the files of the first version
        ([VersionRef("", "1")], [B], "apart"),
        ([VersionRef("x", "1")], [VersionRef("y", "1"), B], "same"),
        ([A, B], [B, A, VersionRef("b", "2")], "apart"),  # each has the other's: nobody can tell
    ],
)
def test_who_is_behind(mine: list[VersionRef], theirs: list[VersionRef], relation: str) -> None:
    assert config_versions.compare_histories(mine, theirs) == relation
    turned = {"behind": VersionRelation.AHEAD, "ahead": VersionRelation.BEHIND}
    assert config_versions.compare_histories(theirs, mine) == turned.get(relation, relation)


def node(place: Path, haresources: bytes = b"node1 10.0.0.1\n") -> VersionStore:
    place.mkdir()
    (place / "ha.cf").write_bytes(place.name.encode())  # each node's own affair
    (place / "haresources").write_bytes(haresources)
    return VersionStore(place)


def change(node: VersionStore, text: bytes, id: str = "") -> StoredVersion:
    before = node.read_files()
    return node.commit(
        before, {**before, "haresources": text, "hbcore.yaml": b"x"}, at=1.0, by="me", command="w", id=id
    )


def catch_up(here: VersionStore, there: VersionStore) -> None:
    """As hbcore.admin.change.worker does."""
    mine, theirs = here.list_refs(), there.list_refs()
    if config_versions.compare_histories(mine, theirs) is VersionRelation.BEHIND:
        here.apply_remote(there.list_versions()[0], mine[0].digest)


def test_a_change_is_taken_once_and_only_onto_what_it_was_made_from(tmp_path: Path) -> None:
    one, two = node(tmp_path / "one"), node(tmp_path / "two")
    made = change(one, b"node1 10.0.0.2\n")
    onto = two.list_refs()[0].digest
    assert two.apply_remote(made, onto).id == two.apply_remote(made, onto).id == made.id
    assert two.read_files() == {**one.read_files(), "ha.cf": b"two"}
    second = change(two, b"node1 10.0.0.3\n")
    with pytest.raises(ConcurrentChangeError):
        one.apply_remote(second, onto)
    catch_up(one, two)
    assert one.list_refs()[0] == two.list_refs()[0] and one.read_files()["haresources"] == b"node1 10.0.0.3\n"


def test_a_disk_that_refuses_leaves_all_as_it_was(tmp_path: Path) -> None:
    one = node(tmp_path / "one")
    (tmp_path / "one/hbcore.yaml").symlink_to(tmp_path / "not mounted" / "hbcore.yaml")
    before = one.read_files()
    with pytest.raises(FileNotFoundError):
        change(one, b"node1 10.0.0.2\n")
    one.complete_pending()
    assert one.read_files() == before and [version.command for version in one.list_versions()] == [""]


def test_a_file_that_is_too_long_is_never_cut(tmp_path: Path) -> None:
    one = node(tmp_path / "one", b"#" * (config_versions.MAX_FILE_BYTES + 1))
    with pytest.raises(OSError, match="too large"):
        one.read_files()


def _dies(deed: object, at: int) -> bool:
    """`deed` runs in a process that ends at the `at`-th thing it asks of the kernel; False where it was done before."""
    child = os.fork()
    if child:
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 9
    left = at

    def asked(event: str, _: object) -> None:
        nonlocal left
        if event in ("open", "os.rename", "os.remove", "os.mkdir", "fcntl.flock", "os.listdir", "os.scandir"):
            left -= 1
            if left == 0:
                os._exit(9)

    sys.addaudithook(asked)
    try:
        deed()  # type: ignore[operator]
    finally:
        os._exit(0)


def test_a_crash_at_any_moment_leaves_the_old_files_or_the_new_on_both_nodes(tmp_path: Path) -> None:
    old, new = b"node1 10.0.0.1\n", b"node1 10.0.0.2\n"
    seen = set()
    for at in range(1, 200):
        place = tmp_path / str(at)
        place.mkdir()
        one, two = node(place / "one", old), node(place / "two", old)

        def everywhere(one: VersionStore = one, two: VersionStore = two) -> None:
            onto = two.list_refs()[0].digest
            two.apply_remote(change(one, new), onto)

        died = _dies(everywhere, at)
        for each in (one, two):
            each.complete_pending()
        catch_up(two, one)
        catch_up(one, two)
        left = one.read_files()
        assert left == {**two.read_files(), "ha.cf": b"one"}, at
        assert (left["haresources"], left["hbcore.yaml"]) in ((old, None), (new, b"x")), at
        seen.add(left["haresources"])
        if not died:
            break
    assert seen == {old, new} and 10 < at < 199
