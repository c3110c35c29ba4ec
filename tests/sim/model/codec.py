"""A node's state written down: a tuple, equal for two states that behave alike.

Owns how a whole node is taken apart and put together. Invariant: a node is always made anew from its tuple, so nothing
that the tuple leaves out can have an effect. Times are relative to now, an old one is only old; epochs are relative to
the least the node knows; numbers of beats to the tick, of lives to the present one. Left out is what only a person
reads (notes, status, trace). Must not know the search.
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
from tests.sim.model.fields import COUNT, DEAD, EPOCH, LEASE, NOW, OLD, Code, age, get, put, time, until
from tests.sim.model.heartbeats import Beats, tick_of
from tests.sim.model.node import INBOX, LIFE, SEQS, TICK, VIP, Node, Running, Settings

LIVES = 2  # so many earlier lives of the peer are remembered


class Codec:
    """For one cluster; `settled`: its two nodes, running and in agreement, from which is taken what never changes."""

    def __init__(self, settings: Settings, settled: tuple[Node, Node]) -> None:
        self.settings = settings
        engines = (_engine(settled[0]), _engine(settled[1]))
        one, two = engines[0]._last_report, engines[1]._last_report
        assert one is not None and two is not None
        self.beats = Beats(settings, (one, two))
        self._daemon = DaemonCodec(settings, engines, self.beats)
        self._hearts = (_heart(settled[0]), _heart(settled[1]))
        self._stored_like = (settled[0].kernel.stored, settled[1].kernel.stored)
        self._number = engines[0].state.groups[settings.group.name].wire_id

    # -- a whole node --------------------------------------------------------------------------------------------------

    def put(self, node: Node) -> tuple[Code, int]:
        """The tuple, and the least epoch the node knows."""
        (stored,) = node.kernel.stored.groups
        if node.heart is None or node.engine is None:
            return ("off", stored.assigned, stored.manual_failback, len(stored.failbacks)), stored.epoch
        heart, engine = node.heart, node.engine
        (group,) = engine.state.groups.values()
        spoken = [heart.daemon.report, engine.state.peer.report, *(beat.report for _, beat in node.inbox)]
        least = min([group.ownership.epoch, *(w.groups[0].epoch for w in spoken if w is not None and w.groups)])
        assert (
            engine._last_report == heart.daemon.report
            and engine._stored == node.kernel.stored
            and stored == group.to_stored()
        )
        code = (
            node.run,
            self._put_heart(node, heart, least),
            self._put_leases(heart, engine, node.now),
            self._daemon.put(engine, node.now, least),
            self._put_kernel(node),
            self._put_under_way(node, engine, least),
        )
        return code, least

    def get(self, code: Code, number: int) -> Node:
        """A node as it was, at NOW, with EPOCH for the least epoch. "new": it was off and boots now."""
        node = Node(self.settings, number)
        node.now = NOW
        if code[0] in ("off", "new"):
            _, mine, manual, failbacks = code
            node.kernel.stored = self._stored(number, mine, manual, failbacks)
            if code[0] == "new":
                node.boot(NOW)
            return node
        node.run, heart, leases, engine, kernel, under_way = code
        node.heart = self._get_heart(node.run, heart, number)
        node.engine = self._daemon.get(engine, number)
        node.engine._last_report = node.heart.daemon.report
        self._get_leases(leases, node.heart, node.engine, number)
        (group,) = node.engine.state.groups.values()
        node.kernel.stored = node.engine._stored = replace(self._stored_like[number], groups=(group.to_stored(),))
        self._get_kernel(kernel, node)
        self._get_under_way(under_way, node)
        return node

    def _stored(self, number: int, mine: bool, manual: bool, failbacks: int) -> StoredState:
        like = self._stored_like[number]
        group = replace(like.groups[0], epoch=EPOCH, assigned=mine, manual_failback=manual, failbacks=(0,) * failbacks)
        return replace(like, groups=(group,))

    def elder(self, node: Node) -> None:
        """The peer has begun another life: what was its present one is now the one before."""
        other, peer = _other(node), _engine(node).state.peer
        other.incarnations = OrderedDict((self._earlier(node, key), life) for key, life in other.incarnations.items())
        if other.current is not None:
            other.current = self._earlier(node, other.current)
        other.candidates = OrderedDict((self._earlier(node, key), life) for key, life in other.candidates.items())
        for key, life in [*other.incarnations.items(), *other.candidates.items()]:
            life.nonce = key[2]
        peer.incarnation -= bool(peer.incarnation)
        node.inbox = [
            (at, replace(b, header=replace(b.header, incarnation=b.header.incarnation - 1, nonce=b.header.nonce - 10)))
            for at, b in node.inbox
        ]

    def _earlier(self, node: Node, key: tuple[int, int, int]) -> tuple[int, int, int]:
        return self._key(node.number, key[0] - LIFE - 1)

    # -- pulse ---------------------------------------------------------------------------------------------------------

    def _put_heart(self, node: Node, heart: PulseCore, least: int) -> Code:
        now, tick = node.now, node.now // TICK
        other = _other(node)
        lives = [k[0] - LIFE for k in other.incarnations if k == other.current or k[0] >= LIFE - LIVES]
        newest = tick_of(next(reversed(heart._send_times), 0))  # of a stopped node that of its last tick
        return (
            (
                put(PulseCore, heart, now),
                put(DuplicateNameDetector, heart.duplicate_detector, now),
                put(PeerSession, other, now),
                put(DaemonLiveness, heart.daemon, now),
            ),
            age(heart.pings.last_answered_ns.get(self.settings.control, 0), now, LEASE),
            None if heart.daemon.report is None else self.beats.put_words(heart.daemon.report, least),
            tuple(lives),
            None if other.current is None else _put_life(other.current, other.incarnations[other.current], now),
            tuple(_put_life(key, life, now) for key, life in other.candidates.items()),
            tuple(seq - tick * SEQS for seq in heart._send_times if tick - INBOX - DEAD < tick_of(seq) > newest - DEAD),
            max(0, heart._last_header.seq - (tick + 1) * SEQS),
            age(heart._stall_detector.expected_ns, now, DEAD + 2),
            max(heart.daemon.last_alive_ns - now, -(DEAD + 2) * TICK),
        )

    def _get_heart(self, run: Running, code: Code, number: int) -> PulseCore:
        generic, asked, words, lives, current, candidates, sent, seq, expected, alive = code
        settings, tick = self.settings, NOW // TICK
        like = self._hearts[number]
        heart: PulseCore = get(PulseCore, generic[0], like)
        heart.duplicate_detector = get(DuplicateNameDetector, generic[1], like.duplicate_detector)
        other: PeerSession = get(PeerSession, generic[2], like.peers[1 - number])
        heart.peers = {1 - number: other}
        due = NOW + TICK if run is Running.YES else NOW  # or long overdue, which makes no difference
        heart.pings = get(PingSchedule, (), like.pings)
        heart.pings.due_ns = dict.fromkeys(settings.config.pings, due)
        heart.pings.last_answered_ns = {} if asked is None else {settings.control: time(asked)}
        heart.daemon = get(DaemonLiveness, generic[3], like.daemon)
        heart.daemon.report = None if words is None else self.beats.get_words(words, number)
        heart.daemon.last_alive_ns = NOW + alive
        heart._stall_detector = get(StallDetector, (), like._stall_detector)
        heart._stall_detector.expected_ns = time(expected)
        other.incarnations = OrderedDict((self._key(number, life), PeerIncarnation(0)) for life in lives)
        other.current = None
        if current is not None:
            other.current, life = self._get_life(number, current)
            other.incarnations[other.current] = life
            life.seq_by_link[settings.link] = life.seq
        other.candidates = OrderedDict(self._get_life(number, candidate) for candidate in candidates)
        heart._send_times = OrderedDict((tick * SEQS + s, tick_of(tick * SEQS + s) * TICK) for s in sent)
        heart._last_header = replace(like._last_header, seq=(tick + 1) * SEQS + seq, echoes=())
        heart._next_heartbeat_ns = due
        return heart

    def _key(self, number: int, life: int) -> tuple[int, int, int]:
        return LIFE + life, 0, self.settings.nonce(1 - number, LIFE + life)

    def _get_life(self, number: int, code: Code) -> tuple[tuple[int, int, int], PeerIncarnation]:
        life, seq, heard = code
        key = self._key(number, life)
        return key, PeerIncarnation(key[2], NOW // TICK * SEQS + seq, time(heard))

    def _put_leases(self, heart: PulseCore, engine: Engine, now: int) -> Code:
        by_group, unsure = heart.leases.by_group, engine._last_leases.undetermined
        assert engine._last_leases.held == tuple(r.spec for name, r in by_group.items() if name not in unsure)
        held = [(put(Lease, r, now), r.spec.alone, age(r.spec.opened_ns, now, OLD + 1)) for r in by_group.values()]
        return put(LeaseTable, heart.leases, now), tuple(held), bool(unsure)

    def _get_leases(self, code: Code, heart: PulseCore, engine: Engine, number: int) -> None:
        generic, held, unsure = code
        heart.leases = get(LeaseTable, generic, self._hearts[number].leases)
        heart.leases.by_group = {}
        settings, group = self.settings, self.settings.group
        for renewed_code, alone, opened in held:
            renewed: Lease = get(Lease, renewed_code, None)
            renewed.spec = HeldLease(
                group.name,
                self._number,
                settings.control,
                alone,
                settings.light,
                settings.gated,
                time(opened),
                grace_ns=0 if settings.light else settings.lease.grace_ns,
            )
            heart.leases.by_group[group.name] = renewed
        leases = () if unsure else tuple(r.spec for r in heart.leases.by_group.values())
        engine._last_leases = SetLeases(leases, (group.name,) if unsure else ())

    # -- the kernel, and what is under way -----------------------------------------------------------------------------

    def _put_kernel(self, node: Node) -> Code:
        kernel, name = node.kernel, self.settings.group.name
        gate = kernel.gates.get(name, 0)
        return (
            kernel.guard_installed,
            bool(kernel.addresses),
            name in kernel.gated_groups,
            until(gate, node.now),
            bool(kernel.services),
        )

    def _get_kernel(self, code: Code, node: Node) -> None:
        kernel, name = node.kernel, self.settings.group.name
        kernel.guard_installed, address, gated, gate, services = code
        kernel.addresses = set(self.settings.ips) if address else set()
        kernel.gated_groups = {name} if gated else set()
        kernel.gates = {} if gate is None else {name: NOW + gate}
        kernel.services = {(name, "service")} if services else set()

    def _put_under_way(self, node: Node, engine: Engine, least: int) -> Code:
        now = node.now
        probe = None if node.asked is None else node.asked[0]
        events = dict.fromkeys(_put_event(e, now, engine._operation_seq) for e in node.events)  # the same twice is once
        return (
            None if probe is None else (probe.neighbours, probe.targets, probe.confirm),
            tuple(_put_run(run, now, engine._operation_seq) for run in node.runs),
            tuple(events),
            tuple((max(at - now, -OLD * TICK), self.beats.put(beat, now, least)) for at, beat in node.inbox),
            node.asks,
        )

    def _get_under_way(self, code: Code, node: Node) -> None:
        probe, runs, events, inbox, node.asks = code
        number, name = node.number, self.settings.group.name
        if probe is not None:
            neighbours, targets, macs = probe
            node.asked = SendProbe(COUNT, "eth0", self.settings.base(number), targets, macs, neighbours), NOW
        resources = {r.name: r for r in self.settings.group.resources}
        node.runs = [
            RunOperation(COUNT + op, name, resources[which], what, 0, time(late)) for op, which, what, late in runs
        ]
        node.events = [self._get_event(code, number) for code in events]
        node.inbox = [(NOW + at, self.beats.get(beat, 1 - number, NOW)) for at, beat in inbox]

    def _get_event(self, code: Code, number: int) -> Event:
        kind, *rest = code
        mac = self.settings.mac(1 - number)
        if kind == "done":
            return OperationFinished(COUNT + rest[0], rest[1])
        if kind == "seen":
            return AddressObserved("eth0", VIP, mac, "probe", NOW)
        begun, ended, ips, neighbours = rest
        return ProbeFinished(
            COUNT, NOW + begun, NOW + ended, tuple(ProbeReply(ip, mac, True) for ip in ips), neighbours
        )


def _engine(node: Node) -> Engine:
    assert node.engine is not None
    return node.engine


def _other(node: Node) -> PeerSession:
    return _heart(node).peers[1 - node.number]


def _heart(node: Node) -> PulseCore:
    assert node.heart is not None
    return node.heart


def _put_life(key: tuple[int, int, int], life: PeerIncarnation, now: int) -> Code:
    """However old, its number is below that of a beat that still waits to be heard."""
    known = (OLD + 1) * SEQS - 1
    return key[0] - LIFE, max(life.seq - now // TICK * SEQS, -known), age(life.last_heard_ns, now, DEAD)


def _put_run(run: RunOperation, now: int, ops: int) -> Code:
    late = max(run.not_after_ns - now, -TICK) if run.not_after_ns else None
    return run.op - ops, run.resource.name, run.operation, late


def _put_event(event: Event, now: int, ops: int) -> Code:
    """One that waits for a stopped daemon."""
    match event:
        case OperationFinished(op, outcome):
            return "done", op - ops, outcome
        case AddressObserved():
            return ("seen",)
        case ProbeFinished(_, begun, ended, answers, neighbours):
            ago = (max(at - now, -OLD * TICK) for at in (begun, ended))
            return "probed", *ago, tuple(s.ip for s in answers), neighbours
    raise AssertionError(event)
