"""The form widget: one row per field, with validation, help and a collapsible section of advanced fields.

The form, not its rows, holds the values and errors. Rows can therefore be mounted late or be rebuilt without losing
anything that was typed. `hbtui.widgets.form_fields` has validators, and builds fields from an agent's metadata.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Literal

from rich.cells import cell_len
from rich.segment import Segment
from rich.text import Text
from textual import events
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import HorizontalGroup, VerticalGroup, VerticalScroll
from textual.content import Content
from textual.dom import DOMNode
from textual.message import Message
from textual.strip import Strip
from textual.style import Style
from textual.suggester import SuggestFromList
from textual.widget import Widget
from textual.widgets import Button, Input, OptionList, Select, Static

from hbcore.api.client.public import find_in_value, find_secrets, is_free_text, split_parameters
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import wrap_text
from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.widgets.line_view import PlainScrollBar

MAX_INPUT_LENGTH = 1000
MAX_LABEL_WIDTH = 28  # a longer label wraps
# Textual orders the focus by position, which a new row lacks until the next layout, so a fast Tab would skip that row.
# With equal sort keys, the rows keep the order of their creation.
ROW_FOCUS_ORDER = (0, 0)
MAX_SUGGESTIONS_SHOWN = 8
MIN_HELP_LINES = 2  # enough for most fields, so that the form rarely changes its height
MAX_HELP_LINES = 5  # an agent's description of a parameter can fill a page
ON = "true"  # the value of a toggle that is on; it is "" while off

Validator = Callable[[str], str | None]  # returns the error message for a value that is not empty, or None
FieldKind = Literal["text", "secret", "choice", "toggle"]


@dataclass(frozen=True)
class FormField:
    """The definition of one field. Give `label`, `hint` and `help` as English literals; the form translates them.

    Attributes:
        key: The field's key in `Form.values`.
        label: The text to the left of the input.
        hint: The placeholder of an empty input, or the text beside a toggle.
        example: A sample value, which is the placeholder instead of `hint` and is marked as an example.
        kind: The type of input. The value of a toggle is `ON` or "".
        default: The initial value. A choice without one starts at its first option.
        choices: The options of a choice, as values or (value, translated label) pairs.
        required: Whether an empty value is an error.
        help: Shown below the form while the field has the focus.
        advanced: Whether it is in the collapsed section. It is shown anyway if it starts with a non-default value.
        validate: Checks a value that is not empty.
        suggestions: Values that are offered for completion, and can be clicked in the help line.
        visible_if: Receives the values of all fields, and returns whether this field applies.
        translate: False if the texts do not come from our catalog, as with an agent's parameters.
    """

    key: str
    label: str
    hint: str = ""
    _: KW_ONLY
    example: str = ""
    kind: FieldKind = "text"
    default: str = ""
    choices: Sequence[str | tuple[str, str]] = ()
    required: bool = False
    help: str = ""
    advanced: bool = False
    validate: Validator | None = None
    suggestions: Sequence[str] = ()
    visible_if: Callable[[Mapping[str, str]], bool] | None = None
    translate: bool = True

    @property
    def options(self) -> dict[str, str]:
        """The label of each choice, by value."""
        return dict((choice, choice) if isinstance(choice, str) else choice for choice in self.choices)

    @property
    def initial_value(self) -> str:
        return self.default or next(iter(self.options), "")

    @property
    def placeholder(self) -> str:
        return format_message("tui-field-example", example=self.example) if self.example else self.localize(self.hint)

    def localize(self, text: str) -> str:
        return _(text) if text and self.translate else text

    def find_error(self, value: str) -> str | None:
        """Return why `value` is not acceptable, or None if it is."""
        if not value:
            return _("required") if self.required else None
        if self.kind == "text" and not is_free_text(self.key) and (pasted := find_in_value(value)):
            return format_message("usage-pasted", **pasted.args)
        return self.validate(value) if self.validate is not None else None


def get_glyphs(node: DOMNode) -> Glyphs:
    """Return the glyph set of the app to which a widget belongs."""
    return getattr(getattr(node.app, "model", None), "glyphs", UNICODE)


def use_plain_scrollbar(widget: Widget) -> None:
    if get_glyphs(widget).ascii:
        widget.vertical_scrollbar.renderer = PlainScrollBar  # type: ignore[misc]


class SingleClickButton(Button):
    """A button that ignores the second half of a double click, which was aimed at what the dialog has covered."""

    def on_click(self, event: events.Click) -> None:
        if event.chain > 1:
            event.prevent_default()


def set_label(button: Button, label: str) -> None:
    """Change a button's label and adjust its width, which Textual would leave as it was."""
    if str(button.label) != label:
        button.label = Content(label)
        button.refresh(layout=True)


