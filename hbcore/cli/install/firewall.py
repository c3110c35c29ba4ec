"""`hbctl firewall`: the rules that let the other nodes of a configuration in, in the language of each firewall.

Owns which packets those are: heartbeats, and the connections between daemons (hbcore.tunnel) to the same ports by TCP.
And what must come in beside them: with multicast the switch's question who is in a group
(it forgets who never hears it), with IPv6 neighbour discovery, which no connection is known for. The answers of ping
nodes need nothing: each of these firewalls lets answers in, or the machine could not even ask for a name. Invariant:
exactly the ports, groups and peers that ha.cf names on their interfaces, and nothing is changed here. Must not know
which firewall runs.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable, Sequence
from ipaddress import ip_address
from pathlib import Path

from hbcore.admin.load_config import load_valid_config
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.host.firewall.inspect_nftables import SimulatedPacket
from hbcore.host.net.procfs_net import list_local_addresses
from hbcore.links.sockets import get_broadcast_address
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Media

SIX = (Media.MCAST6, Media.UCAST6)
DISCOVERY = ("neighbour-solicitation", "neighbour-advertisement")  # RFC 4861
MLD_QUERY = "130"  # RFC 3810; iptables has no name for it


def firewall(args: argparse.Namespace) -> int:
    """Raises ControlError where the files are wrong."""
    config, _, _ = load_valid_config(Path(args.config), "firewall")
    wanted = openings(config, list_local_addresses())
    if args.json:
        put_json({name: commands(wanted) for name, commands in KINDS.items()})
        return 0
    lines = []
    for name, commands in KINDS.items():
        lines += [f"# {format_message(f'firewall-{name}')}", *commands(wanted), ""]
    put_lines(lines[:-1] if wanted else [f"# {format_message('firewall-nothing')}"])
    return 0


def openings(config: ClusterConfig, own: set[str]) -> list[SimulatedPacket]:
    """The heartbeats that come in from others by a network, then their connections. `own`: addresses of this machine; a
    ucast line that names one leads to us. A broadcast's `target` is "" where its device has no address now.
    """
    found, connections = [], []
    for link in (one for one in config.links if one.is_network and one.target not in own):
        six = link.media in SIX
        source = link.target if link.is_unicast else ""
        connections.append(SimulatedPacket("in", link.device, link.port, six, source, protocol="tcp"))
        if link.is_unicast:
            found.append(SimulatedPacket("in", link.device, link.port, six, source))
        else:
            found.append(
                SimulatedPacket(
                    "in", link.device, link.port, six, destination=link.target or get_broadcast_address(link.device)
                )
            )
    return list(dict.fromkeys(found + connections))


def nftables(wanted: Sequence[SimulatedPacket]) -> list[str]:
    """Inserted, so that they stand before what drops."""
    rules = []
    for one in wanted:
        which = f"saddr {one.source}" if one.source else f"daddr {one.destination}" if one.destination else ""
        family = "ip6 " if one.ipv6 else "ip "
        rules.append(f'"{one.device}" {family + which + " " if which else ""}{one.protocol} dport {one.port}')
    rules += [f'"{device}" ip protocol igmp' for device in _joined(wanted, six=False)]
    rules += [f'"{device}" icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }}' for device in _six(wanted)]
    rules += [f'"{device}" icmpv6 type mld-listener-query' for device in _joined(wanted, six=True)]
    return [f"nft insert rule inet filter input iifname {rule} accept" for rule in dict.fromkeys(rules)]


def iptables(wanted: Sequence[SimulatedPacket]) -> list[str]:
    rules = []
    for one in wanted:
        which = f" -s {one.source}" if one.source else f" -d {one.destination}" if one.destination else ""
        rules.append((one.ipv6, f"{one.device}{which} -p {one.protocol} --dport {one.port}"))
    rules += [(False, f"{device} -p igmp") for device in _joined(wanted, six=False)]
    icmp = [(device, kind) for device in _six(wanted) for kind in DISCOVERY]
    icmp += [(device, MLD_QUERY) for device in _joined(wanted, six=True)]
    rules += [(True, f"{device} -p icmpv6 --icmpv6-type {kind}") for device, kind in icmp]
    return [f"{'ip6tables' if six else 'iptables'} -I INPUT -i {rule} -j ACCEPT" for six, rule in rules]


def firewalld(wanted: Sequence[SimulatedPacket]) -> list[str]:
    """firewalld has zones where others have interfaces; the default zone's, unless --zone is added. Most of its zones
    let all of ICMPv6 in, and it has no name for a part of it that we need.
    """
    rules = []
    for one in wanted:
        which = f'source address="{one.source}" ' if one.source else ""
        which += f'destination address="{one.destination}" ' if one.destination else ""
        family = "ipv6" if one.ipv6 else "ipv4"
        rules.append(
            f'rich-rule=\'rule family="{family}" {which}port port="{one.port}" protocol="{one.protocol}" accept\''
        )
    rules += ["protocol=igmp"] if _joined(wanted, six=False) else []
    rules += ["protocol=ipv6-icmp"] if _six(wanted) else []
    lines = [f"firewall-cmd --permanent --add-{rule}" for rule in dict.fromkeys(rules)]
    return [*lines, "firewall-cmd --reload"] if lines else []


def ufw(wanted: Sequence[SimulatedPacket]) -> list[str]:
    """Its own rules (before6.rules) let neighbour discovery and MLD in."""
    rules = []
    for one in wanted:
        which = f"from {one.source} to any" if one.source else f"to {one.destination or 'any'}"
        rules.append(f"{one.device} {which} port {one.port} proto {one.protocol}")
    rules += [f"{device} to 224.0.0.0/4 proto igmp" for device in _joined(wanted, six=False)]
    return [f"ufw allow in on {rule}" for rule in dict.fromkeys(rules)]


def _joined(wanted: Sequence[SimulatedPacket], *, six: bool) -> list[str]:
    """Devices on which groups of this family are joined."""
    groups = (one for one in wanted if one.destination and ip_address(one.destination).is_multicast)
    return list(dict.fromkeys(one.device for one in groups if one.ipv6 is six))


def _six(wanted: Sequence[SimulatedPacket]) -> list[str]:
    return list(dict.fromkeys(one.device for one in wanted if one.ipv6))


KINDS: dict[str, Callable[[Sequence[SimulatedPacket]], list[str]]] = {
    "nftables": nftables, "iptables": iptables, "firewalld": firewalld, "ufw": ufw,
}  # fmt: skip
