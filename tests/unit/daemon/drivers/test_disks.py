"""Which file systems the release check and the disk claim apply to."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.config.mounts import to_device_path
from hbcore.daemon.drivers.disks import get_protected_device
from hbcore.host.storage.block_devices import is_ambiguous
from hbcore.model.config import Resource


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("/dev/sdb /srv ext4", "/dev/sdb"),
        ("LABEL=db /srv xfs noatime", "LABEL=db"),
        ("/dev/sdb /srv ext4 ro", ""),
        ("/dev/sdb /srv gfs2", ""),
        ("/dev/sdb /srv ocfs2", ""),
        ("/data /srv none bind", ""),
        ("tank/db /srv zfs", ""),
        ("nas:/db /srv nfs", ""),
    ],
)
def test_only_a_writable_local_file_system_is_protected(arguments: str, expected: str) -> None:
    assert get_protected_device(Resource("Filesystem", "script", "Filesystem", tuple(arguments.split()))) == expected


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        pytest.param("", "", True, id="clone"),
        pytest.param("E:ID_SERIAL=a", "E:ID_SERIAL=b", True, id="cloned LUN"),
        pytest.param("E:ID_SERIAL=a", "E:ID_SERIAL=a", False, id="two paths"),
        pytest.param("", "L:-100", False, id="LVM snapshot"),
        pytest.param("E:ID_FS_UUID_SUB=a", "E:ID_FS_UUID_SUB=b", False, id="Btrfs members"),
    ],
)
def test_uuid_is_ambiguous_only_between_copies(tmp_path: Path, first: str, second: str, expected: bool) -> None:
    (tmp_path / "run/udev/data").mkdir(parents=True)
    for number, line in (("8:0", first), ("8:16", second)):
        (tmp_path / f"run/udev/data/b{number}").write_text(f"S:disk/by-uuid/1234\n{line}\n")
        (tmp_path / f"sys/dev/block/{number}/holders").mkdir(parents=True)
    assert is_ambiguous("/dev/disk/by-uuid/1234", tmp_path) == expected
    (tmp_path / "sys/dev/block/8:0/holders/drbd0").touch()
    assert not is_ambiguous("/dev/disk/by-uuid/1234", tmp_path)


@pytest.mark.parametrize(
    ("device", "link"),
    [
        ("-U12-ab", "by-uuid/12-ab"),
        ("--uuid=12-ab", "by-uuid/12-ab"),
        ("-L données", "by-label/données"),
        ('LABEL="/my data"', r"by-label/\x2fmy\x20data"),
    ],
)
def test_uuid_or_label_is_translated_to_its_udev_link(device: str, link: str) -> None:
    assert to_device_path(device) == f"/dev/disk/{link}"
