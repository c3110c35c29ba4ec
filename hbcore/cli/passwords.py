"""Prompt for passwords so that they stay off the command line, where every local user can read them.

`password=-` in a resource specification is a placeholder. It is replaced with the answer to a prompt or, without a
terminal, with a line from standard input. For an ordinary parameter, such as a log file, `-` is a value like any other.
"""

from __future__ import annotations

import getpass
import os
import re
import sys
from collections.abc import Sequence
from pathlib import Path

import click

from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MAX_TEXT_BYTES
from hbcore.file_text import decode_text, encode_text
from hbcore.messages import format_message
from hbcore.redact import MASK, is_secret_name, may_be_secret_name, split_parameters

_READ_LIMIT = MAX_TEXT_BYTES + len("\ufeff\r\n".encode())  # the source may have no end, like /dev/zero
_PLACEHOLDER = re.compile(r"(?<![\w-])([\w-]+)=-(?=::|$)")


def fill_passwords(argv: Sequence[str]) -> list[str]:
    """Return `argv` with each `NAME=-` placeholder filled in, if NAME is a secret parameter.

    Raises:
        ControlError: A resource has a password that is written out, an answer cannot be used, or the text would not
            reach the node unchanged.
    """
    for parameter in (parameter for arg in argv for parameter in split_parameters(arg)[1:]):
        name, _, value = parameter.partition("=")
        if is_secret_name(name) and value.partition("::")[0] not in ("", "-", MASK):
            raise ControlError("password-in-arguments", name=name)
    filled = [_PLACEHOLDER.sub(_replace_placeholder, arg) for arg in argv]
    if not all(text.isprintable() and len(text.encode()) <= MAX_TEXT_BYTES for text in filled):
        raise ControlError("resource-control-character", limit=MAX_TEXT_BYTES)
    return filled


def parse_params(words: Sequence[str]) -> dict[str, bytes]:
    """Parse NAME=VALUE words, and ask for the passwords among them."""
    params = {}
    for position, word in enumerate(words, 1):
        name, equals, value = word.partition("=")
        if not equals:  # the word is not shown, as it may be a password
            raise click.UsageError(format_message("usage-parameter", position=position), click.get_current_context())
        params[name] = os.fsencode(fill_parameter(name, value))
    return params


def fill_parameter(name: str, value: str) -> str:
    """Return the value of one parameter, asking for it if it is a secret's placeholder. Raises as above."""
    if not is_secret_name(name) or value in ("", MASK):
        _refuse_false_placeholder(name, value)
        return value
    if value != "-":
        raise ControlError("password-in-arguments", name=name)
    if not (password := read_password(name)):  # an empty value would remove the parameter
        raise ControlError("password-unusable", name=name)
    return password


def _replace_placeholder(match: re.Match[str]) -> str:
    if not is_secret_name(match[1]):
        _refuse_false_placeholder(match[1], "-")
        return match[0]
    password = read_password(match[1])
    if not password or "::" in password:
        raise ControlError("password-unusable", name=match[1])
    return f"{match[1]}={password}"


def _refuse_false_placeholder(name: str, value: str) -> None:
    """Refuse `-` for a parameter that is not stored as a secret, but whose user probably expects a prompt.

    The agent would get a dash for its key. A prompt would be worse, because the answer would be shown in the status.
    """
    if value == "-" and may_be_secret_name(re.sub(r"(?i)_?(file|path)$", "", name)):
        raise ControlError("password-not-secret", name=name)


def read_secret_file(path: Path) -> bytes:
    """Return the first line of a file on this machine, which may be a pipe. Raises OSError or ControlError."""
    with path.open("rb") as file:
        line = decode_text(file.readline(_READ_LIMIT))
    return _require_short(encode_text(line.rstrip("\r\n")), str(path))


def read_password(name: str) -> str:
    """Prompt for a secret without echoing it or, without a terminal, read a line from standard input."""
    if sys.stdin.isatty():
        return getpass.getpass(format_message("ask-password", name=name) + " ")
    line = decode_text(encode_text(sys.stdin.readline(_READ_LIMIT))).rstrip("\r\n")
    _require_short(os.fsencode(line), name)
    return line


def _require_short(secret: bytes, name: str) -> bytes:
    if len(secret) > MAX_TEXT_BYTES:
        raise ControlError("secret-too-long", name=name, max=MAX_TEXT_BYTES)
    return secret
