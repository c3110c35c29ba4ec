"""Read, set, remove and rename keys and list items in the text of hbcore.yaml.

The rest of the text is preserved byte for byte, including comments and block or flow style. The input must be a text in
which `hbcore_yaml.parse` finds no errors.
"""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from hbcore.config.syntax.yaml_tree import FileLoader, is_null

EMPTY_DOCUMENT = "schema: 1\n"
_PLAIN_KEY = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:/@+~=-]*(?<!:)")
_PLAIN_TEXT = re.compile(r"[A-Za-z0-9_/][A-Za-z0-9_./@+=-]*( [A-Za-z0-9_./@+=-]+)*")  # needs no quotes in any context
KeyPath = Sequence[str]  # the keys that lead from the root to an entry
YamlData = str | Sequence["YamlData"] | Mapping[str, "YamlData"]  # scalars are text, as the parsers read them


def has_key(text: str, path: KeyPath) -> bool:
    root = _parse_root(text)
    return root is not None and len(_walk_path(root, path)) == len(path)


def find_fencing_path(text: str, node: str) -> KeyPath:
    """Return the path of a node's fence devices. The file may spell the node's name in another case."""
    section = _find_node(text, ("fencing",))
    keys = [key.value for key, _ in section.value] if isinstance(section, yaml.MappingNode) else []
    return "fencing", next((key for key in keys if key.lower() == node), node)


def get_data(text: str, path: KeyPath) -> Any:
    """Return the entry at `path` as strings, lists and dicts, or None if it is missing or null."""
    node = _find_node(text, path)
    return None if node is None else _to_data(node)


def set_data(text: str, path: KeyPath, data: YamlData) -> str:
    """Make the entry at `path` equal to `data`.

    An existing mapping is changed key by key, so that its layout and comments are kept. The text is returned unchanged
    if it already has this data.
    """
    old = get_data(text, path)
    if isinstance(data, Mapping) and data and isinstance(old, dict):
        for key, value in data.items():
            text = set_data(text, (*path, key), value)
        for key in old.keys() - data.keys():
            text = remove_key(text, (*path, key))
        return text
    value = format_data(data)
    return text if old is not None and format_data(old) == value else set_value(text, path, value)


def add_item(text: str, path: KeyPath, item: YamlData) -> str:
    """Append an item to the list at `path`, unless it is there. A missing entry or a single value becomes a list."""
    node = _find_node(text, path)
    items = list_items(text, path)
    if format_data(item) in map(format_data, items):
        return text
    if not isinstance(node, yaml.SequenceNode) or not node.value:
        return set_value(text, path, format_data([*items, item]))
    end = _find_end(node.value[-1])
    if node.flow_style:
        return f"{text[:end]}, {format_data(item)}{text[end:]}"
    return _insert_lines(text, end, [f"{' ' * _find_dash(text, node.value[-1])[1]}- {format_data(item)}"])


def remove_item(text: str, path: KeyPath, index: int) -> str:
    """Remove the item with this index in `list_items`. After the last one, the entry is removed as by `remove_key`."""
    node = _find_node(text, path)
    if not isinstance(node, yaml.SequenceNode) or len(node.value) == 1:
        return remove_key(text, path)
    spans = [(item.start_mark.index, _find_end(item)) for item in node.value]
    if node.flow_style:
        return _remove_flow_entry(text, spans, index)
    return _remove_block_entry(text, _find_dash(text, node.value[index])[0], spans[index][1])


def list_items(text: str, path: KeyPath) -> list[Any]:
    """Return the items of the list at `path`, as `get_data` does. A single value counts as a list of one."""
    data = get_data(text, path)
    if data is None:
        return []
    return data if isinstance(data, list) else [data]


def set_value(text: str, path: KeyPath, value: str) -> str:
    """Set the entry at `path` to `value`, a single line of YAML, and create any missing parent mappings."""
    root = _parse_root(text)
    if root is None:
        return set_value(EMPTY_DOCUMENT + text, path, value)
    nodes = [root, *_walk_path(root, path)]
    parent = nodes[-1]
    remaining = path[len(nodes) - 1 :]
    if not remaining and isinstance(parent, yaml.CollectionNode) and not parent.flow_style:
        key = next(key for key, child in nodes[-2].value if child is parent)
        return _replace_span(text, text.index(":", key.end_mark.index) + 1, _find_end(parent), value)
    if not remaining:
        return _replace_span(text, parent.start_mark.index, parent.end_mark.index, value)
    if not isinstance(parent, yaml.MappingNode) and getattr(nodes[-2], "flow_style", False):
        return set_value(set_value(text, path[: len(nodes) - 1], "{}"), path, value)
    if not isinstance(parent, yaml.MappingNode):  # a key without a value, such as a bare `groups:`
        indent = _find_key_column(root, path[: len(nodes) - 1]) + 2
        start, end = parent.start_mark.index, parent.end_mark.index  # empty unless the null is explicit
        return _insert_block(text[:start] + text[end:], start, indent, remaining, value)
    if parent.flow_style:
        index = _find_end(parent.value[-1][1]) if parent.value else text.index("{", parent.start_mark.index) + 1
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
    spans = [(key.start_mark.index, _find_end(value)) for key, value in parent.value]
    return _remove_flow_entry(text, spans, index) if parent.flow_style else _remove_block_entry(text, *spans[index])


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


