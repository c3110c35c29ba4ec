"""The plan dialog: consequences first, then `y`, then progress until it has settled.

Owns confirmation. Invariant: what is sent carries the generation of the plan on the screen, so exactly that
plan runs or none; Enter on the dialog as it opens does nothing; a viewer never gets here.
Must not know how requests travel or how the planner thinks.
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
from hbtui.keymap import BY_ID, format_keys
from hbtui.state.command_log import CommandLogEntry
from hbtui.state.model import AppModel
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import formatting, impact
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar

SCOPES: tuple[Scope, ...] = ("all", "local", "foreign", "failback")
SETTLE_S = 60.0
ARM_S = 3.0
MOST_AGE_S = 5.0  # a dead node is declared by what is seen now
REASON_LENGTH = 200


def effect_done(effect: PlannedEffect, status: ClusterStatus) -> bool | None:
    """Whether the status shows the effect: True, False (not yet), None where it cannot show."""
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


class PlanScreen(ModalScreen[bool]):
    """Dismissed with True where something was sent. `undoes`: it takes an order back, and is not taken back itself."""

    BINDINGS = [
        Binding("escape", "leave", "Cancel", id="plan.leave"),
        Binding("y", "apply", "Apply", id="plan.apply"),
        Binding("o", "scope", "Scope", id="plan.scope"),
        Binding("r", "reason", "Reason", id="plan.reason"),
        Binding("c", "copy", "Copy command", id="plan.copy"),
        Binding(BY_ID["ui.undo"].keys, "undo", "Undo", id="ui.undo"),  # a modal screen hides the app's bindings
        Binding("left", "app.focus_previous", show=False, id="plan.left"),
        Binding("right", "app.focus_next", show=False, id="plan.right"),
    ]

    def __init__(self, model: AppModel, action: Action, undoes: bool = False) -> None:
        super().__init__()
        self.model = model
        self.action = action
        self.undoes = undoes
        self.target = model.source.target
        self.plan: ActionPlan | None = None
        self.note: Cell = ()
        self.built = False
        self.running_since: float | None = None
        self.settled: SettleResult | None = None
        self.logged: CommandLogEntry | None = None  # the command's log entry, once it was accepted
        self.over = False  # nothing left to wait for
        self.armed_at: float | None = None

    # --- what is on the screen ---

    @property
    def title_text(self) -> str:
        names = {"node": self.model.short_name(self.action.node or ""), "group": self.action.group or ""}
        cluster = self.model.status.cluster if self.model.status else ""
        verb = "fence-off" if self.action.verb == "fence" and self.action.confirm_off else self.action.verb
        return f"{format_message(f'tui-title-{verb}', **names)}  ({cluster})"

    @property
    def refused(self) -> bool:
        return self.plan is not None and self.plan.refused is not None

    @property
    def scopes(self) -> list[Scope]:
        """Those that this order can have, nothing where there is no choice."""
        able = self.model.source.capabilities
        known = [scope for scope in SCOPES if able is None or scope in able.scopes]
        return known if self.action.verb in ("standby", "takeover") and len(known) > 1 else []

    @property
    def must_type(self) -> str:
        """The name to type before it may be applied, "" where none is asked."""
        if self.plan is None or self.plan.level < 3:
            return ""
        return self.action.group or self.model.short_name(self.action.node or "")

    @property
    def name_missing(self) -> bool:
        """A confirmation name is required and has not been typed correctly yet."""
        return bool(self.must_type) and self.typed.value.strip() != self.must_type

    @property
    def undoable(self) -> bool:
        """The command has ended, and it is the one that the undo key would revert."""
        is_last = self.logged is not None and self.logged is self.model.log.last_undoable
        return self.settled is not None and is_last and not self.undoes

    def compose(self) -> ComposeResult:
        self.about, self.said, self.hints = Bar(id="plan-lines"), Bar(id="plan-note"), Bar(id="plan-keys")
        self.typed = Input(
            id="typed", placeholder=format_message("tui-plan-name"), max_length=100, select_on_focus=False
        )
        self.reason = Input(
            id="reason", placeholder=format_message("tui-plan-reason"), max_length=REASON_LENGTH, select_on_focus=False
        )
        self.cancel = Button(_("Cancel"), id="cancel", compact=True)
        self.go = Button(_("y Apply"), id="apply", compact=True, disabled=True)
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(self.title_text)
            yield self.about
            yield self.typed
            yield self.reason
            yield self.said
            with Horizontal(id="buttons"):
                yield self.cancel
                yield self.go
            yield self.hints

    def on_mount(self) -> None:
        self.built = True
        self.cancel.focus()
        self.set_interval(0.2, self.tick)
        self.paint()
        discard_typeahead(self)
        self.ask()

    @work(exclusive=True, group="plan", exit_on_error=False)
    async def ask(self, note: Cell = ()) -> None:
        """Fetch the plan for the action as it stands now."""
        self.plan = None
        self.note = ((format_message("tui-plan-asking", node=self.model.source.name), "muted"),)
        self.paint()
        try:
            self.plan = await self.model.plan(self.target, msgspec.structs.replace(self.action, generation=None))
            self.note = note
            if self.must_type:
                self.call_after_refresh(self.typed.focus)  # it can have the cursor only once it is shown
        except ControlError as error:
            self.note = ((format_message("tui-plan-failed", why=str(error)), "bad"),)
        self.paint()
        discard_typeahead(self)

    def tick(self) -> None:
        if self.running_since is not None or self.must_type:
            self.paint()

    def paint(self) -> None:
        if not self.built:
            return
        running = self.running_since is not None
        open_plan = self.plan is not None and self.plan.refused is None and not running and self.plan.level > 0
        hint = self.blocked_by()
        self.about.show(self.lines())
        self.typed.display = open_plan and bool(self.must_type)
        self.reason.display = self.go.display = open_plan
        self.go.disabled = hint is not None
        self.set_class(self.plan is not None and self.plan.level >= 3, "-grave")
        self.set_class(self.size.height < 30, "-short")
        self.cancel.label = _("Cancel" if open_plan else "Close")
        note = self.note or (((hint, "warn"),) if hint and open_plan else ())
        self.said.show([note] if note else [])
        self.hints.show([self.keys()])

    def keys(self) -> Cell:
        if self.running_since is not None:
            shown = [("Esc", "close" if self.over else "leave it running")]
        elif self.plan is None or self.plan.refused is not None or not self.plan.level:
            shown = [("Esc", "close")]
        elif isinstance(self.focused, Input):  # letter keys go into the field
            shown = [("Enter", "next"), ("Esc", "cancel")]
        else:
            shown = [("y", "apply"), ("r", "reason"), ("c", "copy command"), ("Esc", "cancel")]
            if self.scopes:
                shown.insert(1, ("o", "scope"))
        able = self.blocked_by() is None
        return tuple(
            run
            for key, label in shown
            for run in ((f" {key}", "key" if key != "y" or able else "muted"), (f" {_(label)} ", "muted"))
        )

    def lines(self) -> list[Cell]:
        plan = self.plan
        if plan is None:
            return [((" ", "text"),)]
        if plan.refused is not None:
            said = format_message("tui-plan-refused", why=self.model.shorten_names(plan.refused.text))
            return [*wrap_runs(((said, "bad"),), self.about.size.width), *self.command_lines(plan)]
        most = max(4, self.size.height - 18)
        lines = [line for effect in plan.effects for line in self.effect_lines(effect)]
        if len(lines) > most:
            lines = [*lines[:most], (("  " + format_message("tui-plan-more", lines=len(lines) - most), "muted"),)]
        lines = lines or [((format_message("tui-plan-nothing"), "muted"),)]
        if self.running_since is not None:
            return [*lines, (), *self.progress_lines()]
        warnings = [warning.text for warning in plan.warnings]
        if self.action.confirm_off:
            warnings.insert(0, format_message("tui-fence-why", node=self.model.short_name(self.action.node or "")))
        lines.append(())
        for warning in warnings:
            lines += wrap_runs(((" ! ", "warn"), (self.model.shorten_names(warning), "warn")), self.about.size.width)
        if self.scopes:
            lines.append(self.scope_line())
        undo = ((pad(_("undo"), 9), "muted"), (plan.undo or _("none"), "text" if plan.undo else "warn"))
        return [*lines, *wrap_runs(undo, self.about.size.width), *self.command_lines(plan)]

    def command_lines(self, plan: ActionPlan) -> list[Cell]:
        return wrap_runs(((pad(_("command"), 9), "muted"), (plan.command, "text")), self.about.size.width)

    def scope_line(self) -> Cell:
        runs: list[tuple[str, str]] = [(pad(_("scope"), 9), "muted")]
        for scope in self.scopes:
            chosen = scope == self.action.scope
            runs.append((f"({'*' if chosen else ' '}) {scope}   ", "strong" if chosen else "muted"))
        return (*runs, (format_message(f"tui-scope-{self.action.scope}"), "muted"))

    def effect_lines(self, effect: PlannedEffect) -> list[Cell]:
        mark = self.progress_mark(effect) if self.running_since is not None else ("  ", "text")
        return impact.render_effect(effect, self.model, self.about.size.width, mark)

    # --- progress ---

    def progress_mark(self, effect: PlannedEffect) -> tuple[str, str]:
        glyphs = self.model.glyphs
        status = self.model.status
        done = effect_done(effect, status) if status is not None else None
        if done or (done is None and self.settled is not None and self.settled.ok):
            return glyphs.ok + " ", "ok"
        if self.settled is not None and self.settled.done:
            return glyphs.bad + " ", "bad"
        return (glyphs.busy + " ", "busy") if effect.kind != "keep" else ("  ", "text")

    def progress_lines(self) -> list[Cell]:
        assert self.running_since is not None
        settled = self.settled
        if settled is None:
            elapsed = formatting.format_age(self.model.clock() - self.running_since)
            return [] if self.over else [((format_message("tui-plan-running", elapsed=elapsed), "busy"),)]
        elapsed = formatting.format_latency(max(1.0, settled.elapsed_ms))
        code, tone = ("tui-plan-timeout", "warn") if not settled.done else ("tui-plan-not-ok", "bad")
        if settled.done and settled.ok:
            code, tone = "tui-plan-done", "ok"
        ended: Cell = ((format_message(code, elapsed=elapsed), tone),)
        if self.undoable:
            key = format_keys(BY_ID["ui.undo"], self.model.keymap)[0]
            ended = (*ended, (f"  {format_message('tui-undo-key', key=key)}", "muted"))
        return [ended, *(((f"  {s.text}", tone),) for s in settled.said)]

    # --- confirming ---

    def blocked_by(self) -> str | None:
        """Why `y` would do nothing now, as a sentence; None where it would apply."""
        if self.plan is None or self.plan.refused is not None or self.running_since is not None or not self.plan.level:
            return ""
        if self.plan.level >= 4 and self.model.source.age(self.model.clock()) > MOST_AGE_S:
            return format_message(
                "tui-plan-stale", age=formatting.format_age(self.model.source.age(self.model.clock()))
            )
        if self.name_missing:
            self.armed_at = None
            return format_message("tui-plan-type", name=self.must_type)
        if self.plan.level >= 4:
            now = self.model.clock()
            self.armed_at = self.armed_at or now + ARM_S
            if now < self.armed_at:
                return format_message("tui-plan-armed", seconds=f"{self.armed_at - now:.0f}")
        return None

    def action_apply(self) -> None:
        if self.blocked_by() is None:
            self.apply()

    def on_button_pressed(self, event: Button.Pressed) -> None:
        if event.button.id == "cancel":
            self.action_leave()
        else:
            self.action_apply()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Enter only moves the focus: to the name field until the name is correct, then to Apply or Cancel."""
        ready = event.input.id == "typed" and self.blocked_by() is None
        (self.typed if self.name_missing else self.go if ready else self.cancel).focus()

    def on_descendant_focus(self) -> None:
        self.paint()

    def on_input_changed(self, event: Input.Changed) -> None:
        if event.input.id == "typed":
            self.paint()

    def action_reason(self) -> None:
        self.reason.focus()

    def action_scope(self) -> None:
        if self.scopes and self.running_since is None:
            scope = self.scopes[(self.scopes.index(self.action.scope) + 1) % len(self.scopes)]
            self.action = msgspec.structs.replace(self.action, scope=scope)
            self.ask()

    def action_copy(self) -> None:
        if self.plan is not None:
            copy_to_clipboard(self.app, self.plan.command)

    def action_undo(self) -> None:
        if self.undoable:
            self.dismiss(True)
            self.app.call_later(self.app.run_action, "undo")

    def action_leave(self) -> None:
        if self.running_since is not None and not self.over:
            self.notify(format_message("tui-settling"))
        self.dismiss(self.running_since is not None)

    @work(exclusive=True, group="apply", exit_on_error=False)
    async def apply(self) -> None:
        """Send exactly the plan on the screen. A stale one comes back refused: then the new one is shown, not run."""
        assert self.plan is not None
        reason = self.reason.value.strip()
        action = msgspec.structs.replace(self.action, generation=self.plan.generation, reason=reason)
        self.running_since = self.model.clock()
        self.note = ((format_message("tui-plan-sent"), "muted"),)
        self.paint()
        discard_typeahead(self)
        try:
            outcome = await self.model.act(self.target, action)
        except ControlError as error:
            self.running_since = None
            self.note = ((format_message("tui-plan-failed", why=str(error)), "bad"),)
            self.paint()
            return
        if not outcome.accepted:
            self.running_since = None
            refused = outcome.plan.refused
            if refused is not None and refused.code == "state-changed":
                self.typed.value = ""
                self.ask(((format_message("tui-plan-changed"), "warn"),))
            else:
                self.plan, self.note = outcome.plan, ()
                self.paint()
            return
        self.plan, self.note = outcome.plan, ()
        self.logged = self.model.log.entries[-1]
        self.cancel.focus()
        await self.follow(outcome.ticket)

    async def follow(self, ticket: int) -> None:
        self.paint()
        try:
            self.settled = await self.model.get_client(self.target).wait_settled(ticket, SETTLE_S)
        except ControlError as error:
            self.note = ((format_message("tui-plan-unknown", why=str(error)), "warn"),)
        self.over = True
        self.paint()
