"""The prompt for an unknown SSH host key.

A key is trusted only by an explicit choice, so Cancel has the initial focus.
"""

from __future__ import annotations

from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button

from hbcore.api.client.public import UnknownHostKey
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.widgets.bar import Bar


class HostKeyDialog(ModalScreen[str]):
    """A dialog that shows a host key's fingerprint and is dismissed with "once", "save" or "abort"."""

    BINDINGS = [
        Binding("escape", "answer('abort')", id="hostkey.abort"),
        Binding("o", "answer('once')", id="hostkey.once"),
        Binding("w", "answer('save')", id="hostkey.save"),
        Binding("left", "app.focus_previous", id="hostkey.left"),
        Binding("right", "app.focus_next", id="hostkey.right"),
    ]

    def __init__(self, host_key: UnknownHostKey) -> None:
        super().__init__()
        self.host_key = host_key

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(format_message("tui-host-title"))
            yield Bar(id="question")
            with Horizontal(id="buttons"):
                yield Button(_("Cancel"), id="abort", compact=True)
                yield Button(_("o Trust once"), id="once", compact=True)
                yield Button(_("w Save to hbtui's known_hosts"), id="save", compact=True)

    def on_mount(self) -> None:
        host_key = self.host_key
        endpoint = f"[{host_key.host}]:{host_key.port}"
        text = format_message("tui-host-unknown", target=endpoint)
        key = ((host_key.key_type + " ", "muted"), (host_key.fingerprint, "strong"))
        advice = format_message("tui-host-compare")
        self.query_one("#question", Bar).show([((text, "text"),), (), key, (), ((advice, "muted"),)])
        self.query_one("#abort").focus()
        discard_typeahead(self)

    def on_button_pressed(self, event: Button.Pressed) -> None:
        self.dismiss(event.button.id or "abort")

    def action_answer(self, answer: str) -> None:
        self.dismiss(answer)
