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

MAX_LABEL = 15  # IFNAMSIZ - 1
_DIGITS = "0123456789"
_REMEMBERED = 4096  # addresses as ipaddress reads them: it is slow, and a host is looked at again and again


class Link(Struct, frozen=True):
    """An interface. `mac` is empty where it has none of 6 bytes; `carrier` is LOWER_UP. `port_of`: index of the bridge,
    bond or team that it belongs to, which gets all that arrives here; 0 where it stands alone.
    """

    index: int
    name: str
    mac: bytes
    up: bool
    carrier: bool
    loopback: bool
    port_of: int = 0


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
    settled: bool = True
    ends: bool = False

    @property
    def network(self) -> IPv4Network | IPv6Network:
        return network(self.ip, self.prefix)


class Resolved(Struct, frozen=True):
    """An address with its place. `broadcast` "" and `label` "" mean: none. `base`: our own address there, "" = none;
    of IPv6 the link-local one where none is in that subnet.
    """

    ifindex: int
    device: str
    ip: str
    prefix: int
    broadcast: str
    label: str
    base: str

    @property
    def shown(self) -> str:
        return f"{self.ip}/{self.prefix} {self.label or self.device}"

    @property
    def based(self) -> bool:
        """Our base address is in its subnet."""
        return bool(self.base) and ip_address(self.base) in network(self.ip, self.prefix)


class Refused(Struct, frozen=True):
    """Why an address has no place here: a code for `words` with its arguments."""

    code: str
    args: tuple[tuple[str, str], ...] = ()


def is_ipv6(ip: str) -> bool:
    return ":" in ip


def is_link_local(ip: str) -> bool:
    """An IPv6 address that every interface may have for itself."""
    return is_ipv6(ip) and IPv6Address(ip).is_link_local


_parsed = functools.lru_cache(_REMEMBERED)(ip_address)


@functools.lru_cache(_REMEMBERED)
def network(ip: str, prefix: int) -> IPv4Network | IPv6Network:
    return IPv6Network((ip, prefix), strict=False) if is_ipv6(ip) else IPv4Network((ip, prefix), strict=False)


class Labels:
    """The names of the addresses on one interface: `eth0:N`, as users of ifconfig expect. What was given is taken."""

    def __init__(self, device: str) -> None:
        self._device = device
        self._taken: set[str] = set()
        self._of: dict[str, str] = {}
        self._free = 0  # all numbers below are taken

    def take(self, one: HostAddress) -> None:
        self._taken.add(one.label)
        if one.label.startswith(f"{self._device}:"):
            self._of.setdefault(one.ip, one.label)

    def give(self, ip: str, alias: str) -> str:
        """The one that `ip` has, else the alias asked for, else the first free N from 0. "" where the name is too long
        for any alias, and for IPv6, which has none.
        """
        if is_ipv6(ip):
            return ""
        if ip in self._of:
            return self._of[ip]
        wished = f"{self._device}:{alias}"
        if not alias or len(wished) > MAX_LABEL or wished in self._taken:
            while (wished := f"{self._device}:{self._free}") in self._taken:
                self._free += 1
            if len(wished) > MAX_LABEL:
                return ""
        self._taken.add(wished)
        self._of[ip] = wished
        return wished


