"""Schedule the announcements of virtual IPs on one interface.

An address is announced immediately, after 50 ms, 200 ms, 1 s, 2 s and 5 s, and then once a minute. With more than a
hundred addresses, the interval grows to keep the average at no more than a hundred per minute. The schedule begins
again when another host has stopped using the address, because the neighbors may still send to that host.

An address is announced only while this host has it and the nftables guard lets its traffic through (its gate is open).
This is checked again whenever the last result may be stale, because frames from a packet socket bypass the guard, and a
process that resumes after a long stall must not finish its schedule. Addresses that are due together are checked
together, and their frames are rate-limited for the switches.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping

from msgspec import Struct

from hbcore.host import clock
from hbcore.model.config import MS

REPEAT_DELAYS_NS = (50 * MS, 200 * MS, 1000 * MS, 2000 * MS, 5000 * MS)
STEADY_INTERVAL_NS = 60_000 * MS  # switches forget a MAC address after 300 s
# Longer than the interval of the owner's probes, which a host answers for as long as it has the address.
CONFLICT_QUIET_S = 3.0
VERIFICATION_TTL_NS = 50 * MS  # how long a presence check is valid while frames wait for the rate limit
COALESCE_NS = 5 * MS
MAX_BURST_FRAMES = 100  # switches drop longer bursts
BURST_INTERVAL_S = 0.001

PresenceCheck = Callable[[Mapping[str, str]], Awaitable[set[str]]]
SilenceCheck = Callable[[str], bool]


class FrameRateLimiter:
    """A limit of MAX_BURST_FRAMES frames per BURST_INTERVAL_S."""

    def __init__(self) -> None:
        self._burst_started_ns = 0
        self._remaining = 0

    def try_acquire(self, frames: int = 1) -> bool:
        """Count `frames` as sent if the limit allows it. Otherwise return False; retry after BURST_INTERVAL_S."""
        now_ns = clock.now_ns()
        if now_ns - self._burst_started_ns >= BURST_INTERVAL_S * 1e9:
            self._burst_started_ns = now_ns
            self._remaining = MAX_BURST_FRAMES
        if self._remaining < frames:
            return False
        self._remaining -= frames
        return True

    async def acquire(self) -> None:
        """Wait until one frame may be sent, and count it."""
        while True:
            if self.try_acquire():
                return
            await asyncio.sleep(BURST_INTERVAL_S)


class AnnouncementSchedule(Struct):
    """The schedule of one address's gratuitous ARP or NDP announcements.

    Attributes:
        started_ns: When the announcements began.
        due_ns: When the next one is due.
        verified_until_ns: Until this time, the address is assumed to be on this host.
        gate_opening: The address was just added and the nftables guard is about to unblock it, so it is announced even
            if it is still blocked.
    """

    started_ns: int
    due_ns: int
    verified_until_ns: int
    gate_opening: bool

    def is_due(self, now_ns: int) -> bool:
        return self.due_ns <= now_ns + COALESCE_NS

    def advance(self, now_ns: int, interval_ns: int) -> None:
        """Schedule the next announcement. Periodic ones are aligned, so that one check covers all addresses."""
        repeat_times = (self.started_ns + delay_ns for delay_ns in REPEAT_DELAYS_NS)
        steady_ns = (now_ns // interval_ns + 1) * interval_ns
        self.due_ns = next((at_ns for at_ns in repeat_times if at_ns > now_ns + COALESCE_NS), steady_ns)
        self.gate_opening = False


class InterfaceAnnouncer:
    """The task that announces addresses on one interface.

    Args:
        device: The interface's name.
        send: Sends the announcement for an address, but no frame after a deadline in nanoseconds. Returns False if the
            rate limit or the deadline was reached.
        filter_present: Takes a mapping from addresses to interfaces, and returns the addresses that this host has.
        is_silenced: Returns whether the nftables guard blocks an address because it has no valid lease.
    """

    def __init__(
        self, device: str, send: Callable[[str, int], bool], filter_present: PresenceCheck, is_silenced: SilenceCheck
    ) -> None:
        self._device = device
        self._send = send
        self._filter_present = filter_present
        self._is_silenced = is_silenced
        self._schedules: dict[str, AnnouncementSchedule] = {}
        self._task: asyncio.Task[None] | None = None
        self._conflict_timers: dict[str, asyncio.TimerHandle] = {}

    def add(self, ips: Iterable[str], verified_until_ns: int) -> None:
        """Start announcing addresses. Until `verified_until_ns`, the first announcement needs no checks."""
        now_ns = clock.now_ns()
        verified_until_ns = min(verified_until_ns, now_ns + VERIFICATION_TTL_NS)
        self._schedules |= {
            ip: AnnouncementSchedule(now_ns, now_ns, verified_until_ns, gate_opening=verified_until_ns > now_ns)
            for ip in ips
        }
        self._send_due()
        self._cancel_task()
        self._task = asyncio.get_running_loop().create_task(self._run(), name=f"announce on {self._device}")

    def record_conflict(self, ip: str) -> None:
        """Note that another host has just used an address. If this one announces it, do so again once that has ended.

        An immediate reply would make two owners take the clients from each other for as long as both have the address.
        """
        self._cancel_conflict_timer(ip)
        if ip in self._schedules:
            self._conflict_timers[ip] = asyncio.get_running_loop().call_later(CONFLICT_QUIET_S, self.add, [ip], 0)

    def remove(self, ips: Iterable[str]) -> bool:
        """Stop announcing these addresses. Return True if others remain."""
        for ip in ips:
            self._schedules.pop(ip, None)
            self._cancel_conflict_timer(ip)
        if not self._schedules:
            self.close()
        return bool(self._schedules)

    def close(self) -> None:
        self._cancel_task()
        for ip in list(self._conflict_timers):
            self._cancel_conflict_timer(ip)

    def _cancel_conflict_timer(self, ip: str) -> None:
        if (timer := self._conflict_timers.pop(ip, None)) is not None:
            timer.cancel()

    def _cancel_task(self) -> None:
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
        """Check which of the addresses this host still has, and stop announcing the others."""
        try:
            present = await self._filter_present(dict.fromkeys(ips, self._device))
        except OSError:  # the query failed; retry after a pause
            await asyncio.sleep(VERIFICATION_TTL_NS / 1e9)
            return
        verified_until_ns = clock.now_ns() + VERIFICATION_TTL_NS
        for ip in ips:
            if ip not in present:
                self._schedules.pop(ip, None)
            elif ip in self._schedules:
                self._schedules[ip].verified_until_ns = verified_until_ns
                self._schedules[ip].gate_opening = False

    def _send_due(self) -> bool:
        """Announce the addresses that are due and verified. Return False if one has to be tried again."""
        interval_ns = STEADY_INTERVAL_NS * (1 + len(self._schedules) // (MAX_BURST_FRAMES + 1))
        for ip, schedule in self._schedules.items():
            now_ns = clock.now_ns()
            if schedule.is_due(now_ns) and schedule.verified_until_ns >= now_ns:
                may_send = schedule.gate_opening or not self._is_silenced(ip)
                if may_send and not self._send(ip, schedule.verified_until_ns):
                    return False
                schedule.advance(now_ns, interval_ns)
        return True
