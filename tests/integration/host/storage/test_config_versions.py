"""Versions of the files on two nodes: who is behind, and what a crash leaves.

Invariant: real files; a crash is the end of a real process, at each thing that it asks of the kernel in turn.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from hbcore.host.storage import config_versions
from hbcore.host.storage.config_versions import ChangedMeanwhile, Relation, Step, Version, Versions

A, B, C = Step("a", "1"), Step("b", "2"), Step("c", "3")
HAND = Step("", "9")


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
        ([Step("", "1")], [B, A], "behind"),  # a new node with the files of the first version
        ([Step("", "1")], [B], "apart"),
        ([Step("x", "1")], [Step("y", "1"), B], "same"),
        ([A, B], [B, A, Step("b", "2")], "apart"),  # each has the other's: nobody can tell
    ],
)
def test_who_is_behind(mine: list[Step], theirs: list[Step], relation: str) -> None:
    assert config_versions.relation(mine, theirs) == relation
    turned = {"behind": Relation.AHEAD, "ahead": Relation.BEHIND}
    assert config_versions.relation(theirs, mine) == turned.get(relation, relation)


def node(place: Path, haresources: bytes = b"node1 10.0.0.1\n") -> Versions:
    place.mkdir()
    (place / "ha.cf").write_bytes(place.name.encode())  # each node's own affair
    (place / "haresources").write_bytes(haresources)
    return Versions(place)


def change(node: Versions, text: bytes, id: str = "") -> Version:
    before = node.present()
    return node.commit(before, {**before, "haresources": text, "hbcore.yaml": b"x"}, at=1.0, by="me", what="w", id=id)


def catch_up(here: Versions, there: Versions) -> None:
    """As hbcore.admin.change.worker does."""
    mine, theirs = here.steps(), there.steps()
    if config_versions.relation(mine, theirs) is Relation.BEHIND:
        here.take(there.all()[0], mine[0].digest)


def test_a_change_is_taken_once_and_only_onto_what_it_was_made_from(tmp_path: Path) -> None:
    one, two = node(tmp_path / "one"), node(tmp_path / "two")
    made = change(one, b"node1 10.0.0.2\n")
    onto = two.steps()[0].digest
    assert two.take(made, onto).id == two.take(made, onto).id == made.id
    assert two.present() == {**one.present(), "ha.cf": b"two"}
    second = change(two, b"node1 10.0.0.3\n")
    with pytest.raises(ChangedMeanwhile):
        one.take(second, onto)
    catch_up(one, two)
    assert one.steps()[0] == two.steps()[0] and one.present()["haresources"] == b"node1 10.0.0.3\n"


def test_a_disk_that_refuses_leaves_all_as_it_was(tmp_path: Path) -> None:
    one = node(tmp_path / "one")
    (tmp_path / "one/hbcore.yaml").symlink_to(tmp_path / "not mounted" / "hbcore.yaml")
    before = one.present()
    with pytest.raises(FileNotFoundError):
        change(one, b"node1 10.0.0.2\n")
    one.finish()
    assert one.present() == before and [version.what for version in one.all()] == [""]


def test_a_file_that_is_too_long_is_never_cut(tmp_path: Path) -> None:
    one = node(tmp_path / "one", b"#" * (config_versions.MAX_FILE + 1))
    with pytest.raises(OSError, match="too large"):
        one.present()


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

        def everywhere(one: Versions = one, two: Versions = two) -> None:
            onto = two.steps()[0].digest
            two.take(change(one, new), onto)

        died = _dies(everywhere, at)
        for each in (one, two):
            each.finish()
        catch_up(two, one)
        catch_up(one, two)
        left = one.present()
        assert left == {**two.present(), "ha.cf": b"one"}, at
        assert (left["haresources"], left["hbcore.yaml"]) in ((old, None), (new, b"x")), at
        seen.add(left["haresources"])
        if not died:
            break
    assert seen == {old, new} and 10 < at < 199
