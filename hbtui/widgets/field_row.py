"""A line of a form: label, field, and what is to say about its value.

Owns how it looks, and keeps which resource it belongs to. Must not know what the value means.
"""

from __future__ import annotations

from textual.app import ComposeResult
from textual.containers import Horizontal
from textual.content import Content
from textual.widgets import Input, Label, Static

from hbcore.messages.i18n import _
from hbtui.views.glyphs import Tone
from hbtui.wizard.templates import Field, Part

LONGEST = 1000


class FieldRow(Horizontal):
    """`number`: of the resource that it begins, "" within one. `part` None: a field of the group itself."""

    def __init__(self, number: str, spec: Field, value: str, part: Part | None = None) -> None:
        super().__init__(classes="row")
        self.number, self.spec, self.part = number, spec, part
        self.input = Input(value, placeholder=_(spec.hint), compact=True, select_on_focus=False, max_length=LONGEST)

    def compose(self) -> ComposeResult:
        yield Label(f"{self.number:<2}{_(self.spec.label)}", markup=False)
        yield self.input
        yield Static("", markup=False, classes="state")

    @property
    def value(self) -> str:
        return self.input.value.strip()

    @property
    def wants(self) -> bool:
        return self.spec.need and not self.value

    def judge(self, state: str, tone: Tone) -> None:
        """`state`: what the nodes say of the value, "" while nothing is known."""
        if self.wants:
            state, tone = _("needed"), "warn"
        listed = "F4 " if self.spec.choices else ""
        self.query_one(".state", Static).update(Content(listed + state))
        for one in ("warn", "bad"):
            self.set_class(tone == one, f"-{one}")
