"""Test the refusals of disks that a standby could mount unnoticed."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.check import mounts, volumes
from hbcore.config.load import parse_draft
from hbcore.host import procfs
from hbcore.model.config import ClusterConfig

# sda and sdb are the paths of dm-0, which has the partitions dm-1 and dm-2. dm-3 and dm-4 are volumes on sdc.
ATTRIBUTES = {
    "sda/device/wwid": "naa.1", "sdb/device/wwid": "naa.1", "sdc/device/wwid": "naa.2",
    "sda/sda1/partition": "1", "sda/sda2/partition": "2",
    "dm-0/dm/uuid": "mpath-1", "dm-1/dm/uuid": "part1-mpath-1", "dm-2/dm/uuid": "part2-mpath-1",
    "dm-3/dm/uuid": "LVM-a", "dm-4/dm/uuid": "LVM-b",
}  # fmt: skip
MEMBERS = {"dm-0": "sda sdb", "dm-1": "dm-0", "dm-2": "dm-0", "dm-3": "sdc", "dm-4": "sdc"}


def parse_groups(*devices: str) -> ClusterConfig:
    lines = [f"node1 10.0.0.{n} Filesystem::{device}::/srv/{n}::ext4\n" for n, device in enumerate(devices, 1)]
    return parse_draft({"ha.cf": b"bcast eth0\nnode node1 node2\n", "haresources": "".join(lines).encode()})


def list_refusals(config: ClusterConfig, tmp_path: Path) -> list[str]:
    return [problem.code for problem in mounts.find_problems(config, tmp_path / "fstab") if problem.is_refusal]


@pytest.mark.parametrize(
    ("names", "is_refused"),
    [
        ("dm-0 sdb", True),
        ("sda sdb", True),
        ("dm-1 sda1", True),
        ("sda1 sdb", True),
        ("sdc dm-3", True),
        ("dm-1 sda2", False),
        ("dm-1 dm-2", False),
        ("dm-3 dm-4", False),
        ("sda sdc", False),
        ("sda sdx", False),
    ],
)
def test_two_groups_cannot_mount_the_same_data(tmp_path: Path, names: str, is_refused: bool) -> None:
    block = tmp_path / "sys/class/block"
    for name, text in ATTRIBUTES.items():
        (block / name).parent.mkdir(parents=True, exist_ok=True)
        (block / name).write_text(f"{text}\n")
    for partition in ("sda1", "sda2"):
        (block / partition).symlink_to(f"sda/{partition}")
    for name, members in MEMBERS.items():
        (block / name / "slaves").mkdir()
        for member in members.split():
            (block / name / "slaves" / member).symlink_to(block / member)
    problems = volumes.find_overlapping_disks(parse_groups(*(f"/dev/{name}" for name in names.split())), tmp_path)
    assert [(problem.code, problem.is_refusal) for problem in problems] == [("disk-overlap", True)] * is_refused


def test_link_to_a_disk_is_refused_unless_a_standby_follows_it(tmp_path: Path) -> None:
    (tmp_path / "disk").symlink_to("/dev/sdx")
    assert list_refusals(parse_groups(f"{tmp_path}/disk"), tmp_path) == ["disk-link-unwatched"]
    assert not list_refusals(parse_groups(f"{tmp_path}/image", "/dev/sdx"), tmp_path)


def test_disk_on_an_automount_point_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    automount = procfs.MountEntry(directory="/srv/1", fstype="autofs", source="systemd-1", device_number="0:40")
    monkeypatch.setattr(mounts, "list_mounts", lambda: [automount])
    assert list_refusals(parse_groups("/dev/sdx"), tmp_path) == ["disk-automount"]
    assert not list_refusals(parse_groups("nas:/export"), tmp_path)
