"""Where an address belongs: which interface, which prefix, which label. Pure.

Owns the rules by which what `haresources` leaves out is found from what the host has. Invariant: the same tables give
the same answer; a virtual IP never serves as the base by which another one is placed.
Must not know netlink.
"""

from __future__ import annotations

import difflib
import functools
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address

from msgspec import Struct

from hbcore.model.config import Address

MAX_LABEL_CHARS = 15  # IFNAMSIZ - 1
_DIGITS = "0123456789"
_CACHE_SIZE = 4096  # addresses as ipaddress reads them: it is slow, and a host is looked at again and again


class HostInterface(Struct, frozen=True):
    """An interface. `mac` is empty where it has none of 6 bytes; `carrier` is LOWER_UP. `port_of`: index of the bridge,
    bond or team that it belongs to, which gets all that arrives here; 0 where it stands alone.
    """

    index: int
    name: str
    mac: bytes
    up: bool
    carrier: bool
    loopback: bool
    master_index: int = 0


class HostAddress(Struct, frozen=True):
    """An address the host has. `secondary`: the kernel's flag, IPv4: another address of its subnet came first; IPv6: a
    temporary one.

    `settled`: it can be used; false for one of IPv6 that the kernel still asks about, or found on another machine.
    `ends`: it has a lifetime.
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
    """An address with its place. `broadcast` "" and `label` "" mean: none. `base`: our own address there, "" = none;
    of IPv6 the link-local one where none is in that subnet.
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
        """Our base address is in its subnet."""
        return bool(self.base_ip) and ip_address(self.base_ip) in parse_network(self.ip, self.prefix)


class PlacementFailure(Struct, frozen=True):
    """Why an address has no place here: a code for `words` with its arguments."""

    code: str
    args: tuple[tuple[str, str], ...] = ()


def is_ipv6(ip: str) -> bool:
    return ":" in ip


def is_link_local(ip: str) -> bool:
    """An IPv6 address that every interface may have for itself."""
    return is_ipv6(ip) and IPv6Address(ip).is_link_local


_parse_ip = functools.lru_cache(_CACHE_SIZE)(ip_address)


@functools.lru_cache(_CACHE_SIZE)
def parse_network(ip: str, prefix: int) -> IPv4Network | IPv6Network:
    return IPv6Network((ip, prefix), strict=False) if is_ipv6(ip) else IPv4Network((ip, prefix), strict=False)


class LabelAllocator:
    """The names of the addresses on one interface: `eth0:N`, as users of ifconfig expect. What was given is taken."""

    def __init__(self, device: str) -> None:
        self._device = device
        self._used: set[str] = set()
        self._by_ip: dict[str, str] = {}
        self._next_number = 0  # all numbers below are taken

    def register(self, address: HostAddress) -> None:
        self._used.add(address.label)
        if address.label.startswith(f"{self._device}:"):
            self._by_ip.setdefault(address.ip, address.label)

    def allocate(self, ip: str, alias: str) -> str:
        """The one that `ip` has, else the alias asked for, else the first free N from 0. "" where the name is too long
        for any alias, and for IPv6, which has none.
        """
        if is_ipv6(ip):
            return ""
        if ip in self._by_ip:
            return self._by_ip[ip]
        label = f"{self._device}:{alias}"
        if not alias or len(label) > MAX_LABEL_CHARS or label in self._used:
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
    """Device and prefix as written, else from the interface whose base address shares a subnet with the address.

    `own`: by interface, its settled addresses none of which is a virtual IP of the cluster. Where several interfaces
    fit: the longest prefix, then one that is up, then the lowest index. Codes: address-no-device, address-no-subnet,
    address-no-prefix, address-device-down, address-on-port.
    """
    device, _, alias = (address.device or "").partition(":")
    interface: HostInterface | None
    if device:
        interface = by_name.get(device)
        if interface is None:
            return _build_no_device_failure(device, by_index.values())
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
    prefix = address.prefix if address.prefix is not None else base.prefix if base else None
    if prefix is None:
        subnets = _format_subnets(addresses, by_index)
        return PlacementFailure(
            "address-no-prefix", (*_build_example_args(address.ip), ("device", interface.name), ("subnets", subnets))
        )
    if not interface.up:
        return PlacementFailure("address-device-down", (("ip", address.ip), ("device", interface.name)))
    if interface.master_index:
        master = by_index[interface.master_index].name if interface.master_index in by_index else "its bridge"
        return PlacementFailure("address-on-port", (("ip", address.ip), ("device", interface.name), ("whole", master)))
    first = base or min(addresses, key=lambda a: (not is_link_local(a.ip), a.secondary), default=None)
    return VipPlacement(
        ifindex=interface.index,
        device=interface.name,
        ip=address.ip,
        prefix=prefix,
        broadcast=address.broadcast or compute_broadcast(address.ip, prefix),
        label=labels[interface.index].allocate(address.ip, alias),
        base_ip=first.ip if first else "",
    )


