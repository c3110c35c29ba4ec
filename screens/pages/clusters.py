"""The overview of saved clusters. Enter switches to a cluster, `a` adds one and Delete removes one from the list.

While the page is open, it keeps a read-only connection (viewer role) to each of the other clusters. It does not prompt
for unknown SSH host keys; that happens when the user switches to the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace
from textual.widgets import Input

from hbcore.api.client.public import ControlError, parse_target
from hbcore.messages import format_message
from hbtui import settings
from hbtui.state.feed import StatusFeed
from hbtui.state.model import AppModel
from hbtui.views import clusters
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.live_table import LiveTable
from screens.base import BaseApp, UiAction
from screens.view_types import InputView, TableView


def _find_unsaved_blocker(app: BaseApp) -> str | None:
    return None if app.get_view(ClustersPage).selected_cluster else format_message("tui-clusters-unsaved")


class ClustersPage(InputView, TableView):
    PLACEHOLDER_CODE, MAX_INPUT_LENGTH = "tui-clusters-add", 300
    ACTIONS = (
        UiAction("clusters.switch", "enter", "Switch", lambda app: app.get_view(ClustersPage).switch_to_selected(),
                 "Show the selected cluster", "session", ("cluster",), footer=1),
        UiAction("clusters.add", "a", "Add", lambda app: app.get_view(ClustersPage).open_input(),
                 "Save a cluster under a name", "session", footer=2),
        UiAction("clusters.edit", "e", "Edit", lambda app: app.get_view(ClustersPage).edit_selected(),
                 "Change the name or the nodes of the saved cluster", "session", ("cluster",), footer=3,
                 blocker=_find_unsaved_blocker),
        UiAction("clusters.remove", "delete", "Remove", lambda app: app.get_view(ClustersPage).remove_selected(),
                 "Remove the cluster from this list; the cluster itself is not changed", "session", ("cluster",),
                 footer=4, blocker=_find_unsaved_blocker),
    )  # fmt: skip

    def __init__(self, model: AppModel, path: Path) -> None:
        super().__init__(model, format_message("tui-clusters"), "tui-clusters-empty")
        self.path = path
        self.clusters: dict[str, list[str]] = {}
        self.feeds: dict[tuple[str, ...], tuple[AppModel, StatusFeed]] = {}  # by targets
        self._edited = ""  # the saved cluster for which the input field is open

    def on_mount(self) -> None:
        self.load_clusters()

    async def on_unmount(self) -> None:
        await asyncio.gather(*(feed.close() for _, feed in self.feeds.values()))

    @property
    def current_targets(self) -> list[str]:
        """The connection targets of the cluster that the TUI is showing."""
        return self.model.targets

    def load_clusters(self) -> None:
        """Load the saved clusters from the settings file, and keep a feed for exactly those that are not displayed."""
        self.clusters = settings.load(self.path).clusters
        self.app.watch_saved_clusters(self.clusters)
        wanted = {tuple(targets) for targets in self.clusters.values() if targets != self.current_targets}
        for targets in self.feeds.keys() - wanted:
            self.app.run_worker(self.feeds.pop(targets)[1].close(), exit_on_error=False)
        for targets in wanted - self.feeds.keys():
            model = AppModel(clock=self.model.clock)
            feed = StatusFeed(model, self.paint, role="viewer", discover=False)
            try:
                feed.set_targets(targets)
            except ControlError as error:
                model.store.add_source(targets[0]).reason = str(error)
            feed.start()
            self.feeds[targets] = model, feed

    # -- Content -------------------------------------------------------------------------------------------------------

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return clusters.COLUMNS

    def build_rows(self, view: ViewContext) -> list[Row]:
        rows = []
        for name, targets in self.clusters.items():
            model = self.get_model(name)
            is_current = targets == self.current_targets
            rows.append(clusters.build_row(name, model.live_source, model.live_incidents, is_current, view))
        if self.current_targets not in self.clusters.values():
            name = self.model.status.display_name if self.model.status else format_message("tui-clusters-current")
            row = clusters.build_row(name, self.model.live_source, self.model.live_incidents, True, view)
            rows.insert(0, replace(row, key="cluster:"))  # a saved cluster may have the same name
        return rows

    def get_model(self, name: str) -> AppModel:
        targets = tuple(self.clusters[name])
        return self.feeds[targets][0] if targets in self.feeds else self.model

    # -- Switching, adding and removing --------------------------------------------------------------------------------

    @property
    def selected_cluster(self) -> str:
        """The name of the cluster under the cursor, or "" if it is not a saved cluster."""
        name = self.table.cursor_key.partition(":")[2]
        return name if name in self.clusters else ""

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        message.stop()
        self.switch_to_selected()

    def switch_to_selected(self) -> None:
        if self.selected_cluster and self.clusters[self.selected_cluster] != self.current_targets:
            self.app.switch_cluster(self.clusters[self.selected_cluster])
        else:
            self.app.close_page()

    def open_input(self) -> None:
        self._edited = ""
        super().open_input()

    def edit_selected(self) -> None:
        self.open_input()
        self._edited = self.selected_cluster
        self.input.value = " ".join([self._edited, *self.clusters[self._edited]]).rstrip()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Save the cluster. The field stays open if a target is invalid."""
        event.stop()
        name, *targets = event.value.split() or [""]
        try:
            for target in targets:
                parse_target(target)
        except ControlError as error:
            self.notify(str(error), severity="warning")
            return
        self.close_input()
        if name:
            self.save_cluster(name, targets or self.clusters.get(self._edited) or self.current_targets)
            if self._edited not in ("", name) and name in self.clusters:
                self.save_cluster(self._edited, [])

    def remove_selected(self) -> None:
        self.save_cluster(self.selected_cluster, [])

    def save_cluster(self, name: str, targets: Sequence[str]) -> None:
        """Save a cluster's targets in the settings file, or remove the cluster if `targets` is empty."""
        try:
            settings.save(self.path, ["cluster", name], targets)
        except OSError as error:
            self.notify(str(error), severity="warning")
        self.load_clusters()
        self.paint()
