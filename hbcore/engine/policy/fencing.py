"""Begin, permit and cancel the attempts to fence another node, and record their results.

`fence_causes` says why a node must be fenced, and the ownership policy which node may do so now. An attempt is canceled
when its cause ends. A successful fence applies only to the incarnation (run of hbcored) that was known when fencing was
requested. See docs/design/fencing.md#attempts.

An agent that cannot reach its device keeps trying, so a command that was due when it was given could take effect in the
peer's turn, or after contact has returned. An attempt therefore only asks a device for its status. Each command to
power the node off needs a `PermitFence`, for which the cause and the turn are checked again once the device answers.

In two-node mode, a peer that has not been heard since this node started is only queried for its power status. Otherwise
two nodes that boot with a broken heartbeat cable would fence each other forever. A majority does fence such a node,
unless heartbeats of an incompatible version have arrived: if they have ended, their sender is probably being upgraded.
"""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.fence_causes import Causes, FenceCause, find_causes
from hbcore.engine.policy.interface import OwnershipPolicy
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.effects import CancelFence, FenceNode, LogEvent, PermitFence
from hbcore.model.events import FenceFinished
from hbcore.model.override import FencingOverride, IgnoreArpOverride, NoSbdOverride, OffOverride, OffProof, Tombstone

MIN_RETRY_NS, MAX_RETRY_NS = 5 * SECOND, 30 * SECOND  # the pause after all devices have failed
WRONG_TARGET_RETRY_NS = 60 * SECOND  # the pause after a device has reported success, but the node has kept running
IN_FLIGHT_GRACE_NS = 2 * SECOND  # heartbeats sent before the node was fenced have arrived by then
PROMPT_ANSWER_NS = 2 * SECOND  # a device that takes longer may have been unreachable
AGENT_CALLS_PER_DEVICE = 4  # status, off, status, and on if its batch fails; a retry shares the timeout of the first
MAX_TURN_GAP = 4  # the most fence delays that a node waits for a turn
COMMANDS_PER_DEVICE = 2  # the first and one retry, each of which may wait for a turn


def request_due_fences(
    state: EngineState, policy: OwnershipPolicy, now_ns: int
) -> Iterator[FenceNode | PermitFence | CancelFence]:
    """Yield a request for each node that must be fenced or queried now, and permit or cancel those in progress."""
    _revoke_confirmations(state, now_ns)
    fenceable = state.config.fenceable_nodes
    # An attempt must also be concluded if its device has been removed meanwhile.
    announced = [name for name, peer in state.peers.items() if peer.fence_attempt.announced and name not in fenceable]
    for name in (*fenceable, *announced):
        if _is_attempt_over(state, name, now_ns):
            state.withdraw_override(FencingOverride, name, now_ns)
        peer = state.peers.get(name)
        if peer is None:
            continue
        _confirm_fenced(state, peer, now_ns)
        attempt = peer.fence_attempt
        policy.prepare_fencing(state, peer, now_ns)
        if attempt.status_only and peer.heard_ns:  # a query that found it powered on must not delay a later fence
            attempt.retry_ns, attempt.error = 0, ""
        if attempt.started_ns:
            yield from _continue_attempt(state, policy, peer, now_ns)
        elif attempt.requested:
            yield _begin_attempt(state, peer, None, now_ns)
        elif name in fenceable and (cause := _find_due_cause(state, policy, peer, now_ns)):
            yield _begin_attempt(state, peer, cause, now_ns)


def on_config_loaded(state: EngineState, previous: ClusterConfig, now_ns: int) -> None:
    """Discard the results of a peer's previous fence devices that do not apply to its new ones."""
    for name, peer in state.peers.items():
        if previous.list_fence_devices(name) != state.config.list_fence_devices(name):
            peer.fence_attempt.retry_ns = 0
        override = state.overrides.get(OffOverride, name)
        has_lost_storage_fencing = name in previous.storage_fenced_nodes - state.config.storage_fenced_nodes
        if has_lost_storage_fencing and override is not None and override.proof is OffProof.DEVICE:
            state.withdraw_override(OffOverride, name, now_ns)  # the lockout would now pass for a loss of power
        if state.config.fences_all_groups != previous.fences_all_groups:
            peer.fence_attempt.held_since_ns = now_ns  # the peer does not know yet which groups this node counts


