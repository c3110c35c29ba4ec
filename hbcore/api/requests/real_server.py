"""The request that sets up a host as a real server behind the load balancer."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest


class SetUpBackend(ChangeRequest, frozen=True, kw_only=True):
    """Add a virtual IP to lo and suppress ARP replies for it, now and at every boot. The host needs no hbcored.

    Attributes:
        address: The load balancer's virtual IP, without a netmask.
        undo: Remove the address instead, and restore the ARP settings with the last one.
    """

    COMMAND = "lb setup-real-server"
    ARGUMENTS = ("address",)

    address: Annotated[str, Meta(max_length=64)]
    undo: bool = False
