"""Tell a generated unit whose file is being rewritten from one that has been removed.

At each reload, systemd empties the generators' directories and then runs them again (systemd.generator(7)). A unit
that was last found there therefore remains present until systemd denies it. That answer comes only after the reload,
so it is awaited in the background: an inspection of the host must not wait for systemd.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import NoReturn

from hbcore.agents.lookup import MissingAgent, ResolvedAgent

GENERATOR_DIRS = ("generator", "generator.early", "generator.late")  # in /run/systemd
QUERY_TIMEOUT_S = 60.0  # a systemd that is silent for longer cannot start the unit either


async def _ask_systemd(unit: str) -> bool:
    from hbcore.agents.systemd import SystemdDriver  # imported on demand, because it loads D-Bus

    return await SystemdDriver().is_loaded(unit, QUERY_TIMEOUT_S)


class GeneratedUnits:
    """The units whose files a generator has written. `is_loaded` asks systemd whether a unit exists."""

    def __init__(self, is_loaded: Callable[[str], Awaitable[bool]] = _ask_systemd) -> None:
        self._is_loaded = is_loaded
        self._present: set[str] = set()
        self._doubted: set[str] = set()
        self._has_doubts = asyncio.Event()

    def check_missing(self, agent: ResolvedAgent | MissingAgent) -> bool:
        """Note the result of a search for an agent, and return whether that agent is missing."""
        if isinstance(agent, ResolvedAgent):
            if agent.path.parent.name in GENERATOR_DIRS:
                self._present.add(agent.name)
            else:
                self._present.discard(agent.name)
            return False
        if agent.code != "unit-missing" or agent.kind not in self._present:
            return True
        self._doubted.add(agent.kind)
        self._has_doubts.set()
        return False

    async def watch(self, on_removed: Callable[[], None]) -> NoReturn:
        """Ask about each unit that has lost its file, and call `on_removed` if it is gone, until canceled."""
        while True:
            await self._has_doubts.wait()
            self._has_doubts.clear()
            while self._doubted:
                unit = self._doubted.pop()
                if not await self._is_loaded(unit):
                    self._present.discard(unit)
                    on_removed()
