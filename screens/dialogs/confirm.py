"""The confirmation dialog for every command and configuration change: preview, confirm with `y`, follow the progress.

Success closes the dialog and shows a message. A failure stays on screen. The operation belongs to the app, so it
continues and reports its outcome if the dialog is closed early.

Enter neither applies nor cancels when the dialog opens, since it may be left over from a form. Keys
typed before a command's plan is visible are discarded. A `y`
typed before the preview of a change arrives counts only if that has no refusal, error, warning, move or stop,
and is not an undo, whose content the user has not chosen.
"""

from __future__ import annotations

import time

import msgspec
from textual import getters, work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, Input, Label

from hbcore.api.client.public import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.config import build_undo_request
from hbcore.api.requests.group import AddGroup
from hbcore.api.schema.actions import CONSENT_LEVEL, NAME_LEVEL, Action, ActionPlan, PlannedEffect
from hbcore.api.schema.changes import DraftResult
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.operation import Operation, Outcome, is_effect_done
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.views import formatting, validation
from hbtui.views import preview as preview_view
from hbtui.views.header import truncate
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from hbtui.widgets.form import SingleClickButton, set_label
from hbtui.widgets.key_line import KeyHint, KeyLine
from screens.base import BaseApp
from screens.dialogs.command_options import CommandOptions
from screens.dialogs.overlap import FencingOfferDialog, OverlapDialog

MAX_STATUS_AGE_S = 5.0  # confirming that a node is off requires a recent status
MAX_REASON_LENGTH = 200
SUCCESS_TIMEOUT_S = 10.0
PROBLEM_TIMEOUT_S = 30.0
MAX_TITLE_WIDTH = 34  # in the message row, where the outcome must remain visible
SCROLL_LINES = {"up": -1, "down": 1, "pageup": -10, "pagedown": 10, "home": -10_000, "end": 10_000}
OBSOLETE_UNDO_CODES = ("undo-changed", "undo-config-changed", "pcmk-undo-changed")
MAX_WIDTH = 88
FRAME_WIDTH = 5  # the border, the padding and the scrollbar
MAX_DOCKED_NOTE_LINES = 6  # a longer note is shown at the top, where it can be scrolled
RESERVED_LINES = 16  # for everything except the steps


def notify_outcome(app: BaseApp, title: str, operation: Operation, outcome: Outcome) -> None:
    """Show the outcome in the message row, with the undo key if the operation can be undone."""
    model = operation.model
    text = model.shorten_names(" ".join([outcome.text, *outcome.details, *outcome.notes]))
    title = title.rstrip("?？")
    tone = "ok"
    timeout_s = SUCCESS_TIMEOUT_S
    if outcome.kind != "done" or outcome.details:
        tone = "warn" if outcome.kind == "done" else "bad"
        timeout_s = PROBLEM_TIMEOUT_S
        model.log.record_message(time.time(), f"{title}: {text}", tone)
    title = truncate(title, MAX_TITLE_WIDTH, model.glyphs)
    app.show_outcome(f"{title}: {text}", tone, timeout_s, offers_undo=operation.is_undoable)


def _is_obsolete(preview: ActionPlan | DraftResult) -> bool:
    """True if an undo has nothing to restore, or conflicts with a later change. Other refusals may be temporary."""
    return not preview.changed if preview.refusal is None else preview.refusal.code in OBSOLETE_UNDO_CODES


