"""Complete a partial hbctl command line for bash, zsh and fish.

The shell scripts, such as `files/hbctl.bash`, run hbctl with the line in `HBCTL_COMPLETE`. Commands and options come
from the argument parser. Node, group and resource names come from the local daemon, with a timeout of `TIMEOUT_S`.
Candidates that contain shell metacharacters are never offered.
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

from hbcore.cli.parser import SCOPES, build_parser

LINE_ENV_VAR = "HBCTL_COMPLETE"  # holds the command line up to the cursor
TIMEOUT_S = 0.3
EXIT_CANDIDATES, EXIT_COMPLETE_PATH = 0, 1  # the latter makes the shell complete a file name itself
SHELL_SAFE = re.compile(r"[\w.:/@%+,-]+")
NEW_NAME_DESTS = {"resources", "add", "new"}  # arguments that name something that does not exist yet
SubparsersAction = argparse._SubParsersAction


def main() -> int:
    """Print one candidate per line, followed by a tab and its description, and return the exit code."""
    *preceding, word = split_line(os.environ[LINE_ENV_VAR])
    option, equals, value = word.partition("=")
    if equals and option.startswith("--"):
        preceding, word = [*preceding, option], value
    parser, expected = find_expected_argument(build_parser(), preceding[1:])
    if expected is not None and expected.metavar in ("DIR", "PATH") and not word.startswith("-"):
        return EXIT_COMPLETE_PATH
    prefix = f"{option}=" if equals else ""
    for candidate, description in iter_candidates(parser, expected, word.startswith("-"), preceding):
        if candidate.startswith(word) and SHELL_SAFE.fullmatch(candidate):
            print(f"{prefix}{candidate}\t{description}")
    return EXIT_CANDIDATES


def split_line(line: str) -> list[str]:
    """Split a line into words as a shell does. The last word is the one being typed, and may be empty."""
    try:
        words = shlex.split(line)
    except ValueError:  # unclosed quote
        words = line.split()
    return words if line[-1:].strip() else [*words, ""]


def find_expected_argument(
    parser: argparse.ArgumentParser, words: Sequence[str]
) -> tuple[argparse.ArgumentParser, argparse.Action | None]:
    """Return the parser of the subcommand that `words` select, and the argument that it expects next.

    The argument is None if only options can follow.
    """
    positionals = [action for action in parser._actions if not action.option_strings]
    option, pending_values = None, 0
    for index, word in enumerate(words):
        if pending_values:
            pending_values -= 1
        elif word.startswith("-"):
            option = parser._option_string_actions.get(word)
            pending_values = {None: 1, "?": 0}.get(option.nargs, option.nargs) if option else 0  # type: ignore[assignment,arg-type]
        elif positionals and isinstance(positionals[0], SubparsersAction):
            subparser = positionals[0].choices.get(word)
            return find_expected_argument(subparser, words[index + 1 :]) if subparser else (parser, None)
        elif positionals and positionals[0].nargs not in ("*", "+"):
            del positionals[0]
    return parser, option if pending_values else next(iter(positionals), None)


def iter_candidates(
    parser: argparse.ArgumentParser, expected: argparse.Action | None, want_options: bool, preceding: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Yield (candidate, description) for the expected argument, or for the options that are not yet used."""
    if want_options or expected is None:
        for action in parser._actions:
            if action.option_strings and not {*action.option_strings} & {*preceding}:
                yield action.option_strings[0], action.help or ""
    elif isinstance(expected, SubparsersAction):
        yield from ((choice.dest, choice.help or "") for choice in expected._choices_actions)
    elif expected.choices:
        yield from ((str(choice), "") for choice in expected.choices)
    elif expected.dest not in NEW_NAME_DESTS:
        yield from iter_cluster_names(str(expected.metavar), preceding)


def iter_cluster_names(metavar: str, preceding: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield (name, description) for the nodes, scopes, groups or resources that fit `metavar`."""
    if not {"--host", "--socket"}.isdisjoint(preceding):
        return  # the command may target another cluster
    if metavar in ("NODE", "[NODE] [SCOPE]"):
        yield from ((node["name"], node["state"]) for node in query_status().get("nodes", ()))
    if metavar == "[NODE] [SCOPE]":
        yield from ((scope, "") for scope in SCOPES)
    if metavar in ("GROUP", "RESOURCE"):
        for group in query_status().get("groups", ()):
            if metavar == "GROUP":
                yield group["name"], group.get("title", "")
            else:
                yield from ((resource["name"], group["name"]) for resource in group["resources"])


def query_status() -> dict[str, Any]:
    """Return the local daemon's status as decoded JSON, or {} if it does not answer in time.

    This uses the socket directly because the API client is slow to import.
    """
    path = os.path.join(os.environ.get("HBCORE_RUNTIME", "/run/hbcore"), "hbcore.sock")
    deadline = time.monotonic() + TIMEOUT_S
    with contextlib.suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(TIMEOUT_S)
        sock.connect(path)
        sock.sendall(b'{"jsonrpc":"2.0","id":1,"method":"status","params":{}}\n')
        buffer = b""
        while time.monotonic() < deadline and (chunk := sock.recv(1 << 20)):
            buffer += chunk
            *lines, buffer = buffer.split(b"\n")
            for line in lines:
                if (response := json.loads(line)).get("id") == 1:
                    return dict(response.get("result") or {})
    return {}
