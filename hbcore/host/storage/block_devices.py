"""Claim block devices, and find out what else holds them.

The kernel gives a block device one exclusive holder: a file system that is mounted in any namespace, a stacked device,
or a process that has opened it with O_EXCL (open(2)). Opening or closing a failed disk can hang, so only a child
process does that. Everything else here reads /dev, /proc, /sys and udev's database.
"""

from __future__ import annotations

import asyncio
import errno
import os
import re
import stat
import subprocess
from contextlib import suppress
from enum import Enum, auto
from pathlib import Path

from msgspec import Struct

from hbcore import python_argv
from hbcore.host.procfs import ROOT, MountEntry, list_directory, list_mounts, list_processes, read_text

_PLAIN_DISK = re.compile(r"(sd|vd|xvd|ubd)[a-z]+|nvme\d+n\d+|loop\d+")
_MULTIPATH_PREFIXES = ("sd", "nvme")  # multipath.conf(5): the other plain disks are blacklisted by default
_SYSFS_MOUNT_PATTERNS = ("ext4/{}", "xfs/{}", "btrfs/*/devices/{}")  # in /sys/fs
_CONTENT_LINK = re.compile(r"/dev/(disk/by-(?:part)?(?:uuid|label)/.+)")  # a copy of a disk gets these links too
_EXIT_POLL_INTERVAL_S = 0.005


class BlockDevice(Struct, frozen=True):
    """A device node. A disk that is detached and attached again has another `inode`, even under the same name."""

    path: str
    number: int
    inode: int

    @property
    def sysfs_dir(self) -> Path:
        return Path(f"/sys/dev/block/{os.major(self.number)}:{os.minor(self.number)}").resolve()


class Holder(Struct, frozen=True):
    """What uses a block device.

    Attributes:
        directory: Its mount point, or "" if the process has opened the device.
        pid: That process, or one in the mount's namespace; 0 for a mount in the caller's namespace.
        command: The name of the process.
    """

    directory: str = ""
    pid: int = 0
    command: str = ""


class _LinkCandidate(Struct, frozen=True):
    """A device to which udev may point a link. All paths to one disk compare equal."""

    priority: int
    disk: str
    partition: str
    btrfs_member: str


class ClaimResult(Enum):
    """The result of opening a device with O_EXCL."""

    HELD = auto()
    BUSY = auto()
    UNUSABLE = auto()  # any other error, such as for a disk that is gone
    UNKNOWN = auto()  # the helper did not answer


class DiskClaim:
    """One attempt to hold a block device exclusively. The caller must `release` it, whatever the result."""

    def __init__(self, device: BlockDevice) -> None:
        self.device = device
        self._process: subprocess.Popen[bytes] | None = None

    async def acquire(self) -> ClaimResult:
        """Open the device in a helper process. This takes as long as the disk does, and may be canceled."""
        try:
            # Not an asyncio subprocess: its start cannot be canceled without waiting for its exit.
            self._process = subprocess.Popen(  # noqa: ASYNC220
                python_argv("hbcore.host.storage.claim_helper", self.device.path),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )
        except OSError:
            return ClaimResult.UNKNOWN
        assert self._process.stdout is not None
        loop = asyncio.get_running_loop()
        readable = asyncio.Event()
        with self._process.stdout as pipe:
            loop.add_reader(pipe, readable.set)
            try:
                await readable.wait()
            finally:
                loop.remove_reader(pipe)
            reply = os.read(pipe.fileno(), 16).strip()
        if not reply.isdigit():
            return ClaimResult.UNKNOWN
        return {0: ClaimResult.HELD, errno.EBUSY: ClaimResult.BUSY}.get(int(reply), ClaimResult.UNUSABLE)

    @property
    def is_active(self) -> bool:
        """True while the helper exists, and may therefore have the device open."""
        return self._process is not None and self._process.poll() is None

    def release(self) -> None:
        """End the helper, without waiting for it."""
        if self._process is not None:
            assert self._process.stdin is not None
            self._process.stdin.close()
            self._process.kill()

    async def wait_released(self, timeout_s: float) -> None:
        """Wait until the helper has closed the device, but at most `timeout_s`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while self.is_active:  # noqa: ASYNC110 - it normally takes one interval
                    await asyncio.sleep(_EXIT_POLL_INTERVAL_S)


def find_block_device(path: str) -> BlockDevice | None:
    """Return the block device to which `path` leads, or None if it is missing or something else."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    if not stat.S_ISBLK(status.st_mode):
        return None
    return BlockDevice(os.path.realpath(path), status.st_rdev, status.st_ino)


def is_ambiguous(path: str, root: Path = ROOT) -> bool:
    """True if `path` is the link for a UUID or label that several disks have, as a disk and its clone do.

    udev then points the link to any of those with the highest `link_priority` (udev(7)). The paths to one disk, and the
    members of a stacked device or of a Btrfs file system, count as one disk.
    """
    link = _CONTENT_LINK.fullmatch(path)
    if link is None:
        return False
    candidates = set()
    for entry in (root / "run/udev/data").glob("b*"):
        lines = read_text(entry).splitlines()
        sysfs_dir = root / "sys/dev/block" / entry.name.removeprefix("b")
        if f"S:{link[1]}" not in lines or not sysfs_dir.exists() or any(list_directory(sysfs_dir / "holders")):
            continue
        candidate = _LinkCandidate(
            priority=int(_find_value(lines, "L:") or 0),
            disk=_find_value(lines, "E:ID_SERIAL=") or entry.name,
            partition=_find_value(lines, "E:ID_PART_ENTRY_NUMBER="),
            btrfs_member=_find_value(lines, "E:ID_FS_UUID_SUB="),
        )
        candidates.add(candidate)
    highest = max((candidate.priority for candidate in candidates), default=0)
    members = [candidate.btrfs_member for candidate in candidates if candidate.priority == highest]
    return len(members) > len(set(members))


