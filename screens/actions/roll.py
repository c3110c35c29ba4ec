"""The action that opens the page of rolls."""

from __future__ import annotations

from screens.base import BaseApp, UiAction
from screens.pages.roll import RollPage


def open_roll(app: BaseApp) -> None:
    app.open_page(RollPage(app.model))


ACTIONS = (
    UiAction("cluster.roll", "U", "Roll", open_roll, "Patch and reboot all nodes, one at a time", "cluster",
             mutates=True, requires="cluster roll", blocker=lambda app: app.model.find_admin_blocker(),
             when=lambda app: not isinstance(app.view, RollPage)),
)  # fmt: skip
