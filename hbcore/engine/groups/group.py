"""One resource group on this node: its definitions, its host environment and the parts that hold its state."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.groups.blockers import NETWORK_PROBLEMS, SCRIPT_MISSING, Blocker
from hbcore.engine.groups.checks import GroupChecks
from hbcore.engine.groups.failback import FailbackLimiter
from hbcore.engine.groups.hooks import GroupHooks
from hbcore.engine.groups.lifecycle import GroupLifecycle, GroupPhase
from hbcore.engine.groups.log_buffer import GroupLog, abbreviate_names
from hbcore.engine.groups.ownership import Ownership, TakeoverClaim
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.groups.resource_state import NOT_RUNNING_OUTCOMES, Operation, ResourcePhase, ResourceState
from hbcore.engine.groups.vote import ElectionState
from hbcore.model.config import SECOND, CheckDef, GroupDef, Hook, SourceLocation
from hbcore.model.effects import GroupRecord, StoredGroup
from hbcore.model.events import RUNNING_OUTCOMES, CheckChanged, GroupEnvironment, OperationFinished, OperationOutcome
from hbcore.model.group_change import has_same_resources, hash_services, must_replace_addresses
from hbcore.model.heartbeat import GroupRunState, OwnershipState, compute_group_id
from hbcore.model.override import Override

CONFLICT_EXPIRY_NS = 10 * SECOND  # a conflict ends when the foreign host has not been seen for this long


class AddressConflict(Struct):
    """The latest sighting of another host that uses one of the group's addresses."""

    at_ns: int = 0  # 0 if there has never been a conflict
    mac: str = ""  # colon-separated hexadecimal


class AcceptedRestart(Struct):
    """An operator's restart that this node has accepted (`hbcore.engine.operator.restart`)."""

    request_id: tuple[int, ...]  # see `RestartOverride`
    first_service: str  # it and the services after it are restarted
    after_seq: int  # the state write that must succeed before it begins
    accepted_ns: int
    begun_ns: int = 0  # 0 until it has begun


