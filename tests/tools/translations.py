r"""Maintain the Chinese gettext catalog: `make translations`, or `python -m tests.tools.translations [FILE]`.

It extracts the messages and labels, merges them into hbtui.po, compiles hbtui.mo, and lists what needs a translation
as lines of code, TAB, English, TAB, outdated translation. A reworded text keeps its translation, marked as fuzzy, and
is shown in English until that mark is removed.

FILE has lines of code, TAB, Chinese to import; `\n` is a line break. The code of a label is "=" followed by the label.
docs/zh/terms.md has the terminology.
"""

from __future__ import annotations

import ast
import difflib
import io
import re
import sys
from collections.abc import Container, Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path
from string import Formatter
from typing import NamedTuple

from babel.messages import Catalog, mofile, pofile

from hbcore.messages import CATALOG, i18n
from hbcore.messages.plural import Plural
from tests.support.paths import ROOT

PO_FILE = ROOT / f"hbcore/messages/locale/zh/LC_MESSAGES/{i18n.DOMAIN}.po"
MO_FILE = PO_FILE.with_suffix(".mo")
HEADER_DATE = datetime(2026, 1, 1, tzinfo=UTC)  # fixed, so that the output depends only on the messages

LABELS = {  # function -> positions of its user-visible arguments
    "_": (0,),
    "Column": (0,),
    "StateStyle": (2,),
    "UiAction": (2, 4),
    "define_fault": (2, 4),
    "FormField": (1, 2),
    "GroupTemplate": (1, 2),
    "labeled_line": (0,),
    "message_lines": (0,),
    "Button": (0,),
    "CommandEquivalent": (2,),
    "render_section": (0,),
}

HINT = re.compile(r"[a-z]|Esc|Enter|Del|F\d( F\d)?")  # a key name, as in a (key, description) tuple
EXAMPLE = re.compile(r"[\d/:]")  # an example of a syntax, which is not translated
ONLY_ENGLISH = ("cl-", "send-arp-", "metric-")  # legacy scripts and Prometheus parse these texts


def extract_labels() -> dict[str, str]:
    """Return the labels in the source by code. They are recognized by their position in the calls in LABELS."""
    files = [
        path
        for package in ("hbtui", "screens", "hbcore/cli", "hbcore/admin", "hbcore/alerts")
        for path in sorted((ROOT / package).rglob("*.py"))
    ]
    labels: dict[str, str] = {}
    unused = set(LABELS)
    for path in [*files, ROOT / "hbcore/messages/command_aliases.py"]:
        for node in ast.walk(ast.parse(path.read_text("utf-8"))):
            if (
                isinstance(node, ast.Tuple)
                and len(node.elts) == 2
                and path.relative_to(ROOT).parts[0] != "hbcore"
                and HINT.fullmatch("".join(_texts(node.elts[0])))
            ):
                labels |= {f"={text}": text for text in _texts(node.elts[1])}
            name = getattr(node.func, "attr", getattr(node.func, "id", "")) if isinstance(node, ast.Call) else ""
            unused.discard(name)
            for position in LABELS.get(name, ()):
                if isinstance(node, ast.Call) and position < len(node.args):
                    labels |= {f"={text}": text for text in _texts(node.args[position])}
            for keyword in node.keywords if isinstance(node, ast.Call) and name == "FormField" else ():
                if keyword.arg == "help":
                    labels |= {f"={text}": text for text in _texts(keyword.value)}
                elif keyword.arg == "hint":
                    labels |= {f"={text}": text for text in _texts(keyword.value) if EXAMPLE.search(text) is None}
    assert not unused, f"LABELS names functions that were renamed or removed: {sorted(unused)}"
    return {code: text for code, text in labels.items() if code not in CATALOG}


def _texts(node: ast.expr) -> Iterator[str]:
    """Yield the string literals that an expression such as `"a" if x else "b"` can evaluate to."""
    if isinstance(node, ast.Constant) and isinstance(node.value, str) and any(map(str.isalpha, node.value)):
        yield node.value
    elif isinstance(node, ast.IfExp):
        yield from _texts(node.body)
        yield from _texts(node.orelse)


class Entry(NamedTuple):
    """A catalog entry. `english` has one form, or the singular and the plural. Chinese has only one form."""

    english: tuple[str, ...]
    chinese: str = ""
    fuzzy: bool = False


