"""The real servers behind the load balancers: a full screen, and keys to drain, add and remove one.

Owns the curves of open connections. Invariant: a key that changes something opens the review of that change.
Must not know how nodes are reached.
"""

from __future__ import annotations

import time

from msgspec.structs import replace
from textual.binding import Binding
from textual.widgets import Input

from hbcore.api.client.public import ApiClient
from hbcore.api.schema import LvsDirector, LvsServer, LvsService
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views import real_servers
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.views.sparkline import SampleSeries
from screens.base import FieldPage, TablePage
from screens.dialogs.review_change import Change


class Servers(FieldPage, TablePage):
    FIELD = "tui-lvs-new"
    REFRESH_S = 2.0
    CHANGING = ("drain", "add", "remove")
    BINDINGS = [
        Binding("d", "drain", "Drain, or put back", id="server.drain"),
        Binding("a", "add", "Add", id="server.add"),
        Binding("delete", "remove", "Remove", id="server.remove"),
    ]

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-lvs-title"), "tui-lvs-asking")
        self.directors: list[LvsDirector] = []
        self.curves: dict[str, SampleSeries] = {}

    async def ask(self, client: ApiClient) -> None:
        found = await client.get_directors()
        self.directors = [replace(one, node=self.model.short_name(one.node)) for one in found]
        self.empty = "lvs-none"
        now = self.model.clock()
        open_ = {
            real_servers.server_key(service, server): server.connections
            for one in real_servers.primary_directors(self.directors)
            for service in one.services
            for server in service.servers
        }
        self.curves = {key: self.curves.get(key, SampleSeries()) for key in open_}
        for key, count in open_.items():
            self.curves[key].add(now, count)

    def columns(self, view: ViewContext) -> tuple[Column, ...]:
        return real_servers.build_columns(view.width)

    def rows(self, view: ViewContext) -> list[Row]:
        now = self.model.status.at + view.lag if self.model.status else time.time()
        return real_servers.build_rows([] if self.trouble else self.directors, view, self.curves, now)

    # --- acting ---

    @property
    def chosen(self) -> tuple[LvsService, LvsServer] | None:
        """What is under the cursor."""
        return next(
            (
                (service, server)
                for one in real_servers.primary_directors(self.directors)
                for service in one.services
                for server in service.servers
                if real_servers.server_key(service, server) == self.table.cursor_key
            ),
            None,
        )

    def review(self, act: str, server: str, service: LvsService, name: str = "") -> None:
        title = format_message(f"tui-lvs-{act}", server=server, service=service.place)
        words = ["lvs", act, server, "--service", service.name or service.place]
        self.app.push_screen(Change(self.model, title, words, name))

    def action_drain(self) -> None:
        if self.chosen is not None:
            service, server = self.chosen
            self.review("restore" if server.weight == 0 else "drain", server.name or server.place, service)

    def action_remove(self) -> None:
        if self.chosen is not None:
            service, server = self.chosen
            self.review("remove", server.name or server.place, service, server.place)

    def action_add(self) -> None:
        if self.chosen is not None:
            self.open_field()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self.close_field()
        if self.chosen is not None and event.value.strip():
            self.review("add", event.value.strip(), self.chosen[0])

    def reading(self) -> str:
        return " ".join(["hbctl", "lvs", "status"])
