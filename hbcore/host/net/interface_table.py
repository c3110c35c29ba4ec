"""An indexed snapshot of the host's interfaces and addresses.

Queries never go to the kernel, so their results are consistent with each other. Looking up one address stays fast on a
host that has hundreds.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from hbcore.host import vip_placement
from hbcore.host.netlink.dump import dump_interfaces
from hbcore.host.vip_placement import HostAddress, HostInterface, LabelAllocator, PlacementFailure, VipPlacement
from hbcore.model.config import Address
from hbcore.model.heartbeat import MAX_MACS, InterfaceInfo


class InterfaceTable:
    """The host's interfaces and addresses at one point in time.

    A base address is a usable address of the host that is not a virtual IP.

    Attributes:
        vips: All virtual IPs in the configuration.
        at_ns: When the snapshot was started.
    """

    def __init__(
        self,
        interfaces: list[HostInterface],
        addresses: list[HostAddress],
        vips: Collection[str],
        at_ns: int = 0,
        labels: Collection[str] = (),
    ) -> None:
        """Index the snapshot. `labels` has the address labels that the configuration assigns, such as "eth0:0"."""
        self.interfaces = interfaces
        self.addresses = addresses
        self.vips = vips
        self.at_ns = at_ns
        self.by_index = {interface.index: interface for interface in interfaces}
        self.by_name = {interface.name: interface for interface in interfaces}
        self._by_ip: dict[str, list[HostAddress]] = {}
        self._base_addresses: dict[int, list[HostAddress]] = {interface.index: [] for interface in interfaces}
        self._labels = {interface.index: LabelAllocator(interface.name, labels) for interface in interfaces}
        self._placements: dict[Address, VipPlacement | PlacementFailure] = {}
        for address in addresses:
            self._by_ip.setdefault(address.ip, []).append(address)
            if address.ifindex in self.by_index:  # the interface may be newer than the interface list
                self._labels[address.ifindex].register(address)
                if address.ip not in vips and address.usable:
                    self._base_addresses[address.ifindex].append(address)

    def resolve(self, address: Address) -> VipPlacement | PlacementFailure:
        """Return where an address belongs on this host. See `vip_placement.resolve` for the rules and codes."""
        if address not in self._placements:
            self._placements[address] = vip_placement.resolve(
                address, self.by_index, self.by_name, self._base_addresses, self._labels
            )
        return self._placements[address]

    def find_addresses(self, ip: str, device: str = "") -> list[HostAddress]:
        """Return the host's entries for `ip`.

        Entries on a loopback interface are ignored, because they belong to a real server behind a director and do not
        serve clients directly. A link-local address counts only on `device`; elsewhere it is a different address.
        """
        matches = self._by_ip.get(ip, [])
        link_local = bool(matches) and vip_placement.is_link_local(ip)
        pairs = ((a, self.by_index.get(a.ifindex)) for a in matches)
        return [
            a
            for a, interface in pairs
            if interface is None or not (interface.loopback or (link_local and interface.name != device))
        ]

    def get_device_name(self, ifindex: int) -> str:
        """Return an interface's name, or "" if it appeared after the interfaces were listed."""
        return self.by_index[ifindex].name if ifindex in self.by_index else ""

    def get_base_placement(self, device: str) -> VipPlacement | None:
        """Describe an interface's first base address (one that is not a virtual IP) as a `VipPlacement`.

        Returns None if the interface is missing, has no base address, or is a port of a bridge, bond or team.
        """
        addresses = self.get_base_addresses(device)
        if not addresses or self.by_name[device].master_index:
            return None
        first = addresses[0]
        broadcast = vip_placement.compute_broadcast(first.ip, first.prefix)
        return VipPlacement(first.ifindex, device, first.ip, first.prefix, broadcast, "", first.ip)

    def get_base_addresses(self, device: str) -> list[HostAddress]:
        """Return an interface's base addresses (those that are not virtual IPs), IPv4 first and link-local last.

        Probes use the first address of the target's family as their source.
        """
        interface = self.by_name.get(device)
        addresses = self._base_addresses[interface.index] if interface else []
        return sorted(
            addresses, key=lambda a: (vip_placement.is_ipv6(a.ip), vip_placement.is_link_local(a.ip), a.secondary)
        )

    @property
    def device_names(self) -> frozenset[str]:
        return frozenset(self.by_name)

    @property
    def macs(self) -> frozenset[bytes]:
        return frozenset(interface.mac for interface in self.interfaces if interface.mac)

    def list_service_interfaces(
        self, addresses: Iterable[Address], devices: Iterable[str] = ()
    ) -> tuple[InterfaceInfo, ...]:
        """Return the MAC and base address of the interfaces for `addresses`, followed by those of `devices`.

        Duplicates are omitted, and the result is limited to MAX_MACS entries. An IPv4 base address is preferred,
        because every version of hbcore can probe for it.
        """
        bases = {device: self.get_base_placement(device) for device in self.by_name}
        interfaces: dict[InterfaceInfo, None] = {}
        for placement in map(self.resolve, addresses):
            if isinstance(placement, VipPlacement) and vip_placement.is_ipv6(placement.ip):
                placement = bases[placement.device] or placement
            if isinstance(placement, VipPlacement) and self.by_index[placement.ifindex].mac:
                interfaces[InterfaceInfo(self.by_index[placement.ifindex].mac, placement.base_ip)] = None
        for base in map(bases.get, devices):
            if base is not None and self.by_index[base.ifindex].mac:
                interfaces[InterfaceInfo(self.by_index[base.ifindex].mac, base.base_ip)] = None
        return tuple(interfaces)[:MAX_MACS]


def read_interfaces(vips: Collection[str] = ()) -> InterfaceTable:
    """Take a snapshot of this host, given the cluster's virtual IPs. This blocks, and may raise OSError."""
    return InterfaceTable(*dump_interfaces(), vips)
