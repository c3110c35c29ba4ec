"""Parse keepalived.conf into a tree of directives, each with its file and line (keepalived.conf(5)).

`include` lines and `@HOST` conditions are resolved here. Passwords are discarded while parsing, so that no later step
can print or copy one. No input raises an exception.
"""

from __future__ import annotations

import fnmatch
import glob
import os
import re
from collections.abc import Iterator, Mapping
from ipaddress import ip_interface
from itertools import islice
from pathlib import Path

from msgspec import Struct, field

from hbcore.config.load import read_config_file
from hbcore.config.syntax.lines import shorten
from hbcore.model.config import Problem, Severity, SourceLocation, has_errors
from hbcore.pasted_text import NOT_UTF8, find_pasted

MAX_FILES = 500  # per node; this also ends a cycle of includes
MAX_LINES = 50_000  # per node
MAX_DEPTH = 16  # of blocks, and of includes
_BEFORE_COMMENT = re.compile(r'(?:"(?:\\.|[^"\\])*"?|\\.?|[^#!"\\])*')
_WORD = re.compile(r"""(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\\.|[^\s"'\\])+""", re.ASCII)
_QUOTING = re.compile(r""""((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|(\\.)""")
_PASSWORD = re.compile(r"(\bauth_pass|^password)\s+[^\s]+(?:\s+[^\s}#!]+)*")
_TEMPLATE = re.compile(r"\{\{|\{%|<%")
_PREPROCESSOR = re.compile(r"^[$~]|\$\{?_[A-Z]")  # parameter definitions, ~SEQ, ~LST, and built-ins such as ${_PWD}
_INCLUDE = re.compile(r"include[rmwba]?")


class Directive(Struct, eq=False):
    """A statement, with the statements in its block. The root of a file has an empty keyword.

    Attributes:
        handled: It has been translated or reported. `leftovers` reports the others.
    """

    keyword: str
    args: tuple[str, ...]
    location: SourceLocation
    children: list[Directive] = field(default_factory=list)
    has_block: bool = False
    handled: bool = False

    def take(self, *keywords: str) -> list[Directive]:
        """Return the children with these keywords, or all children if none is given, and mark them as handled."""
        matches = [child for child in self.children if not keywords or child.keyword in keywords]
        for child in matches:
            child.handled = True
        return matches

    def take_entries(self, *keywords: str) -> list[Directive]:
        """Return the lines of the list blocks with these keywords, and mark them as handled."""
        return [entry for block in self.take(*keywords) for entry in block.take()]

    def dismiss(self) -> None:
        """Mark this directive and its whole block as handled, because one report covers all of it."""
        self.handled = True
        for child in self.children:
            child.dismiss()


