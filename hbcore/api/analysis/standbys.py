"""Tell which standbys have run their groups, and which of the others a failover test could prove."""

from __future__ import annotations

from hbcore.api.schema.status import ClusterStatus, GroupStatus, LastServed
from hbcore.messages import format_message
from hbcore.messages.time_format import format_date


def list_standbys(status: ClusterStatus) -> list[tuple[GroupStatus, LastServed]]:
    """Return each group's `last_served`, except for the node that is serving the group now."""
    return [
        (group, record) for group in status.groups for record in group.last_served if not group.is_serving_on(record)
    ]


def describe_last_served(group: GroupStatus) -> dict[str, str]:
    """Return a text for each standby of the group: its date, "untested" or "unknown". Empty without any entry."""
    texts = dict.fromkeys(group.prefer, format_message("served-unknown")) if group.last_served else {}
    for record in group.last_served:
        if group.is_serving_on(record):
            texts.pop(record.node, None)
        elif record.at is None:
            texts[record.node] = format_message("served-untested")
        else:
            texts[record.node] = format_date(record.at)
    return texts


def can_test_failover(group: GroupStatus) -> bool:
    """True if `hbctl group test` applies: the group is started, and no other service decides where it runs."""
    if group.instances:  # a clone has no single node to move
        return False
    follows_leader = any(reason.code == "why-follows-leader" for reason in group.reasons)
    return group.state == "started" and group.maintenance == "off" and not follows_leader
