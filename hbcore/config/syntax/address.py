"""Parse the argument of an address resource.

The IPv4 syntax is `ip[/mask[/device[:label]][/broadcast]]`, as in heartbeat's IPaddr. The IPv6 syntax is
`ip[/length[/device]]`. A returned `Address` is a valid host address in its subnet, and IPv6 addresses are in canonical
form.
"""

from __future__ import annotations

import ipaddress
import re

from hbcore.config.syntax import values
from hbcore.config.syntax.values import ParseFailure, make_failure
from hbcore.model.config import Address

# heartbeat treats a bare word as an address if it matches the shell pattern [0-9]*.[0-9]*.[0-9]*.[0-9]*
_IPV4_LIKE = re.compile(r"[0-9][^.]*\.[0-9][^.]*\.[0-9][^.]*\.[0-9].*")


def looks_like_ipv4(word: str) -> bool:
    """True if heartbeat would treat `word` as an address, or if it is a mistyped one such as `1.2.3/24`."""
    return bool(_IPV4_LIKE.fullmatch(word) or re.fullmatch(r"[0-9]+(\.[0-9]+){2,}(/.*)?", word))


# Hexadecimal groups with at least two colons. Script names are longer or contain other letters: `fade::1` is an
# address, but `faded::1` and `fade::x` are not.
_IPV6_LIKE = re.compile(
    r"\[?([0-9][0-9A-Fa-f]{0,4}|[A-Fa-f][0-9A-Fa-f]{0,3}|):[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*\]?([%/].*)?"
)


def looks_like_ipv6(word: str) -> bool:
    """True if `word` was probably meant as an IPv6 address, optionally followed by a zone or further fields."""
    return bool(_IPV6_LIKE.fullmatch(word))


def is_ipv6(spec: str) -> bool:
    """True if `spec` has a colon before any dot or slash, which rules out IPv4."""
    return bool(re.match(r"[^./]*:", spec))


def parse(spec: str) -> Address | ParseFailure:
    """Parse an IPv4 or IPv6 address specification."""
    return parse_ipv6(spec) if is_ipv6(spec) else _parse_ipv4(spec)


def find_ignored_fields(spec: str) -> str:
    """Return the fields after the broadcast address of an IPv4 specification, which heartbeat ignores, or ""."""
    return "" if is_ipv6(spec) else "/".join(_split_ipv4(spec)[4])


def find_expected_broadcast(address: Address) -> str:
    """Return the subnet's broadcast address if `address` specifies another one, otherwise ""."""
    if address.broadcast is None or address.prefix is None or address.prefix > 30:
        return ""
    expected = str(ipaddress.IPv4Network((address.ip, address.prefix), strict=False).broadcast_address)
    return "" if expected == address.broadcast else expected


def _split_ipv4(spec: str) -> tuple[str, str, str, str, list[str]]:
    """Return the address, mask, interface and broadcast address ("" if omitted), and any further fields.

    As in heartbeat's IPaddr, empty fields are skipped, and a third field that starts with a digit is the broadcast.
    """
    ip, *rest = spec.split("/")
    fields = [field for field in rest if field]
    if len(fields) > 1 and fields[1][0].isdigit():
        fields.insert(1, "")
    mask, interface, broadcast = (*fields, "", "", "")[:3]
    return ip, mask, interface, broadcast, fields[3:]


def _parse_ipv4(spec: str) -> Address | ParseFailure:
    host, mask, interface, broadcast, _ = _split_ipv4(spec)
    ip = values.parse_host_ipv4(host)
    if isinstance(ip, ParseFailure):
        return ip
    prefix = _parse_prefix(ip, [field for field in (mask, interface, broadcast) if field]) if mask else None
    if isinstance(prefix, ParseFailure):
        return prefix
    if broadcast and not broadcast[0].isdigit():
        return make_failure("ip-fields", spec=spec)
    device, label = values.split_label(interface)
    for parsed in (device and values.parse_device(device), broadcast and values.parse_ipv4(broadcast)):
        if isinstance(parsed, ParseFailure):
            return parsed
    if label and len(interface) > values.MAX_DEVICE_CHARS:
        return make_failure("ip-label-long", value=interface, limit=values.MAX_DEVICE_CHARS)
    return _validate_in_subnet(Address(ip, prefix, device or None, broadcast or None, label or None))


def _parse_prefix(ip: str, rest: list[str]) -> int | ParseFailure:
    mask = rest[0]
    if re.fullmatch(r"[0-9]{1,3}", mask):
        number = values.parse_int(mask, 1, 32)
        return make_failure("ip-prefix", value=mask) if isinstance(number, ParseFailure) else number
    if not isinstance(values.parse_ipv4(mask), ParseFailure):
        bits = f"{int(ipaddress.IPv4Address(mask)):032b}"
        return bits.count("1") if re.fullmatch("1+0*", bits) else make_failure("ip-prefix", value=mask)
    if not isinstance(values.parse_device(values.split_label(mask)[0]), ParseFailure):
        return make_failure("ip-no-mask", value=mask, suggestion="/".join([ip, "24", *rest]))
    return make_failure("ip-prefix", value=mask)


def parse_ipv6(spec: str) -> Address | ParseFailure:
    """Parse `ip[/length[/device]]`. A link-local address requires the device."""
    fields = spec.split("/")
    ip = values.parse_host_ipv6(fields[0])
    if isinstance(ip, ParseFailure):
        return ip
    rest = fields[1:]
    if "" in rest:
        return make_failure("ipv6-empty-field", spec=spec)
    if len(rest) > 2:
        return make_failure("ipv6-fields", spec=spec, suggestion="/".join([ip, *rest[:2]]))
    if rest and not re.fullmatch(r"[0-9]{1,3}", rest[0]):
        is_device = not isinstance(values.parse_device(rest[0]), ParseFailure)
        return (
            make_failure("ip-no-mask", value=rest[0], suggestion=f"{ip}/64/{rest[0]}")
            if is_device
            else _make_prefix_failure(rest[0])
        )
    prefix = int(rest[0]) if rest else None
    if prefix is not None and not 1 <= prefix <= 128:
        return _make_prefix_failure(rest[0])
    device = values.parse_device(rest[1]) if len(rest) == 2 else None
    if isinstance(device, ParseFailure):
        return device
    if ipaddress.IPv6Address(ip).is_link_local and device is None:
        return make_failure("ipv6-link-local", value=spec, suggestion=f"{ip}/{prefix or 64}/eth0")
    if prefix is not None and prefix < 127:
        net = ipaddress.IPv6Network((ip, prefix), strict=False)
        if str(net.network_address) == ip:  # the Subnet-Router anycast address (RFC 4291)
            return make_failure("ip-is-network", ip=ip, net=net)
    return Address(ip, prefix, device)


def _make_prefix_failure(word: str) -> ParseFailure:
    return make_failure("ipv6-prefix", value=word)


def _validate_in_subnet(address: Address) -> Address | ParseFailure:
    if address.prefix is None or address.prefix > 30:
        return address
    net = ipaddress.IPv4Network((address.ip, address.prefix), strict=False)
    ip = ipaddress.IPv4Address(address.ip)
    if ip == net.broadcast_address:
        return make_failure("ip-is-broadcast", ip=ip, net=net)
    if ip == net.network_address:
        return make_failure("ip-is-network", ip=ip, net=net)
    return address
