"""Check the order and timing of actions in a two-node cluster.

Ownership must reach the disk before a start or an announced release, the kernel must block an address once its lease
has ended, and a node must listen for a full deadtime before it declares its peer lost. These checks are part of the
invariants S1, S2, S6, L1, L3 and G, which `checker` lists; G covers the guard (docs/design/addresses.md#guard).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.ownership import DISK_WAIT_NS
from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, MS, SECOND
from hbcore.model.effects import Effect, PersistState, PublishReport, RunOperation
from hbcore.model.heartbeat import OwnershipState

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld
    from tests.support.sim.invariants.checker import OwnerOverlap

GUARD_REBUILD_LIMIT_NS = 100 * MS  # docs/design/addresses.md#repair
MAX_UNSERVED_NS = 3 * SECOND  # how long a group that is reported as running may be unreachable for clients
# Extra time for a group without an address, whose failure only the periodic monitor detects.
MONITOR_DETECTION_NS = DEFAULT_RESOURCE_POLICY.monitor_ns + DEFAULT_RESOURCE_POLICY.status_ns
# Ownership acquired in these ways must be written to disk before a start.
PERSISTED_ACQUISITIONS = frozenset({"S3", "S5", "S8", "F1", "release", "bye"})

NodeGroupKey = tuple[int, str]
OwnershipRecord = tuple[bool, int]  # a flag (assigned or released) and the epoch


class OrderingChecker:
    """The order and timing checks. They report violations by calling `record_violation(invariant, group, text)`."""

    def __init__(self, record_violation: Callable[[str, str, str], None]) -> None:
        self._record_violation = record_violation
        # The latest ownership that was submitted for writing, and when.
        self._requested_writes: dict[NodeGroupKey, tuple[OwnershipRecord, int]] = {}
        self._reported: dict[NodeGroupKey, OwnershipRecord] = {}
        self._unserved_since_ns: dict[NodeGroupKey, int] = {}

    # -- Disk writes come first, for up to 200 ms (docs/design/processes.md#disk-failures) -----------------------------

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case PersistState(_, stored):
                    for stored_group in stored.groups:
                        key = (machine.index, stored_group.name)
                        ownership = (stored_group.assigned, stored_group.epoch)
                        if key not in self._requested_writes or self._requested_writes[key][0] != ownership:
                            self._requested_writes[key] = ownership, machine.now
                case RunOperation(operation="start", group=name):
                    group = engine.state.groups[name]
                    if (
                        group.is_owner
                        and group.ownership.acquired_by in PERSISTED_ACQUISITIONS
                        and not self._is_persisted(machine, name, True, group.ownership.epoch)
                    ):
                        self._record_violation("S6", name, f"{machine.name} started {name} before persisting ownership")
                case PublishReport(report):
                    for group_report in report.groups:
                        self._check_release(
                            machine, engine, group_report.group, group_report.ownership, group_report.epoch
                        )

    def _check_release(
        self, machine: SimMachine, engine: Engine, wire_id: int, ownership: OwnershipState, epoch: int
    ) -> None:
        name = next(group.name for group in engine.state.groups.values() if group.wire_id == wire_id)
        key = (machine.index, name)
        reported = (ownership is OwnershipState.RELEASED, epoch)
        if self._reported.get(key) == reported:
            return
        self._reported[key] = reported
        # Pulse releases groups on behalf of a dead daemon, without writing to disk.
        by_pulse = machine.pulse_core is not None and name in machine.pulse_core.released_epochs
        if reported[0] and not by_pulse and not self._is_persisted(machine, name, False, epoch):
            self._record_violation("S6", name, f"{machine.name} released {name} before persisting the release")

    def _is_persisted(self, machine: SimMachine, name: str, assigned: bool, epoch: int) -> bool:
        """True if the ownership is on disk, or its write failed on a full disk or has taken `DISK_WAIT_NS`."""
        if any(
            (stored.name, stored.assigned, stored.epoch) == (name, assigned, epoch)
            for stored in machine.kernel.stored.groups
        ):
            return True
        ownership, at_ns = self._requested_writes.get((machine.index, name), ((False, -1), 0))
        return ownership == (assigned, epoch) and (machine.disk_full or machine.now - at_ns >= DISK_WAIT_NS)

    # -- Timing --------------------------------------------------------------------------------------------------------

    def check_start_delay(self, machine: SimMachine, run: RunOperation, requested_ns: int) -> None:
        """Check S2: a start that is executed now was requested at most one lease time ago."""
        delay_ns = machine.now - requested_ns
        if delay_ns > machine.lease.lease_ns:
            self._record_violation(
                "S2", run.group, f"{machine.name} started {run.resource.name} {delay_ns // MS} ms after the request"
            )

    def check_peer_lost(self, machine: SimMachine) -> None:
        """Check L3: a machine declares its peer lost no sooner than a deadtime after its own last long freeze."""
        awake_ns = machine.world.now - machine.thawed_ns
        if awake_ns < machine.lease.deadtime_ns * 99 // 100:
            self._record_violation(
                "L3", "", f"{machine.name} declared its peer unreachable {awake_ns // MS} ms after its own stall"
            )

    def check_overlap_ends(self, world: SimWorld, overlap: OwnerOverlap, limit_ns: int) -> None:
        """Check that a tolerated split brain ends within `limit_ns` once both nodes are healthy and in contact (S1)."""
        healthy = all(
            machine.awake and machine.engine is not None and not machine.daemon_hung and not machine.pulse_suspended
            for machine in world.machines
        )
        if (
            overlap.until_ns
            or not overlap.gap
            or not healthy
            or not all(world.network.has_heartbeat_path(source, 1 - source) for source in (0, 1))
        ):
            overlap.reconnected_ns = 0
        elif not overlap.reconnected_ns:
            overlap.reconnected_ns = world.now
        elif world.now - overlap.reconnected_ns > limit_ns:
            self._record_violation(
                "S1", overlap.group, f"{overlap.group} is still active on both nodes after {overlap.gap} ended"
            )
            overlap.gap = ""

    # -- The guard -----------------------------------------------------------------------------------------------------

    def on_gate_updated(self, machine: SimMachine, renewal: LeaseRenewal) -> None:
        """Check that the kernel blocks the group's addresses at most `token_ns` after the renewed lease ends (G)."""
        excess_ns = machine.kernel.gates[renewal.group] - renewal.until_ns
        if excess_ns > machine.lease.token_ns:
            self._record_violation(
                "G", renewal.group, f"{machine.name}: the gate outlives its lease by {excess_ns // MS} ms"
            )

    def on_guard_flushed(self, machine: SimMachine) -> None:
        """Schedule a check that pulse reinstalls the flushed nftables guard within `GUARD_REBUILD_LIMIT_NS` (G)."""
        world = machine.world
        pulse = machine.pulse
        has_gated_lease = pulse is not None and any(lease.spec.gated for lease in pulse.core.leases.by_group.values())
        if not has_gated_lease or not machine.awake or not machine.kernel.supports_guard:
            return

        def check_rebuilt() -> None:
            stalled = not machine.awake or world.now - machine.thawed_ns < GUARD_REBUILD_LIMIT_NS
            if machine.pulse is pulse and not stalled and not machine.kernel.guard_installed:
                self._record_violation(
                    "G", "", f"{machine.name}: the guard was not rebuilt within {GUARD_REBUILD_LIMIT_NS // MS} ms"
                )

        world.schedule(GUARD_REBUILD_LIMIT_NS, check_rebuilt)

    def check_serving(self, machine: SimMachine) -> None:
        """Check L1: a group that the machine reports as running is really active."""
        world = machine.world
        engine = machine.engine
        for group in engine.state.groups.values() if engine is not None else ():
            key = (machine.index, group.name)
            running = group.phase is GroupPhase.RUNNING and machine.awake and not machine.daemon_hung
            if not running or world.is_active(machine, group.name):
                self._unserved_since_ns.pop(key, None)
            elif world.now - self._unserved_since_ns.setdefault(
                key, world.now
            ) > MAX_UNSERVED_NS + MONITOR_DETECTION_NS * (not group.address_probe.ips):
                self._record_violation(
                    "L1", group.name, f"{machine.name} reports {group.name} as running, but it is not serving"
                )
                del self._unserved_since_ns[key]
