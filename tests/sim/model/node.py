"""One node in lockstep: the real PulseCore and Engine over the simulator's kernel, one tick at a time.

Owns the order in which a tick carries things between pulse, daemon and kernel, as hbcore/sim/cluster/machine.py does,
but without a heap of closures, so that a state can be written down (codec.py). Invariant: all that is under way is data
here; a frozen node does nothing, its queues fill. Must not know the other node, faults or what is right.

A tick is a keepalive. Probe rounds, starts and stops take one; a ping, the disk and a status none; of beats see pair.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from enum import IntEnum
from unittest import mock

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.engine import engine
from hbcore.engine.effect_dispatch import dispatch_effects
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.policy import two_node
from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import (
    CloseGates,
    ForwardEvent,
    LeaseRenewal,
    PulseEffect,
    RebuildGuard,
    RefreshAddresses,
    RemoveAddresses,
    RenewLeases,
    SendHeartbeat,
    SendPing,
)
from hbcore.engine.pulse.leases import GateUpdate, RenewalResults, RenewalToken, run_renewals
from hbcore.model.config import (
    MS,
    SECOND,
    Address,
    ClusterConfig,
    GroupDef,
    LinkConfig,
    Media,
    Resource,
    ResourcePolicy,
    Timing,
    Weight,
)
from hbcore.model.effects import (
    Effect,
    FenceNode,
    LogEvent,
    PersistState,
    PublishReport,
    ReportEvidence,
    RunOperation,
    SendProbe,
    SetLeases,
)
from hbcore.model.events import (
    AddressObserved,
    AddressRemoved,
    Event,
    GroupEnvironment,
    GuardStatus,
    InterfacesRead,
    OperationFinished,
    OperationOutcome,
    PingReplied,
    ProbeFinished,
    ProbeReply,
    StatePersisted,
    Tick,
    WallClockRead,
)
from hbcore.model.heartbeat import Heartbeat, InterfaceInfo
from hbcore.model.timing import compute_lease_timing
from hbcore.sim.cluster.kernel import SimKernel

TICK = 100 * MS
# Off the grid of ticks, so that < and <= mean the same.
TIMING = Timing(TICK, 250 * MS, 490 * MS, 790 * MS, 490 * MS, grace_ns=490 * MS, stop_allowance_ns=0)
NAMES = ("node1", "node2")
VIP = "192.168.100.100"
PING = "192.168.100.254"
LIFE = 1000  # incarnation of a node's present life; its earlier ones are below
WALL = 1_700_000_000 * SECOND
SEQS = 6  # numbers of beats a tick may use; even, since a new life of the peer is echoed by every other number
INBOX = 6  # ticks: a frozen process' socket keeps all beats of so long, and the newest
STEPS = 24
NEVER = 3600 * SECOND


class Settings:
    """What does not change in a search: the cluster and its one group.

    `kind`: "light" (an address) | "web" (with a service that may run twice) | "heavy" (with one that may not) | "bare"
    (such a service, no address).

    `paced`: nodes without need ask now and then, as they do; else not at all, so that a pair at rest stays as it is.
    """

    def __init__(
        self, kind: str, device: str, *, controlled: bool = True, paced: bool = False, failback: bool = True
    ) -> None:
        vip = Resource(VIP, "address", "IPaddr", (), Address(VIP, 24, "eth0"))
        script = Resource("service", "script", "service", policy=ResourcePolicy(monitor_ns=0))
        parts = {"light": (vip,), "bare": (script,)}.get(kind, (vip, script))
        self.kind, self.link, self.paced = kind, device, paced
        self.light = kind in ("light", "web")
        self.group = GroupDef("web", NAMES, parts, Weight.LIGHT if self.light else Weight.HEAVY)
        pings = (PING,) if controlled else ()
        links = (LinkConfig(device, Media.MCAST, device, "225.100.0.1", 694),)
        self.config = ClusterConfig("model", NAMES, links, pings, (self.group,), TIMING, failback)
        self.lease = compute_lease_timing(TIMING)
        self.control = PING if controlled else ""
        self.ips = frozenset(a.ip for a in self.group.addresses)
        self.gated = self.group.is_gated
        self.calm = engine.NON_OWNER_PROBE_INTERVAL_NS // TICK if paced else 0

    @contextmanager
    def in_force(self) -> Iterator[None]:
        """The engine's paces are its module's; within this they are as `paced` says.

        An unfenced takeover does not wait for the owner's stop here, which would multiply the states by the ticks of
        that wait. tests/unit/engine/test_grace_period.py covers it.
        """
        before = engine.OWNER_PROBE_INTERVAL_NS, engine.NON_OWNER_PROBE_INTERVAL_NS
        if not self.paced:
            engine.OWNER_PROBE_INTERVAL_NS = engine.NON_OWNER_PROBE_INTERVAL_NS = NEVER
        try:
            with mock.patch.object(two_node, "unfenced_takeover_ns", lambda *_: 0):
                yield
        finally:
            engine.OWNER_PROBE_INTERVAL_NS, engine.NON_OWNER_PROBE_INTERVAL_NS = before

    @staticmethod
    def mac(number: int) -> bytes:
        return bytes((2, 0, 0, 0, 0, number + 1))

    @staticmethod
    def base(number: int) -> str:
        return f"base-{number}"

    @staticmethod
    def nonce(number: int, life: int) -> int:
        return life * 10 + number + 1


class Running(IntEnum):
    """How our two processes run; the last two: they were let go on in this very moment, and who gets the processor."""

    YES = 0
    FROZEN = 1
    PULSE_FIRST = 2
    DAEMON_FIRST = 3


class Given(Struct):
    """What reaches a node in one tick. `answered`: the ping node did; `vip`, `base`: the other node's answers to the
    question asked in the tick before; `neighbour`: anybody's; `asked`: the other one asked for the address."""

    beats: list[Heartbeat] = field(default_factory=list)
    answered: bool = False
    vip: bool = False
    base: bool = False
    neighbour: bool = False
    asked: bool = False


