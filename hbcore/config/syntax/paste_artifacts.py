"""Detect and correct damage in text that was pasted from a web page, word processor or chat.

Artifacts include the characters of `hbcore.pasted_text`, comment markers from other languages, and Markdown and HTML
escapes. Only the first artifact of a line is reported, but the suggested correction removes all of them.
"""

from __future__ import annotations

import re

from msgspec import Struct

from hbcore.file_text import find_invalid
from hbcore.pasted_text import NOT_UTF8, match_pasted

BLANKS = " \t\f\r"  # heartbeat's whitespace within a line; do not use str.split(), which accepts more
# Comment markers from other languages and from annotated examples. The trailing ones are also detected after a value.
FOREIGN_COMMENT_MARKS = ("\\\\", "//", "/*", "<!--", "<==", "<--", "--", ";", "%", "REM ", "rem ")
TRAILING_COMMENT_MARKS = ("\\\\", "//", "/*", "<!--", "<==", "<--")
_PLAIN_LINE = re.compile(r"(?!rem )[a-z](?:[\w.:=, \t-]|/(?!/))*", re.ASCII)  # cannot contain an artifact
_HTML_ENTITY = re.compile(r"&(?:amp|lt|gt|nbsp|quot|apos|#[0-9]{1,5});")
_MARKDOWN_ESCAPED = "_*-.[](){}<>~`!|+#"  # characters that Markdown escapes with a backslash
_MAX_PASSES = 8  # escapes can be nested
MAX_COMMENT_CHARS = 40  # comments in a suggested correction are truncated to this length


DOUBLE_QUOTES = "“”„‟«»″"  # corrected to ASCII quotes in formats that support quoting


class PasteArtifact(Struct, frozen=True):
    """The first piece of copy-and-paste damage in a line, such as a typographic quote or a no-break space.

    Attributes:
        code: The message code that describes the artifact.
        column: Its 1-based position, in characters.
        args: The arguments of the message.
        corrected_line: The whole line as it was probably intended, or "" if that is unknown.
    """

    code: str
    column: int
    args: dict[str, str]
    corrected_line: str


def find_artifact(raw: str, *, inline_comments: bool = True, quoted: bool = False) -> PasteArtifact | None:
    """Return the first piece of copy-and-paste damage in a line, ignoring its comment, or None if there is none.

    Args:
        raw: The line, without its line ending.
        inline_comments: `#` starts a comment anywhere. If False, it does so only at the start of a word, and the text
            after the first non-blank character only has to be printable ASCII.
        quoted: Ignore text between double quotes.
    """
    if _PLAIN_LINE.fullmatch(raw):
        return None
    first: tuple[str, int, dict[str, str]] | None = None
    line = raw
    for _ in range(_MAX_PASSES):
        line, artifact = _fix_line(line, inline_comments, quoted)
        first = first or artifact
        if artifact is None or artifact[0] == NOT_UTF8:
            break
    if first is None:
        return None
    code, column, args = first
    return PasteArtifact(code, column, args, "" if code == NOT_UTF8 else _truncate_comment(line).strip(BLANKS))


def _fix_line(raw: str, inline_comments: bool, quoted: bool) -> tuple[str, tuple[str, int, dict[str, str]] | None]:
    """Replace the copy-and-paste damage in a line, such as typographic quotes, in a single pass.

    Returns:
        The corrected line, and the first damage found as (message code, column, message arguments) or None.
    """
    first: tuple[str, int, dict[str, str]] | None = None
    pieces: list[str] = []
    index = 0
    seen_word = False
    while index < len(raw):
        if quoted and raw[index] == '"' and (end := raw.find('"', index + 1) + 1):
            pieces.append(raw[index:end])
            seen_word = True
            index = end
            continue
        if raw[index] == "#" and (inline_comments or not seen_word or raw[index - 1] in BLANKS):
            pieces.append(raw[index:])
            break
        artifact = _match_artifact(raw, index, seen_word, inline_comments)
        if artifact is None:
            pieces.append(raw[index])
            seen_word = seen_word or raw[index] not in BLANKS
            index += 1
            continue
        code, length, replacement, args = artifact
        if quoted and raw[index] in DOUBLE_QUOTES:
            replacement = '"'
        first = first or (code, index + 1, args)
        pieces.append(replacement)
        seen_word = seen_word or bool(replacement.strip(BLANKS))
        index += length
        if replacement == "#":  # the rest is a comment now
            pieces.append(raw[index:])
            break
    return "".join(pieces), first


def _match_artifact(
    raw: str, index: int, seen_word: bool, inline_comments: bool
) -> tuple[str, int, str, dict[str, str]] | None:
    """Return the artifact that starts at `index` as (code, length, replacement, args), or None."""
    char = raw[index]
    if find_invalid(char) == 0:
        return NOT_UTF8, 1, "", {}
    if not inline_comments and seen_word:  # this may be a key, which can contain any printable character
        return None if " " <= char <= "~" or char in BLANKS else ("non-ascii-character", 1, "", {})
    if raw.startswith("\\#", index):
        return "escaped-comment", 2, "#", {}
    starts_word = not seen_word or raw[index - 1] in BLANKS
    marks = TRAILING_COMMENT_MARKS if seen_word else FOREIGN_COMMENT_MARKS
    mark = next((m for m in marks if raw.startswith(m, index)), None) if starts_word else None
    if mark is not None and (not seen_word or raw[index + len(mark) :].strip(BLANKS)):
        return "comment-mark", len(mark), "#", {"mark": mark.strip()}
    if char == "\\" and not raw[index + 2 :].strip(BLANKS) and raw.startswith("\\\\", index):
        return "doubled-backslash", 2, "\\", {}
    unescaped = raw[index:].lstrip("\\")  # the backslash may itself have been escaped
    if char == "\\" and unescaped and unescaped[0] in _MARKDOWN_ESCAPED:
        return "escaped-character", len(raw) - index - len(unescaped) + 1, unescaped[0], {"char": unescaped[0]}
    if entity := _HTML_ENTITY.match(raw, index):
        import html  # imported lazily: it takes half a megabyte and is rarely needed

        unescaped = html.unescape(entity[0]).replace("\u00a0", " ")
        return "html-entity", len(entity[0]), unescaped.translate(dict.fromkeys(map(ord, "\"'"))), {"char": entity[0]}
    if (pasted := match_pasted(raw, index)) is None:
        return None
    return pasted.code, 1, pasted.replacement, {**pasted.args, "char": char, "latin": pasted.replacement}


def _truncate_comment(line: str) -> str:
    body, mark, comment = line.partition("#")
    return body + mark + (comment if len(comment) <= MAX_COMMENT_CHARS else comment[:MAX_COMMENT_CHARS] + "...")
