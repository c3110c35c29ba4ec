"""Keys reach the screens in the order in which they were typed, and only if the typist saw what they act on.

Owns the keys that wait between the terminal and the screens. Invariants: a key is handed on when the one before it has
had its whole effect, so the letters after `/` reach the filter and nothing behind it, even if all arrive at once; and
keys typed before the terminal had shown a question, or the end of a dialog, are dropped.
Must not know which keys there are, nor what the screens do with them.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from functools import partial

from textual import events
from textual.app import App
from textual.await_complete import AwaitComplete
from textual.command import CommandPalette
from textual.dom import DOMNode
from textual.message import Message
from textual.worker import WorkerError

# DSR 6 of ECMA-48. A terminal answers when it has painted all that came before it; the answer comes behind all that was
# typed until then.
CURSOR_POSITION_QUERY = "\x1b[6n"
TERMINAL_REPLY_TIMEOUT_S = 3.0  # a terminal that does not answer delays a key for no longer
PALETTE_SEARCH_TIMEOUT_S = 2.0
MAX_FOCUS_CHANGES = 8  # times that one key may move the focus
MARKER_ROUND_TRIPS = 3  # the key goes down to the focus, up as a binding, and what the binding sent goes up
MARKER_RETRY_S = 0.2  # a marker that did not arrive by then is sent again


class TypeaheadApp(App[int]):
    """Screens call `unseen` where a key that was typed before must not count for what they show from now on."""

    class Marker(Message):
        """Goes the way of a key, behind it."""

        def __init__(self, seq: int) -> None:
            super().__init__()
            self.seq = seq

    def __init__(self, *, ansi_color: bool | None = None) -> None:
        super().__init__(ansi_color=ansi_color)
        self._input_queue: deque[events.Event] = deque()
        self._current_input: events.Event | None = None  # the one that is on its way
        self._input_task: asyncio.Task[None] | None = None
        self._marker_seq = 0
        self._marker_received = asyncio.Event()  # the last marker
        self._display_seq = 0  # of what is shown, as far as keys depend on it
        self._displayed_seq = 0  # the last of them that the terminal has shown
        self._pending_queries: deque[int] = deque()  # those that it was asked for, in order
        self._overdue_replies = 0  # answers that were not waited for: they may still come, before the others

    @property
    def is_display_pending(self) -> bool:
        """What is shown was not on the terminal yet: what is typed is for something else."""
        return self._displayed_seq < self._display_seq

    @property
    def is_input_pending(self) -> bool:
        """A key waits, or has not had its whole effect."""
        return self._input_task is not None and not self._input_task.done()

    async def on_event(self, event: events.Event) -> None:
        is_input = isinstance(event, events.Key | events.Paste | events.CursorPosition) and not event.is_forwarded
        if is_input and event is not self._current_input:
            self._enqueue_input(event)
        else:
            await super().on_event(event)

    def pop_screen(self) -> AwaitComplete:
        """What was typed for a dialog is not for the screen behind it; but for one that it `leads_on` to."""
        if not getattr(self.screen, "keeps_typeahead", False):
            self.discard_typeahead()
        return super().pop_screen()

    # -- one after the other

    def _enqueue_input(self, event: events.Event) -> None:
        self._input_queue.append(event)
        if not self.is_input_pending:
            self._input_task = asyncio.create_task(self._deliver_input())

    async def _deliver_input(self) -> None:
        while self._input_queue and self.is_running:
            event = self._input_queue.popleft()
            if isinstance(event, events.CursorPosition):
                if self._overdue_replies:
                    self._overdue_replies -= 1
                elif self._pending_queries:
                    self._displayed_seq = self._pending_queries.popleft()
            elif not self.is_display_pending:
                if isinstance(event, events.Key) and event.key == "enter":
                    await self._wait_for_palette_search()
                self._current_input = event
                self.post_message(event)
                await self._wait_until_handled()

    async def _wait_until_handled(self) -> None:
        """Waits until the focused widget has handled the key, and all handlers of the messages that it sent have run.
        Does so again where the key moved the focus.
        """
        for _ in range(MAX_FOCUS_CHANGES):
            focus = self._current_focus()
            for _ in range(MARKER_ROUND_TRIPS):
                await self._round_trip_marker()
            if focus == self._current_focus():
                return

    async def _wait_for_palette_search(self) -> None:
        """The palette searches beside the keys: Enter takes what was found for the letters before it."""
        if isinstance(self.screen, CommandPalette):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(PALETTE_SEARCH_TIMEOUT_S):
                    for worker in [worker for worker in self.workers if worker.node is self.screen]:
                        with contextlib.suppress(WorkerError):  # the next letter ended it
                            await worker.wait()
            await self._round_trip_marker()

    def _current_focus(self) -> tuple[object, object]:
        return (self.screen, self.focused) if self.screen_stack else (None, None)

    async def _round_trip_marker(self) -> None:
        """As a key goes, from the focus to the app, behind all that waits there; then behind what the app set off."""
        self._marker_received.clear()
        self._marker_seq += 1
        while not self._marker_received.is_set() and self.screen_stack and self.is_running:
            (self.focused or self.screen).post_message(self.Marker(self._marker_seq))
            with contextlib.suppress(TimeoutError):  # a dialog that ends takes it along
                async with asyncio.timeout(MARKER_RETRY_S):
                    await self._marker_received.wait()

    def on_typeahead_app_marker(self, message: Marker) -> None:
        if message.seq == self._marker_seq:  # not one that was sent again, and came after all
            self.post_message(events.Callback(callback=self._marker_received.set))

    # -- only what was seen

    def discard_typeahead(self) -> None:
        """What is typed reaches nobody until the terminal has shown what is painted next."""
        self._display_seq += 1
        self.call_after_refresh(self._query_terminal, self._display_seq)

    def _query_terminal(self, seq: int) -> None:
        self._pending_queries.append(seq)
        if self._driver is None or self.is_headless:
            self._enqueue_input(events.CursorPosition(0, 0))
            return
        self._driver.write(CURSOR_POSITION_QUERY)
        self._driver.flush()
        self.set_timer(TERMINAL_REPLY_TIMEOUT_S, partial(self._expire_queries, seq))

    def _expire_queries(self, seq: int) -> None:
        while self._pending_queries and self._pending_queries[0] <= seq:
            self._displayed_seq = self._pending_queries.popleft()
            self._overdue_replies += 1


def discard_typeahead(node: DOMNode) -> None:
    """For screens: TypedApp.unseen."""
    app: object = node.app
    assert isinstance(app, TypeaheadApp), "the window's screens live in the window's app"
    app.discard_typeahead()
