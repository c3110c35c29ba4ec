"""Compute the desired IPVS table from the configuration and the servers' health, and the changes that lead to it.

All functions are pure. Services that this process does not manage are never changed. New real servers are added before
old ones are removed, so that a service is never empty in between.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from socket import IPPROTO_TCP, IPPROTO_UDP

from msgspec import Struct
from msgspec.structs import replace

from hbcore.checks.base import HealthCheck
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
    IpvsEntry,
    IpvsServerKey,
    IpvsServerOptions,
    IpvsServiceKey,
    IpvsServiceOptions,
    IpvsTable,
)

PROTOCOLS = {"tcp": IPPROTO_TCP, "udp": IPPROTO_UDP, "fwm": 0}
AddressesByHost = Mapping[str, Collection[str]]  # host name or literal address -> IP addresses


class IpvsChange(Struct, frozen=True):
    """One change to a service or real server in the IPVS table.

    Attributes:
        verb: "add", "set" or "del".
        service: The service to change, or the one that `server` belongs to.
        server: The real server to change, or None to change the service itself.
        settings: The new options of the server or service; None for "del".
    """

    verb: str
    service: IpvsServiceKey
    server: IpvsServerKey | None = None
    settings: IpvsServerOptions | IpvsServiceOptions | None = None


def resolve_virtual(virtual: VirtualServiceConfig, addresses: AddressesByHost) -> VirtualServiceConfig | None:
    """Return a copy of a virtual service with host names replaced by addresses.

    Servers that are not resolved yet are omitted. The result is None if the service's own name is not resolved.
    """
    ipv6 = virtual.endpoint.ipv6 if virtual.endpoint else any(real.endpoint.ipv6 for real in virtual.real_servers)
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
    """Resolve an endpoint, preferring the address family given by `ipv6`. Return None if it is unknown."""
    ips = sorted(addresses.get(endpoint.host, ()), key=lambda ip: (":" in ip) is not ipv6)
    if not ips:
        return None
    return LvsEndpoint(ips[0], endpoint.port, hostname="" if ips[0] == endpoint.host else endpoint.host)


def format_service(service: IpvsServiceKey) -> str:
    """Return the display name of an IPVS service, in the format of `hbcore.config.lvs.model.format_service`."""
    if service.fwmark:
        return f"mark {service.fwmark}"
    return format_endpoint(service.ip, service.port) + "/udp" * (service.protocol == IPPROTO_UDP)


def to_service(virtual: VirtualServiceConfig) -> IpvsServiceKey:
    """Return the IPVS key of a resolved virtual service. A firewall mark service uses its servers' address family."""
    if virtual.endpoint is None:
        servers = (*virtual.real_servers, *([virtual.fallback] if virtual.fallback else []))
        return IpvsServiceKey(fwmark=virtual.mark, ipv6=any(":" in real.endpoint.host for real in servers))
    endpoint = virtual.endpoint
    return IpvsServiceKey(endpoint.host, endpoint.port, PROTOCOLS[virtual.protocol], ipv6=":" in endpoint.host)


def build_check(virtual: VirtualServiceConfig, real: RealServerConfig) -> HealthCheck:
    """Return the health check for one real server of a resolved virtual service."""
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
        ca=virtual.verifycert,
        statuses=virtual.httpstatus,
    )


