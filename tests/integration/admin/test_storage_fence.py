"""Test the checks that a node can use its shared disks, and can be fenced through them."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.change import preparation
from hbcore.admin.check.outcomes import list_outcomes
from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.dispatch import AdminContext, run_query
from hbcore.admin.handlers.fence import plan_remove
from hbcore.api.errors import ControlError
from hbcore.api.requests.fence import ListFenceDevices, RemoveFenceDevice
from hbcore.config.load import parse_draft
from hbcore.daemon.monitors import host_facts
from hbcore.engine.groups.blockers import DISK_LOCKED, SBD_STOPPED
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.sbd import MAIN_PROCESS_TITLE, RESTART_S, SbdProcess, is_main_process
from tests.support.api.hbctl import ServerThread, runtime, served
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.tui.memory_cluster import healthy_status

__all__ = ["runtime", "served"]  # fixtures

FILES = {**BASE, "ha.cf": "bcast eth0\nnode node1 node2\n", "haresources": "node1 192.168.100.100\n"}


@pytest.mark.parametrize("has_other_disk", [True, False])
@pytest.mark.parametrize("was_exclusive", [True, False])
@pytest.mark.parametrize("nodes", [["node1"], ["node1", "node2"]])
def test_first_reservation_is_refused_while_another_node_runs_an_exclusive_group(
    served: ServerThread,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    nodes: list[str],
    was_exclusive: bool,
    has_other_disk: bool,
) -> None:
    status = healthy_status()
    group = replace(status.groups[0], name="192.168.100.100", exclusive=was_exclusive, node="node2")
    served.cluster.current_status = replace(status, groups=[group])
    fencing = "fencing: {node1: {agent: fence_scsi, devices: /dev/sdb}}" if has_other_disk else ""
    context = AdminContext(config_dir=write_config(tmp_path, {**FILES, "hbcore.yaml": f"schema: 1\n{fencing}\n"}))
    monkeypatch.setenv("HBCORE_CONFIG", str(context.config_dir))
    monkeypatch.setenv("HBCORE_RUNTIME", str(served.runtime))
    devices = "".join(f"  {node}: {{agent: fence_scsi, devices: /dev/sda}}\n" for node in nodes)
    groups = "" if was_exclusive else "groups: {192.168.100.100: {exclusive: true}}\n"
    before = context.read_files()
    after = {**before, "hbcore.yaml": f"schema: 1\nfencing:\n{devices}{groups}".encode()}
    with pytest.raises(ControlError) as raised:
        preparation.prepare(context.config_dir, context.store, before, after)
    assert raised.value.code == "fence-storage-in-use"


def test_node_without_storage_fence_device_is_reported(tmp_path: Path) -> None:
    files = {**FILES, "hbcore.yaml": "schema: 1\nfencing: {node1: {agent: fence_scsi, devices: /dev/sda}}\n"}
    findings = run_query(ListFenceDevices(), AdminContext(config_dir=write_config(tmp_path, files))).findings
    assert "fence-storage-no-key" in {finding.code for finding in findings}


def test_removal_of_the_last_device_warns_about_the_reservation(tmp_path: Path) -> None:
    files = {**FILES, "hbcore.yaml": "schema: 1\nfencing:\n  node1: {agent: fence_scsi, devices: /dev/sda}\n"}
    context = AdminContext(config_dir=write_config(tmp_path, files), local_only=True)
    findings = plan_remove(RemoveFenceDevice(node="node1"), context).preview.findings
    assert "fence-reservation-remains" in {finding.code for found in findings.values() for finding in found}


def test_node_without_a_key_blocks_only_the_groups_with_storage(tmp_path: Path) -> None:
    (tmp_path / "resource.d").mkdir()
    for name in ("Filesystem", "mailer"):
        (tmp_path / "resource.d" / name).symlink_to("/bin/true")
    haresources = b"node1 Filesystem::/dev/sda::/srv::ext4\nnode1 mailer\n"
    config = parse_draft({"ha.cf": FILES["ha.cf"].encode(), "haresources": haresources})
    facts = host_facts.gather(config, config.groups, InterfaceTable([], [], frozenset(), 0), tmp_path, lacks_key=True)
    assert [group.problem for group in facts.event.groups] == [DISK_LOCKED, ""]


@pytest.mark.system
def test_exclusive_groups_are_blocked_unless_sbd_runs(tmp_path: Path) -> None:
    (tmp_path / "resource.d").mkdir()
    for name in ("db", "nginx"):
        (tmp_path / "resource.d" / name).symlink_to("/bin/true")
    config = parse_draft({"ha.cf": FILES["ha.cf"].encode(), "haresources": b"node1 db\nnode1 nginx\n"})
    sbd = SbdProcess()

    def list_problems() -> list[str]:
        host = InterfaceTable([], [], frozenset(), 0)
        facts = host_facts.gather(config, config.groups, host, tmp_path, lacks_sbd=not sbd.is_running())
        return [group.problem for group in facts.event.groups]

    program = shutil.copy("/bin/sh", tmp_path / "sbd")
    argv = [MAIN_PROCESS_TITLE, "-c", "echo; read -r line"]
    with subprocess.Popen(argv, executable=program, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None and process.stdout.readline()
        assert list_problems() == ["", ""]
        (tmp_path / "sbd").unlink()
        assert SbdProcess().is_running(), "an upgrade replaces its file"
    assert list_problems() == ["", ""], "it may be restarting"
    time.sleep(RESTART_S)
    assert list_problems() == [SBD_STOPPED, ""]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize(("install", "uid"), [(shutil.copy, 65534), (os.symlink, 0)], ids=["user", "setuid-program"])
def test_process_that_imitates_sbd_is_ignored(install: Callable[[str, Path], object], uid: int) -> None:
    with tempfile.TemporaryDirectory() as directory:
        program = Path(directory, "sbd")
        program.parent.chmod(0o755)
        install("/bin/sh", program)
        argv = [MAIN_PROCESS_TITLE, "-c", "echo; read -r line"]
        with subprocess.Popen(
            argv, executable=program, user=uid, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as fake:
            assert fake.stdout is not None and fake.stdout.readline()
            assert not is_main_process(fake.pid)


@pytest.mark.parametrize(("listed", "severities"), [("/dev/sdx", []), ("/dev/sdy", ["error", "warning"])])
def test_omitted_disk_is_an_error_except_at_boot(tmp_path: Path, listed: str, severities: list[str]) -> None:
    files = {
        **FILES,
        "haresources": "node1 192.168.100.100 Filesystem::/dev/sdx1::/srv::ext4\n",
        "hbcore.yaml": f"schema: 1\nfencing: {{node1: {{agent: fence_scsi, devices: {listed}}}}}\n",
    }
    directory = write_config(tmp_path, files)
    results = (run_preflight(directory, check_host=False, joining=joining) for joining in (False, True))
    found = [item.severity for result in results for item in result.problems if item.code == "fencing-disk-unlisted"]
    assert found == severities


def test_check_says_that_a_group_with_a_share_waits_for_a_confirmation(tmp_path: Path) -> None:
    files = {
        **FILES,
        "haresources": "node1 192.168.100.100 Filesystem::files:/export::/srv::nfs mysqld\n",
        "hbcore.yaml": "schema: 1\nfencing: {node1: {agent: fence_scsi}, node2: {agent: fence_scsi}}\n",
    }
    result = run_preflight(write_config(tmp_path, files), check_host=False)
    assert result.config is not None and "fencing-no-proof" in {problem.code for problem in result.problems}
    assert [outcome.code for outcome in list_outcomes(result.config, check_host=False)] == [
        "power-loss-confirm-storage"
    ]
