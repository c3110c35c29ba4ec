"""The configuration of a load balancer: virtual services, their real servers and their health checks.

Fields are named after the options of ldirectord(8), so that its users recognize them. The parsers validate all values,
so consumers can assume that a `DirectorConfig` is valid.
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
    """The host and port of a virtual service or real server.

    Attributes:
        host: An IP address, or a host name that is resolved later.
        port: For a real server, 0 means the port of the virtual service.
        ipv6: Resolve the host name to an IPv6 address.
        hostname: The original name, once `host` has been replaced with its address.
    """

    host: str
    port: int = 0
    ipv6: bool = False
    hostname: str = ""


def format_endpoint(host: str, port: int) -> str:
    """Format an endpoint as HOST:PORT or [IPV6]:PORT."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


class RealServerConfig(Struct, frozen=True):
    """A real server of a virtual service.

    Attributes:
        request: Overrides the virtual service's `request` unless None.
        receive: Overrides the virtual service's `receive` unless None.
        lower: The connection count below which it gets new connections again (ipvsadm(8): -y); 0 if not set.
        upper: The connection count above which it gets no new connections (ipvsadm(8): -x); 0 means no limit.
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
    """A virtual service, identified by its `endpoint` or by a firewall `mark`. Times are in whole seconds.

    Attributes:
        connect_checks: The number of connect-only checks between two protocol-level checks.
        checkport: The port to check; 0 means the port of the real server.
        successcount: The number of consecutive successful checks after which a failed server is restored. ldirectord
            does not have this option.
        verifycert: "yes" for the system's certificate authorities, the path of a file with others, or "" for no
            verification. ldirectord does not have this option either.
        httpstatus: The inclusive ranges of the HTTP statuses that pass; if empty, all below 400 do. This option is
            not in ldirectord either.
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
    httpstatus: tuple[tuple[int, int], ...] = ()
    virtualhost: str = ""
    login: str = ""
    passwd: str = ""
    database: str = ""
    quiescent: bool = False
    servicename: str = ""
    verifycert: str = ""


def format_service(virtual: VirtualServiceConfig, *, use_hostname: bool = False) -> str:
    """Return the display name of a virtual service: "HOST:PORT", "HOST:PORT/udp" or "mark N".

    With `use_hostname`, a configured host name is shown instead of its resolved address.
    """
    if virtual.endpoint is None:
        return f"mark {virtual.mark}"
    host = (virtual.endpoint.hostname if use_hostname else "") or virtual.endpoint.host
    return format_endpoint(host, virtual.endpoint.port) + "/udp" * (virtual.protocol == "udp")


class DirectorConfig(Struct, frozen=True):
    """The content of one load balancer file."""

    services: tuple[VirtualServiceConfig, ...] = ()
    maintenancedir: str = ""
    autoreload: bool = False  # manual edits apply before they are committed (docs/design/configuration.md#edited-files)
