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
from hbcore.lvs.checks.base import HealthCheck

PROTOCOLS = {"tcp": IPPROTO_TCP, "udp": IPPROTO_UDP, "fwm": 0}
AddressesByHost = Mapping[str, Collection[str]]  # of the machines that are named


class IpvsChange(Struct, frozen=True):
    """One entry of the table. `verb`: add, set or del. `to`: of a server its way, of a service its manner."""

    verb: str
    service: IpvsServiceKey
    server: IpvsServerKey | None = None
    settings: IpvsServerOptions | IpvsServiceOptions | None = None


def resolve_virtual(virtual: VirtualServiceConfig, addresses: AddressesByHost) -> VirtualServiceConfig | None:
    """The same, with an address in the place of each name. Without the servers whose address nobody knows yet; None
    where it is the service's own.
    """
    ipv6 = (
        virtual.endpoint.ipv6
        if virtual.endpoint
        else any(resolve_real.endpoint.ipv6 for resolve_real in virtual.real_servers)
    )
    endpoint = virtual.endpoint and _resolve_endpoint(virtual.endpoint, addresses, ipv6)
    if virtual.endpoint and not endpoint:
        return None
    ipv6 = ":" in endpoint.host if endpoint else ipv6

    def resolve_real(server: RealServerConfig) -> RealServerConfig | None:
        resolved = _resolve_endpoint(server.endpoint, addresses, ipv6)
        return replace(server, endpoint=resolved) if resolved else None

    reals = tuple(resolved for server in virtual.real_servers if (resolved := resolve_real(server)))
    return replace(
        virtual, endpoint=endpoint, real_servers=reals, fallback=virtual.fallback and resolve_real(virtual.fallback)
    )


def _resolve_endpoint(endpoint: LvsEndpoint, addresses: AddressesByHost, ipv6: bool) -> LvsEndpoint | None:
    """A name with addresses of both kinds takes one of the service's kind."""
    ips = sorted(addresses.get(endpoint.host, ()), key=lambda ip: (":" in ip) is not ipv6)
    return (
        LvsEndpoint(ips[0], endpoint.port, hostname="" if ips[0] == endpoint.host else endpoint.host) if ips else None
    )


def format_service(service: IpvsServiceKey) -> str:
    """As people read it, and as hbcore.config.lvs.model.called has it."""
    if service.fwmark:
        return f"mark {service.fwmark}"
    return format_endpoint(service.ip, service.port) + "/udp" * (service.protocol == IPPROTO_UDP)


def to_service(virtual: VirtualServiceConfig) -> IpvsServiceKey:
    if virtual.endpoint is None:
        servers = (*virtual.real_servers, *([virtual.fallback] if virtual.fallback else []))
        return IpvsServiceKey(fwmark=virtual.mark, ipv6=any(":" in real.endpoint.host for real in servers))
    endpoint = virtual.endpoint
    return IpvsServiceKey(endpoint.host, endpoint.port, PROTOCOLS[virtual.protocol], ipv6=":" in endpoint.host)


def build_check(virtual: VirtualServiceConfig, real: RealServerConfig) -> HealthCheck:
    """The question for this server."""
    service = to_service(virtual)
    ip, port = (
        real.endpoint.host,
        virtual.checkport or real.endpoint.port or service.port or PORT_BY_SERVICE.get(virtual.service, 0),
    )
    external = virtual.checktype.startswith("external")
    service_args = (service.ip, str(service.port)) if virtual.endpoint else (str(virtual.mark), "0")
    return HealthCheck(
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
        (*service_args, ip, str(port)) if external else (),
        virtual.successcount,
        virtual.protocol,
    )


def select_servers(
    virtual: VirtualServiceConfig, healthy: Collection[HealthCheck], maintenance: Collection[LvsEndpoint]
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
        server = to_server(virtual, real)
        is_healthy = build_check(virtual, real) in healthy
        if is_drained(virtual, real, maintenance):
            if is_healthy or virtual.quiescent:
                drained[server] = _build_server_options(real, 0)
        elif is_healthy:
            up[server] = _build_server_options(real, real.weight)
        elif virtual.quiescent:
            down[server] = _build_server_options(real, 0)
    if not up and virtual.fallback is not None and virtual.checktype != "off":
        up[to_server(virtual, virtual.fallback)] = _build_server_options(virtual.fallback, 1)
    return {**down, **drained, **up}


def is_drained(virtual: VirtualServiceConfig, real: RealServerConfig, maintenance: Collection[LvsEndpoint]) -> bool:
    """By its weight, or by its name or address in `maintained`, where port 0 is any."""
    port = real.endpoint.port or to_service(virtual).port
    hosts = (real.endpoint.host, *([real.endpoint.hostname] if real.endpoint.hostname else []))
    return not real.weight or any(LvsEndpoint(host, p) in maintenance for host in hosts for p in (0, port))


def build_service_options(virtual: VirtualServiceConfig, ipv6: bool) -> IpvsServiceOptions:
    flags = PERSISTENT * bool(virtual.persistent) | ONE_PACKET * virtual.ops
    for name in virtual.schedflags.split(","):
        flags |= SCHEDULER_FLAGS.get(name.strip(), 0)
    bits = min(virtual.netmask or 128, 128 if ipv6 else 32)
    return IpvsServiceOptions(virtual.scheduler, flags, virtual.persistent, bits)


def diff(current: IpvsTable, desired: IpvsTable, managed: Collection[IpvsServiceKey]) -> Iterator[IpvsChange]:
    """From one table to the other. `ours`: services that may go if they are no longer wanted."""
    for service, entry in desired.items():
        existing = current.get(service)
        if existing is None or existing.options != entry.options:
            yield IpvsChange("set" if existing else "add", service, None, entry.options)
        old_servers = existing.servers if existing else {}
        for server, options in entry.servers.items():
            if old_servers.get(server) != options:
                yield IpvsChange("set" if server in old_servers else "add", service, server, options)
        for server in old_servers:
            if server not in entry.servers:
                yield IpvsChange("del", service, server)
    for service in current:
        if service in managed and service not in desired:
            yield IpvsChange("del", service)


def to_server(virtual: VirtualServiceConfig, real: RealServerConfig) -> IpvsServerKey:
    """The port can be another one only where the packets are rewritten."""
    port = virtual.endpoint.port if virtual.endpoint else 0
    return IpvsServerKey(
        real.endpoint.host, (real.endpoint.port if real.forward is ForwardingMethod.MASQ else 0) or port
    )


def _build_server_options(real: RealServerConfig, weight: int) -> IpvsServerOptions:
    return IpvsServerOptions(FORWARD_METHODS[real.forward], weight, real.lower, real.upper)
