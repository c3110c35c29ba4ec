"""The actions that operate a group or resource."""

from __future__ import annotations

from functools import partial

from hbcore.api.schema import HOOKS_RESOURCE, Action
from screens.base import BaseApp, UiAction
from screens.pages.output import OutputPage

GROUP = ("group", "resource")


def confirm_on_group(verb: str, app: BaseApp) -> None:
    if (group := app.model.selected_group()) is not None:
        resource = app.model.selected_resource() if verb in ("group-restart", "cleanup") else None
        app.confirm(Action(verb=verb, group=group.name, resource=resource))


def open_output(app: BaseApp) -> None:
    if (group := app.model.selected_group()) is not None:
        resource = app.model.selected_resource()
        names = [resource] if resource else [*(member.name for member in group.resources), HOOKS_RESOURCE]
        app.open_page(OutputPage(app.model, group.name, names))


ACTIONS = (
    UiAction("group.restart", "R", "Restart", partial(confirm_on_group, "group-restart"),
             "Restart the group or resource in place", "groups", GROUP,
             mutates=True, requires="group-restart", footer=2),
    UiAction("ui.output", "l", "Logs", open_output, "Script output from all nodes", "groups", GROUP,
             requires="output", footer=5),
)  # fmt: skip
