"""The overview of saved clusters. Enter switches to a cluster, `a` adds one and Delete removes one from the list.

While the page is open, it keeps a read-only connection (viewer role) to each of the other clusters. It does not prompt
for unknown SSH host keys; that happens when the user switches to the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path

from textual.binding import Binding
from textual.widgets import Input

from hbcore.api.client.public import ControlError
from hbcore.messages import format_message
from hbtui import settings
from hbtui.data.store import StatusSource
from hbtui.state.feed import StatusFeed
from hbtui.state.model import AppModel
from hbtui.views import clusters
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.live_table import LiveTable
from screens.view_types import InputView, TableView


class ClustersPage(InputView, TableView):
    PLACEHOLDER_CODE, MAX_INPUT_LENGTH = "tui-clusters-add", 300
    BINDINGS = [
        Binding("a", "add", "Add", id="clusters.add"),
        Binding("delete", "forget", "Remove", id="clusters.remove"),
    ]

    def __init__(self, model: AppModel, path: Path) -> None:
        super().__init__(model, format_message("tui-clusters"), "tui-clusters-empty")
        self.path = path
        self.clusters: dict[str, list[str]] = {}
        self.feeds: dict[str, tuple[AppModel, StatusFeed]] = {}

    def on_mount(self) -> None:
        self.load_clusters()

    async def on_unmount(self) -> None:
        await asyncio.gather(*(feed.close() for _, feed in self.feeds.values()))

    @property
    def current_targets(self) -> list[str]:
        """The connection targets of the cluster that the TUI is showing."""
        return list(self.model.store.sources)

    def load_clusters(self) -> None:
        """Load the saved clusters from the settings file and connect to any new ones."""
        self.clusters = settings.load(self.path).clusters
        for name, targets in self.clusters.items():
            if name not in self.feeds and targets != self.current_targets:
                model = AppModel(clock=self.model.clock)
                feed = StatusFeed(model, self.paint, role="viewer")
                try:
                    feed.set_targets(targets)
                except ControlError as error:
                    model.store.add_source(targets[0]).reason = str(error)
                feed.start()
                self.feeds[name] = model, feed

    # -- Content -------------------------------------------------------------------------------------------------------

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return clusters.COLUMNS

    def build_rows(self, view: ViewContext) -> list[Row]:
        rows = [
            clusters.build_row(name, self.get_source(name), targets == self.current_targets, view)
            for name, targets in self.clusters.items()
        ]
        if self.current_targets not in self.clusters.values():
            name = self.model.status.cluster if self.model.status else format_message("tui-clusters-current")
            rows.insert(0, clusters.build_row(name, self.model.source, True, view))
        return rows

    def get_source(self, name: str) -> StatusSource:
        return self.feeds[name][0].source if name in self.feeds else self.model.source

    # -- Switching, adding and removing --------------------------------------------------------------------------------

    @property
    def selected_cluster(self) -> str:
        """The name of the cluster under the cursor, or "" if it is not a saved cluster."""
        name = self.table.cursor_key.partition(":")[2]
        return name if name in self.clusters else ""

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        if self.selected_cluster and self.clusters[self.selected_cluster] != self.current_targets:
            self.app.switch_cluster(self.clusters[self.selected_cluster])
        else:
            self.app.close_page()

    def action_add(self) -> None:
        self.open_input()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        name, *targets = event.value.split() or [""]
        self.close_input()
        if name:
            self.save_cluster(name, targets or self.current_targets)

    def action_forget(self) -> None:
        if self.selected_cluster:
            self.save_cluster(self.selected_cluster, [])

    def save_cluster(self, name: str, targets: Sequence[str]) -> None:
        """Save a cluster's targets in the settings file, or remove the cluster if `targets` is empty."""
        try:
            settings.save(self.path, ["cluster", name], targets)
        except OSError as error:
            self.notify(str(error), severity="warning", markup=False)
        self.load_clusters()
        self.paint()
