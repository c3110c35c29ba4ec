"""Enforce a new rule for changes, but not for what an earlier release has committed.

An upgrade must not keep a node from starting, and nodes of two releases must agree on what their files mean. A parser
or check that knows a stricter rule therefore calls `ProblemReport.refuse`, and still reads the setting as before. The
result is a warning until `enforce_refusals` makes it an error, so code that only reads a configuration needs no case
for it. See docs/design/configuration.md#stricter-rules.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from hbcore.model.config import Problem, Severity


def select_refusals(problems: Iterable[Problem]) -> tuple[Problem, ...]:
    return tuple(problem for problem in problems if problem.is_refusal)


def enforce_refusals(problems: Iterable[Problem], committed: Iterable[Problem] = ()) -> list[Problem]:
    """Return the problems, with an error in place of each refusal that is not among the `committed` problems.

    Those that are committed remain warnings: they must block neither an urgent change nor the correction of another
    one. They are recognized without their line, which any edit may shift, and are counted, so that a copy is new.
    """
    remaining = Counter(map(_identify, select_refusals(committed)))
    enforced = []
    for problem in problems:
        remaining[_identify(problem)] -= problem.is_refusal
        is_new = problem.is_refusal and remaining[_identify(problem)] < 0
        enforced.append(replace(problem, severity=Severity.ERROR) if is_new else problem)
    return enforced


def _identify(problem: Problem) -> tuple[object, ...]:
    return problem.location.file, problem.code, problem.args
