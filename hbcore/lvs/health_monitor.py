"""Asks all servers, side by side, and keeps how each is.

Invariant: a server that hangs delays no other; each is asked every `interval`, however long its answers take.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable, Collection, Iterable

from msgspec import Struct

from hbcore.lvs.checks.base import Answer, Check, answer
from hbcore.lvs.checks.runner import Asker, Unasked

SLACK_S = 0.5  # that a time limit may come late
JITTER = 0.1  # of an interval, by which a question comes earlier: so thousands do not go out at once


class Health(Struct):
    """What is known of one server. `up` None: not asked yet. `row`: how many answers in a row were good, or, below
    zero, bad. `since_s`: wall clock, of the last change.
    """

    up: bool | None = None
    row: int = 0
    since_s: float = 0.0
    last: Answer | None = None

    def note(self, said: Answer, check: Check, now_s: float) -> bool:
        """Whether the server came or went. The first answer counts by itself."""
        self.last = said
        self.row = max(self.row, 0) + 1 if said.ok else min(self.row, 0) - 1
        if self.up is None:
            up = said.ok
        else:
            up = self.row >= check.successes or (self.up and self.row > -check.failures)
        changed = up is not self.up
        if changed:
            self.up, self.since_s = up, now_s
        return changed


class Watch:
    """A task for each check. `changed` is called whenever a server came or went, with how it is and was."""

    def __init__(self, asker: Asker, changed: Callable[[Check, Health, bool | None], None]) -> None:
        self.health: dict[Check, Health] = {}
        self._asker, self._changed = asker, changed
        self._tasks: dict[Check, asyncio.Task[None]] = {}
        self._unasked = set[Check]()
        self._all_asked = asyncio.Event()

    def follow(self, checks: Iterable[Check], up: Collection[Check] = ()) -> None:
        """From now on these, and no others. `up`: those that count as healthy until they are asked."""
        wanted = dict.fromkeys(checks)
        for check in self._tasks.keys() - wanted.keys():
            self._tasks.pop(check).cancel()
            del self.health[check]
        for check in wanted.keys() - self._tasks.keys():
            self.health[check] = Health(True if check in up else None)
            self._tasks[check] = asyncio.create_task(self._keep_asking(check))
            self._unasked.add(check)
            self._all_asked.clear()
        self._unasked &= wanted.keys()
        self._count()

    @property
    def healthy(self) -> set[Check]:
        return {check for check, health in self.health.items() if health.up}

    async def asked(self) -> None:
        """Returns when each server has answered, or failed to, once."""
        await self._all_asked.wait()

    def _count(self) -> None:
        if not self._unasked:
            self._all_asked.set()

    async def close(self) -> None:
        tasks = list(self._tasks.values())
        self.follow(())
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _keep_asking(self, check: Check) -> None:
        health, count, excused = self.health[check], 0, False
        due = time.monotonic()
        while True:
            brief = bool(check.connects and health.up and health.row > 0 and count % (check.connects + 1))
            begun = time.monotonic()
            try:
                said = await self._asker.ask(check, "connect" if brief else "")
            except Unasked as why:
                health.last = answer(False, "server-unasked", why=why)
            else:
                late = not said.ok and time.monotonic() - begun > check.timeout + SLACK_S
                if late and not excused:  # this machine stood still: the server may have answered in time
                    excused = True
                    continue
                excused = False
                before = health.up
                if health.note(said, check, time.time()):
                    self._changed(check, health, before)
            count += 1
            self._unasked.discard(check)
            self._count()
            due = max(due + check.interval * random.uniform(1 - JITTER, 1), time.monotonic())
            await asyncio.sleep(due - time.monotonic())
