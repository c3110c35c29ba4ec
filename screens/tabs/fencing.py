"""The fencing tab: how each node is fenced, with actions to add, edit, test and remove fence devices."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import work

from hbcore.api.client.public import ApiClient, ControlError
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import fencing
from hbtui.views.detail import Lines
from hbtui.views.fencing import DeviceTest, FenceEntry
from hbtui.views.rows import Column, Row, ViewContext
from screens.actions import node as node_actions
from screens.base import BaseApp, UiAction
from screens.view_types import TableDetailView

if TYPE_CHECKING:
    from hbcore.api.requests.fence import FencingInfo

FENCE = ("fence",)
RETRY_INTERVAL_S = 5.0  # each query starts a process on the node


def get_tab(app: BaseApp) -> FencingTab:
    return app.get_view(FencingTab)


def find_add_blocker(app: BaseApp) -> str | None:
    return app.model.find_admin_blocker()


def find_device_blocker(app: BaseApp) -> str | None:
    entry = get_tab(app).selected_entry
    if (blocker := find_add_blocker(app)) is not None or entry is None:
        return blocker
    if not entry.agent:
        return format_message("tui-fencing-no-device", node=app.model.short_name(entry.node))
    return None if entry.info is not None else get_tab(app).error or format_message("tui-loading")


def find_edit_blocker(app: BaseApp) -> str | None:
    """A device has no name, so the only way to change one is to replace all devices of its node."""
    entry = get_tab(app).selected_entry
    if entry is not None and get_tab(app).list_other_devices(entry):
        return format_message("tui-fencing-several", node=app.model.short_name(entry.node))
    return find_device_blocker(app)


class FencingTab(TableDetailView):
    """The fence devices of all nodes.

    Attributes:
        info: The configured devices, or None if they are not known. They are reloaded when the configuration changes.
        tests: The latest test by node, or None while one is running.
    """

    ID = "fencing"
    POLL_INTERVAL_S = 0.5  # only compares digests, unless the configuration has changed
    ACTIONS = (
        UiAction("fencing.add", "a", "Add device", lambda app: get_tab(app).add_device(), "Add a fence device",
                 "configuration", mutates=True, requires="fence add", footer=1, blocker=find_add_blocker),
        UiAction("fencing.test", "T", "Test", lambda app: get_tab(app).test_devices(),
                 "Test the node's fence devices; nothing is powered off", "configuration", FENCE,
                 mutates=True, requires="fence test", footer=2, blocker=find_device_blocker),
        UiAction("fencing.edit", "e", "Edit", lambda app: get_tab(app).edit_device(), "Edit the fence device",
                 "configuration", FENCE, mutates=True, requires="fence add", footer=3, blocker=find_edit_blocker),
        UiAction("fencing.remove", "delete", "Remove", lambda app: get_tab(app).remove_device(),
                 "Remove the fence device", "configuration", FENCE,
                 mutates=True, requires="fence remove", footer=4, blocker=find_device_blocker),
        UiAction("fencing.fence", "F", "Fence", lambda app: node_actions.confirm_on_node("fence", app),
                 "Fence the node that is selected in the Fencing tab", "configuration", FENCE,
                 mutates=True, requires="node fence", footer=5, blocker=node_actions.find_fence_blocker),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-fencing-no-status", "")
        self.info: FencingInfo | None = None
        self.entries: list[FenceEntry] = []
        self.tests: dict[str, DeviceTest | None] = {}
        self._requested_for: object = None  # the value of `_identify_config` when `info` was requested
        self._failure: ControlError | None = None
        self._retry_at = 0.0

    def get_label(self) -> str:
        return _("Fencing")

    # -- Data ----------------------------------------------------------------------------------------------------------

    def _identify_config(self) -> object:
        """Return a value that changes with the cluster and with its loaded configuration."""
        source = self.model.live_source
        if (status := source.status) is None:
            return None
        digest = next((node.config_digest for node in status.nodes if node.name == status.node), "")
        return source.target, status.node, digest, status.local_settings

    async def fetch(self, client: ApiClient) -> None:
        from hbcore.api.requests.fence import ListFenceDevices  # not needed for the first screen

        if not self.model.live_source.supports("fence list"):
            return
        config = self._identify_config()
        if config != self._requested_for:
            self.info = None
            self.tests = {}
            self._requested_for = config
            self._failure = None
        if self.info is not None or config is None or find_add_blocker(self.app) is not None:
            return
        if self._failure is not None and self.model.clock() < self._retry_at:
            raise self._failure.with_traceback(None)
        try:
            self.info = await client.query(ListFenceDevices())
        except ControlError as error:
            self._failure, self._retry_at = error, self.model.clock() + RETRY_INTERVAL_S
            raise

    @property
    def selected_entry(self) -> FenceEntry | None:
        return next((entry for entry in self.entries if entry.key == self.selection), None)

    def list_other_devices(self, entry: FenceEntry) -> list[FenceEntry]:
        return [other for other in self.entries if other.node == entry.node and other.index != entry.index]

    # -- Painting ------------------------------------------------------------------------------------------------------

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return fencing.PACEMAKER_COLUMNS if self.model.is_pacemaker else fencing.build_columns(view.width)

    def build_rows(self, view: ViewContext) -> list[Row]:
        model = self.model
        status = self.model.status
        self.entries = []
        if status is None:
            return []
        if model.is_pacemaker:
            return fencing.build_pacemaker_rows(status, view)
        is_current = model.history_point is None and self._requested_for == self._identify_config()
        self.entries = fencing.list_entries(status, model.statuses_by_node(), self.info if is_current else None)
        return fencing.build_rows(status, self.entries, self.tests if is_current else {}, view)

    def build_detail(self, view: ViewContext) -> Lines:
        model = self.model
        entry = self.selected_entry
        self.detail_pane.set_title(format_message("tui-fencing-of", node=model.short_name(entry.node)) if entry else "")
        if entry is None:
            return fencing.render_pacemaker_detail(model.status) if model.is_pacemaker and model.status else []
        lines = fencing.render_detail(
            entry, self.tests.get(entry.node), view, has_others=bool(self.list_other_devices(entry))
        )
        errors = [finding.text for finding in self.info.findings if finding.severity == "error"] if self.info else []
        lines += [((error, "warn"),) for error in (*errors, self.error) if error]
        return [tuple((model.shorten_names(text), tone) for text, tone in line) for line in lines]

    def clipboard_text(self) -> str:
        return "hbctl status --wide" if self.model.is_pacemaker else "hbctl fence list"

    # -- Actions -------------------------------------------------------------------------------------------------------

    def on_live_table_opened(self) -> None:
        """Edit the selected device, or add one to a node that has none."""
        if (entry := self.selected_entry) is not None:
            action_id = "fencing.edit" if entry.agent else "fencing.add"
            self.app.perform(next(action for action in self.ACTIONS if action.id == action_id))

    def add_device(self) -> None:
        from screens.dialogs.fence_device import add_device

        if (entry := self.selected_entry) is not None:
            add_device(self.app, entry.node, [other.info for other in self.entries if other.info])

    def edit_device(self) -> None:
        from screens.dialogs.fence_device import edit_device

        if (entry := self.selected_entry) is not None and entry.info is not None:
            edit_device(self.app, entry.info)

    def remove_device(self) -> None:
        from hbcore.api.requests.fence import RemoveFenceDevice

        if (entry := self.selected_entry) is None or (device := entry.info) is None:
            return
        # Name only what distinguishes it from the node's other devices: `params` also has defaults that the file omits.
        siblings = [other.info for other in self.list_other_devices(entry) if other.info and other.agent == entry.agent]
        params = {
            name: value.encode()
            for name, value in device.params.items()
            if name != "timeout" and any(sibling.params.get(name) != value for sibling in siblings)
        }
        title = format_message("tui-fencing-remove", agent=device.agent, node=self.model.short_name(device.node))
        self.app.confirm(RemoveFenceDevice(node=device.node, agent=device.agent, params=params), title)

    def test_devices(self) -> None:
        entry = self.selected_entry
        if entry is not None and (entry.node not in self.tests or self.tests[entry.node] is not None):
            self.tests[entry.node] = None
            self.run_test(entry.node, self.tests)
            self.paint()

    @work(group="fence-test")
    async def run_test(self, node: str, tests: dict[str, DeviceTest | None]) -> None:
        """Test a node's devices and store the result in `tests`, which is discarded if the configuration changes."""
        from hbcore.api.requests.fence import CheckFenceDevices

        model = self.model
        try:
            checks = await model.get_client(model.source.target).query(CheckFenceDevices(node=node))
            tests[node] = DeviceTest(checks, model.clock())
            passed, text = fencing.summarize_test(checks)
        except ControlError as error:
            del tests[node]
            passed, text = False, str(error)
        text = text if passed else format_message("tui-fencing-test-failed", node=node, reason=text)
        self.app.notify(model.shorten_names(text), severity="information" if passed else "error")
        self.paint()
