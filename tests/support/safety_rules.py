"""Which safety rules a test guards: `@pytest.mark.rule(...)`, and a line `# Guards: ...` in stories and scenes.

A rule is a row of the engine's table (O1, S5, F1), a point of a decision (0003.40), or a subject: beats, boot, claim,
disk, guard, heal, lease, order, probe, processes, takeover, token. `pytest --rules` lists each rule with the
number of its tests and the name of one, and fails if a rule has no test in `make test`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator

import pytest
from _pytest.mark import ParameterSet

from tests.support.tiers import is_in_first_tier

GUARDS_LINE = re.compile(r"^# Guards: (.+)$", re.MULTILINE)


def scenario_param(name: str, text: str) -> ParameterSet:
    """A scenario as the only parameter of a test, with the rules that it says it guards."""
    return pytest.param(
        text, id=name, marks=[pytest.mark.rule(*match[1].split()) for match in GUARDS_LINE.finditer(text)]
    )


def _tests_by_rule(items: Iterable[pytest.Item]) -> list[tuple[str, list[pytest.Item]]]:
    tests: defaultdict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        for mark in item.iter_markers("rule"):
            for rule in mark.args:
                tests[rule].append(item)
    return sorted(tests.items())


def format_table(items: Iterable[pytest.Item]) -> Iterator[str]:
    """A line for each rule: its name, how many tests guard it, and one of them."""
    for rule, tests in _tests_by_rule(items):
        yield f"{rule:10} {len(tests):3}  {tests[0].nodeid}"


def missing_from_first_tier(items: Iterable[pytest.Item]) -> list[str]:
    """Return the rules that only `system` or `slow` tests cover."""
    return [rule for rule, tests in _tests_by_rule(items) if not any(map(is_in_first_tier, tests))]