def _get_fencer(state: EngineState, target: str) -> str:
    """Return the node that has announced that it is fencing `target`, or ""."""
    announcement = state.overrides.get(FencingOverride, target)
    return announcement.fencer if announcement is not None else ""


def _is_attempt_over(state: EngineState, target: str, now_ns: int) -> bool:
    """True unless a node has announced that it is fencing `target`, has not finished, and can still act."""
    fencer_name = _get_fencer(state, target)
    if fencer_name != state.node_name or target not in state.peers:
        fencer = state.peers.get(fencer_name)
        return fencer is None or off.permits(state, fencer, Purpose.END_ITS_FENCING, now_ns)
    peer = state.peers[target]
    if peer.fence_attempt.announced:
        return not peer.fence_attempt.started_ns and not peer.fence_attempt.confirmed_off_ns
    # The previous daemon began the attempt, and its agent may still be running.
    return all(
        now_ns - peer.created_ns >= device.timeout_ns for device in state.config.fencing if device.node == target
    )


def _begin_attempt(state: EngineState, peer: PeerView, cause: FenceCause | None, now_ns: int) -> FenceNode:
    """Return the request to fence the peer, and record and announce the attempt.

    `cause` is None if an operator requested it. An automatic attempt on a peer that was never heard only queries its
    power state, in two-node mode or if the peer may run an incompatible version.
    """
    attempt = peer.fence_attempt
    is_spared = peer.may_be_incompatible if state.uses_majority else not peer.heard_ns
    status_only = cause is not None and is_spared
    attempt.requested, attempt.started_ns, attempt.due_since_ns, attempt.status_only = False, now_ns, 0, status_only
    attempt.cancellable, attempt.cancelled = cause is not None and not status_only, False
    if not status_only:
        if cause is not None:
            state.log.append(LogEvent(cause.value, (("node", peer.name),), "warning", "fence", peer.name))
        attempt.announced = True
        # The expiry matters only if this node is lost before it has the result.
        limit_ns = compute_attempt_limit_ns(state.config, peer.name, peer.fence_delay_ns)
        expires_s = state.unix_s(now_ns) + limit_ns // SECOND
        state.put_override(FencingOverride(peer.name, state.node_name, expires_s=expires_s), now_ns)
    incarnation = off.current_incarnation(state, peer, now_ns) if state.uses_majority else peer.incarnation
    # A node that is back before it counts as lost would block the group again, and be fenced forever.
    min_off_ns = max(state.lease.deadtime_ns, peer.deadtime_ns) if cause is FenceCause.STOP_FAILED else 0
    lacks_sbd = _lacks_sbd(state, peer)
    if cause is None:  # an operator's request is for all groups
        is_lockout_useful = all(state.is_lockout_proof(peer.name, group) for group in state.groups.values())
    else:
        waiting = find_causes(state, peer, now_ns)
        is_lockout_useful = any(state.is_lockout_proof(peer.name, group) for group, _ in waiting)
    needs_power = not is_lockout_useful and state.config.has_power_device(peer.name)
    return FenceNode(
        peer.name,
        incarnation,
        status_only,
        keep_off=state.quorum_forced,
        min_off_ns=min_off_ns,
        lacks_sbd=lacks_sbd,
        needs_power=needs_power,
    )


def compute_attempt_limit_ns(config: ClusterConfig, node: str, fence_delay_ns: int) -> int:
    """Return how long an attempt to fence `node` can take, if it needs all devices and misses a turn each time."""
    turns_ns = 0 if config.uses_majority else COMMANDS_PER_DEVICE * MAX_TURN_GAP * fence_delay_ns
    devices = (device for device in config.fencing if device.node == node)
    return sum(device.delay_ns + AGENT_CALLS_PER_DEVICE * device.timeout_ns + turns_ns for device in devices)


