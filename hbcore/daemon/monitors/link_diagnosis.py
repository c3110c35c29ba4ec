"""Find the most likely cause for each silent link, from pulse's errors and the state of the host.

Definite local faults take precedence over possible remote ones. The diagnosis is read-only and does not affect the
state of any peer. The firewall is inspected only for a link that receives nothing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from ipaddress import ip_address
from typing import Protocol

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.firewall import inspect_nftables
from hbcore.host.firewall.inspect_nftables import SimulatedPacket
from hbcore.host.net.vip import VipManager
from hbcore.host.vip_placement import HostInterface as Interface
from hbcore.model.config import SECOND, LinkConfig, Media

FIREWALL_CACHE_NS = 10 * SECOND  # how long the result of a firewall inspection is reused
IPV6_MEDIA = (Media.MCAST6, Media.UCAST6)
STATES_BEST_FIRST = ("up", "late", "one-way", "down")
LinkCause = tuple[str, Mapping[str, str]]  # message code and its arguments


class LinkInputs(Protocol):
    """What pulse has reported about the links: their errors, rejected traffic, and those that lead to this node."""

    link_errors: Mapping[str, LinkCause]
    rejected: Mapping[str, LinkCause]
    own_links: tuple[str, ...]


class LinkDiagnoser(Struct):
    """A helper that finds out why heartbeat links are not working. Its only state is a cache of firewall checks."""

    links: tuple[LinkConfig, ...]
    addresses: VipManager
    _firewall_cache: dict[SimulatedPacket, LinkCause] = field(default_factory=dict)
    _cached_ns: int = 0

    async def diagnose(self, state: EngineState, inputs: LinkInputs) -> dict[str, LinkCause]:
        """Return the likely cause, by link name, for each heartbeat link that works with none of the peers.

        A link is omitted if no cause is found.
        """
        now = clock.now_ns()
        timing = state.config.timing
        peer_states = [
            {
                name: link.state(now, timing, state.lease)
                for name, link in peer.links.items()
                if name not in inputs.own_links
            }
            for peer in state.peers.values()
        ]
        states = {
            name: min((by_link[name] for by_link in peer_states), key=STATES_BEST_FIRST.index)
            for name in peer_states[0]
        }
        silent = [link for link in self.links if states.get(link.name, "up") != "up"]
        interfaces = {i.name: i for i in (await self.addresses.read_interfaces()).interfaces} if silent else {}
        names = {i.index: i.name for i in interfaces.values()}
        causes: dict[str, LinkCause] = {}
        for link in silent:
            error = inputs.link_errors.get(link.name, ("", {}))
            cause = _find_local_cause(link, interfaces.get(link.device), names, error)
            if cause is None and states[link.name] == "down":
                cause = inputs.rejected.get(link.name) or await self._diagnose_silence(link)
                if error[0] and not cause[0].startswith("link-firewall"):
                    cause = error
            if cause is not None:
                causes[link.name] = cause
        return causes

    async def _diagnose_silence(self, link: LinkConfig) -> LinkCause:
        if not link.is_network:
            return "link-serial-no-data", {"device": link.device, "baud": str(link.baud)}
        if link.is_unicast and not ip_address(link.target).is_link_local:
            subnets = [
                address.network for address in (await self.addresses.read_interfaces()).get_base_addresses(link.device)
            ]
            if not any(ip_address(link.target) in subnet for subnet in subnets):
                listed = ", ".join(dict.fromkeys(map(str, subnets))) or "-"
                return "link-wrong-subnet", {"target": link.target, "device": link.device, "subnets": listed}
        return await self._check_firewall(link)

    async def _check_firewall(self, link: LinkConfig) -> LinkCause:
        """Return a message code and arguments that tell whether the local firewall drops the link's packets.

        They name the chain that does so, if any. Results are cached.
        """
        now = clock.now_ns()
        if now - self._cached_ns >= FIREWALL_CACHE_NS:
            self._firewall_cache.clear()
            self._cached_ns = now
        source, target = (link.target, "") if link.is_unicast else ("", link.target)
        packet = SimulatedPacket("in", link.device, link.port, link.media in IPV6_MEDIA, source, target)
        if packet not in self._firewall_cache:
            rules = await inspect_nftables.read_ruleset()
            # In a thread, because evaluating thousands of rules is slow.
            self._firewall_cache[packet] = await asyncio.to_thread(_find_firewall_cause, packet, rules)
        return self._firewall_cache[packet]


def _find_local_cause(
    link: LinkConfig, interface: Interface | None, names: Mapping[int, str], error: LinkCause
) -> LinkCause | None:
    """Return an evident local fault of the link, or None.

    A failed send does not count: it is most likely an EPERM from a firewall rule, which is diagnosed later.
    """
    if link.is_network and interface is not None:
        if not interface.up:
            return "link-interface-down", {"device": link.device}
        if not interface.carrier:
            return "link-no-carrier", {"device": link.device}
        if interface.master_index:
            return "link-on-member-interface", {
                "device": link.device,
                "master": names.get(interface.master_index, "its bridge"),
            }
    return error if error[0] not in ("", "link-send-failed") else None


def _find_firewall_cause(inbound: SimulatedPacket, rules: list[dict[str, object]] | None) -> LinkCause:
    args = {"device": inbound.device, "port": str(inbound.port)}
    if rules is None:
        return "link-nothing-received", args
    outbound = replace(inbound, direction="out", source="", destination=inbound.source or inbound.destination)
    for packet, code in ((inbound, "link-firewall-in"), (outbound, "link-firewall-out")):
        if verdict := inspect_nftables.find_dropping_chain(rules, packet):
            return code if verdict.certain else f"{code}-possible", {**args, "chain": verdict.chain}
    return "link-nothing-received-unfiltered", args
