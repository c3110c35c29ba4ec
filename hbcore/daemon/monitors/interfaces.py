"""What the host says: its addresses, cards and time of day, looked at anew whenever the kernel reports.

Owns the last look, and who is told of it: the engine, pulse, ARP. Invariant: pulse knows the places of addresses before
the engine may hold anything there; what was looked at is by the definitions that are in force. Must not know the table.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path

from hbcore.daemon.executor import Step
from hbcore.daemon.monitors import host_facts
from hbcore.engine.engine import Engine
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.host import clock
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.vip import VipManager
from hbcore.host.netlink.client import AddressEvent, InterfaceEvent
from hbcore.ipc import protocol
from hbcore.model import events
from hbcore.model.config import ClusterConfig, GroupDef
from hbcore.model.effects import LogEvent

SOON_S = 0.25


class Lookout:
    """`step`: to the engine. `send`: to pulse. `locked`: this node may not write to the shared disks. `own`: our own
    addresses by device, `awaited`: the network devices that are missing (facts.Look), both as last looked at.
    """

    def __init__(
        self, config: ClusterConfig, config_dir: Path, engine: Engine, addresses: VipManager, arp: NeighborService, *,
        step: Step, send: Callable[[protocol.SetAddresses | protocol.AddPingTargets], None], note: Callable[[LogEvent], object],
        locked: Callable[[], bool],
    ) -> None:  # fmt: skip
        self.own: dict[str, tuple[str, ...]] = {}
        self.awaited: dict[str, tuple[str, ...]] = {}
        self._config, self._config_dir = config, config_dir
        self._engine, self._addresses, self._arp = engine, addresses, arp
        self._step, self._send, self._note, self._locked = step, send, note, locked
        self._places: tuple[protocol.AddressBinding, ...] = ()
        self._looked: tuple[GroupDef, ...] = ()  # what the groups ran by then, () = not yet, or a look is on its way
        self._deaf: dict[str, str] = {}
        self._devices: frozenset[str] = frozenset()  # those of links and of groups' addresses
        self._soon: asyncio.TimerHandle | None = None
        self._due = asyncio.Event()

    def outdated(self) -> bool:
        """Whether the definitions that the groups run by changed since the last look. True only once."""
        if not self._looked or self._looked == self._engine.definitions:
            return False
        self._looked = ()
        return True

    async def refresh(self, *before: events.Event) -> None:
        """Look at the host again. Pulse gets the places of addresses only if they changed. `before`: events that the
        engine takes in the same step, so that its first heartbeat names this machine's cards
        (hbcore/engine/pulse/duplicate_name.py).
        """
        while True:
            by = self._engine.definitions
            host = await self._addresses.read_interfaces()
            if by == self._engine.definitions:  # else pulse would be told the places of before
                break
        self._arp.local_macs = host.macs
        look = host_facts.gather(self._config, by, host, self._config_dir, locked=self._locked())
        found, self.own, self._looked = look.facts, look.own, by
        self._devices = frozenset([link.device for link in self._config.links] + [g.device for g in found.groups])
        self._devices |= {host.get_device_name(place.ifindex) for place in look.places}
        watched: dict[str, list[str]] = {}
        addresses = {g.name: [a.ip for a in g.addresses] for g in by}
        for group in found.groups:
            if group.device:
                watched.setdefault(group.device, []).extend(addresses[group.group])
        self._hearing(self._arp.watch(watched))
        if look.places != self._places:
            self._places = look.places
            self._send(protocol.SetAddresses(look.places))  # before the engine may hold anything there
        self._tell_awaited(look.awaited)
        self._step(events.WallClockRead(clock.unix_ns()), *before, found)
        gateways = {g.ping_target for g in found.groups if g.ping_target} - set(self._config.pings)
        self._send(protocol.AddPingTargets(tuple(sorted(gateways))))

    def _tell_awaited(self, awaited: dict[str, tuple[str, ...]]) -> None:
        """Tell once which network device is waited for, and once that it came."""
        before, self.awaited = self.awaited, awaited
        for device in sorted(set(awaited) - set(before)):
            args = (("device", device), ("uses", abbreviate_names(awaited[device])))
            self._note(LogEvent("device-awaited", args, "warning", "link", device))
        for device in sorted(set(before) - set(awaited)):
            args = (("device", device), ("uses", abbreviate_names(before[device])))
            self._note(LogEvent("device-came", args, "info", "link", device))

    def _hearing(self, deaf: dict[str, str]) -> None:
        """Tell once where ARP cannot be listened to: conflicts there go unseen."""
        for device in sorted(set(deaf) - set(self._deaf)):
            args = (("device", device), ("error", deaf[device]))
            self._note(LogEvent("arp-deaf", args, "warning", "link", device))
        self._deaf = deaf

    async def watch(self) -> None:
        """Addresses somebody else removes, cards that come and go; as long as the daemon lives. However many reports
        there are by now, one look answers them all. What concerns none of our devices is looked at soon, and once for
        all that was told meanwhile: containers come and go by the hundred.
        """
        async for reports in self._addresses.watch_events():
            ours = {a.ip: a.device or "" for g in self._engine.definitions for a in g.addresses}
            gone: set[str] = set()
            now = False
            for report in reports:
                if isinstance(report, AddressEvent):
                    if report.ip in ours and not report.added and not report.self_initiated:
                        gone.add(report.ip)
                    elif report.ip not in ours or (report.added and self._is_stray(report.ip)):
                        self._look_soon()
                elif isinstance(report, InterfaceEvent):
                    if report.device in self._devices:
                        now = True
                        self._step(events.CarrierChanged(report.device, report.up, report.mac_changed))
                    else:
                        self._look_soon()
                else:
                    now = True
                    gone.update(ours)
            if now:
                await self.refresh()
            await self._tell_gone({ip: ours[ip] for ip in gone})

    def _is_stray(self, ip: str) -> bool:
        """True if `ip` belongs to a group that is stopped on this node."""
        groups = self._engine.state.groups.values()
        return any(ip in group.address_probe.ips and group.lifecycle.stopped for group in groups)

    def _look_soon(self) -> None:
        if self._soon is None:
            self._soon = asyncio.get_running_loop().call_later(SOON_S, self._due.set)

    async def look_again(self) -> None:
        """What `watch` put off; as long as the daemon lives."""
        while True:
            await self._due.wait()
            self._due.clear()
            self._soon = None
            await self.refresh()

    async def _tell_gone(self, ips: Mapping[str, str]) -> None:
        """What is not here any more. With each address comes its device, "" where any will do."""
        if ips:
            here = await self._addresses.filter_present(ips)
            now_ns = clock.now_ns()
            self._step(*(events.AddressRemoved(ip, now_ns) for ip in sorted(ips.keys() - here)))
