"""Test how two nodes compare and exchange configuration versions, and recover from a crash.

The tests use real files. To simulate a crash, a child process exits before each of its file operations in turn.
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
HAND_EDITED = VersionRef("", "9")


@pytest.mark.parametrize(
    ("mine", "theirs", "relation"),
    [
        ([B, A], [B, A], "same"),
        ([A], [B, A], "behind"),
        ([B, A], [C, B, A], "behind"),
        ([C, B, A], [A], "ahead"),
        ([B, A], [C, A], "diverged"),
        ([HAND_EDITED, A], [B, A], "diverged"),  # edited by hand on this node
        ([A], [HAND_EDITED, A], "diverged"),  # edited on the peer: only the operator knows if it is meant for all nodes
        ([HAND_EDITED, A], [HAND_EDITED, B, A], "same"),
        ([VersionRef("", "1")], [B, A], "behind"),  # a new node with the files of the first version
        ([VersionRef("", "1")], [B], "diverged"),
        ([VersionRef("x", "1")], [VersionRef("y", "1"), B], "same"),
        ([A, B], [B, A, VersionRef("b", "2")], "diverged"),  # each history contains the other's head
    ],
)
def test_history_comparison_gives_the_same_relation_from_both_sides(
    mine: list[VersionRef], theirs: list[VersionRef], relation: str
) -> None:
    assert config_versions.compare_histories(mine, theirs) == relation
    inverse = {"behind": VersionRelation.AHEAD, "ahead": VersionRelation.BEHIND}
    assert config_versions.compare_histories(theirs, mine) == inverse.get(relation, relation)


def make_store(directory: Path, haresources: bytes = b"node1 10.0.0.1\n") -> VersionStore:
    directory.mkdir()
    (directory / "ha.cf").write_bytes(directory.name.encode())  # ha.cf is not synchronized
    (directory / "haresources").write_bytes(haresources)
    return VersionStore(directory)


def commit_change(store: VersionStore, text: bytes, id: str = "") -> StoredVersion:
    before = store.read_files()
    return store.commit(
        before, {**before, "haresources": text, "hbcore.yaml": b"x"}, at=1.0, by="me", command="w", id=id
    )


def catch_up(local: VersionStore, remote: VersionStore) -> None:
    """Apply the remote version if the local store is behind, as `hbcore.admin.worker` does."""
    local_refs, remote_refs = local.list_refs(), remote.list_refs()
    if config_versions.compare_histories(local_refs, remote_refs) is VersionRelation.BEHIND:
        local.apply_remote(remote.list_versions()[0], local_refs[0].digest)


def test_remote_version_is_applied_once_and_only_to_its_base(tmp_path: Path) -> None:
    store1, store2 = make_store(tmp_path / "one"), make_store(tmp_path / "two")
    first = commit_change(store1, b"node1 10.0.0.2\n")
    base_digest = store2.list_refs()[0].digest
    assert store2.apply_remote(first, base_digest).id == store2.apply_remote(first, base_digest).id == first.id
    assert store2.read_files() == {**store1.read_files(), "ha.cf": b"two"}
    second = commit_change(store2, b"node1 10.0.0.3\n")
    with pytest.raises(ConcurrentChangeError):
        store1.apply_remote(second, base_digest)
    catch_up(store1, store2)
    assert store1.list_refs()[0] == store2.list_refs()[0] and store1.read_files()["haresources"] == b"node1 10.0.0.3\n"


def test_failed_write_leaves_files_and_versions_unchanged(tmp_path: Path) -> None:
    store1 = make_store(tmp_path / "one")
    (tmp_path / "one/hbcore.yaml").symlink_to(tmp_path / "not mounted" / "hbcore.yaml")
    before = store1.read_files()
    with pytest.raises(FileNotFoundError):
        commit_change(store1, b"node1 10.0.0.2\n")
    store1.complete_pending()
    assert store1.read_files() == before and [version.command for version in store1.list_versions()] == [""]


def test_oversized_file_is_rejected_not_truncated(tmp_path: Path) -> None:
    store1 = make_store(tmp_path / "one", b"#" * (config_versions.MAX_FILE_BYTES + 1))
    with pytest.raises(OSError, match="too large"):
        store1.read_files()


def _run_with_crash(action: object, crash_at: int) -> bool:
    """Run `action` in a child that exits before file operation number `crash_at`. Return False if it finished first."""
    child = os.fork()
    if child:
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 9
    remaining = crash_at

    def audit_hook(event: str, _: object) -> None:
        nonlocal remaining
        if event in ("open", "os.rename", "os.remove", "os.mkdir", "fcntl.flock", "os.listdir", "os.scandir"):
            remaining -= 1
            if remaining == 0:
                os._exit(9)

    sys.addaudithook(audit_hook)
    try:
        action()  # type: ignore[operator]
    finally:
        os._exit(0)


def test_crash_at_any_point_leaves_both_nodes_with_the_old_or_the_new_files(tmp_path: Path) -> None:
    old, new = b"node1 10.0.0.1\n", b"node1 10.0.0.2\n"
    seen = set()
    for crash_at in range(1, 200):
        directory = tmp_path / str(crash_at)
        directory.mkdir()
        store1, store2 = make_store(directory / "one", old), make_store(directory / "two", old)

        def apply_on_both(store1: VersionStore = store1, store2: VersionStore = store2) -> None:
            base_digest = store2.list_refs()[0].digest
            store2.apply_remote(commit_change(store1, new), base_digest)

        crashed = _run_with_crash(apply_on_both, crash_at)
        for store in (store1, store2):
            store.complete_pending()
        catch_up(store2, store1)
        catch_up(store1, store2)
        files = store1.read_files()
        assert files == {**store2.read_files(), "ha.cf": b"one"}, crash_at
        assert (files["haresources"], files["hbcore.yaml"]) in ((old, None), (new, b"x")), crash_at
        seen.add(files["haresources"])
        if not crashed:
            break
    assert seen == {old, new} and 10 < crash_at < 199
