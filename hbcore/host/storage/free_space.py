"""File systems without room: the most frequent reason why a service that ran for years does not start.

Owns what counts as full. Invariant: no file system is touched by this process, since one that hangs would hold it; and
one that nobody can write to is not called full. Must not know services.
"""

from __future__ import annotations

import re
from contextlib import suppress

from hbcore.host.process.run import asked

_COLUMNS = "target,size,avail,itotal,iavail"  # KiB and inodes (df(1))
_SMALL, _LITTLE = 10 << 10, 1 << 10  # KiB: too small to be anybody's disk; so little that most services fail
_OCTAL = re.compile(r"\\([0-7]{3})")


async def full() -> list[str]:
    """Where those of this machine's own disks are mounted that have less than 1 MiB or no inode left, sorted."""
    found = await asked("df", "--local", f"--output={_COLUMNS}")
    return without_room((found or b"").decode("utf-8", "replace"), _mounts())


def _mounts() -> str:
    with suppress(OSError), open("/proc/self/mounts", encoding="utf-8", errors="replace") as mounts:
        return mounts.read()
    return ""


def without_room(df: str, mounts: str) -> list[str]:
    """`df`: its output with these columns; `mounts`: /proc/self/mounts (proc(5))."""
    # Any user may mount something of any name: but for these four the kernel writes its letters as they are
    parts = [line.split(" ") for line in mounts.split("\n")]
    writable = {
        _OCTAL.sub(lambda code: chr(int(code[1], 8)), part[1])
        for part in parts
        if len(part) > 3 and "rw" in part[3].split(",")
    }
    out = set()
    for line in df.split("\n")[1:]:
        target, *numbers = line.rsplit(maxsplit=4) or [""]
        if len(numbers) < 4 or target not in writable:
            continue
        size, left, inodes, free = (int(n) if n.isdecimal() else 0 for n in numbers)
        if size > _SMALL and (left < _LITTLE or (inodes and not free)):
            out.add(target)
    return sorted(out)
