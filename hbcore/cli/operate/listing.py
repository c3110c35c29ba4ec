"""`hbctl node | group | resource list | show`: parts of the status, as a table or in detail.

With --json, these print the objects of `hbctl status --json`. A resource also has the field "group".
"""

from __future__ import annotations

import sys
from typing import Any

import msgspec
from msgspec.structs import replace

from hbcore.admin import name_matching
from hbcore.api.analysis.replicas import list_resource_replicas
from hbcore.api.errors import ControlError
from hbcore.api.schema.status import ClusterStatus, GroupStatus, ResourceStatus
from hbcore.cli import status_text
from hbcore.cli.command import Invocation, argument, command, option
from hbcore.cli.operate.status import query_status
from hbcore.cli.output import EXIT_OK, print_json, print_lines
from hbcore.cli.render import Colorizer


@command
def list_nodes(invocation: Invocation) -> int:
    status = query_status(invocation)
    lines = status_text.format_nodes(status, status.nodes, Colorizer(sys.stdout), with_groups=True)
    return _print(invocation, status.nodes, lines)


@command
@argument("node", required=False, help="help-one-node")
def show_node(invocation: Invocation, node: str | None) -> int:
    status = query_status(invocation)
    name = name_matching.resolve_name("node", node or status.node, [item.name for item in status.nodes])
    selected = next(item for item in status.nodes if item.name == name)
    return _print(invocation, selected, status_text.format_node_details(status, selected, Colorizer(sys.stdout)))


@command
def list_groups(invocation: Invocation) -> int:
    status = query_status(invocation)
    return _print(invocation, status.groups, status_text.format_groups(status, status.groups, Colorizer(sys.stdout)))


@command
@argument("group", help="help-group-name")
def show_group(invocation: Invocation, group: str) -> int:
    status = query_status(invocation)
    selected = _find_group(status, name_matching.resolve_cluster_group(group, status))
    return _print(invocation, selected, status_text.format_group_details(status, selected, Colorizer(sys.stdout)))


@command
@argument("group", required=False, help="help-listed-group")
def list_resources(invocation: Invocation, group: str | None) -> int:
    status = query_status(invocation)
    groups = [_find_group(status, name_matching.resolve_cluster_group(group, status))] if group else status.groups
    resources = [_describe_resource(item, resource) for item in groups for resource in item.resources]
    return _print(invocation, resources, status_text.format_resources(status, groups, Colorizer(sys.stdout)))


@command
@argument("resource", help="help-resource-name")
@option("--group", metavar="GROUP", help="help-resource-group")
def show_resource(invocation: Invocation, resource: str, group: str | None) -> int:
    status = query_status(invocation)
    group, resource = name_matching.resolve_resource(resource, group, status)
    parent = _find_group(status, group)
    colorize = Colorizer(sys.stdout)
    selected = next((item for item in parent.resources if item.name == resource), None)
    if selected is None:  # the name of a clone's resource, which stands for all instances
        names = [item.name for item in parent.resources if item.name.startswith(f"{resource}@")]
        raise ControlError("pcmk-name-instance", name=resource, names=", ".join(names))
    checks = [(parent, check) for check in status.list_group_checks(parent) if check.resource == resource]
    lines = status_text.format_resources(status, [replace(parent, resources=[selected])], colorize)
    lines += status_text.format_checks(status, checks, colorize)
    lines += status_text.format_replica_section(status, list_resource_replicas(status, parent, resource), colorize)
    return _print(invocation, _describe_resource(parent, selected), lines)


def _find_group(status: ClusterStatus, name: str) -> GroupStatus:
    return next(group for group in status.groups if group.name == name)


def _describe_resource(group: GroupStatus, resource: ResourceStatus) -> dict[str, Any]:
    return {"group": group.name, **msgspec.to_builtins(resource)}


def _print(invocation: Invocation, value: object, lines: list[str]) -> int:
    print_json(value) if invocation.json else print_lines(lines)
    return EXIT_OK
