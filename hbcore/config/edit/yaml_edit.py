"""Changes single values in the text of hbcore.yaml: what is not concerned keeps every byte, comments too.

Owns where a new entry goes and what leaves with an old one. Invariant: pure; the rest of the text stays as it was
written, in blocks or in braces. Only for a text that hbcore_yaml.parse finds no error in. Must not know what a key
means.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence

import yaml

EMPTY = "schema: 1\n"
_PLAIN = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:/@+~=-]*(?<!:)")
Path = Sequence[str]  # the keys from the top


def has(text: str, path: Path) -> bool:
    root = _root(text)
    return root is not None and len(_along(root, path)) == len(path)


def put(text: str, path: Path, value: str) -> str:
    """`value`, as YAML has it in one line, at `path`; the mappings on the way are made."""
    root = _root(text)
    if root is None:
        return put(EMPTY + text, path, value)
    found = [root, *_along(root, path)]
    holder, left = found[-1], path[len(found) - 1 :]
    if not left:
        return _put_between(text, holder.start_mark.index, holder.end_mark.index, value)
    if not isinstance(holder, yaml.MappingNode):  # `groups:` with nothing below
        indent = _column(root, path[: len(found) - 1]) + 2
        start, end = holder.start_mark.index, holder.end_mark.index  # of a written null, else of nothing
        return _put_below(text[:start] + text[end:], start, indent, left, value)
    if holder.flow_style:
        close = text.rindex("}", holder.start_mark.index, holder.end_mark.index)
        at = len(text[:close].rstrip())
        inner = value
        for key in reversed(left[1:]):
            inner = f"{{{_key(key)}: {inner}}}"
        return f"{text[:at]}{', ' if holder.value else ''}{_key(left[0])}: {inner}{text[at:]}"
    return _put_below(text, _end(holder), holder.value[0][0].start_mark.column, left, value)


def drop(text: str, path: Path) -> str:
    """The entry at `path`, with the comment lines of its own column right above it; and a mapping that would be empty.
    The text as it is where there is no such entry.
    """
    root = _root(text)
    found = [] if root is None else [root, *_along(root, path)]
    if len(found) != len(path) + 1:
        return text
    holder = found[-2]
    assert isinstance(holder, yaml.MappingNode), "it had the key"
    if len(holder.value) == 1 and len(path) > 1:
        return drop(text, path[:-1])
    at = next(n for n, (key, _) in enumerate(holder.value) if key.value == path[-1])
    key, value = holder.value[at]
    if holder.flow_style:
        start, end = key.start_mark.index, value.end_mark.index
        if at:
            start = holder.value[at - 1][1].end_mark.index
        elif len(holder.value) > 1:
            end = holder.value[1][0].start_mark.index
        return text[:start] + text[end:]
    start = text.rfind("\n", 0, key.start_mark.index) + 1
    while start:
        above = text.rfind("\n", 0, start - 1) + 1
        line = text[above:start]
        if above == 0 or not line.lstrip(" ").startswith("#") or line.index("#") != key.start_mark.column:
            break
        start = above
    return text[:start] + text[_next_line(text, _end(value)) :]


def rename(text: str, path: Path, new: str) -> str:
    """Another key for the entry at `path`, if there is one."""
    root = _root(text)
    found = [] if root is None else [root, *_along(root, path)]
    if len(found) != len(path) + 1:
        return text
    key = next(key for key, _ in found[-2].value if key.value == path[-1])
    return text[: key.start_mark.index] + _key(new) + text[key.end_mark.index :]


def _root(text: str) -> yaml.Node | None:
    return yaml.compose(text, Loader=yaml.SafeLoader)


def _along(root: yaml.Node, path: Path) -> list[yaml.Node]:
    """The values at each step of the path, as far as there are any."""
    found: list[yaml.Node] = []
    node = root
    for step in path:
        if not isinstance(node, yaml.MappingNode):
            break
        value = next((value for key, value in node.value if key.value == step), None)
        if value is None:
            break
        found.append(node := value)
    return found


def _column(root: yaml.Node, path: Path) -> int:
    """Where the key of that entry begins in its line."""
    holder = [root, *_along(root, path)][-2]
    return next(int(key.start_mark.column) for key, _ in holder.value if key.value == path[-1])


def _end(node: yaml.Node) -> int:
    """Behind its last character: a block's own mark is that of whatever comes next."""
    while isinstance(node, yaml.CollectionNode) and not node.flow_style and node.value:
        last = node.value[-1]
        node = last[1] if isinstance(last, tuple) else last
    return int(node.end_mark.index)


def _next_line(text: str, at: int) -> int:
    if at and text[at - 1] == "\n":  # a text of several lines ends with one
        return at
    return text.find("\n", at) + 1 or len(text)


def _put_between(text: str, start: int, end: int, value: str) -> str:
    return text[:start] + " " * (text[start - 1] == ":") + value + text[end:]


def _put_below(text: str, at: int, indent: int, keys: Path, value: str) -> str:
    """Entries in lines of their own, each below the one before, under the line of `at`."""
    end = "\r\n" if "\r\n" in text else "\n"
    below = _next_line(text, at)
    rows = [f"{' ' * (indent + 2 * n)}{_key(key)}:" for n, key in enumerate(keys)]
    head = text[:below] if text[:below].endswith("\n") else text[:below] + end
    return head + end.join(rows) + f" {value}{end}" + text[below:]


def _key(name: str) -> str:
    return name if _PLAIN.fullmatch(name) else json.dumps(name, ensure_ascii=False)