def extract(translated: Container[str]) -> dict[str, tuple[str, ...]]:
    """Return the English forms of each text by code. One in ONLY_ENGLISH is left out unless it is `translated`."""
    return {
        code: (text.singular, str(text)) if isinstance(text, Plural) else (text,)
        for code, text in {**CATALOG, **dict(sorted(extract_labels().items()))}.items()
        if code in translated or not code.startswith(ONLY_ENGLISH)
    }


def placeholders(template: str) -> set[tuple[str, str | None, str | None]]:
    """Return the name, format specification and conversion of each placeholder."""
    return {(name, spec, conversion) for _, name, spec, conversion in Formatter().parse(template) if name is not None}


def read_po(path: Path = PO_FILE) -> dict[str, Entry]:
    """Return the entries of a .po file by code."""
    with path.open("rb") as file:
        catalog = pofile.read_po(file, abort_invalid=True)
    entries = {}
    for message in catalog:
        if message.id:
            english = (message.id,) if isinstance(message.id, str) else tuple(message.id)
            chinese = message.string if isinstance(message.string, str) else (message.string or ("",))[0]
            entries[message.context or i18n.LABEL_PREFIX + english[0]] = Entry(english, chinese, message.fuzzy)
    return entries


def merge(sources: Mapping[str, tuple[str, ...]], old: Mapping[str, Entry]) -> dict[str, Entry]:
    """Return an entry for each source text.

    A reworded message is found by its code. A reworded label or a renamed code is found among the removed entries by
    the similarity of its text. Either is marked as fuzzy.
    """
    removed = {entry.english[-1]: entry for code, entry in old.items() if code not in sources}
    merged = {}
    for code, english in sources.items():
        entry = old.get(code)
        if entry is None:
            similar = difflib.get_close_matches(english[-1], removed, n=1)
            entry = removed[similar[0]]._replace(fuzzy=True) if similar else Entry(english)
        merged[code] = Entry(english, entry.chinese, bool(entry.chinese) and (entry.fuzzy or entry.english != english))
    return merged


def _build_catalog(entries: Mapping[str, Entry]) -> Catalog:
    catalog = Catalog(
        locale="zh",
        project=i18n.DOMAIN,
        version="1",
        header_comment="# Chinese translation of hbtui. Run `make translations` after editing this file.",
        msgid_bugs_address="none",
        last_translator="The hbtui authors",
        language_team="Chinese",
        creation_date=HEADER_DATE,
        revision_date=HEADER_DATE,
        fuzzy=False,
    )
    for code, (english, chinese, fuzzy) in entries.items():
        plural = len(english) > 1
        catalog.add(
            english if plural else english[0],
            (chinese,) if plural else chinese,
            flags=["fuzzy"] if fuzzy else [],
            context=None if code.startswith(i18n.LABEL_PREFIX) else code,
        )
    return catalog


def write_po(entries: Mapping[str, Entry], path: Path = PO_FILE) -> None:
    """Write a .po file. Lines are not wrapped, so that grep finds a text."""
    with path.open("wb") as file:
        pofile.write_po(file, _build_catalog(entries), width=0)


def compile_mo(entries: Mapping[str, Entry]) -> bytes:
    """Return the content of the .mo file, which has neither fuzzy nor empty translations."""
    output = io.BytesIO()
    mofile.write_mo(output, _build_catalog({c: e for c, e in entries.items() if e.chinese and not e.fuzzy}))
    return output.getvalue()


def main(argv: list[str]) -> int:
    old = read_po()
    entries = merge(extract(old), old)
    status = 0
    for line in Path(argv[0]).read_text("utf-8").splitlines() if argv else ():
        code, *columns = line.split("\t")
        if code in entries and len(columns) == 1:
            entries[code] = Entry(entries[code].english, columns[0].replace("\\n", "\n"))
        elif line:
            print(f"expected a known code, a TAB and the translation: {line}", file=sys.stderr)
            status = 1
    write_po(entries)
    MO_FILE.write_bytes(compile_mo(entries))
    for code, entry in entries.items():
        if entry.fuzzy or not entry.chinese:
            print(f"{code}\t{entry.english[-1]}\t{entry.chinese}".replace("\n", "\\n"))
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
