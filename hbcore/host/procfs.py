"""List processes and mounts, and find the owners of UDP ports, by reading /proc.

Every read is limited in size, and anything unreadable is skipped. The `root` argument is the directory that contains
`proc`.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from msgspec import Struct

ROOT = Path("/")
MAX_PIDS = 20_000
MAX_MOUNTINFO_BYTES = 16 << 20
MAX_LINKS = 40  # path_resolution(7)
REMOTE_FILE_SYSTEMS = ("nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "fuse.glusterfs", "fuse.sshfs")
_OCTAL_ESCAPE = re.compile(r"\\([0-7]{3})")


class MountEntry(Struct, frozen=True):
    """A mounted file system. The names are untrusted, because unprivileged users can create FUSE mounts."""

    directory: str
    fstype: str
    source: str
    device_number: str  # MAJOR:MINOR
    root: str = "/"  # the directory of the file system that is mounted


def unescape_mount_field(field: str) -> str:
    """Decode the octal escapes with which the kernel's mount tables write characters such as a space."""
    return _OCTAL_ESCAPE.sub(lambda escape: chr(int(escape[1], 8)), field)


def list_mounts(root: Path = ROOT, pid: str = "self") -> Iterator[MountEntry]:
    """Yield the mounts in proc_pid_mountinfo(5), without accessing them. A later one covers an earlier one."""
    # A name may contain anything, so only the kernel's separators count, and no other whitespace.
    for line in read_text(root / f"proc/{pid}/mountinfo", MAX_MOUNTINFO_BYTES).split("\n"):
        mount, _, filesystem = (part.split(" ") for part in line.partition(" - "))
        if len(mount) > 4 and len(filesystem) > 1:
            yield MountEntry(*map(unescape_mount_field, (mount[4], filesystem[0], filesystem[1], mount[2], mount[3])))


def is_on_share(path: str, root: Path = ROOT) -> bool:
    """True if an absolute path leads to a network file system. That is not entered, because it may hang."""
    types = {mount.directory: mount.fstype for mount in list_mounts(root)}
    current, pending = "/", path.split("/")
    links_left = MAX_LINKS
    while pending:
        parent, current = current, os.path.normpath(os.path.join(current, pending.pop(0)))
        fstype = types.get(current, "") if current != "/" else ""
        if fstype in REMOTE_FILE_SYSTEMS:
            return True
        with contextlib.suppress(OSError):  # it is no link
            if links_left:
                target = os.readlink(current)
                current, pending = "/" if target.startswith("/") else parent, [*target.split("/"), *pending]
                links_left -= 1
    return False


def omit_logs_on_shares(log_options: Mapping[str, str | None]) -> dict[str, str]:
    """Return the options without the files on a network share, whose outage would hang every script that logs."""
    return {key: value for key, value in log_options.items() if value and not is_on_share(value)}


def list_processes(root: Path = ROOT) -> Iterator[tuple[int, str]]:
    """Yield the PID and name of each process. The name is the kernel's `comm`, at most 15 bytes."""
    for path in list_directory(root / "proc", MAX_PIDS):
        if path.name.isdigit() and (name := read_text(path / "comm").strip()):
            yield int(path.name), name


def find_udp_port_owners(root: Path, ports: set[int]) -> Iterator[tuple[int, str]]:
    """Yield each of the UDP `ports` that is in use, with the name of its process, or "" if that is not visible."""
    for line in (line for name in ("udp", "udp6") for line in read_text(root / "proc/net" / name).splitlines()[1:]):
        fields = line.split()  # slot, local address:port, remote address:port, ...; the tenth field is the inode
        if len(fields) > 9 and (port := int(fields[1].rpartition(":")[2], 16)) in ports:
            ports = ports - {port}
            yield port, _find_socket_owner(root, fields[9])


def _find_socket_owner(root: Path, inode: str) -> str:
    for pid, name in list_processes(root):
        for path in list_directory(root / "proc" / str(pid) / "fd"):
            try:
                if os.readlink(path) == f"socket:[{inode}]":
                    return name
            except OSError:
                continue
    return ""


def list_directory(directory: Path, max_entries: int = 4096) -> Iterator[Path]:
    """Yield up to `max_entries` paths in a directory, stopping silently at an error."""
    try:
        with os.scandir(directory) as entries:
            for entry, _ in zip(entries, range(max_entries), strict=False):
                yield directory / entry.name
    except OSError:
        return


def read_text(path: Path, max_bytes: int = 1 << 20) -> str:
    """Return up to `max_bytes` of a file as text, or "" if it cannot be read."""
    try:
        with path.open("rb") as stream:
            return stream.read(max_bytes).decode("utf-8", "replace")
    except OSError:
        return ""
