"""The state of one resource on this node, and the evaluation of its status results (docs/design/resources.md#records).

The agent is believed. A resource has a record from before its start, or from when it is first seen running, until a
stop succeeds. The record replaces a status that is unusable, but never overrules one that says "running". An unknown
state is never reported as stopped.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from hbcore.model.config import MIN_START_NS, MS, SECOND, OnFail, Resource
from hbcore.model.effects import RecordStage
from hbcore.model.events import RUNNING_OUTCOMES, UNEQUIPPED_OUTCOMES, OperationFinished, OperationOutcome

STATUS_RETRY_NS = 5 * SECOND  # delay before an inconclusive status check is repeated
EARLY_MONITOR_NS = SECOND  # a service that crashes soon after a start, or outlives a stop, is noticed after this long
SLOW_STATUS_DIVISOR = 4  # a monitor is overdue after this fraction of its timeout
MIN_SETTLE_POLL_NS = 100 * MS
STANDBY_PROBE_NS = 60 * SECOND
AGENT_UPDATE_NS = 60 * SECOND  # how long an agent may be missing, as during a package upgrade, before it counts as lost
# Recovery cannot help: the resource would start on no node, or could not be stopped. An alarm names the cause.
UNRECOVERABLE_OUTCOMES = (OperationOutcome.REMOTE_UNRESPONSIVE, *UNEQUIPPED_OUTCOMES)
# What heartbeat takes for "stopped".
NOT_RUNNING_OUTCOMES = (OperationOutcome.STOPPED, OperationOutcome.STOPPED_UNVERIFIED, OperationOutcome.UNSUPPORTED)
# These remain after `ResourceState.interpret` only if the script has no usable status.
UNUSABLE_OUTCOMES = (OperationOutcome.UNSUPPORTED, OperationOutcome.STOPPED_UNVERIFIED, OperationOutcome.UNCLEAR)


class ResourcePhase(StrEnum):
    """The state of one resource on this node."""

    UNKNOWN = "unknown"
    STOPPED = "stopped"
    STARTING = "starting"
    STARTED = "started"
    STOPPING = "stopping"
    FAILED = "failed"  # it may be running in part, and must be stopped before anything else


class Operation(StrEnum):
    """The purpose of an operation. All but START and STOP run the agent's status action."""

    START = "start"
    STOP = "stop"
    PROBE = "probe"  # establishes an unknown state
    MONITOR = "monitor"  # verifies a known state; a start or stop cancels it
    BEFORE_STOP = "before-stop"  # precedes the stop of a recovery, to find out whether the service has died
    VERIFY_STOP = "verify-stop"  # follows a failed stop that may be tolerated


class MonitorFinding(StrEnum):
    """What the last monitor showed, if it did not confirm the resource's state. Each value is a message code."""

    UNKNOWN = "status-unknown"  # there was no result
    UNUSABLE = "status-unusable"
    FAILED = "resource-failed"
    NEVER_RAN = "start-failed"  # the start succeeded, but the service did not come up, or exited first
    NOT_STOPPED = "status-not-stopped"  # it should be stopped here, and is neither that nor certainly running
    STRAY = "stray-copy"  # it should be stopped here, and is running


class StartEvidence(StrEnum):
    """Incomplete evidence that a resource runs: either its start action or its status has yet to confirm that."""

    # A probe said "running" in a way that a script without a status would too, or an earlier daemon was starting it.
    PRESUMED = "presumed"
    SETTLING = "settling"  # its start has succeeded, and its status has not shown that yet


class StopEvidence(StrEnum):
    """Incomplete evidence that a resource has stopped: either its stop action or its status has yet to confirm that."""

    DIED = "died"  # the status said "stopped" before any attempt to stop it, and no attempt has timed out
    UNVERIFIED = "unverified"  # the status has not said "stopped" since the last stop