class ImportReport:
    """A collector for the problems of an import, and the accessors that report invalid values.

    A problem is recorded once, even if its file is read for several nodes.
    """

    def __init__(self) -> None:
        self._problems: dict[Problem, None] = {}

    def add(self, location: SourceLocation, severity: Severity, code: str, /, **args: object) -> None:
        safe_args = tuple((key, shorten(str(value))) for key, value in args.items())
        self._problems[Problem(location, severity, code, safe_args)] = None

    def error(self, location: SourceLocation, code: str, /, **args: object) -> None:
        self.add(location, Severity.ERROR, code, **args)

    def warning(self, location: SourceLocation, code: str, /, **args: object) -> None:
        self.add(location, Severity.WARNING, code, **args)

    def note(self, location: SourceLocation, code: str, /, **args: object) -> None:
        self.add(location, Severity.NOTE, code, **args)

    @property
    def has_errors(self) -> bool:
        return has_errors(self._problems)

    def finish(self) -> tuple[Problem, ...]:
        """Return the problems, sorted by file and line."""
        return tuple(sorted(self._problems, key=lambda problem: (problem.location.file, problem.location.line)))

    def find(self, block: Directive, *keywords: str, max_args: int = 1) -> Directive | None:
        """Return the last directive with one of these keywords, which is the one that keepalived uses, or None."""
        matches = block.take(*keywords)
        for earlier in matches[:-1]:
            self.warning(earlier.location, "import-repeated", keyword=earlier.keyword, other=matches[-1].location.line)
        if matches and len(matches[-1].args) > max_args:
            self.warning(matches[-1].location, "import-extra-words", keyword=matches[-1].keyword)
        return matches[-1] if matches else None

    def read_flag(self, block: Directive, *keywords: str) -> bool:
        return self.find(block, *keywords, max_args=0) is not None

    def read_word(self, block: Directive, *keywords: str, default: str = "", pattern: str = r"[!-~]+") -> str:
        """Return the value of a directive, which must match `pattern`, or `default` if it is omitted or invalid."""
        directive = self.find(block, *keywords)
        if directive is None:
            return default
        if directive.args and re.fullmatch(pattern, directive.args[0]):
            return directive.args[0]
        self.reject_value(directive, directive.args[0] if directive.args else "")
        return default

    def read_number(
        self, block: Directive, *keywords: str, default: float, low: float = 0, high: float = 86400
    ) -> float:
        """Return the numeric value of a directive, or `default` if it is omitted or invalid."""
        directive = self.find(block, *keywords)
        value = self.parse_number(directive, "".join(directive.args[:1]), low, high) if directive else None
        return default if value is None else value

    def read_int(self, block: Directive, *keywords: str, default: int, low: int = 0, high: int = 86400) -> int:
        return int(self.read_number(block, *keywords, default=default, low=low, high=high))

    def parse_number(self, directive: Directive, word: str, low: float, high: float) -> float | None:
        if re.fullmatch(r"[-+]?[0-9]{0,10}\.?[0-9]{1,9}", word) and low <= float(word) <= high:
            return float(word)
        self.error(directive.location, "import-bad-number", keyword=directive.keyword, value=word, low=low, high=high)
        return None

    def parse_ip(self, directive: Directive, word: str) -> str:
        """Return an IP address in canonical form, or report it and return "". Like keepalived, ignore a prefix."""
        try:
            return str(ip_interface(word.replace("%", " ")).ip)
        except ValueError:
            self.error(directive.location, "import-bad-address", value=word)
            return ""

    def reject_value(self, directive: Directive, value: str) -> None:
        self.error(directive.location, "import-bad-value", keyword=directive.keyword, value=value)


class ParsedFile(Struct, frozen=True):
    """One node's keepalived.conf.

    Attributes:
        root: The tree of its directives.
        is_conditional: Some lines apply only to certain hosts.
        texts: The text of each file that was read, without passwords, by path.
    """

    root: Directive
    is_conditional: bool
    texts: Mapping[str, str]


def parse_file(path: str, node: str, report: ImportReport, copies: Mapping[str, str] | None = None) -> ParsedFile:
    """Parse keepalived.conf and its includes as keepalived would on the host named `node`.

    `copies` are the `ParsedFile.texts` from that host, which are then read instead of this machine's files.
    """
    parser = _Parser(path, node, report, copies)
    parser.read(path, parser.root.location, 0)
    for block in parser.open_blocks[1:]:
        report.warning(block.location, "import-unclosed", keyword=block.keyword)
    return ParsedFile(parser.root, parser.is_conditional, parser.texts)


def merge_global_defs(root: Directive) -> Directive:
    """Return one block with the settings of all `global_defs` blocks."""
    settings = [child for block in root.take("global_defs") for child in block.children]
    return Directive("global_defs", (), root.location, settings)


def split_words(text: str) -> list[str] | None:
    """Split text at whitespace, and remove quotes and escapes. Return None if a quote is not closed."""
    words = split_quoted(text)
    return None if words is None else [_unquote(word) for word in words]


def split_quoted(text: str) -> list[str] | None:
    """Like `split_words`, but keep the quotes and escapes."""
    return None if _WORD.sub("", text).strip() else _WORD.findall(text)


def _unquote(word: str) -> str:
    return _QUOTING.sub(lambda match: re.sub(r"\\(.)", r"\1", match[1] or match[2] or match[3] or ""), word)


