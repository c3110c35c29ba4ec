"""The actions that operate a group or resource.

A blocker rules out only what the status makes certain. The daemon's plan decides everything else.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import GroupStatus
from hbcore.messages import format_message
from hbcore.messages.coded_text import get_argument, ref_of
from screens.actions.node import confirm_on_node, confirm_test
from screens.base import BaseApp, UiAction
from screens.pages.logs import LogsPage

GROUP = ("group", "resource")

GroupTest = Callable[[GroupStatus], bool]


def confirm_on_group(verb: str, app: BaseApp) -> None:
    if (group := app.model.selected_group()) is not None:
        resource = app.model.selected_resource() if verb in ("group-restart", "cleanup") else None
        app.confirm(Action(verb=verb, group=group.name, resource=resource))


def confirm_placement(verb: str, app: BaseApp) -> None:
    """Preview a move, ban or promotion for the most likely node. The dialog offers the others."""
    group = app.model.selected_group()
    if group is not None and (nodes := app.model.list_destinations(verb, group.name)):
        instance_node = (app.model.selected_resource() or "").partition("@")[2]
        app.confirm(Action(verb=verb, group=group.name, node=instance_node if instance_node in nodes else nodes[0]))


def open_output(app: BaseApp) -> None:
    if (group := app.model.selected_group()) is not None:
        open_logs(app, group.name, app.model.selected_resource() or "")


def open_logs(app: BaseApp, group_name: str, resource: str, node: str = "") -> None:
    """Show the logs of a resource or of its whole group, on `node` or else where it has failed or runs."""
    group = app.model.status.find_group(group_name) if app.model.status else None
    if group is None:
        app.notify(format_message("tui-logs-no-group"), severity="warning")
    else:
        app.open_page(LogsPage(app.model, group, resource, node))


# -- Conditions --------------------------------------------------------------------------------------------------------


def is_in_maintenance(group: GroupStatus) -> bool:
    """True if the group is in maintenance. Pacemaker's `is-managed=false` is none: no end of maintenance lifts it."""
    reasons = (reason for reason in group.reasons if reason.code == "pcmk-group-unmanaged")
    repairs = (ref_of(get_argument(reason.coded, "repair")) for reason in reasons)
    return group.maintenance in ("pending", "on") or any(
        not ref or ref["code"] != "pcmk-repair-manage" for ref in repairs
    )


def is_promotable(group: GroupStatus) -> bool:
    return group.kind == "promotable" or group.promoted_max > 0


def needs_cleanup(group: GroupStatus) -> bool:
    """True if the group is failed or blocked, or a resource has a failure on record."""
    return group.state in ("failed", "blocked") or any(resource.failcount for resource in group.resources)


def when(test: GroupTest) -> Callable[[BaseApp], bool]:
    """Return a condition that is true if the selected group passes `test`."""
    return lambda app: (group := app.model.selected_group()) is not None and test(group)


def require(test: GroupTest, code: str) -> Callable[[BaseApp], str | None]:
    """Return a blocker for a group that is in maintenance, or that fails `test`, for which `code` is the message."""

    def find_blocker(app: BaseApp) -> str | None:
        group = app.model.selected_group()
        if group is not None and group.maintenance != "off":
            return format_message("tui-blocked-maintenance", group=group.display_name)
        return None if group is None or test(group) else format_message(code, group=group.display_name)

    return find_blocker


def find_test_blocker(app: BaseApp) -> str | None:
    find_blocker = require(lambda group: group.state == "started", "tui-blocked-not-running")
    return app.model.find_admin_blocker() or find_blocker(app)


def find_move_blocker(app: BaseApp) -> str | None:
    return require(lambda group: bool(app.model.list_destinations("group-move", group.name)), "tui-no-other-node")(app)


def find_unpin_blocker(app: BaseApp) -> str | None:
    return require(lambda group: app.model.is_pinned(group.name), "tui-blocked-not-pinned")(app)


def find_standby_blocker(app: BaseApp) -> str | None:
    group = app.model.selected_group()
    if group is None or app.model.selected_node() is not None:
        return None
    return format_message("tui-blocked-no-single-node", group=group.display_name)


ACTIONS = (
    UiAction("group.move", "m", "Move", partial(confirm_placement, "group-move"), "Move the group to another node",
             "groups", GROUP, mutates=True, requires="group move", footer=2, blocker=find_move_blocker,
             suggested=when(lambda group: group.target_state == "started")),
    UiAction("group.restart", "R", "Restart", partial(confirm_on_group, "group-restart"),
             "Restart the group or resource in place", "groups", GROUP, mutates=True, requires="group restart",
             footer=2, blocker=require(lambda group: group.state == "started", "tui-blocked-not-running")),
    UiAction("group.maintenance", "M", "Maintenance", partial(confirm_on_group, "maintenance-on"),
             "Leave the group running, unmanaged", "groups", GROUP, mutates=True, requires="maintenance",
             footer=3, when=when(lambda group: not is_in_maintenance(group))),
    UiAction("group.maintenance_off", "M", "End maintenance", partial(confirm_on_group, "maintenance-off"),
             "Manage the group again", "groups", GROUP, mutates=True, requires="maintenance",
             footer=1, when=when(is_in_maintenance)),
    UiAction("group.start", "S", "Start", partial(confirm_on_group, "group-start"), "Start the group",
             "groups", GROUP, mutates=True, requires="group start", footer=1,
             suggested=when(lambda group: group.target_state == "stopped" or group.state == "stopped"),
             blocker=require(lambda group: group.target_state == "stopped" or group.state != "started",
                             "tui-blocked-running")),
    UiAction("group.stop", "X", "Stop", partial(confirm_on_group, "group-stop"), "Stop the group until it is started",
             "groups", GROUP, mutates=True, requires="group stop", footer=8,
             blocker=require(lambda group: group.target_state == "started", "tui-blocked-stopped")),
    UiAction("group.unpin", "H", "Unpin", partial(confirm_on_group, "group-unpin"),
             "Let the group return to its preferred node", "groups", GROUP,
             mutates=True, requires="group unpin", footer=1, blocker=find_unpin_blocker),
    UiAction("group.cleanup", "c", "Cleanup", partial(confirm_on_group, "cleanup"),
             "Clear the failures of the group or resource", "groups", GROUP,
             mutates=True, requires="group cleanup", footer=1, suggested=when(needs_cleanup)),
    UiAction("group.test", "T", "Test failover", lambda app: confirm_test(app, app.model.selected_group()),
             "Move the group to each node, and connect to it", "groups", GROUP, mutates=True, requires="group test",
             blocker=find_test_blocker),
    UiAction("ui.output", "l", "Logs", open_output, "Follow and search the service's logs and the script output",
             "groups", GROUP, footer=5),
    UiAction("group.standby", "s", "Standby its node", partial(confirm_on_node, "standby"),
             "Move all groups off this group's node", "groups", GROUP,
             mutates=True, requires="standby", blocker=find_standby_blocker),
    UiAction("group.ban", "B", "Ban", partial(confirm_placement, "group-ban"), "Keep the group off a node",
             "groups", GROUP, mutates=True, requires="group ban"),
    UiAction("group.promote", "p", "Promote", partial(confirm_placement, "group-promote"),
             "Promote the instance on a node", "groups", GROUP, mutates=True, requires="group promote", footer=1,
             blocker=require(is_promotable, "tui-blocked-not-promotable")),
)  # fmt: skip
