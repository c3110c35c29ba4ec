"""What a roll must know about the groups that follow Patroni (docs/design/administration.md#switchovers).

The standby of the leader's node performs the switchover, so no step of a roll is specific to Patroni.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from hbcore.api.analysis.patroni import PatroniView, list_patroni_views
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, GroupStatus

NOT_IN_SYNC = "roll-patroni-not-in-sync"


def list_obstacles(status: ClusterStatus, down: Collection[str]) -> Iterator[Message]:
    """Yield why a group cannot spare a node: it could not fail over without a loss, or that is unknown."""
    for group, view in _list_services(status):
        if view.is_paused or view.failover == "lossy":
            yield make_message("roll-patroni-async", group=group.display_name)
        elif view.failover != "lossless" and group.name not in down:
            yield make_message(NOT_IN_SYNC, group=group.display_name)


def list_warnings(status: ClusterStatus, nodes: Collection[str], *, reboots: bool) -> list[Message]:
    """Return a warning for each group that loses its only replica during a turn.

    Raises:
        ControlError: Its commits would wait for that replica, which is an outage as long as a reboot.
    """
    warnings = []
    for group, view in _list_services(status):
        running = [node for node, member in view.members.items() if member.is_running]
        if len(running) <= 2 and any(node in running for node in nodes):
            if view.is_strict and reboots:
                raise ControlError("roll-patroni-strict", group=group.display_name)
            code = "roll-patroni-strict-warning" if view.is_strict else "roll-patroni-warning"
            warnings.append(make_message(code, group=group.display_name))
    return warnings


def _list_services(status: ClusterStatus) -> Iterator[tuple[GroupStatus, PatroniView]]:
    views = list_patroni_views(status)
    for group in status.groups:
        if group.name in views and group.target_state == "started":
            yield group, views[group.name]
