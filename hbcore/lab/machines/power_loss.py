"""Simulate a power loss for the file systems on a node's own block devices, by discarding unwritten data.

The host's kernel keeps running when a node is powered off, and would otherwise flush everything while it unmounts the
node's file systems. Only loop devices that are mounted in the node, and not on the host, are affected.
"""

from __future__ import annotations

import fcntl
import os
from contextlib import suppress
from pathlib import Path

from hbcore.host.procfs import unescape_mount_field

IOC_SHUTDOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN, XFS_IOC_GOINGDOWN: _IOR('X', 125, __u32)
NOLOGFLUSH = (2).to_bytes(4, "little")  # *_GOING_FLAGS_NOLOGFLUSH: flush neither data nor journal
FSTYPES = ("ext4", "xfs")


def shut_down_filesystems(pid: int) -> list[str]:
    """Stop all writes to a node's own file systems immediately, and return their mount points.

    `pid` is the node's init process.
    """
    host_devices = {device for device, *_ in _read_mounts("self")}
    mount_points = []
    for device, mount_point, fstype, source in _read_mounts(str(pid)):
        if device not in host_devices and fstype in FSTYPES and source.startswith("/dev/loop"):
            with suppress(OSError):
                if _shut_down(f"/proc/{pid}/root{mount_point}", device):
                    mount_points.append(mount_point)
    return mount_points


def _shut_down(path: str, device: str) -> bool:
    dir_fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        # If the disk is covered, or has just been unmounted, the path may lead to one of the host's file systems.
        number = os.fstat(dir_fd).st_dev
        if f"{os.major(number)}:{os.minor(number)}" != device:
            return False
        fcntl.ioctl(dir_fd, IOC_SHUTDOWN, NOLOGFLUSH)
        return True
    finally:
        os.close(dir_fd)


def _read_mounts(pid: str) -> list[tuple[str, str, str, str]]:
    """Return the device number, mount point, type and source of each mount (proc_pid_mountinfo(5))."""
    mounts = []
    for line in os.fsdecode(Path(f"/proc/{pid}/mountinfo").read_bytes()).split("\n")[:-1]:
        left, _, right = line.partition(" - ")
        fields, (fstype, source, *_) = left.split(" "), right.split(" ")
        mounts.append((fields[2], unescape_mount_field(fields[4]), fstype, source))
    return mounts
