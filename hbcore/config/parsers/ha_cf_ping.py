"""Parse `ping`, `ping6` and `ping_group` in ha.cf, the hosts that serve as connectivity checks.

A ping target must be an IP address or a name in /etc/hosts, and must not be a cluster node. As in `ha_cf`, the
result contains only valid entries.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from hbcore.config.parsers.ha_cf_links import ParseValue, resolve_host, split_values
from hbcore.config.syntax import values
from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.config.syntax.values import ParseFailure
from hbcore.model.config import PingGroup

MAX_PING_TARGETS = 16  # including the members of ping groups
MAX_GROUP_NAME_CHARS = 64
EXAMPLES = {
    "ping": "ping 192.168.1.254",
    "ping6": "ping6 fd00::254",
    "ping_group": "ping_group routers 192.168.1.253 192.168.1.254",
}


class PingParser:
    """A parser for the ping directives. `handlers` maps each directive to the method that parses it.

    `pings` collects addresses and ping group names in file order. The `nodes` argument is the caller's list of nodes,
    which grows as the file is parsed.
    """

    def __init__(self, report: ProblemReport, nodes: Sequence[LocatedWord], parse_value: ParseValue) -> None:
        self.pings: list[LocatedWord] = []
        self.groups: list[PingGroup] = []
        self._target_count = 0
        self._report = report
        self._nodes = nodes
        self._parse_value = parse_value
        self.handlers: dict[str, Callable[[int, str, list[str]], None]] = {
            "ping": self._parse_ping,
            "ping6": self._parse_ping,
            "ping_group": self._parse_ping_group,
        }

    def _parse_ping(self, line: int, option: str, words: list[str]) -> None:
        for word in split_values(words):
            address = self._parse_target(
                line, option, word, _parse_ipv6_target if option == "ping6" else _parse_ipv4_target
            )
            if address is None:
                return
            if self._warn_if_duplicate(line, address):
                continue
            if not self._reserve_targets(line, 1):
                return
            self.pings.append(LocatedWord(address, line))

    def _parse_ping_group(self, line: int, option: str, words: list[str]) -> None:
        name, *hosts = split_values(words)
        if not hosts or not isinstance(_parse_ip_target(name), ParseFailure):
            corrected = EXAMPLES[option] if not hosts else " ".join([option, "routers", name, *hosts])
            self._report.error(line, "ping-group-incomplete", value=name, suggestion=corrected)
            return
        if re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]*", name) is None or len(name) > MAX_GROUP_NAME_CHARS:
            self._report.error(line, "ping-group-name", value=name, limit=MAX_GROUP_NAME_CHARS)
            return
        if name.lower() in [n.word for n in self._nodes]:
            self._report.error(line, "ping-is-node", value=name)
            return
        if other := next((p for p in self.pings if p.word == name), None):
            self._report.error(line, "ping-group-duplicate", value=name, other=other.line)
            return
        members = [self._parse_target(line, option, host, _parse_ip_target) for host in hosts]
        if None in members or not self._reserve_targets(line, len(members)):
            return
        self.pings.append(LocatedWord(name, line))
        self.groups.append(PingGroup(name, tuple(dict.fromkeys(map(str, members)))))

    def _parse_target(
        self, line: int, option: str, word: str, parser: Callable[[str], str | ParseFailure]
    ) -> str | None:
        if word.lower() in [n.word for n in self._nodes]:
            self._report.error(line, "ping-is-node", value=word)
            return None
        address = self._parse_value(
            line, option, resolve_host(line, word, self._report, ipv6=option == "ping6"), parser
        )
        return None if address is None else str(address)

    def _warn_if_duplicate(self, line: int, address: str) -> bool:
        other = next((p for p in self.pings if p.word == address), None)
        if other is not None:
            self._report.warning(line, "ping-duplicate", value=address, other=other.line)
        return other is not None

    def _reserve_targets(self, line: int, count: int) -> bool:
        self._target_count += count
        if self._target_count > MAX_PING_TARGETS:
            self._report.error(line, "too-many-ping-nodes", limit=MAX_PING_TARGETS)
        return self._target_count <= MAX_PING_TARGETS


def _parse_ipv4_target(word: str) -> str | ParseFailure:
    address = values.parse_host_ipv4(word)
    if isinstance(address, ParseFailure) and address.code == "ipv4-bad":
        return values.make_failure("ping-hostname", value=word)
    if isinstance(address, ParseFailure) and address.code == "ipv6-unsupported":
        return values.make_failure("ping-ipv6-address", value=word)
    return address


def _parse_ipv6_target(word: str) -> str | ParseFailure:
    """Parse an IPv6 ping target. A `%device` zone is required and kept for a link-local address, otherwise rejected."""
    bare, percent, scope = word.partition("%")
    address = values.parse_host_ipv6(bare)
    if isinstance(address, ParseFailure):
        if not isinstance(values.parse_ipv4(bare), ParseFailure):
            return values.make_failure("ping6-ipv4-address", value=word)
        return values.make_failure("ping-hostname", value=word) if ":" not in bare else address
    if not address.startswith("fe80:"):
        return values.make_failure("ping6-scope", value=word, suggestion=address) if percent else address
    device = (
        values.parse_device(scope)
        if percent
        else values.make_failure("ping6-no-scope", value=word, suggestion=f"{address}%eth0")
    )
    return device if isinstance(device, ParseFailure) else f"{address}%{device}"


def _parse_ip_target(word: str) -> str | ParseFailure:
    return _parse_ipv6_target(word) if values.is_ipv6(word) else _parse_ipv4_target(word)
