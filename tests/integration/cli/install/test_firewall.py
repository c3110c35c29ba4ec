"""Test that the rules of `hbctl system firewall` let each link type's heartbeats through a default-drop firewall.

The rules are loaded with the real tools in network namespaces, and judged by the packets that arrive.
"""

from __future__ import annotations

import json
import os
import re
import select
import shutil
import socket
import struct
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from hbcore.admin import firewall
from hbcore.host import clock
from hbcore.host.firewall.inspect_nftables import SimulatedPacket
from hbcore.links.ping import Pinger
from hbcore.model.config import ClusterConfig, LinkConfig, Media
from tests.support.forking import run_module
from tests.support.links.udp import (
    BCAST,
    GROUP,
    GROUP6,
    NamespacedLinks,
    add_ipv6,
    mcast,
    mcast6,
    open_links,
    receive_datagrams,
    send_datagram,
    stays_silent,
    ucast,
    ucast6,
)
from tests.support.net.netns import NetNamespace, in_namespace, namespace_pair
from tests.support.paths import ROOT
from tests.support.wait import until

pytestmark = pytest.mark.system

SERIAL_LINK = LinkConfig("ttyS0", Media.SERIAL, "/dev/ttyS0", "", 0, baud=19200)
LINK_PAIRS = {  # the links of node1 and node2, by link type
    "mcast": (mcast(), mcast()),
    "ucast": (ucast("10.0.0.2"), ucast("10.0.0.1")),
    "bcast": (BCAST, BCAST),
    "mcast6": (mcast6(), mcast6()),
    "ucast6": (ucast6("fd00::2"), ucast6("fd00::1")),
    "ucast6 of the link": (ucast6("fe80::2"), ucast6("fe80::1")),
}
DROP_RULESET = (
    "flush ruleset\ntable inet filter {{ chain input {{ type filter hook input priority 0; policy drop; {rules} }}; }}"
)
QUERY4 = bytes.fromhex("1101eefe00000000")  # IGMPv2 general query with a maximum response time of 0.1 s
QUERY6 = struct.pack("!BBHHH16sBBH", 130, 0, 0, 100, 0, bytes(16), 0, 0, 0)  # MLDv2 general query
ROUTER_ALERT = bytes.fromhex("0000050200000100")  # hop-by-hop option that a valid MLD query must carry
DISCOVERY = "{ nd-neighbor-solicit, nd-neighbor-advert }"


def required_packets(*links: LinkConfig, own: Sequence[str] = ()) -> list[SimulatedPacket]:
    return firewall.list_required_packets(ClusterConfig("test", ("node1", "node2"), links, (), ()), set(own))


# -- rule text ---------------------------------------------------------------------------------------------------------

ALL_PACKETS = [
    SimulatedPacket("in", "eth0", 694, False, destination=GROUP),
    SimulatedPacket("in", "eth0", 1694, False, source="10.0.0.2"),
    SimulatedPacket("in", "eth0", 694, False, destination="10.0.0.255"),
    SimulatedPacket("in", "eth1", 694, False),  # broadcast on an interface without an address
    SimulatedPacket("in", "eth0", 694, True, destination=GROUP6),
    SimulatedPacket("in", "eth1", 694, True, source="fd00::2"),
    SimulatedPacket("in", "eth0", 694, False, protocol="tcp"),
    SimulatedPacket("in", "eth1", 694, True, source="fd00::2", protocol="tcp"),
]


