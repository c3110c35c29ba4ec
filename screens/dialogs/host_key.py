"""The prompt for an unknown SSH host key.

A key is trusted only by an explicit choice, so Cancel has the initial focus.
"""

from __future__ import annotations

from textual import getters
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, VerticalScroll
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button

from hbcore.api.client.public import UnknownHostKey
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views.rows import Cell
from hbtui.widgets.bar import Bar
from hbtui.widgets.form import SingleClickButton
from screens.base import BaseApp


class HostKeyDialog(ModalScreen[str]):
    """A dialog that shows a host key's fingerprint and is dismissed with "once", "save" or "abort"."""

    DEFAULT_CSS = """
    HostKeyDialog #host-key { width: 98%; max-width: 88; height: auto; max-height: 100%; padding: 1 1 0 1; }
    HostKeyDialog Horizontal { height: 1; margin-top: 1; }
    """
    BINDINGS = [
        Binding("escape", "answer('abort')", show=False),
        Binding("o", "answer('once')", show=False),
        Binding("w", "answer('save')", show=False),
        Binding("left", "app.focus_previous", show=False),
        Binding("right", "app.focus_next", show=False),
    ]
    AUTO_FOCUS = "#abort"

    app = getters.app(BaseApp)

    def __init__(self, host_key: UnknownHostKey) -> None:
        super().__init__()
        self.host_key = host_key

    def compose(self) -> ComposeResult:
        with VerticalScroll(id="host-key", classes="dialog", can_focus=False) as dialog:
            dialog.border_title = Content(format_message("tui-host-title"))
            yield Bar(id="question")
            with Horizontal(classes="button-row"):
                yield SingleClickButton(f"w {_('Trust and save')}", id="save", compact=True)
                yield SingleClickButton(f"o {_('Trust until I quit')}", id="once", compact=True)
                yield SingleClickButton(f"Esc {_('Cancel')}", id="abort", compact=True)

    def on_mount(self) -> None:
        key = self.host_key
        model = self.app.model
        self.set_class(model.glyphs.ascii, "-ascii")
        purpose = "tui-host-outage" if model.stale else "tui-host-standby"
        lines: list[Cell] = (
            [((format_message(purpose, node=model.short_name(key.node)), "text"),), ()] if key.node else []
        )
        lines += [
            (
                (
                    format_message(
                        "tui-host-unknown", target=key.host if key.port == 22 else f"[{key.host}]:{key.port}"
                    ),
                    "text",
                ),
            ),
            (),
            ((f"{key.fingerprint} ", "strong"), (f"({key.key_type})", "muted")),
            (),
            ((format_message("tui-host-compare"), "muted"),),
        ]
        question = self.query_one("#question", Bar)
        question.styles.text_wrap = "wrap"  # the app's rule for bars takes precedence over DEFAULT_CSS
        question.show(lines)
        discard_typeahead(self)

    def on_button_pressed(self, event: Button.Pressed) -> None:
        self.action_answer(event.button.id or "abort")

    def action_answer(self, answer: str) -> None:
        if self.app.screen is self:
            self.dismiss(answer)
