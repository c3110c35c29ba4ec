"""The report page, which lists the outages of a period as `hbctl report` does.

The history is fetched again only when a group has started or stopped, so an open page costs an idle cluster nothing.
"""

from __future__ import annotations

import math

from textual import work
from textual.app import ComposeResult

from hbcore.api.client.public import (
    ControlError,
    Outage,
    build_report,
    fetch_history,
    find_serving_groups,
    format_coverage,
    redact_secrets,
)
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_duration_option
from hbtui.state.model import AppModel
from hbtui.state.outlook import HISTORY_INTERVAL_S
from hbtui.views import failover, report
from hbtui.views.detail import Lines
from hbtui.views.rows import Column, Row, ViewContext, cell
from hbtui.widgets.bar import Bar
from screens.base import BaseApp, UiAction
from screens.view_types import TableDetailView

PERIODS_S = (2 * 3600, 86400, 7 * 86400, 30 * 86400, 365 * 86400)
DEFAULT_PERIOD_S = 86400


def _get_page(app: BaseApp) -> ReportPage:
    return app.get_view(ReportPage)


class ReportPage(TableDetailView):
    """The outages of the last `period_s` seconds. `content` is None until they have arrived."""

    DEFAULT_CSS = "ReportPage > #summary { margin-bottom: 1; }"
    ACTIONS = (
        UiAction("report.longer", "right", "Longer", lambda app: _get_page(app).step_period(1),
                 "Report on a longer period", "history", footer=2),
        UiAction("report.shorter", "left", "Shorter", lambda app: _get_page(app).step_period(-1),
                 "Report on a shorter period", "history", footer=1),
        UiAction("report.history", "enter", "Show in history", lambda app: _get_page(app).on_live_table_opened(),
                 "Show the cluster as it was when the outage began", "history", ("outage", "split"), footer=3),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-report-loading", "")
        self.period_s = DEFAULT_PERIOD_S
        self.content: report.ReportContent | None = None
        self._until = 0.0
        self._premise: object = None  # what `content` was requested under
        self._due_at = 0.0  # the earliest time for the next request

    def compose(self) -> ComposeResult:
        self.summary_bar = Bar(id="summary")
        yield self.summary_bar
        yield from super().compose()

    def step_period(self, step: int) -> None:
        index = PERIODS_S.index(self.period_s) + step
        if 0 <= index < len(PERIODS_S):
            self.period_s, self.content, self.error = PERIODS_S[index], None, ""
            self._premise, self._due_at = None, 0.0
            self.paint()

    def _renew(self) -> None:
        """Fetch the report in the background if it may be out of date."""
        source = self.model.live_source
        if source.status is None or self.model.clock() < self._due_at:
            return
        contacts = [node.contact for node in source.status.nodes]  # a node that returns brings its history
        premise = source.target, find_serving_groups(source.status), contacts, len(self.model.failovers)
        if premise != self._premise:
            self._premise, self._due_at = premise, math.inf
            self.call_after_refresh(self.load_report, source.target, source.status)  # the page is painted first

    @work(exclusive=True, group="report", exit_on_error=False)
    async def load_report(self, target: str, status: ClusterStatus) -> None:
        since = status.at - self.period_s
        try:
            history = await fetch_history(self.model.get_client(target), status, since)
        except ControlError as error:
            self.content, self.error, self._premise = None, str(error), None
        else:
            document = build_report(history, status, since, status.at)
            coverage = list(format_coverage(document, history.coverage, status))
            self.content = report.build_content(document, coverage, status, self.model.glyphs)
            self.error, self._until = "", status.at
        self._due_at = self.model.clock() + HISTORY_INTERVAL_S
        self.app.repaint()

    @property
    def selected_item(self) -> Outage | ClusterEvent | None:
        return self.content.items.get(self.selection) if self.content is not None else None

    def on_live_table_opened(self) -> None:
        if (item := self.selected_item) is not None:
            self.app.show_history(item.steps[0].at if isinstance(item, Outage) else item.at)

    def update_content(self) -> None:
        self._renew()
        runs = [(f" {_('Report')}  ", "title")]
        for period_s in PERIODS_S:
            label = format_duration_option(period_s)
            runs.append((f"[{label}]", "key") if period_s == self.period_s else (f" {label} ", "muted"))
        if self.content is not None and not self.content.is_complete:
            runs.append((f"   {self.model.glyphs.warn} {format_message('tui-report-incomplete')}", "warn"))
        self.summary_bar.show([tuple(runs)])
        super().update_content()

    def describe_empty(self, code: str) -> str:
        return format_message(code) if self.content is None else super().describe_empty(code)

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return report.build_columns(self.content.group_width if self.content else 0, view.width)

    def build_rows(self, view: ViewContext) -> list[Row]:
        return self.content.rows if self.content is not None else []

    def build_detail(self, view: ViewContext) -> Lines:
        status, item = self.model.live_source.status, self.selected_item
        if self.content is None or status is None or not self.selection:
            return []
        if item is None:
            return self.content.summary
        lines = failover.render_steps(item, status, view) if isinstance(item, Outage) else [cell(item.text)]
        return [tuple((redact_secrets(text), tone) for text, tone in line) for line in lines]  # as hbctl does

    def clipboard_text(self) -> str:
        return f"hbctl report --since {format_duration_option(self.period_s)}"


ACTIONS = (
    UiAction("ui.report", "percent_sign", "Report", lambda app: app.open_page(ReportPage(app.model)),
             "Past outages, and the downtime of each group", "history", requires="report"),
)  # fmt: skip
