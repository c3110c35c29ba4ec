"""The what-if page, which forecasts the effects of a failure of the selected node and any marked nodes.

It only requests plans, so it is also available to viewers.
"""

from __future__ import annotations

from hbcore.api.client.public import ApiClient
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views import impact
from hbtui.views.glyphs import get_node_style
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.live_table import LiveTable
from screens.base import UiAction
from screens.view_types import TableDetailView


class WhatIfPage(TableDetailView):
    POLL_INTERVAL_S = 3.0  # keeps the forecast current as the cluster changes
    ACTIONS = (
        UiAction("whatif.mark", "enter,x", "Also fail", lambda app: app.get_view(WhatIfPage).toggle_mark(),
                 "Keep this node failed, to combine failures", "nodes", ("failure",), footer=1),
    )  # fmt: skip
    COLUMNS = (Column("FAILED NODE", 0), Column("STATE", 11), Column("RUNS NOW", 40))

    def __init__(self, model: AppModel, node: str) -> None:
        super().__init__(model, format_message("tui-whatif"), "tui-whatif-loading", format_message("tui-whatif-impact"))
        self.initial_node = node
        self.marked: set[str] = set()
        self.plan: ActionPlan | None = None

    # -- Node selection ------------------------------------------------------------------------------------------------

    @property
    def failed_nodes(self) -> list[str]:
        """The nodes that are assumed to fail: the one under the cursor, then the marked ones."""
        selected = self.table.cursor_key.partition(":")[2] or self.initial_node
        return [selected, *sorted(self.marked - {selected})]

    def toggle_mark(self) -> None:
        self.marked ^= {self.failed_nodes[0]}
        self.plan = None
        self.start_polling()

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        self.toggle_mark()

    def on_live_table_highlighted(self, message: LiveTable.Highlighted) -> None:
        self.plan = None
        self.start_polling()

    async def fetch(self, client: ApiClient) -> None:
        node, *others = self.failed_nodes
        self.plan = await client.plan_action(Action(verb="if-off", node=node, also=others))

    # -- Forecast ------------------------------------------------------------------------------------------------------

    def update_content(self) -> None:
        super().update_content()
        if self.initial_node and self.table.rows:  # it can be selected only now that the rows exist
            self.table.select(f"failure:{self.initial_node}")
            self.initial_node = ""

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return self.COLUMNS if view.width >= 70 else self.COLUMNS[:2]

    def build_rows(self, view: ViewContext) -> list[Row]:
        status = self.model.status
        if status is None:
            return []
        rows = []
        for node in status.nodes:
            style = get_node_style(status, node)
            mark = view.glyphs.bad if node.name in self.failed_nodes else " "
            groups = " ".join(group.display_name for group in status.groups if node.name in group.nodes)
            kept = f"  {format_message('tui-whatif-marked')}" if node.name in self.marked else ""
            cells: tuple[Cell, ...] = (
                ((f"{mark} ", "bad"), (self.model.short_name(node.name), "strong"), (kept, "muted")),
                cell(style.label, style.tone),
                cell(groups or "-", "text" if groups else "muted"),
            )
            rows.append(Row(f"failure:{node.name}", cells[: len(self.build_columns(view))]))
        return rows

    def build_detail(self, view: ViewContext) -> list[Cell]:
        if self.error:
            return [((self.error, "warn"),)]
        plan = self.plan
        width = view.width
        if plan is None:
            return [((format_message("tui-whatif-loading"), "muted"),)]
        if plan.refusal is not None:
            return [((self.model.shorten_names(plan.refusal.text), "warn"),)]
        lines = [line for effect in plan.effects for line in impact.render_effect(effect, self.model, width)]
        lines = lines or [((format_message("tui-whatif-nothing"), "ok"),)]
        for warning in plan.warnings:
            lines += wrap_runs(((" ! ", "warn"), (self.model.shorten_names(warning.text), "warn")), width)
        return lines

    def clipboard_text(self) -> str:
        return self.plan.command if self.plan else self.pane_title
