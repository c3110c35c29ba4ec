"""Choose the interface, prefix length and label of a virtual IP. There is no I/O here.

Whatever `haresources` leaves unspecified is derived from the host's base addresses: those that are not virtual IPs. The
same input always gives the same placement.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address

from msgspec import Struct

from hbcore.model.config import Address

MAX_LABEL_CHARS = 15  # IFNAMSIZ - 1
_CACHE_SIZE = 4096  # parsing with ipaddress is slow, and every snapshot has the same addresses


class HostInterface(Struct, frozen=True):
    """A network interface of this host.

    Attributes:
        mac: Its MAC address, or b"" if it has no 6-byte address.
        up: It is administratively up.
        carrier: IFF_LOWER_UP is set.
        master_index: The index of the bridge, bond or team that receives all of its traffic, or 0 for none.
    """

    index: int
    name: str
    mac: bytes
    up: bool
    carrier: bool
    loopback: bool
    master_index: int = 0


class HostAddress(Struct, frozen=True):
    """An IP address on one of this host's interfaces.

    Attributes:
        secondary: The kernel's flag. For IPv4, another address in the subnet was added first. For IPv6, the address is
            temporary.
        usable: False for an IPv6 address whose duplicate address detection is pending or has failed.
        expires: It has a finite lifetime.
    """

    ifindex: int
    ip: str
    prefix: int
    label: str
    secondary: bool
    usable: bool = True
    expires: bool = False

    @property
    def network(self) -> IPv4Network | IPv6Network:
        return parse_network(self.ip, self.prefix)


class VipPlacement(Struct, frozen=True):
    """A virtual IP with its interface and settings.

    Attributes:
        broadcast: The broadcast address, or "" for none.
        label: The alias, such as eth0:0, or "" for none.
        base_ip: The host's base address on the interface, or "" for none. For IPv6, this is the link-local address if
            no base address is in the same subnet.
    """

    ifindex: int
    device: str
    ip: str
    prefix: int
    broadcast: str
    label: str
    base_ip: str

    @property
    def description(self) -> str:
        return f"{self.ip}/{self.prefix} {self.label or self.device}"

    @property
    def has_base_in_subnet(self) -> bool:
        """True if the base address is in the virtual IP's subnet."""
        return bool(self.base_ip) and ip_address(self.base_ip) in parse_network(self.ip, self.prefix)


class PlacementFailure(Struct, frozen=True):
    """The reason why an address cannot be placed on this host, as a message code and its arguments."""

    code: str
    args: tuple[tuple[str, str], ...] = ()


def is_ipv6(ip: str) -> bool:
    return ":" in ip


def is_link_local(ip: str) -> bool:
    """True for an IPv6 link-local address, which is unique only per interface."""
    return is_ipv6(ip) and IPv6Address(ip).is_link_local


parse_ip = functools.lru_cache(_CACHE_SIZE)(ip_address)


@functools.lru_cache(_CACHE_SIZE)
def parse_network(ip: str, prefix: int) -> IPv4Network | IPv6Network:
    return IPv6Network((ip, prefix), strict=False) if is_ipv6(ip) else IPv4Network((ip, prefix), strict=False)


class LabelAllocator:
    """An allocator of `eth0:N` labels on one interface, which ifconfig needs to show an address.

    `reserved` has the labels that the configuration assigns, which are never given to another address.
    """

    def __init__(self, device: str, reserved: Iterable[str] = ()) -> None:
        self._device = device
        self._used = set(reserved)
        self._by_ip: dict[str, str] = {}
        self._next_number = 0  # all lower numbers are in use

    def register(self, address: HostAddress) -> None:
        """Reserve the label of an existing address."""
        self._used.add(address.label)
        if address.label.startswith(f"{self._device}:"):
            self._by_ip.setdefault(address.ip, address.label)

    def allocate(self, ip: str, alias: str) -> str:
        """Return the existing label of `ip`, else the requested alias, else the lowest free number.

        Returns "" if the interface's name is too long for an alias, and for IPv6, which has no labels.
        """
        if is_ipv6(ip):
            return ""
        if ip in self._by_ip:
            return self._by_ip[ip]
        label = f"{self._device}:{alias}"
        if not alias:
            while (label := f"{self._device}:{self._next_number}") in self._used:
                self._next_number += 1
            if len(label) > MAX_LABEL_CHARS:
                return ""
        self._used.add(label)
        self._by_ip[ip] = label
        return label


