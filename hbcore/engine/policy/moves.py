"""Remove, then add: order the two versions that move a resource or change `exclusive`.

The first version omits the groups concerned. The second one is admitted once they have stopped on every node.
See docs/design/configuration.md#two-versions.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.operator import pins
from hbcore.engine.policy import dependents
from hbcore.engine.state import STOPPED_STATES, EngineState
from hbcore.model.config import ConfigVersion, GroupDef
from hbcore.model.config_sync import SyncAction, SyncStep
from hbcore.model.group_change import list_concerned_groups, list_dropped_nodes
from hbcore.model.heartbeat import GroupRunState
from hbcore.model.override import OmissionOverride


def list_concerned(state: EngineState, groups: Sequence[GroupDef]) -> list[str]:
    """Return the configured groups that a version must omit before the next one can have `groups`."""
    concerned = list_concerned_groups(state.config.groups, groups)
    return [group.name for group in state.config.groups if group.name in concerned]


def list_interrupted(state: EngineState, groups: Sequence[GroupDef]) -> set[str]:
    """Return the groups in `list_concerned`, and the dependents that stop with them."""
    names = list_concerned(state, groups)
    return {*names, *(other.name for name in names for other in dependents.list_dependents(state, state.groups[name]))}


def list_unstopped(state: EngineState, groups: Sequence[GroupDef], now_ns: int) -> list[str]:
    """Return the groups that stand in the way of `groups`, because a live node runs them or could start them.

    `hbcore.engine.policy.admission` accounts for the other nodes.
    """
    names = {*list_concerned(state, groups), *filter(state.is_omitted, state.groups)}
    unstopped = {name for name in names if not _is_stopped_everywhere(state, state.groups[name], now_ns)}
    return sorted(unstopped.union(name for name, _, _ in iter_unstopped_drops(state, groups, now_ns)))


def iter_unstopped_drops(
    state: EngineState, groups: Sequence[GroupDef], now_ns: int
) -> Iterator[tuple[str, str, GroupRunState]]:
    """Yield (group, node, state) where `groups` exclude a live node that does not report the group as stopped."""
    for new in groups:
        if new.excluded and (group := state.groups.get(new.name)):
            dropped = list_dropped_nodes(group.configured, new)
            for node, run_state in state.reports.live_run_states(group, now_ns).items():
                if node in dropped and run_state not in STOPPED_STATES:
                    yield new.name, node, run_state


def _is_stopped_everywhere(state: EngineState, group: Group, now_ns: int) -> bool:
    if not state.is_omitted(group.name) or not _is_replicated(state, now_ns):
        return False
    # A mistyped resource can be neither probed nor stopped. It has never run, and it must be possible to remove it.
    # If the next version keeps it, its probe fails there too, which keeps the group from starting.
    given_up = state.reports.blocked_nodes(group)
    return all(
        run_state in STOPPED_STATES or (run_state is GroupRunState.UNKNOWN and node in given_up)
        for node, run_state in state.reports.live_run_states(group, now_ns).items()
    )


def _is_replicated(state: EngineState, now_ns: int) -> bool:
    """True if the live servers omit the same groups as this node, and know where each is to start again."""
    live = state.live_peers(now_ns)
    return all(
        peer.report.config_version == state.config.version and peer.report.overrides_digest == state.overrides.digest()
        for peer in state.server_peers
        if peer.name in live
    )


def order_steps(
    state: EngineState, steps: Sequence[SyncStep], groups: Sequence[GroupDef], now_ns: int
) -> Iterator[SyncStep]:
    """Yield the `steps`, but let the commit of edited files, which define `groups`, follow an intermediate version."""
    for step in steps:
        if step.action is not SyncAction.PROPOSE or not list_unstopped(state, groups, now_ns):
            yield step
            continue
        concerned = list_concerned(state, groups)
        if not all(map(state.is_omitted, concerned)) and state.has_same_overrides(now_ns):
            version = ConfigVersion(step.version.number, state.config.version.digest)
            yield replace(step, action=SyncAction.OMIT, version=version, omitted=tuple(concerned))


def was_just_omitted(state: EngineState, group: Group, now_ns: int) -> bool:
    """True for one grace period after the second version has redefined the group, unless it has failed since."""
    if group.in_outage or now_ns - group.configured_ns >= state.lease.grace_ns:
        return False
    omission = state.overrides.get(OmissionOverride, group.name)
    return omission is not None and omission.config_number == state.config.version.number - 1


def keep_location(state: EngineState, group: Group, node: str, now_ns: int) -> None:
    """Have an omitted group start on `node` again, unless something else decides where it runs."""
    definition = group.definition
    fails_back_to_node = state.config.has_auto_failback(definition) and state.failback_node(group) == node
    if fails_back_to_node or definition.runs_with or definition.follows_leader or state.is_move_pending(group):
        return
    is_held = state.is_failback_damped(group, node)
    pins.begin_return(state.overrides, group.name, node, now_s=state.unix_s(now_ns), held=is_held)
