"""Run one node in lockstep: the real `PulseCore` and `Engine` on the simulator's kernel, one tick at a time.

A tick passes messages between pulse, the daemon and the kernel as `SimMachine` does. Pending work is plain data
instead of scheduled closures, so that codec.py can encode it. A frozen node does nothing while its queues fill.

A tick is one keepalive interval. A probe round, a start and a stop each take one tick. Pings, disk writes and status
checks take no time. For heartbeat latency, see pair.py.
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
from hbcore.engine.pulse.leases import RenewalResults, run_renewals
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
)
from hbcore.model.effects import (
    Effect,
    FenceNode,
    GroupRecord,
    LogEvent,
    OutdateReplica,
    PermitFence,
    PersistState,
    PublishReport,
    ReportEvidence,
    RunHook,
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
from hbcore.model.renewal import GateUpdate, RenewalToken
from hbcore.model.timing import compute_lease_timing
from tests.support.sim.cluster.kernel import SimKernel

TICK_NS = 100 * MS
# No timeout is a multiple of the tick, so that < and <= give the same result.
TIMING = Timing(TICK_NS, 250 * MS, 490 * MS, 790 * MS, 490 * MS, grace_ns=490 * MS, stop_allowance_ns=0)
NODE_NAMES = ("node1", "node2")
VIP = "192.168.100.100"
PING = "192.168.100.254"
INCARNATION = 1000  # a node's current incarnation; earlier ones are lower
WALL_CLOCK_NS = 1_700_000_000 * SECOND
# Sequence numbers reserved for each tick. Must be even, because every second heartbeat echoes a new peer incarnation.
SEQS_PER_TICK = 6
INBOX_TICKS = 6  # a frozen process's socket keeps the heartbeats of this many ticks, and always the newest
MAX_STEPS_PER_TICK = 24
DISABLED_INTERVAL_NS = 3600 * SECOND


class ModelSettings:
    """The cluster configuration of a search, with its single group.

    Args:
        kind: "non-exclusive" (an address), "web" (an address and a non-exclusive service), "exclusive" (an address and
            an exclusive service) or "bare" (an exclusive service without an address).
        device: The interface of the heartbeat link.
        has_ping_node: Whether a ping node is configured.
        periodic_probes: Whether nodes also probe the address periodically, as in production. Without these probes, an
            idle pair stays in one state.
        failback: The `auto_failback` setting.
        is_timed: Whether the group has `unfenced_disk: accept`.
    """

    def __init__(
        self,
        kind: str,
        device: str,
        *,
        has_ping_node: bool = True,
        periodic_probes: bool = False,
        failback: bool = True,
        is_timed: bool = False,
    ) -> None:
        vip = Resource(VIP, "address", "IPaddr", (), Address(VIP, 24, "eth0"))
        script = Resource("service", "script", "service", policy=ResourcePolicy(monitor_ns=0))
        resources = {"non-exclusive": (vip,), "bare": (script,)}.get(kind, (vip, script))
        self.kind, self.link, self.periodic_probes = kind, device, periodic_probes
        self.exclusive = kind not in ("non-exclusive", "web")
        self.group = GroupDef("web", NODE_NAMES, resources, self.exclusive, accepts_unfenced_disk=is_timed)
        self.waits_for_proof = self.exclusive and not is_timed
        pings = (PING,) if has_ping_node else ()
        links = (LinkConfig(device, Media.MCAST, device, "225.100.0.1", 694),)
        self.config = ClusterConfig("model", NODE_NAMES, links, pings, (self.group,), TIMING, failback)
        self.lease = compute_lease_timing(TIMING)
        self.ping_target = PING if has_ping_node else ""
        self.ips = frozenset(a.ip for a in self.group.addresses)
        self.gated = self.group.is_gated
        self.probe_interval_ticks = engine.NON_OWNER_PROBE_INTERVAL_NS // TICK_NS if periodic_probes else 0

    @contextmanager
    def patch_engine(self) -> Iterator[None]:
        """Patch the engine's module-level probe intervals according to `periodic_probes`.

        A timed takeover does not wait for the owner's stop here, which would multiply the states by the ticks of
        that wait. tests/unit/engine/test_grace_period.py covers it.
        """
        saved = engine.OWNER_PROBE_INTERVAL_NS, engine.NON_OWNER_PROBE_INTERVAL_NS
        if not self.periodic_probes:
            engine.OWNER_PROBE_INTERVAL_NS = engine.NON_OWNER_PROBE_INTERVAL_NS = DISABLED_INTERVAL_NS
        try:
            with mock.patch.object(two_node, "unfenced_takeover_ns", lambda *_: 0):
                yield
        finally:
            engine.OWNER_PROBE_INTERVAL_NS, engine.NON_OWNER_PROBE_INTERVAL_NS = saved

    @staticmethod
    def mac(index: int) -> bytes:
        return bytes((2, 0, 0, 0, 0, index + 1))

    @staticmethod
    def base_ip(index: int) -> str:
        return f"base-{index}"

    @staticmethod
    def nonce(index: int, incarnation: int) -> int:
        return incarnation * 10 + index + 1


class RunState(IntEnum):
    """The scheduling state of pulse and the daemon.

    `PULSE_FIRST` and `DAEMON_FIRST` mean that both have just been thawed, and name the process that runs first.
    """

    RUNNING = 0
    FROZEN = 1
    PULSE_FIRST = 2
    DAEMON_FIRST = 3


class TickInput(Struct):
    """The input of a node in one tick.

    Attributes:
        heartbeats: Heartbeats from the peer.
        ping_replied: The ping node replies.
        vip_replied: The peer answers the previous tick's probe for the virtual IP.
        base_ip_replied: The peer answers that probe for its own address.
        neighbor_replied: Some other host answers that probe.
        peer_probed: The peer has probed for the virtual IP.
    """

    heartbeats: list[Heartbeat] = field(default_factory=list)
    ping_replied: bool = False
    vip_replied: bool = False
    base_ip_replied: bool = False
    neighbor_replied: bool = False
    peer_probed: bool = False


class EagerEngine(Engine):
    """An engine that evaluates the group and reports to pulse on every step, which reduces the number of states.

    test_idle_groups.py shows that skipping idle groups does not change any decision.
    """

    def step(self, now_ns: int, *events: Event) -> list[Effect]:
        self._last_report_ns = 0
        return super().step(now_ns, *events)

    def _update_idle_deadline(self, group: Group, now_ns: int, probe_due_ns: int) -> None:
        pass


class ModelNode:
    """One node of the model.

    `pulse` and `engine` are None while it is powered off. `pending_probe` and `operations` are work in progress.
    `inbox` and `events` queue the input of pulse and the daemon while they are frozen.
    """

    def __init__(self, settings: ModelSettings, index: int) -> None:
        self.settings, self.index, self.name = settings, index, NODE_NAMES[index]
        self.kernel = SimKernel()
        self.pulse: PulseCore | None = None
        self.engine: Engine | None = None
        self.run_state = RunState.RUNNING
        self.now = 0
        self.pending_probe: tuple[SendProbe, int] | None = None
        self.operations: list[RunOperation] = []
        self.inbox: list[tuple[int, Heartbeat]] = []
        self.events: list[Event] = []
        self.sent: list[Heartbeat] = []
        self.probed_vip = False
        self._ping_replied = False
        self.log: list[LogEvent] = []
        self._to_pulse: deque[PublishReport | SetLeases | ReportEvidence] = deque()

    # -- Power ---------------------------------------------------------------------------------------------------------

    def boot(self, now: int) -> None:
        settings, config = self.settings, self.settings.config
        self.now = now
        self.pulse = PulseCore(
            node_index=self.index,
            cluster=config.cluster_id,
            incarnation=INCARNATION,
            generation=0,
            nonce=settings.nonce(self.index, INCARNATION),
            timing=config.timing,
            ping_targets=config.pings,
            now_ns=now,
            guard_error="",
        )
        self.pulse.on_daemon_changed(now)
        self.engine = EagerEngine(config, self.name, self.kernel.stored, now, pulse_started_ns=now)
        environment = GroupEnvironment(settings.group.name, "eth0", settings.base_ip(self.index), settings.ping_target)
        interface = InterfaceInfo(settings.mac(self.index), settings.base_ip(self.index))
        self.events = [
            GuardStatus(""),
            WallClockRead(WALL_CLOCK_NS + now),
            InterfacesRead((interface,), (environment,)),
        ]

    def power_off(self) -> None:
        self.kernel.power_off()
        self.pulse = self.engine = None
        self.run_state = RunState.RUNNING
        self.pending_probe, self.probed_vip = None, False
        for queue in (self.operations, self.inbox, self.events):
            queue.clear()

    # -- Actual state --------------------------------------------------------------------------------------------------

    @property
    def answers_vip(self) -> bool:
        return any(self.kernel.is_answering(self.settings.group.name, ip, self.now) for ip in self.settings.ips)

    @property
    def runs_service(self) -> bool:
        return bool(self.kernel.services)

    # -- Ticks ---------------------------------------------------------------------------------------------------------

    def tick(self, now: int, inputs: TickInput) -> None:
        """Advance by one tick, leaving the node's output in `sent` and `probed_vip`."""
        self.now = now
        self.sent, self.probed_vip, self._ping_replied = [], False, inputs.ping_replied
        pulse = self.pulse
        if pulse is None:
            return
        seq = max(pulse._last_header.seq, now // TICK_NS * SEQS_PER_TICK)  # the number identifies the tick
        pulse._last_header = replace(pulse._last_header, seq=seq)
        self._finish_scripts()
        self._finish_probe(inputs)
        if inputs.peer_probed:
            self.events.append(AddressObserved("eth0", VIP, self.settings.mac(1 - self.index), "probe", now))
        self.inbox += [(now, heartbeat) for heartbeat in inputs.heartbeats]
        if self.run_state is RunState.FROZEN:
            self.inbox = [(at, b) for at, b in self.inbox[:-1] if now - at < INBOX_TICKS * TICK_NS] + self.inbox[-1:]
            return
        self._finish_address_operations()
        if self.run_state is RunState.DAEMON_FIRST or (self.events and self.run_state is RunState.RUNNING):
            self._step_engine()
        self.run_state = RunState.RUNNING
        for at, heartbeat in self.inbox:
            if (forward := pulse.receive_heartbeat(self.settings.link, at, heartbeat)[1]) is not None:
                self.events.append(forward.event)
        self.inbox.clear()
        self._deliver_to_pulse()
        self._run_timer(pulse)
        self._drain_queues()
        pulse._next_heartbeat_ns = now + TICK_NS  # realign the schedule with the ticks after a freeze
        pulse.pings.due_ns = dict.fromkeys(pulse.pings.due_ns, now + TICK_NS)
        pulse.next_deadline(now)

    def _drain_queues(self) -> None:
        assert self.pulse is not None
        self.events.append(Tick())
        for _ in range(MAX_STEPS_PER_TICK):
            if self._to_pulse:
                self._deliver_to_pulse()
                self._run_timer(self.pulse)
            elif self.events:
                self._step_engine()
            else:
                return
        raise AssertionError("a tick that does not end")

    def _deliver_to_pulse(self) -> None:
        assert self.pulse is not None
        while self._to_pulse:
            self._execute_pulse_effects(self.pulse.handle_daemon_message(self.now, self._to_pulse.popleft()))

    def _step_engine(self) -> None:
        assert self.engine is not None
        waiting = tuple(self.events) or (Tick(),)
        self.events.clear()
        dispatch_effects(self.engine.step(self.now, *waiting), self)

    # -- Pulse ---------------------------------------------------------------------------------------------------------

    def _run_timer(self, pulse: PulseCore) -> None:
        """Run pulse's timer and then arm its stall detector, as the real loop does."""
        self._execute_pulse_effects(pulse.on_timer(self.now))
        pulse.next_deadline(self.now)

    def _execute_pulse_effects(self, effects: list[PulseEffect]) -> None:
        assert self.pulse is not None
        for effect in effects:
            match effect:
                case SendHeartbeat(heartbeat):
                    self.sent.append(heartbeat)
                case SendPing(name):
                    if self._ping_replied:
                        forward = self.pulse.on_ping_reply(PingReplied(name, self.now, self.now))
                        assert forward is not None, "this pulse tells everything"
                        self._execute_pulse_effects([forward])
                case ForwardEvent(event):
                    self.events.append(event)
                case RenewLeases(renewals):
                    (renewal,) = renewals
                    self._execute_pulse_effects(self.pulse.on_renewal_results(self.now, self._renew_lease(renewal)))
                case RebuildGuard():
                    self._execute_pulse_effects(
                        self.pulse.leases.on_guard_rebuilt(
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
                    # address lifetimes, the slow second safeguard, are not modeled: safety must not depend on them
                    pass

    def _renew_lease(self, renewal: LeaseRenewal) -> RenewalResults:
        if renewal.open_gate:
            self.kernel.install_guard([renewal.group])
        steps = run_renewals([renewal], self.settings.lease.token_ns)
        step = next(steps)[renewal]
        while True:
            match step:
                case RenewalToken(timeout):
                    result = self.kernel.add_token(renewal.group, self.now, timeout)
                case GateUpdate(remaining, open_gate):
                    result = self.kernel.update_gate(renewal.group, self.now, remaining, open_gate=open_gate)
            try:
                step = steps.send(({renewal: result}, self.now))[renewal]
            except StopIteration as done:
                return dict(done.value)

    # -- Daemon --------------------------------------------------------------------------------------------------------

    def send_to_pulse(self, message: PublishReport | SetLeases | ReportEvidence) -> None:
        self._to_pulse.append(message)

    def run_script(self, run: RunOperation) -> None:
        if run.operation == "status":
            self.events.append(
                OperationFinished(
                    run.op, OperationOutcome.RUNNING if self._is_resource_running(run) else OperationOutcome.STOPPED
                )
            )
        else:
            self.operations.append(run)

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        for run in runs:
            self.run_script(run)

    def probe(self, probes: Sequence[SendProbe]) -> None:
        (probe,) = probes
        self.pending_probe = probe, self.now
        self.probed_vip = self.probed_vip or VIP in probe.targets

    def persist(self, persist: PersistState) -> None:
        self.kernel.stored = persist.stored
        self.events.append(StatePersisted(persist.seq))

    def log_event(self, event: LogEvent) -> None:
        self.log.append(event)

    def run_hook(self, run: RunHook) -> None:
        raise AssertionError("the model has no hooks")

    def cancel_hook(self, op: int) -> None:
        raise AssertionError("the model has no hooks")

    def permit_fence(self, permit: PermitFence) -> None:
        raise AssertionError("the model has no fence devices")

    def cancel_fence(self, node: str) -> None:
        raise AssertionError("the model has no fence devices")

    def fence(self, fence: FenceNode) -> None:
        raise AssertionError("no device is configured")

    def write_record(self, record: GroupRecord) -> None:
        """Do nothing: the model's agents always report the truth, so no decision needs a record."""

    def outdate_replica(self, outdate: OutdateReplica) -> None:
        raise AssertionError("the model has no DRBD")

    def announce(self, device: str, ips: Sequence[str]) -> None:
        pass

    def shut_down(self, clean: bool) -> None:
        raise AssertionError("nobody asked it to leave")

    def _is_resource_running(self, run: RunOperation) -> bool:
        if run.resource.address is not None:
            return run.resource.address.ip in self.kernel.addresses
        return bool(self.kernel.services)

    def _finish_scripts(self) -> None:
        """Complete the pending script operations. Scripts keep running while the daemon is frozen."""
        for run in [r for r in self.operations if r.resource.address is None]:
            self.operations.remove(run)
            if run.operation == "start":
                self.kernel.services.add((run.group, run.resource.name))
            else:
                self.kernel.services.discard((run.group, run.resource.name))
            self.events.append(OperationFinished(run.op, OperationOutcome.OK))

    def _finish_address_operations(self) -> None:
        """Complete the pending address operations. The daemon performs these itself, so it must be running."""
        for run in self.operations:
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
        self.operations.clear()

    def _finish_probe(self, inputs: TickInput) -> None:
        if self.pending_probe is None:
            return
        (probe, started), self.pending_probe = self.pending_probe, None
        peer = 1 - self.index
        mac = self.settings.mac(peer)
        replied = {VIP: inputs.vip_replied, self.settings.base_ip(peer): inputs.base_ip_replied}
        replies = tuple(ProbeReply(ip, mac, True) for ip in probe.targets if replied.get(ip))
        self.events.append(
            ProbeFinished(probe.probe, started, self.now, replies, probe.neighbours and inputs.neighbor_replied)
        )
