"""The plan dialog: show the effects of a command, confirm it with `y`, and show its progress until it has finished.

The request carries the displayed plan's `generation`, which identifies the cluster state that it was computed from, so
either exactly that plan runs or nothing does.

Pressing Enter when the dialog opens never applies the plan. The dialog is not opened for viewers.
"""

from __future__ import annotations

import msgspec
from textual import work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import Button, Input

from hbcore.api.client.public import ControlError
from hbcore.api.schema import Action, ActionPlan, ClusterStatus, PlannedEffect, Scope, SettleResult
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbtui.keymap import format_keys
from hbtui.state.command_log import CommandLogEntry
from hbtui.state.model import AppModel
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import formatting, impact
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar

SCOPES: tuple[Scope, ...] = ("all", "local", "foreign", "failback")
SETTLE_TIMEOUT_S = 60.0
CONFIRM_DELAY_S = 3.0
MAX_STATUS_AGE_S = 5.0  # confirming that a node is off requires a recent status
MAX_REASON_LENGTH = 200


def is_effect_done(effect: PlannedEffect, status: ClusterStatus) -> bool | None:
    """Return whether a planned effect has happened according to `status`, or None if a status cannot show that."""
    group = next((g for g in status.groups if g.name == effect.subject), None)
    if group is None:
        node = next((n for n in status.nodes if n.name == effect.subject), None)
        if node is None or effect.kind != "mode" or effect.to is None:
            return None
        return node.state == effect.to
    match effect.kind:
        case "stop":
            return group.state == "stopped" or (group.node is not None and group.node != effect.node)
        case "start":
            return group.state == "started" and effect.node in (None, group.node)
        case "move":
            return group.state == "started" and group.node == effect.to
    return None


