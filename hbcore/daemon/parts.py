"""Create the engine, monitors, drivers and API server of one daemon process, and connect them to each other.

The constructor only loads the stored state. `hbcore.daemon.loop` starts the components' tasks.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Coroutine, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from msgspec import Struct
from msgspec.structs import replace

from hbcore import __version__
from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.hooks import HookRunner
from hbcore.agents.respawn import RespawnSupervisor
from hbcore.agents.runner import ResourceRunner
from hbcore.agents.script import build_environment
from hbcore.alerts.dispatcher import AlertDispatcher
from hbcore.api.schema.agents import HOOKS_RESOURCE
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.server.server import ApiServer
from hbcore.config.parsers.haresources import UNIT_SUFFIXES
from hbcore.daemon import handover_files
from hbcore.daemon.agent_paths import build_agent_paths
from hbcore.daemon.api.backend import DaemonBackend
from hbcore.daemon.api.config_worker import ConfigWorkerClient
from hbcore.daemon.api.peer_clients import PeerClients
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
from hbcore.daemon.monitors.disk_space import DiskSpaceMonitor
from hbcore.daemon.monitors.interfaces import InterfaceMonitor
from hbcore.daemon.monitors.key_holders import KeyHolders
from hbcore.daemon.monitors.last_served import LastServedMonitor
from hbcore.daemon.monitors.link_diagnosis import LinkDiagnoser
from hbcore.daemon.monitors.link_state import PeerLinkMonitor
from hbcore.daemon.monitors.migration import MigrationMonitor
from hbcore.daemon.monitors.network_mounts import NetworkMountMonitor
from hbcore.daemon.monitors.ping_targets import PingTargetMemory
from hbcore.daemon.monitors.secrets import SecretMonitor
from hbcore.daemon.monitors.split_brain import SplitBrainMonitor
from hbcore.daemon.monitors.tunnel import TunnelMonitor
from hbcore.daemon.monitors.writable_mounts import WritableMountMonitor
from hbcore.daemon.priority import PriorityBoost
from hbcore.daemon.state_writer import StateWriter
from hbcore.daemon.tasks import DaemonTasks
from hbcore.daemon.uptime import Uptimes
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.history.event_log import EventLog
from hbcore.history.recorder import EngineRecorder
from hbcore.history.store import HistoryStore
from hbcore.host import clock, stop_deadline
from hbcore.host.net import source_routes
from hbcore.host.process.run import capture_output
from hbcore.host.procfs import omit_logs_on_shares
from hbcore.host.services import has_systemd
from hbcore.host.storage import free_space, node_state
from hbcore.host.storage.resource_records import RecordStore
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.ipc import protocol
from hbcore.messages.coded_text import coded
from hbcore.model import events
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.effects import LogEvent

if TYPE_CHECKING:
    from hbcore.daemon.drivers.drbd import DrbdDriver
    from hbcore.daemon.monitors.checks import CheckSupervisor
    from hbcore.daemon.monitors.patroni import PatroniMonitor

EVENTS_FILE, ALERTS_FILE = "events.json", "alerts.json"  # in the runtime directory, for the next daemon
UPTIME_FILE, LOGGED_FILE, OUTPUT_FILE = "uptime.json", "logged.json", "output.json"  # likewise


class DaemonCallbacks(Struct, frozen=True):
    """What the components may ask of the event loop. Nothing calls these before all components exist.

    Attributes:
        step: Passes events to the engine, preceded by any unread ones from pulse.
        step_engine: Passes only the given events.
        on_addresses_observed: Receives other hosts' ARP and NDP packets for the groups' addresses.
        begin_shutdown: Exits once the engine has stopped the groups. The argument says whether all have stopped.
        activate_config: `ConfigLoader.activate_config`.
        build_status: `StatusPublisher.build_status`.
    """

    step: Callable[..., None]
    step_engine: Callable[..., None]
    on_addresses_observed: Callable[[list[events.AddressObserved]], None]
    begin_shutdown: Callable[[bool], None]
    activate_config: Callable[[ClusterConfig, bool], Coroutine[Any, Any, bool]]
    build_status: Callable[..., ClusterStatus]


class DaemonParts:
    """The components of one daemon process, which the event loop and its helpers share.

    Attributes:
        hello: Pulse's first message, updated with the configuration and the keys that were loaded since.
        inputs: What the status needs besides the engine's state.
        ready: Set after the engine's first step, which must report the interfaces.
        pulse_has_config: Set when pulse has accepted the latest configuration.
    """

    def __init__(
        self, sock: socket.socket, hello: protocol.PulseHello, arguments: dict[str, str], callbacks: DaemonCallbacks
    ) -> None:
        """Load the persistent state and create all components. The other arguments are those of `DaemonLoop`."""
        self._callbacks = callbacks
        self.pipe = protocol.IpcChannel(sock)
        self.hello = hello
        state_dir = self.state_dir = Path(arguments["state"])
        self.runtime = Path(arguments["runtime"])
        self.tasks = DaemonTasks()
        self.disk = StateWriter(state_dir, hello.incarnation, self.log)
        self.inputs = StatusInputs(key_bits=hello.keys.weakest_bits, incarnation=hello.incarnation)
        config = hello.config
        self.inputs.accepted_risks = config.accepted_risks
        self.secrets = SecretMonitor(config, hello.node, Path(hello.config_dir))
        self.inputs.differing_secrets = self.secrets.differing
        self.inputs.unusable_secrets = self.secrets.unusable
        self.key_holders = KeyHolders(state_dir, Path(hello.config_dir))
        self.inputs.former_key_holders = self.key_holders.former_members
        self.history = HistoryStore(hello.node, state_dir, self.runtime)
        self.event_log = EventLog(
            hello.node, config.logfile, self._on_event, config.display_names, get_identity=self._get_group_identity
        )
        self.inputs.failures, self.inputs.acks = self.event_log.failures, self.event_log.acks
        self.event_log.restore(self.runtime / EVENTS_FILE)
        self.split_brains = SplitBrainMonitor(state_dir, self.event_log.write, self.tasks.spawn)
        self.inputs.split_brains = self.split_brains.unacknowledged
        self.inputs.uptimes = (
            handover_files.take(self.runtime / UPTIME_FILE, Uptimes, resumed=hello.resumed) or Uptimes()
        )
        stored, damaged = node_state.load(state_dir, clock.unix_ns() // SECOND)
        found = [*([damaged] if damaged else []), *node_state.get_quarantined()]
        self.inputs.damaged_files = list({file.path: file for file in found}.values())  # hbcored's has the reason
        self.records = RecordStore(self.runtime)
        now = clock.now_ns()
        self.engine = Engine(
            replace(config, accepted_risks=()),  # accepting a risk must not affect any decision
            hello.node,
            stored,
            now,
            pulse_started_ns=hello.started_ns,
            snapshot=hello.snapshot,
            resumed=hello.resumed,
            version=__version__,
            incarnation=hello.incarnation,
            records=self.records.load(),
        )
        self.recorder = EngineRecorder(self.engine, state_dir, now, self.log)
        self._create_monitors()
        self._create_drivers()
        self._create_services()

    def _create_monitors(self) -> None:
        """Create the network driver, and the monitors that report on this host."""
        hello, config, state_dir = self.hello, self.hello.config, self.state_dir
        self.network = NetworkDriver(self.engine, self.pipe.send, self._callbacks.on_addresses_observed, self.log)
        addresses = self.network.addresses
        arp = self.network.arp
        self.mounts = NetworkMountMonitor(self.engine.state.groups.values)
        self.disk_space = DiskSpaceMonitor(self.engine.state)
        self.writable_mounts = WritableMountMonitor(self.engine.state.groups.values, self.runtime / "writable")
        self.last_served = LastServedMonitor(self.engine.state, state_dir)
        for monitor in (self.split_brains, self.last_served, self.key_holders):
            self.inputs.damaged_files += monitor.damaged_files
        self.link_diagnoser = LinkDiagnoser(config.links, addresses)
        self.link_monitors = [(peer, PeerLinkMonitor(peer)) for peer in self.engine.state.peers.values()]
        self.interfaces = InterfaceMonitor(
            Path(hello.config_dir),
            self.engine,
            self.network.assignment,
            addresses,
            arp,
            ping_targets=PingTargetMemory(self.runtime),
            step=self._callbacks.step,
            send=self.pipe.send,
            log=self.event_log.write,
            is_disk_locked=lambda: bool(self.scsi_key.error),
            get_held_groups=lambda: self.follower.held_groups,
            get_unlisted_groups=lambda: {disk.group.name for disk in self.inputs.unlisted_disks},
            get_awaited_disks=lambda: self.scsi_key.awaited_disks,
        )

    def _create_drivers(self) -> None:
        """Create the executor of the engine's effects, and the drivers that it calls."""
        hello, config, addresses, arp = self.hello, self.hello.config, self.network.addresses, self.network.arp
        search_paths = build_agent_paths(Path(hello.config_dir))
        logs = omit_logs_on_shares(config.log_options)
        env = self.environment = build_environment(hello.node, Path(hello.config_dir), logs)
        self.directors = DirectorSupervisor(config, Path(hello.config_dir), self.runtime / "directors", env, self.log)
        self.drbd: DrbdDriver | None = None
        self.secret_resolver = SecretResolver(Path(hello.config_dir), self.runtime / "secrets")
        self.output_dir = self.runtime / "output"
        self.output_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.unit_gates = UnitGateDriver(self.engine.state, search_paths, self.runtime)
        self.release_check = ReleaseCheck(self.engine.state, self.runtime / "mounted")
        self.runner = ResourceRunner(
            node=hello.node,
            paths=search_paths,
            output_dir=self.output_dir,
            addresses=addresses,
            now_ns=clock.now_ns,
            format_message=coded,
            logs=logs,
            run_query=capture_output,
            run_director=self.directors.run_operation,
            run_source_address=source_routes.run_operation,
            find_full_disks=free_space.find_full_filesystems,
            secrets=self.secret_resolver,
            prepare_unit_start=self.unit_gates.prepare_start,
            announce_long_stop=lambda deadline_ns: stop_deadline.extend(self.runtime, deadline_ns),
            has_systemd=has_systemd(),
        )
        handover_files.restore_outputs(
            self.runtime / OUTPUT_FILE, self.runner.outputs, self.engine.state.groups, resumed=hello.resumed
        )
        fence_devices = prepare_devices(config, Path(hello.config_dir))
        self.fencer = Fencer(fence_devices, self._callbacks.step, self.tasks.spawn, hello.node)
        self.scsi_key = scsi_fencing.ScsiKeyMonitor(
            fence_devices,
            hello.node,
            self.runtime / scsi_fencing.STATE_FILE,
            self._on_scsi_key_changed,
            lambda disk: self.log("disk-fenced", {"disk": disk, "node": hello.node}, "error"),
            self._may_run_exclusive_group,
            lambda: self.engine.state.live_peers(clock.now_ns()),
        )
        self.hooks = HookRunner(
            node=hello.node,
            display_names=self.event_log.display_names,
            environment=env,
            output_dir=self.output_dir,
            pid_dir=self.runner.pid_dir,
            outputs=self.runner.outputs,
            output_name=HOOKS_RESOURCE,
            read_secrets=self.secret_resolver.read_values,
            now_ns=clock.now_ns,
            format_message=coded,
        )
        self.boost = PriorityBoost()
        self.claims = StandbyClaims(self.engine.state, self.tasks)
        self.executor = EffectExecutor(
            runner=self.runner,
            hooks=self.hooks,
            addresses=addresses,
            gates=self.network.gates,
            mounts=self.mounts,
            claims=self.claims,
            release_check=self.release_check,
            disk_space=self.disk_space,
            writable_mounts=self.writable_mounts,
            arp=arp,
            fencer=self.fencer,
            boost=self.boost,
            disk=self.disk,
            records=self.records,
            step=self._callbacks.step,
            spawn=self.tasks.spawn,
            local_ips=lambda: self.interfaces.local_ips,
            send_to_pulse=self.pipe.send,
            log=self.event_log.write,
            shut_down=self._callbacks.begin_shutdown,
        )
        self.checks: CheckSupervisor | None = None
        self.patroni: PatroniMonitor | None = None
        self.respawner = RespawnSupervisor(config.respawn, self.runtime / "children", env, self.log)

    def _create_services(self) -> None:
        """Create what serves the clients and the other nodes, follows the configuration and sends alerts."""
        hello, config, state_dir, env = self.hello, self.hello.config, self.state_dir, self.environment
        search_paths = build_agent_paths(Path(hello.config_dir))
        catalog = AgentCatalog(search_paths, UNIT_SUFFIXES, env, self.runner.scratch_dir)
        self.peers = PeerClients(
            hello.node,
            config,
            hello.keys,
            Path(hello.config_dir),
            self.runtime,
            on_event=self.event_log.add_peer_event,
            on_clock=self.event_log.record_clock_offset,
            log=self.log,
        )
        self.tunnels = TunnelMonitor(self.engine.state, self.runtime, lambda: self.peers.unreachable)
        self.config_worker = ConfigWorkerClient(
            Path(hello.config_dir),
            self.runtime,
            hello.node,
            f"{config.digest():08x}",
            self.secrets.answer,
            self._request_load,
            self.fencer.on_tested,
        )
        self.follower: ConfigFollower = ConfigFollower(
            self.engine.state,
            self.inputs.config,
            Path(hello.config_dir),
            self.runtime,
            logged_version=handover_files.take(self.runtime / LOGGED_FILE, int, resumed=hello.resumed) or 0,
            synchronize=self.config_worker.synchronize,
            activate=self._callbacks.activate_config,
            can_fetch=self.peers.can_fetch_config,
            on_released=self.interfaces.refresh,
            step=self._callbacks.step,
            log=self.event_log.write,
        )
        self.migration = MigrationMonitor(state_dir)
        self.backend = DaemonBackend(
            self.engine,
            self.event_log,
            self._callbacks.build_status,
            self._callbacks.step_engine,
            self.runner.outputs,
            catalog,
            self.peers,
            self.config_worker,
            self.directors,
            self.history,
            self.migration,
            SwitchoverRunner(self.engine, self.tasks.spawn, self.secret_resolver.read_values, self.event_log.write),
        )
        self.alerts = AlertDispatcher(
            config.list_alert_targets(hello.node),
            self.runtime / ALERTS_FILE,
            get_status=self._callbacks.build_status,
            get_generation=lambda: self.engine.generation,
            is_standby=self.engine.state.is_standby,
            log_event=self.event_log.write,
            get_events=lambda limit: self.event_log.query(None, limit),
            fetch_view=self.backend.get_full_status,
            config_dir=hello.config_dir,
        )
        self.server = ApiServer(self.backend, self.runtime / "hbcore.sock")
        self.handover = HandoverCoordinator(self.engine, Path(hello.config_dir), self.event_log.write)
        self.ready = asyncio.Event()
        self.pulse_has_config = asyncio.Event()

    def _request_load(self) -> None:
        self.follower.request_load()

    def update_key_holders(self) -> None:
        self.tasks.spawn(self.key_holders.update(self.hello.keys, self.hello.config.nodes))

    def _get_group_identity(self, group: str) -> str | None:
        return self.engine.state.overrides.identities.get(group)

    def list_own_groups(self) -> list[Group]:
        """Return the groups that this node is not excluded from. It may use the others' units for something else."""
        state = self.engine.state
        return [group for group in state.groups.values() if not state.ignores(group)]

    def _may_run_exclusive_group(self) -> bool:
        lifecycles = (group.lifecycle for group in self.engine.state.groups.values() if group.exclusive)
        return not all(lifecycle.fully_probed and lifecycle.stopped for lifecycle in lifecycles)

    def _on_scsi_key_changed(self) -> None:
        """Refresh the host facts, because exclusive groups may start only while the SCSI key is registered."""
        self.tasks.spawn(self.interfaces.refresh())
        self.fencer.recheck_failed_devices()  # the agents fail their check until this node is unfenced

    def log(self, code: str, args: Mapping[str, str], severity: str) -> None:
        self.event_log.write(LogEvent(code, tuple(args.items()), severity, "other", self.hello.node))

    def _on_event(self, event: ClusterEvent) -> None:
        self.history.record_event(event)
        if hasattr(self, "server"):
            self.server.publish_event(event)
            self.alerts.record_event(event)
            self.split_brains.observe(event, self.engine.state)
            if event.code == "peer-two-way" and event.node == self.hello.node:  # a partition may have hidden them too
                self.fencer.recheck_failed_devices()