@functools.lru_cache(_CACHE_SIZE)
def compute_broadcast(ip: str, prefix: int) -> str:
    """The highest address of the subnet; none for /31 and /32, nor for IPv6."""
    return "" if is_ipv6(ip) or prefix > 30 else str(parse_network(ip, prefix).broadcast_address)


def find_dependents(removed: Iterable[HostAddress], addresses: Iterable[HostAddress]) -> list[HostAddress]:
    """The addresses the kernel takes along when `gone` are deleted and nothing is promoted; none of IPv6."""
    removed_set = set(removed)
    subnets = {(a.ifindex, a.prefix, a.network) for a in removed_set if not (a.secondary or is_ipv6(a.ip))}
    return [
        a
        for a in addresses
        if subnets and a.secondary and a not in removed_set and (a.ifindex, a.prefix, a.network) in subnets
    ]


def _filter_base_candidates(ip: str, addresses: Iterable[HostAddress]) -> list[HostAddress]:
    """Those that may decide where `ip` goes."""
    return [a for a in addresses if is_ipv6(a.ip) is is_ipv6(ip) and a.ip != ip]


def _select_base(
    ip: str, addresses: Iterable[HostAddress], by_index: Mapping[int, HostInterface]
) -> HostAddress | None:
    address = _parse_ip(ip)
    matches = [
        a for a in _filter_base_candidates(ip, addresses) if a.prefix < address.max_prefixlen and address in a.network
    ]
    return min(matches, key=lambda a: (-a.prefix, not by_index[a.ifindex].up, a.ifindex, a.secondary), default=None)


def suggest_device(device: str, names: Iterable[str]) -> str:
    """The device that was most likely meant by a name that no device has, "" where it looks like no typing error: one
    that differs in its number only (br7 beside br0) is another device, which may come later.
    """
    candidates = [name for name in names if name.rstrip(_DIGITS) != device.rstrip(_DIGITS)]
    return next(iter(difflib.get_close_matches(device, candidates, n=1, cutoff=0.5)), "")


def _build_no_device_failure(device: str, interfaces: Iterable[HostInterface]) -> PlacementFailure:
    names = [interface.name for interface in interfaces if not interface.loopback]
    suggestion = suggest_device(device, names)
    return PlacementFailure(
        "address-no-device-near" if suggestion else "address-no-device",
        (("device", device), ("near", suggestion), ("have", format_names(names))),
    )


def _build_example_args(ip: str) -> tuple[tuple[str, str], ...]:
    return ("ip", ip), ("bits", "64" if is_ipv6(ip) else "24")


def _format_subnets(bases: Iterable[HostAddress], by_index: Mapping[int, HostInterface]) -> str:
    addresses = [a for a in bases if not by_index[a.ifindex].loopback and not is_link_local(a.ip)]
    return format_names([f"{a.network} on {by_index[a.ifindex].name}" for a in addresses])


def format_names(names: Sequence[str], limit: int = 8) -> str:
    """The first few, for a sentence."""
    text = ", ".join(names[:limit])
    return (text + ", ..." if len(names) > limit else text) or "none"
