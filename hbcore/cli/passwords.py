"""Prompt for passwords so that they stay off the command line, where every local user can read them.

`password=-` in a resource specification is a placeholder. It is replaced with the answer to a prompt or, without a
terminal, with a line from standard input.
"""

from __future__ import annotations

import getpass
import re
import sys
from collections.abc import Sequence

from hbcore.config.parsers.haresources import is_secret
from hbcore.messages import format_message

_PLACEHOLDER = re.compile(r"(?<![\w-])([\w-]+)=-(?=::|$)")


def fill_passwords(argv: Sequence[str]) -> list[str]:
    """Return `argv` with each `NAME=-` placeholder filled in, if NAME is a secret parameter."""
    return [_PLACEHOLDER.sub(_replace_placeholder, arg) for arg in argv]


def _replace_placeholder(match: re.Match[str]) -> str:
    return f"{match[1]}={_read_password(match[1])}" if is_secret(match[0]) else match[0]


def _read_password(name: str) -> str:
    if sys.stdin.isatty():
        return getpass.getpass(format_message("ask-password", name=name) + " ")
    return sys.stdin.readline().rstrip("\n")
