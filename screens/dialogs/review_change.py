"""The review dialog: show a configuration change and each node's findings, confirm with `y`, and show progress.

Either the displayed change is applied or nothing is. A `y` typed before the preview of the change (the draft) has
arrived takes effect only if the preview contains no refusal, error, warning, move or stop.
"""

from __future__ import annotations

from textual import work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, Input

from hbcore.api.client.public import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema import ApplyResult, DraftResult, Message
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbtui.state.model import AppModel
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import formatting, impact, validation
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar

_DIFF_TONES = {"+": "ok", "-": "bad"}
MAX_COMMAND_LINES = 4
# Lines taken by the frame, name field, note, buttons and key hints, in a short and in a tall terminal.
RESERVED_LINES_SHORT, RESERVED_LINES_TALL = 8, 17


class ReviewDialog(ModalScreen[bool]):
    """The confirmation dialog for a configuration change, dismissed with True if all nodes have received it.

    Attributes:
        request: The change.
        confirm_name: The name that must be typed to confirm the change, or "" if none is required.
    """

    BINDINGS = [
        Binding("escape", "leave", "Back", id="change.back"),
        Binding("y", "apply", "Apply", id="change.apply"),
        Binding("c", "copy", "Copy command", id="change.copy"),
        Binding("r", "retry", "Retry", id="change.retry"),
        Binding("left", "app.focus_previous", show=False, id="change.left"),
        Binding("right", "app.focus_next", show=False, id="change.right"),
    ]

    def __init__(self, model: AppModel, title: str, request: ChangeRequest, confirm_name: str = "") -> None:
        super().__init__()
        self.model = model
        self.title_text = title
        self.request = request
        self.confirm_name = confirm_name
        self.target = model.source.target
        self.draft: DraftResult | None = None
        self.note: Cell = ()
        self.draft_failed = False
        self.confirmed_early = False  # `y` was pressed before the draft arrived
        self.sent_at: float | None = None
        self.elapsed_s: float | None = None
        self.applied = False
        self.widgets_ready = False

    @property
    def refused(self) -> bool:
        return self.draft is not None and self.draft.refusal is not None

    @property
    def name_missing(self) -> bool:
        """True if a confirmation name is required and has not been typed correctly yet."""
        return bool(self.confirm_name) and self.name_input.value.strip() != self.confirm_name

    def compose(self) -> ComposeResult:
        self.details_bar, self.note_bar, self.keys_bar = Bar(id="plan-lines"), Bar(id="plan-note"), Bar(id="plan-keys")
        self.name_input = Input(
            id="typed", placeholder=format_message("tui-plan-name"), max_length=100, select_on_focus=False
        )
        self.cancel_button = Button(_("Back"), id="cancel", compact=True)
        self.apply_button = Button(_("y Apply"), id="apply", compact=True, disabled=True)
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(self.title_text)
            yield self.details_bar
            yield self.name_input
            yield self.note_bar
            with Horizontal(id="buttons"):
                yield self.cancel_button
                yield self.apply_button
            yield self.keys_bar

    def on_mount(self) -> None:
        self.widgets_ready = True
        (self.name_input if self.confirm_name else self.cancel_button).focus()
        if self.confirm_name:
            discard_typeahead(self)  # a name that was typed before the dialog appeared confirms nothing
        self.set_interval(0.2, self.tick)
        self.fetch_draft()

    @work(exclusive=True, group="draft", exit_on_error=False)
    async def fetch_draft(self, note: Cell = ()) -> None:
        """Ask the node for a preview of the change, with its diff and findings, and show it with the message `note`."""
        self.note = ((format_message("tui-change-validating"), "muted"),)
        self.draft_failed = False
        self.paint()
        try:
            self.draft = await self.model.draft(self.target, self.request)
            self.note = note
        except ControlError as error:
            self.note = note or ((format_message("tui-plan-failed", reason=str(error)), "bad"),)
            self.draft_failed = True
        self.paint()
        if not self.name_input.display:
            self.cancel_button.focus()
        elif self.name_missing:
            self.name_input.focus()
        if self.confirmed_early and self.draft is not None and not validation.needs_review(self.draft):
            self.action_apply()
        self.confirmed_early = False

    def find_blocker(self) -> str | None:
        """Return the reason why the change cannot be applied now, or None if it can.

        The reason is "" if there is nothing to apply.
        """
        draft = self.draft
        if draft is None or draft.refusal is not None or self.sent_at is not None or not draft.changed:
            return ""
        if draft.has_errors:
            return format_message("tui-change-errors")
        if self.name_missing:
            return format_message("tui-plan-type", name=self.confirm_name)
        return None

    # -- Painting ------------------------------------------------------------------------------------------------------

    def tick(self) -> None:
        if self.sent_at is not None and self.elapsed_s is None:
            self.paint()

    def paint(self) -> None:
        if not self.widgets_ready:
            return
        blocker = self.find_blocker()
        confirmable = self.sent_at is None and self.draft is not None and self.draft.refusal is None
        self.details_bar.show(self.build_lines())
        self.name_input.display = (
            bool(self.confirm_name) and self.sent_at is None and not (self.refused or self.draft_failed)
        )
        self.apply_button.display = confirmable
        self.apply_button.disabled = blocker is not None
        self.cancel_button.label = _("Back" if self.sent_at is None else "Close")
        self.set_class(self.is_short, "-short")
        note = self.note or (((blocker, "warn"),) if blocker and confirmable else ())
        self.note_bar.show([note] if note else [])
        keys = [("y", "apply"), ("c", "copy command"), ("Esc", "back")] if confirmable else [("Esc", "close")]
        if confirmable and self.focused is self.name_input:  # letter keys go into the field
            keys = [("Enter", "next"), ("Esc", "back")]
        elif self.draft_failed:
            keys = [("r", "retry"), ("Esc", "back")]
        self.keys_bar.show(
            [tuple(run for key, text in keys for run in ((f" {key}", "key"), (f" {_(text)} ", "muted")))]
        )

    def build_lines(self) -> list[Cell]:
        draft, width = self.draft, self.details_bar.size.width or 76
        if draft is None:
            return [((" ", "text"),)]
        if draft.refusal is not None:
            return [
                line
                for text, tone in validation.list_messages(draft, self.model.display_names)
                for line in wrap_runs(((text, tone),), width)
            ]
        messages = [
            line
            for text, tone in validation.list_messages(draft, self.model.display_names)
            for line in wrap_runs(((" ! ", tone), (self.model.shorten_names(text), tone)), width)
        ]
        command = wrap_runs(((pad(_("command"), 9), "muted"), (draft.command, "text")), width)
        if len(command) > MAX_COMMAND_LINES:
            command = [*command[: MAX_COMMAND_LINES - 1], ((f"  {format_message('tui-change-command')}", "muted"),)]
        changes = [line for step in draft.steps for line in wrap_runs(((step.text, "text"),), width)]
        for name, diff in draft.files.items():
            changes.append(((name, "strong"),))
            for text in diff:
                if not text.startswith("@@"):
                    changes += wrap_runs(((f" {text}", _DIFF_TONES.get(text[:1], "muted")),), width)
        changes = changes or [((format_message("tui-plan-nothing"), "muted"),)]
        effects = [line for effect in draft.effects for line in impact.render_effect(effect, self.model, width)]
        max_lines = max(
            3,
            self.size.height
            - (RESERVED_LINES_SHORT if self.is_short else RESERVED_LINES_TALL)
            - len(effects)
            - len(messages)
            - len(command),
        )
        if len(changes) > max_lines:
            changes = [
                *changes[: max_lines - 1],
                ((f"  {format_message('tui-plan-more', lines=len(changes) - max_lines + 1)}", "muted"),),
            ]
        return [*effects, *changes, *messages, *command]

    @property
    def is_short(self) -> bool:
        """True if the terminal is so short that the compact layout is needed."""
        return self.size.height < 30

    # -- Actions -------------------------------------------------------------------------------------------------------

    def action_apply(self) -> None:
        if self.draft is None:
            self.confirmed_early = True
        elif self.find_blocker() is None:
            self.apply_change()

    def on_button_pressed(self, event: Button.Pressed) -> None:
        if event.button.id == "cancel":
            self.action_leave()
        else:
            self.action_apply()

    def on_input_changed(self) -> None:
        self.paint()

    def on_descendant_focus(self) -> None:
        self.paint()

    def on_input_submitted(self) -> None:
        """Leave the name field only if the name is correct, so that a typo can be fixed."""
        if not self.name_missing:
            (self.apply_button if self.find_blocker() is None else self.cancel_button).focus()

    def action_retry(self) -> None:
        if self.draft_failed:
            self.fetch_draft()

    def action_copy(self) -> None:
        if self.draft is not None:
            copy_to_clipboard(self.app, self.draft.command)

    def action_leave(self) -> None:
        self.dismiss(self.applied)

    def show_progress(self, message: Message) -> None:
        self.applied = True  # closing the dialog from now on does not return to the form
        self.note = ((message.text, "busy"),)

    def show_result(self, result: ApplyResult) -> None:
        assert self.sent_at is not None, "the change has been sent"
        self.applied, self.elapsed_s = True, self.model.clock() - self.sent_at
        if result.refusal is not None:
            self.note = ((result.refusal.text, "bad"),)
        elif caveats := validation.list_caveats(result):
            self.note = ((" ".join(caveats), "warn"),)
        else:
            elapsed = formatting.format_latency(self.elapsed_s * 1000)
            self.note = ((format_message("tui-change-done", elapsed=elapsed), "ok"),)
        self.cancel_button.focus()

    @work(exclusive=True, group="apply", exit_on_error=False)
    async def apply_change(self) -> None:
        assert self.draft is not None
        self.sent_at = self.model.clock()
        self.note = ((format_message("tui-change-sent"), "busy"),)
        self.paint()
        try:
            result = await self.model.apply(self.target, self.request, self.draft, self.show_progress)
            refusal = result.refusal
        except ControlError as error:
            result, refusal = ApplyResult(), error.message
        if result.changed or refusal is None:
            self.show_result(result)
        else:
            self.sent_at = self.draft = None
            self.applied = False
            self.fetch_draft(((refusal.text, "bad"),))
        self.paint()