def resolve(
    wanted: Address,
    links: Mapping[int, Link],
    names: Mapping[str, Link],
    own: Mapping[int, Sequence[HostAddress]],
    labels: Mapping[int, Labels],
) -> Resolved | Refused:
    """Device and prefix as written, else from the interface whose base address shares a subnet with the address.

    `own`: by interface, its settled addresses none of which is a virtual IP of the cluster. Where several interfaces
    fit: the longest prefix, then one that is up, then the lowest index. Codes: address-no-device, address-no-subnet,
    address-no-prefix, address-device-down, address-on-port.
    """
    named, _, alias = (wanted.device or "").partition(":")
    link: Link | None
    if named:
        link = names.get(named)
        if link is None:
            return _no_device(named, links.values())
        base = _base(wanted.ip, own[link.index], links)
    else:
        every = [a for index, there in own.items() for a in there if not links[index].loopback]
        base = _base(wanted.ip, every, links)
        if base is None:
            bases = _bases(wanted.ip, every)
            return Refused("address-no-subnet", (*_example(wanted.ip), ("subnets", _subnets(bases, links))))
        link = links[base.ifindex]
    there = _bases(wanted.ip, own[link.index])
    prefix = wanted.prefix if wanted.prefix is not None else base.prefix if base else None
    if prefix is None:
        subnets = _subnets(there, links)
        return Refused("address-no-prefix", (*_example(wanted.ip), ("device", link.name), ("subnets", subnets)))
    if not link.up:
        return Refused("address-device-down", (("ip", wanted.ip), ("device", link.name)))
    if link.port_of:
        whole = links[link.port_of].name if link.port_of in links else "its bridge"
        return Refused("address-on-port", (("ip", wanted.ip), ("device", link.name), ("whole", whole)))
    first = base or min(there, key=lambda a: (not is_link_local(a.ip), a.secondary), default=None)
    return Resolved(
        ifindex=link.index,
        device=link.name,
        ip=wanted.ip,
        prefix=prefix,
        broadcast=wanted.broadcast or broadcast(wanted.ip, prefix),
        label=labels[link.index].give(wanted.ip, alias),
        base=first.ip if first else "",
    )


@functools.lru_cache(_REMEMBERED)
def broadcast(ip: str, prefix: int) -> str:
    """The highest address of the subnet; none for /31 and /32, nor for IPv6."""
    return "" if is_ipv6(ip) or prefix > 30 else str(network(ip, prefix).broadcast_address)


def dependents(gone: Iterable[HostAddress], have: Iterable[HostAddress]) -> list[HostAddress]:
    """The addresses the kernel takes along when `gone` are deleted and nothing is promoted; none of IPv6."""
    leaving = set(gone)
    subnets = {(a.ifindex, a.prefix, a.network) for a in leaving if not (a.secondary or is_ipv6(a.ip))}
    return [
        a for a in have if subnets and a.secondary and a not in leaving and (a.ifindex, a.prefix, a.network) in subnets
    ]


def _bases(ip: str, own: Iterable[HostAddress]) -> list[HostAddress]:
    """Those that may decide where `ip` goes."""
    return [a for a in own if is_ipv6(a.ip) is is_ipv6(ip) and a.ip != ip]


def _base(ip: str, own: Iterable[HostAddress], links: Mapping[int, Link]) -> HostAddress | None:
    address = _parsed(ip)
    fitting = [a for a in _bases(ip, own) if a.prefix < address.max_prefixlen and address in a.network]
    return min(fitting, key=lambda a: (-a.prefix, not links[a.ifindex].up, a.ifindex, a.secondary), default=None)


def meant(named: str, names: Iterable[str]) -> str:
    """The device that was most likely meant by a name that no device has, "" where it looks like no typing error: one
    that differs in its number only (br7 beside br0) is another device, which may come later.
    """
    others = [name for name in names if name.rstrip(_DIGITS) != named.rstrip(_DIGITS)]
    return next(iter(difflib.get_close_matches(named, others, n=1, cutoff=0.5)), "")


def _no_device(named: str, links: Iterable[Link]) -> Refused:
    names = [link.name for link in links if not link.loopback]
    near = meant(named, names)
    return Refused(
        "address-no-device-near" if near else "address-no-device",
        (("device", named), ("near", near), ("have", some(names))),
    )


def _example(ip: str) -> tuple[tuple[str, str], ...]:
    return ("ip", ip), ("bits", "64" if is_ipv6(ip) else "24")


def _subnets(bases: Iterable[HostAddress], links: Mapping[int, Link]) -> str:
    there = [a for a in bases if not links[a.ifindex].loopback and not is_link_local(a.ip)]
    return some([f"{a.network} on {links[a.ifindex].name}" for a in there])


def some(names: Sequence[str], most: int = 8) -> str:
    """The first few, for a sentence."""
    shown = ", ".join(names[:most])
    return (shown + ", ..." if len(names) > most else shown) or "none"
