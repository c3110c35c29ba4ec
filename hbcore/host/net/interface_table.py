"""The host's interfaces and addresses as they were at one moment, and the questions that they answer.

Owns those answers. Invariant: what is asked of one look agrees with itself; a question about one address takes as long
on a host that has hundreds; nothing here asks the kernel. Must not know why an address is wanted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from hbcore.host.net import vip_placement
from hbcore.host.net.vip_placement import HostAddress, Labels, Link, Refused, Resolved
from hbcore.model.config import Address
from hbcore.model.heartbeat import MAX_MACS, InterfaceInfo


class Tables:
    """`vips`: every virtual IP of the configuration, none of which is a base address. `at_ns`: when it was looked."""

    def __init__(self, links: list[Link], have: list[HostAddress], vips: Collection[str], at_ns: int = 0) -> None:
        self.links = links
        self.have = have
        self.vips = vips
        self.at_ns = at_ns
        self.by_index = {link.index: link for link in links}
        self._by_name = {link.name: link for link in links}
        self._by_ip: dict[str, list[HostAddress]] = {}
        self._own: dict[int, list[HostAddress]] = {link.index: [] for link in links}
        self._labels = {link.index: Labels(link.name) for link in links}
        self._places: dict[Address, Resolved | Refused] = {}
        for one in have:
            self._by_ip.setdefault(one.ip, []).append(one)
            if one.ifindex in self.by_index:  # an interface may have come since they were listed
                self._labels[one.ifindex].take(one)
                if one.ip not in vips and one.settled:
                    self._own[one.ifindex].append(one)

    def resolve(self, wanted: Address) -> Resolved | Refused:
        """Where `wanted` belongs now; see placing.resolve for the rules and codes."""
        if wanted not in self._places:
            self._places[wanted] = vip_placement.resolve(wanted, self.by_index, self._by_name, self._own, self._labels)
        return self._places[wanted]

    def instances(self, ip: str, device: str = "") -> list[HostAddress]:
        """Where the host has `ip`. A loopback does not count: there it serves a director's real server, not clients.
        Nor does another interface than `device` for a link-local address: there it is another address.
        """
        found = self._by_ip.get(ip, [])
        alone = bool(found) and vip_placement.is_link_local(ip)
        links = ((a, self.by_index.get(a.ifindex)) for a in found)
        return [a for a, link in links if link is None or not (link.loopback or (alone and link.name != device))]

    def device(self, ifindex: int) -> str:
        """Its name; "" where it came after the interfaces were listed."""
        return self.by_index[ifindex].name if ifindex in self.by_index else ""

    def base(self, device: str) -> Resolved | None:
        """Our own first address on a device, as a place; None where the device or such an address is missing."""
        own = self.own(device)
        if not own or self._by_name[device].port_of:
            return None
        first = own[0]
        broadcast = vip_placement.broadcast(first.ip, first.prefix)
        return Resolved(first.ifindex, device, first.ip, first.prefix, broadcast, "", first.ip)

    def own(self, device: str) -> list[HostAddress]:
        """All our own addresses on a device, those of IPv4 first, link-local ones last: who asks there asks as the
        first of its family.
        """
        link = self._by_name.get(device)
        own = self._own[link.index] if link else []
        return sorted(own, key=lambda a: (vip_placement.is_ipv6(a.ip), vip_placement.is_link_local(a.ip), a.secondary))

    @property
    def devices(self) -> frozenset[str]:
        return frozenset(self._by_name)

    @property
    def macs(self) -> frozenset[bytes]:
        return frozenset(link.mac for link in self.links if link.mac)

    def services(self, wanted: Iterable[Address], devices: Iterable[str] = ()) -> tuple[InterfaceInfo, ...]:
        """The interfaces those addresses belong on, then `devices`, each once, with its MAC and our base address: of
        IPv4 where it has any, which every version can ask for.
        """
        bases = {device: self.base(device) for device in self._by_name}
        found: dict[InterfaceInfo, None] = {}
        for place in map(self.resolve, wanted):
            if isinstance(place, Resolved) and vip_placement.is_ipv6(place.ip):
                place = bases[place.device] or place
            if isinstance(place, Resolved) and self.by_index[place.ifindex].mac:
                found[InterfaceInfo(self.by_index[place.ifindex].mac, place.base)] = None
        for base in map(bases.get, devices):
            if base is not None and self.by_index[base.ifindex].mac:
                found[InterfaceInfo(self.by_index[base.ifindex].mac, base.base)] = None
        return tuple(found)[:MAX_MACS]
