"""Split a configuration file into lines and words, and collect its problems.

This module handles comments, whitespace, and the limits on line length and problem count for all line-based formats. No
input makes it raise. An invalid line, including one with a paste artifact, is reported once, and the parser receives
it with an empty body.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from msgspec import Struct, field

from hbcore.config.syntax import paste_artifacts
from hbcore.config.syntax.paste_artifacts import BLANKS
from hbcore.model.config import Problem, Severity, SourceLocation, has_errors
from hbcore.pasted_text import NOT_UTF8, find_pasted, is_free_text
from hbcore.redact import is_secret_name, mask_config_line

MAX_LINE_BYTES = 5120  # heartbeat's MAXLINE; it silently splits longer lines, which are errors here
MAX_PROBLEMS = 200  # per file; further problems are only counted
_QUOTED_BODY = re.compile(r'(?:"[^"]*"|[^#])*')


class LocatedWord(Struct, frozen=True):
    """A word and its line number."""

    word: str
    line: int


class ProblemReport(Struct):
    """A collector for the problems of one file.

    `error`, `refuse`, `warning` and `note` take a line number (0 for the whole file), a message code and the message's
    arguments. Problems beyond `MAX_PROBLEMS` are only counted, in `dropped`.
    """

    file: str
    problems: list[Problem] = field(default_factory=list)
    dropped: int = 0
    _refused: int = 0

    def error(self, line: int, code: str, /, **args: object) -> None:
        self._add(line, Severity.ERROR, code, args)

    def refuse(self, line: int, code: str, /, **args: object) -> None:
        """Report something that an earlier release accepted. The caller must go on to read it as that release did."""
        self._add(line, Severity.WARNING, code, args, is_refusal=True)

    def warning(self, line: int, code: str, /, **args: object) -> None:
        self._add(line, Severity.WARNING, code, args)

    def note(self, line: int, code: str, /, **args: object) -> None:
        self._add(line, Severity.NOTE, code, args)

    @property
    def has_errors(self) -> bool:
        return has_errors(self.problems)

    def finish(self) -> tuple[Problem, ...]:
        """Return the problems sorted by line, followed by an error with the number of dropped ones, if any."""
        if self.dropped:
            overflow = Problem(
                SourceLocation(self.file, 0), Severity.ERROR, "more-problems", (("count", str(self.dropped)),)
            )
            return (*sorted(self.problems, key=lambda p: p.location.line), overflow)
        return tuple(sorted(self.problems, key=lambda p: p.location.line))

    def _add(
        self, line: int, severity: Severity, code: str, args: dict[str, object], *, is_refusal: bool = False
    ) -> None:
        # Refusals have a limit of their own, because the error for an overflow would keep a node from starting.
        if (self._refused if is_refusal else len(self.problems) - self._refused) >= MAX_PROBLEMS:
            self.dropped += not is_refusal
            return
        self._refused += is_refusal
        safe_args = tuple((key, shorten(mask_config_line(str(value)))) for key, value in args.items())
        self.problems.append(Problem(SourceLocation(self.file, line), severity, code, safe_args, is_refusal))


class ConfigLine(Struct, frozen=True):
    """One line of a configuration file.

    Attributes:
        number: The 1-based line number.
        body: The text without its comment and surrounding whitespace.
        raw: The line as written, without its line ending, for formats in which surrounding whitespace matters.
        comment: The text after `#`, or None if there is no comment.
        invalid: An error has already been reported for the line, and `body` is empty.
    """

    number: int
    body: str
    raw: str
    comment: str | None = None
    invalid: bool = False

    @property
    def words(self) -> list[str]:
        return split_words(self.body)

    @property
    def truncated_word(self) -> str:
        """The word that a `#` seems to cut short, such as `user=me#you`, or ""."""
        body, _, comment = self.raw.partition("#")
        if self.comment is None or not self.body or body[-1] in BLANKS or comment[:1] in ("", *BLANKS):
            return ""
        return f"{self.words[-1]}#{split_words(comment)[0]}"


def iter_lines(
    text: str, report: ProblemReport, *, inline_comments: bool = True, secret: bool = False, quoted: bool = False
) -> Iterator[ConfigLine]:
    """Yield every line of `text`. Blank lines, comment lines and invalid lines have an empty body.

    Args:
        text: The content of the file.
        report: Receives the problems of invalid lines.
        inline_comments: `#` starts a comment anywhere (ha.cf, haresources). If False, it does so only as the first
            non-blank character (authkeys, where it may be part of a key).
        secret: Lines may contain keys, so problems must not quote them.
        quoted: Text between double quotes may contain `#` and backslashes (ldirectord.cf).
    """
    for number, raw in enumerate(text.split("\n"), 1):
        if raw.endswith("\r"):
            raw = raw[:-1]
        if len(raw.encode("utf-8", "surrogatepass")) > MAX_LINE_BYTES:
            report.error(number, "config-line-too-long", limit=MAX_LINE_BYTES)
            yield ConfigLine(number, "", raw, invalid=True)
            continue
        body, mark, comment = _split_comment(raw, inline_comments, quoted)
        if re.search(r"\r[^\r]", comment.rstrip(BLANKS)):  # an editor would show the rest as further lines
            report.refuse(number, "line-ends-cr")
        if artifact := paste_artifacts.find_artifact(raw, inline_comments=inline_comments, quoted=quoted):
            if re.search(r"\r[^\r]", body.rstrip(BLANKS)):  # the corrected line would join several lines
                report.error(number, "line-ends-cr")
            else:
                _report_artifact(artifact, number, report, secret=secret)
            yield ConfigLine(number, "", raw, invalid=True)
            continue
        option = body.partition("=")[0].strip(BLANKS)
        is_checked = quoted and not (is_free_text(option) or is_secret_name(option))
        if is_checked and (pasted := find_pasted(body)) and pasted.code != NOT_UTF8:
            report.refuse(number, "pasted-value", option=option, **pasted.args)
        yield ConfigLine(number, body.strip(BLANKS), raw, comment if mark else None)


def split_words(text: str) -> list[str]:
    """Split `text` at the characters that heartbeat treats as whitespace. A no-break space is not one of them."""
    for blank in BLANKS[1:]:
        text = text.replace(blank, " ")
    return [word for word in text.split(" ") if word]


def shorten(text: str, limit: int = 160) -> str:
    """Make arbitrary text safe for a message: escape unprintable characters, and truncate it if it is too long."""
    escaped = "".join(c if c.isprintable() else f"\\x{ord(c):02x}" for c in text[: limit + 1])
    return escaped if len(text) <= limit and len(escaped) <= 4 * limit else escaped[:limit] + "..."


def _split_comment(raw: str, inline_comments: bool, quoted: bool) -> tuple[str, str, str]:
    if quoted and (body := _QUOTED_BODY.match(raw)):
        return body[0], raw[body.end() :][:1], raw[body.end() + 1 :]
    if inline_comments or raw.lstrip(BLANKS).startswith("#"):
        return raw.partition("#")
    return raw, "", ""


def _report_artifact(
    artifact: paste_artifacts.PasteArtifact, line_number: int, report: ProblemReport, *, secret: bool
) -> None:
    is_comment = artifact.code in ("escaped-comment", "comment-mark")
    if secret and not is_comment:
        report.error(line_number, "non-ascii-in-secret", column=artifact.column)
        return
    corrected = "# ..." if secret else artifact.corrected_line
    report.error(
        line_number,
        artifact.code,
        column=artifact.column,
        suggestion=f"`{corrected}`" if corrected else "an empty line",
        **artifact.args,
    )