def select_servers(
    virtual: VirtualServiceConfig, healthy: Collection[HealthCheck], maintenance: Collection[LvsEndpoint]
) -> dict[IpvsServerKey, IpvsServerOptions]:
    """Return the real servers that belong in a service's IPVS entry, with their options.

    A drained server (one being taken out of service) stays with weight 0 while it is healthy, so that it keeps its
    connections and persistent clients. A failed server is omitted, or gets weight 0 if `keeps_failed_servers`. If no
    server takes new connections, the fallback server is added, unless the check type is `off`.

    Args:
        virtual: The resolved virtual service.
        healthy: The checks whose servers are up.
        maintenance: The servers that are listed in the maintenance directory.
    """
    up = dict[IpvsServerKey, IpvsServerOptions]()
    down = dict[IpvsServerKey, IpvsServerOptions]()
    drained = dict[IpvsServerKey, IpvsServerOptions]()
    for real in virtual.real_servers:
        server = to_server(virtual, real)
        is_healthy = build_check(virtual, real) in healthy
        if is_drained(virtual, real, maintenance):
            if is_healthy or keeps_failed_servers(virtual):
                drained[server] = _build_server_options(real, 0)
        elif is_healthy:
            up[server] = _build_server_options(real, real.weight)
        elif keeps_failed_servers(virtual):
            down[server] = _build_server_options(real, 0)
    if not up and virtual.fallback is not None and virtual.checktype != "off":
        up[to_server(virtual, virtual.fallback)] = _build_server_options(virtual.fallback, 1)
    return {**down, **drained, **up}


def keeps_failed_servers(virtual: VirtualServiceConfig) -> bool:
    """True if a failed server stays in the table with weight 0, which preserves its established connections.

    `quiescent` asks for that, but a persistent service cannot have it. To the kernel, such a server looks like a
    drained one, and a single sysctl decides for the whole host whether both keep their persistent clients or both lose
    them. Clients of a failed server must move, and those of a drained one must not, so the failed one is removed.
    """
    return virtual.quiescent and not virtual.persistent


def list_presumed_healthy(
    virtual: VirtualServiceConfig, entry: IpvsEntry, maintenance: Collection[LvsEndpoint]
) -> Iterator[HealthCheck]:
    """Yield the checks of the servers that were healthy when `entry` was written, perhaps by an earlier process.

    They count as healthy until they have a result. That includes a drained server, which would otherwise be removed for
    a moment, and lose the sessions that the drain is waiting for.
    """
    present = {server.ip for server in entry.servers}
    active = {server.ip for server, options in entry.servers.items() if options.weight}
    for real in virtual.real_servers:
        proves_health = is_drained(virtual, real, maintenance) and not keeps_failed_servers(virtual)
        if real.endpoint.host in (present if proves_health else active):
            yield build_check(virtual, real)


def is_drained(virtual: VirtualServiceConfig, real: RealServerConfig, maintenance: Collection[LvsEndpoint]) -> bool:
    """True if a real server has weight 0, or its name or address is in `maintenance`, where port 0 matches any."""
    port = real.endpoint.port or to_service(virtual).port
    hosts = (real.endpoint.host, *([real.endpoint.hostname] if real.endpoint.hostname else []))
    return not real.weight or any(LvsEndpoint(host, p) in maintenance for host in hosts for p in (0, port))


def build_service_options(virtual: VirtualServiceConfig, ipv6: bool) -> IpvsServiceOptions:
    """Return a service's IPVS options: scheduler, flags, persistence timeout and prefix length."""
    flags = PERSISTENT * bool(virtual.persistent) | ONE_PACKET * virtual.ops
    for name in virtual.schedflags.split(","):
        flags |= SCHEDULER_FLAGS.get(name.strip(), 0)
    bits = min(virtual.netmask or 128, 128 if ipv6 else 32)
    return IpvsServiceOptions(virtual.scheduler, flags, virtual.persistent, bits)


def diff(current: IpvsTable, desired: IpvsTable, managed: Collection[IpvsServiceKey]) -> Iterator[IpvsChange]:
    """Yield the changes that turn `current` into `desired`. Only services in `managed` are ever deleted."""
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
    """Return the IPVS key of a real server. Its port can differ from the service's only with NAT (`masq`)."""
    port = virtual.endpoint.port if virtual.endpoint else 0
    return IpvsServerKey(
        real.endpoint.host, (real.endpoint.port if real.forward is ForwardingMethod.MASQ else 0) or port
    )


def _build_server_options(real: RealServerConfig, weight: int) -> IpvsServerOptions:
    return IpvsServerOptions(FORWARD_METHODS[real.forward], weight, real.lower, real.upper)
