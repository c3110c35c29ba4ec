"""Measure, pad and wrap text in terminal cells, where a Chinese character takes two.

A line may break at a space or between Chinese characters, but not before closing or after opening punctuation.
"""

from __future__ import annotations

import re
from unicodedata import combining, east_asian_width

_WIDE_CHARS = "\u2e80-\u9fff\uf900-\ufaff\uff00-\uffef"
_OPENING_MARKS, _CLOSING_MARKS = "（《“「", "，。；：、）》”」！？…"
_NUMBER_WITH_UNIT = r"\d[\d.]* (?:us|ms|s|min|h|bit)\b"  # a number is never separated from its unit
_WRAP_TOKEN = (  # compiled on first use, which takes several milliseconds
    rf"\s+|[{_OPENING_MARKS}]*(?:[{_WIDE_CHARS}]|{_NUMBER_WITH_UNIT}[^\s{_WIDE_CHARS}]*|[^\s{_WIDE_CHARS}{_OPENING_MARKS}]+)[{_CLOSING_MARKS}]*|\S"
)


def display_width(text: str) -> int:
    if text.isascii():
        return len(text)
    return sum(2 if east_asian_width(char) in "WF" else not combining(char) for char in text)


def pad(text: str, cells: int) -> str:
    """Append spaces to make the text at least `cells` wide."""
    return text + " " * (cells - display_width(text))


def split_tokens(text: str) -> list[str]:
    """Split text into the pieces between which a line may break."""
    return re.findall(_WRAP_TOKEN, text)


def wrap_text(text: str, cells: int, indent: str = "") -> list[str]:
    """Wrap text into lines of at most `cells`, and prefix all but the first with `indent`. Words are not split."""
    lines = []
    line = ""
    used = 0
    for token in split_tokens(text):
        size = display_width(token)
        if used + size > cells and line.strip():
            lines.append(line.rstrip())
            line = indent
            used = display_width(indent)
            if token.isspace():
                continue
        line = line + token
        used = used + size
    return [*lines, line.rstrip()]
