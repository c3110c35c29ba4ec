"""Test hbctl's shell completion against a real control socket, both directly and in bash, zsh and fish."""

from __future__ import annotations

import os
import re
import socket
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.cli import candidates, completion, tree
from tests.support.api.hbctl import NODE1, ServerThread, runtime, served
from tests.support.tui.tmux import Tmux

__all__ = ["runtime", "served"]  # fixtures
SHELLS = {
    "bash": (["bash", "--norc", "--noprofile", "-i"], "source ~/_hbctl"),
    "zsh": (["zsh", "-f", "-i"], "fpath=($HOME $fpath); autoload -U compinit; compinit -u -D"),
    "fish": (["fish", "--no-config", "-i"], "source ~/_hbctl"),
}


Complete = Callable[[str], list[str]]


@pytest.fixture
def ask(served: ServerThread, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Complete:
    """Complete a line as bash does, whose words are also split at ":" and "="."""
    monkeypatch.setenv("HBCORE_RUNTIME", str(served.runtime))
    monkeypatch.setattr(candidates, "TIMEOUT_S", 60)

    def complete(line: str) -> list[str]:
        words = re.findall(r"[:=]+|[^ :=]+|(?<= )$", line)
        monkeypatch.setenv("COMP_WORDS", "\n".join(words))
        monkeypatch.setenv("COMP_CWORD", str(len(words) - 1))
        assert completion.run_instruction("bash_complete") == 0
        return [candidate.removeprefix("plain,") for candidate in capsys.readouterr().out.split()]

    return complete


def test_commands_options_and_values_are_completed(ask: Complete) -> None:
    assert ask("hbctl st") == ["status", "standby"]
    assert ask("hbctl --json maintenance ") == ["on", "off"]
    assert ask("hbctl group move --wa") == ["--wait"]
    assert ask("hbctl group move --wait --wa") == [], "an option is offered only once"
    assert ask("hbctl lb add s --forward=m") == ["masq"]
    assert ask("hbctl lb add s --forward=") == ["gate", "masq", "ipip"]
    assert ask("hbctl agent list --class sy") == ["systemd"]
    assert ask("hbctl standby node1") == [NODE1]
    assert NODE1 in ask("hbctl group move 192.168.100.100 ")
    assert ask("hbctl --host else.where standby node1") == [], "local node names do not apply to another cluster"
    assert ask("hbctl config check /et") == ["file,/et"]
    assert ask("hbctl doctor --config /et") == ["dir,/et"]
    assert ask("hbctl frob x") == []


def test_group_and_resource_names_come_from_the_cluster(served: ServerThread, ask: Complete) -> None:
    groups = [group.name for group in served.cluster.current_status.groups]
    assert groups and ask("hbctl group stop ") == groups
    assert "httpd" in ask("hbctl resource logs ")
    assert ask("hbctl group add ") == [], "existing names are not offered for a new group"


def test_names_with_shell_metacharacters_are_not_offered(served: ServerThread, ask: Complete) -> None:
    status = served.cluster.current_status
    groups = [replace(status.groups[0], name=name) for name in ("$(reboot)", "a b", "*", "fd00::1")]
    served.cluster.current_status = replace(status, groups=groups)
    assert ask("hbctl group stop ") == ["fd00::1"]
    assert ask("hbctl group stop fd00::") == ["1"]


def test_completion_does_not_wait_for_a_missing_or_silent_daemon(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    assert candidates.query_status() == {}
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(tmp_path / "hbcore.sock"))
        silent.listen()
        assert candidates.query_status() == {}


@pytest.mark.system
def test_every_command_and_its_options_are_completed(ask: Complete) -> None:
    for path in tree.COMMANDS.keys() - tree.HIDDEN:
        assert path.split()[-1] in ask(f"hbctl {path[:-1]}"), path
        assert "--json" in ask(f"hbctl {path} --"), path


@pytest.mark.needs("tmux", "zsh", "fish")
@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_in_a_real_shell(served: ServerThread, tmp_path: Path, shell: str) -> None:
    argv, setup = SHELLS[shell]
    (tmp_path / "_hbctl").write_text(completion.render_script(shell))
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
        tmux.press("C-u", "hbctl lb add s --forward=ma", "Tab")
        tmux.shows("add s --forward=masq")
