"""The Textual application: dispatch keys to actions, and repaint the screens when the status changes.

An action that changes the cluster only opens a dialog with its plan; no command is sent until the user confirms it
there. On SIGTERM or SIGHUP, the app restores the terminal and exits.
"""

from __future__ import annotations

import asyncio
import contextlib
import shlex
import signal
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any

from textual.app import App, SystemCommand
from textual.binding import BindingType
from textual.command import CommandPalette
from textual.screen import Screen

from hbcore.api.client.public import ControlError, UnknownHostKey, list_ssh_hosts
from hbcore.api.requests.group import DeleteGroup
from hbcore.api.schema import HOOKS_RESOURCE, Action, Role
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui import keymap, settings, theme
from hbtui.demo import LAB_COMMAND, PACEMAKER_LAB_COMMAND, Demo
from hbtui.settings import TuiSettings
from hbtui.state.feed import StatusFeed
from hbtui.state.history_cursor import HistoryCursor, HistoryPoint
from hbtui.state.model import AppModel
from hbtui.terminal import job_control
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.terminal.typeahead import TypeaheadApp
from hbtui.views.glyphs import Glyphs
from hbtui.views.glyphs import select_glyphs as choose_glyphs
from hbtui.views.rows import Column, Row, cell, is_displaced
from hbtui.widgets.bar import Bar
from hbtui.widgets.line_view import LineView
from hbtui.wizard import templates
from hbtui.wizard.form import GroupFormData
from screens.alarms import AlarmsPage
from screens.base import BasePage, DetailPage
from screens.clusters import ClustersPage, ClustersPageHost
from screens.command_log import CommandLogPage
from screens.dashboard import Dashboard
from screens.dialogs.host_key import HostKeyDialog
from screens.dialogs.palette import PaletteHost, PaletteProvider
from screens.dialogs.picker import PickerDialog
from screens.dialogs.plan import PlanDialog
from screens.dialogs.review_change import ReviewDialog
from screens.group_form import GroupForm
from screens.links import LinksPage
from screens.output import OutputPage
from screens.overrides import OverridesPage
from screens.real_servers import RealServersPage
from screens.settings import SettingsPage, SettingsPageHost
from screens.welcome import WelcomePage, WelcomePageHost
from screens.what_if import WhatIfPage

FRAME_INTERVAL_S = 0.1  # coalesces a burst of updates into one repaint
IDLE_REPAINT_S = 1.5  # nodes send their status once a second
SPLIT_BRAIN_CHECK_S = 0.25  # FRAME_INTERVAL_S applies instead while a contradiction awaits confirmation
LIVE_ONLY_KEYS = ("ui.output", "ui.servers", "ui.links", "node.whatif")  # disabled while viewing history


