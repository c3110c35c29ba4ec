"""Encode and decode the daemon's part of a node's state: the engine.

The normalization rules of codec.py apply.
"""

from __future__ import annotations

from hbcore.engine.engine import Engine
from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.groups.failback import FailbackLimiter
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import AfterStop, GroupLifecycle, GroupPhase
from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.engine.groups.ownership import Ownership, TakeoverClaim
from hbcore.engine.groups.resource_state import ResourceState
from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.engine.membership.peer import PeerGroupHistory, PeerView
from hbcore.engine.state import ConfigSync, EngineState, LocalMembership, PulseStatus
from hbcore.model.heartbeat import NodeReport
from tests.sim.model.fields import (
    BASE_EPOCH,
    BASE_ID,
    DEAD_TICKS,
    LEASE_TICKS,
    MAX_AGE_TICKS,
    NOW_NS,
    STARTUP_TICKS,
    Encoded,
    decode_fields,
    decode_time,
    encode_age,
    encode_deadline,
    encode_fields,
)
from tests.sim.model.heartbeats import HeartbeatCodec
from tests.sim.model.node import INCARNATION, TICK_NS, EagerEngine, ModelSettings

GRACE_TICKS = 6  # longer than an isolated exclusive group keeps running (row O7)
STOP_PHASES = (GroupPhase.STOPPING, GroupPhase.SUSPENDED, GroupPhase.BLOCKED)


