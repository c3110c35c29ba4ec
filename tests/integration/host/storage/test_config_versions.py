"""Test how two nodes compare and exchange configuration versions, and recover from a crash.

The tests use real files. To simulate a crash, a child process exits before each of its file operations in turn.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.change.version_sync import accept_version, synchronize, version_to_api
from hbcore.daemon.api.config_worker import SyncRequest
from hbcore.host.storage import config_versions
from hbcore.host.storage.config_versions import StoredVersion, VersionStore, generate_version_id
from hbcore.model.config import ConfigVersion
from hbcore.model.config_sync import SyncAction, SyncStep, is_ancestor


@pytest.mark.parametrize(
    ("number", "digest", "expected"),
    [
        (2, 22, True),
        (1, 33, True),  # reinstalled with the files of version 3
        (2, 99, False),
        (3, 11, False),  # version 2 was undone there
    ],
)
def test_equal_contents_are_an_ancestor_unless_they_undo_a_change(number: int, digest: int, expected: bool) -> None:
    lineage = [ConfigVersion(entry, 11 * entry) for entry in (4, 3, 2, 1)]
    assert is_ancestor(ConfigVersion(number, digest), lineage) is expected


def make_store(directory: Path, haresources: bytes = b"node1 10.0.0.1\n") -> VersionStore:
    directory.mkdir()
    (directory / "ha.cf").write_bytes(directory.name.encode())  # ha.cf is not synchronized
    (directory / "haresources").write_bytes(haresources)
    return VersionStore(directory)


def commit_change(store: VersionStore, text: bytes) -> StoredVersion:
    before = store.read_files()
    version = store.read_committed().derive({**before, "haresources": text, "hbcore.yaml": b"x"}, 1.0)
    version = replace(version, id=generate_version_id(), by="me", command="w")
    store.commit([version], before)
    return version


def offer(store: VersionStore, version: StoredVersion) -> bool:
    """Send a version to a node, and return True if it is accepted."""
    return accept_version(store, version_to_api(version, with_files=True)).refusal is None


def test_only_a_descendant_is_accepted(tmp_path: Path) -> None:
    store1, store2 = make_store(tmp_path / "one"), make_store(tmp_path / "two")
    first = commit_change(store1, b"first")
    assert offer(store2, first) and offer(store2, first)
    assert store2.read_files() == {**store1.read_files(), "ha.cf": b"two"}
    own = commit_change(store2, b"own")
    assert not offer(store2, commit_change(store1, b"same number"))
    assert not offer(store2, commit_change(store1, b"higher number"))
    assert store2.read_head() == own


def test_ancestry_outlasts_the_stored_versions(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(config_versions, "MAX_VERSIONS", 2)
    store1, store2 = make_store(tmp_path / "one"), make_store(tmp_path / "two")
    versions = [commit_change(store1, b"%d" % number) for number in range(4)]
    assert store1.read_version(1) is None and offer(store2, versions[-1])
    assert [version.number for version in store2.list_versions()] == [5, 1]


def test_received_version_never_overwrites_a_manual_edit(tmp_path: Path) -> None:
    store1, store2 = make_store(tmp_path / "one"), make_store(tmp_path / "two")
    store2.initialize(store2.read_committed(), 1.0)
    (tmp_path / "two/haresources").write_bytes(b"mine")
    assert offer(store2, commit_change(store1, b"theirs"))
    assert (store2.read_files()["haresources"], store2.read_committed().files["haresources"]) == (b"mine", b"theirs")


def test_version_learned_from_heartbeats_still_receives_its_edits_of_ha_cf(tmp_path: Path) -> None:
    store = make_store(tmp_path / "one")
    first = store.read_committed()
    version = replace(first.derive(first.files, 1.0), id="a", command="w", ha_cf={"edits": [{"add": ["bcast eth1"]}]})
    synchronize(store.config_dir, tmp_path, SyncRequest(first.ref, SyncStep(SyncAction.ADOPT, version.ref)))
    assert (store.read_committed().ref, store.read_committed().replay_after) == (version.ref, 1)
    assert offer(store, version) and not offer(store, replace(version, id="b"))
    assert "bcast eth1" in (tmp_path / "one/ha.cf").read_text()
    assert (store.read_committed().parent_number, store.read_committed().replay_after) == (1, 0)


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


@pytest.mark.system
def test_crash_at_any_point_leaves_both_nodes_with_the_old_or_the_new_files(tmp_path: Path) -> None:
    old, new = b"node1 10.0.0.1\n", b"node1 10.0.0.2\n"
    seen = set()
    for crash_at in range(1, 200):
        directory = tmp_path / str(crash_at)
        directory.mkdir()
        store1, store2 = make_store(directory / "one", old), make_store(directory / "two", old)

        def apply_on_both(store1: VersionStore = store1, store2: VersionStore = store2) -> None:
            offer(store2, commit_change(store1, new))

        crashed = _run_with_crash(apply_on_both, crash_at)
        for store in (store1, store2):
            store.complete_pending()
        offer(store2, store1.read_committed())
        assert not store1.has_edits() and not store2.has_edits(), crash_at
        files = store1.read_files()
        assert files == {**store2.read_files(), "ha.cf": b"one"}, crash_at
        assert (files["haresources"], files["hbcore.yaml"]) in ((old, None), (new, b"x")), crash_at
        seen.add(files["haresources"])
        if not crashed:
            break
    assert seen == {old, new} and 10 < crash_at < 199
