"""The built-in IPsrcaddr: make an address the source of this host's outgoing connections.

The kernel deletes a route together with its source address. The host's routes are therefore never changed. Copies with
the new source, called source routes, are added ahead of them, and only those are lost with the address.
See docs/design/addresses.md#routes.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
from collections.abc import Iterable, Sequence
from ipaddress import IPv4Network

from hbcore.host.net.vip import VipResult
from hbcore.host.netlink import routes, rtnetlink
from hbcore.host.netlink.dump import NetlinkDumper
from hbcore.host.netlink.routes import Route
from hbcore.model.config import Resource
from hbcore.model.events import OperationOutcome
from hbcore.model.route_protocol import RouteProtocol

_DEFAULT = IPv4Network("0.0.0.0/0")
# A second default route would not always win: the kernel alternates between them while the gateway's ARP entry is stale
# (fib_select_default).
_DEFAULT_HALVES = tuple(_DEFAULT.subnets())


async def run_operation(resource: Resource, operation: str, timeout_s: float) -> VipResult:
    """Run "start", "stop" or "status" for an IPsrcaddr resource with valid parameters.

    The status is RUNNING if the source routes match the host's routes and take precedence, STOPPED if there are none,
    and otherwise FAILED.
    """
    ip = resource.parameters["ipaddress"]
    destination = IPv4Network(resource.parameters.get("destination", _DEFAULT))
    try:
        async with asyncio.timeout(timeout_s):
            outcome, code = await _run(ip, destination, operation)
    except TimeoutError:
        return OperationOutcome.UNKNOWN, "address-timeout", {"ip": ip}
    except OSError as error:
        return OperationOutcome.UNKNOWN, "address-unknown", {"ip": ip, "reason": os.strerror(error.errno or 0)}
    return outcome, code, {"ip": ip, "destination": str(destination)}


async def _run(ip: str, destination: IPv4Network, operation: str) -> tuple[OperationOutcome, str]:
    with contextlib.closing(NetlinkDumper()) as dumper:
        interfaces = {address.ifindex for address in await dumper.list_addresses() if address.ip == ip}
        table = await dumper.list_routes() if interfaces else []
        suppressed_length = await dumper.read_suppressed_length()
    present = [route for route in table if _belongs_to(route, ip, destination)]
    if operation == "stop":
        await asyncio.to_thread(_replace_routes, present, [])
        return OperationOutcome.OK, "source-address-unused"
    wanted = _plan_routes(table, suppressed_length, ip, interfaces, destination)
    is_in_effect = set(present) == set(wanted) and all(_select_route(table, r.destination) == r for r in wanted)
    if operation == "status":
        if not present:
            return OperationOutcome.STOPPED, "source-address-unused"
        if not is_in_effect:
            return OperationOutcome.FAILED, "source-address-outdated"
        return OperationOutcome.RUNNING, "source-address-used"
    if not wanted:
        return OperationOutcome.FAILED, "source-address-no-route" if interfaces else "address-absent"
    if not is_in_effect:
        await asyncio.to_thread(_replace_routes, present, wanted)
    return OperationOutcome.OK, "source-address-used"


def _belongs_to(route: Route, ip: str, destination: IPv4Network) -> bool:
    """True for a source route of the resource with these parameters."""
    if not route.is_source_route or route.source != ip:
        return False
    if destination != _DEFAULT:
        return route.destination == destination
    return route.destination in _DEFAULT_HALVES or _is_subnet_route(route, ip)


def _is_subnet_route(route: Route, ip: str) -> bool:
    return not route.gateway and route.destination.prefixlen > 1 and route.destination.supernet_of(IPv4Network(ip))


def _plan_routes(
    table: Sequence[Route], suppressed_length: int, ip: str, interfaces: set[int], destination: IPv4Network
) -> list[Route]:
    """Return the source routes that the host's routes call for; none if the traffic may take another path.

    As in the stock agent, the default destination includes the address's subnet. A missing default route is tolerated,
    because a network manager may be about to restore it.
    """
    host_routes = [route for route in table if not route.is_source_route]
    networks = [destination]
    if destination == _DEFAULT:
        subnets = {r.destination for r in host_routes if r.ifindex in interfaces and _is_subnet_route(r, ip)}
        networks = [*subnets, *_DEFAULT_HALVES]
    originals = {network: route for network in networks if (route := _select_route(host_routes, network))}
    if any(route.ifindex not in interfaces for route in originals.values()):
        return []
    # A rule, such as wg-quick's, may skip a route in favor of another table. A more specific copy would escape it.
    if any(route.destination.prefixlen <= suppressed_length for route in originals.values()):
        return []
    return [_copy_route(route, network, ip) for network, route in originals.items()]


def _copy_route(route: Route, network: IPv4Network, ip: str) -> Route:
    # A longer prefix wins with any metric. With the same metric, a VPN could no longer add its own route to `network`.
    metric = route.metric if route.destination == network else routes.MAX_METRIC
    return route._replace(destination=network, source=ip, metric=metric, protocol=RouteProtocol.SOURCE_ADDRESS)


def _select_route(table: Iterable[Route], network: IPv4Network) -> Route | None:
    """Return the route that the kernel prefers among those that cover all of `network`."""
    covering = (route for route in table if route.destination.supernet_of(network))
    return max(covering, key=lambda route: route.destination.prefixlen, default=None)


def _replace_routes(old: Sequence[Route], new: Sequence[Route]) -> None:
    requests = [*map(routes.build_delete_request, old), *map(routes.build_add_request, new)]
    with rtnetlink.open_socket() as sock:
        for code in rtnetlink.apply_changes(sock, requests):
            if code not in (0, errno.ESRCH):
                raise OSError(code, os.strerror(code))
