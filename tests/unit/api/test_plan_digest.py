"""Test which differences between two plans require a new confirmation."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.plan_digest import add_digest, refuse_unless_confirmed
from hbcore.api.schema.actions import Action, ActionPlan, PlannedEffect
from hbcore.api.schema.base import Message

MOVE = PlannedEffect(kind="move", subject="web", node="a", to="b")
BLOCKED = PlannedEffect(kind="blocked", subject="db", message=Message(code="failed", text="at 10:00"))
PLAN = ActionPlan(action="standby", command="standby a", effects=[MOVE, BLOCKED], warnings=[], refusal=None, level=2)
CONFIRMED = Action(verb="standby", plan_digest=add_digest(PLAN).digest)


def test_new_estimate_and_repeated_failure_are_the_same_plan() -> None:
    effects = [replace(MOVE, outage_ms=5.0), replace(BLOCKED, message=Message(code="failed", text="at 10:01"))]
    assert refuse_unless_confirmed(add_digest(replace(PLAN, effects=effects)), CONFIRMED).refusal is None


@pytest.mark.parametrize(
    "plan",
    [
        add_digest(replace(PLAN, effects=[replace(MOVE, to="c"), BLOCKED])),
        add_digest(replace(PLAN, effects=[MOVE])),
        add_digest(replace(PLAN, warnings=[Message(code="alone", text="b is alone")])),
        add_digest(replace(PLAN, level=3)),
        add_digest(PLAN, premise="another boot"),
    ],
)
def test_different_plan_is_refused(plan: ActionPlan) -> None:
    assert refuse_unless_confirmed(plan, CONFIRMED).refusal is not None


@pytest.mark.parametrize(("down", "node", "is_same"), [("web", "b", True), ("web", "c", False), ("db", "b", False)])
def test_move_equals_a_start_on_its_destination_only_during_an_outage(down: str, node: str, is_same: bool) -> None:
    start = replace(PLAN, effects=[PlannedEffect(kind="start", subject="web", node=node), BLOCKED])
    assert (add_digest(PLAN, down_groups=[down]).digest == add_digest(start).digest) == is_same
