"""The risks tab: its count, its colors, and the requests that it builds."""

from __future__ import annotations

from hbcore.api.client.public import list_risks
from hbcore.api.requests.risk import AcceptRisks, RevokeRiskAcceptance
from hbcore.api.schema.status import RiskAcceptance
from screens.tabs.risks import RisksTab
from tests.support.tui.pilot import NARROW, running_tui


async def test_risk_is_accepted_with_a_reason_and_is_then_neither_counted_nor_highlighted() -> None:
    async with running_tui(NARROW) as tui:
        risks = list_risks(tui.cluster.current_status)
        await tui.press("6")
        await tui.select(f"risk:{risks[0].name}")
        tab = tui.app.get_view(RisksTab)

        def collect_tones() -> set[str]:
            return {tone for row in tab.table.rows for cell in row.cells for __, tone in cell}

        assert tab.get_label().endswith(f"({len(risks)})") and "warn" in collect_tones()
        await tui.press("a", "enter", *"lab", "enter")  # the first Enter is refused, because the reason is missing
        assert (await tui.wait_for_preview()).operation.command == AcceptRisks(risks=[risks[0].name], reason="lab")
        tui.app.close_dialogs()

        accepted = [RiskAcceptance(risk=r.name, reason="lab", nodes=r.nodes, groups=r.groups) for r in risks]
        tui.cluster.update_status(accepted_risks=accepted)
        await tui.until(lambda: "(" not in tab.get_label() and collect_tones() == {"muted"})
        await tui.press("delete")
        assert (await tui.wait_for_preview()).operation.command == RevokeRiskAcceptance(risks=[risks[0].name])
