"""What would follow if machines died: the one under the cursor, and those marked besides.

Owns the choice of machines. Invariant: it only asks, so a viewer has it, too. Must not know how the planner thinks.
"""

from __future__ import annotations

from textual.binding import Binding

from hbcore.api.client.public import ApiClient
from hbcore.api.schema import Action, ActionPlan
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views import impact
from hbtui.views.glyphs import NODE_STYLES, get_state_style
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.live_table import LiveTable
from screens.base import ChoicePage


class WhatIf(ChoicePage):
    REFRESH_S = 3.0  # the forecast follows the cluster
    BINDINGS = [Binding("space", "mark", "This one besides", id="whatif.mark")]
    COLUMNS = (Column("IF THIS NODE DIES", 0), Column("STATE", 8), Column("RUNS NOW", 40))

    def __init__(self, model: AppModel, node: str) -> None:
        super().__init__(model, format_message("tui-whatif"), "tui-whatif-asking", format_message("tui-whatif-then"))
        self.first = node
        self.marked: set[str] = set()
        self.plan: ActionPlan | None = None

    # --- which ---

    @property
    def lost(self) -> list[str]:
        here = self.table.cursor_key.partition(":")[2] or self.first
        return [here, *sorted(self.marked - {here})]

    def action_mark(self) -> None:
        self.marked ^= {self.lost[0]}
        self.keep_asking()

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        self.action_mark()

    def on_live_table_highlighted(self, message: LiveTable.Highlighted) -> None:
        self.plan = None
        self.keep_asking()

    async def ask(self, client: ApiClient) -> None:
        node, *also = self.lost
        self.plan = await client.plan_action(Action(verb="if-off", node=node, also=also))

    # --- what then ---

    def fill(self) -> None:
        super().fill()
        if self.first:  # the rows are there now
            self.table.select(f"node:{self.first}")
            self.first = ""

    def columns(self, view: ViewContext) -> tuple[Column, ...]:
        return self.COLUMNS if view.width >= 70 else self.COLUMNS[:2]

    def rows(self, view: ViewContext) -> list[Row]:
        status = self.model.status
        made = []
        for node in status.nodes if status else ():
            shown = get_state_style(NODE_STYLES, node.state)
            mark = view.glyphs.bad if node.name in self.lost else " "
            runs = " ".join(group.called for group in status.groups if node.name in group.nodes) if status else ""
            cells: tuple[Cell, ...] = (
                ((f"{mark} ", "bad"), (self.model.short_name(node.name), "strong")), cell(shown.label, shown.tone),
                cell(runs or "-", "text" if runs else "muted"),
            )  # fmt: skip
            made.append(Row(f"node:{node.name}", cells[: len(self.columns(view))]))
        return made

    def below(self, view: ViewContext) -> list[Cell]:
        if self.trouble:
            return [((self.trouble, "warn"),)]
        plan, width = self.plan, view.width
        if plan is None:
            return [((format_message("tui-whatif-asking"), "muted"),)]
        if plan.refused is not None:
            return [((self.model.shorten_names(plan.refused.text), "warn"),)]
        lines = [line for effect in plan.effects for line in impact.render_effect(effect, self.model, width)]
        lines = lines or [((format_message("tui-whatif-nothing"), "ok"),)]
        for warning in plan.warnings:
            lines += wrap_runs(((" ! ", "warn"), (self.model.shorten_names(warning.text), "warn")), width)
        return lines

    def reading(self) -> str:
        return self.plan.command if self.plan else self.pane_title
