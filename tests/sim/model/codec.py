"""Encode a node's state as a tuple that is equal for states that behave the same.

A node is always rebuilt from its tuple, so anything that the tuple omits cannot influence the search. Output that only
people read (log, status, trace) is omitted. Values are normalized:

- Times are relative to now, and ages are capped once they exceed every timeout that they are compared with.
- Epochs are relative to the base epoch, the lowest epoch that the node knows.
- Heartbeat sequence numbers are relative to the tick, and incarnations to the current one.
"""

from __future__ import annotations

from collections import OrderedDict

from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.daemon_liveness import DaemonLiveness
from hbcore.engine.pulse.duplicate_name import DuplicateNameDetector
from hbcore.engine.pulse.leases import Lease, LeaseTable
from hbcore.engine.pulse.peer_session import PeerIncarnation, PeerSession
from hbcore.engine.pulse.ping_schedule import PingSchedule
from hbcore.engine.pulse.stall_detector import StallDetector
from hbcore.model.effects import HeldLease, RunOperation, SendProbe, SetLeases, StoredState
from hbcore.model.events import AddressObserved, Event, OperationFinished, ProbeFinished, ProbeReply
from tests.sim.model.daemon_codec import DaemonCodec
from tests.sim.model.fields import (
    BASE_EPOCH,
    BASE_ID,
    DEAD_TICKS,
    LEASE_TICKS,
    MAX_AGE_TICKS,
    NOW_NS,
    Encoded,
    decode_fields,
    decode_time,
    encode_age,
    encode_deadline,
    encode_fields,
)
from tests.sim.model.heartbeats import HeartbeatCodec, seq_to_tick
from tests.sim.model.node import (
    INBOX_TICKS,
    INCARNATION,
    SEQS_PER_TICK,
    TICK_NS,
    VIP,
    ModelNode,
    ModelSettings,
    RunState,
)

MAX_OLD_INCARNATIONS = 2  # previous incarnations of the peer that are remembered


