"""What the kernel's table should hold, given what the file says and which servers are healthy.

Pure: no clock, no sockets. Invariant: a service that is not ours is never touched; a new server enters before an old
one leaves, so that a service is not empty in between.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from socket import IPPROTO_TCP, IPPROTO_UDP

from msgspec import Struct
from msgspec.structs import replace

from hbcore.config.lvs.model import (
    ForwardingMethod,
    LvsEndpoint,
    RealServerConfig,
    VirtualServiceConfig,
    format_endpoint,
)
from hbcore.config.syntax.values import PORT_BY_SERVICE
from hbcore.host.netlink.ipvs import (
    FORWARD_METHODS,
    ONE_PACKET,
    PERSISTENT,
    SCHEDULER_FLAGS,
    IpvsServerKey,
    IpvsServerOptions,
    IpvsServiceKey,
    IpvsServiceOptions,
    IpvsTable,
)
from hbcore.lvs.checks.base import Check

PROTOCOLS = {"tcp": IPPROTO_TCP, "udp": IPPROTO_UDP, "fwm": 0}
Addresses = Mapping[str, Collection[str]]  # of the machines that are named


class Change(Struct, frozen=True):
    """One entry of the table. `verb`: add, set or del. `to`: of a server its way, of a service its manner."""

    verb: str
    service: IpvsServiceKey
    server: IpvsServerKey | None = None
    to: IpvsServerOptions | IpvsServiceOptions | None = None


def located(virtual: VirtualServiceConfig, addresses: Addresses) -> VirtualServiceConfig | None:
    """The same, with an address in the place of each name. Without the servers whose address nobody knows yet; None
    where it is the service's own.
    """
    six = virtual.endpoint.ipv6 if virtual.endpoint else any(real.endpoint.ipv6 for real in virtual.real_servers)
    place = virtual.endpoint and _located(virtual.endpoint, addresses, six)
    if virtual.endpoint and not place:
        return None
    six = ":" in place.host if place else six

    def real(one: RealServerConfig) -> RealServerConfig | None:
        found = _located(one.endpoint, addresses, six)
        return replace(one, endpoint=found) if found else None

    reals = tuple(found for one in virtual.real_servers if (found := real(one)))
    return replace(virtual, endpoint=place, real_servers=reals, fallback=virtual.fallback and real(virtual.fallback))


def _located(place: LvsEndpoint, addresses: Addresses, six: bool) -> LvsEndpoint | None:
    """A name with addresses of both kinds takes one of the service's kind."""
    known = sorted(addresses.get(place.host, ()), key=lambda ip: (":" in ip) is not six)
    return LvsEndpoint(known[0], place.port, hostname="" if known[0] == place.host else place.host) if known else None


def called(service: IpvsServiceKey) -> str:
    """As people read it, and as hbcore.config.lvs.model.called has it."""
    if service.fwmark:
        return f"mark {service.fwmark}"
    return format_endpoint(service.ip, service.port) + "/udp" * (service.protocol == IPPROTO_UDP)


def service_of(virtual: VirtualServiceConfig) -> IpvsServiceKey:
    if virtual.endpoint is None:
        servers = (*virtual.real_servers, *([virtual.fallback] if virtual.fallback else []))
        return IpvsServiceKey(fwmark=virtual.mark, ipv6=any(":" in real.endpoint.host for real in servers))
    place = virtual.endpoint
    return IpvsServiceKey(place.host, place.port, PROTOCOLS[virtual.protocol], ipv6=":" in place.host)


