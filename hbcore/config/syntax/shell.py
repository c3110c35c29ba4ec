"""Recognize shell syntax in the command of a check or hook, which runs without a shell."""

from __future__ import annotations

import re

# Escaped and quoted text is matched first, so that only the group finds what a shell would interpret.
_TOKEN = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*"|([|&;<>`]+|\$[({]|\$\w+)""")


def find_shell_operator(command: str) -> str:
    """Return the first unquoted pipe, redirection, list operator or substitution in a command, or ""."""
    return next((match[1] for match in _TOKEN.finditer(command) if match[1]), "")
