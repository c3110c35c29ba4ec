"""Removes what is harmful from text that came from outside, once, on both ends of the control socket.

Owns `decode` (a JSON line into a message) and `clean` (one string). Invariant: no string that passed has a C0 or C1
control, DEL, a line or paragraph separator or a bidirectional override in it, and none is longer than MAX_TEXT bytes;
so no node and no operator can move a cursor, fake a line or fill a screen somewhere else.
Must not know what the messages mean.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Hashable
from typing import Any, TypeVar, cast

import msgspec

T = TypeVar("T")

MAX_TEXT_BYTES = 4096  # bytes of UTF-8: longer than any sentence of ours, short enough for 2,000 resources in a line

# U+061C, U+200E-F, U+202A-E, U+2066-9 reorder what a person reads; U+2028-9 break lines; U+FEFF is invisible.
_UNSAFE_CHARS = re.compile("[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]+")

# The same in the bytes of a JSON line. A backslash may hide any of them, so it also means: look closer.
_SUSPECT_BYTES = re.compile(
    rb"[\\\x00-\x1f\x7f]|\xc2[\x80-\x9f]|\xd8\x9c|\xe2\x80[\x8e\x8f\xa8-\xae]|\xe2\x81[\xa6-\xa9]|\xef\xbb\xbf"
)
_BLOCK_BYTES = MAX_TEXT_BYTES // 2
_SUSPECT_LEAD_BYTES = bytes([*range(0x20), 0x5C, 0x7F, 0xC2, 0xD8, 0xE2, 0xEF])


class MalformedMessageError(Exception):
    """The line is not a message of the type asked for."""


def sanitize_text(text: str, max_bytes: int = MAX_TEXT_BYTES) -> str:
    """`text` without harmful characters (each run becomes one space), at most `limit` bytes of UTF-8."""
    text = _UNSAFE_CHARS.sub(" ", text[: max_bytes * 2]).strip(" ") if _UNSAFE_CHARS.search(text) else text
    if len(text) * 4 <= max_bytes:
        return text
    raw = text.encode("utf-8", "replace")
    return text if len(raw) <= max_bytes else raw[:max_bytes].decode("utf-8", "ignore")


def _sanitize_value(value: Any) -> Any:
    if isinstance(value, str):
        return sanitize_text(value)
    if isinstance(value, list):
        return [_sanitize_value(item) for item in value]
    if isinstance(value, dict):
        return {sanitize_text(key): _sanitize_value(item) for key, item in value.items()}
    return value


def is_safe_line(line: bytes) -> bool:
    """True where no string in `line` can need cleaning: the common case, decided without decoding.

    The first bytes of every suspect are looked for by translate(), 20 times as fast as the expression.
    """
    if len(line.translate(None, _SUSPECT_LEAD_BYTES)) != len(line) and _SUSPECT_BYTES.search(line):
        return False
    # A longer string has a whole block without a quote in it: so most lines need no look at each string.
    blocks = range(0, len(line) - _BLOCK_BYTES + 1, _BLOCK_BYTES)
    return (
        all(line.find(b'"', offset, offset + _BLOCK_BYTES) >= 0 for offset in blocks)
        or max(map(len, line.split(b'"'))) <= MAX_TEXT_BYTES
    )


@functools.cache
def _get_decoder(message_type: Hashable) -> msgspec.json.Decoder[Any]:
    return msgspec.json.Decoder(cast(Any, message_type))


def decode(line: bytes, message_type: type[T]) -> T:
    """The message in `line`, cleaned. Raises MalformedError with what is wrong and where in the message.

    What `kind` has no field for costs nothing but its reading, and bytes stay as they are.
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
    """The outer message, its msgspec.Raw parts untouched; `decode` them before any use."""
    try:
        return cast(T, _get_decoder(cast(Hashable, message_type)).decode(line))
    except (msgspec.MsgspecError, RecursionError, UnicodeError) as error:
        raise MalformedMessageError(sanitize_text(str(error), 200)) from None
