"""The actions that switch views, and those that concern the TUI itself."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from functools import partial

from hbcore.api.client.public import format_action
from hbcore.api.requests.config import build_undo_request
from hbcore.api.schema.actions import Action
from hbcore.messages import format_message
from hbtui import settings
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.views.preview import format_undo_title
from screens.actions.node import has_standby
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

    def get_label(tab: View, app: BaseApp) -> str:
        return tab.get_label()

    def is_relevant(tab: View, app: BaseApp) -> bool:
        return tab.is_relevant

    for number, tab in enumerate(tabs, 1):
        yield UiAction(f"tab.{tab.ID}", str(number), tab.ID, partial(show, tab), "Show this tab", "navigation",
                       requires=tab.REQUIRES, when=partial(is_relevant, tab),
                       live_label=partial(get_label, tab))  # fmt: skip


def open_menu(app: BaseApp) -> None:
    from screens.dialogs.action_lists import ActionMenu  # not needed for the first screen

    app.push_screen(ActionMenu(app))


def open_help(app: BaseApp) -> None:
    from screens.dialogs.action_lists import HelpDialog

    app.push_screen(HelpDialog(app))


def copy_selection(app: BaseApp) -> None:
    """Copy the hbctl command of a node's or group's primary action, with --dry-run, or else the view's own text."""
    model = app.model
    kind = model.selection.partition(":")[0]
    node = model.selected_node()
    group = model.selected_group()
    if kind == "node" and node is not None:
        action = Action(verb="online" if has_standby(app) else "standby", node=node.name)
    elif kind in ("group", "resource") and group is not None:
        destination = next(iter(model.list_destinations("group-move", group.name)), None)
        action = Action(verb="group-move" if destination else "group-stop", group=group.name, node=destination)
    else:
        copy_to_clipboard(app, app.view.clipboard_text())
        return
    source = model.source
    option = "--host" if source.transport == "ssh" else "--socket"
    connection = [option, source.target] if source.target else []
    program, *arguments = shlex.split(format_action(action, model.display_names))
    copy_to_clipboard(app, shlex.join([program, *connection, *arguments, "--dry-run"]))


def go_back(app: BaseApp) -> None:
    app.reconnect_now()
    view = app.view
    if not view.go_back():
        app.close_page()
        if app.view is view:
            app.leave_history()


def undo(app: BaseApp) -> None:
    """Preview and confirm the undo of the most recent command that can be undone."""
    if (entry := app.model.log.last_undoable) is not None:
        app.confirm(build_undo_request(entry.undo_id), format_undo_title(entry.command), undoes=entry)


ACTIONS = (
    UiAction("ui.undo", "u", "Undo", undo, "Revert this session's last change", "cluster", mutates=True,
             requires="undo",
             blocker=lambda app: None if app.model.log.last_undoable else format_message("tui-undo-nothing")),
    UiAction("ui.alarm", "exclamation_mark", "Alarms", lambda app: app.open_page(AlarmsPage(app.model)),
             "Incidents, each node's view, and recovery options", "cluster", footer=95,
             suggested=lambda app: app.view.ID == "overview"),
    UiAction("ui.overrides", "r", "Overrides", lambda app: app.open_page(OverridesPage(app.model)),
             "Pinned or stopped groups and standby nodes: who and why", "cluster"),
    UiAction("ui.log", "at", "Log", lambda app: app.open_page(CommandLogPage(app.model)),
             "This session's actions as hbctl commands", "session"),
    UiAction("ui.clusters", "0", "Clusters",
             lambda app: app.open_page(ClustersPage(app.model, settings.default_path())),
             "List saved clusters; Enter switches to one", "session"),
    UiAction("ui.reconnect", "ctrl+r", "Reconnect", lambda app: app.reconnect_now(refused_too=True),
             "Retry lost connections now, and review an unknown host key", "session"),
    UiAction("ui.settings", "comma", "Settings",
             lambda app: app.open_page(SettingsPage(app.model, settings.default_path())),
             "Theme, glyphs and keys", "session"),
    UiAction("ui.copy", "y", "Copy", copy_selection, "Copy the selection's hbctl command (OSC 52)", "session"),
    UiAction("ui.back", "escape", "Back", go_back, "Clear the filter, go back, or reconnect now", "navigation",
             footer=90, suggested=lambda app: not app.view.ID),
    UiAction("ui.menu", "space", "Actions", open_menu, "List the actions for the selected row", "navigation",
             footer=91),
    UiAction("ui.help", "question_mark,f1", "Help", open_help, "List and search all keys", "session", footer=92),
    UiAction("ui.command", "colon,ctrl+p", "Commands", lambda app: app.action_command_palette(),
             "Search all actions, nodes and groups", "session", footer=93),
    UiAction("ui.suspend", "ctrl+z", "Suspend", lambda app: app.action_suspend(), "Suspend to shell; `fg` resumes",
             "session"),
    UiAction("ui.quit", "q,ctrl+q", "Quit", lambda app: app.exit(), "Quit; running commands continue", "session",
             footer=94),
)  # fmt: skip
