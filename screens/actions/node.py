"""The actions on a node."""

from __future__ import annotations

from functools import partial

from hbcore.api.schema import Action
from screens.base import BaseApp, UiAction
from screens.pages.what_if import WhatIfPage

NODE = ("node",)


def confirm_on_node(verb: str, app: BaseApp) -> None:
    if (node := app.model.selected_node()) is not None:
        # A node that is still heard cannot be confirmed off; a fence device must power it off.
        unreachable = node.contact not in ("two-way", "one-way", "self")
        app.confirm(Action(verb=verb, node=node.name, confirm_off=verb == "fence" and unreachable))


def is_in_standby(app: BaseApp) -> bool:
    node = app.model.selected_node()
    return node is not None and node.state == "standby"


def open_what_if(app: BaseApp) -> None:
    if (node := app.model.selected_node()) is not None:
        app.open_page(WhatIfPage(app.model, node.name))


ACTIONS = (
    UiAction("node.standby", "s", "Standby", partial(confirm_on_node, "standby"), "Move all groups off the node",
             "nodes", NODE, mutates=True, requires="standby", footer=1, when=lambda app: not is_in_standby(app)),
    UiAction("node.online", "s", "Online", partial(confirm_on_node, "online"), "Let the node run groups again",
             "nodes", NODE, mutates=True, requires="online", footer=1, when=is_in_standby),
    UiAction("node.takeover", "t", "Takeover", partial(confirm_on_node, "takeover"), "Move groups to the node",
             "nodes", NODE, mutates=True, requires="takeover", footer=2),
    UiAction("node.fence", "F", "Fence", partial(confirm_on_node, "fence"), "Fence the node, or confirm that it is off",
             "nodes", NODE, mutates=True, requires="fence"),
    UiAction("node.whatif", "D", "What if", open_what_if, "Preview the impact of a node failure", "nodes", NODE,
             requires="if-off"),
)  # fmt: skip
