"""Decide when the other nodes permit a changed group to start (docs/decisions/0047, rule 4, and 0048, rules 7 to 11).

Votes and leases belong to a group, so they say nothing about a resource that another version of the configuration had
in another group. Such a resource is *cleared* once no node can be running it under that version. In two-node
mode, the takeover of an exclusive group from a lost peer also clears its resources (`two_node`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.state import ACTIVE_STATES, REACHABLE_STATES, EngineState
from hbcore.model.config import GroupDef, Resource
from hbcore.model.group_change import get_kind, list_resource_keys, list_stops, subtract
from hbcore.model.heartbeat import NOT_APPLIED, AlarmFlag, GroupReport, GroupRunState, NodeMode


def list_exclusive_keys(groups: Iterable[GroupDef]) -> set[int]:
    return list_resource_keys(resource for group in groups if group.exclusive for resource in group.resources)


def needs_all_servers(group: GroupDef, new: Sequence[Resource], earlier_keys: set[int], current_keys: set[int]) -> bool:
    """True if the group's `new` resources must not start while a server is unaccounted for.

    A changed parameter hides that two services are the same, so any new one may be one that is no longer exclusive.

    Args:
        group: The new definition.
        new: Its resources that are not cleared.
        earlier_keys: The `list_exclusive_keys` of the earlier versions that a node may still be running.
        current_keys: Those of the new version.
    """
    if any(resource.is_service for resource in new) and (group.exclusive or earlier_keys - current_keys):
        return True
    if group.exclusive and len(new) == len(group.resources):
        return True
    return not earlier_keys.isdisjoint(list_resource_keys(new))


def note_exclusive_resources(state: EngineState) -> None:
    """After a change of the configuration, update the resources that are or were exclusive."""
    current_keys = list_exclusive_keys(state.config.groups)
    earlier_keys = list_exclusive_keys(group.definition for group in state.groups.values() if not group.is_applied)
    earlier_keys.update(state.exclusive_keys, state.former_exclusive_keys)
    state.exclusive_keys = tuple(sorted(current_keys))
    state.former_exclusive_keys = tuple(sorted(earlier_keys - current_keys))
    for group in state.groups.values():
        # Being in this group's own definition since the last load does not make a waiting address a moved one.
        other_keys = earlier_keys.difference(group.added_keys)
        new = group.uncleared_resources
        group.added_keys = tuple(sorted(list_resource_keys(item for item in new if item.address) - other_keys))
        group.needs_all_servers = needs_all_servers(group.configured, new, other_keys, current_keys)
        group.is_located = group.is_located and not group.needs_all_servers


def forget_former_resources(state: EngineState) -> None:
    """Forget which resources used to be exclusive, once every node has applied the whole configuration."""
    if any(group.is_reconciling for group in state.groups.values()):
        return
    if all(_has_applied_config(state, peer) for peer in state.peers.values()):
        state.former_exclusive_keys = ()


def _has_applied_config(state: EngineState, peer: PeerView) -> bool:
    """True if the peer has this node's configuration, and has applied it to every group."""
    report = peer.report
    if report.config_version != state.config.version or report.config_digest != state.config_sync.digest:
        return False
    return all(group.digest != NOT_APPLIED for group in report.groups)


def update(state: EngineState, group: Group, now_ns: int) -> None:
    """Clear the group's resources if no other node needs to be waited for."""
    if group.is_cleared:
        return
    live_peers = state.live_peers(now_ns)
    reports = [report for node in live_peers if (report := _find_applied_report(state, state.peers[node], group))]
    is_serving = (group.is_applied and group.lifecycle.is_serving) or any(map(_is_serving, reports))
    awaited = set(list_awaited_nodes(state, group, now_ns))
    if any(report.located for report in reports):  # that peer has accounted for the silent nodes, but not for itself
        awaited &= live_peers
    if is_serving or _has_exclusive_use(group) or not awaited:
        group.grant_clearance()


def _has_exclusive_use(group: Group) -> bool:
    """True if this node has started all the configured resources as an exclusive group, and still owns them."""
    if not group.exclusive or not group.lifecycle.has_started or group.lifecycle.has_deferred:
        return False
    return not subtract(group.configured.resources, group.definition.resources)


