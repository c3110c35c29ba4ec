"""Texts on a grid of cells: a Chinese character takes two.

Owns how wide a text is, and where a line may break: between Chinese characters as well as at blanks, but never before a
mark that ends something, nor after one that begins it.
"""

from __future__ import annotations

import re
from unicodedata import combining, east_asian_width

_WIDE = "\u2e80-\u9fff\uf900-\ufaff\uff00-\uffef"
_OPEN, _SHUT = "（《“「", "，。；：、）》”」！？…"
_FIGURE = r"\d[\d.]* (?:us|ms|s|min|h|bit)\b"  # stays with its unit
PIECES = re.compile(rf"\s+|[{_OPEN}]*(?:[{_WIDE}]|{_FIGURE}[^\s{_WIDE}]*|[^\s{_WIDE}{_OPEN}]+)[{_SHUT}]*|\S")


def width(text: str) -> int:
    if text.isascii():
        return len(text)
    return sum(2 if east_asian_width(letter) in "WF" else not combining(letter) for letter in text)


def pad(text: str, cells: int) -> str:
    """At least so wide, with blanks behind it."""
    return text + " " * (cells - width(text))


def fold(text: str, cells: int, indent: str = "") -> list[str]:
    """Lines of at most `cells`, where no single word is longer; those after the first begin with `indent`."""
    lines, line, used = [], "", 0
    for piece in PIECES.findall(text):
        size = width(piece)
        if used + size > cells and line.strip():
            lines.append(line.rstrip())
            line, used = indent, width(indent)
            if piece.isspace():
                continue
        line, used = line + piece, used + size
    return [*lines, line.rstrip()]
