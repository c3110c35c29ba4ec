"""Run the TUI in a fixed environment, and record its screens.

There are two clocks. Timers run on the virtual time of the event loop. What the TUI displays depends on `FrozenClock`,
which stands still once the app has started, so that no snapshot depends on the scenes that precede it.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import importlib
import os
import pkgutil
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

from msgspec import Struct
from textual import events
from textual.keys import _character_to_key
from textual.widgets import Input

import screens
from hbcore.api.server.server import ApiServer
from hbcore.messages import i18n
from hbtui.data.latency_history import BUCKET_S
from hbtui.settings import TuiSettings
from hbtui.views.glyphs import UNICODE
from hbtui.widgets.live_table import LiveTable
from screens.app import HbApp
from tests.support.paths import ROOT
from tests.support.tui.pilot import run_app
from tests.support.tui.snapshots.cluster import NODES, NOW, ShopNode, State
from tests.support.tui.snapshots.hosts import FakeProvisionSession, write_keepalived_files
from tests.support.tui.snapshots.text_format import format_snapshot
from tests.support.tui.snapshots.virtual_time import VirtualTimeLoop

DIRECTORY = ROOT / "tests/data/snapshots"
HEADING = "=== "  # followed by the name of the snapshot and the class of its screen
KEY_DELAY_S, SETTLE_S = 0.06, 0.4  # virtual seconds; the latter exceeds the TUI's delays for coalescing updates
TIMEOUT_S = 600.0  # virtual seconds
CLIENT_PACKAGES = ("hbtui.", "screens.", "hbcore.api.client.", "hbcore.api.doctor.")


class FrozenClock:
    """Takes the place of the `time` module in the TUI and its API client."""

    def __init__(self) -> None:
        self.now = 1000.0

    def monotonic(self) -> float:
        return self.now

    def time(self) -> float:
        return NOW

    def monotonic_ns(self) -> int:
        return int(self.now * 1e9)

    def time_ns(self) -> int:
        return int(NOW * 1e9)

    def __getattr__(self, name: str) -> Any:
        return getattr(time, name)


class Recorder:
    """Operates the app, and keeps the `snapshots` by their heading."""

    def __init__(self, app: HbApp, state: State | None, format_screen: Callable[[HbApp], str]) -> None:
        self.app, self.state, self.format_screen = app, state, format_screen
        self.snapshots: dict[str, str] = {}

    async def settle(self, seconds: float = SETTLE_S) -> None:
        await asyncio.sleep(seconds)

    async def press(self, *keys: str) -> None:
        assert self.app._driver is not None
        for key in keys:
            await self.settle(KEY_DELAY_S)
            character = key if len(key) == 1 else None
            self.app._driver.send_message(events.Key(_character_to_key(key) if character else key, character))
        await self.settle(KEY_DELAY_S)

    async def call(self, function: Callable[..., object], *arguments: object) -> None:
        """Call a function from the app's message loop, as a key would."""
        self.app.call_later(lambda: function(*arguments) and None)
        await self.settle()

    async def select(self, key: str) -> None:
        """Move the cursor of the current view to the row with this key."""
        await self.settle()
        table = next(table for table in self.app.view.query(LiveTable) if any(row.key == key for row in table.rows))
        table.select(key)
        table.focus()
        await self.settle(KEY_DELAY_S)

    async def capture(self, name: str) -> None:
        await self.settle()
        screen = self.app.screen
        for field in screen.query(Input):
            field.cursor_blink = False
        await self.settle(KEY_DELAY_S)
        heading = f"{name} ({type(self.app.view if screen is self.app.dashboard else screen).__name__})"
        assert heading not in self.snapshots
        self.snapshots[heading] = self.format_screen(self.app)

    async def capture_dialog(self, name: str, *keys: str) -> None:
        """Open a dialog with these keys, capture it and close it."""
        await self.press(*keys)
        await self.capture(name)
        assert self.app.screen is not self.app.dashboard, f"{name}: no dialog has opened"
        await self.call(self.app.close_dialogs)


class Tour(Struct, frozen=True):
    """One run of the app, which results in one file.

    Attributes:
        name: The beginning of the file's name.
        size: The terminal's columns and rows.
        visit: Opens and captures the screens.
        state: The state of the cluster, or None if there is no cluster.
        nodes: The nodes that the TUI can reach.
    """

    name: str
    size: tuple[int, int]
    visit: Callable[[Recorder], Awaitable[None]]
    state: State | None = None
    nodes: tuple[str, ...] = NODES

    @property
    def path(self) -> Path:
        return DIRECTORY / f"{self.name}-{self.size[0]}x{self.size[1]}.txt"


