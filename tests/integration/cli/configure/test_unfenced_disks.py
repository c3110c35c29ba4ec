"""Commands require an explicit choice before a pair without fencing gets a shared disk."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hbcore.admin.change import unfenced_disks
from hbcore.config.load import parse_draft
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module

GROUP = "192.168.100.100"
DISK = "Filesystem::/dev/sdb1::/srv::ext4"
ONE_DEVICE = "fencing:\n  node1: {agent: fence_apc}\n"
REFUSED = ["disk-unfenced"]


def write_pair(directory: Path, resources: str = "") -> Path:
    return write_config(directory / "ha.d", {**BASE, "haresources": f"node1 {GROUP}/24/eth0 {resources}\n"})


def list_errors(config_dir: Path, line: str) -> list[str]:
    """Run hbctl, check that it changes the files exactly if it succeeds, and return the codes of its errors."""

    def read_files() -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in config_dir.glob("h*") if path.is_file()}

    before = read_files()
    result = run_module("hbcore.cli.hbctl", [*line.split(), "--config", str(config_dir), "--json"])
    errors = [item["code"] for item in json.loads(result.stdout)["findings"][""] if item["severity"] == "error"]
    assert bool(errors) == (result.returncode != 0) == (read_files() == before), result
    return errors


@pytest.mark.parametrize("choice", ["--failover manual", "--unfenced-disk accept"])
def test_new_group_with_a_disk_needs_a_choice(tmp_path: Path, choice: str) -> None:
    pair = write_pair(tmp_path)
    assert list_errors(pair, f"group add 192.168.100.101 {DISK} --yes") == REFUSED
    assert list_errors(pair, f"group add 192.168.100.101 {DISK} {choice}") == []


def test_disk_stays_protected_in_an_existing_group(tmp_path: Path) -> None:
    pair = write_pair(tmp_path)
    assert list_errors(pair, f"resource add {GROUP} {DISK}") == REFUSED
    assert list_errors(pair, f"group edit {GROUP} --add {DISK} --failover manual") == []
    assert list_errors(pair, f"group edit {GROUP} --failover auto") == REFUSED


@pytest.mark.parametrize("choice", ["--failover manual", "--unfenced-disk accept"])
def test_removal_of_the_witness_needs_a_choice(tmp_path: Path, choice: str) -> None:
    cluster = write_pair(tmp_path, DISK)
    with (cluster / "ha.cf").open("a") as file:
        file.write("node node3\n")
    (cluster / "hbcore.yaml").write_text("schema: 1\nwitness: [node3]\n")
    assert list_errors(cluster, "node remove node3 --local --yes") == REFUSED
    assert list_errors(cluster, f"group edit {GROUP} {choice}") == []
    assert list_errors(cluster, "node remove node3 --local --yes") == []


def test_removal_of_a_nodes_last_fence_device_needs_a_choice(tmp_path: Path) -> None:
    pair = write_pair(tmp_path, DISK)
    (pair / "hbcore.yaml").write_text(f"schema: 1\n{ONE_DEVICE}")
    assert list_errors(pair, "fence remove node1 --yes") == REFUSED
    (pair / "hbcore.yaml").write_text(f"schema: 1\n{ONE_DEVICE}groups: {{{GROUP}: {{failover: manual}}}}\n")
    assert list_errors(pair, "fence remove node1 --yes") == []


def test_disk_from_heartbeats_files_can_be_edited_but_not_replaced(tmp_path: Path) -> None:
    pair = write_pair(tmp_path, DISK)
    assert list_errors(pair, f"group edit {GROUP} --set Filesystem {DISK}::noatime") == []
    assert list_errors(pair, "resource disable Filesystem") == []
    assert list_errors(pair, "resource enable Filesystem") == []
    assert list_errors(pair, f"group edit {GROUP} --set Filesystem {DISK.replace('sdb', 'sdc')}") == REFUSED


@pytest.mark.parametrize(
    ("nodes", "resources", "settings", "is_refused"),
    [
        ("node1 node2", "LVM::data", "", True),
        ("node1 node2", "ocf:heartbeat:Filesystem::device=UUID=1234::directory=/srv::fstype=xfs", "", True),
        ("node1 node2", DISK, f"groups: {{{GROUP}: {{failover: after 5m}}}}", True),
        ("node1 node2", DISK, ONE_DEVICE, True),
        ("node1 node2", DISK, ONE_DEVICE + "  node2: {agent: fence_apc}", False),
        ("node1 node2 node3", DISK, "witness: [node3]", False),
        ("node1 node2", "Filesystem::nas:/data::/srv::nfs mysql", "", False),
        ("node1 node2", "drbddisk::r0 Filesystem::/dev/drbd0::/srv::ext4", "", False),
    ],
)
def test_only_a_block_device_that_is_taken_over_on_a_timeout_is_refused(
    nodes: str, resources: str, settings: str, is_refused: bool
) -> None:
    files = {"ha.cf": f"bcast eth0\nnode {nodes}\n".encode(), "hbcore.yaml": f"schema: 1\n{settings}\n".encode()}
    new = parse_draft(files | {"haresources": f"node1 {GROUP} {resources}\n".encode()})
    assert len(new.groups[0].resources) > 1
    assert any(unfenced_disks.find_errors(parse_draft(files), new)) == is_refused