class ConfirmDialog(ModalScreen[bool]):
    """The dialog for one operation, dismissed with True if the cluster has accepted it.

    Attributes:
        operation: The command or change, and its preview.
        note: A message about the last request, shown above the buttons.
        is_loading: Whether a preview is being requested. One that is still displayed cannot be applied.
        confirmed_early: Whether `y` was pressed before the preview of a change arrived.
        sent_at: When the operation was sent, unless it was rejected.
        failure: The outcome of an accepted operation that did not succeed.
    """

    DEFAULT_CSS = """
    ConfirmDialog #confirm { height: auto; max-height: 100%; padding: 0 1; }
    ConfirmDialog #impact { margin-top: 1; }
    ConfirmDialog #controls { dock: bottom; height: auto; background: $surface; }
    ConfirmDialog #controls > Horizontal { height: 1; }
    ConfirmDialog Label { width: 11; color: $text-muted; }
    ConfirmDialog Input { width: 1fr; background: $panel; }
    ConfirmDialog Input:focus { background: $primary 25%; }
    ConfirmDialog #command { margin-top: 1; }
    ConfirmDialog #confirm-buttons { margin-top: 1; }
    ConfirmDialog #confirm-keys { margin-left: 1; }
    """
    BINDINGS = [
        Binding("escape", "leave", show=False),
        Binding("y", "apply", show=False),
        Binding("enter", "enter", show=False),
        *(Binding(key, f"scroll({lines})", show=False) for key, lines in SCROLL_LINES.items()),
        Binding("d", "toggle_details", show=False),
        Binding("r", "reason_or_retry", show=False),
        Binding("c", "copy", show=False),
        Binding("u", "undo", show=False),
        *(Binding(key, f"option({key!r})", show=False) for key in "nof"),
        Binding("left", "app.focus_previous", show=False),
        Binding("right", "app.focus_next", show=False),
    ]
    AUTO_FOCUS = ""

    app = getters.app(BaseApp)

    def __init__(self, operation: Operation, title: str = "", confirm_name: str = "", warning: str = "") -> None:
        super().__init__()
        self.operation = operation
        self.model = operation.model
        self.note: Cell = ()
        self.is_loading = True
        self.confirmed_early = False
        self.sent_at: float | None = None
        self.failure: Outcome | None = None
        self.is_finished = self.shows_details = self.shows_reason = False
        self._title = title
        self._given_name = confirm_name
        self._warning = warning
        self._key_hint = ""  # the message code that says why the last key did nothing
        self._shown_title = ""
        command = operation.command
        is_adjustable = isinstance(command, Action) and operation.undoes is None
        self.options = CommandOptions(self.model, command) if isinstance(command, Action) and is_adjustable else None

    # -- State ---------------------------------------------------------------------------------------------------------

    @property
    def title_text(self) -> str:
        command = self.operation.command
        if isinstance(command, Action):
            return self._title or preview_view.format_title(command, self.model)
        return self._title or f"hbctl {command.COMMAND}"

    @property
    def level(self) -> int:
        return self.operation.preview.level if isinstance(self.operation.preview, ActionPlan) else 0

    @property
    def _confirm_name(self) -> str:
        """The name that the caller requires, or else one for a change that has a hazard or deletes groups."""
        preview = self.operation.preview
        if not self._given_name and isinstance(preview, DraftResult) and preview.hazard is not None:
            return self.model.short_name(preview.hazard.name)
        if self._given_name or not isinstance(preview, DraftResult) or not preview.deletes:
            return self._given_name
        if len(preview.deletes) > 1 and self.model.status is not None:
            return self.model.status.display_name
        return preview.display_names.get(preview.deletes[0], preview.deletes[0])

    @property
    def is_confirmable(self) -> bool:
        """True if the preview has something to apply, and it has not been sent yet."""
        preview = self.operation.preview
        if preview is None or preview.refusal is not None or self.sent_at is not None:
            return False
        return preview.changed if isinstance(preview, DraftResult) else preview.level > 0

    @property
    def accepted_names(self) -> list[str]:
        """The names of which one must be typed, starting with the displayed one; empty if none is required."""
        command = self.operation.command
        if self._confirm_name or not isinstance(command, Action) or self.level < NAME_LEVEL:
            return [self._confirm_name] if self._confirm_name else []
        preview = self.operation.preview
        group = preview.stopped_group if self.operation.undoes and isinstance(preview, ActionPlan) else command.group
        if group:
            return [self.model.display_names.get(group, group), group]
        status = self.model.status
        name = command.node or (status.display_name or status.node if status else "")
        return [self.model.short_name(name), name]

    @property
    def name_missing(self) -> bool:
        typed = self.name_input.value.strip().lower()
        return bool(self.accepted_names) and typed not in map(str.lower, self.accepted_names)

    def find_blocker(self) -> str | None:
        """Return the reason why the preview cannot be applied now, "" if that is evident, or None if it can be."""
        preview = self.operation.preview
        now = self.model.clock()
        if self.options is not None and self.options.error:
            return self.options.error
        if self.is_loading or not self.is_confirmable:
            return ""
        if isinstance(preview, DraftResult) and preview.has_errors:
            return format_message("tui-change-errors")
        source = self.model.store.sources.get(self.operation.target, self.model.source)
        if self.level >= CONSENT_LEVEL and source.age(now) > MAX_STATUS_AGE_S:
            return format_message("tui-plan-stale", age=formatting.format_age(source.age(now)))
        return format_message("tui-plan-type", name=self.accepted_names[0]) if self.name_missing else None

    # -- Preview -------------------------------------------------------------------------------------------------------

    def compose(self) -> ComposeResult:
        self.frame = VerticalScroll(id="confirm", classes="dialog", can_focus=False)
        self.impact_bar, self.command_bar, self.note_bar = Bar(id="impact"), Bar(id="command"), Bar()
        self.name_input = Input(id="typed", max_length=255, select_on_focus=False, compact=True)
        self.reason_input = Input(
            id="reason",
            placeholder=format_message("tui-plan-reason"),
            max_length=MAX_REASON_LENGTH,
            select_on_focus=False,
            compact=True,
        )
        self.name_row = Horizontal(Label(_("Confirm")), self.name_input)
        self.reason_row = Horizontal(Label(_("Reason")), self.reason_input)
        self.apply_button = SingleClickButton(f"y {_('Apply')}", "primary", id="apply", compact=True)
        self.cancel_button = SingleClickButton(id="cancel", compact=True)
        self.key_line = KeyLine(id="confirm-keys")
        with self.frame:
            yield self.impact_bar
            with Vertical(id="controls"):
                if self.options is not None:
                    yield self.options
                yield self.reason_row
                yield self.command_bar
                yield self.name_row
                yield self.note_bar
                yield Horizontal(
                    self.apply_button, self.cancel_button, self.key_line, id="confirm-buttons", classes="button-row"
                )

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        is_over_dialog = any(screen.is_modal and screen is not self for screen in self.app.screen_stack)
        self.set_class(is_over_dialog, "-opaque")  # otherwise two sets of borders and buttons would be visible
        self.frame.border_subtitle = Content(self.model.status.display_name if self.model.status else "")
        if self._confirm_name or self.operation.undoes or isinstance(self.operation.command, Action):
            self.app.discard_typeahead()
        self.set_interval(0.2, self.tick)
        self.refresh_preview()

    def refresh_preview(self, note: Cell = (), *, keep_name: bool = False) -> None:
        """Request a new preview, and show it with the message `note`. Nothing can be applied until it arrives."""
        self.is_loading = True
        self.note = note
        self._key_hint = ""
        if self.focused is self.name_input:
            self.set_focus(None)
        if not keep_name:
            self.name_input.value = ""
        self.paint()
        self.load_preview()

    @work(exclusive=True, group="plan", exit_on_error=False)
    async def load_preview(self) -> None:
        try:
            await self.operation.load_preview()
        except ControlError as error:
            self.note = self.note or ((format_message("tui-plan-failed", reason=str(error)), "bad"),)
        preview = self.operation.preview
        if isinstance(preview, DraftResult) and preview.overlap is not None:
            self.operation.preview = None
            self.app.push_screen(OverlapDialog(preview.overlap), self.answer_overlap)
            return
        if isinstance(preview, DraftResult) and preview.storage_fencing is not None:
            self.operation.preview = None
            self.app.push_screen(FencingOfferDialog(preview.storage_fencing), self.answer_fencing_offer)
            return
        self.is_loading = False
        self.paint()
        confirmed_early = self.confirmed_early
        self.confirmed_early = False
        if isinstance(preview, DraftResult) and not (
            validation.needs_review(preview) or self.note or self._warning or self.name_missing or self.operation.undoes
        ):
            if confirmed_early:
                self.action_apply()
        elif not isinstance(self.focused, Input):  # what is typed into a field confirms nothing
            self.app.discard_typeahead()
            self.set_focus(self.name_input if self.name_row.display and self.name_missing else None)
            if confirmed_early:
                self.show_key_hint("tui-plan-too-early")

    def answer_overlap(self, exclusive: str | None) -> None:
        """Preview the change with the answer to `DraftResult.overlap`, or close the dialog if there is none."""
        self.confirmed_early = False
        if exclusive and isinstance(self.operation.command, ChangeRequest):
            self.operation.command = self.operation.command.with_exclusive(exclusive)
            self.refresh_preview()
        else:
            self.call_later(self.action_leave)

    def answer_fencing_offer(self, answer: str | None) -> None:
        """Preview the change with the answer to `DraftResult.storage_fencing`, or close the dialog without one."""
        self.confirmed_early = False
        if answer and isinstance(self.operation.command, AddGroup):
            self.operation.command = msgspec.structs.replace(self.operation.command, storage_fencing=answer)
            self.refresh_preview()
        else:
            self.call_later(self.action_leave)

    def on_typeahead_app_key_discarded(self, event: BaseApp.KeyDiscarded) -> None:
        if event.key == "y":
            self.show_key_hint("tui-plan-too-early")

    def show_key_hint(self, code: str) -> None:
        self._key_hint = code
        self.paint()

    def on_command_options_changed(self) -> None:
        if self.options is not None and self.sent_at is None and self.options.action != self.operation.command:
            self.operation.command = self.options.action
            self.refresh_preview()
        self.paint()

    def tick(self) -> None:
        if isinstance(self.app.screen, OverlapDialog):  # a new preview would ask again
            return
        if self.sent_at is None and self.operation.is_target_replaced:
            self.operation.preview = None
            source = self.model.store.sources.get(self.operation.select_target(), self.model.source)
            self.refresh_preview(((format_message("tui-plan-other-node", node=source.name), "warn"),))
        elif self.sent_at is not None or self.level >= CONSENT_LEVEL:  # other steps go on after one has failed
            self.paint()

    # -- Painting ------------------------------------------------------------------------------------------------------

    def on_resize(self) -> None:
        self.paint()

    def on_descendant_focus(self) -> None:
        self.paint()

    def on_input_changed(self) -> None:
        self.paint()

    def paint(self) -> None:
        preview = self.operation.preview
        is_sent = self.sent_at is not None
        blocker = self.find_blocker()
        frame_width = min(MAX_WIDTH, self.app.size.width - 2)
        width = frame_width - FRAME_WIDTH
        self.frame.styles.width = frame_width
        title = self.title_text if is_sent else format_message("tui-confirm-title", title=self.title_text.rstrip("?？"))
        if title != self._shown_title:
            self._shown_title, self.frame.border_title = title, Content(title)
        self.set_class(self.level >= NAME_LEVEL or bool(self._confirm_name), "-grave")
        impact = self.render_impact(width)
        notes = self.render_notes(blocker, width)
        if len(notes) > MAX_DOCKED_NOTE_LINES:
            impact = [*notes, (), *impact]
            notes = []
        self.impact_bar.show(impact)
        self.note_bar.show(notes)
        command = preview.command if preview is not None else ""
        self.command_bar.show([] if self.shows_details else preview_view.render_command(command, width, in_full=False))
        if self.options is not None:
            self.options.display = not is_sent
        self.name_row.display = self.is_confirmable and bool(self.accepted_names)
        self.reason_row.display = self.is_confirmable and self.shows_reason
        self.apply_button.display = self.is_confirmable
        self.apply_button.disabled = blocker is not None
        can_cancel = self.is_confirmable or (self.is_loading and not is_sent)
        set_label(self.cancel_button, f"Esc {_('Cancel' if can_cancel else 'Close')}")
        self.key_line.show(self.list_hints())

    def render_notes(self, blocker: str | None, width: int) -> list[Cell]:
        """Return the progress or the failure or, before the operation is sent, what the user has to do."""
        if self.sent_at is not None:
            return wrap_runs(self.render_progress(), width)
        lines = wrap_runs(self.note, width) if self.note and self.operation.preview else []
        if blocker:
            lines += wrap_runs(((blocker, "warn"),), width)
        elif self._key_hint and blocker is None:
            lines += wrap_runs(((format_message(self._key_hint), "busy"),), width)
        return lines

    def render_impact(self, width: int) -> list[Cell]:
        model = self.model
        preview = self.operation.preview
        if preview is None and not self.is_loading:
            return wrap_runs(self.note, width)
        if preview is None:
            code = "tui-plan-loading" if isinstance(self.operation.command, Action) else "tui-change-validating"
            return [((format_message(code, node=model.source.name), "muted"),)]
        if preview.refusal is not None:
            text = format_message("tui-plan-refused", reason=model.shorten_names(preview.refusal.text))
            return wrap_runs(((text, "bad"),), width)
        if isinstance(preview, ActionPlan) and preview.unchanged is not None:
            text = format_message("show-unchanged", text=model.shorten_names(preview.unchanged.text))
            return wrap_runs(((text, "text"),), width)
        if not preview.changed:
            warnings = preview_view.render_warnings(preview_view.list_warnings(preview, model), model, width)
            return [((format_message("tui-plan-nothing"), "text"),), *warnings]
        return self._render_change(preview, width)

    def _render_change(self, preview: ActionPlan | DraftResult, width: int) -> list[Cell]:
        model = self.model
        warnings = preview_view.render_warnings(self._list_warnings(preview), model, width)
        settings: list[Cell] = []
        changes: list[Cell] = []
        if isinstance(preview, DraftResult):
            settings = preview_view.render_settings(preview, model.glyphs.arrow, width)
            render = preview_view.render_changed_lines if model.is_pacemaker else preview_view.render_changed_files
            changes = render(preview, width)
        room = self.app.size.height - RESERVED_LINES - len(warnings) - len(settings) - len(changes[1:]) + 2
        max_steps = None if self.shows_details else max(4, room)
        lines = [
            *preview_view.render_downtime(preview, model, width),
            *settings,
            *preview_view.render_steps(preview, model, width, max_steps, self.get_progress_mark),
            *warnings,
            *changes,
        ]
        if self.shows_details:
            diff = preview_view.render_diff(preview.files) if isinstance(preview, DraftResult) else []
            lines += [wrapped for line in diff for wrapped in wrap_runs(line, width) or [()]]
            lines += [(), *preview_view.render_command(preview.command, width, in_full=True)]
        return lines

    def _list_warnings(self, preview: ActionPlan | DraftResult) -> list[tuple[str, str]]:
        """Return each warning's text and tone. Once the command is sent, only the details of a failure are shown."""
        if self.sent_at is not None:
            if not self.failure:
                return []
            details = [(text, "bad") for text in self.failure.details]
            return details + [(text, "muted") for text in self.failure.notes]
        warnings = []
        command = self.operation.command
        if isinstance(command, Action) and command.confirm_off:
            warnings.append((format_message("tui-fence-why", node=command.node), "warn"))
        elif isinstance(command, Action) and command.verb == "fence":
            warnings += self._describe_sender(command.node or "")
        if self._warning:
            warnings.append((self._warning, "warn"))
        return warnings + preview_view.list_warnings(preview, self.model)

    def _describe_sender(self, node: str) -> list[tuple[str, str]]:
        """Say which node takes the command to fence `node`, if not the displayed one, and whether this TUI survives."""
        sources = self.model.store.sources
        if (sender := sources.get(self.operation.target)) is None or sender.node == node:
            return []
        names = {"node": self.model.short_name(node), "other": self.model.short_name(sender.node)}
        is_tunneled = sender.discovered and sender.transport == "local"
        if any(
            source.node == node and (is_tunneled or not target)
            for target, source in sources.items()
            if not source.discovered
        ):
            return [(format_message("tui-fence-own-host", **names), "warn")]
        return (
            [] if sender.node == self.model.source.node else [(format_message("tui-fence-through", **names), "muted")]
        )

    def get_progress_mark(self, effect: PlannedEffect) -> tuple[str, str]:
        glyphs = self.model.glyphs
        status = self.model.status
        if self.sent_at is None or effect.kind in ("keep", "override", "blocked"):
            return "  ", "text"
        done = is_effect_done(effect, status) if status is not None and not self.model.stale else None
        if done:
            return f"{glyphs.ok} ", "ok"
        if self.failure is None:
            return f"{glyphs.busy} ", "busy"
        return (f"{glyphs.unknown} ", "muted") if done is None else (f"{glyphs.bad} ", "bad")

    def render_progress(self) -> Cell:
        if self.failure is not None:
            return ((self.model.shorten_names(self.failure.text), "bad"),)
        elapsed = formatting.format_age(self.model.clock() - (self.sent_at or 0.0))
        progress = self.model.shorten_names(self.operation.progress)
        return ((f"{format_message('tui-plan-running', elapsed=elapsed)} {progress}", "busy"),)

    def list_hints(self) -> list[KeyHint]:
        preview = self.operation.preview
        if isinstance(self.focused, Input):  # letter keys go into the field
            return [KeyHint("Enter", _("Next"), self.leave_field)]
        if preview is None:
            return [] if self.is_loading else [KeyHint("r", _("Retry"), self.action_reason_or_retry)]
        hints = self.options.list_hints() if self.options is not None and self.sent_at is None else []
        if self.failure is not None and self.operation.is_undoable:
            hints.append(KeyHint("u", _("Undo"), self.action_undo))
        if isinstance(preview, DraftResult) and preview.files:
            hints.append(KeyHint("d", _("Diff"), self.action_toggle_details))
        if self.is_confirmable:
            hints.append(KeyHint("r", _("Reason"), self.action_reason_or_retry))
        hints.append(KeyHint("c", _("Copy"), self.action_copy))
        if isinstance(preview, ActionPlan) and len(preview.effects) > 2:
            hints.append(KeyHint("d", _("Details"), self.action_toggle_details))
        return hints

    # -- Input ---------------------------------------------------------------------------------------------------------

    def on_button_pressed(self, event: Button.Pressed) -> None:
        if event.button is self.cancel_button:
            self.action_leave()
        elif not self.app.is_display_pending:
            self.action_apply()

    def on_input_submitted(self) -> None:
        self.leave_field()

    def leave_field(self) -> None:
        """Move the focus to the name while that is incorrect, and from there to Apply."""
        if self.name_missing and self.name_row.display:
            self.set_focus(self.name_input)
            return
        if self.focused not in (self.name_input, self.reason_input):
            self.app.discard_typeahead()  # the plan for the typed duration may not be visible yet
        is_ready = self.focused is self.name_input and self.find_blocker() is None
        self.set_focus(self.apply_button if is_ready else None)

    def action_enter(self) -> None:
        if self.is_confirmable or self.is_loading:
            self.show_key_hint("tui-plan-press-y")
        else:
            self.action_leave()

    def action_scroll(self, lines: int) -> None:
        self.frame.scroll_relative(y=lines, animate=False)

    def action_option(self, key: str) -> None:
        for hint in self.options.list_hints() if self.options is not None and self.sent_at is None else ():
            if hint.key == key and hint.run is not None:
                hint.run()

    def action_toggle_details(self) -> None:
        self.shows_details = not self.shows_details
        self.paint()

    def action_reason_or_retry(self) -> None:
        if self.is_confirmable:
            self.shows_reason = True
            self.paint()
            self.set_focus(self.reason_input)
        elif self.sent_at is None and not self.is_loading:
            self.refresh_preview()

    def action_copy(self) -> None:
        if self.operation.preview is not None:
            copy_to_clipboard(self.app, self.operation.preview.command)

    def action_undo(self) -> None:
        """Preview the undo of a failed operation. The failure stays on screen unless that is applied."""

        def close_if_sent(is_sent: bool) -> None:
            self.is_finished = is_sent
            self.call_later(self.on_screen_resume)

        entry = self.operation.log_entry
        if entry is not None and self.failure is not None and self.operation.is_undoable:
            title = preview_view.format_undo_title(entry.command)
            self.app.confirm(build_undo_request(entry.undo_id), title, undoes=entry, on_close=close_if_sent)

    def action_leave(self) -> None:
        operation = self.operation
        if self.app.screen is not self:
            return
        if operation.undoes and self.sent_at is None and operation.preview and _is_obsolete(operation.preview):
            operation.undoes.undo_id = ""  # the next undo continues with an older command
        self.dismiss(operation.accepted)

    def action_apply(self) -> None:
        if self.is_loading:
            self.confirmed_early = self.operation.preview is None
        elif self.find_blocker() is None and not self.operation.is_target_replaced:
            self.sent_at = self.model.clock()
            self.note = ()
            self.set_focus(self.cancel_button)
            self.paint()
            self.app.discard_typeahead()
            self.app.run_worker(self.execute(self.app, self.reason_input.value.strip()), group="operation")

    async def execute(self, app: BaseApp, reason: str) -> None:
        """Run the operation and report its outcome, in the dialog or in a message. This may outlive the dialog."""
        title = self.title_text
        outcome = await self.operation.execute(reason)
        is_open = self in app.screen_stack
        if outcome.kind == "done" or not is_open:
            notify_outcome(app, title, self.operation, outcome)
        if not is_open:
            return
        if outcome.kind == "done":
            self.is_finished = True
            if app.screen is self:
                app.discard_typeahead()  # this holds the message back until the dialog has closed
            self.call_later(self.on_screen_resume)
        elif outcome.kind == "failed":
            self.failure = outcome
            self.paint()
            self.frame.scroll_home(animate=False)
        else:
            # A group that fails repeatedly changes its state faster than an operator can type its name again.
            keep_name = self.level == NAME_LEVEL
            self.sent_at = self.operation.preview = None
            self.refresh_preview(((self.model.shorten_names(outcome.text), "bad"),), keep_name=keep_name)

    def on_screen_resume(self) -> None:
        """Close the dialog after a success, as soon as no other dialog covers it."""
        if self.is_finished and self.app.screen is self:
            self.dismiss(True)
