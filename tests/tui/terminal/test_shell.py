"""The shell on a node, and the user's own commands: their lines in hbtui.conf, and their runs through a real sshd."""

from __future__ import annotations

import asyncio
import os
import pwd
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbtui import settings
from hbtui.terminal.foreground import run_in_foreground
from hbtui.user_commands import parse_command
from screens.app import HbApp
from tests.support.api.sshd import SshNode, place
from tests.support.paths import ROOT
from tests.support.tui.pilot import WIDE, running_tui
from tests.support.tui.terminal import CURSOR_QUERY, HBTUI, Terminal

__all__ = ["place"]

HOSTILE_NAME = "a; touch $(x) 'b'"
ALT_ON = b"\x1b[?1049h"


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    settings.default_path().parent.mkdir()
    return settings.default_path()


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("command f5 Top", "write: command KEY LABEL PROGRAM"),
        ("command f5 Top sh -c 'top", "quotation mark is not closed"),
        ("command f5 Top ps | less", "| has no effect"),
        ("command f5 Top ping {nod}", "did you mean {node}?"),
        ("command f5 Top echo '\x1b[2J'", "U+001B"),
        ("comand f5 Top top", "did you mean command?"),
    ],
)
def test_invalid_command_is_reported_with_its_line(path: Path, line: str, error: str) -> None:
    path.write_text(f"command f6 'My top' awk '{{print}} #' a#b  # comment\n{line}\n")
    loaded = settings.load(path)
    assert [(command.label, command.argv) for command in loaded.commands] == [("My top", ("awk", "{print} #", "a#b"))]
    (reported,) = loaded.errors
    assert reported.startswith(f"{path}:2: ") and error in reported


@pytest.mark.parametrize("name", [HOSTILE_NAME, "-oProxyCommand=x", "two words", "*"])
def test_name_that_a_shell_could_interpret_replaces_no_placeholder(name: str) -> None:
    command = parse_command(["command", "x", "Show", "watch", "--title={group}", "{print}"], "")
    assert command.expand({"group": "数据库@1"}) == ["watch", "--title=数据库@1", "{print}"]
    with pytest.raises(ControlError, match="HBCORE_GROUP"):
        command.expand({"group": name})


async def test_command_takes_no_key_from_another_action(path: Path) -> None:
    keys = ("m", "j", "ctrl+foo", "&", "ampersand", "enter")
    lines = [f"command {key} Mine{number} echo {{group}}\n" for number, key in enumerate(keys, 1)]
    await asyncio.to_thread(path.write_text, "".join(lines))
    async with running_tui(WIDE) as tui:
        tui.app.reload_settings()
        errors = tui.app.reload_settings().errors
        assert [action.keys for action in tui.app.all_actions if action.section == "commands"] == [
            *("", "", "", "ampersand", "", "")
        ]
        expected = ("m is the key of Move", "j is the key of Cursor", "is not a key", "the key of Mine4", "enter is")
        assert all(text in error for text, error in zip(expected, errors, strict=True))
        await tui.select("group:192.168.100.100")
        await tui.press("space")
        await tui.shows("Mine1", "echo '{group}'")


def test_documented_commands_are_valid(path: Path) -> None:
    page = (ROOT / "docs/reference/tui.md").read_text()
    path.write_text("".join(f"{line}\n" for line in page.splitlines() if line.startswith(("command ", "node-command"))))
    loaded = HbApp().load_settings()
    assert loaded.commands and not loaded.errors


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change its user")
def test_under_sudo_a_program_runs_as_the_caller(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_UID", str(pwd.getpwnam("nobody").pw_uid))
    assert run_in_foreground(["sh", "-c", 'test "$(id -un) $USER" = "nobody nobody"'], {}) == 0


@pytest.fixture
def terminal(place: SshNode, path: Path) -> Iterator[Terminal]:
    """The TUI, connected over SSH to a node whose only group has a hostile name."""
    status = place.cluster.current_status
    place.cluster.current_status = replace(status, groups=[replace(status.groups[0], title=HOSTILE_NAME)])
    path.write_text(
        """node-command x Show sh -c 'printf "<%s>" "$HBCORE_GROUP" "$1" "${SSH_TTY:+remote}"' - "it's {node}"\n"""
        "command z Missing /no/such/program\n"
    )
    with Terminal("node1", size=WIDE, program=["setsid", "--ctty", "--wait", *HBTUI]) as terminal:
        terminal.until(b"a; touch")
        yield terminal
        terminal.type("q")
        assert terminal.wait_exit() == 0


def await_return(terminal: Terminal, keys: str) -> None:
    """Type the keys that end a program, and wait until the TUI accepts keys again."""
    mark = len(terminal.out)
    terminal.type(keys)
    terminal.until(ALT_ON, after=mark)
    terminal.until(CURSOR_QUERY, after=mark)
    terminal.answer_cursor_queries()


@pytest.mark.system
@pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ssh-agent", "ps", "setpriv")
def test_shell_and_commands_use_the_login_and_return_to_the_tui(terminal: Terminal) -> None:
    terminal.type("$")
    terminal.until(b"Opening a shell on node1")
    terminal.type("echo ${SSH_TTY:+$((6 * 7))} there\n")
    terminal.until(b"42 there")
    await_return(terminal, "exit 3\n")

    terminal.type("\tx")
    terminal.until(f"<{HOSTILE_NAME}><it's node1.xiaofei.com><remote>".encode())
    terminal.until(b"Press Enter")
    await_return(terminal, "\n")

    await_return(terminal, "z")
    terminal.until(b"Cannot run /no/such/program")
