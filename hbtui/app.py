"""The app: keys to actions, actions to plans, and the feed to the screens.

Owns the key bindings, what is possible now, and the start and end of a session at the terminal.
Invariant: an action that changes the cluster only opens a plan; nothing is sent before a person confirmed it there.
SIGTERM and SIGHUP leave the terminal as it was found.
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
from hbcore.api.schema import Action, Role
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui import keymap, settings, theme
from hbtui.demo import COMMAND, PACEMAKER, Demo
from hbtui.settings import Settings
from hbtui.state.feed import Feed
from hbtui.state.history_cursor import Moment, Travel
from hbtui.state.model import Model
from hbtui.terminal import job_control
from hbtui.terminal.clipboard import copy
from hbtui.terminal.typeahead import TypedApp
from hbtui.views.glyphs import Glyphs
from hbtui.views.glyphs import choose as choose_glyphs
from hbtui.views.rows import Column, Row, cell, moved
from hbtui.widgets.bar import Bar
from hbtui.widgets.line_view import LineView
from hbtui.wizard import templates
from hbtui.wizard.form import Sheet
from screens.alarms import AlarmsPage
from screens.base import ObjectPage, Page
from screens.clusters import Fleet
from screens.command_log import RanPage
from screens.dashboard import Dashboard
from screens.dialogs.host_key import HostKey
from screens.dialogs.palette import Commands
from screens.dialogs.picker import Choose
from screens.dialogs.plan import PlanScreen
from screens.dialogs.review_change import Change
from screens.group_form import GroupForm
from screens.links import Links
from screens.output import OutputPage
from screens.overrides import Overrides
from screens.real_servers import Servers
from screens.settings import SettingsPage
from screens.welcome import Welcome
from screens.what_if import WhatIf

FRAME_S = 0.1  # a burst of news is one paint
IDLE_S = 1.5  # nodes speak once a second
COMPARE_S = 0.25  # unless it is not sure yet whether the nodes contradict each other: then once a frame
PRESENT = ("ui.output", "ui.servers", "ui.links", "node.whatif")  # keys that show what is so now


class HbApp(TypedApp):
    """`role` lowers ours; `keys` remaps by id; `welcome`: no target was named, and there is no cluster here. Raises
    ControlError for a target that cannot be one.
    """

    CSS_PATH = "app.tcss"
    COMMANDS = App.COMMANDS | {Commands}
    BINDINGS = list[BindingType](keymap.bindings())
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
        liked: Settings | None = None,
    ) -> None:
        super().__init__(ansi_color=True if no_color else None)  # True: Textual's filter for NO_COLOR drops colours
        self.model = Model(glyphs=glyphs or choose_glyphs(), keymap=dict(keys or {}))
        self.demo = demo
        self.welcome = welcome
        self.no_color = no_color
        self.feed = Feed(self.model, self.changed, self.ask_host_key, role)
        self.feed.add(targets)
        self._travel = Travel(
            lambda at, node: self.model.client(self.model.source.target).get_history(at, node), self.model.other_nodes
        )
        self._travelling = asyncio.Lock()
        self.left: Sheet | None = None  # a group's form that was left, or is open
        self._painting = False
        self._painted = 0.0
        for ours in theme.OURS:
            self.register_theme(ours)
        self.theme = theme.choose(no_color)
        self.liked = liked or Settings(keys=dict(keys or {}))  # as it is in force; its glyphs were chosen already
        self.animation_level = "none"
        self.dashboard = Dashboard(self.model, demo)

    def get_default_screen(self) -> Screen[Any]:
        return self.dashboard

    def get_system_commands(self, screen: Screen[Any]) -> Iterable[SystemCommand]:
        """Textual's own, as far as they make sense here."""
        yield SystemCommand(_("theme"), _("choose the colours"), self.action_change_theme)
        yield SystemCommand(_("screenshot"), _("save the screen as a picture (SVG)"), self.deliver_screenshot)

    def action_command_palette(self) -> None:
        """Textual's, with its question in the reader's language."""
        if not isinstance(self.screen, CommandPalette):
            self.push_screen(CommandPalette(placeholder=_("Search for commands…"), id="--command-palette"))

    # --- start and end ---

    def on_mount(self) -> None:
        self.like(self.liked)
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGHUP):
            with contextlib.suppress(ValueError, RuntimeError):  # not the main thread: somebody else's signals
                loop.add_signal_handler(number, self.end, number)
        self.app_resume_signal.subscribe(self, lambda __: self.refresh(layout=True))  # the shell wrote over all of it
        if self.demo is not None:
            self.begin_demo(self.demo)
        else:
            self.feed.start()
            if self.welcome:
                self.push_screen(Welcome(self.model, list_ssh_hosts()))
        self.set_interval(IDLE_S / 3, self.repaint_if_idle)
        self.set_timer(COMPARE_S, self.compare)

    def like(self, liked: Settings) -> None:
        """What a person likes holds at once."""
        if liked.glyphs != self.liked.glyphs:
            self.draw_with(choose_glyphs(liked.glyphs))
        self.liked, self.model.keymap = liked, liked.keys
        self.set_keymap(liked.keys)
        wanted = theme.choose(self.no_color, liked.colours)
        known = wanted in self.available_themes
        self.theme = wanted if known else theme.choose(self.no_color)
        wrong = [*liked.problems, *([] if known else [format_message("tui-settings-no-colours", name=wanted)])]
        for problem in wrong:
            self.notify(problem, severity="warning", markup=False)

    def draw_with(self, glyphs: Glyphs) -> None:
        self.model.glyphs = glyphs
        for screen in self.screen_stack:
            screen.set_class(glyphs.ascii, "-ascii")
            for pane in screen.query(LineView):
                pane.glyphs = glyphs
                pane.refresh()
        self.repaint()

    def end(self, number: int) -> None:
        self.exit(return_code=128 + number)

    async def on_unmount(self) -> None:
        await self.feed.close()
        if self.demo is not None:
            await self.demo.close()

    def action_suspend(self) -> None:
        if job_control.waits():
            self.action_suspend_process()
        else:
            self.notify(format_message("tui-no-shell"), markup=False)

    # --- painting ---

    def changed(self) -> None:
        """News arrived: paint within one frame."""
        if not self._painting:
            self._painting = True
            self.set_timer(FRAME_S, self.repaint)

    def repaint_if_idle(self) -> None:
        """SINCE and the curves go on even where no news comes."""
        if self.model.clock() - self._painted > IDLE_S:
            self.repaint()

    def repaint(self) -> None:
        self._painting = False
        self._painted = self.model.clock()
        for screen in self.screen_stack:
            if isinstance(screen, Dashboard | Page | PlanScreen):
                screen.paint()

    def compare(self) -> None:
        """Lay the nodes' own statuses side by side, more often while it is not sure yet whether they contradict each
        other. What does stands over every screen.
        """
        opinions = self.model.opinions
        if opinions.weigh(self.model.store, self.model.clock()) and opinions.found:
            self.bell()
        pending = any(one.repeated_at and not one.confirmed for one in opinions.found)
        self.set_timer(FRAME_S if pending else COMPARE_S, self.compare)
        lines = self.model.band(self.size.width, self.size.height)
        for screen in self.screen_stack:
            found = screen.query("#band")
            if lines and not found and screen.is_mounted:
                screen.mount(Bar(id="band"), before=0)
            for bar in found.results(Bar):
                bar.show(lines)

    # --- what is possible ---

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """False hides the key, None greys it (Textual's convention)."""
        key = keymap.BY_ACTION.get(action)
        if key is None:
            return True
        if self.model.moment is not None and (key.demo or key.id in PRESENT):
            return None
        if key.demo:
            return self.demo is not None and self.demo.booted
        if not self.model.source.able(key.needs):
            return False
        if not key.mutates:
            return True
        if key.id != "ui.undo" and isinstance(self.screen, Page) and not self.screen.STEERS:
            return False
        self.dashboard.take_cursor()
        able = self.model.may_act
        return None if able and not self._applies(key.id) else able

    def _applies(self, key_id: str) -> bool:
        """Whether the verb makes sense for the selection (the plan has the last word)."""
        group, node = self.model.selected_group(), self.model.selected_node()
        match key_id:
            case "group.move":
                return group is not None and bool(self._targets_for_move())
            case "group.start":
                return group is not None and (group.wanted == "stopped" or group.state != "started")
            case "group.stop":
                return group is not None and group.wanted == "started"
            case "group.cleanup":
                return group is not None and any(one.failcount for one in group.resources)
            case "group.failback":
                return group is not None and (moved(group) or self.model.pinned(group.name))
            case "group.add":
                return True
            case "ui.undo":
                return self.model.log.last is not None
            case "group.edit" | "group.delete":  # without a selection, the key explains how to select a group
                return self.model.status is not None and bool(self.model.status.groups)
            case "node.fence":
                return node is not None and self.model.status is not None and node.name != self.model.status.node
        return node is not None

    def possible(self, action: str) -> bool:
        return bool(self.check_action(action.partition("(")[0], ()))

    def _targets_for_move(self) -> list[str]:
        status, group = self.model.status, self.model.selected_group()
        if status is None or group is None:
            return []
        return [node.name for node in status.nodes if node.name != group.node]

    # --- verbs: each only opens a plan ---

    def propose(self, action: Action) -> None:
        why = self.model.forbidden()
        if why is not None:
            self.notify(format_message(why), severity="warning", markup=False)
            return
        if action.confirm_off and self.model.speaks(action.node or ""):
            said = format_message("tui-still-speaks", node=self.model.short(action.node or ""))
            self.notify(said, severity="warning", markup=False)
            return
        self.push_screen(PlanScreen(self.model, action))

    def _propose_node(self, verb: str) -> None:
        node = self.model.selected_node()
        if node is None:
            self.notify(format_message("tui-select-node"), markup=False)
            return
        if verb == "standby" and node.state == "standby":
            verb = "online"
        lost = node.heard not in ("two-way", "one-way", "self")  # else a device has to switch it off
        self.propose(Action(verb=verb, node=node.name, confirm_off=verb == "fence" and lost))

    def _propose_group(self, verb: str) -> None:
        group = self.model.selected_group()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
            return
        self.propose(Action(verb=verb, group=group.name))

    def action_standby(self) -> None:
        self._propose_node("standby")

    def action_takeover(self) -> None:
        self._propose_node("takeover")

    def action_fence(self) -> None:
        self._propose_node("fence")

    def action_start(self) -> None:
        self._propose_group("group-start")

    def action_stop(self) -> None:
        self._propose_group("group-stop")

    def action_home(self) -> None:
        self._propose_group("group-clear")

    def action_cleanup(self) -> None:
        group, resource = self.model.selected_group(), self.model.selected_resource()
        if group is not None:
            self.propose(Action(verb="cleanup", group=group.name, resource=resource))

    def action_move(self) -> None:
        group, names = self.model.selected_group(), self._targets_for_move()
        if group is None or not names:
            self.notify(
                format_message("tui-select-group" if group is None else "tui-no-other-node", group=""), markup=False
            )
            return
        if len(names) == 1:
            self.propose(Action(verb="group-move", group=group.name, node=names[0]))
            return
        rows = [Row(name, (cell(name),)) for name in names]
        hint = (
            (" Enter", "key"),
            (f" {_('shows the plan')}", "muted"),
            ("   Esc", "key"),
            (f" {_('back')}", "muted"),
        )
        chooser = Choose(
            format_message("tui-move-to", group=group.called), (Column("NODE", 0),), rows, self.model.glyphs, hint
        )

        def chosen(name: str | None) -> None:
            if name:
                self.propose(Action(verb="group-move", group=group.name, node=name))

        self.push_screen(chooser, chosen)

    def action_undo(self) -> None:
        last = self.model.log.last
        if last is None:
            self.notify(format_message("tui-undo-nothing"), markup=False)
            return
        step = last.back[0]
        screen: PlanScreen | Change = (
            PlanScreen(self.model, step, undoes=True)
            if isinstance(step, Action)
            else Change(self.model, format_message("tui-undo-files"), step)
        )

        def left(sent: bool | None) -> None:
            if sent or screen.refused:
                self.model.log.took_back(last, bool(sent))
            if sent and last.back:
                self.notify(format_message("tui-undo-left", command=last.command, left=len(last.back)), markup=False)

        self.push_screen(screen, left)

    # --- groups in the files ---

    def action_add_group(self) -> None:
        offered = [one for one in templates.TEMPLATES if self.model.source.able(one.needs)]
        rows = [Row(one.key, (cell(_(one.title)), cell(_(one.about), "muted"))) for one in offered]
        if self.left is not None:
            rows.append(Row("left", (cell(format_message("tui-form-go-on")), cell(self.left.title, "muted"))))
        hint = (
            (" Enter", "key"),
            (f" {_('takes the line')}", "muted"),
            ("   Esc", "key"),
            (f" {_('back')}", "muted"),
        )

        def chosen(key: str | None) -> None:
            if not key:
                return
            template = next((one for one in templates.TEMPLATES if one.key == key), None)
            if template is not None:
                self.left = Sheet.new(template)
            self.open_form()

        columns = (Column("", 24), Column("", 0))
        self.push_screen(Choose(format_message("tui-form-templates"), columns, rows, self.model.glyphs, hint), chosen)

    def open_form(self) -> None:
        """For `left`, which stays what it is until the change is made."""
        assert self.left is not None

        def closed(made: bool | None) -> None:
            if made:
                self.left = None

        self.push_screen(GroupForm(self.model, self.left), closed)

    def action_edit_group(self) -> None:
        group = self.model.selected_group()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
        elif not any(worker.group == "edit" and worker.is_running for worker in self.workers):
            self.run_worker(self.edit_group(group.name), group="edit", exit_on_error=False)

    async def edit_group(self, name: str) -> None:
        try:
            found = await self.model.client(self.model.source.target).get_group_config(name)
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)
            return
        self.left = Sheet.of(name, found)
        self.open_form()

    def action_delete_group(self) -> None:
        group = self.model.selected_group()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
            return
        title = format_message("tui-form-delete", group=group.called)
        self.push_screen(Change(self.model, title, ["delete", group.name], group.called))

    def go_to(self, targets: Sequence[str]) -> None:
        """To another cluster."""
        self.run_worker(self.turn_to(targets), group="turn", exclusive=True, exit_on_error=False)

    async def turn_to(self, targets: Sequence[str]) -> None:
        try:
            await self.feed.turn_to(targets)
        except ControlError as error:
            self.notify(str(error), severity="warning", markup=False)
            return
        self.to_dashboard()
        self.repaint()

    # --- the past ---

    def action_past(self, way: int, grave: bool = False) -> None:
        def step(at: float) -> Awaitable[Moment | None]:
            return self._travel.step(at, way, grave=grave)

        if way < 0 or self.model.moment is not None:
            self.run_worker(self.travel(step, way), group="past", exit_on_error=False)

    def action_past_trouble(self, way: int) -> None:
        self.action_past(way, True)

    def show_past(self, at: float) -> None:
        self.run_worker(self.travel(lambda __: self._travel.to(at), -1), group="past", exit_on_error=False)

    async def travel(self, go: Callable[[float], Awaitable[Moment | None]], way: int) -> None:
        """One key after the other, however fast they come. Behind the last event is the present."""
        async with self._travelling:
            self.to_dashboard()
            model = self.model
            if model.status is None:
                return
            try:
                moment = await go(model.status.at)
            except ControlError as error:
                self.notify(str(error), severity="warning", markup=False)
                return
            if moment is None and way < 0:
                self.notify(format_message("tui-past-none"), markup=False)
            else:
                model.moment = moment
                self.repaint()

    def action_live(self) -> None:
        self.model.moment = None
        self._travel.end()
        self.repaint()

    # --- looking around ---

    def action_pane(self, number: int) -> None:
        self.to_dashboard()
        self.dashboard.focus_pane(number)

    def action_pane_next(self, way: int) -> None:
        if self.screen is self.dashboard:
            self.dashboard.next_pane(way)

    def action_zoom(self) -> None:
        self.to_dashboard()
        self.dashboard.toggle_zoom()

    def action_filter(self) -> None:
        self.to_dashboard()
        self.dashboard.open_filter()

    def open(self, page: Page) -> None:
        """One page at a time: Esc leads back to the dashboard."""
        self.to_dashboard()
        self.push_screen(page)

    def to_dashboard(self) -> None:
        while self.screen is not self.dashboard:
            self.pop_screen()

    def action_go_back(self) -> None:
        self.feed.wake()
        if isinstance(self.screen, Dashboard | Page) and not self.screen.back():
            self.action_live()

    def action_events(self) -> None:
        name = self.model.selection.partition(":")[2]
        kind = self.model.selection.partition(":")[0]
        about = name.partition("/")[0] if kind == "link" else name.rpartition("/")[2] if kind == "resource" else name
        self.model.about = None if self.model.about is not None or kind == "event" else about or None
        self.action_pane(4)

    def action_output(self) -> None:
        group, resource = self.model.selected_group(), self.model.selected_resource()
        if group is None:
            self.notify(format_message("tui-select-group"), markup=False)
        else:
            names = [resource] if resource else [one.name for one in group.resources]
            self.open(OutputPage(self.model, group.name, names))

    def action_servers(self) -> None:
        self.open(Servers(self.model))

    def action_links(self) -> None:
        self.open(Links(self.model))

    def action_fleet(self) -> None:
        self.open(Fleet(self.model, settings.place()))

    def action_settings(self) -> None:
        self.open(SettingsPage(self.model, settings.place()))

    def action_overrides(self) -> None:
        self.open(Overrides(self.model))

    def action_ran(self) -> None:
        self.open(RanPage(self.model))

    def action_what_if(self) -> None:
        node = self.model.selected_node()
        if node is not None:
            self.forecast(node.name)

    def forecast(self, node: str) -> None:
        self.open(WhatIf(self.model, node))

    def action_fold(self) -> None:
        group = self.model.selected_group()
        if group is not None:
            self.model.folds[group.name] = not self.model.folded(group.name)
            self.repaint()

    def action_alarm(self) -> None:
        self.open(AlarmsPage(self.model))

    def show_object(self, key: str) -> None:
        self.to_dashboard()
        kind = key.partition(":")[0]
        pane = 1 if kind in ("node", "link", "ping") else 2
        self.dashboard.focus_pane(pane)
        self.dashboard.tables["nodes" if pane == 1 else "groups"].select(key)

    def on_live_table_opened(self, message: Any) -> None:
        if not isinstance(self.screen, Dashboard) or not message.key:
            return
        self.model.selection = message.key
        if self.dashboard.roomy and not self.dashboard.zoomed:
            self.dashboard.focus_pane(3)
        else:
            self.open(ObjectPage(self.model, message.key))

    def action_help(self) -> None:
        columns = (Column("KEY", 5), Column("ALSO", 5), Column("DOES", 0))
        rows = []
        for key in keymap.KEYS:
            able = self.check_action(key.action.partition("(")[0], ())
            if able is not False:
                names = keymap.keys_of(key, self.model.keymap)
                tone = "text" if able else "muted"
                cells = (cell(names[0], "key"), cell(" ".join(names[1:]), "muted"), cell(_(key.help), tone))
                rows.append(Row(key.id, cells))
        hint = (
            (" Enter", "key"),
            (f" {_('runs the line')}", "muted"),
            ("   Esc", "key"),
            (f" {_('closes')}", "muted"),
        )

        async def chosen(key_id: str | None) -> None:
            if key_id:
                await self.run_action(f"app.{keymap.BY_ID[key_id].action}")

        self.push_screen(Choose(_("Keys"), columns, rows, self.model.glyphs, hint), chosen)

    def action_copy(self) -> None:
        copy(self, self.command_line())

    def command_line(self) -> str:
        """The hbctl line for what the selection's first key would do, as --dry-run; a row's text for the rest."""
        if isinstance(self.screen, Page) and not self.screen.STEERS:
            return self.screen.reading()
        kind, __, name = self.model.selection.partition(":")
        source = self.model.source
        hbctl = ["hbctl", "--host" if source.transport == "ssh" else "--socket", source.target]
        hbctl = hbctl if source.target else ["hbctl"]
        node, group = self.model.selected_node(), self.model.selected_group()
        if kind == "node" and node is not None:
            return shlex.join([*hbctl, "online" if node.state == "standby" else "standby", name, "--dry-run"])
        if kind in ("group", "resource") and group is not None:
            to = self._targets_for_move()
            what = ["move", group.name, to[0]] if to else ["stop", group.name]
            return shlex.join([*hbctl, "group", *what, "--dry-run"])
        screen = self.screen
        return screen.reading() if isinstance(screen, Dashboard | Page) else shlex.join([*hbctl, "status"])

    # --- the demo's keys ---

    def begin_demo(self, demo: Demo | None = None) -> None:
        self.demo = demo = demo or Demo()
        demo.changed, demo.ready = self.changed, self.demo_ready
        self.dashboard.demo = demo
        self.to_dashboard()
        self.repaint()
        self.run_worker(self.start_demo(demo), exit_on_error=False)

    async def start_demo(self, demo: Demo) -> None:
        await self.feed.disconnect("demo")
        await demo.start()

    def demo_ready(self, sockets: list[str]) -> None:
        self.go_to(sockets)

    def _demo(self, what: str) -> None:
        if self.demo is not None:
            self.run_worker(self.demo.do(what), group="demo", exit_on_error=False)

    def action_demo_power(self) -> None:
        self._demo("power")

    def action_demo_cut(self) -> None:
        self._demo("cut")

    def action_demo_oneway(self) -> None:
        self._demo("oneway")

    def action_demo_freeze(self) -> None:
        self._demo("freeze")

    def action_demo_ping(self) -> None:
        self._demo("ping")

    def action_demo_heal(self) -> None:
        self._demo("heal")

    # --- questions ---

    async def ask_host_key(self, question: UnknownHostKey) -> str:
        """Asked from a connection's own task, which is in no screen's context: the app's loop opens the question."""
        answer: asyncio.Future[str] = asyncio.get_running_loop().create_future()

        def answered(chosen: str | None) -> None:
            if not answer.done():
                answer.set_result(chosen or "abort")

        self.call_later(lambda: self.push_screen(HostKey(question), answered))
        return await answer


def run(
    targets: Sequence[str], liked: Settings, glyphs: Glyphs, *, demo: str, nodes: str, role: Role | None,
    no_color: bool, welcome: bool,
) -> int:  # fmt: skip
    """Until the user quits; the process's exit status. `demo`: the engine to show in a lab, "" for no lab. `nodes`: the
    names of its nodes, "" for the usual ones.
    """
    ours = (*COMMAND, "--nodes", nodes) if nodes else COMMAND
    lab = Demo(command=PACEMAKER if demo == "pacemaker" else ours) if demo else None
    app = HbApp(targets, glyphs=glyphs, demo=lab, role=role, no_color=no_color, welcome=welcome, liked=liked)
    app.run()
    return app.return_code or 0