def resolve(
    address: Address,
    by_index: Mapping[int, HostInterface],
    by_name: Mapping[str, HostInterface],
    base_addresses: Mapping[int, Sequence[HostAddress]],
    labels: Mapping[int, LabelAllocator],
) -> VipPlacement | PlacementFailure:
    """Choose the placement of a virtual IP.

    A configured interface and prefix length are used as given. Otherwise they come from the base address whose subnet
    contains the virtual IP. If several match, the longest prefix wins, then an interface that is up, then the lowest
    index.

    Args:
        address: The configured address.
        by_index: The host's interfaces by index.
        by_name: The same interfaces by name.
        base_addresses: The usable addresses of each interface, by index, excluding the cluster's virtual IPs.
        labels: The label allocator of each interface, by index.

    Returns:
        The placement, or a failure with the code address-no-device, address-no-subnet, address-no-prefix,
        address-device-down or address-on-port.
    """
    interface: HostInterface | None
    if device := address.device:
        interface = by_name.get(device)
        if interface is None:
            return PlacementFailure("address-no-device", (("device", device),))
        base = _select_base(address.ip, base_addresses[interface.index], by_index)
    else:
        candidates = [
            a for index, addresses in base_addresses.items() for a in addresses if not by_index[index].loopback
        ]
        base = _select_base(address.ip, candidates, by_index)
        if base is None:
            bases = _filter_base_candidates(address.ip, candidates)
            return PlacementFailure(
                "address-no-subnet", (*_build_example_args(address.ip), ("subnets", _format_subnets(bases, by_index)))
            )
        interface = by_index[base.ifindex]
    addresses = _filter_base_candidates(address.ip, base_addresses[interface.index])
    prefix = address.prefix
    if prefix is None and base:
        prefix = base.prefix
    if prefix is None:
        subnets = _format_subnets(addresses, by_index)
        return PlacementFailure(
            "address-no-prefix", (*_build_example_args(address.ip), ("device", interface.name), ("subnets", subnets))
        )
    if not interface.up:
        return PlacementFailure("address-device-down", (("ip", address.ip), ("device", interface.name)))
    if interface.master_index:
        master = by_index[interface.master_index].name if interface.master_index in by_index else "its bridge"
        return PlacementFailure("address-on-port", (("ip", address.ip), ("device", interface.name), ("master", master)))
    first = base or min(addresses, key=lambda a: (not is_link_local(a.ip), a.secondary), default=None)
    return VipPlacement(
        ifindex=interface.index,
        device=interface.name,
        ip=address.ip,
        prefix=prefix,
        broadcast=address.broadcast or compute_broadcast(address.ip, prefix),
        label=labels[interface.index].allocate(address.ip, address.label or ""),
        base_ip=first.ip if first else "",
    )


@functools.lru_cache(_CACHE_SIZE)
def compute_broadcast(ip: str, prefix: int) -> str:
    """Return the highest address of the subnet, or "" for /31, /32 and IPv6."""
    return "" if is_ipv6(ip) or prefix > 30 else str(parse_network(ip, prefix).broadcast_address)


def find_dependents(removed: Iterable[HostAddress], addresses: Iterable[HostAddress]) -> list[HostAddress]:
    """Return the secondary IPv4 addresses that the kernel deletes with `removed` if `promote_secondaries` is off."""
    removed_set = set(removed)
    subnets = {(a.ifindex, a.prefix, a.network) for a in removed_set if not (a.secondary or is_ipv6(a.ip))}
    return [
        a
        for a in addresses
        if subnets and a.secondary and a not in removed_set and (a.ifindex, a.prefix, a.network) in subnets
    ]


def _filter_base_candidates(ip: str, addresses: Iterable[HostAddress]) -> list[HostAddress]:
    """Return the addresses that may determine the placement of `ip`: all others of the same family."""
    return [a for a in addresses if is_ipv6(a.ip) is is_ipv6(ip) and a.ip != ip]


def _select_base(
    ip: str, addresses: Iterable[HostAddress], by_index: Mapping[int, HostInterface]
) -> HostAddress | None:
    address = parse_ip(ip)
    matches = [
        a for a in _filter_base_candidates(ip, addresses) if a.prefix < address.max_prefixlen and address in a.network
    ]
    return min(matches, key=lambda a: (-a.prefix, not by_index[a.ifindex].up, a.ifindex, a.secondary), default=None)


def _build_example_args(ip: str) -> tuple[tuple[str, str], ...]:
    return ("ip", ip), ("example", f"{ip}/{64 if is_ipv6(ip) else 24}")


def _format_subnets(bases: Iterable[HostAddress], by_index: Mapping[int, HostInterface]) -> str:
    addresses = [a for a in bases if not by_index[a.ifindex].loopback and not is_link_local(a.ip)]
    return format_names([f"{a.network} on {by_index[a.ifindex].name}" for a in addresses])


def format_names(names: Sequence[str], limit: int = 8) -> str:
    """Join up to `limit` names for use in a message, or return "none" if there are none."""
    text = ", ".join(names[:limit])
    return (text + ", ..." if len(names) > limit else text) or "none"
