"""Turn the reasons that the engine's decisions return into messages. The status and the alarms share this."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Literal

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import GroupState
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine import controller, reconcile
from hbcore.engine.groups.blockers import Blocker, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.membership import off
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.operator import failover
from hbcore.engine.policy import delayed_takeover, dependents, eligibility, exclusion, home, influence, maintenance
from hbcore.engine.policy.placement import choose_placement
from hbcore.engine.policy.target_placement import locate_group
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.messages.coded_text import coded
from hbcore.messages.time_format import format_duration, format_time
from hbcore.model.config import RELATIONS, SECOND
from hbcore.model.heartbeat import GroupRunState, NodeMode, OwnershipState

GROUP_STATES: dict[GroupRunState, GroupState] = {
    GroupRunState.STOPPED: "stopped",
    GroupRunState.STARTING: "starting",
    GroupRunState.STARTED: "started",
    GroupRunState.STOPPING: "stopping",
    GroupRunState.FAILED: "failed",
    GroupRunState.BLOCKED: "blocked",
    GroupRunState.UNKNOWN: "unknown",
}
# The group's owner is lost, but has not stopped it.
STILL_SERVED_CODES = ("vip-answers", "left-blocked", Blocker.STILL_ANSWERS, Obstacle.FENCING_WITHHELD)
# These announce a takeover or a start, which does not happen while no node may promote its DRBD replica.
TAKEOVER_PROGRESS_CODES = (
    "why-fencing",
    "why-grace-period",
    "why-initdead",
    "why-vote-pending",
    "why-probing",
    "why-left-to-peer",
    "why-owner-waits",
    "why-fencing-no-successor",
)


def get_maintenance_stage(state: EngineState, group: Group, now_ns: int) -> Literal["", "pending", "on", "ending"]:
    """Return the value for `GroupStatus.maintenance`, or "" if the group is not in maintenance."""
    override = state.maintenance_of(group.name)
    if override is None:
        return ""
    if override.ending:
        return "ending"
    # Only the owner has to wait. A node that is lost after the owner has frozen changes nothing.
    if override.owner in state.peers:
        report = state.peers[override.owner].group_report(group.wire_id)
        return "on" if group.frozen and (report is None or report.frozen) else "pending"
    waiting = not group.frozen if override.owner else maintenance.find_unfrozen_nodes(state, group, now_ns)
    return "pending" if waiting else "on"


def find_maintained_holder(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the node on which a group in maintenance runs or, if there is not exactly one, its recorded owner."""
    instances = maintenance.find_instances(state, group, now_ns)
    return instances[0] if len(instances) == 1 else state.running_node(group.name, now_ns)


def describe_maintenance(state: EngineState, group: Group, now_ns: int) -> tuple[str, dict[str, str]]:
    """Return the message code and arguments for a group in maintenance."""
    stage = get_maintenance_stage(state, group, now_ns)
    holder = find_maintained_holder(state, group, now_ns)
    args = {"group": group.definition.display_name, "node": holder}
    instances = maintenance.find_instances(state, group, now_ns)
    if holder in state.peers and state.peers[holder].state(now_ns) in (PeerState.LOST, PeerState.LEFT):
        return "maintenance-owner-lost", args
    if stage == "ending":
        code, nodes = maintenance.find_exit_obstacle(state, group, now_ns)
        return code or "maintenance-adopting", args | {"nodes": ", ".join(nodes)}
    if stage == "pending":
        nodes = maintenance.find_unfrozen_nodes(state, group, now_ns)
        return "maintenance-pending", args | {"nodes": ", ".join(nodes) or "-"}
    if get_group_run_state(state, group, holder, now_ns) == "started":
        return "maintenance-running", args
    return "maintenance-partly-running" if instances else "maintenance-not-running", args


def get_group_run_state(state: EngineState, group: Group, holder: str, now_ns: int) -> GroupState:
    reports = state.reports.of(group)
    peer_unknown = group.lifecycle.run_state is GroupRunState.STOPPED and any(
        r.state is GroupRunState.UNKNOWN for r in reports.values()
    )
    if holder == state.node_name or (not holder and not peer_unknown):
        return GROUP_STATES[group.lifecycle.run_state]
    if not holder:
        return "unknown"
    report = reports.get(holder)
    if report is None or state.peers[holder].is_report_expired(now_ns):
        return "unknown"  # it may still be running on the silent node
    return GROUP_STATES[report.state]


def build_reason_args(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int) -> dict[str, str]:
    return group_message_args(state, group, inputs.failures, now_ns)


