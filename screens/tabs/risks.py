"""The risks tab, which lists the cluster's standing weaknesses and lets an administrator accept them."""

from __future__ import annotations

from textual.app import ComposeResult

from hbcore.api.client.public import Risk, describe_acceptance, describe_risk, list_risks
from hbcore.api.requests.risk import AcceptRisks, RevokeRiskAcceptance
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import detail, risks
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.bar import Bar
from screens.base import BaseApp, UiAction
from screens.view_types import TableDetailView

MAX_REASON_CHARS = 120  # the nodes would cut a longer one


def _get_selected(app: BaseApp) -> Risk | None:
    return app.get_view(RisksTab).selected_risk


def _validate_reason(text: str) -> str | None:
    return format_message("tui-risk-reason-long", limit=MAX_REASON_CHARS) if len(text) > MAX_REASON_CHARS else None


def _accept(app: BaseApp) -> None:
    from hbtui.widgets.form import FormField  # slow to load
    from screens.dialogs.form import FormDialog

    if (risk := _get_selected(app)) is None:
        return
    dialog = FormDialog(
        format_message("tui-risk-accept-title", title=risk.title),
        [FormField("reason", "Reason", "why this risk is acceptable", required=True, validate=_validate_reason)],
        lambda values: AcceptRisks(risks=[risk.name], reason=values["reason"]),
        values={"reason": risk.acceptance.reason} if risk.acceptance else None,
        intro=format_message("tui-risk-accept-intro"),
    )
    app.push_screen(dialog)


def _revoke(app: BaseApp) -> None:
    if (risk := _get_selected(app)) is not None:
        app.confirm(RevokeRiskAcceptance(risks=[risk.name]), format_message("tui-risk-revoke-title", title=risk.title))


def _is_in_state(app: BaseApp, state: str) -> bool:
    return (risk := _get_selected(app)) is not None and risk.state == state


def _find_revoke_blocker(app: BaseApp) -> str | None:
    risk = _get_selected(app)
    return format_message("risk-not-accepted", risk=risk.name) if risk and risk.acceptance is None else None


class RisksTab(TableDetailView):
    """The protection level, the risks, the details of the selected one, and the defaults in effect."""

    ID = "risks"
    DEFAULT_CSS = "RisksTab > #protection { margin-bottom: 1; }"
    ACTIONS = (
        UiAction(
            "risk.accept",
            "a,enter",
            "Accept",
            _accept,
            "Accept the risk, so that it is no longer highlighted",
            "configuration",
            kinds=("risk",),
            mutates=True,
            requires="risk accept",
            footer=1,
            when=lambda app: _is_in_state(app, "open"),
        ),
        UiAction(
            "risk.edit",
            "e,enter",
            "Edit reason",
            _accept,
            "Change why the risk is accepted",
            "configuration",
            kinds=("risk",),
            mutates=True,
            requires="risk accept",
            footer=1,
            when=lambda app: _is_in_state(app, "accepted"),
        ),
        UiAction(
            "risk.revoke",
            "delete",
            "Revoke",
            _revoke,
            "Revoke the acceptance of the risk",
            "configuration",
            kinds=("risk",),
            mutates=True,
            requires="risk revoke",
            footer=2,
            blocker=_find_revoke_blocker,
        ),
    )

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "risk-none", "")
        self._listed: tuple[ClusterStatus | None, list[Risk]] = None, []

    @property
    def risks(self) -> list[Risk]:
        """The risks of the displayed status. They are cached, because the tab bar asks on every repaint."""
        if (status := self.model.status) is not self._listed[0]:
            self._listed = status, list_risks(status) if status else []
        return self._listed[1]

    @property
    def selected_risk(self) -> Risk | None:
        return next((risk for risk in self.risks if f"risk:{risk.name}" == self.selection), None)

    def get_label(self) -> str:
        count = sum(risk.state == "open" for risk in self.risks)
        return f"{_('Risks')} ({count})" if count else _("Risks")

    def compose(self) -> ComposeResult:
        self.protection_bar = Bar(id="protection")
        yield self.protection_bar
        yield from super().compose()

    def update_content(self) -> None:
        status = self.model.status
        self.empty_code = "risk-none" if status else "tui-risk-unknown"
        self.protection_bar.show(risks.render_protection(status, max(20, self.size.width)) if status else [])
        super().update_content()

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return risks.build_columns(self.risks) if self.risks else (Column("", 0),)

    def build_rows(self, view: ViewContext) -> list[Row]:
        return risks.build_rows(self.risks, view.glyphs)

    def build_detail(self, view: ViewContext) -> detail.Lines:
        risk = self.selected_risk
        status = self.model.status
        return [*([*risks.render_risk(risk), ()] if risk else []), *(risks.render_defaults(status) if status else [])]

    def on_live_table_opened(self) -> None:
        """Accept the risk, or edit the reason. The table receives Enter before the actions do."""
        if (action := next((item for item in self.ACTIONS[:2] if item.is_offered(self.app)), None)) is not None:
            self.app.perform(action)

    def clipboard_text(self) -> str:
        risk = self.selected_risk
        return "\n".join([risk.name, *describe_risk(risk), *describe_acceptance(risk)]) if risk else ""
