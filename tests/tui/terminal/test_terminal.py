"""The hbtui process, in a pty and without a terminal, judged by its raw output and exit status.

Covers startup and exit, job control, signals, stale data, pipes, NO_COLOR and escape sequence injection.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import termios
import time
import tty

import pytest

from tests.support.tui.terminal import CURSOR_QUERY, HBTUI, Terminal, fake_node

pytestmark = pytest.mark.system

ALT_ON, ALT_OFF = b"\x1b[?1049h", b"\x1b[?1049l"
MOUSE_OFF = b"\x1b[?1003l"
CLIPBOARD = b"\x1b]52;"


def test_ctrl_z_suspends_and_fg_resumes() -> None:
    # job control needs a controlling terminal
    shell = ["setsid", "--ctty", "--wait", "bash", "--norc", "--noprofile", "-i"]
    with fake_node() as (socket, _), Terminal(program=shell, PS1="shell> ") as terminal:
        terminal.until(b"shell> ")
        terminal.type(f"{shlex.join(HBTUI)} {socket}\n")
        terminal.until(b"HEALTHY")
        terminal.type("\x1a")
        terminal.until(b"Stopped")
        assert terminal.out.rindex(ALT_OFF) > terminal.out.rindex(ALT_ON)
        mark = len(terminal.out)
        terminal.type("echo $((6 * 7))\n")
        terminal.until(b"42", after=mark)
        # Not `set -b`: bash then reports the stop from its signal handler, which races with the shell itself.
        terminal.type("bg; until [[ $(jobs -s) ]]; do sleep 0.05; done; echo stopped $((6 * 8))\n")
        terminal.until(b"stopped 48", after=mark)
        assert ALT_ON not in terminal.out[mark:]
        terminal.type("fg\n")
        terminal.until(ALT_ON, after=mark)
        terminal.until(b"httpd", after=mark)
        terminal.type("q")
        terminal.until(b"shell> ", after=terminal.out.rindex(ALT_ON))
        terminal.type("exit\n")
        assert terminal.wait_exit() == 0


def test_quit_restores_the_terminal_after_an_unexpected_sigcont() -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"httpd")
        mark = len(terminal.out)
        terminal.process.send_signal(signal.SIGCONT)
        terminal.until(ALT_ON, after=mark)
        terminal.until(b"httpd", after=terminal.out.rindex(ALT_ON))
        terminal.type("q")
        assert terminal.wait_exit() == 0
        assert termios.tcgetattr(terminal.master)[tty.LFLAG] & termios.ECHO


def test_ctrl_z_without_a_shell_does_not_suspend() -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"HEALTHY")
        terminal.type("\x1a")
        terminal.until(b"Cannot suspend")
        terminal.type("q")
        assert terminal.wait_exit() == 0


def test_starts_renders_and_restores_the_terminal_on_quit() -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"httpd")
        terminal.until(b"HEALTHY")
        assert ALT_ON in terminal.out
        terminal.type("q")
        assert terminal.wait_exit() == 0
        assert ALT_OFF in terminal.out and MOUSE_OFF in terminal.out


def test_key_confirms_a_plan_only_after_the_terminal_has_displayed_it() -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:

        def wait_until_drawn(text: bytes) -> None:
            """Wait until `text` has been written, followed by a cursor position query."""
            terminal.until(text, after=before)
            terminal.until(CURSOR_QUERY, after=terminal.out.index(text, before))

        def press_until(key: str, text: bytes) -> None:
            """Repeat `key` until `text` appears. The TUI drops keys while a cursor position query is pending."""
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
        wait_until_drawn(b"Apply")
        terminal.type("yy")
        press_until("c", CLIPBOARD)  # keys are handled in order, so the earlier ones have been dropped or applied
        assert b"Done after" not in terminal.out and b"Running" not in terminal.out
        assert b"DEGRADED" not in terminal.out
        # On the dashboard, `y` is the Copy key, so a repeated press can replace the completion message before it is
        # drawn. The cluster's health remains visible.
        press_until("y", b"DEGRADED")
        terminal.until(b"DEGRADED")


def test_exits_when_its_terminal_is_closed() -> None:
    """No SIGHUP arrives, since the pty is not the controlling terminal, as after a killed tmux or lost session."""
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
def test_terminal_is_restored_on_sigterm_and_sighup(number: signal.Signals) -> None:
    with fake_node() as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"httpd")
        before = len(terminal.out)
        terminal.process.send_signal(number)
        assert terminal.wait_exit() == 128 + number
        assert ALT_OFF in terminal.out[before:] and MOUSE_OFF in terminal.out[before:]


def test_data_turns_stale_while_the_daemon_is_stopped_and_then_recovers() -> None:
    with fake_node() as (socket, process), Terminal(str(socket)) as terminal:
        terminal.until(b"httpd")
        process.send_signal(signal.SIGSTOP)
        mark = len(terminal.out)
        terminal.until(re.compile(rb"live [12]\."), after=mark)
        terminal.until(re.compile(rb"UNKNOWN.*stale \d", re.DOTALL), after=mark)
        mark = len(terminal.out)
        process.send_signal(signal.SIGCONT)
        terminal.until(b"HEALTHY", after=mark)


def test_no_color_is_honored() -> None:
    with fake_node("troubled") as (socket, _), Terminal(str(socket), NO_COLOR="1", COLORTERM="truecolor") as terminal:
        terminal.until(b"httpd")
        terminal.until(b"CRITICAL")
        terminal.type("2")
        terminal.read(0.5)
        assert b"38;2;" not in terminal.out and b"48;2;" not in terminal.out and b"38;5;" not in terminal.out
        terminal.type("q")
        assert terminal.wait_exit() == 0


def test_node_cannot_inject_escape_sequences() -> None:
    with fake_node("hostile") as (socket, _), Terminal(str(socket)) as terminal:
        terminal.until(b"[/x]")
        for key in ("\t", "\r", "2", "3", "4", "7", "6", "!", "1", "s"):
            terminal.type(key)
            terminal.read(0.3)
        assert b"\x1b]0;owned" not in terminal.out and b"\x9b2J" not in terminal.out
        assert b"\xc2\x9b" not in terminal.out
        terminal.process.terminate()
        assert terminal.wait_exit() == 128 + signal.SIGTERM


def run_piped(*arguments: str, **env: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*HBTUI, *arguments],
        check=False,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=60,
        env={**os.environ, **env},
    )


def test_without_a_terminal_prints_status_and_exit_code_reflects_health() -> None:
    with fake_node() as (socket, _):
        result = run_piped(str(socket))
        assert result.returncode == 0, result.stderr
        for expected in ("Cluster web: HEALTHY", "node2", "started", "weak key", "joined the cluster"):
            assert expected in result.stdout, expected
        assert "\x1b" not in result.stdout
        result = run_piped("--json", str(socket))
        assert json.loads(result.stdout)["cluster"] == "web" and result.returncode == 0
    with fake_node("troubled") as (socket, _):
        assert run_piped("--once", str(socket)).returncode == 2
        assert "Cluster web: CRITICAL" in run_piped(str(socket.with_name("none")), str(socket)).stdout, (
            "must fall back to the next target"
        )
    result = run_piped(str(socket))
    assert result.returncode == 2
    assert str(socket) in result.stderr and "Traceback" not in result.stderr


def test_a_dumb_terminal_is_refused_with_a_hint() -> None:
    with Terminal("nowhere/hbcore.sock", TERM="dumb") as terminal:
        assert terminal.wait_exit() == 2
        assert b"--once" in terminal.out and b"\x1b" not in terminal.out


def test_non_interactive_use_reports_usage_and_does_not_import_textual() -> None:
    result = run_piped("--demo", "earthquake")
    assert result.returncode == 2 and "failover" in result.stderr
    result = run_piped("--demo", "--engine", "pacemaker", "--once")
    assert result.returncode == 2 and "--once" in result.stderr
    result = run_piped("--help")
    assert result.returncode == 0 and "Exit status" in result.stdout
    code = "import sys; sys.argv = ['hbtui', '--once', '/nowhere/x.sock']; import hbtui.__main__ as m; m.main(); "
    code += "print([m for m in sys.modules if m.split('.')[0] in ('textual', 'paramiko')])"
    result = subprocess.run([sys.executable, "-c", code], check=False, capture_output=True, text=True, timeout=60)
    assert result.stdout.strip() == "[]", result.stdout
