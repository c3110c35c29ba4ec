"""The review of a change to the configuration's files: what each node says of it, then `y`, then progress.

Owns the question and the waiting. Invariant: what runs is what was shown, or nothing; a `y` that was typed before the
answer came counts only where there is nothing to read. Must not know what the change is, nor how nodes make it.
"""

from __future__ import annotations

from collections.abc import Sequence

from textual import work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, Input

from hbcore.api.client.public import RELOAD_TIMEOUT_S, ControlError
from hbcore.api.schema import DraftResult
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

_DIFF = {"+": "ok", "-": "bad"}
COMMAND_LINES = 4
OTHER_LINES, OTHER_LINES_TALL = 8, 17  # of the terminal: frame, name to type, note, buttons and keys, in a short one


class Change(ModalScreen[bool]):
    """`words`: those behind `hbctl group`. `name`: has to be typed first, "" for none. Dismissed with True where all
    nodes have the change.
    """

    BINDINGS = [
        Binding("escape", "leave", "Back", id="change.leave"),
        Binding("y", "apply", "Apply", id="change.apply"),
        Binding("c", "copy", "Copy command", id="change.copy"),
        Binding("r", "retry", "Retry", id="change.retry"),
        Binding("left", "app.focus_previous", show=False, id="change.left"),
        Binding("right", "app.focus_next", show=False, id="change.right"),
    ]

    def __init__(self, model: AppModel, title: str, words: Sequence[str], name: str = "") -> None:
        super().__init__()
        self.model = model
        self.title_text = title
        self.words = list(words)
        self.must_type = name
        self.target = model.source.target
        self.drafted: DraftResult | None = None
        self.note: Cell = ()
        self.unanswered = False  # the draft request failed
        self.agreed = False  # `y` came before the answer
        self.since: float | None = None  # when it was sent
        self.took: float | None = None
        self.definition = ""
        self.made = False
        self.built = False

    @property
    def refused(self) -> bool:
        return self.drafted is not None and self.drafted.refused is not None

    @property
    def name_missing(self) -> bool:
        """A confirmation name is required and has not been typed correctly yet."""
        return bool(self.must_type) and self.typed.value.strip() != self.must_type

    def compose(self) -> ComposeResult:
        self.about, self.said, self.hints = Bar(id="plan-lines"), Bar(id="plan-note"), Bar(id="plan-keys")
        self.typed = Input(
            id="typed", placeholder=format_message("tui-plan-name"), max_length=100, select_on_focus=False
        )
        self.cancel = Button(_("Back"), id="cancel", compact=True)
        self.go = Button(_("y Apply"), id="apply", compact=True, disabled=True)
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(self.title_text)
            yield self.about
            yield self.typed
            yield self.said
            with Horizontal(id="buttons"):
                yield self.cancel
                yield self.go
            yield self.hints

    def on_mount(self) -> None:
        self.built = True
        (self.typed if self.must_type else self.cancel).focus()
        if self.must_type:
            discard_typeahead(self)  # a name that was typed before the dialog appeared confirms nothing
        self.set_interval(0.2, self.tick)
        self.ask()

    @work(exclusive=True, group="draft", exit_on_error=False)
    async def ask(self, note: Cell = ()) -> None:
        """What the change does, as things stand now. `note`: to be read beside it."""
        self.note = ((format_message("tui-change-asking"), "muted"),)
        self.unanswered = False
        self.paint()
        try:
            self.drafted = await self.model.draft(self.target, self.words)
            self.note = note
        except ControlError as error:
            self.note = ((format_message("tui-plan-failed", why=str(error)), "bad"),)
            self.unanswered = True
        self.paint()
        if not self.typed.display:
            self.cancel.focus()
        elif self.name_missing:
            self.typed.focus()
        if self.agreed and self.drafted is not None and not validation.needs_review(self.drafted):
            self.action_apply()
        self.agreed = False

    def blocked_by(self) -> str | None:
        """Why `y` would do nothing now, None where it would apply."""
        drafted = self.drafted
        if drafted is None or drafted.refused is not None or self.since is not None or not drafted.files:
            return ""
        if any(one.severity == "error" for there in drafted.found.values() for one in there):
            return format_message("tui-change-errors")
        if self.name_missing:
            return format_message("tui-plan-type", name=self.must_type)
        return None

    # --- painting ---

    def tick(self) -> None:
        if self.since is not None and self.took is None:
            if self.made and not self.definition:
                elapsed = formatting.format_age(self.model.clock() - self.since)
                self.note = ((format_message("tui-plan-running", elapsed=elapsed), "busy"),)
            self.check_loaded()
            self.paint()

    def check_loaded(self) -> None:
        """Whether all nodes that are up run by the new files."""
        status, now = self.model.status, self.model.clock()
        assert self.since is not None
        if status is None or not self.definition:
            return
        up = [node for node in status.nodes if node.state != "offline"]
        if not self.model.stale and all(node.definition == self.definition for node in up):
            self.took = now - self.since
            self.note = (
                (format_message("tui-change-done", elapsed=formatting.format_latency(self.took * 1000)), "ok"),
            )
        elif now - self.since > RELOAD_TIMEOUT_S:
            self.took = now - self.since
            self.note = ((format_message("tui-change-late", elapsed=formatting.format_age(self.took)), "warn"),)

    def paint(self) -> None:
        if not self.built:
            return
        hint = self.blocked_by()
        open_ = self.since is None and self.drafted is not None and self.drafted.refused is None
        self.about.show(self.lines())
        self.typed.display = bool(self.must_type) and self.since is None and not (self.refused or self.unanswered)
        self.go.display = open_
        self.go.disabled = hint is not None
        self.cancel.label = _("Back" if self.since is None else "Close")
        self.set_class(self.short, "-short")
        note = self.note or (((hint, "warn"),) if hint and open_ else ())
        self.said.show([note] if note else [])
        keys = [("y", "apply"), ("c", "copy command"), ("Esc", "back")] if open_ else [("Esc", "close")]
        if open_ and self.focused is self.typed:  # letter keys go into the field
            keys = [("Enter", "next"), ("Esc", "back")]
        elif self.unanswered:
            keys = [("r", "retry"), ("Esc", "back")]
        self.hints.show([tuple(run for key, text in keys for run in ((f" {key}", "key"), (f" {_(text)} ", "muted")))])

    def lines(self) -> list[Cell]:
        drafted, width = self.drafted, self.about.size.width or 76
        if drafted is None:
            return [((" ", "text"),)]
        if drafted.refused is not None:
            return [
                line for text, tone in validation.list_messages(drafted) for line in wrap_runs(((text, tone),), width)
            ]
        told = [
            line
            for text, tone in validation.list_messages(drafted)
            for line in wrap_runs(((" ! ", tone), (self.model.shorten_names(text), tone)), width)
        ]
        command = wrap_runs(((pad(_("command"), 9), "muted"), (drafted.command, "text")), width)
        if len(command) > COMMAND_LINES:
            command = [*command[: COMMAND_LINES - 1], ((f"  {format_message('tui-change-command')}", "muted"),)]
        changes: list[Cell] = []
        for name, texts in drafted.files.items():
            changes.append(((name, "strong"),))
            for text in texts:
                if not text.startswith("@@"):
                    changes += wrap_runs(((f" {text}", _DIFF.get(text[:1], "muted")),), width)
        changes = changes or [((format_message("tui-plan-nothing"), "muted"),)]
        told = [*(line for one in drafted.effects for line in impact.render_effect(one, self.model, width)), *told]
        room = max(3, self.size.height - (OTHER_LINES if self.short else OTHER_LINES_TALL) - len(told) - len(command))
        if len(changes) > room:
            changes = [
                *changes[: room - 1],
                ((f"  {format_message('tui-plan-more', lines=len(changes) - room + 1)}", "muted"),),
            ]
        return [*changes, *told, *command]

    @property
    def short(self) -> bool:
        """The dialog has no room to spare."""
        return self.size.height < 30

    # --- acting ---

    def action_apply(self) -> None:
        if self.drafted is None:
            self.agreed = True
        elif self.blocked_by() is None:
            self.send()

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
        """Enter leaves the field only when the name is correct, so that a typo can be fixed."""
        if not self.name_missing:
            (self.go if self.blocked_by() is None else self.cancel).focus()

    def action_retry(self) -> None:
        if self.unanswered:
            self.ask()

    def action_copy(self) -> None:
        if self.drafted is not None:
            copy_to_clipboard(self.app, self.drafted.command)

    def action_leave(self) -> None:
        self.dismiss(self.made)

    async def follow(self, ticket: int) -> None:
        """Where the engine itself knows when all runs as it should."""
        assert self.since is not None, "it was sent"
        try:
            settled = await self.model.get_client(self.target).wait_settled(ticket, RELOAD_TIMEOUT_S)
        except ControlError as error:
            self.note = ((format_message("tui-plan-unknown", why=str(error)), "warn"),)
            self.took = self.model.clock() - self.since
            return
        self.took = self.model.clock() - self.since
        if settled.ok and not settled.said:
            self.note = ((format_message("tui-plan-done", elapsed=formatting.format_latency(self.took * 1000)), "ok"),)
        else:
            said = " ".join(one.text for one in settled.said)
            self.note = ((said, "bad" if settled.done and not settled.ok else "warn"),)

    @work(exclusive=True, group="apply", exit_on_error=False)
    async def send(self) -> None:
        assert self.drafted is not None
        self.since = self.model.clock()
        self.note = ((format_message("tui-change-sent"), "busy"),)
        self.paint()
        try:
            applied = await self.model.apply(self.target, self.words, self.drafted)
            refused = applied.refused
        except ControlError as error:
            refused = error.message
        if refused is None:
            self.made = True
            self.definition = applied.definition
            self.note = ((format_message("tui-change-loading"), "busy"),)
            self.cancel.focus()
            if applied.ticket:
                await self.follow(applied.ticket)
        else:
            self.since = self.drafted = None
            self.ask(((refused.text, "bad"),))
        self.paint()
