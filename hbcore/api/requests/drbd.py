"""Requests that compare the two copies of a group's DRBD resources, and resolve a split brain between them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime

MAX_VOLUMES = 256
Identifier = Annotated[str, Meta(pattern="^[0-9A-F]{16}$")]


class VolumeCopy(ApiStruct, frozen=True, kw_only=True):
    """One node's copy of a volume of a DRBD resource.

    Attributes:
        device: The DRBD device, such as "/dev/drbd0".
        backing_device: The disk that holds the data.
        generation: DRBD's generation identifiers: the current UUID, the bitmap UUID and two historical ones.
        consistent: False if the volume is unusable until a resync has finished.
    """

    device: str
    backing_device: str
    generation: Annotated[list[Identifier], Meta(min_length=4, max_length=4)]
    consistent: bool = True


class ResourceCopy(ApiStruct, frozen=True, kw_only=True):
    """One node's copy of a DRBD resource.

    Attributes:
        resource: The name of the DRBD resource.
        role: As in `ReplicaStatus`.
        disk: As in `ReplicaStatus`.
        connection: As in `ReplicaStatus`.
        connected: Replication is established.
        changed_bytes: What the node has written without its peer. After a crash, this includes the regions that it may
            have been writing.
        policies: The `after-sb-*` options that have another value than `disconnect`.
        volumes: Its volumes; empty if the resource is down or has no disk.
    """

    resource: str
    role: str
    disk: str
    connection: str
    connected: bool = False
    changed_bytes: int = 0
    policies: dict[str, str] = {}
    volumes: Annotated[list[VolumeCopy], Meta(max_length=MAX_VOLUMES)] = []


class NodeCopy(ApiStruct, frozen=True, kw_only=True):
    """One node's copy of a group's data.

    Attributes:
        runs_group: The group is active on the node.
        started_at: Unix time at which the group last started there; null if its event history does not tell.
        stopped_at: When it stopped after that; null if it is running, the node failed, or that is unknown.
        resources: The group's DRBD resources; empty if there is an `error`.
        error: Why the node could not be examined; otherwise null.
    """

    node: str
    runs_group: bool = False
    started_at: float | None = None
    stopped_at: float | None = None
    resources: list[ResourceCopy] = []
    error: Message | None = None


class CopyComparison(ApiStruct, frozen=True, kw_only=True):
    """Both copies of a group's data.

    Attributes:
        group: The group's display name.
        copies: One for each of the two nodes, sorted by name.
        diverged: The DRBD resources that both nodes have modified independently, by their generation identifiers.
        summary: What the comparison shows, and what to do next.
        commands: If `diverged` is not empty, the command line that discards each node's copy, by node.
    """

    group: str
    copies: list[NodeCopy]
    diverged: list[str] = []
    summary: Message | None = None
    commands: dict[str, str] = {}

    def format_rows(self) -> list[list[str]]:
        """Return a translated table with a column of labels and one for each node. The first row has their names."""
        rows = [["", *(copy.node for copy in self.copies)]]

        def add_row(code: str, format_value: Callable[[NodeCopy], str]) -> None:
            rows.append([format_message(code), *("?" if copy.error else format_value(copy) for copy in self.copies)])

        add_row("copy-runs-group", lambda copy: format_message("copy-yes" if copy.runs_group else "copy-no"))
        add_row("copy-started", lambda copy: format_datetime(copy.started_at) if copy.started_at else "-")
        add_row("copy-stopped", lambda copy: format_datetime(copy.stopped_at) if copy.stopped_at else "-")
        for name in dict.fromkeys(item.resource for copy in self.copies for item in copy.resources):
            columns = [_list_values(copy, name) for copy in self.copies]
            for key in dict.fromkeys(key for column in columns for key in column):
                label = format_message(key[0], name=key[1])
                rows.append([label, *(column.get(key, "?") for column in columns)])
        return rows


def _list_values(copy: NodeCopy, name: str) -> dict[tuple[str, str], str]:
    """Return the cells for one DRBD resource, by the message code and the subject of their label."""
    values = {}
    for item in (item for item in copy.resources if item.resource == name):
        values["copy-role", name] = item.role
        values["copy-disk", name] = item.disk
        values["copy-connection", name] = item.connection
        values["copy-changed", name] = format_amount(item.changed_bytes)
        for number, volume in enumerate(item.volumes):
            subject = f"{name}/{number}" if len(item.volumes) > 1 else name
            values["copy-backing-device", subject] = volume.backing_device
            values["copy-current-uuid", subject] = volume.generation[0]
            values["copy-bitmap-uuid", subject] = volume.generation[1]
    return values


def format_amount(size_bytes: int) -> str:
    """Format an amount of data in binary units, as DRBD counts it."""
    for unit, shift in (("TiB", 40), ("GiB", 30), ("MiB", 20)):
        if size_bytes >> shift:
            return f"{size_bytes / (1 << shift):.1f} {unit}"
    return f"{size_bytes >> 10} KiB"


class CompareCopies(QueryRequest[CopyComparison], frozen=True, kw_only=True):
    """Examine the DRBD resources of a group on both of its nodes. With `local_only`, only `copies` is filled in.

    Attributes:
        group: The group's full name.
    """

    COMMAND = "drbd recover"

    group: str


class RecoverSplitBrain(ChangeRequest, frozen=True, kw_only=True):
    """Resolve a DRBD split brain by overwriting one node's copy with the other. Its changes are lost for good.

    This applies to every disconnected DRBD resource of the group. With `local_only`, the responding node performs only
    its own part, without examining the other copy; the nodes use that among themselves.

    Attributes:
        group: The group's full name.
        discard: The full name of the node whose copy is overwritten.
    """

    COMMAND = "drbd recover"
    ARGUMENTS = ("group",)

    group: str
    discard: str