def check_of(virtual: VirtualServiceConfig, real: RealServerConfig) -> Check:
    """The question for this server."""
    service = service_of(virtual)
    ip, port = (
        real.endpoint.host,
        virtual.checkport or real.endpoint.port or service.port or PORT_BY_SERVICE.get(virtual.service, 0),
    )
    external = virtual.checktype.startswith("external")
    about = (service.ip, str(service.port)) if virtual.endpoint else (str(virtual.mark), "0")
    return Check(
        ip,
        port,
        virtual.service if virtual.checktype == "negotiate" else virtual.checktype,
        virtual.connect_checks,
        virtual.checkinterval,
        virtual.timeout,
        virtual.checkcount,
        virtual.failurecount,
        virtual.request if real.request is None else real.request,
        virtual.receive if real.receive is None else real.receive,
        virtual.httpmethod,
        virtual.virtualhost,
        virtual.login,
        virtual.passwd,
        virtual.database,
        virtual.checkcommand if external else "",
        (*about, ip, str(port)) if external else (),
        virtual.successcount,
        virtual.protocol,
    )


def servers_of(
    virtual: VirtualServiceConfig, healthy: Collection[Check], maintained: Collection[LvsEndpoint]
) -> dict[IpvsServerKey, IpvsServerOptions]:
    """Those of this service that get connections now. If none is healthy, the fallback does. `maintained`: servers in
    maintenance, which keep the connections that they have.
    """
    up, down, drained = (
        dict[IpvsServerKey, IpvsServerOptions](),
        dict[IpvsServerKey, IpvsServerOptions](),
        dict[IpvsServerKey, IpvsServerOptions](),
    )
    for real in virtual.real_servers:
        server = server_of(virtual, real)
        well = check_of(virtual, real) in healthy
        if is_drained(virtual, real, maintained):
            if well or virtual.quiescent:
                drained[server] = _way(real, 0)
        elif well:
            up[server] = _way(real, real.weight)
        elif virtual.quiescent:
            down[server] = _way(real, 0)
    if not up and virtual.fallback is not None and virtual.checktype != "off":
        up[server_of(virtual, virtual.fallback)] = _way(virtual.fallback, 1)
    return {**down, **drained, **up}


def is_drained(virtual: VirtualServiceConfig, real: RealServerConfig, maintained: Collection[LvsEndpoint]) -> bool:
    """By its weight, or by its name or address in `maintained`, where port 0 is any."""
    port = real.endpoint.port or service_of(virtual).port
    hosts = (real.endpoint.host, *([real.endpoint.hostname] if real.endpoint.hostname else []))
    return not real.weight or any(LvsEndpoint(host, one) in maintained for host in hosts for one in (0, port))


def manner_of(virtual: VirtualServiceConfig, six: bool) -> IpvsServiceOptions:
    flags = PERSISTENT * bool(virtual.persistent) | ONE_PACKET * virtual.ops
    for name in virtual.schedflags.split(","):
        flags |= SCHEDULER_FLAGS.get(name.strip(), 0)
    bits = min(virtual.netmask or 128, 128 if six else 32)
    return IpvsServiceOptions(virtual.scheduler, flags, virtual.persistent, bits)


def changes(now: IpvsTable, wanted: IpvsTable, ours: Collection[IpvsServiceKey]) -> Iterator[Change]:
    """From one table to the other. `ours`: services that may go if they are no longer wanted."""
    for service, entry in wanted.items():
        there = now.get(service)
        if there is None or there.options != entry.options:
            yield Change("set" if there else "add", service, None, entry.options)
        before = there.servers if there else {}
        for server, way in entry.servers.items():
            if before.get(server) != way:
                yield Change("set" if server in before else "add", service, server, way)
        for server in before:
            if server not in entry.servers:
                yield Change("del", service, server)
    for service in now:
        if service in ours and service not in wanted:
            yield Change("del", service)


def server_of(virtual: VirtualServiceConfig, real: RealServerConfig) -> IpvsServerKey:
    """The port can be another one only where the packets are rewritten."""
    port = virtual.endpoint.port if virtual.endpoint else 0
    return IpvsServerKey(
        real.endpoint.host, (real.endpoint.port if real.forward is ForwardingMethod.MASQ else 0) or port
    )


def _way(real: RealServerConfig, weight: int) -> IpvsServerOptions:
    return IpvsServerOptions(FORWARD_METHODS[real.forward], weight, real.lower, real.upper)