def format_data(data: YamlData) -> str:
    """Return strings, lists and mappings as one line of YAML in flow style, for `set_value`."""
    if isinstance(data, str):
        return data if _PLAIN_TEXT.fullmatch(data) and data.lower() != "null" else format_scalar(data)
    if isinstance(data, Mapping):
        return "{" + ", ".join(f"{_format_key(key)}: {format_data(value)}" for key, value in data.items()) + "}"
    return f"[{', '.join(map(format_data, data))}]"


def _to_data(node: yaml.Node) -> Any:
    if isinstance(node, yaml.MappingNode):
        return {key.value: _to_data(value) for key, value in node.value if not is_null(value)}
    if isinstance(node, yaml.SequenceNode):
        return [_to_data(item) or "" for item in node.value]
    return None if is_null(node) else node.value


def _find_node(text: str, path: KeyPath) -> yaml.Node | None:
    root = _parse_root(text)
    nodes = [] if root is None else [root, *_walk_path(root, path)]
    return nodes[-1] if len(nodes) == len(path) + 1 else None


def _find_scalars(text: str, path: KeyPath) -> list[yaml.ScalarNode]:
    node = _find_node(text, path)
    items = node.value if isinstance(node, yaml.SequenceNode) else [node]
    return [item for item in items if isinstance(item, yaml.ScalarNode)]


@functools.lru_cache(maxsize=2)  # every lookup needs the tree, and none modifies it
def _parse_root(text: str) -> yaml.Node | None:
    return yaml.compose(text, Loader=FileLoader)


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


def _find_dash(text: str, item: yaml.Node) -> tuple[int, int]:
    """Return the index and the column of the dash that starts an item of a block list."""
    tokens = yaml.scan(text, Loader=FileLoader)
    dashes = [token.start_mark for token in tokens if isinstance(token, yaml.BlockEntryToken)]
    return max((mark.index, mark.column) for mark in dashes if mark and mark.index < item.start_mark.index)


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
    end = start + len(text[start:end].rstrip("\r\n"))  # a block scalar includes its final newline
    return text[:start] + " " * (text[start - 1] == ":") + value + text[end:]


def _remove_flow_entry(text: str, spans: Sequence[tuple[int, int]], index: int) -> str:
    """Remove one entry of a flow collection and its comma, given the start and end of each entry."""
    start, end = spans[index]
    if index:
        start = spans[index - 1][1]
    elif len(spans) > 1:
        end = spans[1][0]
    return text[:start] + text[end:]


def _remove_block_entry(text: str, entry_start: int, entry_end: int) -> str:
    """Remove the lines of an entry, and the comment lines directly above it that have its indentation."""
    start = text.rfind("\n", 0, entry_start) + 1
    column = entry_start - start
    while start:
        previous_start = text.rfind("\n", 0, start - 1) + 1
        line = text[previous_start:start]
        if previous_start == 0 or not line.lstrip(" ").startswith("#") or line.index("#") != column:
            break
        start = previous_start
    return text[:start] + text[_find_next_line(text, entry_end) :]


def _insert_block(text: str, index: int, indent: int, keys: KeyPath, value: str) -> str:
    """Insert `keys` as nested block mappings with `value` innermost, after the line that contains `index`."""
    lines = [f"{' ' * (indent + 2 * n)}{_format_key(key)}:" for n, key in enumerate(keys)]
    return _insert_lines(text, index, [*lines[:-1], f"{lines[-1]} {value}"])


def _insert_lines(text: str, index: int, lines: Sequence[str]) -> str:
    """Insert lines after the line that contains `index`."""
    newline = "\r\n" if "\r\n" in text else "\n"
    insert_at = _find_next_line(text, index)
    head = text[:insert_at] if text[:insert_at].endswith("\n") else text[:insert_at] + newline
    return head + newline.join(lines) + newline + text[insert_at:]


def _format_key(name: str) -> str:
    return name if _PLAIN_KEY.fullmatch(name) else json.dumps(name, ensure_ascii=False)
