"""Pass a new configuration to pulse, the engine and the other components of a running daemon.

A running group keeps its old definition until the engine has reconciled it, so the components also follow the
definitions after each step. See docs/design/configuration.md#loading.
"""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

from hbcore.agents.output import remove_unused_files
from hbcore.agents.runner import PID_DIR_NAME
from hbcore.api.schema.agents import HOOKS_RESOURCE
from hbcore.daemon.drivers.fencing import prepare_devices
from hbcore.daemon.monitors.shared_disks import iter_required_disks, watch_disks
from hbcore.daemon.monitors.stale_reservations import list_unfenced_disks, watch_reservations
from hbcore.daemon.monitors.unlisted_disks import watch_unlisted_disks
from hbcore.daemon.parts import DaemonParts
from hbcore.host import clock
from hbcore.host.process import instance_lock
from hbcore.host.watchdog_setup import load_softdog
from hbcore.ipc import protocol
from hbcore.model.config import ClusterConfig, GroupDef
from hbcore.model.effects import LogEvent
from hbcore.model.events import Tick
from hbcore.model.watchdog import derive_watchdog_policy


class ConfigLoader:
    """Keeps the components in line with the configuration and with the groups' active definitions."""

    def __init__(self, parts: DaemonParts, step: Callable[..., None]) -> None:
        self._parts = parts
        self._step = step
        self._active_definitions: list[GroupDef] = []  # as the components last got them
        self._load_lock = asyncio.Lock()

    async def activate_config(self, config: ClusterConfig, is_retry: bool) -> bool:
        """Run `config` and return True, or request the hot restart that it needs and return False.

        A retry leaves alone a successor that is still waiting for its peers.
        """
        running = self._parts.hello.config
        if running.needs_restart(config):
            if not is_retry or self._parts.handover.request is None:
                instance_lock.signal_holder(self._parts.runtime, signal.SIGUSR2)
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
            if self._parts.hello.config.needs_restart(config):
                raise ValueError("the configuration needs a restart")
            await self._send_config_to_pulse(config)
            try:
                self._switch_config(config)
            except Exception as error:  # the components may disagree now, so a new daemon must take over
                self._parts.tasks.fail(error)
                raise
            await self._parts.interfaces.refresh()

    async def _send_config_to_pulse(self, config: ClusterConfig) -> None:
        """Wait until pulse has `config`, so that no later daemon runs an older one than this one has acted on."""
        self._parts.pulse_has_config.clear()
        self._parts.pipe.send(protocol.SetConfig(config))
        await self._parts.pulse_has_config.wait()

    def _switch_config(self, config: ClusterConfig) -> None:
        """Give `config` to every component, with no step of the engine in between."""
        parts = self._parts
        previous = parts.hello.config
        parts.hello = replace(parts.hello, config=config)
        parts.inputs.accepted_risks = config.accepted_risks
        parts.config_worker.set_digest(f"{config.digest():08x}")
        parts.secrets.set_config(config)
        fence_devices = prepare_devices(config, Path(parts.hello.config_dir))
        parts.fencer.set_devices(fence_devices)
        parts.scsi_key.set_devices(fence_devices)
        parts.alerts.set_targets(config.list_alert_targets(parts.hello.node))
        if bool(config.alerts) != bool(previous.alerts):
            parts.tasks.restart("alerts", parts.alerts.run())
        parts.recorder.load_config(replace(config, accepted_risks=()), clock.now_ns())
        self.name_groups()
        self.distribute_definitions()
        self.restart_config_monitors()
        self._step(Tick())

    def restart_config_monitors(self) -> None:
        parts = self._parts
        parts.update_key_holders()
        parts.tasks.restart("secrets", parts.secrets.watch(parts.peers.fetch_secrets, parts.log))
        parts.tasks.restart("disks", self._watch_disks())
        parts.tasks.restart("reservations", self._watch_reservations())
        parts.tasks.restart("unlisted-disks", self._watch_unlisted_disks())
        parts.tasks.restart("softdog", self._provide_watchdog())

    async def _provide_watchdog(self) -> None:
        """Load softdog if the watchdog is missing. Pulse cannot, because it must never block."""
        state = self._parts.engine.state
        device = derive_watchdog_policy(state.config).device
        if device and not state.is_witness and await asyncio.to_thread(load_softdog, device):
            self._parts.event_log.write(LogEvent("softdog-loaded", (("device", device),), about=self._parts.hello.node))

    async def _watch_disks(self) -> None:
        parts = self._parts
        async for missing in watch_disks(list(iter_required_disks(parts.engine.state.config.groups, parts.hello.node))):
            parts.inputs.missing_disks = missing
        parts.inputs.missing_disks = ()

    async def _watch_reservations(self) -> None:
        parts = self._parts
        async for disks in watch_reservations(list_unfenced_disks(parts.engine.state.config, parts.hello.node)):
            parts.inputs.reserved_disks = disks
        parts.inputs.reserved_disks = ()

    async def _watch_unlisted_disks(self) -> None:
        parts = self._parts
        async for unlisted in watch_unlisted_disks(parts.engine.state.config):
            if unlisted != list(parts.inputs.unlisted_disks):
                parts.inputs.unlisted_disks = unlisted
                await parts.interfaces.refresh()

    def name_groups(self) -> None:
        """Update the names in events and hooks. A removed group keeps its name until the next change."""
        state = self._parts.engine.state
        active = {group.name: group.definition.display_name for group in state.groups.values()}
        self._parts.event_log.set_groups(active | state.config.display_names)

    def follow_definitions(self) -> None:
        """Adapt the components to the active definitions, which any step may change, before its effects run."""
        parts = self._parts
        active = [group.definition for group in parts.list_own_groups()]
        if active != self._active_definitions:
            self.distribute_definitions()
            parts.tasks.spawn(parts.interfaces.refresh())
        previous = parts.network.assignment.definitions
        if parts.network.assignment.update():
            parts.interfaces.send_bindings()
            parts.network.gates.release_gates(previous)

    def distribute_definitions(self) -> None:
        """Set up what the active and the configured definitions need, and release what neither does."""
        parts = self._parts
        state = parts.engine.state
        groups = parts.list_own_groups()
        self._active_definitions = [group.definition for group in groups]
        definitions = [definition for group in groups for definition in group.definitions]
        parts.network.set_definitions(definitions)
        parts.directors.set_definitions(definitions)
        parts.unit_gates.set_definitions(definitions)
        parts.claims.follow_definitions()
        parts.secret_resolver.restore(path for definition in definitions for path in definition.secret_files)
        resources = {(group.name, item.name) for group in definitions for item in (*group.resources, *group.disabled)}
        parts.runner.outputs.retain(resources | {(name, HOOKS_RESOURCE) for name in state.groups})
        file_names = [item.instance_name for group in definitions for item in (*group.resources, *group.disabled)]
        file_names += [parts.hooks.get_file_name(name) for name in state.groups]
        remove_unused_files(parts.output_dir, file_names)
        if state.is_witness or not any(definition.all_checks for definition in definitions):
            parts.tasks.stop("checks")
            parts.checks = None
        elif parts.checks is None:
            self._start_checks()
        if parts.checks is None or not any(definition.patroni_check for definition in definitions):
            parts.tasks.stop("patroni")
            parts.patroni = None
        elif parts.patroni is None:
            from hbcore.daemon.monitors.patroni import PatroniMonitor  # only nodes with such a check pay for it

            parts.patroni = PatroniMonitor(state)
            parts.tasks.restart("patroni", parts.patroni.run())
        if parts.drbd is not None:
            parts.drbd.forget_removed()
        elif any(definition.drbd_resources for definition in definitions):
            self._create_drbd_driver()

    def _start_checks(self) -> None:
        from hbcore.daemon.monitors.checks import PID_DIR_NAME, CheckSupervisor  # only nodes with checks pay for it

        parts = self._parts
        checks = CheckSupervisor(
            parts.engine.state, parts.runtime / PID_DIR_NAME, parts.environment, self._step, parts.log
        )

        async def run_when_ready() -> None:
            await parts.ready.wait()
            await checks.run()

        parts.checks = checks
        parts.tasks.restart("checks", run_when_ready())

    def _create_drbd_driver(self) -> None:
        from hbcore.daemon.drivers.drbd import DrbdDriver  # a node without DRBD does not pay for it

        parts = self._parts
        parts.drbd = parts.executor.drbd = parts.backend.drbd = DrbdDriver(
            parts.engine.state,
            parts.state_dir,
            parts.runtime / PID_DIR_NAME,
            step=self._step,
            spawn=parts.tasks.spawn,
            log=parts.log,
        )
        parts.runner.run_drbd = parts.drbd.run_operation
