"""Find full file systems, a common reason why a service suddenly fails to start.

The file systems are queried through df(1), so that one that hangs cannot block this process. Read-only file systems are
never reported as full.
"""

from __future__ import annotations

from contextlib import suppress

from hbcore.host.process.run import capture_output
from hbcore.host.procfs import unescape_mount_field

_COLUMNS = "target,size,avail,itotal,iavail"  # KiB and inodes (df(1))
_MIN_SIZE_KIB = 10 << 10  # smaller file systems are not real disks
# A database fails before the last block is used: PostgreSQL deletes a WAL segment (16 MiB) that it cannot complete.
_MIN_FREE_KIB = 32 << 10
_MIN_FREE_FRACTION = 0.1  # replaces `_MIN_FREE_KIB` on a small file system


async def find_full_filesystems(*paths: str) -> list[str]:
    """Return the sorted mount points of local file systems that have almost no space, or no inodes, for ordinary users.

    With `paths`, only the file systems that contain them are queried.
    """
    output = await capture_output("df", "--local", f"--output={_COLUMNS}", "--", *paths)
    return parse_full_filesystems((output or b"").decode("utf-8", "replace"), _read_mounts())


def _read_mounts() -> str:
    with suppress(OSError), open("/proc/self/mounts", encoding="utf-8", errors="replace") as mounts:
        return mounts.read()
    return ""


def parse_full_filesystems(df_output: str, mounts: str) -> list[str]:
    """Return the sorted mount points of the writable file systems that are full.

    Args:
        df_output: The output of df with the columns in `_COLUMNS`.
        mounts: The contents of /proc/self/mounts (proc(5)).
    """
    # Any user can create a mount point with any name, and the kernel escapes only space, tab, newline and backslash.
    # Split on exactly the kernel's separators, not on other whitespace.
    rows = [line.split(" ") for line in mounts.split("\n")]
    writable = {unescape_mount_field(row[1]) for row in rows if len(row) > 3 and "rw" in row[3].split(",")}
    mount_points = set()
    for line in df_output.split("\n")[1:]:
        target, *numbers = line.rsplit(maxsplit=4) or [""]
        if len(numbers) < 4 or target not in writable:
            continue
        size, available, inodes, free_inodes = (int(n) if n.isdecimal() else 0 for n in numbers)
        lacks_space = available < min(_MIN_FREE_KIB, size * _MIN_FREE_FRACTION)
        if size > _MIN_SIZE_KIB and (lacks_space or (inodes and not free_inodes)):
            mount_points.add(target)
    return sorted(mount_points)
