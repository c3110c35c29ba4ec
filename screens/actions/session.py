"""The actions that switch views, and those that concern the TUI itself."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from hbcore.api.schema import Action
from hbcore.messages import format_message
from hbtui import settings
from hbtui.terminal.clipboard import copy_to_clipboard
from screens.base import BaseApp, UiAction, View
from screens.pages.alarms import AlarmsPage
from screens.pages.clusters import ClustersPage
from screens.pages.command_log import CommandLogPage
from screens.pages.overrides import OverridesPage
from screens.pages.settings import SettingsPage


def build_tab_actions(tabs: Sequence[View]) -> Iterator[UiAction]:
    """Yield an action for each tab, whose key is the tab's position."""

    def show(tab: View, app: BaseApp) -> None:
        app.show_tab(tab.ID)

    for number, tab in enumerate(tabs, 1):
        label = tab.get_label()
        yield UiAction(
            f"tab.{tab.ID}", str(number), label, partial(show, tab), label, "navigation", requires=tab.REQUIRES
        )


def go_back(app: BaseApp) -> None:
    view = app.view
    if not view.go_back():
        app.close_page()
        if app.view is view:
            app.leave_history()


def undo(app: BaseApp) -> None:
    """Confirm the next step that reverts the most recent undoable command."""
    if (entry := app.model.log.last_undoable) is not None:
        step = entry.undo_steps[0]
        app.confirm(step, "" if isinstance(step, Action) else format_message("tui-undo-config"), undoes=entry)


ACTIONS = (
    UiAction("ui.undo", "u", "Undo", undo, "Revert this session's last change", "cluster", mutates=True,
             blocker=lambda app: None if app.model.log.last_undoable else format_message("tui-undo-nothing")),
    UiAction("ui.alarm", "exclamation_mark", "Alarms", lambda app: app.open_page(AlarmsPage(app.model)),
             "Alarms, each node's view, and recovery options", "cluster"),
    UiAction("ui.overrides", "r", "Overrides", lambda app: app.open_page(OverridesPage(app.model)),
             "Pinned or stopped groups and standby nodes: who and why", "cluster"),
    UiAction("ui.log", "at", "Log", lambda app: app.open_page(CommandLogPage(app.model)),
             "This session's actions as hbctl commands", "session"),
    UiAction("ui.clusters", "0", "Clusters",
             lambda app: app.open_page(ClustersPage(app.model, settings.default_path())),
             "List saved clusters; Enter switches to one", "session"),
    UiAction("ui.settings", "comma", "Settings",
             lambda app: app.open_page(SettingsPage(app.model, settings.default_path())),
             "Theme, glyphs and keys", "session"),
    UiAction("ui.copy", "y", "Copy", lambda app: copy_to_clipboard(app, app.view.clipboard_text()),
             "Copy the selection's hbctl command (OSC 52)", "session"),
    UiAction("ui.back", "escape", "Back", go_back, "Clear the filter, or go back", "navigation"),
    UiAction("ui.quit", "q,ctrl+q", "Quit", lambda app: app.exit(), "Quit; running commands continue", "session"),
)  # fmt: skip
