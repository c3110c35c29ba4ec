"""Whether this machine's own packet filter drops heartbeats: base chains for what comes in and goes out.

Owns the judgement of rules as nftables prints them (libnftables-json(5)), and their reading; inspect_iptables.py brings
those of the old iptables into the same form. Invariant: `sure` is said only where every condition of the rule that
drops is understood and holds, and nothing before it was left unread. Only looks: what bridges and other machines drop
stays unseen. Must not know links.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address, ip_network
from typing import Any, Literal

import msgspec
from msgspec import Struct

from hbcore.host.firewall import inspect_iptables
from hbcore.host.process.run import capture_output

MAX_JUMP_DEPTH = 16  # chains that jump to chains; the kernel's own limit, NFT_JUMP_STACK_SIZE
_HOOKS = {"in": ("prerouting", "input"), "out": ("output", "postrouting")}
_INTERFACE_KEYS = {"in": ("iif", "iifname"), "out": ("oif", "oifname")}
# Statements that neither ask nor decide; others beside them (limit, quota, xt, ...) may let a packet pass or not.
_NEUTRAL_STATEMENTS = {"counter", "log", "match", "mangle", "notrack"}
_VERDICTS = ("accept", "drop", "return")
_VERDICT_STATEMENTS = {"reject", *_VERDICTS, "jump", "goto", "vmap", "queue"}
OTHER_PROTOCOL = -1  # of another protocol: nothing of it is in the packet
NftJsonRule = list[dict[str, Any]]


class SimulatedPacket(Struct, frozen=True):
    """A heartbeat by UDP as the filter sees it, both its ports are `port`; or the first packet of a connection to
    `port`. `source`, `target`: addresses, "" where they are not known.
    """

    direction: Literal["in", "out"]
    device: str
    port: int
    ipv6: bool
    source: str = ""
    destination: str = ""
    protocol: Literal["udp", "tcp"] = "udp"


class DropVerdict(Struct, frozen=True):
    """`chain`: as nft names it, e.g. "inet filter input"; "iptables-legacy -t filter INPUT" of the old kind.
    `sure`: nothing before the verdict was left unread.
    """

    chain: str
    certain: bool


async def read_ruleset() -> list[dict[str, Any]] | None:
    """All rules in nft's form; None where some cannot be seen here (no right, no program)."""
    text = await capture_output("nft", "-j", "list", "ruleset")
    try:
        rules = msgspec.json.decode(text, type=dict[str, list[dict[str, Any]]]).get("nftables") if text else None
    except msgspec.DecodeError:
        return None
    legacy_rules = None if rules is None else await inspect_iptables.read_ruleset()
    return None if rules is None or legacy_rules is None else rules + legacy_rules


def find_dropping_chain(rules: Iterable[dict[str, Any]], packet: SimulatedPacket) -> DropVerdict | None:
    """The base chain that drops this packet, None where none is seen to. The surest of several."""
    index = _ChainIndex(rules)
    drops = [drop for chain in index.find_base_chains(packet) if (drop := _evaluate_base_chain(index, chain, packet))]
    return max(drops, key=lambda drop: drop.certain, default=None)


class _ChainIndex:
    """Chains and their rules, by family, table and name."""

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
    """ "accept", "drop" or "" (it ran through), and whether all on the way there was understood."""
    chain_certain = True
    for rule in index.rules.get(key, []):
        matches = [_evaluate_match(expression["match"], packet) for expression in rule if "match" in expression]
        if False in matches:
            continue
        verdict, certain, understood = "", True, None not in matches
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
    """Of one statement, as `_walk`'s; "return" beside them."""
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
    """None: not understood."""
    left, right, operator = match.get("left", {}), match.get("right"), match.get("op")
    value = _get_packet_field(left, packet) if isinstance(left, dict) else None
    if value == OTHER_PROTOCOL:
        return False
    matches = None if value is None else _match_value(value, right)
    if matches is None or operator not in ("==", "!=", "in"):
        return None
    return matches is (operator != "!=")


def _get_packet_field(left: dict[str, Any], packet: SimulatedPacket) -> str | int | None:
    """What the packet has there; None: that cannot be told."""
    packet_type = (
        "" if not packet.destination else "multicast" if ip_address(packet.destination).is_multicast else "broadcast"
    )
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
            return "new"  # nothing of ours ever went back to where it came from; to a peer it does, from the same port
    return None


def _match_value(value: str | int, right: Any) -> bool | None:
    match right:
        case {"set": list(items)} | list(items):
            results = [_match_value(value, item) for item in items]
            return True if True in results else None if None in results else False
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