def _lacks_sbd(state: EngineState, peer: PeerView) -> bool:
    return state.overrides.get(NoSbdOverride, peer.name) is not None


def _continue_attempt(
    state: EngineState, policy: OwnershipPolicy, peer: PeerView, now_ns: int
) -> Iterator[PermitFence | CancelFence]:
    """Cancel the attempt if its cause has ended, or else permit the command that waits, once that is due."""
    attempt = peer.fence_attempt
    if attempt.requested and attempt.cancellable:  # the operator's request takes over the automatic attempt
        attempt.requested = attempt.cancellable = False
    if attempt.cancellable:
        causes = find_causes(state, peer, now_ns)
        if not causes:
            attempt.cancellable, attempt.cancelled = False, True
            yield CancelFence(peer.name)
        elif attempt.ready_ns and not _is_command_due(state, policy, peer, causes, now_ns):
            return
    if attempt.ready_ns and not attempt.cancelled:
        attempt.ready_ns = 0
        yield PermitFence(peer.name, _lacks_sbd(state, peer))


def _is_command_due(state: EngineState, policy: OwnershipPolicy, peer: PeerView, causes: Causes, now_ns: int) -> bool:
    """True if an automatic attempt, whose device has answered, may power the peer off now."""
    attempt = peer.fence_attempt
    # A late answer may mean that the network has just returned. The peer's next heartbeat then ends the cause.
    is_late = attempt.ready_ns - attempt.started_ns > PROMPT_ANSWER_NS
    if is_late and now_ns - attempt.ready_ns < 2 * state.lease.keepalive_ns:
        return False
    return policy.is_turn_to_fence(state, peer, causes, now_ns)


def on_fence_result(state: EngineState, event: FenceFinished, now_ns: int) -> None:
    """Record the result of a fencing attempt.

    A failed attempt is repeated after a pause as long as the node's silence so far, which doubles it each time. A
    device that was briefly busy then costs seconds, and a broken one does not flood the log. A node that is heard may
    still be serving other groups, so it gets the longest pause.
    """
    peer = state.peers[event.node]
    attempt = peer.fence_attempt
    attempt.started_ns = attempt.ready_ns = 0
    attempt.error = "" if attempt.cancelled else event.error
    if event.error and attempt.cancelled:
        state.log.append(LogEvent("fence-canceled", (("node", event.node),), "info", "fence", event.node))
    elif event.error:
        silent_ns = peer.silent_ns(now_ns) if peer.state(now_ns) is PeerState.LOST else MAX_RETRY_NS
        attempt.retry_ns = now_ns + min(max(silent_ns, MIN_RETRY_NS), MAX_RETRY_NS)
        args = (("node", event.node), ("error", event.error))
        if not attempt.status_only:  # status queries repeat indefinitely, and the alarm already covers them
            state.log.append(LogEvent("fence-failed", args, "error", "failure", event.node))
    else:
        state.log.append(LogEvent("fenced", (("node", event.node),), "warning", "fence", event.node))
        attempt.confirmed_off_ns, attempt.incarnation, attempt.is_lockout = now_ns, event.incarnation, event.is_lockout
        _confirm_fenced(state, peer, now_ns)