def test_rules_are_formatted_for_nftables_iptables_and_ufw() -> None:
    assert firewall.format_nftables(ALL_PACKETS) == [
        f'nft insert rule inet filter input iifname "eth0" ip daddr {GROUP} udp dport 694 accept',
        'nft insert rule inet filter input iifname "eth0" ip saddr 10.0.0.2 udp dport 1694 accept',
        'nft insert rule inet filter input iifname "eth0" ip daddr 10.0.0.255 udp dport 694 accept',
        'nft insert rule inet filter input iifname "eth1" udp dport 694 accept',
        f'nft insert rule inet filter input iifname "eth0" ip6 daddr {GROUP6} udp dport 694 accept',
        'nft insert rule inet filter input iifname "eth1" ip6 saddr fd00::2 udp dport 694 accept',
        'nft insert rule inet filter input iifname "eth0" tcp dport 694 accept',
        'nft insert rule inet filter input iifname "eth1" ip6 saddr fd00::2 tcp dport 694 accept',
        'nft insert rule inet filter input iifname "eth0" ip protocol igmp accept',
        f'nft insert rule inet filter input iifname "eth0" icmpv6 type {DISCOVERY} accept',
        f'nft insert rule inet filter input iifname "eth1" icmpv6 type {DISCOVERY} accept',
        'nft insert rule inet filter input iifname "eth0" icmpv6 type mld-listener-query accept',
    ]
    assert firewall.format_iptables(ALL_PACKETS) == [
        f"iptables -I INPUT -i eth0 -d {GROUP} -p udp --dport 694 -j ACCEPT",
        "iptables -I INPUT -i eth0 -s 10.0.0.2 -p udp --dport 1694 -j ACCEPT",
        "iptables -I INPUT -i eth0 -d 10.0.0.255 -p udp --dport 694 -j ACCEPT",
        "iptables -I INPUT -i eth1 -p udp --dport 694 -j ACCEPT",
        f"ip6tables -I INPUT -i eth0 -d {GROUP6} -p udp --dport 694 -j ACCEPT",
        "ip6tables -I INPUT -i eth1 -s fd00::2 -p udp --dport 694 -j ACCEPT",
        "iptables -I INPUT -i eth0 -p tcp --dport 694 -j ACCEPT",
        "ip6tables -I INPUT -i eth1 -s fd00::2 -p tcp --dport 694 -j ACCEPT",
        "iptables -I INPUT -i eth0 -p igmp -j ACCEPT",
        "ip6tables -I INPUT -i eth0 -p icmpv6 --icmpv6-type neighbour-solicitation -j ACCEPT",
        "ip6tables -I INPUT -i eth0 -p icmpv6 --icmpv6-type neighbour-advertisement -j ACCEPT",
        "ip6tables -I INPUT -i eth1 -p icmpv6 --icmpv6-type neighbour-solicitation -j ACCEPT",
        "ip6tables -I INPUT -i eth1 -p icmpv6 --icmpv6-type neighbour-advertisement -j ACCEPT",
        "ip6tables -I INPUT -i eth0 -p icmpv6 --icmpv6-type 130 -j ACCEPT",
    ]
    assert firewall.format_ufw(ALL_PACKETS) == [
        f"ufw allow in on eth0 to {GROUP} port 694 proto udp",
        "ufw allow in on eth0 from 10.0.0.2 to any port 1694 proto udp",
        "ufw allow in on eth0 to 10.0.0.255 port 694 proto udp",
        "ufw allow in on eth1 to any port 694 proto udp",
        f"ufw allow in on eth0 to {GROUP6} port 694 proto udp",
        "ufw allow in on eth1 from fd00::2 to any port 694 proto udp",
        "ufw allow in on eth0 to any port 694 proto tcp",
        "ufw allow in on eth1 from fd00::2 to any port 694 proto tcp",
        "ufw allow in on eth0 to 224.0.0.0/4 proto igmp",
    ]


def test_firewalld_rich_rules_follow_the_grammar() -> None:
    """firewalld.richlanguage(5) gives the order: rule, family, source, destination, one element, action."""
    *lines, igmp, icmp, reload = firewall.format_firewalld(ALL_PACKETS)
    rich = re.compile(
        r"firewall-cmd --permanent --add-rich-rule='"
        r'rule family="(ipv4|ipv6)"( source address="([^"]+)")?( destination address="([^"]+)")?'
        r' port port="(\d+)" protocol="(udp|tcp)" accept\'$'
    )
    fields = [match.group(1, 3, 5, 6, 7) for line in lines if (match := rich.match(line))]
    assert fields == [
        ("ipv4", None, GROUP, "694", "udp"),
        ("ipv4", "10.0.0.2", None, "1694", "udp"),
        ("ipv4", None, "10.0.0.255", "694", "udp"),
        ("ipv4", None, None, "694", "udp"),
        ("ipv6", None, GROUP6, "694", "udp"),
        ("ipv6", "fd00::2", None, "694", "udp"),
        ("ipv4", None, None, "694", "tcp"),
        ("ipv6", "fd00::2", None, "694", "tcp"),
    ]
    assert igmp == "firewall-cmd --permanent --add-protocol=igmp"
    assert icmp == "firewall-cmd --permanent --add-protocol=ipv6-icmp"
    assert reload == "firewall-cmd --reload"


def test_rules_allow_only_what_the_link_type_needs() -> None:
    rules = str(firewall.format_rules(required_packets(ucast("10.0.0.2"))))
    assert "10.0.0.2" in rules and "igmp" not in rules and "icmp" not in rules and "ip6" not in rules
    rules = str(firewall.format_rules(required_packets(ucast6("fd00::2"))))
    assert "fd00::2" in rules and "mld" not in rules and "130" not in rules and "igmp" not in rules
    assert required_packets(ucast("10.0.0.1"), own=["10.0.0.1"]) == required_packets(SERIAL_LINK) == []
    assert not any(firewall.format_rules([]).values())


