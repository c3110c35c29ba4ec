"""A dialog for finding one entry in a long list, such as the installed agents, by typing a few letters."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from rich.cells import cell_len
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import HorizontalGroup, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, Input, Static

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.rows import Column, Row
from hbtui.widgets.form import get_glyphs
from hbtui.widgets.live_table import LiveTable

MAX_NAME_WIDTH = 34
MAX_NOTE_WIDTH = 20


class SearchEntry(NamedTuple):
    """An entry of the list. The name and description are searched; the note, such as "missing on node3", is not."""

    name: str
    description: str = ""
    note: str = ""


def rank_entries(entries: Sequence[SearchEntry], query: str) -> list[SearchEntry]:
    """Return the entries that match every word of `query`, best first. Equal matches keep their order."""
    words = query.lower().split()
    ranked = []
    for entry in entries:
        ranks = [_rank_word(word, entry.name.lower(), entry.description.lower()) for word in words]
        if None not in ranks:
            ranked.append((sum(filter(None, ranks)), entry))
    return [entry for __, entry in sorted(ranked, key=lambda pair: pair[0])]


def _rank_word(word: str, name: str, description: str) -> int | None:
    """Return how well a word matches, from 0 (best) up, or None if it does not."""
    short_name = name.rpartition(":")[2]  # without the class and provider, which most entries share
    if word in name:
        parts = [name, short_name, *re.split(r"[-_.]", short_name)]
        if word in (name, short_name):
            return 0
        if word in parts:
            return 1
        return 2 if any(part.startswith(word) for part in parts) else 3
    if word in description:
        return 4
    letters = iter(name if ":" in word else short_name)
    return 5 if all(letter in letters for letter in word) else None


class SearchDialog(ModalScreen[str]):
    """A fuzzy search, dismissed with the name of the chosen entry, or with "" if it is canceled."""

    DEFAULT_CSS = """
    SearchDialog {
        align: center middle;
        #search-frame { width: 98%; max-width: 110; height: 90%; max-height: 30; padding: 0 1; }
        #search-query { margin: 1 0; padding: 0 1; background: $primary 25%; }
        #search-description { height: 3; padding-top: 1; color: $foreground 65%; }
        #search-count { width: 1fr; text-align: right; color: $foreground 55%; }
    }
    """
    CSS = "SearchDialog #search-results { height: 1fr; border: none; background: $surface; }"
    AUTO_FOCUS = "#search-query"
    BINDINGS = [
        Binding("escape", "cancel", show=False),
        Binding("up", "move(-1)", show=False),
        Binding("down", "move(1)", show=False),
        Binding("pageup", "move(-10)", show=False),
        Binding("pagedown", "move(10)", show=False),
    ]

    def __init__(
        self, title: str, entries: Iterable[tuple[str, str, str]], empty_text: str, *, allow_other: bool = False
    ) -> None:
        """Set up the dialog.

        Args:
            title: The title of its frame.
            entries: The name, description and note of each choice.
            empty_text: Shown while there are no entries.
            allow_other: A query that matches nothing can itself be chosen.
        """
        super().__init__()
        self.keeps_typeahead = True  # keys typed after a choice are meant for the screen that it opens
        self.title_text = title
        self.empty_text = empty_text
        self.allow_other = allow_other
        self.entries = [SearchEntry(*entry) for entry in entries]
        self.matches: dict[str, SearchEntry] = {}
        self.input = Input(
            placeholder=format_message("tui-search-hint"), max_length=200, compact=True, id="search-query"
        )
        self.input.cursor_blink = False
        self.description = Static(markup=False, id="search-description")
        self.count = Static(markup=False, id="search-count")

    def compose(self) -> ComposeResult:
        self.table = LiveTable("", get_glyphs(self), id="search-results")
        self.table.can_focus = False
        with Vertical(id="search-frame", classes="dialog") as frame:
            frame.border_title = Content(self.title_text)
            yield self.input
            yield self.table
            yield self.description
            with HorizontalGroup(classes="button-row"):
                yield Button(f"Enter {_('Select')}", "primary", id="select", action="screen.select", compact=True)
                yield Button(f"Esc {_('Cancel')}", id="cancel", action="screen.cancel", compact=True)
                yield self.count

    def on_mount(self) -> None:
        self.set_class(get_glyphs(self).ascii, "-ascii")
        self.table.set_header_visible(False)
        self.show_matches()

    def set_entries(self, entries: Iterable[tuple[str, str, str]]) -> None:
        """Replace the entries, for example once their descriptions have been loaded. The selection is kept."""
        self.entries = [SearchEntry(*entry) for entry in entries]
        if self.is_mounted:
            self.show_matches()

    def show_matches(self) -> None:
        query = self.input.value.strip().removeprefix("/")  # out of habit, users start a search with a slash
        matches = rank_entries(self.entries, query)
        self.count.update(f"{len(matches)}/{len(self.entries)}")
        if not matches and query and self.allow_other:
            matches = [SearchEntry(self.input.value.strip(), format_message("tui-search-other"))]
        self.table.empty_text = format_message("tui-search-no-match") if self.entries else self.empty_text
        self.matches = {entry.name: entry for entry in matches}
        name_width = min(MAX_NAME_WIDTH, max((cell_len(entry.name) for entry in matches), default=0))
        note_width = min(MAX_NOTE_WIDTH, max((cell_len(entry.note) for entry in matches), default=0))
        self.table.show(
            (Column("", name_width + 1), Column("", 0), Column("", note_width + 1)),
            [
                Row(name, (((name, "text"),), ((description, "muted"),), ((note, "muted"),)))
                for name, description, note in self.matches.values()
            ],
        )
        self.show_description()

    def show_description(self) -> None:
        entry = self.matches.get(self.table.cursor_key)
        self.description.update("  ".join(filter(None, entry or ())), layout=False)

    def on_input_changed(self) -> None:
        self.show_matches()
        self.table.select(next(iter(self.matches), ""))
        self.table.scroll_home(animate=False)

    def on_live_table_highlighted(self) -> None:
        self.show_description()

    def on_input_submitted(self) -> None:
        self.action_select()

    def on_live_table_opened(self) -> None:
        self.action_select()

    def action_move(self, delta: int) -> None:
        self.table.action_move(delta)

    def action_select(self) -> None:
        if self.table.cursor_key and self.is_active:
            self.dismiss(self.table.cursor_key)

    def action_cancel(self) -> None:
        self.keeps_typeahead = False
        if self.is_active:  # a second click would close the dialog below
            self.dismiss("")
