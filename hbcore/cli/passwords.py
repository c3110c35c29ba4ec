"""Passwords that nobody should type into a command line, where every user of the machine can read them.

Owns asking for them: `password=-` in a resource stands for what is typed at the prompt, or for a line of standard
input. Must not know what they are for.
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
    """The words with their passwords."""
    return [_PLACEHOLDER.sub(_replace_placeholder, arg) for arg in argv]


def _replace_placeholder(match: re.Match[str]) -> str:
    return f"{match[1]}={_read_password(match[1])}" if is_secret(match[0]) else match[0]


def _read_password(name: str) -> str:
    if sys.stdin.isatty():
        return getpass.getpass(format_message("ask-password", name=name) + " ")
    return sys.stdin.readline().rstrip("\n")
