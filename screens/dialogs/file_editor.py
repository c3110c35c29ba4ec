"""The editor for a configuration file, the equivalent of `hbctl config edit`."""

from __future__ import annotations

import hashlib
import unicodedata

from textual import getters
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import HorizontalGroup, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, TextArea

from hbcore.api.client.public import decode_text, encode_text
from hbcore.api.requests.config import EditFiles, FileName
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from screens.base import BaseApp

# A terminal cannot be sent a byte that is not UTF-8, so a character for private use stands in for it during the edit.
_SHOW_INVALID = {0xDC80 + byte: 0xF780 + byte for byte in range(0x80)}
_RESTORE_INVALID = {shown: invalid for invalid, shown in _SHOW_INVALID.items()}


class FileEditor(ModalScreen[bool]):
    """Edits the text of one file, and passes it to the confirmation dialog. Dismissed with True once it is sent.

    `target` is the connection from which the file was read. It matters because ha.cf differs between nodes.
    """

    DEFAULT_CSS = """
    FileEditor {
        #editor-frame { padding: 0 1; }
        TextArea { height: 1fr; scrollbar-size: 1 1; }
    }
    """
    BINDINGS = [Binding("escape", "leave", show=False, priority=True), Binding("ctrl+r", "review", show=False)]

    app = getters.app(BaseApp)

    def __init__(self, name: FileName, data: bytes, target: str) -> None:
        """Raises ValueError if the file has control characters, which could not be shown or saved faithfully."""
        super().__init__()
        self.file_name: FileName = name
        self.original = data
        self.target = target
        text = decode_text(data)
        if not all(c.isprintable() or c in "\t\r\n" or unicodedata.category(c) in ("Zs", "Cs", "Cn") for c in text):
            raise ValueError("control character")
        self._original_text = text.translate(_SHOW_INVALID)
        self.editor = TextArea(self._original_text, show_line_numbers=True, compact=True)
        self.editor.cursor_blink = False
        self._text_at_warning = self.editor.text  # leaving with any other text needs a second Esc

    def compose(self) -> ComposeResult:
        with Vertical(id="editor-frame", classes="dialog") as frame:
            frame.border_title = Content(format_message("tui-config-edit", name=self.file_name))
            yield self.editor
            with HorizontalGroup(classes="button-row"):
                yield Button(f"^R {_('Review')}", "primary", action="screen.review", compact=True)
                yield Button(f"Esc {_('Cancel')}", action="screen.leave", compact=True)

    def on_mount(self) -> None:
        self.set_class(self.app.model.glyphs.ascii, "-ascii")

    def action_review(self) -> None:
        def on_close(sent: bool) -> None:
            if sent:
                self.dismiss(True)

        request = EditFiles(
            files={self.file_name: encode_text(self.editor.text.translate(_RESTORE_INVALID), self.original)},
            originals={self.file_name: hashlib.sha256(self.original).digest()},
        )
        title = format_message("tui-config-edit", name=self.file_name)
        self.app.confirm(request, title, target=self.target, on_close=on_close)

    def action_leave(self) -> None:
        if self.editor.text in (self._text_at_warning, self._original_text):
            self.dismiss(False)
        else:
            self._text_at_warning = self.editor.text
            self.notify(format_message("tui-field-discard"), severity="warning")
