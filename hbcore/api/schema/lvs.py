"""The state of the load balancer."""

from __future__ import annotations

from typing import ClassVar, Literal

from msgspec import UNSET, UnsetType

from hbcore.api.schema.base import ApiStruct, Message, TextStruct
from hbcore.messages.coded_text import MessageRef


class LvsServer(TextStruct, frozen=True, kw_only=True):
    """A real server of a virtual service.

    Attributes:
        endpoint: Its address and port.
        name: Its host name, if the configuration uses one.
        weight: Its configured weight.
        state: "up" or "down" according to its health check, or "unknown" before the first result. "drained" if it is up
            but receives no new connections. "fallback" for the fallback server, which is listed only while in use.
        since: Unix time at which its health last changed; null if unknown.
        detail: A description of the latest health check result.
        connections: The number of active connections; null on a node that is not balancing the service.
    """

    TEXT_FIELD: ClassVar[str] = "detail"

    endpoint: str
    name: str = ""
    weight: int = 1
    state: Literal["up", "down", "drained", "unknown", "fallback"] = "unknown"
    since: float | None = None
    detail: str = ""
    detail_ref: MessageRef | UnsetType = UNSET
    connections: int | None = None


class LvsService(ApiStruct, frozen=True, kw_only=True):
    """A virtual service of a load balancer.

    Attributes:
        endpoint: Its address and port, or "mark NUMBER" for a firewall mark.
        name: The same with the host name that the configuration uses; "" if that equals `endpoint`.
        title: Its `servicename` in the configuration, if any.
        scheduler: The IPVS scheduler, such as "rr" or "wlc".
        servers: Its real servers.
    """

    endpoint: str
    name: str = ""
    title: str = ""
    scheduler: str = ""
    servers: list[LvsServer] = []


class LvsDirector(ApiStruct, frozen=True, kw_only=True):
    """The state of one load balancer on one node.

    Attributes:
        file: The path of its configuration file, in ldirectord.cf format.
        serving: The node's kernel is balancing connections for it now.
        services: Its virtual services.
        errors: Errors that keep it from balancing or from reading its file.
        current: The current contents of the file have been applied.
    """

    node: str = ""
    file: str = ""
    serving: bool = False
    services: list[LvsService] = []
    errors: list[Message] = []
    current: bool = False


class DirectorsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "directors", which returns the load balancers of all reachable nodes."""