def _revoke_confirmations(state: EngineState, now_ns: int) -> None:
    """Revoke the confirmation that a node is off once it is heard again, so that it must be fenced again if lost.

    If hbcored has not restarted on that node since, the confirmation was wrong, and an error is logged.
    A relayed departure is revoked too.
    """
    for peer in state.peers.values():
        if peer.two_way_for_ns(now_ns) < IN_FLIGHT_GRACE_NS:
            continue
        state.withdraw_override(IgnoreArpOverride, peer.name, now_ns)
        override = state.overrides.get(OffOverride, peer.name) if state.uses_majority else None
        if override is None:
            continue
        confirmation = off.find_confirmation(state, peer)
        if confirmation is not None and not confirmation.is_lockout:  # a paused machine outlives its lockout
            state.log.append(
                LogEvent(
                    "confirm-off-revoked", (("node", peer.name), ("by", override.author)), "error", "fence", peer.name
                )
            )
        state.put_override(Tombstone.of(OffOverride, peer.name), now_ns)


def _confirm_fenced(state: EngineState, peer: PeerView, now_ns: int) -> None:
    """Record the peer as off once its fence device has reported success and its heartbeats have timed out.

    The device's report is discarded if the peer is heard after it.
    """
    attempt = peer.fence_attempt
    if not attempt.confirmed_off_ns:
        return
    if max(peer.heard_ns, peer.unreadable_ns) > attempt.confirmed_off_ns + IN_FLIGHT_GRACE_NS:
        attempt.confirmed_off_ns = 0
        if peer.incarnation <= attempt.incarnation:  # the device acted on another machine
            attempt.retry_ns = now_ns + WRONG_TARGET_RETRY_NS
        return
    if peer.state(now_ns) not in (PeerState.LOST, PeerState.LEFT):
        return
    silent, attempt.confirmed_off_ns = peer.heard_ns <= attempt.confirmed_off_ns, 0
    if silent and state.uses_majority:
        _replicate_result(state, peer, now_ns)
    elif silent and peer.incarnation == attempt.incarnation:
        peer.confirm_off(now_ns, by_device=True, is_lockout=attempt.is_lockout)
        for group in state.groups.values():  # earlier replies came from a machine that is off now
            group.address_probe.restart()


def _find_due_cause(state: EngineState, policy: OwnershipPolicy, peer: PeerView, now_ns: int) -> FenceCause | None:
    """Return why this node must fence the peer now, or None if there is no cause or it is another node's turn."""
    attempt = peer.fence_attempt
    causes = find_causes(state, peer, now_ns)
    fencer = state.peers.get(_get_fencer(state, peer.name))
    if not causes or attempt.confirmed_off_ns or (fencer is not None and fencer.is_in_contact(now_ns)):
        attempt.due_since_ns = 0
        return None
    attempt.due_since_ns = attempt.due_since_ns or now_ns
    _, cause = causes[0]
    return cause if now_ns >= attempt.retry_ns and policy.is_turn_to_fence(state, peer, causes, now_ns) else None


def publish_sbd_state(state: EngineState, now_ns: int, *, lacks_sbd: bool) -> None:
    """Tell the other nodes whether sbd is missing here. As an override, that outlasts their restarts."""
    if not lacks_sbd:
        state.put_override(Tombstone.of(NoSbdOverride, state.node_name), now_ns)
    elif state.overrides.get(NoSbdOverride, state.node_name) is None:
        state.put_override(NoSbdOverride(state.node_name), now_ns)


def _replicate_result(state: EngineState, peer: PeerView, now_ns: int) -> None:
    """Tell the voters that a device has fenced the peer.

    `OffProof` has no value for a lockout, and the wire format fixes it. For a node with storage fencing, DEVICE
    therefore means a lockout, and a loss of power is sent as OPERATOR, which is proof for every group.
    """
    attempt = peer.fence_attempt
    means_lockout = peer.name in state.config.storage_fenced_nodes
    earlier = off.find_replicated(state, peer) if off.is_replicated(state, peer, attempt.incarnation) else None
    if attempt.is_lockout and (not means_lockout or (earlier is not None and not earlier.is_lockout)):
        return  # it would pass for more than it is, or replace a stronger proof
    proof = OffProof.OPERATOR if means_lockout and not attempt.is_lockout else OffProof.DEVICE
    state.put_override(OffOverride(peer.name, attempt.incarnation, proof), now_ns)