class DaemonCodec:
    def __init__(self, settings: ModelSettings, templates: tuple[Engine, Engine], heartbeats: HeartbeatCodec) -> None:
        self._settings, self._templates, self._heartbeats = settings, templates, heartbeats

    def encode(self, engine: Engine, now: int, base_epoch: int) -> Encoded:
        state = engine.state
        (group,) = state.groups.values()
        peer = state.peer
        connectivity = state.connectivity.get(self._settings.ping_target)
        ping_answered = connectivity is None or connectivity.last_success_ns
        # Once startup is over, the engine no longer reads pulse's start time.
        startup_over = bool(peer.heard_ns and peer.two_way_ns and ping_answered)
        assert peer.pulse_started_ns == peer.created_ns and (
            connectivity is None or connectivity.started_ns == peer.pulse_started_ns
        )
        return (
            max(engine._deadline_ns - now, -DEAD_TICKS * TICK_NS),
            encode_fields(PulseStatus, state.pulse, now),
            encode_fields(PeerView, peer, now),
            None if startup_over else encode_age(peer.pulse_started_ns, now, STARTUP_TICKS),
            peer.incarnation - INCARNATION if peer.incarnation else None,
            self._heartbeats.encode_report(peer.report, base_epoch) if peer.report.groups else None,
            None if connectivity is None else encode_fields(ConnectivityCheck, connectivity, now),
            (
                encode_fields(PeerGroupHistory, state.peer_history(group), now),
                None
                if state.is_preferred(group)
                else encode_age(state.peer_history(group).eligible_since_ns, now, MAX_AGE_TICKS),
                min(2, state.peer_history(group).peer_only_replies),
            ),
            self._encode_group(engine, group, now, base_epoch),
        )

    def decode(self, code: Encoded, number: int) -> Engine:
        deadline, pulse_code, peer_code, started, incarnation, report, connectivity, history_code, group = code
        template, name = self._templates[number], self._settings.ping_target
        engine: Engine = decode_fields(EagerEngine, (), template)
        engine._operation_seq = engine._probe_seq = BASE_ID
        engine._deadline_ns = NOW_NS + deadline
        engine.state = state = decode_fields(EngineState, (), template.state)
        state.pulse = decode_fields(PulseStatus, pulse_code, template.state.pulse)
        state.membership = decode_fields(LocalMembership, (), template.state.membership)
        state.config_sync = decode_fields(ConfigSync, (), template.state.config_sync)
        peer: PeerView = decode_fields(PeerView, peer_code, template.state.peer)
        state.peers = {peer.name: peer}
        peer.pulse_started_ns = peer.created_ns = (
            NOW_NS - STARTUP_TICKS * TICK_NS if started is None else decode_time(started)
        )
        peer.incarnation = 0 if incarnation is None else INCARNATION + incarnation
        peer.report = NodeReport() if report is None else self._heartbeats.decode_report(report, 1 - number)
        peer.group_reports = {entry.group: entry for entry in peer.report.groups}
        (number,) = template.state.peer.group_histories
        history = decode_fields(PeerGroupHistory, history_code[0], template.state.peer.group_history(number))
        history.eligible_since_ns, history.peer_only_replies = decode_time(history_code[1]), history_code[2]
        peer.group_histories = {number: history}
        state.connectivity = (
            {}
            if connectivity is None
            else {name: decode_fields(ConnectivityCheck, connectivity, template.state.connectivity[name])}
        )
        for check in state.connectivity.values():
            check.started_ns = peer.pulse_started_ns
        state.groups = {self._settings.group.name: self._decode_group(group, template.state, state)}
        return engine

    def _encode_group(self, engine: Engine, group: Group, now: int, base_epoch: int) -> Encoded:
        ownership, lifecycle = group.ownership, group.lifecycle
        isolation_ticks = (
            GRACE_TICKS if group.is_owner and group.exclusive and group.phase is not GroupPhase.IDLE else 0
        )
        assert (
            not lifecycle.failed
            and not ownership.release_after_seq
            and all(not resource.failures and not resource.stop_failures for resource in lifecycle.resources)
        )
        return (
            encode_fields(Group, group, now),
            (
                encode_fields(Ownership, ownership, now),
                ownership.epoch - base_epoch,
                encode_deadline(ownership.hold_off_until_ns, now),
            ),
            (encode_fields(FailbackLimiter, group.failback, now), len(group.failback.history_s)),
            (
                encode_age(group.claim.started_ns, now, MAX_AGE_TICKS) if group.phase is GroupPhase.CLAIMING else None,
                encode_deadline(group.claim.backoff_until_ns, now),
            ),
            (
                encode_fields(GroupLifecycle, lifecycle, now),
                (lifecycle.after_stop, lifecycle.stop_reason[0]) if group.phase in STOP_PHASES else None,
                tuple(
                    (
                        resource.state,
                        resource.operation if resource.op else "",
                        resource.record,
                        resource.op - engine._operation_seq if resource.op else None,
                    )
                    for resource in lifecycle.resources
                ),
            ),
            encode_age(group.isolated_since_ns, now, isolation_ticks),
            self._encode_probe(group.address_probe, now),
        )

    def _decode_group(self, code: Encoded, template_state: EngineState, state: EngineState) -> Group:
        generic, ownership, failback, claim, lifecycle, isolated, probe = code
        (template,) = template_state.groups.values()
        group: Group = decode_fields(Group, generic, template)
        group.log = decode_fields(GroupLog, (), template.log)
        group.ownership = decode_fields(Ownership, ownership[0], template.ownership)
        group.ownership.epoch, group.ownership.hold_off_until_ns = BASE_EPOCH + ownership[1], decode_time(ownership[2])
        group.failback = decode_fields(FailbackLimiter, failback[0], template.failback)
        group.failback.history_s = (state.unix_s(NOW_NS),) * failback[1]  # no path outlasts the ten-minute window
        group.claim = decode_fields(TakeoverClaim, (), template.claim)
        group.claim.started_ns, group.claim.backoff_until_ns = decode_time(claim[0]), decode_time(claim[1])
        group.lifecycle = self._decode_lifecycle(lifecycle, template.lifecycle, group.log)
        group.isolated_since_ns = decode_time(isolated)
        group.address_probe = self._decode_probe(probe, template.address_probe)
        return group

    def _decode_lifecycle(self, code: Encoded, template: GroupLifecycle, log: GroupLog) -> GroupLifecycle:
        generic, stop, resources = code
        lifecycle: GroupLifecycle = decode_fields(GroupLifecycle, generic, template)
        lifecycle.log, lifecycle.resources = log, []
        lifecycle.after_stop, lifecycle.stop_reason = (
            (AfterStop.KEEP, ("", ())) if stop is None else (stop[0], (stop[1], ()))
        )
        for (state, operation, record, op), resource_template in zip(resources, template.resources, strict=True):
            resource: ResourceState = decode_fields(ResourceState, (state, operation, record), resource_template)
            resource.op = 0 if op is None else BASE_ID + op
            lifecycle.resources.append(resource)
        return lifecycle

    def _encode_probe(self, probe: AddressProbe, now: int) -> Encoded:
        end = encode_age(probe.round_end_ns, now, LEASE_TICKS)
        silent = None
        if probe.silent_since_ns and (end is not None or probe.vetoed):
            silent = encode_age(probe.silent_since_ns, now, DEAD_TICKS if probe.vetoed else 0)
        return (
            encode_fields(AddressProbe, probe, now),
            probe.peer_base_ips if probe.pending_id else None,
            probe.next_round_ns - now if probe.next_round_ns > now + TICK_NS else None,
            end,
            encode_age(probe.round_start_ns, now, max(MAX_AGE_TICKS, self._settings.probe_interval_ticks + 1)),
            silent,
            end is not None and probe.peer_answered_ns == probe.round_end_ns,
            probe.peer_host_answered if end is not None else None,
        )

    def _decode_probe(self, code: Encoded, template: AddressProbe) -> AddressProbe:
        generic, base_ips, next_round, end, start, silent, answered, host_answered = code
        probe: AddressProbe = decode_fields(AddressProbe, generic, template)
        probe.peer_base_ips = base_ips or ()
        probe.pending_id, probe.requested_ns = (BASE_ID, NOW_NS) if base_ips is not None else (0, 0)
        probe.next_round_ns = decode_time(next_round)
        probe.round_end_ns, probe.round_start_ns, probe.silent_since_ns = (
            decode_time(end),
            decode_time(start),
            decode_time(silent),
        )
        probe.peer_answered_ns = probe.round_end_ns if answered else 0
        probe.peer_host_answered = host_answered
        return probe
