"""What a power cut does to the file systems a node has on block devices of its own: what is not on the disk is lost.

Owns that cut; without it the kernel, which is not cut, would write everything back while it puts the dead node's mounts
away. Invariant: only loop devices that nobody but the node has mounted are struck. Must not know nodes.
"""

from __future__ import annotations

import fcntl
import os
import re
from contextlib import suppress
from pathlib import Path

IOC_SHUTDOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN, XFS_IOC_GOINGDOWN: _IOR('X', 125, __u32)
NOLOGFLUSH = (2).to_bytes(4, "little")  # ..._GOING_FLAGS_NOLOGFLUSH: neither data nor journal
FSTYPES = ("ext4", "xfs")


def shut_down_filesystems(pid: int) -> list[str]:
    """Ends all writing of the machine whose first process this is, at once. The mount points that it struck."""
    host_devices = {device for device, *_ in _read_mounts("self")}
    mount_points = []
    for device, mount_point, fstype, source in _read_mounts(str(pid)):
        if device not in host_devices and fstype in FSTYPES and source.startswith("/dev/loop"):
            with suppress(OSError):
                _shut_down(f"/proc/{pid}/root{mount_point}")
                mount_points.append(mount_point)
    return mount_points


def _shut_down(path: str) -> None:
    dir_fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.ioctl(dir_fd, IOC_SHUTDOWN, NOLOGFLUSH)
    finally:
        os.close(dir_fd)


def _read_mounts(pid: str) -> list[tuple[str, str, str, str]]:
    """Device number, mount point, kind and source of each (proc_pid_mountinfo(5))."""
    mounts = []
    for line in Path(f"/proc/{pid}/mountinfo").read_text().splitlines():
        left, _, right = line.partition(" - ")
        fields, (fstype, source, *_) = left.split(), right.split()
        mount_point = re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), fields[4])
        mounts.append((fields[2], mount_point, fstype, source))
    return mounts
