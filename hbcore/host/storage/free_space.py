"""File systems without room: the most frequent reason why a service that ran for years does not start.

Owns what counts as full. Invariant: no file system is touched by this process, since one that hangs would hold it; and
one that nobody can write to is not called full. Must not know services.
"""

from __future__ import annotations

import re
from contextlib import suppress

from hbcore.host.process.run import capture_output

_COLUMNS = "target,size,avail,itotal,iavail"  # KiB and inodes (df(1))
_MIN_SIZE_KIB, _MIN_FREE_KIB = (
    10 << 10,
    1 << 10,
)  # KiB: too small to be anybody's disk; so little that most services fail
_OCTAL_ESCAPE = re.compile(r"\\([0-7]{3})")


async def find_full_filesystems() -> list[str]:
    """Where those of this machine's own disks are mounted that have less than 1 MiB or no inode left, sorted."""
    output = await capture_output("df", "--local", f"--output={_COLUMNS}")
    return parse_full_filesystems((output or b"").decode("utf-8", "replace"), _read_mounts())


def _read_mounts() -> str:
    with suppress(OSError), open("/proc/self/mounts", encoding="utf-8", errors="replace") as mounts:
        return mounts.read()
    return ""


def parse_full_filesystems(df_output: str, mounts: str) -> list[str]:
    """`df`: its output with these columns; `mounts`: /proc/self/mounts (proc(5))."""
    # Any user may mount something of any name: but for these four the kernel writes its letters as they are
    rows = [line.split(" ") for line in mounts.split("\n")]
    writable = {
        _OCTAL_ESCAPE.sub(lambda escape: chr(int(escape[1], 8)), row[1])
        for row in rows
        if len(row) > 3 and "rw" in row[3].split(",")
    }
    mount_points = set()
    for line in df_output.split("\n")[1:]:
        target, *numbers = line.rsplit(maxsplit=4) or [""]
        if len(numbers) < 4 or target not in writable:
            continue
        size, available, inodes, free_inodes = (int(n) if n.isdecimal() else 0 for n in numbers)
        if size > _MIN_SIZE_KIB and (available < _MIN_FREE_KIB or (inodes and not free_inodes)):
            mount_points.add(target)
    return sorted(mount_points)
