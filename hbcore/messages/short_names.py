"""Short node names in the place of long ones, wherever a person reads them. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence


def build_short_names(names: Sequence[str]) -> dict[str, str]:
    """Node names without the domain they all share: node1.example.com -> node1, as long as they stay distinct."""
    short = {name: name.split(".", 1)[0] for name in names}
    domains = {name.partition(".")[2] for name in names}
    numeric = any(part.isdigit() for part in short.values())
    if len(domains) != 1 or numeric or len(set(short.values())) != len(short):
        return {name: name for name in names}
    return short


def shorten_node_names(text: str, short: Mapping[str, str]) -> str:
    """A sentence with the short names of `short_names` in it; commands take them as well."""
    if not text or not any(name in text for name in short):
        return text
    names = sorted((name for name in short if short[name] != name), key=len, reverse=True)
    if not names:
        return text
    pattern = r"(?<![\w.-])(" + "|".join(map(re.escape, names)) + r")(?![\w-])"
    return re.sub(pattern, lambda match: short[match[0]], text)
