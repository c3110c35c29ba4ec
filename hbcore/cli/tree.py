"""The command tree of hbctl, and the aliases for other spellings.

A command's module is imported only when the command is used, so that hbctl starts quickly. Its description is the
message "help-" followed by its path, such as "help-group-move", and its examples are "example-group-move".
"""

from __future__ import annotations

import copy
import importlib
from collections.abc import Sequence

import click

from hbcore.cli.command import CONNECTION_OPTIONS, JSON, HbctlCommand

# Each command's path, in the order of the help, and its definition as MODULE:NAME below hbcore.cli.
COMMANDS = {
    "status": "operate.status:status",
    "events": "operate.status:events",
    "health": "operate.health:health",
    "standby": "operate.actions:standby",
    "online": "operate.actions:online",
    "takeover": "operate.actions:takeover",
    "maintenance": "operate.actions:maintenance",
    "check": "configure.config:check",
    "doctor": "diagnose.doctor:doctor",
    "report": "diagnose.report:report",
    "cluster setup": "configure.setup:setup",
    "cluster start": "operate.service:start",
    "cluster stop": "operate.service:stop",
    "cluster maintenance": "operate.actions:cluster_maintenance",
    "cluster rotate-key": "configure.key:rotate_key",
    "cluster force-quorum": "operate.actions:force_quorum",
    "node list": "operate.listing:list_nodes",
    "node show": "operate.listing:show_node",
    "node standby": "operate.actions:standby",
    "node online": "operate.actions:online",
    "node takeover": "operate.actions:takeover",
    "node maintenance": "operate.actions:node_maintenance",
    "node fence": "operate.actions:fence_node",
    "node add": "configure.node:add",
    "node remove": "configure.node:remove",
    "node replace": "configure.node:replace",
    "node cancel": "configure.node:cancel",
    "group list": "operate.listing:list_groups",
    "group show": "operate.listing:show_group",
    "group add": "configure.group:add",
    "group edit": "configure.group:edit",
    "group delete": "configure.group:delete",
    "group check": "configure.checks:group_check",
    "group start": "operate.actions:start_group",
    "group stop": "operate.actions:stop_group",
    "group restart": "operate.actions:restart_group",
    "group maintenance": "operate.actions:group_maintenance",
    "group move": "operate.actions:move_group",
    "group unpin": "operate.actions:unpin_group",
    "group cleanup": "operate.actions:cleanup_group",
    "group clear": "operate.actions:clear_group",
    "group ban": "operate.actions:ban_group",
    "group promote": "operate.actions:promote_group",
    "group unmanage": "operate.actions:unmanage_group",
    "group manage": "operate.actions:manage_group",
    "resource list": "operate.listing:list_resources",
    "resource show": "operate.listing:show_resource",
    "resource add": "configure.resource:add",
    "resource set": "configure.resource:set_resource",
    "resource remove": "configure.resource:remove",
    "resource check": "configure.checks:resource_check",
    "resource restart": "operate.actions:restart_resource",
    "resource cleanup": "operate.actions:cleanup_resource",
    "resource logs": "operate.agents:logs",
    "constraint list": "configure.constraint:list_constraints",
    "constraint add": "configure.constraint:add",
    "constraint remove": "configure.constraint:remove",
    "fence list": "configure.fence:list_devices",
    "fence add": "configure.fence:add",
    "fence remove": "configure.fence:remove",
    "fence test": "configure.fence:check_devices",
    "fence confirm": "operate.actions:confirm_off",
    "alert list": "configure.alert:list_targets",
    "alert add": "configure.alert:add",
    "alert remove": "configure.alert:remove",
    "alert test": "configure.alert:send_test",
    "alert ack": "operate.ack:ack",
    "link list": "configure.link:list_links",
    "link add": "configure.link:add",
    "link remove": "configure.link:remove",
    "config show": "configure.config:show",
    "config edit": "configure.config:edit",
    "config set": "configure.config:set_setting",
    "config check": "configure.config:check",
    "config diff": "configure.config:diff",
    "config apply": "configure.config:apply",
    "config export": "configure.config:export",
    "config history": "configure.config:history",
    "config rollback": "configure.config:rollback",
    "config undo": "configure.config:undo",
    "config copy": "configure.config_copy:copy",
    "config schema": "configure.config:schema",
    "config init": "configure.init:init",
    "config import": "configure.import_config:import_config",
    "agent list": "operate.agents:list_agents",
    "agent show": "operate.agents:show",
    "lb status": "operate.lvs:status",
    "lb add": "configure.lvs:add",
    "lb remove": "configure.lvs:remove",
    "lb drain": "configure.lvs:drain",
    "lb restore": "configure.lvs:restore",
    "lb setup-backend": "install.real_server:setup_backend",
    "simulate node-loss": "operate.actions:node_loss",
    "simulate drill": "diagnose.drill:drill",
    "simulate explain": "diagnose.explain:explain",
    "monitor health": "operate.health:health",
    "monitor metrics": "operate.metrics:metrics",
    "system install service": "install.service:install_service",
    "system install compat": "install.service:install_compat",
    "system install monitoring": "install.service:install_monitoring",
    "system firewall": "install.service:firewall",
    "system reload": "operate.service:reload",
    "help": "about:show_help",
    "version": "about:version",
    "stdio": "operate.stdio:stdio",
    "replay": "diagnose.replay:replay",
}
HIDDEN = ("stdio", "replay", "group clear")

