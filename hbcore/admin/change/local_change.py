"""Decide what the operator must confirm before a change is committed on this node only.

Such a change cannot ask the other servers whether they still run what it moves or removes. The confirmation applies to
one command, and is not stored: unlike `hbctl fence confirm`, it never lets a group start.
See docs/design/configuration.md#checks.
"""

from __future__ import annotations

from hbcore.admin import service
from hbcore.admin.change.changeset import Changeset, find_daemon, is_host_config
from hbcore.admin.change.rollout import version_from_ref
from hbcore.admin.check import members
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.config.load import parse_draft
from hbcore.host.storage.resource_records import RecordStore
from hbcore.model.config import ClusterConfig
from hbcore.model.group_change import list_abandoned_groups
from hbcore.paths import get_local_node_name, get_runtime_dir


def find_assumption(draft: Changeset) -> Message | None:
    """Return the value for `DraftResult.assumption`. A node that has never met a peer needs no confirmation.

    Raises:
        ControlError: This node can see that another server is running, or may still run a group that it would leave.
    """
    if draft.rollout is not None or draft.has_errors or not is_host_config(draft.store.config_dir):
        return None
    _require_dropped_groups_stopped(draft)
    accepted = draft.store.read_accepted_ha_cf()
    # A running daemon checks a new node list itself. A member that has missed one rejoins while the others run.
    if members.check_node_list(accepted, draft.after["ha.cf"]) and not service.find_pid():
        return make_message("local-assumes-members")
    config = parse_draft(draft.before)
    if get_local_node_name() in config.witnesses:  # nobody fetches from it
        return None
    # The versions that the change replaces unseen may have other resources too.
    if not (draft.is_structural or draft.superseded or draft.lost_number):
        return None
    servers = _list_silent_servers(draft, config)
    if accepted is None or not servers:
        return None
    if draft.is_structural:
        _require_unused_addresses(config)
    return make_message("local-assumes-stopped", nodes=", ".join(servers))


def _require_dropped_groups_stopped(draft: Changeset) -> None:
    """Refuse to exclude this node from a group that hbcored has left running, as after a crash or in maintenance.

    The other nodes would no longer wait for its probe. A running daemon refuses this itself.
    """
    node = get_local_node_name()
    running = (record.definition for record in RecordStore(get_runtime_dir()).load())
    abandoned = list_abandoned_groups(node, running, parse_draft(draft.after).groups)
    if abandoned and not find_daemon(draft.store.config_dir):
        raise ControlError("local-group-left-running", group=abandoned[0], node=node)


def _list_silent_servers(draft: Changeset, config: ClusterConfig) -> list[str]:
    """Return the other servers that are not heard. Refuse if the change may alter the resources of another one."""
    daemon = find_daemon(draft.store.config_dir)
    if daemon is None:
        return [node for node in config.resource_nodes if node != get_local_node_name()]
    silent = []
    for node in daemon.status.nodes:
        if node.witness or node.name == daemon.local_node:
            continue
        if node.contact not in ("two-way", "one-way"):
            silent.append(node.name)
        elif draft.is_structural or version_from_ref(node.config_version) in draft.superseded:
            raise ControlError("local-server-running", node=node.name)
    return silent


def _require_unused_addresses(config: ClusterConfig) -> None:
    """Refuse if another host answers for a virtual IP. That shows a running server even without heartbeats."""
    from hbcore.admin.check.addresses import find_used_addresses  # slow to load

    addresses = [address for group in config.groups for address in group.addresses]
    if config.trusts_arp and (used := find_used_addresses(addresses, "haresources")):
        raise ControlError("local-address-answers", ip=used[0].values[0])
