"""When the neighbours on one device are told again where our addresses are.

Owns the moments: at once, after 50, 200 ms, 1, 2, 5 s, then every minute, or a hundred a minute where there are more.
Invariants: an address is told of only while this host still has it and the guard leaves it open, which is asked anew
whenever the answer may be old (a process that was stopped for an hour must not finish its round, and frames of a packet
socket pass every gate); many that are due together are asked about together, and leave at the pace that switches bear.
Must not know frames.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping

from msgspec import Struct

from hbcore.host import clock
from hbcore.model.config import MS

AGAIN_NS = (50 * MS, 200 * MS, 1000 * MS, 2000 * MS, 5000 * MS)
STEADY_NS = 60_000 * MS  # then one now and then: switches forget a MAC after 300 s
SURE_NS = 50 * MS  # so long an answer counts, while many take their turn
TOGETHER_NS = 5 * MS
AT_ONCE = 100  # frames; switches drop longer bursts
GAP_S = 0.001

Has = Callable[[Mapping[str, str]], Awaitable[set[str]]]
Silenced = Callable[[str], bool]


class Pace:
    """So many frames leave in one go."""

    def __init__(self) -> None:
        self._begun_ns = 0
        self._left = 0

    def room(self, frames: int = 1) -> bool:
        """Whether so many may leave now, which are taken as sent then; else they have to wait for GAP_S."""
        now_ns = clock.now_ns()
        if now_ns - self._begun_ns >= GAP_S * 1e9:
            self._begun_ns, self._left = now_ns, AT_ONCE
        if self._left < frames:
            return False
        self._left -= frames
        return True

    async def turn(self) -> None:
        """Wait until one may leave."""
        while True:
            if self.room():
                return
            await asyncio.sleep(GAP_S)


class Turn(Struct):
    """When one address is told of next. `sure_ns`: so long it is taken to be here. `opening`: it was just put on, and
    the guard opens in a moment.
    """

    begun_ns: int
    due_ns: int
    sure_ns: int
    opening: bool

    def due(self, now_ns: int) -> bool:
        return self.due_ns <= now_ns + TOGETHER_NS

    def told(self, now_ns: int, every_ns: int) -> None:
        """The steady times are the same for all, so that all are asked about at once."""
        moments = (self.begun_ns + after for after in AGAIN_NS)
        steady_ns = (now_ns // every_ns + 1) * every_ns
        self.due_ns = next((at for at in moments if at > now_ns + TOGETHER_NS), steady_ns)
        self.opening = False


class Announcing:
    """One device. `tell`: sends the frames about an address; False: there is no room now. `has`: which of these
    addresses, each with its device, this host has now. `silenced`: whether the guard shuts an address now.
    """

    def __init__(self, device: str, tell: Callable[[str], bool], has: Has, silenced: Silenced) -> None:
        self._device, self._tell, self._has, self._silenced = device, tell, has, silenced
        self._turns: dict[str, Turn] = {}
        self._task: asyncio.Task[None] | None = None

    def begin(self, ips: Iterable[str], sure_ns: int) -> None:
        """Tell of these from now on. `sure_ns`: until then nobody need be asked before the first time."""
        now_ns = clock.now_ns()
        sure_ns = min(sure_ns, now_ns + SURE_NS)
        self._turns |= {ip: Turn(now_ns, now_ns, sure_ns, opening=sure_ns > now_ns) for ip in ips}
        self._go()
        self.close()
        self._task = asyncio.get_running_loop().create_task(self._run(), name=f"announce on {self._device}")

    def end(self, ips: Iterable[str]) -> bool:
        """Tell of these no more; whether there are others."""
        for ip in ips:
            self._turns.pop(ip, None)
        if not self._turns:
            self.close()
        return bool(self._turns)

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    async def _run(self) -> None:
        while self._turns:
            now_ns = clock.now_ns()
            wait_ns = min(turn.due_ns for turn in self._turns.values()) - now_ns
            if wait_ns > 0:
                await asyncio.sleep(wait_ns / 1e9)
                continue
            if asked := [ip for ip, turn in self._turns.items() if turn.due(now_ns) and turn.sure_ns < now_ns]:
                await self._ask(asked)
            if not self._go():
                await asyncio.sleep(GAP_S)

    async def _ask(self, ips: list[str]) -> None:
        """Forget those that are here no more."""
        try:
            here = await self._has(dict.fromkeys(ips, self._device))
        except OSError:  # the kernel does not say: they are asked about again
            await asyncio.sleep(SURE_NS / 1e9)
            return
        sure_ns = clock.now_ns() + SURE_NS
        for ip in ips:
            if ip not in here:
                self._turns.pop(ip, None)
            elif ip in self._turns:
                self._turns[ip].sure_ns, self._turns[ip].opening = sure_ns, False

    def _go(self) -> bool:
        """Tell of those that are due and here; False where there was no room for all."""
        every_ns = STEADY_NS * (1 + len(self._turns) // (AT_ONCE + 1))
        for ip, turn in self._turns.items():
            now_ns = clock.now_ns()
            if turn.due(now_ns) and turn.sure_ns >= now_ns:
                if (turn.opening or not self._silenced(ip)) and not self._tell(ip):
                    return False
                turn.told(now_ns, every_ns)
        return True
