"""Stop ordered dependents before their primary, and start them after it (docs/design/placement.md#dependents).

An ordered dependent both runs with and starts after its primary. It behaves like the last resource of that group: it
does not run while a service of the primary stops or starts, whatever the reason. The rule concerns only the groups on
this node, so it is the same for every cluster size. Only `link_groups` changes any state.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, GroupPhase, OwnershipLoss
from hbcore.engine.state import EngineState
from hbcore.model.events import OperationFinished, OperationOutcome

# -- Relations ---------------------------------------------------------------------------------------------------------


def link_groups(state: EngineState) -> None:
    """Set each group's `primaries` for a new configuration. A removed group stops in the order that it had."""
    former = [(group, primary) for group in state.groups.values() for primary in list_primaries(state, group)]
    for group in state.groups.values():
        name = group.configured.ordered_primary
        group.primaries = (name,) if name else ()
    for group, primary in former:
        is_reversed = any(other is group for other in list_primaries(state, primary))
        if (group.is_removed or primary.is_removed) and not is_reversed:
            group.primaries += (primary.name,)


def list_primaries(state: EngineState, group: Group) -> list[Group]:
    """Return the groups of which this one is an ordered dependent, directly or not."""
    found: dict[str, Group] = {}
    pending = list(group.primaries)
    while pending:
        name = pending.pop()
        if name in state.groups and name not in found:
            found[name] = state.groups[name]
            pending += found[name].primaries
    return list(found.values())


def list_dependents(state: EngineState, group: Group) -> list[Group]:
    """Return the ordered dependents of the group, direct or not."""
    linked = (other for other in state.groups.values() if other.primaries)
    return [other for other in linked if any(primary is group for primary in list_primaries(state, other))]


def include_related(state: EngineState, groups: list[Group]) -> list[Group]:
    """Return the groups together with their primaries and all dependents of those, in the configured order."""
    if not groups or not any(group.primaries for group in state.groups.values()):
        return groups
    names = {other.name for group in groups for other in (group, *list_primaries(state, group))}
    return [
        group
        for group in state.groups.values()
        if any(other.name in names for other in (group, *list_primaries(state, group)))
    ]


# -- The dependent -----------------------------------------------------------------------------------------------------


def must_stop(state: EngineState, group: Group) -> bool:
    """True if a primary is stopped on this node, has a disabled service, or is about to stop or start a service."""
    return any(
        primary.lifecycle.is_changing_services or _is_down(primary) or primary.configured.has_disabled_service
        for primary in _list_needed(state, group)
    )


def find_stop_reason(state: EngineState, group: Group) -> str:
    """Return the code for a stop that `must_stop` requires. It is as involuntary as that of the primary."""
    for primary in list_primaries(state, group):
        reason, _ = primary.lifecycle.stop_reason
        if primary.phase not in ACTIVE_PHASES and reason in tuple(OwnershipLoss):
            return OwnershipLoss(reason)
    return "primary-stops"


def may_start(state: EngineState, group: Group) -> bool:
    """True if the services of all the group's primaries are known to run on this node, and are to keep running."""
    if not group.primaries:
        return True
    return not must_stop(state, group) and all(map(_has_configured_services, _list_needed(state, group)))


def holds_exclusive_storage(state: EngineState, group: Group) -> bool:
    """True if an exclusive primary with storage is waiting for the group to stop."""
    return any(
        primary.exclusive and primary.definition.has_storage and primary.lifecycle.is_changing_services
        for primary in list_primaries(state, group)
    )


def interpret_result(state: EngineState, group: Group, event: OperationFinished) -> OperationFinished:
    """Return the result of an operation, but do not let a missing agent excuse a failed stop over exclusive storage.

    A non-exclusive service would be abandoned, and could still be using that storage when it moves.
    """
    is_excuse = event.outcome is OperationOutcome.NOT_INSTALLED and group.lifecycle.has_failed_stop
    if is_excuse and holds_exclusive_storage(state, group):
        return replace(event, outcome=OperationOutcome.UNKNOWN)
    return event


def _list_needed(state: EngineState, group: Group) -> list[Group]:
    return [primary for primary in list_primaries(state, group) if not (primary.is_removed and _is_down(primary))]


def _has_configured_services(group: Group) -> bool:
    return group.lifecycle.has_all_services and (
        group.is_current or group.configured.services <= group.definition.services
    )


def _is_down(group: Group) -> bool:
    return group.phase in (GroupPhase.IDLE, GroupPhase.CLAIMING) and not group.lifecycle.has_instance


# -- The primary -------------------------------------------------------------------------------------------------------


def list_awaited(state: EngineState, group: Group) -> list[Group]:
    """Return the dependents that must stop before the group's next operation.

    Only a group with storage keeps waiting for one whose stop has failed.
    """
    if not group.lifecycle.is_changing_services:
        return []
    active = [other for other in list_dependents(state, group) if _may_use(other, group)]
    if group.definition.has_storage:
        return active
    return [other for other in active if not other.lifecycle.has_failed_stop and not _cannot_stop(state, other)]


def find_blocking(state: EngineState, group: Group) -> Group | None:
    """Return a dependent whose failed stop counts as the group's own, or None. In a chain, it is the one at fault."""
    blocking = [other for other in list_awaited(state, group) if _cannot_stop(state, other)]
    return max(blocking, key=lambda other: other.lifecycle.has_failed_stop, default=None)


def _may_use(dependent: Group, primary: Group) -> bool:
    if dependent.lifecycle.has_run:
        return True
    # A probe that hangs on a standby must not delay a failover.
    return dependent.phase is GroupPhase.PROBING and dependent.lifecycle.busy and primary.phase is GroupPhase.STOPPING


def _cannot_stop(state: EngineState, group: Group) -> bool:
    """True if the group is blocked, or is in a maintenance whose end a shutdown cannot wait for."""
    return group.phase is GroupPhase.BLOCKED or (group.frozen and state.membership.leaving)
