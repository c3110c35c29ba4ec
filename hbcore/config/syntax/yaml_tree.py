"""Parse YAML into a node tree with line numbers, without constructing Python objects.

This module reports the errors that do not depend on the meaning of a key: invalid syntax, unknown or duplicate keys,
and invalid choices. Each invalid entry is reported once and omitted. Aliases are rejected, so no node is visited twice.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

import yaml

from hbcore.config.syntax import yaml_misreads
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import FALSE_WORDS, TRUE_WORDS, ParseFailure, make_failure, parse_duration
from hbcore.suggestions import find_closest

MAX_DEPTH = 20
_TABS = re.compile(r"\t[ \t]*")
_INVALID_TAIL = re.compile("[\ud800-\udfff].*")
# Only YAML treats these as line breaks, so they would shift the reported line numbers.
YAML_ONLY_LINE_BREAKS = "\r\x85\u2028\u2029"
# What to suggest for a boolean where the choices include "auto" and "off", as those of `guard` do.
BOOLEAN_SUGGESTIONS = {**dict.fromkeys(TRUE_WORDS, "auto"), **dict.fromkeys(FALSE_WORDS, "off")}
# PyYAML notices a missing colon, quote or bracket only on a later line.
UNTERMINATED_CONTEXTS = (
    "while scanning a simple key",
    "while scanning a quoted scalar",
    "while parsing a flow mapping",
    "while parsing a flow sequence",
)


class _UnsupportedSyntaxError(yaml.MarkedYAMLError):
    """The document has an alias, or is nested more than MAX_DEPTH levels deep."""


class FileLoader(yaml.SafeLoader):
    """A loader for text as editors save it. Its marks are indexes into that text, so an edit can use them."""

    def __init__(self, text: str) -> None:
        super().__init__(_mask_invalid(text))
        self._text = text

    def scan_to_next_token(self) -> None:
        """Skip tabs too. YAML forbids them only as indentation, but PyYAML fails on any tab between tokens."""
        while True:
            super().scan_to_next_token()
            blanks = _TABS.match(self._text, self.index)
            if blanks is None:
                return
            starts_line = not self._text[self._text.rfind("\n", 0, self.index) + 1 : self.index].strip()
            if starts_line and self._text[blanks.end() : blanks.end() + 1] not in "#\r\n":
                return
            self.forward(len(blanks[0]))


class _RestrictedLoader(FileLoader):
    """A loader that raises `_UnsupportedSyntaxError` before it composes the offending node.

    Attributes:
        prefixes: The `!` or `&` that precedes a node. The node itself keeps no trace of either.
    """

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.prefixes: dict[yaml.Node, str] = {}
        self._depth = 0

    def get_event(self) -> Any:
        event = super().get_event()  # type: ignore[no-untyped-call]
        if isinstance(event, yaml.CollectionStartEvent):
            self._depth += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            self._depth -= 1
        if isinstance(event, yaml.AliasEvent) or self._depth > MAX_DEPTH:
            raise _UnsupportedSyntaxError(problem_mark=event.start_mark)
        return event

    def compose_node(self, parent: Any, index: Any) -> Any:
        event = self.peek_event()  # type: ignore[no-untyped-call]
        node = super().compose_node(parent, index)
        if node is not None and (event.tag or event.anchor):
            self.prefixes[node] = "!" if event.tag else "&"
        return node


def _mask_invalid(text: str) -> str:
    """Return text that PyYAML accepts despite a comment in another encoding. Every character keeps its index."""
    # Later bytes of that comment may happen to be UTF-8, and even stand for a line break.
    return _INVALID_TAIL.sub(lambda tail: re.sub(r"[^\x00-\x7f]", "\ufffd", tail[0]), text)


def compose_yaml(text: str, report: ProblemReport) -> yaml.Node | None:
    """Return the root node of `text`, or None if the document is empty or an error was reported."""
    for number, line in enumerate(_mask_invalid(text).split("\n"), 1):
        content = line.removesuffix("\r")
        if column := next((n for n, c in enumerate(content, 1) if c in YAML_ONLY_LINE_BREAKS), 0):
            corrected = f"`{content.translate(dict.fromkeys(map(ord, YAML_ONLY_LINE_BREAKS)))}`"
            code_point = f"U+{ord(content[column - 1]):04X}"
            report.error(
                number, "invisible-character", name="line break", number=code_point, column=column, suggestion=corrected
            )
            return None
    try:
        loader = _RestrictedLoader(text)
        root = loader.get_single_node()
    except _UnsupportedSyntaxError as error:
        report.error(_get_mark_line(error.problem_mark), "yaml-unsupported-syntax", limit=MAX_DEPTH)
    except yaml.MarkedYAMLError as error:
        if not yaml_misreads.explain_syntax_error(text, error, report):
            _report_syntax_error(error, report)
    except yaml.reader.ReaderError as error:
        report.error(
            text.count("\n", 0, error.position) + 1, "yaml-character", number=f"U+{_to_code_point(error.character):04X}"
        )
    except (yaml.YAMLError, RecursionError, ValueError) as error:
        report.error(0, "yaml-syntax", reason=type(error).__name__)
    else:
        if root is not None:
            yaml_misreads.check_tree(text, root, loader.prefixes, report)
        return None if report.has_errors else root
    return None


def _report_syntax_error(error: yaml.MarkedYAMLError, report: ProblemReport) -> None:
    line = _get_mark_line(error.problem_mark or error.context_mark)
    start_line = _get_mark_line(error.context_mark)
    reason = error.problem or error.context or "syntax error"
    if error.context in UNTERMINATED_CONTEXTS and start_line != line:
        report.error(start_line, "yaml-syntax", reason=f"{error.context} up to line {line}: {reason}")
    else:
        report.error(line, "yaml-syntax", reason=reason)


def _to_code_point(character: object) -> int:
    return character if isinstance(character, int) else ord(str(character)[:1] or "?")


def parse_section(
    entries: dict[str, yaml.Node], key: str, known_keys: tuple[str, ...] | None, report: ProblemReport
) -> dict[str, yaml.Node]:
    """Return the entries of the mapping under `key`, or {} if it is missing or null. See `parse_mapping`."""
    node = entries.get(key)
    return {} if node is None or is_null(node) else parse_mapping(node, report, key, known_keys, ())


def parse_choice(
    entries: dict[str, yaml.Node], key: str, allowed: Iterable[str], report: ProblemReport
) -> tuple[str | None, int]:
    """Return the value of `key` and its line, or (None, 0) if it is missing or reported as not in `allowed`."""
    node = entries.get(key)
    if node is None:
        return None, 0
    word = match_choice(key, str(node.value) if isinstance(node, yaml.ScalarNode) else "a list", tuple(allowed))
    if isinstance(word, ParseFailure):
        report_failure(word, key, node, report)
        return None, 0
    return word, get_line(node)


def match_choice(key: str, word: str, allowed: tuple[str, ...]) -> str | ParseFailure:
    """Return `word` if it is one of the `allowed` values of `key`, and otherwise a failure that lists them."""
    if word in allowed:
        return word
    is_switch = set(BOOLEAN_SUGGESTIONS.values()) <= set(allowed)
    suggestion = (is_switch and BOOLEAN_SUGGESTIONS.get(word.lower())) or find_closest(word, allowed) or ""
    return make_failure(
        "yaml-choice-near" if suggestion else "yaml-choice",
        key=key,
        value=word or "empty",
        closest=suggestion,
        allowed=", ".join(allowed),
    )


def parse_duration_entry(entries: dict[str, yaml.Node], key: str, report: ProblemReport) -> int | None:
    """Return the duration under `key` in nanoseconds, or None if it is missing or reported as invalid."""
    node = entries.get(key)
    if node is None:
        return None
    ns = parse_duration(get_text(node))
    if isinstance(ns, ParseFailure):
        report_failure(ns, key, node, report)
        return None
    return ns


def report_failure(failure: ParseFailure, key: str, node: yaml.Node, report: ProblemReport) -> None:
    """Report why `node` is not a valid value of `key`."""
    report.error(get_line(node), failure.code, **{"option": key, **dict(failure.args)})


def parse_mapping(
    node: yaml.Node,
    report: ProblemReport,
    context: str,
    known_keys: tuple[str, ...] | None,
    reserved_keys: tuple[str, ...],
) -> dict[str, yaml.Node]:
    """Return the entries of a mapping by key. Unknown, reserved and duplicate keys are reported and omitted.

    Args:
        node: The node that should be a mapping.
        report: Receives the problems.
        context: The name of the mapping in messages.
        known_keys: The allowed keys, or None to allow any key.
        reserved_keys: Keys that are reserved for a later version.
    """
    if not isinstance(node, yaml.MappingNode):
        lacks_space = isinstance(node, yaml.ScalarNode) and re.match(r"[a-z_]+:[^\s:/]", node.value) and not node.style
        report.error(get_line(node), "yaml-colon-space" if lacks_space else "yaml-not-mapping", section=context)
        return {}
    entries: dict[str, yaml.Node] = {}
    for key_node, value in node.value:
        key = key_node.value if isinstance(key_node, yaml.ScalarNode) else None
        line = get_line(key_node)
        if not isinstance(key, str):
            report.error(line, "yaml-key-not-string", section=context)
        elif key in entries:
            report.error(line, "yaml-key-duplicate", key=key, section=context)
        elif known_keys is not None and key in reserved_keys:
            report.error(line, "yaml-key-unsupported", key=key, section=context)
        elif known_keys is not None and key not in known_keys:
            suggestion = find_closest(key, known_keys) or ""
            report.error(
                line,
                "yaml-key-unknown-near" if suggestion else "yaml-key-unknown",
                key=key,
                section=context,
                closest=suggestion,
                known=", ".join(known_keys),
            )
        else:
            entries[key] = value
    return entries


def is_null(node: yaml.Node) -> bool:
    return isinstance(node, yaml.ScalarNode) and node.tag.endswith(":null")


def get_text(node: yaml.Node | None) -> str:
    """Return a scalar's text without surrounding whitespace, or "" for anything else."""
    return str(node.value).strip() if isinstance(node, yaml.ScalarNode) else ""


def get_key_line(mapping: yaml.Node, key: str) -> int:
    """Return the line of a key that `parse_mapping` has returned. Its value may start on a later line."""
    return next(get_line(key_node) for key_node, _ in mapping.value if key_node.value == key)


def get_line(node: yaml.Node) -> int:
    return _get_mark_line(node.start_mark)


def _get_mark_line(mark: object) -> int:
    """Return the 1-based line number of a mark, or 0 if there is no mark."""
    line = getattr(mark, "line", None)
    return line + 1 if isinstance(line, int) else 0
