"""Present the paths of `hbcore.cli.tree` as Click's groups and commands, each of which is loaded when it is used."""

from __future__ import annotations

import copy
import importlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from hbcore.api.command_support import HBCORED, PACEMAKER, is_supported
from hbcore.cli.command import CONNECTION_OPTIONS, JSON, HbctlCommand, HbctlOption, Invocation
from hbcore.cli.tree import COMMANDS, HIDDEN, SECTIONS, VERSION_LINE, find_words, list_children
from hbcore.messages import format_message
from hbcore.messages.i18n import first_sentence

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

    from hbcore.cli.help_page import HelpPage


class UnknownCommandError(click.UsageError):
    """The first of `words` is not a command below the path `parent`."""

    def __init__(self, parent: str, words: Sequence[str]) -> None:
        super().__init__(words[0])
        self.parent = parent
        self.words = words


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
        has_command = bool(find_words(args))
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
