"""Requests that edit the real servers in ldirectord.cf."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest


class DrainServer(ChangeRequest, frozen=True, kw_only=True):
    """Send no new connections to a real server.

    Attributes:
        server: Its address or name as in ldirectord.cf, with the port if it has several.
        service: The virtual service, as ADDRESS:PORT; "" for all that use the server.
    """

    COMMAND = "lb drain"
    ARGUMENTS = ("server",)

    server: str
    service: str = ""


class RestoreServer(ChangeRequest, frozen=True, kw_only=True):
    """Give a drained real server its previous weight. The fields are those of `DrainServer`."""

    COMMAND = "lb restore"
    ARGUMENTS = ("server",)

    server: str
    service: str = ""


class RemoveServer(ChangeRequest, frozen=True, kw_only=True):
    """Remove a real server, which drops its connections. The fields are those of `DrainServer`."""

    COMMAND = "lb remove"
    ARGUMENTS = ("server",)

    server: str
    service: str = ""


class AddServer(ChangeRequest, frozen=True, kw_only=True):
    """Add a real server to a virtual service.

    Attributes:
        server: Its address or name, with the port if that differs from the service's.
        service: The virtual service, as ADDRESS:PORT; "" if there is only one.
        weight: Its relative share of connections; 0 for that of the last server.
        forward: The forwarding method; "" for that of the last server.
    """

    COMMAND = "lb add"
    ARGUMENTS = ("server",)

    server: str
    service: str = ""
    weight: Annotated[int, Meta(ge=0, le=65535)] = 0
    forward: Literal["", "gate", "masq", "ipip"] = ""