def group_message_args(
    state: EngineState, group: Group, failures: Mapping[tuple[str, str], str], now_ns: int, peer: str = ""
) -> dict[str, str]:
    """Return every argument that a "why-*" message about the group may use.

    `failures` has the latest failure by node and group. `peer` defaults to the holder, or the best-ranked other node.
    """
    holder = locate_group(state, group, now_ns)
    peer = peer or next((node for node in (holder, *state.rank_nodes(group)) if node in state.peers), state.node_name)
    local_failure, peer_failure = (
        failures.get((node, group.name), coded("failed-unknown-cause", node=node)) for node in (state.node_name, peer)
    )
    return {
        "failed_here": local_failure,
        "failed_there": peer_failure,
        "group": group.definition.display_name,
        "peer": peer,
        "node": state.node_name,
        # A plan gives "node" and "peer" other meanings, but a blocker about DRBD is always about the local replica.
        "replica_node": state.node_name,
        "partner_node": next((node for node in group.definition.prefer if node != state.node_name), "-"),
        "previous_owner": group.election.vote or group.election.unlisted_node or peer,
        "blocked": abbreviate_names(state.reports.blocked_nodes(group)) or "-",
        "active": abbreviate_names(
            [node for node in exclusion.active_nodes(state, group, now_ns) if node != group.election.vote]
        )
        or "-",
        "unprobed": abbreviate_names(exclusion.unprobed_nodes(state, group, now_ns)) or "-",
        "preferred_node": state.failback_node(group),
        **{kind: _format_groups(state, getattr(group.definition, kind)) for kind in RELATIONS},
        "dependents": _format_groups(state, (other.name for other in influence.list_dependents(state, group))),
        "failover_time": format_time(state.unix_s(delayed_takeover.find_wait_end_ns(state, group, now_ns))),
        "home": home.find_home(state, group, now_ns) or "-",
        "repair": _advise_on_failover(state, group, now_ns),
        "failback_delay": format_duration(group.definition.failback_delay_ns / SECOND),
        "checks": abbreviate_names([check.definition.name for check in group.checks.failing]) or "-",
        "ping_target": group.environment.ping_target or "-",
        "ip": abbreviate_names(group.address_probe.ips) or "-",
        "mac": format_macs(group.address_probe.foreign_macs) or "-",
        "holder": format_macs(group.address_probe.peer_macs) or "-",
    }


