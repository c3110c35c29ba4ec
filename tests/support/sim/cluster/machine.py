"""One simulated machine with its clock, its kernel and the two hbcored processes.

The machine starts, stops and kills the processes, and passes messages between them. A process's pending work ends with
the process, while kernel state survives it. A stopped process does nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.engine.engine import Engine
from hbcore.engine.policy.admission import find_frozen_change
from hbcore.engine.policy.reconfiguration import (
    check_membership_change,
    find_impatient_peers,
)
from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.daemon_liveness import RestartThrottle
from hbcore.engine.pulse.renumbering import renumber_state
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, GroupDef, Resource
from hbcore.model.events import AddressRemoved, Event, ShutdownRequested, Tick, WatchdogStatus
from hbcore.model.omission import list_omitted
from hbcore.model.timing import DAEMON_GRACE_NS, NO_TIMERS, compute_lease_timing
from hbcore.model.watchdog import FEED_INTERVAL_NS, WatchdogPolicy, derive_watchdog_policy
from tests.support.sim.cluster.daemon import UNIX_OFFSET_NS, AgentBehavior, CrashPoint, SimDaemon
from tests.support.sim.cluster.drbd import SimReplica
from tests.support.sim.cluster.kernel import SimKernel
from tests.support.sim.cluster.pulse import SimPulse

if TYPE_CHECKING:
    from tests.support.sim.cluster.world import SimWorld

FIRST_KEEPALIVE_NS = 30 * MS  # from the daemon's start to its first keepalive, which precedes its imports
DAEMON_STARTUP_NS = 250 * MS
PULSE_EXEC_NS = 150 * MS  # for the daemon to re-execute itself as the new pulse
REBOOT_NS = 3 * SECOND  # after a watchdog reset
HOT_RESTART_NS = 20 * MS  # from the end of pulse to the start of its successor
STALLED_RETRY_NS = 20 * MS  # how often a stopped process's overdue callbacks are retried


class MachineSnapshot(Struct, frozen=True):
    """A virtual machine's snapshot, including its memory. `taken_ns` is on the machine's clock."""

    taken_ns: int
    config: ClusterConfig
    kernel: SimKernel
    pulse_core: PulseCore
    engine: Engine


class SimMachine:
    """A simulated cluster node.

    Attributes:
        can_boot: False keeps the machine off, even if a fence device powers it on.
        wire_version: It can read only the heartbeats of machines with the same number.
        starts_enabled_services: False once an operator has disabled the world's `enabled_services` here.
        replicas: Its DRBD replicas, by resource.
        paused: The hypervisor has stopped the whole machine, including its kernel and clock.
        frozen: Both hbcored processes are stopped.
        daemon_hung: Only the daemon is stopped.
        pulse_suspended: Only pulse is stopped.
        restart_pending: Pulse has ended and is about to be replaced.
        missing_agents: The `Resource.kind` of each agent that is not installed, whichever group uses it.
        status_delays_ns: By service, how much longer than its agent's `status_ns` a status takes.
        failing_checks: The names of the health checks that fail on this machine. They survive a reboot.
        checker_down: The checker process produces no results.
        is_recovering: A service whose check fails says that it is recovering from a crash.
        lacks_sbd: Its fence device is fence_sbd, which reports success although sbd is not running.
        crash_point: A crash to inject when the daemon is about to execute a matching effect.
        held_groups: The groups that wait for the commit of a manual edit.
        before_start: Called when hbcored reads its configuration at boot or at a start by hand.
        last_written: The latest state that hbcored has written. The disk has another if a fault has replaced it.
        resumed_ns: When its last pause ended, in world time.
        thawed_ns: When hbcored last resumed from a freeze of at least one deadtime, in world time.
    """

    def __init__(
        self, world: SimWorld, index: int, config: ClusterConfig, *, ppm: float = 0.0, offset_ns: int = 0
    ) -> None:
        self.world = world
        self.index = index
        self.config = config
        self._watchdog_policy = config, derive_watchdog_policy(config)
        self.reboot_ns = REBOOT_NS
        self.name = sorted(world.config.nodes)[index]
        self.mac = bytes((2, 0, 0, 0, 0, index + 1))
        self.base_ip = f"base-{index}"
        self.kernel = SimKernel()
        self.last_written = self.kernel.stored
        self.lease = compute_lease_timing(config.timing)
        self.agents: dict[tuple[str, str], AgentBehavior] = {}
        self.missing_agents: set[str] = set()
        self.status_delays_ns: dict[tuple[str, str], int] = {}
        self.failing_checks: set[str] = set()
        self.checker_down = False
        self.is_recovering = False
        self.lacks_sbd = False
        self.may_be_paused = False  # see `GroupEnvironment`
        self.can_boot = True
        self.wire_version = 0
        self.starts_enabled_services = True
        self.replicas: dict[str, SimReplica] = {}
        self.disk_latency_ns = MS
        self.disk_full = False
        self.disk_idle_at_ns = 0
        self.powered = self.paused = self.frozen = self.daemon_hung = self.pulse_suspended = self.restart_pending = (
            False
        )
        self.pulse: SimPulse | None = None
        self.daemon: SimDaemon | None = None
        self.crash_point: CrashPoint | None = None
        self.held_groups: tuple[str, ...] = ()
        self.host_problems: dict[str, str] = {}  # `GroupEnvironment.problem` by group name
        self.before_start: Callable[[], None] | None = None
        self.leaving = False
        self.hook_duration_ns = 20 * MS
        self.finished_hooks: list[str] = []  # the commands that ran to their end, in order
        self.clean_exit: bool | None = None  # whether hbcored shut down cleanly; None until it has shut down
        self.daemon_starts = 0
        self._daemon_starting = False
        self._identified_config = config
        self._cluster_id = config.cluster_id
        self._ppm = ppm
        self._offset_ns = offset_ns
        self._paused_ns = self.resumed_ns = 0
        self._frozen_ns = self.thawed_ns = 0
        self._boot_id = self._hbcored_id = self._daemon_id = self._generation = self._nonce_count = 0
        self._restart_throttle = RestartThrottle()
        self._daemon_died_ns = 0
        self._delivering = False

    # -- Clock and accessors -------------------------------------------------------------------------------------------

    @property
    def now(self) -> int:
        """The time on the machine's own clock, in nanoseconds."""
        world_ns = self.world.now
        if not self._ppm:  # the usual case of the simulator's most frequent call
            return world_ns + self._offset_ns
        return world_ns + int((world_ns - self.world.started_ns) * self._ppm / 1e6) + self._offset_ns

    def to_world_time(self, local_ns: int) -> int:
        world_ns = local_ns - self._offset_ns
        if not self._ppm:
            return world_ns
        return world_ns - int((world_ns - self.world.started_ns) * self._ppm / (1e6 + self._ppm))

    @property
    def cluster_id(self) -> bytes:
        """`config.cluster_id`, which is too expensive to compute for every heartbeat."""
        if self._identified_config is not self.config:
            self._identified_config = self.config
            self._cluster_id = self.config.cluster_id
        return self._cluster_id

    @property
    def peer(self) -> SimMachine:
        """The other machine of a two-node cluster."""
        (peer,) = self.peers
        return peer

    @property
    def peers(self) -> list[SimMachine]:
        return [machine for machine in self.world.machines if machine is not self]

    @property
    def pulse_core(self) -> PulseCore | None:
        return None if self.pulse is None else self.pulse.core

    @property
    def engine(self) -> Engine | None:
        return None if self.daemon is None else self.daemon.engine

    @property
    def awake(self) -> bool:
        """True if the machine is powered on, not paused, and hbcored is not frozen."""
        return self.powered and not self.paused and not self.frozen

    @property
    def omitted_groups(self) -> list[str]:
        """The groups that the loaded version keeps stopped, because the next one is to move their resources."""
        return list_omitted(self.config.version, (*self.config.overrides, *self.kernel.stored.overrides))

    def lacks_agent(self, *groups: GroupDef) -> bool:
        """True if the agent of a resource in one of the groups is not installed."""
        return any(self.find_agent(group.name, one).is_missing for group in groups for one in group.resources)

    def find_agent(self, group: str, resource: Resource) -> AgentBehavior:
        if resource.kind in self.missing_agents:
            return AgentBehavior(is_missing=True)
        return self.agents.get((group, resource.name)) or AgentBehavior()

    def gated_groups(self) -> list[str]:
        frozen = self.pulse.core.leases.frozen if self.pulse is not None else ()
        gated = (group.name for group in self.config.groups if group.is_gated)  # an edit may have changed that
        return [name for name in gated if self.world.is_gated[name] and name not in frozen]

    # -- Starting and killing processes --------------------------------------------------------------------------------

    def boot(self) -> None:
        """Power the machine on, bring its DRBD replicas up and start hbcored."""
        if not self.can_boot:
            return
        for replica in self.replicas.values():
            replica.up()
        self.powered = True
        self.paused = False
        self.frozen = False
        self._boot_id += 1
        if self.name in self.config.resource_nodes and self.starts_enabled_services:
            absent = {group.name for group in self.config.groups if group.excludes(self.name)}
            self.kernel.services |= {key for key in self.world.enabled_services if key[0] not in absent}
        self.start_hbcored()

    def power_off(self) -> None:
        self.powered = self.paused = False
        self.disk_idle_at_ns = 0
        self._boot_id += 1
        self.kill_hbcored()
        self.kernel.power_off()
        for replica in self.replicas.values():
            replica.power_off()
        self.world.checker.on_power_off(self)

    def start_hbcored(self, *, resumed: bool = False) -> None:
        """Start hbcored, at boot or by hand. With `resumed`, this is the automatic restart after pulse has died."""
        self._hbcored_id += 1
        self._nonce_count += 1
        self.frozen = self.restart_pending = self.leaving = False
        self.clean_exit = None
        self._restart_throttle = RestartThrottle()  # its state is lost with pulse
        self._daemon_died_ns = 0
        if resumed:
            self._generation += 1
        else:
            if self.before_start is not None:
                self.before_start()
            self._generation = 0
            self.kernel.incarnation = max(self.kernel.incarnation + 1, (UNIX_OFFSET_NS + self.now) // SECOND)
        nonce = (self.kernel.incarnation * 1000 + self._nonce_count) * 10 + self.index + 1
        self.pulse = SimPulse(self, nonce=nonce, generation=self._generation)
        self.start_daemon(resumed=resumed)

    def kill_hbcored(self) -> None:
        """End both processes, after a kill or a shutdown. Addresses and services are left as they are."""
        if self.powered and self.pulse is not None and self.kernel.watchdog_fed_ns > self.pulse.started_ns:
            self.feed_watchdog()  # the kernel feeds it once more when the watchdog device is closed
        self._hbcored_id += 1
        self.restart_pending = self.pulse_suspended = False
        self.pulse = None
        self._discard_daemon()

    def hot_restart(self, config: ClusterConfig) -> str:
        """Load a new configuration by replacing hbcored with a successor (docs/design/processes.md#hot-restart).

        Returns:
            The code of the refusal, or "" if the restart has begun.
        """
        pulse = self.pulse
        engine = self.engine
        if pulse is None or engine is None or not self.awake or self.daemon_hung or self.pulse_suspended:
            return "no-daemon"
        for group in engine.state.groups.values():
            awaited = (entry for entry in group.lifecycle.resources if not entry.is_interruptible(self.now))
            if group.hooks.op or any(entry.is_busy for entry in awaited):
                return "busy"
        pulse.core.announce_timers(compute_lease_timing(config.timing).takeover_timers, self.now)
        if (unaware := pulse.core.find_unaware_peers(self.now)) is None:
            return "busy"
        if find_impatient_peers(engine.state, unaware, self.now):
            pulse.core.announce_timers(NO_TIMERS, self.now)
            return "reload-timing-unconfirmed"
        if find_frozen_change(engine.state, config.groups, config.voters, self.now):
            return "reload-group-in-maintenance"
        if code := check_membership_change(engine.state, config.voters, config.digest(), self.now)[0]:
            return code
        state = renumber_state(pulse.core.export_state(), self.name, self.config.voters, config.voters)
        if self.watchdog_policy.is_pair_watchdog:
            self.kernel.watchdog_fed_ns = 0
        self.kill_hbcored()
        self.restart_pending = True

        def start_successor() -> None:
            self.restart_pending = False
            self.config = config
            self.lease = compute_lease_timing(config.timing)
            self.pulse = SimPulse(self, nonce=state.nonce, generation=state.generation)
            self.pulse.started_ns = pulse.started_ns
            self.pulse.core.restore_state(state, self.now)
            self._daemon_starting = True
            self.schedule_in_process(HOT_RESTART_NS, lambda: self._on_daemon_ready(resumed=True))
            self.pulse.on_timer()

        self.schedule_in_process(HOT_RESTART_NS, start_successor)
        return ""

    def load_config(self, config: ClusterConfig) -> bool:
        """Commit a configuration and load it into the running daemon. Return False if no daemon is responding."""
        if self.engine is None or not self.awake or self.daemon_hung:
            return False
        device = self.watchdog_policy.device
        self.config = config
        self.engine.load_config(config, self.now)
        if self.watchdog_policy.device != device:
            self.send_event(WatchdogStatus("" if self.watchdog_policy.device else "none"))
        self.send_event(Tick())
        return True

    def kill_pulse(self) -> None:
        """Kill pulse. The daemon re-executes itself as the new pulse, which starts a new daemon."""
        has_daemon = self.daemon is not None or self._daemon_starting
        hung = self.daemon_hung
        self.kill_hbcored()
        self.daemon_hung = hung
        self.restart_pending = True
        if has_daemon:
            self.schedule_in_process(
                PULSE_EXEC_NS, partial(self.start_hbcored, resumed=True), is_blocked=lambda: self.daemon_hung
            )
        else:
            self.schedule_in_process(SECOND, self.start_hbcored)  # without a daemon, the init system restarts hbcored

    def kill_daemon(self) -> None:
        """Kill the daemon process. Pulse keeps sending heartbeats and starts a new daemon."""
        if self.daemon is None and not self._daemon_starting:
            return
        self.drop_daemon()
        if self.pulse is not None:
            self._daemon_died_ns = self.now
            self.schedule_in_process(
                self._restart_throttle.next_start_ns(self.now) - self.now, partial(self.start_daemon, resumed=True)
            )

    @property
    def daemon_grace_expired(self) -> bool:
        """True if the daemon has been dead for longer than DAEMON_GRACE_NS, so pulse no longer reports it as alive.

        By then, pulse has given up the node's groups and deliberately stopped sending heartbeats
        (docs/design/processes.md#supervision).
        """
        return self.daemon is None and self._daemon_died_ns > 0 and self.now - self._daemon_died_ns > DAEMON_GRACE_NS

    def drop_daemon(self) -> None:
        """Kill the daemon without scheduling a replacement."""
        self._discard_daemon()
        if self.pulse is not None:
            self.pulse.core.on_daemon_changed(self.now)
            self.pulse.on_timer()

    def start_daemon(self, *, resumed: bool) -> None:
        assert self.pulse is not None
        self._daemon_starting = True
        self._restart_throttle.record_start(self.now)
        self._daemon_id += 1
        daemon_id = self._daemon_id
        self.pulse.daemon_seen_ns = self.now
        self.schedule_in_process(
            FIRST_KEEPALIVE_NS, lambda: self._on_first_keepalive() if self._daemon_id == daemon_id else None
        )
        self.schedule_in_process(
            DAEMON_STARTUP_NS, lambda: self._on_daemon_ready(resumed) if self._daemon_id == daemon_id else None
        )

    def _take_over_from_predecessor(self) -> None:
        """Kill the previous daemon's scripts, as `hbcore.agents.orphans` does, and pass on a pending shutdown."""
        self.daemon_starts += 1
        if self.leaving:
            self.send_event(ShutdownRequested())

    def _on_first_keepalive(self) -> None:
        assert self.pulse is not None
        self.pulse.daemon_seen_ns = self.now
        self.pulse.core.on_daemon_changed(self.now)
        self.pulse.on_timer()

    def _on_daemon_ready(self, resumed: bool) -> None:
        assert self.pulse is not None
        self._daemon_starting = False
        self.pulse.daemon_seen_ns = self.now
        self.pulse.core.on_daemon_changed(self.now)
        self.daemon = self.world.create_daemon(self, self.pulse, resumed=resumed)
        self.world.checker.on_daemon_started(self)
        self._take_over_from_predecessor()
        self.deliver_messages()

    def _discard_daemon(self) -> None:
        self._daemon_id += 1
        self._daemon_starting = self.daemon_hung = False
        self.daemon = None

    @property
    def watchdog_policy(self) -> WatchdogPolicy:
        if self._watchdog_policy[0] is not self.config:  # pulse asks at every wakeup
            self._watchdog_policy = self.config, derive_watchdog_policy(self.config)
        return self._watchdog_policy[1]

    def feed_watchdog(self) -> None:
        """Set the watchdog's timeout and feed it, at most once a second. It resets the machine when that runs out."""
        kernel, timeout_ns = self.kernel, self.watchdog_policy.timeout_ns
        is_fresh = kernel.watchdog_fed_ns and self.now - kernel.watchdog_fed_ns < FEED_INTERVAL_NS
        if is_fresh and timeout_ns == kernel.watchdog_timeout_ns:
            return
        kernel.watchdog_fed_ns, kernel.watchdog_timeout_ns = self.now, timeout_ns

        def check_timeout() -> None:
            has_run_out = self.now - kernel.watchdog_fed_ns >= kernel.watchdog_timeout_ns
            if kernel.watchdog_fed_ns and has_run_out and self.powered:
                self.world.checker.on_watchdog_reset(self)
                self.power_off()
                self.world.schedule(self.reboot_ns, lambda: None if self.powered else self.boot())

        self.schedule_in_kernel(timeout_ns + MS, check_timeout)

    # -- Stalls and snapshots ------------------------------------------------------------------------------------------

    def freeze(self) -> None:
        """Stop both hbcored processes, as SIGSTOP does."""
        self.frozen, self._frozen_ns = True, self.world.now

    def thaw(self) -> None:
        self.frozen = False
        if self.world.now - self._frozen_ns >= self.lease.deadtime_ns:
            self.thawed_ns = self.world.now
        self._wake_processes()

    def pause(self) -> None:
        """Pause the whole machine, including its clock and kernel timers, as a hypervisor does."""
        self.paused, self._paused_ns = True, self.world.now

    def resume(self) -> None:
        self.paused = False
        self.resumed_ns = self.world.now
        self._offset_ns -= self.world.now - self._paused_ns
        if self.pulse is not None:
            self.pulse.drop_queued_heartbeats()
        for group in self.config.groups:
            self.world.checker.check_single_owner(self, group.name)
        self._wake_processes()

    def take_snapshot(self) -> MachineSnapshot | None:
        """Copy the machine's disk and memory.

        Return None unless both processes are running and idle, because pending operations cannot be copied.
        """
        pulse = self.pulse
        engine = self.engine
        if (
            pulse is None
            or engine is None
            or not self.awake
            or self.daemon_hung
            or self.pulse_suspended
            or self.leaving
        ):
            return None
        state = engine.state
        if (
            self.disk_idle_at_ns > self.world.now
            or any(group.hooks.op for group in state.groups.values())
            or any(entry.op for group in state.groups.values() for entry in group.lifecycle.resources)
            or any(peer.fence_attempt.started_ns for peer in state.peers.values())
        ):
            return None
        return MachineSnapshot(self.now, self.config, *deepcopy((self.kernel, pulse.core, engine)))

    def restore_snapshot(self, snapshot: MachineSnapshot) -> None:
        """Revert to a snapshot and continue from it. The monotonic clock returns to that moment too."""
        self.power_off()
        self.kernel, core, engine = deepcopy((snapshot.kernel, snapshot.pulse_core, snapshot.engine))
        self.config = snapshot.config
        self.powered = True
        self.frozen = False
        self.leaving = False
        self.clean_exit = None
        self._offset_ns -= self.now - snapshot.taken_ns
        self._restart_throttle, self._daemon_died_ns, self._generation = RestartThrottle(), 0, core.incarnation_key[1]
        self.pulse = SimPulse(self, nonce=core.nonce, generation=self._generation)
        self.pulse.core = core
        self.daemon = self.world.create_daemon(self, self.pulse, resumed=True)
        self.daemon.engine = engine
        self.pause()
        self.resume()

    def hang_daemon(self) -> None:
        """Stop only the daemon, as SIGSTOP does."""
        self.daemon_hung = True

    def resume_daemon(self) -> None:
        self.daemon_hung = False
        self.send_event(Tick())

    def suspend_pulse(self) -> None:
        """Stop only pulse, as SIGSTOP does."""
        self.pulse_suspended = True

    def resume_pulse(self) -> None:
        self.pulse_suspended = False
        if self.awake and self.pulse is not None:
            self.pulse.resume()

    def _wake_processes(self) -> None:
        """Resume pulse and the daemon in random order."""
        if not self.awake:
            return
        if self.world.draw_daemon_first() and self.daemon is not None:
            self.send_event(Tick())
        if self.pulse is not None and not self.pulse_suspended:
            self.pulse.resume()
        self.send_event(Tick())

    # -- Messages and commands -----------------------------------------------------------------------------------------

    def send_event(self, event: Event) -> None:
        """Send an event to the daemon.

        The event is queued while the daemon is stopped, and lost if there is no daemon or the machine is paused.
        """
        if self.daemon is not None and not self.paused:
            self.daemon.send_events(event)

    def queue_event(self, event: Event) -> None:
        """Queue an event from pulse for the daemon, without running the daemon."""
        if self.daemon is not None:
            self.daemon.event_queue.append(event)

    def run_command(
        self,
        verb: str,
        node: str = "",
        group: str = "",
        scope: str = "all",
        *,
        device: bool = False,
        resource: str = "",
        duration_s: int = 0,
    ) -> str:
        """Run an operator command on this node. Return the refusal code, or "" if it was accepted."""
        if self.daemon is None or not self.awake or self.daemon_hung:
            return "no-daemon"
        return self.daemon.run_command(
            Command(CommandVerb(verb), node, group, scope, device=device, resource=resource, duration_s=duration_s)
        )

    def deliver_messages(self) -> None:
        """Pass messages between pulse and the daemon, without delay, until neither can make progress."""
        daemon = self.daemon
        if self._delivering or daemon is None or not (daemon.event_queue or daemon.pulse_messages):
            return
        self._delivering = True
        try:
            while self.awake and self.daemon is not None:
                daemon = self.daemon
                pulse = self.pulse
                if daemon.pulse_messages and not self.pulse_suspended:
                    message = daemon.pulse_messages.popleft()
                    if pulse is not None and pulse.interrupted is None:
                        pulse.handle_daemon_message(message)
                        if not daemon.pulse_messages and pulse.alive:
                            pulse.on_timer()
                elif daemon.event_queue and not self.daemon_hung and not daemon.postpone_step():
                    daemon.step()
                else:
                    break
        finally:
            self._delivering = False

    def request_shutdown(self) -> None:
        """Request a clean shutdown, as SIGTERM to pulse does."""
        if self.pulse is not None:
            self.leaving = True
            self.send_event(ShutdownRequested())

    # -- Host events ---------------------------------------------------------------------------------------------------

    def finish_script(self, started: bool, key: tuple[str, str], daemon_starts: int) -> None:
        """Apply the result of a start or stop script, unless a newer daemon has killed the script."""
        if self.daemon_starts != daemon_starts:
            return
        self.kernel.closed_services.discard(key)
        if started:
            self.kernel.services.add(key)
            self.world.checker.check_single_owner(self, key[0])
        else:
            self.kernel.services.discard(key)

    def begin_long_start(self, key: tuple[str, str], duration_ns: int) -> int:
        """Begin a start that outlives the daemon, or join the one in progress. Return the time until it ends."""
        end_ns = self.kernel.long_starts.setdefault(key, self.world.now + duration_ns)
        remaining_ns = max(0, end_ns - self.world.now)
        self.schedule_in_kernel(remaining_ns, partial(self._finish_long_start, key, end_ns))
        return remaining_ns

    def _finish_long_start(self, key: tuple[str, str], end_ns: int) -> None:
        if self.kernel.long_starts.get(key) == end_ns:
            del self.kernel.long_starts[key]
            self.finish_script(True, key, self.daemon_starts)

    def kill_services(self) -> None:
        """Crash all services on this machine, without notifying the daemon. DRBD keeps its roles."""
        self.kernel.services &= {volume.service_key for volume in self.world.volumes.values()}

    def is_io_blocked(self, service: tuple[str, str]) -> bool:
        """True if the service, a key of `SimKernel.services`, uses a DRBD volume whose I/O hangs."""
        return any(service in replica.volume.users and replica.is_io_blocked for replica in self.replicas.values())

    @property
    def lacks_own_address(self) -> bool:
        """True if the network manager has removed the addresses of the service interface."""
        network = self.world.network
        return self.world.has_networkd and not network.has_carrier(self.index, network.service_interface)

    def remove_address(self, ip: str) -> None:
        """Remove an address from outside the daemon. The kernel then notifies the daemon."""
        if ip in self.kernel.addresses:
            self.kernel.addresses.discard(ip)
            self.schedule_in_kernel(MS, lambda: self.send_event(AddressRemoved(ip, self.now)))

    def flush_guard(self) -> None:
        """Simulate `nft flush ruleset`. The kernel notifies pulse unless pulse is stopped."""
        self.kernel.flush_ruleset()
        for group in self.config.groups:
            self.world.checker.check_single_owner(self, group.name)
        self.world.checker.ordering.on_guard_flushed(self)
        if self.awake and not self.pulse_suspended:  # otherwise the next renewal detects it
            self.schedule_in_process(MS, lambda: self.pulse.on_guard_changed() if self.pulse is not None else None)

    # -- Scheduling ----------------------------------------------------------------------------------------------------

    def schedule_in_process(
        self, delay_ns: int, callback: Callable[[], None], is_blocked: Callable[[], bool] = lambda: False
    ) -> None:
        """Schedule work of an hbcored process. It is dropped if hbcored ends or restarts first.

        The callback is postponed while the machine is paused, hbcored is frozen, or `is_blocked` returns True.
        """
        boot_id = self._boot_id
        hbcored_id = self._hbcored_id

        def fire() -> None:
            if (self._boot_id, self._hbcored_id) != (boot_id, hbcored_id):
                return
            if self.paused or self.frozen or is_blocked():
                self.world.schedule(STALLED_RETRY_NS, fire)
            else:
                callback()

        self.world.schedule(delay_ns, fire)

    def schedule_in_kernel(self, delay_ns: int, callback: Callable[[], None]) -> None:
        """Schedule work that is independent of hbcored. A pause postpones it, and a power failure drops it."""
        # Not a closure: such work is nearly always pending, and `cached_state` must be able to pickle it.
        self.world.schedule(delay_ns, partial(self._run_in_kernel, self._boot_id, callback))

    def _run_in_kernel(self, boot_id: int, callback: Callable[[], None]) -> None:
        if self._boot_id != boot_id:
            return
        if self.paused:
            self.schedule_in_kernel(STALLED_RETRY_NS, callback)
        else:
            callback()
