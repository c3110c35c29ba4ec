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

EMPTY_DOCUMENT = "schema: 1\n"
_PLAIN_KEY = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:/@+~=-]*(?<!:)")
KeyPath = Sequence[str]  # the keys from the top


def has_key(text: str, path: KeyPath) -> bool:
    root = _parse_root(text)
    return root is not None and len(_walk_path(root, path)) == len(path)


def set_value(text: str, path: KeyPath, value: str) -> str:
    """`value`, as YAML has it in one line, at `path`; the mappings on the way are made."""
    root = _parse_root(text)
    if root is None:
        return set_value(EMPTY_DOCUMENT + text, path, value)
    nodes = [root, *_walk_path(root, path)]
    parent, remaining = nodes[-1], path[len(nodes) - 1 :]
    if not remaining:
        return _replace_span(text, parent.start_mark.index, parent.end_mark.index, value)
    if not isinstance(parent, yaml.MappingNode):  # `groups:` with nothing below
        indent = _find_key_column(root, path[: len(nodes) - 1]) + 2
        start, end = parent.start_mark.index, parent.end_mark.index  # of a written null, else of nothing
        return _insert_block(text[:start] + text[end:], start, indent, remaining, value)
    if parent.flow_style:
        closing_brace = text.rindex("}", parent.start_mark.index, parent.end_mark.index)
        index = len(text[:closing_brace].rstrip())
        nested = value
        for key in reversed(remaining[1:]):
            nested = f"{{{_format_key(key)}: {nested}}}"
        return f"{text[:index]}{', ' if parent.value else ''}{_format_key(remaining[0])}: {nested}{text[index:]}"
    return _insert_block(text, _find_end(parent), parent.value[0][0].start_mark.column, remaining, value)


def remove_key(text: str, path: KeyPath) -> str:
    """The entry at `path`, with the comment lines of its own column right above it; and a mapping that would be empty.
    The text as it is where there is no such entry.
    """
    root = _parse_root(text)
    nodes = [] if root is None else [root, *_walk_path(root, path)]
    if len(nodes) != len(path) + 1:
        return text
    parent = nodes[-2]
    assert isinstance(parent, yaml.MappingNode), "it had the key"
    if len(parent.value) == 1 and len(path) > 1:
        return remove_key(text, path[:-1])
    index = next(n for n, (key, _) in enumerate(parent.value) if key.value == path[-1])
    key, value = parent.value[index]
    if parent.flow_style:
        start, end = key.start_mark.index, value.end_mark.index
        if index:
            start = parent.value[index - 1][1].end_mark.index
        elif len(parent.value) > 1:
            end = parent.value[1][0].start_mark.index
        return text[:start] + text[end:]
    start = text.rfind("\n", 0, key.start_mark.index) + 1
    while start:
        previous_start = text.rfind("\n", 0, start - 1) + 1
        line = text[previous_start:start]
        if previous_start == 0 or not line.lstrip(" ").startswith("#") or line.index("#") != key.start_mark.column:
            break
        start = previous_start
    return text[:start] + text[_find_next_line(text, _find_end(value)) :]


def rename_key(text: str, path: KeyPath, new_key: str) -> str:
    """Another key for the entry at `path`, if there is one."""
    root = _parse_root(text)
    nodes = [] if root is None else [root, *_walk_path(root, path)]
    if len(nodes) != len(path) + 1:
        return text
    key = next(key for key, _ in nodes[-2].value if key.value == path[-1])
    return text[: key.start_mark.index] + _format_key(new_key) + text[key.end_mark.index :]


def _parse_root(text: str) -> yaml.Node | None:
    return yaml.compose(text, Loader=yaml.SafeLoader)


def _walk_path(root: yaml.Node, path: KeyPath) -> list[yaml.Node]:
    """The values at each step of the path, as far as there are any."""
    nodes: list[yaml.Node] = []
    node = root
    for step in path:
        if not isinstance(node, yaml.MappingNode):
            break
        value = next((value for key, value in node.value if key.value == step), None)
        if value is None:
            break
        nodes.append(node := value)
    return nodes


def _find_key_column(root: yaml.Node, path: KeyPath) -> int:
    """Where the key of that entry begins in its line."""
    parent = [root, *_walk_path(root, path)][-2]
    return next(int(key.start_mark.column) for key, _ in parent.value if key.value == path[-1])


def _find_end(node: yaml.Node) -> int:
    """Behind its last character: a block's own mark is that of whatever comes next."""
    while isinstance(node, yaml.CollectionNode) and not node.flow_style and node.value:
        last = node.value[-1]
        node = last[1] if isinstance(last, tuple) else last
    return int(node.end_mark.index)


def _find_next_line(text: str, index: int) -> int:
    if index and text[index - 1] == "\n":  # a text of several lines ends with one
        return index
    return text.find("\n", index) + 1 or len(text)


def _replace_span(text: str, start: int, end: int, value: str) -> str:
    return text[:start] + " " * (text[start - 1] == ":") + value + text[end:]


def _insert_block(text: str, index: int, indent: int, keys: KeyPath, value: str) -> str:
    """Entries in lines of their own, each below the one before, under the line of `at`."""
    newline = "\r\n" if "\r\n" in text else "\n"
    insert_at = _find_next_line(text, index)
    lines = [f"{' ' * (indent + 2 * n)}{_format_key(key)}:" for n, key in enumerate(keys)]
    head = text[:insert_at] if text[:insert_at].endswith("\n") else text[:insert_at] + newline
    return head + newline.join(lines) + f" {value}{newline}" + text[insert_at:]


def _format_key(name: str) -> str:
    return name if _PLAIN_KEY.fullmatch(name) else json.dumps(name, ensure_ascii=False)