def _advise_on_failover(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the next step toward the failover of a group that waits for an operator, as this node would accept it."""
    name = group.definition.display_name
    match failover.choose_target(state, group, now_ns) if failover.is_awaited(state, group, now_ns) else None:
        case str(node) if group.definition.has_manual_failover and not home.find_home(state, group, now_ns):
            return coded("failover-choose", group=name)
        case str(node):
            return coded("failover-move", group=name, node=node)
        case failover.Refusal(failover.NEEDS_CONFIRMATION, args) if not state.is_witness:  # it may refuse that
            return coded("failover-confirm", group=name, node=args["node"])
        case failover.Refusal(failover.STARTED_ALONE, args):
            return coded("failover-confirm-alone", group=name, node=args["peer"])
        case failover.Refusal(failover.FENCING_WITHHELD, args):
            return coded("remedy-why-fencing-withheld", peer=args["peer"])
        case _:
            return coded("failover-later", group=name)


def _format_groups(state: EngineState, ids: Iterable[str]) -> str:
    names = [state.groups[name].definition.display_name if name in state.groups else name for name in ids]
    return abbreviate_names(names) or "-"


def list_reasons(state: EngineState, group: Group, location: str, inputs: StatusInputs, now_ns: int) -> list[Message]:
    """Return the value for `GroupStatus.reasons`. A lack of current data comes first, as it outlasts the others."""
    reasons = [*_explain_limited_stop(group, now_ns), *_explain_group(state, group, location, inputs, now_ns)]
    if (obstacle := explain_missing_replica(state, group, inputs, now_ns)) is None:
        return reasons
    return [obstacle, *(reason for reason in reasons if reason.code not in (obstacle.code, *TAKEOVER_PROGRESS_CODES))]


def _explain_limited_stop(group: Group, now_ns: int) -> list[Message]:
    """Return how much time remains for the stop of a resource that has failed, if one is in progress."""
    return [
        make_message(
            "why-stop-kills" if entry.resource.kill_after_ns else "why-stop-times-out",
            resource=entry.resource.name,
            seconds=str(math.ceil((entry.stop_due_ns - now_ns) / SECOND)),
        )
        for entry in group.lifecycle.resources
        if entry.state is ResourcePhase.STOPPING and entry.stop_due_ns > now_ns
    ]


def explain_missing_replica(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int) -> Message | None:
    """Return why no reachable node has a DRBD replica on which the stopped group may start; None if one has."""
    obstacle = eligibility.find_replica_obstacle(state, group, now_ns)
    if obstacle is None or (not group.is_owner and explain_not_running(state, group, now_ns) in STILL_SERVED_CODES):
        return None
    code, node = obstacle
    peer = node if node in state.peers else ""
    return make_message(f"why-{code}", **group_message_args(state, group, inputs.failures, now_ns, peer))


def explain_pending_change(state: EngineState, group: Group, now_ns: int) -> list[Message]:
    """Return the message that says what a change of the group is waiting for, if it waits."""
    if group.lifecycle.has_unprobed and (holder := reconcile.find_awaited_stop(state, group)):
        return [make_message("why-resource-held", holder=holder.definition.display_name, node=state.node_name)]
    if (group.is_removed or not group.is_current) and reconcile.is_frozen(state, group, now_ns):
        return [make_message("why-change-frozen")]
    if group.is_removed:
        return [make_message("why-group-removed")]
    if nodes := exclusion.nodes_delaying_edit(state, group, now_ns):
        return [make_message("why-change-awaits-nodes", nodes=abbreviate_names(nodes))]
    return []


def _explain_group(state: EngineState, group: Group, location: str, inputs: StatusInputs, now_ns: int) -> list[Message]:
    """Return the messages that explain why the group runs on this node, or why it does not."""

    def build_args() -> dict[str, str]:  # on demand, because that is slow and most groups need no explanation
        return build_reason_args(state, group, inputs, now_ns)

    def explain(code: str, args: Mapping[str, str] | None = None) -> list[Message]:
        if code == Blocker.STOPPED and state.is_omitted(group.name):
            code = Blocker.OMITTED  # `hbctl group start` would be refused
        return [make_message(f"why-{code}", **args or build_args())] if code else []

    if blocking := dependents.find_blocking(state, group):
        return [make_message("blocked-by-dependent", dependent=blocking.definition.display_name, **build_args())]
    if group.phase is GroupPhase.BLOCKED:
        return [make_message("group-blocked", **build_args())]
    if group.phase is GroupPhase.SUSPENDED:
        return [make_message("why-suspended")]
    if group.phase is GroupPhase.STOPPING:
        cause, _ = group.lifecycle.stop_reason
        args = build_args()
        reason = coded(f"why-{cause}", **args)
        if cause == Blocker.STOPPED and state.is_wanted(group.name):
            reason = coded(f"cause-{cause}")  # the advice to start it is obsolete
        stopping = make_message("stopping-because", reason=reason, **args)
        if any(member.stop_failures for member in group.lifecycle.resources):
            return [make_message("why-stop-fails", **args), stopping]
        return [stopping, *_explain_awaited_dependents(state, group)]
    pending = [*_explain_awaited_dependents(state, group), *explain_pending_change(state, group, now_ns)]
    if group.is_removed:
        return pending
    run_state = get_group_run_state(state, group, location, now_ns)
    is_down = run_state in ("stopped", "failed", "unknown")
    displaced = location and state.pinned_node(group.name) not in ("", location) and not state.is_move_pending(group)
    pin = explain("pinned-elsewhere") if displaced and not is_down else []
    for primary in dependents.list_primaries(state, group):
        if primary.configured.has_disabled_service and state.is_enabled(group.name):
            return [make_message("why-primary-disabled", other=primary.definition.display_name), *pending]
    if not group.is_owner:
        failed_peer = _explain_failed_peer(state, group, location, inputs, now_ns)
        code = _find_standby_reason(state, group, location, run_state, now_ns)
        if code == Obstacle.LEFT_TO_PEER and (pending or not is_down):
            code = ""
        owner = location or group.election.vote
        if code == Obstacle.LEFT_TO_PEER and owner in state.peers and not failed_peer:
            return [*(_explain_owner(state, group, state.peers[owner], inputs, now_ns) or explain(code)), *pin]
        return [*explain(code), *failed_peer, *pending, *pin]
    code = explain_not_running(state, group, now_ns)
    awaited_args = None
    if not code:
        placement = choose_placement(state, group, now_ns)
        code = placement.code
        if placement.awaited:
            awaited_args = group_message_args(state, group, inputs.failures, now_ns, placement.awaited)
            awaited_args["preferred_node"] = placement.awaited
    reasons = [*pending, *explain(code, awaited_args), *pin]
    if group.decision == "O7":
        reasons += explain("alone-no-ping-target", awaited_args)
    return reasons


def _explain_owner(
    state: EngineState, group: Group, owner: PeerView, inputs: StatusInputs, now_ns: int
) -> list[Message]:
    """Return what this node knows about the peer to which it leaves a group that is down."""
    if owner.state(now_ns) is PeerState.LOST or owner.is_report_expired(now_ns):
        return [make_message("why-owner-silent", peer=owner.name)]
    report = owner.group_report(group.wire_id)
    if report is None or report.ownership is not OwnershipState.HOLDS or not state.is_enabled(group.name):
        return []
    reasons = [make_message("why-owner-waits", peer=owner.name)]
    if blocker := eligibility.find_blocker(state, owner.name, group, now_ns):  # as far as its heartbeats show one
        args = group_message_args(state, group, inputs.failures, now_ns, owner.name)
        reasons.insert(0, make_message(f"why-{blocker}", **args))
    return reasons


def _explain_awaited_dependents(state: EngineState, group: Group) -> list[Message]:
    names = [other.name for other in dependents.list_awaited(state, group)]
    return [make_message("why-awaits-dependents", dependents=_format_groups(state, names))] if names else []


def _find_standby_reason(state: EngineState, group: Group, location: str, run_state: GroupState, now_ns: int) -> str:
    """Return why this non-owner does not run the group, or "" if that needs no explanation."""
    code = explain_not_running(state, group, now_ns)
    if code == Obstacle.LEFT_TO_PEER:
        if run_state in ("starting", "started") and state.pinned_node(group.name) == location:
            return "pinned"
        code = eligibility.find_local_blocker(state, group, now_ns) or code  # why the peer cannot hand it over
    if code in (Blocker.WITNESS, Blocker.EXCLUDED, Blocker.NOT_HOME) and location:
        return Obstacle.LEFT_TO_PEER  # nobody expects the group here
    return "" if code == Blocker.NOT_LEADER else code  # `explain_leader_checks` covers that


def _explain_failed_peer(
    state: EngineState, group: Group, location: str, inputs: StatusInputs, now_ns: int
) -> list[Message]:
    """Return the message about the first live peer that could not start the group, if there is one."""
    for node, peer in state.peers.items():
        if node != location and refuses_start(peer, group) and node in state.live_peers(now_ns):
            args = group_message_args(state, group, inputs.failures, now_ns, node)
            return [make_message("why-start-failed-peer", **args)]
    return []


def explain_leader_checks(group: Group) -> list[Message]:
    names = [check.name for check in group.definition.checks if check.leader]
    return [make_message("why-follows-leader", checks=abbreviate_names(names))] if names else []


def explain_not_running(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the code of the engine's obstacle, or of a more specific message for it."""
    code = controller.find_obstacle(state, group, now_ns)
    is_unproven = code in (Obstacle.ADDRESS_ANSWERS, Obstacle.HOST_ANSWERS, Obstacle.NEEDS_PROOF)
    if is_unproven and any(has_left_blocked(state, peer, group, now_ns) for peer in state.peers.values()):
        return "left-blocked"
    return code


def explain_awaited_proof(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the coded reason if the group waits for an operator to prove that its lost owner is off; otherwise ""."""
    code = explain_not_running(state, group, now_ns)
    if code not in (Obstacle.NEEDS_PROOF, Obstacle.FENCING_WITHHELD):
        return ""
    return coded(f"why-{code}", **group_message_args(state, group, {}, now_ns))


def explain_silent_source(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the coded reason why this node cannot take the group from a peer without two-way contact."""
    args = group_message_args(state, group, {}, now_ns)
    return explain_awaited_proof(state, group, now_ns) or coded(f"why-{Blocker.PEER_ONE_WAY}", **args)


def has_left_blocked(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer has shut down although it failed to stop the group, and is not known to be off since.

    Such a peer sends no goodbye, so the engine treats it as lost.
    """
    if peer.report.mode is not NodeMode.LEAVING or peer.state(now_ns) is not PeerState.LOST:
        return False
    report = peer.group_report(group.wire_id)
    if report is None or report.state is not GroupRunState.BLOCKED:
        return False
    return not off.permits(state, peer, off.Purpose.SKIP_FENCING, now_ns)


def refuses_start(peer: PeerView, group: Group) -> bool:
    """True if the peer reports that the group failed to start there and that it will not retry."""
    report = peer.group_report(group.wire_id)
    return report is not None and report.refuses_start


def format_macs(macs: Iterable[bytes]) -> str:
    return ", ".join(mac.hex(":") for mac in macs)
