"""The examples in the guides are valid: configurations pass `hbctl config check`, and hbctl accepts the command lines.

A configuration example is a code block whose first line is a comment with the file's path, such as
`# /etc/ha.d/haresources`. Examples under the same heading are checked together, and `BASE` supplies whatever they omit.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import click
import pytest
from markdown_it import MarkdownIt

from hbcore.admin.check import lvs
from hbcore.cli import hbctl, usage
from hbcore.config.parsers.hbcore_yaml import GROUP_KEYS, TOP_LEVEL_KEYS
from tests.support.command_lines import iter_command_lines, parse_command_line
from tests.support.config.invalid_configs import write_config
from tests.support.paths import ROOT

QUICK_START = ROOT / "docs/quick-start.md"
# These pages show fragments of a syntax, with placeholders.
SYNTAX_PAGES = {"ha.cf.md", "haresources.md", "hbcore.yaml.md", "hbctl.md", "keys.md", "stability.md"}
PAGES = [
    QUICK_START,
    *sorted(ROOT.glob("docs/guide/*.md")),
    *sorted(ROOT.glob("docs/recipes/*.md")),
    *(page for page in sorted(ROOT.glob("docs/reference/*.md")) if page.name not in SYNTAX_PAGES),
]
MARKER = re.compile(r"# /etc/ha\.d/([\w.]+)")
FOREIGN_MARKER = re.compile(r"# /etc/(?!ha\.d/)")  # a file of another program
RECIPE_MARKER = "# on "  # a shell block, which tests/cluster/recipes runs
PLAYBOOK_MARKER = "# deploy.yml"  # tests/cluster/config/test_ansible.py runs this block
PLACEHOLDER_KEY = "YOUR-KEY"
KEY = "6b1f0c9a7e2d4f58b3a1c0d9e8f70615"
BASE = {
    "ha.cf": "node node1 node2\nmcast eth0 225.0.0.1 694 1 0\nping 192.168.100.254\n",
    "authkeys": f"auth 1\n1 sha256 {KEY}\n",
    "haresources": "node1 192.168.100.100/24/eth0 ldirectord::ldirectord.cf\n",
    "hbcore.yaml": "schema: 1\n",
    "ldirectord.cf": "virtual=192.168.100.100:80\n    real=192.168.100.11:80 gate\n",
}
# An example without this line is a fragment, and is appended to the base file.
REQUIRED_LINE = {"ha.cf": "node ", "hbcore.yaml": "schema:"}
# A line that matches identifies a block as that file.
SIGNATURES = {
    "ha.cf": r"(node|[mub]cast6?|serial|baud|udpport|ping(6|_group)?|keepalive|dead(time|ping)|warntime|initdead"
    r"|auto_failback|watchdog|respawn|log(file|facility)) +\S",
    "authkeys": r"auth \d|\d+ (sha\d+|md5|crc)\b",
    "haresources": r"(node|lb)\d\S* +\S*(\d\.\d|:)|[\w.-]+ +(\d+(\.\d+){3}/|\w+::|(systemd|ocf|lsb):)",
    "hbcore.yaml": rf"\s*({'|'.join((*TOP_LEVEL_KEYS, *GROUP_KEYS))}):(\s|$)",
    "ldirectord.cf": r"\s*(virtual6?|real6?|fallback|check\w+|quiescent) *=",
}


class Snippet(NamedTuple):
    """A code block or an inline code span. `section` and `line` are the line numbers of its heading and of itself."""

    text: str
    is_block: bool
    section: int
    line: int


def iter_snippets(markdown: str) -> Iterator[Snippet]:
    section = line = 0
    for token in MarkdownIt().enable("table").parse(markdown):
        line = token.map[0] + 1 if token.map else line
        if token.type == "heading_open":
            section = line
        elif token.type in ("fence", "code_block") and not token.content.startswith(PLAYBOOK_MARKER):
            yield Snippet(token.content, True, section, line)
        for child in token.children or ():
            if child.type == "code_inline":
                yield Snippet(child.content, False, section, line)


def collect_examples(markdown: str) -> dict[int, dict[str, str]]:
    """Return the marked files by name, for the line number of each heading that has any."""
    examples: dict[int, dict[str, str]] = {}
    for snippet in iter_snippets(markdown):
        if snippet.is_block and (marker := MARKER.match(snippet.text)):
            files, name = examples.setdefault(snippet.section, {}), marker[1]
            assert name in BASE, f"line {snippet.line}: hbctl config check does not read {name}"
            assert name not in files, f"line {snippet.line}: a second {name} needs its own heading"
            files[name] = snippet.text
    return examples


def find_unmarked(markdown: str) -> list[tuple[int, str]]:
    """Return the line number and the apparent file name of each configuration example without a marker.

    Prose may quote a single directive or key, but a whole line of haresources belongs in a block.
    """
    return [
        (snippet.line, name)
        for snippet in iter_snippets(markdown)
        if not MARKER.match(snippet.text) and not FOREIGN_MARKER.match(snippet.text)
        if not snippet.text.startswith(RECIPE_MARKER)
        for name in (SIGNATURES if snippet.is_block else ["haresources"])
        if re.search(f"^(?:{SIGNATURES[name]})", snippet.text, re.MULTILINE)
    ]


def check_example(files: dict[str, str], directory: Path, capsys: pytest.CaptureFixture[str]) -> list[str]:
    """Complete an example from `BASE`, run `hbctl config check` on it, and return the errors and warnings."""
    completed = dict(BASE)
    for name, text in files.items():
        is_fragment = name in REQUIRED_LINE and f"\n{REQUIRED_LINE[name]}" not in text
        completed[name] = (BASE[name] if is_fragment else "") + text.replace(PLACEHOLDER_KEY, KEY)
    assert "ldirectord.cf" not in files or "ldirectord.cf" in completed["haresources"], "no group uses ldirectord.cf"
    # Checking as another node keeps the result independent of this host's interfaces and agents.
    node = "node2" if os.uname().nodename.lower() == "node1" else "node1"
    exit_code = hbctl.main(["config", "check", str(write_config(directory, completed)), "--node", node, "--json"])
    output = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    problems = [str(item) for item in output if item.get("severity") != "note"]
    assert problems or exit_code == 0
    return problems


def find_rejected_commands(markdown: str) -> list[str]:
    """Return an error for each command that hbctl rejects. Prose may name a command without its arguments."""
    errors = []
    for snippet in iter_snippets(markdown):
        for argv in iter_command_lines(snippet.text):
            try:
                with contextlib.suppress(click.exceptions.Exit):
                    parse_command_line(argv)
            except click.UsageError as error:
                is_name = not snippet.is_block and all(re.fullmatch(r"[a-z][a-z-]*", word) for word in argv)
                if not (is_name and isinstance(error, click.MissingParameter | click.exceptions.NoArgsIsHelpError)):
                    errors.append(f"line {snippet.line}: hbctl {shlex.join(argv)}: {usage.explain_error(error)}")
    return errors


@pytest.fixture(autouse=True)
def ipvs_available(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Keep `hbctl config check` from running modprobe, and from warning on a host without IPVS."""
    monkeypatch.setattr(lvs, "PROC_IP_VS", tmp_path)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: f"{page.parent.name}/{page.name}")
