"""Find out whether a change of the configuration files needs the operator's consent.

Most settings only say what happens after some later fault, and the preview's findings cover that. While a server is
absent and may still be running, however, the same edit acts at once: it is a `fence confirm` or a `node fence` by
another name. See docs/design/administration.md#consent.
"""

from __future__ import annotations

from collections.abc import Collection

from hbcore.admin.change.changeset import Changeset, find_daemon, is_host_config
from hbcore.api.errors import make_message
from hbcore.api.schema.changes import Hazard
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.load import parse_draft
from hbcore.model.config import ClusterConfig, GroupDef, StaleData


def find_hazard(draft: Changeset) -> Hazard | None:
    """Return why the change needs consent (`DraftResult.hazard`), or None."""
    if draft.has_errors or not is_host_config(draft.store.config_dir):
        return None
    before, after = parse_draft(draft.before), parse_draft(draft.after)
    if draft.superseded or draft.lost_number:
        return Hazard(message=make_message("hazard-forced-version"), name=after.display_name or "force")
    daemon = draft.rollout or find_daemon(draft.store.config_dir)
    if daemon is None:
        return None
    absent = [node for node in daemon.down_nodes if node not in daemon.confirmed_down and node in after.resource_nodes]
    return find_immediate_hazard(before, after, daemon.status, absent)


def find_immediate_hazard(
    before: ClusterConfig, after: ClusterConfig, status: ClusterStatus, absent: Collection[str]
) -> Hazard | None:
    """Return how the change may fence one of the `absent` servers, or start a group that such a server still runs."""
    if not absent:
        return None
    old_groups = {group.name: group for group in before.groups}
    for group in after.groups:
        old, shown = old_groups.get(group.name), status.find_group(group.name)
        is_served = shown is not None and shown.state == "started" and shown.node not in absent
        if old is not None and old.exclusive and not is_served and _is_less_protected(before, after, old, group):
            message = make_message("hazard-takeover", group=group.display_name, nodes=", ".join(absent))
            return Hazard(message=message, name=group.display_name)
    for node in absent:
        has_new_device = any(device not in before.list_fence_devices(node) for device in after.list_fence_devices(node))
        if has_new_device or (node in after.fenceable_nodes and before.trusts_arp and not after.trusts_arp):
            return Hazard(message=make_message("hazard-fence", node=node), name=node)
    return None


def _is_less_protected(before: ClusterConfig, after: ClusterConfig, old: GroupDef, new: GroupDef) -> bool:
    """True if the change removes a proof, a delay or a command that an exclusive group's takeover waits for."""
    is_delay_shorter = not new.has_manual_failover and (
        old.has_manual_failover or new.takeover_delay_ns < old.takeover_delay_ns
    )
    return (
        not new.exclusive
        or is_delay_shorter
        or (new.accepts_unfenced_disk and not old.accepts_unfenced_disk)
        or (new.stale_data is not StaleData.CONFIRM and old.stale_data is StaleData.CONFIRM)
        or (before.trusts_arp and not after.trusts_arp)
        or not set(before.fenceable_nodes) <= set(after.fenceable_nodes)  # a watchdog or a timeout may then suffice
    )
