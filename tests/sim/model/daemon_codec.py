"""The daemon's half of a node's tuple: the engine with all that it knows.

Owns how an Engine is taken apart and put together. Invariant: as codec.py's. Must not know pulse or the kernel.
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
from tests.sim.model.fields import BORN, COUNT, DEAD, EPOCH, LEASE, NOW, OLD, Code, age, get, put, time, until
from tests.sim.model.heartbeats import Beats
from tests.sim.model.node import LIFE, TICK, Restless, Settings

GRACE = 6  # ticks: longer than an isolated heavy group is left running (O7)
ENDS = (GroupPhase.STOPPING, GroupPhase.SUSPENDED, GroupPhase.BLOCKED)


class DaemonCodec:
    def __init__(self, settings: Settings, like: tuple[Engine, Engine], beats: Beats) -> None:
        self._settings, self._like, self._beats = settings, like, beats

    def put(self, engine: Engine, now: int, least: int) -> Code:
        state = engine.state
        (group,) = state.groups.values()
        peer = state.peer
        control = state.connectivity.get(self._settings.control)
        told = control is None or control.last_success_ns
        known = bool(peer.heard_ns and peer.two_way_ns and told)  # then its own birth is not asked for any more
        assert peer.pulse_started_ns == peer.created_ns and (
            control is None or control.started_ns == peer.pulse_started_ns
        )
        return (
            max(engine._deadline_ns - now, -DEAD * TICK),
            put(PulseStatus, state.pulse, now),
            put(PeerView, peer, now),
            None if known else age(peer.pulse_started_ns, now, BORN),
            peer.incarnation - LIFE if peer.incarnation else None,
            self._beats.put_words(peer.report, least) if peer.report.groups else None,
            None if control is None else put(ConnectivityCheck, control, now),
            (
                put(PeerGroupHistory, state.peer_history(group), now),
                None if state.is_preferred(group) else age(state.peer_history(group).eligible_since_ns, now, OLD),
                min(2, state.peer_history(group).peer_only_replies),
            ),
            self._put_group(engine, group, now, least),
        )

    def get(self, code: Code, number: int) -> Engine:
        deadline, told, peer_code, born, incarnation, words, control, rival, group = code
        like, name = self._like[number], self._settings.control
        engine: Engine = get(Restless, (), like)
        engine._operation_seq = engine._probe_seq = COUNT
        engine._deadline_ns = NOW + deadline
        engine.state = state = get(EngineState, (), like.state)
        state.pulse = get(PulseStatus, told, like.state.pulse)
        state.membership = get(LocalMembership, (), like.state.membership)
        state.config_sync = get(ConfigSync, (), like.state.config_sync)
        peer: PeerView = get(PeerView, peer_code, like.state.peer)
        state.peers = {peer.name: peer}
        peer.pulse_started_ns = peer.created_ns = NOW - BORN * TICK if born is None else time(born)
        peer.incarnation = 0 if incarnation is None else LIFE + incarnation
        peer.report = NodeReport() if words is None else self._beats.get_words(words, 1 - number)
        peer.group_reports = {word.group: word for word in peer.report.groups}
        (number,) = like.state.peer.group_histories
        known = get(PeerGroupHistory, rival[0], like.state.peer.group_history(number))
        known.eligible_since_ns, known.peer_only_replies = time(rival[1]), rival[2]
        peer.group_histories = {number: known}
        state.connectivity = (
            {} if control is None else {name: get(ConnectivityCheck, control, like.state.connectivity[name])}
        )
        for one in state.connectivity.values():
            one.started_ns = peer.pulse_started_ns
        state.groups = {self._settings.group.name: self._get_group(group, like.state, state)}
        return engine

    def _put_group(self, engine: Engine, group: Group, now: int, least: int) -> Code:
        right, sequence = group.ownership, group.lifecycle
        isolated = GRACE if group.is_owner and not group.light and group.phase is not GroupPhase.IDLE else 0
        assert (
            not sequence.failed
            and not right.release_after_seq
            and all(not one.failures and not one.stop_failures for one in sequence.resources)
        )
        return (
            put(Group, group, now),
            (put(Ownership, right, now), right.epoch - least, until(right.hold_off_until_ns, now)),
            (put(FailbackLimiter, group.failback, now), len(group.failback.history_s)),
            (
                age(group.claim.started_ns, now, OLD) if group.phase is GroupPhase.CLAIMING else None,
                until(group.claim.backoff_until_ns, now),
            ),
            (
                put(GroupLifecycle, sequence, now),
                (sequence.after_stop, sequence.stop_reason[0]) if group.phase in ENDS else None,
                tuple(
                    (one.state, one.operation if one.op else "", one.op - engine._operation_seq if one.op else None)
                    for one in sequence.resources
                ),
            ),
            group.last_shared is not None,
            age(group.isolated_since_ns, now, isolated),
            self._put_probing(group.address_probe, now),
        )

    def _get_group(self, code: Code, like: EngineState, state: EngineState) -> Group:
        generic, right, failback, claim, sequence, agreed, isolated, probing = code
        (other,) = like.groups.values()
        group: Group = get(Group, generic, other)
        group.log = get(GroupLog, (), other.log)
        group.ownership = get(Ownership, right[0], other.ownership)
        group.ownership.epoch, group.ownership.hold_off_until_ns = EPOCH + right[1], time(right[2])
        group.failback = get(FailbackLimiter, failback[0], other.failback)
        group.failback.history_s = (state.unix_s(NOW),) * failback[1]  # ten minutes are longer than any path
        group.claim = get(TakeoverClaim, (), other.claim)
        group.claim.started_ns, group.claim.backoff_until_ns = time(claim[0]), time(claim[1])
        group.lifecycle = self._get_sequence(sequence, other.lifecycle, group.log)
        group.last_shared = group.configured if agreed else None
        group.isolated_since_ns = time(isolated)
        group.address_probe = self._get_probing(probing, other.address_probe)
        return group

    def _get_sequence(self, code: Code, like: GroupLifecycle, notes: GroupLog) -> GroupLifecycle:
        generic, ends, resources = code
        sequence: GroupLifecycle = get(GroupLifecycle, generic, like)
        sequence.log, sequence.resources = notes, []
        sequence.after_stop, sequence.stop_reason = (
            (AfterStop.KEEP, ("", ())) if ends is None else (ends[0], (ends[1], ()))
        )
        for (state, operation, op), old in zip(resources, like.resources, strict=True):
            one: ResourceState = get(ResourceState, (state, operation), old)
            one.op = 0 if op is None else COUNT + op
            sequence.resources.append(one)
        return sequence

    def _put_probing(self, p: AddressProbe, now: int) -> Code:
        end = age(p.round_end_ns, now, LEASE)
        silent = None
        if p.silent_since_ns and (end is not None or p.vetoed):
            silent = age(p.silent_since_ns, now, DEAD if p.vetoed else 0)
        return (
            put(AddressProbe, p, now),
            p.peer_base_ips if p.pending_id else None,
            p.next_round_ns - now if p.next_round_ns > now + TICK else None,
            end,
            age(p.round_start_ns, now, max(OLD, self._settings.calm + 1)),
            silent,
            end is not None and p.peer_answered_ns == p.round_end_ns,
            p.peer_host_answered if end is not None else None,
        )

    def _get_probing(self, code: Code, like: AddressProbe) -> AddressProbe:
        generic, bases, after, end, begun, silent, answered, machine = code
        p: AddressProbe = get(AddressProbe, generic, like)
        p.peer_base_ips = bases or ()
        p.pending_id, p.requested_ns = (COUNT, NOW) if bases is not None else (0, 0)
        p.next_round_ns = time(after)
        p.round_end_ns, p.round_start_ns, p.silent_since_ns = time(end), time(begun), time(silent)
        p.peer_answered_ns = p.round_end_ns if answered else 0
        p.peer_host_answered = machine
        return p
