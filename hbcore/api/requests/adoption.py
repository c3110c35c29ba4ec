"""Requests with which a change that adds resources inspects them on one node, and puts them under cluster control."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Literal

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.requests.config_files import MAX_FILES
from hbcore.api.schema.base import ApiStruct

MAX_ITEMS = 16384  # more than the resources of the largest configuration
_Files = Annotated[dict[str, bytes | None], Meta(max_length=MAX_FILES)]
_Units = Annotated[list[Annotated[str, Meta(pattern=r"\A\w[\w:.@\\-]{0,254}\Z")]], Meta(max_length=MAX_ITEMS)]
ServiceState = Literal["running", "stopped", "unknown"]


class ResourceRef(ApiStruct, frozen=True, kw_only=True):
    """The resource `name` in the group with the ID `group`."""

    group: str
    name: str


class ServiceCopy(ApiStruct, frozen=True, kw_only=True):
    """A resource as it is found on one node, before the cluster manages it.

    Attributes:
        resource: The resource.
        state: Whether it runs. It is "unknown" if neither its status action nor systemd tells, or while its
            unit is starting or stopping.
        enabled_unit: Its unit if that is enabled, or "".
        is_unit_unknown: A script or OCF agent starts it, so it is unknown whether a systemd unit does too.
        hides_data: It is a file system that is not mounted, and its mount point contains files.
        mount_point_unreadable: It is such a file system, and its mount point could not be listed.
        disk_contents: For a file system that no script mounts, whether it has the files that are now on its
            mount point ("same") or not ("other"). "unread" if there are none, or if this node cannot read it.
        other_device: It is a file system that only seems to run, because this device is on its mount point.
        other_directory: It is a disk that only one node may mount, and it is mounted on this directory instead.
    """

    resource: ResourceRef
    state: ServiceState = "stopped"
    enabled_unit: str = ""
    is_unit_unknown: bool = False
    hides_data: bool = False
    mount_point_unreadable: bool = False
    other_device: str = ""
    other_directory: str = ""
    disk_contents: Literal["", "unread", "same", "other"] = ""


class InspectServices(QueryRequest[list[ServiceCopy]], frozen=True, kw_only=True):
    """Probe `resources`, which the configuration in `files` defines, on this node.

    `files` also has their secret files, if the change brings new ones.
    """

    COMMAND = "resource add"

    files: _Files
    resources: Annotated[list[ResourceRef], Meta(max_length=MAX_ITEMS)]


class AdoptServices(ChangeRequest, frozen=True, kw_only=True):
    """Leave services on this node to the cluster. This is a step of other changes, and has no command of its own.

    Attributes:
        files: The configuration that defines the resources.
        disable: The units that must not start at boot.
        stop: The resources to stop, in this order. This is refused if hbcored runs one of them here.
    """

    COMMAND = "resource add"

    files: _Files
    disable: _Units = []
    stop: Annotated[list[ResourceRef], Meta(max_length=MAX_ITEMS)] = []

    def list_arguments(self) -> Iterator[str]:
        return iter(())
