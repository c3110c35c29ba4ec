"""The command tree of hbctl. Each job has one command, at one path; `hbcore.cli.usage` answers other spellings.

A command's module is imported only when the command is used, so that hbctl starts quickly. Its description is the
message "help-" followed by its path, such as "help-group-move", and its examples are "example-group-move".

hbctl consults this module to decide whether to defer imports, so it imports nothing slow. `command_group` presents the
tree to Click.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore import __version__

VERSION_LINE = f"hbctl {__version__}"
COMPLETE_ENV_VAR = "_HBCTL_COMPLETE"  # set by a shell that asks for completion

# Each command's path, in the order of the help, and its definition as MODULE:NAME below hbcore.cli.
COMMANDS = {
    "status": "operate.status:status",
    "events": "operate.status:events",
    "health": "operate.health:health",
    "standby": "operate.actions:standby",
    "online": "operate.actions:online",
    "takeover": "operate.actions:takeover",
    "maintenance": "operate.actions:maintenance",
    "undo": "operate.undo:undo",
    "doctor": "diagnose.doctor:doctor",
    "report": "diagnose.report:report",
    "metrics": "operate.metrics:metrics",
    "cluster setup": "configure.setup:setup",
    "cluster start": "operate.service:start",
    "cluster stop": "operate.service:stop",
    "cluster roll": "operate.roll:roll",
    "cluster rotate-key": "configure.key:rotate_key",
    "cluster force-quorum": "operate.actions:force_quorum",
    "cluster migrate pacemaker": "operate.migrate:pacemaker",
    "node list": "operate.listing:list_nodes",
    "node show": "operate.listing:show_node",
    "node fence": "operate.actions:fence_node",
    "node add": "configure.node:add",
    "node remove": "configure.node:remove",
    "node replace": "configure.node:replace",
    "node cancel": "configure.node:cancel",
    "group list": "operate.listing:list_groups",
    "group show": "operate.listing:show_group",
    "group logs": "operate.logs:show_group_logs",
    "group add": "configure.group:add",
    "group edit": "configure.group:edit",
    "group remove": "configure.group:remove",
    "group check": "configure.checks:group_check",
    "group start": "operate.actions:start_group",
    "group stop": "operate.actions:stop_group",
    "group restart": "operate.actions:restart_group",
    "group move": "operate.actions:move_group",
    "group unpin": "operate.actions:unpin_group",
    "group test": "configure.group:test_failover",
    "group cleanup": "operate.actions:cleanup_group",
    "group ban": "operate.actions:ban_group",
    "group promote": "operate.actions:promote_group",
    "resource list": "operate.listing:list_resources",
    "resource show": "operate.listing:show_resource",
    "resource add": "configure.resource:add",
    "resource edit": "configure.resource:edit",
    "resource remove": "configure.resource:remove",
    "resource disable": "configure.resource:disable",
    "resource enable": "configure.resource:enable",
    "resource check": "configure.checks:resource_check",
    "resource restart": "operate.actions:restart_resource",
    "resource cleanup": "operate.actions:cleanup_resource",
    "resource logs": "operate.logs:show_resource_logs",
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
    "risk list": "configure.risk:list_all",
    "risk accept": "configure.risk:accept",
    "risk revoke": "configure.risk:revoke",
    "link list": "configure.link:list_links",
    "link add": "configure.link:add",
    "link remove": "configure.link:remove",
    "config show": "configure.config:show",
    "config edit": "configure.config:edit",
    "config set": "configure.config:set_setting",
    "config check": "configure.config:check",
    "config diff": "configure.config:diff",
    "config apply": "configure.config:apply",
    "config save": "configure.config:save",
    "config history": "configure.config:history",
    "config rollback": "configure.config:rollback",
    "config discard": "configure.config:discard",
    "config copy": "configure.config_copy:copy",
    "config schema": "configure.config:schema",
    "config init": "configure.init:init",
    "config import": "configure.import_config:import_config",
    "config export": "configure.export:export_config",
    "agent list": "operate.agents:list_agents",
    "agent show": "operate.agents:show",
    "lb status": "operate.lvs:status",
    "lb add": "configure.lvs:add",
    "lb remove": "configure.lvs:remove",
    "lb drain": "configure.lvs:drain",
    "lb restore": "configure.lvs:restore",
    "lb setup-real-server": "install.real_server:setup_real_server",
    "drbd status": "operate.replicas:status",
    "drbd promote": "operate.drbd_recovery:promote",
    "drbd recover": "operate.drbd_recovery:recover",
    "drbd fence-peer": "operate.fence_peer:fence_peer",
    "simulate node-loss": "operate.actions:node_loss",
    "system install service": "install.service:install_service",
    "system install compat": "install.service:install_compat",
    "system install monitoring": "install.service:install_monitoring",
    "system remove-gates": "install.service:remove_gates",
    "system firewall": "install.service:firewall",
    "system reload": "operate.service:reload",
    "help": "about:show_help",
    "version": "about:version",
    "stdio": "operate.stdio:stdio",
    "replay": "diagnose.replay:replay",
}
HIDDEN = ("stdio", "replay")

# The sections of `hbctl --help`, by the message code of their title.
SECTIONS = {
    "heading-everyday": ("status", "events", "standby", "online", "takeover", "maintenance", "undo"),
    "heading-manage": (
        "cluster", "node", "group", "resource", "constraint", "fence", "alert", "risk", "link", "lb", "drbd", "config",
        "agent",
    ),
    "heading-diagnose": ("health", "doctor", "report", "simulate", "metrics"),
    "heading-other": ("system", "help", "version"),
}  # fmt: skip

_OPTIONS_WITH_VALUE = ("--host", "--socket")


def find_words(arguments: Sequence[str]) -> list[int]:
    """Return the positions of the arguments that can be part of a command's path."""
    return [
        index
        for index, word in enumerate(arguments)
        if not word.startswith("-") and not (index and arguments[index - 1] in _OPTIONS_WITH_VALUE)
    ]


def split_command(arguments: Sequence[str]) -> tuple[str, list[str]]:
    """Return the longest path of a command or group that the arguments name, and the words that follow it."""
    path = ""
    words = [arguments[index] for index in find_words(arguments)]
    while words and words[0] in list_children(path):
        path = f"{path} {words.pop(0)}".lstrip()
    return path, words


def list_children(path: str) -> list[str]:
    """Return the names below a path in the tree; "" is the root."""
    prefix = f"{path} " if path else ""
    return list(dict.fromkeys(name[len(prefix) :].partition(" ")[0] for name in COMMANDS if name.startswith(prefix)))