def _find_value(lines: list[str], prefix: str) -> str:
    return next((line.removeprefix(prefix) for line in lines if line.startswith(prefix)), "")


def is_claimable(sysfs_dir: Path, root: Path = ROOT) -> bool:
    """True for a plain disk or partition that no other storage layer uses or wants.

    An open volume of LVM, multipath, MD or DRBD cannot be deactivated, and multipath cannot add a claimed path.
    """
    return _is_plain_disk(sysfs_dir) and not _is_left_to_multipath(_find_whole_disk(sysfs_dir), root)


def _is_plain_disk(sysfs_dir: Path) -> bool:
    """True for a disk or partition that is neither a volume of another storage layer nor used by one."""
    disk = _find_whole_disk(sysfs_dir)
    if not _PLAIN_DISK.fullmatch(disk.name):
        return False
    return not any(list_directory(disk / "holders")) and not any(list_directory(sysfs_dir / "holders"))


def _is_left_to_multipath(disk: Path, root: Path) -> bool:
    """True if multipath's udev rule has taken the disk as a path, or if udev has yet to run its rules for the disk."""
    database = root / "run/udev/data"
    if not disk.name.startswith(_MULTIPATH_PREFIXES) or not database.is_dir():
        return False
    record = read_text(database / f"b{read_text(disk / 'dev').strip()}").splitlines()
    return not record or "E:DM_MULTIPATH_DEVICE_PATH=1" in record


def _find_whole_disk(sysfs_dir: Path) -> Path:
    return sysfs_dir.parent if (sysfs_dir / "partition").exists() else sysfs_dir


def is_mounted(device: BlockDevice) -> bool:
    """True if the device is mounted in this namespace or, with ext2 to ext4, XFS and Btrfs, in any."""
    name = device.sysfs_dir.name
    is_listed = any(any(Path("/sys/fs").glob(pattern.format(name))) for pattern in _SYSFS_MOUNT_PATTERNS)
    return is_listed or bool(find_mount_directory(device, "self"))


def find_holder(device: BlockDevice) -> Holder | None:
    """Return a mount of the device in any namespace, or else a process that has it open. This reads all of /proc."""
    if directory := find_mount_directory(device, "self"):
        return Holder(directory)
    processes = list(list_processes())
    namespaces = set()
    for pid, command in processes:
        namespace = _read_link(Path(f"/proc/{pid}/ns/mnt"))
        if namespace not in namespaces and (directory := find_mount_directory(device, str(pid))):
            return Holder(directory, pid, command)
        namespaces.add(namespace)
    for pid, command in processes:
        if device.path in map(_read_link, list_directory(Path(f"/proc/{pid}/fd"))):
            return Holder("", pid, command)
    return None


def find_mount_directory(device: BlockDevice, pid: str) -> str:
    """Return a mount point of the device in the mount namespace of a process, or ""."""
    return next((mount.directory for mount in list_mounts(pid=pid) if is_mount_of(mount, device)), "")


def is_mount_of(mount: MountEntry, device: BlockDevice) -> bool:
    """True if the mounted file system is on the device, which may be any member of a Btrfs file system."""
    return f"{os.major(device.number)}:{os.minor(device.number)}" in _list_device_numbers(mount)


def is_on_other_disk(mount: MountEntry, path: str, root: Path = ROOT) -> bool:
    """True if the mount is certainly on a block device other than the one that `path` names.

    That is uncertain if either is missing, if multipath or another layer holds the named one, or if udev could point
    the link `path` to the mounted one as well.
    """
    device = find_block_device(path)
    if device is None or is_mount_of(mount, device):
        return False
    sysfs_dir = root / device.sysfs_dir.relative_to("/")
    if any(list_directory(sysfs_dir / "holders")) or any(list_directory(sysfs_dir.parent / "holders")):
        return False
    numbers = [number for number in _list_device_numbers(mount) if (root / "sys/dev/block" / number).exists()]
    lines = [line for number in numbers for line in read_text(root / f"run/udev/data/b{number}").splitlines()]
    return bool(numbers) and f"S:{path.removeprefix('/dev/')}" not in lines


def _list_device_numbers(mount: MountEntry) -> set[str]:
    """Return the MAJOR:MINOR of each device of a mount. The number that Btrfs reports is virtual."""
    source = find_block_device(mount.source) if mount.fstype == "btrfs" else None
    if source is None:
        return {mount.device_number}
    members = Path("/sys/fs/btrfs").glob(f"*/devices/{source.sysfs_dir.name}")
    numbers = {read_text(other / "dev").strip() for member in members for other in list_directory(member.parent)}
    return (numbers - {""}) | {f"{os.major(source.number)}:{os.minor(source.number)}"}


def _read_link(path: Path) -> str:
    try:
        return os.readlink(path)
    except OSError:
        return ""