# -- packet filtering --------------------------------------------------------------------------------------------------


def dual_stack_pair() -> tuple[NetNamespace, NetNamespace]:
    a, b = namespace_pair()
    add_ipv6(a, 1)
    add_ipv6(b, 2)
    return a, b


def drop_input_nftables(net: NetNamespace, rules: str = "") -> None:
    with net:
        subprocess.run(["nft", "-f", "-"], input=DROP_RULESET.format(rules=rules), text=True, check=True)


def drop_input_iptables(net: NetNamespace, kind: str) -> None:
    with net:
        for family in ("ip", "ip6"):
            subprocess.run([f"{family}tables-{kind}", "-P", "INPUT", "DROP"], check=True)


def run_commands(net: NetNamespace, lines: Sequence[str], kind: str = "") -> None:
    """Run firewall commands in a shell, using the iptables variant `kind` if it is given."""
    with net:
        for line in lines:
            subprocess.run(["sh", "-ec", re.sub(r"^(ip6?tables)", rf"\1-{kind}", line) if kind else line], check=True)


def flush_neighbors(*nets: NetNamespace) -> None:
    """Flush the IPv6 neighbor caches to force neighbor discovery."""
    for net in nets:
        with net:
            subprocess.run(["ip", "-6", "neigh", "flush", "dev", "eth0"], check=True)


def each_link_type() -> Iterator[
    tuple[NetNamespace, NetNamespace, NamespacedLinks, NamespacedLinks, list[SimulatedPacket]]
]:
    """For each link type, yield two namespaces, their links, and the packets that node2 must accept."""
    for name, (link1, link2) in LINK_PAIRS.items():
        a, b = dual_stack_pair()
        node1, node2 = open_links(a, link1), open_links(b, link2)
        with b:
            packets = required_packets(link2)
        yield a, b, node1, node2, packets
        print(name, "passed")
        node1.close()
        node2.close()


def heartbeat_passes(a: NetNamespace, b: NetNamespace, node1: NamespacedLinks, node2: NamespacedLinks) -> bool:
    """True if a heartbeat arrives, starting with empty neighbor caches. Also sends a stray datagram to port 695."""
    flush_neighbors(a, b)
    node1.send(b"beat")
    ready, _, _ = select.select([node2.fileno()], [], [], 0.3)
    send_datagram(a, b"stray", "10.0.0.2", port=695)
    return bool(ready) and [d.data for d in receive_datagrams(node2)] == [b"beat"]


def open_udp_listener(port: int, net: NetNamespace) -> socket.socket:
    with net:
        listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    listener.bind(("", port))
    listener.setblocking(False)
    return listener


@pytest.mark.needs("nft")
@in_namespace
def test_nftables_rules_admit_heartbeats_of_each_link_type_and_nothing_else() -> None:
    for a, b, node1, node2, packets in each_link_type():
        drop_input_nftables(b)
        other = open_udp_listener(695, b)
        assert not heartbeat_passes(a, b, node1, node2)
        run_commands(b, firewall.format_nftables(packets))
        assert heartbeat_passes(a, b, node1, node2)
        assert not select.select([other], [], [], 0.05)[0]
        other.close()


@pytest.mark.needs("nft")
@in_namespace
def test_nftables_rules_go_into_every_chain_that_drops() -> None:
    chain = "chain inbound { type filter hook input priority 0; policy drop; }"
    for a, b, node1, node2, packets in each_link_type():
        with b:
            for family in ("ip", "ip6", "inet"):
                subprocess.run(["nft", f"table {family} site {{ {chain}; }}"], check=True)
            ruleset = json.loads(subprocess.check_output(["nft", "-j", "list", "ruleset"]))["nftables"]
        assert not heartbeat_passes(a, b, node1, node2)
        run_commands(b, firewall.format_nftables(packets, ruleset))
        assert heartbeat_passes(a, b, node1, node2)


def test_nftables_rules_do_not_change_the_table_of_firewalld() -> None:
    chain = {"family": "inet", "table": "firewalld", "name": "filter_INPUT", "type": "filter", "hook": "input"}
    commands = firewall.format_nftables(required_packets(ucast("10.0.0.2")), [{"chain": {**chain, "policy": "drop"}}])
    assert "firewalld" not in str(commands)


def check_iptables_rules(kind: str) -> None:
    os.environ["XTABLES_LOCKFILE"] = os.devnull  # /run is not writable for an unprivileged user
    for a, b, node1, node2, packets in each_link_type():
        drop_input_iptables(b, kind)
        assert not heartbeat_passes(a, b, node1, node2)
        run_commands(b, firewall.format_iptables(packets), kind)
        assert heartbeat_passes(a, b, node1, node2)


