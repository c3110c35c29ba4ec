"""The question that a real server is asked."""

from __future__ import annotations

from msgspec import Struct


class Check(Struct, frozen=True):
    """How one server is asked. Services that ask a server the same question share its answer. Times are seconds."""

    ip: str
    port: int
    kind: str  # connect, ping, external, external-perl, on, off, or the protocol: http, ...
    connects: int
    interval: int
    timeout: int
    tries: int
    failures: int
    request: str = ""
    receive: str = ""
    method: str = "GET"
    host: str = ""
    login: str = ""
    passwd: str = ""
    database: str = ""
    command: str = ""
    arguments: tuple[str, ...] = ()
    successes: int = 1
    protocol: str = "tcp"  # that is balanced: tcp, udp, or fwm for a mark
