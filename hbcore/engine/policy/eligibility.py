"""Decide which nodes can run a group. Nothing here changes any state."""

from __future__ import annotations

from collections.abc import Container, Iterator
from itertools import chain

from hbcore.engine.groups.blockers import (
    CONSTRAINT_BLOCKERS,
    NETWORK_PROBLEMS,
    NOT_STOPPED_BLOCKERS,
    REPLICA_BLOCKERS,
    STALE_DATA_BLOCKERS,
    STANDBY_BLOCKERS,
    START_ONLY_BLOCKERS,
    STRANDED_BLOCKERS,
    Blocker,
)
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import off
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import definition_differs
from hbcore.engine.operator.overrides import CATCH_UP_HEARTBEATS
from hbcore.engine.policy import (
    constraints,
    delayed_takeover,
    dependents,
    exclusion,
    health,
    home,
    replication,
)
from hbcore.engine.policy.two_node_table import PeerState, VipStatus
from hbcore.engine.state import ABSENT_PEER_BLOCKERS, EngineState
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeMode


def find_blocker(state: EngineState, node: str, group: Group, now_ns: int, ignore: Container[str] = ()) -> str:
    """Return the code of the first reason why the group cannot run on `node`; "" if it can.

    Codes in `ignore` are skipped. With `all_fail: keep`, an unhealthy node can run the group as a last resort.
    """
    blockers = chain(_node_blockers(state, node, group, now_ns), _constraint_blockers(state, node, group, now_ns))
    return next((code for code in blockers if code not in ignore), "")


def find_local_blocker(state: EngineState, group: Group, now_ns: int, ignore: Container[str] = ()) -> str:
    """Like `find_blocker`, for this node's own decisions. These also defer to a healthier peer."""
    blockers = chain(
        _node_blockers(state, state.node_name, group, now_ns),
        _health_deferrals(state, group, now_ns),
        _constraint_blockers(state, state.node_name, group, now_ns),
    )
    return next((code for code in blockers if code not in ignore), "")


def find_move_blocker(state: EngineState, node: str, group: Group, now_ns: int, ignore: Container[str] = ()) -> str:
    """Like `find_blocker`, for the target of a move that is not a last resort. It must also be healthy."""
    return find_blocker(state, node, group, now_ns, ignore) or health.find_target_blocker(state, group, node)


