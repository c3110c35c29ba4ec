"""The state of one resource on this node, and the evaluation of its monitor results.

An unknown state is never treated as stopped. A script whose status action has never reported "running" is not trusted
when it reports "stopped".
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from hbcore.model.config import SECOND, OnFail, Resource
from hbcore.model.events import OperationFinished, OperationOutcome

STATUS_AFTER_STOP = "status-after-stop"  # value of ResourceState.operation: check the status after a failed stop
MONITOR = "monitor"  # value of ResourceState.operation: check the status of a running resource
RESOURCE_FAILED = "resource-failed"  # log event code
STATUS_RETRY_NS = 5 * SECOND  # delay before an inconclusive status check is repeated
# An early first monitor detects a crash right after the start, and verifies that the script's status action works.
FIRST_MONITOR_NS = SECOND


class ResourcePhase(StrEnum):
    """The state of one resource on this node."""

    UNKNOWN = "unknown"
    STOPPED = "stopped"
    STARTING = "starting"
    STARTED = "started"
    STOPPING = "stopping"
    FAILED = "failed"


class ResourceState(Struct):
    """One resource on this node, with its pending operation and its failure history. Timestamps are 0 when not set."""

    resource: Resource
    state: ResourcePhase = ResourcePhase.UNKNOWN
    op: int = 0  # ID of the operation in progress, 0 if there is none
    operation: str = ""  # the current or last operation: "start", "stop", "status", MONITOR or STATUS_AFTER_STOP
    failures: int = 0  # all failures since the last `hbctl group cleanup`
    failure_times_ns: tuple[int, ...] = ()  # recent monitor failures that count toward the restart limit
    status_trusted: bool = False  # the status action has reported "running" at least once
    presumed_running: bool = False  # the initial probe suggested that it runs, but could not verify it
    # It was started here, and its status action does not show that. Stored, so that a new daemon knows it too.
    unconfirmed: bool = False
    failed_checks: int = 0  # consecutive monitor results other than "running"
    next_monitor_ns: int = 0  # 0 if no monitor is scheduled
    stop_failures: int = 0  # consecutive failed stops
    stop_failing_since_ns: int = 0  # when the first of them ended
    retry_ns: int = 0  # earliest time to retry a stop or an inconclusive probe
    detail: str = ""  # the last non-empty detail text of an operation
    since_ns: int = 0  # when `state` last changed
    start_took_ns: int = 0  # duration of the last start
    stop_took_ns: int = 0  # duration of the last stop
    check_passing: bool | None = None  # the result of its health check since it started; None if there is none
    check_output: str = ""

    def set_state(self, state: ResourcePhase, now_ns: int) -> None:
        if self.state is not state:
            self.state, self.since_ns = state, now_ns
            self.check_passing, self.check_output = None, ""

    @property
    def recovery_exhausted(self) -> bool:
        """True if the resource has failed and its policy allows no further restart on this node."""
        policy = self.resource.policy
        must_move = policy.on_fail is OnFail.MOVE or len(self.failure_times_ns) > policy.restarts
        return self.state is ResourcePhase.FAILED and must_move

    def schedule_monitor(self, now_ns: int, *, first: bool = False) -> None:
        """Schedule the next monitor. `first` selects the shorter delay that applies after a start.

        Addresses are not monitored because the kernel reports their removal. Notifiers have nothing running to monitor.
        """
        is_monitored = self.resource.agent != "address" and not self.resource.is_notifier
        interval_ns = self.resource.policy.monitor_ns if is_monitored else 0
        delay_ns = min(interval_ns, FIRST_MONITOR_NS) if first else interval_ns
        self.next_monitor_ns = now_ns + delay_ns if interval_ns else 0

    def record_probe_result(self, event: OperationFinished) -> OperationOutcome:
        """Return what a probe shows. An unreliable "stopped" does not count while the resource is `unconfirmed`."""
        if event.outcome is OperationOutcome.STOPPED and self.unconfirmed and not event.reliable:
            return OperationOutcome.RUNNING_UNVERIFIED
        if event.outcome in (OperationOutcome.RUNNING, OperationOutcome.RUNNING_UNVERIFIED, OperationOutcome.STOPPED):
            self.unconfirmed = False
        self.status_trusted = self.status_trusted or event.outcome is OperationOutcome.RUNNING
        return event.outcome

    def record_monitor_result(self, now_ns: int, event: OperationFinished) -> str:
        """Evaluate a monitor result for a resource that should be running.

        Returns the code of the event to log, or "" if there is nothing to log. "monitor-unsupported" means that the
        result was ignored because the script has never reported "running". "status-unknown" means that the check hung
        or was killed, and is repeated once before it counts. RESOURCE_FAILED means that a failure was recorded.
        """
        if event.outcome in (OperationOutcome.RUNNING, OperationOutcome.RUNNING_UNVERIFIED):
            self.status_trusted, self.unconfirmed, self.failed_checks = True, False, 0
            return ""
        if event.outcome in (OperationOutcome.REMOTE_UNRESPONSIVE, OperationOutcome.NOT_READY):
            # Recovery cannot help: the resource would start on no node, or could not be stopped. An alarm reports
            # what is unresponsive or missing.
            return ""
        self.failed_checks += 1
        if not self.status_trusted and not event.reliable:
            self.unconfirmed = True
            return "monitor-unsupported" if self.failed_checks == 1 else ""
        if event.outcome is OperationOutcome.UNKNOWN and self.failed_checks == 1:
            self.next_monitor_ns = min(self.next_monitor_ns, now_ns + STATUS_RETRY_NS)
            return "status-unknown"
        self.record_failure(now_ns)
        return RESOURCE_FAILED

    def record_failure(self, now_ns: int) -> None:
        """Count a failed monitor or health check, and mark the resource as failed unless its policy ignores that."""
        policy = self.resource.policy
        self.failed_checks = 0
        self.failures += 1
        if policy.on_fail is not OnFail.IGNORE:
            recent = (
                *(failed_ns for failed_ns in self.failure_times_ns if now_ns - failed_ns < policy.failure_timeout_ns),
                now_ns,
            )
            self.failure_times_ns = recent[-policy.restarts - 1 :]
            self.set_state(ResourcePhase.FAILED, now_ns)
