"""What may come next on a line of hbctl, for bash, zsh and fish: `files/hbctl.bash` and its like ask it.

Owns reading a line that is not finished yet. Invariant: commands and options are the grammar's own, names are those of
the running cluster; nobody waits longer than WAIT_S for them, and none of them means anything to a shell.
Must not know what the commands do.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import re
import shlex
import socket
import time
from collections.abc import Iterator, Sequence
from typing import Any

from hbcore.cli.parser import SCOPES, build

ASKED = "HBCTL_COMPLETE"  # the line as it was typed, up to the cursor
WAIT_S = 0.3
WORDS, FILE = 0, 1  # exit codes; where the name of a file is due, the shell knows best
HARMLESS = re.compile(r"[\w.:/@%+,-]+")
NEW = {"resources", "add", "new"}  # words for what is not there yet
Parsers = argparse._SubParsersAction


def main() -> int:
    *before, word = split(os.environ[ASKED])
    option, equals, value = word.partition("=")
    if equals and option.startswith("--"):
        before, word = [*before, option], value
    parser, due = place(build(), before[1:])
    if due is not None and due.metavar in ("DIR", "PATH") and not word.startswith("-"):
        return FILE
    start = f"{option}=" if equals else ""
    for one, about in offered(parser, due, word.startswith("-"), before):
        if one.startswith(word) and HARMLESS.fullmatch(one):
            print(f"{start}{one}\t{about}")
    return WORDS


def split(line: str) -> list[str]:
    """As a shell does; the last word is being typed, and may be empty."""
    try:
        words = shlex.split(line)
    except ValueError:  # a quotation that is still open
        words = line.split()
    return words if line[-1:].strip() else [*words, ""]


def place(
    parser: argparse.ArgumentParser, words: Sequence[str]
) -> tuple[argparse.ArgumentParser, argparse.Action | None]:
    """The command whose words come now, and what is due; None: only options."""
    due = [action for action in parser._actions if not action.option_strings]
    option, values = None, 0
    for number, word in enumerate(words):
        if values:
            values -= 1
        elif word.startswith("-"):
            option = parser._option_string_actions.get(word)
            values = {None: 1, "?": 0}.get(option.nargs, option.nargs) if option else 0  # type: ignore[assignment,arg-type]
        elif due and isinstance(due[0], Parsers):
            found = due[0].choices.get(word)
            return place(found, words[number + 1 :]) if found else (parser, None)
        elif due and due[0].nargs not in ("*", "+"):
            del due[0]
    return parser, option if values else next(iter(due), None)


def offered(
    parser: argparse.ArgumentParser, due: argparse.Action | None, options: bool, before: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Words, and what each is."""
    if options or due is None:
        for action in parser._actions:
            if action.option_strings and not {*action.option_strings} & {*before}:
                yield action.option_strings[0], action.help or ""
    elif isinstance(due, Parsers):
        yield from ((one.dest, one.help or "") for one in due._choices_actions)
    elif due.choices:
        yield from ((str(one), "") for one in due.choices)
    elif due.dest not in NEW:
        yield from names(str(due.metavar), before)


def names(kind: str, before: Sequence[str]) -> Iterator[tuple[str, str]]:
    if not {"--host", "--socket"}.isdisjoint(before):
        return  # another cluster's
    if kind in ("NODE", "[NODE] [SCOPE]"):
        yield from ((node["name"], node["state"]) for node in status().get("nodes", ()))
    if kind == "[NODE] [SCOPE]":
        yield from ((scope, "") for scope in SCOPES)
    if kind in ("GROUP", "RESOURCE"):
        for group in status().get("groups", ()):
            if kind == "GROUP":
                yield group["name"], group.get("title", "")
            else:
                yield from ((one["name"], group["name"]) for one in group["resources"])


def status() -> dict[str, Any]:
    """As hbcored has it now; nothing where it does not answer. Without the client, whose import takes longer."""
    path = os.path.join(os.environ.get("HBCORE_RUNTIME", "/run/hbcore"), "hbcore.sock")
    end = time.monotonic() + WAIT_S
    with contextlib.suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(WAIT_S)
        sock.connect(path)
        sock.sendall(b'{"jsonrpc":"2.0","id":1,"method":"status","params":{}}\n')
        heard = b""
        while time.monotonic() < end and (part := sock.recv(1 << 20)):
            heard += part
            *lines, heard = heard.split(b"\n")
            for line in lines:
                if (answer := json.loads(line)).get("id") == 1:
                    return dict(answer.get("result") or {})
    return {}
