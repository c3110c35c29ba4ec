"""Parse hbctl command lines without running them."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import takewhile

import click

from hbcore.cli import command_group, tree


def iter_command_lines(text: str) -> Iterator[list[str]]:
    """Yield the arguments of each hbctl command in shell code, up to the next operator or comment."""
    for match in re.finditer(r'("?)(?:/usr/bin/)?(?<![\w-])hbctl (?=(.*))', text.replace("\\\n", " ")):
        line = match[2].partition('"')[0] if match[1] else match[2]  # the whole command may be quoted
        lexer = shlex.shlex(line, posix=True, punctuation_chars=True)
        lexer.whitespace_split = True
        yield list(takewhile(lambda word: word[:1] not in tuple(";&|<>()"), lexer))


def parse_command_line(argv: Sequence[str]) -> str:
    """Return the path of the command that the arguments run.

    Raises:
        click.UsageError: They are invalid.
        click.exceptions.Exit: They ask for help or the version, which is printed.
    """
    arguments = list(argv)
    command: click.Command | None = command_group.CommandGroup()
    ctx = None
    while isinstance(command, click.Group):
        ctx = command.make_context(command.name, list(arguments), parent=ctx)
        _, command, arguments = command.resolve_command(ctx, command.make_parser(ctx).parse_args(arguments)[1])
    assert command is not None
    command.make_context(command.name, arguments, parent=ctx)
    return tree.split_command(argv)[0]