class Deferral(StrEnum):
    """The progress of a resource that must not start yet, because it is new or follows a new resource."""

    UNPROBED = "unprobed"  # it counts as stopped only because this group has not started it
    WAITING = "waiting"  # it needs only the permission to start


class ResourceState(Struct):
    """One resource on this node, with its pending operation and its failure history. Timestamps are 0 when not set.

    Conditions that exclude each other share a field, which is None if none of them applies. Start and stop evidence
    can coexist: the status of a service that is settling may say "stopped".
    """

    resource: Resource
    state: ResourcePhase = ResourcePhase.UNKNOWN
    start_evidence: StartEvidence | None = None
    stop_evidence: StopEvidence | None = None
    deferral: Deferral | None = None
    record: RecordStage | None = None
    record_before_start: RecordStage | None = None  # restored if the start is not run after all
    op: int = 0  # ID of the operation in progress, 0 if there is none
    operation: Operation = Operation.PROBE  # the current or last operation
    failures: int = 0  # all failures since the last `hbctl group cleanup`
    failure_times_ns: tuple[int, ...] = ()  # recent monitor failures that count toward the restart limit
    has_said_running: bool = False
    has_said_stopped: bool = False
    is_stop_confirmed: bool = False  # an operator has confirmed that it is stopped, and the probe is pending
    is_used_by_other_group: bool = False  # another group that is active on this node contains the same service
    is_obsolete: bool = False  # a change of the configuration requires its stop
    # The OCF agent reported "not installed" before any start, and has returned only hard errors since.
    lacks_software: bool = False
    finding: MonitorFinding | None = None
    has_timed_out: bool = False  # the last status action had no result, and is repeated once
    verified_ns: int = 0  # when the status last said "running"
    agent_missing_since_ns: int = 0  # since when every monitor or inconclusive probe has lacked the agent
    next_monitor_ns: int = 0  # 0 if no monitor is scheduled
    stop_failures: int = 0  # consecutive failed stops
    stop_failing_since_ns: int = 0  # when the first of them ended
    retry_ns: int = 0  # earliest time to retry a stop or an inconclusive probe
    detail: str = ""  # the last non-empty detail text of an operation
    since_ns: int = 0  # when `state` last changed
    long_start_since_ns: int = 0  # when a long start began that is still running, or awaits its first passed check
    check_passing: bool | None = None  # the result of its health check since it started; None if there is none
    check_output: str = ""  # the output that came with that result
    needs_restore: bool = False  # it is a route, and an address before it has been removed since its start began
    restore_until_ns: int = 0  # until then, a failed monitor of that route only repeats its start
    stop_due_ns: int = 0  # when a stop after a failure kills the unit or, without `kill_after`, first times out

    def set_state(self, state: ResourcePhase, now_ns: int) -> None:
        if self.state is state:
            return
        self.state = state
        self.since_ns = now_ns
        self.check_passing = None
        self.finding = None
        self.end_settling()
        self.has_timed_out = self.is_stop_confirmed = self.needs_restore = False
        self.next_monitor_ns = self.agent_missing_since_ns = 0
        if state not in (ResourcePhase.STARTING, ResourcePhase.STARTED):
            self.long_start_since_ns = 0
        if state not in (ResourcePhase.STOPPING, ResourcePhase.FAILED):
            self.stop_due_ns = 0

    def end_settling(self) -> None:
        if self.start_evidence is StartEvidence.SETTLING:
            self.start_evidence = None

    def set_died(self, has_died: bool) -> None:
        """Note or withdraw the evidence that the service has died. A withdrawal does not verify an earlier stop."""
        if has_died:
            self.stop_evidence = StopEvidence.DIED
        elif self.stop_evidence is StopEvidence.DIED:
            self.stop_evidence = None

    def redefine(self, resource: Resource, now_ns: int) -> None:
        """Apply a new name, policy, check or secret file."""
        previous, self.resource = self.resource, resource
        if (previous.name, previous.check) != (resource.name, resource.check):
            self.check_passing = None
        if previous.policy == resource.policy or self.state is not ResourcePhase.STARTED:
            return
        self.schedule_monitor(now_ns, 0)
        if not resource.is_monitored:
            self.finding = None
            self.end_settling()
            if self.operation is Operation.MONITOR:
                self.op = 0

    def postpone_probe(self, now_ns: int) -> None:
        self.mark_stopped(now_ns)
        self.op = self.retry_ns = 0
        self.deferral = Deferral.UNPROBED

    def mark_stopped(self, now_ns: int) -> None:
        """Enter STOPPED and erase the record."""
        self.set_state(ResourcePhase.STOPPED, now_ns)
        self.record = self.start_evidence = None
        self.set_died(False)

    def mark_failed(self, now_ns: int) -> None:
        """Enter FAILED, with a record, so that a later daemon demands a successful stop too."""
        self.set_state(ResourcePhase.FAILED, now_ns)
        self.record = self.record or RecordStage.SUSPECTED

    def repeat_restore(self, now_ns: int) -> None:
        """End the start of a route that has missed its deadline or lost its address, which is no failure."""
        self.set_state(ResourcePhase.STARTED, now_ns)
        self.record = RecordStage.STARTED
        self.needs_restore = True

    def resume_long_start(self, now_ns: int) -> None:
        """Take over the start that an earlier daemon left running. A probe would take it for a failure."""
        self.set_state(ResourcePhase.STARTED, now_ns)
        self.start_evidence = StartEvidence.PRESUMED

    def is_interruptible(self, now_ns: int) -> bool:
        """True if a stop need not wait for the start operation in progress."""
        return self.state is ResourcePhase.STARTING and 0 < self.long_start_since_ns <= now_ns - MIN_START_NS

    @property
    def awaits_check(self) -> bool:
        """True if a long start lasts until the resource's health check passes."""
        has_check = self.resource.check is not None and self.resource.policy.on_fail is not OnFail.IGNORE
        return self.long_start_since_ns > 0 and has_check and not self.check_passing

    @property
    def awaits_next_probe(self) -> bool:
        """True if the last probe was inconclusive, and its repetition has not begun."""
        return self.state is ResourcePhase.UNKNOWN and self.retry_ns > 0 and not self.op

    @property
    def is_start_unconfirmed(self) -> bool:
        """True if the status or the health check has yet to show that the start has succeeded."""
        return self.start_evidence is StartEvidence.SETTLING or self.long_start_since_ns > 0

    @property
    def is_being_restored(self) -> bool:
        """True from the loss of an address until the repeated start of this route has ended."""
        is_repeated_start = self.state is ResourcePhase.STARTING and self.record_before_start is RecordStage.STARTED
        return self.needs_restore or (is_repeated_start and self.resource.is_route)

    @property
    def is_started(self) -> bool:
        """True if the resource runs, so that its start action is not needed."""
        return (
            self.state is ResourcePhase.STARTED
            and self.start_evidence is not StartEvidence.PRESUMED
            and not self.needs_restore
        )

    @property
    def is_busy(self) -> bool:
        """True if an operation is in progress. A monitor does not count, because a start or stop cancels it."""
        return self.op > 0 and self.operation is not Operation.MONITOR

    @property
    def may_run(self) -> bool:
        """True if the resource has a record, or an operation in progress that may give it one."""
        return self.record is not None or self.is_busy

    @property
    def has_run(self) -> bool:
        """True if the resource was started or seen running on this node, and has not been stopped since."""
        if self.record is RecordStage.FOUND:
            return self.start_evidence is not StartEvidence.PRESUMED
        return self.record not in (None, RecordStage.SUSPECTED)

    @property
    def is_expected_stopped(self) -> bool:
        """True if the resource is stopped, or awaits a stop only because its probe has failed."""
        if self.state is ResourcePhase.FAILED:
            return self.record is RecordStage.SUSPECTED
        return self.state is ResourcePhase.STOPPED and self.deferral is not Deferral.UNPROBED

    @property
    def is_shared(self) -> bool:
        """True if the service may run on this node although its group does not."""
        return self.resource.policy.per_node or self.is_used_by_other_group

    @property
    def recovery_exhausted(self) -> bool:
        """True if the resource has failed and its policy allows no further restart on this node."""
        policy = self.resource.policy
        must_move = policy.on_fail is OnFail.MOVE or len(self.failure_times_ns) > policy.restarts
        return self.state is ResourcePhase.FAILED and must_move

    def is_monitor_overdue(self, now_ns: int) -> bool:
        """True if the started resource is monitored, and its last monitor had no result or is too long ago.

        A hung service often makes its status hang too, so the resource does not pass for healthy until the timeout.
        """
        if not self.resource.is_monitored or self.start_evidence is StartEvidence.SETTLING:
            return False
        if self.finding is not None:
            return self.finding is MonitorFinding.UNKNOWN
        policy = self.resource.policy
        return now_ns - self.verified_ns > policy.monitor_ns + policy.status_ns // SLOW_STATUS_DIVISOR

    def has_lost_agent(self, now_ns: int) -> bool:
        """True if the monitors or repeated probes have lacked the agent for longer than an update takes.

        A new daemon does not wait again if its predecessor had begun to stop the resource, which no update can undo.
        """
        is_unknown = self.finding is MonitorFinding.UNKNOWN or (
            self.state is ResourcePhase.UNKNOWN and self.retry_ns > 0
        )
        since_ns = self.agent_missing_since_ns
        is_overdue = self.record is RecordStage.STOPPING or now_ns - since_ns >= AGENT_UPDATE_NS
        return is_unknown and since_ns > 0 and is_overdue

    def schedule_monitor(self, now_ns: int, delay_ns: int) -> None:
        """Schedule the next monitor, unless the resource is not monitored."""
        self.next_monitor_ns = now_ns + delay_ns if self.resource.is_monitored else 0

    def schedule_early_monitor(self, now_ns: int) -> None:
        self.schedule_monitor(now_ns, min(EARLY_MONITOR_NS, self.resource.policy.monitor_ns))

    def track_installation(self, event: OperationFinished) -> None:
        """Update `lacks_software`. It is never set once there is a record: a service can outlive its program."""
        if not event.is_hard_error:
            self.lacks_software = False
        elif self.operation not in (Operation.START, Operation.STOP):
            is_unstarted = self.record is None or self.lacks_software
            self.lacks_software = is_unstarted and event.outcome is OperationOutcome.STOPPED

    def interpret(self, now_ns: int, outcome: OperationOutcome) -> OperationOutcome:
        """Remember a status result, and return its meaning given the earlier ones.

        An implicit result is as good as an explicit one once the script has given the opposite answer.
        """
        if outcome in RUNNING_OUTCOMES:
            self.has_said_running = True
            self.verified_ns = now_ns
            return OperationOutcome.RUNNING if self.has_said_stopped else outcome
        if outcome in (OperationOutcome.STOPPED, OperationOutcome.STOPPED_UNVERIFIED):
            self.has_said_stopped = True
            if self.stop_evidence is StopEvidence.UNVERIFIED:
                self.stop_evidence = None
            return OperationOutcome.STOPPED if self.has_said_running else outcome
        if outcome is OperationOutcome.UNCLEAR and self.has_said_running:
            return OperationOutcome.FAILED
        return outcome

    def _excuse_result(self, now_ns: int, outcome: OperationOutcome) -> bool:
        """Note a timeout or a missing agent. Return True if no recovery is due: a first timeout or an outside fault."""
        if outcome is not OperationOutcome.NOT_INSTALLED:
            self.agent_missing_since_ns = 0
        elif not self.agent_missing_since_ns:
            self.agent_missing_since_ns = now_ns
        self.has_timed_out = outcome is OperationOutcome.UNKNOWN and not self.has_timed_out
        return self.has_timed_out or outcome in UNRECOVERABLE_OUTCOMES

    def record_probe_result(self, now_ns: int, outcome: OperationOutcome, *, frozen: bool) -> None:
        """Derive the state from a probe and the record. It is UNKNOWN if the probe must be repeated.

        In maintenance (`frozen`), the administrator starts and stops the resource, so the probe also erases the record.
        A probe that hangs then remains UNKNOWN, because no stop may settle the question.
        """
        self.needs_restore = False
        if self.is_obsolete and self.is_stop_confirmed and outcome is not OperationOutcome.RUNNING:
            self.mark_stopped(now_ns)  # its old parameters may be the reason why every operation fails
            return
        is_inconclusive = self._excuse_result(now_ns, outcome) or (frozen and outcome is OperationOutcome.UNKNOWN)
        if is_inconclusive and not self.resource.is_notifier:
            self.state = ResourcePhase.UNKNOWN
            return
        was_started = self.record is RecordStage.STARTED
        if outcome in RUNNING_OUTCOMES:
            self.set_state(ResourcePhase.STARTED, now_ns)
            is_presumed = outcome is OperationOutcome.RUNNING_UNVERIFIED and (frozen or not was_started)
            self.start_evidence = StartEvidence.PRESUMED if is_presumed else None
            if self.record in (None, RecordStage.SUSPECTED):
                self.record = RecordStage.FOUND
        elif self._is_shown_stopped(outcome, frozen=frozen):
            self.mark_stopped(now_ns)
        elif self.resource.address is not None:
            self.state = ResourcePhase.UNKNOWN
        elif was_started:
            self._resume_monitoring(now_ns, outcome)
        else:
            self.mark_failed(now_ns)
        is_stop_untried = self.record in (RecordStage.STARTING, RecordStage.STARTED)
        self.set_died(outcome is OperationOutcome.STOPPED and is_stop_untried)

    def _is_shown_stopped(self, outcome: OperationOutcome, *, frozen: bool) -> bool:
        """True if a probe that has not said "running" makes a stop unnecessary."""
        if outcome is OperationOutcome.STOPPED and (frozen or not self.resource.is_service):
            return True
        if self.resource.is_notifier:
            return self.record is not RecordStage.STARTED
        return outcome in NOT_RUNNING_OUTCOMES and (self.record is None or self.is_stop_confirmed)

    def _resume_monitoring(self, now_ns: int, outcome: OperationOutcome) -> None:
        """Judge a started resource whose probe has not said "running" as its next monitor would have."""
        resource = self.resource
        if self.start_evidence is StartEvidence.SETTLING and resource.is_monitored:
            self.set_state(ResourcePhase.STARTED, now_ns)
            self.start_evidence = StartEvidence.SETTLING
        elif outcome in UNUSABLE_OUTCOMES or resource.is_notifier:
            self.set_state(ResourcePhase.STARTED, now_ns)
            self.finding = MonitorFinding.UNUSABLE if resource.is_monitored else None
        elif resource.is_monitored and resource.policy.on_fail is OnFail.IGNORE:
            self.set_state(ResourcePhase.STARTED, now_ns)
            self.finding = MonitorFinding.FAILED
        else:
            self.mark_failed(now_ns)

    def evaluate_monitor(self, now_ns: int, outcome: OperationOutcome) -> MonitorFinding | None:
        """Return what a monitor of a started resource shows, or None if all is well, and schedule the next one."""
        policy = self.resource.policy
        was_settling = self.start_evidence is StartEvidence.SETTLING
        is_inconclusive = self._excuse_result(now_ns, outcome)
        self.end_settling()
        self.schedule_monitor(now_ns, policy.monitor_ns)
        is_still_starting = self.long_start_since_ns > 0 and now_ns - self.long_start_since_ns < policy.start_ns
        if self.record is RecordStage.STARTING and is_still_starting:
            return None  # the start that an earlier daemon has left running may still succeed
        self.set_died(outcome is OperationOutcome.STOPPED)
        if outcome in RUNNING_OUTCOMES:
            if was_settling:
                self.schedule_early_monitor(now_ns)
            return None if outcome is OperationOutcome.RUNNING else MonitorFinding.UNUSABLE
        if outcome is OperationOutcome.UNSUPPORTED:
            return MonitorFinding.UNUSABLE
        was_settling &= not self.resource.is_route  # a route exists at once, so another program has changed it
        age_ns = now_ns - self.since_ns
        if was_settling and age_ns < policy.settle_ns:
            self.start_evidence = StartEvidence.SETTLING
            self.schedule_monitor(now_ns, min(max(age_ns, MIN_SETTLE_POLL_NS), EARLY_MONITOR_NS))
            return None
        if is_inconclusive:
            if self.has_timed_out or self.agent_missing_since_ns:
                self.schedule_monitor(now_ns, min(policy.monitor_ns, STATUS_RETRY_NS))
            return MonitorFinding.UNKNOWN
        if outcome in UNUSABLE_OUTCOMES:
            return MonitorFinding.UNUSABLE
        if self.awaits_check or (was_settling and policy.on_fail is not OnFail.IGNORE):
            return MonitorFinding.NEVER_RAN
        return MonitorFinding.FAILED

    def evaluate_standby_probe(self, now_ns: int, outcome: OperationOutcome) -> MonitorFinding | None:
        """Like `evaluate_monitor`, for a resource that is stopped on this node.

        Just after a stop, "running" may come from a service that is still exiting, or from a status that never says
        anything else. It is believed once it has lasted for an interval, if that status has ever said "stopped".
        """
        self.schedule_monitor(now_ns, STANDBY_PROBE_NS)
        if outcome in NOT_RUNNING_OUTCOMES or self.is_shared:
            return None
        is_confirmed = self.finding is MonitorFinding.NOT_STOPPED and self.has_said_stopped
        if outcome is OperationOutcome.RUNNING and (is_confirmed or self.stop_evidence is not StopEvidence.UNVERIFIED):
            return MonitorFinding.STRAY
        self.schedule_monitor(now_ns, min(STANDBY_PROBE_NS, self.resource.policy.monitor_ns))  # to end the warning soon
        return MonitorFinding.NOT_STOPPED

    def record_recheck_result(self, now_ns: int, outcome: OperationOutcome) -> None:
        """Require a stop if the probe before a takeover does not confirm that the resource is stopped.

        A status that has been unclear ever since a successful stop is no reason for another one.
        """
        self.next_monitor_ns = 0
        has_become_unclear = outcome is OperationOutcome.UNCLEAR and self.stop_evidence is not StopEvidence.UNVERIFIED
        if outcome is OperationOutcome.RUNNING:
            self.set_state(ResourcePhase.FAILED, now_ns)
            self.record = RecordStage.FOUND
        elif outcome in (OperationOutcome.FAILED, OperationOutcome.UNKNOWN) or has_become_unclear:
            self.mark_failed(now_ns)

    def record_failure(self, now_ns: int) -> None:
        """Count a failed monitor or health check, and mark the resource as failed unless its policy ignores that."""
        policy = self.resource.policy
        self.failures += 1
        if policy.on_fail is not OnFail.IGNORE:
            recent = (
                *(failed_ns for failed_ns in self.failure_times_ns if now_ns - failed_ns < policy.failure_timeout_ns),
                now_ns,
            )
            self.failure_times_ns = recent[-policy.restarts - 1 :]
            self.set_state(ResourcePhase.FAILED, now_ns)
