"""Parse the `run` and `user` keys of health checks and hooks in hbcore.yaml.

A command is split into words like a shell's, but runs without one. `hbcore.admin.check` verifies that its program and
its user exist on the node.
"""

from __future__ import annotations

import re
import shlex

import yaml

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.yaml_tree import get_line, get_text, is_null

MAX_COMMAND_CHARS = 1024
USER_PATTERN = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@$-]{0,63}")
# Escaped and quoted text is matched first, so that only the group finds what a shell would interpret.
_SHELL_TOKEN = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*"|([|&;<>`]+|\$[({]|\$\w+)""")


def parse_command(node: yaml.Node, report: ProblemReport) -> str | None:
    """Return the command, or None if an error was reported. Warn about unquoted shell syntax."""
    command = "" if is_null(node) else get_text(node)
    line = get_line(node)
    if not command or len(command) > MAX_COMMAND_CHARS or not command.replace("\t", " ").isprintable():
        report.error(line, "run-no-command", limit=MAX_COMMAND_CHARS)
        return None
    try:
        program = shlex.split(command)[0]
    except ValueError:
        report.error(line, "run-quotes")
        return None
    if not program or ("/" in program and not program.startswith("/")):
        report.error(line, "run-relative", value=program or '""')
        return None
    if operator := next((match[1] for match in _SHELL_TOKEN.finditer(command) if match[1]), ""):
        report.warning(line, "run-no-shell", operator=operator)
    return command


def parse_user(node: yaml.Node, report: ProblemReport) -> str | None:
    """Return the user name, or None if an error was reported."""
    if is_null(node) or USER_PATTERN.fullmatch(get_text(node)) is None:
        report.error(get_line(node), "run-user-bad")
        return None
    return get_text(node)
