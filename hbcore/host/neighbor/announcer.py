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

REPEAT_DELAYS_NS = (50 * MS, 200 * MS, 1000 * MS, 2000 * MS, 5000 * MS)
STEADY_INTERVAL_NS = 60_000 * MS  # then one now and then: switches forget a MAC after 300 s
VERIFICATION_TTL_NS = 50 * MS  # so long an answer counts, while many take their turn
COALESCE_NS = 5 * MS
MAX_BURST_FRAMES = 100  # frames; switches drop longer bursts
BURST_INTERVAL_S = 0.001

PresenceCheck = Callable[[Mapping[str, str]], Awaitable[set[str]]]
SilenceCheck = Callable[[str], bool]


class FrameRateLimiter:
    """So many frames leave in one go."""

    def __init__(self) -> None:
        self._burst_started_ns = 0
        self._remaining = 0

    def try_acquire(self, frames: int = 1) -> bool:
        """Whether so many may leave now, which are taken as sent then; else they have to wait for GAP_S."""
        now_ns = clock.now_ns()
        if now_ns - self._burst_started_ns >= BURST_INTERVAL_S * 1e9:
            self._burst_started_ns, self._remaining = now_ns, MAX_BURST_FRAMES
        if self._remaining < frames:
            return False
        self._remaining -= frames
        return True

    async def acquire(self) -> None:
        """Wait until one may leave."""
        while True:
            if self.try_acquire():
                return
            await asyncio.sleep(BURST_INTERVAL_S)


class AnnouncementSchedule(Struct):
    """When one address is told of next. `sure_ns`: so long it is taken to be here. `opening`: it was just put on, and
    the guard opens in a moment.
    """

    started_ns: int
    due_ns: int
    verified_until_ns: int
    gate_opening: bool

    def is_due(self, now_ns: int) -> bool:
        return self.due_ns <= now_ns + COALESCE_NS

    def advance(self, now_ns: int, interval_ns: int) -> None:
        """The steady times are the same for all, so that all are asked about at once."""
        repeat_times = (self.started_ns + delay_ns for delay_ns in REPEAT_DELAYS_NS)
        steady_ns = (now_ns // interval_ns + 1) * interval_ns
        self.due_ns = next((at_ns for at_ns in repeat_times if at_ns > now_ns + COALESCE_NS), steady_ns)
        self.gate_opening = False


class InterfaceAnnouncer:
    """One device. `tell`: sends the frames about an address; False: there is no room now. `has`: which of these
    addresses, each with its device, this host has now. `silenced`: whether the guard shuts an address now.
    """

    def __init__(
        self, device: str, send: Callable[[str], bool], filter_present: PresenceCheck, is_silenced: SilenceCheck
    ) -> None:
        self._device, self._send, self._filter_present, self._is_silenced = device, send, filter_present, is_silenced
        self._schedules: dict[str, AnnouncementSchedule] = {}
        self._task: asyncio.Task[None] | None = None

    def add(self, ips: Iterable[str], verified_until_ns: int) -> None:
        """Tell of these from now on. `sure_ns`: until then nobody need be asked before the first time."""
        now_ns = clock.now_ns()
        verified_until_ns = min(verified_until_ns, now_ns + VERIFICATION_TTL_NS)
        self._schedules |= {
            ip: AnnouncementSchedule(now_ns, now_ns, verified_until_ns, gate_opening=verified_until_ns > now_ns)
            for ip in ips
        }
        self._send_due()
        self.close()
        self._task = asyncio.get_running_loop().create_task(self._run(), name=f"announce on {self._device}")

    def remove(self, ips: Iterable[str]) -> bool:
        """Tell of these no more; whether there are others."""
        for ip in ips:
            self._schedules.pop(ip, None)
        if not self._schedules:
            self.close()
        return bool(self._schedules)

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    async def _run(self) -> None:
        while self._schedules:
            now_ns = clock.now_ns()
            wait_ns = min(schedule.due_ns for schedule in self._schedules.values()) - now_ns
            if wait_ns > 0:
                await asyncio.sleep(wait_ns / 1e9)
                continue
            if unverified := [
                ip
                for ip, schedule in self._schedules.items()
                if schedule.is_due(now_ns) and schedule.verified_until_ns < now_ns
            ]:
                await self._verify_present(unverified)
            if not self._send_due():
                await asyncio.sleep(BURST_INTERVAL_S)

    async def _verify_present(self, ips: list[str]) -> None:
        """Forget those that are here no more."""
        try:
            present = await self._filter_present(dict.fromkeys(ips, self._device))
        except OSError:  # the kernel does not say: they are asked about again
            await asyncio.sleep(VERIFICATION_TTL_NS / 1e9)
            return
        verified_until_ns = clock.now_ns() + VERIFICATION_TTL_NS
        for ip in ips:
            if ip not in present:
                self._schedules.pop(ip, None)
            elif ip in self._schedules:
                self._schedules[ip].verified_until_ns, self._schedules[ip].gate_opening = verified_until_ns, False

    def _send_due(self) -> bool:
        """Tell of those that are due and here; False where there was no room for all."""
        interval_ns = STEADY_INTERVAL_NS * (1 + len(self._schedules) // (MAX_BURST_FRAMES + 1))
        for ip, schedule in self._schedules.items():
            now_ns = clock.now_ns()
            if schedule.is_due(now_ns) and schedule.verified_until_ns >= now_ns:
                if (schedule.gate_opening or not self._is_silenced(ip)) and not self._send(ip):
                    return False
                schedule.advance(now_ns, interval_ns)
        return True
