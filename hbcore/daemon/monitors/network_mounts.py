"""Network shares that groups have mounted here, and whose server does not answer.

Whatever touches such a share waits for ever, the services included, so a process of its own asks. Invariant: one
process for a share, however long it hangs; nobody waits for it but this job. Must not move or stop a group: the other
node would ask the same server.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable

from hbcore.config.mounts import Mount, iter_mounts
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.host.process.run import kill_process
from hbcore.host.timer_alignment import sleep_until_tick

POLL_INTERVAL_S = 10.0
STAT_TIMEOUT_S = 5.0
MOUNTED_PHASES = (GroupPhase.RUNNING, GroupPhase.RECOVERING, GroupPhase.STOPPING, GroupPhase.BLOCKED)


class NetworkMountMonitor:
    """`groups`: as they are now. `hang`: shares that do not answer."""

    def __init__(self, groups: Callable[[], Iterable[Group]]) -> None:
        self._groups = groups
        self._probes: dict[Mount, asyncio.subprocess.Process] = {}
        self._lock = asyncio.Lock()
        self.hung: tuple[Mount, ...] = ()

    async def watch(self) -> None:
        """As long as the daemon lives."""
        while True:
            await sleep_until_tick(POLL_INTERVAL_S)
            await self.poll()

    async def poll(self) -> None:
        async with self._lock:
            mounted = self._list_mounts(MOUNTED_PHASES)
            results = await asyncio.gather(*map(self._probe, mounted))
            self.hung = tuple(mount for mount, ok in zip(mounted, results, strict=True) if not ok)

    async def poll_hung_groups(self, groups: Collection[str]) -> set[str]:
        """Those of these groups that run here and have a share that does not answer, which is asked now."""
        if not groups or not any(mount.group.name in groups for mount in self._list_mounts((GroupPhase.RUNNING,))):
            return set()
        await self.poll()
        return {mount.group.name for mount in self.hung}.intersection(groups)

    def _list_mounts(self, phases: Collection[GroupPhase]) -> list[Mount]:
        groups = (group.definition for group in self._groups() if group.phase in phases)
        return [mount for mount in iter_mounts(groups) if mount.is_network_share]

    async def _probe(self, mount: Mount) -> bool:
        """Whatever the process says: an error is an answer, too. One that was killed before has to be gone first."""
        previous = self._probes.get(mount)
        if previous is not None and not await _wait_or_kill(previous):
            return False
        try:
            process = await asyncio.create_subprocess_exec(
                "stat", "-f", "--", mount.directory, stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.DEVNULL,
                stderr=asyncio.subprocess.DEVNULL,
            )  # fmt: skip
        except OSError:  # this machine has no process left to give: that says nothing about the share
            return mount not in self.hung
        self._probes[mount] = process
        return await _wait_or_kill(process)


async def _wait_or_kill(process: asyncio.subprocess.Process) -> bool:
    """Within PATIENCE_S; else it is killed, which it may not hear before the server answers."""
    try:
        async with asyncio.timeout(STAT_TIMEOUT_S):
            await process.wait()
    except TimeoutError:
        kill_process(process)
        return False
    return True
