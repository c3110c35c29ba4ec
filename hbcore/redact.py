"""Passwords, tokens and keys in what scripts print and people type.

Owns the names that passwords are known by, and how their values are hidden. Whatever comes from outside goes through
`masked` where it comes in, since from there on it may reach logs, messages and everybody who may look. Invariant: it
takes time in proportion to the text, whoever wrote it. Pure. Must not know where a text goes.
"""

from __future__ import annotations

import re

SECRET_NAME_PATTERN = "pass|pwd|secret|token|community|access_key"  # in the name of a parameter
MASK = "****"
_URL_PASSWORD = re.compile(r"(://[^/\s:@]*:)[^/\s@]+@")
_SECRET_ASSIGNMENT = re.compile(
    rf"""((?:{SECRET_NAME_PATTERN})[\w-]{{0,40}}\s{{0,9}}(?:=|:(?!:))\s{{0,9}}|identified by\s{{1,9}})("[^"]*"|'[^']*'|\S+)""",
    re.IGNORECASE,
)
_HEX_KEY = re.compile(r"\b[0-9a-fA-F]{32,}\b")


def redact_secrets(text: str) -> str:
    return _HEX_KEY.sub(MASK, _SECRET_ASSIGNMENT.sub(rf"\1{MASK}", _URL_PASSWORD.sub(rf"\1{MASK}@", text)))