def import_screens() -> None:
    """Import every screen, including those that the app loads on demand."""
    for module in pkgutil.walk_packages(screens.__path__, "screens."):
        importlib.import_module(module.name)


@contextlib.contextmanager
def _fix_environment(loop: asyncio.AbstractEventLoop, clock: FrozenClock, language: str) -> Iterator[None]:
    """Replace the clocks, the environment variables and the hosts. Paths are relative to an empty directory."""
    import_screens()
    environment = {"TZ": "UTC", "HOME": "home", "HBCORE_CONFIG": "ha.d", "HBCORE_RUNTIME": "run", "TERM": "xterm"}
    with contextlib.ExitStack() as stack:
        stack.enter_context(contextlib.chdir(stack.enter_context(tempfile.TemporaryDirectory())))
        Path("run").mkdir()
        write_keepalived_files()
        stack.callback(time.tzset)
        stack.enter_context(mock.patch.dict(os.environ, environment, clear=True))
        time.tzset()
        stack.enter_context(i18n.use_language({"HBCORE_LANG": language}))
        stack.enter_context(mock.patch("screens.welcome.__version__", "1.0.0"))
        stack.enter_context(mock.patch("screens.setup.provision.ProvisionSession", FakeProvisionSession))
        stack.enter_context(mock.patch("hbcore.api.server.connection.time", clock))  # it answers "ping" with the time
        for name, module in list(sys.modules.items()):
            if name.startswith(CLIENT_PACKAGES) and vars(module).get("time") is time:
                stack.enter_context(mock.patch.object(module, "time", clock))
            elif name.startswith("textual."):
                for key in [key for key, value in vars(module).items() if value is time.monotonic]:
                    stack.enter_context(mock.patch.object(module, key, loop.time))
        yield


async def _run_tour(
    tour: Tour, clock: FrozenClock, theme: str, format_screen: Callable[[HbApp], str]
) -> dict[str, str]:
    async with contextlib.AsyncExitStack() as stack:
        nodes = [ShopNode(tour.state, name) for name in tour.nodes] if tour.state else []
        for node in nodes:
            node.server = ApiServer(node, Path("run", node.current_status.node))
            await node.server.start()
            stack.push_async_callback(node.server.close)
        targets = [f"run/{node.current_status.node}" for node in nodes] or [""]
        app = HbApp(targets, glyphs=UNICODE, user_settings=TuiSettings(theme=theme))
        app.model.clock = clock.monotonic
        recorder = Recorder(app, tour.state, format_screen)
        async with run_app(app, tour.size), asyncio.timeout(TIMEOUT_S):
            await recorder.settle()
            for _ in range(4):  # enough statuses to confirm a partition and to begin the sparklines
                clock.now += BUCKET_S / 4
                for node in nodes:
                    node.publish()
                await recorder.settle()
            await tour.visit(recorder)
        return recorder.snapshots


def record(
    tour: Tour, *, language: str = "en", theme: str = "", format_screen: Callable[[HbApp], str] = format_snapshot
) -> dict[str, str]:
    """Run a tour, and return its snapshots by their heading."""
    clock, runner = FrozenClock(), asyncio.Runner(loop_factory=VirtualTimeLoop)
    with _fix_environment(runner.get_loop(), clock, language), runner, contextlib.ExitStack() as stack:
        if gc.isenabled():  # it would scan all widgets again and again
            gc.disable()
            stack.callback(gc.enable)
        if format_screen is format_snapshot:  # it needs neither the frames in between nor what is behind a dialog
            stack.enter_context(mock.patch("textual._compositor.Compositor.render_update", lambda *_, **__: None))
        return runner.run(_run_tour(tour, clock, theme, format_screen))


def format_file(snapshots: dict[str, str]) -> str:
    return "".join(f"{HEADING}{heading}\n{text}" for heading, text in snapshots.items())


def read_file(path: Path) -> dict[str, str]:
    """Return the snapshots in a file by their heading."""
    parts = f"\n{path.read_text(encoding='utf-8')}".replace(f"\n{HEADING}", "\n\0").split("\0")[1:]
    return {heading: text for heading, _, text in (part.partition("\n") for part in parts)}
