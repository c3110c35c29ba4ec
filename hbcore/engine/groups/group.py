"""One resource group on this node: its definitions, its host environment and the parts that hold its state."""

from __future__ import annotations

import zlib
from dataclasses import dataclass, field

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.checks import GroupChecks
from hbcore.engine.groups.failback import FailbackLimiter
from hbcore.engine.groups.hooks import GroupHooks
from hbcore.engine.groups.lifecycle import GroupLifecycle, GroupPhase
from hbcore.engine.groups.log_buffer import GroupLog, abbreviate_names
from hbcore.engine.groups.ownership import Ownership, TakeoverClaim
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.groups.resource_state import NOT_RUNNING_OUTCOMES, Operation
from hbcore.engine.groups.vote import ElectionState
from hbcore.model.config import RELATIONS, SECOND, GroupDef
from hbcore.model.effects import GroupRecord, StoredGroup
from hbcore.model.events import RUNNING_OUTCOMES, CheckChanged, GroupEnvironment, OperationFinished, OperationOutcome
from hbcore.model.heartbeat import GroupRunState, OwnershipState

CONFLICT_EXPIRY_NS = 10 * SECOND  # a conflict ends when the foreign host has not been seen for this long


class AddressConflict(Struct):
    """The latest sighting of another host that uses one of the group's addresses."""

    at_ns: int = 0  # 0 if there has never been a conflict
    mac: str = ""  # colon-separated hexadecimal


class AcceptedRestart(Struct):
    """An operator's restart that this node has accepted (`hbcore.engine.operator.restart`)."""

    token: str  # identifies the request
    first_service: str  # it and the services after it are restarted
    after_seq: int  # the state write that must succeed before it begins
    accepted_ns: int
    begun_ns: int = 0  # 0 until it has begun


