"""Decide which steps of a migration or a rollback may run, given the nodes' records. The functions are pure.

Invariant: no node begins a step before all nodes have completed the previous one. The only exception is a node that is
confirmed off, and then the records of the others must prove that it is harmless.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from hbcore.api.errors import ControlError
from hbcore.api.requests.migration import (
    FORWARD_STEPS,
    ROLLBACK_STEPS,
    ForwardStep,
    MigrationRecord,
    MigrationStep,
    NodeMigrationState,
)

STEPS: tuple[MigrationStep, ...] = (*FORWARD_STEPS, *ROLLBACK_STEPS)
NodeStates = Mapping[str, NodeMigrationState]  # of the nodes that were reached, ordered by name
Schedule = list[tuple[MigrationStep, str]]  # each step and its node, in the order of execution


def has_reached(record: MigrationRecord, step: ForwardStep) -> bool:
    """True if the node has begun a forward step, even if it has been rolled back since."""
    return FORWARD_STEPS.index(record.reached) >= FORWARD_STEPS.index(step)


def is_complete(record: MigrationRecord, step: MigrationStep) -> bool:
    """True if the node has completed a step in the direction in which it is going."""
    is_same_direction = (step in FORWARD_STEPS) == (record.step in FORWARD_STEPS)
    return is_same_direction and STEPS.index(step) < STEPS.index(record.step) + record.is_done


def check_step(record: MigrationRecord, step: MigrationStep, node: str, *, has_absent: bool) -> None:
    """Raise ControlError unless a node may run or skip a step. This decides between two concurrent clients."""
    if step in FORWARD_STEPS and record.step in ROLLBACK_STEPS:
        raise ControlError("migration-rollback-begun", node=node)
    if step in ROLLBACK_STEPS and has_reached(record, "finish"):
        raise ControlError("migration-too-late", node=node)
    if step in ("abort", "suspend") and has_absent and has_reached(record, "prepare") and not is_complete(record, step):
        raise ControlError("migration-absent-committed")
    if step not in ("record", "abort") and not is_complete(record, STEPS[STEPS.index(step) - 1]):
        raise ControlError("migration-out-of-order", node=node, step=step, current=record.step)


def is_new(states: NodeStates) -> bool:
    """True if nothing has been changed yet, so that a migration starts over with its checks."""
    return all(not s.is_retired and (s.record is None or s.record.step == "record") for s in states.values())


def schedule_forward(states: NodeStates, absent: Collection[str]) -> Schedule:
    """Return the steps that remain until Pacemaker is in control. Raises ControlError if that is not possible."""
    records = _get_records(states)
    for node, record in records.items():
        if record.step in ROLLBACK_STEPS:
            raise ControlError("migration-rollback-begun", node=node)
    # Only "prepare" proves that the hbcored of an absent node is retired.
    if absent and not _list_finished(states) and not any(has_reached(r, "prepare") for r in records.values()):
        raise ControlError("migration-absent-not-retired", nodes=", ".join(absent))
    if is_new(states):
        return [(step, node) for step in FORWARD_STEPS for node in states]
    outside = [node for node, state in states.items() if state.record is None and not state.is_retired]
    if outside or len({record.plan.id for record in records.values()}) > 1:
        raise ControlError("migration-inconsistent", nodes=", ".join(records or outside))
    return _list_pending(records, FORWARD_STEPS)


def schedule_rollback(states: NodeStates, absent: Collection[str]) -> Schedule:
    """Return the steps that remain until hbcored is in control. Raises ControlError if that is not possible."""
    records = _get_records(states)
    for node in _list_finished(states):
        raise ControlError("migration-too-late", node=node)
    for node, record in records.items():
        for step in ("abort", "suspend") if is_complete(record, "abort") else ("abort",):
            check_step(record, step, node, has_absent=bool(absent))
    return _list_pending(records, ROLLBACK_STEPS)


def _get_records(states: NodeStates) -> dict[str, MigrationRecord]:
    return {node: state.record for node, state in states.items() if state.record is not None}


def _list_finished(states: NodeStates) -> list[str]:
    return [node for node, state in states.items() if state.record is None and state.is_retired]


def _list_pending(records: Mapping[str, MigrationRecord], steps: Sequence[MigrationStep]) -> Schedule:
    return [(step, node) for step in steps for node, record in records.items() if not is_complete(record, step)]
