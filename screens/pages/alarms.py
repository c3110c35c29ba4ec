"""The alarms page: the incidents, recovery options for a split brain, and each node's view of the cluster.

Choosing an option never changes the cluster directly: it opens the confirmation dialog or copies the option's command.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace
from textual import work
from textual.widgets import Input

from hbcore.api.client.public import ControlError, RecoveryOption
from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import Alarm
from hbcore.messages import format_message
from hbtui.data.node_views import IncidentEntry
from hbtui.state.model import AppModel
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.views import alarm_list, detail
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.live_table import LiveTable
from screens.base import BaseApp, UiAction
from screens.view_types import InputView, TableDetailView


def _get_page(app: BaseApp) -> AlarmsPage:
    return app.get_view(AlarmsPage)


def _find_acknowledge_blocker(app: BaseApp) -> str | None:
    entry = _get_page(app).selected_entry
    if entry is None or entry.unacknowledged:
        return None
    return format_message("tui-already-acknowledged" if entry.acknowledgment else "tui-nothing-to-acknowledge")


def _find_option_blocker(app: BaseApp) -> str | None:
    option = _get_page(app).selected_option
    return None if option is not None and option.command else format_message("tui-option-no-command")


class AlarmsPage(InputView, TableDetailView):
    DEFAULT_CSS = "AlarmsPage > #page { height: auto; max-height: 50%; }"  # only the first base passes its CSS on
    PLACEHOLDER_CODE, MAX_INPUT_LENGTH = "tui-ack-comment", 200
    EXPLAINS_INCIDENTS = True
    ACTIONS = (
        UiAction("alarms.acknowledge", "a", "Acknowledge", lambda app: _get_page(app).ask_for_comment(everything=False),
                 "Record that you have seen the incident; it stays active", "cluster", ("incident",), mutates=True,
                 requires="alert ack", footer=1, blocker=_find_acknowledge_blocker),
        UiAction("alarms.acknowledge_all", "plus", "Acknowledge all",
                 lambda app: _get_page(app).ask_for_comment(everything=True),
                 "Record that you have seen all incidents; they stay active", "cluster", mutates=True,
                 requires="alert ack", footer=2, when=lambda app: len(_get_page(app).unacknowledged) > 1),
        UiAction("alarms.recover", "enter", "Preview", lambda app: _get_page(app).choose_option(),
                 "Preview the recovery option", "cluster", ("option",), footer=1,
                 when=lambda app: _get_page(app).find_option_target() is not None),
        UiAction("alarms.copy_option", "enter", "Copy command", lambda app: _get_page(app).choose_option(),
                 "Copy the command of the recovery option", "cluster", ("option",), footer=1,
                 when=lambda app: _get_page(app).find_option_target() is None, blocker=_find_option_blocker),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-alarms"), "tui-no-alarms", "")
        self._entries: dict[str, IncidentEntry] = {}  # by row key, as displayed
        self._options: dict[str, RecoveryOption] = {}
        self._commented: list[Alarm] = []  # the alarms for which the input field is open

    # -- Content -------------------------------------------------------------------------------------------------------

    def update_content(self) -> None:
        model = self.model
        self._entries = {entry.row_key: entry for entry in model.incidents.entries}
        options = model.node_views.list_options(model.store) if model.history_point is None else []
        self._options = {f"option:{option.title}": option for option in options}
        self.empty_code = "health-stale" if model.stale else "tui-no-alarms"
        super().update_content()

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return alarm_list.COLUMNS if self._entries else ()

    def build_rows(self, view: ViewContext) -> list[Row]:
        status = self.model.status
        if status is None:
            return []
        return alarm_list.build_rows(status, list(self._entries.values()), self._options, view)

    def build_detail(self, view: ViewContext) -> detail.Lines:
        model = self.model
        status = self.model.status
        if status is None:
            return []
        selected = self.selected_option or self.selected_entry
        if model.history_point is not None:
            return alarm_list.render_selected(selected, status, view)
        return alarm_list.render_detail(selected, status, model.node_views, model.store, view)

    @property
    def selected_entry(self) -> IncidentEntry | None:
        return self._entries.get(self.selection)

    @property
    def selected_option(self) -> RecoveryOption | None:
        return self._options.get(self.selection)

    def clipboard_text(self) -> str:
        if (option := self.selected_option) is not None:
            return option.command or option.title
        return entry.incident.title.text if (entry := self.selected_entry) is not None else ""

    def go_back(self) -> bool:
        if not self.input.display:
            self.model.node_views.dismiss_dual_run()
        return super().go_back()

    # -- Recovery options ----------------------------------------------------------------------------------------------

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        message.stop()
        offered = self.app.list_offered_actions()
        if action := next((action for action in self.ACTIONS if action.keys == "enter" and action in offered), None):
            self.app.perform(action)

    def find_option_target(self) -> str | None:
        """Return the connection through which the selected option can be applied, or None if there is none.

        It is that of the surviving node, because the other one would not fence itself.
        """
        model = self.model
        option = self.selected_option
        if option is None or option.action is None or model.read_only_reason():
            return None
        sources = model.store.sources.values()
        return next((s.target for s in sources if s.node == option.via_node and model.find_client(s.target)), None)

    def choose_option(self) -> None:
        option = self.selected_option
        target = self.find_option_target()
        if option is not None and option.action is not None and target is not None:
            self.app.confirm(option.action, target=target)
        elif option is not None:
            copy_to_clipboard(self.app, option.command)

    # -- Acknowledgment ------------------------------------------------------------------------------------------------

    @property
    def unacknowledged(self) -> list[IncidentEntry]:
        return [entry for entry in self._entries.values() if entry.unacknowledged]

    def ask_for_comment(self, *, everything: bool) -> None:
        """Open the input field. An alarm that appears while the user is typing is not acknowledged."""
        entries = [entry for entry in self.unacknowledged if everything or entry is self.selected_entry]
        self._commented = [alarm for entry in entries for alarm in entry.unacknowledged]
        self.open_input()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        self.close_input()
        self._acknowledge(self._commented, event.value.strip())

    @work(group="acknowledge", exit_on_error=False)
    async def _acknowledge(self, alarms: Sequence[Alarm], reason: str) -> None:
        """Acknowledge the alarms in order, stopping at the first refusal or error. Ask for those that need consent."""
        target = self.model.source.target
        postponed = []
        try:
            for code, subject in dict.fromkeys((alarm.code, alarm.subject) for alarm in alarms):
                action = Action(verb="acknowledge", alarm=f"{code} {subject}", reason=reason)
                if (await self.model.plan(target, action)).needs_consent:
                    postponed.append(replace(action, group=subject))  # the dialog asks for the group's name
                elif (refusal := (await self.model.act(target, action)).plan.refusal) is not None:
                    self.notify(refusal.text, severity="warning")
                    return
        except ControlError as error:
            self.notify(str(error), severity="warning")
        else:
            self._ask_for_consent(postponed)

    def _ask_for_consent(self, actions: Sequence[Action]) -> None:
        """Open a dialog for each action in turn, until the user cancels one."""
        if actions:
            self.app.confirm(actions[0], on_close=lambda sent: self._ask_for_consent(actions[1:] if sent else ()))
