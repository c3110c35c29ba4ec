"""Mask passwords, tokens and keys in script output and user input.

Pass external text through `redact_secrets` where it enters the program, because it may then reach logs, messages and
any user with read access. The running time must stay linear in the length of the text, even for malicious input.
"""

from __future__ import annotations

import re

SECRET_NAME_PATTERN = "pass|pwd|secret|token|community|access_key"  # matches anywhere in a parameter name
MASK = "****"
_URL_PASSWORD = re.compile(r"(://[^/\s:@]*:)[^/\s@]+@")
_SECRET_ASSIGNMENT = re.compile(
    rf"((?:{SECRET_NAME_PATTERN})[\w-]{{0,40}}\s{{0,9}}(?:=|:(?!:))\s{{0,9}}|identified by\s{{1,9}})"
    r"""("[^"]*"|'[^']*'|\S+)""",
    re.IGNORECASE,
)
_HEX_KEY = re.compile(r"\b[0-9a-fA-F]{32,}\b")


def redact_secrets(text: str) -> str:
    """Replace URL passwords, values of secret parameters and long hexadecimal strings with `MASK`."""
    return _HEX_KEY.sub(MASK, _SECRET_ASSIGNMENT.sub(rf"\1{MASK}", _URL_PASSWORD.sub(rf"\1{MASK}@", text)))
