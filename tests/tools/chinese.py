"""The Chinese texts: `python -m tests.tools.chinese` says which sentences have none, and takes new ones.

    python -m tests.tools.chinese
        List each message without a valid translation: code, TAB, English, TAB, the outdated translation.
    python -m tests.tools.chinese FILE
        Import lines of code, TAB, Chinese (\\n is a line break) and drop outdated translations, whose messages are
        then shown in English. With /dev/null, only drop.

Owns hbcore/messages/zh. The labels of the window stand in its own tables, so that a new key or column is one line
there; they are found by the place that a label has in a call, and the code of one is = and itself. docs/zh/terms.md has
the terms.
"""

from __future__ import annotations

import ast
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from string import Formatter

from hbcore.messages import _PARTS, CATALOGUE, i18n
from tests.support.paths import ROOT

LABELS = {  # function -> which of its arguments a person reads
    "here": (0,), "Column": (0,), "Look": (2,), "Key": (2, 4), "Kind": (1,), "Field": (1, 2), "Template": (1, 2),
    "entry": (0,), "said_lines": (0,), "Button": (0,), "Now": (2,), "_section": (0,), "Binding": (2,),
}  # fmt: skip

HINT = re.compile(r"[a-z]|Esc|Enter|Del|F\d( F\d)?")  # a key, and behind it in a tuple what it does
EXAMPLE = re.compile(r"[\d/:]")  # it shows how something is written
ONLY_ENGLISH = ("cl-", "send-arp-", "metric-")  # old scripts read what these say, and Prometheus


def labels() -> dict[str, str]:
    files = [
        path
        for room in ("hbtui", "screens", "hbcore/cli", "hbcore/admin", "hbcore/alerts")
        for path in sorted((ROOT / room).rglob("*.py"))
    ]
    found: dict[str, str] = {}
    unused = set(LABELS)
    for path in [*files, ROOT / "hbcore/messages/command_aliases.py"]:
        for node in ast.walk(ast.parse(path.read_text("utf-8"))):
            if (
                isinstance(node, ast.Tuple)
                and len(node.elts) == 2
                and path.relative_to(ROOT).parts[0] != "hbcore"
                and HINT.fullmatch("".join(_texts(node.elts[0])))
            ):
                found |= {f"={text}": text for text in _texts(node.elts[1])}
            name = getattr(node.func, "attr", getattr(node.func, "id", "")) if isinstance(node, ast.Call) else ""
            if isinstance(node, ast.Call) and any(word.arg == "show" for word in node.keywords):
                continue  # a binding that nobody reads
            unused.discard(name)
            for place in LABELS.get(name, ()):
                if isinstance(node, ast.Call) and place < len(node.args):
                    found |= {f"={text}": text for text in _texts(node.args[place])}
            for word in node.keywords if isinstance(node, ast.Call) and name == "Field" else ():
                if word.arg == "hint":
                    found |= {f"={text}": text for text in _texts(word.value) if EXAMPLE.search(text) is None}
    assert not unused, f"LABELS names functions that were renamed or removed: {sorted(unused)}"
    return {code: text for code, text in found.items() if code not in CATALOGUE}


def _texts(node: ast.expr) -> Iterator[str]:
    """The whole strings in an expression such as `"a" if x else "b"`."""
    if isinstance(node, ast.Constant) and isinstance(node.value, str) and any(map(str.isalpha, node.value)):
        yield node.value
    elif isinstance(node, ast.IfExp):
        yield from _texts(node.body)
        yield from _texts(node.orelse)


def parts() -> dict[str, dict[str, str]]:
    """File in zh -> its sentences, in English."""
    return {part.__name__.rpartition(".")[2]: part.SENTENCES for part in _PARTS} | {"labels": labels()}


def fields(text: str) -> set[str]:
    return {name for _, name, _, _ in Formatter().parse(text) if name}


def lacking() -> dict[str, str]:
    """What needs a Chinese text; a sentence without letters of its own needs none."""
    known = i18n.read()
    return {
        code: text
        for sentences in parts().values()
        for code, text in sentences.items()
        if not code.startswith(ONLY_ENGLISH)
        and any(any(map(str.isalpha, piece)) for piece, _, _, _ in Formatter().parse(text))
        and known.get(code, ("", ""))[0] != text
    }


def take(given: dict[str, str]) -> None:
    known = i18n.read()
    for part, sentences in parts().items():
        pairs = {code: (text, given[code]) if code in given else known.get(code) for code, text in sentences.items()}
        kept = {code: pair for code, pair in pairs.items() if pair and pair[0] == sentences[code]}
        text = json.dumps(kept, ensure_ascii=False, indent=1) + "\n"
        (ROOT / f"hbcore/messages/zh/{part}.json").write_text(text, "utf-8")
    for code in given.keys() - {code for sentences in parts().values() for code in sentences}:
        print(f"there is no such code: {code}", file=sys.stderr)


def main() -> None:
    if len(sys.argv) > 1:
        lines = Path(sys.argv[1]).read_text("utf-8").splitlines()
        take({code: text.replace("\\n", "\n") for code, tab, text in (line.partition("\t") for line in lines) if tab})
    known = i18n.read()
    for code, text in lacking().items():
        print(f"{code}\t{text}\t{known.get(code, ('', ''))[1]}".rstrip().replace("\n", "\\n"))


if __name__ == "__main__":
    main()
