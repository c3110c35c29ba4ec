"""The Textual application: dispatch keys to actions, and repaint the screens when the status changes.

An action that changes the cluster only opens a dialog with its plan; no command is sent until the user confirms it
there. On SIGTERM or SIGHUP, the app restores the terminal and exits.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import threading
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from textual.command import CommandPalette
from textual.notifications import SeverityLevel
from textual.screen import Screen
from textual.widgets import Input

from hbcore.api.client.public import (
    SHARED_CONNECTIONS,
    ConnectionTarget,
    ControlError,
    UnknownHostKey,
    describe_restriction,
)
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Role
from hbcore.messages import format_message
from hbcore.messages.coded_text import get_argument
from hbtui import keymap, settings, theme
from hbtui.demo import Demo
from hbtui.settings import TuiSettings
from hbtui.state.command_log import CommandLogEntry
from hbtui.state.feed import StatusFeed
from hbtui.state.history_cursor import HistoryCursor, HistoryPoint
from hbtui.state.model import AppModel
from hbtui.state.other_clusters import OtherClusters
from hbtui.state.outlook import Outlook
from hbtui.terminal import job_control
from hbtui.views.glyphs import Glyphs
from hbtui.views.glyphs import select_glyphs as choose_glyphs
from hbtui.views.rows import Cell
from hbtui.widgets.bar import Bar
from hbtui.widgets.line_view import LineView
from screens.actions import demo as demo_actions
from screens.actions import drbd, edit_group, group, history, incident, membership, node, resource, session, setup
from screens.actions import filter as filter_actions
from screens.actions import roll as roll_actions
from screens.actions import shell as shell_actions
from screens.base import BaseApp, UiAction, View
from screens.dashboard import Dashboard
from screens.dialogs.host_key import HostKeyDialog
from screens.dialogs.palette import PaletteProvider
from screens.message_row import DialogMessageRow, ShownMessage
from screens.pages import doctor, report
from screens.pages.alarms import AlarmsPage
from screens.pages.clusters import ClustersPage
from screens.pages.logs import LogsPage
from screens.pages.overrides import OverridesPage
from screens.pages.roll import RollPage
from screens.pages.settings import SettingsPage
from screens.pages.what_if import WhatIfPage
from screens.tabs.configuration import ConfigurationTab
from screens.tabs.events import EventsTab
from screens.tabs.fencing import FencingTab
from screens.tabs.load_balancer import LoadBalancerTab
from screens.tabs.network import NetworkTab
from screens.tabs.overview import OverviewTab
from screens.tabs.risks import RisksTab
from screens.welcome import WelcomeScreen

FRAME_INTERVAL_S = 0.1  # coalesces a burst of updates into one repaint
IDLE_REPAINT_S = 1.5  # nodes send their status once a second
SETTINGS_ERROR_TIMEOUT_S = 20.0
MESSAGE_TIMEOUT_S = 8.0
MESSAGE_TONES = {"information": "text", "warning": "warn", "error": "bad"}
TICK_S = 0.25  # the one timer of an idle TUI

# Only the last tab may be hidden, so that the numbers have no gap and are the same in every cluster.
TABS = (OverviewTab, EventsTab, NetworkTab, FencingTab, ConfigurationTab, RisksTab, LoadBalancerTab)
PAGES = (  # those with actions of their own
    AlarmsPage, ClustersPage, doctor.DoctorPage, LogsPage, OverridesPage, report.ReportPage, RollPage, SettingsPage,
    WhatIfPage,
)  # fmt: skip
ACTION_MODULES = (
    filter_actions, node, drbd, group, resource, edit_group, membership, incident, history, session, setup,
    roll_actions, doctor, report, shell_actions,
    demo_actions,
)  # fmt: skip


class HbApp(BaseApp):
    """The TUI application, which holds the model, the status feed and the dashboard."""

    CSS_PATH = "app.tcss"
    COMMANDS = {PaletteProvider}  # the entries of several providers would come in a random order
    TITLE = "hbtui"

    def __init__(
        self,
        targets: Sequence[str] = ("",),
        *,
        keys: Mapping[str, str] | None = None,
        glyphs: Glyphs | None = None,
        role: Role | None = None,
        demo: Demo | None = None,
        no_color: bool = False,
        welcome: bool = False,
        user_settings: TuiSettings | None = None,
    ) -> None:
        """Set up the app. It does not connect until it is mounted.

        Args:
            targets: The nodes to connect to, as given on the command line; "" is the local daemon.
            keys: Remapped keys by binding ID. Ignored if `user_settings` is given.
            glyphs: The glyph set; None selects one automatically.
            role: A lower role to request than the one the user is entitled to.
            demo: A demo to start and connect to instead of `targets`.
            no_color: Use the terminal's own colors (NO_COLOR).
            welcome: Open the welcome screen at once, because no target was given and there is no local cluster.
            user_settings: The contents of the settings file.

        Raises:
            ControlError: A target is invalid.
        """
        # With ansi_color=True, Textual's NO_COLOR filter removes colors.
        super().__init__(ansi_color=True if no_color else None)
        self.model = AppModel(glyphs=glyphs or choose_glyphs(), keymap=dict(keys or {}))
        self.demo = demo
        self.welcome = welcome
        self.requested_role = role
        self._trusted_host_keys: set[UnknownHostKey] = set()
        self.no_color = no_color
        self.feed = StatusFeed(self.model, self.handle_feed_update, self.prompt_host_key, role, self._is_idle)
        self.feed.set_targets(targets)
        self.outlook = Outlook(self.model, self.repaint)
        self.other_clusters = OtherClusters(self.model, self.repaint)
        self._history = HistoryCursor(
            lambda at, node: self.model.get_client(self.model.source.target).get_history(at, node),
            self.model.history_peers,
        )
        self._history_lock = asyncio.Lock()
        self._repaint_pending = False
        self._painted_at = 0.0
        self._has_shown_status = False
        self._displayed_data: object = None
        self._has_new_data = False  # since the nodes' statuses were last compared
        self._recheck_pending = False
        self._banner_shown = False
        self._first_action = ""  # the ID of an action that waits for the cluster's first status
        self._message: ShownMessage | None = None
        for custom_theme in theme.THEMES:
            self.register_theme(custom_theme)
        self.theme = theme.select_theme(no_color)
        # The caller has already applied the glyph setting, so apply_settings() must not see it as a change.
        self.settings = user_settings or TuiSettings(keys=dict(keys or {}))
        self.animation_level = "none"
        tabs = [tab(self.model) for tab in TABS]
        self.dashboard = Dashboard(self.model, tabs)
        self.global_actions = [
            *(action for module in ACTION_MODULES for action in module.ACTIONS),
            *session.build_tab_actions(tabs),
        ]
        self.all_actions = [*self.global_actions, *(action for view in (*TABS, *PAGES) for action in view.ACTIONS)]
        self._bound_keys: set[str] = set()

    def get_default_screen(self) -> Screen[Any]:
        return self.dashboard

    def action_command_palette(self) -> None:
        """Open Textual's command palette, except over a dialog, which its commands would close with all input."""
        if self.screen is self.dashboard:
            palette = CommandPalette(placeholder=format_message("tui-palette-search"), id="--command-palette")
            self.push_screen(palette.set_class(self.model.glyphs.ascii, "-ascii"))

    # -- Startup and shutdown ------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self.apply_settings(self.settings)
        loop = asyncio.get_running_loop()
        with contextlib.suppress(ValueError, RuntimeError):  # only the main thread can handle signals
            for signum in (signal.SIGTERM, signal.SIGHUP):
                loop.add_signal_handler(signum, self.exit_on_signal, signum)
            if not self.is_headless:
                # Textual's own SIGCONT handler starts a second input thread if the terminal is already set up. The
                # process then hangs on exit, or leaves the terminal in raw mode.
                loop.add_signal_handler(signal.SIGCONT, self._reset_terminal)
                loop.add_signal_handler(signal.SIGTSTP, self.action_suspend)
                SHARED_CONNECTIONS.lend_terminal = self._lend_terminal
        self.app_resume_signal.subscribe(self, lambda __: self.refresh(layout=True))  # the shell overwrote the screen
        if self.demo is not None:
            self.launch_demo(self.demo)
        else:
            self.feed.start()
            if self.welcome:
                self.push_screen(WelcomeScreen())
        self.set_interval(TICK_S, self.tick)

    def load_settings(self) -> TuiSettings:
        """Read the settings file, and check the action IDs in it."""
        return settings.load(settings.default_path(), [a.id for a in self.all_actions if a.section != "commands"])

    def reload_settings(self) -> TuiSettings:
        self.apply_settings(self.load_settings())
        return self.settings

    def apply_settings(self, user_settings: TuiSettings) -> None:
        """Apply the user's settings immediately, and report any errors in them."""
        if user_settings.glyphs != self.settings.glyphs:
            self.set_glyphs(choose_glyphs(user_settings.glyphs))
        self.settings, self.model.keymap = user_settings, user_settings.keys
        self._load_user_commands()
        self.bind_actions()
        self.watch_saved_clusters(user_settings.clusters)
        theme_name = theme.select_theme(self.no_color, user_settings.theme)
        available = theme_name in self.available_themes
        self.theme = theme_name if available else theme.select_theme(self.no_color)
        errors = [
            *user_settings.errors,
            *([] if available else [format_message("tui-settings-unknown-theme", name=theme_name)]),
        ]
        if errors:
            self.notify("; ".join(errors), severity="warning", timeout=SETTINGS_ERROR_TIMEOUT_S)

    def _load_user_commands(self) -> None:
        """Replace the actions for the user's own commands, and add their errors to those of the settings."""
        self.global_actions = [action for action in self.global_actions if action.section != "commands"]
        self.all_actions = [action for action in self.all_actions if action.section != "commands"]
        actions, errors = shell_actions.build_command_actions(self, self.settings.commands)
        self.global_actions += actions
        self.all_actions = [*self.all_actions, *actions]
        self.settings.errors += errors

    def set_glyphs(self, glyphs: Glyphs) -> None:
        self.model.glyphs = glyphs
        for screen in self.screen_stack:
            screen.set_class(glyphs.ascii, "-ascii")
            for pane in screen.query(LineView):
                pane.glyphs = glyphs
                pane.refresh()
        self.repaint()

    def exit_on_signal(self, signum: int) -> None:
        self.exit(return_code=128 + signum)

    async def on_unmount(self) -> None:
        self.outlook.cancel()
        await asyncio.gather(self.feed.close(), self.other_clusters.close())
        if self.demo is not None:
            await self.demo.close()

    def action_suspend(self) -> None:
        if job_control.can_suspend():
            with self.suspend():
                job_control.stop_until_foreground()
        else:
            self.notify(format_message("tui-no-shell"))

    def _lend_terminal(self, use: Callable[[], bool]) -> bool:
        """Leave the screen while ssh asks for a password. The setup calls this from its worker thread."""
        if threading.current_thread() is not threading.main_thread():
            return self.call_from_thread(self._lend_terminal, use)
        with job_control.leave_keys_to_child(), self.suspend():
            return use()

    def _reset_terminal(self) -> None:
        """Set up the terminal again after a stop by another process, during which a shell may have used it."""
        if self.return_code is None:  # SIGCONT also follows the SIGHUP of a closed terminal
            with self.suspend():
                pass

    # -- Painting ------------------------------------------------------------------------------------------------------

    def handle_feed_update(self) -> None:
        """Repaint if the displayed status, the events or the steps of a failover changed.

        Every node sends a status once a second. Those of the other nodes are shown with the next repaint, so that the
        cost of painting does not grow with the size of the cluster.
        """
        self._has_new_data = True
        source = self.model.selected_source
        store = self.model.store
        counts = store.event_count, store.outages.step_count
        data = (source.target, source.phase, source.reason, source.received_at, counts)
        if data != self._displayed_data:
            self._displayed_data = data
            self.schedule_repaint()

    def schedule_repaint(self) -> None:
        """Repaint within `FRAME_INTERVAL_S`, unless a repaint is already scheduled."""
        if not self._has_shown_status and self.model.status is not None:
            self._has_shown_status = True
            self.call_later(self.repaint)  # the user is waiting for the first screen
        elif not self._repaint_pending:
            self._repaint_pending = True
            self.set_timer(FRAME_INTERVAL_S, self.repaint)

    def tick(self) -> None:
        """Check for split brain, and keep durations and the age of the data advancing while no updates arrive."""
        if self._message is not None:
            self._paint_message()
        node_views = self.model.node_views
        if self._has_new_data or self._banner_shown or node_views.contradictions:
            self.check_split_brain()
        if self.model.clock() - self._painted_at > IDLE_REPAINT_S:
            self.repaint()
        else:
            self.dashboard.tick()

    def repaint(self) -> None:
        self._repaint_pending = False
        self._painted_at = self.model.clock()
        if self.screen_stack:  # a timer may fire during shutdown
            self.update_welcome()
            self.dashboard.paint()
            if self._first_action and self.model.status is not None:
                action_id, self._first_action = self._first_action, ""
                if self._is_idle():
                    self.action_perform(action_id)

    def update_welcome(self) -> None:
        """Cover the dashboard while no target has a cluster, and uncover it as soon as one sends a status."""
        sources = self.model.store.sources.values()
        screen = self.screen
        if isinstance(screen, WelcomeScreen):
            if any(source.status is not None for source in sources):
                self.pop_screen()
            else:
                screen.follow_connection()
        elif screen is self.dashboard and self.dashboard.page is None and all(s.lacks_cluster for s in sources):
            self.push_screen(WelcomeScreen())

    def check_split_brain(self) -> None:
        """Compare the nodes' statuses, and update the split-brain banner on every screen.

        The check runs more often while the nodes disagree but the disagreement is not yet confirmed, since it may be
        transient.
        """
        node_views = self.model.node_views
        self._has_new_data = False
        if node_views.update_contradictions(self.model.store, self.model.clock()):
            self.repaint()
            if node_views.contradictions:
                self.bell()
        if (
            any(item.repeated_at and not item.confirmed for item in node_views.contradictions)
            and not self._recheck_pending
        ):
            self._recheck_pending = True
            self.set_timer(FRAME_INTERVAL_S, self._recheck_split_brain)
        lines = self.model.render_banner(self.size.width, self.size.height)
        if lines or self._banner_shown:
            self._show_banner(lines)

    def _recheck_split_brain(self) -> None:
        self._recheck_pending = False
        self.check_split_brain()

    def _show_banner(self, lines: Sequence[Cell]) -> None:
        self._banner_shown = bool(lines)
        for screen in self.screen_stack:
            banners = screen.query("#band")
            if lines and not banners and screen.is_mounted and screen.is_attached:
                screen.mount(Bar(id="band"), before=0)
            for banner in banners.results(Bar):
                banner.show(lines)

    # -- Messages ------------------------------------------------------------------------------------------------------

    def notify(
        self,
        message: str,
        *,
        title: str = "",
        severity: SeverityLevel = "information",
        timeout: float | None = None,
        markup: bool = False,
    ) -> None:
        """Log a message, and show it in the message row instead of Textual's toast. It is never parsed as markup."""
        tone = MESSAGE_TONES[severity]
        self.model.log.record_message(time.time(), message, tone)
        expires_at = self.model.clock() + (timeout or MESSAGE_TIMEOUT_S)
        self._set_message(ShownMessage(message, tone, expires_at, self.screen_stack))

    def show_outcome(self, text: str, tone: str, timeout_s: float, *, offers_undo: bool) -> None:
        screens = self.screen_stack if tone == "bad" else []
        self._set_message(ShownMessage(text, tone, self.model.clock() + timeout_s, screens, offers_undo))

    def clear_notifications(self) -> None:
        self._set_message(None)

    def _set_message(self, message: ShownMessage | None) -> None:
        self._message = message
        self.call_later(self._paint_message)  # the caller may be a task without Textual's context

    def on_typeahead_app_displayed(self) -> None:
        self._paint_message()

    def _paint_message(self) -> None:
        if self._message is not None and self.model.clock() > self._message.expires_at:
            self._message = None
        message = self._message
        if message is not None and self.is_display_pending:
            return  # the key that it offers would still be discarded
        screens = [screen for screen in self.screen_stack if screen.is_mounted and screen.is_attached]
        for screen in reversed(screens):
            if screen is self.dashboard:
                self.dashboard.message_row.show_message(message)
                continue
            shown = None
            if message is not None and (screen in message.screens or isinstance(screen, WelcomeScreen)):
                shown = message
                message = None
                if not screen.query_children(DialogMessageRow):
                    screen.mount(DialogMessageRow())
            for row in screen.query_children(DialogMessageRow):
                row.show_message(shown)

    # -- Actions -------------------------------------------------------------------------------------------------------

    def list_offered_actions(self) -> list[UiAction]:
        self.model.selection = self.view.selection
        return [action for action in (*self.view.ACTIONS, *self.global_actions) if action.is_offered(self)]

    def find_view(self, action: UiAction) -> type[View] | None:
        return next((view for view in (*TABS, *PAGES) if action in view.ACTIONS), None)

    def bind_actions(self) -> None:
        """Route the keys of all actions to `action_press`, which selects the action that applies at that moment."""
        keys = {key for action in self.all_actions for key in self.get_keys(action)}
        for key in keys - self._bound_keys:
            self.bind(key, f"press({key!r})", show=False)
        self._bound_keys |= keys

    def get_keys(self, action: UiAction) -> list[str]:
        return keymap.resolve_keys(action.id, action.keys, self.model.keymap)

    def action_press(self, key: str) -> None:
        action = next((action for action in self.list_offered_actions() if key in self.get_keys(action)), None)
        if action is not None:
            self.perform(action)
            return
        for hidden in (*self.view.ACTIONS, *self.global_actions):
            if hidden.id.startswith("tab.") and key in self.get_keys(hidden):
                code = "tui-tab-unused" if self.model.live_source.supports(hidden.requires) else "tui-tab-unsupported"
                self.notify(format_message(code, tab=hidden.format_label(self)), severity="warning")
                return
            is_meant = hidden.mutates and key in self.get_keys(hidden) and hidden.applies_to_selection(self)
            if is_meant and (refusal := describe_restriction(hidden.requires)):
                alternative = get_argument(refusal.coded, "alternative")  # it goes first, to fit the message row
                self.notify(format_message("tui-blocked-backend", alternative=alternative), severity="warning")
                return

    def action_perform(self, action_id: str) -> None:
        """Run an action by its ID if it is offered."""
        for action in self.list_offered_actions():
            if action.id == action_id:
                self.perform(action)
                return

    def on_live_table_menu_requested(self) -> None:
        if self.screen is self.dashboard:
            self.action_perform("ui.menu")

    def perform(self, action: UiAction, selection: str | None = None) -> None:
        self.model.selection, view = self.view.selection, self.find_view(action)
        if (  # the view or the selection has changed since the footer or a list showed the action
            (view is not None and not isinstance(self.view, view))
            or (action.kinds and selection not in (None, self.model.selection))
            or not action.is_offered(self)
        ):
            self.notify(format_message("tui-action-not-offered"), severity="warning")
        elif (blocker := action.find_blocker(self)) is not None:
            self.notify(blocker, severity="warning")
        else:
            action.run(self)

    def confirm(
        self,
        command: Action | ChangeRequest,
        title: str = "",
        *,
        confirm_name: str = "",
        warning: str = "",
        target: str | None = None,
        on_close: Callable[[bool], object] | None = None,
        undoes: CommandLogEntry | None = None,
    ) -> None:
        from hbtui.state.operation import Operation  # not needed for the first screen
        from screens.dialogs.confirm import ConfirmDialog

        if (refusal := self.model.find_refusal(command, target)) is not None:
            self.notify(refusal, severity="warning")
            return
        self.clear_notifications()  # the previous outcome could be mistaken for that of this command
        dialog = ConfirmDialog(Operation(self.model, command, target, undoes), title, confirm_name, warning)

        def on_dismiss(sent: bool | None) -> None:
            if on_close is not None:
                on_close(bool(sent))

        self.push_screen(dialog, on_dismiss)

    # -- Switching clusters --------------------------------------------------------------------------------------------

    def switch_cluster(self, targets: Sequence[str], *, then: str = "") -> None:
        job = self.connect_to_cluster(targets, then)
        self.run_worker(job, group="switch-cluster", exclusive=True, exit_on_error=False)

    def watch_saved_clusters(self, clusters: dict[str, list[str]]) -> None:
        self.settings.clusters = clusters
        self.other_clusters.follow({} if self.demo is not None else clusters)  # a demo contacts no real host

    def reconnect_now(self, *, refused_too: bool = False) -> None:
        self.feed.reconnect_now(refused_too=refused_too)

    def find_ssh_route(self, node: str) -> ConnectionTarget | None:
        return self.feed.find_ssh_route(node)

    async def connect_to_cluster(self, targets: Sequence[str], then: str = "") -> None:
        self.leave_history()
        try:
            closing = self.feed.switch_cluster(targets)
        except ControlError as error:
            self.notify(str(error), severity="warning")
            return
        self.show_tab(OverviewTab.ID)
        self.dashboard.clear_filters()
        self._first_action = then
        self.watch_saved_clusters(self.settings.clusters)
        self.repaint()
        await closing  # last, because the new cluster may open a host key dialog in the meantime

    # -- History -------------------------------------------------------------------------------------------------------

    def show_history(self, at: float) -> None:
        self.show_tab(OverviewTab.ID)
        self.run_worker(self._move_in_history(lambda __: self._history.seek(at)), group="history", exit_on_error=False)

    def step_history(self, direction: int, *, problems_only: bool = False) -> None:
        def step(at: float) -> Awaitable[HistoryPoint | None]:
            return self._history.step(at, direction, problems_only=problems_only)

        if not isinstance(self.view, OverviewTab | EventsTab | AlarmsPage):
            self.show_tab(OverviewTab.ID)  # the other views have data that is not recorded
        self.run_worker(self._move_in_history(step, forward=direction > 0), group="history", exit_on_error=False)

    async def _move_in_history(
        self, seek: Callable[[float], Awaitable[HistoryPoint | None]], *, forward: bool = False
    ) -> None:
        """Show the point that `seek` returns for the displayed Unix time. Rapid key presses each take one step."""
        async with self._history_lock:
            model = self.model
            if model.status is None:
                return
            if model.history_point is None:
                self._history.reset()
            try:
                point = await seek(model.status.at)
            except ControlError as error:
                self.notify(str(error), severity="warning")
                return
            if point is None and not forward:
                self.notify(format_message("tui-history-empty"))
            else:
                model.history_point = point
                self.repaint()

    def leave_history(self) -> None:
        self.workers.cancel_group(self, "history")
        self.model.history_point = None
        self.repaint()

    # -- Navigation ----------------------------------------------------------------------------------------------------

    @property
    def view(self) -> View:
        return self.dashboard.view

    def show_tab(self, view_id: str) -> None:
        self.close_dialogs()
        self.dashboard.show_view(self.dashboard.tabs[view_id])

    def open_page(self, page: View) -> None:
        self.close_dialogs()
        self.dashboard.show_view(self.dashboard.tab, page)

    def close_page(self) -> None:
        self.dashboard.show_view(self.dashboard.tab)

    def close_dialogs(self) -> None:
        while (screen := self.screen) is not self.dashboard:
            if isinstance(screen, HostKeyDialog):
                screen.dismiss("abort")  # a connection is waiting for the answer
            else:
                self.pop_screen()

    def show_object(self, key: str) -> None:
        self.show_tab(OverviewTab.ID)
        self.dashboard.filter_bar.show("")
        self.dashboard.call_next(self.get_view(OverviewTab).select, key)

    # -- Demo ----------------------------------------------------------------------------------------------------------

    def launch_demo(self, demo: Demo | None = None) -> None:
        self.demo = demo = demo or Demo()
        demo.on_ready = self.connect_to_demo
        demo.on_error = lambda text: self.notify(text, severity="error")
        self.show_tab(OverviewTab.ID)
        self.repaint()
        self.run_worker(self.start_demo(demo), exit_on_error=False)

    async def start_demo(self, demo: Demo) -> None:
        await self.feed.disconnect("demo")
        await demo.start()

    def connect_to_demo(self, sockets: list[str]) -> None:
        self.switch_cluster(sockets)

    # -- Prompts -------------------------------------------------------------------------------------------------------

    def _is_idle(self) -> bool:
        """True if no dialog is open and the user is not typing into a field."""
        return self.screen_stack == [self.dashboard] and not isinstance(self.focused, Input)

    async def prompt_host_key(self, host_key: UnknownHostKey) -> str:
        """Prompt the user about an unknown SSH host key and return the choice, or "abort" if there is none.

        The caller is a connection's task, which has no Textual context, so the dialog is opened from the app's message
        loop. A key that is trusted "once" stays trusted until the TUI exits, since a task needs several connections.
        """
        if host_key in self._trusted_host_keys:
            return "once"
        decision: asyncio.Future[str] = asyncio.get_running_loop().create_future()

        def on_dismiss(choice: str | None) -> None:
            if choice == "once":
                self._trusted_host_keys.add(host_key)
            if not decision.done():
                decision.set_result(choice or "abort")

        self.call_later(lambda: self.push_screen(HostKeyDialog(host_key), on_dismiss))
        return await decision


def run(
    targets: Sequence[str],
    user_settings: TuiSettings,
    glyphs: Glyphs,
    *,
    demo_command: Sequence[str],
    role: Role | None,
    no_color: bool,
    welcome: bool,
) -> int:
    """Run the TUI until the user quits, and return the exit status.

    Args:
        targets: The nodes to connect to; "" is the local daemon.
        user_settings: The contents of the settings file.
        glyphs: The glyph set.
        demo_command: The command that starts a demo lab; empty for no demo.
        role: A lower role to request than the one the user is entitled to.
        no_color: Use the terminal's own colors (NO_COLOR).
        welcome: Open the welcome screen first.

    Raises:
        ControlError: A target is invalid.
    """
    lab = Demo(demo_command) if demo_command else None
    app = HbApp(
        targets, glyphs=glyphs, demo=lab, role=role, no_color=no_color, welcome=welcome, user_settings=user_settings
    )
    app.settings = app.load_settings()  # only the app knows the valid action IDs
    app.run()
    return app.return_code or 0
