"""Edit the text of haresources word by word.

All other words keep their order, and whitespace, comments and line endings are preserved. A group is identified by its
0-based index in the file, and a word by its index in the group, where 0 is the node. The input must be a text in which
`haresources.parse` finds no errors.

Functions that handle comments take the node names as `nodes`, to tell a group's comments from a commented-out group.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from msgspec import Struct

from hbcore.config.syntax.paste_artifacts import BLANKS

MAX_LINE_CHARS = 100  # new text is wrapped at this width
_WORD = re.compile(f"[^{BLANKS}]+")


class _WordSpan(Struct, frozen=True):
    """A word with its 0-based line number and its start and end columns."""

    text: str
    line: int
    start: int
    end: int


def list_words(text: str) -> list[list[str]]:
    """Return the words of each group: its node, followed by its resources."""
    return [[word.text for word in group] for group in _tokenize(text)[1]]


def replace_word(text: str, group: int, word: int, new: str) -> str:
    lines, groups = _tokenize(text)
    old = groups[group][word]
    lines[old.line] = lines[old.line][: old.start] + new + lines[old.line][old.end :]
    return "".join(lines)


def insert_word(text: str, group: int, after: int, new: str) -> str:
    """Return haresources with the resource `new` inserted into the group at index `group`.

    The resource follows the word at index `after`, where word 0 is the node name. It gets a continuation line of its
    own if the group has one resource per line, or if the line would become too long.
    """
    lines, groups = _tokenize(text)
    words = groups[group]
    anchor = words[after]
    line = lines[anchor.line]
    same_line = [word for word in words[1:] if word.line == anchor.line]
    one_per_line = same_line in ([anchor], []) and words[0].line != words[-1].line
    too_long = len(line.rstrip(BLANKS + "\n\\")) + 1 + len(new) > MAX_LINE_CHARS
    if not (one_per_line or too_long) or (same_line and same_line[-1] != anchor) or "#" in line:
        lines[anchor.line] = f"{line[: anchor.end]} {new}{line[anchor.end :]}"
        return "".join(lines)
    next_line_word = next((word for word in words if word.line > words[0].line), None)
    indent = lines[next_line_word.line][: next_line_word.start] if next_line_word else " " * words[1].start
    body, newline = _split_newline(line)
    continued = body.endswith("\\")
    if not continued:
        lines[anchor.line] = f"{body.rstrip(BLANKS)} \\{newline or _detect_newline(lines)}"
    lines.insert(anchor.line + 1, f"{indent}{new} \\{newline}" if continued else f"{indent}{new}{newline}")
    return "".join(lines)


def remove_word(text: str, group: int, word: int) -> str:
    """Return haresources without one resource: the word at index `word` in the group at index `group`.

    A line that becomes empty is removed too. The word must not be the node name (index 0) or the only resource.
    """
    lines, groups = _tokenize(text)
    words = groups[group]
    removed = words[word]
    line = lines[removed.line]
    same_line = [span for span in words if span.line == removed.line]
    if len(same_line) > 1:
        index = same_line.index(removed)
        cut = (same_line[index - 1].end, removed.end) if index else (removed.start, same_line[1].start)
        lines[removed.line] = line[: cut[0]] + line[cut[1] :]
        return "".join(lines)
    previous_line = words[word - 1].line
    if word == len(words) - 1:  # the previous line now ends the group
        body, newline = _split_newline(line)
        comment = body[body.index("#") :] if "#" in body else ""
        previous_body = _split_newline(lines[previous_line])[0].removesuffix("\\").rstrip(BLANKS)
        lines[previous_line] = previous_body + (f"  {comment}" if comment else "") + newline
    del lines[previous_line + 1 : removed.line + 1]
    return "".join(lines)


def add_group(text: str, group: Sequence[str], comment: str = "") -> str:
    """Append a group after a blank line, with an optional comment above it. `group` is its words, node first."""
    lines, _ = _tokenize(text)
    newline = _detect_newline(lines)
    if lines and not lines[-1].endswith("\n"):
        lines[-1] += newline
    if lines and lines[-1].strip():
        lines.append(newline)
    new_lines = [" ".join(group)]
    if len(new_lines[0]) > MAX_LINE_CHARS:
        indent = " " * (len(group[0]) + 1)
        new_lines = [f"{line} \\" for line in (" ".join(group[:2]), *(indent + word for word in group[2:-1]))]
        new_lines.append(indent + group[-1])
    if comment:
        new_lines.insert(0, f"# {comment}")
    return "".join((*lines, *(line + newline for line in new_lines)))


def delete_group(text: str, group: int, nodes: Collection[str] = (), *, keep_comments: bool = False) -> str:
    """Delete a group and, unless `keep_comments` is set, the comments that belong to it."""
    lines, groups = _tokenize(text)
    first, last = groups[group][0].line, groups[group][-1].line
    while _split_newline(lines[last])[0].endswith("\\"):
        last += 1
    if not keep_comments:
        first -= len(_find_comment_lines(lines, groups, group, nodes))
    if first and not lines[first - 1].strip() and not "".join(lines[last + 1 : last + 2]).strip():
        first -= 1  # avoid two consecutive blank lines
    return "".join(lines[:first] + lines[last + 1 :])


def get_comment(text: str, group: int, nodes: Collection[str] = ()) -> str:
    """Return the last line of a group's comments, or "" if it has none."""
    comments = _find_comment_lines(*_tokenize(text), group, nodes)
    return comments[-1].strip(BLANKS + "#\n") if comments else ""


