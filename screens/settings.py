"""Colours, glyphs and keys: a full screen, where Enter changes the line.

Owns the asking. Invariant: a change is there at once, and kept; a key that something else has is not taken from it.
Must not know the file's grammar (hbtui.settings).
"""

from __future__ import annotations

from pathlib import Path
from typing import Any, Protocol, cast

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Vertical
from textual.content import Content
from textual.screen import ModalScreen

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui import settings
from hbtui.keymap import BY_ID, KEYS, format_keys
from hbtui.settings import GLYPH_MODES, TuiSettings
from hbtui.state.model import AppModel
from hbtui.views.rows import Column, Row, ViewContext, cell, paragraph_rows
from hbtui.widgets.bar import Bar
from hbtui.widgets.live_table import LiveTable
from screens.base import TablePage
from screens.dialogs.picker import Choose

WITH_IDS = 100  # cells: from here there is room for the names of keys in the file


class Liked(Protocol):
    """What it needs of the app."""

    available_themes: dict[str, Any]
    theme: str

    def like(self, liked: TuiSettings) -> None: ...


class PressKey(ModalScreen[str]):
    """Dismissed with the next key, "" for Esc."""

    def __init__(self, label: str) -> None:
        super().__init__()
        self.label = label

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(format_message("tui-settings-press", label=self.label))
            self.hint = Bar(id="hint")
            yield self.hint

    def on_mount(self) -> None:
        self.hint.show([((format_message("tui-settings-press-more"), "muted"),)])

    def on_key(self, event: events.Key) -> None:
        event.stop()
        event.prevent_default()
        self.dismiss("" if event.key == "escape" else event.key)


class SettingsPage(TablePage):
    BINDINGS = [Binding("delete", "usual", "As it was", id="settings.usual")]
    COLUMNS = (Column("", 14), Column("", 0))

    def __init__(self, model: AppModel, path: Path) -> None:
        super().__init__(model, format_message("tui-settings"), "tui-settings")
        self.path = path

    def rows(self, view: ViewContext) -> list[Row]:
        liked = settings.load(self.path)
        theme = cast(Liked, self.app).theme
        rows = [
            *paragraph_rows("file", format_message("tui-settings-file", path=self.path), view),
            *(row for one in liked.errors for row in paragraph_rows(one, one, view, "warn")),
            Row("colours", (cell(format_message("tui-settings-colours"), "strong"), cell(theme))),
            Row("glyphs", (cell(format_message("tui-settings-glyphs"), "strong"), cell(liked.glyphs))),
            *paragraph_rows("keys", format_message("tui-settings-keys"), view),
        ]
        wide = view.width >= WITH_IDS
        for key in KEYS:
            names = " ".join(format_keys(key, self.model.keymap))
            own = "key" if key.id in self.model.keymap else "text"
            does = ((_(key.help), "text"), (f"   {key.id}" * wide, "muted"))
            rows.append(Row(f"key:{key.id}", (cell(names, own), does)))
        return rows

    # --- changing ---

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        kind, __, name = message.key.partition(":")
        match kind:
            case "colours":
                self.choose_colours()
            case "glyphs":
                now = GLYPH_MODES.index(settings.load(self.path).glyphs)
                self.keep(["glyphs"], [GLYPH_MODES[(now + 1) % len(GLYPH_MODES)]])
            case "key":
                self.app.push_screen(PressKey(_(BY_ID[name].label)), lambda pressed: self.take_key(name, pressed or ""))

    def choose_colours(self) -> None:
        rows = [Row(name, (cell(name),)) for name in sorted(cast(Liked, self.app).available_themes)]
        chooser = Choose(format_message("tui-settings-colours"), (Column("", 0),), rows, self.model.glyphs, ())
        self.app.push_screen(chooser, lambda chosen: self.keep(["colours"], [chosen]) if chosen else None)

    def take_key(self, name: str, pressed: str) -> None:
        """Not one that is in use, nor one that moves the cursor."""
        used = {
            key: _(one.label) for one in KEYS if one.id != name
            for key in self.model.keymap.get(one.id, one.keys).split(",")
        }  # fmt: skip
        moving = [one for one in LiveTable.BINDINGS if isinstance(one, Binding)]
        used |= {key: one.description for one in moving for key in one.key.split(",")}
        if pressed in used:
            said = format_message("tui-settings-taken", key=pressed, label=used[pressed])
            self.notify(said, severity="warning", markup=False)
        elif pressed:
            self.keep(["key", name], [pressed])

    def action_usual(self) -> None:
        kind, __, name = self.table.cursor_key.partition(":")
        if kind in ("colours", "glyphs", "key"):
            self.keep([kind, name] if name else [kind], [])

    def keep(self, begin: list[str], values: list[str]) -> None:
        try:
            settings.save(self.path, begin, values)
        except OSError as error:
            self.notify(format_message("tui-settings-unsaved", why=error), severity="warning", markup=False)
        cast(Liked, self.app).like(settings.load(self.path))
        self.paint()

    def reading(self) -> str:
        return str(self.path)