class MessageArea(VerticalScroll):
    """A container for errors and notices. Beyond half of the terminal, it scrolls instead of cutting them off."""

    DEFAULT_CSS = "MessageArea { height: auto; max-height: 50vh; scrollbar-size-vertical: 1; }"

    def on_mount(self) -> None:
        use_plain_scrollbar(self)

    def allow_focus(self) -> bool:
        """Tab stops here only if there is something to scroll to."""
        return self.max_scroll_y > 0


class TextInput(Input):
    """An input that masks secrets and keeps them out of the clipboard."""

    def __init__(self, field: FormField, value: str) -> None:
        super().__init__(
            value,
            placeholder=field.placeholder,
            suggester=SuggestFromList(field.suggestions) if field.suggestions else None,
            max_length=MAX_INPUT_LENGTH,
            compact=True,
        )
        self.is_secret = field.kind == "secret"
        self.cursor_blink = False
        self.mask_secret()

    def on_mount(self) -> None:
        self.watch(self, "value", self.mask_secret)  # unlike a message, this runs before the next repaint

    def mask_secret(self) -> None:
        """Mask a password, and any text while it contains one, as in `https://user:password@host`."""
        self.password = self.is_secret or bool(find_secrets(split_parameters(self.value)))

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        return not (self.password and action in ("copy", "cut"))

    def render_line(self, y: int) -> Strip:
        strip = super().render_line(y)
        if self.password and get_glyphs(self).ascii:
            return Strip([Segment(text.replace("•", "*"), style) for text, style, __ in strip], strip.cell_length)
        return strip


class ChoiceInput(Select[str], inherit_bindings=False):
    """A drop-down list that leaves Up, Down and Enter to the form. Typing selects a choice, open or not."""

    BINDINGS = [
        Binding("space", "show_overlay", show=False),
        Binding("left", "cycle(-1)", show=False),
        Binding("right", "cycle(1)", show=False),
    ]

    def __init__(self, field: FormField, value: str) -> None:
        labels = field.options
        labels.setdefault(value, value)  # a configured value that is not among the choices must survive an edit
        self.choices = list(labels)
        self._labels = labels
        self._typed = ""
        options = [(Text(label), choice) for choice, label in labels.items()]  # Textual does not search a Content
        super().__init__(options, value=value, allow_blank=False, compact=True)

    def on_mount(self, event: events.Mount) -> None:
        if not self.query(".arrow"):  # it was removed before its parts were mounted, which crashes Select's handler
            event.prevent_default()
            return
        self.set_class(get_glyphs(self).ascii, "-ascii")
        for arrow in self.query(".arrow").results(Static):
            arrow.update(get_glyphs(self).expanded)
        for overlay in self.query(OptionList):
            use_plain_scrollbar(overlay)

    def set_default_label(self, label: str) -> None:
        """Change the label of the empty value."""
        if self._labels[""] == label:
            return
        self._labels[""] = label
        value = self.value
        with self.prevent(Select.Changed):
            self.set_options((Text(text), choice) for choice, text in self._labels.items())
            self.value = value
            # An unchanged value would keep its old label on the screen.
            self.mutate_reactive(Select.value)  # type: ignore[misc]

    def on_key(self, event: events.Key) -> None:
        """Select the first choice that starts with what has been typed. A key of the screen does not begin a word."""
        letter = (event.character or "").lower() if event.is_printable else ""
        words = [self._typed + letter] if letter and self._typed else []
        words += [letter] if letter and event.key not in self.screen.active_bindings else []
        self._typed = ""
        for word in words:
            matches = [choice for choice, label in self._labels.items() if label.lower().startswith(word)]
            if matches and event.key != "space":
                event.stop()
                self._typed, self.value = word, matches[0]
                return

    def action_cycle(self, step: int) -> None:
        self.value = self.choices[(self.choices.index(str(self.value)) + step) % len(self.choices)]


