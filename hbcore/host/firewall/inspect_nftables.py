"""Predict whether the host's firewall drops a heartbeat or a connection between nodes.

A simulated packet is run through the inbound or outbound base chains, as listed by nft (libnftables-json(5)).
`inspect_iptables` converts legacy rules to the same format. A drop is reported as certain only if all conditions of the
dropping rule are understood and match, and no earlier rule with an unknown effect could have accepted the packet.
Nothing is changed or sent, so filtering by bridges and other machines is not detected.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address, ip_network
from typing import Any, Literal

import msgspec
from msgspec import Struct

from hbcore.host.firewall import inspect_iptables
from hbcore.host.process.run import capture_output

MAX_JUMP_DEPTH = 16  # the kernel's limit on nested jumps, NFT_JUMP_STACK_SIZE
_HOOKS = {"in": ("prerouting", "input"), "out": ("output", "postrouting")}
_INTERFACE_KEYS = {"in": ("iif", "iifname"), "out": ("oif", "oifname")}
# Statements that add no unknown condition and no verdict. With any other (limit, quota, xt, ...), it is unknown whether
# the rule applies.
_NEUTRAL_STATEMENTS = {"counter", "log", "match", "mangle", "notrack"}
_VERDICTS = ("accept", "drop", "return")
_VERDICT_STATEMENTS = {"reject", *_VERDICTS, "jump", "goto", "vmap", "queue"}
OTHER_PROTOCOL = -1  # the value of a field whose protocol is not in the packet
NftJsonRule = list[dict[str, Any]]


class SimulatedPacket(Struct, frozen=True):
    """A packet to test against the ruleset.

    It is either a UDP heartbeat from `port` to `port`, or the first packet of a TCP connection to `port`. `source` and
    `destination` are IP addresses, or "" if unknown. On an inbound packet, a `destination` is treated as a multicast or
    broadcast address, so leave it empty for unicast.
    """

    direction: Literal["in", "out"]
    device: str
    port: int
    ipv6: bool
    source: str = ""
    destination: str = ""
    protocol: Literal["udp", "tcp"] = "udp"


class DropVerdict(Struct, frozen=True):
    """The finding that a base chain drops a packet.

    Attributes:
        chain: The chain's name, such as "inet filter input" or "iptables-legacy -t filter INPUT".
        certain: No rule with an unknown effect could have accepted the packet earlier.
    """

    chain: str
    certain: bool


async def read_ruleset() -> list[dict[str, Any]] | None:
    """Return all nftables and legacy rules in nft's JSON format.

    Returns None if some cannot be read, for lack of privileges or because a program is missing.
    """
    # Without the elements of named sets. nft restarts a listing at each lease renewal, so a long one never ends.
    text = await capture_output("nft", "--terse", "-j", "list", "ruleset")
    try:
        rules = msgspec.json.decode(text, type=dict[str, list[dict[str, Any]]]).get("nftables") if text else None
    except msgspec.DecodeError:
        return None
    legacy_rules = None if rules is None else await inspect_iptables.read_ruleset()
    return None if rules is None or legacy_rules is None else rules + legacy_rules


def find_dropping_chain(rules: Iterable[dict[str, Any]], packet: SimulatedPacket) -> DropVerdict | None:
    """Return a base chain that drops the packet, preferring a certain verdict, or None if none is found."""
    return max(list_dropping_chains(rules, packet), key=lambda drop: drop.certain, default=None)


def list_dropping_chains(rules: Iterable[dict[str, Any]], packet: SimulatedPacket) -> list[DropVerdict]:
    """Return every base chain that drops the packet."""
    index = _ChainIndex(rules)
    return [drop for chain in index.find_base_chains(packet) if (drop := _evaluate_base_chain(index, chain, packet))]


class _ChainIndex:
    """Chains and their rules, indexed by family, table and chain name."""

    def __init__(self, rules: Iterable[dict[str, Any]]) -> None:
        self.chains: dict[tuple[str, str, str], dict[str, Any]] = {}
        self.rules: dict[tuple[str, str, str], list[NftJsonRule]] = {}
        for item in rules:
            if chain := item.get("chain"):
                self.chains[chain["family"], chain["table"], chain["name"]] = chain
            elif rule := item.get("rule"):
                key = rule["family"], rule["table"], rule["chain"]
                self.rules.setdefault(key, []).append(rule.get("expr", []))

    def find_base_chains(self, packet: SimulatedPacket) -> list[tuple[str, str, str]]:
        families = ("inet", "ip6" if packet.ipv6 else "ip")
        return [
            key
            for key, chain in self.chains.items()
            if key[0] in families and chain.get("hook") in _HOOKS[packet.direction] and chain.get("type") == "filter"
        ]


def _evaluate_base_chain(index: _ChainIndex, key: tuple[str, str, str], packet: SimulatedPacket) -> DropVerdict | None:
    verdict, certain = _evaluate_chain(index, key, packet, MAX_JUMP_DEPTH)
    if not verdict:
        verdict = str(index.chains[key].get("policy", "accept"))
    name_parts = key[1:] if inspect_iptables.LEGACY_MARKER in key[1] else key
    return DropVerdict(" ".join(name_parts), certain) if verdict == "drop" else None


def _evaluate_chain(
    index: _ChainIndex, key: tuple[str, str, str], packet: SimulatedPacket, depth: int
) -> tuple[str, bool]:
    """Return a chain's verdict ("accept", "drop", or "" if it reaches none) and whether that is certain."""
    chain_certain = True
    for rule in index.rules.get(key, []):
        matches = [_evaluate_match(expression["match"], packet) for expression in rule if "match" in expression]
        if False in matches:
            continue
        verdict = ""
        certain = True
        understood = None not in matches
        for expression in rule:
            kind = next(iter(expression), "")
            if kind in _VERDICT_STATEMENTS:
                verdict, certain = _evaluate_verdict(index, key, expression, packet, depth)
                break
            understood = understood and kind in _NEUTRAL_STATEMENTS
        if verdict == "return" and understood:
            return "", chain_certain
        chain_certain = chain_certain and certain and (understood or verdict in ("", "drop"))
        if verdict in ("accept", "drop") and understood:
            return verdict, chain_certain
    return "", chain_certain


