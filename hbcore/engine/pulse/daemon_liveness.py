"""Track whether the daemon counts as alive (docs/design/processes.md#supervision) and when to restart it.

A daemon that died is restarted at once, then after growing delays, and at most ten times a minute, so that a crash loop
does not take CPU time from the services.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import MS, SECOND
from hbcore.model.heartbeat import NodeReport
from hbcore.model.timing import DAEMON_GRACE_NS

MAX_STARTS_PER_MINUTE = 10
MINUTE_NS = 60 * SECOND
# Indexed by the number of starts in the last minute.
RESTART_DELAYS_NS = (0, 0, 200 * MS, 500 * MS, SECOND, 2 * SECOND, 4 * SECOND)


class DaemonLiveness(Struct):
    """The daemon's latest report, and when it was last known to be alive.

    Attributes:
        report: The report that heartbeats carry, or None before the first one.
        ping_targets: The ping target of each group in the report, or "" for none.
        at_risk: See `SetLeases.at_risk`. It is also None until a daemon has reported it.
        last_alive_ns: The start of the current grace period, normally the time of the daemon's last message.
        was_alive: The result of `is_presumed_alive()` at the last timer run.
        final_heartbeats_left: How many more heartbeats must announce the release of a dead daemon's groups.
        disarm_watchdog: See `SetLeases.disarm_watchdog`.
        reported_ns: When `report` arrived.
        unprobed_at_risk: The groups that an earlier daemon had in `at_risk`, and that this one has not probed yet.
    """

    report: NodeReport | None = None
    ping_targets: tuple[str, ...] = ()
    at_risk: tuple[str, ...] | None = None
    last_alive_ns: int = 0
    was_alive: bool = False
    final_heartbeats_left: int = 0
    disarm_watchdog: bool = False
    reported_ns: int = 0
    unprobed_at_risk: tuple[str, ...] = ()

    def set_at_risk(self, at_risk: tuple[str, ...] | None, undetermined: tuple[str, ...]) -> None:
        """Store these fields of `SetLeases`."""
        earlier = {*(self.at_risk or ()), *self.unprobed_at_risk}
        self.at_risk, self.unprobed_at_risk = at_risk, tuple(name for name in undetermined if name in earlier)

    def is_presumed_alive(self, now_ns: int) -> bool:
        """True if there is a report and the daemon was alive within DAEMON_GRACE_NS.

        That is long enough to start a replacement, which adopts the running groups.
        """
        return self.report is not None and now_ns - self.last_alive_ns < DAEMON_GRACE_NS


class RestartThrottle:
    """Limit the rate of daemon restarts."""

    def __init__(self) -> None:
        self._start_times: list[int] = []

    def record_start(self, now_ns: int) -> None:
        self._start_times = [*self._recent_starts(now_ns), now_ns]

    def next_start_ns(self, now_ns: int) -> int:
        """Return the earliest time to start a new daemon, given that the previous one died at `now_ns`."""
        starts = self._recent_starts(now_ns)
        if len(starts) >= MAX_STARTS_PER_MINUTE:
            return starts[0] + MINUTE_NS
        return now_ns + RESTART_DELAYS_NS[min(len(starts), len(RESTART_DELAYS_NS) - 1)]

    def _recent_starts(self, now_ns: int) -> list[int]:
        return [start_ns for start_ns in self._start_times if now_ns - start_ns < MINUTE_NS]
