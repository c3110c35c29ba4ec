"""Parsers for single values: times, booleans, integers, addresses, device and node names, paths and port names.

Invalid input is returned as a `ParseFailure`, or as None for a port name; nothing raises. The syntax is heartbeat's,
but strict: where heartbeat guesses ("12abc" is 12, "5msx" is 5 ms), the result is a failure, and the caller decides.
"""

from __future__ import annotations

import ipaddress
import re
from functools import cache
from pathlib import Path

from msgspec import Struct

from hbcore.duration import parse_duration_ns
from hbcore.model.config import MS, SECOND
from hbcore.model.heartbeat import MAX_NAME

MAX_TIME_NS = 24 * 3600 * SECOND
MAX_DEVICE_CHARS = 15  # IFNAMSIZ - 1
HOSTS_FILE, MAX_HOSTS_CHARS = Path("/etc/hosts"), 1 << 20
TRUE_WORDS = frozenset({"true", "on", "yes", "y", "1"})
FALSE_WORDS = frozenset({"false", "off", "no", "n", "0"})

_TIME = re.compile(r"([0-9]{1,9}\.?[0-9]{0,9}|\.[0-9]{1,9})([a-z]*)")
_UNITS_US = {"": 1_000_000, "ms": 1000, "msec": 1000, "us": 1, "usec": 1}
# Units that users may know from heartbeat's CRM, in seconds.
_CRM_UNITS_S = {
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86400),
}
_NODE_NAME = re.compile(r"[a-z0-9]([a-z0-9._-]*[a-z0-9])?")
_DOTTED_QUAD = re.compile(r"[0-9]{1,9}(?:\.[0-9]{1,9}){3}")
_DEVICE_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*")

# The service that is assumed for a port if ldirectord.cf does not specify one.
SERVICE_BY_PORT = {
    21: "ftp", 25: "smtp", 53: "dns", 80: "http", 110: "pop", 119: "nntp", 143: "imap", 389: "ldap", 443: "https",
    587: "submission", 636: "ldaps", 993: "imaps", 995: "pops", 1521: "oracle", 1812: "radius", 3128: "http_proxy",
    3306: "mysql", 5060: "sip", 5432: "pgsql", 6379: "redis",
}  # fmt: skip
PORT_BY_SERVICE = {name: port for port, name in SERVICE_BY_PORT.items()}
_PORT_ALIASES = {"domain": 53, "www": 80, "pop3": 110, "imap2": 143, "pop3s": 995, "postgresql": 5432}


class ParseFailure(Struct, frozen=True):
    """The reason why a value is invalid, as a message code with its arguments.

    By convention, the argument `suggestion` holds a suggested correction.
    """

    code: str
    args: tuple[tuple[str, str], ...] = ()


def make_failure(code: str, /, **args: object) -> ParseFailure:
    return ParseFailure(code, tuple((key, str(value)) for key, value in args.items()))


