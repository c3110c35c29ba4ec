"""The action menu and the help. Both list `UiAction`s, and run the one that the user picks."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import get_args

from textual import events, getters
from textual.app import ComposeResult
from textual.binding import Binding
from textual.widgets import Input

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width
from hbtui.keymap import format_keys, resolve_keys
from hbtui.views.rows import Column, Row, cell
from hbtui.views.timeline import format_legend
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.key_line import KeyHint, KeyLine
from hbtui.widgets.live_table import fit_columns
from screens.base import BaseApp, HelpSection, UiAction
from screens.dialogs.picker import PickerDialog

MAX_LABEL_WIDTH = 20
MAX_WIDTH = 100
FRAME_WIDTH = 7  # the border, the padding, the cursor and the scrollbar


def _build_heading(text: str) -> Row:
    return Row(f"heading:{text}", (cell(text, "muted"),), is_note=True)


def _build_columns(rows: Iterable[Row]) -> tuple[Column, ...]:
    """Return columns that fit the keys and the labels."""
    cells = [row.cells for row in rows if not row.is_note]
    keys, labels = (max((display_width(row[index][0][0]) for row in cells), default=1) for index in (0, 1))
    return Column("", max(1, keys)), Column("", min(labels, MAX_LABEL_WIDTH)), Column("", 0)


def _wrap_descriptions(rows: Iterable[Row], columns: tuple[Column, ...], width: int) -> list[Row]:
    """Continue each description that exceeds its column on unselectable rows."""
    (*others, available), gap = fit_columns(columns, width)
    indent = " " * (sum(others) + gap * len(others)), "text"
    wrapped = []
    for row in rows:
        first, *rest = wrap_runs(row.cells[-1], width if row.is_note else available) or [()]
        wrapped.append(Row(row.key, (*row.cells[:-1], first), row.is_note))
        wrapped += [Row(f"{row.key}/{index}", ((indent, *line),), is_note=True) for index, line in enumerate(rest)]
    return wrapped


class ActionList(PickerDialog):
    """A list whose row keys are action IDs."""

    app = getters.app(BaseApp)

    def __init__(self, app: BaseApp, title: str, rows: list[Row]) -> None:
        super().__init__(title, _build_columns(rows), rows, app.model.glyphs)
        self.frame.styles.width = self.frame_width = min(MAX_WIDTH, app.size.width - 2)
        self.frame.styles.max_height = app.size.height - 2  # the verdict stays visible
        self.row_key = app.view.selection

    def wrap_rows(self, rows: list[Row]) -> list[Row]:
        return _wrap_descriptions(rows, self.columns, self.frame_width - FRAME_WIDTH)

    def list_hints(self) -> Sequence[KeyHint]:
        return KeyHint("Enter", _("Run"), self.table.action_open), KeyHint("Esc", _("Close"), self.action_leave)

    def choose(self, key: str) -> None:
        """Run the action, or stay open and say why it cannot run."""
        app = self.app
        action = next((action for action in app.list_offered_actions() if action.id == key), None)
        blocker = format_message("tui-action-not-offered") if action is None else action.find_blocker(app)
        if action is None or blocker is not None:
            self.notify(blocker or "", severity="warning")
        elif app.screen is self:
            self.dismiss(key)
            app.call_later(app.perform, action, self.row_key)


class ActionMenu(ActionList):
    """Every action for the selected row and the current view, with the reason beside those that are disabled."""

    BINDINGS = [Binding("space", "leave", show=False)]

    def __init__(self, app: BaseApp) -> None:
        offered = app.list_offered_actions()
        self.actions = [a for a in offered if a.kinds or a.section != "navigation" or a in app.view.ACTIONS]
        subject = app.model.selection_name
        for_row = sorted((a for a in self.actions if a.kinds), key=partial(self.rank_action, app))
        for_view = [a for a in self.actions if not a.kinds and a in app.view.ACTIONS]
        general = [a for a in self.actions if not a.kinds and a not in for_view]
        rows = [self.build_row(app, action) for action in (*for_row, *for_view)]
        for section in get_args(HelpSection):
            if actions := [action for action in general if action.section == section]:
                rows.append(_build_heading(format_message(f"tui-section-{section}").upper()))
                rows += [self.build_row(app, action) for action in actions]
        title = format_message("tui-actions-for", name=subject) if subject and for_row else _("Actions")
        super().__init__(app, title, rows)
        self.rows = self.wrap_rows(self.rows)

    @staticmethod
    def rank_action(app: BaseApp, action: UiAction) -> tuple[bool, bool, int]:
        """Sort like the footer, followed by the other enabled actions and then the disabled ones."""
        is_suggested = action.is_in_footer(app)
        return action.find_blocker(app) is not None, not is_suggested, action.footer if is_suggested else 0

    @staticmethod
    def build_row(app: BaseApp, action: UiAction) -> Row:
        key = action.format_key(app)
        label = action.format_label(app)
        if (blocker := action.find_blocker(app)) is not None:
            reason = f"{app.model.glyphs.bad} {blocker}"
            return Row(action.id, (cell(key, "muted"), cell(label, "muted"), cell(reason, "muted")))
        return Row(action.id, (cell(key, "key"), cell(label, "strong"), cell(_(action.help))))

    def on_key(self, event: events.Key) -> None:
        """Run an action by its own key, unless that key moves the cursor or closes the menu."""
        if event.key in self.active_bindings:
            return
        for action in self.actions:
            if event.key in resolve_keys(action.id, action.keys, self.app.model.keymap):
                event.stop()
                self.choose(action.id)
                return


class HelpDialog(ActionList):
    """All actions of all views by section. Typing filters them; those that do not apply now are dimmed."""

    DEFAULT_CSS = """
    HelpDialog #search { background: $panel; padding: 0 1; }
    """
    BINDINGS = [
        Binding("f1", "leave", show=False),
        Binding("up", "move(-1)", show=False),
        Binding("down", "move(1)", show=False),
        Binding("pageup", "page(-1)", show=False),
        Binding("pagedown", "page(1)", show=False),
    ]
    AUTO_FOCUS = "#search"

    def __init__(self, app: BaseApp) -> None:
        self.offered_ids = {action.id for action in app.list_offered_actions()}
        self.actions = {
            action.id: action
            for action in app.all_actions
            if app.model.source.supports(action.requires)
            and ((view := app.find_view(action)) is None or app.model.source.supports(view.REQUIRES))
            and (action.section != "demo" or app.shown_demo is not None)
        }
        super().__init__(app, _("Help"), self.build_rows(app, ""))
        self.rows = self.wrap_rows(self.rows)

    def compose(self) -> ComposeResult:
        with self.frame:
            yield Input(id="search", placeholder=format_message("tui-help-search"), max_length=60, compact=True)
            yield self.table
            yield KeyLine(*self.list_hints())

    def on_mount(self) -> None:
        self.table.can_focus = False
        self.table.empty_text = format_message("tui-help-no-match")

    def build_rows(self, app: BaseApp, query: str) -> list[Row]:
        words = query.lower().removeprefix("/").split()
        rows = list[Row]()
        for section in get_args(HelpSection):
            heading = format_message(f"tui-section-{section}")
            entries = [
                (self.build_row(app, action), f"{action.label} {action.help}")  # also searchable in English
                for action in self.actions.values()
                if action.section == section
            ]
            if section == "navigation":
                entries = [*((row, "") for row in self.build_basic_rows(app)), *entries]
            matches = [
                row for row, more in entries if all(word in f"{heading} {row.text} {more}".lower() for word in words)
            ]
            rows += [_build_heading(heading.upper()), *matches] if matches else []
        return rows

    def build_row(self, app: BaseApp, action: UiAction) -> Row:
        is_offered = action.id in self.offered_ids
        view = app.find_view(action)
        tab = self.actions.get(f"tab.{view.ID}") if view is not None else None
        text = _(action.help) if tab is None else f"{tab.format_label(app)}: {_(action.help)}"
        keys = " ".join(format_keys(action.id, action.keys, app.model.keymap))
        label = cell(action.format_label(app), "strong" if is_offered else "text")
        return Row(action.id, (cell(keys, "key"), label, cell(text, "text" if is_offered else "muted")))

    @staticmethod
    def build_basic_rows(app: BaseApp) -> list[Row]:
        """Return the keys of every table, which are not actions, and the legend of the groups' last 24 hours."""
        basics = (
            ("j k g G", _("Cursor"), format_message("tui-help-cursor")),
            ("Enter", _("Open"), format_message("tui-help-open")),
            ("", _("Mouse"), format_message("tui-help-mouse")),
            ("", _("Last 24 hours"), format_legend(app.model.glyphs)),
        )
        return [Row(f"basic:{b}", (cell(a, "key"), cell(b, "strong"), cell(c))) for a, b, c in basics]

    def on_input_changed(self, event: Input.Changed) -> None:
        if "?" in event.value:  # the key that opened the help also closes it
            self.action_leave()
            return
        self.table.show(self.columns, self.wrap_rows(self.build_rows(self.app, event.value)))
        self.table.action_move(-len(self.table.rows))
        self.table.scroll_home(animate=False)

    def on_input_submitted(self) -> None:
        self.table.action_open()

    def action_move(self, delta: int) -> None:
        self.table.action_move(delta)

    def action_page(self, direction: int) -> None:
        self.table.action_page(direction)

    def choose(self, key: str) -> None:
        """Run the action, or go to the tab to which it belongs."""
        if key in self.actions:
            view = self.app.find_view(self.actions[key])
            is_elsewhere = view is not None and view.ID and not isinstance(self.app.view, view)
            super().choose(f"tab.{view.ID}" if view is not None and is_elsewhere else key)
