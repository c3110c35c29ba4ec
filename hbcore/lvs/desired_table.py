"""What the kernel's table should hold, given what the file says and which servers are healthy.

Pure: no clock, no sockets. Invariant: a service that is not ours is never touched; a new server enters before an old
one leaves, so that a service is not empty in between.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from socket import IPPROTO_TCP, IPPROTO_UDP

from msgspec import Struct
from msgspec.structs import replace

from hbcore.config.lvs.model import Forward, Place, Real, Virtual, placed
from hbcore.config.syntax.values import PORT_BY_SERVICE
from hbcore.host.netlink.ipvs import (
    FORWARD,
    ONE_PACKET,
    PERSISTENT,
    SCHEDULER_FLAGS,
    Manner,
    Server,
    Service,
    Table,
    Way,
)
from hbcore.lvs.checks.base import Check

PROTOCOLS = {"tcp": IPPROTO_TCP, "udp": IPPROTO_UDP, "fwm": 0}
Addresses = Mapping[str, Collection[str]]  # of the machines that are named


class Change(Struct, frozen=True):
    """One entry of the table. `verb`: add, set or del. `to`: of a server its way, of a service its manner."""

    verb: str
    service: Service
    server: Server | None = None
    to: Way | Manner | None = None


def located(virtual: Virtual, addresses: Addresses) -> Virtual | None:
    """The same, with an address in the place of each name. Without the servers whose address nobody knows yet; None
    where it is the service's own.
    """
    six = virtual.place.six if virtual.place else any(real.place.six for real in virtual.reals)
    place = virtual.place and _located(virtual.place, addresses, six)
    if virtual.place and not place:
        return None
    six = ":" in place.host if place else six

    def real(one: Real) -> Real | None:
        found = _located(one.place, addresses, six)
        return replace(one, place=found) if found else None

    reals = tuple(found for one in virtual.reals if (found := real(one)))
    return replace(virtual, place=place, reals=reals, fallback=virtual.fallback and real(virtual.fallback))


def _located(place: Place, addresses: Addresses, six: bool) -> Place | None:
    """A name with addresses of both kinds takes one of the service's kind."""
    known = sorted(addresses.get(place.host, ()), key=lambda ip: (":" in ip) is not six)
    return Place(known[0], place.port, name="" if known[0] == place.host else place.host) if known else None


def called(service: Service) -> str:
    """As people read it, and as hbcore.config.lvs.model.called has it."""
    if service.mark:
        return f"mark {service.mark}"
    return placed(service.ip, service.port) + "/udp" * (service.protocol == IPPROTO_UDP)


def service_of(virtual: Virtual) -> Service:
    if virtual.place is None:
        servers = (*virtual.reals, *([virtual.fallback] if virtual.fallback else []))
        return Service(mark=virtual.mark, six=any(":" in real.place.host for real in servers))
    place = virtual.place
    return Service(place.host, place.port, PROTOCOLS[virtual.protocol], six=":" in place.host)


def check_of(virtual: Virtual, real: Real) -> Check:
    """The question for this server."""
    service = service_of(virtual)
    ip, port = (
        real.place.host,
        virtual.checkport or real.place.port or service.port or PORT_BY_SERVICE.get(virtual.service, 0),
    )
    external = virtual.checktype.startswith("external")
    about = (service.ip, str(service.port)) if virtual.place else (str(virtual.mark), "0")
    return Check(
        ip,
        port,
        virtual.service if virtual.checktype == "negotiate" else virtual.checktype,
        virtual.connects,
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


def servers_of(virtual: Virtual, healthy: Collection[Check], maintained: Collection[Place]) -> dict[Server, Way]:
    """Those of this service that get connections now. If none is healthy, the fallback does. `maintained`: servers in
    maintenance, which keep the connections that they have.
    """
    up, down, drained = dict[Server, Way](), dict[Server, Way](), dict[Server, Way]()
    for real in virtual.reals:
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


def is_drained(virtual: Virtual, real: Real, maintained: Collection[Place]) -> bool:
    """By its weight, or by its name or address in `maintained`, where port 0 is any."""
    port = real.place.port or service_of(virtual).port
    hosts = (real.place.host, *([real.place.name] if real.place.name else []))
    return not real.weight or any(Place(host, one) in maintained for host in hosts for one in (0, port))


def manner_of(virtual: Virtual, six: bool) -> Manner:
    flags = PERSISTENT * bool(virtual.persistent) | ONE_PACKET * virtual.ops
    for name in virtual.schedflags.split(","):
        flags |= SCHEDULER_FLAGS.get(name.strip(), 0)
    bits = min(virtual.netmask or 128, 128 if six else 32)
    return Manner(virtual.scheduler, flags, virtual.persistent, bits)


def changes(now: Table, wanted: Table, ours: Collection[Service]) -> Iterator[Change]:
    """From one table to the other. `ours`: services that may go if they are no longer wanted."""
    for service, entry in wanted.items():
        there = now.get(service)
        if there is None or there.manner != entry.manner:
            yield Change("set" if there else "add", service, None, entry.manner)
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


def server_of(virtual: Virtual, real: Real) -> Server:
    """The port can be another one only where the packets are rewritten."""
    port = virtual.place.port if virtual.place else 0
    return Server(real.place.host, (real.place.port if real.forward is Forward.MASQ else 0) or port)


def _way(real: Real, weight: int) -> Way:
    return Way(FORWARD[real.forward], weight, real.lower, real.upper)
