"""The actions that disable and enable a resource."""

from __future__ import annotations

from hbcore.api.requests.resource import DisableResource, EnableResource
from hbcore.messages import format_message
from screens.base import BaseApp, UiAction


def is_disabled(app: BaseApp) -> bool:
    group = app.model.selected_group()
    name = app.model.selected_resource()
    return group is not None and any(item.disabled for item in group.resources if item.name == name)


def find_disable_blocker(app: BaseApp) -> str | None:
    group = app.model.selected_group()
    name = app.model.selected_resource()
    for index, resource in enumerate(group.resources if group is not None else ()):
        if resource.name == name and resource.agent == "address":
            return format_message("disable-address", resource=name)
        if resource.name == name and index == 0 and group is not None and not group.kind:
            return format_message("disabled-first", resource=name, group=group.display_name)
    return None


def confirm_toggle(app: BaseApp) -> None:
    group = app.model.selected_group()
    name = app.model.selected_resource()
    if group is not None and name is not None:
        request, code = (EnableResource, "enable") if is_disabled(app) else (DisableResource, "disable")
        title = format_message(f"tui-resource-{code}", resource=name)
        app.confirm(request(resource=name, group=group.display_name), title)


ACTIONS = (
    UiAction("resource.disable", "d", "Disable", confirm_toggle, "Run the group without this resource",
             "groups", ("resource",), mutates=True, requires="resource disable",
             when=lambda app: not is_disabled(app), blocker=find_disable_blocker),
    UiAction("resource.enable", "d", "Enable", confirm_toggle, "Start the disabled resource again",
             "groups", ("resource",), mutates=True, requires="resource enable", footer=1, when=is_disabled),
)  # fmt: skip
