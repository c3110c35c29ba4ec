"""Translate `virtual_routes`, which have the syntax of ip-route(8), into ocf:heartbeat:Route resources."""

from __future__ import annotations

import re
from collections.abc import Sequence
from ipaddress import ip_interface

from msgspec import Struct

from hbcore.admin.keepalived.syntax import Directive, ImportReport
from hbcore.agents.route import NUMBER_PARAMETER
from hbcore.model.route_protocol import RouteProtocol

_OPTIONS = {
    "to": "destination", "dev": "device", "oif": "device", "via": "gateway", "gw": "gateway", "src": "source",
    "table": "table", "metric": "metric", "priority": "metric", "preference": "metric", "scope": "scope",
    "protocol": "protocol",
}  # fmt: skip
_DEFAULT_DESTINATIONS = ("default", "default6")
_DEFAULT_IPV6_METRIC = 1024  # IP6_RT_PRIO_USER, which a metric of 0 selects


class RouteKey(Struct, frozen=True):
    """What must be unique among a host's routes for `ip route add` to succeed."""

    destination: str
    table: str
    metric: int


class Route(Struct, frozen=True):
    """A Route resource.

    Attributes:
        resource: Its text in haresources.
        table: Its `table` parameter, such as "main protocol 18 metric 50". The agent of resource-agents 4.12 has no
            parameters for the further options, but passes this one to `ip route add`, `del` and `show` word by word.
    """

    resource: str
    table: str
    key: RouteKey


class _UntranslatableError(Exception):
    """The agent cannot express a route. The argument is the offending word."""


def read_route(entry: Directive, report: ImportReport) -> Route | None:
    """Translate a line of `virtual_routes`, or report an error and return None."""
    try:
        options = _read_options(entry)
        route = _build_route(options)
    except _UntranslatableError as error:
        report.error(entry.location, "import-route-option", value=error)
        return None
    if "no_track" in entry.args:
        report.warning(entry.location, "import-no-equivalent", keyword="no_track")
    report.warning(entry.location, "import-route", destination=options["destination"])
    return route


def list_route_resources(routes: Sequence[Route]) -> list[str]:
    """Return the text of each route in haresources.

    The resources of a group must differ in that file. Routes that differ only in their table or metric therefore get a
    `number`, which the agent ignores.
    """
    resources = [route.resource for route in routes]
    return [
        resource if resources.count(resource) == 1 else f"{resource}::{NUMBER_PARAMETER}={number}"
        for number, resource in enumerate(resources, 1)
    ]


def _read_options(entry: Directive) -> dict[str, str]:
    options: dict[str, str] = {}
    words = (word for word in (entry.keyword, *entry.args) if word != "no_track")
    for word in words:
        if word in _OPTIONS:
            value = next(words, "")
            if value in ("inet", "inet6"):  # the gateway's family
                value = next(words, "")
            if not re.fullmatch(r"[0-9]{1,10}" if _OPTIONS[word] == "metric" else r"[\w.:/-]+", value):
                raise _UntranslatableError(value or word)
            options[_OPTIONS[word]] = value
        elif "destination" not in options and (word in _DEFAULT_DESTINATIONS or re.search(r"[.:]", word)):
            options["destination"] = word
        else:
            raise _UntranslatableError(word)
    if "destination" not in options or not options.keys() & {"device", "gateway"}:
        raise _UntranslatableError(entry.keyword)
    return options


def _build_route(options: dict[str, str]) -> Route:
    destination = options["destination"]
    is_ipv6 = destination == "default6" or ":" in destination or ":" in options.get("gateway", "")
    if destination in _DEFAULT_DESTINATIONS:
        destination = "::/0" if is_ipv6 else "0.0.0.0/0"
    # The agent accepts a source only as `ip address` prints it, and haresources cannot hold its `::`.
    if is_ipv6 and "source" in options:
        raise _UntranslatableError("src")
    destination = _format_address(destination, is_ipv6=is_ipv6)
    words = ["ocf:heartbeat:Route", f"destination={destination}"]
    for name in ("gateway", "source"):
        if name in options:
            words.append(f"{name}={_format_address(options[name].partition('/')[0], is_ipv6=is_ipv6)}")
    if "device" in options:
        words.append(f"device={options['device']}")
    table = [options.get("table", "main"), "protocol", options.get("protocol", str(RouteProtocol.KEEPALIVED))]
    if "scope" in options and not is_ipv6:  # IPv6 routes have no scope
        table += ("scope", options["scope"])
    metric = int(options.get("metric", 0)) or (_DEFAULT_IPV6_METRIC if is_ipv6 else 0)
    # The host's routes may have that protocol too. Without a metric, the agent would take them for its own.
    if "metric" in options or "protocol" in options:
        table += ("metric", str(metric))
    return Route("::".join(words), " ".join(table), RouteKey(destination, table[0], metric))


def _format_address(text: str, *, is_ipv6: bool) -> str:
    """Return an address with its optional prefix length, and without `::`, which separates arguments in haresources."""
    try:
        ip = ip_interface(text.replace("%", " ")).ip
    except ValueError:
        raise _UntranslatableError(text) from None
    if (ip.version == 6) != is_ipv6:
        raise _UntranslatableError(text)
    _, slash, length = text.partition("/")
    return re.sub(r"\b0+\B", "", ip.exploded) + slash + length
