"""Build the pick lists of form fields from the cluster status and the nodes' inventories."""

from __future__ import annotations

from collections.abc import Sequence
from collections.abc import Set as AbstractSet

from hbcore.api.schema import ClusterStatus, DiskInfo, NodeInventory, ServiceInfo
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views import formatting

WEB_SERVERS = ("apache", "apache2", "httpd", "nginx", "lighttpd", "caddy")


def list_choices(
    kind: str, inventories: Sequence[NodeInventory], status: ClusterStatus | None, agents: Sequence[str]
) -> list[tuple[str, str]]:
    """Return the (value, label) pairs of a pick list.

    Args:
        kind: The list to build; see `FormField.choices`.
        inventories: Each node's services and disks.
        status: The cluster status, for the lists of nodes and groups.
        agents: The available resource agents or fence agents.
    """
    match kind:
        case "nodes":
            return [(node.name, node.name) for node in (status.nodes if status else ())]
        case "groups":
            return [(group.name, group.display_name) for group in (status.groups if status else ())]
        case "agents" | "fence-agents":
            return [(agent, agent) for agent in agents]
        case "services":
            return _merge_choices(
                {
                    inventory.node: {item.name: _format_service(item) for item in inventory.services}
                    for inventory in inventories
                }
            )
        case _:
            return _merge_choices(
                {
                    inventory.node: {item.path: _format_disk(item) for item in inventory.disks}
                    for inventory in inventories
                }
            )


def find_web_server(inventories: Sequence[NodeInventory], used: AbstractSet[str]) -> str:
    """Return the first web server that every node has and no group uses, or "".

    `used` holds the names of the existing resources.
    """
    used_names = {name.removesuffix(".service") for name in used}
    services_per_node = [{service.name for service in inventory.services} for inventory in inventories]
    for service in inventories[0].services if inventories else ():
        name = service.name.removeprefix("systemd:")
        if name in WEB_SERVERS and name not in used_names and all(service.name in specs for specs in services_per_node):
            return service.name
    return ""


def _merge_choices(choices_by_node: dict[str, dict[str, str]]) -> list[tuple[str, str]]:
    """Merge the nodes' {value: label} mappings. A value that some nodes lack is labeled with those that have it."""
    labels = {value: label for choices in choices_by_node.values() for value, label in choices.items()}
    nodes_by_value = {
        value: [node for node, choices in choices_by_node.items() if value in choices] for value in labels
    }
    return [
        (
            value,
            label
            if len(nodes_by_value[value]) == len(choices_by_node)
            else f"{label}   {format_message('tui-only-on', nodes=', '.join(nodes_by_value[value]))}",
        )
        for value, label in labels.items()
    ]


def _format_service(service: ServiceInfo) -> str:
    """Return a service's label, flagging one that starts at boot and would thus run even without the group."""
    return service.name + f"   {_('starts at boot')}" * service.enabled_at_boot


def _format_disk(disk: DiskInfo) -> str:
    return " ".join(
        filter(None, (disk.device, disk.fs, disk.label, formatting.format_size(disk.size), disk.mount_point))
    )