def find_failover_blocker(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the code with which the group's `failover` setting keeps it from starting on every node, or ""."""
    blockers = _node_blockers(state, state.node_name, group, now_ns)
    return next((code for code in blockers if code in STRANDED_BLOCKERS or code == Blocker.TAKEOVER_SCHEDULED), "")


def find_promotion_blocker(state: EngineState, group: Group, now_ns: int) -> str:
    """Like `find_local_blocker`, without what `hbctl drbd promote` lifts, or what ends once the peer is off."""
    unbound = home.assume_unbound(state, [group.name])
    ignored = {*STALE_DATA_BLOCKERS, *NOT_STOPPED_BLOCKERS, Blocker.STARTED_ALONE}
    return find_local_blocker(unbound, group, now_ns, ignored)


def find_peer_blocker(state: EngineState, group: Group, now_ns: int) -> str:
    """Like `find_blocker`, for the peer. Two-node mode only."""
    return find_blocker(state, state.peer.name, group, now_ns)


def is_eligible(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if nothing blocks a start on this node."""
    return not find_start_blocker(state, group, now_ns)


def find_start_blocker(state: EngineState, group: Group, now_ns: int) -> str:
    """Like `find_local_blocker`, but standby is ignored if every peer is in standby too."""
    all_in_standby = all(find_blocker(state, node, group, now_ns) == Blocker.PEER_STANDBY for node in state.peers)
    return find_local_blocker(state, group, now_ns, ignore=STANDBY_BLOCKERS if all_in_standby else ())


def counts_as_stable(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer's `eligible_since_ns` is to begin or to continue.

    Every change leaves the nodes with different versions for a moment, which must not restart a failback delay.
    """
    ignored = CONSTRAINT_BLOCKERS
    if peer.group_history(group.wire_id).eligible_since_ns:
        ignored |= {Blocker.CONFIG_DIFFERS}
    return not find_blocker(state, peer.name, group, now_ns, ignored)


def is_barred_by_fault(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a fault of this host, its network, a replica or a mandatory check keeps the group from running here."""
    problem = group.environment.problem
    is_tolerated = problem in START_ONLY_BLOCKERS and group.phase is GroupPhase.RUNNING
    if problem not in ("", Blocker.HOST_NOT_INSPECTED) and not is_tolerated:
        return True
    return (
        bool(group.network_lost_ns)
        or _is_cut_off(state, group, now_ns)
        or replication.find_local_blocker(state, group, now_ns) in REPLICA_BLOCKERS
        or health.must_stop(state, group, state.node_name)
    )


def is_only_healthy_node(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group has checks, they pass on this node, and no healthy peer can run the group."""
    peers = (node for node in group.definition.prefer if node != state.node_name)
    return (
        bool(group.definition.checks)
        and health.is_healthy(state, group, state.node_name)
        and all(find_move_blocker(state, node, group, now_ns) for node in peers)
    )


def find_replica_obstacle(state: EngineState, group: Group, now_ns: int) -> tuple[str, str] | None:
    """Return (blocker, node) if no node can start the group, and that node's replica is the reason; otherwise None.

    This node's own reason comes first, because it is more precise than what a peer's heartbeats say.
    """
    if not group.replicas or not state.is_enabled(group.name) or state.maintenance_of(group.name) is not None:
        return None
    nodes = group.definition.prefer
    run_states = [report.state for report in state.reports.live(group, now_ns).values()]
    if not replication.INACTIVE_STATES.issuperset((group.lifecycle.run_state, *run_states)):
        return None
    if not all(find_blocker(state, node, group, now_ns, CONSTRAINT_BLOCKERS) for node in nodes):
        return None
    if code := replication.find_local_blocker(state, group, now_ns):
        return code, state.node_name
    live = state.live_peers(now_ns)
    blocked = (node for node in nodes if node in live and replication.is_blocked_on(state, group, node, now_ns))
    return next(((Blocker.PEER_REPLICA_NOT_IN_SYNC, node) for node in blocked), None)


def is_peer_starting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node has stopped the group for a shutdown, and the peer is about to start it on its replicas.

    DRBD marks a replica as outdated if it is taken down while its peer is primary. Waiting for the promotion therefore
    spares the peer from having to fence a node that is being rebooted. The wait lasts until the peer has started the
    group, because it may revert a promotion if DRBD disconnects before it has read the result.
    """
    is_connected = any(replica.state.connected for replica in group.replicas)
    if not is_connected or now_ns - group.lifecycle.since_ns >= replication.HANDOVER_WAIT_NS:
        return False
    peer = replication.find_peer(state, group)
    report = peer.group_report(group.wire_id)
    if report is not None and report.state is GroupRunState.STARTED:
        return False
    return not find_blocker(state, peer.name, group, now_ns)


def must_wait_for_peer(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the end of `initdead` does not permit this node of a pair to take over the group.

    This is Corosync's `wait_for_all`, for exclusive groups (docs/design/two-nodes.md#proof). It does not apply to a
    group that has kept running through a crash of hbcored.
    """
    if not group.exclusive or not state.has_started_alone or group.is_owner:
        return False
    was_running_here = group.ownership.assigned and group.lifecycle.is_managed
    return not was_running_here and state.peer.state(now_ns) is PeerState.LOST


def is_held_for_maintenance(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group is in maintenance according to this node or a live peer, so that it must not start."""
    reports = state.reports.live(group, now_ns).values()
    return state.maintenance_of(group.name) is not None or any(report.frozen for report in reports)


def is_catching_up(state: EngineState, now_ns: int) -> bool:
    """True while a peer that has come into contact may have overrides, such as a stop, that this node lacks."""
    return any(
        not peer.has_matched_overrides
        and peer.is_in_contact(now_ns)
        and peer.report.overrides_digest != 0  # without a working daemon, the peer sends none
        and peer.report.mode is not NodeMode.UNMANAGED
        and peer.two_way_for_ns(now_ns) < CATCH_UP_HEARTBEATS * state.lease.keepalive_ns
        for peer in state.peers.values()
    )


def is_ping_failure_actionable(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a ping target that answers only other nodes justifies moving the group away from this node.

    Routers treat ICMP as low-priority traffic. If the target still answers ARP or Neighbor Discovery, or answers
    pings intermittently, a non-exclusive group therefore moves only after the grace period. An exclusive group
    always waits that long, and stays for as long as the target answers ARP.
    """
    check = state.connectivity.get(group.environment.ping_target)
    if check is None or group.lifecycle.stopped:
        return True
    seen_ns = group.address_probe.ping_target_seen_ns
    answers_arp = seen_ns > 0 and now_ns - seen_ns <= state.lease.grace_ns
    if now_ns - check.silent_since_ns < state.lease.grace_ns:
        return not group.exclusive and not answers_arp and not check.is_flapping(now_ns)
    return not group.exclusive or not answers_arp


def awaits_network(group: Group) -> bool:
    """True if an active exclusive group keeps its services, although one of its addresses cannot be placed here.

    systemd-networkd removes a node's addresses whenever the carrier is lost, and `netplan apply` does so too. That
    must cost a database no more than the lost carrier itself, so `_must_yield_for_network` decides in both cases.
    """
    return group.exclusive and group.environment.problem in NETWORK_PROBLEMS and not group.lifecycle.is_down


def awaits_confirmation(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node of a pair takes the group from its lost peer only after `hbctl fence confirm`."""
    if state.uses_majority or not group.exclusive or group.is_owner or state.peer.state(now_ns) is not PeerState.LOST:
        return False
    is_manual = state.get_fencing_config(group).fence_method(state.peer.name, group.definition) == "manual"
    return is_manual and not off.permits(state, state.peer, off.Purpose.TAKE_OVER_IN_PAIR, now_ns, group)


def _node_blockers(state: EngineState, node: str, group: Group, now_ns: int) -> Iterator[str]:
    """Yield the codes of the reasons why the group cannot run on `node`, ignoring constraints between groups."""
    if group.definition.excludes(node):
        yield Blocker.EXCLUDED
    yield from _maintenance_blockers(state, node, group, now_ns)
    if node == state.node_name:
        yield from _local_blockers(state, group, now_ns)
    else:
        yield from _peer_blockers(state, state.peers[node], group, now_ns)
    if state.is_being_fenced(node):
        yield Blocker.FENCING
    if code := health.find_blocker(state, group, node, now_ns):
        yield code
    if code := home.find_blocker(state, group, node, now_ns):
        yield code


def _maintenance_blockers(state: EngineState, node: str, group: Group, now_ns: int) -> Iterator[str]:
    if node != state.node_name:
        if state.maintenance_of(group.name) is not None:
            yield Blocker.MAINTENANCE
    elif group.maintenance_seq > state.durable_seq and state.disk_unusable:
        yield Blocker.MAINTENANCE  # after a restart, this node would consider the group frozen and drop its lease
    elif group.lifecycle.has_instance and not group.frozen:
        return  # resources that run here may still be claimed, which starts nothing
    elif is_held_for_maintenance(state, group, now_ns):
        yield Blocker.MAINTENANCE
    if state.is_in_maintenance(node):
        yield Blocker.NODE_MAINTENANCE


def _constraint_blockers(state: EngineState, node: str, group: Group, now_ns: int) -> Iterator[str]:
    """Yield the codes of the constraints between groups that keep the group from running on `node`.

    A running group does not move because of a group in maintenance, whose recorded owner may be out of date.
    """
    blockers = constraints.find_blockers(group.definition, node, lambda name: state.running_node(name, now_ns))
    primary = group.definition.ordered_primary
    is_beside_primary = bool(primary) and node == state.node_name == state.running_node(primary, now_ns)
    if is_beside_primary and not dependents.may_start(state, group):
        blockers = chain(blockers, [Blocker.AFTER])
    if (
        node == state.node_name
        and any(map(state.maintenance_of, group.definition.runs_with))
        and group.lifecycle.running
    ):
        return (code for code in blockers if code is Blocker.AFTER)
    return blockers


def _local_blockers(state: EngineState, group: Group, now_ns: int) -> Iterator[str]:
    if state.node_name not in group.definition.prefer:
        yield Blocker.WITNESS
    if state.membership.has_duplicate_name(now_ns, state.lease.deadtime_ns):
        yield Blocker.DUPLICATE_NAME
    if state.membership.leaving:
        yield Blocker.LEAVING
    if not state.is_wanted(group.name):
        yield Blocker.STOPPED
    if state.is_omitted(group.name):
        yield Blocker.OMITTED
    if state.is_standby(state.node_name) and not replication.has_only_current_copy(group):
        yield Blocker.STANDBY_HERE
    code = replication.find_local_blocker(state, group, now_ns)
    if code and not (code == Blocker.REPLICA_UNKNOWN and group.lifecycle.has_deferred):  # it has just been added
        yield code
    if group.lifecycle.failed:
        yield Blocker.FAILED_HERE
    problem = group.environment.problem
    if problem and not awaits_network(group):
        yield problem
    if _must_yield_for_network(state, group, now_ns):
        yield problem if problem in NETWORK_PROBLEMS else Blocker.NO_CARRIER
    if must_wait_for_peer(state, group, now_ns):
        yield Blocker.STARTED_ALONE
    if delayed_takeover.is_waiting(state, group, now_ns):
        yield Blocker.TAKEOVER_SCHEDULED
    if group.election.unlisted_node:
        yield Blocker.UNLISTED
    lacks_version = state.is_outdated or _is_disputed(state, group)
    lacks_state = group.exclusive and state.overrides.is_lost
    if (lacks_version or lacks_state) and not (group.lifecycle.is_managed or group.lifecycle.fully_running):
        yield Blocker.STATE_LOST if lacks_state else Blocker.CONFIG_DIFFERS
    if state.uses_majority and _is_cut_off(state, group, now_ns):
        yield Blocker.CUT_OFF
    if state.uses_majority and group.exclusive and not group.is_owner:
        if exclusion.unfenced_nodes(state, now_ns):
            yield Blocker.UNFENCED
        vote = group.election.vote  # that node is the expected owner, which stops the group before a move
        if any(node != vote for node in exclusion.unprobed_nodes(state, group, now_ns)):
            yield Blocker.UNPROBED
        if vote and any(node != vote for node in exclusion.active_nodes(state, group, now_ns)):
            yield Blocker.ACTIVE_ELSEWHERE
        if _rests_on_confirmation(state, group, now_ns):
            if group.address_probe.address_status(now_ns) is VipStatus.PEER:
                yield Blocker.STILL_ANSWERS
            elif group.environment.device and not group.address_probe.next_round_ns:
                yield Blocker.HOST_NOT_INSPECTED  # the first probe, as after a reload, has not ended
    is_pending = not group.is_applied or (group.phase is GroupPhase.IDLE and group.lifecycle.has_unprobed)
    if is_pending and group.lifecycle.stopped:
        yield Blocker.CHANGE_PENDING


def _is_disputed(state: EngineState, group: Group) -> bool:
    """True if a peer defines the group differently under this node's version number."""
    number = state.config.version.number
    return any(
        peer.report.config_digest != state.config_sync.digest
        and peer.report.config_version.number == number
        and definition_differs(peer, group)
        for peer in state.peers.values()
    )


def _rests_on_confirmation(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if only an operator has confirmed that the group's lost owner is off, which a probe can disprove.

    See docs/design/two-nodes.md#table.
    """
    confirmations = (off.find_replicated(state, peer) for peer in exclusion.silent_holders(state, group, now_ns))
    return any(confirmation is not None and confirmation.by_operator for confirmation in confirmations)


def _is_cut_off(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group's ping target answers a peer that could run the group, but not this node."""
    check = state.connectivity.get(group.environment.ping_target)
    return (
        check is not None
        and check.answers_peer_only(now_ns)
        and is_ping_failure_actionable(state, group, now_ns)
        and any(
            peer_report.connectivity is Connectivity.OK and not any(_node_blockers(state, name, group, now_ns))
            for name, peer_report in state.reports.of(group).items()
        )
    )


def _must_yield_for_network(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if one of the group's interfaces lacks its carrier or its subnet here, and a peer can run the group instead.

    The same fault may have cut the heartbeats or the peer's own link, so the peer's report must postdate the loss.
    An active group also waits until the peer has been eligible for a while, because the ports of a rebooted switch
    return one by one. An active exclusive group waits for the grace period in both respects.
    """
    lost_ns = group.network_lost_ns
    if not lost_ns:
        return False
    active_ns = state.lease.grace_ns if group.exclusive else 2 * state.lease.deadtime_ns
    stable_ns = 0 if group.lifecycle.is_down else active_ns
    if group.exclusive and now_ns - lost_ns < stable_ns:
        return False
    return any(
        peer.report_as_of_ns > lost_ns + state.lease.keepalive_ns
        and now_ns - (peer.group_history(group.wire_id).eligible_since_ns or now_ns) >= stable_ns
        and not any(_node_blockers(state, name, group, now_ns))
        for name, peer in state.peers.items()
    )


def _peer_blockers(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> Iterator[str]:
    peer_state = peer.state(now_ns)
    if peer_state is not PeerState.TWO_WAY:
        yield ABSENT_PEER_BLOCKERS.get(peer_state, Blocker.PEER_ONE_WAY)
    if state.quorum_forced:
        yield Blocker.PEER_NO_QUORUM
    peer_report, mode = peer.group_report(group.wire_id), peer.report.mode
    standby = state.is_standby(peer.name) or mode is NodeMode.STANDBY
    if group.replicas and mode is NodeMode.STANDBY and peer_report is not None and peer_report.ready:
        standby = False  # it has the only current copy
    elif standby:
        yield Blocker.PEER_STANDBY
    elif mode is not NodeMode.ONLINE:
        yield Blocker.PEER_NOT_READY
    may_start_newer = peer.report.config_version.number > state.config.version.number and group.lifecycle.stopped
    if peer_report is None or (definition_differs(peer, group) and not may_start_newer):
        yield Blocker.CONFIG_DIFFERS
    if peer_report is None:
        return
    if replication.is_peer_out_of_sync(state, group, peer_report):
        yield Blocker.PEER_REPLICA_NOT_IN_SYNC
    if peer_report.refuses_start:
        yield Blocker.PEER_FAILED
    elif not peer_report.ready and not standby:
        newest = max(state.config.version.number, state.config_sync.newest.number)
        yield Blocker.CONFIG_DIFFERS if peer.report.config_version.number < newest else Blocker.PEER_NOT_READY
    check = state.connectivity.get(group.environment.ping_target)
    if (
        peer_report.connectivity is Connectivity.FAILED
        and check is not None
        and (check.is_ok(now_ns) or check.answers_peer_only(now_ns))
    ):
        yield Blocker.PEER_ISOLATED


def _health_deferrals(state: EngineState, group: Group, now_ns: int) -> Iterator[str]:
    if not group.definition.checks:
        return
    peers = (node for node in state.rank_nodes(group) if node != state.node_name)
    rivals = [node for node in peers if not find_blocker(state, node, group, now_ns, (Blocker.PEER_CHECK_UNKNOWN,))]
    if code := health.find_deferral(state, group, rivals, now_ns):
        yield code
