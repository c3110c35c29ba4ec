"""The contracts between the app and the screens: actions, views, and the services of the app."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, ClassVar, Literal, TypeVar

from msgspec import Struct
from textual import getters, work
from textual.containers import Vertical

from hbcore.api.client.public import ApiClient, ConnectionTarget, ControlError, UnknownHostKey
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Role
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.keymap import format_keys
from hbtui.state.command_log import CommandLogEntry
from hbtui.state.model import AppModel
from hbtui.state.other_clusters import OtherClusters
from hbtui.state.outlook import Outlook
from hbtui.terminal.typeahead import TypeaheadApp
from hbtui.widgets.line_view import LineView

if TYPE_CHECKING:
    from hbtui.demo import Demo
    from hbtui.settings import TuiSettings

ViewT = TypeVar("ViewT", bound="View")
HelpSection = Literal[
    "nodes", "groups", "cluster", "configuration", "commands", "navigation", "history", "session", "demo"
]


class UiAction(Struct, frozen=True):
    """Something that the user can do. Keys, the footer, the action menu, the help and the palette all derive from it.

    Several actions may have the same key. The first one that is offered runs, and those of views come first.

    These keys are not used as defaults, because tmux, screen, vim or an input method intercepts them: Ctrl+A, B, D, J,
    K, H, L, S and Space, Alt+letter, F10 and F11.

    Attributes:
        id: The stable ID by which the settings file remaps its keys.
        keys: The default keys, as comma-separated Textual key names; "" for none.
        label: The short label for the footer and the action menu.
        run: Performs the action.
        help: The description in the help and the palette.
        section: The heading under which the help lists it.
        kinds: The kinds of selected row to which it applies, such as "node"; empty if it needs no selection.
        mutates: Whether it changes the cluster. It is then disabled for a viewer, in history and while disconnected.
        requires: Its hbctl command, or a query (see `StatusSource.supports`). It is hidden if the backend lacks that.
            An action that `mutates` must name its command.
        footer: Its position in the footer; 0 omits it there.
        when: Returns whether it is offered now, for example to show either "Standby" or "Online".
        blocker: Returns the reason why it is disabled now, or None if it is enabled.
        suggested: Returns whether the footer shows it now. By default it does whenever the action is enabled.
        live_label: Returns a translated label that replaces `label`, if that depends on the state.
    """

    id: str
    keys: str
    label: str
    run: Callable[[BaseApp], object]
    help: str
    section: HelpSection
    kinds: tuple[str, ...] = ()
    mutates: bool = False
    requires: str = ""
    footer: int = 0
    when: Callable[[BaseApp], bool] | None = None
    blocker: Callable[[BaseApp], str | None] | None = None
    suggested: Callable[[BaseApp], bool] | None = None
    live_label: Callable[[BaseApp], str] | None = None

    def format_label(self, app: BaseApp) -> str:
        return _(self.label) if self.live_label is None else self.live_label(app)

    def format_key(self, app: BaseApp) -> str:
        """Return the display name of the primary key after remapping, or "" if there is none."""
        return next(iter(format_keys(self.id, self.keys, app.model.keymap)), "")

    def is_in_footer(self, app: BaseApp) -> bool:
        """True if the footer shows this offered action now."""
        return bool(self.footer) and (self.suggested is None or self.suggested(app)) and self.find_blocker(app) is None

    def is_offered(self, app: BaseApp) -> bool:
        """True if the action applies to the backend and the current selection, even if it is disabled."""
        return app.model.live_source.supports(self.requires) and self.applies_to_selection(app)

    def applies_to_selection(self, app: BaseApp) -> bool:
        is_selected = not self.kinds or app.model.selection.partition(":")[0] in self.kinds
        return is_selected and (self.when is None or self.when(app))

    def find_blocker(self, app: BaseApp) -> str | None:
        """Return the reason why an offered action is disabled now, or None if it is enabled."""
        if self.mutates and (code := app.model.read_only_reason()) is not None:
            return format_message(code)
        return self.blocker(app) if self.blocker is not None else None


class BaseApp(TypeaheadApp):
    """The services that the app provides to actions, views and dialogs. `screens.app.HbApp` implements them.

    Attributes:
        model: The cluster's state and the selection.
        outlook: The forecasts and the groups' recent past.
        demo: The running demo, if any.
        requested_role: The lower role that the user asked for on the command line, if any.
        all_actions: Every action, including those of views that are not open.
        settings: The user's settings that are in effect.
    """

    model: AppModel
    outlook: Outlook
    other_clusters: OtherClusters
    demo: Demo | None
    requested_role: Role | None
    all_actions: Sequence[UiAction]
    settings: TuiSettings

    @property
    def view(self) -> View:
        """The tab or page that the dashboard shows."""
        raise NotImplementedError

    @property
    def shown_demo(self) -> Demo | None:
        """The demo, unless there is none or the user has switched to another cluster."""
        demo = self.demo
        model = self.model
        if demo is None or not demo.booted or model.source.transport == "demo":
            return demo
        return demo if any(socket in model.store.sources for socket in demo.sockets) else None

    def get_view(self, view_type: type[ViewT]) -> ViewT:
        """Return the current view, for use by one of its own actions."""
        assert isinstance(self.view, view_type), "a view's actions are offered only while it is shown"
        return self.view

    def list_offered_actions(self) -> list[UiAction]:
        """Return the actions that apply to the current view and selection, in order of precedence."""
        raise NotImplementedError

    def find_view(self, action: UiAction) -> type[View] | None:
        """Return the class of the view that declares an action, or None for a global action."""
        raise NotImplementedError

    def perform(self, action: UiAction, selection: str | None = None) -> None:
        """Run an action, or notify the user why it is disabled.

        `selection` is the row for which the user chose the action. If that row has vanished, the cursor is on another.
        """
        raise NotImplementedError

    def get_action(self, action_id: str) -> UiAction:
        """Return the member of `all_actions` that has this ID."""
        return next(action for action in self.all_actions if action.id == action_id)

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
        """Preview a command or a configuration change, and apply it if the user confirms it.

        Args:
            command: What to apply.
            title: The dialog's title. An `Action` has a default one.
            confirm_name: A name that the user must type first. The plan of an `Action` may require one by itself.
            warning: What the user should know besides the preview, such as a test that has failed.
            target: The connection to send it through; by default, that of `AppModel.select_target`.
            on_close: Called when the dialog closes, with True if the cluster has accepted the command.
            undoes: The log entry of the command that this one undoes.
        """
        raise NotImplementedError

    def show_outcome(self, text: str, tone: str, timeout_s: float, *, offers_undo: bool) -> None:
        """Show how a command has ended in the message row. Only a failure also appears below an open dialog."""
        raise NotImplementedError

    def show_tab(self, view_id: str) -> None:
        """Close all dialogs and pages, and show the tab with this `View.ID`."""
        raise NotImplementedError

    def open_page(self, page: View) -> None:
        """Close all dialogs, and cover the current tab with a page."""
        raise NotImplementedError

    def close_page(self) -> None:
        """Return from the page to the current tab."""
        raise NotImplementedError

    def show_object(self, key: str) -> None:
        """Show the overview, and select the row with this key."""
        raise NotImplementedError

    def show_history(self, at: float) -> None:
        """Show the overview with the cluster as it was at Unix time `at`."""
        raise NotImplementedError

    def step_history(self, direction: int, *, problems_only: bool = False) -> None:
        """Show the cluster as it was at the previous (`direction` -1) or next (1) recorded event.

        With `problems_only`, events other than warnings and errors are skipped. Stepping forward from the last event
        returns to the present.
        """
        raise NotImplementedError

    def leave_history(self) -> None:
        """Return to the present."""
        raise NotImplementedError

    def repaint(self) -> None:
        """Update the screen from the model."""
        raise NotImplementedError

    def switch_cluster(self, targets: Sequence[str], *, then: str = "") -> None:
        """Connect to another cluster in the background, canceling any switch that is still in progress.

        The action with the ID `then` runs when the first status arrives, unless the user is busy with something else.
        """
        raise NotImplementedError

    def watch_saved_clusters(self, clusters: dict[str, list[str]]) -> None:
        """Adopt this list of saved clusters, and watch the health of those that are not displayed."""
        raise NotImplementedError

    def reconnect_now(self, *, refused_too: bool = False) -> None:
        """Retry lost connections without waiting for their backoff. See `StatusFeed.reconnect_now`."""
        raise NotImplementedError

    def find_ssh_route(self, node: str) -> ConnectionTarget | None:
        """Return the SSH target for a login to a node, or None if its name is not a host name."""
        raise NotImplementedError

    def action_suspend(self) -> None:
        """Suspend the TUI and return to the shell, if there is one."""
        raise NotImplementedError

    async def prompt_host_key(self, host_key: UnknownHostKey) -> str:
        """Ask whether to trust an unknown SSH host key. This is a `HostKeyPrompt`."""
        raise NotImplementedError

    def launch_demo(self) -> None:
        """Start the demo and connect to it."""
        raise NotImplementedError

    def reload_settings(self) -> TuiSettings:
        """Read and apply the user's settings file."""
        raise NotImplementedError


