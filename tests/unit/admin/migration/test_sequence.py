"""What a resume or a rollback may do after an interruption at any point."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.admin.migration import sequence
from hbcore.admin.migration.sequence import NodeStates, Schedule
from hbcore.api.errors import ControlError
from hbcore.api.requests.host import NodeDescription
from hbcore.api.requests.migration import (
    FORWARD_STEPS,
    BeginMigration,
    MigrationPlan,
    MigrationRecord,
    MigrationStep,
    NodeMigrationState,
)
from hbcore.api.requests.registry import decode_request

NODES = ["node1", "node2", "node3"]
PLAN = MigrationPlan(id="0" * 16, cluster="c", nodes=NODES, witnesses=[], resources=[], uses_fencing=True, basis="")
NEW = {
    node: NodeMigrationState(description=NodeDescription(node=node, cluster="c", nodes=NODES, is_running=True))
    for node in NODES
}


def iter_states(states: NodeStates, schedule: Schedule) -> Iterator[NodeStates]:
    """Yield the states after each step has begun on a node, and after it is complete. The node must accept it."""
    for step, node in schedule:
        old, is_retired = states[node].record, states[node].is_retired
        if old is not None:
            sequence.check_step(old, step, node, has_absent=False)
        reached = next((forward for forward in FORWARD_STEPS if forward == step), old.reached if old else "record")
        record = MigrationRecord(step=step, is_done=False, reached=reached, was_enabled=True, plan=PLAN)
        yield (states := {**states, node: replace(states[node], record=record)})
        done = None if step in ("cleanup", "forget") else replace(record, is_done=True)
        is_retired = step == "retire" or (is_retired and step != "restore")
        yield (states := {**states, node: replace(states[node], record=done, is_retired=is_retired)})


FORWARD = sequence.schedule_forward(NEW, ())
INTERRUPTIONS = list(iter_states(NEW, FORWARD))


def has_begun(states: NodeStates, step: MigrationStep) -> bool:
    return INTERRUPTIONS.index(states) >= 2 * [name for name, _ in FORWARD].index(step)


def try_schedule(states: NodeStates, *, rollback: bool, absent: str = "") -> Schedule | None:
    function = sequence.schedule_rollback if rollback else sequence.schedule_forward
    try:
        return function({node: state for node, state in states.items() if node != absent}, [absent] if absent else [])
    except ControlError:
        return None


def test_resume_runs_exactly_the_incomplete_steps() -> None:
    for index, states in enumerate(INTERRUPTIONS):
        expected = FORWARD[(index + 1) // 2 :] if has_begun(states, "freeze") else FORWARD
        assert sequence.schedule_forward(states, ()) == expected


def test_rollback_is_possible_until_finish_and_can_only_be_resumed_as_a_rollback() -> None:
    for states in INTERRUPTIONS:
        schedule = try_schedule(states, rollback=True)
        assert (schedule is None) == has_begun(states, "finish")
        later = list(iter_states(states, schedule or []))
        for index, interrupted in enumerate(later[:-1]):
            assert sequence.schedule_rollback(interrupted, ()) == (schedule or [])[(index + 1) // 2 :]
            assert try_schedule(interrupted, rollback=False) is None
        assert schedule is None or later[-1] == NEW


@pytest.mark.parametrize("absent", NODES)
def test_dead_node_leaves_exactly_one_direction_and_that_one_is_safe(absent: str) -> None:
    for states in INTERRUPTIONS:
        can_resume = try_schedule(states, rollback=False, absent=absent) is not None
        can_roll_back = try_schedule(states, rollback=True, absent=absent) is not None
        assert can_resume != can_roll_back
        assert states[absent].is_retired if can_resume else not has_begun(states, "commit")


def test_node_that_missed_the_rollback_cannot_be_migrated_alone() -> None:
    states = {**NEW, "node2": INTERRUPTIONS[2 * FORWARD.index(("observe", "node2"))]["node2"]}
    assert try_schedule(states, rollback=False) is None
    assert {node for _, node in sequence.schedule_rollback(states, ())} == {"node2"}


def test_node_refuses_to_skip_a_step() -> None:
    record = MigrationRecord(step="retire", is_done=False, reached="retire", was_enabled=True, plan=PLAN)
    for step in ("prepare", "commit", "restore"):
        with pytest.raises(ControlError) as error:
            sequence.check_step(record, step, "node1", has_absent=False)
        assert error.value.code == "migration-out-of-order"


@pytest.mark.parametrize("name", ["/etc/passwd", "../authkey", "secrets/../x", "secrets/a/..", "secrets/a/b/c"])
def test_request_cannot_name_another_file(name: str) -> None:
    valid = BeginMigration(plan=PLAN, files={"secrets/a/b.sign": b""})
    assert decode_request(msgspec.json.encode(valid), BeginMigration) == valid
    with pytest.raises(ControlError):
        decode_request(msgspec.json.encode(replace(valid, files={name: b""})), BeginMigration)