def _evaluate_verdict(
    index: _ChainIndex, key: tuple[str, str, str], statement: dict[str, Any], packet: SimulatedPacket, depth: int
) -> tuple[str, bool]:
    """Evaluate one verdict statement. The result is as for `_evaluate_chain`, but may also be "return"."""
    match statement:
        case {"reject": _}:
            return "drop", True
        case {"jump": {"target": target}} | {"goto": {"target": target}}:
            verdict, certain = _evaluate_chain(index, (*key[:2], target), packet, depth - 1) if depth else ("", False)
            return verdict or ("return" if "goto" in statement else ""), certain
        case {"vmap": {"key": dict(left), "data": {"set": list(pairs)}}}:
            for value, mapped in pairs:
                matches = _evaluate_match({"op": "==", "left": left, "right": value}, packet)
                if matches is not False:
                    return _evaluate_verdict(index, key, mapped, packet, depth) if matches else ("", False)
            return "", True
        case {"vmap": _} | {"queue": _}:
            return "", False
        case _:
            return next((name for name in _VERDICTS if name in statement), ""), True


def _evaluate_match(match: dict[str, Any], packet: SimulatedPacket) -> bool | None:
    """Return whether a match expression applies to the packet, or None if that is unknown."""
    left = match.get("left", {})
    right = match.get("right")
    operator = match.get("op")
    value = _get_packet_field(left, packet) if isinstance(left, dict) else None
    if value == OTHER_PROTOCOL:
        return False
    matches = None if value is None else _match_value(value, right)
    if matches is None or operator not in ("==", "!=", "in"):
        return None
    return matches is (operator != "!=")


def _get_packet_field(left: dict[str, Any], packet: SimulatedPacket) -> str | int | None:
    """Return the packet's value for the left side of a match, OTHER_PROTOCOL if it has none, or None if unknown."""
    packet_type = ""
    if packet.destination:
        packet_type = "multicast" if ip_address(packet.destination).is_multicast else "broadcast"
    match left:
        case {"meta": {"key": key}} if key in _INTERFACE_KEYS[packet.direction]:
            return packet.device
        case {"payload": {"protocol": "ip" | "ip6" as family}} if (family == "ip6") is not packet.ipv6:
            return OTHER_PROTOCOL
        case {"meta": {"key": "l4proto"}} | {"payload": {"field": "protocol" | "nexthdr"}}:
            return packet.protocol
        case {"meta": {"key": "nfproto"}}:
            return "ipv6" if packet.ipv6 else "ipv4"
        case {"meta": {"key": "pkttype"}} | {"fib": {"result": "type", "flags": ["daddr"]}} if packet.direction == "in":
            return packet_type or None
        case {"payload": {"protocol": "udp" | "tcp" | "th" as protocol, "field": field}} if protocol in (
            "th",
            packet.protocol,
        ):
            return packet.port if field == "dport" or (field == "sport" and packet.protocol == "udp") else None
        case {"payload": {"protocol": "udp" | "tcp" | "icmp" | "icmpv6" | "sctp" | "igmp"}}:
            return OTHER_PROTOCOL
        case {"payload": {"protocol": "ip" | "ip6", "field": "saddr"}}:
            return packet.source or None
        case {"payload": {"protocol": "ip" | "ip6", "field": "daddr"}}:
            return packet.destination or None
        case {"ct": {"key": "state"}} if packet.direction == "in" and (packet_type or packet.protocol == "tcp"):
            # Broadcasts, multicasts and TCP SYNs are never replies. A unicast heartbeat may count as one, because both
            # nodes send from the same port.
            return "new"
    return None


def _match_value(value: str | int, right: Any) -> bool | None:
    match right:
        case {"set": list(items)} | list(items):
            results = [_match_value(value, item) for item in items]
            if True in results:
                return True
            return None if None in results else False
        case {"range": [int(low), int(high)]} if isinstance(value, int):
            return low <= value <= high
        case {"prefix": {"addr": str(address), "len": int(length)}} if isinstance(value, str):
            return ip_address(value) in ip_network(f"{address}/{length}", strict=False)
        case str(word) if word.startswith("@"):
            return None
        case str(word) if word.endswith("*") and isinstance(value, str):
            return value.startswith(word[:-1])
        case str() | int():
            return bool(value == right)
        case _:
            return None
