"""Build the nftables, iptables, firewalld and ufw rules that allow cluster traffic.

The rules cover exactly the interfaces, ports, multicast groups and peers in ha.cf. They allow:

- Heartbeats over UDP, and connections between daemons (`hbcore.tunnel`) to the same ports over TCP.
- IGMP and MLD queries for multicast links. A switch drops the membership of a host that does not answer them.
- Neighbor discovery for IPv6 links, which connection tracking does not cover.

Replies from ping nodes need no rule: each of these firewalls accepts replies, or even DNS would fail. Nothing here
changes the firewall.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_address

from hbcore.host.firewall.inspect_nftables import SimulatedPacket, list_dropping_chains
from hbcore.links.sockets import get_broadcast_address
from hbcore.model.config import ClusterConfig, Media

DEFAULT_CHAIN = "inet filter input"  # as in Debian's /etc/nftables.conf
IPTABLES_CHAINS = (" INPUT", " PREROUTING")  # iptables may fail to read a rule that nft has added to them
FIREWALLD_TABLE = "firewalld"  # firewalld rewrites it on every reload
IPV6_MEDIA = (Media.MCAST6, Media.UCAST6)
NDP_TYPES = ("neighbour-solicitation", "neighbour-advertisement")  # RFC 4861
MLD_QUERY = "130"  # RFC 3810; iptables has no name for it


def list_required_packets(config: ClusterConfig, local_ips: set[str]) -> list[SimulatedPacket]:
    """Return the inbound packets that the firewall must accept: heartbeats first, then TCP connections.

    The `destination` of a broadcast is "" if its interface currently has no address.

    Args:
        config: The cluster configuration.
        local_ips: This host's addresses. A ucast line that names one of them is for the peers, and is skipped.
    """
    heartbeats = []
    connections = []
    for link in (candidate for candidate in config.links if candidate.is_network and candidate.target not in local_ips):
        ipv6 = link.media in IPV6_MEDIA
        source = link.target if link.is_unicast else ""
        connections.append(SimulatedPacket("in", link.device, link.port, ipv6, source, protocol="tcp"))
        if link.is_unicast:
            heartbeats.append(SimulatedPacket("in", link.device, link.port, ipv6, source))
        else:
            heartbeats.append(
                SimulatedPacket(
                    "in", link.device, link.port, ipv6, destination=link.target or get_broadcast_address(link.device)
                )
            )
    return list(dict.fromkeys(heartbeats + connections))


def format_nftables(packets: Sequence[SimulatedPacket], ruleset: Sequence[dict[str, object]] = ()) -> list[str]:
    """Return nft commands. They insert the rules, so that these precede any rule that drops.

    An accept does not override a drop in another base chain (nft(8)), so the rules go into the chains of `ruleset` that
    drop one of the packets. If none does, they go into `DEFAULT_CHAIN`.
    """
    dropping = dict.fromkeys(drop.chain for packet in packets for drop in list_dropping_chains(ruleset, packet))
    chains = [chain for chain in dropping if not _is_managed_by_other_tool(chain)]
    commands = []
    for chain in chains or [DEFAULT_CHAIN]:
        family = chain.partition(" ")[0]
        matching = [packet for packet in packets if family in ("inet", "ip6" if packet.ipv6 else "ip")]
        commands += [f"nft insert rule {chain} iifname {rule} accept" for rule in _list_nftables_matches(matching)]
    return commands


def _is_managed_by_other_tool(chain: str) -> bool:
    """True if a chain, named as in `DropVerdict`, belongs to firewalld or iptables."""
    family, table = chain.split()[:2]
    return table == FIREWALLD_TABLE or (family != "inet" and chain.endswith(IPTABLES_CHAINS))


def _list_nftables_matches(packets: Sequence[SimulatedPacket]) -> list[str]:
    rules = []
    for packet in packets:
        family = "ip6" if packet.ipv6 else "ip"
        match = ""
        if packet.source:
            match = f" {family} saddr {packet.source}"
        elif packet.destination:
            match = f" {family} daddr {packet.destination}"
        rules.append(f'"{packet.device}"{match} {packet.protocol} dport {packet.port}')
    rules += [f'"{device}" ip protocol igmp' for device in _list_multicast_devices(packets, ipv6=False)]
    rules += [
        f'"{device}" icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }}'
        for device in _list_ipv6_devices(packets)
    ]
    rules += [f'"{device}" icmpv6 type mld-listener-query' for device in _list_multicast_devices(packets, ipv6=True)]
    return list(dict.fromkeys(rules))


def format_iptables(packets: Sequence[SimulatedPacket]) -> list[str]:
    """Return iptables and ip6tables commands."""
    rules = []
    for packet in packets:
        match = ""
        if packet.source:
            match = f" -s {packet.source}"
        elif packet.destination:
            match = f" -d {packet.destination}"
        rules.append((packet.ipv6, f"{packet.device}{match} -p {packet.protocol} --dport {packet.port}"))
    rules += [(False, f"{device} -p igmp") for device in _list_multicast_devices(packets, ipv6=False)]
    icmp = [(device, kind) for device in _list_ipv6_devices(packets) for kind in NDP_TYPES]
    icmp += [(device, MLD_QUERY) for device in _list_multicast_devices(packets, ipv6=True)]
    rules += [(True, f"{device} -p icmpv6 --icmpv6-type {kind}") for device, kind in icmp]
    return [f"{'ip6tables' if ipv6 else 'iptables'} -I INPUT -i {rule} -j ACCEPT" for ipv6, rule in rules]


def format_firewalld(packets: Sequence[SimulatedPacket]) -> list[str]:
    """Return firewall-cmd commands.

    firewalld filters by zone rather than by interface; the commands apply to the default zone unless the user adds
    --zone. They allow all of ICMPv6, as most zones already do, because firewalld has no name for some of the required
    types.
    """
    rules = []
    for packet in packets:
        match = f'source address="{packet.source}" ' if packet.source else ""
        match += f'destination address="{packet.destination}" ' if packet.destination else ""
        family = "ipv6" if packet.ipv6 else "ipv4"
        rules.append(
            f'rich-rule=\'rule family="{family}" {match}port port="{packet.port}" protocol="{packet.protocol}" accept\''
        )
    rules += ["protocol=igmp"] if _list_multicast_devices(packets, ipv6=False) else []
    rules += ["protocol=ipv6-icmp"] if _list_ipv6_devices(packets) else []
    lines = [f"firewall-cmd --permanent --add-{rule}" for rule in dict.fromkeys(rules)]
    return [*lines, "firewall-cmd --reload"] if lines else []


def format_ufw(packets: Sequence[SimulatedPacket]) -> list[str]:
    """Return ufw commands. Its built-in before6.rules already allow neighbor discovery and MLD."""
    rules = []
    for packet in packets:
        match = f"from {packet.source} to any" if packet.source else f"to {packet.destination or 'any'}"
        rules.append(f"{packet.device} {match} port {packet.port} proto {packet.protocol}")
    rules += [f"{device} to 224.0.0.0/4 proto igmp" for device in _list_multicast_devices(packets, ipv6=False)]
    return [f"ufw allow in on {rule}" for rule in dict.fromkeys(rules)]


def _list_multicast_devices(packets: Sequence[SimulatedPacket], *, ipv6: bool) -> list[str]:
    """Return the interfaces that join multicast groups of the given address family."""
    multicast = (packet for packet in packets if packet.destination and ip_address(packet.destination).is_multicast)
    return list(dict.fromkeys(packet.device for packet in multicast if packet.ipv6 is ipv6))


def _list_ipv6_devices(packets: Sequence[SimulatedPacket]) -> list[str]:
    return list(dict.fromkeys(packet.device for packet in packets if packet.ipv6))


def format_rules(packets: Sequence[SimulatedPacket], ruleset: Sequence[dict[str, object]] = ()) -> dict[str, list[str]]:
    """Return the commands for each firewall, by its name. `ruleset` is this host's, from `read_ruleset`."""
    return {
        "nftables": format_nftables(packets, ruleset),
        "iptables": format_iptables(packets),
        "firewalld": format_firewalld(packets),
        "ufw": format_ufw(packets),
    }
