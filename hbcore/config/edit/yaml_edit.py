"""Set, remove and rename single keys in the text of hbcore.yaml.

The rest of the text is preserved byte for byte, including comments and block or flow style. The input must be a text in
which `hbcore_yaml.parse` finds no errors.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence

import yaml

EMPTY_DOCUMENT = "schema: 1\n"
_PLAIN_KEY = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:/@+~=-]*(?<!:)")
KeyPath = Sequence[str]  # the keys that lead from the root to an entry


def has_key(text: str, path: KeyPath) -> bool:
    root = _parse_root(text)
    return root is not None and len(_walk_path(root, path)) == len(path)


def set_value(text: str, path: KeyPath, value: str) -> str:
    """Set the entry at `path` to `value`, a single line of YAML, and create any missing parent mappings."""
    root = _parse_root(text)
    if root is None:
        return set_value(EMPTY_DOCUMENT + text, path, value)
    nodes = [root, *_walk_path(root, path)]
    parent, remaining = nodes[-1], path[len(nodes) - 1 :]
    if not remaining:
        return _replace_span(text, parent.start_mark.index, parent.end_mark.index, value)
    if not isinstance(parent, yaml.MappingNode):  # a key without a value, such as a bare `groups:`
        indent = _find_key_column(root, path[: len(nodes) - 1]) + 2
        start, end = parent.start_mark.index, parent.end_mark.index  # empty unless the null is explicit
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
    """Remove the entry at `path`, if it exists.

    Comment lines directly above it with the same indentation are removed too, as are parent mappings that become empty.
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
    """Rename the key of the entry at `path`, if it exists."""
    root = _parse_root(text)
    nodes = [] if root is None else [root, *_walk_path(root, path)]
    if len(nodes) != len(path) + 1:
        return text
    key = next(key for key, _ in nodes[-2].value if key.value == path[-1])
    return text[: key.start_mark.index] + _format_key(new_key) + text[key.end_mark.index :]


def get_scalars(text: str, path: KeyPath) -> list[str]:
    """Return the scalar value at `path` as a one-item list, or its items if it is a list, or [] if it is missing."""
    return [node.value for node in _find_scalars(text, path)]


def replace_scalars(text: str, path: KeyPath, replacements: Mapping[str, str]) -> str:
    """Return the YAML text with the value or list items at `path` mapped through `replacements` (old to new).

    Values that are not in `replacements` are kept.
    """
    for node in reversed(_find_scalars(text, path)):
        if node.value in replacements:
            text = text[: node.start_mark.index] + _format_key(replacements[node.value]) + text[node.end_mark.index :]
    return text


def format_scalar(value: str) -> str:
    """Return any text as a YAML scalar on one line, for `set_value`."""
    if _PLAIN_KEY.fullmatch(value) and value.lower() != "null":
        return value
    return "".join(c if c.isprintable() else f"\\U{ord(c):08x}" for c in json.dumps(value, ensure_ascii=False))


def _find_scalars(text: str, path: KeyPath) -> list[yaml.ScalarNode]:
    root = _parse_root(text)
    nodes = [] if root is None else _walk_path(root, path)
    if len(nodes) != len(path):
        return []
    items = nodes[-1].value if isinstance(nodes[-1], yaml.SequenceNode) else nodes[-1:]
    return [item for item in items if isinstance(item, yaml.ScalarNode)]


def _parse_root(text: str) -> yaml.Node | None:
    return yaml.compose(text, Loader=yaml.SafeLoader)


def _walk_path(root: yaml.Node, path: KeyPath) -> list[yaml.Node]:
    """Return the value at each step of `path`, stopping at the first missing key."""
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
    """Return the 0-based column of the last key in `path`."""
    parent = [root, *_walk_path(root, path)][-2]
    return next(int(key.start_mark.column) for key, _ in parent.value if key.value == path[-1])


def _find_end(node: yaml.Node) -> int:
    """Return the index after the node's last character. A block's own end mark points to the next token instead."""
    while isinstance(node, yaml.CollectionNode) and not node.flow_style and node.value:
        last = node.value[-1]
        node = last[1] if isinstance(last, tuple) else last
    return int(node.end_mark.index)


def _find_next_line(text: str, index: int) -> int:
    if index and text[index - 1] == "\n":  # a block scalar includes its final newline
        return index
    return text.find("\n", index) + 1 or len(text)


def _replace_span(text: str, start: int, end: int, value: str) -> str:
    return text[:start] + " " * (text[start - 1] == ":") + value + text[end:]


def _insert_block(text: str, index: int, indent: int, keys: KeyPath, value: str) -> str:
    """Insert `keys` as nested block mappings with `value` innermost, after the line that contains `index`."""
    newline = "\r\n" if "\r\n" in text else "\n"
    insert_at = _find_next_line(text, index)
    lines = [f"{' ' * (indent + 2 * n)}{_format_key(key)}:" for n, key in enumerate(keys)]
    head = text[:insert_at] if text[:insert_at].endswith("\n") else text[:insert_at] + newline
    return head + newline.join(lines) + f" {value}{newline}" + text[insert_at:]


def _format_key(name: str) -> str:
    return name if _PLAIN_KEY.fullmatch(name) else json.dumps(name, ensure_ascii=False)
