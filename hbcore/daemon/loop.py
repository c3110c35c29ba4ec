"""The daemon's event loop: pass events to the engine and execute its effects in order.

All pending messages from pulse are read before the engine evaluates a timeout, so that a peer is not considered lost
while its heartbeat is waiting to be read.
"""

from __future__ import annotations

import asyncio
import os
import signal
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from hbcore import __version__
from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.hooks import HookRunner
from hbcore.agents.output import remove_unused_files
from hbcore.agents.respawn import RespawnSupervisor
from hbcore.agents.runner import PID_DIR_NAME, ResourceRunner
from hbcore.agents.script import build_environment
from hbcore.alerts.dispatcher import AlertDispatcher
from hbcore.api.roll_status import read_roll_status
from hbcore.api.schema.agents import HOOKS_RESOURCE
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.server.server import ApiServer
from hbcore.config.parsers.haresources import UNIT_SUFFIXES
from hbcore.daemon import handover_files
from hbcore.daemon.agent_paths import build_agent_paths
from hbcore.daemon.api.alarms import find_duplicate_names
from hbcore.daemon.api.backend import DaemonBackend
from hbcore.daemon.api.config_worker import ConfigWorkerClient
from hbcore.daemon.api.peer_clients import PeerClients
from hbcore.daemon.api.status import build_status, compute_alarm_flags
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.daemon.api.switchover_run import SwitchoverRunner
from hbcore.daemon.config_follower import ConfigFollower
from hbcore.daemon.drivers import scsi_fencing
from hbcore.daemon.drivers.disks import ReleaseCheck, StandbyClaims
from hbcore.daemon.drivers.fencing import Fencer, prepare_devices
from hbcore.daemon.drivers.lvs import DirectorSupervisor
from hbcore.daemon.drivers.network import NetworkDriver
from hbcore.daemon.drivers.unit_gates import UnitGateDriver
from hbcore.daemon.executor import EffectExecutor
from hbcore.daemon.hot_restart import HandoverCoordinator
from hbcore.daemon.monitors import installation
from hbcore.daemon.monitors.disk_space import DiskSpaceMonitor
from hbcore.daemon.monitors.interfaces import InterfaceMonitor
from hbcore.daemon.monitors.key_holders import KeyHolders
from hbcore.daemon.monitors.last_served import LastServedMonitor
from hbcore.daemon.monitors.link_diagnosis import LinkDiagnoser
from hbcore.daemon.monitors.link_state import PeerLinkMonitor, find_unrelated_links
from hbcore.daemon.monitors.migration import MigrationMonitor
from hbcore.daemon.monitors.network_mounts import NetworkMountMonitor
from hbcore.daemon.monitors.ping_targets import PingTargetMemory
from hbcore.daemon.monitors.secrets import SecretMonitor
from hbcore.daemon.monitors.shared_disks import iter_required_disks, watch_disks
from hbcore.daemon.monitors.split_brain import SplitBrainMonitor
from hbcore.daemon.monitors.stale_reservations import list_unfenced_disks, watch_reservations
from hbcore.daemon.monitors.tunnel import TunnelMonitor
from hbcore.daemon.monitors.unlisted_disks import watch_unlisted_disks
from hbcore.daemon.monitors.writable_mounts import WritableMountMonitor
from hbcore.daemon.priority import PriorityBoost
from hbcore.daemon.state_writer import StateWriter
from hbcore.daemon.tasks import DaemonTasks
from hbcore.daemon.uptime import Uptimes
from hbcore.engine.effect_dispatch import dispatch_effects
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.history.event_log import EventLog
from hbcore.history.recorder import EngineRecorder
from hbcore.history.store import HistoryStore
from hbcore.host import clock, stop_deadline
from hbcore.host.net import source_routes
from hbcore.host.process import async_writer, instance_lock, realtime, threads
from hbcore.host.process.run import capture_output
from hbcore.host.process.spawn import spawn
from hbcore.host.procfs import omit_logs_on_shares
from hbcore.host.services import has_systemd
from hbcore.host.storage import free_space, node_state
from hbcore.host.storage.resource_records import RecordStore
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.host.watchdog_setup import load_softdog
from hbcore.ipc import protocol
from hbcore.messages.coded_text import coded
from hbcore.model import events
from hbcore.model.config import SECOND, ClusterConfig, GroupDef
from hbcore.model.effects import Effect, LogEvent
from hbcore.model.events import GroupsAbandoned, Tick
from hbcore.model.heartbeat import AlarmFlag
from hbcore.model.watchdog import derive_watchdog_policy

if TYPE_CHECKING:
    from hbcore.daemon.drivers.drbd import DrbdDriver
    from hbcore.daemon.monitors.checks import CheckSupervisor
    from hbcore.daemon.monitors.patroni import PatroniMonitor

EVENTS_FILE, ALERTS_FILE = "events.json", "alerts.json"  # in the runtime directory, for the next daemon
UPTIME_FILE, LOGGED_FILE, OUTPUT_FILE = "uptime.json", "logged.json", "output.json"  # likewise
HOST_POLL_INTERVAL_S = 5.0
PUBLISH_INTERVAL_S = 1.0
ALARM_INTERVAL_S = 5.0  # how often the alarms are evaluated for the heartbeats while there are none and nothing changes
TUNNEL_START_DELAY_S = 0.5  # after cluster communication begins, so that more urgent work comes first
FLUSH_TIMEOUT_S = 0.1  # how long to wait for each writer thread before this process replaces a dead pulse
BACKLOG_TIMEOUT_S = 5.0  # how long an exiting daemon waits for a stalled pulse to take its last messages
WORKER_THREADS = 2  # for work that is slow or may block on a disk
MIN_PUBLISH_INTERVAL_S = 0.1  # changes closer together than this are published once


