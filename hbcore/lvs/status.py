"""What people read of a director: its services, their servers, and how these are."""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.api.schema import LvsDirector, LvsServer, LvsService
from hbcore.config.lvs.model import RealServerConfig, VirtualServiceConfig, format_endpoint, format_service
from hbcore.host.netlink.ipvs import IpvsEntry
from hbcore.lvs import desired_table
from hbcore.lvs.director import Work, said_of
from hbcore.lvs.health_monitor import Health


def shown(work: Work) -> LvsDirector:
    services = [_service(virtual, work) for virtual in work.virtuals]
    serving = work.serving and any(desired_table.service_of(virtual) in work.kernel.table for virtual in work.virtuals)
    return LvsDirector(
        file=str(work.source.file), serving=serving, services=services, troubles=work.troubles,
        current=work.is_current(),
    )  # fmt: skip


def _service(virtual: VirtualServiceConfig, work: Work) -> LvsService:
    entry = work.kernel.table.get(desired_table.service_of(virtual))
    place, name = format_service(virtual), format_service(virtual, use_hostname=True)
    return LvsService(
        place=place, name=name if name != place else "", title=virtual.servicename, scheduler=virtual.scheduler,
        servers=[*_servers(virtual, work, entry), *_fallback(virtual, entry)],
    )  # fmt: skip


def _servers(virtual: VirtualServiceConfig, work: Work, entry: IpvsEntry | None) -> Iterator[LvsServer]:
    for real in virtual.real_servers:
        health = work.watch.health.get(desired_table.check_of(virtual, real), Health())
        state = {None: "unknown", True: "up", False: "down"}[health.up]
        if desired_table.is_drained(virtual, real, work.maintained) and health.up:
            state = "drained"
        said = said_of(health.last) if health.last else ""
        yield _server(virtual, real, entry, state=state, since=health.since_s or None, said=said)


def _fallback(virtual: VirtualServiceConfig, entry: IpvsEntry | None) -> Iterator[LvsServer]:
    """Only while it gets connections."""
    if virtual.fallback and entry and desired_table.server_of(virtual, virtual.fallback) in entry.servers:
        yield _server(virtual, virtual.fallback, entry, state="fallback")


def _server(
    virtual: VirtualServiceConfig, real: RealServerConfig, entry: IpvsEntry | None, **more: object
) -> LvsServer:
    server = desired_table.server_of(virtual, real)
    connections = entry.connections.get(server, 0) if entry else None
    place = format_endpoint(real.endpoint.host, real.endpoint.port or server.port)
    return LvsServer(place=place, name=real.endpoint.hostname, weight=real.weight, connections=connections, **more)  # type: ignore[arg-type]
