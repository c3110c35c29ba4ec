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
WHERE_IS_THE_CURSOR = "\x1b[6n"
ANSWER_S = 3.0  # a terminal that does not answer delays a key for no longer
SEARCH_S = 2.0
MOST = 8  # times that one key may move the focus
MARKERS = 3  # the key goes down to the focus, up as a binding, and what the binding sent goes up
LOST_S = 0.2  # a marker that did not arrive by then is sent again


class TypedApp(App[int]):
    """Screens call `unseen` where a key that was typed before must not count for what they show from now on."""

    class Marker(Message):
        """Goes the way of a key, behind it."""

        def __init__(self, number: int) -> None:
            super().__init__()
            self.number = number

    def __init__(self, *, ansi_color: bool | None = None) -> None:
        super().__init__(ansi_color=ansi_color)
        self._typed: deque[events.Event] = deque()
        self._handed: events.Event | None = None  # the one that is on its way
        self._handing: asyncio.Task[None] | None = None
        self._markers = 0
        self._arrived = asyncio.Event()  # the last marker
        self._changes = 0  # of what is shown, as far as keys depend on it
        self._seen = 0  # the last of them that the terminal has shown
        self._asked: deque[int] = deque()  # those that it was asked for, in order
        self._late = 0  # answers that were not waited for: they may still come, before the others

    @property
    def blind(self) -> bool:
        """What is shown was not on the terminal yet: what is typed is for something else."""
        return self._seen < self._changes

    @property
    def typing(self) -> bool:
        """A key waits, or has not had its whole effect."""
        return self._handing is not None and not self._handing.done()

    async def on_event(self, event: events.Event) -> None:
        typed = isinstance(event, events.Key | events.Paste | events.CursorPosition) and not event.is_forwarded
        if typed and event is not self._handed:
            self._take(event)
        else:
            await super().on_event(event)

    def pop_screen(self) -> AwaitComplete:
        """What was typed for a dialog is not for the screen behind it; but for one that it `leads_on` to."""
        if not getattr(self.screen, "leads_on", False):
            self.unseen()
        return super().pop_screen()

    # -- one after the other

    def _take(self, event: events.Event) -> None:
        self._typed.append(event)
        if not self.typing:
            self._handing = asyncio.create_task(self._hand())

    async def _hand(self) -> None:
        while self._typed and self.is_running:
            event = self._typed.popleft()
            if isinstance(event, events.CursorPosition):
                if self._late:
                    self._late -= 1
                elif self._asked:
                    self._seen = self._asked.popleft()
            elif not self.blind:
                if isinstance(event, events.Key) and event.key == "enter":
                    await self._found()
                self._handed = event
                self.post_message(event)
                await self._effect()

    async def _effect(self) -> None:
        """Waits until the focused widget has handled the key, and all handlers of the messages that it sent have run.
        Does so again where the key moved the focus.
        """
        for _ in range(MOST):
            place = self._place()
            for _ in range(MARKERS):
                await self._marker_arrives()
            if place == self._place():
                return

    async def _found(self) -> None:
        """The palette searches beside the keys: Enter takes what was found for the letters before it."""
        if isinstance(self.screen, CommandPalette):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(SEARCH_S):
                    for worker in [worker for worker in self.workers if worker.node is self.screen]:
                        with contextlib.suppress(WorkerError):  # the next letter ended it
                            await worker.wait()
            await self._marker_arrives()

    def _place(self) -> tuple[object, object]:
        return (self.screen, self.focused) if self.screen_stack else (None, None)

    async def _marker_arrives(self) -> None:
        """As a key goes, from the focus to the app, behind all that waits there; then behind what the app set off."""
        self._arrived.clear()
        self._markers += 1
        while not self._arrived.is_set() and self.screen_stack and self.is_running:
            (self.focused or self.screen).post_message(self.Marker(self._markers))
            with contextlib.suppress(TimeoutError):  # a dialog that ends takes it along
                async with asyncio.timeout(LOST_S):
                    await self._arrived.wait()

    def on_typed_app_marker(self, message: Marker) -> None:
        if message.number == self._markers:  # not one that was sent again, and came after all
            self.post_message(events.Callback(callback=self._arrived.set))

    # -- only what was seen

    def unseen(self) -> None:
        """What is typed reaches nobody until the terminal has shown what is painted next."""
        self._changes += 1
        self.call_after_refresh(self._ask, self._changes)

    def _ask(self, change: int) -> None:
        self._asked.append(change)
        if self._driver is None or self.is_headless:
            self._take(events.CursorPosition(0, 0))
            return
        self._driver.write(WHERE_IS_THE_CURSOR)
        self._driver.flush()
        self.set_timer(ANSWER_S, partial(self._give_up, change))

    def _give_up(self, change: int) -> None:
        while self._asked and self._asked[0] <= change:
            self._seen = self._asked.popleft()
            self._late += 1


def unseen(node: DOMNode) -> None:
    """For screens: TypedApp.unseen."""
    app: object = node.app
    assert isinstance(app, TypedApp), "the window's screens live in the window's app"
    app.unseen()