class HbApp(TypeaheadApp):
    """The TUI application, which holds the model, the status feed and the dashboard."""

    CSS_PATH = "app.tcss"
    COMMANDS = App.COMMANDS | {PaletteProvider}
    BINDINGS = list[BindingType](keymap.build_bindings())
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
            welcome: Open the welcome page, because no target was given and there is no local cluster.
            user_settings: The contents of the settings file.

        Raises:
            ControlError: A target is invalid.
        """
        # With ansi_color=True, Textual's NO_COLOR filter removes colors.
        super().__init__(ansi_color=True if no_color else None)
        self.model = AppModel(glyphs=glyphs or choose_glyphs(), keymap=dict(keys or {}))
        self.demo = demo
        self.welcome = welcome
        self.no_color = no_color
        self.feed = StatusFeed(self.model, self.schedule_repaint, self.prompt_host_key, role)
        self.feed.set_targets(targets)
        self._history = HistoryCursor(
            lambda at, node: self.model.get_client(self.model.source.target).get_history(at, node),
            self.model.history_peers,
        )
        self._history_lock = asyncio.Lock()
        self.form_data: GroupFormData | None = None  # the open or last abandoned group form
        self._repaint_pending = False
        self._painted_at = 0.0
        for custom_theme in theme.THEMES:
            self.register_theme(custom_theme)
        self.theme = theme.select_theme(no_color)
        # The caller has already applied the glyph setting, so apply_settings() must not see it as a change.
        self.settings = user_settings or TuiSettings(keys=dict(keys or {}))
        self.animation_level = "none"
        self.dashboard = Dashboard(self.model, demo)

    def get_default_screen(self) -> Screen[Any]:
        return self.dashboard

    def get_system_commands(self, screen: Screen[Any]) -> Iterable[SystemCommand]:
        """Yield the built-in Textual commands that are useful in the command palette."""
        yield SystemCommand(_("theme"), _("choose a color theme"), self.action_change_theme)
        yield SystemCommand(_("screenshot"), _("save a screenshot (SVG)"), self.deliver_screenshot)

    def action_command_palette(self) -> None:
        """Open Textual's command palette with a translated placeholder."""
        if not isinstance(self.screen, CommandPalette):
            self.push_screen(CommandPalette(placeholder=_("Search for commands…"), id="--command-palette"))

    # -- Startup and shutdown ------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self.apply_settings(self.settings)
        loop = asyncio.get_running_loop()
        for signum in (signal.SIGTERM, signal.SIGHUP):
            with contextlib.suppress(ValueError, RuntimeError):  # only the main thread can handle signals
                loop.add_signal_handler(signum, self.exit_on_signal, signum)
        self.app_resume_signal.subscribe(self, lambda __: self.refresh(layout=True))  # the shell overwrote the screen
        if self.demo is not None:
            self.launch_demo(self.demo)
        else:
            self.feed.start()
            if self.welcome:
                self.push_screen(WelcomePage(self.model, list_ssh_hosts()))
        self.set_interval(IDLE_REPAINT_S / 3, self.repaint_if_idle)
        self.set_timer(SPLIT_BRAIN_CHECK_S, self.check_split_brain)

    def apply_settings(self, user_settings: TuiSettings) -> None:
        """Apply the user's settings immediately, and show a notification for each error in them."""
        if user_settings.glyphs != self.settings.glyphs:
            self.set_glyphs(choose_glyphs(user_settings.glyphs))
        self.settings, self.model.keymap = user_settings, user_settings.keys
        self.set_keymap(user_settings.keys)
        theme_name = theme.select_theme(self.no_color, user_settings.theme)
        available = theme_name in self.available_themes
        self.theme = theme_name if available else theme.select_theme(self.no_color)
        errors = [
            *user_settings.errors,
            *([] if available else [format_message("tui-settings-unknown-theme", name=theme_name)]),
        ]
        for error in errors:
            self.notify(error, severity="warning", markup=False)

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
        await self.feed.close()
        if self.demo is not None:
            await self.demo.close()

    def action_suspend(self) -> None:
        if job_control.can_suspend():
            self.action_suspend_process()
        else:
            self.notify(format_message("tui-no-shell"), markup=False)

    # -- Painting ------------------------------------------------------------------------------------------------------

    def schedule_repaint(self) -> None:
        """Repaint within `FRAME_INTERVAL_S`, unless a repaint is already scheduled."""
        if not self._repaint_pending:
            self._repaint_pending = True
            self.set_timer(FRAME_INTERVAL_S, self.repaint)

    def repaint_if_idle(self) -> None:
        """Repaint if no update has done so recently, so that durations and sparklines keep advancing."""
        if self.model.clock() - self._painted_at > IDLE_REPAINT_S:
            self.repaint()

    def repaint(self) -> None:
        self._repaint_pending = False
        self._painted_at = self.model.clock()
        for screen in self.screen_stack:
            if isinstance(screen, Dashboard | BasePage | PlanDialog):
                screen.paint()

    def check_split_brain(self) -> None:
        """Compare the nodes' statuses, update the split-brain banner on every screen, and schedule the next check.

        The check runs more often while the nodes disagree but the disagreement is not yet confirmed, since it may be
        transient.
        """
        node_views = self.model.node_views
        if node_views.update_contradictions(self.model.store, self.model.clock()) and node_views.contradictions:
            self.bell()
        pending = any(
            contradiction.repeated_at and not contradiction.confirmed for contradiction in node_views.contradictions
        )
        self.set_timer(FRAME_INTERVAL_S if pending else SPLIT_BRAIN_CHECK_S, self.check_split_brain)
        lines = self.model.render_banner(self.size.width, self.size.height)
        for screen in self.screen_stack:
            banners = screen.query("#band")
            if lines and not banners and screen.is_mounted:
                screen.mount(Bar(id="band"), before=0)
            for banner in banners.results(Bar):
                banner.show(lines)

    # -- Availability of actions ---------------------------------------------------------------------------------------

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Return True to enable an action, None to gray it out, or False to hide it (Textual's convention)."""
        key = keymap.BY_ACTION.get(action)
        if key is None:
            return True
        if self.model.history_point is not None and (key.demo or key.id in LIVE_ONLY_KEYS):
            return None
        if key.demo:
            return self.demo is not None and self.demo.booted
        if not self.model.source.supports(key.requires):
            return False
        if not key.mutates:
            return True
        if key.id != "ui.undo" and isinstance(self.screen, BasePage) and not self.screen.SHOWS_SELECTION:
            return False
        self.dashboard.sync_selection()
        enabled = self.model.can_act
        return None if enabled and not self._applies_to_selection(key.id) else enabled

    def _applies_to_selection(self, key_id: str) -> bool:
        """True if the action makes sense for the selected object. The daemon's plan may still refuse it."""
        group, node = self.model.selected_group(), self.model.selected_node()
        match key_id:
            case "group.move":
                return group is not None and bool(self._move_destinations())
            case "group.start":
                return group is not None and (group.target_state == "stopped" or group.state != "started")
            case "group.stop":
                return group is not None and group.target_state == "started"
            case "group.restart":
                return group is not None and group.state == "started"
            case "group.cleanup":
                return group is not None and any(resource.failcount for resource in group.resources)
            case "group.failback":
                return group is not None and (is_displaced(group) or self.model.is_pinned(group.name))
            case "group.add":
                return True
            case "ui.undo":
                return self.model.log.last_undoable is not None
            case "group.edit" | "group.delete":  # without a selection, the key explains how to select a group
                return self.model.status is not None and bool(self.model.status.groups)
            case "node.fence":
                return node is not None and self.model.status is not None and node.name != self.model.status.node
        return node is not None

    def is_action_enabled(self, action: str) -> bool:
        """True if the action can run now. `action` may include arguments, as in "pane(1)"."""
        return bool(self.check_action(action.partition("(")[0], ()))

    def _move_destinations(self) -> list[str]:
        status, group = self.model.status, self.model.selected_group()
        if status is None or group is None:
            return []
        return [node.name for node in status.nodes if node.name != group.node]

    # -- Cluster commands, each of which only opens a plan -------------------------------------------------------------

    def open_plan(self, action: Action) -> None:
        """Open the dialog that previews and confirms a cluster command, or notify the user why it cannot run now."""
        blocker = self.model.read_only_reason()
        if blocker is not None:
            self.notify(format_message(blocker), severity="warning", markup=False)
            return
        if action.confirm_off and self.model.is_responding(action.node or ""):
            text = format_message("tui-node-still-up", node=self.model.short_name(action.node or ""))
            self.notify(text, severity="warning", markup=False)
            return
        self.push_screen(PlanDialog(self.model, action))

    def _open_node_plan(self, verb: str) -> None:
        node = self.model.selected_node()
        if node is None:
            self.notify(format_message("tui-select-node"), markup=False)
            return
        if verb == "standby" and node.state == "standby":
            verb = "online"
        # A node that is still heard cannot be confirmed off; a fence device must power it off.
        unreachable = node.contact not in ("two-way", "one-way", "self")
        self.open_plan(Action(verb=verb, node=node.name, confirm_off=verb == "fence" and unreachable))

    def _open_group_plan(self, verb: str) -> None:
        group = self.model.selected_group()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
            return
        self.open_plan(Action(verb=verb, group=group.name))

    def action_standby(self) -> None:
        self._open_node_plan("standby")

    def action_takeover(self) -> None:
        self._open_node_plan("takeover")

    def action_fence(self) -> None:
        self._open_node_plan("fence")

    def action_start(self) -> None:
        self._open_group_plan("group-start")

    def action_stop(self) -> None:
        self._open_group_plan("group-stop")

    def action_failback(self) -> None:
        self._open_group_plan("group-clear")

    def action_restart(self) -> None:
        self._open_resource_plan("group-restart")

    def action_cleanup(self) -> None:
        self._open_resource_plan("cleanup")

    def _open_resource_plan(self, verb: str) -> None:
        group, resource = self.model.selected_group(), self.model.selected_resource()
        if group is not None:
            self.open_plan(Action(verb=verb, group=group.name, resource=resource))

    def action_move(self) -> None:
        group, destinations = self.model.selected_group(), self._move_destinations()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
            return
        if not destinations:
            self.notify(format_message("tui-no-other-node", group=group.display_name), markup=False)
            return
        if len(destinations) == 1:
            self.open_plan(Action(verb="group-move", group=group.name, node=destinations[0]))
            return
        rows = [Row(name, (cell(name),)) for name in destinations]
        hint = (
            (" Enter", "key"),
            (f" {_('show plan')}", "muted"),
            ("   Esc", "key"),
            (f" {_('back')}", "muted"),
        )
        picker = PickerDialog(
            format_message("tui-move-to", group=group.display_name), (Column("NODE", 0),), rows, self.model.glyphs, hint
        )

        def on_pick(name: str | None) -> None:
            if name:
                self.open_plan(Action(verb="group-move", group=group.name, node=name))

        self.push_screen(picker, on_pick)

    def action_undo(self) -> None:
        """Offer to undo the most recent undoable command, by opening the confirmation dialog for its next undo step."""
        entry = self.model.log.last_undoable
        if entry is None:
            self.notify(format_message("tui-undo-nothing"), markup=False)
            return
        step = entry.undo_steps[0]
        dialog: PlanDialog | ReviewDialog = (
            PlanDialog(self.model, step, is_undo=True)
            if isinstance(step, Action)
            else ReviewDialog(self.model, format_message("tui-undo-config"), step)
        )

        def on_dismiss(sent: bool | None) -> None:
            if sent or dialog.refused:
                self.model.log.finish_undo_step(entry, bool(sent))
            if sent and entry.undo_steps:
                self.notify(
                    format_message("tui-undo-left", command=entry.command, left=len(entry.undo_steps)), markup=False
                )

        self.push_screen(dialog, on_dismiss)

    # -- Adding, editing and deleting groups ---------------------------------------------------------------------------

    def action_add_group(self) -> None:
        available = [candidate for candidate in templates.TEMPLATES if self.model.source.supports(candidate.requires)]
        rows = [
            Row(candidate.key, (cell(_(candidate.title)), cell(_(candidate.description), "muted")))
            for candidate in available
        ]
        if self.form_data is not None:
            rows.append(Row("left", (cell(format_message("tui-form-resume")), cell(self.form_data.title, "muted"))))
        hint = (
            (" Enter", "key"),
            (f" {_('select')}", "muted"),
            ("   Esc", "key"),
            (f" {_('back')}", "muted"),
        )

        def on_pick(key: str | None) -> None:
            if not key:
                return
            template = next((candidate for candidate in templates.TEMPLATES if candidate.key == key), None)
            if template is not None:
                self.form_data = GroupFormData.from_template(template)
            self.open_form()

        columns = (Column("", 24), Column("", 0))
        self.push_screen(
            PickerDialog(format_message("tui-form-templates"), columns, rows, self.model.glyphs, hint), on_pick
        )

    def open_form(self) -> None:
        """Open the form for adding or editing a group, filled in from `form_data`.

        `form_data` is kept until the change is applied, so that the user can leave the form and resume later.
        """
        assert self.form_data is not None

        def on_dismiss(applied: bool | None) -> None:
            if applied:
                self.form_data = None

        self.push_screen(GroupForm(self.model, self.form_data), on_dismiss)

    def action_edit_group(self) -> None:
        group = self.model.selected_group()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
        elif not any(worker.group == "edit" and worker.is_running for worker in self.workers):
            self.run_worker(self.edit_group(group.name), group="edit", exit_on_error=False)

    async def edit_group(self, name: str) -> None:
        """Fetch a group's configuration and open it in the group form."""
        try:
            group_config = await self.model.get_client(self.model.source.target).get_group_config(name)
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)
            return
        self.form_data = GroupFormData.from_config(name, group_config)
        self.open_form()

    def action_delete_group(self) -> None:
        group = self.model.selected_group()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
            return
        title = format_message("tui-form-delete", group=group.display_name)
        self.push_screen(ReviewDialog(self.model, title, DeleteGroup(group=group.name), group.display_name))

    def switch_cluster(self, targets: Sequence[str]) -> None:
        """Connect to another cluster in the background, canceling any switch that is still in progress."""
        self.run_worker(self.connect_to_cluster(targets), group="turn", exclusive=True, exit_on_error=False)

    async def connect_to_cluster(self, targets: Sequence[str]) -> None:
        try:
            await self.feed.switch_cluster(targets)
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)
            return
        self.return_to_dashboard()
        self.repaint()

    # -- History -------------------------------------------------------------------------------------------------------

    def action_history(self, direction: int, problems_only: bool = False) -> None:
        """Show the cluster as it was at the previous (`direction` -1) or next (1) recorded event.

        With `problems_only`, events other than warnings and errors are skipped.
        """

        def step(at: float) -> Awaitable[HistoryPoint | None]:
            return self._history.step(at, direction, problems_only=problems_only)

        if direction < 0 or self.model.history_point is not None:
            self.run_worker(self.navigate_history(step, direction), group="history", exit_on_error=False)

    def action_history_problem(self, direction: int) -> None:
        self.action_history(direction, True)

    def show_history(self, at: float) -> None:
        """Show the cluster as it was at Unix time `at`."""
        self.run_worker(
            self.navigate_history(lambda __: self._history.seek(at), -1), group="history", exit_on_error=False
        )

    async def navigate_history(self, seek: Callable[[float], Awaitable[HistoryPoint | None]], direction: int) -> None:
        """Move the history view to the point that `seek` returns when called with the displayed Unix time.

        Calls are serialized, so that rapid key presses each take one step. Stepping forward from the last event returns
        to the live view.
        """
        async with self._history_lock:
            self.return_to_dashboard()
            model = self.model
            if model.status is None:
                return
            try:
                point = await seek(model.status.at)
            except ControlError as error:
                self.notify(str(error), severity="warning", markup=False)
                return
            if point is None and direction < 0:
                self.notify(format_message("tui-history-empty"), markup=False)
            else:
                model.history_point = point
                self.repaint()

    def action_live(self) -> None:
        self.model.history_point = None
        self._history.reset()
        self.repaint()

    # -- Navigation ----------------------------------------------------------------------------------------------------

    def action_pane(self, number: int) -> None:
        self.return_to_dashboard()
        self.dashboard.focus_pane(number)

    def action_pane_next(self, direction: int) -> None:
        if self.screen is self.dashboard:
            self.dashboard.cycle_pane(direction)

    def action_zoom(self) -> None:
        self.return_to_dashboard()
        self.dashboard.toggle_zoom()

    def action_filter(self) -> None:
        self.return_to_dashboard()
        self.dashboard.open_filter()

    def open_page(self, page: BasePage) -> None:
        """Open a page directly on top of the dashboard, so that Esc always returns there."""
        self.return_to_dashboard()
        self.push_screen(page)

    def return_to_dashboard(self) -> None:
        while self.screen is not self.dashboard:
            self.pop_screen()

    def action_go_back(self) -> None:
        self.feed.reconnect_now()
        if isinstance(self.screen, Dashboard | BasePage) and not self.screen.go_back():
            self.action_live()

    def action_events(self) -> None:
        """Focus the events pane, and toggle between all events and those about the selected object."""
        name = self.model.selection.partition(":")[2]
        kind = self.model.selection.partition(":")[0]
        subject = name.partition("/")[0] if kind == "link" else name.rpartition("/")[2] if kind == "resource" else name
        self.model.event_subject = None if self.model.event_subject is not None or kind == "event" else subject or None
        self.action_pane(4)

    def action_output(self) -> None:
        group, resource = self.model.selected_group(), self.model.selected_resource()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
        else:
            names = [resource] if resource else [*(member.name for member in group.resources), HOOKS_RESOURCE]
            self.open_page(OutputPage(self.model, group.name, names))

    def action_servers(self) -> None:
        self.open_page(RealServersPage(self.model))

    def action_links(self) -> None:
        self.open_page(LinksPage(self.model))

    def action_clusters(self) -> None:
        self.open_page(ClustersPage(self.model, settings.default_path()))

    def action_settings(self) -> None:
        self.open_page(SettingsPage(self.model, settings.default_path()))

    def action_overrides(self) -> None:
        self.open_page(OverridesPage(self.model))

    def action_command_log(self) -> None:
        self.open_page(CommandLogPage(self.model))

    def action_what_if(self) -> None:
        node = self.model.selected_node()
        if node is not None:
            self.open_what_if(node.name)

    def open_what_if(self, node: str) -> None:
        self.open_page(WhatIfPage(self.model, node))

    def action_fold(self) -> None:
        group = self.model.selected_group()
        if group is not None:
            self.model.folds[group.name] = not self.model.is_folded(group.name)
            self.repaint()

    def action_alarms(self) -> None:
        self.open_page(AlarmsPage(self.model))

    def show_object(self, key: str) -> None:
        """Return to the dashboard and select the row with this key."""
        self.return_to_dashboard()
        kind = key.partition(":")[0]
        pane = 1 if kind in ("node", "link", "ping") else 2
        self.dashboard.focus_pane(pane)
        self.dashboard.tables["nodes" if pane == 1 else "groups"].select(key)

    def on_live_table_opened(self, message: Any) -> None:
        if not isinstance(self.screen, Dashboard) or not message.key:
            return
        self.model.selection = message.key
        if self.dashboard.fits_all_panes and not self.dashboard.zoomed_pane:
            self.dashboard.focus_pane(3)
        else:
            self.open_page(DetailPage(self.model, message.key))

    def action_help(self) -> None:
        columns = (Column("KEY", 5), Column("ALSO", 5), Column("ACTION", 0))
        rows = []
        for key in keymap.KEYS:
            enabled = self.check_action(key.action.partition("(")[0], ())
            if enabled is not False:
                names = keymap.format_keys(key, self.model.keymap)
                tone = "text" if enabled else "muted"
                cells = (cell(names[0], "key"), cell(" ".join(names[1:]), "muted"), cell(_(key.help), tone))
                rows.append(Row(key.id, cells))
        hint = (
            (" Enter", "key"),
            (f" {_('run')}", "muted"),
            ("   Esc", "key"),
            (f" {_('close')}", "muted"),
        )

        async def on_pick(key_id: str | None) -> None:
            if key_id:
                await self.run_action(f"app.{keymap.BY_ID[key_id].action}")

        self.push_screen(PickerDialog(_("Keys"), columns, rows, self.model.glyphs, hint), on_pick)

    def action_copy(self) -> None:
        copy_to_clipboard(self, self.build_clipboard_text())

    def build_clipboard_text(self) -> str:
        """Return the text that the copy key puts on the clipboard.

        For a node, group or resource, this is the hbctl command for its primary action, with --dry-run. Otherwise the
        current screen supplies the text.
        """
        if isinstance(self.screen, BasePage) and not self.screen.SHOWS_SELECTION:
            return self.screen.clipboard_text()
        kind, __, name = self.model.selection.partition(":")
        source = self.model.source
        hbctl = ["hbctl", "--host" if source.transport == "ssh" else "--socket", source.target]
        hbctl = hbctl if source.target else ["hbctl"]
        node, group = self.model.selected_node(), self.model.selected_group()
        if kind == "node" and node is not None:
            return shlex.join([*hbctl, "online" if node.state == "standby" else "standby", name, "--dry-run"])
        if kind in ("group", "resource") and group is not None:
            destinations = self._move_destinations()
            args = ["move", group.name, destinations[0]] if destinations else ["stop", group.name]
            return shlex.join([*hbctl, "group", *args, "--dry-run"])
        screen = self.screen
        return screen.clipboard_text() if isinstance(screen, Dashboard | BasePage) else shlex.join([*hbctl, "status"])

    # -- Demo ----------------------------------------------------------------------------------------------------------

    def launch_demo(self, demo: Demo | None = None) -> None:
        self.demo = demo = demo or Demo()
        demo.on_change, demo.on_ready = self.schedule_repaint, self.connect_to_demo
        self.dashboard.demo = demo
        self.return_to_dashboard()
        self.repaint()
        self.run_worker(self.start_demo(demo), exit_on_error=False)

    async def start_demo(self, demo: Demo) -> None:
        await self.feed.disconnect("demo")
        await demo.start()

    def connect_to_demo(self, sockets: list[str]) -> None:
        self.switch_cluster(sockets)

    def _run_demo_action(self, action: str) -> None:
        if self.demo is not None:
            self.run_worker(self.demo.run_action(action), group="demo", exit_on_error=False)

    def action_demo_power(self) -> None:
        self._run_demo_action("power")

    def action_demo_cut(self) -> None:
        self._run_demo_action("cut")

    def action_demo_oneway(self) -> None:
        self._run_demo_action("oneway")

    def action_demo_freeze(self) -> None:
        self._run_demo_action("freeze")

    def action_demo_ping(self) -> None:
        self._run_demo_action("ping")

    def action_demo_heal(self) -> None:
        self._run_demo_action("heal")

    # -- Prompts -------------------------------------------------------------------------------------------------------

    async def prompt_host_key(self, host_key: UnknownHostKey) -> str:
        """Prompt the user about an unknown SSH host key and return the choice, or "abort" if there is none.

        The caller is a connection's task, which has no Textual context, so the dialog is opened from the app's message
        loop.
        """
        decision: asyncio.Future[str] = asyncio.get_running_loop().create_future()

        def on_dismiss(choice: str | None) -> None:
            if not decision.done():
                decision.set_result(choice or "abort")

        self.call_later(lambda: self.push_screen(HostKeyDialog(host_key), on_dismiss))
        return await decision


