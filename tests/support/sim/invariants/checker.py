"""Check the invariants of a two-node run against the ground truth, and count rare events for coverage.

    S1  A group is active on at most one node.
    S2  A node acquires ownership only by a valid rule, and starts resources only as the owner.
    S6  A stored epoch never decreases, and ownership is written to disk before it is used or released.
    S7  Memory use and the number of effects per step are bounded.
    S8  Replayed and forged heartbeats change nothing.
    L1  A group that a healthy node could serve is served within a time limit.
    L2  Nothing moves in a stable cluster, and failback does not happen too early.
    L3  A live peer is not declared lost.
    L4  A group does not stay on a node where a health check fails while a healthy node is eligible (`health_checks`).
    D   DRBD loses no acknowledged write (see `replication`).
    M   A group with manual failover changes nodes only on a command (see `manual_failover`).
    O   Services start in order, dependents stop first, and an idle group has stopped completely (see `start_order`).
    K   Hooks run in a valid sequence (see `hooks`).
    G   A gate closes with its lease, and a flushed guard is rebuilt.

Random runs of every cluster size add these, through `enable_strict_checks`:

    I   After every step, a group's phase, ownership, lease, resource states and flags agree (see `group_state`).
    A   An address answers on at most one node, in any group or version (see `addresses`).
    P   A group that the operator has stopped does not start, nor does any on a node in standby (see `commands`).
    C   A failed move is not repeated, and no maintenance ends without a probe of each server (see `outcomes`).
    W   An owner monitors its running services (see `monitoring`).
    F   Every automatic fence and every watchdog reset has a cause, and no nodes fence each other (see `fences`).
    B   No lease outlasts the wait of the peers, and no node that was heard again counts as off (see `beliefs`).
    L1  No group stays down while the machines, the network and the operator permit it to run (see `liveness`).
    L5  Steps, state writes, starts and stops do not repeat without a cause (see `livelock`).

`HealthObserver` adds R1 and R2: the status shows real obstacles, and advises no refused command (see `explanations`).

Only a protection gap (docs/design/index.md#protection-gaps) excuses a second owner, and only while its conditions
really hold or shortly after. None excuses one for an exclusive group, unless it has `unfenced_disk: accept`. The
decision table's rows have similar names (S3, S5, S8), but are unrelated.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.operator.overrides import MAX_STORED_OVERRIDES
from hbcore.engine.operator.planner import MAX_PENDING_COMMANDS
from hbcore.engine.pulse.core import MAX_SEND_TIMES
from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.engine.pulse.peer_session import MAX_INCARNATIONS
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, GroupDef
from hbcore.model.effects import Effect, LogEvent, RunOperation, StoredState
from hbcore.model.heartbeat import NodeMode
from tests.support.sim.invariants.history import WorldHistory
from tests.support.sim.invariants.liveness import waits_for_proof
from tests.support.sim.invariants.manual_failover import ManualFailoverChecker
from tests.support.sim.invariants.ordering import OrderingChecker
from tests.support.sim.invariants.replication import ReplicationChecker
from tests.support.sim.invariants.start_order import StartOrderChecker
from tests.support.sim.invariants.strict import StrictChecks

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

GAP_AFTERMATH_NS = 3 * SECOND  # how long a protection gap still excuses an overlap after its conditions end
MAX_EFFECTS_PER_STEP = 256
CLAIM_ROWS = frozenset({"S3", "S5", "S8", "F1"})


class Violation(Struct, frozen=True):
    """A violated invariant. `gap` is the protection gap that explains it, or "".

    See docs/design/index.md#protection-gaps.
    """

    at_ns: int
    invariant: str
    group: str
    text: str
    gap: str = ""


class OwnerOverlap(Struct):
    """A period in which a group was active on both nodes. Times are world time.

    Attributes:
        gap: The protection gap that excuses it, or "".
        until_ns: When it ended, or 0 while it lasts.
        reconnected_ns: Since when the nodes have heard each other again and should be resolving it, or 0.
    """

    group: str
    from_ns: int
    gap: str
    until_ns: int = 0
    reconnected_ns: int = 0


@dataclass(slots=True)
class InvariantChecker:
    """The invariant checks for a two-node cluster.

    Attributes:
        violations: The violations that no protection gap excuses; at most 100 are kept.
        overlaps: All periods with two owners, excused or not.
        counts: Coverage counters.
    """

    violations: list[Violation] = field(default_factory=list)
    overlaps: list[OwnerOverlap] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)
    check_accuracy: bool = True  # check L3; valid only if no injected fault justifies declaring a node lost
    stable_since_ns: int = 0  # check L2 from this time on; 0 disables it
    aftermath_ns: int = GAP_AFTERMATH_NS
    takeover_limit_ns: int = 0  # for L1: how long a healthy node may take to serve a group that its peer cannot
    _eligible_since_ns: dict[tuple[int, str], int] = field(default_factory=dict)
    _decisions: dict[tuple[int, str], str] = field(default_factory=dict)
    _world: SimWorld | None = None
    # When each (gap, group) last applied. The group "" means all groups.
    _gap_seen_ns: dict[tuple[str, str], int] = field(default_factory=dict)
    _paused_ns: dict[int, int] = field(default_factory=dict)  # by machine, when it was last seen paused
    _is_owner: dict[tuple[int, str], bool] = field(default_factory=dict)

    strict: StrictChecks | None = None
    manual_failover: ManualFailoverChecker = field(init=False)
    ordering: OrderingChecker = field(init=False)
    replication: ReplicationChecker = field(init=False)
    start_order: StartOrderChecker = field(init=False)

    def __post_init__(self) -> None:
        self.manual_failover = ManualFailoverChecker(self._record_violation)
        self.ordering = OrderingChecker(self._record_violation)
        self.replication = ReplicationChecker(self._record_violation)
        self.start_order = StartOrderChecker(self._record_violation)

    def attach(self, world: SimWorld) -> None:
        self._world = world

    @property
    def world(self) -> SimWorld:
        assert self._world is not None
        return self._world

    def enable_strict_checks(self) -> None:
        """Add the checks of `strict`. Call this before the machines boot."""
        if self.strict is None:
            self.strict = StrictChecks(self.world, self._record_violation)

    @property
    def history(self) -> WorldHistory:
        assert self.strict is not None
        return self.strict.history

    def check_addresses(self) -> None:
        """Check A, after an address may have begun to answer."""
        if self.strict is not None:
            self.strict.addresses.check()

    def count(self, name: str) -> None:
        self.counts[name] += 1

    def _record_violation(self, invariant: str, group: str, text: str) -> None:
        if len(self.violations) < 100:
            self.violations.append(Violation(self.world.now, invariant, group, text))
        self.world.log_event("", "sim-violation", "error", ("invariant", invariant), ("group", group), ("text", text))

    def fail(self, invariant: str, text: str) -> None:
        """Record a violation that a scenario has found."""
        self._record_violation(invariant, "", text)

    def record_hook_violations(self, machine: SimMachine, violations: Iterable[tuple[str, str]]) -> None:
        for group, text in violations:
            self._record_violation("K", group, f"{machine.name} {text}")

    # -- S1: single owner ----------------------------------------------------------------------------------------------

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        """Check that the group is not active on both nodes (S1), after one of its resources may have started."""
        world = self.world
        peer = world.machines[1 - machine.index]
        if not world.is_active(machine, group) or not world.is_active(peer, group):
            return
        self.observe()
        if any(overlap.group == group and not overlap.until_ns for overlap in self.overlaps):
            return
        gap = self._find_protection_gap(group)
        self.overlaps.append(OwnerOverlap(group, world.now, gap))
        world.log_event("", "sim-split-brain", "error", ("group", group), ("gap", gap or "-"))
        self.count(f"gap {gap}" if gap else "two owners")
        if not gap:
            self._record_violation("S1", group, f"{group} is active on both nodes")

    def on_gate_updated(self, machine: SimMachine, renewal: LeaseRenewal) -> None:
        """Check a lease renewal in the kernel: it must not create a second owner (S1) or outlast the lease (G)."""
        if renewal.open_gate:
            self.check_single_owner(machine, renewal.group)
            self.check_addresses()
        self.ordering.on_gate_updated(machine, renewal)

    def observe(self) -> None:
        """Record which known protection gaps apply now, and which periods with two owners have ended.

        Call this when a fault begins or ends.
        """
        world = self.world
        self.end_overlaps()
        network = world.network
        now = world.now
        powered = [machine for machine in world.machines if machine.powered]
        # A delay of a deadtime or more is equivalent to a cut.
        too_slow = world.extra_delay_ns >= world.machines[0].lease.deadtime_ns and not network.can_exchange_arp(0, 1)
        if len(powered) == 2 and (
            network.fully_partitioned
            or too_slow
            or (network.partitioned and any(map(self._has_never_heard_peer, powered)))
        ):
            if not network.has_ping_node:
                self._gap_seen_ns["H3", ""] = now
            elif all(network.can_ping(machine.index) for machine in powered):
                self._gap_seen_ns["H2", ""] = now
        for machine in powered:
            if machine.paused:
                self._paused_ns[machine.index] = now
            stopped = machine.frozen or machine.pulse_suspended or machine.pulse_core is None
            for group in world.config.groups:
                name = group.name
                if not world.has_resources(machine, name):
                    continue
                if len(powered) == 2 and (network.partitioned or too_slow) and not _stops_in_time(machine, group):
                    self._gap_seen_ns["H1", name] = now
                if machine.paused:
                    self._gap_seen_ns["H5", name] = self._gap_seen_ns["H1", name] = now
                if stopped and world.can_be_gated[name] and name not in machine.kernel.gated_groups:
                    self._gap_seen_ns["H6", name] = now
                if (stopped or machine.daemon_hung) and not network.can_exchange_arp(0, 1):
                    self._gap_seen_ns["H1", name] = now
                if (stopped or machine.daemon_hung) and not network.is_on_lan(machine.index):
                    self._gap_seen_ns["H4", name] = now

    @staticmethod
    def _has_never_heard_peer(machine: SimMachine) -> bool:
        """True if this pulse has not accepted any heartbeat from the peer.

        It cannot accept a first one while either direction is cut, so a one-way cut then acts as a full partition.
        """
        return not (machine.pulse_core and machine.pulse_core.last_heard_ns)

    def end_overlaps(self) -> None:
        for overlap in self.overlaps:
            if not overlap.until_ns and len(self.world.active_nodes(overlap.group)) < 2:
                overlap.until_ns = self.world.now

    def _find_protection_gap(self, group: str) -> str:
        """Return a protection gap that applied to the group within the last `aftermath_ns`, or ""."""
        world = self.world
        if all(waits_for_proof(machine.config, group) for machine in world.machines):
            return ""
        ungated_gaps: tuple[str, ...] = () if world.can_be_gated[group] else ("H1", "H4")
        for gap in (*ungated_gaps, "H5", "H2", "H3", "H6"):
            seen_ns = max(self._gap_seen_ns.get((gap, scope), 0) for scope in ("", group))
            if seen_ns and world.now - seen_ns <= self.aftermath_ns:
                return gap
        return ""

    # -- S2, S7: engine steps ------------------------------------------------------------------------------------------

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        for group in engine.state.groups.values():
            key = (machine.index, group.name)
            if group.decision != self._decisions.get(key, ""):
                self._decisions[key] = group.decision
                self.counts[f"row {group.decision}"] += 1
            is_owner = group.is_owner
            if is_owner is not self._is_owner.get(key, False):
                self._is_owner[key] = is_owner
                if is_owner:
                    self._check_acquisition(machine, engine, group)
        for effect in effects:
            if type(effect) is RunOperation and effect.operation == "start":
                self._check_start(machine, engine, effect)
            if type(effect) is RunOperation and engine.state.groups[effect.group].definition.excludes(machine.name):
                self._check_excluded_operation(machine, effect)
        self.ordering.on_step(machine, engine, effects)
        if len(effects) > MAX_EFFECTS_PER_STEP:
            self._record_violation("S7", "", f"{len(effects)} effects in one step")

    def _check_excluded_operation(self, machine: SimMachine, run: RunOperation) -> None:
        """An excluded node may only probe and stop a group, and only while it has a record of it."""
        if run.operation == "start" or run.group not in machine.kernel.records:
            self._record_violation("S1", run.group, f"{machine.name} is excluded, but ran {run.operation}")

    def _check_acquisition(self, machine: SimMachine, engine: Engine, group: Group) -> None:
        """Check new ownership (S2): a rule granted it, not too early, and any release by the peer was genuine."""
        acquired_by = group.ownership.acquired_by
        self.counts[f"ownership by {acquired_by}"] += 1
        world = self.world
        peer = world.machines[1 - machine.index]
        if not acquired_by:
            self._record_violation("S2", group.name, f"{machine.name} acquired ownership without a decision rule")
        elif acquired_by in CLAIM_ROWS:
            self.count("claims")
            silent_ns = machine.now - engine.state.peer.heard_ns
            if acquired_by in ("S5", "S8") and engine.state.peer.heard_ns and silent_ns < machine.lease.deadtime_ns:
                self._record_violation(
                    "S2", group.name, f"claim {acquired_by} after only {silent_ns // MS} ms without heartbeats"
                )
            uptime_ns = machine.now - (machine.pulse.started_ns if machine.pulse is not None else 0)
            if (
                acquired_by in ("S5", "S8")
                and not engine.state.peer.heard_ns
                and uptime_ns < machine.config.timing.initdead_ns
            ):
                self._record_violation("S2", group.name, f"claim {acquired_by} only {uptime_ns // MS} ms after boot")
            is_unconfirmed = acquired_by != "F1" and not engine.state.peer.heard_ns
            if is_unconfirmed and group.exclusive and not group.lifecycle.is_managed:
                self._record_violation("S2", group.name, f"claim {acquired_by} by a node that started alone")
            is_presumed = acquired_by in ("S5", "S8") and not engine.state.peer.left
            if is_presumed and waits_for_proof(machine.config, group.name) and not group.lifecycle.is_managed:
                self._record_violation("S2", group.name, f"claim {acquired_by} without proof that the peer is off")
            if self._time_since_pause_ns(machine) < machine.lease.deadtime_ns + machine.lease.claim_ns:
                # its clock was stopped, so an old silence seems current
                self._gap_seen_ns["H5", group.name] = world.now
        elif acquired_by == "release" and peer.engine is not None:
            peer_group = peer.engine.state.groups[group.name]
            if peer_group.is_owner and peer_group.ownership.epoch >= group.ownership.epoch:
                if self._time_since_pause_ns(machine) < self.aftermath_ns:
                    # its clock was stopped, so an old release looks new
                    self._gap_seen_ns["H5", group.name] = world.now
                else:
                    self._record_violation(
                        "S2", group.name, f"{machine.name} accepted a release that {peer.name} never sent"
                    )

    def _time_since_pause_ns(self, machine: SimMachine) -> int:
        """Return the time since the machine was last paused, or a very long time if it never was."""
        return self.world.now - self._paused_ns.get(machine.index, -self.aftermath_ns)

    def _check_start(self, machine: SimMachine, engine: Engine, run: RunOperation) -> None:
        group = engine.state.groups[run.group]
        self.count("starts")
        if not group.is_owner and group.phase is not GroupPhase.STOPPING:  # a stop may follow in the same step
            self._record_violation("S2", run.group, f"{machine.name} started {run.resource.name} without ownership")

    # -- S6: stored epochs never decrease ------------------------------------------------------------------------------

    def on_persisted(self, machine: SimMachine, old: StoredState, new: StoredState) -> None:
        old_epochs = {old_group.name: old_group.epoch for old_group in old.groups}
        self.world.first_stored.setdefault(machine.index, new)
        for group in new.groups:
            if group.epoch < old_epochs.get(group.name, 0):
                self._record_violation(
                    "S6", group.name, f"{machine.name}: epoch decreased from {old_epochs[group.name]} to {group.epoch}"
                )

    # -- S8: replayed and forged heartbeats ----------------------------------------------------------------------------

    def on_replay(self, machine: SimMachine, accepted: bool) -> None:
        self.count("replays")
        if accepted:
            self._record_violation("S8", "", f"{machine.name} accepted a replayed or forged heartbeat")

    # -- L2, L3: logged events -----------------------------------------------------------------------------------------

    def on_log_event(self, machine: SimMachine, event: LogEvent) -> None:
        code = event.code
        if name := COUNTER_BY_LOG_CODE.get(code):
            self.count(name)
        if code == "peer-lost" and self.check_accuracy and not machine.peer.daemon_grace_expired:
            self._record_violation("L3", "", f"{machine.name} declared a live peer unreachable")
        if code == "peer-lost":
            self.ordering.check_peer_lost(machine)
        if code == "moving" and ("why", "failback") in event.args:
            self._check_failback(machine, dict(event.args)["group"])
        if self.stable_since_ns and code in MOVE_LOG_CODES:
            self._record_violation(
                "L2", dict(event.args).get("group", ""), f"{machine.name}: {code} in a stable cluster"
            )

    def _check_failback(self, machine: SimMachine, group: str) -> None:
        """Check L2: a group fails back only after its preferred node has been up for two deadtimes."""
        pulse = machine.peer.pulse
        assert machine.engine is not None
        if pulse is None or machine.engine.state.peer.heard_ns < machine.now - (machine.peer.now - pulse.started_ns):
            return  # the peer has only just stopped, or has restarted since its last heartbeat arrived
        uptime_ns = machine.peer.now - pulse.started_ns
        if uptime_ns < 2 * machine.lease.deadtime_ns * 99 // 100:
            self._record_violation(
                "L2", group, f"failback to {machine.peer.name} only {uptime_ns // MS} ms after it started"
            )

    def on_command(self, machine: SimMachine, command: Command) -> None:
        if command.verb is CommandVerb.FENCE:  # it shortens the time limit
            self._eligible_since_ns.clear()
        if self.strict is not None:
            self.strict.on_command(machine, command)

    def on_fence_command(self, fencer: SimMachine, target: SimMachine) -> None:
        """Check F when `fencer` sends `off` to the device of `target`, whether or not the device will execute it."""
        self.count("fence commands")
        if self.strict is not None:
            self.strict.on_fence_command(fencer, target)

    def on_fenced(self, fencer: SimMachine, target: SimMachine, sent_ns: int) -> None:
        """Check F when a device executes the command that `fencer` sent at `sent_ns`, in world time."""
        self.count("powered off by fencing")
        if self.strict is not None:
            self.strict.on_fenced(fencer, target, sent_ns)

    def on_watchdog_reset(self, machine: SimMachine) -> None:
        self.count("restarted by the watchdog")
        if self.strict is not None and not self.strict.fences.is_reset_justified(machine):
            self._record_violation("F", "", f"the watchdog resets {machine.name}, which is healthy and in contact")

    def on_power_off(self, machine: SimMachine) -> None:
        self._forget_ownership(machine)
        if self.strict is not None:
            self.history.on_power_off(machine)

    def on_daemon_started(self, machine: SimMachine) -> None:
        self._forget_ownership(machine)

    def _forget_ownership(self, machine: SimMachine) -> None:
        for group in self.world.config.groups:
            self._is_owner[machine.index, group.name] = False

    # -- L1: availability ----------------------------------------------------------------------------------------------

    def check_liveness(self) -> None:
        """Check L1: a healthy node takes over in time when its peer cannot serve a group. Call it periodically.

        Also check that periods with two owners end, and that running groups respond.
        """
        assert self.strict is not None
        world = self.world
        self.end_overlaps()
        for overlap in self.overlaps:
            self.ordering.check_overlap_ends(world, overlap, self.takeover_limit_ns)
        for machine in world.machines:
            self.ordering.check_serving(machine)
            for group in world.config.groups:
                key = (machine.index, group.name)
                if world.is_active(machine, group.name) or not self.strict.liveness.should_take_over(machine, group):
                    self._eligible_since_ns[key] = world.now
                    continue
                node = self.history.nodes[machine]
                limit_ns = self.takeover_limit_ns + node.backoff_ns(group.name)
                if node.is_hanging(group.name):
                    self._eligible_since_ns[key] = world.now
                if machine.peer.name not in node.met:
                    limit_ns += world.config.timing.initdead_ns
                if world.now - self._eligible_since_ns.get(key, world.now) > limit_ns:
                    self._eligible_since_ns[key] = world.now
                    self._record_violation(
                        "L1",
                        group.name,
                        f"{machine.name} is eligible but has not started the group: "
                        + ", ".join(self.describe_state()),
                    )

    # -- Final checks --------------------------------------------------------------------------------------------------

    def check_memory_bounds(self) -> None:
        """Check S7: no collection in pulse or the engine has exceeded its limit."""
        for machine in self.world.machines:
            core = machine.pulse_core
            engine = machine.engine
            if core is not None and (
                len(core._send_times) > MAX_SEND_TIMES
                or any(len(session.incarnations) > MAX_INCARNATIONS for session in core.peers.values())
            ):
                self._record_violation("S7", "", f"{machine.name}: pulse state exceeds its size limit")
            if engine is None:
                continue
            state = engine.state
            within_limits = (
                len(engine.pending_commands) <= MAX_PENDING_COMMANDS
                and len(state.overrides.all()) <= MAX_STORED_OVERRIDES
            )
            if not within_limits or state.log or any(group.log.pending for group in state.groups.values()):
                self._record_violation("S7", "", f"{machine.name}: engine state exceeds its size limit")

    def fail_convergence(self) -> None:
        self._record_violation(
            "L1", "", "groups did not converge to one owner each in time: " + ", ".join(self.describe_state())
        )

    def describe_state(self) -> list[str]:
        """Return one line per machine and group with the engine's state, for debugging a violation."""
        lines = []
        for machine in self.world.machines:
            engine = machine.engine
            for group in engine.state.groups.values() if engine is not None else ():
                lines.append(
                    f"{machine.name}: {group.name} {group.phase.value} {group.decision} owner={group.is_owner}"
                )
            if engine is None:
                lines.append(f"{machine.name}: no daemon")
        return lines

    def has_converged(self) -> bool:
        """True if all nodes are online, and each group is fully started on one node and active on no other."""
        world = self.world
        for machine in world.machines:
            if not machine.awake or machine.engine is None:
                return False
            if machine.engine.state.mode() is not NodeMode.ONLINE:
                return False
        for definition in world.config.groups:
            if world.has_split_brain(definition.name):
                continue  # D2 judges that
            owners = (
                world.active_nodes(definition.name)
                if definition.addresses or not world.is_gated[definition.name]
                else []
            )
            running = [
                node.index
                for node in world.machines
                if node.engine is not None and node.engine.state.groups[definition.name].phase is GroupPhase.RUNNING
            ]
            if len(running) != 1 or owners != running:
                return False
            complete = all(
                (definition.name, resource.name) in world.machines[running[0]].kernel.services
                for resource in definition.resources
                if resource.agent != "address"
            )
            if not complete:
                return False
        return True


