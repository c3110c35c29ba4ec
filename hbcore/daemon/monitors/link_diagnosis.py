"""Why a link is silent: one cause each, from what pulse met on it and what this host says of its device.

Owns the order in which causes are believed: what is wrong here comes before what may be wrong elsewhere.
Invariant: only looks, and at the packet filter only for a link from which nothing comes in. Must not judge the peer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from ipaddress import ip_address

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.daemon.api.status import Extra
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.firewall import inspect_nftables
from hbcore.host.firewall.inspect_nftables import SimulatedPacket
from hbcore.host.net.vip import VipManager
from hbcore.host.net.vip_placement import HostInterface as Interface
from hbcore.model.config import SECOND, LinkConfig, Media

FILTER_NS = 10 * SECOND  # how long what the packet filter said is believed
SIX = (Media.MCAST6, Media.UCAST6)
BEST = ("up", "late", "one-way", "down")
Cause = tuple[str, Mapping[str, str]]  # a code for words, and its arguments


class LinkCauses(Struct):
    """Remembers nothing but what the packet filter said."""

    links: tuple[LinkConfig, ...]
    addresses: VipManager
    _filter: dict[SimulatedPacket, Cause] = field(default_factory=dict)
    _filtered_ns: int = 0

    async def look(self, state: EngineState, met: Extra) -> dict[str, Cause]:
        """A cause for every link that is up to no other node, as far as there is one. `met`: what pulse said."""
        now, timing = clock.now_ns(), state.config.timing
        seen = [
            {name: path.state(now, timing, state.lease) for name, path in peer.links.items() if name not in met.own}
            for peer in state.peers.values()
        ]
        states = {name: min((one[name] for one in seen), key=BEST.index) for name in seen[0]}
        silent = [link for link in self.links if states.get(link.name, "up") != "up"]
        interfaces = {i.name: i for i in (await self.addresses.read_interfaces()).interfaces} if silent else {}
        names = {i.index: i.name for i in interfaces.values()}
        found: dict[str, Cause] = {}
        for link in silent:
            trouble = met.troubles.get(link.name, ("", {}))
            cause = _at_hand(link, interfaces.get(link.device), names, trouble)
            if cause is None and states[link.name] == "down":
                cause = met.refused.get(link.name) or await self._nothing_comes(link)
                if trouble[0] and not cause[0].startswith("link-rule"):
                    cause = trouble
            if cause is not None:
                found[link.name] = cause
        return found

    async def _nothing_comes(self, link: LinkConfig) -> Cause:
        if not link.is_network:
            return "link-line-silent", {"device": link.device, "baud": str(link.baud)}
        if link.is_unicast and not ip_address(link.target).is_link_local:
            subnets = [
                address.network for address in (await self.addresses.read_interfaces()).get_base_addresses(link.device)
            ]
            if not any(ip_address(link.target) in subnet for subnet in subnets):
                listed = ", ".join(dict.fromkeys(map(str, subnets))) or "-"
                return "link-not-on-device", {"target": link.target, "device": link.device, "subnets": listed}
        return await self._filtered(link)

    async def _filtered(self, link: LinkConfig) -> Cause:
        """Whether the packet filter here is at fault, asked every now and then."""
        now = clock.now_ns()
        if now - self._filtered_ns >= FILTER_NS:
            self._filter.clear()
            self._filtered_ns = now
        source, target = (link.target, "") if link.is_unicast else ("", link.target)
        asked = SimulatedPacket("in", link.device, link.port, link.media in SIX, source, target)
        if asked not in self._filter:
            rules = await inspect_nftables.read_ruleset()
            self._filter[asked] = await asyncio.to_thread(_ruled, asked, rules)  # thousands of rules take a while
        return self._filter[asked]


def _at_hand(link: LinkConfig, interface: Interface | None, names: Mapping[int, str], trouble: Cause) -> Cause | None:
    """What is wrong here for all to see. One that the kernel does not let send (EPERM) meets a rule, most likely."""
    if link.is_network and interface is not None:
        if not interface.up:
            return "link-device-off", {"device": link.device}
        if not interface.carrier:
            return "link-no-carrier", {"device": link.device}
        if interface.master_index:
            return "link-on-port", {"device": link.device, "whole": names.get(interface.master_index, "its bridge")}
    return trouble if trouble[0] not in ("", "link-send-failed") else None


def _ruled(asked: SimulatedPacket, rules: list[dict[str, object]] | None) -> Cause:
    args = {"device": asked.device, "port": str(asked.port)}
    if rules is None:
        return "link-none-comes", args
    leaving = replace(asked, direction="out", source="", destination=asked.source or asked.destination)
    for packet, code in ((asked, "link-rule-in"), (leaving, "link-rule-out")):
        if ruled := inspect_nftables.find_dropping_chain(rules, packet):
            return code if ruled.certain else f"{code}-perhaps", {**args, "chain": ruled.chain}
    return "link-none-comes-unfiltered", args