# Other spellings, which the help does not list. The longest match applies, unless it begins a longer command path.
ALIASES = {
    "ack": "alert ack",
    "agents": "agent list",
    "agents show": "agent show",
    "cleanup": "resource cleanup",
    "drill": "simulate drill",
    "explain": "simulate explain",
    "fence": "node fence",
    "firewall": "system firewall",
    "group undo": "config undo",
    "import": "config import",
    "init": "config init",
    "install-compat": "system install compat",
    "install-monitoring": "system install monitoring",
    "install-service": "system install service",
    "key renew": "cluster rotate-key",
    "logs": "events",
    "lvs": "lb",
    "lvs real-server": "lb setup-backend",
    "metrics": "monitor metrics",
    "node unstandby": "node online",
    "output": "resource logs",
    "reload": "system reload",
    "restart": "system reload",
    "stop": "cluster stop",
    "unstandby": "online",
    "watch": "events --follow",
    "whatif": "simulate node-loss",
}
_OPTIONS_WITH_VALUE = ("--host", "--socket")


def expand_alias(arguments: Sequence[str]) -> list[str]:
    """Return the arguments with an alias replaced by the command that it stands for."""
    positions: list[int] = []
    for index, word in enumerate(arguments):
        if not word.startswith("-") and not (index and arguments[index - 1] in _OPTIONS_WITH_VALUE):
            positions.append(index)
    words = [arguments[index] for index in positions]
    for length in range(min(len(words), 2), 0, -1):
        spelling = " ".join(words[:length])
        if spelling in COMMANDS or (length == len(words) and list_children(spelling)):
            break
        if spelling in ALIASES:
            rest = [word for index, word in enumerate(arguments) if index not in positions[:length]]
            return [*rest[: positions[0]], *ALIASES[spelling].split(), *rest[positions[0] :]]
    return list(arguments)


def list_children(path: str) -> list[str]:
    """Return the names below a path in the tree; "" is the root."""
    prefix = f"{path} " if path else ""
    return list(dict.fromkeys(name[len(prefix) :].partition(" ")[0] for name in COMMANDS if name.startswith(prefix)))


class CommandGroup(HbctlCommand, click.Group):
    """The commands below one path of the tree."""

    invoke = click.Group.invoke

    def __init__(self, path: str = "") -> None:
        super().__init__(params=[*CONNECTION_OPTIONS, JSON], context_settings={"help_option_names": ["-h", "--help"]})
        self.path = path
        _name_command(self, path or "hbctl")

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list_children(self.path)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in list_children(self.path):
            return None
        path = f"{self.path} {cmd_name}".lstrip()
        return load_command(path) if path in COMMANDS else CommandGroup(path)


def load_command(path: str) -> HbctlCommand:
    """Import and return the command at a path in `COMMANDS`."""
    module, _, name = COMMANDS[path].partition(":")
    loaded: HbctlCommand = copy.copy(getattr(importlib.import_module(f"hbcore.cli.{module}"), name))
    _name_command(loaded, path)
    return loaded


def _name_command(command: HbctlCommand, path: str) -> None:
    code = path.replace(" ", "-")
    command.name, command.hidden = path.rpartition(" ")[2], path in HIDDEN
    command.help_code, command.example_code = f"help-{code}", f"example-{code}"
