"""The simulator's event loop, which holds world time, the machines and the network between them.

The same seed and plan give the same sequence of events, to the nanosecond. The ground truth about what runs where comes
from the simulated kernels, never from an engine.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING

from msgspec import Struct, field

from hbcore.model.config import MS, NEVER, SECOND, ClusterConfig
from hbcore.model.effects import Effect, LogEvent, StoredState
from hbcore.model.heartbeat import Heartbeat
from hbcore.model.override import HomeOverride
from tests.support.sim.cluster.daemon import SimDaemon
from tests.support.sim.cluster.drbd import SimVolume
from tests.support.sim.cluster.fence_driver import POWER_OFF_DELAY_NS, draw_device_faults
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.network import SimNetwork, find_service_interface
from tests.support.sim.cluster.pulse import SimPulse
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import FULL_MIX, Swarm

if TYPE_CHECKING:
    from tests.support.sim.invariants.checker import InvariantChecker

START_TIME_NS = 1000 * SECOND
WIRE_LATENCY_NS = 300_000


class NetworkNoise(Struct):
    """Random packet loss, duplication and delay. `loss` and `duplication` are probabilities from 0 to 1."""

    loss: float = 0.0
    duplication: float = 0.0
    jitter_ms: float = 0.0
    delay_ms: float = 0.0  # added to every heartbeat


# These are evaluated for every packet, and cost a third as much as generator expressions.
_get_loss: Callable[[NetworkNoise], float] = attrgetter("loss")
_get_duplication: Callable[[NetworkNoise], float] = attrgetter("duplication")
_get_delay_ms: Callable[[NetworkNoise], float] = attrgetter("delay_ms")


class SimLogEntry(Struct):
    """One log entry of a run, as a message code with arguments. `node` is "" for the simulator's own entries."""

    at_ns: int
    node: str
    code: str
    args: tuple[tuple[str, str], ...] = ()
    severity: str = "info"


class TimerQueue(Struct):
    """A heap of (due time, sequence number, callback). The sequence number keeps equal times in scheduling order."""

    heap: list[tuple[int, int, Callable[[], None]]] = field(default_factory=list)
    count: int = 0


def list_first_homes(config: ClusterConfig) -> tuple[HomeOverride, ...]:
    """Return the homes that `hbctl group add` would have named: the preferred node of each group or its primary."""
    groups = {group.name: group for group in config.groups}

    def choose_node(name: str) -> str:
        return choose_node(groups[name].runs_with[0]) if groups[name].runs_with else groups[name].prefer[0]

    manual = (group for group in config.groups if group.has_manual_failover)
    return tuple(HomeOverride(group.id or group.name, choose_node(group.name), version=1) for group in manual)


