"""Run health checks concurrently, and track which of their servers are up.

Each check has its own task, so a server that hangs delays no other. The interval is measured between the starts of two
checks, so a slow reply does not add to it.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable, Collection, Iterable

from msgspec import Struct

from hbcore.checks.base import CheckNotRunError, CheckResult, HealthCheck, make_result
from hbcore.checks.runner import CheckRunner

TIMEOUT_SLACK_S = 0.5  # a timeout that fires later than this indicates a local stall
JITTER = 0.1  # the maximum fraction by which an interval is shortened, to spread out thousands of checks


class ServerHealth(Struct):
    """The state of one server according to one health check.

    Attributes:
        up: Whether the server is healthy, or None if that is not known yet.
        streak: The number of consecutive successes or, if negative, of consecutive failures.
        since_s: The Unix time at which `up` last changed, or 0.
        last_result: The result of the latest check.
        finished_s: The monotonic time at which that check ended.
        ran: False if that check could not be run, and so did not count.
    """

    up: bool | None = None
    streak: int = 0
    since_s: float = 0.0
    last_result: CheckResult | None = None
    finished_s: float = 0.0
    ran: bool = False

    def record(self, result: CheckResult, check: HealthCheck, now_s: float) -> bool:
        """Record a result, and return True if `up` has changed.

        A state change requires `check.successes` consecutive successes or `check.failures` consecutive failures. The
        first result sets the initial state at once, unless it is a failure and `check.slow_start` is set.
        """
        self.last_result = result
        self.ran = True
        self.streak = max(self.streak, 0) + 1 if result.ok else min(self.streak, 0) - 1
        if self.up is None:
            up = None if check.slow_start and -check.failures < self.streak < 0 else result.ok
        else:
            up = self.streak >= check.successes or (self.up and self.streak > -check.failures)
        changed = up is not self.up
        if changed:
            self.up = up
            self.since_s = now_s
        return changed


class HealthMonitor:
    """A scheduler with one task per health check.

    When a server goes up or down, `on_change` is called with the check, the new state and the previous value of `up`.

    Attributes:
        health: The state of each configured check.
    """

    def __init__(
        self, runner: CheckRunner, on_change: Callable[[HealthCheck, ServerHealth, bool | None], None]
    ) -> None:
        self.health: dict[HealthCheck, ServerHealth] = {}
        self._runner = runner
        self._on_change = on_change
        self._tasks: dict[HealthCheck, asyncio.Task[None]] = {}
        self._unchecked = set[HealthCheck]()
        self._all_checked = asyncio.Event()

    def set_checks(self, checks: Iterable[HealthCheck], assumed_up: Collection[HealthCheck] = ()) -> None:
        """Start the new checks, and cancel all that are not in `checks`.

        New checks that are in `assumed_up` start as healthy instead of unknown.
        """
        wanted = dict.fromkeys(checks)
        for check in self._tasks.keys() - wanted.keys():
            self._tasks.pop(check).cancel()
            del self.health[check]
        for check in wanted.keys() - self._tasks.keys():
            self.health[check] = ServerHealth(True if check in assumed_up else None)
            self._tasks[check] = asyncio.create_task(self._run_check_loop(check))
            self._unchecked.add(check)
            self._all_checked.clear()
        self._unchecked &= wanted.keys()
        self._update_all_checked()

    @property
    def healthy(self) -> set[HealthCheck]:
        """The checks whose servers are up."""
        return {check for check, health in self.health.items() if health.up}

    async def wait_until_checked(self) -> None:
        """Wait until every check has finished at least once, with any result."""
        await self._all_checked.wait()

    def _update_all_checked(self) -> None:
        if not self._unchecked:
            self._all_checked.set()

    async def close(self) -> None:
        """Cancel all checks and wait for their tasks to end."""
        tasks = list(self._tasks.values())
        self.set_checks(())
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _run_check_loop(self, check: HealthCheck) -> None:
        health = self.health[check]
        count = 0
        retried = False
        due = time.monotonic()
        while True:
            connect_only = bool(check.connects and health.up and health.streak > 0 and count % (check.connects + 1))
            started = time.monotonic()
            try:
                result = await self._runner.run(check, "connect" if connect_only else "")
            except CheckNotRunError as error:
                health.last_result = make_result(False, "server-not-checked", reason=error)
                health.ran = False
            else:
                late = not result.ok and time.monotonic() - started > check.timeout + TIMEOUT_SLACK_S
                if late and not retried:  # this host stalled, so the server may have replied in time
                    retried = True
                    continue
                retried = False
                was_up = health.up
                if health.record(result, check, time.time()):
                    self._on_change(check, health, was_up)
            count = count + 1
            health.finished_s = time.monotonic()
            self._unchecked.discard(check)
            self._update_all_checked()
            due = max(due + check.interval * random.uniform(1 - JITTER, 1), time.monotonic())
            await asyncio.sleep(due - time.monotonic())