class Restless(Engine):
    """It looks at the group with every event, and shows life each time, so that the search has fewer states. That one
    that rests decides the same is shown by test_idle_groups.py.
    """

    def step(self, now_ns: int, *events: Event) -> list[Effect]:
        self._last_report_ns = 0
        return super().step(now_ns, *events)

    def _update_idle_deadline(self, group: Group, now_ns: int, probe_due_ns: int) -> None:
        pass


class Node:
    """`heart` None: off. What is under way: `probe`, `runs`; what waits for a frozen process: `inbox`, `events`."""

    def __init__(self, settings: Settings, number: int) -> None:
        self.settings, self.number, self.name = settings, number, NAMES[number]
        self.kernel = SimKernel()
        self.heart: PulseCore | None = None
        self.engine: Engine | None = None
        self.run = Running.YES
        self.now = 0
        self.asked: tuple[SendProbe, int] | None = None
        self.runs: list[RunOperation] = []
        self.inbox: list[tuple[int, Heartbeat]] = []
        self.events: list[Event] = []
        self.sent: list[Heartbeat] = []
        self.asks = False
        self._answered = False
        self.notes: list[LogEvent] = []
        self._to_pulse: deque[PublishReport | SetLeases | ReportEvidence] = deque()

    # -- life ----------------------------------------------------------------------------------------------------------

    def boot(self, now: int) -> None:
        settings, config = self.settings, self.settings.config
        self.now = now
        self.heart = PulseCore(
            node_index=self.number,
            cluster=config.cluster_id,
            incarnation=LIFE,
            generation=0,
            nonce=settings.nonce(self.number, LIFE),
            timing=config.timing,
            ping_targets=config.pings,
            now_ns=now,
            guard_error="",
        )
        self.heart.on_daemon_changed(now)
        self.engine = Restless(config, self.name, self.kernel.stored, now, pulse_started_ns=now)
        facts = GroupEnvironment(settings.group.name, "eth0", settings.base(self.number), settings.control)
        service = InterfaceInfo(settings.mac(self.number), settings.base(self.number))
        self.events = [GuardStatus(""), WallClockRead(WALL + now), InterfacesRead((service,), (facts,))]

    def off(self) -> None:
        self.kernel.power_off()
        self.heart = self.engine = None
        self.run = Running.YES
        self.asked, self.asks = None, False
        for queue in (self.runs, self.inbox, self.events):
            queue.clear()

    # -- what is true --------------------------------------------------------------------------------------------------

    @property
    def answers_vip(self) -> bool:
        return any(self.kernel.is_answering(self.settings.group.name, ip, self.now) for ip in self.settings.ips)

    @property
    def serves(self) -> bool:
        return bool(self.kernel.services)

    # -- one tick ------------------------------------------------------------------------------------------------------

    def tick(self, now: int, given: Given) -> None:
        """On by one; what leaves is in `sent` and `asks`."""
        self.now = now
        self.sent, self.asks, self._answered = [], False, given.answered
        heart = self.heart
        if heart is None:
            return
        seq = max(heart._last_header.seq, now // TICK * SEQS)  # a number says in which tick it was sent
        heart._last_header = replace(heart._last_header, seq=seq)
        self._scripts_end()
        self._probe_ends(given)
        if given.asked:
            self.events.append(AddressObserved("eth0", VIP, self.settings.mac(1 - self.number), "probe", now))
        self.inbox += [(now, beat) for beat in given.beats]
        if self.run is Running.FROZEN:
            self.inbox = [(at, b) for at, b in self.inbox[:-1] if now - at < INBOX * TICK] + self.inbox[-1:]
            return
        self._addresses()
        if self.run is Running.DAEMON_FIRST or (self.events and self.run is Running.YES):
            self._step()
        self.run = Running.YES
        for at, beat in self.inbox:
            if (tell := heart.receive_heartbeat(self.settings.link, at, beat)[1]) is not None:
                self.events.append(tell.event)
        self.inbox.clear()
        self._obey()
        self._timer(heart)
        self._pump()
        heart._next_heartbeat_ns = now + TICK  # after a stop its rhythm would run between the ticks
        heart.pings.due_ns = dict.fromkeys(heart.pings.due_ns, now + TICK)
        heart.next_deadline(now)

    def _pump(self) -> None:
        assert self.heart is not None
        self.events.append(Tick())
        for _ in range(STEPS):
            if self._to_pulse:
                self._obey()
                self._timer(self.heart)
            elif self.events:
                self._step()
            else:
                return
        raise AssertionError("a tick that does not end")

    def _obey(self) -> None:
        assert self.heart is not None
        while self._to_pulse:
            self._pulse(self.heart.handle_daemon_message(self.now, self._to_pulse.popleft()))

    def _step(self) -> None:
        assert self.engine is not None
        waiting = tuple(self.events) or (Tick(),)
        self.events.clear()
        dispatch_effects(self.engine.step(self.now, *waiting), self)

    # -- pulse ---------------------------------------------------------------------------------------------------------

    def _timer(self, heart: PulseCore) -> None:
        """As pulse's loop does: the next time is what tells a stop of this node."""
        self._pulse(heart.on_timer(self.now))
        heart.next_deadline(self.now)

    def _pulse(self, effects: list[PulseEffect]) -> None:
        assert self.heart is not None
        for effect in effects:
            match effect:
                case SendHeartbeat(beat):
                    self.sent.append(beat)
                case SendPing(name):
                    if self._answered:
                        told = self.heart.on_ping_reply(PingReplied(name, self.now, self.now))
                        assert told is not None, "this pulse tells everything"
                        self._pulse([told])
                case ForwardEvent(event):
                    self.events.append(event)
                case RenewLeases(renews):
                    (renew,) = renews
                    self._pulse(self.heart.on_renewal_results(self.now, self._renew(renew)))
                case RebuildGuard():
                    self._pulse(
                        self.heart.leases.on_guard_rebuilt(
                            self.now, self.kernel.install_guard([self.settings.group.name])
                        )
                    )
                case CloseGates(groups):
                    for group in groups:
                        self.kernel.close_gate(group)
                case RemoveAddresses(groups):
                    for group in groups:
                        self.kernel.close_gate(group)
                    self.events += [AddressRemoved(ip, self.now) for ip in sorted(self.kernel.addresses)]
                    self.kernel.addresses.clear()
                case RefreshAddresses():
                    pass  # the slow second layer is not modelled: all must be right without it

    def _renew(self, renew: LeaseRenewal) -> RenewalResults:
        if renew.open_gate:
            self.kernel.install_guard([renew.group])
        under_way = run_renewals([renew], self.settings.lease.token_ns)
        step = next(under_way)[renew]
        while True:
            match step:
                case RenewalToken(timeout):
                    answer = self.kernel.add_token(renew.group, self.now, timeout)
                case GateUpdate(remaining, fresh):
                    answer = self.kernel.update_gate(renew.group, self.now, remaining, open_gate=fresh)
            try:
                step = under_way.send(({renew: answer}, self.now))[renew]
            except StopIteration as done:
                return dict(done.value)

    # -- the daemon ----------------------------------------------------------------------------------------------------

    def send_to_pulse(self, message: PublishReport | SetLeases | ReportEvidence) -> None:
        self._to_pulse.append(message)

    def run_script(self, run: RunOperation) -> None:
        if run.operation == "status":
            self.events.append(
                OperationFinished(run.op, OperationOutcome.RUNNING if self._runs(run) else OperationOutcome.STOPPED)
            )
        else:
            self.runs.append(run)

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        for run in runs:
            self.run_script(run)

    def probe(self, probes: Sequence[SendProbe]) -> None:
        (probe,) = probes
        self.asked = probe, self.now
        self.asks = self.asks or VIP in probe.targets

    def persist(self, persist: PersistState) -> None:
        self.kernel.stored = persist.stored
        self.events.append(StatePersisted(persist.seq))

    def log_event(self, event: LogEvent) -> None:
        self.notes.append(event)

    def cancel_fence(self, node: str) -> None:
        raise AssertionError("the model has no fence devices")

    def fence(self, fence: FenceNode) -> None:
        raise AssertionError("no device is configured")

    def announce(self, device: str, ips: Sequence[str]) -> None:
        pass

    def shut_down(self, clean: bool) -> None:
        raise AssertionError("nobody asked it to leave")

    def _runs(self, run: RunOperation) -> bool:
        if run.resource.address is not None:
            return run.resource.address.ip in self.kernel.addresses
        return bool(self.kernel.services)

    def _scripts_end(self) -> None:
        """A script goes on while we are stopped."""
        for run in [r for r in self.runs if r.resource.address is None]:
            self.runs.remove(run)
            if run.operation == "start":
                self.kernel.services.add((run.group, run.resource.name))
            else:
                self.kernel.services.discard((run.group, run.resource.name))
            self.events.append(OperationFinished(run.op, OperationOutcome.OK))

    def _addresses(self) -> None:
        """By the daemon's own hand."""
        for run in self.runs:
            assert run.resource.address is not None
            outcome = OperationOutcome.OK
            if run.operation == "stop":
                self.kernel.addresses.discard(run.resource.address.ip)
                self.kernel.remove_gate(run.group)
            elif run.not_after_ns and self.now > run.not_after_ns:
                outcome = OperationOutcome.LATE
            else:
                if self.settings.gated:
                    self.kernel.install_guard([run.group])
                self.kernel.addresses.add(run.resource.address.ip)
            self.events.append(OperationFinished(run.op, outcome))
        self.runs.clear()

    def _probe_ends(self, given: Given) -> None:
        if self.asked is None:
            return
        (probe, begun), self.asked = self.asked, None
        other = 1 - self.number
        mac = self.settings.mac(other)
        said = {VIP: given.vip, self.settings.base(other): given.base}
        answers = tuple(ProbeReply(ip, mac, True) for ip in probe.targets if said.get(ip))
        self.events.append(ProbeFinished(probe.probe, begun, self.now, answers, probe.neighbours and given.neighbour))
