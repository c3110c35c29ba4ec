"""The simulated daemon, which runs the real `Engine` and executes its effects on a simulated machine.

As in the real daemon, all queued events go to the engine in one step, and effects are executed in order. A crash
between two effects leaves the remaining ones unexecuted.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.engine.effect_dispatch import dispatch_effects
from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import EDITED_HERE, SCRIPT_MISSING
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, NEVER, SECOND, GroupDef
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
    Actor,
    AddressObserved,
    CommandReceived,
    Event,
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
)
from hbcore.model.heartbeat import InterfaceInfo
from hbcore.model.override import Tombstone
from tests.support.sim.cluster.batching import EventBatcher
from tests.support.sim.cluster.drbd import TICK_NS
from tests.support.sim.cluster.drbd_driver import SimDrbdDriver
from tests.support.sim.cluster.fence_driver import SimFenceDriver
from tests.support.sim.cluster.health_checks import SimHealthChecks
from tests.support.sim.cluster.pulse import SimPulse
from tests.support.sim.invariants.hooks import HookChecker

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

UNIX_OFFSET_NS = 1_700_000_000 * SECOND
# The time between a probe's requests, and the extra wait after the last one (see hbcore.host.neighbor.service).
PROBE_INTERVAL_NS, PROBE_MARGIN_NS = 30 * MS, 5 * MS
ADDRESS_OPERATION_NS = 2 * MS
FOREIGN_HOST_KEY, FOREIGN_MAC = "a foreign machine", b"\x02\0\0\0\0\x66"
GATEWAY_MAC = b"\x02\0\0\0\0\xfe"
STATUS_CHECK_NS = MS
HOST_INSPECTION_NS = 5 * MS  # the time to read the interfaces again
CLOCK_POLL_NS = 5 * SECOND  # between two readings of the wall clock
MISSING_AGENT_OUTCOMES = {  # by operation, as in hbcore.agents.runner
    "start": OperationOutcome.NOT_INSTALLED,
    "stop": OperationOutcome.UNKNOWN,
    "status": OperationOutcome.NOT_INSTALLED,
}


class AgentBehavior(Struct):
    """The behavior of one resource agent on one machine.

    Attributes:
        start_ns: How long a start takes.
        stop_ns: How long a stop takes.
        status_ns: How long a status takes.
        failing: The operations that fail: "start", "stop" or "status".
        hanging: The operations that run until their timeout.
        fixed_status: What a script without a status action reports, whether or not its service runs.
        lifetime_ns: How long the service survives a successful start; 0 if it does not die.
        closes_first: The status says "stopped" as soon as a stop has been attempted.
        fails_to_stop_if_dead: The stop fails if the service is not running.
        has_stale_pid_file: While the service is not running, the status fails until a stop has removed the file.
        is_missing: The agent is not installed. A service that it has started keeps running.
        lacks_software: Every operation exits with OCF's "not installed".
    """

    start_ns: int = 20 * MS
    stop_ns: int = 20 * MS
    failing: frozenset[str] = frozenset()
    hanging: frozenset[str] = frozenset()
    fixed_status: OperationOutcome | None = None
    status_ns: int = STATUS_CHECK_NS
    lifetime_ns: int = 0
    closes_first: bool = False
    fails_to_stop_if_dead: bool = False
    has_stale_pid_file: bool = False
    is_missing: bool = False
    lacks_software: bool = False


class CrashPoint(Struct):
    """A crash or stall that happens just before the daemon executes a matching effect.

    Attributes:
        action: "power", "daemon", "pulse", "freeze" or "hang"; see `SimWorld.crash`.
        effect_tags: The tags of the effects that match.
        skip_count: How many matching effects are executed first.
    """

    action: str
    effect_tags: frozenset[str]
    skip_count: int


class SimDaemon:
    """One daemon process, and the `EffectHandler` for its engine.

    `due_ns` is when its timer fires, in world time. `resumed` means that it replaces an earlier daemon while hbcored
    keeps running.
    """

    def __init__(self, machine: SimMachine, pulse: SimPulse, *, resumed: bool) -> None:
        self.machine = machine
        self.due_ns = NEVER
        self.event_queue: deque[Event] = deque()
        self.pulse_messages: deque[PublishReport | SetLeases | ReportEvidence] = deque()
        self._command_id = self._clock_due_ns = 0
        self._fence_driver = SimFenceDriver(self, self._schedule)
        self._hooks = HookChecker()
        self._batcher = EventBatcher() if machine.world.swarm.enables("batched-events", 0.93) else None
        self.drbd = SimDrbdDriver(self)
        core = pulse.core
        self.engine = Engine(
            machine.config,
            machine.name,
            machine.kernel.stored,
            machine.now,
            pulse_started_ns=pulse.started_ns,
            snapshot=core.take_snapshot(),
            resumed=resumed,
            incarnation=core.incarnation_key[0],
            records=machine.kernel.records.values(),
        )
        self.event_queue += (GuardStatus(core.leases.guard_error), WallClockRead(UNIX_OFFSET_NS + machine.now))
        self.event_queue.append(WatchdogStatus("" if machine.watchdog_policy.device else "none"))
        if core.released_epochs:
            self.event_queue.append(GroupsAbandoned(tuple(core.released_epochs.items())))
        self._inspected_groups = self.engine.definitions
        self.event_queue.append(self._read_interfaces())
        self._health_checks = SimHealthChecks(machine, self._schedule, self.send_events)

    @property
    def alive(self) -> bool:
        return self.machine.daemon is self

    def send_events(self, *events: Event) -> None:
        self.event_queue += events
        self.machine.deliver_messages()

    def on_timer(self) -> None:
        self.send_events(Tick())

    def postpone_step(self) -> bool:
        """Return True if the queued events can wait, and set the timer for them."""
        if self._batcher is None:
            return False
        due_ns = min(map(self._batcher.find_due_ns, self.event_queue))
        if due_ns <= self.machine.now:
            return False
        self.due_ns = min(self.due_ns, self.machine.to_world_time(due_ns))
        return True

    def run_command(self, command: Command) -> str:
        """Plan and submit an operator command. Return the refusal code, or "" if it was accepted."""
        plan = self.engine.plan(self.machine.now, command)
        if not plan.refused:
            self.machine.world.checker.on_command(self.machine, command)
            if plan.fenced_home:
                fence = Command(CommandVerb.FENCE, plan.fenced_home, device=True)
                self.machine.world.checker.on_command(self.machine, fence)
            self.machine.world.checker.manual_failover.on_plan(self.machine, plan)
            self._command_id += 1
            self.send_events(CommandReceived(self._command_id, plan, Actor(0, name="root")))
        return plan.refused

    def step(self) -> None:
        """Pass all queued events to the engine and execute the resulting effects."""
        machine = self.machine
        if machine.now >= self._clock_due_ns:
            self._poll_wall_clock()
        events = tuple(
            event for event in self.event_queue if type(event) is not AddressObserved or self.engine.is_relevant(event)
        )
        self.event_queue.clear()
        if self._batcher is not None:
            self._batcher.on_step(events)
        effects = self.engine.step(machine.now, *events)
        if machine.world.on_effects is not None:
            machine.world.on_effects(machine.name, effects)
        machine.world.checker.manual_failover.on_step(machine, effects)
        machine.world.checker.on_step(machine, self.engine, effects)
        machine.world.checker.start_order.on_step(machine, self.engine, effects)
        if (strict := machine.world.checker.strict) is not None:
            strict.on_step(machine, self.engine, events, effects)
        crash_index = _find_crash_index(machine.crash_point, effects)
        if crash_index:  # most steps have no effect
            dispatch_effects(effects[:crash_index], self)
        if machine.crash_point is not None and crash_index < len(effects):
            action = machine.crash_point.action
            machine.crash_point = None
            machine.world.crash(machine, action)
            if not self.alive:
                return
            dispatch_effects(effects[crash_index:], self)
        if self._hooks.running:
            violations = self._hooks.check_step(self.engine.state, shut_down=machine.clean_exit is not None)
            machine.world.checker.record_hook_violations(machine, violations)
        self.due_ns = machine.to_world_time(self.engine.next_deadline()) + 1
        definitions = self.engine.definitions
        self._health_checks.update(definitions, self.engine.state.groups.values())
        if self._inspected_groups != definitions:
            self._inspected_groups = definitions
            self.inspect_host()

    def _poll_wall_clock(self) -> None:
        """Report the wall clock, as hbcored does periodically, if that makes an override expire."""
        state = self.engine.state
        now_ns = self.machine.now
        self._clock_due_ns = now_ns + CLOCK_POLL_NS
        if any(
            0 < one.expires_s <= state.unix_s(now_ns) for one in state.overrides.all() if type(one) is not Tombstone
        ):
            self.event_queue.appendleft(WallClockRead(now_ns + state.wall_offset_ns))

    def inspect_host(self) -> None:
        self._schedule(HOST_INSPECTION_NS, lambda: self.send_events(self._read_interfaces()))

    def _interfaces_without_carrier(self, group: GroupDef) -> tuple[str, ...]:
        network = self.machine.world.network
        devices = {address.device or network.service_interface for address in group.addresses}
        return tuple(sorted(device for device in devices if not network.has_carrier(self.machine.index, device)))

    def _find_host_problem(self, group: GroupDef) -> str:
        if self.machine.lacks_agent(group):
            return SCRIPT_MISSING
        return EDITED_HERE if group.name in self.machine.held_groups else self.machine.host_problems.get(group.name, "")

    def _read_interfaces(self) -> InterfacesRead:
        machine = self.machine
        device = machine.world.network.service_interface
        pings = machine.config.pings
        groups = tuple(
            GroupEnvironment(group.name, problem="address-no-subnet")
            if machine.lacks_own_address and group.addresses
            else GroupEnvironment(
                group.name,
                device,
                machine.base_ip,
                pings[0] if pings else "",
                problem=self._find_host_problem(group),
                no_carrier=self._interfaces_without_carrier(group),
                has_address=any(address.ip in machine.kernel.addresses for address in group.addresses),
                may_be_paused=machine.may_be_paused,
            )
            for group in self._inspected_groups
        )
        return InterfacesRead((InterfaceInfo(machine.mac, machine.base_ip),), groups, machine.lacks_sbd)

    # -- Effects (hbcore.engine.effect_dispatch.EffectHandler) ---------------------------------------------------------

    def send_to_pulse(self, message: PublishReport | SetLeases | ReportEvidence) -> None:
        self.pulse_messages.append(message)

    def fence(self, fence: FenceNode) -> None:
        self._fence_driver.fence(fence)

    def permit_fence(self, permit: PermitFence) -> None:
        self._fence_driver.permit(permit)

    def cancel_fence(self, node: str) -> None:
        self._fence_driver.cancel(node)

    def outdate_replica(self, outdate: OutdateReplica) -> None:
        self.drbd.outdate(outdate)

    def announce(self, device: str, ips: Sequence[str]) -> None:
        """Do nothing: addresses are announced when they are added, and no simulated host needs a repeat."""

    def log_event(self, event: LogEvent) -> None:
        self.machine.world.log_node_event(self.machine, event)

    def shut_down(self, clean: bool) -> None:
        machine = self.machine
        machine.clean_exit = clean
        if clean or not machine.watchdog_policy.is_relied_on:
            machine.kernel.watchdog_fed_ns = 0
        if machine.pulse is not None:
            for _ in range(3):
                machine.pulse.execute_effects(machine.pulse.core.send_goodbye(machine.now))
        machine.schedule_in_process(MS, machine.kill_hbcored)

    # -- Disk ----------------------------------------------------------------------------------------------------------

    def persist(self, persist: PersistState) -> None:
        """Write the state atomically after the disk's latency. A power failure before then loses the write."""
        machine = self.machine
        kernel = self.machine.kernel
        if machine.disk_full:
            self._schedule(machine.disk_latency_ns, partial(self.send_events, StatePersisted(persist.seq, "ENOSPC")))
            return

        def complete_write() -> None:
            machine.world.checker.on_persisted(machine, kernel.stored, persist.stored)
            kernel.stored = machine.last_written = persist.stored

        start_ns = max(machine.world.now, machine.disk_idle_at_ns)  # writes are serialized
        machine.disk_idle_at_ns = start_ns + machine.disk_latency_ns
        duration_ns = machine.disk_idle_at_ns - machine.world.now
        machine.schedule_in_kernel(duration_ns - machine.disk_latency_ns // 10, complete_write)
        self._schedule(duration_ns, partial(self.send_events, StatePersisted(persist.seq)))

    def write_record(self, record: GroupRecord) -> None:
        self.machine.kernel.write_record(record)

    # -- Agents --------------------------------------------------------------------------------------------------------

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        """Run the same operation on several addresses, and report all results in one engine step."""
        machine = self.machine
        kernel = self.machine.kernel
        if runs[0].operation == "status":
            present = {run.op: run.resource.name for run in runs if _resource_ip(run) in kernel.addresses}
            results = [
                OperationFinished(
                    run.op, OperationOutcome.RUNNING if run.op in present else OperationOutcome.STOPPED, "", MS
                )
                for run in runs
            ]
            self._schedule(STATUS_CHECK_NS, partial(self.send_events, *results))
            return
        requested_ns = machine.now

        def execute() -> None:
            if self.alive:
                self.send_events(*[self._apply_address_operation(run, requested_ns) for run in runs])

        machine.schedule_in_process(ADDRESS_OPERATION_NS, execute, is_blocked=lambda: machine.daemon_hung)

    def _apply_address_operation(self, run: RunOperation, requested_ns: int) -> OperationFinished:
        """Add or remove an address, unless it is a start that has missed its deadline."""
        machine = self.machine
        kernel = self.machine.kernel
        group = run.group
        ip = _resource_ip(run)
        if run.operation == "stop":
            kernel.addresses.discard(ip)
            # Real gates belong to addresses, and pulse opens that of a replacement under the same lease.
            is_edited = not self.engine.state.groups[group].is_current
            if not is_edited and not kernel.addresses & machine.world.ips[group]:
                kernel.remove_gate(group)
        elif run.not_after_ns and machine.now > run.not_after_ns:
            return OperationFinished(run.op, OperationOutcome.LATE)
        elif machine.lacks_own_address:
            self.inspect_host()  # the real daemon's next poll
            return OperationFinished(run.op, OperationOutcome.NOT_READY)
        else:
            machine.world.checker.ordering.check_start_delay(machine, run, requested_ns)
            if any(definition.name == group and definition.is_gated for definition in self.engine.definitions):
                kernel.install_guard([group])
            else:
                kernel.gated_groups.discard(group)  # left by an earlier definition
            kernel.addresses.add(ip)
            machine.world.checker.check_single_owner(machine, group)
            machine.world.checker.check_addresses()
            self._broadcast_arp(ip, "announce")
        return OperationFinished(run.op, OperationOutcome.OK, "", ADDRESS_OPERATION_NS)

    def run_script(self, run: RunOperation, waited_ns: int = 0) -> None:
        """Run a script's operation. It hangs for as long as the service's DRBD volume does."""
        machine = self.machine
        kernel = self.machine.kernel
        if waited_ns and run.is_long_start and not self._is_awaited(run):
            return  # a stop has interrupted it
        key = (run.group, run.resource.name)
        agent = machine.find_agent(run.group, run.resource)
        key = machine.world.shared_services.get(run.resource.name, key)
        is_stop = run.operation == "stop"
        if is_stop:
            kernel.long_starts.pop(key, None)
        if is_stop and agent.closes_first and key in kernel.services:
            kernel.closed_services.add(key)
        if agent.is_missing:
            self._schedule_result(STATUS_CHECK_NS, run, MISSING_AGENT_OUTCOMES[run.operation])
        elif run.operation in agent.hanging:
            self._schedule_result(run.timeout_ns, run, OperationOutcome.UNKNOWN)
        elif agent.lacks_software:
            outcome = OperationOutcome.STOPPED if run.operation == "status" else OperationOutcome.FAILED
            refusal = OperationFinished(run.op, outcome, is_hard_error=True)
            self._schedule(STATUS_CHECK_NS, partial(self.send_events, refusal))
        elif run.operation in agent.failing or (is_stop and agent.fails_to_stop_if_dead and key not in kernel.services):
            self._schedule_result(STATUS_CHECK_NS, run, OperationOutcome.FAILED)
        elif run.resource.drbd_resource:
            self.drbd.run(run)
        elif machine.is_io_blocked(key) and waited_ns >= run.timeout_ns:
            self._schedule_result(STATUS_CHECK_NS, run, OperationOutcome.UNKNOWN, waited_ns)
        elif machine.is_io_blocked(key):
            self._schedule(TICK_NS, partial(self.run_script, run, waited_ns + TICK_NS))
        elif run.operation == "status":
            duration_ns = agent.status_ns + machine.status_delays_ns.get(key, 0)
            self._schedule_result(duration_ns, run, self._read_status(agent, key), duration_ns)
        elif run.not_after_ns and machine.now - waited_ns > run.not_after_ns:
            self._schedule_result(STATUS_CHECK_NS, run, OperationOutcome.LATE)
        else:
            duration_ns = agent.start_ns if run.operation == "start" else agent.stop_ns
            if run.is_long_start:
                duration_ns = machine.begin_long_start(key, duration_ns)
            else:
                finish = partial(machine.finish_script, run.operation == "start", key, machine.daemon_starts)
                machine.schedule_in_kernel(duration_ns, finish)
            self._schedule_result(duration_ns + MS, run, OperationOutcome.OK, duration_ns)
            if is_stop:
                agent.has_stale_pid_file = False
            elif agent.lifetime_ns:
                machine.schedule_in_kernel(duration_ns + agent.lifetime_ns, partial(kernel.services.discard, key))

    def _is_awaited(self, run: RunOperation) -> bool:
        groups = self.engine.state.groups.values()
        return any(entry.op == run.op for group in groups for entry in group.lifecycle.resources)

    def _read_status(self, agent: AgentBehavior, key: tuple[str, str]) -> OperationOutcome:
        kernel = self.machine.kernel
        if agent.fixed_status is not None:
            return agent.fixed_status
        if key not in kernel.services:
            return OperationOutcome.FAILED if agent.has_stale_pid_file else OperationOutcome.STOPPED
        is_closed = agent.closes_first and key in kernel.closed_services
        return OperationOutcome.STOPPED if is_closed else OperationOutcome.RUNNING

    def _schedule_result(
        self, delay_ns: int, run: RunOperation, outcome: OperationOutcome, duration_ns: int = MS
    ) -> None:
        self._schedule(delay_ns, partial(self.send_events, OperationFinished(run.op, outcome, "", duration_ns)))

    # -- Hooks ---------------------------------------------------------------------------------------------------------

    def run_hook(self, run: RunHook) -> None:
        """Run a hook, which ends with this daemon. The command "false" fails, and any other succeeds."""
        machine = self.machine
        machine.world.checker.count(f"hook {run.hook.event}")
        machine.world.checker.record_hook_violations(machine, self._hooks.check_start(self.engine.state, run))

        def finish() -> None:
            if run.op in self._hooks.running:
                self._hooks.record_end(run.op, killed=False)
                machine.finished_hooks.append(run.hook.command)
                outcome = OperationOutcome.FAILED if run.hook.command == "false" else OperationOutcome.OK
                self.send_events(OperationFinished(run.op, outcome))

        self._schedule(min(machine.hook_duration_ns, run.hook.timeout_ns), finish)

    def cancel_hook(self, op: int) -> None:
        if op in self._hooks.running:
            self._hooks.record_end(op, killed=True)
            self._schedule(STATUS_CHECK_NS, partial(self.send_events, OperationFinished(op, OperationOutcome.FAILED)))

    # -- Probes --------------------------------------------------------------------------------------------------------

    def probe(self, probes: Sequence[SendProbe]) -> None:
        for probe in probes:
            self._start_probe(probe)

    def _start_probe(self, probe: SendProbe) -> None:
        started_ns = self.machine.now
        macs_by_ip: dict[str, bytes] = {}
        self._send_probe_requests(probe, macs_by_ip)
        if probe.attempts > 1:
            self._schedule(
                (probe.attempts - 1) * PROBE_INTERVAL_NS, partial(self._send_probe_requests, probe, macs_by_ip)
            )
        self._schedule(
            probe.attempts * PROBE_INTERVAL_NS + PROBE_MARGIN_NS,
            partial(self._finish_probe, probe, started_ns, macs_by_ip),
        )

    def _send_probe_requests(self, probe: SendProbe, macs_by_ip: dict[str, bytes]) -> None:
        machine = self.machine
        world = self.machine.world
        for ip in probe.targets:
            self._broadcast_arp(ip, "probe")
        if world.network.foreign_ip in probe.targets and world.network.is_on_lan(machine.index):
            macs_by_ip[FOREIGN_HOST_KEY] = FOREIGN_MAC
        if world.network.gateway_answers_arp(machine.index) and not world.draw_frame_loss():
            macs_by_ip |= {ip: GATEWAY_MAC for ip in probe.targets if ip in machine.config.pings}
        if world.network.is_on_lan(machine.index):
            for ip in sorted(world.network.arp_table.keys() & probe.targets):
                macs_by_ip[ip] = world.network.arp_table[ip]
                reply = AddressObserved(probe.device, ip, macs_by_ip[ip], "announce", machine.now)
                self._schedule(MS, partial(self.send_events, reply))
        for other in machine.peers:
            if not other.powered or other.paused or not world.network.can_exchange_arp(machine.index, other.index):
                continue
            for ip in probe.targets:
                answers = ip == other.base_ip or other.kernel.is_answering(world.group_of.get(ip, ""), ip, other.now)
                if answers and not world.draw_frame_loss():
                    macs_by_ip[ip] = other.mac

    def _finish_probe(self, probe: SendProbe, started_ns: int, macs_by_ip: dict[str, bytes]) -> None:
        machine = self.machine
        network = self.machine.world.network
        replies = tuple(ProbeReply(ip, macs_by_ip[ip], True) for ip in probe.targets if ip in macs_by_ip)
        if FOREIGN_HOST_KEY in macs_by_ip:
            replies = (*replies, ProbeReply(network.foreign_ip, FOREIGN_MAC, False))
        failed = not network.has_carrier(machine.index, network.service_interface)
        neighbor_replied = probe.neighbours and network.can_reach_neighbor(machine.index)
        self.send_events(ProbeFinished(probe.probe, started_ns, machine.now, replies, neighbor_replied, failed))

    def _broadcast_arp(self, ip: str, kind: str) -> None:
        """Report an ARP packet for a cluster address to the daemons of all machines that receive the broadcast."""
        machine = self.machine
        network = self.machine.world.network
        for other in machine.peers:
            if ip in machine.world.group_of and network.can_deliver_broadcast(machine.index, other.index):
                other.send_event(AddressObserved(network.service_interface, ip, machine.mac, kind, other.now))

    def _schedule(self, delay_ns: int, callback: Callable[[], None]) -> None:
        """Schedule a callback that runs only if this daemon still exists.

        It also runs while the daemon is stalled; the events that it sends then wait in the queue.
        """
        self.machine.schedule_in_kernel(delay_ns, partial(self._run_if_alive, callback))

    def _run_if_alive(self, callback: Callable[[], None]) -> None:
        if self.alive:
            callback()


def _find_crash_index(crash_point: CrashPoint | None, effects: Sequence[Effect]) -> int:
    """Return how many effects to execute before the simulated crash, or `len(effects)` if it is not reached.

    Matching effects count down the crash point's `skip_count`.
    """
    if crash_point is None:
        return len(effects)
    for index, effect in enumerate(effects):
        if effect.__struct_config__.tag in crash_point.effect_tags:
            if crash_point.skip_count == 0:
                return index
            crash_point.skip_count -= 1
    return len(effects)


def _resource_ip(run: RunOperation) -> str:
    assert run.resource.address is not None
    return run.resource.address.ip