class SimWorld:
    """A simulated cluster. All machines are powered off until they are booted, and have stored the first homes."""

    def __init__(
        self,
        config: ClusterConfig,
        checker: InvariantChecker,
        *,
        seed: int = 0,
        configs: tuple[ClusterConfig, ...] = (),
        ppm: tuple[float, ...] = (),
        offset_ns: tuple[int, ...] = (),
        service_interface: str = "",
        swarm: Swarm = FULL_MIX,
    ) -> None:
        """Create the machines and the network.

        Args:
            config: Defines the nodes, links and groups that exist in this world.
            checker: Observes the run.
            seed: Seeds network noise and the order in which processes wake up.
            configs: Each machine's initial configuration, in order of node name; by default `config`.
            ppm: Each machine's clock drift, in parts per million.
            offset_ns: Each machine's clock offset from world time.
            service_interface: The interface that clients use; by default derived from `config`.
            swarm: Limits the kinds of faults that are drawn during the run.
        """
        self.started_ns = self.now = START_TIME_NS
        self.config = config
        self.checker = checker
        self.swarm = swarm
        devices = tuple(dict.fromkeys(link.device for link in config.links))
        self.network = SimNetwork(
            service_interface or find_service_interface(config), devices, has_ping_node=bool(config.pings)
        )
        self.noises = [NetworkNoise()]  # the baseline noise, followed by the noise of active faults
        self.ips = {group.name: frozenset(address.ip for address in group.addresses) for group in config.groups}
        self.group_of = {ip: name for name, ips in self.ips.items() for ip in ips}
        self.is_gated = {group.name: group.is_gated for group in config.groups}
        # Such a group serves clients only through its addresses, so its services alone do not count as active.
        self.can_be_gated = {group.name: group.can_be_gated for group in config.groups}
        count = len(config.nodes)
        per_node = zip(configs or (config,) * count, ppm or (0.0,) * count, offset_ns or (0,) * count, strict=True)
        self.machines = [
            SimMachine(self, index, node_config, ppm=drift, offset_ns=offset)
            for index, (node_config, drift, offset) in enumerate(per_node)
        ]
        if homes := list_first_homes(self.machines[0].config):
            for machine in self.machines:
                machine.kernel.stored = StoredState(overrides=homes, has_compared_homes=True)
        self.fence_devices_fail = False  # they answer status queries, but refuse to switch
        self.has_networkd = swarm.enables("networkd", 0.3)  # a lost carrier removes all addresses of the interface
        self.fence_devices_share_links = False  # a device is reached through the heartbeat network, beside its node
        self.fence_status_delays_ns: dict[str, int] = {}  # by the node that the device fences; 0 by default
        self.power_off_delay_ns = POWER_OFF_DELAY_NS
        draw_device_faults(self, RandomStream(seed, "fence devices"))
        self.create_daemon: Callable[..., SimDaemon] = SimDaemon  # a subclass can supply other resource agents
        self.log: list[SimLogEntry] = []
        self.on_effects: Callable[[str, list[Effect]], None] | None = None  # receives the node and effects of each step
        # By resource name, the key in `SimKernel.services` of a service that is the same in any group that has it.
        self.shared_services: dict[str, tuple[str, str]] = {}
        self.enabled_services: set[tuple[str, str]] = set()  # the init system of each server starts these at boot
        self.first_stored: dict[int, StoredState] = {}  # each machine's first write, used as a stale backup
        self._repairs: list[Callable[[], None]] = []
        self._timers = TimerQueue()
        self._heartbeat_rng = RandomStream(seed, "beats")
        self._frame_rng = RandomStream(seed, "frames")
        self.volumes = {
            resource.drbd_resource: SimVolume(self, group, resource, seed)
            for group in config.groups
            for resource in group.resources
            if resource.drbd_resource
        }
        for name, volume in self.volumes.items():
            for replica in volume.replicas:
                replica.machine.replicas[name] = replica
        checker.attach(self)

    def configure_drbd(self, *, protected: bool) -> None:
        """Give every replica the recommended configuration, or DRBD's default policy. Call this before the boot."""
        for volume in self.volumes.values():
            for replica in volume.replicas:
                replica.protected = protected

    # -- Time ----------------------------------------------------------------------------------------------------------

    def schedule(self, delay_ns: int, callback: Callable[[], None]) -> None:
        timers = self._timers
        timers.count += 1
        heapq.heappush(timers.heap, (self.now + delay_ns, timers.count, callback))

    def schedule_repair(self, delay_ns: int, repair: Callable[[], None]) -> None:
        """Schedule the end of a fault, which `run_repairs` can bring forward."""
        self._repairs.append(repair)
        self.schedule(delay_ns, partial(self._run_repair, repair))

    def run_repairs(self) -> bool:
        """End the faults whose repair is scheduled. Return False if there are none."""
        repairs = list(self._repairs)
        for repair in repairs:
            self._run_repair(repair)
        return bool(repairs)

    def _run_repair(self, repair: Callable[[], None]) -> None:
        if repair in self._repairs:
            self._repairs.remove(repair)
            repair()

    def run(self, seconds: float) -> None:
        """Advance the simulation by this many seconds."""
        self.run_until(self.now + int(seconds * SECOND))

    def run_until(self, end_ns: int) -> None:
        while self.advance(end_ns):
            pass

    def advance(self, end_ns: int) -> bool:
        """Run the next callback or process timer that is due by `end_ns`.

        If there is none, set the time to `end_ns` and return False.
        """
        heap = self._timers.heap
        due_ns = NEVER
        process: SimPulse | SimDaemon | None = None
        for machine in self.machines:
            if machine.powered and not machine.paused and not machine.frozen:
                if (pulse := machine.pulse) is not None and pulse.due_ns < due_ns and not machine.pulse_suspended:
                    due_ns = pulse.due_ns
                    process = pulse
                if (daemon := machine.daemon) is not None and daemon.due_ns < due_ns and not machine.daemon_hung:
                    due_ns = daemon.due_ns
                    process = daemon
        if heap and heap[0][0] <= due_ns:
            if heap[0][0] <= end_ns:
                self.now, _, callback = heapq.heappop(heap)
                callback()
                return True
        elif process is not None and due_ns <= end_ns:
            self.now = max(self.now, due_ns)
            process.due_ns = NEVER
            process.on_timer()
            return True
        self.now = end_ns
        return False

    # -- Packet delivery -----------------------------------------------------------------------------------------------

    def send_heartbeat(self, source: SimMachine, heartbeat: Heartbeat) -> None:
        network = self.network
        loss = max(map(_get_loss, self.noises))
        duplication = max(map(_get_duplication, self.noises))
        paths = [(target, link) for target in source.peers for link in self.config.links]
        for target, link in paths:
            if not network.can_deliver_heartbeat(link.device, source.index, target.index):
                continue
            if loss and self._heartbeat_rng.chance(loss):
                continue
            deliver = partial(self._deliver_heartbeat, target, link.name, heartbeat, source.wire_version)
            self.schedule(self._draw_delay_ns(), deliver)
            if duplication and self._heartbeat_rng.chance(duplication):
                self.schedule(self._draw_delay_ns(), deliver)

    def _deliver_heartbeat(self, target: SimMachine, link: str, heartbeat: Heartbeat, wire_version: int) -> None:
        if target.pulse is not None and not target.paused and heartbeat.header.cluster == target.cluster_id:
            target.pulse.receive_heartbeat(link, heartbeat if wire_version == target.wire_version else None)

    def _draw_delay_ns(self) -> int:
        extra_ns = self.extra_delay_ns
        jitter_ms = self.noises[0].jitter_ms
        if not jitter_ms and not extra_ns:
            return WIRE_LATENCY_NS
        sample = self._heartbeat_rng.random()
        tail_factor = 8.0 if sample > 0.98 else 1.0
        return WIRE_LATENCY_NS + extra_ns + int(jitter_ms * sample * tail_factor * MS)

    def send_ping(self, machine: SimMachine, name: str) -> None:
        if machine.pulse is not None and self.network.can_ping(machine.index) and not self.draw_frame_loss():
            self.schedule(WIRE_LATENCY_NS, partial(self._deliver_ping_reply, machine.pulse, name, machine.now))

    def _deliver_ping_reply(self, pulse: SimPulse, name: str, sent_ns: int) -> None:
        if pulse.alive and not pulse.machine.paused:
            pulse.receive_ping_reply(name, sent_ns)

    def draw_daemon_first(self) -> bool:
        """Decide at random whether the daemon wakes up before pulse."""
        return self._frame_rng.chance(0.5)

    @property
    def extra_delay_ns(self) -> int:
        """The delay that noise adds to every heartbeat, on top of the normal latency."""
        return int(sum(map(_get_delay_ms, self.noises)) * MS)

    def draw_frame_loss(self) -> bool:
        """Decide at random whether a frame on the service segment is lost."""
        loss = max(map(_get_loss, self.noises))
        return loss > 0 and self._frame_rng.chance(loss)

    # -- Logging and crashes -------------------------------------------------------------------------------------------

    def log_node_event(self, machine: SimMachine, event: LogEvent) -> None:
        self.checker.on_log_event(machine, event)
        self.checker.replication.on_log_event(machine, event)
        self.log_event(machine.name, event.code, event.severity, *event.args)

    def log_event(self, node: str, code: str, severity: str = "info", *args: tuple[str, str]) -> None:
        self.log.append(SimLogEntry(self.now, node, code, args, severity))

    def crash(self, machine: SimMachine, action: str) -> None:
        """Execute the action of a `CrashPoint` that the machine's daemon has reached."""
        self.checker.count("crashes at critical points")
        self.log_event("", f"sim-crash-{action}", "warning", ("node", machine.name))
        {
            "power": machine.power_off,
            "daemon": machine.kill_daemon,
            "pulse": machine.kill_pulse,
            "freeze": machine.freeze,
            "hang": machine.hang_daemon,
        }[action]()

    # -- Ground truth --------------------------------------------------------------------------------------------------

    def is_active(self, machine: SimMachine, group: str) -> bool:
        """True if the group is really active on the machine, which must be powered on and not paused.

        A group is active if one of its addresses responds. A group that is exclusive or has no address is also active
        if any of its services runs, other than the `enabled_services`, whose start the cluster cannot prevent.
        """
        if not machine.powered or machine.paused:
            return False
        kernel = machine.kernel
        if not kernel.addresses.isdisjoint(self.ips[group]) and not kernel.is_blocked(group, machine.now):
            return True
        if self.can_be_gated[group] or not kernel.services:
            return False
        return any(owner == group for owner, _ in kernel.services - self.enabled_services)

    def has_resources(self, machine: SimMachine, group: str) -> bool:
        """True if an address or service of the group is present on the machine, whether or not it responds."""
        kernel = machine.kernel
        return bool(kernel.addresses & set(self.ips[group])) or any(name == group for name, _ in kernel.services)

    def has_split_brain(self, group: str) -> bool:
        """True if DRBD has detected a split brain on one of the group's volumes, which only an operator can resolve."""
        replicas = (one for volume in self.volumes.values() if volume.group == group for one in volume.replicas)
        return any(replica.split_brain for replica in replicas)

    def active_nodes(self, group: str) -> list[int]:
        return [machine.index for machine in self.machines if self.is_active(machine, group)]
