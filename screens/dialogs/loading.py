"""A dialog that stands in for another one while its data is loading."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from textual import getters, work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import VerticalGroup
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, Static

from hbcore.api.client.public import ControlError
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from screens.base import BaseApp


class LoadingDialog(ModalScreen[None]):
    """Replaces itself with the dialog that `load` returns, or shows the `ControlError` that it raises.

    It keeps the keys that are typed in the meantime from reaching the dashboard, where they would be commands.
    """

    DEFAULT_CSS = """
    LoadingDialog {
        #loading-frame { width: 98%; max-width: 88; padding: 1 1 0 3; }
        #loading-text.-failed { color: $error; }
        #loading-text { margin-bottom: 1; }
    }
    """
    AUTO_FOCUS = ""
    BINDINGS = [Binding("escape", "dismiss", show=False)]

    app = getters.app(BaseApp)

    def __init__(self, title: str, load: Callable[[], Awaitable[ModalScreen[Any]]]) -> None:
        super().__init__()
        self.title_text = title
        self.load = load
        self.text = Static(format_message("tui-loading"), markup=False, id="loading-text")

    def compose(self) -> ComposeResult:
        with VerticalGroup(id="loading-frame", classes="dialog button-row") as frame:
            frame.border_title = Content(self.title_text)
            yield self.text
            yield Button(f"Esc {_('Cancel')}", id="cancel", action="screen.dismiss", compact=True)

    def on_mount(self) -> None:
        self.set_class(self.app.model.glyphs.ascii, "-ascii")
        self.open_dialog()

    @work
    async def open_dialog(self) -> None:
        try:
            dialog = await self.load()
        except ControlError as error:
            self.text.add_class("-failed").update(str(error))
        else:
            if self.app.screen is self:
                self.app.pop_screen()
                self.app.call_later(self.app.push_screen, dialog)
