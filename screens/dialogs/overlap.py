"""The questions about a new group: whether two copies may run at once, and whether to set up storage fencing.

The safe answer has the initial focus. `y` is not a key here, because it confirms the dialog or step underneath.
"""

from __future__ import annotations

from textual import getters
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, VerticalScroll
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button

from hbcore.api.schema.changes import FencingQuestion, OverlapQuestion
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views.rows import cell
from hbtui.widgets.bar import Bar
from hbtui.widgets.form import SingleClickButton
from hbtui.widgets.key_line import KeyHint, KeyLine
from screens.base import BaseApp


class OverlapDialog(ModalScreen[str]):
    """A dialog that is dismissed with the group's `exclusive`, "true" or "false", or with "" if it is canceled."""

    DEFAULT_CSS = """
    OverlapDialog #overlap { width: 98%; max-width: 88; height: auto; max-height: 100%; padding: 1 1 0 1; }
    OverlapDialog Horizontal { height: 1; margin-top: 1; }
    OverlapDialog KeyLine { margin-left: 1; }
    """
    BINDINGS = [
        Binding("escape", "answer('')", show=False),
        Binding("left", "app.focus_previous", show=False),
        Binding("right", "app.focus_next", show=False),
    ]
    AUTO_FOCUS = "#no"
    TITLE_CODE = "tui-overlap-title"
    YES, NO = "false", "true"

    app = getters.app(BaseApp)

    def __init__(self, question: OverlapQuestion | FencingQuestion) -> None:
        super().__init__()
        self.question = question

    def compose(self) -> ComposeResult:
        with VerticalScroll(id="overlap", classes="dialog", can_focus=False) as dialog:
            dialog.border_title = Content(format_message(self.TITLE_CODE))
            yield Bar(id="question")
            with Horizontal(classes="button-row"):
                yield SingleClickButton(_("No"), id="no", compact=True)
                yield SingleClickButton(_("Yes"), id="yes", compact=True)
                yield KeyLine(
                    KeyHint("Tab", _("Next"), self.focus_next),
                    KeyHint("Enter", _("Select"), self.press_focused),
                    KeyHint("Esc", _("Cancel"), lambda: self.action_answer("")),
                )

    def on_mount(self) -> None:
        self.set_class(self.app.model.glyphs.ascii, "-ascii")
        self.add_class("-opaque")  # it always covers another dialog or a flow
        question = self.question
        shorten = self.app.model.shorten_names
        bar = self.query_one("#question", Bar)
        bar.styles.text_wrap = "wrap"  # the app's rule for bars takes precedence over DEFAULT_CSS
        bar.show(
            [
                cell(question.question.text, "strong"),
                cell(question.advice.text),
                (),
                cell(shorten(format_message("overlap-if-no", outcome=question.if_no.text))),
                cell(shorten(format_message("overlap-if-yes", outcome=question.if_yes.text))),
            ]
        )
        discard_typeahead(self)

    def press_focused(self) -> None:
        if isinstance(self.focused, Button):
            self.focused.press()

    def on_button_pressed(self, event: Button.Pressed) -> None:
        self.action_answer(self.YES if event.button.id == "yes" else self.NO)

    def action_answer(self, answer: str) -> None:
        if self.app.screen is self:
            self.dismiss(answer)


class FencingOfferDialog(OverlapDialog):
    """A dialog that is dismissed with `AddGroup.storage_fencing`, or with "" if it is canceled."""

    TITLE_CODE = "tui-fencing-offer-title"
    YES, NO = "yes", "no"
