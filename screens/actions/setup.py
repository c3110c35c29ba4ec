"""The actions that connect to a cluster or create one. The welcome screen and the command palette offer them."""

from __future__ import annotations

import asyncio
import importlib
from collections.abc import Callable

from textual.screen import Screen

from hbcore.messages import format_message
from hbtui import settings
from screens.base import BaseApp, UiAction


def open_flow(app: BaseApp, build: Callable[[], Screen[None]]) -> None:
    """Open the flow that `build` imports and returns. The provisioning code is loaded first, in a thread."""

    async def load() -> None:
        screen = app.screen
        try:
            await asyncio.to_thread(importlib.import_module, "hbcore.admin.provision.facade")
        except ImportError as error:
            app.notify(format_message("tui-setup-unavailable", error=error), severity="error")
        else:
            if app.screen is screen:
                app.push_screen(build())

    app.run_worker(load(), group="open-flow", exclusive=True)


def list_idle_hosts(app: BaseApp) -> list[str]:
    """Return the SSH targets that the user has connected to, if they have no cluster."""
    sources = app.model.store.sources.values()
    return [source.target for source in sources if source.transport == "ssh" and source.lacks_cluster]


def connect(app: BaseApp, saved: str = "") -> None:
    from screens.setup.connect import ConnectFlow

    app.push_screen(ConnectFlow(settings.load(settings.default_path()).clusters, saved))


def create_cluster(app: BaseApp) -> None:
    def build() -> Screen[None]:
        from screens.setup.create import CreateClusterFlow

        return CreateClusterFlow(list_idle_hosts(app))

    open_flow(app, build)


def import_keepalived(app: BaseApp) -> None:
    def build() -> Screen[None]:
        from screens.setup.keepalived import ImportFlow

        return ImportFlow(list_idle_hosts(app))

    open_flow(app, build)


def start_daemon(app: BaseApp, target: str) -> None:
    def build() -> Screen[None]:
        from screens.setup.node import StartNodeFlow

        return StartNodeFlow(target)

    open_flow(app, build)


def find_viewer_blocker(app: BaseApp) -> str | None:
    return format_message("tui-viewer") if app.requested_role == "viewer" else None


CONNECT = UiAction("setup.connect", "", "Connect to a cluster", connect, "Open a running cluster over SSH", "session")
CREATE = UiAction("setup.create", "", "Create a cluster", create_cluster, "Check two or more hosts and set them up",
                  "session", blocker=find_viewer_blocker)  # fmt: skip
IMPORT = UiAction("setup.import", "", "Import keepalived", import_keepalived, "Translate keepalived.conf and migrate",
                  "session", blocker=find_viewer_blocker)  # fmt: skip
DEMO = UiAction("setup.demo", "", "Start the demo", lambda app: app.launch_demo(), "Try a cluster on this machine",
                "session", when=lambda app: app.demo is None)  # fmt: skip
ACTIONS = (CONNECT, CREATE, IMPORT, DEMO)