@dataclass(slots=True)
class Group:
    """All state of one resource group on this node. It is changed by `hbcore.engine.controller`."""

    definition: GroupDef  # `configured`, but with the old resources until the obsolete ones have stopped
    deadtime_ns: int
    configured: GroupDef  # the definition in the committed configuration, or the last one if the group is removed
    wire_id: int  # identifies the group in heartbeats: the CRC-32 of its name
    digest: int  # digest of `configured`
    log: GroupLog
    lifecycle: GroupLifecycle
    address_probe: AddressProbe
    ownership: Ownership = field(default_factory=Ownership)
    failback: FailbackLimiter = field(default_factory=FailbackLimiter)
    checks: GroupChecks = field(default_factory=GroupChecks)
    replicas: tuple[Replica, ...] = ()  # one for each DRBD resource of `definition`
    hooks: GroupHooks = field(default_factory=GroupHooks)
    claim: TakeoverClaim = field(default_factory=TakeoverClaim)
    election: ElectionState = field(default_factory=ElectionState)  # used only where a majority decides ownership
    conflict: AddressConflict = field(default_factory=AddressConflict)
    environment: GroupEnvironment = field(
        default_factory=lambda: GroupEnvironment("", problem=Blocker.HOST_NOT_INSPECTED)
    )
    restart: AcceptedRestart | None = None
    cleanup_version: int = 0  # version of the last `hbctl group cleanup` that was applied
    decision: str = ""  # the last matching row of the two-node decision table, or the state of the vote
    # The peer has been lost for so long, with connectivity OK, that it cannot be taking over (row O7).
    settled: bool = False
    in_outage: bool = False  # it has not served since an unplanned loss (hbcore.engine.policy.interruption)
    last_active_ns: int = 0  # when it was last seen active on any node, or waiting for a group that was moving
    isolated_since_ns: int = 0  # since when this node has reached no other host; 0 if it reaches one
    network_lost_ns: int = 0  # since when an interface has had no carrier, or an address no place; otherwise 0
    fault_since_ns: int = 0  # since when `GroupReport.faulty` has applied; 0 if it does not
    stray_address: bool = False  # one of its addresses was seen on this host while the group was stopped here
    slow_stop_ns: int = 0  # duration of the last stop if it exceeded the stop allowance, otherwise 0
    needs_reset: bool = False  # its stop has failed, and the watchdog is to reset this node
    idle_until_ns: int = 0  # until then only new input can change a decision (hbcore/engine/idle_groups.py)
    # Majority mode: it is known on which servers the resources may be running (hbcore.engine.policy.majority).
    is_located: bool = False
    maintenance_version: int = 0  # while frozen, the version of the maintenance override that has been applied
    maintenance_seq: int = 0  # the state write that records the latest change of `frozen`
    written_home: Override | None = None  # the home in the latest state write (hbcore.engine.policy.home)
    home_seq: int = 0  # the first state write that contained it
    written_record: GroupRecord | None = None  # the last `WriteRecord`, unless that erased the record
    sharing_groups: tuple[str, ...] = ()  # the other groups that are configured with one of its services
    primaries: tuple[str, ...] = ()  # the groups before which it stops (hbcore.engine.policy.dependents)
    # Changes of the configuration (hbcore.engine.reconcile).
    configured_ns: int = 0  # when the configuration was last loaded
    is_removed: bool = False  # the configuration no longer has the group

    @classmethod
    def from_definition(cls, definition: GroupDef, deadtime_ns: int) -> Group:
        """Create a group whose resources have not been probed yet."""
        log = GroupLog(definition.name)
        group = cls(
            definition,
            deadtime_ns,
            definition,
            compute_group_id(definition.name),
            definition.digest(),
            log,
            GroupLifecycle(log, resources=[ResourceState(resource) for resource in definition.resources]),
            AddressProbe((), deadtime_ns),
        )
        group.configure(definition, 0)
        return group

    # -- Definitions ---------------------------------------------------------------------------------------------------

    def configure(self, definition: GroupDef, now_ns: int) -> None:
        """Note a committed definition, and apply all of it that needs no operation."""
        if hash_services(definition) != hash_services(self.configured):
            self.is_located = False
        self.configured = strip_check_locations(definition)
        self.digest = definition.digest()
        self.configured_ns = now_ns
        if self.is_removed and self.phase is GroupPhase.IDLE:  # it has not been watched since its removal
            for entry in self.lifecycle.resources:
                entry.postpone_probe(now_ns)
        self.is_removed = False
        self.hooks.use_definitions(definition.hooks)
        if has_same_resources(self.definition, definition):
            self._use_definition(self.configured, now_ns)
        else:
            self._use_definition(_keep_resources(self.definition, self.configured), now_ns)

    def mark_removed(self, servers: tuple[str, ...], now_ns: int) -> None:
        """Note that the configuration no longer has the group, and drop its references to other groups and nodes."""
        servers = tuple(node for node in servers if not self.definition.excludes(node))
        self.configured = replace(
            self.definition, prefer=servers, runs_with=(), prefers_apart=(), starts_after=(), checks=()
        )
        self._use_definition(self.configured, now_ns)
        self.is_removed = True
        self.sharing_groups = ()

    def switch_definition(self, now_ns: int) -> None:
        """Use the configured resources. The obsolete ones must have stopped."""
        if must_replace_addresses(self.definition, self.configured) and self.lifecycle.opened_ns:
            self.lifecycle.opened_ns = now_ns  # a new lease, with new gates and without a grace period
        self._use_definition(self.configured, now_ns)

    def _use_definition(self, definition: GroupDef, now_ns: int) -> None:
        """Make `definition` the active one. Unchanged resources, checks and replicas keep their state.

        Other resources start only after the host has been inspected for them. This ensures that the addresses known to
        pulse and to the nftables guard always match what is running.
        """
        if not has_same_resources(self.definition, definition):
            self.environment = replace(self.environment, problem=Blocker.HOST_NOT_INSPECTED)
        self.definition = definition
        self.lifecycle.exclusive = definition.exclusive
        self.lifecycle.use_resources(definition.resources, now_ns)
        self.checks.use_definitions(definition.checks)
        self.checks.start_timer(now_ns)
        known = {replica.name: replica for replica in self.replicas}
        self.replicas = tuple(known.get(name) or Replica(name) for name in definition.drbd_resources)
        ips = tuple(address.ip for address in definition.addresses)
        if ips != self.address_probe.ips:
            self.address_probe = AddressProbe(ips, self.deadtime_ns)

    @property
    def definitions(self) -> tuple[GroupDef, ...]:
        """The definitions under which the group may run on this node, the active one first."""
        return self.definition, self.configured

    @property
    def is_current(self) -> bool:
        """True if the active definition is the configured one."""
        return self.definition is self.configured or self.definition == self.configured

    @property
    def is_applied(self) -> bool:
        """True if the configuration has the group, and its obsolete resources have stopped on this node."""
        return self.is_current and not self.is_removed

    @property
    def is_reconciling(self) -> bool:
        """True until nothing remains of a change but ordinary probes and starts."""
        return not self.is_applied or self.lifecycle.has_deferred

    @property
    def stays_up(self) -> bool:
        """True if the group counts as starting only because an edit adds or removes resources."""
        is_edited = 0 < self.lifecycle.up_since_ns <= self.configured_ns  # it was up when the edit arrived
        return is_edited and self.lifecycle.run_state is GroupRunState.STARTING

    # -- Properties ----------------------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        return self.definition.name

    @property
    def phase(self) -> GroupPhase:
        return self.lifecycle.phase

    @property
    def is_owner(self) -> bool:
        return self.ownership.is_owner

    @property
    def has_kept_running(self) -> bool:
        """True if the probe found all resources running, and the cluster was already managing them."""
        return self.phase is GroupPhase.FOUND and self.lifecycle.is_managed and self.lifecycle.fully_running

    @property
    def frozen(self) -> bool:
        """True while this node leaves the group alone, because it is in maintenance. It then has no owner or lease."""
        return self.phase is GroupPhase.MAINTENANCE

    @property
    def exclusive(self) -> bool:
        """True if the group must never run on two nodes at once."""
        return self.definition.exclusive

    @property
    def gated(self) -> bool:
        """True if the kernel guard blocks the group's addresses when the lease expires.

        The guard is a set of nftables rules. It never applies to exclusive groups, which keep running if hbcored fails
        (docs/design/addresses.md#guard).
        """
        return self.definition.is_gated

    @property
    def io_suspended(self) -> bool:
        """True if DRBD has suspended I/O on one of the group's volumes, so that its services hang."""
        return any(replica.reported.suspended for replica in self.replicas)

    def iter_checked_resources(self) -> Iterator[tuple[ResourceState, CheckDef]]:
        """Yield the started resources whose health checks should run, each with its check.

        A service is not at fault while its I/O is suspended, or until the addresses of an expired lease are restored.
        """
        if self.io_suspended or self.phase is GroupPhase.SUSPENDED:
            return
        for entry in self.lifecycle.resources:
            if entry.state is ResourcePhase.STARTED:
                if entry.resource.check is not None:
                    yield entry, entry.resource.check
            elif entry.resource.address and self.phase is GroupPhase.STARTING:
                return

    @property
    def holds_lease(self) -> bool:
        """True if pulse must keep a lease for the group, because its resources may be running on this node.

        That is the case if the group is owned here and not idle, or if it was found running and has no owner here yet.
        """
        if self.is_owner:
            return self.phase is not GroupPhase.IDLE
        return self.phase is GroupPhase.FOUND or (self.phase is GroupPhase.CLAIMING and self.lifecycle.has_instance)

    @property
    def ownership_state(self) -> OwnershipState:
        """The ownership advertised in heartbeats. A released group shows as held while its state write is pending."""
        if self.is_owner or self.ownership.release_after_seq or self.phase is GroupPhase.FOUND:
            return OwnershipState.HOLDS
        if self.frozen and self.lifecycle.run_state in (GroupRunState.STARTING, GroupRunState.STARTED):
            return OwnershipState.HOLDS
        if self.phase is GroupPhase.CLAIMING:
            return OwnershipState.CLAIMS
        return OwnershipState.RELEASED if self.ownership.released else OwnershipState.NONE

    # -- Persistence ---------------------------------------------------------------------------------------------------

    def to_stored(self) -> StoredGroup:
        """Return the state that must survive a restart of the daemon. Only exclusive groups store their vote."""
        ownership, failback = self.ownership, self.failback
        return StoredGroup(
            self.name,
            ownership.epoch,
            ownership.assigned,
            self.lifecycle.failed,
            failback.history_s,
            failback.manual,
            (self.election.vote or self.election.unlisted_node) if self.exclusive else "",
            self.election.incarnation if self.exclusive else 0,
            self.lifecycle.failed_earlier,
            hash_services(self.configured) if self.is_located else None,
            hook_state=self.hooks.stored_state,
            failed_hooks=self.hooks.failed,
            frozen=self.frozen,
            peer_protected=any(replica.peer_protected for replica in self.replicas),
            replicas_disconnected=bool(self.replicas) and all(one.is_disconnected_and_current for one in self.replicas),
            failed_before_restart=self.lifecycle.failed_before_restart,
        )

    def take_changed_record(self) -> GroupRecord | None:
        """Return the record of the resources that may be running, if it has changed since the last call."""
        record = GroupRecord(self.definition, self.lifecycle.records, self.primaries)
        current = record if record.resources else None
        if current == self.written_record:
            return None
        self.written_record = current
        return record

    def restore(
        self, stored: StoredGroup, record: GroupRecord | None, hooks: tuple[Hook, ...], *, resumed: bool
    ) -> None:
        """Restore the state saved by `to_stored`. Restored ownership is unconfirmed.

        Args:
            stored: The saved state.
            record: What earlier daemons have left running since the machine booted, if anything. The group must have
                been created from its definition.
            hooks: The configured hooks.
            resumed: This daemon directly replaces one that just exited.
        """
        self.ownership = Ownership(stored.epoch, stored.assigned)
        self.failback = FailbackLimiter(stored.failbacks, stored.manual_failback)
        if self.exclusive:
            self.election.vote, self.election.incarnation = stored.vote, stored.vote_incarnation
        self.lifecycle.failed_before_restart = stored.failed_before_restart if resumed else stored.failed
        self.lifecycle.failed_earlier = stored.failed_earlier or (stored.failed and not resumed)
        if hooks:
            self.hooks.restore(stored, hooks, self.log, resumed=resumed)
        if record is not None:
            self.written_record = record
            self.primaries = record.primaries
            self.lifecycle.restore_records(record.resources)
        for replica in self.replicas:
            # A peer that is still connected may be reconfigured while hbcored is stopped here
            # (docs/design/storage.md#gap-h8).
            replica.peer_protected = stored.peer_protected and (resumed or stored.replicas_disconnected)
        self.in_outage = stored.assigned and record is None and not resumed  # the machine went down as the owner
        if stored.frozen:
            self.lifecycle.enter_phase(GroupPhase.MAINTENANCE, 0)
        if resumed:
            self.lifecycle.failed = stored.failed
            self.is_located = stored.located_services == hash_services(self.configured)

    # -- Events --------------------------------------------------------------------------------------------------------

    def record_environment(self, environment: GroupEnvironment, now_ns: int) -> None:
        """Record the result of an inspection of the host.

        The ping target is found through the node's own address, and so vanishes with it. The last one is kept until
        the network is back. Without it, an owner that has lost everything would never notice that it is isolated.
        """
        is_lost = bool(environment.no_carrier) or environment.problem in NETWORK_PROBLEMS
        if is_lost and not environment.ping_target:
            environment = replace(environment, ping_target=self.environment.ping_target)
        self.environment = environment
        self.network_lost_ns = (self.network_lost_ns or now_ns) if is_lost else 0
        self.stray_address = environment.has_address and self.lifecycle.stopped

    def record_result(self, now_ns: int, event: OperationFinished) -> bool:
        """Record the result of a resource operation or hook. Return False if it is not pending in this group."""
        if self.hooks.record_result(event, self.log):
            return True
        if self._is_status_inconclusive(now_ns, event):
            event = replace(event, outcome=OperationOutcome.REMOTE_UNRESPONSIVE)
        if not self.lifecycle.record_result(now_ns, event):
            return False
        if event.outcome is OperationOutcome.NOT_READY:
            self.environment = replace(self.environment, problem=Blocker.HOST_NOT_INSPECTED)
        elif event.outcome is OperationOutcome.NOT_INSTALLED and not self.environment.problem:
            self.environment = replace(self.environment, problem=SCRIPT_MISSING)
        return True

    def _is_status_inconclusive(self, now_ns: int, event: OperationFinished) -> bool:
        """True if a monitor or probe failed because DRBD had suspended I/O, or because its role could not be read.

        A restart would hang as well, or end in a stop that cannot be verified, and so in fencing.
        """
        if not self.replicas or event.outcome in RUNNING_OUTCOMES:
            return False
        if event.outcome in NOT_RUNNING_OUTCOMES and self.phase is not GroupPhase.RUNNING:
            return False
        was_suspended = any(replica.was_suspended_since(now_ns - event.duration_ns) for replica in self.replicas)
        return any(
            was_suspended or (entry.resource.drbd_resource and event.outcome is OperationOutcome.UNKNOWN)
            for entry in self.lifecycle.resources
            if entry.op == event.op and entry.operation in (Operation.MONITOR, Operation.PROBE)
        )

    def record_check_result(self, now_ns: int, event: CheckChanged) -> None:
        """Record a change in a health check of the group or of one of its resources."""
        if not event.resource:
            self.checks.record_result(event, self.log, now_ns)
        elif not self.io_suspended:  # the check restarts when I/O resumes
            self.lifecycle.record_check_result(now_ns, event)

    def record_takeover(self, lost_owner: str) -> None:
        """Record that this node has acquired the group from a lost node. The log event triggers an alert.

        A node that has lost its state file must claim the groups that it runs. That interrupts nothing, whereas the
        event would begin an outage in the report.
        """
        if not (self.lifecycle.is_managed and self.lifecycle.fully_running):
            self.log.add("taken-over", "warning", "move", peer=lost_owner)

    def record_conflict(self, now_ns: int, mac: bytes) -> None:
        """Record that the host with address `mac` uses one of the group's addresses.

        Only the start of a conflict is logged. The alarm stays active for as long as the conflict lasts.
        """
        mac_text = mac.hex(":")
        if mac_text != self.conflict.mac or now_ns - self.conflict.at_ns >= CONFLICT_EXPIRY_NS:
            code, args = self.conflict_message
            self.log.add(code, "error", "failure", mac=mac_text, **args)
        self.conflict = AddressConflict(now_ns, mac_text)

    @property
    def conflict_message(self) -> tuple[str, dict[str, str]]:
        """The message code and arguments that describe an address conflict.

        An LVS director has its own message: its real servers also carry the addresses, so the likely cause is a
        misconfigured real server, which affects all of the addresses.
        """
        ips = self.address_probe.ips
        if not self.definition.is_director:
            return "vip-conflict", {"ip": abbreviate_names(ips)}
        return "vip-conflict-director", {"ip": abbreviate_names(ips), "address": next(iter(ips), "")}


def _keep_resources(active: GroupDef, configured: GroupDef) -> GroupDef:
    """Return `configured` with the resources and the protection of `active`. Those in both get their new settings."""
    successors = {resource.identity: resource for resource in configured.resources}
    resources = (replace(successors.get(old.identity, old), name=old.name) for old in active.resources)
    return replace(configured, resources=tuple(resources), exclusive=active.exclusive, guard=active.guard)


def strip_check_locations(definition: GroupDef) -> GroupDef:
    """Return the definition without the line numbers of its checks, so that moving one does not discard its result."""

    def strip(check: CheckDef) -> CheckDef:
        return replace(check, location=SourceLocation(""))

    resources = (replace(item, check=strip(item.check)) if item.check else item for item in definition.resources)
    return replace(definition, checks=tuple(map(strip, definition.checks)), resources=tuple(resources))
