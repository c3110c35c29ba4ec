"""Start and stop the resources of a group in order on this node.

Tracks the group's phase, the state of each resource and the reason for an involuntary stop. Whether to start or stop is
decided in `hbcore.engine.controller`. A stop that cannot be confirmed blocks the group.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import dropwhile, takewhile

from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.engine.groups.resource_state import (
    MONITOR,
    RESOURCE_FAILED,
    STATUS_AFTER_STOP,
    STATUS_RETRY_NS,
    ResourcePhase,
    ResourceState,
)
from hbcore.model.commands import MessageArgs
from hbcore.model.config import NEVER, SECOND, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import CheckChanged, OperationFinished, OperationOutcome
from hbcore.model.heartbeat import GroupRunState

STOP_RETRY_NS = SECOND
NOTIFY_TIMEOUT_NS = 5 * SECOND  # the longest that a notifier may delay the resources after it
STOP_RETRIES = 10  # as in Linux-HA heartbeat: ten retries, each one second after the previous attempt ended
FAILURE_BACKOFF_NS = 10 * SECOND  # a group avoids a node for this long after its first failure there
MAX_BACKOFF_DOUBLINGS = 5
MAINTENANCE_PROBE_NS = 5 * SECOND  # interval of the status checks of a frozen group


class OwnershipLoss(StrEnum):
    """Why a group was stopped involuntarily. Each value has the messages `why-VALUE` and `cause-VALUE`."""

    LEASE_EXPIRED = "lapsed"  # the lease could not be renewed
    ISOLATED = "isolated"  # this node reaches no other host
    ONE_WAY_CLAIM = "one-way-claim"  # the peer does not hear this node and is taking over
    YIELDED = "yielded"  # another node's ownership takes precedence
    PEER_ANSWERS = "peer-answers"  # the peer's host uses the address
    NO_QUORUM = "no-quorum"  # this node has lost its majority

    @property
    def removes_addresses_first(self) -> bool:
        """True if the addresses must be removed at once, out of order, because another node may already use them."""
        return self is not OwnershipLoss.PEER_ANSWERS


# After a stop for one of these reasons, ownership is released even if the peer is not heard.
FINAL_LOSSES = frozenset(OwnershipLoss) - {OwnershipLoss.YIELDED}


class GroupPhase(StrEnum):
    """The phase of a group on this node."""

    PROBING = "probing"  # checking which resources are already running
    FOUND = "found"  # resources were running when the daemon started; ownership is not confirmed yet
    IDLE = "idle"  # no resource is running
    CLAIMING = "claiming"  # trying to acquire ownership
    STARTING = "starting"
    RUNNING = "running"
    RECOVERING = "recovering"  # restarting a resource and all after it, after a failure or on request
    SUSPENDED = "suspended"  # the lease expired: addresses are removed until ownership is confirmed or deadtime ends
    STOPPING = "stopping"
    BLOCKED = "blocked"  # a resource could not be stopped
    MAINTENANCE = "maintenance"  # frozen: the resources are probed for display, but never started or stopped


ACTIVE_PHASES = (GroupPhase.RUNNING, GroupPhase.STARTING, GroupPhase.RECOVERING, GroupPhase.FOUND)
UNSTARTED_PHASES = (GroupPhase.IDLE, GroupPhase.CLAIMING, GroupPhase.FOUND)


class AfterStop(StrEnum):
    """The action to take on the group's ownership when a stop completes."""

    KEEP = "keep"  # keep it, e.g. because the operator stopped the group
    RELEASE = "release"  # release it to another node
    YIELD = "yield"  # nothing to release, e.g. because the peer already holds the group
    SUSPEND = "suspend"  # the lease expired: remove only the addresses for now


