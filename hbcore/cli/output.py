"""Print results, progress and questions, and define hbctl's exit codes.

All text is filtered here, because it may quote another host's files, which the API passes on unchanged.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any

import msgspec

from hbcore.api.sanitize import sanitize_output
from hbcore.cli import render

EXIT_OK, EXIT_FAILURE, EXIT_USAGE, EXIT_NO_DAEMON, EXIT_NOT_PERMITTED = range(5)


def print_json(value: Any) -> None:
    """Print a value as JSON and flush. It is indented on a terminal, and otherwise on one line."""
    raw = msgspec.json.encode(value)
    sys.stdout.write((msgspec.json.format(raw, indent=2) if sys.stdout.isatty() else raw).decode() + "\n")
    sys.stdout.flush()


def print_lines(lines: Iterable[str]) -> None:
    """Print lines and flush. They are wrapped to the width of the terminal only if stdout is one."""
    width = 0
    if sys.stdout.isatty():
        import shutil  # slow to import

        width = shutil.get_terminal_size().columns
    sys.stdout.write("".join(f"{line}\n" for line in render.wrap_lines(map(sanitize_output, lines), width)))
    sys.stdout.flush()


def print_notice(text: str) -> None:
    """Print progress or an error on stderr, which keeps it out of the result."""
    sys.stdout.flush()
    sys.stderr.write(sanitize_output(text) + "\n")
    sys.stderr.flush()


def has_terminal() -> bool:
    """True if a user can be asked a question."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def ask(question: str) -> str:
    """Ask a question on stderr and return the answer, without surrounding whitespace."""
    sys.stdout.flush()
    sys.stderr.write(sanitize_output(question) + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip()


def ask_yes_no(question: str) -> bool:
    return ask(question).lower() in ("y", "yes")
