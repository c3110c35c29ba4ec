"""Decode API messages and sanitize their strings, on both ends of the control socket.

A sanitized string contains no C0 or C1 control character, DEL, line or paragraph separator or bidirectional override,
and is at most MAX_TEXT_BYTES long. Text from a node or an operator therefore cannot move the cursor, forge a line or
flood the screen of another user.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Hashable
from typing import Any, TypeVar, cast

import msgspec

T = TypeVar("T")

MAX_TEXT_BYTES = 4096  # UTF-8; longer than any built-in message, but 2,000 resources still fit in one line

# U+061C, U+200E-F, U+202A-E and U+2066-9 reorder displayed text; U+2028-9 break lines; U+FEFF is invisible.
_UNSAFE_CHARS = re.compile("[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]+")
# What may reach a terminal nevertheless: line breaks, tabs, and the colors of `hbcore.cli.render.Colorizer`.
_TERMINAL_FORMATTING = re.compile(r"([\n\t]|\x1b\[(?:0|3[123])m)")

# The same characters in encoded JSON. A backslash is suspect too, because an escape can encode any of them.
_SUSPECT_BYTES = re.compile(
    rb"[\\\x00-\x1f\x7f]|\xc2[\x80-\x9f]|\xd8\x9c|\xe2\x80[\x8e\x8f\xa8-\xae]|\xe2\x81[\xa6-\xa9]|\xef\xbb\xbf"
)
_BLOCK_BYTES = MAX_TEXT_BYTES // 2
_SUSPECT_LEAD_BYTES = bytes([*range(0x20), 0x5C, 0x7F, 0xC2, 0xD8, 0xE2, 0xEF])


class MalformedMessageError(Exception):
    """The line is not a valid message of the expected type."""


def sanitize_text(text: str, max_bytes: int = MAX_TEXT_BYTES) -> str:
    """Replace each run of unsafe characters with a space, and truncate to `max_bytes` bytes of UTF-8."""
    text = _UNSAFE_CHARS.sub(" ", text[: max_bytes * 2]).strip(" ") if _UNSAFE_CHARS.search(text) else text
    if len(text) * 4 <= max_bytes:
        return text
    raw = text.encode("utf-8", "replace")
    return text if len(raw) <= max_bytes else raw[:max_bytes].decode("utf-8", "ignore")


def sanitize_output(text: str) -> str:
    """Replace unsafe characters in text for a terminal, but keep its length unlimited and its formatting intact."""
    parts = _TERMINAL_FORMATTING.split(text)
    parts[::2] = (_UNSAFE_CHARS.sub(" ", part) for part in parts[::2])
    return "".join(parts)


def _sanitize_value(value: Any) -> Any:
    if isinstance(value, str):
        return sanitize_text(value)
    if isinstance(value, list | tuple):
        return [_sanitize_value(item) for item in value]
    if isinstance(value, dict):
        return {_sanitize_value(key): _sanitize_value(item) for key, item in value.items()}
    return value


def is_safe_line(line: bytes) -> bool:
    """True if the JSON `line` is certain to need no sanitizing. This common case is detected without decoding.

    `bytes.translate` first looks for the lead bytes of suspect sequences, 20 times faster than the regular expression.
    """
    if len(line.translate(None, _SUSPECT_LEAD_BYTES)) != len(line) and _SUSPECT_BYTES.search(line):
        return False
    # An overlong string spans a whole block without a quote, so most lines need no check of each string.
    blocks = range(0, len(line) - _BLOCK_BYTES + 1, _BLOCK_BYTES)
    return (
        all(line.find(b'"', offset, offset + _BLOCK_BYTES) >= 0 for offset in blocks)
        or max(map(len, line.split(b'"'))) <= MAX_TEXT_BYTES
    )


@functools.cache
def _get_decoder(message_type: Hashable) -> msgspec.json.Decoder[Any]:
    return msgspec.json.Decoder(cast(Any, message_type))


def decode(line: bytes, message_type: type[T]) -> T:
    """Decode a JSON line as `message_type` and sanitize its strings.

    Unknown fields are skipped without being sanitized, and `bytes` fields are left unchanged.

    Raises:
        MalformedMessageError: The line is invalid. The error describes the problem and its location in the message.
    """
    try:
        message = cast(T, _get_decoder(cast(Hashable, message_type)).decode(line))
        if is_safe_line(line):
            return message
        plain = msgspec.to_builtins(message, builtin_types=(bytes,))
        return msgspec.convert(_sanitize_value(plain), message_type, builtin_types=(bytes,))
    except (msgspec.MsgspecError, RecursionError, UnicodeError) as error:
        raise MalformedMessageError(sanitize_text(str(error), 200)) from None


def decode_envelope(line: bytes, message_type: type[T]) -> T:
    """Decode the outer message without sanitizing it. Pass its `msgspec.Raw` parts to `decode` before use.

    Raises:
        MalformedMessageError: The line is invalid.
    """
    try:
        return cast(T, _get_decoder(cast(Hashable, message_type)).decode(line))
    except (msgspec.MsgspecError, RecursionError, UnicodeError) as error:
        raise MalformedMessageError(sanitize_text(str(error), 200)) from None
