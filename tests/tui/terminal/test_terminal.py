"""hbtui in a real terminal (a pty) and without one: start, quit, signals, stale data, pipes, NO_COLOR, injection."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time

import pytest

from tests.support.tui.terminal import CURSOR_QUERY, HBTUI, Terminal, fake_node

pytestmark = pytest.mark.system

ALT_ON, ALT_OFF = b"\x1b[?1049h", b"\x1b[?1049l"
MOUSE_OFF = b"\x1b[?1003l"


def test_ctrl_z_gives_the_terminal_back_to_the_shell_and_fg_returns() -> None:
    shell = ["setsid", "--ctty", "--wait", "bash", "--norc", "--noprofile", "-i"]  # with a terminal for its jobs
    with fake_node() as (socket, _), Terminal(program=shell, PS1="> ") as terminal:
        terminal.until(b"> ")
        terminal.type(f"{shlex.join(HBTUI)} {socket}\n")
        terminal.until(b"live")
        terminal.type("\x1a")
        terminal.until(b"Stopped")
        assert terminal.out.rindex(ALT_OFF) > terminal.out.rindex(ALT_ON)
        mark = len(terminal.out)
        terminal.type("echo $((6 * 7))\n")
        terminal.until(b"42", after=mark)
        terminal.type("fg\n")
        terminal.until(ALT_ON, after=mark)
        terminal.until(b"httpd", after=mark)
        terminal.type("q")
        terminal.until(b"> ", after=terminal.out.rindex(ALT_ON))
        terminal.type("exit\n")
        assert terminal.wait_exit() == 0


def test_ctrl_z_without_a_shell_does_not_freeze_the_window() -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"live")
        terminal.type("\x1a")
        terminal.until(b"No shell waits")
        terminal.type("q")
        assert terminal.wait_exit() == 0


def test_starts_shows_and_quits() -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"httpd")
        terminal.until(b"live")
        assert ALT_ON in terminal.out
        terminal.type("q")
        assert terminal.wait_exit() == 0
        assert ALT_OFF in terminal.out and MOUSE_OFF in terminal.out


def test_a_key_confirms_only_what_the_terminal_had_shown() -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:

        def shown(text: bytes) -> None:
            """On its way to the terminal, and the question behind it."""
            terminal.until(text, after=before)
            terminal.until(CURSOR_QUERY, after=terminal.out.index(text, before))

        def insist(key: str, text: bytes) -> None:
            """As a person would: the window may have asked once more, and dropped the key."""
            end = time.monotonic() + 60
            while text not in terminal.out[before:] and time.monotonic() < end:
                terminal.answer_cursor_queries()
                terminal.type(key)
                pause = time.monotonic() + 0.5
                while time.monotonic() < pause:
                    terminal.read(0.1)

        terminal.until(b"httpd")
        before = len(terminal.out)
        terminal.type("s")
        shown(b"Apply")
        terminal.type("yy")
        insist("o", b"(*) local")
        shown(b"(*) local")
        assert b"Done after" not in terminal.out and b"Running" not in terminal.out
        insist("y", b"Done after")
        terminal.until(b"Done after")


def test_it_ends_when_its_terminal_is_gone() -> None:
    """Not its controlling terminal, so nobody sends SIGHUP: what is left of a killed tmux, or of a lost session."""
    with fake_node() as (socket, _):
        terminal = Terminal(str(socket))
        try:
            terminal.until(b"httpd")
            os.close(terminal.master)
            assert terminal.process.wait(60) == 129
        finally:
            terminal.process.kill()
            terminal.process.wait()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signals_leave_the_terminal_as_it_was(number: signal.Signals) -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"httpd")
        before = len(terminal.out)
        terminal.process.send_signal(number)
        assert terminal.wait_exit() == 128 + number
        assert ALT_OFF in terminal.out[before:] and MOUSE_OFF in terminal.out[before:]


def test_a_stopped_daemon_shows_its_age_and_comes_back() -> None:
    with fake_node() as (socket, process), Terminal(str(socket)) as terminal:
        terminal.until(b"httpd")
        process.send_signal(signal.SIGSTOP)
        mark = len(terminal.out)
        terminal.until(re.compile(rb"live [12]\."), after=mark)
        terminal.until(re.compile(rb"stale \d"), after=mark)
        mark = len(terminal.out)
        process.send_signal(signal.SIGCONT)
        terminal.until(b"live", after=mark)


def test_no_color_is_honoured() -> None:
    with fake_node("troubled") as (socket, _), Terminal(str(socket), NO_COLOR="1", COLORTERM="truecolor") as terminal:
        terminal.until(b"two-way")
        terminal.until(b"CRITICAL")
        terminal.type("2")
        terminal.read(0.5)
        assert b"38;2;" not in terminal.out and b"48;2;" not in terminal.out and b"38;5;" not in terminal.out
        terminal.type("q")
        assert terminal.wait_exit() == 0


def test_a_node_cannot_write_to_the_terminal() -> None:
    with fake_node("hostile") as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"[/x]")
        for key in ("2", "\r", "3", "4", "5", "!", "s"):
            terminal.type(key)
            terminal.read(0.3)
        assert b"\x1b]0;owned" not in terminal.out and b"\x9b2J" not in terminal.out
        assert b"\xc2\x9b" not in terminal.out
        terminal.process.terminate()
        assert terminal.wait_exit() == 128 + signal.SIGTERM


def piped(*arguments: str, **env: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*HBTUI, *arguments], check=False, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60,
        env={**os.environ, **env},
    )  # fmt: skip


def test_without_a_terminal_it_prints_and_exits_by_health() -> None:
    with fake_node() as (socket, _):
        done = piped(str(socket))
        assert done.returncode == 0, done.stderr
        for wanted in ("cluster web", "health OK", "node2", "two-way", "httpd", "H7", "joined the cluster"):
            assert wanted in done.stdout, wanted
        assert "\x1b" not in done.stdout
        done = piped("--json", str(socket))
        assert json.loads(done.stdout)["cluster"] == "web" and done.returncode == 0
    with fake_node("troubled") as (socket, _):
        assert piped("--once", str(socket)).returncode == 2
        assert "health CRITICAL" in piped(str(socket.with_name("none")), str(socket)).stdout, "the next target answers"
    done = piped(str(socket))
    assert done.returncode == 2
    assert str(socket) in done.stderr and "Traceback" not in done.stderr


def test_a_dumb_terminal_is_refused_with_a_hint() -> None:
    with Terminal("nowhere/hbcore.sock", TERM="dumb") as terminal:
        assert terminal.wait_exit() == 2
        assert b"--once" in terminal.out and b"\x1b" not in terminal.out


def test_wrong_use_is_said_without_textual() -> None:
    done = piped("--demo", "earthquake")
    assert done.returncode == 2 and "failover" in done.stderr
    done = piped("--help")
    assert done.returncode == 0 and "Exit status" in done.stdout
    code = "import sys; sys.argv = ['hbtui', '--once', '/nowhere/x.sock']; import hbtui.__main__ as m; m.main(); "
    code += "print([m for m in sys.modules if m.split('.')[0] in ('textual', 'paramiko')])"
    done = subprocess.run([sys.executable, "-c", code], check=False, capture_output=True, text=True, timeout=60)
    assert done.stdout.strip() == "[]", done.stdout
