"""The actions that add and remove nodes."""

from __future__ import annotations

from collections.abc import Mapping

from textual.screen import Screen

from hbcore.api.requests.nodes import CancelNodeChange, RemoveNode
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from screens.actions.setup import open_flow
from screens.base import BaseApp, UiAction

NODE = ("node",)


def open_new_node(app: BaseApp, old: str = "") -> None:
    cluster = app.model.source.target

    def build() -> Screen[None]:
        from screens.setup.node import NewNodeFlow

        return NewNodeFlow(cluster, old)

    open_flow(app, build)


def replace_node(app: BaseApp) -> None:
    if (node := app.model.selected_node()) is not None:
        open_new_node(app, node.name)


def remove_node(app: BaseApp) -> None:
    """Confirm the removal. With unicast heartbeats, ask first for the addresses whose lines are removed from ha.cf."""
    from hbtui.widgets.form import FormField
    from screens.dialogs.form import FormDialog

    node = app.model.selected_node()
    status = app.model.status
    if node is None or status is None:
        return
    title = format_message("tui-node-remove-title", node=node.name)
    if not any(link.media.startswith("ucast") for link in status.links):
        app.confirm(RemoveNode(node=node.name), title)
        return
    field = FormField(
        "old-address", "Old addresses", "from its name",
        help="With unicast heartbeats, the old node's addresses in ha.cf, if its name does not resolve to them.",
    )  # fmt: skip

    def build_request(values: Mapping[str, str]) -> RemoveNode:
        return RemoveNode(node=node.name, old_address=values[field.key].replace(",", " ").split())

    app.push_screen(FormDialog(title, [field], build_request))


def find_add_blocker(app: BaseApp) -> str | None:
    is_demo = app.shown_demo is not None
    return format_message("tui-node-demo") if is_demo else None


def find_remove_blocker(app: BaseApp) -> str | None:
    node = app.model.selected_node()
    if node is not None and node.contact in ("self", "two-way", "one-way"):
        return format_message("tui-node-running", node=node.name)
    return None


ACTIONS = (
    UiAction("node.add", "n", "Add node", open_new_node, "Check a host, and make it a node of the cluster", "nodes",
             mutates=True, requires="node add", blocker=find_add_blocker),
    UiAction("node.remove", "delete", "Remove node", remove_node, "Remove a stopped node from the cluster", "nodes",
             NODE, mutates=True, requires="node remove", blocker=find_remove_blocker),
    UiAction("node.replace", "", "Replace node", replace_node, "Replace a stopped node with a new host", "nodes", NODE,
             mutates=True, requires="node replace",
             blocker=lambda app: find_add_blocker(app) or find_remove_blocker(app)),
    UiAction("node.cancel", "", "Cancel node change",
             lambda app: app.confirm(CancelNodeChange(), _("Cancel node change")),
             "Revert an interrupted change of the node list", "nodes", mutates=True, requires="node cancel"),
)  # fmt: skip
