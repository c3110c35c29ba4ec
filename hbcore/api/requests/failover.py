"""The failover test of a group, and the queries that it sends to the other nodes."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.base import ApiStruct

MAX_PORTS = 16
MAX_ENDPOINTS = 64  # a node connects to all of them at once
_Group = Annotated[str, Meta(max_length=255)]
_Port = Annotated[int, Meta(ge=1, le=65535)]


class TcpEndpoint(ApiStruct, frozen=True, kw_only=True):
    """A TCP port on a virtual IP."""

    ip: Annotated[str, Meta(max_length=45)]
    port: _Port

    def __str__(self) -> str:
        return f"[{self.ip}]:{self.port}" if ":" in self.ip else f"{self.ip}:{self.port}"


class RunFailoverTest(ChangeRequest, frozen=True, kw_only=True):
    """Move a running group to each eligible node and back, and connect to it from another node after each move.

    Attributes:
        group: The group.
        port: The TCP ports that must answer on each of its virtual IPs; by default, those that answer now.
    """

    COMMAND = "group test"
    ARGUMENTS = ("group",)

    group: _Group
    port: Annotated[list[_Port], Meta(max_length=MAX_PORTS)] = []


class ListEndpoints(QueryRequest[list[TcpEndpoint]], frozen=True, kw_only=True):
    """Return where the host listens for connections to the virtual IPs of `group`, whether or not it has them now.

    The ports of SSH and hbcored are left out, and so are those that the kernel assigns at random.
    """

    COMMAND = "group test"

    group: _Group


class ProbeEndpoints(QueryRequest[list[TcpEndpoint]], frozen=True, kw_only=True):
    """Connect once to each of the `endpoints` without sending data, and return those that do not answer.

    It is refused if an address is not a virtual IP of `group`, or if the host has that address itself.
    """

    COMMAND = "group test"

    group: _Group
    endpoints: Annotated[list[TcpEndpoint], Meta(max_length=MAX_ENDPOINTS)]
