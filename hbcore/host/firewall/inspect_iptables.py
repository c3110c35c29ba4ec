"""Convert the rules of iptables-legacy, which nft does not list, to nft's JSON format.

The input is the output of iptables-save(8). An unknown option becomes a condition that `inspect_nftables` treats as
unknown. Only tables that are already loaded are read, because querying any other table would create it.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hbcore.host.process.run import capture_output

# Part of each converted table's name, so that the name reads like the command: iptables-legacy -t filter -S
LEGACY_MARKER = "-legacy -t "
FAMILY_SOURCES = {
    "ip": ("ip_tables_names", "iptables-legacy-save"),
    "ip6": ("ip6_tables_names", "ip6tables-legacy-save"),
}
_PROC = Path("/proc/thread-self/net")
# Tables whose chains may drop packets. nat is omitted, because it sees only the first packet of a connection.
_FILTERING_TABLES = {"filter", "mangle", "raw", "security"}
_HOOKS = {"PREROUTING", "INPUT", "OUTPUT", "POSTROUTING"}
# Targets after which evaluation continues with the next rule.
_NON_TERMINATING_TARGETS = {"LOG", "NFLOG", "ULOG", "TRACE", "MARK", "CONNMARK"}
# Modules that match only through their options, so that `-m MODULE` itself is not a condition.
_KNOWN_MATCH_MODULES = {"udp", "tcp", "multiport", "state", "conntrack", "addrtype", "pkttype", "comment"}
_PORT_OPTIONS = {"--dport": "dport", "--dports": "dport", "--sport": "sport", "--sports": "sport"}
NftJson = dict[str, Any]


async def read_ruleset() -> list[NftJson] | None:
    """Return the legacy IPv4 and IPv6 rules, or None if tables exist but cannot be read.

    Only the host's root user can see which tables exist. Root in a user namespace, which has only the tables that it
    created itself, gets an empty list.
    """
    items: list[NftJson] = []
    for family, (names_file, program) in FAMILY_SOURCES.items():
        try:
            if not (_PROC / names_file).read_text().strip():
                continue
        except OSError:  # no kernel support, module not loaded, or permission denied
            continue
        text = await capture_output(program)
        if text is None:
            return None
        items += parse_ruleset(family, text.decode("utf-8", "replace"))
    return items


def parse_ruleset(family: str, text: str) -> Iterator[NftJson]:
    """Yield an item for each chain and rule in iptables-save output, for the tables that can drop packets."""
    table = ""
    chains: set[str] = set()
    for line in text.splitlines():
        if line.startswith("*"):
            table = line[1:].strip()
            chains = set()
        if table not in _FILTERING_TABLES:
            continue
        location = {"family": family, "table": f"{'ip6' if family == 'ip6' else 'ip'}tables{LEGACY_MARKER}{table}"}
        tokens = _split_line(line)
        if line.startswith(":") and len(tokens) > 1:
            name = tokens[0][1:]
            policy = tokens[1]
            base = {"type": "filter", "hook": name.lower(), "policy": policy.lower()} if name in _HOOKS else {}
            chains.add(name)  # a table's chains are listed before its rules
            yield {"chain": location | {"name": name} | base}
        elif line.startswith("-A ") and len(tokens) > 1:
            yield {
                "rule": location | {"chain": tokens[1], "expr": list(_parse_expressions(tokens[2:], family, chains))}
            }


def _split_line(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:  # a rule comment with unbalanced quotes
        return [*line.split()[:2], "--unread"]


def _parse_expressions(tokens: list[str], family: str, chains: set[str]) -> Iterator[NftJson]:
    """Yield a rule's conditions in order, then its target. The target's own options come last and are ignored."""
    remaining = list(reversed(tokens))
    operator = "=="
    while remaining:
        option, values = remaining.pop(), []
        while remaining and remaining[-1] != "!" and not remaining[-1].startswith("-"):
            values.append(remaining.pop())
        if option == "!":
            operator = "!="
            continue
        if option == "--comment" and not values and remaining:  # a comment that looks like an option
            remaining.pop()
        if option in ("-j", "-g"):
            yield _parse_target(option, " ".join(values), chains)
            return
        if option != "--comment" and not (option == "-m" and set(values) <= _KNOWN_MATCH_MODULES):
            yield _parse_condition(option, " ".join(values), operator, family)
        operator = "=="


def _parse_target(option: str, target: str, chains: set[str]) -> NftJson:
    if target in ("ACCEPT", "DROP", "REJECT", "RETURN"):
        return {target.lower(): None}
    if target in _NON_TERMINATING_TARGETS:
        return {"log": None}
    if target in chains:
        return {"goto" if option == "-g" else "jump": {"target": target}}
    return {"queue": None}  # an extension: NFQUEUE, SYNPROXY, ...


def _parse_condition(option: str, value: str, operator: str, family: str) -> NftJson:
    left: NftJson | None = None
    right: Any = value.lower()
    match option:
        case "-i" | "-o":
            left = {"meta": {"key": "iifname" if option == "-i" else "oifname"}}
            right = value[:-1] + "*" if value.endswith("+") else value
        case "-p":
            left = {"meta": {"key": "l4proto"}}
        case "-s" | "-d":
            left = {"payload": {"protocol": family, "field": "saddr" if option == "-s" else "daddr"}}
            address, slash, length = value.partition("/")
            if slash and not length.isdigit():  # a non-contiguous mask
                return {"xt": option}
            right = {"prefix": {"addr": address, "len": int(length)}} if slash else address
        case "--ctstate" | "--state":
            left, right = {"ct": {"key": "state"}}, value.lower().split(",")
        case "--pkt-type":
            left = {"meta": {"key": "pkttype"}}
        case "--dst-type":
            left = {"fib": {"result": "type", "flags": ["daddr"]}}
        case _ if option in _PORT_OPTIONS and (ports := _parse_ports(value)):
            left, right = {"payload": {"protocol": "th", "field": _PORT_OPTIONS[option]}}, {"set": ports}
    return {"match": {"op": operator, "left": left, "right": right}} if left else {"xt": option}


def _parse_ports(value: str) -> list[Any]:
    ports: list[Any] = []
    for part in value.split(","):
        low, colon, high = part.partition(":")
        if not low.isdigit() or (colon and not high.isdigit()):
            return []
        ports.append({"range": [int(low), int(high)]} if colon else int(low))
    return ports
