"""hbctl's command tree is complete and consistent, and its help and usage errors lead to the right command."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import click
import pytest

from hbcore import __version__
from hbcore.cli import command_group, hbctl, tree
from hbcore.cli.command import HbctlParameter
from hbcore.cli.help_page import format_page
from hbcore.messages import CATALOG, i18n
from hbcore.messages.command_aliases import COMMAND_EQUIVALENTS
from hbcore.messages.text_width import display_width
from tests.support.command_lines import iter_command_lines, parse_command_line
from tests.tools import hbctl_reference

GROUPS = sorted({path.rpartition(" ")[0] for path in tree.COMMANDS} | {"system"})
# They concern only files on the machine where hbctl runs.
LOCAL_COMMANDS = {
    "help",
    "version",
    "config schema",
    "config init",
    "config import",
    "drbd fence-peer",
    "config export",
}

Run = Callable[[str], tuple[int, str, str]]


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Iterator[Run]:
    """Run hbctl in this process, and return its exit code, stdout and stderr."""
    monkeypatch.setenv("HBCORE_LANG", "en")
    with i18n.use_language({}):
        yield lambda line: (hbctl.main(line.split()), *capsys.readouterr())


def test_every_command_and_parameter_has_a_description() -> None:
    problems = []
    for path in (*GROUPS, *tree.COMMANDS):
        command = command_group.load_path(path)
        text = CATALOG.get(command.help_code or "", "")
        if not (text[:1].isupper() and text.endswith(".") and len(i18n.first_sentence(text)) <= 60):
            problems.append(f"{path}: {text}")
        for param in command.params:
            if not isinstance(param, HbctlParameter) or param.help_code not in CATALOG:
                problems.append(f"{path}: {param.name}")
    assert problems == []


def test_every_command_has_examples_that_parse() -> None:
    problems = []
    for path, definition in tree.COMMANDS.items():
        lines = iter_command_lines("\n".join(command_group.load_command(path).describe().examples))
        if definition not in [tree.COMMANDS[parse_command_line(line)] for line in lines]:
            problems.append(path)
    assert problems == []
    assert [parse_command_line(line) for line in iter_command_lines(CATALOG["example-hbctl"])]


def test_every_cluster_command_takes_the_shared_options() -> None:
    options = {
        path: {name for p in command_group.load_command(path).params for name in p.opts} for path in tree.COMMANDS
    }
    assert {path for path, names in options.items() if not names >= {"--host", "--socket", "--sudo"}} == LOCAL_COMMANDS
    assert [path for path, names in options.items() if "--json" not in names] == []
    assert [path for path, names in options.items() if ("--dry-run" in names) != ("--yes" in names)] == []


def test_every_command_has_one_path_and_hides_no_equivalent() -> None:
    assert len(set(tree.COMMANDS.values())) == len(tree.COMMANDS)
    assert not set(COMMAND_EQUIVALENTS) & set(tree.list_children(""))


def test_root_help_lists_every_visible_command_once() -> None:
    assert sorted(name for names in tree.SECTIONS.values() for name in names) == sorted(
        command_group.summarize_children("")
    )


def test_pacemaker_commands_and_options_have_their_own_sections() -> None:
    common, pacemaker = ({name for name, _ in rows} for _, rows in command_group.load_path("group").describe().commands)
    assert "move" in common - pacemaker and "ban" in pacemaker - common
    page = command_group.load_path("resource edit").describe()
    assert "--meta NAME=VALUE" in dict(page.pacemaker_options).keys() - dict(page.options).keys()


def test_help_of_groups_imports_no_command() -> None:
    code = "import sys\nfrom hbcore.cli.hbctl import main\nmain(['-h'])\nmain(['group', '-h'])\nprint(*sys.modules)"
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    modules = {f"hbcore.cli.{definition.partition(':')[0]}" for definition in tree.COMMANDS.values()}
    assert {"unpin", "hbcore.cli.tree"} <= set(result.stdout.split()) and not modules & set(result.stdout.split())


def test_help_command_option_and_bare_noun_show_the_same_help(run: Run) -> None:
    text = run("lb --help")[1]
    assert "drain" in text and run("help lb") == (0, text, "")
    assert run("lb") == run("--host node1 lb") == (2, "", text)
    assert run("help group move") == run("group move -h") != run("help group")
    assert run("help group mvoe")[0] == 2


def test_version_is_a_command_and_an_option(run: Run) -> None:
    assert run("version") == run("--version") == (0, f"hbctl {__version__}\n", "")
    assert json.loads(run("version --json")[1]) == {"version": __version__}


@pytest.mark.parametrize(
    ("line", "meant"),
    [
        ("move web", "group move"),
        ("node move", "group move"),
        ("nodes", "node list"),
        ("groups", "group list"),
        ("list groups", "group list"),
        ("add node", "node add"),
        ("start", "cluster start or group start"),
        ("group delete web", "group remove"),
        ("group unmanage web", "maintenance"),
        ("group mvoe", "group move"),
        ("stauts", "status"),
        ("node standby", "standby"),
        ("node unstandby", "online"),
        ("group maintenance web on", "maintenance"),
        ("group clear", "group unpin"),
        ("check", "group check or resource check or config check"),
    ],
)
def test_unknown_command_suggests_one_from_the_whole_tree(run: Run, line: str, meant: str) -> None:
    code, output, error = run(line)
    assert (code, output) == (2, "") and error.endswith(f" mean {meant}?\n") and error.count("\n") == 1


@pytest.mark.parametrize(
    ("line", "code"),
    [("frob", 2), ("group", 2), ("group move", 2), ("status -x", 2), ("health -x", 3), ("-x health", 3)],
)
def test_usage_error_is_json_on_request(run: Run, line: str, code: int) -> None:
    status, output, error = run(f"{line} --json")
    assert (status, json.loads(output)["error"]["code"], error) == (code, "usage-error", "")
    assert run(line)[:2] == (code, "")


def test_usage_error_of_click_is_translated(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_LANG", "zh")
    assert run("group move")[2].startswith("hbctl: 缺少参数")
    source = "".join(path.read_text() for path in Path(click.__file__).parent.glob("*.py"))
    texts = [text for code, text in CATALOG.items() if code.startswith("click-")]
    assert texts and [text for text in texts if json.dumps(text) not in source] == []


@pytest.mark.parametrize("language", ["en", "zh"])
def test_help_fits_the_terminal(language: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    with i18n.use_language({"HBCORE_LANG": language}):
        pages = [
            format_page(command_group.load_path(path).describe()._replace(examples=[])) for path in ("", "group move")
        ]
    assert max(display_width(line) for page in pages for line in page.splitlines()) in range(70, 80)


def test_reference_is_current() -> None:
    assert hbctl_reference.PAGE.read_text() == hbctl_reference.render_page(), "python -m tests.tools.hbctl_reference"
