"""The actions that filter the rows of the current view."""

from __future__ import annotations

from screens.base import BaseApp, UiAction
from screens.dashboard import Dashboard
from screens.filter_bar import FilterBar


def get_filter_bar(app: BaseApp) -> FilterBar:
    dashboard = app.get_default_screen()
    assert isinstance(dashboard, Dashboard)
    return dashboard.filter_bar


ACTIONS = (
    UiAction("ui.filter", "slash", "Filter", lambda app: get_filter_bar(app).open(),
             "Filter the rows: words, !word, state:failed, node:node2", "navigation", footer=8,
             when=lambda app: app.view.FILTERABLE),
    UiAction("ui.clear_filter", "escape", "Clear filter", lambda app: get_filter_bar(app).clear(),
             "Show all rows again", "navigation", footer=1, when=lambda app: get_filter_bar(app).display),
)  # fmt: skip
