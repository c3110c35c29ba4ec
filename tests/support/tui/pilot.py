"""Drive the TUI in-process with Textual's pilot, against a fake cluster behind a real API server."""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Mapping
from pathlib import Path
from typing import Any

from msgspec import Struct
from rich.cells import cell_len
from textual import events
from textual.keys import _character_to_key
from textual.pilot import Pilot
from textual.worker import Worker, WorkerState

from hbcore.api.schema.base import Role
from hbcore.api.schema.status import ClusterStatus
from hbtui.views.glyphs import Glyphs
from hbtui.widgets.live_table import LiveTable
from screens.app import HbApp
from screens.dialogs.confirm import ConfirmDialog
from tests.support.tui.memory_cluster import FakeCluster, healthy_status, serving

WIDE, NARROW = (120, 36), (80, 24)
TIMEOUT_S = 60.0  # generous for busy machines; only a failing test waits this long


class TuiDriver(Struct):
    app: HbApp
    pilot: Pilot[int]
    cluster: FakeCluster
    socket: Path

    @property
    def lines(self) -> list[str]:
        """The text of the top screen, one string per row."""
        strips = self.app.screen._compositor.render_strips()
        return ["".join(segment.text for segment in strip) for strip in strips]

    @property
    def text(self) -> str:
        return "\n".join(self.lines)

    async def press(self, *keys: str) -> None:
        """Press keys one at a time. Each waits for the display and for any plan, and is handled before the next."""
        for key in keys:
            await self.until(lambda: not self.app.is_display_pending and not self._is_plan_pending)
            await self.pilot.press(key)
            if self.app.is_input_pending:  # the pilot does not know of the app's own input queue
                await self.until(lambda: not self.app.is_input_pending)

    @property
    def _is_plan_pending(self) -> bool:
        return any(worker.group == "plan" and not worker.is_finished for worker in self.app.workers)

    async def select(self, key: str) -> None:
        """Move the cursor of the current view to the row with this key, such as "group:web", once it exists."""

        def find_table() -> LiveTable | None:
            return next((t for t in self.app.view.query(LiveTable) if any(row.key == key for row in t.rows)), None)

        await self.until(lambda: find_table() is not None)
        table = find_table()
        assert table is not None
        table.select(key)
        table.focus()
        await self.until(lambda: self.app.view.selection == key)

    async def click(self, text: str, button: int = 1) -> None:
        """Click on `text`: in the dialog if one is open, else on its first occurrence. The right button is 3."""
        await self.until(lambda: text in self.text and not self.app.is_display_pending and not self._is_plan_pending)
        lines = self.lines
        top = max((row for row, line in enumerate(lines) if "╭" in line[1:]), default=-1)
        row = next(row for row in [*range(top + 1, len(lines)), *range(top + 1)] if text in lines[row])
        column = cell_len(lines[row].partition(text)[0]) + cell_len(text) // 2
        await self.pilot.click(offset=(column, row), button=button)

    async def wait_for_preview(self) -> ConfirmDialog:
        """Return the confirmation dialog once its preview has arrived or failed."""
        await self.until(lambda: isinstance(self.app.screen, ConfirmDialog) and not self.app.screen.is_loading)
        assert isinstance(self.app.screen, ConfirmDialog)
        return self.app.screen

    async def confirm(self) -> None:
        """Confirm the dialog, typing the name if it requires one, and wait until success has closed it."""
        dialog = await self.wait_for_preview()
        if dialog.name_missing:
            await self.press(*dialog.accepted_names[0], "enter")
        await self.until(lambda: dialog.find_blocker() is None)
        await self.press("y")
        await self.until(lambda: dialog not in self.app.screen_stack)

    def type(self, *keys: str) -> None:
        """Send keys in one burst, as a slow connection delivers them. Each is "enter", "escape", "tab" or text."""
        driver = self.app._driver
        assert driver is not None
        for key in keys:
            for name in [key] if key in ("enter", "escape", "tab") else key:
                character = name if len(name) == 1 else None
                driver.send_message(events.Key(_character_to_key(name) if character else name, character))

    async def until(self, condition: Callable[[], bool], seconds: float = TIMEOUT_S) -> float:
        """Wait for a condition and return the elapsed seconds. On timeout, fail with the screen's contents."""
        start = time.monotonic()
        while time.monotonic() - start < seconds:
            await self.pilot.pause()
            if condition():
                return time.monotonic() - start
            await asyncio.sleep(0.02)
        raise AssertionError(f"not within {seconds} s:\n{self.text}")

    async def shows(self, *texts: str, seconds: float = TIMEOUT_S) -> float:
        return await self.until(lambda: all(text in self.text for text in texts), seconds)

    async def hides(self, *texts: str, seconds: float = TIMEOUT_S) -> float:
        return await self.until(lambda: not any(text in self.text for text in texts), seconds)


@contextlib.asynccontextmanager
async def run_app(app: HbApp, size: tuple[int, int]) -> AsyncIterator[Pilot[Any]]:
    """Run the app headless. At the end, raise the first error of a background worker, which the app itself ignores."""
    errors: list[BaseException] = []

    def note_error(message: object) -> None:
        if isinstance(message, Worker.StateChanged) and message.state is WorkerState.ERROR and message.worker.error:
            errors.append(message.worker.error)

    async with app.run_test(size=size, message_hook=note_error) as pilot:
        yield pilot
    if errors:
        raise errors[0]


@contextlib.asynccontextmanager
async def running_tui(
    size: tuple[int, int] = WIDE,
    status: ClusterStatus | None = None,
    *,
    role: Role | None = None,
    keys: Mapping[str, str] | None = None,
    glyphs: Glyphs | None = None,
    step_s: float = 0.1,
) -> AsyncIterator[TuiDriver]:
    """Run the TUI against a `FakeCluster`, and yield a driver once the first status is displayed."""
    with tempfile.TemporaryDirectory() as directory:
        socket = Path(directory) / "hbcore.sock"
        cluster = FakeCluster(status or healthy_status(), step_s)
        async with serving(cluster, socket):
            app = HbApp([str(socket)], role=role, keys=keys, glyphs=glyphs)
            async with run_app(app, size) as pilot:
                driver = TuiDriver(app, pilot, cluster, socket)
                await driver.until(lambda: app.model.status is not None)
                app.repaint()
                await pilot.pause()
                yield driver