@pytest.mark.needs("iptables-nft")
@in_namespace
def test_iptables_nft_rules_admit_heartbeats_of_each_link_type() -> None:
    check_iptables_rules("nft")


@pytest.mark.needs("iptables-legacy")
@in_namespace
def test_iptables_legacy_rules_admit_heartbeats_of_each_link_type() -> None:
    check_iptables_rules("legacy")


@pytest.mark.needs("nft")
@in_namespace
def test_ipv6_unicast_needs_the_neighbor_discovery_rule() -> None:
    a, b = dual_stack_pair()
    node1, node2 = open_links(a, ucast6("fd00::2")), open_links(b, ucast6("fd00::1"))
    drop_input_nftables(b)
    heartbeat_rule, _, discovery_rule = firewall.format_nftables(required_packets(ucast6("fd00::1")))
    run_commands(b, [heartbeat_rule])
    assert not heartbeat_passes(a, b, node1, node2)
    run_commands(b, [discovery_rule])
    assert heartbeat_passes(a, b, node1, node2)


@pytest.mark.needs("nft")
@in_namespace
def test_rules_admit_igmp_and_mld_queries() -> None:
    """The kernel shows what it received: it switches to version 2 on an IGMPv2 query, and counts MLD queries."""
    a, b = dual_stack_pair()
    links = (mcast(), mcast6())
    node2 = open_links(b, *links)

    def send_queries() -> tuple[bool, int]:
        with a:
            igmp = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_IGMP)
            mld = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
        with igmp, mld:
            igmp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("10.0.0.1"))
            igmp.sendto(QUERY4, ("224.0.0.1", 0))
            with a:
                index = socket.if_nametoindex("eth0")
            mld.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 1)
            mld.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_HOPOPTS, ROUTER_ALERT)
            mld.bind(("fe80::1", 0, 0, index))
            mld.sendto(QUERY6, ("ff02::1", 0, 0, index))
        stays_silent(node2, 0.1)
        with b:
            lines = Path("/proc/thread-self/net/igmp").read_text().splitlines()
            counted = re.search(r"Icmp6InGroupMembQueries\s+(\d+)", Path("/proc/thread-self/net/snmp6").read_text())
        assert counted is not None
        return any("eth0" in line and line.endswith("V2") for line in lines), int(counted[1])

    drop_input_nftables(b)
    assert send_queries() == (False, 0)
    with b:
        packets = required_packets(*links)
    run_commands(b, firewall.format_nftables(packets))
    assert send_queries() == (True, 1)


@pytest.mark.needs("nft")
@in_namespace
def test_ping_replies_need_no_extra_rule() -> None:
    """This assumes that established traffic is accepted, as in any firewall that allows outgoing requests."""
    a, b = dual_stack_pair()
    drop_input_nftables(b, "ct state established,related accept;")
    run_commands(b, firewall.format_nftables(required_packets(mcast6())))
    flush_neighbors(a, b)
    pingers = [Pinger(clock), Pinger(clock, ipv6=True)]
    with b:
        for pinger, target in zip(pingers, ("10.0.0.1", "fd00::1"), strict=True):
            pinger.open()
            assert pinger.send(target, clock.now_ns())
    for pinger in pingers:
        until(pinger.drain)


# -- command line ------------------------------------------------------------------------------------------------------


def hbctl(*args: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.hbctl", args)


def test_command_prints_rules_from_the_configuration_and_reports_errors(tmp_path: Path) -> None:
    config_dir = tmp_path / "ha.d"
    shutil.copytree(ROOT / "hbcore/lab/ha.d", config_dir)
    (config_dir / "authkeys").chmod(0o600)
    result = hbctl("system", "firewall", "--config", str(config_dir), "--json")
    assert result.returncode == 0, result.stderr
    assert f"ip daddr {GROUP} udp dport 694" in json.loads(result.stdout)["nftables"][0]
    text = hbctl("system", "firewall", "--config", str(config_dir)).stdout
    assert "# nftables" in text and "# ufw\nufw allow in on eth0" in text
    ha_cf = (config_dir / "ha.cf").read_text()
    (config_dir / "ha.cf").write_text(ha_cf + "mcast eth0\n")
    result = hbctl("system", "firewall", "--config", str(config_dir))
    assert result.returncode == 1 and "ha.cf:6: " in result.stderr
    (config_dir / "ha.cf").write_text(re.sub(r"(?m)^mcast .*$", "serial /dev/ttyS0", ha_cf))
    result = hbctl("system", "firewall", "--config", str(config_dir))
    assert (result.returncode, result.stdout) == (
        0,
        "# Heartbeats use only serial links, so no firewall rules are needed.\n",
    )
