r"""Changes the text of haresources word by word: what is not concerned keeps every byte.

Owns where a new word goes and what leaves with an old one. Invariant: pure; blanks, tabs, comments, line ends and order
of all other words stay. A group is known by its place in the file, a word by its place in the group: 0 is the node.
Only for a text that haresources.parse finds no error in. Must not know what a word means.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from msgspec import Struct

from hbcore.config.syntax.paste_artifacts import BLANKS

LONGEST = 100  # letters of a line that we write
_WORD = re.compile(f"[^{BLANKS}]+")


class _Word(Struct, frozen=True):
    """`line`: its number from 0; `start`, `end`: columns in it."""

    text: str
    line: int
    start: int
    end: int


def words(text: str) -> list[list[str]]:
    """The words of each group."""
    return [[word.text for word in group] for group in _read(text)[1]]


def replace(text: str, group: int, word: int, new: str) -> str:
    lines, groups = _read(text)
    old = groups[group][word]
    lines[old.line] = lines[old.line][: old.start] + new + lines[old.line][old.end :]
    return "".join(lines)


def insert(text: str, group: int, after: int, new: str) -> str:
    """Behind a word; in a line of its own where the group has one resource a line, or the line would get too long."""
    lines, groups = _read(text)
    words = groups[group]
    before = words[after]
    line = lines[before.line]
    beside = [word for word in words[1:] if word.line == before.line]
    alone = beside in ([before], []) and words[0].line != words[-1].line
    too_long = len(line.rstrip(BLANKS + "\n\\")) + 1 + len(new) > LONGEST
    if not (alone or too_long) or (beside and beside[-1] != before) or "#" in line:
        lines[before.line] = f"{line[: before.end]} {new}{line[before.end :]}"
        return "".join(lines)
    below = next((word for word in words if word.line > words[0].line), None)
    indent = lines[below.line][: below.start] if below else " " * words[1].start
    body, end = _ended(line)
    goes_on = body.endswith("\\")
    if not goes_on:
        lines[before.line] = f"{body.rstrip(BLANKS)} \\{end or _end_of(lines)}"
    lines.insert(before.line + 1, f"{indent}{new} \\{end}" if goes_on else f"{indent}{new}{end}")
    return "".join(lines)


def remove(text: str, group: int, word: int) -> str:
    """A word, and its line where it stood there alone; never the node, nor the only resource."""
    lines, groups = _read(text)
    words = groups[group]
    gone = words[word]
    line = lines[gone.line]
    beside = [one for one in words if one.line == gone.line]
    if len(beside) > 1:
        at = beside.index(gone)
        cut = (beside[at - 1].end, gone.end) if at else (gone.start, beside[1].start)
        lines[gone.line] = line[: cut[0]] + line[cut[1] :]
        return "".join(lines)
    above = words[word - 1].line
    if word == len(words) - 1:  # the group ends with the line above now
        body, end = _ended(line)
        comment = body[body.index("#") :] if "#" in body else ""
        kept = _ended(lines[above])[0].removesuffix("\\").rstrip(BLANKS)
        lines[above] = kept + (f"  {comment}" if comment else "") + end
    del lines[above + 1 : gone.line + 1]
    return "".join(lines)


def add(text: str, group: Sequence[str], comment: str = "") -> str:
    """A group at the end, after an empty line, with a comment above it. `group`: its words, the node first."""
    lines, _ = _read(text)
    end = _end_of(lines)
    if lines and not lines[-1].endswith("\n"):
        lines[-1] += end
    if lines and lines[-1].strip():
        lines.append(end)
    rows = [" ".join(group)]
    if len(rows[0]) > LONGEST:
        indent = " " * (len(group[0]) + 1)
        rows = [f"{row} \\" for row in (" ".join(group[:2]), *(indent + word for word in group[2:-1]))]
        rows.append(indent + group[-1])
    if comment:
        rows.insert(0, f"# {comment}")
    return "".join((*lines, *(row + end for row in rows)))


def delete(text: str, group: int, nodes: Collection[str] = (), *, keep_comments: bool = False) -> str:
    """A group with its own comments."""
    lines, groups = _read(text)
    first, last = groups[group][0].line, groups[group][-1].line
    while _ended(lines[last])[0].endswith("\\"):
        last += 1
    if not keep_comments:
        first -= len(_notes(lines, groups, group, nodes))
    if first and not lines[first - 1].strip() and not "".join(lines[last + 1 : last + 2]).strip():
        first -= 1  # one of the two empty lines that would meet
    return "".join(lines[:first] + lines[last + 1 :])


def note(text: str, group: int, nodes: Collection[str] = ()) -> str:
    """The last line of a group's own comments, "" where it has none."""
    notes = _notes(*_read(text), group, nodes)
    return notes[-1].strip(BLANKS + "#\n") if notes else ""


def annotate(text: str, group: int, new: str, nodes: Collection[str] = ()) -> str:
    """Another last line of a group's own comments, or none with ""."""
    lines, groups = _read(text)
    first = groups[group][0].line
    old = first - bool(_notes(lines, groups, group, nodes))
    lines[old:first] = [f"# {new}{_end_of(lines)}"] if new else []
    return "".join(lines)


def _notes(
    lines: Sequence[str], groups: Sequence[Sequence[_Word]], group: int, nodes: Collection[str]
) -> Sequence[str]:
    """The group's own comments: the lines that touch it from above, down from one that reads as a group which was
    switched off (it begins with one of `nodes`). Those that begin in the file's first line are the file's own, but for
    a single one above its only group.
    """
    first = top = groups[group][0].line
    while top and lines[top - 1].lstrip(BLANKS).startswith("#"):
        said = _WORD.search(lines[top - 1].lstrip(BLANKS + "#").rstrip("\n"))
        if said and said[0] in nodes:
            break
        top -= 1
    return lines[top:first] if top or first == 1 == len(groups) else ()


def _read(text: str) -> tuple[list[str], list[list[_Word]]]:
    """The lines with their ends, and the words of each group."""
    lines = [line for line in re.split("(?<=\n)", text) if line]
    groups: list[list[_Word]] = []
    goes_on = False
    for number, line in enumerate(lines):
        body = _ended(line)[0].partition("#")[0].rstrip(BLANKS)
        words = [_Word(m[0], number, m.start(), m.end()) for m in _WORD.finditer(body.removesuffix("\\"))]
        if goes_on:
            groups[-1] += words
        elif words:
            groups.append(words)
        goes_on = body.endswith("\\")
    return lines, groups


def _ended(line: str) -> tuple[str, str]:
    r"""What the line says, and its end: "\n", "\r\n" or none."""
    body = line.rstrip("\n").removesuffix("\r") if line.endswith("\r\n") else line.rstrip("\n")
    return body, line[len(body) :]


def _end_of(lines: Sequence[str]) -> str:
    """How most lines of the file end."""
    return "\r\n" if 2 * sum(line.endswith("\r\n") for line in lines) > len(lines) else "\n"