@dataclass(slots=True)
class Group:
    """All state of one resource group on this node. It is changed by `hbcore.engine.controller`."""

    definition: GroupDef  # the active definition, which may lag behind `configured`
    deadtime_ns: int
    configured: GroupDef  # the definition in this node's configuration
    wire_id: int  # identifies the group in heartbeats: the CRC-32 of its name
    digest: int  # digest of `configured`
    log: GroupLog
    lifecycle: GroupLifecycle
    address_probe: AddressProbe
    ownership: Ownership = field(default_factory=Ownership)
    failback: FailbackLimiter = field(default_factory=FailbackLimiter)
    checks: GroupChecks = field(default_factory=GroupChecks)
    replicas: tuple[Replica, ...] = ()  # one for each DRBD resource of `definition`
    hooks: GroupHooks = field(default_factory=GroupHooks)  # always those of `configured`
    claim: TakeoverClaim = field(default_factory=TakeoverClaim)
    election: ElectionState = field(default_factory=ElectionState)  # used only where a majority decides ownership
    conflict: AddressConflict = field(default_factory=AddressConflict)
    environment: GroupEnvironment = field(
        default_factory=lambda: GroupEnvironment("", problem=Blocker.HOST_NOT_INSPECTED)
    )
    last_shared: GroupDef | None = None  # the last definition that both nodes had in common
    restart: AcceptedRestart | None = None
    cleared_version: int = 0  # version of the last `hbctl group cleanup` that was applied
    decision: str = ""  # the last matching row of the two-node decision table, or the state of the vote
    # The peer has been lost for so long, with connectivity OK, that it cannot be taking over (row O7).
    settled: bool = False
    # The owner is lost, but this node may not take over yet (hbcore.engine.policy.delayed_takeover).
    takeover_delayed: bool = False
    isolated_since_ns: int = 0  # since when this node has reached no other host; 0 if it reaches one
    carrier_lost_ns: int = 0  # since when one of the group's interfaces has had no carrier; 0 if all have one
    stray_address: bool = False  # one of its addresses was seen on this host while the group was stopped here
    slow_stop_ns: int = 0  # duration of the last stop if it exceeded the stop allowance, otherwise 0
    idle_until_ns: int = 0  # until then only new input can change a decision (hbcore/engine/idle_groups.py)
    # Majority mode: names of the resources whose location is known for every server (hbcore.engine.policy.majority).
    located_resources: tuple[str, ...] = ()
    maintenance_version: int = 0  # while frozen, the version of the maintenance override that has been applied
    maintenance_seq: int = 0  # the state write that records the latest change of `frozen`
    written_record: GroupRecord | None = None  # the last `WriteRecord`, unless that erased the record
    sharing_groups: tuple[str, ...] = ()  # the other groups that are configured with one of its services

    @classmethod
    def from_definition(cls, definition: GroupDef, deadtime_ns: int) -> Group:
        """Create a group whose resources have not been probed yet."""
        log, wire_id = GroupLog(definition.name), zlib.crc32(definition.name.encode())
        group = cls(
            definition,
            deadtime_ns,
            definition,
            wire_id,
            definition.digest(),
            log,
            GroupLifecycle(log),
            AddressProbe((), deadtime_ns),
        )
        group.use_definition(definition)
        return group

    def use_definition(self, definition: GroupDef) -> None:
        """Make `definition` the active one. Unchanged resources keep their state.

        The host environment was inspected for the previous definition, so starts are blocked until it is inspected
        again. This ensures that the addresses known to pulse and to the nftables guard always match what is running.
        """
        self.definition = definition
        self.lifecycle.exclusive = definition.exclusive
        self.lifecycle.use_resources(definition.resources)
        self.checks.use_definitions(definition.checks)
        known = {replica.name: replica for replica in self.replicas}
        self.replicas = tuple(known.get(name) or Replica(name) for name in definition.drbd_resources)
        self.address_probe = AddressProbe(tuple(address.ip for address in definition.addresses), self.deadtime_ns)
        self.environment = replace(self.environment, problem=Blocker.HOST_NOT_INSPECTED)

    @property
    def definitions(self) -> tuple[GroupDef, ...]:
        """All definitions under which the group may run on this node, the active one first."""
        return tuple(
            definition for definition in (self.definition, self.configured, self.last_shared) if definition is not None
        )

    def is_located(self, definition: GroupDef) -> bool:
        """True if, for every resource of `definition`, it is known on which nodes it may be running.

        Only majority mode tracks this, in `located_resources`.
        """
        return all(resource.name in self.located_resources for resource in definition.resources)

    # -- Properties ----------------------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        return self.definition.name

    @property
    def is_current(self) -> bool:
        """True if the definition in use is the one in this node's configuration, so that no edit is pending."""
        return self.definition is self.configured or self.definition == self.configured

    @property
    def resource_keys(self) -> frozenset[str]:
        """The keys of the resources in the active and in the configured definition."""
        return self.definition.resource_keys | self.configured.resource_keys

    @property
    def phase(self) -> GroupPhase:
        return self.lifecycle.phase

    @property
    def is_owner(self) -> bool:
        return self.ownership.is_owner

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
        (safety.md 6).
        """
        return self.definition.is_gated

    @property
    def io_suspended(self) -> bool:
        """True if DRBD has suspended I/O on one of the group's volumes, so that its services hang."""
        return any(replica.reported.suspended for replica in self.replicas)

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
        active_definition = None if self.is_current else self.definition
        ownership, failback = self.ownership, self.failback
        return StoredGroup(
            self.name,
            ownership.epoch,
            ownership.assigned,
            self.lifecycle.failed,
            failback.history_s,
            failback.manual,
            self.last_shared,
            active_definition,
            (self.election.vote or self.election.unlisted_node) if self.exclusive else "",
            self.election.incarnation if self.exclusive else 0,
            self.lifecycle.failed_earlier,
            self.located_resources,
            hook_state=self.hooks.stored_state,
            failed_hooks=self.hooks.failed,
            frozen=self.frozen,
            peer_protected=any(replica.peer_protected for replica in self.replicas),
            unverified_replicas=tuple(replica.name for replica in self.replicas if replica.unverified),
            failed_before_restart=self.lifecycle.failed_before_restart,
        )

    def take_changed_record(self) -> GroupRecord | None:
        """Return the record of the resources that may be running, if it has changed since the last call."""
        record = GroupRecord(self.definition, self.lifecycle.records)
        current = record if record.resources else None
        if current == self.written_record:
            return None
        self.written_record = current
        return record

    def restore(self, stored: StoredGroup, record: GroupRecord | None, *, resumed: bool) -> None:
        """Restore the state saved by `to_stored`. Restored ownership is unconfirmed.

        Args:
            stored: The saved state.
            record: What earlier daemons have left running since the machine booted, if anything.
            resumed: This daemon directly replaces one that just exited.
        """
        self.ownership = Ownership(stored.epoch, stored.assigned)
        self.failback = FailbackLimiter(stored.failbacks, stored.manual_failback)
        self.last_shared = stored.last_shared and self.adapt_definition(stored.last_shared, self.configured)
        if self.exclusive:
            self.election.vote, self.election.incarnation = stored.vote, stored.vote_incarnation
        self.lifecycle.failed_before_restart = stored.failed_before_restart if resumed else stored.failed
        self.lifecycle.failed_earlier = stored.failed_earlier or (stored.failed and not resumed)
        if self.configured.hooks:
            self.hooks.restore(stored, self.configured.hooks, self.log, resumed=resumed)
        # Running resources must be monitored and stopped with the definition that started them.
        if (resumed or stored.frozen) and stored.active_definition is not None:
            self.use_definition(self.adapt_definition(stored.active_definition, self.configured))
        if record is not None:
            self._restore_record(record)
        for replica in self.replicas:
            replica.unverified = replica.name in stored.unverified_replicas
        if stored.frozen:
            self.lifecycle.enter_phase(GroupPhase.MAINTENANCE, 0)
        if resumed:
            self.lifecycle.failed = stored.failed
            for replica in self.replicas:  # the peer may have failed just before this daemon started
                replica.peer_protected = stored.peer_protected
            names = {resource.name for resource in (*self.definition.resources, *self.configured.resources)}
            self.located_resources = tuple(name for name in stored.located_resources if name in names)

    def _restore_record(self, record: GroupRecord) -> None:
        """Restore the resources' records, and the definition that started them if the active one lacks any of them."""
        self.written_record = record
        identities = {resource.name: resource.identity for resource in record.definition.resources}
        unmatched = list(self.definition.resources)
        renamed = []  # a name can depend on the resource's position
        for entry in record.resources:
            match = next((resource for resource in unmatched if resource.identity == identities[entry.name]), None)
            if match is None:
                self.use_definition(self.adapt_definition(record.definition, self.configured))
                self.lifecycle.restore_records(record.resources)
                return
            unmatched.remove(match)
            renamed.append(replace(entry, name=match.name))
        self.lifecycle.restore_records(renamed)

    @staticmethod
    def adapt_definition(stored: GroupDef, configured: GroupDef) -> GroupDef:
        """Return a stored definition without the nodes and constraints that the configuration no longer has.

        If the set of nodes has changed, the configured preference order replaces the stored one. The group's health
        checks and `all_fail` are always the configured ones, because stopping a resource does not depend on them.
        """
        prefer = stored.prefer if set(stored.prefer) == set(configured.prefer) else configured.prefer
        constraints = {
            kind: tuple(name for name in getattr(stored, kind) if name in getattr(configured, kind))
            for kind in RELATIONS
        }
        return replace(stored, prefer=prefer, checks=configured.checks, all_fail=configured.all_fail, **constraints)

    # -- Events --------------------------------------------------------------------------------------------------------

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
        """Record that this node has acquired the group from a lost node. The log event triggers an alert."""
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
