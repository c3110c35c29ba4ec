"""Every hbctl command and option that a message, a document or a template cites exists.

Arguments are not checked, because most are placeholders. test_guide_examples.py parses the guides' commands fully.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from hbcore.api.analysis.alarms import CAUSES
from hbcore.cli import command_group, tree
from hbcore.messages import CATALOG
from hbcore.messages.command_aliases import COMMAND_EQUIVALENTS
from tests.support.paths import ROOT
from tests.tools import translations

QUOTED = re.compile(r"`hbctl ([^`]+)`")
CODE = re.compile(
    r"^```.*?^```|^(?:    |Exec)[^\n]*", re.MULTILINE | re.DOTALL
)  # code blocks, and lines of a unit file
COMMAND_IN_CODE = re.compile(r"(?:^ *(?:\$ |sudo )?hbctl|@HBCTL@) (.+)", re.MULTILINE)
END_OF_COMMAND = re.compile(r"\s[#&>]|[|;\"']")
PLACEHOLDER = re.compile(r"[A-Z{\[.…]")


def find_unknown_words(command_line: str) -> list[str]:
    """Return the words of a command line, given without "hbctl", that should be a command or option but are not."""
    words = END_OF_COMMAND.split(command_line)[0].split()
    path, rest = tree.split_command(words)
    if path not in tree.COMMANDS and rest:
        return [] if PLACEHOLDER.match(rest[0]) else rest[:1]
    known = {"-h", "--help"}
    for param in command_group.load_path(path).params:
        known.update(param.opts, param.secondary_opts)
    options = (word.partition("=")[0] for word in words if re.match(r"--?[a-z]", word))
    return [option for option in options if option not in known]


def iter_texts() -> Iterator[tuple[str, str]]:
    """Yield the origin and the content of each text in which users read commands."""
    yield from CATALOG.items()
    for code, entry in translations.read_po().items():
        yield f"{code} (Chinese)", entry.chinese
    for name, equivalent in COMMAND_EQUIVALENTS.items():
        yield name, f"`{equivalent.replacement}` {equivalent.remark}"
    for cause in CAUSES.values():
        yield cause.kind, f"`hbctl {cause.command}`"
    for path in (ROOT / "hbcore/admin/install/templates").iterdir():
        yield path.name, path.read_text()
    for path in (*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")):
        yield str(path.relative_to(ROOT)), path.read_text()


def test_cited_commands_and_options_exist() -> None:
    problems = []
    for origin, text in iter_texts():
        code = "\n".join(CODE.findall(text))
        for command_line in (*QUOTED.findall(text), *COMMAND_IN_CODE.findall(code)):
            if unknown := find_unknown_words(command_line):
                problems.append(f"{origin}: hbctl {command_line}: {unknown}")
    assert problems == []


@pytest.mark.parametrize(
    ("command_line", "unknown"),
    [("--host node1 group move {group} --for 2h", []), ("node standby", ["standby"]), ("status --bogus", ["--bogus"])],
)
def test_unknown_word_is_reported(command_line: str, unknown: list[str]) -> None:
    assert find_unknown_words(command_line) == unknown
