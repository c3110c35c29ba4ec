"""Deliver keys strictly in order, and discard those typed before the user could see what they would act on.

A key is delivered only after the previous one has been fully handled. The letters after `/` therefore reach the filter
and not the screen behind it, even if they all arrive at once. When a prompt opens or a dialog closes, keys are dropped
until the terminal has displayed that change.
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
from textual.errors import NoWidget
from textual.message import Message
from textual.worker import WorkerError

# DSR 6 of ECMA-48. The terminal replies once it has processed all earlier output, and the reply is queued behind
# everything typed until then.
CURSOR_POSITION_QUERY = "\x1b[6n"
TERMINAL_REPLY_TIMEOUT_S = 3.0  # the longest that input is blocked if the terminal does not reply
PALETTE_SEARCH_TIMEOUT_S = 2.0
MAX_FOCUS_CHANGES = 8  # per key
MARKER_ROUND_TRIPS = 3  # the key travels to the focused widget, bubbles up to a binding, and that posts messages
MARKER_RETRY_S = 0.2  # a marker that has not arrived by then is sent again


class TypeaheadApp(App[int]):
    """A Textual app that queues input and delivers one event at a time.

    Screens call `discard_typeahead` when keys typed earlier must not apply to what they are about to show.
    """

    class Marker(Message):
        """A message that follows a key through the message queues, to detect when the key has been handled."""

        def __init__(self, seq: int) -> None:
            super().__init__()
            self.seq = seq

    class KeyDiscarded(Message, bubble=False):
        """Posted to the current screen for a key that was typed too early, so that it can say so."""

        def __init__(self, key: str) -> None:
            super().__init__()
            self.key = key

    class Displayed(Message):
        """Posted when the terminal has displayed a change for which keys were discarded."""

    def __init__(self, *, ansi_color: bool | None = None) -> None:
        super().__init__(ansi_color=ansi_color)
        self._input_queue: deque[events.Event] = deque()
        self._current_input: events.Event | None = None  # the event being delivered
        self._input_task: asyncio.Task[None] | None = None
        self._marker_seq = 0
        self._marker_received = asyncio.Event()  # set when the latest marker arrives
        self._display_seq = 0  # counts the display changes that invalidate type-ahead
        self._displayed_seq = 0  # the latest of these that the terminal has displayed
        self._pending_queries: deque[int] = deque()  # the _display_seq of each unanswered query, oldest first
        self._overdue_replies = 0  # replies to expired queries, which may still arrive ahead of the others

    @property
    def is_display_pending(self) -> bool:
        """True while input is discarded because the terminal has not yet displayed the latest change."""
        return self._displayed_seq < self._display_seq

    @property
    def is_input_pending(self) -> bool:
        """True if a key is queued or still being handled."""
        return self._input_task is not None and not self._input_task.done()

    async def on_event(self, event: events.Event) -> None:
        if isinstance(event, events.InputEvent | events.Paste) and not self.screen_stack:
            return  # the app is shutting down
        if isinstance(event, events.MouseDown | events.MouseMove) and self._is_over_removed_widget(event):
            return  # Textual's text selection would crash on a widget that has no parent
        is_input = isinstance(event, events.Key | events.Paste | events.CursorPosition) and not event.is_forwarded
        if is_input and event is not self._current_input:
            self._enqueue_input(event)
        else:
            await super().on_event(event)

    def pop_screen(self) -> AwaitComplete:
        """Close the top screen and discard the keys typed for it, unless it has `keeps_typeahead` set."""
        if len(self.screen_stack) < 2:  # both halves of a double click have dismissed the same dialog
            return AwaitComplete()
        if not getattr(self.screen, "keeps_typeahead", False):
            self.discard_typeahead()
        return super().pop_screen()

    def _is_over_removed_widget(self, event: events.MouseEvent) -> bool:
        """True if the pointer is over a removed widget, which remains on the screen until the next layout."""
        try:
            widget, _region = self.get_widget_at(event.x, event.y)
        except NoWidget:
            return False
        return not event.is_forwarded and not widget.is_attached

    # -- Ordered delivery ----------------------------------------------------------------------------------------------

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
                    self.post_message(self.Displayed())
            elif not self.is_display_pending:
                if isinstance(event, events.Key) and event.key == "enter":
                    await self._wait_for_palette_search()
                self._current_input = event
                self.post_message(event)
                await self._wait_until_handled()
            elif isinstance(event, events.Key) and self.screen_stack:
                self.screen.post_message(self.KeyDiscarded(event.key))

    async def _wait_until_handled(self) -> None:
        """Wait until the key, and all messages that it caused, have been handled.

        If the key moved the focus, the wait is repeated for the newly focused widget.
        """
        for _ in range(MAX_FOCUS_CHANGES):
            focus = self._current_focus()
            for _ in range(MARKER_ROUND_TRIPS):
                await self._round_trip_marker()
            if focus == self._current_focus():
                return

    async def _wait_for_palette_search(self) -> None:
        """Wait for the palette's background search, so that Enter selects a result for the complete query."""
        if isinstance(self.screen, CommandPalette):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(PALETTE_SEARCH_TIMEOUT_S):
                    for worker in [worker for worker in self.workers if worker.node is self.screen]:
                        with contextlib.suppress(WorkerError):  # canceled by the next letter
                            await worker.wait()
            await self._round_trip_marker()

    def _current_focus(self) -> tuple[object, object]:
        return (self.screen, self.focused) if self.screen_stack else (None, None)

    async def _round_trip_marker(self) -> None:
        """Wait until all pending messages between the focused widget and the app have been handled.

        This posts a `Marker` message behind them and waits for it to arrive.

        The marker passes through the app's queue twice, to also cover messages that the app posted to itself.
        """
        self._marker_received.clear()
        self._marker_seq += 1
        while not self._marker_received.is_set() and self.screen_stack and self.is_running:
            # A message stops bubbling at its sender, which defaults to the widget in whose context this task began.
            (self.focused or self.screen).post_message(self.Marker(self._marker_seq).set_sender(self))
            with contextlib.suppress(TimeoutError):  # the marker is lost if its dialog closes
                async with asyncio.timeout(MARKER_RETRY_S):
                    await self._marker_received.wait()

    def on_typeahead_app_marker(self, message: Marker) -> None:
        if message.seq == self._marker_seq:  # ignore a late duplicate of an earlier marker
            self.post_message(events.Callback(callback=self._marker_received.set))

    # -- Discarding type-ahead -----------------------------------------------------------------------------------------

    def discard_typeahead(self) -> None:
        """Discard all input until the terminal has displayed the next repaint."""
        self._display_seq += 1
        self.call_after_refresh(self._query_terminal, self._display_seq)

    def _query_terminal(self, seq: int) -> None:
        # Each screen is refreshed on its own, so a later change may have been queried already. A reply to the earlier
        # one would then mark the later one as not displayed, and all further keys would be discarded.
        if seq < self._display_seq:
            return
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
    """Call `TypeaheadApp.discard_typeahead` on the app of a screen or widget."""
    app: object = node.app
    assert isinstance(app, TypeaheadApp), "the screen must belong to a TypeaheadApp"
    app.discard_typeahead()