class Toggle(Widget, can_focus=True):
    """A check box. Unlike Textual's, it shows its state without color and in ASCII."""

    ALLOW_SELECT = False
    BINDINGS = [Binding("space,left,right", "switch", show=False)]

    class Changed(Message):
        """Posted when the user switches the toggle."""

    def __init__(self, text: str, is_on: bool) -> None:
        super().__init__()
        self.text = text
        self.is_on = is_on

    def render(self) -> Content:
        return Content.assemble("[x] " if self.is_on else "[ ] ", (self.text, "dim"))

    def action_switch(self) -> None:
        self.is_on = not self.is_on
        self.refresh()
        self.post_message(self.Changed())

    def on_click(self) -> None:
        self.action_switch()


class AdvancedToggle(Toggle):
    """The heading that expands and collapses the advanced fields."""

    BINDINGS = [Binding("enter", "switch", show=False)]
    _focus_sort_key = ROW_FOCUS_ORDER

    def show_count(self, count: int) -> None:
        self.display = count > 0
        if (text := format_message("tui-field-advanced", count=count)) != self.text:
            self.text = text
            self.refresh()

    def render(self) -> Content:
        glyphs = get_glyphs(self)
        return Content(
            f"{'>' if self.has_focus else ' '} {glyphs.expanded if self.is_on else glyphs.collapsed} {self.text}"
        )


class FormRow(VerticalGroup):
    """The label, input and error message of one field."""

    _focus_sort_key = ROW_FOCUS_ORDER

    def __init__(self, form: Form, field: FormField, value: str, label_width: int) -> None:
        super().__init__()
        self.form = form
        self.field = field
        self.input: TextInput | ChoiceInput | Toggle
        if field.kind == "choice":
            self.input = ChoiceInput(field, value)
        elif field.kind == "toggle":
            self.input = Toggle(field.localize(field.hint), bool(value))
        else:
            self.input = TextInput(field, value)
        text = Content.assemble(field.localize(field.label), (" *" if field.required else "", "dim"))
        self.cursor = Static(classes="form-cursor")
        self.label = Static(text, classes="form-label")
        self.label.styles.width = label_width
        self.missing = Static(_("required"), markup=False, classes="form-missing")
        self.problem = Static(markup=False, classes="form-problem")
        self.problem.styles.padding = (0, 0, 0, label_width + 3)

    def compose(self) -> ComposeResult:
        yield HorizontalGroup(self.cursor, self.label, self.input, self.missing)
        yield self.problem

    def show_value(self, value: str) -> None:
        if isinstance(self.input, Toggle):
            self.input.is_on = bool(value)
            self.input.refresh()
        elif isinstance(self.input, TextInput):
            self.input.value, self.input.cursor_position = value, len(value)
        elif value in self.input.choices:
            self.input.value = value

    def show_default(self, value: str) -> None:
        """Show the value that applies while the field is empty; "" if it is unknown."""
        text = format_message("tui-field-default", value=self.field.options.get(value, value)) if value else ""
        if isinstance(self.input, TextInput):
            self.input.placeholder = text or self.field.placeholder
        elif isinstance(self.input, ChoiceInput) and self.input.is_mounted and "" in self.field.options:
            self.input.set_default_label(text or self.field.options[""])

    def show_problem(self, error: str, warning: str) -> None:
        """Show an error or warning below the input. "required" goes beside it, so that the rows do not move."""
        is_missing = error == _("required")
        text = "" if is_missing else error or warning
        self.missing.display, self.problem.display = is_missing, bool(text)
        self.problem.set_class(not error, "-warning")
        glyphs = get_glyphs(self.form)
        glyph = glyphs.bad if error else glyphs.warn
        content = Content(f"{glyph} {text}" if text else "")
        if content != self.problem.content:
            self.problem.update(content)

    def on_click(self, event: events.Click) -> None:
        if event.widget is self.label:
            self.input.focus()

    def on_input_changed(self, event: Input.Changed) -> None:
        event.stop()
        if self.form.store_value(self.field.key, event.input.value):
            event.input.select_on_focus = False  # typing replaces a default, but never what the user has entered

    def on_select_changed(self, event: Select.Changed) -> None:
        event.stop()
        self.form.store_value(self.field.key, str(event.value))

    def on_toggle_changed(self, event: Toggle.Changed) -> None:
        event.stop()
        self.form.store_value(self.field.key, ON if isinstance(self.input, Toggle) and self.input.is_on else "")

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        self.form.action_advance()

    def on_input_blurred(self, event: Input.Blurred) -> None:
        event.stop()
        if self.screen.focused is not self.input:  # the focus moved, rather than a dialog opening on top
            self.form.check_field(self.field)

    def on_descendant_focus(self) -> None:
        if self.has_focus_within:  # after two quick moves of the focus, the first row's event may arrive last
            self.form.help_line.show(self.field)
        self.show_cursor()

    def on_descendant_blur(self) -> None:
        self.show_cursor()

    def show_cursor(self) -> None:
        self.cursor.update(">" if self.has_focus_within else "", layout=False)
        self.label.set_class(self.has_focus_within, "-focused")
        self.call_after_refresh(self.scroll_into_view)

    def on_resize(self) -> None:
        self.scroll_into_view()

    def scroll_into_view(self) -> None:
        if self.is_attached and self.has_focus_within:
            self.scroll_visible(animate=False)


