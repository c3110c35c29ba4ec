"""The doctor page, which lists what is wrong with the nodes' setup. They are examined only on request."""

from __future__ import annotations

import time

from textual import work
from textual.app import ComposeResult

from hbcore.api.client.public import ControlError, Diagnosis, DoctorFinding
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.doctor import examine_cluster
from hbtui.state.model import AppModel
from hbtui.views import doctor
from hbtui.views.detail import Lines
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell
from hbtui.widgets.bar import Bar
from screens.base import BaseApp, UiAction
from screens.view_types import TableDetailView


def _find_blocker(app: BaseApp) -> str | None:
    model = app.model
    return format_message("tui-not-connected") if model.live_source.status is None else model.find_admin_blocker()


class DoctorPage(TableDetailView):
    """The findings of `hbctl doctor --peer`.

    Attributes:
        diagnosis: The latest result, or None while there is none.
        pending: The nodes that have yet to answer, or None if no examination is running.
    """

    DEFAULT_CSS = """
    DoctorPage > #summary { margin-bottom: 1; }
    DoctorPage > #page { height: 1fr; max-height: 100%; }
    DoctorPage > #below { height: 35%; min-height: 7; }
    """
    ACTIONS = (
        UiAction("doctor.again", "E", "Examine again", lambda app: app.get_view(DoctorPage).examine(),
                 "Examine all nodes again", "cluster", footer=1, blocker=_find_blocker),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-doctor-no-findings", "")
        self.diagnosis: Diagnosis | None = None
        self.pending: list[str] | None = None
        self._examined_at = 0.0
        self._rows: list[Row] = []
        self._columns = doctor.build_columns([])

    def compose(self) -> ComposeResult:
        self.summary_bar = Bar(id="summary")
        yield self.summary_bar
        yield from super().compose()

    def activate(self) -> None:
        super().activate()
        self.examine()

    def examine(self) -> None:
        if self.pending is None:  # the nodes would finish a canceled examination too
            status = self.model.live_source.status
            self.pending = [node.name for node in status.nodes] if status else []
            self.run_examination(self.pending)
            self.paint()

    @work(group="doctor", exit_on_error=False)
    async def run_examination(self, pending: list[str]) -> None:
        def on_examined(node: str) -> None:
            pending[:] = [name for name in pending if name != node]
            self.paint()

        try:
            self.diagnosis, self.error = await examine_cluster(self.model, on_examined), ""
        except ControlError as error:
            self.diagnosis, self.error = None, str(error)
        finally:
            self.pending = None
        self._examined_at = time.time()
        findings = self.diagnosis.findings if self.diagnosis else []
        self._rows = doctor.build_rows(findings, self.model.glyphs, self.model.shorten_names)
        self._columns = doctor.build_columns(self._rows)
        self.app.repaint()

    @property
    def selected_finding(self) -> DoctorFinding | None:
        index = self.selection.partition(":")[2]
        return self.diagnosis.findings[int(index)] if self.diagnosis is not None and index else None

    def update_content(self) -> None:
        self.summary_bar.show([((f" {_('Doctor')}   ", "title"), *self._render_state())])
        super().update_content()

    def _render_state(self) -> Cell:
        model = self.model
        if self.pending is not None:
            return doctor.render_progress([model.short_name(node) for node in self.pending], model.glyphs)
        if self.diagnosis is not None:
            return doctor.render_summary(self.diagnosis, self._examined_at, model.glyphs)
        return cell(f"{model.glyphs.bad} {format_message('tui-doctor-failed')}", "bad") if self.error else ()

    def describe_empty(self, code: str) -> str:
        if self.diagnosis is None:
            return ""
        return super().describe_empty(code) if self._rows else self.diagnosis.all_clear

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return self._columns

    def build_rows(self, view: ViewContext) -> list[Row]:
        return self._rows

    def build_detail(self, view: ViewContext) -> Lines:
        return doctor.render_finding(finding) if (finding := self.selected_finding) is not None else []

    def clipboard_text(self) -> str:
        finding = self.selected_finding
        return "hbctl doctor --peer" if finding is None else finding.format_fix() or finding.format_text()


ACTIONS = (
    UiAction("ui.doctor", "E", "Doctor", lambda app: app.open_page(DoctorPage(app.model)),
             "Examine the setup of all nodes, and compare their files", "cluster", requires="doctor",
             when=lambda app: not isinstance(app.view, DoctorPage), blocker=_find_blocker),
)  # fmt: skip
