"""Detect network shares that groups have mounted on this node and whose server does not respond.

Any access to such a share blocks indefinitely, so each one is probed by a separate `stat` process. There is at most one
process per share, however long it hangs, and it never blocks the daemon. A hung share is no reason to move or stop a
group, because its server may be down. The check of that server moves it if another node can reach it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from hbcore.config.mounts import Mount, find_mount_point, iter_mounts
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.host.process.run import kill_process
from hbcore.host.procfs import list_mounts
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.model.config import GroupDef

POLL_INTERVAL_S = 10.0
STAT_TIMEOUT_S = 5.0
MOUNTED_PHASES = (GroupPhase.RUNNING, GroupPhase.RECOVERING, GroupPhase.STOPPING, GroupPhase.BLOCKED)


class NetworkMountMonitor:
    """The monitor of the network mounts of the groups that the `groups` callback returns.

    Attributes:
        hung: The mounts that did not respond in the last poll.
    """

    def __init__(self, groups: Callable[[], Iterable[Group]]) -> None:
        self._groups = groups
        self._probes: dict[str, asyncio.subprocess.Process] = {}  # by mount point
        self._lock = asyncio.Lock()
        self.hung: tuple[Mount, ...] = ()

    async def watch(self) -> None:
        """Poll the mounts periodically until canceled."""
        while True:
            await sleep_until_tick(POLL_INTERVAL_S)
            await self.poll()

    async def poll(self) -> None:
        """Probe the network mounts of all groups in MOUNTED_PHASES, and update `hung`."""
        async with self._lock:
            mounted = self._list_mounts(MOUNTED_PHASES)
            results = await asyncio.gather(*map(self._probe, mounted))
            self.hung = tuple(mount for mount, ok in zip(mounted, results, strict=True) if not ok)
            self._probes = {path: probe for path, probe in self._probes.items() if probe.returncode is None}

    async def poll_hung_groups(self, groups: Collection[str]) -> set[str]:
        """Probe now and return those of `groups` that have a hung mount.

        Nothing is probed, and the result is empty, unless one of them is running here and has a network mount.
        """
        if not groups or not any(mount.group.name in groups for mount in self._list_mounts((GroupPhase.RUNNING,))):
            return set()
        await self.poll()
        return {mount.group.name for mount in self.hung}.intersection(groups)

    def _list_mounts(self, phases: Collection[GroupPhase]) -> list[Mount]:
        groups = [group.definition for group in self._groups() if group.phase in phases]
        return [mount for mount in (*iter_mounts(groups), *_iter_unit_mounts(groups)) if mount.is_network_share]

    async def _probe(self, mount: Mount) -> bool:
        """Return True if the share responds, even with an error.

        If the previous probe of the share still hangs, return False without starting another.
        """
        previous = self._probes.get(mount.directory)
        if previous is not None and not await _wait_or_kill(previous):
            return False
        try:
            process = await asyncio.create_subprocess_exec(
                "stat",
                "-f",
                "--",
                mount.directory,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.DEVNULL,
                stderr=asyncio.subprocess.DEVNULL,
            )
        except OSError:  # no process can be created now, so keep the previous result
            return mount not in self.hung
        self._probes[mount.directory] = process
        return await _wait_or_kill(process)


def _iter_unit_mounts(groups: Sequence[GroupDef]) -> Iterator[Mount]:
    """Yield what the groups' mount units have mounted. The configuration does not name it, so the kernel is asked."""
    owners = {
        directory: group
        for group in groups
        for resource in group.resources
        if resource.filesystem is None and (directory := find_mount_point(resource))
    }
    topmost = {entry.directory: entry for entry in list_mounts() if entry.directory in owners} if owners else {}
    for directory, entry in topmost.items():
        yield Mount(owners[directory], entry.source, directory, entry.fstype)


async def _wait_or_kill(process: asyncio.subprocess.Process) -> bool:
    """Return True if the process exits within STAT_TIMEOUT_S. Otherwise kill it and return False.

    The signal may not take effect until the server responds.
    """
    try:
        async with asyncio.timeout(STAT_TIMEOUT_S):
            await process.wait()
    except TimeoutError:
        kill_process(process)
        return False
    return True
