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
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import Self

from rich.cells import cell_len

from tests.support.tui.pilot import NARROW, WIDE

__all__ = ["NARROW", "WIDE", "Header", "Tmux", "parse_header"]

MAX_RUNTIME_S = 240  # ends the TUI if the test process is no longer there to do so
KEY_PAUSE_S, KEY_RETRY_S = 0.3, 1.5  # the pause after pressing keys, and the initial wait before a retry
TIMEOUT_S = 60.0
POLL_S = 0.03
DIALOG_CORNER = "╭"
APPLY_BUTTON = "y Apply"
SUCCESS_TEXTS = ("Done after", "Configuration applied")  # in the message row
MOUSE_BUTTONS = {"left": 0, "middle": 1, "right": 2}  # xterm's codes
DOUBLE_CLICK_S = 0.5  # Textual's limit for the time between two clicks
_HEADER = re.compile(r"(?:(?P<phase>live|stale) (?P<age>[\d.]+) s +)?(?:[A-Z]+  )?via (?P<node>\S+)")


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
    return Header(match["node"], match["phase"] or "live", float(match["age"] or 0)) if match else None


def has_dialog(screen: str) -> bool:
    """True if a dialog is open. A corner in the first column belongs to a pane, except that of a full-screen dialog."""
    return screen.startswith(DIALOG_CORNER) or any(DIALOG_CORNER in line[1:] for line in screen.splitlines())


def get_selected_rows(screen: str) -> list[str]:
    """Return the lines that carry a table's cursor mark, without the pane to their right."""
    return [match[1] for match in re.finditer(r"(?:^|│) ?> ?([^│\n]*)", screen, re.MULTILINE)]


def _read_field(screen: str) -> str:
    """Return the label and value of the form field that has the focus, or "" unless exactly one has its mark."""
    fields = re.findall(r"│ > (?!\d+ )(\S.*?)[ ▁-█]*│", screen)  # not the wizard's numbered list of resources
    return fields[0] if len(fields) == 1 else ""


def _has_succeeded(screen: str) -> bool:
    """True if a message reports success, and it is not an earlier one behind the confirmation dialog."""
    is_open = "$ hbctl" in screen and any(text in screen for text in ("Esc Cancel", "Esc Close"))
    return APPLY_BUTTON not in screen and not is_open and any(text in screen for text in SUCCESS_TEXTS)


def _is_runnable(pid: int) -> bool:
    """True if a thread of the process or of a direct child is running, or waits for a CPU or a disk."""
    with suppress(OSError):  # a process or thread has exited
        for process in (pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()):
            for stat in Path(f"/proc/{process}/task").glob("*/stat"):
                if stat.read_text().rpartition(") ")[2].startswith(("R", "D")):
                    return True
    return False


