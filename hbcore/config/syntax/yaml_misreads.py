"""Refuse valid YAML that does not mean what its author thinks.

YAML takes almost any text as a value, so a slip is rarely a syntax error. It drops the `!` of `run: ! test -e FILE`,
makes a pasted character part of a value, and appends a line that is indented too far to the value above it.

These are refusals (`hbcore.config.refusals`), so the tree is left as YAML has read it. A message names the key, and
never quotes the value, which may be a password.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

import yaml
from msgspec.structs import replace

from hbcore.config.syntax.lines import ProblemReport
from hbcore.file_text import find_invalid
from hbcore.model.config import Problem, Severity
from hbcore.pasted_text import NOT_UTF8, PastedCharacter, find_in_value, find_pasted, is_free_text

_COMMENT = re.compile(r"(?:^|[ \t])#.*")
_JOINED_ENTRY = re.compile(r"\n\s*(?:[A-Za-z_][\w-]*:(?!//)|- )")
_KeyPath = tuple[str, ...]


def check_tree(text: str, root: yaml.Node, prefixes: Mapping[yaml.Node, str], report: ProblemReport) -> None:
    """Report the misreads in the tree of `text`. `prefixes` has the `!` or `&` that precedes a node."""
    for path, node, is_key in _walk(root, ()):
        line = node.start_mark.line + 1
        place = ".".join(path[-2:]) or report.file  # enough to find it, and a renamed group does not change it
        if node in prefixes:
            is_tag = prefixes[node] == "!"
            report.refuse(line, "yaml-tag" if is_tag else "yaml-anchor", option=place)
        if not isinstance(node, yaml.ScalarNode):
            continue
        source = text[node.start_mark.index : node.end_mark.index]
        if "\ufffd" in node.value and (index := find_invalid(source)) >= 0:
            report.error(line + source.count("\n", 0, index), "not-utf8")
        elif not is_key and path and is_free_text(path[-1]):
            continue
        elif (pasted := _find_in_scalar(path, node)) and pasted.char in source:  # else it is an escape
            line += source.count("\n", 0, source.find(pasted.char))
            report.refuse(line, "pasted-value", option=place, **pasted.args)
        elif node.style is None and (joined := _JOINED_ENTRY.search(source)):
            report.refuse(line + source.count("\n", 0, joined.end()), "yaml-joined-line", option=place)


def _walk(node: yaml.Node, path: _KeyPath) -> Iterator[tuple[_KeyPath, yaml.Node, bool]]:
    """Yield each node with the keys that lead to it, and whether it is a key itself."""
    yield path, node, False
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _walk(item, path)
    elif isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield path, key, True
            yield from _walk(value, (*path, key.value if isinstance(key, yaml.ScalarNode) else "?"))


def _find_in_scalar(path: _KeyPath, node: yaml.ScalarNode) -> PastedCharacter | None:
    is_command = path[-1:] == ("run",) or path[-2:-1] == ("hooks",)  # it is split at its own quotes, not YAML's
    return find_in_value(node.value) if node.style and not is_command else find_pasted(node.value)


def explain_syntax_error(text: str, error: yaml.MarkedYAMLError, report: ProblemReport) -> bool:
    """Report a pasted character near a syntax error as its cause, and return True if there is one."""
    marks = [mark.line for mark in (error.problem_mark, error.context_mark) if mark is not None]
    lines = [_COMMENT.sub("", line) for line in text.split("\n")]
    # PyYAML takes a line without a valid colon for the start of a value, and fails only on the next one.
    previous = [n for n in range(min(marks[0], len(lines))) if lines[n].strip()][-1:] if marks else []
    for index in (*previous, *marks):
        line = "".join(lines[index : index + 1])
        if is_free_text(line.partition(":")[0].strip()) or (pasted := find_pasted(line)) is None:
            continue
        if pasted.code == NOT_UTF8:
            report.error(index + 1, "not-utf8")
        else:
            report.error(index + 1, "pasted-column", column=line.index(pasted.char) + 1, **pasted.args)
        return True
    return False


def prefer_causes(problems: Sequence[Problem]) -> tuple[Problem, ...]:
    """Replace the errors on a line that has a pasted character, such as an unknown key, by that cause."""
    pasted = {problem.location for problem in problems if problem.code == "pasted-value"}
    failed = {problem.location for problem in problems if problem.severity is Severity.ERROR} & pasted
    return tuple(
        replace(problem, severity=Severity.ERROR, is_refusal=False) if problem.location in failed else problem
        for problem in problems
        if problem.location not in failed or problem.code == "pasted-value"
    )
