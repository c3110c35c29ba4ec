"""Monitor the host's interfaces and addresses, and report them to the engine, pulse and the ARP service.

Each refresh uses the group definitions that are in use at that moment, and also reports the wall clock. Pulse receives
the address bindings before the engine can hold a lease on them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

from msgspec.structs import replace

from hbcore.daemon.address_assignment import AddressAssignment
from hbcore.daemon.monitors import host_facts
from hbcore.daemon.monitors.generated_units import GeneratedUnits
from hbcore.daemon.monitors.ping_targets import PingTargetMemory
from hbcore.engine.engine import Engine
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.host import clock
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.net.vip import VipManager
from hbcore.host.netlink.client import AddressEvent, InterfaceEvent
from hbcore.host.sbd import SbdProcess
from hbcore.host.watchdog_setup import is_watchdog_unsound
from hbcore.ipc import protocol
from hbcore.model import events
from hbcore.model.effects import LogEvent
from hbcore.model.events import EngineStep

DEBOUNCE_S = 0.25


class InterfaceMonitor:
    """The monitor that rereads the host's network state when netlink reports a change.

    Attributes:
        local_ips: This host's own addresses by interface, as of the last refresh.
        missing_devices: The configured interfaces that are missing, as of the last refresh; see `HostNetworkFacts`.
    """

    def __init__(
        self,
        config_dir: Path,
        engine: Engine,
        assignment: AddressAssignment,
        addresses: VipManager,
        arp: NeighborService,
        *,
        ping_targets: PingTargetMemory,
        step: EngineStep,
        send: Callable[[protocol.SetAddresses | protocol.AddPingTargets], None],
        log: Callable[[LogEvent], object],
        is_disk_locked: Callable[[], bool],
        get_held_groups: Callable[[], tuple[str, ...]] = tuple,
        get_unlisted_groups: Callable[[], Collection[str]] = tuple,
        get_awaited_disks: Callable[[], Collection[str]] = tuple,
    ) -> None:
        """Set up the monitor. Nothing is read until the first `refresh`.

        Args:
            config_dir: The configuration directory.
            engine: Provides the configuration and the group definitions in use.
            assignment: Tells which group each address belongs to.
            addresses: Reads the interfaces and delivers netlink events.
            arp: Receives this host's MAC addresses and the IP addresses to watch.
            ping_targets: Supplies the ping targets that have vanished with an address or a route.
            step: Passes events to the engine.
            send: Sends a message to pulse.
            log: Writes to the event log.
            is_disk_locked: Returns True if this node may not write to the shared disks.
            get_held_groups: Returns the groups that wait for the commit of a manual edit.
            get_unlisted_groups: Returns the groups with a disk that a storage fence device omits.
            get_awaited_disks: Returns the new disks on which another node has not registered its key yet.
        """
        self.local_ips: dict[str, tuple[str, ...]] = {}
        self.missing_devices: dict[str, tuple[str, ...]] = {}
        self._sbd = SbdProcess()
        self._generated_units = GeneratedUnits()
        self._config_dir = config_dir
        self._assignment = assignment
        self._engine = engine
        self._addresses = addresses
        self._arp = arp
        self._ping_targets = ping_targets
        self._step = step
        self._send = send
        self._log = log
        self._is_disk_locked = is_disk_locked
        self._get_unlisted_groups = get_unlisted_groups
        self._get_awaited_disks = get_awaited_disks
        self._get_held_groups = get_held_groups
        self._bindings: tuple[protocol.AddressBinding, ...] = ()
        self._host: InterfaceTable | None = None  # as of the last refresh
        self._arp_errors: dict[str, str] = {}
        self._devices: frozenset[str] = frozenset()  # interfaces used by links or by the groups' addresses
        self._refresh_timer: asyncio.TimerHandle | None = None
        self._refresh_due = asyncio.Event()

    def send_bindings(self) -> None:
        """Send the bindings to pulse if they have changed. The interfaces are those of the last refresh."""
        if self._host is None:
            return
        bindings = tuple(
            binding
            for group in self._assignment.definitions
            for binding in host_facts.bind_addresses(self._engine.state.config, group, self._host)
        )
        if bindings != self._bindings:
            self._bindings = bindings
            self._send(protocol.SetAddresses(bindings))

    async def refresh(self, *preceding: events.Event) -> None:
        """Reread the interfaces and report them to the engine. Send the bindings to pulse if they have changed.

        The `preceding` events are passed to the engine in the same step, so that its first heartbeat already lists this
        host's interfaces (see `hbcore.engine.pulse.duplicate_name`).
        """
        host = self._host = await self._addresses.read_interfaces()
        config = self._engine.state.config
        definitions = self._engine.definitions
        self._arp.local_macs = host.macs
        registered = config.storage_fenced_nodes
        node = self._engine.state.node_name
        lacks_key = bool(registered) and node not in registered
        uses_sbd = any(device.node == node and device.agent == "fence_sbd" for device in config.fencing)
        facts = host_facts.gather(
            config,
            definitions,
            host,
            self._config_dir,
            disk_locked=self._is_disk_locked(),
            lacks_key=lacks_key,
            lacks_sbd=uses_sbd and not self._sbd.is_running(),
            may_be_paused=is_watchdog_unsound(config, node),
            held_groups=self._get_held_groups(),
            unlisted_groups=self._get_unlisted_groups(),
            awaited_disks=self._get_awaited_disks(),
            generated_units=self._generated_units,
        )
        event = replace(facts.event, groups=self._ping_targets.complete(config, definitions, facts.event.groups))
        self.local_ips = facts.local_ips
        self._devices = frozenset([link.device for link in config.links] + [g.device for g in event.groups])
        self._devices |= {host.get_device_name(placement.ifindex) for placement in facts.placements}
        watched: dict[str, list[str]] = {}
        addresses = {g.name: [a.ip for a in g.addresses] for g in definitions}
        for group in event.groups:
            if group.device:
                watched.setdefault(group.device, []).extend(addresses[group.group])
        self._update_arp_errors(self._arp.watch(watched))
        self.send_bindings()  # before the engine can hold a lease on them
        self._update_missing_devices(facts.missing_devices, host)
        self._step(events.WallClockRead(clock.unix_ns()), *preceding, event)
        gateways = self._engine.state.connectivity.keys() - set(config.pings)
        self._send(protocol.AddPingTargets(tuple(sorted(gateways))))

    def _update_missing_devices(self, missing: dict[str, tuple[str, ...]], host: InterfaceTable) -> None:
        """Log once when a configured interface is missing, and once when it appears."""
        previous = self.missing_devices
        self.missing_devices = missing
        for device in sorted(set(missing) - set(previous)):
            args = (("device", device), ("uses", abbreviate_names(missing[device])))
            self._log(LogEvent("interface-missing", args, "warning", "link", device))
        for device in sorted(set(previous).intersection(host.device_names)):
            args = (("device", device), ("uses", abbreviate_names(previous[device])))
            self._log(LogEvent("interface-available", args, "info", "link", device))

    def _update_arp_errors(self, errors: dict[str, str]) -> None:
        """Log one warning for each interface on which ARP monitoring fails. Address conflicts go undetected there."""
        for device in sorted(set(errors) - set(self._arp_errors)):
            args = (("device", device), ("error", errors[device]))
            self._log(LogEvent("arp-monitor-failed", args, "warning", "link", device))
        self._arp_errors = errors

    async def watch(self) -> None:
        """Handle netlink events, such as removed addresses and changed interfaces, until canceled.

        One refresh covers all queued events. Changes that affect none of the cluster's interfaces are debounced,
        because containers can create and delete interfaces by the hundreds.
        """
        async for changes in self._addresses.watch_events():
            vips = {a.ip: a.device or "" for g in self._engine.definitions for a in g.addresses}
            removed: set[str] = set()
            urgent = False
            for change in changes:
                if isinstance(change, AddressEvent):
                    if change.ip in vips and not change.added and not change.self_initiated:
                        removed.add(change.ip)
                    elif change.ip not in vips or (change.added and self._is_stray(change.ip)):
                        self._schedule_refresh()
                elif isinstance(change, InterfaceEvent):
                    if change.device in self._devices:
                        urgent = True
                        self._step(events.CarrierChanged(change.device, change.up, change.mac_changed))
                    else:
                        self._schedule_refresh()
                else:
                    urgent = True
                    removed.update(vips)
            if urgent:
                await self.refresh()
            await self._report_removed({ip: vips[ip] for ip in removed})

    def _is_stray(self, ip: str) -> bool:
        """True if `ip` belongs to a group that is stopped on this node."""
        groups = self._engine.state.groups.values()
        return any(ip in group.address_probe.ips and group.lifecycle.stopped for group in groups)

    def _schedule_refresh(self) -> None:
        if self._refresh_timer is None:
            self._refresh_timer = asyncio.get_running_loop().call_later(DEBOUNCE_S, self._refresh_due.set)

    async def run_scheduled_refreshes(self) -> None:
        """Run the refreshes that `watch` has debounced, until canceled."""
        while True:
            await self._refresh_due.wait()
            self._refresh_due.clear()
            self._refresh_timer = None
            await self.refresh()

    async def watch_generated_units(self) -> None:
        """Refresh when systemd confirms that a generated unit is gone, until canceled."""
        await self._generated_units.watch(self._schedule_refresh)

    async def _report_removed(self, ips: Mapping[str, str]) -> None:
        """Tell the engine which of `ips` are no longer on this host. `ips` maps each to its interface, or to ""."""
        if ips:
            present = await self._addresses.filter_present(ips)
            now_ns = clock.now_ns()
            self._step(*(events.AddressRemoved(ip, now_ns) for ip in sorted(ips.keys() - present)))
