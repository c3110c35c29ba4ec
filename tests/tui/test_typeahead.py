"""Typeahead: keys that arrive before the TUI is ready for them.

Whether they come in one burst or in parts, they must reach the widget that was just opened or be discarded. They must
never confirm a dialog that the user has not seen.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial

import pytest
from textual.app import ComposeResult
from textual.command import CommandPalette
from textual.containers import Vertical
from textual.events import Key, MouseDown, MouseMove
from textual.widgets import Input, Label

from hbcore.api.client.public import UnknownHostKey
from hbtui.terminal.typeahead import TypeaheadApp
from screens.dashboard import Dashboard
from screens.dialogs.action_lists import HelpDialog
from screens.dialogs.confirm import ConfirmDialog
from screens.dialogs.host_key import HostKeyDialog
from tests.support.tui.memory_cluster import NODE1
from tests.support.tui.pilot import WIDE, TuiDriver, running_tui

pytestmark = pytest.mark.system

STEPS = (0, 5)  # event loop iterations between the opening key and the following keys


async def type_in_parts(tui: TuiDriver, first: str, rest: str, steps: int) -> None:
    """Type `first`, then `rest` after `steps` event loop iterations, and wait until both are processed."""
    tui.type(first)
    for _ in range(steps):
        await asyncio.sleep(0)
    tui.type(rest)
    await wait_until_idle(tui)


async def wait_until_idle(tui: TuiDriver) -> None:
    """Wait until all input has been processed and displayed."""
    await tui.until(lambda: not tui.app.is_input_pending and not tui.app.is_display_pending)


async def test_typeahead_reaches_the_filter() -> None:
    async with running_tui(WIDE) as tui:
        for steps in STEPS:
            await type_in_parts(tui, "/", "standbyqX", steps)
            assert tui.app.screen is tui.app.dashboard
            field = tui.app.focused
            assert isinstance(field, Input) and field.value == "standbyqX"
            tui.type("escape")
            await wait_until_idle(tui)
            assert not field.has_focus
        assert tui.cluster.actions == []


async def test_typeahead_reaches_the_palette() -> None:
    async with running_tui(WIDE) as tui:
        for steps in STEPS:
            await type_in_parts(tui, ":", "stop", steps)
            palette = tui.app.screen
            assert isinstance(palette, CommandPalette) and palette.query_one(Input).value == "stop"
            tui.type("escape")
            await wait_until_idle(tui)
            assert tui.app.screen is tui.app.dashboard


async def test_typeahead_enter_in_the_palette_runs_the_typed_command() -> None:
    async with running_tui(WIDE) as tui:
        tui.type(":", "takeover node2", "enter")
        await tui.shows("Takeover by node2", "Apply")


async def test_typeahead_does_not_pass_through_the_help_dialog() -> None:
    async with running_tui(WIDE) as tui:
        for steps in STEPS:
            await type_in_parts(tui, "?", "sjjj", steps)
            assert [type(screen) for screen in tui.app.screen_stack] == [Dashboard, HelpDialog]
            await type_in_parts(tui, "?", "q", steps)
            assert tui.app.is_running and tui.app.screen is tui.app.dashboard, "the q must not quit the TUI"


@pytest.mark.parametrize("steps", [0, 5])
async def test_typeahead_neither_confirms_nor_closes_an_unseen_plan(steps: int) -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(f"node:{NODE1}")
        tui.type("s")
        for _ in range(steps):
            await asyncio.sleep(0)
        tui.type("enter", "y", "escape", "y")
        await tui.shows("Standby node1", "Apply")
        await wait_until_idle(tui)
        assert isinstance(tui.app.screen, ConfirmDialog) and len(tui.app.screen_stack) == 2
        assert tui.cluster.actions == []
        await tui.press("y")
        await tui.shows("Done after")
        assert len(tui.cluster.actions) == 1


async def test_typeahead_does_not_fill_in_the_confirmation_name() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select("group:192.168.100.100")
        tui.type("X", "tab", "192.168.100.100", "enter", "y")
        await tui.shows("Type 192.168.100.100 to confirm")
        await wait_until_idle(tui)
        assert tui.app.screen.query_one("#typed", Input).value == ""
        assert tui.cluster.actions == []


async def test_typeahead_for_a_closing_dialog_does_not_reach_the_dashboard() -> None:
    async with running_tui(WIDE) as tui:
        await tui.select(f"node:{NODE1}")
        await tui.press("s")
        await tui.shows("Apply")
        await wait_until_idle(tui)
        tui.type("escape", "t", "q", "y")
        await wait_until_idle(tui)
        assert tui.app.is_running and tui.app.screen is tui.app.dashboard
        assert tui.cluster.actions == []
        await tui.press("/")
        tui.type("node", "enter", "s", "q")
        await wait_until_idle(tui)
        assert tui.app.is_running and tui.app.screen is tui.app.dashboard and tui.app.model.filter_text == "node"


async def test_typeahead_does_not_answer_an_unexpected_host_key_prompt() -> None:
    async with running_tui(WIDE) as tui:
        prompt = asyncio.create_task(tui.app.prompt_host_key(UnknownHostKey("node9", 22, "ssh-ed25519", "SHA256:abc")))
        await asyncio.sleep(0)  # let the dialog start to open
        tui.type("wow", "enter", "escape")
        await tui.shows("SHA256:abc")
        await wait_until_idle(tui)
        assert not prompt.done() and isinstance(tui.app.screen, HostKeyDialog)
        await tui.press("o")
        assert await prompt == "once"


async def test_host_key_prompt_is_answered_when_its_dialog_is_closed_by_navigation() -> None:
    async with running_tui(WIDE) as tui:
        prompt = asyncio.create_task(tui.app.prompt_host_key(UnknownHostKey("node9", 22, "ssh-ed25519", "SHA256:abc")))
        await tui.shows("SHA256:abc")
        tui.app.show_tab("events")
        await tui.until(prompt.done)
        assert prompt.result() == "abort"


class SlowContainer(Vertical):
    """A container that delays the events that bubble through it, as on a busy host."""

    async def on_key(self) -> None:
        await asyncio.sleep(0.05)

    async def on_input_submitted(self) -> None:
        await asyncio.sleep(0.05)


class TwoFields(TypeaheadApp):
    """An app with two fields, where Enter moves the focus to the second."""

    def compose(self) -> ComposeResult:
        with SlowContainer():
            yield Input(id="first")
            yield Input(id="second")

    def on_input_submitted(self) -> None:
        self.screen.set_focus(self.query_one("#second", Input))


async def test_typeahead_after_enter_reaches_the_next_field() -> None:
    app = TwoFields()
    async with app.run_test() as pilot:
        for key in ("a", "b", "enter", "c", "d"):
            app.post_message(Key(key, key if len(key) == 1 else None))
        await pilot.pause()
        async with asyncio.timeout(10):
            while app.is_input_pending:  # noqa: ASYNC110  # there is no event to wait for
                await asyncio.sleep(0.01)
        assert [field.value for field in app.query(Input)] == ["ab", "cd"]


async def test_key_is_delivered_when_a_screen_started_the_delivery() -> None:
    """Without a terminal, a screen's `discard_typeahead` starts the delivery task, which inherits its context."""
    app = TwoFields()
    async with app.run_test() as pilot:
        await pilot.pause()
        with app.screen._context():
            app._enqueue_input(Key("a", "a"))
        assert app._input_task is not None
        await asyncio.wait_for(app._input_task, 10)
        assert app.query_one("#first", Input).value == "a"


