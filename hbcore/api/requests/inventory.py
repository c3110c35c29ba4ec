"""Queries for what the nodes have installed, and for a group's definition: the input of the group wizard."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import QueryRequest
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.inventory import GroupConfigInfo, GroupDefaults, NodeInventory

MAX_PLANNED_RESOURCES = 1000  # bounds the number of agents that one query inspects


class ListInventory(QueryRequest[list[NodeInventory]], frozen=True, kw_only=True):
    """List the services and disks of each node that answers. With Pacemaker, that is only the connected node."""

    COMMAND = "group add"


class DescribeGroup(QueryRequest[GroupConfigInfo], frozen=True, kw_only=True):
    """Return the definition of `group` as it is written in the configuration."""

    COMMAND = "group edit"

    group: str


class PlannedResource(ApiStruct, frozen=True, kw_only=True):
    """A resource in haresources syntax. Only a new one gets the timeouts that its agent recommends.

    Attributes:
        name: The name of a resource that is not new, or "".
    """

    spec: str
    is_new: bool
    name: str = ""


class ListGroupDefaults(QueryRequest[GroupDefaults], frozen=True, kw_only=True):
    """Return the values that a group would get for the settings that it omits.

    Attributes:
        resources: Its resources, which may be incomplete.
        is_new: Whether the group is being added rather than edited.
        options: Its settings on which defaults depend: "exclusive", "clone" and "meta.NAME".
    """

    COMMAND = "group edit"

    resources: Annotated[list[PlannedResource], Meta(max_length=MAX_PLANNED_RESOURCES)]
    is_new: bool
    options: dict[str, str] = {}
