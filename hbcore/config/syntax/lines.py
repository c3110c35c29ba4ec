"""Lines of a file a person edits, and the notebook of what is wrong with them.

Owns bounds on lines and problems, comments and blanks. Invariant: no text makes anything here raise; a line that is at
fault (what paste_artifacts.py finds in it included) is reported once and not passed on.
Must not know any format's words, nor sentences (problems carry codes).
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator

from msgspec import Struct, field

from hbcore.config.syntax import paste_artifacts
from hbcore.config.syntax.paste_artifacts import BLANKS
from hbcore.model.config import Problem, Severity, SourceLocation

MAX_LINE_BYTES = 5120  # heartbeat's MAXLINE; it silently splits longer lines, we refuse them
MAX_PROBLEMS = 200  # of one file; the rest is counted, not listed
_QUOTED_BODY = re.compile(r'(?:"[^"]*"|[^#])*')


class LocatedWord(Struct, frozen=True):
    """A word and the line it stands in."""

    word: str
    line: int


class ProblemReport(Struct):
    """Problems of one file, in the order found; bounded."""

    file: str
    problems: list[Problem] = field(default_factory=list)
    dropped: int = 0

    def error(self, line: int, code: str, /, **args: object) -> None:
        self._add(line, Severity.ERROR, code, args)

    def warning(self, line: int, code: str, /, **args: object) -> None:
        self._add(line, Severity.WARNING, code, args)

    def note(self, line: int, code: str, /, **args: object) -> None:
        self._add(line, Severity.NOTE, code, args)

    @property
    def has_errors(self) -> bool:
        return any(p.severity is Severity.ERROR for p in self.problems)

    def finish(self) -> tuple[Problem, ...]:
        """All problems sorted by line; a last one tells how many more there were."""
        if self.dropped:
            overflow = Problem(
                SourceLocation(self.file, 0), Severity.ERROR, "more-problems", (("count", str(self.dropped)),)
            )
            return (*sorted(self.problems, key=lambda p: p.location.line), overflow)
        return tuple(sorted(self.problems, key=lambda p: p.location.line))

    def _add(self, line: int, severity: Severity, code: str, args: dict[str, object]) -> None:
        if len(self.problems) >= MAX_PROBLEMS:
            self.dropped += 1
            return
        safe_args = tuple((key, shorten(str(value))) for key, value in args.items())
        self.problems.append(Problem(SourceLocation(self.file, line), severity, code, safe_args))


class ConfigLine(Struct, frozen=True):
    """A line without its comment. `raw`: as written (no line end), where blanks at its edges mean something.

    `comment` is None where the line has none. `faulty`: already reported; the body is empty then.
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
        """A word that the comment seems to begin in, or "": `user=me#you`."""
        body, _, comment = self.raw.partition("#")
        if self.comment is None or not self.body or body[-1] in BLANKS or comment[:1] in ("", *BLANKS):
            return ""
        return f"{self.words[-1]}#{split_words(comment)[0]}"

    def column(self, word: str) -> int:
        """Where the word begins, 1-based, in characters."""
        return self.raw.find(word) + 1


def iter_lines(
    text: str, report: ProblemReport, *, inline_comments: bool = True, secret: bool = False, quoted: bool = False
) -> Iterator[ConfigLine]:
    """Every line, cleaned; blank ones and those at fault (which are reported here) have an empty body.

    `anywhere`: `#` begins a comment wherever it stands (ha.cf, haresources); else only as the first character of a line
    (authkeys, where it may be part of a key). `secret`: the line may hold a key, so no character of it is shown.
    `quoted`: what stands between double quotes is a value as it is (ldirectord.cf).
    """
    if text.startswith("\ufeff"):
        report.error(1, "byte-order-mark")
        text = text[1:]
    for number, raw in enumerate(text.split("\n"), 1):
        if raw.endswith("\r"):
            raw = raw[:-1]
        if len(raw.encode("utf-8", "surrogatepass")) > MAX_LINE_BYTES:
            report.error(number, "config-line-too-long", limit=MAX_LINE_BYTES)
            yield ConfigLine(number, "", raw, invalid=True)
            continue
        body, mark, comment = _split_comment(raw, inline_comments, quoted)
        if any(paste_artifacts.is_invalid_utf8(c) for c in comment):
            report.warning(number, "not-utf8-comment")
        if artifact := paste_artifacts.find_artifact(raw, inline_comments=inline_comments, quoted=quoted):
            _report_artifact(artifact, number, report, secret=secret)
            yield ConfigLine(number, "", raw, invalid=True)
            continue
        yield ConfigLine(number, body.strip(BLANKS), raw, comment if mark else None)


def split_words(text: str) -> list[str]:
    """Words between blanks as heartbeat knows them; a no-break space is not one."""
    for blank in BLANKS[1:]:
        text = text.replace(blank, " ")
    return [word for word in text.split(" ") if word]


def find_closest(word: str, candidates: Iterable[str], cutoff: float = 0.6) -> str | None:
    """The known word a person most likely meant, or None."""
    names = list(candidates)
    if exact := [name for name in names if name.lower() == word.lower()]:
        return exact[0]
    matches = difflib.get_close_matches(word[:64].lower(), names, 1, cutoff)
    return matches[0] if matches else None


def shorten(text: str, limit: int = 160) -> str:
    """Bounded and printable: what goes into a message, whatever was in the file."""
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
        report.error(line_number, "odd-character-secret", column=artifact.column)
        return
    corrected = "# ..." if secret else artifact.corrected_line
    report.error(
        line_number,
        artifact.code,
        column=artifact.column,
        write=f"`{corrected}`" if corrected else "nothing in this line",
        **artifact.args,
    )
