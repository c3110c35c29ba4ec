"""The command tree of hbctl. Each job has one command, at one path; `hbcore.cli.usage` answers other spellings.

A command's module is imported only when the command is used, so that hbctl starts quickly. Its description is the
message "help-" followed by its path, such as "help-group-move", and its examples are "example-group-move".
"""

from __future__ import annotations

import copy
import importlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from hbcore import __version__
from hbcore.api.command_support import HBCORED, PACEMAKER, is_supported
from hbcore.cli.command import CONNECTION_OPTIONS, JSON, HbctlCommand, HbctlOption, Invocation
from hbcore.messages import format_message
from hbcore.messages.i18n import first_sentence

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

    from hbcore.cli.help_page import HelpPage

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


class UnknownCommandError(click.UsageError):
    """The first of `words` is not a command below the path `parent`."""

    def __init__(self, parent: str, words: Sequence[str]) -> None:
        super().__init__(words[0])
        self.parent = parent
        self.words = words


def _find_words(arguments: Sequence[str]) -> list[int]:
    """Return the positions of the arguments that can be part of a command's path."""
    return [
        index
        for index, word in enumerate(arguments)
        if not word.startswith("-") and not (index and arguments[index - 1] in _OPTIONS_WITH_VALUE)
    ]


def split_command(arguments: Sequence[str]) -> tuple[str, list[str]]:
    """Return the longest path of a command or group that the arguments name, and the words that follow it."""
    path = ""
    words = [arguments[index] for index in _find_words(arguments)]
    while words and words[0] in list_children(path):
        path = f"{path} {words.pop(0)}".lstrip()
    return path, words


def list_children(path: str) -> list[str]:
    """Return the names below a path in the tree; "" is the root."""
    prefix = f"{path} " if path else ""
    return list(dict.fromkeys(name[len(prefix) :].partition(" ")[0] for name in COMMANDS if name.startswith(prefix)))


def summarize_children(path: str) -> dict[str, str]:
    """Return the summary of each name below a path that is not hidden. No command is imported."""
    paths = {name: f"{path} {name}".lstrip() for name in list_children(path)}
    return {
        name: first_sentence(format_message(f"help-{child.replace(' ', '-')}")).removesuffix(".")
        for name, child in paths.items()
        if child not in HIDDEN
    }


def _print_version(ctx: click.Context, param: click.Parameter, is_given: bool) -> None:
    if is_given and not ctx.resilient_parsing:
        click.echo(VERSION_LINE)
        ctx.exit()


_VERSION = HbctlOption(
    ["--version"], is_flag=True, is_eager=True, expose_value=False, callback=_print_version, help="argparse-version"
)


class CommandGroup(HbctlCommand, click.Group):
    """The commands below one path of the tree."""

    def __init__(self, path: str = "") -> None:
        super().__init__(
            params=[*CONNECTION_OPTIONS, JSON, *([] if path else [_VERSION])],
            context_settings={"help_option_names": ["-h", "--help"]},
        )
        _name_command(self, path)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list_children(self.path)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return load_path(f"{self.path} {cmd_name}".lstrip()) if cmd_name in list_children(self.path) else None

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args[0] not in list_children(self.path) and not ctx.resilient_parsing:
            raise UnknownCommandError(self.path, args)
        return super().resolve_command(ctx, args)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        has_command = bool(_find_words(args))
        rest = super().parse_args(ctx, args)
        if not has_command and not ctx.resilient_parsing:  # Click shows the help only if there is no option either
            raise click.exceptions.NoArgsIsHelpError(ctx)
        return rest

    invoke = click.Group.invoke

    def describe(self) -> HelpPage:
        summaries = summarize_children(self.path)
        sections = self._split_by_backend(list(summaries)) if self.path else SECTIONS
        see_also = format_message("help-see-commands", command=f"hbctl {self.path}".rstrip())
        page = super().describe()
        return page._replace(
            commands=[
                (format_message(title), [(name, summaries[name]) for name in names])
                for title, names in sections.items()
            ],
            notes=[see_also] if self.path else [format_message("help-exit-codes"), see_also],
        )

    def describe_for(self, invocation: Invocation) -> HelpPage:
        from hbcore.api.client.pacemaker_launcher import is_pacemaker_host, is_pacemaker_running

        page = self.describe()
        offered = [(title, [row for row in rows if self._offers(row[0], PACEMAKER)]) for title, rows in page.commands]
        if offered == page.commands or invocation.host or invocation.socket:
            return page
        if not (is_pacemaker_running() and is_pacemaker_host()):  # a workstation may merely have it installed
            return page
        return page._replace(commands=offered, notes=[format_message("help-hbcored-hidden"), *page.notes])

    def _offers(self, name: str, engine: str) -> bool:
        """True if a backend has the command `name` of this group, or any command below it."""
        prefix = f"{self.path} {name} ".lstrip()
        return any(is_supported(path, engine) for path in COMMANDS if f"{path} ".startswith(prefix))

    def _split_by_backend(self, names: Sequence[str]) -> dict[str, tuple[str, ...]]:
        pacemaker = tuple(name for name in names if not self._offers(name, HBCORED))
        common = tuple(name for name in names if name not in pacemaker)
        return {"heading-commands": common, "heading-pacemaker-commands": pacemaker}

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem[str]]:
        from click.shell_completion import CompletionItem

        summaries = summarize_children(self.path)
        commands = [CompletionItem(name, help=text) for name, text in summaries.items() if name.startswith(incomplete)]
        return [*commands, *click.Command.shell_complete(self, ctx, incomplete)]


def load_path(path: str) -> HbctlCommand:
    """Return the command or the group at a path; "" is the root."""
    return load_command(path) if path in COMMANDS else CommandGroup(path)


def load_command(path: str) -> HbctlCommand:
    """Import and return the command at a path in `COMMANDS`."""
    module, _, name = COMMANDS[path].partition(":")
    loaded: HbctlCommand = copy.copy(getattr(importlib.import_module(f"hbcore.cli.{module}"), name))
    _name_command(loaded, path)
    return loaded


def _name_command(command: HbctlCommand, path: str) -> None:
    code = path.replace(" ", "-") or "hbctl"
    command.path = path
    command.name = path.rpartition(" ")[2] or "hbctl"
    command.hidden = path in HIDDEN
    command.help_code = f"help-{code}"
    command.example_code = f"example-{code}"
