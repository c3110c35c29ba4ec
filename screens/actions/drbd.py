"""The actions that give up replicated data: promoting a stale DRBD replica, and resolving a split brain."""

from __future__ import annotations

from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages import format_message
from screens.actions.group import GROUP
from screens.base import BaseApp, UiAction

# The reasons for which a node does not start a group, and which a confirmation lifts.
STALE_REASONS = frozenset({"why-replica-stale", "why-replica-unverified", "why-replica-unconfirmed"})


def _list_reasons(status: ClusterStatus, name: str) -> set[str]:
    return {reason.code for group in status.groups if group.name == name for reason in group.reasons}


def _list_stale_nodes(app: BaseApp, group: GroupStatus) -> list[str]:
    """Return the nodes that report that they wait for a confirmation, starting with the displayed one."""
    statuses = app.model.statuses_by_node()
    nodes = [node for node, status in statuses.items() if _list_reasons(status, group.name) & STALE_REASONS]
    return sorted(nodes, key=lambda node: node != app.model.source.node)


def _list_unseen_nodes(app: BaseApp, group: GroupStatus) -> list[str]:
    """If the displayed node has no usable replica, return the other nodes that may have one but send no status."""
    status = app.model.status
    if status is None or not status.list_group_replicas(group):
        return []
    if status.node in group.prefer and "why-replica-unusable" not in _list_reasons(status, group.name):
        return []
    in_contact = [node.name for node in status.nodes if node.contact == "two-way" and node.name in group.prefer]
    return [node for node in in_contact if not app.model.is_responding(node)]


def _find_connection(app: BaseApp, node: str) -> str | None:
    sources = app.model.store.sources.items()
    return next((target for target, source in sources if source.node == node and app.model.find_client(target)), None)


def is_promotion_offered(app: BaseApp) -> bool:
    group = app.model.selected_group()
    if group is None or group.target_state != "started" or group.state not in ("stopped", "unknown"):
        return False
    return bool(_list_stale_nodes(app, group) or _list_unseen_nodes(app, group))


def find_promotion_blocker(app: BaseApp) -> str | None:
    if (group := app.model.selected_group()) is None:
        return None
    stale = _list_stale_nodes(app, group)[:1]
    if stale and _find_connection(app, stale[0]) is not None:
        return app.model.find_admin_blocker()
    return format_message("tui-promote-other-node", node=", ".join(stale or _list_unseen_nodes(app, group)))


def confirm_promotion(app: BaseApp) -> None:
    if (group := app.model.selected_group()) is not None:
        for node in _list_stale_nodes(app, group)[:1]:  # only that node's own daemon accepts the command
            app.confirm(Action(verb="drbd-promote", group=group.name, node=node), target=_find_connection(app, node))


def has_split_brain(app: BaseApp) -> bool:
    """True if any node reports a split brain of the selected group. Often only one of them detects it."""
    group = app.model.selected_group()
    return group is not None and any(
        replica.split_brain
        for status in app.model.statuses_by_node().values()
        for replica in status.list_group_replicas(group)
    )


def open_recovery(app: BaseApp) -> None:
    from hbcore.api.requests.drbd import CompareCopies  # not needed for the first screen
    from screens.dialogs.loading import LoadingDialog
    from screens.dialogs.split_brain import SplitBrainDialog

    if (group := app.model.selected_group()) is None:
        return
    request = CompareCopies(group=group.name)

    async def load() -> SplitBrainDialog:
        return SplitBrainDialog(await app.model.get_client(app.model.source.target).query(request))

    app.push_screen(LoadingDialog(format_message("tui-recover-title", group=group.display_name), load))


# Both need hbcored's DRBD driver, which the verb "drbd-promote" stands for.
ACTIONS = (
    UiAction("group.drbd_promote", "P", "Promote stale data", confirm_promotion,
             "Start the group on a DRBD replica that may lack writes", "groups", GROUP, mutates=True,
             requires="drbd promote", footer=1, when=is_promotion_offered, blocker=find_promotion_blocker),
    UiAction("group.drbd_recover", "V", "Resolve split brain", open_recovery,
             "Compare the DRBD copies, and discard one", "groups", GROUP, mutates=True, requires="drbd recover",
             footer=1, when=has_split_brain, blocker=lambda app: app.model.find_admin_blocker()),
)  # fmt: skip
