"""Commands have the effect that their plans predict, judged by what runs on two simulated nodes."""

from __future__ import annotations

import pytest

from tests.support.engine.plan_states import STATES, plan_all_commands, running_groups, sim_in_state
from tests.support.engine.two_nodes import NAMES

FIRST_TIER = ("at home", "node1 off", "heartbeats cut")
# These mirror or combine other states.
SLOW_TIER = ("node2 in standby", "job moved to node1", "web moved to node2, node1 in standby", "web stopped on node2")


def select_marks(state: str) -> list[pytest.MarkDecorator]:
    if state in FIRST_TIER:
        return []
    return [pytest.mark.slow if state in SLOW_TIER else pytest.mark.system]


@pytest.mark.parametrize("state", [pytest.param(state, marks=select_marks(state)) for state in STATES])
def test_executed_command_has_the_planned_result(state: str) -> None:
    """Each distinct plan is executed once. Only a silent peer may leave a command pending."""
    node_index = 1 if state.endswith("off") else 0
    plans = plan_all_commands(sim_in_state(state), node_index)
    if "heartbeats cut" in state:
        del plans["fence node2"]  # node2 is alive, so the confirmation would be false
    distinct = {(plan.steps, plan.overrides): plan for plan in plans.values() if not plan.refused}
    assert len(distinct) > 1
    for plan in distinct.values():
        sim = sim_in_state(state)
        command = plan.command
        assert (
            sim.command(node_index, command.verb, command.node, command.group, command.scope).expected == plan.expected
        )
        sim.run(12)
        engine = sim.nodes[node_index].engine
        assert engine is not None
        (pending,) = [entry for entry in engine.pending_commands.values() if entry.plan.command == command][-1:]
        assert not sim.had_two_owners()
        if sim.nodes[0].fails and ("web", NAMES[0]) in plan.expected:  # the start fails again, and is reported
            assert pending.failed_ns and not pending.done_ns, command
            continue
        for group, node in plan.expected:
            actual, expected = [group in groups for groups in running_groups(sim)], [node == name for name in NAMES]
            if any(code == "peer-may-take-over" for code, _ in plan.warnings):
                actual, expected = [actual[node_index]], [False]
            assert actual == expected, (command, group, running_groups(sim))
        if not pending.done_ns:  # a silent peer confirms nothing
            assert "heartbeats cut" in state or state.endswith("off"), (command, pending.unmet)
            assert {unmet.code for unmet in pending.unmet} <= {"stop-unconfirmed", "not-started-yet"}, command
