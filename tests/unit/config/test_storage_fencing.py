"""Which groups storage fencing covers, which disks it reserves, and when a list of disks is incomplete."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.config.load import parse_draft
from hbcore.daemon.monitors.unlisted_disks import Inventory, find_unlisted_disks
from hbcore.host.storage.disk_identity import is_omitted
from hbcore.model.config import ClusterConfig, Resource

DISK = "Filesystem::/dev/sda1::/srv::ext4"
SHARE = "Filesystem::files:/export::/mnt::nfs"
VOLUME = "LVM::vg Filesystem::/dev/vg/data::/srv::ext4"


def parse(*groups: str, devices: str = "", yaml: str = "") -> ClusterConfig:
    """Return a pair with fence_scsi. The address of each group ends in its index, counted from 100."""
    device = f"{{agent: fence_scsi, devices: '{devices}'}}" if devices else "{agent: fence_scsi}"
    files = {
        "ha.cf": "bcast eth0\nnode node1 node2\n",
        "haresources": "".join(f"node1 10.0.0.{100 + index} {group}\n" for index, group in enumerate(groups)),
        "hbcore.yaml": f"schema: 1\nfencing: {{node1: {device}, node2: {device}}}\n{yaml}",
    }
    return parse_draft({name: text.encode() for name, text in files.items()})


@pytest.mark.parametrize(
    ("resources", "disks", "by_default", "with_list"),
    [
        (f"{DISK} db", ("/dev/sda1",), True, True),
        ("Filesystem::UUID=17::/srv::xfs::logdev=/dev/sdb", ("/dev/disk/by-uuid/17", "/dev/sdb"), True, True),
        (f"{DISK} {SHARE}::ro Filesystem::/srv/a::/a::none::bind db", ("/dev/sda1",), True, True),
        (f"{DISK} {SHARE} db", ("/dev/sda1",), False, False),
        (f"{SHARE} db", (), False, False),
        ("db", (), False, False),
        ("Filesystem::/images/disk::/srv::ext4::loop db", (), False, False),
        ("drbddisk::r0 Filesystem::/dev/drbd0::/srv::ext4", (), False, False),
        (VOLUME, (), False, True),
        (f"attach-disk {DISK}", (), False, True),
    ],
)
def test_lockout_is_proof_only_if_all_storage_is_on_reserved_disks(
    resources: str, disks: tuple[str, ...], by_default: bool, with_list: bool
) -> None:
    config, listed = parse(resources), parse(resources, devices="/dev/sda")
    assert config.fencing[0].reserved_disks == disks
    assert config.can_fence("node1", config.groups[0]) == by_default
    assert listed.can_fence("node1", listed.groups[0]) == with_list
    assert config.fence_method("node1", config.groups[0]) == ("device" if by_default else "manual")


@pytest.mark.parametrize(("storage", "is_covered"), [(DISK, True), (SHARE, False)])
def test_service_has_the_storage_of_the_group_that_it_runs_with_and_after(storage: str, is_covered: bool) -> None:
    config = parse(storage, "db", yaml="groups: {10.0.0.101: {runs_with: [10.0.0.100], starts_after: [10.0.0.100]}}\n")
    assert config.can_fence("node1", config.groups[1]) == is_covered


def test_disk_of_a_new_group_locks_out_only_an_owner_with_unreserved_storage() -> None:
    old = parse(DISK, VOLUME.replace("/srv", "/opt"), "db")
    new = parse(DISK, VOLUME.replace("/srv", "/opt"), "db", "Filesystem::/dev/sdb::/var/a::ext4")
    assert [old.list_reserving_nodes(new, group) for group in old.groups] == [set(), {"node1", "node2"}, set()]


@pytest.fixture
def host(tmp_path: Path) -> Path:
    """A host on which sda and sdc are paths to one disk, dm-0 is their multipath map, and dm-1 spans it and sdb."""
    devices = {"sda": "1", "sda/sda1": "", "sdb": "2", "sdc": "1", "dm-0": "", "dm-1": ""}
    (tmp_path / "sys/class/block").mkdir(parents=True)
    (tmp_path / "dev/disk/by-id").mkdir(parents=True)
    for path, wwid in devices.items():
        directory = tmp_path / "sys/devices" / path
        (directory / "device").mkdir(parents=True)
        (directory / "device/wwid").write_text(wwid)
        (tmp_path / "sys/class/block" / directory.name).symlink_to(directory)
    (tmp_path / "sys/devices/sda/sda1/partition").touch()
    for name, members in {"dm-0": ("sda", "sdc"), "dm-1": ("dm-0", "sdb")}.items():
        (tmp_path / "sys/devices" / name / "slaves").mkdir()
        for member in members:
            (tmp_path / "sys/devices" / name / "slaves" / member).symlink_to(tmp_path / "sys/devices" / member)
    (tmp_path / "dev/disk/by-id/wwn-1").symlink_to("../../sda")
    return tmp_path


@pytest.mark.parametrize(
    ("disk", "listed", "expected"),
    [
        ("sda1", "disk/by-id/wwn-1", False),
        ("sdb", "disk/by-id/wwn-1", True),
        ("sdc", "sda", False),
        ("dm-0", "sdc", False),
        ("dm-1", "dm-0", True),
        ("dm-1", "dm-0 sdb", False),
        ("sdx1", "sdx", False),
        ("sdx", "sdy", True),
        ("disk/by-uuid/17", "sda", False),
    ],
)
def test_disks_are_compared_by_identity_and_missing_ones_by_kernel_name(
    host: Path, disk: str, listed: str, expected: bool
) -> None:
    assert is_omitted(f"/dev/{disk}", [f"/dev/{name}" for name in listed.split()], host) == expected


def test_list_must_include_what_lies_under_volume_groups_and_mount_units(host: Path) -> None:
    config = parse(VOLUME, "systemd:a.mount", "systemd:b.mount", devices="/dev/sda")
    sources = {"a.mount": "/dev/sda1", "b.mount": "files:/export"}
    mounts = {unit: Resource(unit, "script", "Filesystem", (source, "/a", "")) for unit, source in sources.items()}
    unlisted = find_unlisted_disks(config, Inventory(mounts, {"vg": ["/dev/sda1", "/dev/sdb"]}), host)
    found = [(item.group.name, item.disk) for item in unlisted if item.device.node == "node1"]
    assert found == [("10.0.0.100", "/dev/sdb"), ("10.0.0.102", "files:/export")]
