"""Parse the argument of an address resource.

The IPv4 syntax is `ip[/mask[/device][/broadcast]]`, as in heartbeat's IPaddr. The IPv6 syntax is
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


def _parse_ipv4(spec: str) -> Address | ParseFailure:
    """Parse `ip[/mask[/device][/broadcast]]`. The third field is the broadcast address if it starts with a digit."""
    fields = spec.split("/")
    ip = values.parse_host_ipv4(fields[0])
    if isinstance(ip, ParseFailure):
        return ip
    rest = fields[1:]
    if "" in rest:
        return make_failure("ip-empty-field", spec=spec)
    if len(rest) > 3 or (len(rest) == 3 and rest[1][0].isdigit()):
        return make_failure("ip-fields", spec=spec)
    prefix = _parse_prefix(ip, rest) if rest else None
    if isinstance(prefix, ParseFailure):
        return prefix
    device = next((f for f in rest[1:] if not f[0].isdigit()), None)
    broadcast = next((f for f in rest[1:] if f[0].isdigit()), None)
    if len(rest) == 3 and broadcast is None:
        return make_failure("ip-fields", spec=spec)
    for parsed in (
        None if device is None else values.parse_device(device),
        None if broadcast is None else values.parse_ipv4(broadcast),
    ):
        if isinstance(parsed, ParseFailure):
            return parsed
    return _validate_in_subnet(Address(ip, prefix, device, broadcast))


def _parse_prefix(ip: str, rest: list[str]) -> int | ParseFailure:
    mask = rest[0]
    if re.fullmatch(r"[0-9]{1,3}", mask):
        number = values.parse_int(mask, 1, 32)
        return make_failure("ip-prefix", value=mask) if isinstance(number, ParseFailure) else number
    if not isinstance(values.parse_ipv4(mask), ParseFailure):
        try:
            length = ipaddress.IPv4Network(f"0.0.0.0/{mask}").prefixlen
        except ValueError:
            return make_failure("ip-prefix", value=mask)
        return make_failure("ip-dotted-mask", value=mask, suggestion="/".join([ip, str(length), *rest[1:]]))
    if not isinstance(values.parse_device(mask), ParseFailure):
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
    if address.broadcast is not None and address.broadcast != str(net.broadcast_address):
        return make_failure("ip-broadcast-mismatch", value=address.broadcast, net=net, suggestion=net.broadcast_address)
    return address
