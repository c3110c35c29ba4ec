"""The results of a group's health checks on this node. `hbcore.engine.policy.health` acts on them.

The checker process applies `rise` and `fall`, so every result that arrives here is a change of state.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct, field

from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.model.config import CheckDef
from hbcore.model.events import CheckChanged
from hbcore.model.heartbeat import CheckHealth


class CheckState(Struct):
    """The state of one health check on this node."""

    definition: CheckDef
    passing: bool | None = None  # None if there is no result
    output: str = ""  # describes the result that caused the last change
    since_ns: int = 0  # when `passing` last changed; 0 if it never has


class GroupChecks(Struct):
    """The health checks of one group on this node, and their combined result."""

    by_name: dict[str, CheckState] = field(default_factory=dict)
    health: CheckHealth = CheckHealth.PASSING
    since_ns: int = 0  # when `health` last changed; 0 if the group has no checks

    @property
    def failing(self) -> list[CheckState]:
        """The checks whose failure is a fault, which excludes leader checks."""
        return [check for check in self.by_name.values() if check.passing is False and not check.definition.leader]

    def use_definitions(self, definitions: Iterable[CheckDef]) -> None:
        """Replace the list of checks. Those with an unchanged definition keep their result."""
        previous = {check.definition: check for check in self.by_name.values()}
        self.by_name = {check.name: previous.get(check) or CheckState(check) for check in definitions}
        self._update_health(0)

    def start_timer(self, now_ns: int) -> None:
        """Begin the wait for the first results, unless it has begun already."""
        if self.by_name and not self.since_ns:
            self.since_ns = now_ns

    def record_result(self, event: CheckChanged, log: GroupLog, now_ns: int) -> None:
        """Record and log a change of state. A first result that is no fault is routine, and is not logged."""
        check = self.by_name.get(event.check)
        if check is None or check.passing is event.passing:
            return
        if event.passing is None:
            log.add("check-result-lost", "warning", "failure", check=event.check)
        elif check.definition.leader:
            if check.since_ns and event.passing:
                log.add("check-leader", check=event.check)
            elif check.since_ns:
                log.add("check-follower", check=event.check, detail=event.output)
        elif not event.passing:
            log.add("check-failed", "error", "failure", check=event.check, detail=event.output)
        elif check.since_ns:
            log.add("check-passed", check=event.check)
        check.passing, check.output, check.since_ns = event.passing, event.output, now_ns
        self._update_health(now_ns)

    def _update_health(self, now_ns: int) -> None:
        results = {check.passing for check in self.by_name.values()}
        health = CheckHealth.UNKNOWN if None in results else CheckHealth.PASSING
        if False in results:
            health = CheckHealth.FAILING if self.failing else CheckHealth.FOLLOWER
        if health is not self.health:
            self.health, self.since_ns = health, now_ns
