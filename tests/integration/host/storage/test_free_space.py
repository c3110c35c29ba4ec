"""Test the detection of full file systems, with sample df output and with a real tmpfs."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.host.storage.free_space import parse_full_filesystems

DF = """Mounted on                 1K-blocks     Avail  Inodes   IFree
/                          264212084  70652252 16777216 15875006
/srv/data                     364332         0    98304    98290
/srv/my files                 364332     16000    98304    98290
/srv/many small files         364332    200000    98304        0
/srv/btrfs                     30000     16000        0        0
/snap/core/1                  113920         0    11776        0
/run/credentials                1024         0     1024     1024
/mnt/odd                           -         -        -        -
"""
MOUNTS = """/dev/sda1 / ext4 rw,relatime 0 0
/dev/sdb1 /srv/data ext4 rw,relatime 0 0
/dev/sdb2 /srv/my\\040files ext4 rw 0 0
/dev/sdb3 /srv/many\\040small\\040files ext4 noatime,rw 0 0
/dev/sdb4 /srv/btrfs btrfs rw 0 0
/dev/loop0 /snap/core/1 squashfs ro,nodev 0 0
tmpfs /run/credentials tmpfs rw 0 0
tmpfs /mnt/odd tmpfs rw 0 0
a\x0bb /mnt/odd fuse rw 0 0
a\x0cb
"""
FULL = ["/srv/data", "/srv/many small files", "/srv/my files"]
FILL_TMPFS = """
import asyncio, subprocess, sys
from hbcore.host.storage.free_space import find_full_filesystems
place = sys.argv[1]
subprocess.run(["mount", "-t", "tmpfs", "-o", "size=20m", "tmpfs", place], check=True)
print(place in asyncio.run(find_full_filesystems()))
subprocess.run(["sh", "-c", f"cat /dev/zero > '{place}/backup'"], stderr=subprocess.DEVNULL)
print(place in asyncio.run(find_full_filesystems()))
"""


def test_read_only_tiny_and_inodeless_file_systems_are_not_reported_as_full() -> None:
    assert parse_full_filesystems(DF, MOUNTS) == FULL
    assert parse_full_filesystems("", MOUNTS) == parse_full_filesystems(DF, "") == []


@pytest.mark.needs("unshare", "mount", "df")
def test_real_file_system_is_reported_once_it_fills_up(tmp_path: Path) -> None:
    userns_args = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    argv = ["unshare", *userns_args, "--mount", sys.executable, "-c", FILL_TMPFS, str(tmp_path)]
    result = subprocess.run(argv, check=True, capture_output=True, text=True, timeout=60)
    assert result.stdout.split() == ["False", "True"], result.stderr
