"""Shorten the names in the title of an incident, so that it fits on one line."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from hbcore.messages.coded_text import coded, join_reasons
from hbcore.messages.text_width import display_width

MAX_TITLE_CELLS = 68  # leaves room for a prefix such as "CRITICAL: " in 80 columns
NAME_LIMITS = (40, 20, 14, 10, 7)  # characters; names are cut further until the title fits
MAX_LISTED_NAMES = 10  # outside of titles


class Phrase(Struct, frozen=True):
    """A message whose `names`, each a list, may be shortened for a title. Its `values` are inserted as they are."""

    code: str
    names: Mapping[str, Sequence[str]] = {}
    values: Mapping[str, object] = {}

    def format(self) -> str:
        args = {}
        for key, names in self.names.items():
            args[key] = ", ".join(names[:MAX_LISTED_NAMES])
            if len(names) > MAX_LISTED_NAMES:
                args[key] += f" +{len(names) - MAX_LISTED_NAMES}"
        return coded(self.code, **args, **self.values)

    def shorten(self, short_names: Mapping[str, str], limit: int) -> str:
        args = {}
        for key, names in self.names.items():
            shown = [_cut_name(short_names.get(name, name), limit) for name in names]
            is_listed = len(shown) < 2 or len(", ".join(shown)) <= limit
            args[key] = ", ".join(shown) if is_listed else f"{shown[0]} +{len(shown) - 1}"
        return coded(self.code, **args, **self.values)


def fit_title(cause: Phrase, effect: Phrase | None, short_names: Mapping[str, str]) -> tuple[str, str]:
    """Return the cause and the title. The effect is left out of the title before any name becomes unreadable."""
    if effect is not None:
        for limit in NAME_LIMITS[:3]:
            text = cause.shorten(short_names, limit)
            title = join_reasons([text, effect.shorten(short_names, limit)])
            if display_width(title) <= MAX_TITLE_CELLS:
                return text, title
    for limit in NAME_LIMITS:
        text = cause.shorten(short_names, limit)
        if display_width(text) <= MAX_TITLE_CELLS:
            break
    return text, text


def _cut_name(name: str, limit: int) -> str:
    """Shorten a name to `limit` cells. Its end is kept, because that is where similar names differ."""
    if display_width(name) <= limit:
        return name
    head, tail = name[: limit - 4], name[-2:]
    while head and display_width(head + tail) > limit - 2:
        head = head[:-1]
    return f"{head}..{tail}"