class DaemonLoop:
    """The engine together with the monitors, drivers and API server of one daemon process."""

    def __init__(
        self, sock: socket.socket, hello: protocol.PulseHello, arguments: dict[str, str], restart_argv: list[str]
    ) -> None:
        """Load the persistent state and create all components. Requires a running asyncio loop.

        Args:
            sock: The socket to pulse.
            hello: Pulse's first message, with the configuration.
            arguments: The paths of the "state" and "runtime" directories.
            restart_argv: The hbcored command line to execute if pulse dies.
        """
        self._pipe = protocol.IpcChannel(sock)
        self._hello = hello
        state_dir = self._state_dir = Path(arguments["state"])
        self._runtime = Path(arguments["runtime"])
        self._restart_argv = restart_argv
        self._loop = asyncio.get_running_loop()
        self._loop.set_default_executor(threads.start_pool(WORKER_THREADS, "daemon"))
        self._tasks = DaemonTasks()
        self._disk = StateWriter(state_dir, hello.incarnation, self._log)
        self._inputs = StatusInputs(key_bits=hello.keys.weakest_bits, incarnation=hello.incarnation)
        config = hello.config
        self._inputs.accepted_risks = config.accepted_risks
        self._secrets = SecretMonitor(config, hello.node, Path(hello.config_dir))
        self._inputs.differing_secrets = self._secrets.differing
        self._key_holders = KeyHolders(state_dir, Path(hello.config_dir))
        self._inputs.former_key_holders = self._key_holders.former_members
        self._history = HistoryStore(hello.node, state_dir, self._runtime)
        self._event_log = EventLog(
            hello.node, config.logfile, self._on_event, config.display_names, get_identity=self._get_group_identity
        )
        self._inputs.failures, self._inputs.acks = self._event_log.failures, self._event_log.acks
        self._event_log.restore(self._runtime / EVENTS_FILE)
        self._split_brains = SplitBrainMonitor(state_dir, self._event_log.write, self._tasks.spawn)
        self._inputs.split_brains = self._split_brains.unacknowledged
        self._inputs.uptimes = (
            handover_files.take(self._runtime / UPTIME_FILE, Uptimes, resumed=hello.resumed) or Uptimes()
        )
        stored, damaged = node_state.load(state_dir, clock.unix_ns() // SECOND)
        found = [*([damaged] if damaged else []), *node_state.get_quarantined()]
        self._inputs.damaged_files = list({file.path: file for file in found}.values())  # hbcored's has the reason
        self._records = RecordStore(self._runtime)
        now = clock.now_ns()
        self._engine = Engine(
            replace(config, accepted_risks=()),  # accepting a risk must not affect any decision
            hello.node,
            stored,
            now,
            pulse_started_ns=hello.started_ns,
            snapshot=hello.snapshot,
            resumed=hello.resumed,
            version=__version__,
            incarnation=hello.incarnation,
            records=self._records.load(),
        )
        self._recorder = EngineRecorder(self._engine, state_dir, now, self._log)
        self._network = NetworkDriver(self._engine, self._pipe.send, self._on_addresses_observed, self._log)
        addresses = self._network.addresses
        arp = self._network.arp
        self._mounts = NetworkMountMonitor(self._engine.state.groups.values)
        self._disk_space = DiskSpaceMonitor(self._engine.state)
        self._writable_mounts = WritableMountMonitor(self._engine.state.groups.values, self._runtime / "writable")
        self._last_served = LastServedMonitor(self._engine.state, state_dir)
        for monitor in (self._split_brains, self._last_served, self._key_holders):
            self._inputs.damaged_files += monitor.damaged_files
        self._link_diagnoser = LinkDiagnoser(config.links, addresses)
        self._link_monitors = [(peer, PeerLinkMonitor(peer)) for peer in self._engine.state.peers.values()]
        self._realtime_error = ""
        self._hostname = os.uname().nodename
        self._interfaces = InterfaceMonitor(
            Path(hello.config_dir),
            self._engine,
            self._network.assignment,
            addresses,
            arp,
            ping_targets=PingTargetMemory(self._runtime),
            step=self._step,
            send=self._pipe.send,
            log=self._event_log.write,
            is_disk_locked=lambda: bool(self._scsi_key.error),
            get_held_groups=lambda: self._follower.held_groups,
            get_unlisted_groups=lambda: {disk.group.name for disk in self._inputs.unlisted_disks},
            get_awaited_disks=lambda: self._scsi_key.awaited_disks,
        )
        search_paths = build_agent_paths(Path(hello.config_dir))
        logs = omit_logs_on_shares(config.log_options)
        env = self._environment = build_environment(hello.node, Path(hello.config_dir), logs)
        self._directors = DirectorSupervisor(
            config, Path(hello.config_dir), self._runtime / "directors", env, self._log
        )
        self._drbd: DrbdDriver | None = None
        self._secret_resolver = SecretResolver(Path(hello.config_dir), self._runtime / "secrets")
        self._output_dir = self._runtime / "output"
        self._output_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._unit_gates = UnitGateDriver(self._engine.state, search_paths, self._runtime)
        self._release_check = ReleaseCheck(self._engine.state, self._runtime / "mounted")
        self._runner = ResourceRunner(
            node=hello.node,
            paths=search_paths,
            output_dir=self._output_dir,
            addresses=addresses,
            now_ns=clock.now_ns,
            format_message=coded,
            logs=logs,
            run_query=capture_output,
            run_director=self._directors.run_operation,
            run_source_address=source_routes.run_operation,
            find_full_disks=free_space.find_full_filesystems,
            secrets=self._secret_resolver,
            prepare_unit_start=self._unit_gates.prepare_start,
            announce_long_stop=lambda deadline_ns: stop_deadline.extend(self._runtime, deadline_ns),
            has_systemd=has_systemd(),
        )
        handover_files.restore_outputs(
            self._runtime / OUTPUT_FILE, self._runner.outputs, self._engine.state.groups, resumed=hello.resumed
        )
        fence_devices = prepare_devices(config.fencing, Path(hello.config_dir))
        self._fencer = Fencer(fence_devices, self._step, self._tasks.spawn, hello.node)
        self._scsi_key = scsi_fencing.ScsiKeyMonitor(
            fence_devices,
            hello.node,
            self._runtime / scsi_fencing.STATE_FILE,
            self._on_scsi_key_changed,
            lambda disk: self._log("disk-fenced", {"disk": disk, "node": hello.node}, "error"),
            self._may_run_exclusive_group,
            lambda: self._engine.state.live_peers(clock.now_ns()),
        )
        self._hooks = HookRunner(
            node=hello.node,
            display_names=self._event_log.display_names,
            environment=env,
            output_dir=self._output_dir,
            pid_dir=self._runner.pid_dir,
            outputs=self._runner.outputs,
            output_name=HOOKS_RESOURCE,
            read_secrets=self._secret_resolver.read_values,
            now_ns=clock.now_ns,
            format_message=coded,
        )
        self._boost = PriorityBoost()
        self._claims = StandbyClaims(self._engine.state, self._tasks)
        self._executor = EffectExecutor(
            runner=self._runner,
            hooks=self._hooks,
            addresses=addresses,
            gates=self._network.gates,
            mounts=self._mounts,
            claims=self._claims,
            release_check=self._release_check,
            disk_space=self._disk_space,
            writable_mounts=self._writable_mounts,
            arp=arp,
            fencer=self._fencer,
            boost=self._boost,
            disk=self._disk,
            records=self._records,
            step=self._step,
            spawn=self._tasks.spawn,
            local_ips=lambda: self._interfaces.local_ips,
            send_to_pulse=self._pipe.send,
            log=self._event_log.write,
            shut_down=self._begin_shutdown,
        )
        self._checks: CheckSupervisor | None = None
        self._patroni: PatroniMonitor | None = None
        self._respawner = RespawnSupervisor(config.respawn, self._runtime / "children", env, self._log)
        catalog = AgentCatalog(search_paths, UNIT_SUFFIXES, env, self._runner.scratch_dir)
        self._peers = PeerClients(
            hello.node,
            config,
            hello.keys,
            Path(hello.config_dir),
            self._runtime,
            on_event=self._event_log.add_peer_event,
            on_clock=self._event_log.record_clock_offset,
            log=self._log,
        )
        self._tunnels = TunnelMonitor(self._engine.state, self._runtime, lambda: self._peers.unreachable)
        self._config_worker = ConfigWorkerClient(
            Path(hello.config_dir),
            self._runtime,
            hello.node,
            f"{config.digest():08x}",
            self._secrets.answer,
            self._request_load,
            self._fencer.on_tested,
        )
        self._follower: ConfigFollower = ConfigFollower(
            self._engine.state,
            self._inputs.config,
            Path(hello.config_dir),
            self._runtime,
            logged_version=handover_files.take(self._runtime / LOGGED_FILE, int, resumed=hello.resumed) or 0,
            synchronize=self._config_worker.synchronize,
            activate=self.activate_config,
            can_fetch=self._peers.can_fetch_config,
            on_released=self._interfaces.refresh,
            step=self._step,
            log=self._event_log.write,
        )
        self._migration = MigrationMonitor(state_dir)
        self._backend = DaemonBackend(
            self._engine,
            self._event_log,
            self._build_status,
            self._step_engine,
            self._runner.outputs,
            catalog,
            self._peers,
            self._config_worker,
            self._directors,
            self._history,
            self._migration,
            SwitchoverRunner(self._engine, self._tasks.spawn, self._secret_resolver.read_values, self._event_log.write),
        )
        self._alerts = AlertDispatcher(
            config.list_alert_targets(hello.node),
            self._runtime / ALERTS_FILE,
            get_status=self._build_status,
            get_generation=lambda: self._engine.generation,
            is_standby=self._engine.state.is_standby,
            log_event=self._event_log.write,
            get_events=lambda limit: self._event_log.query(None, limit),
            fetch_view=self._backend.get_full_status,
            config_dir=hello.config_dir,
        )
        self._server = ApiServer(self._backend, self._runtime / "hbcore.sock")
        self._handover = HandoverCoordinator(self._engine, Path(hello.config_dir), self._event_log.write)
        self._timer: asyncio.TimerHandle | None = None
        self._last_published = (-1, 0)
        self._announced: object = None
        self._alarms_evaluated = (-1, 0.0)  # the engine's generation, and the loop's time
        self._exit_status: int | None = None  # set when the engine has requested the shutdown
        self._active_definitions: list[GroupDef] = []  # as the components last got them
        self._ready = asyncio.Event()  # set after the engine's first step, which must report the interfaces
        self._load_lock = asyncio.Lock()
        self._pulse_has_config = asyncio.Event()
        self._name_groups()
        self._distribute_definitions()

    # -- Configuration changes -----------------------------------------------------------------------------------------

    def _request_load(self) -> None:
        self._follower.request_load()

    async def activate_config(self, config: ClusterConfig, is_retry: bool) -> bool:
        """Run `config` and return True, or request the hot restart that it needs and return False.

        A retry leaves alone a successor that is still waiting for its peers.
        """
        running = self._hello.config
        if running.needs_restart(config):
            if not is_retry or self._handover.request is None:
                instance_lock.signal_holder(self._runtime, signal.SIGUSR2)
            return False
        if config != running:
            await self.load_config(config)
        return True

    async def load_config(self, config: ClusterConfig) -> None:
        """Switch the running processes to `config`. The engine then reconciles the groups.

        See docs/design/configuration.md#loading.

        Raises:
            ValueError: The change needs a hot restart; see `ClusterConfig.needs_restart`.
        """
        async with self._load_lock:
            if self._hello.config.needs_restart(config):
                raise ValueError("the configuration needs a restart")
            await self._send_config_to_pulse(config)
            try:
                self._switch_config(config)
            except Exception as error:  # the components may disagree now, so a new daemon must take over
                self._tasks.fail(error)
                raise
            await self._interfaces.refresh()

    async def _send_config_to_pulse(self, config: ClusterConfig) -> None:
        """Wait until pulse has `config`, so that no later daemon runs an older one than this one has acted on."""
        self._pulse_has_config.clear()
        self._pipe.send(protocol.SetConfig(config))
        await self._pulse_has_config.wait()

    def _switch_config(self, config: ClusterConfig) -> None:
        """Give `config` to every component, with no step of the engine in between."""
        previous = self._hello.config
        self._hello = replace(self._hello, config=config)
        self._inputs.accepted_risks = config.accepted_risks
        self._config_worker.set_digest(f"{config.digest():08x}")
        self._secrets.set_config(config)
        fence_devices = prepare_devices(config.fencing, Path(self._hello.config_dir))
        self._fencer.set_devices(fence_devices)
        self._scsi_key.set_devices(fence_devices)
        self._alerts.set_targets(config.list_alert_targets(self._hello.node))
        if bool(config.alerts) != bool(previous.alerts):
            self._tasks.restart("alerts", self._alerts.run())
        self._recorder.load_config(replace(config, accepted_risks=()), clock.now_ns())
        self._name_groups()
        self._distribute_definitions()
        self._restart_config_monitors()
        self._step(Tick())

    def _update_key_holders(self) -> None:
        self._tasks.spawn(self._key_holders.update(self._hello.keys, self._hello.config.nodes))

    def _restart_config_monitors(self) -> None:
        self._update_key_holders()
        self._tasks.restart("secrets", self._secrets.watch(self._peers.fetch_secrets, self._log))
        self._tasks.restart("disks", self._watch_disks())
        self._tasks.restart("reservations", self._watch_reservations())
        self._tasks.restart("unlisted-disks", self._watch_unlisted_disks())
        self._tasks.restart("softdog", self._provide_watchdog())

    async def _provide_watchdog(self) -> None:
        """Load softdog if the watchdog is missing. Pulse cannot, because it must never block."""
        state = self._engine.state
        device = derive_watchdog_policy(state.config).device
        if device and not state.is_witness and await asyncio.to_thread(load_softdog, device):
            self._event_log.write(LogEvent("softdog-loaded", (("device", device),), about=self._hello.node))

    def _get_group_identity(self, group: str) -> str | None:
        return self._engine.state.overrides.identities.get(group)

    def _name_groups(self) -> None:
        """Update the names in events and hooks. A removed group keeps its name until the next change."""
        state = self._engine.state
        active = {group.name: group.definition.display_name for group in state.groups.values()}
        self._event_log.set_groups(active | state.config.display_names)

    def _list_own_groups(self) -> list[Group]:
        """Return the groups that this node is not excluded from. It may use the others' units for something else."""
        state = self._engine.state
        return [group for group in state.groups.values() if not state.ignores(group)]

    def _follow_definitions(self) -> None:
        """Adapt the components to the active definitions, which any step may change, before its effects run."""
        active = [group.definition for group in self._list_own_groups()]
        if active != self._active_definitions:
            self._distribute_definitions()
            self._tasks.spawn(self._interfaces.refresh())
        previous = self._network.assignment.definitions
        if self._network.assignment.update():
            self._interfaces.send_bindings()
            self._network.gates.release_gates(previous)

    def _distribute_definitions(self) -> None:
        """Set up what the active and the configured definitions need, and release what neither does."""
        state = self._engine.state
        groups = self._list_own_groups()
        self._active_definitions = [group.definition for group in groups]
        definitions = [definition for group in groups for definition in group.definitions]
        self._network.set_definitions(definitions)
        self._directors.set_definitions(definitions)
        self._unit_gates.set_definitions(definitions)
        self._claims.follow_definitions()
        self._secret_resolver.restore(path for definition in definitions for path in definition.secret_files)
        resources = {(group.name, item.name) for group in definitions for item in (*group.resources, *group.disabled)}
        self._runner.outputs.retain(resources | {(name, HOOKS_RESOURCE) for name in state.groups})
        file_names = [item.instance_name for group in definitions for item in (*group.resources, *group.disabled)]
        file_names += [self._hooks.get_file_name(name) for name in state.groups]
        remove_unused_files(self._output_dir, file_names)
        if state.is_witness or not any(definition.all_checks for definition in definitions):
            self._tasks.stop("checks")
            self._checks = None
        elif self._checks is None:
            self._start_checks()
        if self._checks is None or not any(definition.patroni_check for definition in definitions):
            self._tasks.stop("patroni")
            self._patroni = None
        elif self._patroni is None:
            from hbcore.daemon.monitors.patroni import PatroniMonitor  # only nodes with such a check pay for it

            self._patroni = PatroniMonitor(state)
            self._tasks.restart("patroni", self._patroni.run())
        if self._drbd is not None:
            self._drbd.forget_removed()
        elif any(definition.drbd_resources for definition in definitions):
            self._create_drbd_driver()

    def _start_checks(self) -> None:
        from hbcore.daemon.monitors.checks import PID_DIR_NAME, CheckSupervisor  # only nodes with checks pay for it

        checks = CheckSupervisor(
            self._engine.state, self._runtime / PID_DIR_NAME, self._environment, self._step, self._log
        )

        async def run_when_ready() -> None:
            await self._ready.wait()
            await checks.run()

        self._checks = checks
        self._tasks.restart("checks", run_when_ready())

    def _create_drbd_driver(self) -> None:
        from hbcore.daemon.drivers.drbd import DrbdDriver  # a node without DRBD does not pay for it

        self._drbd = self._executor.drbd = self._backend.drbd = DrbdDriver(
            self._engine.state,
            self._state_dir,
            self._runtime / PID_DIR_NAME,
            step=self._step,
            spawn=self._tasks.spawn,
            log=self._log,
        )
        self._runner.run_drbd = self._drbd.run_operation

    # -- Main loop -----------------------------------------------------------------------------------------------------

    async def run(self) -> int:
        """Run until shutdown or a hot restart, and return the exit status. Exceptions of background tasks propagate."""
        if orphans := self._runner.kill_orphans():
            self._event_log.write(
                LogEvent("orphaned-scripts-killed", (("count", str(orphans)),), "warning", "failure", self._hello.node)
            )
        await self._network.remove_stale_gates()
        await self._scsi_key.start()
        released = [GroupsAbandoned(tuple(self._hello.released_epochs.items()))] if self._hello.released_epochs else []
        history_events = self._follower.report_damage(self._hello.damaged_version)
        await self._interfaces.refresh(*history_events, *released, events.AlarmsChanged(int(AlarmFlag.UNVERIFIED)))
        await self._server.start()
        self._loop.add_reader(self._pipe.fileno(), self._on_pulse_readable)
        self._pipe.send(protocol.DaemonReady(protocol.VERSION))
        self._log_start()
        for damaged in self._inputs.damaged_files:
            self._event_log.write(LogEvent(damaged.code, damaged.args, "warning", "failure", self._hello.node))
        self._on_pulse_readable()
        for coroutine in (
            self._interfaces.watch(),
            self._interfaces.run_scheduled_refreshes(),
            self._interfaces.watch_generated_units(),
            self._load_past_events(),
            self._run_housekeeping(),
            self._release_unused_units(),
            self._unit_gates.run(),
            self._diagnose_links(),
            self._network.resetter.watch(),
            self._disk.watch(),
            self._follower.run(),
            self._watch_installation(),
            self._mounts.watch(),
            self._disk_space.watch(),
            self._tunnels.watch(),
            self._watch_fence_devices(),
            self._scsi_key.watch(),
            self._directors.run(),
        ):
            self._tasks.spawn(coroutine)
        self._tasks.restart("alerts", self._alerts.run())
        self._restart_config_monitors()
        self._ready.set()
        try:
            return await self._tasks.exit_status
        finally:
            await self._server.close()
            self._loop.remove_reader(self._pipe.fileno())
            if self._timer is not None:
                self._timer.cancel()
            await self._tasks.cancel()
            self._pipe.wait_until_sent(BACKLOG_TIMEOUT_S)
            self._network.close()
            self._disk.close()
            self._recorder.close()
            self._history.stop()

    def _log_start(self) -> None:
        """Log this daemon's start, unless it is one step of a rollout, which has a single event for all nodes."""
        if self._follower.logged_version != self._hello.config.version.number:
            self._inputs.config.progress.resume(self._engine.state, clock.now_ns())
            return
        code = "daemon-reloaded" if self._hello.resumed else "daemon-started"
        self._event_log.write(LogEvent(code, (("version", __version__),), kind="node", about=self._hello.node))

    async def _load_past_events(self) -> None:
        """Add recent events from the on-disk history, which survives a reboot, to the event log."""
        self._event_log.merge(await self._history.load_recent_events())

    async def _run_housekeeping(self) -> None:
        """Publish the status every second and poll the host every few seconds.

        Also start the `respawn` programs and the tunnel once cluster communication has begun.
        """
        polled_at = self._loop.time()
        helpers_started = False
        while True:
            await sleep_until_tick(PUBLISH_INTERVAL_S)
            self._engine.state.extend_steady_state(clock.now_ns())
            for peer, monitor in self._link_monitors:
                for entry in monitor.poll(
                    find_unrelated_links(self._engine.state, peer, self._inputs.own_links), clock.now_ns()
                ):
                    self._event_log.write(entry)
            self._inputs.hung_mounts = self._mounts.hung
            self._runner.trim_output_files()
            self._records.retry_writes()
            self._inputs.record_error = self._records.error
            self._report_alarms()
            self._publish(force=True)
            self._history.sample_status(self._engine.generation, self._build_status)
            if not helpers_started and self._is_communicating() and not self._engine.state.membership.leaving:
                helpers_started = True
                self._tasks.spawn(self._respawner.run())
                self._tasks.spawn(self._peers.run(0.0 if self._hello.resumed else TUNNEL_START_DELAY_S))
            if self._loop.time() - polled_at >= HOST_POLL_INTERVAL_S:
                polled_at = self._loop.time()
                frozen_groups = {group.name for group in self._engine.state.groups.values() if group.frozen}
                self._network.gates.remove_restored_gates(frozen_groups)
                await self._interfaces.refresh()
                self._event_log.flush_suppressed()

    async def _release_unused_units(self) -> None:
        """Release the systemd units of removed resources. A running group keeps its old definition until it stops."""
        state = self._engine.state
        while not state.is_witness:
            definitions = (definition for group in self._list_own_groups() for definition in group.definitions)
            await self._runner.release_unused_units(r for definition in definitions for r in definition.resources)
            await sleep_until_tick(HOST_POLL_INTERVAL_S)

    def _report_alarms(self) -> None:
        """Update the summary of this node's alarms that its heartbeats carry."""
        (generation, at), now, reported = self._alarms_evaluated, self._loop.time(), self._engine.state.alarm_flags
        if reported or generation != self._engine.generation or now - at >= ALARM_INTERVAL_S:
            self._alarms_evaluated = self._engine.generation, now
            self._refresh_status_inputs()
            if (flags := int(compute_alarm_flags(self._engine.state, self._inputs, clock.now_ns()))) != reported:
                self._step(events.AlarmsChanged(flags))

    def _may_run_exclusive_group(self) -> bool:
        lifecycles = (group.lifecycle for group in self._engine.state.groups.values() if group.exclusive)
        return not all(lifecycle.fully_probed and lifecycle.stopped for lifecycle in lifecycles)

    def _on_scsi_key_changed(self) -> None:
        """Refresh the host facts, because exclusive groups may start only while the SCSI key is registered."""
        self._tasks.spawn(self._interfaces.refresh())
        self._fencer.recheck_failed_devices()  # the agents fail their check until this node is unfenced

    async def _diagnose_links(self) -> None:
        """Diagnose silent links periodically. This is a separate task because reading the firewall can take seconds."""
        while True:
            self._engine.state.extend_steady_state(clock.now_ns())
            self._inputs.link_causes = await self._link_diagnoser.diagnose(self._engine.state, self._inputs)
            await sleep_until_tick(PUBLISH_INTERVAL_S)

    async def _watch_installation(self) -> None:
        """Check periodically that a new daemon could start if this one died."""
        await asyncio.sleep(installation.FIRST_CHECK_DELAY_S)
        while True:
            self._inputs.install_error = await installation.check_imports()
            await asyncio.sleep(installation.CHECK_INTERVAL_S)

    async def _watch_fence_devices(self) -> None:
        if not self._engine.state.is_witness:  # it has no passwords for them
            await self._fencer.watch(self._is_node_running)

    def _is_node_running(self, node: str) -> bool:
        state = self._engine.state
        peer = state.peers.get(node)
        if peer is None:
            return False
        now_ns = clock.now_ns()
        state.extend_steady_state(now_ns)
        return peer.is_in_contact(now_ns) and not peer.is_late(now_ns)

    async def _watch_disks(self) -> None:
        async for missing in watch_disks(list(iter_required_disks(self._engine.state.config.groups, self._hello.node))):
            self._inputs.missing_disks = missing
        self._inputs.missing_disks = ()

    async def _watch_reservations(self) -> None:
        async for disks in watch_reservations(list_unfenced_disks(self._engine.state.config, self._hello.node)):
            self._inputs.reserved_disks = disks
        self._inputs.reserved_disks = ()

    async def _watch_unlisted_disks(self) -> None:
        async for unlisted in watch_unlisted_disks(self._engine.state.config):
            if unlisted != list(self._inputs.unlisted_disks):
                self._inputs.unlisted_disks = unlisted
                await self._interfaces.refresh()

    def _is_communicating(self) -> bool:
        """True once a peer's heartbeat has arrived or initdead has passed, as in the legacy heartbeat daemon."""
        return any(peer.state(clock.now_ns()) is not PeerState.NEVER_SEEN for peer in self._engine.state.peers.values())

    def _log(self, code: str, args: Mapping[str, str], severity: str) -> None:
        self._event_log.write(LogEvent(code, tuple(args.items()), severity, "other", self._hello.node))

    # -- Engine input and effects --------------------------------------------------------------------------------------

    def _on_pulse_readable(self) -> None:
        """Process the messages from pulse. If pulse has exited, finish the shutdown or else replace pulse."""
        if received := self._drain_pulse():
            self._step_engine(*received)
        self._hand_over_if_idle()
        if self._pipe.closed and not self._tasks.exit_status.done():
            if self._exit_status is None:
                self._become_pulse()
            else:  # pulse exited as part of the shutdown
                self._tasks.finish(self._exit_status)

    def _drain_pulse(self) -> list[events.Event]:
        """Process all pending messages from pulse, and return the resulting engine events in order."""
        received: list[events.Event] = []
        for message in self._pipe.drain():
            match message:
                case protocol.LinkStatistics(
                    datagrams,
                    link_errors,
                    own_links,
                    realtime_error,
                    rejected,
                    duplicate_macs,
                    peer_duplicate_macs,
                    sources,
                ):
                    self._inputs.counters = datagrams
                    self._inputs.link_errors = link_errors
                    self._inputs.own_links = own_links
                    self._inputs.rejected = rejected
                    self._log_realtime_error(realtime_error)
                    # Log after the engine has processed this batch: a refusal to join changes the message.
                    self._loop.call_soon(self._log_duplicate_names, duplicate_macs, peer_duplicate_macs)
                    self._peers.update_addresses(sources)
                    if any(code == "link-foreign-cluster" for code, _ in rejected.values()):
                        received.append(events.NodeListMismatch(clock.now_ns()))
                case protocol.ClientFlows(flows):
                    self._network.resetter.on_peer_flows(flows)
                case protocol.ConfigAccepted():
                    self._handover.discard_request()
                    self._pulse_has_config.set()
                case protocol.KeysReloaded(keys):
                    self._hello = replace(self._hello, keys=keys)
                    self._inputs.key_bits = keys.weakest_bits
                    self._peers.reload_keys(keys)
                    self._update_key_holders()
                case protocol.PulseLogEvent(code, args, severity, kind):
                    self._event_log.write(LogEvent(code, args, severity, kind, self._hello.node))
                case protocol.SignalReceived("leave"):
                    received.append(events.ShutdownRequested())
                case protocol.HandoverRequest():
                    self._handover.request = message
                case events.GuardStatus(error):
                    self._network.gates.on_guard_status(error)
                    received.append(message)
                case (
                    events.HeartbeatReceived()
                    | events.UnreadableHeartbeat()
                    | events.PingReplied()
                    | events.ElectionWon()
                    | events.LeaseExpired()
                    | events.ProcessStalled()
                    | events.GroupsAbandoned()
                    | events.ReceiveQueueDrained()
                    | events.DuplicateNodeName()
                    | events.WatchdogStatus()
                    | events.SteadyStateBegan()
                    | events.SteadyStateEnded()
                ):
                    received.append(message)
                case _:
                    pass
        return received

    def _log_realtime_error(self, code: str) -> None:
        """Log once that pulse was denied real-time scheduling or memory locking, which may delay heartbeats."""
        if code and code != self._realtime_error:
            self._log(code, {}, "info")
        self._realtime_error = code

    def _log_duplicate_names(self, duplicate_macs: tuple[bytes, ...], peer_duplicate_macs: tuple[bytes, ...]) -> None:
        """Log once when another host begins to send heartbeats under a node's name."""
        logged = {node for _, node, _ in find_duplicate_names(self._engine.state, self._inputs)}
        self._inputs.duplicate_macs = duplicate_macs
        self._inputs.peer_duplicate_macs = peer_duplicate_macs
        for code, node, macs in find_duplicate_names(self._engine.state, self._inputs):
            if node not in logged:
                self._event_log.write(LogEvent(code, (("node", node), ("macs", macs)), "error", "failure", node))

    def _become_pulse(self) -> None:
        """Replace this process with a new pulse, because the old one has died.

        The new pulse starts a daemon that adopts the running resources. A node that refused to join because of a
        duplicate node name exits instead: the next hbcored must check for the duplicate again.
        """
        self._event_log.write(LogEvent("pulse-died", (), "error", "failure", self._hello.node))
        if self._engine.state.membership.refused:
            self._tasks.finish(1)
            return
        os.environ[instance_lock.RESUME_ENV_VAR] = str(protocol.write_hello_memfd(self._hello))
        realtime.enable_scheduling()  # no heartbeats are sent until the new pulse runs
        closed = (
            self._disk.close(FLUSH_TIMEOUT_S)
            and self._history.close(FLUSH_TIMEOUT_S)
            and async_writer.flush_all(FLUSH_TIMEOUT_S)
        )
        if closed and self._recorder.is_idle():
            os.execv(self._restart_argv[0], self._restart_argv)
        spawn(self._restart_argv, os.environ)  # exec would wait for the thread that is blocked on a disk
        async_writer.exit_now(0)

    def _step(self, *new_events: events.Event) -> None:
        """Pass events to the engine, preceded by any unread ones from pulse.

        Otherwise a peer could be considered lost while its heartbeat is waiting to be read.
        """
        self._step_engine(*self._drain_pulse(), *new_events)
        self._hand_over_if_idle()

    def _step_engine(self, *new_events: events.Event) -> None:
        """Run one engine step and execute its effects. An exception ends the daemon, and pulse starts a new one."""
        try:
            self._execute(self._recorder.step(clock.now_ns(), *new_events))
        except Exception as error:
            self._tasks.fail(error)
            raise

    def _on_addresses_observed(self, observed: list[events.AddressObserved]) -> None:
        if relevant := [event for event in observed if self._engine.is_relevant(event)]:
            self._step(*relevant)

    def _tick(self) -> None:
        self._timer = None
        self._step(Tick())

    def _execute(self, effects: list[Effect]) -> None:
        self._boost.observe(self._engine.state, clock.now_ns())
        self._follow_definitions()
        self._unit_gates.sync_permits()
        self._claims.sync()
        dispatch_effects(self._inputs.uptimes.filter_effects(effects, self._engine.state.groups), self._executor)
        if self._checks:
            self._checks.sync()
        if self._drbd:
            self._drbd.sync()
        if self._timer is not None:
            self._timer.cancel()
        delay = max(0, self._engine.next_deadline() - clock.now_ns()) / SECOND
        self._timer = self._loop.call_later(delay, self._tick)
        self._follower.observe(clock.now_ns())
        self._split_brains.inspect_frozen_groups(self._engine.state, clock.now_ns())
        self._announce_step()
        self._publish()

    def _begin_shutdown(self, clean: bool) -> None:
        self._exit_status = 0 if clean else 1
        self._tasks.spawn(self._shut_down(clean))

    async def _shut_down(self, clean: bool) -> None:
        """Stop the `respawn` programs and load balancers, then exit. This runs last, after the groups have stopped."""
        await self._respawner.stop()
        await self._directors.stop()
        if clean and not self._records.load():  # a group in maintenance keeps its file systems mounted
            self._scsi_key.clear_state()
        self._event_log.save(self._runtime / EVENTS_FILE)
        self._pipe.send(protocol.DaemonExiting(clean))
        await asyncio.sleep(0.2)
        self._tasks.finish(0 if clean else 1)

    def _hand_over_if_idle(self) -> None:
        """Answer a new hbcored's pending request for a hot restart, unless a start, stop or hook is running."""
        due = self._handover.take_due(clock.now_ns(), is_busy=self._executor.active_operations > 0)
        if self._handover.ready_digest != self._engine.state.config_sync.pending_digest:
            self._step_engine(events.ConfigPending(self._handover.ready_digest))
        if due is not None:
            self._tasks.spawn(self._answer_handover(*due))

    async def _answer_handover(self, request: protocol.HandoverRequest, refusal: LogEvent | None) -> None:
        accepted = self._handover.decide(request, lambda: self._executor.active_operations, refusal)
        if accepted is None:
            return
        if accepted:
            self._event_log.save(self._runtime / EVENTS_FILE)
            self._inputs.uptimes.save(self._runtime / UPTIME_FILE, self._build_status())
            handover_files.save(self._runtime / LOGGED_FILE, self._follower.logged_version)
            handover_files.save_outputs(self._runtime / OUTPUT_FILE, self._runner.outputs)
        self._pipe.send(protocol.HandoverReply(not accepted, request.successor_pid))
        if accepted:
            self._tasks.finish(0)

    # -- Status and events ---------------------------------------------------------------------------------------------

    def _on_event(self, event: ClusterEvent) -> None:
        self._history.record_event(event)
        if hasattr(self, "_server"):
            self._server.publish_event(event)
            self._alerts.record_event(event)
            self._split_brains.observe(event, self._engine.state)
            if event.code == "peer-two-way" and event.node == self._hello.node:  # a partition may have hidden them too
                self._fencer.recheck_failed_devices()

    def _refresh_status_inputs(self) -> None:
        self._inputs.missing_devices = self._interfaces.missing_devices
        self._inputs.disk_flag, self._inputs.disk_error = self._disk.get_fault()
        self._inputs.is_disk_full = self._disk.is_full
        self._inputs.full_data_disks = tuple(sorted(self._disk_space.full))
        self._inputs.impaired_mounts = tuple(self._writable_mounts.iter_impaired())
        self._inputs.disk_probed, self._inputs.fencing_probed = self._disk.probed, self._fencer.verified
        self._inputs.busy_disks = self._claims.list_busy()
        self._inputs.unreleased_disks = self._release_check.list_busy()
        self._inputs.fence_results = self._fencer.results
        self._inputs.directors = self._directors.get_cached_statuses()
        self._inputs.checks = self._checks.list_statuses() if self._checks else []
        if self._patroni:
            self._inputs.checks = self._patroni.add_answers(self._inputs.checks)
        self._inputs.replicas = self._drbd.list_details() if self._drbd else {}
        self._inputs.unreachable, self._inputs.addresses = self._peers.unreachable, self._peers.addresses
        self._inputs.tunnel_faults = self._tunnels.faults
        self._inputs.unit_warnings = self._unit_gates.warnings
        self._inputs.unmonitored_groups = self._unit_gates.unmonitored_groups
        self._inputs.alert_failures = self._alerts.failures
        self._inputs.is_migrating = bool(self._migration.step)
        self._inputs.roll = read_roll_status()
        self._inputs.scsi_key_error = self._scsi_key.error
        self._inputs.new_hostname = hostname if (hostname := os.uname().nodename) != self._hostname else ""
        self._engine.state.extend_steady_state(clock.now_ns())
        self._inputs.config.progress.update(self._engine.state, clock.now_ns())

    def _build_status(self, *, for_merging: bool = False) -> ClusterStatus:
        self._refresh_status_inputs()
        self._inputs.last_served = self._last_served.list_times()
        return build_status(self._engine, self._inputs, clock.now_ns(), for_merging=for_merging)

    def _announce_step(self) -> None:
        """Wake the clients that wait. A routine step spares those of "await-change", which ask for a status next."""
        self._backend.steps.announce()
        state = self._engine.state
        progress = self._engine.generation, state.config.version, [peer.change_count for peer in state.peers.values()]
        if progress != self._announced:
            self._announced = progress
            self._server.changes.announce()

    def _publish(self, *, force: bool = False) -> None:
        self._inputs.uptimes.record_peer_reports(self._engine.state.peers.values())
        generation, at = self._last_published
        now = clock.now_ns()
        if force or generation != self._engine.generation:
            self._last_served.observe(now)
        if force or (generation != self._engine.generation and now - at >= MIN_PUBLISH_INTERVAL_S * SECOND):
            self._last_published = (self._engine.generation, now)
            if self._server.has_subscribers:
                self._server.publish_status(self._build_status())
