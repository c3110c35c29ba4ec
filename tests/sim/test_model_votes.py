"""The rules of a vote, searched through: together they hold, and none can be left out."""

from __future__ import annotations

import pytest

from tests.sim.model.votes import HEAVY_RULES, LEASE_TICKS, LIGHT_RULES, check_heavy, check_light

pytestmark = pytest.mark.system


def test_no_voter_votes_for_another_node_while_the_first_one_counts_its_vote() -> None:
    states, broken = check_light()
    assert states > 50_000 and broken == []
    states, broken = check_heavy()
    assert states > 50_000 and broken == []


@pytest.mark.parametrize("rule", LIGHT_RULES)
def test_without_this_rule_a_light_group_runs_twice(rule: str) -> None:
    assert check_light({rule})[1] != []


@pytest.mark.parametrize("rule", HEAVY_RULES)
def test_without_this_rule_a_heavy_group_runs_twice(rule: str) -> None:
    assert check_heavy({rule})[1] != []


def test_a_deadtime_shorter_than_lease_and_ticket_is_too_short() -> None:
    assert check_light(deadtime=LEASE_TICKS)[1] != []