class HelpLine(Static):
    """The help of the focused field, with its suggestions as links."""

    def __init__(self, form: Form) -> None:
        super().__init__(markup=False)
        self.form = form
        self.field: FormField | None = None

    def show(self, field: FormField) -> None:
        self.field = field
        text = field.localize(field.help)
        if not text and field.kind in ("choice", "toggle"):
            text = format_message(f"tui-field-{field.kind}-keys")
        links = [
            Content.assemble((value, Style.from_meta({"@click": f"pick({index})"})))
            for index, value in enumerate(field.suggestions[:MAX_SUGGESTIONS_SHOWN])
        ]
        # Textual breaks lines only at spaces, which Chinese text lacks.
        lines = [Content("  ").join(links), *map(Content, wrap_text(text, self.size.width or len(text) * 2))]
        lines = [line for line in lines if line]
        self.update(Content("\n").join(lines), layout=False)
        self.styles.height = 1 + min(max(len(lines), MIN_HELP_LINES), MAX_HELP_LINES)

    def on_resize(self) -> None:
        if self.field is not None:
            self.show(self.field)

    def action_pick(self, index: int) -> None:
        if self.field is not None:
            self.form.set_values({self.field.key: self.field.suggestions[index]})


class Form(VerticalScroll, can_focus=False, inherit_bindings=False):
    """A list of fields. It is as tall as its content, and scrolls if it is given a `height` or `max-height`.

    Attributes:
        fields: The definitions of the fields.
        rows: The mounted rows, by key. Advanced fields have none until their section is expanded.
        errors: The displayed errors, by key.
        warnings: The displayed warnings, by key.
    """

    DEFAULT_CSS = """
    Form {
        height: auto;
        scrollbar-size-vertical: 1;
        .form-cursor { width: 2; color: $primary; text-style: bold; }
        .form-label { padding-right: 1; color: $foreground 75%; }
        .form-label.-focused { color: $foreground; text-style: bold; }
        .form-missing { width: auto; padding-left: 1; color: $error; display: none; }
        .form-problem { color: $error; display: none; }
        .form-problem.-warning { color: $warning; }
        TextInput.-textual-compact { width: 1fr; padding: 0 1; background: $panel; }
        TextInput.-textual-compact:focus { background: $primary 25%; background-tint: transparent; }
        TextInput > .input--placeholder, TextInput > .input--suggestion { color: $foreground 50%; }
        ChoiceInput { width: 1fr; }
        ChoiceInput.-textual-compact > SelectCurrent { padding: 0 0 0 1; background: $panel; }
        ChoiceInput.-textual-compact:focus > SelectCurrent { background: $primary 25%; background-tint: transparent; }
        ChoiceInput > SelectOverlay > .option-list--option { padding: 0 1; }
        ChoiceInput > SelectOverlay { background: $panel; scrollbar-size-vertical: 1; }
        ChoiceInput.-textual-compact > SelectOverlay { border: round $primary !important; }
        ChoiceInput.-textual-compact.-ascii > SelectOverlay { border: ascii $primary !important; }
        Toggle { width: 1fr; height: 1; padding: 0 1; }
        Toggle:focus { background: $primary 25%; }
        AdvancedToggle { padding: 0; color: $primary; }
        HelpLine { dock: bottom; height: 3; padding: 1 0 0 2; color: $foreground 65%; background: $surface; }
    }
    """
    BINDINGS = [
        Binding("up", "app.focus_previous", show=False),
        Binding("down", "app.focus_next", show=False),
        Binding("enter", "advance", show=False),
    ]

    class Changed(Message):
        """Posted when the value of the field `key` changes."""

        def __init__(self, form: Form, key: str) -> None:
            super().__init__()
            self.form = form
            self.key = key

        @property
        def control(self) -> Form:
            return self.form

    class Submitted(Message):
        """Posted when the user presses Enter in the last visible field. The values have not been validated."""

        def __init__(self, form: Form) -> None:
            super().__init__()
            self.form = form

        @property
        def control(self) -> Form:
            return self.form

    def __init__(
        self, fields: Sequence[FormField], values: Mapping[str, str] | None = None, *, id: str | None = None
    ) -> None:
        super().__init__(id=id)
        self.fields: Sequence[FormField] = ()
        self.rows: dict[str, FormRow] = {}
        self.errors: dict[str, str] = {}
        self.warnings: dict[str, str] = {}
        self.help_line = HelpLine(self)
        self._advanced_toggle = AdvancedToggle("", False)
        self._values: dict[str, str] = {}
        self._defaults: Mapping[str, str] = {}
        self._edited_keys: set[str] = set()
        self._advanced_keys: set[str] = set()
        self._define_fields(fields, values or {})

    # -- Values --------------------------------------------------------------------------------------------------------

    @property
    def values(self) -> dict[str, str]:
        """The value of every field, by key. It is "" if `visible_if` hides the field. Only secrets are not stripped."""
        values = dict.fromkeys((field.key for field in self.fields), "")
        for field in self._list_applicable_fields():
            values[field.key] = self._values[field.key] if field.kind == "secret" else self._values[field.key].strip()
        return values

    @property
    def is_edited(self) -> bool:
        return bool(self._edited_keys)

    def set_values(self, values: Mapping[str, str]) -> None:
        """Change the values of some fields, as if the user had entered them."""
        for key, value in values.items():
            if self.store_value(key, value) and key in self.rows:
                self.rows[key].show_value(value)

    def show_defaults(self, defaults: Mapping[str, str]) -> None:
        """Show, by key, the values that apply to fields that are left empty."""
        self._defaults = defaults
        self._update_rows()

    def store_value(self, key: str, value: str) -> bool:
        """Record a field's value and clear its error. Return False if the value is unchanged."""
        if self._values.get(key) == value:
            return False
        self._values[key] = value
        self._edited_keys.add(key)
        self.errors.pop(key, None)
        self.warnings.pop(key, None)
        self._update_rows()
        self.post_message(self.Changed(self, key))
        return True

    def set_fields(self, fields: Sequence[FormField]) -> None:
        """Replace the fields. Those with the same key keep their value and the focus."""
        self._define_fields(fields, {})
        if self.is_attached:
            self.call_next(self._rebuild)

    def _define_fields(self, fields: Sequence[FormField], values: Mapping[str, str]) -> None:
        for old in self.fields:  # a default that the user has not touched gives way to the new default
            if old.key not in self._edited_keys and self._values.get(old.key) == old.initial_value:
                del self._values[old.key]
        self.fields = tuple(fields)
        self._values = {field.key: field.initial_value for field in fields} | self._values | dict(values)
        for field in fields:
            if field.kind == "toggle":
                self._values[field.key] = ON if self._values[field.key].lower() in (ON, "yes", "on", "1") else ""
        self._advanced_keys = {
            field.key for field in fields if field.advanced and self._values[field.key] in ("", field.initial_value)
        }

    def _list_applicable_fields(self) -> list[FormField]:
        return [field for field in self.fields if field.visible_if is None or field.visible_if(self._values)]

    # -- Validation ----------------------------------------------------------------------------------------------------

    def validate(self) -> bool:
        """Check every field. Return True if all are valid; otherwise show the errors and focus the first."""
        values = self.values
        errors = {
            field.key: error
            for field in self._list_applicable_fields()
            if (error := field.find_error(values[field.key]))
        }
        self.show_errors(errors, self.warnings, focus=True)
        return not errors

    def check_field(self, field: FormField) -> None:
        if field in self._list_applicable_fields() and (error := field.find_error(self.values[field.key])):
            self.errors[field.key] = error
            self._update_rows()

    def show_errors(
        self, errors: Mapping[str, str], warnings: Mapping[str, str] | None = None, *, focus: bool = False
    ) -> None:
        """Replace the displayed errors and warnings, by key. Each stays until its field is edited.

        With `focus`, the first field with an error gets the focus.
        """
        self.errors, self.warnings = dict(errors), dict(warnings or {})
        if self._advanced_keys & {*self.errors, *self.warnings}:
            self._expand_advanced()
        self._update_rows()
        if focus and (key := next((field.key for field in self.fields if field.key in errors), None)):
            self.focus_field(key)

    # -- Rows ----------------------------------------------------------------------------------------------------------

    def compose(self) -> ComposeResult:
        self.rows = {}
        self.help_line = HelpLine(self)
        self._advanced_toggle = AdvancedToggle("", self._advanced_toggle.is_on)
        basic_rows = self._build_rows(advanced=False)
        advanced_rows = self._build_rows(advanced=True) if self._advanced_toggle.is_on else []
        self._update_rows()
        yield from (*basic_rows, self._advanced_toggle, *advanced_rows, self.help_line)

    def on_mount(self) -> None:
        use_plain_scrollbar(self)

    def _build_rows(self, *, advanced: bool) -> list[FormRow]:
        """Create the missing rows of one section."""
        fields = [field for field in self.fields if (field.key in self._advanced_keys) == advanced]
        measured = self.fields if advanced else fields
        width = max((cell_len(field.localize(field.label)) + 2 * field.required for field in measured), default=0)
        rows = {
            field.key: FormRow(self, field, self._values[field.key], min(width, MAX_LABEL_WIDTH) + 2)
            for field in fields
            if field.key not in self.rows
        }
        self.rows |= rows
        return list(rows.values())

    async def _rebuild(self) -> None:
        focused_row = self._find_focused_row()
        await self.recompose()
        if focused_row is not None:
            self.focus_field(focused_row.field.key)

    def _update_rows(self) -> None:
        applicable = {field.key for field in self._list_applicable_fields()}
        self._advanced_toggle.show_count(len(self._advanced_keys & applicable))
        for key, row in self.rows.items():
            row.display = key in applicable and (key not in self._advanced_keys or self._advanced_toggle.is_on)
            row.show_default(self._defaults.get(key, ""))
            row.show_problem(self.errors.get(key, ""), self.warnings.get(key, ""))

    def _expand_advanced(self) -> None:
        self._advanced_toggle.is_on = True
        if self._advanced_toggle.is_attached:
            self._advanced_toggle.refresh()
            self.mount_all(self._build_rows(advanced=True))

    async def on_toggle_changed(self, event: Toggle.Changed) -> None:
        event.stop()
        if self._advanced_toggle.is_on:
            await self.mount_all(self._build_rows(advanced=True))  # the next key waits for this handler
        self._update_rows()

    # -- Focus ---------------------------------------------------------------------------------------------------------

    def focus_field(self, key: str = "") -> None:
        """Focus a field, or the first visible one if there is no such field."""
        if key in self._advanced_keys:
            self._expand_advanced()
            self._update_rows()
        visible = {name: row for name, row in self.rows.items() if row.display}
        if (row := visible.get(key, next(iter(visible.values()), None))) is None:
            self._advanced_toggle.focus()
        elif row.input.is_mounted:
            self.screen.set_focus(row.input)  # `focus` would take effect only after keys that are already queued
        else:
            row.call_later(row.input.focus)  # a new row handles this once its input has been mounted

    def on_resize(self) -> None:
        if (row := self._find_focused_row()) is not None:
            self.call_after_refresh(row.scroll_into_view)

    def _find_focused_row(self) -> FormRow | None:
        focused = self.screen.focused
        ancestors = focused.ancestors if focused is not None else []
        return next((row for row in self.rows.values() if row in ancestors), None)

    def action_advance(self) -> None:
        """Move to the next field, or submit the form from the last one."""
        rows = [row for row in self.rows.values() if row.display]
        current = self._find_focused_row()
        if current in rows[:-1]:
            rows[rows.index(current) + 1].input.focus()
        else:
            self.post_message(self.Submitted(self))
