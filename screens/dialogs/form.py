"""A dialog with a form that builds a request, optionally tests it, and passes it to the confirmation dialog."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Literal

from textual import getters, work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import HorizontalGroup, VerticalGroup
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, Static

from hbcore.api.client.public import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema.actions import Action
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.glyphs import StatusTone
from hbtui.widgets.bar import build_content
from hbtui.widgets.form import Form, FormField, MessageArea
from hbtui.widgets.form_fields import attribute_findings
from screens.base import BaseApp

RequestBuilder = Callable[[dict[str, str]], ChangeRequest | Action]
FormTest = Callable[[dict[str, str]], Awaitable[tuple[bool, str]]]  # returns whether it passed, and the details


class FieldError(ValueError):
    """Raised by a request builder or test for a value that is invalid in combination with others.

    `key` is the field beside which the message is shown; "" for none.
    """

    def __init__(self, key: str, message: str) -> None:
        super().__init__(message)
        self.key = key


class FormDialog(ModalScreen[bool]):
    """A form with the buttons Review, Test and Cancel. It is dismissed with True once the change has been sent."""

    DEFAULT_CSS = """
    FormDialog {
        align: center middle;
        #form-frame { width: 98%; max-width: 88; max-height: 100%; padding: 1 1 0 1; }
        #form-intro { padding: 0 0 1 2; color: $foreground 75%; }
        #form-result { padding-left: 2; }
        #form-buttons { padding: 1 0 0 2; }
    }
    """
    AUTO_FOCUS = ""
    BINDINGS = [
        Binding("escape", "leave", show=False),
        Binding("ctrl+r", "review", show=False),
        Binding("ctrl+t", "test", show=False),
        Binding("up,left", "app.focus_previous", show=False),
        Binding("down,right", "app.focus_next", show=False),
    ]

    app = getters.app(BaseApp)

    def __init__(
        self,
        title: str,
        fields: Sequence[FormField],
        build_request: RequestBuilder,
        *,
        values: Mapping[str, str] | None = None,
        test: FormTest | None = None,
        intro: str = "",
    ) -> None:
        """Set up the dialog.

        Args:
            title: The translated title of this dialog and of the confirmation.
            fields: The fields of the form.
            build_request: Converts valid values to the change. It may raise `FieldError`.
            values: The initial values, by key.
            test: Tries valid values without saving them. It may raise `FieldError` or `ControlError`.
            intro: Translated text above the fields.
        """
        super().__init__()
        self.title_text = title
        self.build_request = build_request
        self.test = test
        self.form = Form(fields, values)
        self.intro = Static(intro, markup=False, id="form-intro")
        self.intro.display = bool(intro)
        self.result = Static(markup=False, id="form-result")
        self.result.display = False
        self.result_area = MessageArea(self.result)
        self._test_failure = ""  # of the current values
        self._discard_armed = False

    def compose(self) -> ComposeResult:
        with VerticalGroup(id="form-frame", classes="dialog") as frame:
            frame.border_title = Content(self.title_text)
            yield self.intro
            yield self.form
            yield self.result_area
            with HorizontalGroup(id="form-buttons", classes="button-row"):
                yield Button(f"^R {_('Review')}", "primary", id="review", action="screen.review", compact=True)
                if self.test is not None:
                    yield Button(f"^T {_('Test')}", id="test", action="screen.test", compact=True)
                yield Button(f"Esc {_('Cancel')}", id="cancel", action="screen.cancel", compact=True)

    def on_mount(self) -> None:
        self.set_class(self.app.model.glyphs.ascii, "-ascii")
        self.form.focus_field()
        self.fit_form()

    def on_resize(self) -> None:
        self.call_after_refresh(self.fit_form)

    def fit_form(self) -> None:
        """Limit the form's height, so that it scrolls and the buttons stay visible."""
        others = [widget for widget in (self.intro, self.result_area, *self.query("#band")) if widget.display]
        frame_and_buttons = 5
        reserved = frame_and_buttons + sum(widget.outer_size.height for widget in others)
        self.form.styles.max_height = max(5, self.app.size.height - reserved)

    def show_result(self, text: str, tone: StatusTone | Literal[""] = "") -> None:
        glyphs = self.app.model.glyphs
        prefix = f"{glyphs[tone]} " if tone else ""
        self.result.display = bool(text)
        self.result.update(build_content(((prefix + text, tone),), self.app.current_theme.ansi))
        self.call_after_refresh(self.fit_form)

    def show_error(self, error: FieldError | ControlError) -> None:
        if isinstance(error, FieldError) and error.key:
            self.show_result("")
            self.form.show_errors({error.key: str(error)}, focus=True)
        else:
            self.show_result(str(error), "bad")

    def on_form_changed(self) -> None:
        """Withdraw the result, which applied to other values."""
        self._test_failure = ""
        self.reset_result()

    def reset_result(self) -> None:
        self._discard_armed = False
        self.workers.cancel_group(self, "check")
        if self.result.display:
            self.show_result("")

    def on_form_submitted(self) -> None:
        self.action_review()

    def action_review(self) -> None:
        self.reset_result()
        if not self.form.validate():
            return
        try:
            request = self.build_request(self.form.values)
        except FieldError as error:
            self.show_error(error)
            return

        def on_close(sent: bool) -> None:
            if sent:
                self.dismiss(True)
            elif isinstance(request, ChangeRequest):
                self.show_findings(request)

        warning = format_message("tui-field-test-failed", reason=self._test_failure) if self._test_failure else ""
        self.app.confirm(request, self.title_text, on_close=on_close, warning=warning)

    @work(exclusive=True, group="check")
    async def show_findings(self, request: ChangeRequest) -> None:
        """Show the nodes' validation errors and warnings beside the fields that they concern."""
        model = self.app.model
        try:
            draft = await model.draft(model.source.target, request)
        except ControlError as error:
            self.show_error(error)
            return
        findings = attribute_findings(draft, self.form.fields, self.form.values, model.shorten_names)
        self.form.show_errors(findings.errors, findings.warnings, focus=True)
        if findings.other_errors:
            self.show_result("\n".join(findings.other_errors), "bad")

    def action_test(self) -> None:
        if self.test is not None and self.form.validate():
            self.run_test(self.test)

    @work(exclusive=True, group="check")
    async def run_test(self, test: FormTest) -> None:
        self._discard_armed = False
        self.show_result(format_message("tui-field-testing"), "busy")
        try:
            passed, details = await test(self.form.values)
        except (FieldError, ControlError) as error:
            self.show_error(error)
        else:
            self._test_failure = "" if passed else details
            self.show_result(details, "ok" if passed else "bad")

    def action_leave(self) -> None:
        """Close the dialog. With edits, that takes a second Esc, since the first may have been meant for the review."""
        if self.form.is_edited and not self._discard_armed:
            self.reset_result()
            self._discard_armed = True
            self.show_result(format_message("tui-field-discard"), "warn")
        else:
            self.action_cancel()

    def action_cancel(self) -> None:
        self.dismiss(False)
