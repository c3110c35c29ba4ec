"""What is installed on which node, merged from the nodes' inventories."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from hbcore.api.client.public import has_role
from hbcore.api.schema.agents import AgentDetails
from hbcore.api.schema.inventory import DiskInfo, NodeInventory, ServiceInfo
from hbcore.messages import format_message
from hbtui.views.formatting import format_size
from hbtui.wizard.resources import WizardResource, parse_spec
from hbtui.wizard.templates import DATABASE_AGENT, build_part


class ResourceCatalog:
    """The scripts, units, agents and disks of a cluster. It is empty until `add_inventories` is called.

    Attributes:
        nodes: The names of all nodes, including those that have sent no inventory.
        can_promote: Whether the backend can run agents that need promotion.
        services: The scripts, units and agents that any node has, by their name in haresources.
        drbd_devices: The devices of each DRBD resource that any node has, by its name.
        agents: The metadata of the agents that have been described so far, by name.
    """

    def __init__(self, nodes: Sequence[str], *, can_promote: bool = False) -> None:
        self.nodes = nodes
        self.can_promote = can_promote
        self.services: dict[str, ServiceInfo] = {}
        self.agents: dict[str, AgentDetails] = {}
        self.drbd_devices: dict[str, list[str]] = {}
        self._inventories: Sequence[NodeInventory] = ()
        self._services_by_node: dict[str, dict[str, ServiceInfo]] = {}

    def add_inventories(self, inventories: Sequence[NodeInventory], fence_agents: Sequence[str] = ()) -> None:
        """Set the contents. `fence_agents` are those of the connected node, whose inventory comes first."""
        self._inventories = inventories
        for index, inventory in enumerate(inventories):
            fencing = [] if index else [ServiceInfo(name=name) for name in fence_agents]
            installed = {item.name: item for item in (*inventory.services, *inventory.agents, *fencing)}
            self._services_by_node[inventory.node] = installed
            self.services = installed | self.services
            self.drbd_devices = {item.name: item.devices for item in inventory.drbd_resources} | self.drbd_devices

    def list_nodes_without(self, name: str) -> list[str]:
        return [node for node, installed in self._services_by_node.items() if name not in installed]

    def format_availability(self, name: str) -> str:
        """Return where a service is installed. A node that has sent no inventory is never assumed to have it."""
        if missing := self.list_nodes_without(name):
            return format_message("tui-wizard-missing-on", nodes=", ".join(missing))
        if len(self._services_by_node) < len(self.nodes):
            return format_message("tui-wizard-found-on", nodes=", ".join(self._services_by_node))
        return format_message("tui-wizard-all-nodes")

    def list_disks(self) -> list[DiskInfo]:
        """Return the disks that every node has and none has mounted."""
        free = [{disk.path: disk for disk in node.disks if not disk.mount_point} for node in self._inventories]
        return [disk for path, disk in free[0].items() if all(path in disks for disks in free)] if free else []

    def list_web_servers(self, used: Collection[str]) -> list[str]:
        """Return the web servers that every node has, except those that are among the resource names in `used`."""
        return [spec for spec in self._list_unused(used) if has_role(spec, "web")]

    def list_databases(self, used: Collection[str]) -> list[str]:
        """Like `list_web_servers`, for the units of databases. Nodes without systemd get an agent."""
        if self.services and not any(spec.startswith("systemd:") for spec in self.services):
            return [DATABASE_AGENT]
        return [spec for spec in self._list_unused(used) if spec.startswith("systemd:") and has_role(spec, "database")]

    def _list_unused(self, used: Collection[str]) -> list[str]:
        used_names = {name.removesuffix(".service") for name in used}
        return [
            spec
            for spec, service in self.services.items()
            if spec.removeprefix("systemd:") not in used_names
            and not service.restriction
            and not self.list_nodes_without(spec)
        ]

    def needs_promotion(self, name: str) -> bool:
        return name in self.services and self.services[name].restriction == "promotable"

    def _get_restriction(self, name: str) -> str:
        is_usable = name not in self.services or (self.can_promote and self.needs_promotion(name))
        return "" if is_usable else self.services[name].restriction

    # -- Searching -----------------------------------------------------------------------------------------------------

    def list_entries(self, built_in: Sequence[str]) -> Iterator[tuple[str, str, str]]:
        """Yield (name, description, availability) for the keys of `templates.PARTS` in `built_in`, and each service."""
        for part in built_in:
            yield build_part(part).title, format_message(f"tui-wizard-about-{part}"), ""
        for name, service in sorted(self.services.items(), key=lambda item: (":" in item[0], item[0].lower())):
            if restriction := self._get_restriction(name):
                yield name, format_message(f"tui-wizard-restricted-{restriction}"), ""
            else:
                yield name, service.summary, self.format_availability(name)

    def list_disk_entries(self) -> Iterator[tuple[str, str, str]]:
        """Yield (path, description, size) for each of `list_disks`."""
        for disk in self.list_disks():
            yield disk.path, " ".join(filter(None, (disk.device, disk.fs, disk.label))), format_size(disk.size)

    def build_resource(self, name: str, built_in: Sequence[str]) -> WizardResource | None:
        """Return a new resource for an entry of `list_entries` or any other spec, or None if it cannot be used."""
        if restriction := self._get_restriction(name):
            return build_part("address") if restriction == "address" else None
        return next((resource for resource in map(build_part, built_in) if resource.title == name), parse_spec(name))
