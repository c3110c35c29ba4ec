"""Add, remove and compare directives in the text of ha.cf. All other text is preserved.

A directive is written as its words, separated by single spaces. A line with a list of values, such as `ping A B`,
counts as one directive for each value. The edits are idempotent.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from hbcore.config.parsers import ha_cf
from hbcore.config.parsers.ha_cf_directives import TIMERS
from hbcore.config.parsers.ha_cf_links import split_values
from hbcore.config.syntax.lines import ProblemReport, iter_lines
from hbcore.model.config import LinkConfig, Media

CLUSTER_WIDE = (*TIMERS, "auto_failback", "nice_failback")  # these must be equal on all nodes
MEMBERSHIP = ("node", "cluster")
_LINKS = (*Media, "udp")
_LINK_SETTINGS = ("udpport", "baud")  # these apply only to the links below them
_LISTS = ("node", "ping", "ping6", "bcast", "udp", "serial")
_REPEATABLE = (*_LISTS, *_LINKS, "ping_group", "respawn", "apiauth", "env")


class _Entry(NamedTuple):
    """A directive in a file. `resolved` is its form with host names replaced by addresses."""

    line: int
    text: str
    resolved: str

    def matches(self, prefix: str) -> bool:
        return any(f"{form} ".startswith(f"{prefix} ") for form in (self.text, self.resolved))


def get_keyword(directive: str) -> str:
    return directive.partition(" ")[0]


def is_node_specific(directive: str) -> bool:
    """True for a directive that may differ between nodes, such as a link or a log file."""
    return get_keyword(directive) not in (*CLUSTER_WIDE, *MEMBERSHIP)


def list_directives(text: str, keywords: Sequence[str] | None = None) -> list[str]:
    """Return the directives in file order: all of them, or those with one of the `keywords`."""
    return [entry.text for entry in _iter_entries(text) if keywords is None or get_keyword(entry.text) in keywords]


def diff_directives(old: str, new: str, is_wanted: Callable[[str], bool]) -> tuple[list[str], list[str]]:
    """Return the `remove` and `add` arguments of `edit` that turn the wanted directives of `old` into those of `new`.

    A new value of a directive that can occur only once replaces any other value, even one that `old` lacks.
    """
    before, after = (list(filter(is_wanted, list_directives(text))) for text in (old, new))
    add = [directive for directive in after if directive not in before]
    remove = [directive for directive in before if directive not in after]
    single = [keyword for keyword in map(get_keyword, add) if keyword not in _REPEATABLE]
    return [*remove, *single], add


def edit(text: str, remove: Sequence[str], add: Sequence[str]) -> str:
    """Remove and add directives.

    Args:
        text: The contents of ha.cf.
        remove: The first words of the directives to remove: "deadtime" matches any deadtime, and "ucast eth1" all
            unicast links on that interface. A directive that is also in `add` stays.
        add: The directives to add, unless they exist. Each takes the place and the comment of a removed line with the
            same keyword, or else follows its relatives.
    """
    entries = list(_iter_entries(text))
    removed = [
        entry
        for entry in entries
        if any(map(entry.matches, remove)) and entry.text not in add and entry.resolved not in add
    ]
    kept = [entry for entry in entries if entry not in removed]
    existing = {form for entry in kept for form in (entry.text, entry.resolved)}
    missing = [directive for directive in dict.fromkeys(add) if directive not in existing]
    if not removed and not missing:
        return text
    old_lines = text.removesuffix("\n").split("\n") if text else []
    # The lines that take the place of each old line, by its number. Those at index 0 precede the first line.
    lines = [[], *([line] for line in old_lines)]
    for number, keyword in {entry.line: get_keyword(entry.text) for entry in removed}.items():
        body = _take_new_body(keyword, [entry for entry in kept if entry.line == number], missing)
        lines[number] = [_replace_body(old_lines[number - 1], body)] if body else []
    line_end = "\r" if "\r\n" in text else ""
    for directive in sorted(missing, key=lambda directive: get_keyword(directive) not in _LINK_SETTINGS):
        lines[_find_position(entries, get_keyword(directive), len(old_lines))].append(directive + line_end)
    return "".join(f"{line}\n" for group in lines for line in group)


def _take_new_body(keyword: str, kept: Sequence[_Entry], missing: list[str]) -> str:
    """Return the directive for a line that has lost an entry, or "" to delete the line.

    It consists of the line's `kept` entries or, if there are none, is taken out of `missing`.
    """
    if kept:
        return " ".join([keyword, *(entry.text.partition(" ")[2] for entry in kept)])
    for directive in missing:
        if get_keyword(directive) == keyword:
            missing.remove(directive)
            return directive
    return ""


def rename_interfaces(data: bytes, links: Iterable[LinkConfig], names: Mapping[str, str]) -> bytes:
    """Return ha.cf with other interfaces for its `links`. `names` maps old interface names to new ones."""

    def rename(word: re.Match[bytes]) -> bytes:
        return new_names.get(word[0], word[0])

    new_names = {old.encode(): new.encode() for old, new in names.items()}
    lines = data.split(b"\n")
    for index in {link.location.line - 1 for link in links if link.device in names}:
        lines[index] = re.sub(rb"(?<=[\s,])[^\s,#]+", rename, lines[index])
    return b"\n".join(lines)


def _iter_entries(text: str) -> Iterator[_Entry]:
    links = {link.location.line: link.directive for link in ha_cf.parse(text)[0].links}
    for line in iter_lines(text, ProblemReport("ha.cf")):
        keyword, *values = line.words or [""]
        if keyword in _LISTS and values:
            yield from (_Entry(line.number, *[f"{keyword} {value}"] * 2) for value in split_values(values))
        elif keyword:
            directive = " ".join(line.words)
            yield _Entry(line.number, directive, links.get(line.number, directive))


def _replace_body(line: str, directive: str) -> str:
    body = line.partition("#")[0].strip()
    return line.replace(body, directive, 1)


def _find_position(entries: Sequence[_Entry], keyword: str, last_line: int) -> int:
    """Return the number of the line after which a new directive belongs."""
    if keyword in _LINK_SETTINGS:
        return min((entry.line - 1 for entry in entries if get_keyword(entry.text) in _LINKS), default=last_line)
    families = ((*_LINKS, *_LINK_SETTINGS), TIMERS, (keyword,))
    family = next(family for family in families if keyword in family)
    return max((entry.line for entry in entries if get_keyword(entry.text) in family), default=last_line)
