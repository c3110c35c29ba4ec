"""Queries for what the nodes have installed, and for a group's definition: the input of the group wizard."""

from __future__ import annotations

from hbcore.api.requests.base import QueryRequest
from hbcore.api.schema.inventory import GroupConfigInfo, NodeInventory


class ListInventory(QueryRequest[list[NodeInventory]], frozen=True, kw_only=True):
    """List the services and disks of each node that answers. With Pacemaker, that is only the connected node."""

    COMMAND = "group add"


class DescribeGroup(QueryRequest[GroupConfigInfo], frozen=True, kw_only=True):
    """Return the definition of `group` as it is written in the configuration."""

    COMMAND = "group edit"

    group: str
