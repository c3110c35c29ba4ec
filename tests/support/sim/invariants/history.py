"""Record what has happened in the simulated world: who could hear whom, and what agents and fence devices did.

Liveness is judged from this record. It contains no conclusion of an engine, so a wrong blocker excuses nothing.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import FAILURE_BACKOFF_NS, MAX_BACKOFF_DOUBLINGS
from hbcore.engine.policy.fencing import compute_attempt_limit_ns
from hbcore.model.config import MS, NEVER, SECOND
from hbcore.model.effects import FenceNode, RunOperation
from hbcore.model.events import (
    RUNNING_OUTCOMES,
    Event,
    FenceFinished,
    HeartbeatReceived,
    OperationFinished,
    OperationOutcome,
)
from hbcore.model.heartbeat import MAX_OVERRIDES

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

SAMPLE_INTERVAL_NS = 250 * MS
MAX_NORMAL_LOSS = 0.05
MAX_NORMAL_DISK_LATENCY_NS = 50 * MS


def is_responsive(machine: SimMachine) -> bool:
    """True if both processes of hbcored run, and no shutdown has been requested."""
    is_stalled = not machine.awake or machine.daemon_hung or machine.pulse_suspended
    return machine.daemon is not None and not is_stalled and not machine.leaving


def has_working_disk(machine: SimMachine) -> bool:
    backlog_ns = machine.disk_idle_at_ns - machine.world.now
    return not machine.disk_full and max(machine.disk_latency_ns, backlog_ns) <= MAX_NORMAL_DISK_LATENCY_NS


def is_noisy(world: SimWorld) -> bool:
    return any(noise.loss > MAX_NORMAL_LOSS or noise.delay_ms for noise in world.noises)


@dataclass(slots=True)
class NodeHistory:
    """The record of one machine. Times are world time.

    Attributes:
        engine: That of its latest daemon, which took its first step at `started_ns`.
        operations: That daemon's operations in progress, by ID.
        hanging: The IDs of its operations that run until their timeout, even if the agent is repaired meanwhile.
        failures: By group, how many operations have failed since the machine booted.
        found_dead: The (group, resource) pairs whose latest operation is a working monitor, begun after their death.
        failed_stops: The (group, resource) pairs whose latest stop has failed.
        stops_without_agent: The non-exclusive services whose latest start or stop was a stop that lacked its agent.
        failed_stop_ns: When `failed_stops` was last not empty.
        troubled_ns: When it last had a failed stop or a faulty disk, or lacked contact with a peer.
        ping_gap_ns: When its daemon last could not have received the replies of the ping node.
        audible_since_ns: By machine, itself included, since when it has been responsive with a two-way path to it.
        met: The peers with which this run of pulse has been in contact, or which the operator has confirmed off.
        heard_ns: By peer, the arrival of the latest heartbeat that any daemon was given, on the machine's clock.
    """

    engine: Engine | None = None
    started_ns: int = 0
    pulse_started_ns: int = 0
    operations: dict[int, RunOperation] = field(default_factory=dict)
    hanging: set[int] = field(default_factory=set)
    failures: Counter[str] = field(default_factory=Counter)
    found_dead: set[tuple[str, str]] = field(default_factory=set)
    failed_stops: set[tuple[str, str]] = field(default_factory=set)
    stops_without_agent: set[tuple[str, str]] = field(default_factory=set)
    failed_stop_ns: int = 0
    troubled_ns: int = 0
    ping_gap_ns: int = 0
    audible_since_ns: dict[SimMachine, int] = field(default_factory=dict)
    met: set[str] = field(default_factory=set)
    heard_ns: dict[str, int] = field(default_factory=dict)

    @property
    def is_in_transition(self) -> bool:
        """True while a resource is starting or stopping."""
        return any(run.operation != "status" for run in self.operations.values())

    def is_busy(self, group: str) -> bool:
        return any(run.group == group for run in self.operations.values())

    def is_hanging(self, group: str) -> bool:
        return any(run.group == group and op in self.hanging for op, run in self.operations.items())

    def has_failed_stop(self, group: str) -> bool:
        return any(name == group for name, _ in self.failed_stops)

    def backoff_ns(self, group: str) -> int:
        """Return the longest time for which the failures so far may keep the group from this machine."""
        count = self.failures[group]
        return FAILURE_BACKOFF_NS << min(count - 1, MAX_BACKOFF_DOUBLINGS) if count else 0

    def record_result(self, result: OperationFinished) -> None:
        run = self.operations.pop(result.op, None)
        if run is None:  # a hook
            return
        is_expected = result.outcome in (OperationOutcome.OK, OperationOutcome.LATE, *RUNNING_OUTCOMES)
        is_expected |= result.outcome is OperationOutcome.STOPPED and not run.interval_ns
        if not is_expected:
            self.failures[run.group] += 1
        if run.operation == "stop" and is_expected:
            self.failed_stops.discard((run.group, run.resource.name))
        elif run.operation == "stop":
            self.failed_stops.add((run.group, run.resource.name))


@dataclass(slots=True)
class _Fence:
    fencer: SimMachine
    target: SimMachine
    engine: Engine | None
    expires_ns: int
    finished_ns: int = NEVER


class WorldHistory:
    """The record of one run. `sample` must be called every `SAMPLE_INTERVAL_NS`."""

    def __init__(self, world: SimWorld) -> None:
        self.world = world
        self.nodes = {machine: NodeHistory() for machine in world.machines}
        self.transitions = 0  # the starts and stops of services so far
        self.service_stops: Counter[str] = Counter()  # of running services, by group
        self._fences: list[_Fence] = []
        self.ever_failed: set[SimMachine] = set()  # the machines that have had `failures`, even before a reboot

    def on_new_daemon(self, machine: SimMachine) -> None:
        assert machine.pulse is not None
        node = self.nodes[machine]
        node.engine = machine.engine
        node.started_ns = self.world.now
        node.operations.clear()
        node.hanging.clear()
        node.audible_since_ns.clear()
        if node.pulse_started_ns != machine.pulse.started_ns:
            node.pulse_started_ns = machine.pulse.started_ns
            node.met.clear()

    def on_power_off(self, machine: SimMachine) -> None:
        self.nodes[machine] = NodeHistory()

    def on_operation(self, machine: SimMachine, run: RunOperation) -> None:
        node = self.nodes[machine]
        node.operations[run.op] = run
        if run.operation != "status" and run.resource.is_service:
            self.transitions += 1
        service = self.world.shared_services.get(run.resource.name, (run.group, run.resource.name))
        if run.operation == "stop" and run.resource.is_service and service in machine.kernel.services:
            self.service_stops[run.group] += 1
        agent = machine.find_agent(run.group, run.resource)
        if run.operation == "stop" and agent.is_missing and not run.is_exclusive:
            node.stops_without_agent.add(service)
        elif run.operation != "status":
            node.stops_without_agent.discard(service)
        has_status = not (agent.is_missing or agent.fixed_status or "status" in agent.failing | agent.hanging)
        if run.interval_ns and has_status and service not in machine.kernel.services:
            node.found_dead.add((run.group, run.resource.name))
        else:
            node.found_dead.discard((run.group, run.resource.name))
        if run.operation in agent.hanging:
            node.hanging.add(run.op)

    def list_abandoned(self, machine: SimMachine) -> set[tuple[str, str]]:
        """Return the services that a group may have left running for lack of an agent (docs/reference/resources.md)."""
        recorded = {entry.name for record in machine.kernel.records.values() for entry in record.resources}
        return {service for service in self.nodes[machine].stops_without_agent if service[1] not in recorded}

    def on_events(self, machine: SimMachine, events: Sequence[Event]) -> None:
        for event in events:
            if type(event) is OperationFinished:
                self.nodes[machine].record_result(event)
                if self.nodes[machine].failures:
                    self.ever_failed.add(machine)
            elif type(event) is HeartbeatReceived and not event.duplicate:
                self.nodes[machine].heard_ns[machine.config.name_of(event.heartbeat.header.node)] = event.at_ns
            elif type(event) is FenceFinished:
                for fence in self._fences:
                    if fence.engine is machine.engine and fence.target.name == event.node:
                        fence.finished_ns = min(fence.finished_ns, self.world.now)

    def on_fence(self, machine: SimMachine, fence: FenceNode) -> None:
        target = next(peer for peer in machine.peers if peer.name == fence.node)
        duration_ns = compute_attempt_limit_ns(machine.config, fence.node, machine.config.timing.fence_delay_ns)
        self._fences.append(_Fence(machine, target, machine.engine, self.world.now + duration_ns))

    def sample(self) -> None:
        world = self.world
        for machine, node in self.nodes.items():
            previous = node.audible_since_ns
            node.audible_since_ns = {other: previous.get(other, world.now) for other in self._list_listeners(machine)}
        for machine, node in self.nodes.items():
            for other in node.audible_since_ns:
                if other.name not in node.met and self.has_synchronized(other, machine):
                    node.met.add(other.name)
            if node.failed_stops:
                node.failed_stop_ns = world.now
            is_in_contact = all(self.has_synchronized(peer, machine) for peer in machine.peers)
            if node.failed_stops or not is_in_contact or not has_working_disk(machine):
                node.troubled_ns = world.now
            if machine not in node.audible_since_ns or not world.network.can_ping(machine.index):
                node.ping_gap_ns = world.now
            if machine.failing_checks:
                for group in machine.config.groups:
                    if any(one.check and one.check.name in machine.failing_checks for one in group.resources):
                        node.failures[group.name] += 1
        self._fences = [
            fence for fence in self._fences if world.now < fence.expires_ns and not self._has_reported(fence)
        ]

    def _has_reported(self, fence: _Fence) -> bool:
        is_same_daemon = fence.fencer.engine is fence.engine
        return is_same_daemon and self.has_synchronized(fence.fencer, fence.target, fence.finished_ns)

    def _list_listeners(self, machine: SimMachine) -> list[SimMachine]:
        if not is_responsive(machine) or is_noisy(self.world):
            return []
        has_path = self.world.network.has_heartbeat_path
        members = (peer for peer in machine.peers if peer.config.nodes == machine.config.nodes)
        return [machine, *(p for p in members if has_path(machine.index, p.index) and has_path(p.index, machine.index))]

    def has_synchronized(self, source: SimMachine, target: SimMachine, since_ns: int = 0) -> bool:
        """True if the machines are in contact, and have been for long enough to pass on news from `since_ns`."""
        contact_ns = max(
            since_ns,
            self.nodes[source].audible_since_ns.get(target, NEVER),
            self.nodes[target].audible_since_ns.get(source, NEVER),
        )
        batches = 1 + len(source.kernel.stored.overrides) // MAX_OVERRIDES
        return self.world.now - contact_ns >= batches * (SECOND + 2 * source.lease.keepalive_ns)

    def has_unresolved_fence(self, target: SimMachine | None = None) -> bool:
        """True if `target`, or any node, may still await the result of its own fencing.

        See docs/design/fencing.md#attempts.
        """
        return any(fence.target.powered and target in (None, fence.target) for fence in self._fences)
