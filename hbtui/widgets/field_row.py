"""The input row of the group form."""

from __future__ import annotations

from textual.app import ComposeResult
from textual.containers import Horizontal
from textual.content import Content
from textual.widgets import Input, Label, Static

from hbcore.api.client.public import MASK, find_secrets, is_secret_name, split_parameters
from hbcore.messages.i18n import _
from hbtui.views.glyphs import Tone
from hbtui.wizard.templates import FormField, WizardResource

MAX_INPUT_LENGTH = 1000


class FieldRow(Horizontal):
    """A label, an input and the validation result for one form field.

    Attributes:
        number: The resource's number if this is its first field, otherwise "".
        field: The definition of the field.
        resource: The resource that the field belongs to, or None for a field of the group itself.
    """

    def __init__(self, number: str, field: FormField, value: str, resource: WizardResource | None = None) -> None:
        super().__init__(classes="row")
        self.number, self.field, self.resource = number, field, resource
        self.input = Input(
            value, placeholder=_(field.hint), compact=True, select_on_focus=value == MASK, max_length=MAX_INPUT_LENGTH
        )
        self.hide_secret()

    def on_mount(self) -> None:
        self.watch(self.input, "value", self.hide_secret)  # unlike a message, this runs before the next repaint

    def hide_secret(self) -> None:
        """Mask the input if it is a password, or while it contains one, as in `ocf:heartbeat:mysql::passwd=x`."""
        self.input.password = is_secret_name(self.field.key) or bool(find_secrets(split_parameters(self.input.value)))

    def compose(self) -> ComposeResult:
        yield Label(f"{self.number:<2}{_(self.field.label)}", markup=False)
        yield self.input
        yield Static("", markup=False, classes="state")

    @property
    def value(self) -> str:
        return self.input.value.strip()

    @property
    def is_missing(self) -> bool:
        return self.field.required and not self.value

    def show_validation(self, text: str, tone: Tone) -> None:
        """Show the nodes' validation result next to the input; `text` is "" while there is none.

        An empty required field is flagged instead.
        """
        if self.is_missing:
            text, tone = _("required"), "warn"
        list_hint = "F4 " if self.field.choices else ""
        self.query_one(".state", Static).update(Content(list_hint + text))
        for level in ("warn", "bad"):
            self.set_class(tone == level, f"-{level}")
