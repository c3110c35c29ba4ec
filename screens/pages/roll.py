"""The page that previews a roll, and then follows it. The nodes carry it out, so the page may be closed at any time."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict, deque

from textual.app import ComposeResult

from hbcore.api.client.public import ApiClient, ControlError, RollProgress, RollSession, parse_target
from hbcore.api.requests.roll import RollLogEntry, RollOptions, RollPlan
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import roll as roll_view
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from hbtui.widgets.live_table import LiveTable
from screens.base import BaseApp, UiAction
from screens.view_types import TableDetailView

MAX_LOG_LINES = 1000  # for each node; `hbctl cluster roll --follow` prints all
MAX_SUMMARY_LINES = 6


def _get_state(app: BaseApp) -> str:
    progress = app.get_view(RollPage).progress
    return progress.state if progress is not None else "done"


class RollPage(TableDetailView):
    """The turns, and below them the moves or the log of the selected node. The cursor follows the current turn."""

    DEFAULT_CSS = "RollPage > #roll-summary { height: auto; padding: 0 1; }"
    FILTERABLE = False
    EXPLAINS_INCIDENTS = True
    POLL_INTERVAL_S = 0.5
    ACTIONS = (
        UiAction("roll.start", "enter,U", "Start", lambda app: app.get_view(RollPage).open_dialog("start"),
                 "Choose the command and the reboot, and review the roll", "cluster", mutates=True,
                 requires="cluster roll", footer=1, when=lambda app: _get_state(app) in ("done", "abandoned")),
        UiAction("roll.resume", "enter,U", "Resume", lambda app: app.get_view(RollPage).open_dialog("resume"),
                 "Continue the roll with the step that has failed", "cluster", mutates=True,
                 requires="cluster roll", footer=1, when=lambda app: _get_state(app) == "stopped"),
        UiAction("roll.abandon", "X", "Abandon", lambda app: app.get_view(RollPage).open_dialog("abandon"),
                 "End the roll after its current step", "cluster", mutates=True,
                 requires="cluster roll", footer=2, when=lambda app: _get_state(app) in ("running", "stopped")),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, _("Roll"), "roll-tui-loading", "")
        self.session: RollSession | None = None
        self.in_use = asyncio.Lock()  # held by a dialog that is sending a change, which may outlive the page
        self._plan: RollPlan | None = None  # of a new roll
        self._plan_error = ""
        self._planned_for: tuple[str, int] | None = None
        self._logs: dict[tuple[str, str], deque[Cell]] = defaultdict(lambda: deque(maxlen=MAX_LOG_LINES))
        self._followed_id = ""  # a roll that was seen unfinished stays on the page when it ends
        self._followed_node = ""
        self._shown_node = ""
        self._end_y = 0.0  # the scroll position at which the end of the log was last in view

    def compose(self) -> ComposeResult:
        self.summary = Bar(id="roll-summary")
        yield self.summary
        yield from super().compose()

    def on_unmount(self) -> None:
        if self.session is not None:
            self.app.run_worker(self._close(self.session), group="roll", exit_on_error=False)

    async def _close(self, session: RollSession) -> None:
        async with self.in_use:
            await session.close()

    # -- Data ----------------------------------------------------------------------------------------------------------

    @property
    def progress(self) -> RollProgress | None:
        return self.session.progress if self.session is not None else None

    @property
    def _live(self) -> RollProgress | None:
        """The roll that the table shows, or None while it shows the plan of a new one."""
        progress = self.progress
        return progress if progress is not None and progress.record.id == self._followed_id else None

    def _get_session(self) -> RollSession:
        model = self.model
        if self.session is None:
            if (status := model.live_source.status) is None:
                raise ControlError("tui-not-connected")
            sources = sorted(model.store.sources.values(), key=lambda source: source.phase != "live")
            entries = {item.node: parse_target(item.target) for item in sources if item.node and not item.discovered}
            self.session = RollSession(
                status,
                entries or {status.node: parse_target(model.live_source.target)},
                self._add_entry,
                tool="hbtui",
                role=self.app.requested_role,
                host_key_prompt=self.app.prompt_host_key,
            )
        return self.session

    def _add_entry(self, node: str, entry: RollLogEntry) -> None:
        self._logs[self._get_session().get_roll_id(node), node].append(roll_view.render_entry(entry, self.model.glyphs))

    async def fetch(self, client: ApiClient) -> None:
        session = self._get_session()
        await session.refresh()
        if session.progress is not None and not session.progress.is_over:
            self._followed_id = session.progress.record.id
        if not session.has_answer:  # a roll may be running, in which case a new plan would mislead
            for error in session.errors.values():
                raise error
            return
        status = self.model.live_source.status
        if self._live is None and status is not None and self._planned_for != (status.node, status.generation):
            self._planned_for = status.node, status.generation
            try:
                self._plan, self._plan_error = await session.fetch_plan(RollOptions(stop_manual=True)), ""
            except ControlError as error:
                self._plan, self._plan_error = None, str(error)

    # -- Input ---------------------------------------------------------------------------------------------------------

    def open_dialog(self, kind: str) -> None:
        from screens.dialogs import roll  # not needed for the first screen

        operation = roll.RollOperation(self.model, self._get_session(), self.in_use)
        if kind == "start":
            self.app.push_screen(roll.RollForm(operation))
        else:
            roll.confirm(self.app, operation, is_resumption=kind == "resume")

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        for action in self.ACTIONS[:2]:
            if action.is_offered(self.app):
                self.app.perform(action)

    def clipboard_text(self) -> str:
        return "hbctl cluster roll --follow" if self.progress else "hbctl cluster roll --reboot --dry-run"

    # -- Painting ------------------------------------------------------------------------------------------------------

    @property
    def _selected_node(self) -> str:
        return self.table.cursor_key.partition(":")[2]

    def update_content(self) -> None:
        """Keep the current turn selected and the end of its log in view, unless the user has moved away from them."""
        pane = self.detail_pane
        is_following = pane.scroll_y >= min(self._end_y, pane.max_scroll_y)  # a smaller pane does not end that
        self.summary.show(self._render_summary(max(20, self.app.size.width - 2)))
        live = self._live
        self.table.set_title(roll_view.format_title(live.record) if live else format_message("roll-tui-plan"))
        self.empty_code = "roll-tui-no-plan" if self._plan_error else "roll-tui-loading"
        super().update_content()
        if live is not None and live.current_node not in ("", self._followed_node):
            if self._followed_node in ("", self._selected_node):
                self.table.select(f"turn:{live.current_node}")
            self._followed_node = live.current_node
        node = self._selected_node
        pane.set_title(self.model.short_name(node) if node else "")
        if live is not None and (is_following or node != self._shown_node):
            pane.scroll_end(animate=False, immediate=True)
            self._end_y = pane.scroll_y
        elif live is not None:
            self._end_y = pane.max_scroll_y
        self._shown_node = node

    def _render_summary(self, width: int) -> list[Cell]:
        glyphs = self.model.glyphs
        progress = self.progress
        lines = [cell(f"{glyphs.unknown} {self.error}", "warn")] if self.error else []
        if self._live is not None:
            lines += roll_view.render_summary(self._live, glyphs)
        else:
            lines.append(cell(format_message("roll-tui-intro"), "text"))
            if self._plan_error:
                lines.append(cell(f"{glyphs.bad} {format_message('roll-tui-refused', reason=self._plan_error)}", "bad"))
            lines += (
                cell(f"{glyphs.warn} {item.text}", "warn") for item in (self._plan.warnings if self._plan else ())
            )
            lines += [roll_view.render_last_roll(progress, glyphs)] if progress is not None else []
        return [line for runs in lines for line in wrap_runs(runs, width)][:MAX_SUMMARY_LINES]

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        names = [self.model.short_name(node) for node in self.model.node_names]
        return roll_view.build_columns(names, is_live=self._live is not None)

    def build_rows(self, view: ViewContext) -> list[Row]:
        model = self.model
        if (live := self._live) is not None:
            now = model.status.at + view.lag if model.status else time.time()
            return [
                roll_view.render_progress_row(number, node, live, model, view.glyphs, now)
                for number, node in enumerate(live.nodes, 1)
            ]
        turns = enumerate(self._plan.turns if self._plan else (), 1)
        return [roll_view.render_plan_row(number, turn, model, view.glyphs) for number, turn in turns]

    def build_detail(self, view: ViewContext) -> list[Cell]:
        node = self._selected_node
        progress = self.progress
        plan = self._live.record.plan if self._live is not None else self._plan
        turns = [turn for turn in (plan.turns if plan else ()) if turn.node == node]
        lines = [line for turn in turns for line in roll_view.render_turn(turn, self.model.display_names)]
        log = self._logs.get((progress.record.id, node), ()) if progress is not None else ()
        if log and self._live is None:
            lines += [(), cell(format_message("roll-tui-last-log"), "strong")]
        return [*lines, *log]
