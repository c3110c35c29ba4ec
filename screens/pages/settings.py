"""The settings page for colors, glyphs and key bindings. Enter changes the selected setting.

A change is saved and takes effect immediately. A key cannot be assigned if another action that can be offered at the
same time already has it.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import get_args

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Vertical
from textual.content import Content
from textual.screen import ModalScreen

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui import settings
from hbtui.keymap import format_keys, resolve_keys
from hbtui.settings import GLYPH_MODES
from hbtui.state.model import AppModel
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Column, Row, ViewContext, cell, paragraph_rows
from hbtui.widgets.key_line import KeyHint, KeyLine
from hbtui.widgets.live_table import LiveTable
from screens.base import BaseApp, HelpSection, UiAction
from screens.dialogs.picker import PickerDialog
from screens.view_types import TableView

SETTING_KINDS = ("theme", "glyphs", "key")
KEY_IDS_MIN_WIDTH = 100  # the width in cells from which the key IDs used in the settings file are shown


def can_be_offered_together(app: BaseApp, first: UiAction, second: UiAction) -> bool:
    """True unless the actions belong to different views or kinds of row, or are alternatives such as on and off."""
    views = app.find_view(first), app.find_view(second)
    if None not in views and views[0] is not views[1]:
        return False
    if first.kinds and second.kinds and not set(first.kinds) & set(second.kinds):
        return False
    return not (first.keys and first.keys == second.keys and (first.when or second.when))


def find_key_conflict(app: BaseApp, action: UiAction, key: str, pending: Sequence[UiAction] = ()) -> str | None:
    """Return the label of whatever else `key` does where `action` is offered, or None if it is free.

    `pending` has further actions, which the app does not have yet.
    """
    for other in (*app.all_actions, *pending):
        is_bound = other.id != action.id and key in resolve_keys(other.id, other.keys, app.model.keymap)
        if is_bound and can_be_offered_together(app, action, other):
            return other.format_label(app)
    table_keys = {
        key for binding in LiveTable.BINDINGS if isinstance(binding, Binding) for key in binding.key.split(",")
    }
    return _("Cursor") if key in table_keys - set(action.keys.split(",")) else None


class KeyCaptureDialog(ModalScreen[str]):
    """A dialog that is dismissed with the name of the next key pressed, or with "" for Esc."""

    DEFAULT_CSS = "KeyCaptureDialog > Vertical { width: 60; max-width: 100%; height: auto; padding: 1 1 0 1; }"

    def __init__(self, label: str, glyphs: Glyphs) -> None:
        super().__init__(classes="-ascii" if glyphs.ascii else None)
        self.label = label

    def compose(self) -> ComposeResult:
        with Vertical(classes="dialog") as frame:
            frame.border_title = Content(format_message("tui-settings-press", label=self.label))
            yield KeyLine(KeyHint("Esc", _("Cancel"), partial(self.dismiss, "")))

    def on_key(self, event: events.Key) -> None:
        event.stop()
        event.prevent_default()
        self.dismiss("" if event.key == "escape" else event.key)


class SettingsPage(TableView):
    ACTIONS = (
        UiAction("settings.change", "enter", "Change", lambda app: app.get_view(SettingsPage).change_setting(),
                 "Settings: change the selected one", "session", SETTING_KINDS, footer=1),
        UiAction("settings.reset", "delete", "Reset", lambda app: app.get_view(SettingsPage).reset_setting(),
                 "Settings: restore the default", "session", SETTING_KINDS, footer=2),
    )  # fmt: skip
    COLUMNS = (Column("", 20), Column("", 12), Column("", 0))

    def __init__(self, model: AppModel, path: Path) -> None:
        super().__init__(model, format_message("tui-settings"), "tui-settings")
        self.path = path

    def on_mount(self) -> None:
        self.user_settings = settings.load(self.path, [action.id for action in self.app.all_actions])
        if self.user_settings.commands == self.app.settings.commands != []:
            self.user_settings.errors = self.app.settings.errors  # only the app knows which of their keys are taken

    def build_rows(self, view: ViewContext) -> list[Row]:
        app = self.app
        user_settings = self.user_settings
        glyph_modes = cell(", ".join(GLYPH_MODES), "muted")
        rows = [
            *paragraph_rows("file", format_message("tui-settings-file", path=self.path), view),
            *(row for error in user_settings.errors for row in paragraph_rows(error, error, view, "warn")),
            Row("theme", (cell(format_message("tui-settings-theme"), "strong"), cell(app.theme), ())),
            Row(
                "glyphs",
                (cell(format_message("tui-settings-glyphs"), "strong"), cell(user_settings.glyphs), glyph_modes),
            ),
        ]
        wide = view.width >= KEY_IDS_MIN_WIDTH
        actions = {action.id: action for action in app.all_actions}.values()
        for section in get_args(HelpSection):
            if section == "commands":  # their keys are in their own lines of the file
                continue
            rows += paragraph_rows(section, format_message(f"tui-section-{section}").upper(), view)
            for action in (action for action in actions if action.section == section):
                names = " ".join(format_keys(action.id, action.keys, self.model.keymap)) or "-"
                keys = cell(names + " *" * (action.id in self.model.keymap), "key")
                description = ((_(action.help), "text"), (f"   {action.id}" * wide, "muted"))
                rows.append(Row(f"key:{action.id}", (cell(action.format_label(app), "strong"), keys, description)))
        return rows

    # -- Changing settings ---------------------------------------------------------------------------------------------

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        self.change_setting()

    def change_setting(self) -> None:
        kind, __, name = self.selection.partition(":")
        match kind:
            case "theme":
                self.open_theme_picker()
            case "glyphs":
                index = GLYPH_MODES.index(self.user_settings.glyphs)
                self.save_setting(["glyphs"], [GLYPH_MODES[(index + 1) % len(GLYPH_MODES)]])
            case "key":
                action = self.app.get_action(name)
                dialog = KeyCaptureDialog(action.format_label(self.app), self.model.glyphs)
                self.app.push_screen(dialog, lambda key: self.rebind_key(action, key) if key else None)

    def open_theme_picker(self) -> None:
        rows = [Row(name, (cell(name),)) for name in sorted(self.app.available_themes)]
        picker = PickerDialog(
            format_message("tui-settings-theme"), (Column("", 0),), rows, self.model.glyphs, self.app.theme
        )
        self.app.push_screen(picker, lambda theme: self.save_setting(["theme"], [theme]) if theme else None)

    def rebind_key(self, action: UiAction, key: str) -> None:
        if (label := find_key_conflict(self.app, action, key)) is not None:
            text = format_message("tui-settings-key-in-use", key=key, label=label)
            self.notify(text, severity="warning")
        else:
            self.save_setting(["key", action.id], [key])

    def reset_setting(self) -> None:
        kind, __, name = self.selection.partition(":")
        self.save_setting([kind, name] if name else [kind], [])

    def save_setting(self, prefix: list[str], values: list[str]) -> None:
        try:
            settings.save(self.path, prefix, values)
        except OSError as error:
            self.notify(format_message("tui-settings-unsaved", reason=error), severity="warning")
        self.user_settings = self.app.reload_settings()
        self.app.repaint()

    def clipboard_text(self) -> str:
        return str(self.path)
