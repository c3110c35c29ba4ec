"""Test hbctl's shell completion against a real control socket, both directly and in bash, zsh and fish."""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hbcore.cli import completion
from hbcore.cli.parser import build_parser
from tests.support.api.hbctl import NODE1, ServerThread, runtime, served
from tests.support.paths import ROOT
from tests.support.tui.tmux import Tmux

__all__ = ["runtime", "served"]  # fixtures
FILES = ROOT / "hbcore/cli/files"
SHELLS = {
    "bash": (["bash", "--norc", "--noprofile", "-i"], f"source {FILES}/hbctl.bash"),
    "zsh": (["zsh", "-f", "-i"], "fpath=($HOME $fpath); autoload -U compinit; compinit -u -D"),
    "fish": (["fish", "--no-config", "-i"], f"source {FILES}/hbctl.fish"),
}


Complete = Callable[[str], tuple[int, list[str]]]


@pytest.fixture
def ask(served: ServerThread, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Complete:
    monkeypatch.setenv("HBCORE_RUNTIME", str(served.runtime))
    monkeypatch.setattr(completion, "TIMEOUT_S", 60)

    def complete(line: str) -> tuple[int, list[str]]:
        monkeypatch.setenv(completion.LINE_ENV_VAR, line)
        return completion.main(), [candidate.partition("\t")[0] for candidate in capsys.readouterr().out.splitlines()]

    return complete


def test_commands_options_and_values_are_completed(ask: Complete) -> None:
    assert ask("hbctl sta") == (0, ["status", "standby"])
    assert ask("hbctl --json maintenance ") == (0, ["on", "off"])
    assert ask("hbctl group move --wa") == (0, ["--wait"])
    assert ask("hbctl group move --wait --wa") == (0, []), "an option is offered only once"
    assert ask("hbctl lvs add s --forward=m") == (0, ["--forward=masq"])
    assert ask("hbctl agents --class sy") == (0, ["systemd"])
    assert ask("hbctl standby node1") == (0, [NODE1])
    assert NODE1 in ask("hbctl group move 192.168.100.100 ")[1]
    assert ask("hbctl --host else.where standby node1") == (0, []), "local node names do not apply to another cluster"
    assert ask("hbctl check /et")[0] == completion.EXIT_COMPLETE_PATH
    assert ask("hbctl frob ")[0] == 0


def test_group_and_resource_names_come_from_the_cluster(served: ServerThread, ask: Complete) -> None:
    groups = [group.name for group in served.cluster.current_status.groups]
    assert groups and ask("hbctl group stop ") == (0, groups)
    assert "httpd" in ask("hbctl output ")[1]
    assert ask("hbctl group add ") == (0, []), "existing names are not offered for a new group"


def test_completion_does_not_wait_for_a_missing_or_silent_daemon(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    assert completion.query_status() == {}
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(tmp_path / "hbcore.sock"))
        silent.listen()
        assert completion.query_status() == {}


def command_lines(parser: object, prefix: str = "hbctl") -> Iterator[str]:
    """Yield the command line of every subcommand, followed by a space."""
    for action in parser._actions:  # type: ignore[attr-defined]
        if isinstance(action, completion.SubparsersAction):
            for name, command in action.choices.items():
                yield f"{prefix} {name} "
                yield from command_lines(command, f"{prefix} {name}")


@pytest.mark.system
def test_every_command_and_its_options_are_completed(ask: Complete) -> None:
    for line in command_lines(build_parser()):
        prefix, name = line.rstrip().rsplit(" ", 1)
        assert name in ask(f"{prefix} {name[:2]}")[1], line
        assert "--json" in ask(f"{line}--")[1], line


@pytest.mark.needs("tmux", "zsh", "fish")
@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_in_a_real_shell(served: ServerThread, tmp_path: Path, shell: str) -> None:
    argv, setup = SHELLS[shell]
    (tmp_path / "_hbctl").write_text((FILES / "hbctl.zsh").read_text())
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    terminal = Tmux([])
    terminal.command = ["env", f"HBCORE_RUNTIME={served.runtime}", f"HOME={tmp_path}", f"PATH={path}", *argv]
    with terminal as tmux:
        tmux.press(f"{setup}; clear; echo rea''dy", "Enter")
        tmux.until(lambda screen: "ready" in screen.split())
        tmux.press("hbctl stan", "Tab")
        tmux.shows("hbctl standby")
        tmux.press("node1")
        # retry, because completion gives up on a slow daemon
        tmux.press_until("Tab", lambda screen: f"hbctl standby {NODE1}" in screen)
        tmux.press("C-u", "hbctl lvs add s --forward=ma", "Tab")
        tmux.shows("add s --forward=masq")
