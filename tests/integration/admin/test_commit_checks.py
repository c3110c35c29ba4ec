"""Test the edits that are refused on a server, whether a command or a reload would commit them."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin import local_daemon
from hbcore.admin.change import changeset, commit_checks, preparation, staging, two_versions
from hbcore.admin.change.rollout import Rollout
from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.new_config import create_files
from hbcore.api.errors import ControlError
from hbcore.api.local_settings import build_local_settings
from hbcore.api.schema.replication import ValidateConfigResult
from hbcore.api.schema.status import ClusterStatus, VersionRef
from hbcore.host.process.instance_lock import SUCCESSOR_FD_ENV
from hbcore.host.storage import loaded_files
from hbcore.host.storage.block_devices import BlockDevice
from hbcore.host.storage.config_versions import VersionStore
from hbcore.ipc import protocol
from hbcore.model.config import ConfigVersion
from hbcore.model.heartbeat import max_groups
from hbcore.paths import get_runtime_dir
from tests.support.config.invalid_configs import SCRIPT
from tests.support.tui.memory_cluster import healthy_status

TEXTS = {
    "ha.cf": "node n1 n2\nbcast lo\nauto_failback off\n",
    "haresources": "n1 10.0.0.1/24/lo db\nn1 10.0.0.2/24/lo app\n",
    "hbcore.yaml": "schema: 1\n",
    "authkeys": "auth 1\n1 sha1 9d2c6f0b7a4e41c8b35f8e17d60a92c4\n",
}


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> VersionStore:
    """The store of the stopped server n1, which has met no peer yet."""
    for name in ("CONFIG", "STATE", "RUNTIME"):
        monkeypatch.setenv(f"HBCORE_{name}", str(tmp_path / name))
    monkeypatch.setenv("HBCORE_NODE", "n1")
    store = VersionStore(tmp_path / "CONFIG")
    with create_files(store.config_dir, TEXTS):
        pass
    (store.config_dir / "resource.d").mkdir(exist_ok=True)
    for name in ("db", "app", "Filesystem"):
        (store.config_dir / "resource.d" / name).write_text(SCRIPT)
        (store.config_dir / "resource.d" / name).chmod(0o755)
    store.initialize(store.read_committed(), 1.0)
    return store


def commit(store: VersionStore, name: str, text: str) -> None:
    files = store.read_files()
    store.commit([store.read_committed().derive({**files, name: text.encode()}, 2.0)], files)


def judge_command(
    store: VersionStore, haresources: str, yaml: str = TEXTS["hbcore.yaml"], *, local_only: bool = True
) -> str:
    """Return the code with which a change to these files is refused, or ""."""
    files = store.read_files()
    after = {**files, "haresources": haresources.encode(), "hbcore.yaml": yaml.encode()}
    try:
        draft = preparation.prepare(store.config_dir, store, files, after, local_only=local_only)
    except ControlError as error:
        return error.code
    assert not draft.has_errors, draft.validations
    return ""


def judge_edit(store: VersionStore, haresources: str, yaml: str = TEXTS["hbcore.yaml"]) -> str:
    """Return the code of the reason why these files, edited by hand, do not commit after a reload, or ""."""
    (store.config_dir / "haresources").write_text(haresources)
    (store.config_dir / "hbcore.yaml").write_text(yaml)
    error = commit_checks.check_manual_edit(store, store.read_committed().files, store.read_files())
    assert error is None or error.code != "problem-at", error
    return "" if error is None else error.code


def test_member_that_is_alone_merges_no_groups_with_manual_failover(store: VersionStore) -> None:
    yaml = "schema: 1\ngroups:\n  10.0.0.2: {failover: manual}\n"
    commit(store, "hbcore.yaml", yaml + "  10.0.0.1: {failover: manual}\n")
    merged = "n1 10.0.0.2/24/lo db app\n"
    assert judge_command(store, merged, yaml) == ""
    store.accept_ha_cf(store.read_ha_cf(), store.read_committed())
    assert judge_command(store, merged, yaml) == "change-home-unknown"
    assert judge_command(store, "n1 10.0.0.2/24/lo app\n", yaml) == ""


def test_removed_group_must_fit_in_heartbeats_beside_the_new_ones(store: VersionStore) -> None:
    first, *others, last = (f"n1 10.0.{n // 200}.{n % 200 + 1}/16/lo\n" for n in range(max_groups(2) + 1))
    commit(store, "haresources", "".join([first, *others]))
    assert judge_command(store, "".join([*others, last])) == "change-no-room"
    assert judge_command(store, "".join(others)) == ""


def test_edited_files_do_not_combine_a_longer_deadtime_with_other_resources(store: VersionStore) -> None:
    slower, changed = "schema: 1\nprofile: wan\n", TEXTS["haresources"].replace(" app", " app::new")
    assert judge_edit(store, changed) == judge_edit(store, TEXTS["haresources"], slower) == ""
    assert judge_edit(store, changed, slower) == "change-timing-with-resources"


@pytest.mark.parametrize(("directory", "code"), [("", ""), ("/srv", ""), ("/mnt", "adopt-other-directory")])
def test_edited_files_add_no_disk_that_is_mounted_elsewhere(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch, directory: str, code: str
) -> None:
    disk = BlockDevice("/dev/sdz1", 1, 1)  # an unprivileged test can neither create nor mount a disk
    monkeypatch.setattr(commit_checks, "find_block_device", {"/dev/sdz1": disk}.get)
    monkeypatch.setattr(commit_checks, "find_mount_directory", lambda device, pid: directory)
    added = "n1 10.0.0.3/24/lo Filesystem::/dev/sdz1::/srv::ext4\n"
    assert judge_edit(store, TEXTS["haresources"] + added) == code


@pytest.mark.system
def test_reload_that_fails_does_not_propose_the_edited_files(store: VersionStore) -> None:
    assert judge_edit(store, TEXTS["haresources"] + "n2 10.0.0.3/24/lo\n") == ""
    get_runtime_dir().mkdir()
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    environment = {**os.environ, SUCCESSOR_FD_ENV: str(theirs.fileno())}
    argv = [sys.executable, "-m", "hbcore.cli.hbcored"]
    with subprocess.Popen(argv, env=environment, pass_fds=[theirs.fileno()]) as successor, ours:
        theirs.close()
        ours.settimeout(120)
        assert isinstance(protocol.decode(ours.recv(protocol.MAX_PACKET_BYTES)), protocol.SuccessorReady)
    assert successor.returncode == 1
    assert loaded_files.read(get_runtime_dir()) == loaded_files.LoadedFiles()


@pytest.mark.parametrize("has_other_files", [False, True])
def test_unknown_groups_of_a_node_without_a_tunnel_are_not_replaced(store: VersionStore, has_other_files: bool) -> None:
    head, status = store.read_committed(), healthy_status()
    diverged = ConfigVersion(2, head.ref.digest ^ has_other_files)
    version = VersionRef(number=diverged.number, digest=diverged.digest)
    nodes = [node if node.name == status.node else replace(node, config_version=version) for node in status.nodes]
    rollout = Rollout(get_runtime_dir(), replace(status, nodes=nodes))
    rollout.detached, rollout.peers = rollout.peers, []
    draft = changeset.Changeset(store, head.files, head.files, rollout, {}, superseded=(diverged,))
    if has_other_files:
        with pytest.raises(ControlError) as refusal:
            two_versions.add_concerned(draft)
        assert refusal.value.code == "change-diverged-unreachable"
    else:
        assert two_versions.add_concerned(draft).concerned == ()


@pytest.fixture
def running(store: VersionStore, monkeypatch: pytest.MonkeyPatch) -> ClusterStatus:
    """The status of a daemon that has loaded the committed version, as n1 and its peer n2 both report it."""
    config = run_preflight(store.config_dir, "n1").config
    assert config is not None
    status, digest = healthy_status(), f"{config.digest():08x}"
    nodes = [replace(status.nodes[0], name=name, config_digest=digest, config_version=None) for name in config.nodes]
    settings, quorum = build_local_settings(config), replace(status.quorum, mode="two-node")
    status = replace(status, node="n1", cluster=config.cluster, nodes=nodes, local_settings=settings, quorum=quorum)
    monkeypatch.setattr(local_daemon, "get_status", lambda: status)
    monkeypatch.setattr(Rollout, "fetch_status", lambda self, node: status)
    return status


def validate_with_edit(store: VersionStore, line: str) -> ValidateConfigResult:
    """Return the answer of a node on which `line` was appended to ha.cf by hand."""
    path = store.config_dir / "ha.cf"
    path.write_text(TEXTS["ha.cf"] + line)
    result = staging.validate_files(store.config_dir, store.read_files())
    path.write_text(TEXTS["ha.cf"])
    return result


@pytest.mark.usefixtures("running")
@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("# a comment\n", ""),
        ("logfile /dev/null\n", "change-ha-cf-not-loaded"),
        ("cluster other\n", "change-ha-cf-not-loaded"),
    ],
)
def test_command_loads_no_edit_of_a_peer(
    store: VersionStore, monkeypatch: pytest.MonkeyPatch, line: str, code: str
) -> None:
    answer = validate_with_edit(store, line)
    monkeypatch.setattr(Rollout, "validate_on_peers", lambda *args: {"n2": answer})
    assert judge_command(store, TEXTS["haresources"] + "n2 10.0.0.3/24/lo\n", local_only=False) == code


@pytest.mark.parametrize("line", ["logfile /dev/null\n", "cluster other\n"])
def test_change_in_two_versions_loads_no_edit_that_needs_a_restart(
    store: VersionStore, running: ClusterStatus, line: str
) -> None:
    files = store.read_files()
    after = {**files, "haresources": b"n1 10.0.0.1/24/lo app\nn1 10.0.0.2/24/lo db\n"}
    draft = changeset.Changeset(store, files, after, Rollout(get_runtime_dir(), running), {})
    assert two_versions.add_concerned(replace(draft, validations={"n2": validate_with_edit(store, "")})).concerned
    with pytest.raises(ControlError) as refusal:
        two_versions.add_concerned(replace(draft, validations={"n2": validate_with_edit(store, line)}))
    assert refusal.value.code == "change-ha-cf-not-loaded"
