"""Test the analysis of whether the host's firewall drops heartbeats.

Real nftables and iptables-legacy rules are loaded into a network namespace and read back. Some tests compare the
verdict with what happens to real packets.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Literal

import pytest

from hbcore.host.firewall import large_sets
from hbcore.host.firewall.inspect_nftables import DropVerdict, SimulatedPacket, find_dropping_chain, read_ruleset
from tests.support.links.udp import mcast, open_links, receive_datagrams, stays_silent, ucast
from tests.support.net.netns import in_namespace, ip, namespace_pair

ENVIRONMENT = {**os.environ, "XTABLES_LOCKFILE": os.devnull}
INPUT = "type filter hook input priority 0; policy {policy};"


def load(text: str) -> None:
    subprocess.run(["nft", "-f", "-"], input=f"flush ruleset\n{text}", text=True, check=True)


def simulate_packet(
    direction: Literal["in", "out"] = "in",
    device: str = "eth0",
    port: int = 694,
    six: bool = False,
    source: str = "",
    target: str = "",
) -> DropVerdict | None:
    rules = asyncio.run(read_ruleset())
    assert rules is not None
    return find_dropping_chain(rules, SimulatedPacket(direction, device, port, six, source, target))


def evaluate_rules(rules: str, policy: str = "accept", family: str = "inet", more: str = "") -> DropVerdict | None:
    body = f"chain input {{ {INPUT.format(policy=policy)}\n{rules}\n}}"
    load(f"table {family} filter {{\n{more}\n{body}\n}}\n")
    return simulate_packet()


CERTAIN_DROP, POSSIBLE_DROP = DropVerdict("inet filter input", True), DropVerdict("inet filter input", False)


@in_namespace
def test_tcp_connection_is_evaluated_as_new_with_an_unknown_source_port() -> None:
    def connection(rules: str) -> DropVerdict | None:
        evaluate_rules(rules, "drop")
        ruleset = asyncio.run(read_ruleset())
        return find_dropping_chain(
            ruleset or (), SimulatedPacket("in", "eth0", 694, False, source="10.0.0.2", protocol="tcp")
        )

    assert connection("udp dport 694 accept") == CERTAIN_DROP
    assert connection("tcp dport 694 accept") is None
    assert connection("ct state established accept") == CERTAIN_DROP, "the connection is new"
    assert connection("tcp sport 694 accept") == POSSIBLE_DROP, "the source port is unknown"


@in_namespace
def test_matching_drop_rule_or_policy_is_a_certain_drop() -> None:
    assert evaluate_rules("") is None
    assert evaluate_rules("", "drop") == CERTAIN_DROP
    assert evaluate_rules("udp dport 694 drop") == CERTAIN_DROP
    assert evaluate_rules("udp dport { 53, 600-700 } counter reject") == CERTAIN_DROP
    assert evaluate_rules('iifname "eth*" meta l4proto udp drop') == CERTAIN_DROP
    assert evaluate_rules("tcp dport 694 accept\nudp dport != 53 drop") == CERTAIN_DROP
    assert evaluate_rules("udp dport 694 jump other", more="chain other { drop; }") == CERTAIN_DROP
    assert evaluate_rules("udp dport 694 drop", family="ip") == DropVerdict("ip filter input", True)


@in_namespace
def test_accepted_or_unmatched_heartbeat_is_not_dropped() -> None:
    assert evaluate_rules("udp dport 694 accept", "drop") is None
    assert evaluate_rules('iifname "eth0" accept\ndrop') is None
    assert evaluate_rules('iifname "eth1" drop') is None
    assert evaluate_rules("udp dport 695 drop") is None
    assert evaluate_rules("tcp dport 694 drop\nip protocol icmp drop") is None
    assert evaluate_rules("udp dport 694 drop", family="ip6") is None
    assert evaluate_rules("meta nfproto ipv6 drop") is None
    assert evaluate_rules("udp dport 694 jump other\ndrop", more="chain other { accept; }") is None
    assert evaluate_rules("udp dport 694 jump other", more="chain other { return; }") is None


@in_namespace
def test_undecidable_accept_rule_makes_a_drop_uncertain() -> None:
    ports = "set ports { type inet_service; elements = { 22, 694 }; }"
    assert evaluate_rules("udp dport @ports accept", "drop", more=ports) == POSSIBLE_DROP
    assert evaluate_rules("ip saddr 10.0.0.2 accept\ndrop") == POSSIBLE_DROP
    assert evaluate_rules("ct state established,related accept", "drop") == POSSIBLE_DROP
    assert evaluate_rules("ip saddr 10.0.0.66 drop") is None, "a drop rule for one source address must not count"


@in_namespace
def test_chain_applies_only_to_its_own_direction_and_family() -> None:
    load("table ip6 f {\nchain out { type filter hook output priority 0; policy drop; }\n}\n")
    assert simulate_packet() is None and simulate_packet("out") is None
    assert simulate_packet("out", six=True) == DropVerdict("ip6 f out", True)


@in_namespace
def test_verdict_matches_the_delivery_of_a_real_datagram() -> None:
    for rules in (
        "udp dport 694 drop",
        "udp dport 695 drop",
        'iifname "lo" accept\ndrop',
        "drop",
        "udp sport 694 drop",
    ):
        evaluate_rules(rules)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            ip("link set lo up")
            passes = simulate_packet(device="lo") is None
            sock.settimeout(30 if passes else 0.1)
            sock.bind(("127.0.0.1", 694))
            sock.sendto(b"x", ("127.0.0.1", 694))
            try:
                arrives = sock.recv(9) == b"x"
            except TimeoutError:
                arrives = False
        assert passes is arrives, rules


GROUP, PEER = "225.0.0.1", "10.0.0.2"
TABLE_TEMPLATE = """table inet filter {{
  chain more {{ {more}; }}
  chain input {{ type filter hook input priority 0; policy {policy}; {rules}; }}
}}
"""
RULESETS = [
    # policy, rules, chain `more`, certain drop of multicast on eth0, certain drop of unicast from 10.0.0.2 on eth1
    ("accept", "", "", False, False),
    ("drop", "", "", True, True),
    # Unicast heartbeats use the same port on both sides, so conntrack treats the peer's as replies.
    ("drop", "ct state established,related accept; tcp dport 22 accept; ip protocol icmp accept", "", True, False),
    ("drop", "ct state vmap { established : accept, related : accept, invalid : drop }", "", True, False),
    ("drop", "ct state new jump more", "udp dport 694 accept", False, True),
    ("drop", 'iifname "eth0" udp dport 694 accept', "", False, True),
    ("drop", 'iifname "eth0" ip daddr 225.0.0.1 udp dport { 100, 690-700 } accept', "", False, True),
    ("drop", "ip saddr 10.0.0.0/24 udp dport 690-700 accept", "", False, False),  # the source on eth0 is unknown
    ("drop", 'iifname "eth1" ip saddr 10.0.0.9 accept', "", True, True),
    ("drop", 'iifname "eth1" jump more', "udp dport 695 accept", True, False),
    ("drop", 'iifname vmap { "lo" : accept, "eth1" : jump more }', "udp dport 695 accept", True, False),
    ("drop", 'iifname "eth1" goto more; udp dport 695 accept', "udp dport 1 accept", True, True),
    ("drop", "meta pkttype multicast accept", "", False, False),
    ("drop", "fib daddr type multicast accept", "", False, False),
    ("drop", "ip6 saddr != fd00::9 accept", "", True, True),
    ("accept", "udp dport 694 drop", "", True, False),
    ("accept", 'iifname != "eth0" drop', "", False, True),
    ("accept", "udp dport 600-700 jump more; accept", "udp dport 694 return; reject", False, True),
    ("drop", "limit rate 10/second udp dport 694 accept", "", False, True),
    ("accept", "limit rate 10/second accept; drop", "", False, False),
    ("accept", "limit rate over 10/second drop", "", False, False),
]


@in_namespace
def test_known_heartbeat_addresses_make_the_verdict_certain() -> None:
    for policy, rules, more, multicast, unicast in RULESETS:
        load(TABLE_TEMPLATE.format(policy=policy, rules=rules, more=more or "return"))
        verdicts = [simulate_packet(target=GROUP), simulate_packet(device="eth1", port=695, source=PEER)]
        assert [verdict == CERTAIN_DROP for verdict in verdicts] == [multicast, unicast], (rules, verdicts)


@in_namespace
def test_drop_in_a_prerouting_chain_is_detected() -> None:
    load("table inet early { chain first { type filter hook prerouting priority -300; udp dport 694 drop; }; }")
    assert simulate_packet() == DropVerdict("inet early first", True) and simulate_packet("out") is None


# -- iptables-legacy ---------------------------------------------------------------------------------------------------


def needs_legacy_iptables(body: Callable[[], None]) -> Callable[[], None]:
    """Run a test in a namespace, and skip it without iptables-legacy or root, which alone can list legacy tables."""
    root_only = pytest.mark.skipif(os.geteuid() != 0, reason="only root can list the legacy iptables tables")
    return pytest.mark.needs("iptables-legacy")(root_only(in_namespace(body)))


def load_legacy(*lines: str, family: str = "ip") -> None:
    """Load the legacy filter table. The first line is the policy of INPUT, and the others are rules."""
    policy, *rules = lines
    text = "\n".join(["*filter", f":INPUT {policy} [0:0]", ":more - [0:0]", ":LOGDROP - [0:0]", *rules, "COMMIT", ""])
    subprocess.run([f"{family}tables-legacy-restore"], input=text, text=True, check=True, env=ENVIRONMENT)


@needs_legacy_iptables
def test_legacy_iptables_rules_are_evaluated() -> None:
    load("")
    in_filter = DropVerdict("iptables-legacy -t filter INPUT", True)
    heartbeats = (
        SimulatedPacket("in", "eth0", 694, False, destination="225.0.0.1"),
        SimulatedPacket("in", "eth1", 695, False, source="10.0.0.2"),
    )
    for lines, multicast, unicast in LEGACY_RULESETS:
        load_legacy(*lines)
        rules = asyncio.run(read_ruleset())
        assert rules is not None
        verdicts = [find_dropping_chain(rules, heartbeat) for heartbeat in heartbeats]
        assert [verdict == in_filter for verdict in verdicts] == [multicast, unicast], (lines, verdicts)
    load_legacy("DROP", family="ip6")
    load_legacy("ACCEPT")
    assert simulate_packet() is None and simulate_packet(six=True) == DropVerdict(
        "ip6tables-legacy -t filter INPUT", True
    )


LEGACY_RULESETS = [
    (["ACCEPT"], False, False),
    (["DROP"], True, True),
    (["DROP", "-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"], True, False),
    (["DROP", "-A INPUT -m state --state NEW -p udp -j ACCEPT"], False, False),
    (["DROP", "-A INPUT -i eth0 -p udp -m udp --dport 694 -j ACCEPT"], False, True),
    (["DROP", "-A INPUT -i eth+ -p udp -m multiport --dports 1,690:700 -j ACCEPT"], False, False),
    (["DROP", "-A INPUT -d 225.0.0.0/8 -j ACCEPT"], False, False),  # the unicast destination is unknown
    (["DROP", "-A INPUT -s 10.0.0.9/32 -i eth1 -j ACCEPT"], True, True),
    (["ACCEPT", "-A INPUT ! -i eth0 -p udp -j REJECT --reject-with icmp-port-unreachable"], False, True),
    (["ACCEPT", '-A INPUT -m comment --comment "-j it\'s \\"mine\\"" -p udp -j DROP'], True, True),
    (["ACCEPT", '-A INPUT -j LOG --log-prefix "in: "', "-A INPUT -p udp -j DROP"], True, True),
    (
        ["ACCEPT", "-A INPUT -j more", "-A more -p udp -m udp --dport 694 -j RETURN", "-A more -j DROP"],
        False,
        True,
    ),
    (["DROP", "-A INPUT -i eth1 -g more", "-A INPUT -j ACCEPT", "-A more -p tcp -j DROP"], False, True),
    (["ACCEPT", "-A INPUT -p udp -j LOGDROP", "-A LOGDROP -j LOG", "-A LOGDROP -j DROP"], True, True),
    (["ACCEPT", "-A INPUT -f -j DROP"], False, False),
    (["DROP", "-A INPUT -s 10.0.0.0/255.0.0.255 -j ACCEPT"], False, False),
    (["ACCEPT", "-A INPUT -m limit --limit 3/sec -j ACCEPT", "-A INPUT -j DROP"], False, False),
    (["DROP", "-A INPUT -p udp -j NFQUEUE --queue-num 0"], False, False),
    (["DROP", "-A INPUT -m addrtype --dst-type MULTICAST -j ACCEPT"], False, False),
    (["ACCEPT", "-A INPUT -p tcp -m tcp --dport 694 -j DROP", "-A INPUT -p icmp -j DROP"], False, False),
]


@needs_legacy_iptables
def test_reading_the_ruleset_creates_no_legacy_tables() -> None:
    load("")
    asyncio.run(read_ruleset())
    assert Path("/proc/thread-self/net/ip_tables_names").read_text() == ""


@needs_legacy_iptables
def test_ruleset_is_unknown_if_legacy_rules_cannot_be_listed() -> None:
    load("")
    load_legacy("DROP")
    with tempfile.TemporaryDirectory() as directory:
        nft = shutil.which("nft")
        assert nft is not None
        Path(directory, "nft").symlink_to(nft)
        os.environ["PATH"] = directory
        assert asyncio.run(read_ruleset()) is None


# -- Connection tracking with real packets -----------------------------------------------------------------------------


@in_namespace
def test_conntrack_treats_unicast_but_not_multicast_heartbeats_as_replies() -> None:
    """This is why `ct state established accept` admits unicast heartbeats, but not multicast or broadcast."""
    a, b = namespace_pair()
    for link1, link2, is_reply in ((ucast("10.0.0.2"), ucast("10.0.0.1"), True), (mcast(), mcast(), False)):
        node1, node2 = open_links(a, link1), open_links(b, link2)
        with b:
            load(TABLE_TEMPLATE.format(policy="drop", rules="ct state established accept", more="return"))
        node1.send(b"before ours")
        assert stays_silent(node2)
        node2.send(b"ours")
        node1.send(b"after it")
        assert receive_datagrams(node2) if is_reply else stays_silent(node2)
        node1.close()
        node2.close()


def test_ruleset_is_unknown_without_nft() -> None:
    program = (
        "import asyncio; from hbcore.host.firewall.inspect_nftables import read_ruleset; "
        "print(asyncio.run(read_ruleset()))"
    )
    result = subprocess.run(
        ["/usr/bin/env", "PATH=/nowhere", sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert result.stdout.strip() == "None"


@in_namespace
def test_large_sets_are_counted_together_and_not_listed() -> None:
    def define_set(name: str, count: int, flags: str = "") -> str:
        elements = ",".join(f"10.{number >> 8}.{number & 255}.1" for number in range(count))
        return f"table inet filter {{ set {name} {{ type ipv4_addr; {flags} elements = {{ {elements} }}; }}; }}\n"

    small = define_set("small", 500) + define_set("clients", 2000, "flags dynamic;")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(large_sets, "LARGE_ELEMENT_COUNT", 2000)  # unprivileged nft cannot load many more
        load(small)
        assert large_sets.find_large_set() == ""
        load(small + define_set("blocked", 800, "flags interval;"))
        assert large_sets.find_large_set() == "filter blocked"
    rules = asyncio.run(read_ruleset())
    assert rules and not any("elem" in item.get("set", {}) for item in rules)
