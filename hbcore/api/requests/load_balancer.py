"""Requests that edit the real servers in ldirectord.cf."""

from __future__ import annotations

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
