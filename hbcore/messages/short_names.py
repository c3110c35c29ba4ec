"""Shorten fully qualified node names for display."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence


def build_short_names(names: Sequence[str]) -> dict[str, str]:
    """Map each node name to its first label, for example node1.example.com to node1.

    The names are left unchanged unless all have the same domain and their first labels are distinct and not numeric.
    """
    short = {name: name.split(".", 1)[0] for name in names}
    domains = {name.partition(".")[2] for name in names}
    numeric = any(part.isdigit() for part in short.values())
    if len(domains) != 1 or numeric or len(set(short.values())) != len(short):
        return {name: name for name in names}
    return short


def shorten_node_names(text: str, short: Mapping[str, str]) -> str:
    """Replace the node names in a text with their short forms from `build_short_names`.

    This is safe for suggested commands, because hbctl accepts short names.
    """
    if "." not in text or not any(name in text for name in short):  # only qualified names have short forms
        return text
    names = sorted((name for name in short if short[name] != name), key=len, reverse=True)
    if not names:
        return text
    pattern = r"(?<![\w.-])(" + "|".join(map(re.escape, names)) + r")(?![\w-])"
    return re.sub(pattern, lambda match: short[match[0]], text)
