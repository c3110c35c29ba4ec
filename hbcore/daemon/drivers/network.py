"""Create and connect the daemon's network components, and close them in the right order."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from hbcore.daemon.address_assignment import AddressAssignment
from hbcore.daemon.drivers.connection_reset import ConnectionResetter, find_started_ips
from hbcore.daemon.drivers.guard import AddressGateManager
from hbcore.engine.engine import Engine
from hbcore.host.neighbor.arp_frames import UNMARKED
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.vip import VipManager
from hbcore.host.netlink.client import NetlinkClient
from hbcore.ipc import protocol
from hbcore.model.config import Address, GroupDef
from hbcore.model.effects import LogCallback
from hbcore.model.events import AddressObserved


class NetworkDriver:
    """The components that manage virtual IP addresses on this host.

    Attributes:
        assignment: Tells which group each address belongs to.
        gates: Installs and removes the nftables entries that block an address unless its lease is valid.
        addresses: Adds and removes addresses.
        arp: Sends and monitors ARP and NDP traffic.
        resetter: Resets stale client connections after a takeover.
    """

    def __init__(
        self,
        engine: Engine,
        send: Callable[[protocol.GatesRemoved | protocol.ClientFlows], None],
        on_observed: Callable[[list[AddressObserved]], None],
        log: LogCallback,
    ) -> None:
        """Create the components for the engine's groups.

        Args:
            engine: Provides the configuration and the state of the groups.
            send: Sends a message to pulse.
            on_observed: Called when other hosts send ARP or NDP packets about the groups' addresses.
            log: Writes to the event log.
        """
        config = engine.state.config
        groups = engine.state.groups.values()
        self._netlink = NetlinkClient()
        self._vips: list[Address] = []
        self.assignment = AddressAssignment(engine)
        self.gates = AddressGateManager(
            config.timing,
            lambda: self.assignment.definitions,
            lambda ips: send(protocol.GatesRemoved(ips)),
            lambda ips: send(protocol.GatesRemoved(ips, restored=True)),
            lambda: [ip for group in groups if group.frozen for ip in group.address_probe.ips],
        )
        self.addresses = VipManager(self._netlink, (), gates=self.gates)
        mark = config.cluster_id[: len(UNMARKED)]
        self.arp = NeighborService(self.addresses.filter_present, on_observed, mark, is_silenced=self.gates.is_silenced)
        self.resetter = ConnectionResetter(
            self.addresses.vips,
            lambda: find_started_ips(engine.state),
            send,
            log,
            self.addresses.filter_present,
            self.gates.is_silenced,
        )
        self.addresses.announcers = (self.arp, self.resetter)

    def set_definitions(self, definitions: Iterable[GroupDef]) -> None:
        """Treat the addresses of these definitions, and no others, as virtual IPs."""
        self._vips = [address for definition in definitions for address in definition.addresses]
        labels = [address.labeled_device or "" for address in self._vips if address.label]
        self.addresses.set_vips((address.ip for address in self._vips), labels)
        self.resetter.set_vips(self.addresses.vips)

    async def remove_stale_gates(self) -> None:
        """Remove obsolete nftables guard entries left by a previous daemon. Call this before starting any resource."""
        await self.addresses.remove_stale_gates(self._vips)

    def close(self) -> None:
        self.resetter.close()
        self.arp.close()
        self._netlink.close()
        self.gates.close()
