"""The programs that run on this machine, and which of them has a port, read from /proc.

Invariant: only reads, each look is bounded, and what cannot be seen is left out. `root`: where /proc is. Must not know
whose ports they should be.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

ROOT = Path("/")
MOST_PIDS = 20_000


def programs(root: Path = ROOT) -> Iterator[tuple[int, str]]:
    """Number and name (at most 15 bytes: the kernel's comm) of what runs."""
    for path in children(root / "proc", MOST_PIDS):
        if path.name.isdigit() and (name := read(path / "comm").strip()):
            yield int(path.name), name


def taken(root: Path, ports: set[int]) -> Iterator[tuple[int, str]]:
    """UDP ports of these that somebody has, and whose they are ("" where that cannot be seen)."""
    for line in (line for name in ("udp", "udp6") for line in read(root / "proc/net" / name).splitlines()[1:]):
        words = line.split()  # slot, local address:port, remote, ..., the tenth: inode
        if len(words) > 9 and (port := int(words[1].rpartition(":")[2], 16)) in ports:
            ports = ports - {port}
            yield port, _holder(root, words[9])


def _holder(root: Path, inode: str) -> str:
    for pid, name in programs(root):
        for path in children(root / "proc" / str(pid) / "fd"):
            try:
                if os.readlink(path) == f"socket:[{inode}]":
                    return name
            except OSError:
                continue
    return ""


def children(folder: Path, most: int = 4096) -> Iterator[Path]:
    try:
        with os.scandir(folder) as entries:
            for entry, _ in zip(entries, range(most), strict=False):
                yield folder / entry.name
    except OSError:
        return


def read(path: Path, most: int = 1 << 20) -> str:
    """ "" where it cannot be read. `most`: bytes."""
    try:
        with path.open("rb") as stream:
            return stream.read(most).decode("utf-8", "replace")
    except OSError:
        return ""
