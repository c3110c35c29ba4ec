"""The comparison of the two copies in a DRBD split brain, from which the user chooses the one to discard.

Neither choice is a default: Cancel has the initial focus, and a choice only opens the confirmation dialog.
"""

from __future__ import annotations

from textual import getters
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, VerticalScroll
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button

from hbcore.api.requests.drbd import CopyComparison, RecoverSplitBrain
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width, pad
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from hbtui.widgets.form import SingleClickButton
from screens.base import BaseApp
from screens.dialogs.confirm import FRAME_WIDTH, MAX_WIDTH

COLUMN_GAP = 2


class SplitBrainDialog(ModalScreen[None]):
    """A dialog that shows both copies side by side."""

    DEFAULT_CSS = """
    SplitBrainDialog #copies { width: 98%; max-width: 88; height: auto; max-height: 100%; padding: 0 1; }
    SplitBrainDialog Horizontal { dock: bottom; height: 2; padding-top: 1; background: $surface; }
    """
    BINDINGS = [
        Binding("escape", "leave", show=False),
        Binding("1", "choose(0)", show=False),
        Binding("2", "choose(1)", show=False),
        Binding("left", "app.focus_previous", show=False),
        Binding("right", "app.focus_next", show=False),
    ]
    AUTO_FOCUS = "#cancel"

    app = getters.app(BaseApp)

    def __init__(self, comparison: CopyComparison) -> None:
        super().__init__()
        self.comparison = comparison
        self.choices = list(comparison.commands)[:2]

    def compose(self) -> ComposeResult:
        with VerticalScroll(id="copies", classes="dialog", can_focus=False) as dialog:
            dialog.border_title = Content(format_message("tui-recover-title", group=self.comparison.group))
            yield Bar(id="comparison")
            with Horizontal(classes="button-row"):
                for index, node in enumerate(self.choices):
                    label = format_message("tui-recover-choice", node=self.app.model.short_name(node))
                    yield SingleClickButton(Content(f"{index + 1} {label}"), name=str(index), compact=True)
                yield SingleClickButton(f"Esc {_('Cancel')}", id="cancel", compact=True)

    def on_mount(self) -> None:
        model = self.app.model
        summary = self.comparison.summary
        self.set_class(model.glyphs.ascii, "-ascii")
        header, *rows = self.comparison.format_rows()
        header = list(map(model.short_name, header))
        widths = [max(map(display_width, column)) + COLUMN_GAP for column in zip(header, *rows, strict=True)]

        def render_row(row: list[str], tone: str) -> Cell:
            return tuple((pad(text, widths[index]), tone if index else "muted") for index, text in enumerate(row))

        lines = [render_row(header, "strong"), *(render_row(row, "text") for row in rows)]
        if summary is not None:
            width = min(MAX_WIDTH, self.app.size.width - 2) - FRAME_WIDTH
            lines += [(), *wrap_runs(((model.shorten_names(summary.text), "warn"),), width)]
        bar = self.query_one("#comparison", Bar)
        bar.styles.text_wrap = "wrap"  # the app's rule for bars takes precedence over DEFAULT_CSS
        bar.show(lines)
        discard_typeahead(self)

    def on_button_pressed(self, event: Button.Pressed) -> None:
        self.action_leave() if event.button.name is None else self.action_choose(int(event.button.name))

    def action_leave(self) -> None:
        if self.app.screen is self:
            self.dismiss()

    def action_choose(self, index: int) -> None:
        if self.app.screen is not self or index >= len(self.choices):
            return
        node = self.choices[index]
        group = self.comparison.group
        name = self.app.model.short_name(node)
        title = format_message("tui-recover-confirm", group=group, node=name)
        self.app.pop_screen()
        self.app.call_later(self.app.confirm, RecoverSplitBrain(group=group, discard=node), title, confirm_name=name)
