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

__all__ = ["NARROW", "WIDE", "Header", "Tmux", "header_of"]

LIFE_S = 240  # of the window's process, should nobody be left to end it
INSIST_S, AGAIN_S = 0.3, 1.5  # a person's pace, and when a person presses the same key again
PATIENCE_S = 60.0
POLL_S = 0.03
DIALOG = "┏"
_HEADER = re.compile(r"(?:local|ssh) (?P<node>\S+) │ (?P<phase>live|stale)(?: (?P<age>[\d.]+) s)? ")


class Header:
    """What the top line says of the data: whose, whether live, how old in seconds: 0 where it does not say."""

    def __init__(self, node: str, phase: str, age: float) -> None:
        self.node, self.phase, self.age = node, phase, age


def header_of(screen: str) -> Header | None:
    found = _HEADER.search(screen.partition("\n")[0])
    return Header(found["node"], found["phase"], float(found["age"] or 0)) if found else None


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
        life_s: int = LIFE_S,
    ) -> None:
        self.command = ["timeout", "--foreground", str(life_s), *(program or (python, "-m", "hbtui")), *targets]
        self.size = size
        self.language = language
        self.keys = 0  # that were pressed, also those that had to be pressed again
        self.begun = time.monotonic()

    def __enter__(self) -> Self:
        self.folder = tempfile.TemporaryDirectory()
        width, height = map(str, self.size)
        env = {k: v for k, v in os.environ.items() if k not in ("TMUX", "NO_COLOR", "HBTUI_GLYPHS")}
        env |= {"LC_ALL": "C.UTF-8", "HBCORE_LANG": self.language, "COLORTERM": "truecolor", "PYTHONPATH": os.getcwd()}
        self._tmux("-f", "/dev/null", "new-session", "-d", "-x", width, "-y", height, *self.command, env=env)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        subprocess.run([*self._server, "kill-server"], check=False, capture_output=True, timeout=60)
        self.folder.cleanup()

    @property
    def _server(self) -> list[str]:
        return ["tmux", "-u", "-S", str(Path(self.folder.name) / "s")]

    def _tmux(self, *arguments: str, env: dict[str, str] | None = None) -> str:
        done = subprocess.run(
            [*self._server, *arguments], check=False, capture_output=True, text=True, timeout=60, env=env
        )
        assert done.returncode == 0, f"tmux {arguments[0]}: {done.stderr}"
        return done.stdout

    @property
    def pid(self) -> int:
        """PID of the process that tmux started."""
        return int(self._tmux("display-message", "-p", "#{pane_pid}"))

    def screen(self, colours: bool = False) -> str:
        return self._tmux("capture-pane", "-p", *(["-e", "-N"] if colours else []))

    def press(self, *keys: str) -> None:
        """Send keys once, by tmux's names: s, Escape, Down.

        The TUI drops keys until the terminal has acknowledged a new plan or the closing of a dialog or page, which is
        some time after the change is visible. Send the first key after such a change with `insist`.
        """
        self.keys += len(keys)
        self._tmux("send-keys", *keys)

    def until(self, found: Callable[[str], bool], seconds: float = PATIENCE_S) -> float:
        """Seconds it took; fails with the screen where it never came."""
        begun = time.monotonic()
        while True:
            screen = self.screen()
            if found(screen):
                return time.monotonic() - begun
            assert time.monotonic() - begun < seconds, f"not within {seconds} s:\n{screen}"
            time.sleep(POLL_S)

    def shows(self, *texts: str, seconds: float = PATIENCE_S) -> float:
        return self.until(lambda screen: all(text in screen for text in texts), seconds)

    def hides(self, text: str, seconds: float = PATIENCE_S) -> float:
        return self.until(lambda screen: text not in screen, seconds)

    # the window's dialogs

    def propose(self, pane: str, key: str, title: str, rows: int = 8) -> str:
        """Opens the plan called `title` with `key`, walking down `pane` as a person would; the dialog.

        Twice, where need be: the way to a row may have begun while the window still dropped keys.
        """
        for row in [*range(rows)] * 2:
            self.insist((pane, "g", *["Down"] * row, key), lambda screen: DIALOG in screen)
            if f"━ {title} " in self.screen():
                self.until(lambda screen: any(word in screen for word in ("command  ", "could not")))
                return self.screen()
            self.leave()
        raise AssertionError(f"no row offers {title}:\n{self.screen()}")

    def type_name(self, name: str) -> None:
        """Enter the name that a dialog requires as confirmation, and leave the field with Enter."""
        prompt, filled = f"Type {name} ", re.compile(rf"┃ +{re.escape(name)} +┃")
        self.shows(prompt)
        # Clear the field first: it may hold part of an earlier attempt, or repeats of the keys that opened the dialog.
        self.insist(("End", "C-u", *name), lambda screen: prompt not in screen and bool(filled.search(screen)))
        self.press("Enter")
        self.hides(" Enter next ")

    def confirm(self, seconds: float = PATIENCE_S) -> float:
        """Applies the plan on the screen and waits until it settled; the time `y` was pressed."""
        self.shows("y Apply")
        at = time.monotonic()
        self.insist("y", lambda screen: "y Apply" not in screen)
        self.shows("Done after", seconds=seconds)
        self.leave()
        return at

    def leave(self) -> None:
        self.insist("Escape", lambda screen: DIALOG not in screen)

    def insist(self, keys: str | tuple[str, ...], done: Callable[[str], bool], seconds: float = PATIENCE_S) -> None:
        """Press the keys until `done(screen)`: the TUI drops keys that are typed while a dialog opens or closes.

        The pause doubles after each attempt, so that keys do not pile up in a TUI that is short of CPU time.
        """
        each = (keys,) if isinstance(keys, str) else keys
        end, pause = time.monotonic() + seconds, AGAIN_S
        while not done(screen := self.screen()):
            assert time.monotonic() < end, f"not within {seconds} s:\n{screen}"
            self.press(*each)
            time.sleep(INSIST_S)
            again, pause = min(end, time.monotonic() + pause), 2 * pause
            while time.monotonic() < again and not done(self.screen()):
                time.sleep(POLL_S)
