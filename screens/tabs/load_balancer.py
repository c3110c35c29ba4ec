"""The load balancer tab: the real servers of each virtual service, with actions to drain, add and remove them.

It samples each server's open connections for a sparkline.
"""

from __future__ import annotations

import time
from functools import partial

from msgspec.structs import replace

from hbcore.api.client.public import ApiClient
from hbcore.api.requests.load_balancer import DrainServer, RemoveServer, RestoreServer
from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.latency_history import SampleSeries
from hbtui.state.model import AppModel
from hbtui.views import real_servers
from hbtui.views.rows import Column, Row, ViewContext, paragraph_rows
from screens.base import BaseApp, UiAction
from screens.view_types import TableView

SERVER = ("server",)
DIRECTOR_AGENTS = ("ldirectord", "ipvsadm")


def confirm_on_server(request_type: type[DrainServer | RestoreServer | RemoveServer], app: BaseApp) -> None:
    app.get_view(LoadBalancerTab).confirm_on_server(request_type)


def is_drained(app: BaseApp) -> bool:
    selected = app.get_view(LoadBalancerTab).selected_server
    return selected is not None and selected[1].weight == 0


def find_add_blocker(app: BaseApp) -> str | None:
    if app.get_view(LoadBalancerTab).selected_service is None:
        return format_message("tui-lvs-no-service")
    return app.model.find_admin_blocker()


class LoadBalancerTab(TableView):
    ID = "load-balancer"
    REQUIRES = "directors"
    POLL_INTERVAL_S = 2.0
    ACTIONS = (
        UiAction("server.drain", "d", "Drain", partial(confirm_on_server, DrainServer),
                 "Send no new connections to the real server", "configuration", SERVER,
                 mutates=True, requires="lb drain", footer=1, when=lambda app: not is_drained(app)),
        UiAction("server.restore", "d", "Restore", partial(confirm_on_server, RestoreServer),
                 "Send connections to the real server again", "configuration", SERVER,
                 mutates=True, requires="lb restore", footer=1, when=is_drained),
        UiAction("server.add", "a", "Add server", lambda app: app.get_view(LoadBalancerTab).open_add_form(),
                 "Add a real server to the virtual service", "configuration",
                 mutates=True, requires="lb add", footer=2, blocker=find_add_blocker),
        UiAction("server.remove", "delete", "Remove", partial(confirm_on_server, RemoveServer),
                 "Remove the real server; this drops its connections", "configuration", SERVER, mutates=True,
                 requires="lb remove", footer=3),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-lvs-loading")
        self.directors: list[LvsDirector] = []
        self.is_loaded = False
        self.connection_series: dict[str, SampleSeries] = {}

    def get_label(self) -> str:
        return _("Balancer")

    @property
    def is_relevant(self) -> bool:
        status = self.model.status
        agents = {item.agent for group in status.groups for item in group.resources} if status else set()
        return any(agent.rpartition(":")[2] in DIRECTOR_AGENTS for agent in agents)

    async def fetch(self, client: ApiClient) -> None:
        directors = await client.get_directors()
        self.directors = [replace(director, node=self.model.short_name(director.node)) for director in directors]
        self.is_loaded = True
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
        return real_servers.build_columns(view.width) if self.directors else (Column("", 0),)

    def build_rows(self, view: ViewContext) -> list[Row]:
        if self.is_loaded and not self.directors and not self.error:
            return paragraph_rows("hint", format_message("tui-lvs-empty"), view)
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

    def confirm_on_server(self, request_type: type[DrainServer | RestoreServer | RemoveServer]) -> None:
        if self.selected_server is not None:
            service, server = self.selected_server
            name = server.name or server.endpoint
            verb = request_type.COMMAND.removeprefix("lb ")
            self.app.confirm(
                request_type(server=name, service=service.name or service.endpoint),
                format_message(f"tui-lvs-{verb}", server=name, service=service.endpoint),
                confirm_name=server.endpoint if request_type is RemoveServer else "",
            )

    def open_add_form(self) -> None:
        from screens.dialogs.real_server import build_server_dialog  # not needed for the first screen

        if (service := self.selected_service) is not None:
            self.app.push_screen(build_server_dialog(service))

    def clipboard_text(self) -> str:
        return "hbctl lb status"