def set_comment(text: str, group: int, comment: str, nodes: Collection[str] = ()) -> str:
    """Set the last line of a group's comments. An empty `comment` removes that line."""
    lines, groups = _tokenize(text)
    first = groups[group][0].line
    start = first - bool(_find_comment_lines(lines, groups, group, nodes))
    lines[start:first] = [f"# {comment}{_detect_newline(lines)}"] if comment else []
    return "".join(lines)


def _find_comment_lines(
    lines: Sequence[str], groups: Sequence[Sequence[_WordSpan]], group: int, nodes: Collection[str]
) -> Sequence[str]:
    """Return the comment lines directly above a group that belong to it.

    A comment that starts with one of `nodes` is a commented-out group, so only the lines below it count. A block that
    starts on the first line is the file's header, unless it is a single line above the only group.
    """
    first = top = groups[group][0].line
    while top and lines[top - 1].lstrip(BLANKS).startswith("#"):
        first_word = _WORD.search(lines[top - 1].lstrip(BLANKS + "#").rstrip("\n"))
        if first_word and first_word[0] in nodes:
            break
        top -= 1
    return lines[top:first] if top or first == 1 == len(groups) else ()


def _tokenize(text: str) -> tuple[list[str], list[list[_WordSpan]]]:
    """Return the lines, including their line endings, and the words of each group."""
    lines = [line for line in re.split("(?<=\n)", text) if line]
    groups: list[list[_WordSpan]] = []
    continued = False
    for number, line in enumerate(lines):
        body = _split_newline(line)[0].partition("#")[0].rstrip(BLANKS)
        words = [_WordSpan(m[0], number, m.start(), m.end()) for m in _WORD.finditer(body.removesuffix("\\"))]
        if continued:
            groups[-1] += words
        elif words:
            groups.append(words)
        continued = body.endswith("\\")
    return lines, groups


def _split_newline(line: str) -> tuple[str, str]:
    """Split a line into its content and its line ending: LF, CRLF or ""."""
    body = line.rstrip("\n").removesuffix("\r") if line.endswith("\r\n") else line.rstrip("\n")
    return body, line[len(body) :]


def _detect_newline(lines: Sequence[str]) -> str:
    """Return the line ending that most lines use."""
    return "\r\n" if 2 * sum(line.endswith("\r\n") for line in lines) > len(lines) else "\n"
