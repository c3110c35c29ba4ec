"""Test that a node neither returns to a superseded configuration nor gets stuck on one."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from hbcore.admin.change import changeset, version_sync
from hbcore.admin.change.rollout import NodeWentDownError
from hbcore.admin.new_config import create_files
from hbcore.api.errors import ControlError
from hbcore.api.schema import ValidateConfigResult, VersionRef
from hbcore.daemon.api.config_worker import SyncRequest
from hbcore.host.storage.config_versions import ConcurrentChangeError, VersionStore
from hbcore.model.config import ConfigVersion
from hbcore.model.config_sync import SyncAction, SyncStep

TEXTS = {
    "ha.cf": "node n1 n2 n3\nbcast lo\nauto_failback off\n",
    "haresources": "n1 10.0.0.1/24/lo\n",
    "hbcore.yaml": "schema: 1\nwitness: [n3]\n",
    "authkeys": "auth 1\n1 sha1 9d2c6f0b7a4e41c8b35f8e17d60a92c4\n",
}


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> VersionStore:
    """The store of the witness n3, at version 1."""
    for name in ("CONFIG", "STATE", "RUNTIME"):
        monkeypatch.setenv(f"HBCORE_{name}", str(tmp_path / name))
    monkeypatch.setenv("HBCORE_NODE", "n3")
    store = VersionStore(tmp_path / "CONFIG")
    with create_files(store.config_dir, TEXTS):
        pass
    store.initialize(store.read_committed(), 1.0)
    return store


def commit_change(store: VersionStore) -> ConfigVersion:
    files = store.read_files()
    version = store.read_committed().derive({**files, "haresources": b"n1 10.0.0.2/24/lo\n"}, 2.0)
    store.commit([version], files)
    return version.ref


@pytest.mark.parametrize("is_edited", [False, True])
def test_damaged_record_does_not_load_the_previous_version(store: VersionStore, is_edited: bool) -> None:
    running = commit_change(store)
    (store.config_dir / ".versions/2").write_text("damaged")
    if is_edited:
        (store.config_dir / "haresources").write_text("n1 10.0.0.3/24/lo\n")
    result = version_sync.synchronize(store.config_dir, store.config_dir, SyncRequest(running))
    assert all(config.version == running for config in result.configs)
    assert is_edited or store.read_committed().ref == running
    assert (result.failure is not None) is is_edited


@pytest.mark.parametrize(("number", "fails"), [(2, False), (3, True)])
def test_fetch_fails_if_only_an_older_version_overtakes_it(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch, number: int, fails: bool
) -> None:
    def fetch(*_: object) -> None:
        commit_change(store)
        raise ConcurrentChangeError(store.config_dir)

    monkeypatch.setattr(version_sync, "_fetch", fetch)
    request = SyncRequest(store.read_committed().ref, SyncStep(SyncAction.FETCH, ConfigVersion(number, 7), "n1"))
    result = version_sync.synchronize(store.config_dir, store.config_dir, request)
    assert (result.failure is not None) is fails


def test_new_configuration_replaces_the_history_of_a_deleted_one(store: VersionStore) -> None:
    commit_change(store)
    for name in TEXTS:
        (store.config_dir / name).unlink()
    with create_files(store.config_dir, TEXTS):
        pass
    assert not store.has_edits()


def test_witness_commits_locally_only_if_it_could_not_start_otherwise(store: VersionStore) -> None:
    def prepare() -> changeset.Changeset:
        files = store.read_files()
        before = {**store.read_committed().files, "ha.cf": files["ha.cf"]}
        return changeset.prepare(store.config_dir, store, before, files, local_only=True, edited=files)

    (store.config_dir / "haresources").write_text("n2 10.0.0.1/24/lo\n")
    with pytest.raises(ControlError) as refusal:
        prepare()
    assert refusal.value.code == "change-on-witness"
    (store.config_dir / "ha.cf").write_text(TEXTS["ha.cf"].replace("n1", "n4"))
    assert not prepare().has_errors


def test_witness_does_not_commit_after_losing_the_only_current_server(store: VersionStore) -> None:
    head = store.read_committed()
    rollout = Mock(local_node="n3", peers=["n1"], push_version=Mock(side_effect=NodeWentDownError("n1")))
    version = VersionRef(number=head.number, digest=head.ref.digest)
    validations = {"n1": Mock(ValidateConfigResult, version=version, ha_cf_diff=[])}
    after = {**head.files, "haresources": b"n2 10.0.0.1/24/lo\n"}
    with pytest.raises(ControlError) as refusal:
        changeset.Changeset(store, head.files, after, rollout, validations, parent=head.ref).write("edit")
    assert refusal.value.code == "review-outcome-unknown" and store.read_committed() == head
