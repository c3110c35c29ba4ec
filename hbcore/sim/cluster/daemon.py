"""The simulated daemon: the real Engine, its queue, and the carrying out of its effects as the manager does it:
scripts, addresses, probes, the disk.

Owns the process from its imports to its end. Invariant: all that waits is given to the engine at once; effects are done
in order, and a crash between two of them leaves the rest undone. Must not know faults.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.engine.effect_dispatch import dispatch_effects
from hbcore.engine.engine import Engine
from hbcore.model.commands import Command
from hbcore.model.config import MS, NEVER, SECOND, GroupDef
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
    Actor,
    AddressObserved,
    CommandReceived,
    Event,
    FenceFinished,
    GroupEnvironment,
    GroupsAbandoned,
    GuardStatus,
    InterfacesRead,
    OperationFinished,
    OperationOutcome,
    ProbeFinished,
    ProbeReply,
    StatePersisted,
    Tick,
    WallClockRead,
    WatchdogStatus,
)  # fmt: skip
from hbcore.model.heartbeat import InterfaceInfo
from hbcore.sim.cluster.pulse import Pulse

if TYPE_CHECKING:
    from hbcore.sim.cluster.machine import Machine

UNIX = 1_700_000_000 * SECOND
# of a probe round: between its questions, and after the last (hbcore.host.neighbor.service)
GAP_NS, MARGIN_NS = 30 * MS, 5 * MS
ADDRESS_NS = 2 * MS
FOREIGN, FOREIGN_MAC = "a foreign machine", b"\x02\0\0\0\0\x66"
GATEWAY_MAC = b"\x02\0\0\0\0\xfe"
STATUS_NS = MS
LOOK_NS = 5 * MS  # another look at the host
OFF_NS, ON_NS = 800 * MS, 2 * SECOND  # what a power switch takes


class Agent(Struct):
    """How one resource behaves on one machine. `fails`: operations that fail; `hangs`: that end in their timeout."""

    start_ns: int = 20 * MS
    stop_ns: int = 20 * MS
    fails: frozenset[str] = frozenset()
    hangs: frozenset[str] = frozenset()


class Edge(Struct):
    """A crash or a stop between two effects: after `after` effects whose tag is in `kinds`.

    `what`: "power" | "daemon" | "pulse" | "freeze" | "hang".
    """

    what: str
    kinds: frozenset[str]
    after: int


class Daemon:
    """`due`: when its timer goes (true time). `resumed`: the pulse above it has had a daemon before."""

    def __init__(self, machine: Machine, pulse: Pulse, *, resumed: bool) -> None:
        self.machine = machine
        self.due = NEVER
        self.waiting: deque[Event] = deque()
        self.said: deque[PublishReport | SetLeases | ReportEvidence] = deque()
        self._ticket = 0
        self._cancelled: set[str] = set()  # nodes whose fencing was cancelled
        heart = pulse.heart
        self.engine = Engine(
            machine.config,
            machine.name,
            machine.kernel.stored,
            machine.now,
            pulse_started_ns=pulse.born_ns,
            peer_heard_ns=heart.silent_since_ns,
            ping_sent_ns=dict(heart.pings.last_answered_ns),
            resumed=resumed,
            votes=heart.votes,
            peer_liveness=heart.peer_silence,
            incarnation=heart.incarnation_key[0],
            last_heartbeat_ns=heart.last_heard_ns,
        )
        self.waiting += (GuardStatus(heart.leases.guard_error), WallClockRead(UNIX + machine.now))
        self.waiting.append(WatchdogStatus("" if machine.config.watchdog else "none"))
        if heart.released_epochs:
            self.waiting.append(GroupsAbandoned(tuple(heart.released_epochs.items())))
        self._looked = self.engine.definitions
        self.waiting.append(self._facts())

    @property
    def alive(self) -> bool:
        return self.machine.daemon is self

    def tell(self, *events: Event) -> None:
        self.waiting += events
        self.machine.pump()

    def timer(self) -> None:
        self.tell(Tick())

    def order(self, command: Command) -> str:
        plan = self.engine.plan(self.machine.now, command)
        if not plan.refused:
            self._ticket += 1
            self.tell(CommandReceived(self._ticket, plan, Actor(0, name="root")))
        return plan.refused

    def step(self) -> None:
        """All that waits, then what the engine wants done."""
        machine = self.machine
        events = tuple(self.waiting)
        self.waiting.clear()
        effects = self.engine.step(machine.now, *events)
        machine.world.judge.stepped(machine, self.engine, effects)
        before = _before(machine.edge, effects)
        dispatch_effects(effects[:before], self)
        if machine.edge is not None and before < len(effects):
            what, machine.edge = machine.edge.what, None
            machine.world.crash(machine, what)
            if not self.alive:
                return
            dispatch_effects(effects[before:], self)
        self.due = machine.true(self.engine.next_deadline()) + 1
        if self._looked != self.engine.definitions:
            self._looked = self.engine.definitions
            self.inspect_host()

    def inspect_host(self) -> None:
        self._later(LOOK_NS, lambda: self.tell(self._facts()))

    def _without_carrier(self, group: GroupDef) -> tuple[str, ...]:
        network = self.machine.world.network
        devices = {address.device or network.service for address in group.addresses}
        return tuple(sorted(device for device in devices if not network.carrier(self.machine.number, device)))

    def _facts(self) -> InterfacesRead:
        machine = self.machine
        device, pings = machine.world.network.service, machine.config.pings
        groups = tuple(
            GroupEnvironment(
                g.name,
                device,
                machine.base,
                pings[0] if pings else "",
                no_carrier=self._without_carrier(g),
                has_address=any(address.ip in machine.kernel.addresses for address in g.addresses),
            )
            for g in self._looked
        )
        return InterfacesRead((InterfaceInfo(machine.mac, machine.base),), groups)

    # -- Effects (hbcore.engine.effect_dispatch.EffectHandler) ---------------------------------------------------------

    def send_to_pulse(self, message: PublishReport | SetLeases | ReportEvidence) -> None:
        self.said.append(message)

    def fence(self, fence: FenceNode) -> None:
        """The machine is off after a while, and soon on again."""
        machine = self.machine
        (target,) = [other for other in machine.others if other.name == fence.node]
        if fence.status_only:
            error = "it is on" if target.powered else ""
            self._later(STATUS_NS, partial(self.tell, FenceFinished(fence.node, fence.incarnation, error)))
            return

        self._cancelled.discard(fence.node)

        def send() -> None:
            if fence.node in self._cancelled or machine.world.fence_devices_fail:
                self.tell(FenceFinished(fence.node, fence.incarnation, "not switched off"))
            else:
                machine.later_kernel(OFF_NS, off)

        def off() -> None:
            machine.world.judge.count("switched off")
            if target.powered:
                target.power_off()
                machine.world.later(ON_NS, lambda: None if target.powered or fence.keep_off else target.boot())
            self._later(STATUS_NS, partial(self.tell, FenceFinished(fence.node, fence.incarnation)))

        self._later(next(device.delay_ns for device in machine.config.fencing if device.node == fence.node), send)

    def cancel_fence(self, node: str) -> None:
        self._cancelled.add(node)

    def announce(self, device: str, ips: Sequence[str]) -> None:
        """What is put on is announced there; nothing else hangs on it here."""

    def log_event(self, event: LogEvent) -> None:
        self.machine.world.note(self.machine, event)

    def shut_down(self, clean: bool) -> None:
        machine = self.machine
        machine.left = clean
        if clean:
            machine.kernel.fed_ns = 0
        if machine.pulse is not None:
            for _ in range(3):
                machine.pulse.do(machine.pulse.heart.send_goodbye(machine.now))
        machine.later_ours(MS, machine.end_ours)

    # -- the disk ------------------------------------------------------------------------------------------------------

    def persist(self, persist: PersistState) -> None:
        """The write reaches the disk whole after a while; with the power it is lost, unless it was there already."""
        machine, kernel = self.machine, self.machine.kernel
        if machine.disk_full:
            self._later(machine.disk_ns, partial(self.tell, StatePersisted(persist.seq, "ENOSPC")))
            return

        def written() -> None:
            machine.world.judge.persisted(machine, kernel.stored, persist.stored)
            kernel.stored = persist.stored

        begun = max(machine.world.now, machine.disk_free_ns)  # writes reach the disk one after the other
        machine.disk_free_ns = begun + machine.disk_ns
        took = machine.disk_free_ns - machine.world.now
        machine.later_kernel(took - machine.disk_ns // 10, written)
        self._later(took, partial(self.tell, StatePersisted(persist.seq)))

    # -- agents --------------------------------------------------------------------------------------------------------

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        """All of one operation, and the engine hears of all in one step."""
        machine, kernel = self.machine, self.machine.kernel
        if runs[0].operation == "status":
            there = {run.op: run.resource.name for run in runs if _ip(run) in kernel.addresses}
            dones = [
                OperationFinished(
                    run.op, OperationOutcome.RUNNING if run.op in there else OperationOutcome.STOPPED, "", MS
                )
                for run in runs
            ]
            self._later(STATUS_NS, lambda: self.tell(*dones))
            return
        ordered_ns = machine.now

        def act() -> None:
            if self.alive:
                self.tell(*[self._address(run, ordered_ns) for run in runs])

        machine.later_ours(ADDRESS_NS, act, still=lambda: machine.hung)

    def _address(self, run: RunOperation, ordered_ns: int) -> OperationFinished:
        """Put it on or take it off."""
        machine, kernel, group, ip = self.machine, self.machine.kernel, run.group, _ip(run)
        if run.operation == "stop":
            kernel.addresses.discard(ip)
            if not kernel.addresses & machine.world.ips[group]:
                kernel.lift(group)
        elif run.not_after_ns and machine.now > run.not_after_ns:
            return OperationFinished(run.op, OperationOutcome.LATE)
        else:
            machine.world.judge.order.begins(machine, run, ordered_ns)
            if any(d.name == group and d.is_gated for d in self.engine.definitions):
                kernel.install([group])
            kernel.addresses.add(ip)
            machine.world.judge.answers(machine, group)
            self._broadcast(ip, "announce")
        return OperationFinished(run.op, OperationOutcome.OK, "", ADDRESS_NS)

    def run_script(self, run: RunOperation) -> None:
        machine, kernel, key = self.machine, self.machine.kernel, (run.group, run.resource.name)
        agent = machine.agents.get(key) or Agent()
        key = machine.world.shared_services.get(run.resource.name, key)
        if run.operation in agent.hangs:
            self._done(run.timeout_ns, run, OperationOutcome.UNKNOWN)
        elif run.operation in agent.fails:
            self._done(STATUS_NS, run, OperationOutcome.FAILED)
        elif run.operation == "status":
            self._done(STATUS_NS, run, OperationOutcome.RUNNING if key in kernel.services else OperationOutcome.STOPPED)
        elif run.not_after_ns and machine.now > run.not_after_ns:
            self._done(STATUS_NS, run, OperationOutcome.LATE)
        else:
            took = agent.start_ns if run.operation == "start" else agent.stop_ns
            machine.later_kernel(took, partial(machine.ran, run.operation == "start", key, machine.ups))
            self._done(took + MS, run, OperationOutcome.OK, took)

    def _done(self, after_ns: int, run: RunOperation, outcome: OperationOutcome, took_ns: int = MS) -> None:
        self._later(after_ns, partial(self.tell, OperationFinished(run.op, outcome, "", took_ns)))

    # -- probes --------------------------------------------------------------------------------------------------------

    def probe(self, probes: Sequence[SendProbe]) -> None:
        for probe in probes:
            self._probe(probe)

    def _probe(self, probe: SendProbe) -> None:
        begun = self.machine.now
        found: dict[str, bytes] = {}
        self._ask(probe, found)
        if probe.attempts > 1:
            self._later((probe.attempts - 1) * GAP_NS, partial(self._ask, probe, found))
        self._later(probe.attempts * GAP_NS + MARGIN_NS, partial(self._probed, probe, begun, found))

    def _ask(self, probe: SendProbe, found: dict[str, bytes]) -> None:
        machine, world = self.machine, self.machine.world
        for ip in probe.targets:
            self._broadcast(ip, "probe")
        if world.network.foreign in probe.targets and world.network.on_lan(machine.number):
            found[FOREIGN] = FOREIGN_MAC
        if world.network.gateway_answers_arp(machine.number) and not world.frame_lost():
            found |= {ip: GATEWAY_MAC for ip in probe.targets if ip in machine.config.pings}
        for other in machine.others:
            if not other.powered or other.paused or not world.network.lan(machine.number, other.number):
                continue
            for ip in probe.targets:
                answers = ip == other.base or other.kernel.answers(world.group_of.get(ip, ""), ip, other.now)
                if answers and not world.frame_lost():
                    found[ip] = other.mac

    def _probed(self, probe: SendProbe, begun_ns: int, found: dict[str, bytes]) -> None:
        machine, network = self.machine, self.machine.world.network
        answers = tuple(ProbeReply(ip, found[ip], True) for ip in probe.targets if ip in found)
        if FOREIGN in found:
            answers = (*answers, ProbeReply(network.foreign, FOREIGN_MAC, False))
        failed = not network.carrier(machine.number, network.service)
        neighbours = probe.neighbours and network.any_neighbour(machine.number)
        self.tell(ProbeFinished(probe.probe, begun_ns, machine.now, answers, neighbours, failed))

    def _broadcast(self, ip: str, kind: str) -> None:
        """ARP about an address, heard by the other machines' daemons."""
        machine, network = self.machine, self.machine.world.network
        for other in machine.others:
            if ip in machine.world.group_of and network.asks(machine.number, other.number):
                other.tell(AddressObserved(network.service, ip, machine.mac, kind, other.now))

    def _later(self, after_ns: int, call: Callable[[], None]) -> None:
        """For this daemon alone; its queue takes it while it is stopped."""
        self.machine.later_kernel(after_ns, lambda: call() if self.alive else None)


def _before(edge: Edge | None, effects: Sequence[Effect]) -> int:
    """How many effects are done before the edge; all of them where it is not reached."""
    if edge is None:
        return len(effects)
    for number, effect in enumerate(effects):
        if effect.__struct_config__.tag in edge.kinds:
            if edge.after == 0:
                return number
            edge.after -= 1
    return len(effects)


def _ip(run: RunOperation) -> str:
    assert run.resource.address is not None
    return run.resource.address.ip
