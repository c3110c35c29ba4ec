"""The actions that add, edit and delete groups."""

from __future__ import annotations

from functools import partial

from hbcore.api.client.public import ControlError
from hbcore.api.requests.group import RemoveGroup
from hbcore.api.requests.inventory import DescribeGroup
from hbcore.api.requests.resource import RemoveResource
from hbcore.messages import format_message
from screens.base import BaseApp, UiAction


def add_group(app: BaseApp) -> None:
    from screens.group_wizard import GroupWizard  # slow to load

    app.push_screen(GroupWizard(app.model))


def find_addition_blocker(app: BaseApp) -> str | None:
    """The wizard takes the nodes and the names in use from the status, which arrives after the connection."""
    return format_message("tui-not-connected") if app.model.status is None else None


def edit_group(app: BaseApp, *, at_check: bool = False) -> None:
    if (group := app.model.selected_group()) is not None:
        job = _open_editor(app, group.name, app.model.selected_resource(), at_check=at_check)
        app.run_worker(job, group="edit-group", exclusive=True)


async def _open_editor(app: BaseApp, group: str, resource: str | None, *, at_check: bool) -> None:
    from screens.group_wizard import GroupWizard  # slow to load

    screen = app.screen
    store = app.model.store
    try:
        config = await app.model.get_client(app.model.source.target).query(DescribeGroup(group=group))
    except ControlError as error:
        app.notify(str(error), severity="warning")
        return
    # In the meantime, the user may have opened a dialog or another cluster.
    if app.screen in (screen, app.screen_stack[0]) and app.model.store is store:
        app.push_screen(GroupWizard(app.model, group, config, resource, at_check=at_check))


def remove_group(app: BaseApp) -> None:
    if (group := app.model.selected_group()) is not None:
        name = group.display_name
        app.confirm(RemoveGroup(group=name), format_message("tui-wizard-remove-group", group=name), confirm_name=name)


def remove_resource(app: BaseApp) -> None:
    group = app.model.selected_group()
    resource = app.model.selected_resource()
    if group is not None and resource is not None:
        title = format_message("tui-wizard-remove", resource=resource, group=group.display_name)
        app.confirm(RemoveResource(resource=resource, group=group.display_name), title)


def find_removal_blocker(app: BaseApp) -> str | None:
    group = app.model.selected_group()
    return format_message("tui-wizard-only-resource") if group is not None and len(group.resources) == 1 else None


ACTIONS = (
    UiAction("group.add", "a", "Add group", add_group, "Create a new resource group with the wizard", "groups",
             mutates=True, requires="group add", footer=6, when=lambda app: app.view.ID == "overview",
             blocker=find_addition_blocker),
    UiAction("group.edit", "e", "Edit", edit_group, "Edit the group's resources, checks and policy", "groups",
             ("group", "resource"), mutates=True, requires="group edit", footer=4),
    UiAction("group.check", "h", "Health check", partial(edit_group, at_check=True),
             "Add or edit an HTTP, TCP or command health check", "groups", ("group", "resource"), mutates=True,
             requires="group check", footer=8),
    UiAction("group.remove", "delete", "Remove", remove_group, "Stop the group and remove it", "groups",
             ("group",), mutates=True, requires="group remove", footer=9),
    UiAction("resource.remove", "delete", "Remove", remove_resource, "Stop the resource and remove it from its group",
             "groups", ("resource",), mutates=True, requires="resource remove", footer=9, blocker=find_removal_blocker),
)  # fmt: skip
