"""The `/` filter: which rows stay.

Owns its small language: words that all must match (regular expressions, case ignored), `!word` inverts,
`state:failed node:hb2 moved:yes` look at one field. Invariant: any text is a valid filter (a broken regular
expression is taken literally). Must not know widgets.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

FilterFields = Mapping[str, str]
RowFilter = Callable[[FilterFields], bool]

FIELDS = ("name", "state", "node", "home", "moved", "kind")
_DEFAULT_FIELDS = ("name", "state", "node", "home", "kind")  # what a bare word looks at: not the yes/no fields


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
    """None for an empty filter. Text is bounded to 200 characters: it is typed by hand."""
    terms = [_parse_term(term) for term in text[:200].split()]
    if not terms:
        return None
    return lambda fields: all(term(fields) for term in terms)
