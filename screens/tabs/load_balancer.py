"""The page that lists the load balancers' real servers, with keys to drain, add and remove them.

It samples each server's open connections for a sparkline. Every change opens the review dialog first.
"""

from __future__ import annotations

import time

from msgspec.structs import replace
from textual.binding import Binding
from textual.widgets import Input

from hbcore.api.client.public import ApiClient
from hbcore.api.requests.load_balancer import AddServer, DrainServer, RemoveServer, RestoreServer
from hbcore.api.schema import LvsDirector, LvsServer, LvsService
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.latency_history import SampleSeries
from hbtui.state.model import AppModel
from hbtui.views import real_servers
from hbtui.views.rows import Column, Row, ViewContext
from screens.view_types import InputView, TableView

_REQUESTS: dict[str, type[AddServer | DrainServer | RemoveServer | RestoreServer]] = {
    "add": AddServer,
    "drain": DrainServer,
    "remove": RemoveServer,
    "restore": RestoreServer,
}


class LoadBalancerTab(InputView, TableView):
    ID = "load-balancer"
    REQUIRES = "directors"
    PLACEHOLDER_CODE = "tui-lvs-new"
    POLL_INTERVAL_S = 2.0
    BINDINGS = [
        Binding("d", "drain", "Drain/restore", id="server.drain"),
        Binding("a", "add", "Add", id="server.add"),
        Binding("delete", "remove", "Remove", id="server.remove"),
    ]

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-lvs-title"), "tui-lvs-loading")
        self.directors: list[LvsDirector] = []
        self.connection_series: dict[str, SampleSeries] = {}
        self.service_to_extend: LvsService | None = None  # a refresh may move the cursor while the user is typing

    def get_label(self) -> str:
        return _("Balancer")

    async def fetch(self, client: ApiClient) -> None:
        directors = await client.get_directors()
        self.directors = [replace(director, node=self.model.short_name(director.node)) for director in directors]
        self.empty_code = "lvs-none"
        now = self.model.clock()
        connections = {
            real_servers.server_key(service, server): server.connections
            for director in real_servers.primary_directors(self.directors)
            for service in director.services
            for server in service.servers
        }
        self.connection_series = {key: self.connection_series.get(key, SampleSeries()) for key in connections}
        for key, count in connections.items():
            self.connection_series[key].add(now, count)

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return real_servers.build_columns(view.width)

    def build_rows(self, view: ViewContext) -> list[Row]:
        now = self.model.status.at + view.lag if self.model.status else time.time()
        return real_servers.build_rows([] if self.error else self.directors, view, self.connection_series, now)

    # -- Actions -------------------------------------------------------------------------------------------------------

    @property
    def selected_server(self) -> tuple[LvsService, LvsServer] | None:
        """The virtual service and real server under the cursor, or None."""
        return next(
            (
                (service, server)
                for director in real_servers.primary_directors(self.directors)
                for service in director.services
                for server in service.servers
                if real_servers.server_key(service, server) == self.table.cursor_key
            ),
            None,
        )

    @property
    def selected_service(self) -> LvsService | None:
        """The virtual service under the cursor, which need not have any real server, or None."""
        if self.selected_server is not None:
            return self.selected_server[0]
        services = (item for director in real_servers.primary_directors(self.directors) for item in director.services)
        return next((item for item in services if real_servers.placeholder_key(item) == self.table.cursor_key), None)

    def open_review(self, verb: str, server: str, service: LvsService, confirm_name: str = "") -> None:
        """Open the review dialog for `hbctl lb VERB SERVER`."""
        title = format_message(f"tui-lvs-{verb}", server=server, service=service.endpoint)
        request = _REQUESTS[verb](server=server, service=service.name or service.endpoint)
        self.app.confirm(request, title, confirm_name=confirm_name)

    def action_drain(self) -> None:
        if self.selected_server is not None:
            service, server = self.selected_server
            self.open_review("restore" if server.weight == 0 else "drain", server.name or server.endpoint, service)

    def action_remove(self) -> None:
        if self.selected_server is not None:
            service, server = self.selected_server
            self.open_review("remove", server.name or server.endpoint, service, server.endpoint)

    def action_add(self) -> None:
        self.service_to_extend = self.selected_service
        if self.service_to_extend is not None:
            self.open_input()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self.close_input()
        if self.service_to_extend is not None and event.value.strip():
            self.open_review("add", event.value.strip(), self.service_to_extend)

    def clipboard_text(self) -> str:
        return "hbctl lb status"