class NodeCodec:
    """The encoder and decoder for the nodes of one cluster.

    `settled` is the cluster's two nodes in steady state. Fields that never change are copied from them.
    """

    def __init__(self, settings: ModelSettings, settled: tuple[ModelNode, ModelNode]) -> None:
        self.settings = settings
        engines = (_get_engine(settled[0]), _get_engine(settled[1]))
        report_a, report_b = engines[0]._last_report, engines[1]._last_report
        assert report_a is not None and report_b is not None
        self.heartbeats = HeartbeatCodec(settings, (report_a, report_b))
        self._daemon = DaemonCodec(settings, engines, self.heartbeats)
        self._pulse_templates = (_get_pulse(settled[0]), _get_pulse(settled[1]))
        self._stored_templates = (settled[0].kernel.stored, settled[1].kernel.stored)
        self._wire_id = engines[0].state.groups[settings.group.name].wire_id

    # -- Whole node ----------------------------------------------------------------------------------------------------

    def encode(self, node: ModelNode) -> tuple[Encoded, int]:
        """Return the encoded state and the node's base epoch."""
        (stored,) = node.kernel.stored.groups
        if node.pulse is None or node.engine is None:
            return ("off", stored.assigned, stored.manual_failback, len(stored.failbacks)), stored.epoch
        pulse, engine = node.pulse, node.engine
        (group,) = engine.state.groups.values()
        reports = [pulse.daemon.report, engine.state.peer.report, *(heartbeat.report for _, heartbeat in node.inbox)]
        base_epoch = min(
            [
                group.ownership.epoch,
                *(report.groups[0].epoch for report in reports if report is not None and report.groups),
            ]
        )
        assert (
            engine._last_report == pulse.daemon.report
            and engine._stored == node.kernel.stored
            and stored == group.to_stored()
        )
        code = (
            node.run_state,
            self._encode_pulse(node, pulse, base_epoch),
            self._encode_leases(pulse, engine, node.now),
            self._daemon.encode(engine, node.now, base_epoch),
            self._encode_kernel(node),
            self._encode_pending(node, engine, base_epoch),
        )
        return code, base_epoch

    def decode(self, code: Encoded, index: int) -> ModelNode:
        """Rebuild node `index` at `NOW_NS`, with `BASE_EPOCH` as its base epoch.

        A code that starts with "off" gives a powered-off node. With "new" instead, that node is booted.
        """
        node = ModelNode(self.settings, index)
        node.now = NOW_NS
        if code[0] in ("off", "new"):
            _, assigned, manual, failbacks = code
            node.kernel.stored = self._build_stored(index, assigned, manual, failbacks)
            if code[0] == "new":
                node.boot(NOW_NS)
            return node
        node.run_state, pulse, leases, engine, kernel, pending = code
        node.pulse = self._decode_pulse(node.run_state, pulse, index)
        node.engine = self._daemon.decode(engine, index)
        node.engine._last_report = node.pulse.daemon.report
        self._decode_leases(leases, node.pulse, node.engine, index)
        (group,) = node.engine.state.groups.values()
        node.kernel.stored = node.engine._stored = replace(self._stored_templates[index], groups=(group.to_stored(),))
        self._decode_kernel(kernel, node)
        self._decode_pending(pending, node)
        return node

    def _build_stored(self, index: int, assigned: bool, manual: bool, failbacks: int) -> StoredState:
        template = self._stored_templates[index]
        group = replace(
            template.groups[0], epoch=BASE_EPOCH, assigned=assigned, manual_failback=manual, failbacks=(0,) * failbacks
        )
        return replace(template, groups=(group,))

    def apply_peer_reboot(self, node: ModelNode) -> None:
        """Renumber the peer's incarnations after its reboot, so that the current one becomes the previous one."""
        session, peer = _get_peer_session(node), _get_engine(node).state.peer
        session.incarnations = OrderedDict(
            (self._previous_key(node, key), incarnation) for key, incarnation in session.incarnations.items()
        )
        if session.current is not None:
            session.current = self._previous_key(node, session.current)
        session.candidates = OrderedDict(
            (self._previous_key(node, key), incarnation) for key, incarnation in session.candidates.items()
        )
        for key, incarnation in [*session.incarnations.items(), *session.candidates.items()]:
            incarnation.nonce = key[2]
        peer.incarnation -= bool(peer.incarnation)
        node.inbox = [
            (
                at,
                replace(
                    heartbeat,
                    header=replace(
                        heartbeat.header,
                        incarnation=heartbeat.header.incarnation - 1,
                        nonce=heartbeat.header.nonce - 10,
                    ),
                ),
            )
            for at, heartbeat in node.inbox
        ]

    def _previous_key(self, node: ModelNode, key: tuple[int, int, int]) -> tuple[int, int, int]:
        return self._incarnation_key(node.index, key[0] - INCARNATION - 1)

    # -- Pulse ---------------------------------------------------------------------------------------------------------

    def _encode_pulse(self, node: ModelNode, pulse: PulseCore, base_epoch: int) -> Encoded:
        now, tick = node.now, node.now // TICK_NS
        session = _get_peer_session(node)
        incarnations = [
            k[0] - INCARNATION
            for k in session.incarnations
            if k == session.current or k[0] >= INCARNATION - MAX_OLD_INCARNATIONS
        ]
        newest = seq_to_tick(next(reversed(pulse._send_times), 0))  # for a frozen node, the last tick in which it ran
        return (
            (
                encode_fields(PulseCore, pulse, now),
                encode_fields(DuplicateNameDetector, pulse.duplicate_detector, now),
                encode_fields(PeerSession, session, now),
                encode_fields(DaemonLiveness, pulse.daemon, now),
            ),
            encode_age(pulse.pings.last_answered_ns.get(self.settings.ping_target, 0), now, LEASE_TICKS),
            None if pulse.daemon.report is None else self.heartbeats.encode_report(pulse.daemon.report, base_epoch),
            tuple(incarnations),
            None
            if session.current is None
            else _encode_incarnation(session.current, session.incarnations[session.current], now),
            tuple(_encode_incarnation(key, incarnation, now) for key, incarnation in session.candidates.items()),
            tuple(
                seq - tick * SEQS_PER_TICK
                for seq in pulse._send_times
                if tick - INBOX_TICKS - DEAD_TICKS < seq_to_tick(seq) > newest - DEAD_TICKS
            ),
            max(0, pulse._last_header.seq - (tick + 1) * SEQS_PER_TICK),
            encode_age(pulse._stall_detector.expected_ns, now, DEAD_TICKS + 2),
            max(pulse.daemon.last_alive_ns - now, -(DEAD_TICKS + 2) * TICK_NS),
        )

    def _decode_pulse(self, run_state: RunState, code: Encoded, index: int) -> PulseCore:
        generic, ping_age, report, incarnations, current, candidates, sent, seq, expected, alive = code
        settings, tick = self.settings, NOW_NS // TICK_NS
        template = self._pulse_templates[index]
        pulse: PulseCore = decode_fields(PulseCore, generic[0], template)
        pulse.duplicate_detector = decode_fields(DuplicateNameDetector, generic[1], template.duplicate_detector)
        session: PeerSession = decode_fields(PeerSession, generic[2], template.peers[1 - index])
        pulse.peers = {1 - index: session}
        # After a freeze the timers are overdue; by how much makes no difference.
        due = NOW_NS + TICK_NS if run_state is RunState.RUNNING else NOW_NS
        pulse.pings = decode_fields(PingSchedule, (), template.pings)
        pulse.pings.due_ns = dict.fromkeys(settings.config.pings, due)
        pulse.pings.last_answered_ns = {} if ping_age is None else {settings.ping_target: decode_time(ping_age)}
        pulse.daemon = decode_fields(DaemonLiveness, generic[3], template.daemon)
        pulse.daemon.report = None if report is None else self.heartbeats.decode_report(report, index)
        pulse.daemon.last_alive_ns = NOW_NS + alive
        pulse._stall_detector = decode_fields(StallDetector, (), template._stall_detector)
        pulse._stall_detector.expected_ns = decode_time(expected)
        session.incarnations = OrderedDict(
            (self._incarnation_key(index, incarnation), PeerIncarnation(0)) for incarnation in incarnations
        )
        session.current = None
        if current is not None:
            session.current, incarnation = self._decode_incarnation(index, current)
            session.incarnations[session.current] = incarnation
            incarnation.seq_by_link[settings.link] = incarnation.seq
        session.candidates = OrderedDict(self._decode_incarnation(index, candidate) for candidate in candidates)
        pulse._send_times = OrderedDict(
            (tick * SEQS_PER_TICK + s, seq_to_tick(tick * SEQS_PER_TICK + s) * TICK_NS) for s in sent
        )
        pulse._last_header = replace(template._last_header, seq=(tick + 1) * SEQS_PER_TICK + seq, echoes=())
        pulse._next_heartbeat_ns = due
        return pulse

    def _incarnation_key(self, index: int, offset: int) -> tuple[int, int, int]:
        return INCARNATION + offset, 0, self.settings.nonce(1 - index, INCARNATION + offset)

    def _decode_incarnation(self, index: int, code: Encoded) -> tuple[tuple[int, int, int], PeerIncarnation]:
        offset, seq, heard = code
        key = self._incarnation_key(index, offset)
        return key, PeerIncarnation(key[2], NOW_NS // TICK_NS * SEQS_PER_TICK + seq, decode_time(heard))

    def _encode_leases(self, pulse: PulseCore, engine: Engine, now: int) -> Encoded:
        by_group, undetermined = pulse.leases.by_group, engine._last_leases.undetermined
        assert engine._last_leases.held == tuple(
            lease.spec for name, lease in by_group.items() if name not in undetermined
        )
        held = [
            (
                encode_fields(Lease, lease, now),
                lease.spec.alone,
                lease.spec.owned,
                encode_age(lease.spec.opened_ns, now, MAX_AGE_TICKS + 1),
            )
            for lease in by_group.values()
        ]
        return encode_fields(LeaseTable, pulse.leases, now), tuple(held), bool(undetermined)

    def _decode_leases(self, code: Encoded, pulse: PulseCore, engine: Engine, index: int) -> None:
        generic, held, undetermined = code
        pulse.leases = decode_fields(LeaseTable, generic, self._pulse_templates[index].leases)
        pulse.leases.by_group = {}
        settings, group = self.settings, self.settings.group
        for lease_code, alone, owned, opened in held:
            lease: Lease = decode_fields(Lease, lease_code, None)
            lease.spec = HeldLease(
                group.name,
                self._wire_id,
                settings.ping_target,
                alone,
                not settings.exclusive,
                settings.gated,
                decode_time(opened),
                grace_ns=settings.lease.grace_ns if settings.exclusive else 0,
                owned=owned,
            )
            pulse.leases.by_group[group.name] = lease
        leases = () if undetermined else tuple(r.spec for r in pulse.leases.by_group.values())
        engine._last_leases = SetLeases(leases, (group.name,) if undetermined else ())

    # -- Kernel and pending work ---------------------------------------------------------------------------------------

    def _encode_kernel(self, node: ModelNode) -> Encoded:
        kernel, name = node.kernel, self.settings.group.name
        gate = kernel.gates.get(name, 0)
        return (
            kernel.guard_installed,
            bool(kernel.addresses),
            name in kernel.gated_groups,
            encode_deadline(gate, node.now),
            bool(kernel.services),
        )

    def _decode_kernel(self, code: Encoded, node: ModelNode) -> None:
        kernel, name = node.kernel, self.settings.group.name
        kernel.guard_installed, address, gated, gate, services = code
        kernel.addresses = set(self.settings.ips) if address else set()
        kernel.gated_groups = {name} if gated else set()
        kernel.gates = {} if gate is None else {name: NOW_NS + gate}
        kernel.services = {(name, "service")} if services else set()

    def _encode_pending(self, node: ModelNode, engine: Engine, base_epoch: int) -> Encoded:
        now = node.now
        probe = None if node.pending_probe is None else node.pending_probe[0]
        # Duplicate events count once.
        events = dict.fromkeys(_encode_event(e, now, engine._operation_seq) for e in node.events)
        return (
            None if probe is None else (probe.neighbours, probe.targets, probe.confirm),
            tuple(_encode_operation(run, now, engine._operation_seq) for run in node.operations),
            tuple(events),
            tuple(
                (max(at - now, -MAX_AGE_TICKS * TICK_NS), self.heartbeats.encode(heartbeat, now, base_epoch))
                for at, heartbeat in node.inbox
            ),
            node.probed_vip,
        )

    def _decode_pending(self, code: Encoded, node: ModelNode) -> None:
        probe, runs, events, inbox, node.probed_vip = code
        index, name = node.index, self.settings.group.name
        if probe is not None:
            neighbors, targets, confirm = probe
            node.pending_probe = (
                SendProbe(BASE_ID, "eth0", self.settings.base_ip(index), targets, confirm, neighbors),
                NOW_NS,
            )
        resources = {r.name: r for r in self.settings.group.resources}
        node.operations = [
            RunOperation(BASE_ID + op, name, resources[resource], operation, 0, decode_time(not_after))
            for op, resource, operation, not_after in runs
        ]
        node.events = [self._decode_event(code, index) for code in events]
        node.inbox = [(NOW_NS + at, self.heartbeats.decode(heartbeat, 1 - index, NOW_NS)) for at, heartbeat in inbox]

    def _decode_event(self, code: Encoded, index: int) -> Event:
        kind, *rest = code
        mac = self.settings.mac(1 - index)
        if kind == "done":
            return OperationFinished(BASE_ID + rest[0], rest[1])
        if kind == "seen":
            return AddressObserved("eth0", VIP, mac, "probe", NOW_NS)
        started, ended, ips, neighbors = rest
        return ProbeFinished(
            BASE_ID, NOW_NS + started, NOW_NS + ended, tuple(ProbeReply(ip, mac, True) for ip in ips), neighbors
        )


def _get_engine(node: ModelNode) -> Engine:
    assert node.engine is not None
    return node.engine


def _get_peer_session(node: ModelNode) -> PeerSession:
    return _get_pulse(node).peers[1 - node.index]


def _get_pulse(node: ModelNode) -> PulseCore:
    assert node.pulse is not None
    return node.pulse


def _encode_incarnation(key: tuple[int, int, int], incarnation: PeerIncarnation, now: int) -> Encoded:
    """Encode an incarnation of the peer.

    Its sequence number is clamped, but stays below that of any heartbeat that is still queued.
    """
    max_seq_lag = (MAX_AGE_TICKS + 1) * SEQS_PER_TICK - 1
    return (
        key[0] - INCARNATION,
        max(incarnation.seq - now // TICK_NS * SEQS_PER_TICK, -max_seq_lag),
        encode_age(incarnation.last_heard_ns, now, DEAD_TICKS),
    )


def _encode_operation(run: RunOperation, now: int, last_op: int) -> Encoded:
    not_after = max(run.not_after_ns - now, -TICK_NS) if run.not_after_ns else None
    return run.op - last_op, run.resource.name, run.operation, not_after


def _encode_event(event: Event, now: int, last_op: int) -> Encoded:
    """Encode an event that is queued for a frozen daemon."""
    match event:
        case OperationFinished(op, outcome):
            return "done", op - last_op, outcome
        case AddressObserved():
            return ("seen",)
        case ProbeFinished(_, started, ended, replies, neighbors):
            ages = (max(at - now, -MAX_AGE_TICKS * TICK_NS) for at in (started, ended))
            return "probed", *ages, tuple(reply.ip for reply in replies), neighbors
    raise AssertionError(event)
