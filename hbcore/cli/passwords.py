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

_WANTED = re.compile(r"(?<![\w-])([\w-]+)=-(?=::|$)")


def filled_in(typed: Sequence[str]) -> list[str]:
    """The words with their passwords."""
    return [_WANTED.sub(_filled_in, word) for word in typed]


def _filled_in(found: re.Match[str]) -> str:
    return f"{found[1]}={_asked(found[1])}" if is_secret(found[0]) else found[0]


def _asked(name: str) -> str:
    if sys.stdin.isatty():
        return getpass.getpass(format_message("ask-password", name=name) + " ")
    return sys.stdin.readline().rstrip("\n")
