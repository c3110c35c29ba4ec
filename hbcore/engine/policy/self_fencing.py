"""Decide whether a failed stop on this node ends in its own fencing, by a device or its watchdog.

See docs/design/fencing.md#failed-stops and docs/design/fencing.md#watchdog.
"""

from __future__ import annotations

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import quorum
from hbcore.engine.policy import eligibility, exclusion
from hbcore.engine.policy.fence_causes import TAKEOVER_IGNORES, can_replace
from hbcore.engine.state import EngineState


def must_self_fence(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the watchdog must reset this node, because the group has failed to stop and no device can fence it.

    Pacemaker does the same with diskless SBD. The other nodes learn of it as of any other loss of this node.
    """
    if group.phase is not GroupPhase.BLOCKED:
        return False
    if state.node_name in state.config.fenceable_nodes or not can_fence_this_node(state, group, now_ns):
        return False
    if group.lifecycle.is_precautionary_stop:
        # A second reset would not help: this node was back before the others could rely on the first.
        # That holds across groups, or two of them would take turns forever.
        lifecycles = (other.lifecycle for other in state.groups.values() if other.exclusive)
        has_tried = any(lifecycle.failed_before_restart and not lifecycle.stopped for lifecycle in lifecycles)
        return not has_tried and _is_only_obstacle(state, group, now_ns)
    # If a service neither runs nor stops anywhere, the nodes would otherwise reset themselves in turn forever.
    return not group.lifecycle.failed or any(
        not state.reports.has_failed_earlier(node, group) for node in _list_successors(state, group, now_ns)
    )


def _is_only_obstacle(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group should run, and is known to be stopped everywhere but here."""
    is_wanted = state.is_enabled(group.name) and not group.is_removed
    return is_wanted and not exclusion.nodes_not_stopped(state, group, now_ns)


def can_fence_this_node(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a failed stop of the group would end in the fencing of this node, and the others can do without it."""
    has_watchdog = state.uses_majority and not state.quorum_forced and not state.pulse.watchdog_error
    if not group.exclusive or not (has_watchdog or state.node_name in state.config.fenceable_nodes):
        return False
    if group.definition.has_manual_failover:  # this node may have writes that no other node has
        return False
    survivors = _list_survivors(state, now_ns)
    if state.uses_majority and len(survivors) < state.majority:
        return False
    return bool(_list_successors(state, group, now_ns)) and can_replace(state, state.node_name, survivors, now_ns)


def _list_survivors(state: EngineState, now_ns: int) -> list[str]:
    """Return the peers in contact, except those that may be fenced for a failed stop themselves."""
    peers = quorum.contact_peers(state, now_ns)
    return [peer.name for peer in peers if not any(report.is_blocked for report in peer.report.groups)]


def _list_successors(state: EngineState, group: Group, now_ns: int) -> list[str]:
    servers = [node for node in _list_survivors(state, now_ns) if node in group.definition.prefer]
    # A node that waits for this one's probe reports that it is not ready.
    ignored = {Blocker.PEER_NOT_READY} if group.lifecycle.is_precautionary_stop else TAKEOVER_IGNORES
    return [node for node in servers if not eligibility.find_blocker(state, node, group, now_ns, ignored)]
