"""Test the `runs_with`, `prefers_apart` and `starts_after` constraints in hbcore.yaml."""

from __future__ import annotations

import pytest

from hbcore.config.parsers.constraints import ConstraintEntries, apply_constraints
from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.model.config import GroupDef

NODES = ("node1", "node2")
GROUPS = (GroupDef("10.0.0.1", NODES, (), title="db"), GroupDef("10.0.0.2", NODES, ()), GroupDef("10.0.0.3", NODES, ()))


def entries(**kinds: str) -> ConstraintEntries:
    return tuple((kind, LocatedWord(word, 7)) for kind, word in kinds.items())


def test_constraints_accept_name_or_title_and_apart_binds_the_later_group() -> None:
    report = ProblemReport("hbcore.yaml")
    first, second, third = apply_constraints(
        GROUPS,
        {"10.0.0.1": entries(prefers_apart="10.0.0.3"), "10.0.0.2": entries(runs_with="db", starts_after="10.0.0.3")},
        report,
    )
    assert report.finish() == () and first.related_groups == ()
    assert (second.runs_with, second.starts_after, third.prefers_apart) == (("10.0.0.1",), ("10.0.0.3",), ("10.0.0.1",))
    assert len({group.digest() for group in (second, GROUPS[1])}) == 2, "constraints are part of the group digest"


@pytest.mark.parametrize(
    ("relations", "code"),
    [
        ({"10.0.0.1": entries(runs_with="10.0.0.2"), "10.0.0.2": entries(starts_after="db")}, "constraint-cycle"),
        ({"10.0.0.2": entries(runs_with="db") + entries(runs_with="10.0.0.3")}, "constraint-one-primary"),
        ({"10.0.0.2": entries(runs_with="db", prefers_apart="db")}, "constraint-conflict"),
        ({"10.0.0.1": entries(runs_with="10.0.0.2", prefers_apart="10.0.0.2")}, "constraint-conflict"),
        (
            {"10.0.0.3": entries(runs_with="10.0.0.2", prefers_apart="db"), "10.0.0.2": entries(runs_with="db")},
            "constraint-conflict",
        ),
        (
            {"10.0.0.2": entries(runs_with="db"), "10.0.0.3": entries(runs_with="db", prefers_apart="10.0.0.2")},
            "constraint-conflict",
        ),
    ],
)
def test_cyclic_or_contradictory_constraints_are_rejected(relations: dict[str, ConstraintEntries], code: str) -> None:
    report = ProblemReport("hbcore.yaml")
    apply_constraints(GROUPS, relations, report)
    assert [(problem.code, problem.location.line) for problem in report.finish()] == [(code, 7)]
