"""The actions on a node, and the maintenance of the whole cluster."""

from __future__ import annotations

from functools import partial

from hbcore.api.client.public import is_in_standby
from hbcore.api.requests.failover import RunFailoverTest
from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import GroupStatus
from hbcore.messages import format_message
from screens.base import BaseApp, UiAction
from screens.pages.what_if import WhatIfPage

NODE = ("node",)


def confirm_on_node(verb: str, app: BaseApp) -> None:
    if (node := app.model.selected_node()) is not None:
        # A node that still sends heartbeats cannot be confirmed off; a fence device must power it off.
        unreachable = node.contact not in ("two-way", "one-way", "self")
        app.confirm(Action(verb=verb, node=node.name, confirm_off=verb == "fence" and unreachable))


def is_in_state(state: str, app: BaseApp) -> bool:
    node = app.model.selected_node()
    return node is not None and node.state == state


def is_not_in_state(state: str, app: BaseApp) -> bool:
    return not is_in_state(state, app)


def has_standby(app: BaseApp) -> bool:
    node, status = app.model.selected_node(), app.model.status
    return node is not None and status is not None and is_in_standby(status, node)


def is_lost(app: BaseApp) -> bool:
    node = app.model.selected_node()
    return node is not None and (node.state == "unclean" or node.contact == "lost")


def find_takeover_blocker(app: BaseApp) -> str | None:
    node = app.model.selected_node()
    if node is None or node.state == "online":
        return None
    return format_message("tui-blocked-not-online", node=app.model.short_name(node.name))


def find_fence_blocker(app: BaseApp) -> str | None:
    model = app.model
    if (node := model.selected_node()) is None:
        return None
    sender = model.store.sources[model.select_target(Action(verb="fence", node=node.name))]
    return (
        format_message("tui-blocked-own-node", node=model.short_name(node.name)) if sender.node == node.name else None
    )


def open_what_if(app: BaseApp) -> None:
    if (node := app.model.selected_node()) is not None:
        app.open_page(WhatIfPage(app.model, node.name))


def confirm_test(app: BaseApp, group: GroupStatus | None) -> None:
    if group is not None:
        title = format_message("tui-title-group-test", group=group.display_name)
        app.confirm(RunFailoverTest(group=group.display_name), title)


def find_group_to_test(app: BaseApp) -> GroupStatus | None:
    forecast = app.outlook.get_forecast()
    status = app.model.status
    return forecast.find_group_to_test(status) if forecast is not None and status is not None else None


def find_test_blocker(app: BaseApp) -> str | None:
    if reason := app.model.find_admin_blocker():
        return reason
    return None if find_group_to_test(app) else format_message("tui-blocked-nothing-to-test")


ACTIONS = (
    UiAction("node.standby", "s", "Standby", partial(confirm_on_node, "standby"), "Move all groups off the node",
             "nodes", NODE, mutates=True, requires="standby", footer=1, when=lambda app: not has_standby(app)),
    UiAction("node.online", "s", "Online", partial(confirm_on_node, "online"), "Let the node run groups again",
             "nodes", NODE, mutates=True, requires="online", footer=1, when=has_standby),
    UiAction("node.takeover", "t", "Takeover", partial(confirm_on_node, "takeover"), "Move groups to the node",
             "nodes", NODE, mutates=True, requires="takeover", footer=2, blocker=find_takeover_blocker),
    UiAction("node.maintenance", "M", "Maintenance", partial(confirm_on_node, "maintenance-on"),
             "Leave the node's groups running, unmanaged", "nodes", NODE,
             mutates=True, requires="maintenance", footer=3, when=partial(is_not_in_state, "maintenance")),
    UiAction("node.maintenance_off", "M", "End maintenance", partial(confirm_on_node, "maintenance-off"),
             "Manage the node's groups again", "nodes", NODE,
             mutates=True, requires="maintenance", footer=1, when=partial(is_in_state, "maintenance")),
    UiAction("node.fence", "F", "Fence", partial(confirm_on_node, "fence"), "Fence the node, or confirm that it is off",
             "nodes", NODE, mutates=True, requires="node fence", footer=1, suggested=is_lost,
             blocker=find_fence_blocker),
    UiAction("node.simulate_loss", "D", "Simulate loss", open_what_if, "Preview the impact of a node failure",
             "nodes", (*NODE, "group", "resource"), requires="simulate node-loss",
             when=lambda app: app.model.selected_node() is not None),
    UiAction("node.test", "T", "Test failover", lambda app: confirm_test(app, find_group_to_test(app)),
             "Test the node's group that was tested least recently", "nodes", NODE, mutates=True, requires="group test",
             blocker=find_test_blocker),
    UiAction("cluster.maintenance", "", "Cluster maintenance", lambda app: app.confirm(Action(verb="maintenance-on")),
             "Leave all groups running, unmanaged", "cluster", mutates=True, requires="maintenance"),
    UiAction("cluster.maintenance_off", "", "End all maintenance",
             lambda app: app.confirm(Action(verb="maintenance-off")),
             "Manage all groups again", "cluster", mutates=True, requires="maintenance"),
)  # fmt: skip