class _Parser:
    def __init__(self, path: str, node: str, report: ImportReport, copies: Mapping[str, str] | None) -> None:
        self._copies = copies
        self._prefix = "" if copies is None else f"{node}:"
        self.texts: dict[str, str] = {}
        self.root = Directive("", (), SourceLocation(self._prefix + path), has_block=True, handled=True)
        self.open_blocks = [self.root]
        self.is_conditional = False
        self._node = node
        self._report = report
        self._file_count = self._line_count = 0

    def read(self, path: str, origin: SourceLocation, depth: int) -> None:
        self._file_count += 1
        if self._file_count > MAX_FILES or self._line_count > MAX_LINES or depth > MAX_DEPTH:
            self._report.error(origin, "import-too-large")
            self._file_count = MAX_FILES
            return
        if not (os.path.exists(path) if self._copies is None else path in self._copies):
            self._report.error(SourceLocation(self._prefix + path), "import-file-missing")
            return
        problems: list[Problem] = []
        text = read_config_file(Path(), path, problems) if self._copies is None else self._copies[path]
        for problem in problems:
            self._report.add(problem.location, problem.severity, problem.code, **dict(problem.args))
        lines = [_PASSWORD.sub(r"\1", line.strip()) for line in (text or "").split("\n")]
        if text is not None:
            self.texts[path] = "\n".join(lines)
        for number, line in enumerate(lines, 1):
            self._line_count += 1
            location = SourceLocation(self._prefix + path, number)
            words = self._split_line(line, location)
            if words and _INCLUDE.fullmatch(words[0]):
                self._include(" ".join(map(_unquote, words[1:])), location, depth)
            else:
                self._add_words(words, location)

    def _split_line(self, line: str, location: SourceLocation) -> list[str]:
        """Return the words of a line, still quoted. Comments and lines for other hosts are omitted."""
        match = _BEFORE_COMMENT.match(line)
        body = match[0].strip() if match else ""
        if condition := re.match(r"@(\^?)(\S+)\s*", body):
            self.is_conditional = True
            is_this_host = condition[2].lower() == self._node.partition(".")[0]
            body = body[condition.end() :] if is_this_host != bool(condition[1]) else ""
        words = split_quoted(body)
        if "\r" in line:
            self._report.error(location, "line-ends-cr")
        elif (pasted := find_pasted(body)) and pasted.code == NOT_UTF8:
            self._report.error(location, "not-utf8")
        elif pasted:
            self._report.error(location, "usage-pasted", **pasted.args)
        elif _TEMPLATE.search(re.sub(r'"[^"]*"', "", body)):
            self._report.error(location, "import-template")
        elif _PREPROCESSOR.search(body):
            self._report.error(location, "import-preprocessor")
        elif words is None:
            self._report.error(location, "import-quote")
        else:
            return words
        return []

    def _include(self, pattern: str, location: SourceLocation, depth: int) -> None:
        directory = glob.escape(os.path.dirname(location.file.removeprefix(self._prefix)))
        paths = sorted(self._find_files(os.path.join(directory, pattern.replace("\0", ""))))
        if not paths:
            self._report.warning(location, "import-include-empty", pattern=pattern)
        elif self._copies is None and os.path.isabs(pattern) and self._node != os.uname().nodename.lower():
            self._report.warning(location, "import-include-local", pattern=pattern, node=self._node)
        for path in paths:
            self.read(path, location, depth + 1)

    def _find_files(self, pattern: str) -> Iterator[str]:
        if self._copies is None:
            return (path for path in islice(glob.iglob(pattern), MAX_FILES + 1) if not os.path.isdir(path))
        return (path for path in fnmatch.filter(self._copies, pattern) if path.count("/") == pattern.count("/"))

    def _add_words(self, words: list[str], location: SourceLocation) -> None:
        statement: list[str] = []
        for word in self._separate_braces(words, location):
            if word not in ("{", "}"):
                statement.append(_unquote(word))
                continue
            self._add_statement(statement, location)
            statement = []
            siblings = self.open_blocks[-1].children
            if word == "}" and len(self.open_blocks) > 1:
                self.open_blocks.pop()
            elif word == "}" or not siblings or siblings[-1].has_block:
                self._report.warning(location, "import-stray-brace", brace=word)
            elif len(self.open_blocks) > MAX_DEPTH:
                self._report.error(location, "import-too-large")
            else:
                siblings[-1].has_block = True
                self.open_blocks.append(siblings[-1])
        self._add_statement(statement, location)

    def _separate_braces(self, words: list[str], location: SourceLocation) -> Iterator[str]:
        """Yield the words, with a brace that ends a word as a word of its own.

        keepalived takes `NAME{` for a name and still opens the block, but it does not recognize `KEYWORD{`.
        """
        for index, word in enumerate(words):
            if len(word) > 1 and word[-1] == "{":
                if index == 0:
                    self._report.error(location, "import-attached-brace", keyword=word[:-1])
                yield from (word[:-1], "{")
            else:
                yield word

    def _add_statement(self, words: list[str], location: SourceLocation) -> None:
        if words:
            self.open_blocks[-1].children.append(Directive(words[0], tuple(words[1:]), location))