def _stops_in_time(machine: SimMachine, group: GroupDef) -> bool:
    """True if the machine, once isolated, stops the group before its peer takes over.

    See docs/design/two-nodes.md#proof.
    """
    agents = [agent for (name, _), agent in machine.agents.items() if name == group.name]
    return (
        group.exclusive  # the peer does not wait for a non-exclusive group
        and machine.daemon is not None
        and not any(replica.is_io_blocked for replica in machine.replicas.values())
        and not machine.world.network.can_reach_neighbor(machine.index)
        and not any(
            {"stop", "status"} & (agent.failing | agent.hanging) or "start" in agent.hanging for agent in agents
        )
        and sum(agent.stop_ns for agent in agents) <= machine.config.timing.stop_allowance_ns
    )


COUNTER_BY_LOG_CODE = {
    "taken-over": "takeovers",
    "claiming": "claims announced",
    "takeover-canceled": "claims withdrawn",
    "lapsed": "lease expiries",
    "lease-expired-stall": "lease expiries enforced by the kernel",
    "lease-reacquired": "gates reopened after an expiry",
    "moving": "handovers",
    "yielded": "groups yielded to the peer",
    "both-hold": "split brains resolved",
    "contest-over": "ownership conflicts resolved",
    "peer-lost": "peer losses",
    "peer-two-way": "rejoins",
    "guard-lost": "guard removals",
    "abandoned": "groups abandoned after a daemon failure",
    "group-found": "groups found running",
    "stalled": "stalls",
    "start-failed": "starts failed",
    "resource-failed": "services failed",
    "stop-failed": "stops failed",
    "stop-blocked": "stops blocked",
    "isolated": "isolations",
    "handed-over": "ownership passed on",
}
MOVE_LOG_CODES = frozenset(
    {"moving", "claiming", "taken-over", "lapsed", "lease-expired-stall", "yielded", "peer-lost"}
)
