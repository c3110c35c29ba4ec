"""What a form offers for a field, from what the nodes have.

Owns the lists, in which what not every node has says so. Must not know widgets.
"""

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
    """Each value, with its line in the list. `what`: as Field.choices."""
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
                    inventory.node: {item.word: _format_service(item) for item in inventory.services}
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
    """The first that every node has and no group uses, "" for none. `used`: names of resources."""
    used_names = {name.removesuffix(".service") for name in used}
    services_per_node = [{service.word for service in inventory.services} for inventory in inventories]
    for service in inventories[0].services if inventories else ():
        name = service.word.removeprefix("systemd:")
        if name in WEB_SERVERS and name not in used_names and all(service.word in specs for specs in services_per_node):
            return service.word
    return ""


def _merge_choices(choices_by_node: dict[str, dict[str, str]]) -> list[tuple[str, str]]:
    """`there`: by node, what it has, with its line."""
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
    """A service that the machine starts at boot would run there even without the group, so that is said."""
    return service.word + f"   {_('starts at boot')}" * service.at_boot


def _format_disk(disk: DiskInfo) -> str:
    return " ".join(filter(None, (disk.device, disk.fs, disk.label, formatting.format_size(disk.size), disk.mounted)))
