"""Run hbtui in a private tmux server, send it keys, and read its screen as text.

The server is stopped when the `with` block ends. Its only command has a time limit, so it also exits on its own if the
test process is killed with SIGKILL.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.support.tui.pilot import NARROW, WIDE

__all__ = ["NARROW", "WIDE", "Header", "Tmux", "parse_header"]

MAX_RUNTIME_S = 240  # ends the TUI if the test process is no longer there to do so
KEY_PAUSE_S, KEY_RETRY_S = 0.3, 1.5  # the pause after pressing keys, and the initial wait before a retry
TIMEOUT_S = 60.0
POLL_S = 0.03
DIALOG_CORNER = "┏"
_HEADER = re.compile(r"(?:local|ssh) (?P<node>\S+) │ (?P<phase>live|stale)(?: (?P<age>[\d.]+) s)? ")


class Header:
    """The data source shown in the TUI's top line.

    Attributes:
        node: The node that the status comes from.
        phase: "live" or "stale".
        age: The age of the status in seconds; 0 if none is shown.
    """

    def __init__(self, node: str, phase: str, age: float) -> None:
        self.node, self.phase, self.age = node, phase, age


def parse_header(screen: str) -> Header | None:
    match = _HEADER.search(screen.partition("\n")[0])
    return Header(match["node"], match["phase"], float(match["age"] or 0)) if match else None


class Tmux:
    """A tmux session that runs hbtui while the context is open.

    Args:
        targets: The arguments for hbtui.
        size: The terminal size as (columns, rows).
        python: The interpreter that runs hbtui.
        language: The value of HBCORE_LANG.
        program: A command to run instead of `python -m hbtui`.
        max_runtime_s: The time after which the command is terminated.
    """

    def __init__(
        self,
        targets: Sequence[str],
        size: tuple[int, int] = WIDE,
        python: str = sys.executable,
        language: str = "en",
        program: Sequence[str] = (),
        max_runtime_s: int = MAX_RUNTIME_S,
    ) -> None:
        self.command = ["timeout", "--foreground", str(max_runtime_s), *(program or (python, "-m", "hbtui")), *targets]
        self.size = size
        self.language = language
        self.key_count = 0  # including retries
        self.started = time.monotonic()

    def __enter__(self) -> Self:
        self.temp_dir = tempfile.TemporaryDirectory()
        width, height = map(str, self.size)
        env = {k: v for k, v in os.environ.items() if k not in ("TMUX", "NO_COLOR", "HBTUI_GLYPHS")}
        env |= {"LC_ALL": "C.UTF-8", "HBCORE_LANG": self.language, "COLORTERM": "truecolor", "PYTHONPATH": os.getcwd()}
        self._tmux("-f", "/dev/null", "new-session", "-d", "-x", width, "-y", height, *self.command, env=env)
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        subprocess.run([*self._tmux_argv, "kill-server"], check=False, capture_output=True, timeout=60)
        self.temp_dir.cleanup()

    @property
    def _tmux_argv(self) -> list[str]:
        return ["tmux", "-u", "-S", str(Path(self.temp_dir.name) / "s")]

    def _tmux(self, *arguments: str, env: dict[str, str] | None = None) -> str:
        result = subprocess.run(
            [*self._tmux_argv, *arguments], check=False, capture_output=True, text=True, timeout=60, env=env
        )
        assert result.returncode == 0, f"tmux {arguments[0]}: {result.stderr}"
        return result.stdout

    @property
    def pid(self) -> int:
        """PID of the process that tmux started."""
        return int(self._tmux("display-message", "-p", "#{pane_pid}"))

    def screen(self, colors: bool = False) -> str:
        return self._tmux("capture-pane", "-p", *(["-e", "-N"] if colors else []))

    def press(self, *keys: str) -> None:
        """Send keys once, by tmux's names: s, Escape, Down.

        The TUI drops keys until the terminal has acknowledged a new plan or the closing of a dialog or page, which is
        some time after the change is visible. Send the first key after such a change with `press_until`.
        """
        self.key_count += len(keys)
        self._tmux("send-keys", *keys)

    def until(self, condition: Callable[[str], bool], seconds: float = TIMEOUT_S) -> float:
        """Wait for a condition on the screen's text and return the elapsed seconds. On timeout, fail with that text."""
        started = time.monotonic()
        while True:
            screen = self.screen()
            if condition(screen):
                return time.monotonic() - started
            assert time.monotonic() - started < seconds, f"not within {seconds} s:\n{screen}"
            time.sleep(POLL_S)

    def shows(self, *texts: str, seconds: float = TIMEOUT_S) -> float:
        return self.until(lambda screen: all(text in screen for text in texts), seconds)

    def hides(self, text: str, seconds: float = TIMEOUT_S) -> float:
        return self.until(lambda screen: text not in screen, seconds)

    # -- Dialogs -------------------------------------------------------------------------------------------------------

    def open_plan(self, pane: str, key: str, title: str, rows: int = 8) -> str:
        """Press `key` on successive rows of `pane` until the plan named `title` opens, and return the screen.

        The rows are tried twice, because the TUI may still have been dropping keys during the first pass.
        """
        for row in [*range(rows)] * 2:
            self.press_until((pane, "g", *["Down"] * row, key), lambda screen: DIALOG_CORNER in screen)
            if f"━ {title} " in self.screen():
                self.until(lambda screen: any(word in screen for word in ("command  ", "Request failed")))
                return self.screen()
            self.close_dialog()
        raise AssertionError(f"no row offers {title}:\n{self.screen()}")

    def type_name(self, name: str) -> None:
        """Enter the name that a dialog requires as confirmation, and leave the field with Enter."""
        prompt, filled = f"Type {name} ", re.compile(rf"┃ +{re.escape(name)} +┃")
        self.shows(prompt)
        # Clear the field first: it may hold part of an earlier attempt, or repeats of the keys that opened the dialog.
        self.press_until(("End", "C-u", *name), lambda screen: prompt not in screen and bool(filled.search(screen)))
        self.press("Enter")
        self.hides(" Enter next ")

    def confirm(self, seconds: float = TIMEOUT_S) -> float:
        """Apply the displayed plan, wait until it is done, close the dialog, and return when `y` was pressed."""
        self.shows("y Apply")
        pressed_at = time.monotonic()
        self.press_until("y", lambda screen: "y Apply" not in screen)
        self.until(lambda screen: "Done after" in screen or "applied on all nodes" in screen, seconds)
        self.close_dialog()
        return pressed_at

    def close_dialog(self) -> None:
        self.press_until("Escape", lambda screen: DIALOG_CORNER not in screen)

    def press_until(
        self, keys: str | tuple[str, ...], condition: Callable[[str], bool], seconds: float = TIMEOUT_S
    ) -> None:
        """Repeat the keys until `condition(screen)` is true. The TUI drops keys while a dialog opens or closes.

        The pause doubles after each attempt, so that keys do not pile up in a TUI that is short of CPU time.
        """
        sequence = (keys,) if isinstance(keys, str) else keys
        deadline, pause = time.monotonic() + seconds, KEY_RETRY_S
        while not condition(screen := self.screen()):
            assert time.monotonic() < deadline, f"not within {seconds} s:\n{screen}"
            self.press(*sequence)
            time.sleep(KEY_PAUSE_S)
            retry_at, pause = min(deadline, time.monotonic() + pause), 2 * pause
            while time.monotonic() < retry_at and not condition(self.screen()):
                time.sleep(POLL_S)
