"""Start and stop the resources of a group in order on this node.

Tracks the group's phase, the state of each resource and the reason for an involuntary stop. Whether to start or stop is
decided in `hbcore.engine.controller`. A stop that keeps failing blocks the group. The rules follow Pacemaker's
(docs/design/resources.md#records).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import dropwhile, takewhile

from hbcore.engine.groups.blockers import SCRIPT_MISSING
from hbcore.engine.groups.log_buffer import GroupLog, abbreviate_names
from hbcore.engine.groups.resource_state import (
    EARLY_MONITOR_NS,
    NOT_RUNNING_OUTCOMES,
    STANDBY_PROBE_NS,
    STATUS_RETRY_NS,
    Deferral,
    MonitorFinding,
    Operation,
    ResourcePhase,
    ResourceState,
    StartEvidence,
    StopEvidence,
)
from hbcore.model.commands import MessageArgs
from hbcore.model.config import NEVER, SECOND, OnFail, Resource
from hbcore.model.effects import RecordStage, ResourceRecord, RunOperation
from hbcore.model.events import CheckChanged, OperationFinished, OperationOutcome
from hbcore.model.group_change import subtract
from hbcore.model.heartbeat import GroupRunState

KILL_WAIT_NS = 20 * SECOND  # for the processes to exit after SIGKILL, which includes freeing their memory
STOP_RETRY_NS = SECOND
RESTORE_RETRY_NS = SECOND // 4
NOTIFY_TIMEOUT_NS = 5 * SECOND  # the longest that a notifier may delay the resources after it
BEFORE_STOP_TIMEOUT_NS = 5 * SECOND  # the longest that the status of a hung service may delay its recovery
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
    RECOVERING = "recovering"  # restarting a resource and all after it, after a failure, an edit or a request
    SUSPENDED = "suspended"  # the lease expired: the addresses are removed, but the services are not stopped yet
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
    exclusive: bool = False
    resources: list[ResourceState] = field(default_factory=list)  # in start order
    phase: GroupPhase = GroupPhase.PROBING
    since_ns: int = 0  # when the current phase began
    up_since_ns: int = 0  # when the group started. An edit that restarts nothing keeps it; any interruption clears it
    after_stop: AfterStop = AfterStop.KEEP
    stop_reason: tuple[str, MessageArgs] = ("", ())  # message code and arguments for the current or last stop
    failed: bool = False  # a start or recovery failed on this node, which is not used until a backoff has passed
    failed_earlier: bool = False  # the node may run the group again, but the group does not fail back to it yet
    failed_before_restart: bool = False  # `failed` was set when hbcored last ended, and no start has succeeded since
    failed_since_ns: int = 0  # since when the group has been idle with `failed` or `failed_earlier`
    failure_streak: int = 0  # failures that were not separated by a lasting success
    restart_from: str = ""  # the service from which an operator asked the current recovery to restart
    removing_addresses: bool = False  # remove the addresses at once, regardless of other operations
    found_complete: bool = False  # the probe found every resource running, and no start or stop has begun since
    has_started: bool = False  # the group has reached RUNNING since its start was last authorized
    opened_ns: int = 0  # when this node was last authorized to open the gate for the addresses
    expired_ns: int = 0  # when the lease expired; reset when ownership is confirmed again
    stray_copies: tuple[str, ...] = ()  # the resources that were last stopped because somebody else had started them
    stray_since_ns: int = 0  # when they were found
    seeks_stray_copies: bool = False  # whatever the current probe finds is stopped, not adopted

    def use_resources(self, resources: Sequence[Resource], now_ns: int) -> None:
        """Replace the resource list, none of whose dropped members may be running. The others keep their state.

        The new resources are deferred, and so are the stopped ones after a new service or a replaced address.
        """
        previous, self.resources = self.resources, []
        follows_new = False
        drops_address = any(old.address for old in subtract([entry.resource for entry in previous], resources))
        for resource in resources:
            entry = next((entry for entry in previous if entry.resource.identity == resource.identity), None)
            if entry is None:
                entry = ResourceState(resource)
                entry.postpone_probe(now_ns)
                follows_new |= resource.is_service or drops_address
            else:
                previous.remove(entry)
                has_new_action = entry.resource.policy.on_fail is not resource.policy.on_fail
                entry.redefine(resource, now_ns)
                if follows_new and not entry.may_run:
                    entry.deferral = entry.deferral or Deferral.WAITING
                if has_new_action:
                    self._count_check_failure(now_ns, entry)
            entry.is_obsolete = False
            self.resources.append(entry)
        if previous or follows_new:
            self._end_backoff(previous)

    def _end_backoff(self, dropped: Sequence[ResourceState]) -> None:
        """Let this node try the edited group at once.

        As in Pacemaker, only the failures of changed or removed resources are forgotten. After another resource's
        failure, this node remains the last choice.
        """
        is_forgotten = any(entry.failures for entry in dropped)
        self.failed_earlier = (self.failed or self.failed_earlier) and not is_forgotten
        self.failed = False
        self.failure_streak = 0

    def restore_records(self, records: Iterable[ResourceRecord]) -> None:
        """Take over the records of an earlier daemon. Each must name one of the resources."""
        entries = {entry.resource.name: entry for entry in self.resources}
        for record in records:
            entry = entries[record.name]
            entry.record = record.stage
            entry.has_said_running = record.has_said_running
            entry.has_said_stopped = record.has_said_stopped
            entry.start_evidence = StartEvidence.SETTLING if record.is_settling else None
            entry.long_start_since_ns = record.long_start_since_ns

    def skip_probe(self) -> None:
        """Mark all resources as stopped, and never probe them. Only where the group cannot run, or is removed."""
        for entry in self.resources:
            entry.state = ResourcePhase.STOPPED
            entry.record = None
            entry.deferral = Deferral.WAITING if entry.deferral else None
            entry.op = 0
            entry.next_monitor_ns = NEVER

    # -- Changes of the configuration (hbcore.engine.reconcile) --------------------------------------------------------

    @property
    def has_obsolete(self) -> bool:
        return any(entry.is_obsolete for entry in self.resources)

    @property
    def has_deferred(self) -> bool:
        return any(entry.deferral for entry in self.resources)

    @property
    def has_unprobed(self) -> bool:
        return any(entry.deferral is Deferral.UNPROBED for entry in self.resources)

    @property
    def is_restarting(self) -> bool:
        """True if the group is to stay active here, even while a recovery or an edit has stopped all its resources."""
        return self.phase in ACTIVE_PHASES and (self.has_started or self.has_obsolete or self.has_deferred)

    @property
    def _startable(self) -> list[ResourceState]:
        """The resources that neither are deferred nor depend on a deferred one."""
        if not self.has_deferred:
            return self.resources
        reachable = takewhile(lambda entry: not (entry.deferral and entry.resource.is_service), self.resources)
        return [entry for entry in reachable if not entry.deferral]

    def mark_obsolete(self, resources: Collection[Resource], now_ns: int, *, is_restart: bool = True) -> None:
        """Have these resources stopped, without stopping the group. Nothing starts until `use_resources`.

        Without `is_restart`, they are merely removed, and the group keeps its uptime.
        """
        for entry in self.resources:
            if entry.resource in resources:
                entry.is_obsolete = True
                if entry.state is ResourcePhase.STOPPED and entry.record is not None:  # see `_require_stops`
                    entry.set_state(ResourcePhase.FAILED, now_ns)
        if resources and is_restart:
            if self.up_since_ns:
                self.log.add("restarting-for-change", kind="stop")
            self.up_since_ns = 0
        if resources and self.phase in (GroupPhase.STARTING, GroupPhase.RUNNING):
            self._enter_recovery(now_ns)

    def waive_stop(self, entry: ResourceState, now_ns: int) -> None:
        """Erase the record of a resource that is leaving the group or is abandoned, as if it had stopped."""
        entry.op = 0
        self._record_stopped(now_ns, entry)

    def postpone_probes(self, now_ns: int) -> None:
        """Defer the resources that await their first probe, which could find another group's instance."""
        for entry in self.resources:
            if entry.state is ResourcePhase.UNKNOWN and entry.record is None:
                entry.postpone_probe(now_ns)

    def probe_deferred(self, now_ns: int) -> None:
        """End the deferral in a group that this node does not run, and probe the new resources."""
        for entry in self.resources:
            if entry.deferral is Deferral.UNPROBED:
                entry.set_state(ResourcePhase.UNKNOWN, now_ns)
                entry.op = 0
            entry.deferral = None
        if self.phase is GroupPhase.IDLE and not self.fully_probed:
            self.enter_phase(GroupPhase.PROBING, now_ns)

    def start_deferred(self, now_ns: int) -> None:
        """End the deferral in a group that this node owns. A running group adopts or starts those resources."""
        for entry in self.resources:
            entry.deferral = None
        if self.phase is GroupPhase.RUNNING:
            self._prepare_start(now_ns)
            self.enter_phase(GroupPhase.STARTING, now_ns)

    def _next_deferred_probes(self, now_ns: int, next_op: int) -> list[RunOperation]:
        """Probe the new resources of an active group. They run as monitors, so that they delay no stop."""
        due = [
            entry
            for entry in self.resources
            if entry.deferral is Deferral.UNPROBED and not entry.op and now_ns >= entry.retry_ns
        ]
        return self._probe(due, Operation.MONITOR, now_ns, next_op)

    # -- Properties ----------------------------------------------------------------------------------------------------

    @property
    def busy(self) -> bool:
        """True if an operation other than a monitor is in progress."""
        return any(entry.is_busy for entry in self.resources)

    @property
    def stopped(self) -> bool:
        """True if every resource is known to be stopped and no operation is in progress."""
        return not self.busy and all(entry.state is ResourcePhase.STOPPED for entry in self.resources)

    @property
    def is_down(self) -> bool:
        """True if the group is stopped, and not merely between the stops and the starts of a restart."""
        return self.stopped and not self.is_restarting

    @property
    def fully_probed(self) -> bool:
        """True if no resource is in an unknown state."""
        return all(entry.state is not ResourcePhase.UNKNOWN for entry in self.resources)

    @property
    def running(self) -> list[ResourceState]:
        """The started resources, in start order."""
        return [entry for entry in self.resources if entry.state is ResourcePhase.STARTED]

    @property
    def has_lost_addresses(self) -> bool:
        """True if the group has addresses, and none of them is configured on this node."""
        addresses = [entry for entry in self.resources if entry.resource.address is not None]
        return bool(addresses) and all(entry.state is not ResourcePhase.STARTED for entry in addresses)

    @property
    def fully_running(self) -> bool:
        """True if all but the deferred resources are known to run, so that starting the group would start nothing."""
        startable = self._startable
        return bool(startable) and all(entry.is_started for entry in startable)

    @property
    def records(self) -> tuple[ResourceRecord, ...]:
        """The records of the resources that may be running, in start order."""
        return tuple(
            ResourceRecord(
                entry.resource.name,
                entry.record,
                entry.has_said_running,
                entry.has_said_stopped,
                entry.start_evidence is StartEvidence.SETTLING,
                entry.long_start_since_ns,
            )
            for entry in self.resources
            if entry.record is not None
        )

    @property
    def has_instance(self) -> bool:
        """True if a resource is starting, running, failed or being stopped."""
        return any(entry.state not in (ResourcePhase.UNKNOWN, ResourcePhase.STOPPED) for entry in self.resources)

    @property
    def is_managed(self) -> bool:
        """True if a resource that the cluster has started or adopted may be running."""
        return any(entry.record not in (None, RecordStage.SUSPECTED, RecordStage.FOUND) for entry in self.resources)

    @property
    def is_stray(self) -> bool:
        """True if resources may be running, but the cluster has neither started nor adopted any of them."""
        return {entry.record for entry in self.resources} - {None, RecordStage.SUSPECTED} == {RecordStage.FOUND}

    @property
    def has_run(self) -> bool:
        """True if a resource was started or seen running on this node, and has not been stopped since."""
        return any(entry.has_run for entry in self.resources)

    @property
    def has_failed_stop(self) -> bool:
        """True if the latest attempt to stop one of the resources has failed."""
        return any(entry.stop_failures for entry in self.resources)

    @property
    def has_all_services(self) -> bool:
        """True if every service runs, and its start is confirmed. A route that is being restored counts as running."""
        services = (entry for entry in self.resources if entry.resource.is_service and not entry.is_being_restored)
        return all(entry.state is ResourcePhase.STARTED and not entry.is_start_unconfirmed for entry in services)

    @property
    def is_changing_services(self) -> bool:
        """True if the group is stopping, or has a service to stop or start. Addresses and their routes do not count."""
        if self.phase in (GroupPhase.STOPPING, GroupPhase.BLOCKED):
            return True
        if self.phase in ACTIVE_PHASES and self.has_obsolete:
            return any(entry.is_obsolete and entry.resource.is_service for entry in self.resources)
        if self.phase not in (GroupPhase.STARTING, GroupPhase.RECOVERING):
            return False
        services = (entry for entry in self._startable if entry.resource.is_service and not entry.is_being_restored)
        return not all(entry.is_started for entry in services) or bool(self._list_recovery_stops())

    @property
    def is_precautionary_stop(self) -> bool:
        """True while an exclusive group stops only resources that were never started or seen running on this node."""
        return (
            self.exclusive
            and self.phase in (GroupPhase.STOPPING, GroupPhase.BLOCKED)
            and not self.stopped
            and not self.has_run
        )

    @property
    def _watches_for_stray_copies(self) -> bool:
        """True if the stopped services are probed periodically, even while another resource's agent is failing."""
        return self.exclusive and (self.phase in (GroupPhase.IDLE, GroupPhase.PROBING) or self.is_precautionary_stop)

    @property
    def is_serving(self) -> bool:
        """True if the group is running, and the start of each resource has been confirmed."""
        return self.phase is GroupPhase.RUNNING and not self._is_incomplete

    @property
    def is_starting(self) -> bool:
        """True from the beginning of the group's start, or of a resource's, until it has been confirmed."""
        if self.phase not in (GroupPhase.STARTING, GroupPhase.RUNNING):
            return False
        is_pending = any(
            entry.state is ResourcePhase.STARTING or entry.is_start_unconfirmed for entry in self.resources
        )
        return is_pending or not self.has_started

    @property
    def _is_starting_service(self) -> bool:
        """True while a service starts. A route does not count: its start is brief, and follows its address."""
        return any(
            entry.state is ResourcePhase.STARTING and entry.resource.is_service and not entry.resource.is_route
            for entry in self.resources
        )

    @property
    def _is_incomplete(self) -> bool:
        return any(entry.is_start_unconfirmed or entry.deferral for entry in self.resources)

    @property
    def needs_recovery(self) -> bool:
        """True if the group is running and one of its resources has failed."""
        return self.phase is GroupPhase.RUNNING and any(entry.state is ResourcePhase.FAILED for entry in self.resources)

    @property
    def run_state(self) -> GroupRunState:
        """The group's state as reported in heartbeats and by the control API."""
        if self.phase is GroupPhase.MAINTENANCE:
            return self._observed_state
        if self.is_precautionary_stop or (self.phase is GroupPhase.IDLE and self.has_unprobed):
            return GroupRunState.UNKNOWN
        phase = self.phase
        if phase is GroupPhase.CLAIMING and self.has_instance:  # in a pair, what was found keeps running
            phase = GroupPhase.FOUND
        is_found_in_part = phase is GroupPhase.FOUND and len(self.running) < len(self.resources)
        if is_found_in_part or self.needs_recovery or (phase in ACTIVE_PHASES and self._is_incomplete):
            return GroupRunState.STARTING
        return GroupRunState.FAILED if phase is GroupPhase.IDLE and self.failed else RUN_STATE_BY_PHASE[phase]

    @property
    def _observed_state(self) -> GroupRunState:
        """The state of a frozen group according to its probes. STARTING means that only some resources run.

        A failed probe, or a script that may report "running" in any case, is evidence of an instance only where the
        resource has run. The probe after the maintenance deals with the rest, such as notifiers and shared services.
        """
        if not self.fully_probed:
            return GroupRunState.UNKNOWN
        evidence = [entry for entry in self.resources if not entry.is_shared and not entry.resource.is_notifier]
        if self._has_only_shared_services or not any(entry.has_run for entry in evidence or self.resources):
            return GroupRunState.STOPPED
        return GroupRunState.STARTED if len(self.running) == len(self.resources) else GroupRunState.STARTING

    @property
    def _has_only_shared_services(self) -> bool:
        """True if all that a probe has found are services that may run here without this group."""
        return self.is_stray and all(entry.is_shared for entry in self.resources if entry.record is RecordStage.FOUND)

    # -- Transitions and operations ------------------------------------------------------------------------------------

    def enter_phase(self, phase: GroupPhase, now_ns: int) -> None:
        if phase is self.phase:
            return
        self.phase = phase
        self.since_ns = now_ns
        if phase not in (GroupPhase.STARTING, GroupPhase.RUNNING, GroupPhase.RECOVERING):
            self.up_since_ns = 0

    def finish_probe(self, now_ns: int) -> None:
        """Leave PROBING, and record whether the whole group was found running."""
        if self._has_only_shared_services:
            self.disregard_shared_services(now_ns)
        self.seeks_stray_copies = False
        self.found_complete = self.fully_running
        self.return_to_idle_or_found(now_ns)

    def disregard_shared_services(self, now_ns: int) -> None:
        """Forget the services that were only found running, and may do so without this group."""
        for entry in self.running:
            if entry.is_shared and entry.record is RecordStage.FOUND:
                entry.mark_stopped(now_ns)

    def abandon_inconclusive_probes(self, now_ns: int, *, leaving: bool) -> None:
        """End the probes that wait to be repeated, so that they do not delay a stop.

        A resource whose status hung is stopped too. One that lacks its script or share is skipped, unless it has a
        record or hbcored is `leaving`, which tells the peers that nothing runs here. A missing agent first awaits the
        other probes, because `_is_absent` may then spare it a stop that cannot succeed.
        """
        for entry in self.resources:
            if entry.awaits_next_probe and not (entry.agent_missing_since_ns and self.busy):
                entry.retry_ns = 0
                if entry.has_timed_out or entry.record or leaving:
                    entry.mark_failed(now_ns)
                else:
                    entry.mark_stopped(now_ns)

    def return_to_idle_or_found(self, now_ns: int) -> None:
        """Enter FOUND if the group has an instance, otherwise IDLE. A blocked group stays blocked."""
        if self.phase is not GroupPhase.BLOCKED:  # another round of stops would delay any fencing
            self.enter_phase(GroupPhase.FOUND if self.has_instance else GroupPhase.IDLE, now_ns)

    def begin_start(self, now_ns: int) -> None:
        """Begin starting the group. The caller must own it, which guarantees that no other node runs it.

        Running resources are adopted, unless they follow a service that is not running. Those that are only presumed to
        be running are started too; starting a running service has no effect (LSB 5.0, "Init Script Actions").
        """
        self._prepare_start(now_ns)
        self.opened_ns = now_ns
        self.expired_ns = self.failed_since_ns = 0
        self.removing_addresses = self.has_started = self.found_complete = False
        self.restart_from = ""
        self.enter_phase(GroupPhase.STARTING, now_ns)

    def _prepare_start(self, now_ns: int) -> None:
        for entry in self.running:
            if entry.start_evidence is not StartEvidence.PRESUMED:
                entry.record = RecordStage.STARTED
            elif not entry.long_start_since_ns:
                self.log.add("status-unconfirmed", "warning", resource=entry.resource.name)
        self._schedule_rechecks(now_ns)

    def _schedule_rechecks(self, now_ns: int) -> None:
        """Probe each stopped service of an exclusive group once more, if a predecessor must start first.

        The last probe may be a minute old. If a database has been started since, its disk must not be mounted over it.
        A service whose last probe did not say "stopped" is probed too, because a failed probe requires a stop.
        """
        missing = [entry for entry in self._startable if entry.resource.is_service and not entry.is_started]
        for position, entry in enumerate(missing):
            can_be_probed = entry.resource.policy.has_status and not entry.is_used_by_other_group
            needs_probe = position > 0 or entry.finding is MonitorFinding.NOT_STOPPED
            is_due = self.exclusive and needs_probe and can_be_probed and entry.state is ResourcePhase.STOPPED
            entry.next_monitor_ns = now_ns if is_due else 0

    @property
    def _stopped_resources(self) -> list[ResourceState]:
        return [entry for entry in self.resources if entry.state is ResourcePhase.STOPPED]

    def begin_recovery(self, now_ns: int, restart_from: str = "") -> None:
        """Begin restarting the failed resource, or `restart_from`, and all after it. Ownership does not change."""
        self.up_since_ns = 0
        self._enter_recovery(now_ns, restart_from)

    def _enter_recovery(self, now_ns: int, restart_from: str = "") -> None:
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
        self._require_stops(now_ns)
        self.enter_phase(GroupPhase.SUSPENDED if after_stop is AfterStop.SUSPEND else GroupPhase.STOPPING, now_ns)

    def _require_stops(self, now_ns: int) -> None:
        """Mark the resources as failed whose failed stop was tolerated, which suffices only for a restart in place."""
        for entry in self._stopped_resources:
            if entry.record is not None:
                entry.set_state(ResourcePhase.FAILED, now_ns)

    def record_stray_copies(self, now_ns: int) -> None:
        """Count the services that are certainly running as failures, and raise an alarm for the failure timeout."""
        copies = [
            entry for entry in self.running if entry.has_run and entry.resource.is_service and not entry.is_shared
        ]
        if not copies:
            return
        self.stray_copies = tuple(entry.resource.name for entry in copies)
        self.stray_since_ns = now_ns
        self.log.add("stray-copy", "error", "failure", resources=abbreviate_names(self.stray_copies))
        for entry in copies:
            entry.failures += 1

    def begin_maintenance(self, now_ns: int) -> None:
        """Stop managing the resources. The result of a monitor in progress is discarded."""
        for entry in self.resources:
            entry.op = entry.retry_ns = 0
            entry.end_settling()
            entry.long_start_since_ns = 0
            entry.next_monitor_ns = now_ns + MAINTENANCE_PROBE_NS
        self.expired_ns, self.removing_addresses, self.has_started = 0, False, False
        self.seeks_stray_copies = False
        self.enter_phase(GroupPhase.MAINTENANCE, now_ns)

    def forget_states(self) -> None:
        """Discard all results, including those of monitors in progress, so that the resources are probed again."""
        for entry in self.resources:
            if entry.deferral is Deferral.UNPROBED:
                continue
            entry.state = ResourcePhase.UNKNOWN
            entry.retry_ns = entry.next_monitor_ns = 0
            entry.finding = None
            if entry.operation is Operation.MONITOR:
                entry.op = 0

    def adopt(self, now_ns: int) -> None:
        """Manage the running resources of a frozen group again, and keep its addresses unblocked under a new lease."""
        for entry in self.resources:
            entry.op = entry.next_monitor_ns = 0
            if entry.is_started:
                entry.record = RecordStage.STARTED
            elif entry.state is ResourcePhase.FAILED:  # such as a backup in place of the disk, which keeps its writes
                self._warn("probe-failed", entry)
        self.opened_ns = now_ns
        self.enter_phase(GroupPhase.FOUND, now_ns)

    def remove_addresses_now(self, loss: OwnershipLoss) -> None:
        """Remove the addresses at once during a stop that is already in progress, and make `loss` its reason."""
        self.removing_addresses, self.stop_reason = True, (loss, ())

    def suspend_failback_if_repeated(self, loss: OwnershipLoss, now_ns: int) -> None:
        """Suspend failback to this node for the failure timeout if `loss` also ended the previous run here.

        That run no longer counts once the current one has lasted that long. The node may still take the group over.
        """
        if self.stop_reason[0] == loss and now_ns - self.opened_ns < self.failure_timeout_ns:
            self.failed_earlier = True

    def expire_failure(self, now_ns: int, *, restarts_timeout: bool = False) -> None:
        """Expire a start or monitor failure once enough time has passed.

        After FAILURE_BACKOFF_NS, this node may run the group again if necessary. After the failure timeout, the group
        may also fail back to it. Both periods double with each consecutive failure. A failed stop never expires,
        because the group does not become idle. With `restarts_timeout`, only the backoff can end.
        """
        if self.stray_copies and now_ns - self.stray_since_ns >= self.failure_timeout_ns:
            self.stray_copies = ()
        if not (self.phase is GroupPhase.IDLE and (self.failed or self.failed_earlier)):
            if (
                self.failure_streak
                and self.phase is GroupPhase.RUNNING
                and now_ns - self.since_ns >= self.failure_timeout_ns
            ):
                self.failure_streak = 0
            # A claim is not a start attempt, so it must not count as a new failure when it is withdrawn.
            self.failed_since_ns = self.failed_since_ns if self.phase is GroupPhase.CLAIMING else 0
            return
        if not self.failed_since_ns:
            self.failed_since_ns = now_ns
            self.failure_streak += self.failed
        scaled_age_ns = (now_ns - self.failed_since_ns) >> min(max(self.failure_streak - 1, 0), MAX_BACKOFF_DOUBLINGS)
        if restarts_timeout and not self.failed:
            self.failed_since_ns = now_ns
        elif scaled_age_ns >= self.failure_timeout_ns and not restarts_timeout:
            self.failed = self.failed_earlier = False
            self.log.add("failure-expired")
        elif self.failed and scaled_age_ns >= FAILURE_BACKOFF_NS:
            self.failed, self.failed_earlier = False, True

    def conclude_long_starts(self, now_ns: int) -> None:
        """End the long starts that await nothing more. One whose check still fails at its timeout has failed."""
        for entry in self.resources:
            if not entry.long_start_since_ns or not entry.is_started:
                continue
            if entry.awaits_check:
                is_overdue = now_ns - entry.long_start_since_ns >= entry.resource.policy.start_ns
                if not is_overdue or self.phase is not GroupPhase.RUNNING:
                    continue
                if entry.check_passing is False:
                    entry.detail = entry.check_output
                    self._fail_start(now_ns, entry)
            entry.long_start_since_ns = 0
            self._count_check_failure(now_ns, entry)
            self._begin_uptime(now_ns)

    @property
    def failure_timeout_ns(self) -> int:
        """How long a failure of the group counts: the longest failure timeout of its services."""
        services = [entry for entry in self.resources if entry.resource.agent != "address"] or self.resources
        return max(entry.resource.policy.failure_timeout_ns for entry in services)

    def block_if_stop_fails_since(self, since_ns: int, now_ns: int) -> None:
        """Enter BLOCKED if the attempts to stop a resource have been failing since `since_ns` or earlier."""
        for entry in self.resources:
            if entry.stop_failures and entry.stop_failing_since_ns <= since_ns:
                self._block(entry, now_ns)

    def clear_failures(self, now_ns: int, *, confirms_stop: bool = False) -> None:
        """Reset all failure flags and counters. A blocked group is probed again.

        With `confirms_stop`, an operator has confirmed that a blocked group's resources were stopped by hand. A probe
        that agrees then replaces a successful stop. Without a usable status, that applies only to a failed stop.
        """
        self.failed = self.failed_earlier = False
        self.failure_streak = 0
        self.stray_copies = ()
        for entry in self.resources:
            if confirms_stop and self.phase is GroupPhase.BLOCKED:
                entry.is_stop_confirmed = entry.stop_failures > 0 or entry.has_said_running
            entry.failures = entry.stop_failures = entry.retry_ns = 0
            entry.failure_times_ns = ()
        if self.phase is GroupPhase.BLOCKED:
            self.probe_again(now_ns)

    def probe_again(self, now_ns: int) -> None:
        """Forget the state of all resources and probe them."""
        self.forget_states()
        self.enter_phase(GroupPhase.PROBING, now_ns)

    def probe_for_stray_copies(self, now_ns: int) -> None:
        """Probe the services of an idle group whose status can reveal a stray copy. No node starts it meanwhile."""
        # A status that is known to be wrong or inconclusive would reveal nothing, and only block the start.
        entries = [
            entry
            for entry in self.resources
            if entry.is_expected_stopped and entry.resource.is_monitored and not entry.is_shared
            if entry.finding is None and entry.stop_evidence is not StopEvidence.UNVERIFIED
        ]
        self._seek_stray_copies(entries, now_ns)

    def probe_for_stray_addresses(self, now_ns: int) -> None:
        """Probe the addresses of an idle group, and leave its services alone."""
        self._seek_stray_copies([entry for entry in self.resources if entry.resource.address], now_ns)

    def _seek_stray_copies(self, entries: list[ResourceState], now_ns: int) -> None:
        for entry in entries:
            entry.set_state(ResourcePhase.UNKNOWN, now_ns)
            entry.op = 0
            self.seeks_stray_copies = True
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
            may_probe: If False, the new resources of an active group are not probed yet.
        """
        failed_stops = [
            entry
            for entry in self.resources
            if entry.state is ResourcePhase.STOPPING and entry.operation is Operation.VERIFY_STOP and not entry.op
        ]
        if failed_stops:
            return self._query_statuses(failed_stops, Operation.VERIFY_STOP, next_op)
        if self.phase is GroupPhase.PROBING:
            unknown = (entry for entry in self.resources if entry.state is ResourcePhase.UNKNOWN)
            due = [entry for entry in unknown if not entry.op and now_ns >= entry.retry_ns]
            return self._probe(due, Operation.PROBE, now_ns, next_op) or self._next_standby_probes(now_ns, next_op)
        if self.phase is GroupPhase.MAINTENANCE:
            due = [entry for entry in self.resources if not entry.op and now_ns >= entry.next_monitor_ns]
            due = [entry for entry in due if entry.deferral is not Deferral.UNPROBED]
            return self._probe(due, Operation.MONITOR, now_ns, next_op)
        if self.phase in ACTIVE_PHASES and self.has_obsolete:
            return self._stop_next_batch([entry for entry in self.resources if entry.is_obsolete], now_ns, next_op)
        if self.phase in ACTIVE_PHASES and may_probe and (probes := self._next_deferred_probes(now_ns, next_op)):
            return probes
        if self.phase is GroupPhase.STARTING:
            return self._next_start(now_ns, next_op, not_after_ns) if may_start or self.fully_running else []
        if self.phase is GroupPhase.RUNNING:
            return self._next_monitors(self.resources, now_ns, next_op)
        if self.phase is GroupPhase.FOUND and self.is_managed:
            return self._watch_found_resources(now_ns, next_op)
        if self.phase is GroupPhase.RECOVERING:
            return self._next_recovery_stop(now_ns, next_op)
        if self.phase in (GroupPhase.STOPPING, GroupPhase.SUSPENDED, GroupPhase.BLOCKED):
            stops = self._next_address_removals(now_ns, next_op)
            if not stops and (self.phase is GroupPhase.STOPPING or self.is_precautionary_stop):
                stops = self._stop_next_batch(self.resources, now_ns, next_op)
            if stops:
                return stops
        return self._next_standby_probes(now_ns, next_op)

    def advance_urgent(self, now_ns: int, next_op: int) -> list[RunOperation]:
        """Like `advance`, while the group waits for its dependents, whose stop may take an hour.

        A group that stays on this node is monitored meanwhile. Only the addresses of a lost group are removed.
        """
        if self.phase in ACTIVE_PHASES:
            return self._next_monitors(self.running, now_ns, next_op)
        return self._next_address_removals(now_ns, next_op)

    def _probe(self, due: list[ResourceState], purpose: Operation, now_ns: int, next_op: int) -> list[RunOperation]:
        """Probe the resources. The state of a script that is declared to have no status follows from its record."""
        queried = []
        for entry in due:
            if entry.long_start_since_ns and entry.record is RecordStage.STARTING:
                entry.resume_long_start(now_ns)
            elif entry.resource.policy.has_status:
                queried.append(entry)
            else:
                self._probe_done(now_ns, entry, OperationFinished(0, OperationOutcome.UNSUPPORTED))
        return self._query_statuses(queried, purpose, next_op)

    def _next_monitors(self, entries: list[ResourceState], now_ns: int, next_op: int) -> list[RunOperation]:
        due = [entry for entry in entries if 0 < entry.next_monitor_ns <= now_ns and not entry.op]
        return self._query_statuses(due, Operation.MONITOR, next_op)

    def _watch_found_resources(self, now_ns: int, next_op: int) -> list[RunOperation]:
        """Monitor what the cluster has started. The wait for ownership or for another node may last indefinitely."""
        watched = [entry for entry in self.running if entry.record in (RecordStage.STARTING, RecordStage.STARTED)]
        for entry in (entry for entry in watched if not entry.next_monitor_ns):
            entry.schedule_monitor(now_ns, entry.resource.policy.monitor_ns)
        return self._next_monitors(watched, now_ns, next_op)

    def _next_standby_probes(self, now_ns: int, next_op: int) -> list[RunOperation]:
        """Search for stray copies. A probe soon after a stop shows whether the status can reveal one."""
        if not self._watches_for_stray_copies:
            return []
        watched = [entry for entry in self.resources if entry.is_expected_stopped]
        for entry in watched:
            if not entry.next_monitor_ns:
                is_unverified = entry.stop_evidence is StopEvidence.UNVERIFIED
                entry.schedule_monitor(now_ns, EARLY_MONITOR_NS if is_unverified else STANDBY_PROBE_NS)
            elif entry.next_monitor_ns <= now_ns and (entry.is_shared or not entry.resource.is_monitored):
                entry.finding = None
                entry.schedule_monitor(now_ns, STANDBY_PROBE_NS)
        return self._next_monitors(watched, now_ns, next_op)

    def _next_start(self, now_ns: int, next_op: int, not_after_ns: int) -> list[RunOperation]:
        """Start the next batch of resources, or enter RUNNING if all are started.

        Before a service starts, it is stopped if it has failed, and so is everything that runs after it.
        """
        due = _next_batch(self._startable, lambda entry: entry.is_started)
        if not due:
            self._finish_start(now_ns)
            return []
        if self.busy:
            # A service starts only after all that precedes it, so an address that is due has been lost since. The
            # service may need it, and may take an hour to start.
            lost = [
                entry
                for entry in (due if self._is_starting_service else ())
                if entry.resource.address and entry.state is ResourcePhase.STOPPED and not entry.op
            ]
            return [self._start(entry, now_ns, next_op + offset, not_after_ns) for offset, entry in enumerate(lost)]
        # Clients must not reach a database that runs on the wrong disk, so this also precedes an address.
        if rechecks := self._next_monitors(self._stopped_resources, now_ns, next_op):
            return rechecks
        # The pending monitor of a predecessor may show that it has failed too.
        if any(entry.op for entry in (self.resources if due[0].resource.is_service else self._stopped_resources)):
            return []
        if names := [entry.resource.name for entry in self._list_recovery_stops()]:
            self.log.add("restarting-in-order", "warning", "stop", resources=abbreviate_names(names))
            self.begin_recovery(now_ns)
            return self._next_recovery_stop(now_ns, next_op)
        return [self._start(entry, now_ns, next_op + offset, not_after_ns) for offset, entry in enumerate(due)]

    def _finish_start(self, now_ns: int) -> None:
        self.enter_phase(GroupPhase.RUNNING, now_ns)
        self.failed = self.failed_earlier = self.failed_before_restart = False
        self.has_started = True
        self._begin_uptime(now_ns)
        for entry in self.running:
            if entry.start_evidence is StartEvidence.SETTLING:
                entry.schedule_monitor(now_ns, 0)
            else:
                entry.schedule_early_monitor(now_ns)
            self._count_check_failure(now_ns, entry)

    def _begin_uptime(self, now_ns: int) -> None:
        """Log the start, which ends the group's outage, unless a resource or its first passed check is still due."""
        if self.up_since_ns or self.phase is not GroupPhase.RUNNING or self.needs_recovery:
            return
        if not any(entry.deferral or entry.awaits_check for entry in self.resources):
            self.up_since_ns = now_ns
            self.log.add("group-started", kind="start")

    def _start(self, entry: ResourceState, now_ns: int, op: int, not_after_ns: int) -> RunOperation:
        entry.set_state(ResourcePhase.STARTING, now_ns)
        entry.record_before_start = entry.record
        entry.record = RecordStage.STARTING
        timeout_ns = entry.resource.policy.start_ns
        if entry.long_start_since_ns:  # it is resumed, and may only need a status to show that it has succeeded
            timeout_ns = max(entry.long_start_since_ns + timeout_ns - now_ns, entry.resource.policy.status_ns)
        elif entry.resource.allows_long_start(self.exclusive):
            entry.long_start_since_ns = now_ns
        return self._run(entry, Operation.START, timeout_ns, op, not_after_ns)

    def _list_recovery_stops(self) -> list[ResourceState]:
        """Return the resources that must stop before the group can be completed, in start order.

        They begin with the first service that is not running or is to be restarted. Addresses stay up: removing them
        would not help any client, and ownership would have to be confirmed again before they could carry traffic.
        """

        def is_unaffected(entry: ResourceState) -> bool:
            is_in_order = entry.is_started or entry.is_being_restored or entry.resource.is_notifier
            return is_in_order and entry.resource.name != self.restart_from

        scripts = (entry for entry in self.resources if entry.resource.agent != "address")
        affected = list(dropwhile(is_unaffected, scripts))
        if (
            affected
            and affected[0].state is ResourcePhase.STARTED
            and affected[0].start_evidence is StartEvidence.PRESUMED
        ):
            del affected[0]  # it needs only a start, but the later resources must not run meanwhile
        return [entry for entry in affected if entry.state is not ResourcePhase.STOPPED]

    def _next_recovery_stop(self, now_ns: int, next_op: int) -> list[RunOperation]:
        """Return the next stop operation of a recovery, or enter STARTING if none remains."""
        due = self._list_recovery_stops()
        if not due:
            self.restart_from = ""
            self.enter_phase(GroupPhase.STARTING, now_ns)
            return []
        entry = due[-1]
        if self.busy or now_ns < entry.retry_ns:
            return []
        if self._needs_status_before_stop(entry):
            timeout_ns = min(entry.resource.policy.status_ns, BEFORE_STOP_TIMEOUT_NS)
            return [self._run(entry, Operation.BEFORE_STOP, timeout_ns, next_op)]
        return [self._stop(entry, now_ns, next_op)]

    def _needs_status_before_stop(self, entry: ResourceState) -> bool:
        """True if the service of a script may have died since its last monitor; see `_may_restart_unstopped`."""
        resource = entry.resource
        if not (self.exclusive and resource.may_be_script and resource.is_service and resource.policy.has_status):
            return False
        return (
            entry.record is RecordStage.STARTED
            and entry.stop_evidence is not StopEvidence.DIED
            and entry.operation is not Operation.BEFORE_STOP
        )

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
            if not entry.op and now_ns >= entry.retry_ns
        ]
        return [self._stop(entry, now_ns, next_op + offset) for offset, entry in enumerate(due)]

    def _stop_next_batch(self, entries: list[ResourceState], now_ns: int, next_op: int) -> list[RunOperation]:
        """Stop the last of `entries` that may be running, once no operation but a long start of theirs is pending."""
        for entry in self.resources:
            if entry.is_busy and not (entry.is_interruptible(now_ns) and entry in entries):
                return []
        batch = _next_batch(reversed(entries), lambda entry: entry.state is ResourcePhase.STOPPED)
        due = [entry for entry in batch if now_ns >= entry.retry_ns]
        return [self._stop(entry, now_ns, next_op + offset) for offset, entry in enumerate(due)]

    def _stop(self, entry: ResourceState, now_ns: int, op: int) -> RunOperation:
        timeout_ns = entry.resource.policy.stop_ns
        # A stray copy, or a planned stop that has timed out, is FAILED too. Their records differ, and they are not
        # killed, because the service may be working.
        if entry.state is ResourcePhase.FAILED and entry.record in (RecordStage.STARTING, RecordStage.STARTED):
            entry.stop_due_ns = now_ns + min(entry.resource.kill_after_ns or timeout_ns, timeout_ns)
        if entry.stop_due_ns and entry.resource.kill_after_ns:
            timeout_ns = max(entry.stop_due_ns - now_ns, 0) + KILL_WAIT_NS
        entry.set_state(ResourcePhase.STOPPING, now_ns)
        if entry.resource.address is not None:
            self._invalidate_routes_after(entry, now_ns)
        if entry.record in (RecordStage.STARTING, RecordStage.STARTED):
            entry.record = RecordStage.STOPPING
        return self._run(entry, Operation.STOP, timeout_ns, op)

    def _invalidate_routes_after(self, address: ResourceState, now_ns: int) -> None:
        """Have the routes that may vanish with an address started again, without a restart of the later resources."""
        for entry in self.resources[self.resources.index(address) :]:
            if entry.resource.is_route and entry.state in (ResourcePhase.STARTING, ResourcePhase.STARTED):
                entry.needs_restore = True
                entry.restore_until_ns = now_ns + entry.resource.policy.settle_ns
                if entry.operation is Operation.MONITOR:
                    entry.op = 0

    def next_due_ns(self) -> int:
        """Return when the next retry or monitor is due, or 0 if none is scheduled."""
        due = [entry.retry_ns for entry in self.resources if entry.retry_ns and not entry.op]
        is_standby = self.phase is GroupPhase.IDLE and self.exclusive
        if is_standby or self.phase in (GroupPhase.RUNNING, GroupPhase.MAINTENANCE):
            due += [entry.next_monitor_ns for entry in self.resources if entry.next_monitor_ns and not entry.op]
        return min(due, default=0)

    def _query_statuses(self, due: list[ResourceState], purpose: Operation, next_op: int) -> list[RunOperation]:
        return [
            self._run(entry, purpose, entry.resource.policy.status_ns, next_op + offset)
            for offset, entry in enumerate(due)
        ]

    def _run(
        self, entry: ResourceState, operation: Operation, timeout_ns: int, op: int, not_after_ns: int = 0
    ) -> RunOperation:
        entry.op = op
        entry.operation = operation
        if entry.resource.is_notifier:
            timeout_ns = min(timeout_ns, NOTIFY_TIMEOUT_NS)
        action = operation.value if operation in (Operation.START, Operation.STOP) else "status"
        interval_ns = entry.resource.policy.monitor_ns if self._is_recurring_monitor(entry) else 0
        due_ns = entry.stop_due_ns if operation is Operation.STOP else 0
        return RunOperation(
            op, self.log.group, entry.resource, action, timeout_ns, not_after_ns, interval_ns, self.exclusive, due_ns
        )

    def _is_recurring_monitor(self, entry: ResourceState) -> bool:
        """True if the pending operation checks a resource that the cluster runs, also after a restart of hbcored.

        Route is always probed. Its monitor takes a lost address for a hard error, but both are restored in place.
        """
        if self.phase is GroupPhase.MAINTENANCE or entry.is_stop_confirmed or entry.resource.is_route:
            return False
        return entry.operation in (Operation.MONITOR, Operation.PROBE) and entry.record is RecordStage.STARTED

    # -- Results -------------------------------------------------------------------------------------------------------

    def record_result(self, now_ns: int, event: OperationFinished) -> bool:
        """Record the result of a resource operation. Return False if the operation is not pending in this group."""
        entry = next((entry for entry in self.resources if entry.op and entry.op == event.op), None)
        if entry is None:
            return False
        entry.op, entry.detail = 0, event.detail or entry.detail
        entry.track_installation(event)
        RESULT_HANDLERS[entry.operation](self, now_ns, entry, event)
        return True

    def _probe_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        frozen = self.phase is GroupPhase.MAINTENANCE
        outcome = entry.interpret(now_ns, event.outcome)
        if outcome is OperationOutcome.NOT_INSTALLED and self._is_absent(entry):
            outcome = OperationOutcome.STOPPED
        # After an unfinished stop, "stopped" is no new failure, although the stop must still be repeated.
        has_stopped_since = outcome is OperationOutcome.STOPPED and entry.record is RecordStage.STOPPING
        entry.record_probe_result(now_ns, outcome, frozen=frozen)
        entry.retry_ns = 0
        if frozen:
            entry.next_monitor_ns = now_ns + MAINTENANCE_PROBE_NS
        elif entry.state is ResourcePhase.UNKNOWN:
            entry.retry_ns = now_ns + STATUS_RETRY_NS
            self._warn(MonitorFinding.UNKNOWN, entry)
        elif entry.state is ResourcePhase.FAILED and not has_stopped_since:
            self._count_failure("probe-failed", entry)
        if entry.deferral is Deferral.UNPROBED and entry.state is ResourcePhase.UNKNOWN:
            entry.state = ResourcePhase.STOPPED  # until the probe is repeated
        elif entry.deferral:
            entry.deferral = Deferral.WAITING
        # A missing agent usually answers first, when `_is_absent` cannot judge it yet.
        for other in self.resources:
            if other.awaits_next_probe and other.agent_missing_since_ns and self._is_absent(other):
                self._probe_done(now_ns, other, OperationFinished(0, OperationOutcome.NOT_INSTALLED))

    def _is_absent(self, entry: ResourceState) -> bool:
        """True if a resource whose agent is not installed counts as stopped, as it does in Pacemaker.

        That requires the results of the other probes. If any part of the group is here, the resource may be running.
        A probe that has only failed does not count, or the stop that settles it would never begin.
        """
        if entry.record is not None or self.busy or any(other.has_timed_out for other in self.resources):
            return False
        return all(other.is_shared or other.record in (None, RecordStage.SUSPECTED) for other in self.resources)

    def _monitor_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        if entry.deferral is Deferral.UNPROBED and self.phase not in ACTIVE_PHASES:  # it is probed again after the stop
            return
        if self.phase is GroupPhase.MAINTENANCE or entry.deferral is Deferral.UNPROBED:
            self._probe_done(now_ns, entry, event)
            return
        outcome = entry.interpret(now_ns, event.outcome)
        if self.phase in ACTIVE_PHASES and entry.state is ResourcePhase.STARTED:
            self._apply_finding(now_ns, entry, entry.evaluate_monitor(now_ns, outcome))
            if event.is_hard_error and entry not in self.running:
                self.failed = True
        elif self._watches_for_stray_copies and entry.is_expected_stopped:
            self._apply_finding(now_ns, entry, entry.evaluate_standby_probe(now_ns, outcome))
        elif self.phase is GroupPhase.STARTING and entry.state is ResourcePhase.STOPPED:
            entry.record_recheck_result(now_ns, outcome)

    def _status_before_stop_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        entry.set_died(entry.interpret(now_ns, event.outcome) is OperationOutcome.STOPPED)

    def _apply_finding(self, now_ns: int, entry: ResourceState, finding: MonitorFinding | None) -> None:
        is_new = finding is not entry.finding
        entry.finding = finding
        if finding is MonitorFinding.FAILED and now_ns < entry.restore_until_ns:
            self._retry_restore(now_ns, entry)
        elif finding is MonitorFinding.FAILED:
            self._fail_resource(now_ns, entry)
        elif finding is MonitorFinding.NEVER_RAN:
            self._fail_start(now_ns, entry)
        elif finding is MonitorFinding.STRAY:  # whoever started it may have started the other resources too
            self.seeks_stray_copies |= self.phase is not GroupPhase.PROBING  # a first probe may still adopt them
            self.probe_again(now_ns)
        elif finding is not None and is_new:
            self._warn(finding, entry)

    def _retry_restore(self, now_ns: int, entry: ResourceState) -> None:
        """Start a route once more, because the program that removed its address may still be changing the routes."""
        entry.finding = None
        if now_ns - entry.since_ns < RESTORE_RETRY_NS:
            entry.start_evidence = StartEvidence.SETTLING
            entry.schedule_monitor(now_ns, RESTORE_RETRY_NS)
            return
        entry.needs_restore = True
        if self.phase is GroupPhase.RUNNING:
            self.enter_phase(GroupPhase.STARTING, now_ns)

    def _warn(self, code: str, entry: ResourceState) -> None:
        self.log.add(str(code), "warning", "failure", resource=entry.resource.name, detail=entry.detail)

    def record_check_result(self, now_ns: int, event: CheckChanged) -> None:
        """Record a change in a resource's health check, unless the resource has stopped since the check began."""
        for entry in self.resources:
            current = entry.state is ResourcePhase.STARTED and entry.since_ns == event.started_ns
            if entry.resource.name == event.resource and current and entry.check_passing is not event.passing:
                entry.check_passing, entry.check_output = event.passing, event.output
                if event.is_recovering:
                    self._await_recovery(now_ns, entry)
                self._count_check_failure(now_ns, entry)

    def _await_recovery(self, now_ns: int, entry: ResourceState) -> None:
        """Treat a database's own crash recovery as a long start. A restart would only make it begin again."""
        if entry.long_start_since_ns or self.phase is GroupPhase.MAINTENANCE:
            return
        if entry.resource.policy.on_fail is not OnFail.IGNORE:
            entry.long_start_since_ns = now_ns
            self.up_since_ns = 0
            self.log.add("resource-recovering", "error", "failure", resource=entry.resource.name)

    def _count_check_failure(self, now_ns: int, entry: ResourceState) -> None:
        """Treat a failing check as a failed monitor. While the group is starting, that waits until it runs."""
        if entry.check_passing is False and self.phase is GroupPhase.RUNNING and not entry.long_start_since_ns:
            entry.detail = entry.check_output
            self._fail_resource(now_ns, entry)

    def _fail_resource(self, now_ns: int, entry: ResourceState) -> None:
        entry.record_failure(now_ns)
        severity = "warning"  # the failure is ignored, so no outage begins
        if entry.state is ResourcePhase.FAILED:
            self.up_since_ns = 0
            severity = "error"
        name = entry.resource.name
        self.log.add(
            "resource-failed", severity, "failure", resource=name, count=str(entry.failures), detail=entry.detail
        )
        self.failed = self.failed or entry.recovery_exhausted

    def _start_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        if entry.needs_restore or (entry.is_being_restored and event.outcome is OperationOutcome.LATE):
            entry.repeat_restore(now_ns)
            return
        if event.outcome in (OperationOutcome.LATE, OperationOutcome.NOT_READY) or (
            event.outcome is OperationOutcome.NOT_INSTALLED and not entry.resource.is_notifier
        ):
            self._start_skipped(now_ns, entry, event.outcome)
            return
        entry.start_evidence = None
        entry.set_died(False)
        is_left_to_monitor = entry.is_being_restored and entry.resource.is_monitored  # see `_retry_restore`
        if event.outcome is not OperationOutcome.OK and not is_left_to_monitor:
            if not entry.resource.is_notifier:
                self._fail_start(now_ns, entry)
                return
            self._count_failure("notification-failed", entry)
        entry.set_state(ResourcePhase.STARTED, now_ns)
        entry.record = RecordStage.STARTED
        entry.start_evidence = StartEvidence.SETTLING if entry.resource.is_monitored else None

    def _start_skipped(self, now_ns: int, entry: ResourceState, outcome: OperationOutcome) -> None:
        """Handle a start that was not run, which is no failure.

        If it missed its deadline, the policy decides again with current information. Otherwise a device or the agent
        disappeared, or a replica became ineligible, after the start was decided. The resource needs no stop, which
        would fail without the agent and block the group. An exclusive group that was only restoring an address is left
        to the next inspection of the host, because the network may be back in a moment.
        """
        entry.record = entry.record_before_start
        if entry.start_evidence is StartEvidence.PRESUMED:
            entry.set_state(ResourcePhase.STARTED, now_ns)
        elif entry.record is None:
            entry.mark_stopped(now_ns)
        else:
            entry.set_state(ResourcePhase.FAILED, now_ns)
        may_wait = self.exclusive and (self.has_started or self._is_starting_service) and entry.resource.address
        if outcome is not OperationOutcome.LATE and self.phase is GroupPhase.STARTING and not may_wait:
            code = "start-replica-refused" if entry.resource.drbd_resource else "start-not-ready"
            code = SCRIPT_MISSING if outcome is OperationOutcome.NOT_INSTALLED else code
            self.begin_stop(now_ns, AfterStop.RELEASE, code, resource=entry.resource.name)

    def _fail_start(self, now_ns: int, entry: ResourceState) -> None:
        name = entry.resource.name
        entry.failures += 1
        entry.set_state(ResourcePhase.FAILED, now_ns)
        self.failed |= not entry.is_obsolete
        self.log.add("start-failed", "error", "failure", resource=name, detail=entry.detail)
        if self.phase in (GroupPhase.STARTING, GroupPhase.RUNNING):
            self.begin_stop(now_ns, AfterStop.RELEASE, "start-failed", resource=name, detail=entry.detail)

    def _stop_done(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        if event.outcome is OperationOutcome.OK:
            self._record_stopped(now_ns, entry)
            return
        if self.phase is GroupPhase.PROBING:  # the failure has been cleared meanwhile
            return
        if entry.resource.is_notifier:
            self._count_failure("notification-failed", entry)
            self._record_stopped(now_ns, entry)
            return
        entry.failures += 1
        # The last resource stops first. If that stop fails, the outage has not begun yet.
        last = self.resources[-1].resource.name
        self.log.add("stop-failed", "error", "failure", resource=entry.resource.name, detail=event.detail, last=last)
        has_exited = event.outcome is OperationOutcome.FAILED  # as opposed to a timeout
        entry.set_died(entry.stop_evidence is StopEvidence.DIED and has_exited)
        if self.exclusive and not self._may_restart_unstopped(entry) and not entry.lacks_software:
            self._retry_stop(now_ns, entry)
        elif entry.resource.policy.has_status:
            entry.operation = Operation.VERIFY_STOP
        elif has_exited:
            self._record_stopped(now_ns, entry)
        else:
            self._retry_stop(now_ns, entry)

    def _may_restart_unstopped(self, entry: ResourceState) -> bool:
        """True for the recovery of a service that had died. Many init scripts then fail to stop it."""
        return (
            entry.stop_evidence is StopEvidence.DIED and self.phase is GroupPhase.RECOVERING and not entry.is_obsolete
        )

    def _stop_verified(self, now_ns: int, entry: ResourceState, event: OperationFinished) -> None:
        """Decide by the status whether a failed stop is tolerated."""
        outcome = entry.interpret(now_ns, event.outcome)
        entry.set_died(entry.stop_evidence is StopEvidence.DIED and outcome is OperationOutcome.STOPPED)
        is_tolerated = not self.exclusive and outcome in NOT_RUNNING_OUTCOMES  # as in heartbeat's ResourceManager
        is_abandoned = outcome is OperationOutcome.NOT_INSTALLED and self._may_abandon(entry)
        if is_tolerated or entry.lacks_software:
            self._record_stopped(now_ns, entry)
        elif is_abandoned or (not self.exclusive and not entry.has_run):
            # A broken agent must not keep the group from the other nodes.
            self.failed = True
            self._record_stopped(now_ns, entry)
            if self.phase is GroupPhase.RECOVERING:
                self.begin_stop(now_ns, AfterStop.RELEASE, SCRIPT_MISSING if is_abandoned else "probe-failed")
        elif self._may_restart_unstopped(entry):
            entry.set_state(ResourcePhase.STOPPED, now_ns)
            entry.record = RecordStage.STARTING  # a release still needs a stop, but no stop is unfinished
        else:
            self._retry_stop(now_ns, entry)

    def _may_abandon(self, entry: ResourceState) -> bool:
        """True if a resource without an agent would otherwise block the move or recovery of a non-exclusive group."""
        if self.exclusive or entry.is_obsolete or entry.stop_failures < STOP_RETRIES:
            return False
        return self.phase is GroupPhase.RECOVERING or self.after_stop in (AfterStop.RELEASE, AfterStop.YIELD)

    def _record_stopped(self, now_ns: int, entry: ResourceState) -> None:
        """Record a successful stop. If the group was blocked by that resource, its stop continues."""
        entry.mark_stopped(now_ns)
        entry.stop_evidence = StopEvidence.UNVERIFIED
        if self.phase is GroupPhase.BLOCKED and entry.stop_failures:
            self.enter_phase(GroupPhase.STOPPING, now_ns)
        entry.stop_failures = entry.retry_ns = 0

    def _count_failure(self, code: str, entry: ResourceState) -> None:
        """Count and log a failure that begins no outage: that of a probe, or of a notifier such as MailTo."""
        entry.failures += 1
        self._warn(code, entry)

    def _retry_stop(self, now_ns: int, entry: ResourceState) -> None:
        """Schedule another stop attempt, and block the group once STOP_RETRIES is exceeded.

        A precautionary stop is still tried from time to time, so that a standby recovers together with its agent.
        """
        entry.stop_failing_since_ns = entry.stop_failing_since_ns if entry.stop_failures else now_ns
        entry.stop_failures += 1
        entry.set_state(ResourcePhase.FAILED, now_ns)
        is_given_up = self.phase is GroupPhase.BLOCKED and self.is_precautionary_stop
        entry.retry_ns = now_ns + (STANDBY_PROBE_NS if is_given_up else STOP_RETRY_NS)
        if entry.stop_failures > STOP_RETRIES:
            self._block(entry, now_ns)

    def _block(self, entry: ResourceState, now_ns: int) -> None:
        if self.phase is GroupPhase.BLOCKED:
            return
        self.enter_blocked(now_ns, has_run=entry.has_run)
        self.log.add("stop-blocked", "error", "failure", resource=entry.resource.name)

    def enter_blocked(self, now_ns: int, *, has_run: bool) -> None:
        """Give up a stop. `has_run` tells whether what fails to stop was started or seen running on this node."""
        if self.phase in ACTIVE_PHASES:  # applies if an attempt that is still running succeeds
            self.after_stop, self.stop_reason = AfterStop.RELEASE, ("stop-fails", ())
            self.failed |= has_run
            self._require_stops(now_ns)
        self.enter_phase(GroupPhase.BLOCKED, now_ns)

    def record_address_loss(self, ip: str, now_ns: int) -> bool:
        """Record that `ip` was removed externally, so that a running group adds it again.

        Return False if `ip` is not a started address of this group.
        """
        for entry in self.resources:
            if entry.resource.address and entry.resource.address.ip == ip and entry.state is ResourcePhase.STARTED:
                entry.mark_stopped(now_ns)
                self.up_since_ns = 0
                self._invalidate_routes_after(entry, now_ns)
                if self.phase is GroupPhase.RUNNING:
                    self.enter_phase(GroupPhase.STARTING, now_ns)
                return True
        return False


def _next_batch(resources: Iterable[ResourceState], is_done: Callable[[ResourceState], bool]) -> list[ResourceState]:
    """Return the next resources to start or stop: a single resource, or a series of adjacent addresses."""
    due = list(dropwhile(is_done, resources))
    addresses = takewhile(lambda entry: entry.resource.agent == "address", due)
    return [entry for entry in addresses if not is_done(entry)] or due[:1]


RESULT_HANDLERS = {
    Operation.PROBE: GroupLifecycle._probe_done,
    Operation.MONITOR: GroupLifecycle._monitor_done,
    Operation.START: GroupLifecycle._start_done,
    Operation.STOP: GroupLifecycle._stop_done,
    Operation.BEFORE_STOP: GroupLifecycle._status_before_stop_done,
    Operation.VERIFY_STOP: GroupLifecycle._stop_verified,
}
