"""Check invariant I: after every step, each group's phase, ownership, lease, resource states and flags agree.

A transition that forgets one field often does harm only after a further fault. These rules report it at once.
"""

from __future__ import annotations

from collections.abc import Container, Iterator

from msgspec import Struct

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.resource_state import Deferral, Operation, ResourcePhase, ResourceState, StartEvidence
from hbcore.engine.state import EngineState

_ANY = frozenset(ResourcePhase)
_KNOWN = _ANY - {ResourcePhase.UNKNOWN}
_CHANGING = frozenset({ResourcePhase.STARTING, ResourcePhase.STOPPING})
_RECORDED = frozenset({ResourcePhase.STARTING, ResourcePhase.STARTED, ResourcePhase.FAILED})
_MAY_BE_UP = frozenset({ResourcePhase.UNKNOWN, ResourcePhase.STARTING, ResourcePhase.STARTED})
_UP_PHASES = frozenset({GroupPhase.STARTING, GroupPhase.RUNNING, GroupPhase.RECOVERING})


class PhaseRule(Struct, frozen=True):
    """What a phase requires. None permits both values."""

    is_owner: bool | None
    has_lease: bool | None
    resource_states: frozenset[ResourcePhase]


PHASE_RULES = {
    #                                 owner  lease  resources
    GroupPhase.PROBING:     PhaseRule(None,  None,  _ANY),
    GroupPhase.FOUND:       PhaseRule(None,  True,  _KNOWN - {ResourcePhase.STARTING}),
    GroupPhase.IDLE:        PhaseRule(None,  False, frozenset({ResourcePhase.STOPPED})),
    GroupPhase.CLAIMING:    PhaseRule(False, None,  _KNOWN - {ResourcePhase.STARTING}),
    GroupPhase.STARTING:    PhaseRule(True,  True,  _KNOWN),
    GroupPhase.RUNNING:     PhaseRule(True,  True,  _KNOWN - _CHANGING),
    GroupPhase.RECOVERING:  PhaseRule(True,  True,  _KNOWN),
    GroupPhase.SUSPENDED:   PhaseRule(True,  False, _KNOWN),
    GroupPhase.STOPPING:    PhaseRule(None,  None,  _KNOWN),
    GroupPhase.BLOCKED:     PhaseRule(None,  None,  _KNOWN),
    GroupPhase.MAINTENANCE: PhaseRule(False, False, _ANY - _CHANGING),
}  # fmt: skip


def iter_contradictions(state: EngineState, group: Group, leases: Container[str]) -> Iterator[str]:
    """Describe each rule that the group breaks. `leases` names the groups whose leases pulse was told to renew."""
    lifecycle = group.lifecycle
    rule = PHASE_RULES[lifecycle.phase]
    if rule.is_owner is not None and rule.is_owner != group.ownership.is_owner:
        yield "it is not owned" if rule.is_owner else "it is owned"
    if rule.has_lease is not None and rule.has_lease != (group.name in leases) and _uses_lease(state, group):
        yield "it has no lease" if rule.has_lease else "it has a lease"
    if text := _check_ownership(state, group) or _check_lifecycle(group):
        yield text
    is_running = lifecycle.phase is GroupPhase.RUNNING
    for entry in lifecycle.resources:
        if entry.state not in rule.resource_states:
            yield f"{entry.resource.name} is {entry.state}"
        if text := _check_resource(entry) or _check_flags(group, entry):
            yield f"{entry.resource.name} is {entry.state} and {text}"
        if is_running and _is_unwatched(entry):
            yield f"{entry.resource.name} has no monitor scheduled"


def _uses_lease(state: EngineState, group: Group) -> bool:
    """False for an exclusive group that keeps running without a majority, because no watchdog could end it."""
    return not (group.exclusive and state.uses_majority and not state.config.watchdog)


def _check_ownership(state: EngineState, group: Group) -> str:
    ownership = group.ownership
    if not ownership.confirmed:
        return ""
    if not ownership.assigned:
        return "its ownership is confirmed, but not assigned"
    if group.lifecycle.phase not in _UP_PHASES:
        return ""
    if ownership.released:
        return "it is released"
    if group.election.vote != state.node_name and state.uses_majority:
        return "its owner does not vote for itself"
    return ""


def _check_lifecycle(group: Group) -> str:
    lifecycle = group.lifecycle
    phase = lifecycle.phase
    if phase in _UP_PHASES:
        if lifecycle.removing_addresses or not lifecycle.opened_ns:
            return "it may not have its addresses"
        if not lifecycle.has_started and phase is GroupPhase.RUNNING:
            return "it has not started"
    elif lifecycle.up_since_ns:
        return "it has an uptime"
    elif not lifecycle.removing_addresses and phase is GroupPhase.SUSPENDED:
        return "it keeps its addresses"
    if lifecycle.seeks_stray_copies and phase is not GroupPhase.PROBING:
        return "it seeks stray copies"
    definition = group.definition
    if lifecycle.exclusive != definition.exclusive or len(lifecycle.resources) != len(definition.resources):
        return "it does not follow its definition"
    return ""


def _check_resource(entry: ResourceState) -> str:
    if entry.record is None and entry.state in _RECORDED:
        return "has no record"
    if entry.state in _CHANGING:
        if not entry.op and entry.operation is not Operation.VERIFY_STOP:
            return "has no operation"
    elif entry.op and entry.operation in (Operation.START, Operation.STOP) and entry.state in _KNOWN:
        return f"awaits a {entry.operation}"
    return ""


def _check_flags(group: Group, entry: ResourceState) -> str:
    if entry.deferral is Deferral.UNPROBED and entry.state is not ResourcePhase.STOPPED:
        return "unprobed"
    if entry.is_obsolete and group.is_current and not group.is_removed:
        return "obsolete without a change"
    if entry.start_evidence is StartEvidence.PRESUMED and entry.record is None:
        return "presumed to run without a record"
    is_settling = entry.start_evidence is StartEvidence.SETTLING
    if (is_settling or entry.long_start_since_ns or entry.needs_restore) and entry.state not in _MAY_BE_UP:
        return "has an unfinished start"
    return ""


def _is_unwatched(entry: ResourceState) -> bool:
    if entry.next_monitor_ns or entry.op or entry.deferral:
        return False
    return entry.state is ResourcePhase.STARTED and entry.resource.is_monitored
