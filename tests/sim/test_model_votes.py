"""Exhaustive search of the voting rules: together they are safe, and each one is necessary."""

from __future__ import annotations

import pytest

from tests.sim.model.votes import (
    EXCLUSIVE_RULES,
    LEASE_TICKS,
    NON_EXCLUSIVE_RULES,
    check_exclusive,
    check_non_exclusive,
)

pytestmark = pytest.mark.system


def test_vote_is_never_granted_to_another_node_while_its_holder_counts_it() -> None:
    states, counterexample = check_non_exclusive()
    assert states > 50_000 and counterexample == []
    states, counterexample = check_exclusive()
    assert states > 50_000 and counterexample == []


@pytest.mark.parametrize("rule", NON_EXCLUSIVE_RULES)
def test_non_exclusive_group_can_run_twice_if_a_rule_is_omitted(rule: str) -> None:
    assert check_non_exclusive({rule})[1] != []


@pytest.mark.parametrize("rule", EXCLUSIVE_RULES)
def test_exclusive_group_can_run_twice_if_a_rule_is_omitted(rule: str) -> None:
    assert check_exclusive({rule})[1] != []


def test_deadtime_shorter_than_lease_plus_renewal_token_is_unsafe() -> None:
    assert check_non_exclusive(deadtime=LEASE_TICKS)[1] != []