class PlanDialog(ModalScreen[bool]):
    """The confirmation dialog for an `Action`, dismissed with True if the command was sent.

    `is_undo` marks an action that reverts an earlier command and cannot itself be undone.
    """

    BINDINGS = [
        Binding("escape", "leave", "Cancel", id="plan.cancel"),
        Binding("y", "apply", "Apply", id="plan.apply"),
        Binding("o", "scope", "Scope", id="plan.scope"),
        Binding("r", "reason", "Reason", id="plan.reason"),
        Binding("c", "copy", "Copy command", id="plan.copy"),
        Binding("u", "undo", "Undo", id="ui.undo"),  # a modal screen hides the app's bindings
        Binding("left", "app.focus_previous", show=False, id="plan.left"),
        Binding("right", "app.focus_next", show=False, id="plan.right"),
    ]

    def __init__(self, model: AppModel, action: Action, is_undo: bool = False) -> None:
        super().__init__()
        self.model = model
        self.action = action
        self.is_undo = is_undo
        self.target = model.source.target
        self.plan: ActionPlan | None = None
        self.note: Cell = ()
        self.widgets_ready = False
        self.running_since: float | None = None
        self.settle_result: SettleResult | None = None
        self.log_entry: CommandLogEntry | None = None  # the command's log entry, once it was accepted
        self.finished = False  # nothing left to wait for
        self.armed_at: float | None = None

    # -- Content -------------------------------------------------------------------------------------------------------

    @property
    def title_text(self) -> str:
        groups = self.model.status.groups if self.model.status else ()
        group = next((g.display_name for g in groups if g.name == self.action.group), self.action.group or "")
        names = {"node": self.model.short_name(self.action.node or ""), "group": group}
        cluster = self.model.status.cluster if self.model.status else ""
        verb = "fence-off" if self.action.verb == "fence" and self.action.confirm_off else self.action.verb
        return f"{format_message(f'tui-title-{verb}', **names)}  ({cluster})"

    @property
    def refused(self) -> bool:
        """True if there is nothing to apply, because the action is refused or already in force."""
        return self.plan is not None and not self.plan.changed

    @property
    def scopes(self) -> list[Scope]:
        """The options for which groups a standby or takeover moves, such as "local"; [] if there is no choice."""
        capabilities = self.model.source.capabilities
        supported = [scope for scope in SCOPES if capabilities is None or scope in capabilities.scopes]
        return supported if self.action.verb in ("standby", "takeover") and len(supported) > 1 else []

    @property
    def confirm_name(self) -> str:
        """The name that must be typed to confirm the plan, or "" if none is required."""
        if self.plan is None or self.plan.level < 3:
            return ""
        return self.action.group or self.model.short_name(self.action.node or "")

    @property
    def name_missing(self) -> bool:
        """True if a confirmation name is required and has not been typed correctly yet."""
        return bool(self.confirm_name) and self.name_input.value.strip() != self.confirm_name

    @property
    def undoable(self) -> bool:
        """True if the command has ended and is the one that the undo key would revert."""
        is_last = self.log_entry is not None and self.log_entry is self.model.log.last_undoable
        return self.settle_result is not None and is_last and not self.is_undo

    def compose(self) -> ComposeResult:
        self.details_bar, self.note_bar, self.keys_bar = Bar(id="plan-lines"), Bar(id="plan-note"), Bar(id="plan-keys")
        self.name_input = Input(
            id="typed", placeholder=format_message("tui-plan-name"), max_length=100, select_on_focus=False
        )
        self.reason_input = Input(
            id="reason",
            placeholder=format_message("tui-plan-reason"),
            max_length=MAX_REASON_LENGTH,
            select_on_focus=False,
        )
        self.cancel_button = Button(_("Cancel"), id="cancel", compact=True)
        self.apply_button = Button(_("y Apply"), id="apply", compact=True, disabled=True)
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(self.title_text)
            yield self.details_bar
            yield self.name_input
            yield self.reason_input
            yield self.note_bar
            with Horizontal(id="buttons"):
                yield self.cancel_button
                yield self.apply_button
            yield self.keys_bar

    def on_mount(self) -> None:
        self.widgets_ready = True
        self.cancel_button.focus()
        self.set_interval(0.2, self.tick)
        self.paint()
        discard_typeahead(self)
        self.fetch_plan()

    @work(exclusive=True, group="plan", exit_on_error=False)
    async def fetch_plan(self, note: Cell = ()) -> None:
        """Ask the node what the action would do now, and show that plan with the status message `note`."""
        self.plan = None
        self.note = ((format_message("tui-plan-loading", node=self.model.source.name), "muted"),)
        self.paint()
        try:
            self.plan = await self.model.plan(self.target, msgspec.structs.replace(self.action, generation=None))
            self.note = note
            if self.confirm_name:
                self.call_after_refresh(self.name_input.focus)  # it can take the focus only once it is visible
        except ControlError as error:
            self.note = ((format_message("tui-plan-failed", reason=str(error)), "bad"),)
        self.paint()
        discard_typeahead(self)

    def tick(self) -> None:
        if self.running_since is not None or self.confirm_name:
            self.paint()

    def paint(self) -> None:
        if not self.widgets_ready:
            return
        running = self.running_since is not None
        confirmable = self.plan is not None and self.plan.refusal is None and not running and self.plan.level > 0
        blocker = self.find_blocker()
        self.details_bar.show(self.build_lines())
        self.name_input.display = confirmable and bool(self.confirm_name)
        self.reason_input.display = self.apply_button.display = confirmable
        self.apply_button.disabled = blocker is not None
        self.set_class(self.plan is not None and self.plan.level >= 3, "-grave")
        self.set_class(self.size.height < 30, "-short")
        self.cancel_button.label = _("Cancel" if confirmable else "Close")
        note = self.note or (((blocker, "warn"),) if blocker and confirmable else ())
        self.note_bar.show([note] if note else [])
        self.keys_bar.show([self.render_keys()])

    def render_keys(self) -> Cell:
        if self.running_since is not None:
            hints = [("Esc", "close" if self.finished else "leave it running")]
        elif self.plan is None or self.plan.refusal is not None or not self.plan.level:
            hints = [("Esc", "close")]
        elif isinstance(self.focused, Input):  # letter keys go into the field
            hints = [("Enter", "next"), ("Esc", "cancel")]
        else:
            hints = [("y", "apply"), ("r", "reason"), ("c", "copy command"), ("Esc", "cancel")]
            if self.scopes:
                hints.insert(1, ("o", "scope"))
        can_apply = self.find_blocker() is None
        return tuple(
            run
            for key, label in hints
            for run in ((f" {key}", "key" if key != "y" or can_apply else "muted"), (f" {_(label)} ", "muted"))
        )

    def build_lines(self) -> list[Cell]:
        plan = self.plan
        if plan is None:
            return [((" ", "text"),)]
        if plan.refusal is not None:
            text = format_message("tui-plan-refused", reason=self.model.shorten_names(plan.refusal.text))
            return [*wrap_runs(((text, "bad"),), self.details_bar.size.width), *self.command_lines(plan)]
        if plan.unchanged is not None and self.running_since is None:
            text = format_message("show-unchanged", text=self.model.shorten_names(plan.unchanged.text))
            return [*wrap_runs(((text, "text"),), self.details_bar.size.width), *self.command_lines(plan)]
        max_lines = max(4, self.size.height - 18)
        lines = [line for effect in plan.effects for line in self.effect_lines(effect)]
        if len(lines) > max_lines:
            lines = [
                *lines[:max_lines],
                (("  " + format_message("tui-plan-more", lines=len(lines) - max_lines), "muted"),),
            ]
        lines = lines or [((format_message("tui-plan-nothing"), "muted"),)]
        if self.running_since is not None:
            return [*lines, (), *self.progress_lines()]
        warnings = [warning.text for warning in plan.warnings]
        if self.action.confirm_off:
            warnings.insert(0, format_message("tui-fence-why", node=self.model.short_name(self.action.node or "")))
        lines.append(())
        for warning in warnings:
            lines += wrap_runs(
                ((" ! ", "warn"), (self.model.shorten_names(warning), "warn")), self.details_bar.size.width
            )
        if self.scopes:
            lines.append(self.scope_line())
        undo = ((pad(_("undo"), 9), "muted"), (plan.undo or _("none"), "text" if plan.undo else "warn"))
        return [*lines, *wrap_runs(undo, self.details_bar.size.width), *self.command_lines(plan)]

    def command_lines(self, plan: ActionPlan) -> list[Cell]:
        return wrap_runs(((pad(_("command"), 9), "muted"), (plan.command, "text")), self.details_bar.size.width)

    def scope_line(self) -> Cell:
        runs: list[tuple[str, str]] = [(pad(_("scope"), 9), "muted")]
        for scope in self.scopes:
            selected = scope == self.action.scope
            runs.append((f"({'*' if selected else ' '}) {scope}   ", "strong" if selected else "muted"))
        return (*runs, (format_message(f"tui-scope-{self.action.scope}"), "muted"))

    def effect_lines(self, effect: PlannedEffect) -> list[Cell]:
        mark = self.progress_mark(effect) if self.running_since is not None else ("  ", "text")
        return impact.render_effect(effect, self.model, self.details_bar.size.width, mark)

    # -- Progress ------------------------------------------------------------------------------------------------------

    def progress_mark(self, effect: PlannedEffect) -> tuple[str, str]:
        glyphs = self.model.glyphs
        status = self.model.status
        done = is_effect_done(effect, status) if status is not None else None
        if done or (done is None and self.settle_result is not None and self.settle_result.ok):
            return glyphs.ok + " ", "ok"
        if self.settle_result is not None and self.settle_result.done:
            return glyphs.bad + " ", "bad"
        return (glyphs.busy + " ", "busy") if effect.kind != "keep" else ("  ", "text")

    def progress_lines(self) -> list[Cell]:
        assert self.running_since is not None
        result = self.settle_result
        if result is None:
            elapsed = formatting.format_age(self.model.clock() - self.running_since)
            return [] if self.finished else [((format_message("tui-plan-running", elapsed=elapsed), "busy"),)]
        elapsed = formatting.format_latency(max(1.0, result.elapsed_ms))
        code, tone = ("tui-plan-timeout", "warn") if not result.done else ("tui-plan-not-ok", "bad")
        if result.done and result.ok:
            code, tone = "tui-plan-done", "ok"
        summary: Cell = ((format_message(code, elapsed=elapsed), tone),)
        if self.undoable:
            key = format_keys("ui.undo", "u", self.model.keymap)[0]
            summary = (*summary, (f"  {format_message('tui-undo-key', key=key)}", "muted"))
        return [summary, *(((f"  {message.text}", tone),) for message in result.messages)]

    # -- Confirmation --------------------------------------------------------------------------------------------------

    def find_blocker(self) -> str | None:
        """Return the reason why the plan cannot be applied now, or None if it can.

        The reason is "" if there is nothing to apply. For the riskiest plans (level 4), this also starts the
        confirmation countdown once the user has typed the required node or group name, and resets it while the typed
        name is wrong.
        """
        if self.plan is None or self.plan.refusal is not None or self.running_since is not None or not self.plan.level:
            return ""
        if self.plan.level >= 4 and self.model.source.age(self.model.clock()) > MAX_STATUS_AGE_S:
            return format_message(
                "tui-plan-stale", age=formatting.format_age(self.model.source.age(self.model.clock()))
            )
        if self.name_missing:
            self.armed_at = None
            return format_message("tui-plan-type", name=self.confirm_name)
        if self.plan.level >= 4:
            now = self.model.clock()
            self.armed_at = self.armed_at or now + CONFIRM_DELAY_S
            if now < self.armed_at:
                return format_message("tui-plan-countdown", seconds=f"{self.armed_at - now:.0f}")
        return None

    def action_apply(self) -> None:
        if self.find_blocker() is None:
            self.apply_plan()

    def on_button_pressed(self, event: Button.Pressed) -> None:
        if event.button.id == "cancel":
            self.action_leave()
        else:
            self.action_apply()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Handle Enter in a text field by moving the focus; Enter alone never applies the plan.

        The focus goes to the confirmation name while that is incorrect, and otherwise to Apply or Cancel.
        """
        ready = event.input.id == "typed" and self.find_blocker() is None
        (self.name_input if self.name_missing else self.apply_button if ready else self.cancel_button).focus()

    def on_descendant_focus(self) -> None:
        self.paint()

    def on_input_changed(self, event: Input.Changed) -> None:
        if event.input.id == "typed":
            self.paint()

    def action_reason(self) -> None:
        self.reason_input.focus()

    def action_scope(self) -> None:
        if self.scopes and self.running_since is None:
            scope = self.scopes[(self.scopes.index(self.action.scope) + 1) % len(self.scopes)]
            self.action = msgspec.structs.replace(self.action, scope=scope)
            self.fetch_plan()

    def action_copy(self) -> None:
        if self.plan is not None:
            copy_to_clipboard(self.app, self.plan.command)

    def action_undo(self) -> None:
        if self.undoable:
            self.dismiss(True)
            self.app.call_later(self.app.run_action, "undo")

    def action_leave(self) -> None:
        if self.running_since is not None and not self.finished:
            self.notify(format_message("tui-plan-pending"))
        self.dismiss(self.running_since is not None)

    @work(exclusive=True, group="apply", exit_on_error=False)
    async def apply_plan(self) -> None:
        """Execute the displayed action, and wait until the cluster has finished it.

        If the daemon refuses it as out of date, a new plan is shown for confirmation.
        """
        assert self.plan is not None
        reason = self.reason_input.value.strip()
        action = msgspec.structs.replace(self.action, generation=self.plan.generation, reason=reason)
        self.running_since = self.model.clock()
        self.note = ((format_message("tui-plan-sent"), "muted"),)
        self.paint()
        discard_typeahead(self)
        try:
            outcome = await self.model.act(self.target, action)
        except ControlError as error:
            self.running_since = None
            self.note = ((format_message("tui-plan-failed", reason=str(error)), "bad"),)
            self.paint()
            return
        if not outcome.accepted:
            self.running_since = None
            refusal = outcome.plan.refusal
            if refusal is not None and refusal.code == "state-changed":
                self.name_input.value = ""
                self.fetch_plan(((format_message("tui-plan-changed"), "warn"),))
            else:
                self.plan, self.note = outcome.plan, ()
                self.paint()
            return
        self.plan, self.note = outcome.plan, ()
        self.log_entry = self.model.log.entries[-1]
        self.cancel_button.focus()
        await self.wait_until_settled(outcome.command_id)

    async def wait_until_settled(self, ticket: int) -> None:
        self.paint()
        try:
            self.settle_result = await self.model.get_client(self.target).wait_settled(ticket, SETTLE_TIMEOUT_S)
        except ControlError as error:
            self.note = ((format_message("tui-plan-unknown", reason=str(error)), "warn"),)
        self.finished = True
        self.paint()
