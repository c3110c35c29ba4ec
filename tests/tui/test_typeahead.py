"""What is typed before the window is ready for it, in one burst or in parts: it reaches what was opened, or nobody."""

from __future__ import annotations

import asyncio

import pytest
from textual.app import ComposeResult
from textual.command import CommandPalette
from textual.containers import Vertical
from textual.events import Key
from textual.widgets import Input

from hbcore.api.client.public import UnknownHostKey
from hbtui.terminal.typeahead import TypeaheadApp
from screens.dashboard import Dashboard
from screens.dialogs.host_key import HostKeyDialog
from screens.dialogs.picker import PickerDialog
from screens.dialogs.plan import PlanDialog
from tests.support.tui.pilot import WIDE, TuiDriver, running_tui

pytestmark = pytest.mark.system

STEPS = (0, 5)  # turns of the event loop, while something opens


async def in_parts(it: TuiDriver, first: str, rest: str, steps: int) -> None:
    """`rest` arrives so many turns of the event loop after `first`; then all has had its effect."""
    it.type(first)
    for _ in range(steps):
        await asyncio.sleep(0)
    it.type(rest)
    await rests(it)


async def rests(it: TuiDriver) -> None:
    """What was typed is through."""
    await it.until(lambda: not it.app.is_input_pending and not it.app.is_display_pending)


async def test_letters_for_the_filter_reach_the_filter() -> None:
    async with running_tui(WIDE) as it:
        for steps in STEPS:
            await in_parts(it, "/", "standbyqX", steps)
            assert it.app.screen is it.app.dashboard
            assert it.app.dashboard.filter_input.value == "standbyqX" == it.app.model.filter_text
            it.type("escape")
            await rests(it)
            assert not it.app.dashboard.filter_input.display
        assert it.cluster.actions == []


async def test_letters_for_the_palette_reach_the_palette() -> None:
    async with running_tui(WIDE) as it:
        for steps in STEPS:
            await in_parts(it, ":", "stop", steps)
            palette = it.app.screen
            assert isinstance(palette, CommandPalette) and palette.query_one(Input).value == "stop"
            it.type("escape")
            await rests(it)
            assert it.app.screen is it.app.dashboard


async def test_enter_in_the_palette_takes_what_was_typed_before_it() -> None:
    async with running_tui(WIDE) as it:
        it.type(":", "takeover node2", "enter")
        await it.shows("Takeover by node2", "Apply")


async def test_keys_for_the_help_do_not_pass_through_it() -> None:
    async with running_tui(WIDE) as it:
        for steps in STEPS:
            await in_parts(it, "?", "sjjj", steps)
            assert [type(screen) for screen in it.app.screen_stack] == [Dashboard, PickerDialog]
            await in_parts(it, "q", "q", steps)
            assert it.app.is_running and it.app.screen is it.app.dashboard, "the second q was for the help, too"


@pytest.mark.parametrize("steps", [0, 5])
async def test_a_plan_that_nobody_saw_is_neither_confirmed_nor_closed(steps: int) -> None:
    async with running_tui(WIDE) as it:
        it.type("s")
        for _ in range(steps):
            await asyncio.sleep(0)
        it.type("enter", "y", "escape", "y")
        await it.shows("Standby node1", "Apply")
        await rests(it)
        assert isinstance(it.app.screen, PlanDialog) and len(it.app.screen_stack) == 2
        assert it.cluster.actions == []
        await it.press("y")
        await it.shows("Done after")
        assert len(it.cluster.actions) == 1


async def test_a_name_typed_before_it_was_asked_for_allows_nothing() -> None:
    async with running_tui(WIDE) as it:
        await it.press("2")
        it.type("X", "tab", "192.168.100.100", "enter", "y")
        await it.shows("Type 192.168.100.100 to allow it")
        await rests(it)
        assert it.app.screen.query_one("#typed", Input).value == ""
        assert it.cluster.actions == []


async def test_what_was_typed_for_a_dialog_does_not_reach_the_dashboard() -> None:
    async with running_tui(WIDE) as it:
        await it.press("s")
        await it.shows("Apply")
        await rests(it)
        it.type("escape", "t", "q", "y")
        await rests(it)
        assert it.app.is_running and it.app.screen is it.app.dashboard
        assert it.cluster.actions == []
        await it.press("/")
        it.type("node", "enter", "s", "q")
        await rests(it)
        assert it.app.is_running and it.app.screen is it.app.dashboard and it.app.model.filter_text == "node"


async def test_a_question_that_appears_while_one_types_is_not_answered_by_that() -> None:
    async with running_tui(WIDE) as it:
        asking = asyncio.create_task(it.app.prompt_host_key(UnknownHostKey("node9", 22, "ssh-ed25519", "SHA256:abc")))
        await asyncio.sleep(0)  # the question is on its way
        it.type("wow", "enter", "escape")
        await it.shows("Trust once")
        await rests(it)
        assert not asking.done() and isinstance(it.app.screen, HostKeyDialog)
        await it.press("o")
        assert await asking == "once"


class Slow(Vertical):
    """What passes through takes its time, as on a busy machine."""

    async def on_key(self) -> None:
        await asyncio.sleep(0.05)

    async def on_input_submitted(self) -> None:
        await asyncio.sleep(0.05)


class TwoFields(TypeaheadApp):
    """Enter leads from the first to the second."""

    def compose(self) -> ComposeResult:
        with Slow():
            yield Input(id="first")
            yield Input(id="second")

    def on_input_submitted(self) -> None:
        self.screen.set_focus(self.query_one("#second", Input))


async def test_letters_behind_enter_reach_the_field_to_which_it_leads() -> None:
    app = TwoFields()
    async with app.run_test() as pilot:
        for key in ("a", "b", "enter", "c", "d"):
            app.post_message(Key(key, key if len(key) == 1 else None))
        await pilot.pause()
        async with asyncio.timeout(10):
            while app.is_input_pending:  # noqa: ASYNC110 - no event tells it
                await asyncio.sleep(0.01)
        assert [field.value for field in app.query(Input)] == ["ab", "cd"]
