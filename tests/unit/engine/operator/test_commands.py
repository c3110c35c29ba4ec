"""What an order's plan shows comes true, in each state, and nobody waits for what cannot come."""

from __future__ import annotations

import pytest

from tests.support.engine.plan_states import STATES, plan_all_commands, running_groups, sim_in_state
from tests.support.engine.two_nodes import NAMES

FIRST_TIER = ("at home", "node1 off", "beats cut")


@pytest.mark.parametrize(
    "state", [pytest.param(s, marks=() if s in FIRST_TIER else pytest.mark.system) for s in STATES]
)
def test_what_is_shown_comes_true(state: str) -> None:
    """Each different plan is carried out once, and everything comes to run where it is expected."""
    asked = 1 if state.endswith("off") else 0
    answers = plan_all_commands(sim_in_state(state), asked)
    if "beats cut" in state:
        del answers["fence node2"]  # it lives: the word would be false
    different = {(plan.steps, plan.overrides): plan for plan in answers.values() if not plan.refused}
    assert len(different) > 1
    for plan in different.values():
        duo = sim_in_state(state)
        order = plan.command
        assert duo.command(asked, order.verb, order.node, order.group, order.scope).expected == plan.expected
        duo.run(12)
        engine = duo.nodes[asked].engine
        assert engine is not None
        (ticket,) = [t for t in engine.pending_commands.values() if t.plan.command == order][-1:]
        assert not duo.had_two_owners()
        if duo.nodes[0].fails and ("web", NAMES[0]) in plan.expected:  # the start fails again, and is reported
            assert ticket.failed_ns and not ticket.done_ns, order
            continue
        for group, node in plan.expected:
            runs, wanted = [group in one for one in running_groups(duo)], [node == name for name in NAMES]
            if any(code == "may-start-there" for code, _ in plan.warnings):
                runs, wanted = [runs[asked]], [False]
            assert runs == wanted, (order, group, running_groups(duo))
        if not ticket.done_ns:  # a silent peer confirms nothing
            assert "beats cut" in state or state.endswith("off"), (order, ticket.unmet)
            assert {unmet.code for unmet in ticket.unmet} <= {"stop-unconfirmed", "not-started-yet"}, order
