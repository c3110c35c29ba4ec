"""Test logins that need a prompt, with hbctl and the TUI in a pseudo terminal and a real sshd.

They use a key's passphrase, because a password needs a system account. ssh asks for both in the same way.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.api.sshd import TIMEOUT_S, SshNode, place
from tests.support.cluster.queries import until
from tests.support.tui.terminal import Terminal

__all__ = ["place"]  # fixtures

pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ps", "setpriv")

PROMPT = b"Enter passphrase"
# ssh asks on the controlling terminal, which a session leader acquires by opening it.
WITH_TTY = ["sh", "-c", 'exec "$@" <>"$(tty)"', "sh", sys.executable, "-m"]


@pytest.fixture
def node(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> Iterator[SshNode]:
    """Yield a node whose only authorized key has the passphrase "secret"."""
    subprocess.run(["ssh-keygen", "-q", "-p", "-P", "", "-N", "secret", "-f", str(place.dir / "key")], check=True)
    monkeypatch.setenv("TMPDIR", str(place.dir))
    yield place
    assert not list(place.dir.glob("hbtui-ssh-*"))
    until(lambda: not _is_mentioned_by_process(place.dir / "hbtui-ssh-"), TIMEOUT_S, 0.05)


def _is_mentioned_by_process(path: Path) -> bool:
    return str(path) in subprocess.run(["ps", "-ewwo", "args"], capture_output=True, text=True, check=True).stdout


def _start_hbctl() -> Terminal:
    return Terminal("hbcore.cli.hbctl", "--host", "node1", "standby", "node2", "--yes", program=WITH_TTY)


@pytest.mark.parametrize("way", ["", "ssh"])
def test_hbctl_asks_once_for_the_passphrase(node: SshNode, monkeypatch: pytest.MonkeyPatch, way: str) -> None:
    monkeypatch.setenv("HBCORE_SSH", way)
    with _start_hbctl() as terminal:
        terminal.until(PROMPT)
        terminal.type("secret\n")
        assert terminal.wait_exit() == 0
    assert terminal.out.count(PROMPT) == 1 and node.cluster.actions[0].verb == "standby"


@pytest.mark.parametrize("way", ["", "ssh"])
def test_changed_host_key_leads_to_no_prompt(node: SshNode, monkeypatch: pytest.MonkeyPatch, way: str) -> None:
    monkeypatch.setenv("HBCORE_SSH", way)
    node.trust_host_key(node.dir / "key.pub")
    with _start_hbctl() as terminal:
        assert terminal.wait_exit() != 0
    assert b"Logging in" not in terminal.out


def test_jump_host_is_not_prompted_for_without_a_terminal(node: SshNode) -> None:
    """Without BatchMode, the jump host's ssh would run the askpass program, or else answer with empty passwords."""
    node.write_ssh_config(f"  ProxyJump 127.0.0.2:{node.port}")
    askpass = node.dir / "askpass"
    askpass.write_text(f"#!/bin/sh\ntouch {node.dir}/asked\n")
    askpass.chmod(0o755)
    environment = ["env", f"SSH_ASKPASS={askpass}", "SSH_ASKPASS_REQUIRE=force"]
    argv = [*environment, sys.executable, "-m", "hbcore.cli.hbctl", "--host", "node1", "status"]
    result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT_S, check=False)
    assert result.returncode == 4 and not (node.dir / "asked").exists()


def test_tui_survives_a_canceled_prompt_and_asks_again_on_request(node: SshNode) -> None:
    with Terminal("hbtui", "node1", program=WITH_TTY, size=(120, 30)) as terminal:
        terminal.until(PROMPT)
        terminal.type("\x03\n")  # ssh notices a signal that precedes its read only after the line
        terminal.until(b"authentication")
        offset = len(terminal.out)
        terminal.type("\x12")  # Ctrl+R
        terminal.until(PROMPT, after=offset)
        terminal.type("secret\n")
        terminal.until(b"httpd", after=offset)
        terminal.type("q")
        assert terminal.wait_exit() == 0
