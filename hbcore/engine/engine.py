"""The daemon's state machine: `Engine.step()` takes events and returns effects.

This module sequences a step, orders state writes before the actions that depend on them, schedules address probes and
keeps pulse up to date. The decisions themselves are made in `controller`, `policy` and `operator`. The same
configuration, stored state and events always produce the same effects, in any process.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import deepcopy
from itertools import filterfalse

from msgspec.structs import replace

from hbcore.engine import controller, event_handlers, idle_groups, node_report, reconcile
from hbcore.engine.checkpoint import Checkpoint
from hbcore.engine.groups.address_probe import VETO_INTERVAL_NS
from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import grace
from hbcore.engine.membership.off import relay_departures
from hbcore.engine.membership.peer import PeerLink, PeerView
from hbcore.engine.operator import deferred_commands, planner, postconditions
from hbcore.engine.operator.overrides import OverrideSet, select_committed
from hbcore.engine.policy import (
    dependents,
    eligibility,
    exclusion,
    fencing,
    forced_quorum,
    health,
    home,
    ownership_transfer,
    replication,
)
from hbcore.engine.policy.constraints import ConstraintIndex
from hbcore.engine.policy.target_placement import cache_placement
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ConfigSync, EngineState, LocalMembership, PulseStatus
from hbcore.model.commands import Command, CommandPlan
from hbcore.model.config import SECOND, ClusterConfig, GroupDef
from hbcore.model.effects import (
    AnnounceAddress,
    Effect,
    GroupRecord,
    LogEvent,
    PersistState,
    RunOperation,
    SetLeases,
    Shutdown,
    StoredGroup,
    StoredState,
    WriteRecord,
)
from hbcore.model.events import (
    AddressObserved,
    CommandReceived,
    ElectionWon,
    Event,
    GroupsAbandoned,
    HeartbeatReceived,
    OperationFinished,
    PingReplied,
    ProbeFinished,
    ReceiveQueueDrained,
    StatePersisted,
    SteadyStateBegan,
    SteadyStateEnded,
    Tick,
)
from hbcore.model.heartbeat import Connectivity, NodeReport
from hbcore.model.override import IgnoreArpOverride, OffOverride
from hbcore.model.pulse_snapshot import PulseSnapshot
from hbcore.model.timing import compute_lease_timing

MAX_EVALUATION_ROUNDS = 6  # upper bound on the rounds needed to settle in one step
GROUP_EVENTS = (OperationFinished, AddressObserved, ProbeFinished)  # these concern specific groups only
# These do not wake idle groups by themselves: any effect on all groups shows in `idle_groups.SharedInputs`.
ROUTINE_EVENTS = (
    *GROUP_EVENTS,
    ElectionWon,
    HeartbeatReceived,
    PingReplied,
    ReceiveQueueDrained,
    SteadyStateBegan,
    SteadyStateEnded,
    Tick,
    StatePersisted,
)
REPORT_INTERVAL_NS = SECOND  # the repeated report also shows pulse that the daemon is alive
OWNER_PROBE_INTERVAL_NS = 2 * SECOND  # the owner checks for address conflicts
NON_OWNER_PROBE_INTERVAL_NS = 10 * SECOND  # the other node checks that the owner's replies reach it
ROUTINE_PROBES_PER_SECOND = 10  # addresses probed per second, over all groups, while nothing is wrong
# A node that cannot start the group probes rarely: each probe delays the peer's claim by one deadtime.
INELIGIBLE_PROBE_INTERVAL_DEADTIMES = 4


class Engine:
    """The decision engine of one node.

    Attributes:
        state: Everything on which decisions are based.
        pending_commands: Accepted operator commands and their progress, by ID.
        generation: Incremented when the state of a node or group changes, so that the status is published at once.
    """

    def __init__(
        self,
        config: ClusterConfig,
        node_name: str,
        stored: StoredState,
        now_ns: int,
        *,
        pulse_started_ns: int = 0,
        snapshot: PulseSnapshot | None = None,
        resumed: bool = False,
        version: str = "",
        incarnation: int = 0,
        records: Collection[GroupRecord] = (),
    ) -> None:
        """Create the engine from the stored state and from what pulse has observed so far.

        Args:
            config: The cluster configuration.
            node_name: This node's name.
            stored: The state persisted by the previous daemon.
            now_ns: The current time.
            pulse_started_ns: When pulse started listening; 0 means `now_ns`.
            snapshot: What pulse knows about this node and its peers; None if nothing.
            resumed: Only the daemon restarted, while pulse kept running. Start failures then remain in force.
            version: The product version to report in heartbeats.
            incarnation: The number that identifies this run of hbcored in heartbeats.
            records: The latest `WriteRecord` of each group since the machine booted.
        """
        snapshot = snapshot or PulseSnapshot()
        lease = compute_lease_timing(config.timing)
        links = {link.name: PeerLink(link.name, link.media.value) for link in config.links}
        peers = {
            name: PeerView(
                name,
                config.timing,
                lease,
                pulse_started_ns or now_ns,
                deepcopy(links),
                created_ns=now_ns,
            )
            for name in config.peers_of(node_name)
        }
        for node_index, peer_snapshot in snapshot.peers.items():
            peers[config.name_of(node_index)].resume(peer_snapshot, snapshot.stall_ended_ns)
        membership = LocalMembership(incarnation=incarnation, known_timers=stored.known_timers)
        if not config.uses_majority:
            peer, off = peers[config.peer_of(node_name)], stored.peer_off
            if not peer.macs:
                peer.restore_addresses(stored.peer_macs, stored.peer_base_ips)
            # The confirmation holds only if pulse has been listening ever since, and has not heard the peer.
            same_run = off is not None and resumed and (off.node, off.local_incarnation) == (peer.name, incarnation)
            if off is not None and same_run and max(pulse_started_ns, peer.heard_ns) < off.at_ns:
                peer.confirm_off(off.at_ns, by_device=off.by_device, is_lockout=off.is_lockout)
                membership.may_start_alone = off.may_start_alone
        # A node that was confirmed off may have returned, and forced quorum, while this one was down.
        overrides = (
            override
            for override in stored.overrides
            if resumed or override.kind not in (OffOverride, IgnoreArpOverride)
        )
        self.state = EngineState(
            node_name,
            config,
            lease,
            peers,
            {},
            OverrideSet(overrides, is_lost=stored.is_lost),
            ConfigSync(config.digest(), newest=stored.newest_version),
            ConstraintIndex.from_groups(config.groups),
            PulseStatus(initial_ping_sent_ns=dict(snapshot.ping_answered_ns)),
            membership,
            former_macs=stored.own_macs,
            version=version,
            unverified_replicas=stored.unverified_replicas,
            has_compared_homes=stored.has_compared_homes,
        )
        self.state.overrides.configure(config.groups, select_committed(config, stored, records))
        event_handlers.on_unreadable_heartbeat(self.state, snapshot.unreadable_ns, now_ns)
        self._restore_groups(stored, records, now_ns, resumed=resumed)
        home.note_state_write(self.state)
        outages = {report.group for report in snapshot.report.groups if report.in_outage}
        for group in self.state.groups.values():
            group.in_outage |= group.wire_id in outages
            group.election.withdraw_if_unlisted(config.nodes)
            if not config.uses_majority:  # a pair would keep its last vote forever, wherever the group moves
                group.election.withdraw()
        for name in config.pings:
            self.state.add_connectivity_check(name, now_ns)
        self.pending_commands: dict[int, postconditions.PendingCommand] = {}
        self.generation = 0
        self._stored = stored
        self._completed_persist_seq = 0  # last state write that finished, successfully or not
        self._operation_seq = 0
        self._probe_seq = 0
        self._last_report: NodeReport | None = None
        self._last_report_ns = 0
        self._last_leases = SetLeases((), at_risk=None)  # pulse's initial state, in which it feeds no watchdog
        self._shutdown_emitted = False
        for peer in peers.values():
            self.state.overrides.receive(peer.report.overrides, self.state.unix_s(now_ns))
        self._logged_peer_states = {name: _infer_logged_state(self.state, name, snapshot) for name in peers}
        if config.uses_majority:
            self._restore_votes(snapshot.votes, now_ns, resumed=resumed)
        else:
            ownership_transfer.inherit_ownership(self.state, snapshot)
        self._deadline_ns = now_ns
        self._reset_caches()

    def _restore_groups(
        self, stored: StoredState, records: Iterable[GroupRecord], now_ns: int, *, resumed: bool
    ) -> None:
        """Create the groups with the definitions that started their resources, and then apply the configuration."""
        state = self.state
        stored_groups = {group.name: group for group in stored.groups}
        records_by_group = {record.definition.name: record for record in records}
        configured = {definition.name: definition for definition in state.config.groups}
        recorded = {name: record.definition for name, record in records_by_group.items()}
        for name, definition in (configured | recorded).items():
            group = state.groups[name] = reconcile.create_group(state, definition)
            stored_group = stored_groups.get(name) or StoredGroup(name)
            hooks = configured.get(name, definition).hooks
            group.restore(stored_group, records_by_group.get(name), hooks, resumed=resumed)
        reconcile.configure_groups(state, now_ns)

    def load_config(self, config: ClusterConfig, now_ns: int) -> None:
        """Switch to a configuration with the same nodes, links and timing. The following steps reconcile the groups.

        This is not an event, because a recording has only hashes of the resources' arguments and could not replay it.
        """
        previous = self.state.config
        self.state.config = config
        # The others are merged already, or `select_committed` has left them out.
        added = (override for override in config.overrides if override not in previous.overrides)
        self.state.overrides.configure(config.groups, added)
        self.state.config_sync.digest = config.digest()
        reconcile.configure_groups(self.state, now_ns)
        fencing.on_config_loaded(self.state, previous, now_ns)
        self._reset_caches()

    def _reset_caches(self) -> None:
        """Clear the values kept only to avoid re-evaluation, so that the next step evaluates every group."""
        self._shared_inputs: idle_groups.SharedInputs | None = None
        self._cluster_fingerprint: object = None
        self._group_fingerprints: dict[str, object] = {}
        self._snapshots: dict[str, node_report.GroupSnapshot] = {}

    def checkpoint(self) -> Checkpoint:
        """Capture the state from which `resume` can build an equivalent engine.

        Encode the result immediately: it shares mutable objects with this engine. Both engines wake every group in
        their next step, so that they stay identical.
        """
        self._shared_inputs = None
        return Checkpoint(
            self.state,
            self._stored,
            self._completed_persist_seq,
            self._operation_seq,
            self._probe_seq,
            self._last_report,
            self._last_report_ns,
            self._last_leases,
            self._shutdown_emitted,
            self._logged_peer_states,
            self._deadline_ns,
        )

    @classmethod
    def resume(cls, checkpoint: Checkpoint) -> Engine:
        """Build an engine that makes the same decisions as the one that produced the checkpoint."""
        engine = cls.__new__(cls)
        engine.state = checkpoint.state
        engine.state.overrides.is_lost = checkpoint.stored.is_lost
        engine.state.overrides.configure(engine.state.config.groups, ())
        for group in engine.state.groups.values():
            group.lifecycle.log = group.log
        replication.share_replicas(engine.state)
        engine.pending_commands, engine.generation = {}, 0
        engine._stored, engine._completed_persist_seq = checkpoint.stored, checkpoint.completed_persist_seq
        engine._operation_seq, engine._probe_seq = checkpoint.operation_seq, checkpoint.probe_seq
        engine._last_report, engine._last_report_ns, engine._last_leases = (
            checkpoint.last_report,
            checkpoint.last_report_ns,
            checkpoint.last_leases,
        )
        engine._shutdown_emitted, engine._logged_peer_states, engine._deadline_ns = (
            checkpoint.shutdown_emitted,
            checkpoint.logged_peer_states,
            checkpoint.deadline_ns,
        )
        engine._reset_caches()
        return engine

    def _restore_votes(self, votes: Mapping[int, int], now_ns: int, *, resumed: bool) -> None:
        """Restore this node's votes from those that pulse is already sending in heartbeats.

        A previous pulse process may have cast other votes, so no new vote is cast until a deadtime after pulse started.
        """
        state = self.state
        state.membership.abstain_until_ns = state.pulse_started_ns + state.lease.deadtime_ns
        for group in state.groups.values():
            if vote := votes.get(group.wire_id):
                # Backdated, because the vote predates every event of this engine.
                group.election.vote_for(state.config.name_of(vote - 1), now_ns - 1)
            was_owner = group.ownership.assigned or group.election.vote == state.node_name
            may_run_here = was_owner or group.written_record is not None or group.frozen
            if state.is_witness and not may_run_here:  # it may have been a server before it was added again
                group.lifecycle.skip_probe()
            if not resumed and group.exclusive:  # ownership ends with hbcored: the node may have been fenced since
                group.ownership.lose(group.ownership.epoch)

    # -- Event processing ----------------------------------------------------------------------------------------------

    def step(self, now_ns: int, *events: Event) -> list[Effect]:
        """Apply the events and return the effects to execute, in order.

        Pass all queued events in one call. Otherwise a daemon that was suspended for a while would declare a peer lost
        on the basis of the oldest heartbeat in its queue.
        """
        effects: list[Effect] = []
        self.state.extend_steady_state(now_ns)
        # A badly missed deadline means that this daemon stalled, even if no event has reported it yet.
        if now_ns - self._deadline_ns > self.state.lease.deadtime_ns // 2:
            event_handlers.extend_timeouts(self.state, self._deadline_ns, now_ns)
        affected: set[str] = set()
        stopped = [group for name, group in self.state.groups.items() if not self.state.is_wanted(name)]
        for event in events:
            affected |= self._affected_groups(event)
            self._apply_event(now_ns, event, effects)
        for group in stopped:
            if self.state.is_wanted(group.name):
                controller.on_stop_lifted(self.state, group, now_ns)
        event_handlers.compare_with_peers(self.state, now_ns)
        if reconcile.drop_removed_groups(self.state, now_ns):
            self._reset_caches()
        forced_quorum.update(self.state, now_ns)
        grace.update_timers(self.state, now_ns)
        relay_departures(self.state, now_ns)
        home.decline_inherited(self.state, now_ns)
        deferred_commands.advance(self.state, self.pending_commands, now_ns)
        effects += replication.advance(self.state, now_ns)
        awake, to_evaluate = self._select_groups(events, affected, now_ns)
        if stalled := self.state.pulse.is_stalled(now_ns, self.state.lease.lease_ns):
            event_handlers.extend_timeouts(self.state, self.state.pulse.drained_ns, now_ns)
        else:
            self._evaluate_groups(awake, to_evaluate, now_ns, effects)
            effects += fencing.request_due_fences(self.state, controller.select_policy(self.state), now_ns)
        self._update_pulse(awake, now_ns, effects)
        self._advance_hooks(awake, now_ns, effects, stalled=stalled)
        self._finish_shutdown(now_ns, effects)
        self._log_peer_changes(now_ns)
        self._flush_log(effects)
        postconditions.update_pending_commands(self.state, self.pending_commands.values(), now_ns)
        self._update_generation(awake, now_ns)
        self._deadline_ns = self._compute_deadline(now_ns)
        return effects

    def _select_groups(
        self, events: Sequence[Event], affected: set[str], now_ns: int
    ) -> tuple[list[Group], list[Group]]:
        """Return the groups that cannot be skipped in this step ("awake"), and the subset that must be evaluated.

        A group is awake if it has pending work or is named in `affected`. A changed input wakes the groups that it
        concerns, and a non-routine event wakes all. If all events concern specific groups, only those are evaluated.
        """
        previous = self._shared_inputs if all(isinstance(event, ROUTINE_EVENTS) for event in events) else None
        self._shared_inputs = idle_groups.collect_inputs(self.state, now_ns)
        if self._shared_inputs != previous:
            planner.apply_clear_overrides(self.state, now_ns)
            for group in idle_groups.list_affected(self.state, previous, self._shared_inputs):
                group.idle_until_ns = 0
        awake = dependents.include_related(self.state, self._awake_groups(affected, now_ns))
        if all(isinstance(event, GROUP_EVENTS) for event in events):
            return awake, dependents.include_related(self.state, [group for group in awake if group.name in affected])
        return awake, awake

    def _awake_groups(self, affected: set[str], now_ns: int) -> list[Group]:
        return [group for name, group in self.state.groups.items() if name in affected or now_ns >= group.idle_until_ns]

    def _evaluate_groups(self, awake: list[Group], to_evaluate: list[Group], now_ns: int, out: list[Effect]) -> None:
        """Evaluate the groups and run their due resource operations, repeating until nothing changes.

        Then schedule address probes, and work out how long each group can be skipped. Effects are appended to `out`.
        """
        # A node without groups must still persist its overrides.
        rounds = MAX_EVALUATION_ROUNDS if awake or not self.state.groups else 0
        for _ in range(rounds):
            before = _progress_fingerprint(awake)
            with cache_placement(self.state):
                for group in to_evaluate:
                    controller.evaluate_group(self.state, group, now_ns)
            self._persist_changes(now_ns, out)
            self._advance_lifecycles(awake, now_ns, out)
            if _progress_fingerprint(awake) == before:
                break
        cycle_ns = len(self.state.addresses) * SECOND // ROUTINE_PROBES_PER_SECOND if awake else 0
        probes_due = {group.name: self._schedule_probe(group, cycle_ns, now_ns, out) for group in awake}
        with cache_placement(self.state):
            for group in to_evaluate:
                self._update_idle_deadline(group, now_ns, probes_due[group.name])

    def _update_idle_deadline(self, group: Group, now_ns: int, probe_due_ns: int) -> None:
        group.idle_until_ns = idle_groups.idle_until_ns(self.state, group, now_ns, probe_due_ns)

    def _affected_groups(self, event: Event) -> set[str]:
        """Return the names of the groups that a result, an election or an observed ARP packet concerns.

        The set is empty for any other event.
        """
        groups = self.state.groups
        match event:
            case OperationFinished(op):
                return {
                    name
                    for name, group in groups.items()
                    if group.hooks.op == op or any(resource.op == op for resource in group.lifecycle.resources)
                }
            case AddressObserved(_, ip):
                return {name for name, group in groups.items() if ip in group.address_probe.ips}
            case ProbeFinished(probe):
                return {name for name, group in groups.items() if group.address_probe.pending_id == probe}
            case ElectionWon(wire_id):
                return {name for name, group in groups.items() if group.wire_id == wire_id}
            case _:
                return set()

    @property
    def definitions(self) -> tuple[GroupDef, ...]:
        """The group definitions in effect, which determine what is monitored and guarded. Empty on a witness."""
        groups = () if self.state.is_witness else filterfalse(self.state.ignores, self.state.groups.values())
        return tuple(group.definition for group in groups if not (group.is_removed and group.phase is GroupPhase.IDLE))

    def next_deadline(self) -> int:
        """Return the time in nanoseconds by which `step` must be called again, with a Tick if nothing happens."""
        return self._deadline_ns

    def is_relevant(self, event: AddressObserved) -> bool:
        """True if an observed ARP or NDP packet could affect a group. If not, the caller may drop the event."""
        return event_handlers.is_relevant(self.state, event)

    def plan(self, now_ns: int, command: Command, damped: Iterable[str] = ()) -> CommandPlan:
        """Return what the command would do now, without executing it. See `EngineState.damped_on_peers`."""
        self.state.extend_steady_state(now_ns)
        return planner.plan_command(dataclasses.replace(self.state, damped_on_peers=tuple(damped)), command, now_ns)

    def _apply_event(self, now_ns: int, event: Event, out: list[Effect]) -> None:
        match event:
            case StatePersisted(seq, error):
                self._completed_persist_seq = max(self._completed_persist_seq, seq)
                if not error:
                    self.state.durable_seq = max(self.state.durable_seq, seq)
                else:
                    if self.state.failed_seq <= self.state.durable_seq:  # retries fail silently
                        self.state.log.append(LogEvent("persist-failed", (("error", error),), "error", "failure"))
                    self.state.failed_seq = max(self.state.failed_seq, seq)
            case GroupsAbandoned():
                self._last_leases = SetLeases(())  # pulse has dropped all leases, so they must be sent again
                out.extend(event_handlers.apply_event(self.state, event, now_ns))
            case CommandReceived():
                planner.execute_plan(self.state, self.pending_commands, event, now_ns)
            case _:
                out.extend(event_handlers.apply_event(self.state, event, now_ns))

    # -- Effects -------------------------------------------------------------------------------------------------------

    def _persist_changes(self, now_ns: int, out: list[Effect]) -> None:
        """Request a state write if the stored state has changed, or a start, release or vote waits for one."""
        state, stored = self.state, self.state.to_stored()
        ownerships = [group.ownership for group in state.groups.values()]
        awaited_seqs = [max(ownership.start_after_seq, ownership.release_after_seq) for ownership in ownerships] + [
            max(group.election.after_seq, group.maintenance_seq) for group in state.groups.values()
        ]
        # The disk counts as unusable until a write succeeds, so each report repeats a failed one.
        retry = state.failed_seq == state.persist_seq > state.durable_seq and now_ns >= self._next_report_ns()
        if retry or stored != self._stored or max(awaited_seqs, default=0) > state.persist_seq:
            self._stored = stored
            state.persist_seq += 1
            out.append(PersistState(state.persist_seq, stored))
        home.note_state_write(state)
        for ownership in ownerships:
            ownership.unblock_release(self._completed_persist_seq, now_ns)

    def _advance_lifecycles(self, awake: list[Group], now_ns: int, out: list[Effect]) -> None:
        """Emit the due operations. The records come first, so that no resource runs without one."""
        not_after_ns = now_ns + self.state.lease.lease_ns
        actions: list[RunOperation | AnnounceAddress] = []
        for group in awake:
            if self.state.ignores(group):  # this node may lack the agents, so whatever has asked for a probe gets none
                group.lifecycle.skip_probe()
            may_start = (
                group.phase is GroupPhase.STARTING
                and group.ownership.is_persisted(self._completed_persist_seq, now_ns)
                and controller.can_start_resources(self.state, group, now_ns)
            )
            may_probe = group.lifecycle.has_unprobed and not reconcile.find_awaited_stop(self.state, group)
            if dependents.list_awaited(self.state, group):
                operations = group.lifecycle.advance_urgent(now_ns, self._operation_seq + 1)
            else:
                operations = group.lifecycle.advance(
                    now_ns, self._operation_seq + 1, may_start=may_start, not_after_ns=not_after_ns, may_probe=may_probe
                )
            self._operation_seq += len(operations)
            actions += operations
            if record := group.take_changed_record():
                out.append(WriteRecord(record))
            if group.name in self.state.pending_announcements:
                self.state.pending_announcements.discard(group.name)
                actions += (AnnounceAddress(group.environment.device_of(ip), ip) for ip in group.address_probe.ips)
        out.extend(actions)

    def _advance_hooks(self, awake: list[Group], now_ns: int, out: list[Effect], *, stalled: bool) -> None:
        """Run or cancel the hooks that are due. An `active` hook must pass the same gate as a start."""
        for group in awake:
            controller.queue_hooks(self.state, group)  # an event may have changed the phase without an evaluation
            if not group.hooks.pending:
                continue
            is_running = group.phase is GroupPhase.RUNNING and not group.lifecycle.has_deferred and not stalled
            if effect := group.hooks.advance(
                group.name,
                group.configured.hooks,
                self._operation_seq + 1,
                may_activate=is_running and controller.can_start_resources(self.state, group, now_ns),
                not_after_ns=now_ns + self.state.lease.lease_ns,
            ):
                self._operation_seq += 1
                out.append(effect)

    def _schedule_probe(self, group: Group, cycle_ns: int, now_ns: int, out: list[Effect]) -> int:
        """Emit an address probe for the group if one is due.

        In two-node mode, probes are frequent while the peer's heartbeats are late or missing. Otherwise an occasional
        probe verifies that probing works.

        Args:
            group: The group whose addresses are probed.
            cycle_ns: The time needed to probe the addresses of all groups at the routine rate.
            now_ns: The current time.
            out: The effects of this step, to which the probe is appended.

        Returns:
            When the next probe is due, or 0 if none is scheduled.
        """
        state, lease, address_probe = self.state, self.state.lease, group.address_probe
        if state.uses_majority:
            return self._schedule_majority_probe(group, cycle_ns, now_ns, out)
        if self._is_probing_suppressed(group, now_ns):
            return 0
        peer_suspect = state.peer.state(now_ns) is not PeerState.TWO_WAY or state.peer.is_late(now_ns)
        active_owner = group.is_owner and group.phase is not GroupPhase.IDLE
        # A peer that is frozen or has left claims nothing, and must not be confirmed off while it still answers.
        peer_report = state.peer.group_report(group.wire_id)
        both_frozen = group.frozen and (peer_report is None or peer_report.frozen or state.peer.left)
        ineligible = not group.holds_lease and not both_frozen and not self._may_take_over(group, now_ns)
        routine = self._is_network_verified(group, now_ns) if active_owner else ineligible or not peer_suspect
        interval_ns = OWNER_PROBE_INTERVAL_NS if group.is_owner else NON_OWNER_PROBE_INTERVAL_NS
        if ineligible:  # each probe would delay a claim by the peer
            interval_ns = max(interval_ns, INELIGIBLE_PROBE_INTERVAL_DEADTIMES * lease.deadtime_ns)
        if routine:  # limit the rate, since every host on the network receives each probe
            interval_ns = max(interval_ns, cycle_ns)
        if ineligible and (group.exclusive or address_probe.vetoed) and state.peer.state(now_ns) is PeerState.LOST:
            # An operator may cut its power at any moment, and confirm that. The owner of a non-exclusive group must be
            # able to tell these probes from those of a node that would take over, or it would stop the group in vain.
            interval_ns = VETO_INTERVAL_NS if group.exclusive else 2 * VETO_INTERVAL_NS
        if not routine and not peer_suspect:
            interval_ns = lease.lease_ns // 2  # extra evidence for the lease, in case heartbeats are lost
        due_ns = address_probe.round_start_ns + interval_ns
        due_ns -= due_ns % SECOND if routine else 0  # align with other periodic work
        if (routine or not peer_suspect) and now_ns < due_ns:
            return due_ns
        probe = address_probe.request_round(
            now_ns,
            self._probe_seq + 1,
            group.environment.device,
            group.environment.source,
            state.peer_base_ips,
            state.cluster_macs,
            neighbours=not self._is_network_verified(group, now_ns),
            single_attempt=routine and group.is_owner,
            ping_ips=self._overdue_ping_ips(group, now_ns) if active_owner else (),
        )
        if probe is not None:
            self._probe_seq += 1
            out.append(probe)
        return address_probe.due_ns

    def _may_take_over(self, group: Group, now_ns: int) -> bool:
        """True if the group can start here. Two-node mode only.

        The wait for a lost peer to stop an exclusive group also runs while the groups that it needs are taken over.
        So does the wait for the end of its replies, which keep an operator from confirming that it is off.
        A node that has started alone keeps probing, so that it can refuse a wrong confirmation.
        """
        state = self.state
        if eligibility.is_eligible(state, group, now_ns):
            return True
        is_waiting = (group.exclusive or group.address_probe.vetoed) and state.peer.state(now_ns) is PeerState.LOST
        ignored = (*CONSTRAINT_BLOCKERS, Blocker.STARTED_ALONE, Blocker.HOME_UNCONFIRMED)
        return is_waiting and not eligibility.find_local_blocker(state, group, now_ns, ignored)

    def _schedule_majority_probe(self, group: Group, cycle_ns: int, now_ns: int, out: list[Effect]) -> int:
        """Like `_schedule_probe`, for majority mode.

        The owner probes to detect address conflicts, and to verify a ping failure. The other nodes probe lost nodes, so
        that an operator cannot force quorum, or confirm that a node is off, while that node still answers.
        """
        state, address_probe = self.state, group.address_probe
        holders = exclusion.silent_holders(state, group, now_ns) if state.is_enabled(group.name) else []
        lost_peers = holders or forced_quorum.nodes_to_probe(state, group, now_ns)
        if not lost_peers and not (group.is_owner and group.phase is GroupPhase.RUNNING):
            address_probe.clear_veto()
            return 0
        ping_ips = () if lost_peers else self._overdue_ping_ips(group, now_ns)
        routine = not holders and not ping_ips
        interval_ns = max(OWNER_PROBE_INTERVAL_NS, cycle_ns) if routine else state.lease.lease_ns // 2
        due_ns = address_probe.round_start_ns + interval_ns
        if now_ns < due_ns:
            return due_ns
        environment = group.environment
        if probe := address_probe.request_round(
            now_ns,
            self._probe_seq + 1,
            environment.device,
            environment.source,
            tuple(ip for peer in lost_peers for ip in peer.base_ips),
            state.cluster_macs,
            neighbours=False,
            single_attempt=routine and not lost_peers,
            ping_ips=ping_ips,
        ):
            self._probe_seq += 1
            out.append(probe)
        return address_probe.due_ns

    def _overdue_ping_ips(self, group: Group, now_ns: int) -> tuple[str, ...]:
        """Return the IP addresses of the group's ping target if its check has failed on this node; otherwise ().

        A suspended check, whose target answers no node, does not count as failed.
        """
        check = self.state.connectivity.get(group.environment.ping_target)
        if check is None or check.connectivity(now_ns) is not Connectivity.FAILED:
            return ()
        return self.state.config.ping_addresses(check.name)

    def _is_probing_suppressed(self, group: Group, now_ns: int) -> bool:
        """True if this node must not probe the group's addresses, because it could not take the group over anyway.

        That is the case if it has just released the group, or has had no connectivity for two deadtimes. An unanswered
        probe would then prove nothing, and the peer would mistake the probe for a competing claim.
        """
        if group.is_owner or group.holds_lease:
            return False
        if now_ns < group.ownership.hold_off_until_ns:
            return True
        check = self.state.connectivity.get(group.environment.ping_target)
        if check is None or check.connectivity(now_ns) is not Connectivity.FAILED:
            return False
        return now_ns - check.silent_since_ns >= 2 * self.state.lease.deadtime_ns

    def _is_network_verified(self, group: Group, now_ns: int) -> bool:
        """True unless a reply from the group's ping target is overdue.

        One late reply is enough to start probing neighbors, so that their evidence arrives before the lease expires.
        """
        check = self.state.connectivity.get(group.environment.ping_target)
        return check is None or now_ns < check.overdue_at_ns(peer_heard=not self.state.peer.is_late(now_ns))

    def _update_pulse(self, awake: list[Group], now_ns: int, out: list[Effect]) -> None:
        """Send pulse the leases if they have changed, and the report if it has changed or is due."""
        state = self.state
        for group in awake:
            self._snapshots[group.name] = node_report.snapshot_group(state, group, now_ns)
        due = now_ns >= self._next_report_ns()
        if not awake and not due and state.groups:
            return
        leases = node_report.build_leases(self._snapshots.values())
        if leases != self._last_leases and not state.is_witness:  # it holds none, and must not arm its watchdog
            self._last_leases = leases
            out.append(leases)
        message, previous = node_report.build_report(state, self._snapshots.values(), now_ns), self._last_report
        if due or message.report != previous:
            urgent = previous is None or node_report.urgent_fields(message.report) != node_report.urgent_fields(
                previous
            )
            self._last_report, self._last_report_ns = message.report, now_ns
            out.append(replace(message, urgent=urgent))

    def _next_report_ns(self) -> int:
        """Return when the report is next due: on a full second, like all periodic work.

        See hbcore/host/timer_alignment.py.
        """
        return (self._last_report_ns // REPORT_INTERVAL_NS + 1) * REPORT_INTERVAL_NS

    def _finish_shutdown(self, now_ns: int, out: list[Effect]) -> None:
        """During a shutdown, emit `Shutdown` once every group is stopped and released, or blocked by a failed stop.

        The shutdown is reported as clean only if no group is blocked. It also waits for the hooks, and briefly for the
        peer to promote its DRBD replicas.
        """
        state = self.state
        if not state.membership.leaving or self._shutdown_emitted:
            return
        if any(group.hooks.pending for group in state.groups.values()):
            return
        groups = [group for group in state.groups.values() if group.phase is not GroupPhase.BLOCKED]
        if any(
            group.phase not in (GroupPhase.IDLE, GroupPhase.MAINTENANCE)
            or group.lifecycle.busy
            or group.ownership.release_after_seq
            or group.is_owner
            or eligibility.is_peer_starting(state, group, now_ns)
            for group in groups
        ):
            return
        self._shutdown_emitted = True
        clean = len(groups) == len(state.groups)
        # A goodbye tells the peers that nothing runs here, which nobody can promise for a frozen group.
        state.membership.left = clean and (state.is_witness or not any(group.frozen for group in groups))
        self._update_pulse(list(state.groups.values()), now_ns, out)
        out.append(Shutdown(clean))

    def _log_peer_changes(self, now_ns: int) -> None:
        """Log changes in the state of each peer. One-way contact is logged only if it persists."""
        for name, peer in self.state.peers.items():
            peer_state = peer.state(now_ns)
            if peer_state is self._logged_peer_states[name]:
                continue
            if peer_state is PeerState.ONE_WAY and not peer.is_persistently_one_way(now_ns):
                continue
            code, severity = PEER_LOG_CODES[peer_state]
            args = [("node", name)]
            if peer_state is PeerState.LOST and not peer.heard_ns:
                code = "peer-not-seen"
            elif peer_state is PeerState.LOST:  # the outages of its groups began with its last heartbeat
                args.append(("seconds", f"{(now_ns - peer.heard_ns) / SECOND:.3f}"))
            self.state.log.append(LogEvent(code, tuple(args), severity, "node", name))
            self._logged_peer_states[name] = peer_state

    def _flush_log(self, out: list[Effect]) -> None:
        out.extend(self.state.log)
        self.state.log.clear()
        for group in self.state.groups.values():
            if group.log.pending:
                out.extend(group.log.drain())

    # -- Generation and next deadline ----------------------------------------------------------------------------------

    def _update_generation(self, awake: list[Group], now_ns: int) -> None:
        """Increment `generation` if the state of a node or group has changed."""
        state = self.state
        cluster_fingerprint = (
            [(peer.state(now_ns), peer.report.mode) for peer in state.peers.values()],
            state.mode(),
            state.overrides.digest(),
            state.config_sync.mismatch,
        )
        group_fingerprints = {group.name: _status_fingerprint(state, group, now_ns) for group in awake}
        if cluster_fingerprint != self._cluster_fingerprint or any(
            self._group_fingerprints.get(name) != fingerprint for name, fingerprint in group_fingerprints.items()
        ):
            self._cluster_fingerprint = cluster_fingerprint
            self._group_fingerprints |= group_fingerprints
            self.generation += 1

    def _compute_deadline(self, now_ns: int) -> int:
        """Return when the next step is due if no event arrives, at least 1 ms from now.

        This is the earliest of the peer and ping timeouts, the next report, and each group's timers or end of idling.
        """
        state, lease = self.state, self.state.lease
        steady_nodes, steady_pings = state.steady_sources(now_ns)
        peers = [peer for name, peer in state.peers.items() if name not in steady_nodes]
        peers_on_time = all(not peer.is_late(now_ns) for peer in peers)
        deadlines = [
            at_ns
            for peer in peers
            for at_ns in (peer.lost_at_ns(), peer.heard_ns + 2 * lease.keepalive_ns, peer.two_way_ns + lease.lease_ns)
        ]
        deadlines += [
            at_ns
            for check in state.connectivity.values()
            if check.name not in steady_pings
            for at_ns in (check.overdue_at_ns(peer_heard=peers_on_time), check.last_success_ns + lease.lease_ns + 1)
        ]
        deadlines.append(self._next_report_ns())
        if state.pulse.steady_state is not None:
            deadlines.append(state.pulse.steady_until_ns)
        for group in state.groups.values():
            if group.idle_until_ns > now_ns:
                deadlines.append(group.idle_until_ns)
                continue
            deadlines.append(now_ns + lease.keepalive_ns)
            if group.phase is GroupPhase.CLAIMING:
                deadlines += (group.claim.started_ns + lease.keepalive_ns, group.claim.started_ns + lease.claim_ns)
            deadlines += (group.lifecycle.next_due_ns(), group.address_probe.next_round_ns)
        return max(min(at_ns for at_ns in deadlines if at_ns > now_ns), now_ns + 1_000_000)


def _infer_logged_state(state: EngineState, name: str, snapshot: PulseSnapshot) -> PeerState:
    """Return the peer's state at the previous daemon's last report, so that only later changes are logged."""
    peer = state.peers[name]
    heard = snapshot.peers.get(state.encode_vote(name) - 1)
    if heard is not None and heard.heard_since_ns > snapshot.reported_ns:
        return PeerState.NEVER_SEEN
    if peer.left_ns > snapshot.reported_ns:
        return PeerState.TWO_WAY
    return peer.state(snapshot.reported_ns)


def _progress_fingerprint(groups: list[Group]) -> object:
    """Return a comparable value that changes whenever an evaluation round makes progress."""
    return [
        (
            group.phase,
            group.ownership.epoch,
            group.ownership.assigned,
            group.ownership.confirmed,
            group.ownership.release_after_seq,
            group.ownership.start_after_seq,
            group.ownership.released,
            group.election.vote,
            group.election.since_ns,
            group.is_applied,
            [(resource.op, resource.state) for resource in group.lifecycle.resources],
        )
        for group in groups
    ]


def _status_fingerprint(state: EngineState, group: Group, now_ns: int) -> object:
    """Return a comparable summary of the group state whose changes clients, alerts and the history follow."""
    return (
        group.phase,
        group.is_owner,
        group.ownership.epoch,
        group.lifecycle.failed,
        group.lifecycle.is_serving,
        [entry.finding for entry in group.lifecycle.resources],
        group.failback.manual,
        group.decision,
        [eligibility.find_blocker(state, node, group, now_ns) for node in state.peers],
        [health.node_health(state, group, node) for node in group.definition.prefer],
        [replica.state for replica in group.replicas],
    )


PEER_LOG_CODES = {
    PeerState.TWO_WAY: ("peer-two-way", "info"),
    PeerState.ONE_WAY: ("peer-one-way", "warning"),
    PeerState.LOST: ("peer-lost", "error"),
    PeerState.LEFT: ("peer-left-cleanly", "info"),
    PeerState.NEVER_SEEN: ("peer-no-heartbeat", "info"),
}
