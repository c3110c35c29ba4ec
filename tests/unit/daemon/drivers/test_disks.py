"""Which file systems the release check and the disk claim apply to."""

from __future__ import annotations

import pytest

from hbcore.daemon.drivers.disks import get_protected_device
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
