"""Test the `together`, `apart` and `after` constraints in hbcore.yaml."""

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
        GROUPS, {"10.0.0.1": entries(apart="10.0.0.3"), "10.0.0.2": entries(together="db", after="10.0.0.3")}, report
    )
    assert report.finish() == () and first.related_groups == ()
    assert (second.together, second.after, third.apart) == (("10.0.0.1",), ("10.0.0.3",), ("10.0.0.1",))
    assert len({group.digest() for group in (second, GROUPS[1])}) == 2, "constraints are part of the group digest"


@pytest.mark.parametrize(
    ("relations", "code"),
    [
        ({"10.0.0.1": entries(together="10.0.0.2"), "10.0.0.2": entries(after="db")}, "constraint-cycle"),
        ({"10.0.0.2": entries(together="db", apart="db")}, "constraint-conflict"),
        ({"10.0.0.1": entries(together="10.0.0.2", apart="10.0.0.2")}, "constraint-conflict"),
        (
            {"10.0.0.3": entries(together="10.0.0.2", apart="db"), "10.0.0.2": entries(together="db")},
            "constraint-conflict",
        ),
        (
            {"10.0.0.2": entries(together="db"), "10.0.0.3": entries(together="db", apart="10.0.0.2")},
            "constraint-conflict",
        ),
    ],
)
def test_cyclic_or_contradictory_constraints_are_rejected(relations: dict[str, ConstraintEntries], code: str) -> None:
    report = ProblemReport("hbcore.yaml")
    apply_constraints(GROUPS, relations, report)
    assert [(problem.code, problem.location.line) for problem in report.finish()] == [(code, 7)]
