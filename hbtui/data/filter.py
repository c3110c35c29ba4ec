"""Parse the row filter that is entered with `/`.

A filter is a list of terms that must all match. A term is a case-insensitive regular expression; `!term` negates it,
and a prefix restricts it to one field, as in `state:failed node:hb2 moved:yes`. Any text is a valid filter, because an
invalid regular expression is matched literally.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

FilterFields = Mapping[str, str]
RowFilter = Callable[[FilterFields], bool]

FIELDS = ("name", "state", "node", "prefer", "moved", "kind")
_DEFAULT_FIELDS = ("name", "state", "node", "prefer", "kind")  # for terms without a prefix; omits yes/no fields


def _parse_term(term: str) -> RowFilter:
    if term.startswith("!") and len(term) > 1:
        inner = _parse_term(term[1:])
        return lambda fields: not inner(fields)
    name, colon, value = term.partition(":")
    field = name if colon and value and name in FIELDS else None
    text = value if field else term
    try:
        pattern = re.compile(text, re.IGNORECASE)
    except re.error:
        pattern = re.compile(re.escape(text), re.IGNORECASE)
    if field:
        return lambda fields: pattern.search(fields.get(field, "")) is not None
    return lambda fields: any(pattern.search(fields.get(name, "")) for name in _DEFAULT_FIELDS)


def parse(text: str) -> RowFilter | None:
    """Return a predicate on a row's fields, or None for an empty filter.

    The text is typed by hand, so only its first 200 characters are used.
    """
    terms = [_parse_term(term) for term in text[:200].split()]
    if not terms:
        return None
    return lambda fields: all(term(fields) for term in terms)
