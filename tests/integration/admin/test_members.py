"""Test that only node commands change the committed members and their roles."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin import worker
from hbcore.admin.change import version_sync
from hbcore.admin.check.report import check_path
from hbcore.admin.dispatch import AdminContext, ChangePlan
from hbcore.admin.handlers.config import plan_apply, plan_discard, plan_rollback, plan_setting
from hbcore.admin.handlers.config_files import plan_install, read_host_files
from hbcore.admin.handlers.nodes import plan_node_change
from hbcore.admin.new_config import create_files
from hbcore.admin.provision.copy import check_source
from hbcore.api.errors import ControlError
from hbcore.api.requests.config import ApplyFiles, DiscardEdits, RollBack, SetSetting
from hbcore.api.requests.config_files import InstallFiles, ReadHostFiles
from hbcore.api.requests.nodes import AddNode, NodeRequest, RemoveNode, ReplaceNode
from hbcore.api.schema.replication import NodeChange, ValidateConfigParams
from hbcore.cli import hbcored
from hbcore.daemon.api.config_worker import SyncRequest, SyncResult
from hbcore.host.storage.config_versions import select_shared
from hbcore.model.config import ClusterConfig, ConfigVersion
from hbcore.model.config_sync import SyncAction, SyncStep
from hbcore.paths import get_runtime_dir

MEMBERS = ("n1", "n2", "n3")
TEXTS = {
    "ha.cf": "node n1 n2 n3\nbcast lo\nauto_failback off\n",
    "haresources": "n1 10.0.0.1/24/lo\n",
    "hbcore.yaml": "schema: 1\nwitness: [n3]\n",
    "authkeys": "auth 1\n1 sha1 9d2c6f0b7a4e41c8b35f8e17d60a92c4\n",
}
APPLY = ApplyFiles(directory="", files={})
FORCE = replace(APPLY, force=True)


@pytest.fixture
def context(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AdminContext:
    """The stopped node n1, which has met a peer."""
    for name in ("CONFIG", "STATE", "RUNTIME"):
        monkeypatch.setenv(f"HBCORE_{name}", str(tmp_path / name))
    monkeypatch.setenv("HBCORE_NODE", "n1")
    context = AdminContext(config_dir=tmp_path / "CONFIG", local_only=True)
    with create_files(context.config_dir, TEXTS):
        pass
    store = context.store
    store.initialize(store.read_committed(), 1.0)
    store.accept_ha_cf(store.read_ha_cf(), store.read_committed())
    return context


def edit(context: AdminContext, name: str, old: str, new: str) -> None:
    path = context.config_dir / name
    path.write_text(path.read_text().replace(old, new))


def load_at_boot() -> ClusterConfig:
    settings = hbcored._load_settings(hbcored.build_parser().parse_args([]), joining=True)
    assert settings is not None
    return settings.config


def execute(plan: ChangePlan) -> None:
    assert plan.preview.changed and not plan.preview.has_errors, plan.preview
    assert plan.apply(lambda message: None).refusal is None


def synchronize(context: AdminContext, step: SyncStep | None = None) -> SyncResult:
    request = SyncRequest(context.store.read_committed().ref, step)
    return version_sync.synchronize(context.config_dir, context.config_dir, request)


@pytest.mark.parametrize("nodes", ["n1 n2", "n1 n2 n3 n4", "n2 n3 n4"])
def test_edited_node_list_is_ignored_and_reported_until_it_is_discarded(context: AdminContext, nodes: str) -> None:
    edit(context, "ha.cf", "failback off", "failback on")
    before = load_at_boot()
    assert before.auto_failback
    edit(context, "ha.cf", "n1 n2 n3\nbcast lo", f"{nodes}\nucast lo 127.0.0.4")
    assert load_at_boot() == before
    assert synchronize(context).members_error is not None
    assert "members-edited" in {problem.code for problem in check_path(context.config_dir)}
    execute(plan_discard(DiscardEdits(), context))
    assert synchronize(context).members_error is None and load_at_boot() == before


def test_node_that_has_met_no_peer_accepts_other_members_and_roles(context: AdminContext) -> None:
    context.store.reset()
    load_at_boot()
    edit(context, "ha.cf", "n2", "n4")
    assert load_at_boot().nodes == ("n1", "n4", "n3")
    edit(context, "hbcore.yaml", "n3", "n4")
    execute(plan_apply(APPLY, context))
    assert load_at_boot().witnesses == ("n4",)


@pytest.mark.parametrize("node", ["n1", "n3"])
def test_only_a_forced_apply_commits_an_edited_node_list(
    context: AdminContext, monkeypatch: pytest.MonkeyPatch, node: str
) -> None:
    monkeypatch.setenv("HBCORE_NODE", node)
    edit(context, "ha.cf", "n2", "n4")
    with pytest.raises(ControlError) as applied:
        plan_apply(APPLY, context)
    with pytest.raises(ControlError) as changed:
        plan_setting(SetSetting(key="auto_failback", values=["on"]), context)
    with pytest.raises(ControlError) as added:
        plan_node_change(AddNode(node="n5"), context)
    assert applied.value.code == changed.value.code == added.value.code == "members-edited"
    assert load_at_boot().nodes == MEMBERS
    edit(context, "haresources", "n1", "n4")
    execute(plan_apply(FORCE, context))
    assert load_at_boot().nodes == ("n1", "n4", "n3")


@pytest.mark.parametrize("witnesses", ["", "n2"])
def test_role_is_not_changed_by_an_edit(context: AdminContext, witnesses: str) -> None:
    edit(context, "hbcore.yaml", "n3", witnesses)
    with pytest.raises(ControlError) as refusal:
        plan_apply(FORCE, context)
    assert refusal.value.code == "role-edited"
    proposal = synchronize(context).edited
    assert proposal is not None and proposal.error is not None
    assert load_at_boot().witnesses == ("n3",)


def test_role_is_not_changed_by_a_rollback(context: AdminContext) -> None:
    execute(plan_node_change(RemoveNode(node="n3"), context))
    assert load_at_boot().nodes == ("n1", "n2")
    execute(plan_node_change(AddNode(node="n3"), context))
    with pytest.raises(ControlError) as refusal:
        plan_rollback(RollBack(version=1), context)
    assert refusal.value.code == "role-edited"
    assert load_at_boot().resource_nodes == MEMBERS


def test_peer_refuses_a_change_that_would_commit_other_members_or_roles(context: AdminContext) -> None:
    def list_errors(change: ValidateConfigParams) -> list[str]:
        return [item.code for item in worker._validate(context.store, change).findings if item.severity == "error"]

    files = select_shared(context.read_files())
    assert list_errors(ValidateConfigParams(files={**files, "hbcore.yaml": None})) == ["role-edited"]
    edit(context, "ha.cf", "n3", "n3 n4")
    assert list_errors(ValidateConfigParams(files=files)) == ["members-edited"]
    assert list_errors(ValidateConfigParams(files=files, nodes=NodeChange(add="n5"))) == ["members-edited"]
    assert list_errors(ValidateConfigParams(files=files, nodes=NodeChange(add="n4"))) == []


def test_versions_of_peers_neither_commit_nor_overwrite_an_edited_node_list(context: AdminContext) -> None:
    store = context.store
    edit(context, "ha.cf", "n2", "n4")
    edited = store.read_ha_cf()
    adopted = ConfigVersion(2, store.read_committed().ref.digest)
    config = synchronize(context, SyncStep(SyncAction.ADOPT, adopted)).config
    assert config is not None
    assert (config.version, config.nodes) == (adopted, MEMBERS)

    head = store.read_committed()
    sent = version_sync.version_to_api(head.derive(head.files, 2.0), with_files=True)
    assert version_sync.accept_version(store, replace(sent, nodes=NodeChange(add="n5"))).refusal is None
    assert load_at_boot().nodes == (*MEMBERS, "n5")
    assert store.read_ha_cf() == edited


def test_edited_node_list_is_not_passed_on_to_another_host(context: AdminContext) -> None:
    check_source(read_host_files(ReadHostFiles(), context))
    edit(context, "ha.cf", "n2", "n4")
    source = read_host_files(ReadHostFiles(), context)
    with pytest.raises(ControlError):
        check_source(source)
    assert source.files["ha.cf"] == TEXTS["ha.cf"].encode()


def test_provisioning_replaces_the_members_of_a_host_that_already_has_the_new_files(context: AdminContext) -> None:
    edit(context, "ha.cf", "n2", "n4")
    request = InstallFiles(files=context.read_files(), clear_overrides=True)
    execute(plan_install(request, context))
    assert load_at_boot().nodes == ("n1", "n4", "n3")
    assert not plan_install(request, context).preview.changed


def test_only_a_node_that_has_met_a_peer_asks_whether_the_others_are_stopped(context: AdminContext) -> None:
    def find_assumption() -> str:
        assumption = plan_apply(FORCE, context).preview.assumption
        return assumption.code if assumption else ""

    edit(context, "haresources", "n1", "n2")
    assert find_assumption() == ""
    edit(context, "haresources", "10.0.0.1", "10.0.0.2")
    assert find_assumption() == "local-assumes-stopped"
    edit(context, "ha.cf", "n3", "n3 n4")
    assert find_assumption() == "local-assumes-members"
    context.store.reset()
    load_at_boot()
    edit(context, "haresources", "10.0.0.2", "10.0.0.3")
    assert find_assumption() == ""


def test_stopped_node_asks_only_about_the_other_servers(context: AdminContext) -> None:
    edit(context, "haresources", "10.0.0.1", "10.0.0.2")
    assumption = plan_apply(APPLY, context).preview.assumption
    assert assumption is not None
    assert [node for node in MEMBERS if node in assumption.text] == ["n2"]


def test_node_list_is_changed_locally_only_while_hbcored_is_stopped(context: AdminContext) -> None:
    requests: list[NodeRequest] = [AddNode(node="n4"), RemoveNode(node="n3"), ReplaceNode(old="n2", new="n4")]
    get_runtime_dir().mkdir()
    hold_lock = (
        "from hbcore.host.process import instance_lock; from hbcore.paths import get_runtime_dir;"
        "print(instance_lock.acquire(get_runtime_dir()), flush=True); open(0).read()"
    )
    argv = [sys.executable, "-c", hold_lock, "hbcored"]  # the holder is recognized by its command line
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None and holder.stdout.readline()
        for request in requests:
            with pytest.raises(ControlError) as refusal:
                plan_node_change(request, context)
            assert refusal.value.code == "node-local-running"
    assert all(plan_node_change(request, context).preview.assumption for request in requests)
