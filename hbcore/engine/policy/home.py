"""Keep a group with `failover: manual` on its *home*, the only node that may run it (docs/design/placement.md#home).

The home is an override, and acts like a mandatory location constraint in Pacemaker. Only an operator's command replaces
it (`hbcore.engine.operator.failover`). The engine never chooses one, because it cannot know which node has the data. It
only records where the cluster already runs a group that has none, and removes a home that has become void.

A node that was away may have missed a command. It therefore starts the group only after comparing its overrides with
those of a majority. The home grants no ownership: a start needs the usual proof that the group has stopped elsewhere.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable

from msgspec.structs import replace

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.override import HomeOverride, Override

# -- Where a group may run ---------------------------------------------------------------------------------------------


def is_bound(state: EngineState, group: Group) -> bool:
    """True if the group may run only on its home."""
    return group.definition.has_manual_failover and group.name not in state.unbound_groups


def assume_unbound(state: EngineState, groups: Iterable[str]) -> EngineState:
    """Return a state for a preview in which `groups` may leave their homes. It shares all else: do not step it."""
    return dataclasses.replace(state, unbound_groups=tuple(groups))


def find_home(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the home of a group with manual failover, even if it is not stored yet; "" if it has none."""
    if stored := _get_stored_home(state, group):
        return stored
    if maintenance := state.maintenance_of(group.name):
        return maintenance.owner if _get_override(state, group) is None else ""
    return _find_running_node(state, group, now_ns)


