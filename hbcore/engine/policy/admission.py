"""Decide whether new group definitions may be committed (docs/design/configuration.md#changes).

Votes and leases belong to groups, so they do not protect a resource that two versions have in different groups.
Structural changes therefore happen one at a time: when one is committed, no server still runs what an earlier one has
made obsolete. Every path to a new version asks `find_refusal`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.membership import off
from hbcore.engine.policy import dependents, exclusion, home, moves
from hbcore.engine.policy.maintenance import find_instances
from hbcore.engine.state import STOPPED_STATES, EngineState
from hbcore.model.config import ConfigVersion, GroupDef, Voters
from hbcore.model.group_change import causes_restart, has_same_resources, is_structural, list_concerned_groups
from hbcore.model.group_identity import find_edit_conflict, find_predecessors
from hbcore.model.heartbeat import NOT_APPLIED, GroupRunState

# These refusals may end with the next heartbeat, so a command waits briefly before it reports one.
NODE_UNREACHABLE = "change-node-unreachable"
DEPARTURE_IN_DOUBT = "change-departure-in-doubt"
NO_MAJORITY = "change-no-quorum"
PENDING = "change-awaits-earlier"
STOPPING = "change-awaits-stop"
UNPROBED = "change-group-unprobed"
NOT_STOPPED = "change-drops-unstopped"
UNBINDS_HOME = "change-unbinds-home"


class Refusal(Struct, frozen=True):
    """Why a change is refused: the code and the arguments of a message that names the next command."""

    code: str
    args: dict[str, str]


class _Leftover(Struct, frozen=True):
    """A group whose obsolete resources may still run on a node."""

    node: str
    wire_id: int
    is_blocked: bool  # the node has given up stopping them


def find_refusal(
    state: EngineState,
    groups: Sequence[GroupDef],
    now_ns: int,
    *,
    auto_failback: bool | None = None,
    superseded: Collection[ConfigVersion] = (),
    local_only: bool = False,
    is_preview: bool = False,
) -> Refusal | None:
    """Return why `groups` may not replace the loaded definitions now, or None if they may.

    Args:
        state: The state of the node that makes the change.
        groups: All groups of the new version.
        now_ns: The current time.
        auto_failback: That setting in the new version; None if it is unchanged.
        superseded: The diverged versions that the change replaces too. A peer may have applied one of them instead.
            Their groups are unknown here, so the change counts as structural.
        local_only: Judge only this node, because each of the others either judges the same files itself, or is
            stopped according to the operator. `moves.order_steps` orders the moves in such files.
        is_preview: The groups that a move concerns have yet to be omitted, so they need only be able to stop.
    """
    if name := find_frozen_change(state, groups, state.config.voters, now_ns):
        return Refusal("group-in-maintenance", {"group": name})
    if conflict := find_edit_conflict(state.config.groups, groups, state.overrides.all()):
        return Refusal(*conflict)
    if refusal := _check_ended_homes(state, groups, auto_failback, now_ns):
        return refusal
    if not superseded and not is_structural(state.config.groups, groups):
        return None
    leftovers = list(_iter_local_leftovers(state, groups))
    if not local_only:
        if refusal := check_peers(state, {state.config.version, *superseded}, now_ns):
            return refusal
        leftovers += _iter_peer_leftovers(state, now_ns)
    elif _runs_older_version(state, now_ns):
        return Refusal(PENDING, {"node": state.node_name})
    if leftovers:
        return _describe_leftovers(state, leftovers)
    if refusal := _check_stoppable(state, groups, now_ns):
        return refusal
    for name, node, run_state in moves.iter_unstopped_drops(state, groups, now_ns):
        # An omission stops the group, but does not make an unknown state known. A local change has no omission.
        is_final = node == state.node_name if local_only else run_state is GroupRunState.UNKNOWN
        if is_final and not state.is_omitted(name):
            return Refusal(NOT_STOPPED, {"group": name, "node": node})
    if local_only:
        return None
    if refusal := _check_restartable(state, groups, now_ns):
        return refusal
    if not is_preview and (names := moves.list_unstopped(state, groups, now_ns)):
        return Refusal(STOPPING if state.is_omitted(names[0]) else "change-not-omitted", {"group": names[0]})
    return None


def _check_ended_homes(
    state: EngineState, groups: Sequence[GroupDef], auto_failback: bool | None, now_ns: int
) -> Refusal | None:
    """Refuse to end a group's manual failover if it would then fail over, fail back, or follow another group.

    A rollback can do that by accident, and the other node's data may be old. Only a move may choose that node.
    """
    config = state.config if auto_failback is None else replace(state.config, auto_failback=auto_failback)
    new = {definition.name: definition for definition in groups}
    predecessors = find_predecessors(state.config.groups, groups, state.overrides.all())
    for name, old_name in predecessors.items():  # the same change may replace the first resource
        group, primary = state.groups[old_name], new[name]
        if primary.has_manual_failover or not home.is_bound(state, group):
            continue
        node = home.find_home(state, group, now_ns)
        if not node or not state.is_wanted(old_name):
            continue
        while primary.runs_with:
            primary = new[primary.runs_with[0]]
        leader = predecessors.get(primary.name, "")
        is_first = node == (state.pinned_node(leader) or primary.prefer[0])
        fails_back = config.has_auto_failback(primary) and not is_first
        stays = all(item and _is_kept_on(state, groups, item, node, now_ns) for item in (old_name, leader))
        if fails_back or not stays:
            return Refusal(UNBINDS_HOME, {"group": group.definition.display_name, "node": node})
    return None


def _is_kept_on(state: EngineState, groups: Sequence[GroupDef], name: str, node: str, now_ns: int) -> bool:
    """True if the group runs on `node`, or if this change has stopped it and that node can start it again."""
    if any(map(state.is_omitted, state.groups)) and name in moves.list_interrupted(state, groups):
        return node not in state.absent_nodes(now_ns)
    return state.running_node(name, now_ns) == node


def _check_stoppable(state: EngineState, groups: Sequence[GroupDef], now_ns: int) -> Refusal | None:
    """Refuse a move if only an operator could complete the stop of a group concerned."""
    for name in moves.list_concerned(state, groups):
        group = state.groups[name]
        for node, run_state in state.reports.live_run_states(group, now_ns).items():
            if run_state is GroupRunState.BLOCKED:
                return Refusal("change-group-blocked", {"group": name, "node": node})
        for dependent in dependents.list_dependents(state, group):
            if state.maintenance_of(dependent.name):
                return Refusal("group-in-maintenance", {"group": dependent.name})
    return None


def _check_restartable(state: EngineState, groups: Sequence[GroupDef], now_ns: int) -> Refusal | None:
    """Refuse to interrupt a started group that a live server cannot probe, if its restart would wait for that probe."""
    exclusive = {new.name: new for new in groups if new.exclusive}
    concerned = list_concerned_groups(state.config.groups, groups)
    for old in state.config.groups:
        if old.name in concerned:
            awaits_probes = not exclusive.keys().isdisjoint(concerned)
        else:
            awaits_probes = old.name in exclusive and causes_restart(old, exclusive[old.name])
        run_states = state.reports.live_run_states(state.groups[old.name], now_ns)
        unprobed = [node for node, run_state in run_states.items() if run_state is GroupRunState.UNKNOWN]
        if awaits_probes and unprobed and GroupRunState.STARTED in run_states.values():
            return Refusal(UNPROBED, {"group": old.name, "node": unprobed[0]})
    return None


def find_frozen_change(state: EngineState, definitions: Iterable[GroupDef], voters: Voters, now_ns: int) -> str:
    """Return a group in maintenance whose resources a new configuration would change; "" if there is none.

    The recorded owner, and any node to which the group was moved by hand, must also remain able to run it.
    """
    new = {definition.name: definition for definition in definitions}
    for name, group in state.groups.items():
        if (override := state.maintenance_of(name)) is None or group.is_removed:
            continue
        old, definition = group.configured, new.get(name)
        holders = {override.owner, *find_instances(state, group, now_ns)} - {""}
        if (
            definition is None
            or not has_same_resources(old, definition)
            or not holders <= {*voters.nodes} & {*definition.prefer}
        ):
            return name
    return ""


def check_peers(state: EngineState, versions: Collection[ConfigVersion], now_ns: int) -> Refusal | None:
    """Refuse unless a majority has one of the `versions`, and so does every server that may run something."""
    for peer in state.server_peers:
        if off.is_departure_in_doubt(state, peer, now_ns):
            return Refusal(DEPARTURE_IN_DOUBT, {"node": peer.name})
    if nodes := _list_unaccounted_nodes(state, now_ns):
        return Refusal(NODE_UNREACHABLE, {"node": nodes[0]})
    present = {name for name, peer in state.peers.items() if peer.is_in_contact(now_ns)}
    needed = state.majority - 1 if state.uses_majority else 0
    if len(present) < needed:
        return Refusal(NO_MAJORITY, {"nodes": ", ".join(sorted(state.peers.keys() - present))})
    outdated = {name for name in present if state.peers[name].report.config_version not in versions}
    if len(present - outdated) >= needed:
        outdated.difference_update(state.config.witnesses)
    return Refusal(PENDING, {"node": min(outdated)}) if outdated else None


def _list_unaccounted_nodes(state: EngineState, now_ns: int) -> list[str]:
    """Return the servers that are out of contact and may run something, and the `exclusion.unfenced_nodes`."""
    silent = [peer for peer in state.server_peers if not peer.is_in_contact(now_ns)]
    unaccounted = {peer.name for peer in silent if not off.runs_nothing(state, peer, now_ns)}
    return sorted(unaccounted.union(exclusion.unfenced_nodes(state, now_ns)))


def _runs_older_version(state: EngineState, now_ns: int) -> bool:
    """True if this node may run resources, and another server has a newer version that may have removed them."""
    if not any(_may_run(group.lifecycle.run_state, is_frozen=group.frozen) for group in state.groups.values()):
        return False
    own = state.config.version
    versions = (peer.report.config_version for peer in state.server_peers if peer.is_in_contact(now_ns))
    return any(version.number > own.number and version.digest != own.digest for version in versions)


def _iter_local_leftovers(state: EngineState, groups: Sequence[GroupDef]) -> Iterator[_Leftover]:
    # A node with a damaged version keeps running what that defined, until a change restores those definitions.
    restored = groups if state.config_sync.damaged_version > state.config.version.number else ()
    for group in state.groups.values():
        if any(new.name == group.name and has_same_resources(group.definition, new) for new in restored):
            continue
        if not group.is_applied and _may_run(group.lifecycle.run_state, is_frozen=group.frozen):
            yield _Leftover(state.node_name, group.wire_id, state.node_name in state.reports.blocked_nodes(group))


def _iter_peer_leftovers(state: EngineState, now_ns: int) -> Iterator[_Leftover]:
    """Read all of each report, because this node may have forgotten a removed group that a peer has yet to stop."""
    for peer in state.server_peers:
        if not peer.is_in_contact(now_ns):
            continue
        for report in peer.report.groups:
            if report.digest == NOT_APPLIED and _may_run(report.state, is_frozen=report.frozen):
                yield _Leftover(peer.name, report.group, report.is_blocked)


def _may_run(run_state: GroupRunState, *, is_frozen: bool) -> bool:
    """True unless the old resources have stopped for good. In maintenance, they may be started by hand."""
    return is_frozen or run_state not in STOPPED_STATES


def _describe_leftovers(state: EngineState, leftovers: Sequence[_Leftover]) -> Refusal:
    """Return the refusal for a leftover, preferably one that needs an operator."""
    groups = {group.wire_id: group for group in state.groups.values()}
    for leftover in leftovers:
        group = groups.get(leftover.wire_id)
        if leftover.is_blocked:
            return Refusal("change-stop-failed", {"node": leftover.node, "group": group.name if group else "GROUP"})
        if group is not None and group.frozen:
            return Refusal("group-in-maintenance", {"group": group.name})
    return Refusal(PENDING, {"node": leftovers[0].node})
