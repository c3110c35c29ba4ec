"""Requests with which `hbctl doctor` compares the configuration files of known services between the nodes."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta

from hbcore.api.requests.base import QueryRequest
from hbcore.api.schema.base import ApiStruct

MAX_ITEMS = 4096  # above the number of resources that a configuration can have
KEY_BYTES = 32
FileState = Literal["read", "on-group-disk", "untrusted-link", "unreadable"]


class KnownService(ApiStruct, frozen=True, kw_only=True):
    """A service with a profile, which a group runs or checks.

    Attributes:
        name: Its unit or init script, without ".service".
        group: The group's display name.
        nodes: The nodes that may run the group.
        is_per_node: Each of them has an instance of its own, instead of one that moves with the group.
    """

    name: str
    group: str
    nodes: list[str]
    is_per_node: bool = False


class KnownServices(ApiStruct, frozen=True, kw_only=True):
    """The known services of a cluster, as far as one node can tell.

    Attributes:
        servers: The nodes other than witnesses.
        services: The services.
        group_dirs: The mount points of the groups' file systems.
    """

    servers: list[str]
    services: Annotated[list[KnownService], Meta(max_length=MAX_ITEMS)] = []
    group_dirs: Annotated[list[str], Meta(max_length=MAX_ITEMS)] = []


class ListKnownServices(QueryRequest[KnownServices], frozen=True, kw_only=True):
    """Return the services with a profile that the groups run or check."""

    COMMAND = "doctor"


class ServiceFile(ApiStruct, frozen=True, kw_only=True):
    """A file or directory in the configuration of a service.

    Attributes:
        service: As in `KnownService.name`.
        path: Its absolute path.
        state: "read" for a file that was read. "on-group-disk" if the path leads to a group's file system, which is not
            accessed. "untrusted-link" if it leads through another user's symbolic link, and otherwise "unreadable".
        digest: The keyed digest of the content or, for "on-group-disk", of the place to which the path leads.
    """

    service: str
    path: str
    state: FileState
    digest: str = ""


class DigestServiceFiles(QueryRequest[list[ServiceFile]], frozen=True, kw_only=True):
    """Return a digest of each configuration file that the profiles of these services name. Absent ones are left out.

    A plain hash would let its reader test guesses of a password, because the rest of such a file is often a package's
    default. The digests are therefore keyed, and are of no use without this request.

    Attributes:
        services: As in `KnownService.name`.
        group_dirs: As in `KnownServices`.
        key: A random key, which the client sends to all servers for one comparison, and then discards.
    """

    COMMAND = "doctor"

    services: Annotated[list[str], Meta(max_length=MAX_ITEMS)]
    group_dirs: Annotated[list[Annotated[str, Meta(pattern="^/")]], Meta(max_length=MAX_ITEMS)] = []
    key: Annotated[bytes, Meta(min_length=KEY_BYTES, max_length=KEY_BYTES)]
