"""The alarms: who believes what, the safe choices by number, and saying that one has seen them.

Owns its keys. Invariant: a choice opens its plan, or copies its line; nothing happens here by itself. Must not know how
nodes are reached.
"""

from __future__ import annotations

from textual import work
from textual.binding import Binding
from textual.widgets import Input

from hbcore.api.client.public import ControlError
from hbcore.api.schema import Action, Alarm
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.views import alarm_list, detail
from hbtui.views.rows import Cell, ViewContext
from screens.base import FieldPage, TextPage
from screens.dialogs.plan import PlanScreen


class AlarmsPage(FieldPage, TextPage):
    FIELD, LONGEST = "tui-seen-reason", 200
    CHANGING = ("seen",)
    BINDINGS = [
        *(Binding(str(number), f"choose({number})", "Choose", id=f"alarms.choice{number}") for number in range(1, 6)),
        Binding("a", "seen", "Seen", id="alarms.seen"),
    ]

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-alarms"))

    def lines(self, view: ViewContext) -> detail.Lines:
        model, opinions = self.model, self.model.node_views
        if model.status is None:
            return []
        now = model.clock()
        return alarm_list.render_page(
            model.status, model.list_alarms(), opinions.by_node(model.store), opinions.polled_peers, opinions.contradictions, opinions.dual_run,
            model.glyphs, now, max(0.0, model.source.age(now)), stale=not model.source.is_fresh(now),
        )  # fmt: skip

    def keys(self) -> Cell:
        numbers = len(
            alarm_list.list_options(
                self.model.node_views.by_node(self.model.store), self.model.node_views.contradictions
            )
        )
        keys = [(f"1-{numbers}", format_message("tui-key-choose"))] if numbers else []
        able = not self.model.read_only_reason() and self.model.source.supports("acknowledge")
        if able and any(one.acknowledgment is None for one in self.model.list_alarms()):
            keys.append(("a", format_message("tui-key-seen")))
        shown = [*keys, ("Esc", format_message("tui-key-back"))]
        return tuple(run for key, text in shown for run in ((f" {key}", "key"), (f" {text} ", "muted")))

    # --- the choices ---

    def action_choose(self, number: int) -> None:
        found = alarm_list.list_options(
            self.model.node_views.by_node(self.model.store), self.model.node_views.contradictions
        )
        if number > len(found):
            return
        choice = found[number - 1]
        if not choice.command:
            return
        target = next((s.target for s in self.model.store.sources.values() if s.node == choice.via_node), None)
        if choice.action is None or target is None or self.model.read_only_reason():
            copy_to_clipboard(self.app, choice.command)
            return
        node = choice.action.node or ""
        if choice.action.confirm_off and self.model.is_responding(node):
            self.notify(
                format_message("tui-still-speaks", node=self.model.short_name(node)), severity="warning", markup=False
            )
            return
        plan = PlanScreen(self.model, choice.action)
        plan.target = target  # the node that stays: the other one would not switch itself off
        self.app.push_screen(plan)

    # --- acknowledging ---

    def action_seen(self) -> None:
        if (why := self.model.read_only_reason()) is not None:
            self.notify(format_message(why), severity="warning", markup=False)
        elif self.model.source.supports("acknowledge") and any(
            one.acknowledgment is None for one in self.model.list_alarms()
        ):
            self.open_field()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self.close_field()
        self.tell([one.alarm for one in self.model.list_alarms() if one.acknowledgment is None], event.value.strip())

    @work(group="seen", exit_on_error=False)
    async def tell(self, alarms: list[Alarm], reason: str) -> None:
        target = self.model.source.target
        try:
            for alarm in alarms:
                action = Action(verb="acknowledge", alarm=f"{alarm.code} {alarm.about}", reason=reason)
                outcome = await self.model.act(target, action)
                if outcome.plan.refused is not None:
                    self.notify(outcome.plan.refused.text, severity="warning", markup=False)
                    return
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)

    def back(self) -> bool:
        if not self.field.display:
            self.model.node_views.dismiss_dual_run()
        return super().back()