RUN_STATE_BY_PHASE = {
    GroupPhase.PROBING: GroupRunState.UNKNOWN,
    GroupPhase.FOUND: GroupRunState.STARTED,
    GroupPhase.IDLE: GroupRunState.STOPPED,
    GroupPhase.CLAIMING: GroupRunState.STOPPED,
    GroupPhase.STARTING: GroupRunState.STARTING,
    GroupPhase.RUNNING: GroupRunState.STARTED,
    GroupPhase.RECOVERING: GroupRunState.STARTING,
    GroupPhase.SUSPENDED: GroupRunState.STOPPING,
    GroupPhase.STOPPING: GroupRunState.STOPPING,
    GroupPhase.BLOCKED: GroupRunState.BLOCKED,
}


@dataclass(slots=True)
class GroupLifecycle:
    """The phase of one group and the state of its resources. Timestamps are 0 when not set.

    The `begin_*` methods select a phase, `advance` returns the operations that are due in it, and `record_result`
    processes their results.
    """

    log: GroupLog
    resumed: bool = False  # any running resources were started by the previous daemon
    resources: list[ResourceState] = field(default_factory=list)  # in start order
    phase: GroupPhase = GroupPhase.PROBING
    since_ns: int = 0  # when the current phase began
    after_stop: AfterStop = AfterStop.KEEP
    stop_reason: tuple[str, MessageArgs] = ("", ())  # message code and arguments for the current or last stop
    failed: bool = False  # a start or recovery failed on this node, which is not used until a backoff has passed
    failed_earlier: bool = False  # the node may run the group again, but the group does not fail back to it yet
    failed_since_ns: int = 0  # since when the group has been idle with one of these two flags
    failure_streak: int = 0  # failures that were not separated by a lasting success
    restart_from: str = ""  # the service from which an operator asked the current recovery to restart
    removing_addresses: bool = False  # remove the addresses at once, regardless of other operations
    found_complete: bool = False  # the probe found every resource running, and no start or stop has begun since
    has_started: bool = False  # the group has reached RUNNING since its start was last authorized
    opened_ns: int = 0  # when this node was last authorized to open the gate for the addresses
    expired_ns: int = 0  # when the lease expired; reset when ownership is confirmed again

    def use_resources(self, resources: Iterable[Resource]) -> None:
        """Replace the resource list. Resources with unchanged names keep their state."""
        previous = {entry.resource.name: entry for entry in self.resources}
        self.resources = []
        for resource in resources:
            entry = previous.get(resource.name) or ResourceState(resource)
            entry.resource = resource
            self.resources.append(entry)

    def resume(self, *, failed: bool) -> None:
        """Record that any running resources were started by the previous daemon, and restore its `failed` flag."""
        self.resumed, self.failed = True, failed

    def skip_probe(self) -> None:
        """Mark all resources as stopped without probing them. Only for a witness, which never runs any."""
        for entry in self.resources:
            entry.state, entry.next_monitor_ns = ResourcePhase.STOPPED, NEVER

    # -- Properties ----------------------------------------------------------------------------------------------------

    @property
    def busy(self) -> bool:
        """True if an operation is in progress. Monitors do not count, because a start or stop cancels them."""
        return any(entry.op and entry.operation != MONITOR for entry in self.resources)

    @property
    def stopped(self) -> bool:
        """True if every resource is known to be stopped and no operation is in progress."""
        return not self.busy and all(entry.state is ResourcePhase.STOPPED for entry in self.resources)

    @property
    def fully_probed(self) -> bool:
        """True if no resource is in an unknown state."""
        return all(entry.state is not ResourcePhase.UNKNOWN for entry in self.resources)

    @property
    def running(self) -> list[ResourceState]:
        """The started resources, in start order."""
        return [entry for entry in self.resources if entry.state is ResourcePhase.STARTED]

    @property
    def fully_running(self) -> bool:
        """True if every resource is known to run, so that starting the group would start nothing."""
        return all(entry.state is ResourcePhase.STARTED and not entry.presumed_running for entry in self.resources)

    @property
    def needs_recovery(self) -> bool:
        """True if the group is running and one of its resources has failed."""
        return self.phase is GroupPhase.RUNNING and any(entry.state is ResourcePhase.FAILED for entry in self.resources)

    @property
    def run_state(self) -> GroupRunState:
        """The group's state as reported in heartbeats and by the control API."""
        if self.phase is GroupPhase.MAINTENANCE:
            return self._observed_state
        if self.needs_recovery or (self.phase is GroupPhase.FOUND and len(self.running) < len(self.resources)):
            return GroupRunState.STARTING
        return GroupRunState.FAILED if self.phase is GroupPhase.IDLE and self.failed else RUN_STATE_BY_PHASE[self.phase]

    @property
    def _observed_state(self) -> GroupRunState:
        """The state of a frozen group according to its probes. STARTING means that only some resources run.

        A script that may report "running" in any case is no evidence of an instance, except on the recorded owner
        (`resumed`) or where the resource ran (`unconfirmed`). The probe after the maintenance deals with it.
        """
        if not self.fully_probed:
            return GroupRunState.UNKNOWN
        if all(entry.presumed_running and not (self.resumed or entry.unconfirmed) for entry in self.running):
            return GroupRunState.STOPPED
        return GroupRunState.STARTED if len(self.running) == len(self.resources) else GroupRunState.STARTING

    # -- Transitions and operations ------------------------------------------------------------------------------------

    def enter_phase(self, phase: GroupPhase, now_ns: int) -> None:
        if phase is not self.phase:
            self.phase, self.since_ns = phase, now_ns

    def finish_probe(self, now_ns: int) -> None:
        """Leave PROBING, and record whether the whole group was found running."""
        self.found_complete = self.fully_running
        self.return_to_idle_or_found(now_ns)

    def return_to_idle_or_found(self, now_ns: int) -> None:
        """Enter FOUND if any resource is running, otherwise IDLE."""
        self.enter_phase(GroupPhase.FOUND if self.running else GroupPhase.IDLE, now_ns)

    def begin_start(self, now_ns: int) -> None:
        """Begin starting the group. The caller must own it, which guarantees that no other node runs it.

        Resources that are only presumed to be running are started too; starting a running service has no effect (LSB
        5.0, "Init Script Actions"). The presumption only served to keep other nodes from starting them.
        """
        for entry in self.resources:
            if entry.presumed_running and entry.state is ResourcePhase.STARTED:
                entry.set_state(ResourcePhase.STOPPED, now_ns)
                self.log.add("status-unconfirmed", "warning", resource=entry.resource.name)
            entry.presumed_running = False
        self.opened_ns, self.expired_ns, self.removing_addresses = now_ns, 0, False
        self.has_started, self.found_complete, self.failed_since_ns = False, False, 0
        self.enter_phase(GroupPhase.STARTING, now_ns)

    def begin_recovery(self, now_ns: int, restart_from: str = "") -> None:
        """Begin restarting the failed resource, or `restart_from`, and all after it. Ownership does not change."""
        self.restart_from = restart_from
        for entry in self.resources:
            entry.stop_failures, entry.retry_ns = 0, 0
        self.enter_phase(GroupPhase.RECOVERING, now_ns)

    def begin_stop(self, now_ns: int, after_stop: AfterStop, code: str, **args: str) -> None:
        """Begin stopping the resources in reverse order.

        Args:
            now_ns: The current time.
            after_stop: What to do afterwards. With SUSPEND, only the addresses are removed.
            code: The message code of the reason. An `OwnershipLoss` may require removing the addresses first.
            **args: The arguments of the message.
        """
        self.has_started = self.found_complete = False
        self.after_stop, self.stop_reason = after_stop, (code, tuple(args.items()))
        self.removing_addresses = self.removing_addresses or (
            isinstance(code, OwnershipLoss) and code.removes_addresses_first
        )
        for entry in self.resources:
            entry.stop_failures, entry.retry_ns = 0, 0
        self.enter_phase(GroupPhase.SUSPENDED if after_stop is AfterStop.SUSPEND else GroupPhase.STOPPING, now_ns)

    def begin_maintenance(self, now_ns: int) -> None:
        """Stop managing the resources. The result of a monitor in progress is discarded.

        A service whose status action has never reported "running" is probed at once, before anybody stops it by hand.
        """
        for entry in self.running:
            is_service = entry.resource.agent != "address" and not entry.resource.is_notifier
            entry.unconfirmed |= is_service and not entry.status_trusted and not entry.presumed_running
        for entry in self.resources:
            entry.op = entry.retry_ns = 0
            entry.next_monitor_ns = now_ns + (0 if entry.unconfirmed else MAINTENANCE_PROBE_NS)
        self.expired_ns, self.removing_addresses, self.has_started = 0, False, False
        self.enter_phase(GroupPhase.MAINTENANCE, now_ns)

    def forget_states(self) -> None:
        """Discard all results for a frozen group, including those of checks in progress, so that it is probed again."""
        for entry in self.resources:
            entry.state, entry.op, entry.retry_ns, entry.next_monitor_ns = ResourcePhase.UNKNOWN, 0, 0, 0

    def adopt(self, now_ns: int) -> None:
        """Manage the running resources of a frozen group again, and keep its addresses unblocked under a new lease."""
        for entry in self.resources:
            entry.op = entry.next_monitor_ns = 0
        self.opened_ns = now_ns
        self.enter_phase(GroupPhase.FOUND, now_ns)

    def set_lease_expiry(self, at_ns: int) -> None:
        """Record when the lease expired. Pass 0 to clear a recorded expiry."""
        self.expired_ns = at_ns

    def remove_addresses_now(self, loss: OwnershipLoss) -> None:
        """Remove the addresses at once during a stop that is already in progress, and make `loss` its reason."""
        self.removing_addresses, self.stop_reason = True, (loss, ())

    def suspend_failback_if_repeated(self, loss: OwnershipLoss, now_ns: int) -> None:
        """Suspend failback to this node for the failure timeout if `loss` also ended the previous run here.

        That run no longer counts once the current one has lasted that long. The node may still take the group over.
        """
        if self.stop_reason[0] == loss and now_ns - self.opened_ns < self._failure_timeout_ns:
            self.failed_earlier = True

    def expire_failure(self, now_ns: int) -> None:
        """Expire a start or monitor failure once enough time has passed.

        After FAILURE_BACKOFF_NS, this node may run the group again if necessary. After the failure timeout, the group
        may also fail back to it. Both periods double with each consecutive failure. A failed stop never expires,
        because the group does not become idle.
        """
        if not (self.phase is GroupPhase.IDLE and (self.failed or self.failed_earlier)):
            if (
                self.failure_streak
                and self.phase is GroupPhase.RUNNING
                and now_ns - self.since_ns >= self._failure_timeout_ns
            ):
                self.failure_streak = 0
            # A claim is not a start attempt, so it must not count as a new failure when it is withdrawn.
            self.failed_since_ns = self.failed_since_ns if self.phase is GroupPhase.CLAIMING else 0
            return
        if not self.failed_since_ns:
            self.failed_since_ns = now_ns
            self.failure_streak += self.failed
        scaled_age_ns = (now_ns - self.failed_since_ns) >> min(max(self.failure_streak - 1, 0), MAX_BACKOFF_DOUBLINGS)
        if scaled_age_ns >= self._failure_timeout_ns:
            self.failed = self.failed_earlier = False
            self.log.add("failure-expired")
        elif self.failed and scaled_age_ns >= FAILURE_BACKOFF_NS:
            self.failed, self.failed_earlier = False, True

    @property
    def _failure_timeout_ns(self) -> int:
        services = [entry for entry in self.resources if entry.resource.agent != "address"] or self.resources
        return max(entry.resource.policy.failure_timeout_ns for entry in services)

    def block_if_stop_fails_since(self, since_ns: int, now_ns: int) -> None:
        """Enter BLOCKED if the attempts to stop a resource have been failing since `since_ns` or earlier."""
        for entry in self.resources:
            if entry.stop_failures and entry.stop_failing_since_ns <= since_ns:
                self._block(entry, now_ns)

    def clear_failures(self, now_ns: int) -> None:
        """Reset all failure flags and counters. A blocked group is probed again."""
        self.failed = self.failed_earlier = False
        self.failure_streak = 0
        for entry in self.resources:
            entry.failures = entry.stop_failures = entry.retry_ns = 0
            entry.failure_times_ns = ()
        if self.phase is GroupPhase.BLOCKED:
            self.probe_again(now_ns)

    def probe_again(self, now_ns: int) -> None:
        """Forget the state of all resources and probe them."""
        for entry in self.resources:
            entry.state = ResourcePhase.UNKNOWN
        self.enter_phase(GroupPhase.PROBING, now_ns)

    def advance(
        self, now_ns: int, next_op: int, *, may_start: bool, not_after_ns: int, may_probe: bool = True
    ) -> list[RunOperation]:
        """Return the operations that are due now, and mark them as in progress.

        Args:
            now_ns: The current time.
            next_op: The first unused operation ID. The operations are numbered consecutively from it.
            may_start: If False, no resource is started.
            not_after_ns: The deadline after which the returned start operations must not begin.
            may_probe: If False, the initial probe is postponed.
        """
        unverified_stops = [entry for entry in self.resources if entry.operation == STATUS_AFTER_STOP and not entry.op]
        if unverified_stops:
            return [
                self._query_status(entry, "status", next_op + offset) for offset, entry in enumerate(unverified_stops)
            ]
        if self.phase is GroupPhase.PROBING and may_probe:
            due = [
                entry
                for entry in self.resources
                if entry.state is ResourcePhase.UNKNOWN and not entry.op and now_ns >= entry.retry_ns
            ]
            return [self._query_status(entry, "status", next_op + offset) for offset, entry in enumerate(due)]
        if self.phase is GroupPhase.MAINTENANCE:
            due = [entry for entry in self.resources if not entry.op and now_ns >= entry.next_monitor_ns]
            return [self._query_status(entry, MONITOR, next_op + offset) for offset, entry in enumerate(due)]
        if self.phase is GroupPhase.STARTING:
            return self._next_start(now_ns, next_op, not_after_ns) if may_start or self.fully_running else []
        if self.phase is GroupPhase.RUNNING:
            due = [
                entry
                for entry in self.resources
                if entry.next_monitor_ns and now_ns >= entry.next_monitor_ns and not entry.op
            ]
            return [self._query_status(entry, MONITOR, next_op + offset) for offset, entry in enumerate(due)]
        if self.phase is GroupPhase.RECOVERING:
            return self._next_recovery_stop(now_ns, next_op)
        if self.phase in (GroupPhase.STOPPING, GroupPhase.SUSPENDED, GroupPhase.BLOCKED):
            return self._next_address_removals(now_ns, next_op) or self._next_stop(now_ns, next_op)
        return []

    def _next_start(self, now_ns: int, next_op: int, not_after_ns: int) -> list[RunOperation]:
        """Start the next batch of resources, or enter RUNNING if all are started."""
        due = _next_batch(self.resources, ResourcePhase.STARTED)
        if not due:
            self.enter_phase(GroupPhase.RUNNING, now_ns)
            self.failed = self.failed_earlier = False
            self.has_started = True
            for entry in self.resources:
                entry.schedule_monitor(now_ns, first=True)
            self.log.add("group-started", kind="start")
            for entry in self.resources:
                self._count_check_failure(now_ns, entry)
            return []
        if self.busy:
            return []
        return [self._start(entry, now_ns, next_op + offset, not_after_ns) for offset, entry in enumerate(due)]

    def _start(self, entry: ResourceState, now_ns: int, op: int, not_after_ns: int) -> RunOperation:
        entry.state, entry.since_ns = ResourcePhase.STARTING, now_ns
        return self._run(entry, "start", _timeout_ns(entry, entry.resource.policy.start_ns), op, not_after_ns)

    def _next_recovery_stop(self, now_ns: int, next_op: int) -> list[RunOperation]:
        """Return the next stop operation of a recovery, or enter STARTING if none remains.

        A recovery stops the services in reverse order, down to and including the first one that failed or is
        to be restarted.

        Addresses stay up: removing them would not help any client, and ownership would have to be confirmed again
        before they could carry traffic.
        """
        services = [entry for entry in self.resources if entry.resource.agent != "address"]
        settled = (ResourcePhase.STARTED, ResourcePhase.STOPPED)
        affected = dropwhile(
            lambda entry: entry.state in settled and entry.resource.name != self.restart_from, services
        )
        due = [entry for entry in affected if entry.state is not ResourcePhase.STOPPED]
        if not due:
            self.enter_phase(GroupPhase.STARTING, now_ns)
            return []
        return [] if self.busy or now_ns < due[-1].retry_ns else [self._stop(due[-1], now_ns, next_op)]

    def _next_address_removals(self, now_ns: int, next_op: int) -> list[RunOperation]:
        """Return the stop operations for all of the group's addresses, if they must be removed urgently.

        They run in parallel, even while a slow script runs or the group is blocked.
        """
        if not self.removing_addresses:
            return []
        due = [
            entry
            for entry in self.resources
            if entry.resource.agent == "address" and entry.state is not ResourcePhase.STOPPED
        ]
        due = [entry for entry in due if not entry.op and now_ns >= entry.retry_ns]
        return [self._stop(entry, now_ns, next_op + offset) for offset, entry in enumerate(due)]

    def _next_stop(self, now_ns: int, next_op: int) -> list[RunOperation]:
        if self.busy or self.phase is not GroupPhase.STOPPING:
            return []
        due = [
            entry for entry in _next_batch(reversed(self.resources), ResourcePhase.STOPPED) if now_ns >= entry.retry_ns
        ]
        return [self._stop(entry, now_ns, next_op + offset) for offset, entry in enumerate(due)]

    def _stop(self, entry: ResourceState, now_ns: int, op: int) -> RunOperation:
        entry.state, entry.since_ns = ResourcePhase.STOPPING, now_ns
        return self._run(entry, "stop", _timeout_ns(entry, entry.resource.policy.stop_ns), op)

    def next_due_ns(self) -> int:
        """Return when the next retry or monitor is due, or 0 if none is scheduled."""
        due = [entry.retry_ns for entry in self.resources if entry.retry_ns and not entry.op]
        if self.phase in (GroupPhase.RUNNING, GroupPhase.MAINTENANCE):
            due += [entry.next_monitor_ns for entry in self.resources if entry.next_monitor_ns and not entry.op]
        return min(due, default=0)

    def _query_status(self, entry: ResourceState, purpose: str, op: int) -> RunOperation:
        """Run a status operation. `purpose` selects the handler for its result."""
        run = self._run(entry, "status", entry.resource.policy.status_ns, op)
        entry.operation = purpose
        return run

    def _run(
        self, entry: ResourceState, operation: str, timeout_ns: int, op: int, not_after_ns: int = 0
    ) -> RunOperation:
        entry.op, entry.operation = op, operation
        return RunOperation(op, self.log.group, entry.resource, operation, timeout_ns, not_after_ns)

    def record_result(self, now_ns: int, event: OperationFinished) -> bool:
        """Record the result of a resource operation. Return False if the operation is not pending in this group."""
        entry = next((entry for entry in self.resources if entry.op and entry.op == event.op), None)
        if entry is None:
            return False
        entry.op, entry.detail = 0, event.detail or entry.detail
        RESULT_HANDLERS[entry.operation](self, now_ns, entry, event)
        return True

    def _status_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        if self.phase in (GroupPhase.STOPPING, GroupPhase.SUSPENDED, GroupPhase.BLOCKED, GroupPhase.RECOVERING):
            # This is the status check after a failed stop.
            if event.outcome is OperationOutcome.STOPPED:
                self._record_stopped(now_ns, entry)
            else:
                self._retry_stop(now_ns, entry)
            return
        outcome = entry.record_probe_result(event)
        entry.presumed_running = outcome is OperationOutcome.RUNNING_UNVERIFIED and (
            entry.unconfirmed or not self.resumed
        )
        resource_phase = PHASE_BY_STATUS.get(outcome, ResourcePhase.UNKNOWN)
        entry.set_state(resource_phase, now_ns)
        entry.retry_ns = now_ns + STATUS_RETRY_NS if resource_phase is ResourcePhase.UNKNOWN else 0
        if resource_phase is ResourcePhase.UNKNOWN:
            self.log.add("status-unknown", "warning", "failure", resource=entry.resource.name, detail=event.detail)

    def _monitor_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        if self.phase is GroupPhase.MAINTENANCE:
            self._frozen_probe_done(now_ns, entry, event)
            return
        entry.schedule_monitor(now_ns)
        if self.phase is not GroupPhase.RUNNING or entry.state is not ResourcePhase.STARTED:
            return
        code = entry.record_monitor_result(now_ns, event)
        if code == RESOURCE_FAILED:
            self._on_resource_failed(entry, event.detail)
        elif code:
            self.log.add(code, "warning", "failure", resource=entry.resource.name, detail=event.detail)

    def _frozen_probe_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        """Record the status of a frozen resource. If its script cannot tell, the adopter runs its start action."""
        outcome = entry.record_probe_result(event)
        entry.set_state(PHASE_BY_STATUS.get(outcome, ResourcePhase.UNKNOWN), now_ns)
        entry.presumed_running = outcome is OperationOutcome.RUNNING_UNVERIFIED
        entry.next_monitor_ns = now_ns + MAINTENANCE_PROBE_NS

    def record_check_result(self, now_ns: int, event: CheckChanged) -> None:
        """Record a change in a resource's health check, unless the resource has stopped since the check began."""
        for entry in self.resources:
            current = entry.state is ResourcePhase.STARTED and entry.since_ns == event.started_ns
            if entry.resource.name == event.resource and current and entry.check_passing is not event.passing:
                entry.check_passing, entry.check_output = event.passing, event.output
                self._count_check_failure(now_ns, entry)

    def _count_check_failure(self, now_ns: int, entry: ResourceState) -> None:
        """Treat a failing check as a failed monitor. While the group is starting, that waits until it runs."""
        if entry.check_passing is False and self.phase is GroupPhase.RUNNING:
            entry.detail = entry.check_output
            entry.record_failure(now_ns)
            self._on_resource_failed(entry, entry.detail)

    def _on_resource_failed(self, entry: ResourceState, detail: str) -> None:
        name, count = entry.resource.name, str(entry.failures)
        self.log.add(RESOURCE_FAILED, "error", "failure", resource=name, count=count, detail=detail)
        self.failed = self.failed or entry.recovery_exhausted

    def _start_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        entry.start_took_ns = event.duration_ns
        if event.outcome is OperationOutcome.OK:
            entry.set_state(ResourcePhase.STARTED, now_ns)
            return
        if event.outcome is OperationOutcome.LATE:
            # The start missed its deadline and did not run. The policy decides again with current information.
            entry.set_state(ResourcePhase.STOPPED, now_ns)
            return
        if event.outcome is OperationOutcome.NOT_READY:
            # A device disappeared, or a replica became ineligible, after the start was decided. Neither is a failure.
            entry.set_state(ResourcePhase.STOPPED, now_ns)
            if self.phase is GroupPhase.STARTING:
                code = "start-replica-refused" if entry.resource.drbd_resource else "start-not-ready"
                self.begin_stop(now_ns, AfterStop.RELEASE, code, resource=entry.resource.name)
            return
        entry.failures += 1
        if entry.resource.is_notifier:
            self._skip_failed_notification(now_ns, entry, ResourcePhase.STARTED, event.detail)
            return
        entry.set_state(ResourcePhase.FAILED, now_ns)
        self.failed = True
        self.log.add("start-failed", "error", "failure", resource=entry.resource.name, detail=event.detail)
        if self.phase is GroupPhase.STARTING:
            self.begin_stop(
                now_ns, AfterStop.RELEASE, "start-failed", resource=entry.resource.name, detail=event.detail
            )

    def _stop_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        entry.stop_took_ns = event.duration_ns
        if event.outcome is OperationOutcome.OK:
            self._record_stopped(now_ns, entry)
            return
        entry.failures += 1
        if entry.resource.is_notifier:
            self._skip_failed_notification(now_ns, entry, ResourcePhase.STOPPED, event.detail)
            return
        self.log.add("stop-failed", "error", "failure", resource=entry.resource.name, detail=event.detail)
        entry.set_state(ResourcePhase.UNKNOWN, now_ns)
        # Check the actual state before retrying, as the ResourceManager of Linux-HA heartbeat did.
        entry.operation = STATUS_AFTER_STOP

    def _record_stopped(self, now_ns: int, entry: ResourceState) -> None:
        """Record a successful stop. If the group was blocked by that resource, its stop continues."""
        entry.set_state(ResourcePhase.STOPPED, now_ns)
        if self.phase is GroupPhase.BLOCKED and entry.stop_failures:
            self.enter_phase(GroupPhase.STOPPING, now_ns)
        entry.stop_failures, entry.unconfirmed = 0, False

    def _skip_failed_notification(self, now_ns: int, entry: ResourceState, state: ResourcePhase, detail: str) -> None:
        """Log the failure of a notification agent, such as MailTo, and carry on as if it had succeeded.

        An undelivered message must not affect the service.
        """
        entry.set_state(state, now_ns)
        self.log.add("notification-failed", "warning", "failure", resource=entry.resource.name, detail=detail)

    def _retry_stop(self, now_ns: int, entry: ResourceState) -> None:
        """Schedule another stop attempt, and block the group once STOP_RETRIES is exceeded."""
        entry.stop_failing_since_ns = entry.stop_failing_since_ns if entry.stop_failures else now_ns
        entry.stop_failures += 1
        entry.set_state(ResourcePhase.FAILED, now_ns)
        entry.retry_ns = now_ns + STOP_RETRY_NS
        if entry.stop_failures > STOP_RETRIES:
            self._block(entry, now_ns)

    def _block(self, entry: ResourceState, now_ns: int) -> None:
        if self.phase is GroupPhase.BLOCKED:
            return
        if self.phase is GroupPhase.RECOVERING:  # applies if an attempt that is still running succeeds
            self.after_stop, self.stop_reason = AfterStop.RELEASE, ("stop-fails", ())
        self.enter_phase(GroupPhase.BLOCKED, now_ns)
        self.log.add("stop-blocked", "error", "failure", resource=entry.resource.name)

    def record_address_loss(self, ip: str, now_ns: int) -> bool:
        """Record that `ip` was removed externally, so that a running group adds it again.

        Return False if `ip` is not a started address of this group.
        """
        for entry in self.resources:
            if entry.resource.address and entry.resource.address.ip == ip and entry.state is ResourcePhase.STARTED:
                entry.set_state(ResourcePhase.STOPPED, now_ns)
                if self.phase is GroupPhase.RUNNING:
                    self.enter_phase(GroupPhase.STARTING, now_ns)
                return True
        return False


def _next_batch(resources: Iterable[ResourceState], target: ResourcePhase) -> list[ResourceState]:
    """Return the next resources to start or stop: a single resource, or a series of adjacent addresses.

    Resources that are already in the `target` state are skipped.
    """
    due = list(dropwhile(lambda entry: entry.state is target, resources))
    addresses = list(takewhile(lambda entry: entry.resource.agent == "address", due))
    return [entry for entry in addresses if entry.state is not target] or due[:1]


def _timeout_ns(entry: ResourceState, configured_ns: int) -> int:
    return min(configured_ns, NOTIFY_TIMEOUT_NS) if entry.resource.is_notifier else configured_ns


PHASE_BY_STATUS = {
    OperationOutcome.RUNNING: ResourcePhase.STARTED,
    OperationOutcome.RUNNING_UNVERIFIED: ResourcePhase.STARTED,
    OperationOutcome.STOPPED: ResourcePhase.STOPPED,
}
RESULT_HANDLERS = {
    "status": GroupLifecycle._status_done,
    MONITOR: GroupLifecycle._monitor_done,
    "start": GroupLifecycle._start_done,
    "stop": GroupLifecycle._stop_done,
}
