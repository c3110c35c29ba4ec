"""A YAML text as a tree of nodes with line numbers, never as Python objects.

Owns what is at fault in any such text: its syntax, unknown and repeated keys, words that are none of a choice.
Invariant: aliases are not followed twice; what is at fault is told once and left out. Must not know what a key means.
"""

from __future__ import annotations

from collections.abc import Iterable

import yaml

from hbcore.config.syntax.lines import Findings, nearest
from hbcore.config.syntax.paste_artifacts import is_bad_byte
from hbcore.config.syntax.values import OFF, ON

MAX_DEPTH = 20
HIDDEN_ENDS = "\r\x85\u2028\u2029"  # line ends to YAML and to nobody else: they would shift every line number
MEANT = {**dict.fromkeys(ON, "auto"), **dict.fromkeys(OFF, "off")}  # a guard written as a switch


def compose(text: str, found: Findings) -> yaml.Node | None:
    for number, line in enumerate(text.split("\n"), 1):
        if any(is_bad_byte(c) for c in line):
            found.error(number, "not-utf8")
            return None
        shown = line.removesuffix("\r")
        if at := next((n for n, c in enumerate(shown, 1) if c in HIDDEN_ENDS), 0):
            write = f"`{shown.translate(dict.fromkeys(map(ord, HIDDEN_ENDS)))}`"
            shown_as = f"U+{ord(shown[at - 1]):04X}"
            found.error(number, "invisible-character", name="line end", number=shown_as, column=at, write=write)
            return None
    try:
        depth = 0
        for event in yaml.parse(text, Loader=yaml.SafeLoader):
            depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
            if isinstance(event, yaml.AliasEvent) or depth > MAX_DEPTH:
                found.error(_after(event.start_mark), "yaml-too-clever")
                return None
        return yaml.compose(text, Loader=yaml.SafeLoader)
    except yaml.MarkedYAMLError as bad:
        found.error(
            _after(bad.problem_mark or bad.context_mark), "yaml-syntax", why=bad.problem or bad.context or "not YAML"
        )
    except yaml.reader.ReaderError as bad:
        found.error(text.count("\n", 0, bad.position) + 1, "yaml-character", number=f"U+{_code(bad.character):04X}")
    except (yaml.YAMLError, RecursionError, ValueError) as bad:
        found.error(0, "yaml-syntax", why=type(bad).__name__)
    return None


def _code(character: object) -> int:
    return character if isinstance(character, int) else ord(str(character)[:1] or "?")


def below(
    entries: dict[str, yaml.Node], key: str, known: tuple[str, ...] | None, found: Findings
) -> dict[str, yaml.Node]:
    """The mapping under a key; an empty or missing one says nothing."""
    node = entries.get(key)
    return {} if node is None or is_null(node) else entries_of(node, found, key, known, ())


def choice(entries: dict[str, yaml.Node], key: str, allowed: Iterable[str], found: Findings) -> tuple[str | None, int]:
    """One of a few words, and its line; (None, 0) where it is not said, or wrong, which is told."""
    node = entries.get(key)
    if node is None:
        return None, 0
    names = tuple(allowed)
    word = str(node.value) if isinstance(node, yaml.ScalarNode) else "a list"
    if word in names:
        return word, line_of(node)
    meant = MEANT.get(word.lower())
    near = meant if meant in names else (word and nearest(word, names, 0.0)) or names[0]
    found.error(line_of(node), "yaml-choice", key=key, word=word or "empty", near=near, allowed=", ".join(names))
    return None, 0


def entries_of(
    node: yaml.Node, found: Findings, what: str, known: tuple[str, ...] | None, later: tuple[str, ...]
) -> dict[str, yaml.Node]:
    """A mapping's entries by key; unknown, later and repeated keys are reported and left out."""
    if not isinstance(node, yaml.MappingNode):
        found.error(line_of(node), "yaml-not-mapping", what=what)
        return {}
    entries: dict[str, yaml.Node] = {}
    for key_node, value in node.value:
        key = key_node.value if isinstance(key_node, yaml.ScalarNode) else None
        line = line_of(key_node)
        if not isinstance(key, str):
            found.error(line, "yaml-key-not-word", what=what)
        elif key in entries:
            found.error(line, "yaml-key-twice", key=key, what=what)
        elif known is not None and key in later:
            found.error(line, "yaml-key-later", key=key, what=what)
        elif known is not None and key not in known:
            near = nearest(key, (*known, *later), 0.0) or known[0]
            found.error(line, "yaml-key-unknown", key=key, what=what, near=near)
        else:
            entries[key] = value
    return entries


def is_null(node: yaml.Node) -> bool:
    return isinstance(node, yaml.ScalarNode) and node.tag.endswith(":null")


def line_of(node: yaml.Node) -> int:
    return _after(node.start_mark)


def _after(mark: object) -> int:
    """A mark's line as people count, from 1; 0 where there is no mark."""
    line = getattr(mark, "line", None)
    return line + 1 if isinstance(line, int) else 0
