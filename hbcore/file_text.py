"""Convert between the bytes and the text of a user's file.

Every file is UTF-8. Nothing detects another encoding, because a wrong guess would change a path or a password
without notice. A byte that is not UTF-8 becomes a lone surrogate instead: a parser ignores it in a comment and reports
it elsewhere, and an edit writes the same byte back.
"""

from __future__ import annotations

import codecs
import re

_INVALID = re.compile("[\ud800-\udfff]")


def decode_text(data: bytes | None) -> str:
    """Return the text of a file without its byte order mark, or "" for a missing file."""
    return (data or b"").decode("utf-8-sig", "surrogateescape")


def encode_text(text: str, original: bytes | None = None) -> bytes:
    """Return the bytes of `text`. An edit of the file `original` keeps its byte order mark and its CRLF line ends."""
    if original and original.count(b"\r\n") == original.count(b"\n") > 0:
        text = re.sub(r"\r?\n", "\r\n", text)
    has_mark = bool(text and original and original.startswith(codecs.BOM_UTF8))
    return text.encode("utf-8-sig" if has_mark else "utf-8", "surrogateescape")


def find_invalid(text: str) -> int:
    """Return the index of the first byte that was not UTF-8, or -1."""
    match = _INVALID.search(text)
    return match.start() if match else -1


def replace_invalid(text: str) -> str:
    """Return text that can be displayed or sent, with U+FFFD for each byte that was not UTF-8."""
    return _INVALID.sub("\ufffd", text)