class View(Vertical):
    """The content of a tab or page. Only the visible view is painted and polls.

    A view paints itself from the model in `update_content`. To show data that is not part of the cluster status, it
    implements `fetch` and sets `POLL_INTERVAL_S`.

    Attributes:
        ID: The name of a tab, for `BaseApp.show_tab`.
        REQUIRES: The backend capability without which the tab is hidden.
        ACTIONS: The actions that are offered only while this view is shown.
        FILTERABLE: Whether the view applies `ViewContext.row_filter`, so that the filter key is offered.
        FILTER_HINT_CODE: The code of the message in the empty filter, if the view has a syntax of its own.
        EXPLAINS_INCIDENTS: Whether the view shows the impact and next action itself, so that the headline need not.
        POLL_INTERVAL_S: The delay between the end of one `fetch` and the start of the next; 0 disables polling.
    """

    ID: ClassVar[str] = ""
    REQUIRES: ClassVar[str] = ""
    ACTIONS: ClassVar[tuple[UiAction, ...]] = ()
    FILTERABLE: ClassVar[bool] = False
    FILTER_HINT_CODE: ClassVar[str] = ""
    EXPLAINS_INCIDENTS: ClassVar[bool] = False
    POLL_INTERVAL_S: ClassVar[float] = 0.0

    app = getters.app(BaseApp)

    def __init__(self, model: AppModel) -> None:
        super().__init__()
        self.model = model
        self.error = ""  # the error of the last fetch, or ""

    def get_label(self) -> str:
        """Return the translated label of a tab. It is called before the tab is mounted, too."""
        raise NotImplementedError

    @property
    def is_relevant(self) -> bool:
        """False if the cluster has nothing for this tab to show, which hides it."""
        return True

    @property
    def selection(self) -> str:
        """The key ("kind:name") of the row to which actions apply, or ""."""
        return ""

    def activate(self) -> None:
        """Take the focus and start polling. Called whenever the view becomes visible."""
        self.take_focus()
        if self.POLL_INTERVAL_S:
            self.start_polling()

    def take_focus(self) -> None:
        self.query(LineView).first().focus()

    def deactivate(self) -> None:
        self.workers.cancel_group(self, "poll")

    @work(exclusive=True, group="poll", exit_on_error=False)
    async def start_polling(self) -> None:
        """Call `fetch` and repaint in a loop. Calling this again restarts the loop with an immediate fetch."""
        while True:
            try:
                await self.fetch(self.model.get_client(self.model.source.target))
                self.error = ""
            except ControlError as error:
                self.error = str(error)
            self.app.repaint()
            await asyncio.sleep(self.POLL_INTERVAL_S)

    async def fetch(self, client: ApiClient) -> None:
        """Load the view's data that is not part of the status. A `ControlError` is stored in `error`."""

    def on_resize(self) -> None:
        self.call_after_refresh(self.paint)

    def paint(self) -> None:
        """Update the content, and mark it as stale if the status is out of date."""
        if self.is_mounted and self.display:
            self.update_content()
            stale = self.model.status is not None and self.model.stale
            for pane in self.walk_children(LineView):
                pane.set_stale(stale)

    def update_content(self) -> None:
        raise NotImplementedError

    def describe_empty(self, code: str) -> str:
        """Return the text for a table without rows: the message `code`, unless the row filter is the cause."""
        text = self.model.filter_text
        return format_message("tui-no-matches", filter=text) if text.strip() else format_message(code)

    def go_back(self) -> bool:
        """Handle Esc within the view, such as by clearing a filter. Return False if there is nothing to do."""
        return False

    def clipboard_text(self) -> str:
        """Return the text that the copy key puts on the clipboard."""
        raise NotImplementedError
