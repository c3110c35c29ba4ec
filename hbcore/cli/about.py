"""`hbctl help` and `hbctl version`."""

from __future__ import annotations

from hbcore import __version__
from hbcore.cli import command_group, tree
from hbcore.cli.command import Invocation, argument, local_command
from hbcore.cli.help_page import format_page
from hbcore.cli.output import EXIT_OK, print_json


@local_command
@argument("words", metavar="[COMMAND]...", nargs=-1, help="help-help-command")
def show_help(invocation: Invocation, words: tuple[str, ...]) -> int:
    path, rest = tree.split_command(words)
    if rest and path not in tree.COMMANDS:
        raise command_group.UnknownCommandError(path, rest)
    page = command_group.load_path(path).describe_for(invocation)
    if invocation.json:
        print_json(page._asdict())
    else:
        print(format_page(page), flush=True)
    return EXIT_OK


@local_command
def version(invocation: Invocation) -> int:
    if invocation.json:
        print_json({"version": __version__})
    else:
        print(tree.VERSION_LINE, flush=True)
    return EXIT_OK
