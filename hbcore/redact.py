"""Passwords, tokens and keys in what scripts print and people type.

Owns the names that passwords are known by, and how their values are hidden. Whatever comes from outside goes through
`masked` where it comes in, since from there on it may reach logs, messages and everybody who may look. Invariant: it
takes time in proportion to the text, whoever wrote it. Pure. Must not know where a text goes.
"""

from __future__ import annotations

import re

SECRET = "pass|pwd|secret|token|community|access_key"  # in the name of a parameter
MASK = "****"
_URL = re.compile(r"(://[^/\s:@]*:)[^/\s@]+@")
_WORD = re.compile(
    rf"""((?:{SECRET})[\w-]{{0,40}}\s{{0,9}}(?:=|:(?!:))\s{{0,9}}|identified by\s{{1,9}})("[^"]*"|'[^']*'|\S+)""",
    re.IGNORECASE,
)
_KEY = re.compile(r"\b[0-9a-fA-F]{32,}\b")


def masked(text: str) -> str:
    return _KEY.sub(MASK, _WORD.sub(rf"\1{MASK}", _URL.sub(rf"\1{MASK}@", text)))
