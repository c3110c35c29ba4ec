"""hbtui inside a tmux of its own: keys go in, the screen comes out as a person would read it.

Owns one private tmux server with one session. Invariant: the server ends with the `with`, and by itself soon after a
kill -9 of the tests, since its only command has a time limit. Must not know hbtui's insides.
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

MAX_RUNTIME_S = 240  # of the window's process, should nobody be left to end it
KEY_PAUSE_S, KEY_RETRY_S = 0.3, 1.5  # a person's pace, and when a person presses the same key again
TIMEOUT_S = 60.0
POLL_S = 0.03
DIALOG_CORNER = "┏"
_HEADER = re.compile(r"(?:local|ssh) (?P<node>\S+) │ (?P<phase>live|stale)(?: (?P<age>[\d.]+) s)? ")


class Header:
    """What the top line says of the data: whose, whether live, how old in seconds: 0 where it does not say."""

    def __init__(self, node: str, phase: str, age: float) -> None:
        self.node, self.phase, self.age = node, phase, age


def parse_header(screen: str) -> Header | None:
    match = _HEADER.search(screen.partition("\n")[0])
    return Header(match["node"], match["phase"], float(match["age"] or 0)) if match else None


class Tmux:
    """`targets`: arguments of hbtui. `python`: which interpreter runs it. `language`: of the window, as HBCORE_LANG.
    `program`: the command to run instead of `python -m hbtui`. `life_s`: its time limit in seconds.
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
        self.key_count = 0  # that were pressed, also those that had to be pressed again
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
        some time after the change is visible. Send the first key after such a change with `insist`.
        """
        self.key_count += len(keys)
        self._tmux("send-keys", *keys)

    def until(self, condition: Callable[[str], bool], seconds: float = TIMEOUT_S) -> float:
        """Seconds it took; fails with the screen where it never came."""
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

    # the window's dialogs

    def open_plan(self, pane: str, key: str, title: str, rows: int = 8) -> str:
        """Opens the plan called `title` with `key`, walking down `pane` as a person would; the dialog.

        Twice, where need be: the way to a row may have begun while the window still dropped keys.
        """
        for row in [*range(rows)] * 2:
            self.press_until((pane, "g", *["Down"] * row, key), lambda screen: DIALOG_CORNER in screen)
            if f"━ {title} " in self.screen():
                self.until(lambda screen: any(word in screen for word in ("command  ", "could not")))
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
        """Applies the plan on the screen and waits until it settled; the time `y` was pressed."""
        self.shows("y Apply")
        pressed_at = time.monotonic()
        self.press_until("y", lambda screen: "y Apply" not in screen)
        self.shows("Done after", seconds=seconds)
        self.close_dialog()
        return pressed_at

    def close_dialog(self) -> None:
        self.press_until("Escape", lambda screen: DIALOG_CORNER not in screen)

    def press_until(
        self, keys: str | tuple[str, ...], condition: Callable[[str], bool], seconds: float = TIMEOUT_S
    ) -> None:
        """Press the keys until `done(screen)`: the TUI drops keys that are typed while a dialog opens or closes.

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