def test_configuration_examples_pass_hbctl_check(
    page: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for line, files in collect_examples(page.read_text()).items():
        assert check_example(files, tmp_path / str(line), capsys) == [], f"in the section at line {line}"


@pytest.mark.parametrize("page", PAGES, ids=lambda page: f"{page.parent.name}/{page.name}")
def test_configuration_examples_are_marked(page: Path) -> None:
    assert find_unmarked(page.read_text()) == [], "use a code block that starts with `# /etc/ha.d/FILE`"


@pytest.mark.parametrize("page", PAGES, ids=lambda page: f"{page.parent.name}/{page.name}")
def test_hbctl_command_lines_are_accepted(page: Path) -> None:
    assert find_rejected_commands(page.read_text()) == []


def test_quick_start_keeps_root_out_of_other_users_directories() -> None:
    blocks = [snippet.text for snippet in iter_snippets(QUICK_START.read_text()) if snippet.is_block]
    for line in "\n".join(blocks).splitlines():
        assert "/tmp" not in line
        if "/postgresql/" in line or "pg_conftool" in line:
            assert "su - postgres -c" in line or "--user postgres" in line


def test_chinese_quick_start_has_the_same_commands() -> None:
    english, chinese = (
        [snippet.text for snippet in iter_snippets(page.read_text()) if snippet.is_block]
        for page in (QUICK_START, ROOT / "docs/zh/quick-start.md")
    )
    assert english and chinese == english


# -- the checks themselves detect mistakes -----------------------------------------------------------------------------


def test_every_example_is_detected_once_its_marker_is_removed() -> None:
    examples = [
        item for page in PAGES for files in collect_examples(page.read_text()).values() for item in files.items()
    ]
    assert {name for name, _ in examples} == set(BASE)
    for name, text in examples:
        body = text.partition("\n")[2]
        assert (1, name) in find_unmarked(f"```\n{body}```\n"), text


@pytest.mark.parametrize("markdown", ["    node1 10.0.0.1/24 httpd\n", "Write `node1 10.0.0.1/24 httpd`.\n"])
def test_indented_and_inline_examples_count_as_unmarked(markdown: str) -> None:
    assert find_unmarked(markdown) == [(1, "haresources")]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("ha.cf", "deadtime 2s"),
        ("authkeys", "auth 1\n1 sha256 short"),
        ("haresources", "node9 192.168.100.100/24/eth0"),
        ("hbcore.yaml", "groups: {192.168.100.100: {weight: heavy}}"),
        ("ldirectord.cf", "virtual=192.168.100.100:80\n    real=192.168.100.11:80 gaet"),
    ],
)
def test_invalid_example_is_reported(name: str, text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (files,) = collect_examples(f"```\n# /etc/ha.d/{name}\n{text}\n```\n").values()
    problems = check_example(files, tmp_path / "ha.d", capsys)
    assert problems and all(f"'file': '{name}'" in problem for problem in problems)


@pytest.mark.parametrize(
    ("markdown", "count"),
    [
        ("`hbctl group move`", 0),
        ("`hbctl group mvoe`", 1),
        ("`hbctl group edit --home node1`", 1),
        ("```\nhbctl group move\n```", 1),
        ("```\nhbctl cluster stop && hbctl status | cat  # comment\n```", 0),
        ("```\nhbctl cluster stop; hbctl status \\\n    --bogus\n```", 1),
    ],
)
def test_invalid_command_is_reported(markdown: str, count: int) -> None:
    assert len(find_rejected_commands(markdown)) == count