def permits(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if `node` is the group's home, or the group needs none."""
    return not is_bound(state, group) or find_home(state, group, now_ns) == node


def is_elsewhere(state: EngineState, group: Group, node: str) -> bool:
    """True if the group has a stored home, and that is not `node`."""
    return is_bound(state, group) and _get_stored_home(state, group) not in ("", node)


def find_blocker(state: EngineState, group: Group, node: str, now_ns: int) -> str:
    """Return the code of the reason why the group's home keeps it from running on `node`, or ""."""
    if not is_bound(state, group):
        return ""
    home = find_home(state, group, now_ns)
    if not home:
        return Blocker.NO_HOME
    if home != node:
        return Blocker.HOME_ABSENT if _is_absent(state, group, home, now_ns) else Blocker.NOT_HOME
    if node != state.node_name or state.uses_majority or state.peer.is_in_contact(now_ns):
        return ""  # a comparison is imminent, or quorum is missing too
    return "" if group.lifecycle.is_managed or _is_confirmed(state, group) else Blocker.HOME_UNCONFIRMED


def _get_stored_home(state: EngineState, group: Group) -> str:
    """Return the stored home, or "". The one that a version carries yields to a running group until the comparison.

    `group add` commits the first home, and a move does not update that copy. A node that has lost its state file would
    take it for the current one, and stop the database that was moved to it.
    """
    home = state.overrides.get(HomeOverride, group.name)
    if home is None:
        return ""
    if state.has_compared_homes or home.node == state.node_name or not group.lifecycle.is_managed:
        return home.node
    return "" if replace(home, subject=_get_identity(state, group)) in state.config.overrides else home.node


def _get_override(state: EngineState, group: Group) -> Override | None:
    return state.overrides.get_entry(HomeOverride, group.name)


def _find_running_node(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the live node on which the cluster has started the group, or "". A stray copy does not count."""
    if group.lifecycle.is_managed:
        return state.node_name
    reports = state.reports.live(group, now_ns).items()
    return next((node for node, report in reports if report.state in ACTIVE_STATES and not report.stray), "")


def _is_absent(state: EngineState, group: Group, home: str, now_ns: int) -> bool:
    """True if `home` is a peer that has left, is lost, or has stopped the group because it receives nothing."""
    peer = state.peers.get(home)
    if peer is None or _find_running_node(state, group, now_ns) == home:
        return False
    return peer.state(now_ns) in (PeerState.LOST, PeerState.LEFT) or peer.is_persistently_one_way(now_ns)


# -- Storing the home --------------------------------------------------------------------------------------------------


def decline_inherited(state: EngineState, now_ns: int) -> None:
    """Until this node's first comparison with a majority, remove the homes that name it.

    They predate its stored state, so the node was rebuilt, and may lack the data. That includes the homes of groups
    which its files do not have yet. A group that the cluster runs here, or that a command has moved here, is exempt.
    """
    if state.has_compared_homes:
        return
    exempt = {
        _get_identity(state, group)
        for group in state.groups.values()
        if group.lifecycle.is_managed or _is_confirmed(state, group)
    }
    for home in state.overrides.all():
        if isinstance(home, HomeOverride) and home.node == state.node_name and home.subject not in exempt:
            state.overrides.withdraw_stored(home, state.unix_s(now_ns), state.node_name)
    state.has_compared_homes = _is_agreed(state, now_ns)


def update(state: EngineState, group: Group, now_ns: int) -> None:
    """Store where a group without a home runs, remove a void home, and record whether a pair's peer has the same."""
    node, stored = state.node_name, _get_stored_home(state, group)
    runs_here = group.is_owner and group.lifecycle.is_managed
    if not group.definition.has_manual_failover:
        if runs_here:  # any other node may merely lack the version that has made the failover manual
            state.withdraw_override(HomeOverride, group.name, now_ns)
        return
    is_agreed = _is_agreed(state, now_ns)
    if stored and stored not in state.config.nodes:
        state.withdraw_override(HomeOverride, group.name, now_ns)
    elif not stored and (runs_here or (is_agreed and group.frozen and permits(state, group, node, now_ns))):
        # With the lowest version, so that any command which this node has missed outranks it.
        state.overrides.amend(HomeOverride(group.name, node, at_s=state.unix_s(now_ns), by_node=node))
    if runs_here or (is_agreed and group.is_owner):  # a peer that owns the group can fail over without fencing
        confirm(state, group)


def follow_moved_instance(state: EngineState, group: Group, now_ns: int) -> None:
    """Make this node the home if an administrator has moved the whole group here during its maintenance."""
    if not permits(state, group, state.node_name, now_ns):
        state.put_override(HomeOverride(group.name, state.node_name), now_ns)


def note_state_write(state: EngineState) -> None:
    """Record that the latest state write contains the current homes."""
    for group in state.groups.values():
        override = _get_override(state, group)
        if override != group.written_home:
            group.written_home = override
            group.home_seq = state.persist_seq


def is_unsaved(state: EngineState, group: Group) -> bool:
    """True if the latest change of the group's home is not on this node's disk yet."""
    return _get_override(state, group) != group.written_home or group.home_seq > state.durable_seq


# -- Comparing with the other nodes ------------------------------------------------------------------------------------


def is_settled(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node's copy of the home is current and durable, as a start requires, or the group needs none.

    With voting, a majority must have it on disk. In a pair, one disk suffices, because each start compares both.
    """
    if not is_bound(state, group) or group.lifecycle.is_managed:
        return True
    if not _get_stored_home(state, group) or is_unsaved(state, group):
        return False
    if not state.uses_majority:
        is_current = _is_confirmed(state, group) or _is_agreed(state, now_ns)
        return is_current and state.has_same_overrides(now_ns)
    reports = (peer.group_report(group.wire_id) for peer in _list_agreeing_peers(state, now_ns))
    return 1 + sum(report is not None and not report.home_unsaved for report in reports) >= state.majority


def confirm(state: EngineState, group: Group) -> None:
    """Let this node of a pair rely on the present home without its peer, until `revoke_confirmation`."""
    if override := _get_override(state, group):
        state.confirmed_homes[_get_identity(state, group)] = override.version


def revoke_confirmation(state: EngineState, group: Group) -> None:
    """Require a new comparison. Without the ownership, this node would not notice a failover to its peer."""
    state.confirmed_homes.pop(_get_identity(state, group), None)


def _is_confirmed(state: EngineState, group: Group) -> bool:
    override = _get_override(state, group)
    return override is not None and override.version == state.confirmed_homes.get(_get_identity(state, group))


def _get_identity(state: EngineState, group: Group) -> str:
    return state.overrides.identities.get(group.name, "")


def _is_agreed(state: EngineState, now_ns: int) -> bool:
    """True if a majority, which in a pair is both nodes, has this node's overrides. A newer version may have more."""
    return not state.is_outdated and 1 + len(_list_agreeing_peers(state, now_ns)) >= state.majority


def _list_agreeing_peers(state: EngineState, now_ns: int) -> list[PeerView]:
    """Return the peers that have had exactly this node's overrides within the last lease time."""
    return [
        peer
        for peer in state.peers.values()
        if now_ns - peer.report_as_of_ns < state.lease.lease_ns
        and peer.report.overrides_digest == state.overrides.digest()
    ]
