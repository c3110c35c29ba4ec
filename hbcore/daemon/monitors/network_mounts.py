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

EVERY_S = 10.0
PATIENCE_S = 5.0
MOUNTED = (GroupPhase.RUNNING, GroupPhase.RECOVERING, GroupPhase.STOPPING, GroupPhase.BLOCKED)


class Shares:
    """`groups`: as they are now. `hang`: shares that do not answer."""

    def __init__(self, groups: Callable[[], Iterable[Group]]) -> None:
        self._groups = groups
        self._asked: dict[Mount, asyncio.subprocess.Process] = {}
        self._turn = asyncio.Lock()
        self.hang: tuple[Mount, ...] = ()

    async def watch(self) -> None:
        """As long as the daemon lives."""
        while True:
            await sleep_until_tick(EVERY_S)
            await self.look()

    async def look(self) -> None:
        async with self._turn:
            mounted = self._here(MOUNTED)
            answers = await asyncio.gather(*map(self._answers, mounted))
            self.hang = tuple(mount for mount, fine in zip(mounted, answers, strict=True) if not fine)

    async def hold_up(self, groups: Collection[str]) -> set[str]:
        """Those of these groups that run here and have a share that does not answer, which is asked now."""
        if not groups or not any(mount.group.name in groups for mount in self._here((GroupPhase.RUNNING,))):
            return set()
        await self.look()
        return {mount.group.name for mount in self.hang}.intersection(groups)

    def _here(self, phases: Collection[GroupPhase]) -> list[Mount]:
        groups = (group.definition for group in self._groups() if group.phase in phases)
        return [mount for mount in iter_mounts(groups) if mount.is_network_share]

    async def _answers(self, mount: Mount) -> bool:
        """Whatever the process says: an error is an answer, too. One that was killed before has to be gone first."""
        former = self._asked.get(mount)
        if former is not None and not await _ends(former):
            return False
        try:
            process = await asyncio.create_subprocess_exec(
                "stat", "-f", "--", mount.directory, stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.DEVNULL,
                stderr=asyncio.subprocess.DEVNULL,
            )  # fmt: skip
        except OSError:  # this machine has no process left to give: that says nothing about the share
            return mount not in self.hang
        self._asked[mount] = process
        return await _ends(process)


async def _ends(process: asyncio.subprocess.Process) -> bool:
    """Within PATIENCE_S; else it is killed, which it may not hear before the server answers."""
    try:
        async with asyncio.timeout(PATIENCE_S):
            await process.wait()
    except TimeoutError:
        kill_process(process)
        return False
    return True
