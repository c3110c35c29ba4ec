"""Read, add and delete IPv4 routes, and read routing rules, for the built-in IPsrcaddr.

All calls block. Pulse imports this module, so it uses only the standard library. See docs/design/addresses.md#routes.

References: rtnetlink(7), linux/rtnetlink.h, linux/fib_rules.h.
"""

from __future__ import annotations

import socket
import struct
import sys
from ipaddress import IPv4Network
from typing import NamedTuple

from hbcore.host.netlink import codec, rtnetlink
from hbcore.model.route_protocol import RouteProtocol

NEW_ROUTE, _DEL_ROUTE, GET_ROUTE = 24, 25, 26
NEW_RULE, GET_RULE = 32, 34
MAIN_TABLE = 254
MAX_METRIC = 0xFFFFFFFF
# rtmsg: family, destination length, source length, TOS, table, protocol, scope, type, flags
# A rule's header, fib_rule_hdr, has the same layout up to the table, and the same size.
_HEADER = struct.Struct("=BBBBBBBBI")
_U32 = struct.Struct("=I")
_DST, _OIF, _GATEWAY, _PRIORITY, _PREFSRC, _METRICS, _FLOW, _VIA, _ENCAP_TYPE, _ENCAP = 1, 4, 5, 6, 7, 8, 11, 18, 21, 22
_PATH_ATTRIBUTES = (_OIF, _GATEWAY, _METRICS, _FLOW, _VIA, _ENCAP_TYPE, _ENCAP)
_RULE_SUPPRESS_PREFIX_LENGTH = 14
_TYPE_UNICAST = 1
_FLAG_ONLINK, _FLAG_FIB_MATCH = 0x4, 0x2000
DUMP_REQUEST = _HEADER.pack(socket.AF_INET, 0, 0, 0, 0, 0, 0, 0, 0)


class Route(NamedTuple):
    """An IPv4 route.

    Attributes:
        ifindex: The outgoing interface; 0 if there is none, or if there are several next hops.
        gateway: The IPv4 gateway, or "".
        source: The preferred source address, or "".
        path: The packed attributes that a copy needs to take the same path: next hop, MTU and so on.
    """

    destination: IPv4Network
    table: int
    protocol: int
    ifindex: int
    gateway: str
    source: str
    metric: int
    is_onlink: bool
    path: bytes

    @property
    def is_source_route(self) -> bool:
        """True if IPsrcaddr has added the route."""
        return self.protocol == RouteProtocol.SOURCE_ADDRESS


def parse_route(body: bytes) -> Route:
    """Parse the payload of an RTM_NEWROUTE message."""
    _, prefix, _, _, table, protocol, _, _, flags = _HEADER.unpack_from(body)
    attributes = {kind: value for kind, _, value in codec.iter_attributes(body, _HEADER.size)}
    return Route(
        destination=IPv4Network((attributes.get(_DST, 0), prefix)),
        table=table,
        protocol=protocol,
        ifindex=_U32.unpack(attributes[_OIF])[0] if _OIF in attributes else 0,
        gateway=socket.inet_ntoa(attributes[_GATEWAY]) if _GATEWAY in attributes else "",
        source=socket.inet_ntoa(attributes[_PREFSRC]) if _PREFSRC in attributes else "",
        metric=_U32.unpack(attributes[_PRIORITY])[0] if _PRIORITY in attributes else 0,
        is_onlink=bool(flags & _FLAG_ONLINK),
        path=b"".join(codec.pack_attribute(kind, attributes[kind]) for kind in _PATH_ATTRIBUTES if kind in attributes),
    )


def parse_suppressed_length(body: bytes) -> int:
    """Return the prefix length up to which an RTM_NEWRULE payload ignores the main table's routes; -1 for none."""
    _, _, _, _, table, *_ = _HEADER.unpack_from(body)
    for kind, _, value in codec.iter_attributes(body, _HEADER.size):
        if kind == _RULE_SUPPRESS_PREFIX_LENGTH and table == MAIN_TABLE:
            return int.from_bytes(value, sys.byteorder, signed=True)
    return -1


def build_add_request(route: Route) -> rtnetlink.RtnlRequest:
    """Build a request that adds a source route ahead of those with the same destination and metric."""
    return NEW_ROUTE, codec.NLM_F_CREATE, _pack_source_route(route)


def build_delete_request(route: Route) -> rtnetlink.RtnlRequest:
    """Build a request that deletes a source route. It cannot match another route, and fails with ESRCH instead."""
    return _DEL_ROUTE, 0, _pack_source_route(route)


def _pack_source_route(route: Route) -> bytes:
    # The scope is global even without a gateway, so the kernel resolves gateways by the host's own routes.
    kind = (MAIN_TABLE, RouteProtocol.SOURCE_ADDRESS, rtnetlink.SCOPE_UNIVERSE, _TYPE_UNICAST)
    flags = _FLAG_ONLINK if route.is_onlink else 0
    body = _HEADER.pack(socket.AF_INET, route.destination.prefixlen, 0, 0, *kind, flags)
    body += codec.pack_attribute(_DST, route.destination.network_address.packed)
    body += codec.pack_attribute(_PRIORITY, _U32.pack(route.metric))
    return body + codec.pack_attribute(_PREFSRC, socket.inet_aton(route.source)) + route.path


def find_own_source(target: str, device: str = "") -> str:
    """Return the address from which this host would send to `target`, optionally through `device`.

    A source that IPsrcaddr or a Route resource has set is disregarded.
    Returns "" if `target` is not an IPv4 address, if it is unreachable, or if the query fails.
    """
    try:
        query = codec.pack_attribute(_DST, socket.inet_pton(socket.AF_INET, target))
        if device:
            query += codec.pack_attribute(_OIF, _U32.pack(socket.if_nametoindex(device)))
        headers = (_HEADER.pack(socket.AF_INET, 32, 0, 0, 0, 0, 0, 0, flags) for flags in (0, _FLAG_FIB_MATCH))
        with rtnetlink.open_socket() as sock:
            replies = rtnetlink.send_requests(sock, [(GET_ROUTE, 0, header + query) for header in headers])
            if any(code for code, _ in replies):
                return ""
            resolved, matched = (parse_route(body) for _, body in replies)
            if matched.source and matched.protocol in tuple(RouteProtocol):
                return rtnetlink.select_source(sock, resolved.ifindex, resolved.gateway or target)
            return resolved.source
    except OSError:
        return ""
