"""Test that a node neither returns to a superseded configuration nor gets stuck on one."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.admin import local_daemon
from hbcore.admin.change import changeset, commit, file_change, preparation, staging, verification, version_sync
from hbcore.admin.change.rollout import NodeWentDownError, Rollout
from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.export.source import load_source
from hbcore.admin.handlers.config import plan_apply
from hbcore.admin.new_config import create_files
from hbcore.agents.lookup import ResolvedAgent, find_agent
from hbcore.api.errors import ControlError
from hbcore.api.requests.config import ApplyFiles
from hbcore.api.schema.replication import DirectiveEdit, HaCfChange, ValidateConfigResult
from hbcore.api.schema.status import VersionRef
from hbcore.cli import hbcored
from hbcore.daemon.agent_paths import build_agent_paths
from hbcore.daemon.api.config_worker import SyncRequest, store_prepared
from hbcore.host.storage import atomic_file, node_state
from hbcore.host.storage.config_versions import (
    FORMAT,
    ConcurrentChangeError,
    StoredVersion,
    VersionStore,
    select_shared,
)
from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.model.config import ConfigVersion
from hbcore.model.config_sync import SyncAction, SyncStep
from hbcore.model.effects import StoredState
from hbcore.model.override import StopOverride
from hbcore.paths import get_state_dir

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


def test_version_of_a_release_candidate_keeps_its_overrides(store: VersionStore) -> None:
    committed = commit_change(store)
    fields = msgspec.to_builtins(store.read_committed())
    stop = {"kind": "run", "subject": "a1", "value": "stopped", "version": 1}
    fields["overrides"] = [stop | {"at_s": 0, "expires_s": 0, "by": "", "reason": ""}]
    atomic_file.write(store.get_path(committed.number), 2, fields)
    assert store.find_damaged_number() == 0
    assert store.read_committed().ref == committed
    assert store.read_committed().overrides == (StopOverride("a1", version=1),)


@pytest.mark.parametrize("format", [FORMAT, FORMAT + 1], ids=["undecodable", "newer"])
def test_intact_record_that_cannot_be_decoded_is_never_replaced(store: VersionStore, format: int) -> None:
    first, files = store.read_committed(), store.read_files()
    running = commit_change(store)
    atomic_file.write(store.get_path(2), format, {"from": "the future"})
    data = store.get_path(2).read_bytes()
    assert version_sync.synchronize(store.config_dir, store.config_dir, SyncRequest(running)).failure is not None
    with pytest.raises(atomic_file.StateFileError):
        store.commit([first.derive(files, 3.0)], {})
    with pytest.raises(atomic_file.StateFileError):
        store.initialize(first, 3.0)
    assert store.get_path(2).read_bytes() == data and store.list_unreadable() == [2]


def test_damaged_records_are_reported_and_kept(store: VersionStore) -> None:
    running = commit_change(store)
    store.get_path(2).write_text("damaged")
    version_sync.synchronize(store.config_dir, store.config_dir, SyncRequest(running))
    assert [path.read_text() for path in store.config_dir.glob(".versions/2.*")] == ["damaged"]
    for number in (1, 2):
        store.get_path(number).write_text("damaged")
    assert store.find_damaged_number() == 2


def test_damaged_copy_of_ha_cf_still_fixes_the_node_list(store: VersionStore) -> None:
    accepted = store.read_ha_cf()
    store.accept_ha_cf(accepted, store.read_committed())
    (store.config_dir / ".versions/accepted").write_text("damaged")
    (store.config_dir / "ha.cf").write_text("node n3 n4\n")
    assert store.read_accepted_ha_cf() == accepted


def test_prepared_copy_that_cannot_be_decoded_does_not_prevent_the_commit(store: VersionStore) -> None:
    edited = b"n1 10.0.0.2/24/lo\n"
    (store.config_dir / "haresources").write_bytes(edited)
    version = store.read_committed().derive(store.read_files(), 2.0).ref
    store.write_prepared("id", version.number, msgspec.msgpack.encode({"from": "the future"}))
    request = SyncRequest(store.read_committed().ref, step=SyncStep(SyncAction.ADOPT, version, "n1"))
    assert version_sync.synchronize(store.config_dir, store.config_dir, request).failure is None
    assert store.read_committed().ref == version


@pytest.mark.parametrize("is_edited", [False, True])
def test_damaged_record_does_not_load_the_previous_version(store: VersionStore, is_edited: bool) -> None:
    running = commit_change(store)
    (store.config_dir / ".versions/2").write_text("damaged")
    if is_edited:
        (store.config_dir / "haresources").write_text("n1 10.0.0.3/24/lo\n")
    result = version_sync.synchronize(store.config_dir, store.config_dir, SyncRequest(running))
    assert result.config is None or result.config.version == running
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


@pytest.mark.parametrize("has_adopted", [False, True])
def test_new_node_applies_a_node_change_that_overtakes_its_first_fetch(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch, has_adopted: bool
) -> None:
    """Its files are a copy of version 2, which the peer still runs. Version 3 has the same shared files."""
    own = store.read_committed()
    copied = replace(own, files={**own.files, "hbcore.yaml": None}).derive(own.files, 2.0)
    addition = replace(copied.derive(own.files, 3.0), nodes={"add": "n4"})
    versions = {version.id: version_sync.version_to_api(version, with_files=True) for version in (addition, copied)}
    peer = AsyncMock()
    peer.list_config_versions.return_value = list(versions.values())
    peer.get_config_version.side_effect = versions.get
    monkeypatch.setattr(version_sync, "connect", Mock(return_value=nullcontext(peer)))
    for action in (SyncAction.ADOPT, SyncAction.FETCH) if has_adopted else (SyncAction.FETCH,):
        request = SyncRequest(store.read_committed().ref, SyncStep(action, copied.ref, "n1"))
        config = version_sync.synchronize(store.config_dir, store.config_dir, request).config
    assert config is not None and config.version == addition.ref
    assert "n4" in config.nodes


def recover(store: VersionStore, version: ConfigVersion, *parents: ConfigVersion) -> ConfigVersion:
    request = SyncRequest(store.read_committed().ref, SyncStep(SyncAction.RECOVER, version, parents=parents))
    assert version_sync.synchronize(store.config_dir, store.config_dir, request).failure is None
    return store.read_committed().ref


def test_prepared_copy_is_private_and_is_committed_only_if_it_was_announced(store: VersionStore) -> None:
    head = store.read_committed()
    versions = [head.derive({**head.files, "haresources": b"n1 10.0.0.%d/24/lo\n" % n}, 2.0) for n in (2, 3, 4)]
    for version in versions[:2]:
        store_prepared(store, version_sync.version_to_api(version, with_files=True))
    paths = list(store.config_dir.glob(".versions/prepared*"))
    assert [path.stat().st_mode & 0o777 for path in paths] == [0o600, 0o600]
    assert recover(store, versions[2].ref) == head.ref
    assert recover(store, versions[0].ref) == versions[0].ref
    assert not any(path.exists() for path in paths)


def prepare_directive(store: VersionStore, version: StoredVersion, line: str) -> None:
    change = HaCfChange(edits=[DirectiveEdit(add=[line])])
    store_prepared(store, replace(version_sync.version_to_api(version, with_files=True), id=line, ha_cf=change))


def test_prepared_changes_of_ha_cf_that_heartbeats_cannot_tell_apart_are_not_made(store: VersionStore) -> None:
    head = store.read_committed()
    version = head.derive({**head.files, "haresources": b"n1 10.0.0.2/24/lo\n"}, 2.0)
    for line in ("deadtime 5", "deadtime 9"):
        prepare_directive(store, version, line)
    assert recover(store, version.ref) == head.ref


def test_failed_change_of_ha_cf_is_not_taken_for_another_version_with_the_same_files(store: VersionStore) -> None:
    head = store.read_committed()
    version = head.derive(head.files, 2.0)
    prepare_directive(store, version, "deadtime 9")
    assert recover(store, version.ref) == version.ref
    assert store.read_files() == head.files


def test_missing_agent_refuses_only_the_change_that_adds_it(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    def is_valid(haresources: bytes) -> bool:
        findings = staging.validate_files(store.config_dir, {**store.read_files(), "haresources": haresources}).findings
        return all(finding.severity != "error" for finding in findings)

    monkeypatch.setenv("HBCORE_NODE", "n1")
    head = store.read_committed()
    assert not is_valid(b"n1 10.0.0.1/24/lo absent\n")
    (store.config_dir / "haresources").write_text("n1 10.0.0.1/24/lo absent\n")
    announced = head.derive(store.read_files(), 2.0).ref
    assert recover(store, announced, head.ref) == announced == load_successor_version()
    assert is_valid(b"n2 10.0.0.1/24/lo absent\n")
    assert not is_valid(b"n1 10.0.0.1/24/lo absent unknown\n")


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
        return preparation.prepare(store.config_dir, store, before, files, local_only=True, edited=files)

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
        commit.write(changeset.Changeset(store, head.files, after, rollout, validations, parent=head.ref), "edit")
    assert refusal.value.code == "review-outcome-unknown" and store.read_committed() == head


def test_discard_restores_a_deleted_file_as_private(store: VersionStore) -> None:
    path = store.config_dir / "hbcore.yaml"
    path.unlink()
    store.discard_edits(store.read_files())
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(("old_mode", "mode"), [(None, 0o600), (0o644, 0o600), (0o640, 0o640)])
def test_written_file_is_private_whatever_it_contains(store: VersionStore, old_mode: int | None, mode: int) -> None:
    if old_mode is not None:
        (store.config_dir / "ldirectord.cf").touch()
        (store.config_dir / "ldirectord.cf").chmod(old_mode)
    files = store.read_files()
    store.commit([store.read_committed().derive({**files, "ldirectord.cf": b"quiescent=no\n"}, 2.0)], files)
    assert (store.config_dir / "ldirectord.cf").stat().st_mode & 0o777 == mode


def test_local_command_does_not_commit_manual_edits(store: VersionStore) -> None:
    (store.config_dir / "haresources").write_text("n1 10.0.0.3/24/lo\n")
    files = store.read_files()
    with pytest.raises(ControlError) as refusal:
        preparation.prepare(store.config_dir, store, files, {**files, "hbcore.yaml": None}, local_only=True)
    assert refusal.value.code == "config-has-edits"


def test_commit_during_a_validation_is_no_manual_edit(store: VersionStore, monkeypatch: pytest.MonkeyPatch) -> None:
    def validate_agents(*_: object) -> tuple[()]:
        commit_change(store)
        return ()

    monkeypatch.setattr(staging, "validate_ocf_resources", validate_agents)
    result = staging.validate_files(store.config_dir, store.read_files())
    assert store.read_committed().number == 2
    assert result.version and result.base.startswith(f"{result.version.digest:08x}")


def test_commit_after_a_command_has_read_the_files_is_no_manual_edit(store: VersionStore) -> None:
    files = store.read_files()
    commit_change(store)
    with pytest.raises(ControlError) as refusal:
        preparation.prepare(store.config_dir, store, files, {**files, "hbcore.yaml": None}, local_only=True)
    assert refusal.value.code == "config-changed-here"


def test_queries_ignore_manual_edits(store: VersionStore) -> None:
    (store.config_dir / "haresources").write_text("n1 10.0.0.3/24/lo\n")
    for config in (AdminContext(config_dir=store.config_dir).load_draft()[0], load_source(store.config_dir).config):
        assert [group.name for group in config.groups] == ["10.0.0.1"]


def load_successor_version() -> ConfigVersion | None:
    settings = hbcored._load_settings(hbcored.build_parser().parse_args([]), joining=False)
    return None if settings is None else settings.config.version


def test_hot_restart_is_refused_until_a_damaged_record_is_restored(store: VersionStore) -> None:
    running = commit_change(store)
    record = store.config_dir / ".versions/2"
    record.write_text("damaged")
    assert load_successor_version() is None
    record.unlink()
    version_sync.synchronize(store.config_dir, store.config_dir, SyncRequest(running))
    assert load_successor_version() == running


def test_forced_local_apply_continues_without_a_lost_version(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_NODE", "n1")
    get_state_dir().mkdir()
    node_state.save(get_state_dir(), StoredState(newest_version=ConfigVersion(5)))
    daemon = Mock(local_node="n1", peers=[], status=Mock(nodes=[]))
    for module in (changeset, preparation):
        monkeypatch.setattr(module, "find_daemon", Mock(return_value=daemon))
    verify = Mock()
    monkeypatch.setattr(verification, "verify", verify)
    digest = store.read_committed().ref.digest
    plan = plan_apply(
        ApplyFiles(directory="", files={}, force=True), AdminContext(config_dir=store.config_dir, local_only=True)
    )
    assert plan.preview.changed and plan.apply(Mock()).refusal is None
    assert store.read_committed().ref == ConfigVersion(6, digest)
    verify.assert_called_once()


@pytest.mark.parametrize("has_diverged", [False, True])
def test_higher_version_counts_as_loaded_only_if_it_is_a_descendant(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch, has_diverged: bool
) -> None:
    awaited = store.read_committed().ref
    newer = ConfigVersion(2, 7) if has_diverged else commit_change(store)
    node = Mock(config_version=newer, reasons=[])
    node.name = "n1"
    status = Mock(node="n1", nodes=[node], groups=[])
    monkeypatch.setattr(local_daemon, "get_status", Mock(return_value=status))
    assert Rollout(store.config_dir, status)._has_loaded(status.nodes[0], awaited, None) is not has_diverged


def test_preview_stays_valid_if_a_peer_goes_down(store: VersionStore) -> None:
    def compute_base(*nodes: str) -> str:
        files = store.read_files()
        rollout = Mock(local_node="n1", peers=nodes[1:], status=Mock(display_names={}))
        validations = {node: Mock(ha_cf_base=node, ha_cf_diff=[]) for node in nodes}
        draft = changeset.Changeset(store, files, files, rollout, validations, ha_cf=HaCfChange())
        return file_change.build_preview(draft, AdminContext(config_dir=store.config_dir)).base

    assert compute_base("n1", "n2", "n3") == compute_base("n1", "n3")


@pytest.mark.parametrize(("option", "is_loaded"), [("", False), ("autoreload=no", False), ("autoreload=yes", True)])
def test_load_balancer_follows_manual_edits_only_with_autoreload(
    store: VersionStore, option: str, is_loaded: bool
) -> None:
    def commit_files() -> ConfigVersion:
        files = store.read_files()
        store.commit([store.read_committed().derive(files, 2.0)], files)
        return store.read_committed().ref

    def poll_weight(watcher: LvsConfigWatcher) -> int:
        watcher.poll()
        watcher.poll()
        assert watcher.config is not None
        return watcher.config.services[0].real_servers[0].weight

    file = store.config_dir / "ldirectord.cf"
    text = f"{option}\nvirtual=10.0.0.1:80\n    real=10.0.0.2:80 gate "
    file.write_text(text + "1\n")
    running = commit_files()
    watcher = LvsConfigWatcher(file, store)
    assert poll_weight(watcher) == 1
    file.write_text(text + "20\n")
    assert poll_weight(watcher) == (20 if is_loaded else 1)
    edited = version_sync.synchronize(store.config_dir, store.config_dir, SyncRequest(running)).edited
    assert edited is not None and edited.is_loaded is is_loaded
    commit_files()
    assert not watcher.is_current()
    assert poll_weight(watcher) == 20
    file.write_text("invalid\n")
    assert poll_weight(LvsConfigWatcher(file, store)) == 20
    file.unlink()
    assert poll_weight(LvsConfigWatcher(file, store)) == 20


def test_deleting_the_load_balancer_file_is_an_invalid_proposal(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_NODE", "n1")
    file = store.config_dir / "ldirectord.cf"
    file.write_text("virtual=10.0.0.1:80\n    real=10.0.0.2:80 gate\n")
    (store.config_dir / "haresources").write_text("n1 10.0.0.1/24/lo ldirectord\n")
    files = store.read_files()
    store.commit([store.read_committed().derive(files, 2.0)], files)
    file.unlink()

    checked = run_preflight(store.config_dir, "n1", committed=select_shared(files))
    assert checked.config is not None, checked.problems
    assert checked.scripts == {"ldirectord": file}
    balancer = checked.config.groups[0].resources[1]
    assert isinstance(find_agent(balancer, build_agent_paths(store.config_dir)), ResolvedAgent)
    findings = staging.validate_files(store.config_dir, store.read_files()).findings
    assert "director-file-missing" in {finding.code for finding in findings}


def test_committed_removal_of_ldirectord_cf_is_no_error(store: VersionStore) -> None:
    watcher = LvsConfigWatcher(store.config_dir / "ldirectord.cf", store)
    for data in (b"virtual=10.0.0.1:80\n    real=10.0.0.2:80 gate\n", None):
        files = store.read_files()
        store.commit([store.read_committed().derive({**files, "ldirectord.cf": data}, 2.0)], files)
        watcher.poll(force=True)
        assert watcher.is_current()


def test_existing_files_and_their_backups_become_private(store: VersionStore) -> None:
    modes = {"haresources": 0o600, "haresources.bak": 0o600, "ha.cf~": 0o600, "shellfuncs": 0o644}
    for name in modes:
        (store.config_dir / name).touch()
        (store.config_dir / name).chmod(0o644)
    store.restrict_files()
    assert {name: (store.config_dir / name).stat().st_mode & 0o777 for name in modes} == modes