def _check_host_protocols(app: HbApp) -> tuple[ClustersPageHost, PaletteHost, SettingsPageHost, WelcomePageHost]:
    """Make mypy verify that `HbApp` implements the protocols to which the screens cast it. Never called."""
    return app, app, app, app


def run(
    targets: Sequence[str],
    user_settings: TuiSettings,
    glyphs: Glyphs,
    *,
    demo: str,
    nodes: str,
    role: Role | None,
    no_color: bool,
    welcome: bool,
) -> int:
    """Run the TUI until the user quits, and return the exit status.

    Args:
        targets: The nodes to connect to; "" is the local daemon.
        user_settings: The contents of the settings file.
        glyphs: The glyph set.
        demo: The engine to run in a demo lab, "hbcore" or "pacemaker"; "" for no demo.
        nodes: The comma-separated node names of an hbcore demo; "" for the default ones.
        role: A lower role to request than the one the user is entitled to.
        no_color: Use the terminal's own colors (NO_COLOR).
        welcome: Open the welcome page first.

    Raises:
        ControlError: A target is invalid.
    """
    lab_command = (*LAB_COMMAND, "--nodes", nodes) if nodes else LAB_COMMAND
    lab = Demo(command=PACEMAKER_LAB_COMMAND if demo == "pacemaker" else lab_command) if demo else None
    app = HbApp(
        targets, glyphs=glyphs, demo=lab, role=role, no_color=no_color, welcome=welcome, user_settings=user_settings
    )
    app.run()
    return app.return_code or 0