def _is_serving(report: GroupReport) -> bool:
    return report.state is GroupRunState.STARTED and not report.stray and not report.frozen


def _find_applied_report(state: EngineState, peer: PeerView, group: Group) -> GroupReport | None:
    """Return the peer's report if it has applied this node's definition of the group.

    An equal digest in an older version does not count: the peer may yet load a version in between.
    """
    report = peer.group_report(group.wire_id)
    if report is None or report.digest != group.digest:
        return None
    return report if peer.report.config_version.number >= state.config.version.number else None


def list_awaited_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the peers that keep the group's new resources from being cleared."""
    if not group.needs_all_servers:
        return [name for name in sorted(state.peers) if _may_overlap(state, state.peers[name], group, now_ns)]
    outdated = [name for name, peer in state.peers.items() if _find_applied_report(state, peer, group) is None]
    if state.uses_majority and len(state.config.nodes) - len(outdated) < state.majority:
        return [name for name in outdated if not off.runs_nothing(state, state.peers[name], now_ns)] or outdated
    servers = state.server_peers
    unfenced = state.unfenced_nodes(now_ns)
    return [peer.name for peer in servers if peer.name in unfenced or not _is_accounted_for(state, peer, group, now_ns)]


def _may_overlap(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer may be running new resources that tolerate an overlap.

    Services wait for a live peer's probes, but only for the grace period. Addresses wait while it may have them.
    """
    if peer.name in state.config.witnesses:
        return False
    is_live = peer.state(now_ns) in REACHABLE_STATES
    has_new_service = any(resource.is_service for resource in group.uncleared_resources)
    if is_live and has_new_service and now_ns - group.configured_ns < state.lease.grace_ns:
        return not _is_accounted_for(state, peer, group, now_ns)
    return _may_have_addresses(state, peer, group, now_ns)


def _may_have_addresses(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the server may have the group's new addresses in another group."""
    if not group.uncleared_ips or _find_applied_report(state, peer, group) is not None:
        return False
    if peer.state(now_ns) not in REACHABLE_STATES:
        return _may_still_answer(state, peer, group, now_ns)
    if peer.report.mode is NodeMode.JOINING:  # it does not know yet what it runs
        return True
    run_states = {report.state for report in _list_unknown_groups(state, peer, group)}
    return GroupRunState.UNKNOWN in run_states or not run_states.isdisjoint(ACTIVE_STATES)


def _list_unknown_groups(state: EngineState, peer: PeerView, group: Group) -> list[GroupReport]:
    """Return the peer's reports of the other groups whose definition this node does not have."""
    known = {(other.wire_id, other.digest) for other in state.groups.values() if not other.is_removed}
    others = [report for report in peer.report.groups if report.group != group.wire_id]
    return [report for report in others if (report.group, report.digest) not in known]


def is_other_group_changed(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a live peer has a newer version, which this node can accept, that adds or changes another group."""
    for name in state.live_peers(now_ns):
        peer = state.peers[name]
        is_newer = peer.report.config_version.number > state.config.version.number
        has_diverged = peer.report.alarm_flags & AlarmFlag.CONFIG_DIVERGED
        if is_newer and not has_diverged and _list_unknown_groups(state, peer, group):
            return True
    return False


def _may_still_answer(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if a silent peer may answer for the group's new addresses.

    Its last report does not tell what it runs by now, because other nodes may have heard it for much longer.
    """
    if off.runs_nothing(state, peer, now_ns):
        return False
    if state.uses_majority and state.is_lost_to_majority(peer, now_ns):
        lost_ns = max(peer.lost_at_ns(), peer.unreachable_since_ns + state.lease.deadtime_ns)
        if now_ns - lost_ns >= state.address_lifetime_ns(peer):
            return False
        if not all(report.armed for report in _list_unknown_groups(state, peer, group)):
            return True
        is_report_final = lost_ns - peer.lost_at_ns() <= 2 * state.lease.keepalive_ns  # the delay of the others' echoes
        if is_report_final and peer.report.groups:
            return False
    return not group.address_probe.are_unanswered(group.uncleared_ips, now_ns)


def needs_probe(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this server has new addresses to clear, and does not hear all of its peers."""
    if state.is_witness or not group.uncleared_ips:
        return False
    return len(state.live_peers(now_ns)) < len(state.peers)


def _is_accounted_for(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the server cannot be running the group's new resources, except as the group's owner."""
    if off.runs_nothing(state, peer, now_ns) or state.is_idle_and_outdated(peer, group, now_ns):
        return True
    report = _find_applied_report(state, peer, group)
    if report is None:
        return False
    return report.state is not GroupRunState.UNKNOWN and not (group.is_owner and report.state in ACTIVE_STATES)


def may_become_exclusive(state: EngineState, group: Group) -> bool:
    """True if the running group no longer needs the lease that it had as a non-exclusive one."""
    if not group.is_cleared or not group.is_owner:
        return False
    reports = (_find_applied_report(state, peer, group) for peer in state.peers.values())
    votes = 1 + sum(report is not None and report.vote == state.encode_vote(state.node_name) for report in reports)
    return not state.uses_majority or votes >= state.majority


def may_stop_obsolete(state: EngineState, group: Group, now_ns: int) -> bool:
    """True unless stopping the group's obsolete resources now could leave a service down.

    A group that other groups wait for cannot wait for their clearance in turn. It only waits until the nodes have the
    version, after which they need nothing else to apply it.
    """
    if any(_awaits_other_version(state, other, now_ns) for other in _list_successors(state, group)):
        return False
    recipients = [other for other in state.groups.values() if group.name in other.donors]
    if not any(other.awaits_all_servers for other in (group, *recipients)):
        return True
    return bool(recipients) and _is_version_distributed(state, now_ns)


def _list_successors(state: EngineState, group: Group) -> list[Group]:
    """Return the groups that are to start again what the change stops in this one, which may be among them."""
    stops = list_stops(group.definition, None if group.is_removed else group.configured)
    kinds = {get_kind(resource) for resource in stops if not resource.is_notifier}
    successors = []
    for other in state.groups.values():
        starts = group.configured.resources if other is group else other.uncleared_resources
        if not other.is_removed and not kinds.isdisjoint(map(get_kind, starts)):
            successors.append(other)
    return successors


def _awaits_other_version(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a server with another version may have the group's new addresses, which it has no reason to give up."""
    differing = [peer for peer in state.server_peers if peer.report.config_version != state.config.version]
    return any(_may_have_addresses(state, peer, group, now_ns) for peer in differing)


def _is_version_distributed(state: EngineState, now_ns: int) -> bool:
    """True if a majority has this node's version, and so does every server that may run something."""
    number = state.config.version.number
    outdated = [peer for peer in state.peers.values() if peer.report.config_version.number < number]
    if state.uses_majority and len(state.config.nodes) - len(outdated) < state.majority:
        return False
    return all(peer.name in state.config.witnesses or off.runs_nothing(state, peer, now_ns) for peer in outdated)


def list_obstacles(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the nodes that keep this one from starting new resources that need exclusion."""
    if group.awaits_all_servers:
        return list_awaited_nodes(state, group, now_ns)
    if not any(entry.deferral and entry.resource.is_service for entry in group.lifecycle.resources):
        return []
    # As for any start. In two-node mode, the ownership accounts for a silent peer.
    live_peers = state.live_peers(now_ns)
    return [node for node in state.nodes_not_stopped(group, now_ns) if state.uses_majority or node in live_peers]


def list_nodes_to_fence(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the unreachable nodes whose fencing would let this node start the group's new resources."""
    live_peers = state.live_peers(now_ns)
    if not live_peers.isdisjoint(state.active_nodes(group, now_ns)):
        return []
    peers = [state.peers[node] for node in list_obstacles(state, group, now_ns) if node not in live_peers]
    peers = [
        peer
        for peer in peers
        if peer.name in state.config.resource_nodes and not off.permits(state, peer, Purpose.SKIP_FENCING, now_ns)
    ]
    if all(peer.name in state.config.fenceable_nodes and peer.unreachable_since_ns for peer in peers):
        return [peer.name for peer in peers]
    return []
