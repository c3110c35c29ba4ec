"""The settings page for colors, glyphs and key bindings. Enter changes the selected setting.

A change is saved and takes effect immediately. A key that is already bound to another action cannot be assigned.
"""

from __future__ import annotations

from pathlib import Path

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Vertical
from textual.content import Content
from textual.screen import ModalScreen

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui import settings
from hbtui.keymap import format_keys
from hbtui.settings import GLYPH_MODES
from hbtui.state.model import AppModel
from hbtui.views.rows import Column, Row, ViewContext, cell, paragraph_rows
from hbtui.widgets.bar import Bar
from hbtui.widgets.live_table import LiveTable
from screens.dialogs.picker import PickerDialog
from screens.view_types import TableView

KEY_IDS_MIN_WIDTH = 100  # the width in cells from which the key IDs used in the settings file are shown


class KeyCaptureDialog(ModalScreen[str]):
    """A dialog that is dismissed with the name of the next key pressed, or with "" for Esc."""

    def __init__(self, label: str) -> None:
        super().__init__()
        self.label = label

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(format_message("tui-settings-press", label=self.label))
            self.hint = Bar(id="hint")
            yield self.hint

    def on_mount(self) -> None:
        self.hint.show([((format_message("tui-settings-press-cancel"), "muted"),)])

    def on_key(self, event: events.Key) -> None:
        event.stop()
        event.prevent_default()
        self.dismiss("" if event.key == "escape" else event.key)


class SettingsPage(TableView):
    BINDINGS = [Binding("delete", "reset", "Reset", id="settings.reset")]
    COLUMNS = (Column("", 14), Column("", 0))

    def __init__(self, model: AppModel, path: Path) -> None:
        super().__init__(model, format_message("tui-settings"), "tui-settings")
        self.path = path

    def build_rows(self, view: ViewContext) -> list[Row]:
        user_settings = settings.load(self.path)
        theme = self.app.theme
        rows = [
            *paragraph_rows("file", format_message("tui-settings-file", path=self.path), view),
            *(row for error in user_settings.errors for row in paragraph_rows(error, error, view, "warn")),
            Row("theme", (cell(format_message("tui-settings-theme"), "strong"), cell(theme))),
            Row("glyphs", (cell(format_message("tui-settings-glyphs"), "strong"), cell(user_settings.glyphs))),
            *paragraph_rows("keys", format_message("tui-settings-keys"), view),
        ]
        wide = view.width >= KEY_IDS_MIN_WIDTH
        for key in self.app.all_actions:
            names = " ".join(format_keys(key.id, key.keys, self.model.keymap))
            tone = "key" if key.id in self.model.keymap else "text"
            description = ((_(key.help), "text"), (f"   {key.id}" * wide, "muted"))
            rows.append(Row(f"key:{key.id}", (cell(names, tone), description)))
        return rows

    # -- Changing settings ---------------------------------------------------------------------------------------------

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        kind, __, name = message.key.partition(":")
        match kind:
            case "theme":
                self.open_theme_picker()
            case "glyphs":
                index = GLYPH_MODES.index(settings.load(self.path).glyphs)
                self.save_setting(["glyphs"], [GLYPH_MODES[(index + 1) % len(GLYPH_MODES)]])
            case "key":
                self.app.push_screen(KeyCaptureDialog(name), lambda pressed: self.rebind_key(name, pressed or ""))

    def open_theme_picker(self) -> None:
        rows = [Row(name, (cell(name),)) for name in sorted(self.app.available_themes)]
        picker = PickerDialog(format_message("tui-settings-theme"), (Column("", 0),), rows, self.model.glyphs, ())
        self.app.push_screen(picker, lambda theme: self.save_setting(["theme"], [theme]) if theme else None)

    def rebind_key(self, key_id: str, pressed: str) -> None:
        """Bind `pressed` to the action `key_id`, unless another action or table navigation uses it."""
        used = {
            key: _(binding.label)
            for binding in self.app.all_actions
            if binding.id != key_id
            for key in self.model.keymap.get(binding.id, binding.keys).split(",")
        }
        table_bindings = [binding for binding in LiveTable.BINDINGS if isinstance(binding, Binding)]
        used |= {key: binding.description for binding in table_bindings for key in binding.key.split(",")}
        if pressed in used:
            text = format_message("tui-settings-key-in-use", key=pressed, label=used[pressed])
            self.notify(text, severity="warning", markup=False)
        elif pressed:
            self.save_setting(["key", key_id], [pressed])

    def action_reset(self) -> None:
        kind, __, name = self.table.cursor_key.partition(":")
        if kind in ("theme", "glyphs", "key"):
            self.save_setting([kind, name] if name else [kind], [])

    def save_setting(self, prefix: list[str], values: list[str]) -> None:
        try:
            settings.save(self.path, prefix, values)
        except OSError as error:
            self.notify(format_message("tui-settings-unsaved", reason=error), severity="warning", markup=False)
        self.app.reload_settings()
        self.paint()

    def clipboard_text(self) -> str:
        return str(self.path)