def _find_cursor_lines(screen: str) -> list[tuple[int, list[str]]]:
    """Return the position and first words of each selected row, which change when a cursor moves."""
    return [(n, row.split()[:2]) for n, line in enumerate(screen.splitlines()) for row in get_selected_rows(line)]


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
        self._typed_name = ""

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

    def paste(self, text: str) -> None:
        """Send text as a bracketed paste, which is much faster than typing it."""
        self._tmux("send-keys", "-l", f"\x1b[200~{text}\x1b[201~")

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

    # -- Rows and the mouse --------------------------------------------------------------------------------------------

    def select(self, text: str) -> None:
        """Move the cursor to the first row that contains `text`, preferring one whose name it is."""
        self.shows(text)
        named = re.compile(rf"^[^\w\n]*(?:[xv] )?{re.escape(text)}(?!\S)", re.MULTILINE)
        pattern = named if named.search(self.screen()) else re.compile(re.escape(text))

        def is_selected(screen: str) -> bool:
            return any(pattern.search(row) for row in get_selected_rows(screen))

        deadline = time.monotonic() + TIMEOUT_S
        key = "Home"
        while not is_selected(screen := self.screen()):
            assert time.monotonic() < deadline, f"cannot select {text}:\n{screen}"
            self.press(key)
            before, retry_at = (
                _find_cursor_lines(screen),
                time.monotonic() + (KEY_PAUSE_S if key == "Home" else KEY_RETRY_S),
            )
            while (is_stuck := _find_cursor_lines(self.screen()) == before) and time.monotonic() < retry_at:
                time.sleep(POLL_S)
            if is_stuck or key == "Home":  # unlike Home, Up also crosses into the table above
                key = "Up" if key == "Down" else "Down"

    def click(self, text: str, button: str = "left") -> None:
        """Click on `text` with SGR mouse sequences: in the dialog if one is open, otherwise on its first occurrence."""
        self.until(lambda screen: text in screen and self._click_if_visible(text, button))

    def _click_if_visible(self, text: str, button: str = "left") -> bool:
        time.sleep(DOUBLE_CLICK_S)  # also lets the terminal acknowledge a dialog that has just opened
        if text not in (screen := self.screen()):
            return False
        lines = screen.splitlines()
        top = max((row for row, line in enumerate(lines) if DIALOG_CORNER in line[1:]), default=-1)
        row = next(row for row in [*range(top + 1, len(lines)), *range(top + 1)] if text in lines[row])
        column = cell_len(lines[row].partition(text)[0]) + cell_len(text) // 2
        event = f"\x1b[<{MOUSE_BUTTONS[button]};{column + 1};{row + 1}"
        self._tmux("send-keys", "-l", f"{event}M{event}m")
        return True

    # -- Dialogs -------------------------------------------------------------------------------------------------------

    def open_plan(self, row: str, key: str, title: str) -> str:
        """Select a row, press `key`, and return the screen once it shows the preview named `title`."""
        self.select(row)
        self.press_until(key, has_dialog)
        self.shows(f"─ {title}", "$ hbctl")
        return self.screen()

    def fill(self, values: Mapping[str, str]) -> None:
        """Set the fields of the open form, by label and from top to bottom. For a choice, give part of its text."""
        for label, value in values.items():
            seen: list[str] = []
            while not (field := self._wait_for_field()).startswith((f"{label}  ", f"{label} *")):
                # Reaching an earlier field requires one wraparound, so a field may be visited twice.
                assert seen.count(field) < 2, f"no field {label}:\n{self.screen()}"
                seen.append(field)
                self._change_field("Enter" if field.startswith("▸") else "Down", lambda text: text.split("  ")[0])
            seen.clear()
            if not field.endswith("▾"):
                self.press("End", "C-u", *value)
                self.until(lambda screen: _read_field(screen).endswith(f" {value}"))  # noqa: B023
            while field.endswith("▾") and value not in (field := self._wait_for_field()).removeprefix(label):
                assert field not in seen, f"no choice {value}:\n{self.screen()}"
                seen.append(field)
                self._change_field("Right", str)

    def _wait_for_field(self) -> str:
        """Return the label and value of the focused field, which a partly drawn screen may lack."""
        fields: list[str] = []

        def has_field(screen: str) -> bool:
            fields.append(_read_field(screen))
            return bool(fields[-1])

        self.until(has_field)
        return fields[-1]

    def _change_field(self, key: str, get_part: Callable[[str], str]) -> None:
        """Press a key, and wait until a part of the focused field's text differs."""
        before = get_part(self._wait_for_field())
        self.press(key)
        self.until(lambda screen: get_part(_read_field(screen)) not in ("", before))

    def type_name(self, name: str) -> None:
        """Enter the name that a dialog requires as confirmation, and leave the field with Enter."""
        prompt, filled = f"Type {name} ", re.compile(rf"Confirm +{re.escape(name)} +│")
        self.shows(prompt)
        self._typed_name = name
        # Clear the field first: it may hold part of an earlier attempt, or repeats of the keys that opened the dialog.
        self.press_until(("End", "C-u", *name), lambda screen: prompt not in screen and bool(filled.search(screen)))
        self.press("Enter")
        self.hides("Enter Next")

    def confirm(self, seconds: float = TIMEOUT_S, *, by_mouse: bool = False) -> float:
        """Apply the displayed preview, wait until it has succeeded and its dialog has closed, and return when it began.

        If the plan changed in the meantime, the new preview is confirmed, and the name typed if needed.
        """
        self.shows(APPLY_BUTTON)
        pressed_at = time.monotonic()
        while not _has_succeeded(self.screen()):
            assert time.monotonic() - pressed_at < seconds, f"not within {seconds} s:\n{self.screen()}"
            if self._typed_name and f"Type {self._typed_name} " in self.screen():
                self.type_name(self._typed_name)
            if APPLY_BUTTON in self.screen():
                self._click_if_visible(APPLY_BUTTON) if by_mouse else self.press("y")
                retry_at = time.monotonic() + KEY_RETRY_S
                while APPLY_BUTTON in self.screen() and time.monotonic() < retry_at:
                    time.sleep(POLL_S)
            time.sleep(POLL_S)
        return pressed_at

    def close_dialog(self) -> None:
        self.press_until("Escape", lambda screen: not has_dialog(screen))

    def press_until(
        self, keys: str | tuple[str, ...], condition: Callable[[str], bool], seconds: float = TIMEOUT_S
    ) -> None:
        """Repeat the keys until `condition(screen)` is true. The TUI drops keys while a dialog opens or closes.

        The pause before a repetition counts only the time in which the TUI is idle, and doubles after each attempt. A
        busy TUI may still be opening a form, and a repeated key would be typed into its first field.
        """
        sequence = (keys,) if isinstance(keys, str) else keys
        deadline, pause, pid = time.monotonic() + seconds, KEY_RETRY_S, self.pid
        while not condition(screen := self.screen()):
            assert time.monotonic() < deadline, f"not within {seconds} s:\n{screen}"
            self.press(*sequence)
            time.sleep(KEY_PAUSE_S)
            idle_s = 0.0
            while idle_s < pause and time.monotonic() < deadline and not condition(self.screen()):
                time.sleep(POLL_S)
                idle_s += 0.0 if _is_runnable(pid) else POLL_S
            pause *= 2
