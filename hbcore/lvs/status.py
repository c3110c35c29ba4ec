"""Build the API status of a load balancer: its virtual services, their real servers and the servers' health."""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.checks.health_monitor import ServerHealth
from hbcore.config.lvs.model import RealServerConfig, VirtualServiceConfig, format_endpoint, format_service
from hbcore.host.netlink.ipvs import IpvsEntry
from hbcore.lvs import desired_table
from hbcore.lvs.director import LoadBalancer, format_result


def build_director_status(balancer: LoadBalancer) -> LvsDirector:
    """Return the current status. `serving` is set only if a service is actually in the kernel's table."""
    services = [_build_service(virtual, balancer) for virtual in balancer.virtuals]
    serving = balancer.serving and any(
        desired_table.to_service(virtual) in balancer.ipvs.table for virtual in balancer.virtuals
    )
    return LvsDirector(
        file=str(balancer.watcher.file),
        serving=serving,
        services=services,
        errors=balancer.errors,
        current=balancer.is_current(),
    )


def _build_service(virtual: VirtualServiceConfig, balancer: LoadBalancer) -> LvsService:
    entry = balancer.ipvs.table.get(desired_table.to_service(virtual))
    address = format_service(virtual)
    name = format_service(virtual, use_hostname=True)
    return LvsService(
        endpoint=address,
        name=name if name != address else "",
        title=virtual.servicename,
        scheduler=virtual.scheduler,
        servers=[*_build_servers(virtual, balancer, entry), *_build_fallback(virtual, entry)],
    )


def _build_servers(
    virtual: VirtualServiceConfig, balancer: LoadBalancer, entry: IpvsEntry | None
) -> Iterator[LvsServer]:
    for real in virtual.real_servers:
        health = balancer.monitor.health.get(desired_table.build_check(virtual, real), ServerHealth())
        state = {None: "unknown", True: "up", False: "down"}[health.up]
        if desired_table.is_drained(virtual, real, balancer.maintenance) and health.up:
            state = "drained"
        message = format_result(health.last_result) if health.last_result else ""
        yield _build_server(virtual, real, entry, state=state, since=health.since_s or None, detail=message)


def _build_fallback(virtual: VirtualServiceConfig, entry: IpvsEntry | None) -> Iterator[LvsServer]:
    """Yield the fallback server if it is currently in the kernel's table."""
    if virtual.fallback and entry and desired_table.to_server(virtual, virtual.fallback) in entry.servers:
        yield _build_server(virtual, virtual.fallback, entry, state="fallback")


def _build_server(
    virtual: VirtualServiceConfig, real: RealServerConfig, entry: IpvsEntry | None, **fields: object
) -> LvsServer:
    server = desired_table.to_server(virtual, real)
    connections = entry.connections.get(server, 0) if entry else None
    address = format_endpoint(real.endpoint.host, real.endpoint.port or server.port)
    name = real.endpoint.hostname
    return LvsServer(endpoint=address, name=name, weight=real.weight, connections=connections, **fields)  # type: ignore[arg-type]
