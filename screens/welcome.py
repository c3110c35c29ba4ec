"""The screen that covers the dashboard while the targets have no cluster to show. The app opens and closes it."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from functools import partial
from typing import Literal

from msgspec import Struct
from textual import events, getters, on, work
from textual.app import ComposeResult
from textual.containers import Container, VerticalGroup
from textual.content import Content
from textual.screen import ModalScreen
from textual.widgets import OptionList, Static

from hbcore import __version__
from hbcore.api.client.public import SUDO_PREFIX, ControlError, connect, get_config_dir, parse_target
from hbcore.api.requests.host import DescribeNode
from hbcore.api.requests.provision import SurveyHost
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width
from hbtui import settings
from hbtui.data.store import DENIED_CODES, StatusSource
from hbtui.state.model import TOOL_NAME
from hbtui.terminal.job_control import RESTART_WITH_SUDO
from hbtui.views.glyphs import Tone
from hbtui.widgets.bar import build_content
from hbtui.widgets.key_line import KeyHint, KeyLine
from screens.actions import setup
from screens.base import BaseApp, UiAction

HostState = Literal["checking", "none", "stopped", "denied", "unknown"]

MAX_SAVED_SHOWN = 9  # each has a digit as its key; the connection form offers all
LOGO = """\
█    █     ▄       ▀
█▀▀▄ █▀▀▄ ▀█▀ █  █ █
█  █ █▄▄▀  ▀▄ ▀▄▄█ █"""
ASCII_LOGO = """\
|_  |_  _|_     o
| | |_)  |_ |_| |"""
STATE_TONES: dict[HostState, Tone] = {"stopped": "warn", "denied": "warn", "unknown": "warn"}


def has_local_configuration() -> bool:
    return os.path.exists(get_config_dir() / "ha.cf")


class WelcomeChoice(Struct, frozen=True):
    key: str
    label: str
    description: str
    run: Callable[[], object]


class WelcomeScreen(ModalScreen[None]):
    """Why there is no cluster, and what the user can do about it.

    Attributes:
        state: What the first target's host has.
        choices: The entries of the menu.
    """

    DEFAULT_CSS = """
    WelcomeScreen {
        &, &:ansi { background: $background; }
        #welcome-body { align: center middle; }
        #welcome { width: 74; max-width: 100%; max-height: 100%; }
        #welcome Static { text-align: center; }
        #welcome-logo { color: $primary; }
        #welcome-about { color: $foreground 60%; padding: 1 0; }
        #welcome-state { min-height: 2; }
        OptionList, OptionList:focus {
            height: auto; max-height: 11; margin-top: 1; padding: 0; border: none;
            background: $background; background-tint: transparent;
            scrollbar-size-vertical: 1; scrollbar-background: $background;
            text-wrap: nowrap; text-overflow: clip;
        }
        OptionList:focus > .option-list--option-highlighted {
            color: $foreground; background: $primary 25%; text-style: none;
        }
        KeyLine { dock: bottom; padding: 0 1; background: $panel; }
    }
    """

    app = getters.app(BaseApp)

    def __init__(self) -> None:
        super().__init__()
        self.state: HostState = "checking"
        self.choices: list[WelcomeChoice] = []
        self._is_root = False  # on that host
        self.state_line = Static(markup=False, id="welcome-state")
        self.menu = OptionList()

    @property
    def source(self) -> StatusSource:
        return next(iter(self.app.model.store.sources.values()))

    def compose(self) -> ComposeResult:
        with Container(id="welcome-body"), VerticalGroup(id="welcome"):
            yield Static(ASCII_LOGO if self.app.model.glyphs.ascii else LOGO, markup=False, id="welcome-logo")
            yield Static(format_message("tui-welcome-about", version=__version__), markup=False, id="welcome-about")
            yield self.state_line
            yield self.menu
        yield KeyLine(KeyHint("Enter", _("Select"), self.menu.action_select), KeyHint("q", _("Quit"), self.app.exit))

    def on_mount(self) -> None:
        self.set_class(self.app.model.glyphs.ascii, "-ascii")
        self.show_state("checking")

    def on_screen_resume(self) -> None:
        self.inspect_host()

    @work(exclusive=True)
    async def inspect_host(self) -> None:
        """Find out whether the host has a configuration. Over SSH, hbctl can tell without a daemon."""
        source = self.source
        self._is_root = source.transport != "ssh" and os.geteuid() == 0
        if source.error_code in DENIED_CODES:
            self.show_state("denied")
        elif source.transport != "ssh":
            self.show_state("stopped" if has_local_configuration() else "none")
        else:
            prompt = self.app.prompt_host_key
            try:
                async with connect(source.target, tool=TOOL_NAME, host_key_prompt=prompt, direct=True) as client:
                    self._is_root = (await client.query(SurveyHost())).is_root
                    self.show_state("stopped" if (await client.query(DescribeNode())).nodes else "none")
            except ControlError as error:
                self.show_state("denied" if error.code in DENIED_CODES else "unknown", error.text)

    def follow_connection(self) -> None:
        """Called when the connection has changed. The first attempt may end only after this screen has opened."""
        if self.is_current and self.source.error_code in DENIED_CODES and self.state != "denied":
            self.inspect_host()

    def show_state(self, state: HostState, error: str = "") -> None:
        selected = self.menu.highlighted if state == self.state else 0
        self.state, self.choices = state, list(self.list_choices(state))
        host = parse_target(self.source.target).host or format_message("tui-welcome-this-host")
        text = format_message(f"tui-welcome-{state}", host=host, error=error)
        self.state_line.update(build_content(((text, STATE_TONES.get(state, "text")),), self.app.current_theme.ansi))
        self.menu.set_options(self.render_choice(choice, is_selected=False) for choice in self.choices)
        self.menu.highlighted = selected or 0
        self.mark_selection()

    def list_choices(self, state: HostState) -> Iterator[WelcomeChoice]:
        app = self.app
        target = self.source.target
        if state == "stopped" and self._is_root and not setup.find_viewer_blocker(app):
            start = partial(setup.start_daemon, app, target)
            yield WelcomeChoice("s", _("Start hbcored"), _("Check this node, and start it"), start)
        if state in ("stopped", "denied") and not self._is_root:
            yield WelcomeChoice("u", _("Use sudo"), _("Try again with root privileges"), self.retry_with_sudo)
        clusters = list(settings.load(settings.default_path()).clusters.items())
        for number, (name, targets) in enumerate(clusters[:MAX_SAVED_SHOWN], 1):
            yield WelcomeChoice(str(number), name[:24], " ".join(targets), partial(setup.connect, app, name))
        actions: dict[str, UiAction] = {"c": setup.CONNECT, "n": setup.CREATE, "i": setup.IMPORT, "d": setup.DEMO}
        for key, action in actions.items():
            if action.is_offered(app):
                yield WelcomeChoice(key, _(action.label), _(action.help), partial(app.perform, action))

    def retry_with_sudo(self) -> None:
        if self.source.transport == "ssh":
            targets = self.app.model.store.sources
            self.app.switch_cluster([SUDO_PREFIX + target.removeprefix(SUDO_PREFIX) for target in targets])
        else:
            self.app.exit(return_code=RESTART_WITH_SUDO)  # sudo may need the terminal for a password

    def render_choice(self, choice: WelcomeChoice, *, is_selected: bool) -> Content:
        gap = " " * (max(display_width(other.label) for other in self.choices) + 3 - display_width(choice.label))
        marker = ("   > " if is_selected else "     ", "title")
        description = (choice.description, "text" if is_selected else "muted")
        runs = (marker, (f"{choice.key}  ", "key"), (choice.label + gap, "strong"), description)
        return build_content(runs, self.app.current_theme.ansi)

    @on(OptionList.OptionHighlighted)
    def mark_selection(self) -> None:
        for index, choice in enumerate(self.choices):
            prompt = self.render_choice(choice, is_selected=index == self.menu.highlighted)
            self.menu.replace_option_prompt_at_index(index, prompt)

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        self.choices[event.option_index].run()

    def on_key(self, event: events.Key) -> None:
        commands: dict[str, Callable[[], object]] = {"j": self.menu.action_cursor_down, "k": self.menu.action_cursor_up}
        commands |= {"q": self.app.exit, **{choice.key: choice.run for choice in self.choices}}
        if event.key in commands:
            event.stop()
            commands[event.key]()
