"""The alarms page: active alarms, each node's view of the cluster, and numbered recovery options.

Choosing an option never changes the cluster directly: it opens the plan dialog or copies the option's command. Alarms
can also be acknowledged here.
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
from hbtui.views.rows import ViewContext
from screens.view_types import InputView, TextView


class AlarmsPage(InputView, TextView):
    PLACEHOLDER_CODE, MAX_INPUT_LENGTH = "tui-ack-comment", 200
    BINDINGS = [
        *(Binding(str(number), f"choose({number})", "Choose", id=f"alarms.choice{number}") for number in range(1, 6)),
        Binding("a", "acknowledge", "Acknowledge", id="alarms.acknowledge"),
    ]

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-alarms"))

    def build_lines(self, view: ViewContext) -> detail.Lines:
        model, node_views = self.model, self.model.node_views
        if model.status is None:
            return []
        now = model.clock()
        return alarm_list.render_page(
            model.status,
            model.list_alarms(),
            node_views.by_node(model.store),
            node_views.polled_peers,
            node_views.contradictions,
            node_views.dual_run,
            model.glyphs,
            now,
            max(0.0, model.source.age(now)),
            stale=not model.source.is_fresh(now),
        )

    # -- Recovery options ----------------------------------------------------------------------------------------------

    def action_choose(self, number: int) -> None:
        """Open the plan for a recovery option, or copy its command if the TUI cannot run it."""
        options = alarm_list.list_options(
            self.model.node_views.by_node(self.model.store), self.model.node_views.contradictions
        )
        if number > len(options):
            return
        option = options[number - 1]
        if not option.command:
            return
        target = next((s.target for s in self.model.store.sources.values() if s.node == option.via_node), None)
        if option.action is None or target is None or self.model.read_only_reason():
            copy_to_clipboard(self.app, option.command)
            return
        # Use the surviving node, because the other one would not fence itself.
        self.app.confirm(option.action, target=target)

    # -- Acknowledgment ------------------------------------------------------------------------------------------------

    def action_acknowledge(self) -> None:
        if (blocker := self.model.read_only_reason()) is not None:
            self.notify(format_message(blocker), severity="warning", markup=False)
        elif self.model.source.supports("acknowledge") and any(
            entry.acknowledgment is None for entry in self.model.list_alarms()
        ):
            self.open_input()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self.close_input()
        self.acknowledge(
            [entry.alarm for entry in self.model.list_alarms() if entry.acknowledgment is None], event.value.strip()
        )

    @work(group="seen", exit_on_error=False)
    async def acknowledge(self, alarms: list[Alarm], reason: str) -> None:
        """Acknowledge the alarms in order, stopping at the first refusal or error."""
        target = self.model.source.target
        try:
            for alarm in alarms:
                action = Action(verb="acknowledge", alarm=f"{alarm.code} {alarm.subject}", reason=reason)
                outcome = await self.model.act(target, action)
                if outcome.plan.refusal is not None:
                    self.notify(outcome.plan.refusal.text, severity="warning", markup=False)
                    return
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)

    def go_back(self) -> bool:
        if not self.input.display:
            self.model.node_views.dismiss_dual_run()
        return super().go_back()
