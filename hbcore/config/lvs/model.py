"""What a load balancer is told: virtual services, their real servers, and how these are checked.

Owns the shapes that ldirectord.py reads and that a director works by. The fields bear the names that ldirectord(8)
gives them, so that who knows its file finds them. Invariant: a Director that exists is valid.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct


class ForwardingMethod(StrEnum):
    """How packets reach a real server (ipvsadm(8): -g, -m, -i)."""

    GATE = "gate"
    MASQ = "masq"
    IPIP = "ipip"


class LvsEndpoint(Struct, frozen=True):
    """An address or a name, which is looked up later, and a port; 0 = that of the virtual service. `six`: of the
    addresses of a name, one of IPv6. `name`: the host's, where its address stands in its place.
    """

    host: str
    port: int = 0
    ipv6: bool = False
    hostname: str = ""


def format_endpoint(host: str, port: int) -> str:
    """As people write it."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


class RealServerConfig(Struct, frozen=True):
    """A real server. `request`, `receive`: instead of those of its virtual service. `lower`, `upper`: connections at
    which it is taken back and left out (ipvsadm(8): -y, -x); 0 = no limit.
    """

    endpoint: LvsEndpoint
    line: int
    forward: ForwardingMethod = ForwardingMethod.GATE
    weight: int = 1
    request: str | None = None
    receive: str | None = None
    lower: int = 0
    upper: int = 0


class VirtualServiceConfig(Struct, frozen=True):
    """A virtual service, known by its `place` or by a firewall mark. All times are whole seconds.

    `connects`: how many checks only connect between two that speak the protocol. `checkport` 0: the port of the real
    server. `successcount` is our own word: a server comes back after so many good answers in a row.
    """

    line: int
    endpoint: LvsEndpoint | None = None
    mark: int = 0
    real_servers: tuple[RealServerConfig, ...] = ()
    fallback: RealServerConfig | None = None
    fallbackcommand: str = ""
    protocol: str = "tcp"
    scheduler: str = "wrr"
    schedflags: str = ""
    persistent: int = 0
    netmask: int = 0
    ops: bool = False
    checktype: str = "negotiate"
    connect_checks: int = 0
    service: str = "none"
    checkport: int = 0
    checkinterval: int = 10
    timeout: int = 5
    checkcount: int = 1
    failurecount: int = 1
    successcount: int = 1
    checkcommand: str = ""
    request: str = ""
    receive: str = ""
    httpmethod: str = "GET"
    virtualhost: str = ""
    login: str = ""
    passwd: str = ""
    database: str = ""
    quiescent: bool = False
    servicename: str = ""


def format_service(virtual: VirtualServiceConfig, *, use_hostname: bool = False) -> str:
    """As people read it. `named`: by the name of its host, where the file has one."""
    if virtual.endpoint is None:
        return f"mark {virtual.mark}"
    host = (virtual.endpoint.hostname if use_hostname else "") or virtual.endpoint.host
    return format_endpoint(host, virtual.endpoint.port) + "/udp" * (virtual.protocol == "udp")


class DirectorConfig(Struct, frozen=True):
    """A whole file."""

    services: tuple[VirtualServiceConfig, ...] = ()
    maintenancedir: str = ""
