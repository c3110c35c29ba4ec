"""Track which tests cover which safety rules.

A test declares its rules with `@pytest.mark.rule(...)`, and a story or scenario with a `# Guards: ...` line. A rule is
a row of the two-node decision table (O1, S5, F1), a rule for DRBD (R1 to R8), another label in docs/design
(P40), or one of these topics: boot, claim, disk, guard, heal, heartbeats, lease, order, probe, processes, takeover,
token.

`pytest --rules` lists each rule with the number of its tests and the name of one, and fails if a rule has no test in
`make test`.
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
    """Return a scenario's text as a test parameter, marked with the rules on its `# Guards:` lines."""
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
    """Yield a line for each rule with its name, the number of its tests, and the ID of the first one."""
    for rule, tests in _tests_by_rule(items):
        yield f"{rule:10} {len(tests):3}  {tests[0].nodeid}"


def missing_from_first_tier(items: Iterable[pytest.Item]) -> list[str]:
    """Return the rules that only `system` or `slow` tests cover."""
    return [rule for rule, tests in _tests_by_rule(items) if not any(map(is_in_first_tier, tests))]
