"""Detect that a group's file system is full.

The result only raises an alarm, because another node would mount the same disk. A failed start unmounts the disk, so
the last measurement stands until the disk is mounted here again, or the group runs on another node.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from hbcore.config.mounts import find_mount_point, is_writable_local_mount
from hbcore.engine.groups.group import Group
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.storage.free_space import find_full_filesystems
from hbcore.host.timer_alignment import sleep_until_tick

POLL_INTERVAL_S = 10.0


class DataDisk(Struct, frozen=True, order=True):
    """A writable local file system, identified by the name of its group and its mount point."""

    group: str
    directory: str


class DiskSpaceMonitor:
    """The monitor of the file systems that groups have mounted on this node.

    Attributes:
        full: The disks that were full when they were last measured. A group may have been removed since.
    """

    def __init__(self, state: EngineState) -> None:
        self._state = state
        self.full: set[DataDisk] = set()

    async def watch(self) -> None:
        """Measure all mounted disks periodically until canceled."""
        while True:
            await sleep_until_tick(POLL_INTERVAL_S)
            self.full = {disk for disk in self.full if not self._is_outdated(disk)}
            for name in list(self._state.groups):
                await self.measure(name)

    async def measure(self, group_name: str) -> None:
        """Update `full` for the disks of one group that are mounted on this node."""
        group = self._state.groups.get(group_name)
        if group is None:
            return
        for disk in list(_iter_mounted_disks(group)):
            is_full = bool(await find_full_filesystems(disk.directory))
            if disk not in _iter_mounted_disks(group):  # df may have seen the bare mount point
                continue
            if is_full:
                self.full.add(disk)
            else:
                self.full.discard(disk)

    def _is_outdated(self, disk: DataDisk) -> bool:
        """True if the disk's group has been removed, or runs without this node having the disk."""
        group = self._state.groups.get(disk.group)
        if group is None:
            return True
        is_running = bool(self._state.running_node(disk.group, clock.now_ns()))
        return is_running and disk not in _iter_mounted_disks(group)


def _iter_mounted_disks(group: Group) -> Iterator[DataDisk]:
    for entry in group.lifecycle.running:
        if entry.resource.filesystem is not None and is_writable_local_mount(entry.resource):
            _, directory, _ = entry.resource.filesystem
            yield DataDisk(group.name, directory)
        elif entry.resource.filesystem is None and (directory := find_mount_point(entry.resource)):
            yield DataDisk(group.name, directory)  # a mount unit; the measurement skips it if remote or read-only