def format_config_time(ns: int) -> str:
    """Format a duration in ha.cf syntax: "2" for whole seconds, otherwise "350ms" or "1500us"."""
    if ns % SECOND == 0:
        return str(ns // SECOND)
    return f"{ns // MS}ms" if ns % MS == 0 else f"{ns // 1000}us"


def format_time(ns: int) -> str:
    """Format a duration for display: "2 s", "6.05 s", "350 ms"."""
    if ns % SECOND == 0:
        return f"{ns // SECOND} s"
    if ns > SECOND and ns % MS == 0:
        return f"{ns / SECOND:g} s"
    return f"{ns // MS} ms" if ns % MS == 0 else f"{ns // 1000} us"


def parse_time_ns(word: str) -> int | ParseFailure:
    """Parse a duration in ha.cf, which may have a fraction, into nanoseconds.

    The unit is seconds unless `ms`, `msec`, `us` or `usec` follows the number directly.
    """
    match = _TIME.fullmatch(word.lower())
    if match is None:
        return make_failure("time-bad", value=word)
    number, unit = match.groups()
    integer, _, fraction = number.partition(".")
    if unit in _CRM_UNITS_S:
        seconds = int(integer or "0") * _CRM_UNITS_S[unit]
        if seconds * SECOND > MAX_TIME_NS:  # the suggested correction would be rejected too
            return make_failure("time-too-long", value=word)
        if fraction:
            return make_failure(
                "time-unit", value=word, suggestion=f"{int(float(number) * _CRM_UNITS_S[unit] * 1000)}ms", unit=unit
            )
        return make_failure("time-unit-integer", value=word, suggestion=seconds, ms=f"{seconds * 1000}ms", unit=unit)
    if unit not in _UNITS_US:
        return make_failure("time-unit-unknown", value=word, unit=unit, number=number)
    ns = int(integer or "0") * _UNITS_US[unit] * 1000 + int((fraction + "000000000")[:9]) * _UNITS_US[unit] // 1_000_000
    if ns > MAX_TIME_NS:
        return make_failure("time-too-long", value=word)
    return ns


def parse_duration(word: str) -> int | ParseFailure:
    """Parse a duration for hbcore.yaml into nanoseconds. It must be above zero and at most `MAX_TIME_NS`."""
    ns = parse_duration_ns(word)
    if ns is None:
        return make_failure("duration-bad", value=word)
    if ns == 0:
        return make_failure("time-zero", example="30s")
    return ns if ns <= MAX_TIME_NS else make_failure("time-too-long", value=word)


def is_time_unit(word: str) -> bool:
    return word.lower() in _UNITS_US or word.lower() in _CRM_UNITS_S


def parse_bool(word: str) -> bool | ParseFailure:
    """Parse one of heartbeat's boolean words, ignoring case."""
    if word.lower() in TRUE_WORDS:
        return True
    if word.lower() in FALSE_WORDS:
        return False
    return make_failure("boolean-bad", value=word)


def parse_int(word: str, low: int, high: int, option: str = "") -> int | ParseFailure:
    """Parse a decimal integer between `low` and `high`, inclusive.

    If other characters follow a valid number, the failure also has the first of them (`char`), its offset (`at`) and
    the number (`suggestion`), so that a caller that knows the column can report "number-trailing" instead.

    Args:
        word: The text to parse.
        low: The minimum.
        high: The maximum.
        option: What the message calls the number. If it is empty, the caller must supply this argument.
    """
    details: dict[str, object] = {"option": option} if option else {}
    if re.fullmatch(r"[0-9]{1,9}", word) is None:
        digits = re.match(r"[0-9]{1,9}", word)
        if digits is not None and low <= int(digits.group()) <= high:
            details |= {"char": word[digits.end()], "at": digits.end(), "suggestion": int(digits.group())}
        return make_failure("number-bad", value=word, low=low, high=high, **details)
    if not low <= int(word) <= high:
        return make_failure("number-range", value=word, low=low, high=high, **details)
    return int(word)


def parse_ipv4(word: str) -> str | ParseFailure:
    """Parse a dotted quad. Leading zeros are rejected, because some tools read 010 as 8 and others as 10."""
    parts = word.split(".")
    if _DOTTED_QUAD.fullmatch(word) is None:
        if is_ipv6(word):
            return make_failure("ipv6-unsupported", value=word)
        if re.fullmatch(r"[0-9.]+", word):
            return make_failure("ipv4-parts", value=word, count=len([p for p in parts if p]))
        return make_failure("ipv4-bad", value=word)
    for part in parts:
        if int(part) > 255:
            return make_failure("ipv4-octet", value=word, part=part)
        if len(part) > 1 and part.startswith("0"):
            return make_failure(
                "ipv4-leading-zero", value=word, part=part, suggestion=".".join(str(int(p)) for p in parts)
            )
    return word


def is_ipv6(word: str) -> bool:
    try:
        ipaddress.IPv6Address(word.partition("/")[0].partition("%")[0])
    except ValueError:
        return False
    return True


def parse_host_ipv4(word: str) -> str | ParseFailure:
    """Parse an IPv4 host address: not multicast, loopback, "this host", reserved or broadcast."""
    parsed = parse_ipv4(word)
    if isinstance(parsed, ParseFailure):
        return parsed
    address = ipaddress.IPv4Address(parsed)
    if address.is_multicast:
        return make_failure("ipv4-multicast", value=word)
    if address.is_loopback or int(address) >> 24 in (0, 255) or address.is_reserved:
        return make_failure("address-not-host", value=word)
    return parsed


def parse_host_ipv6(word: str) -> str | ParseFailure:
    """Parse an IPv6 host address, and return its canonical form (RFC 5952)."""
    if word[:1] == "[" or word[-1:] == "]":
        return make_failure("ipv6-brackets", value=word, suggestion=word.strip("[]") or "an address without brackets")
    text, percent, zone = word.partition("%")
    try:
        address = ipaddress.IPv6Address(text)
    except ValueError:
        if text.count("::") > 1 or ":::" in text:
            return make_failure("ipv6-double-colon", value=word)
        return make_failure("ipv6-bad", value=word)
    if percent:
        return make_failure("ipv6-zone", value=word, suggestion=f"{address}/64/{zone or 'eth0'}")
    if address.is_multicast:
        return make_failure("ipv4-multicast", value=word)
    if address.is_unspecified or address.is_loopback:
        return make_failure("address-not-host", value=word)
    if address.ipv4_mapped is not None:
        return make_failure("ipv6-mapped", value=word, suggestion=address.ipv4_mapped)
    if address.is_reserved:  # unassigned ranges, including the deprecated ::1.2.3.4 form
        return make_failure("ipv6-reserved", value=word)
    return str(address)


def split_label(word: str) -> tuple[str, str]:
    """Split an address label such as "eth0:0" into the interface and its suffix. Other words give (word, "")."""
    device, _, label = word.partition(":")
    return (device, label) if device and _DEVICE_NAME.fullmatch(label) else (word, "")


def parse_device(word: str) -> str | ParseFailure:
    """Parse a network interface name. heartbeat's alias form eth0:0 is rejected, because it is only a label."""
    base, colon, _ = word.partition(":")
    if colon and _DEVICE_NAME.fullmatch(base):
        return make_failure("device-alias", value=word, device=base)
    if "@" in word and _DEVICE_NAME.fullmatch(word.partition("@")[0]):
        return make_failure("device-at-suffix", value=word, device=word.partition("@")[0])
    if len(word) > MAX_DEVICE_CHARS or _DEVICE_NAME.fullmatch(word) is None:
        return make_failure("device-bad", value=word, limit=MAX_DEVICE_CHARS)
    return word


def parse_node_name(word: str) -> str | ParseFailure:
    """Parse a node name as printed by `uname -n`, and convert it to lowercase as heartbeat does."""
    name = word.lower()
    if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", name):
        return make_failure("node-is-address", value=word)
    if len(name) > MAX_NAME or _NODE_NAME.fullmatch(name) is None:
        return make_failure("node-bad", value=word, limit=MAX_NAME)
    return name


def parse_path(word: str) -> str | ParseFailure:
    """Parse an absolute file path."""
    if not word.startswith("/") or word.endswith("/") or len(word) > 1024:
        return make_failure("path-bad", value=word)
    return word


def parse_directory(word: str) -> str | ParseFailure:
    """Parse an absolute directory path, and remove trailing slashes."""
    return parse_path(word.rstrip("/")) if word.strip("/") else make_failure("path-bad", value=word)


def lookup_port(name: str) -> int | None:
    """Return the port for a service name from the built-in tables or /etc/services, or None if it is unknown."""
    return PORT_BY_SERVICE.get(name) or _PORT_ALIASES.get(name) or _read_services().get(name)


def lookup_host(name: str, *, ipv6: bool) -> str | None:
    """Return the first address of one family for a name in the hosts file, or None. DNS is never queried."""
    try:
        with HOSTS_FILE.open(encoding="utf-8", errors="replace") as file:
            lines = file.read(MAX_HOSTS_CHARS).splitlines()
    except OSError:
        return None
    entries = (line.partition("#")[0].lower().split() for line in lines)
    return next((words[0] for words in entries if name.lower() in words[1:] and (":" in words[0]) is ipv6), None)


@cache
def _read_services(path: Path = Path("/etc/services")) -> dict[str, int]:
    """Return the port for each service name and alias in a services(5) file."""
    try:
        with path.open(encoding="utf-8", errors="replace") as file:
            text = file.read(MAX_HOSTS_CHARS)
    except OSError:
        return {}
    ports: dict[str, int] = {}
    for line in text.splitlines():
        words = line.partition("#")[0].split()
        if len(words) >= 2 and (port := words[1].partition("/")[0]).isdecimal():
            for service in (words[0], *words[2:]):
                ports.setdefault(service, int(port))
    return ports