async def test_keys_are_accepted_again_when_a_covered_screen_is_refreshed_last(monkeypatch: pytest.MonkeyPatch) -> None:
    """One dialog closes and the next opens. Each change waits for another screen, and either may be refreshed first."""
    app = TwoFields()
    async with app.run_test() as pilot:
        await pilot.pause()
        after_refresh: list[Callable[[], None]] = []
        with monkeypatch.context() as patch:
            patch.setattr(app, "call_after_refresh", lambda *call: after_refresh.append(partial(*call)))
            app.discard_typeahead()
            app.discard_typeahead()
        for callback in reversed(after_refresh):
            callback()
        app._enqueue_input(Key("a", "a"))
        assert app._input_task is not None
        await asyncio.wait_for(app._input_task, 10)
        assert app.query_one("#first", Input).value == "a"


class TwoLabels(TypeaheadApp):
    """An app with text that can be selected with the mouse."""

    def compose(self) -> ComposeResult:
        yield Label("first line")
        yield Label("second line", id="second")


@pytest.mark.parametrize("is_drag", [False, True], ids=["press", "drag"])
async def test_mouse_on_a_removed_widget_is_ignored(is_drag: bool) -> None:
    app = TwoLabels()
    async with app.run_test() as pilot:
        await pilot.pause()
        label = app.query_one("#second")
        if is_drag:
            await app.on_event(MouseDown(None, 2, 0, 0, 0, 1, False, False, False))
        with app.batch_update():  # postpones the layout, which therefore still contains the label
            await label.remove()
            assert app.get_widget_at(2, 1)[0] is label
            await app.on_event((MouseMove if is_drag else MouseDown)(None, 2, 1, 0, 0, 1, False, False, False))
        await pilot.pause()
        assert app.is_running and not app.screen.selections
