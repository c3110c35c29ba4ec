"""Tell an outage of a group from a planned interruption, for the status.

An outage begins when the group fails or loses its node, and ends when it has started on any node, or an operator stops
it or begins a maintenance. Heartbeats carry it, because a peer cannot see why a group is starting, and a node that
joins later has not seen the loss.
"""

from __future__ import annotations

from typing import Literal

from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, SCRIPT_MISSING, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase, OwnershipLoss
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.policy import eligibility
from hbcore.engine.policy.delayed_takeover import find_lost_owner
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.config import SECOND
from hbcore.model.effects import RecordStage
from hbcore.model.heartbeat import GroupRunState

# How long a group may be stopped everywhere in a planned move. This allows for an election on slow disks, and for
# `idle_groups.RECHECK_INTERVAL_NS`, by which `Group.last_active_ns` can lag.
HANDOVER_GAP_NS = 5 * SECOND
# The reasons for a stop that mean that clients have already lost the service.
FAULT_REASONS = frozenset(
    {
        *OwnershipLoss,
        Blocker.CHECK_FAILED,
        Blocker.CUT_OFF,
        Blocker.LESS_HEALTHY,
        Blocker.NO_CARRIER,
        SCRIPT_MISSING,
        "abandoned",
        "isolated-handover",
    }
)


def observe(state: EngineState, group: Group, now_ns: int) -> None:
    """Update `group.in_outage` and `group.last_active_ns`. Call this before the controller reacts to a failure."""
    reports = state.reports.live(group, now_ns).values()
    run_states = {group.lifecycle.run_state, *(report.state for report in reports)}
    if not run_states.isdisjoint(ACTIVE_STATES):
        group.last_active_ns = now_ns
    is_wanted = state.is_wanted(group.name) and state.maintenance_of(group.name) is None
    if GroupRunState.STARTED in run_states or not is_wanted:
        group.in_outage = False
        return
    prerequisites = _list_prerequisites(state, group)
    if any(report.in_outage for report in reports) or any(other.in_outage for other in prerequisites):
        group.in_outage = True
    if _has_failed_here(group) or _has_lost_owner(state, group, now_ns):
        group.in_outage = True
    for other in prerequisites:  # the group waits for as long as they move or restart
        if not state.running_node(other.name, now_ns) or other.lifecycle.run_state is GroupRunState.STARTING:
            group.last_active_ns = max(group.last_active_ns, other.last_active_ns)


def classify(state: EngineState, group: Group, now_ns: int) -> Literal["", "planned", "unplanned"]:
    """Return `GroupStatus.interruption` for a group that is not started."""
    if group.in_outage:
        return "unplanned"
    if not group.last_active_ns or now_ns - group.last_active_ns >= HANDOVER_GAP_NS:
        return ""
    if state.is_omitted(group.name):
        return "planned"
    nodes = group.definition.prefer
    if all(eligibility.find_blocker(state, node, group, now_ns, CONSTRAINT_BLOCKERS) for node in nodes):
        return ""
    return "planned"


def _list_prerequisites(state: EngineState, group: Group) -> list[Group]:
    return [state.groups[name] for name in (*group.definition.runs_with, *group.definition.starts_after)]


def _has_failed_here(group: Group) -> bool:
    lifecycle = group.lifecycle
    if group.phase in (GroupPhase.STOPPING, GroupPhase.SUSPENDED):
        reason, _ = lifecycle.stop_reason
        return lifecycle.failed or lifecycle.has_failed_stop or reason in FAULT_REASONS
    if group.phase is GroupPhase.PROBING:  # a service has died while no daemon was monitoring it
        started = (entry for entry in lifecycle.resources if entry.record is RecordStage.STARTED)
        return any(entry.state is ResourcePhase.FAILED for entry in started)
    return lifecycle.needs_recovery or group.phase is GroupPhase.BLOCKED


def _has_lost_owner(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the last owner is lost. After a blackout, only a stored vote may identify it."""
    voted_for = state.peers.get(group.election.vote)
    if voted_for is not None and voted_for.state(now_ns) is PeerState.LOST:
        return True
    return bool(find_lost_owner(state, group, now_ns))
